# SPDX-License-Identifier: Apache-2.0
"""txc_tx_snapshot on real databases, through the program reader.c."""
import contextlib
import json
import signal
import subprocess

import psycopg2
import pymysql
import pytest

from cluster import Cluster, balances, poll

pytestmark = pytest.mark.asan

BALANCE, ACCOUNTS = 10000, 20
RMS = ["bank_pg", "bank_my"]
POSTGRESQL, MARIADB = 1, 2  # txc_server_t
PATIENCE_MS = 120000


class Program:
    """A process with one transaction at a time.  A call returns the values of its answer."""

    def __init__(self, child):
        self.child, self.answer = child, None

    def send(self, call, **arguments):
        print(json.dumps({"call": call, **arguments}), file=self.child.stdin, flush=True)

    def receive(self, code="TXC_OK"):
        self.answer = json.loads(self.child.stdout.readline())
        assert code in (None, self.answer["code"]), self.answer
        return self.answer["values"]

    def call(self, call, code="TXC_OK", **arguments):
        self.send(call, **arguments)
        return self.receive(code)

    def snapshot(self, code="TXC_OK", **options):
        return self.call("snapshot", code, **{"wait_ms": PATIENCE_MS, **options})

    def balances(self, account):
        sql = f"SELECT bal FROM acct WHERE id = {account}"
        return tuple(int(self.call("exec", rm=rm, sql=sql)[0]) for rm in RMS)

    def prepare_transfer(self, account):
        self.call("begin")
        for rm, amount in zip(RMS, (-5, 5)):
            self.call("exec", rm=rm, sql=f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}", last=1)

    def transfer(self, account):
        self.prepare_transfer(account)
        self.call("commit")


def moved(times):
    return BALANCE - 5 * times, BALANCE + 5 * times


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s", "lock_timeout": "120s"}) as cluster:
        cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
        cluster.start_daemons()
        yield cluster


def program(cluster):
    with subprocess.Popen([f"{cluster.build}/tests/system/protocol/transactions/reader", cluster.endpoint], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=cluster.environment()) as child:
        try:
            started = Program(child)
            started.call("begin")
            yield started
            child.stdin.close()
            assert child.wait(120) == 0
        finally:
            child.kill()


reader = pytest.fixture(name="reader")(program)
writer = pytest.fixture(name="writer")(program)


def mariadb(cluster, user):
    return contextlib.closing(pymysql.connect(unix_socket=cluster.mariadb.socket, user=user, database="bank",
                                              autocommit=True))


@contextlib.contextmanager
def half_a_transfer(cluster, writer, account):
    """PostgreSQL has committed a transfer, and MariaDB does so only after the block."""
    writer.call("begin")
    writer.snapshot()  # An agent that scans for the first time would refuse readers until the transfer has ended.
    writer.prepare_transfer(account)
    with mariadb(cluster, "root") as connection:
        connection.cursor().execute("FLUSH TABLES WITH READ LOCK")
        writer.call("commit_start")
        writer.call("poll", "TXC_PENDING")
        poll(lambda: balances(cluster, account) == (BALANCE - 5, BALANCE), 120, "PostgreSQL has committed")
        yield
    writer.call("commit")


def wait_for_readers(cluster, n):
    poll(lambda: cluster.group.status(1).get("snapshots", {}).get("readers") == n, 120, f"the leader has {n} readers")


def test_a_snapshot_has_earlier_commits_and_no_later_one(cluster, reader, writer):
    writer.transfer(1)
    assert sorted(reader.snapshot()) == sorted(RMS)
    writer.transfer(1)
    assert reader.balances(1) == moved(1) and balances(cluster, 1) == moved(2)
    assert reader.call("position", rm="bank_pg") == []
    reader.call("commit")


def test_a_snapshot_waits_for_the_other_half_of_a_transfer(cluster, reader, writer):
    with half_a_transfer(cluster, writer, 2):
        assert sum(reader.balances(2)) != 2 * BALANCE
        reader.call("begin")
        reader.send("snapshot", wait_ms=PATIENCE_MS)
        wait_for_readers(cluster, 1)
    reader.receive()
    assert reader.balances(2) == moved(1)


def test_a_commit_during_the_callers_snapshots_makes_them_begin_again(cluster, reader, writer):
    def begin(cursor, rm, server):
        for sql in ["ROLLBACK", *reader.call("sql", rm=rm, server=server)]:
            cursor.execute(sql)
        assert cursor.fetchone() == (1,)

    def balance(cursor):
        cursor.execute("SELECT bal FROM acct WHERE id = 3")
        return cursor.fetchone()[0]

    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as pg, mariadb(cluster, "txagent") as my:
        pg.autocommit = True
        cursors = pg.cursor(), my.cursor()
        for is_disturbed in True, False:
            reader.snapshot("TXC_PENDING", during=1)
            begin(cursors[0], "bank_pg", POSTGRESQL)
            if is_disturbed:
                writer.transfer(3)
            begin(cursors[1], "bank_my", MARIADB)
            assert (sum(map(balance, cursors)) != 2 * BALANCE) == is_disturbed
        reader.snapshot(during=1)
        writer.transfer(3)
        assert tuple(map(balance, cursors)) == reader.balances(3) == moved(1)


def test_each_database_has_its_position(reader):
    reader.snapshot(positions=1)
    assert reader.call("position", rm="bank_pg")[:2] == ["postgresql", "bank"]
    assert reader.call("position", rm="bank_my")[1] == "bank"
    assert reader.call("position", rm="nobody") == []


def test_another_thread_cancels_the_wait(cluster, reader, writer):
    with half_a_transfer(cluster, writer, 4):
        reader.send("snapshot", wait_ms=PATIENCE_MS)
        wait_for_readers(cluster, 1)
        reader.child.send_signal(signal.SIGUSR1)
        reader.receive("TXC_ECANCELED")
        assert "canceled" in reader.answer["text"]
        wait_for_readers(cluster, 0)
    reader.call("commit", "TXC_ROLLED_BACK")


def test_a_child_process_leaves_the_snapshot_alone(reader):
    reader.snapshot(positions=1)
    reader.call("fork", "TXC_EFORKED")
    assert reader.balances(5) == moved(0)
    reader.call("commit_start")
    reader.call("commit")


def test_a_time_out_names_the_silent_agent(cluster, reader):
    agent = cluster.processes["agent_my"]
    agent.signal(signal.SIGSTOP)
    try:
        reader.snapshot("TXC_ETIMEDOUT", rms="bank_my", wait_ms=200)
    finally:
        agent.signal(signal.SIGCONT)
    assert reader.answer["text"].startswith('no snapshot within 200 ms: the agent of "bank_my" has not answered')
    assert not reader.answer["retryable"]


@pytest.mark.parametrize("rm", RMS)
def test_a_write_is_refused_for_good(cluster, reader, rm):
    reader.snapshot()
    reader.call("exec", "TXC_EREFUSED", rm=rm, sql="UPDATE acct SET bal = 0 WHERE id = 6", last=1)
    assert not reader.answer["retryable"]
    reader.call("commit", "TXC_ROLLED_BACK")
    assert not reader.answer["retryable"] and balances(cluster, 6) == moved(0)


def test_misuse(reader):
    reader.call("sql", "TXC_EPROTO", rm="bank_pg", server=POSTGRESQL)
    reader.snapshot("TXC_PENDING", rms="bank_pg", during=1)
    reader.call("sql", "TXC_ENORM", rm="bank_my", server=MARIADB)
    reader.call("sql", "TXC_EINVAL", rm="bank_pg", server=0)
    reader.call("commit", "TXC_ROLLED_BACK")
    for begin, snapshot, code in [({"isolation": 3}, {}, "TXC_EINVAL"),
                                  ({}, {"pause_ms": 2001}, "TXC_EINVAL"), ({}, {"rms": "nobody"}, "TXC_ENORM")]:
        reader.call("begin", **begin)
        reader.snapshot(code, **snapshot)
        reader.call("commit", "TXC_ROLLED_BACK")
    reader.call("begin", batch=1)
    reader.snapshot("TXC_EPROTO")
    reader.call("begin", isolation=2)
    reader.snapshot()
    reader.call("oneshot", "TXC_EPROTO")


def test_the_example_prints_the_total(cluster):
    total = sum(int(server.rows("SELECT SUM(bal) FROM acct")[0][0]) for server in (cluster.postgres, cluster.mariadb))
    assert cluster.tool("doc/examples/snapshot", cluster.endpoint)[:2] == (0, f"total: {total}\n")


def test_a_killed_agent_fails_its_readers_and_serves_new_ones(cluster, reader, writer):
    reader.snapshot()
    cluster.restart("agent_pg")
    cluster.wait_ready()
    reader.call("exec", None, rm="bank_pg", sql="SELECT 1")
    assert reader.answer["retryable"], reader.answer

    reader.call("begin")
    with half_a_transfer(cluster, writer, 7):
        reader.send("snapshot", wait_ms=PATIENCE_MS)
        wait_for_readers(cluster, 1)
        cluster.restart("agent_pg")
    reader.receive(None)
    assert reader.answer["retryable"], reader.answer
    cluster.wait_ready()
    reader.call("begin")
    reader.snapshot()
    assert reader.balances(7) == moved(1)
