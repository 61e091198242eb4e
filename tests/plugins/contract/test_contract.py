# SPDX-License-Identifier: Apache-2.0
"""Runs the contract of txc_rm.h (rm_contract.c) against every plugin."""
import os
import sys

import pytest

from cluster import Cluster
from databases import MariaDb, Postgres, free_port
from paths import TOP
from processes import Process, poll
from programs import run_cmocka
from shop import EXAMPLES, TOKEN, listens

pytestmark = [pytest.mark.quick, pytest.mark.asan]

COUNTERS = ("CREATE TABLE counter (id int PRIMARY KEY, n int NOT NULL); INSERT INTO counter VALUES "
            + ", ".join(f"({number}, 0)" for number in range(1, 300)))


def contract(plugin, **settings):
    directory = os.path.abspath("tests/lib/mem/.libs" if plugin in ("mem", "unmarked") else f"plugins/{plugin}/.libs")
    pairs = [f"{key}={value}" for key, value in settings.items()]
    run_cmocka("tests/plugins/contract/rm_contract", directory, plugin, *pairs)


@pytest.fixture
def cluster():
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def postgres(cluster):
    server = cluster.postgres = Postgres(cluster.path("pg"))
    server.start()
    server.psql("-c", "CREATE DATABASE bank", database="postgres")
    return server


@pytest.mark.parametrize("plugin", ["mem", "unmarked"])
def test_mem(tmp_path, plugin):
    contract(plugin, file=tmp_path / "store")


def test_xa(cluster):
    contract("xa", switch=os.path.abspath("tests/lib/.libs/txc_file_xa.so"), symbol="file_xa", open_info=cluster.folder)


def test_pgsql(postgres):
    postgres.install()
    postgres.psql("-c", f"{COUNTERS}; GRANT ALL ON counter TO txagent")
    contract("pgsql", conninfo=postgres.conninfo(user="txagent"))


def test_mysql(cluster):
    server = cluster.mariadb = MariaDb(cluster.path("my"))
    server.start()
    server.sql(f"CREATE DATABASE bank; USE bank; {COUNTERS}", database=None)
    server.install()
    contract("mysql", socket=server.socket, user="txagent", database="bank")


def test_http(cluster, postgres):
    """The service is the one of the examples."""
    port, token = free_port(), cluster.write("token", TOKEN)
    os.chmod(token, 0o600)
    postgres.psql("-f", f"{TOP}/sql/postgresql/service.sql", "-f", f"{EXAMPLES}/shop.sql")
    command = [sys.executable, "-B", f"{EXAMPLES}/payment_service.py", str(port), "postgresql", postgres.conninfo()]
    cluster.others.append(Process(command, cluster.path("payment.log"), env=os.environ | {"PAYMENT_TOKEN": TOKEN}))
    poll(lambda: listens(port), 30, "the payment service listens")
    contract("http", url=f"http://127.0.0.1:{port}", token_file=token)
