# SPDX-License-Identifier: Apache-2.0
"""Connections of asyncio's drivers in a transaction.

The library's thread asks, the event loop runs it on the connection.
"""
import asyncio
import concurrent.futures
import contextlib
import csv
import functools
import importlib
import inspect
import select
import threading
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, TypeVar, cast

from .codes import Code, Isolation
from .drivers import (IN_TRANSACTION, POSTGRESQL, STANDBY_FILE, UNREAD, Adapter, Driver, MySql, Psycopg3, Reply,
                      Sends, below_proxies, is_driver, last_reply, packages_of, refuse_closed, session_of)
from .enlist import RefusesEnd, renew
from .loans import Loan, Pool
from .native import ConnectionInfo, plain_error
from .uninterrupted import Empty, SimpleQueue
from .watcher import Watcher

Returned = TypeVar("Returned")


class _Errand[Result]:
    """A coroutine that an event loop runs for another thread.

    run_coroutine_threadsafe would need two more turns of the loop, and a condition variable.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, work: Coroutine[Any, Any, Result]) -> None:
        self._loop, self._work = loop, work
        self._task: asyncio.Task[None] | None = None  # The loop has only a weak reference to it.
        self._is_abandoned = False
        self._ends: SimpleQueue[tuple[Any, BaseException | None]] = SimpleQueue()
        loop.call_soon_threadsafe(self._begin)

    def _begin(self) -> None:
        if self._is_abandoned:
            self._work.close()
        else:
            self._task = asyncio.Task(self._run(), loop=self._loop, eager_start=True)

    async def _run(self) -> None:
        try:
            self._ends.put((await self._work, None))
        except (asyncio.CancelledError, GeneratorExit):
            self._ends.put((None, concurrent.futures.CancelledError()))
            raise
        except BaseException as failure:
            self._ends.put((None, failure))
            if not isinstance(failure, Exception):  # A KeyboardInterrupt must end the loop, too.
                raise

    def _abandon(self) -> None:
        """The work must not go on if the program runs its loop again."""
        self._is_abandoned = True
        if self._task is not None and not self._loop.is_closed():
            self._loop.call_soon_threadsafe(self._task.cancel)

    def result(self) -> Result:
        """Waits for the coroutine.  ConnectionError: the event loop has stopped."""
        while True:
            try:
                returned, failure = self._ends.get(timeout=1)
                break
            except Empty:
                if not self._loop.is_running():
                    self._abandon()
                    raise ConnectionError("the connection's event loop has stopped in the middle of a "
                                          "transaction") from None
        if failure is not None:
            raise failure
        return cast(Result, returned)


class _OnLoop(Adapter):
    """An Adapter whose work is done by coroutines.  A subclass must have _run or _run_all."""

    NEEDS_LOOP = True
    SENDS = Sends.ALL

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()

    def _submit(self, work: Coroutine[Any, Any, Returned]) -> _Errand[Returned]:
        """Has the event loop do it.  ConnectionError: there is none any more."""
        # The garbage collector can end a forgotten transaction in the loop's own thread.
        if self._loop.is_closed() or threading.get_ident() == self._thread:
            work.close()
            raise ConnectionError("the connection's event loop cannot end the transaction any more")
        return _Errand(self._loop, work)

    def _clean_up(self, work: Coroutine[Any, Any, None]) -> None:
        """Waits until the event loop has done it, unless that has ended."""
        with contextlib.suppress(ConnectionError):
            self._submit(work).result()

    def run(self, sql: str) -> Reply:
        return self.start([sql])()

    async def run_here(self, sql: str) -> Reply:
        try:
            return await self._run_all([sql])
        except self._losses() as error:
            return Reply(lost=True, text=str(error) or type(error).__name__)

    def start(self, sqls: Sequence[str]) -> Callable[[], Reply]:
        doing = self._submit(self._run_all(sqls))

        def finish() -> Reply:
            try:
                return doing.result()
            except self._losses() as error:  # The errors of a server are replies.
                return Reply(lost=True, text=str(error) or type(error).__name__)

        return finish

    def _losses(self) -> tuple[type[BaseException], ...]:
        """Returns the exceptions with which a step ends if its connection or its event loop is gone."""
        return OSError, EOFError, concurrent.futures.CancelledError

    def discard(self) -> None:
        self._clean_up(self._discard())

    def renew_pool(self) -> None:
        self._clean_up(self._renew_pool())

    async def _run_all(self, sqls: Sequence[str]) -> Reply:
        replies = []
        for sql in sqls:
            replies.append(await self._run(sql))
            if replies[-1].has_failed:
                break
        return last_reply(replies)

    async def _run(self, sql: str) -> Reply:
        raise NotImplementedError

    async def _discard(self) -> None:
        raise NotImplementedError

    async def _renew_pool(self) -> None:
        pass


class _WatchedProtocol:
    """Stands for the object through which a connection of asyncpg, its statements and its cursors reach the server."""

    # The first argument of each is the statement.
    REQUESTS = ("query", "bind", "bind_execute", "bind_execute_many", "copy_in", "copy_out")
    WITHOUT_TEXT = ("prepare", "execute")  # These run no new statement, but only the gate of a batch may admit them.

    def __init__(self, protocol: Any, run: Callable[..., Any], watcher: Watcher) -> None:
        self.protocol: Any = protocol.protocol if isinstance(protocol, _WatchedProtocol) else protocol
        self._run, self._watcher = run, watcher

    def __getattr__(self, name: str) -> Any:
        attribute = getattr(self.protocol, name)
        if name in self.WITHOUT_TEXT and self._watcher.gate is not None:
            return functools.partial(self._admit, attribute)
        return functools.partial(self._run, attribute) if name in self.REQUESTS else attribute

    async def _admit(self, method: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        with self._watcher.running(None):
            return await method(*arguments, **more)


@functools.cache
def _keep_savepoints_read_only(kind: Any) -> None:
    """asyncpg ignores `readonly` in an inner transaction, which each one is on an enlisted connection."""
    @functools.wraps(kind.start)
    async def start(transaction: Any) -> None:
        await plain_start(transaction)
        if transaction._readonly and isinstance(transaction._connection._protocol, _WatchedProtocol):
            await transaction._connection.execute("SET TRANSACTION READ ONLY")  # This ends with the savepoint.

    plain_start, kind.start = kind.start, start


class _Asyncpg(_OnLoop):
    """asyncpg, and what its pool lends.  The branch is a Transaction of the driver, so that the application's own ones
    are savepoints in it."""

    dialect = POSTGRESQL

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._module = importlib.import_module("asyncpg")
        self._block: Any = None
        self._own = getattr(connection, "_con", connection)  # The pool lends a proxy.

    @staticmethod
    def has_old_strings(connection: Any) -> bool:
        return getattr(connection.get_settings(), "standard_conforming_strings", "") == "off"

    def _losses(self) -> tuple[type[BaseException], ...]:
        return *super()._losses(), self._module.InterfaceError, self._module.InternalClientError

    def hooks(self) -> dict[str, Callable[..., Any]]:
        """The connection accepts no attributes, so its protocol is replaced."""
        _keep_savepoints_read_only(self._module.transaction.Transaction)
        self._own._protocol = self._protocol = _WatchedProtocol(self._own._protocol, self._request, self.watcher)
        return {}

    def unhook(self) -> None:
        if self._own._protocol is self._protocol:
            self._own._protocol = self._protocol.protocol

    async def _request(self, method: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        statement = arguments[0] if arguments else more.get("state")
        sql = str(getattr(statement, "query", statement))
        if self._is_returned():
            return await method(*arguments, **more)

        if self._is_reset(sql):  # The pool must be able to take its connection back.
            self.watcher.note_reset()
        else:
            self.watcher.before(sql, self.is_idle(), self._module.PostgresError)
        try:
            with self.watcher.running(sql):
                return await method(*arguments, **more)
        except self._module.PostgresError as error:
            self.watcher.failed(error)
            raise

    def _is_reset(self, sql: str) -> bool:
        """The driver forgets its transaction before it sends these statements."""
        is_forgotten = self.watcher.refused is not None and self._own._top_xact is None
        return is_forgotten and sql.removeprefix("ROLLBACK;\n") in ("ROLLBACK", self._own._reset_query)

    def is_idle(self) -> bool:
        return not (self._is_returned() or self._own.is_closed() or self._own.is_in_transaction())

    def is_ready(self) -> bool:
        return not self._is_returned() and not self._own.is_closed()

    def _socket(self) -> int:
        return int(self._own._transport.get_extra_info("socket").fileno())

    def stop_statement(self, run_beside: Callable[[str], object]) -> None:
        self._clean_up(self._cancel())

    async def _cancel(self) -> None:
        await self._own._cancel(self._loop.create_future())

    async def _renew_pool(self) -> None:
        if holder := getattr(self.connection, "_holder", None):
            await holder._pool.expire_connections()

    def begin(self) -> None:
        refuse_closed(self.connection.is_closed(), False)  # this driver does not tell who has closed it
        if self.connection.is_in_transaction():
            raise plain_error(Code.EPROTO, IN_TRANSACTION)

    def describe(self) -> ConnectionInfo:
        user = getattr(self.connection.get_settings(), "session_authorization", "")
        return ConnectionInfo(self.dialect, session=session_of(self.connection.get_server_pid(), user))

    def _is_returned(self) -> bool:
        """To its pool, which rolls back what is open, and lends it to others."""
        try:
            self.connection.is_closed()
        except self._module.InterfaceError:
            return True
        return False

    async def _execute(self, sql: str) -> str:
        """A tracer of asyncpg wraps the methods of its class, and would export the proof of the marker."""
        return str(await below_proxies(type(self._own).execute)(self._own, sql))

    async def _select(self, sql: str) -> tuple[str, ...]:
        """The first row, by COPY: asyncpg would prepare the statement, and keep it in the place of one of the
        application's."""
        data = bytearray()

        async def take(some: bytes) -> None:
            data.extend(some)

        await self.connection.copy_from_query(sql, output=take, format="csv")
        return tuple(next(csv.reader([data.decode()]), ()))

    async def _run_all(self, sqls: Sequence[str]) -> Reply:
        """This driver returns no row for a joined text.  The beginning and the rollback can do without one."""
        return await super()._run_all(["; ".join(sqls)] if sqls[0].startswith(("BEGIN", "ROLLBACK")) else sqls)

    async def _run(self, sql: str) -> Reply:
        if self._is_returned():
            return Reply(sqlstate="55000",
                         text="the enlisted connection was returned to its pool, which rolled its work back, "
                         "before the transaction had ended")
        warnings: list[bool] = []

        def notice(_connection: Any, message: Any) -> None:
            warnings.append(message.severity_en == "WARNING" and message.server_source_filename == STANDBY_FILE)

        self.connection.add_log_listener(notice)
        try:
            if sql.startswith("SELECT"):
                return Reply(values=await self._select(sql))
            if sql.startswith("BEGIN"):  # The Transaction's own start would cost a round trip.
                self._own._top_xact = self._block = self.connection.transaction()
            tag = await self._execute(sql)
            return Reply(tag=tag, warned=any(warnings))
        except self._module.PostgresError as error:
            return Reply(lost=self.connection.is_closed(), sqlstate=error.sqlstate or "", text=str(error))
        finally:
            self.connection.remove_log_listener(notice)

    async def _discard(self) -> None:
        if not self._is_returned():
            self.connection.terminate()

    def end(self) -> None:
        # Its own rollback would be a warning in the server's log: nothing is open there any more.
        if self._own._top_xact is self._block:
            self._own._top_xact = None


class _AdaptedAsyncpg(_Asyncpg):
    """asyncpg below SQLAlchemy's adapter, which keeps the settings of transactions.  While it is enlisted, the adapter
    must not begin a transaction of its own, because that would be a savepoint that outlives the branch."""

    def __init__(self, adapter: Any) -> None:
        super().__init__(adapter.driver_connection)
        self._adapter = adapter
        self._level = adapter.isolation_level

    def begin(self) -> None:
        super().begin()
        self._adapter.isolation_level = "autocommit"
        self._set_transaction(self)

    def _set_transaction(self, transaction: Any) -> None:
        """Without a transaction, the adapter would silently ignore its commit and rollback."""
        self._adapter._transaction = transaction
        if hasattr(self._adapter, "_started"):  # before SQLAlchemy 2.1
            self._adapter._started = transaction is not None

    async def commit(self) -> None:
        """The adapter calls this and rollback, and the watcher refuses both."""
        if self.watcher.refused is not None:
            await self._execute("COMMIT")

    async def rollback(self) -> None:
        if self.watcher.refused is not None and not self._own.is_closed():
            await self._execute("ROLLBACK")

    def describe(self) -> ConnectionInfo:
        info = super().describe()
        info.isolation = Isolation.__members__.get(str(self._level).upper(), 0)
        info.read_only, info.deferrable = bool(self._adapter.readonly), bool(self._adapter.deferrable)
        return info

    def end(self) -> None:
        self._adapter.isolation_level = self._level
        self._set_transaction(None)
        super().end()


class _Psycopg(_OnLoop, Psycopg3):
    """psycopg's AsyncConnection."""

    async def _wait_for_request(self, wait: Callable[..., Any], request: Any, /, *arguments: Any, **more: Any) -> Any:
        with self._watching(request):
            return await wait(request, *arguments, **more)

    async def _renew_pool(self) -> None:
        if drain := getattr(getattr(self.connection, "_pool", None), "drain", None):
            await drain()

    async def _await_socket(self, event: int) -> None:
        loop, socket, ready = self._loop, self.connection.fileno(), asyncio.Event()
        (loop.add_reader if event == select.POLLIN else loop.add_writer)(socket, ready.set)
        try:
            await ready.wait()
        finally:
            (loop.remove_reader if event == select.POLLIN else loop.remove_writer)(socket)

    async def _run_all(self, sqls: Sequence[str]) -> Reply:
        if self._is_unread():
            return UNREAD
        replies: list[Reply] = []
        try:
            while in_pipeline := self._has_pipeline():
                with contextlib.suppress(self.connection.Error):
                    async with self.connection.pipeline():
                        break
            async with self.connection.lock:
                try:
                    self._send(sqls, in_pipeline)
                    for event in self._receive(replies):
                        await self._await_socket(event)
                finally:
                    self._resume(in_pipeline)
        except self.connection.Error as error:
            return self._failure(error)
        return last_reply(replies)

    async def _discard(self) -> None:
        if not self.connection.closed:
            self._is_discarded = True
            await self.connection.close()

    def end(self) -> None:
        if self._needs_rollback:
            self._clean_up(self._roll_back())

    async def _roll_back(self) -> None:
        if not (await self._run_all(["BEGIN"])).has_failed:
            with contextlib.suppress(self.connection.Error):
                await self.connection.rollback()


class _Aiomysql(_OnLoop, MySql):
    """aiomysql, and what its pool lends."""

    def __init__(self, connection: Any) -> None:
        super().__init__(connection, "aiomysql")

    def _is_closed(self) -> bool:
        return False  # this driver does not tell who has closed it

    def _socket(self) -> int:
        return int(self.connection._writer.get_extra_info("socket").fileno())

    async def _request(self, request: Callable[..., Any], /, *arguments: Any, **more: Any) -> Any:
        try:
            with self._running(arguments, more):
                return await self._in_session(request, *arguments, **more)
        except self._module.Error as error:
            rolls_back = await self._run(self.TIMEOUT_ROLLS_BACK) if self._is_lock_timeout(error) else Reply()
            self._note_failure(error, rolls_back)
            raise

    async def _run(self, sql: str) -> Reply:
        try:
            async with self._new_cursor() as cursor:
                await cursor.execute(sql)
                return Reply(values=tuple(await cursor.fetchone() or ()) if cursor.description else ())
        except self._module.Error as error:
            return self._failure(error)

    async def _discard(self) -> None:
        self.connection.close()


class _SqlAlchemy(_OnLoop):
    """SQLAlchemy's AsyncConnection on top of one of these."""

    def __init__(self, connection: Any, driver: _OnLoop) -> None:
        super().__init__(driver.connection)
        self.dialect, self.ENDS, self.watcher = driver.dialect, driver.ENDS, driver.watcher
        self._driver = driver
        self._alchemist = connection
        self._guard = RefusesEnd(connection.sync_connection)
        self._had_transaction = connection.in_transaction()
        self._is_spoiled = False

    def begin(self) -> None:
        self._driver.begin()
        self._submit(self._begin()).result()

    def _losses(self) -> tuple[type[BaseException], ...]:
        return self._driver._losses()

    def describe(self) -> ConnectionInfo:
        return self._driver.describe()

    def hooks(self) -> dict[str, Callable[..., Any]]:
        return self._driver.hooks()

    def unhook(self) -> None:
        self._driver.unhook()

    def is_ready(self) -> bool:
        return self._driver.is_ready()

    def note_server(self) -> None:
        self._driver.note_server()

    def shut_down(self) -> None:
        self._driver.shut_down()

    def stop_statement(self, run_beside: Callable[[str], object]) -> None:
        self._driver.stop_statement(run_beside)

    def is_idle(self) -> bool:
        return self._driver.is_idle()

    def last_error(self) -> str:
        return self._driver.last_error()

    async def _renew_pool(self) -> None:
        renew(self._alchemist.sync_engine.pool)

    async def _begin(self) -> None:
        if not self._had_transaction:
            # The connection then tries a rollback before it returns to its pool, and we can refuse that.
            self._alchemist.sync_connection.begin()
        self._guard.begin()

    async def _run_all(self, sqls: Sequence[str]) -> Reply:
        return await self._driver._run_all(sqls)

    async def _discard(self) -> None:
        self._is_spoiled = True

    def end(self) -> None:
        self._driver.end()
        self._clean_up(self._end())

    async def _end(self) -> None:
        self._guard.end()
        # SQLAlchemy rolls back at the end of the connection's block.  An error there would hide the outcome, and look
        # retryable.
        if not self._is_spoiled and not self._had_transaction and self._alchemist.in_transaction():
            try:
                await self._alchemist.rollback()
            except Exception:  # of whichever driver
                self._is_spoiled = True
        if self._is_spoiled and not self._alchemist.closed:
            await self._alchemist.invalidate()


async def driver_for(connection: Any) -> Driver:
    """The driver for a connection of asyncpg, psycopg or aiomysql; a Driver of the application's own is called in a
    thread."""
    if is_driver(connection):
        return connection  # type: ignore[no-any-return]
    if hasattr(connection, "get_raw_connection"):  # SQLAlchemy's
        pooled = await connection.get_raw_connection()
        return _SqlAlchemy(connection, driver_below(pooled.dbapi_connection))
    return _driver_for(connection)


def on_this_loop[**Arguments](work: Callable[Arguments, Coroutine[Any, Any, object]]) -> Callable[Arguments, object]:
    """Returns a function with which another thread lets the caller's event loop do the work, and waits for it."""
    loop, thread = asyncio.get_running_loop(), threading.get_ident()

    def call(*arguments: Arguments.args, **more: Arguments.kwargs) -> None:
        if not loop.is_closed():
            errand = _Errand(loop, work(*arguments, **more))
            if threading.get_ident() != thread:
                errand.result()

    return call


async def _awaited(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


async def take_loan(source: Any) -> Loan:
    """Takes a connection from a pool of asyncio."""
    async def give_back(_is_discarded: bool) -> None:
        await _awaited(pool.give_back(connection))

    async def run_beside(sql: str) -> None:
        other = await pool.take()
        try:
            await cast(Adapter, await driver_for(other)).run_here(sql)
        finally:
            await _awaited(pool.give_back(other))

    pool = Pool(source)
    if not inspect.isawaitable(taken := pool.take()):
        pool.give_back(taken)
        raise TypeError("this pool blocks: use one of asyncpg, aiomysql or psycopg, or an AsyncEngine")
    connection = await taken
    return Loan(source, connection, on_this_loop(give_back), on_this_loop(run_beside))


def driver_below(adapter: Any) -> _OnLoop:
    """The driver for the object with which SQLAlchemy gives a connection of asyncio the interface of the DB-API."""
    driver = _driver_for(adapter.driver_connection)
    return _AdaptedAsyncpg(adapter) if isinstance(driver, _Asyncpg) else driver


def _driver_for(connection: Any) -> _OnLoop:
    connection = below_proxies(connection)
    names = packages_of(connection)
    if "asyncpg" in names:
        return _Asyncpg(connection)
    if "psycopg" in names and hasattr(connection, "__aenter__"):
        return _Psycopg(connection)
    if "aiomysql" in names:
        return _Aiomysql(connection)
    raise TypeError(f"a {type(connection).__module__}.{type(connection).__name__} cannot be enlisted here: asyncpg, "
                    "psycopg's AsyncConnection and aiomysql are known; for others give a txcoord.Driver")
