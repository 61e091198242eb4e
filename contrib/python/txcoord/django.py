# SPDX-License-Identifier: Apache-2.0
"""Django's databases in a global transaction: a block like django.db.transaction.atomic, over several of them."""
from __future__ import annotations

import contextlib
import functools
import threading
import weakref
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Optional, TypeVar, cast

from django.conf import settings  # type: ignore
from django.core.exceptions import ImproperlyConfigured  # type: ignore
from django.db import Error, connections, transaction  # type: ignore
from django.db.backends.base.base import BaseDatabaseWrapper  # type: ignore

from .block import DIALECTS, SNAPSHOT_OPTIONS, Block, Link, open_blocks, outside_of_blocks, strength
from .client import Client
from .client import run as run_transaction
from .names import Acquisition
from .refusals import intercept
from .snapshot import Snapshot
from .transaction import Transaction

__all__ = ["atomic", "client", "run", "snapshot"]

Returned = TypeVar("Returned")
Function = TypeVar("Function", bound=Callable[..., Any])


class _ConfiguredClient:
    """Stands for the Client of settings.TXCOORD_ENDPOINT.  It connects at its first use, so that a module can import it
    before a test runner has changed the setting, and so that commands such as migrate need no coordinator."""

    def __init__(self) -> None:
        self._clients: dict[str, Client] = {}  # by endpoint

    def __getattr__(self, name: str) -> Any:
        if not hasattr(Client, name):  # Tools that search modules for tests must not make it connect.
            raise AttributeError(name)
        endpoint = getattr(settings, "TXCOORD_ENDPOINT", None)
        if not endpoint:
            raise ImproperlyConfigured(
                "set TXCOORD_ENDPOINT; in a test, list the aliases in the test class's `databases`")
        if endpoint not in self._clients:
            new = Client(endpoint)
            if self._clients.setdefault(endpoint, new) is not new:  # Another thread was faster.
                new.close()
        return getattr(self._clients[endpoint], name)

    def close(self) -> None:
        """The next use connects again."""
        while self._clients:
            self._clients.popitem()[1].close()


client = cast(Client, _ConfiguredClient())


class _Reusable(threading.local):
    """Makes a new block for each entry.

    As with Django's Atomic, one object can be nested in itself, and serve all threads.
    """

    def __init__(self, new_block: Callable[[], Any]) -> None:
        self._new_block = new_block
        self._entered: list[Any] = []

    def __call__(self, function: Function) -> Function:
        return cast(Function, self._new_block()(function))

    def __enter__(self) -> str:
        block = self._new_block()
        gtrid: str = block.__enter__()
        self._entered.append(block)
        return gtrid

    def __exit__(self, *error: Any) -> None:
        self._entered.pop().__exit__(*error)


def atomic(client: Client, databases: Mapping[str, str], *, guard: Optional[Acquisition] = None, savepoint: bool = True,
           durable: bool = False, **options: Any) -> _Reusable:
    """Commits the work of its block in all the databases, or in none of them.  It also works as a decorator.

    databases: the resource manager of each of Django's aliases, {"default": "bank_pg", "other": "bank_my"}; guard: a
    Lock, as for Transaction.guard; savepoint, durable: as for Django's atomic; options: of Client.begin.  Gives the
    transaction's gtrid.  Raises what Client.begin, Transaction.enlist and Transaction.commit do, and RolledBack after
    set_rollback.

    Functions of on_commit run when all databases have committed.  An inner block, of this function or of Django's
    atomic, is a savepoint.  The block must not begin inside of Django's atomic, and so not in a view of
    ATOMIC_REQUESTS.  Inside of the block, other aliases for the same databases are refused.
    """
    return _Reusable(lambda: _atomic(client, databases, guard, savepoint, durable, options))


@contextlib.contextmanager
def _atomic(client: Client, databases: Mapping[str, str], guard: Optional[Acquisition], savepoint: bool, durable: bool,
            options: Mapping[str, Any]) -> Iterator[str]:
    outer = _outer_block(databases)
    if outer is None:
        with client.begin(**options) as tx, _outermost(Block(tx, options), databases, guard):
            yield tx.gtrid
    else:
        _check_isolation(outer, options)
        with _inner(outer, databases, guard, savepoint, durable):
            yield outer.tx.gtrid


def run(client: Client, databases: Mapping[str, str], function: Callable[[], Returned], *, tries: int = 10,
        guard: Optional[Acquisition] = None, **options: Any) -> Returned:
    """Calls function in a block of atomic, and returns its result.  After an error that may go away it does so again,
    as txcoord.run does.  The function must read its objects itself, because a rollback does not restore them.

    Inside of another block it calls function only once, in a savepoint: only the whole transaction can be run again.
    """
    def once(tx: Transaction) -> Returned:
        with _outermost(Block(tx, options), databases, guard):
            return function()

    if _outer_block(databases) is None:
        return run_transaction(client, once, tries=tries, **options)
    with atomic(client, databases, guard=guard, **options):
        return function()


@contextlib.contextmanager
def snapshot(client: Client, databases: Mapping[str, str], **options: Any) -> Iterator[str]:
    """A block in which the databases only read, and show each global transaction in all of them or in none
    (doc/guide/snapshots.md).  It also works as a decorator.

    databases: as for atomic; options: of Client.snapshot.  Gives the gtrid.  The block must not begin inside of an
    atomic block.  Inside of another snapshot of these databases, it reads that snapshot.
    """
    outer = _outer_block(databases)
    if outer is not None and isinstance(outer.tx, Snapshot):
        yield outer.tx.gtrid
        return
    with client._new_snapshot((), **options) as tx, _outermost(Block(tx, SNAPSHOT_OPTIONS), databases, None):
        tx._take()
        yield tx.gtrid


def _outer_block(databases: Mapping[str, str]) -> Optional[Block]:
    """Returns the block that already has these aliases, if there is one."""
    blocks: set[Optional[Block]] = {getattr(connections[alias], "txcoord_block", None) for alias in databases}
    if len(blocks) > 1:
        raise transaction.TransactionManagementError(
            "an inner block names a database that the outer block lacks: name all databases in the outer block")
    return blocks.pop() if blocks else None


def _check_isolation(outer: Block, options: Mapping[str, Any]) -> None:
    """An inner block cannot change the isolation level.  Django's default is READ COMMITTED."""
    if strength(options.get("isolation")) > (outer.isolation or strength("read committed")):
        outer.refuse("an inner block asks for a stronger isolation level than the outer block: "
                     "pass this level to the outer block")


@contextlib.contextmanager
def _inner(outer: Block, databases: Mapping[str, str], guard: Optional[Acquisition], savepoint: bool,
           durable: bool) -> Iterator[None]:
    """A savepoint in each database.  Either all of them are released, or all are rolled back."""
    is_releasing = False
    try:
        with contextlib.ExitStack() as savepoints:
            for alias in databases:
                savepoints.enter_context(transaction.atomic(alias, savepoint, durable))
            if guard is not None:
                outer.tx.guard(guard)  # which holds for the whole transaction
            yield
            if any(transaction.get_rollback(alias) for alias in databases):
                for alias in databases:
                    transaction.set_rollback(True, alias)
            else:
                is_releasing = True
    except BaseException as error:
        if is_releasing:
            outer.set_rollback_only(f"an inner block could be kept only in some of its databases: {error}")
        raise


@contextlib.contextmanager
def _outermost(block: Block, databases: Mapping[str, str], guard: Optional[Acquisition]) -> Iterator[None]:
    """Enlists the connections, ends the transaction, and runs the functions of on_commit."""
    used = [connections[alias] for alias in databases]
    if used and all(map(_is_in_test_case, used)) and not isinstance(block.tx, Snapshot):
        yield from _in_test_case(block, databases, guard)
        return
    for connection in used:
        _make_ready(connection)
    hooks: dict[Any, list[Any]] = {}
    try:
        with contextlib.ExitStack() as stack, block.tx:
            stack.callback(block.close)
            for connection in used:
                with connection.wrap_database_errors:
                    _enlist(block, databases[connection.alias], _link(connection), stack)
                stack.enter_context(_in_atomic_block(connection, block, hooks))
            if guard is not None:
                block.tx.guard(guard)
            block.open()
            yield
            for connection in used:
                _pass_on_rollback(connection, block)
    except BaseException:
        for connection in used:
            _close_if_broken(connection)
        raise
    if any(one.is_discarded for one in block.tx._enlisted):
        for connection in used:
            _close_if_broken(connection)
    for connection in used:
        connection.run_on_commit = hooks[connection]
        connection.run_and_clear_commit_hooks()


def _is_in_test_case(connection: Any) -> bool:
    """True if only the atomic blocks of a django.test.TestCase are open.  Django marks them since its version 4.1."""
    blocks = getattr(connection, "atomic_blocks", [])
    return bool(blocks) and all(block._from_testcase for block in blocks)


def _in_test_case(block: Block, databases: Mapping[str, str], guard: Optional[Acquisition]) -> Iterator[None]:
    """A TestCase never commits.

    So the block is a savepoint in each database, and its global transaction has no branch.
    """
    with _inner(block, databases, guard, savepoint=True, durable=False), block.tx, contextlib.ExitStack() as stack:
        for alias in databases:
            connections[alias].txcoord_block = block
            stack.callback(setattr, connections[alias], "txcoord_block", None)
        yield
        for alias in databases:
            _pass_on_rollback(connections[alias], block)


def _enlist(block: Block, rm: str, link: Link, stack: contextlib.ExitStack) -> None:
    """A snapshot needs its connections at once, and PostgreSQL's drivers have no method that each statement passes."""
    if isinstance(block.tx, Snapshot) or not hasattr(link.connection, "query"):
        block.enlist(rm, link)
    else:
        stack.enter_context(block.enlist_at_first_use(rm, link))


def _make_ready(connection: Any) -> None:
    """Connects, as Django's atomic would, and checks that the connection can be enlisted."""
    if connection.in_atomic_block or not connection.get_autocommit():
        raise transaction.TransactionManagementError(
            f"the database '{connection.alias}' is in a transaction of its own: begin the global one outside of "
            "Django's atomic (for a view of ATOMIC_REQUESTS use transaction.non_atomic_requests; for a test, "
            "TransactionTestCase)")
    if hasattr(connection, "close_if_health_check_failed"):  # since Django 4.1
        connection.close_if_health_check_failed()
        connection.ensure_connection()
    _refuse_outsider(connection)


@contextlib.contextmanager
def _in_atomic_block(connection: Any, block: Block, hooks: dict[Any, list[Any]]) -> Iterator[None]:
    """Makes Django treat the connection as inside of its own atomic.

    At the end, moves the functions of on_commit to hooks.
    """
    def note_attempt(_name: str) -> None:
        block.set_rollback_only("the program called commit, rollback or set_autocommit for the database "
                                f"'{connection.alias}' inside of the global transaction: leave the block instead")

    connection.txcoord_block = block
    connection.autocommit = connection.needs_rollback = False
    connection.in_atomic_block = connection.commit_on_exit = True
    # Django refuses these calls in validate_no_atomic_block.
    attempts = intercept(connection, ["validate_no_atomic_block"], note_attempt)
    try:
        # This block sends nothing.  Django needs it to refuse a durable block.
        with transaction.atomic(connection.alias, savepoint=False):
            yield
    finally:
        attempts.remove()
        connection.txcoord_block = None
        connection.autocommit = True
        connection.in_atomic_block = connection.needs_rollback = False
        if connection.closed_in_transaction:
            connection.connection = None
        hooks[connection], connection.run_on_commit = connection.run_on_commit, []


def _pass_on_rollback(connection: Any, block: Block) -> None:
    """If Django would roll this database back, all are rolled back."""
    if connection.closed_in_transaction:
        block.set_rollback_only(f"the program closed the connection of the database '{connection.alias}' inside of "
                                "the block")
    elif connection.needs_rollback:
        block.set_rollback_only(f"Django has marked the database '{connection.alias}' for rollback: "
                                "the program called set_rollback, or caught an error without an inner atomic block")


def _close_if_broken(connection: Any) -> None:
    """After an error a connection may be lost, or still hold a branch whose outcome is unknown.

    Django then connects again.
    """
    try:
        connection.rollback()
    except Error:
        connection.close()


# --- outsiders

_notes: weakref.WeakKeyDictionary[Any, dict[Any, Any]] = weakref.WeakKeyDictionary()  # by the driver's connection


def _link(connection: Any) -> Link:
    dialect = DIALECTS.get(connection.vendor)
    return Link(connection.connection, dialect, {} if dialect is None else _notes.setdefault(connection.connection, {}))


def _refuse_outsider(connection: Any) -> None:
    for block in open_blocks():
        if connection.connection is None:
            return
        with connection.wrap_database_errors:
            block.refuse_outsider(_link(connection), f"Django's connection '{connection.alias}'",
                                  "inside of the block, use the alias that the block names")


def _refusing_outsiders(method: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(method)
    def checked(connection: Any, *arguments: Any) -> Any:
        _refuse_outsider(connection)
        return method(connection, *arguments)

    return checked


# Django calls _prepare_cursor for each new cursor, and validate_no_broken_transaction before each statement.  Its
# execute_wrappers would miss callproc, COPY, and the connections of copy().  The statements of connect are not refused,
# because the connection would then stay open without its settings, such as the time zone.
BaseDatabaseWrapper._prepare_cursor = _refusing_outsiders(BaseDatabaseWrapper._prepare_cursor)
BaseDatabaseWrapper.validate_no_broken_transaction = _refusing_outsiders(
    BaseDatabaseWrapper.validate_no_broken_transaction)
BaseDatabaseWrapper.connect = outside_of_blocks()(BaseDatabaseWrapper.connect)
