# SPDX-License-Identifier: Apache-2.0
"""Standby agents that take over, and databases that fail over, under the load of the bank.

Two agents offer both databases, with the default settings.  Each case has an installation of its own.  The
outages are printed, but only checked against a generous limit, because the machine may be busy.
"""
import os
import random
import shutil
import signal
import statistics
import time

import pytest

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, Failure, poll
from copies import Template
from enlisted import bank_for
from fates import lost
from history import BANKS, ONE_BRANCH, WRITES

AGENTS = ("a", "b")
BLOCKADE = 60  # seconds without a commit
THREADS = 4
ROUNDS = 12  # of restarts and failovers in random order, without --rounds
DEFAULTS = {"heartbeat": "1s", "inquiry": "2s", "scan": "10s", "connections": 12}


class Site:
    """An installation whose databases are behind addresses that can move to another server."""

    def __init__(self, cluster, template, load, mode="2pc"):
        self.cluster = cluster
        self.copies = 0
        template.give(cluster, ["--log-bin", "--binlog-format=ROW", "--server-id=1"])
        cluster.postgres.start()
        cluster.mariadb.start()
        self.move_addresses()
        self.bank = bank_for(cluster, THREADS, mode, load)
        rms = cluster.agent_config("both").split("\nrm\n")[1]
        rms = rms.replace(cluster.postgres.folder,
                          cluster.path("to_pg")).replace(cluster.mariadb.folder, cluster.path("to_my"))
        cluster.sections |= dict.fromkeys(AGENTS, rms)
        cluster.start_daemons()
        self.bank.start_load()
        self.goes_on()

    def move_addresses(self):
        for name, server in (("to_pg", self.cluster.postgres), ("to_my", self.cluster.mariadb)):
            os.symlink(server.folder, self.cluster.path("link"))
            os.replace(self.cluster.path("link"), self.cluster.path(name))

    def goes_on(self):
        """Waits for more transfers than can have been under way.  Returns how long that took."""
        return self.bank.await_progress(THREADS + 1, BLOCKADE)

    # --- agents

    def server_of(self, rm):
        """The agent that the leader has chosen."""
        return poll(lambda: self.cluster.rms().get(rm, {}).get("agent"), BLOCKADE,
                    f"an agent serves {rm}").removeprefix("agent_")

    def agent(self, kind):
        return self.cluster.processes[f"agent_{kind}"]

    def await_standbys(self):
        def all_have_one():
            rms = self.cluster.rms()
            return all(rms.get(rm, {}).get("standby") for rm in BANKS)
        poll(all_have_one, BLOCKADE, "each database has a standby agent")

    def outage(self, kind, number):
        """Sends a signal to an agent.

        Returns the time until the other one serves both databases, and transfers commit.
        """
        self.await_standbys()
        began = time.monotonic()
        self.agent(kind).signal(number)
        poll(lambda: all(self.server_of(rm) != kind for rm in BANKS), BLOCKADE, "the other agent takes over")
        self.goes_on()
        return time.monotonic() - began

    # --- databases

    def _folder(self, prefix):
        self.copies += 1
        return self.cluster.path(f"{prefix}{self.copies}")

    def _replace(self, name, server):
        old = getattr(self.cluster, name)
        setattr(self.cluster, name, server)
        self.move_addresses()
        shutil.rmtree(old.folder)

    def fail_over_postgres(self, lossless, with_agent=False):
        primary = self.cluster.postgres
        standby = primary.replica(self._folder("pg"), synchronous=lossless)
        try:
            primary.await_replicas()
            if not lossless:
                primary.hold_replicas()
                self.bank.await_progress(50, BLOCKADE)
            if with_agent:
                self.agent(self.server_of("bank_pg")).kill()
            primary.kill()
            standby.promote()
        finally:
            primary.kill()
            self._replace("postgres", standby)

    def fail_over_mariadb(self, lossless, with_agent=False):
        primary = self.cluster.mariadb
        replica = primary.replica(self._folder("my"))
        try:
            self.goes_on()
            if lossless:
                primary.sql("SET GLOBAL read_only = 1")
            primary.await_replica(replica)
            if not lossless:
                replica.hold()
                self.bank.await_progress(50, BLOCKADE)
            if with_agent:
                self.agent(self.server_of("bank_my")).kill()
            primary.kill()
            replica.promote()
        finally:
            primary.kill()
            self._replace("mariadb", replica)

    # --- verdicts

    def is_whole(self):
        """Nothing is torn or called lost, and all that applications were told is true."""
        self.bank.stop_load()
        self.bank.check()
        for rm in BANKS:  # A takeover that was ordered earlier can still come, and then the list is not known yet.
            poll(lambda rm=rm: self.cluster.txctl("--timeout", "30s", "lost", rm)[0] == 0, BLOCKADE,
                 f"nothing is called lost in {rm}")

    def lists_exactly_what_is_torn(self, rm):
        """Returns the transfers that this database has lost."""
        self.goes_on()
        self.bank.stop_load()
        poll(lambda: self.bank.prepared() == 0, BLOCKADE, "nothing is prepared any more")
        violations = self.bank.violations()
        torn = {one.gtrid for one in violations if one.kind == "torn"}
        assert len(torn) >= 40, "the failover has lost commits"
        # The load also has recorded commits that write into no ledger, so no ledger shows if they are lost.  With its
        # binary log, MariaDB gets a record even for a single branch.
        kind = WRITES if rm == "bank_pg" else ONE_BRANCH
        unseen = {gtrid for gtrid, one in self.bank.history.transactions.items() if one.kind == kind}
        # If the failover meets the commit of such a transaction, its outcome is mixed, like that of a torn transfer.
        mixed = {one.gtrid for one in violations if one.kind == "heuristic"} & unseen
        others = [str(one) for one in violations if one.gtrid not in torn and
                  not (one.kind == "heuristic" and one.gtrid in mixed)]
        assert not others, "all answers about the other transfers are true:\n" + "\n".join(others[:5])
        poll(lambda: lost(self.cluster, rm) >= torn | mixed, BLOCKADE,
             f"txctl lost lists all {len(torn | mixed)} lost commits")
        listed = {name: lost(self.cluster, name) - unseen for name in BANKS}
        assert listed == {name: torn if name == rm else set() for name in BANKS}, \
            f"it lists no others: {(listed[BANKS[0]] | listed[BANKS[1]]) - torn}"
        print(f"    {len(torn)} transfers are torn, and listed, as are {len(mixed)} other mixed outcomes", flush=True)
        return torn


@pytest.fixture(scope="module")
def template():
    with Template(ACCOUNTS, BALANCE) as template:
        yield template


@pytest.fixture
def site(template, load, pytestconfig):
    settings = DEFAULTS | {"accept_pg": ["asynchronous_failover"]}  # Some failovers must lose commits.
    with Cluster(settings=settings, agents=AGENTS, keep=pytestconfig.getoption("keep")) as cluster:
        yield Site(cluster, template, load)


# Enlisting applications know only the first address of each database, so the cases with failovers have none.
mixed_load, executed_load = (pytest.mark.parametrize("load", [load]) for load in ("mixed", "executed"))


# --- cases


@mixed_load
def test_a_standby_takes_over_from_a_killed_agent(site):
    for _ in range(2):
        kind = site.server_of("bank_pg")
        print(f"    outage after kill -9: {site.outage(kind, signal.SIGKILL):.1f} s", flush=True)
        site.cluster.start_agent(kind)
    site.is_whole()


@pytest.mark.slow
@mixed_load
def test_a_standby_takes_over_from_a_frozen_agent(site):
    kind = site.server_of("bank_pg")
    print(f"    outage after SIGSTOP: {site.outage(kind, signal.SIGSTOP):.1f} s", flush=True)
    site.agent(kind).signal(signal.SIGCONT)
    site.await_standbys()
    site.goes_on()
    site.is_whole()


@pytest.mark.slow
@mixed_load
def test_two_agents_that_each_have_one_database_commit_together(site):
    """While the first agent sleeps, only MariaDB is restarted, so that the second one gets the lock there."""
    def each_has_one():
        first = site.server_of("bank_pg")
        if site.server_of("bank_my") != first:
            return True
        site.agent(first).signal(signal.SIGSTOP)
        site.cluster.mariadb.kill()
        site.cluster.mariadb.start()
        poll(lambda: site.server_of("bank_my") != first, BLOCKADE, "the other agent serves MariaDB")
        site.agent(first).signal(signal.SIGCONT)
        site.goes_on()
        return False  # on a busy machine, the other agent may have taken both

    poll(each_has_one, 3 * BLOCKADE, "each agent serves one database")
    site.goes_on()
    site.is_whole()


@pytest.mark.slow
@executed_load
def test_lost_commits_are_listed_if_the_agent_dies_with_postgresql(site):
    site.fail_over_postgres(lossless=False, with_agent=True)
    site.lists_exactly_what_is_torn("bank_pg")


@pytest.mark.slow
@executed_load
def test_lost_commits_are_listed_once_if_the_agent_dies_with_mariadb(site):
    site.fail_over_mariadb(lossless=False, with_agent=True)
    site.lists_exactly_what_is_torn("bank_my")
    code, out, err = site.cluster.txctl("--yes", "--timeout", "30s", "lost", "bank_my", "repaired")
    assert code == 0, f"the list is deleted: {out + err}"
    site.bank.start_load()
    site.fail_over_mariadb(lossless=True)
    site.goes_on()
    code, out, err = site.cluster.txctl("--timeout", "30s", "lost", "bank_my")
    assert code == 0, f"the next failover does not bring it back: {out + err}"


@pytest.mark.slow
@executed_load
def test_lossless_failovers_list_nothing(site):
    for fail_over in (site.fail_over_mariadb, site.fail_over_postgres, site.fail_over_mariadb):
        fail_over(lossless=True)
        site.goes_on()
    site.is_whole()


def faults_of(site, rng):
    """name -> a function that causes the fault, and repairs what it has stopped"""
    cluster = site.cluster

    def restart(kinds, end):
        for kind in kinds:
            end(site.agent(kind))
        for kind in rng.sample(kinds, len(kinds)):
            cluster.start_agent(kind)

    def replace(number):
        kind = site.server_of(rng.choice(BANKS))
        site.outage(kind, number)
        if number == signal.SIGSTOP:
            site.agent(kind).signal(signal.SIGCONT)
        else:
            cluster.start_agent(kind)

    def crash(server):
        server.kill()
        server.start()

    def fail_over_with_agent(fail_over):
        fail_over(lossless=True, with_agent=True)
        for kind in AGENTS:
            if not site.agent(kind).running():
                cluster.start_agent(kind)

    return {"an agent is killed and started": lambda: restart([rng.choice(AGENTS)], lambda agent: agent.kill()),
            "an agent is stopped and started": lambda: restart([rng.choice(AGENTS)], lambda agent: agent.stop()),
            "both agents are killed and started": lambda: restart(list(AGENTS), lambda agent: agent.kill()),
            "a killed agent is replaced": lambda: replace(signal.SIGKILL),
            "a frozen agent is replaced, and wakes up": lambda: replace(signal.SIGSTOP),
            "the coordinator is killed and started": cluster.start_coordinator,
            "PostgreSQL crashes": lambda: crash(cluster.postgres),
            "MariaDB crashes": lambda: crash(cluster.mariadb),
            "PostgreSQL fails over": lambda: site.fail_over_postgres(lossless=True),
            "MariaDB fails over": lambda: site.fail_over_mariadb(lossless=True),
            "PostgreSQL fails over with its agent": lambda: fail_over_with_agent(site.fail_over_postgres),
            "MariaDB fails over with its agent": lambda: fail_over_with_agent(site.fail_over_mariadb)}


@pytest.mark.slow
@executed_load
@pytest.mark.timeout(0)  # --rounds has no limit, and each wait has its own.
@pytest.mark.hunt(minutes=6, rounds=30)
def test_restarts_and_failovers_in_random_order_block_nothing(site, seed, rounds):
    rng, rounds = random.Random(seed), rounds or ROUNDS
    faults = faults_of(site, rng)
    names, longest = [], (0, "")
    for number in range(1, rounds + 1):
        names = names or rng.sample(sorted(faults), len(faults))  # each fault once, before any is repeated
        name = names.pop()
        try:
            faults[name]()
            longest = max(longest, (site.goes_on(), name))
        except (AssertionError, Failure) as failure:
            raise Failure(f"seed {seed}, round {number}, {name}: {failure}") from failure
    print(f"    seed {seed}, {rounds} rounds; longest wait afterwards: {longest[0]:.1f} s, {longest[1]}", flush=True)
    site.is_whole()


def lose_agent(site, rng, replacement, with_coordinator):
    """The agent that serves is lost for good, in the middle of the load.  Another machine becomes the next standby.

    Returns the number of branches that were prepared, and the seconds until the standby had ended all of them.
    """
    cluster = site.cluster
    site.await_standbys()
    lost_agent = site.server_of("bank_pg")
    site.bank.await_progress(rng.randint(1, 40), BLOCKADE)
    victims = [cluster.processes.pop(f"agent_{lost_agent}")] + [cluster.processes["txcoord"]] * with_coordinator
    began = time.monotonic()
    for victim in rng.sample(victims, len(victims)):
        victim.kill()

    def prepared():
        rows = cluster.postgres.rows("SELECT gid FROM pg_prepared_xacts") + cluster.mariadb.rows("XA RECOVER")
        return {row[-1] for row in rows}

    left = prepared()
    # With MariaDB's binary log, even the only branch of a transaction is prepared.  Such a transaction has two
    # participants, so it has no majority without the coordinator.
    single = [one.gtrid for one in site.bank.read_history().begun if with_coordinator and one.kind == ONE_BRANCH]
    waiting = {name for name in left if any(gtrid in name for gtrid in single)}
    left -= waiting
    poll(lambda: not left & prepared(), BLOCKADE, f"the standby ends {left}")
    took = time.monotonic() - began
    if with_coordinator:
        print(f"    branches that wait for the coordinator: {len(waiting & prepared())}")
        cluster.start_coordinator()
        poll(lambda: not waiting & prepared(), BLOCKADE, f"the coordinator ends {waiting}")
    poll(lambda: all(site.server_of(rm) != lost_agent for rm in BANKS), BLOCKADE, "the standby serves")
    cluster.sections[replacement] = cluster.sections[AGENTS[0]]
    cluster.start_agent(replacement)
    site.goes_on()
    return len(left), took


@pytest.mark.slow
@pytest.mark.timeout(0)  # --rounds has no limit, and each wait has its own.
@pytest.mark.hunt(minutes=6, rounds=30)
def test_three_phase_commit_needs_no_operator_after_an_agent_is_lost(template, seed, rounds):
    rng, losses = random.Random(seed), {False: [], True: []}
    with Cluster(settings=DEFAULTS, agents=AGENTS) as cluster:
        site = Site(cluster, template, "executed", "3pc")
        for number in range(rounds or 4):
            with_coordinator = number % 2 == 1
            losses[with_coordinator].append(lose_agent(site, rng, f"new{number}", with_coordinator))
        site.is_whole()
        poll(lambda: cluster.txctl("status")[0] == 0, BLOCKADE, "the cluster is healthy")
    assert any(count for results in losses.values() for count, _ in results), "a loss has left branches prepared"
    for with_coordinator, results in losses.items():
        times = [took for count, took in results if count] or [0]
        print(f"    {len(results)} losses {'with' if with_coordinator else 'without'} the coordinator left "
              f"{sum(count for count, _ in results)} branches; all had ended after {statistics.median(times):.1f} "
              f"s in the median, and {max(times):.1f} s at most", flush=True)
