# SPDX-License-Identifier: Apache-2.0
"""Runs the C tests of this directory on a private server.

TXC_TEST_FILTER, a pattern with * and ?, chooses among them.
"""
import os
from pathlib import Path

import pytest

from cluster import Cluster
from databases import Postgres
from paths import TOP
from programs import run_cmocka_with_server

pytestmark = pytest.mark.asan

SQL = f"{TOP}/sql/postgresql"


def verbs_of(cluster):
    server = cluster.postgres

    def restart(setting):
        server.stop()
        server.settings.append(setting)
        server.start()

    def start_standby(directory):
        """This standby gets no changes after its base backup."""
        standby = Postgres(directory, ["primary_conninfo="], primary=server)
        standby.start()
        cluster.others.append(standby)

    return {"kill": server.kill, "start": server.start, "restart-with": restart,
            "sql": lambda sql: server.psql("-c", sql, database="postgres"), "start-standby": start_standby,
            "promote-standby": lambda: cluster.others[-1].promote()}


def test_the_plugin():
    with Cluster() as cluster:
        server = cluster.postgres = Postgres(cluster.path("pg"), ["max_prepared_transactions=100"])
        rules = Path(server.data, "pg_hba.conf")
        rules.write_text("local all locked scram-sha-256\n" + rules.read_text())  # This role needs its password.
        server.start()
        server.psql("-c", "CREATE DATABASE bank", database="postgres")
        server.install()
        server.psql("-v", "agent=txagent", "-v", "rows=10", "-f", f"{SQL}/bank.sql", "-f", f"{SQL}/in_doubt.sql",
                    "-c", "GRANT CREATE ON SCHEMA public TO txagent")
        run_cmocka_with_server(
            "tests/plugins/pgsql/plugin_pgsql", os.environ.get("TXC_TEST_FILTER", "*"), verbs=verbs_of(cluster),
            env={"TXC_TEST_CLUSTER": server.folder, "TXC_TEST_BIN": server.bin, "TXC_TEST_SQL": SQL,
                 "TXC_TEST_TXCTL": cluster.program("txctl"),
                 "TXC_TEST_PLUGIN": f"{cluster.build}/plugins/pgsql/.libs/txc_rm_pgsql.so"})
