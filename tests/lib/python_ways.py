# SPDX-License-Identifier: Apache-2.0
"""The ways in which a Python program runs SQL on its own connections, behind one blocking interface.

Each way has `run(work, **options)`, which calls `work(pg, my)` in a transaction as txcoord.run does, and
`local(work)`, which calls it in plain transactions.  Both arguments of `work` are Databases.  The ways of asyncio run
in a greenlet, as SQLAlchemy's do, so that one test serves all.
"""
import asyncio
import contextlib
import functools
import inspect
import sys

import aiomysql
import asyncpg
import django
import MySQLdb.connections
import MySQLdb.cursors
import psycopg
import psycopg2
import pymysql
import sqlalchemy
from django.conf import settings
from django.db import ConnectionHandler, connections, transaction
from django.utils.functional import empty
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session
from sqlalchemy.util import await_only, greenlet_spawn

import txcoord.aio
import txcoord.django
import txcoord.psycopg2
from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.sqlalchemy import GlobalSession

RMS = "bank_pg", "bank_my"
ALIASES = dict(zip(("default", "other"), RMS))  # of Django


def now(result):
    return await_only(_awaited(result, sys.exception())) if inspect.isawaitable(result) else result


async def _awaited(result, handled):
    """In a program of asyncio, the task itself would be handling the greenlet's exception."""
    if handled is None:
        return await result
    try:
        raise handled
    except BaseException:
        return await result


# --- one database in a transaction


class Database:
    """A connection of the DB-API, or its like for asyncio."""

    def __init__(self, connection):
        self.driver = connection  # the lowest object that has commit and rollback

    def cursor(self):
        return now(self.driver.cursor())

    def execute(self, sql):
        """Returns the first value, if there is one."""
        cursor = self.cursor()
        now(cursor.execute(sql))
        row = now(cursor.fetchone()) if cursor.description else None
        return row[0] if row else None

    def execute_many(self, sql):
        now(self.cursor().executemany(sql, [(), ()]))

    @contextlib.contextmanager
    def savepoint(self):
        self.execute("SAVEPOINT inner_block")
        try:
            yield
        except Exception:
            self.execute("ROLLBACK TO SAVEPOINT inner_block")
            raise

    def stream(self, sql):
        """Reads the first row through a cursor on the server.  Returns what must be kept to leave the cursor open."""
        module = type(self.driver).__module__.partition(".")[0]
        kinds = {"pymysql": pymysql.cursors, "MySQLdb": MySQLdb.cursors, "aiomysql": aiomysql}
        cursor = now(self.driver.cursor(kinds[module].SSCursor if module in kinds else "half_read"))
        now(cursor.execute(sql))
        assert now(cursor.fetchone())
        return cursor


class _OfAsyncpg(Database):
    def execute(self, sql):
        return now(self.driver.fetchval(sql) if sql.startswith(("SELECT", "SHOW")) else self.driver.execute(sql))

    def execute_many(self, sql):
        now(self.driver.executemany(sql, [(), ()]))

    def stream(self, sql):
        cursor = now(self.driver.cursor(sql))
        assert now(cursor.fetchrow())
        return cursor


class _OfSqlAlchemy(Database):
    def __init__(self, connect, owner=None):
        self._connect, self._owner = connect, owner

    @property
    def driver(self):
        return self._connect().connection

    def execute(self, sql):
        result = self._connect().exec_driver_sql(sql)
        return result.scalar() if result.returns_rows else None

    def execute_many(self, sql):
        self._connect().execute(sqlalchemy.text(sql), [{}, {}])

    def savepoint(self):
        return (self._owner or self._connect()).begin_nested()

    def stream(self, sql):
        result = self._connect().execute(sqlalchemy.text(sql).execution_options(stream_results=True, max_row_buffer=1))
        assert result.fetchone()
        return result


class _OfDjango(Database):
    def __init__(self, alias):
        self._alias = alias
        self.driver = connections[alias].connection

    def cursor(self):
        return connections[self._alias].cursor()

    def savepoint(self):
        return transaction.atomic(self._alias)

    def stream(self, sql):
        cursor = connections[self._alias].chunked_cursor()  # as QuerySet.iterator does
        cursor.execute(sql)
        assert cursor.fetchone()
        return cursor


# --- the ways


class Way:
    """pg: the keywords host and port.  my: the path of a socket.  The connections outlive each transaction."""

    def __init__(self, client, pg, my):
        self.client, self.pg, self.my = client, pg, my
        self.stack = contextlib.ExitStack()

    def run(self, work, **options):
        raise NotImplementedError

    def local(self, work):
        raise NotImplementedError


class _Drivers(Way):
    """Connects again when it finds a connection closed, as a driver's pool does."""

    def __init__(self, drivers, *arguments):
        super().__init__(*arguments)
        self._drivers, self._kept = drivers, {}
        self.stack.callback(self._close)

    def _close(self):
        for connection in self._kept.values():
            with contextlib.suppress(Exception):
                now(connection.close())

    def _connect(self, name):
        pg, my = dict(self.pg, user="app", dbname="bank"), {"unix_socket": self.my, "user": "app"}
        return now({"psycopg2": lambda: psycopg2.connect(**pg, connection_factory=txcoord.psycopg2.Connection),
                    "psycopg": lambda: psycopg.connect(**pg, prepare_threshold=None),
                    "async psycopg": lambda: psycopg.AsyncConnection.connect(**pg, prepare_threshold=None),
                    "asyncpg": lambda: asyncpg.connect(**self.pg, user="app", database="bank", statement_cache_size=0),
                    "pymysql": lambda: pymysql.connect(**my, database="bank"),
                    "mysqlclient": lambda: MySQLdb.connect(**my, database="bank"),
                    "aiomysql": lambda: aiomysql.connect(**my, db="bank")}[name]())

    def _database(self, name):
        kind = _OfAsyncpg if name == "asyncpg" else Database
        if name in self._kept and not _is_open(self._kept[name]):
            del self._kept[name]
        if name not in self._kept:
            self._kept[name] = self._connect(name)
        return kind(self._kept[name])

    def _once(self, work, tx):
        databases = [self._database(name) for name in self._drivers]
        for rm, database in zip(RMS, databases):
            now(tx.enlist(rm, database.driver))
        return work(*databases)

    def run(self, work, **options):
        if isinstance(self.client, txcoord.Client):
            return txcoord.run(self.client, functools.partial(self._once, work), **options)
        return now(txcoord.aio.run(self.client, lambda tx: greenlet_spawn(self._once, work, tx), **options))

    def local(self, work):
        databases = [self._database(name) for name in self._drivers]
        if isinstance(databases[0], _OfAsyncpg):
            now((block := databases[0].driver.transaction()).start())
        work(*databases)
        for database in databases:
            now((block if isinstance(database, _OfAsyncpg) else database.driver).commit())


def _is_open(connection):
    if isinstance(connection, MySQLdb.connections.Connection):  # This driver notices a loss only when it sends.
        with contextlib.suppress(MySQLdb.Error):
            connection.ping()
            return True
        return False
    if hasattr(connection, "is_closed"):
        return not connection.is_closed()
    return connection.open if hasattr(connection, "open") else not connection.closed


class _Sessions(Way):
    def __init__(self, drivers, *arguments):
        super().__init__(*arguments)
        urls = (f"postgresql+{drivers[0]}://app@/bank?host={self.pg['host']}&port={self.pg['port']}",
                f"mysql+{drivers[1]}://app@/bank?unix_socket={self.my}")
        self._is_async = drivers[1] == "aiomysql"
        self.engines = [create_async_engine(url).sync_engine if self._is_async else
                        sqlalchemy.create_engine(url) for url in urls]
        for engine in self.engines:
            self.stack.callback(engine.dispose)

    def _databases(self, session):
        return [_OfSqlAlchemy(lambda engine=engine: session.connection(bind_arguments={"bind": engine}), session)
                for engine in self.engines]

    def run(self, work, **options):
        def once(session):
            return work(*self._databases(session))

        arguments = {"engines": dict(zip(self.engines, RMS)), "client": self.client}
        if not self._is_async:
            with GlobalSession(**arguments) as session:
                return session.run(once, **options)
        session = AsyncGlobalSession(**arguments)
        try:
            return now(session.run(lambda _: session.run_sync(once), **options))
        finally:
            now(session.close())

    def local(self, work):
        with AsyncSession().sync_session if self._is_async else Session() as session, session.begin():
            work(*self._databases(session))


class _Connections(_Sessions):
    """SQLAlchemy without a session."""

    def run(self, work, **options):
        def once(tx):
            taken.close()  # those of the last try
            databases = []
            for rm, engine in zip(RMS, self.engines):
                tx.enlist(rm, connection := taken.enter_context(engine.connect()))
                databases.append(_OfSqlAlchemy(lambda connection=connection: connection))
            return work(*databases)

        with contextlib.ExitStack() as taken:
            return txcoord.run(self.client, once, **options)


def set_up_django(stack, pg, my):
    """Defines the ALIASES.  The ExitStack restores Django's settings and connections, for the process's other tests."""
    if not settings.configured:
        settings.configure(LOGGING_CONFIG=None)
        django.setup()
        stack.callback(setattr, settings, "_wrapped", empty)

    common = {"NAME": "bank", "USER": "app"}
    own = ConnectionHandler({
        "default": dict(common, ENGINE="django.db.backends.postgresql", HOST=pg["host"], PORT=pg.get("port", "")),
        "other": dict(common, ENGINE="django.db.backends.mysql", HOST=my)})
    stack.callback(own.close_all)
    for alias in ALIASES:
        if hasattr(connections._connections, alias):
            stack.callback(connections.__setitem__, alias, connections[alias])
        else:
            stack.callback(connections.__delitem__, alias)
        connections[alias] = own[alias]


class _Django(Way):
    def __init__(self, _drivers, *arguments):
        super().__init__(*arguments)
        set_up_django(self.stack, self.pg, self.my)

    def run(self, work, **options):
        return txcoord.django.run(self.client, ALIASES, lambda: work(*map(_OfDjango, ALIASES)), **options)

    def local(self, work):
        with transaction.atomic("default"), transaction.atomic("other"):
            work(*map(_OfDjango, ALIASES))


WAYS = {"psycopg2": (_Drivers, "psycopg2", "pymysql"), "psycopg": (_Drivers, "psycopg", "mysqlclient"),
        "asyncpg": (_Drivers, "asyncpg", "aiomysql"), "async_psycopg": (_Drivers, "async psycopg", "aiomysql"),
        "session": (_Sessions, "psycopg", "mysqldb"), "connection": (_Connections, "psycopg2", "pymysql"),
        "async_session": (_Sessions, "asyncpg", "aiomysql"), "django": (_Django,)}


def in_way(name, client, endpoint, pg, my, test):
    """Calls the test with a new Way of this name."""
    def call(client):
        way = kind(drivers, client, pg, my)
        with way.stack:
            test(way)

    async def in_loop():
        async with txcoord.aio.Client(endpoint) as client:
            await greenlet_spawn(call, client)

    kind, *drivers = WAYS[name]
    if "aiomysql" in drivers:
        asyncio.run(in_loop())
    else:
        call(client)
