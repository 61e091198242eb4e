# SPDX-License-Identifier: Apache-2.0
"""The library's policy for batches of functions (txcoord/txc_batcher.h), with a lock and a timer."""
import collections
import enum
import itertools
import time
from ctypes import byref, c_void_p
from typing import Any, NamedTuple, Protocol

from .codes import Code
from .native import quick
from .uninterrupted import Empty, RLock, SimpleQueue, start_in_background

_NEVER = (1 << 64) - 1


class Event(enum.IntEnum):
    """txc_batch_event_t"""

    TICK, ARRIVES, LEAVES, CLAIMS, SUCCEEDED, UNDONE, WITHDRAWN, SPOILED, COMMITTED, ROLLED_BACK, IN_DOUBT = range(11)


class Order(enum.IntEnum):
    """txc_batch_verb_t"""

    BEGIN, RUN, RUN_GUARDED, GRANTED, DENIED, COMMIT, ROLL_BACK, OUTCOME, OWN_ERROR, ALONE, BREAK = range(1, 12)


_ORDERS = {order.value: order for order in Order}
_FINAL = {Order.GRANTED, Order.OUTCOME, Order.OWN_ERROR, Order.ALONE, Order.BREAK}


class BatchCounts(NamedTuple):
    """Shows whether batches form.  `calls` divided by `batches` is their mean size."""

    batches: int  # the transactions of calls with the option batch, also those with one call
    calls: int  # the calls that have run in them
    largest: int  # the most calls in one batch
    repeated: int  # the calls that have run in a batch with others, and then had to run again alone


class Member(Protocol):
    """A call, as the batcher sees it."""

    number: int
    is_lone: bool  # is set with its first order: no other call of its kind waits, so none can follow it in its batch

    def take(self, order: Order, first: Any) -> None:
        """Is called in any thread, under the batcher's lock.  first: the call that begins the transaction, or None."""


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000


class Batcher:
    """The queues of one client in one process.  Any thread may use it."""

    def __init__(self) -> None:
        self._handle = c_void_p(quick.txc_batcher_new())
        if not self._handle:
            raise MemoryError
        self._lock = RLock()
        self._numbers = itertools.count(1)
        self._members: dict[int, Member] = {}
        self._kinds: dict[int, bytes] = {}  # of the calls that have got no order yet
        self._n_waiting: collections.Counter[bytes] = collections.Counter()  # the same calls, by their kinds
        self._timer_ms = _NEVER  # when the timer's thread wakes up; _NEVER: there is none
        self._pokes: SimpleQueue[None] = SimpleQueue()
        self._n_one_shots = 0

    def __del__(self, destroy: Any = quick.txc_batcher_destroy, reference: Any = byref) -> None:
        destroy(reference(self._handle))  # The module's names may be gone when the program ends.

    def add(self, member: Member, kind: bytes) -> bool:
        """Returns False if the call cannot wait for a batch, and must run alone."""
        with self._lock:
            member.number = next(self._numbers)
            self._members[member.number], self._kinds[member.number] = member, kind
            self._n_waiting[kind] += 1
            if not (is_added := self._step(Event.ARRIVES, member.number, kind)):
                self._end_wait(self._members.pop(member.number))
            return is_added

    def remove(self, member: Member) -> bool:
        """Returns False if the call has already got an order."""
        with self._lock:
            if has_left := self._step(Event.LEAVES, member.number):
                self._end_wait(self._members.pop(member.number))
            return has_left

    def _end_wait(self, member: Member) -> None:
        kind = self._kinds.pop(member.number)
        self._n_waiting[kind] -= 1
        member.is_lone = self._n_waiting[kind] == 0
        if member.is_lone:
            del self._n_waiting[kind]

    def report(self, member: Member, *events: Event) -> None:
        with self._lock:
            for event in events:
                self._step(event, member.number)

    def tick(self) -> None:
        with self._lock:
            self._step(Event.TICK, 0)

    def pass_on_one_shot(self) -> None:
        """Notes that a call has left a batch of its own for one of one-shot transactions, which counts it again."""
        with self._lock:
            self._n_one_shots += 1

    def counts(self) -> BatchCounts:
        with self._lock:
            counts, n_passed = quick.txc_batcher_counts(self._handle), self._n_one_shots
        return BatchCounts(counts.batches - n_passed, counts.calls - n_passed, counts.largest, counts.repeated)

    def _step(self, event: Event, number: int, kind: bytes | None = None) -> bool:
        n_orders = quick.txc_batcher_step(self._handle, event, number, kind, _now_ms())
        if n_orders < Code.OK:
            return False

        words = quick.txc_batcher_orders(self._handle)[:3 * n_orders] if n_orders else ()
        for verb, call, first in itertools.batched(words, 3):
            member = self._members.pop(call) if verb in _FINAL else self._members[call]
            if call in self._kinds:
                self._end_wait(member)
            member.take(_ORDERS[verb], self._members.get(first))
        self._set_timer(quick.txc_batcher_wake_ms(self._handle))
        return True

    def _set_timer(self, wake_ms: int) -> None:
        """If the process cannot start a thread, only the waiting calls tick, twice a second."""
        if wake_ms >= self._timer_ms:
            return
        if self._timer_ms != _NEVER:
            self._pokes.put(None)
        elif not start_in_background(self._keep_time):
            return
        self._timer_ms = wake_ms

    def _keep_time(self) -> None:
        while True:
            with self._lock:
                self._timer_ms = 0  # This step needs no poke.
                self._step(Event.TICK, 0)
                wake_ms = self._timer_ms = quick.txc_batcher_wake_ms(self._handle)
            if wake_ms == _NEVER:
                return
            try:
                self._pokes.get(timeout=max(wake_ms - _now_ms(), 0) / 1000)
            except Empty:
                pass
