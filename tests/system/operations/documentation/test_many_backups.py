# SPDX-License-Identifier: Apache-2.0
"""Many backups under load by the commands of doc/operations/backup-and-restore.md, and the restores that show why the
page has its steps.

The tests need root.
"""
import os
import shlex
import signal

import pytest

from backups import PROCEDURES, RESTORE, new_site
from cluster import poll
from databases import setup_command

pytestmark = pytest.mark.slow


@pytest.fixture
def site():
    with new_site() as site:
        yield site


@pytest.mark.hunt(minutes=8, rounds=8)
def test_dumps_under_load(site, rounds):
    dumps = []
    with site.load() as bank:
        for _ in range(rounds or 3):
            site.use_new_directory()
            before = site.commit()
            site.do("dump")
            dumps.append((site.directory, before, site.commit()))
            bank.await_progress(5, 60)
    sizes = []
    for site.directory, before, after in dumps:
        site.do("dump-restore", "start")
        sizes.append(len(site.assert_whole(has=[before], lacks=[after])))
    print(f"\n{len(dumps)} dumps are whole; their transfers: {sizes}")


def test_a_dump_is_restored_on_servers_without_its_accounts(site):
    """The test's agent has no passwords.  PostgreSQL trusts it, and MariaDB's new accounts lose theirs."""
    cluster = site.cluster
    before = site.commit()
    site.do("dump")
    after = site.commit()
    site.follow("""until txctl in-doubt --older 0; do sleep 1; done; systemctl stop txagent
                   dropdb --force bank; psql -d postgres -c 'DROP ROLE txagent_recovery, txagent, txcoord_bank'""")
    for (definer,) in cluster.mariadb.rows("SELECT DISTINCT definer FROM mysql.proc WHERE definer LIKE 'txcoord%'"):
        cluster.mariadb.sql(f"DROP USER {definer}")
    accounts = "txagent@localhost, txagent_recovery@localhost"
    cluster.mariadb.sql(f"DROP DATABASE bank; DROP USER {accounts}; DROP ROLE txcoord_bank", database=None)
    grants = cluster.write("grants.sql", """GRANT SELECT, INSERT, UPDATE ON acct TO txagent@localhost;
        GRANT SELECT, INSERT ON ledger TO txagent@localhost;
        ALTER USER txagent@localhost IDENTIFIED BY '', txagent_recovery@localhost IDENTIFIED BY '';""")
    setup = shlex.join(setup_command("", "--accept=asynchronous_failover")[:-1])  # as the page says, for the binary log
    site.program("txctl", f'[ "$1" != setup ] || {{ shift; exec {setup} "$@"; }}\n'
                          f'exec {cluster.program("txctl")} "$@"')
    site.follow(f"PASSWORDS={cluster.path('passwords')}; mkdir -p $PASSWORDS/bank_pg $PASSWORDS/bank_my; "
                f"GRANTS={grants}; systemctl start txagent\n"
                + PROCEDURES["dump-restore-new"] + PROCEDURES["start"])
    site.assert_whole(has=[before], lacks=[after])
    site.commit()


@pytest.mark.hunt(minutes=8, rounds=8)
def test_restores_under_load(site, rounds):
    """The agent is killed under load, so the coordinator has commits that have not ended."""
    for _ in range(rounds or 1):
        site.use_new_directory()
        with site.load(kill=True) as bank:
            site.do("base")
            before = site.commit()
            site.do("point")
            after = site.commit()
            site.do("logs")
            bank.await_progress(20, 60)
            site.cluster.processes["agent_both"].kill()
        rolled_back = site.do(*RESTORE, "roll-back", "start").count(": rolled back txc-")
        transfers = site.assert_whole(has=[before], lacks=[after])
        print(f"\nthe restore is whole: {len(transfers)} transfers; {rolled_back} branches were prepared at the point")


def test_a_restore_is_torn_without_the_rollback(site):
    site.do("base")
    with site.half_prepared() as across:
        site.do("point")
    site.do("logs", *RESTORE, "start")
    assert site.ledgers() == [{across[0]}, {across[1]}]
    site.await_sweep()
    site.do("stop")
    site.refuses(PROCEDURES["roll-back"], 1, "an agent has already served it")


def test_a_point_survives_a_crash_of_postgresql(site):
    """WAL that was not flushed at the point is lost, and a later commit takes its place."""
    postgres = site.cluster.postgres
    site.do("base")
    before = site.commit()
    writers = "backend_type IN ('walwriter', 'background writer', 'checkpointer')"
    for (pid,) in postgres.rows(f"SELECT pid FROM pg_stat_activity WHERE {writers}"):
        os.kill(int(pid), signal.SIGSTOP)
    agent = site.cluster.processes["agent_both"]
    poll(lambda: postgres.markers("committed") == 0, 60, "the sweep, whose commit would flush the WAL")
    postgres.psql("-c", "BEGIN; SELECT pg_logical_emit_message(true, 'filler', repeat('x', 500000)); ROLLBACK")
    site.do("point")
    postgres.kill()
    postgres.start()
    agent.stop()
    site.cluster.start_agent("both")
    site.cluster.wait_ready()
    after = site.commit()
    site.do("logs", *RESTORE, "roll-back", "start")
    site.assert_whole(has=[before], lacks=[after])


def test_an_idle_postgresql_reaches_the_point(site):
    """The point is at the start of a WAL file, where pg_switch_wal does nothing."""
    site.do("base")
    site.cluster.postgres.psql("-c", "SELECT pg_switch_wal()")
    site.do("point", "logs", *RESTORE, "roll-back", "start")
    site.assert_whole()


def test_a_later_point_is_reached_after_a_restore_to_an_earlier_one(site):
    """The first restore has archived a newer timeline, which lacks the later point."""
    site.do("base")
    earlier, later = site.point, f"{site.point}.later"
    site.do("point")
    between = site.commit()
    site.point = later
    site.do("point", "logs")
    site.point = earlier
    site.do(*RESTORE, "roll-back", "start")
    site.assert_whole(lacks=[between])
    site.follow("".join(PROCEDURES["logs"].splitlines(keepends=True)[:3]))
    site.point = later
    site.do(*RESTORE, "roll-back", "start")
    site.assert_whole(has=[between])


def test_a_dump_is_no_base_for_a_replay(site):
    mariadb = site.cluster.mariadb
    with site.half_prepared():
        site.do("dump")
        file, position = mariadb.rows("SHOW MASTER STATUS")[0][:2]
    mariadb.sql("FLUSH BINARY LOGS")
    site.do("dump-restore")
    site.refuses(f'mariadb-binlog --start-position={position} "$MYDATA/{file}" | mariadb', 1, "ERROR 1397")


def test_a_point_needs_a_binary_log(site):
    site.cluster.mariadb.options.append("--skip-log-bin")
    site.follow("systemctl stop txagent; systemctl restart mariadb; systemctl start txagent")
    site.cluster.wait_ready()
    site.refuses("txctl restore-point monday", 2, "enable log_bin")
    site.do("dump")
