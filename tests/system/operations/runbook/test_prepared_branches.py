# SPDX-License-Identifier: Apache-2.0
"""Prepared branches that an administrator ends by hand, that a former installation has left, or that a rollback
overtakes."""
import contextlib
import re
import shutil
import signal
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, balances, poll
from enlisted import accounts
from transfer import prepared
from txcoord import Code

pytestmark = pytest.mark.damages

BALANCE = 1000
CONNECTIONS = 8  # of each agent
TAKE, GIVE = "UPDATE acct SET bal = bal - 1 WHERE id = {}", "UPDATE acct SET bal = bal + 1 WHERE id = {}"
OVERDRAW = f"UPDATE acct SET bal = bal - {2 * BALANCE} WHERE id = {{}}"


@contextlib.contextmanager
def transaction(cluster):
    with txcoord.Client(cluster.endpoint) as client, contextlib.closing(client.begin(timeout=60)) as tx:
        yield tx


def enlist(cluster, tx, rm, sql):
    """Runs the statement on a new connection of the application, and returns this connection."""
    connection = (psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
                  if rm == "bank_pg" else
                  pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank"))
    tx.enlist(rm, connection)
    connection.cursor().execute(sql)
    return connection


def commit(tx):
    """Returns what the application is told."""
    try:
        tx.commit(wait=60)
        return Code.OK
    except txcoord.OutcomeError as error:
        return error.code


@contextlib.contextmanager
def stopped(process):
    process.signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.signal(signal.SIGCONT)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s", "connections": CONNECTIONS, "inquiry": "2s"}) as cluster:
        cluster.start_databases(rows=300, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


# --- an administrator ends a branch against the decision --------------------------------------------------------------


def kill_and_end(server, session, verb):
    server.end_sessions(f"ID = {session}")
    (format_id, size, _, xid), = server.rows("XA RECOVER")
    server.sql(f"XA {verb} '{xid[:int(size)]}', '{xid[int(size):]}', {format_id}")


def commit_prepared(server):
    """PostgreSQL lists a branch while its session is still preparing it, and calls it busy until then."""
    gid = poll(lambda: server.psql("-c", "SELECT gid FROM pg_prepared_xacts"), 30, "PostgreSQL's branch is prepared")
    poll(lambda: not server.rows("SELECT 1 FROM pg_stat_activity WHERE usename = 'app' AND state = 'active'"), 30,
         "its prepare ends")
    server.psql("-c", f"COMMIT PREPARED '{gid}'")


def is_reported_as_torn(cluster, tx, told, account, expected=(BALANCE - 1, BALANCE)):
    """By default, only PostgreSQL has committed."""
    poll(lambda: prepared(cluster) == 0, 30, "nothing is prepared")
    assert balances(cluster, account) == expected, "the transfer is torn"
    assert told == Code.MIXED, f"the application is told MIXED: {told!r}"
    with txcoord.Client(cluster.endpoint) as other:
        later = other.outcome(tx.gtrid, timeout=30)
    assert later == Code.MIXED, f"so is another process: {later!r}"


def test_a_rollback_by_hand_of_an_agents_branch_is_told_mixed(cluster):
    with transaction(cluster) as tx:
        tx.execute("bank_pg", TAKE.format(1), last=True)
        session = tx.execute("bank_my", "SELECT CONNECTION_ID()").scalar()
        tx.execute("bank_my", GIVE.format(1), last=True)
        poll(lambda: prepared(cluster) == 2, 30, "both branches are prepared")
        kill_and_end(cluster.mariadb, session, "ROLLBACK")
        is_reported_as_torn(cluster, tx, commit(tx), 1)


def test_a_rollback_by_hand_of_an_enlisted_branch_is_told_mixed(cluster):
    """The commit waits for the vote of PostgreSQL's agent meanwhile."""
    with transaction(cluster) as tx, ThreadPoolExecutor() as threads:
        tx.execute("bank_pg", TAKE.format(2))
        connection = enlist(cluster, tx, "bank_my", GIVE.format(2))
        with stopped(cluster.processes["agent_pg"]):
            told = threads.submit(commit, tx)
            poll(lambda: tx.gtrid in cluster.txctl("in-doubt", "--older", "0")[1] and cluster.mariadb.prepared(), 30,
                 "MariaDB's branch has voted")
            kill_and_end(cluster.mariadb, connection.thread_id(), "ROLLBACK")
        is_reported_as_torn(cluster, tx, told.result(), 2)


def test_a_commit_by_hand_while_an_agents_branch_fails_is_told_mixed(cluster):
    with transaction(cluster) as tx, ThreadPoolExecutor() as threads:
        connection = enlist(cluster, tx, "bank_pg", TAKE.format(3))
        tx.execute("bank_my", GIVE.format(3))
        with stopped(cluster.processes["agent_my"]):
            told = threads.submit(commit, tx)
            commit_prepared(cluster.postgres)
            cluster.restart("agent_my")
        cluster.wait_ready()
        is_reported_as_torn(cluster, tx, told.result(), 3)
        connection.close()


def test_a_commit_by_hand_while_an_enlisted_branch_fails_is_told_mixed(cluster):
    """PostgreSQL's prepare checks a deferred constraint.  It waits for another session, and fails when that commits."""
    cluster.postgres.psql("-c",
                          "CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED); GRANT ALL ON late TO app")
    with transaction(cluster) as tx, ThreadPoolExecutor() as threads, \
            contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as other:
        other.cursor().execute("INSERT INTO late VALUES (1)")
        connections = enlist(cluster, tx, "bank_my",
                             GIVE.format(4)), enlist(cluster, tx, "bank_pg", "INSERT INTO late VALUES (1)")
        told = threads.submit(commit, tx)
        poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_locks WHERE NOT granted") and cluster.mariadb.prepared(),
             30, "MariaDB's branch is prepared, and PostgreSQL's prepare waits")
        kill_and_end(cluster.mariadb, connections[0].thread_id(), "COMMIT")
        other.commit()
        is_reported_as_torn(cluster, tx, told.result(), 4, expected=(BALANCE, BALANCE + 1))


# --- a rollback overtakes a last statement ----------------------------------------------------------------------------


def overdraw(client, account, slow=False):
    """Starts both statements together.  slow: the one in PostgreSQL fails only after the other has been prepared."""
    client.oneshot([("bank_pg", OVERDRAW.format(account) + (" AND pg_sleep(0.05) IS NOT NULL" if slow else "")),
                    ("bank_my", GIVE.format(account))], parallel=True)


def test_an_overdraft_leaves_nothing_prepared(cluster):
    """Each account is used once, so that no transfer waits for the locks of an earlier one."""
    with txcoord.Client(cluster.endpoint) as client, \
            contextlib.closing(pymysql.connect(unix_socket=cluster.mariadb.socket, user="root")) as observer:
        for account in range(100, 200):
            with pytest.raises(txcoord.RolledBack) as caught:
                overdraw(client, account, slow=account % 10 == 0)
            error = caught.value
            assert "acct_bal_check" in str(error), f"the constraint is the reason: {error}"
            assert observer.cursor().execute("XA RECOVER") == 0, \
                f"nothing is prepared when the application is told: {account}"
    assert cluster.mariadb.sql(f"SELECT count(*) FROM acct WHERE id >= 100 AND bal <> {BALANCE}") == "0", \
        "no money has moved"


def test_overdrafts_do_not_use_up_the_connections(cluster):
    """A branch that stays prepared in MariaDB keeps one of its agent's few connections."""
    with txcoord.Client(cluster.endpoint) as client:
        for account in range(200, 300):
            with pytest.raises(txcoord.Error) as caught:
                overdraw(client, account)
            error = caught.value
            assert "acct_bal_check" in str(error), f"the constraint is the reason: {error}"
        assert cluster.mariadb.prepared() == 0, "no connection still holds an overdraft"
        with client.begin(timeout=60) as tx:
            tx.execute("bank_pg", TAKE.format(5))
            tx.execute("bank_my", GIVE.format(5))
    assert balances(cluster, 5) == (BALANCE - 1, BALANCE + 1), "a transfer commits afterwards"


# --- txcoord is installed anew ----------------------------------------------------------------------------------------


def install_anew(cluster, agents):
    """The coordinator begins with an empty log, and the given agents start anew."""
    for name in ("txcoord", *(f"agent_{kind}" for kind in agents)):
        cluster.processes[name].kill()
    shutil.rmtree(cluster.group.log(1))
    cluster.group.formatted.clear()
    cluster.start_coordinator()
    for kind in agents:
        cluster.start_agent(kind)
    cluster.wait_ready()


def old_branches_are_reported_and_ended(cluster, agents, account):
    """One transfer is committed by the printed commands, and another one is rolled back."""
    verdicts = {}
    with txcoord.Client(cluster.endpoint) as client:
        transfers = [client.begin(timeout=600) for _ in range(2)]
        for row, (tx, verdict) in enumerate(zip(transfers, ("commit", "rollback")), account):
            tx.execute("bank_pg", TAKE.format(row), last=True)
            tx.execute("bank_my", GIVE.format(row), last=True)
            verdicts[tx.gtrid] = verdict
        poll(lambda: prepared(cluster) == 4, 30, "all branches are prepared")
        install_anew(cluster, agents)

        for kind in cluster.agents:
            said = f"bank_{kind} has 2 prepared branches of another cluster"
            problem = said.replace(" has", ": it has")
            poll(lambda problem=problem: problem in cluster.txctl("status", "-v")[1], 30,
                 f"txctl status says: {problem}")
            poll(lambda said=said, kind=kind: said in cluster.tail(f"agent_{kind}", 20), 30,
                 f"the agent's log says: {said}")
        code, said, _ = cluster.txctl("in-doubt")
        commands = re.findall(r"txctl .*(resolve (\S+))", said)
        assert code == 3 and len(commands) == 2, f"in-doubt has a command for each transaction: {code} {said}"
        assert prepared(cluster) == 4, "the new cluster has ended none of them"
        for command, gtrid in commands:
            code, out, err = cluster.txctl("--yes", "--force", *command.split(), verdicts[gtrid])
            assert code == 0, f"{command} succeeds: {out + err}"
    poll(lambda: prepared(cluster) == 0, 30, "nothing is prepared")  # An agent ends a branch after it has answered.
    seen = balances(cluster, account), balances(cluster, account + 1)
    assert seen == ((BALANCE - 1, BALANCE + 1), (BALANCE, BALANCE)), "each transfer has ended as ordered"
    poll(lambda: cluster.txctl("in-doubt", "--older", "0")[0] == 0, 30, "nothing is in doubt")

    cluster.restart("txcoord")  # Each new leader lets the databases check its log against their markers.
    cluster.wait_ready()
    with transaction(cluster) as tx:
        tx.execute("bank_pg", TAKE.format(account))
        tx.execute("bank_my", GIVE.format(account))
        assert commit(tx) == Code.OK, "the new cluster can change the same rows"


def test_a_new_installation_reports_the_branches_of_the_old_one(cluster):
    old_branches_are_reported_and_ended(cluster, cluster.agents, 10)


def test_agents_that_outlive_their_cluster_report_its_branches(cluster):
    """MariaDB's agent still has the sessions that have prepared the branches."""
    old_branches_are_reported_and_ended(cluster, (), 12)
