"""A Session of SQLAlchemy in a global transaction: its commit commits in all the databases, or in none of them."""
from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Optional

from sqlalchemy import event
from sqlalchemy.exc import InvalidRequestError

from .client import Client
from .enlist import unwrap
from .names import Acquisition


def _listen(connection: Any, what: str, function: Callable[[Any], None]) -> None:
    """Has the function called before the connection commits, or rolls back."""
    try:
        event.listen(connection, what, function)
    except InvalidRequestError:  # of SQLAlchemy before 2.0.38, where the engine comes from execution_options
        does = getattr(connection, f"_{what}_impl")

        def told(*arguments: Any, **more: Any) -> Any:
            function(connection)
            return does(*arguments, **more)

        setattr(connection, f"_{what}_impl", told)


@contextlib.contextmanager
def begin(client: Client, session: Any, engines: Mapping[Any, str], *, guard: Optional[Acquisition] = None,
          **options: Any) -> Iterator[str]:
    """Like Session.begin: commits at the end of the block, and rolls back when an exception leaves it.

    engines: the resource manager of each, {Engine: "bank_pg", Engine: "bank_my"}; guard: a Lock, as for Transaction.guard;
    options: of Client.begin.  Gives the transaction's gtrid.  Raises what Client.begin, Transaction.enlist and
    Transaction.commit do.
    """
    if getattr(session, "twophase", False):
        raise InvalidRequestError("a session with twophase=True prepares by itself: a global transaction needs one without")
    tx = client.begin(**options)
    is_open, failure = True, None

    def commit(_connection: Any) -> None:
        """The session commits the first of its connections, or a later one; all that it has to say was flushed."""
        nonlocal is_open, failure
        if is_open:
            is_open = False
            try:
                tx.commit()
            except Exception as error:
                failure = error
                raise

    def roll_back(_connection: Any) -> None:
        nonlocal is_open
        is_open = False
        tx._roll_back()  # which tells tx.mark whether a part of it stays
        tx.close()

    try:
        with contextlib.closing(tx), session.begin():
            if guard is not None:
                tx.guard(guard)
            for engine, rm in engines.items():
                connection = session.connection(bind_arguments={"bind": engine})
                _listen(connection, "commit", commit)
                _listen(connection, "rollback", roll_back)
                tx.enlist(rm, unwrap(connection))
            yield tx.gtrid
    except Exception as error:
        if failure is not None:
            raise failure  # the session may have found its connections lost when it rolled back
        tx.mark(error)
        tx.explain(error)
        raise
