#!/usr/bin/python3
"""Nodes, watches, locks and guarded commits in the Python package, and the example election.py.

usage: tests/system/python/test_python_names.py [PATTERN]      from the build folder
"""
import asyncio
import contextlib
import functools
import os
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
PACKAGE = os.path.join(TOP, "contrib", "python")
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), PACKAGE]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
import txcoord.aio  # noqa: E402
from cases import balances, check, raised, run  # noqa: E402
from cluster import Cluster, Failure, Process, poll  # noqa: E402
from txcoord import NO_NODE, Code, Conflict, Locked, LockLost, LockState, NoNode, RolledBack  # noqa: E402
from txcoord.native import lib  # noqa: E402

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
    poll(lambda: len(client._waits) == calls, PATIENCE, "the calls have begun")


def move(tx, account):
    tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = $1", (account,))
    tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = ?", (account,))


# --- nodes and watches


def nodes_are_put_read_and_deleted(_cluster, client):
    check("an empty list", client.list_nodes("/n/") == [])
    check("no node", not raised(NoNode, client.get_node, "/n/b").retryable)
    first = client.put_node("/n/b", "grüß", expected=NO_NODE)
    node = client.get_node("/n/b")
    check("text", (node.name, node.data, node.text, node.version) == ("/n/b", "grüß".encode(), "grüß", first), node)
    check("it exists", raised(Conflict, client.put_node, "/n/b", "x", expected=NO_NODE).retryable)
    for data in (b"\0\xff\0", bytearray(b"ab"), memoryview(b"abcd").cast("H"), b"", bytes(4096)):
        client.put_node("/n/a", data)
        check("bytes", client.get_node("/n/a").data == bytes(data), data)
    check("sorted by name", [one.name for one in client.list_nodes("/n/")] == ["/n/a", "/n/b"])
    second = client.put_node("/n/b", "x", expected=first)
    raised(Conflict, client.delete_node, "/n/b", expected=first)
    client.delete_node("/n/b", expected=second)
    raised(NoNode, client.delete_node, "/n/b")


def wrong_arguments_are_refused(_cluster, client):
    raised(TypeError, client.put_node, "/w", 5)
    raised(ValueError, client.put_node, "/w", "x", expected=-1)
    raised(ValueError, client.put_node, "/w\0x", "x")
    raised(ValueError, client.lock, "/w", timeout=-1)
    check("too large", raised(txcoord.Error, client.put_node, "/w", bytes(4097)).code == Code.ELIMIT)
    for call in (client.get_node, client.list_nodes, client.lock):
        check("a name", "must begin with '/'" in raised(txcoord.Error, call, "w").text)
    with client.begin() as tx:
        raised(TypeError, tx.guard, "/w")
        raised(RolledBack, tx.commit)
    with client.begin() as tx:
        raised(AttributeError, tx.guard, None)
        raised(RolledBack, tx.commit)


def a_watch_gives_each_change_once(cluster, client):
    client.put_node("/watch/a", "1")
    watch = client.watch("/watch/")
    check("first all nodes", [node.text for node in next(watch)] == ["1"])
    with txcoord.Client(cluster.endpoint) as other:
        step = apart(next, watch)
        until_waiting(client)
        other.put_node("/elsewhere", "x")
        other.put_node("/watch/b", "2", ephemeral=True)
        nodes = step.result(PATIENCE)
        check("the change", [(node.text, node.ephemeral, node.deleted) for node in nodes] == [("2", True, False)], nodes)
    nodes = next(watch)
    check("gone with its session", [(node.name, node.deleted) for node in nodes] == [("/watch/b", True)], nodes)
    check("a time-out", next(client.watch("/watch/", after=nodes.position, timeout=0.05)) == [])
    watch = client.watch("/watch/", after=nodes.position + (1 << 50))  # the coordinator does not know this position
    raised(txcoord.Forgotten, next, watch)
    check("all nodes again", [node.name for node in next(watch)] == ["/watch/a"])


# --- locks


def locks_exclude_and_are_released(_cluster, client):
    with client.lock("/l") as first:
        check("held", first.state == first.wait(timeout=0.01) == first.wait(LockState.UNCERTAIN) == LockState.HELD)
        check("not retryable", not raised(Locked, client.lock, "/l", shared=True, timeout=0.05).retryable)
    check("released", first.state == first.wait() == LockState.LOST)
    first.release()
    with contextlib.suppress(KeyError), client.lock("/l", shared=True, timeout=0) as second:
        check("a higher sequencer", second.sequencer > first.sequencer > 0)
        check("shared", is_free(client, "/l", shared=True) and not is_free(client, "/l"))
        raise KeyError
    check("released by an exception", is_free(client, "/l"))
    client.lock("/l").wait(timeout=0)
    apart(client.lock, "/l", timeout=PATIENCE).result()  # the forgotten one is released, without a further call of this thread


def a_commit_checks_guards_and_nodes(cluster, client):
    client.put_node("/t/old", "x")
    with client.lock("/t") as lock, client.begin() as tx:
        tx.guard(lock.name, lock.sequencer)
        tx.check_node("/t/none", NO_NODE)
        tx.put_node("/t/n", "1", ephemeral=True)
        tx.delete_node("/t/old")
        move(tx, 2)
    check("the nodes", [(node.name, node.ephemeral) for node in client.list_nodes("/t/")] == [("/t/n", True)])
    tries = []

    def attempt(add, tx):
        tries.append(tx)
        add(tx)
        move(tx, 2)

    for kind, count, add in ((LockLost, 1, lambda tx: tx.guard(lock)),
                             (Conflict, 3, lambda tx: tx.check_node("/t/n", NO_NODE)),
                             (Conflict, 3, lambda tx: tx.put_node("/t/n", "2", expected=1)),
                             (Conflict, 3, lambda tx: tx.delete_node("/t/n", expected=1))):
        tries.clear()
        error = raised(kind, txcoord.run, client, functools.partial(attempt, add), tries=3)
        check("only a conflict is tried again", isinstance(error, RolledBack) and len(tries) == count, (error, tries))
    check("one transfer", balances(cluster, 2) == (BALANCE - 1, BALANCE + 1), balances(cluster, 2))


def a_silent_coordinator_makes_a_lock_uncertain(cluster, client):
    with txcoord.Client(cluster.endpoint, request_timeout=5) as other:
        client.put_node("/c", "1")
        check("cached", other.get_node("/c", cached=True).text == "1")
        client.put_node("/c", "2")
        check("never stale", other.get_node("/c", cached=True).text == "2")
        lock = other.lock("/silent")
        cluster.group.process(1).signal(signal.SIGSTOP)
        try:
            put, get = apart(other.put_node, "/silent", "x"), apart(other.get_node, "/c")
            check("uncertain", lock.wait(timeout=PATIENCE) == LockState.UNCERTAIN)
            check("a put", not raised(txcoord.OutcomeUnknown, put.result, PATIENCE).retryable)
            check("a get", raised(txcoord.Error, get.result, PATIENCE).code == Code.ETIMEDOUT)
        finally:
            cluster.group.process(1).signal(signal.SIGCONT)
        check("no longer uncertain", lock.wait(LockState.UNCERTAIN, timeout=PATIENCE) != LockState.UNCERTAIN)


def a_forked_child_leaves_its_parent_s_lock_alone(_cluster, client):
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
        check("the child", os.waitpid(child, 0)[1] == 0)
        check("the parent", lock.state == LockState.HELD and not is_free(client, "/fork") and not waiter.done())
    check("release ends a wait", waiter.result(PATIENCE) == LockState.LOST)


# --- waits that end early


def ctrl_c(when):
    when()
    signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)


def ctrl_c_ends_a_wait(_cluster, client):
    watch = client.watch("/int", after=client.list_nodes("/int").position)
    with client.lock("/int", shared=True) as lock:
        apart(ctrl_c, lambda: until_queued(client, "/int"))
        raised(KeyboardInterrupt, client.lock, "/int")
        poll(lambda: is_free(client, "/int", shared=True), PATIENCE, "the request has left the queue")
        for call in (lock.wait, watch.__next__):
            apart(ctrl_c, lambda: until_waiting(client))
            raised(KeyboardInterrupt, call)
        check("still held", lock.state == LockState.HELD)
    client.put_node("/int", "1")
    check("the watch goes on", [node.text for node in next(watch)] == ["1"])


def a_waiting_lock_keeps_its_place(cluster, client):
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
        check("a signal handler runs meanwhile", handled.is_set())
    check("in order", later.result(PATIENCE) > lock.sequencer)


def close_ends_the_waits_of_other_threads(cluster, client):
    with client.lock("/close/busy", shared=True):
        for _ in range(20):  # close meets the calls at different steps
            other = txcoord.Client(cluster.endpoint)
            lock = other.lock("/close/own", timeout=0)
            watch = other.watch("/close", after=other.list_nodes("/close").position)
            state, calls = apart(lock.wait), (apart(other.lock, "/close/busy"), apart(next, watch))
            until_waiting(other, 3)
            other.close()
            for call in calls:
                check("closed", "the client is closed" in raised(txcoord.Error, call.result, PATIENCE).text)
            check("lost", state.result(PATIENCE) == LockState.LOST)
            raised(LockLost, lock.__exit__, None, None, None)
        check("nothing waits", is_free(client, "/close/busy", shared=True))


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


def ctrl_c_at_the_last_moment_loses_nothing(_cluster, client):
    def interrupt():
        ctrl_c(lambda: None)
        poll(lambda: all(wait._canceled for wait in client._waits), PATIENCE, "the call is canceled")

    with behind("txc_lock_acquire", interrupt):
        kept = raised(KeyboardInterrupt, client.lock, "/late")  # its traceback keeps the Lock alive
    check("the lock is released", is_free(client, "/late"), kept)
    watch = client.watch("/late", after=client.list_nodes("/late").position, timeout=0)
    client.put_node("/late", "1")
    with behind("txc_node_watch", interrupt):
        raised(KeyboardInterrupt, next, watch)
    check("the change is given again", [node.text for node in next(watch)] == ["1"])


# --- asyncio


def in_asyncio(case):
    """Gives the case an asynchronous client, too."""
    async def main(cluster, client):
        async with txcoord.aio.Client(cluster.endpoint, request_timeout=PATIENCE) as aio:
            await case(client, aio)

    return functools.wraps(case)(lambda *arguments: asyncio.run(main(*arguments)))


async def failure(awaitable):
    return (await asyncio.gather(awaitable, return_exceptions=True))[0]


@in_asyncio
async def asyncio_has_the_same_calls(client, aio):
    version = await aio.put_node("/aio/a", "1", expected=NO_NODE, ephemeral=True)
    check("get", (await aio.get_node("/aio/a", cached=True)).ephemeral)
    check("delete", isinstance(await failure(aio.delete_node("/aio/a", expected=NO_NODE)), Conflict))
    async with aio.lock("/aio") as lock, aio.begin() as tx:
        check("held", lock.state == await lock.wait(timeout=0) == LockState.HELD)
        check("locked", isinstance(await failure(aio.lock("/aio", timeout=0)), Locked))
        await tx.guard(lock)
        await tx.check_node("/aio/a", version)
        await tx.delete_node("/aio/a", expected=version)
        await tx.put_node("/aio/b", b"2")
    check("the nodes", [node.text for node in await aio.list_nodes("/aio/")] == ["2"])
    lock = await aio.lock("/aio", shared=True, timeout=0)
    check("shared", is_free(client, "/aio", shared=True) and not is_free(client, "/aio"))
    del lock
    await asyncio.to_thread(poll, lambda: is_free(client, "/aio"), PATIENCE, "a forgotten lock is released")


@in_asyncio
async def a_cancelled_task_stops_waiting(client, aio):
    async def cancel(awaitable, *when):
        task = asyncio.ensure_future(awaitable)
        await asyncio.to_thread(*when)
        task.cancel()
        check("cancelled", isinstance(await failure(task), asyncio.CancelledError))

    watch = aio.watch("/cancel", after=client.list_nodes("/cancel").position)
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

    await cancel_too_late(watch.__anext__(), lambda: client.put_node("/cancel", "1"))
    check("the position has not moved", watch.position < client.get_node("/cancel").version)
    check("the change is given again", [node.text for node in await watch.__anext__()] == ["1"])
    holder = client.lock("/cancel")
    kept = await cancel_too_late(aio.lock("/cancel"), holder.release)
    check("the lock is released", is_free(client, "/cancel"), kept)


# --- the example


def the_example_replaces_a_killed_and_a_stopped_leader(cluster, client):
    workers = {}

    def start(address):
        workers[address] = Process([sys.executable, "-B", os.path.join(TOP, "doc/examples/election.py"), address,
                                    cluster.endpoint], cluster.path(f"{address}.log"), env=dict(os.environ, PYTHONPATH=PACKAGE))
        cluster.others.append(workers[address])

    def said(address, words):
        check(f"{address} runs", workers[address].running(), cluster.tail(address))
        return [line for line in cluster.tail(address, 1000).splitlines() if words in line]

    def elected(among):
        """Waits until one of them moves money, and all of them know its address."""
        leaders = poll(lambda: [one for one in among if said(one, "moved")], PATIENCE, "a leader works")
        check("one leader", len(leaders) == 1, leaders)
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
    poll(lambda: said(stopped, "no longer the leader") and said(stopped, f"the leader is {last}"), PATIENCE, "it learns")
    check("at most a commit from before the stop", len(said(stopped, "moved")) <= before + 1, cluster.tail(stopped))
    check("the node", client.get_node("/bank/leader").text == last)
    for address in (stopped, last):
        workers[address].signal(signal.SIGINT)
        poll(lambda: not workers[address].running(), PATIENCE, "Ctrl-C ends a worker")
    with client.lock("/bank/leader", timeout=PATIENCE):  # all its transactions have ended
        pg, my = balances(cluster, 1)
    check("the money adds up", pg + my == 2 * BALANCE and my >= BALANCE + 3, (pg, my))
    poll(lambda: not client.list_nodes("/bank/"), PATIENCE, "the node is deleted")


CASES = (nodes_are_put_read_and_deleted, wrong_arguments_are_refused, a_watch_gives_each_change_once, locks_exclude_and_are_released,
         a_commit_checks_guards_and_nodes, a_forked_child_leaves_its_parent_s_lock_alone, ctrl_c_ends_a_wait,
         a_waiting_lock_keeps_its_place, close_ends_the_waits_of_other_threads, ctrl_c_at_the_last_moment_loses_nothing,
         asyncio_has_the_same_calls, a_cancelled_task_stops_waiting, the_example_replaces_a_killed_and_a_stopped_leader,
         a_silent_coordinator_makes_a_lock_uncertain)


def main():
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background processes ignore it otherwise
    # Two cases wait for the end of a lease.  In all others, locks must outlast a pause of a busy machine.
    with Cluster(settings={"lease": "8s", "lock_timeout": "60s"}) as cluster:
        try:
            cluster.start_databases(rows=3, balance=BALANCE)
            cluster.start_daemons()
            with txcoord.Client(cluster.endpoint) as client:
                return run(CASES, cluster, client, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"python_names: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
