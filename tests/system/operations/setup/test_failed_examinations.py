# SPDX-License-Identifier: Apache-2.0
"""An examination of the server that fails changes nothing, unless the agent has no recent one that is complete."""
import contextlib
import os
import select
import socket
import socketserver
import threading
import time

import psycopg2
import pymysql
import pytest

from cluster import Cluster, poll
from databases import procedures_of
from programs import from_conda
from test_unsafe_settings import (WITH_BINARY_LOG, await_commits, await_refusal, changed, reading_the_binary_log,
                                  tables_of_gh_ost, transfer)

EXCUSED = 10  # seconds
GH_OST = b"_gho(#|$)"
SETTINGS = b"@@innodb_doublewrite"


class Canceller(socketserver.ThreadingUnixStreamServer):
    """Stands before the server, which then cancels each statement that has the text `victim`."""
    daemon_threads = True
    victim, cancelled = None, 0

    def __init__(self, path, target):
        super().__init__(path, None)
        os.chmod(path, 0o777)
        self.target = target
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request, _):
        with socket.socket(socket.AF_UNIX) as server, contextlib.suppress(OSError):
            server.connect(self.target)
            while data := (source := select.select([request, server], [], [])[0][0]).recv(1 << 16):
                if source is request and (victim := self.victim) and victim in data:
                    data = data[:5] + b"KILL QUERY CONNECTION_ID()".ljust(len(data) - 5)  # after the header
                    self.cancelled += 1
                (server if source is request else request).sendall(data)

    @contextlib.contextmanager
    def cancelling(self, victim):
        self.victim, self.cancelled = victim, 0
        try:
            yield
        finally:
            self.victim = None


@contextlib.contextmanager
def behind_a_canceller(**settings):
    with Cluster(settings=WITH_BINARY_LOG | settings) as cluster:
        cluster.start_databases(rows=10)
        with Canceller(cluster.path("canceller"), cluster.mariadb.socket) as cluster.canceller:
            section = cluster.agent_config("my").split("\nrm\n")[1]
            cluster.sections["my"] = section.replace(cluster.mariadb.socket, cluster.path("canceller"))
            cluster.start_daemons()
            yield cluster
            cluster.canceller.shutdown()


@pytest.fixture(scope="module")
def cluster():
    with behind_a_canceller() as cluster:
        yield cluster


def failing(cluster, kind):
    if kind == "my":
        return cluster.canceller.cancelling(SETTINGS)
    right = "SELECT ON pg_shdescription"  # Only the examination reads it.
    return changed(cluster, kind, f"REVOKE {right} FROM PUBLIC", f"GRANT {right} TO PUBLIC")


def is_refused(cluster, kind, check):
    return f"accept = {check}" in cluster.rms().get(f"bank_{kind}", {}).get("error", "")


def watch(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        yield
        time.sleep(0.2)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["pg", "my"])
def test_transactions_stop_only_if_it_keeps_failing(cluster, kind):
    await_commits(cluster)
    with failing(cluster, kind):
        for _ in watch(EXCUSED / 2):
            assert transfer(cluster) == ""
        poll(lambda: is_refused(cluster, kind, "examination"), EXCUSED + 10, "the agent refuses")
    await_commits(cluster)


@pytest.mark.parametrize("kind", ["pg", "my"])
def test_an_agent_refuses_until_its_first_one_is_complete(cluster, kind):
    cluster.processes[f"agent_{kind}"].stop(60)
    with failing(cluster, kind):
        cluster.start_agent(kind)
        poll(lambda: "accept = examination" in (transfer(cluster) or pytest.fail("a transfer has committed")), 30,
             "the new agent refuses")
    await_commits(cluster)


@pytest.mark.parametrize("victim", [SETTINGS, GH_OST], ids=["settings", "gh_ost"])
def test_a_cancelled_statement_lifts_no_refusal(cluster, victim):
    with tables_of_gh_ost(cluster), reading_the_binary_log(cluster.mariadb):
        await_refusal(cluster, "bank_my", "accept = gh_ost")
        with cluster.canceller.cancelling(victim):
            poll(lambda: cluster.canceller.cancelled >= 3, 30, "three statements are cancelled")
            assert is_refused(cluster, "my", "gh_ost")
    await_commits(cluster)


def check_that_nothing_is_refused(cluster):
    for _ in watch(EXCUSED + 5):
        assert not any("accept =" in rm["error"] for rm in cluster.rms().values())


@contextlib.contextmanager
def administrators(cluster):
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as pg, \
            pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank") as my:
        yield pg.cursor(), my.cursor()


@pytest.mark.slow
def test_locks_on_the_tables_of_txcoord_are_no_unsafe_setting(cluster):
    with administrators(cluster) as (pg, my):
        pg.execute("LOCK txcoord.branch, txcoord.swept, txcoord.participant")
        my.execute("LOCK TABLES txcoord_branch WRITE, txcoord_swept WRITE, txcoord_participant WRITE, "
                   f"{procedures_of('bank')}.log_position WRITE")
        check_that_nothing_is_refused(cluster)
    cluster.wait_ready()
    await_commits(cluster)


@pytest.mark.slow
def test_a_full_server_is_no_unsafe_setting(cluster):
    with contextlib.ExitStack() as sessions:
        for connect in (lambda: psycopg2.connect(cluster.postgres.conninfo()),
                        lambda: pymysql.connect(unix_socket=cluster.mariadb.socket, user="root")):
            with pytest.raises((psycopg2.Error, pymysql.Error), match="too many|1040"):
                for _ in range(1000):
                    sessions.callback(connect().close)
        check_that_nothing_is_refused(cluster)
    cluster.wait_ready()
    await_commits(cluster)


@pytest.mark.environment
def test_members_that_cannot_be_counted_tell_nothing_about_replication():
    with behind_a_canceller(mysqld=f"{from_conda('mysql-server=8.4')}/bin/mysqld") as cluster:
        cluster.sections["my"] = cluster.sections["my"].replace("asynchronous_failover", "synchronous_failover")
        with cluster.canceller.cancelling(b"COUNT(*) FROM performance_schema.replication_group_members"):
            cluster.start_agent("my")
            poll(lambda: is_refused(cluster, "my", "examination"), 15, "the agent names the failure")
        await_refusal(cluster, "bank_my", "semi-synchronous replication is off")
