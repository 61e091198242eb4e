# SPDX-License-Identifier: Apache-2.0
"""Knows the transactions beside which the present work runs, so that its writes cannot commit alone.

A transaction of a framework has a *claim* on the databases that it names.  A context gets a note of the claim when it
uses the transaction, and passes its notes on to the tasks, jobs and threads that it starts (threads.py).  Work without
such a note has nothing to do with the transaction.

- In the thread of a block, each use of another connection of the framework is refused, even a read.
- Beside a GlobalSession without a block, the writes of such connections are refused, from its first use until its
  end.  A second GlobalSession may write while the first one has only read.
- The same writes are refused in the work that the block or the session starts, and with FastAPI in the whole
  request.  After a failure they stay refused, except in a daemon thread.
- Other requests, older threads and FastAPI's background tasks commit by themselves.
"""
import os
import threading
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import NamedTuple, NoReturn

from .block import Link, Origin, Place, notes, present_task
from .codes import Code
from .errors import Error

_BESIDE = ("another connection writes to the database of '{}' beside a global transaction, and would commit by itself: "
           "use the transaction's own session or alias, or end it first; or write inside of txcoord.alone() if that "
           "is meant")
_TOO_LATE = ("the global transaction that has started this task or thread is rolled back, and this write to '{}' would "
             "commit by itself: wait for the work inside of the transaction, or write inside of txcoord.alone()")


class Claim:
    """Any thread may use it.  It must not keep its transaction alive, because a context can live much longer."""

    def __init__(self) -> None:
        self.places: list[tuple[str, int | None, Place]] = []  # the name, the dialect and the place of each database
        self.refusal = ""  # why the transaction must not commit
        self.is_open = True
        self.has_failed = False
        self.users: list[Origin] = []  # the tasks that have taken a note, and have not inherited one
        self._pid = os.getpid()

    def holds(self, against_transaction: bool) -> bool:
        """True if a write must be refused now.  against_transaction: it belongs to another global transaction."""
        return self.is_open

    def own(self, rm: str, link: Link, place: Place) -> None:
        """The connection is the transaction's branch in this database."""
        self.places.append((rm, link.dialect, place))
        link.notes[Claim] = self

    def name_of(self, dialect: int | None, pool: object, place: Callable[[], Place]) -> str:
        """Returns the name of the claimed database to which a connection leads, or ""."""
        return next((rm for rm, kind, own in self.places if kind == dialect and own.overlaps(place())), "")

    def refuse(self, rm: str) -> NoReturn:
        """Raises an error.  The transaction does not commit even if the program ignores it."""
        reason = (_BESIDE if self.is_open else _TOO_LATE).format(rm)
        self.refusal = self.refusal or reason
        raise Error(Code.EPROTO, reason, rm=rm)

    def end(self, has_failed: bool) -> None:
        """Only the first call counts.  After a failure, the claim still holds for the work that it has started."""
        if self.is_open:
            self.has_failed, self.is_open = has_failed, False
            for user in self.users:
                user.run(lambda: notes.set(tuple(one for one in notes.get() if one.source is not self)))


class Holder:
    """Stands for a session inside of its `with` block, which another task or thread may be the first to use."""

    def __init__(self, claim: Claim | None) -> None:
        self.claim, self.is_open = claim, True


class Note(NamedTuple):
    source: Claim | Holder
    worker: object  # which has used the transaction; None in a thread that may live on, and work for others

    def is_lost(self) -> bool:
        """True if the transaction has failed, and has started the caller."""
        has_failed = isinstance(self.source, Claim) and self.source.has_failed
        return has_failed and self.worker not in (None, _present_worker())


# Outside of a task, the first item stands for the worker: a job, a greenlet, or the task that awaits this thread.
acting_as: ContextVar[list[object] | None] = ContextVar("txcoord.acting_as", default=None)


def _present_worker() -> object:
    return present_task() or (acting_as.get() or [threading.get_ident()])[0]


def live_notes() -> tuple[Note, ...]:
    """Returns the caller's notes that still matter."""
    return tuple(one for one in notes.get() if one.source.is_open or one.is_lost())


def take_note(source: Claim | Holder) -> None:
    for one in notes.get():
        if one.source is source:
            return
    if isinstance(source, Claim):
        source.users.append(Origin())
    notes.set((*live_notes(), Note(source, _present_worker())))


def claims_against(own: object = None, is_enlisted: bool = False) -> Iterator[Claim]:
    """Yields the claims that forbid the caller's writes.  own: the claim that has last owned the connection."""
    for one in notes.get():
        # Sessions that only share a `with` block can run their transactions side by side.
        claim = one.source if isinstance(one.source, Claim) else None if is_enlisted else one.source.claim
        if claim is None or (claim is own and claim.is_open) or claim._pid != os.getpid():
            continue
        if claim.holds(is_enlisted) or one.is_lost():
            yield claim
