# SPDX-License-Identifier: Apache-2.0
"""Services on FastAPI and Django for test_propagation.py.  Each adds 1 to an account, and then obeys `then`."""
import os
import sys

import django
import httpx
import uvicorn
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, transaction
from django.http import HttpResponse
from django.urls import path
from fastapi import Depends, FastAPI, Request, Response
from sqlalchemy import create_engine, event, text
from sqlalchemy.ext.asyncio import create_async_engine
from starlette.middleware.wsgi import WSGIMiddleware

from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.asgi import JoinMiddleware
from txcoord.django import joins
from txcoord.httpx import AsyncTransport
from txcoord.sqlalchemy import GlobalSession

KIND, SOCKET, PORT, OTHER = sys.argv[1:]
RM = f"bank_{KIND}"
if KIND == "pg":
    URL, DRIVERS = f"postgresql+%s://app@/bank?host={SOCKET}", ("psycopg2", "asyncpg")
else:
    URL, DRIVERS = f"mysql+%s://app@/bank?unix_socket={SOCKET}", ("pymysql", "aiomysql")
# With one connection, a request that kept its own would stop all others.
engine = create_engine(URL % DRIVERS[0], pool_size=1, max_overflow=0)
async_engine = create_async_engine(URL % DRIVERS[1], pool_size=1, max_overflow=0)
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="none", TXCOORD_DATABASES={"default": RM},
                   TXCOORD_ENDPOINT=os.environ["TXCOORD"],
                   DATABASES={"default": {"ENGINE": f"django.db.backends.{URL.split('+')[0]}", "NAME": "bank",
                                          "USER": "app", "HOST": SOCKET, "CONN_MAX_AGE": None}})
django.setup()
api = FastAPI()
api.add_middleware(JoinMiddleware, paths=["/sync", "/async"])


def work(account, then):
    return "SELECT count(*) FROM acct" if then == "read" else f"UPDATE acct SET bal = bal + 1 WHERE id = {account}"


def status(then):
    if then == "raise":
        raise ArithmeticError()
    return 402 if then == "refuse" else 200


@api.api_route("/sync", methods=["GET", "POST"])
def commits_itself(account: int, then: str):
    with GlobalSession(engine, engines={engine: RM}) as session:
        session.execute(text(work(account, then)))
        if then == "hook":
            event.listen(session, "after_commit", print)
        if then not in ("forget", "read"):
            session.commit()
        if then == "twice":
            session.execute(text(work(account, then)))
            session.commit()
    return Response(status_code=status(then))


async def committed_after_the_response():
    async with AsyncGlobalSession(async_engine, engines={async_engine: RM}) as session, session.begin():
        yield session


@api.api_route("/async", methods=["GET", "POST"])
async def has_a_dependency(account: int, then: str, session=Depends(committed_after_the_response)):
    await session.execute(text(work(account, then)))
    if then.startswith("call-"):
        async with httpx.AsyncClient(transport=AsyncTransport(OTHER), timeout=60) as other:
            await other.post(f"{OTHER}/django/", params={"account": account, "then": then.removeprefix("call-")})
    if then == "redirect":
        return Response(status_code=307, headers={"Location": f"{OTHER}/plain/ticket"})
    return Response(status_code=status(then))


def view(request):
    with connection.cursor() as cursor:
        cursor.execute(work(request.GET["account"], request.GET["then"]))
    if request.GET["then"] == "hook":
        transaction.on_commit(print)
    return HttpResponse(status=status(request.GET["then"]))


urlpatterns = [path("", joins()(view)), path("optional", joins(required=False)(view)), path("unfiltered", view)]
app = FastAPI()


@app.post("/plain/ticket")
def shows_its_ticket(request: Request):
    return request.headers.get("Txcoord-Ticket")


app.mount("/django", WSGIMiddleware(get_wsgi_application()))
app.mount("", api)
uvicorn.run(app, port=int(PORT))
