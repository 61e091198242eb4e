# SPDX-License-Identifier: Apache-2.0
"""A prepared branch has the time of its transaction, however short the daemons' default time-outs are."""
import contextlib

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, balances, poll
from enlisted import accounts
from transfer import prepared

BALANCE = 1000
MOVED = (BALANCE - 1, BALANCE + 1)
TAKE, GIVE = "UPDATE acct SET bal = bal - 1 WHERE id = {}", "UPDATE acct SET bal = bal + 1 WHERE id = {}"
SETTINGS = {"agent": "    branch_timeout = 100ms", "txcoord": "transaction\n    timeout = 100ms", "scan": "300ms",
            "inquiry": "200ms", "connections": 8}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings=SETTINGS) as cluster:
        cluster.start_databases(rows=10, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def call(cluster, client, tx, rm, sql):
    """Runs the statement as a called service, whose branch then stays prepared."""
    connection = (psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
                  if rm == "bank_pg" else pymysql.connect(unix_socket=cluster.mariadb.socket, user="app",
                                                          database="bank"))
    with client.join(tx.export()) as part:
        part.enlist(rm, connection)
        connection.cursor().execute(sql)
        tx.reattach(part.detach())
    with contextlib.suppress(pymysql.Error):  # The library may have closed it.
        connection.close()


def await_age(cluster, seconds):
    """Meanwhile the agents ask the leader about their branches several times."""
    poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_prepared_xacts "
                                       f"WHERE prepared < now() - interval '{seconds} s'"), 30, "the branch is old")


def test_a_call_has_the_time_of_its_caller(cluster, client):
    with client.begin(timeout=60) as tx:
        call(cluster, client, tx, "bank_my", GIVE.format(1))
        call(cluster, client, tx, "bank_pg", TAKE.format(1))
        await_age(cluster, 3)
    assert balances(cluster, 1) == MOVED


@pytest.mark.slow
def test_prepared_branches_keep_their_time_under_new_daemons(cluster, client):
    with client.begin(timeout=60) as tx:
        call(cluster, client, tx, "bank_my", GIVE.format(2))
        tx.execute("bank_pg", TAKE.format(2), last=True)
        for name in ("txcoord", "agent_pg", "agent_my"):
            cluster.restart(name)
        cluster.wait_ready()
        await_age(cluster, 8)
    assert balances(cluster, 2) == MOVED


@pytest.mark.slow
def test_a_restarted_agent_ends_a_branch_after_the_time_out_of_its_transaction(cluster, client):
    with contextlib.closing(client.begin(timeout=3)) as tx:
        tx.execute("bank_pg", TAKE.format(3), last=True)
        cluster.restart("agent_pg")
        cluster.wait_ready()
        poll(lambda: prepared(cluster) == 0, 30, "the branch is rolled back")
    assert balances(cluster, 3) == (BALANCE, BALANCE)
