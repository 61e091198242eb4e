# SPDX-License-Identifier: Apache-2.0
"""A connection of the application, for as long as a transaction borrows it."""
import functools
import importlib
import os
import sys
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, Optional

from .codes import Code
from .drivers import POSTGRESQL, Pipeline, Reply, adapter_for, below_proxies, is_driver, refuse_closed
from .errors import Error, shortened
from .native import SQL_VALUE_SIZE, SQL_VALUES, ConnectionInfo, SqlReply, Step, plain_error
from .refusals import Replacement, accepts_attributes, intercept
from .retryable import is_retryable
from .savepoints import Savepoints
from .uninterrupted import in_callers_hub
from .watcher import of_library

PLAIN_PSYCOPG2 = ("a plain connection of psycopg2 cannot be enlisted: import txcoord.psycopg2, "
                  "and connect with psycopg2.connect(..., connection_factory=txcoord.psycopg2.Connection).  txcoord "
                  "must replace the connection's rollback and commit to notice their calls, "
                  "and psycopg2 allows this only in a subclass.  Any other subclass in Python, such as DictConnection, "
                  "works too")

# The replies with which the library learns that the program has ended a branch of PostgreSQL (txc_steps.h).
_IS_ROLLED_BACK = Reply(sqlstate="TXC04", text="txcoord: the program has rolled the branch back")
_MAY_HAVE_COMMITTED = Reply(sqlstate="TXC03", text="txcoord: the program has ended the branch")

# A session that the program itself has made read-only is no reason to connect again.
_IS_READ_ONLY_POSTGRESQL = ("SELECT (pg_catalog.pg_is_in_recovery() OR setting = 'on' AND source NOT IN ('session', "
                            "'client'))::int FROM pg_catalog.pg_settings WHERE name = 'default_transaction_read_only'")
_IS_READ_ONLY_MARIADB = "SELECT @@global.read_only IN (0, 'OFF') IS FALSE"


class ReturnsLater:
    """A connection that the pool of mysql-connector-python has lent.  If the application closes it, it returns to the
    pool only when the transaction has ended: the pool would lend it to others with the branch open."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._closed = False

    def _close(self) -> None:
        self._closed = True

    def begin(self) -> None:
        self._connection.close = self._close

    def end(self) -> None:
        del self._connection.close
        if self._closed:
            self._connection.close()


def _is_lent_by_connector(connection: Any) -> bool:
    return type(connection).__name__ == "PooledMySQLConnection"


def unwrap(connection: Any) -> Any:
    """The driver's own connection, of SQLAlchemy's Connection or of one that a pool has lent."""
    connection = below_proxies(connection)
    if _is_lent_by_connector(connection):
        refuse_closed(False, connection._cnx is None)
        return below_proxies(connection._cnx)
    pooled = connection if hasattr(connection, "driver_connection") else getattr(connection, "connection", None)
    return below_proxies(getattr(pooled, "driver_connection", connection))


def add_psycopg2_factory(parameters: dict[str, Any]) -> dict[str, Any]:
    """Lets psycopg2 open a connection that shows all its calls and cursors, unless the program has its own class."""
    parameters.setdefault("connection_factory", importlib.import_module("txcoord.psycopg2").Connection)
    return parameters


class Watched(NamedTuple):
    """A driver's connection whose owner, a helper for a framework, notices the framework's own commit and rollback."""

    connection: Any


def renew(pool: Any) -> None:
    """Lets a pool of SQLAlchemy replace each of its connections before it lends it again."""
    pool._invalidate(None, _checkin=False)


@functools.cache
def refuse_changes_of_isolation() -> None:
    """From now on, SQLAlchemy cannot change the isolation level of an enlisted connection.  psycopg2 would roll the
    branch back for this, and after a change to AUTOCOMMIT each statement would commit by itself."""
    def sets_options(connection: Any, options: Any) -> None:
        if "isolation_level" not in options or connection.closed or connection.invalidated:
            return
        enlisted = _in_use.get(id(unwrap(connection)))
        if enlisted is not None:
            raise enlisted.refused("execution_options with an isolation_level")

    sqlalchemy = importlib.import_module("sqlalchemy")
    sqlalchemy.event.listen(sqlalchemy.engine.Engine, "set_connection_execution_options", sets_options)


class RefusesEnd:
    """SQLAlchemy's Connection, whose commit, rollback and close are refused.  It then gives up the driver's connection,
    because its pool might lend that to others with the branch open."""

    # A Session and a Transaction call the last two.  Their events do not work on every Connection before SQLAlchemy
    # 2.0.38.
    ENDS = {"commit": "commit", "rollback": "rollback", "close": "close", "_commit_impl": "commit",
            "_rollback_impl": "rollback"}

    def __init__(self, connection: Any) -> None:
        self._connection = connection

    def _refuse(self, method: str) -> None:
        error = self.enlisted.refused(self.ENDS[method])
        self._connection.invalidate()
        raise error

    def _before(self, method: str) -> None:
        if method == "_rollback_impl" and self._connection.invalidated:  # Its refusal would hide the loss.
            return
        if method in self.ENDS:
            self._refuse(method)
        elif not self._connection.in_transaction():  # Inside of one, SQLAlchemy refuses to connect again.
            raise plain_error(Code.ERMFAIL, "the enlisted connection was lost, and the transaction's work with it")

    def begin(self) -> None:
        refuse_changes_of_isolation()
        self.enlisted = _in_use[id(unwrap(self._connection))]
        self._interception = intercept(self._connection, (*self.ENDS, "_revalidate_connection"), self._before)

    def end(self) -> None:
        self._interception.remove()


class _EndsQuietly(RefusesEnd):
    """The same, and ends the transaction that SQLAlchemy has begun for the branch's statements.  Otherwise it would
    roll back at the end of the connection's block.  If the connection is lost by then, this error would hide the
    outcome, and look retryable."""

    _delay: Optional[Replacement] = None

    def delay_use(self, wait: Callable[[str], None]) -> None:
        """See Enlisted.delay_use.  The calls are no longer refused, because the transaction is ending anyway."""
        self._interception.remove()
        self._delay = intercept(self._connection, ("execute", "exec_driver_sql", "scalar", "begin", *self.ENDS), wait)

    def begin(self) -> None:
        self._had_transaction = self._connection.in_transaction()  # the program's own block, which the program ends
        super().begin()

    def end(self) -> None:
        if self._delay is None:
            super().end()
        try:
            self._end_transaction()
        finally:
            if self._delay is not None:
                self._delay.remove()

    def _end_transaction(self) -> None:
        if self._connection.closed or self._connection.invalidated:
            return
        try:
            if self._had_transaction:
                # Nothing is open, but the driver's rollback shows whether the session lives.
                self._connection.connection.rollback()
            elif self._connection.in_transaction():
                self._connection.get_transaction().rollback()
        except Exception:  # of whichever driver
            self._connection.invalidate()


# --- the library's view


def _text(value: Any) -> bytes:
    if value is None:
        return b""
    if isinstance(value, bool):
        return b"t" if value else b"f"
    return value if isinstance(value, bytes) else str(value).encode()


def _cut(value: bytes, size: int) -> bytes:
    return value[:size - 1]


def _fill(reply: SqlReply, said: Reply) -> None:
    """The library has cleared the reply."""
    if said.has_failed:
        reply.native = said.native
        reply.sqlstate = _cut(said.sqlstate.encode(), 8)
        reply.text = shortened(said.text)
    reply.tag = _cut(said.tag.encode(), 64)
    reply.warned = said.warned
    values = said.values[:SQL_VALUES]
    reply.n_values = len(values)
    for i, value in enumerate(values):
        reply.values[i].value = _cut(_text(value), SQL_VALUE_SIZE)
    reply.lost = said.lost  # last: until then the library takes the connection for lost


class _KeepsFailure:
    """A block whose exception is kept.  It must not stop the other connections from ending their branches, so the
    transaction raises it later."""

    failure: Optional[BaseException] = None  # a driver's own, which no caller has seen

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, failure: Optional[BaseException], _traceback: object) -> bool:
        if failure is not None:
            self.failure = failure
        return True


# The keys are the ids of the enlisted connections.  Each change is a single step, and so needs no lock.
_in_use: dict[int, Enlisted] = {}


def is_enlisted(connection: Any) -> bool:
    """True if a transaction has borrowed this connection of a driver, or of SQLAlchemy."""
    return id(unwrap(connection)) in _in_use


class Enlisted:
    """One enlisted connection: from begin until release, the calls that would end its branch are refused."""

    NEEDS_REFUSALS = True  # the connection's own commit and rollback must be noticed when they are called
    REFUSAL = ("the program called {} on a connection that is enlisted, so the transaction can only be rolled back: "
               "end the global transaction instead.  If the connection comes from a pool, "
               "open its block before the transaction's")

    @in_callers_hub
    def __init__(self, rm: str, connection: Any) -> None:
        self.rm = rm
        connection = below_proxies(connection)
        if isinstance(connection, Watched):
            self.driver = adapter_for(unwrap(connection.connection))
        else:
            self.driver = adapter_for(connection if is_driver(connection) else unwrap(connection))
        self._connection = self.driver.connection
        self._guard = (_EndsQuietly(connection) if hasattr(connection, "get_execution_options") else  # SQLAlchemy's
                       ReturnsLater(connection) if _is_lent_by_connector(connection) else None)
        self._ends = self.driver.ENDS
        if self._ends and not accepts_attributes(self._connection):
            if self.NEEDS_REFUSALS and not isinstance(connection, Watched) and not isinstance(self._guard, RefusesEnd):
                raise TypeError(PLAIN_PSYCOPG2)
            self._ends = ()  # the framework's methods are watched instead
        self._renew_pool: Callable[[], None] = self.driver.renew_pool
        if isinstance(self._guard, _EndsQuietly):
            self._renew_pool = functools.partial(renew, connection.engine.pool)
        self._process = 0  # that of which the connection is, once it is enlisted
        self.kept = _KeepsFailure()
        self.refusal = ""  # why the transaction must not commit: the application has tried to end the branch
        self.is_discarded = False
        self.is_misled = False  # its server is gone, or takes no branches, as a former primary
        self.is_cut_off = False  # its session is being ended while another thread may use the driver
        self._replacements: list[Replacement] = []
        self._wait: Callable[[str], None] = lambda _method: None

    @property
    def is_held(self) -> bool:
        return self._process != 0

    @in_callers_hub
    def begin(self) -> ConnectionInfo:
        _in_use.get(id(self._connection), self)._wait("enlist")
        if _in_use.setdefault(id(self._connection), self) is not self:
            raise plain_error(Code.EPROTO, "the connection is enlisted in a transaction already")
        try:
            self.driver.begin()
            described = self.driver.describe()
            if self._guard:
                self._guard.begin()
        except BaseException:
            del _in_use[id(self._connection)]
            raise
        self._replacements = [Replacement(self._connection, self.driver.hooks()),
                              intercept(self._connection, self._ends, self._refuse)]
        self._process = os.getpid()
        return described

    def hand_over(self, savepoints: Savepoints) -> None:
        """The branch has begun, and the program's statements follow."""
        self.driver.watcher.refused = self._refused_for
        self.driver.watcher.branch = self.rm, savepoints

    def start(self, sqls: Sequence[str]) -> Callable[[], Reply]:
        """Starts a step, as Adapter.start does.  If the program has ended the branch, the reply says so instead."""
        watcher = self.driver.watcher
        follows_program, watcher.refused = watcher.refused is not None, None
        if self.is_cut_off:
            return lambda: Reply(lost=True)
        if not follows_program or self.driver.dialect != POSTGRESQL:
            return self.driver.start(sqls)

        has_left = watcher.has_left_branch or self.driver.is_idle()
        # Only a branch that is still whole refuses a COMMIT, and no statement has followed the last error.
        was_refused = (has_left or self.driver.is_lost()) and _IS_ROLLED_BACK.sqlstate in self.driver.last_error()
        if was_refused or watcher.is_rolled_back:
            return lambda: _IS_ROLLED_BACK
        return (lambda: _MAY_HAVE_COMMITTED) if has_left else self.driver.start(sqls)

    def _is_on_read_only_server(self) -> bool:
        """Asks only after a refused write.  A session that was ended for that counts, too."""
        if not self.driver.watcher.has_met_read_only:
            return False
        is_postgresql = self.driver.dialect == POSTGRESQL
        reply = self.driver.run(_IS_READ_ONLY_POSTGRESQL if is_postgresql else _IS_READ_ONLY_MARIADB)
        return reply.has_failed or [_text(value) for value in reply.values] == [b"1"]

    def delay_use(self, wait: Callable[[str], None]) -> None:
        """Until the release, each use of the connection first calls wait, because another thread is ending the
        branch."""
        self._wait = wait
        if not self.is_held or self.driver.NEEDS_LOOP:
            return
        if self._ends:
            uses = ("cursor", "query", "cmd_query", "ping", "begin", "transaction", "close", *self._ends)
            self._replacements.append(intercept(self._connection, uses, wait))
        if isinstance(self._guard, _EndsQuietly):
            self._guard.delay_use(wait)

    def refused(self, method: str) -> Error:
        """Notes that the application has called a method that would end the branch, and returns the error for this
        call."""
        return self._refused_for(self.REFUSAL.format(method))

    def _refused_for(self, reason: str) -> Error:
        self.driver.watcher.refuse_stranger()  # What an earlier call has left running must not spoil a batch.
        self.refusal = self.refusal or reason
        # `except: connection.rollback(); raise` must not hide that a deadlock is worth another try.
        handled = sys.exc_info()[1]
        return Error(Code.EPROTO, reason, retryable=handled is not None and is_retryable(handled))

    def _refuse(self, method: str) -> None:
        if self.is_held:
            raise self.refused(method)

    @in_callers_hub
    def release(self, discard: bool = False) -> None:
        """Gives the connection back.  May be called again."""
        process, self._process = self._process, 0
        if not process:
            return
        self.driver.watcher.refused = self.driver.watcher.gate = None
        is_own = process == os.getpid()  # in a forked child the session is the parent's, and nothing is sent on it
        if is_own:
            with self.kept:
                self.is_misled = self.is_misled or self._is_on_read_only_server()
            self.is_discarded = discard or self.is_misled
            with self.kept:
                if self.is_misled:  # Each try would take another connection of the pool to the same server.
                    self._renew_pool()
            with self.kept:
                if self.is_discarded:
                    self.driver.discard()
                self.driver.end()
        self.driver.unhook()
        while self._replacements:
            self._replacements.pop().remove()
        del _in_use[id(self._connection)]
        if is_own and self._guard:  # last: a pool may lend the connection from now on
            with self.kept:
                self._guard.end()


@in_callers_hub
def run_steps(steps: Sequence[tuple[Enlisted, Step]]) -> None:
    """Runs the steps, and fills in their replies.  The drivers that block work while the servers of the others do."""
    started = []
    for enlisted, step in sorted(steps, key=lambda pair: pair[0].driver.SENDS):
        with enlisted.kept, of_library.set(True):
            sqls = [sql.decode() for sql in step.sqls[:step.n_sqls]]
            started.append((enlisted, step, enlisted.start(Pipeline(sqls) if step.is_pipeline else sqls)))
    for enlisted, step, finish in started:
        with enlisted.kept, of_library.set(True):
            reply = finish()
            enlisted.driver.watcher.note_reply(reply.native, reply.sqlstate)
            _fill(step.reply, reply)
