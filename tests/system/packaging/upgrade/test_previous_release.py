# SPDX-License-Identifier: Apache-2.0
"""The real programs of version 0.4 run a cluster.  It is then drained and upgraded, as the changelog says."""
import contextlib
import os
import re

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, Failure, await_nothing_in_doubt, balances, poll
from databases import printed_sql, set_up
from paths import TOP
from programs import NICE, downloads, run

pytestmark = [pytest.mark.long, pytest.mark.previous]

COMMIT_OF_0_4 = "cb9c0190"


@pytest.fixture(scope="module")
def old_build():
    tree = downloads() / f"txcoord-{COMMIT_OF_0_4}"
    if not (tree / "Makefile").exists():
        tree.mkdir(exist_ok=True)
        run("git", "-C", TOP, "archive", f"--output={tree}/source.tar", COMMIT_OF_0_4)
        run("sh", "-ec", "tar -xf source.tar; ./bootstrap; ./configure --without-java CFLAGS=-O0", cwd=tree)
    run(*NICE, "make", f"-j{os.cpu_count()}", cwd=tree)
    return str(tree)


class Site(Cluster):
    def wait_ready(self):
        poll(lambda: self.txctl("status")[0] == 0 and len(self.rms()) == 2, 60, "the cluster is healthy")

    def identities_and_cursors(self):
        return (self.postgres.rows("SELECT database, swept.* FROM txcoord.identity, txcoord.swept"),
                self.mariadb.rows("SELECT id, txcoord_swept.* FROM txcoord_database, txcoord_swept"))

    def transfer(self, mode):
        """Returns the gtrid."""
        status, out, errors = self.txsql(f"\\begin {mode}", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 1;",
                                         "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 1;", "\\commit")
        assert status == 0, errors
        return re.search(r"txc-[\w.]+", out)[0]


def transfer_on_own_connections(site, client):
    pg = psycopg2.connect(site.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
    my = pymysql.connect(unix_socket=site.mariadb.socket, user="app", database="bank")
    with contextlib.closing(pg), my, client.begin() as tx:
        for rm, connection, amount in ("bank_pg", pg, -1), ("bank_my", my, 1):
            tx.enlist(rm, connection)
            connection.cursor().execute(f"UPDATE acct SET bal = bal + {amount} WHERE id = 1")


@pytest.mark.parametrize("replicas", [1, 3])
def test_a_drained_cluster_keeps_its_outcomes_and_goes_on(old_build, replicas):
    with Site(build=old_build, replicas=replicas, settings={"whole_database": False}) as site:
        assert "0.4.0" in site.tool("txctl", "--version")[1]
        site.start_databases(rows=10, balance=100)
        site.postgres.rows("CREATE ROLE app LOGIN; GRANT ALL ON acct TO app")
        site.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON acct TO app@localhost")
        for server in site.postgres, site.mariadb:
            set_up(server.url(), app="app")
        site.start_daemons()
        old = [site.transfer(mode) for mode in ("3pc", "2pc")]
        assert site.txctl("node", "put", "/setting", "kept")[0] == 0
        poll(lambda: "txc-" not in site.txctl("list")[1], 60, "no transaction is left")
        await_nothing_in_doubt(site)
        for process in site.processes.values():
            assert process.stop() == 0

        site.build = os.environ["TXC_BUILD"] = os.getcwd()
        before = site.identities_and_cursors()
        for server, app in (site.postgres, "app"), (site.mariadb, "app@localhost"):
            with pytest.raises(Failure, match="give --work and --recovery"):
                set_up(server.url())
            notes = set_up(server.url(), work="txagent", recovery="txagent_recovery").stderr
            server.rows(printed_sql(notes, application=app) + printed_sql(notes))
        assert site.postgres.psql("-c", "SELECT pg_has_role('txagent_recovery', 'app', 'MEMBER')") == "f"
        assert all(before) and site.identities_and_cursors() == before
        site.start_daemons()
        new = [site.transfer(mode) for mode in ("3pc", "2pc")]
        with txcoord.Client(site.endpoint) as client:
            transfer_on_own_connections(site, client)
            assert {client.outcome(gtrid) for gtrid in old + new} == {txcoord.Code.OK}
            assert client.get_entry("/setting").text == "kept"
        assert balances(site, 1) == (95, 105)
        poll(lambda: not site.postgres.markers("committed") + site.mariadb.markers("committed"), 60,
             "markers are swept")
        assert [site.txctl(*words)[0] for words in (["lost", "bank_pg"], ["lost", "bank_my"], ["status"])] == [0, 0, 0]
