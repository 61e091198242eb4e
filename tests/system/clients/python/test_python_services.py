# SPDX-License-Identifier: Apache-2.0
"""A called service in Python: no thread, task or connection of it commits by itself unless the program says so."""
import asyncio
import contextlib
import contextvars
import functools
import multiprocessing.pool
import os
import re
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import httpx
import psycopg
import pytest
from fastapi import BackgroundTasks, FastAPI
from sqlalchemy import create_engine, func, select, text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session

import txcoord
import txcoord.context
from cluster import Cluster, balances, poll
from enlisted import accounts
from paths import PYTHONPATH
from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.asgi import JoinMiddleware
from txcoord.propagation import RECEIPT_HEADER, Call
from txcoord.sqlalchemy import GlobalSession

ADD, READ = text("UPDATE acct SET bal = bal + 1 WHERE id = 1"), text("SELECT bal FROM acct WHERE id = 1")
HIDDEN_ADD = text("SELECT add_one()")
BLOCKING = ["postgresql+psycopg", "postgresql+psycopg2", "mysql+pymysql", "mysql+mysqldb"]
ASYNC = ["postgresql+asyncpg", "postgresql+psycopg_async", "mysql+aiomysql"]


def drivers(*names):
    return pytest.mark.parametrize("service", names, indirect=True)


one_driver, each_server = drivers(BLOCKING[0]), drivers(BLOCKING[0], BLOCKING[2])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",), settings={"scan": "300ms"}) as cluster:
        cluster.start_databases(rows=3)
        accounts(cluster)
        cluster.postgres.psql("-c", f"CREATE FUNCTION add_one() RETURNS bigint LANGUAGE sql AS '{ADD} RETURNING bal'")
        cluster.mariadb.sql(f"DELIMITER //\nCREATE FUNCTION add_one() RETURNS int BEGIN {ADD}; RETURN 1; END //\n"
                            "GRANT EXECUTE ON FUNCTION add_one TO app@localhost")
        cluster.start_daemons()
        with txcoord.Client(cluster.endpoint) as cluster.own_client:
            yield cluster


class Service:
    """Its path /call joins, and /plain does not.  Both run the test's handler."""

    def __init__(self, cluster, driver, runner):
        self.cluster, self.client, self.run = cluster, cluster.own_client, runner.run
        is_postgres = driver.startswith("postgresql")
        self.rm = "bank_pg" if is_postgres else "bank_my"
        self.url = f"{driver}://app@/bank?" + (f"host={cluster.postgres.folder}" if is_postgres else
                                               f"unix_socket={cluster.mariadb.socket}")
        self.engine = (create_async_engine if driver in ASYNC else create_engine)(self.url)
        kind = functools.partial(async_sessionmaker, class_=AsyncGlobalSession) if driver in ASYNC else \
            functools.partial(functools.partial, GlobalSession)
        self.session = kind(self.engine, engines={self.engine: self.rm}, client=self.client)
        self._before = sum(balances(cluster))

    def app(self, handler, **options):
        app = FastAPI(lifespan=options.pop("lifespan", None))
        app.add_middleware(JoinMiddleware, paths=["/call"], client=self.client, **options)
        for path in "/call", "/plain":
            app.post(path)(handler)
        return app

    def post(self, app, path, headers=None):
        transport = httpx.ASGITransport(app, raise_app_exceptions=False)
        request = httpx.AsyncClient(transport=transport).post(f"http://service{path}", headers=headers)
        return self.run(request, context=contextvars.Context())

    def start(self, **options):
        assert self.post(self.app(lambda: None, **options), "/plain").is_success

    def call(self, handler, end="commit"):
        """Returns the reason of the rollback, or "" after a commit."""
        with contextlib.closing(self.client.begin(independent_calls=True)) as tx:
            with Call("POST", "/call", within=tx) as call:
                response = self.post(self.app(handler), "/call", call.headers)
                call.answered(response.status_code, response.headers)
            try:
                getattr(tx, end)()
            except txcoord.RolledBack as error:
                return str(error)
        return ""

    def added(self):
        poll(lambda: self.cluster.postgres.prepared() + self.cluster.mariadb.prepared() == 0, 60, "nothing is prepared")
        return sum(balances(self.cluster)) - self._before

    def writers(self):
        """Returns the ways to write that know nothing of a call."""
        def by_session():
            with Session(self.engine) as session, session.begin():
                session.execute(ADD)

        def by_connection(sql=ADD, **options):
            with self.engine.connect().execution_options(**options) as connection:
                connection.execute(sql)
                connection.commit()

        def by_cursor():
            with contextlib.closing(self.engine.raw_connection()) as connection:
                connection.cursor().execute(str(ADD))
                connection.commit()

        def after(*statements):
            with self.engine.begin() as connection:
                for sql in statements:
                    connection.execute(text(sql))
                connection.execute(ADD)

        return [by_session, by_cursor, functools.partial(by_connection, HIDDEN_ADD),
                functools.partial(by_connection, isolation_level="AUTOCOMMIT"),
                functools.partial(by_connection, postgresql_readonly=False), functools.partial(after, "COMMIT"),
                functools.partial(after, "SAVEPOINT a", "ROLLBACK TO SAVEPOINT a")]

    def write(self):
        with self.session() as session, session.begin():
            session.execute(ADD)

    async def write_async(self):
        async with self.session.begin() as session:
            await session.execute(ADD)


@pytest.fixture
def service(cluster, request):
    with asyncio.Runner() as runner:
        service = Service(cluster, request.param, runner)
        yield service
        if disposal := service.engine.dispose():
            runner.run(disposal)
    txcoord.context.joining.clear()  # This process serves no more.


def in_a_thread(function):
    """Runs it as the consumer of a queue would, without a context."""
    with multiprocessing.pool.ThreadPool(1) as pool:
        return pool.apply(function)


# --- the transaction is carried


@each_server
@pytest.mark.parametrize("end, added", [("commit", 3), ("rollback", 0)])
def test_a_pool_of_threads_works_in_the_call(service, end, added):
    async def handler():
        await asyncio.get_running_loop().run_in_executor(None, service.write)
        await asyncio.to_thread(service.write)
        await asyncio.wrap_future(threads.submit(lambda: threads.submit(service.write).result()))

    with ThreadPoolExecutor(2) as threads:
        assert (service.call(handler, end), service.added()) == ("", added)


@one_driver
def test_a_thread_of_a_pool_keeps_nothing_of_its_first_job(service):
    def handler():
        threads.submit(service.write).result()

    with ThreadPoolExecutor(1) as threads:
        with txcoord.alone():
            handler()
        assert (service.call(handler, "rollback"), service.added()) == ("", 1)
        pytest.raises(txcoord.Error, handler).match("txcoord.alone")


@one_driver
def test_a_request_without_a_ticket_commits_by_itself_in_any_job(service):
    async def handler(tasks: BackgroundTasks):
        await asyncio.get_running_loop().run_in_executor(None, service.write)
        tasks.add_task(service.writers()[0])

    assert service.post(service.app(handler), "/plain").is_success and service.added() == 2


@drivers(ASYNC[0])
def test_a_block_that_has_ended_in_another_task_is_forgotten(service):
    async def handler():
        await service.write_async()
        await asyncio.create_task(service.write_async())
        with txcoord.alone():
            await service.write_async()
            assert Call("POST", "/").headers == {}

    assert service.post(service.app(handler), "/plain").is_success and service.added() == 3


@drivers(*BLOCKING[:2])
def test_a_local_setting_ends_with_the_transaction_of_its_session(service):
    def settings():
        with service.session() as session:
            return session.execute(text("SELECT current_user, current_setting('search_path'), current_setting('timezone"
                                        "'), nullif(current_setting('app.tenant', true), '')")).one()

    def handler():
        seen.append(settings())
        with service.session() as session, session.begin():
            for sql in "SET LOCAL ROLE tenant", "set local search_path = a, public", "SET LOCAL TIME ZONE 'Etc/GMT-3'":
                session.execute(text(sql))
            session.execute(select(func.set_config("app.tenant", "acme", True)))
            session.execute(ADD)
        seen.append(settings())

    seen = []
    assert (service.call(handler), service.added()) == ("", 1) and seen[0] == seen[1]


# --- work without a context


@drivers(*BLOCKING)
def test_a_thread_without_a_context_only_reads(service):
    def read():
        with Session(service.engine) as plain, service.session() as session:
            streamed = list(plain.scalars(READ.execution_options(stream_results=True)))
            return [plain.scalar(READ)] == [session.scalar(READ)] == streamed

    def oneshot():
        service.client.oneshot([(service.rm, str(ADD))])

    service.start()
    writers = [*service.writers(), service.write, oneshot]
    for write in writers:
        error = pytest.raises(txcoord.Error, in_a_thread, write).value
        assert "txcoord.alone" in str(error) and not txcoord.is_retryable(error)
    assert in_a_thread(read) and service.added() == 0

    for write in writers:
        in_a_thread(txcoord.alone()(write))
    assert service.added() == len(writers)


@drivers(*ASYNC)
def test_a_task_without_a_context_only_reads(service):
    async def run(sql, **options):
        async with service.engine.execution_options(**options).begin() as connection:
            await connection.execute(sql)

    async def job():
        for options in {}, {"isolation_level": "AUTOCOMMIT"}:
            await run(READ, **options)
            with pytest.raises(txcoord.Error, match="txcoord.alone"):
                await run(HIDDEN_ADD, **options)
            with txcoord.alone():
                await run(ADD, **options)
        with pytest.raises(txcoord.Error, match="txcoord.alone"):
            await service.write_async()
        async with service.engine.connect() as connection:
            assert len([row async for row in await connection.stream(READ)]) == 1

    service.start()
    service.run(job())
    assert service.added() == 2


@each_server
@pytest.mark.parametrize("has_begun", [False, True])
def test_a_connection_that_was_taken_inside_of_alone_stays_guarded(service, has_begun):
    def job():
        with contextlib.ExitStack() as stack:
            with txcoord.alone():
                connection = stack.enter_context(service.engine.connect())
                if has_begun:
                    connection.execute(READ)
            pytest.raises(txcoord.Error, connection.execute, ADD).match("txcoord.alone")
            connection.rollback()
            connection.execute(READ)
            with txcoord.alone():
                pytest.raises(txcoord.Error, connection.execute, ADD).match("open a new session")
                connection.rollback()
                connection.execute(ADD)
                connection.commit()

    service.start()
    in_a_thread(job)
    assert service.added() == 1


@one_driver
def test_a_session_without_a_context_cannot_call(service):
    def job():
        with service.session() as session, session.begin():
            Call("POST", "/")

    service.start()
    pytest.raises(txcoord.Error, in_a_thread, job).match("txcoord.alone")


@one_driver
def test_jobs_are_free_on_the_engines_that_do_not_join(service):
    service.start(engines=[create_engine(service.url)])
    in_a_thread(service.write)
    in_a_thread(service.writers()[0])
    service.start(engines=[service.engine])
    pytest.raises(txcoord.Error, in_a_thread, service.write).match("txcoord.alone")
    assert service.added() == 2


@drivers(ASYNC[0])
def test_start_up_and_shutdown_may_write_but_not_the_jobs_between_them(service):
    async def job():
        await has_started.wait()
        await service.write_async()

    @contextlib.asynccontextmanager
    async def lifespan(_app):
        await service.write_async()
        jobs.append(asyncio.create_task(job()))
        yield
        await service.write_async()

    async def receive():
        if not has_started.is_set():
            return {"type": "lifespan.startup"}
        await asyncio.wait(jobs)
        return {"type": "lifespan.shutdown"}

    async def send(_message):
        has_started.set()

    has_started, jobs = asyncio.Event(), []
    service.run(service.app(lambda: None, lifespan=lifespan)({"type": "lifespan"}, receive, send))
    assert "txcoord.alone" in str(jobs[0].exception()) and service.added() == 2


@one_driver
def test_the_main_program_may_write_between_calls(service):
    assert service.call(service.write) == ""
    service.writers()[0]()
    assert service.added() == 2


# A second request comes and goes while the first one runs.
LAZY_VIEWS = """
from django.db import connection
from django.http import HttpResponse
from django.urls import path
from txcoord.django import joins
from __main__ import get

def first(request):
    get("/second")
    connection.cursor().execute("CREATE TABLE rows (n)")
    return HttpResponse()

urlpatterns = [path("first", first), path("second", lambda request: HttpResponse()), path("call", joins()(first))]
"""
LAZY_SERVER = """
import threading, wsgiref.util
from django.conf import settings
from django.core.wsgi import get_wsgi_application

def get(path):
    wsgiref.util.setup_testing_defaults(environ := {"PATH_INFO": path})
    thread = threading.Thread(target=app, args=[environ, lambda status, headers: print(status)])
    thread.start()
    thread.join()

settings.configure(ROOT_URLCONF="views", ALLOWED_HOSTS=["*"], SECRET_KEY="none", TXCOORD_DATABASES={"default": "shop"},
                   DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
app = get_wsgi_application()
get("/first")
"""


def test_the_request_in_which_django_imports_the_views_may_write(tmp_path):
    (tmp_path / "views.py").write_text(LAZY_VIEWS)
    said = subprocess.check_output([sys.executable, "-c", LAZY_SERVER], cwd=tmp_path, text=True, timeout=60,
                                   env=os.environ | {"PYTHONPATH": PYTHONPATH})
    assert said.splitlines() == ["200 OK"] * 2


# --- work that a call has started


@each_server
def test_a_swallowed_write_of_another_connection_fails_the_call(service):
    def swallows(write):
        with contextlib.suppress(txcoord.Error), ThreadPoolExecutor(1) as threads:
            threads.submit(write).result()

    for write in service.writers():
        assert "use a GlobalSession" in service.call(lambda: swallows(write))
    assert service.added() == 0


@one_driver
def test_a_call_only_reads_from_sqlite(service, tmp_path):
    def run(sql):
        with engine.begin() as connection:
            connection.execute(text(sql))

    engine = create_engine(f"sqlite:///{tmp_path}/cache")
    run("CREATE TABLE cache (n)")
    assert service.call(lambda: run("SELECT * FROM cache")) == ""
    assert "txcoord.alone" in service.call(lambda: run("INSERT INTO cache VALUES (1)"))
    in_a_thread(lambda: run("INSERT INTO cache VALUES (2)"))
    engine.dispose()


@one_driver
def test_a_new_thread_fails_the_call_although_nobody_sees_its_error(service):
    def job():
        with contextlib.suppress(txcoord.Error):
            service.write()

    def handler():
        thread = threading.Thread(target=job)
        thread.start()
        thread.join()

    assert "ThreadPoolExecutor" in service.call(handler) and service.added() == 0


@drivers(*ASYNC)
@pytest.mark.parametrize("has_written", [False, True])
def test_a_task_that_outlives_its_request_writes_nothing(service, has_written):
    async def job():
        if has_written:
            await service.write_async()
        is_waiting.set()
        await has_ended.wait()
        await service.write_async()

    async def handler():
        tasks.append(asyncio.create_task(job()))
        await is_waiting.wait()

    is_waiting, has_ended, tasks = asyncio.Event(), asyncio.Event(), []
    assert ("still runs" in service.call(handler)) == has_written
    has_ended.set()
    pytest.raises(txcoord.Error, service.run, asyncio.wait_for(tasks[0], 60)).match("has ended")
    assert service.added() == 0


@one_driver
def test_the_end_of_a_request_waits_for_a_running_statement(service):
    def job():
        with service.session() as session, session.begin():
            session.execute(text(f"SELECT pg_advisory_xact_lock(1); {ADD}"))

    async def handler():
        jobs.append(threads.submit(job))
        poll(lambda: service.cluster.postgres.rows("SELECT 1 FROM pg_locks WHERE objid = 1 AND NOT granted"), 60,
             "the statement runs")
        asyncio.get_running_loop().call_soon(holder.rollback)  # The loop runs this when the middleware first waits.

    jobs = []
    with ThreadPoolExecutor(1) as threads, service.engine.connect() as holder:
        holder.execute(text("SELECT pg_advisory_xact_lock(1)"))
        assert re.search("before the response|still open", service.call(handler))
    assert "has ended" in str(jobs[0].exception()) and service.added() == 0


@one_driver
def test_a_background_task_fails_the_call_before_it_runs(service):
    def handler(tasks: BackgroundTasks):
        service.write()
        tasks.add_task(ran.append, True)

    ran = []
    assert "outbox" in service.call(handler) and not ran and service.added() == 0


@drivers(ASYNC[0])
def test_a_swallowed_exception_of_an_asynchronous_session_fails_the_call(service):
    async def handler():
        with contextlib.suppress(ArithmeticError):
            async with service.session() as session, session.begin():
                await session.execute(ADD)
                raise ArithmeticError

    assert "ArithmeticError" in service.call(handler)


@one_driver
def test_a_plain_session_does_not_miss_a_hidden_write(service):
    def handler():
        with service.session() as session, session.begin():
            session.execute(HIDDEN_ADD)
        with Session(service.engine) as plain:
            plain.execute(READ)

    assert "would not see the changes" in service.call(handler)


# --- a service that calls another one


@drivers(BLOCKING[2])
@pytest.mark.parametrize("sql, end, is_kept", [(READ, "close", True), (ADD, "commit", True), (ADD, "close", False),
                                               (READ, "rollback", False), (None, "rollback", False)])
def test_the_rollback_of_a_session_cannot_keep_its_call(service, sql, end, is_kept):
    def serve(ticket):
        with psycopg.connect(host=service.cluster.postgres.folder, user="app", dbname="bank") as connection, \
                service.client.join(ticket) as part:
            part.enlist("bank_pg", connection)
            connection.cursor().execute(str(ADD))
            return part.detach()

    def handler():
        session = service.session()
        session.begin() if sql is None else session.execute(sql)
        with Call("POST", "/") as call:
            call.answered(200, {RECEIPT_HEADER: serve(call.ticket)})
        getattr(session, end)()

    reason = service.call(handler)
    assert not reason if is_kept else "cannot undo the call" in reason
    assert service.added() == (1 + (sql is ADD) if is_kept else 0)
