# SPDX-License-Identifier: Apache-2.0
"""Patroni with its default settings, and so with an asynchronous standby, fails over twenty times under load."""
import time

import pytest

from replicated import DefaultPatroni
from replicated_site import (Enlisted, Executed, Plain, await_commits, installation, judge, start_clients,
                             start_daemons, stop_clients)

pytestmark = [pytest.mark.environment("topologies"), pytest.mark.timeout(3600)]

LOAD = (Plain, *[Executed] * 4, *[Enlisted] * 4)


def fail_over(patroni, clients, stall, vanishes):
    """The primary fails `stall` seconds after its link to the standby.  A new machine takes its place."""
    old = patroni.primary
    if stall:
        patroni.network.drop(old, "out", patroni.standby)
        time.sleep(stall)
    (patroni.network.cut_off if vanishes else patroni.kill)(old)
    patroni.fail_over()
    await_commits(clients, 5, "all clients commit again")
    patroni.replace_standby(old)
    await_commits(clients, 20, "all clients go on")


@pytest.mark.parametrize("part", [pytest.param(part, marks=pytest.mark.xdist_group(f"patroni_{part}"))
                                  for part in range(2)])
def test_ten_failovers_split_nothing(part, rng):
    with installation(DefaultPatroni, synchronous=False) as (cluster, patroni):
        start_daemons(cluster, patroni)
        clients = start_clients(cluster, patroni, LOAD)
        for number in range(10):
            fail_over(patroni, clients, rng.uniform(0.5, 8) if number % 2 else 0, number // 2 % 2 == part)
        stop_clients(clients)
        judge(cluster, clients, may_lose=False)


def test_without_the_barrier_one_failover_splits_transfers():
    with installation(DefaultPatroni, synchronous=False) as (cluster, patroni):
        start_daemons(cluster, patroni, may_lose=True)
        clients = start_clients(cluster, patroni, LOAD)
        fail_over(patroni, clients, 2, False)
        stop_clients(clients)
        judge(cluster, clients, may_lose=True)


def test_a_restart_of_the_standby_fails_no_call():
    with installation(DefaultPatroni, synchronous=False) as (cluster, patroni):
        start_daemons(cluster, patroni)
        clients = start_clients(cluster, patroni, LOAD)
        for _ in range(3):
            patroni.restart_standby()
            await_commits(clients, 20, "all clients go on")
        stop_clients(clients)
        assert all(len(client.told) == len(client.commits) for client in clients[1:])
