# SPDX-License-Identifier: Apache-2.0
"""Runs the scripts of test_pairs.py with Django and httpx."""
import concurrent.futures
import contextvars
import functools
import os
import threading
from collections.abc import Mapping

import httpx
from django.conf import settings
from django.core.servers.basehttp import run
from django.core.wsgi import get_wsgi_application
from django.db import connections, transaction
from django.http import HttpResponse
from django.urls import path

from txcoord.django import atomic, client, joins
from txcoord.httpx import Transport

ALIASES = {"bank_pg": "default", "bank_my": "other"}


class Databases(threading.local, Mapping):
    """Django enlists PostgreSQL at once, and the other side may need it.  So only a script that uses it names it."""

    named = {alias: rm for rm, alias in ALIASES.items()}

    def choose(self, script):
        self.named = {"other": "bank_my"} | ({"default": "bank_pg"} if " bank_pg" in script else {})

    def __getitem__(self, alias):
        return self.named[alias]

    def __iter__(self):
        return iter(self.named)

    def __len__(self):
        return len(self.named)


GLOBAL = Databases()
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="none", TXCOORD_DATABASES=GLOBAL, DATABASES={
    alias: {"ENGINE": f"django.db.backends.{engine}", "NAME": "bank", "USER": "app", "HOST": "127.0.0.1",
            "PORT": os.environ[port]}
    for alias, engine, port in [("default", "postgresql", "PG_PORT"), ("other", "mysql", "MY_PORT")]})
http = httpx.Client(transport=Transport(*os.environ["SERVICES"].split(",")), timeout=60)
threads = concurrent.futures.ThreadPoolExecutor(1)
kept = []  # the steps of `later`, with their contexts


def told(error):
    return " ".join(f"{error!r} {error.__cause__ or ''}".split())


def call(step):
    _, method, url, *headers = step.split(" ")
    try:
        return f"call {http.request(method, url, headers=[header.split(':', 1) for header in headers]).status_code}"
    except Exception as error:
        return f"call raised: {told(error)}"


def run_sql(step):
    _, rm, sql = step.split(" ", 2)
    with connections[ALIASES[rm]].cursor() as cursor:
        cursor.execute(sql)


def run_aside(step):
    if step.startswith("call"):
        return call(step)
    try:
        run_sql(step)
        return "done"
    except Exception as error:
        return f"refused: {told(error)}"


def run_script(script, lines):
    """Returns the status of the response."""
    status, savepoints = 200, []
    for step in script.splitlines():
        verb, _, rest = step.partition(" ")
        match verb:
            case "sql":
                run_sql(step)
            case "call":
                lines.append(call(step))
            case "savepoint":
                savepoints.append(transaction.atomic(ALIASES[rest]))
                savepoints[-1].__enter__()
            case "rollback_to" | "release":
                try:
                    transaction.set_rollback(verb == "rollback_to", ALIASES[rest])
                    savepoints.pop().__exit__(None, None, None)
                except Exception as error:
                    lines.append(f"refused: {told(error)}")
            case "thread":
                lines.append(threads.submit(run_aside, rest).result())
            case "later":
                kept.append(functools.partial(contextvars.copy_context().run, run_aside, rest))
            case "status":
                status = int(rest)
            case "fail":
                raise RuntimeError("planned failure")
    return status


def root(request):
    lines = []
    GLOBAL.choose(request.GET["do"])
    try:
        with atomic(client, GLOBAL):
            run_script(request.GET["do"], lines)
        lines.append("committed")
    except Exception as error:
        lines.append(f"rolled back: {told(error)}")
    return HttpResponse("\n".join(lines))


def join(request):
    GLOBAL.choose(request.GET["do"])
    return joined(request)


@joins()
def joined(request):
    lines = []
    status = run_script(request.GET["do"], lines)
    return HttpResponse("\n".join(lines), status=status)


def later(_request):
    return HttpResponse(kept.pop(0)())


urlpatterns = [path("root", root), path("join", join), path("later", later)]
run("127.0.0.1", int(os.environ["PORT"]), get_wsgi_application(), threading=True)
