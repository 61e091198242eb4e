# SPDX-License-Identifier: Apache-2.0
"""Carries the present transaction into the work that the program hands to other threads and greenlets.

A job of a ThreadPoolExecutor works in the transaction.  A thread or a greenlet only gets the notes of claims.py,
because it may live on and work for other requests.
"""
import asyncio
import concurrent.futures
import contextlib
import functools
import importlib
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextvars import Context, ContextVar
from typing import Any

from .batch import present_turn
from .block import entered_blocks, notes, present_task
from .claims import Note, acting_as, live_notes
from .context import births, jobs, scope, served_call, session_in_use
from .driver_guard import guard_drivers
from .refusals import Replacement

_VARIABLES: tuple[ContextVar[Any], ...] = scope, session_in_use, entered_blocks, notes, present_turn
_NOTHING = [None, None, (), (), None]  # their defaults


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
        self._values = [live_notes() if variable is notes else variable.get() for variable in _VARIABLES]

    def done(self) -> bool:
        return self._is_done

    def __call__(self, /, *arguments: Any, **more: Any) -> Any:
        jobs.present = self
        try:
            with _with_values(self._values), acting_as.set([object()]):
                return self._function(*arguments, **more)
        finally:
            jobs.present, self._is_done = None, True


def _pass_notes_to(thread: threading.Thread, given: tuple[Note, ...]) -> None:
    """A daemon is usually a worker that has only begun here, so it is free when the transaction has ended."""
    def run() -> None:
        replacement.remove()
        notes.set(tuple(one._replace(worker=None) for one in given) if thread.daemon else given)
        acting_as.set([object()])
        thread.run()

    replacement = Replacement(thread, {"run": run})


def _as_part_of_the_task(run_in_thread: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps a coroutine function that calls a function in a copy of the task's context.  The task then learns of the
    sessions that this function has used, as a handler of FastAPI must learn of those of its dependencies."""
    @functools.wraps(run_in_thread)
    async def run(*arguments: Any, **more: Any) -> Any:
        function = arguments[0] if arguments else more.pop("func")  # anyio also takes it by name.

        def call(*given: Any, **named: Any) -> Any:
            acting_as.set(worker)
            try:
                return function(*given, **named)
            finally:
                left.append(notes.get())

        worker: list[object] = [present_task()]
        left: list[tuple[Note, ...]] = []
        try:
            return await run_in_thread(call, *arguments[1:], **more)
        finally:
            worker[0] = object()  # After a cancellation, the thread goes on without the task.
            if left:
                notes.set(left[0])

    return run


def _watch_anyio(module: Any) -> None:
    threads: Any = importlib.import_module("anyio.to_thread")
    threads.run_sync = _as_part_of_the_task(threads.run_sync)


def _watch_background_tasks(module: Any) -> None:
    """Starlette runs them after the response, but FastAPI closes the sessions of the request only after them."""
    async def run(task: Any) -> None:
        if call := served_call():
            call.refuse("a background task would run before the caller's outcome is known: use "
                        "txcoord.after_commit, write to an outbox, or do the work before the response")
        with notes.set(()):
            await plain_run(task)

    plain_run, module.BackgroundTask.__call__ = module.BackgroundTask.__call__, run


def _watch_gevent(module: Any) -> None:
    def spawns(greenlet: Any) -> None:
        if greenlet.gr_context is None and (given := live_notes()):
            context = greenlet.gr_context = Context()
            context.run(notes.set, given)
            context.run(acting_as.set, [object()])

    module.Greenlet.add_spawn_callback(spawns)


_unwatched = {"anyio": _watch_anyio, "starlette.background": _watch_background_tasks, "gevent": _watch_gevent}


def watch_libraries() -> None:
    """Wraps the libraries that the program has imported by now, for the rest of the process."""
    guard_drivers()
    for name in [name for name in list(_unwatched) if name in sys.modules]:
        module = importlib.import_module(name)  # Another thread may still be importing it.
        if watch := _unwatched.pop(name, None):
            watch(module)


@functools.cache
def carry_transactions() -> None:
    """Wraps ThreadPoolExecutor.submit, Thread.start and asyncio.to_thread, for the rest of the process."""
    plain_submit: Any = concurrent.futures.ThreadPoolExecutor.submit
    plain_start = threading.Thread.start
    interpreters = getattr(concurrent.futures, "InterpreterPoolExecutor", ())  # This subclass must pickle its jobs.

    @functools.wraps(plain_submit)
    def submit(executor: Any, function: Any, /, *arguments: Any, **more: Any) -> Any:
        job = function if isinstance(executor, interpreters) else _Job(function)
        with notes.set(()):  # The executor may start a thread.
            return plain_submit(executor, job, *arguments, **more)

    @functools.wraps(plain_start)
    def start(thread: threading.Thread) -> None:
        if call := served_call():
            births[thread] = call
        if given := live_notes():
            _pass_notes_to(thread, given)
        with _with_values(_NOTHING):  # With Python's option thread_inherit_context, the thread would copy them.
            plain_start(thread)

    setattr(concurrent.futures.ThreadPoolExecutor, "submit", submit)
    setattr(threading.Thread, "start", start)
    setattr(asyncio, "to_thread", _as_part_of_the_task(asyncio.to_thread))
    watch_libraries()
