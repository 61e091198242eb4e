# SPDX-License-Identifier: Apache-2.0
"""In MariaDB with a binary log, a reader and a sole writer commit without the leader (plugins/mysql/recovery/alone.c).

Most of these tests strike between the prepare and the commit.  The last ones check the server's part: an answered
XA COMMIT is on disk.
"""
import contextlib
import itertools
import re
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

import txcoord
from cluster import poll
from databases import procedures_of
from outages import BINARY_LOG, INSERT, MY, PG, Site, on_own_connections, query, through_agents
from programs import mariadb_of_debian

READ = "SELECT count(*) FROM kept"


@pytest.fixture(scope="module")
def site():
    with Site(mariadb=BINARY_LOG) as site:
        yield site.start(disks=False)
        assert site.cluster.txctl("damage")[0] == 0


def needs_leader(site, sql, own, wait=5, **options):
    """Commits while the leader is stopped.  A short wait saves time where the answer will be yes."""
    leader = site.cluster.processes["txcoord"].child
    with site.connect(MY) as connection, contextlib.closing(site.client.begin(**options)) as tx:
        if own:
            tx.enlist(MY, connection)
            query(connection, sql)
        else:
            tx.execute(MY, sql)
        leader.send_signal(signal.SIGSTOP)
        try:
            tx.commit(wait=wait)
            return False
        except txcoord.OutcomeUnknown:
            pass
        finally:
            leader.send_signal(signal.SIGCONT)
        tx.commit()
        return True


@pytest.mark.parametrize("own", [False, True])
def test_one_branch_needs_no_leader(site, own):
    number = next(site.numbers)
    assert not needs_leader(site, READ, own)
    assert not needs_leader(site, INSERT(number), own)
    assert number in site.kept(MY)
    assert needs_leader(site, INSERT(next(site.numbers)), own, wait=0.5, recorded=True), "the control"


@pytest.mark.parametrize("commit", [through_agents(MY), on_own_connections(MY), on_own_connections(MY, reader=PG)])
def test_the_server_prepares_the_branch(site, commit):
    """Its XA COMMIT ... ONE PHASE would answer before InnoDB has the commit on disk."""
    def count():
        return int(site.cluster.mariadb.sql("SHOW GLOBAL STATUS LIKE 'Com_xa_prepare'").split()[1])

    before = count()
    commit(site, next(site.numbers))
    assert count() == before + 1


class Interrupted(pymysql.Connection):
    """Runs the statement `between` after the prepare of a commit in one phase."""
    between = ""

    def _execute_command(self, command, sql):
        text = sql if isinstance(sql, str) else sql.decode()
        super()._execute_command(command, re.sub(r"(XA PREPARE [^;]*;)", rf"\1 {self.between};", text))


@contextlib.contextmanager
def interrupted(site, between, **options):
    """Yields a transaction that has written, and the number of its row."""
    number = next(site.numbers)
    connection = Interrupted(unix_socket=site.cluster.mariadb.socket, database="bank", user="app")
    connection.between = between
    with contextlib.closing(site.client.begin(**options)) as tx:
        tx.enlist(MY, connection)
        query(connection, INSERT(number))
        yield tx, number
    if connection.open:
        connection.close()
    assert site.cluster.mariadb.prepared() == 0


@pytest.mark.parametrize("between", ["KILL CONNECTION_ID()", "SIGNAL SQLSTATE '45000'"])
def test_a_failure_after_the_prepare_rolls_back(site, between):
    with interrupted(site, between) as (tx, number), pytest.raises(txcoord.RolledBack):
        tx.commit()
    assert number not in site.kept(MY)


def test_the_agent_leaves_a_slow_commit_alone(site):
    def scans():
        return int(site.cluster.mariadb.sql("SHOW GLOBAL STATUS LIKE 'Com_xa_recover'").split()[1])

    with (interrupted(site, "DO GET_LOCK('gate', 60)") as (tx, number),
          ThreadPoolExecutor() as pool, site.connect(MY, administrator=True) as gate):
        query(gate, "DO GET_LOCK('gate', 0)")
        commit = pool.submit(tx.commit)
        poll(lambda: query(gate, "XA RECOVER"), 10, "the branch is prepared")
        before = scans()
        poll(lambda: scans() >= before + 4, 30, "the agent has scanned the database")
        assert tx.gtrid not in site.cluster.txctl("in-doubt")[1]
        query(gate, "DO RELEASE_LOCK('gate')")
        commit.result()
    assert number in site.kept(MY)


def test_a_crash_after_the_prepare_rolls_back(site):
    with (interrupted(site, "DO SLEEP(60)") as (tx, number), ThreadPoolExecutor() as pool):
        commit = pool.submit(tx.commit, wait=60)
        poll(site.cluster.mariadb.prepared, 10, "the branch is prepared")
        site.kill(["mariadb"])
        site.restart(["mariadb"])
        with pytest.raises(txcoord.RolledBack):
            commit.result()
    site.await_recovery()
    assert number not in site.kept(MY)


def test_without_the_repair_only_a_reader_needs_no_leader(site):
    """This is the last test with this site, because it damages it."""
    site.cluster.processes["agent_my"].stop()
    site.cluster.mariadb.sql(f"DROP PROCEDURE {procedures_of('bank')}.txcoord_binlog_state")
    site.restart(["agent_my"])
    site.await_recovery()
    for own in False, True:
        assert not needs_leader(site, READ, own, read_only=True)
        assert needs_leader(site, INSERT(next(site.numbers)), own, wait=0.5)


# --- under load

SETTINGS = {
    "group_commit": ["--binlog-commit-wait-count=4", "--binlog-commit-wait-usec=2000"],
    "flush_3": ["--innodb-flush-log-at-trx-commit=3"],
    "semi_synchronous": ["--rpl-semi-sync-master-enabled=1", "--rpl-semi-sync-slave-enabled=1",
                         "--rpl-semi-sync-master-wait-point=AFTER_SYNC", "--rpl-semi-sync-master-timeout=1000"],
}


def write_until(site, stop, own, answers):
    """Commits until the first error.  Notes for each number whether it has committed, if the caller was told."""
    with site.connect(MY) as connection, contextlib.suppress(txcoord.Error, pymysql.Error):
        while not stop.is_set():
            number = next(site.numbers)
            with contextlib.closing(site.client.begin()) as tx:
                if own:
                    tx.enlist(MY, connection)
                    query(connection, INSERT(number))
                else:
                    tx.execute(MY, INSERT(number))
                try:
                    tx.commit(wait=60)
                    answers[number] = True
                except txcoord.RolledBack:
                    answers[number] = False
                    return


def write_in_one_phase(site, stop, _, answers):
    with site.connect(MY) as connection:
        while not stop.is_set():
            number = next(site.numbers)
            xid = f"'{number}'"
            for sql in f"XA START {xid}", INSERT(number), f"XA END {xid}", f"XA COMMIT {xid} ONE PHASE":
                query(connection, sql)
            answers[number] = True


def false_answers(site, fault, at_end, write=write_until):
    """Strikes MariaDB and its agent under 16 writers.  Returns the numbers whose answers have become false.

    at_end: strikes right after the last answer, because each prepare also flushes the commits before it.
    """
    stop, answers = threading.Event(), {}
    with ThreadPoolExecutor(16) as pool:
        writers = [pool.submit(write, site, stop, n % 2, answers) for n in range(16)]
        try:
            poll(lambda: len(answers) >= 200, 60, "the load commits")
            if at_end:
                stop.set()
                for writer in writers:
                    writer.result()
            getattr(site, fault)(["mariadb", "agent_my"])
        finally:
            stop.set()
        site.restart(["mariadb"])
        promised = {number for number, has_committed in answers.copy().items() if has_committed}
        lost = promised - site.kept(MY)  # Without the agent, nothing has been repaired yet.
        site.restart(["agent_my"])
        for writer in writers:
            writer.result()
    if lost:
        return lost
    site.await_recovery()
    kept = site.kept(MY)
    return {number for number, has_committed in answers.items() if has_committed != (number in kept)}


@pytest.mark.slow
@pytest.mark.disk
@pytest.mark.environment("durability")
@pytest.mark.parametrize("setting", SETTINGS)
@pytest.mark.parametrize("release", ["bookworm", "trixie"])
def test_an_answered_commit_needs_no_repair(release, setting):
    def reconnect():
        replica.sql("STOP REPLICA; START REPLICA")  # After a restart of its primary, it would wait for a minute.

    def has_caught_up():
        assert replica.replication_error() == 0
        return {int(number) for number, in replica.rows("SELECT id FROM kept")} == site.kept(MY)

    def waits_for_replica():
        through_agents(MY)(site, next(site.numbers))  # Only an acknowledgement turns the wait on again.
        return "ON" in site.cluster.mariadb.sql("SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_status'")

    options = [*BINARY_LOG, *SETTINGS[setting], "--innodb-flush-log-at-timeout=2700"]
    with Site(mysqld=mariadb_of_debian(release), mariadb=options) as site:
        replica = site.start(followers=True).followers[MY]
        replica.sql("SET GLOBAL rpl_semi_sync_master_enabled = 0")  # It has got the options of its primary.
        reconnect()
        assert not needs_leader(site, INSERT(next(site.numbers)), own=True)
        for fault, at_end in itertools.product(["kill", "cut_power"], [False, True]):
            if setting == "semi_synchronous":
                poll(waits_for_replica, 30, "commits wait for the replica")
            assert not false_answers(site, fault, at_end)
            reconnect()
            poll(has_caught_up, 60, "the replica equals its primary")
        assert site.cluster.txctl("damage")[0] == 0


@pytest.mark.slow
@pytest.mark.disk
@pytest.mark.environment("durability")
@pytest.mark.parametrize("release", ["bookworm", "trixie"])
def test_control_a_commit_without_a_prepare_is_lost(release):
    with Site(mysqld=mariadb_of_debian(release), mariadb=[*BINARY_LOG, "--innodb-flush-log-at-timeout=2700"]) as site:
        site.start()
        site.cluster.processes["agent_my"].stop()  # Its own writes would flush the log.
        assert false_answers(site, "cut_power", at_end=True, write=write_in_one_phase)
