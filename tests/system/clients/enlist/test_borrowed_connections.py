# SPDX-License-Identifier: Apache-2.0
"""A borrowed connection behaves as in a local transaction, and the answer about its branch is true.

tests/plugins/test_versions.py also runs this module on MySQL.
"""
import concurrent.futures
import contextlib
import os
import signal
import urllib.parse

import pymysql
import pytest

import txcoord
from cluster import Cluster, poll
from databases import set_up
from enlisted import accounts

pytestmark = pytest.mark.damages

# Each of these resource managers has a database of its own for txcoord's procedures.
SCHEMAS = {"backticks": "a`b``c %s", "longest": "ä" * 64, "accented": "bänk"}


def add_database(cluster, rm, schema):
    """Sets a database up, and returns its section of the agent's configuration."""
    cluster.mariadb.sql(f"SET NAMES utf8mb4; CREATE DATABASE `{schema.replace('`', '``')}`")
    done = set_up(cluster.mariadb.url(database=urllib.parse.quote(schema)), work="txagent@localhost")
    cluster.mariadb.grant_group(done.stderr, "app")
    return f"""    {rm}
        plugin = mysql
        socket = "{cluster.mariadb.socket}"
        user = txagent
        database = "{schema}"
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("pg", "my", *SCHEMAS)) as cluster:
        cluster.start_databases(rows=100)
        accounts(cluster)
        cluster.sections = {rm: add_database(cluster, rm, schema) for rm, schema in SCHEMAS.items()}
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def connect(cluster, **options):
    return contextlib.closing(pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank",
                                              **options))


def run(connection, sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchone()


def test_the_first_transaction_sees_the_writer_that_it_has_waited_for(cluster, client):
    """In MySQL, the library's query of information_schema once fixed the snapshot before the program's first lock."""
    read, lock = "SELECT bal FROM acct WHERE id = 4", "SELECT bal FROM acct WHERE id = 3 FOR UPDATE"
    waiting = f"SELECT 1 FROM information_schema.PROCESSLIST WHERE INFO = '{lock}'"

    def commit_when_awaited():
        poll(lambda: cluster.mariadb.sql(waiting), 30, "the reader waits")
        writer.commit()

    with connect(cluster) as writer, connect(cluster) as reader, concurrent.futures.ThreadPoolExecutor() as pool:
        run(writer, "UPDATE acct SET bal = bal + 1 WHERE id IN (3, 4)")
        written = run(writer, read)
        with client.begin() as tx:
            tx.enlist("bank_my", reader)
            committed = pool.submit(commit_when_awaited)
            run(reader, lock)
            committed.result()
            assert run(reader, read) == written


@pytest.mark.parametrize("rm, charset", [*((rm, "utf8mb4") for rm in SCHEMAS), ("accented", "latin1")])
def test_the_database_can_have_any_name(cluster, client, rm, charset):
    cluster.mariadb.sql("UPDATE acct SET bal = 0 WHERE id = 5")
    with connect(cluster, charset=charset) as connection, client.begin() as tx:
        tx.enlist(rm, connection)
        run(connection, "UPDATE acct SET bal = 1 WHERE id = 5")
    assert cluster.mariadb.sql("SELECT bal FROM acct WHERE id = 5") == "1"


def test_a_directory_without_the_name_of_the_database_is_explained(cluster, client):
    """The entry of a PostgreSQL database lacks this name."""
    with connect(cluster) as connection:
        with pytest.raises(txcoord.Error, match="no database of MariaDB or MySQL") as caught:
            with client.begin() as tx:
                tx.enlist("bank_pg", connection)
        assert not caught.value.retryable
        with client.begin() as tx:
            tx.enlist("bank_my", connection)


def run_group(cluster, group):
    status, out, errors = cluster.tool("tests/system/clients/enlist/enlist_borrowed", cluster.endpoint,
                                       cluster.postgres.conninfo("app"), "", cluster.mariadb.socket, "app", group)
    assert status == 0, out + errors


@pytest.mark.parametrize("group", ["killed_session", "killed_before", "option", "timed_out", "destroyed", "ended",
                                   "ended_and_failed", "deadlock", "failed_prepare", "read_only", "latin1"])
def test_in_c(cluster, group):
    run_group(cluster, group)


@pytest.mark.parametrize("group", ["destroyed_before_decision", "destroyed_after_decision"])
def test_a_connection_can_be_closed_after_an_unknown_outcome(cluster, monkeypatch, group):
    pid = cluster.processes["txcoord"].pid
    monkeypatch.setenv("COORDINATOR_PID", str(pid))
    try:
        run_group(cluster, group)
    finally:
        os.kill(pid, signal.SIGCONT)
