# SPDX-License-Identifier: Apache-2.0
"""The load of tests/bench/batches.py in Python.  usage: batches.py drivers|asyncio|sqlalchemy|django

Only the libraries of the chosen way are imported, because some modules of txcoord change their framework.
"""
import asyncio
import atexit
import concurrent.futures
import functools
import os
import queue
import random
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import txcoord.aio
from load import MY, PG, RMS, UPDATE, check_changed

POOL_SIZE, CALLERS_MAX = 32, 1024
SLOW_SECONDS = 0.3
MARIADB: dict[str, Any] = {"unix_socket": os.environ["BENCH_MY"], "user": "app", "autocommit": True}
CHANGE = UPDATE.format("%s", "%s")


class Rejected(Exception):
    pass


class Order(NamedTuple):
    """One call.  Its fate is drawn before `run`, so that a repeated function does the same."""

    account: int
    is_rejected: bool
    is_slow: bool

    def check(self) -> None:
        if self.is_slow:
            time.sleep(SLOW_SECONDS)
        if self.is_rejected:
            raise Rejected


class Round:
    """One line of the input."""

    def __init__(self, line: str, client: Any) -> None:
        self.callers, milliseconds, batch, self._rejected, self._slow = map(int, line.split())
        self.batch, self._client = bool(batch), client
        self._before, self._began = client.batch_counts(), time.monotonic_ns()
        self._end = self._began + milliseconds * 1_000_000

    def orders(self, account: int) -> Iterator[Order]:
        while time.monotonic_ns() < self._end:
            draw = random.randrange(1000)
            yield Order(account, draw < self._rejected, draw >= 1000 - self._slow)

    def answer(self, answers: int) -> None:
        taken, after = time.monotonic_ns() - self._began, self._client.batch_counts()
        print(answers, taken, after.batches - self._before.batches, after.calls - self._before.calls,
              after.repeated - self._before.repeated, flush=True)


type Run = Callable[[Order, bool], object]  # makes one call, with or without the option batch


class Pool:
    """mysqlclient has none."""

    def __init__(self, connect: Callable[[], Any]) -> None:
        self._idle: queue.LifoQueue[Any] = queue.LifoQueue()
        self._connect, self.putconn = connect, self._idle.put
        for _ in range(POOL_SIZE):
            self._idle.put(connect())

    def getconn(self) -> Any:
        connection = self._idle.get()
        return connection if connection.open else self._connect()


def with_drivers(client: txcoord.Client) -> Run:
    """psycopg 3 and mysqlclient."""
    import MySQLdb
    import psycopg_pool

    def update(tx: txcoord.Transaction, database: int, amount: int, account: int) -> None:
        with tx.connection(RMS[database], pools[database]).cursor() as cursor:
            cursor.execute(CHANGE, (amount, account))
            check_changed(cursor.rowcount)

    def transfer(order: Order, tx: txcoord.Transaction) -> None:
        update(tx, PG, -1, order.account)
        order.check()
        update(tx, MY, 1, order.account)

    pools: list[Any] = [psycopg_pool.ConnectionPool(min_size=POOL_SIZE, open=True),
                        Pool(lambda: MySQLdb.connect(database="bank", **MARIADB))]
    pools[PG].wait()
    atexit.register(pools[PG].close)
    return lambda order, batch: txcoord.run(client, functools.partial(transfer, order), batch=batch)


def with_sqlalchemy(client: txcoord.Client) -> Run:
    """The ORM's updates, with psycopg2 and PyMySQL."""
    from sqlalchemy import create_engine, update
    from sqlalchemy.orm import sessionmaker

    from txcoord.sqlalchemy import GlobalSession
    from with_sqlalchemy import ACCOUNTS, MARIADB as URL

    def change(session: Any, database: int, amount: int, account: int) -> None:
        model = ACCOUNTS[database]
        check_changed(session.execute(update(model).where(model.id == account).values(bal=model.bal + amount)).rowcount)

    def transfer(order: Order, session: Any) -> None:
        change(session, PG, -1, order.account)
        order.check()
        change(session, MY, 1, order.account)

    def run(order: Order, batch: bool) -> None:
        with sessions() as session:
            session.run(functools.partial(transfer, order), batch=batch)

    engines = [create_engine(url, pool_size=POOL_SIZE, max_overflow=0)
               for url in ("postgresql+psycopg2://", f"mysql+pymysql{URL}")]
    sessions = sessionmaker(class_=GlobalSession, binds=dict(zip(ACCOUNTS, engines)), engines=dict(zip(engines, RMS)),
                            client=client)
    return run


def with_django(client: txcoord.Client) -> Run:
    """psycopg 3 and mysqlclient.  Django has a connection for each thread, in place of a pool."""
    from django.db.models import F

    import txcoord.django
    from with_django import ALIASES, Account

    def change(database: int, amount: int, account: int) -> None:
        check_changed(Account.objects.using(ALIASES[database]).filter(id=account).update(bal=F("bal") + amount))

    def transfer(order: Order) -> None:
        change(PG, -1, order.account)
        order.check()
        change(MY, 1, order.account)

    names = dict(zip(ALIASES, RMS))
    return lambda order, batch: txcoord.django.run(client, names, functools.partial(transfer, order), batch=batch)


def serve_with_threads(way: Callable[[txcoord.Client], Run]) -> None:
    def call(account: int) -> int:
        answers = 0
        for answers, order in enumerate(round.orders(account), 1):
            try:
                run(order, round.batch)
            except Rejected:
                pass
        return answers

    with txcoord.Client() as client, concurrent.futures.ThreadPoolExecutor(CALLERS_MAX) as threads:
        run = way(client)
        print("ready", flush=True)
        for line in sys.stdin:
            round = Round(line, client)
            round.answer(sum(threads.map(call, range(1, round.callers + 1))))


async def serve_with_tasks() -> None:
    """asyncpg and aiomysql."""
    import aiomysql
    import asyncpg

    async def transfer(order: Order, tx: txcoord.aio.Transaction) -> None:
        tag = await (await tx.connection(RMS[PG], pg)).execute(UPDATE.format("$1", "$2"), -1, order.account)
        check_changed(int(tag.split()[1]))
        if order.is_slow:
            await asyncio.sleep(SLOW_SECONDS)
        if order.is_rejected:
            raise Rejected
        async with (await tx.connection(RMS[MY], my)).cursor() as cursor:
            check_changed(await cursor.execute(CHANGE, (1, order.account)))

    async def call(account: int) -> int:
        answers = 0
        for answers, order in enumerate(round.orders(account), 1):
            try:
                await txcoord.aio.run(client, functools.partial(transfer, order), batch=round.batch)
            except Rejected:
                pass
        return answers

    async with txcoord.aio.Client() as client, asyncpg.create_pool(min_size=POOL_SIZE, max_size=POOL_SIZE) as pg, \
            aiomysql.create_pool(POOL_SIZE, POOL_SIZE, db="bank", **MARIADB) as my:
        print("ready", flush=True)
        while line := await asyncio.to_thread(sys.stdin.readline):
            round = Round(line, client)
            round.answer(sum(await asyncio.gather(*map(call, range(1, round.callers + 1)))))


def main(way: str) -> None:
    if way == "asyncio":
        asyncio.run(serve_with_tasks())
    else:
        serve_with_threads({"drivers": with_drivers, "sqlalchemy": with_sqlalchemy, "django": with_django}[way])


if __name__ == "__main__":
    main(*sys.argv[1:])
