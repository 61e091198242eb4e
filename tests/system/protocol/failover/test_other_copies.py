# SPDX-License-Identifier: Apache-2.0
"""Databases that are not the ones they are taken for: connections enlisted under another's name, and a server that
another one has replaced behind its address.
"""
import contextlib
import functools

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from address import Address
from cluster import Cluster, Failure, poll
from databases import twin
from txcoord import Code

pytestmark = pytest.mark.damages

TAKE, GIVE = "UPDATE acct SET bal = bal - 5 WHERE id = 1", "UPDATE acct SET bal = bal + 5 WHERE id = 1"


def refused(code, text, function, *arguments):
    """The call must raise an error with this code and text."""
    try:
        function(*arguments)
    except txcoord.Error as error:
        assert error.code == code and text in str(error), f"which error: {error}"
        return
    raise Failure("it was not refused")


def balance(server, account=1):
    return int(server.sql(f"SELECT bal FROM acct WHERE id = {account}"))


def postgres_balance(cluster, account=1):
    return int(cluster.postgres.psql("-c", f"SELECT bal FROM acct WHERE id = {account}"))


def nothing_is_open(cluster, server):
    assert cluster.postgres.prepared() + server.prepared() == 0, "nothing is prepared"


@pytest.fixture(scope="module")
def cluster():
    """The servers that take turns lack each other's commits, which the operator has accepted."""
    with Cluster(settings={"lease": "60s", "connections": 4, "accept_my": ["asynchronous_failover"]}) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def server(cluster):
    server = prepare(cluster)
    yield server
    server.kill()


@pytest.fixture(scope="module")
def client(cluster, server):
    poll(lambda: "bank_other" in cluster.rms(), 30, "all are served")
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def test_another_database_of_postgresql_is_not_enlisted(cluster, client, server):
    connect = functools.partial(psycopg2.connect, connection_factory=txcoord.psycopg2.Connection)
    with contextlib.closing(connect(cluster.postgres.conninfo("txagent", "other"))) as other, \
            contextlib.closing(connect(cluster.postgres.conninfo("txagent"))) as bank:
        for name, wrong in (("bank_pg", other), ("bank_other", bank)):
            with client.begin() as tx:
                refused(Code.EINVAL, "leads to another database", tx.enlist, name, wrong)
                tx.rollback()
        nothing_is_open(cluster, server)
        with client.begin() as tx:  # each under its own name
            tx.enlist("bank_pg", bank)
            tx.enlist("bank_other", other)
            bank.cursor().execute(TAKE)
            other.cursor().execute("UPDATE other SET a = a + 5")
    assert cluster.postgres.psql("-c", "SELECT a FROM other", database="other") == "5", "both moved"


def test_a_clone_of_mariadb_is_not_enlisted(cluster, client, server):
    with contextlib.closing(pymysql.connect(unix_socket=server.socket, user="txagent", database="bank")) as other, \
            contextlib.closing(pymysql.connect(unix_socket=cluster.mariadb.socket, user="txagent",
                                               database="bank")) as bank:
        with client.begin() as tx:
            refused(Code.ERMFAIL, "leads to a copy of the database", tx.enlist, "bank_my", other)
            tx.rollback()
        nothing_is_open(cluster, server)
        before = balance(cluster.mariadb)
        with client.begin() as tx:  # by another way than its agent's
            tx.enlist("bank_my", bank)
            tx.execute("bank_pg", TAKE)
            bank.cursor().execute(GIVE)
        assert balance(cluster.mariadb) == before + 5, "moved"


def outcome_of(tx):
    """Commits, and returns what the application is told."""
    try:
        tx.commit()
        return Code.OK
    except txcoord.OutcomeError as error:
        return error.code


def committed(client):
    """The outcome of a transfer by agents."""
    tx = client.begin(timeout=30)
    tx.execute("bank_pg", TAKE)
    tx.execute("bank_my", GIVE)
    return outcome_of(tx)


@pytest.mark.story
def test_a_commit_begun_at_a_server_that_was_replaced_proves_nothing(cluster, client, server):
    assert committed(client) == Code.OK, "as usual"
    before = balance(cluster.mariadb), balance(server)
    cluster.address.trap = (b"XA COMMIT", server.socket)
    outcome = committed(client)
    assert cluster.address.target == server.socket, "it was replaced"
    assert (cluster.mariadb.prepared(), server.prepared()) == (1, 0), \
        "the old one has it prepared still, the new one never had it"
    assert (balance(cluster.mariadb), balance(server)) == before, "neither committed"
    assert outcome == Code.MIXED, "told"


@pytest.mark.story
def test_what_is_new_runs_at_the_server_that_is_there_now(cluster, client, server):
    before = balance(cluster.mariadb), balance(server)
    assert committed(client) == Code.OK, "committed"
    assert (balance(cluster.mariadb), balance(server)) == (before[0], before[1] + 5), "there"


def test_connections_that_lead_to_either_server_are_noticed(cluster, client, server):
    """An address with two servers behind it: the one that is not looked through is not used."""
    # A branch that has committed elsewhere is found again.  It is counted first, because it may end now.
    in_doubt, told = cluster.mariadb.prepared(), []
    before, taken_from = balance(cluster.mariadb), postgres_balance(cluster)
    left_behind = client.begin(timeout=60)
    left_behind.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 2")
    left_behind.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 2")
    its_connection = left_behind.execute("bank_my", "SELECT CONNECTION_ID()")[0][0]
    cluster.address.target = cluster.mariadb.socket  # the connections that there are stay where they are

    def is_served():
        for connection in agent_sessions(server):  # one may just have been opened
            if int(connection) != its_connection:
                server.sql(f"KILL CONNECTION {connection}", database=None)
        try:
            told.append(committed(client))
        except txcoord.Error:
            pass
        return balance(cluster.mariadb) > before + 5 * in_doubt and cluster.mariadb.prepared() == 0

    poll(is_served, 30, "the scan has moved on to it")
    assert outcome_of(left_behind) == Code.ROLLED_BACK, "what began at the old server is rolled back"
    assert (postgres_balance(cluster, 2), balance(server, 2), balance(cluster.mariadb, 2)) == (1000,) * 3, "everywhere"
    # The scan may also have moved on between the statements and the commit of one of the others.
    assert set(told) <= {Code.OK, Code.ROLLED_BACK}, f"told: {told}"
    assert postgres_balance(cluster) == taken_from - 5 * told.count(Code.OK), f"as they ended: {told}"
    money = [balance(cluster.mariadb), balance(server), postgres_balance(cluster),
             int(cluster.postgres.psql("-c", "SELECT a FROM other", database="other"))]
    assert sum(money) == 3000, f"nothing was lost on the way: {money}"


def agent_sessions(server):
    """Of the agent's connections for branches; the oldest one scans, and is spared."""
    rows = server.rows("SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'txagent' ORDER BY ID")
    return [row[0] for row in rows[1:]]


def second_server(cluster):
    """A clone of MariaDB, from before the first transaction."""
    cluster.mariadb.stop()
    server = twin(cluster.mariadb, cluster.path("my2"))
    cluster.others.append(server)
    cluster.mariadb.start()
    server.start()
    return server


def prepare(cluster):
    cluster.start_databases(rows=10, balance=1000)
    cluster.postgres.psql("-c", "CREATE DATABASE other OWNER txagent", database="postgres")
    cluster.postgres.install("other")
    cluster.postgres.psql("-c", "CREATE TABLE other AS SELECT 0 AS a; ALTER TABLE other OWNER TO txagent",
                          database="other")
    moving = cluster.path("moving")
    cluster.address = Address(moving, cluster.mariadb.socket)
    usual = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.sections["pg"] = usual + usual.replace("bank_pg", "bank_other").replace("dbname=bank", "dbname=other")
    cluster.sections["my"] = cluster.agent_config("my").split("\nrm\n")[1].replace(cluster.mariadb.socket, moving)
    server = second_server(cluster)
    cluster.start_daemons()
    return server
