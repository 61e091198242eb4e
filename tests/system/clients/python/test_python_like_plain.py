# SPDX-License-Identifier: Apache-2.0
"""An enlisted connection gives what the plain driver would give, or the transaction is refused."""
import asyncio
import contextlib
import functools
import os
import subprocess
import sys
from unittest import mock

import asyncpg
import psycopg
import pymysql
import pytest
import sqlalchemy
from django.db import connections

import txcoord.aio
import txcoord.aio_enlist
import txcoord.client
import txcoord.django
from cluster import Cluster, balances
from enlisted import accounts
from paths import PYTHONPATH
from python_ways import ALIASES, WAYS, in_way, set_up_django
from txcoord.sqlalchemy import GlobalSession

TAKE, GIVE = "UPDATE acct SET bal = bal - 1 WHERE id = 1", "UPDATE acct SET bal = bal + 1 WHERE id = 1"
READ = "SELECT bal FROM acct WHERE id = 2"
PORT = int(os.environ.get("PGPORT", 5432))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",)) as cluster:
        cluster.start_databases(rows=3)
        accounts(cluster)
        cluster.postgres.psql("-c", "CREATE TABLE wide (a int); GRANT ALL ON wide TO app")
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def in_ways(*names):
    """Makes a test for each of these ways, or for all.  The function gets the cluster and the Way."""
    def decorate(case):
        @pytest.mark.parametrize("name", names or WAYS)
        def test(cluster, client, name):
            in_way(name, client, cluster.endpoint, {"host": cluster.postgres.folder, "port": PORT},
                   cluster.mariadb.socket, functools.partial(case, cluster))
        return test
    return decorate


@contextlib.contextmanager
def moves(cluster, amount):
    pg, my = balances(cluster)
    yield
    assert balances(cluster) == (pg - amount, my + amount)


def transfer(pg, my):
    pg.execute(TAKE)
    my.execute(GIVE)


# --- savepoints


@in_ways("psycopg2", "psycopg", "asyncpg", "session", "django")
def test_a_failed_rollback_to_a_savepoint_leaves_only_a_rollback(cluster, way):
    def work(side, *databases):
        transfer(*databases)
        with contextlib.suppress(Exception):
            databases[side].execute("/* undo */ rollback to savepoint absent")

    with moves(cluster, 0):
        pytest.raises(txcoord.RolledBack, way.run, functools.partial(work, 0))
        pytest.raises(txcoord.RolledBack, way.run, functools.partial(work, 1)).match("savepoint has failed")


@in_ways("session", "connection", "async_session", "django")
def test_nested_blocks_undo_their_own_work_and_that_of_their_helpers(cluster, way):
    def work(*databases):
        for database, sql in zip(databases, (TAKE, GIVE)):
            with database.savepoint():
                database.execute(sql)
                with contextlib.suppress(LookupError), database.savepoint():
                    database.execute(sql)
                    with database.savepoint():
                        database.execute(sql)
                    raise LookupError

    with moves(cluster, 1):
        way.run(work)


@in_ways("asyncpg")
def test_a_read_only_transaction_of_asyncpg_does_not_write(cluster, way):
    async def helper(connection):
        with pytest.raises(asyncpg.ReadOnlySQLTransactionError):
            async with connection.transaction(readonly=True):
                await connection.execute(TAKE)
        async with connection.transaction(readonly=True):
            await connection.execute(READ)

    with moves(cluster, 1):
        way.run(lambda pg, my: (sqlalchemy.util.await_only(helper(pg.driver)), transfer(pg, my)))


# --- isolation levels


@in_ways("session")
def test_a_session_gets_the_fresh_rows_that_it_asks_for_or_a_refusal(cluster, way):
    def sees_a_commit(session, **more):
        connection = session.connection(**more)
        before = connection.exec_driver_sql(READ).scalar()
        cluster.mariadb.sql("UPDATE acct SET bal = bal + 1 WHERE id = 2")
        return session.scalar(sqlalchemy.text(READ)) != before

    my, fresh = way.engines[1], {"isolation_level": "READ COMMITTED"}
    with GlobalSession(my, engines={my: "bank_my"}, client=way.client) as session:
        assert session.run(functools.partial(sees_a_commit, execution_options=fresh))
        assert not session.run(sees_a_commit)
        for ask in (lambda _: session.connection(execution_options=fresh),
                    lambda _: session.connection({"bind": my.execution_options(**fresh)})):
            with pytest.raises(txcoord.Error, match="level READ COMMITTED"):
                session.run(lambda _: (session.connection(), ask(session)))
            with pytest.raises(txcoord.Error, match="level READ COMMITTED"):
                session.run(ask, isolation="repeatable read")


@in_ways("django")
def test_an_inner_block_of_django_gets_fresh_rows_or_a_refusal(cluster, way):
    def work(*_):
        txcoord.django.run(way.client, ALIASES, lambda: None, isolation="read committed")

    way.run(work)
    pytest.raises(txcoord.Error, way.run, work, isolation="repeatable read").match("does not give")


# --- the next user of the pool


@in_ways("session", "connection", "async_session")
def test_an_invalidated_connection_takes_its_settings_along(cluster, way):
    def work(pg, my):
        transfer(pg, my)
        pg.execute("SET search_path = tenant")
        pg._connect().invalidate()

    with moves(cluster, 1):
        pytest.raises((txcoord.Error, sqlalchemy.exc.PendingRollbackError), way.run, work, tries=1)
        way.run(transfer)


@in_ways("psycopg2", "psycopg", "asyncpg", "async_session", "django")
def test_a_read_only_connection_stays_so(cluster, way):
    way.local(lambda pg, my: (pg.execute("SET default_transaction_read_only = on"),
                              my.execute("SET SESSION TRANSACTION READ ONLY")))
    with moves(cluster, 0):
        for _ in range(2):
            way.run(lambda pg, my: (pg.execute(READ), my.execute(READ)))
        for write in (lambda pg, my: pg.execute(TAKE)), (lambda pg, my: my.execute(GIVE)):
            pytest.raises(Exception, way.run, write, tries=1).match("(?i)read.only")
    seen = []
    way.local(lambda pg, my: seen.extend([pg.execute("SHOW transaction_read_only"),
                                          my.execute("SELECT @@tx_read_only")]))
    assert seen == ["on", 1]


def test_a_prepared_statement_fails_once_at_most_after_a_change_of_its_table(cluster, client):
    def failures(read):
        def fails():
            try:
                read()
            except (psycopg.Error, asyncpg.PostgresError):
                return True
            return False

        assert not fails()
        cluster.postgres.psql("-c", f"ALTER TABLE wide ADD COLUMN c{len(changes)} int")
        changes.append(read)
        return [fails(), fails()]

    def by_psycopg():
        with client.begin() as tx:
            tx.enlist("bank_pg", blocking)
            blocking.execute("SELECT * FROM wide", prepare=True)

    async def by_asyncpg():
        async with txcoord.aio.Transaction(client.begin()) as tx:
            await tx.enlist("bank_pg", other)
            await other.fetch("SELECT * FROM wide")

    changes = []
    with psycopg.connect(cluster.postgres.conninfo("app")) as blocking, asyncio.Runner() as runner:
        other = runner.run(asyncpg.connect(host=cluster.postgres.folder, user="app", database="bank"))
        assert failures(by_psycopg) == failures(lambda: runner.run(by_asyncpg())) == [True, False]
        runner.run(other.close())


def test_a_copy_streams_from_another_connection(cluster, client):
    with psycopg.connect(cluster.postgres.conninfo("app")) as source, \
            psycopg.connect(cluster.postgres.conninfo("app")) as target, client.begin() as tx:
        tx.enlist("bank_pg", target)
        with source.cursor().copy("COPY (SELECT generate_series(1, 5000)) TO STDOUT") as rows, \
                target.cursor().copy("COPY wide (a) FROM STDIN") as copy:
            for data in rows:
                copy.write(data)
    assert cluster.postgres.psql("-c", "SELECT count(*) FROM wide") == "5000"


def test_a_backslash_is_read_as_the_session_reads_it(cluster, client):
    with moves(cluster, 0), psycopg.connect(cluster.postgres.conninfo("app"),
                                            options="-c standard_conforming_strings=off") as connection:
        with pytest.raises(txcoord.RolledBack, match="ran ROLLBACK"), client.begin() as tx:
            tx.enlist("bank_pg", connection)
            connection.execute(rf"SELECT '\''; ROLLBACK; {TAKE}; --'")


# --- drivers under other names, and wrappers

AS_MYSQLDB = """
import sys, pymysql
pymysql.install_as_MySQLdb()
import django.db, MySQLdb.connections, sqlalchemy, txcoord.django, txcoord.sqlalchemy
from django.conf import settings

socket, client = sys.argv[1], txcoord.Client(sys.argv[2])
sql = "UPDATE acct SET bal = bal + 1 WHERE id = 1"
settings.configure(DATABASES={"default": dict(ENGINE="django.db.backends.mysql", HOST=socket, NAME="bank", USER="app")})
txcoord.django.run(client, {"default": "bank_my"}, lambda: django.db.connection.cursor().execute(sql))

engine = sqlalchemy.create_engine(f"mysql://app@/bank?unix_socket={socket}")
with txcoord.sqlalchemy.GlobalSession(engine, engines={engine: "bank_my"}, client=client) as session:
    session.run(lambda _: session.execute(sqlalchemy.text(sql)))

with MySQLdb.connections.Connection(unix_socket=socket, user="app", database="bank") as copy, client.begin() as tx:
    tx.enlist("bank_my", copy)
    copy.cursor().execute(sql)
"""


def test_pymysql_works_under_the_name_of_mysqlclient(cluster):
    before = balances(cluster)[1]
    subprocess.run([sys.executable, "-c", AS_MYSQLDB, cluster.mariadb.socket, cluster.endpoint], check=True, timeout=60,
                   env=os.environ | {"PYTHONPATH": PYTHONPATH})
    assert balances(cluster)[1] == before + 3


class Proxy:
    """Passes all calls on, as the connections of DBUtils do."""

    def __init__(self, connection):
        self._con = connection

    def __getattr__(self, name):
        return getattr(self._con, name)


def test_django_does_not_commit_alone_through_a_wrapper(cluster, client):
    def work():
        connections["other"].cursor().execute(GIVE)
        raise LookupError

    engine = sqlalchemy.create_engine(f"mysql+mysqldb://app@/bank?unix_socket={cluster.mariadb.socket}",
                                      isolation_level="AUTOCOMMIT")
    with moves(cluster, 0), contextlib.ExitStack() as stack:
        set_up_django(stack, {"host": cluster.postgres.folder}, cluster.mariadb.socket)
        stack.callback(engine.dispose)
        connections["other"].ensure_connection()
        plain = connections["other"].connection
        traced = Proxy(plain)
        traced.__wrapped__ = plain
        pooled = stack.enter_context(contextlib.closing(engine.raw_connection()))
        for wrapper, error in (Proxy(plain), TypeError), (traced, LookupError), (pooled, LookupError):
            with mock.patch.object(connections["other"], "connection", wrapper):
                pytest.raises(error, txcoord.django.run, client, ALIASES, work)


@in_ways("psycopg2", "asyncpg")
def test_a_fault_in_an_adapter_is_no_lost_connection(cluster, way):
    with moves(cluster, 0), mock.patch.object(pymysql.Connection, "next_result", None), \
            mock.patch.object(txcoord.aio_enlist._Aiomysql, "_new_cursor", None):
        error = pytest.raises(txcoord.Error, way.run, transfer).value
    assert "TypeError" in str(error) and "lost" not in str(error) and not txcoord.is_retryable(error)


# --- a crowd of transactions


@pytest.fixture
def crowded(cluster):
    """A client that postpones each further begin, and has room for one."""
    with txcoord.Client(cluster.endpoint, max_transactions=txcoord.client.CROWD + 1) as client:
        crowd = [client.begin() for _ in range(txcoord.client.CROWD)]
        yield client
        assert all(tx.outcome is None for tx in crowd)


def test_waiters_take_no_room(cluster, crowded):
    waiters = [crowded.begin() for _ in range(6)]
    waiters.pop().rollback()
    waiters.pop().close()
    with moves(cluster, 2):
        for tx in waiters[:2]:
            with tx:
                tx.execute("bank_pg", TAKE)
                tx.execute("bank_my", GIVE)
            assert crowded.outcome(tx.gtrid) == txcoord.Code.OK
        for tx, doom in zip(waiters[2:], (waiters[2].cancel, waiters[3].set_rollback_only)):
            doom()
            with pytest.raises(txcoord.RolledBack), tx:
                pytest.raises(txcoord.Error, tx.execute, "bank_pg", TAKE)


def test_a_waiter_that_could_not_begin_never_commits(cluster, crowded):
    first, second, late = crowded.begin(), crowded.begin(), crowded.begin(timeout=0.001)
    with moves(cluster, 0):
        assert first.gtrid
        pytest.raises(txcoord.RolledBack, second.execute, "bank_pg", TAKE).match("max_transactions")
        first.close()
        pytest.raises(txcoord.RolledBack, second.execute, "bank_my", GIVE)
        pytest.raises(txcoord.RolledBack, second.commit)
        pytest.raises(txcoord.RolledBack, late.commit).match("time-out passed while it waited")
