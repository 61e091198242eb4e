# SPDX-License-Identifier: Apache-2.0
"""Entries, watches and locks (txcoord/txc_kv.h).  doc/guide/locks.md says what is guaranteed."""
from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import functools
import operator
from collections.abc import Callable, Iterable
from ctypes import POINTER, byref, c_void_p
from types import TracebackType
from typing import TYPE_CHECKING, Optional, Protocol, Union

from .codes import Code, LockState
from .errors import Error, Forgotten
from .native import (ANY_VERSION, EPHEMERAL, FOREVER, SHARED, EntryInfo, EntriesInfo, encode, lib, make_error,
                     milliseconds, text, this_thread)
from .uninterrupted import PerProcess, RLock, brief, finalize, interruptible, uninterrupted

if TYPE_CHECKING:
    from .client import Client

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


def check(code: int) -> None:
    """Raises the error of the library's last call in this thread."""
    if code != Code.OK:
        raise make_error(lib.txc_last_error())


class Wait:
    """One call of a client that may wait without limit.  An interrupt ends it, and so does cancel.

    Lock.release first marks its lock, then cancels the lock's calls, and then frees the handle.  A call first registers
    itself, and then reads the mark.  So no call uses a handle that was freed.
    """

    def __init__(self, client: "Client", lock: Optional["Lock"] = None) -> None:
        self.lock = lock  # which the call uses
        self._client = client
        self._canceled = False
        self._running = RLock()  # held from before the call registers itself until it has ended
        self._thread = 0  # which is in the library's function
        self._thread_stays = RLock()  # held by cancel, which must not interrupt the next call of that thread

    @interruptible
    def run(self, function: Callable[..., int], *arguments: object) -> None:
        """Calls function with the client's handle and the arguments, and raises its error."""
        with self._running, self._client._use(self) as handle:
            self._thread = this_thread()
            try:
                code = Code.ECANCELED if self._canceled else function(handle, *arguments)
            finally:
                with self._thread_stays:
                    self._thread = 0
            if code != Code.OK:
                self._client._check_open()
            if code == Code.ECANCELED:
                raise Error(Code.ECANCELED, "the call was interrupted")
            check(code)

    def cancel(self) -> None:
        """Returns when the library's function has returned, or will not be called."""
        self._canceled = True
        while True:
            with self._thread_stays:
                if self._thread:
                    lib.txc_client_interrupt(self._client._handle, self._thread)
            if self._running.acquire(timeout=0.01):  # otherwise again: the call may not have begun to wait
                self._running.release()
                return


class Watch:
    """An endless iterator; Client.watch makes one.  Each step waits, and gives Entries: the latest state of each entry
    that has changed since the step before, in the order of their versions.

    After an error it can be used again, and no change is lost.  The exception is Forgotten: then the next step gives
    all entries.
    """

    def __init__(self, client: "Client", prefix: str, after: int, timeout: Optional[float]) -> None:
        self._client = client
        self._prefix, self._wait_ms = encode(prefix, "prefix"), _wait_ms(timeout)
        self.position = number(after, "after")  # the changes up to here were given

    def __iter__(self) -> "Watch":
        return self

    def __next__(self) -> Entries:
        return self._advance(self._read(Wait(self._client)))

    def _read(self, wait: Wait) -> Optional[Entries]:
        """Does not change the position, because an interrupted caller does not get the answer.

        None: it is forgotten.
        """
        entries = POINTER(EntriesInfo)()
        try:
            wait.run(lib.txc_entry_watch, self._prefix, self.position, self._wait_ms, byref(entries))
            return Entries(map(read_entry, entries.contents.items[:entries.contents.count]), entries.contents.position)
        except Error as error:
            if error.code != Code.FORGOTTEN:
                raise
            return None
        finally:
            lib.txc_entries_destroy(byref(entries))

    def _advance(self, entries: Optional[Entries]) -> Entries:
        if entries is None:
            self.position = 0
            raise Forgotten(Code.FORGOTTEN,
                            f"{text(self._prefix)}: deletions may have been missed: read all entries again")
        self.position = entries.position
        return entries


class Acquisition(Protocol):
    """A Lock of txcoord or of txcoord.aio."""

    name: str
    sequencer: int


class Lock:
    """One acquisition of a lock; Client.lock makes one.

    As a context manager it is released at the end of the block.  That raises LockLost if the lock was lost before,
    unless another exception leaves the block.  A lock that is collected as garbage is released.  Any thread can use it.
    """

    def __init__(self, client: "Client", name: str) -> None:
        self._client = client
        self._handle = c_void_p()
        self._handles = [self._handle]  # the one thread that takes it from here frees it
        self._released = False
        self._marking = PerProcess(RLock)  # held while state uses the handle, and while _released is set
        self.name = name
        self.sequencer = 0  # every later acquisition has a higher one

    def _acquire(self, wait: Wait, shared: bool, timeout: Optional[float]) -> None:
        name, wait_ms = encode(self.name, "name"), _wait_ms(timeout)
        try:
            wait.run(lib.txc_lock_acquire, name, SHARED if shared else 0, wait_ms, byref(self._handle))
            self.sequencer = lib.txc_lock_sequencer(self._handle)
        except BaseException:
            self._drop()  # it may have been granted at the moment of an interrupt
            raise

    def __repr__(self) -> str:
        return f"<txcoord.Lock {self.name} {self.sequencer}>"

    def __enter__(self) -> "Lock":
        return self

    @uninterrupted
    def __exit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                 traceback: Optional[TracebackType]) -> None:
        if kind is None:
            self.release()
        else:
            self._drop()

    def __del__(self) -> None:
        if getattr(self, "_handle", None):
            finalize(functools.partial(lib.txc_lock_release, byref(self._handle)))

    @property
    @brief
    def state(self) -> LockState:
        """The state at this moment; costs no message.

        LOST also after release, after Client.close, and in a forked child.
        """
        with self._marking.get():
            return LockState.LOST if self._released or self._client._closed \
                else LockState(lib.txc_lock_state(self._handle))

    def wait(self, seen: LockState = LockState.HELD, *, timeout: Optional[float] = None) -> LockState:
        """Waits until the state differs from seen or is LOST, for timeout seconds at most.  Returns the state."""
        return self._await(Wait(self._client, self), seen, timeout)

    def _await(self, wait: Wait, seen: LockState, timeout: Optional[float]) -> LockState:
        seen, wait_ms = LockState(seen), _wait_ms(timeout)

        def call(_client: c_void_p) -> int:
            if not self._released:
                lib.txc_lock_await(self._handle, seen, wait_ms)
            return Code.OK

        try:
            wait.run(call)
        except Error:
            if not self._client._closed and not self._released:  # both cancel the wait, and the state is LOST then
                raise
        return self.state

    @uninterrupted
    def release(self) -> None:
        """Releases the lock; raises LockLost if it was lost before.  After ETIMEDOUT the library goes on trying.  May
        be called again.  In a forked child it does nothing to the parent's lock."""
        with self._marking.get():
            self._released = True
        for wait in self._client._waits.copy():
            if wait.lock is self:
                wait.cancel()
        try:
            handle = self._handles.pop()
        except IndexError:
            return
        check(lib.txc_lock_release(byref(handle)))

    @uninterrupted
    def _drop(self) -> None:
        """Releases the lock, and raises no error of the library."""
        with contextlib.suppress(Error):
            self.release()
