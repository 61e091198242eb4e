# SPDX-License-Identifier: Apache-2.0
"""A slow link or a busy machine delays transactions, but fails none, and their data is sent once.

The program runs on a host of its own.  Its connections use TCP with keys, except in the tests of ipc.
"""
import collections
import contextlib
import os
import subprocess
import sys

import psycopg2
import pytest

import network
from cluster import Cluster, poll
from keys import Keyed
from library import compile_program
from network import Network

pytestmark = pytest.mark.skipif(network.missing() is not None, reason="needs network namespaces")

AGENT_HOST, PROGRAM_HOST = 11, 30
OVERHEAD = 1.1
MEGABITS = 50
ECONN = -4

Load = collections.namedtuple("Load", "failures sent received")


class KeyedNetwork(Network, Keyed):
    def __init__(self):
        Network.__init__(self, 1, AGENT_HOST, PROGRAM_HOST)
        Keyed.__init__(self, 1, {"pg": "bank_pg"})

    def endpoint(self, one):
        return Network.endpoint(self, AGENT_HOST if one == "pg" else one)

    listens = agent_endpoint = endpoint

    def remove(self):
        Network.remove(self)
        Keyed.remove(self)


class Site(Cluster):
    def agent_prefix(self, _kind):
        return self.network.inside(AGENT_HOST) if self.network else []

    def start(self):
        self.start_databases(rows=10)
        self.postgres.psql("-c", "CREATE UNLOGGED TABLE sink (data text); GRANT ALL ON sink TO PUBLIC")
        self.start_daemons()
        self.load = compile_program(self, "load.c", "-rdynamic")


SETTINGS = {"lease": "10s", "connections": 32, "lock_timeout": "600s"}


@pytest.fixture(scope="module")
def site():
    with Site(agents=("pg",), network=KeyedNetwork(), settings=SETTINGS) as site:
        site.network.new("operator", "shop", "--rm", "bank_pg", "--names", "/load/")
        site.network.write()
        site.variables |= {"TXCOORD_KEY": site.network.key("shop"), "TXCOORD_KEYRING": site.network.keyring}
        site.start()
        yield site


@pytest.fixture(scope="module")
def local_site():
    with Site(agents=("pg",), settings=SETTINGS) as site:
        site.start()
        yield site


@contextlib.contextmanager
def started(site, kind, count, size, at_once=None, cut=0, prefix=()):
    """Starts load.c.  Gives a function that waits for its result."""
    def result():
        output = child.communicate(timeout=300)[0]
        print(kind, count, size, output)
        assert child.returncode == 0
        *failures, totals = output.splitlines()
        return Load(failures, *map(int, totals.split()[1:]))

    inside = site.network.inside(PROGRAM_HOST) if site.network else []
    with subprocess.Popen([*inside, *prefix, site.load, kind, *map(str, [count, size, at_once or count, cut])],
                          stdout=subprocess.PIPE, text=True,
                          env=site.environment() | {"TXCOORD": site.endpoint}) as child:
        try:
            yield result
        finally:
            child.kill()


def run_load(*arguments, **options):
    with started(*arguments, **options) as result:
        return result()


@contextlib.contextmanager
def busy_core():
    """Gives the beginning of a command line that shares one core with an endless loop."""
    prefix = ["taskset", "-c", str(min(os.sched_getaffinity(0)))]
    with subprocess.Popen([*prefix, sys.executable, "-c", "for _ in range(10**10): pass"]) as loop:
        try:
            yield prefix
        finally:
            loop.kill()


@contextlib.contextmanager
def locked_sink(site):
    """Statements wait for a lock during the block.  Gives a function that returns when one does."""
    def await_waiter():
        poll(lambda: site.postgres.rows("SELECT 1 FROM pg_locks WHERE NOT granted"), 60, "a statement waits")

    with contextlib.closing(psycopg2.connect(site.postgres.conninfo())) as connection:
        connection.cursor().execute("LOCK TABLE sink")
        yield await_waiter


@pytest.mark.slow
@pytest.mark.parametrize("where", ["site", "local_site"], ids=["tcp", "ipc"])
def test_ten_thousand_transactions_at_once_on_a_busy_core(request, where):
    site = request.getfixturevalue(where)
    one_by_one = run_load(site, "parameter", 1000, 10, at_once=1)
    with busy_core() as prefix:
        load = run_load(site, "parameter", 10_000, 10, prefix=prefix)
    assert load.failures == []
    assert load.sent <= OVERHEAD * 10 * one_by_one.sent


@pytest.mark.parametrize("kind, count, size", [
    ("parameter", 30, 900_000),
    pytest.param("parameter", 300, 90_000, marks=pytest.mark.slow),
    pytest.param("parameter", 2000, 12_000, marks=pytest.mark.slow),
    pytest.param("parameter", 5, 5_000_000, marks=pytest.mark.slow),
    pytest.param("copy", 10, 2_500_000, marks=pytest.mark.slow)])
def test_data_is_sent_once_over_a_slow_link(site, kind, count, size):
    with site.network.limited(PROGRAM_HOST, MEGABITS):
        load = run_load(site, kind, count, size)
    assert load.failures == []
    assert count * size < load.sent <= OVERHEAD * count * size


@pytest.mark.slow
def test_keepalives_pass_commits_with_entries(site):
    """The entries need longer than the session's lease."""
    with site.network.limited(PROGRAM_HOST, 20):
        load = run_load(site, "entries", 8000, 4000)
    assert load.failures == []


@pytest.mark.slow
@pytest.mark.parametrize("count, size", [(30, 900_000), (120, 200_000)])
def test_results_are_sent_once_over_a_slow_link(site, count, size):
    with site.network.limited(AGENT_HOST, MEGABITS):
        load = run_load(site, "result", count, size)
    assert load.failures == []
    assert count * size < load.received <= OVERHEAD * count * size


@pytest.mark.slow
def test_statements_are_repeated_after_their_connection_was_lost(site):
    """The agent rolls back the branches that are open when the connection breaks.  So it breaks before any."""
    with site.network.limited(PROGRAM_HOST, MEGABITS):
        load = run_load(site, "parameter", 30, 900_000, cut=500_000)
    assert load.failures == []
    assert 30 * 900_000 + 400_000 < load.sent <= OVERHEAD * 30 * 900_000


def check_names_the_link(site, load):
    [failure] = load.failures
    assert failure.startswith(f"{ECONN}, retryable: ")
    assert f'agent_pg of "bank_pg" at {site.network.endpoint("pg")}' in failure


@pytest.fixture
def cut_link(site):
    yield lambda: site.network.drop(AGENT_HOST, "in", PROGRAM_HOST)
    site.network.heal()


def test_a_program_that_cannot_reach_an_agent_is_told_the_link(site, cut_link):
    cut_link()
    check_names_the_link(site, run_load(site, "parameter", 1, 10))


@pytest.mark.slow
def test_a_link_is_cut_while_a_statement_waits_for_a_lock(site, cut_link):
    with locked_sink(site) as await_waiter, started(site, "parameter", 1, 10) as result:
        await_waiter()
        cut_link()
        check_names_the_link(site, result())


@pytest.mark.slow
def test_a_long_wait_for_a_lock_repeats_no_data(site):
    """A statement that waits for 20 s outlasts each time after which a link counts as cut."""
    waited = "SELECT 1 FROM pg_locks WHERE waitstart < now() - interval '20 s'"
    with contextlib.ExitStack() as lock:
        lock.enter_context(locked_sink(site))
        with started(site, "parameter", 1, 900_000) as result:
            poll(lambda: site.postgres.rows(waited), 120, "the statement has waited long")
            lock.close()
            load = result()
    assert load.failures == []
    assert load.sent <= OVERHEAD * 900_000
