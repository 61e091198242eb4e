# SPDX-License-Identifier: Apache-2.0
"""Runs the library's statements on the connections of the blocking drivers.

Only the library judges the replies (txc_steps.h).
"""
import contextlib
import enum
import functools
import importlib
import inspect
import itertools
import select
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple, Optional, Protocol

from .codes import Code, Isolation
from .errors import server_number
from .native import ConnectionInfo, plain_error, shut_down_socket
from .refusals import accepts_attributes
from .watcher import LOCK_TIMEOUT, Watcher, as_text

POSTGRESQL, MARIADB = 1, 2  # dialects
IN_TRANSACTION = "the connection is in a transaction of its own: commit or roll it back first"
LIBPQ_IDLE, LIBPQ_ACTIVE, LIBPQ_IN_TRANSACTION = range(3)  # states of a session
LIBPQ_WITH_PIPELINES = 140000
STANDBY_FILE = "syncrep.c"  # from this file, PostgreSQL warns that it no longer waits for a synchronous standby
MYSQL_LOST = (2006, 2013, 2055)  # the client libraries' errors of a connection that is gone


class Reply(NamedTuple):
    """The result of a statement."""

    tag: str = ""  # PostgreSQL's command tag
    values: tuple[Any, ...] = ()  # the first row of the result
    warned: bool = False  # PostgreSQL has warned that it no longer waits for a synchronous standby
    lost: bool = False  # the connection is gone, or its answer was lost
    native: int = 0  # the server's error number
    sqlstate: str = ""  # of the error
    text: str = ""  # of the error

    @property
    def has_failed(self) -> bool:
        return bool(self.lost or self.native or self.sqlstate)


class Rows(NamedTuple):
    """The result of one of this package's own queries."""

    affected: int
    dicts: list[dict[str, Any]]


class Pipeline(tuple[str, ...]):
    """The statements of a step that must not be joined.  Only an adapter that describes `pipelines` gets one."""


class Sends(enum.IntEnum):
    """How much of a step Adapter.start sends.  The server runs that part while the thread does something else."""

    NOTHING, FIRST, ALL = range(3)


# This error is not retryable, because the program would close the connection again, and may have committed before.
CLOSED = Reply(sqlstate="55000", text="the application closed the enlisted connection before the transaction had ended")
UNREAD = Reply(sqlstate="55000", text="the enlisted connection was still in a COPY or a stream: end that before the "
               "transaction")


def refuse_closed(lost: bool, closed: bool) -> None:
    """A connection that cannot be enlisted.  closed: by the application."""
    if lost:
        raise plain_error(Code.ERMFAIL, "the connection was lost: open a new one, and run the transaction again on it")
    if closed:
        raise plain_error(Code.EINVAL, "the connection is closed: open a new one")


class Driver(Protocol):
    """A connection as the library needs it; for drivers that are not known here.

    Calls come in this order: begin; run, whose first statements begin the branch (BEGIN, XA START); run again at the
    commit or rollback; end.  Each may come from another thread, but never two at the same time.

    A driver may also have discard (), which is called before end if the connection is lost or may still have a
    transaction.  It must end the session.  A driver of PostgreSQL is faster with backend_pid (), which returns the pid
    that the driver got at its login.  The result of a query is wrong here, because it would hide a pooler.
    """

    dialect: int

    def begin(self) -> None:
        """The connection is about to be enlisted: no transaction of the driver's own from now on.  Nor may it connect
        anew by
        itself: what ran in the new session would be committed there, whatever becomes of the transaction."""

    def run(self, sql: str) -> Reply:
        """Runs one statement as it is, without parameters.  Raises nothing that a server or a network does."""

    def end(self) -> None:
        """The connection is the application's again."""


# The drivers are optional, so each enlist asks for its driver's modules.
_imported = functools.cache(importlib.import_module)


def is_driver(thing: Any) -> bool:
    return hasattr(thing, "dialect") and hasattr(thing, "begin") and hasattr(thing, "run") and hasattr(thing, "end")


def one_line(said: Any) -> str:
    return " ".join(str(said).split())


def last_reply(replies: Iterable[Reply]) -> Reply:
    """Reads replies up to the first failure.  Returns the last one, with the last row that any of them had."""
    last = Reply(lost=True)
    for reply in replies:
        last = reply._replace(values=last.values) if last.values and not reply.values else reply
        if last.has_failed:
            break
    return last


class Adapter:
    """A Driver with everything that Enlisted can use."""

    dialect: int
    # These methods of the connection would end the branch, so they are refused while it is enlisted.
    ENDS: tuple[str, ...] = ()
    NEEDS_LOOP = False  # an event loop runs the statements
    SENDS = Sends.NOTHING
    SHOWS_STATEMENTS = True  # the watcher sees those of the program

    def __init__(self, connection: Any) -> None:
        self.connection = connection
        self.watcher = Watcher(functools.partial(self.has_old_strings, connection))

    @staticmethod
    def has_old_strings(connection: Any) -> bool:
        """True if PostgreSQL has reported that a backslash escapes the next character in each string."""
        return False

    def begin(self) -> None:
        """Raises if the connection cannot be enlisted."""

    def describe(self) -> ConnectionInfo:
        return ConnectionInfo(self.dialect)

    def hooks(self) -> dict[str, Callable[..., Any]]:
        """Returns replacements for the connection's methods, which apply while it is enlisted."""
        return {}

    def unhook(self) -> None:
        """Undoes what else `hooks` has changed.  It sends nothing."""

    def run(self, sql: str) -> Reply:
        return self.start([sql])()

    async def run_here(self, sql: str) -> Reply:
        """Does the same as run, in the thread or the task that runs the program's statements."""
        return self.run(sql)

    def start(self, sqls: Sequence[str]) -> Callable[[], Reply]:
        """Starts a step, and returns the function that waits for its reply.

        A subclass must have this method or run.
        """
        return lambda: last_reply(map(self.run, sqls))

    def _new_cursor(self) -> Any:
        """Returns a cursor of the DB-API whose rows are tuples."""
        return self.connection.cursor()

    def query(self, sql: str, params: Sequence[Any]) -> Rows:
        """Runs a statement as the program would, with a ? for each parameter.  Raises the driver's errors."""
        if self.NEEDS_LOOP:
            raise plain_error(Code.EPROTO, "this call blocks, and so cannot use a connection of asyncio: make it in "
                              "run_sync of an AsyncGlobalSession")

        with contextlib.closing(self._new_cursor()) as cursor:
            cursor.execute(sql.replace("?", "%s"), params)
            names = [column[0] for column in cursor.description or ()]
            return Rows(cursor.rowcount, [dict(zip(names, row)) for row in (cursor.fetchall() if names else ())])

    def first_row(self, sql: str) -> tuple[Any, ...]:
        """Runs a query as the program would.  Raises the driver's errors."""
        with contextlib.closing(self._new_cursor()) as cursor:
            cursor.execute(sql)
            return tuple(cursor.fetchone())

    def discard(self) -> None:
        """Ends the session."""

    def _socket(self) -> int:
        return int(self.connection.fileno())

    def shut_down(self) -> None:
        """Ends the session, also while another thread uses the connection."""
        with contextlib.suppress(Exception):  # The connection may be closed.
            shut_down_socket(self._socket())

    def is_ready(self) -> bool:
        """False if the program has closed the connection, or has left it in the middle of a result."""
        return True

    def note_server(self) -> None:
        """Finds out what stop_statement must know, while the connection is free."""

    def stop_statement(self, run_beside: Callable[[str], object]) -> None:
        """Stops the statement that another thread or task runs.  run_beside: runs SQL on another connection."""

    def end(self) -> None:
        """Restores what the adapter has changed."""

    def is_idle(self) -> bool:
        """True if the driver knows that its session of PostgreSQL has no transaction."""
        return False

    def last_error(self) -> str:
        """Returns PostgreSQL's error of the connection's last statement, if the driver keeps it."""
        return ""

    def renew_pool(self) -> None:
        """Lets the driver's pool replace all its connections, if this one is known to come from a pool."""

    def is_lost(self) -> bool:
        """Only for drivers whose errors do not tell who has closed the connection."""
        return False

    def is_closed(self) -> bool:
        """True if the application has closed the connection."""
        return False


class _Foreign(Adapter):
    """A Driver of the application."""

    SHOWS_STATEMENTS = False

    def __init__(self, driver: Any) -> None:
        super().__init__(getattr(driver, "connection", driver))
        self._driver, self.dialect = driver, driver.dialect

    def begin(self) -> None:
        self._driver.begin()

    def describe(self) -> ConnectionInfo:
        pid = self._driver.backend_pid() if hasattr(self._driver, "backend_pid") else 0
        return ConnectionInfo(self.dialect, session=pid and session_of(pid, id(self.connection)))

    def run(self, sql: str) -> Reply:
        return self._driver.run(sql)  # type: ignore[no-any-return]

    def discard(self) -> None:
        if hasattr(self._driver, "discard"):
            self._driver.discard()

    def end(self) -> None:
        self._driver.end()


# --- PostgreSQL


def session_of(pid: int, *identity: object) -> int:
    """Returns the number by which the library knows a session.  Its upper half must be the pid from the login."""
    return (pid & 0xffffffff) << 32 | hash(identity) & 0xffffffff


class Psycopg(Adapter):
    """What psycopg 2 and 3 have in common."""

    dialect = POSTGRESQL
    ENDS: tuple[str, ...] = ("commit", "rollback", "tpc_prepare", "tpc_commit", "tpc_rollback")
    _is_discarded = False

    @staticmethod
    def has_old_strings(connection: Any) -> bool:
        return not connection.closed and connection.info.parameter_status("standard_conforming_strings") == "off"

    def begin(self) -> None:
        if not self.is_idle():
            refuse_closed(self.is_lost(), self.is_closed())
            raise plain_error(Code.EPROTO, IN_TRANSACTION)

    def _describe(self, isolation: int, read_only: Optional[bool]) -> ConnectionInfo:
        info = self.connection.info
        session = session_of(info.backend_pid, id(self.connection), info.parameter_status("session_authorization"))
        return ConnectionInfo(self.dialect, isolation=isolation, read_only=bool(read_only),
                              deferrable=bool(self.connection.deferrable), session=session)

    def discard(self) -> None:
        if not self.connection.closed:
            self._is_discarded = True
            self.connection.close()

    def is_ready(self) -> bool:
        return not self.connection.closed

    def stop_statement(self, run_beside: Callable[[str], object]) -> None:
        self.connection.cancel()

    def hooks(self) -> dict[str, Callable[..., Any]]:
        return {"close": functools.partial(self._close, self.connection.close)}

    def _close(self, close: Callable[[], Any]) -> Any:
        """A closed connection no longer tells whether it had left the branch."""
        self.watcher.refuse_stranger()
        self.watcher.before(None, self.is_idle(), Exception)
        return close()

    def last_error(self) -> str:
        return "" if self.is_closed() or self._is_discarded else str(self.connection.info.error_message or "")

    def is_lost(self) -> bool:
        return self._is_discarded or self.connection.closed == 2 or getattr(self.connection, "broken", False)

    def is_closed(self) -> bool:
        return bool(self.connection.closed) and not self.is_lost()


class _Psycopg2(Psycopg):
    """This driver does not look at the server's state.  So it must begin and end the transaction itself, or its named
    cursors and large objects would not work.  The transaction is a two-phase one, in which the driver refuses commit
    and rollback."""

    ENDS = (*Psycopg.ENDS, "reset", "set_isolation_level", "set_client_encoding")  # each of these three rolls back
    # The server refuses tpc_prepare, because this name is too long.  After that call, the driver would run no
    # statement.
    NAME = "enlisted in a transaction of txcoord" + 200 * "."

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._extensions = _imported("psycopg2.extensions")
        self._methods = self._extensions.connection  # the connection's own attributes refuse some calls
        self._cursors = _imported("txcoord.psycopg2_cursors")
        self._cursor_factory = connection.cursor_factory
        self._autocommit = self._has_begun = False
        self._restore = ""  # the statement that restores the session's defaults

    def begin(self) -> None:
        if self.connection.async_:
            raise plain_error(Code.EINVAL,
                              "an asynchronous connection of psycopg2 cannot be enlisted: open one without async_")
        super().begin()
        if self.connection.status != self._extensions.STATUS_READY:
            raise plain_error(Code.EPROTO, IN_TRANSACTION)
        self._autocommit = self.connection.autocommit

    def is_idle(self) -> bool:
        return not self.connection.closed and self.connection.get_transaction_status() == LIBPQ_IDLE

    def hooks(self) -> dict[str, Callable[..., Any]]:
        self._cursors.watchers[id(self.connection)] = self.watcher
        if not accepts_attributes(self.connection):
            self.connection.cursor_factory = self._cursors.watching(self._cursor_factory or self._extensions.cursor)
            return {}
        cursor = self.connection.cursor
        return super().hooks() | {"cursor": lambda *given, **more: self._cursors.watched(cursor(*given, **more))}

    def unhook(self) -> None:
        del self._cursors.watchers[id(self.connection)]
        if not accepts_attributes(self.connection):
            self.connection.cursor_factory = self._cursor_factory

    def describe(self) -> ConnectionInfo:
        # The driver's own BEGIN has the isolation level.  The library must only know if it is SERIALIZABLE.
        is_serializable = self.connection.isolation_level == self._extensions.ISOLATION_LEVEL_SERIALIZABLE
        return self._describe(Isolation.SERIALIZABLE if is_serializable else 0, self.connection.readonly)

    def start(self, sqls: Sequence[str]) -> Callable[[], Reply]:
        """The end of a branch is sent alone, because this driver cannot tell a standby's warning from that of a
        trigger."""
        if len(sqls) > 1 and sqls[-1].startswith(("PREPARE", "COMMIT", "ROLLBACK")):
            return super().start(["; ".join(sqls[:-1]), sqls[-1]])
        return super().start(["; ".join(sqls)])

    def run(self, sql: str) -> Reply:
        try:
            if sql.startswith("BEGIN"):
                self._save_defaults()
                self.connection.autocommit = False
                self.connection.tpc_begin(self.NAME)
                self._has_begun = True
                if self._restore:  # inside of the branch, so that the program's own SET can replace the values
                    sql = sql.replace("; ", f"; {self._restore}; ", 1)
                return self._execute(sql.replace("BEGIN", "SET TRANSACTION", 1))
            if not self._has_begun:
                return self._execute_outside(sql)
            if sql in ("COMMIT", "ROLLBACK") or sql.startswith("PREPARE"):
                return self._run_end(sql)
            if self.connection.get_transaction_status() == LIBPQ_IDLE:
                sql = sql.removeprefix("ROLLBACK; ")  # its warning would end up in the connection's notices
            return self._execute(sql)
        except self.connection.Error as error:
            if self.is_closed():
                return CLOSED
            lost = self.connection.closed != 0 or not error.pgcode
            return Reply(lost=lost, sqlstate=error.pgcode or "", text=error.diag.message_primary or one_line(error))

    def _save_defaults(self) -> None:
        """When the driver leaves autocommit mode, it resets the session's default for each of these attributes that is
        set."""
        connection = self.connection
        attributes = {"isolation": connection.isolation_level, "read_only": connection.readonly,
                      "deferrable": connection.deferrable}
        names = [f"default_transaction_{name}" for name, value in attributes.items() if value is not None]
        if self._autocommit and names:
            values = self._execute_alone("SELECT " + ", ".join(f"pg_catalog.current_setting('{name}')"
                                                               for name in names)).values
            self._restore = "; ".join(f"SET {name} = '{value}'" for name, value in zip(names, values))

    def _new_cursor(self) -> Any:
        return self._methods.cursor(self.connection, cursor_factory=self._extensions.cursor)

    def _execute(self, sql: str) -> Reply:
        with self._new_cursor() as cursor:
            cursor.execute(sql)
            return Reply(values=tuple(cursor.fetchone() or ()) if cursor.description else ())

    def _execute_alone(self, sql: str) -> Reply:
        """Inside of `with connection`, the driver begins a transaction even in autocommit mode."""
        try:
            return self._execute(sql)
        finally:
            if not self.connection.closed:
                self._methods.rollback(self.connection)  # sends nothing without a transaction

    def _execute_outside(self, sql: str) -> Reply:
        """Runs a statement outside of a transaction.

        The attributes are unset meanwhile, for the reason that _save_defaults gives.
        """
        connection = self.connection
        if connection.autocommit:
            return self._execute_alone(sql)
        attributes = connection.isolation_level, connection.readonly, connection.deferrable
        connection.set_session("DEFAULT", "DEFAULT", "DEFAULT")
        connection.autocommit = True
        try:
            return self._execute_alone(sql)
        finally:
            if not connection.closed:
                connection.autocommit = False
                connection.set_session(*attributes)

    def _run_end(self, sql: str) -> Reply:
        """Ends the transaction in the server and in the driver."""
        # The application's own list of notices may be any object that has append.
        theirs, self.connection.notices = self.connection.notices, []
        try:
            if sql == "ROLLBACK" or self.connection.get_transaction_status() != LIBPQ_IN_TRANSACTION:
                self._roll_back()
                return Reply(tag="ROLLBACK")
            if sql == "COMMIT":
                self._methods.tpc_commit(self.connection)
                self._has_begun = False
            else:
                self._execute(sql + "; BEGIN")
                self._roll_back()
            self._restore = ""  # the settings of the branch have stayed
            # The server may translate the word WARNING.
            return Reply(warned=any(not notice.startswith(("DEBUG", "LOG")) for notice in self.connection.notices))
        finally:
            self.connection.notices = theirs

    def _roll_back(self) -> None:
        """The driver always sends ROLLBACK.  Without a transaction, that would leave a warning in the server's log."""
        if self.connection.get_transaction_status() == LIBPQ_IDLE:
            self._execute("SELECT" if self.connection.status == self._extensions.STATUS_READY else "BEGIN")
        try:
            self._methods.tpc_rollback(self.connection)
        except self.connection.ProgrammingError:  # the program has ended the two-phase transaction
            self._methods.rollback(self.connection)
        self._has_begun = False

    def end(self) -> None:
        connection = self.connection
        try:
            if self._has_begun:
                self._roll_back()
            connection.autocommit = self._autocommit
            if self._restore:
                self._execute(self._restore)
                self._methods.commit(connection)  # see _execute_alone
        except connection.Error:
            self.discard()


class Psycopg3(Psycopg):
    """This driver follows the server's state, whoever has begun the transaction.  The library's statements go to
    libpq (psycopg.pq), because a cursor could send a BEGIN before them."""

    SENDS = Sends.ALL

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._pq = _imported("psycopg.pq")
        self._was_warned = False
        # Only its own rollback makes the driver forget its prepared statements.  After a change of a table, one could
        # fail for ever.
        self._needs_rollback = False
        self._errors = _imported("psycopg.errors")
        self._is_waiting = False  # the program waits for the server
        self._had_autocommit = False

    def begin(self) -> None:
        """In autocommit mode, Django would declare its cursors WITH HOLD, and PostgreSQL cannot prepare those."""
        super().begin()
        self._had_autocommit = self.connection.autocommit and not self.NEEDS_LOOP
        if self._had_autocommit:
            self.connection.autocommit = False

    def is_idle(self) -> bool:
        return bool(self.connection.pgconn.transaction_status == LIBPQ_IDLE)

    def hooks(self) -> dict[str, Callable[..., Any]]:
        self.connection.add_notice_handler(self._note)
        return super().hooks() | {"wait": functools.partial(self._wait_for_request, self.connection.wait),
                                  "_exec_command": functools.partial(self._command, self.connection._exec_command)}

    def unhook(self) -> None:
        self.connection.remove_notice_handler(self._note)

    def _command(self, run: Callable[..., Any], command: Any, /, *arguments: Any, **more: Any) -> Any:
        """The savepoints of the connection's `transaction` pass no cursor."""
        with self.watcher.running(command):
            return (yield from run(command, *arguments, **more))

    def _wait_for_request(self, wait: Callable[..., Any], request: Any, /, *arguments: Any, **more: Any) -> Any:
        with self._watching(request):
            return wait(request, *arguments, **more)

    @contextlib.contextmanager
    def _watching(self, request: Any) -> Iterator[None]:
        """Each cursor, however old, passes its requests to the connection's `wait`, as generators that have not begun.
        """
        given = request.gi_frame.f_locals if inspect.isgenerator(request) and request.gi_frame else {}
        sql = self._text(given.get("query", given.get("statement")))
        self.watcher.before(sql, self.is_idle(), self._errors.InternalError)
        self._is_waiting = True
        try:
            with self.watcher.running(sql):
                yield
        except self._errors.Error as error:
            self.watcher.failed(error)
            raise
        finally:
            self._is_waiting = False

    def _text(self, query: Any) -> Optional[str]:
        if query is None or isinstance(query, str):
            return query
        if hasattr(query, "as_bytes"):
            query = query.as_bytes(self.connection)
        if isinstance(query, bytes):
            return query.decode("latin-1")
        return "?".join(getattr(query, "strings", ()))  # a template string

    def _is_unread(self) -> bool:
        """True inside of a COPY or a stream.  These can hold the connection's lock until the program goes on."""
        is_active = self.connection.pgconn.transaction_status == LIBPQ_ACTIVE
        return is_active and not self._is_waiting and not self._has_pipeline()

    def is_ready(self) -> bool:
        return super().is_ready() and not self._is_unread() and not self._has_pipeline()

    def renew_pool(self) -> None:
        if drain := getattr(getattr(self.connection, "_pool", None), "drain", None):  # since psycopg_pool 3.3
            drain()

    def describe(self) -> ConnectionInfo:
        level = self.connection.isolation_level  # 1 is READ UNCOMMITTED, which PostgreSQL treats as the next level
        info = self._describe(max(level - 1, 1) if level else 0, self.connection.read_only)
        info.pipelines = self._pq.version() >= LIBPQ_WITH_PIPELINES
        return info

    def _new_cursor(self) -> Any:
        return self.connection.cursor(row_factory=_imported("psycopg.rows").tuple_row)

    def _has_pipeline(self) -> bool:
        return bool(self.connection.pgconn.pipeline_status) and not self.connection.closed

    def _note(self, notice: Any) -> None:
        self._was_warned |= notice.severity_nonlocalized == "WARNING" and notice.source_file == STANDBY_FILE

    def _send(self, sqls: Sequence[str], in_pipeline: bool) -> None:
        """The caller holds the connection's lock, and calls _resume before it releases that.

        in_pipeline: the transaction ends inside of a block of the connection's pipeline ().
        """
        pgconn = self.connection.pgconn
        self._was_warned = False
        if in_pipeline:
            pgconn.exit_pipeline_mode()
        # The driver would override the session's default.
        if self.connection.read_only is False and sqls[0].startswith("BEGIN"):
            sqls = [sqls[0].replace("BEGIN", "BEGIN READ WRITE", 1), *sqls[1:]]
        if not isinstance(sqls, Pipeline):
            pgconn.send_query("; ".join(sqls).encode())
            return
        pgconn.enter_pipeline_mode()
        for sql in sqls:
            pgconn.send_query_params(sql.encode(), None)
        pgconn.pipeline_sync()

    def _resume(self, in_pipeline: bool) -> None:
        if in_pipeline:
            self.connection.pgconn.enter_pipeline_mode()

    def _receive(self, replies: list[Reply]) -> Iterator[int]:
        """Adds the replies to the list.  Yields the event of poll for which the caller must wait at the socket."""
        pgconn = self.connection.pgconn
        while pgconn.flush():
            yield select.POLLOUT
        while True:
            while pgconn.is_busy():
                yield select.POLLIN
                pgconn.consume_input()
            result = pgconn.get_result()
            if result is None:  # In a pipeline this only separates two statements, unless libpq itself has failed.
                if not pgconn.pipeline_status or not replies or replies[-1].lost:
                    return
            elif (status := result.status) == self._pq.ExecStatus.PIPELINE_SYNC:
                pgconn.exit_pipeline_mode()
                return
            elif status != self._pq.ExecStatus.PIPELINE_ABORTED:
                replies.append(self._reply(result, status))

    def _reply(self, result: Any, status: int) -> Reply:
        pq = self._pq
        if status not in (pq.ExecStatus.COMMAND_OK, pq.ExecStatus.TUPLES_OK):
            state = (result.error_field(pq.DiagnosticField.SQLSTATE) or b"").decode()
            said = result.error_field(pq.DiagnosticField.MESSAGE_PRIMARY) or result.error_message
            return Reply(lost=not state, sqlstate=state, text=one_line(said.decode(errors="replace")))
        tag = (result.command_status or b"").decode()
        self._needs_rollback |= tag == "ROLLBACK"
        has_row = status == pq.ExecStatus.TUPLES_OK and result.ntuples
        row = [result.get_value(0, i) for i in range(result.nfields)] if has_row else []
        return Reply(tag, tuple(row), self._was_warned)

    def _failure(self, error: Exception) -> Reply:
        return CLOSED if self.is_closed() else Reply(lost=True, text=one_line(error))

    def start(self, sqls: Sequence[str]) -> Callable[[], Reply]:
        if self._is_unread():
            return lambda: UNREAD
        exchange = self._exchange(sqls)
        failure = next(exchange)
        return lambda: failure or next(exchange) or Reply(lost=True)

    def _exchange(self, sqls: Sequence[str]) -> Iterator[Optional[Reply]]:
        """Yields None when the statements are sent, and then the reply.  A failure can come first."""
        replies: list[Reply] = []
        try:
            # An inner block waits for the pipeline's answers, but ends early at an error.
            while in_pipeline := self._has_pipeline():
                with contextlib.suppress(self.connection.Error), self.connection.pipeline():
                    break
            with self.connection.lock:  # other threads may use the connection
                try:
                    self._send(sqls, in_pipeline)
                    yield None
                    for event in self._receive(replies):
                        poll = select.poll()
                        poll.register(self.connection.pgconn.socket, event)
                        poll.poll()
                finally:
                    self._resume(in_pipeline)
        except self.connection.Error as error:
            replies = [self._failure(error)]
        yield last_reply(replies)

    def end(self) -> None:
        if self._needs_rollback and not self.run("BEGIN").has_failed:
            with contextlib.suppress(self.connection.Error):
                self.connection.rollback()
        if self._had_autocommit and not self.connection.closed:
            try:
                self.connection.autocommit = True
            except self.connection.Error:
                self.discard()


# --- MariaDB and MySQL

_SERVER = "HEX(CONCAT_WS(' ', @@hostname, @@port, @@datadir))"
# For each connection that was in a batch: its session at that time, and the value of _SERVER.
_servers: weakref.WeakKeyDictionary[Any, tuple[Optional[int], str]] = weakref.WeakKeyDictionary()


class MySql(Adapter):
    """What the drivers of both servers have in common.

    The connection keeps its autocommit mode, which XA START overrides.
    """

    dialect = MARIADB
    # After the last four the server has rolled the branch back, and would commit each statement by itself.
    ENDS = ("commit", "rollback", "change_user", "cmd_change_user", "reset_session", "cmd_reset_connection")
    # Cursors reach the server through these methods.
    REQUESTS: tuple[str, ...] = ("query", "next_result", "store_result", "use_result")
    TIMEOUT_ROLLS_BACK = "SELECT 1 FROM DUAL WHERE @@innodb_rollback_on_timeout"

    def __init__(self, connection: Any, module: str) -> None:
        super().__init__(connection)
        self._module = _imported(module)
        self._begun_in: Optional[int] = None  # the session that has the branch; None after its loss

    def _session(self) -> Optional[int]:
        return int(self.connection.thread_id())

    def _lost_error(self, text: str) -> Exception:
        return self._module.OperationalError(2006, text)  # type: ignore[no-any-return]

    def _new_cursor(self) -> Any:
        return self.connection.cursor(self._module.cursors.Cursor)

    def _is_closed(self) -> bool:
        """By the application.  PyMySQL's is not open after a loss, either."""
        return bool(getattr(self.connection, "_closed", not self.connection.open))

    def begin(self) -> None:
        refuse_closed(False, self._is_closed())
        self._begun_in = self._session()

    def hooks(self) -> dict[str, Callable[..., Any]]:
        return {name: functools.partial(self._request, getattr(self.connection, name))
                for name in self.REQUESTS if hasattr(self.connection, name)}

    def _request(self, request: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        with self._running(arguments, more):
            return self._in_session(request, *arguments, **more)

    @contextlib.contextmanager
    def _running(self, arguments: Sequence[Any], more: dict[str, Any]) -> Iterator[None]:
        """A request that has a statement has it first."""
        sql = next(itertools.chain(arguments, more.values()), None)
        try:
            if isinstance(sql, (str, bytes, bytearray)):
                self.watcher.refuse_after_abort()
            with self.watcher.running(sql):
                yield
        except self._module.Error as error:
            if server_number(error) not in MYSQL_LOST:  # A loss is a better reason, because another try can help.
                self.watcher.note_failed_text(sql)
            raise

    def _in_session(self, request: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        """Refuses a request if the driver has connected again, or would do so.

        The new session is outside of the branch.
        """
        if self._begun_in is None or self._session() != self._begun_in:
            raise self._lost_error("the connection was lost, and the transaction's work with it")
        try:
            return request(*arguments, **more)
        except self._module.Error as error:
            self._note_failure(error, self.run(self.TIMEOUT_ROLLS_BACK) if self._is_lock_timeout(error) else Reply())
            raise

    def _is_lock_timeout(self, error: Exception) -> bool:
        return server_number(error) == LOCK_TIMEOUT and self.watcher.refused is not None

    def _note_failure(self, error: Exception, rolls_back: Reply) -> None:
        """rolls_back: after a lock time-out, the reply to TIMEOUT_ROLLS_BACK."""
        if rolls_back.values:
            self.watcher.lock_timeout = error
        if server_number(error) in MYSQL_LOST:
            self._begun_in = None
        self.watcher.failed(error)

    def _failure(self, error: Exception) -> Reply:
        number = server_number(error)
        said = str(error.args[1]) if len(error.args) > 1 else str(error)
        return CLOSED if self._is_closed() else Reply(lost=not number, native=number, text=said)

    def is_ready(self) -> bool:
        return not self._is_closed() and self._begun_in is not None

    def note_server(self) -> None:
        if _servers.get(self.connection, (None, ""))[0] != self._begun_in:
            for name in self.run(f"SELECT {_SERVER}").values:
                _servers[self.connection] = self._begun_in, as_text(name)

    def stop_statement(self, run_beside: Callable[[str], object]) -> None:
        """The other connection may lead to another server, where the number is that of a stranger."""
        session, server = _servers[self.connection]
        if session == self._begun_in:
            run_beside(f"KILL CONNECTION IF({_SERVER} = '{server}', {session}, 0)")

    def discard(self) -> None:
        """The connection is not closed, because the application's own close would then fail."""
        self.run("KILL CONNECTION CONNECTION_ID()")
        self.run("DO 0")  # only this statement shows the driver that the session has ended


class _WithoutCursor(MySql):
    """A driver that can send a statement, and read its result later.

    Its two methods call those of the connection's class, because the hooks are for the program's statements.
    """

    SENDS = Sends.FIRST

    def _send(self, sql: str) -> None:
        """Discards the results that the program has not fetched, and sends the statement."""
        raise NotImplementedError

    def _receive(self) -> tuple[Any, ...]:
        """Reads all results of the statement, and returns the first row of the first one."""
        raise NotImplementedError

    def start(self, sqls: Sequence[str]) -> Callable[[], Reply]:
        try:
            self._in_session(self._send, sqls[0])
        except self._module.Error as error:
            return functools.partial(self._failure, error)
        return functools.partial(self._finish, sqls[1:])

    def _finish(self, later: Sequence[str]) -> Reply:
        try:
            first = Reply(values=self._in_session(self._receive))
        except self._module.Error as error:
            return self._failure(error)
        return last_reply(itertools.chain([first], map(self.run, later)))


class _PyMySql(_WithoutCursor):
    """PyMySQL.  Its `query` consists of the same two calls."""

    # After install_as_MySQLdb, an import of MySQLdb.constants replaces the driver's own module with an empty copy.
    COM_QUERY = 3

    def _socket(self) -> int:
        return int(self.connection._sock.fileno())

    def _send(self, sql: str) -> None:
        self.connection._execute_command(self.COM_QUERY, sql)

    def _receive(self) -> tuple[Any, ...]:
        connection = self.connection
        type(connection).next_result(connection)
        rows = connection._result.rows
        while connection._result.has_next:
            type(connection).next_result(connection)
        return tuple(rows[0]) if rows else ()


class _MySqlClient(_WithoutCursor):
    """mysqlclient."""

    def _discard_results(self) -> None:
        methods = type(self.connection)
        while methods.next_result(self.connection) == 0:
            methods.store_result(self.connection)

    def _send(self, sql: str) -> None:
        self._discard_results()
        self.connection.send_query(sql.encode(self.connection.encoding))

    def _receive(self) -> tuple[Any, ...]:
        self.connection.read_query_result()
        result = type(self.connection).store_result(self.connection)
        rows = result.fetch_row() if result else ()
        self._discard_results()
        return tuple(rows[0]) if rows else ()


class _Connector(MySql):
    """mysql-connector-python."""

    REQUESTS = ("cmd_query", "cmd_query_iter")

    def hooks(self) -> dict[str, Callable[..., Any]]:
        """A prepared statement counts each time that it runs."""
        texts: dict[Any, Any] = {}  # by the ids of the statements
        plain_prepare, plain_execute = self.connection.cmd_stmt_prepare, self.connection.cmd_stmt_execute

        def prepare(statement: Any, *arguments: Any, **more: Any) -> Any:
            self.watcher.refuse_after_abort()
            prepared = self._in_session(plain_prepare, statement, *arguments, **more)
            texts[prepared["statement_id"] if isinstance(prepared, dict) else prepared] = statement
            return prepared

        def execute(statement_id: Any, *arguments: Any, **more: Any) -> Any:
            self.watcher.refuse_after_abort()
            with self.watcher.running(texts.get(statement_id)):
                return self._in_session(plain_execute, statement_id, *arguments, **more)

        return super().hooks() | {"cmd_stmt_prepare": prepare, "cmd_stmt_execute": execute}

    def begin(self) -> None:
        super().begin()
        if self.connection.unread_result:
            raise plain_error(Code.EPROTO, "the connection has a result that was not read: fetch all of its rows first")

    def _socket(self) -> int:
        return int(self.connection._socket.sock.fileno())

    def _session(self) -> Optional[int]:
        return self.connection.connection_id  # type: ignore[no-any-return]

    def _lost_error(self, text: str) -> Exception:
        return self._module.OperationalError(text, 2006)  # type: ignore[no-any-return]

    def _new_cursor(self) -> Any:
        return self.connection.cursor(buffered=True, raw=False)

    def run(self, sql: str) -> Reply:
        try:
            with contextlib.closing(self._new_cursor()) as cursor:
                cursor.execute(sql)
                return Reply(values=tuple(cursor.fetchone() or ()) if cursor.description else ())
        except self._module.Error as error:
            return self._failure(error)

    def _is_closed(self) -> bool:
        return self._session() is None


def below_proxies(thing: Any) -> Any:
    """Returns the object that a tracer or a logger has wrapped.  By Python's convention, it is in `__wrapped__`.

    The library's own SQL must bypass such a wrapper, because it has the proof of the branch's marker.
    """
    while (wrapped := getattr(thing, "__wrapped__", None)) is not None:
        thing = wrapped
    return thing


def packages_of(connection: Any) -> set[str]:
    """Returns the names of the packages that define the connection's class and its bases."""
    return {parent.__module__.partition(".")[0] for parent in type(connection).__mro__}


def adapter_for(connection: Any) -> Adapter:
    if is_driver(connection):
        return connection if isinstance(connection, Adapter) else _Foreign(connection)

    connection = below_proxies(connection)
    is_connection = hasattr(connection, "commit") and not hasattr(connection, "__aenter__")  # and no cursor
    names = packages_of(connection) if is_connection else set()
    if "psycopg2" in names:
        return _Psycopg2(connection)
    if "psycopg" in names and hasattr(connection, "pgconn"):
        return Psycopg3(connection)
    # After install_as_MySQLdb, a program can import a copy of PyMySQL's class under the other name.
    if "pymysql" in names or ("MySQLdb" in names and hasattr(connection, "_execute_command")):
        return _PyMySql(connection, "pymysql")
    if "MySQLdb" in names:
        return _MySqlClient(connection, "MySQLdb")
    if "mysql" in names and hasattr(connection, "cmd_query"):
        return _Connector(connection, "mysql.connector")
    raise TypeError(f"a {type(connection).__module__}.{type(connection).__name__} cannot be enlisted: psycopg2, "
                    "psycopg, PyMySQL, mysqlclient and mysql-connector-python are known; "
                    "for others give a txcoord.Driver")
