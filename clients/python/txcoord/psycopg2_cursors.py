# SPDX-License-Identifier: Apache-2.0
"""Cursors of psycopg2 that show their statements to a Watcher.  The connection of this driver never sees them."""
import functools
from collections.abc import Callable
from typing import Any, cast

import psycopg2.extensions

from .driver_guard import check
from .watcher import Watcher, as_text

watchers: dict[int, Watcher] = {}  # by the ids of the enlisted connections

_PLAIN = psycopg2.extensions.cursor
_WITH_TEXT = {"execute": "query", "executemany": "query", "copy_expert": "sql"}  # the name of each first parameter
_WITHOUT_TEXT = ("callproc", "copy_from", "copy_to")


def screen(cursor: Any, sql: Any) -> Any:
    """Raises if the cursor's connection is enlisted, and must not run this statement.  Returns its text."""
    connection = cursor.connection
    if (watcher := watchers.get(id(connection))) is None or connection.closed:
        return sql
    if hasattr(sql, "as_string"):
        sql = sql.as_string(connection)
    is_idle = connection.get_transaction_status() == psycopg2.extensions.TRANSACTION_STATUS_IDLE
    watcher.before(as_text(sql), is_idle, psycopg2.InternalError)
    return sql


def _watched(method: Callable[..., Any], parameter: str) -> Callable[..., Any]:
    @functools.wraps(method)
    def call(cursor: Any, /, *arguments: Any, **more: Any) -> Any:
        watcher = watchers.get(id(cursor.connection))
        sql = arguments[0] if arguments and parameter else more.get(parameter, "")
        if watcher is None:
            check(cursor.connection, "INSERT" if method.__name__ == "copy_from" else sql)
            return method(cursor, *arguments, **more)

        sql = screen(cursor, sql)
        try:
            with watcher.running(sql):
                return method(cursor, *arguments, **more)
        except psycopg2.Error as error:
            watcher.failed(error)
            raise

    return call


@functools.lru_cache(maxsize=256)  # A tracer may make a class for each connection.
def watching(kind: Any) -> Any:
    """Returns a subclass of this class of cursors."""
    if hasattr(kind, "_is_watched_by_txcoord"):
        return kind
    if not isinstance(kind, type):  # A cursor_factory can be any function.
        return lambda *arguments, **more: watched(kind(*arguments, **more))
    methods = {name: _watched(getattr(kind, name), _WITH_TEXT.get(name, "")) for name in (*_WITH_TEXT, *_WITHOUT_TEXT)}
    return type(kind.__name__, (kind,), {"__slots__": (), "_is_watched_by_txcoord": True, **methods})


def watched(cursor: Any) -> Any:
    """Returns this new cursor, or its like, with a class from `watching`."""
    if type(cursor) is not _PLAIN:
        if issubclass(type(cursor), _PLAIN):  # A proxy around a cursor stays as it is.
            cursor.__class__ = watching(cast(Any, cursor.__class__))
        return cursor

    # The class of this one cannot be changed.
    like = watching(_PLAIN)(cursor.connection, cursor.name)
    for name in ("arraysize", "itersize", "tzinfo_factory", "withhold", "scrollable"):
        setattr(like, name, getattr(cursor, name))
    return like
