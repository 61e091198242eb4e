# SPDX-License-Identifier: Apache-2.0
"""What needs no SDK: the timings of the library and of txgate, logs in JSON, and drivers behind a proxy."""
import concurrent.futures
import contextlib
import json
import os
import signal
import subprocess
import sys
import time

import pytest

import txcoord
from cluster import poll
from delays import DELAY_MS, WRITE, DelayingCluster, work
from paths import PYTHONPATH
from shop import Gateway, send
from txcoord.native import lib

pytestmark = pytest.mark.timing

WAYS = "agents", "own", "3pc"
TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


@pytest.fixture(scope="module")
def cluster():
    with DelayingCluster() as cluster:
        yield cluster.start()


@pytest.fixture
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@contextlib.contextmanager
def transaction(cluster, client, way, **options):
    with cluster.connections(way == "own") as connections, \
            client.begin(mode="3pc" if way == "3pc" else "2pc", **options) as tx:
        work(tx, connections)
        yield tx, connections


def timings_of(tx):
    return lib.txc_tx_timings(tx._handle).contents


def longest_phase(timings):
    assert timings.has_phases
    return max(("prepare_ms", "decision_ms", "commit_ms"), key=lambda name: getattr(timings, name))


@pytest.mark.parametrize("recorded", [False, True])
@pytest.mark.parametrize("way", WAYS)
def test_a_slow_prepare_is_named(cluster, client, way, recorded):
    with transaction(cluster, client, way, recorded=recorded) as (tx, connections):
        work(tx, connections, slow_prepare=True)
        assert not timings_of(tx).has_phases
        tx.commit()
        timings = timings_of(tx)
        assert (longest_phase(timings), timings.slowest_rm) == ("prepare_ms", b"bank_pg")
        assert timings.prepare_ms >= DELAY_MS - 1


@pytest.mark.parametrize("way", WAYS)
def test_a_stopped_coordinator_delays_the_decision(cluster, client, way):
    with transaction(cluster, client, way) as (tx, _), cluster.coordinator_stopped_for_a_moment():
        tx.commit()
        assert longest_phase(timings_of(tx)) == "decision_ms"


def test_a_slow_commit_is_named(cluster, client):
    """The prepare is long over when the server is stopped, because it has come with the last statement."""
    with client.begin() as tx, concurrent.futures.ThreadPoolExecutor() as threads:
        tx.execute("bank_pg", WRITE, last=True)
        tx.execute("bank_my", WRITE, last=True)
        cluster.postgres.signal(signal.SIGSTOP)
        try:
            commit = threads.submit(tx.commit)
            poll(lambda: cluster.mariadb.prepared() == 0, 60, "MariaDB has committed")
            time.sleep(DELAY_MS / 1000)
        finally:
            cluster.postgres.signal(signal.SIGCONT)
        commit.result()
        assert (longest_phase(timings_of(tx)), timings_of(tx).slowest_rm) == ("commit_ms", b"bank_pg")


def test_a_wait_for_a_connection_is_counted(cluster, client):
    with cluster.connections_busy_for_a_moment(), client.begin() as tx:
        tx.execute("bank_pg", WRITE)
        waited_ms = timings_of(tx).waiting_ms
        tx.execute("bank_pg", f"SELECT pg_sleep({DELAY_MS / 1000})")
        assert timings_of(tx).waiting_ms == waited_ms >= DELAY_MS / 2


def test_txgate_tells_the_timings_and_logs_json(cluster):
    gate = Gateway(cluster, "--log-format", "json").start()
    statements = [{"rm": "bank_my", "sql": WRITE}, {"rm": "bank_pg", "sql": "INSERT INTO slow VALUES (1)"}]
    headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"}
    path = "/v1/transactions/" + send(gate.port, "POST", "/v1/transactions", {}, headers).body["id"]
    for number, statement in enumerate(statements, 1):
        assert send(gate.port, "PUT", f"{path}/statements/{number}", statement, headers).status == 200

    timings = send(gate.port, "POST", f"{path}/commit", {}, headers).timings
    assert timings["slowest_rm"] == "bank_pg" and timings["prepare_ms"] >= DELAY_MS - 1
    assert {json.loads(line)["daemon"] for line in cluster.tail("txgate").splitlines()} == {"txgate"}


def test_a_log_line_in_json_has_the_ids_and_no_parameter(cluster, client):
    def lines(daemon):
        return [json.loads(line) for line in cluster.tail(daemon, 10**6).splitlines()]

    options = {"name": 'a "name"', "traceparent": f"00-{TRACE}-{SPAN}-01"}
    with transaction(cluster, client, "agents", **options) as (committed, _):
        pass
    with pytest.raises(txcoord.Error), client.begin(**options) as lost:
        lost.execute("bank_pg", WRITE)
        cluster.postgres.end_sessions("txagent")
        lost.execute("bank_pg", "SELECT $1::text", ["hush"])

    for daemon, tx in ("txcoord", committed), ("agent_pg", lost):
        line = poll(lambda: next((one for one in lines(daemon) if one.get("gtrid") == tx.gtrid), None), 60, "a line")
        assert (line["trace_id"], line["span_id"]) == (TRACE, SPAN)
        assert {"time", "level", "daemon", "message"} <= set(line)
        assert "hush" not in json.dumps(lines(daemon))
    assert any(line.get("name") == 'a "name"' for line in lines("txcoord"))


class Proxy:
    """Wraps a connection as tracers and loggers do."""

    def __init__(self, connection):
        self.__wrapped__, self.n_cursors = connection, 0

    def __getattr__(self, name):
        return getattr(self.__wrapped__, name)

    def cursor(self):
        self.n_cursors += 1
        return self.__wrapped__.cursor()


def test_a_connection_behind_a_proxy_can_be_enlisted_and_cannot_commit(cluster, client):
    with cluster.connections() as own:
        proxies = {rm: Proxy(Proxy(connection)) for rm, connection in own.items()}
        with client.begin() as tx:
            work(tx, proxies)
        assert [proxy.n_cursors for proxy in proxies.values()] == [1, 1], "the library's SQL bypasses the proxy"

        with pytest.raises(txcoord.Error, match="called commit"), client.begin() as tx:
            work(tx, proxies)
            proxies["bank_my"].commit()


def test_the_package_does_not_import_opentelemetry(tmp_path):
    (tmp_path / "opentelemetry.py").write_text("raise SystemExit('it was imported')")
    subprocess.run([sys.executable, "-c", "import txcoord.tracing; txcoord.tracing.begin_trace()"], check=True,
                   env={**os.environ, "PYTHONPATH": f"{tmp_path}:{PYTHONPATH}"})
