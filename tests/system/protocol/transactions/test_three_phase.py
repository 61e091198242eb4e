# SPDX-License-Identifier: Apache-2.0
"""Three-phase commit on real databases: the whole coordinator is killed in mid-commit and stays away; the agents end
it.

When the coordinator is back it finds what the members did, agrees, and tells the application.  Of three replicas,
all are killed.
"""
import signal

import pytest

from cluster import Cluster, poll
from transfer import Coordinators, Transfer, balances, prepared, transferred

pytestmark = pytest.mark.asan


def logs(cluster):
    """What each agent has said."""
    return {kind: cluster.tail(f"agent_{kind}", 10000) for kind in ("pg", "my")}


@pytest.fixture(scope="module", params=[pytest.param(1, marks=pytest.mark.slow), 3],
                ids=["one_replica", "three_replicas"])
def cluster(request):
    # No replica takes over before it is killed.
    settings = {"agent": "    terminate = 1s", "lease": "60s", "group": "election = 1s"}
    with Cluster(settings=settings, replicas=request.param) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def test_with_a_coordinator_it_commits(cluster):
    before = balances(cluster)
    transfer = Transfer(cluster, "3pc")
    code, text = transfer.outcome()
    assert code == 0 and "committed" in text, f"the transfer commits: {text}"
    assert transfer.gtrid.endswith("q"), f"the letter of its gtrid: {transfer.gtrid}"
    assert balances(cluster) == transferred(before), "both sides"


def members_end_it(cluster, before, committed):
    """They have nobody else.  committed: True, False, None: either, but both sides alike; returns which."""
    poll(lambda: prepared(cluster) == 0, 60, "the agents end what was prepared")
    after = balances(cluster)
    assert after in (before, transferred(before)), f"both sides alike: {before} -> {after}"
    assert committed is None or (after != before) == committed, f"committed: {committed}: {before} -> {after}"
    return after != before


def agents_say_so(cluster, said):
    """Any of them can be the terminator."""
    poll(lambda: any("decided without the coordinator" in log[len(said[kind]):] for kind, log in logs(cluster).items()),
         30, "the agents say that they have decided without the coordinator")


def coordinator_agrees(cluster, transfer, moved):
    """It is back, and finds what its members did: whoever waits is told."""
    code, text = transfer.outcome()
    expected = "committed" if moved else "rolled back"
    assert expected in text, f"the application is told what the members did: {code} {text}"
    Coordinators(cluster).await_end()


def ends_without(cluster, point, committed):
    """The leader dies at the point, and all other replicas at once."""
    before = balances(cluster)
    coordinators = Coordinators(cluster)
    coordinators.await_end()  # A restarted group would continue an earlier transaction, and reach the point with it.
    coordinators.arm("--crash-at", point)
    said = logs(cluster)
    transfer = Transfer(cluster, "3pc")
    coordinators.await_death(point)
    moved = members_end_it(cluster, before, committed)
    if point.startswith("send.before.PHASE2") or point.startswith("append"):
        agents_say_so(cluster, said)
    coordinators.start()
    coordinator_agrees(cluster, transfer, moved)


def test_gone_before_pre_commit(cluster):
    ends_without(cluster, "send.before.PRE_DECIDE:1", False)


def test_gone_between_two_pre_commits(cluster):
    ends_without(cluster, "send.before.PRE_DECIDE:2", None)


def test_gone_before_the_log_has_it(cluster):
    ends_without(cluster, "append.before.COMMIT:1", True)


@pytest.mark.slow
def test_gone_before_anybody_is_told(cluster):
    ends_without(cluster, "send.before.PHASE2_COMMIT:1", True)


@pytest.mark.slow
def test_gone_when_one_is_told(cluster):
    ends_without(cluster, "send.after.PHASE2_COMMIT:1", True)


def test_asleep_while_it_ends(cluster):
    """Nobody is dead: the leader goes on where it was, as the terminator that it was, when all is over."""
    before = balances(cluster)
    coordinators = Coordinators(cluster)
    coordinators.arm("--stop-at", "send.before.PRE_DECIDE:1")
    said = logs(cluster)
    transfer = Transfer(cluster, "3pc")
    coordinators.await_stop("send.before.PRE_DECIDE:1")
    moved = members_end_it(cluster, before, False)
    agents_say_so(cluster, said)
    coordinators.signal(signal.SIGCONT)
    coordinator_agrees(cluster, transfer, moved)
    assert balances(cluster) == before and prepared(cluster) == 0, f"it stays so: {balances(cluster)}"
