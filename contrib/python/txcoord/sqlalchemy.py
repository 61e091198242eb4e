# SPDX-License-Identifier: Apache-2.0
"""A Session of SQLAlchemy in a global transaction: its commit commits in all the databases, or in none of them."""
from __future__ import annotations

import contextlib
import functools
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextvars import ContextVar
from typing import Any, Optional, TypeVar

from sqlalchemy import event
from sqlalchemy.engine import Connection, Engine
from sqlalchemy.exc import DBAPIError, InvalidRequestError
from sqlalchemy.orm import Session, scoped_session
from sqlalchemy.pool import Pool

from .block import DIALECTS, SNAPSHOT_OPTIONS, Block, Link, Place, open_blocks, outside_of_blocks, strength
from .client import Client
from .client import run as run_transaction
from .codes import Code
from .enlist import refuse_changes_of_isolation
from .errors import Error, error_class
from .names import Acquisition
from .refusals import Replacement, intercept
from .snapshot import Snapshot
from .transaction import Transaction

__all__ = ["begin", "gtrid", "run", "snapshot"]

Returned = TypeVar("Returned")

# These execution options do not change what a statement does.  So the copies of an engine may differ in them.
_HARMLESS_OPTIONS = {"compiled_cache", "insertmanyvalues_page_size", "logging_token", "max_row_buffer",
                     "stream_results", "yield_per"}
_BLOCK = "txcoord.block"  # the key in Session.info
_CHANGE = re.compile(r"\s*(INSERT|UPDATE|DELETE|REPLACE|MERGE|TRUNCATE)\b", re.IGNORECASE)


@contextlib.contextmanager
def begin(client: Client, session: Any, engines: Mapping[Any, str], *, guard: Optional[Acquisition] = None,
          **options: Any) -> Iterator[str]:
    """Like Session.begin: commits at the end of the block, and rolls back when an exception leaves it.

    engines: the resource manager of each, {Engine: "bank_pg", Engine: "bank_my"}; guard: a Lock, as for
    Transaction.guard;
    options: of Client.begin.  Gives the transaction's gtrid.  Raises what Client.begin, Transaction.enlist and
    Transaction.commit do, and RolledBack if the session was rolled back or closed inside of the block.

    An engine is enlisted when the session first uses it.  If only one database is changed, it commits in one phase, and
    the coordinator keeps no record unless `recorded` is set.

    Inside of the block, only the session may use these databases.  Every other connection to them is refused.  From
    other databases the session may only read.
    """
    with client.begin(**options) as tx, _SessionBlock(tx, session, options).begin(engines, guard):
        yield tx.gtrid


def run(client: Client, session: Any, engines: Mapping[Any, str], function: Callable[[Any], Returned], *,
        tries: int = 10, guard: Optional[Acquisition] = None, **options: Any) -> Returned:
    """Calls function with the session in a block of begin, and returns its result.  After an error that may go away it
    does so again, as txcoord.run does.  Each rollback expires the session's objects, and removes the new ones."""
    def once(tx: Transaction) -> Returned:
        with _SessionBlock(tx, session, options).begin(engines, guard):
            return function(session)

    return run_transaction(client, once, tries=tries, **options)


@contextlib.contextmanager
def snapshot(client: Client, session: Any, engines: Mapping[Any, str], **options: Any) -> Iterator[str]:
    """A block in which the session only reads, and sees each global transaction in all of the databases or in none
    (doc/guide/snapshots.md).

    engines: as for begin; options: of Client.snapshot.  Gives the gtrid.  The session's objects expire at the start,
    because they are older than the snapshot.  Inside of the block, the session's commit, rollback and close are
    refused.
    """
    with client._new_snapshot((), **options) as tx, _SnapshotBlock(tx, session, SNAPSHOT_OPTIONS).begin(engines, None):
        yield tx.gtrid


def gtrid(session: Any) -> str:
    """Returns the id of the global transaction that the session is in.  Each try of run has another one.

    Raises InvalidRequestError outside of a block of begin or run.
    """
    if _BLOCK not in session.info:
        raise InvalidRequestError(
            "the session is in no global transaction: call gtrid inside of txcoord.sqlalchemy.begin or run")
    return str(session.info[_BLOCK].tx.gtrid)


def _already_in_transaction(rm: str) -> InvalidRequestError:
    return InvalidRequestError(f"the connection for '{rm}' is already in a transaction: end that first, "
                               "and name each engine only once")


class _Named:
    """An engine that a block names."""

    def __init__(self, bind: Any, rm: str) -> None:
        self.bind, self.rm = bind, rm
        self.dialect = DIALECTS.get(bind.dialect.name)
        self._place: Optional[Place] = None

    def place(self) -> Place:
        """Borrows a connection to ask where the engine leads."""
        if self._place is None:
            with outside_of_blocks(), self.bind.connect() as connection:
                self._place = _link(connection.connection, connection.dialect).place()
        return self._place


class _SessionBlock(Block):
    """Ends the global transaction when the session ends the first of its enlisted connections."""

    def __init__(self, tx: Transaction, session: Any, options: Mapping[str, Any]) -> None:
        super().__init__(tx, options)
        if hasattr(session, "sync_session"):
            raise TypeError("for an AsyncSession, use txcoord.aio_sqlalchemy")
        self._session: Any = session() if isinstance(session, scoped_session) else session
        self._connection_for_bind = self._session._connection_for_bind  # _watch_session replaces it
        self._connections: dict[Pool, Any] = {}  # SQLAlchemy's enlisted Connection from each pool
        self._waiting: list[_Named] = []  # the engines that are not enlisted yet
        self._undo = contextlib.ExitStack()  # removes the listeners when the session's transaction has ended
        self._failure: Optional[BaseException] = None  # of the commit

    @contextlib.contextmanager
    def begin(self, engines: Mapping[Any, str], guard: Optional[Acquisition]) -> Iterator[None]:
        if not isinstance(engines, Mapping) or any(isinstance(engine, str) for engine in engines):
            raise TypeError('engines must map each engine to its name in txcoord, as in {shop_engine: "shop"}')
        if self._session.twophase:
            raise InvalidRequestError("a session with twophase=True prepares by itself: a global transaction needs "
                                      "one without")
        try:
            with self._undo, self._session.begin() as self._root:
                self._undo.callback(self.close)
                self._session.info[_BLOCK] = self
                self._undo.callback(self._session.info.pop, _BLOCK, None)
                if guard is not None:
                    self.tx.guard(guard)
                self._add_engines(engines, is_guarded=guard is not None)
                self._watch_session()
                try:
                    yield
                except BaseException:
                    self.close()  # listeners of the rollback may use the engines
                    raise
                finally:
                    if self._failure is not None and self._session.in_transaction():
                        # The rollback expires the objects.  After a failed commit, SQLAlchemy would only close the
                        # transaction.
                        self._root.rollback()
        except Exception as error:
            if self._failure is not None:
                raise self._failure  # the session may have found its connections lost when it rolled back
            self.tx.mark(error)
            self.tx.explain(error)
            raise
        self._raise_unless_committed()

    def _wait_for(self, call: Callable[..., Any], *arguments: Any) -> None:
        """Makes a call of the transaction that can block."""
        call(*arguments)

    def _raise_unless_committed(self) -> None:
        if self._failure is not None:
            raise self._failure
        if not self.has_ended:  # the session had no connection, and has not committed
            self._wait_for(self.tx._roll_back, None)
        if self.tx.outcome != Code.OK:
            outcome = self.tx.outcome or Code.ROLLED_BACK
            reason = self.tx._reason or \
                ("the session was rolled back or closed inside of the block, by the program or after a "
                 "failed flush")
            raise error_class(outcome, Code.EPROTO)(outcome, reason, gtrid=self.tx.gtrid, cause=Code.EPROTO)

    # --- the beginning

    @property
    def _unused(self) -> dict[Pool, _Named]:
        """The waiting engines, by their present pools.  Engine.dispose replaces a pool."""
        return {named.bind.engine.pool: named for named in self._waiting}

    def _binds(self, pool: Any) -> list[Any]:
        """Returns the session's binds that use this pool.

        The copies of Engine.execution_options share the pool of their engine.
        """
        # The attribute binds is public since SQLAlchemy 2.1.
        by_mapper = getattr(self._session, "binds", None) or getattr(self._session, "_Session__binds", {})
        return [bind for bind in (self._session.bind, *by_mapper.values()) if bind is not None and
                bind.engine.pool is pool]

    def _bind_for(self, engine: Any) -> Any:
        """Of the engine and its copies in the session, the one with the strongest isolation level gives the
        connection."""
        binds = [*self._binds(engine.engine.pool), engine]
        return max(binds, key=lambda one: strength(one.get_execution_options().get("isolation_level")))

    def _add_engines(self, engines: Mapping[Any, str], is_guarded: bool) -> None:
        # A lost guard must fail the session's commit, which only a connection can do.  An outer block must refuse an
        # engine now.
        is_urgent = is_guarded or bool(open_blocks())
        for engine, rm in engines.items():
            if engine.engine.pool in self._unused or engine.engine.pool in self._connections:
                raise _already_in_transaction(rm)
            named = _Named(self._bind_for(engine), rm)
            self._waiting.append(named)
            if is_urgent or isinstance(named.bind, Connection) or named.dialect is None:
                self._enlist_named(named)

    def _enlist_named(self, named: _Named) -> None:
        token = _on_begin.set(lambda connection: self._enlist_connection(connection, named.rm))
        try:
            self._connection_for_bind(named.bind)
            if named in self._waiting:
                raise _already_in_transaction(named.rm)
        except BaseException as error:  # the program may ignore it, and go on without this database
            self.tx._refuse(error)
            raise
        finally:
            _on_begin.reset(token)

    def places(self, link: Link) -> Iterator[tuple[str, Place]]:
        yield from super().places(link)
        for pool, named in self._unused.items():
            if named.dialect == link.dialect:
                yield named.rm, link.place() if link.pool is pool else named.place()

    def _enlist_connection(self, connection: Any, rm: str) -> None:
        """Runs before the program's listeners of "begin" and "after_begin", so that their statements are part of the
        branch."""
        _on_begin.set(None)
        pooled = connection.connection
        for outer in open_blocks():
            if outer is not self:
                outer.refuse_outsider(_link(pooled, connection.dialect), _WHO, _ADVICE)
        try:
            self.enlist(rm, _link(pooled, connection.dialect))
        except connection.dialect.dbapi.Error as error:
            # This call raises, and tells the pool of a lost connection.
            connection._handle_dbapi_exception(error, None, None, None, None)
        self._connections[connection.engine.pool] = connection
        self._waiting = [named for named in self._waiting if named.bind.engine.pool is not connection.engine.pool]
        # The events "commit" and "rollback" do not work on every Connection before SQLAlchemy 2.0.38.
        ends = {name: functools.partial(self._end_connection, connection, name, getattr(connection, name))
                for name in ("_commit_impl", "_rollback_impl")}
        self._undo.callback(Replacement(connection, ends).remove)

    def _watch_session(self) -> None:
        """Makes the session use the enlisted connections, in whichever thread it runs."""
        get_bind, connection_for_bind = self._session.get_bind, self._connection_for_bind

        def get_enlisted_bind(*arguments: Any, **more: Any) -> Any:
            return self._enlisted_bind(get_bind(*arguments, **more), {})

        def enlisted_connection(bind: Any, execution_options: Any = None, **more: Any) -> Any:
            """Session.connection calls this with the bind and the options that the program gave, and does not ask
            get_bind."""
            if bind.engine.pool not in self._connections and bind.engine.pool not in self._unused:
                return connection_for_bind(bind, execution_options, **more)
            return connection_for_bind(self._enlisted_bind(bind, execution_options or {}), **more)

        methods = Replacement(self._session,
                              {"get_bind": get_enlisted_bind, "_connection_for_bind": enlisted_connection})
        self._undo.callback(methods.remove)
        self.open()

    # --- the session's connections

    def _enlisted_bind(self, bind: Any, more_options: Mapping[str, Any]) -> Any:
        """For a named engine or a copy of it, returns the engine of the enlisted connection.

        Other binds stay as they are.
        """
        if bind.engine.pool in self._unused and self._root.is_active and self._session.is_active:
            self._enlist_named(self._unused[bind.engine.pool])
        connection = self._connections.get(bind.engine.pool)
        if connection is None or self.has_ended:
            return bind
        if isinstance(bind, Connection) and bind is not connection:  # an outsider
            return bind
        self._check_options({**bind.engine.get_execution_options(), **more_options}, connection)
        return connection.engine

    def _check_options(self, wanted: Mapping[str, Any], connection: Any) -> None:
        """Refuses execution options that the enlisted connection does not fulfil."""
        if not wanted and not connection.get_execution_options():
            return
        default = connection.default_isolation_level
        begun_with = self.isolation or strength(connection.get_execution_options().get("isolation_level")) or \
            strength(default)
        level = wanted.get("isolation_level", None if self.isolation else default)
        if strength(level) > begun_with:
            self.refuse(f"the session asks for the isolation level {level}, but the global transaction has begun with "
                        "a weaker one: pass this level to begin, as isolation")
        present = connection.engine.get_execution_options()
        for name in sorted({*wanted, *present} - _HARMLESS_OPTIONS - {"isolation_level"}):
            if wanted.get(name) != present.get(name):
                self.refuse(f"the session asks for {name}={wanted.get(name)!r}, but its one connection to this "
                            f"database has {present.get(name)!r}: bind the session to one copy of the engine, "
                            "or give the option to the statement")

    def after_begin(self, transaction: Any, connection: Any) -> None:
        """Refuses an outsider of the session.

        The listeners below miss it if the session runs in another thread than the block.
        """
        if transaction is not self._root or not self.is_open:
            return
        try:
            self.refuse_outsider(_link(connection.connection, connection.dialect), _WHO, _ADVICE)
        except Error:
            connection.invalidate()  # the session keeps the connection, and would use it without asking again
            raise
        if connection.engine.pool not in self._connections:
            event.listen(connection, "before_cursor_execute", self._refuse_change)
            self._undo.callback(event.remove, connection, "before_cursor_execute", self._refuse_change)

    def _refuse_change(self, connection: Any, _cursor: Any, sql: str, _parameters: Any, context: Any,
                       _many: bool) -> None:
        """Lets the session only read from an engine that the block does not name, such as a replica."""
        is_change = context is not None and (context.isinsert or context.isupdate or context.isdelete)
        if self.is_open and (is_change or _CHANGE.match(sql)):
            self.refuse(f"the session changes the database '{connection.engine.url.database}', "
                        "which the block does not name, so the change would commit by itself: "
                        "add its engine to engines, or use another session")

    # --- the end

    def after_commit(self) -> None:
        """Commits if the session has used no engine.  An error is raised at the end of the block."""
        if not self.has_ended and not self._session.in_nested_transaction():
            with contextlib.suppress(Error):
                self._end("_commit_impl")

    def _end_connection(self, connection: Any, name: str, method: Callable[..., None], **options: Any) -> None:
        """SQLAlchemy's own commit or rollback follows the global one, and finds nothing to do.

        Its error must not hide the outcome.
        """
        self._end(name)
        try:
            method(**options)
        except DBAPIError:
            connection.invalidate()

    def _end(self, method: str) -> None:
        """An enlisted connection is about to commit or to roll back."""
        if self.has_ended:
            return
        self.has_ended = True
        try:
            if method == "_rollback_impl":
                # SQLAlchemy rolls back while it handles the error.
                self._wait_for(self.tx._roll_back, sys.exc_info()[1])
            elif self._root.is_active:  # the program commits one connection, so the session may have unflushed changes
                self.set_rollback_only("the program committed one connection of the session: commit the session, "
                                       "or leave the block")
                self._commit()
            else:
                self.close()
                self._commit()
        finally:
            self._wait_for(self.tx.close)  # before the connection returns to its pool

    def _commit(self) -> None:
        try:
            self._wait_for(self.tx.commit)
        except Exception as error:
            self._failure = error
            raise


class _SnapshotBlock(_SessionBlock):
    """Gives the session connections that already have the snapshot."""

    tx: Snapshot

    def _add_engines(self, engines: Mapping[Any, str], is_guarded: bool) -> None:
        """The session begins on the connections only afterwards.  So the statements of the program's listeners, such as
        SET LOCAL, run in the transaction of the last attempt."""
        binds = [self._bind_for(engine) for engine in engines]
        connections = [bind if isinstance(bind, Connection) else self._undo.enter_context(bind.connect())
                       for bind in binds]
        self._undo.callback(self.tx.close)  # before the connections return to their pools
        for connection, rm in zip(connections, engines.values()):
            if connection.in_transaction() or connection.engine.pool in self._connections:
                raise _already_in_transaction(rm)
            self._enlist_connection(connection, rm)
        self.tx._take()
        self._session.expire_all()
        for connection in connections:
            self._session.connection(bind_arguments={"bind": connection})
        self._undo.callback(intercept(self._session, ["commit", "rollback", "close", "reset", "invalidate"],
                                      self._refuse_end).remove)

    def _refuse_end(self, method: str) -> None:
        self.refuse(f"the program called {method} on a session that reads a snapshot: "
                    "leave the snapshot's block instead")


# --- listeners for all engines and pools of the process.  Outside of a block they do nothing.

_WHO = "another connection of SQLAlchemy"
_ADVICE = "use the block's session or session.connection(), and session.begin_nested() for an inner block"

_on_begin: ContextVar[Optional[Callable[[Any], None]]] = ContextVar("txcoord.on_begin", default=None)


def _link(pooled: Any, dialect: Any) -> Link:
    return Link(pooled.dbapi_connection, DIALECTS.get(getattr(dialect, "name", "")), pooled.info, pooled._pool)


def _refuse_outsider(pooled: Any, dialect: Any) -> None:
    for block in open_blocks():
        block.refuse_outsider(_link(pooled, dialect), _WHO, _ADVICE)


def _begins(connection: Any) -> None:
    enlist = _on_begin.get()
    if enlist is not None:
        enlist(connection)


def _checks_out(_connection: Any, _record: Any, pooled: Any) -> None:
    if _on_begin.get() is None:  # otherwise a block takes this connection to enlist it
        _refuse_outsider(pooled, pooled._pool._dialect)


def _executes(connection: Any, *_statement: Any) -> None:
    """Finds the outsiders that were checked out before the block."""
    if _on_begin.get() is None:
        _refuse_outsider(connection.connection, connection.dialect)


def _session_has_begun(session: Any, transaction: Any, connection: Any) -> None:
    if _BLOCK in session.info:
        session.info[_BLOCK].after_begin(transaction, connection)


def _session_has_committed(session: Any) -> None:
    if _BLOCK in session.info:
        session.info[_BLOCK].after_commit()


event.listen(Session, "after_begin", _session_has_begun)
event.listen(Session, "after_commit", _session_has_committed, insert=True)
event.listen(Engine, "begin", _begins)
event.listen(Pool, "checkout", _checks_out)
event.listen(Engine, "before_cursor_execute", _executes)
refuse_changes_of_isolation()
