# SPDX-License-Identifier: Apache-2.0
"""A plugin of pytest that sets up OpenTelemetry for each driver, and fails a test if a span has a secret."""
import re

import pytest
from opentelemetry import trace
from opentelemetry.instrumentation.asyncpg import AsyncPGInstrumentor
from opentelemetry.instrumentation.mysql import MySQLInstrumentor
from opentelemetry.instrumentation.mysqlclient import MySQLClientInstrumentor
from opentelemetry.instrumentation.psycopg import PsycopgInstrumentor
from opentelemetry.instrumentation.psycopg2 import Psycopg2Instrumentor
from opentelemetry.instrumentation.pymysql import PyMySQLInstrumentor
from opentelemetry.instrumentation.sqlalchemy import SQLAlchemyInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

SECRET = re.compile(r"txcoord[._](mark|alone)\w*\(.*\d{10}|txc-ticket|txc-receipt|"
                    r"SET LOCAL application_name = 'txc")

exporter = InMemorySpanExporter()
provider = TracerProvider()
processor = SimpleSpanProcessor(exporter)
provider.add_span_processor(processor)
trace.set_tracer_provider(provider)

for instrumentor in (AsyncPGInstrumentor, MySQLInstrumentor, MySQLClientInstrumentor, PsycopgInstrumentor,
                     Psycopg2Instrumentor, PyMySQLInstrumentor, SQLAlchemyInstrumentor):
    instrumentor().instrument(skip_dep_check=True)


def secrets():
    return [span.to_json() for span in exporter.get_finished_spans() if SECRET.search(str(dict(span.attributes)))]


@pytest.fixture(autouse=True)
def no_span_has_a_secret():
    yield
    found = secrets()
    exporter.clear()
    assert not found
