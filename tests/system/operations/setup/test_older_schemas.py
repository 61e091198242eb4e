# SPDX-License-Identifier: Apache-2.0
"""Agents serve the schema of 0.7, and refuse older ones until the setup has run.

tests/system/packaging/upgrade/test_stored_data.py has the real schemas of the earlier releases.
"""
import contextlib
import json
import re
import subprocess

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, balances, poll
from databases import procedures_of, setup_command
from enlisted import accounts
from shop import Gateway, send

pytestmark = pytest.mark.story

SCHEMA = procedures_of("bank")
RMS = "bank_pg", "bank_my"
CHANGE = "UPDATE acct SET bal = bal + 1 WHERE id = 1"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"whole_database": False}) as cluster:
        cluster.start_databases(rows=2)
        accounts(cluster)
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()
        with txcoord.Client(cluster.endpoint) as cluster.client:
            yield cluster


def routines_of_mariadb(cluster, pattern="%"):
    return cluster.mariadb.sql(f"SELECT ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '{SCHEMA}'"
                               f" AND ROUTINE_NAME LIKE '{pattern}'").split()


def drop_the_repair(cluster):
    """An administrator with few privileges leaves this part out."""
    cluster.mariadb.sql("".join(f"DROP PROCEDURE {name};" for name in routines_of_mariadb(cluster, "txcoord_binlog%")) +
                        "DROP TABLE IF EXISTS log_position, stand_in", database=SCHEMA)


def state_version(cluster, text):
    cluster.postgres.rows(f"CREATE OR REPLACE FUNCTION txcoord.version() RETURNS int LANGUAGE sql AS 'SELECT {text}'")


def return_to_0_7(cluster):
    state_version(cluster, "1 /* version 3 */")
    cluster.mariadb.sql("CREATE PROCEDURE txcoord_one_phase () DO 0; CREATE PROCEDURE txcoord_version_3 () DO 0;"
                        "GRANT EXECUTE ON PROCEDURE txcoord_version_3 TO txagent_recovery@localhost;"
                        "DROP PROCEDURE txcoord_version_4", database=SCHEMA)
    await_older(cluster, RMS)


def return_to_0_6(cluster):
    state_version(cluster, "1")
    cluster.postgres.rows("DROP ROUTINE txcoord.check_table_locks")
    cluster.mariadb.sql("CREATE PROCEDURE txcoord_one_phase () DO 0", database=SCHEMA)
    for name in "version_4", "alone", "check_branch", "check_rollback":
        cluster.mariadb.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_{name}")


def await_older(cluster, rms):
    poll(lambda: sorted(cluster.group.status(1)["versions"]["older_schemas"]) == sorted(rms), 30,
         f"the leader knows that the older schemas are those of {rms}")


def set_up(cluster):
    cluster.postgres.install()
    cluster.mariadb.install(whole_database=False)
    await_older(cluster, [])


def complaints(cluster):
    checks = json.loads(cluster.txctl("--json", "doctor")[1])["checks"]
    return " ".join(one["text"] for one in checks if one["result"] == "failed")


def over_http(cluster, rms):
    body = {"isolation": "serializable", "statements": [{"rm": rm, "sql": CHANGE} for rm in rms]}
    headers = {"Authorization": f"Bearer {cluster.gate.key}", "Content-Type": "application/json"}
    return send(cluster.gate.port, "POST", "/v1/oneshot", body, headers)[:2]


def enlisted(cluster, rm, read_only=False):
    """Commits a serializable transaction."""
    if rm == "bank_pg":
        connection = psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
    else:
        connection = pymysql.connect(unix_socket=cluster.mariadb.socket, database="bank", user="app")
    tx = cluster.client.begin(isolation="serializable", read_only=read_only)
    with contextlib.closing(connection), contextlib.closing(tx):
        tx.enlist(rm, connection)
        connection.cursor().execute("SELECT bal FROM acct" if read_only else CHANGE)
        tx.commit()


def check_serializable(cluster):
    assert over_http(cluster, RMS)[0] == 200
    for rm in RMS:
        enlisted(cluster, rm)
        enlisted(cluster, rm, read_only=True)


@pytest.mark.parametrize("has_repair", [True, False])
def test_the_schema_of_0_7_is_served_and_the_setup_drops_its_obsolete_procedures(cluster, has_repair):
    if not has_repair:
        drop_the_repair(cluster)
    return_to_0_7(cluster)
    check_serializable(cluster)
    assert complaints(cluster) == ""
    set_up(cluster)
    assert routines_of_mariadb(cluster, "txcoord_version%") == ["txcoord_version_4"]
    assert routines_of_mariadb(cluster, "txcoord_one_phase") == []


@pytest.mark.parametrize("scheme, replaced", [("mysql", []), ("mariadb", ["check_branch", "check_rollback"])])
def test_the_setup_replaces_no_procedure_of_0_7_in_mysql(scheme, replaced):
    """MySQL would fail the calls between DROP and CREATE.  The setup keeps a procedure that has the right checksum."""
    of_0_7 = {"secret": "4c254df6", "tell_secret": "bc536a59", "check": "3b4d8b7d", "begin": "eb677903",
              "mark": "28581730", "check_branch": "8420b07b", "alone": "b725a85d", "verify": "0497a3a4",
              "check_rollback": "32f1bcd3"}
    script = subprocess.check_output(setup_command(f"{scheme}:///bank", "--script=roles", "--work=w"), text=True)
    now = dict(re.findall(r"PROCEDURE IF NOT EXISTS \w+\.txcoord_(\w+) .*?COMMENT 'txcoord (\w+)'", script, re.DOTALL))
    assert [name for name in of_0_7 if now[name] != of_0_7[name]] == replaced


def test_the_setup_keeps_a_prepared_branch(cluster):
    return_to_0_7(cluster)
    before = balances(cluster)
    with contextlib.closing(cluster.client.begin()) as tx:
        for rm in RMS:
            tx.execute(rm, CHANGE, last=True)
        assert cluster.postgres.prepared() == 1
        set_up(cluster)
        tx.commit()
    assert balances(cluster) == (before[0] + 1, before[1] + 1)
    assert complaints(cluster) == ""


@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_schema_of_0_6_is_refused_until_the_setup_has_run(cluster, is_restarted):
    def refuses(kind):
        rms = cluster.ask_agent(kind, "status").get("rms", ())
        return any("older than that of txcoord 0.7: run txctl setup" in rm["last_error"] and not rm["up"] for rm in rms)

    return_to_0_6(cluster)
    before = balances(cluster)
    for kind in "pg", "my":
        if is_restarted:
            cluster.start_agent(kind)
        poll(lambda: refuses(kind), 30, "the agent names the step")
        assert cluster.txsql(f"@bank_{kind} {CHANGE};")[0] != 0
    assert balances(cluster) == before

    set_up(cluster)
    cluster.wait_ready()
    check_serializable(cluster)
    assert complaints(cluster) == ""

    # Programs of 0.7 may still call this procedure during the first setup.
    assert routines_of_mariadb(cluster, "txcoord_one_phase") != []
    set_up(cluster)
    assert routines_of_mariadb(cluster, "txcoord_one_phase") == []


# --- absent objects


def test_doctor_names_a_routine_that_the_schema_of_0_7_has_lost(cluster):
    return_to_0_7(cluster)
    cluster.postgres.rows("DROP ROUTINE txcoord.check_order")
    cluster.mariadb.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_begin")
    said = complaints(cluster)
    assert "check_order" in said and "txcoord_begin" in said
    set_up(cluster)
    assert complaints(cluster) == ""


@pytest.mark.slow
def test_doctor_notices_each_absent_object_of_postgresql(cluster):
    objects = cluster.postgres.rows(
        "SELECT 'ROUTINE', proname FROM pg_proc WHERE pronamespace = 'txcoord'::regnamespace UNION ALL "
        "SELECT 'TABLE', relname FROM pg_class WHERE relnamespace = 'txcoord'::regnamespace AND relkind <> 'i'")
    assert len(objects) > 10
    for kind, name in objects:
        cluster.postgres.rows(f"ALTER {kind} txcoord.{name} RENAME TO hidden")
        assert complaints(cluster), name
        cluster.postgres.rows(f"ALTER {kind} txcoord.hidden RENAME TO {name}")
        cluster.wait_ready()
        poll(lambda: not complaints(cluster), 30, "doctor is content")


@pytest.mark.slow
def test_doctor_notices_each_absent_object_of_mariadb(cluster):
    # Only the setup calls the first one, after it has created it.
    # The second is a function that some administrators may not create, and so is optional.
    objects = [("PROCEDURE", name) for name in routines_of_mariadb(cluster)
               if name not in ("txcoord_binlog_watch", "txcoord_savepoint_warns")]
    assert len(objects) > 10
    for kind, name in [*objects, ("TABLE", "log_position"), ("TABLE", "stand_in")]:
        cluster.mariadb.sql(f"DROP {kind} {SCHEMA}.{name}")
        assert complaints(cluster), name
        cluster.mariadb.install(whole_database=False)
        cluster.wait_ready()
        poll(lambda: not complaints(cluster), 30, "doctor is content")
