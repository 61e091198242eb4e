# SPDX-License-Identifier: Apache-2.0
"""A FastAPI application for tests/system/clients/python/test_python_servers.py."""
import contextlib
import os

import anyio
import txcoord.aio
from fastapi import FastAPI
from fastapi.responses import StreamingResponse

client = txcoord.aio.Client(os.environ["COORDINATORS"])


@contextlib.asynccontextmanager
async def lifespan(_app):
    async with client:
        yield


app = FastAPI()
app.router.lifespan_context = lifespan


@app.get("/stream")
async def stream():
    """Holds a lock and a row, and waits for changes that never come."""
    async def lines():
        async with client.lock("/stream"), client.begin(timeout=600) as tx:
            await tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1")
            async for entries in client.watch("/quiet/"):
                yield f"{len(entries)} entries\n"

    return StreamingResponse(lines())


@app.get("/impatient/{what}")
async def impatient(what: str):
    """Gives up a wait for the lock or the row that the stream holds."""
    with anyio.move_on_after(0.1):
        async with client.begin(timeout=600) as tx:
            await (client.lock("/stream") if what == "lock"
                   else tx.execute("bank_pg", "UPDATE acct SET bal = 0 WHERE id = 1"))
        return "got it"
    return "gave up"
