# SPDX-License-Identifier: Apache-2.0
"""The order-entry load of the benchmark keeps its conditions under kills with txcoord, and breaks them with plain
commits."""
import random
import subprocess

import pytest

import order_entry
from cluster import Cluster, await_nothing_in_doubt, poll
from order_entry import await_payments, payments

pytestmark = pytest.mark.slow

CLIENTS = 4
VICTIMS = ["program", "agent_pg", "leader", "postgres", "agent_my", "mariadb"]


def shop(clients, **options):
    with Cluster(**options) as cluster:
        cluster.start_databases(rows=1)
        order_entry.create(cluster, clients)
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def small():
    yield from shop(1)


@pytest.fixture
def cluster(request):
    has_log = getattr(request, "param", None) == "binlog"
    yield from shop(CLIENTS, replicas=3, settings={"mariadb": order_entry.BINARY_LOG if has_log else ()})


def test_each_way_keeps_the_conditions_and_each_condition_can_fail(small):
    def has_paid(way, before):
        subprocess.run(order_entry.command(small, way, 1, 0.2, 50), env=small.environment(), check=True)
        return payments(small) > before

    for way in "plain", "plain_lists", "by_hand", "crossing", "enlisted", "lists", "agents", "agents_3pc":
        poll(lambda way=way, before=payments(small): has_paid(way, before), 120, f"{way} commits")
    await_nothing_in_doubt(small)
    assert not order_entry.violations(small)
    small.mariadb.sql("UPDATE district SET ytd = ytd + 1, next_o = next_o + 1; UPDATE customer SET ytd = ytd + 1 "
                      "WHERE c = 1;UPDATE orders SET n_lines = 99, carrier = NULL WHERE o = 1; "
                      "UPDATE stock SET ytd = ytd + 1 WHERE i = 1")
    assert list(order_entry.violations(small)) == list(order_entry.CONDITIONS)


def kill_each_victim(cluster, way, rng):
    """Returns when the load has ended, and the databases are at rest."""
    program = order_entry.start(cluster, way, CLIENTS)
    for victim in rng.sample(VICTIMS, len(VICTIMS)):
        await_payments(cluster, rng.randrange(30, 90))
        if victim == "program":
            program.kill()
            program = order_entry.start(cluster, way, CLIENTS)
            continue
        name = cluster.group.name(cluster.group.leader()) if victim == "leader" else victim
        (cluster.processes.get(name) or getattr(cluster, name)).kill()
        cluster.restart(name)
    await_payments(cluster, rng.randrange(30, 90))
    program.kill()
    order_entry.await_rest(cluster)


@pytest.mark.hunt(minutes=6, rounds=4)
@pytest.mark.parametrize("way, cluster", [*((way, "nolog") for way in ("crossing", "lists", "enlisted", "agents_3pc")),
                                          ("crossing", "binlog"), ("lists", "binlog")], indirect=["cluster"])
def test_kills_tear_nothing(cluster, way, rounds, seed):
    rng = random.Random(seed)
    for _ in range(rounds or 1):
        kill_each_victim(cluster, way, rng)
        assert not order_entry.violations(cluster)
    print(f"\n    {way}: {(rounds or 1) * (len(VICTIMS) + 1)} kills, {payments(cluster)} payments")


def test_kills_tear_plain_commits(cluster, seed):
    rng = random.Random(seed)
    for turn in range(1, 31):
        kill_each_victim(cluster, "plain", rng)
        if broken := order_entry.violations(cluster):
            break
    print(f"\n    plain: after {turn * (len(VICTIMS) + 1)} kills: {broken}")
    assert broken and all("across databases" in name for name in broken)
