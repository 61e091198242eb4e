# SPDX-License-Identifier: Apache-2.0
"""A replica that waits to join follows the log, and needs no further checkpoints."""
import txcoord
from cluster import Cluster, poll


def test_a_replica_that_waits_to_join_a_group_of_one_costs_at_most_two_checkpoints():
    def write_and_follow(rounds: int) -> None:
        for _ in range(rounds):
            client.put_entry("/count", b"1")
            slot = group.await_status(1)["applied_slot"]
            poll(lambda: group.status(2).get("applied_slot", 0) >= slot, 30, "the waiting replica has the value")

    with Cluster(agents=()) as cluster:
        group = cluster.group
        cluster.start_daemons()
        with txcoord.Client(cluster.endpoint) as client:
            group.start(2, join=True)
            write_and_follow(4)
            group.kill(2)
            client.put_entry("/count", b"2")
            group.start(2, join=True)
            write_and_follow(4)

        assert 1 <= cluster.tail(group.name(2), lines=1000).count("has received a checkpoint") <= 2
        assert group.await_status(1)["log"]["checkpoints"] == 0
