# SPDX-License-Identifier: Apache-2.0
"""One scripted transfer, during whose prepare, decision or commit a daemon dies or sleeps.

Nothing here is random.  The victim is armed for the first pass of its crash point, and the cluster has no other
transaction.  So each cell knows how far the transfer has come, and whether it must commit.
"""
import contextlib
import dataclasses
import functools
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import members
import txcoord
from cluster import Cluster, poll
from enlisted import accounts
from matrix import matches
from paths import PYTHONPATH
from processes import is_stopped
from transfer import Coordinators, balances, prepared, transferred

PATIENCE = 60
LEASE = 3  # seconds, of the application's session

# The steps of a commit in their order.  Each has a crash point before it, and one after it.
STEPS = {
    "txcoord": ("send.PREPARE", "append.INTENT", "send.PRE_DECIDE", "append.COMMIT", "send.DECISION",
                "send.PHASE2_COMMIT", "append.END"),
    "agent": ("work.PREPARE", "work.WRITE_ROWS", "send.VOTE", "send.PRE_DECIDED", "work.COMMIT", "send.PHASE2_DONE"),
}
# At these points, a branch is prepared, and waits for the victim.
IN_DOUBT = ("work.after.PREPARE", "send.before.VOTE", "work.before.COMMIT", "append.*.INTENT", "append.*.COMMIT")
# From these points on, the log has the decision.
DECIDED = ("append.after.COMMIT", "*.DECISION", "*.PHASE2_COMMIT", "*.END", "work.*.COMMIT", "*.PHASE2_DONE")


@dataclasses.dataclass
class Variant:
    mode: str = "2pc"
    enlisted: tuple = ()  # the databases in which the application uses its own connection
    last_resource: bool = False  # PostgreSQL cannot prepare
    sleeps: bool = False  # The victim sleeps at its point until its peers have lost their patience.
    application_dies: bool = False  # with the victim, so that nobody repeats the request for the commit

    def waits_for(self, victim):
        """True if only this daemon can end the prepared branches that are in its care."""
        if victim == "txcoord":
            return self.mode == "2pc"
        return not (self.last_resource and victim == "agent_pg")

    def passes(self, victim, step):
        """True if this daemon takes this step in the transfer."""
        kind = victim.removeprefix("agent_")
        if kind in self.enlisted:  # The library prepares and commits such a branch.
            return False
        if step in ("send.PRE_DECIDE", "send.PRE_DECIDED", "work.WRITE_ROWS"):
            return self.mode == "3pc"
        if step == "append.INTENT":
            return self.last_resource
        if step == "send.DECISION":
            return bool(self.enlisted)
        if step in ("send.PREPARE", "send.PHASE2_COMMIT") and len(self.enlisted) == 2:
            return False
        if step in ("work.COMMIT", "send.PHASE2_DONE"):  # A last resource commits when it is asked for its vote.
            return not (self.last_resource and kind == "pg")
        return True


VARIANTS = {
    "2pc": Variant(),
    "2pc_orphan": Variant(application_dies=True),
    "2pc_sleep": Variant(sleeps=True),
    "3pc": Variant(mode="3pc"),
    "3pc_orphan": Variant(mode="3pc", application_dies=True),
    "last": Variant(last_resource=True),
    "mixed": Variant(enlisted=("my",)),
    "mixed_last": Variant(enlisted=("my",), last_resource=True),
    "enlisted": Variant(enlisted=("pg", "my")),
    "enlisted_orphan": Variant(enlisted=("pg", "my"), application_dies=True),
}

IN_THE_GATE = ("2pc-txcoord-append.*.COMMIT", "2pc-agent_*-work.after.*", "2pc_orphan-txcoord-append.before.END",
               "3pc-agent_pg-work.after.WRITE_ROWS", "last-agent_pg-work.after.PREPARE",
               "enlisted_orphan-txcoord-append.after.COMMIT")


def cells():
    for name, variant in VARIANTS.items():
        for victim in "txcoord", "agent_pg", "agent_my":
            for step in STEPS[victim.partition("_")[0]]:
                if not variant.passes(victim, step):
                    continue
                for moment in "before", "after":
                    point = step.replace(".", f".{moment}.")
                    cell = f"{name}-{victim}-{point}"
                    slow = [pytest.mark.slow, pytest.mark.xdist_group(f"commit_points_{name}")]
                    marks = [] if matches(cell, IN_THE_GATE) else slow
                    yield pytest.param(variant, victim, point, id=cell, marks=marks)


@pytest.fixture(scope="module")
def clusters():
    """Returns a function that gives the running cluster with or without a last resource."""
    @functools.cache
    def cluster_with(last_resource):
        cluster = stack.enter_context(Cluster(settings={"lease": f"{LEASE}s", "last_resource": last_resource}))
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        return cluster

    with contextlib.ExitStack() as stack:
        yield cluster_with


def start_transfer(cluster, variant):
    conninfo = cluster.postgres.conninfo("app") if "pg" in variant.enlisted else ""
    socket = cluster.mariadb.socket if "my" in variant.enlisted else ""
    program = Path(__file__).with_name("one_transfer.py")
    application = subprocess.Popen([sys.executable, program, cluster.endpoint, variant.mode, conninfo, socket],
                                   stdout=subprocess.PIPE, text=True,
                                   env=cluster.environment() | {"PYTHONPATH": PYTHONPATH})
    cluster.others = [application]
    return application


def has_given_up_on(cluster, victim):
    """True if the peers of a sleeping daemon have noticed its silence."""
    if victim == "txcoord":
        silences = [cluster.ask_agent(kind, "status").get("leader_silent_ms", 0) for kind in cluster.agents]
        return min(silences) > 1000 * LEASE
    return not cluster.rms()[victim.replace("agent", "bank")]["up"]


def disarm(cluster, victim):
    """After a failure, the victim could disturb the next cell."""
    process = cluster.processes[victim]
    if not process.running() or is_stopped(process.pid) or "--crash-at" in process.arguments:
        cluster.restart(victim)


@pytest.mark.parametrize("variant, victim, point", list(cells()))
def test_the_transfer_ends_alike_in_both_databases(clusters, variant, victim, point, request):
    cluster = clusters(variant.last_resource)
    before = balances(cluster)
    request.addfinalizer(lambda: disarm(cluster, victim))
    members.arm(cluster, victim, "--stop-at" if variant.sleeps else "--crash-at", f"{point}:1")
    process = cluster.processes[victim]

    with start_transfer(cluster, variant) as application:
        try:
            gtrid = application.stdout.readline().strip()
            assert gtrid, "the application has failed before its commit"
            poll(lambda: not process.running() or is_stopped(process.pid), PATIENCE, f"{victim} comes to {point}")
            if matches(point, IN_DOUBT) and variant.waits_for(victim):
                assert prepared(cluster) > 0

            if variant.application_dies:
                application.kill()
            if variant.sleeps:
                poll(lambda: has_given_up_on(cluster, victim), PATIENCE, f"the others miss {victim}")
                process.signal(signal.SIGCONT)
            else:
                assert process.child.returncode == -signal.SIGKILL
                cluster.restart(victim)
            application.wait(2 * PATIENCE)
        finally:
            application.kill()
        answer = application.stdout.read().strip()

    cluster.wait_ready()
    poll(lambda: prepared(cluster) == 0, PATIENCE, "no branch is prepared")
    Coordinators(cluster).await_end()
    # A marker is swept only after the log has recorded the end of its commit.  So a forgotten commit shows here.
    poll(lambda: cluster.postgres.markers("committed") + cluster.mariadb.markers("committed") == 0, PATIENCE,
         "the markers are swept")

    after = balances(cluster)
    assert after in (before, transferred(before)), "the databases disagree"
    outcome = "rolled back" if after == before else "committed"
    assert outcome == "committed" or not matches(point, DECIDED)
    assert answer == outcome or (variant.application_dies and not answer)
    with txcoord.Client(cluster.endpoint) as client:
        assert (client.outcome(gtrid) == txcoord.Code.OK) == (outcome == "committed")
