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

An interrupt is an exception from outside of a call: that of a signal handler, gevent.Timeout, the kill of a greenlet,
or the cancellation of a task.  The package raises it when the call has ended, and run does not try again.

- A statement ends at once, and leaves only a rollback.
- A wait for a lock, a read of entries and a step of a watch end at once.  They keep no lock, and lose no change.
- A commit, a rollback, a close and a release run to their end.  Transaction.outcome then tells the outcome.
- put_entry, delete_entry, outcome, join, reattach and the opening of a client run until their end or their time-out.
- oneshot rolls back, unless its commit has begun or it has the option batch.  So it may have committed.
- run with the option batch ends at once before its turn.  After its function, it waits for the end of its batch, and
  may have committed.

If a signal handler raises just before a `with` block or its cleanup begins, the lock or the transaction ends when the
program drops its variable and the exception.  If a handler forks during a call, the child's call raises EFORKED.

Each call of the main thread, a greenlet or a task takes a worker thread while it waits.  With gevent, the monkey
patches can come before or after the import.  Callbacks of gevent's event loop, where the handlers of signal.signal
usually run, can only call Transaction.cancel and read Lock.state, so use gevent.signal_handler.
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
