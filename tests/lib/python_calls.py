# SPDX-License-Identifier: Apache-2.0
"""A bank for the tests of Python's `run` in each way of python_callers.py, with batches of a chosen shape.

The batcher's clock stands still unless a test moves it.  So the tests get their batches also on a machine that stalls.
"""
import contextlib
import functools
from unittest import mock

import pytest

from cases import slow_except
from cluster import Cluster
from enlisted import accounts
from python_callers import WAYS, in_way
from txcoord import batcher

ROWS, BALANCE = 12, 1000
MAIN = ["psycopg", "asyncpg", "session", "async_session", "django"]
ALL = list(WAYS)
WITHOUT_GEVENT = [name for name in WAYS if name != "gevent"]
SESSIONS = ["session", "async_session"]
DEADLOCK = "DO $$BEGIN RAISE SQLSTATE '40P01'; END$$"
LATE = "INSERT INTO late VALUES (1)"  # PostgreSQL refuses it only at the commit.
LINGER_MS = 2


class Rejected(Exception):
    pass


@contextlib.contextmanager
def open_bank():
    with Cluster(settings={"lease": "60s"}) as cluster:  # Sessions outlive a pause of the coordinator.
        cluster.start_databases(rows=ROWS, balance=BALANCE)
        accounts(cluster)
        cluster.postgres.psql("-c", "CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                              "INSERT INTO late VALUES (1); GRANT INSERT ON late TO app")
        cluster.start_daemons()
        yield cluster


class Bench:
    """A way, with the clock of its batcher."""

    def __init__(self, cluster, way, clock):
        self.cluster, self.way, self._clock = cluster, way, clock
        self.runs = []  # how often each function of the last batch has begun
        client = getattr(way.client, "_client", way.client)
        self.blocking_client, self._batcher = client, client.shared_handle.batcher.get()
        self._before = self._balances()

    def _balances(self):
        servers = self.cluster.postgres, self.cluster.mariadb
        return [[int(bal) for bal, in server.rows("SELECT bal FROM acct ORDER BY id")] for server in servers]

    def has_moved(self, account):
        """True if both databases show a change of this account.  Other transfers may be under way."""
        return all(now[account] != before[account] for now, before in zip(self._balances(), self._before))

    def moved(self):
        """Returns what each account has paid since the start of the test, which must also have arrived."""
        (pg, my), (pg_before, my_before) = self._balances(), self._before
        paid = {id: before - after for id, (before, after) in enumerate(zip(pg_before, pg)) if before != after}
        assert paid == {id: after - before for id, (before, after) in enumerate(zip(my_before, my)) if before != after}
        return paid

    def pass_time(self, ms):
        self._clock[0] += ms
        self._batcher.tick()

    def start(self, work, **options):
        """Returns when the call has reached the batcher."""
        known = set(self._batcher._members)
        started = self.way.start(lambda: self.way.run(work, batch=True, **options))
        self.way.wait(lambda: started.is_done or set(self._batcher._members) - known)
        return started

    @contextlib.contextmanager
    def lane_taken(self, **options):
        """The calls that start in this block wait, and form one batch at its end."""
        def hold(call):
            self.way.wait(lambda: is_over)

        is_over = False
        self.pass_time(LINGER_MS)
        holder = self.start(hold, **options)
        try:
            yield
        finally:
            is_over = True
        assert holder.answer() is None
        self.pass_time(LINGER_MS)  # The batcher expects that caller back.

    def start_batch(self, *works, **options):
        def counted(number, call):
            self.runs[number] += 1
            return works[number](call)

        self.runs = [0] * len(works)
        with self.lane_taken(**options):
            return [self.start(functools.partial(counted, number), **options) for number in range(len(works))]

    def batch(self, *works, **options):
        """Runs the functions in one batch, in this order.  Returns their results and exceptions."""
        return [one.answer() for one in self.start_batch(*works, **options)]


def in_ways(names):
    """Makes a test of a function that takes a Bench.  The gate runs it in one of the ways, which its name chooses."""
    def decorate(case):
        usual = [name for name in names if name in MAIN]

        @pytest.mark.parametrize("name", slow_except(names, usual[len(case.__name__) % len(usual)]))
        def test(cluster, name):
            clock = [1_000_000]
            with mock.patch.object(batcher, "_now_ms", lambda: clock[0]):
                in_way(name, cluster.endpoint, cluster.postgres.folder, cluster.mariadb.socket,
                       lambda way: case(Bench(cluster, way, clock)))

        return test
    return decorate


def debit(call, account):
    call.pg.execute(f"UPDATE acct SET bal = bal - 1 WHERE id = {account}")


def credit(call, account):
    call.my.execute(f"UPDATE acct SET bal = bal + 1 WHERE id = {account}")


def transfer(account, then=lambda call: None):
    """The function returns its transaction."""
    def work(call):
        debit(call, account)
        credit(call, account)
        then(call)
        return call.tx
    return work


def reject(call):
    raise Rejected(call.tx)


def ids(answers):
    """Numbers the transactions that have committed.  An exception gives its class."""
    numbers = {}
    return [type(one) if isinstance(one, BaseException) else numbers.setdefault(one.gtrid, len(numbers))
            for one in answers]
