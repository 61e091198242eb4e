# SPDX-License-Identifier: Apache-2.0
"""The ways in which a thread and a greenlet wait for their batch.  aio.py has that of a task.

The protocol of a batch is written once, in coroutines.  Those of a caller that blocks are never suspended, so run_now
runs them without an event loop.
"""
import abc
import contextlib
import importlib
import sys
from collections.abc import Callable, Coroutine
from typing import Any, cast

from .uninterrupted import Empty, SimpleQueue, current_hub, is_main_thread, refuse_eventlet


def run_now[Returned](work: Coroutine[Any, Any, Returned]) -> Returned:
    try:
        work.send(None)
    except StopIteration as stop:
        return cast(Returned, stop.value)
    raise AssertionError("a blocking caller was suspended")


class Caller(abc.ABC):
    """The thread, greenlet or task of one call."""

    loop: object = None  # The connections of an event loop work only there, so only its callers share a batch.

    @abc.abstractmethod
    def wake(self) -> None:
        """Ends the present sleep, or perhaps the next one.  Any thread may call it."""

    @abc.abstractmethod
    async def sleep(self, seconds: float) -> None:
        """It may end early, and raises an interrupt."""

    async def call(self, function: Callable[[], None]) -> None:
        """Calls a method with the decorator `uninterrupted`."""
        function()

    def shield(self) -> contextlib.AbstractContextManager[object]:
        """Returns a block in which an interrupt does not come again and again."""
        return contextlib.nullcontext()


class _Thread(Caller):
    def __init__(self) -> None:
        self._wakes: SimpleQueue[None] = SimpleQueue()

    def wake(self) -> None:
        self._wakes.put(None)

    async def sleep(self, seconds: float) -> None:
        try:
            self._wakes.get(timeout=seconds)
        except Empty:
            pass


class _Greenlet(Caller):
    def __init__(self, hub: Any) -> None:
        self.loop = self._hub = hub
        self._woken = importlib.import_module("gevent.event").Event()

    def wake(self) -> None:
        self._hub.loop.run_callback_threadsafe(self._woken.set)

    async def sleep(self, seconds: float) -> None:
        self._woken.wait(seconds)
        self._woken.clear()


def blocking_caller() -> Caller | None:
    """Returns None for a caller that must run alone.

    In the main thread, a signal handler can raise between any two steps, which would leave the other calls waiting.
    """
    refuse_eventlet()
    if (hub := current_hub()) is None:
        return None if is_main_thread() or sys.is_finalizing() else _Thread()
    return None if sys.modules["gevent"].getcurrent() is hub else _Greenlet(hub)
