# SPDX-License-Identifier: Apache-2.0
"""Databases that run, but have no free connection or commit nothing: the agent recovers, and health tells the truth."""
import contextlib
import re
import threading
import time

import psycopg2
import pytest

import txcoord
from cases import slow_except
from cluster import Cluster, balances, poll
from copies import Template
from programs import from_conda
from transfer import Transfer, start_program
from troubles import (CANNOT_SEE, HEALTHY, MAX_CONNECTIONS, NOT_HEALTHY, Crowd, Judge, Repeater, await_health,
                      give_small_servers)


@pytest.fixture(scope="module")
def template():
    with Template() as template:
        yield template


@pytest.fixture
def cluster(template):
    with Cluster(settings={"lock_timeout": "60s"}) as cluster:
        for server in give_small_servers(template, cluster).values():
            server.start()
        cluster.start_daemons()
        yield cluster


def leave_prepared(cluster, crowd, mode="2pc"):
    """Returns a transfer that is decided.  The agent has died, and other programs have taken all connections."""
    cluster.start_agent(crowd.kind, "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    transfer = Transfer(cluster, mode)
    poll(lambda: not cluster.processes[f"agent_{crowd.kind}"].running(), 60, "the agent dies before it commits")
    poll(lambda: not crowd.sessions("txagent%"), 60, "its sessions have ended")
    crowd.fill()
    assert crowd.prepared() == 1
    return transfer


@pytest.mark.parametrize("kind, mode", slow_except([("pg", "2pc"), ("pg", "3pc"), ("my", "2pc"), ("my", "3pc")],
                                                   ("my", "2pc")))
def test_one_connection_is_enough_to_end_a_branch(cluster, kind, mode, record_property):
    with Crowd(cluster, kind) as crowd:
        transfer = leave_prepared(cluster, crowd, mode)
        if kind == "pg":  # MariaDB has one more connection for an account with CONNECTION ADMIN.
            crowd.connections.pop().close()
        began = time.monotonic()
        cluster.start_agent(kind)
        poll(lambda: crowd.prepared() == 0, 30, "the branch ends")
        record_property("line", f"{kind}, {mode}: free after {time.monotonic() - began:.1f} s")
        assert transfer.outcome()[0] == 0
        table = "txcoord.participant" if kind == "pg" else "txcoord_participant"
        poll(lambda: not crowd.ask(f"SELECT n FROM {table} WHERE n > 0"), 60, "the agent deletes the participant's row")
    await_health(cluster, HEALTHY)
    assert balances(cluster) == (995, 1005)


@pytest.mark.environment
def test_the_agent_uses_a_reserved_connection(monkeypatch):
    monkeypatch.setenv("TXC_PG_BIN", f"{from_conda('postgresql=18')}/bin")
    with Cluster(settings={"postgres": [f"max_connections={MAX_CONNECTIONS}", "reserved_connections=1"]}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        assert "the agent may use reserved connections" in cluster.txctl("doctor", "-v")[1]
        with Crowd(cluster, "pg") as crowd:
            transfer = leave_prepared(cluster, crowd)
            cluster.start_agent("pg")
            poll(lambda: crowd.prepared() == 0, 30, "the branch ends")
        assert transfer.outcome()[0] == 0


def test_a_standby_ends_a_branch_on_the_connection_that_it_has(cluster):
    cluster.start_agent("pg", "--stop-at", "work.before.COMMIT")
    cluster.wait_ready()
    cluster.sections["spare"] = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.start_agent("spare")
    poll(lambda: "waits as a standby" in cluster.tail("agent_spare"), 60, "the second agent stands by")
    transfer = Transfer(cluster, "2pc")
    poll(lambda: balances(cluster)[1] == 1005, 60, "the transfer is decided")
    # This limit keeps the server full, although the first agent's sessions end.
    cluster.postgres.psql("-c", "ALTER DATABASE bank CONNECTION LIMIT 0")
    poll(lambda: 'too many connections for database "bank"' in cluster.tail("postgres"), 60, "the standby is refused")
    cluster.processes["agent_pg"].kill()
    poll(lambda: cluster.postgres.prepared() == 0, 30, "the branch ends")
    assert transfer.outcome()[0] == 0


def test_the_remedy_frees_a_server_whose_connections_all_wait_for_a_branch(cluster):
    def request(connection):
        with contextlib.closing(connection), contextlib.suppress(psycopg2.Error):
            connection.cursor().execute("UPDATE acct SET bal = bal WHERE id = 1")

    def arrive():
        with contextlib.suppress(psycopg2.OperationalError):
            start(psycopg2.connect(cluster.postgres.conninfo("other")))

    def start(connection):
        threading.Thread(target=request, args=(connection,), daemon=True).start()

    with Crowd(cluster, "pg") as crowd:
        transfer = leave_prepared(cluster, crowd)
        while crowd.connections:
            start(crowd.connections.pop())
        with Repeater(arrive, 0.05):
            cluster.start_agent("pg")
            said = await_health(cluster, NOT_HEALTHY, "no free connection", 30)
            assert "check that the database runs" not in said
            cluster.postgres.psql("-c", re.search(r"SELECT pg_terminate_backend[^;\n]*", said)[0])
            poll(lambda: crowd.prepared() == 0, 30, "the branch ends")
    assert transfer.outcome()[0] == 0


@pytest.mark.parametrize("kind", slow_except(["pg", "my"], "pg"))
def test_a_full_server_is_not_healthy(cluster, kind):
    with Crowd(cluster, kind) as crowd, Repeater(crowd.displace_branches, 0.2):
        await_health(cluster, NOT_HEALTHY, f"bank_{kind}: .*no free connection", 30)
    await_health(cluster, HEALTHY)


def test_a_database_that_fails_each_write_is_not_healthy_although_its_probe_succeeds(cluster):
    cluster.postgres.psql("-c", """CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN RAISE disk_full; END'; CREATE TRIGGER refuse BEFORE UPDATE ON acct EXECUTE FUNCTION refuse()""")
    with Judge(cluster):
        await_health(cluster, NOT_HEALTHY, "bank_pg: .*disk_full", 30)
        assert cluster.group.await_status(1)["counters"]["failures"] > 0, "the leader counts such transactions"
        cluster.postgres.psql("-c", "DROP TRIGGER refuse ON acct")
        await_health(cluster, HEALTHY)


@pytest.mark.slow
def test_statements_that_only_time_out_are_no_evidence(cluster):
    with Repeater(lambda: cluster.txsql("\\begin 3s", "@bank_pg SELECT pg_sleep(60);"), 0.1):
        await_health(cluster, CANNOT_SEE, "bank_pg: .*timed out")


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["pg", "my"])
def test_a_last_statement_that_waits_for_a_row_is_healthy(cluster, kind):
    def update():
        with txcoord.Client(cluster.endpoint) as client, client.begin(timeout=60) as tx:
            for rm in "bank_pg", "bank_my":
                tx.execute(rm, "UPDATE acct SET bal = bal + 1 WHERE id = 1", last=rm == f"bank_{kind}")

    def has_waited():
        return any(branch["waits_ms"] > 11000 for branch in cluster.ask_agent(kind, "branches").get("branches", ()))

    program = threading.Thread(target=update)
    with Crowd(cluster, kind) as crowd:
        crowd.ask("BEGIN")
        crowd.ask("SELECT bal FROM acct WHERE id = 1 FOR UPDATE")
        program.start()
        poll(has_waited, 60, "the statement has waited for long")
        await_health(cluster, HEALTHY, seconds=20)
    program.join()
    assert balances(cluster) == (1001, 1001)


def test_in_doubt_does_not_vouch_for_a_database_that_nobody_has_searched(cluster):
    program = start_program(cluster)
    cluster.processes["agent_pg"].kill()
    program.kill()
    cluster.sections["pg"] = cluster.agent_config("pg").split("\nrm\n")[1].replace("bank_pg", "renamed")
    cluster.start_agent("pg")
    poll(lambda: cluster.rms().get("renamed", {}).get("up") and not cluster.mariadb.prepared(), 90,
         "the new name is served, and the other branch has ended")
    code, out, err = cluster.txctl("in-doubt")
    assert cluster.postgres.prepared() == 1
    assert code == 3 and "nothing is in doubt" not in out and "bank_pg" in out + err, out + err


@pytest.mark.slow
def test_a_table_without_a_key_is_only_advice(cluster):
    cluster.mariadb.sql("CREATE TABLE DATABASECHANGELOG (id int)")
    cluster.mariadb.stop()
    cluster.mariadb.options += ["--log-bin=binlog", "--binlog-format=ROW", "--sync-binlog=1", "--server-id=1"]
    cluster.mariadb.start()
    cluster.start_agent("my")  # with the statement about failover
    poll(lambda: "DATABASECHANGELOG" in cluster.txctl("doctor")[1], 60, "doctor names the table")
    await_health(cluster, HEALTHY, seconds=20)
