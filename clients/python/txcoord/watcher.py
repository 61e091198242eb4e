# SPDX-License-Identifier: Apache-2.0
"""Sees the program's statements on an enlisted connection, and their errors.

In PostgreSQL, it refuses a statement that would end the branch, before the driver sends it.  The server can refuse only
a COMMIT, and would commit each later statement by itself.
"""
import contextlib
import functools
import re
import sys
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Optional

from .codes import Code
from .errors import Error, Failure, RolledBack, failure_of, server_number, sqlstate_of
from .native import lib, text
from .savepoints import Savepoints

# Errors of MariaDB and MySQL
_ROLLS_BACK = (1020, 1213)  # a changed row, a deadlock
LOCK_TIMEOUT = 1205
_NO_SAVEPOINT, _NOT_ACTIVE = 1305, (1399, 1402, 1613, 1614)  # what later statements get after such a rollback
_READ_ONLY = (1290, 1836)
MYSQL_IN_TRANSACTION = 1568

_ENDS_BRANCH = ("the program ran {} on a connection that belongs to a global transaction, so that transaction is "
                "rolled back: remove this statement, and end the global transaction instead")
_HAS_LEFT = ("the program's own COMMIT, ROLLBACK or reset has ended the enlisted branch, so this statement would "
             "commit by itself: remove that call")
_LEVEL_REMEDY = "txcoord has already begun this transaction: pass the level as its option isolation"

# Most texts are one statement with another first word, and need no call of the library.
_CANNOT_END = re.compile(r"\s*[bdf-oqs-z(]", re.IGNORECASE | re.ASCII)
_ROLLS_BACK_TO = re.compile(r"(?:\s|/\*.*?\*/)*+ROLLBACK\s+(?:WORK\s+)?TO\b", re.IGNORECASE | re.DOTALL)

# This is set while the library or this package runs its own statements, which pass the gate of a batch.
of_library: ContextVar[bool] = ContextVar("txcoord.of_library", default=False)


def ending_command(sql: str, has_old_strings: Callable[[], bool] = bool) -> str:
    """Returns the first command that would end a transaction of PostgreSQL, such as "COMMIT", or "".

    has_old_strings: tells whether standard_conforming_strings is off.
    """
    if ";" not in sql and _CANNOT_END.match(sql):
        return ""
    return text(lib.txc_sql_ending_command(sql.encode(errors="replace"), "\\" in sql and has_old_strings()))


def as_text(sql: Any) -> str:
    """The scanners read only the characters of ASCII, so any encoding will do for the others."""
    return sql.decode("latin-1") if isinstance(sql, (bytes, bytearray)) else str(sql or "")


@functools.cache
def _also(own: Any, driver_error: Any) -> type[Error]:
    return type(own.__name__, (own, driver_error), {"__module__": "txcoord"})


def _for_driver(error: Error, driver_error: Any) -> Error:
    """Returns a copy that is also the driver's error, so that the program takes a refusal as it would the server's."""
    own: Any = type(error)
    copy = _also(own, driver_error)(error.code, error.text, retryable=error.retryable, cause=error.cause)
    copy.args = (error.text,)  # which Django shows
    return copy


def _name_remedy(error: BaseException) -> None:
    """Adds to the server's text, which drivers and frameworks show in their own errors."""
    texts = [i for i, argument in enumerate(error.args) if isinstance(argument, str)]
    if texts and _LEVEL_REMEDY not in (said := error.args[texts[0]]):
        error.args = (*error.args[:texts[0]], f"{said.rstrip()}; {_LEVEL_REMEDY}", *error.args[texts[0] + 1:])


class Watcher:
    """The adapter of a driver calls it, in the thread or the task of each statement."""

    def __init__(self, has_old_strings: Callable[[], bool]) -> None:
        self._has_old_strings = has_old_strings
        # This is set only while the connection runs the program's statements, and not the library's.  It notes a
        # reason why the transaction must not commit, and returns the error for it.
        self.refused: Optional[Callable[[str], Error]] = None
        self.branch: Optional[tuple[str, Savepoints]] = None  # the resource manager, and those of its transaction
        # A batch sets this.  It gets the text of a statement, and returns the block in which that runs, or raises.
        self.gate: Optional[Callable[[Any], contextlib.AbstractContextManager[None]]] = None
        self.has_left_branch = False  # by a statement that the adapter could not see
        self.is_rolled_back = False  # by a reset that it has seen, so nothing has committed
        self.abort: Optional[BaseException] = None  # with which MariaDB or MySQL has rolled the whole branch back
        self.last_failure: Optional[Failure] = None  # of the program's last statement
        self.has_met_read_only = False
        self.lock_timeout: Optional[BaseException] = None  # the last one, if the server may roll back after it

    def before(self, sql: Optional[str], is_idle: bool, driver_error: Any) -> None:
        """Raises if PostgreSQL must not get this text.

        sql: None for a request that runs none.  is_idle: the session has no transaction.
        """
        refused = self.refused
        if refused is None:
            return
        self.has_left_branch |= is_idle
        if sql is not None and self.has_left_branch:
            raise _for_driver(Error(Code.EPROTO, _HAS_LEFT), driver_error)
        if sql and (command := ending_command(sql, self._has_old_strings)):
            error = refused(_ENDS_BRANCH.format(command))
            raise _for_driver(RolledBack(Code.ROLLED_BACK, error.text, retryable=error.retryable, cause=error.code),
                              driver_error)

    def refuse_stranger(self) -> None:
        """Raises if the connection belongs to a batch, and the caller does not have the turn."""
        if (gate := self.gate) is not None and not of_library.get():
            gate(None)

    def refuse_after_abort(self) -> None:
        """Raises the error with which MariaDB or MySQL has rolled the branch back, in place of a further statement.

        That statement would replace the server's warnings, which tell whether a write has outlasted the rollback.
        """
        if self.refused is not None:
            self._raise_abort(None)

    def running(self, sql: Any) -> contextlib.AbstractContextManager[None]:
        """Returns the block in which the driver must run this text, because it may concern a savepoint."""
        if self.refused is not None:
            self.last_failure = None
        if (gate := self.gate) is not None and not of_library.get():
            return gate(sql)
        if self.refused is None or self.branch is None or not self.branch[1].matter:
            return contextlib.nullcontext()
        rm, savepoints = self.branch
        return savepoints.running(rm, as_text(sql))

    def note_failed_text(self, sql: Any) -> None:
        """MariaDB and MySQL would commit the work that a failed rollback to a savepoint has left."""
        if self.refused is not None and _ROLLS_BACK_TO.match(as_text(sql)):
            self.refused("a rollback to a savepoint has failed, so the transaction still has the work that the "
                         "program wanted to undo")

    def note_reset(self) -> None:
        """The driver rolls the branch back."""
        if self.refused is not None:
            self.refused("the enlisted connection was reset, or returned to its pool, before the transaction had "
                         "ended: open the pool's block before the transaction's")
        self.is_rolled_back = self.has_left_branch = True

    def note_reply(self, number: int, sqlstate: str) -> None:
        """Notes the codes of a statement, be it the program's or the library's."""
        self.has_met_read_only |= number in _READ_ONLY or sqlstate == "25006"

    def failed(self, error: BaseException) -> None:
        """Notes the driver's error of a statement.  Raises the true reason if this error would hide it."""
        number, state = server_number(error), sqlstate_of(error)
        self.note_reply(number, state)
        if self.refused is None:
            return
        self.last_failure = failure_of(error)
        if number == MYSQL_IN_TRANSACTION or (state == "25001" and "ISOLATION LEVEL" in str(error)):
            _name_remedy(error)

        if number in _ROLLS_BACK:
            self.abort = self.abort or error
        elif number == _NO_SAVEPOINT and "SAVEPOINT" in str(error):
            self._raise_abort(self.lock_timeout or _handled_abort(error))
        elif number in _NOT_ACTIVE:
            self._raise_abort(self.lock_timeout if "ROLLBACK ONLY" in str(error) else None)

    def _raise_abort(self, suspect: Optional[BaseException]) -> None:
        self.abort = self.abort or suspect
        if self.abort is not None:
            raise self.abort from None


def _handled_abort(error: Any) -> Optional[BaseException]:
    """Returns a deadlock in whose handler the error was raised.  No adapter sees one amid the rows of a result."""
    for _ in range(sys.getrecursionlimit()):  # A program can make a cycle of contexts.
        if (error := error.__context__) is None or server_number(error) in _ROLLS_BACK:
            return error  # type: ignore[no-any-return]
    return None
