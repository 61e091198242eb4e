# SPDX-License-Identifier: Apache-2.0
"""A program's mistake must not tear a transaction.  If txcoord cannot prevent the tear, operators must see it."""
import contextlib

import psycopg2
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, poll
from enlisted import accounts
from python_steps import commit_unseen

pytestmark = pytest.mark.damages

DEBIT, CREDIT = "UPDATE acct SET bal = bal - 5 WHERE id = 1", "UPDATE acct SET bal = bal + 5 WHERE id = 1"


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def code_of(call, *arguments, **options):
    with pytest.raises(txcoord.Error) as raised:
        call(*arguments, **options)
    return raised.value.code.name


# --- COMMIT as SQL


@contextlib.contextmanager
def torn(cluster, client, last=False, **options):
    connection = psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
    with contextlib.closing(connection), contextlib.closing(client.begin(**options)) as tx:
        tx.enlist("bank_pg", connection)
        connection.cursor().execute(DEBIT)
        commit_unseen(connection)
        tx.execute("bank_my", CREDIT, last=last)
        yield tx


def outcome_for_others(cluster, tx):
    with txcoord.Client(cluster.endpoint) as other:
        return other.outcome(tx.gtrid).name


@pytest.mark.parametrize("end", ["commit", "rollback"])
def test_a_tear_after_the_time_out_is_damage(cluster, client, end):
    with torn(cluster, client, timeout=8) as tx:
        poll(lambda: outcome_for_others(cluster, tx) == "ROLLED_BACK", 30, "the time-out passes")
        poll(lambda: tx.gtrid not in cluster.txctl("list")[1], 30, "the leader has finished the rollback")
        assert code_of(getattr(tx, end)) == "MIXED"
    assert tx.gtrid in cluster.txctl("damage")[1]
    assert outcome_for_others(cluster, tx) == "MIXED"


def test_a_tear_is_told_without_a_leader_and_reported_to_the_next_one(cluster, client):
    with torn(cluster, client, last=True) as tx:
        cluster.processes["txcoord"].kill()
        try:
            assert code_of(tx.rollback) == "MIXED"
        finally:
            cluster.restart("txcoord")
    cluster.wait_ready()
    poll(lambda: tx.gtrid in cluster.txctl("damage")[1], 60, "the library reports the tear")
    poll(lambda: cluster.mariadb.prepared() == 0, 60, "the other branch is rolled back")
