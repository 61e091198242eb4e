"""Enlisted connections through pgbouncer, which gives each transaction a server's session for its time only.

The bank's load, with several times as many connections as the pooler has sessions, while the application dies or stops.
Then everything must be clean without an operator, and no session may have kept anything of a transaction.
"""
import contextlib
import random

import psycopg2
import pytest

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, poll
from databases import free_port
from enlisted import EnlistBank, accounts, crash
from processes import Process, as_user

pytestmark = pytest.mark.asan

THREADS, SESSIONS = 12, 3


class Pooler:
    """pgbouncer in front of the bank's PostgreSQL."""

    def __init__(self, cluster, mode):
        self.port = free_port()
        postgres = cluster.postgres
        users = cluster.write("users.txt", '"app" ""\n"member" ""\n')
        path = cluster.write(f"pgbouncer-{mode}.ini", f"""[databases]
bank = host={postgres.folder}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {self.port}
unix_socket_dir =
auth_type = trust
auth_file = {users}
pool_mode = {mode}
default_pool_size = {SESSIONS if mode == "transaction" else 3 * THREADS}
ignore_startup_parameters = extra_float_digits
""")
        self.process = Process(["pgbouncer", path], cluster.path(f"pgbouncer-{mode}.log"), **as_user("postgres"))
        poll(lambda: "process up" in cluster.tail(f"pgbouncer-{mode}"), 20, "pgbouncer listens")

    def conninfo(self, user):
        return f"host=127.0.0.1 port={self.port} dbname=bank user={user}"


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
    pooler = Pooler(cluster, "transaction")
    yield pooler
    pooler.process.kill()


@pytest.fixture(scope="module")
def own(cluster):
    """A pooler that gives each connection a session of its own."""
    pooler = Pooler(cluster, "session")
    yield pooler
    pooler.process.kill()


def test_shared_sessions(bank, pooler):
    transfers(bank, pooler)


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


def test_the_application_dies_or_stops(bank, pooler):
    bank.pooler, bank.role = pooler, "app"
    for cell in ("kill sent PREPARE TRANSACTION", "kill after XA PREPARE", "stop before PREPARE TRANSACTION"):
        crash(bank, cell, random.Random(1))
        bank.check()
