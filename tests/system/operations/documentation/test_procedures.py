# SPDX-License-Identifier: Apache-2.0
"""The procedures of replication.md and backup-and-restore.md for failover, backup and restore: an administrator who
follows them to the letter loses nothing that they do not name.  The commands are taken from the pages.

Needs root.
"""
import json
import os
import select
import subprocess

import pytest

from advice import follow
from cluster import Cluster, Failure, poll
from copies import LEASE, Case, Template, lead_to_mariadb, play, start
from fates import judge, prepared, worst_of_each
from manual import Machine, read_procedures
from transfer import balances, transferred

pytestmark = pytest.mark.slow

PROCEDURES = read_procedures("operations/replication.md") | read_procedures("operations/backup-and-restore.md")
FOUND = 3  # exit status of "txctl lost": there is something


# --- what goes wrong, and what the administrator does -----------------------------------------------------------------


class Procedure(Case):
    """Payments before, between and behind the steps of a procedure."""

    fates = ("committed", "rolled back", "then committed", "then rolled back", "later")
    agents = ("pg", "my")
    backup = restore = None  # names of procedures
    title = None  # of the case, if it is not the name of its procedure
    agent = "pg"
    machine = None
    said = ""  # by the commands

    def follow(self, name):
        self.machine = self.machine or Machine(self.cluster, self.agent, self.move)
        self.said = self.machine.follow("move_address () { systemctl move; }\n" + PROCEDURES[name], (0, FOUND))
        return self.said

    def take(self):
        if self.backup:
            self.follow(self.backup)

    def put_back(self):
        self.follow(self.restore)

    def move(self):
        raise Failure("no address moves here")


class PostgresqlFailover(Procedure):
    """A planned one: the primary sends all that it has before it stops, so that nothing may be lost."""
    restore = "postgresql-failover"
    standby = None

    def start_databases(self):
        super().start_databases()
        self.standby = self.cluster.postgres.replica(self.cluster.path("pg2"))
        self.cluster.others.append(self.standby)

    def put_back(self):
        super().put_back()
        self.cluster.postgres = self.standby


class MariadbFailover(Procedure):
    restore = "mariadb-failover"
    agent = "my"
    loses = ("later",)
    replica = None

    def start_databases(self):
        super().start_databases()
        self.replica = self.cluster.mariadb.replica(self.cluster.path("my2"))
        self.cluster.others.append(self.replica)

    def take(self):
        self.cluster.mariadb.await_replica(self.replica)
        self.replica.hold()

    def move(self):
        self.cluster.mariadb = self.replica
        lead_to_mariadb(self.cluster)


class MariadbSemiSynchronousFailover(MariadbFailover):
    """The replica has acknowledged all transactions after the copy, and has applied none of them.

    Nothing may be lost.
    """
    title = "mariadb-failover-semi-synchronous"
    loses = ()

    def start_databases(self):
        """Both servers get the options that the manual prints."""
        self.cluster.mariadb.options += [f"--{line.partition('#')[0].replace(' ', '')}"
                                         for line in PROCEDURES["mariadb-semi-synchronous"].splitlines()[1:]]
        self.cluster.mariadb.options.append("--rpl-semi-sync-master-enabled=0")  # until there is a replica
        super().start_databases()
        poll(lambda: self.status("clients") == 1, 60, "the replica has connected")
        self.cluster.mariadb.sql("SET GLOBAL rpl_semi_sync_master_enabled = 1")

    def status(self, name):
        return int(self.cluster.mariadb.rows(f"SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_master_{name}'")[0][1])

    def take(self):
        self.prepare_waits()
        self.replica.sql("STOP SLAVE SQL_THREAD")

    def prepare_waits(self):
        """With the default wait point, XA PREPARE returns although no replica has the branch."""
        primary = self.cluster.mariadb
        primary.await_replica(self.replica)
        self.replica.sql("STOP SLAVE IO_THREAD")
        sql = "XA START 'x'; UPDATE acct SET bal = bal + 1 WHERE id = 9; XA END 'x'; XA PREPARE 'x'"
        with subprocess.Popen(primary.client(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            def is_held():
                """The statement waits for the replica, or behind another one that does."""
                assert not select.select([session.stdout], [], [], 0)[0], "XA PREPARE has not returned"
                return self.status("wait_sessions") > 0 and "XA PREPARE 'x'" in primary.sql("SHOW PROCESSLIST")

            try:
                print(f"{sql}; SELECT 'prepared'; XA ROLLBACK 'x';", file=session.stdin, flush=True)
                poll(is_held, 60, "XA PREPARE waits for the replica")
            finally:
                self.replica.sql("START SLAVE IO_THREAD")
            assert session.communicate()[0] == "prepared\n", "XA PREPARE returns when the replica is back"

    def put_back(self):
        self.cluster.mariadb.kill()
        super().put_back()


class PostgresqlRestore(Procedure):
    backup, restore = "postgresql-backup", "postgresql-restore-copy"
    loses = ("later",)


class MariadbRestore(Procedure):
    backup, restore = "mariadb-backup", "mariadb-restore-copy"
    agent = "my"
    loses = ("later",)


class LogRestore(Procedure):
    """The coordinator dies with a decision on record that nobody else has heard; then its log is an old one."""
    backup, restore = "log-backup", "log-restore"

    def take(self):
        """The backup has a commit without its end.  Its markers are swept later, so it will be "perhaps lost"."""
        self.pay_and_die()
        super().take()
        poll(lambda: balances(self.cluster) == transferred((1000, 1000)), 30, "both have committed")

    def put_back(self):
        cluster = self.cluster
        before = balances(cluster)
        poll(lambda: cluster.postgres.markers("committed") + cluster.mariadb.markers("committed") == 0, 30, "the sweep")
        self.pay_and_die()
        assert [len(found) for found in prepared(cluster)] == [1, 1], "both branches are prepared"
        self.follow("log-restore")
        poll(lambda: "rejects the coordinator's log" in cluster.txctl("in-doubt")[1], 30, "a database rejects the log")
        self.follow("log-accept")
        cluster.wait_ready()
        assert [len(found) for found in prepared(cluster)] == [1, 1], "accepting the log rolls nothing back"
        self.decide()
        poll(lambda: balances(cluster) == transferred(before), 30, "both have committed")
        poll(lambda: not json.loads(cluster.txctl("--json", "list")[1])["transactions"], 30,
             "every transaction has ended")
        self.follow("log-accepted")
        follow(cluster, cluster.txctl("damage")[1])
        for rm in ("bank_pg", "bank_my"):
            code, out, err = cluster.txctl("--timeout", "30s", "lost", rm)
            assert code == 0, f"nothing is listed for {rm} any more: {out + err}"

    def pay_and_die(self):
        self.cluster.processes["txcoord"].stop()
        self.cluster.start_coordinator("--crash-at", "send.before.PHASE2_COMMIT")
        self.cluster.wait_ready()
        program = [self.cluster.program("txsql"), "-C", self.cluster.endpoint]
        with subprocess.Popen(program, stdin=subprocess.PIPE, text=True, stdout=subprocess.DEVNULL,
                              env=self.cluster.environment()) as shell:
            shell.stdin.write("\\begin 60s\n@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;\n"
                              "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;\n\\commit\n")
            shell.stdin.close()
            poll(lambda: not self.cluster.processes["txcoord"].running(), 30, "the coordinator dies")
            shell.kill()

    def decide(self):
        """Nobody has committed, and the application may have been told so: commit all."""
        cluster = self.cluster
        for kind in self.agents:
            for branch in poll(lambda kind=kind: cluster.ask_agent(kind, "branches").get("branches"), 30,
                               "its branches"):
                code, out, err = cluster.txctl("--agent", cluster.agent_endpoint(kind), "--yes", "--force", "--rm",
                                               branch["rm"],
                                               "--token", branch["token"], "resolve", branch["gtrid"], "commit")
                assert code == 0, f"it is resolved: {out + err}"


class MachineRestore(Procedure):
    backup, restore = "machine-backup", "machine-restore"
    agents = ("both",)
    agent = "both"
    all_went_back = True


@pytest.fixture(scope="module")
def template():
    with Template() as template:
        yield template


@pytest.mark.skipif(os.geteuid() != 0, reason="the procedures need root")
@pytest.mark.parametrize("kind",
                         [PostgresqlFailover, MariadbFailover, MariadbSemiSynchronousFailover, PostgresqlRestore,
                          MariadbRestore, LogRestore, MachineRestore], ids=lambda kind: kind.title or
                         kind.restore)
def test_procedure(kind, template):
    settings = {"scan": "10s", "lease": f"{LEASE}s", "connections": 12, "agent": "    drain_timeout = 1s"}
    with Cluster(settings=settings, agents=kind.agents) as cluster:
        case = kind(cluster)
        start(cluster, case, template)
        payments = play(cluster, case, "old")
        verdicts = judge(cluster, payments, case)
        faults = [found.seen for found in worst_of_each(verdicts).values() if found.text.isupper()]
        assert not faults, ("no transaction is mixed or waits unseen", "\n".join(faults))
        # The agents have just been started anew.
        poll(lambda: cluster.txctl("in-doubt")[0] == 0, 30, "nothing is in doubt")
        with_money = cluster.txsql("\\begin", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 2;",
                                   "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 2;", "\\commit")
        assert with_money[0] == 0, f"transfers run: {with_money}"
