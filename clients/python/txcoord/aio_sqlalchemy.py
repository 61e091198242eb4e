# SPDX-License-Identifier: Apache-2.0
# mypy: allow-untyped-calls
"""txcoord.sqlalchemy for asyncio.  An AsyncSession runs an ordinary Session in a greenlet."""
import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import Any, Self, TypeVar

from sqlalchemy.ext.asyncio import AsyncSession

from . import aio
from .context import served_call
from .hooks import Hook
from .kv import Acquisition
from .sqlalchemy import GlobalSession, block_of_try, require_isolation
from .sqlalchemy_tries import Tries

__all__ = ["AsyncGlobalSession"]

Returned = TypeVar("Returned")


class AsyncGlobalSession(AsyncSession):
    """An AsyncSession whose transactions are global.  It takes the arguments of GlobalSession, with AsyncEngines."""

    sync_session_class = GlobalSession
    sync_session: GlobalSession

    async def __aenter__(self) -> Self:
        self.sync_session.__enter__()
        return await super().__aenter__()

    async def __aexit__(self, *error: Any) -> None:
        try:
            await super().__aexit__(*error)
        finally:
            self.sync_session.leave()

    async def run(self, function: Callable[[Any], Awaitable[Returned]], *, tries: int = 10, **options: Any) -> Returned:
        """As GlobalSession.run, with a coroutine function."""
        session, work = self.sync_session, Tries(self.sync_session)
        if call := served_call():
            require_isolation(call, session, options)
            with session.fresh_try(work):
                async with self.begin():
                    return await function(self)

        retries = session.retries_for(tries, options)
        async with retries:
            while True:
                tx = await aio.begin_try(retries, await self.run_sync(lambda _: session.connected_client()))
                with retries.attempt(tx):
                    async with aio.Transaction(tx), contextlib.AsyncExitStack() as stack:
                        stack.enter_context(session.fresh_try(work))
                        block = session.must_commit(block_of_try(tx, session, retries.options))
                        await self.run_sync(lambda _: block.__enter__())
                        stack.push_async_exit(lambda *error: self.run_sync(lambda _: block.__exit__(*error)))
                        return await function(self)
                await asyncio.sleep(retries.pause)

    async def gtrid(self) -> str:
        """As GlobalSession.gtrid."""
        return await self.run_sync(lambda _: self.sync_session.gtrid())

    async def guard(self, lock: Acquisition) -> None:
        """As GlobalSession.guard."""
        await self.run_sync(lambda _: self.sync_session.guard(lock))

    async def after_commit(self, function: Hook) -> None:
        """As GlobalSession.after_commit.  The function may be a coroutine function."""
        await self.run_sync(lambda _: self.sync_session.after_commit(function))

    async def after_rollback(self, function: Hook) -> None:
        """The same for a rollback."""
        await self.run_sync(lambda _: self.sync_session.after_rollback(function))
