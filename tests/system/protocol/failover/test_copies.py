# SPDX-License-Identifier: Apache-2.0
"""Databases that fail over, and folders that are put back from a copy: what becomes of transactions that were at
different points when the copy was taken.  A matrix on real processes: {what went back} x {how old the copy is} x {how
far the transaction was}.  In every cell, txctl lost must list exactly the commits that a database lacks.  No superuser
has set PostgreSQL up.
"""
import glob
import os

import pytest

from cluster import Cluster
from copies import LEASE, Case, Template, lead_to_mariadb, lose_agent, play, start, wake_agents
from databases import Postgres, twin
from fates import BACK, FATES, TOLD, VERDICTS, WAITS, WHOLE, Application, judge, worst_of_each
from processes import Failure, poll

LIMIT = 12  # seconds for which branches must wait for an operator


class Crash(Case):
    """Nothing goes back: both databases are killed, and started again.  Nothing may be called lost."""

    def take(self):
        pass

    def put_back(self):
        for server in (self.cluster.postgres, self.cluster.mariadb):
            server.kill()
            server.start()


class PostgresFolder(Case):
    parts = ("postgres",)
    loses = ("later",)


class PostgresDump(Case):
    """Another server is made from a dump, which has no prepared branches.  A commit that is requested afterwards would
    race with the agent's new lock, and be either rolled back or lost.  tests/system/protocol/failover/test_failover.py
    has the second case."""
    fates = tuple(fate for fate in FATES if fate != "still open")
    loses = ("then committed", "half committed", "unreported", "later")
    dump = None

    def take(self):
        self.dump = self.cluster.postgres.dump()

    def put_back(self):
        self.cluster.postgres.kill()
        server = Postgres(self.cluster.path("pg2"))
        server.start()
        server.load(self.dump)
        self.cluster.others.append(server)
        self.cluster.postgres = server


class MariadbFolder(Case):
    parts = ("mariadb",)
    side = "my"
    loses = ("later",)


class MariadbLogElsewhere(MariadbFolder):
    """The binary log is not in the data folder, and is newer than the data that is put back."""
    log_elsewhere = True


class MariadbLogAnew(Crash):
    """The binary log was deleted and begun anew, and the server restarted: nothing is lost."""

    def put_back(self):
        self.cluster.mariadb.sql("RESET MASTER", database=None)
        super().put_back()


class PostgresStandby(Case):
    """An asynchronous one for which commits do not wait, so that it has nothing of what came behind the copy."""
    loses = ("later",)
    synchronous = False
    standby = None

    def start_databases(self):
        super().start_databases()
        self.cluster.settings["accept_pg"] = ["asynchronous_failover"]  # Some decisions fall while the agent sleeps.
        self.standby = self.cluster.postgres.replica(self.cluster.path("pg2"), synchronous=self.synchronous)
        self.cluster.others.append(self.standby)

    def take(self):
        self.cluster.postgres.await_replicas()
        self.cluster.postgres.hold_replicas()

    def put_back(self):
        self.cluster.postgres.kill()
        self.standby.promote()
        self.cluster.postgres = self.standby


class PostgresStandbyWithoutAgent(PostgresStandby):
    """The agent has run on the primary's machine, and dies with it."""

    def put_back(self):
        self.cluster.processes["agent_pg"].kill()
        super().put_back()
        lose_agent(self.cluster, "pg")


class PostgresSynchronousStandby(PostgresStandby):
    """It has all; so nothing may be lost."""
    loses = ()
    synchronous = True

    def take(self):
        pass


class MariadbReplica(Case):
    """An asynchronous one; another server then has the address."""
    side = "my"
    loses = ("later",)
    replica = None

    def start_databases(self):
        super().start_databases()
        self.replica = self.cluster.mariadb.replica(self.cluster.path("my2"))
        self.cluster.others.append(self.replica)

    def take(self):
        self.cluster.mariadb.await_replica(self.replica)
        self.replica.hold()

    def put_back(self):
        self.cluster.mariadb.kill()
        self.replica.promote()
        self.cluster.mariadb = self.replica
        lead_to_mariadb(self.cluster)


class MariadbReplicaWithoutAgent(MariadbReplica):
    """The agent has run on the primary's machine, and dies with it."""

    def put_back(self):
        self.cluster.processes["agent_my"].kill()
        super().put_back()
        lose_agent(self.cluster, "my")


class MariadbFilledAnew(MariadbReplica):
    """Then a new server with the first one's server_id is filled from the replica.  Its binary log has nothing of the
    time before.  The payments at the replica are in both databases."""

    @staticmethod
    def _pays(application):
        """False until the agent serves the replica."""
        try:
            application.pay("later").end("commit")
        except Failure:
            return False
        return True

    def put_back(self):
        super().put_back()
        wake_agents(self.cluster, anew=False)
        application = Application(self.cluster)
        poll(lambda: self._pays(application), 30, "a payment at the replica")
        position = self.replica.sql("SELECT @@gtid_current_pos", database=None)
        self.replica.stop()
        server = twin(self.replica, self.cluster.path("my3"))
        server.options.append("--server-id=1")
        for name in glob.glob(os.path.join(server.data, "*-bin.*")):
            os.remove(name)
        server.start()
        server.sql(f"SET GLOBAL gtid_slave_pos = '{position}'", database=None)
        self.cluster.others.append(server)
        self.cluster.mariadb = server
        lead_to_mariadb(self.cluster)


class Log(Case):
    parts = ("replica_1",)
    needs_operator = True


class LogOfAll(Log):
    parts = ("replica_1", "replica_2", "replica_3")
    replicas = 3


class LogOfOne(Case):
    """One of three replicas goes back, and meets one that was away meanwhile: both together lack what was decided."""
    replicas = 3
    needs_operator = True
    leader = away = None

    def take(self):
        self.leader = self.cluster.group.leader()
        victim, self.away = [number for number in self.cluster.group.members if number != self.leader]
        self.parts = (f"replica_{victim}",)
        super().take()
        self.cluster.group.kill(self.away)

    def put_back(self):
        self.cluster.group.kill(self.leader)
        super().put_back()
        self.cluster.group.start(self.away)


class LogAndAgents(Log):
    """One snapshot of txcoord's machine.  The databases run elsewhere."""
    parts = ("replica_1", "agent_pg", "agent_my")


class PostgresAndAgent(PostgresFolder):
    parts = ("postgres", "agent_pg")


class MariadbAndAgent(MariadbFolder):
    parts = ("mariadb", "agent_my")


class Everything(Case):
    """One snapshot of the whole machine."""
    parts = ("postgres", "mariadb", "replica_1", "agent_pg", "agent_my")
    all_went_back = True


CASES = {
    "nothing, both databases crash": Crash,
    "PostgreSQL: standby, without the barrier": PostgresStandby,
    "PostgreSQL: the same, and the agent is gone": PostgresStandbyWithoutAgent,
    "PostgreSQL: synchronous standby": PostgresSynchronousStandby,
    "PostgreSQL: data directory": PostgresFolder,
    "PostgreSQL and its agent, by one snapshot": PostgresAndAgent,
    "PostgreSQL: dump": PostgresDump,
    "MariaDB: replica": MariadbReplica,
    "MariaDB: replica, and the agent is gone": MariadbReplicaWithoutAgent,
    "MariaDB: filled anew from its replica": MariadbFilledAnew,
    "MariaDB: data directory": MariadbFolder,
    "MariaDB and its agent, by one snapshot": MariadbAndAgent,
    "MariaDB: data directory without its binary log": MariadbLogElsewhere,
    "nothing, MariaDB's binary log is begun anew": MariadbLogAnew,
    "log of a single replica": Log,
    "log of one replica of three": LogOfOne,
    "logs of all three replicas": LogOfAll,
    "log and agents, by one snapshot": LogAndAgents,
    "all, by one snapshot": Everything,
}


# --- the matrix -------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="session")
def template():
    with Template() as template:
        yield template


def run_case(name, age, template):
    """Returns what became of the transactions, by their fate.  Fails if one of these verdicts is a fault."""
    settings = {"lease": f"{LEASE}s", "connections": 12, "log": "    segment_size = 1M\n    checkpoint_size = 1M",
                "group": "election = 2s"}  # no replica takes over while others are copied
    kind = CASES[name]
    with Cluster(settings=settings, replicas=kind.replicas) as cluster:
        case = kind(cluster)
        start(cluster, case, template)
        payments = play(cluster, case, age)
        results = worst_of_each(judge(cluster, payments, case, LIMIT))
        assert results and not [found.seen for found in results.values() if found.text.isupper()], f"the copy is {age}"
        return results


# --- what an application and an operator see --------------------------------------------------------------------------


TRANSACTIONS = {"later": "committed after the copy", "then committed": "committed after the copy",
                "half committed": "commit in progress", "unreported": "commit not acknowledged yet",
                "still open": "commit requested later"}
ANSWERS = {"OK": "committed", "ROLLED_BACK": "rolled back", None: "no outcome yet"}
ENDS = {BACK: ("rolled back", "nothing"), TOLD: ("missing in the copy", "`txctl lost RM`"),
        WAITS: ("prepared", "`txctl in-doubt`")}  # in the databases, and for an operator


def rows_of(runs):
    """What does not simply end as it was decided, if the application lives on."""
    worst = {}
    for results in runs:
        for fate, found in results.items():
            if found.text != WHOLE and VERDICTS.index(found.text) >= VERDICTS.index(worst.get(fate, found).text):
                worst[fate] = found
    rows = {}  # what became of it -> which transaction
    for fate in TRANSACTIONS:
        if fate in worst:
            found = worst[fate]
            end = ANSWERS.get(found.told, f"`TXC_{found.told}`"), *ENDS[found.text]
            rows.setdefault(end, TRANSACTIONS[fate])
    return [(transaction, *end) for end, transaction in rows.items()] or [("none", "", "", "")]


def expected_rows(name):
    """A row has the transaction, the application's answer, the state of the databases, and what an operator sees."""
    if name.startswith("nothing") or name == "PostgreSQL: synchronous standby":
        return [("none", "", "", "")]
    if name.startswith("log"):
        return [("commit in progress", "committed", *ENDS[WAITS]),
                ("commit requested later", "no outcome yet", *ENDS[WAITS])]
    return [("committed after the copy", "committed", *ENDS[BACK if name == "all, by one snapshot" else TOLD])]


def each_case(*in_the_gate):
    def marks(kind):
        return [pytest.mark.xdist_group(f"copies_{kind}"), *([] if kind in in_the_gate else [pytest.mark.slow])]

    return pytest.mark.parametrize("name", [pytest.param(name, id=kind.__name__, marks=marks(kind.__name__))
                                            for name, kind in CASES.items()])


@each_case()
def test_an_application_that_lives_on_sees_the_expected_outcomes(template, name):
    seen = rows_of([run_case(name, age, template) for age in ("new", "old")])
    assert seen == expected_rows(name)


@each_case("Log", "PostgresStandby")
def test_without_the_application(template, name):
    run_case(name, "alone", template)
