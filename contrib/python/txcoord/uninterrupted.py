"""Calls that no signal handler interrupts.

Python runs signal handlers in the main thread, between any two of its steps.  What a handler raises there (KeyboardInterrupt after
Ctrl-C) would also be raised in the functions that the library calls, and leave them before they have said how a statement ended.
So the main thread leaves its calls to another one, and waits.
"""
from __future__ import annotations

import _thread  # faster than threading, and never waited for when the program ends
import functools
import os
import sys
import threading
from collections.abc import Callable
from typing import Any, Optional, TypeVar, cast

Method = TypeVar("Method", bound=Callable[..., Any])


def uninterrupted(method: Method) -> Method:
    """For a method.  What a signal handler raises meanwhile is raised when the method has ended; the method's own error, if there is
    one, is the __context__."""
    @functools.wraps(method)
    def call(*arguments: Any, **more: Any) -> Any:
        if _handles_signals():
            return _call_apart(functools.partial(method, *arguments, **more))
        return method(*arguments, **more)

    return cast(Method, call)


def interruptible(function: Callable[[], None], cancel: Callable[[], None]) -> None:
    """For a call that may wait without limit.  If a signal handler raises meanwhile, cancel ends the call."""
    if _handles_signals():
        _call_apart(function, cancel)
    else:
        function()


def _handles_signals() -> bool:
    return threading.get_ident() == threading.main_thread().ident and not sys.is_finalizing()


class _Worker:
    """A thread that runs one function after the other.  It lasts: the library remembers connections for each thread."""

    def __init__(self) -> None:
        self.function: Callable[[], None] = lambda: None
        self.begin, self.end = _thread.allocate_lock(), _thread.allocate_lock()
        self.begin.acquire()
        self.end.acquire()
        _thread.start_new_thread(self._run, ())

    def _run(self) -> None:
        while self.begin.acquire():
            self.function()
            if self.end.locked():  # else the main thread was interrupted, and did not wait to the end
                self.end.release()


_idle: list[_Worker] = []  # one, or several if a signal handler calls the library while the main thread waits
os.register_at_fork(after_in_child=_idle.clear)


def _call_apart(function: Callable[[], Any], cancel: Optional[Callable[[], None]] = None) -> Any:
    returned: list[Any] = []
    failures: list[BaseException] = []
    interrupts: list[BaseException] = []

    def work() -> None:
        try:
            returned.append(function())
        except BaseException as failure:
            failures.append(failure)

    try:
        worker = _idle.pop() if _idle else _Worker()
    except RuntimeError:  # no thread can be started when the program ends
        return function()
    worker.function = work
    worker.begin.release()
    while True:
        try:
            if interrupts and cancel is not None:
                cancel()
            while not returned and not failures:
                worker.end.acquire()
            break
        except BaseException as interrupt:
            interrupts.append(interrupt)
    worker.function = lambda: None  # or the idle thread would keep a forgotten lock alive
    _idle.append(worker)
    try:
        if failures:
            raise failures.pop()
        return returned.pop()
    finally:
        if interrupts:
            raise interrupts.pop()
