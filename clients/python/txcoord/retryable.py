# SPDX-License-Identifier: Apache-2.0
"""Decides whether another try of a transaction may succeed."""
from ctypes import byref

from .codes import Code
from .errors import Error, has_no_server, is_driver_error, server_number, sqlstate_of, with_causes
from .native import ErrorInfo, lib

MARK = "_txcoord_retryable"  # the attribute of an error that Transaction.mark sets


def is_retryable(error: BaseException) -> bool:
    """Whether the transaction whose block the error has left, run again from its start, may succeed.  The error is one
    of this package, or of the driver of an enlisted connection, or raised from such a one: by SQLAlchemy, Django, the
    application.  Never true where the transaction may have been committed."""
    state, native, said = "", 0, ""
    for one in with_causes(error):
        if hasattr(one, MARK):
            return bool(getattr(one, MARK))
        if isinstance(one, Error):
            return one.retryable
        # SQLAlchemy sets connection_invalidated if it has found the connection lost.
        if has_no_server(one) or getattr(one, "connection_invalidated", False):
            return True
        state = state or sqlstate_of(one)
        if is_driver_error(one):  # others' numbers are not a server's
            native = native or server_number(one)
        if is_driver_error(one) or state:  # asyncpg's have no class Error
            said = str(one)
    info = ErrorInfo(Code.ERM, native, state.encode(), b"", said.encode(errors="replace"))
    return bool(lib.txc_error_is_retryable(byref(info)))
