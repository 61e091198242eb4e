# SPDX-License-Identifier: Apache-2.0
"""Services on FastAPI and Django for test_propagation.py.  Each adds 1 to an account, and then obeys `then`."""
import asyncio
import contextlib
import json
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import django
import httpx
import uvicorn
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.db import connection, connections, transaction
from django.http import HttpResponse, JsonResponse
from django.urls import path
from fastapi import Depends, FastAPI, Request, Response
from sqlalchemy import create_engine, event, text
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.orm import Session
from sqlalchemy.util import greenlet_spawn
from starlette.middleware.wsgi import WSGIMiddleware

import txcoord
from txcoord.aio_sqlalchemy import AsyncGlobalSession
from txcoord.asgi import JoinMiddleware
from txcoord.django import joins
from txcoord.client import shared_client
from txcoord.httpx import AsyncTransport, Transport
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
                                          "USER": "app", "HOST": SOCKET, "CONN_MAX_AGE": None},
                              "cache": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
django.setup()
api = FastAPI()
api.add_middleware(JoinMiddleware, paths=["/sync", "/async"])
roomy = create_engine(URL % DRIVERS[0])  # for the requests that need a second connection
tasks = []
heard = {}  # the hooks that have run, by account


def work(account, then):
    if then == "read":
        return "SELECT count(*) FROM acct"
    return f"UPDATE acct SET bal = bal + 1 WHERE id = {account}"


def hook(account, name):
    """Notes its name, and the change of the balance that it sees.  It writes, which a hook may do."""
    def run():
        with roomy.begin() as plain:
            plain.execute(text(work(int(account) + 150, "")))
            change = plain.scalar(text(f"SELECT bal % 10 FROM acct WHERE id = {account}"))
        heard.setdefault(int(account), []).append(f"{name} {change}")

    return run


def add_hooks(account, wrap=lambda function: function):
    txcoord.after_commit(lambda: 1 / 0)
    txcoord.after_commit(wrap(hook(account, "txcoord commit")))
    txcoord.after_rollback(wrap(hook(account, "txcoord rollback")))


def add_listeners(session, account):
    for name in "commit", "rollback":
        event.listen(session, f"after_{name}", lambda _, name=name: hook(account, f"own {name}")())


def status(then):
    if then in ("raise", "hook-raise"):
        raise ArithmeticError()
    return 402 if then == "refuse" else 200


@api.api_route("/sync", methods=["GET", "POST"])
def commits_itself(account: int, then: str):
    with GlobalSession(engine, engines={engine: RM}) as session:
        session.execute(text(work(account, then)))
        if then.startswith("hook"):
            add_hooks(account)
            add_listeners(session, account)
        if then not in ("forget", "read"):
            session.commit()
        if then == "twice":
            session.execute(text(work(account, then)))
            session.commit()
            assert session.scalar(text(f"SELECT bal % 10 FROM acct WHERE id = {account}")) == 2
        if then == "overlap":
            session.execute(text("SELECT 1"))
            with GlobalSession(engine, engines={engine: RM}) as second:
                second.execute(text(work(account, then)))
        if then == "swallow":
            with contextlib.suppress(ArithmeticError), session.begin():
                session.execute(text(work(account, then)))
                raise ArithmeticError()
    if then in ("plain", "audit"):
        with txcoord.alone() if then == "audit" else contextlib.nullcontext(), Session(roomy) as plain:
            plain.execute(text(work(account + 150, then)))
            plain.commit()
    if then == "comment":
        with Session(roomy) as plain:
            plain.execute(text("/* a debit */ " + work(account + 150, then)))
            plain.commit()
    if then == "begin":
        with shared_client(os.environ["TXCOORD"]).begin() as tx:
            tx.execute(RM, work(account + 150, then))
    if then == "early":
        with txcoord.alone():
            early = GlobalSession(roomy, engines={roomy: RM})
            early.execute(text("SELECT 1"))
        with early:
            early.execute(text(work(account + 150, then)))
            early.commit()
    return Response(status_code=status(then))


@api.post("/async/task")
async def leaves_a_task(account: int, then: str):
    async def job():
        async with AsyncGlobalSession(async_engine, engines={async_engine: RM}) as session:
            await session.execute(text(work(account, then)))
            has_written.set()
            await asyncio.sleep(0)
            await session.execute(text(work(account + 150, then)))
            await session.commit()

    has_written = asyncio.Event()
    tasks.append(asyncio.create_task(job()))
    await has_written.wait()


def usual_session():
    with GlobalSession(roomy, engines={roomy: RM}) as session:
        yield session


@api.post("/root")
def calls_with_the_usual_dependency(account: int, session=Depends(usual_session)):
    session.execute(text(work(account, "")))
    with httpx.Client(transport=Transport(OTHER), timeout=60) as other:
        other.post(f"{OTHER}/sync", params={"account": account, "then": ""}).raise_for_status()
    session.commit()


async def committed_after_the_response():
    async with AsyncGlobalSession(async_engine, engines={async_engine: RM}) as session, session.begin():
        yield session


@api.api_route("/async", methods=["GET", "POST"])
async def has_a_dependency(account: int, then: str, session=Depends(committed_after_the_response)):
    await session.execute(text(work(account, then)))
    if then.startswith("hook"):
        add_hooks(account, lambda function: lambda: asyncio.to_thread(function))
    if then == "hook":
        add_listeners(session.sync_session, account)
    if then.startswith("call-"):
        async with httpx.AsyncClient(transport=AsyncTransport(OTHER), timeout=60) as other:
            await other.post(f"{OTHER}/django/", params={"account": account, "then": then.removeprefix("call-")})
    if then == "redirect":
        return Response(status_code=307, headers={"Location": f"{OTHER}/plain/ticket"})
    return Response(status_code=status(then))


def in_new_thread(function):
    thread = threading.Thread(target=function)
    thread.start()
    thread.join()


def run_jobs(account):
    """Tells which of several threads were refused."""
    def job(name, block=contextlib.nullcontext):
        results[name] = ""
        try:
            with block(), connection.cursor() as cursor:
                if name == "copy" and KIND == "pg":
                    with cursor.copy("COPY acct (id, bal) FROM STDIN") as rows:
                        rows.write_row((-account, 0))
                else:
                    cursor.execute(work(account, name))
            if name == "read":
                with connection.chunked_cursor() as cursor:
                    cursor.execute(work(account, name))
                    results[name] = "" if list(cursor) else "no row"
        except txcoord.Error:
            results[name] = "refused"

    def jobs():
        for arguments in ["thread"], ["atomic", transaction.atomic], ["copy"], ["read"], ["alone", txcoord.alone]:
            job(*arguments)

    results = {}
    with ThreadPoolExecutor(1) as threads:
        threads.submit(job, "pool").result()
    in_new_thread(jobs)
    return JsonResponse(results)


def view(request):
    with connection.cursor() as cursor:
        cursor.execute(work(request.GET["account"], request.GET["then"]))
    if request.GET["then"] == "jobs":
        return run_jobs(int(request.GET["account"]) + 150)
    if request.GET["then"] == "thread":
        in_new_thread(lambda: connection.cursor().execute(work(int(request.GET["account"]) + 150, "")))
    if request.GET["then"] == "alias":
        with connections["cache"].cursor() as cursor:
            cursor.execute("SELECT 1")
            cursor.execute("CREATE TABLE cache (n)")
    if request.GET["then"].startswith("hook"):
        add_hooks(request.GET["account"])
        transaction.on_commit(hook(request.GET["account"], "own commit"))
        with transaction.atomic():
            transaction.on_commit(hook(request.GET["account"], "undone"))
            transaction.set_rollback(True)
    if request.GET["then"] == "swallow":
        with contextlib.suppress(ArithmeticError), transaction.atomic():
            raise ArithmeticError()
    if request.GET["then"] == "audit":
        with txcoord.alone(), connection.cursor() as cursor:
            cursor.execute(work(int(request.GET["account"]) + 150, ""))
    return HttpResponse(status=status(request.GET["then"]))


# --- random programs, for the differential test.  A program is a list of steps, and its answer has all that it has
# read.


class Failure(Exception):
    pass


def statement_of(step, first):
    account = first + step["row"]
    return {"read": f"SELECT bal FROM acct WHERE id = {account}",
            "add": f"UPDATE acct SET bal = bal * 3 % 1009 + {step['row']} + 1 WHERE id = {account}",
            "violate": f"INSERT INTO acct (id, bal) VALUES ({account}, 0)"}[step["do"]]


def run_in_session(session, steps, first, seen):
    for step in steps:
        if step["do"] == "raise":
            raise Failure()
        if step["do"] in ("commit", "rollback"):
            if not session.in_nested_transaction():
                getattr(session, step["do"])()
        elif step["do"] == "block":
            with contextlib.suppress(Exception), session.begin_nested():
                run_in_session(session, step["steps"], first, seen)
        else:
            result = session.execute(text(statement_of(step, first)))
            seen.extend([result.scalar()] if step["do"] == "read" else [])


def run_sessions(new_session, program, first):
    """Each block at the top is a session, and the steps between them share one more."""
    seen = []
    for step in program:
        with contextlib.suppress(Exception) if step.get("is_caught") else contextlib.nullcontext(), \
                new_session() as session:
            run_in_session(session, step.get("steps", [step]), first, seen)
            if step.get("commits", True):
                session.commit()
    return seen


programs = FastAPI()
programs.add_middleware(JoinMiddleware, paths=["/"], required=False)


@programs.post("/sync")
def runs_in_threads(program: str, first: int):
    return run_sessions(lambda: GlobalSession(engine, engines={engine: RM}), json.loads(program), first)


@programs.post("/async")
async def runs_on_the_loop(program: str, first: int):
    def new_session():
        return AsyncGlobalSession(async_engine, engines={async_engine: RM}).sync_session

    return await greenlet_spawn(run_sessions, new_session, json.loads(program), first)


def run_in_django(steps, first, seen):
    for step in steps:
        if step["do"] == "raise":
            raise Failure()
        if step["do"] == "block":
            catching = contextlib.suppress(Exception) if step["is_caught"] else contextlib.nullcontext()
            with catching, transaction.atomic():
                run_in_django(step["steps"], first, seen)
                transaction.set_rollback(not step["commits"])
        elif step["do"] not in ("commit", "rollback"):
            with connection.cursor() as cursor:
                cursor.execute(statement_of(step, first))
                seen.extend(cursor.fetchone() if step["do"] == "read" else [])
    return seen


def runs_in_django(request):
    return JsonResponse(run_in_django(json.loads(request.GET["program"]), int(request.GET["first"]), []), safe=False)


def runs_in_django_by_ticket(request):
    """Without a ticket, the view is as plain as it would be without txcoord."""
    return (joins()(runs_in_django) if "Txcoord-Ticket" in request.headers else runs_in_django)(request)


urlpatterns = [path("program", runs_in_django_by_ticket), path("", joins()(view)),
               path("optional", joins(required=False)(view)), path("unfiltered", view)]
app = FastAPI()


@app.get("/plain/hooks")
def shows_the_hooks(account: int):
    return heard.get(account, [])


@app.post("/plain/ticket")
def shows_its_ticket(request: Request):
    return request.headers.get("Txcoord-Ticket")


app.mount("/django", WSGIMiddleware(get_wsgi_application()))
app.mount("/django-asgi", get_asgi_application())
app.mount("/program", programs)
app.mount("", api)
uvicorn.run(app, port=int(PORT))
