# SPDX-License-Identifier: Apache-2.0
"""Counts what an idle agent asks of its databases."""
import re
import time
from pathlib import Path

from processes import poll

# The tests' clusters have shorter times than users have.
DEFAULT_TIMES = {"lease": "10s", "scan": "10s", "inquiry": "2s", "heartbeat": "1s"}
PERIOD = 10  # The agent repeats all its work within so many seconds.


def _counters(cluster):
    status = {name: int(value) for name, value in cluster.mariadb.rows(
        "SHOW GLOBAL STATUS WHERE Variable_name IN ('Questions', 'Created_tmp_disk_tables', 'Com_commit')")}
    log = Path(cluster.path("postgres.log")).read_text(encoding="utf-8")
    next_xid = int(cluster.postgres.psql("-c", "SELECT pg_snapshot_xmax(pg_current_snapshot())"))
    return {"PostgreSQL": len(re.findall(r"LOG:  (statement|execute)", log)), "MariaDB": status["Questions"],
            "writes of PostgreSQL": next_xid + log.count("temporary file:"),
            "writes of MariaDB": status["Created_tmp_disk_tables"] + status["Com_commit"]}


def _has_swept_all(cluster):
    slot = cluster.group.await_status(1)["applied_slot"]
    return cluster.postgres.swept_slot(cluster.database) == cluster.mariadb.swept_slot(cluster.database) == slot


def _await_floor(mariadb):
    """In its first seconds, the agent finds the stamp below which it need not read markers."""
    mariadb.sql("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1")
    used = "SELECT 1 FROM mysql.general_log WHERE user_host NOT LIKE 'root%' AND argument LIKE '%(stamp >= %' LIMIT 1"
    poll(lambda: mariadb.sql(used), 60, "the agent has a floor")
    mariadb.sql("SET GLOBAL general_log = 0")


def requests(cluster, periods=1):
    """Returns the statements a second that each server gets, and how many of them write to a disk."""
    # Autovacuum would analyze the new catalogs, and these writes are not the agent's.
    cluster.postgres.psql("-c", "ALTER SYSTEM SET log_statement = 'all'", "-c", "ALTER SYSTEM SET log_temp_files = 0",
                          "-c", "ALTER SYSTEM SET autovacuum = off", "-c", "SELECT pg_reload_conf()")
    poll(lambda: _counters(cluster)["PostgreSQL"], 30, "PostgreSQL logs its statements")
    # A database is served before the first sweep has written the log's position into it.
    poll(lambda: _has_swept_all(cluster), 30, "the agent has finished its start")
    _await_floor(cluster.mariadb)
    began, before = time.monotonic(), _counters(cluster)
    time.sleep(periods * PERIOD)
    after = _counters(cluster)
    return {name: (after[name] - before[name]) / (time.monotonic() - began) for name in after}
