# SPDX-License-Identifier: Apache-2.0
"""Snapshots under a load of transfers, while the leader and the agents are killed: no read is wrong or stale.

snapshot_load.c has the writers and the readers, and judges each read.  The same readers also read without a snapshot.
Some of these reads must be wrong, which shows that the load can expose a torn read.

--rounds says how many kills there are (default: 3).  With this option, each kill is followed by 2,500 snapshots, and
the pause has its default limit.
"""
import collections
import json
import random
import re
import subprocess
from pathlib import Path

import pytest

from cluster import Cluster, poll
from enlisted import accounts
from network import Loopback

pytestmark = [pytest.mark.slow, pytest.mark.hunt(minutes=5, rounds=10), pytest.mark.timing]

PATIENCE = 240  # seconds
BATCHES = ["batch"] * 4
WRITERS = {"prepared": ["2pc", "3pc", "2pc-logged", "3pc-logged", "enlisted", "oneshot", *BATCHES],
           "last_resource": ["2pc", "2pc-logged", "oneshot", *BATCHES]}
VICTIMS = ("leader", "agent_pg", "agent_my")


class Load:
    """The running program snapshot_load."""

    def __init__(self, cluster, readers, writers):
        self.log = Path(cluster.path("load.log"))
        with self.log.open("w", encoding="utf-8") as log:
            self.child = subprocess.Popen(
                [cluster.program("tests/system/protocol/crashes/snapshot_load"), cluster.endpoint,
                 cluster.postgres.conninfo("app"), cluster.mariadb.socket, str(readers), *writers],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True, env=cluster.environment())
        cluster.others.append(self.child)

    def _check(self, line):
        assert line, "the load has died"
        counts = json.loads(line)
        assert counts["snapshot"]["wrong"] == counts["snapshot"]["stale"] == 0, "\n".join(self.lines("FAULT: ")[:10])
        return counts

    def lines(self, prefix):
        return [line.removeprefix(prefix) for line in self.log.read_text(encoding="utf-8").splitlines()
                if line.startswith(prefix)]

    def counts(self):
        print(file=self.child.stdin, flush=True)
        return self._check(self.child.stdout.readline())

    def await_progress(self, reads):
        """Waits for so many more snapshots, and until each writer has committed again."""
        before = self.counts()

        def has_progressed():
            now = self.counts()
            return (now["snapshot"]["reads"] >= before["snapshot"]["reads"] + reads and
                    all(new > old for new, old in zip(now["commits"], before["commits"])))

        poll(has_progressed, PATIENCE, "readers and writers go on")

    def await_controls(self):
        def has_controls():
            now = self.counts()
            return now["plain"]["wrong"] and now["shared"]

        poll(has_controls, PATIENCE, "reads without a snapshot are wrong, and transfers share a batch")

    def end(self):
        counts = self._check(self.child.communicate(timeout=PATIENCE)[0])
        assert self.child.returncode == 0
        return counts


def start(cluster, writers):
    cluster.start_databases(rows=1)
    accounts(cluster)
    tally = ("CREATE TABLE tally (id int PRIMARY KEY, bal bigint, latest bigint);"
             f"INSERT INTO tally VALUES {', '.join(f'({i}, 0, 0)' for i in range(len(writers)))}")
    cluster.postgres.psql("-c", f"{tally}; GRANT ALL ON tally TO txagent, app")
    cluster.mariadb.sql(tally)
    cluster.start_daemons()


def void_attempts(cluster, leader):
    """Each leader counts from 0."""
    return cluster.group.status(leader).get("snapshots", {}).get("void", 0)


def summary(counts, writers, kills, void, failures):
    snapshot, plain = counts["snapshot"], counts["plain"]
    commits = collections.Counter()
    for kind, count in zip(writers, counts["commits"]):
        commits[kind] += count
    reasons = collections.Counter(re.sub(r"txc-\S+|\d+", "N", text) for text in failures)
    return "\n".join([
        f"\nkills: {dict(kills)}\ncommits: {dict(commits)}; {counts['shared']} have joined the batch of another one",
        f"with a snapshot: {snapshot}; {void} attempts were void",
        f"without: {plain}; {plain['wrong'] / plain['reads']:.1%} wrong, {plain['stale'] / plain['reads']:.1%} stale",
        *(f"{count} snapshots failed: {text}" for text, count in reasons.most_common())])


@pytest.mark.timeout(0)  # Each wait has a limit of its own.
@pytest.mark.parametrize("variant", WRITERS)
def test_no_snapshot_is_wrong_or_stale(variant, rounds, seed):
    if rounds and variant == "last_resource":
        rounds = min(rounds, 6)
    readers, reads = (32, 2500) if rounds else (6, 50)
    # On an overloaded machine, commits can take longer than the default pause.  No snapshot would then succeed.
    settings = {"last_resource": variant == "last_resource", "txcoord": "" if rounds else "snapshot\n    pause = 2s"}
    chance, writers, kills, void = random.Random(seed), WRITERS[variant], collections.Counter(), 0
    with Cluster(settings=settings, replicas=3, network=Loopback(3)) as cluster:
        start(cluster, writers)
        load = Load(cluster, readers, writers)
        load.await_progress(reads)
        for number in range(rounds or len(VICTIMS)):
            victim = name = chance.choice(VICTIMS) if rounds else VICTIMS[number]
            if victim == "leader":
                leader = cluster.group.leader(PATIENCE)
                void += void_attempts(cluster, leader)
                name = cluster.group.name(leader)
            kills[victim] += 1
            cluster.processes[name].kill()
            cluster.restart(name)
            load.await_progress(reads)
            print(f"after kill {number + 1} ({victim}): {load.counts()['snapshot']}", flush=True)
        load.await_controls()
        counts = load.end()
        void += void_attempts(cluster, cluster.group.leader(PATIENCE))
        print(summary(counts, writers, kills, void, load.lines("failed: ")))
