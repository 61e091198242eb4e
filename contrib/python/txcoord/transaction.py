"""A global transaction."""
from __future__ import annotations

import ctypes
import datetime
import decimal
import json
import threading
import uuid
from collections.abc import Callable, Sequence
from ctypes import byref, c_void_p
from types import TracebackType
from typing import TYPE_CHECKING, Any, Optional, Union

from .codes import Code
from .enlist import Enlisted
from .errors import Error, is_driver_error, with_causes
from .names import Acquisition, Data, expected_version, number, put_arguments
from .native import ErrorInfo, Param, Type, encode, lib, make_error, milliseconds, plain_error, take_string, text
from .result import Result, read_result
from .uninterrupted import uninterrupted

if TYPE_CHECKING:
    from .client import Client

MARK = "_txcoord_retryable"  # the attribute of an error that Transaction.mark sets
Parameter = Union[None, str, bytes, bytearray, memoryview, bool, int, float, decimal.Decimal, datetime.date,
                  datetime.time, datetime.timedelta, dict[str, Any], list[Any], uuid.UUID]


def _length(value: datetime.timedelta) -> str:
    """As hours, which PostgreSQL reads as an interval and MariaDB as a TIME."""
    seconds, fraction = divmod(abs(value) // datetime.timedelta(microseconds=1), 1000000)
    sign = "-" if value < datetime.timedelta(0) else ""
    return f"{sign}{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}.{fraction:06}"


# What a parameter becomes; the first that it is an instance of counts.
_PARAMETERS: tuple[tuple[Any, Type, Callable[[Any], str]], ...] = (
    (str, Type.TEXT, str.__str__),
    (bool, Type.BOOLEAN, lambda value: "01"[value]),
    (int, Type.INTEGER, lambda value: f"{int(value)}"),  # of an IntEnum too its number
    (float, Type.DOUBLE, float.__repr__),
    (decimal.Decimal, Type.DECIMAL, lambda value: format(value, "f")),
    (datetime.datetime, Type.DATETIME, lambda value: str(value.isoformat(sep=" "))),
    (datetime.date, Type.DATE, datetime.date.isoformat),
    (datetime.time, Type.TIME, datetime.time.isoformat),
    (datetime.timedelta, Type.TIME, _length),
    ((dict, list), Type.JSON, json.dumps),
    (uuid.UUID, Type.TEXT, str),
)


def _parameter(value: Parameter) -> Param:
    if value is None:
        return Param()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return Param(bytes(value), memoryview(value).nbytes, Type.BYTES)
    for kinds, type_, convert in _PARAMETERS:
        if isinstance(value, kinds):
            data = convert(value).encode()
            return Param(data, len(data), type_)
    raise TypeError(f"a parameter of type {type(value).__name__}: make it a str, as the database reads it")


def _parameters(values: Sequence[Parameter]) -> "ctypes.Array[Param]":
    if not isinstance(values, Sequence) or isinstance(values, (str, bytes, bytearray, memoryview)):  # a dict gives its keys
        raise TypeError(f"parameters are a sequence, (value,), and not a {type(values).__name__}")
    return (Param * len(values))(*map(_parameter, values))


class Transaction:
    """A transaction; Client.begin makes one.

    As a context manager it commits at the end of the block, unless it was ended in it, and rolls back when an exception
    leaves it.  Without one: commit or rollback, then close.  Calls of several threads run one after the other.
    """

    def __init__(self, client: "Client", handle: int) -> None:
        self._client = client
        self._handle = c_void_p(handle)
        self.renew_locks()
        self._enlisted: list[Enlisted] = []  # which the library calls until the handle is gone
        self._over = False  # committed, rolled back or detached; nothing is left to do at the end of the block
        self._reason = ""  # why only a rollback was left, when it was rolled back
        self.outcome: Optional[Code] = None  # what commit or rollback came to, also when another exception hides it
        self.gtrid: str = text(lib.txc_tx_gtrid(self._handle))

    def renew_locks(self) -> None:
        """Also in a forked child: the threads that had them are not there."""
        self._lock = threading.RLock()
        self._alive = threading.Lock()  # the handle is not freed while cancel uses it

    def __repr__(self) -> str:
        return f"<txcoord.Transaction {self.gtrid}>"

    def __enter__(self) -> "Transaction":
        return self

    def __exit__(self, kind: Optional[type[BaseException]], value: Optional[BaseException],
                 traceback: Optional[TracebackType]) -> None:
        try:
            if value is not None:
                self.mark(value)
            if kind is None and not self._over:
                self.commit()
            elif not self._over:
                self._roll_back()
                if value is not None and self._may_be_committed():
                    self.mark(value)
                if value is not None:
                    self.explain(value)
        finally:
            self.close()

    @uninterrupted
    def _roll_back(self) -> None:
        """Raises nothing: what fails here the time-out does."""
        with self._lock:
            if self._handle.value:
                self._note_rollback(lib.txc_tx_rollback(self._handle))
                info: ErrorInfo = lib.txc_tx_error(self._handle)
                self._reason = text(info.text) if info.code != Code.OK else ""

    def _note_rollback(self, code: int) -> None:
        """What txc_tx_rollback gave: a part may stay that the application's own SQL has committed."""
        if code >= 0:
            self.outcome, self._over = Code(code) if code != Code.OK else Code.ROLLED_BACK, True

    def _may_be_committed(self) -> bool:
        return self.outcome not in (None, Code.ROLLED_BACK)

    def mark(self, error: BaseException) -> None:
        """Notes on an error that leaves the transaction's block what it does not tell itself, for is_retryable."""
        if self._may_be_committed():
            setattr(error, MARK, False)
        elif any(map(is_driver_error, with_causes(error))) and any(one.is_lost() for one in self._enlisted):
            setattr(error, MARK, True)

    def explain(self, error: BaseException) -> None:
        """A driver says that the server closed the connection, and not that the transaction's time-out was why: adds that as a
        note, which Python 3.11 and later show."""
        is_driver_s = any(is_driver_error(one) or hasattr(one, "sqlstate") for one in with_causes(error))  # asyncpg's have that only
        if self._reason and is_driver_s and hasattr(error, "add_note"):
            error.add_note(f"txcoord: {self._reason}")

    def __del__(self) -> None:
        if hasattr(self, "_lock"):
            self._free()  # in this thread, which may have locks that a driver needs
            self._client._leave(self)

    def close(self) -> None:
        """Frees the handle; a transaction that is still open is rolled back.  May be called again."""
        uninterrupted(self._free)()
        self._client._leave(self)  # in this thread, which has the client's lock if a signal handler closes the transaction

    def _free(self) -> None:
        with self._lock:
            if self._handle.value:
                with self._alive:
                    lib.txc_tx_destroy(byref(self._handle))

    # --- calls

    def _ask(self, function: Callable[..., int], *arguments: object) -> int:
        """Calls a function of the library on the transaction; what it gave."""
        if not self._handle.value:
            raise plain_error(Code.EPROTO, "the transaction is closed", self.gtrid)
        return function(self._handle, *arguments)

    def _call(self, function: Callable[..., int], *arguments: object) -> None:
        """The same; raises whatever is not success."""
        if self._ask(function, *arguments) != Code.OK:
            raise self._error()

    def _error(self, code: Optional[int] = None) -> BaseException:
        info: ErrorInfo = lib.txc_tx_error(self._handle)
        error = make_error(info, self.gtrid, code)
        # A connection that the application closes before the end it closes each time, and may have said COMMIT before.
        closed = any(one.is_closed() for one in self._enlisted)
        error.retryable = error.retryable and not self._may_be_committed() and not closed
        failure = self._take_failure()
        if failure is None or isinstance(failure, Exception):
            error.__cause__ = failure
            return error
        failure.__context__ = error  # KeyboardInterrupt: nobody is to take it for an error
        return failure

    def _take_failure(self) -> Optional[BaseException]:
        """What a driver of an enlisted connection raised while the library called it."""
        failures = [one.failure for one in self._enlisted if one.failure]
        for one in self._enlisted:
            one.failure = None
        return failures[0] if failures else None

    # --- statements

    @uninterrupted
    def execute(self, rm: str, sql: str, params: Sequence[Parameter] = (), *, last: bool = False) -> Result:
        """Runs a statement in the branch at a resource manager.

        params: for $1, $2, ... of PostgreSQL, ? of MariaDB and MySQL; each is there what it is here.  last: it is the last one
        there, so that the prepare can travel with it.  After an error only rollback is left.
        """
        values = _parameters(params)
        result = c_void_p()
        with self._lock:
            self._call(lib.txc_tx_exec_last if last else lib.txc_tx_exec, encode(rm, "rm"), encode(sql, "sql"), len(values), values,
                       byref(result))
        return read_result(result)

    def call(self, rm: str, name: str, body: Any = None) -> Any:
        """Calls a service (doc/services.md), and returns its result.  body: what json.dumps takes; send money as a str.

        A transaction can call each service once.  The call is confirmed if the transaction commits, and cancelled otherwise.
        """
        return self.execute(rm, name, [json.dumps(body)], last=True).scalar()

    @uninterrupted
    def start(self, rm: str, sql: str, params: Sequence[Parameter] = (), *, last: bool = False) -> None:
        """Starts a statement, without its result: those at several resource managers run at the same time.  See wait."""
        values = _parameters(params)
        with self._lock:
            self._call(lib.txc_tx_exec_async, encode(rm, "rm"), encode(sql, "sql"), len(values), values, int(last))

    @uninterrupted
    def wait(self) -> None:
        """Waits for every statement that was started; raises the first error."""
        with self._lock:
            self._call(lib.txc_tx_wait)

    @uninterrupted
    def savepoint(self, rm: str, name: str) -> None:
        """Sets a savepoint at a resource manager.  name: [A-Za-z_][A-Za-z0-9_]*, at most 63 bytes."""
        with self._lock:
            self._call(lib.txc_tx_savepoint, encode(rm, "rm"), encode(name, "name"))

    @uninterrupted
    def rollback_to(self, rm: str, name: str) -> None:
        """Undoes what was done since the savepoint.  It undoes work, not failures: after an error only rollback is left."""
        with self._lock:
            self._call(lib.txc_tx_rollback_to_savepoint, encode(rm, "rm"), encode(name, "name"))

    @uninterrupted
    def release(self, rm: str, name: str) -> None:
        """Forgets a savepoint."""
        with self._lock:
            self._call(lib.txc_tx_release_savepoint, encode(rm, "rm"), encode(name, "name"))

    # --- the application's own connections

    @uninterrupted
    def enlist(self, rm: str, connection: Any) -> None:
        """Makes a driver's connection (or a Driver) the branch at a resource manager; doc/python.md lists the drivers.

        Until the transaction has ended, statements on it belong to the transaction; it must be in no transaction now, and
        neither committed nor rolled back by itself.  It is prepared and ended by commit and rollback here, and is then as
        it was before.
        """
        enlisted, name = Enlisted(connection), encode(rm, "rm")
        with self._lock:
            if self._over or not self._handle.value:  # the connection is not touched
                raise plain_error(Code.EPROTO, "the transaction is over", self.gtrid)
            enlisted.begin()
            self._enlisted.append(enlisted)  # before the library calls it
            self._call(lib.txc_tx_enlist_cb, name, byref(enlisted.table), None)

    @uninterrupted
    def fail(self, rm: str) -> None:
        """Says that a statement on the enlisted connection failed, where its driver cannot tell: the branch votes no."""
        with self._lock:
            self._call(lib.txc_tx_enlist_failed, encode(rm, "rm"))

    # --- guards and nodes: these send nothing; the commit compares and changes all at once

    @uninterrupted
    def guard(self, lock: Union[Acquisition, str], sequencer: Optional[int] = None) -> None:
        """The transaction commits only if the lock is still held; otherwise the commit raises an error that is both RolledBack
        and LockLost.  lock: a Lock; or its name, with the sequencer, which may be another process's."""
        if not isinstance(lock, str) and sequencer is None:
            sequencer, lock = lock.sequencer, lock.name
        if not isinstance(lock, str) or sequencer is None:
            raise TypeError("guard takes a Lock, or a name and a sequencer")
        with self._lock:
            self._call(lib.txc_tx_guard, encode(lock, "lock"), number(sequencer, "sequencer"))

    @uninterrupted
    def check_node(self, name: str, expected: int) -> None:
        """The transaction commits only if the node has this version, or NO_NODE; otherwise the commit raises an error that is
        both RolledBack and Conflict."""
        with self._lock:
            self._call(lib.txc_tx_check_node, encode(name, "name"), number(expected, "expected"))

    @uninterrupted
    def put_node(self, name: str, data: Data, *, expected: Optional[int] = None, ephemeral: bool = False) -> None:
        """Does the same as Client.put_node, if and when the transaction commits."""
        with self._lock:
            self._call(lib.txc_tx_put_node, *put_arguments(name, data, expected, ephemeral))

    @uninterrupted
    def delete_node(self, name: str, *, expected: Optional[int] = None) -> None:
        """Deletes the node, if and when the transaction commits.  Without expected it need not exist."""
        with self._lock:
            self._call(lib.txc_tx_delete_node, encode(name, "name"), expected_version(expected))

    # --- the end

    @uninterrupted
    def commit(self, *, wait: Optional[float] = None) -> None:
        """Commits.  Raises RolledBack, Mixed, Hazard; OutcomeUnknown, after which it may be called again to wait on.  wait:
        seconds at most until then; otherwise the rest of the transaction's time-out, and ten more.

        Error with EATTACHED while another process is attached: nothing happened.
        """
        with self._lock:
            code = self._ask(lib.txc_tx_commit_within, milliseconds(wait, "wait"))
            if code >= 0:
                self.outcome = Code(code)
                self._over = code not in (Code.UNKNOWN, Code.PENDING)
            if code != Code.OK:
                raise self._error(code)
            self._raise_interrupt()

    @uninterrupted
    def rollback(self) -> None:
        """Rolls back.  The transaction is never committed then, unless commit was called before."""
        with self._lock:
            code = self._ask(lib.txc_tx_rollback)
            self._note_rollback(code)
            if code != Code.OK:
                raise self._error()
            self._raise_interrupt()

    def cancel(self) -> None:
        """From another thread: interrupts the call that is under way, which raises, and leaves only rollback.  Nothing happens
        once commit was called."""
        if not self._alive.acquire(blocking=False):
            return  # it is being closed, or canceled, perhaps by this very thread, which a signal has interrupted
        try:
            if self._handle.value:
                lib.txc_tx_cancel(self._handle)
        finally:
            self._alive.release()

    def _raise_interrupt(self) -> None:
        """It all ended well; but an interrupt that came in a driver is not to be lost."""
        failure = self._take_failure()
        if failure is not None and not isinstance(failure, Exception):
            raise failure

    # --- one transaction in several processes

    def export(self) -> str:
        """A ticket with which another process joins (Client.join)."""
        return self._ticket(lib.txc_tx_export)

    def detach(self) -> str:
        """Ends the part of a process that joined; the ticket goes back to the owner, who calls reattach before commit."""
        ticket = self._ticket(lib.txc_tx_detach)
        self._over = True
        return ticket

    @uninterrupted
    def reattach(self, ticket: str) -> None:
        """Takes back the ticket of a process that has detached."""
        with self._lock:
            self._call(lib.txc_tx_reattach, encode(ticket, "ticket"))

    @uninterrupted
    def _ticket(self, function: Callable[..., int]) -> str:
        ticket = c_void_p()
        with self._lock:
            self._call(function, byref(ticket))
        return take_string(ticket)
