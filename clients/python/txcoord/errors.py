# SPDX-License-Identifier: Apache-2.0
"""What the package raises."""
import contextlib
from typing import NamedTuple, Optional

from .codes import Code

SERVER_GONE, OUT_OF_SYNC = 2006, 2014  # errors of MariaDB's client library


class Error(Exception):
    """An error of the library, or of a resource manager: with its code and, where there is one, the database's own.

    code       the library's
    text       in words
    rm         the resource manager that it comes from, "" if none
    sqlstate   the database's SQLSTATE, "" if there is none
    native     the database's number, 0 if there is none
    constraint the name of the constraint that a statement of an agent has violated, "" if none
    retryable  the same transaction, run again from its start, may succeed
    gtrid      the transaction's, "" if there was none
    cause      of an outcome the code of the error that led to it; otherwise the same as code
    statement  of a list or a one shot: the index of the statement that has failed; None if no single one is the cause
    """

    def __init__(self, code: Code, text: str, *, rm: str = "", sqlstate: str = "", native: int = 0,
                 retryable: bool = False, gtrid: str = "", cause: Optional[Code] = None, constraint: str = "") -> None:
        super().__init__(code, text)
        self.code = code
        self.text = text
        self.rm = rm
        self.sqlstate = sqlstate
        self.native = native
        self.constraint = constraint
        self.retryable = retryable
        self.gtrid = gtrid
        self.cause = code if cause is None else cause
        self.statement: Optional[int] = None

    def __str__(self) -> str:
        which = "" if self.statement is None else f"statements[{self.statement}]: "
        whose = f"{self.rm}: " if self.rm else ""
        state = f" (SQLSTATE {self.sqlstate})" if self.sqlstate else f" (error {self.native})" if self.native else ""
        return f"{self.code.name}: {which}{whose}{self.text}{state}"


class OutcomeError(Error):
    """A transaction was not plainly committed."""


class RolledBack(OutcomeError):
    """It was rolled back everywhere, for ever."""


class UnexpectedRows(Error):
    """A statement of a list or a one-shot transaction did not have the expected number of rows."""


class Mixed(OutcomeError):
    """Heuristic: some branches were committed and some rolled back."""


class Hazard(OutcomeError):
    """Heuristic: some branches may not have ended as decided."""


class OutcomeUnknown(OutcomeError):
    """Not known yet, which is not "rolled back": ask Client.outcome with the gtrid."""


class NoEntry(Error):
    """There is no entry with this name."""


class Conflict(Error):
    """An entry does not have the expected version.  Read it again, and try again."""


class Locked(Error):
    """The lock was not free in time."""


class LockLost(Error):
    """The lock is no longer held; this is final."""


class Forgotten(Error):
    """The coordinator no longer knows the deletions after a watch's position.  Discard what you know of the entries."""


class RolledBackByConflict(RolledBack, Conflict):
    """The commit found that an entry does not have the expected version."""


class RolledBackByLostLock(RolledBack, LockLost):
    """The commit found that the lock of a guard is no longer held."""


class RolledBackByRows(RolledBack, UnexpectedRows):
    """A statement of a one-shot transaction did not have the expected number of rows."""


_CLASSES: dict[Code, type[Error]] = {
    Code.ROLLED_BACK: RolledBack,
    Code.MIXED: Mixed,
    Code.HAZARD: Hazard,
    Code.UNKNOWN: OutcomeUnknown,
    Code.PENDING: OutcomeUnknown,
    Code.ENOENTRY: NoEntry,
    Code.ECONFLICT: Conflict,
    Code.ELOCKED: Locked,
    Code.ELOST: LockLost,
    Code.EROWS: UnexpectedRows,
}
_ROLLED_BACK_BY: dict[int, type[Error]] = {Code.ECONFLICT: RolledBackByConflict, Code.ELOST: RolledBackByLostLock,
                                           Code.EROWS: RolledBackByRows}


def error_class(code: int, cause: int) -> type[Error]:
    if code == Code.ROLLED_BACK and cause in _ROLLED_BACK_BY:
        return _ROLLED_BACK_BY[cause]
    return _CLASSES.get(Code(code), Error)


def with_causes(error: Optional[BaseException]) -> list[BaseException]:
    """The error, that which it was raised from, and so on."""
    chain: list[BaseException] = []
    while error is not None and all(error is not one for one in chain):
        chain.append(error)
        error = error.__cause__ or getattr(error, "orig", None)  # SQLAlchemy's name for it
    return chain


def server_number(error: BaseException) -> int:
    """The server's number of an error of a driver for MariaDB or MySQL; 0: it has none."""
    number = error.args[0] if error.args and isinstance(error.args[0], int) else 0
    if number == -1:  # mysql-connector-python's own errors: the numbers that the C library has for the same
        return {"OperationalError": SERVER_GONE, "InternalError": OUT_OF_SYNC}.get(type(error).__name__, 0)
    return number


def sqlstate_of(error: BaseException) -> str:
    """The SQLSTATE of a driver's error, or "" if it has none."""
    return str(getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or "")


def is_driver_error(error: BaseException) -> bool:
    """Whether it is of a database's driver: each has a class Error, the base of the others (PEP 249)."""
    return any(kind.__name__ == "Error" for kind in type(error).__mro__)


def shortened(text: str) -> bytes:
    """Encodes the text of an error for the library.  A long one is cut as the library does it: between two characters,
    and with a mark."""
    whole = text.replace("\0", "").encode(errors="replace")
    most = 255
    return whole if len(whole) <= most else whole[:most - 3].decode(errors="ignore").encode() + b"..."


def database_text(error: Optional[BaseException]) -> str:
    """The first line of the driver's error that has caused this error, or "".  Further lines can quote a whole row."""
    # An error of asyncpg is known only by its sqlstate.
    causes = [one for one in with_causes(error) if is_driver_error(one) or hasattr(one, "sqlstate")]
    if not causes or any(isinstance(one, Error) for one in causes):  # the library knows its own errors
        return ""
    cause = causes[-1]
    return str(cause.args[1] if server_number(cause) and len(cause.args) > 1 else cause).strip().partition("\n")[0]


def has_no_server(error: BaseException) -> bool:
    """Whether the driver could not connect, or its server has gone, where the error has neither SQLSTATE nor number."""
    name = f"{type(error).__module__}.{type(error).__name__}"
    return (name in ("psycopg2.OperationalError", "psycopg2.DatabaseError") and not getattr(error, "pgcode", None)
            or name == "psycopg.OperationalError" and not getattr(error, "sqlstate", None)
            or getattr(error, "pgconn", None) is not None  # psycopg's, of a connection that was never there
            or name == "pymysql.err.InterfaceError" and error.args[:1] == (0,)  # of one that is closed, or was lost
            or isinstance(error, ConnectionError))  # asyncpg's


class Failure(NamedTuple):
    """What operators may learn of a driver's error."""
    number: int
    sqlstate: bytes
    text: bytes


def failure_of(error: Optional[BaseException]) -> Optional[Failure]:
    """Describes the driver's error that has caused this error.  Returns None if there is none."""
    with contextlib.suppress(Exception):  # An error that cannot be printed must not prevent a rollback.
        if text := shortened(database_text(error)):
            number = next(filter(None, map(server_number, with_causes(error))), 0)
            return Failure(number, next(filter(None, map(sqlstate_of, with_causes(error))), "").encode(), text)
    return None
