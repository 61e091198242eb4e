# SPDX-License-Identifier: Apache-2.0
"""Enlisted connections through pgbouncer, which gives each transaction a server's session for its time only.

The bank's load, with several times as many connections as the pooler has sessions, while the application dies or stops.
Then everything must be clean without an operator, and no session may have kept anything of a transaction.
"""
import concurrent.futures
import contextlib
import random

import psycopg
import psycopg2
import pymysql
import pytest

import txcoord
from bank import ACCOUNTS, BALANCE
from cluster import Cluster, poll
from enlisted import EnlistBank, accounts, crash
from pooler import Pooler

pytestmark = [pytest.mark.asan, pytest.mark.damages]

THREADS, SESSIONS = 12, 3


class PooledBank(EnlistBank):
    """Its connections to PostgreSQL lead through a pooler."""

    pooler = None

    def arguments(self, threads):
        arguments, told = super().arguments(threads)
        theirs = self.cluster.postgres.conninfo(self.role)
        return [self.pooler.conninfo(self.role) if one == theirs else one for one in arguments], told


def transfers(bank, pooler, role="app"):
    bank.pooler, bank.role = pooler, role
    bank.start_load()
    bank.await_progress(300)
    bank.stop_load()
    bank.check()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "3s"}) as cluster:
        cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def bank(cluster):
    return PooledBank(cluster, THREADS)


@pytest.fixture(scope="module")
def pooler(cluster):
    pooler = Pooler(cluster, "transaction", SESSIONS)
    yield pooler
    pooler.process.kill()


@pytest.fixture(scope="module")
def own(cluster):
    """A pooler that gives each connection a session of its own."""
    pooler = Pooler(cluster, "session", 3 * THREADS)
    yield pooler
    pooler.process.kill()


def test_shared_sessions(bank, pooler):
    transfers(bank, pooler)


@pytest.mark.slow
def test_sessions_of_their_own(bank, own):
    transfers(bank, own)


def test_no_session_keeps_the_name_or_role_of_a_branch(bank, pooler):
    transfers(bank, pooler, "member")
    with contextlib.ExitStack() as stack:
        cursors = [stack.enter_context(contextlib.closing(psycopg2.connect(pooler.conninfo("member")))).cursor()
                   for _ in range(SESSIONS)]
        for cursor in cursors:  # each in a transaction, which keeps its session
            cursor.execute("SELECT current_setting('role'), starts_with(current_setting('application_name'), 'txc:')")
        found = {cursor.fetchone() for cursor in cursors}
    assert found == {("none", False)}, "roles and names"


@pytest.fixture(scope="module")
def apart():
    """A second cluster and its pooler, because the bank's check allows no other commits."""
    with Cluster() as cluster:
        cluster.start_databases(rows=2)
        accounts(cluster)
        cluster.postgres.psql("-c", "CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED); "
                              "GRANT ALL ON late TO app")
        cluster.start_daemons()
        pooler = Pooler(cluster, "transaction", SESSIONS)
        yield cluster, pooler
        pooler.process.kill()


@contextlib.contextmanager
def last_session(cluster, pooler):
    """A transaction in the pooler's last free session.  Yields its connection, and a function that starts a rival.  The
    rival waits for this session, then needs a row that the transaction has locked in MariaDB, and must commit."""
    def connect():
        return stack.enter_context(contextlib.closing(psycopg.connect(pooler.conninfo("app"), prepare_threshold=None)))

    def write(tx, pg):
        my = stack.enter_context(pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank"))
        for rm, connection in (("bank_pg", pg), ("bank_my", my)):
            tx.enlist(rm, connection)
            connection.cursor().execute("UPDATE acct SET bal = bal WHERE id = 1")

    def start_rival():
        rivals.append(threads.submit(txcoord.run, client, lambda tx: write(tx, connect()), tries=1, timeout=40))
        poll(pooler.has_waiting_client, 20, "the rival waits for a session")

    rivals = []
    with txcoord.Client(cluster.endpoint) as client, contextlib.ExitStack() as stack, \
            concurrent.futures.ThreadPoolExecutor(1) as threads:
        for _ in range(SESSIONS - 1):
            connect().execute("SELECT 1")
        try:
            with client.begin(timeout=20) as tx:
                write(tx, pg := connect())
                yield pg, start_rival
        finally:
            for rival in rivals:
                rival.result()


def test_the_next_user_of_a_session_does_not_hide_a_commit_as_sql(apart):
    with pytest.raises(txcoord.Mixed), last_session(*apart) as (pg, start_rival):
        for sql in b"CLOSE ALL", b"COMMIT":
            pg.pgconn.exec_(sql)
        pg.pgconn.exec_(b"BEGIN")
        start_rival()
        pg.pgconn.exec_(b"DO $$ BEGIN RAISE SQLSTATE '40001'; END $$")


def test_a_commit_does_not_queue_behind_those_that_wait_for_its_lock(apart):
    """The rival gets the last session after the prepare.  The commit must return while the rival still has it."""
    cluster, pooler = apart
    with txcoord.Client(cluster.endpoint) as client, concurrent.futures.ThreadPoolExecutor(1) as threads, \
            contextlib.ExitStack() as stack:
        pg, rival, *idle = (
            stack.enter_context(contextlib.closing(psycopg.connect(pooler.conninfo("app"), prepare_threshold=None)))
            for _ in range(SESSIONS + 1))
        for connection in idle:
            connection.execute("SELECT 1")
        rival.autocommit = True
        with client.begin(recorded=True) as tx:
            tx.enlist("bank_pg", pg)
            pg.execute("UPDATE acct SET bal = bal WHERE id = 1")
            update = threads.submit(rival.execute, "BEGIN; SET LOCAL idle_in_transaction_session_timeout = '20s'; "
                                                   "UPDATE acct SET bal = bal WHERE id = 1")
            poll(pooler.has_waiting_client, 20, "the rival waits for a session")
        update.result()
        rival.execute("COMMIT")


def test_a_rollback_does_not_wait_for_a_second_session(apart):
    with pytest.raises(txcoord.RolledBack) as caught, last_session(*apart) as (pg, start_rival):
        pg.execute("INSERT INTO late VALUES (1), (1)")
        start_rival()
    assert (caught.value.sqlstate, caught.value.retryable) == ("23505", False)


@pytest.mark.slow
def test_the_application_dies_or_stops(bank, pooler):
    bank.pooler, bank.role = pooler, "app"
    for cell in ("kill sent PREPARE TRANSACTION", "kill after XA PREPARE", "stop before PREPARE TRANSACTION"):
        crash(bank, cell, random.Random(1))
        bank.check()
