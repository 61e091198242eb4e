# SPDX-License-Identifier: Apache-2.0
"""Carries the present transaction into the jobs of each ThreadPoolExecutor, and so of loop.run_in_executor.

A thread itself inherits nothing, because it may live on and work for other requests.
"""
import concurrent.futures
import contextlib
import functools
import threading
from collections.abc import Callable, Iterator, Sequence
from contextvars import ContextVar
from typing import Any

from .block import entered_blocks
from .context import births, jobs, scope, served_call, session_in_use

_VARIABLES: tuple[ContextVar[Any], ...] = scope, session_in_use, entered_blocks
_NOTHING = [None, None, ()]  # their defaults


@contextlib.contextmanager
def _with_values(values: Sequence[Any]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        for variable, value in zip(_VARIABLES, values):
            stack.enter_context(variable.set(value))
        yield


class _Job:
    """A function that runs for the request and the block in which it was submitted."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function, self._is_done = function, False
        self.values = [variable.get() for variable in _VARIABLES]

    def done(self) -> bool:
        return self._is_done

    def __call__(self, /, *arguments: Any, **more: Any) -> Any:
        jobs.present = self
        try:
            with _with_values(self.values):
                return self._function(*arguments, **more)
        finally:
            jobs.present, self._is_done = None, True


@functools.cache
def carry_transactions() -> None:
    """Wraps ThreadPoolExecutor.submit and Thread.start, for the rest of the process."""
    plain_submit: Any = concurrent.futures.ThreadPoolExecutor.submit
    plain_start = threading.Thread.start
    interpreters = getattr(concurrent.futures, "InterpreterPoolExecutor", ())  # This subclass must pickle its jobs.

    @functools.wraps(plain_submit)
    def submit(executor: Any, function: Any, /, *arguments: Any, **more: Any) -> Any:
        job = _Job(function)
        is_carried = job.values != _NOTHING and not isinstance(executor, interpreters)
        return plain_submit(executor, job if is_carried else function, *arguments, **more)

    @functools.wraps(plain_start)
    def start(thread: threading.Thread) -> None:
        if call := served_call():
            births[thread] = call
        with _with_values(_NOTHING):  # With Python's option thread_inherit_context, the thread would copy them.
            plain_start(thread)

    setattr(concurrent.futures.ThreadPoolExecutor, "submit", submit)
    setattr(threading.Thread, "start", start)
