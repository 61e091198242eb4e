# SPDX-License-Identifier: Apache-2.0
"""One replica of three returns from an older copy of its disk."""
import shutil
import signal
import time

import pytest

from cluster import Cluster, poll
from disks import Disks

NOTICED = "has lost what it had confirmed"


@pytest.fixture
def cluster():
    with Cluster(agents=("mem",), replicas=3) as cluster:
        Disks(cluster, small=False)
        cluster.start_daemons()
        cluster.group.await_settled()
        yield cluster


def commit(cluster):
    def commits():
        """A new leader may not know the agent yet, and then rolls the transaction back."""
        return cluster.txsql("\\begin", "@mem_a set k 1;", "@mem_b set k 1;", "\\commit")[0] == 0

    poll(commits, 60, "a transaction commits")


def decisions(group, number):
    return group.await_status(number)["counters"]["commits"]


def take_copy(group, number):
    group.kill(number)
    shutil.copytree(group.log(number), f"{group.log(number)}.copy")
    group.start(number)
    group.await_settled()


def put_copy_back(group, number):
    group.kill(number)
    shutil.rmtree(group.log(number))
    shutil.move(f"{group.log(number)}.copy", group.log(number))


@pytest.mark.parametrize("leads", [False, True], ids=["follower", "leader"])
def test_a_peer_notices_it_and_an_operator_replaces_it(cluster, leads):
    group = cluster.group
    take_copy(group, 1)
    group.transfer(1 if leads else 2)
    commit(cluster)
    group.await_caught_up(1)
    put_copy_back(group, 1)
    for start in "from the copy", "again":
        group.start(1)
        poll(lambda: group.status(1).get("voter") is False, 30, f"replica 1 has no vote when it starts {start}")
    assert NOTICED in cluster.tail(group.name(1), 100)

    commit(cluster)
    group.kill(1)
    group.remove(1)
    group.add(4)
    for number in 3, 4:
        group.await_caught_up(number)
    group.kill(2)
    commit(cluster)


def test_it_forms_no_majority_with_a_replica_that_is_behind(cluster):
    group = cluster.group
    restored, away, behind = 1, 2, 3
    take_copy(group, restored)
    group.transfer(away)
    group.transfer(restored)
    group.await_caught_up(behind)
    group.process(behind).suspend()
    time.sleep(1)  # The leader stops sending values to a silent replica, whose socket would keep them.
    commit(cluster)
    confirmed = decisions(group, restored)
    group.kill(away)
    put_copy_back(group, restored)

    group.process(behind).signal(signal.SIGCONT)
    group.start(restored)
    poll(lambda: NOTICED in cluster.tail(group.name(restored), 100) or group.find_leader(), 60,
         "the restored replica is noticed, or the two elect a leader")
    if not group.find_leader():
        group.start(away)
    assert decisions(group, group.leader(60)) >= confirmed > 0


def test_the_group_keeps_a_commit_that_only_a_slow_peer_still_has(cluster):
    """The restored replica and one that was behind are a majority.  The third one has restarted, so that it cannot
    notice the restore, and its disk is too slow for a promise."""
    group = cluster.group
    restored, slow, behind = 1, 2, 3
    take_copy(group, restored)
    group.kill(behind)
    commit(cluster)
    confirmed = decisions(group, group.leader())
    put_copy_back(group, restored)
    group.kill(slow)

    group.start(slow)
    poll(lambda: cluster.tool("txctl", "--coordinator", group.socket(slow), "--timeout", "1s", "--json", "status")[1],
         30, "the slow replica has opened its log")
    cluster.disks.spoil("hang", group.log(slow))
    try:
        group.start(restored)
        group.start(behind)
        assert decisions(group, group.leader(60, among=[restored, behind])) >= confirmed > 0
    finally:
        cluster.disks.heal()
    commit(cluster)


def test_a_replica_restarts_while_another_one_is_down(cluster):
    group = cluster.group
    commit(cluster)
    group.kill(3)
    for number in 1, 2:
        group.kill(number)
        group.start(number)
        commit(cluster)
