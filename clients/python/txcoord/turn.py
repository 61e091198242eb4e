# SPDX-License-Identifier: Apache-2.0
"""The transaction as one call of a batch sees it.  The library's batcher gives the orders (batcher.py).

A Turn has no handle of the library.  To the rest of the package, it looks like a transaction whose begin is postponed.
Whatever needs that begin, such as the id or a statement of an agent, claims the batch's transaction for this call.

    WAITING   It has got no order yet.  `wait` leads to one of the others.
    RUNNING   Its function uses the connections of the batch.  `_claim_batch` leads to OWN, and `end` to ENDED.
    OWN       It is an ordinary transaction.  It has taken that of the batch over, or no other call shares its batch.
    ENDED     It waits for the end of the batch, or has its answer.
"""
import contextlib
import copy
import enum
import functools
import os
import time
from collections.abc import Iterator
from ctypes import c_void_p
from types import TracebackType
from typing import Any, NoReturn

from .batch import Batch
from .batcher import Event, Order
from .callers import Caller, run_now
from .codes import Code, Isolation
from .drivers import POSTGRESQL, Reply
from .errors import Error, RolledBack, error_class, server_number, sqlstate_of, with_causes
from .hooks import Hook
from .native import TxOptions, lib
from .postponed import PostponedBegin
from .retryable import is_retryable
from .savepoints import OwnSavepoints
from .shared_handle import SharedHandle
from .stale_reads import Reads, keeps_snapshot, level_query
from .statement import Results, Statements
from .transaction import Transaction, may_be_committed
from .uninterrupted import FORK_CHECK_SECONDS, in_background
from .watcher import as_text, of_library

_SAVEPOINT = "SAVEPOINT txcoord_call"
_PROBE = "SELECT 1"  # PostgreSQL refuses it in a transaction that has failed.

# The work of an earlier call can cause these errors: a state of the transaction, or a name that is taken.
_STATES_OF_SHARING = "25", "3B", "42P03", "42P07"
_NUMBERS_OF_SHARING = 1050, 1305, 1568, 1792, 2014

_ALONE = "the call cannot share a batch, and runs again alone"
_TOO_LATE = "the call's time-out passed while it waited for a batch: raise the option timeout"


class State(enum.Enum):
    WAITING, RUNNING, OWN, ENDED = range(4)


def shared_turn(tx: Transaction) -> Turn | None:
    """Returns the transaction if other calls may use its connections."""
    return tx if isinstance(tx, Turn) and tx.state is State.RUNNING else None


def timed_out() -> RolledBack:
    return RolledBack(Code.ROLLED_BACK, _TOO_LATE, cause=Code.ETIMEDOUT)


def _may_come_from_sharing(error: BaseException) -> bool:
    return any(isinstance(one, Error) or sqlstate_of(one).startswith(_STATES_OF_SHARING) or
               server_number(one) in _NUMBERS_OF_SHARING for one in with_causes(error))


def _copy_of(error: BaseException) -> BaseException:
    """Each caller raises its own object, because a traceback and notes belong to one thread."""
    like = copy.copy(error)
    like.__cause__ = error.__cause__
    return like


class Turn(Transaction):
    """The first try of a call with the option batch."""

    batch: Batch
    _reads: Reads
    number, is_lone = 0, False

    def __init__(self, shared: SharedHandle, options: TxOptions, caller: Caller) -> None:
        self._begin = PostponedBegin(shared, options)
        super().__init__(shared, self._begin)
        self._options, self._caller, self._batcher = options, caller, shared.batcher.get()
        self.state = State.WAITING
        self.is_first = False
        self.must_run_alone = False  # The answer has come, and the caller must forget what this try has given.
        self._order: Order | None = None  # that was not obeyed yet
        self._is_guarded = False
        self._has_lane = False  # It is the only call of its batch, whose end the batcher waits for.
        self._used: dict[str, OwnSavepoints] = {}  # the databases in which the call may run statements
        self._has_errors: set[str] = set()  # the databases in which a statement has failed
        self._n_lendings = 0
        self._is_withdrawn = self._has_spoiled = False
        self._failure: BaseException | None = None  # for a function that has returned

    def __repr__(self) -> str:
        return super().__repr__() if self.state is State.OWN else f"<txcoord.Transaction {self._gtrid or "in a batch"}>"

    @property
    def is_running(self) -> bool:
        """True while the function runs in a batch.  In a forked child, it is False."""
        return self.state is State.RUNNING and os.getpid() == self._pid

    # --- orders

    def take(self, order: Order, first: Any) -> None:
        if self.state is State.OWN:
            return
        if order is Order.BREAK:
            self.batch.break_off()
        elif first is not None and first is not self:
            self.batch = first.batch
        self._order = order
        self._caller.wake()

    async def _sleep(self, seconds: float) -> None:
        await self._caller.sleep(seconds)
        if self._order is None:
            self._refuse_forked()
            self._batcher.tick()

    async def wait(self, kind: str) -> bool:
        """Waits for the call's turn.  Returns False if the call must run alone."""
        try:
            if self._batcher.add(self, kind.encode()):
                await self._await_turn()
                self._start()
            return self.state is not State.WAITING
        except BaseException as error:
            self.trace.note_error(error)
            if os.getpid() == self._pid and not self._batcher.remove(self):  # An order has come meanwhile.
                self._start()
                await self.end(error)
                self._free()
            raise
        finally:
            if self.state is State.WAITING:
                self.state = State.ENDED
                self._conclude(Code.ROLLED_BACK)

    async def _await_turn(self) -> None:
        while self._order is None:
            if (left := self._begin.deadline - time.monotonic()) <= 0:
                raise timed_out()
            await self._sleep(min(left, FORK_CHECK_SECONDS))

    def _start(self) -> None:
        order, self._order = self._order, None
        if order is None or order is Order.ALONE:
            return
        if order is Order.BEGIN and self.is_lone:  # A lone caller must not pay for the gate.
            self._shared.add(self)
            self.state, self._has_lane = State.OWN, True
            return

        self.is_first, self._is_guarded = order is Order.BEGIN, order is Order.RUN_GUARDED
        if self.is_first:  # The later calls have the same time-out, and so later deadlines.
            self.batch = Batch(self._shared, copy.copy(self._begin))
            self.batch.returns_early = self.returns_early
        self._reads = Reads(self.batch.snapshots)
        self.state, self.batch.turn = State.RUNNING, self

    # --- the batch's connections

    @contextlib.contextmanager
    def _lending(self, rm: str, source: object) -> Iterator[Transaction]:
        if self.state is State.RUNNING and (loan := self.batch.loans.get(rm)) and loan.source is not source:
            self._claim_batch()
        if self.state is State.OWN:
            with super()._lending(rm, source) as owner:
                yield owner
            return

        self._refuse_late_use()
        with self._alive.get():
            self.batch.enter(self, rm)
            self._n_lendings += 1
        try:
            with self.batch._lending(rm, source) as owner:
                yield owner
        except BaseException:
            self._has_spoiled = True
            raise
        finally:
            self._n_lendings -= 1
            self.batch.leave(rm)

    async def _begin_use(self, rm: str) -> None:
        if self.state is not State.RUNNING or rm in self._used:
            return
        if not self.batch.branch(rm).driver.SHOWS_STATEMENTS:
            self._claim_batch()
            return

        if self._is_guarded:
            self.batch.enter(self, rm)
            try:
                if not await self._run(rm, _SAVEPOINT):
                    raise Error(Code.EPROTO, _ALONE)
            finally:
                self.batch.leave(rm)
        self._used[rm] = OwnSavepoints()

    async def _run(self, rm: str, sql: str) -> Reply | None:
        """Runs a statement of this package.  None: it has failed, which spoils the batch."""
        reply = Reply(lost=True)
        try:
            with of_library.set(True):
                reply = await self.batch.branch(rm).driver.run_here(sql)
        finally:
            self._has_spoiled |= reply.has_failed
        return None if reply.has_failed else reply

    def shares(self, rm: str, sql: Any) -> bool:
        """Is asked before each statement.  Returns False if the transaction has become the call's own one for it."""
        self._refuse_late_use()
        savepoints = self._used.get(rm)
        if savepoints is None or (sql is not None and not savepoints.has_all_of(as_text(sql))):
            self._claim_batch()
        return self.state is State.RUNNING

    def note_statement(self, rm: str, sql: Any, error: BaseException | None) -> None:
        """The function may catch the error, and go on as it would not do alone."""
        if self.state is State.OWN:  # Another task has claimed the transaction meanwhile.
            return
        if sql is not None:
            self._reads.note(rm, self.batch.branch(rm).driver.dialect, text := as_text(sql))
            if error is None:
                self._used[rm].note(text)
                self.hooks.note(rm, text)
        if error is not None:
            self._has_errors.add(rm)
            self._has_spoiled |= not isinstance(error, Exception) or is_retryable(error)
            self._is_withdrawn |= not self.is_first and _may_come_from_sharing(error)

    def _refuse_late_use(self) -> None:
        self._refuse_forked()
        if self._over:
            raise Error(Code.EPROTO, "the transaction is over")

    # --- claims

    def withdraw(self) -> None:
        """The call runs again alone, however its function ends."""
        self._is_withdrawn = True

    def _claim_batch(self) -> None:
        if self.state is not State.RUNNING:
            return
        self._refuse_forked()
        with self._alive.get():
            if self.state is not State.RUNNING:
                return
            if self._is_withdrawn or self._n_lendings or self._over:  # The transaction cannot change hands now.
                self._deny()
            self._batcher.report(self, Event.CLAIMS)
            order, self._order = self._order, None
            if order is not Order.GRANTED:
                self._deny()
            self._take_over()

    def _deny(self) -> NoReturn:
        self.withdraw()
        raise Error(Code.EPROTO, _ALONE)

    def _take_over(self) -> None:
        batch = self.batch
        self._shared.add(self)
        with batch._alive.get():
            if batch._postponed is None:
                self._handle, self._gtrid, self._postponed = batch._handle, batch._gtrid, None
            batch._handle, batch._postponed = c_void_p(), None
        self.enlisted, self.loans, batch.enlisted, batch.loans = batch.enlisted, batch.loans, [], {}
        self._shared.leave(batch)

        self.state, batch.turn = State.OWN, None
        if self._handle and self._begin.rollback_reason:
            lib.txc_tx_set_rollback_only(self._handle, self._begin.rollback_reason)
        for one in self.enlisted:
            one.driver.watcher.gate = None
            if one.driver.watcher.branch is not None:
                one.driver.watcher.branch = one.rm, self.savepoints

    @property
    def gtrid(self) -> str:
        if not self._over:
            self._claim_batch()
        return super().gtrid if self.state is State.OWN else self._gtrid

    def _begin_if_postponed(self) -> None:
        self._claim_batch()
        if self.state is State.OWN and self._postponed is not None:
            if not self.loans and not self.block():  # Such work could never share a batch.
                self._leave_lane(Event.CLAIMS)
            super()._begin_if_postponed()

    def _leave_lane(self, *events: Event) -> None:
        if self._has_lane and os.getpid() == self._pid:
            self._has_lane = False
            self._batcher.report(self, *events)

    def execute_at_commit(self, statements: Statements) -> Results:
        """A function that does nothing else becomes a one-shot transaction, which the library puts into a batch."""
        self._claim_batch()
        if self.state is State.OWN and self._postponed is not None and not self._options.batch:
            self._leave_lane(Event.CLAIMS)
            self._options.batch, self._options.traceparent = True, None
            self._batcher.pass_on_one_shot()
        return super().execute_at_commit(statements)

    def _add_hook(self, function: Hook, after: Code) -> None:
        if self.state is State.ENDED:
            raise Error(Code.EPROTO, "the call has ended, so it takes no more hooks")
        super()._add_hook(function, after)

    def _free(self) -> None:
        self._claim_batch()
        if self.state is not State.OWN:
            return
        try:
            super()._free()
        finally:
            if may_be_committed(self):
                self._leave_lane(Event.SUCCEEDED, Event.COMMITTED if self.outcome == Code.OK else Event.IN_DOUBT)
            else:
                self._leave_lane(Event.UNDONE, Event.ROLLED_BACK)

    # --- the end

    def __exit__(self, kind: type[BaseException] | None, value: BaseException | None,
                 traceback: TracebackType | None) -> None:
        if self.state is State.RUNNING:  # A task has awaited this before.
            run_now(self.end(value))
        if self.state is State.OWN:
            super().__exit__(kind, value, traceback)
            return

        self.trace.leave()
        if value is None:
            self.raise_failure()
            return
        self.mark(value)
        if self.mixed_error is not None and self.mixed_error is not value and isinstance(value, Exception):
            raise self.mixed_error from value

    def raise_failure(self) -> None:
        """After `end`, raises what the commit of an ordinary transaction would."""
        if self._failure is not None:
            raise self._failure

    async def end(self, error: BaseException | None, commits: bool = True) -> None:
        """Ends the call's turn, and waits for the end of the batch.  Only then does it raise an interrupt.

        error: of the function.  Afterwards the state can also be OWN, and the transaction is then still open.
        """
        if self.state is not State.RUNNING:
            return
        self._refuse_forked()
        commits = commits and error is None and not self._over
        if commits and self.is_first and self._may_not_commit():
            with contextlib.suppress(Error):  # An ordinary commit tells the reason best.
                self._claim_batch()
        with self._alive.get():
            if self.state is not State.RUNNING:
                return
            self.state, is_usable = State.ENDED, self.batch.close_gate()

        interrupts: list[BaseException] = []
        event = Event.SPOILED
        try:
            if is_usable:
                event = await self._leave_branches(error, commits)
        except GeneratorExit:
            in_background(self._end_without_caller)
            raise
        except BaseException as interrupt:
            interrupts.append(interrupt)
        self._is_withdrawn |= not is_usable

        self._batcher.report(self, event)
        self._take_answer(await self._await_answer(error, interrupts), event, error, commits)
        if interrupts:
            raise interrupts[-1]

    def _may_not_commit(self) -> bool:
        return bool(self._begin.rollback_reason or self._has_spoiled or self.batch.is_doomed())

    async def _leave_branches(self, error: BaseException | None, commits: bool) -> Event:
        """Undoes the work of a call that has failed, if it can.  Returns the event that ends the turn."""
        if self._has_spoiled or self.batch.is_doomed() or (error is not None and is_retryable(error)):
            return Event.SPOILED
        if commits and not self._is_withdrawn and not self._begin.rollback_reason:
            if await self._can_commit() and not await self._has_read_stale():
                self.batch.must_show_rows |= self.must_show_rows
                return Event.SUCCEEDED
            self.withdraw()

        if self._has_spoiled or (self._used and not self._is_guarded):
            return Event.SPOILED
        for rm in self._used:
            if not await self._run(rm, f"ROLLBACK TO {_SAVEPOINT}"):
                return Event.SPOILED
        if (error is not None and not self.is_first and _may_come_from_sharing(error)) or await self._has_read_stale():
            self.withdraw()
        if self._has_spoiled:
            return Event.SPOILED
        return Event.WITHDRAWN if self._is_withdrawn else Event.UNDONE

    async def _can_commit(self) -> bool:
        """If the function has ignored an error of PostgreSQL, a later call must not find the branch in this state."""
        for rm in self._has_errors:
            if self.batch.branch(rm).driver.dialect == POSTGRESQL and not await self._run(rm, _PROBE):
                return False
        return True

    async def _has_read_stale(self) -> bool:
        """Asks a database for its isolation level only if that matters, and then once for the batch."""
        if self._options.isolation != Isolation.DEFAULT:
            return bool(self._reads.suspects) and self._options.isolation == Isolation.REPEATABLE_READ
        known = self.batch.keeps_snapshot
        for rm in self._reads.suspects - known.keys():
            dialect = self.batch.branch(rm).driver.dialect
            reply = await self._run(rm, level_query(dialect))
            known[rm] = reply is None or keeps_snapshot(dialect, reply.values[0])
        return any(known[rm] for rm in self._reads.suspects)

    def _finish_batch(self, cause: BaseException | None) -> functools.partial[None]:
        """Takes the order COMMIT or ROLL_BACK, and returns the function that obeys it."""
        order, self._order = self._order, None
        return functools.partial(self.batch.finish, order is Order.COMMIT, cause,
                                 functools.partial(self._batcher.report, self))

    def _end_without_caller(self) -> None:
        """The task's coroutine is closed, and the other calls must still get their answers."""
        self._batcher.report(self, Event.SPOILED)
        self._finish_batch(None)()

    async def _await_answer(self, error: BaseException | None, interrupts: list[BaseException]) -> Order:
        with contextlib.ExitStack() as shields:
            while (order := self._order) in (None, Order.COMMIT, Order.ROLL_BACK):
                self._refuse_forked()
                try:
                    await (self._caller.call(self._finish_batch(error)) if order else self._sleep(FORK_CHECK_SECONDS))
                except (GeneratorExit, RecursionError, MemoryError):  # These are no interrupts.
                    raise
                except BaseException as interrupt:
                    if not interrupts:
                        shields.enter_context(self._caller.shield())
                    interrupts[:] = [interrupt]
        return Order(order or 0)

    def _take_answer(self, order: Order, event: Event, error: BaseException | None, commits: bool) -> None:
        batch, outcome = self.batch, Code.ROLLED_BACK
        is_rolled_back = order is not Order.OUTCOME or batch.outcome == Code.ROLLED_BACK
        has_no_own_error = commits and event is not Event.SUCCEEDED and not self._begin.rollback_reason
        if order in (Order.ALONE, Order.BREAK) or (is_rolled_back and (self._is_withdrawn or has_no_own_error)):
            self.must_run_alone = True
            self._failure = RolledBack(Code.ROLLED_BACK, _ALONE, cause=Code.EPROTO)
        elif order is Order.OWN_ERROR:
            self.rollback_reason = self._begin.rollback_reason.decode(errors="replace")
            self._failure = RolledBack(Code.ROLLED_BACK, self.rollback_reason, cause=Code.EPROTO) if commits else None
        else:
            outcome = Code.UNKNOWN if batch.outcome is None else batch.outcome
            self._take_outcome(commits)

        self.outcome = outcome
        if error is not None:
            self.trace.note_error(error)
            self.mark(error)
            self.explain(error)
        elif self._failure is not None and not self.must_run_alone:
            self.trace.note_error(self._failure)
        self._conclude(outcome)

    def _take_outcome(self, commits: bool) -> None:
        batch = self.batch
        self._gtrid, self.enlisted, self.unapplied = batch._gtrid, batch.enlisted, list(batch.unapplied)
        self.rollback_reason = self._begin.rollback_reason.decode(errors="replace") or batch.rollback_reason
        self.mixed_error = batch.mixed_error and _copy_of(batch.mixed_error)
        self._failure = self.mixed_error or (batch.failure and _copy_of(batch.failure))
        if commits and self._failure is None and batch.outcome != Code.OK:
            code = batch.outcome or Code.UNKNOWN
            self._failure = error_class(code, Code.EPROTO)(code, self.rollback_reason, gtrid=self._gtrid)

    def _conclude(self, outcome: Code) -> None:
        with self._alive.get():
            self.outcome, self._over, self._postponed = outcome, True, None
        self.trace.end(self._gtrid, outcome)
