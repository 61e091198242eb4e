# SPDX-License-Identifier: Apache-2.0
"""A lock guards each transaction that begins inside of its block."""
import asyncio
import contextlib
import contextvars
import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import txcoord
import txcoord.aio
from cluster import Cluster, balances
from paths import PYTHONPATH, TOP
from txcoord import Code, Statement
from txcoord.saga import Saga, Step

LOCK = "/payout"
TRANSFER = [Statement("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1"),
            Statement("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",)) as cluster:
        cluster.start_databases(rows=2)
        cluster.postgres.psql("-v", "agent=txagent", "-f", f"{TOP}/sql/postgresql/saga.sql")
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@contextlib.contextmanager
def moves(cluster, amount):
    pg, my = balances(cluster)
    yield
    assert balances(cluster) == (pg - amount, my + amount)


def lose(lock):
    """Takes the lock away behind the back of its block."""
    with ThreadPoolExecutor(1) as threads:
        threads.submit(lock.release).result()


@contextlib.contextmanager
def lost_lock(client):
    with client.lock(LOCK) as lock:
        lose(lock)
        yield


def by_run(client, **options):
    txcoord.run(client, lambda tx: tx.execute_list(TRANSFER), **options)


def by_begin(client, **options):
    with client.begin(**options) as tx:
        tx.execute_list(TRANSFER)


def by_oneshot(client, **options):
    client.oneshot(TRANSFER, **options)


def by_batch(client, **options):
    client.oneshot(TRANSFER, batch=True, **options)


def is_refused(transfer, *arguments):
    try:
        transfer(*arguments)
    except txcoord.RolledBack as error:
        assert isinstance(error, txcoord.LockLost) and not error.retryable
        return True
    return False


@pytest.mark.parametrize("transfer", [by_run, by_begin, by_oneshot, by_batch])
def test_a_transaction_commits_only_with_the_lock_of_its_block(cluster, client, transfer):
    with moves(cluster, 1), client.lock(LOCK):
        transfer(client)
    with moves(cluster, 0), lost_lock(client):
        assert is_refused(transfer, client)
    with moves(cluster, 2):
        with lost_lock(client):
            transfer(client, unguarded=True)
        transfer(client)


@pytest.mark.parametrize("lost", ["/outer", "/inner"])
def test_all_locks_around_it_guard(cluster, client, lost):
    with moves(cluster, 0), pytest.raises(txcoord.RolledBack, match=lost), client.lock("/outer") as outer, \
            client.lock("/inner", shared=True) as inner:
        lose(outer if lost == outer.name else inner)
        by_run(client)


def test_a_lock_of_another_client_guards(cluster, client):
    with txcoord.Client(cluster.endpoint) as other, moves(cluster, 1), pytest.raises(txcoord.RolledBack), \
            other.lock(LOCK) as lock:
        by_run(client)
        lose(lock)
        by_run(client)


def test_what_a_lock_cannot_guard_is_refused(cluster, client):
    with Cluster(agents=()) as foreign, moves(cluster, 2):
        foreign.start_coordinator()
        with txcoord.Client(foreign.endpoint, connect_timeout=60) as stranger, stranger.lock(LOCK):
            with pytest.raises(txcoord.Error, match="another cluster.*unguarded=True"):
                by_run(client)
            by_run(client, unguarded=True)

        with client.lock(LOCK), contextlib.closing(client.begin()) as caller:
            with pytest.raises(txcoord.Error, match="2pc.*unguarded=True"):
                by_run(client, mode="3pc")
            by_run(client, mode="3pc", unguarded=True)
            with pytest.raises(txcoord.Error, match="another program.*unguarded=True"):
                client.join(caller.export())
            client.join(caller.export(), unguarded=True).close()
            txcoord.run(client, lambda tx: tx.execute("bank_pg", "SELECT 1"), snapshot=True)  # It commits nothing.


def test_other_threads_and_processes_are_outside_of_the_block(cluster, client):
    with moves(cluster, 2), lost_lock(client), ThreadPoolExecutor(1) as threads:
        if (child := os.fork()) == 0:
            try:
                by_run(client)
                client.close()
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        threads.submit(by_run, client).result()


def test_the_block_s_own_release_ends_the_guard(cluster, client):
    with moves(cluster, 1), client.lock(LOCK) as lock:
        lock.release()
        by_run(client)


@pytest.mark.slow
def test_a_worker_that_stood_still_past_its_lease_commits_nothing(cluster, client):
    program = f"""if True:
        import os, signal, sys, txcoord
        with txcoord.Client(sys.argv[1]) as client, client.lock("{LOCK}"):
            print(flush=True)
            os.kill(os.getpid(), signal.SIGSTOP)
            txcoord.run(client, lambda tx: tx.execute("bank_pg", "{TRANSFER[0].sql}"))"""
    with moves(cluster, 0), subprocess.Popen([sys.executable, "-c", program, cluster.endpoint], text=True,
                                             env=dict(os.environ, PYTHONPATH=PYTHONPATH), stdout=subprocess.PIPE,
                                             stderr=subprocess.PIPE) as worker, contextlib.ExitStack() as stack:
        stack.callback(worker.kill)
        worker.stdout.readline()
        with client.lock(LOCK, timeout=60):
            worker.send_signal(signal.SIGCONT)
            assert "RolledBackByLostLock" in worker.communicate(timeout=60)[1]


def test_a_commit_after_the_block_names_the_remedy(cluster, client):
    with client.lock(LOCK):
        tx = client.begin()
    with moves(cluster, 0), pytest.raises(txcoord.LockLost, match="commit inside of that block"), tx:
        tx.execute_list(TRANSFER)


def test_a_worker_of_sagas_stops_without_its_lock(cluster, client):
    def step(tx, _data):
        tx.execute_list(TRANSFER)
        lose(first)

    saga = Saga("pay", [Step("pay", step)], rm="bank_pg", dialect="postgresql", tries=1)
    txcoord.run(client, lambda tx: saga.start(tx, "one", {}))
    with moves(cluster, 0), client.lock(LOCK) as first:
        for _ in ("in the step", "before the claim"):
            assert is_refused(saga.work, client)
    with moves(cluster, 1), client.lock(LOCK):
        assert saga.work(client), "the lost lock has not cost the step its only try"
    assert saga.get(client, "one").state == "done"


# --- asyncio


def in_a_loop(case):
    async def drive(cluster):
        async with txcoord.aio.Client(cluster.endpoint) as client:
            await case(cluster, client)

    def test(cluster):
        asyncio.run(drive(cluster))
    return test


async def transfer(client, after=None, **options):
    if after:
        await after.wait()
    await txcoord.aio.run(client, lambda tx: tx.execute_list(TRANSFER), **options)


@in_a_loop
async def test_a_task_and_its_children_are_guarded_but_not_its_neighbours(cluster, client):
    is_lost = asyncio.Event()
    neighbour = asyncio.create_task(transfer(client, is_lost))
    with moves(cluster, 3):
        async with client.lock(LOCK) as lock:
            await transfer(client)
            await contextvars.Context().run(asyncio.create_task, lock.release())  # behind the back of the block
            is_lost.set()
            await neighbour
            await transfer(client, unguarded=True)
            for work in (transfer(client), client.oneshot(TRANSFER), asyncio.wait_for(transfer(client), 60)):
                with pytest.raises(txcoord.RolledBack):
                    await work


@in_a_loop
async def test_a_task_goes_on_only_after_a_block_that_has_ended_well(cluster, client):
    has_ended = asyncio.Event()
    async with await client.lock(LOCK):
        meant = asyncio.create_task(transfer(client, has_ended))
    with contextlib.suppress(LookupError):
        async with client.lock(LOCK):
            left = asyncio.create_task(transfer(client, has_ended))
            raise LookupError
    with moves(cluster, 2):
        has_ended.set()
        await meant
        with pytest.raises(txcoord.LockLost):
            await left
        await asyncio.create_task(transfer(client))


@in_a_loop
async def test_a_later_try_keeps_the_guard_of_the_first(cluster, client):
    async def work(tx):
        await tx.execute_list(TRANSFER)
        if not has_begun.is_set():
            has_begun.set()
            await has_ended.wait()
            raise txcoord.Error(Code.ERM, "a deadlock", retryable=True)

    has_begun, has_ended = asyncio.Event(), asyncio.Event()
    async with client.lock(LOCK):
        task = asyncio.create_task(txcoord.aio.run(client, work))
        await has_begun.wait()
    has_ended.set()
    with moves(cluster, 0), pytest.raises(txcoord.LockLost):
        await task
