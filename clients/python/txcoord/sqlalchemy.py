# SPDX-License-Identifier: Apache-2.0
# mypy: allow-untyped-calls
"""A Session of SQLAlchemy in a global transaction: its commit commits in all the databases, or in none of them."""
import contextlib
import functools
import itertools
import re
import sys
import weakref
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextvars import ContextVar
from typing import Any, NoReturn, Optional, Self, TypeVar, Union, cast

from sqlalchemy import event, text
from sqlalchemy.engine import Connection, Engine
from sqlalchemy.exc import DBAPIError, DisconnectionError, InvalidRequestError
from sqlalchemy.orm import InstanceState, Session, SessionTransactionOrigin
from sqlalchemy.pool import Pool, _ConnectionFairy
from sqlalchemy.util import await_only, greenlet_spawn
from sqlalchemy.util.concurrency import in_greenlet

from . import aio
from .aio_enlist import driver_below
from .block import (DIALECTS, SNAPSHOT_OPTIONS, Block, Branch, Link, Origin, Place, includes, notes, open_blocks,
                    outside_of_blocks, strength)
from .callers import run_now
from .claims import Claim, Holder, take_note
from .client import (Client, Retries, call_now, default_coordinator, guarding_locks, new_snapshot, run_tries,
                     shared_client)
from .codes import Code
from .context import Refusal, present_worker, served_call, session_in_use, write_refusal
from .drivers import POSTGRESQL, Rows
from .effects import plainly_writes
from .enlist import add_psycopg2_factory, is_enlisted, refuse_changes_of_isolation, renew
from .errors import Error, error_class
from .hooks import Hook
from .kv import Acquisition
from .local_settings import LocalSettings
from .read_only import ReadingCursor, is_beside_a_claim, is_restricted, lift
from .refusals import Replacement, intercept, require_private
from .retryable import MARK
from .savepoints import OF_SESSION
from .served import ENDED, ServedCall
from .snapshot import Snapshot
from .sqlalchemy_claims import SessionClaim, link_of, place_of
from .sqlalchemy_loans import borrow, copy_for_call, detach
from .sqlalchemy_tries import Tries
from .threads import carry_transactions, watch_libraries
from .transaction import (Transaction, commit_and_close, guard_blocks, is_aborted, is_closed, is_postponed,
                          may_be_committed, note_failure, roll_back_quietly)
from .turn import State, Turn, shared_turn

__all__ = ["GlobalSession"]

_TESTED = "SQLAlchemy 2.0 or 2.1"
require_private(Session, ["_connection_for_bind", "_merge"], _TESTED)
require_private(InstanceState, ["_modified_event"], _TESTED)
require_private(Connection, ["_commit_impl", "_rollback_impl", "_handle_dbapi_exception", "_execute_context"], _TESTED)
require_private(Pool, ["_dialect", "_invalidate"], _TESTED)

Returned = TypeVar("Returned")

# These execution options do not change what a statement does.  So the copies of an engine may differ in them.
_HARMLESS_OPTIONS = {"compiled_cache", "insertmanyvalues_page_size", "logging_token", "max_row_buffer",
                     "stream_results", "yield_per"}
# These replace methods of the object that a pool makes for one loan of a connection.
_SEND_NOTHING = dict.fromkeys(("commit", "rollback"), lambda: None)


class GlobalSession(Session):
    """A Session whose transactions are global: commit() commits in all its databases, or in none of them.

    Each transaction is global from its first statement.  An engine is enlisted when the session first uses it.  A
    failed commit raises as Transaction.commit does.

    A transaction has one connection to each named database.  All copies from engine.execution_options() use it, also
    those with AUTOCOMMIT.  It has the options and the event listeners of the session's bind, or among several copies
    those of the one with the strongest isolation level.  A later request for a level that the branch does not give is
    refused.  So is one for options that may change a statement's meaning, such as another schema_translate_map: give
    these to the statement.  An engine that is not named must be one of PostgreSQL, MariaDB, MySQL or SQLite.
    """

    def __init__(self, *arguments: Any, engines: Mapping[Any, str], client: Union[Client, aio.Client, str, None] = None,
                 options: Optional[Mapping[str, Any]] = None, **more: Any) -> None:
        """engines: the name in txcoord of each, {shop_engine: "shop"}.  From other engines the session may only read.
        client: a Client, or the endpoints for one that the process shares, and that connects at its first use
        [$TXCOORD].  options: of Client.begin, for each transaction.  The other arguments are those of Session."""
        if not isinstance(engines, Mapping) or not engines or any(isinstance(engine, str) for engine in engines):
            raise TypeError('engines must map each engine to its name in txcoord, as in {shop_engine: "shop"}')
        super().__init__(*arguments, **more)
        if self.twophase:
            raise InvalidRequestError("a GlobalSession ends its transactions itself: remove twophase")
        self._engines = {getattr(engine, "sync_engine", engine): rm for engine, rm in engines.items()}
        self._is_async = any(engine.dialect.is_async for engine in self._engines)
        self._client, self.default_options = client, dict(options or {})
        self._block: Optional[SessionBlock] = None  # of the present transaction, once that needs txcoord
        self._has_ended_transaction = False
        self._only_reloads = False  # Since its last transaction it has only loaded attributes, as `refresh` does.
        self._origin = Origin()  # of the present transaction
        self._claim: Optional[SessionClaim] = None  # of the present transaction, or of the last one
        self._holder: Optional[Holder] = None  # inside of `with session`
        self._tries: Optional[Tries] = None  # during a try of run
        watch_libraries()
        # A subclass may override get_bind without calling the base class, so the method is replaced in the object.
        self._get_plain_bind = self.get_bind
        Replacement(self, {"get_bind": self._get_enlisted_bind})

    def __enter__(self) -> Self:
        self._holder = self._holder or Holder(self._claim)
        take_note(self._holder)
        return super().__enter__()

    def __exit__(self, *error: Any) -> None:
        try:
            super().__exit__(*error)
        finally:
            self.leave()

    def leave(self) -> None:
        """The session's `with` block has ended."""
        if holder := self._holder:
            self._holder, holder.claim, holder.is_open = None, None, False

    def begin(self, *arguments: Any, **more: Any) -> Any:
        """As Session.begin.  Until this transaction ends, every other connection of SQLAlchemy or Django to the named
        databases is refused in this thread, because it would commit by itself."""
        transaction = super().begin(*arguments, **more)
        if transaction.parent is None:
            try:
                self._present_block().open()
            except BaseException:
                transaction.close()
                raise
        return transaction

    def connection(self, bind_arguments: Any = None, execution_options: Any = None) -> Connection:
        """As Session.connection.  The first use of a database can choose the isolation level of its branch."""
        arguments, self._only_reloads = bind_arguments or {}, False
        if execution_options and arguments.get("bind") is None:  # get_bind would enlist without the options.
            bind_arguments = {"bind": self._get_plain_bind(**arguments)}
        return super().connection(bind_arguments, execution_options)

    def commit(self) -> None:
        """Commits in all databases.  After a failure, the session must be rolled back or closed."""
        if self._block is not None and self._block.failure is not None:
            raise self._block.failure
        try:
            super().commit()
        except Exception as error:
            if self._block is not None and may_be_committed(self._block.tx):  # as in a listener of "after_commit"
                self._block.tx.mark(error)
            raise

    def run(self, function: Callable[[Any], Returned], *, tries: int = 10, **options: Any) -> Returned:
        """Calls function with this session in a block of begin, and returns its result.  After an error that may go
        away it does so again, as txcoord.run does.  Raises RolledBack if the function has rolled the session back.

        Each try has a fresh unit of work: the session's objects expire, and a change that could count twice is refused.
        With batch=True, the sessions that run at the same time may share one transaction (doc/guide/batches.md).
        In a called service it calls function only once, because only the first caller can try again."""
        def once(tx: Transaction) -> Returned:
            tx.is_in_work = False  # The session commits at the end of its block, and refuses work after that.
            with self.fresh_try(work), self.must_commit(block_of_try(tx, self, retries.options)):
                return call_now(function, self)

        work = Tries(self)
        if call := served_call():
            require_isolation(call, self, options)
            with self.fresh_try(work), self.begin():
                return call_now(function, self)
        retries = self.retries_for(tries, options)
        return run_tries(self.connected_client(), once, retries)

    @contextlib.contextmanager
    def snapshot(self, **options: Any) -> Iterator[str]:
        """A block in which the session only reads, and sees each global transaction in all of the databases or in none
        (doc/guide/isolation.md).

        options: of Client.snapshot.  Gives the gtrid.  The session's objects expire at the start, because they are
        older than the snapshot.  Inside of the block, the session's commit, rollback and close are refused.
        """
        with new_snapshot(self.connected_client(), (), **options) as tx, \
                self.must_commit(_SnapshotBlock(tx, self, SNAPSHOT_OPTIONS)):
            yield tx.gtrid

    def gtrid(self) -> str:
        """Returns the id of the present transaction.  Raises InvalidRequestError if the session has none."""
        if not self.in_transaction():
            raise InvalidRequestError("the session is in no global transaction: ask after begin or the first "
                                      "statement, and before the commit")
        return self._present_block().tx.gtrid

    def global_transaction(self) -> Transaction:
        """Returns the present transaction, and begins one if there is none.  This can wait for the first connection to
        the coordinator."""
        return self.global_block().tx

    def transaction_for_call(self) -> Transaction:
        """As global_transaction, but a call that comes too late must not end up in the session's next transaction."""
        present, noted = self.get_transaction(), session_in_use.get()
        used = noted() if noted else None
        if noted and (used is None or used.session is self):
            is_meant = present is not None and used is present
        else:
            is_meant = present is not None and present.origin is SessionTransactionOrigin.BEGIN
        if self._has_ended_transaction and not is_meant:
            raise Error(Code.EPROTO, "the session has ended the transaction that this call may belong to: wait for the "
                        "call before the commit; for the next transaction, pass session.global_transaction()")
        return self.global_transaction()

    def options_for(self, options: Mapping[str, Any]) -> dict[str, Any]:
        """Returns the options of the next transaction, which only reads if it must not commit by itself."""
        return {**self.default_options, **options, **({"read_only": True} if self.write_refusal() else {})}

    def retries_for(self, tries: int, options: Mapping[str, Any]) -> Retries:
        """Sessions share a batch if they have the same engines.  One with a Connection of its own runs alone."""
        options = self.options_for(options)
        if not options.get("batch"):
            return Retries(tries, options)
        binds = {*self._engines, *self._all_binds()}
        kind = f"SQLAlchemy {[(id(engine), rm) for engine, rm in self._engines.items()]} {sorted(map(id, binds))}"
        return Retries(tries, options, None if any(isinstance(bind, Connection) for bind in binds) else kind)

    def _all_binds(self) -> list[Any]:
        # The attribute binds is public since SQLAlchemy 2.1.
        by_mapper = getattr(self, "binds", None) or getattr(self, "_Session__binds", {})
        return [bind for bind in (self.bind, *by_mapper.values()) if bind is not None]

    def write_refusal(self) -> Optional[Refusal]:
        return next(filter(None, (write_refusal(engine.engine.pool) for engine in self._engines)), None)

    def global_block(self) -> SessionBlock:
        """As global_transaction, for the other modules of this package."""
        if not self.in_transaction():
            super().begin()
        return self._present_block()

    def guard(self, lock: Acquisition) -> None:
        """The present transaction, or else the next one, commits only if the lock is still held."""
        if not self.in_transaction():
            super().begin()
        self._wait_for(self._present_block().tx.guard, lock)

    def after_commit[Function: Hook](self, function: Function) -> Function:
        """As Transaction.after_commit, for the present transaction, or else for the next one."""
        return self.global_transaction().after_commit(function)

    def after_rollback[Function: Hook](self, function: Function) -> Function:
        """The same for a rollback."""
        return self.global_transaction().after_rollback(function)

    @contextlib.contextmanager
    def fresh_try(self, tries: Tries) -> Iterator[None]:
        if not self.in_transaction():  # Otherwise the begin fails.
            tries.begin()
        earlier, self._tries = self._tries, tries
        try:
            yield
        finally:
            self._tries = earlier

    def _refuse_object(self, reason: str) -> None:
        if reason:
            self._present_block().refuse(reason)

    def _merge(self, state: Any, *arguments: Any, **more: Any) -> Any:
        if self._tries is not None:
            self._refuse_object(self._tries.takes_values(state))
        return super()._merge(state, *arguments, **more)

    @contextlib.contextmanager
    def must_commit(self, block: SessionBlock) -> Iterator[None]:
        """A block of begin for a transaction that the caller has begun."""
        if self.in_transaction():
            raise InvalidRequestError("the session is already in a transaction: commit or roll it back first")
        with super().begin():
            self._attach(block)
            block.open()
            yield
        block.raise_unless_committed()

    def connected_client(self) -> Client:
        if isinstance(self._client, aio.Client):
            return aio.opened_client(self._client)
        client = self._client
        if not client and not default_coordinator():
            raise InvalidRequestError("the session does not know txcoord's endpoint: pass client, or set $TXCOORD or "
                                      "$TXCOORD_CONFIG")
        if client is not None and not isinstance(client, str):
            return client
        return await_only(aio.shared_client(client)) if self._is_async and in_greenlet() else shared_client(client)

    def _wait_for(self, call: Callable[..., Returned], *arguments: Any) -> Returned:
        """Makes a call that can block.  An event loop must go on meanwhile, because it runs the library's SQL."""
        return await_only(aio.call_in_thread(call, *arguments)) if self._is_async else call(*arguments)

    def _present_block(self) -> SessionBlock:
        self._note_use()
        call = served_call()
        if call and self._block is not None and self._block.tx is not call.part:
            call.refuse("the session has begun its transaction before this request joined, and would commit alone: "
                        "end that transaction first, or add JoinMiddleware outside of the code that opens it")
        if (block := self._block) is None:
            if call:
                self._attach(block := _CallBlock(call, self))
            else:
                client = self.connected_client()
                options = self.options_for({"batch": False})  # Only a function of run can run twice.
                self._attach(block := SessionBlock(client.begin(**options), self, options))
        return block

    def _attach(self, block: SessionBlock) -> None:
        self._block = block
        if self._claim is not None and (block.only_reads or isinstance(block, _CallBlock)):
            self._claim.end(has_failed=False)  # A call refuses the writes of other connections by itself.
        block.add_engines()

    def _note_use(self) -> None:
        """A call finds the transaction by this note.  FastAPI may have made the session in another thread."""
        if (transaction := self.get_transaction()) is not None:
            session_in_use.set(weakref.ref(transaction))
            if self._claim is not None and self._claim.is_open:
                take_note(self._claim)

    def _begin_claim(self) -> None:
        self._claim = SessionClaim(self)
        if self._holder is not None:
            self._holder.claim = self._claim

    def _end_claim(self, is_committed: bool) -> None:
        """A session that has only read is usually closed without a commit, which is no failure."""
        if self._claim is not None and self._claim.is_open:
            self._claim.end(not is_committed and (self._claim.has_written or self._handled_error() is not None))

    def _handled_error(self) -> Optional[BaseException]:
        """The greenlet of an AsyncSession does not see the exception that its task handles."""
        async def of_task() -> Optional[BaseException]:
            return sys.exception()

        return sys.exception() or (await_only(of_task()) if self._is_async and in_greenlet() else None)

    def _end_block(self) -> None:
        block, self._block = self._block, None
        if block is None:
            self._end_claim(is_committed=False)
            return
        try:
            block.finish()
        finally:
            if block.runs_hooks and block.tx.hooks.entries:
                block.tx.hooks.run(block.tx.outcome, await_only if self._is_async and in_greenlet() else None)

    def _get_enlisted_bind(self, *arguments: Any, **more: Any) -> Any:
        """A flush and the bulk methods ask only get_bind, and not _connection_for_bind."""
        bind = self._get_plain_bind(*arguments, **more)
        if not self.in_transaction():
            return bind
        return self._present_block().enlisted_bind(bind, {})

    def _connection_for_bind(self, engine: Any, execution_options: Any = None, **more: Any) -> Any:
        """Session.connection calls this with the bind and the options that the program gave."""
        try:
            block = self._present_block()
            if not block.names(engine):
                return self._plain_connection(engine, execution_options, **more)
            return self._plain_connection(block.enlisted_bind(engine, execution_options or {}), **more)
        finally:
            if not self.in_transaction():  # SQLAlchemy has refused to begin one
                self._end_block()

    def _plain_connection(self, *arguments: Any, **more: Any) -> Any:
        return cast(Any, super())._connection_for_bind(*arguments, **more)


def _already_in_transaction(rm: str) -> InvalidRequestError:
    return InvalidRequestError(f"the connection for '{rm}' is already in a transaction: end that first. A test "
                               "that rolls back around its session needs a plain Session")


def _renew_if_misled(pool: Pool, tx: Transaction, rm: str) -> bool:
    """After a switchover, all connections of the pool lead to the former primary.  True if this one has done so."""
    is_misled = any(one.is_misled for one in tx.enlisted if one.rm == rm)
    if is_misled:
        renew(pool)
    return is_misled


class _Named:
    """An engine that a block names."""

    def __init__(self, bind: Any, rm: str) -> None:
        self.bind, self.rm = bind, rm
        self.dialect = DIALECTS.get(bind.dialect.name)
        self._place: Optional[Place] = None

    def place(self) -> Place:
        self._place = self._place or place_of(self.bind)
        return self._place


class SessionBlock(Block):
    """One transaction of a GlobalSession.  It ends when the session ends the first of its connections."""

    def __init__(self, tx: Transaction, session: Any, options: Mapping[str, Any]) -> None:
        super().__init__(tx, options)
        self._session, self._options = session, options
        self._refuse_write = None if isinstance(self, _CallBlock) else session.write_refusal()
        tx.savepoints.has_session = True
        tx.refuse_call = self._refuse_write
        self._wait_for = session._wait_for
        self._connections: dict[Pool, Any] = {}  # SQLAlchemy's enlisted Connection from each pool
        self._idle: list[Any] = []  # those of them that have no transaction until they return to their pools
        self._waiting: list[_Named] = []  # the engines that are not enlisted yet
        self._undo = contextlib.ExitStack()  # removes the listeners when the session's transaction has ended
        self.failure: Optional[BaseException] = None  # of the commit
        self._handled: Optional[BaseException] = None  # an unrelated error, in whose handler the program commits

    def raise_unless_committed(self) -> None:
        if self.failure is not None:
            raise self.failure
        if self.tx.outcome != Code.OK:
            outcome = self.tx.outcome or Code.ROLLED_BACK
            reason = self.tx.rollback_reason or \
                ("the session was rolled back or closed inside of the block, by the program or after a "
                 "failed flush")
            raise error_class(outcome, Code.EPROTO)(outcome, reason, gtrid=self.tx.gtrid, cause=Code.EPROTO,
                                                    retryable=is_aborted(self.tx) and not may_be_committed(self.tx))

    # --- the beginning

    def open(self) -> None:
        super().open()
        self._session._claim.has_written = True

    @property
    def _unused(self) -> dict[Pool, _Named]:
        """The waiting engines, by their present pools.  Engine.dispose replaces a pool."""
        return {named.bind.engine.pool: named for named in self._waiting}

    def _binds(self, pool: Any) -> list[Any]:
        """Returns the session's binds that use this pool.

        The copies of Engine.execution_options share the pool of their engine.
        """
        return [bind for bind in self._session._all_binds() if bind.engine.pool is pool]

    def _bind_for(self, engine: Any) -> Any:
        """Of the engine and its copies in the session, the one with the strongest isolation level gives the
        connection."""
        binds = [*self._binds(engine.engine.pool), engine]
        return max(binds, key=lambda one: strength(one.get_execution_options().get("isolation_level")))

    def add_engines(self) -> None:
        self._waiting = [_Named(self._bind_for(engine), rm) for engine, rm in self._session._engines.items()]
        if len(self._unused) < len(self._waiting):
            self.refuse("two of the session's engines share a pool: name each engine only once")
        for named in list(self._waiting):
            if isinstance(named.bind, Connection):  # the program could use it at any time
                self._enlist_named(named)

    def names(self, bind: Any) -> bool:
        return bind.engine.pool in self._connections or bind.engine.pool in self._unused

    def query(self, rm: str, sql: str, params: Sequence[Any]) -> Optional[Rows]:
        for engine, named in self._session._engines.items():
            if named == rm:
                numbers = itertools.count()
                statement = text(re.sub(r"\?", lambda _: f":p{next(numbers)}", sql))
                connection = self._session.connection(bind_arguments={"bind": engine})
                result = connection.execute(statement, {f"p{number}": value for number, value in enumerate(params)})
                return Rows(result.rowcount, [dict(row) for row in result.mappings()] if result.returns_rows else [])
        return None

    def _begin_branch(self, rm: str, connection: Any) -> None:
        if self._session._is_async:
            await_only(aio.call_in_thread(self.tx.enlist, rm, driver_below(connection), cancel=self.tx.cancel))
        else:
            super()._begin_branch(rm, connection)

    def _enlist_named(self, named: _Named, level: Optional[str] = None) -> None:
        """level: an isolation level in place of the engine's."""
        token = _on_begin.set(lambda connection: self._enlist_connection(connection, named.rm))
        try:
            self._session._plain_connection(named.bind, {"isolation_level": level} if strength(level) else None)
            if named in self._waiting:
                raise _already_in_transaction(named.rm)
        except BaseException as error:  # the program may ignore it, and go on without this database
            note_failure(self.tx, error)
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
                outer.refuse_outsider(link_of(pooled, connection.dialect), _WHO, _ADVICE)
        try:
            self.enlist(rm, link_of(pooled, connection.dialect))
        except connection.dialect.dbapi.Error as error:
            # This call raises, and tells the pool of a lost connection.
            connection._handle_dbapi_exception(error, None, None, None, None)
        except Error:
            if _renew_if_misled(connection.engine.pool, self.tx, rm):
                connection.invalidate()
            raise
        self._session._claim.own(*self.branches[-1])
        self._connections[connection.engine.pool] = connection
        self._waiting = [named for named in self._waiting if named.bind.engine.pool is not connection.engine.pool]
        self._watch_end(connection)

    def _watch_end(self, connection: Any) -> None:
        # The events "commit" and "rollback" do not work on every Connection before SQLAlchemy 2.0.38.
        ends = {name: functools.partial(self._end_connection, connection, name, getattr(connection, name))
                for name in ("_commit_impl", "_rollback_impl")}
        self._undo.callback(Replacement(connection, ends).remove)

    # --- the session's connections

    def enlisted_bind(self, bind: Any, more_options: Mapping[str, Any]) -> Any:
        """For a named engine or a copy of it, returns the engine of the enlisted connection.

        Other binds stay as they are.
        """
        if bind.engine.pool in self._unused and self._session.is_active and not self.has_ended:
            self._enlist_named(self._unused[bind.engine.pool], more_options.get("isolation_level"))
        connection = self._connections.get(bind.engine.pool)
        if connection is None or self.has_ended:
            return bind
        if isinstance(bind, Connection) and bind is not connection:  # an outsider
            return bind
        if more_options or bind.engine is not connection.engine or self.isolation:
            self._check_options(bind.engine, more_options, connection)
        return self._bind_of(connection)

    def _bind_of(self, connection: Any) -> Any:
        return connection.engine

    def _check_options(self, engine: Any, more_options: Mapping[str, Any], connection: Any) -> None:
        """Refuses execution options that the enlisted connection does not fulfil."""
        wanted = {**engine.get_execution_options(), **more_options}
        if not wanted and not connection.get_execution_options():
            return
        default = connection.default_isolation_level
        begun_with = self.isolation or strength(connection.get_execution_options().get("isolation_level")) or \
            strength(default)
        level = wanted.get("isolation_level", None if self.isolation else default)
        # The option isolation replaces a weaker level of the engine that gives the connection.
        is_asked = "isolation_level" in (more_options if engine is connection.engine else wanted)
        if not (includes(begun_with, strength(level), DIALECTS.get(connection.dialect.name)) if is_asked else
                strength(level) <= begun_with):
            self.refuse(f"the session asks for the isolation level {level}, but the global transaction has begun with "
                        "another one: pass this level in the session's options, as isolation")
        present = connection.engine.get_execution_options()
        for name in sorted({*wanted, *present} - _HARMLESS_OPTIONS - {"isolation_level"}):
            if wanted.get(name) != present.get(name):
                self.refuse(f"the session asks for {name}={wanted.get(name)!r}, but its one connection to this "
                            f"database has {present.get(name)!r}: bind the session to one copy of the engine, "
                            "or give the option to the statement")

    def after_begin(self, connection: Any) -> None:
        """Refuses an outsider among the session's own connections."""
        try:
            self.refuse_outsider(link_of(connection.connection, connection.dialect), _WHO, _ADVICE)
        except Error:
            connection.invalidate()  # the session keeps the connection, and would use it without asking again
            raise
        if connection.engine.pool not in self._connections:
            self._watch_end(connection)
            self._only_read(connection, functools.partial(self._refuse_change, connection.engine.url))
        elif self._refuse_write:
            self._only_read(connection, self._refuse_write)

    def _only_read(self, connection: Any, refuse: Refusal) -> None:
        connection.info[_REFUSAL] = refuse
        self._undo.callback(connection.info.pop, _REFUSAL, None)

    def _refuse_change(self, url: Any) -> NoReturn:
        """The session may only read from an engine that the block does not name, such as a replica."""
        database = url.database or url.query.get("database") or url.query.get("dbname")
        self.refuse(f"the session changes the database '{database}', "
                    "which its argument engines does not name, so the change would commit by itself: "
                    "add this engine, or use another session")

    # --- the end

    def before_commit(self) -> None:
        """The global commit runs inside the commit of a connection.  So a session without one must take one, or a
        failure such as a lost guard would not be reported."""
        if self.has_ended:
            self.raise_unless_committed()
        session = self._session
        locks = guarding_locks(self._options.get("mode", "2pc"), self._options.get("unguarded", False))
        if locks and not isinstance(self.tx, Snapshot):  # An earlier read may have begun the transaction.
            try:
                self._wait_for(guard_blocks, self.tx, locks)
            except Error as error:  # The commit raises the first reason.
                note_failure(self.tx, error)
        if self._connections or session.new or session.deleted or any(map(session.is_modified, session.dirty)):
            return  # The flush takes a connection.
        try:
            self._enlist_named(self._waiting[0])
        except Error:
            self._end("_commit_impl")  # raises RolledBack, with the first reason

    def finish(self) -> None:
        """The session's transaction has ended."""
        with self._undo:
            self._end("_rollback_impl")
        if self.failure is not None:
            self._session.expire_all()  # The program may have closed the transaction without a rollback.
        error = sys.exc_info()[1]
        if error is not None and error is not self._handled and may_be_committed(self.tx):
            self.tx.mark(error)
        if self.tx.mixed_error is not None and (error is None or isinstance(error, Exception)):
            raise self.tx.mixed_error from error  # Otherwise the program would believe that nothing is committed.

    def _end_connection(self, connection: Any, name: str, method: Callable[..., None], **options: Any) -> None:
        """SQLAlchemy's own commit or rollback follows the global one, and finds nothing to do.

        Its error must not hide the outcome.
        """
        if name == "_commit_impl" and self.has_ended:  # a commit after a failure must not seem to succeed
            self.raise_unless_committed()
        self._end(name)
        if connection in self._idle and not connection.invalidated:  # Its commit and the pool's rollback can go.
            self._undo.callback(Replacement(connection.connection, _SEND_NOTHING).remove)
        try:
            method(**options)
        except DBAPIError:
            connection.invalidate()

    def _end(self, method: str) -> None:
        """A connection of the session is about to commit or to roll back."""
        if self.has_ended:
            return
        self.has_ended = True
        self.close()  # listeners of the commit or the rollback may use the engines
        try:
            if method == "_rollback_impl":
                self._roll_back(sys.exc_info()[1])  # SQLAlchemy rolls back while it handles the error.
                return
            if self._session.get_transaction().is_active:  # the session may have changes that are not flushed
                self.set_rollback_only("the program committed one connection of the session: commit the session")
            if refusal := self._session._claim.refusal:
                self.set_rollback_only(refusal)
            self._commit()
        finally:
            self._session._end_claim(is_committed=self.tx.outcome == Code.OK)
            if not is_closed(self.tx):
                self._wait_for_end(self.tx.close)  # before the connection returns to its pool
            for branch in self.branches:
                _renew_if_misled(branch.link.pool, self.tx, branch.rm)

    def _wait_for_end(self, call: Callable[..., None], *arguments: Any) -> None:
        """The waiters of a burst can fail all at once, and must not take a thread each."""
        if is_postponed(self.tx):
            call(*arguments)
        else:
            self._wait_for(call, *arguments)

    def _roll_back(self, error: Optional[BaseException]) -> None:
        self._wait_for_end(roll_back_quietly, self.tx, error)
        if error is not None and not hasattr(error, MARK):
            self.tx.mark(error)
            self.tx.explain(error)

    def _commit(self) -> None:
        self._handled = sys.exc_info()[1]
        was_open = self.tx.outcome is None  # Otherwise the session may have worked outside of the branches.
        try:
            self._wait_for(commit_and_close, self.tx)
        except Exception as error:
            self.failure = error
            raise
        if was_open and not any(one.is_discarded for one in self.tx.enlisted) and not self._has_late_listeners():
            self._idle = list(self._connections.values())

    def _has_late_listeners(self) -> bool:
        """True if the program could use a connection between the global commit and the return to its pool."""
        return bool(self._session.dispatch.after_commit) or \
            any(connection.dispatch.commit or pool.dispatch.reset for pool, connection in self._connections.items())


class _SnapshotBlock(SessionBlock):
    """Gives the session connections that already have the snapshot."""

    tx: Snapshot

    def add_engines(self) -> None:
        """The session begins on the connections only afterwards.  So the statements of the program's listeners, such as
        SET LOCAL, run in the transaction of the last attempt."""
        engines = self._session._engines
        binds = [self._bind_for(engine) for engine in engines]
        connections = [bind if isinstance(bind, Connection) else self._undo.enter_context(bind.connect())
                       for bind in binds]
        self._undo.callback(self.tx.close)  # before the connections return to their pools
        for connection, rm in zip(connections, engines.values()):
            if connection.in_transaction() or connection.engine.pool in self._connections:
                raise _already_in_transaction(rm)
            self._enlist_connection(connection, rm)
        self.tx.take_snapshot()
        self._session.expire_all()
        for connection in connections:
            self._session._plain_connection(connection)
        self._undo.callback(intercept(self._session, ["commit", "rollback", "close", "reset", "invalidate"],
                                      self._refuse_end).remove)

    def _refuse_end(self, method: str) -> None:
        self.refuse(f"the program called {method} on a session that reads a snapshot: "
                    "leave the snapshot's block instead")


class _BatchBlock(SessionBlock):
    """The transaction of a session in a batch.  Its commit and its rollback end the call's turn, and wait for the end
    of the batch.  So the session keeps or forgets its changes only then, and its listeners run only then."""

    tx: Turn

    def __init__(self, tx: Turn, session: Any, options: Mapping[str, Any]) -> None:
        super().__init__(tx, session, options)
        self._copies: list[Any] = []  # of the batch's connections

    def _await(self, work: Coroutine[Any, Any, None]) -> None:
        if self._session._is_async:
            await_only(work)
        else:
            run_now(work)

    def _enlist_named(self, named: _Named, level: Optional[str] = None) -> None:
        if strength(level):
            self.tx._claim_batch()
        if self.tx.state is State.OWN and named.rm not in self.tx.loans:
            super()._enlist_named(named, level)
            return

        try:
            with self.tx._lending(named.rm, named.bind) as owner:
                if named.rm not in owner.loans:
                    borrow(owner, named.rm, named.bind)
                shared, branch = owner.loans[named.rm].connection
            self._await(self.tx._begin_use(named.rm))
        except BaseException as error:  # The program may ignore it, and go on without this database.
            note_failure(self.tx, error)
            raise

        connection = self._connections[named.bind.pool] = copy_for_call(shared, self._end_copy)
        self._copies.append(connection)
        self.branches.append(branch)
        self._waiting.remove(named)
        self._session._claim.own(*branch)
        self._session._plain_connection(connection)

    def _bind_of(self, connection: Any) -> Any:
        return connection if connection in self._copies else connection.engine

    def _end_copy(self, name: str) -> None:
        """The listeners of the connections run first, because the batch then goes on with other calls."""
        if not self.has_ended:
            for connection in self._copies:
                getattr(connection.dispatch, name)(connection)
            self._end(f"_{name}_impl")
        elif name == "commit":  # A commit after a failure must not seem to succeed.
            self.raise_unless_committed()

    def _end(self, method: str) -> None:
        for connection in self._copies:
            detach(connection)
        super()._end(method)

    def _roll_back(self, error: Optional[BaseException]) -> None:
        self._await(self.tx.end(error, commits=False))
        if self.tx.state is State.OWN:
            super()._roll_back(error)

    def _commit(self) -> None:
        self._handled = sys.exc_info()[1]
        self._await(self.tx.end(None))
        if self.tx.state is State.OWN:
            super()._commit()
            return
        try:
            self.tx.raise_failure()
        except Exception as error:
            self.failure = error
            raise


def block_of_try(tx: Transaction, session: GlobalSession, options: Mapping[str, Any]) -> SessionBlock:
    return _BatchBlock(turn, session, options) if (turn := shared_turn(tx)) else SessionBlock(tx, session, options)


# --- the sessions of a called service


def require_isolation(call: ServedCall, session: GlobalSession, options: Mapping[str, Any]) -> None:
    """Refuses a session's options if they ask for a level that the call does not give."""
    begun, asked = strength(call.options.get("isolation")), strength(options.get("isolation"))
    if not all(includes(begun, asked, DIALECTS.get(engine.dialect.name)) for engine in session._engines):
        call.refuse("the session asks for an isolation level: pass the same to JoinMiddleware, as isolation")


class _Kept:
    """A connection that a called service keeps for its whole request.  Each transaction of a session is a savepoint."""

    def __init__(self, call: ServedCall, connection: Any, branch: Branch) -> None:
        self._call, self.connection, self.branch = call, connection, branch
        self.block: Optional[_CallBlock] = None  # whose savepoint is open
        self.has_written = self.has_open_change = False
        self.settings = LocalSettings(branch.link)
        self._ends = Replacement(connection, {"_commit_impl": self._commit, "_rollback_impl": self._roll_back})
        Replacement(connection, {"_execute_context": functools.partial(self._execute, connection._execute_context)})

    def _execute(self, execute: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        with self._call.statement(present_worker()):
            result = execute(*arguments, **more)
            if self._is_change(result):
                self.has_written = self.has_open_change = True
            return result

    def _is_change(self, result: Any) -> bool:
        """Reads the server's reply.  Rows may also come from a text with WITH or RETURNING, so PostgreSQL is asked."""
        if result.context.is_crud or not result.returns_rows:
            return bool(result.context.is_crud or result.rowcount > 0)
        if self.has_written or not result.context.is_text or self.branch.link.dialect != POSTGRESQL:
            return False
        return self._run("SELECT 1 WHERE pg_catalog.txid_current_if_assigned() IS NOT NULL")

    def _run(self, sql: str) -> bool:
        """Returns whether the statement has given a row."""
        try:
            return self.branch.link.run(sql)
        except self.connection.dialect.dbapi.Error as error:
            # The error that is being handled tells more.
            self._call.doom(error.__context__ or error)
            raise DBAPIError.instance(sql, None, error, self.connection.dialect.dbapi.Error) from error

    def begin(self, block: _CallBlock) -> None:
        with self._call.lock:
            if self.block is not None:
                self._call.refuse_second_session(self.branch.rm)
            if self.connection.invalidated:
                self._call.refuse(f"the connection to '{self.branch.rm}' was lost, with the request's earlier work")
            self.block, self.has_open_change, self.settings = block, False, LocalSettings(self.branch.link)
        self._run(OF_SESSION)

    def _commit(self, **_options: Any) -> None:
        with self._call.statement(present_worker()):
            if self.block is not None:
                for sql in (*self.settings.restoring_statements(), f"RELEASE {OF_SESSION}"):
                    self._run(sql)
                self.block = None

    def _roll_back(self, **_options: Any) -> None:
        with contextlib.suppress(Error), self._call.statement(present_worker()):  # After the end, end_session does it.
            self._undo()

    def _undo(self) -> None:
        """A failure here leaves the call only a rollback, and must not hide the error that is being handled."""
        if self.connection.invalidated:
            self._call.doom(sys.exc_info()[1] or ConnectionError("a connection was lost"))
        elif self.block is not None:
            self.block.note_rollback()
            with contextlib.suppress(DBAPIError):
                self._run(f"ROLLBACK TO {OF_SESSION}")
                self._run(f"RELEASE {OF_SESSION}")
        self.block = None

    async def _in_background(self, work: Callable[[], None]) -> None:
        if self.connection.dialect.is_async:
            await greenlet_spawn(work)
        else:
            await aio.call_in_thread(work)

    async def end_session(self) -> None:
        """Ends a session that the program has left open.  If it has written, a task may still want to commit it."""
        if self.block is not None and self.has_open_change:
            self._call.doom(Error(Code.EPROTO, "a session has written, and is still open at the end of the request"))
        elif self.block is not None:
            await self._in_background(self._undo)

    async def release(self) -> None:
        """Returns the connection to its pool, after the end of the part."""
        await self._in_background(self._release)

    def _release(self) -> None:
        self._ends.remove()
        _renew_if_misled(self.branch.link.pool, self._call.part, self.branch.rm)
        # After an error of a closed connection, SQLAlchemy would renew its whole pool.
        if any(one.is_discarded and one.rm == self.branch.rm for one in self._call.part.enlisted):
            self.connection.invalidate()
        with contextlib.suppress(DBAPIError):
            self.connection.close()


class _Deferred:
    """Stands for a session's listeners of after_commit in a called service, where its commit only ends a savepoint."""

    def __init__(self, listeners: Any, part: Transaction) -> None:
        self._listeners, self._part = listeners, part

    def __getattr__(self, name: str) -> Any:
        return getattr(self._listeners, name)

    def __call__(self, session: Any) -> None:
        def hook(listeners: Any) -> Hook:
            call = functools.partial(listeners, session)
            return functools.partial(greenlet_spawn, call) if session._is_async else call

        is_outermost = not session.in_nested_transaction()  # The savepoints of other sessions cannot undo its work.
        if self._listeners:
            self._part.hooks.add(hook(self._listeners), Code.OK, is_outermost)
        if session.dispatch.after_rollback and is_outermost:
            self._part.hooks.add(hook(session.dispatch.after_rollback), Code.ROLLED_BACK, is_outermost)


class _CallBlock(SessionBlock):
    """One transaction of a GlobalSession in a called service.  Its end leaves the branches open."""

    def __init__(self, call: ServedCall, session: Any) -> None:
        require_isolation(call, session, session.default_options)
        super().__init__(call.part, session, call.options)
        call.part.block = functools.partial(
            call.refuse, "the sessions of a called service share their transaction: pass the session instead")
        self._call = call
        self._handled = session._handled_error()

    def _enlist_named(self, named: _Named, level: Optional[str] = None) -> None:
        """The sessions share the connection, so none can choose its level."""
        if isinstance(named.bind, Connection):
            self._call.refuse("a session of a called service must be bound to engines")

        pool = named.bind.pool
        with self._call.statement(present_worker()):
            if self._call.openers.setdefault(pool, self) is not self:
                self._call.refuse_second_session(named.rm)
            try:
                if pool not in self._call.kept:
                    self._call.kept[pool] = self._keep(named)
            finally:
                del self._call.openers[pool]
            kept = self._call.kept[pool]
            kept.begin(self)

        self.branches.append(kept.branch)
        self._connections[pool] = kept.connection
        self._waiting.remove(named)
        self._session._plain_connection(kept.connection)

    def _keep(self, named: _Named) -> _Kept:
        with outside_of_blocks():
            connection = named.bind.connect()
        try:
            self.enlist(named.rm, link_of(connection.connection, connection.dialect))
        except BaseException as error:  # The program may ignore it, and go on without this database.
            self._call.doom(error)
            _renew_if_misled(named.bind.pool, self.tx, named.rm)
            connection.invalidate()
            connection.close()
            raise
        return _Kept(self._call, connection, self.branches.pop())

    def _bind_of(self, connection: Any) -> Any:
        return connection

    def _watch_end(self, connection: Any) -> None:
        """The end of a connection to an engine that the session does not name means nothing here."""

    def has_open_change(self) -> bool:
        return any(kept.block is self and kept.has_open_change for kept in list(self._call.kept.values()))

    def before_commit(self) -> None:
        if self._call.has_ended:
            self._call.refuse(ENDED)
        dispatch = self._session.dispatch
        if (dispatch.after_commit or dispatch.after_rollback) and not isinstance(dispatch.after_commit, _Deferred):
            listeners = dispatch.after_commit.for_modify(dispatch)
            self._undo.callback(setattr, dispatch, "after_commit", listeners)
            dispatch.after_commit = _Deferred(listeners, self.tx)

    def finish(self) -> None:
        self.has_ended = True
        self.close()
        self._undo.close()

    def note_rollback(self) -> None:
        """A call is all or nothing, so it fails if an exception has ended one of its transactions."""
        error = self._session._handled_error()
        if isinstance(error, Exception) and error is not self._handled:
            self._call.note_failure(error)


def _refuse_stale_read(call: ServedCall, connection: Any) -> None:
    """Refuses a statement that would miss the request's earlier changes."""
    if is_enlisted(connection):
        return
    link = link_of(connection.connection, connection.dialect)
    for kept in list(call.kept.values()):
        is_comparable = kept.has_written and kept.branch.link.dialect == link.dialect and not link.has_failed()
        if is_comparable and kept.branch.place.overlaps(link.place()):
            call.refuse(f"a plain Session or Connection uses '{kept.branch.rm}', and would not see the changes of this "
                        "request: use a GlobalSession, or txcoord.alone() if that is meant")


class _Savepoint:
    """Shows the library a nested transaction of a session, or the outermost one in a called service.

    Their SQL comes only with the first statement, and so can be later than a call.
    """

    def __init__(self, session: Any, transaction: Any) -> None:
        self._session, self._transaction = session, transaction
        self._close, self._rollback = transaction.close, transaction.rollback
        self._call = served_call()
        self._methods = Replacement(transaction, {"close": self._closes, "rollback": self._rolls_back})
        self._note("SAVEPOINT")

    def _note(self, verb: str) -> None:
        block = self._session._block
        if tx := block.tx if block else self._call and self._call.part:
            tx.savepoints.note(f"session {id(self._session)}", f"{verb} s{id(self._transaction)}")

    def _closes(self, *arguments: Any, **more: Any) -> None:
        """A service often leaves the transaction of its reads to the session's close, which is no wish to undo a call.
        """
        transaction, block = self._transaction, self._session._block
        has_only_read = transaction.is_active and transaction.origin is SessionTransactionOrigin.AUTOBEGIN and \
            not (isinstance(block, _CallBlock) and block.has_open_change())
        if transaction._state.name != "COMMITTED" and not has_only_read:
            self._note("ROLLBACK TO")
        self._note("RELEASE")
        self._methods.remove()
        self._close(*arguments, **more)

    def _rolls_back(self, *arguments: Any, **more: Any) -> None:
        self._rollback(*arguments, **more)
        block = self._session._block  # None if the whole transaction has ended
        if block is not None and self._session._handled_error() is None:
            block.tx.savepoints.raise_refusal()


# --- listeners for all engines and pools of the process.  Outside of a block they refuse nothing, unless the
# process serves calls.

_WHO = "another connection of SQLAlchemy"
_ADVICE = "use the block's session or session.connection(), and session.begin_nested() for an inner block"
_REFUSAL = "txcoord.refusal"  # in the info of a connection from which a GlobalSession may only read

_on_begin: ContextVar[Optional[Callable[[Any], None]]] = ContextVar("txcoord.on_begin", default=None)


def _refuse_outsider(pooled: Any, dialect: Any) -> None:
    for block in open_blocks():
        block.refuse_outsider(link_of(pooled, dialect), _WHO, _ADVICE)


def _connects(dialect: Any, _record: Any, _arguments: Any, parameters: dict[str, Any]) -> None:
    if dialect.driver == "psycopg2":
        add_psycopg2_factory(parameters)


def _begins(connection: Any) -> None:
    enlist = _on_begin.get()
    if enlist is not None:
        enlist(connection)


def _new_cursor(pooled: Any, /, *arguments: Any, **more: Any) -> Any:
    """SQLAlchemy's own cursors come from here, and those of raw_connection."""
    cursor, dialect = _plain_cursor(pooled, *arguments, **more), pooled._pool._dialect
    refuse = pooled.info.get(_REFUSAL) or write_refusal(pooled._pool)
    is_guarded = (refuse or is_restricted(pooled.info)) and (_REFUSAL in pooled.info or not is_enlisted(pooled))
    if not is_guarded:
        if not is_beside_a_claim(pooled.info) or _on_begin.get() is not None:  # A block is about to enlist this one.
            return cursor
        refuse = None
    return ReadingCursor(cursor, link_of(pooled, dialect), getattr(dialect, "name", ""), refuse)


def _checks_out(_connection: Any, _record: Any, pooled: Any) -> None:
    if is_restricted(pooled.info):
        try:
            lift(link_of(pooled, pooled._pool._dialect))
        except pooled._pool._dialect.loaded_dbapi.Error as error:
            raise DisconnectionError(str(error)) from error
    if open_blocks() and _on_begin.get() is None:  # otherwise a block takes this connection to enlist it
        _refuse_outsider(pooled, pooled._pool._dialect)


def _executes(connection: Any, _cursor: Any, statement: str, parameters: Any, *_more: Any) -> None:
    """Notes a session's first write, and finds the outsiders that were checked out before the block."""
    claim = connection.connection.info.get(Claim) if notes.get() else None
    if claim is not None and claim.is_open and not claim.has_written:
        claim.has_written = plainly_writes(statement)
    if call := served_call():
        _refuse_stale_read(call, connection)
        kept = call.kept.get(connection.engine.pool)
        if kept is not None and kept.connection is connection and kept.branch.link.dialect == POSTGRESQL:
            kept.settings.before(statement, parameters)
    if open_blocks() and _on_begin.get() is None:
        _refuse_outsider(connection.connection, connection.dialect)


def _session_has_begun(session: Any, transaction: Any, connection: Any) -> None:
    if transaction.parent is None:
        session._present_block().after_begin(connection)


def _session_has_transaction(session: Any, transaction: Any) -> None:
    if transaction.parent is None:
        session._origin = Origin()
        session._begin_claim()
    session._note_use()
    if transaction.nested or (transaction.parent is None and served_call()):
        _Savepoint(session, transaction)


def _session_executes(state: Any) -> None:
    if state.session._only_reloads and not (state.is_column_load or state.is_relationship_load):
        state.session._only_reloads = False


def _session_adds(session: Any, state: Any) -> None:
    if session._tries is not None:
        session._refuse_object(session._tries.adds(state))


def _session_attaches(session: Any, state: Any) -> None:
    if session._tries is not None:
        session._refuse_object(session._tries.attaches(state))


def _object_changes(state: Any, values: Any, attribute: Any, /, *arguments: Any, **more: Any) -> None:
    """A backref changes the collection of an object that the program has only named."""
    if state.key is not None and attribute is not None and not attribute.collection and (blocks := open_blocks()):
        session = getattr(blocks[-1], "_session", None)
        if session is not None and session._tries is not None:
            session._refuse_object(session._tries.changes(state, blocks[-1]))
    _plain_modified_event(state, values, attribute, *arguments, **more)


def _session_commits(session: Any) -> None:
    if session._tries is not None and not session.in_nested_transaction():
        session._refuse_object(session._tries.commits())
    if session._block is not None:
        session._block.before_commit()


def _session_has_ended(session: Any, transaction: Any) -> None:
    def forget() -> None:
        if (noted := session_in_use.get()) and noted() is transaction:
            session_in_use.set(None)

    if transaction.parent is None:
        session._has_ended_transaction = session._only_reloads = True
        session._origin.run(forget)
        session._end_block()


event.listen(GlobalSession, "after_begin", _session_has_begun)
event.listen(GlobalSession, "after_transaction_create", _session_has_transaction)
event.listen(GlobalSession, "do_orm_execute", _session_executes)
event.listen(GlobalSession, "before_commit", _session_commits)
event.listen(GlobalSession, "after_transaction_end", _session_has_ended, insert=True)
event.listen(GlobalSession, "transient_to_pending", _session_adds, raw=True)
event.listen(GlobalSession, "detached_to_persistent", _session_attaches, raw=True)
event.listen(Engine, "do_connect", _connects)
event.listen(Engine, "begin", _begins)
event.listen(Pool, "checkout", _checks_out)
event.listen(Engine, "before_cursor_execute", _executes)
_plain_cursor = _ConnectionFairy.cursor
setattr(_ConnectionFairy, "cursor", _new_cursor)
_plain_modified_event = InstanceState._modified_event
setattr(InstanceState, "_modified_event", _object_changes)
refuse_changes_of_isolation()
carry_transactions()
