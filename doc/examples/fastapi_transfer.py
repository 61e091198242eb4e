"""Transfers from accounts in PostgreSQL to accounts in MariaDB, over HTTP: wholly or not at all.

    PYTHONPATH=clients/python:doc/examples uvicorn fastapi_transfer:app
    curl -d '{"debit": 1, "credit": 2, "amount": 5}' -H content-type:application/json localhost:8000/transfers

COORDINATORS says where the coordinators are, POSTGRES to which database the pool connects.
"""
import contextlib
import os

import asyncpg
import pydantic
import txcoord.aio
from fastapi import Depends, FastAPI, HTTPException, Request
from fastapi.responses import JSONResponse


@contextlib.asynccontextmanager
async def lifespan(app):
    async with txcoord.aio.Client(os.environ.get("COORDINATORS", "tcp://127.0.0.1:7400")) as client, \
            asyncpg.create_pool(os.environ.get("POSTGRES", "postgresql:///bank")) as pool:
        app.state.client, app.state.pool = client, pool
        yield


app = FastAPI()
app.router.lifespan_context = lifespan  # since FastAPI 0.93 also: FastAPI(lifespan=lifespan)


class Transfer(pydantic.BaseModel):
    debit: int  # the account in PostgreSQL
    credit: int  # the account in MariaDB
    amount: pydantic.conint(gt=0)


async def lent_connection(request: Request):
    """Of the pool; it goes back there behind the end of the transaction, as it must."""
    async with request.app.state.pool.acquire() as connection:
        yield connection


@app.post("/transfers")
async def make_transfer(order: Transfer, request: Request, pg=Depends(lent_connection)):
    async def transfer(tx):  # again after a deadlock, say
        await tx.enlist("bank_pg", pg)
        taken = await pg.execute("UPDATE acct SET bal = bal - $1 WHERE id = $2", order.amount, order.debit)
        given = await tx.execute("bank_my", "UPDATE acct SET bal = bal + ? WHERE id = ?", (order.amount, order.credit))
        if taken != "UPDATE 1" or given.affected != 1:
            raise HTTPException(404, "no such account")
        return {"transaction": tx.gtrid}

    try:
        return await txcoord.aio.run(request.app.state.client, transfer, timeout=10)
    except asyncpg.CheckViolationError:
        raise HTTPException(409, "insufficient funds") from None
    except txcoord.OutcomeUnknown as error:
        # It may be committed.  After a status 5xx, a proxy might try again and pay twice.  So only 200 means
        # "committed", and after 202 the caller must ask at Location.
        return JSONResponse({"transaction": error.gtrid, "outcome": "UNKNOWN"}, 202,
                            {"Location": f"/transfers/{error.gtrid}"})


@app.get("/transfers/{gtrid}")
async def show_transfer(gtrid: str, request: Request):
    return {"transaction": gtrid, "outcome": (await request.app.state.client.outcome(gtrid)).name}
