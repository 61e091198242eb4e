# SPDX-License-Identifier: Apache-2.0
"""Programs that test_python_servers.py runs, each in a process of its own.  The argument is the name of one."""
import ctypes
import functools
import operator
import os
import selectors
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import txcoord
from cluster import poll
from txcoord import Code

PATIENCE, FOREVER = 30, 600  # seconds
TAKE = "UPDATE acct SET bal = bal - 1 WHERE id = 1"
PROGRAMS = {}


def program(function):
    """Registers a function, which gets the coordinator's endpoint."""
    PROGRAMS[function.__name__] = function
    return function


def signal_coordinator(number):
    os.kill(int(os.environ["COORDINATOR_PID"]), number)


class CountingSelector(selectors.DefaultSelector):
    """Counts the turns of an event loop."""

    turns = 0

    def select(self, timeout=None):
        self.turns += 1
        return super().select(timeout)


@program
def anyio_lets_the_event_loop_sleep_while_a_cancelled_commit_ends(endpoint):
    import asyncio

    import anyio
    import txcoord.aio

    async def watch_the_loop():
        before = selector.turns
        await asyncio.sleep(0.3)
        signal_coordinator(signal.SIGCONT)
        return selector.turns - before

    async def main():
        async with txcoord.aio.Client(endpoint) as client:
            with anyio.CancelScope() as scope:
                async with client.begin() as tx:
                    await tx.put_entry("/anyio", "1")
                    signal_coordinator(signal.SIGSTOP)
                    watcher = asyncio.create_task(watch_the_loop())
                    scope.cancel()
                raise AssertionError("the cancellation was lost")
            assert tx.outcome == Code.OK, f"committed: {tx.outcome}"
            assert await watcher < 20, f"the event loop has slept: {watcher.result()}"
            async with client.lock("/anyio"):
                with anyio.move_on_after(0.05):  # gather passes each of anyio's cancellations on to its tasks
                    await asyncio.gather(client.lock("/anyio"), client.lock("/anyio"))
            await (await client.lock("/anyio", timeout=PATIENCE)).release()

    selector = CountingSelector()
    asyncio.SelectorEventLoop(selector).run_until_complete(main())


@program
def a_cancelled_open_leaves_no_session(endpoint):
    import asyncio

    import txcoord.aio

    async def main():
        signal_coordinator(signal.SIGSTOP)
        files, task = os.listdir("/proc/self/fd"), asyncio.create_task(txcoord.aio.Client(endpoint).open())
        await asyncio.sleep(0)  # the task begins
        task.cancel()
        signal_coordinator(signal.SIGCONT)
        await asyncio.wait([task])
        assert task.cancelled(), "cancelled"
        assert os.listdir("/proc/self/fd") == files, f"no connection is open: {os.listdir('/proc/self/fd')}"

    asyncio.run(main())


@program
def a_generator_that_is_closed_or_dropped_frees_its_lock(endpoint):
    import asyncio

    import txcoord.aio

    async def holds(client):
        async with client.lock("/generator", timeout=PATIENCE), client.begin(timeout=FOREVER) as tx:
            await tx.execute("bank_pg", TAKE)
            yield tx

    async def main():
        async with txcoord.aio.Client(endpoint) as client:
            dropped = await holds(client).__anext__()
            generator = holds(client)
            closed = await generator.__anext__()
            await generator.aclose()
            assert dropped.outcome == closed.outcome == Code.ROLLED_BACK, "rolled back"
            await (await client.lock("/generator", timeout=0)).release()

    asyncio.run(main())


@program
def greenlets_take_turns_without_monkey_patches(endpoint):
    import gevent

    def hold(name):
        with client.lock("/greenlets"):
            holders.append(name)
            gevent.sleep(0.01)
            holders.append(name)

    holders = []
    with txcoord.Client(endpoint) as client:
        gevent.joinall([gevent.spawn(hold, name) for name in "abc"], raise_error=True)
        assert holders[::2] == holders[1::2] and len(holders) == 6, f"one after the other: {holders}"
        with client.begin(timeout=FOREVER) as holder, client.begin(timeout=FOREVER) as tx:
            holder.execute("bank_pg", TAKE)
            with gevent.Timeout(0.05, False):
                tx.execute("bank_pg", TAKE)
            with pytest.raises(txcoord.RolledBack):
                tx.commit()
            holder.rollback()
        waiter = gevent.spawn(lambda: client.lock("/greenlets", timeout=PATIENCE).release())
        with client.lock("/greenlets") as lock:
            gevent.get_hub().loop.run_callback(
                lambda: holders.extend((lock.state, pytest.raises(txcoord.Error, client.close).value)))
            gevent.sleep(0)
            assert holders[-2] == txcoord.LockState.HELD, f"the hub can read a state: {holders}"
            assert "gevent.spawn" in holders[-1].text, f"the hub cannot wait: {holders}"
        waiter.get()
        client.lock("/greenlets")
        client.lock("/greenlets", timeout=PATIENCE).release()  # the forgotten lock is released


@program
def eventlet_is_refused_with_the_reason(endpoint):
    import eventlet

    client = txcoord.Client(endpoint)  # an import alone does no harm
    assert "eventlet" in eventlet.spawn(pytest.raises, txcoord.Error, client.lock, "/eventlet").wait().value.text, \
        "a green thread"
    eventlet.monkey_patch(socket=True)
    with pytest.raises(txcoord.Error) as caught:
        txcoord.Client(endpoint)
    assert "eventlet" in caught.value.text, "a patched process"


def wait_for(child):
    status = os.waitpid(child, 0)[1]
    assert status == 0, f"the child: status {status}"


@program
def a_fork_that_python_does_not_see_may_follow_a_call_at_once(endpoint):
    """The child hangs if a worker thread was asking for the interpreter's lock at the fork."""
    # The woken caller often takes the processor from the worker.
    os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
    sys.setswitchinterval(1e-6)
    client, libc = txcoord.Client(endpoint), ctypes.PyDLL(None)
    for _ in range(50):
        client.begin().close()
        # Like uWSGI, this keeps the interpreter's lock for a while, and then forks.
        _, child = map(operator.call, (functools.partial(libc.usleep, 1000), libc.fork))
        if child == 0:
            signal.alarm(PATIENCE)
            client.begin().close()
            client.close()
            os._exit(0)
        wait_for(child)


@program
def a_child_does_not_wait_for_the_call_during_which_it_was_forked(endpoint):
    def fork(*_):
        if len(client.shared_handle.waits) == 0:
            signal.setitimer(signal.ITIMER_REAL, 0.01)
        elif child := os.fork():
            wait_for(child)
            holder.release()

    parent, client = os.getpid(), txcoord.Client(endpoint)
    holder = client.lock("/forked")
    signal.signal(signal.SIGALRM, fork)
    signal.setitimer(signal.ITIMER_REAL, 0.01)
    try:
        client.lock("/forked").release()
        assert os.getpid() == parent, "only the parent gets the lock"
    except txcoord.Error as error:
        assert os.getpid() != parent and error.code == Code.EFORKED and not error.retryable, \
            f"the child is told: {error}"


@program
def a_child_s_close_frees_its_locks_although_the_parent_was_in_a_call(endpoint):
    client = txcoord.Client(endpoint)
    signal_coordinator(signal.SIGSTOP)
    put = ThreadPoolExecutor(1).submit(client.put_entry, "/parent", "1")
    poll(lambda: client.shared_handle.waits, PATIENCE, "the thread is in its call")
    child = os.fork()
    signal_coordinator(signal.SIGCONT)
    if child == 0:
        lock = client.lock("/child")
        client.close()
        os._exit(lock.state != txcoord.LockState.LOST)
    wait_for(child)
    client.lock("/child", timeout=PATIENCE).release()
    put.result()


@program
def a_child_may_have_the_process_id_of_an_ancestor(endpoint):
    """A daemon's first process ends, and the system later gives its id to one of the daemon's workers."""
    import asyncio
    from unittest import mock

    import txcoord.aio

    async def use_a_client():
        async with txcoord.aio.Client(endpoint):
            pass

    asyncio.run(use_a_client())
    ancestor, child = os.getpid(), os.fork()
    if child == 0:
        signal.alarm(PATIENCE)
        with mock.patch.object(os, "getpid", return_value=ancestor):
            asyncio.run(use_a_client())
        os._exit(0)
    wait_for(child)


def overtaken(call, name, action):
    """Makes a call in a new thread.  Runs the action there when the call first enters a function with this name."""
    def profile(frame, event, _argument):
        if event == "call" and frame.f_code.co_name == name:
            sys.setprofile(None)
            action()

    return ThreadPoolExecutor(1, initializer=sys.setprofile, initargs=(profile,)).submit(call).result()


@program
def a_release_ends_a_wait_for_the_lock_s_state_that_has_just_begun(endpoint):
    def release():
        releases.append(ThreadPoolExecutor(1).submit(lock.release))
        waits = client.shared_handle.waits
        poll(lambda: any(wait._canceled for wait in waits.copy()), PATIENCE, "the release cancels the wait")

    with txcoord.Client(endpoint) as client:
        lock, releases = client.lock("/released"), []
        assert overtaken(lock.wait, "this_thread", release) == txcoord.LockState.LOST, "lost"
        releases[0].result()


@program
def close_ends_a_transaction_that_another_thread_is_just_beginning(endpoint):
    client = txcoord.Client(endpoint)
    _lock = client.lock("/beginning")  # noqa: F841 (the variable keeps the lock)
    with pytest.raises(txcoord.Error) as caught:
        overtaken(client.begin, "text", client.close)
    error = caught.value  # Transaction.__init__ calls text
    assert "the client is closed" in error.text, f"the reason: {error}"
    txcoord.Client(endpoint).lock("/beginning", timeout=PATIENCE).release()


@program
def close_ends_the_statement_of_another_thread(endpoint):
    def is_sleeping():
        with client.begin() as other:
            return other.execute("bank_pg",
                                 "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'").scalar()

    client = txcoord.Client(endpoint)
    statement = ThreadPoolExecutor(1).submit(client.begin(timeout=FOREVER).execute, "bank_pg",
                                             f"SELECT pg_sleep({FOREVER})")
    poll(is_sleeping, PATIENCE, "the statement runs")
    client.close()
    with pytest.raises(txcoord.Error):
        statement.result()


@program
def a_process_without_further_threads_still_frees_its_locks(endpoint):
    import _thread
    import asyncio
    from unittest import mock

    import txcoord.aio

    async def main():
        async with txcoord.aio.Client(endpoint) as client:
            async with client.lock("/threads"):
                txcoord.uninterrupted._idle.get().clear()
                no_threads.start()
                error, = await asyncio.gather(client.lock("/threads"), return_exceptions=True)
                assert "another thread" in str(error), f"the event loop does not wait for a lock: {repr(error)}"
        with txcoord.Client(endpoint) as other:
            other.lock("/threads", timeout=0).release()

    no_threads = mock.patch.object(_thread, "start_new_thread", side_effect=RuntimeError("can't start new thread"))
    asyncio.run(main())


if __name__ == "__main__":
    PROGRAMS[sys.argv[1]](os.environ["COORDINATORS"])
