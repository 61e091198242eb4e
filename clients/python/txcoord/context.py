# SPDX-License-Identifier: Apache-2.0
"""Knows for whom the present task or thread works, and so whether it may commit by itself.

In a process that serves calls, work without a scope may have lost its request on the way to another thread.  So it may
only read from the pools that join.
"""
import asyncio
import contextlib
import dataclasses
import threading
import weakref
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any, NoReturn

from .batch import claim_transaction
from .block import inherited_blocks, open_blocks, outside_of_blocks, present_task
from .codes import Code
from .errors import Error
from .served import ENDED, ServedCall

type Refusal = Callable[[], NoReturn]  # raises the error for a write

_OUTSIDE = ("in a called service, this write would commit even if the caller rolls back: use a GlobalSession, or "
            "TXCOORD_DATABASES in the view's thread; or write inside of txcoord.alone() if that is meant")
_UNKNOWN = ("this process serves calls, and the write belongs to no open request or block: write in the request, or in "
            "a ThreadPoolExecutor that it waits for; or inside of txcoord.alone() if it must commit by itself")
_NOT_JOINED = ("the request has a ticket, but this write is outside of the view that joins: decorate the view with "
               "txcoord.django.joins, or write inside of txcoord.alone() if it must commit by itself")


@dataclasses.dataclass
class Request:
    """A request that has not joined a transaction."""

    has_ticket: bool
    outer: Scope
    has_ended: bool = False


class _Alone:
    """The scope inside of `alone`."""


type Scope = ServedCall | Request | _Alone | None

scope: ContextVar[Scope] = ContextVar("txcoord.scope", default=None)
# The transaction of the GlobalSession that this context has used last.
session_in_use: ContextVar[weakref.ref[Any] | None] = ContextVar("txcoord.session", default=None)
jobs = threading.local()  # `present`: the job of a ThreadPoolExecutor that this thread runs
births: weakref.WeakKeyDictionary[threading.Thread, ServedCall] = weakref.WeakKeyDictionary()  # who has started each

# Each of these tells whether a pool joins.  It gets a pool of SQLAlchemy, an alias of Django, or None for Client.begin.
joining: list[Callable[[Any], bool]] = []
_open_calls: set[ServedCall] = set()


def present_worker() -> Any:
    """Returns the task or the job that runs the caller, or None."""
    return present_task() or getattr(jobs, "present", None)


def served_call() -> ServedCall | None:
    """A task that a request has started keeps its context, and can live longer than that request."""
    call = scope.get()
    return call if isinstance(call, ServedCall) and not call.has_ended else None


def is_alone() -> bool:
    return isinstance(scope.get(), _Alone)


@contextlib.contextmanager
def serving(call: ServedCall) -> Iterator[None]:
    token = scope.set(call)
    _open_calls.add(call)
    call.part.begin_trace()
    call.part.trace.enter()
    try:
        yield
    finally:
        call.part.trace.leave()
        call.end(present_worker())
        _open_calls.discard(call)
        scope.reset(token)


def begin_request(has_ticket: bool) -> Request:
    """A request that the program sends to itself, without a network, stays in a call or in `alone`."""
    request = Request(has_ticket, scope.get())
    if not served_call() and not is_alone():
        scope.set(request)
    return request


def end_request() -> None:
    if isinstance(request := scope.get(), Request):
        request.has_ended = True
        scope.set(request.outer)


def unrestricted() -> contextlib.AbstractContextManager[object]:
    """Outside of the blocks, nothing is refused in here."""
    return scope.set(_Alone())


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """A block outside of the transactions around it, for an audit row or a job.  Its work commits by itself, and its
    requests to services get no ticket, unless it begins a transaction of its own.

    Open a new session inside of it.  It does not see the changes of the transactions around it, and must not need their
    rows.  It also holds for the tasks that it creates, and for what it submits to a ThreadPoolExecutor.
    """
    claim_transaction()
    with contextlib.ExitStack() as stack, unrestricted(), session_in_use.set(None):
        for block in open_blocks():
            stack.enter_context(block.enter_alone())
        with outside_of_blocks():
            yield


def write_refusal(pool: Any) -> Refusal | None:
    """Returns None if the caller may commit by itself on this pool."""
    present = scope.get()
    if isinstance(present, ServedCall):
        return lambda: present.refuse(ENDED if present.has_ended else _OUTSIDE)
    if not any(joins(pool) for joins in joining):
        return None

    if inherited_blocks():
        return _refuse_unknown
    if isinstance(present, Request) and not present.has_ended:
        return _refuse_not_joined if present.has_ticket else None
    return None if is_alone() or _is_main_program() else _refuse_unknown


def _is_main_program() -> bool:
    """Start-up, commands and tests run here.  While no call is open, none can be waiting for this thread."""
    is_main_thread = threading.current_thread() is threading.main_thread()
    return is_main_thread and not _open_calls and asyncio._get_running_loop() is None


def _refuse_not_joined() -> NoReturn:
    raise Error(Code.EPROTO, _NOT_JOINED)


def _refuse_unknown() -> NoReturn:
    """Nobody sees the exception of a thread, so the call or the block that has started this one must fail, too."""
    if call := births.get(threading.current_thread()):
        call.refuse(_UNKNOWN)
    for block in inherited_blocks():
        if block.is_open:  # Otherwise its commit may be waiting for the caller's event loop.
            block.set_rollback_only(_UNKNOWN)
    raise Error(Code.EPROTO, _UNKNOWN)
