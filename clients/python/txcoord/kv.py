# SPDX-License-Identifier: Apache-2.0
"""Entries, watches and locks (txcoord/txc_kv.h).  doc/guide/locks.md says what is guaranteed."""
import contextlib
import ctypes
import dataclasses
import functools
import operator
from collections.abc import Iterable
from ctypes import POINTER, byref, c_void_p
from types import TracebackType
from typing import Optional, Protocol, Union

from .codes import Code, LockState
from .errors import Error, Forgotten
from .lock_blocks import LockBlock, State, lock_blocks
from .native import (ANY_VERSION, CACHED, EPHEMERAL, FOREVER, SHARED, EntryInfo, EntriesInfo, encode, lib,
                     milliseconds, text)
from .shared_handle import SharedHandle, Wait, check
from .uninterrupted import PerProcess, RLock, brief, finalize, leaves_block, uninterrupted

NO_ENTRY = 0  # as the expected version: the entry must not exist
Data = Union[str, bytes, bytearray, memoryview]


@dataclasses.dataclass(frozen=True)
class Entry:
    """An entry, as it was read."""

    name: str
    data: bytes
    version: int  # of its last change
    position: int = dataclasses.field(compare=False)  # at which it was read: a watch can continue there
    ephemeral: bool
    deleted: bool  # only a watch gives such an entry

    @property
    def text(self) -> str:
        """The data, decoded as UTF-8."""
        return self.data.decode()


class Entries(list[Entry]):
    """Entries that were read at one moment.  A watch can continue at the position."""

    def __init__(self, entries: Iterable[Entry], position: int) -> None:
        super().__init__(entries)
        self.position = position


def read_entry(info: EntryInfo) -> Entry:
    return Entry(text(info.name), ctypes.string_at(info.data, info.size), info.version, info.position,
                 bool(info.ephemeral), bool(info.deleted))


# --- arguments and results


def number(value: int, what: str) -> int:
    """A version, a position or a sequencer.  ctypes would turn -1 into "any version"."""
    if not 0 <= operator.index(value) < 1 << 63:
        raise ValueError(f"{what} is to be at least 0 and below 2**63")
    return value


def expected_version(expected: Optional[int]) -> int:
    return ANY_VERSION if expected is None else number(expected, "expected")


def put_arguments(name: str, data: Data, expected: Optional[int],
                  ephemeral: bool) -> tuple[bytes, bytes, int, int, int]:
    if not isinstance(data, (str, bytes, bytearray, memoryview)):  # bytes(5) would be five zeros
        raise TypeError(f"data is to be a str or bytes, not {type(data).__name__}")
    raw = data.encode() if isinstance(data, str) else bytes(data)
    return encode(name, "name"), raw, len(raw), expected_version(expected), EPHEMERAL if ephemeral else 0


def _wait_ms(timeout: Optional[float]) -> int:
    return FOREVER if timeout is None else 0 if timeout == 0 else milliseconds(timeout, "timeout")


def get_entry(wait: Wait, name: str, cached: bool) -> Entry:
    """Does the work of Client.get_entry, in a call that another thread can cancel."""
    entry = POINTER(EntryInfo)()
    try:
        wait.run(lib.txc_entry_get, encode(name, "name"), CACHED if cached else 0, byref(entry))
        return read_entry(entry.contents)
    finally:
        lib.txc_entry_destroy(byref(entry))


class Watch:
    """An endless iterator; Client.watch makes one.  Each step waits, and gives Entries: the latest state of each entry
    that has changed since the step before, in the order of their versions.

    After an error it can be used again, and no change is lost.  The exception is Forgotten: then the next step gives
    all entries.
    """

    def __init__(self, shared: SharedHandle, prefix: str, after: int, timeout: Optional[float]) -> None:
        self._shared = shared
        self._prefix, self._wait_ms = encode(prefix, "prefix"), _wait_ms(timeout)
        self.position = number(after, "after")  # the changes up to here were given

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Entries:
        return move_on(self, read_changes(self, Wait(self._shared)))


class Acquisition(Protocol):
    """A Lock of txcoord or of txcoord.aio."""

    name: str
    sequencer: int


class Lock:
    """One acquisition of a lock; Client.lock makes one.

    As a context manager it guards each transaction that begins inside of the block, in the same thread or task, and is
    released at the end of the block.  That raises LockLost if the lock was lost before, unless another exception leaves
    the block.  A lock that is collected as garbage is released.  Any thread can use it.

    A thread with the caller's context, as from asyncio.to_thread, is inside of the block.  A task that was made in the
    block is guarded until the block ends; if an exception ends it, the task's transactions go on raising LockLost.  A
    GlobalSession is guarded if it commits inside of the block.  A guarded transaction cannot use three-phase commit, a
    batch or a lock of another cluster.  A snapshot has no guard.
    """

    def __init__(self, shared: SharedHandle, name: str) -> None:
        self._shared = shared
        self._handle = c_void_p()
        self._handles = [self._handle]  # the one thread that takes it from here frees it
        self._released = False
        self._marking = PerProcess(RLock)  # held while state uses the handle, and while _released is set
        self._blocks: list[LockBlock] = []
        self.name = name
        self.sequencer = 0  # every later acquisition has a higher one

    def __repr__(self) -> str:
        return f"<txcoord.Lock {self.name} {self.sequencer}>"

    def __enter__(self) -> "Lock":
        self._blocks.append(LockBlock(self._shared, self.name, self.sequencer))
        return self

    def _leave_context(self) -> None:
        for block in self._blocks:
            block.leave()

    @leaves_block
    def __exit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                 traceback: Optional[TracebackType]) -> None:
        if kind is None:
            self._release()
            self._end_blocks(State.BROKEN_OFF)
        else:
            release_quietly(self)

    def _end_blocks(self, state: State) -> None:
        for block in self._blocks:
            if block.state is state:
                block.state = State.ENDED

    def __del__(self) -> None:
        if getattr(self, "_handle", None):
            self._end_blocks(State.OPEN)  # An interrupt has skipped __exit__.
            finalize(functools.partial(lib.txc_lock_release, byref(self._handle)))

    @property
    @brief
    def state(self) -> LockState:
        """The state at this moment; costs no message.

        LOST also after release, after Client.close, and in a forked child.
        """
        with self._marking.get():
            return LockState.LOST if self._released or self._shared.is_closed \
                else LockState(lib.txc_lock_state(self._handle))

    def wait(self, seen: LockState = LockState.HELD, *, timeout: Optional[float] = None) -> LockState:
        """Waits until the state differs from seen or is LOST, for timeout seconds at most.  Returns the state."""
        return await_change(self, Wait(self._shared, self), seen, timeout)

    def release(self) -> None:
        """Releases the lock; raises LockLost if it was lost before.  After ETIMEDOUT the library goes on trying.  May
        be called again.  In a forked child it does nothing to the parent's lock.

        Inside of the lock's block, it also ends the guard of later transactions.  From another thread it does not,
        because the block still relies on the lock."""
        leave_own_blocks(self)
        self._release()

    @uninterrupted
    def _release(self) -> None:
        with self._marking.get():
            self._released = True
        for wait in self._shared.waits.copy():
            if wait.lock is self:
                wait.cancel()
        try:
            handle = self._handles.pop()
        except IndexError:
            return
        check(lib.txc_lock_release(byref(handle)))


# --- for the other modules of this package


def leave_own_blocks(lock: Lock) -> None:
    """Ends the lock's blocks that are around the caller."""
    for block in lock_blocks():
        if block in lock._blocks:
            block.state = State.ENDED


def read_changes(watch: Watch, wait: Wait) -> Optional[Entries]:
    """Does not change the position, because an interrupted caller does not get the answer.

    None: it is forgotten.
    """
    entries = POINTER(EntriesInfo)()
    try:
        wait.run(lib.txc_entry_watch, watch._prefix, watch.position, watch._wait_ms, byref(entries))
        return Entries(map(read_entry, entries.contents.items[:entries.contents.count]), entries.contents.position)
    except Error as error:
        if error.code != Code.FORGOTTEN:
            raise
        return None
    finally:
        lib.txc_entries_destroy(byref(entries))


def move_on(watch: Watch, entries: Optional[Entries]) -> Entries:
    """Moves the position behind the entries that read_changes has returned, and returns them."""
    if entries is None:
        watch.position = 0
        raise Forgotten(Code.FORGOTTEN,
                        f"{text(watch._prefix)}: deletions may have been missed: read all entries again")
    watch.position = entries.position
    return entries


def acquire_with(lock: Lock, wait: Wait, shared: bool, timeout: Optional[float]) -> None:
    """Does the work of Client.lock, in a call that another thread can cancel."""
    name, wait_ms = encode(lock.name, "name"), _wait_ms(timeout)
    try:
        wait.run(lib.txc_lock_acquire, name, SHARED if shared else 0, wait_ms, byref(lock._handle))
        lock.sequencer = lib.txc_lock_sequencer(lock._handle)
    except BaseException:
        release_quietly(lock)  # it may have been granted at the moment of an interrupt
        raise


def await_change(lock: Lock, wait: Wait, seen: LockState, timeout: Optional[float]) -> LockState:
    """Does the work of Lock.wait, in a call that another thread can cancel."""
    seen, wait_ms = LockState(seen), _wait_ms(timeout)

    def call(_client: c_void_p) -> int:
        if not lock._released:
            lib.txc_lock_await(lock._handle, seen, wait_ms)
        return Code.OK

    try:
        wait.run(call)
    except Error:
        if not lock._shared.is_closed and not lock._released:  # both cancel the wait, and the state is LOST then
            raise
    return lock.state


@uninterrupted
def release_quietly(lock: Lock) -> None:
    """Releases the lock, and raises no error of the library."""
    with contextlib.suppress(Error):
        lock._release()


def is_freed(lock: Lock) -> bool:
    """True once the handle of the lock is freed."""
    return not lock._handles
