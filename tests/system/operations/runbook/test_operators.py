# SPDX-License-Identifier: Apache-2.0
"""What operators do when a coordinator does not come back, or comes back with an old log: on real databases."""
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import time

import pytest

from advice import COMMAND, follow, paste
from cluster import Cluster, Failure, await_nothing_in_doubt, balances, poll
from processes import is_stopped
from transfer import Transfer

pytestmark = [pytest.mark.asan, pytest.mark.damages]

KINDS = {"pg": "bank_pg", "my": "bank_my"}
TRANSFER = ("\\begin 60s", "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
            "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;", "\\commit")


class Application:
    """A transfer in a process of its own, which waits for its outcome."""

    def __init__(self, cluster):
        self.child = subprocess.Popen([cluster.program("txsql"), "-C", cluster.endpoint, "-q"], text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      env=cluster.environment())
        self.child.stdin.write("\n".join(TRANSFER) + "\n")
        self.child.stdin.close()

    def outcome(self):
        text = self.child.stdout.read()
        return self.child.wait(120), text

    def kill(self):
        self.child.kill()
        self.child.wait()
        self.child.stdout.close()


def prepared(cluster):
    return cluster.postgres.prepared(), cluster.mariadb.prepared()


def branch(cluster, kind):
    """The one branch in doubt at an agent."""
    def in_doubt():
        return [one for one in cluster.ask_agent(kind, "branches").get("branches", []) if one["phase"] == "in-doubt"]

    found = poll(in_doubt, 30, f"the agent of {kind} knows that its branch is prepared")
    assert len(found) == 1, f"one branch is in doubt at {kind}: {found}"
    return found[0]


def await_no_branch(cluster, kind):
    """An agent answers an operator's order at once, and ends the branch afterwards."""
    poll(lambda: cluster.ask_agent(kind, "branches").get("branches") == [], 30,
         f"the agent of {kind} has ended its branch")


def resolve(cluster, kind, one, verdict, *options):
    code, out, err = cluster.txctl("--agent", cluster.agent_endpoint(kind), *options, "--rm", one["rm"],
                                   "--token", one["token"], "resolve", one["gtrid"], verdict)
    return code, out + err


def leave_in_doubt(cluster, where="send.before.PHASE2_COMMIT"):
    """The coordinator dies with its decision on record, before anybody heard of it; or elsewhere."""
    cluster.processes["txcoord"].stop()
    cluster.start_coordinator("--crash-at", where)
    cluster.wait_ready()
    application = Application(cluster)
    poll(lambda: not cluster.processes["txcoord"].running(), 30, f"the coordinator dies at {where}")
    assert prepared(cluster) == (1, 1), "both branches are prepared"
    return application


def settled(cluster):
    poll(lambda: prepared(cluster) == (0, 0), 30, "nothing is prepared any more")
    await_nothing_in_doubt(cluster)


@pytest.fixture(autouse=True)
def no_damage(cluster):
    """Each case acknowledges the damage of the earlier ones."""
    follow(cluster, cluster.txctl("damage")[1])


def repair(cluster, rm):
    """The list of lost commits also has those that an operator has rolled back by hand.  Later cases need it empty."""
    poll(lambda: cluster.txctl("--yes", "lost", rm, "repaired")[0] == 0, 30, f"nothing is lost in {rm} any more")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def test_what_resolve_refuses(cluster):
    application = leave_in_doubt(cluster)
    one = branch(cluster, "pg")
    code, said = resolve(cluster, "pg", one, "commit")
    assert code == 1 and "--yes" in said, f"nobody is asked without a terminal: {said}"
    code, said = resolve(cluster, "pg", one, "maybe", "--yes")
    assert code == 1 and "commit or rollback" in said, f"a verdict is commit or rollback: {said}"
    code, _, said = cluster.txctl("--agent", cluster.agent_endpoint("pg"), "--yes", "resolve", one["gtrid"], "commit")
    assert code == 1 and "--rm and --token" in said, f"the branch must be named: {said}"
    for verdict in ("commit", "rollback"):
        code, said = resolve(cluster, "pg", one, verdict, "--yes")
        assert code == 2 and "no ending is known" in said, f"without the coordinator, it needs --force: {said}"
    code, said = resolve(cluster, "pg", dict(one, token="1"), "commit", "--yes", "--force")
    assert code == 2 and "no such branch" in said, f"a branch that is not there: {said}"
    assert prepared(cluster) == (1, 1), "nothing happened"
    cluster.start_coordinator()
    assert application.outcome()[0] == 0, "it commits as decided"
    settled(cluster)


def test_heuristic_commit_as_decided(cluster):
    before = balances(cluster)
    application = leave_in_doubt(cluster)
    one = branch(cluster, "my")
    code, said = resolve(cluster, "my", one, "commit", "--yes", "--force")
    assert code == 0, f"resolve: {said}"
    poll(lambda: prepared(cluster) == (1, 0), 30, "the branch in MariaDB is committed")
    await_no_branch(cluster, "my")
    code, said = resolve(cluster, "my", one, "commit", "--yes", "--force")
    assert code == 2 and "no such branch" in said, f"it is in doubt no longer: {said}"
    cluster.start_coordinator()
    assert application.outcome()[0] == 0, "as decided is no damage"
    settled(cluster)
    assert balances(cluster) == (before[0] - 5, before[1] + 5), "moved once"


def test_heuristic_rollback_against_the_decision(cluster):
    before = balances(cluster)
    application = leave_in_doubt(cluster)
    one = branch(cluster, "pg")
    code, said = resolve(cluster, "pg", one, "rollback", "--yes", "--force")
    assert code == 0, f"resolve: {said}"
    poll(lambda: prepared(cluster) == (0, 1), 30, "the branch in PostgreSQL is rolled back")
    assert "by hand: rollback" in cluster.tail("agent_pg"), f"it is told in the agent's log: {cluster.tail('agent_pg')}"
    cluster.processes["agent_pg"].kill()  # the database still shows that the branch has no marker
    cluster.start_agent("pg")
    cluster.start_coordinator()
    code, said = application.outcome()
    assert code == 4 and "mixed" in said, f"the application is told mixed: {code} {said}"
    settled(cluster)
    assert balances(cluster) == (before[0], before[1] + 5), "torn, and known to be"
    code, said, _ = cluster.txctl("show", one["gtrid"])
    assert code == 0 and "outcome  mixed" in said and "XA_HEURRB" in said, f"show tells which branch: {said}"
    poll(lambda: one["gtrid"] in cluster.txctl("lost", "bank_pg")[1], 30, "lost names the transaction")
    assert cluster.rms()["bank_pg"]["needs_consent"], "the new agent cannot tell this from an outdated copy"
    code, _, said = cluster.txctl("--yes", "resolve", one["gtrid"])
    assert code == 3 and "cannot repair" in said, "resolve does not look like a repair"
    repair(cluster, "bank_pg")
    cluster.wait_ready()


def test_heuristic_commit_before_there_is_a_decision(cluster):
    """Its leader hears of it only when the transaction was rolled back and everybody else has forgotten it."""
    before = balances(cluster)
    application = leave_in_doubt(cluster, "append.before.COMMIT")
    application.kill()
    one = branch(cluster, "pg")
    code, said = resolve(cluster, "pg", one, "commit", "--yes", "--force")
    assert code == 0, f"resolve: {said}"
    poll(lambda: prepared(cluster) == (0, 1), 30, "the branch in PostgreSQL is committed")
    cluster.processes["agent_pg"].kill()
    cluster.start_coordinator()
    cluster.group.leader()
    poll(lambda: cluster.rms()["bank_my"]["up"], 30, "the other agent has registered")
    code, _, said = cluster.txctl("--yes", "resolve", one["gtrid"], "rollback")
    assert code == 2 and "bank_pg cannot be asked, and may have committed" in said, said
    code, _, said = cluster.txctl("--yes", "--force", "resolve", one["gtrid"], "rollback")
    assert code == 0, f"the transaction is rolled back: {said}"
    poll(lambda: prepared(cluster) == (0, 0), 30, "nothing is prepared any more")
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 3 and "agent_pg has been silent" in said, f"who was not heard of may have more: {code} {said}"
    cluster.start_agent("pg")
    poll(lambda: "XA_HEURCOM" in cluster.txctl("show", one["gtrid"])[1], 60, "its coordinator records what was done")
    assert balances(cluster) == (before[0] - 5, before[1]), "torn, and known to be"
    code, said, _ = cluster.txctl("show", one["gtrid"])
    assert code == 0 and "outcome  mixed" in said, f"show tells the outcome: {said}"
    cluster.wait_ready()


def test_a_rollback_tells_what_an_operator_did(cluster):
    def commit():
        code, said = resolve(cluster, "pg", branch(cluster, "pg"), "commit", "--yes", "--force")
        assert code == 0, f"resolve: {said}"
    commit_before_a_rollback(cluster, commit)


def awaited(cluster, transfer):
    """The databases for which the coordinator waits."""
    code, out, _ = cluster.txctl("--json", "show", transfer.gtrid)
    return code == 0 and [one["rm"] for one in json.loads(out)["transactions"][0]["branches"] if one["waits"]]


@pytest.mark.slow
def test_a_resolution_holds_for_a_database_that_is_away(cluster):
    """It is committed, and one database does not hear of it before an operator has answered for it."""
    for verdict, told in (("commit", 0), ("rollback", 4)):
        before = balances(cluster)
        cluster.processes["agent_my"].stop()
        cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
        cluster.wait_ready()
        transfer = Transfer(cluster, "2pc")
        poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent dies before it commits")
        cluster.mariadb.stop()
        poll(lambda: awaited(cluster, transfer) == ["bank_my"], 30,
             "PostgreSQL has acknowledged, so the answer is not for it")
        if verdict == "rollback":
            code, _, said = cluster.txctl("--yes", "resolve", transfer.gtrid, verdict)
            assert code == 2 and "--force" in said, f"not against the decision: {said}"
        code, _, said = cluster.txctl("--yes", "--force", "resolve", transfer.gtrid, verdict)
        assert code == 0, f"resolve: {said}"
        code, said = transfer.outcome()
        assert code == told, f"the application is told: {code} {said}"
        cluster.mariadb.start()
        cluster.start_agent("my")
        settled(cluster)
        after = before[0] - 5, before[1] + (5 if verdict == "commit" else 0)
        assert balances(cluster) == after, f"{verdict}, as it was told"
    repair(cluster, "bank_my")


def commit_before_a_rollback(cluster, commit):
    """A branch has voted yes and is committed by hand; then the other one cannot be prepared."""
    before = balances(cluster)
    cluster.processes["agent_my"].stop()
    cluster.start_agent("my", "--stop-at", "work.before.PREPARE")
    cluster.wait_ready()
    application = Application(cluster)
    poll(lambda: prepared(cluster) == (1, 0), 30, "the branch in PostgreSQL is prepared")
    commit()
    poll(lambda: prepared(cluster) == (0, 0), 30, "the branch in PostgreSQL is committed")
    cluster.processes["agent_my"].kill()
    cluster.start_agent("my")
    code, said = application.outcome()
    assert code == 4 and "mixed" in said, f"the application is told mixed, not rolled back: {code} {said}"
    assert balances(cluster) == (before[0] - 5, before[1]), "torn, and known to be"
    settled(cluster)
    cluster.wait_ready()


def test_a_rollback_tells_what_was_committed_in_the_database_itself(cluster):
    """Without txctl: only the branch's marker shows the commit."""
    def commit():
        branch(cluster, "pg")  # PostgreSQL calls a branch busy until its prepare has ended
        gid = cluster.postgres.psql("-c", "SELECT gid FROM pg_prepared_xacts")
        cluster.postgres.psql("-c", f"COMMIT PREPARED '{gid}'")
    commit_before_a_rollback(cluster, commit)


# --- branches that the coordinator knows nothing of -------------------------------------------------------------------


def force_rollback(cluster, text):
    """Follows the advice for a transaction whose ending txctl cannot know."""
    commands = COMMAND.findall(text)
    assert len(commands) == 1, f"one command is advised: {text}"
    code, said = paste(cluster, commands[0])
    assert code == 2 and "no ending is known" in said, said
    code, said = paste(cluster, COMMAND.findall(said)[0])
    assert code == 0, f"the rollback is forced: {said}"


def test_resolve_frees_an_open_transaction(cluster):
    before = balances(cluster)
    transfer = Transfer(cluster, "2pc", commit=False)
    code, said, _ = cluster.txctl("--yes", "resolve", transfer.gtrid, "rollback")
    assert code == 0 and said.count("is rolled back") >= 2, f"both branches are rolled back: {said}"
    for kind in KINDS:
        await_no_branch(cluster, kind)
    cluster.postgres.psql("-c", "SELECT id FROM acct WHERE id = 1 FOR UPDATE NOWAIT")
    cluster.mariadb.sql("SELECT id FROM acct WHERE id = 1 FOR UPDATE NOWAIT")
    transfer.commit()
    assert transfer.outcome()[0] != 0, "it cannot commit any more"
    assert balances(cluster) == before, "nothing moved"
    transfer = Transfer(cluster, "2pc", commit=False)
    code, said, _ = cluster.txctl("--agent", cluster.agent_endpoint("pg"), "--yes", "resolve", transfer.gtrid,
                                  "rollback")
    assert code == 0 and "is rolled back" in said, f"all its branches at one agent: {said}"
    transfer.commit()
    assert transfer.outcome()[0] != 0 and balances(cluster) == before, "so the other one is rolled back, too"


def test_in_doubt_names_what_only_an_agent_knows(cluster):
    """A branch of this cluster, from a session that its log never opened: as after a restore of an older copy."""
    cluster_id = cluster.ask_agent("pg", "status")["cluster"]
    gtrid = f"txc-{cluster_id}.ffffffff.1p"
    marker = f"INSERT INTO txcoord.branch SELECT rm, {0xffffffff}, 1, {0xa1}, 'p', 'committed' FROM txcoord.swept"
    poll(cluster.postgres.swept_slot, 30, "the row of the sweep has the key of the resource manager")
    cluster.postgres.psql("-c", "BEGIN", "-c", marker, "-c", "SET SESSION AUTHORIZATION txagent", "-c",
                          f"PREPARE TRANSACTION '{gtrid}:bank_pg.00000000000000a1'")
    poll(lambda: any(one["quarantined"] for one in cluster.ask_agent("pg", "branches")["branches"]), 30, "it waits")
    assert gtrid in cluster.txctl("in-doubt")[1], "in-doubt names the branch at once"
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 3 and "an operator" in said, f"and what it waits for: {code} {said}"
    listed = json.loads(cluster.txctl("--json", "in-doubt")[1])
    assert [one["gtrid"] for one in listed["branches"]] == [gtrid] and listed["silent"] == [], f"as JSON, too: {listed}"
    force_rollback(cluster, said)
    settled(cluster)


def test_in_doubt_names_agents_that_do_not_answer(cluster):
    cluster.processes["agent_my"].signal(signal.SIGSTOP)
    poll(lambda: is_stopped(cluster.processes["agent_my"].pid), 30, "the agent has stopped")
    code, said, _ = cluster.txctl("in-doubt")
    cluster.processes["agent_my"].signal(signal.SIGCONT)
    assert code == 3 and "agent_my does not answer" in said, f"nobody says that nothing is in doubt: {code} {said}"
    assert "agent forget agent_my" in said, f"and what to do is told: {said}"
    settled(cluster)


def test_in_doubt_tells_why_a_branch_cannot_end(cluster):
    application = leave_in_doubt(cluster)
    cluster.mariadb.sql("SET GLOBAL read_only = 1")
    cluster.start_coordinator()
    reason = "the resource manager, for .*the server is read-only: .*run SET GLOBAL read_only=0"
    poll(lambda: re.search(reason, cluster.txctl("in-doubt")[1]), 30, "in-doubt gives the reason")
    cluster.mariadb.sql("SET GLOBAL read_only = 0")
    assert application.outcome()[0] == 0, "it commits"
    settled(cluster)
    cluster.wait_ready()


def test_in_doubt_names_databases_that_are_not_reached(cluster):
    """A branch is prepared, and an agent that was started anew may not log in: it has never heard of it."""
    application = leave_in_doubt(cluster, "append.before.COMMIT")
    application.kill()
    cluster.processes["agent_pg"].kill()
    cluster.postgres.psql("-c", "ALTER ROLE txagent_recovery NOLOGIN")
    cluster.start_agent("pg")
    cluster.start_coordinator()
    reason = "bank_pg is not served by agent_pg.*not permitted to log in"
    poll(lambda: re.search(reason, cluster.txctl("in-doubt")[1]), 30, "in-doubt names the database and the reason")
    assert cluster.txctl("in-doubt")[0] == 3, "its exit status says so, too"
    cluster.postgres.psql("-c", "ALTER ROLE txagent_recovery LOGIN")
    code, _, said = cluster.txctl("--yes", "--force", "resolve", branch(cluster, "my")["gtrid"], "rollback")
    assert code == 0, f"resolve: {said}"
    settled(cluster)
    cluster.wait_ready()


def test_in_doubt_names_branches_of_another_cluster(cluster):
    """Such branches remain if txcoord is installed anew while they are prepared."""
    gtrid = "txc-00000000deadbeef.7.1p"
    cluster.postgres.psql("-c", "SET SESSION AUTHORIZATION txagent", "-c", "BEGIN", "-c",
                          "UPDATE acct SET bal = bal WHERE id = 2",
                          "-c", f"PREPARE TRANSACTION '{gtrid}:old_name.00000000000000a1'")
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 3 and gtrid in said and "another cluster" in said, \
        f"in-doubt names the branch at once: {code} {said}"
    poll(lambda: "bank_pg: it has 1 prepared branches of another cluster" in cluster.txctl("status", "-v")[1], 30,
         "status tells it, too")
    force_rollback(cluster, said)
    settled(cluster)


def test_an_idle_agent_tells_ages_as_of_the_question(cluster):
    """An agent that tells too small an age takes an old search for a new one, and in-doubt misses a branch."""
    application = leave_in_doubt(cluster)
    first_ms = branch(cluster, "pg")["age_ms"]
    answered = time.monotonic()
    for _ in range(20):
        asked = time.monotonic()
        grown_ms = branch(cluster, "pg")["age_ms"] - first_ms
        assert grown_ms + 2 >= (asked - answered) * 1000, "the age grows with the time between two questions"
    cluster.start_coordinator()
    application.outcome()
    settled(cluster)


def test_a_standby_agent_puts_nothing_in_doubt(cluster):
    """A standby agent does not search the database.  This is no reason for an alarm, and neither is its death."""
    cluster.sections["spare"] = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.start_agent("spare")
    poll(lambda: "bank_pg has the standby agent agent_spare" in cluster.txctl("status", "-v")[1], 30,
         "status names the standby")
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 0, f"nothing is in doubt: {said}"
    code, said, _ = cluster.txctl("lost", "bank_pg")
    assert code == 0, f"lost asks the agent that serves the database: {said}"
    code, said, _ = cluster.txctl("--agent", cluster.agent_endpoint("spare"), "lost", "bank_pg")
    assert code == 3 and "does not serve" in said, f"the standby does not claim that nothing is lost: {code} {said}"
    cluster.processes.pop("agent_spare").kill()
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 0, f"nothing is in doubt without the standby: {said}"
    poll(lambda: "agent_spare: it serves no database" in cluster.txctl("status", "-v")[1], 30,
         "status misses the standby")
    poll(lambda: cluster.txctl("--yes", "agent", "forget", "agent_spare")[0] == 0, 30, "the standby is forgotten")


# --- restores ---------------------------------------------------------------------------------------------------------


def test_lost_names_what_a_restored_database_lacks_until_it_is_repaired(cluster):
    server, backup = cluster.postgres, cluster.path("pg.backup")
    server.stop()
    subprocess.run(["cp", "-a", server.data, backup], check=True)
    server.start()
    poll(lambda: cluster.txctl("lost", "bank_pg")[0] == 0, 30, "the agent serves the database again")
    transfer = Transfer(cluster, "2pc")
    assert transfer.outcome()[0] == 0, "a transfer"
    server.stop()
    shutil.rmtree(server.data)
    os.rename(backup, server.data)
    server.start()
    poll(lambda: transfer.gtrid in cluster.txctl("lost", "bank_pg")[1], 30, "lost names the transfer")
    code, said, _ = cluster.txctl("lost", "bank_pg")
    assert code == 3 and "1 committed transaction is lost" in said and "may be" not in said, \
        f"and nothing else: {code} {said}"
    assert "perhaps" not in said, f"and has no doubt about it: {said}"
    poll(lambda: "bank_pg: it lacks or may lack 1 committed" in cluster.txctl("status", "-v")[1], 30, "status knows it")
    assert "are still committed" in said and "no transaction is mixed" not in said, said
    assert cluster.txctl("lost", "bank_my")[0] == 0, "the other database lacks nothing"
    code, _, said = cluster.txctl("lost", "bank_pg", "repaired")
    assert code == 1 and "--yes" in said, f"repaired asks first: {said}"
    assert "(entries: 1)" in said, \
        f"and tells how many it would delete, since more can be lost meanwhile: {said}"
    code, said, err = cluster.txctl("--yes", "lost", "bank_pg", "repaired")
    assert code == 0 and cluster.postgres.markers("lost") == 0, f"repaired empties the list: {said + err}"
    assert "deleted 1 entry from the list of bank_pg" in said, f"and says how many entries it has deleted: {said}"


def rejects(cluster):
    return [rm["rm_state"] for rm in cluster.rms().values()] == ["rejected"] * len(KINDS)


def restore_an_old_log(cluster):
    """A backup, more transactions, one of them decided and not told; then the backup comes back."""
    log, backup = cluster.path("log"), cluster.path("backup")
    cluster.processes["txcoord"].stop()
    shutil.copytree(log, backup)
    cluster.start_coordinator()
    cluster.wait_ready()
    assert cluster.txsql(*TRANSFER)[0] == 0, "a transfer"
    poll(lambda: cluster.postgres.markers("committed") + cluster.mariadb.markers("committed") == 0, 60,
         "the transfer is swept")
    application = leave_in_doubt(cluster)
    application.kill()
    shutil.rmtree(log)
    os.rename(backup, log)
    cluster.start_coordinator()
    poll(lambda: rejects(cluster), 60, "both databases reject the old log")


def test_an_old_log_is_rejected_until_it_is_accepted(cluster):
    before = balances(cluster)
    restore_an_old_log(cluster)
    code, _, said = cluster.txsql(*TRANSFER)
    assert code != 0 and "TXC_ELOGLOSS" in said, f"nothing new runs: {code} {said}"
    daemons = "txcoord", "agent_pg", "agent_my"
    for name in daemons:  # the databases remember
        cluster.processes[name].kill()
    for name in daemons:
        cluster.restart(name)
    poll(lambda: rejects(cluster), 60, "both databases still reject it")
    listed = json.loads(cluster.txctl("--json", "in-doubt", "--older", "1h")[1])
    assert sorted(one["rm"] for one in listed["branches"]) == sorted(KINDS.values()), \
        f"in-doubt names both branches at once: {listed}"
    assert cluster.txctl("status", "-v")[1].count("| log rejected") == 2, \
        f"status says why: {cluster.txctl('status', '-v')[1]}"
    poll(lambda: "txctl status" in cluster.tail("agent_pg", 100), 30, "the agent's log says what to do")
    code, _, said = cluster.txctl("accept-log")
    assert code == 1 and "--yes" in said, f"accept-log asks first: {said}"
    assert prepared(cluster) == (1, 1), "what was decided is not undone"
    for kind in KINDS:  # the operator knows better than the old log
        code, said = resolve(cluster, kind, branch(cluster, kind), "commit", "--yes", "--force")
        assert code == 0, f"resolve at {kind}: {said}"
    poll(lambda: prepared(cluster) == (0, 0), 30, "both are committed")
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 3 and "accept-log" in said, f"in-doubt tells that the log is still rejected: {said}"
    code, _, said = cluster.txctl("--yes", "accept-log")
    assert code == 0, f"accept-log: {said}"
    cluster.wait_ready()
    assert cluster.txsql(*TRANSFER)[0] == 0, "transfers run again"
    settled(cluster)
    after = balances(cluster)
    assert before[0] - after[0] == after[1] - before[1] > 0, f"no transaction is mixed: {before} {after}"


# --- the agent under a service manager --------------------------------------------------------------------------------


class Manager:
    """The socket of a service manager."""

    def __init__(self, path):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(path)
        self.socket.settimeout(30)

    def expect(self, text):
        seen = []
        end = time.monotonic() + 30  # other notices may go on for ever
        while time.monotonic() < end:
            try:
                notice = self.socket.recv(4096).decode()
            except TimeoutError:
                break
            if text in notice:
                return notice
            seen.append(notice)
        raise Failure(f"no '{text}' but {seen}")


def test_the_agent_tells_its_manager_and_reads_its_file_again(cluster):
    cluster.processes["agent_pg"].stop()
    manager = Manager(cluster.path("notify"))
    cluster.extra_environment = {"NOTIFY_SOCKET": cluster.path("notify"), "WATCHDOG_USEC": "2000000"}
    cluster.start_agent("pg")
    agent = cluster.processes["agent_pg"]
    manager.expect("READY=1")
    manager.expect("STATUS=serving 1 of 1")
    manager.expect("WATCHDOG=1")

    good = cluster.agent_config("pg")
    cluster.write("agent_pg.cfg", good + "report\n    level = debug\n")
    agent.signal(signal.SIGHUP)
    assert "MONOTONIC_USEC=" in manager.expect("RELOADING=1"), "the time of the reload is told"
    manager.expect("READY=1")
    assert "report/level: new value active" in cluster.tail("agent_pg", 10000), \
        f"a key that can change: {cluster.tail('agent_pg')}"

    cluster.write("agent_pg.cfg", good.replace("lock_timeout = 5s", "lock_timeout = 6s"))
    agent.signal(signal.SIGHUP)
    manager.expect("RELOADING=1")
    manager.expect("READY=1")
    assert "the new value needs a restart" in cluster.tail("agent_pg", 10000), \
        f"a key that cannot: {cluster.tail('agent_pg')}"

    cluster.write("agent_pg.cfg", good + "nonsense\n    x = 1\n")
    agent.signal(signal.SIGHUP)
    manager.expect("RELOADING=1")
    manager.expect("READY=1")
    said = cluster.tail("agent_pg", 100)
    assert "was not changed" in said and "nonsense" in said, f"a wrong file: {said}"
    cluster.wait_ready()
    assert cluster.txsql(*TRANSFER)[0] == 0, "it goes on"
    agent.child.send_signal(signal.SIGTERM)
    manager.expect("STOPPING=1")
    assert agent.child.wait(30) == 0, "it ends"
    cluster.extra_environment = {}
    cluster.start_agent("pg")
    cluster.wait_ready()
