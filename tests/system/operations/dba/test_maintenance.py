# SPDX-License-Identifier: Apache-2.0
"""Maintenance waits for branches.  The end of a branch must then not wait for the maintenance."""
import concurrent.futures
import contextlib
import os
import time

import psycopg2
import pymysql
import pytest

import txcoord
from advice import await_problem
from bank import BALANCE
from cluster import balances, poll
from copies import descendants
from owned import KINDS, MY_SHELL, Owned
from transfer import Transfer, prepared, start_program

STATEMENTS = [("pg", "REINDEX SCHEMA txcoord"), ("pg", "VACUUM FULL txcoord.branch"),
              ("my", "OPTIMIZE TABLE txcoord_branch"), ("my", "ALTER TABLE acct ADD note INT")]


@pytest.fixture
def site():
    with Owned() as site:
        yield site


def start_waiting(site, kind, statement):
    """Returns the shell of a statement that waits for a lock, and never gives up."""
    if kind == "pg":
        shell = site.start_shell(f"psql -c '{statement}'")
        waits = f"SELECT 1 FROM pg_stat_activity WHERE query = '{statement}' AND wait_event_type = 'Lock'"
    else:
        shell = site.start_shell(f"{MY_SHELL} -e 'SET innodb_lock_wait_timeout = 3600; {statement}' bank")
        waits = f"SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO = '{statement}' AND TIME >= 1"
    poll(lambda: site.server(kind).rows(waits), 30, f"{statement} waits")
    return shell


@pytest.mark.slow
@pytest.mark.parametrize("kind, statement", STATEMENTS)
def test_a_dead_programs_branch_ends_after_a_restart_of_all_daemons(site, kind, statement):
    site.start_servers().adopt()
    program = start_program(site)
    maintenance = start_waiting(site, kind, statement)
    for victim in (*site.processes.values(), program):
        victim.kill()
    site.start_daemons()
    maintenance.finish(seconds=60)
    poll(lambda: prepared(site) == 0, 60, "both branches end")
    assert balances(site, 2) == (BALANCE, BALANCE)
    site.await_health()


@pytest.mark.parametrize("point", ["send.before.PHASE2_COMMIT",
                                   pytest.param("append.before.COMMIT", marks=pytest.mark.slow)])
@pytest.mark.parametrize("kind, statement", STATEMENTS[1:3])
def test_a_commit_ends_after_a_restart_of_the_coordinator(site, kind, statement, point):
    site.settings["lease"] = "60s"
    site.start_servers().adopt()
    site.start_coordinator("--crash-at", point)
    site.wait_ready()
    site.others.append(waiting := Transfer(site, "2pc"))
    poll(lambda: not site.processes["txcoord"].running(), 30, "the coordinator dies")
    maintenance = start_waiting(site, kind, statement)
    site.start_coordinator()
    maintenance.finish(seconds=50)
    assert waiting.outcome()[0] == 0 and balances(site) == (BALANCE - 5, BALANCE + 5)
    site.await_health()


@pytest.mark.slow
def test_a_lock_that_the_agent_cannot_pass_is_named(site):
    site.start_servers().adopt()
    start_program(site)
    start_waiting(site, "pg", "BEGIN; LOCK txcoord.swept, txcoord.branch")
    site.start_agent("pg")
    await_problem(site, "bank_pg: .*cancel it")


def test_a_deadlock_through_a_metadata_lock_is_shown_and_broken(site):
    site.start_servers()
    site.sections |= {kind: site.section(kind) + "        lock_timeout = 1h\n" for kind in KINDS}
    site.start_daemons()

    def finish(tx, rm):
        tx.execute(rm, "UPDATE acct SET bal = bal WHERE id = 1")
        tx.commit()

    with txcoord.Client(site.endpoint) as client, concurrent.futures.ThreadPoolExecutor() as threads:
        first, second = client.begin(timeout=60), client.begin(timeout=60)
        first.execute("bank_my", "UPDATE acct SET bal = bal WHERE id = 7")
        second.execute("bank_pg", "UPDATE acct SET bal = bal WHERE id = 1")
        alter = start_waiting(site, "my", "ALTER TABLE acct ADD note INT")
        behind = threads.submit(finish, second, "bank_my")
        poll(lambda: all(text in site.txctl("waits")[1] for text in (first.gtrid, second.gtrid, "ALTER TABLE")), 30,
             "the waits are shown")
        errors = [one.exception() for one in (threads.submit(finish, first, "bank_pg"), behind)]
    assert None in errors and "deadlock" in str(errors).lower(), errors
    alter.finish()


# --- deleted markers


@contextlib.contextmanager
def dead_markers(site, count):
    """A long reader in each server keeps so many deleted markers alive, of a session that also commits in one phase."""
    pg = psycopg2.connect(site.postgres.conninfo(), options="-c default_transaction_isolation=serializable")
    my = pymysql.connect(unix_socket=site.mariadb.socket, user="root", database="bank")
    with contextlib.closing(pg), my, txcoord.Client(site.endpoint) as client:
        pg.cursor().execute("SELECT count(*) FROM acct")
        my.cursor().execute("START TRANSACTION WITH CONSISTENT SNAPSHOT")
        with client.begin() as tx:
            session = int(tx.gtrid.split(".")[1], 16)
        site.postgres.rows(f"""INSERT INTO txcoord.branch SELECT rm, {session}, n, 1, 'p', 'refused'
            FROM txcoord.swept, generate_series(1, {count}) n""")
        site.postgres.rows("DELETE FROM txcoord.branch WHERE state = 'refused'")
        site.mariadb.sql(f"""INSERT INTO txcoord_branch
            WITH numbers AS (SELECT 40000 * a.id + 200 * b.id + c.id AS n FROM acct a, acct b, acct c
                WHERE a.id < {count // 40000})
                    SELECT {site.mariadb.sql("SELECT rm FROM txcoord_swept")}, {session}, n, 1, 'p',
            'refused', 0, UUID_SHORT() FROM numbers ORDER BY n; DELETE FROM txcoord_branch WHERE state = 'refused'""")
        yield client


def pages_read(site):
    return (int(site.postgres.rows("""SELECT heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit
        FROM pg_statio_all_tables
                                      WHERE relid = 'txcoord.branch'::regclass""")[0][0]),
            int(site.mariadb.rows("SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_read_requests'")[0][1]))


@pytest.mark.slow
def test_the_agent_does_not_read_deleted_markers(site):
    site.settings["scan"] = "1s"
    # The pages that autovacuum reads would be counted, too.  MariaDB gets its default sizes.
    site.start_servers(["autovacuum=off"],
                       ["--innodb-buffer-pool-size=128M", "--loose-innodb-log-file-size=96M"]).adopt()

    def a_sweep_is_cheap():
        before, slot = pages_read(site), site.group.status(1)["applied_slot"]
        for kind in KINDS:
            with client.begin() as tx:
                tx.execute(f"bank_{kind}", "UPDATE acct SET bal = bal + 1 WHERE id = 9")
        poll(lambda: all(site.server(kind).swept_slot() > slot for kind in KINDS), 30,
             "the low-water mark has passed them")
        assert all(site.txctl("lost", f"bank_{kind}")[0] == 0 for kind in KINDS)
        costs = [after - earlier for earlier, after in zip(before, pages_read(site))]
        print(costs)
        return all(0 < cost < 1500 for cost in costs)

    with dead_markers(site, 200000) as client:
        poll(a_sweep_is_cheap, 240, "a sweep reads fewer pages than the deleted markers fill")
        poll(lambda: not any(site.server(kind).markers("one-phase") for kind in KINDS), 30,
             "the new markers are deleted")


def test_a_marker_that_is_committed_long_after_its_insert_is_found(site):
    site.settings["scan"] = "1s"
    site.start_servers().adopt()
    pg = psycopg2.connect(site.postgres.conninfo())
    my = pymysql.connect(unix_socket=site.mariadb.socket, user="root", database="bank")
    with contextlib.closing(pg), my:
        rm = site.mariadb.sql("SELECT rm FROM txcoord_swept")
        pg.cursor().execute("INSERT INTO txcoord.branch SELECT rm, 7, 1, 1, 'p', 'lost' FROM txcoord.swept")
        my.cursor().execute(f"INSERT INTO txcoord_branch VALUES ({rm}, 7, 1, 1, 'p', 'lost', 0, "
                            "@stamp := UUID_SHORT())")
        (cursor := my.cursor()).execute("SELECT @stamp")
        site.mariadb.sql("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1")
        passed = "SELECT 1 FROM mysql.general_log WHERE user_host LIKE 'txagent%' AND argument LIKE " \
            f"'%,{cursor.fetchone()[0]}%' LIMIT 1"
        assert site.transfer()
        poll(lambda: site.mariadb.sql(passed), 60, "the agent's floor has passed the marker")
        pg.commit()
        my.commit()
    assert [site.txctl("lost", f"bank_{kind}")[0] for kind in KINDS] == [3, 3]


def processor_seconds(server):
    """The time of all processes of the server, also of those that have ended."""
    ticks = 0
    for pid in descendants(server.process.pid):
        with contextlib.suppress(FileNotFoundError), open(f"/proc/{pid}/stat", encoding="ascii") as file:
            ticks += sum(map(int, file.read().rpartition(")")[2].split()[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


@pytest.mark.slow
@pytest.mark.timing
def test_the_cost_of_an_idle_agent_beside_three_million_deleted_markers(site):
    site.start_servers(mariadb=["--innodb-buffer-pool-size=2G", "--loose-innodb-log-file-size=1G"]).adopt()
    site.stop_agents()  # They would read the markers again and again, while one transaction inserts them all.
    with dead_markers(site, 3200000):
        site.mariadb.sql("SET GLOBAL max_execution_time = 100" if MY_SHELL == "mysql"
                         else "SET GLOBAL max_statement_time = 0.1")
        site.start_agents()
        for name, seconds in ("after its start", 20), ("later", 60):
            before = [processor_seconds(site.server(kind)) for kind in KINDS]
            time.sleep(seconds)
            shares = [(processor_seconds(site.server(kind)) - earlier) / seconds
                      for kind, earlier in zip(KINDS, before)]
            print(f"{name}: {shares[0]:.1%} of a core in PostgreSQL, {shares[1]:.1%} in {MY_SHELL}")
        assert max(shares) < 0.05
        site.await_health()
