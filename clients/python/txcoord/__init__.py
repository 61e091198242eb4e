# SPDX-License-Identifier: Apache-2.0
"""Distributed transactions over several databases, on top of libtxcoord.

    import txcoord

    with txcoord.Client() as client:  # finds the coordinator at $TXCOORD
        with client.begin(timeout=5) as tx:
            debit = tx.execute("bank_pg", "UPDATE acct SET bal = bal - $1 WHERE id = $2", (5, 1))
            credit = tx.execute("bank_my", "UPDATE acct SET bal = bal + ? WHERE id = ?", (5, 1))
            if debit.affected != 1 or credit.affected != 1:
                raise LookupError("no such account")

The end of the inner block commits; an exception that leaves it rolls back.  What does not end as "committed" is raised:
RolledBack, Mixed, Hazard, OutcomeUnknown.

pip puts the library into the package. Without it, the system's libtxcoord.so.3 is used. TXCOORD_LIBRARY can name
another file.
"""
lazy from . import propagation  # noqa: F401  Its import wraps ThreadPoolExecutor.submit.
from .batcher import BatchCounts
from .client import Client, run
from .codes import Code, CommitReturn, Isolation, LockState, Mode
from .context import alone
from .drivers import MARIADB, POSTGRESQL, Driver, Reply
from .errors import (Conflict, Error, Forgotten, Hazard, Locked, LockLost, Mixed, NoEntry, OutcomeError, OutcomeUnknown,
                     RolledBack, UnexpectedRows)
from .kv import NO_ENTRY, Lock, Entry, Entries, Watch
from .parameters import Json, Parameter
from .present import after_commit, after_rollback
from .result import Column, Result, Value
from .retryable import is_retryable
from .snapshot import Snapshot
from .statement import Results, Statement
from .transaction import Part, Transaction

__all__ = ["BatchCounts", "Client", "Code", "Column", "CommitReturn", "Conflict", "Driver", "Entries", "Entry", "Error",
           "Forgotten", "Hazard", "Isolation", "Json", "Lock", "LockLost", "LockState", "Locked", "MARIADB", "Mixed",
           "Mode", "NO_ENTRY", "NoEntry", "OutcomeError", "OutcomeUnknown", "POSTGRESQL", "Parameter", "Part", "Reply",
           "Result", "Results", "RolledBack", "Snapshot", "Statement", "Transaction", "UnexpectedRows", "Value",
           "Watch", "after_commit", "after_rollback", "alone", "is_retryable", "run"]
