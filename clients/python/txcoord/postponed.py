# SPDX-License-Identifier: Apache-2.0
"""The begin of a transaction that the library learns of only when the transaction needs it.

In a burst, thousands of transactions wait for the connections of a pool.  If they had all begun, they would use up the
client's max_transactions, and so fail the few that can work.
"""
import os
import time
from ctypes import byref, c_void_p

from .codes import Code
from .errors import Error, RolledBack
from .native import TxOptions, lib, make_error, plain_error, tx_begin
from .shared_handle import SharedHandle

CROWD = 128  # A client with so many open transactions postpones the begin of further ones.
DEFAULT_TIMEOUT = 60  # the library's, in seconds

_TOO_LATE = ("the transaction's time-out passed while it waited for its first connection: raise the option timeout, or "
             "start fewer transactions at once")


class PostponedBegin:
    """The time-out runs from the creation of this object.  One thread may use it at a time."""

    def __init__(self, shared: SharedHandle, options: TxOptions) -> None:
        self._shared, self._options, self._pid = shared, options, os.getpid()
        self.deadline = time.monotonic() + (options.timeout_ms / 1000 or DEFAULT_TIMEOUT)
        self._failure: Error | None = None
        self.rollback_reason = b""  # of a set_rollback_only that came first

    def begin(self) -> c_void_p:
        """Returns the library's handle.  After a failure it raises RolledBack each time, because the program may have
        ignored the error of a statement."""
        if os.getpid() != self._pid:
            raise plain_error(Code.EFORKED, "the transaction belongs to the parent process")

        left_ms = int((self.deadline - time.monotonic()) * 1000)
        if self._failure is None and left_ms <= 0:
            self._failure = Error(Code.ETIMEDOUT, _TOO_LATE)
        if self._failure is None:
            self._options.timeout_ms = left_ms
            with self._shared.use() as client:
                if handle := c_void_p(tx_begin(client, byref(self._options))):
                    if self.rollback_reason:
                        lib.txc_tx_set_rollback_only(handle, self.rollback_reason)
                    return handle
                self._failure = make_error(lib.txc_last_error())
        raise RolledBack(Code.ROLLED_BACK, self._failure.text, retryable=self._failure.retryable,
                         cause=self._failure.code)
