# SPDX-License-Identifier: Apache-2.0
"""The way of load.py that uses asyncpg and aiomysql."""
import io
import os
from typing import Any

import aiomysql
import asyncpg

import txcoord.aio
from load import (MY, PG, RMS, SELECT, UPDATE, Step, Way, check_changed, check_prices, databases_of, lines,
                  options_of, plain_begin)


class Asyncpg(Way):
    async def connect(self) -> None:
        self.connections = [await asyncpg.connect(), await aiomysql.connect(
            unix_socket=os.environ["BENCH_MY"], user="app", db="bank", autocommit=True)]
        self.tx: Any = None
        if self.is_global:
            self.client = txcoord.aio.Client()
            await self.client.open()

    async def run(self, database: int, sql: str, *values: int) -> Any:
        """Returns asyncpg's command tag, or aiomysql's cursor."""
        if database == PG:
            return await self.connections[PG].execute(sql.format("$1", "$2"), *values)
        cursor = await self.connections[MY].cursor()
        await cursor.execute(sql.format("%s", "%s"), values or None)
        return cursor

    async def update(self, database: int, amount: int) -> None:
        result = await self.run(database, UPDATE, amount, next(self.accounts))
        check_changed(int(result.split()[1]) if database == PG else result.rowcount)

    async def select(self, database: int, count: int) -> None:
        first = next(self.accounts)
        if database == PG:
            rows = await self.connections[PG].fetch(SELECT.format("$1", "$2"), first, first + count)
        else:
            rows = await (await self.run(MY, SELECT, first, first + count)).fetchall()
        check_prices((row[1] for row in rows), first, count)

    async def copy(self, database: int, count: int) -> None:
        await self.connections[database].copy_to_table("loaded", source=io.BytesIO(lines(count).encode()))

    async def undo(self, database: int, amount: int) -> None:
        await self.run(database, "SAVEPOINT trial")
        await self.update(database, amount)
        await self.run(database, "ROLLBACK TO SAVEPOINT trial")

    async def call(self, database: int, count: int) -> None:
        steps = [Step("update", database, -1)] * count
        if not self.is_global:
            await self.transact_plainly("default", steps, [database])
            return
        async with await self.client.join(await self.tx.export()) as part:
            await part.enlist(RMS[database], self.connections[database])
            await self.await_work(steps)
        await self.tx.reattach(part.receipt)

    async def transact(self, kind: str, steps: list[Step]) -> None:
        if not self.is_global:
            await self.transact_plainly(kind, steps, databases_of(steps))
        elif kind == "snapshot":
            async with self.client.snapshot(connections=dict(zip(RMS, self.connections))):
                await self.await_work(steps)
        else:
            async with self.lock(self.client, kind) as lock, self.client.begin(**options_of(kind)) as self.tx:
                if lock:
                    await self.tx.guard(lock)
                for database in databases_of(steps):
                    await self.tx.enlist(RMS[database], self.connections[database])
                await self.await_work(steps)

    async def transact_plainly(self, kind: str, steps: list[Step], databases: list[int]) -> None:
        for database in databases:
            for sql in plain_begin(kind, database):
                await self.run(database, sql)
        if kind == "locked":
            await self.run(PG, self.plain_lock)
        await self.await_work(steps)
        for database in databases:
            await self.run(database, "COMMIT")
