# SPDX-License-Identifier: Apache-2.0
"""Idle databases share what their agent reads about the whole MariaDB or MySQL, and are still watched."""
import collections
import contextlib
import re
from collections.abc import Iterator
from pathlib import Path

import pymysql
import pytest

import txcoord
from cluster import poll
from databases import MYSQLD, free_port
from owned import BINARY_LOG
from test_tenants import Tenants, transfer
from troubles import HEALTHY, await_health

COUNT = 12
LAST = f"t{COUNT - 1}"
GLANCE = "NOT EXISTS (SELECT 1 FROM txcoord_branch"


class Watched(Tenants):
    """The server logs each statement from the agent's start on."""

    def __init__(self) -> None:
        super().__init__("my", COUNT, 151, agents=("a",))
        self.settings["mariadb"] += BINARY_LOG
        self.log = Path(self.path("my/general.log"))

    def statements(self) -> dict[str, list[str]]:
        """Returns the statements that the recovery account has run in each database."""
        databases, found = {}, collections.defaultdict(list)
        for session, verb, text in re.findall(r"(\d+) (Connect|Query)\t(.*)", self.log.read_text(errors="replace")):
            if verb == "Connect" and (login := re.match(r"txagent_recovery@\S+ .*on (\w+)", text)):
                databases[session] = login[1]
            elif session in databases:
                found[databases[session]].append(text)
        return found

    def count(self, text: str, name: str = LAST) -> int:
        return sum(text in sql for sql in self.statements()[name])

    def await_glances(self, more: int) -> None:
        goal = self.count(GLANCE) + more
        poll(lambda: self.count(GLANCE) >= goal, 60, "the last database counts as idle")


@pytest.fixture(scope="module")
def cluster() -> Iterator[Watched]:
    with Watched() as watched:
        watched.create_databases()
        watched.sql("CREATE TABLE keyless (i INT)", "t1")
        watched.sql(f"SET GLOBAL general_log_file = '{watched.log}'; SET GLOBAL general_log = ON")
        watched.start_daemons()
        await_health(watched, HEALTHY)
        watched.await_glances(3)
        yield watched


@pytest.mark.parametrize("text", ["SHOW GRANTS", "GEN_CLUST_INDEX", "_new(#|$)"])
def test_a_list_of_the_whole_server_is_not_read_for_each_database(cluster: Watched, text: str) -> None:
    assert 1 <= sum(cluster.count(text, name) for name in cluster.names) < COUNT


def test_no_scan_makes_the_server_add_up_the_counters_of_all_sessions(cluster: Watched) -> None:
    assert not [sql for sqls in cluster.statements().values() for sql in sqls if re.search("(?i)global.status", sql)]


def test_the_scan_of_an_idle_database_has_three_statements(cluster: Watched) -> None:
    sqls = cluster.statements()[LAST]
    glances = [i for i, sql in enumerate(sqls) if GLANCE in sql]
    scans = [sqls[one:other] for one, other in zip(glances, glances[1:])]
    assert min(sum("slave%running" not in sql for sql in scan) for scan in scans) == 3


def test_each_database_hears_only_of_its_own_tables(cluster: Watched) -> None:
    lines = [line for line in cluster.txctl("doctor")[1].splitlines() if "primary key" in line]
    assert len(lines) == 1 and re.search(r" t1: .*: keyless$", lines[0])


def test_an_uncommitted_marker_ends_the_rest(cluster: Watched) -> None:
    """An enlisted branch begins like this, and its agent hears nothing of it."""
    cluster.await_glances(1)
    before = cluster.count("GROUP BY holder")
    with contextlib.closing(pymysql.connect(unix_socket=cluster.server.socket, user="root", database=LAST)) as own:
        own.cursor().execute("INSERT INTO txcoord_branch SELECT rm, 1, 1, 1, 'p', 'committed', CONNECTION_ID(),"
                             " UUID_SHORT() FROM txcoord_swept WHERE slot > 0")
        poll(lambda: cluster.count("GROUP BY holder") > before and cluster.count("SELECT holder FROM") > 0, 60,
             "the agent has found the session")


def test_the_markers_of_an_idle_database_are_swept(cluster: Watched) -> None:
    with txcoord.Client(cluster.endpoint) as client:
        txcoord.run(client, lambda tx: transfer(tx, ["t2", "t3"], 0))
    poll(lambda: cluster.sql("SELECT COUNT(*) FROM txcoord_branch WHERE rm <> 0", "t3") == "0", 60, "the sweep")


def test_the_restore_of_an_idle_database_is_noticed(cluster: Watched) -> None:
    cluster.await_glances(1)
    before = cluster.count("txcoord.agent.', CONNECTION_ID()")
    cluster.sql("UPDATE txcoord_swept SET slot = slot - 1 WHERE slot > 1", LAST)
    poll(lambda: cluster.count("txcoord.agent.', CONNECTION_ID()") > before, 60, "the agent takes a new lock")
    cluster.wait_ready()


@pytest.mark.parametrize("change, remedy", [
    ("SET GLOBAL read_only = ON", "SET GLOBAL read_only = OFF"),
    (("CHANGE REPLICATION SOURCE TO source_host = '127.0.0.1', source_port = {}, source_user = 'nobody'" if MYSQLD else
      "CHANGE MASTER TO master_host = '127.0.0.1', master_port = {}") + "; START REPLICA",
     "STOP REPLICA; RESET REPLICA ALL")], ids=["read_only", "replica"])
def test_all_idle_databases_leave_a_server_that_is_no_primary(cluster: Watched, change: str, remedy: str) -> None:
    cluster.await_glances(1)
    cluster.sql(change.format(free_port()))
    try:
        poll(lambda: not any(rm["up"] for rm in cluster.rms().values()), 60, "no database is served")
    finally:
        cluster.sql(remedy)
    cluster.wait_ready()
