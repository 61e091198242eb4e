# SPDX-License-Identifier: Apache-2.0
"""The adapter of contract.py in Python.  Its argument names one of the WAYS."""
import asyncio
import contextlib
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import django.db
import sqlalchemy
from django.conf import settings
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.util import greenlet_spawn

import txcoord.django
from txcoord.errors import server_number, sqlstate_of, with_causes
from txcoord.sqlalchemy import GlobalSession

PORTS = {"pg": os.environ["PG_PORT"], "my": os.environ["MY_PORT"]}
SAVEPOINTS = {"savepoint": "SAVEPOINT", "rollback_to": "ROLLBACK TO", "release_savepoint": "RELEASE SAVEPOINT"}


class Planned(Exception):
    pass


class Engines:
    """A pool for each database, whose connections are in autocommit mode outside of a global transaction."""

    def __init__(self, pg_driver, my_driver, create=sqlalchemy.create_engine):
        drivers = {"pg": f"postgresql+{pg_driver}", "my": f"mysql+{my_driver}"}
        self.engines = {db: create(f"{drivers[db]}://app@127.0.0.1:{port}/bank", pool_size=4, max_overflow=0)
                        for db, port in PORTS.items()}

    def take(self, db):
        return self.engines[db].execution_options(isolation_level="AUTOCOMMIT").connect()

    def give_back(self, connection, discards):
        if discards:
            connection.invalidate()
        connection.close()

    def run(self, connection, sql):
        result = connection.exec_driver_sql(sql, execution_options={"no_parameters": True})
        return result.fetchall() if result.returns_rows else result.rowcount

    @contextlib.contextmanager
    def transaction(self, **options):
        """Gives a function that returns the transaction's connection to a database."""
        names = {engine: f"bank_{db}" for db, engine in self.engines.items()}
        with GlobalSession(engines=names, options=options) as session, session.begin():
            yield lambda db: session.connection(bind_arguments={"bind": self.engines[db]})


class Aliases:
    """The same with Django, whose connections are lent here as a thread would get them."""

    def __init__(self):
        self.idle = {db: [django.db.connections.create_connection(db) for _ in range(4)] for db in PORTS}

    def take(self, db):
        return self.idle[db].pop()

    def give_back(self, connection, discards):
        if discards:
            connection.close()
        self.idle[connection.alias].append(connection)

    def run(self, connection, sql):
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return cursor.fetchall() if cursor.description else cursor.rowcount

    @contextlib.contextmanager
    def transaction(self, **options):
        with contextlib.ExitStack() as stack:
            for db in PORTS:
                django.db.connections[db] = connection = self.take(db)
                stack.callback(self.give_back, connection, discards=False)
            with txcoord.django.atomic(txcoord.django.client, {db: f"bank_{db}" for db in PORTS}, **options):
                yield django.db.connections.__getitem__


def describe(error):
    causes = with_causes(error)
    if refusal := next((one for one in causes if isinstance(one, txcoord.Error)), None):
        is_clear = refusal.code in (txcoord.Code.ROLLED_BACK, txcoord.Code.EPROTO, txcoord.Code.EBRANCH)
        return f"{'refused' if is_clear and refusal.cause != txcoord.Code.ETIMEDOUT else 'failed'}: {refusal}"
    code = next(filter(None, (server_number(one) or sqlstate_of(one) for one in causes)), None)
    return f"error {code}" if code else f"failed: {error!r}"


def listed(rows):
    return "rows " + ";".join(",".join(map(str, row)) for row in rows)


class Run:
    """One run of a program."""

    def __init__(self, pools, plain, db):
        self.pools, self.plain, self.db = pools, plain, db
        self.own = None  # gives the global transaction's connection to a database
        self.held, self.streams, self.results = {}, {}, []

    def on_pool(self, pools, db, sql):
        connection = pools.take(db)
        try:
            return pools.run(connection, sql)
        finally:
            pools.give_back(connection, discards=False)

    def send(self, handle, sql):
        if handle == "outside":
            with txcoord.alone():
                return self.on_pool(self.plain, self.db, sql)
        if handle not in ("pool", "other"):
            return self.pools.run(self.held[handle], sql)
        db = self.db if handle == "pool" else next(db for db in PORTS if db != self.db)
        return self.pools.run(self.own(db), sql) if self.own else self.on_pool(self.pools, db, sql)

    def begin(self, handle, mode):
        if mode and mode != "read only":
            mode = f"ISOLATION LEVEL {mode}"
        if mode and self.db == "my":
            self.send(handle, f"SET TRANSACTION {mode}")
        self.send(handle, "BEGIN" if self.db == "my" else f"BEGIN {mode}")

    def step(self, handle, operation, argument):
        match operation:
            case "take":
                self.held[handle] = self.pools.take(self.db)
            case "release" | "discard":
                self.pools.give_back(self.held.pop(handle), operation == "discard")
            case "begin":
                self.begin(handle, argument)
            case "sql":
                answer = self.send(handle, argument)
                return f"count {max(answer, 0)}" if isinstance(answer, int) else listed(answer)
            case "open":
                first, *self.streams[handle] = self.send(handle, argument)
                return listed([first])
            case "drain":
                return listed(self.streams.pop(handle, []))
            case _:
                self.send(handle, f"{SAVEPOINTS.get(operation, operation)} {argument}")
        return "ok"

    def follow(self, steps):
        for handle, operation, argument in steps:
            if operation == "together":  # One thread at a time can use a transaction.
                for helper in argument:
                    self.follow(helper)
                continue
            try:
                self.results.append(self.step(handle, operation, argument))
            except Exception as error:
                self.results.append(describe(error))

    def outcome(self, request):
        if request["scope"] != "global":
            self.follow(request["steps"])
            return "committed"
        try:
            with self.pools.transaction(isolation=request["isolation"] or txcoord.Isolation.DEFAULT) as self.own:
                self.follow(request["steps"])
                if request["throws"]:
                    raise Planned
        except Planned:
            return "thrown"
        except Exception as error:
            return describe(error)
        return "committed"


class Lane:
    """Its pools belong to one thread, and to that thread's event loop."""

    def __init__(self):
        self.thread, self.runner, self.pools = ThreadPoolExecutor(1), asyncio.Runner(), {}

    def answer(self, request):
        self.pools = self.pools or {"plain": WAYS[way](), "joining": WAYS[way]()}
        run = Run(self.pools["plain" if request["scope"] == "plain" else "joining"], self.pools["plain"], request["db"])
        outcome = self.runner.run(greenlet_spawn(run.outcome, request)) if way == "asyncio" else run.outcome(request)
        with printing:
            print(json.dumps({"lane": request["lane"], "results": run.results, "outcome": outcome}), flush=True)


WAYS = {"sqlalchemy": lambda: Engines("psycopg2", "pymysql"), "django": Aliases,
        "asyncio": lambda: Engines("asyncpg", "aiomysql",
                                   lambda url, **options: create_async_engine(url, **options).sync_engine)}

way, lanes, printing = sys.argv[1], {}, threading.Lock()
settings.configure(DATABASES={"default": {}} | {
    db: {"ENGINE": f"django.db.backends.{backend}", "HOST": "127.0.0.1", "PORT": PORTS[db], "NAME": "bank",
         "USER": "app"} for db, backend in (("pg", "postgresql"), ("my", "mysql"))})
print("ready", flush=True)
for request in map(json.loads, sys.stdin):
    lane = lanes.get(request["lane"]) or lanes.setdefault(request["lane"], Lane())
    lane.thread.submit(lane.answer, request).add_done_callback(lambda job: job.result())
