"""Connections of asyncio's drivers in a transaction.  The library's thread asks, the event loop runs it on the connection."""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import csv
import importlib
import threading
from collections.abc import AsyncIterator, Coroutine, Generator
from typing import Any, TypeVar

from .codes import Code
from .enlist import (IN_TRANSACTION, MARIADB, MYSQL_LOST, POSTGRESQL, PSYCOPG_ENDS, Driver, RefusesEnd, Reply, TellsLoss,
                     after_begin, is_driver, leaves_prepared, psycopg_failure, psycopg_has_pipeline, psycopg_no_pipeline,
                     psycopg_reply, psycopg_warnings, refuse_closed)
from .errors import server_number
from .native import plain_error

Returned = TypeVar("Returned")


class _OnLoop:
    """A Driver made of coroutines: _begin, _run, _end."""

    dialect: int
    ENDS: tuple[str, ...] = ()  # as for the drivers of enlist.py

    def __init__(self, connection: Any) -> None:
        self.connection = connection
        self._loop = asyncio.get_running_loop()
        self._thread = threading.get_ident()

    def _wait(self, work: Coroutine[Any, Any, Returned]) -> Returned:
        """Has the event loop do it.  ConnectionError: there is none any more."""
        if self._loop.is_closed() or threading.get_ident() == self._thread:  # a forgotten transaction is collected there
            work.close()
            raise ConnectionError("the connection's event loop cannot end the transaction any more")
        doing = asyncio.run_coroutine_threadsafe(work, self._loop)
        while not concurrent.futures.wait([doing], timeout=1).done:
            if not self._loop.is_running():
                if not self._loop.is_closed():
                    doing.cancel()
                raise ConnectionError("the connection's event loop has stopped in the middle of a transaction")
        return doing.result()

    def begin(self) -> None:
        self._wait(self._begin())

    def run(self, sql: str) -> Reply:
        try:
            return self._wait(self._run(sql))
        except (Exception, concurrent.futures.CancelledError) as error:  # no answer of a server: those are replies
            return Reply(lost=True, text=str(error) or type(error).__name__)

    def failed(self) -> int:
        return 0  # PostgreSQL knows

    def backend_pid(self) -> int:
        return 0

    def end(self) -> None:
        with contextlib.suppress(ConnectionError):
            self._wait(self._end())

    async def _begin(self) -> None:
        raise NotImplementedError

    async def _run(self, sql: str) -> Reply:
        raise NotImplementedError

    async def _end(self) -> None:
        raise NotImplementedError


class _Asyncpg(_OnLoop):
    """asyncpg, and what its pool lends.  In its eyes the branch is a Transaction, so that the application's own are
    savepoints in it.

    Its connection has no commit or rollback.  Its reset rolls back, and cannot be refused, because the connection accepts no
    attributes.  So the next statement of the library looks for the trace of a reset."""

    dialect = POSTGRESQL

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._module = importlib.import_module("asyncpg")
        self._block: Any = None

    def backend_pid(self) -> int:
        return 0 if self._is_returned() or self.connection.is_closed() else int(self.connection.get_server_pid())

    async def _begin(self) -> None:
        if self.connection.is_in_transaction():
            raise plain_error(Code.EPROTO, IN_TRANSACTION)

    def _is_returned(self) -> bool:
        """To its pool, which rolls back what is open, and lends it to others."""
        try:
            self.connection.is_closed()
        except self._module.InterfaceError:
            return True
        return False

    def _was_reset(self) -> bool:
        """A reset makes the connection forget its Transaction."""
        return self._block is not None and self._block._connection._top_xact is not self._block

    async def _begin_branch(self, sql: str) -> None:
        self._block = self.connection.transaction()
        await self._block.start()
        if after_begin(sql):
            await self.connection.execute(after_begin(sql))

    async def _select(self, sql: str) -> tuple[str, ...]:
        """The first row, by COPY: asyncpg would prepare the statement, and keep it in the place of one of the application's."""
        data = bytearray()

        async def take(some: bytes) -> None:
            data.extend(some)

        await self.connection.copy_from_query(sql, output=take, format="csv")
        return tuple(next(csv.reader([data.decode()]), ()))

    async def _run(self, sql: str) -> Reply:
        if self._is_returned():
            if sql == "ROLLBACK":
                return Reply(tag=sql)
            return Reply(sqlstate="55000", text="the enlisted connection was returned to its pool, which rolled its work back, "
                                                "before the transaction had ended")
        if self._was_reset() and sql != "ROLLBACK":
            return Reply(sqlstate="55000", text="the program called reset on the enlisted connection, which rolled its work back.  "
                                                "Statements after the reset may have committed by themselves")
        warnings: list[Any] = []

        def notice(_connection: Any, message: Any) -> None:
            warnings.extend([message] if message.severity_en == "WARNING" else [])

        self.connection.add_log_listener(notice)
        try:
            if sql.startswith("BEGIN"):
                await self._begin_branch(sql)
                return Reply(tag="BEGIN")
            if sql.startswith("SELECT"):
                return Reply(values=await self._select(sql))
            tag = await self.connection.execute(sql)
            return Reply(tag=tag, warned=bool(warnings))
        except self._module.PostgresError as error:
            return Reply(lost=self.connection.is_closed(), sqlstate=error.sqlstate or "", text=str(error))
        finally:
            self.connection.remove_log_listener(notice)

    async def _end(self) -> None:
        if self._block is not None and not self._is_returned():
            # Its own rollback would be a warning in the server's log: nothing is open there any more.
            self._block._connection._top_xact = None


class _Psycopg(_OnLoop, TellsLoss):
    """psycopg's AsyncConnection; as the synchronous one, a two-phase transaction in its eyes."""

    dialect = POSTGRESQL
    ENDS = PSYCOPG_ENDS

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._module = importlib.import_module("psycopg")
        self._execute = importlib.import_module("psycopg.generators").execute
        self._autocommit = connection.autocommit
        self._begun = self._rolled_back = False
        self._given_up = False  # closed here, and not by the application

    def is_lost(self) -> bool:
        return self._given_up or bool(self.connection.broken)

    def is_closed(self) -> bool:
        return bool(self.connection.closed) and not self.is_lost()

    def backend_pid(self) -> int:
        return 0 if self.connection.closed else int(self.connection.info.backend_pid)

    async def _begin(self) -> None:
        refuse_closed(self.is_lost(), self.is_closed())
        try:
            await self.connection.set_autocommit(True)  # refused inside of a transaction
        except self._module.ProgrammingError as error:
            raise plain_error(Code.EPROTO, IN_TRANSACTION) from error

    async def _begin_branch(self, sql: str) -> str:
        """Does what BEGIN says; what is left to run of it."""
        await self.connection.set_autocommit(False)
        await self.connection.tpc_begin(self.connection.xid(0, "txcoord", ""))
        self._begun = True
        return after_begin(sql)

    def _ask(self, sql: str) -> Generator[Any, Any, Any]:
        """Without the BEGIN that a cursor would put in front."""
        self.connection.pgconn.send_query(sql.encode())
        results = yield from self._execute(self.connection.pgconn)
        return results[-1]

    @contextlib.asynccontextmanager
    async def _no_pipeline(self) -> AsyncIterator[None]:
        while psycopg_has_pipeline(self._module, self.connection):
            with contextlib.suppress(self._module.Error):
                async with self.connection.pipeline():
                    break
        with psycopg_no_pipeline(self._module, self.connection):
            yield

    async def _run(self, sql: str) -> Reply:
        connection = self.connection
        try:
            if sql.startswith("BEGIN"):
                sql = await self._begin_branch(sql)
                if not sql:
                    return Reply(tag="BEGIN")
            with psycopg_warnings(connection) as warnings:
                async with self._no_pipeline(), connection.lock:
                    result = await connection.wait(self._ask(sql))
            self._rolled_back |= result.command_status == b"ROLLBACK"
            return psycopg_reply(self._module, connection, result, bool(warnings))
        except self._module.Error as error:
            return psycopg_failure(connection, error)

    async def _end(self) -> None:
        if self.connection.closed:
            return
        try:
            if self._rolled_back:  # by the driver, which forgets its prepared statements then, as the synchronous one
                async with self._no_pipeline(), self.connection.lock:
                    await self.connection.wait(self._ask("BEGIN"))
            if self._begun:
                await self.connection.tpc_rollback()  # nothing is open any more but in the driver's eyes
            await self.connection.set_autocommit(self._autocommit)
        except self._module.Error:
            self._given_up = True
            await self.connection.close()  # so that its program connects anew


class _Aiomysql(_OnLoop):
    """aiomysql, and what its pool lends."""

    dialect = MARIADB
    ENDS = ("commit", "rollback")

    def __init__(self, connection: Any) -> None:
        super().__init__(connection)
        self._errors = importlib.import_module("pymysql").err.Error
        self._cursor = importlib.import_module("aiomysql").Cursor
        self._autocommit = connection.get_autocommit()
        self._failed = 0
        self._mine = False  # the library's statement runs, not the application's

    async def _begin(self) -> None:
        refuse_closed(self.connection.closed, False)  # this driver does not tell who has closed it
        if self.connection.get_transaction_status():
            raise plain_error(Code.EPROTO, IN_TRANSACTION)
        try:
            await self.connection.autocommit(True)
        except self._errors as error:
            refuse_closed(server_number(error) in (0, *MYSQL_LOST), False)
            raise
        query = self.connection.query

        async def watched(*arguments: Any, **more: Any) -> Any:
            try:
                return await query(*arguments, **more)
            except BaseException as error:
                if not self._mine:
                    self._failed = self._failed or server_number(error) or 1
                raise

        self.connection.query = watched  # every cursor's statements go through it

    async def _run(self, sql: str) -> Reply:
        self._mine = True
        try:
            async with self.connection.cursor(self._cursor) as cursor:
                await cursor.execute(sql)
                row = await cursor.fetchone() if cursor.description else None
                return Reply(values=tuple(row or ()))
        except self._errors as error:
            number = server_number(error)
            return Reply(lost=number in (0, *MYSQL_LOST), native=number, text=str(error.args[-1]))
        finally:
            self._mine = False

    def failed(self) -> int:
        return self._failed

    async def _end(self) -> None:
        vars(self.connection).pop("query", None)
        try:
            await self.connection.autocommit(self._autocommit)
        except self._errors:
            self.connection.close()  # so that its program connects anew


class _SqlAlchemy(_OnLoop):
    """SQLAlchemy's AsyncConnection on top of one of these."""

    def __init__(self, connection: Any, pooled: Any, driver: _OnLoop) -> None:
        super().__init__(driver.connection)
        self.dialect, self.ENDS = driver.dialect, driver.ENDS
        self._driver = driver
        self._alchemist = connection
        self._guard = RefusesEnd(connection.sync_connection)
        self._had_transaction = connection.in_transaction()
        self._is_spoiled = False  # the connection is lost, or has a prepared branch of MariaDB
        # For asyncpg SQLAlchemy would begin a block, a savepoint here, and end that after the transaction.
        self._beginner = pooled.dbapi_connection if isinstance(driver, _Asyncpg) else None

    async def _begin(self) -> None:
        await self._driver._begin()
        if not self._had_transaction:
            self._alchemist.sync_connection.begin()  # so that it rolls back, which is refused, before it returns to its pool
        if self._beginner is not None:
            self._beginner.autocommit = True
        self._guard.begin()

    async def _run(self, sql: str) -> Reply:
        reply = await self._driver._run(sql)
        if reply.lost or not reply.native:
            self._is_spoiled = reply.lost or leaves_prepared(sql, self._is_spoiled)
        return reply

    def failed(self) -> int:
        return self._driver.failed()

    def backend_pid(self) -> int:
        return self._driver.backend_pid()

    async def _end(self) -> None:
        self._guard.end()
        if self._beginner is not None:
            self._beginner.autocommit = False  # as it was set before
        await self._driver._end()
        # SQLAlchemy rolls back at the end of the connection's block.  An error there would hide the outcome, and look retryable.
        if not self._is_spoiled and not self._had_transaction and self._alchemist.in_transaction():
            try:
                await self._alchemist.rollback()
            except Exception:  # of whichever driver
                self._is_spoiled = True
        if self._is_spoiled and not self._alchemist.closed:
            await self._alchemist.invalidate()


async def driver_for(connection: Any) -> Driver:
    """The driver for a connection of asyncpg, psycopg or aiomysql; a Driver of the application's own is called in a thread."""
    if is_driver(connection):
        return connection  # type: ignore[no-any-return]
    if hasattr(connection, "get_raw_connection"):  # SQLAlchemy's
        pooled = await connection.get_raw_connection()
        return _SqlAlchemy(connection, pooled, _driver_for(pooled.driver_connection))
    return _driver_for(connection)


def _driver_for(connection: Any) -> _OnLoop:
    names = {parent.__module__.partition(".")[0] for parent in type(connection).__mro__}
    if "asyncpg" in names:
        return _Asyncpg(connection)
    if "psycopg" in names and hasattr(connection, "__aenter__"):
        return _Psycopg(connection)
    if "aiomysql" in names:
        return _Aiomysql(connection)
    raise TypeError(f"a {type(connection).__module__}.{type(connection).__name__} cannot be enlisted here: asyncpg, psycopg's "
                    "AsyncConnection and aiomysql are known; for others give a txcoord.Driver")
