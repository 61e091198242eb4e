# SPDX-License-Identifier: Apache-2.0
"""The Python package under uvicorn, gunicorn and uWSGI, and with what they bring along: anyio, greenlets, signals and
forks.

A fault here is usually a hang.  So each test runs a server, or one of lone_programs.py.
"""
import contextlib
import http.client
import os
import signal
import socket
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import lone_programs
import txcoord
from cluster import Cluster, Process, balances, poll
from paths import PYTHONPATH

pytestmark = pytest.mark.slow

PATIENCE = 60  # seconds
REQUESTS = 6


def environment(cluster, **more):
    path = f"{PYTHONPATH}:{os.path.dirname(__file__)}"
    return dict(os.environ, PYTHONPATH=path, PYTHONDONTWRITEBYTECODE="1", COORDINATORS=cluster.endpoint,
                MARIADB=cluster.mariadb.socket, COORDINATOR_PID=str(cluster.processes["txcoord"].pid), **more)


@contextlib.contextmanager
def started(cluster, command, **variables):
    """Runs a command, and kills all its processes at the end.  A failure shows their output."""
    cluster.write("program.log", "")
    process = Process(command, cluster.path("program.log"), env=environment(cluster, **variables),
                      start_new_session=True)
    try:
        yield process
    finally:
        print(cluster.tail("program", 30))
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.kill()
        cluster.processes["txcoord"].signal(signal.SIGCONT)


@pytest.fixture(scope="module")
def cluster():
    # The end of a session must not free a lock that was kept.  Requests wait for a row until the last one has arrived.
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=2)
        cluster.postgres.psql("-c", "CREATE ROLE app LOGIN")
        cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
        cluster.allow_enlisting("app")
        cluster.start_daemons()
        yield cluster


# --- servers


@contextlib.contextmanager
def served(cluster, *command, **variables):
    """Starts a server; {} in its command is its socket.

    Gives a function that sends a request and returns the response.
    """
    def connect():
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(PATIENCE)
        if connection.connect_ex(path) == 0:
            return connection
        connection.close()
        assert server.running(), "the server runs"
        return None

    def get(target):
        with poll(connect, PATIENCE, "the server listens") as connection:
            connection.sendall(f"GET {target} HTTP/1.1\r\nHost: bank\r\nConnection: close\r\n\r\n".encode())
            response = http.client.HTTPResponse(connection)
        response.begin()
        assert response.status == 200, f"the status of {target}"
        return response

    path = cluster.path("http.sock")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
    with started(cluster, [word.format(path) for word in command], **variables) as server:
        yield get


def test_uvicorn_frees_the_locks_of_a_client_that_leaves_a_stream(cluster):
    before = balances(cluster)
    with served(cluster, sys.executable, "-m", "uvicorn", "asgi_app:app", "--uds", "{}") as get:
        with get("/stream") as stream:
            assert stream.readline() == b"0 entries\n", "the first line"
            for what in ("lock", "row"):
                assert get(f"/impatient/{what}").read() == b'"gave up"', f"move_on_after ends the wait for a {what}"
        with txcoord.Client(cluster.endpoint) as client, client.lock("/stream", timeout=PATIENCE), \
                client.begin(timeout=PATIENCE) as tx:
            # The stream's own time-out is much longer.
            tx.execute("bank_pg", "SELECT 1 FROM acct WHERE id = 1 FOR UPDATE")
    assert balances(cluster) == before, "nothing is committed"


def serves_transfers(cluster, command, together=1, **variables):
    """All requests need the same row, and half of them the same lock.

    together: so many of them are in one process at once.
    """
    pg, my = balances(cluster)
    with served(cluster, *command, **variables) as get, ThreadPoolExecutor(REQUESTS) as threads:
        for path in ("/row", "/lock"):
            answers = list(threads.map(lambda target: get(target).read(), [f"{path}?together={together}"] * REQUESTS))
            assert answers == [b"done"] * REQUESTS, "the answers"
    expected = pg - 2 * REQUESTS, my + 2 * REQUESTS
    poll(lambda: balances(cluster) == expected, PATIENCE, "each request has committed once")


GUNICORN = sys.executable, "-m", "gunicorn", "--bind", "unix:{}", "wsgi_app:application"
UWSGI = os.path.join(os.path.dirname(sys.executable), "uwsgi"), "--http-socket", "{}", "--module", "wsgi_app", \
    "--need-app", "--processes", "2"


def test_gunicorn_serves_with_sync_workers(cluster):
    serves_transfers(cluster, [*GUNICORN, "--workers", "2", "--preload"])


def test_gunicorn_serves_with_a_gevent_worker(cluster):
    serves_transfers(cluster, [*GUNICORN, "-k", "gevent"], REQUESTS)


def test_gunicorn_serves_with_gevent_patched_after_the_preload(cluster):
    serves_transfers(cluster, [*GUNICORN, "-k", "gevent", "--preload"], REQUESTS)


def test_gunicorn_serves_with_gevent_patched_before_the_preload(cluster):
    serves_transfers(cluster, [*GUNICORN, "-k", "gevent", "--preload"], REQUESTS, PATCH_FIRST="1")


def test_uwsgi_serves_with_its_defaults(cluster):
    serves_transfers(cluster, UWSGI)


def test_uwsgi_serves_with_a_master_and_threads(cluster):
    serves_transfers(cluster, [*UWSGI, "--master", "--threads", "2"])


# --- programs


@pytest.mark.parametrize("name", lone_programs.PROGRAMS)
def test_program(cluster, name):
    with started(cluster, [sys.executable, lone_programs.__file__, name]) as process:
        poll(lambda: not process.running(), 2 * PATIENCE, "the program ends")
        assert process.child.returncode == 0
