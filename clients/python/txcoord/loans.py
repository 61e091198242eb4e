# SPDX-License-Identifier: Apache-2.0
"""Connections that a transaction takes from a pool, and returns when it is closed."""
import contextlib
import dataclasses
import inspect
from collections.abc import Callable
from typing import Any

from .enlist import unwrap
from .uninterrupted import in_callers_hub

# The methods with which a pool lends a connection and takes it back.  None: the connection's `close` returns it.
_METHODS = {"getconn": "putconn", "acquire": "release", "get_connection": None, "connect": None}


@dataclasses.dataclass
class Loan:
    """Both functions block, and can be called in any thread but that of the connection's event loop."""

    source: object  # Calls share the connection only if they ask the same source for it.
    connection: Any
    give_back: Callable[[bool], object]  # gets True if the transaction has ended the connection's session
    run_beside: Callable[[str], object]  # runs a statement on another connection of the same source
    is_enlisted: bool = False


class Pool:
    """Gives the pools of all drivers the same methods.  With asyncio, their results must be awaited."""

    def __init__(self, pool: Any) -> None:
        name = next((name for name in _METHODS if hasattr(pool, name)), None)
        if name is None or hasattr(pool, "cursor"):
            raise TypeError(f"a {type(pool).__module__}.{type(pool).__name__} is no pool: pass that of a driver, an "
                            "engine of SQLAlchemy, or an object with getconn() and putconn(connection)")
        self.take: Callable[[], Any] = getattr(pool, name)
        self._put: Callable[[Any], Any] | None = (put := _METHODS[name]) and getattr(pool, put) or None

    def give_back(self, connection: Any) -> Any:
        return connection.close() if self._put is None else self._put(connection)

    @in_callers_hub
    def end_loan(self, connection: Any, is_discarded: bool) -> None:
        """A driver of MariaDB calls its connection open although the session has ended."""
        if is_discarded and self._put is not None:
            with contextlib.suppress(Exception):
                connection.close()
        self.give_back(connection)

    @in_callers_hub
    def run(self, sql: str) -> None:
        connection = self.take()
        try:
            with contextlib.closing(unwrap(connection).cursor()) as cursor:
                cursor.execute(sql)
        finally:
            self.give_back(connection)


def take_loan(source: Any) -> Loan:
    """Takes a connection from a pool that blocks."""
    pool = Pool(source)
    connection = pool.take()
    if inspect.isawaitable(connection):
        if inspect.iscoroutine(connection):
            connection.close()
        raise TypeError("this pool belongs to asyncio: use txcoord.aio")
    return Loan(source, connection, lambda is_discarded: pool.end_loan(connection, is_discarded), pool.run)
