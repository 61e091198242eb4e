# SPDX-License-Identifier: Apache-2.0
"""Tracing with the real SDKs of OpenTelemetry, from PyPI, Maven Central and Go's proxy."""
import concurrent.futures
import hashlib
import json
import re
import shutil
from pathlib import Path

import pytest

import golang
import venvs
from cluster import Process, poll
from customers import place
from databases import free_port
from delays import DELAY_MS, SLEEP
from programs import install_once, run_tests
from services import PROGRAMS, installation
from shop import listens

pytestmark = [pytest.mark.environment("calls"), pytest.mark.timeout(2700)]

HERE = Path(__file__).parent
PACKAGES = (HERE / "requirements.txt").read_text(encoding="utf-8").split()

# These edits give the example what any traced service has.  None of them concerns txcoord.
WITH_TRACING = {
    "orders/pom.xml": {"</dependencies>": "<dependency><groupId>org.springframework.boot</groupId><artifactId>"
                                          "spring-boot-starter-opentelemetry</artifactId></dependency></dependencies>"},
    "orders/src/main/java/orders/Checkout.java": {
        "ServiceCalls calls)": "ServiceCalls calls, io.micrometer.observation.ObservationRegistry registry)",
        "RestClient.builder()": "RestClient.builder().observationRegistry(registry)"},
}


@pytest.fixture(scope="module")
def programs():
    digest = hashlib.sha256(repr([PACKAGES, venvs.OWN_PACKAGES]).encode()).hexdigest()[:8]
    return install_once(f"opentelemetry-{digest}", lambda directory: venvs.extend(directory, *PACKAGES)) / "bin"


@pytest.mark.parametrize("module", ["tracing/spans.py", "python/test_frameworks.py", "python/test_async_sessions.py",
                                    "python/test_python.py", "python/test_python_async.py",
                                    "python/test_python_connector.py", "python/test_python_snapshots.py"])
def test_under_the_instrumentation_of_each_driver(programs, module):
    run_tests(f"system/clients/{module}", "-p", "instrumented", "-m", "not environment", "-k", "not its_types",
              PYTHON=f"{programs}/python", PYTHONPATH=str(HERE))


def start_traced(services, programs, directory):
    port = free_port()
    services.others.append(Process([programs / "python", HERE / "collector.py", str(port)], services.path("spans")))
    poll(lambda: listens(port), 60, "the collector listens")

    for name, edits in WITH_TRACING.items():
        for old, new in edits.items():
            (services.sources / name).write_text((services.sources / name).read_text().replace(old, new))
    services.compile()

    shipping = golang.project(HERE / "shipping", directory)
    (shipping / "shipping.go").write_text((services.sources / "shipping.go").read_text().replace("nil))", "traced()))"))
    golang.go(shipping, "build", "-o", "shipping")
    shutil.copy(shipping / "shipping", services.sources)

    def traced_command(name, plain=services.command):
        command, variables = plain(name)
        if name.startswith("stock"):
            command = [programs / "opentelemetry-instrument", programs / "python", *command[1:]]
        return command, variables | {
            "OTEL_SERVICE_NAME": name.rstrip("12"), "OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{port}",
            "OTEL_EXPORTER_OTLP_PROTOCOL": "http/protobuf", "OTEL_BSP_SCHEDULE_DELAY": "100",
            "OTEL_METRICS_EXPORTER": "none", "OTEL_LOGS_EXPORTER": "none",
            "MANAGEMENT_OPENTELEMETRY_TRACING_EXPORT_OTLP_ENDPOINT": f"http://127.0.0.1:{port}/v1/traces",
            "MANAGEMENT_OPENTELEMETRY_TRACING_EXPORT_SCHEDULEDELAY": "100ms",
            "MANAGEMENT_TRACING_SAMPLING_PROBABILITY": "1", "MANAGEMENT_OTLP_METRICS_EXPORT_ENABLED": "false",
            "SPRING_APPLICATION_NAME": name, "SPRING_DATASOURCE_HIKARI_MAXIMUMPOOLSIZE": "1"}

    services.command = traced_command
    services.start_programs(*PROGRAMS)


def trace_of_order(services, number):
    """Places an order, and returns the spans of its trace when each service has sent its transaction's span."""
    def complete_trace():
        spans = [json.loads(line) for line in Path(services.path("spans")).read_text().splitlines(keepends=True)
                 if line.endswith("\n")]
        roots = [span for span in spans if span["name"] == "transaction Checkout.place"]
        own = [span for span in spans if len(roots) > number and span["trace"] == roots[number]["trace"]]
        return own if sum(span["name"].startswith("transaction") for span in own) == 4 else None

    assert place(services.ports["orders"], number + 1)[-1] == 201
    return poll(complete_trace, 60, "the trace is complete")


def long_spans(trace):
    """Returns txcoord's spans that have lasted for the delay, without those that only wait for their children."""
    long = [span for span in trace if span["end"] - span["start"] > DELAY_MS * 1e6 * 0.8]
    return {(span["service"], span["name"]) for span in long if span["id"] not in {one["parent"] for one in long}}


def test_three_services_make_one_trace(programs, tmp_path):
    with installation() as services:
        start_traced(services, programs, tmp_path)
        trace = trace_of_order(services, 0)
        transactions = [span for span in trace if span["name"].startswith("transaction")]
        assert len({span["attributes"]["txcoord.gtrid"] for span in transactions}) == 1
        assert sorted((span["service"], span["attributes"]["txcoord.outcome"]) for span in transactions) == \
            [("orders", "committed"), ("shipping", "prepared"), ("shipping", "prepared"), ("stock", "prepared")]

        for number, (database, table) in enumerate([("orders", "orders"), ("stock", "reservations")], 1):
            services.postgres.psql("-c", SLEEP.format(table), database=database)
            assert (database, "prepare") in long_spans(trace_of_order(services, number))
            services.postgres.psql("-c", "DROP FUNCTION sleep CASCADE", database=database)

        # The pool has one connection, for which the second order must wait.
        services.postgres.psql("-c", SLEEP.format("orders"), database="orders")
        with concurrent.futures.ThreadPoolExecutor() as customers:
            traces = list(customers.map(lambda number: trace_of_order(services, number), (3, 4)))
        assert ("orders", "enlist orders") in long_spans(traces[0]) | long_spans(traces[1])

        assert not re.search(r"txc-ticket|txc-receipt|txcoord[._]mark", Path(services.path("spans")).read_text())
