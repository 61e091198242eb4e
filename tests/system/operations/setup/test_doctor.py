# SPDX-License-Identifier: Apache-2.0
"""txctl doctor names each fault of a wrong installation, and nothing else; it is silent on a right one."""
import contextlib
import functools
import json
import os
import signal
import urllib.request

import pytest

from cluster import Cluster, Failure, Process, poll
from databases import free_port, procedures_of
from keys import Keyed
from network import Loopback

ADDRESS = f"127.2.{os.getpid() >> 8 & 255}.{os.getpid() & 255}"  # the agent takes this for another machine


def finds(cluster, *expected, options=("--timeout", "30s")):
    """Waits until doctor finds exactly these problems, each "SUBJECT CHECK".  Returns its report."""
    seen = []

    def is_found():
        code, out, said = cluster.txctl("--json", *options, "doctor")
        report = json.loads(out) if out else {}
        problems = [one for one in report.get("checks", ()) if one["result"] in ("warning", "failed")]
        seen[:] = [problems, said]
        if not report or {f"{one['subject']} {one['check']}" for one in problems} != set(expected):
            return None
        assert (code, report["healthy"]) == ((3, False) if expected else (0, True)), f"the exit status tells: {code}"
        assert all(one["consequence"] and one["remedy"] for one in problems), \
            f"each has a consequence and a remedy: {problems}"
        return report

    try:
        return poll(is_found, 60, f"doctor finds {expected or 'nothing'}")
    except Failure as failure:
        raise Failure(f"{failure}: {seen}") from None


def says(report, name, words):
    texts = [one["text"] for one in report["checks"] if one["check"] == name]
    assert any(words in text for text in texts), f"{name} says {words}: {texts}"


def failover(report, rm, words):
    assert words in report["failover"][rm], f"the sentence about {rm} says {words}: {report['failover']}"


@contextlib.contextmanager
def changed(cluster, rm, wrong, right):
    """Runs `wrong` in the database, and after the block `right`."""
    def sql(text):
        if rm == "bank_my":
            cluster.mariadb.sql(text)
        else:
            cluster.postgres.psql("-c", text, "-c", "SELECT pg_reload_conf()")

    sql(wrong)
    try:
        yield
    finally:
        sql(right)


@contextlib.contextmanager
def configured(cluster, kind, old, new):
    """Runs the agent with a changed section."""
    section = cluster.agent_config(kind).split("\nrm\n")[1]
    assert old in section, f"the section has the text: {section}"
    cluster.sections[kind] = section.replace(old, new)
    cluster.start_agent(kind)
    try:
        yield
    finally:
        del cluster.sections[kind]
        cluster.start_agent(kind)
        cluster.wait_ready()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"whole_database": False, "mariadb": ["--log-bin=bin", "--binlog-format=ROW",
                                                                "--sync-binlog=1", "--server-id=1"]}) as cluster:
        cluster.start_databases(rows=10)
        cluster.postgres.stop()
        cluster.postgres.settings[0] = f"listen_addresses={ADDRESS}"
        cluster.postgres.start()
        cluster.start_daemons()
        yield cluster


def test_a_right_installation(cluster):
    report = finds(cluster)
    passed = {one["check"] for one in report["checks"] if one["result"] == "ok"}
    wanted = {"leader", "reachability", "versions", "keys", "clocks", "prepared", "served", "version", "rights", "tls",
              "max_prepared_transactions", "fsync", "sync_binlog", "replication"}
    assert wanted <= passed, f"it lists what has passed: {wanted - passed}"
    code, out, _ = cluster.txctl("--timeout", "30s", "doctor")
    last = sorted(line.split(",")[0] for line in out.splitlines()[-2:])
    assert code == 0 and last == ["bank_my: A failover can split transactions", "bank_pg: No standby is connected"], \
        f"it ends with a sentence for each database: {out}"
    assert "fsync is on" not in out and "own_tables" not in out, "it prints nothing that is true of every database"
    assert "fsync is on" in cluster.txctl("--timeout", "30s", "doctor", "-v")[1]


def test_wrong_settings_and_rights(cluster):
    """test_unsafe_settings.py has the settings that stop transactions."""
    def setting(name):
        return "bank_pg", name, name, f"ALTER SYSTEM SET {name} = off", f"ALTER SYSTEM RESET {name}"

    def variable(name, wrong, right):
        return "bank_my", name, name, f"SET GLOBAL {name} = {wrong}", f"SET GLOBAL {name} = {right}"

    idle = "ALTER ROLE txagent SET idle_in_transaction_session_timeout = "
    for rm, name, words, wrong, right in (
            setting("autovacuum"),
            ("bank_pg", "idle_timeout", "idle_in_transaction_session_timeout", idle + "'1h'", idle + "0"),
            ("bank_pg", "work_account", "superuser", "ALTER ROLE txagent SUPERUSER", "ALTER ROLE txagent NOSUPERUSER"),
            ("bank_pg", "rights", "txcoord.mark", "REVOKE EXECUTE ON FUNCTION txcoord.mark FROM txagent",
             "GRANT EXECUTE ON FUNCTION txcoord.mark TO txagent"),
            ("bank_pg", "tables", "fleeting", "CREATE UNLOGGED TABLE fleeting ()", "DROP TABLE fleeting"),
            variable("default_storage_engine", "MyISAM", "InnoDB"),
            ("bank_my", "rights", "txcoord_mark",
             f"REVOKE EXECUTE ON PROCEDURE {procedures_of('bank')}.txcoord_mark FROM txagent@localhost",
             f"GRANT EXECUTE ON PROCEDURE {procedures_of('bank')}.txcoord_mark TO txagent@localhost"),
            ("bank_my", "work_account", "markers", "GRANT DELETE ON bank.* TO txagent@localhost",
             "REVOKE DELETE ON bank.* FROM txagent@localhost"),
            ("bank_my", "tables", "plain",
             "CREATE TABLE plain (id INT) ENGINE=MyISAM; GRANT SELECT ON plain TO txagent@localhost",
             "DROP TABLE plain")):
        with changed(cluster, rm, wrong, right):
            says(finds(cluster, f"{rm} {name}"), name, words)
    finds(cluster)


def test_too_few_prepared_transactions(cluster):
    with configured(cluster, "pg", "connections = 80", "connections = 301"):
        says(finds(cluster, "bank_pg max_prepared_transactions"), "max_prepared_transactions", "(300)")


@pytest.mark.slow
@pytest.mark.parametrize("max_connections, key, needed", [(100, "connections = 45", 90), (100, "", 68), (400, "", 128)],
                         ids=["configured", "shared", "default"])
def test_two_databases_of_one_server_share_its_prepared_transactions(max_connections, key, needed):
    settings = [f"max_connections={max_connections}", f"max_prepared_transactions={needed - 1}"]
    with Cluster(agents=("pg",), settings={"postgres": settings}) as cluster:
        cluster.start_databases(rows=10)
        cluster.postgres.psql("-c", "CREATE DATABASE shop")
        cluster.postgres.install("shop")
        section = cluster.agent_config("pg").split("\nrm\n")[1].replace("connections = 80", key)
        cluster.sections["pg"] = section + section.replace("bank_pg", "shop").replace("dbname=bank", "dbname=shop")
        cluster.start_daemons()
        report = finds(cluster, "bank_pg max_prepared_transactions", "shop max_prepared_transactions")
        says(report, "max_prepared_transactions", f"is smaller than the {needed} connections")
        cluster.postgres.stop()
        cluster.postgres.settings.append(f"max_prepared_transactions={needed}")
        cluster.postgres.start()
        finds(cluster)


def test_a_database_that_is_refused(cluster):
    def is_refused():
        """On a slow machine, the database can first be down for another reason."""
        rm = cluster.rms().get("bank_my", {})
        return not rm.get("up", True) and "read-only" in rm.get("error", "")

    with changed(cluster, "bank_my", "SET GLOBAL read_only = 1", "SET GLOBAL read_only = 0"):
        poll(is_refused, 60, "the leader knows why it is down")
        report = finds(cluster, "bank_my served")
        says(report, "served", "read-only")
        failover(report, "bank_my", "not known")
    finds(cluster)


def test_an_agent_that_may_not_end_sessions(cluster):
    with changed(cluster, "bank_my", "REVOKE CONNECTION ADMIN ON *.* FROM txagent_recovery@localhost",
                 "GRANT CONNECTION ADMIN ON *.* TO txagent_recovery@localhost"):
        with changed(cluster, "bank_my", "SET GLOBAL idle_transaction_timeout = 345",
                     "SET GLOBAL idle_transaction_timeout = 0"):
            notes = [one["consequence"] for one in finds(cluster)["checks"] if one["check"] == "end_sessions"]
            assert "idle for 345 s" in notes[0], f"doctor states the delay: {notes}"
        with configured(cluster, "my", "plugin = mysql", "plugin = mysql\n        kill_procedure = mysql.rds_kill"):
            says(finds(cluster, "bank_my end_sessions"), "end_sessions", "kill_procedure does not exist")


def test_a_connection_without_tls(cluster):
    with configured(cluster, "pg", f"host={cluster.postgres.folder}", f"host={ADDRESS}"):
        says(finds(cluster, "bank_pg tls"), "tls", "not encrypted")


def test_an_old_prepared_branch(cluster):
    gid = "'txc-00000000deadbeef.7.1p:bank_pg.00000000000000a1'"
    with changed(cluster, "bank_pg", f"BEGIN; PREPARE TRANSACTION {gid}", f"ROLLBACK PREPARED {gid}"):
        finds(cluster, "bank_pg prepared")
    finds(cluster)


@pytest.mark.slow
def test_warnings_reach_status_console_and_metrics(cluster):
    """Nobody runs doctor here until the end: the agent finds the setting by itself."""
    address = f"127.0.0.1:{free_port()}"
    gate = Process([cluster.program("txgate"), "--listen", address, "--coordinator", cluster.endpoint,
                    "--token-file", cluster.path("token")], cluster.path("txgate.log"))
    cluster.others.append(gate)

    def get(path):
        with contextlib.suppress(OSError), open(cluster.path("token"), encoding="ascii") as token:
            request = urllib.request.Request(f"http://{address}{path}",
                                             headers={"Authorization": f"Bearer {token.read().strip()}"})
            with urllib.request.urlopen(request, timeout=30) as answer:
                return answer.read().decode()
        return ""

    def await_all(result, metric):
        text = "autovacuum is off"
        poll(lambda: f"bank_pg: {result}: {text}" in cluster.txctl("status", "-v")[1], 60, "txctl status has it")
        poll(lambda: f'"result":"{result}","text":"{text}"' in get("/api/cluster"), 60, "the console has it")
        poll(lambda: f'{metric}{{rm="bank_pg"}} 1\n' in get("/metrics"), 60, "the metrics have it")

    def reload(more):
        cluster.write("agent_pg.cfg", cluster.agent_config("pg") + more)
        cluster.processes["agent_pg"].signal(signal.SIGHUP)

    with changed(cluster, "bank_pg", "ALTER SYSTEM SET autovacuum = off", "ALTER SYSTEM RESET autovacuum"):
        await_all("warning", "txcoord_rm_warnings")
        reload("        accept = tls\n        accept = autovacuum\n        accept = sink\n")
        await_all("accepted", "txcoord_rm_accepted_warnings")
        report = finds(cluster, options=("--timeout", "30s", "--accept", "clocks,kyes"))
        notes = {one["text"].split()[-1] for one in report["checks"] if one["check"] == "accept"}
        assert notes == {"sink", "kyes"}, "the names of no check are pointed out"
        reload("")
        finds(cluster, "bank_pg autovacuum")
    finds(cluster)
    gate.kill()


@pytest.mark.slow
def test_standbys_of_postgresql(cluster):
    standby = cluster.postgres.replica(cluster.path("standby"))
    cluster.others.append(standby)
    failover(finds(cluster), "bank_pg", "splits no transaction")
    names = "synchronous_standby_names"
    with changed(cluster, "bank_pg", f"ALTER SYSTEM SET {names} = standby", f"ALTER SYSTEM RESET {names}"):
        failover(finds(cluster), "bank_pg", "loses nothing")
        with changed(cluster, "bank_pg", "CREATE UNLOGGED TABLE fleeting ()", "DROP TABLE fleeting"):
            failover(finds(cluster, "bank_pg tables"), "bank_pg", "empties the unlogged tables")
        standby.stop()
        says(finds(cluster, "bank_pg replication"), "replication", "no such standby is connected")
    cluster.others.remove(standby)
    finds(cluster)


@pytest.mark.slow
def test_standbys_that_only_seem_synchronous(cluster):
    postgres = cluster.postgres
    standby = postgres.replica(cluster.path("second"))
    cluster.others.append(standby)

    def names(value):
        return changed(cluster, "bank_pg", f"ALTER SYSTEM SET synchronous_standby_names = '{value}'",
                       "ALTER SYSTEM RESET synchronous_standby_names")

    def warns(words):
        poll(lambda: words in str(finds(cluster, "bank_pg replication")), 60, f"doctor says {words}")

    with names("ANY 2 (second, third)"):
        warns("too few such standbys")
    os.mkdir(cluster.path("archive"))
    archiver = Process([f"{postgres.bin}/pg_receivewal", "--synchronous", "-D", cluster.path("archive"), "-d",
                        f"host={postgres.folder} user=postgres application_name=barman_receive_wal"],
                       cluster.path("archiver.log"))
    cluster.others.append(archiver)
    with names("ANY 1 (*)"):
        warns("is no standby")
    with names("FIRST 2 (second, barman_receive_wal)"):
        failover(finds(cluster), "bank_pg", "loses nothing")
    archiver.kill()
    standby.stop()
    cluster.others.remove(standby)
    finds(cluster)


def test_a_primary_without_a_semi_synchronous_replica(cluster):
    """The server's status is ON until a commit has waited for the whole time-out."""
    def settings(point, timeout, enabled):
        return (f"SET GLOBAL rpl_semi_sync_master_wait_point = {point}, GLOBAL rpl_semi_sync_master_timeout = "
                f"{timeout}, GLOBAL rpl_semi_sync_master_enabled = {enabled}")

    with changed(cluster, "bank_my", settings("AFTER_SYNC", 4294967295, 1), settings("DEFAULT", "DEFAULT", 0)):
        says(finds(cluster, "bank_my replication"), "replication", "no such replica is connected")
    finds(cluster)


def test_replicas_of_mariadb(cluster):
    primary = cluster.mariadb
    replica = primary.replica(cluster.path("replica"))
    cluster.others.append(replica)
    says(finds(cluster, "bank_my binlog_readers"), "binlog_readers", "Debezium")
    finds_besides = functools.partial(finds, cluster, options=("--timeout", "30s", "--accept", "binlog_readers"))
    says(finds_besides(), "asynchronous_failover", "semi-synchronous replication is off")
    primary.sql("SET GLOBAL rpl_semi_sync_master_enabled = 1, GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, "
                "GLOBAL rpl_semi_sync_master_timeout = 4294967295")
    replica.sql("STOP SLAVE; SET GLOBAL rpl_semi_sync_slave_enabled = 1; START SLAVE")
    says(finds_besides(), "synchronous_failover", "commits wait for a replica")
    primary.sql("SET GLOBAL rpl_semi_sync_master_timeout = 1")
    replica.kill()
    primary.sql("UPDATE acct SET bal = bal + 1 WHERE id = 1; SET GLOBAL rpl_semi_sync_master_timeout = 4294967295")
    says(finds_besides(), "asynchronous_failover", "has become asynchronous")


def test_insecure_and_missing_daemons():
    with Cluster(agents=("mem",), replicas=3, network=Loopback(3)) as cluster:
        cluster.start_daemons()
        finds(cluster, "replica 1 keys", "replica 2 keys", "replica 3 keys", "agent agent_mem keys")
        options = "--accept", "clocks,keys", "--timeout", "2s"  # doctor waits so long for a daemon that is down
        finds(cluster, options=options)
        cluster.group.process(3).kill()
        report = finds(cluster, *(f"replica {number} reachability" for number in (1, 2, 3)), options=options)
        says(report, "reachability", "no connection to replica 3")


def test_a_keyring_that_was_not_reloaded():
    """txctl has only the key of a monitor."""
    keys = Keyed(1, {"mem_a": "mem_a"})
    keys.new("monitor", "watcher")
    keys.write()
    with Cluster(agents=("mem_a",), network=keys) as cluster:
        cluster.variables = {"TXCOORD_KEYRING": keys.keyring}
        cluster.start_daemons()
        cluster.variables["TXCOORD_KEY"] = keys.key("watcher")
        finds(cluster)
        keys.new("client", "newcomer")
        keys.write()
        cluster.group.process(1).signal(signal.SIGHUP)
        says(finds(cluster, "agent agent_mem_a keys"), "keys", "keyring differs")
