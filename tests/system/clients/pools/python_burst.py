# SPDX-License-Identifier: Apache-2.0
"""The burst of burst.py in Python.  Its first argument names one of the WAYS."""
import asyncio
import collections
import contextlib
import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import create_async_engine

from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.sqlalchemy import GlobalSession

TAKE, GIVE = text("UPDATE acct SET bal = bal - 1 WHERE id = :id"), text("UPDATE acct SET bal = bal + 1 WHERE id = :id")
THREADS_MAX = 2000

way, (count, callers, seconds) = sys.argv[1], map(int, sys.argv[2:])
accounts = iter([n % 1000 for n in range(count)])
errors = collections.Counter()


def session_arguments(create, pg_driver, my_driver):
    pg, my = (create(f"{driver}://app@127.0.0.1:{os.environ[port]}/bank", pool_size=10, max_overflow=0,
                     pool_timeout=3600) for driver, port in ((pg_driver, "PG_PORT"), (my_driver, "MY_PORT")))
    return {"engines": {pg: "bank_pg", my: "bank_my"}, "options": {"timeout": seconds}}


def transfer(session, engines, account):
    for engine, sql in zip(engines, (TAKE, GIVE)):
        session.execute(sql, {"id": account}, bind_arguments={"bind": getattr(engine, "sync_engine", engine)})


@contextlib.contextmanager
def counting_errors():
    try:
        yield
    except Exception as error:
        errors[f"{type(error).__name__}: {error} {getattr(error, '__notes__', '')}".split("[SQL")[0]] += 1


async def in_tasks(commit):
    async def caller():
        for account in accounts:
            with counting_errors():
                async with AsyncGlobalSession(**arguments) as session:
                    await commit(session, lambda _: session.run_sync(transfer, arguments["engines"], account))

    arguments = session_arguments(create_async_engine, "postgresql+asyncpg", "mysql+aiomysql")
    await asyncio.gather(*(caller() for _ in range(callers)))
    for engine in arguments["engines"]:
        await engine.dispose()


async def without_begin(session, work):
    await work(session)
    await session.commit()


def in_threads():
    def job(account):
        with counting_errors(), GlobalSession(**arguments) as session:
            session.run(lambda _: transfer(session, arguments["engines"], account))

    arguments = session_arguments(create_engine, "postgresql+psycopg", "mysql+mysqldb")
    with ThreadPoolExecutor(min(callers, THREADS_MAX)) as threads:
        list(threads.map(job, accounts))


WAYS = {"run": lambda: asyncio.run(in_tasks(AsyncGlobalSession.run)),
        "commit": lambda: asyncio.run(in_tasks(without_begin)), "threads": in_threads}

start = time.monotonic()
WAYS[way]()
print(json.dumps({"committed": count - errors.total(), "seconds": time.monotonic() - start, "errors": errors}))
