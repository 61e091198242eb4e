# SPDX-License-Identifier: Apache-2.0
"""Runs plugin_mysql.c on a private server.  TXC_TEST_FILTER, a pattern with * and ?, chooses among its tests."""
import concurrent.futures
import contextlib
import os
import signal
import time
from pathlib import Path

import pytest

from cases import slow_except
from cluster import Cluster
from databases import MYSQLD, MariaDb, set_up, twin
from paths import TOP
from programs import run_cmocka_with_server

pytestmark = pytest.mark.asan

SERVERS = {
    # Only sql/mariadb/in_doubt.sql needs the performance schema.
    "plain": ["--performance-schema=ON", "--performance-schema-instrument=transaction=ON",
              "--performance-schema-consumer-events-transactions-current=ON"],
    "binlog": ["--log-bin=bin", "--sync-binlog=1", "--server-id=1", "--log-bin-trust-function-creators=1",
               *(["--xa-detach-on-prepare=OFF"] if MYSQLD else [])]}
START = (f"SELECT UNIX_TIMESTAMP() - VARIABLE_VALUE FROM {'performance' if MYSQLD else 'information'}_schema"
         ".global_status WHERE VARIABLE_NAME = 'Uptime'")


@pytest.mark.parametrize("kind", slow_except(SERVERS, "plain"))
def test_the_plugin(kind):
    def restart():
        server.kill()
        server.start()

    def restart_with_twin():
        server.stop()
        both = [server, twin(server, f"{server.folder}.twin")]
        stack.callback(both[1].stop)
        for _ in range(20):
            time.sleep(1 - time.time() % 1)
            with concurrent.futures.ThreadPoolExecutor(2) as threads:
                list(threads.map(MariaDb.start, both))
            if len({one.sql(START) for one in both}) == 1:
                return
            for one in both:
                one.stop()
        pytest.fail("the two servers never start in the same second")

    def freeze():
        server.signal(signal.SIGSTOP)
        os.waitid(os.P_PID, server.process.pid, os.WSTOPPED)

    with Cluster() as cluster, contextlib.ExitStack() as stack:
        options = ["--innodb-lock-wait-timeout=20", "--lock-wait-timeout=20", *SERVERS[kind]]
        server = cluster.mariadb = MariaDb(cluster.path("my"), options)
        server.start()
        server.sql(Path(TOP, "sql/mariadb/bank.sql").read_text(), database=None)
        set_up(server.url(), work="txagent")
        if not MYSQLD:
            server.sql(Path(TOP, "sql/mariadb/in_doubt.sql").read_text())
        run_cmocka_with_server(
            "tests/plugins/mysql/plugin_mysql", os.environ.get("TXC_TEST_FILTER", "*"), may_skip=bool(MYSQLD),
            verbs={"kill": server.kill, "start": server.start, "restart": restart, "freeze": freeze,
                   "restart_with_twin": restart_with_twin, "thaw": lambda: server.signal(signal.SIGCONT)},
            env={"TXC_TEST_SERVER": server.folder, "TXC_TEST_TXCTL": cluster.program("txctl"),
                 "TXC_TEST_PLUGIN": f"{cluster.build}/plugins/mysql/.libs/txc_rm_mysql.so"})
