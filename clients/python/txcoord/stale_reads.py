# SPDX-License-Identifier: Apache-2.0
"""Finds the calls of a batch that may have read an older snapshot than they would alone.

At REPEATABLE READ, the first read fixes the snapshot of a branch.  A function that locks a row, and then reads for the
first time, sees all that was committed before it got the lock.  In a batch, an earlier call may have fixed the snapshot
before that.

MariaDB and MySQL also write on the latest version of a row, which the branch then sees beside its snapshot.  After such
a write of an earlier call, a read could show one half of another transaction.
"""
import dataclasses
import re

from .drivers import POSTGRESQL
from .effects import FLAGS, START, may_lock

_ONLY_CHANGES = re.compile(START + r"(?:insert|update|delete|replace)\b(?!.*(?:\bselect\b|;\s*\S))", FLAGS)
_HAS_NO_EFFECT = re.compile(START + r"(?:savepoint|release|rollback)\b[^;]*$", FLAGS)
_LOCKING_READ = re.compile(START + r"select\b(?!.*(?:\bselect\b|;\s*\S)).*\s(?:for\s+(?:update|share)|lock\s+in)\b",
                           FLAGS)
_READS_A_TABLE = re.compile(START + r"(?:select|with)\b.*\bfrom\s+(?!dual\b|information_schema\b)", FLAGS)
_TAKES_SNAPSHOT = re.compile(START + r"(?:select|with|insert|update|delete|merge)\b", FLAGS)  # in PostgreSQL
_PROCEDURE = re.compile(START + r"(?:call|do|execute|begin)\b|[^;]*;\s*\S", FLAGS)  # It can lock, and then read.

_LEVEL_OF_POSTGRESQL = "SELECT pg_catalog.current_setting('transaction_isolation')"
_LEVEL_OF_MARIADB = "SELECT /*M! @@tx_isolation */ /*!80000 @@transaction_isolation */"  # The second one is MySQL's.


def level_query(dialect: int) -> str:
    return _LEVEL_OF_POSTGRESQL if dialect == POSTGRESQL else _LEVEL_OF_MARIADB


def keeps_snapshot(dialect: int, level: object) -> bool:
    """level: as the server names it.  At SERIALIZABLE, each read of MariaDB and MySQL takes a lock."""
    name = level.decode() if isinstance(level, (bytes, bytearray)) else str(level)
    return not name.upper().startswith("READ" if dialect == POSTGRESQL else ("READ", "SERIALIZABLE"))


@dataclasses.dataclass
class Snapshots:
    """What the statements of a batch may have done to the snapshots of its databases."""

    fixed: set[str] = dataclasses.field(default_factory=set)
    torn: set[str] = dataclasses.field(default_factory=set)  # A write has brought in rows from after the snapshot.


class Reads:
    """The statements of one call."""

    def __init__(self, snapshots: Snapshots) -> None:
        """snapshots: those of the batch.  This object adds to them."""
        self._snapshots, self._inherited, self._torn = snapshots, set(snapshots.fixed), set(snapshots.torn)
        self._has_locked = False
        self.suspects: set[str] = set()  # the databases in which the call's read is stale, if they keep a snapshot

    def note(self, rm: str, dialect: int, sql: str) -> None:
        """sql: "" if the driver hides the text."""
        if _ONLY_CHANGES.match(sql) or _LOCKING_READ.match(sql):
            may_read, locks = dialect == POSTGRESQL, True
        elif _HAS_NO_EFFECT.match(sql):
            return
        else:
            may_read, locks = True, may_lock(sql)

        if may_read and rm in self._inherited:
            if self._has_locked or rm in self._torn or not sql or _PROCEDURE.match(sql):
                self.suspects.add(rm)
            elif _TAKES_SNAPSHOT.match(sql) if dialect == POSTGRESQL else not locks and _READS_A_TABLE.match(sql):
                self._inherited.discard(rm)  # Alone, the call would fix its snapshot now.
        if may_read:
            self._snapshots.fixed.add(rm)
        if locks and dialect != POSTGRESQL and rm in self._snapshots.fixed and not _LOCKING_READ.match(sql):
            self._snapshots.torn.add(rm)
        self._has_locked |= locks
