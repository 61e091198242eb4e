# SPDX-License-Identifier: Apache-2.0
"""In a program that serves no calls, no write commits alone beside a transaction, and all other work goes on."""
import asyncio
import contextlib
import contextvars
import functools
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Annotated

import anyio.to_thread
import httpx
import pytest
from asgiref.sync import async_to_sync, sync_to_async
from django.db import connections
from fastapi import BackgroundTasks, Depends, FastAPI, Response
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session
from sqlalchemy.util import greenlet_spawn

import txcoord.django
from cluster import Cluster, balances
from enlisted import accounts
from paths import PYTHONPATH
from python_ways import ALIASES, WAYS, now, set_up_django
from transfer_sqlalchemy import Payer
from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.sqlalchemy import GlobalSession

ADD, OWN_ADD = (text(f"UPDATE acct SET bal = bal + 1 WHERE id = {account}") for account in (1, 2))
READ = text("SELECT abs(bal) FROM acct WHERE id = 1")
REFUSED = functools.partial(pytest.raises, txcoord.Error, match="txcoord.alone")


class Mine(Exception):
    pass


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",)) as cluster:
        cluster.start_databases(rows=3)
        accounts(cluster)
        cluster.postgres.psql("-c", f"CREATE FUNCTION add_one() RETURNS bigint LANGUAGE sql AS '{ADD} RETURNING bal'",
                              "-c", "CREATE DATABASE elsewhere")
        cluster.postgres.psql("-c", "CREATE TABLE acct (id int, bal int); GRANT ALL ON acct TO app",
                              database="elsewhere")
        cluster.mariadb.sql(f"DELIMITER //\nCREATE FUNCTION add_one() RETURNS int BEGIN {ADD}; RETURN 1; END //\n"
                            "GRANT EXECUTE ON FUNCTION add_one TO app@localhost; CREATE DATABASE elsewhere;"
                            "CREATE TABLE elsewhere.acct LIKE acct; GRANT ALL ON elsewhere.* TO app@localhost")
        cluster.start_daemons()
        with txcoord.Client(cluster.endpoint) as cluster.own_client:
            yield cluster


class Shop:
    """One database, with an engine."""

    def __init__(self, cluster, driver, stack):
        self.cluster, self._stack = cluster, stack
        self.is_postgres = driver.startswith("postgresql")
        self.rm = "bank_pg" if self.is_postgres else "bank_my"
        self.url = f"{driver}://app@/bank?" + (f"host={cluster.postgres.folder}" if self.is_postgres else
                                               f"unix_socket={cluster.mariadb.socket}")
        self.engine = self.new_engine()
        self._before = self._total()

    def new_engine(self, database="bank"):
        engine = create_engine(self.url.replace("/bank?", f"/{database}?"))
        self._stack.callback(engine.dispose)
        return engine

    def session(self):
        return GlobalSession(self.engine, engines={self.engine: self.rm}, client=self.cluster.own_client)

    def write(self, engine=None, sql=ADD):
        with (engine or self.engine).begin() as connection:
            connection.execute(sql)

    def write_globally(self):
        with self.session() as session:
            session.run(lambda _: session.execute(ADD))

    def _total(self):
        return sum(balances(self.cluster, 1) + balances(self.cluster, 2))

    def added(self):
        return self._total() - self._before


@pytest.fixture
def shop(cluster, request):
    with contextlib.ExitStack() as stack:
        yield Shop(cluster, getattr(request, "param", "postgresql+psycopg"), stack)


each_server = pytest.mark.parametrize("shop", ["postgresql+psycopg2", "mysql+pymysql"], indirect=True)


def in_a_pool(function):
    with ThreadPoolExecutor(1) as threads:
        threads.submit(function).result()


def in_a_thread(function):
    thread = threading.Thread(target=lambda: errors.append(pytest.raises(txcoord.Error, function).value))
    errors = []
    thread.start()
    thread.join()
    raise errors[0]


def awaited(call):
    async def task(function):
        await call(function)

    return lambda function: asyncio.run(task(function))


async def by_asgiref(function):
    await sync_to_async(function, thread_sensitive=False)()


PLACES = [lambda function: function(), in_a_pool, in_a_thread, awaited(asyncio.to_thread),
          awaited(anyio.to_thread.run_sync), async_to_sync(by_asgiref),
          awaited(lambda function: asyncio.get_running_loop().run_in_executor(None, function))]


# --- writes that would commit alone


@each_server
def test_each_kind_of_write_is_refused_beside_a_session_without_begin(shop):
    def by_session():
        with Session(shop.engine) as plain, plain.begin():
            plain.execute(ADD)

    def by_cursor():
        with contextlib.closing(shop.engine.raw_connection()) as connection:
            connection.cursor().execute(str(ADD))
            connection.commit()

    autocommit = shop.engine.execution_options(isolation_level="AUTOCOMMIT")
    with shop.engine.connect() as older:
        for write in (shop.write, by_session, by_cursor, lambda: older.execute(ADD), shop.write_globally,
                      lambda: shop.write(shop.new_engine()), lambda: shop.write(autocommit),
                      lambda: shop.write(sql=text("SELECT add_one()")),
                      lambda: shop.write(autocommit, text("/* hidden */ SELECT ADD_ONE ()"))):
            with shop.session() as session:
                session.execute(OWN_ADD)
                with pytest.raises(txcoord.Error, match="by itself"):
                    write()
                pytest.raises(txcoord.RolledBack, session.commit).match("by itself")
    assert shop.added() == 0


@each_server
def test_the_first_read_or_object_of_a_session_begins_its_claim(shop):
    for use in (lambda session: session.execute(READ), lambda session: session.add(Payer(id=9, bal=0))):
        for engine in shop.engine, shop.new_engine():
            with contextlib.closing(shop.session()) as session:
                use(session)
                with REFUSED():
                    shop.write(engine)
                pytest.raises(txcoord.RolledBack, session.commit)
    assert shop.added() == 0


@pytest.mark.parametrize("has_block", [False, True])
def test_the_threads_of_a_session_are_refused(shop, has_block):
    for place in PLACES:
        with pytest.raises(txcoord.RolledBack, match="by itself"), shop.session() as session, \
                session.begin() if has_block else contextlib.nullcontext():
            session.execute(OWN_ADD)
            for write in shop.write, shop.write_globally:
                pytest.raises(txcoord.Error, place, write)
            session.commit()
    assert shop.added() == 0


def test_so_are_those_of_django(shop):
    def write(alias):
        with contextlib.closing(connections[alias]), connections[alias].cursor() as cursor:
            cursor.execute(str(ADD))

    def by_a_copy(alias):
        connections[alias] = originals[alias].copy()
        write(alias)

    with contextlib.ExitStack() as stack:
        set_up_django(stack, {"host": shop.cluster.postgres.folder}, shop.cluster.mariadb.socket)
        originals = {alias: connections[alias] for alias in ALIASES}
        for place in PLACES[1:]:
            with pytest.raises(txcoord.RolledBack, match="by itself"), \
                    txcoord.django.atomic(shop.cluster.own_client, ALIASES):
                for alias in ALIASES:
                    with REFUSED():
                        place(functools.partial(by_a_copy, alias))
    assert shop.added() == 0


@pytest.mark.parametrize("name", ["psycopg2", "psycopg", "asyncpg", "async_psycopg"])
def test_so_are_the_connections_of_drivers(shop, name):
    def work():
        kind, *drivers = WAYS[name]
        way = kind(drivers, None, {"host": shop.cluster.postgres.folder}, shop.cluster.mariadb.socket)
        with way.stack, shop.session() as session:
            session.execute(READ)
            way.local(lambda pg, my: (pg.execute(str(READ)), my.execute(str(ADD))))  # MariaDB is not named.
            with REFUSED():
                way.local(lambda pg, my: pg.execute(str(ADD)))
        with way.stack, Shop(shop.cluster, "mysql+pymysql", way.stack).session() as session:
            session.execute(READ)
            with REFUSED():
                now(way._database(drivers[1]).cursor().execute(str(ADD)))

    asyncio.run(greenlet_spawn(work))
    assert shop.added() == 1


@pytest.mark.parametrize("url", ["postgresql+asyncpg", "mysql+aiomysql"])
def test_so_are_the_tasks_of_an_asynchronous_session(shop, url):
    async def write(engine):
        async with AsyncSession(engine) as plain, plain.begin():
            await plain.execute(READ)
            await plain.execute(ADD)

    async def main():
        engine, twin, client = create_async_engine(other.url), create_async_engine(other.url), shop.cluster.own_client
        for outsider in (lambda: write(engine), lambda: write(twin), lambda: asyncio.to_thread(blocking.write)):
            async with AsyncGlobalSession(engine, engines={engine: other.rm}, client=client) as session:
                # Another task is the first to use the session.
                _, error = await asyncio.gather(session.execute(OWN_ADD), outsider(), return_exceptions=True)
                assert "txcoord.alone" in str(error)
                with pytest.raises(txcoord.RolledBack):
                    await session.commit()
        await write(engine)
        await asyncio.gather(engine.dispose(), twin.dispose())

    with contextlib.ExitStack() as stack:
        other = Shop(shop.cluster, url, contextlib.ExitStack())
        blocking = shop if other.is_postgres else Shop(shop.cluster, "mysql+mysqldb", stack)
        asyncio.run(main())
    assert shop.added() == 1


GREENLETS = """
import sys, gevent.monkey; gevent.monkey.patch_all()
import gevent.event, sqlalchemy, txcoord.sqlalchemy

def write(event=None):
    event and event.wait()
    try:
        with engine.begin() as connection:
            connection.exec_driver_sql("UPDATE acct SET bal = bal + 1 WHERE id = 1")
        print("committed")
    except txcoord.Error:
        print("refused")

engine, has_read = sqlalchemy.create_engine(sys.argv[1]), gevent.event.Event()
unrelated = gevent.spawn(write, has_read)
with txcoord.sqlalchemy.GlobalSession(engine, engines={engine: "bank_my"}, client=sys.argv[2]) as session:
    session.execute(sqlalchemy.text("SELECT 1"))
    gevent.spawn(write).join()
    has_read.set()
    unrelated.join()
"""


@pytest.mark.parametrize("shop", ["mysql+pymysql"], indirect=True)
def test_so_are_the_greenlets_of_a_session(shop):
    said = subprocess.check_output([sys.executable, "-c", GREENLETS, shop.url, shop.cluster.endpoint], text=True,
                                   timeout=60, env=os.environ | {"PYTHONPATH": PYTHONPATH})
    assert said.split() == ["refused", "committed"] and shop.added() == 1


@pytest.mark.parametrize("fails, added", [(True, 1), (False, 4)])
def test_late_work_is_refused_only_after_a_failure(shop, fails, added):
    async def main():
        with contextlib.suppress(Mine), shop.session() as session:
            session.execute(OWN_ADD)
            job = asyncio.get_running_loop().run_in_executor(None, lambda: has_ended.wait() and shop.write())
            task = asyncio.create_task(asyncio.to_thread(shop.write))
            if fails:
                raise Mine
            session.commit()
        has_ended.set()
        errors = await asyncio.gather(job, task, return_exceptions=True)
        await asyncio.create_task(asyncio.to_thread(shop.write))  # This one has nothing to do with the session.
        return errors

    has_ended = threading.Event()
    assert ["is rolled back" in str(error) for error in asyncio.run(main())] == [fails] * 2
    assert shop.added() == added


# --- FastAPI


def post(app, *paths):
    async def send():
        client = httpx.AsyncClient(transport=httpx.ASGITransport(app, raise_app_exceptions=False))
        responses = await asyncio.gather(*(client.post(f"http://shop{path}") for path in paths))
        return [response.status_code for response in responses]

    return asyncio.run(send())


@pytest.mark.parametrize("has_with", [False, True])
def test_a_handler_knows_the_session_of_its_dependencies(shop, has_with):
    def get_session():
        with shop.session() if has_with else contextlib.closing(shop.session()) as session:
            yield session

    def logged_in(session: Annotated[Session, Depends(get_session)]):
        session.execute(READ)
        return session

    def blocking(session: Annotated[Session, Depends(logged_in)]):
        shop.write()

    async def awaiting(session: Annotated[Session, Depends(logged_in)]):
        await asyncio.to_thread(shop.write)

    def in_background(tasks: BackgroundTasks, session: Annotated[Session, Depends(logged_in)]):
        tasks.add_task(shop.write)

    def failing(session: Annotated[Session, Depends(logged_in)]):
        session.execute(OWN_ADD)
        raise Mine

    app = FastAPI(exception_handlers={Mine: lambda *_: Response(shop.write(), 409)})
    for handler in blocking, awaiting, in_background, failing:
        app.post(f"/{handler.__name__}")(handler)
    assert post(app, "/blocking", "/awaiting") == [500, 500] and shop.added() == 0
    assert post(app, "/in_background") == [200] and shop.added() == 1
    assert post(app, "/failing") == [409] and shop.added() == 2


def test_another_request_writes_meanwhile(shop):
    def get_session():
        with shop.session() as session:
            yield session

    def waits(session: Annotated[Session, Depends(get_session)]):
        session.execute(OWN_ADD)
        meeting.wait()
        meeting.wait()
        session.commit()

    def writes():
        meeting.wait()
        shop.write()
        meeting.wait()

    app, meeting = FastAPI(), threading.Barrier(2, timeout=60)
    app.post("/waits")(waits)
    app.post("/writes")(writes)
    assert post(app, "/waits", "/writes") == [200, 200] and shop.added() == 2


# --- harmless work


@each_server
def test_reads_and_other_databases_pass(shop):
    with shop.session() as session, Session(shop.engine) as plain:
        plain.execute(READ)
        session.execute(OWN_ADD)
        plain.execute(READ)
        in_a_pool(lambda: shop.write(sql=READ))
        shop.write(shop.new_engine("elsewhere"))
        with txcoord.alone():
            in_a_pool(shop.write)
        contextvars.Context().run(shop.write)
        session.commit()
        plain.execute(ADD)  # Its transaction has not become read-only.
        plain.commit()
    assert shop.added() == 4


def test_a_session_without_a_transaction_claims_nothing(shop):
    with shop.session() as session:
        shop.write()
        payer = session.get(Payer, 2)
        payer.bal += 1
        session.commit()
        session.refresh(payer)
        shop.write()

        payer.bal += 1
        with REFUSED():
            shop.write()
        session.rollback()
        shop.write()
    assert shop.added() == 4


def test_a_reader_hands_out_work_to_other_transactions(shop):
    with shop.session() as session:
        session.execute(READ)
        in_a_pool(shop.write_globally)
        session.commit()
    assert shop.added() == 1


def test_workers_that_start_in_a_failed_transaction_go_on(shop):
    has_ended, executor = threading.Event(), ThreadPoolExecutor(1)
    daemon = threading.Thread(target=lambda: has_ended.wait() and shop.write(), daemon=True)
    with executor:
        with contextlib.suppress(Mine), shop.session() as session, session.begin():
            executor.submit(session.execute, OWN_ADD).result()
            daemon.start()
            raise Mine
        has_ended.set()
        daemon.join()
        executor.submit(shop.write).result()
    assert shop.added() == 2
