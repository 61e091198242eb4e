# SPDX-License-Identifier: Apache-2.0
"""A crash of MariaDB leaves its replicas running and equal (plugins/mysql/recovery/binlog.c).

--rounds says how often the primary is killed under load (default: 10).  A fifth as many power cuts follow.
"""
import contextlib
import glob
import os
import re
import subprocess
import textwrap
import time
from pathlib import Path

import pymysql
import pytest

import txcoord
from cluster import Failure, poll
from databases import procedures_of
from enlisted import MixedBank
from outages import BINARY_LOG, INSERT, MY, PG, Site, query
from paths import TOP
from programs import mariadb_of_debian

pytestmark = pytest.mark.damages

SCHEMA = procedures_of("bank")
TABLES = "acct, ledger, kept, txcoord_branch"
SEMI_SYNCHRONOUS = ["--rpl-semi-sync-master-enabled=1", "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
                    "--rpl-semi-sync-master-timeout=4294967295"]


@contextlib.contextmanager
def replicated(mysqld=None, disks=False, options=()):
    with Site(mysqld=mysqld, mariadb=[*BINARY_LOG, *options]) as site:
        site.start(disks=disks, followers=True)
        site.primary, site.replica, site.interrupted = site.cluster.mariadb, site.followers[MY], 0
        site.replica.sql("STOP REPLICA; CHANGE MASTER TO master_connect_retry = 1; "
                         "SET GLOBAL innodb_lock_wait_timeout = 2, slave_transaction_retries = 0; START REPLICA")
        yield site


@pytest.fixture
def site():
    with replicated() as site:
        yield site


def has_caught_up(site):
    """Raises Failure if the replica has stopped."""
    if number := site.replica.replication_error():
        raise Failure(f"the replica has stopped with error {number}")
    position = site.primary.sql("SELECT @@gtid_binlog_pos")
    return site.replica.sql(f"SELECT MASTER_GTID_WAIT('{position}', 0.5)") == "0"


def check_replica(site):
    """Call this when the load has ended."""
    def is_equal():
        return has_caught_up(site) and len({server.sql(f"CHECKSUM TABLE {TABLES}")
                                            for server in (site.primary, site.replica)}) == 1

    site.await_recovery()
    poll(is_equal, 120, "the replica equals its primary")
    if site.replica.prepared():
        raise Failure("the replica has stopped releasing the locks of a branch")


def repairs(site):
    """Returns how many ends the agent has repeated, and how many rollbacks it has logged."""
    log = Path(site.cluster.path("agent_my.log")).read_text()
    lines = re.findall(r"repeated the end of (\d+) branches, and logged the rollback of (\d+)", log)
    return sum(int(ends) for ends, _ in lines), sum(int(rollbacks) for _, rollbacks in lines)


def finding(site):
    """Returns what txctl doctor says against the repair, or ""."""
    found = re.search(r"^(warning|failed) .*binlog_repair.*\n(^ .*\n)*", site.cluster.txctl("doctor")[1], re.M)
    return found[0] if found else ""


# --- mismatches that are made by hand


def name(number, rm=MY):
    return f"'txc-0123456789abcdef.100.1p','{rm}.{number:016x}',1415070513"


def prepare(server, number, logged=True, rm=MY):
    xid = name(number, rm)
    server.sql(f"SET sql_log_bin = {logged}, pseudo_slave_mode = 1; XA START {xid}; {INSERT(-number)}; XA END {xid}; "
               f"XA PREPARE {xid}")


def lose_prepare(server, number, rm=MY):
    prepare(server, number, rm=rm)
    server.sql(f"SET sql_log_bin = 0; XA ROLLBACK {name(number, rm)}; FLUSH ENGINE LOGS")


def lose_end(server, number, end, settings="sql_log_bin = 1"):
    prepare(server, number)
    server.sql(f"SET {settings}; XA {end} {name(number)}; SET sql_log_bin = 0; DELETE FROM kept WHERE id = {-number}")
    prepare(server, number, logged=False)


def crash(site, meanwhile=lambda: None):
    site.kill(["mariadb"])
    meanwhile()
    site.restart(["mariadb"])


def test_both_mismatches_are_repaired_in_a_rotated_log_with_a_torn_end(site):
    def tear():
        with open(max(glob.glob(f"{site.primary.data}/binlog.0*[0-9]")), "ab") as log:
            log.write(bytes([1, 2, 3, 4, 2, 1, 0, 0, 0, 200, 0, 0, 0]) + bytes(20))  # of a query with 200 bytes

    lose_end(site.primary, 1, "COMMIT")
    lose_prepare(site.primary, 2)
    site.primary.sql("FLUSH BINARY LOGS")
    lose_end(site.primary, 3, "ROLLBACK")
    lose_prepare(site.primary, 4)
    poll(lambda: has_caught_up(site), 30, "the replica follows")
    site.primary.sql("FLUSH BINARY LOGS")  # A replica that reconnects does not need the torn file.
    site.replica.sql("STOP REPLICA")
    crash(site, tear)
    site.await_recovery()
    assert repairs(site) == (2, 2) and finding(site) == ""
    site.replica.sql("START REPLICA")
    check_replica(site)
    assert {number for number in site.kept(MY) if number < 0} == {-1}


# SHOW BINLOG EVENTS puts each of these settings of a session before the text of its events.
SHOWN_SETTINGS = ["foreign_key_checks = 0", "unique_checks = 0", "sql_auto_is_null = 1", "check_constraint_checks = 0",
                  "sql_if_exists = 1", "system_versioning_insert_history = 1"]


def test_the_settings_of_a_session_do_not_hide_the_end_of_its_branch(site):
    site.primary.sql("SET GLOBAL log_bin_compress = 1, log_bin_compress_min_len = 10")
    for number, settings in enumerate([*SHOWN_SETTINGS, ", ".join(SHOWN_SETTINGS)], 1):
        for signed, end in (number, "COMMIT"), (number + 10, "ROLLBACK"):
            xid = name(signed)
            site.primary.sql(f"SET {settings}; XA START {xid}; {INSERT(-signed)}; XA END {xid}; XA PREPARE {xid}; "
                             f"XA {end} {xid}")
    lose_end(site.primary, 20, "COMMIT", ", ".join(SHOWN_SETTINGS))
    site.primary.stop()
    site.restart(["mariadb"])
    check_replica(site)
    assert repairs(site) == (1, 0)


def test_the_witness_of_a_bulk_insert_does_not_stop_the_replica(site):
    """The agent creates a temporary table inside of such a branch (plugins/mysql/branch/bulk.c)."""
    with txcoord.Client(site.cluster.endpoint) as client:
        for number, rms, end in (1, (PG, MY), "commit"), (2, (PG, MY), "rollback"), (3, (MY,), "commit"):
            tx = client.begin()
            tx.execute(MY, "SET unique_checks = 0")
            for rm in rms:
                tx.execute(rm, INSERT(-number))
            getattr(tx, end)()
    check_replica(site)
    assert {number for number in site.kept(MY) if number < 0} == {-1, -3}


def test_the_text_of_a_statement_is_not_taken_for_the_end_of_a_branch(site):
    gtrid, bqual, format_id = name(1).replace("'", "").split(",")
    end = f"XA COMMIT X'{gtrid.encode().hex()}',X'{bqual.encode().hex()}',{format_id}"
    lose_prepare(site.primary, 1)
    site.primary.sql(f"CREATE DATABASE `a; {end[:40]}`; CREATE TABLE notes (note TEXT)")
    for database in None, "bank", f"a; {end[:40]}":
        with pymysql.connect(unix_socket=site.primary.socket, user="root", database=database, autocommit=True) as user:
            for settings in "binlog_format = ROW", "binlog_format = STATEMENT", "foreign_key_checks = 0":
                query(user, f"SET {settings}")
                query(user, f"set statement sql_if_exists=1 for insert into bank.notes values (1) -- ; {end}")
                query(user, f'/* {end} */ INSERT INTO bank.notes VALUES ("; {end}")')
    crash(site)
    check_replica(site)
    assert repairs(site) == (0, 1)


def test_a_crash_right_after_the_setup_of_an_upgrade_is_repaired(site):
    """The agent is stopped meanwhile, so that it cannot save a position of its own."""
    names = site.primary.sql(f"SELECT name FROM mysql.proc WHERE db = '{SCHEMA}' AND name LIKE 'txcoord_binlog%'")
    site.primary.sql("".join(f"DROP PROCEDURE {procedure};" for procedure in names.split()) +
                     "DROP TABLE log_position, stand_in", database=SCHEMA)
    site.cluster.processes["agent_my"].suspend()
    site.primary.install()
    lose_prepare(site.primary, 1)
    lose_end(site.primary, 2, "COMMIT")
    crash(site, site.cluster.processes["agent_my"].kill)
    site.primary.install()  # A second setup must keep the position of the first one.
    site.restart(["agent_my"])
    check_replica(site)
    assert repairs(site) == (1, 1)
    site.primary.sql(f"CALL {SCHEMA}.txcoord_binlog_save ('{MY}', NULL)")
    assert site.primary.sql(f"SELECT COUNT(*) FROM {SCHEMA}.log_position WHERE rm = ''") == "0", "the setup's row goes"


def test_an_interrupted_repair_is_completed_and_other_names_stay(site):
    lose_prepare(site.primary, 1)
    lose_prepare(site.primary, 2, rm="other")
    site.kill(["agent_my"])
    crash(site)
    gtrid = name(1).split(",")[0]
    assert site.primary.sql(f"CALL {SCHEMA}.txcoord_binlog_stand_in ('{MY}', {gtrid}, '{1:016x}')") == "1"
    crash(site)
    site.restart(["agent_my"])
    site.await_recovery()
    poll(lambda: has_caught_up(site), 30, "the replica follows")
    assert [row[3][-22:] for row in site.replica.rows("XA RECOVER")] == [f"other.{2:016x}"]


def test_a_server_that_has_been_a_replica_is_left_alone(site):
    """The branch has ended by replication, which the server's own log need not show."""
    lose_prepare(site.primary, 1)
    site.kill(["agent_my"])
    site.primary.sql("SET GLOBAL gtid_slave_pos = '7-2-1'")
    crash(site)
    site.restart(["agent_my"])
    site.await_recovery()
    assert repairs(site) == (0, 0)


def test_a_repair_that_fails_names_its_branches_and_the_database_serves(site):
    lose_prepare(site.primary, 1)
    site.primary.sql(f"DROP TABLE {SCHEMA}.stand_in")
    crash(site)
    site.await_recovery()
    said = poll(lambda: finding(site), 60, "doctor tells of the repair")
    assert name(1).removesuffix(",1415070513") in said and "stand_in" in said
    site.primary.sql(re.search(r"SET STATEMENT .*", said)[0])
    poll(lambda: not finding(site), 60, "the remedy ends the finding")


def test_a_commit_behind_an_event_that_is_too_large_is_not_rolled_back(site):
    prepare(site.primary, 1)
    site.primary.sql("CREATE TABLE large (b LONGBLOB); INSERT INTO large VALUES (REPEAT('a', 9000000)); "
                     f"UPDATE large SET b = REPEAT('b', 9000000); XA COMMIT {name(1)}; FLUSH ENGINE LOGS")
    crash(site)
    check_replica(site)
    assert "max_allowed_packet" in poll(lambda: finding(site), 60, "doctor tells of the repair")


def test_the_repair_waits_for_the_lock_of_a_backup(site):
    lose_prepare(site.primary, 1)
    site.kill(["agent_my"])
    crash(site)
    with site.connect(MY, administrator=True) as backup:
        query(backup, "FLUSH TABLES WITH READ LOCK")
        site.restart(["agent_my"])
        poll(lambda: "probably a backup" in site.cluster.tail("agent_my"), 60, "the agent meets the lock")
    check_replica(site)


def test_without_the_procedures_doctor_warns_until_the_setup(site):
    site.primary.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_binlog_state")
    crash(site)
    site.await_recovery()
    assert "stops its replicas" in finding(site)
    site.primary.install()
    poll(lambda: not finding(site), 60, "the setup ends the warning")


def test_the_agent_can_neither_read_nor_purge_the_log(site):
    def as_agent(sql):
        with pytest.raises(subprocess.CalledProcessError) as refusal:
            subprocess.run([*site.primary.client(), "--user=txagent_recovery", "-e", sql], check=True, text=True,
                           capture_output=True)
        return refusal.value.stderr

    for sql in "SHOW BINLOG EVENTS", "PURGE BINARY LOGS BEFORE NOW()", "SET sql_log_bin = 0":
        assert "Access denied" in as_agent(sql)
    assert "denied" in as_agent(f"DELETE FROM {SCHEMA}.log_position")
    assert "no repair is due" in as_agent(f"SET timestamp = 1; CALL {SCHEMA}.txcoord_binlog_read ('{MY}', 99, 4)")
    site.kill(["agent_my"])
    crash(site)
    assert "no repair is due" in as_agent(f"CALL {SCHEMA}.txcoord_binlog_read ('{MY}', 1, 4)")


@pytest.mark.slow
def test_the_saved_position_follows_the_log(site):
    site.primary.sql("FLUSH BINARY LOGS")
    site.await_recovery()
    last = int(site.primary.rows("SHOW MASTER STATUS")[0][0].split(".")[1])
    poll(lambda: int(site.primary.sql(f"SELECT saved_file FROM {SCHEMA}.log_position")) == last, 60, "it is saved")
    assert site.replica.sql(f"SELECT COUNT(*) FROM {SCHEMA}.log_position") == "0"


# --- the replica's own crash


def run_the_runbook(site):
    """Returns True if the script has skipped an event."""
    page = Path(TOP, "doc/operations/replication.md").read_text(encoding="utf-8")
    script = textwrap.dedent(re.search(r"^    ERROR=.*?\n\n", page, re.M | re.S)[0])
    options = f"--no-defaults --socket={site.replica.socket} --user=root bank"
    return subprocess.run(["bash", "-c", script], env=os.environ | {"REPLICA": options}, check=False).returncode == 0


@pytest.mark.parametrize("has_rows", [True, False])
def test_the_runbook_skips_a_commit_only_if_the_replica_has_its_rows(site, has_rows):
    site.kill(["agent_my"])  # It would delete the marker.
    xid = name(2 ** 63 + 5)
    with site.connect(MY, administrator=True) as connection:
        connection.autocommit(True)
        marker = f"INSERT INTO txcoord_branch VALUES (1, 1, 1, {5 - 2 ** 63}, 'p', 'committed', 0, 0)"
        for sql in f"XA START {xid}", marker, f"XA END {xid}", f"XA PREPARE {xid}":
            query(connection, sql)
        poll(lambda: has_caught_up(site), 30, "the replica follows")
        site.replica.sql(f"SET sql_log_bin = 0; XA {'COMMIT' if has_rows else 'ROLLBACK'} {xid}")
        query(connection, f"XA COMMIT {xid}")
    poll(lambda: site.replica.replication_error() == 1397, 30, "the replica stops")
    assert run_the_runbook(site) == has_rows


@pytest.mark.slow
def test_the_runbook_mends_a_replica_that_has_crashed(site, rounds):
    def has_recovered():
        if number := site.replica.replication_error():
            assert run_the_runbook(site), f"error {number}"
            stops.append(number)
        return site.replica.sql(f"SELECT MASTER_GTID_WAIT('{position}', 0.5)") == "0"

    bank, stops = MixedBank(site.cluster, 4), []
    bank.start_load()
    for _ in range(rounds or 10):
        bank.await_progress(50, 120)
        site.replica.kill()
        site.replica.start()
        position = site.primary.sql("SELECT @@gtid_binlog_pos")
        poll(has_recovered, 120, "the replica catches up")
    bank.stop_load()
    check_replica(site)
    print(f"\n    {rounds or 10} kills of the replica have stopped it with {stops}")


# --- under load


def crash_under_load(site, rng, faults):
    bank = MixedBank(site.cluster, 8)
    bank.start_load()
    for fault in faults:
        bank.await_progress(rng.randrange(20, 100), 120)
        getattr(site, fault)(["mariadb"])
        site.restart(["mariadb"])
        if rng.random() < 0.3:
            kill_the_agent_in_its_repair(site)
        poll(lambda: has_caught_up(site), 120, "the replica follows")
    bank.stop_load()
    check_replica(site)
    assert not bank.violations()
    bank.check_money()
    return bank.count()


def kill_the_agent_in_its_repair(site):
    """While a procedure of the repair runs, the server lists its session under their definer."""
    with site.connect(MY, administrator=True) as observer:
        deadline = time.monotonic() + 3
        while time.monotonic() < deadline:
            if any(user.endswith("_binlog") for _, user, *_ in query(observer, "SHOW PROCESSLIST")):
                site.interrupted += 1
                break
    site.restart(["agent_my"])


@pytest.mark.environment("durability")
@pytest.mark.disk
@pytest.mark.timeout(3600)
@pytest.mark.hunt(minutes=5, rounds=50)
@pytest.mark.parametrize("replica", ["parallel", "semi_synchronous"])
@pytest.mark.parametrize("release", ["bookworm", "trixie"])
def test_crashes_under_load_never_stop_the_replica(release, replica, rounds, rng):
    kills = rounds or 10
    with replicated(mariadb_of_debian(release), disks=True, options=["--max-binlog-size=1M"]) as site:
        if replica == "parallel":
            site.replica.sql("STOP REPLICA; SET GLOBAL slave_parallel_threads = 4, slave_transaction_retries = 10; "
                             "START REPLICA")
        else:
            site.replica.sql("STOP REPLICA; SET GLOBAL rpl_semi_sync_slave_enabled = 1; START REPLICA")
            site.primary.options += SEMI_SYNCHRONOUS
        transfers = crash_under_load(site, rng, ["kill"] * kills + ["cut_power"] * (kills // 5))
        print(f"\n    {transfers} transfers; the agent has repaired {repairs(site)} ends and prepares, "
              f"and was killed in {site.interrupted} repairs")


@pytest.mark.slow
def test_without_the_repair_the_replica_stops(site, rng):
    site.primary.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_binlog_state")
    with pytest.raises(Failure, match="the replica has stopped"):
        crash_under_load(site, rng, ["kill"] * 40)
