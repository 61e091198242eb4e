#!/usr/bin/python3
"""txcoord.aio on real databases.  (By Debian's Python, whose modules are Debian's.)

usage: tests/system/python/test_python_async.py [PATTERN]      from the build folder
       tests/system/python/test_python_async.py --wait ENDPOINT FOLDER      a program that is interrupted
"""
import asyncio
import collections
import contextlib
import functools
import gc
import logging
import os
import random
import signal
import sys
import threading
import traceback

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
PACKAGE = os.path.join(TOP, "contrib", "python")
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), PACKAGE]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import aiomysql  # noqa: E402
import asyncpg  # noqa: E402
import httpx  # noqa: E402
import psycopg  # noqa: E402
import sqlalchemy  # noqa: E402
import txcoord.aio  # noqa: E402
from cases import balances, check, run  # noqa: E402
from cluster import Cluster, Failure, Process, poll  # noqa: E402
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine  # noqa: E402
from txcoord import Code  # noqa: E402

ROWS, BALANCE, WAITERS = 61, 1000, 60
TAKE, GIVE = "UPDATE acct SET bal = bal - $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"
LIMIT = 120  # seconds for a case: one that waits for itself ends, too


def case(coroutine):
    """A case that runs in an event loop, with a client."""
    async def with_client(cluster):
        async with txcoord.aio.Client(cluster.endpoint) as client:
            await asyncio.wait_for(coroutine(cluster, client), LIMIT)

    @functools.wraps(coroutine)
    def runs(cluster):
        try:
            asyncio.run(with_client(cluster))
        except Failure:
            raise
        except Exception:
            raise Failure(traceback.format_exc()) from None
    return runs


async def raised(kind, awaitable):
    """What it raises, which must be of that kind."""
    try:
        await awaitable
    except kind as error:
        return error
    raise Failure(f"no {kind.__name__} was raised")


async def until(function, what):
    """poll, while the event loop goes on."""
    await asyncio.to_thread(poll, function, 30, what)


def waiting(cluster):
    """How many sessions wait for a lock in PostgreSQL."""
    return int(cluster.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock'"))


def has_no_locks(cluster):
    return (cluster.postgres.psql("-c", "SELECT count(*) FROM pg_locks WHERE relation = 'acct'::regclass") == "0"
            and cluster.mariadb.locked_rows("acct") == 0)


async def move(tx, account, amount=5):
    await tx.execute("bank_pg", TAKE, (amount, account))
    await tx.execute("bank_my", GIVE, (amount, account))


# --- transactions


@case
async def the_end_of_the_block_commits(cluster, client):
    async with client.begin(timeout=20) as tx:
        await move(tx, 1)
        check("nothing yet", tx.outcome is None)
    check("moved", balances(cluster, 1) == (BALANCE - 5, BALANCE + 5), balances(cluster, 1))
    check("outcome", tx.outcome == Code.OK == await client.outcome(tx.gtrid), tx.outcome)


@case
async def an_exception_rolls_back(cluster, client):
    class Mine(Exception):
        pass

    async def block():
        async with client.begin() as tx:
            transactions.append(tx)
            await move(tx, 2)
            raise Mine

    transactions = []
    await raised(Mine, block())
    check("nothing moved", balances(cluster, 2) == (BALANCE, BALANCE), balances(cluster, 2))
    check("outcome", transactions[0].outcome == Code.ROLLED_BACK, transactions[0].outcome)


@case
async def every_call_of_a_transaction(cluster, client):
    async with client.begin() as tx:
        await tx.start("bank_pg", TAKE, (1, 3))
        await tx.start("bank_my", GIVE, (1, 3))
        await tx.wait()
        await tx.savepoint("bank_pg", "one")
        await tx.execute("bank_pg", TAKE, (100, 3))
        await tx.rollback_to("bank_pg", "one")
        await tx.release("bank_pg", "one")
        async with txcoord.aio.Client(cluster.endpoint) as other, await other.join(await tx.export()) as joined:
            await joined.execute("bank_my", "SELECT 1")
            await tx.reattach(await joined.detach())
        await tx.commit()
        check("over", (await raised(txcoord.Error, tx.commit())).code == Code.EPROTO)
    check("moved", balances(cluster, 3) == (BALANCE - 1, BALANCE + 1), balances(cluster, 3))
    tx = client.begin()
    await move(tx, 3)
    await tx.rollback()
    await tx.close()
    check("rolled back", balances(cluster, 3) == (BALANCE - 1, BALANCE + 1), balances(cluster, 3))


@case
async def a_client_is_opened_first_and_closed_once(cluster, _client):
    before, other = balances(cluster, 3), txcoord.aio.Client(cluster.endpoint)
    try:
        other.begin()
        raise Failure("a transaction of a client that is not open")
    except txcoord.Error as error:
        check("says what to do", "open()" in error.text, error)
    await other.open()
    tx = other.begin()
    await move(tx, 3)
    await other.close()
    await other.close()
    check("closed", (await raised(txcoord.Error, tx.commit())).code == Code.EPROTO)
    await until(lambda: has_no_locks(cluster), "the locks are gone")
    check("nothing moved", balances(cluster, 3) == before, balances(cluster, 3))


@case
async def the_holder_of_a_lock_commits_however_many_wait_for_it(cluster, client):
    async def waits():
        async with client.begin() as tx:
            await tx.execute("bank_pg", TAKE, (1, 4))

    async with client.begin() as holder:
        await holder.execute("bank_pg", TAKE, (1, 4))
        tasks = [asyncio.create_task(waits()) for _ in range(WAITERS)]
        await until(lambda: waiting(cluster) == WAITERS, "all of them wait")
    await asyncio.gather(*tasks)
    check("all of them", balances(cluster, 4)[0] == BALANCE - WAITERS - 1, balances(cluster, 4))


# --- cancelled tasks


@case
async def a_cancelled_task_has_rolled_back(cluster, client):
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
        error = await raised(asyncio.CancelledError, task)
        check("no time-out ended it", getattr(error.__context__, "code", None) == Code.EPROTO, repr(error.__context__))
        check("before it ended", transactions[0].outcome == Code.ROLLED_BACK, transactions[0].outcome)
        check("without locks", cluster.mariadb.locked_rows("acct") == 0)
    check("nothing moved", balances(cluster, 5) == (BALANCE, BALANCE), balances(cluster, 5))


@case
async def what_a_cancelled_call_did_is_not_committed(cluster, client):
    async def block():
        async with client.begin() as tx:
            await tx.execute("bank_my", GIVE, (5, 5))
            await raised(TimeoutError, asyncio.wait_for(tx.execute("bank_pg", "SELECT pg_sleep(60)"), 0.1))

    error = await raised(txcoord.RolledBack, block())
    check("in words", error.text and not error.retryable, error)
    check("nothing moved", balances(cluster, 5) == (BALANCE, BALANCE), balances(cluster, 5))


def a_thread_cancels_what_another_one_waits_for(cluster):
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
        try:
            txcoord.run(client, waits)
            raise Failure("it was not interrupted")
        except txcoord.Error as error:
            check("code", error.code == Code.EPROTO, error)
        thread.join()
    check("and not tried again", len(transactions) == 1 and transactions[0].outcome == Code.ROLLED_BACK)


@case
async def a_cancelled_commit_goes_on_and_tells_its_outcome(cluster, client):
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
        check("it waits", not task.done())
    finally:
        coordinator.signal(signal.SIGCONT)
    await raised(TimeoutError, task)
    check("committed", tx.outcome == Code.OK, tx.outcome)
    check("moved", balances(cluster, 6) == (BALANCE - 5, BALANCE + 5), balances(cluster, 6))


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


@case
async def enlisted_connections_commit_and_roll_back(cluster, client):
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
                await raised(Mine, transfer(isolation, Mine()))
            check("moved", balances(cluster, account) == (BALANCE - 10, BALANCE + 10), balances(cluster, account))
            check("as before", not my.get_autocommit() and "query" not in vars(my), vars(my))
            async with pg.transaction():  # one of its own again
                await change(pg, -1, account)
            if connect == psycopg_connection:
                check("as before", not pg.autocommit)
                await pg.commit()
            check("committed", balances(cluster, account) == (BALANCE - 11, BALANCE + 10), balances(cluster, account))
    with open(cluster.path("postgres.log"), encoding="utf-8") as log:
        check("no needless warnings", "no transaction in progress" not in log.read())


@case
async def a_statement_prepared_before_a_table_changed_costs_one_transaction(cluster, client):
    async def ask(tx):
        await tx.enlist("bank_pg", connection)
        if connect == asyncpg_connection:
            return [tuple(row) for row in await connection.fetch("SELECT * FROM widened")]
        return await (await connection.execute("SELECT * FROM widened")).fetchall()

    for connect in (asyncpg_connection, psycopg_connection):
        cluster.postgres.psql("-c", "DROP TABLE IF EXISTS widened; CREATE TABLE widened (a int); INSERT INTO widened VALUES (1);"
                                    "GRANT SELECT ON widened TO app")
        async with connected(cluster, connect) as (connection,):
            if connect == psycopg_connection:
                connection.prepare_threshold = 0
            check("prepared", await txcoord.aio.run(client, ask) == [(1,)])
            cluster.postgres.psql("-c", "ALTER TABLE widened ADD b int")
            check("prepared anew", await txcoord.aio.run(client, ask, tries=2) == [(1, None)], connect.__name__)


@case
async def a_transaction_ends_within_a_pipeline(cluster, client):
    before = balances(cluster, 8)
    async with connected(cluster, psycopg_connection) as (connection,):
        async with connection.pipeline(), client.begin() as tx:
            await tx.enlist("bank_pg", connection)
            await tx.execute("bank_my", GIVE, (5, 8))
            await change(connection, -5, 8)
        check("moved", balances(cluster, 8) == (before[0] - 5, before[1] + 5), balances(cluster, 8))
        check("the connection works", await (await connection.execute("SELECT 1")).fetchone() == (1,))


@case
async def a_block_of_asyncpg_is_a_savepoint(cluster, client):
    async with connected(cluster, asyncpg_connection) as (pg,):
        async with client.begin() as tx:
            await tx.enlist("bank_pg", pg)
            async with pg.transaction():
                await change(pg, -1, 10)
            async with pg.transaction(isolation="read_committed"):
                await change(pg, -1, 10)
            await raised(asyncpg.CheckViolationError, undone(pg))
            check("nothing yet", balances(cluster, 10)[0] == BALANCE, balances(cluster, 10))
        check("what its blocks left", balances(cluster, 10)[0] == BALANCE - 2, balances(cluster, 10))


async def undone(pg):
    async with pg.transaction():
        await change(pg, -10, 10)
        await change(pg, -10 * BALANCE, 10)


@case
async def the_drivers_own_end_is_refused(cluster, client):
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
        for one, ends in ((pg, ("rollback", "commit", "tpc_rollback", "tpc_commit", "tpc_prepare")), (my, ("rollback", "commit"))):
            for name in ends:
                error = await raised(txcoord.RolledBack, block(one, name))
                check("the reason", f"called {name} " in error.text and not error.retryable, error)
    engine = create_async_engine(f"postgresql+asyncpg://app@/bank?host={cluster.postgres.folder}")
    for name in ("rollback", "commit", "close"):
        error = await raised(txcoord.RolledBack, of_sqlalchemy(name))
        check("the reason", f"called {name} " in error.text and not error.retryable, error)
    await engine.dispose()
    check("nothing moved", balances(cluster, 11) == (BALANCE, BALANCE), balances(cluster, 11))


@case
async def a_reset_of_asyncpg_is_noticed(cluster, client):
    async def block(connection):
        async with client.begin() as tx:
            await tx.enlist("bank_pg", connection)
            await tx.execute("bank_my", GIVE, (5, 11))
            await change(connection, -5, 11)
            await connection.reset()

    asyncio.get_running_loop().set_exception_handler(lambda *_: None)  # asyncpg reports the open transaction there
    async with connected(cluster, asyncpg_connection) as (pg,), asyncpg.create_pool(**asyncpg_arguments(cluster), min_size=1) as pool:
        async with pool.acquire() as lent:
            for one in (pg, lent):
                error = await raised(txcoord.RolledBack, block(one))
                check("the reason", "called reset " in error.text and not error.retryable, error)
    asyncio.get_running_loop().set_exception_handler(None)
    check("nothing moved", balances(cluster, 11) == (BALANCE, BALANCE), balances(cluster, 11))


@case
async def a_commit_as_sql_is_noticed(cluster, client):
    async def block(sql):
        async with client.begin() as tx:
            await tx.enlist("bank_pg", pg)
            await tx.execute("bank_my", GIVE, (5, 12))
            await pg.execute(sql)

    async with connected(cluster, asyncpg_connection) as (pg,):
        for sql in ("COMMIT", "ROLLBACK", "COMMIT; BEGIN"):
            error = await raised(txcoord.Mixed if "COMMIT" in sql else txcoord.RolledBack, block(sql))
            check("its cause", "own SQL" in error.text and not error.retryable, f"{sql}: {error} {error.cause}")
            check("nothing is left open", not pg.is_in_transaction())
    check("nothing moved", balances(cluster, 12) == (BALANCE, BALANCE), balances(cluster, 12))


@case
async def what_went_back_to_its_pool_is_rolled_back(cluster, client):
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
        error = await raised(txcoord.RolledBack, block())
        check("its cause", "returned to its pool" in error.text and not error.retryable, error)
        await blocks[0].commit()
        await pool.release(others[0])
    check("the other's alone", balances(cluster, 13) == (BALANCE - 1, BALANCE), balances(cluster, 13))

    async def mysql_block():
        async with client.begin() as tx:
            await tx.execute("bank_pg", TAKE, (5, 14))
            async with my_pool.acquire() as my:
                await tx.enlist("bank_my", my)
                await change(my, 5, 14)
            async with my_pool.acquire() as other:
                await change(other, 1, 14)
                await other.commit()

    async with aiomysql.create_pool(unix_socket=cluster.mariadb.socket, user="app", db="bank", minsize=1, maxsize=1) as my_pool:
        await raised(txcoord.RolledBack, mysql_block())
    check("the other's alone", balances(cluster, 14) == (BALANCE, BALANCE + 1), balances(cluster, 14))


@case
async def what_cannot_be_enlisted_is_told(cluster, client):
    for account, *connects in ((15, asyncpg_connection, aiomysql_connection), (16, psycopg_connection)):
        async with connected(cluster, *connects) as connections:
            for rm, connection in zip(("bank_pg", "bank_my"), connections):
                await connection.execute("BEGIN") if rm == "bank_pg" else await connection.begin()
                await change(connection, 5, account)
                async with client.begin() as tx:
                    error = await raised(txcoord.Error, tx.enlist(rm, connection))
                    check("in a transaction of its own", "commit or roll it back" in error.text, error)
                    await raised(txcoord.RolledBack, tx.commit())
                await connection.execute("ROLLBACK") if rm == "bank_pg" else await connection.rollback()
                async with client.begin() as tx, client.begin() as other:
                    await tx.enlist(rm, connection)
                    for one in (tx, other):
                        error = await raised(txcoord.Error, one.enlist(rm, connection))
                        check("enlisted already", "already" in error.text, error)
                    await other.rollback()
                    await tx.rollback()
        check("nothing moved", balances(cluster, account) == (BALANCE, BALANCE), balances(cluster, account))
    async with client.begin() as tx:
        check("a type", "int" in str(await raised(TypeError, tx.enlist("bank_pg", 7))))
        await raised(txcoord.RolledBack, tx.commit())


@case
async def a_lost_connection_is_told_each_time_that_it_is_enlisted(cluster, client):
    def end_session(connection):
        if isinstance(connection, aiomysql.Connection):
            cluster.mariadb.sql(f"KILL {connection.thread_id()}")
        else:
            pid = connection.get_server_pid() if isinstance(connection, asyncpg.Connection) else connection.info.backend_pid
            cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({pid}, 10000)")

    for rm, connect in (("bank_pg", asyncpg_connection), ("bank_pg", psycopg_connection), ("bank_my", aiomysql_connection)):
        async with connected(cluster, connect) as (connection,):
            end_session(connection)
            for _ in range(2):  # the driver notices it only once
                async with client.begin() as tx:
                    error = await raised(txcoord.Error, tx.enlist(rm, connection))
                    await tx.rollback()
                check(connect.__name__, error.code == Code.ERMFAIL and error.retryable and "open a new one" in error.text, error)


@case
async def a_failed_statement_rolls_back(cluster, client):
    async def block():
        async with client.begin() as tx:
            await tx.enlist("bank_pg", pg)
            await tx.enlist("bank_my", my)
            await change(pg, -5, 17)
            await raised(Exception, change(my, -10 * BALANCE, 17))
            await change(my, 5, 17)  # the server has forgotten the failure by now

    async with connected(cluster, asyncpg_connection, aiomysql_connection) as (pg, my):
        error = await raised(txcoord.RolledBack, block())
        check("its number", error.native == 4025 and not error.retryable, f"{error} {error.native}")
    check("nothing moved", balances(cluster, 17) == (BALANCE, BALANCE), balances(cluster, 17))


@case
async def a_cancelled_statement_of_an_enlisted_connection_rolls_back(cluster, client):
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
            await raised(asyncio.CancelledError, task)
            check("before it ended", transactions[0].outcome == Code.ROLLED_BACK, transactions[0].outcome)
    check("nothing moved", balances(cluster, 18) == (BALANCE, BALANCE), balances(cluster, 18))


@case
async def a_task_that_is_cancelled_at_any_moment_knows_the_outcome(cluster, client):
    """Until all has happened: a rollback, and a commit that went on, with connections of each kind."""
    kinds = ((), (asyncpg_connection,), (psycopg_connection,), (asyncpg_connection, aiomysql_connection))

    async def transfer(account, connections):
        async with client.begin() as tx:
            transactions[account] = tx
            for rm, connection in zip(("bank_pg", "bank_my"), connections):
                await tx.enlist(rm, connection)
            for rm, sql, amount, connection in zip(("bank_pg", "bank_my"), (TAKE, GIVE), (-5, 5), (*connections, None, None)):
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
        await asyncio.gather(*(cancelled(account, longest and random.uniform(0, longest)) for account in range(31, ROWS)))
        longest = loop.time() - began  # The first round has no limit.  The later ones follow the speed of the machine.
        check("an outcome", all(tx.outcome in (Code.OK, Code.ROLLED_BACK) for tx in transactions.values()), seen)
        moved.update({account: 5 for account, tx in transactions.items() if tx.outcome == Code.OK})
        transactions.clear()
    for account in range(31, ROWS):
        expected = BALANCE - moved[account], BALANCE + moved[account]
        check("as it was told", balances(cluster, account) == expected, f"{balances(cluster, account)}, not {expected}")


# --- what is left behind


@case
async def a_forgotten_transaction_is_rolled_back(cluster, client):
    async with connected(cluster, asyncpg_connection) as (pg,):
        tx = client.begin()
        await tx.enlist("bank_pg", pg)
        await tx.execute("bank_my", GIVE, (5, 19))
        await change(pg, -5, 19)
        del tx
        gc.collect()
        await until(lambda: has_no_locks(cluster), "the locks are gone")
        check("the connection is as before", not pg.is_in_transaction())


def an_event_loop_that_ended_rolls_back(cluster):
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
    check("nothing moved", balances(cluster, 19) == (BALANCE, BALANCE), balances(cluster, 19))


async def wait_for_a_row(endpoint, folder):
    """The program that is interrupted."""
    async with txcoord.aio.Client(endpoint) as client, client.begin() as tx:
        pg = await asyncpg.connect(host=folder, user="app", database="bank")
        await tx.execute("bank_my", GIVE, (5, 28))
        await tx.enlist("bank_pg", pg)
        await change(pg, -5, 28)


@case
async def an_interrupt_ends_the_program(cluster, client):
    async with client.begin() as holder:
        await holder.execute("bank_pg", TAKE, (0, 28))
        program = Process([sys.executable, os.path.abspath(__file__), "--wait", cluster.endpoint, cluster.postgres.folder],
                          cluster.path("interrupted.log"))
        cluster.others.append(program)
        await until(lambda: waiting(cluster) == 1, "it waits for the row")
        program.signal(signal.SIGINT)
        await until(lambda: not program.running(), "it ends")
        check("by the interrupt", "KeyboardInterrupt" in cluster.tail("interrupted", 1), cluster.tail("interrupted"))
        check("rolled back", cluster.mariadb.locked_rows("acct") == 0)
    check("nothing moved", balances(cluster, 28) == (BALANCE, BALANCE), balances(cluster, 28))


# --- what is beside it


@case
async def a_function_runs_again_after_a_deadlock(cluster, client):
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
    check("what they return", returned == ["done", "done"], returned)
    check("one of them again", len(calls) >= 3, calls)  # Its next try can overtake a slow winner, and meet it again.
    for account in (20, 21):
        check("moved once each", balances(cluster, account) == (BALANCE - 2, BALANCE + 1), balances(cluster, account))


@case
async def a_function_runs_again_without_a_server(cluster, client):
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
        cluster.postgres.psql("-c", "SELECT pg_terminate_backend(pid, 20000) FROM pg_stat_activity WHERE usename = 'app'")

    def end_my():
        cluster.mariadb.sql(f"KILL {connection.thread_id()}")

    before = balances(cluster, 29)
    for connect, rm, end_session, refused in (
            (asyncpg_connection, "bank_pg", end_pg, lambda: asyncpg.connect(host="127.0.0.1", port=1, user="app", ssl=False)),
            (psycopg_connection, "bank_pg", end_pg, lambda: psycopg.AsyncConnection.connect("host=127.0.0.1 port=1")),
            (aiomysql_connection, "bank_my", end_my, lambda: aiomysql.connect(host="127.0.0.1", port=1))):
        connection, calls = None, []
        await txcoord.aio.run(client, work, timeout=20)
        check("calls", len(calls) == 3, len(calls))
        await (connection.ensure_closed() if rm == "bank_my" else connection.close())
    check("moved", balances(cluster, 29) == (before[0] + 2, before[1] + 1), balances(cluster, 29))


@case
async def connections_of_sqlalchemy(cluster, client):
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

    for end in ("wait", "rollback", "commit"):
        async with AsyncSession(engines[0]) as pg, AsyncSession(engines[1]) as my:
            await block(lambda tx: getattr(tx, end)(), pg, my)
            await pg.execute(change_by[0])  # in a transaction of the session's own again, which is not committed
    check("moved twice", balances(cluster, 9) == (BALANCE - 10, BALANCE + 10), balances(cluster, 9))
    for method in ("commit", "rollback", "close"):
        for refuses in (0, 1):
            async with AsyncSession(engines[0]) as pg, AsyncSession(engines[1]) as my:
                error = await raised(txcoord.Error, block(lambda _tx: getattr((pg, my)[refuses], method)(), pg, my))
                check("in words", "is enlisted" in str(error), f"{method} {refuses}: {error!r}")
        check("nothing moved", balances(cluster, 9) == (BALANCE - 10, BALANCE + 10), f"{method}: {balances(cluster, 9)}")
    async with AsyncSession(engines[0]) as pg:  # the pool lends good connections
        await pg.execute(change_by[0])
        await pg.commit()
    check("committed", balances(cluster, 9) == (BALANCE - 15, BALANCE + 10), balances(cluster, 9))
    async with engines[1].connect() as my:  # lost after the commit: the end of this block raises nothing
        async with client.begin() as tx:
            await tx.enlist("bank_my", my)
            await my.execute(change_by[1])
            number = await my.scalar(sqlalchemy.text("SELECT CONNECTION_ID()"))
        cluster.mariadb.sql(f"KILL {number}")
    check("committed once", balances(cluster, 9) == (BALANCE - 15, BALANCE + 15), balances(cluster, 9))
    for engine in engines:
        await engine.dispose()


@contextlib.asynccontextmanager
async def served(cluster):
    """The example, as its users start it, and a client of it."""
    socket = cluster.path("http.sock")
    environment = dict(os.environ, PYTHONPATH=f"{PACKAGE}:{TOP}/doc/examples", PYTHONDONTWRITEBYTECODE="1",
                       COORDINATORS=cluster.endpoint, POSTGRES=f"postgresql://app@/bank?host={cluster.postgres.folder}")
    server = Process([sys.executable, "-m", "uvicorn", "fastapi_transfer:app", "--uds", socket], cluster.path("uvicorn.log"),
                     env=environment)
    cluster.others.append(server)
    await until(lambda: "Uvicorn running" in cluster.tail("uvicorn") or not server.running(), "it listens")
    async with httpx.AsyncClient(transport=httpx.AsyncHTTPTransport(uds=socket), base_url="http://bank", timeout=60) as web:
        yield web
    check("it ends", await asyncio.to_thread(server.stop) in (0, -signal.SIGTERM))


@case
async def the_fastapi_example_transfers(cluster, client):
    def order(debit, credit, amount):
        return web.post("/transfers", json={"debit": debit, "credit": credit, "amount": amount})

    async with served(cluster) as web:
        answers = await asyncio.gather(*(order(22 + i % 2, 24, 1) for i in range(50)))
        check("all of them", {answer.status_code for answer in answers} == {200}, [answer.text for answer in answers])
        seen = [balances(cluster, account) for account in (22, 23, 24)]
        check("moved", seen == [(BALANCE - 25, BALANCE)] * 2 + [(BALANCE, BALANCE + 50)], seen)
        for debit, credit, amount, status in ((22, 24, 10 * BALANCE, 409), (999, 24, 1, 404), (22, 999, 1, 404)):
            answer = await order(debit, credit, amount)
            check("refused", answer.status_code == status, answer.text)
        answer = await web.get("/transfers/" + answers[0].json()["transaction"])
        check("asked later", answer.json()["outcome"] == "OK", answer.text)

        async with client.begin() as holder:
            await holder.execute("bank_pg", TAKE, (0, 25))
            request = asyncio.create_task(order(25, 25, 5))
            await until(lambda: waiting(cluster) == 1, "it waits for the row")
            request.cancel()  # which closes the connection
            await raised(asyncio.CancelledError, request)
        await until(lambda: has_no_locks(cluster), "it ends all the same")
        check("in both or in none", sum(balances(cluster, 25)) == 2 * BALANCE, balances(cluster, 25))

        administrator = asyncpg_arguments(cluster) | {"user": "postgres"}
        async with connected(cluster, *[lambda _: asyncpg.connect(**administrator)] * 2) as (first, other):
            # PostgreSQL looks for a deadlock once in each wait.  So the request must begin a wait when the other one waits
            # already: two transactions share the row, and the request waits for them one after the other.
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
            check("tried again", answer.status_code == 200, answer.text)
            check("once", balances(cluster, 26) == (BALANCE - 5, BALANCE + 5), balances(cluster, 26))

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
            check("not known", answer.status_code == 503, answer.text)

            async def known():
                return (await web.get("/transfers/" + answer.json()["detail"]["transaction"])).json()["outcome"]

            while (outcome := await known()) not in ("OK", "ROLLED_BACK"):
                pass
            moved = 5 if outcome == "OK" else 0
            await until(lambda: balances(cluster, 27) == (BALANCE - moved, BALANCE + moved), f"the balances agree: {outcome}")


@case
async def a_time_out_leaves_no_connection_in_the_agents_role(cluster, client):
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
    check("the role is the application's", {user for user, _ in sessions} == {"member"}, sessions)
    check("the time-out does not cost the connection", len(set(sessions)) == 1, sessions)


CASES = (the_end_of_the_block_commits, an_exception_rolls_back, every_call_of_a_transaction,
         a_client_is_opened_first_and_closed_once, the_holder_of_a_lock_commits_however_many_wait_for_it,
         a_cancelled_task_has_rolled_back, what_a_cancelled_call_did_is_not_committed,
         a_thread_cancels_what_another_one_waits_for, a_cancelled_commit_goes_on_and_tells_its_outcome,
         enlisted_connections_commit_and_roll_back, a_statement_prepared_before_a_table_changed_costs_one_transaction,
         a_transaction_ends_within_a_pipeline, a_block_of_asyncpg_is_a_savepoint, the_drivers_own_end_is_refused,
         a_reset_of_asyncpg_is_noticed,
         a_commit_as_sql_is_noticed, what_went_back_to_its_pool_is_rolled_back, what_cannot_be_enlisted_is_told,
         a_lost_connection_is_told_each_time_that_it_is_enlisted,
         a_failed_statement_rolls_back, a_cancelled_statement_of_an_enlisted_connection_rolls_back,
         a_task_that_is_cancelled_at_any_moment_knows_the_outcome, a_forgotten_transaction_is_rolled_back,
         an_event_loop_that_ended_rolls_back, an_interrupt_ends_the_program, a_function_runs_again_after_a_deadlock,
         a_function_runs_again_without_a_server, connections_of_sqlalchemy, the_fastapi_example_transfers,
         a_time_out_leaves_no_connection_in_the_agents_role)


def main():
    if sys.argv[1:2] == ["--wait"]:
        signal.signal(signal.SIGINT, signal.default_int_handler)  # whoever runs the tests in the background has it ignored
        return asyncio.run(wait_for_a_row(*sys.argv[2:]))
    logging.disable()  # drivers tell what these tests do to them
    # Sessions outlive the coordinator's sleep in one of the cases, and the first waiter for a row waits until all others do.
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        try:
            cluster.start_databases(rows=ROWS, balance=BALANCE)
            cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app")
            cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
            cluster.allow_enlisting("app")
            cluster.start_daemons()
            return run(CASES, cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"python_async: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
