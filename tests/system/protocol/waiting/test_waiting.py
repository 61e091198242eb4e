# SPDX-License-Identifier: Apache-2.0
"""With default settings, a call waits for whatever is only busy or changing hands, and memory stays bounded."""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import json
import re
import socket
import subprocess
import threading
from pathlib import Path

import psycopg
import pymysql
import pytest

import txcoord
import txcoord.aio
from cluster import poll
from day import PROGRAMS, Callers, default_cluster, stop_as_planned
from shop import Gateway, send

MIB = 1 << 20
FIRST_BRANCHES = 48  # three quarters of the default connections
TOUCH = "UPDATE acct SET bal = bal + 1 WHERE id = 999"


@pytest.fixture(scope="module")
def cluster():
    with default_cluster(standbys=["pg"]) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@pytest.fixture
def threads():
    with concurrent.futures.ThreadPoolExecutor(64) as threads:
        yield threads


@pytest.fixture(scope="module")
def gate(cluster):
    return Gateway(cluster).start()


def agent_of(cluster, rm):
    return cluster.rms()[rm]["agent"]


def database(cluster, rm="bank_pg"):
    return cluster.ask_agent(agent_of(cluster, rm).removeprefix("agent_"), "status")["rms"][0]


def await_waiting(cluster, count):
    poll(lambda: database(cluster)["waiting"] == count, 30, f"{count} transactions wait for a connection")


def begin_in(stack, client, *rms):
    """In a context of its own, the transaction is not nested in the earlier ones."""
    tx = stack.enter_context(contextlib.closing(contextvars.Context().run(client.begin, timeout=300)))

    for rm in rms:
        tx.execute(rm, "SELECT 1")
    return tx


@contextlib.contextmanager
def full_pool(client):
    with contextlib.ExitStack() as stack:
        for _ in range(FIRST_BRANCHES):
            begin_in(stack, client, "bank_pg")
        for _ in range(64 - FIRST_BRANCHES):
            begin_in(stack, client, "bank_my", "bank_pg")
        yield


def post(gate, path, body, method="POST"):
    return send(gate.port, method, f"/v1{path}", body,
                {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"})


def gate_metric(gate, name):
    return float(re.search(rf"(?m)^{name} (\S+)", send(gate.port, "GET", "/metrics").body.decode())[1])


# --- connections and rows


@pytest.mark.slow
def test_a_burst_in_both_orders_waits(cluster):
    with Callers.in_c(cluster, "agents", range(300)) as callers:
        callers.await_calls(600)
    assert (callers.failures, callers.retries) == ({}, 0)


def test_one_shots_on_a_busy_row_do_not_deadlock(cluster):
    with Callers.in_c(cluster, "oneshot", [0] * 8) as callers:
        callers.await_calls(40)
    assert (callers.failures, callers.retries) == ({}, 0)


def test_parallel_one_shots_wait_too(client):
    statements = [("bank_pg", "SELECT pg_sleep(0.05)"), ("bank_my", "SELECT 1")]
    with concurrent.futures.ThreadPoolExecutor(150) as threads:
        list(threads.map(lambda _: client.oneshot(statements, parallel=True), range(300)))


def test_operators_see_who_waits_and_a_cancel_ends_the_wait(cluster, client, gate, threads):
    with full_pool(client), contextlib.closing(client.begin(name="checkout")) as tx:
        waiter = threads.submit(tx.execute, "bank_pg", "SELECT 1")
        await_waiting(cluster, 1)
        assert re.search(rf"bank_pg: .*\n +for \d.*{tx.gtrid}.*checkout", cluster.txctl("waits")[1])
        assert gate_metric(gate, r'txcoord_rm_longest_wait_seconds\{[^}]*"bank_pg"[^}]*\}') > 0
        tx.cancel()
        assert waiter.exception().code == txcoord.Code.ECANCELED
        await_waiting(cluster, 0)


def test_lasting_overload_is_refused_and_not_retried(client):
    tries = []
    with full_pool(client), pytest.raises(txcoord.Error) as caught:
        txcoord.run(client, lambda tx: tries.append(tx) or tx.execute("bank_pg", "SELECT 1"), timeout=6)
    assert (caught.value.code, caught.value.retryable, len(tries)) == (txcoord.Code.EOVERLOAD, False, 1)


def test_a_deadlock_through_a_full_pool_is_found(cluster, client, threads):
    """All connections to PostgreSQL belong to transactions that wait for a row in MariaDB, whose owner needs one."""
    def end(tx, rm):
        with contextlib.closing(tx), contextlib.suppress(txcoord.RolledBack):
            tx.execute(rm, TOUCH)

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as last:
        own = stack.enter_context(pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank"))
        owner = begin_in(stack, client)
        owner.enlist("bank_my", own)
        own.cursor().execute(TOUCH)
        others = [begin_in(stack, client, "bank_pg") for _ in range(FIRST_BRANCHES)]
        others += [begin_in(stack, client, "bank_my", "bank_pg") for _ in range(64 - FIRST_BRANCHES)]
        calls = [last.submit(end, owner, "bank_pg"), *(threads.submit(end, tx, "bank_my") for tx in others)]
        errors = [call.exception() for call in calls if call.exception()]
    assert "40P01" in {error.sqlstate for error in errors} and all(error.retryable for error in errors)


@pytest.mark.parametrize("rm, limit", [("bank_pg", "ALTER ROLE txagent CONNECTION LIMIT {}"),
                                       ("bank_my", "ALTER USER txagent@localhost WITH MAX_USER_CONNECTIONS {}")],
                         ids=["pg", "my"])
def test_a_server_without_free_connections_makes_calls_wait(cluster, rm, limit):
    server = cluster.postgres if rm == "bank_pg" else cluster.mariadb
    server.rows(limit.format(6))
    try:
        restart_agent(cluster, rm)
        with Callers.in_c(cluster, "oneshot", range(60)) as callers:
            callers.await_calls(200)
    finally:
        server.rows(limit.format(1000))
        restart_agent(cluster, rm)
    assert (callers.failures, callers.retries) == ({}, 0)


# --- planned restarts


def restart_agent(cluster, rm):
    name = agent_of(cluster, rm)
    stop_as_planned(cluster, name)
    cluster.restart(name)
    cluster.wait_ready()


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"], ids=["standby", "alone"])
def test_the_restart_of_an_agent_needs_no_retry(cluster, rm):
    with Callers.in_c(cluster, "agents", range(8)) as steps, Callers.in_c(cluster, "oneshot", range(8, 16)) as shots:
        shots.await_calls(20)
        restart_agent(cluster, rm)
        shots.await_calls(20)
    assert (steps.failures, steps.retries, shots.failures, shots.retries) == ({}, 0, {}, 0)


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"], ids=["standby", "alone"])
def test_the_restart_of_an_agent_fails_no_nested_transaction(cluster, client, threads, rm):
    def work(tx):
        tx.execute(rm, "SELECT 1")
        for _ in range(3):
            client.oneshot([(rm, "SELECT 1"), ("bank_pg", "SELECT pg_sleep(0.02)")])

    def call_until_restarted():
        while not restarted.is_set():
            with client.begin(timeout=10) as tx:
                work(tx)
            has_called.set()

    has_called, restarted = threading.Event(), threading.Event()
    callers = [threads.submit(call_until_restarted) for _ in range(10)]
    try:
        assert has_called.wait(30)
        restart_agent(cluster, rm)
    finally:
        restarted.set()
    assert [caller.exception() for caller in callers] == [None] * len(callers)


def test_tasks_of_one_thread_are_not_nested_in_each_other(cluster):
    """Only nested transactions would get the connections that new ones must leave free."""
    async def hold(client, ends):
        async with client.begin() as tx:
            await tx.execute("bank_pg", "SELECT 1")
            await ends.wait()

    async def main():
        ends = asyncio.Event()
        async with txcoord.aio.Client(cluster.endpoint) as client:
            tasks = [asyncio.create_task(hold(client, ends)) for _ in range(FIRST_BRANCHES + 5)]
            try:
                await asyncio.to_thread(await_waiting, cluster, 5)
            finally:
                ends.set()
                await asyncio.gather(*tasks)

    asyncio.run(main())


def test_a_nested_transaction_passes_those_that_wait_for_its_parent(cluster, client, threads):
    with client.begin(timeout=20) as parent:
        parent.execute("bank_pg", TOUCH)
        waiters = [threads.submit(client.oneshot, [("bank_pg", TOUCH)]) for _ in range(60)]
        poll(lambda: database(cluster)["waiting"] > 0, 30, "transactions wait for a connection")
        client.oneshot([("bank_pg", "SELECT 1")], timeout=2)
    assert [waiter.exception() for waiter in waiters] == [None] * len(waiters)


@pytest.mark.slow
def test_a_planned_change_of_leader_fails_no_three_phase_commit(threads):
    def call_until_done(account):
        while not done.is_set():
            with client.begin(mode="3pc") as tx:
                for rm in "bank_pg", "bank_my":
                    tx.execute(rm, f"UPDATE acct SET bal = bal + 1 WHERE id = {account}")
            commits.append(account)

    done, commits = threading.Event(), []
    with default_cluster(replicas=3) as cluster, txcoord.Client(cluster.endpoint) as client:
        callers = [threads.submit(call_until_done, account) for account in range(12)]
        try:
            for _ in range(6):
                commits.clear()
                poll(lambda: len(commits) > 20 or any(caller.done() for caller in callers), 30, "the callers commit")
                cluster.group.transfer(cluster.group.followers()[0])
        finally:
            done.set()
        assert [caller.exception() for caller in callers] == [None] * len(callers)


def test_a_stopping_agent_serves_others_while_it_waits_for_a_long_transaction(cluster, client):
    process = cluster.processes["agent_my"].child
    with client.begin() as tx:
        tx.execute("bank_my", TOUCH)
        process.terminate()
        poll(lambda: "stopping" in cluster.tail("agent_my", 1), 30, "the agent has got the signal")
        client.oneshot([("bank_my", "SELECT 1")])
    assert process.wait(60) == 0
    cluster.restart("agent_my")
    cluster.wait_ready()


@pytest.mark.parametrize("rms", [["bank_pg"], ["bank_my"], ["bank_pg", "bank_my"]], ids="+".join)
def test_own_connections_commit_between_two_agents(cluster, client, threads, rms):
    def start_agents():
        for name in names:
            cluster.restart(name)
        cluster.wait_ready()

    serving = agent_of(cluster, "bank_pg")
    names = [*({"agent_pg", "agent_pg2"} - {serving}), serving, "agent_my"]
    with contextlib.closing(psycopg.connect(cluster.postgres.conninfo("app"))) as pg, \
            pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank") as my:
        with client.begin() as tx:
            for rm in rms:
                tx.enlist(rm, connection := pg if rm == "bank_pg" else my)
                connection.cursor().execute(TOUCH)
            for name in names:
                stop_as_planned(cluster, name)
            started = threads.submit(start_agents)
        started.result()


def test_an_own_connection_waits_for_a_killed_agent(cluster, client, threads):
    """The directory still lists the dead agent's lock, which must not make the server look like a copy."""
    def restart_when_missed():
        poll(lambda: not cluster.rms()["bank_my"]["up"], 30, "the leader misses the agent")
        cluster.restart("agent_my")
        cluster.wait_ready()

    cluster.processes["agent_my"].kill()
    poll(lambda: not cluster.mariadb.rows("SELECT 1 FROM information_schema.PROCESSLIST WHERE USER LIKE 'txagent%'"),
         30, "the agent's lock is free")
    restarted = threads.submit(restart_when_missed)
    try:
        with pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank") as my, \
                client.begin() as tx:
            tx.enlist("bank_my", my)
            my.cursor().execute(TOUCH)
    finally:
        restarted.result()


def test_the_restart_of_a_lone_coordinator_fails_no_call(cluster):
    with Callers.in_c(cluster, "agents", range(8)) as callers:
        callers.await_calls(20)
        stop_as_planned(cluster, "txcoord")
        cluster.restart("txcoord")
        callers.await_calls(50)
    assert (callers.failures, callers.retries) == ({}, 0)


def test_a_database_that_is_down_fails_calls_until_it_is_back(cluster, client):
    cluster.mariadb.stop()
    try:
        poll(lambda: not cluster.rms()["bank_my"]["up"], 30, "the agent has lost its database")
        for timeout in 600, 10:  # The second call does not wait for another 15 s.
            with pytest.raises(txcoord.RolledBack, match="bank_my.* is down") as caught:
                client.oneshot([("bank_my", "SELECT 1"), ("bank_pg", "SELECT 1")], timeout=timeout)
            assert (caught.value.cause, caught.value.retryable) == (txcoord.Code.EDOWN, False)
    finally:
        cluster.mariadb.start()
        cluster.wait_ready()
    client.oneshot([("bank_my", "SELECT 1")])


# --- txgate


def test_a_stopping_gate_finishes_its_transactions(cluster, gate):
    path = "/transactions/" + post(gate, "/transactions", {}).body["id"]
    process = cluster.processes["txgate"].child
    process.terminate()
    try:
        poll(lambda: send(gate.port, "GET", "/readyz").status == 503, 30, "the gate is not ready")
        assert post(gate, f"{path}/statements/1", {"rm": "bank_pg", "sql": TOUCH}, "PUT").status == 200
        assert post(gate, f"{path}/commit", {}).body["state"] == "committed"
        assert process.wait(60) == 0
    finally:
        gate.start()


def test_a_busy_database_does_not_block_the_gate_for_another(cluster, client, gate, threads):
    with client.begin() as owner:
        owner.execute("bank_pg", TOUCH)
        waiters = [threads.submit(post, gate, "/oneshot", {"statements": [{"rm": "bank_pg", "sql": TOUCH}]})
                   for _ in range(60)]
        poll(lambda: len(cluster.postgres.rows("SELECT 1 FROM pg_locks WHERE NOT granted")) >= FIRST_BRANCHES - 1, 30,
             "the requests wait")
        poll(lambda: gate_metric(gate, "txgate_open_transactions") >= FIRST_BRANCHES, 30, "the gate is busy")
        answer = post(gate, "/oneshot", {"statements": [{"rm": "bank_my", "sql": "SELECT 1"}], "timeout": 2})
    assert (answer.status, {waiter.result().status for waiter in waiters}) == (200, {200})


def test_a_full_gate_lets_requests_wait(gate):
    body = {"statements": [{"rm": "bank_pg", "sql": "SELECT pg_sleep(0.5)"}]}
    with concurrent.futures.ThreadPoolExecutor(150) as threads:
        assert set(threads.map(lambda _: post(gate, "/oneshot", body).status, range(150))) == {200}


@pytest.mark.parametrize("kind", ["oneshot", "statement"])
def test_a_caller_that_has_left_the_gate_leaves_the_queue(cluster, client, gate, kind):
    statement = {"rm": "bank_pg", "sql": "SELECT 1"}
    with full_pool(client):
        if kind == "oneshot":
            request, body = "POST /v1/oneshot", json.dumps({"statements": [statement], "timeout": 600})
        else:
            gtrid = post(gate, "/transactions", {"timeout": 600}).body["id"]
            request, body = f"PUT /v1/transactions/{gtrid}/statements/1", json.dumps(statement)
        with socket.create_connection(("127.0.0.1", gate.port)) as connection:
            connection.sendall(f"{request} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {gate.key}\r\n"
                               f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
            await_waiting(cluster, 1)
        await_waiting(cluster, 0)


# --- long transactions and large results


@contextlib.contextmanager
def growth_below(cluster, name, most):
    def peak():
        return int(re.search(r"VmHWM:\s+(\d+)", (process / "status").read_text())[1]) << 10

    process = Path(f"/proc/{cluster.processes[name].pid}")
    (process / "clear_refs").write_text("5")  # resets the peak
    before = peak()
    yield
    print(f"{name} grew from {before // MIB} to {peak() // MIB} MiB")
    assert peak() - before < most


@pytest.mark.slow
def test_a_long_transaction_stops_no_others(cluster, client):
    with contextlib.closing(psycopg.connect(cluster.postgres.conninfo("app"))) as own, \
            client.begin(timeout=600) as long:
        for _ in range(66000):
            client.begin().close()
        with client.begin() as tx:
            tx.enlist("bank_pg", own)
            own.cursor().execute(TOUCH)
            tx.execute("bank_my", TOUCH)
        long.enlist("bank_pg", own)
        own.cursor().execute(TOUCH)
        long.execute("bank_my", TOUCH)


@pytest.mark.slow
@pytest.mark.parametrize("size", [200000, 1000000])
def test_a_long_transaction_keeps_no_later_results(cluster, client, size):
    with client.begin(timeout=600), growth_below(cluster, agent_of(cluster, "bank_pg"), 30 * MIB):
        for _ in range(300):
            client.oneshot([("bank_pg", f"SELECT repeat('x', {size})"), ("bank_my", "SELECT 1")])


@pytest.mark.slow
@pytest.mark.timing  # If PostgreSQL gets no processor for 100 ms in the middle of a row, the budget admits another row.
@pytest.mark.parametrize("rows", [1, 1000])
@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_large_results_stay_within_the_budget(cluster, client, threads, rm, rows):
    def read(_):
        with client.begin(timeout=300) as tx:
            return sum(len(row[0]) for row in tx.execute(rm, f"SELECT repeat('x', {15000000 // rows}) FROM acct "
                                                             f"LIMIT {rows}"))

    with growth_below(cluster, agent_of(cluster, rm), 12 * 16 * MIB):
        assert set(threads.map(read, range(40))) == {15000000}


@pytest.mark.slow
@pytest.mark.parametrize("rows", [1, 40000])
def test_large_results_stay_within_the_budget_of_the_gate(cluster, gate, threads, rows):
    def read(_):
        sql = f"SELECT repeat('x', {15000000 // rows}) FROM generate_series(1, {rows})"
        answer = post(gate, "/oneshot", {"statements": [{"rm": "bank_pg", "sql": sql}], "timeout": 300})
        return len(answer.body["results"][0]["rows"])

    with growth_below(cluster, "txgate", 256 * MIB):
        assert set(threads.map(read, range(20))) == {rows}


def test_a_small_value_of_a_wide_column_does_not_wait_for_the_budget(cluster, client):
    cluster.mariadb.sql("CREATE TABLE notes (note LONGTEXT); INSERT INTO notes VALUES ('short')")
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            begin_in(stack, client).execute("bank_my", "SELECT repeat('x', 15000000)")
        assert client.oneshot([("bank_my", "SELECT note FROM notes")])[0].scalar() == "short"


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_open_transactions_with_large_rows_do_not_block_small_rows(client, rm):
    with contextlib.ExitStack() as stack:
        for _ in range(4):
            begin_in(stack, client).execute(rm, "SELECT repeat('x', 14000000)")
        client.oneshot([(rm, "SELECT repeat('x', 400) FROM acct")], timeout=5)


def test_large_rows_in_one_database_do_not_block_those_in_another():
    with default_cluster(agents=("both",)) as cluster, txcoord.Client(cluster.endpoint) as client:
        for busy, other in ("bank_pg", "bank_my"), ("bank_my", "bank_pg"):
            with contextlib.ExitStack() as stack:
                for _ in range(4):
                    begin_in(stack, client).execute(busy, "SELECT repeat('x', 14000000)")
                client.oneshot([(other, "SELECT repeat('x', 400000 + id) FROM acct WHERE id = 1")], timeout=5)


def test_a_result_that_waits_for_a_lock_stops_no_others(cluster, client, threads):
    locking = "SELECT repeat('x', 300000) FROM acct WHERE id IN (998, 999) ORDER BY id FOR UPDATE"
    with client.begin() as owner:
        owner.execute("bank_pg", TOUCH)
        waiter = threads.submit(client.oneshot, [("bank_pg", locking)])
        poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_locks WHERE NOT granted"), 30, "the second row waits")
        owner.execute("bank_pg", "SELECT repeat('x', 300) FROM acct")
    waiter.result()


def test_a_deadlock_through_a_paused_reader_is_found(client, threads):
    """Transactions with large rows fill the budget, and wait for a row whose owner reads a large one, too."""
    def end(tx, sql):
        with contextlib.closing(tx):
            tx.execute("bank_pg", sql)

    large = "SELECT repeat('x', 15000000)"
    with contextlib.ExitStack() as stack:
        owner, *others = [begin_in(stack, client) for _ in range(5)]
        owner.execute("bank_pg", TOUCH)
        for tx in others:
            tx.execute("bank_pg", large)
        calls = [threads.submit(end, owner, large), *(threads.submit(end, tx, TOUCH) for tx in others)]
        assert "40P01" in {call.exception().sqlstate for call in calls if call.exception()}


# --- retries on own connections

FAILURES = {"pg-deadlock": "DO $$ BEGIN RAISE SQLSTATE '40P01'; END $$",
            "pg-lost": "SELECT pg_terminate_backend(pg_backend_pid())",
            "my-deadlock": "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213", "my-lost": "KILL CONNECTION_ID()"}


def run_with_failure(cluster, kind, handling, sql):
    return subprocess.run([f"{cluster.build}/{PROGRAMS}/retries", kind, handling, sql], env=cluster.environment(),
                          text=True, stdout=subprocess.PIPE, check=True).stdout.strip()


@pytest.mark.parametrize("handling", ["return", "mark"])
@pytest.mark.parametrize("failure", FAILURES)
def test_a_handled_error_is_still_retried(cluster, failure, handling):
    assert run_with_failure(cluster, failure[:2], handling, FAILURES[failure]) == "TXC_OK 2"


def test_an_ignored_deadlock_is_retried(cluster):
    assert run_with_failure(cluster, "pg", "ignore", FAILURES["pg-deadlock"]) == "TXC_OK 2"


@pytest.mark.parametrize("kind", ["pg", "my"])
def test_a_lasting_error_is_not_retried(cluster, kind):
    assert run_with_failure(cluster, kind, "return", "SELECT nothing") == "TXC_ROLLED_BACK 1"
