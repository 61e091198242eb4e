# SPDX-License-Identifier: Apache-2.0
"""The transaction that the calls of a batch share (doc/guide/batches.md).  turn.py has the side of one call.

Each statement on its connections passes a gate, which admits only the call that has the turn.  The gate knows that call
by a context variable, which the call's tasks and jobs inherit.
"""
import contextlib
import functools
import time
from collections.abc import Callable, Iterable
from contextvars import ContextVar
from typing import Any

from .batcher import Event
from .codes import Code
from .enlist import Enlisted
from .errors import Error, RolledBack
from .postponed import PostponedBegin
from .shared_handle import SharedHandle
from .stale_reads import Snapshots
from .tracing import UNTRACED
from .transaction import Transaction
from .uninterrupted import RLock, in_background, uninterrupted
from .watcher import of_library

present_turn: ContextVar[Any] = ContextVar("txcoord.turn", default=None)  # the Turn for which this context works

_ENDED = ("the call that this work belongs to has ended, and other calls use its connection: wait for the work before "
          "the function returns")
_STRANGER = ("the connection belongs to a batch, and this thread does not work for the call that has the turn: use the "
             "connection only inside of the function")
_BROKEN = "the function has kept the other calls of its batch waiting, so it runs again alone"
_STATEMENT_SECONDS = 10  # A statement whose session was ended is awaited so long, before its connection is closed.


def claim_transaction() -> None:
    """The caller is about to do what a batch cannot.  In a batch with others this raises, and the call runs alone."""
    if (turn := present_turn.get()) is not None and turn.is_running:
        turn._claim_batch()


class _Statement:
    """The block in which a driver runs a statement of the call that has the turn."""

    __slots__ = "_batch", "_turn", "_rm", "_sql"

    def __init__(self, batch: Batch, turn: Any, rm: str, sql: Any) -> None:
        self._batch, self._turn, self._rm, self._sql = batch, turn, rm, sql

    def __enter__(self) -> None:
        self._batch.enter(self._turn, self._rm)

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        try:
            self._turn.note_statement(self._rm, self._sql, error)
        finally:
            self._batch.leave(self._rm)


class Batch(Transaction):
    """It reaches the library with its first connection."""

    def __init__(self, shared: SharedHandle, begin: PostponedBegin) -> None:
        super().__init__(shared, begin)
        self.trace = UNTRACED  # Each call has its own span.
        self.turn: Any = None  # of the call whose function runs
        self.is_broken = False  # Its sessions are being ended, because a function may still use them.
        self.failure: BaseException | None = None  # of the commit
        self.snapshots = Snapshots()
        self.keeps_snapshot: dict[str, bool] = {}  # for each database that was asked for its isolation level
        self._gate = RLock()  # guards turn, is_broken and _busy, and is never held during a statement
        self._busy: list[str] = []  # the database of each statement that runs
        self._branches: dict[str, Enlisted] = {}
        self._is_finishing = False
        shared.add(self)

    # --- the gate

    def enlist(self, rm: str, connection: Any) -> None:
        super().enlist(rm, connection)
        self._branches[rm] = self.enlisted[-1]
        driver = self.enlisted[-1].driver
        driver.watcher.gate = functools.partial(self._admit, rm)
        with of_library.set(True):
            driver.note_server()

    def _admit(self, rm: str, sql: Any) -> contextlib.AbstractContextManager[None]:
        """Returns the block for a statement.  Raises unless it belongs to the call that has the turn."""
        turn = present_turn.get()
        self._refuse_forked()
        self._check(turn)
        return _Statement(self, turn, rm, sql) if turn.shares(rm, sql) else contextlib.nullcontext()

    def _check(self, turn: Any) -> None:
        present = self.turn
        if turn is None:
            if present is not None:  # The thread may be one of this call, which only a run alone can allow.
                present.withdraw()
            raise Error(Code.EPROTO, _STRANGER)
        if turn is not present:
            raise Error(Code.EPROTO, _ENDED)
        if self.is_broken:
            raise Error(Code.EPROTO, _BROKEN)

    def enter(self, turn: Any, rm: str) -> None:
        """The call uses the connection to a database until `leave`."""
        with self._gate:
            self._check(turn)
            self._busy.append(rm)

    def leave(self, rm: str) -> None:
        with self._gate:
            self._busy.remove(rm)

    def close_gate(self) -> bool:
        """Ends the present turn.  Returns False if the connections cannot be used any more."""
        with self._gate:
            self.turn = None
            self.is_broken |= bool(self._busy)
            return not self.is_broken

    def branch(self, rm: str) -> Enlisted:
        return self._branches[rm]

    def is_doomed(self) -> bool:
        """True if a connection has seen a reason against the commit, or cannot serve another call."""
        return any(one.refusal or one.driver.watcher.abort or one.driver.watcher.has_left_branch or
                   not one.driver.is_ready() for one in self.enlisted)

    # --- the end

    def break_off(self) -> None:
        """Frees the locks while a function still runs.  It does not wait."""
        with self._gate:
            self.is_broken = True
        in_background(self._cut_off)

    def _cut_off(self) -> None:
        """The drivers are not made for two threads, so the sessions end without them."""
        self.cancel()
        with self._lock:
            if self._over:
                return
            held = [one for one in self.enlisted if one.is_held and not one.is_cut_off]
            for one in sorted(held, key=lambda one: one.rm in self._busy):
                one.is_cut_off = True
                if one.rm in self._busy:  # The server would notice the end of the socket only after this statement.
                    self._stop_statement(one)
                one.driver.shut_down()
            self._roll_back(None)

    def _stop_statement(self, one: Enlisted) -> None:
        """If this fails, the agent ends the session a few seconds later."""
        if (loan := self.loans.get(one.rm)) is not None:
            with contextlib.suppress(Exception):
                one.driver.stop_statement(loan.run_beside)

    def _release(self, connections: Iterable[Enlisted]) -> None:
        """A broken batch keeps its connections, and so its gate, until the slow function has ended."""
        if not self.is_broken:
            super()._release(connections)
        elif self._is_finishing:
            for one in connections:
                one.release(discard=True)

    @uninterrupted
    def finish(self, commits: bool, cause: BaseException | None, report: Callable[[Event], None]) -> None:
        """Ends and closes the transaction, and reports how.  cause: the error that has led to a rollback."""
        event = Event.IN_DOUBT
        try:
            event = self._try_commit() if commits else self._give_up(cause)
        finally:
            try:
                self._is_finishing = True
                self.close()
            finally:
                report(event)

    def _try_commit(self) -> Event:
        try:
            self.commit()
        except BaseException as error:
            self.failure = error
            if not isinstance(error, RolledBack):
                return Event.IN_DOUBT
            self.outcome = Code.ROLLED_BACK
            return Event.ROLLED_BACK
        return Event.COMMITTED

    def _give_up(self, cause: BaseException | None) -> Event:
        if self.is_broken:
            self._cut_off()
            self._await_statements()
        else:
            self._roll_back(cause)
        if self.mixed_error is not None:
            return Event.IN_DOUBT

        self.outcome = Code.ROLLED_BACK  # Nobody has asked for the commit.
        return Event.ROLLED_BACK

    def _await_statements(self) -> None:
        deadline = time.monotonic() + _STATEMENT_SECONDS
        while self._busy and time.monotonic() < deadline:
            time.sleep(0.005)
