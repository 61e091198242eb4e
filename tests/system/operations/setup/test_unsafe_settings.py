# SPDX-License-Identifier: Apache-2.0
"""A setting with which one failure can split a transaction stops new transactions, until it is repaired or accepted.

Nobody runs doctor before a refusal here, so the agent must find each setting by itself.
"""
import contextlib
import json
import signal
import subprocess
import time

import pytest

import txcoord
from cluster import Cluster, balances, poll

NOTICED_WITHIN = 5  # seconds, on a busy machine.  The agent looks each second.
SEMI_SYNC = ("SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, "
             "GLOBAL rpl_semi_sync_master_timeout = 4294967295, GLOBAL rpl_semi_sync_master_enabled = 1")
WITH_BINARY_LOG = {"mariadb": ["--log-bin=bin", "--binlog-format=ROW", "--sync-binlog=1", "--server-id=1"],
                   "accept_my": ["asynchronous_failover"]}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings=dict(WITH_BINARY_LOG)) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def transfer(cluster):
    """Returns "" if a transfer commits, and otherwise the error."""
    status, out, errors = cluster.txsql("\\begin 3s", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 1;",
                                        "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 1;", "\\commit")
    return out + errors if status else ""


def await_refusal(cluster, rm, *words):
    def is_refused():
        entry = cluster.rms().get(rm, {})
        return not entry.get("up", True) and all(one in entry["error"] for one in words)

    poll(is_refused, NOTICED_WITHIN, f"{rm} is refused with {words}")


def await_commits(cluster):
    poll(lambda: all(rm["up"] for rm in cluster.rms().values()), NOTICED_WITHIN, "the databases are up")
    poll(lambda: not transfer(cluster), NOTICED_WITHIN, "a transfer commits")


@contextlib.contextmanager
def changed(cluster, kind, wrong, right):
    def sql(text):
        if kind == "my":
            cluster.mariadb.sql(text)
        else:
            cluster.postgres.psql("-c", text, "-c", "SELECT pg_reload_conf()")

    sql(wrong)
    try:
        yield
    finally:
        sql(right)


def tables_of_gh_ost(cluster, database="bank"):
    copy, changelog = f"{database}._acct_gho", f"{database}._acct_ghc"
    return changed(cluster, "my", f"CREATE TABLE {changelog} (id INT); CREATE TABLE {copy} (id INT)",
                   f"DROP TABLE {changelog}, {copy}")


@contextlib.contextmanager
def reading_the_binary_log(server):
    def readers():
        return server.sql("SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Binlog Dump'").split()

    log = server.sql("SHOW BINARY LOGS").split()[0]
    with subprocess.Popen(["mariadb-binlog", "--no-defaults", "--read-from-remote-server", "--stop-never", "-uroot",
                           f"--socket={server.socket}", log], stdout=subprocess.DEVNULL) as reader:
        try:
            poll(readers, 30, "the binary log has a reader")
            yield
            server.sql(f"KILL {readers()[0]}")
        finally:
            reader.kill()


@contextlib.contextmanager
def accepting(cluster, kind, *names):
    """The running agent accepts only these names."""
    def reload():
        cluster.write(f"agent_{kind}.cfg", cluster.agent_config(kind))
        cluster.processes[f"agent_{kind}"].signal(signal.SIGHUP)

    before = cluster.settings.get(f"accept_{kind}", ())
    cluster.settings[f"accept_{kind}"] = names
    reload()
    try:
        yield
    finally:
        cluster.settings[f"accept_{kind}"] = before
        reload()


def doctor(cluster):
    """Returns the result of each check by "SUBJECT CHECK", and the sentences about failover."""
    report = json.loads(cluster.txctl("--json", "--timeout", "30s", "doctor")[1])
    return {f"{one['subject']} {one['check']}": one["result"] for one in report["checks"]}, report["failover"]


def setting(name):
    return "pg", name, f"ALTER SYSTEM SET {name} = off", f"ALTER SYSTEM RESET {name}", f"{name} = on"


def variable(name, wrong, right):
    return "my", name, f"SET GLOBAL {name} = {wrong}", f"SET GLOBAL {name} = {right}", f"{name} = {right}"


CASES = [setting("fsync"), variable("sync_binlog", 0, 1)]
SLOW_CASES = [setting("full_page_writes"), variable("innodb_flush_log_at_trx_commit", 2, 1),
              variable("binlog_format", "MIXED", "ROW")]


@pytest.mark.parametrize("kind, check, wrong, right, remedy", [
    pytest.param(*case, id=case[1], marks=[pytest.mark.slow] * (case in SLOW_CASES)) for case in CASES + SLOW_CASES])
def test_a_change_at_run_time_stops_transactions_until_its_remedy(cluster, kind, check, wrong, right, remedy):
    with changed(cluster, kind, wrong, right):
        await_refusal(cluster, f"bank_{kind}", remedy, f"accept = {check}")
        assert f"accept = {check}" in transfer(cluster)
    await_commits(cluster)


def test_an_agent_refuses_from_its_start_until_the_setting_is_accepted(cluster):
    with changed(cluster, "pg", "ALTER SYSTEM SET fsync = off", "ALTER SYSTEM RESET fsync"):
        cluster.processes["agent_pg"].stop(60)
        cluster.start_agent("pg")
        poll(lambda: "accept = fsync" in (transfer(cluster) or pytest.fail("a transfer has committed")), 30,
             "the new agent refuses")
        with accepting(cluster, "pg", "fsync"):
            await_commits(cluster)
            assert doctor(cluster)[0]["bank_pg fsync"] == "accepted"
        await_refusal(cluster, "bank_pg", "accept = fsync")
    await_commits(cluster)


def test_a_prepared_branch_still_commits(cluster):
    first, second = balances(cluster)
    cluster.start_agent("pg", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    with txcoord.Client(cluster.endpoint) as client:
        transaction = client.begin()
        transaction.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1")
        transaction.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")
        with contextlib.suppress(txcoord.Error):
            transaction.commit(wait=1)
    poll(lambda: not cluster.processes["agent_pg"].running(), 30, "the agent dies")
    assert cluster.postgres.prepared() == 1

    with changed(cluster, "pg", "ALTER SYSTEM SET fsync = off", "ALTER SYSTEM RESET fsync"):
        cluster.start_agent("pg")
        poll(lambda: balances(cluster) == (first - 1, second + 1), 30, "the refusing agent commits the branch")
        await_refusal(cluster, "bank_pg", "accept = fsync")
    await_commits(cluster)


def test_gh_ost_stops_transactions_only_if_it_can_be_at_work(cluster):
    def is_found():
        return doctor(cluster)[0]["bank_my gh_ost"] != "ok"

    with changed(cluster, "my", "CREATE TABLE _clicks_gho LIKE acct", "DROP TABLE _clicks_gho"):
        with reading_the_binary_log(cluster.mariadb):
            assert not is_found() and not transfer(cluster), "a copy without a changelog stops work"
    with tables_of_gh_ost(cluster):
        assert not is_found() and not transfer(cluster), "the tables of a dead gh-ost stop work"
        with reading_the_binary_log(cluster.mariadb):
            await_refusal(cluster, "bank_my", "stop gh-ost", "accept = gh_ost")
        assert is_found() and "accept = gh_ost" in transfer(cluster), "work goes on while gh-ost connects again"
    await_commits(cluster)


def test_pt_online_schema_change_is_only_a_warning(cluster):
    with changed(cluster, "my", "CREATE TABLE _acct_new LIKE acct", "DROP TABLE _acct_new"):
        results = doctor(cluster)[0]
        assert (results["bank_my schema_change"], results["bank_my gh_ost"]) == ("warning", "ok")


def test_a_binary_log_needs_a_statement_about_failover(cluster):
    assert "can split" in doctor(cluster)[1]["bank_my"]
    with accepting(cluster, "my", "replication", "semi_sync_timeout"):
        await_refusal(cluster, "bank_my", "accept = synchronous_failover", "accept = asynchronous_failover")
    await_commits(cluster)


@pytest.mark.slow
def test_a_synchronous_failover_is_enforced():
    options = ["--log-bin=bin", "--binlog-format=ROW", "--sync-binlog=1", "--server-id=1"]
    with Cluster(settings={"mariadb": options, "accept_my": ["synchronous_failover", "binlog_readers"]}) as cluster:
        cluster.start_databases(rows=10)
        primary = cluster.mariadb
        cluster.others.append(replica := primary.replica(cluster.path("replica")))
        primary.sql(SEMI_SYNC)
        replica.sql("STOP SLAVE; SET GLOBAL rpl_semi_sync_slave_enabled = 1; START SLAVE")
        cluster.start_daemons()
        await_commits(cluster)
        results, failover = doctor(cluster)
        assert results["bank_my synchronous_failover"] == "ok" and "loses nothing" in failover["bank_my"]
        assert "bank_my accept" not in results

        for name, wrong, right, words in (("wait_point", "AFTER_COMMIT", "AFTER_SYNC", "AFTER_SYNC"),
                                          ("timeout", 10000, 4294967295, "below a day"),
                                          ("wait_no_slave", 0, 1, "wait_no_* is OFF"), ("enabled", 0, 1, "is off")):
            name = f"SET GLOBAL rpl_semi_sync_master_{name}"
            with changed(cluster, "my", f"{name} = {wrong}", f"{name} = {right}"):
                await_refusal(cluster, "bank_my", words, "accept = asynchronous_failover")
                assert "loses nothing" not in doctor(cluster)[1]["bank_my"]
            replica.sql("STOP SLAVE; START SLAVE")
            await_commits(cluster)

        with accepting(cluster, "my"):
            await_refusal(cluster, "bank_my", "accept = synchronous_failover", "accept = asynchronous_failover")
        with accepting(cluster, "my", "asynchronous_failover"):
            await_commits(cluster)
            assert "can split" in doctor(cluster)[1]["bank_my"], "the agent no longer waits for the replica"

        replica.sql("STOP SLAVE")
        primary.end_sessions("COMMAND LIKE 'Binlog Dump%'")
        results = doctor(cluster)[0]
        assert (results["bank_my replication"], results["bank_my synchronous_failover"]) == ("warning", "ok")
        replica.sql("START SLAVE")
        await_commits(cluster)

        primary.stop()
        primary.options.append("--skip-log-bin")
        primary.start()
        poll(lambda: "binary log is off" in cluster.rms()["bank_my"]["error"], 30, "the statement no longer holds")


@pytest.mark.slow
def test_a_standby_that_the_agent_cannot_see(cluster):
    cluster.others.append(standby := cluster.postgres.replica(cluster.path("standby")))
    results, failover = doctor(cluster)
    assert (results["bank_pg replication"], results["bank_pg three_phase"]) == ("ok", "note")
    assert "splits no transaction" in failover["bank_pg"]

    with changed(cluster, "pg", "ALTER SYSTEM SET wal_sender_timeout = '10s'", "ALTER SYSTEM RESET wal_sender_timeout"):
        assert doctor(cluster)[0]["bank_pg wal_sender_timeout"] == "warning"

    with changed(cluster, "pg", "REVOKE pg_read_all_stats FROM txagent_recovery",
                 "GRANT pg_read_all_stats TO txagent_recovery"):
        with accepting(cluster, "pg", "replication"):
            await_refusal(cluster, "bank_pg", "pg_read_all_stats", "accept = asynchronous_failover")
        with accepting(cluster, "pg", "asynchronous_failover"):
            await_commits(cluster)
            assert "can split" in doctor(cluster)[1]["bank_pg"]
    await_commits(cluster)

    section = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.sections["pg"] = section + '        standbys = "Standby, absent, primary"\n'
    cluster.start_agent("pg")
    cluster.wait_ready()
    status, out, _ = cluster.txctl("status")
    assert status == 3 and "not connected: absent" in " ".join(out.split()), out
    await_commits(cluster)
    del cluster.sections["pg"]
    standby.stop()
    cluster.others.remove(standby)
    cluster.start_agent("pg")
    cluster.wait_ready()


@pytest.mark.slow
def test_the_databases_of_a_server_follow_the_one_that_looks():
    """Only the first database examines the server each second."""
    names = [f"shop{number}" for number in range(4)]
    with Cluster(agents=("my",), settings=WITH_BINARY_LOG) as cluster:
        cluster.start_databases(rows=10)
        server, section = cluster.mariadb, cluster.agent_config("my").split("\nrm\n")[1]
        cluster.sections["my"] = section
        for name in names:
            server.sql(f"CREATE DATABASE {name}")
            server.install(name)
            cluster.sections["my"] += section.replace("bank_my", name).replace("= bank", f"= {name}")
        cluster.start_daemons()

        def await_down(expected):
            poll(lambda: {name: rm["up"] for name, rm in cluster.rms().items()} ==
                 {name: name not in expected for name in ["bank_my", *names]}, NOTICED_WITHIN + 2,
                 f"exactly {expected} are refused")

        await_down([])
        with changed(cluster, "my", "SET GLOBAL innodb_flush_log_at_trx_commit = 2",
                     "SET GLOBAL innodb_flush_log_at_trx_commit = 1"):
            await_down(["bank_my", *names])
        await_down([])
        with tables_of_gh_ost(cluster, "shop2"), reading_the_binary_log(server):
            await_down(["shop2"])
        await_down([])

        def examinations():
            return int(server.sql("SHOW GLOBAL STATUS LIKE 'Com_show_variables'").split()[1])

        began, before = time.monotonic(), examinations()
        poll(lambda: examinations() >= before + 12, 60, "the server is examined twelve times")
        assert time.monotonic() - began > 5, "the idle databases examine the server, too"
