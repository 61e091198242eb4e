# SPDX-License-Identifier: Apache-2.0
"""Agents tell the true version of a schema, and serve those of 0.5 and 0.6, which do not state it."""
import contextlib
import json

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, balances, poll
from databases import procedures_of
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


def inline_the_wrapper(cluster):
    """In 0.6, txcoord_one_phase did the work of txcoord_alone itself."""
    with pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database=SCHEMA) as connection:
        cursor = connection.cursor()
        cursor.execute("SHOW CREATE PROCEDURE txcoord_alone")
        sql = cursor.fetchone()[2].replace("CREATE", "CREATE OR REPLACE", 1)
        cursor.execute(sql.replace("txcoord_alone", "txcoord_one_phase").replace(", prepares BOOL", "")
                       .replace(" AND NOT prepares", ""))


def return_to_0_6(cluster):
    inline_the_wrapper(cluster)
    cluster.postgres.rows("CREATE OR REPLACE FUNCTION txcoord.version() RETURNS int LANGUAGE sql AS 'SELECT 1'")
    for name in "version_3", "alone", "check_branch", "check_rollback":
        cluster.mariadb.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_{name}")


def return_to_0_5(cluster):
    cluster.postgres.rows("DROP ROUTINE txcoord.mark_serializable, txcoord.is_overtaken, txcoord.check_order, "
                          "txcoord.validate; DROP TABLE txcoord.serializable")
    cluster.mariadb.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_begin")
    drop_the_repair(cluster)
    return_to_0_6(cluster)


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


def over_http(cluster, rms, isolation="serializable"):
    body = {"isolation": isolation, "statements": [{"rm": rm, "sql": CHANGE} for rm in rms]}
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
def test_the_schema_of_0_6_has_all_that_it_had(cluster, has_repair):
    if not has_repair:
        drop_the_repair(cluster)
    return_to_0_6(cluster)
    await_older(cluster, RMS)
    check_serializable(cluster)
    assert complaints(cluster) == ""
    set_up(cluster)


def test_the_schema_of_0_5_refuses_serializable_work_before_it_begins(cluster):
    return_to_0_5(cluster)
    await_older(cluster, RMS)
    assert over_http(cluster, RMS, "repeatable read")[0] == 200
    assert complaints(cluster) == ""

    before = balances(cluster)
    for rm in RMS:
        status, problem = over_http(cluster, [rm])
        assert status != 200 and "serializable" in str(problem) and "txctl setup" in str(problem)
        with pytest.raises(txcoord.Error, match="serializable.*txctl setup") as refusal:
            enlisted(cluster, rm, read_only=rm == "bank_my")
        assert not refusal.value.retryable and refusal.value.rm == rm
    assert balances(cluster) == before

    enlisted(cluster, "bank_my")  # A writer begins with its marker, and so needs nothing new.


def test_the_setup_keeps_a_prepared_branch_and_running_programs_get_the_feature(cluster):
    before = balances(cluster)
    with contextlib.closing(cluster.client.begin()) as tx:
        for rm in RMS:
            tx.execute(rm, CHANGE, last=True)
        assert cluster.postgres.prepared() == 1
        set_up(cluster)
        tx.commit()
    assert balances(cluster) == (before[0] + 1, before[1] + 1)
    check_serializable(cluster)
    assert complaints(cluster) == ""


# --- absent objects


def test_doctor_names_a_routine_that_the_schema_of_0_6_has_lost(cluster):
    return_to_0_6(cluster)
    cluster.postgres.rows("DROP ROUTINE txcoord.check_order")
    cluster.mariadb.sql(f"DROP PROCEDURE {SCHEMA}.txcoord_begin")
    await_older(cluster, RMS)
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
    # Only the setup calls the first one, after it has created it.  Without the second, the schema is that of 0.6.
    # The third is a function that some administrators may not create, and so is optional.
    objects = [("PROCEDURE", name) for name in routines_of_mariadb(cluster)
               if name not in ("txcoord_binlog_watch", "txcoord_version_3", "txcoord_savepoint_warns")]
    assert len(objects) > 10
    for kind, name in [*objects, ("TABLE", "log_position"), ("TABLE", "stand_in")]:
        cluster.mariadb.sql(f"DROP {kind} {SCHEMA}.{name}")
        assert complaints(cluster), name
        cluster.mariadb.install(whole_database=False)
        cluster.wait_ready()
        poll(lambda: not complaints(cluster), 30, "doctor is content")
