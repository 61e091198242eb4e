# SPDX-License-Identifier: Apache-2.0
"""No failover of PostgreSQL splits a transaction: votes wait until the standbys have their branches.

All settings are the defaults, unless a case names one.
"""
import contextlib
import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg2
import pytest
from psycopg2.extras import PhysicalReplicationConnection

import txcoord
from cluster import poll
from processes import Process
from standby_site import new_site
from transfer import Transfer, balances, transferred
from txcoord import Code

pytestmark = pytest.mark.damages


@pytest.fixture
def site():
    with new_site() as one:
        yield one


WAYS = ("executed", "hinted", "enlisted") * 2


def fail_over_after_a_stall(site, seconds=2):
    """Returns what six transfers are told that get these seconds to commit while the standby is stalled."""
    site.stall()
    with ThreadPoolExecutor(len(WAYS)) as pool:
        told = [pool.submit(site.transfer, account, way) for account, way in enumerate(WAYS)]
        wait(told, seconds)
        site.fail_over()
        return [one.result() for one in told]


# --- asynchronous standbys


def test_a_failover_after_a_stall_splits_nothing(site):
    site.follow()
    site.start("accept = replication")
    told = fail_over_after_a_stall(site)
    assert all(error != Code.OK and error.retryable for error in told), told
    assert site.torn() == []
    assert site.transfer(1) == Code.OK


def test_without_the_barrier_the_same_failover_splits_all():
    with new_site(accept_pg=["asynchronous_failover"]) as site:
        site.follow()
        site.start()
        assert fail_over_after_a_stall(site, 60) == [Code.OK] * len(WAYS)
        assert site.torn() == list(range(len(WAYS)))


@pytest.mark.slow
def test_a_last_resource_that_the_standby_lacks_is_rolled_back_everywhere():
    with new_site(last_resource=True) as site:
        site.follow()
        site.start()
        site.stall()
        before = balances(site.cluster)
        transfer = Transfer(site.cluster, "2pc")
        poll(lambda: balances(site.cluster)[0] != before[0], 30, "the last resource has committed")
        assert site.cluster.mariadb.prepared() == 1
        site.fail_over()
        code, text = transfer.outcome()
        assert code != 0 and "rolled back" in text, text
        assert site.torn() == [] and balances(site.cluster) == before


@pytest.mark.slow
def test_a_short_stall_only_delays_and_a_long_one_names_the_standby(site):
    site.follow()
    site.start()
    with ThreadPoolExecutor(1) as pool:
        resume = site.stall()
        told = pool.submit(site.transfer, 1)
        poll(lambda: "the standbys of its database" in site.cluster.txctl("in-doubt", "--older", "0")[1], 30,
             "the operator sees why it waits")
        resume()
        assert told.result() == Code.OK

        resume = site.stall()
        told = pool.submit(site.transfer, 2)
        poll(lambda: '"near"' in site.status()[1], 30, "status names the standby")
        assert site.status()[0] != 0 and not told.done()

        error = site.transfer(3, timeout=2)
        assert error.code == Code.ROLLED_BACK and "the standbys of bank_pg" in str(error), error
        resume()
        assert told.result() == Code.OK
    assert site.torn() == []


@pytest.mark.slow
@pytest.mark.parametrize("end", ["stop", "kill"])
def test_a_restart_of_the_standby_fails_no_call(site, end):
    standby = site.follow()
    site.start()

    def restart():
        for _ in range(3):
            getattr(standby, end)()
            time.sleep(0.5)
            standby.start()
            site.primary.await_replicas()

    with ThreadPoolExecutor(1) as pool:
        restarts = pool.submit(restart)
        told = []
        while not restarts.done():
            told.append(site.transfer(1, WAYS[len(told) % len(WAYS)]))
        restarts.result()
    assert set(told) == {Code.OK}, told


@pytest.mark.slow
def test_a_first_standby_is_awaited_soon(site):
    site.start()
    site.follow()
    time.sleep(3)  # a scan, and a heartbeat
    assert Code.OK not in fail_over_after_a_stall(site)
    assert site.torn() == []


@pytest.mark.slow
def test_only_the_named_standbys_are_awaited(site):
    site.follow()
    site.follow("far")
    site.start("standbys = \"near, primary\"")
    assert site.status()[0] == 0, site.status()
    resume = site.stall("far")
    assert site.transfer(1) == Code.OK
    resume()
    assert Code.OK not in fail_over_after_a_stall(site)
    assert site.torn() == []


def test_no_commit_waits_for_a_standby_that_is_never_promoted(site):
    site.follow()
    site.start("never_promoted = \"far, Near\"")
    site.stall()
    assert site.transfer(1, timeout=20) == Code.OK
    assert Transfer(site.cluster, "3pc").outcome()[0] == 0
    assert "No standby is connected" in site.cluster.txctl("doctor")[1]


def test_a_majority_goes_on_without_a_stalled_standby(site):
    site.follow()
    site.follow("far")
    site.start()
    site.stall("far")
    assert [site.transfer(1, way, timeout=20) for way in WAYS[:3]] == [Code.OK] * 3
    poll(lambda: '"far"' in site.status()[1], 30, "status names the standby")
    assert Code.OK not in fail_over_after_a_stall(site)
    assert site.torn() == []


@pytest.mark.slow
def test_the_doctor_names_the_hosts_that_no_commit_waits_for(site):
    def hosts():
        findings = json.loads(site.cluster.txctl("--json", "--timeout", "30s", "doctor")[1])["checks"]
        return next(one["text"] for one in findings if one["check"] == "hosts")

    near = site.follow()
    site.start()
    assert hosts() == f"no commit waits for these hosts: {site.cluster.path('far')}"

    cascaded = near.replica(site.cluster.path("far"))
    site.cluster.others.append(cascaded)
    assert hosts() == f"no commit waits for these hosts: {site.cluster.path('far')}"

    cascaded.psql("-c", f"ALTER SYSTEM SET primary_conninfo = '{site.primary.conninfo()} application_name=far'",
                  "-c", "SELECT pg_reload_conf()")
    poll(lambda: hosts() == "commits wait for each host that may be promoted", 30, "it follows the primary")


@pytest.mark.slow
def test_a_misspelt_name_does_not_turn_the_wait_off(site):
    site.follow()
    site.start("standbys = naer")
    assert Code.OK not in fail_over_after_a_stall(site)
    assert site.torn() == []


@pytest.mark.slow
def test_a_backup_and_a_subscriber_are_no_standbys():
    with new_site(postgres=["wal_level=logical"]) as site:
        server = site.primary
        os.mkdir(archive := site.cluster.path("archive"))
        logical = [f"{server.bin}/pg_recvlogical", "-d", server.conninfo(), "--slot=changes"]
        subprocess.run([*logical, "--create-slot", "--plugin=test_decoding"], check=True)
        site.cluster.others += [
            Process([f"{server.bin}/pg_receivewal", "-d", f"{server.conninfo()} application_name=near", "-D", archive,
                     "--synchronous"], site.cluster.path("receivewal.log")),
            Process([*logical, "--start", "-F1", "-s1", "-f", os.devnull], site.cluster.path("recvlogical.log"))]
        streaming = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
        poll(lambda: server.rows(streaming)[0][0] == "2", 30, "both stream")
        site.start()
        server.psql("-c", "ALTER SYSTEM SET synchronous_standby_names = 'near'", "-c", "SELECT pg_reload_conf()")
        poll(lambda: "is no standby" in site.cluster.txctl("doctor")[1], 30, "the doctor warns")
        assert "No standby is connected" in site.cluster.txctl("doctor")[1]

        leave_the_synchronous_mode(site)
        server.hold_replicas()
        assert site.transfer(1) == Code.OK
        assert Transfer(site.cluster, "3pc").outcome()[0] == 0


def test_a_backup_that_reports_a_replayed_position_is_no_standby(site):
    """WAL-G reports the start of its current segment as written, flushed and replayed."""
    conninfo = site.primary.conninfo()
    with contextlib.closing(psycopg2.connect(conninfo, connection_factory=PhysicalReplicationConnection)) as backup:
        cursor = backup.cursor()
        start = int(site.primary.rows("SELECT pg_current_wal_lsn() - '0/0'")[0][0]) & ~0xffffff
        cursor.start_replication(start_lsn=start)
        cursor.send_feedback(write_lsn=start, flush_lsn=start, apply_lsn=start, force=True)

        def streams():
            while cursor.read_message():
                pass
            return site.primary.rows("SELECT count(replay_lsn) FROM pg_stat_replication WHERE state = 'streaming'"
                                     )[0][0] == "1"

        poll(streams, 30, "the backup streams")
        site.start()


def test_three_phase_commit_needs_a_synchronous_standby(site):
    site.follow()
    site.start()
    before = balances(site.cluster)
    code, text = Transfer(site.cluster, "3pc").outcome()
    assert code != 0 and "asynchronous standby" in text and balances(site.cluster) == before, text

    site.primary.psql("-c", "ALTER SYSTEM SET synchronous_standby_names = 'near'", "-c", "SELECT pg_reload_conf()")
    poll(lambda: Transfer(site.cluster, "3pc").outcome()[0] == 0, 30, "it commits")
    assert balances(site.cluster) == transferred(before)


# --- synchronous standbys


@pytest.mark.slow
def test_a_long_restart_of_a_synchronous_standby_only_delays(site):
    standby = site.follow(synchronous=True)
    site.start()
    before = balances(site.cluster)
    with txcoord.Client(site.cluster.endpoint) as client, ThreadPoolExecutor(1) as pool:
        with client.begin(timeout=60) as tx:
            tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1", last=True)
            tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1")
            poll(lambda: site.primary.prepared() == 1, 30, "the branch is prepared")
            site.primary.await_replicas()
            standby.stop()
            pool.submit(lambda: (time.sleep(7), standby.start()))
    assert balances(site.cluster) == transferred(before)


def end_the_waiting_session(site):
    site.primary.psql("-c", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")


def cancel_the_wait(site):
    site.primary.psql("-c", "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")


def restart_the_primary(site):
    site.primary.kill()
    site.primary.start()


def leave_the_synchronous_mode(site):
    site.primary.psql("-c", "ALTER SYSTEM RESET synchronous_standby_names", "-c", "SELECT pg_reload_conf()")


@pytest.mark.parametrize("end_wait, way", [
    (end_the_waiting_session, "executed"),
    *(pytest.param(*case, marks=pytest.mark.slow) for case in [
        (end_the_waiting_session, "enlisted"), (cancel_the_wait, "executed"), (cancel_the_wait, "enlisted"),
        (restart_the_primary, "executed"), (restart_the_primary, "enlisted"), (leave_the_synchronous_mode, "hinted")])])
def test_a_prepare_whose_wait_was_cut_short_does_not_commit(site, end_wait, way):
    standby = site.follow(synchronous=True)
    site.start()
    site.primary.await_replicas()
    if end_wait is leave_the_synchronous_mode:
        site.stall()
    else:
        standby.stop()

    with ThreadPoolExecutor(1) as pool:
        told = pool.submit(site.transfer, 2, way)
        poll(lambda: site.primary.prepared() == 1, 30, "the prepare waits for the standby")
        end_wait(site)
        time.sleep(3)
        site.primary.kill()
        if end_wait is not leave_the_synchronous_mode:
            standby.start()
        site.fail_over()
        assert told.result() != Code.OK
    assert site.torn() == []
