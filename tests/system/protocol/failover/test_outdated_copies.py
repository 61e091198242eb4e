# SPDX-License-Identifier: Apache-2.0
"""A copy that lacks a logged commit takes no new branch without consent, and every other copy needs nobody."""
import contextlib
import json
import signal

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, await_nothing_in_doubt, poll
from copies import Copy, lead_to_mariadb, parts_of
from databases import MYSQLD
from transfer import prepared
from txcoord import Code

pytestmark = pytest.mark.damages

SEMI_SYNCHRONOUS = ["--log-bin", "--binlog-format=ROW", "--server-id=1", "--sync-binlog=1",
                    "--rpl-semi-sync-master-timeout=4294967295", "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
                    "--rpl-semi-sync-slave-enabled=1"]
only_mariadb = pytest.mark.skipif(bool(MYSQLD), reason="MySQL has other options")


class Site:
    """A cluster whose agents follow each database to the server that takes its place."""

    def __init__(self, cluster):
        self.cluster = cluster
        folders = ",".join([cluster.postgres.folder, cluster.path("near"), cluster.path("far")])
        self.conninfo = f"host={folders} user=txagent dbname=bank target_session_attrs=read-write"

    def follow(self, server, name):
        self.cluster.others.append(standby := server.replica(self.cluster.path(name)))
        return standby

    def start(self):
        cluster = self.cluster
        lead_to_mariadb(cluster)
        for kind, old, new in (("pg", cluster.postgres.conninfo("txagent"), self.conninfo),
                               ("my", cluster.mariadb.socket, cluster.path("mariadb"))):
            cluster.sections[kind] = cluster.agent_config(kind).split("\nrm\n")[1].replace(old, new)
        cluster.start_daemons()
        self.commit()

    def promote(self, standby):
        standby.promote()
        self.cluster.postgres = standby

    def transfer(self, enlisted=False):
        """Returns the gtrid, or raises the error."""
        with txcoord.Client(self.cluster.endpoint) as client, contextlib.ExitStack() as stack:
            with client.begin(timeout=60) as tx:
                debit = "UPDATE acct SET bal = bal - 5 WHERE id = 1"
                if enlisted:
                    own = stack.enter_context(contextlib.closing(
                        psycopg2.connect(self.conninfo, connection_factory=txcoord.psycopg2.Connection)))
                    tx.enlist("bank_pg", own)
                    own.cursor().execute(debit)
                else:
                    tx.execute("bank_pg", debit)
                tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1")
                return tx.gtrid

    def commit(self):
        """Repeats a transfer as an application would, for example after a failover has ended its branch."""
        def attempt():
            try:
                return self.transfer()
            except txcoord.Error as error:
                if not error.retryable:
                    raise
                return None

        return poll(attempt, 90, "a transfer commits")

    def balance(self, rm):
        server = self.cluster.postgres if rm == "bank_pg" else self.cluster.mariadb
        return int(server.rows("SELECT bal FROM acct WHERE id = 1")[0][0])

    def lost(self, rm):
        return {one["gtrid"] for one in json.loads(self.cluster.txctl("--json", "lost", rm)[1])["lost"]}

    def txctl(self, *words):
        code, out, err = self.cluster.txctl("--yes", *words)
        assert code == 0, out + err

    def expect_hold(self, rm):
        """Transfers are tried from the first moment on, and none may get through."""
        before, remedy = self.balance(rm), f"accept-database {rm} agent_{rm.removeprefix('bank_')}"
        with pytest.raises(txcoord.Error, match=remedy) as refusal:
            self.commit()
        assert refusal.value.code == Code.ECONFIG
        assert self.balance(rm) == before
        poll(lambda: remedy in " ".join(self.cluster.txctl("status")[1].split()), 30, "status names the remedy")
        assert self.cluster.rms()[rm]["needs_consent"]

    def expect_no_loss(self):
        self.commit()
        poll(lambda: prepared(self.cluster) == 0, 60, "nothing is prepared any more")
        assert self.balance("bank_pg") + self.balance("bank_my") == 2000
        assert not self.lost("bank_pg") and not self.lost("bank_my")

    def restart_agent(self, kind):
        self.cluster.processes[f"agent_{kind}"].kill()
        self.cluster.start_agent(kind)


@contextlib.contextmanager
def new_site(**settings):
    with Cluster(settings={"connections": 8, "inquiry": "2s", "heartbeat": "1s", "scan": "10s", **settings}) as cluster:
        cluster.start_databases(rows=10, balance=1000)
        yield Site(cluster)


@pytest.fixture
def site():
    with new_site() as one:
        yield one


# --- copies that lack commits


@pytest.mark.slow
def test_a_standby_that_has_stopped_while_nothing_committed_needs_consent(site):
    cluster = site.cluster
    standby = site.follow(cluster.postgres, "near")
    site.start()
    cluster.postgres.await_replicas()
    standby.stop()
    poll(lambda: not cluster.rms()["bank_pg"].get("replication"), 90, "the agent has forgotten the standby")
    missing = {site.commit() for _ in range(3)}
    cluster.postgres.kill()
    standby.start()
    site.promote(standby)

    site.expect_hold("bank_pg")
    with pytest.raises(txcoord.Error, match="ECONFIG"):
        site.transfer(enlisted=True)
    poll(lambda: site.lost("bank_pg") == missing, 30, "the lost commits are named")

    site.restart_agent("pg")  # The sweep has passed the lost commits by now.
    poll(lambda: cluster.ask_agent("pg", "status").get("rms", [{}])[0].get("rm_state") == "accepted", 30, "it is back")
    site.expect_hold("bank_pg")

    site.txctl("accept-database", "bank_pg", "agent_pg")
    site.transfer()
    site.restart_agent("pg")
    site.commit()
    assert site.lost("bank_pg") == missing


@pytest.mark.slow
def test_a_standby_that_was_left_out_needs_consent(site):
    cluster = site.cluster
    standby = site.follow(cluster.postgres, "near")
    standby.psql("-c", "ALTER SYSTEM SET wal_receiver_timeout = 0", "-c", "SELECT pg_reload_conf()")
    site.start()
    cluster.postgres.await_replicas()
    cluster.postgres.hold_replicas()
    missing = site.commit()
    cluster.postgres.kill()
    site.promote(standby)
    site.expect_hold("bank_pg")
    poll(lambda: site.lost("bank_pg") == {missing}, 30, "the lost commit is named")


def test_a_cascaded_standby_needs_consent(site):
    cluster = site.cluster
    near = site.follow(cluster.postgres, "near")
    far = site.follow(near, "far")
    site.start()
    poll(lambda: far.rows("SELECT bal FROM acct WHERE id = 1") == [["995"]], 30, "the cascade has the first transfer")
    near.hold_replicas()
    missing = site.commit()
    cluster.postgres.kill()
    near.kill()
    site.promote(far)

    site.expect_hold("bank_pg")
    poll(lambda: site.lost("bank_pg") == {missing}, 30, "the lost commit is named")
    site.txctl("lost", "bank_pg", "repaired")
    poll(lambda: not cluster.rms()["bank_pg"]["needs_consent"], 30, "the repair counts as consent")
    site.commit()


@pytest.mark.slow
@only_mariadb
def test_the_replica_that_has_not_acknowledged_needs_consent():
    with new_site(mariadb=SEMI_SYNCHRONOUS, accept_my=["synchronous_failover"]) as site:
        cluster, primary = site.cluster, site.cluster.mariadb
        outdated, current = site.follow(primary, "outdated"), site.follow(primary, "current")
        current.sql("STOP SLAVE; SET GLOBAL server_id = 3", database=None)

        def follow(server, source):
            port = source.sql("SELECT @@port", database=None)
            server.sql(f"STOP SLAVE; CHANGE MASTER TO master_port = {port}; START SLAVE", database=None)

        follow(outdated, primary)
        follow(current, primary)
        primary.sql("SET GLOBAL rpl_semi_sync_master_enabled = 1")
        site.start()
        primary.await_replica(outdated)
        outdated.hold()
        missing = site.commit()
        primary.kill()

        outdated.promote()
        outdated.options += [one for one in primary.options if "networking" in one or "--port" in one or "bind" in one]
        outdated.stop()
        outdated.start()
        current.sql("STOP SLAVE; RESET MASTER; SET GLOBAL gtid_slave_pos = "
                    f"'{outdated.sql('SELECT @@gtid_binlog_pos')}', slave_exec_mode = IDEMPOTENT", database=None)
        follow(current, outdated)
        outdated.sql("SET GLOBAL rpl_semi_sync_master_enabled = 1")
        cluster.mariadb = outdated
        lead_to_mariadb(cluster)

        site.expect_hold("bank_my")
        poll(lambda: site.lost("bank_my") == {missing}, 30, "the lost commit is named")
        site.txctl("accept-database", "bank_my", "agent_my")
        site.commit()


@pytest.mark.slow
@pytest.mark.parametrize("part, rm", [("postgres", "bank_pg"), ("mariadb", "bank_my")])
def test_each_restore_needs_consent_of_its_own(site, part, rm):
    site.start()
    for attempt in range(2):
        copy = Copy([parts_of(site.cluster)[part]], site.cluster.path(f"backup{attempt}"))
        missing = site.commit()
        copy.put_back()
        site.expect_hold(rm)
        poll(lambda: missing in site.lost(rm), 30, "the lost commit is named")
        site.txctl("accept-database", rm, f"agent_{rm.removeprefix('bank_')}")
        site.transfer()


@pytest.mark.slow
@pytest.mark.parametrize("part, kind", [("postgres", "pg"), ("mariadb", "my")])
def test_a_read_lock_on_the_markers_hides_no_loss(site, part, kind):
    cluster, rm = site.cluster, f"bank_{kind}"
    site.start()
    copy = Copy([parts_of(cluster)[part]], cluster.path("backup"))
    site.commit()
    poll(lambda: prepared(cluster) == 0, 30, "the transfer has ended")
    cluster.processes[f"agent_{kind}"].kill()
    copy.put_back()

    if kind == "pg":
        locker, lock = psycopg2.connect(cluster.postgres.conninfo()), "LOCK txcoord.branch IN SHARE MODE"
    else:
        locker = pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank")
        lock = "LOCK TABLES txcoord_branch READ"
    with contextlib.closing(locker), txcoord.Client(cluster.endpoint) as client:
        locker.cursor().execute(lock)
        cluster.start_agent(kind)
        with pytest.raises(txcoord.Error), client.begin(timeout=10) as tx:
            tx.execute(rm, "SELECT bal FROM acct WHERE id = 1")
    site.expect_hold(rm)


@pytest.mark.slow
def test_a_commit_that_has_not_ended_needs_consent_once(site):
    cluster = site.cluster
    site.start()
    copy = Copy([parts_of(cluster)["postgres"]], cluster.path("backup"))
    with txcoord.Client(cluster.endpoint) as client, contextlib.closing(client.begin(timeout=60)) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 2", last=True)
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 2", last=True)
        cluster.processes["agent_my"].signal(signal.SIGSTOP)
        with contextlib.suppress(txcoord.Error):
            tx.commit(wait=3)
        poll(lambda: cluster.postgres.markers("committed") and not cluster.postgres.prepared(), 30, "one has committed")
    copy.put_back()

    def reads():
        return cluster.txsql("@bank_pg SELECT 1;")

    poll(lambda: "accept-database" in "".join(map(str, reads())), 60, "the copy is on hold")
    site.txctl("accept-database", "bank_pg", "agent_pg")
    assert reads()[0] == 0
    site.restart_agent("pg")
    poll(lambda: reads()[0] == 0, 30, "the consent outlasts the agent")
    cluster.processes["agent_my"].signal(signal.SIGCONT)
    poll(lambda: len(site.lost("bank_pg")) == 1, 60, "the lost commit is named when it has ended")
    site.commit()


@pytest.mark.slow
def test_a_dump_that_is_loaded_beside_a_connected_agent_needs_consent(site):
    server = site.cluster.postgres
    site.start()
    tables = ("acct", "txcoord.branch", "txcoord.swept")
    server.psql("-c", "BEGIN ISOLATION LEVEL REPEATABLE READ;" + "".join(
        f"CREATE TABLE saved_{number} AS TABLE {table};" for number, table in enumerate(tables)) + "COMMIT")
    site.commit()
    poll(lambda: server.markers("committed") == 0, 30, "the markers are swept")
    server.psql("-c", "".join(
        f"DELETE FROM {table}; INSERT INTO {table} TABLE saved_{number};" for number, table in enumerate(tables)))
    poll(lambda: site.cluster.rms()["bank_pg"]["needs_consent"], 30, "the agent notices the restore")
    site.expect_hold("bank_pg")


# --- controls


@pytest.mark.slow
def test_an_operator_who_accepts_asynchronous_failovers_is_not_asked():
    with new_site(accept_pg=["asynchronous_failover"]) as site:
        standby = site.follow(site.cluster.postgres, "near")
        site.start()
        site.cluster.postgres.await_replicas()
        site.cluster.postgres.hold_replicas()
        missing = site.commit()
        site.cluster.postgres.kill()
        site.promote(standby)
        site.commit()
        poll(lambda: site.lost("bank_pg") == {missing}, 30, "the lost commit is named")


@pytest.mark.slow
def test_restarts_need_nobody(site):
    site.start()
    for kind, server in (("pg", site.cluster.postgres), ("my", site.cluster.mariadb)):
        server.kill()
        server.start()
        site.expect_no_loss()
        site.restart_agent(kind)
        site.expect_no_loss()


@pytest.mark.parametrize("end", [pytest.param("stop", marks=pytest.mark.slow), "kill"])
def test_a_switchover_and_a_failover_without_a_loss_need_nobody(site, end):
    standby = site.follow(site.cluster.postgres, "near")
    site.start()
    for _ in range(3):
        site.commit()
    getattr(site.cluster.postgres, end)()
    site.promote(standby)
    site.expect_no_loss()
    await_nothing_in_doubt(site.cluster)
