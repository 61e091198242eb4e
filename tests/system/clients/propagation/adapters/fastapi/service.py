# SPDX-License-Identifier: Apache-2.0
"""Runs the scripts of test_pairs.py with FastAPI, an AsyncGlobalSession and httpx."""
import asyncio
import os

import httpx
import uvicorn
from fastapi import FastAPI
from fastapi.responses import PlainTextResponse
from sqlalchemy import create_engine, text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import Session

from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.asgi import JoinMiddleware
from txcoord.httpx import AsyncTransport, Transport
from txcoord.sqlalchemy import GlobalSession

PG, MY = (f"://app@127.0.0.1:{os.environ[name]}/bank" for name in ("PG_PORT", "MY_PORT"))
SERVICES = os.environ["SERVICES"].split(",")

engines = {"bank_pg": create_async_engine(f"postgresql+asyncpg{PG}"),
           "bank_my": create_async_engine(f"mysql+aiomysql{MY}")}
sessions = async_sessionmaker(class_=AsyncGlobalSession, engines={engine: rm for rm, engine in engines.items()})
http = httpx.AsyncClient(transport=AsyncTransport(*SERVICES), timeout=60)
blocking_engines = {"bank_pg": create_engine(f"postgresql+psycopg{PG}"), "bank_my": create_engine(f"mysql+pymysql{MY}")}
blocking_http = httpx.Client(transport=Transport(*SERVICES), timeout=60)
kept = []  # an event and a task for each step of `later`

app = FastAPI()
app.add_middleware(JoinMiddleware, paths=["/join"])


def told(error):
    return " ".join(f"{error!r} {error.__cause__ or ''}".split())


def request_of(step):
    _, method, url, *headers = step.split(" ")
    return httpx.Request(method, url, headers=[header.split(":", 1) for header in headers])


async def call(step):
    try:
        return f"call {(await http.send(request_of(step))).status_code}"
    except Exception as error:
        return f"call raised: {told(error)}"


async def run_sql(session, step):
    _, rm, sql = step.split(" ", 2)
    await session.execute(text(sql), bind_arguments={"bind": engines[rm].sync_engine})


def in_thread(step):
    try:
        if step.startswith("call"):
            return f"call {blocking_http.send(request_of(step)).status_code}"
        _, rm, sql = step.split(" ", 2)
        engine = blocking_engines[rm]
        with Session(engine) if sql.startswith("SELECT") else GlobalSession(engine, engines={engine: rm}) as session:
            session.execute(text(sql))
            session.commit()
        return "done"
    except Exception as error:
        return f"refused: {told(error)}"


async def run_later(go_on, step):
    await go_on.wait()
    if step.startswith("call"):
        return await call(step)
    try:
        async with sessions.begin() as session:
            await run_sql(session, step)
        return "done"
    except Exception as error:
        return f"refused: {told(error)}"


async def run_script(session, script, lines):
    """Returns the status of the response."""
    status, savepoints = 200, []
    for step in script.splitlines():
        verb, _, rest = step.partition(" ")
        match verb:
            case "sql":
                await run_sql(session, step)
            case "call":
                lines.append(await call(step))
            case "savepoint":
                savepoints.append(await session.begin_nested())
            case "rollback_to" | "release":
                try:
                    await getattr(savepoints.pop(), "commit" if verb == "release" else "rollback")()
                except Exception as error:
                    lines.append(f"refused: {told(error)}")
            case "thread":
                lines.append(await asyncio.get_running_loop().run_in_executor(None, in_thread, rest))
            case "later":
                kept.append((go_on := asyncio.Event(), asyncio.create_task(run_later(go_on, rest))))
            case "status":
                status = int(rest)
            case "fail":
                raise RuntimeError("planned failure")
    return status


@app.post("/root")
async def root(do: str):
    lines = []
    try:
        async with sessions.begin() as session:
            await run_script(session, do, lines)
        lines.append("committed")
    except Exception as error:
        lines.append(f"rolled back: {told(error)}")
    return PlainTextResponse("\n".join(lines))


@app.api_route("/join", methods=["GET", "POST"])
async def join(do: str):
    lines = []
    async with sessions.begin() as session:
        status = await run_script(session, do, lines)
    return PlainTextResponse("\n".join(lines), status)


@app.get("/later")
async def later():
    go_on, task = kept.pop(0)
    go_on.set()
    return PlainTextResponse(await task)


uvicorn.run(app, port=int(os.environ["PORT"]), timeout_keep_alive=600)
