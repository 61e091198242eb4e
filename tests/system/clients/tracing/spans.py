# SPDX-License-Identifier: Apache-2.0
"""The spans of the Python package.  test_opentelemetry.py runs these tests, with the SDK and its instrumentations."""
import asyncio
import concurrent.futures
import contextlib

import asyncpg
import pytest
import sqlalchemy
from opentelemetry import trace

import txcoord
import txcoord.aio
from delays import DELAY_MS, WRITE, DelayingCluster, work
from instrumented import exporter, processor, secrets
from txcoord.sqlalchemy import GlobalSession

tracer = trace.get_tracer("test")


@pytest.fixture(scope="module")
def cluster():
    with DelayingCluster() as cluster:
        yield cluster.start()


@pytest.fixture
def client(cluster):
    exporter.clear()
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def spans():
    """Returns the spans by their paths, such as "request/transaction/COMMIT"."""
    by_id = {span.context.span_id: span for span in exporter.get_finished_spans()}

    def path(span):
        parent = span.parent and by_id.get(span.parent.span_id)
        return f"{path(parent)}/{span.name}" if parent else span.name

    return {path(span): span for span in by_id.values()}


def is_long(path):
    span = spans().get(path)
    return span is not None and span.end_time - span.start_time > DELAY_MS * 1e6 / 2


@pytest.mark.parametrize("is_own", [False, True])
def test_each_delay_is_in_its_span(cluster, client, is_own):
    with cluster.connections(is_own) as connections, tracer.start_as_current_span("request"):
        with client.begin(name="slow") as tx:
            work(tx, connections, slow_prepare=True)
        with client.begin(name="stopped") as tx:
            work(tx, connections)
            with cluster.coordinator_stopped_for_a_moment():
                tx.commit()
        assert trace.get_current_span().name == "request"

    slow, stopped = "request/transaction slow", "request/transaction stopped"
    assert is_long(f"{slow}/COMMIT/prepare") and not is_long(f"{slow}/COMMIT/decide")
    assert is_long(f"{stopped}/COMMIT/decide") and not is_long(f"{stopped}/COMMIT/prepare")
    assert spans()[f"{slow}/COMMIT"].attributes["txcoord.slowest_rm"] == "bank_pg"
    assert dict(spans()[stopped].attributes) == {"txcoord.gtrid": tx.gtrid, "txcoord.outcome": "committed"}
    assert f"{stopped}/UPDATE{'' if is_own else ' bank_my'}" in spans()


def test_a_wait_for_a_connection_is_in_the_statement(cluster, client):
    with cluster.connections_busy_for_a_moment(), client.begin(name="late") as tx:
        tx.execute("bank_pg", WRITE)
    assert is_long("transaction late/UPDATE bank_pg/wait")


def test_each_attempt_has_a_span_without_values(client):
    def fail_once(tx):
        attempts.append(tx.gtrid)
        tx.execute("bank_pg", "SELECT $1::text", ["hush"])
        if len(attempts) == 1:
            tx.execute("bank_pg", "DO $$BEGIN RAISE 'hush' USING ERRCODE = '40001'; END$$")

    attempts = []
    txcoord.run(client, fail_once)
    first, second = (span.attributes for span in exporter.get_finished_spans() if span.name == "transaction")
    assert (first["txcoord.attempt"], first["txcoord.outcome"], first["db.response.status_code"]) == \
        (1, "rolled_back", "40001")
    assert (second["txcoord.attempt"], second["txcoord.outcome"], second["txcoord.gtrid"]) == \
        (2, "committed", attempts[1])
    assert spans()["transaction/SELECT bank_pg"].attributes["db.query.text"] == "SELECT $1::text"
    assert not any("hush" in span.to_json() for span in exporter.get_finished_spans())


def test_an_unknown_outcome_is_not_called_a_rollback(cluster, client):
    with contextlib.closing(client.begin()) as tx:
        work(tx, {})
        with cluster.coordinator_stopped_for_a_moment(), pytest.raises(txcoord.OutcomeUnknown):
            tx.commit(wait=0.01)
    assert spans()["transaction"].attributes["txcoord.outcome"] == "unknown"


def test_the_daemons_get_the_trace(cluster, client):
    with client.begin() as tx:
        work(tx, {})
    trace_id = spans()["transaction"].context.trace_id
    assert f'"trace_id":"{trace_id:032x}"' in cluster.tail("txcoord", 10**6)


def test_batches_still_form(client):
    def call(_):
        with tracer.start_as_current_span("request"):
            return client.oneshot([("bank_pg", WRITE), ("bank_my", WRITE)], batch=True).gtrid

    with concurrent.futures.ThreadPoolExecutor(16) as threads:
        gtrids = list(threads.map(call, range(160)))
    assert len(set(gtrids)) < len(gtrids) / 2


def test_asyncio_and_a_called_service(cluster):
    async def main():
        connection = await asyncpg.connect(host=cluster.postgres.folder, user="app", database="bank")
        async with txcoord.aio.Client(cluster.endpoint) as client, client.begin(name="root") as root:
            async with await client.join(await root.export()) as part:
                await part.enlist("bank_pg", connection)
                await connection.execute(WRITE)
            await root.reattach(part.receipt)
        assert not trace.get_current_span().get_span_context().is_valid
        await connection.close()

    asyncio.run(main())
    part = "transaction root/transaction"
    assert spans()[part].attributes["txcoord.outcome"] == "prepared"
    assert {f"{part}/enlist bank_pg", f"{part}/UPDATE", f"{part}/PREPARE", "transaction root/COMMIT"} <= set(spans())


def test_a_session_of_pymysql(cluster, client):
    engine = sqlalchemy.create_engine(f"mysql+pymysql://app@/bank?unix_socket={cluster.mariadb.socket}")
    with GlobalSession(engine, engines={engine: "bank_my"}, client=client) as session, session.begin():
        session.execute(sqlalchemy.text(WRITE))
    engine.dispose()
    assert spans()["transaction"].attributes["txcoord.outcome"] == "committed"
    assert any(path.startswith("transaction/UPDATE") for path in spans())
    assert not trace.get_current_span().get_span_context().is_valid


def test_a_secret_would_be_found():
    tracer.start_span("SELECT", attributes={"db.statement": "CALL x.txcoord_mark(1,12345678901)"}).end()
    assert secrets()
    exporter.clear()


def test_a_tracer_that_fails_does_not_change_the_outcome(client, monkeypatch):
    def fail(_spans):
        raise RuntimeError("the processor is broken")

    monkeypatch.setattr(processor, "on_end", fail)
    with client.begin() as tx:
        tx.execute("bank_pg", WRITE)
    assert tx.outcome == txcoord.Code.OK


def test_a_transaction_that_has_ended_is_never_a_parent(cluster, client):
    postgres = sqlalchemy.create_engine(f"postgresql+psycopg2://app@/bank?host={cluster.postgres.folder}")
    mariadb = sqlalchemy.create_engine(f"mysql+pymysql://app@/bank?unix_socket={cluster.mariadb.socket}")
    first = GlobalSession(engines={postgres: "bank_pg"}, client=client)
    second = GlobalSession(engines={mariadb: "bank_my"}, client=client)
    first.begin()
    second.begin()
    first.commit()
    second.commit()
    assert trace.get_current_span() is trace.INVALID_SPAN

    first.begin()
    with tracer.start_as_current_span("inner"):
        first.commit()
    with client.begin(name="later"):
        pass
    postgres.dispose()
    mariadb.dispose()
    assert "transaction later" in spans() and trace.get_current_span() is trace.INVALID_SPAN


def test_a_comment_does_not_hide_the_operation(client):
    with client.begin() as tx:
        tx.execute("bank_pg", "/* a * b */ -- name: One\n(select 1)")
    assert "transaction/SELECT bank_pg" in spans()
