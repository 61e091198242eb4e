"""Django's databases in a global transaction: a block like django.db.transaction.atomic, over several of them."""
from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any, Optional

from django.db import Error, connections, transaction  # type: ignore

from .client import Client
from .names import Acquisition
from .transaction import Transaction


@contextlib.contextmanager
def atomic(client: Client, databases: Mapping[str, str], *, guard: Optional[Acquisition] = None, **options: Any) -> Iterator[str]:
    """Commits what its block does in all the databases, or in none of them; for a function it is a decorator.

    databases: the resource manager of each of Django's aliases, {"default": "bank_pg", "other": "bank_my"}; guard: a Lock,
    as for Transaction.guard; options: of Client.begin.  Gives the transaction's gtrid.  Raises what Client.begin,
    Transaction.enlist and Transaction.commit do.

    Functions of on_commit run when all of it is committed.  A block within it, of this function or of Django's atomic, is a
    savepoint.  It is itself in no block of Django's atomic, and so in no view of ATOMIC_REQUESTS.
    """
    used = {alias: connections[alias] for alias in databases}
    outer: set[str] = {getattr(connection, "txcoord", "") for connection in used.values()}
    if outer == {""}:
        with _outermost(client, databases, used, options) as gtrid:
            _guard(used, guard)
            yield gtrid
        return
    if len(outer) > 1:
        raise transaction.TransactionManagementError("a block within a global transaction is to use only databases of that")
    with contextlib.ExitStack() as savepoints:
        for alias in databases:
            savepoints.enter_context(transaction.atomic(using=alias))
        _guard(used, guard)
        yield outer.pop()


def _guard(used: dict[str, Any], lock: Optional[Acquisition]) -> None:
    """Also the lock of an inner block guards the whole transaction."""
    if lock is not None:
        next(iter(used.values())).txcoord_tx.guard(lock)


@contextlib.contextmanager
def _outermost(client: Client, databases: Mapping[str, str], used: dict[str, Any], options: dict[str, Any]) -> Iterator[str]:
    for alias, connection in used.items():
        if connection.in_atomic_block or not connection.get_autocommit():
            raise transaction.TransactionManagementError(
                f"the database '{alias}' is in a transaction of its own: a global one is to begin outside of Django's atomic "
                "(of a view of ATOMIC_REQUESTS: transaction.non_atomic_requests; of a test: TransactionTestCase)")
    committed, hooks = False, []
    try:
        with client.begin(**options) as tx:
            for alias, connection in used.items():
                tx.enlist(databases[alias], connection.connection)
                _enter(connection, tx)
            yield tx.gtrid
            if any(one.needs_rollback and not one.closed_in_transaction for one in used.values()):
                tx.rollback()  # as Django's atomic does, without an error
            else:
                tx.commit()
                committed = True
    finally:
        for connection in used.values():
            hooks.append(_leave(connection))
            if not committed:
                _check(connection)
    if committed:
        try:
            for connection, functions in zip(used.values(), hooks):
                connection.run_on_commit = functions
                connection.run_and_clear_commit_hooks()
        except Exception as error:
            tx.mark(error)
            raise


def _enter(connection: Any, tx: Transaction) -> None:
    """For Django it is as within its own atomic: it refuses commit and rollback, and what begins there is a savepoint."""
    connection.txcoord, connection.txcoord_tx = tx.gtrid, tx
    connection.autocommit = connection.needs_rollback = False
    connection.in_atomic_block = connection.commit_on_exit = True


def _leave(connection: Any) -> list[Any]:
    """Gives the functions of on_commit."""
    connection.txcoord, connection.txcoord_tx = "", None
    connection.autocommit = True
    connection.in_atomic_block = connection.needs_rollback = False
    if connection.closed_in_transaction:
        connection.connection = None
    functions: list[Any] = connection.run_on_commit
    connection.run_on_commit = []
    return functions


def _check(connection: Any) -> None:
    """Behind an error a connection may be lost, or still hold a branch whose outcome is unknown: Django then connects anew."""
    try:
        connection.rollback()
    except Error:
        connection.close()
