# SPDX-License-Identifier: Apache-2.0
"""txcoord.sqlalchemy for an AsyncSession.  That is an ordinary Session in a greenlet, so the same block serves both."""
from __future__ import annotations

import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from typing import Any, Optional, TypeVar

from sqlalchemy.ext.asyncio import async_scoped_session
from sqlalchemy.util import await_only

from . import aio
from .aio_enlist import driver_below
from .names import Acquisition
from .sqlalchemy import _SessionBlock

__all__ = ["begin", "run"]

Returned = TypeVar("Returned")


@contextlib.asynccontextmanager
async def begin(client: aio.Client, session: Any, engines: Mapping[Any, str], *, guard: Optional[Acquisition] = None,
                **options: Any) -> AsyncIterator[str]:
    """As txcoord.sqlalchemy.begin, with an AsyncSession, and the name of each AsyncEngine."""
    async with client.begin(**options) as tx, _block(tx, session, engines, guard, options):
        yield tx.gtrid


async def run(client: aio.Client, session: Any, engines: Mapping[Any, str],
              function: Callable[[Any], Awaitable[Returned]], *,
              tries: int = 10, guard: Optional[Acquisition] = None, **options: Any) -> Returned:
    """As txcoord.sqlalchemy.run.  The function is a coroutine function."""
    async def once(tx: aio.Transaction) -> Returned:
        async with _block(tx, session, engines, guard, options):
            return await function(session)

    return await aio.run(client, once, tries=tries, **options)


@contextlib.asynccontextmanager
async def _block(tx: aio.Transaction, session: Any, engines: Mapping[Any, str], guard: Optional[Acquisition],
                 options: Mapping[str, Any]) -> AsyncIterator[None]:
    if isinstance(session, async_scoped_session):
        session = session()
    names = {getattr(engine, "sync_engine", engine): rm for engine, rm in engines.items()}
    block = _AsyncSessionBlock(tx._transaction, session.sync_session, options).begin(names, guard)
    async with contextlib.AsyncExitStack() as stack:
        await session.run_sync(lambda _: block.__enter__())
        stack.push_async_exit(lambda *error: session.run_sync(lambda _: block.__exit__(*error)))
        yield


class _AsyncSessionBlock(_SessionBlock):
    """The event loop runs the steps on the connections, so it must go on while the library waits."""

    def _wait_for(self, call: Callable[..., Any], *arguments: Any) -> None:
        await_only(aio._call(call, *arguments))

    def _begin_branch(self, rm: str, connection: Any) -> None:
        await_only(aio._call(self.tx.enlist, rm, driver_below(connection), cancel=self.tx.cancel))
