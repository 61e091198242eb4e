# SPDX-License-Identifier: Apache-2.0
"""A connection to the coordinators."""
import contextlib
import contextvars
import copy
import functools
import inspect
import os
import time
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from ctypes import byref, c_uint64
from types import TracebackType
from typing import Any, Optional, TypeVar, Union

from .batch import claim_transaction, present_turn
from .batcher import BatchCounts
from .block import open_blocks
from .callers import Caller, blocking_caller, run_now
from .codes import Code, CommitReturn, Isolation, Mode
from .context import served_call, write_refusal
from .errors import Error
from .kv import Data, Lock, Entry, Entries, Watch, acquire_with, expected_version, get_entry, put_arguments
from .lock_blocks import LockBlock, lock_blocks
from .native import (ClientOptions, DEFAULT_WAIT, TxOptions, count, encode, lib, make_error,
                     milliseconds, plain_error, tx_begin, tx_join)
from .postponed import CROWD, DEFAULT_TIMEOUT, PostponedBegin
from .retryable import is_retryable
from .shared_handle import SharedHandle, Wait, check
from .snapshot import Request, Snapshot
from .statement import Results, Statements
from .tracing import begin_trace
from .transaction import Part, Transaction, guard_blocks, is_open, is_postponed, may_be_committed
from .turn import Turn, timed_out
from .uninterrupted import PerProcess, RLock, brief, sleep, uninterrupted

Returned = TypeVar("Returned")
Made = TypeVar("Made", bound=Transaction)


NESTING_MAX = 8  # The library follows no longer chain of parents.
_begun: contextvars.ContextVar[tuple[weakref.ref[Transaction], ...]] = contextvars.ContextVar("begun", default=())


def _options_of(*, timeout: Optional[float] = None, isolation: Union[Isolation, str] = Isolation.DEFAULT,
                commit_return: CommitReturn = CommitReturn.COMPLETED, mode: Union[Mode, str] = Mode.TWO_PHASE,
                recorded: bool = False, name: Optional[str] = None, traceparent: Optional[str] = None,
                parallel: bool = False, read_only: bool = False, independent_calls: bool = False,
                unguarded: bool = False) -> TxOptions:
    """Converts the options of Client.begin, except for batch.  The library does not know unguarded."""
    return TxOptions(milliseconds(timeout, "timeout"),
                     Isolation.named(isolation) if isinstance(isolation, str) else isolation, commit_return,
                     Mode.named(mode) if isinstance(mode, str) else mode, recorded,
                     None if name is None else encode(name, "name"),
                     None if traceparent is None else encode(traceparent, "traceparent"),
                     parallel=bool(parallel), read_only=bool(read_only), independent_calls=bool(independent_calls))


class Client:
    """A session with the group of coordinators at endpoints, "tcp://a:7400,tcp://b:7400".

    Any number of threads may use one client, which is cheaper than one each.  A forked child may go on to use its
    parent's: it gets a session of its own; transactions stay the parent's.
    """

    def __init__(self, endpoints: Optional[str] = None, *, connect_timeout: Optional[float] = None,
                 max_transactions: int = 0, key: Optional[str] = None, keyring: Optional[str] = None,
                 request_timeout: Optional[float] = None) -> None:
        """endpoints: of the coordinator, separated by commas [those in the file $TXCOORD_CONFIG, or $TXCOORD].
        connect_timeout: seconds to wait for a coordinator [5]; max_transactions: open at once, 0: the library's
        default.
        key: the file of this program's secret key, for tcp [$TXCOORD_KEY]; keyring: the file with the public keys
        [$TXCOORD_KEYRING, or keyring in /etc/txcoord].  The file $TXCOORD_CONFIG can name both in place of these
        variables.  request_timeout: seconds that a call about an entry or a lock waits for a leader [30]."""
        options = ClientOptions(milliseconds(connect_timeout, "connect_timeout"),
                                count(max_transactions, "max_transactions"),
                                encode(key, "key") if key else None, encode(keyring, "keyring") if keyring else None,
                                milliseconds(request_timeout, "request_timeout"))
        if endpoints is None and not default_coordinator():
            raise plain_error(Code.EINVAL,
                              "no coordinator is named: pass its endpoints, or set TXCOORD or TXCOORD_CONFIG")
        self.shared_handle = SharedHandle(None if endpoints is None else encode(endpoints, "endpoints"), options)

    def __enter__(self) -> "Client":
        return self

    @uninterrupted
    def __exit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                 traceback: Optional[TracebackType]) -> None:
        self.close()

    @uninterrupted
    def close(self) -> None:
        """Rolls back what is open and closes the session: its locks are lost, and other threads stop waiting for
        statements, locks and watches.  May be called again.

        Close each client.  One that caches entries and just exits delays their changes until its session ends, after
        ten seconds.
        """
        self.shared_handle.is_closed = True
        for wait in self.shared_handle.waits.copy():
            wait.cancel()
        references = self.shared_handle.transactions.copy().values()
        transactions = [transaction for one in references if (transaction := one()) is not None]
        for transaction in transactions:  # all of them first: one may wait for a row that another one has locked
            transaction.cancel()
        for transaction in transactions:  # The hooks are left to the code that uses each one.
            transaction._free()
        self.shared_handle.free_if_unused()

    @uninterrupted
    def _new_transaction(self, function: Callable[..., Any], argument: object,
                         make: Callable[[SharedHandle, Any], Made]) -> Made:
        with self.shared_handle.use() as client:
            handle = function(client, argument)
            if not handle:
                raise make_error(lib.txc_last_error())
            transaction = make(self.shared_handle, handle)
            self.shared_handle.add(transaction)

            # Another thread may have closed the client meanwhile, and may have missed this transaction.
            if self.shared_handle.is_closed:
                transaction.close()
                self.shared_handle.check_open()
        return transaction

    def _begin(self, options: TxOptions, make: Callable[[SharedHandle, int], Made]) -> Made:
        """Begins a transaction that is nested in the latest open one of this task.

        The library would take the latest one of the thread, which all tasks and greenlets share.  This method must
        run in the caller's own context, and so not in a worker.
        """
        claim_transaction()
        begun = [tx for tx in (ref() for ref in _begun.get()) if tx and tx.is_open_in(self.shared_handle)]
        # A postponed transaction holds nothing that this one could wait for.
        options.parent = next((tx.gtrid.encode() for tx in reversed(begun) if not is_postponed(tx)), b"")

        trace = begin_trace(options.name and options.name.decode())
        if options.traceparent is None and not options.batch:  # Calls with different traces could not share a batch.
            options.traceparent = trace.traceparent
        waits = make is Transaction and not options.batch and len(self.shared_handle.transactions) >= CROWD
        try:
            transaction = self._new_transaction(
                (lambda *_: PostponedBegin(self.shared_handle, options)) if waits else tx_begin, byref(options), make)
        except Exception as error:
            trace.note_error(error)
            trace.end("", None)
            raise
        transaction.trace = trace
        transaction.returns_early = options.commit_return == CommitReturn.DECISION_LOGGED

        chain: list[Transaction] = [*begun, transaction]
        _begun.set(tuple(weakref.ref(tx) for tx in chain[-NESTING_MAX:]))
        return transaction

    def _new_turn(self, caller: Caller, options: TxOptions) -> Turn:
        """Returns the transaction for a call that is about to wait for a batch."""
        self.shared_handle.check_open()
        options.parent = b""
        turn = Turn(self.shared_handle, options, caller)
        turn.trace = begin_trace(options.name and options.name.decode())
        turn.returns_early = options.commit_return == CommitReturn.DECISION_LOGGED
        options.traceparent = options.traceparent or turn.trace.traceparent
        _begun.set((weakref.ref(turn),))
        return turn

    # --- transactions

    def begin(self, *, timeout: Optional[float] = None, isolation: Union[Isolation, str] = Isolation.DEFAULT,
              commit_return: CommitReturn = CommitReturn.COMPLETED, mode: Union[Mode, str] = Mode.TWO_PHASE,
              recorded: bool = False, name: Optional[str] = None, traceparent: Optional[str] = None,
              parallel: bool = False, batch: bool = False, read_only: bool = False,
              independent_calls: bool = False, unguarded: bool = False) -> Transaction:
        """Begins a transaction.  This costs no round trip.

        timeout: seconds from here to the decision [60].
        isolation: an Isolation, or its name.  "serializable" holds across databases (doc/guide/isolation.md).
        mode: a Mode, or its name: "2pc" or "3pc".
        recorded: outcome() shall tell everybody how the transaction ended, even if it writes to one database only.
        name: what the transaction is for, in at most 32 characters.  Operators see it beside the gtrid.
        traceparent: of the caller's trace (W3C Trace Context), which operators see, too [that of OpenTelemetry].
        read_only: the databases refuse writes.
        independent_calls: called services may work in the same database, where no call sees the changes of another
        one (doc/guide/services.md).
        parallel, batch: Client.oneshot explains both.  parallel also applies to Transaction.execute_list.  With batch,
        the transaction takes only execute_at_commit, because a block cannot run twice: for other work, use txcoord.run.
        unguarded: inside of the block of a lock, the transaction commits even if that lock is no longer held.
        """
        if not read_only and (refuse := write_refusal(None)):
            refuse()
        options = _options_of(timeout=timeout, isolation=isolation, commit_return=commit_return, mode=mode,
                              recorded=recorded, name=name, traceparent=traceparent, parallel=parallel,
                              read_only=read_only, independent_calls=independent_calls)
        locks = guarding_locks(mode, unguarded)
        options.batch = bool(batch) and not locks
        transaction = self._begin(options, Transaction)
        try:
            guard_blocks(transaction, locks)
        except BaseException:
            transaction.close()
            raise
        return transaction

    def snapshot(self, *rms: str, connections: Optional[Mapping[str, Any]] = None,
                 during: Optional[Callable[[], object]] = None,
                 timeout: Optional[float] = None, wait: Optional[float] = None, pause: Optional[float] = None,
                 name: Optional[str] = None, traceparent: Optional[str] = None, parallel: bool = False) -> Snapshot:
        """Begins a transaction that only reads.  It sees each global transaction in all of its databases or in none,
        and all commits that were answered before this call (doc/guide/isolation.md).

        rms: the databases; none: all, or those of connections.  connections: the program's own, by resource manager;
        they read the snapshot until it ends.  during: is called in each attempt, while commits pause.  wait: seconds to
        try [30].  pause: the longest pause of commits, in seconds [snapshot/pause].  timeout, name, traceparent and
        parallel: as for begin.
        """
        snapshot = new_snapshot(self, rms, connections=connections, during=during, timeout=timeout, wait=wait,
                                pause=pause, name=name, traceparent=traceparent, parallel=parallel)
        try:
            snapshot.take_snapshot()
        except BaseException as error:
            snapshot.__exit__(type(error), error, None)
            raise
        return snapshot

    def oneshot(self, statements: Statements, *, parallel: bool = False, batch: bool = False,
                **options: Any) -> Results:
        """Runs the statements in a new transaction, commits it, and returns a Result for each (doc/guide/c.md).

        parallel: the databases work at the same time, which is faster, but deadlocks on busy rows.  batch: the call may
        share one transaction with the calls that other threads make on this client at the same time.  options: of
        begin.

        Raises as Transaction.commit does; error.statement is the index of the statement that has failed.  After
        OutcomeUnknown, do not run the statements again: ask outcome with error.gtrid.
        """
        with self.begin(parallel=parallel, batch=batch, **options) as transaction:
            results = transaction.execute_at_commit(statements)
            transaction.commit()
            return results

    def join(self, ticket: Optional[str], *, timeout: Optional[float] = None,
             isolation: Union[Isolation, str] = Isolation.DEFAULT, read_only: bool = False,
             unguarded: bool = False) -> Part:
        """Joins the transaction of a caller (doc/guide/services.md).  timeout, isolation: as for begin.  Raises
        Error with EINVAL if the ticket is None or not valid, and with ENOTA if its transaction is no longer open.
        No lock can guard a part, so inside of the block of a lock this call needs `unguarded`."""
        refuse_join_in_lock(unguarded)
        text = None if ticket is None else ticket.encode(errors="replace")
        options = TxOptions(milliseconds(timeout, "timeout"),
                            Isolation.named(isolation) if isinstance(isolation, str) else isolation,
                            read_only=bool(read_only))
        return self._new_transaction(lambda client, given: tx_join(client, text, given), byref(options), Part)

    @uninterrupted
    def outcome(self, gtrid: str, *, timeout: Optional[float] = None) -> Code:
        """What became of a transaction: OK (committed), ROLLED_BACK, MIXED, HAZARD; UNKNOWN or PENDING when it cannot
        be told yet; FORGOTTEN when it is no longer kept.  timeout: seconds to wait for it [10]."""
        text, wait = encode(gtrid, "gtrid"), milliseconds(timeout, "timeout") or DEFAULT_WAIT
        with self.shared_handle.use() as handle:
            code = lib.txc_client_outcome(handle, text, wait)
        if code < 0:
            said = f"{gtrid!r} is not a transaction's id: pass the gtrid of a Transaction" if code == Code.EINVAL \
                else ""
            error = plain_error(code, said, gtrid)
            error.retryable = False  # the transaction may have been committed
            raise error
        return Code(code)

    @brief
    def batch_counts(self) -> BatchCounts:
        """Returns the counts of the calls with the option batch, since the client was made or the process forked."""
        with self.shared_handle.use() as handle:
            lists, functions = lib.txc_client_batch_counts(handle), self.shared_handle.batcher.get().counts()
        return BatchCounts(lists.batches + functions.batches, lists.calls + functions.calls,
                           max(lists.largest, functions.largest), lists.repeated + functions.repeated)

    # --- entries and locks

    @uninterrupted
    def _call(self, function: Callable[..., int], *arguments: object) -> None:
        with self.shared_handle.use() as handle:
            check(function(handle, *arguments))

    def get_entry(self, name: str, *, cached: bool = False) -> Entry:
        """Reads an entry, or raises NoEntry.  cached: the library keeps the answer until the entry changes.  The
        answer is never stale, but a change of the entry then waits for this client, for one lease at most."""
        return get_entry(Wait(self.shared_handle), name, cached)

    def put_entry(self, name: str, data: Data, *, expected: Optional[int] = None, ephemeral: bool = False) -> int:
        """Creates or replaces an entry, and returns its version.  A str is stored as UTF-8.  expected: the version that
        it must have, or NO_ENTRY; otherwise this raises Conflict.  ephemeral: it is deleted when this client's session
        has ended.

        OutcomeUnknown: the change may have happened, or may yet happen.
        """
        claim_transaction()
        version = c_uint64()
        self._call(lib.txc_entry_put, *put_arguments(name, data, expected, ephemeral), byref(version))
        return version.value

    def delete_entry(self, name: str, *, expected: Optional[int] = None) -> None:
        """Deletes an entry.  Raises as put_entry does, or NoEntry."""
        claim_transaction()
        self._call(lib.txc_entry_delete, encode(name, "name"), expected_version(expected))

    def list_entries(self, prefix: str) -> Entries:
        """Reads all entries whose names begin with the prefix, at one moment, sorted by name."""
        return next(self.watch(prefix))

    def watch(self, prefix: str, *, after: int = 0, timeout: Optional[float] = None) -> Watch:
        """Returns an endless iterator over the changes of entries with the prefix.  after: the position of an earlier
        read; with 0 it first gives all entries.  timeout: after so many seconds without a change it gives an empty
        list."""
        return Watch(self.shared_handle, prefix, after, timeout)

    def lock(self, name: str, *, shared: bool = False, timeout: Optional[float] = None) -> Lock:
        """Acquires a lock, for `with`.  Clients get it in the order of their requests.  It is not recursive.  shared:
        other shared holders are allowed.  timeout: seconds until this raises Locked; 0: only tries; None: no limit.
        The lock guards the transactions that begin inside of its block."""
        claim_transaction()
        lock = Lock(self.shared_handle, name)
        acquire_with(lock, Wait(self.shared_handle), shared, timeout)
        return lock


_shared: dict[str, Client] = {}  # by their endpoints, or by the path of the file that has them


def default_coordinator() -> str:
    """Returns the value by which the environment names a coordinator, or "".  The C library interprets it."""
    return os.environ.get("TXCOORD_CONFIG") or os.environ.get("TXCOORD", "")


class _Opening:
    """One try to open a shared client.  The callers of a burst wait for it, and share its failure."""

    def __init__(self, name: str, endpoints: str | None) -> None:
        self._name, self._endpoints = name, endpoints
        self._lock = RLock()
        self._failure: Error | None = None

    @uninterrupted
    def wait(self) -> Client:
        with self._lock:
            try:
                if self._failure is not None:
                    raise copy.copy(self._failure)
                if self._name not in _shared:
                    _shared[self._name] = Client(self._endpoints or None)
                return _shared[self._name]
            except Error as error:
                self._failure = self._failure or error
                raise
            finally:
                if _openings.get().get(self._name) is self:
                    del _openings.get()[self._name]


_openings: PerProcess[dict[str, _Opening]] = PerProcess(dict)


def open_shared_client(endpoints: str | None) -> Client | None:
    """As shared_client, but returns None if that would have to connect."""
    return _shared.get(endpoints or default_coordinator())


def shared_client(endpoints: str | None) -> Client:
    """Returns the process's client for these endpoints, or for those of the environment.  The first call connects."""
    name = endpoints or default_coordinator()
    return _shared.get(name) or _openings.get().setdefault(name, _Opening(name, endpoints)).wait()


def close_shared_client(endpoints: str | None) -> None:
    if client := _shared.pop(default_coordinator() if endpoints is None else endpoints, None):
        client.close()


_RUNS_LATER = ("{} would do its work after the transaction has ended, because it is asynchronous or a generator: move "
               "the work into a plain function, or use txcoord.aio.  In Django, call that function with sync_to_async")


def refuse_deferred(function: Callable[..., Any]) -> None:
    """Raises TypeError if a call of the function does not run its body."""
    # A decorator such as async_to_sync runs a coroutine at once, but one such as contextmanager runs no generator.
    is_generator = any(inspect.isgeneratorfunction(one) or inspect.isasyncgenfunction(one)
                       for one in (function, inspect.unwrap(function)))
    if is_generator or inspect.iscoroutinefunction(function):
        raise TypeError(_RUNS_LATER.format(getattr(function, "__name__", function)))


def call_now(function: Callable[..., Returned], /, *arguments: Any, **more: Any) -> Returned:
    """Calls a function whose work must be done when it returns.  A decorator or a lambda can hide a coroutine."""
    refuse_deferred(function)
    returned = function(*arguments, **more)
    if inspect.iscoroutine(returned):
        returned.close()
        raise TypeError(_RUNS_LATER.format(returned.__name__))
    return returned


class Retries:
    """The tries of one call of run, which share one time-out."""

    def __init__(self, tries: int, options: Mapping[str, Any], kind: str | None = "") -> None:
        """kind: what calls must have in common to share a batch, besides their options.  None: this one runs alone."""
        if tries < 1:
            raise ValueError("tries is to be at least 1")
        self.options = dict(options)  # for the next try
        self.wants_batch = bool(self.options.pop("batch", False)) and kind is not None  # only for the first try
        self._kind = kind
        self.last: Transaction | None = None  # Only the last try that has begun runs its hooks.
        self.pause = 0.0  # the seconds to wait before it
        self._tries, self._failures = tries, 0
        self._timeout = options.get("timeout") or DEFAULT_TIMEOUT
        self._began = time.monotonic()
        self._locks = [] if options.get("unguarded") else lock_blocks()

    def _can_share(self) -> bool:
        is_nested = open_blocks() or any(map(is_open, begun_transactions()))
        is_refused = not self.options.get("read_only") and write_refusal(None)
        return not (is_nested or is_refused or served_call() or self._locks or self.options.get("recorded"))

    async def wait_for_batch(self, client: Client, caller: Caller | None) -> Turn | None:
        """Returns the transaction for the first try when the call has its turn, or None if it must run alone."""
        self.wants_batch = False
        if caller is None or not self._can_share():
            return None

        options = _options_of(**self.options)
        kind = (id(caller.loop), self._kind, options.name, options.timeout_ms or DEFAULT_TIMEOUT * 1000,
                options.isolation, options.commit_return, options.mode, options.parallel, options.read_only,
                options.independent_calls)
        turn = client._new_turn(caller, options)
        if await turn.wait(repr(kind)):
            return self._count(turn)
        self._go_on_alone()
        return None

    def _count[Begun: Transaction](self, transaction: Begun) -> Begun:
        transaction.hooks.hold()
        self.last = transaction
        return transaction

    def __enter__(self) -> None:
        """The block of all tries.  It runs the hooks at its end."""

    def __exit__(self, *error: object) -> None:
        if self.last is not None and self.last.hooks.entries:
            self.last.hooks.run(self.last.outcome)

    async def __aenter__(self) -> None:
        pass

    async def __aexit__(self, *error: object) -> None:
        if self.last is not None and self.last.hooks.entries:
            await self.last.hooks.run_in_task(self.last.outcome)

    def _go_on_alone(self) -> None:
        if (left := self._began + self._timeout - time.monotonic()) <= 0:
            raise timed_out() from None
        self.options["timeout"] = left

    def begin(self, client: Client, snapshot: Union[Sequence[str], bool] = False) -> Transaction:
        """Begins the transaction for one try.  It keeps the first try's guards, although their blocks may have ended.
        """
        if isinstance(snapshot, str) or not (snapshot or snapshot is False):
            raise TypeError("snapshot is to be a list with at least one resource manager, or True for all")
        if snapshot:
            return self._count(new_snapshot(client, () if snapshot is True else snapshot, **self.options))
        transaction = client.begin(**self.options)
        guard_blocks(transaction, self._locks)
        return self._count(transaction)

    @contextlib.contextmanager
    def attempt(self, transaction: Transaction) -> Iterator[None]:
        """Ends the block without an error if the transaction should be run again from its start."""
        transaction.trace.note("txcoord.attempt", self._failures + 1)
        turn = transaction if isinstance(transaction, Turn) else None
        try:
            with contextlib.nullcontext() if turn is None else present_turn.set(turn):
                yield
        except Exception as error:
            if turn is not None and turn.must_run_alone:
                self._go_on_alone()
                return
            if may_be_committed(transaction) or not is_retryable(error):
                raise
            self._failures += 1
            left = self._began + self._timeout - time.monotonic()
            self.pause = lib.txc_retry_pause_ms(self._failures, max(int(left * 1000), 0)) / 1000
            if self._failures == self._tries or self.pause < 0:
                raise
            self.options = self.options | {"timeout": left - self.pause}


def run(client: Client, function: Callable[[Transaction], Returned], *, tries: int = 10,
        snapshot: Union[Sequence[str], bool] = False, **options: Any) -> Returned:
    """Calls function with a new transaction, commits it, and returns what the function gave; after an error that may go
    away (a deadlock, a lost agent) again from the start, tries times at most, with growing pauses.  options: of
    Client.begin; their timeout covers all tries together.
    snapshot: the function gets a Snapshot of these databases, or with True of all; options are then those of
    Client.snapshot.
    batch=True: the call may share one transaction with the calls that other threads make on this client at the same
    time (doc/guide/batches.md).  The function must then get its connections from Transaction.connection, and may run
    once more, even with one try.

    Never again where the transaction may have been committed: that is raised, as every other error is.

    A call runs without a batch inside of a transaction, a lock's block or a called service, with `recorded`, as a
    snapshot, and in the main thread without asyncio or gevent.  It leaves its batch if it reads the gtrid, uses
    Transaction.enlist, an agent, a service, txcoord.alone or another transaction, takes a lock, changes an entry, or
    hands a connection to a plain thread.

    Ten tries last about 1.3 s, and each further one adds about 0.3 s.  So they can bridge the restart of a database, if
    the function replaces a closed connection.  A connection to a former primary is closed.  The pools of SQLAlchemy,
    asyncpg and psycopg_pool 3.3 then replace all their connections; with other pools, each costs one try of up to 3 s.
    """
    retries = Retries(tries, options, "" if snapshot is False else None)
    return run_tries(client, functools.partial(call_now, function), retries, snapshot)


# --- for the other modules of this package


def run_tries(client: Client, function: Callable[[Transaction], Returned], retries: Retries,
              snapshot: Union[Sequence[str], bool] = False) -> Returned:
    with retries:
        while True:
            turn = run_now(retries.wait_for_batch(client, blocking_caller())) if retries.wants_batch else None
            transaction = turn or retries.begin(client, snapshot)
            with retries.attempt(transaction):
                with transaction:
                    if isinstance(transaction, Snapshot):
                        transaction.take_snapshot()
                    transaction.is_in_work = True
                    returned = function(transaction)
                return returned
            sleep(retries.pause)


def begun_transactions() -> list[Transaction]:
    """Returns the transactions that the caller's context has begun, and that still exist.  The innermost is last."""
    return [tx for begun in _begun.get() if (tx := begun()) is not None]


def new_snapshot(client: Client, rms: Sequence[str], *, connections: Optional[Mapping[str, Any]] = None,
                 during: Optional[Callable[[], object]] = None, timeout: Optional[float] = None,
                 wait: Optional[float] = None, parallel: bool = False,
                 pause: Optional[float] = None, name: Optional[str] = None,
                 traceparent: Optional[str] = None) -> Snapshot:
    """Returns a Snapshot whose take_snapshot must be called before the program gets it."""
    options = TxOptions(timeout_ms=milliseconds(timeout, "timeout"), name=None if name is None
                        else encode(name, "name"), parallel=bool(parallel),
                        traceparent=None if traceparent is None else encode(traceparent, "traceparent"))
    request = Request(rms, connections or {}, during, wait, pause)
    return client._begin(options, functools.partial(Snapshot, request=request))


def guarding_locks(mode: Union[Mode, str], unguarded: bool) -> list[LockBlock]:
    """Returns the locks that guard a transaction which the caller begins now, or raises if they cannot."""
    locks = [] if unguarded else lock_blocks()
    if locks and (Mode.named(mode) if isinstance(mode, str) else mode) != Mode.TWO_PHASE:
        raise plain_error(Code.EMODE, f"inside of its block, the lock {locks[-1].name} guards each transaction, which "
                          'needs the mode "2pc": use that mode, or pass unguarded=True')
    return locks


def refuse_join_in_lock(unguarded: bool) -> None:
    """Raises inside of the block of a lock.  It must run in the caller's own context."""
    if not unguarded and lock_blocks():  # The caller gets this text, so it does not name the lock.
        raise plain_error(Code.EPROTO, "a lock cannot guard a transaction that another program has "
                          "begun: let the caller take the lock, or pass unguarded=True")
