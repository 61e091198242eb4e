# SPDX-License-Identifier: Apache-2.0
"""Transfers go on while a replicated database changes its primary: Patroni, MariaDB's replication, and Group
Replication.  Each topology meets each fault in an installation of its own (replicated_site.py).

A switchover is a planned change of the primary.  A kill ends the primary and its Patroni with SIGKILL, and a partition
drops all packets of the primary's machine.  Shortly before both, the primary loses its link to the replicas, so an
asynchronous replica always lacks the last changes.  Two clients let agents run their transfers, and two enlist their
own connections.  doc/operations/performance.md gives the longer outage of these two kinds.
"""
import contextlib
import os
import time

import pytest

from cluster import poll
from network import HUB, Network
from replicated import GroupReplication, MariaDbPair, Patroni
from replicated_site import await_commits, installation, judge, start_clients, start_daemons, stop_clients

pytestmark = [pytest.mark.environment("topologies")]

GALERA = "/usr/lib/galera/libgalera_smm.so"
# For so many seconds before a failure, the primary reaches no replica.  Asynchronous replication then loses commits.
LAG = 1
MARGIN = 5  # seconds by which an outage may be longer than that of the plain client

# name: the class, and whether the primary waits for a replica
TOPOLOGIES = {"patroni-sync": (Patroni, True), "patroni-async": (Patroni, False),
              "mariadb-semisync": (MariaDbPair, True), "mariadb-async": (MariaDbPair, False),
              "group-replication": (GroupReplication, True)}


# --- faults


def cut_replication(topology, direction):
    """The primary loses the packets that come `in` from its replicas, or that go `out` to them."""
    for host in topology.hosts[1:]:
        topology.network.drop(1, direction, host)
    time.sleep(LAG)


def switchover(topology):
    topology.switch_over()


def kill(topology):
    """The acknowledgments are lost first, so a replica has prepared branches of which no client knows."""
    cut_replication(topology, "in")
    cut_replication(topology, "out")
    topology.kill(1)
    topology.fail_over()


def partition(topology):
    """The primary's machine vanishes: it sends not even a reset."""
    cut_replication(topology, "out")
    topology.network.cut_off(1)
    topology.fail_over()


@pytest.mark.parametrize("fault", [switchover, kill, partition])
@pytest.mark.parametrize("kind, synchronous", TOPOLOGIES.values(), ids=list(TOPOLOGIES))
def test_a_change_of_primary(kind, synchronous, fault):
    may_lose = kind is MariaDbPair and not synchronous
    with installation(kind, synchronous) as (cluster, topology):
        start_daemons(cluster, topology, may_lose)
        clients = start_clients(cluster, topology)
        fault(topology)
        await_commits(clients, 5, "all clients commit again")
        topology.network.heal()  # an old primary that has survived is reached again
        await_commits(clients, 15, "all clients go on")
        stop_clients(clients)
        assert judge(cluster, clients, may_lose and fault is not switchover) <= MARGIN


# --- servers that must be refused


def expect_refusal(cluster, server, *words):
    """Starts an agent for this server, which must give these words as its reason.  Returns the agent's log."""
    cluster.mariadb = server
    with contextlib.suppress(FileNotFoundError):
        os.remove(cluster.path("agent_my.log"))
    cluster.start_agent("my")
    poll(lambda: any(end in cluster.tail("agent_my", 100) for end in ("not served", "serving 1 of 1")), 30,
         "the agent decides")
    cluster.processes["agent_my"].kill()
    log = cluster.tail("agent_my", 100)
    assert all(word in log for word in ("not served", *words)), f"the agent refuses the server: {log}"
    return log


def test_only_the_single_primary_is_served():
    with installation(GroupReplication) as (cluster, group):
        cluster.group.start_all()
        log = expect_refusal(cluster, group.servers[2], "Group Replication", "not its primary")
        assert "read_only=0" not in log, f"no advice to write to a secondary: {log}"
        for host in reversed(group.hosts):
            group.servers[host].sql("STOP GROUP_REPLICATION")
        first = group.servers[1]
        first.sql("SET GLOBAL read_only = 0")  # as after a restart with group_replication_start_on_boot = OFF
        expect_refusal(cluster, first, "START GROUP_REPLICATION")
        first.sql("SET GLOBAL group_replication_single_primary_mode = OFF")
        group.found_group()
        expect_refusal(cluster, first, "several primaries")


def test_galera_is_refused():
    with installation() as (cluster, _):
        cluster.group.start_all()
        server = cluster.mariadb
        node = ["--binlog-format=ROW", f"--wsrep-provider={GALERA}", "--wsrep-cluster-address=gcomm://",
                f"--wsrep-node-address={Network.address(HUB)}", "--wsrep-provider-options=gcache.size=8M"]
        for at_start, later in (("ON", "ON"), ("ON", "OFF"), ("OFF", "OFF")):
            server.stop()
            server.options = [*node, f"--wsrep-on={at_start}"]
            server.start()
            server.sql(f"SET GLOBAL wsrep_on = {later}")
            expect_refusal(cluster, server, "Galera", "outside of the cluster")
