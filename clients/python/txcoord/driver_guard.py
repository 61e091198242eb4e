# SPDX-License-Identifier: Apache-2.0
"""Refuses the plain writes of a driver's own connections, if a transaction has a claim on their database."""
import contextlib
import functools
import sys
import weakref
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from .block import WHERE, Place, notes
from .claims import claims_against
from .context import write_refusal
from .drivers import MARIADB, POSTGRESQL, adapter_for
from .effects import plainly_writes
from .enlist import is_enlisted
from .watcher import as_text

_places: weakref.WeakKeyDictionary[Any, Place] = weakref.WeakKeyDictionary()  # by the drivers' connections


def _is_suspect(connection: Any, sql: Any) -> bool:
    """An enlisted connection does not commit by itself."""
    if not notes.get() or is_enlisted(connection) or not any(claims_against()):
        return False
    if hasattr(sql, "as_string"):
        sql = sql.as_string(connection)
    return plainly_writes(as_text("?".join(sql.strings) if hasattr(sql, "strings") else sql))


def _refuse_if_claimed(dialect: int, place: Place) -> None:
    for claim in claims_against():
        if rm := claim.name_of(dialect, None, lambda: place):
            if refuse := write_refusal(None):  # In a process that serves calls, this names the better remedy.
                refuse()
            claim.refuse(rm)


def _keep(connection: Any, row: Sequence[Any]) -> Place:
    return _places.setdefault(connection, Place(*row[:2]))


def check(connection: Any, sql: Any) -> None:
    """Raises if a connection of a blocking driver must not run this statement."""
    if _is_suspect(connection, sql):
        adapter = adapter_for(connection)
        _refuse_if_claimed(adapter.dialect, _places.get(connection) or
                           _keep(connection, adapter.first_row(WHERE[adapter.dialect])))


# --- asyncio


async def _ask_asyncpg(connection: Any) -> Any:
    return await connection.fetchrow(WHERE[POSTGRESQL])


async def _ask_psycopg(connection: Any) -> Any:
    async with connection.cursor(row_factory=sys.modules["psycopg"].rows.tuple_row) as cursor:
        return await (await cursor.execute(WHERE[POSTGRESQL])).fetchone()


async def _ask_aiomysql(connection: Any) -> Any:
    async with connection.cursor(sys.modules["aiomysql"].Cursor) as cursor:
        await cursor.execute(WHERE[MARIADB])
        return await cursor.fetchone()


async def _check_async(ask: Callable[[Any], Awaitable[Any]], connection: Any, sql: Any) -> None:
    if _is_suspect(connection, sql):
        _refuse_if_claimed(MARIADB if ask is _ask_aiomysql else POSTGRESQL,
                           _places.get(connection) or _keep(connection, await ask(connection)))


# --- the drivers' classes


def _statement(name: str, target: Any, arguments: Sequence[Any], more: dict[str, Any]) -> tuple[Any, Any]:
    """Returns the connection and the text of a call of a connection's or a cursor's method."""
    sql = arguments[0] if arguments else next((more[key] for key in ("query", "sql", "command", "statement")
                                               if key in more), "")
    return getattr(target, "connection", target), "INSERT" if name.endswith("_to_table") else sql


def _guard(kind: Any, *names: str) -> None:
    def guarded(name: str, method: Any) -> Any:
        @functools.wraps(method)
        def call(target: Any, /, *arguments: Any, **more: Any) -> Any:
            if notes.get():
                check(*_statement(name, target, arguments, more))
            return method(target, *arguments, **more)
        return call

    for name in names:
        setattr(kind, name, guarded(name, getattr(kind, name)))


def _guard_async(ask: Callable[[Any], Awaitable[Any]], kind: Any, *names: str) -> None:
    def guarded(name: str, method: Any) -> Any:
        @functools.wraps(method)
        async def call(target: Any, /, *arguments: Any, **more: Any) -> Any:
            if notes.get():
                await _check_async(ask, *_statement(name, target, arguments, more))
            return await method(target, *arguments, **more)

        @functools.wraps(method)
        @contextlib.asynccontextmanager
        async def block(target: Any, /, *arguments: Any, **more: Any) -> Any:
            await _check_async(ask, *_statement(name, target, arguments, more))
            async with method(target, *arguments, **more) as data:
                yield data

        return block if name == "copy" else call

    for name in names:
        setattr(kind, name, guarded(name, getattr(kind, name)))


def _guard_psycopg(module: Any) -> None:
    _guard(module.Cursor, "execute", "executemany", "copy", "stream")
    _guard_async(_ask_psycopg, module.AsyncCursor, "execute", "executemany", "copy")


def _guard_asyncpg(module: Any) -> None:
    _guard_async(_ask_asyncpg, module.Connection, "execute", "executemany", "fetch", "fetchmany", "fetchrow",
                 "fetchval", "prepare", "copy_to_table", "copy_records_to_table")


# The classes of psycopg2 cannot be changed.  psycopg2_cursors.py checks the cursors of txcoord's own class.
_unguarded: dict[str, Callable[[Any], None]] = {
    "psycopg": _guard_psycopg,
    "asyncpg": _guard_asyncpg,
    "aiomysql": lambda module: _guard_async(_ask_aiomysql, module.Connection, "query"),
    "pymysql.connections": lambda module: _guard(module.Connection, "query"),
    "MySQLdb.connections": lambda module: _guard(module.Connection, "query"),
}


def guard_drivers() -> None:
    """Wraps the methods of the drivers that the program has imported by now, for the rest of the process."""
    for name in [name for name in list(_unguarded) if name in sys.modules]:
        __import__(name)  # Another thread may still be importing it.
        if guard := _unguarded.pop(name, None):
            guard(sys.modules[name])
