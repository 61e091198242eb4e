# SPDX-License-Identifier: Apache-2.0
# mypy: allow-untyped-calls
"""The connections of SQLAlchemy that the sessions of a batch share."""
import copy
import functools
from collections.abc import Callable
from typing import Any

from sqlalchemy.util import await_only, greenlet_spawn

from . import aio
from .aio_enlist import driver_below, on_this_loop
from .block import Branch, outside_of_blocks
from .enlist import Watched, renew
from .loans import Loan
from .refusals import Replacement
from .sqlalchemy_claims import link_of
from .transaction import Transaction
from .uninterrupted import in_callers_hub


def _from_any_thread(engine: Any, function: Callable[..., None]) -> Callable[..., object]:
    if engine.dialect.is_async:
        return on_this_loop(functools.partial(greenlet_spawn, function))
    return in_callers_hub(function)


def borrow(owner: Transaction, rm: str, engine: Any) -> None:
    """Lets the transaction take a connection and enlist it.  The loan has the Connection and its Branch."""
    def give_back(is_discarded: bool) -> None:
        if any(one.is_misled for one in enlisted if one.rm == rm):
            renew(engine.pool)
        if is_discarded:
            connection.invalidate()
        elif loan.is_enlisted and connection.connection.is_valid and not engine.pool.dispatch.reset:
            Replacement(connection.connection, {"rollback": lambda: None})  # The session has no transaction.
        connection.close()

    def run_beside(sql: str) -> None:
        with outside_of_blocks(), engine.connect() as other:
            other.exec_driver_sql(sql)

    enlisted = owner.enlisted
    with outside_of_blocks():
        connection = engine.connect()
    loan = owner.loans[rm] = Loan(engine, None, _from_any_thread(engine, give_back),
                                  _from_any_thread(engine, run_beside))
    link = link_of(connection.connection, connection.dialect)
    if link.dialect is None:
        raise TypeError(f"the database for '{rm}' cannot be enlisted: only PostgreSQL, MariaDB and MySQL can")

    try:
        loan.connection = connection, Branch(rm, link, link.place())
    except connection.dialect.dbapi.Error as error:
        connection._handle_dbapi_exception(error, None, None, None, None)  # It tells the pool of a lost connection.
    if engine.dialect.is_async:
        await_only(aio.call_in_thread(owner._enlist_loan, rm, loan, driver_below(link.connection), cancel=owner.cancel))
    else:
        owner._enlist_loan(rm, loan, Watched(link.connection))


def copy_for_call(shared: Any, end: Callable[[str], None]) -> Any:
    """Returns a Connection with its own transaction and options, on the same connection of the pool.

    end: replaces the commit and the rollback, and gets "commit" or "rollback".
    """
    def close() -> None:
        try:
            if (transaction := connection.get_transaction()) is not None:
                transaction.close()
        finally:
            detach(connection)

    connection = copy.copy(shared)
    Replacement(connection, {"close": close, "_commit_impl": lambda **_: end("commit"),
                             "_rollback_impl": lambda **_: end("rollback")})
    return connection


def detach(connection: Any) -> None:
    """Closes a result of copy_for_call, and leaves the pool's connection to the batch."""
    connection._dbapi_connection, connection._Connection__can_reconnect = None, False
