# SPDX-License-Identifier: Apache-2.0
"""Draws programs whose results on a plain pool are certain, and knows which of them must not be refused."""
import dataclasses

from contract import Program

NAMES = "s", "S", "t"


@dataclasses.dataclass
class Handle:
    """A connection that the program holds."""

    name: str
    is_in_transaction: bool = False
    savepoints: list = dataclasses.field(default_factory=list)
    has_failed: bool = False  # PostgreSQL ignores its statements.
    is_exposed: bool = False  # Another handle has written since its transaction began.
    readable: set = dataclasses.field(default_factory=set)  # the cells whose values its transaction sees for certain
    written: set = dataclasses.field(default_factory=set)
    has_setting: bool = False
    has_lock: bool = False  # of a read, in its transaction
    is_streaming: bool = False


class Writer:
    """Writes one program, step by step."""

    def __init__(self, rng, db, cells, settled=(0,)):
        self.rng, self.db, self.cells = rng, db, cells
        self.settled = set(settled)  # the cells that no open transaction has written
        self.handles, self.steps = [], []
        self.is_healthy = True

    def add(self, handle, operation, argument=""):
        self.steps.append(f"{handle.name} {operation} {argument}".strip())

    def run(self, handle, operation, argument="", writes=False):
        """Adds a step that needs the connection."""
        self.add(handle, operation, argument)
        for other in self.handles:
            if other is not handle:
                other.is_exposed |= writes and other.is_in_transaction
                self.is_healthy &= not other.has_failed and not (writes and other.has_lock)

    def some_readable(self, handle):
        cells = sorted(handle.readable if handle.is_in_transaction else self.settled)
        return " ".join(map(str, self.rng.sample(cells, min(len(cells), 4))))

    # --- the steps

    def write(self, handle):
        cell, operation = next(self.cells), self.rng.choice(("write", "write", "write", "write", "call", "lock"))
        self.run(handle, operation, cell, writes=True)
        handle.has_lock |= operation == "lock" and handle.is_in_transaction
        for cells in (handle.readable, handle.written) if handle.is_in_transaction else (self.settled,):
            cells.add(cell)

    def read(self, handle):
        self.run(handle, self.rng.choice(("read", "count")), self.some_readable(handle))

    def stream(self, handle):
        self.run(handle, "stream", self.some_readable(handle))
        handle.is_streaming = True

    def drain(self, handle):
        self.add(handle, "drain")
        handle.is_streaming = False

    def fail(self, handle):
        self.run(handle, "fail", writes=True)
        if self.db == "pg":
            handle.has_failed = handle.is_in_transaction
            self.is_healthy &= handle.is_in_transaction

    def begin(self, handle):
        modes = self.rng.choice([""] * 14 + ["read committed", "repeatable read", "read only"])
        self.run(handle, "begin", modes)
        self.is_healthy &= not modes
        handle.is_in_transaction, handle.is_exposed, handle.readable = True, False, set(self.settled)

    def end(self, handle, operation=None):
        operation = operation or self.rng.choice(("commit", "commit", "rollback"))
        self.run(handle, operation)
        self.is_healthy &= not handle.is_exposed or (operation == "commit" and not handle.has_failed)
        if operation != "discard":  # The server may take a moment to end the session.
            self.settled |= handle.written
        handle.is_in_transaction = handle.has_failed = handle.has_lock = False
        handle.savepoints, handle.written = [], set()

    def savepoint(self, handle):
        name = self.rng.choice(NAMES)
        self.run(handle, "savepoint", name)
        if self.db == "my" and name.lower() in handle.savepoints:
            handle.savepoints.remove(name.lower())
        handle.savepoints.append(name.lower())

    def leave_savepoint(self, handle):
        operation = self.rng.choice(("rollback_to", "rollback_to", "release_savepoint"))
        name = self.rng.choice(handle.savepoints)
        self.run(handle, "rollback_to" if handle.has_failed else operation, name)
        at = len(handle.savepoints) - 1 - handle.savepoints[::-1].index(name)
        if operation == "rollback_to" or handle.has_failed:
            self.is_healthy &= not handle.is_exposed
            handle.has_failed, at = False, at + 1
        del handle.savepoints[at:]

    def set(self, handle):
        is_local = handle.is_in_transaction and self.db == "pg" and self.rng.random() < 0.7
        self.run(handle, self.rng.choice(("set_local", "set_config")) if is_local else "set", self.rng.randint(1, 9),
                 writes=True)
        handle.has_setting |= not is_local

    def give_back(self, handle, discards):
        if handle.is_streaming:
            self.drain(handle)
        if handle.is_in_transaction:
            self.end(handle, "discard" if discards else None)
        elif discards:
            self.add(handle, "discard")
        if not discards and handle.has_setting:
            self.run(handle, "reset", writes=True)
        if not discards:
            self.add(handle, "release")
        self.handles.remove(handle)

    # --- the choice of steps

    def choices_of(self, handle):
        if handle.is_streaming:
            return [self.drain]
        if handle.has_failed:
            return [self.end, self.read, *[self.leave_savepoint] * (3 if handle.savepoints else 0)]
        choices = [self.write] * 5 + [self.read] * 2 + [self.stream, self.set]
        if not handle.is_in_transaction:
            return choices + [self.begin] * 14 + [self.fail] * (self.db == "my" or self.rng.random() < 0.2)
        return choices + [self.fail, self.end, self.end] + [self.savepoint] * 4 \
            + [self.leave_savepoint] * (6 if handle.savepoints else 0)

    def take(self, name):
        self.handles.append(Handle(name))
        self.add(self.handles[-1], "take")
        return self.handles[-1]

    def helper(self, name, size):
        """Takes a connection, works on it, and gives it back."""
        handle = self.take(name)
        for _ in range(size):
            self.rng.choice(self.choices_of(handle))(handle)
        self.give_back(handle, discards=self.rng.random() < 0.1)

    def together(self):
        writers = [Writer(self.rng, self.db, self.cells, self.settled) for _ in range(self.rng.randint(2, 3))]
        for name, writer in zip("abc", writers):
            if self.rng.random() < 0.25:
                writer.write(Handle("pool"))
            else:
                writer.helper(name, self.rng.randint(1, 5))
        self.steps.append("together " + " | ".join(", ".join(writer.steps) for writer in writers))
        self.is_healthy &= all(writer.is_healthy for writer in writers)
        self.settled.update(*(writer.settled for writer in writers))

    def interleave(self, size):
        """The handles alternate, as when a transaction calls helpers that use the pool."""
        handle = self.take("a")
        for _ in range(size):
            chance = self.rng.random()
            unused = [name for name in "abc" if all(held.name != name for held in self.handles)]
            if chance < 0.12:
                self.rng.choice((self.write, self.write, self.read))(Handle("pool"))
            elif chance < 0.2 and unused:
                handle = self.take(unused[0])
            elif chance < 0.3:
                handle = self.rng.choice(self.handles)
            elif chance < 0.36 and len(self.handles) > 1:
                self.give_back(handle, discards=self.rng.random() < 0.2)
                handle = self.handles[-1]
            else:
                self.rng.choice(self.choices_of(handle))(handle)
        while self.handles:
            self.give_back(self.rng.choice(self.handles), discards=self.rng.random() < 0.1)

    def flat(self, size):
        handle = Handle("pool", is_in_transaction=True, readable={0})
        for _ in range(size):
            choices = [choice for choice in self.choices_of(handle) if choice not in (self.end, self.stream)]
            if self.db == "pg" and not handle.savepoints:
                choices = [choice for choice in choices if choice != self.fail]
            self.rng.choice([self.leave_savepoint] if handle.has_failed else choices)(handle)
        if handle.has_failed:
            self.leave_savepoint(handle)
        if handle.has_setting:
            self.run(handle, "reset")


def draw(rng, flat_share):
    """Returns a program.  flat_share: how likely it is to be flat."""
    writer = Writer(rng, rng.choice(("pg", "my")), iter(range(1, 63)))
    is_flat = rng.random() < flat_share
    if is_flat:
        writer.flat(rng.randint(1, 16))
    for _ in range(0 if is_flat else rng.randint(1, 2)):
        rng.choice((writer.together, lambda: writer.helper("a", rng.randint(1, 10)),
                    lambda: writer.interleave(rng.randint(4, 16)), lambda: writer.interleave(rng.randint(4, 16))))()
    return Program(writer.db, "; ".join(writer.steps), writer.is_healthy, is_flat, throws=rng.random() < 0.1)


def check(adapter, rng, count):
    """Runs so many programs, and returns a line that counts their outcomes."""
    outcomes = adapter.check([draw(rng, 0.15 if adapter.shares else 0.7) for _ in range(count)])
    assert outcomes.count("committed") > count / 3
    return ", ".join(f"{outcomes.count(outcome)} {outcome}" for outcome in sorted(set(outcomes)))
