#!/usr/bin/python3
"""The Python package under uvicorn, gunicorn and uWSGI, and with what they bring along: anyio, greenlets, signals and forks.

usage: tests/system/python/test_python_servers.py [PATTERN]      from the build folder

A fault here is usually a hang.  So each case is a server, or a program in a process of its own.
"""
import contextlib
import ctypes
import functools
import http.client
import operator
import os
import selectors
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
PATH = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
sys.path[:0] = PATH
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
from cases import balances, check, raised, run  # noqa: E402
from cluster import Cluster, Failure, Process, poll  # noqa: E402
from txcoord import Code  # noqa: E402

PATIENCE, FOREVER = 30, 600  # seconds
REQUESTS = 6
TAKE = "UPDATE acct SET bal = bal - 1 WHERE id = 1"


def environment(cluster, **more):
    return dict(os.environ, PYTHONPATH=":".join(PATH), PYTHONDONTWRITEBYTECODE="1", COORDINATORS=cluster.endpoint,
                MARIADB=cluster.mariadb.socket, COORDINATOR_PID=str(cluster.processes["txcoord"].pid), **more)


@contextlib.contextmanager
def started(cluster, command, **variables):
    """Runs a command, and kills all its processes at the end.  A failure shows their output."""
    cluster.write("program.log", "")
    process = Process(command, cluster.path("program.log"), env=environment(cluster, **variables), start_new_session=True)
    try:
        yield process
    except (Failure, txcoord.Error, OSError, http.client.HTTPException) as failure:
        raise Failure(f"{failure!r}\n{cluster.tail('program', 30)}") from None
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.kill()
        cluster.processes["txcoord"].signal(signal.SIGCONT)


# --- servers


@contextlib.contextmanager
def served(cluster, *command, **variables):
    """Starts a server; {} in its command is its socket.  Gives a function that sends a request and returns the response."""
    def connect():
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(PATIENCE)
        if connection.connect_ex(path) == 0:
            return connection
        connection.close()
        check("the server runs", server.running())
        return None

    def get(target):
        with poll(connect, PATIENCE, "the server listens") as connection:
            connection.sendall(f"GET {target} HTTP/1.1\r\nHost: bank\r\nConnection: close\r\n\r\n".encode())
            response = http.client.HTTPResponse(connection)
        response.begin()
        check(f"the status of {target}", response.status == 200, response.status)
        return response

    path = cluster.path("http.sock")
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
    with started(cluster, [word.format(path) for word in command], **variables) as server:
        yield get


def uvicorn_frees_the_locks_of_a_client_that_leaves_a_stream(cluster):
    before = balances(cluster)
    with served(cluster, sys.executable, "-m", "uvicorn", "asgi_app:app", "--uds", "{}") as get:
        with get("/stream") as stream:
            check("the first line", stream.readline() == b"0 nodes\n")
            for what in ("lock", "row"):
                check(f"move_on_after ends the wait for a {what}", get(f"/impatient/{what}").read() == b'"gave up"')
        with txcoord.Client(cluster.endpoint) as client, client.lock("/stream", timeout=PATIENCE), client.begin(timeout=PATIENCE) as tx:
            tx.execute("bank_pg", "SELECT 1 FROM acct WHERE id = 1 FOR UPDATE")  # the stream's own time-out is much longer
    check("nothing is committed", balances(cluster) == before, balances(cluster))


def serves_transfers(cluster, command, together=1, **variables):
    """All requests need the same row, and half of them the same lock.  together: so many of them are in one process at once."""
    pg, my = balances(cluster)
    with served(cluster, *command, **variables) as get, ThreadPoolExecutor(REQUESTS) as threads:
        for path in ("/row", "/lock"):
            answers = list(threads.map(lambda target: get(target).read(), [f"{path}?together={together}"] * REQUESTS))
            check("the answers", answers == [b"done"] * REQUESTS, answers)
    expected = pg - 2 * REQUESTS, my + 2 * REQUESTS
    poll(lambda: balances(cluster) == expected, PATIENCE, "each request has committed once")


GUNICORN = sys.executable, "-m", "gunicorn", "--bind", "unix:{}", "wsgi_app:application"
UWSGI = "uwsgi-core", "--plugin", "python3", "--http-socket", "{}", "--module", "wsgi_app", "--need-app", "--processes", "2"


def gunicorn_serves_with_sync_workers(cluster):
    serves_transfers(cluster, [*GUNICORN, "--workers", "2", "--preload"])


def gunicorn_serves_with_a_gevent_worker(cluster):
    serves_transfers(cluster, [*GUNICORN, "-k", "gevent"], REQUESTS)


def gunicorn_serves_with_gevent_patched_after_the_preload(cluster):
    serves_transfers(cluster, [*GUNICORN, "-k", "gevent", "--preload"], REQUESTS)


def gunicorn_serves_with_gevent_patched_before_the_preload(cluster):
    serves_transfers(cluster, [*GUNICORN, "-k", "gevent", "--preload"], REQUESTS, PATCH_FIRST="1")


def uwsgi_serves_with_its_defaults(cluster):
    serves_transfers(cluster, UWSGI)


def uwsgi_serves_with_a_master_and_threads(cluster):
    serves_transfers(cluster, [*UWSGI, "--master", "--threads", "2"])


# --- programs

PROGRAMS = {}


def program(function):
    """Makes a case of a function that runs in a new process, and gets the coordinator's endpoint."""
    @functools.wraps(function)
    def case(cluster):
        with started(cluster, [sys.executable, os.path.abspath(__file__), "--program", function.__name__]) as process:
            poll(lambda: not process.running(), 2 * PATIENCE, "the program ends")
            check("the program's status", process.child.returncode == 0, process.child.returncode)

    PROGRAMS[function.__name__] = function
    return case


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
                    await tx.put_node("/anyio", "1")
                    signal_coordinator(signal.SIGSTOP)
                    watcher = asyncio.create_task(watch_the_loop())
                    scope.cancel()
                raise Failure("the cancellation was lost")
            check("committed", tx.outcome == Code.OK, tx.outcome)
            check("the event loop has slept", await watcher < 20, watcher.result())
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
        check("cancelled", task.cancelled())
        check("no connection is open", os.listdir("/proc/self/fd") == files, os.listdir("/proc/self/fd"))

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
            check("rolled back", dropped.outcome == closed.outcome == Code.ROLLED_BACK)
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
        check("one after the other", holders[::2] == holders[1::2] and len(holders) == 6, holders)
        with client.begin(timeout=FOREVER) as holder, client.begin(timeout=FOREVER) as tx:
            holder.execute("bank_pg", TAKE)
            with gevent.Timeout(0.05, False):
                tx.execute("bank_pg", TAKE)
            raised(txcoord.RolledBack, tx.commit)
            holder.rollback()
        waiter = gevent.spawn(lambda: client.lock("/greenlets", timeout=PATIENCE).release())
        with client.lock("/greenlets") as lock:
            gevent.get_hub().loop.run_callback(lambda: holders.extend((lock.state, raised(txcoord.Error, client.close))))
            gevent.sleep(0)
            check("the hub can read a state", holders[-2] == txcoord.LockState.HELD, holders)
            check("the hub cannot wait", "gevent.spawn" in holders[-1].text, holders)
        waiter.get()
        client.lock("/greenlets")
        client.lock("/greenlets", timeout=PATIENCE).release()  # the forgotten lock is released


@program
def eventlet_is_refused_with_the_reason(endpoint):
    import eventlet

    client = txcoord.Client(endpoint)  # an import alone does no harm
    check("a green thread", "eventlet" in eventlet.spawn(raised, txcoord.Error, client.lock, "/eventlet").wait().text)
    eventlet.monkey_patch(socket=True)
    check("a patched process", "eventlet" in raised(txcoord.Error, txcoord.Client, endpoint).text)


def wait_for(child):
    status = os.waitpid(child, 0)[1]
    check("the child", status == 0, f"status {status}")


@program
def a_fork_that_python_does_not_see_may_follow_a_call_at_once(endpoint):
    """The child hangs if a worker thread was asking for the interpreter's lock at the fork."""
    os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])  # the woken caller often takes the processor from the worker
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
        if len(client._waits) == 0:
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
        check("only the parent gets the lock", os.getpid() == parent)
    except txcoord.Error as error:
        check("the child is told", os.getpid() != parent and error.code == Code.EFORKED and not error.retryable, error)


@program
def a_child_s_close_frees_its_locks_although_the_parent_was_in_a_call(endpoint):
    client = txcoord.Client(endpoint)
    signal_coordinator(signal.SIGSTOP)
    put = ThreadPoolExecutor(1).submit(client.put_node, "/parent", "1")
    poll(lambda: client._waits, PATIENCE, "the thread is in its call")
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
        poll(lambda: any(wait._canceled for wait in client._waits.copy()), PATIENCE, "the release cancels the wait")

    with txcoord.Client(endpoint) as client:
        lock, releases = client.lock("/released"), []
        check("lost", overtaken(lock.wait, "this_thread", release) == txcoord.LockState.LOST)
        releases[0].result()


@program
def close_ends_a_transaction_that_another_thread_is_just_beginning(endpoint):
    client = txcoord.Client(endpoint)
    _lock = client.lock("/beginning")
    error = raised(txcoord.Error, overtaken, client.begin, "text", client.close)  # Transaction.__init__ calls text
    check("the reason", "the client is closed" in error.text, error)
    txcoord.Client(endpoint).lock("/beginning", timeout=PATIENCE).release()


@program
def close_ends_the_statement_of_another_thread(endpoint):
    def is_sleeping():
        with client.begin() as other:
            return other.execute("bank_pg", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'").scalar()

    client = txcoord.Client(endpoint)
    statement = ThreadPoolExecutor(1).submit(client.begin(timeout=FOREVER).execute, "bank_pg", f"SELECT pg_sleep({FOREVER})")
    poll(is_sleeping, PATIENCE, "the statement runs")
    client.close()
    raised(txcoord.Error, statement.result)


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
                check("the event loop does not wait for a lock", "another thread" in str(error), repr(error))
        with txcoord.Client(endpoint) as other:
            other.lock("/threads", timeout=0).release()

    no_threads = mock.patch.object(_thread, "start_new_thread", side_effect=RuntimeError("can't start new thread"))
    asyncio.run(main())


CASES = (uvicorn_frees_the_locks_of_a_client_that_leaves_a_stream, gunicorn_serves_with_sync_workers,
         gunicorn_serves_with_a_gevent_worker, gunicorn_serves_with_gevent_patched_after_the_preload,
         gunicorn_serves_with_gevent_patched_before_the_preload, uwsgi_serves_with_its_defaults,
         uwsgi_serves_with_a_master_and_threads,
         anyio_lets_the_event_loop_sleep_while_a_cancelled_commit_ends, a_cancelled_open_leaves_no_session,
         a_generator_that_is_closed_or_dropped_frees_its_lock, greenlets_take_turns_without_monkey_patches,
         eventlet_is_refused_with_the_reason, a_fork_that_python_does_not_see_may_follow_a_call_at_once,
         a_child_does_not_wait_for_the_call_during_which_it_was_forked,
         a_child_s_close_frees_its_locks_although_the_parent_was_in_a_call, a_child_may_have_the_process_id_of_an_ancestor,
         a_release_ends_a_wait_for_the_lock_s_state_that_has_just_begun,
         close_ends_a_transaction_that_another_thread_is_just_beginning, close_ends_the_statement_of_another_thread,
         a_process_without_further_threads_still_frees_its_locks)


def main():
    if sys.argv[1:2] == ["--program"]:
        return PROGRAMS[sys.argv[2]](os.environ["COORDINATORS"])
    # The end of a session must not free a lock that was kept.  Requests wait for a row until the last one has arrived.
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        try:
            cluster.start_databases(rows=2)
            cluster.postgres.psql("-c", "CREATE ROLE app LOGIN")
            cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
            cluster.allow_enlisting("app")
            cluster.start_daemons()
            return run(CASES, cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"python_servers: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
