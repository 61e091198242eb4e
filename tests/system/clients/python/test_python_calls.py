# SPDX-License-Identifier: Apache-2.0
"""Callers of services: their savepoints with each driver and framework, and calls from other threads.

The called service runs in this process, and adds 1 to the account 2 in PostgreSQL.
"""
import asyncio
import contextlib
import contextvars
import functools
import http.server
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import httpx
import psycopg
import pytest
import sqlalchemy
from sqlalchemy import text

import txcoord
from cluster import Cluster, balances, poll
from enlisted import accounts
from python_ways import WAYS, in_way, now
from txcoord.httpx import AsyncTransport, Transport
from txcoord.propagation import RECEIPT_HEADER, TICKET_HEADER, Call
from txcoord.sqlalchemy import GlobalSession

ADD = "UPDATE acct SET bal = bal + 1 WHERE id = {}"
REMEDY = "call the service outside of the savepoint"


class Mine(Exception):
    pass


class Bank:
    def __init__(self, cluster, client):
        self.cluster, self.client = cluster, client
        self.pg = {"host": cluster.postgres.folder, "port": int(os.environ.get("PGPORT", 5432))}
        self.engine = sqlalchemy.create_engine(f"mysql+pymysql://app@/bank?unix_socket={cluster.mariadb.socket}")

    def serve(self, ticket):
        """Returns the receipt."""
        def work():
            with psycopg.connect(**self.pg, user="app", dbname="bank") as connection, self.client.join(ticket) as part:
                part.enlist("bank_pg", connection)
                connection.execute(ADD.format(2))
                return part.detach()

        return contextvars.Context().run(work)

    def call(self, **within):
        with Call("POST", "http://service", **within) as call:
            call.answered(200, {RECEIPT_HEADER: self.serve(call.ticket)})

    def session(self):
        return GlobalSession(self.engine, engines={self.engine: "bank_my"}, client=self.client)

    @contextlib.contextmanager
    def adds(self, by_service):
        before = balances(self.cluster, 2)[0]
        yield
        poll(lambda: not self.cluster.postgres.prepared(), 60, "nothing is prepared")
        assert balances(self.cluster, 2)[0] == before + by_service


@pytest.fixture(scope="module")
def bank():
    with Cluster(agents=("both",), settings={"scan": "300ms"}) as cluster:
        cluster.start_databases(rows=3)
        accounts(cluster)
        cluster.start_daemons()
        with txcoord.Client(cluster.endpoint) as client:
            yield Bank(cluster, client)


# --- savepoints


def in_ways(*names):
    """The case gets a function that runs work(pg, my, call) in one try."""
    def decorate(case):
        @pytest.mark.parametrize("name", names or WAYS)
        def test(bank, name, monkeypatch):
            def note_transaction(*arguments, **options):
                begun.append(begin(*arguments, **options))
                return begun[-1]

            def run(way, work):
                way.run(lambda pg, my: work(pg, my, lambda: bank.call(within=begun[-1])), tries=1,
                        independent_calls=True)

            begun, begin = [], txcoord.Client.begin
            monkeypatch.setattr(txcoord.Client, "begin", note_transaction)
            in_way(name, bank.client, bank.cluster.endpoint, bank.pg, bank.cluster.mariadb.socket,
                   lambda way: case(bank, functools.partial(run, way)))
        return test
    return decorate


@in_ways()
def test_a_swallowed_exception_cannot_keep_the_call_of_its_savepoint(bank, run):
    def work(database, pg, my, call):
        with contextlib.suppress(Mine), (pg, my)[database].savepoint():
            call()
            raise Mine

    for database in range(2):
        with bank.adds(0), pytest.raises(txcoord.RolledBack, match=REMEDY):
            run(functools.partial(work, database))


@in_ways()
def test_an_exception_that_ends_the_whole_transaction_stays_as_it_is(bank, run):
    def work(pg, _my, call):
        with pg.savepoint():
            pg.execute(ADD.format(1))
            call()
            raise Mine

    with bank.adds(0), pytest.raises(Mine):
        run(work)


@in_ways()
def test_a_rollback_as_sql_is_refused(bank, run):
    def work(database, pg, my, call):
        (pg, my)[database].execute("SAVEPOINT a")
        call()
        with contextlib.suppress(txcoord.Error):
            (pg, my)[database].execute("/* undo */ rollback to a")

    for database in range(2):
        with bank.adds(0), pytest.raises(txcoord.RolledBack, match=REMEDY):
            run(functools.partial(work, database))


@in_ways()
def test_a_savepoint_after_a_call_is_harmless(bank, run):
    def work(pg, my, call):
        call()
        for database in pg, my:
            with contextlib.suppress(Mine), database.savepoint():
                database.execute(ADD.format(1))
                raise Mine

    with bank.adds(1):
        run(work)


@in_ways("psycopg2", "psycopg", "asyncpg")
def test_a_savepoint_that_has_failed_does_not_hide_an_older_one(bank, run):
    def work(pg, _my, call):
        pg.execute("SAVEPOINT a")
        call()
        for sql in "SELECT 1 / 0", "SAVEPOINT a", "ROLLBACK TO a":
            with contextlib.suppress(Exception):
                pg.execute(sql)

    with bank.adds(0), pytest.raises(txcoord.RolledBack, match=REMEDY):
        run(work)


@in_ways("psycopg", "async_psycopg", "asyncpg")
def test_the_drivers_own_transaction_is_a_savepoint(bank, run):
    def work(is_inside, pg, _my, call):
        block = pg.driver.transaction()
        enter, leave = (getattr(block, f"__a{name}__", None) or getattr(block, f"__{name}__")
                        for name in ("enter", "exit"))
        for step in (enter, call) if is_inside else (call, enter):
            now(step())
        with contextlib.suppress(txcoord.Error):
            now(leave(Mine, Mine(), None))

    with bank.adds(1):
        run(functools.partial(work, False))
    with bank.adds(0), pytest.raises(txcoord.RolledBack, match=REMEDY):
        run(functools.partial(work, True))


def test_a_session_raises_the_refusal_at_once_but_can_always_roll_back_whole(bank):
    with bank.adds(0), bank.session() as session:
        nested = session.begin_nested()
        bank.call()
        pytest.raises(txcoord.Error, nested.rollback).match(REMEDY)
        pytest.raises(txcoord.RolledBack, session.commit).match(REMEDY)
        session.rollback()

        for end in session.rollback, session.close:
            session.begin_nested()
            session.execute(text(ADD.format(1)))
            bank.call()
            end()
            assert not session.in_transaction()


# --- other threads


@pytest.mark.parametrize("is_named", [False, True])
def test_a_job_of_a_pool_calls_in_the_transaction_of_its_block(bank, is_named):
    with ThreadPoolExecutor(1) as threads, bank.session() as session:
        for _ in range(2):
            with bank.adds(1), session.begin():
                threads.submit(bank.call, **{"within": session} if is_named else {}).result()


@pytest.mark.parametrize("then", ["nothing", "reads", "begins", "closes"])
@pytest.mark.parametrize("is_named", [False, True])
def test_a_job_that_is_too_late_for_its_block_fails(bank, is_named, then):
    def job():
        assert has_committed.wait(60)
        bank.call(**{"within": session} if is_named else {})

    has_committed = threading.Event()
    with bank.adds(0), ThreadPoolExecutor(1) as threads, bank.session() as session:
        with session.begin():
            late = threads.submit(job)
        {"nothing": bool, "reads": session.connection, "begins": session.begin, "closes": session.close}[then]()
        has_committed.set()
        pytest.raises(txcoord.Error, late.result).match("ended.*before the commit")
        session.commit()


@pytest.mark.parametrize("reads", [False, True])
def test_a_thread_without_a_context_cannot_call_for_a_session_that_has_committed(bank, reads):
    with bank.adds(0), bank.session() as session:
        session.connection()
        session.commit()
        if reads:
            session.connection()
        pytest.raises(txcoord.Error, contextvars.Context().run, bank.call, within=session).match("has ended")


def test_a_call_can_begin_the_first_transaction_of_a_session(bank):
    with bank.adds(1), bank.session() as session:
        bank.call(within=session)
        session.commit()


def test_a_call_inside_of_alone_gets_no_ticket(bank):
    with bank.session() as session, session.begin(), txcoord.alone():
        assert Call("POST", "http://service").headers == {}


# --- httpx


@pytest.fixture
def service(bank):
    """The first response breaks off in its body."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            requests.append(self.headers)
            self.send_response_only(200)
            with bank.client.join(self.headers[TICKET_HEADER]) as part:
                self.send_header(RECEIPT_HEADER, part.detach())
            self.send_header("Content-Length", "4")
            self.end_headers()
            self.wfile.write(b"done" if len(requests) > 1 else b"do")

    requests = []
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}", requests
        server.shutdown()


@pytest.mark.parametrize("is_async", [False, True])
def test_a_response_that_breaks_off_can_be_repeated(bank, service, is_async):
    async def post_async():
        async with httpx.AsyncClient(transport=AsyncTransport(url, verify=False)) as client:
            return await client.post(url, headers=headers)

    def post():
        with httpx.Client(transport=Transport(url, verify=False)) as client:
            return asyncio.run(post_async()) if is_async else client.post(url, headers=headers)

    (url, requests), headers = service, {"Txcoord-Call": "charge", "Txcoord-Optional": "false"}
    with bank.session() as session, session.begin():
        pytest.raises(httpx.RemoteProtocolError, post)
        response = post()
    assert response.text == "done" and RECEIPT_HEADER not in response.headers
    assert [name for name in requests[1] if name.startswith("Txcoord")] == [TICKET_HEADER]
