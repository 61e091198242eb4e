# SPDX-License-Identifier: Apache-2.0
"""The bank under load on three replicas of the coordinator, while processes, disks and networks fail.

Each fault happens while the load runs.  While a majority is connected, transfers go on; without one, none is decided.
When the fault is over, everything must be clean within 30 s and without any operator: nothing prepared, both ledgers
equal, all that clients called and were told in agreement with them (tests/lib/history.py), totals exact, and no outcome
unknown.
"""
import dataclasses
import signal
import time
from typing import Callable

import pytest

import disks
import group_disks
import matrix
import network
from cluster import Failure, poll
from enlisted import LOADS

pytestmark = pytest.mark.timing

PROGRESS = 30  # transfers that tell that the group is at work: more than there are threads
LEASE = 0.3  # group/election
QUIET = 2


class Scene:
    """A cluster with the bank, and the load that runs in it."""

    def __init__(self, bank, rng):
        self.cluster = bank.cluster
        self.group = bank.cluster.group
        self.bank = bank
        self.rng = rng
        self.row = matrix.new_row()

    def happened(self):
        """A fault is there.  Transfers go on meanwhile: how long until so many more had committed?"""
        self.row["faults"] += 1
        self.row["pause_s"] = max(self.row["pause_s"], round(self.bank.await_progress(PROGRESS), 2))

    def undecided(self):
        """Nothing new is decided while no majority is connected."""
        self.row["faults"] += 1
        counted = []

        def is_quiet():  # what was decided before is told to the clients, sooner or later
            counted.append((time.monotonic(), self.bank.count()))
            return any(counted[-1][0] - when >= QUIET and count == counted[-1][1] for when, count in counted)

        poll(is_quiet, 30, f"no transfers commit for {QUIET} s without a majority")

    def kill(self, *numbers):
        for number in numbers:
            self.group.kill(number)
        self.row["prepared"] = max(self.row["prepared"], self.bank.prepared())

    def back(self, *numbers):
        for number in numbers:
            self.group.start(number)
        for number in numbers:
            self.group.await_caught_up(number)

    def stop_for(self, number, seconds):
        process = self.group.process(number)
        process.signal(signal.SIGSTOP)
        try:
            self.happened()
            time.sleep(seconds)  # its lease is over by then, and somebody else leads
        finally:
            process.signal(signal.SIGCONT)

    def other(self, number):
        return self.rng.choice([one for one in self.group.running() if one != number])


# --- processes that die -----------------------------------------------------------------------------------------------


def kill_the_leader(test):
    leader = test.group.leader()
    test.kill(leader)
    test.happened()
    test.back(leader)


def kill_a_follower(test):
    follower = test.other(test.group.leader())
    test.kill(follower)
    test.happened()
    test.back(follower)


def kill_two_of_three(test):
    leader = test.group.leader()
    other = test.other(leader)
    test.kill(leader, other)
    test.undecided()
    test.back(other, leader)


def kill_both_followers(test):
    followers = test.group.followers()
    test.kill(*followers)
    test.undecided()
    test.back(*followers)


def kill_all_at_once(test):
    numbers = test.group.running()
    test.kill(*numbers)
    test.row["faults"] += 1
    test.back(*numbers)


def kill_the_leader_and_an_agent(test):
    leader = test.group.leader()
    name = test.rng.choice(["agent_pg", "agent_my"])
    test.cluster.processes[name].kill()
    test.kill(leader)
    test.cluster.restart(name)
    test.happened()
    test.back(leader)


def kill_the_leader_and_a_database(test):
    leader = test.group.leader()
    name = test.rng.choice(["postgres", "mariadb"])
    getattr(test.cluster, name).kill()
    test.kill(leader)
    test.cluster.restart(name)
    test.happened()
    test.back(leader)


def kill_the_leader_and_the_clients(test):
    leader = test.group.leader()
    test.kill(leader)
    test.bank.stop_load(kill=True)
    test.bank.start_load()
    test.happened()
    test.back(leader)


# --- processes that sleep ---------------------------------------------------------------------------------------------


def the_leader_sleeps_past_its_lease(test):
    leader = test.group.leader()
    test.stop_for(leader, 4 * LEASE)
    test.group.await_caught_up(leader)


def a_follower_sleeps(test):
    follower = test.other(test.group.leader())
    test.stop_for(follower, 2)
    test.group.await_caught_up(follower)


# --- disks that are lost ----------------------------------------------------------------------------------------------


def a_lost_log_is_refused_and_its_replica_replaced(test):
    lost = test.other(test.group.leader())
    test.kill(lost)
    test.group.lose_log(lost)
    test.group.start(lost)
    process = test.group.process(lost)
    poll(lambda: not process.running(), 30, "a replica without its log ends")
    test.group.dead.add(test.group.name(lost))
    if process.child.returncode == 0 or "txctl replace" not in test.cluster.tail(test.group.name(lost)):
        raise Failure(f"a lost log: status {process.child.returncode}: {test.cluster.tail(test.group.name(lost))}")
    test.happened()
    test.group.remove(lost)
    new = max(test.group.formatted | {lost}) + 1
    test.group.add(new)
    test.happened()
    third = test.other(new) if test.group.leader() == new else test.group.leader()
    test.kill(third)  # the new one's vote is needed
    test.happened()
    test.back(third)


# --- planned changes --------------------------------------------------------------------------------------------------


def leadership_is_transferred(test):
    for _ in range(3):
        test.group.transfer(test.other(test.group.leader()))
        test.happened()


def every_replica_is_restarted_in_turn(test):
    for number in test.group.running():
        test.group.process(number).stop()
        test.group.start(number)
        test.group.await_caught_up(number)
        test.happened()


# --- networks ---------------------------------------------------------------------------------------------------------


def the_leader_is_cut_off(test):
    leader = test.group.leader()
    test.cluster.network.cut_off(leader)
    test.happened()
    test.cluster.network.heal()
    test.group.await_caught_up(leader)


def the_leader_is_cut_off_from_replicas_only(test):
    leader = test.group.leader()
    for other in test.group.followers():
        test.cluster.network.drop(leader, "in", other)
        test.cluster.network.drop(leader, "out", other)
    test.happened()
    test.cluster.network.heal()
    test.group.await_caught_up(leader)


def the_leader_hears_nothing(test):
    leader = test.group.leader()
    test.cluster.network.drop(leader, "in")
    test.happened()
    test.cluster.network.heal()
    test.group.await_caught_up(leader)


def the_leader_is_not_heard(test):
    leader = test.group.leader()
    test.cluster.network.drop(leader, "out")
    test.happened()
    test.cluster.network.heal()
    test.group.await_caught_up(leader)


def two_replicas_do_not_hear_each_other(test):
    """Everybody else is heard by both; it must settle on one leader."""
    first, second = test.rng.sample(test.group.running(), 2)
    test.cluster.network.drop(first, "in", second)
    test.cluster.network.drop(second, "in", first)
    test.happened()
    test.cluster.network.heal()
    test.group.await_caught_up(first)
    test.group.await_caught_up(second)


def nobody_hears_anybody(test):
    numbers = test.group.running()
    for number in numbers:
        test.cluster.network.cut_off(number)
    test.undecided()
    test.cluster.network.heal()
    for number in numbers:
        test.group.await_caught_up(number)


def packets_are_lost(test):
    numbers = test.group.running()
    for number in numbers:
        test.cluster.network.drop(number, "in", percent=10)
    test.happened()
    test.cluster.network.heal()
    for number in numbers:
        test.group.await_caught_up(number)


def every_link_is_slow(test):
    """An election, too, has to end then."""
    test.cluster.network.slow_down(20)
    test.happened()
    leader = test.group.leader()
    test.kill(leader)
    test.happened()
    test.back(leader)
    test.cluster.network.slow_down(0)


def one_link_is_slow(test):
    """Of the leader; while the third replica is dead every decision has to pass it."""
    leader = test.group.leader()
    follower = test.other(leader)
    test.cluster.network.slow_down(100, leader, follower)
    test.happened()
    third = next(number for number in test.group.running() if number not in (leader, follower))
    test.kill(third)
    test.happened()
    test.back(third)
    test.cluster.network.slow_down(0, leader, follower)
    test.group.await_caught_up(follower)


KILLS = (kill_the_leader, kill_a_follower, kill_two_of_three, kill_both_followers, kill_all_at_once,
         kill_the_leader_and_an_agent, kill_the_leader_and_a_database, kill_the_leader_and_the_clients)
PROCESSES = (*KILLS, the_leader_sleeps_past_its_lease, a_follower_sleeps, leadership_is_transferred,
             every_replica_is_restarted_in_turn, a_lost_log_is_refused_and_its_replica_replaced)
NETWORKS = (the_leader_is_cut_off, the_leader_is_cut_off_from_replicas_only, the_leader_hears_nothing,
            the_leader_is_not_heard, two_replicas_do_not_hear_each_other, nobody_hears_anybody, packets_are_lost)
DELAYS = (every_link_is_slow, one_link_is_slow)


def a_group_of_one_grows_to_three(test):
    for number in (2, 3):
        test.group.add(number)
        test.happened()
    test.kill(1)
    test.happened()
    test.back(1)


@dataclasses.dataclass
class World:
    """A cluster, and the faults that it is made for."""

    faults: tuple
    replicas: int = 3
    network: Callable = None  # makes it
    disks: Callable = None  # adds them to the cluster
    missing: Callable = lambda: None  # what this machine lacks
    segment_size: str = "1M"
    checkpoint_size: str = "256K"


WORLDS = {
    "processes": World(PROCESSES),
    "growth": World((a_group_of_one_grows_to_three,), replicas=1),
    "networks": World(NETWORKS, network=lambda: network.Network(3), missing=network.missing),
    "delays": World(DELAYS, network=lambda: network.SlowNetwork(3), missing=network.missing),
    "bad_disks": World(group_disks.BAD, disks=lambda cluster: disks.Disks(cluster, small=False)),
    # The log grows until the disk is full, without a checkpoint before.
    "full_disks": World(group_disks.FULL, disks=lambda cluster: disks.Disks(cluster, small=True), missing=disks.missing,
                        checkpoint_size="32M"),
    "small_disk": World(group_disks.FULL_AT_FIRST, missing=disks.missing, segment_size=str(disks.SEGMENT),
                        checkpoint_size="32M",
                        disks=lambda cluster: disks.Disks(cluster, small=True, one_segment=group_disks.ONE_SEGMENT)),
}


# The gate has one fault of each kind.
IN_THE_GATE = (kill_the_leader, kill_two_of_three, kill_the_leader_and_a_database, the_leader_sleeps_past_its_lease,
               a_lost_log_is_refused_and_its_replica_replaced, a_group_of_one_grows_to_three, the_leader_is_cut_off)


def case(world, load, fault):
    marks = [pytest.mark.xdist_group(f"group_{world}_{load}")]
    if fault not in IN_THE_GATE:
        marks.append(pytest.mark.slow)
    if fault is kill_the_leader:
        marks.append(pytest.mark.quick)
    return pytest.param((world, load), fault, id=f"{load}-{fault.__name__}", marks=marks)


def pytest_generate_tests(metafunc):
    cells = [(fault.__name__, case(name, load, fault))
             for load in LOADS for name, world in WORLDS.items() for fault in world.faults]
    matrix.each_fault_once(metafunc, "variant, fault", cells)


def start(banks, variant):
    name, load = variant
    world = WORLDS[name]
    if lacking := world.missing():
        pytest.skip(f"this test needs {lacking}")
    settings = {"log": f"    segment_size = {world.segment_size}\n    checkpoint_size = {world.checkpoint_size}"}
    cluster = banks.cluster(settings=settings, replicas=world.replicas, network=world.network and world.network())
    if world.disks:
        world.disks(cluster)
    return matrix.start_bank(cluster, load=load)


@pytest.mark.hunt(minutes=3)
def test_all_is_clean_after(banks, variant, fault, rng, rounds):
    with banks.use(variant, start) as bank:
        scene = Scene(bank, rng)
        for _ in range(rounds or 1):
            bank.start_load()
            bank.await_progress(PROGRESS)
            fault(scene)
            bank.await_progress(PROGRESS)
            matrix.conclude(bank, scene.row, pause=0)
            assert bank.told_in_run()["unknown"] == 0
        print(dict(scene.row))
