# SPDX-License-Identifier: Apache-2.0
"""Lets the threads of a batch share the connections of Django.

Django has one connection for each thread and alias.  The batch borrows those of its first call, whose thread waits
until the end.  Each later call keeps its own object of Django, with its savepoints and its functions of on_commit, and
only gets the borrowed connection of the driver for its turn.
"""
import contextlib
import copy
import functools
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from django.db import connections  # type: ignore

from .block import Block, Branch, Link
from .callers import run_now
from .drivers import Rows
from .enlist import Watched
from .loans import Loan
from .refusals import intercept
from .turn import Turn
from .uninterrupted import in_callers_hub

_ROUTE = "ENGINE", "HOST", "PORT", "NAME", "USER", "TIME_ZONE", "OPTIONS"  # A program can change these for a tenant.


def kind_of(databases: Mapping[str, str]) -> str | None:
    """Returns what calls must have in common to share connections, or None if this one must run alone."""
    parts = []
    for alias, rm in databases.items():
        connection = connections[alias]
        settings = connection.settings_dict
        has_autocommit = settings["AUTOCOMMIT"] if connection.connection is None else connection.autocommit
        if connection.in_atomic_block or not has_autocommit:
            return None
        parts.append((alias, rm, [settings.get(name) for name in _ROUTE]))
    return f"Django {parts}"


@in_callers_hub
def _run_beside(connection: Any, sql: str) -> None:
    with contextlib.closing(connection.copy()) as other, other.cursor() as cursor:
        cursor.execute(sql)


@in_callers_hub
def _close(connection: Any, of_driver: Any) -> None:
    """Closes a former connection of an alias as its backend would, which may return it to a pool."""
    former = copy.copy(connection)
    former.connection = of_driver
    with contextlib.suppress(Exception):
        former._close()


class BatchBlock(Block):
    """The block of one call of a batch."""

    tx: Turn

    def share(self, rm: str, connection: Any, link_of: Callable[[Any], Link], until_end: contextlib.ExitStack,
              in_work: contextlib.ExitStack) -> None:
        """Gives an alias the batch's connection.  until_end is closed after the batch, and in_work before the turn
        ends."""
        if self.tx.is_first:
            self._lend(rm, connection, link_of(connection), until_end)
        loan = self.tx.batch.loans[rm]
        branch = loan.connection
        if not self.tx.is_first:
            _replace(connection, until_end, connection=branch.link.connection, closed_in_transaction=False,
                     health_check_done=True)

        if loan.is_enlisted:
            self.branches.append(branch)
        elif hasattr(branch.link.connection, "query"):
            in_work.enter_context(self.enlist_at_first_use(rm, branch.link))
        else:
            self._begin_branch(rm, branch.link.connection)
            self.branches.append(branch)
        until_end.callback(intercept(connection, ["create_cursor"], lambda _: self._use(rm)).remove)
        until_end.callback(intercept(connection, ["close"], lambda _: self.tx._claim_batch()).remove)

    def _lend(self, rm: str, connection: Any, link: Link, until_end: contextlib.ExitStack) -> None:
        """If the batch is broken off, its slow call keeps the driver's connection, and this thread connects again."""
        def give_back(_is_discarded: bool) -> None:
            if batch.is_broken:
                _close(connection, link.connection)

        def forget() -> None:
            if batch.is_broken:
                connection.connection = None

        if link.dialect is None:
            raise TypeError(f"the database for '{rm}' cannot be enlisted: only PostgreSQL, MariaDB and MySQL can")
        batch = self.tx.batch
        batch.loans[rm] = Loan(None, Branch(rm, link, link.place()), give_back,
                               functools.partial(_run_beside, connection))
        until_end.callback(forget)

    def _begin_branch(self, rm: str, connection: Any) -> None:
        with self.tx._lending(rm, None) as owner:
            owner._enlist_loan(rm, owner.loans[rm], Watched(connection))
        run_now(self.tx._begin_use(rm))

    def _use(self, rm: str) -> None:
        if self.tx.is_running and self.tx.batch.loans[rm].is_enlisted:
            run_now(self.tx._begin_use(rm))

    def query(self, rm: str, sql: str, params: Sequence[Any]) -> Rows | None:
        if rm in self.tx.batch.loans:
            self._use(rm)
        return super().query(rm, sql, params)


def _replace(target: Any, stack: contextlib.ExitStack, **values: Any) -> None:
    stack.callback(vars(target).update, {name: getattr(target, name) for name in values})
    vars(target).update(values)
