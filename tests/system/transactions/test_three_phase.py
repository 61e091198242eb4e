#!/usr/bin/env python3
"""Three-phase commit on real databases: the whole coordinator is killed in mid-commit and stays away; the agents end it.

usage: tests/system/transactions/test_three_phase.py [--replicas N] [PATTERN]   from the build folder

When the coordinator is back it finds what the members did, agrees, and tells the application.  --replicas: how many it
has, 1 by default; all of them are killed.
"""
import argparse
import os
import signal
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cases import check, run  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from transfer import Coordinators, Transfer, balances, prepared, transferred  # noqa: E402


def logs(cluster):
    """What each agent has said."""
    return {kind: cluster.tail(f"agent_{kind}", 10000) for kind in ("pg", "my")}


def with_a_coordinator_it_commits(cluster):
    before = balances(cluster)
    transfer = Transfer(cluster, "3pc")
    code, text = transfer.outcome()
    check("the transfer commits", code == 0 and "committed" in text, text)
    check("the letter of its gtrid", transfer.gtrid.endswith("q"), transfer.gtrid)
    check("both sides", balances(cluster) == transferred(before), balances(cluster))


def members_end_it(cluster, before, committed):
    """They have nobody else.  committed: True, False, None: either, but both sides alike; returns which."""
    poll(lambda: prepared(cluster) == 0, 60, "the agents end what was prepared")
    after = balances(cluster)
    check("both sides alike", after in (before, transferred(before)), f"{before} -> {after}")
    check(f"committed: {committed}", committed is None or (after != before) == committed, f"{before} -> {after}")
    return after != before


def agents_say_so(cluster, said):
    text = "".join(log[len(said[kind]):] for kind, log in logs(cluster).items())  # of whichever was the terminator
    check("the agents say so", "decided without the coordinator" in text, text)


def coordinator_agrees(cluster, transfer, moved):
    """It is back, and finds what its members did: whoever waits is told."""
    code, text = transfer.outcome()
    expected = "committed" if moved else "rolled back"
    check("the application is told what the members did", expected in text, f"{code} {text}")
    Coordinators(cluster).await_end()


def ends_without(cluster, point, committed):
    """The leader dies at the point, and all other replicas at once."""
    before = balances(cluster)
    coordinators = Coordinators(cluster)
    coordinators.arm("--crash-at", point)
    said = logs(cluster)
    transfer = Transfer(cluster, "3pc")
    coordinators.await_death(point)
    moved = members_end_it(cluster, before, committed)
    if point.startswith("send.before.PHASE2") or point.startswith("append"):
        agents_say_so(cluster, said)
    coordinators.start()
    coordinator_agrees(cluster, transfer, moved)


def gone_before_pre_commit(cluster):
    ends_without(cluster, "send.before.PRE_DECIDE:1", False)


def gone_between_two_pre_commits(cluster):
    ends_without(cluster, "send.before.PRE_DECIDE:2", None)


def gone_before_the_log_has_it(cluster):
    ends_without(cluster, "append.before.COMMIT:1", True)


def gone_before_anybody_is_told(cluster):
    ends_without(cluster, "send.before.PHASE2_COMMIT:1", True)


def gone_when_one_is_told(cluster):
    ends_without(cluster, "send.after.PHASE2_COMMIT:1", True)


def asleep_while_it_ends(cluster):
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
    check("it stays so", balances(cluster) == before and prepared(cluster) == 0, balances(cluster))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--replicas", type=int, default=1)
    parser.add_argument("pattern", nargs="?", default="", help="only cases with it in their names")
    options = parser.parse_args()
    cases = [with_a_coordinator_it_commits, gone_before_pre_commit, gone_between_two_pre_commits, gone_before_the_log_has_it,
             gone_before_anybody_is_told, gone_when_one_is_told, asleep_while_it_ends]
    settings = {"agent": "    terminate = 1s", "lease": "60s", "group": "election = 1s"}  # no replica takes over before it is killed
    with Cluster(settings=settings, replicas=options.replicas) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        return run([case for case in cases if options.pattern in case.__name__], cluster)


if __name__ == "__main__":
    sys.exit(main())
