# SPDX-License-Identifier: Apache-2.0
"""Many databases in one server, with three agents and default settings: the server is the agent's unit."""
import collections
import concurrent.futures
import contextlib
import random
import threading
import time

import psycopg2
import pytest

import txcoord
from cluster import Cluster, poll
from day import stop_as_planned
from troubles import HEALTHY, NOT_HEALTHY, Crowd, await_health

AGENTS = ("a", "b", "c")
IDLE_SESSIONS = 16 + 3 * len(AGENTS)  # A standby has up to three connections while it tries a lock.
TABLE = "CREATE TABLE acct (id int PRIMARY KEY, bal int); INSERT INTO acct VALUES " + \
    ", ".join(f"({account}, 0)" for account in range(100))


class Tenants(Cluster):
    """Each tenant has a database, and a resource manager of the same name."""

    def __init__(self, kind, count, max_connections, agents=AGENTS):
        settings = {"postgres": [f"max_connections={max_connections}", f"max_prepared_transactions={max_connections}"],
                    "mariadb": [f"--max-connections={max_connections}"], "lease": "10s"}
        super().__init__(agents=agents, settings=settings)
        self.kind, self.names, self.server = kind, [f"t{number}" for number in range(count)], None

    def create_databases(self):
        self.start_databases(rows=1)
        self.server = self.postgres if self.kind == "pg" else self.mariadb
        for name in self.names:
            self.sql(f"CREATE DATABASE {name}")
            self.sql(TABLE, name)
            self.server.install(name)
            if self.kind == "pg":
                self.server.grant_tables(database=name)
        self.sections |= dict.fromkeys(AGENTS, "".join(map(self.section, self.names)))

    def sql(self, sql, database="bank"):
        if self.kind == "pg":
            return self.postgres.psql("-c", sql, database=database)
        return self.mariadb.sql(sql, database=database)

    def section(self, name):
        if self.kind == "pg":
            keys = ["plugin = pgsql", f'conninfo = "{self.postgres.conninfo("txagent", name)}"']
        else:
            keys = ["plugin = mysql", f'socket = "{self.mariadb.socket}"', "user = txagent", f"database = {name}"]
        return f"    {name}\n" + "".join(f"        {key}\n" for key in keys) + self.accept_lines(self.kind)

    def agent_config(self, kind):
        head, rms = super().agent_config(kind).split("\nrm\n")
        kept = [line for line in head.splitlines() if line.split()[:1] not in (["inquiry"], ["heartbeat"], ["scan"])]
        return "\n".join(kept) + f"\nrm\n{rms}"

    def wait_ready(self, seconds=120):
        def are_up():
            rms = self.rms().values()
            return sum(rm["up"] and rm["rm_state"] == "accepted" for rm in rms) == len(self.names)

        poll(are_up, seconds, "all databases are up")

    def count_sessions(self):
        where = "pg_stat_activity WHERE usename" if self.kind == "pg" else "information_schema.PROCESSLIST WHERE USER"
        return int(self.sql(f"SELECT count(*) FROM {where} LIKE 'txagent%'"))

    def busiest_agent(self):
        return collections.Counter(rm["agent"] for rm in self.rms().values()).most_common(1)[0][0]

    def total(self):
        return sum(int(self.sql("SELECT sum(bal) FROM acct", name)) for name in self.names)


@contextlib.contextmanager
def tenants(kind, count, max_connections=100):
    with Tenants(kind, count, max_connections) as cluster:
        cluster.create_databases()
        with timed(f"{count} databases come up"):
            cluster.start_daemons()
        yield cluster


@contextlib.contextmanager
def timed(what):
    began = time.monotonic()
    yield
    print(f"{what}: {time.monotonic() - began:.1f} s")


def transfer(tx, names, account):
    for name, amount in zip(names, (1, -1)):
        tx.execute(name, f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}")


class Load(contextlib.ExitStack):
    """Sixteen threads that transfer money between random tenants.  No call may fail."""

    def __init__(self, cluster, names):
        super().__init__()
        self.names, self.n_calls, self.failures, self.stops = names, 0, collections.Counter(), threading.Event()
        self.client = self.enter_context(txcoord.Client(cluster.endpoint))
        threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(16))
        self.callback(self.stops.set)
        for account in range(16):
            threads.submit(self._call, account)

    def _call(self, account):
        while not self.stops.is_set():
            try:
                txcoord.run(self.client, lambda tx: transfer(tx, random.sample(self.names, 2), account))
            except txcoord.Error as error:
                self.failures[str(error)] += 1
            self.n_calls += 1

    def await_calls(self, count):
        goal, began = self.n_calls + count, time.monotonic()
        poll(lambda: self.n_calls >= goal, 120, f"{count} more calls have ended")
        print(f"{len(self.names)} databases: {count / (time.monotonic() - began):.0f} calls a second")
        assert not self.failures


@pytest.mark.parametrize("kind", ["pg", pytest.param("my", marks=pytest.mark.slow)])
def test_sixteen_databases_fit_into_a_default_server(kind):
    with tenants(kind, 16) as cluster:
        poll(lambda: cluster.count_sessions() <= IDLE_SESSIONS, 30, "only the locks and the standbys are left")
        with Load(cluster, cluster.names) as load:
            load.await_calls(500)
            assert cluster.count_sessions() < 90
            stop_as_planned(cluster, cluster.busiest_agent())
            load.await_calls(200)
        assert (load.failures, cluster.total()) == ({}, 0)


@pytest.mark.slow
def test_idle_databases_give_their_connections_back_and_are_reported_together():
    with tenants("pg", 16) as cluster:
        with Load(cluster, cluster.names) as load:
            load.await_calls(300)
        await_health(cluster, HEALTHY)
        poll(lambda: cluster.count_sessions() <= IDLE_SESSIONS, 60, "only the locks and the standbys are left")

        cluster.sql("ALTER SYSTEM SET autovacuum = off")
        cluster.sql("SELECT pg_reload_conf()")
        assert cluster.txctl("doctor")[1].count("autovacuum is off") == 1
        await_health(cluster, HEALTHY, "warnings +1 about")


def count_queries(cluster, text):
    """Returns how often the server has run queries with this text, in all its databases."""
    return int(cluster.sql(f"SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE '%{text}%'"))


def test_operators_do_not_cause_a_query_in_each_idle_database():
    with Tenants("pg", 12, 100, agents=("a",)) as cluster:
        cluster.settings["postgres"].append("shared_preload_libraries=pg_stat_statements")
        cluster.create_databases()
        cluster.sql("CREATE EXTENSION pg_stat_statements")
        cluster.start_daemons()
        await_health(cluster, HEALTHY)

        cluster.sql("SELECT pg_stat_statements_reset()")
        assert "0 waits" in cluster.txctl("waits")[1]
        assert 1 <= count_queries(cluster, "pg_locks") <= 3

        # A probe counts for 1 s, and half a second for each neighbour.  One more samples the server in each second.
        cluster.sql("SELECT pg_stat_statements_reset()")
        began = time.monotonic()
        while time.monotonic() < began + 3:
            assert cluster.txctl("status")[0] == HEALTHY
        seconds = time.monotonic() - began
        assert 1 <= count_queries(cluster, "prepared < now()") <= 12 * (1 + seconds // 6.5) + seconds + 1

        # The answer for the whole server does not hide a wait in the last database.
        with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo(database="t11"))) as owner, \
                txcoord.Client(cluster.endpoint) as client, concurrent.futures.ThreadPoolExecutor() as threads:
            owner.cursor().execute("UPDATE acct SET bal = 1 WHERE id = 0")
            threads.submit(client.oneshot, [("t11", "UPDATE acct SET bal = 2 WHERE id = 0")])
            poll(lambda: "t11:" in cluster.txctl("waits")[1], 30, "the wait is listed")
            owner.rollback()


@pytest.mark.slow
@pytest.mark.timing
@pytest.mark.timeout(900)
@pytest.mark.parametrize("kind", ["pg", "my"])
def test_250_idle_databases_are_healthy_and_stay_so(kind):
    with Tenants(kind, 250, 400, agents=("a",)) as cluster:
        cluster.create_databases()
        cluster.start_daemons()
        await_health(cluster, HEALTHY, seconds=10)
        until = time.monotonic() + 20
        while time.monotonic() < until:
            status, out, _ = cluster.txctl("status")
            assert status == HEALTHY, out

        assert "not examined" not in cluster.txctl("doctor")[1]

        # Old probes do not hide that the server lets no branch connect.
        cluster.sql("ALTER ROLE txagent NOLOGIN" if kind == "pg" else "ALTER USER txagent@localhost ACCOUNT LOCK")
        await_health(cluster, NOT_HEALTHY, seconds=30)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["pg", "my"])
@pytest.mark.timing
def test_two_hundred_databases_come_up_and_recover(kind):
    with tenants(kind, 200, max_connections=400) as cluster:
        with Load(cluster, cluster.names) as load:
            load.await_calls(500)

        cluster.server.kill()
        poll(lambda: not any(rm["up"] for rm in cluster.rms().values()), 60, "the agents have noticed")
        cluster.server.start()
        with timed("they recover from a crash of the server"):
            cluster.wait_ready()

        name = cluster.busiest_agent()
        cluster.processes[name].kill()
        with timed("they recover from a crash of the busiest agent"):
            poll(lambda: name not in {rm["agent"] for rm in cluster.rms().values()}, 120, "the others take over")
            cluster.wait_ready()

        with Load(cluster, cluster.names) as load:
            load.await_calls(500)
        assert (load.failures, cluster.total()) == ({}, 0)


@pytest.mark.slow
def test_a_tenant_that_waits_or_is_full_stops_no_neighbour():
    with tenants("pg", 4) as cluster, txcoord.Client(cluster.endpoint) as client, \
            concurrent.futures.ThreadPoolExecutor(120) as threads:
        cluster.sql("ALTER DATABASE t1 CONNECTION LIMIT 5")
        with contextlib.ExitStack() as owners:
            for name in "t0", "t1":
                owner = psycopg2.connect(cluster.postgres.conninfo(database=name))
                owners.callback(owner.close)
                owner.cursor().execute("UPDATE acct SET bal = bal WHERE id = 99")
            calls = [threads.submit(client.oneshot, [(name, "UPDATE acct SET bal = bal WHERE id = 99")], timeout=300)
                     for name in ("t0", "t1") * 60]
            poll(lambda: "t1:" in cluster.txctl("waits")[1], 30, "they wait")
            with Load(cluster, ["t2", "t3"]) as load:
                load.await_calls(200)
        assert [call.exception() for call in calls] == [None] * len(calls)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["pg", "my"])
def test_one_free_connection_ends_a_branch_in_the_second_database(kind):
    with Tenants(kind, 2, max_connections=40) as cluster:
        cluster.create_databases()
        cluster.group.start_all()
        cluster.start_agent("a", "--crash-at", "work.before.COMMIT")
        cluster.wait_ready()
        with txcoord.Client(cluster.endpoint) as client, Crowd(cluster, kind) as crowd:
            with client.begin(recorded=True, commit_return=txcoord.CommitReturn.DECISION_LOGGED) as tx:
                tx.execute("t1", "UPDATE acct SET bal = 7 WHERE id = 0")
            poll(lambda: not cluster.processes["agent_a"].running(), 60, "the agent dies before it commits")
            poll(lambda: not crowd.sessions("txagent%"), 60, "its sessions have ended")

            # The first database must get the only connection, so the second one is closed for a moment.
            crowd.fill()
            if kind == "pg":  # MariaDB has one more connection for an account with CONNECTION ADMIN.
                crowd.ask("ALTER DATABASE t1 CONNECTION LIMIT 0")
                crowd.connections.pop().close()
            cluster.start_agent("a")
            poll(lambda: any(rm["attached"] for rm in cluster.ask_agent("a", "status").get("rms", [])), 60,
                 "one database has the connection")
            if kind == "pg":
                crowd.ask("ALTER DATABASE t1 CONNECTION LIMIT -1")
            poll(lambda: crowd.prepared() == 0, 30, "the branch ends")

        cluster.wait_ready()
        assert cluster.total() == 7


@pytest.mark.slow
@pytest.mark.parametrize("depth", [1, 2])
def test_nested_transactions_get_through_a_full_budget_and_a_planned_stop(depth):
    def work(tx, levels):
        for name in random.sample(cluster.names, 2):
            tx.execute(name, "SELECT 1")
        if levels > 0:
            txcoord.run(client, lambda child: work(child, levels - 1), timeout=30)

    def call(account):
        while not stops.is_set():
            txcoord.run(client, lambda tx: work(tx, depth))
            calls.append(account)

    stops, calls = threading.Event(), []
    with Tenants("pg", 4, max_connections=60) as cluster:
        cluster.create_databases()
        cluster.agents = ("a",)
        cluster.start_daemons()
        cluster.start_agent("b")
        with txcoord.Client(cluster.endpoint) as client, concurrent.futures.ThreadPoolExecutor(48) as threads:
            callers = [threads.submit(call, account) for account in range(48)]
            try:
                poll(lambda: len(calls) > 100 or any(caller.done() for caller in callers), 120, "calls end")
                with timed("the planned stop"):
                    stop_as_planned(cluster, "agent_a")
            finally:
                stops.set()
            assert [caller.exception() for caller in callers] == [None] * len(callers)
