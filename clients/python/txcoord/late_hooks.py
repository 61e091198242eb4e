# SPDX-License-Identifier: Apache-2.0
"""Runs the hooks of a called service, when the coordinator knows how the work of their call has ended."""
import asyncio
import dataclasses
import functools
import heapq
import logging
import sys
import time
from collections.abc import Awaitable, Callable
from typing import Any

from .codes import Code
from .errors import Error
from .hooks import Entry, Hooks, call
from .native import lib
from .shared_handle import SharedHandle
from .uninterrupted import Empty, PerProcess, RLock, SimpleQueue, in_background, start_in_background

_FIRST_PAUSE, _LONGEST_PAUSE = 0.01, 1.0  # seconds between the questions about one call

_log = logging.getLogger("txcoord")


@dataclasses.dataclass(order=True)
class _Question:
    due: float
    pause: float
    receipt: str
    client: SharedHandle = dataclasses.field(compare=False)
    answered: Callable[[Code], None] = dataclasses.field(compare=False)


class _Poller:
    """Its thread ends when no question is left, and does not keep the process alive."""

    def __init__(self) -> None:
        self._lock = RLock()
        self._new: SimpleQueue[_Question] = SimpleQueue()
        self._has_thread = False

    def add(self, question: _Question) -> None:
        """If the process cannot start a thread now, the question waits for the next one."""
        with self._lock:
            self._new.put(question)
            self._has_thread = self._has_thread or start_in_background(self._serve)

    def _serve(self) -> None:
        waiting: list[_Question] = []
        while True:
            with self._lock:
                if not waiting and self._new.empty():
                    self._has_thread = False
                    return
            try:
                seconds = max(waiting[0].due - time.monotonic(), 0) if waiting else None
                heapq.heappush(waiting, self._new.get(timeout=seconds))
            except Empty:
                if not self._ask(question := heapq.heappop(waiting)):
                    question.pause = min(2 * question.pause, _LONGEST_PAUSE)
                    question.due = time.monotonic() + question.pause
                    heapq.heappush(waiting, question)

    def _ask(self, question: _Question) -> bool:
        """Returns False if the call's transaction has not ended yet."""
        try:
            with question.client.use() as handle:
                code = Code(lib.txc_client_call_outcome(handle, question.receipt.encode()))
        except Error as error:  # The client is closed.
            code = error.code
        if code in (Code.OK, Code.ROLLED_BACK):
            question.answered(code)
        elif code != Code.PENDING:
            _log.warning("the hooks of a call do not run, because its outcome is not known: %s", code.name)
        return code != Code.PENDING


_poller = PerProcess(_Poller)


async def _awaited(result: Awaitable[Any]) -> None:
    await result


def _wait_for(entry: Entry, result: Awaitable[Any]) -> None:
    if entry.loop is None:
        asyncio.run(_awaited(result))
    else:
        asyncio.run_coroutine_threadsafe(_awaited(result), entry.loop).result()


def _start(hooks: Hooks, afterwards: Callable[[], object], outcome: Code) -> None:
    """Each call gets its own thread or greenlet, so that a slow hook delays no other call's."""
    def run() -> None:
        for entry in entries:
            entry.context.run(call, entry.function, functools.partial(_wait_for, entry))
        afterwards()

    if not (entries := list(hooks.take(outcome))):
        return
    if (hub := entries[0].hub) is None:
        in_background(run)
    else:
        hub.loop.run_callback_threadsafe(sys.modules["gevent"].spawn, run)


def follow_call(hooks: Hooks, client: SharedHandle, outcome: Code | None, receipt: str | None,
                afterwards: Callable[[], object]) -> None:
    """The call has ended.  outcome: OK if its work is prepared.  afterwards: runs in the hooks' thread."""
    if outcome == Code.OK and receipt:
        _poller.get().add(_Question(time.monotonic() + _FIRST_PAUSE, _FIRST_PAUSE, receipt, client,
                                    functools.partial(_start, hooks, afterwards)))
    elif outcome in (None, Code.ROLLED_BACK):
        _start(hooks, afterwards, Code.ROLLED_BACK)
