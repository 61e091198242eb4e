# SPDX-License-Identifier: Apache-2.0
"""SQLAlchemy's AsyncSession.  test_shops.py runs this module again with the current versions."""
import asyncio

import pytest
import sqlalchemy
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

import txcoord.aio
from cluster import Cluster, balances
from enlisted import accounts
from transfer_sqlalchemy import Payee, Payer
from txcoord.aio_sqlalchemy import AsyncGlobalSession

DRIVERS = ["asyncpg", "psycopg"]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",)) as cluster:
        cluster.start_databases(rows=3)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


async def transfer(session):
    payer, payee = await session.get(Payer, 1), await session.get(Payee, 1)
    payer.bal -= 1
    payee.bal += 1


def moves(amount):
    """Makes a test of a coroutine function.  After it, the same session and pools must be able to commit."""
    async def drive(cluster, driver, case):
        pg = create_async_engine(f"postgresql+{driver}://app@/bank?host={cluster.postgres.folder}",
                                 isolation_level="SERIALIZABLE")
        my = create_async_engine(f"mysql+aiomysql://app@/bank?unix_socket={cluster.mariadb.socket}")
        names = {pg: "bank_pg", my: "bank_my"}
        async with txcoord.aio.Client(cluster.endpoint) as client, \
                AsyncGlobalSession(pg, binds={Payee: my}, engines=names, client=client) as session:
            await case(client, session, names)
            await session.run(transfer, tries=1)
        for engine in names:
            await engine.dispose()

    def decorate(case):
        @pytest.mark.parametrize("driver", DRIVERS)
        def test(cluster, driver):
            pg, my = balances(cluster)
            asyncio.run(drive(cluster, driver, case))
            assert balances(cluster) == (pg - amount - 1, my + amount + 1)
        return test
    return decorate


@moves(1)
async def test_the_commit_flushes_at_the_level_of_the_engine(client, session, names):
    async with session.begin():
        assert await session.scalar(text("SHOW transaction_isolation")) == "serializable"
        await transfer(session)


@moves(2)
async def test_the_ordinary_commit_is_global(client, session, names):
    user = await session.get(Payer, 1)
    for _ in range(2):
        await transfer(session)
        gtrid = await session.gtrid()
        await session.commit()
        await session.refresh(user)
        assert await client.outcome(gtrid) == txcoord.Code.OK
    await transfer(session)
    await session.flush()
    await session.close()


@moves(0)
async def test_a_failed_flush_raises_its_own_error(client, session, names):
    with pytest.raises(sqlalchemy.exc.IntegrityError):
        async with session.begin():
            await transfer(session)
            await session.flush()
            session.add(Payer(id=2, bal=0))


@moves(1)
async def test_a_savepoint_undoes_a_failure(client, session, names):
    async with session.begin():
        await transfer(session)
        with pytest.raises(sqlalchemy.exc.IntegrityError):
            async with session.begin_nested():
                session.add(Payer(id=2, bal=0))


@moves(0)
async def test_an_outsider_is_refused(client, session, names):
    with pytest.raises(txcoord.RolledBack):
        async with session.begin():
            await transfer(session)
            for engine in names:
                with pytest.raises(txcoord.Error, match="outside of the global"):
                    await engine.connect()


@moves(1)
async def test_a_deadlock_is_tried_again(client, session, names):
    statements = ["SELECT 1", "DO $$BEGIN RAISE SQLSTATE '40P01'; END$$"]

    async def work(session):
        await transfer(session)
        await session.flush()
        await session.execute(text(statements.pop()))

    await session.run(work)


@moves(0)
async def test_a_cancellation_rolls_back(client, session, names):
    async def work(session):
        await transfer(session)
        await session.flush()
        asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
        await session.execute(text("SELECT pg_sleep(5)"))

    with pytest.raises(asyncio.CancelledError):
        await asyncio.create_task(session.run(work))


@moves(1)
async def test_the_block_of_a_lock_guards_the_session(client, session, names):
    async def by_commit():
        await transfer(session)
        await session.commit()

    async with client.lock("/sessions") as lock:
        await by_commit()
        await asyncio.get_running_loop().run_in_executor(None, asyncio.run, lock.release())
        for work in (session.run(transfer), by_commit()):
            with pytest.raises(txcoord.LockLost):
                await work
            await session.rollback()
