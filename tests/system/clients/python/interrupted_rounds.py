# SPDX-License-Identifier: Apache-2.0
"""The program that test_python_interrupts.py runs for each kind of disturbance.

A round runs one scenario, and disturbs it at a random point after one chosen call has begun.  Afterwards:
- The scenario has ended, with the disturbance's exception and no other.
- No lock and no row is still locked.  Sessions and transactions have long time-outs, which therefore hide nothing.
- The databases, the entries and the watch agree with what the program was told, and enlisted connections can be used
  again.

Each kind of disturbance runs in a process of its own.  A seed repeats the choices, but not the timing.
"""
import sys

if "--kind=greenlets" in sys.argv:
    import gevent.monkey
    gevent.monkey.patch_all()

import argparse
import asyncio
import contextlib
import ctypes
import faulthandler
import gc
import inspect
import itertools
import os
import random
import re
import signal
import time
import traceback
import types
import warnings

import aiomysql
import anyio
import psycopg
import psycopg2
import pymysql

import txcoord.aio
import txcoord.psycopg2
from txcoord import Code, LockState

PATIENCE, FOREVER, MOMENT = 30, 600, 0.002  # seconds
TAKE, GIVE = "UPDATE acct SET bal = bal - 1 WHERE id = 1", "UPDATE acct SET bal = bal + 1 WHERE id = 1"
LOCK, BUSY_LOCK = "/lock", "/busy"


# --- scenarios
#
# They are written for txcoord.aio.  Without the words async and await, they are the scenarios for txcoord.  r is the
# Round.


async def statements(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await r.tx.execute_list([("bank_pg", "SELECT 1"), ("bank_my", GIVE)])
        await r.tx.executemany("bank_pg", TAKE, [()])
        await r.tx.savepoint("bank_pg", "one")
        await r.tx.execute("bank_pg", TAKE)
        await r.tx.rollback_to("bank_pg", "one")
        await r.tx.release("bank_pg", "one")
        assert await r.tx.call("bank_pg", "SELECT $1::json", [1]) == [1], "a call"
    assert r.tx.outcome == Code.OK == await r.client.outcome(r.tx.gtrid), "committed"


async def pieces(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await r.tx.execute_list([("bank_pg", TAKE), ("bank_my", GIVE)])
        rows = [row async for row in r.tx.query("bank_pg", "SELECT repeat('x', 100000) FROM generate_series(1, 3)")]
        assert len(rows) == 3, "all pieces"
        assert await r.tx.copy_in("bank_pg", "COPY acct FROM STDIN WHERE id < 0", ["1\t0\n"]) == 0, "no row is loaded"
    assert r.tx.outcome == Code.OK and r.tx.unapplied == [], "committed"


async def a_long_statement(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await r.tx.execute_list([("bank_my", GIVE)])
        await r.tx.execute("bank_pg", TAKE + " AND pg_sleep($1) IS NOT NULL",
                           (r.patience("Transaction.execute") or FOREVER,))


async def own_connections(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await work_on_own_connections(r)


async def an_explicit_commit(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await work_on_own_connections(r)
        await r.tx.commit()


async def an_explicit_rollback(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await work_on_own_connections(r)
        await r.tx.fail("bank_my")
        await r.tx.set_rollback_only()
        await r.tx.rollback()
    assert r.tx.outcome == Code.ROLLED_BACK, "rolled back"


async def an_explicit_close(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await work_on_own_connections(r)
        if r.api is txcoord:
            error = KeyError()
            r.tx.mark(error)
            r.tx.explain(error)
            assert not txcoord.is_retryable(error), "not retryable"
            r.tx.cancel()
        await r.tx.close()
        raise Abandoned


async def work_on_own_connections(r):
    for rm, connection, sql in zip(("bank_pg", "bank_my"), r.connections, (TAKE, GIVE)):
        await r.tx.enlist(rm, connection)
        r.in_driver = True
        async with connection.cursor() as cursor:
            await cursor.execute(sql)
        r.in_driver = False


async def a_function(r):
    async def transfer(tx):
        r.tx = tx
        await tx.execute("bank_pg", TAKE)
        await tx.execute("bank_my", GIVE)

    await r.api.run(r.client, transfer, timeout=FOREVER)


async def a_function_with_pools_and_hooks(r):
    class Pool:
        def __init__(self, connection):
            self._connection = connection

        async def getconn(self):
            return self._connection

        async def putconn(self, _connection):
            pass

    async def transfer(tx):
        r.tx = tx
        for register in tx.after_commit, txcoord.after_commit:
            register(lambda: heard.append(Code.OK))
        for register in tx.after_rollback, txcoord.after_rollback:
            register(lambda: heard.append(Code.ROLLED_BACK))
        for rm, pool, sql in zip(("bank_pg", "bank_my"), map(Pool, r.connections), (TAKE, GIVE)):
            connection = await tx.connection(rm, pool)
            r.in_driver = True
            async with connection.cursor() as cursor:
                await cursor.execute(sql)
            r.in_driver = False

    heard = []
    await r.api.run(r.client, transfer, timeout=FOREVER, batch=True)
    assert heard == [Code.OK] * 2 and r.client.batch_counts().repeated == 0, "the hooks have run"


async def one_shots(r):
    """An interrupted Client.oneshot tells no outcome, so its statements change nothing in sum."""
    await r.client.oneshot([("bank_pg", TAKE), ("bank_pg", GIVE), ("bank_my", TAKE), ("bank_my", GIVE)],
                           timeout=FOREVER)
    async with r.client.begin(timeout=FOREVER, batch=True) as r.tx:
        await r.tx.execute_at_commit([("bank_pg", TAKE, (), 1), ("bank_my", GIVE, (), 1)])
        await r.tx.commit()
    assert r.tx.outcome == Code.OK, "committed"


async def a_snapshot(r):
    """The snapshot is not r.tx, because its outcome moves nothing."""
    async with r.client.snapshot(connections=dict(zip(("bank_pg", "bank_my"), r.connections)), timeout=FOREVER) as tx:
        assert len(tx.rms) == 2, "both databases"


async def a_joined_transaction(r):
    async with r.client.begin(timeout=FOREVER) as r.tx:
        await r.tx.execute("bank_pg", TAKE)
        await r.tx.execute("bank_my", GIVE)
        async with await r.second_client.join(await r.tx.export()) as joined:
            await r.tx.reattach(await joined.detach())
        await r.tx.drop(await r.tx.export())
        if r.api is txcoord:
            r.tx.take_response(r.tx.begin_request("GET", "http://service/", b"", None, "True", None), 0, None)
            with txcoord.alone():
                assert not r.tx.is_rollback_only(), "a dropped call lets the transaction commit"


async def a_guarded_commit(r):
    async with r.client.lock(LOCK) as lock, r.client.begin(timeout=FOREVER) as r.tx:
        await r.tx.guard(lock)
        await r.tx.check_entry("/none", txcoord.NO_ENTRY)
        await r.tx.delete_entry("/other")
        r.writes_entry = True
        await r.tx.put_entry("/committed", r.name)
        await r.tx.execute("bank_pg", TAKE)
        await r.tx.execute("bank_my", GIVE)


async def a_held_lock(r):
    async with await r.client.lock(LOCK) as lock:
        assert lock.state == await lock.wait(timeout=r.patience("Lock.wait")) == LockState.HELD, "held"
        await lock.release()


async def a_busy_lock(r):
    try:
        async with r.client.lock(BUSY_LOCK, timeout=r.patience("Client.lock", "_LockRequest.__aenter__")):
            raise AssertionError("the lock was granted, although the observer holds it")
    except txcoord.Locked:
        pass


async def entries(r):
    version = await r.client.put_entry("/entries/a", r.name)
    assert (await r.client.get_entry("/entries/a")).version >= version, "get"
    assert [entry.text for entry in await r.client.list_entries("/entries/")] == [r.name], "list"
    with contextlib.suppress(txcoord.NoEntry):  # a forked child may have been faster
        await r.client.delete_entry("/entries/a")


async def a_change(r):
    r.watch = r.client.watch("/watched/", after=r.position)
    async for r.changes in r.watch:
        break
    assert [entry.name for entry in r.changes] == ["/watched/a"] and r.watch.position > r.position, "the change"


async def no_change(r):
    async for changes in r.client.watch("/quiet/", after=r.position,
                                        timeout=r.patience("Watch.__next__", "Watch.__anext__")):
        assert not changes, "no change"
        break


async def a_client_of_its_own(r):
    async with r.api.Client(r.endpoint) as client:
        r.kept = await client.lock(LOCK)
        r.tx = client.begin(timeout=FOREVER)
        await r.tx.execute("bank_pg", TAKE)


async def a_client_that_is_closed_early(r):
    async with r.api.Client(r.endpoint) as client:
        r.kept = await client.lock(LOCK)
        await client.close()


async def in_a_forked_child(r):
    """The child can use its parent's client, and closing it frees the child's locks."""
    name = f"/child/{os.getpid()}"
    async with r.client, r.client.begin() as tx:
        assert (await tx.execute("bank_pg", "SELECT 7")).scalar() == 7, "a statement"
        r.kept = await r.client.lock(name)
    async with r.api.Client(r.endpoint) as client, client.lock(name, timeout=PATIENCE):
        pass


class Abandoned(Exception):
    """Leaves the block of a transaction that cannot commit."""


SCENARIOS = (statements, a_long_statement, own_connections, an_explicit_commit, an_explicit_rollback, an_explicit_close,
             a_function, a_function_with_pools_and_hooks, pieces,
             a_joined_transaction, a_guarded_commit, a_held_lock, a_busy_lock, entries, a_change, no_change,
             a_client_of_its_own, a_client_that_is_closed_early, one_shots, a_snapshot)


def without_asyncio():
    """Returns the scenarios for txcoord, by name."""
    names = dict(globals())
    for function in (*SCENARIOS, work_on_own_connections, in_a_forked_child):
        lines, first = inspect.getsourcelines(function)
        exec(compile("\n" * (first - 1) + re.sub(r"\b(async|await) ", "", "".join(lines)), __file__, "exec"), names)
    return names


# --- the calls that the scenarios must cover

PROTOCOLS = ("__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__next__", "__aiter__", "__anext__",
             "__await__")


def public_calls(api):
    """Returns the functions, and the methods of all classes that hold a handle of the library, by name."""
    exported = [getattr(api, name) for name in api.__all__]
    calls = {one.__name__: one for one in exported if inspect.isfunction(one)}
    calls["Client.__init__"] = api.Client.__init__
    classes = [api.Client, api.Transaction, api.Lock, api.Watch]
    if api is txcoord.aio:
        classes.append(api._LockRequest)
    for kind in classes:
        for name, member in vars(kind).items():
            if not name.startswith("_") or name in PROTOCOLS:
                calls[f"{kind.__name__}.{name}"] = member.fget if isinstance(member, property) else member
    return calls


def is_call_of(frame, function):
    """Decorated methods share the code of their wrapper, and differ in the method that it calls."""
    if frame.f_code is not function.__code__:
        return False
    if not hasattr(function, "__wrapped__"):
        return True
    return any(frame.f_locals[name] is function.__wrapped__ for name in frame.f_code.co_freevars)


class Survey:
    """A profile function.

    It finds the public calls that a scenario makes, and the seconds and steps that the first of each takes.
    """

    def __init__(self, calls):
        self.calls, self.found, self.steps = calls, {}, 0
        self.codes = {function.__code__ for function in calls.values()}

    def __call__(self, frame, event, _argument):
        self.steps += event in ("call", "c_return")
        if frame.f_code not in self.codes:
            return
        for name, function in self.calls.items():
            if event == "call" and name not in self.found and is_call_of(frame, function):
                self.found[name] = types.SimpleNamespace(name=name, function=function, frame=frame,
                                                         began=time.monotonic(), first=self.steps)
        for target in self.found.values():
            if event == "return" and target.frame is frame:  # a coroutine returns several times
                target.seconds, target.steps = time.monotonic() - target.began, self.steps - target.first


# --- rounds


class Interrupt(BaseException):
    """What a signal handler or gevent raises in the scenario."""


class Round:
    """What a scenario works with, and what it has done."""

    def __init__(self, kind, name, target):
        self.api, self.endpoint, self.position = kind.api, kind.endpoint, kind.position
        self.client, self.second_client, self.connections = kind.client, kind.second_client, kind.connections
        self.name, self.target = name, target
        self.will_be_interrupted = target is not None and kind.interrupts
        self.tx = self.watch = self.changes = self.kept = self.error = None
        self.in_driver = self.writes_entry = self.disturbed = self.must_raise = False
        # True if the program's variables and the exception are dropped before the locks are checked.  Python can raise
        # a handler's exception just outside a `with` block.  Then only the garbage collector can clean up.
        self.may_need_collector = False

    def patience(self, *calls):
        """Returns the time-out for one of these calls.  It has none if the interrupt must end it."""
        return None if self.will_be_interrupted and self.target.name in calls else MOMENT


class Kind:
    """A kind of disturbance.  A subclass implements play, which runs a scenario and disturbs it."""

    api = txcoord
    interrupts = True

    def __init__(self, options):
        self.endpoint, self.random = options.endpoint, random.Random(options.seed)
        self.pg = {"host": options.postgres, "user": "app", "dbname": "bank"}
        self.my = {"unix_socket": options.mariadb, "user": "app"}
        self.observer = txcoord.Client(self.endpoint)
        self.busy_lock = self.observer.lock(BUSY_LOCK, shared=True)
        self.position = self.observer.put_entry("/committed", "")
        self.observer.put_entry("/watched/a", "")
        self.readers = psycopg2.connect(**self.pg), pymysql.connect(database="bank", **self.my)
        self.balances = self.lock_the_rows()
        self.scenarios = without_asyncio()
        self.client, self.second_client = self.new_client(), self.new_client()
        self.connect()

    def new_client(self):
        return txcoord.Client(self.endpoint)

    def connect(self):
        self.connections = (psycopg2.connect(**self.pg, connection_factory=txcoord.psycopg2.Connection),
                            pymysql.connect(database="bank", **self.my))

    def close(self):
        for client in (self.client, self.second_client, self.observer):
            client.close()

    def lock_the_rows(self):
        """Waits until the account is locked in neither database, and returns its balances."""
        balances = []
        for reader in self.readers:
            with reader.cursor() as cursor:
                cursor.execute("SELECT bal FROM acct WHERE id = 1 FOR UPDATE")
                balances.append(cursor.fetchone()[0])
            reader.rollback()
        return tuple(balances)

    def delay(self, r):
        return self.random.uniform(0, r.target.seconds * self.random.choice((0.1, 1)))

    def when_the_call_begins(self, r, action):
        def profile(frame, event, _argument):
            if event == "call" and is_call_of(frame, r.target.function):
                sys.setprofile(None)
                action()

        sys.setprofile(profile)

    def run_scenario(self, scenario, r):
        with contextlib.suppress(Abandoned):
            self.scenarios[scenario](r)

    def find_targets(self):
        """Runs each scenario without a disturbance.

        Returns the pairs of a scenario and a call that it makes, by the call's name.
        """
        calls = public_calls(self.api)
        targets = {name: [] for name in calls}
        for scenario in SCENARIOS:
            for survey in (None, Survey(calls)):  # the first run opens connections, and takes longer
                r = Round(self, scenario.__name__, None)
                sys.setprofile(survey)
                self.run_scenario(scenario.__name__, r)
                sys.setprofile(None)
                self.verify(r)
            for name, target in survey.found.items():
                target.frame = None
                targets[name].append((scenario.__name__, target))
        assert all(targets.values()), \
            f"the scenarios make every public call: {[name for name in calls if not targets[name]]}"
        return targets

    def verify(self, r):
        if r.must_raise:
            assert r.error is not None, "the interrupt is raised"
        outcome = r.tx and r.tx.outcome
        assert outcome in (None, Code.OK, Code.ROLLED_BACK), f"an outcome: {outcome}"
        if r.watch is not None and r.changes is None:
            assert r.watch.position == r.position, "the watch has lost no change"
        if r.may_need_collector:
            r.tx = r.kept = r.error = None
            gc.collect(0)
        self.observer.lock(LOCK, timeout=PATIENCE).release()
        # No exclusive request is left in the queue.
        self.observer.lock(BUSY_LOCK, shared=True, timeout=PATIENCE).release()
        moved = int(outcome == Code.OK)
        expected, self.balances = (self.balances[0] - moved, self.balances[1] + moved), self.lock_the_rows()
        assert self.balances == expected, f"the balances after {outcome!r}: {self.balances}, not {expected}"
        if r.writes_entry:
            assert (self.observer.get_entry("/committed").text == r.name) == bool(moved), f"the entry after {outcome!r}"

    def run(self, rounds):
        gc.disable()  # a reference cycle in the package must not keep a lock until some later collection
        faulthandler.dump_traceback_later(4 * PATIENCE, exit=True)
        targets = self.find_targets()
        disturbed = 0
        for number, name in zip(range(max(rounds, len(targets))), itertools.cycle(targets)):
            faulthandler.dump_traceback_later(2 * PATIENCE, exit=True)
            scenario, target = self.random.choice(targets[name])
            r = Round(self, f"round {number}: {name} in {scenario}", target)
            print(r.name, file=sys.stderr, flush=True)
            self.play(scenario, r)
            self.verify(r)
            disturbed += r.disturbed
            if r.in_driver:  # a driver may give up its connection if one of the program's statements is interrupted
                self.connect()
            gc.collect(0)
        self.close()
        print(f"{number + 1} rounds over {len(targets)} calls, {disturbed} disturbed before the scenario had ended")
        assert disturbed, "some rounds were disturbed"


class Signals(Kind):
    """A signal handler raises in the main thread: after a random time, or at a random step at which Python runs
    handlers."""

    def play(self, scenario, r):
        self.round, self.steps_left = r, None
        self.twice = self.random.random() < 0.2
        r.may_need_collector = True
        signal.signal(signal.SIGALRM, self.on_alarm)
        signal.signal(signal.SIGPROF, self.on_second_signal)
        self.when_the_call_begins(r, self.arm)
        try:
            try:
                self.run_scenario(scenario, r)
            finally:
                self.round = None
        except Interrupt as interrupt:
            r.error = interrupt
        sys.setprofile(None)
        signal.setitimer(signal.ITIMER_REAL, 0)

    def arm(self):
        r = self.round
        if self.random.random() < 0.5:
            signal.setitimer(signal.ITIMER_REAL, self.delay(r) + 1e-6)
            return
        self.steps_left = self.random.randint(0, r.target.steps)
        if self.steps_left == 0:
            self.disturb()
            return
        if r.target.name.endswith(("__exit__", "close", "release")) and not self.twice:
            r.may_need_collector = False  # these calls finish their work once they have begun
        signal.setitimer(signal.ITIMER_REAL, 10 * MOMENT)  # a call that waits takes no more steps
        sys.setprofile(self.on_step)

    def on_step(self, frame, event, _argument):
        if event not in ("call", "c_return"):
            return
        self.steps_left -= 1
        if self.steps_left <= 0 and self.can_disturb(frame):
            self.note_edge(frame)
            self.disturb()

    def on_alarm(self, _number, frame):
        if self.round is None or self.round.disturbed:
            return
        if self.can_disturb(frame):
            self.note_edge(frame)
            self.disturb()
        else:
            signal.setitimer(signal.ITIMER_REAL, MOMENT / 10)

    def on_second_signal(self, _number, frame):
        if self.round is not None and os.sep + "txcoord" + os.sep in frame.f_code.co_filename and \
                self.can_disturb(frame):
            raise Interrupt

    def note_edge(self, frame):
        """The chosen call may have returned, and the interrupt may hit the edge of another block."""
        if not any(is_call_of(one, self.round.target.function) for one, _ in traceback.walk_stack(frame.f_back)):
            self.round.may_need_collector = True

    def can_disturb(self, frame):
        """Python drops an exception in __del__ and in a weak reference's callback.  The test's own hooks are no part of
        a program.  Drivers do not promise to survive an exception at any step."""
        names = {one.f_code.co_name for one, _ in traceback.walk_stack(frame)}
        return self.round is not None and not self.round.in_driver and \
            names.isdisjoint(("__del__", "cb", "on_step", "profile"))

    def disturb(self):
        self.round.disturbed = self.round.must_raise = True
        sys.setprofile(None)
        if not self.twice:
            raise Interrupt
        # Two signals at the same moment: Python runs the second handler while the first exception is being handled.
        signal.signal(signal.SIGUSR1, self.on_first_signal)
        signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGUSR1, signal.SIGPROF))
        signal.raise_signal(signal.SIGUSR1)
        signal.raise_signal(signal.SIGPROF)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, (signal.SIGUSR1, signal.SIGPROF))

    def on_first_signal(self, *_):
        raise Interrupt


def fork(function=os.fork):
    """Returns in the child with 0, and in the parent with the child's pid."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # Python warns of a fork in a process with threads
        child = function()
    if child == 0:
        signal.signal(signal.SIGALRM, signal.SIG_DFL)
        signal.alarm(PATIENCE + 10)
    return child


def end_child(function):
    try:
        function()
        os._exit(0)
    except BaseException:
        traceback.print_exc()
        os._exit(1)


def wait_for(child):
    if child:
        status = os.waitpid(child, 0)[1]
        assert status == 0, f"the forked child: status {status}"


class Forks(Signals):
    """A signal handler forks.  The child leaves all blocks of the scenario by an exception, and then uses the client.
    The parent must notice nothing.  Some rounds end with a fork that Python does not see."""

    interrupts = False

    def play(self, scenario, r):
        self.child = None
        try:
            super().play(scenario, r)
        finally:
            if self.child == 0:
                end_child(lambda: self.in_child(r))
        wait_for(self.child)
        r.may_need_collector = False
        if self.random.random() < 0.25:
            child = fork(ctypes.PyDLL(None).fork)
            if child == 0:
                end_child(lambda: self.scenarios["in_a_forked_child"](r))
            wait_for(child)

    def in_child(self, r):
        assert r.error is not None, f"the child's exception is raised: {traceback.format_exc()}"
        r.tx = r.kept = r.error = None
        self.scenarios["in_a_forked_child"](r)
        self.second_client.close()

    def disturb(self):
        self.round.disturbed = True
        sys.setprofile(None)
        self.child = fork()
        if self.child == 0:
            raise Interrupt


class Greenlets(Kind):
    """Under gevent's monkey patches, a greenlet is killed once or several times, or its gevent.Timeout expires."""

    def play(self, scenario, r):
        def victim():
            self.when_the_call_begins(r, lambda: next_turn(time.monotonic() + self.delay(r),
                                                           self.random.choice((1, 1, 3))))
            try:
                self.run_scenario(scenario, r)
            except (Interrupt, gevent.Timeout) as interrupt:
                r.error = interrupt

        def turn(end, times):
            """Runs in the hub, which is where Greenlet.kill and gevent.Timeout throw their exceptions."""
            if greenlet.dead:
                return
            if time.monotonic() < end:
                gevent.monkey.get_original("time", "sleep")(MOMENT / 40)  # gevent's timers are too coarse
            else:
                r.disturbed = r.must_raise = True
                times -= 1
                greenlet.throw(self.random.choice((Interrupt(), gevent.Timeout())))
            if times:
                next_turn(end, times)

        def next_turn(*arguments):
            gevent.get_hub().loop.timer(0).start(turn, *arguments)

        greenlet = gevent.spawn(victim)
        greenlet.get()
        sys.setprofile(None)


class Tasks(Kind):
    """A task of asyncio is cancelled: once, several times, by asyncio.timeout, by its TaskGroup, or by a scope of
    anyio.  Or the process forks while the task waits."""

    api = txcoord.aio

    def __init__(self, options):
        self.loop = asyncio.new_event_loop()
        super().__init__(options)

    def new_client(self):
        return self.loop.run_until_complete(txcoord.aio.Client(self.endpoint).__aenter__())

    def connect(self):
        async def connect():
            return await psycopg.AsyncConnection.connect(**self.pg), await aiomysql.connect(db="bank", **self.my)

        self.connections = self.loop.run_until_complete(connect())

    def close(self):
        for client in (self.client, self.second_client):
            self.loop.run_until_complete(client.close())
        self.observer.close()

    def run_scenario(self, scenario, r):
        self.loop.run_until_complete(self.scenario(scenario, r))

    @staticmethod
    async def scenario(scenario, r):
        with contextlib.suppress(Abandoned):
            await globals()[scenario](r)

    def play(self, scenario, r):
        """The event loop stands still afterwards, so the checks fail if the scenario has left work for it."""
        way = self.random.choice((self.by_cancel, self.by_timeout, self.by_group, self.by_anyio, self.by_anyio,
                                  self.by_fork))
        print(way.__name__, file=sys.stderr, flush=True)
        r.will_be_interrupted = way != self.by_fork
        self.child = None
        self.loop.run_until_complete(way(lambda disturb: self.victim(scenario, r, disturb)))
        wait_for(self.child)

    async def victim(self, scenario, r, disturb):
        def turn(end):
            if ended:
                return
            if time.monotonic() < end:
                time.sleep(MOMENT / 40)  # asyncio's timers are too coarse
                self.loop.call_soon(turn, end)
            else:
                r.disturbed = True
                disturb(r)

        ended = False
        self.when_the_call_begins(r, lambda: self.loop.call_soon(turn, time.monotonic() + self.delay(r)))
        try:
            await self.scenario(scenario, r)
        except asyncio.CancelledError as interrupt:
            r.error = interrupt
            raise
        finally:
            ended = True
            sys.setprofile(None)

    async def by_cancel(self, victim):
        def disturb(r, times=self.random.choice((1, 3))):
            r.must_raise |= task.cancel()  # the other ways cancel in a later turn, when the scenario may have ended
            if times > 1:
                self.loop.call_soon(disturb, r, times - 1)

        task = asyncio.ensure_future(victim(disturb))
        await asyncio.wait([task])
        assert task.cancelled() or task.result() is None, "no other error"

    async def by_timeout(self, victim):
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(None) as limit:
                await victim(lambda _: limit.reschedule(0))

    async def by_group(self, victim):
        async def fail():
            raise Abandoned

        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(victim(lambda _: group.create_task(fail())))
        except ExceptionGroup as errors:
            if errors.split(Abandoned)[1]:
                raise

    async def by_anyio(self, victim):
        with anyio.CancelScope() as scope:
            await victim(lambda _: scope.cancel())

    async def by_fork(self, victim):
        def disturb(r):
            self.child = fork()
            if self.child == 0:
                end_child(lambda: asyncio.run(in_a_forked_child(r)))

        await victim(disturb)


KINDS = {"signals": Signals, "forks": Forks, "greenlets": Greenlets, "tasks": Tasks}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name in ("--rounds", "--seed"):
        parser.add_argument(name, type=int, required=True)
    for name in ("--kind", "--endpoint", "--postgres", "--mariadb"):
        parser.add_argument(name, required=True)
    options = parser.parse_args()
    KINDS[options.kind](options).run(options.rounds)


if __name__ == "__main__":
    main()
