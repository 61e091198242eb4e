# SPDX-License-Identifier: Apache-2.0
"""No failover of PostgreSQL splits a transaction: votes wait until the standbys have their branches.

All settings are the defaults, unless a case names one.
"""
import contextlib
import json
import os
import re
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg2
import pytest
from psycopg2.extras import PhysicalReplicationConnection

import txcoord
import txcoord.psycopg2
from cluster import Cluster, await_nothing_in_doubt, poll
from processes import Process
from transfer import Transfer, balances, prepared, transferred
from txcoord import Code

pytestmark = pytest.mark.damages


class Site:
    """A cluster whose agent knows the primary and its standbys by their addresses."""

    def __init__(self, cluster):
        self.cluster, self.primary, self.standbys = cluster, cluster.postgres, {}
        folders = ",".join([self.primary.folder, cluster.path("near"), cluster.path("far")])
        self.conninfo = f"host={folders} user=txagent dbname=bank target_session_attrs=read-write"

    def follow(self, name="near", synchronous=False):
        standby = self.standbys[name] = self.primary.replica(self.cluster.path(name), synchronous)
        self.cluster.others.append(standby)
        return standby

    def start(self, *lines):
        section = self.cluster.agent_config("pg").split("\nrm\n")[1]
        self.cluster.sections["pg"] = (section.replace(self.primary.conninfo("txagent"), self.conninfo) +
                                       "".join(f"        {line}\n" for line in lines))
        self.cluster.start_daemons()
        assert self.transfer(1) == Code.OK

    def stall(self, name="near"):
        """The standby gets nothing more.  Returns a function that lets it go on."""
        self.primary.await_replicas()
        sender = int(self.primary.rows(f"SELECT pid FROM pg_stat_replication WHERE application_name = '{name}'")[0][0])
        os.kill(sender, signal.SIGSTOP)
        return lambda: os.kill(sender, signal.SIGCONT)

    def fail_over(self):
        self.primary.kill()
        self.cluster.postgres = self.standbys["near"]
        self.cluster.postgres.promote()

    def transfer(self, account, way="executed", timeout=60):
        """Returns Code.OK, or the error."""
        with txcoord.Client(self.cluster.endpoint) as client, contextlib.ExitStack() as stack:
            try:
                with client.begin(timeout=timeout) as tx:
                    debit = f"UPDATE acct SET bal = bal - 5 WHERE id = {account}"
                    if way == "enlisted":
                        own = stack.enter_context(contextlib.closing(
                            psycopg2.connect(self.conninfo, connection_factory=txcoord.psycopg2.Connection)))
                        tx.enlist("bank_pg", own)
                        own.cursor().execute(debit)
                    else:
                        tx.execute("bank_pg", debit, last=way == "hinted")
                    tx.execute("bank_my", f"UPDATE acct SET bal = bal + 5 WHERE id = {account}", last=way == "hinted")
            except txcoord.Error as error:
                return error
        return Code.OK

    def torn(self):
        """The accounts in which a transfer is half done."""
        poll(lambda: prepared(self.cluster) == 0, 60, "nothing is prepared any more")
        await_nothing_in_doubt(self.cluster)
        sql = "SELECT bal FROM acct ORDER BY id"
        pairs = zip(self.cluster.postgres.rows(sql), self.cluster.mariadb.rows(sql))
        return [account for account, (pg, my) in enumerate(pairs) if int(pg[0]) + int(my[0]) != 2000]

    def status(self):
        code, out, _ = self.cluster.txctl("status")
        return code, " ".join(out.split())


@contextlib.contextmanager
def new_site(**settings):
    with Cluster(settings={"connections": 8, "inquiry": "2s", "heartbeat": "1s", "scan": "10s", **settings}) as cluster:
        cluster.start_databases(rows=10, balance=1000)
        yield Site(cluster)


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
        time.sleep(6)  # The barrier's own time-out must not roll the other branch back.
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
        error = site.transfer(2)
        assert error.code == Code.ROLLED_BACK and error.retryable and '"near"' in str(error), error
        poll(lambda: '"near"' in site.status()[1], 30, "status names the standby")
        assert site.status()[0] != 0

        told = pool.submit(site.transfer, 3)
        time.sleep(1)
        site.primary.psql("-c", "SELECT 1 FROM acct WHERE id = 3 FOR UPDATE NOWAIT")  # It waits without locks.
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


@pytest.mark.slow
def test_a_misspelt_name_does_not_turn_the_wait_off(site):
    site.follow()
    site.start("standbys = naer")
    assert Code.OK not in fail_over_after_a_stall(site)
    assert site.torn() == []


@pytest.mark.slow
def test_the_advice_for_a_standby_that_is_gone_lets_commits_go_on(site):
    standby = site.follow()
    site.start()
    standby.signal(signal.SIGSTOP)
    sender = re.search(r"process (\d+)", str(site.transfer(1)))[1]
    poll(lambda: "does not keep up" in site.cluster.tail("agent_pg"), 30, "the agent's log says so")
    site.primary.psql("-c", f"SELECT pg_terminate_backend({sender})")
    assert site.transfer(1) == Code.OK
    standby.kill()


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


@pytest.mark.slow
def test_a_standby_that_was_left_out_is_served_only_with_consent(site):
    site.follow().psql("-c", "ALTER SYSTEM SET wal_receiver_timeout = 0", "-c", "SELECT pg_reload_conf()")
    site.start()
    site.stall()
    assert site.transfer(1) != Code.OK
    poll(lambda: site.transfer(2) == Code.OK, 120, "commits go on without the standby")
    code, text = site.status()
    assert code != 0 and '"near"' in text, text
    time.sleep(3)  # a sweep

    site.fail_over()
    poll(lambda: "accept-database bank_pg agent_pg" in site.status()[1], 60, "status asks for consent")
    assert site.transfer(3, timeout=2) != Code.OK
    code, out, err = site.cluster.txctl("--yes", "accept-database", "bank_pg", "agent_pg")
    assert code == 0, out + err
    poll(lambda: site.transfer(3) == Code.OK, 60, "the standby is served")
    poll(lambda: len(json.loads(site.cluster.txctl("--json", "lost", "bank_pg")[1])["lost"]) == 1, 30,
         "the commit that it lacks is named")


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
