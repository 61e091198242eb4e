# SPDX-License-Identifier: Apache-2.0
"""Replicas of version n beside n+1, a build whose version is raised (src/base/version.h).

txcoord writes and reads version 2.  txcoord_next writes 2, and reads up to 3.
"""
from pathlib import Path

import pytest

from cluster import Cluster, await_nothing_in_doubt, mem_value, poll

pytestmark = [pytest.mark.slow, pytest.mark.asan]

THIS, NEXT = "txcoord", "tests/system/packaging/upgrade/txcoord_next"
ROLLED_BACK = 3  # an exit status of txsql


def run_as(group, number, program):
    group.process(number).stop()
    group.leader()
    group.programs[number] = program
    group.start(number)
    group.await_settled()


def transfer(cluster, what):
    def commits():
        """A new leader may not know the agent yet, and then rolls the transfer back."""
        status, out, errors = cluster.txsql("\\begin", "@mem_a add k -1;", "@mem_b add k 1;", "\\commit")
        assert status in (0, ROLLED_BACK), f"{what}: {out}{errors}"
        return status == 0

    cluster.wait_ready()
    poll(commits, 60, what)


def test_each_version_leads_the_other_and_reads_its_log():
    with Cluster(agents=("mem",), replicas=3, settings={"lease": "60s"}) as cluster:
        group = cluster.group
        cluster.start_daemons()
        group.await_settled()
        assert cluster.txsql("@mem_a set k 100;", "@mem_b set k 0;")[0] == 0

        run_as(group, 1, NEXT)
        group.transfer(1)
        transfer(cluster, "n+1 leads two of n")
        group.transfer(2)
        transfer(cluster, "n leads")
        group.kill(3)
        transfer(cluster, "n has its majority with n+1")
        run_as(group, 3, NEXT)
        group.transfer(1)
        group.kill(3)
        transfer(cluster, "n+1 has its majority with n")
        run_as(group, 3, THIS)
        assert {int.from_bytes(file.read_bytes()[8:12], "little") for file in Path(group.log(1)).glob("*.seg")} == {2}
        group.transfer(3)
        transfer(cluster, "n reads what n+1 has written")
        run_as(group, 2, NEXT)
        run_as(group, 3, NEXT)
        transfer(cluster, "all are n+1")

        assert (mem_value(cluster, "mem_a"), mem_value(cluster, "mem_b")) == (94, 6)
        await_nothing_in_doubt(cluster)
