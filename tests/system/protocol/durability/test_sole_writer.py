# SPDX-License-Identifier: Apache-2.0
"""In MariaDB with a binary log, a reader and a sole writer commit without the leader (plugins/mysql/recovery/alone.c).

test_lost_commits.py and test_durability.py strike after the answer.  These tests strike between the prepare and the
commit.
"""
import contextlib
import re
import signal
from concurrent.futures import ThreadPoolExecutor

import pymysql
import pytest

import txcoord
from cluster import poll
from databases import procedures_of
from outages import BINARY_LOG, INSERT, MY, PG, Site, on_own_connections, query, through_agents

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
    """This test comes last, because it damages the site."""
    site.cluster.processes["agent_my"].stop()
    site.cluster.mariadb.sql(f"DROP PROCEDURE {procedures_of('bank')}.txcoord_binlog_state")
    site.restart(["agent_my"])
    site.await_recovery()
    for own in False, True:
        assert not needs_leader(site, READ, own, read_only=True)
        assert needs_leader(site, INSERT(next(site.numbers)), own, wait=0.5)
