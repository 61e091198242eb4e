# SPDX-License-Identifier: Apache-2.0
"""txcoord --force-new-group gives the log another cluster id, while the databases keep markers for the old one."""
import contextlib
import json
import subprocess

import pytest

import txcoord
from cluster import Cluster, poll

pytestmark = pytest.mark.damages

RMS = ("mem_a", "mem_b")
TRANSFERS = 5


def transfer(client):
    tx = client.begin()
    tx.execute("mem_a", "add money -1")
    tx.execute("mem_b", "add money 1")
    return tx


def force_new_group(cluster):
    name = cluster.group.status(1)["cluster"]
    cluster.processes[cluster.group.name(1)].kill()
    command = ["src/txcoord/txcoord", "--config", cluster.group.config(1, join=False), f"--force-new-group={name}"]
    subprocess.run(command, check=True, capture_output=True, timeout=60)
    cluster.restart(cluster.group.name(1))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=RMS) as cluster:
        for rm in RMS:
            cluster.sections[rm] = f'    {rm}\n        plugin = mem\n        file = "{cluster.path(rm)}.store"\n'
        cluster.start_daemons()
        yield cluster


def test_known_commits_end_and_none_is_called_lost(cluster):
    old = txcoord.Client(cluster.endpoint)
    for _ in range(TRANSFERS):
        with transfer(old):
            pass
    undecided = old.begin(timeout=600)
    undecided.execute("mem_a", "add other 1", last=True)
    cluster.processes["agent_mem_b"].stop()
    cluster.restart("agent_mem_b", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    decided = transfer(old)
    with contextlib.suppress(txcoord.OutcomeUnknown):  # On a busy machine, the decision can take longer.
        decided.commit(wait=2)
    poll(lambda: cluster.group.status(1)["counters"]["commits"] == TRANSFERS + 1, 30, "the last commit is decided")

    force_new_group(cluster)
    cluster.restart("agent_mem_b")
    cluster.wait_ready()
    poll(lambda: cluster.group.status(1)["transactions"] == 0, 30, "the known commit ends")
    with txcoord.Client(cluster.endpoint) as client:
        with transfer(client):
            pass
        with client.begin() as tx:
            money = [int(tx.execute(rm, "get money").rows[0][-1]) for rm in RMS]
    assert money == [-TRANSFERS - 2, TRANSFERS + 2], "both resource managers have every transfer"
    for rm in RMS:
        code, out, said = cluster.txctl("--json", "lost", rm)
        report = json.loads(out)
        assert report["lost"] == [], f"{rm} is not known to have lost anything: {out + said}"
        assert code == 3 and [damage["kind"] for damage in report["damage"]] == ["new_group"], \
            "but the log may lack commits"
    listed = cluster.txctl("in-doubt", "--older", "0")[1]
    assert undecided.gtrid in listed and "another cluster" in listed, f"the undecided branch is shown: {listed}"
    assert decided.gtrid not in listed, f"the known commit is not: {listed}"
