# SPDX-License-Identifier: Apache-2.0
"""The table of cases for the policy by which functions share a transaction, in libtxcoord, Go and Node.js.

The events and orders are those of <txcoord/txc_batcher.h>, for one queue.  A line of a case has the time in ms, an
event with its call, the orders that must follow, and the time of the next tick if one is due:

    3 succeeded 2: run_guarded 3/2; wake 53

"3/2" gives call 3 its turn in the transaction that call 2 has begun.  traces() adds long random runs, with the orders
that libtxcoord gives, so that a port must also tune its lanes in the same way.
"""
import ctypes
import heapq
import json
import os
import random
from pathlib import Path

EVENTS = "tick arrives leaves claims succeeded undone withdrawn spoiled committed rolled_back in_doubt".split()
VERBS = "none begin run run_guarded granted denied commit roll_back outcome own_error alone break".split()
TURNS = ("begin", "run", "run_guarded")
FINAL = ("granted", "outcome", "own_error", "alone", "break")

# Call 1 has run alone, and the calls 2, 3 and 4 have become a batch.
THREE = """
    0 arrives 1: begin 1/1
    0 arrives 2:; wake 50
    0 arrives 3:; wake 50
    0 arrives 4:; wake 50
    0 succeeded 1: commit 1; wake 50
    0 committed 1: outcome 1; wake 2
    2 tick: begin 2/2; wake 52
"""
WITH_REJECTION = THREE + """
    3 succeeded 2: run_guarded 3/2; wake 53
    4 undone 3: run_guarded 4/2; wake 202
    5 succeeded 4: commit 4
"""

CASES = {
    "a lone caller never waits, and needs no timer": """
        0 arrives 1: begin 1/1
        1 succeeded 1: commit 1
        2 committed 1: outcome 1
        2 arrives 2: begin 2/2
        3 spoiled 2: roll_back 2
        4 rolled_back 2: outcome 2""",
    "a batch waits for the callers of the previous one": """
        0 arrives 1: begin 1/1
        0 arrives 2:; wake 50
        1 succeeded 1: commit 1; wake 51
        2 committed 1: outcome 1; wake 4
        3 arrives 3: begin 2/2; wake 53
        4 succeeded 2: run_guarded 3/2; wake 203
        5 succeeded 3: commit 3
        6 committed 3: outcome 2, outcome 3""",
    "a batch takes no call that arrives after its start": """
        0 arrives 1: begin 1/1
        0 arrives 2:; wake 50
        1 succeeded 1: commit 1; wake 51""",
    "a rejected call hears its error after the commit": WITH_REJECTION + """
        6 committed 4: outcome 2, own_error 3, outcome 4""",
    "after a rollback, a rejected call runs again, too": WITH_REJECTION + """
        6 rolled_back 4: alone 2, alone 3, alone 4""",
    "after an unknown outcome, only the rejected call runs again": WITH_REJECTION + """
        6 in_doubt 4: outcome 2, alone 3, outcome 4""",
    "the last call commits although it has failed": THREE + """
        3 succeeded 2: run_guarded 3/2; wake 53
        4 succeeded 3: run_guarded 4/2; wake 202
        5 undone 4: commit 4
        6 committed 4: outcome 2, outcome 3, own_error 4""",
    "the failure of the first call is that of an ordinary transaction": THREE + """
        3 undone 2: roll_back 2; wake 53
        4 rolled_back 2: outcome 2; wake 6
        6 tick: begin 3/3; wake 56""",
    "a spoiled batch repeats the calls that have run, and gives the others a new one": THREE + """
        3 succeeded 2: run_guarded 3/2; wake 53
        4 spoiled 3: roll_back 3; wake 54
        5 rolled_back 3: alone 2, alone 3, begin 4/4""",
    "no call runs again after a rollback with a mixed outcome": THREE + """
        3 succeeded 2: run_guarded 3/2; wake 53
        4 spoiled 3: roll_back 3; wake 54
        5 in_doubt 3: outcome 2, outcome 3; wake 7""",
    "the first call can take the transaction for itself": THREE + """
        3 claims 2: granted 2, begin 3/3; wake 53""",
    "a later call cannot": THREE + """
        3 succeeded 2: run_guarded 3/2; wake 53
        3 claims 3: denied 3; wake 53
        4 withdrawn 3: run_guarded 4/2; wake 202
        5 succeeded 4: commit 4
        6 committed 4: outcome 2, alone 3, outcome 4""",
    "a call can leave before its turn": THREE + """
        3 leaves 3:; wake 52
        3 arrives 5:; wake 52
        3 leaves 5:; wake 52
        4 succeeded 2: run_guarded 4/2; wake 202""",
    "a slow call loses the later calls, and then the earlier ones": THREE + """
        3 succeeded 2: run_guarded 3/2; wake 53
        53 tick: begin 4/4; wake 202
        54 succeeded 4: commit 4; wake 202
        55 committed 4: outcome 4; wake 202
        202 tick: break 2
        300 claims 3: denied 3
        900 succeeded 3: roll_back 3
        901 rolled_back 3: alone 3""",
    "a slow first call keeps its transaction": THREE + """
        52 tick: begin 3/3; wake 102
        102 tick: alone 4
        900 succeeded 2: commit 2
        901 committed 2: outcome 2""",
    "a slow commit frees the lane, but keeps its calls": WITH_REJECTION + """
        6 arrives 5:; wake 55
        55 tick: begin 5/5
        900 committed 4: outcome 2, own_error 3, outcome 4""",
    "no turn begins late in a batch": THREE + """
        3 arrives 5:; wake 52
        51 succeeded 2: run_guarded 3/2; wake 101
        102 succeeded 3: commit 3; wake 152
        103 committed 3: outcome 2, outcome 3; wake 105
        105 tick: begin 4/4; wake 155""",
}


def parse(text):
    """Returns the steps of a case, in the form of Batcher.step."""
    steps = []
    for line in filter(str.strip, text.splitlines()):
        head, rest = line.split(":")
        at, event, *call = head.split()
        orders, _, wake = rest.partition("; wake ")
        words = [order.replace("/", " ").split() for order in orders.split(",") if order.strip()]
        steps.append({"at": int(at), "event": event, "call": int(call[0]) if call else 0,
                      "orders": [[verb, int(one), int(first[0]) if first else 0] for verb, one, *first in words],
                      "wake": int(wake) if wake else None})
    return steps


class Counts(ctypes.Structure):
    _fields_ = [(name, ctypes.c_uint64) for name in ("batches", "calls", "largest", "repeated")]


class Batcher:
    """The batcher of libtxcoord."""

    def __init__(self, build=None):
        self.library = ctypes.CDLL(f"{build or os.environ['TXC_BUILD']}/src/libtxcoord/.libs/libtxcoord.so.3")
        self.library.txc_batcher_new.restype = ctypes.c_void_p
        self.library.txc_batcher_orders.restype = ctypes.POINTER(ctypes.c_uint64)
        self.library.txc_batcher_wake_ms.restype = ctypes.c_int64
        self.library.txc_batcher_counts.restype = Counts
        self.handle = ctypes.c_void_p(self.library.txc_batcher_new())

    def __del__(self):
        self.library.txc_batcher_destroy(ctypes.byref(self.handle))

    def step(self, at, event, call=0, kind=b""):
        count = self.library.txc_batcher_step(self.handle, EVENTS.index(event), ctypes.c_uint64(call), kind,
                                              ctypes.c_uint64(at))
        if count < 0:
            raise ValueError(f"call {call} cannot report {event}")
        words = self.library.txc_batcher_orders(self.handle)[:3 * count]
        orders = [[VERBS[words[i]], words[i + 1], words[i + 2]] for i in range(0, len(words), 3)]
        wake = self.library.txc_batcher_wake_ms(self.handle)
        return {"at": at, "event": event, "call": call, "orders": orders, "wake": wake if wake >= 0 else None}

    def counts(self):
        counts = self.library.txc_batcher_counts(self.handle)
        return {name: getattr(counts, name) for name, _ in Counts._fields_}


class Load:
    """Callers that obey a batcher, and call again at once.  `troubles` is the share of turns and ends that go wrong."""

    def __init__(self, rng, callers, turn_ms, commit_ms, troubles=0.0):
        self.rng, self.turn_ms, self.commit_ms, self.troubles = rng, turn_ms, commit_ms, troubles
        self.agenda = [(0.0, call, "arrives") for call in range(1, callers + 1)]
        self.last_call = callers
        self.waiting = set()

    def is_troubled(self):
        return self.rng.random() < self.troubles

    def plan(self, at, call, event):
        heapq.heappush(self.agenda, (at, call, event))

    def turn_end(self, now):
        return now + self.turn_ms * self.rng.uniform(0.5, 1.5)

    def commit_end(self, now):
        return now + self.commit_ms * self.rng.uniform(0.5, 1.5)

    def obey(self, now, verb, call):
        self.waiting.discard(call)
        if verb in TURNS:
            trouble = self.is_troubled() and self.rng.choice(("undone", "undone", "spoiled", "claims", "slow"))
            delay = self.rng.uniform(30, 400) if trouble == "slow" else 0
            self.plan(self.turn_end(now) + delay, call, trouble if trouble and not delay else "succeeded")
        elif verb == "denied":
            self.plan(now, call, "withdrawn")
        elif verb in ("commit", "roll_back"):
            usual = "committed" if verb == "commit" else "rolled_back"
            trouble = self.is_troubled() and self.rng.choice(("rolled_back", "rolled_back", "in_doubt"))
            self.plan(self.commit_end(now), call, trouble or usual)
        else:
            self.call_again(now if verb in ("outcome", "own_error") else self.commit_end(self.turn_end(now)))

    def call_again(self, at):
        self.last_call += 1
        self.plan(at, self.last_call, "arrives")

    def run(self, batcher, calls):
        """Returns all steps, until so many calls have arrived and are over."""
        steps, wake = [], None
        while self.agenda or wake is not None:
            is_tick = wake is not None and (not self.agenda or wake <= self.agenda[0][0])
            now, call, event = (wake, 0, "tick") if is_tick else heapq.heappop(self.agenda)
            if event == "arrives" and call > calls or event == "leaves" and call not in self.waiting:
                continue
            if event == "arrives":
                self.waiting.add(call)
                if self.is_troubled():
                    self.plan(now + self.rng.uniform(0, 10), call, "leaves")
            elif event == "leaves":
                self.call_again(now)
            steps.append(batcher.step(int(now), event, call))
            wake = steps[-1]["wake"]
            for verb, ordered, _ in steps[-1]["orders"]:
                self.obey(now, verb, ordered)
        return steps


class OneProcessor(Load):
    """All turns and commits take their time from one processor, which can begin with a stall."""

    def __init__(self, rng, callers, turn_ms, commit_ms, stall_ms=0):
        super().__init__(rng, callers, turn_ms, commit_ms)
        self.free_at = stall_ms

    def use(self, now, ms):
        self.free_at = max(self.free_at, now) + ms
        return self.free_at

    def turn_end(self, now):
        return self.use(now, self.turn_ms)

    def commit_end(self, now):
        return self.use(now, self.commit_ms)


def random_run(seed, calls=2500):
    rng = random.Random(seed)
    load = Load(rng, rng.choice((3, 16, 100)), rng.choice((0.2, 1, 15)), rng.choice((1, 8)),
                (0, 0.003, 0.03, 0.2)[seed % 4])
    batcher = Batcher()
    return load.run(batcher, calls), batcher.counts()


def traces():
    """Returns each case and some random runs as {"name", "steps", "counts"}."""
    found = []
    for name, text in CASES.items():
        batcher = Batcher()
        for step in parse(text):
            batcher.step(step["at"], step["event"], step["call"])
        found.append({"name": name, "steps": parse(text), "counts": batcher.counts()})
    for seed in range(12):
        steps, counts = random_run(seed)
        found.append({"name": f"random run {seed}", "steps": steps, "counts": counts})
    for name, load in (("a stall", OneProcessor(random.Random(1), 64, 4, 10, stall_ms=1000)),
                       ("slow functions", Load(random.Random(1), 16, 80, 2))):
        batcher = Batcher()
        found.append({"name": name, "steps": load.run(batcher, 1500), "counts": batcher.counts()})
    return found


def write_traces(path):
    """Writes traces() as JSON, and returns the path.  A "wake" of null means that no tick is due."""
    Path(path).write_text(json.dumps(traces()), encoding="utf-8")
    return str(path)
