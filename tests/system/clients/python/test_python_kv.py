# SPDX-License-Identifier: Apache-2.0
"""Entries, watches, locks and guarded commits in the Python package, and the example election.py."""
import asyncio
import contextlib
import functools
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest

import txcoord
import txcoord.aio
from cluster import Cluster, Process, balances, poll
from paths import PYTHONPATH, TOP
from txcoord import NO_ENTRY, Code, Conflict, LockLost, LockState, Locked, NoEntry, RolledBack
from txcoord.native import lib

BALANCE, PATIENCE = 100000, 40


def apart(function, *arguments, **more):
    """Calls the function in a new thread; returns its future."""
    return ThreadPoolExecutor(1).submit(function, *arguments, **more)


def is_free(client, name, shared=False):
    """If the holders are shared, then shared=True tells whether no exclusive request waits."""
    with contextlib.suppress(Locked), client.lock(name, shared=shared, timeout=0):
        return True
    return False


def until_queued(client, name):
    poll(lambda: not is_free(client, name, shared=True), PATIENCE, "the request is in the queue")


def until_waiting(client, calls=1):
    poll(lambda: len(client.shared_handle.waits) == calls, PATIENCE, "the calls have begun")


def move(tx, account):
    tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = $1", (account,))
    tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = ?", (account,))


@pytest.fixture(scope="module")
def cluster():
    # Two cases wait for the end of a lease.  In all others, locks must outlast a pause of a busy machine.
    with Cluster(settings={"lease": "8s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=3, balance=BALANCE)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


# --- entries and watches


def test_entries_are_put_read_and_deleted(client):
    assert client.list_entries("/n/") == [], "an empty list"
    with pytest.raises(NoEntry) as caught:
        client.get_entry("/n/b")
    assert not caught.value.retryable, "no entry"
    first = client.put_entry("/n/b", "grüß", expected=NO_ENTRY)
    entry = client.get_entry("/n/b")
    assert (entry.name, entry.data, entry.text, entry.version) == ("/n/b", "grüß".encode(), "grüß", first)
    with pytest.raises(Conflict) as caught:
        client.put_entry("/n/b", "x", expected=NO_ENTRY)
    assert caught.value.retryable, "it exists"
    for data in (b"\0\xff\0", bytearray(b"ab"), memoryview(b"abcd").cast("H"), b"", bytes(4096)):
        client.put_entry("/n/a", data)
        assert client.get_entry("/n/a").data == bytes(data), f"bytes: {data}"
    assert [one.name for one in client.list_entries("/n/")] == ["/n/a", "/n/b"], "sorted by name"
    second = client.put_entry("/n/b", "x", expected=first)
    with pytest.raises(Conflict):
        client.delete_entry("/n/b", expected=first)
    client.delete_entry("/n/b", expected=second)
    with pytest.raises(NoEntry):
        client.delete_entry("/n/b")


def test_wrong_arguments_are_refused(client):
    with pytest.raises(TypeError):
        client.put_entry("/w", 5)
    with pytest.raises(ValueError):
        client.put_entry("/w", "x", expected=-1)
    with pytest.raises(ValueError):
        client.put_entry("/w\0x", "x")
    with pytest.raises(ValueError):
        client.lock("/w", timeout=-1)
    with pytest.raises(txcoord.Error) as caught:
        client.put_entry("/w", bytes(4097))
    assert caught.value.code == Code.ELIMIT, "too large"
    for call in (client.get_entry, client.list_entries, client.lock):
        with pytest.raises(txcoord.Error) as caught:
            call("w")
        assert "must begin with '/'" in caught.value.text, "a name"
    with client.begin() as tx:
        with pytest.raises(TypeError):
            tx.guard("/w")
        with pytest.raises(RolledBack):
            tx.commit()
    with client.begin() as tx:
        with pytest.raises(AttributeError):
            tx.guard(None)
        with pytest.raises(RolledBack):
            tx.commit()


def test_a_watch_gives_each_change_once(cluster, client):
    client.put_entry("/watch/a", "1")
    watch = client.watch("/watch/")
    assert [entry.text for entry in next(watch)] == ["1"], "first all entries"
    with txcoord.Client(cluster.endpoint) as other:
        step = apart(next, watch)
        until_waiting(client)
        other.put_entry("/elsewhere", "x")
        other.put_entry("/watch/b", "2", ephemeral=True)
        entries = step.result(PATIENCE)
        assert [(entry.text, entry.ephemeral, entry.deleted) for entry in entries] == [("2", True, False)], \
            f"the change: {entries}"
    entries = next(watch)
    assert [(entry.name, entry.deleted) for entry in entries] == [("/watch/b", True)], "gone with its session"
    assert next(client.watch("/watch/", after=entries.position, timeout=0.05)) == [], "a time-out"
    watch = client.watch("/watch/", after=entries.position + (1 << 50))  # the coordinator does not know this position
    with pytest.raises(txcoord.Forgotten):
        next(watch)
    assert [entry.name for entry in next(watch)] == ["/watch/a"], "all entries again"


# --- locks


def test_locks_exclude_and_are_released(client):
    with client.lock("/l") as first:
        assert first.state == first.wait(timeout=0.01) == first.wait(LockState.UNCERTAIN) == LockState.HELD, "held"
        with pytest.raises(Locked) as caught:
            client.lock("/l", shared=True, timeout=0.05)
        assert not caught.value.retryable, "not retryable"
    assert first.state == first.wait() == LockState.LOST, "released"
    first.release()
    with contextlib.suppress(KeyError), client.lock("/l", shared=True, timeout=0) as second:
        assert second.sequencer > first.sequencer > 0, "a higher sequencer"
        assert is_free(client, "/l", shared=True) and not is_free(client, "/l"), "shared"
        raise KeyError
    assert is_free(client, "/l"), "released by an exception"
    client.lock("/l").wait(timeout=0)
    # The forgotten one is released, without a further call of this thread.
    apart(client.lock, "/l", timeout=PATIENCE).result()


def test_a_commit_checks_guards_and_entries(cluster, client):
    client.put_entry("/t/old", "x")
    with client.lock("/t") as lock, client.begin() as tx:
        tx.guard(lock.name, lock.sequencer)
        tx.check_entry("/t/none", NO_ENTRY)
        tx.put_entry("/t/n", "1", ephemeral=True)
        tx.delete_entry("/t/old")
        move(tx, 2)
    assert [(entry.name, entry.ephemeral) for entry in client.list_entries("/t/")] == [("/t/n", True)], "the entries"
    tries = []

    def attempt(add, tx):
        tries.append(tx)
        add(tx)
        move(tx, 2)

    for kind, count, add in ((LockLost, 1, lambda tx: tx.guard(lock)),
                             (Conflict, 3, lambda tx: tx.check_entry("/t/n", NO_ENTRY)),
                             (Conflict, 3, lambda tx: tx.put_entry("/t/n", "2", expected=1)),
                             (Conflict, 3, lambda tx: tx.delete_entry("/t/n", expected=1))):
        tries.clear()
        with pytest.raises(kind) as caught:
            txcoord.run(client, functools.partial(attempt, add), tries=3)
        error = caught.value
        assert isinstance(error, RolledBack) and len(tries) == count, \
            f"only a conflict is tried again: {(error, tries)}"
    assert balances(cluster, 2) == (BALANCE - 1, BALANCE + 1), "one transfer"


def test_a_forked_child_leaves_its_parent_s_lock_alone(client):
    with client.lock("/fork") as lock:
        waiter = apart(lock.wait)
        until_waiting(client)
        child = os.fork()
        if child == 0:
            try:
                signal.alarm(PATIENCE)
                lost = lock.state == lock.wait() == LockState.LOST
                lock.release()
                free = is_free(client, "/fork")
                client.close()
                os._exit(0 if lost and not free else 1)
            finally:
                os._exit(2)
        assert os.waitpid(child, 0)[1] == 0, "the child"
        assert lock.state == LockState.HELD and not is_free(client, "/fork") and not waiter.done(), "the parent"
    assert waiter.result(PATIENCE) == LockState.LOST, "release ends a wait"


# --- waits that end early


def ctrl_c(when):
    when()
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)


def test_ctrl_c_ends_a_wait(client):
    watch = client.watch("/int", after=client.list_entries("/int").position)
    with client.lock("/int", shared=True) as lock:
        apart(ctrl_c, lambda: until_queued(client, "/int"))
        with pytest.raises(KeyboardInterrupt):
            client.lock("/int")
        poll(lambda: is_free(client, "/int", shared=True), PATIENCE, "the request has left the queue")
        for call in (lock.wait, watch.__next__):
            apart(ctrl_c, lambda: until_waiting(client))
            with pytest.raises(KeyboardInterrupt):
                call()
        assert lock.state == LockState.HELD, "still held"
    client.put_entry("/int", "1")
    assert [entry.text for entry in next(watch)] == ["1"], "the watch goes on"


def test_a_waiting_lock_keeps_its_place(cluster, client):
    holder, handled = client.lock("/queue", shared=True), threading.Event()

    def queue_behind():
        until_queued(client, "/queue")
        slot = cluster.group.await_status(1)["applied_slot"]
        later = apart(lambda: client.lock("/queue").sequencer)
        poll(lambda: cluster.group.await_status(1)["applied_slot"] > slot, PATIENCE, "the second request is in the log")
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        handled.wait(PATIENCE)
        holder.release()
        return later.result(PATIENCE)

    signal.signal(signal.SIGUSR1, lambda *_: handled.set())
    later = apart(queue_behind)
    with client.lock("/queue", timeout=PATIENCE) as lock:
        assert handled.is_set(), "a signal handler runs meanwhile"
    assert later.result(PATIENCE) > lock.sequencer, "in order"


def test_close_ends_the_waits_of_other_threads(cluster, client):
    with client.lock("/close/busy", shared=True):
        for _ in range(20):  # close meets the calls at different steps
            other = txcoord.Client(cluster.endpoint)
            lock = other.lock("/close/own", timeout=0)
            watch = other.watch("/close", after=other.list_entries("/close").position)
            state, calls = apart(lock.wait), (apart(other.lock, "/close/busy"), apart(next, watch))
            until_waiting(other, 3)
            other.close()
            for call in calls:
                with pytest.raises(txcoord.Error) as caught:
                    call.result(PATIENCE)
                assert "the client is closed" in caught.value.text, "closed"
            assert state.result(PATIENCE) == LockState.LOST, "lost"
            with pytest.raises(LockLost):
                lock.__exit__(None, None, None)
        assert is_free(client, "/close/busy", shared=True), "nothing waits"


@contextlib.contextmanager
def behind(function, action):
    """Calls action once, when the library's function has returned."""
    real, actions = getattr(lib, function), [action]

    def call(*arguments):
        code = real(*arguments)
        while actions:
            actions.pop()()
        return code

    with mock.patch.object(lib, function, call):
        yield


def test_ctrl_c_at_the_last_moment_loses_nothing(client):
    def interrupt():
        ctrl_c(lambda: None)
        poll(lambda: all(wait._canceled for wait in client.shared_handle.waits), PATIENCE, "the call is canceled")

    with behind("txc_lock_acquire", interrupt):
        with pytest.raises(KeyboardInterrupt) as caught:
            client.lock("/late")
        kept = caught.value  # its traceback keeps the Lock alive
    assert is_free(client, "/late"), f"the lock is released: {kept}"
    watch = client.watch("/late", after=client.list_entries("/late").position, timeout=0)
    client.put_entry("/late", "1")
    with behind("txc_entry_watch", interrupt):
        with pytest.raises(KeyboardInterrupt):
            next(watch)
    assert [entry.text for entry in next(watch)] == ["1"], "the change is given again"


# --- asyncio


def in_event_loop(coroutine):
    """Makes a test of a coroutine function, which gets the client and an asynchronous one."""
    async def with_clients(cluster, client):
        async with txcoord.aio.Client(cluster.endpoint, request_timeout=PATIENCE) as aio:
            await coroutine(client, aio)

    def test(cluster, client):
        asyncio.run(with_clients(cluster, client))

    return test


async def failure(awaitable):
    return (await asyncio.gather(awaitable, return_exceptions=True))[0]


@in_event_loop
async def test_asyncio_has_the_same_calls(client, aio):
    version = await aio.put_entry("/aio/a", "1", expected=NO_ENTRY, ephemeral=True)
    assert (await aio.get_entry("/aio/a", cached=True)).ephemeral, "get"
    assert isinstance(await failure(aio.delete_entry("/aio/a", expected=NO_ENTRY)), Conflict), "delete"
    async with aio.lock("/aio") as lock, aio.begin() as tx:
        assert lock.state == await lock.wait(timeout=0) == LockState.HELD, "held"
        assert isinstance(await failure(aio.lock("/aio", timeout=0)), Locked), "locked"
        await tx.guard(lock)
        await tx.check_entry("/aio/a", version)
        await tx.delete_entry("/aio/a", expected=version)
        await tx.put_entry("/aio/b", b"2")
    assert [entry.text for entry in await aio.list_entries("/aio/")] == ["2"], "the entries"
    lock = await aio.lock("/aio", shared=True, timeout=0)
    assert is_free(client, "/aio", shared=True) and not is_free(client, "/aio"), "shared"
    del lock
    await asyncio.to_thread(poll, lambda: is_free(client, "/aio"), PATIENCE, "a forgotten lock is released")


@in_event_loop
async def test_a_cancelled_task_stops_waiting(client, aio):
    async def cancel(awaitable, *when):
        task = asyncio.ensure_future(awaitable)
        await asyncio.to_thread(*when)
        task.cancel()
        assert isinstance(await failure(task), asyncio.CancelledError), "cancelled"

    watch = aio.watch("/cancel", after=client.list_entries("/cancel").position)
    async with aio.lock("/cancel", shared=True) as lock:
        await cancel(aio.lock("/cancel"), until_queued, client, "/cancel")
        poll(lambda: is_free(client, "/cancel", shared=True), PATIENCE, "the request has left the queue")
        await cancel(lock.wait(), until_waiting, aio._client)
        await cancel(watch.__anext__(), until_waiting, aio._client)

    async def cancel_too_late(awaitable, has_happened):
        """The call succeeds in its thread, while the event loop stands still."""
        task = asyncio.ensure_future(awaitable)
        await asyncio.to_thread(until_waiting, aio._client)
        has_happened()
        until_waiting(aio._client, 0)
        task.cancel()
        return await failure(task)

    await cancel_too_late(watch.__anext__(), lambda: client.put_entry("/cancel", "1"))
    assert watch.position < client.get_entry("/cancel").version, "the position has not moved"
    assert [entry.text for entry in await watch.__anext__()] == ["1"], "the change is given again"
    holder = client.lock("/cancel")
    kept = await cancel_too_late(aio.lock("/cancel"), holder.release)
    assert is_free(client, "/cancel"), f"the lock is released: {kept}"


# --- the example


@pytest.mark.slow
def test_the_example_replaces_a_killed_and_a_stopped_leader(cluster, client):
    workers = {}

    def start(address):
        workers[address] = Process([sys.executable, "-B", os.path.join(TOP, "doc/examples/election.py"), address,
                                    cluster.endpoint], cluster.path(f"{address}.log"),
                                   env=dict(os.environ, PYTHONPATH=PYTHONPATH))
        cluster.others.append(workers[address])

    def said(address, words):
        assert workers[address].running(), f"{address} runs: {cluster.tail(address)}"
        return [line for line in cluster.tail(address, 1000).splitlines() if words in line]

    def elected(among):
        """Waits until one of them moves money, and all of them know its address."""
        leaders = poll(lambda: [one for one in among if said(one, "moved")], PATIENCE, "a leader works")
        assert len(leaders) == 1, f"one leader: {leaders}"
        poll(lambda: all(said(one, f"the leader is {leaders[0]}") for one in among), PATIENCE, "all know the leader")
        return leaders[0], among - set(leaders)

    for address in "abc":
        start(address)
    killed, others = elected(set("abc"))
    workers[killed].kill()
    stopped, others = elected(others)
    workers[stopped].signal(signal.SIGSTOP)
    before = len(said(stopped, "moved"))
    last, _ = elected(others)
    workers[stopped].signal(signal.SIGCONT)
    poll(lambda: said(stopped, "no longer the leader") and said(stopped, f"the leader is {last}"), PATIENCE,
         "it learns")
    assert len(said(stopped, "moved")) <= before + 1, f"at most a commit from before the stop: {cluster.tail(stopped)}"
    assert client.get_entry("/bank/leader").text == last, "the entry"
    for address in (stopped, last):
        workers[address].signal(signal.SIGINT)
        poll(lambda: not workers[address].running(), PATIENCE, "Ctrl-C ends a worker")
    with client.lock("/bank/leader", timeout=PATIENCE):  # all its transactions have ended
        pg, my = balances(cluster, 1)
    assert pg + my == 2 * BALANCE and my >= BALANCE + 3, f"the money adds up: {(pg, my)}"
    poll(lambda: not client.list_entries("/bank/"), PATIENCE, "the entry is deleted")


# --- the last test, because the session of the shared client may end in it


def test_a_silent_coordinator_makes_a_lock_uncertain(cluster, client):
    with txcoord.Client(cluster.endpoint, request_timeout=5) as other:
        client.put_entry("/c", "1")
        assert other.get_entry("/c", cached=True).text == "1", "cached"
        client.put_entry("/c", "2")
        assert other.get_entry("/c", cached=True).text == "2", "never stale"
        lock = other.lock("/silent")
        cluster.group.process(1).signal(signal.SIGSTOP)
        try:
            put, get = apart(other.put_entry, "/silent", "x"), apart(other.get_entry, "/c")
            assert lock.wait(timeout=PATIENCE) == LockState.UNCERTAIN, "uncertain"
            with pytest.raises(txcoord.OutcomeUnknown) as caught:
                put.result(PATIENCE)
            assert not caught.value.retryable, "a put"
            with pytest.raises(txcoord.Error) as caught:
                get.result(PATIENCE)
            assert caught.value.code == Code.ETIMEDOUT, "a get"
        finally:
            cluster.group.process(1).signal(signal.SIGCONT)
        assert lock.wait(LockState.UNCERTAIN, timeout=PATIENCE) != LockState.UNCERTAIN, "no longer uncertain"
