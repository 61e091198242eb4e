#!/usr/bin/python3
"""txcoord --force-new-group gives the log another cluster id, while the databases keep markers for the old one.

usage: tests/system/replication/test_new_group.py        from the build folder
"""
import os
import subprocess
import sys

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
from cases import check, raised, run  # noqa: E402
from cluster import Cluster, poll  # noqa: E402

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


def known_commits_end_and_none_is_called_lost(cluster):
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
    raised(txcoord.OutcomeUnknown, decided.commit, wait=2)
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
    check("both resource managers have every transfer", money == [-TRANSFERS - 2, TRANSFERS + 2], money)
    for rm in RMS:
        code, out, said = cluster.txctl("--json", "lost", rm)
        check(f"{rm} has lost nothing", code == 0, out + said)
    listed = cluster.txctl("in-doubt", "--older", "0")[1]
    check("the undecided branch is shown", undecided.gtrid in listed and "another cluster" in listed, listed)
    check("the known commit is not", decided.gtrid not in listed, listed)


def main():
    with Cluster(agents=RMS) as cluster:
        for rm in RMS:
            cluster.sections[rm] = f'    {rm}\n        plugin = mem\n        file = "{cluster.path(rm)}.store"\n'
        cluster.start_daemons()
        return run([known_commits_end_and_none_is_called_lost], cluster)


if __name__ == "__main__":
    sys.exit(main())
