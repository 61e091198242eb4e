# SPDX-License-Identifier: Apache-2.0
"""Collects a transaction's savepoints for the library, which refuses a rollback that would keep a service's work."""
import collections
import contextlib
import re
import sys
import weakref
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .hooks import Hooks

OF_SESSION = "SAVEPOINT txcoord_session"  # A session in a called service reports this one by itself.

# This only spares the library most texts.  It reads the others itself.
_MAY_MATTER = re.compile("savepoint|release|rollback", re.IGNORECASE)
_COMMAND = re.compile(r"""(?:^|;)(?:\s|--[^\n]*|/\*.*?\*/)*+
                          (savepoint|release|rollback(?=\s+(?:work\s+|transaction\s+)?to\b))
                          (?:\s+(?:work|transaction|to|savepoint)\b)*\s*["`]?([^\s;"`]+)""",
                      re.IGNORECASE | re.DOTALL | re.VERBOSE)


def commands_in(sql: str) -> list[tuple[str, str]]:
    """Returns "savepoint", "release" or "rollback" for each such statement of the text, with the savepoint's name."""
    sql = sql.lower()
    return _COMMAND.findall(sql) if "savepoint" in sql or "release" in sql or "rollback" in sql else []


class OwnSavepoints:
    """The savepoints that one call of a batch has in one database.  Earlier calls may have left the same names."""

    def __init__(self) -> None:
        self._names: list[str] = []

    def _after(self, sql: str) -> list[str] | None:
        """Returns the names that the text would leave, or None if it uses another one."""
        names = self._names
        for command, name in commands_in(sql):
            if command == "savepoint":
                names = [*names, name]
            elif name in names:
                latest = len(names) - 1 - names[::-1].index(name)
                names = names[:latest + (command == "rollback")]
            else:
                return None
        return names

    def has_all_of(self, sql: str) -> bool:
        """False if the text releases a savepoint that the call has not set, or rolls back to one."""
        return self._after(sql) is not None

    def note(self, sql: str) -> None:
        """The text has run."""
        self._names = self._after(sql) or []


class Savepoints:
    """The statements wait in a queue, because an event loop or a driver must not wait for the transaction's lock.

    The transaction passes them on before each step of a call, and before its commit.
    """

    def __init__(self, check: Callable[[], None], hooks: Hooks) -> None:
        """check: a method of the transaction that passes the queue on, and raises the refusal."""
        self._hooks = hooks
        self._check = weakref.WeakMethod(check)  # An enlisted connection must not keep its transaction alive.
        self.queue: collections.deque[tuple[str, str]] = collections.deque()
        self.has_called = False
        self.has_session = False  # A refusal in the driver would break off SQLAlchemy's cleanup.

    @property
    def matter(self) -> bool:
        """False as long as no rollback to a savepoint can concern a call or a hook."""
        return self.has_called or bool(self._hooks.entries)

    def note(self, scope: str, sql: str) -> None:
        self._hooks.note(scope, sql)
        if self.has_called:
            self.queue.append((scope, sql))

    def raise_refusal(self) -> None:
        """An exception on its way must stay as it is.  If the program swallows it, the commit raises the refusal."""
        if self.queue and sys.exception() is None and (check := self._check()):
            check()

    @contextlib.contextmanager
    def running(self, rm: str, sql: str) -> Iterator[None]:
        """A rollback counts before it runs, and a savepoint only after it was set."""
        words = set() if sql.endswith(OF_SESSION) else {word.lower() for word in _MAY_MATTER.findall(sql)}
        if "rollback" in words:
            self.note(rm, sql)
            if not self.has_session:
                self.raise_refusal()
        yield
        if words and "rollback" not in words:
            self.note(rm, sql)
