# SPDX-License-Identifier: Apache-2.0
"""Before a move, an administrator makes a database read-only, and ends all its sessions."""
import contextlib

import pytest

import txcoord
from cluster import Cluster, balances, poll

WRITE, READ = "UPDATE acct SET bal = bal + 1 WHERE id = {}".format, "SELECT bal FROM acct WHERE id = 2"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "30s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def set_read_only(cluster, rm, value):
    if rm == "bank_pg":
        cluster.postgres.psql("-c", f"ALTER DATABASE bank SET default_transaction_read_only = {value}", "-c",
                              "SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE datname = 'bank'",
                              database="postgres")
    else:
        cluster.mariadb.sql(f"SET GLOBAL TRANSACTION READ {'ONLY' if value else 'WRITE'}")
        cluster.mariadb.end_sessions("USER LIKE 'txagent%'")
    poll(lambda: cluster.txsql(f"@{rm} {READ};")[0] == 0, 60, "the agent serves the database again")
    cluster.wait_ready()


@contextlib.contextmanager
def frozen(cluster, rm):
    try:
        set_read_only(cluster, rm, True)
        yield
    finally:
        set_read_only(cluster, rm, False)


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_agents_write_nothing_new_and_end_what_is_prepared(cluster, rm):
    before = [balances(cluster, account) for account in (1, 2, 3)]
    with txcoord.Client(cluster.endpoint) as client:
        kept, undone = client.begin(), client.begin()
        for name in "bank_pg", "bank_my":
            kept.execute(name, WRITE(1), last=True)
            undone.execute(name, WRITE(3), last=True)
        assert cluster.postgres.prepared() == cluster.mariadb.prepared() == 2
        with frozen(cluster, rm):
            for names in 5 * [[rm], ["bank_pg", "bank_my"]]:
                with pytest.raises(txcoord.Error) as raised:
                    client.oneshot([(name, WRITE(2)) for name in names])
                assert raised.value.sqlstate == "25006"
            kept.commit()
            undone.rollback()
            assert cluster.postgres.prepared() == cluster.mariadb.prepared() == 0
            client.oneshot([(rm, READ)])
            client.oneshot([("bank_pg", READ), ("bank_my", READ)])
            assert f"{rm}: read_only: the work" in cluster.txctl("doctor")[1]
        assert balances(cluster, 1) == (before[0][0] + 1, before[0][1] + 1)
        assert [balances(cluster, 2), balances(cluster, 3)] == before[1:]
        client.oneshot([(rm, WRITE(2))])


def test_doctor_names_a_role_that_ignores_a_freeze(cluster):
    cluster.postgres.psql("-c", "ALTER ROLE txagent SET default_transaction_read_only = off")
    assert "would write through a freeze" in cluster.txctl("doctor")[1]
    cluster.postgres.psql("-c", "ALTER ROLE txagent RESET default_transaction_read_only")
    assert "would write through a freeze" not in cluster.txctl("doctor")[1]


def test_setup_keeps_the_freeze_of_a_role(cluster):
    cluster.postgres.psql("-c", "ALTER ROLE txagent SET default_transaction_read_only = on")
    cluster.postgres.install()
    settings = cluster.postgres.psql("-c", "SELECT rolconfig FROM pg_roles WHERE rolname = 'txagent'",
                                     "-c", "ALTER ROLE txagent RESET default_transaction_read_only")
    assert "default_transaction_read_only=on" in settings


def test_a_conninfo_that_asks_for_a_writable_server_survives_a_freeze():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        conninfo = cluster.postgres.conninfo("txagent", "bank")
        cluster.sections["pg"] = f"""    bank_pg
        plugin = pgsql
        conninfo = "{conninfo} target_session_attrs=read-write"
"""
        cluster.start_daemons()
        before = balances(cluster)

        with txcoord.Client(cluster.endpoint) as client:
            transaction = client.begin()
            for name in "bank_pg", "bank_my":
                transaction.execute(name, WRITE(1), last=True)
            set_read_only(cluster, "bank_pg", True)
            transaction.commit()

        assert balances(cluster) == (before[0] + 1, before[1] + 1)
