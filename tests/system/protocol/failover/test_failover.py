# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL fails over while transactions are under way: a standby is promoted that has everything, or that lacks the
last part.

Each case has a standby of its own, made from the server that the case before has left.  No superuser has set PostgreSQL
up.  The operator has accepted asynchronous failovers, so commits are lost here; test_standbys.py has the default.
"""
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from address import Address
from cluster import Cluster, poll
from paths import PYTHONPATH
from transfer import Transfer, balances, prepared, transferred

pytestmark = pytest.mark.damages

SERVERS = 12
MIXED = "some branches are committed, and some are rolled back"
SOCKET = ".s.PGSQL.5432"


class Pair:
    """The primary, behind an address of its own, and its standby, which has another one."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.made = 0
        self.standby = None
        self.standbys = []
        os.mkdir(cluster.path("door"))
        self.door = self.open()
        self.mariadb = Address(cluster.path("mysock"), cluster.mariadb.socket)

    def open(self):
        """The address of the server that is the primary now."""
        return Address(self.cluster.path(f"door/{SOCKET}"), f"{self.cluster.postgres.folder}/{SOCKET}")

    def conninfo(self):
        folders = [self.cluster.path("door"), *(self.cluster.path(f"pg{number}") for number in range(1, SERVERS))]
        return f"host={','.join(folders)} user=txagent dbname=bank target_session_attrs=read-write"

    def follow(self, synchronous=False):
        """The standby of a new case."""
        self.door = self.door or self.open()
        end_agent_sessions(self.cluster.postgres)  # they go through that address from now on
        self.made += 1
        self.standby = self.cluster.postgres.replica(self.cluster.path(f"pg{self.made}"), synchronous)
        self.standbys.append(self.standby)

    def cut(self):
        """The standby has all that there is now, and gets nothing more."""
        self.cluster.postgres.await_replicas()
        self.cluster.postgres.hold_replicas()

    def fail_over(self, planned=False):
        """The primary goes, by a clean stop or as if its machine died; the standby takes its place."""
        (self.cluster.postgres.stop if planned else self.cluster.postgres.kill)()
        self.door.close()
        self.door = None
        self.standby.promote()
        self.cluster.postgres = self.standby


def end_agent_sessions(server):
    for role in ("txagent", "txagent_recovery"):
        server.end_sessions(role)


def agent_says(cluster, *texts):
    log = cluster.tail("agent_pg", 100000)
    return all(text in log for text in texts)


def serves(cluster):
    """Transfers commit again, in both databases."""
    def commits():
        return cluster.txsql("\\begin", "@bank_pg UPDATE acct SET bal = bal WHERE id = 3;",
                             "@bank_my UPDATE acct SET bal = bal WHERE id = 3;", "\\commit")[0] == 0
    poll(commits, 30, "transfers commit again")
    before = balances(cluster)
    code, text = Transfer(cluster, "2pc").outcome()
    assert code == 0 and balances(cluster) == transferred(before), f"a transfer commits: {text}"


def commit(cluster):
    transfer = Transfer(cluster, "2pc")
    assert transfer.outcome()[0] == 0, "it commits"
    return transfer.gtrid


def nothing_is_left(cluster):
    poll(lambda: prepared(cluster) == 0, 30, "nothing is prepared any more")
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt", "--older", "0")[1], 30, "nothing is in doubt")


@pytest.fixture(scope="module")
def pair():
    settings = {"connections": 8, "lease": "10s", "mariadb": ["--log-bin", "--binlog-format=ROW", "--server-id=1"],
                "managed": True, "early_prepare": True, "accept_pg": ["asynchronous_failover"]}
    with Cluster(settings=settings) as cluster:
        cluster.start_databases(rows=10, balance=100000)
        pair = Pair(cluster)
        rms = cluster.agent_config("pg").split("\nrm\n")[1]
        cluster.sections["pg"] = rms.replace(cluster.postgres.conninfo("txagent"), pair.conninfo())
        rms = cluster.agent_config("my").split("\nrm\n")[1]
        cluster.sections["my"] = rms.replace(cluster.mariadb.socket, cluster.path("mysock"))
        cluster.start_daemons()
        try:
            yield pair
        finally:
            for standby in pair.standbys:
                standby.kill()


@pytest.fixture(scope="module")
def cluster(pair):
    return pair.cluster


# --- an application that prepares, and dies with its agent


def die_behind_the_last_statement(cluster):
    program = os.path.join(os.path.dirname(__file__), "prepare_and_wait.py")
    child = subprocess.Popen([sys.executable, program, cluster.endpoint], text=True, stdout=subprocess.PIPE,
                             env=cluster.environment() | {"PYTHONPATH": PYTHONPATH})
    assert child.stdout.readline(), "both statements have run"
    poll(lambda: prepared(cluster) == 2, 30, "it is prepared")
    child.kill()
    child.communicate()
    for kind in ("pg", "my"):
        cluster.processes[f"agent_{kind}"].kill()
    # No agent asks before the session is closed, so nothing goes on record for the transaction.
    poll(lambda: cluster.group.status(1).get("sessions") == 0, 60, "its session is closed")
    for kind in ("pg", "my"):
        cluster.start_agent(kind)


def connect_to_postgres(pair):
    return psycopg2.connect(pair.conninfo(), connection_factory=txcoord.psycopg2.Connection)


def move_enlisted(cluster, pair):
    """A transfer whose branch in PostgreSQL runs on a connection of the application's own."""
    with txcoord.Client(cluster.endpoint) as client, contextlib.closing(connect_to_postgres(pair)) as bank:
        with client.begin() as tx:
            tx.enlist("bank_pg", bank)
            bank.cursor().execute("UPDATE acct SET bal = bal - 5 WHERE id = 4")
            tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 4")


def begin_enlisted(client, postgres, mariadb):
    """A transfer on two connections of the application's own, up to its commit."""
    tx = client.begin(timeout=60)
    tx.enlist("bank_pg", postgres)
    tx.enlist("bank_my", mariadb)
    postgres.cursor().execute("UPDATE acct SET bal = bal - 5 WHERE id = 1")
    mariadb.cursor().execute("UPDATE acct SET bal = bal + 5 WHERE id = 1")
    return tx


# --- cases


@pytest.mark.slow
def test_a_planned_failover_leaves_everything_as_it_was(cluster, pair):
    pair.follow()
    serves(cluster)
    move_enlisted(cluster, pair)
    pair.fail_over(planned=True)
    serves(cluster)
    die_behind_the_last_statement(cluster)
    nothing_is_left(cluster)
    assert lost(cluster) == set(), "nothing is lost"


def test_a_commit_that_the_standby_has_is_no_hazard(cluster, pair):
    """The primary has committed the branch, and dies before it can say so."""
    pair.follow(synchronous=True)
    serves(cluster)
    before = balances(cluster)
    pair.door.swallow = b"COMMIT PREPARED"
    transfer = Transfer(cluster, "2pc")
    poll(lambda: pair.door.swallowed and cluster.postgres.prepared() == 0, 30, "the branch is committed")
    pair.fail_over()
    code, text = transfer.outcome()
    assert code == 0 and "committed" in text, f"told committed: {text}"
    assert balances(cluster) == transferred(before), "both sides"
    nothing_is_left(cluster)


def test_a_commit_that_the_standby_lacks_is_done_there(cluster, pair):
    """It has the prepared branch only; the application was told that it is committed."""
    pair.follow()
    serves(cluster)
    before = balances(cluster)
    pair.door.watch = (b"COMMIT PREPARED", pair.cut)
    code, text = Transfer(cluster, "2pc").outcome()
    assert code == 0 and balances(cluster) == transferred(before), f"told committed: {text}"
    cluster.processes["agent_pg"].signal(signal.SIGSTOP)
    pair.fail_over()
    assert cluster.postgres.prepared() == 1, "the standby has it prepared"
    cluster.processes["agent_pg"].signal(signal.SIGCONT)
    poll(lambda: balances(cluster) == transferred(before), 30, "it is committed there, too")
    nothing_is_left(cluster)
    assert lost(cluster) == set(), "nothing is lost"


def test_a_part_that_is_lost_is_told(cluster, pair):
    """The standby has nothing of a transaction whose commit is under way."""
    pair.follow()
    serves(cluster)
    pair.cut()
    before = balances(cluster)
    pair.door.swallow = b"COMMIT PREPARED"
    transfer = Transfer(cluster, "2pc")
    poll(lambda: pair.door.swallowed and cluster.postgres.prepared() == 0, 30, "the branch is committed")
    pair.fail_over()
    code, text = transfer.outcome()
    assert code != 0 and MIXED in text, f"told so: {text}"
    assert balances(cluster) == (before[0], before[1] + 5), "one side only"
    poll(lambda: lost(cluster) == {transfer.gtrid}, 30, "it is named")
    nothing_is_left(cluster)


def test_lost_commits_are_named(cluster, pair):
    """They were committed, and all was told, before the primary died."""
    pair.follow()
    serves(cluster)
    known = lost(cluster)
    pair.cut()
    transfers = [Transfer(cluster, "2pc") for _ in range(3)]
    assert all(transfer.outcome()[0] == 0 for transfer in transfers), "committed"
    pair.fail_over()
    expected = known | {transfer.gtrid for transfer in transfers}
    poll(lambda: lost(cluster) == expected, 30, "they are named")
    poll(lambda: agent_says(cluster, f"lacks {len(expected)} committed transactions"), 30, "the agent's log says so")
    cluster.processes["agent_pg"].kill()
    cluster.start_agent("pg")
    cluster.wait_ready()
    assert lost(cluster) == expected, "still after a restart"
    serves(cluster)


def test_what_the_old_primary_has_is_not_called_lost(cluster, pair):
    """The promoted standby lacks commits, so the old primary is put back in its place; then it is the other way
    round."""
    pair.follow()
    serves(cluster)
    pair.cut()
    at_old = {commit(cluster) for _ in range(2)}
    old = cluster.postgres
    pair.fail_over()
    poll(lambda: lost(cluster) >= at_old, 30, "the standby lacks them")
    serves(cluster)
    at_new = commit(cluster)
    cluster.postgres.kill()
    old.start()
    cluster.postgres = old
    pair.door = pair.open()
    poll(lambda: at_new in lost(cluster), 30, "the old primary lacks what came later")
    assert not lost(cluster) & at_old, f"it has the others: {lost(cluster)}"
    cluster.processes["agent_pg"].kill()
    cluster.start_agent("pg")
    cluster.wait_ready()
    assert at_new in lost(cluster) and not lost(cluster) & at_old, f"still after a restart: {lost(cluster)}"


# --- an earlier state of the same server is put back

def save(server):
    """A consistent copy of its data, as it is now."""
    server.stop()
    subprocess.run(["cp", "-a", server.data, f"{server.data}.saved"], check=True)
    server.start()


def put_back(server):
    server.kill()
    shutil.rmtree(server.data)
    os.rename(f"{server.data}.saved", server.data)
    server.start()


@pytest.mark.slow
def test_commits_behind_a_backup_are_named(cluster, pair):
    pair.follow()
    save(cluster.postgres)
    serves(cluster)
    behind = {commit(cluster) for _ in range(3)}
    pair.standby.kill()
    put_back(cluster.postgres)
    poll(lambda: behind <= lost(cluster), 30, "they are named")
    serves(cluster)


@pytest.mark.slow
def test_commits_behind_a_dump_are_named(cluster, pair):
    """It is restored into another database of the same server, which then gets the name of the first one."""
    pair.follow()
    serves(cluster)
    known = lost(cluster)
    server, dump = cluster.postgres, cluster.path("dump")
    subprocess.run([f"{server.bin}/pg_dump", "-f", dump, server.conninfo()], check=True)
    behind = {commit(cluster) for _ in range(2)}
    server.psql("-c", "CREATE DATABASE restored", "-c", "CHECKPOINT", database="postgres")
    server.psql("-f", dump, database="restored")
    server.psql("-c", "ALTER DATABASE bank ALLOW_CONNECTIONS false", database="postgres")
    end_agent_sessions(server)
    server.psql("-c", "ALTER DATABASE bank RENAME TO replaced", "-c", "ALTER DATABASE restored RENAME TO bank",
                database="postgres")
    poll(lambda: lost(cluster) == known | behind, 30, "they are named")
    serves(cluster)


def test_a_commit_behind_a_backup_of_mariadb_is_not_taken_for_done(cluster, pair):
    """The server has committed the branch, and is replaced by its backup before it can say so."""
    save(cluster.mariadb)
    serves(cluster)
    before = balances(cluster)
    pair.mariadb.swallow = b"XA COMMIT"
    transfer = Transfer(cluster, "2pc")
    poll(lambda: pair.mariadb.swallowed and balances(cluster) == transferred(before), 30, "the branch is committed")
    put_back(cluster.mariadb)
    pair.mariadb.move(cluster.mariadb.socket)
    code, text = transfer.outcome()
    assert code != 0 and MIXED in text, f"told so: {text}"
    poll(lambda: transfer.gtrid in lost(cluster, "bank_my"), 30, "it is named")
    code, out, err = cluster.txctl("--yes", "--timeout", "30s", "lost", "bank_my", "repaired")
    assert code == 0 and out.splitlines()[1].startswith("0 "), f"until an operator has repaired it: {out + err}"
    serves(cluster)


def test_a_planned_switchover_of_mariadb_takes_prepared_branches_along(cluster, pair):
    """The old primary lives on, read-only, and so do the agent's connections to it; only new ones lead to the
    replica."""
    primary = cluster.mariadb
    replica = primary.replica(cluster.path("my2"))
    cluster.others += [primary, replica]
    serves(cluster)
    before = balances(cluster)
    with txcoord.Client(cluster.endpoint) as client, client.begin(timeout=60) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1", last=True)
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1", last=True)
        primary.sql("SET GLOBAL read_only = 1")
        primary.await_replica(replica)
        replica.promote()
        pair.mariadb.target = replica.socket
        cluster.mariadb = replica
        with contextlib.suppress(txcoord.OutcomeError):  # the balances tell
            tx.commit()
    assert balances(cluster) == transferred(before), "both sides"
    nothing_is_left(cluster)
    serves(cluster)


def test_an_enlisted_branch_that_the_replica_of_mariadb_lacks_is_told(cluster, pair):
    """The application has prepared it, and the primary dies before it hears XA COMMIT."""
    primary = cluster.mariadb
    replica = primary.replica(cluster.path("my3"))
    cluster.others += [primary, replica]
    serves(cluster)
    primary.await_replica(replica)
    replica.hold()
    before = balances(cluster)

    def fail_over():
        primary.kill()
        replica.promote()
        cluster.mariadb = replica
        pair.mariadb.move(replica.socket)

    with txcoord.Client(cluster.endpoint) as client, contextlib.closing(connect_to_postgres(pair)) as postgres, \
            pymysql.connect(unix_socket=pair.mariadb.path, user="txagent", database="bank") as mariadb:
        tx = begin_enlisted(client, postgres, mariadb)
        pair.mariadb.watch = (b"XA COMMIT", fail_over)
        with pytest.raises(txcoord.OutcomeError) as caught:
            tx.commit()
        error = caught.value
        assert error.code == txcoord.Code.MIXED, f"told so: {error}"
    assert balances(cluster) == (before[0] - 5, before[1]), "one side only"
    poll(lambda: lost(cluster, "bank_my") == {tx.gtrid}, 30, "it is named")
    serves(cluster)


@pytest.mark.slow
def test_no_connection_keeps_a_branch_that_a_read_only_mariadb_cannot_end(cluster, pair):
    """A switchover begins while the branch is open.  The server then refuses even XA ROLLBACK."""
    serves(cluster)
    before = balances(cluster)
    with txcoord.Client(cluster.endpoint) as client, contextlib.closing(connect_to_postgres(pair)) as postgres, \
            pymysql.connect(unix_socket=pair.mariadb.path, user="txagent", database="bank") as mariadb:
        tx = begin_enlisted(client, postgres, mariadb)
        cluster.mariadb.sql("SET GLOBAL read_only = 1")
        try:
            tx.rollback()
        finally:
            cluster.mariadb.sql("SET GLOBAL read_only = 0")
        with contextlib.closing(client.begin()) as again:
            with pytest.raises(txcoord.Error) as caught:
                again.enlist("bank_my", mariadb)
            error = caught.value
        assert error.retryable and "lost" in error.text, f"the program may try again on a new connection: {error}"
    assert balances(cluster) == before, "nothing has moved"
    cluster.processes["agent_my"].kill()  # it may be about to give up its database
    cluster.start_agent("my")
    cluster.wait_ready()
    serves(cluster)


def lost(cluster, rm="bank_pg"):
    """The transactions that txctl lost names, as soon as the agent serves the database and has compared it with the
    log."""
    def complete():
        code, out, _ = cluster.txctl("--json", "lost", rm)
        answer = json.loads(out) if code in (0, 3) else {}
        return answer.get("served") and not answer["looking"] and answer

    return {one["gtrid"] for one in poll(complete, 60, f"txctl lost has a complete list for {rm}")["lost"]}
