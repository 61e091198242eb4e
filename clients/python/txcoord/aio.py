# SPDX-License-Identifier: Apache-2.0
"""The same for asyncio: the classes of txcoord, with coroutines for methods.

    async with txcoord.aio.Client() as client:  # finds the coordinator at $TXCOORD
        async with client.begin(timeout=5) as tx:
            await tx.execute("bank_my", "INSERT INTO invoices VALUES (?, ?)", (17, 1290))
            await tx.enlist("bank_pg", connection)  # of asyncpg, say
            await connection.execute("INSERT INTO orders VALUES (17)")

Each call runs in a worker thread (uninterrupted.py).  A task that is cancelled interrupts its call, and leaves the
block when the transaction has ended: rolled back, or as Transaction.outcome tells if it was being committed.

A task notices its cancellation only while it waits, so a block that reaches its end without another await commits
first.  In a cancelled scope of anyio, await the calls directly: with asyncio.gather or a task, anyio keeps the event
loop busy until the call ends.  After a fork or a lost session, Client.begin blocks the event loop while it connects.

On an enlisted connection, asyncpg's transaction() is a savepoint, and its reset() rolls the global transaction back.
"""
import asyncio
import contextlib
import functools
import inspect
import sys
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Generator, Iterable, Sequence
from types import TracebackType
from typing import Any, Optional, TypeVar, Union, cast

from . import client as blocking
from . import kv, transaction
from . import snapshot as snapshots
from .aio_enlist import driver_for, take_loan
from .batch import claim_transaction
from .batcher import BatchCounts
from .callers import Caller
from .codes import Code, LockState
from .hooks import Hook
from .kv import Acquisition, Data, Entry, Entries
from .native import plain_error
from .parameters import Parameter
from .result import Result, Value
from .shared_handle import Wait
from .statement import Results, Statements
from .turn import Turn
from .uninterrupted import Call, in_background

__all__ = ["Client", "Lock", "Part", "Transaction", "Watch", "run"]

Returned = TypeVar("Returned")


def _shield() -> Any:
    """anyio, on which Starlette and FastAPI run, cancels a task again at each turn of the event loop until the task has
    left the cancelled scope.  Only anyio's own shield stops this, and lets the event loop sleep.  The shield cannot
    cover another task that waits for this one, for example in asyncio.gather."""
    anyio = sys.modules.get("anyio")
    return contextlib.nullcontext() if anyio is None else anyio.CancelScope(shield=True)


async def call_in_thread(function: Callable[..., Returned], *arguments: Any,
                         cancel: Optional[Callable[[], None]] = None, **more: Any) -> Returned:
    """Calls a function that blocks, and waits for its end, also if the task is cancelled meanwhile.

    cancel ends it early then.
    """
    woken = asyncio.Event()
    wake = functools.partial(asyncio.get_running_loop().call_soon_threadsafe, woken.set)
    call = Call(functools.partial(function, *arguments, **more), cancel, wake)
    try:
        with contextlib.ExitStack() as shields:
            while not call.advance():
                try:
                    await woken.wait()
                except asyncio.CancelledError as interrupt:
                    if not call.interrupts:
                        shields.enter_context(_shield())
                    call.interrupts.append(interrupt)
                    del call.interrupts[:-1]
                woken.clear()
    except BaseException:  # the event loop ends, or the coroutine is closed: the task cannot wait any more
        if cancel is not None:
            in_background(cancel)
        raise
    return cast(Returned, call.result())


class TaskCaller(Caller):
    """The way in which a task waits for its batch."""

    loop: asyncio.AbstractEventLoop

    def __init__(self) -> None:
        self.loop, self._thread = asyncio.get_running_loop(), threading.get_ident()
        self._woken: asyncio.Future[None] | None = None

    def _end_sleep(self) -> None:
        if self._woken is not None and not self._woken.done():
            self._woken.set_result(None)

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # The event loop is closed.
            if threading.get_ident() == self._thread:
                self._end_sleep()
            else:
                self.loop.call_soon_threadsafe(self._end_sleep)

    async def sleep(self, seconds: float) -> None:
        self._woken, timer = self.loop.create_future(), self.loop.call_later(seconds, self._end_sleep)
        try:
            await self._woken
        finally:
            timer.cancel()

    async def call(self, function: Callable[[], None]) -> None:
        await call_in_thread(function)

    def shield(self) -> Any:
        return _shield()


class Client:
    """A session with the group of coordinators, for the tasks of one event loop.  Arguments: of txcoord.Client.

    `async with` opens and closes it; or await open and close.
    """

    def __init__(self, endpoints: Optional[str] = None, *, connect_timeout: Optional[float] = None,
                 max_transactions: int = 0, key: Optional[str] = None, keyring: Optional[str] = None,
                 request_timeout: Optional[float] = None) -> None:
        self._connect = functools.partial(blocking.Client, endpoints, connect_timeout=connect_timeout,
                                          max_transactions=max_transactions, key=key, keyring=keyring,
                                          request_timeout=request_timeout)
        self._client: Optional[blocking.Client] = None

    async def open(self) -> None:
        """Connects.  A task that is cancelled meanwhile leaves no session open."""
        if self._client is not None:
            return
        opened: list[blocking.Client] = []
        try:
            await call_in_thread(lambda: opened.append(self._connect()))
        except asyncio.CancelledError:
            if opened:
                await call_in_thread(opened[0].close)
            raise
        if self._client is None:
            self._client = opened[0]
        else:  # another task was faster
            await call_in_thread(opened[0].close)

    async def close(self) -> None:
        """Rolls back what is open and closes the session.  May be called again; a closed client stays closed."""
        if self._client is not None:
            await call_in_thread(self._client.close)

    async def __aenter__(self) -> "Client":
        await self.open()
        return self

    async def __aexit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                        traceback: Optional[TracebackType]) -> None:
        await self.close()

    def begin(self, **options: Any) -> "Transaction":
        """Begins a transaction, for `async with`.  options: of txcoord.Client.begin."""
        return Transaction(opened_client(self).begin(**options))

    def snapshot(self, *rms: str, **options: Any) -> contextlib.AbstractAsyncContextManager["Transaction"]:
        """Begins a transaction that only reads, for `async with`.  options: of txcoord.Client.snapshot.  connections
        are those that Transaction.enlist takes, and during may be a coroutine function."""
        return _snapshot(opened_client(self), rms, options)

    async def oneshot(self, statements: Statements, *, parallel: bool = False, batch: bool = False,
                      **options: Any) -> Results:
        """Runs the statements in a new transaction and commits it, as txcoord.Client.oneshot does.  A task that is
        cancelled meanwhile may have committed: to read the outcome, use Transaction.execute_at_commit."""
        async with self.begin(parallel=parallel, batch=batch, **options) as tx:
            results = await tx.execute_at_commit(statements)
            await tx.commit()
            return results

    async def join(self, ticket: Optional[str], **options: Any) -> "Part":
        """Joins the transaction of a caller.  options: of txcoord.Client.join."""
        blocking.refuse_join_in_lock(options.get("unguarded", False))
        return Part(await call_in_thread(opened_client(self).join, ticket, **options))

    async def outcome(self, gtrid: str, *, timeout: Optional[float] = None) -> Code:
        """What became of a transaction; as txcoord.Client.outcome."""
        return await call_in_thread(opened_client(self).outcome, gtrid, timeout=timeout)

    def batch_counts(self) -> BatchCounts:
        """As txcoord.Client.batch_counts."""
        return opened_client(self).batch_counts()

    async def get_entry(self, name: str, *, cached: bool = False) -> Entry:
        """Reads an entry, or raises NoEntry."""
        wait = Wait(opened_client(self).shared_handle)
        return await call_in_thread(kv.get_entry, wait, name, cached, cancel=wait.cancel)

    async def put_entry(self, name: str, data: Data, *, expected: Optional[int] = None, ephemeral: bool = False) -> int:
        """Creates or replaces an entry, and returns its version."""
        claim_transaction()
        return await call_in_thread(opened_client(self).put_entry, name, data, expected=expected, ephemeral=ephemeral)

    async def delete_entry(self, name: str, *, expected: Optional[int] = None) -> None:
        """Deletes an entry."""
        claim_transaction()
        await call_in_thread(opened_client(self).delete_entry, name, expected=expected)

    async def list_entries(self, prefix: str) -> Entries:
        """Reads all entries whose names begin with the prefix, at one moment, sorted by name."""
        return await self.watch(prefix).__anext__()

    def watch(self, prefix: str, *, after: int = 0, timeout: Optional[float] = None) -> "Watch":
        """Returns the changes of entries with the prefix, for `async for`."""
        return Watch(self, opened_client(self).watch(prefix, after=after, timeout=timeout))

    def lock(self, name: str, *, shared: bool = False, timeout: Optional[float] = None) -> "_LockRequest":
        """`async with` or `await` acquires the lock, and gives a Lock.

        A task that is cancelled meanwhile leaves the queue.
        """
        return _LockRequest(self, name, shared, timeout)


class Watch:
    """A txcoord.Watch, for `async for`.  A task that is cancelled loses no change: the next step gives it."""

    def __init__(self, client: Client, blocked: kv.Watch) -> None:
        self._client = client
        self._watch = blocked

    @property
    def position(self) -> int:
        """As txcoord.Watch.position."""
        return self._watch.position

    def __aiter__(self) -> "Watch":
        return self

    async def __anext__(self) -> Entries:
        wait = Wait(opened_client(self._client).shared_handle)
        return kv.move_on(self._watch, await call_in_thread(kv.read_changes, self._watch, wait, cancel=wait.cancel))


class Lock:
    """A txcoord.Lock, whose methods say more; Client.lock makes one."""

    def __init__(self, client: Client, blocked: kv.Lock) -> None:
        self._client = client
        self._lock = blocked
        self.name, self.sequencer = blocked.name, blocked.sequencer

    def __repr__(self) -> str:
        return f"<txcoord.aio.Lock {self.name} {self.sequencer}>"

    def __del__(self) -> None:
        """A forgotten lock is released in a thread, so that the event loop does not wait."""
        if not kv.is_freed(self._lock):
            in_background(functools.partial(kv.release_quietly, self._lock))

    async def __aenter__(self) -> "Lock":
        self._lock.__enter__()
        return self

    async def __aexit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                        traceback: Optional[TracebackType]) -> None:
        self._lock._leave_context()
        await call_in_thread(self._lock.__exit__, kind, value, traceback)

    @property
    def state(self) -> LockState:
        """The state at this moment; costs no message."""
        return self._lock.state

    async def wait(self, seen: LockState = LockState.HELD, *, timeout: Optional[float] = None) -> LockState:
        """Waits until the state differs from seen or is LOST, and returns it."""
        wait = Wait(opened_client(self._client).shared_handle, self._lock)
        return await call_in_thread(kv.await_change, self._lock, wait, seen, timeout, cancel=wait.cancel)

    async def release(self) -> None:
        """Releases the lock; raises LockLost if it was lost before."""
        kv.leave_own_blocks(self._lock)
        await call_in_thread(self._lock.release)


class _LockRequest:
    """What Client.lock returns.  It can be used once."""

    def __init__(self, client: Client, name: str, shared: bool, timeout: Optional[float]) -> None:
        self._client, self._name, self._shared, self._timeout = client, name, shared, timeout
        self._used = False

    async def _acquire(self) -> Lock:
        if self._used:
            raise plain_error(Code.EPROTO, "call Client.lock again for each acquisition")
        self._used = True
        claim_transaction()
        client = opened_client(self._client)
        lock, wait = kv.Lock(client.shared_handle, self._name), Wait(client.shared_handle)
        try:
            await call_in_thread(kv.acquire_with, lock, wait, self._shared, self._timeout, cancel=wait.cancel)
        except asyncio.CancelledError:
            await call_in_thread(kv.release_quietly, lock)  # it may have been granted at the same moment
            raise
        return Lock(self._client, lock)

    def __await__(self) -> Generator[Any, None, Lock]:
        return self._acquire().__await__()

    async def __aenter__(self) -> Lock:
        self._lock = await self._acquire()
        return await self._lock.__aenter__()

    async def __aexit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                        traceback: Optional[TracebackType]) -> None:
        await self._lock.__aexit__(kind, value, traceback)


class Transaction:
    """A txcoord.Transaction, whose methods say more; Client.begin makes one."""

    def __init__(self, blocked: transaction.Transaction) -> None:
        self.blocking_transaction = blocked
        self._has_statements_at_commit = False
        self._asking = asyncio.Lock()
        self._runs_hooks = blocked.hooks.hold()

    def __repr__(self) -> str:
        return f"<txcoord.aio.Transaction {self.gtrid}>"

    def __del__(self) -> None:
        """A forgotten transaction is rolled back in a thread, because its enlisted connections need the event loop for
        that."""
        if hasattr(self, "blocking_transaction") and not transaction.is_closed(self.blocking_transaction):
            in_background(self.blocking_transaction.close)

    @property
    def gtrid(self) -> str:
        """As txcoord.Transaction.gtrid."""
        return self.blocking_transaction.gtrid

    @property
    def outcome(self) -> Optional[Code]:
        """As txcoord.Transaction.outcome: also when a task was cancelled while it committed."""
        return self.blocking_transaction.outcome

    @property
    def rms(self) -> tuple[str, ...]:
        """As txcoord.Snapshot.rms; empty unless this is a snapshot."""
        return self.blocking_transaction.rms if isinstance(self.blocking_transaction, snapshots.Snapshot) else ()

    async def __aenter__(self) -> "Transaction":
        self.blocking_transaction.trace.enter()
        return self

    async def __aexit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                        traceback: Optional[TracebackType]) -> None:
        tx = self.blocking_transaction
        tx.trace.leave()
        if isinstance(tx, Turn):
            await tx.end(value)
        # The waiters of a burst can fail all at once, and must not take a thread each.
        try:
            if transaction.is_closed(tx) or (kind is not None and transaction.is_postponed(tx)):
                tx.__exit__(kind, value, traceback)
            else:
                await call_in_thread(tx.__exit__, kind, value, traceback)
        finally:
            await self._run_hooks()

    async def close(self) -> None:
        """Rolls back what is still open, and runs the hooks.  May be called again."""
        try:
            await call_in_thread(self.blocking_transaction.close)
        finally:
            await self._run_hooks()

    async def _run_hooks(self) -> None:
        tx = self.blocking_transaction
        if self._runs_hooks and tx.hooks.entries and transaction.is_closed(tx):
            await tx.hooks.run_in_task(tx.outcome)

    def after_commit[Function: Hook](self, function: Function) -> Function:
        """As txcoord.Transaction.after_commit.  The function may be a coroutine function."""
        return self.blocking_transaction.after_commit(function)

    def after_rollback[Function: Hook](self, function: Function) -> Function:
        """The same for a rollback."""
        return self.blocking_transaction.after_rollback(function)

    async def _do(self, function: Callable[..., Returned], *arguments: Any, **more: Any) -> Returned:
        """A call before the end: a task that is cancelled interrupts it."""
        return await call_in_thread(function, *arguments, cancel=self.blocking_transaction.cancel, **more)

    async def _take_snapshot(self) -> None:
        """Does the same as Snapshot.take_snapshot, if this is a snapshot."""
        snapshot = self.blocking_transaction
        if not isinstance(snapshot, snapshots.Snapshot):
            return
        for rm, connection in snapshot.request.connections.items():
            await self.enlist(rm, connection)
        while await self._do(snapshot.advance) and snapshot.request.during:
            called = snapshot.request.during()
            if inspect.isawaitable(called):
                await called

    async def execute(self, rm: str, sql: str, params: Sequence[Parameter] = (), *, last: bool = False) -> Result:
        """Runs a statement in the branch at a resource manager."""
        return await self._do(self.blocking_transaction.execute, rm, sql, params, last=last)

    async def execute_list(self, statements: Statements) -> Results:
        """Runs a list of statements, and returns a Result for each.  Another thread reads the statements."""
        return await self._do(self.blocking_transaction.execute_list, statements)

    async def executemany(self, rm: str, sql: str, rows: Iterable[Sequence[Parameter]]) -> int:
        """Runs a statement once for each sequence of parameters, and returns how many rows were changed in all.
        Another thread reads rows."""
        return await self._do(self.blocking_transaction.executemany, rm, sql, rows)

    async def query(self, rm: str, sql: str, params: Sequence[Parameter] = ()) -> AsyncIterator[tuple[Value, ...]]:
        """Runs a query whose result can have any size, and yields its rows: use it with `async for`."""
        query = await self._do(self.blocking_transaction.begin_query, rm, sql, params)
        while (rows := await self._do(self.blocking_transaction.next_rows, query)) is not None:
            for row in rows:
                yield row

    async def copy_in(self, rm: str, sql: str, data: Iterable[Union[bytes, str]]) -> int:
        """Runs PostgreSQL's COPY ... FROM STDIN, and returns how many rows it has loaded.  Another thread reads
        data."""
        return await self._do(self.blocking_transaction.copy_in, rm, sql, data)

    async def call(self, rm: str, name: str, body: Any = None) -> Any:
        """Calls a service, and returns its result."""
        return await self._do(self.blocking_transaction.call, rm, name, body)

    async def savepoint(self, rm: str, name: str) -> None:
        """Sets a savepoint at a resource manager."""
        await self._do(self.blocking_transaction.savepoint, rm, name)

    async def rollback_to(self, rm: str, name: str) -> None:
        """Undoes what was done since the savepoint."""
        await self._do(self.blocking_transaction.rollback_to, rm, name)

    async def release(self, rm: str, name: str) -> None:
        """Forgets a savepoint."""
        await self._do(self.blocking_transaction.release, rm, name)

    async def enlist(self, rm: str, connection: Any) -> None:
        """Makes a connection of asyncpg, psycopg or aiomysql, or of SQLAlchemy on top, the branch at a resource
        manager."""
        try:
            driver = await driver_for(connection)
        except Exception as error:
            await self._do(transaction.note_failure, self.blocking_transaction, error)
            raise
        await self._do(self.blocking_transaction.enlist, rm, driver)

    async def connection(self, rm: str, pool: Any) -> Any:
        """As txcoord.Transaction.connection, with a pool of asyncpg, aiomysql or psycopg, or an AsyncEngine."""
        tx = self.blocking_transaction
        async with self._asking:
            with tx._lending(rm, pool) as owner:
                if rm not in owner.loans:
                    loan = owner.loans[rm] = await take_loan(pool)
                    await call_in_thread(owner._enlist_loan, rm, loan, await driver_for(loan.connection),
                                         cancel=owner.cancel)
                connection = owner.loans[rm].connection
            await tx._begin_use(rm)
        return connection

    async def fail(self, rm: str) -> None:
        """Says that a statement on the enlisted connection has failed, and that the transaction must not commit."""
        await self._do(self.blocking_transaction.fail, rm)

    async def guard(self, lock: Union[Acquisition, str], sequencer: Optional[int] = None) -> None:
        """The transaction commits only if the lock is still held."""
        await self._do(self.blocking_transaction.guard, lock, sequencer)

    async def check_entry(self, name: str, expected: int) -> None:
        """The transaction commits only if the entry has this version, or NO_ENTRY."""
        await self._do(self.blocking_transaction.check_entry, name, expected)

    async def put_entry(self, name: str, data: Data, *, expected: Optional[int] = None,
                        ephemeral: bool = False) -> None:
        """Creates or replaces an entry, if and when the transaction commits."""
        await self._do(self.blocking_transaction.put_entry, name, data, expected=expected, ephemeral=ephemeral)

    async def delete_entry(self, name: str, *, expected: Optional[int] = None) -> None:
        """Deletes an entry, if and when the transaction commits."""
        await self._do(self.blocking_transaction.delete_entry, name, expected=expected)

    async def commit(self, *, wait: Optional[float] = None) -> None:
        """Commits; raises what txcoord.Transaction.commit does."""
        if self._has_statements_at_commit:  # They may wait for a lock, so a cancelled task interrupts them.
            await self._do(self.blocking_transaction.commit, wait=wait)
        else:
            await call_in_thread(self.blocking_transaction.commit, wait=wait)

    async def execute_at_commit(self, statements: Statements) -> Results:
        """Keeps the transaction's last statements for the commit.  Another thread reads the statements."""
        self._has_statements_at_commit = True
        return await self._do(self.blocking_transaction.execute_at_commit, statements)

    @property
    def unapplied(self) -> list[str]:
        """As txcoord.Transaction.unapplied."""
        return self.blocking_transaction.unapplied

    async def rollback(self) -> None:
        """Rolls back."""
        await call_in_thread(self.blocking_transaction.rollback)

    async def set_rollback_only(self, reason: str = "the program has set the transaction to rollback-only") -> None:
        """Makes sure that the transaction never commits."""
        await self._do(self.blocking_transaction.set_rollback_only, reason)

    async def export(self) -> str:
        """Returns the ticket for one call."""
        return await self._do(self.blocking_transaction.export)

    async def reattach(self, receipt: Optional[str]) -> None:
        """Adds the work of a call."""
        await call_in_thread(self.blocking_transaction.reattach, receipt)

    async def drop(self, ticket: str) -> None:
        """Gives up a call that has failed."""
        await call_in_thread(self.blocking_transaction.drop, ticket)


class Part(Transaction):
    """A txcoord.Part; Client.join makes one."""

    blocking_transaction: transaction.Part

    async def __aenter__(self) -> "Part":
        self.blocking_transaction.__enter__()
        return self

    @property
    def receipt(self) -> Optional[str]:
        """As txcoord.Part.receipt."""
        return self.blocking_transaction.receipt

    async def detach(self) -> str:
        """Prepares the work, and returns the receipt."""
        return await call_in_thread(self.blocking_transaction.detach)


@contextlib.asynccontextmanager
async def _snapshot(client: blocking.Client, rms: Sequence[str], options: dict[str, Any]) -> AsyncIterator[Transaction]:
    async with Transaction(blocking.new_snapshot(client, rms, **options)) as tx:
        await tx._take_snapshot()
        yield tx


async def run(client: Client, function: Callable[[Transaction], Awaitable[Returned]], *, tries: int = 10,
              snapshot: Union[Sequence[str], bool] = False, **options: Any) -> Returned:
    """Awaits function with a new transaction, commits it, and returns what the function gave; after an error that may
    go away again from the start, as txcoord.run does it.  With batch=True, the tasks of one event loop share batches.
    """
    retries = blocking.Retries(tries, options, "" if snapshot is False else None)
    async with retries:
        while True:
            tx = Transaction(await begin_try(retries, opened_client(client), snapshot))
            with retries.attempt(tx.blocking_transaction):
                async with tx:
                    await tx._take_snapshot()
                    tx.blocking_transaction.is_in_work = True
                    returned = await function(tx)
                return returned
            await asyncio.sleep(retries.pause)


# --- for the other modules of this package

_openings: weakref.WeakValueDictionary[tuple[Any, str | None], asyncio.Task[blocking.Client]] = \
    weakref.WeakValueDictionary()  # by their event loops and endpoints


async def begin_try(retries: blocking.Retries, client: blocking.Client,
                    snapshot: Union[Sequence[str], bool] = False) -> transaction.Transaction:
    turn = await retries.wait_for_batch(client, TaskCaller()) if retries.wants_batch else None
    return turn or retries.begin(client, snapshot)


async def shared_client(endpoints: str | None) -> blocking.Client:
    """As txcoord.client.shared_client.  The tasks of an event loop wait for one thread."""
    if client := blocking.open_shared_client(endpoints):
        return client
    key = asyncio.get_running_loop(), endpoints
    opening = _openings.get(key)
    if opening is None or opening.done():
        opening = _openings[key] = asyncio.create_task(call_in_thread(blocking.shared_client, endpoints))
    return await asyncio.shield(opening)


def opened_client(client: Client) -> blocking.Client:
    """Returns the blocking client that does the work of this one."""
    if client._client is None:
        raise plain_error(Code.EPROTO, "the client is not open: use it in `async with`, or await open() before")
    return client._client
