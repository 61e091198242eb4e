# SPDX-License-Identifier: Apache-2.0
"""The ways in which many callers of one Python program run transactions on pools, behind one blocking interface.

`way.run(work, **options)` calls `work(call)` as txcoord.run does.  `way.start(function)` runs a function in a new
thread, greenlet or task.  As in python_ways.py, the ways of asyncio run in greenlets, so that one test serves all.
"""
import asyncio
import concurrent.futures
import contextlib
import functools
import queue
import threading
import time
from unittest import mock

import aiomysql
import asyncpg
import django
import MySQLdb
import psycopg2.pool
import psycopg_pool
import pymysql
import sqlalchemy
from django.conf import settings
from django.db import ConnectionHandler, connections
from django.utils.functional import empty
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.util import greenlet_spawn

import txcoord.aio
import txcoord.django
import txcoord.psycopg2
from python_ways import ALIASES, RMS, Database, _OfAsyncpg, _OfDjango, _OfSqlAlchemy, now
from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.block import open_blocks
from txcoord.sqlalchemy import GlobalSession

POOL_SIZE = 40
PATIENCE = 60  # seconds


class Call:
    """What one try of a function can use.  Its databases get their connections at their first use."""

    def __init__(self, tx, database, session=None):
        self.tx, self._database, self.session = tx, database, session

    @property
    def pg(self):
        return self._database(0)

    @property
    def my(self):
        return self._database(1)


class Started:
    """A function that runs beside the test."""

    def __init__(self, way):
        self._way, self.is_done, self._value = way, False, None
        self.cancel = None  # interrupts a greenlet or a task

    def run(self, function):
        try:
            self._value = function()
        except BaseException as error:
            self._value = error
        self.is_done = True

    def answer(self):
        """Returns the function's result, or its exception."""
        self._way.wait(lambda: self.is_done)
        return self._value


class SimplePool:
    """For the drivers that have no pool."""

    def __init__(self, connect):
        self._connect, self._idle = connect, queue.SimpleQueue()

    def getconn(self):
        try:
            return self._idle.get_nowait()
        except queue.Empty:
            return self._connect()

    def putconn(self, connection):
        if connection.open:
            self._idle.put(connection)

    def close(self):
        while not self._idle.empty():
            self._idle.get().close()


class Way:
    """Threads.  pg: the directory of a socket.  my: the path of a socket."""

    interrupt = None  # the exception with which Started.cancel ends a function

    def __init__(self, client, pg, my):
        self.client, self.pg, self.my = client, pg, my
        self.stack = contextlib.ExitStack()

    def run(self, work, **options):
        raise NotImplementedError

    def sleep(self, seconds):
        time.sleep(seconds)

    def wait(self, condition):
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert time.monotonic() < deadline, "a condition has not come true"
            self.sleep(0.002)

    def start(self, function):
        threading.Thread(target=(started := Started(self)).run, args=[function], daemon=True).start()
        return started

    def as_hook(self, function):
        """Calls a function that uses this way, from a hook.  The hook must return the result."""
        return function()

    def spawn(self, function):
        """The same, for work that inherits the caller's transaction."""
        executor = concurrent.futures.ThreadPoolExecutor(1)
        executor.submit((started := Started(self)).run, function)
        executor.shutdown(wait=False)
        return started


class _Tasks(Way):
    interrupt = asyncio.CancelledError

    def sleep(self, seconds):
        now(asyncio.sleep(seconds))

    def start(self, function):
        started = Started(self)
        started.cancel = asyncio.create_task(greenlet_spawn(started.run, function)).cancel
        return started

    spawn = start

    def as_hook(self, function):
        return greenlet_spawn(function)


class _Drivers(Way):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.pools = self._open()

    def _open(self):
        pg = psycopg_pool.ConnectionPool(f"host={self.pg} user=app dbname=bank", min_size=1, max_size=POOL_SIZE,
                                         open=True)
        my = SimplePool(lambda: MySQLdb.connect(unix_socket=self.my, user="app", database="bank", autocommit=True))
        return [self.stack.enter_context(contextlib.closing(pool)) for pool in (pg, my)]

    def _once(self, work, tx):
        def database(number):
            connection = now(tx.connection(RMS[number], self.pools[number]))
            return (_OfAsyncpg if hasattr(connection, "fetchval") else Database)(connection)

        return work(Call(getattr(tx, "blocking_transaction", tx), database))

    def run(self, work, **options):
        return txcoord.run(self.client, functools.partial(self._once, work), **options)


class _Psycopg2(_Drivers):
    def _open(self):
        pg = psycopg2.pool.ThreadedConnectionPool(2, POOL_SIZE, host=self.pg, user="app", dbname="bank",
                                                  connection_factory=txcoord.psycopg2.Connection)
        my = SimplePool(lambda: pymysql.connect(unix_socket=self.my, user="app", database="bank", autocommit=True))
        self.stack.callback(pg.closeall)
        self.stack.callback(my.close)
        return [pg, my]


class _Greenlets(_Psycopg2):
    """Without the monkey patches, so a statement stops all greenlets."""

    def __init__(self, *arguments):
        import gevent  # The other ways must work without it.
        super().__init__(*arguments)
        self._gevent, self.interrupt = gevent, gevent.GreenletExit

    def sleep(self, seconds):
        self._gevent.sleep(seconds)

    def start(self, function):
        started = Started(self)
        started.cancel = functools.partial(self._gevent.spawn(started.run, function).kill, block=False)
        return started


class _Asyncpg(_Tasks, _Drivers):
    def _open_pg(self):
        return asyncpg.create_pool(host=self.pg, user="app", database="bank", min_size=0, max_size=POOL_SIZE)

    def _open(self):
        pg = now(self._open_pg())
        my = now(aiomysql.create_pool(0, POOL_SIZE, unix_socket=self.my, user="app", db="bank", autocommit=True))
        self.stack.callback(lambda: now(asyncio.wait_for(pg.close(), PATIENCE)))
        self.stack.callback(lambda: (my.close(), now(asyncio.wait_for(my.wait_closed(), PATIENCE))))
        return [pg, my]

    def run(self, work, **options):
        return now(txcoord.aio.run(self.client, lambda tx: greenlet_spawn(self._once, work, tx), **options))


class _AsyncPsycopg(_Asyncpg):
    async def _open_pg(self):
        pool = psycopg_pool.AsyncConnectionPool(f"host={self.pg} user=app dbname=bank", min_size=1,
                                                max_size=POOL_SIZE, open=False)
        await pool.open()
        return pool


class _Engines(Way):
    """SQLAlchemy without a session."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.engines = self._create(f"://app@/bank?host={self.pg}", f"://app@/bank?unix_socket={self.my}")
        for engine in self.engines:
            self.stack.callback(engine.dispose)

    def _create(self, pg, my):
        return [sqlalchemy.create_engine(url, pool_size=POOL_SIZE)
                for url in (f"postgresql+psycopg2{pg}", f"mysql+pymysql{my}")]

    def run(self, work, **options):
        def once(tx):
            return work(Call(tx, lambda n: _OfSqlAlchemy(functools.partial(tx.connection, RMS[n], self.engines[n]))))

        return txcoord.run(self.client, once, **options)


class _AsyncEngines(_Tasks, _Engines):
    def _create(self, pg, my):
        self._async = [create_async_engine(url, pool_size=POOL_SIZE)
                       for url in (f"postgresql+asyncpg{pg}", f"mysql+aiomysql{my}")]
        return [engine.sync_engine for engine in self._async]

    def run(self, work, **options):
        def once(tx):
            def connect(number):
                return now(tx.connection(RMS[number], self._async[number])).sync_connection

            return work(Call(tx.blocking_transaction, lambda n: _OfSqlAlchemy(functools.partial(connect, n))))

        return now(txcoord.aio.run(self.client, lambda tx: greenlet_spawn(once, tx), **options))


class _Sessions(_Engines):
    binds = {}  # of mapped classes, by the numbers of their databases

    def arguments(self):
        return {"engines": dict(zip(self.engines, RMS)), "client": self.client,
                "binds": {model: self.engines[number] for model, number in self.binds.items()}}

    def _once(self, work, session):
        def database(number):
            return _OfSqlAlchemy(lambda: session.connection(bind_arguments={"bind": self.engines[number]}), session)

        return work(Call(session.global_transaction(), database, session))

    def new_session(self, **more):
        """Returns a GlobalSession, also with asyncio."""
        return GlobalSession(**self.arguments(), **more)

    def run_in(self, session, work, **options):
        return session.run(functools.partial(self._once, work), **options)

    def run(self, work, **options):
        with contextlib.closing(self.new_session()) as session:
            return self.run_in(session, work, **options)


class _AsyncSessions(_Sessions, _AsyncEngines):
    def new_session(self, **more):
        binds = {model: self._async[number] for model, number in self.binds.items()}
        session = AsyncGlobalSession(**self.arguments() | {"binds": binds}, **more)
        session.sync_session.info["async"] = session
        return session.sync_session

    def run_in(self, session, work, **options):
        return now(session.info["async"].run(lambda own: own.run_sync(functools.partial(self._once, work)), **options))


class _Django(Way):
    OPTIONS = {}

    def __init__(self, *arguments):
        super().__init__(*arguments)
        if not settings.configured:
            settings.configure(LOGGING_CONFIG=None)
            django.setup()
            self.stack.callback(setattr, settings, "_wrapped", empty)

        common = {"NAME": "bank", "USER": "app"}
        own = ConnectionHandler({
            "default": dict(common, ENGINE="django.db.backends.postgresql", HOST=self.pg, OPTIONS=self.OPTIONS),
            "other": dict(common, ENGINE="django.db.backends.mysql", HOST=self.my)})
        self.stack.enter_context(mock.patch.dict(vars(connections), settings=own.settings))  # for new threads
        self.stack.callback(connections["default"].close_pool)
        self.stack.callback(connections.close_all)

    def start(self, function):
        def run():
            try:
                return function()
            finally:
                connections.close_all()

        return super().start(run)

    def once(self, work):
        return work(Call(open_blocks()[-1].tx, lambda number: _OfDjango(list(ALIASES)[number])))

    def run(self, work, **options):
        return txcoord.django.run(self.client, ALIASES, functools.partial(self.once, work), **options)


class _DjangoWithPool(_Django):
    OPTIONS = {"pool": {"min_size": 1, "max_size": POOL_SIZE}}


WAYS = {"psycopg": _Drivers, "psycopg2": _Psycopg2, "gevent": _Greenlets, "asyncpg": _Asyncpg,
        "async_psycopg": _AsyncPsycopg, "engines": _Engines, "async_engines": _AsyncEngines, "session": _Sessions,
        "async_session": _AsyncSessions, "django": _Django, "django_pool": _DjangoWithPool}


def in_way(name, endpoint, pg, my, test):
    """Calls the test with a new Way of this name and a new client, in a new thread."""
    def call(client):
        way = WAYS[name](client, pg, my)
        with way.stack:
            test(way)

    async def in_loop():
        async with txcoord.aio.Client(endpoint) as client:
            await greenlet_spawn(call, client)

    def in_thread():
        if issubclass(WAYS[name], _Tasks):
            asyncio.run(in_loop())
            return
        with txcoord.Client(endpoint) as client:
            call(client)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        thread.submit(in_thread).result()
