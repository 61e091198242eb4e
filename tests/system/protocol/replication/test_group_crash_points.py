# SPDX-License-Identifier: Apache-2.0
"""The bank under load on three replicas while one of them dies at the crash points that only a group passes.

In each cell a replica is started with its crash point armed.  Leadership moves and other replicas die until the victim
reaches that point.  It comes back and catches up, and everything must be clean as in test_crash_points.py.
tests/lib/members.py adds cells for three-phase commits without a leader, or with a later one.
"""
import signal
import time

import pytest

import matrix
import members
from cluster import Failure, poll
from matrix import conclude, count_hit, crash_points, matches
from processes import is_stopped

pytestmark = [pytest.mark.slow, pytest.mark.hunt(minutes=4)]

HIT_WITHIN = 90
PROGRESS = 20
FEW, FAR = 3, 150  # transfers; group/keep has room for some of them

OF_A_GROUP = ("append.*.PROMISED", "append.*.LEARNED", "append.*.CHOSEN", "append.*.NOOP", "append.*.BARRIER",
              "append.*.COMMIT", "checkpoint.*", "send.*.PAXOS_*", "send.*.NOT_LEADER", "send.*.PHASE2_COMMIT",
              "send.*.SWEEP", "send.*.ROLLBACK_COPY")

# Not by chance: test_group.py has new members; a refusal takes two candidates at once; the bank's checkpoints
# have one chunk, so that no second one is asked for.
ELSEWHERE = ("*.PAXOS_JOIN", "*.PAXOS_REJECT", "*.PAXOS_CHECKPOINT_FETCH", "*.NOOP")

OF_MODE = {"2pc": (), "3pc": ("send.*.PRE_DECIDE",)}

# Of a leader that sleeps meanwhile, and has to lead still when it wakes up: with longer elections.
PATIENT = ("send.*.DECIDED",)

# Passed by a replica that is a few transfers behind, and by who leads it; who is further behind gets a checkpoint.
BEHIND = ("append.*.LEARNED", "send.*.PAXOS_FETCH", "send.*.PAXOS_CHOSEN", "send.*.PAXOS_CHECKPOINT")


class Cell:
    def __init__(self, bank, point, rng):
        self.bank, self.group, self.point, self.rng = bank, bank.cluster.group, point, rng
        self.victim = rng.choice(sorted(self.group.members))
        self.other = rng.choice([number for number in sorted(self.group.members) if number != self.victim])

    def dead(self):
        return not self.group.process(self.victim).running()

    def arm(self):
        """It was away for a while, and has to catch up when it is back."""
        self.group.process(self.victim).stop()
        self.bank.await_progress(PROGRESS)
        self.group.start(self.victim, "--crash-at", f"{self.point}:{self.rng.randint(1, 4)}")

    def transfer(self, number):
        """As far as that goes: either of the two may die of it."""
        self.bank.cluster.txctl("--timeout", "2s", "leader", "transfer", str(number))

    def provoke(self, turn):
        """The victim leads, a follower of it dies, another one leads, and dies as well."""
        if turn % 2:
            self.group.process(self.other).kill()
            time.sleep(1)  # for a while there are only two
            self.group.start(self.other)
        else:
            self.transfer(self.victim if turn == 0 else self.other)

    def run(self, row):
        self.bank.start_load()
        self.bank.await_progress(PROGRESS)
        self.arm()
        end, turn = time.monotonic() + HIT_WITHIN, 0
        while not self.dead():
            if time.monotonic() > end:
                raise Failure(f"not hit within {HIT_WITHIN} s")
            self.provoke(turn % 4)
            turn += 1
            until = time.monotonic() + 1.5
            poll(lambda: self.dead() or time.monotonic() > until, 5, "a second and a half")
        self.come_back(row)

    def come_back(self, row):
        count_hit(self.bank, row)
        took = self.bank.await_progress(PROGRESS)
        self.group.start(self.victim)
        self.group.await_caught_up(self.victim)
        conclude(self.bank, row, took)


class Explaining(Cell):
    """Programs roll back, and their leader passes the reasons on to the other replicas."""

    def provoke(self, turn):
        self.transfer(self.victim)
        for _ in range(2):
            self.bank.cluster.txsql(r"\begin 2s", "@bank_pg SELECT 1 / 0;")


class Behind(Cell):
    """A replica was away for some transfers, and comes back in the middle of commits that do not go on: an agent sleeps
    that has prepared a branch."""

    def lead(self):
        """The victim is armed, and the one to ask."""
        self.group.process(self.victim).stop()
        self.group.start(self.victim, "--crash-at", f"{self.point}:1")
        self.group.await_caught_up(self.victim)
        while not self.dead() and not self.group.leads(self.victim):
            self.transfer(self.victim)

    def run(self, row):
        cluster = self.bank.cluster
        far = self.point.endswith("PAXOS_CHECKPOINT")
        tells = far or self.point.endswith("PAXOS_CHOSEN")
        late = self.other if tells else self.victim
        agent = self.rng.choice(("agent_pg", "agent_my"))

        def has_crashed():
            """True if the victim has died at its point.  As the late replica, it was only stopped by this test."""
            return tells and self.dead()

        self.bank.start_load()
        self.bank.await_progress(PROGRESS)
        if tells:
            self.lead()
        self.group.process(late).stop()
        missed = self.bank.count() + (FAR if far else FEW)
        # A death is noticed at once.
        poll(lambda: has_crashed() or self.bank.count() >= missed, HIT_WITHIN, "some transfers commit")
        # A planned stop would wait for the transactions, which cannot end if the victim has already died.
        cluster.processes[agent].kill()
        cluster.restart(agent, "--stop-at", f"work.after.PREPARE:{self.rng.randint(1, 5)}")
        asleep = cluster.processes[agent]
        third = self.group.process(min(set(self.group.members) - {self.victim, self.other}))
        try:
            members.until(lambda: has_crashed() or is_stopped(asleep.pid), "an agent has prepared a branch")
            if tells:  # The late replica could also catch up from this one.
                third.suspend()
            self.group.start(late, *(() if tells else ("--crash-at", f"{self.point}:1")))
            until = time.monotonic() + HIT_WITHIN
            while not self.dead():
                if time.monotonic() > until:
                    raise Failure(f"not hit within {HIT_WITHIN} s")
                time.sleep(0.02)
            killed = time.monotonic()
            count_hit(self.bank, row)
        finally:
            third.signal(signal.SIGCONT)
            members.wake(cluster, agent)
        self.group.start(self.victim)
        self.group.await_caught_up(self.victim)
        self.bank.await_progress(PROGRESS)
        conclude(self.bank, row, time.monotonic() - killed)


class Lonely(Cell):
    """The victim stands for election: the others sleep, and so do commits."""

    def run(self, row):
        self.bank.start_load()
        self.bank.await_progress(PROGRESS)
        self.group.process(self.victim).stop()
        self.group.start(self.victim, "--crash-at", f"{self.point}:1")
        members.until(lambda: self.dead() or self.group.status(self.victim).get("leader"),
                      f"{self.victim} has a leader")
        others = [self.group.process(number) for number in self.group.members if number != self.victim]
        try:
            for process in others:
                process.signal(signal.SIGSTOP)
            members.until(self.dead, f"{self.victim} dies at {self.point}")
            killed = time.monotonic()
            count_hit(self.bank, row)
        finally:
            for process in others:
                process.signal(signal.SIGCONT)
        self.group.start(self.victim)
        self.group.await_caught_up(self.victim)
        self.bank.await_progress(PROGRESS)
        conclude(self.bank, row, time.monotonic() - killed)


class Situation:
    """Members are left without a leader, or get a later one; who is dead then comes back when there is one."""

    def __init__(self, bank, victim, point, make, rng):
        self.bank, self.victim, self.point, self.make, self.rng = bank, victim, point, make, rng

    def run(self, row):
        cluster = self.bank.cluster
        with self.make(self.bank, self.victim, self.point, self.rng):
            killed = time.monotonic()
            count_hit(self.bank, row)
        if self.victim == "txcoord":  # those that are still armed could die at any time
            for number in sorted(cluster.group.members):
                cluster.group.process(number).kill()
                cluster.group.start(number)
        else:
            cluster.restart(self.victim)
        cluster.wait_ready()
        self.bank.await_progress(PROGRESS)
        conclude(self.bank, row, time.monotonic() - killed)


KINDS = {Behind: BEHIND, Lonely: ("*_PREVOTE",), Explaining: ("*.ROLLBACK_COPY",)}

# name: the mode, and the load
VARIANTS = {"2pc": ("2pc", "executed"), "3pc": ("3pc", "executed"), "mixed": ("2pc", "mixed")}


def cells_of(name):
    mode, _ = VARIANTS[name]
    absent = [*ELSEWHERE, *(point for other, points in OF_MODE.items() if other != mode for point in points)]
    points = matrix.select(crash_points("txcoord"), OF_A_GROUP + OF_MODE[mode])
    cells = {f"replica-{point}": ("replica", point, None) for point in points if not matches(point, absent)}
    if mode == "3pc":
        cells |= {f"{victim}-{words}-{point}": (victim, point, make) for victim in ("txcoord", "agent_pg", "agent_my")
                  for point in crash_points(victim) for words, make in members.situations(victim, point)[0]}
    return [(cell, pytest.param(name, *arguments, id=f"{name}-{cell}".replace(" ", "_"),
                                marks=pytest.mark.xdist_group(f"group_crash_{name}")))
            for cell, arguments in cells.items()]


def pytest_generate_tests(metafunc):
    cells = [cell for name in VARIANTS for cell in cells_of(name)]
    matrix.each_fault_once(metafunc, "variant, victim, point, make", cells)


def start(banks, variant):
    name, election = variant
    mode, load = VARIANTS[name]
    settings = {"log": matrix.SMALL_LOG, "group": f"keep = 16K\nelection = {election}"}
    return matrix.start_bank(banks.cluster(settings=settings, replicas=3), mode, load)


def test_all_is_clean_after(banks, variant, victim, point, make, rng, rounds):
    def one_round(row):
        if make:
            Situation(bank, victim, point, make, rng).run(row)
            return
        if bank.mode == "3pc":
            members.set_roles(bank.cluster)
            bank.cluster.wait_ready()
        kind = next((kind for kind, points in KINDS.items() if matches(point, points)), Cell)
        kind(bank, point, rng).run(row)

    election = "3s" if victim == "txcoord" and matches(point, PATIENT) else "300ms"
    with banks.use((variant, election), start) as bank:
        row = matrix.new_row()
        for _ in range(rounds or 1):
            one_round(row)
    print(dict(row))
