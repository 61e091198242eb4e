# SPDX-License-Identifier: Apache-2.0
"""The load of interfaces.py in Python.  The modules beside this one have the ways."""
import abc
import asyncio
import contextlib
import importlib
import inspect
import itertools
import sys
import time
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

PG, MY = 0, 1
RMS = ("bank_pg", "bank_my")
UPDATE = "UPDATE acct SET bal = bal + {} WHERE id = {}"
SELECT = "SELECT id, price, name FROM item WHERE id >= {} AND id < {}"
COPY = "COPY loaded FROM STDIN"
SERIALIZABLE = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"


class Step(NamedTuple):
    action: str
    database: int
    number: int


class Way(abc.ABC):
    """A way to run transactions.  It has a method for each action, which takes the database and the number."""

    def __init__(self, is_global: bool, accounts: range) -> None:
        self.is_global = is_global
        self.accounts = itertools.cycle(accounts)
        self.lock_name = f"/bench/{accounts.start}"
        self.plain_lock = f"SELECT pg_advisory_xact_lock({accounts.start})"

    @abc.abstractmethod
    def transact(self, kind: str, steps: list[Step]) -> Any:
        """Runs one transaction.  It may be a coroutine function."""

    def work(self, steps: list[Step]) -> None:
        for action, database, number in steps:
            getattr(self, action)(database, number)

    async def await_work(self, steps: list[Step]) -> None:
        for action, database, number in steps:
            await getattr(self, action)(database, number)

    def lock(self, client: Any, kind: str) -> Any:
        """Returns a context manager, also for `async with`, which gives the lock or None."""
        return client.lock(self.lock_name) if kind == "locked" else contextlib.nullcontext()


def databases_of(steps: list[Step]) -> list[int]:
    """Returns the caller's databases.  Each request has a call only as its last step."""
    return [MY] if steps[-1].action == "call" else [PG, MY]


def options_of(kind: str) -> dict[str, Any]:
    return {"isolation": kind} if kind == "serializable" else {}


def plain_begin(kind: str, database: int) -> list[str]:
    if kind != "serializable":
        return ["BEGIN"]
    return ["BEGIN ISOLATION LEVEL SERIALIZABLE"] if database == PG else [SERIALIZABLE, "BEGIN"]


def lines(count: int) -> str:
    """Returns the data of a COPY."""
    return "".join(f"{id}\t{id}\titem-{id}\n" for id in range(count))


def check_changed(changed: int) -> None:
    if changed != 1:
        raise ValueError(f"an update has changed {changed} rows")


def check_prices(prices: Iterable[int], first: int, count: int) -> None:
    if sum(prices) != (2 * first + count - 1) * count // 2:
        raise ValueError("a query has returned wrong rows")


def requests() -> Iterator[tuple[float, str, list[Step]]]:
    for line in sys.stdin:
        seconds, kind, _, *words = line.split()
        yield float(seconds), kind, [Step(action, int(database), int(number))
                                     for action, database, number in itertools.batched(words, 3)]


def turns(seconds: float) -> Iterator[None]:
    """Yields until the time is over, and then answers the request."""
    began = time.perf_counter()
    for count in itertools.count(1):
        yield
        if (taken := time.perf_counter() - began) >= seconds:
            print(count, taken, flush=True)
            return


async def serve_asynchronously(way: Any) -> None:
    await way.connect()
    for seconds, kind, steps in requests():
        for _ in turns(seconds):
            await way.transact(kind, steps)


def main(name: str, side: str, first_account: str, accounts: str) -> None:
    """name: MODULE.CLASS.  Only the modules of this way are imported, because some of them change their framework."""
    module, _, attribute = name.partition(".")
    first = int(first_account)
    way = getattr(importlib.import_module(module), attribute)(side == "global", range(first, first + int(accounts)))
    if inspect.iscoroutinefunction(way.transact):
        asyncio.run(serve_asynchronously(way))
        return
    for seconds, kind, steps in requests():
        for _ in turns(seconds):
            way.transact(kind, steps)


if __name__ == "__main__":
    main(*sys.argv[1:])
