# SPDX-License-Identifier: Apache-2.0
"""The application, the leader or an agent dies or stops at every step that the library takes with enlisted connections.

A step is a moment before, during or after a statement on an enlisted connection, or around a message
(tests/bank/bank_crash.h).  A cell is a step, its victims, and the signal: SIGKILL, or SIGSTOP for a shorter or a longer
time than agents and coordinator wait.  Then transfers go on, and everything must be clean as in test_crash_points.py.
"""
import dataclasses
import itertools
import signal
import time

import pytest

import matrix
from bank import ACCOUNTS, BALANCE
from cluster import Failure, poll
from enlisted import EnlistBank, accounts
from processes import is_stopped

pytestmark = [pytest.mark.slow, pytest.mark.timing, pytest.mark.hunt(minutes=4)]

THREADS = 6
HIT_WITHIN = 60
PROGRESS = 10

# What is passed a few times only is hit at one of the first passes.
OFTEN, SELDOM, ONCE = 15, 3, 1

# The library joins statements, so one text can be the step of several of these.
PG = {"SELECT agent.rolname": SELDOM, "BEGIN": OFTEN, "SELECT txcoord.mark_enlisted": OFTEN,
      "PREPARE TRANSACTION": OFTEN,
      "COMMIT PREPARED": OFTEN, "ROLLBACK PREPARED": SELDOM, "COMMIT$": SELDOM, "ROLLBACK;": SELDOM}
MY = {"XA START": OFTEN, "XA END": OFTEN, "XA PREPARE": OFTEN, "XA COMMIT": OFTEN, "XA ROLLBACK": SELDOM}
SENT = {"EXEC": OFTEN, "COMMIT": OFTEN, "ENLISTED_DONE": OFTEN, "OUTCOME_QUERY": ONCE, "ROLLBACK": ONCE,
        "BRANCH_ROLLBACK": SELDOM,
        "BRANCH_COMMIT": ONCE, "SESSION_OPEN": ONCE, "SESSION_KEEPALIVE": ONCE, "SESSION_CLOSE": ONCE,
        "DIRECTORY": ONCE}
RECEIVED = {"EXEC_REPLY": OFTEN, "OUTCOME": SELDOM, "DECISION": OFTEN, "BRANCH_ENDED": SELDOM, "SESSION_OPENED": ONCE,
            "SESSION_ALIVE": ONCE, "DIRECTORY_REPLY": ONCE, "NOT_LEADER": ONCE}

# Steps that are not passed by this load; listed, not silently left out.
ELSEWHERE = {"send OUTCOME_QUERY": "asked when an outcome stayed unknown only: test_crash_points.py",
             "send BRANCH_COMMIT": "asked when the answer of a one-phase commit was lost only: enlist_lost",
             "receive NOT_LEADER": "of a group of three only"}
NOT_MIXED = dict.fromkeys(("send EXEC", "receive EXEC_REPLY", "send BRANCH_ROLLBACK", "receive BRANCH_ENDED"),
                          "only beside a branch that its agent executes")
NOT_LAST = {"send ROLLBACK": "a statement that fails at the agent is known before anything is prepared"}


@dataclasses.dataclass
class Variant:
    replicas: int = 1
    load: str = "enlisted"  # "mixed": every other transfer also has a branch that its agent executes
    last_resource: bool = False  # PostgreSQL cannot prepare
    role: str = "app"  # "member": the application's role is also a member of the agent's
    victims: tuple = ("app", "leader", "app+leader")


VARIANTS = {
    "enlisted": Variant(),
    "mixed": Variant(load="mixed", victims=("app", "agent")),
    "last": Variant(last_resource=True),
    "member": Variant(role="member", victims=("app",)),
    "group": Variant(replicas=3, load="mixed"),
}


def steps(variant):
    """(where, what, at how many passes at most) of all of them."""
    found = []
    statements = dict(MY) if variant.last_resource else PG | MY
    for what, last in statements.items():
        found += [(where, what, last) for where in ("before", "sent", "after")]
    for what, last in SENT.items():
        found += [(where, f"send {what}", last) for where in ("before", "after")]
    return found + [("after", f"receive {what}", last) for what, last in RECEIVED.items()]


def elsewhere(variant, what):
    """Why a step is not reached here; None if it is."""
    table = dict(ELSEWHERE)
    if variant.load == "enlisted" and not variant.last_resource:
        table |= NOT_MIXED
    if variant.last_resource:
        table |= NOT_LAST
    if variant.replicas > 1:
        del table["receive NOT_LEADER"]
    return table.get(what)


def pytest_generate_tests(metafunc):
    cells = []
    for name, variant in VARIANTS.items():
        for who, how, (where, what, last) in itertools.product(variant.victims, ("kill", "stop"), steps(variant)):
            if not elsewhere(variant, what):
                cell = pytest.param(name, (who, how, where, what, last),
                                    id=f"{name}-{who} {how} {where} {what}".replace(" ", "_"),
                                    marks=pytest.mark.xdist_group(f"enlist_crash_{name}"))
                # Each step runs once with the application as the only victim, and once with a daemon among them.
                cells.append((f"{where} {what} {who == 'app'}", cell))
    matrix.each_fault_once(metafunc, "variant, cell", cells)


class Cell:
    """One step, and who is hit there."""

    def __init__(self, bank, cell, rng):
        self.bank, self.rng = bank, rng
        self.who, self.how, self.where, self.what, self.last = cell
        self.cluster = bank.cluster
        if self.what == "receive NOT_LEADER" and self.cluster.group.leader() == 1:
            self.cluster.group.transfer(2)  # an application asks the first replica first
        self.names = []  # of the daemons that are hit
        if "leader" in self.who:
            self.names.append(self.cluster.group.name(self.cluster.group.leader()))
        if "agent" in self.who:
            self.names.append(rng.choice(["agent_pg", "agent_my"]))
        self.processes = [self.cluster.processes[name] for name in self.names]

    def is_hit(self):
        def down(process):
            return not process.running() or (self.how == "stop" and is_stopped(process.pid))
        own = [self.bank.load] if "app" in self.who else []
        return all(down(process) for process in self.processes + own)

    def strike(self):
        victims = [str(process.pid) for process in self.processes] + ["0"] * ("app" in self.who)
        crash = f"{self.how} {self.where} {self.rng.randint(1, self.last)} {self.what}"
        self.bank.start_with(crash, " ".join(victims))
        try:
            if self.what == "send SESSION_CLOSE":  # which an application does that ends as it should
                self.bank.await_progress(PROGRESS)
                self.bank.load.signal(signal.SIGTERM)
            poll(self.is_hit, HIT_WITHIN, "the step")
        except Failure:
            for process in self.processes:
                process.signal(signal.SIGCONT)
            self.bank.stop_load(kill=True)
            raise

    def bring_back(self):
        """Returns how long it took until transfers went on."""
        began = time.monotonic()
        alone = len(self.cluster.group.members) == 1
        if self.how == "stop":
            time.sleep(self.rng.choice((0.5, 5)))  # the agents' patience, and the session's lease, are 3 s
        for name, process in zip(self.names, self.processes):
            if self.how == "stop":
                process.signal(signal.SIGCONT)
            elif name.startswith("agent") or alone:
                self.cluster.restart(name)
            else:
                self.cluster.group.dead.add(name)  # the others go on without it
        self.bank.load.signal(signal.SIGCONT)
        if self.what == "send SESSION_CLOSE":
            poll(lambda: not self.bank.load.running(), HIT_WITHIN, "the application ends")
        if not self.bank.load.running():
            self.bank.start_load()
        self.bank.await_progress(PROGRESS)
        return time.monotonic() - began

    def complete(self):
        """A replica that was left dead until now."""
        group = self.cluster.group
        for name in [name for name in self.names if name in group.dead]:
            group.start(group.number(name))
        for name in self.names:
            if name.startswith("txcoord_"):
                group.await_caught_up(group.number(name))
        self.cluster.wait_ready()

    def run(self, row):
        self.strike()
        matrix.count_hit(self.bank, row)
        pause = self.bring_back()
        self.complete()
        matrix.conclude(self.bank, row, pause)


def start(banks, name):
    variant = VARIANTS[name]
    settings = {"log": matrix.SMALL_LOG, "lease": "3s", "last_resource": variant.last_resource}
    cluster = banks.cluster(settings=settings, replicas=variant.replicas)
    cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
    accounts(cluster)
    cluster.start_daemons()
    return EnlistBank(cluster, THREADS, mix="both" if variant.load == "enlisted" else "any", role=variant.role)


def test_all_is_clean_after(banks, variant, cell, rng, rounds):
    row = matrix.new_row()
    with banks.use(variant, start) as bank:
        for _ in range(rounds or 1):
            Cell(bank, cell, rng).run(row)
    print(dict(row))
