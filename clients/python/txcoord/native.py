# SPDX-License-Identifier: Apache-2.0
"""libtxcoord's C API (txcoord/txcoord.h) as ctypes sees it.  Nothing else here touches a pointer's type."""
import ctypes
import ctypes.util
import enum
import os
from collections.abc import Callable
from ctypes import (POINTER, byref, c_char, c_char_p, c_int, c_int64, c_size_t, c_uint, c_uint32, c_uint64, c_ulong,
                    c_void_p)
from typing import Any, Optional

from .codes import Code
from .errors import Error, error_class

SONAME = "libtxcoord.so.3"
SQL_VALUES, SQL_VALUE_SIZE = 8, 96
ANY_VERSION, FOREVER = (1 << 64) - 1, (1 << 32) - 1
DEFAULT_WAIT = FOREVER - 1
CACHED, EPHEMERAL, SHARED = 1, 2, 4
_SHUT_RDWR = 2


class ClientOptions(ctypes.Structure):
    _fields_ = [("connect_timeout_ms", c_uint32), ("max_transactions", c_uint32), ("key", c_char_p),
                ("keyring", c_char_p), ("request_timeout_ms", c_uint32), ("whole_results", c_int)]


class TxOptions(ctypes.Structure):
    _fields_ = [("timeout_ms", c_uint32), ("isolation", c_int), ("commit_return", c_int), ("mode", c_int),
                ("recorded", c_int), ("name", c_char_p), ("traceparent", c_char_p), ("refuse_commit", c_int),
                ("batch", c_int), ("nonblocking", c_int), ("grace_ms", c_uint32), ("tries", c_uint32),
                ("parallel", c_int), ("read_only", c_int), ("independent_calls", c_int),
                ("after_try", c_void_p), ("parent", c_char_p)]


class SnapshotOptions(ctypes.Structure):
    _fields_ = [("wait_ms", c_uint32), ("pause_ms", c_uint32), ("during", c_int), ("positions", c_int)]


class Server(enum.IntEnum):
    """txc_server_t"""
    POSTGRESQL, MARIADB, MYSQL = range(1, 4)


class Type(enum.IntEnum):
    """txcoord/txc_types.h"""
    TEXT, INTEGER, DECIMAL, DOUBLE, BOOLEAN, BYTES, DATE, TIME, DATETIME, JSON, ARRAY = range(11)


class Param(ctypes.Structure):
    _fields_ = [("value", c_char_p), ("size", c_size_t), ("type", c_int), ("number", c_char * 32)]


ROWS = 1 << 62  # TXC_ROWS (0)
LAST_STATEMENT = 1


class StatementInfo(ctypes.Structure):
    _fields_ = [("rm", c_char_p), ("sql", c_char_p), ("n_params", c_int), ("params", POINTER(Param)), ("rows", c_int64),
                ("flags", c_uint64)]


class ErrorInfo(ctypes.Structure):
    _fields_ = [("code", c_int), ("native", c_int), ("sqlstate", c_char_p), ("rm", c_char_p), ("text", c_char_p),
                ("gtrid", c_char_p), ("constraint", c_char_p)]


class Report(ctypes.Structure):
    _fields_ = [("outcome", c_int), ("may_be_committed", c_int), ("may_retry", c_int), ("failed_statement", c_int),
                ("work_result", c_int), ("error", ErrorInfo), ("discard", POINTER(c_char_p)),
                ("unapplied", POINTER(c_char_p))]


class Timings(ctypes.Structure):
    _fields_ = [("waiting_ms", c_uint32), ("has_phases", c_int), ("prepare_ms", c_uint32), ("decision_ms", c_uint32),
                ("commit_ms", c_uint32), ("slowest_rm", c_char_p)]


class SqlReply(ctypes.Structure):
    _fields_ = [("lost", c_int), ("native", c_int), ("sqlstate", c_char * 8), ("tag", c_char * 64),
                ("text", c_char * 256),
                ("warned", c_int), ("n_values", c_int), ("values", (c_char * SQL_VALUE_SIZE) * SQL_VALUES)]


class EntryInfo(ctypes.Structure):
    _fields_ = [("name", c_char_p), ("data", c_void_p), ("size", c_size_t), ("version", c_uint64),
                ("position", c_uint64), ("ephemeral", c_int), ("deleted", c_int)]


class EntriesInfo(ctypes.Structure):
    _fields_ = [("items", POINTER(EntryInfo)), ("count", c_size_t), ("position", c_uint64)]


class ConnectionInfo(ctypes.Structure):
    _fields_ = [("dialect", c_int), ("in_transaction", c_int), ("isolation", c_int), ("read_only", c_int),
                ("deferrable", c_int), ("pipelines", c_int), ("session", c_uint64), ("is_writable", c_int),
                ("is_unwatched", c_int)]


class Step(ctypes.Structure):
    _fields_ = [("reply", SqlReply), ("phase", c_int), ("is_last", c_int), ("needs_autocommit", c_int),
                ("n_sqls", c_int),
                ("call", c_int), ("flags", c_int), ("format_id", c_int), ("gtrid", c_char_p), ("bqual", c_char_p),
                ("sqls", POINTER(c_char_p)), ("rm", c_char_p), ("next", c_void_p), ("is_pipeline", c_int)]


class BatchCountsInfo(ctypes.Structure):
    _fields_ = [("batches", c_uint64), ("calls", c_uint64), ("largest", c_uint64), ("repeated", c_uint64)]


# name: result, arguments
_PUT = (c_void_p, c_char_p, c_char_p, c_size_t, c_uint64, c_uint)
_FUNCTIONS: dict[str, tuple[Any, tuple[Any, ...]]] = {
    "txc_strerror": (c_char_p, (c_int,)),
    "txc_code_name": (c_char_p, (c_int,)),
    "txc_client_new_sized": (c_void_p, (c_char_p, POINTER(ClientOptions), c_size_t)),
    "txc_client_destroy": (None, (POINTER(c_void_p),)),
    "txc_client_batch_counts": (BatchCountsInfo, (c_void_p,)),
    "txc_last_error": (ErrorInfo, ()),
    "txc_error_is_retryable": (c_int, (POINTER(ErrorInfo),)),
    "txc_tx_begin_sized": (c_void_p, (c_void_p, POINTER(TxOptions), c_size_t)),
    "txc_tx_destroy": (None, (POINTER(c_void_p),)),
    "txc_tx_gtrid": (c_char_p, (c_void_p,)),
    "txc_tx_error": (ErrorInfo, (c_void_p,)),
    "txc_tx_exec_list_sized": (c_int, (c_void_p, c_int, POINTER(StatementInfo), POINTER(c_void_p), c_size_t)),
    "txc_tx_exec_at_commit_sized": (c_int, (c_void_p, c_int, POINTER(StatementInfo), c_size_t)),
    "txc_tx_query": (c_int, (c_void_p, c_char_p, c_char_p, c_int, c_void_p, POINTER(c_void_p))),
    "txc_tx_fetch": (c_int, (c_void_p, POINTER(c_void_p))),
    "txc_tx_copy_data": (c_int, (c_void_p, c_char_p, c_char_p, c_size_t)),
    "txc_tx_copy_end": (c_int, (c_void_p, c_char_p, POINTER(c_void_p))),
    "txc_tx_take_result": (c_void_p, (c_void_p, c_int)),
    "txc_tx_report": (POINTER(Report), (c_void_p,)),
    "txc_tx_timings": (POINTER(Timings), (c_void_p,)),
    "txc_tx_snapshot_sized": (c_int, (c_void_p, c_char_p, POINTER(SnapshotOptions), c_size_t)),
    "txc_tx_snapshot_rm": (c_char_p, (c_void_p, c_int)),
    "txc_tx_snapshot_sql": (POINTER(c_char_p), (c_void_p, c_char_p, c_int)),
    "txc_tx_savepoint": (c_int, (c_void_p, c_char_p, c_char_p)),
    "txc_tx_rollback_to_savepoint": (c_int, (c_void_p, c_char_p, c_char_p)),
    "txc_tx_release_savepoint": (c_int, (c_void_p, c_char_p, c_char_p)),
    "txc_tx_commit_start": (c_int, (c_void_p, c_uint32)),
    "txc_tx_rollback_start": (c_int, (c_void_p,)),
    "txc_tx_set_rollback_only": (c_int, (c_void_p, c_char_p)),
    "txc_tx_set_commit_return": (c_int, (c_void_p, c_int)),
    "txc_tx_explain": (None, (c_void_p, POINTER(ErrorInfo))),
    "txc_tx_cancel": (c_int, (c_void_p,)),
    "txc_client_outcome": (c_int, (c_void_p, c_char_p, c_uint32)),
    "txc_client_call_outcome": (c_int, (c_void_p, c_char_p)),
    "txc_tx_export": (c_int, (c_void_p, POINTER(c_void_p))),
    "txc_tx_join_sized": (c_void_p, (c_void_p, c_char_p, POINTER(TxOptions), c_size_t)),
    "txc_tx_detach_start": (c_int, (c_void_p,)),
    "txc_tx_detach": (c_int, (c_void_p, POINTER(c_void_p))),
    "txc_tx_reattach": (c_int, (c_void_p, c_char_p)),
    "txc_tx_drop": (c_int, (c_void_p, c_char_p)),
    "txc_tx_begin_request": (c_int, (c_void_p, c_char_p, c_char_p, c_char_p, c_size_t, c_char_p, c_char_p, c_char_p,
                                     POINTER(c_void_p))),
    "txc_tx_take_response": (c_int, (c_void_p, c_char_p, c_int, c_char_p)),
    "txc_tx_respond": (c_int, (c_void_p, c_char_p, c_int, POINTER(ErrorInfo))),
    "txc_response_status": (c_int, (c_int, c_int)),
    "txc_tx_check_savepoints": (c_int, (c_void_p, c_char_p, c_char_p)),
    "txc_retry_pause_ms": (c_int, (c_uint32, c_uint32)),
    "txc_tx_forbid_writes": (c_int, (c_void_p, c_char_p)),
    "txc_tx_is_rollback_only": (c_int, (c_void_p,)),
    "txc_tx_isolation": (c_int, (c_void_p,)),
    "txc_tx_enlist_start_sized": (c_int, (c_void_p, c_char_p, POINTER(ConnectionInfo), c_size_t)),
    "txc_tx_step_wait": (c_int, (c_void_p, POINTER(c_void_p))),
    "txc_sql_ending_command": (c_char_p, (c_char_p, c_int)),
    "txc_tx_must_discard": (c_int, (c_void_p, c_char_p)),
    "txc_tx_has_ended": (c_int, (c_void_p,)),
    "txc_tx_enlist_failed": (c_int, (c_void_p, c_char_p, POINTER(ErrorInfo))),
    "txc_result_destroy": (None, (POINTER(c_void_p),)),
    "txc_result_rows": (c_int, (c_void_p,)),
    "txc_result_columns": (c_int, (c_void_p,)),
    "txc_result_affected": (c_int64, (c_void_p,)),
    "txc_result_insert_id": (c_uint64, (c_void_p,)),
    "txc_result_name": (c_char_p, (c_void_p, c_int)),
    "txc_result_type": (c_char_p, (c_void_p, c_int)),
    "txc_result_kind": (c_int, (c_void_p, c_int)),
    "txc_result_values": (c_void_p, (c_void_p, POINTER(c_void_p))),
    "txc_result_strings": (c_int, (c_void_p, c_void_p)),
    "txc_result_tag": (c_char_p, (c_void_p,)),
    "txc_entry_get": (c_int, (c_void_p, c_char_p, c_uint, POINTER(POINTER(EntryInfo)))),
    "txc_entry_destroy": (None, (POINTER(POINTER(EntryInfo)),)),
    "txc_entry_put": (c_int, (*_PUT, POINTER(c_uint64))),
    "txc_entry_delete": (c_int, (c_void_p, c_char_p, c_uint64)),
    "txc_entry_watch": (c_int, (c_void_p, c_char_p, c_uint64, c_uint32, POINTER(POINTER(EntriesInfo)))),
    "txc_entries_destroy": (None, (POINTER(POINTER(EntriesInfo)),)),
    "txc_lock_acquire": (c_int, (c_void_p, c_char_p, c_uint, c_uint32, POINTER(c_void_p))),
    "txc_lock_release": (c_int, (POINTER(c_void_p),)),
    "txc_lock_sequencer": (c_uint64, (c_void_p,)),
    "txc_lock_state": (c_int, (c_void_p,)),
    "txc_lock_await": (c_int, (c_void_p, c_int, c_uint32)),
    "txc_client_interrupt": (None, (c_void_p, c_ulong)),
    "txc_tx_guard": (c_int, (c_void_p, c_char_p, c_uint64)),
    "txc_tx_check_entry": (c_int, (c_void_p, c_char_p, c_uint64)),
    "txc_tx_put_entry": (c_int, _PUT),
    "txc_tx_delete_entry": (c_int, (c_void_p, c_char_p, c_uint64)),
}
# These never wait.  They keep the interpreter's lock, because their caller holds a lock that all threads need.
_QUICK_FUNCTIONS: dict[str, tuple[Any, tuple[Any, ...]]] = {
    "txc_batcher_new": (c_void_p, ()),
    "txc_batcher_destroy": (None, (POINTER(c_void_p),)),
    "txc_batcher_step": (c_int, (c_void_p, c_int, c_uint64, c_char_p, c_uint64)),
    "txc_batcher_orders": (POINTER(c_uint64), (c_void_p,)),  # three numbers for each order
    "txc_batcher_wake_ms": (c_uint64, (c_void_p,)),
    "txc_batcher_counts": (BatchCountsInfo, (c_void_p,)),
}


def _load(kind: type[ctypes.CDLL], functions: dict[str, tuple[Any, tuple[Any, ...]]]) -> ctypes.CDLL:
    in_wheel = os.path.join(os.path.dirname(__file__), "lib", SONAME)
    name = os.environ.get("TXCOORD_LIBRARY") or (in_wheel if os.path.exists(in_wheel) else SONAME)
    try:
        library = kind(name)
    except OSError as failure:
        raise ImportError(f"cannot load {name}: {failure}; let TXCOORD_LIBRARY name the file, or run "
                          '"pip install ./clients/python" in a checkout, without TXCOORD_SYSTEM.  '
                          "txcoord supports Linux with 64 bits") from failure
    for function, (result, arguments) in functions.items():
        try:
            entry = getattr(library, function)
        except AttributeError:
            raise ImportError(f"{name} is of another version: it has no {function}") from None
        entry.restype = result
        entry.argtypes = arguments
    return library


lib = _load(ctypes.CDLL, _FUNCTIONS)
quick = _load(ctypes.PyDLL, _QUICK_FUNCTIONS)


def _sized(function: Any, structure: Any) -> Callable[..., Any]:
    """Adds the size of the structure to each call, as the inline functions of the C headers do."""
    size = ctypes.sizeof(structure)
    return lambda *arguments: function(*arguments, size)


client_new = _sized(lib.txc_client_new_sized, ClientOptions)
tx_begin = _sized(lib.txc_tx_begin_sized, TxOptions)
tx_join = _sized(lib.txc_tx_join_sized, TxOptions)
tx_exec_at_commit = _sized(lib.txc_tx_exec_at_commit_sized, StatementInfo)
tx_exec_list = _sized(lib.txc_tx_exec_list_sized, StatementInfo)
tx_snapshot = _sized(lib.txc_tx_snapshot_sized, SnapshotOptions)
tx_enlist_start = _sized(lib.txc_tx_enlist_start_sized, ConnectionInfo)

_libc = ctypes.CDLL(None)
_libc.free.argtypes = (c_void_p,)
_libc.pthread_self.restype = c_ulong


def this_thread() -> int:
    """Returns the pthread_t of the calling thread.  threading.get_ident does not, once gevent has replaced it."""
    return int(_libc.pthread_self())


def shut_down_socket(descriptor: int) -> None:
    """Ends a connection, and leaves the descriptor to its owner."""
    _libc.shutdown(descriptor, _SHUT_RDWR)


def text(value: Optional[bytes]) -> str:
    return (value or b"").decode(errors="replace")


def make_error(info: ErrorInfo, gtrid: str = "", code: Optional[int] = None) -> Error:
    """The exception for an error of the library; valid beyond the library's next call.  code: the outcome that it is
    the cause of."""
    what = Code(info.code if code is None else code)
    said = text(info.text)
    # The coordinator sends no names.
    if info.code == Code.MIXED and gtrid and info.text == lib.txc_strerror(Code.MIXED):
        said += f"; the coordinator has reported the database in a warning with gtrid={gtrid}"
    return error_class(what, info.code)(what, said, rm=text(info.rm), sqlstate=text(info.sqlstate), native=info.native,
                                        retryable=bool(lib.txc_error_is_retryable(byref(info))), gtrid=gtrid,
                                        cause=Code(info.code), constraint=text(info.constraint))


def plain_error(code: int, said: str = "", gtrid: str = "") -> Error:
    """The exception for a code that came without more."""
    return make_error(ErrorInfo(code, 0, b"", b"", said.encode() if said else lib.txc_strerror(code)), gtrid)


def take_string(pointer: c_void_p) -> str:
    """Makes a string of one that the library allocated, and frees that."""
    try:
        return text(ctypes.string_at(pointer.value or 0)) if pointer.value else ""
    finally:
        _libc.free(pointer)


def milliseconds(seconds: Optional[float], what: str) -> int:
    """None is the library's default, which is 0 there."""
    if seconds is None:
        return 0
    if not 0 < seconds <= 4294967:
        raise ValueError(f"{what} is to be in seconds, above 0 and below 4,294,968")
    return max(1, round(seconds * 1000))


def count(value: int, what: str) -> int:
    """0 is the library's default."""
    if not 0 <= value < 1 << 32:
        raise ValueError(f"{what} is to be at least 0 and below 4,294,967,296")
    return value


def encode(value: str, what: str) -> bytes:
    """A C string."""
    if not isinstance(value, str):
        raise TypeError(f"{what} is to be a str, not {type(value).__name__}")
    if "\0" in value:
        raise ValueError(f"{what} has a NUL in it")
    return value.encode()
