# SPDX-License-Identifier: Apache-2.0
"""Functions that run after the commit or the rollback of one transaction (doc/guide/hooks.md)."""
import asyncio
import contextvars
import dataclasses
import inspect
import logging
import os
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from .codes import Code
lazy from .context import alone  # This module is below that one.
from .savepoints import commands_in
from .uninterrupted import current_hub

type Hook = Callable[[], object]


def _log_failure() -> None:
    logging.getLogger("txcoord").exception("a hook has failed, which does not change the transaction's outcome")


@dataclasses.dataclass
class Entry:
    """A hook, with the place at which it was registered."""

    function: Hook
    after: Code  # OK or ROLLED_BACK
    context: contextvars.Context
    loop: asyncio.AbstractEventLoop | None
    hub: Any  # gevent's
    is_settled: bool  # No rollback to a savepoint concerns it.
    is_undone: bool = False  # The program has rolled back to a savepoint that is older than the hook.


class Hooks:
    """The hooks of one transaction.  The outermost code that ends the transaction runs them, and says so by `hold`."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self.is_held = False
        self._pid = 0
        # For each database or session: the savepoints since the first hook, with the number of hooks before each.
        self._savepoints: dict[str, list[tuple[str, int]]] = {}

    def hold(self) -> bool:
        """Returns True for the first caller, which must then run the hooks."""
        is_first, self.is_held = not self.is_held, True
        return is_first

    def add(self, function: Hook, after: Code, is_settled: bool = False) -> None:
        if not callable(function):
            raise TypeError(f"a hook must be a function without arguments, not a {type(function).__name__}")
        self._pid = os.getpid()
        self.entries.append(Entry(function, after, contextvars.copy_context(), asyncio._get_running_loop(),
                                  current_hub(), is_settled))

    def note(self, scope: str, sql: str) -> None:
        """Follows the savepoints.  One that is not known here is older than all hooks."""
        if not self.entries:
            return
        known = self._savepoints.setdefault(scope, [])
        for command, name in commands_in(sql):
            if command == "savepoint":
                known.append((name, len(self.entries)))
                continue
            place = next((place for place in reversed(range(len(known))) if known[place][0] == name), None)
            if command == "rollback":
                for entry in self.entries[0 if place is None else known[place][1]:]:
                    entry.is_undone = not entry.is_settled
            del known[0 if place is None else place + (command == "rollback"):]

    def take(self, outcome: Code | None) -> Iterator[Entry]:
        """Yields the hooks that are due, and forgets all.  None stands for a transaction that was only closed."""
        entries, self.entries = self.entries, []
        outcome = Code.ROLLED_BACK if outcome is None else outcome
        if entries and outcome in (Code.OK, Code.ROLLED_BACK) and self._pid == os.getpid():
            yield from (one for one in entries if one.after == (Code.ROLLED_BACK if one.is_undone else outcome))

    def run(self, outcome: Code | None, wait: Callable[[Awaitable[Any]], object] | None = None) -> None:
        """wait: awaits the result of a coroutine function, if the caller can."""
        for entry in self.take(outcome):
            call(entry.function, wait)

    async def run_in_task(self, outcome: Code | None) -> None:
        for entry in self.take(outcome):
            try:
                with alone():
                    if inspect.isawaitable(result := entry.function()):
                        await result
            except Exception:
                _log_failure()


def call(function: Hook, wait: Callable[[Awaitable[Any]], object] | None) -> None:
    """Runs a hook outside of all transactions, and logs its exception."""
    try:
        with alone():
            if not inspect.isawaitable(result := function()):
                return
            if wait is not None:
                wait(result)
                return
            if inspect.iscoroutine(result):
                result.close()
            raise TypeError("this transaction blocks, and so cannot await its hook: pass a plain function")
    except Exception:
        _log_failure()
