# SPDX-License-Identifier: Apache-2.0
"""Snapshots in Python, also with asyncio, and the examples of doc/guide/isolation.md.

test_frameworks.py has those of the frameworks.
"""
import asyncio
import contextlib
import os
import re
import subprocess
import sys

import aiomysql
import asyncpg
import MySQLdb
import psycopg
import psycopg2
import pymysql
import pytest
import sqlalchemy
from sqlalchemy.ext.asyncio import create_async_engine

import txcoord
import txcoord.aio
import txcoord.psycopg2
from cluster import Cluster, poll
from examples import blocks
from paths import PYTHONPATH
from txcoord import Code

GUIDE = "doc/guide/isolation.md"
RMS, SUM, TOTAL = ("bank_pg", "bank_my"), "SELECT sum(bal) FROM acct", 2000000
TRANSFER = [("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1"),
            ("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")]


class Mine(Exception):
    pass


@pytest.fixture(scope="module")
def cluster():
    """The account app has no grant from txcoord."""
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=10, balance=TOTAL // 20)
        cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app", "-c",
                              "CREATE DATABASE elsewhere")
        cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def connect(cluster, driver):
    pg, my = cluster.postgres.conninfo("app"), {"unix_socket": cluster.mariadb.socket, "user": "app", "db": "bank"}
    return contextlib.closing({
        "psycopg2": lambda: psycopg2.connect(pg, connection_factory=txcoord.psycopg2.Connection),
        "plain psycopg2": lambda: psycopg2.connect(pg),
        "psycopg": lambda: psycopg.connect(pg),
        "pymysql": lambda: pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank"),
        "mysqlclient": lambda: MySQLdb.connect(**my)}[driver]())


def rm_of(driver):
    return "bank_pg" if "pg" in driver else "bank_my"


def ask(connection, sql):
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute(sql)
        return cursor.fetchone()[0] if cursor.description else None


def now(cluster):
    return [int(cluster.postgres.psql("-c", SUM)), int(cluster.mariadb.sql(SUM))]


class Spoiler:
    """A function for `during`.

    It makes the first attempts void, with a transfer that commits when the pause has ended.
    """

    def __init__(self, client, attempts):
        self.client, self.attempts, self.calls = client, attempts, 0

    def __call__(self):
        self.calls += 1
        if self.calls <= self.attempts:
            self.client.oneshot(TRANSFER)


def await_no_snapshot(cluster):
    poll(lambda: "0" == cluster.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE state LIKE 'idle in "
                                              "transaction%'"), 60,
         "no transaction is open")


def test_it_does_not_change_and_cannot_write(cluster, client):
    before = now(cluster)
    with pytest.raises(txcoord.Error) as caught, client.snapshot(name="report") as tx:
        assert sorted(tx.rms) == sorted(RMS)
        client.oneshot(TRANSFER)
        assert [tx.execute(rm, SUM).scalar() for rm in RMS] == before
        tx.execute(*TRANSFER[0])
    assert caught.value.code == Code.EREFUSED and not caught.value.retryable


@pytest.mark.parametrize("drivers",
                         [("psycopg2", "pymysql"), ("psycopg", "mysqlclient"), ("plain psycopg2", "pymysql")], ids=str)
@pytest.mark.parametrize("void", [0, 2])
def test_own_connections_read_the_last_attempt_and_are_as_before(cluster, client, drivers, void):
    with connect(cluster, drivers[0]) as pg, connect(cluster, drivers[1]) as my:
        ask(my, "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED")
        spoiler = Spoiler(client, void)
        with client.snapshot(connections=dict(zip(RMS, (pg, my))), during=spoiler) as tx:
            before = now(cluster)
            client.oneshot(TRANSFER)
            assert [ask(pg, SUM), ask(my, SUM)] == before == [tx.execute(rm, SUM).scalar() for rm in RMS]
        assert spoiler.calls > void
        assert not pg.autocommit and not my.get_autocommit()
        assert ask(my, "SELECT CONCAT(@@tx_isolation, ' ', @@innodb_snapshot_isolation + 0)") == "READ-COMMITTED 0"
        assert [ask(pg, SUM), ask(my, SUM)] == now(cluster)
        for connection in (pg, my):
            ask(connection, TRANSFER[0][1])
            connection.rollback()


def test_a_locking_read_on_an_own_connection_shows_no_newer_row(cluster, client):
    with connect(cluster, "pymysql") as my, pytest.raises(pymysql.Error, match="1020"), \
            client.snapshot(connections={"bank_my": my}):
        client.oneshot(TRANSFER)
        ask(my, "SELECT bal FROM acct WHERE id = 1 LOCK IN SHARE MODE")


def test_a_connection_to_a_standby_or_another_database_is_refused(cluster, client):
    standby = cluster.postgres.replica(cluster.path("standby"))
    try:
        for conninfo in (standby.conninfo("app"), cluster.postgres.conninfo("app", "elsewhere")):
            with contextlib.closing(psycopg2.connect(conninfo)) as connection:
                with pytest.raises(txcoord.Error, match="bank_pg: the connection leads to a standby") as caught:
                    client.snapshot(connections={"bank_pg": connection})
                assert not caught.value.retryable and ask(connection, "SELECT 1") == 1
    finally:
        standby.kill()
    with connect(cluster, "pymysql") as my, pytest.raises(txcoord.Error, match="another database"):
        client.snapshot(connections={"bank_pg": my})


@pytest.mark.parametrize("driver", ["psycopg2", "psycopg", "pymysql"])
@pytest.mark.parametrize("by_hand", [False, True])
def test_an_open_transaction_is_refused_and_kept(cluster, client, driver, by_hand):
    with connect(cluster, driver) as connection:
        if by_hand and driver == "pymysql":
            connection.autocommit(True)
            ask(connection, "BEGIN")
        elif by_hand:
            connection.autocommit = True
            ask(connection, "BEGIN ISOLATION LEVEL REPEATABLE READ")
        ask(connection, "UPDATE acct SET bal = 7 WHERE id = 2")
        with pytest.raises(txcoord.Error, match="transaction of its own"):
            client.snapshot(connections={rm_of(driver): connection})
        assert ask(connection, "SELECT bal FROM acct WHERE id = 2") == 7


def reconnect(connection):
    with contextlib.suppress(pymysql.Error):
        ask(connection, "KILL CONNECTION_ID()")
    connection.ping(reconnect=True)


@pytest.mark.parametrize("driver, end", [
    ("psycopg2", lambda connection: connection.commit()),
    ("psycopg", lambda connection: ask(connection, "COMMIT AND CHAIN")),
    ("plain psycopg2", lambda connection: ask(connection, "COMMIT")),
    ("pymysql", lambda connection: connection.rollback()),
    ("pymysql", lambda connection: connection.begin()), ("pymysql", reconnect)])
def test_a_block_whose_connection_has_left_the_snapshot_raises(cluster, client, driver, end):
    with connect(cluster, driver) as connection:
        with pytest.raises(txcoord.RolledBack, match="snapshot"), \
                client.snapshot(connections={rm_of(driver): connection}):
            with contextlib.suppress(txcoord.Error):
                end(connection)
        assert ask(connection, "SELECT 1") == 1
    await_no_snapshot(cluster)


@pytest.mark.parametrize("driver", [None, "psycopg2", "psycopg"])
@pytest.mark.parametrize("change", ["TRUNCATE cut",
                                    "DROP TABLE cut; CREATE TABLE cut AS SELECT 1; GRANT SELECT ON cut TO PUBLIC"])
def test_a_table_that_is_truncated_or_replaced_meanwhile_does_not_look_empty(cluster, client, driver, change):
    cluster.postgres.psql("-c", "DROP TABLE IF EXISTS cut; CREATE TABLE cut AS SELECT 1; GRANT SELECT ON cut TO PUBLIC")
    with connect(cluster, driver or "psycopg") as own, pytest.raises(txcoord.Error, match="cut was trunc") as caught:
        with client.snapshot("bank_pg", connections={"bank_pg": own} if driver else {}) as tx:
            cluster.postgres.psql("-c", change)
            if driver:
                ask(own, "SELECT count(*) FROM cut")
            else:
                tx.execute("bank_pg", "SELECT count(*) FROM cut")
    assert caught.value.retryable


def test_an_exception_in_during_ends_everything(cluster, client):
    def fail():
        raise Mine

    with connect(cluster, "psycopg") as pg:
        with pytest.raises(Mine) as caught:  # which keeps the snapshot's object alive
            client.snapshot("bank_my", connections={"bank_pg": pg}, during=fail, timeout=3600)
        await_no_snapshot(cluster)
        assert not pg.autocommit and caught.value


def test_a_connection_cannot_join_later(cluster, client):
    with connect(cluster, "psycopg") as pg, client.snapshot() as tx, pytest.raises(txcoord.Error, match="cannot join"):
        tx.enlist("bank_pg", pg)


def test_run_takes_a_new_snapshot_after_a_lost_connection(cluster, client):
    def total(tx):
        tries.append(tx.gtrid)
        if len(tries) == 1:
            cluster.postgres.psql("-c", "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity"
                                        " WHERE state = 'idle in transaction' AND usename = 'txagent'")
        return sum(tx.execute(rm, SUM).scalar() for rm in RMS)

    tries = []
    assert txcoord.run(client, total, snapshot=True) == TOTAL and len(set(tries)) > 1
    for wrong in ("bank_pg", []):
        with pytest.raises(TypeError):
            txcoord.run(client, total, snapshot=wrong)
    with pytest.raises(TypeError, match="the name of a resource manager is to be a str, not list"):
        client.snapshot(["bank_pg", "bank_my"])


@pytest.mark.parametrize("driver", ["asyncpg", "psycopg", "sqlalchemy"])
def test_asyncio(cluster, client, driver):
    async def open_pg(stack):
        """Returns a connection, and a function that reads its sum."""
        if driver == "asyncpg":
            pg = await asyncpg.connect(host=cluster.postgres.folder, user="app", database="bank")
            stack.push_async_callback(pg.close)
            return pg, lambda: pg.fetchval(SUM)
        if driver == "sqlalchemy":
            engine = create_async_engine(f"postgresql+asyncpg://app@/bank?host={cluster.postgres.folder}")
            stack.push_async_callback(engine.dispose)
            pg = await stack.enter_async_context(engine.connect())
            return pg, lambda: pg.scalar(sqlalchemy.text(SUM))
        pg = await stack.enter_async_context(await psycopg.AsyncConnection.connect(cluster.postgres.conninfo("app")))
        return pg, lambda: first(pg)

    async def first(connection):
        async with connection.cursor() as cursor:
            await cursor.execute(SUM)
            return (await cursor.fetchone())[0]

    async def main():
        async with txcoord.aio.Client(cluster.endpoint) as aio, contextlib.AsyncExitStack() as stack:
            pg, read_pg = await open_pg(stack)
            my = await stack.enter_async_context(aiomysql.connect(unix_socket=cluster.mariadb.socket, user="app",
                                                                  db="bank"))
            spoiler = Spoiler(client, 1)
            async with aio.snapshot(connections=dict(zip(RMS, (pg, my))),
                                    during=lambda: asyncio.to_thread(spoiler)) as tx:
                before = now(cluster)
                await aio.oneshot(TRANSFER)
                assert [await read_pg(), await first(my)] == before and tx.rms == RMS and spoiler.calls > 1
            assert tx.outcome == Code.OK and [await read_pg(), await first(my)] == now(cluster)
            assert (await txcoord.aio.run(aio, lambda tx: tx.execute("bank_my", SUM),
                                          snapshot=["bank_my"])).scalar() == now(cluster)[1]

    asyncio.run(main())


def test_the_guide_s_program_prints_what_its_comments_say(cluster):
    program = "".join(blocks(GUIDE, "python", "## Snapshots"))
    shell = {"TXCOORD": cluster.endpoint, "PYTHONPATH": PYTHONPATH, "PGHOST": cluster.postgres.folder,
             "MYSQL_URL": f"mysql://app@localhost/bank?socketPath={cluster.mariadb.socket}"}
    done = subprocess.run([sys.executable, "-c", program], env=os.environ | shell, capture_output=True, text=True,
                          timeout=300, check=False)
    assert done.returncode == 0 and done.stdout.splitlines() == re.findall(r"# prints: (.*)", program), done.stderr


def test_the_guide_s_script_prints_both_sums(cluster):
    script, = blocks(GUIDE, "sh", "## Snapshots")
    shell = {"TXCOORD": cluster.endpoint, "PATH": os.path.dirname(cluster.program("txsql")) + ":" + os.environ["PATH"]}
    said = subprocess.check_output(["sh", "-c", script], env=cluster.environment() | shell, text=True, timeout=300)
    assert [int(one) for one in re.findall(r"^ *(\d+) *$", said, re.MULTILINE)] == now(cluster)
