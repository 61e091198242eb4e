# SPDX-License-Identifier: Apache-2.0
"""txcoord.aio on real databases."""
import asyncio
import collections
import contextlib
import gc
import os
import random
import signal
import sys
import threading

import aiomysql
import asyncpg
import httpx
import psycopg
import pytest
import sqlalchemy
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine

import txcoord.aio
from cluster import Cluster, Process, balances, poll
from paths import PYTHONPATH, TOP
from python_steps import commit_unseen
from txcoord import Code

pytestmark = pytest.mark.damages

ROWS, BALANCE, WAITERS = 61, 1000, 59
TAKE, GIVE = "UPDATE acct SET bal = bal - $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"
LIMIT = 400  # seconds, after which a test that waits for itself is cancelled


def in_event_loop(coroutine):
    """Makes a test of a coroutine function, which gets the cluster and an asynchronous client."""
    async def with_client(cluster):
        async with txcoord.aio.Client(cluster.endpoint) as client:
            await asyncio.wait_for(coroutine(cluster, client), LIMIT)

    def test(cluster):
        asyncio.run(with_client(cluster))

    return test


async def until(function, what):
    """poll, while the event loop goes on."""
    await asyncio.to_thread(poll, function, 60, what)


def waiting(cluster):
    """How many sessions wait for a lock in PostgreSQL."""
    return int(cluster.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"))


def has_no_locks(cluster):
    return (cluster.postgres.psql("-c", "SELECT count(*) FROM pg_locks WHERE relation = 'acct'::regclass") == "0"
            and cluster.mariadb.locked_rows("acct") == 0)


async def move(tx, account, amount=5):
    await tx.execute("bank_pg", TAKE, (amount, account))
    await tx.execute("bank_my", GIVE, (amount, account))


@pytest.fixture(scope="module")
def cluster():
    # Sessions outlive the coordinator's sleep in one of the cases, and the first waiter for a row waits until all
    # others do.
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=ROWS, balance=BALANCE)
        cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app")
        cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
        cluster.allow_enlisting("app")
        cluster.start_daemons()
        yield cluster


# --- transactions


@in_event_loop
async def test_the_end_of_the_block_commits(cluster, client):
    async with client.begin(timeout=20) as tx:
        await move(tx, 1)
        assert tx.outcome is None, "nothing yet"
    assert balances(cluster, 1) == (BALANCE - 5, BALANCE + 5), "moved"
    assert tx.outcome == Code.OK == await client.outcome(tx.gtrid), f"outcome: {tx.outcome}"


@in_event_loop
async def test_an_exception_rolls_back(cluster, client):
    class Mine(Exception):
        pass

    async def block():
        async with client.begin() as tx:
            transactions.append(tx)
            await move(tx, 2)
            raise Mine

    transactions = []
    with pytest.raises(Mine):
        await block()
    assert balances(cluster, 2) == (BALANCE, BALANCE), "nothing moved"
    assert transactions[0].outcome == Code.ROLLED_BACK, "outcome"


@in_event_loop
async def test_every_call_of_a_transaction(cluster, client):
    async with client.begin() as tx:
        await tx.execute_list([("bank_pg", TAKE, (1, 3)), ("bank_my", GIVE, (1, 3))])
        await tx.savepoint("bank_pg", "one")
        await tx.execute("bank_pg", TAKE, (100, 3))
        await tx.rollback_to("bank_pg", "one")
        await tx.release("bank_pg", "one")
        async with txcoord.aio.Client(cluster.endpoint) as other, await other.join(await tx.export()) as joined:
            await tx.reattach(await joined.detach())
        await tx.commit()
        with pytest.raises(txcoord.Error) as caught:
            await tx.rollback()
        assert caught.value.code == Code.EPROTO, "over"
    assert balances(cluster, 3) == (BALANCE - 1, BALANCE + 1), "moved"
    tx = client.begin()
    await move(tx, 3)
    await tx.rollback()
    await tx.close()
    assert balances(cluster, 3) == (BALANCE - 1, BALANCE + 1), "rolled back"


@in_event_loop
async def test_a_client_is_opened_first_and_closed_once(cluster, _client):
    before, other = balances(cluster, 3), txcoord.aio.Client(cluster.endpoint)
    with pytest.raises(txcoord.Error) as caught:
        other.begin()
    assert "open()" in caught.value.text, "says what to do"
    await other.open()
    tx = other.begin()
    await move(tx, 3)
    await other.close()
    await other.close()
    with pytest.raises(txcoord.Error) as caught:
        await tx.commit()
    assert caught.value.code == Code.EPROTO, "closed"
    await until(lambda: has_no_locks(cluster), "the locks are gone")
    assert balances(cluster, 3) == before, "nothing moved"


@in_event_loop
async def test_the_holder_of_a_lock_commits_however_many_wait_for_it(cluster, client):
    async def waits():
        async with client.begin() as tx:
            await tx.execute("bank_pg", TAKE, (1, 4))

    async with client.begin() as holder:
        await holder.execute("bank_pg", TAKE, (1, 4))
        tasks = [asyncio.create_task(waits()) for _ in range(WAITERS)]
        await until(lambda: waiting(cluster) == WAITERS, "all of them wait")
    await asyncio.gather(*tasks)
    assert balances(cluster, 4)[0] == BALANCE - WAITERS - 1, f"all of them: {balances(cluster, 4)}"


# --- cancelled tasks


@in_event_loop
async def test_a_cancelled_task_has_rolled_back(cluster, client):
    async def waits():
        async with client.begin() as tx:
            transactions.append(tx)
            await tx.execute("bank_my", GIVE, (5, 5))
            await tx.execute("bank_pg", TAKE, (5, 5))

    transactions = []
    async with client.begin() as holder:
        await holder.execute("bank_pg", TAKE, (0, 5))
        task = asyncio.create_task(waits())
        await until(lambda: waiting(cluster) == 1, "it waits for the row")
        task.cancel()
        task.cancel()
        with pytest.raises(asyncio.CancelledError) as caught:
            await task
        error = caught.value
        assert getattr(error.__context__, "code", None) == Code.ECANCELED, \
            f"no time-out ended it: {repr(error.__context__)}"
        assert transactions[0].outcome == Code.ROLLED_BACK, "before it ended"
        assert cluster.mariadb.locked_rows("acct") == 0, "without locks"
    assert balances(cluster, 5) == (BALANCE, BALANCE), "nothing moved"


@in_event_loop
async def test_what_a_cancelled_call_did_is_not_committed(cluster, client):
    async def block():
        async with client.begin() as tx:
            await tx.execute("bank_my", GIVE, (5, 5))
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(tx.execute("bank_pg", "SELECT pg_sleep(60)"), 0.1)

    with pytest.raises(txcoord.RolledBack) as caught:
        await block()
    error = caught.value
    assert error.text and not error.retryable, f"in words: {error}"
    assert balances(cluster, 5) == (BALANCE, BALANCE), "nothing moved"


def test_a_thread_cancels_what_another_one_waits_for(cluster):
    def waits(tx):
        transactions.append(tx)
        tx.execute("bank_pg", TAKE, (5, 5))

    def cancels():
        poll(lambda: waiting(cluster) == 1, 30, "it waits for the row")
        transactions[0].cancel()

    transactions = []
    with txcoord.Client(cluster.endpoint) as client, client.begin() as holder:
        holder.execute("bank_pg", TAKE, (0, 5))
        thread = threading.Thread(target=cancels)
        thread.start()
        with pytest.raises(txcoord.Error) as caught:
            txcoord.run(client, waits)
        assert caught.value.code == Code.ECANCELED, f"code: {caught.value}"
        thread.join()
    assert len(transactions) == 1 and transactions[0].outcome == Code.ROLLED_BACK, "and not tried again"


@in_event_loop
async def test_a_cancelled_commit_goes_on_and_tells_its_outcome(cluster, client):
    async def commits():
        async with asyncio.timeout(None) as limit, client.begin() as tx:
            transactions.append((tx, limit))
            await move(tx, 6)
            coordinator.signal(signal.SIGSTOP)
            stopped.set()

    coordinator = cluster.processes["txcoord"]
    transactions, stopped = [], asyncio.Event()
    task = asyncio.create_task(commits())
    try:
        await stopped.wait()
        tx, limit = transactions[0]
        limit.reschedule(asyncio.get_running_loop().time())
        while not limit.expired():
            await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert not task.done(), "it waits"
    finally:
        coordinator.signal(signal.SIGCONT)
    with pytest.raises(TimeoutError):
        await task
    assert tx.outcome == Code.OK, "committed"
    assert balances(cluster, 6) == (BALANCE - 5, BALANCE + 5), "moved"


# --- the application's own connections


def asyncpg_arguments(cluster):
    return {"host": cluster.postgres.folder, "user": "app", "database": "bank"}


def asyncpg_connection(cluster):
    return asyncpg.connect(**asyncpg_arguments(cluster))


def psycopg_connection(cluster):
    return psycopg.AsyncConnection.connect(cluster.postgres.conninfo("app"))


def aiomysql_connection(cluster):
    return aiomysql.connect(unix_socket=cluster.mariadb.socket, user="app", db="bank")


async def change(connection, amount, account):
    sql = f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}"
    if isinstance(connection, aiomysql.Connection):
        async with connection.cursor() as cursor:
            await cursor.execute(sql)
    else:
        await connection.execute(sql)


@contextlib.asynccontextmanager
async def connected(cluster, *connects):
    """A connection by each of these functions."""
    connections = [await connect(cluster) for connect in connects]
    try:
        yield connections
    finally:
        for connection in connections:
            await (connection.ensure_closed() if isinstance(connection, aiomysql.Connection) else connection.close())


@in_event_loop
async def test_enlisted_connections_commit_and_roll_back(cluster, client):
    class Mine(Exception):
        pass

    async def transfer(isolation, *errors):
        async with client.begin(isolation=isolation) as tx:
            await tx.enlist("bank_pg", pg)
            await tx.enlist("bank_my", my)
            await change(pg, -5, account)
            await change(my, 5, account)
            for error in errors:
                raise error

    for account, connect in ((7, asyncpg_connection), (8, psycopg_connection)):
        async with connected(cluster, connect, aiomysql_connection) as (pg, my):
            for isolation in (txcoord.Isolation.DEFAULT, txcoord.Isolation.SERIALIZABLE):
                await transfer(isolation)
                with pytest.raises(Mine):
                    await transfer(isolation, Mine())
            assert balances(cluster, account) == (BALANCE - 10, BALANCE + 10), "moved"
            assert not my.get_autocommit() and "query" not in vars(my), f"as before: {vars(my)}"
            async with pg.transaction():  # one of its own again
                await change(pg, -1, account)
            if connect == psycopg_connection:
                assert not pg.autocommit, "as before"
                await pg.commit()
            assert balances(cluster, account) == (BALANCE - 11, BALANCE + 10), "committed"
    with open(cluster.path("postgres.log"), encoding="utf-8") as log:
        assert "no transaction in progress" not in log.read(), "no needless warnings"


@in_event_loop
async def test_a_statement_prepared_before_a_table_changed_costs_one_transaction(cluster, client):
    async def ask(tx):
        await tx.enlist("bank_pg", connection)
        if connect == asyncpg_connection:
            return [tuple(row) for row in await connection.fetch("SELECT * FROM widened")]
        return await (await connection.execute("SELECT * FROM widened")).fetchall()

    for connect in (asyncpg_connection, psycopg_connection):
        cluster.postgres.psql("-c", "DROP TABLE IF EXISTS widened; CREATE TABLE widened (a int); "
                              "INSERT INTO widened VALUES (1);"
                                    "GRANT SELECT ON widened TO app")
        async with connected(cluster, connect) as (connection,):
            if connect == psycopg_connection:
                connection.prepare_threshold = 0
            assert await txcoord.aio.run(client, ask) == [(1,)], "prepared"
            cluster.postgres.psql("-c", "ALTER TABLE widened ADD b int")
            assert await txcoord.aio.run(client, ask, tries=2) == [(1, None)], f"prepared anew: {connect.__name__}"


@in_event_loop
async def test_a_transaction_ends_within_a_pipeline(cluster, client):
    before = balances(cluster, 8)
    async with connected(cluster, psycopg_connection) as (connection,):
        async with connection.pipeline(), client.begin() as tx:
            await tx.enlist("bank_pg", connection)
            await tx.execute("bank_my", GIVE, (5, 8))
            await change(connection, -5, 8)
        assert balances(cluster, 8) == (before[0] - 5, before[1] + 5), "moved"
        assert await (await connection.execute("SELECT 1")).fetchone() == (1,), "the connection works"


@in_event_loop
async def test_a_block_of_asyncpg_is_a_savepoint(cluster, client):
    async with connected(cluster, asyncpg_connection) as (pg,):
        async with client.begin() as tx:
            await tx.enlist("bank_pg", pg)
            async with pg.transaction():
                await change(pg, -1, 10)
            async with pg.transaction(isolation="read_committed"):
                await change(pg, -1, 10)
            with pytest.raises(asyncpg.CheckViolationError):
                await undone(pg)
            assert balances(cluster, 10)[0] == BALANCE, f"nothing yet: {balances(cluster, 10)}"
        assert balances(cluster, 10)[0] == BALANCE - 2, f"what its blocks left: {balances(cluster, 10)}"


async def undone(pg):
    async with pg.transaction():
        await change(pg, -10, 10)
        await change(pg, -10 * BALANCE, 10)


@in_event_loop
async def test_the_drivers_own_end_is_refused(cluster, client):
    """The program swallows the refusal."""
    async def block(connection, end):
        async with client.begin() as tx:
            await tx.enlist("bank_pg", pg)
            await tx.enlist("bank_my", my)
            await change(pg, -5, 11)
            await change(my, 5, 11)
            with contextlib.suppress(Exception):
                await getattr(connection, end)()

    async def of_sqlalchemy(end):
        async with engine.execution_options(logging_token="a copy").connect() as connection, client.begin() as tx:
            await tx.enlist("bank_pg", connection)
            await tx.execute("bank_my", GIVE, (5, 11))
            await connection.execute(sqlalchemy.text("UPDATE acct SET bal = bal - 5 WHERE id = 11"))
            with contextlib.suppress(Exception):
                await getattr(connection, end)()

    async with connected(cluster, psycopg_connection, aiomysql_connection) as (pg, my):
        for one, ends in ((pg, ("rollback", "commit", "tpc_rollback", "tpc_commit", "tpc_prepare")),
                          (my, ("rollback", "commit"))):
            for name in ends:
                with pytest.raises(txcoord.RolledBack) as caught:
                    await block(one, name)
                error = caught.value
                assert f"called {name} " in error.text and not error.retryable, f"the reason: {error}"
    engine = create_async_engine(f"postgresql+asyncpg://app@/bank?host={cluster.postgres.folder}")
    for name in ("rollback", "commit", "close"):
        with pytest.raises(txcoord.RolledBack) as caught:
            await of_sqlalchemy(name)
        error = caught.value
        assert f"called {name} " in error.text and not error.retryable, f"the reason: {error}"
    await engine.dispose()
    assert balances(cluster, 11) == (BALANCE, BALANCE), "nothing moved"


@in_event_loop
async def test_a_reset_of_asyncpg_is_noticed(cluster, client):
    async def block(connection):
        async with client.begin() as tx:
            await tx.enlist("bank_pg", connection)
            await tx.execute("bank_my", GIVE, (5, 11))
            await change(connection, -5, 11)
            await connection.reset()
            with pytest.raises(txcoord.Error, match="would commit by itself"):
                await change(connection, -5, 11)

    asyncio.get_running_loop().set_exception_handler(lambda *_: None)  # asyncpg reports the open transaction there
    async with connected(cluster, asyncpg_connection) as (pg,), asyncpg.create_pool(**asyncpg_arguments(cluster),
                                                                                    min_size=1) as pool:
        async with pool.acquire() as lent:
            for one in (pg, lent):
                with pytest.raises(txcoord.RolledBack) as caught:
                    await block(one)
                error = caught.value
                assert "was reset" in error.text and not error.retryable, f"the reason: {error}"
    asyncio.get_running_loop().set_exception_handler(None)
    assert balances(cluster, 11) == (BALANCE, BALANCE), "nothing moved"


@in_event_loop
async def test_an_exception_does_not_hide_a_commit_as_sql(cluster, client):
    async def work(tx):
        await tx.enlist("bank_pg", pg)
        commit_unseen(pg)
        raise error

    async def in_a_block(client, function):
        async with client.begin() as tx:
            await function(tx)

    async with connected(cluster, psycopg_connection) as (pg,):
        for run in (in_a_block, txcoord.aio.run):
            error = LookupError()
            with pytest.raises(txcoord.Mixed, match="own SQL") as caught:
                await run(client, work)
            assert caught.value.__cause__ is error


@in_event_loop
async def test_a_task_can_be_cancelled_after_a_commit_as_sql(cluster, client):
    async def block():
        async with tx:
            await tx.enlist("bank_pg", pg)
            commit_unseen(pg)
            task.cancel()
            await asyncio.Event().wait()

    async with connected(cluster, psycopg_connection) as (pg,):
        tx = client.begin()
        task = asyncio.create_task(block())
        await asyncio.wait([task])
    assert task.cancelled() and tx.outcome == Code.MIXED


@in_event_loop
async def test_what_went_back_to_its_pool_is_rolled_back(cluster, client):
    async def block():
        async with client.begin() as tx:
            async with pool.acquire() as pg:
                await tx.enlist("bank_pg", pg)
                await tx.execute("bank_my", GIVE, (5, 13))
                await change(pg, -5, 13)
            others.append(await pool.acquire())  # the same session, which must not notice anything
            blocks.append(others[0].transaction())
            await blocks[0].start()
            await change(others[0], -1, 13)

    others, blocks = [], []
    async with asyncpg.create_pool(**asyncpg_arguments(cluster), min_size=1, max_size=1) as pool:
        with pytest.raises(txcoord.RolledBack) as caught:
            await block()
        error = caught.value
        assert "returned to its pool" in error.text and not error.retryable, f"its cause: {error}"
        await blocks[0].commit()
        await pool.release(others[0])
    assert balances(cluster, 13) == (BALANCE - 1, BALANCE), "the other's alone"

    async def mysql_block():
        async with client.begin() as tx:
            await tx.execute("bank_pg", TAKE, (5, 14))
            async with my_pool.acquire() as my:
                await tx.enlist("bank_my", my)
                await change(my, 5, 14)
            async with my_pool.acquire() as other:
                await change(other, 1, 14)
                await other.commit()

    async with aiomysql.create_pool(unix_socket=cluster.mariadb.socket, user="app", db="bank", minsize=1,
                                    maxsize=1) as my_pool:
        with pytest.raises(txcoord.RolledBack):
            await mysql_block()
    assert balances(cluster, 14) == (BALANCE, BALANCE + 1), "the other's alone"


@in_event_loop
async def test_what_cannot_be_enlisted_is_told(cluster, client):
    for account, *connects in ((15, asyncpg_connection, aiomysql_connection), (16, psycopg_connection)):
        async with connected(cluster, *connects) as connections:
            for rm, connection in zip(("bank_pg", "bank_my"), connections):
                await connection.execute("BEGIN") if rm == "bank_pg" else await connection.begin()
                await change(connection, 5, account)
                async with client.begin() as tx:
                    with pytest.raises(txcoord.Error) as caught:
                        await tx.enlist(rm, connection)
                    error = caught.value
                    assert "commit or roll it back" in error.text, f"in a transaction of its own: {error}"
                    with pytest.raises(txcoord.RolledBack):
                        await tx.commit()
                await connection.execute("ROLLBACK") if rm == "bank_pg" else await connection.rollback()
                async with client.begin() as tx, client.begin() as other:
                    await tx.enlist(rm, connection)
                    for one in (tx, other):
                        with pytest.raises(txcoord.Error) as caught:
                            await one.enlist(rm, connection)
                        error = caught.value
                        assert "already" in error.text, f"enlisted already: {error}"
                    await other.rollback()
                    await tx.rollback()
        assert balances(cluster, account) == (BALANCE, BALANCE), "nothing moved"
    async with client.begin() as tx:
        with pytest.raises(TypeError, match="int"):
            await tx.enlist("bank_pg", 7)
        with pytest.raises(txcoord.RolledBack):
            await tx.commit()


@in_event_loop
async def test_a_lost_connection_is_told_each_time_that_it_is_enlisted(cluster, client):
    def end_session(connection):
        if isinstance(connection, aiomysql.Connection):
            cluster.mariadb.sql(f"KILL {connection.thread_id()}")
        else:
            pid = connection.get_server_pid() if isinstance(connection,
                                                            asyncpg.Connection) else connection.info.backend_pid
            cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({pid}, 10000)")

    for rm, connect in (("bank_pg", asyncpg_connection), ("bank_pg", psycopg_connection),
                        ("bank_my", aiomysql_connection)):
        async with connected(cluster, connect) as (connection,):
            end_session(connection)
            for _ in range(2):  # the driver notices it only once
                async with client.begin() as tx:
                    with pytest.raises(txcoord.Error) as caught:
                        await tx.enlist(rm, connection)
                    error = caught.value
                    await tx.rollback()
                assert error.code == Code.ERMFAIL and error.retryable and "open a new one" in error.text, \
                    f"{connect.__name__}: {error}"


@in_event_loop
async def test_mariadb_undoes_only_the_statement_that_has_failed(cluster, client):
    async with connected(cluster, asyncpg_connection, aiomysql_connection) as (pg, my), client.begin() as tx:
        await tx.enlist("bank_pg", pg)
        await tx.enlist("bank_my", my)
        await change(pg, -5, 17)
        with pytest.raises(aiomysql.Error):
            await change(my, -10 * BALANCE, 17)
        await change(my, 5, 17)
    assert balances(cluster, 17) == (BALANCE - 5, BALANCE + 5)


async def rows(connection, sql):
    if isinstance(connection, asyncpg.Connection):
        return [tuple(row) for row in await connection.fetch(sql)]
    async with connection.cursor() as cursor:
        await cursor.execute(sql)
        return list(await cursor.fetchall()) if cursor.description else []


async def state(connection):
    """Returns all that the program could notice in the driver and in the session."""
    settings = "SELECT name, setting FROM pg_settings WHERE name NOT LIKE '%.%'"
    if isinstance(connection, asyncpg.Connection):
        return connection.is_in_transaction(), connection._top_xact, len(connection._log_listeners), \
            await rows(connection, settings)
    if isinstance(connection, aiomysql.Connection):
        seen = connection.get_autocommit(), await rows(connection,
                                                       "SELECT @@in_transaction, @@autocommit, @@tx_isolation")
    else:
        seen = connection.info.transaction_status, connection.autocommit, len(connection._notice_handlers), \
            await rows(connection, settings)
    await connection.rollback()
    return seen, [name for name, value in vars(connection).items() if callable(value)]


@in_event_loop
async def test_a_connection_comes_back_as_it_was(cluster, client):
    endings = {"one phase": lambda: tx.commit(), "rollback": lambda: tx.rollback(), "close": lambda: tx.close(),
               "two phases": lambda: tx.put_entry("/present", ""),
               "a rollback after the prepare": lambda: tx.check_entry("/absent", 7),
               "a failed statement": lambda: rows(connection, "SELECT * FROM absent"),
               "COMMIT as SQL": lambda: rows(connection, "COMMIT"),
               "ROLLBACK as SQL": lambda: rows(connection, "ROLLBACK")}
    for rm, connect in (("bank_pg", asyncpg_connection), ("bank_pg", psycopg_connection),
                        ("bank_my", aiomysql_connection)):
        async with connected(cluster, connect) as (connection,):
            before = await state(connection)
            for name, end in endings.items():
                tx = client.begin(timeout=60, isolation="serializable")
                await tx.enlist(rm, connection)
                await change(connection, 0, 17)
                with contextlib.suppress(txcoord.Error, asyncpg.PostgresError, psycopg.Error, aiomysql.Error):
                    async with tx:
                        await end()
                assert await state(connection) == before, f"{connect.__name__}: {name}"


@in_event_loop
async def test_a_cancelled_statement_of_an_enlisted_connection_rolls_back(cluster, client):
    async def waits(connect):
        async with connected(cluster, connect) as (pg,), client.begin() as tx:
            transactions.append(tx)
            await tx.execute("bank_my", GIVE, (5, 18))
            await tx.enlist("bank_pg", pg)
            await change(pg, -5, 18)

    for connect in (asyncpg_connection, psycopg_connection):
        transactions = []
        async with client.begin() as holder:
            await holder.execute("bank_pg", TAKE, (0, 18))
            task = asyncio.create_task(waits(connect))
            await until(lambda: waiting(cluster) == 1, "it waits for the row")
            task.cancel()
            with pytest.raises(asyncio.CancelledError):
                await task
            assert transactions[0].outcome == Code.ROLLED_BACK, "before it ended"
    assert balances(cluster, 18) == (BALANCE, BALANCE), "nothing moved"


@pytest.mark.slow
@in_event_loop
async def test_a_task_that_is_cancelled_at_any_moment_knows_the_outcome(cluster, client):
    """Until all has happened: a rollback, and a commit that went on, with connections of each kind."""
    kinds = ((), (asyncpg_connection,), (psycopg_connection,), (asyncpg_connection, aiomysql_connection))

    async def transfer(account, connections):
        async with client.begin() as tx:
            transactions[account] = tx
            for rm, connection in zip(("bank_pg", "bank_my"), connections):
                await tx.enlist(rm, connection)
            for rm, sql, amount, connection in zip(("bank_pg", "bank_my"), (TAKE, GIVE), (-5, 5),
                                                   (*connections, None, None)):
                await (change(connection, amount, account) if connection else tx.execute(rm, sql, (5, account)))

    async def cancelled(account, delay):
        kind = account % len(kinds)
        async with connected(cluster, *kinds[kind]) as connections:
            task = asyncio.create_task(transfer(account, connections))
            await asyncio.wait([task], timeout=delay)
            task.cancel()
            await asyncio.wait([task])
            if task.cancelled() and account in transactions:
                seen.add((kind, transactions[account].outcome))

    loop, transactions, seen, moved, longest = asyncio.get_running_loop(), {}, set(), collections.Counter(), None
    while len(seen) < 2 * len(kinds):
        began = loop.time()
        await asyncio.gather(*(cancelled(account, longest and random.uniform(0, longest))
                               for account in range(31, ROWS)))
        longest = loop.time() - began  # The first round has no limit.  The later ones follow the speed of the machine.
        assert all(tx.outcome in (Code.OK, Code.ROLLED_BACK) for tx in transactions.values()), f"an outcome: {seen}"
        moved.update({account: 5 for account, tx in transactions.items() if tx.outcome == Code.OK})
        transactions.clear()
    for account in range(31, ROWS):
        expected = BALANCE - moved[account], BALANCE + moved[account]
        assert balances(cluster, account) == expected, f"as it was told: {balances(cluster, account)}, not {expected}"


# --- what is left behind


@in_event_loop
async def test_a_forgotten_transaction_is_rolled_back(cluster, client):
    async with connected(cluster, asyncpg_connection) as (pg,):
        tx = client.begin()
        await tx.enlist("bank_pg", pg)
        await tx.execute("bank_my", GIVE, (5, 19))
        await change(pg, -5, 19)
        del tx
        gc.collect()
        await until(lambda: has_no_locks(cluster), "the locks are gone")
        assert not pg.is_in_transaction(), "the connection is as before"


@pytest.mark.timeout(120)
@in_event_loop
async def test_a_forgotten_transaction_in_a_cycle_does_not_stop_the_event_loop(cluster, client):
    """The collector then also calls __del__ of the blocking transaction inside."""
    async with connected(cluster, psycopg_connection, aiomysql_connection) as connections:
        before, cycle = [await state(connection) for connection in connections], [client.begin(timeout=300)]
        cycle.append(cycle)
        for rm, connection in zip(("bank_pg", "bank_my"), connections):
            await cycle[0].enlist(rm, connection)
            await change(connection, 5, 19)
        del cycle
        gc.collect()
        await until(lambda: not any("commit" in vars(connection) for connection in connections),
                    "the connections are released")
        assert [await state(connection) for connection in connections] == before


def test_an_event_loop_that_ended_rolls_back(cluster):
    async def leaves():
        client = txcoord.aio.Client(cluster.endpoint)
        await client.open()
        pg, tx = await asyncpg_connection(cluster), client.begin()
        await tx.enlist("bank_pg", pg)
        await tx.execute("bank_my", GIVE, (5, 19))
        await change(pg, -5, 19)
        return tx, pg

    left = asyncio.run(leaves())
    del left
    gc.collect()
    poll(lambda: has_no_locks(cluster), 30, "the locks are gone")
    assert balances(cluster, 19) == (BALANCE, BALANCE), "nothing moved"


WAIT_FOR_A_ROW = """
import asyncio, sys, asyncpg, txcoord.aio
async def main():
    async with txcoord.aio.Client(sys.argv[1]) as client, client.begin() as tx:
        pg = await asyncpg.connect(host=sys.argv[2], user="app", database="bank")
        await tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 28")
        await tx.enlist("bank_pg", pg)
        await pg.execute("UPDATE acct SET bal = bal - 5 WHERE id = 28")
asyncio.run(main())
"""


@in_event_loop
async def test_an_interrupt_ends_the_program(cluster, client):
    async with client.begin() as holder:
        await holder.execute("bank_pg", TAKE, (0, 28))
        program = Process([sys.executable, "-c", WAIT_FOR_A_ROW, cluster.endpoint, cluster.postgres.folder],
                          cluster.path("interrupted.log"), env=dict(os.environ, PYTHONPATH=PYTHONPATH))
        cluster.others.append(program)
        await until(lambda: waiting(cluster) == 1, "it waits for the row")
        program.signal(signal.SIGINT)
        await until(lambda: not program.running(), "it ends")
        assert "KeyboardInterrupt" in cluster.tail("interrupted", 1), f"by the interrupt: {cluster.tail('interrupted')}"
        assert cluster.mariadb.locked_rows("acct") == 0, "rolled back"
    assert balances(cluster, 28) == (BALANCE, BALANCE), "nothing moved"


# --- what is beside it


@in_event_loop
async def test_a_function_runs_again_after_a_deadlock(cluster, client):
    async def crossing(tx, pg, first, second):
        await tx.enlist("bank_pg", pg)
        await tx.execute("bank_my", GIVE, (1, first))
        await change(pg, -1, first)
        calls.append(tx.gtrid)
        if len(calls) == 2:  # both have their first lock
            both.set()
        await both.wait()
        await change(pg, -1, second)
        return "done"

    calls, both = [], asyncio.Event()
    async with connected(cluster, asyncpg_connection, asyncpg_connection) as (one, other):
        returned = await asyncio.gather(txcoord.aio.run(client, lambda tx: crossing(tx, one, 20, 21)),
                                        txcoord.aio.run(client, lambda tx: crossing(tx, other, 21, 20)))
    assert returned == ["done", "done"], "what they return"
    assert len(calls) >= 3, f"one of them again: {calls}"  # Its next try can overtake a slow winner, and meet it again.
    for account in (20, 21):
        assert balances(cluster, account) == (BALANCE - 2, BALANCE + 1), "moved once each"


@in_event_loop
async def test_a_function_runs_again_without_a_server(cluster, client):
    """It connects in vain first; then its session ends in the middle of its work."""
    def is_closed():
        return connection.is_closed() if isinstance(connection, asyncpg.Connection) else connection.closed

    async def work(tx):
        nonlocal connection
        calls.append(tx)
        if len(calls) == 1:
            await refused()
        if connection is None or is_closed():
            connection = await connect(cluster)
        await tx.enlist(rm, connection)
        await change(connection, 1, 29)
        if len(calls) == 2:
            end_session()  # the event loop has not noticed it yet
            await change(connection, 1, 29)

    def end_pg():
        cluster.postgres.psql("-c",
                              "SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE usename = 'app'")

    def end_my():
        cluster.mariadb.sql(f"KILL {connection.thread_id()}")

    before = balances(cluster, 29)
    for connect, rm, end_session, refused in (
            (asyncpg_connection, "bank_pg", end_pg,
             lambda: asyncpg.connect(host="127.0.0.1", port=1, user="app", ssl=False)),
            (psycopg_connection, "bank_pg", end_pg, lambda: psycopg.AsyncConnection.connect("host=127.0.0.1 port=1")),
            (aiomysql_connection, "bank_my", end_my, lambda: aiomysql.connect(host="127.0.0.1", port=1))):
        connection, calls = None, []
        await txcoord.aio.run(client, work, timeout=20)
        assert len(calls) == 3, "calls"
        await (connection.ensure_closed() if rm == "bank_my" else connection.close())
    assert balances(cluster, 29) == (before[0] + 2, before[1] + 1), "moved"


@in_event_loop
async def test_connections_of_sqlalchemy(cluster, client):
    url = f"postgresql+asyncpg://app@/bank?host={cluster.postgres.folder}"
    engines = [create_async_engine(url, pool_size=1, max_overflow=0),
               create_async_engine(f"mysql+aiomysql://app@/bank?unix_socket={cluster.mariadb.socket}")]
    change_by = [sqlalchemy.text(f"UPDATE acct SET bal = bal {sign} 5 WHERE id = 9") for sign in "-+"]

    async def block(end, *sessions):
        async with client.begin() as tx:
            for rm, session, sql in zip(("bank_pg", "bank_my"), sessions, change_by):
                await tx.enlist(rm, await session.connection())
                await session.execute(sql)
            await end(tx)

    for end in ("stay", "rollback", "commit"):
        async with AsyncSession(engines[0]) as pg, AsyncSession(engines[1]) as my:
            await block(lambda tx: asyncio.sleep(0) if end == "stay" else getattr(tx, end)(), pg, my)
            await pg.execute(change_by[0])  # in a transaction of the session's own again, which is not committed
    assert balances(cluster, 9) == (BALANCE - 10, BALANCE + 10), "moved twice"
    for method in ("commit", "rollback", "close"):
        for refuses in (0, 1):
            async with AsyncSession(engines[0]) as pg, AsyncSession(engines[1]) as my:
                with pytest.raises(txcoord.Error) as caught:
                    await block(lambda _tx: getattr((pg, my)[refuses], method)(), pg, my)
                error = caught.value
                assert "is enlisted" in str(error), f"in words: {method} {refuses}: {error!r}"
        assert balances(cluster, 9) == (BALANCE - 10, BALANCE + 10), f"nothing moved: {method}: {balances(cluster, 9)}"
    async with AsyncSession(engines[0]) as pg:  # the pool lends good connections
        await pg.execute(change_by[0])
        await pg.commit()
    assert balances(cluster, 9) == (BALANCE - 15, BALANCE + 10), "committed"
    async with engines[1].connect() as my:  # lost after the commit: the end of this block raises nothing
        async with client.begin() as tx:
            await tx.enlist("bank_my", my)
            await my.execute(change_by[1])
            number = await my.scalar(sqlalchemy.text("SELECT CONNECTION_ID()"))
        cluster.mariadb.sql(f"KILL {number}")
    assert balances(cluster, 9) == (BALANCE - 15, BALANCE + 15), "committed once"
    for engine in engines:
        await engine.dispose()


@contextlib.asynccontextmanager
async def served(cluster):
    """The example, as its users start it, and a client of it."""
    socket = cluster.path("http.sock")
    environment = dict(os.environ, PYTHONPATH=f"{PYTHONPATH}:{TOP}/doc/examples", PYTHONDONTWRITEBYTECODE="1",
                       COORDINATORS=cluster.endpoint, POSTGRES=f"postgresql://app@/bank?host={cluster.postgres.folder}")
    server = Process([sys.executable, "-m", "uvicorn", "fastapi_transfer:app", "--uds", socket],
                     cluster.path("uvicorn.log"), env=environment)
    cluster.others.append(server)
    await until(lambda: "Uvicorn running" in cluster.tail("uvicorn") or not server.running(), "it listens")
    async with httpx.AsyncClient(transport=httpx.AsyncHTTPTransport(uds=socket), base_url="http://bank",
                                 timeout=60) as web:
        yield web
    assert await asyncio.to_thread(server.stop) in (0, -signal.SIGTERM), "it ends"


@pytest.mark.slow
@in_event_loop
async def test_the_fastapi_example_transfers(cluster, client):
    def order(debit, credit, amount):
        return web.post("/transfers", json={"debit": debit, "credit": credit, "amount": amount})

    async with served(cluster) as web:
        answers = await asyncio.gather(*(order(22 + i % 2, 24, 1) for i in range(50)))
        assert {answer.status_code for answer in answers} == {200}, \
            f"all of them: {[answer.text for answer in answers]}"
        seen = [balances(cluster, account) for account in (22, 23, 24)]
        assert seen == [(BALANCE - 25, BALANCE)] * 2 + [(BALANCE, BALANCE + 50)], "moved"
        for debit, credit, amount, status in ((22, 24, 10 * BALANCE, 409), (999, 24, 1, 404), (22, 999, 1, 404)):
            answer = await order(debit, credit, amount)
            assert answer.status_code == status, f"refused: {answer.text}"
        answer = await web.get("/transfers/" + answers[0].json()["transaction"])
        assert answer.json()["outcome"] == "OK", f"asked later: {answer.text}"

        async with client.begin() as holder:
            await holder.execute("bank_pg", TAKE, (0, 25))
            request = asyncio.create_task(order(25, 25, 5))
            await until(lambda: waiting(cluster) == 1, "it waits for the row")
            request.cancel()  # which closes the connection
            with pytest.raises(asyncio.CancelledError):
                await request
        await until(lambda: has_no_locks(cluster), "it ends all the same")
        assert sum(balances(cluster, 25)) == 2 * BALANCE, f"in both or in none: {balances(cluster, 25)}"

        administrator = asyncpg_arguments(cluster) | {"user": "postgres"}
        async with connected(cluster, *[lambda _: asyncpg.connect(**administrator)] * 2) as (first, other):
            # PostgreSQL looks for a deadlock once in each wait.  So the request must begin a wait when the other one
            # waits already: two transactions share the row, and the request waits for them one after the other.
            async with other.transaction():
                await other.execute("SET LOCAL deadlock_timeout = '1h'")
                async with first.transaction():
                    for holder in (first, other):
                        await holder.execute("SELECT FROM acct WHERE id = 26 FOR SHARE")
                    request = asyncio.create_task(order(26, 26, 5))
                    await until(lambda: waiting(cluster) == 1, "it waits for the row")
                    locking = asyncio.create_task(other.execute("LOCK acct IN SHARE MODE"))
                    await until(lambda: waiting(cluster) == 2, "the other one waits for the request")
                await locking
            answer = await request
            assert answer.status_code == 200, f"tried again: {answer.text}"
            assert balances(cluster, 26) == (BALANCE - 5, BALANCE + 5), "once"

            coordinator = cluster.processes["txcoord"]
            try:
                async with other.transaction():
                    await change(other, 0, 27)
                    request = asyncio.create_task(order(27, 27, 5))
                    await until(lambda: waiting(cluster) == 1, "it waits for the row")
                    coordinator.signal(signal.SIGSTOP)
                answer = await request
            finally:
                coordinator.signal(signal.SIGCONT)
            assert answer.status_code == 202, f"not known: {answer.text}"

            async def known():
                return (await web.get(answer.headers["Location"])).json()["outcome"]

            while (outcome := await known()) not in ("OK", "ROLLED_BACK"):
                pass
            moved = 5 if outcome == "OK" else 0
            await until(lambda: balances(cluster, 27) == (BALANCE - moved, BALANCE + moved),
                        f"the balances agree: {outcome}")


@in_event_loop
async def test_a_time_out_leaves_no_connection_in_the_agents_role(cluster, client):
    """The application's role is a member of the agent's, but the library never takes that role."""
    class Impatient(asyncpg.Connection):
        async def execute(self, query, *arguments, **more):
            done = await super().execute(query, *arguments, **more)
            if query.startswith("COMMIT PREPARED") and times_out:
                raise asyncio.TimeoutError
            return done

    cluster.postgres.psql("-c", "CREATE ROLE member LOGIN; GRANT txagent TO member")
    cluster.postgres.install(app="member")
    async with asyncpg.create_pool(host=cluster.postgres.folder, user="member", database="bank", min_size=1, max_size=1,
                                   connection_class=Impatient) as pool:
        sessions = []
        for times_out in (False, False, True):
            async with pool.acquire() as pg, client.begin(timeout=60) as tx:
                await tx.enlist("bank_pg", pg)
                await pg.execute("UPDATE acct SET bal = bal WHERE id = 1")
                await tx.execute("bank_my", GIVE, (0, 1))
            sessions.append(tuple(await pool.fetchrow("SELECT current_user, pg_backend_pid()")))
    assert {user for user, _ in sessions} == {"member"}, f"the role is the application's: {sessions}"
    assert sessions[0] == sessions[1] != sessions[2], f"only a step without a reply costs the connection: {sessions}"
