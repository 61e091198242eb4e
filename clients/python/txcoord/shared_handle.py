# SPDX-License-Identifier: Apache-2.0
"""The C library's handle of a client, and the calls that use it.  Only the modules of this package use these."""
import contextlib
import weakref
from collections.abc import Callable, Iterator
from ctypes import byref, c_void_p
from typing import Any, Optional

from .batcher import Batcher
from .codes import Code
from .errors import Error
from .native import ClientOptions, TxOptions, client_new, lib, make_error, plain_error, text, this_thread, tx_begin
from .uninterrupted import PerProcess, RLock, finalize, interruptible, uninterrupted


def check(code: int) -> None:
    """Raises the error of the library's last call in this thread."""
    if code != Code.OK:
        raise make_error(lib.txc_last_error())


class SharedHandle:
    """The txc_client_t that a Client shares with its transactions, locks and watches.  It is freed when the client is
    closed, and nothing uses it any more.

    A call first registers itself, and then checks that the client is open.  Client.close does it in the opposite order.
    So the handle is never freed during a call.  No lock is needed, which matters because the garbage collector calls
    `leave` at any moment.
    """

    def __init__(self, endpoints: bytes | None, options: ClientOptions) -> None:
        self.transactions: dict[int, weakref.ref[Any]] = {}  # those that are not closed, by their id()
        self.is_closed = False
        self._cluster = ""
        self._calls: PerProcess[set[Wait]] = PerProcess(set)
        self.batcher = PerProcess(Batcher)
        self._open_session(endpoints, options)

    @uninterrupted
    def _open_session(self, endpoints: bytes | None, options: ClientOptions) -> None:
        self.handle = c_void_p(client_new(endpoints, byref(options)))
        if not self.handle.value:
            raise make_error(lib.txc_last_error())
        self._handles = [self.handle]  # the thread that takes the handle from here frees it

    def __del__(self) -> None:
        if getattr(self, "_handles", None):
            self.is_closed = True
            finalize(self.free_if_unused)

    @property
    def waits(self) -> set[Wait]:
        """The calls of this process that use the handle."""
        return self._calls.get()

    def check_open(self) -> None:
        if self.is_closed:
            raise plain_error(Code.EPROTO, "the client is closed")

    @contextlib.contextmanager
    def use(self, wait: Optional[Wait] = None) -> Iterator[c_void_p]:
        """Gives the handle to one call.  wait: the call, if Client.close can end it early."""
        wait = wait or Wait(self)
        self.waits.add(wait)
        try:
            self.check_open()
            yield self.handle
        finally:
            self.waits.discard(wait)
            self.free_if_unused()

    @uninterrupted
    def cluster(self) -> str:
        """Returns the id of the coordinator's cluster, with which each gtrid begins.  "": the client is closed."""
        if not self._cluster and not self.is_closed:
            with self.use() as client:
                transaction = c_void_p(tx_begin(client, byref(TxOptions(parent=b""))))
                if not transaction.value:
                    raise make_error(lib.txc_last_error())
                self._cluster = text(lib.txc_tx_gtrid(transaction)).partition(".")[0]
                lib.txc_tx_destroy(byref(transaction))
        return self._cluster

    def free_if_unused(self) -> None:
        if not self.is_closed or self.waits or self.transactions:
            return
        try:
            handle = self._handles.pop()
        except IndexError:
            return
        lib.txc_client_destroy(byref(handle))

    def add(self, transaction: object) -> None:
        """Notes a transaction that the client must close before its handle is freed."""
        self.transactions[id(transaction)] = weakref.ref(transaction)

    def leave(self, transaction: object) -> None:
        """Notes that a transaction of this client is closed.  May be called again."""
        self.transactions.pop(id(transaction), None)
        self.free_if_unused()


class Wait:
    """One call of a client that may wait without limit.  An interrupt ends it, and so does cancel.

    Lock.release first marks its lock, then cancels the lock's calls, and then frees the handle.  A call first registers
    itself, and then reads the mark.  So no call uses a handle that was freed.
    """

    def __init__(self, shared: SharedHandle, lock: object = None) -> None:
        self.lock = lock  # the Lock that the call uses, or None
        self._shared = shared
        self._canceled = False
        self._running = RLock()  # held from before the call registers itself until it has ended
        self._thread = 0  # which is in the library's function
        self._thread_stays = RLock()  # held by cancel, which must not interrupt the next call of that thread

    @interruptible
    def run(self, function: Callable[..., int], *arguments: object) -> None:
        """Calls function with the client's handle and the arguments, and raises its error."""
        with self._running, self._shared.use(self) as handle:
            self._thread = this_thread()
            try:
                code = Code.ECANCELED if self._canceled else function(handle, *arguments)
            finally:
                with self._thread_stays:
                    self._thread = 0
            if code != Code.OK:
                self._shared.check_open()
            if code == Code.ECANCELED:
                raise Error(Code.ECANCELED, "the call was interrupted")
            check(code)

    def cancel(self) -> None:
        """Returns when the library's function has returned, or will not be called."""
        self._canceled = True
        while True:
            with self._thread_stays:
                if self._thread:
                    lib.txc_client_interrupt(self._shared.handle, self._thread)
            if self._running.acquire(timeout=0.01):  # otherwise again: the call may not have begun to wait
                self._running.release()
                return
