# SPDX-License-Identifier: Apache-2.0
"""What operators and applications are told of transactions that cannot end: the cause, for how long, and what to do."""
import contextlib
import json
import os
import re
import subprocess
import threading

import psycopg2
import pytest

import txcoord
from advice import follow
from cluster import Cluster, poll
from transfer import Transfer

DURATION = r"\d+(\.\d)? (ms|s|min)"


def states(what, text, pattern):
    """The text must have it, wherever its lines break."""
    assert re.search(pattern, text), f"{what}: {text}"


def output(cluster, *words):
    code, out, err = cluster.txctl(*words)
    assert code in (0, 3), f"txctl {words[0]} answers: {code} {err}"
    return out


def prepared_then(cluster, happen):
    """A transfer is decided, and MariaDB's agent stops before it commits there; then something happens."""
    cluster.processes["agent_my"].stop()
    cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    transfer = Transfer(cluster, "2pc", timeout=10000)
    poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent dies before it commits")
    happen()
    return transfer


def told_everywhere(cluster, transfer, cause, remedy):
    """Whoever reads only this knows what waits, since when, why, and what to do."""
    endpoint = re.escape(cluster.agent_endpoint("my"))
    poll(lambda: re.search(cause, cluster.txctl("list")[1]), 60, f"txctl list says: {cause}")
    in_doubt = "in-doubt", "--older", "0"
    for command in ("list",), in_doubt:
        said = output(cluster, *command)
        states(f"{command[0]} names the agent, the time and the cause", said,
               f"{transfer.gtrid}.*bank_my: its acknowledgement: agent_my at {endpoint} has .*{DURATION}")
        states(f"{command[0]} gives the cause", said, cause)
    states("in-doubt says what to do", output(cluster, *in_doubt), remedy)
    branch = json.loads(output(cluster, "--json", "list"))["transactions"][0]["branches"]
    branch = next(one for one in branch if one["rm"] == "bank_my")
    assert (branch["endpoint"] == cluster.agent_endpoint("my") and
            (branch["silent_ms"] > 0 or re.search(cause, branch["error"]) and branch["error_ms"] >= 0)), \
        f"the same as fields: {branch}"
    poll(lambda: re.search(f"has waited {DURATION} for bank_my: .*{cause}.*{transfer.gtrid}",
                           cluster.tail("txcoord", 1000)),
         60, "the coordinator's log says it")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def test_a_wait_in_another_database_of_the_server_is_not_listed(cluster):
    """It would be listed under the wrong name, with the advice to end a session that may be a healthy transaction."""
    def connect():
        return contextlib.closing(psycopg2.connect(cluster.postgres.conninfo("postgres", database="postgres")))

    lock = "SELECT pg_advisory_xact_lock(1)"
    with connect() as holder, connect() as waiter:
        holder.cursor().execute(lock)
        waiting = threading.Thread(target=waiter.cursor().execute, args=(lock,))
        waiting.start()
        try:
            poll(lambda: cluster.postgres.psql("-c", "SELECT count(*) FROM pg_locks WHERE NOT granted") == "1", 30,
                 "the second session waits")
            assert "pg_advisory" not in output(cluster, "waits")
        finally:
            holder.rollback()
            waiting.join()


def test_an_open_transaction_is_shown_without_an_error(cluster):
    with txcoord.Client(cluster.endpoint) as client, client.begin(timeout=60) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal WHERE id = 1")
        code, out, err = cluster.txctl("show", tx.gtrid)
    assert (code, err) == (0, "") and "is open" in out and tx.gtrid in out


def test_locks_of_others(cluster):
    """Of a session that has no global transaction, of a prepared branch, and of another transaction."""
    update = "UPDATE acct SET bal = bal + 1 WHERE id = {}"
    cluster.postgres.psql("-c", f"BEGIN; {update.format(2)}; PREPARE TRANSACTION 'by hand'")
    stranger = subprocess.Popen(["psql", "-X", "-q", cluster.postgres.conninfo("postgres", database="bank")],
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    stranger.stdin.write(f"SET application_name = 'report';\nBEGIN;\n{update.format(1)};\n\\echo ready\n")
    stranger.stdin.flush()
    assert stranger.stdout.readline().strip() == "ready", "the stranger has its lock"
    with txcoord.Client(cluster.endpoint) as client:
        first, second, third = (client.begin(timeout=60) for _ in range(3))
        first.execute("bank_my", update.format(1))
        threads = [threading.Thread(target=tx.execute, args=(rm, update.format(row)))
                   for tx, rm, row in ((first, "bank_pg", 1), (second, "bank_my", 1), (third, "bank_pg", 2))]
        for thread in threads:
            thread.start()
        poll(lambda: output(cluster, "waits").count(f"[{os.getpid()}]@") == 4, 30,
             "txctl lists three waits, and whose they are")
        said = output(cluster, "waits")
        process = rf"of [^ ]*\[{os.getpid()}\]@"
        states("a session of others is named", said,
               rf"bank_pg, for {DURATION}\n +waits: +{first.gtrid} {process}.*id = 1\n +has the lock: session \d+, "
               r"postgres, report, idle in")
        states("with a remedy", said,
               r"has the lock: session (\d+), postgres, report.*\n +remedy: .*pg_terminate_backend\(\1\)")
        states("so is a prepared branch", said,
               rf"waits: +{third.gtrid} {process}.*id = 2\n +has the lock: prepared transaction by hand")
        sessions = {branch["gtrid"]: branch["session"]
                    for branch in json.loads(output(cluster, "--json", "branches"))["branches"]}
        names = cluster.postgres.psql(
            "-c", f"SELECT application_name FROM pg_stat_activity WHERE pid = {sessions[third.gtrid]}")
        assert names.split()[-1] == third.gtrid.split(".", 1)[1], \
            f"PostgreSQL's list of sessions names the transaction: {names}"
        states("so is another transaction", said,
               rf"bank_my, for {DURATION}\n +waits: +{second.gtrid} {process}.*id = 1\n +has the lock: "
               rf"{first.gtrid} {process}")
        stranger.communicate("ROLLBACK;\n")
        cluster.postgres.psql("-c", "ROLLBACK PREPARED 'by hand'")
        threads[0].join()
        first.rollback()
        for tx, thread in zip((second, third), threads[1:]):
            thread.join()
            tx.rollback()
    poll(lambda: "0 waits for locks" in output(cluster, "waits"), 30, "nobody waits any more")


@pytest.mark.slow
def test_a_read_only_server(cluster):
    transfer = prepared_then(cluster, lambda: cluster.mariadb.sql("SET GLOBAL read_only = 1"))
    cluster.start_agent("my")
    told_everywhere(cluster, transfer, "the server is read-only", "SET GLOBAL read_only=0")
    states("status says it of the database", output(cluster, "status", "-v"),
           f"bank_my .* down for {DURATION}, since .*read-only")
    code, said = transfer.outcome()
    assert code == 0 and "bank_my has yet to apply the commit" in said
    cluster.mariadb.sql("SET GLOBAL read_only = 0")
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt", "--older", "0")[1], 60, "it ends")
    cluster.wait_ready()


@pytest.mark.slow
def test_a_dead_agent(cluster):
    transfer = prepared_then(cluster, lambda: None)
    told_everywhere(cluster, transfer, f"unreachable for {DURATION}", "agent_my does not answer at .* Start it")
    states("status says it of the agent", output(cluster, "status", "-v"),
           f"bank_my .* agent unreachable for {DURATION}, since ")
    assert not [rm for rm in json.loads(output(cluster, "--json", "status"))["rms"]
                if rm["rm"] == "bank_my" and rm["up"]], "it is not up"
    code, said = transfer.outcome()
    assert code == 0 and "bank_my has yet to apply the commit" in said
    cluster.start_agent("my")
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt", "--older", "0")[1], 60, "it ends")
    cluster.wait_ready()


class Backup:
    """A session that locks the whole server."""

    def __init__(self, server):
        self.child = subprocess.Popen(server.client(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.child.stdin.write("FLUSH TABLES WITH READ LOCK;\nSELECT 'locked';\n")
        self.child.stdin.flush()
        assert self.child.stdout.readline() == "locked\n", "a backup holds the lock"

    def end(self):
        self.child.stdin.close()
        self.child.wait(30)
        self.child.stdout.close()


def test_a_backup(cluster):
    backups = []
    transfer = prepared_then(cluster, lambda: backups.append(Backup(cluster.mariadb)))
    cluster.start_agent("my")
    told_everywhere(cluster, transfer, "a backup, locks the whole server", "FLUSH TABLES WITH READ LOCK.* KILL it")
    states("branches says it, too", output(cluster, "branches"),
           f"{transfer.gtrid}.*committing.*for {DURATION}: .*a backup")
    backups.pop().end()
    transfer.outcome()
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt", "--older", "0")[1], 60, "it ends")
    cluster.wait_ready()


# --- open transactions ------------------------------------------------------------------------------------------------


def test_an_open_transaction_is_listed(cluster):
    transfer = Transfer(cluster, "2pc", commit=False)
    pid = transfer.child.pid
    poll(lambda: f"[{pid}]@" in cluster.txctl("list")[1], 30, "list names its process")
    said = output(cluster, "list")
    states("list has its age and its statements", said,
           rf"{transfer.gtrid} +\| txsql\[{pid}\]@\S+ +\| {DURATION} +\| +2 \| bank_..: the application; "
           r"bank_..: the app")
    one = json.loads(output(cluster, "--json", "list"))["open"]
    assert ([(each["gtrid"], each["statements"], len(each["branches"])) for each in one] ==
            [(transfer.gtrid, 2, 2)]), f"the same as fields: {one}"
    states("show has its branches", output(cluster, "show", transfer.gtrid), "bank_my.* active .*the application")
    states("branches asks all agents", output(cluster, "branches"), f"{transfer.gtrid}.* bank_pg")
    code, out, err = cluster.txctl("--yes", "resolve", transfer.gtrid, "commit")
    assert code == 2 and "is not prepared" in err, f"it cannot be committed: {out + err}"
    assert follow(cluster, err).count("is rolled back") >= 2, "the advice ends both branches"
    transfer.commit()
    assert transfer.outcome()[0] == 3, "it is rolled back"


def test_a_trace_leads_to_its_transaction(cluster):
    """An application's name for it, and its trace, are where the gtrid is."""
    trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    with txcoord.Client(cluster.endpoint) as client:
        for wrong in (trace.upper(), trace[:-1], trace + "-00",
                      trace.replace("4bf92f3577b34da6a3ce929d0e0e4736", "0" * 32), ""):
            with pytest.raises(txcoord.Error, match="traceparent"):
                client.begin(traceparent=wrong)
        with pytest.raises(txcoord.Error, match="name"):
            client.begin(name="x" * 33)
        tx = client.begin(timeout=10, name="checkout", traceparent=trace)
        tx.execute("bank_pg", "UPDATE acct SET bal = bal + 0 WHERE id = 1")
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 0 WHERE id = 1")
        states("list has both", output(cluster, "list"), rf"{tx.gtrid}.*\(checkout trace={trace}\)")
        cluster.processes["agent_my"].kill()
        with pytest.raises(txcoord.Error):
            tx.commit()
    poll(lambda: re.search(rf"gtrid={tx.gtrid} \(checkout trace={trace}\)",
                           cluster.tail("txcoord", 1000) + cluster.tail("agent_pg", 1000)),
         60, "so does a log")
    cluster.start_agent("my")
    cluster.wait_ready()


# --- agents that serve nobody -----------------------------------------------------------------------------------------


def another_agent(cluster, name, **changes):
    """Started with the configuration of MariaDB's agent, but for these texts."""
    text = cluster.agent_config("my").replace("agent_my", name)
    for old, new in changes.values():
        assert old in text, f"the configuration has {old}"
        text = text.replace(old, new)
    cluster.start_daemon(name, ["--config", cluster.write(f"{name}.cfg", text)], program="txagent")


def test_a_second_agent_is_a_standby(cluster):
    another_agent(cluster, "second")
    said = "bank_my: this agent waits as a standby: another agent serves this resource manager"
    poll(lambda: said in cluster.tail("second", 1000), 30, f"its log says: {said}")
    poll(lambda: "bank_my has the standby agent second" in cluster.txctl("status", "-v")[1], 30,
         "txctl status names it")
    assert cluster.rms()["bank_my"]["agent"] == "agent_my", f"the first agent keeps the database: {cluster.rms()}"
    cluster.processes.pop("second").kill()
    cluster.wait_ready()


def test_an_agent_without_a_coordinator_says_so(cluster):
    """Also one that had one before."""
    cluster.processes["txcoord"].stop()
    said = ("no coordinator that leads has answered for 10 s: check that it is running, and that agent/coordinator "
            f"({cluster.endpoint})")
    poll(lambda: said in cluster.tail("agent_pg", 1000), 60, f"the agent's log says: {said}")
    cluster.start_coordinator()
    poll(lambda: "the coordinator answers again" in cluster.tail("agent_pg", 1000), 60, "and when that is over")
    cluster.wait_ready()


def test_a_database_that_refuses_its_agent(cluster):
    another_agent(cluster, "stranger", rm=("    bank_my\n", "    bank_other\n"),
                  user=("user = txagent", "user = nobody_here"))
    poll(lambda: "bank_other" in cluster.txctl("status", "-v")[1], 30, "the agent is registered")
    code, _, said = cluster.txsql("\\begin 600s", "@bank_other SELECT 1;")
    assert code == 3 and "Access denied" in said, f"a statement fails long before the time-out, with the reason: {said}"
    cluster.processes["stranger"].kill()


@pytest.mark.slow
def test_a_silent_agent_is_unreachable_for_each_leader():
    """Those that follow have heard it, too, and know since when it is silent."""
    def silent():
        status = cluster.group.status(cluster.group.leader())
        return next((rm["silent_ms"] for rm in status.get("rms", ()) if rm["rm"] == "mem_a"), None)

    with Cluster(agents=("mem_a",), replicas=3) as cluster:
        cluster.start_daemons()
        cluster.processes["agent_mem_a"].kill()
        before = poll(silent, 30, "the leader says that the agent is silent")
        cluster.group.kill(cluster.group.leader())
        after = poll(silent, 30, "so does the next leader")
        assert after >= before, f"since the same time: {before} {after}"
        states("txctl status says so", cluster.txctl("status", "-v")[1],
               f"mem_a .* agent unreachable for {DURATION}, since ")
