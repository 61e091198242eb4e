# SPDX-License-Identifier: Apache-2.0
"""Drives puppet.c and puppet.go, which run scripted functions with the option batch, each in a thread of its own.

    call ID NAME TIMEOUT_MS LEVEL STEP|STEP...     starts a call; LEVEL is a txc_isolation_t
    open ID                                        lets that call pass its steps "gate"
    cancel ID                                      only in Go
    counts

The steps are "pg SQL", "my SQL", "reject", "gate", "after ID" (waits for that call's answer), "id", "nested SQL" and
"service", and a few of one language.  "once STEP" counts only in the first run, and "ignore STEP" hides a failure.
The output has the lines "ID run N", "ID value TEXT", "ID returned -", "ID answer WORD GTRID TEXT" and "0 counts ...".
Go also has "ID hook commit" and "ID hook rollback".
"""
import dataclasses
import functools
import itertools
import subprocess
import threading
import time

from cluster import Failure

TXID = "pg SELECT concat('tx', txid_current())"
NAMES = itertools.count()
TRIES = 100
PATIENCE_SECONDS = 0.19  # A batch that takes longer may have been broken.


@dataclasses.dataclass
class Call:
    id: int
    runs: list = dataclasses.field(default_factory=list)  # the values that each run has read
    returns: list = dataclasses.field(default_factory=list)  # the positions of lines in the output
    hooks: list = dataclasses.field(default_factory=list)
    is_open: bool = False
    answered: int = 0
    answer: str = ""
    gtrid: str = ""
    text: str = ""

    @property
    def first_transaction(self):
        return next((value for run in self.runs[:1] for value in run if value.startswith("tx")), None)

    @property
    def values(self):
        return self.runs[-1][1:]


class Shapeless(Exception):
    """The machine was too slow for the batch that a test needs."""


class Puppet:
    def __init__(self, command, environment, first_id=1):
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                        env=environment)
        self.calls, self.ids, self.told, self.changed = {}, itertools.count(first_id), None, threading.Condition()
        self.reader = threading.Thread(target=self.read)
        self.reader.start()

    def read(self):
        for position, line in enumerate(self.process.stdout, 1):
            number, event, text = line.rstrip("\n").split(" ", 2)
            with self.changed:
                call = self.calls.get(int(number))
                if event == "run":
                    call.runs.append([])
                elif event == "value":
                    call.runs[-1].append(text)
                elif event == "hook":
                    call.hooks.append(text)
                elif event == "returned":
                    call.returns.append(position)
                elif event == "answer":
                    call.answered, (call.answer, call.gtrid, call.text) = position, text.split(" ", 2)
                else:
                    self.told = [int(word) for word in text.split()]
                self.changed.notify_all()

    def tell(self, line):
        print(line, file=self.process.stdin, flush=True)

    def wait(self, condition):
        with self.changed:
            if not self.changed.wait_for(condition, 120):
                raise Failure(f"the puppet stands still: {[call for call in self.calls.values() if not call.answer]}")

    def start(self, name, script, timeout_ms=60000, level=0):
        """"{id}" in the script is the call's number, and "{first}" that of the call before it."""
        call = Call(next(self.ids))
        self.calls[call.id] = call
        script = script.format(id=call.id, first=call.id - 1)
        self.tell(f"call {call.id} {name} {timeout_ms} {level} {script}")
        return call

    def finish(self, calls):
        self.wait(lambda: all(call.answer for call in calls))
        return [call.answer for call in calls]

    def form(self, *scripts, name=None, probe=True, **options):
        """Lets these calls wait in this order behind another one, and then lets them go.  With `probe`, each one
        first reads the number of its transaction."""
        name = name or f"batch-{next(NAMES)}"
        blocker = self.start(name, f"{TXID}|gate", **options)
        self.wait(lambda: blocker.first_transaction or blocker.answer)
        calls = []
        for script in scripts:
            calls.append(self.start(name, f"{TXID}|{script}" if probe else script, **options))
            self.wait(lambda: calls[-1].runs)
            time.sleep(0.001)
        self.open(blocker)
        return calls

    def open(self, call):
        if not call.is_open:
            call.is_open = True
            self.tell(f"open {call.id}")

    def open_all_gates(self):
        for call in self.calls.values():
            if not call.answer:
                self.open(call)

    def check_shape(self, calls):
        """The first runs of these calls must have shared a transaction, in their order."""
        self.wait(lambda: all(call.first_transaction or call.returns for call in calls))
        transactions = {call.first_transaction for call in calls}
        ends = [call.returns[0] for call in calls if call.returns]
        if len(transactions) > 1 or None in transactions or ends != sorted(ends):
            raise Shapeless

    def share(self, *scripts, shared=None, is_quick=True, **options):
        """Runs the calls in one batch, of which the first `shared` get a turn, and waits for their answers."""
        began = time.monotonic()
        calls = self.form(*scripts, **options)
        self.check_shape(calls[:shared])
        self.finish(calls)
        if is_quick and time.monotonic() - began > PATIENCE_SECONDS:
            raise Shapeless
        return calls

    def counts(self):
        self.told = None
        self.tell("counts")
        self.wait(lambda: self.told)
        return self.told

    def kill(self):
        self.process.kill()
        self.close()

    def close(self):
        self.process.stdin.close()
        self.reader.join()
        self.process.stdout.close()
        return self.process.wait()


def shaped(test):
    """Repeats a test until its batch has had the right shape.  The policy has timers of 50 ms."""
    @functools.wraps(test)
    def repeat(puppet, **fixtures):
        for _ in range(TRIES):
            try:
                return test(puppet, **fixtures)
            except Shapeless:
                puppet.open_all_gates()
                puppet.finish(puppet.calls.values())
        raise Failure("the calls never formed the batch")
    return repeat
