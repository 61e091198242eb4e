# SPDX-License-Identifier: Apache-2.0
"""A global transaction."""
import contextlib
import functools
import itertools
import logging
import os
from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from ctypes import byref, c_void_p
from types import TracebackType
from typing import Any, Optional, TypeVar, Union, cast

from .callers import run_now
from .codes import Code, CommitReturn, Isolation
from .enlist import Enlisted, run_steps
from .errors import Error, Failure, database_text, failure_of, is_driver_error, server_number, sqlstate_of, with_causes
from .hooks import Hook, Hooks
from .kv import Acquisition, Data, expected_version, number, put_arguments
from .late_hooks import follow_call
from .loans import Loan, take_loan
from .lock_blocks import LockBlock, State
from .native import (DEFAULT_WAIT, LAST_STATEMENT, ErrorInfo, StatementInfo, Step, Timings, encode, lib, make_error,
                     milliseconds, plain_error, take_string, text, tx_enlist_start, tx_exec_at_commit, tx_exec_list)
from .parameters import Json, Parameter, parameters
from .postponed import PostponedBegin
from .result import Query, Result, Value, read_result
from .retryable import MARK, is_retryable
from .savepoints import Savepoints
from .shared_handle import SharedHandle
from .statement import Results, Statements, convert_statements, read_results
from .tracing import NO_TRACE, begin_trace
from .uninterrupted import (PerProcess, RLock, brief, closes, finalize_in_background, interruptible, leaves_and_closes,
                            uninterrupted)

# These limits of one round trip of executemany are far below the agent's default statement_size.
_LIST_STATEMENTS, _LIST_BYTES = 250, 32 << 10
_COPY_BYTES = 256 << 10
_PARAMETER_BYTES = 16  # the encoding adds at most this to a parameter
Method = TypeVar("Method", bound=Callable[..., Any])


def _adds_work(method: Method) -> Method:
    """Decorates a method whose failure leaves only rollback, even if the program ignores the error of a wrong
    argument."""
    @functools.wraps(method)
    def call(self: "Transaction", *arguments: Any, **more: Any) -> Any:
        try:
            return method(self, *arguments, **more)
        except Error:  # the library has noted its own errors
            raise
        except Exception as error:
            note_failure(self, error)
            raise

    return cast(Method, call)


def _lists(rm: bytes, sql: bytes, rows: Iterable[Sequence[Parameter]]) -> Iterator[list[StatementInfo]]:
    """Divides the statements of executemany into lists.  A large statement gets a list of its own."""
    statements: list[StatementInfo] = []
    room = _LIST_BYTES
    for row in rows:
        values = parameters(row)
        size = len(sql) + sum(value.size + _PARAMETER_BYTES for value in values)
        if statements and (size > room or len(statements) == _LIST_STATEMENTS):
            yield statements
            statements, room = [], _LIST_BYTES
        statements.append(StatementInfo(rm, sql, len(values), values))
        room -= size
    if statements:
        yield statements


def _blocks(data: Iterable[Union[bytes, str]]) -> Iterator[bytes]:
    """Joins the small items of a COPY's data, because each call of the library costs more than a line."""
    block = bytearray()
    for item in [data] if isinstance(data, (bytes, bytearray, str)) else data:
        block += item.encode() if isinstance(item, str) else item
        if len(block) >= _COPY_BYTES:
            yield bytes(block)
            block.clear()
    yield bytes(block)


def _info_of(error: BaseException, rm: str) -> ErrorInfo:
    """Describes an error of MariaDB or MySQL for the library."""
    return ErrorInfo(Code.ERM, server_number(error), b"", rm.encode(), database_text(error).encode())


def _encoded(value: Optional[str]) -> Optional[bytes]:
    return None if value is None else value.encode(errors="replace")


_PRIVATE = "_repeats_programs_reason"  # An Error with this attribute can have values in its text.


def _failure_of_service(error: BaseException) -> ErrorInfo:
    """What the caller may know of an error: the codes of a database, a refusal by this package, or the error's type."""
    causes = list(with_causes(error))
    own = next((one for one in causes if isinstance(one, Error)), None)
    state = own.sqlstate if own else next(filter(None, map(sqlstate_of, causes)), "")
    native = own.native if own else next(filter(None, map(server_number, filter(is_driver_error, causes))), 0)
    said = _encoded((own.text if own else database_text(error)).replace("\0", ""))
    info = ErrorInfo(Code.ERM, native, state.encode(), b"", said)
    if (state or native) and bool(lib.txc_error_is_retryable(byref(info))) == is_retryable(error):
        return info
    if is_retryable(error):
        return ErrorInfo(Code.ERM, 0, b"40001", b"", said)
    is_refusal = own and own.code in (Code.EPROTO, Code.ECALL) and not (state or native or hasattr(own, _PRIVATE))
    return ErrorInfo(Code.ECALL, 0, b"", b"", said if is_refusal else f"it has raised {type(error).__name__}".encode())


def _is_of_framework(error: BaseException) -> bool:
    """True for the errors with which Django and SQLAlchemy refuse to go on after a failure."""
    return type(error).__name__ in ("TransactionManagementError", "PendingRollbackError")


class Transaction:
    """A transaction; Client.begin makes one.

    As a context manager it commits at the end of the block, unless it was ended in it, and rolls back when an exception
    leaves it.  Without one: commit or rollback, then close.  Calls of several threads run one after the other.
    """

    def __init__(self, shared: SharedHandle, handle: int | PostponedBegin) -> None:
        self._shared = shared
        self._postponed = handle if isinstance(handle, PostponedBegin) else None  # until the begin, or the close
        self._handle = c_void_p(None if isinstance(handle, PostponedBegin) else handle)
        self._pid = os.getpid()
        self.trace = NO_TRACE
        self.block: Callable[[], Any] = lambda: None  # gives the Block of a framework that uses this transaction
        self._locks = PerProcess(RLock)
        self._alive = PerProcess(RLock)  # held while cancel uses the handle, and while the handle is made or freed
        self.enlisted: list[Enlisted] = []
        self.loans: dict[str, Loan] = {}  # the connections that the transaction has taken from pools
        self._over = False  # committed, rolled back or detached; nothing is left to do at the end of the block
        self.rollback_reason = ""  # why only a rollback was left, when it was rolled back
        self.mixed_error: Optional[BaseException] = None  # Mixed or Hazard, if _roll_back has found that
        self.outcome: Optional[Code] = None  # what commit or rollback came to, also when another exception hides it
        self._gtrid = text(lib.txc_tx_gtrid(self._handle)) if self._handle else ""
        self.unapplied: list[str] = []  # after a commit: the resource managers that may not show the change yet
        self.is_in_work = False  # txcoord.run has called its function, which must not commit
        self.hooks = Hooks()
        self.returns_early = False  # It has the option DECISION_LOGGED,
        self.must_show_rows = False  # which a hook overrides.
        self.savepoints = Savepoints(self._refuse_rollback, self.hooks)
        self.refuse_call: Optional[Callable[[], object]] = None  # is set if the transaction must not commit any work
        self._forbids_retry = False  # the rollback has found a failure of a call that another try would meet again
        self._at_commit: Optional[tuple[int, Results]] = None  # of execute_at_commit: how many, and their results
        self._lock_blocks: list[LockBlock] = []  # whose locks guard the transaction

    @property
    def _lock(self) -> RLock:
        """Held during each call.  The main thread and greenlets never hold it: their calls run in workers."""
        return self._locks.get()

    @property
    def gtrid(self) -> str:
        """The transaction's id.  It is empty if the transaction has ended without ever reaching the library."""
        if self._postponed is not None and not self._over:
            with contextlib.suppress(Error):  # The next call raises it.
                self._begin_for_id()
        return self._gtrid

    @brief
    def _begin_for_id(self) -> None:
        self._begin_if_postponed()

    def _begin_if_postponed(self) -> None:
        if self._postponed is None:
            return
        with self._alive.get():
            if self._postponed is not None:
                self._handle = self._postponed.begin()
                self._gtrid, self._postponed = text(lib.txc_tx_gtrid(self._handle)), None

    def _doom_if_postponed(self, reason: bytes) -> bool:
        """Leaves only a rollback, without a begin.  Returns False if the transaction has begun, or is closed."""
        with self._alive.get():
            if self._postponed is not None:
                self._postponed.rollback_reason = self._postponed.rollback_reason or reason
            return self._postponed is not None

    def _roll_back_if_postponed(self) -> bool:
        if not self._doom_if_postponed(b"the transaction was rolled back"):
            return False
        self._note_rollback(Code.OK)
        return True

    def __repr__(self) -> str:
        return f"<txcoord.Transaction {self.gtrid}>"

    def __enter__(self) -> "Transaction":
        self.trace.enter()
        return self

    def _leave_context(self) -> bool:
        self.trace.leave()
        return self._over and is_closed(self)  # as after the block of a framework

    @leaves_and_closes
    def __exit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                 traceback: Optional[TracebackType]) -> None:
        self.is_in_work = False
        try:
            if value is not None:
                self.mark(value)
                self.trace.note_error(value)
            if kind is None and not self._over:
                self.commit()
            elif not self._over:
                self._roll_back(value)
                if value is not None and (may_be_committed(self) or self._forbids_retry):
                    self.mark(value)
                if value is not None:
                    self.explain(value)
            # The program's own error would let it believe that nothing is committed.  An interrupt must still end it.
            if self.mixed_error is not None and self.mixed_error is not value and isinstance(value, Exception):
                raise self.mixed_error from value
        finally:
            if not is_closed(self):
                self.close()

    @uninterrupted
    def _roll_back(self, error: Optional[BaseException]) -> None:
        """Rolls back, and raises no error.  If the rollback fails, the transaction's time-out ends the transaction.

        error: what has led to the rollback.  The library does not see the errors of enlisted connections, but the
        console shows them.
        """
        failure = failure_of(error)
        cause = failure.text.decode() if failure else ""
        with self._lock:
            if not self._roll_back_if_postponed() and self._handle.value:
                self._report_abort()
                if error is not None and failure and self.enlisted:
                    self._explain_rollback(failure)
                    self._blame(error, failure)
                if error is not None:
                    self.trace.note_error(error)
                with self.trace.ending(self._timings, "ROLLBACK"):
                    code = self._operate(lib.txc_tx_rollback_start)
                self._note_rollback(code)
                if code in (Code.MIXED, Code.HAZARD):
                    self.mixed_error = make_error(lib.txc_tx_error(self._handle), self.gtrid, code)
                info = self._reason()
                self._forbids_retry = info.code == Code.ECALL
                self.rollback_reason = text(info.text) if info.code != Code.OK and text(info.text) != cause else ""

    def _blame(self, error: BaseException, failure: Failure) -> None:
        """Makes a driver's error the reason of the rollback, unless it has one.  The caller holds the lock."""
        lib.txc_tx_set_rollback_only(self._handle, failure.text)

    def _explain_rollback(self, failure: Failure) -> None:
        """Lets the console show a driver's error, with its database if that is known.  The caller holds the lock."""
        rm = next((one.rm for one in self.enlisted if one.driver.watcher.last_failure == failure), "")
        lib.txc_tx_explain(self._handle,
                           byref(ErrorInfo(Code.ERM, failure.number, failure.sqlstate, rm.encode(), failure.text)))

    def _report_abort(self) -> None:
        """Makes the error with which a server has rolled a branch back the reason.  The caller holds the lock."""
        for one in self.enlisted:
            if (abort := one.driver.watcher.abort) and one.is_held and self._handle.value and self.outcome is None:
                lib.txc_tx_enlist_failed(self._handle, one.rm.encode(), byref(_info_of(abort, one.rm)))

    def _reason(self) -> ErrorInfo:
        """Returns the library's error.  Where that says only that a branch is gone, returns what has ended it."""
        info: ErrorInfo = lib.txc_tx_error(self._handle)
        for one in (one for one in self.enlisted if one.rm == text(info.rm)):
            watcher = one.driver.watcher
            if watcher.abort and info.code == Code.EBRANCH and not info.native and not info.sqlstate:
                return _info_of(watcher.abort, one.rm)
            if watcher.is_rolled_back and info.code == Code.EREFUSED and self.outcome == Code.ROLLED_BACK:
                return ErrorInfo(Code.EREFUSED, 0, b"", info.rm, one.refusal.encode())
        return info

    def _note_rollback(self, code: int) -> None:
        """Notes the result of txc_tx_rollback.

        It is not always ROLLED_BACK, because the program's own SQL may have committed.
        """
        if code >= 0:
            self.outcome, self._over = Code(code) if code != Code.OK else Code.ROLLED_BACK, True

    def mark(self, error: BaseException) -> None:
        """Marks an error that leaves the transaction's block, for is_retryable.  The error is not retryable if the
        transaction may be committed.  A driver's error is retryable if an enlisted connection was lost.  So is
        that of a framework, after the server has rolled a branch back."""
        if may_be_committed(self) or self._forbids_retry:
            setattr(error, MARK, False)
        elif any(isinstance(one, Error) for one in with_causes(error)):  # This one knows whether another try helps.
            return
        elif any(map(is_driver_error, with_causes(error))) and any(one.driver.is_lost() for one in self.enlisted):
            setattr(error, MARK, True)
        elif is_aborted(self) and _is_of_framework(error) and not hasattr(error, MARK):
            setattr(error, MARK, True)

    def explain(self, error: BaseException) -> None:
        """Adds the reason of the rollback to a driver's error, as a note.  After the transaction's time-out, for
        example, the driver says only that the server has closed the connection."""
        # An error of asyncpg is known only by its sqlstate.
        is_driver_s = any(is_driver_error(one) or hasattr(one, "sqlstate") for one in with_causes(error))
        if self.rollback_reason and is_driver_s:
            error.add_note(f"txcoord: {self.rollback_reason}")

    def __del__(self) -> None:
        if hasattr(self, "_gtrid") and not is_closed(self):
            finalize_in_background(self._free, self._delay_use)

    def _delay_use(self, wait: Callable[[str], None]) -> None:
        for one in self.enlisted:
            one.delay_use(wait)

    @closes
    def close(self) -> None:
        """Frees the handle and runs the hooks; a transaction that is still open is rolled back.  May be called
        again."""
        self._free()

    def _after_close(self) -> None:
        if self.hooks.entries and not self.hooks.is_held and is_closed(self):
            self.hooks.run(self.outcome)

    def _free(self) -> None:
        with self._lock:
            if self._handle.value and any(one.is_held for one in self.enlisted):
                self._operate(lib.txc_tx_rollback_start)
                self._release(self.enlisted)
            with self._alive.get():
                was_open = not is_closed(self)
                handle, self._handle, self._postponed = self._handle, c_void_p(), None
            if handle.value:
                lib.txc_tx_destroy(byref(handle))
            if was_open and os.getpid() == self._pid:
                self.trace.end(self.gtrid, self.outcome)
            self._end_loans()
        self._shared.leave(self)

    def _end_loans(self) -> None:
        """The failure of a pool must not hide the outcome."""
        while self.loans and os.getpid() == self._pid:
            rm, loan = self.loans.popitem()
            try:
                loan.give_back(any(one.is_discarded for one in self.enlisted if one.rm == rm))
            except Exception:
                logging.getLogger("txcoord").exception("the connection to '%s' could not return to its pool", rm)

    def is_open_in(self, client: SharedHandle) -> bool:
        """True if this client has begun the transaction, which has not ended, and is no part of a batch."""
        return self._shared is client and bool(self._postponed or self._gtrid and self._handle) and not self._over

    # --- calls

    def _ask(self, function: Callable[..., int], *arguments: object) -> int:
        """Calls a function of the library on the transaction, and returns its code."""
        self._begin_if_postponed()
        if not self._handle.value:
            raise plain_error(Code.EPROTO, "the transaction is closed", self.gtrid)
        return function(self._handle, *arguments)

    def _timings(self) -> Optional[Timings]:
        """The caller holds the lock.  The result is valid until the next call."""
        return lib.txc_tx_timings(self._handle).contents if self._handle.value else None

    def _call(self, function: Callable[..., int], *arguments: object) -> None:
        """The same; raises whatever is not success."""
        if self._ask(function, *arguments) != Code.OK:
            raise self._error()

    def _operate(self, start: Callable[..., int], *arguments: object) -> int:
        """Starts an enlist, a commit or a rollback, runs its steps on the enlisted connections, and returns its
        code."""
        code = self._ask(start, *arguments)
        if code != Code.OK:
            return code
        held = {one.rm.encode(): one for one in self.enlisted if one.is_held}
        first = c_void_p()
        while (code := lib.txc_tx_step_wait(self._handle, byref(first))) == Code.PENDING:
            steps = [Step.from_address(first.value or 0)]
            while steps[-1].next:
                steps.append(Step.from_address(steps[-1].next))
            with self.trace.untraced():  # The library's SQL has the proofs of the markers.
                run_steps([(held[step.rm], step) for step in steps])
        if held and lib.txc_tx_has_ended(self._handle):
            self._release(self.enlisted)
        return int(code)

    def _release(self, connections: Iterable[Enlisted]) -> None:
        for one in connections:
            one.release(discard=bool(lib.txc_tx_must_discard(self._handle, one.rm.encode())))

    def _error(self, code: Optional[int] = None, first: Optional[int] = None) -> BaseException:
        """first: after a list, the index that its first statement has for the program."""
        info = self._reason()
        error = make_error(info, self.gtrid, code)
        index = lib.txc_tx_report(self._handle).contents.failed_statement
        is_of_this_list = first is not None and info.code != Code.EBRANCH  # That code follows an earlier failure.
        error.statement = first + index if first is not None and is_of_this_list and index >= 0 else None
        # If the program has closed an enlisted connection, it would do so in each try, and it may have sent COMMIT
        # before.
        closed = any(one.driver.is_closed() for one in self.enlisted)
        error.retryable = error.retryable and not may_be_committed(self) and not closed
        if (block := lost_block(self, error)) and block.state is not State.OPEN:
            error.text += ("; the transaction began inside of the lock's block, which has ended: commit inside of that "
                           "block, or pass unguarded=True")
            error.args = error.code, error.text
        failure = self._take_failure()
        if failure is None:
            return error
        if isinstance(failure, Exception):
            # An adapter turns the errors of servers and networks into replies.  Any other error would come again.  The
            # library has got no reply, and so believes in a lost connection.
            error.__cause__, error.retryable = failure, False
            if info.code == Code.ERMFAIL:
                error.text = (f"txcoord could not use the connection, because of {type(failure).__name__}: {failure}; "
                              "this is a fault of txcoord, of the driver or of a wrapper, so please report it")
                error.args = error.code, error.text
            return error
        failure.__context__ = error  # KeyboardInterrupt: nobody is to take it for an error
        return failure

    def _take_failure(self) -> Optional[BaseException]:
        """What a driver of an enlisted connection has raised during a step."""
        failures = [one.kept.failure for one in self.enlisted if one.kept.failure]
        for one in self.enlisted:
            one.kept.failure = None
        return failures[0] if failures else None

    # --- statements

    @_adds_work
    @interruptible
    def execute(self, rm: str, sql: str, params: Sequence[Parameter] = (), *, last: bool = False) -> Result:
        """Runs a statement in the branch at a resource manager.

        params: for $1, $2, ... of PostgreSQL, ? of MariaDB and MySQL; each is there what it is here.  last: it is the
        last one there, so that the prepare can travel with it.  After an error only rollback is left, or a
        rollback to a savepoint.
        """
        values = parameters(params)
        statement = StatementInfo(encode(rm, "rm"), encode(sql, "sql"), len(values), values,
                                  flags=LAST_STATEMENT if last else 0)
        result = c_void_p()
        with self._lock, self.trace.statement(self._timings, rm, sql, bool(values)):
            self._call(tx_exec_list, 1, byref(statement), byref(result))
        return read_result(result)

    @_adds_work
    @interruptible
    def execute_list(self, statements: Statements) -> Results:
        """Runs the statements in their order, and returns a Result for each.

        Neighbours with the same resource manager share one round trip.  In a transaction with the option parallel, all
        statements of a resource manager do so, and the resource managers work at the same time.  After an error only
        rollback is left, and Error.statement has the index of the statement.
        """
        return read_results(self._run_list(convert_statements(statements), 0), self.gtrid)

    @_adds_work
    @interruptible
    def execute_at_commit(self, statements: Statements) -> Results:
        """Keeps the transaction's last statements, which the commit runs and prepares in one round trip.

        Returns a list that is empty until the transaction is committed, and then has a Result for each statement.  If
        one of them fails, the commit raises RolledBack, and Error.statement has its index.  No statement can follow.
        """
        converted = convert_statements(statements)
        with self._lock:
            if self._ask(tx_exec_at_commit, len(converted), converted) != Code.OK:
                raise self._error(first=0)
            self._at_commit = len(converted), Results([], self.gtrid)
            return self._at_commit[1]

    def _run_list(self, statements: Sized, first: int) -> Iterable[Optional[int]]:
        """Runs an array of StatementInfo, and returns the library's results, which the caller must free."""
        handles = (c_void_p * len(statements))()
        with self._lock, self.trace.statement(self._timings, ""):
            code = self._ask(tx_exec_list, len(statements), statements, handles)
            if code != Code.OK:  # After EBRANCH, the report can name a statement of an earlier list.
                raise self._error(first=None if code == Code.EBRANCH else first)
        return handles

    def executemany(self, rm: str, sql: str, rows: Iterable[Sequence[Parameter]]) -> int:
        """Runs a statement once for each sequence of parameters, and returns how many rows were changed in all.

        Up to 250 of them share a round trip, so rows is read ahead of the database.  After an error, also one that rows
        raises, only rollback is left.  Error.statement has the index of the row.

        A round trip has up to 32 KiB, which the agent's statement_size must allow.
        """
        n_sent = affected = 0
        try:
            for statements in _lists(encode(rm, "rm"), encode(sql, "sql"), rows):
                affected += self._count_changes(statements, n_sent)
                n_sent += len(statements)
        except BaseException as error:
            note_failure(self, error)
            raise
        return affected

    @interruptible
    def _count_changes(self, statements: list[StatementInfo], first: int) -> int:
        affected = 0
        for handle in self._run_list((StatementInfo * len(statements))(*statements), first):
            affected += max(lib.txc_result_affected(handle), 0)
            lib.txc_result_destroy(byref(c_void_p(handle)))
        return affected

    def query(self, rm: str, sql: str, params: Sequence[Parameter] = ()) -> Iterator[tuple[Value, ...]]:
        """Runs a query whose result can have any size, and returns an iterator over its rows.

        The rows arrive in pieces while the program reads them.  Meanwhile, other resource managers can run statements.
        Another statement at rm, or the commit, drops the rows that were not read.
        """
        pieces = iter(functools.partial(self.next_rows, self.begin_query(rm, sql, params)), None)
        return itertools.chain.from_iterable(pieces)

    @_adds_work
    @interruptible
    def begin_query(self, rm: str, sql: str, params: Sequence[Parameter]) -> Query:
        """Runs a query, whose rows next_rows then returns."""
        values, query = parameters(params), Query()
        with self._lock, self.trace.statement(self._timings, rm, sql, bool(values)):
            self._call(lib.txc_tx_query, encode(rm, "rm"), encode(sql, "sql"), len(values), values, byref(query.piece))
        return query

    @interruptible
    def next_rows(self, query: Query) -> Optional[list[tuple[Value, ...]]]:
        """Returns the next rows of a query, or None after the last ones."""
        with self._lock:
            if query.is_piece_read and query.piece.value:
                self._call(lib.txc_tx_fetch, byref(query.piece))
            return query.read_piece()

    def copy_in(self, rm: str, sql: str, data: Iterable[Union[bytes, str]]) -> int:
        """Runs PostgreSQL's COPY ... FROM STDIN, and returns how many rows it has loaded.

        data: for example lines, or an open file.  After an error that it raises, only rollback is left.
        """
        self.execute(rm, sql)
        try:
            for block in _blocks(data):
                self._copy_data(rm, block)
        except BaseException as error:
            note_failure(self, error)
            raise
        return self._copy_end(rm)

    @interruptible
    def _copy_data(self, rm: str, block: bytes) -> None:
        with self._lock:
            self._call(lib.txc_tx_copy_data, rm.encode(), block, len(block))

    @interruptible
    def _copy_end(self, rm: str) -> int:
        result = c_void_p()
        with self._lock:
            self._call(lib.txc_tx_copy_end, rm.encode(), byref(result))
        return read_result(result).affected

    def call(self, rm: str, name: str, body: Any = None) -> Any:
        """Calls a service (doc/guide/services.md), and returns its result.  body: what json.dumps takes; send money as
        a str.

        A transaction can call each service once.  The call is confirmed if the transaction commits, and cancelled
        otherwise.
        """
        return self.execute(rm, name, [Json(body)], last=True).scalar()

    @_adds_work
    @interruptible
    def savepoint(self, rm: str, name: str) -> None:
        """Sets a savepoint at a resource manager.  name: [A-Za-z_][A-Za-z0-9_]*, at most 63 bytes."""
        with self._lock:
            self._call(lib.txc_tx_savepoint, encode(rm, "rm"), encode(name, "name"))
            self.hooks.note(rm, f"SAVEPOINT {name}")

    @_adds_work
    @interruptible
    def rollback_to(self, rm: str, name: str) -> None:
        """Undoes what was done since the savepoint.

        The transaction can then go on after a database's error.  Guards and changes of entries stay.
        """
        with self._lock:
            self._call(lib.txc_tx_rollback_to_savepoint, encode(rm, "rm"), encode(name, "name"))
            self.hooks.note(rm, f"ROLLBACK TO {name}")

    @_adds_work
    @interruptible
    def release(self, rm: str, name: str) -> None:
        """Forgets a savepoint."""
        with self._lock:
            self._call(lib.txc_tx_release_savepoint, encode(rm, "rm"), encode(name, "name"))
            self.hooks.note(rm, f"RELEASE {name}")

    # --- the application's own connections

    @interruptible
    def enlist(self, rm: str, connection: Any) -> None:
        """Makes a driver's connection (or a Driver) the branch at a resource manager; doc/guide/python.md lists the
        drivers.

        The connection must have no open transaction.  Until this transaction ends, the connection's statements belong
        to it, and the connection's own commit and rollback are refused.  Afterwards the connection is as it was before.
        If it cannot be enlisted, the transaction can only be rolled back.

        The branch has the connection's isolation level, unless Client.begin names one, and is read-only if the
        connection is.  If the package cannot restore the connection, as after OutcomeUnknown, it ends the session.  A
        connection of psycopg2 must belong to a subclass, such as txcoord.psycopg2.Connection.

        The package cannot see SQL on psycopg's pgconn, on a Driver, or on a cursor of psycopg2 that is older than the
        transaction and not of a txcoord.psycopg2.Connection.  If something has committed there, the block raises Mixed
        or Hazard.  The commit raises RolledBack after an unread SSCursor of mysqlclient, inside of psycopg's copy or
        stream, and with an open cursor WITH HOLD.

        With SQLAlchemy, enlist the result of engine.connect(), and flush a session that uses it before the commit.  The
        blocks of engine.begin() and of a Session end once more after the transaction.  If the connection is lost just
        then, their error hides the outcome, so try again only if `outcome` is None or ROLLED_BACK.
        """
        self._refuse_forked()
        self._begin_if_postponed()
        with self._lock, self.trace.enlist(self._timings, rm):
            try:
                enlisted, name = Enlisted(rm, connection), encode(rm, "rm")
                if self._over or not self._handle.value:  # the connection is not touched
                    raise plain_error(Code.EPROTO, "the transaction is over", self.gtrid)
                if any(one.is_held and one.rm == rm for one in self.enlisted):
                    raise plain_error(Code.EPROTO, "a connection is already enlisted for this resource manager: "
                                      "run the statements on it", self.gtrid)
                described = enlisted.begin()
            except Exception as error:
                note_failure(self, error)
                raise
            self.enlisted.append(enlisted)
            if self._operate(tx_enlist_start, name, byref(described)) != Code.OK:
                enlisted.is_misled = bool(lib.txc_tx_must_discard(self._handle, name))
                self._release([enlisted])
                raise self._error()
            enlisted.hand_over(self.savepoints)

    def connection(self, rm: str, pool: Any) -> Any:
        """Returns the transaction's connection to a resource manager.  The first call takes it from the pool, and
        enlists it.  It returns to the pool when the transaction is closed, so do not close or keep it.

        pool: of psycopg, psycopg2 or mysql-connector-python, an engine or a pool of SQLAlchemy, or any object with
        getconn() and putconn(connection).  Only with this method can a function of txcoord.run share a batch.
        """
        with self._lending(rm, pool) as owner:
            if rm not in owner.loans:
                owner._enlist_loan(rm, take_loan(pool))
            connection = owner.loans[rm].connection
        run_now(self._begin_use(rm))
        return connection

    @contextlib.contextmanager
    def _lending(self, rm: str, source: object) -> Iterator[Transaction]:
        """A block that finds or adds a loan.  It gives the transaction that keeps the loans, which can be a batch."""
        self._refuse_forked()
        if not is_open(self):
            raise plain_error(Code.EPROTO, "the transaction is over", self._gtrid)
        if (loan := self.loans.get(rm)) is not None and loan.source is not source:
            raise plain_error(Code.EPROTO, f"the connection to '{rm}' is from another pool: always pass the same one")
        try:
            yield self
            if not self.loans[rm].is_enlisted:
                raise plain_error(Code.EBRANCH, f"the connection to '{rm}' could not be enlisted", self._gtrid)
        finally:
            if is_closed(self):  # while the pool was making the caller wait
                self._end_loans()

    def _enlist_loan(self, rm: str, loan: Loan, connection: Any = None) -> None:
        """The loan lasts until the close, also after a failure.  connection: stands for that of the loan."""
        if self.loans.setdefault(rm, loan) is not loan:
            loan.give_back(False)
            raise plain_error(Code.EPROTO, f"two threads have asked for the connection to '{rm}' at the same time")
        self.enlist(rm, loan.connection if connection is None else connection)
        loan.is_enlisted = True

    async def _begin_use(self, rm: str) -> None:
        """The program is about to use the loan.  A call of a batch may set its savepoint now."""

    def _claim_batch(self) -> None:
        """The caller is about to do what a batch cannot.  In a batch with others this raises, and the call runs
        alone."""

    def _refuse_forked(self) -> None:
        """In a forked child, a statement on the program's connection would disturb the parent's session."""
        if os.getpid() != self._pid:
            raise plain_error(Code.EFORKED, "the transaction belongs to the parent process", self.gtrid)

    @_adds_work
    @interruptible
    def fail(self, rm: str) -> None:
        """Says that a statement on the enlisted connection has failed, and that the transaction must not commit."""
        with self._lock:
            self._call(lib.txc_tx_enlist_failed, encode(rm, "rm"), None)

    # --- guards and entries: these send nothing; the commit compares and changes all at once

    @_adds_work
    @interruptible
    def guard(self, lock: Union[Acquisition, str], sequencer: Optional[int] = None) -> None:
        """The transaction commits only if the lock is still held; otherwise the commit raises an error that is both
        RolledBack and LockLost.  lock: a Lock; or its name, with the sequencer, which may be another process's."""
        if not isinstance(lock, str) and sequencer is None:
            sequencer, lock = lock.sequencer, lock.name
        if not isinstance(lock, str) or sequencer is None:
            raise TypeError("guard takes a Lock, or a name and a sequencer")
        with self._lock:
            self._call(lib.txc_tx_guard, encode(lock, "lock"), number(sequencer, "sequencer"))

    @_adds_work
    @interruptible
    def check_entry(self, name: str, expected: int) -> None:
        """The transaction commits only if the entry has this version, or NO_ENTRY; otherwise the commit raises an error
        that is both RolledBack and Conflict."""
        with self._lock:
            self._call(lib.txc_tx_check_entry, encode(name, "name"), number(expected, "expected"))

    @_adds_work
    @interruptible
    def put_entry(self, name: str, data: Data, *, expected: Optional[int] = None, ephemeral: bool = False) -> None:
        """Does the same as Client.put_entry, if and when the transaction commits."""
        with self._lock:
            self._call(lib.txc_tx_put_entry, *put_arguments(name, data, expected, ephemeral))

    @_adds_work
    @interruptible
    def delete_entry(self, name: str, *, expected: Optional[int] = None) -> None:
        """Deletes the entry, if and when the transaction commits.  Without expected it need not exist."""
        with self._lock:
            self._call(lib.txc_tx_delete_entry, encode(name, "name"), expected_version(expected))

    # --- hooks (doc/guide/hooks.md)

    def after_commit[Function: Hook](self, function: Function) -> Function:
        """Lets the function run once if the transaction commits, when all databases show its rows.  That is at the end
        of the transaction's block, of txcoord.run, or of close.  Returns the function, and so works as a decorator.

        The function runs as inside of txcoord.alone().  Its exception is only logged.  It does not run after a rollback
        to an older savepoint, or after an outcome that is unknown, mixed or hazard.  A crash can skip it.

        Django's on_commit and SQLAlchemy's listeners of after_commit run before the hooks, and raise as usual.  In a
        called service, all of them run later, in another thread, and a coroutine runs in the event loop of its request.
        """
        self._add_hook(function, Code.OK)
        self.must_show_rows = True
        return function

    def after_rollback[Function: Hook](self, function: Function) -> Function:
        """The same for a rollback, also one to an older savepoint.  A try that txcoord.run repeats runs no hook."""
        self._add_hook(function, Code.ROLLED_BACK)
        return function

    def _add_hook(self, function: Hook, after: Code) -> None:
        self._refuse_forked()
        if not is_open(self):
            raise plain_error(Code.EPROTO, "the transaction is over, so it takes no more hooks", self._gtrid)
        self.hooks.add(function, after)

    # --- the end

    def commit(self, *, wait: Optional[float] = None) -> None:
        """Commits.  Raises RolledBack, Mixed, Hazard; OutcomeUnknown, after which it may be called again to wait on.
        wait: seconds at most until then; otherwise the rest of the transaction's time-out, and ten more.  If the wait
        ends after the decision to commit, the call succeeds, and `unapplied` names the slow resource managers.
        """
        if self._at_commit:
            self._commit_with_statements(wait)
        else:
            self._commit_without_statements(wait)

    @interruptible
    def _commit_with_statements(self, wait: Optional[float]) -> None:
        """An interrupt can cancel the statements, which may wait for a lock.  After them it has no effect."""
        self._commit(wait)

    @uninterrupted
    def _commit_without_statements(self, wait: Optional[float]) -> None:
        self._commit(wait)

    @contextlib.contextmanager
    def _ending(self, operation: str) -> Iterator[None]:
        """The transaction's span ends with its outcome, because the program may close the transaction much later."""
        try:
            with self._lock, self.trace.ending(self._timings, operation):
                yield
        finally:
            if self._over:
                self.trace.end(self.gtrid, self.outcome)

    def _commit(self, wait: Optional[float]) -> None:
        with self._ending("COMMIT"):
            if self.is_in_work:
                refusal = "the function of txcoord.run must not commit: return from it, and run commits"
                self.set_rollback_only(refusal)
                raise plain_error(Code.EPROTO, refusal, self.gtrid)
            self._report_abort()
            for one in self.enlisted:
                if one.refusal and self.outcome is None:
                    self.set_rollback_only(one.refusal)
            self._pass_savepoints()
            if self.returns_early and self.must_show_rows and self.outcome is None:
                self._ask(lib.txc_tx_set_commit_return, CommitReturn.COMPLETED)
            code = self._run_commit(milliseconds(wait, "wait") or DEFAULT_WAIT)
            if code >= 0:
                self.outcome = Code(code)
                self._over = code not in (Code.UNKNOWN, Code.PENDING)
            if self._at_commit:  # With the option batch, the transaction has got its id only now.
                self._gtrid = text(lib.txc_tx_gtrid(self._handle))
            if code != Code.OK:
                raise self._error(code, first=0 if self._at_commit else None)
            self._read_report()
            self._raise_interrupt()

    def _read_report(self) -> None:
        """Takes from a committed transaction who has not applied it yet, and the results of execute_at_commit."""
        names = lib.txc_tx_report(self._handle).contents.unapplied
        self.unapplied = [text(name) for name in itertools.takewhile(bool, names)]
        if self._at_commit:
            (n, results), self._at_commit = self._at_commit, None
            results.gtrid = self.gtrid
            results.extend(read_results([lib.txc_tx_take_result(self._handle, i) for i in range(n)], self.gtrid))

    def _run_commit(self, wait_ms: int) -> int:
        return self._operate(lib.txc_tx_commit_start, wait_ms)

    @uninterrupted
    def rollback(self) -> None:
        """Rolls back.  The transaction is never committed then, unless commit was called before."""
        with self._ending("ROLLBACK"):
            if self._roll_back_if_postponed():
                return
            for one in self.enlisted:
                if failure := one.driver.watcher.last_failure:
                    self._explain_rollback(failure)
            code = self._operate(lib.txc_tx_rollback_start)
            self._note_rollback(code)
            if code != Code.OK:
                raise self._error()
            self._raise_interrupt()

    @uninterrupted
    def set_rollback_only(self, reason: str = "the program has set the transaction to rollback-only") -> None:
        """Makes sure that the transaction never commits: later statements fail, and commit raises RolledBack with the
        reason, unless another error came first.  Raises Error if commit or rollback was called before."""
        encoded = reason.replace("\0", "").encode(errors="replace")
        with self._lock:
            if not self._doom_if_postponed(encoded):
                self._report_abort()
                self._call(lib.txc_tx_set_rollback_only, encoded)

    @brief
    def cancel(self) -> None:
        """From another thread: interrupts the call that is under way, which raises, and leaves only rollback.  Nothing
        happens once commit was called."""
        with self._alive.get():
            if not self._doom_if_postponed(b"the transaction was cancelled") and self._handle.value:
                lib.txc_tx_cancel(self._handle)

    def _raise_interrupt(self) -> None:
        """Raises an interrupt that a driver got during a call that has succeeded."""
        failure = self._take_failure()
        if failure is not None and not isinstance(failure, Exception):
            raise failure

    # --- calls between services (doc/guide/services.md)

    @interruptible
    def export(self) -> str:
        """Returns the ticket for one call.  The transaction now commits only if reattach gets this call's receipt,
        or if the call is dropped.  txcoord.propagation.Call does both for a request of HTTP."""
        return self._new_ticket(lib.txc_tx_export)

    @uninterrupted
    def begin_request(self, method: str, url: str, body: Optional[bytes], *headers: Optional[str]) -> str:
        """As export, for txcoord.propagation.Call.  headers: as txc_tx_begin_request takes them."""
        return self._new_ticket(lib.txc_tx_begin_request, method.encode(), url.encode(), body, len(body or b""),
                                *map(_encoded, headers))

    def _new_ticket(self, function: Callable[..., int], *arguments: object) -> str:
        if self.refuse_call is not None:
            self.refuse_call()
        ticket = c_void_p()
        self.savepoints.has_called = True
        self._call_after_savepoints(function, *arguments, byref(ticket))
        return take_string(ticket)

    @uninterrupted
    def take_response(self, ticket: str, status: int, receipt: Optional[str]) -> None:
        """Ends a call of begin_request.  status: 0 without a response, which the program's own error then tells."""
        with contextlib.nullcontext() if status else contextlib.suppress(Error):
            self._call_after_savepoints(lib.txc_tx_take_response, ticket.encode(), status, _encoded(receipt))

    def _call_after_savepoints(self, function: Callable[..., int], *arguments: object) -> None:
        with self._lock:
            self._pass_savepoints()
            self._call(function, *arguments)

    def _pass_savepoints(self) -> bool:
        """False if the library has refused a rollback, and so the commit.  The caller holds the lock."""
        while self.savepoints.queue:
            if self._ask(lib.txc_tx_check_savepoints, *map(_encoded, self.savepoints.queue.popleft())) != Code.OK:
                return False
        return True

    @brief
    def _refuse_rollback(self) -> None:
        """The holder of the lock may be waiting for the caller.  The commit then raises the refusal."""
        if self._lock.acquire(blocking=False):
            try:
                if not self._pass_savepoints():
                    raise self._error()
            finally:
                self._lock.release()

    @uninterrupted  # A cancelled transaction would refuse the receipt, and its rollback would miss these branches.
    def reattach(self, receipt: Optional[str]) -> None:
        """Adds the work of a call.  Raises Error if the service has failed; the transaction then commits only after
        drop.  receipt: None if the service has reported success without one, after which only rollback is left."""
        self._call_after_savepoints(lib.txc_tx_reattach, _encoded(receipt))

    @uninterrupted
    def drop(self, ticket: str) -> None:
        """Gives up a call that has failed or has brought no response, so that the transaction can commit without it."""
        self._call_after_savepoints(lib.txc_tx_drop, _encoded(ticket))

    @uninterrupted
    def is_rollback_only(self) -> bool:
        """True if the transaction can no longer commit."""
        with self._lock:
            self._pass_savepoints()
            return bool(self._ask(lib.txc_tx_is_rollback_only))


class Part(Transaction):
    """The part that a called service has in its caller's transaction; Client.join makes one.

    It works only on enlisted connections.  Its commit, like the end of its block, only prepares the work.  After the
    commit or the rollback, `receipt` has the text for the caller.  A connection that has written to MariaDB is then
    closed.

    Its hooks run in the background, when the coordinator knows whether this part's work has committed.
    """

    def __init__(self, shared: SharedHandle, handle: int) -> None:
        super().__init__(shared, handle)
        self.hooks.hold()
        self.after_hooks: Callable[[], object] = lambda: None  # frees what the hooks have opened in their thread
        self.receipt: Optional[str] = None
        self._has_programs_reason = False
        self.isolation = Isolation(lib.txc_tx_isolation(self._handle))  # SERIALIZABLE also if the caller asks for it

    def begin_trace(self) -> None:
        """Starts the part's span, unless it has one.  The join has run in a worker, without the request's context."""
        if self.trace is NO_TRACE:
            self.trace = begin_trace(is_part=True)

    def __enter__(self) -> "Part":
        self.begin_trace()
        super().__enter__()
        return self

    def set_rollback_only(self, reason: str = "the program has set the transaction to rollback-only") -> None:
        """As in a Transaction.  The caller does not get the reason, which can have values."""
        self._has_programs_reason = True
        super().set_rollback_only(reason)

    def _error(self, code: Optional[int] = None, first: Optional[int] = None) -> BaseException:
        error = super()._error(code, first)
        if self._has_programs_reason:
            setattr(error, _PRIVATE, True)
        return error

    def _blame(self, error: BaseException, failure: Failure) -> None:
        lib.txc_tx_respond(self._handle, None, 500, byref(_failure_of_service(error)))

    @uninterrupted
    def forbid_writes(self, reason: str) -> None:
        """Makes the commit fail for this reason, which the caller gets, if the service has written."""
        with self._lock:
            self._call(lib.txc_tx_forbid_writes, reason.encode(errors="replace"))

    @uninterrupted
    def fail_with(self, error: BaseException) -> None:
        """Leaves only a rollback.  The caller hears the kind of the error, and whether another try can help."""
        cause, held = _failure_of_service(error), [one.rm for one in self.enlisted if one.is_held]
        with self._lock, contextlib.suppress(Error):  # The part may have ended.
            if held and is_retryable(error):
                self._call(lib.txc_tx_enlist_failed, held[-1].encode(), byref(cause))
            else:
                self._ask(lib.txc_tx_respond, None, 500, byref(cause))

    @uninterrupted
    def respond(self, method: str, status: int, failure: Optional[BaseException] = None) -> None:
        """Tells how a request of HTTP will be answered, so that the commit fails if the call has.  failure: an
        exception that has ended one of the service's own transactions."""
        with self._lock:
            cause = None if failure is None else byref(_failure_of_service(failure))
            self._ask(lib.txc_tx_respond, method.encode(), status, cause)

    def detach(self) -> str:
        """Prepares the work as commit does, and returns the receipt."""
        self.commit()
        return cast(str, self.receipt)

    def _free(self) -> None:
        with self._lock:
            was_open = not is_closed(self)
            super()._free()
        if was_open and self.hooks.entries and os.getpid() == self._pid:
            follow_call(self.hooks, self._shared, self.outcome, self.receipt, self.after_hooks)

    def _run_commit(self, wait_ms: int) -> int:
        return self._operate(lib.txc_tx_detach_start)

    def _operate(self, start: Callable[..., int], *arguments: object) -> int:
        code = super()._operate(start, *arguments)
        if self.receipt is None and lib.txc_tx_has_ended(self._handle):
            receipt = c_void_p()
            lib.txc_tx_detach(self._handle, byref(receipt))
            self.receipt = take_string(receipt) if receipt else None
        return code


# --- for the other modules of this package


def may_be_committed(tx: Transaction) -> bool:
    return tx.outcome not in (None, Code.ROLLED_BACK)


def note_failure(tx: Transaction, error: BaseException) -> None:
    """Leaves only a rollback, because a call has raised this error before it reached the library."""
    with contextlib.suppress(Error):  # the transaction has already ended
        tx.set_rollback_only(f"an earlier call has raised {type(error).__name__}: {error}")


@uninterrupted
def commit_and_close(tx: Transaction) -> None:
    """Does both in one call of a worker, because each change of threads costs more than the close."""
    with contextlib.closing(tx):
        tx.commit()


def roll_back_quietly(tx: Transaction, error: Optional[BaseException]) -> None:
    """Rolls back because of this error, and raises no error of its own."""
    tx._roll_back(error)


def is_closed(tx: Transaction) -> bool:
    """True once the handle of the transaction is freed."""
    return tx._postponed is None and not tx._handle.value


def is_open(tx: Transaction) -> bool:
    return not tx._over and not is_closed(tx)


def is_postponed(tx: Transaction) -> bool:
    """True if the library does not know the transaction yet.  Its rollback and its close then wait for nothing."""
    return tx._postponed is not None


def guard_blocks(tx: Transaction, blocks: Iterable[LockBlock]) -> None:
    """Lets the locks of these blocks guard the transaction, unless they already do."""
    for block in blocks:
        if block in tx._lock_blocks:
            continue
        owner = block.shared() or tx._shared  # Without its client, the lock is lost in any case.
        if owner is not tx._shared and owner.cluster() not in ("", tx._shared.cluster()):
            raise plain_error(Code.EINVAL, f"the lock {block.name} belongs to another cluster of txcoord, and so "
                              "cannot guard this transaction: take it with this client, or pass unguarded=True")
        tx.guard(block.name, block.sequencer)
        tx._lock_blocks.append(block)


def lost_block(tx: Transaction, error: Error) -> Optional[LockBlock]:
    """Returns the block around the transaction's beginning whose lock the error reports as lost, if any."""
    named = (block for block in tx._lock_blocks if block.name in error.text.split())
    return next(named, None) if error.cause == Code.ELOST else None


def is_aborted(tx: Transaction) -> bool:
    """True if MariaDB or MySQL has rolled an enlisted branch back, as after a deadlock.  Another try can help."""
    return any(one.driver.watcher.abort for one in tx.enlisted)
