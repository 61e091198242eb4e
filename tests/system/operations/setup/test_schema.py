# SPDX-License-Identifier: Apache-2.0
"""txcoord's own schema: the files in sql/ are what txctl setup runs, and a database stores their version."""
import re
from pathlib import Path

import pytest

from cluster import Cluster, Failure, poll
from databases import procedures_of, set_up
from paths import TOP

FILES = {"pg": ["postgresql/schema.sql"], "my": ["mariadb/tables.sql", "mariadb/procedures.sql",
                                                 "mariadb/binlog.sql"]}
SET_VERSION = {"pg": "CREATE OR REPLACE FUNCTION txcoord.version() RETURNS int LANGUAGE sql AS 'SELECT {}'",
               "my": "UPDATE txcoord_database SET version = {}"}
TODAY = {"pg": "1 /* version 4 */", "my": 1}
# These statements give the schema the mark by which txctl setup recognises version 0.4, and take it away again.
MAKE_OLD = {"pg": "CREATE FUNCTION txcoord.mark_enlisted_branch(" + ", ".join(["int"] * 11) + ") RETURNS int RETURN 0",
            "my": "ALTER TABLE txcoord_database RENAME COLUMN version TO hidden"}
MAKE_NEW = {"pg": "DROP FUNCTION txcoord.mark_enlisted_branch(" + ", ".join(["int"] * 11) + ")",
            "my": "ALTER TABLE txcoord_database RENAME COLUMN hidden TO version"}
DROP_VERSION = {"pg": "DROP FUNCTION txcoord.version", "my": SET_VERSION["my"].format(0)}
IDENTITY_AND_CURSOR = {"pg": "SELECT database, slot FROM txcoord.identity, txcoord.swept",
                       "my": "SELECT id, slot FROM txcoord_database, txcoord_swept"}

each_kind = pytest.mark.parametrize("kind", FILES)


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as cluster:
        cluster.start_databases(rows=1)
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def server(cluster, kind):
    return cluster.postgres if kind == "pg" else cluster.mariadb


def await_refusal(cluster, kind, words):
    def is_refused():
        rms = cluster.ask_agent(kind, "status").get("rms", ())
        return any(words in rm["last_error"] and not rm["up"] for rm in rms)

    poll(is_refused, 30, f"the agent says: {words}")
    assert cluster.txsql(f"@bank_{kind} UPDATE acct SET bal = bal;")[0] != 0


@each_kind
def test_the_printed_script_has_the_comments_of_the_files(server, kind):
    server.rows("CREATE DATABASE paper")
    script = set_up(server.url(database="paper"), "--dry-run").stdout
    for name in FILES[kind]:
        comments = re.findall(r"-- [^$\n]+$", Path(TOP, "sql", name).read_text(), re.MULTILINE)
        assert comments and [comment for comment in comments if comment not in script] == []


@each_kind
def test_a_database_without_a_version_is_refused_until_the_setup_has_run(cluster, server, kind):
    poll(lambda: server.rows(IDENTITY_AND_CURSOR[kind]), 30, "the database has a cursor")
    cluster.processes[f"agent_{kind}"].stop()
    before = server.rows(IDENTITY_AND_CURSOR[kind])
    server.rows(DROP_VERSION[kind])
    cluster.start_agent(kind)
    await_refusal(cluster, kind, "run txctl setup")
    cluster.processes[f"agent_{kind}"].stop()
    server.install()
    assert server.rows(IDENTITY_AND_CURSOR[kind]) == before
    cluster.start_agent(kind)
    cluster.wait_ready()


@each_kind
def test_status_forgets_a_missing_routine_when_the_setup_has_run(cluster, server, kind):
    cluster.processes[f"agent_{kind}"].stop()
    server.rows("DROP FUNCTION txcoord.check_table_locks" if kind == "pg" else
                f"DROP PROCEDURE {procedures_of('bank')}.txcoord_check_rollback")
    cluster.start_agent(kind)
    poll(lambda: "are missing" in " ".join(cluster.txctl("status")[1].split()), 30, "status names the routine")
    server.install()
    poll(lambda: cluster.txctl("status")[0] == 0, 15, "the cluster is healthy")


@each_kind
def test_the_setup_refuses_the_schema_of_an_unsupported_release(cluster, server, kind):
    server.rows(MAKE_OLD[kind])
    for options in [], ["--work=root" if kind == "my" else "--work=postgres"], ["--remove", "--force"]:
        with pytest.raises(Failure, match="upgrade the cluster to 0.5 first"):
            set_up(server.url(), *options)
    server.rows(MAKE_NEW[kind])
    cluster.wait_ready()


@each_kind
def test_nobody_uses_or_changes_a_newer_schema(cluster, server, kind):
    server.rows(SET_VERSION[kind].format(12))
    await_refusal(cluster, kind, "has version 12")
    for options in [], ["--dry-run"], ["--remove", "--force"]:
        with pytest.raises(Failure, match="has version 12"):
            set_up(server.url(), *options)
    cluster.start_agent(kind)
    await_refusal(cluster, kind, "has version 12")
    server.rows(SET_VERSION[kind].format(TODAY[kind]))
    cluster.wait_ready()


@each_kind
def test_a_newer_schema_that_only_adds_things_is_served_but_not_changed(cluster, server, kind):
    procedure = f"PROCEDURE {procedures_of('bank')}.txcoord_version_12"
    server.rows(SET_VERSION[kind].format("1 /* version 12 */") if kind == "pg" else f"CREATE {procedure} () DO 0")
    if kind == "my":
        server.rows(f"GRANT EXECUTE ON {procedure} TO txagent_recovery@localhost")
    with pytest.raises(Failure, match="has version 12"):
        set_up(server.url())
    cluster.start_agent(kind)
    cluster.wait_ready()
    assert cluster.txsql(f"@bank_{kind} UPDATE acct SET bal = bal;")[0] == 0
    server.rows(SET_VERSION[kind].format(TODAY[kind]) if kind == "pg" else f"DROP {procedure}")


def test_psql_can_repeat_the_file_but_not_on_a_schema_of_an_unknown_release(cluster):
    def psql(*arguments):
        return cluster.postgres.psql(*arguments, database="migrated")

    cluster.postgres.rows("CREATE DATABASE migrated")
    install = "-1", "-f", f"{TOP}/sql/postgresql/schema.sql", "-c", "SELECT * FROM txcoord.identity, txcoord.secret"
    assert psql(*install) == psql(*install) != ""

    psql("-c", MAKE_OLD["pg"])
    with pytest.raises(Failure, match="upgrade the cluster to 0.5 first"):
        psql(*install)
    psql("-c", MAKE_NEW["pg"])

    psql("-c", SET_VERSION["pg"].format("1 /* version 12 */"))
    with pytest.raises(Failure, match="newer"):
        psql(*install)
