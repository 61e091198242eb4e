# SPDX-License-Identifier: Apache-2.0
"""Trouble on real databases: health objects, the trouble stays where it is, and the printed advice repairs it.

Each case has an installation of its own.
"""
import contextlib
import json
import re

import pytest

import txcoord
from address import Address
from advice import COMMAND, await_problem, follow, follow_until_healthy, paste
from cases import slow_except
from cluster import Cluster, balances, poll
from copies import Copy, Template, parts_of
from databases import procedures_of, twin
from transfer import Transfer, start_program

START = (1000, 1000)
MOVED = (995, 1005)
SETTINGS = {"lease": "3s", "connections": 8}


@pytest.fixture(scope="module")
def template():
    with Template() as template:
        yield template


@pytest.fixture
def install(template):
    """Returns a function that makes an installation, whose databases run, and whose daemons do not."""
    with contextlib.ExitStack() as stack:
        def make(**options):
            cluster = stack.enter_context(Cluster(**{"settings": SETTINGS} | options))
            template.give(cluster)
            cluster.postgres.start()
            cluster.mariadb.start()
            return cluster
        yield make


@pytest.fixture
def cluster(install):
    cluster = install()
    cluster.start_daemons()
    return cluster


def section(cluster, kind):
    return cluster.agent_config(kind).split("\nrm\n")[1]


def transfer(cluster, account=3):
    """Returns True if a transfer commits."""
    return cluster.txsql("\\begin 10s", f"@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = {account};",
                         f"@bank_my UPDATE acct SET bal = bal + 5 WHERE id = {account};", "\\commit")[0] == 0


def prepared(cluster):
    return cluster.postgres.prepared(), cluster.mariadb.prepared()


def end_in_postgres(cluster, verb):
    cluster.postgres.psql("-c", f"{verb} PREPARED '{cluster.postgres.rows('SELECT gid FROM pg_prepared_xacts')[0][0]}'")


def end_in_mariadb(cluster, verb):
    """Only the session that has prepared a branch can end it, so the agent is killed first."""
    cluster.processes["agent_my"].kill()
    poll(lambda: not cluster.mariadb.rows("SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'txagent'"), 30,
         "the agent's sessions have ended")
    xid = cluster.mariadb.rows("XA RECOVER FORMAT='SQL'")[0][-1]
    cluster.mariadb.sql(f"XA {verb} {xid}")
    cluster.start_agent("my")


def findings(cluster, command="status"):
    report = json.loads(cluster.txctl("--json", command)[1])
    return {(one["subject"], one["check"]) for one in report.get("findings", report.get("checks"))
            if one["result"] == "failed"}


def every_tool_objects(cluster):
    assert COMMAND.search(cluster.txctl("in-doubt")[1]), "txctl in-doubt says what to do"
    for command in ("status", "doctor"):
        code, out, err = cluster.txctl(command)
        assert code == 3, f"txctl {command} objects: {out + err}"
    assert findings(cluster) <= findings(cluster, "doctor"), "doctor has the findings of status"


# --- takeover


@pytest.mark.slow
def test_a_standby_takes_over_from_an_agent_that_reaches_no_coordinator(install, monkeypatch):
    cluster = install(agents=("a", "b"))
    cluster.sections |= dict.fromkeys("ab", section(cluster, "both"))
    cluster.group.start_all()
    with contextlib.closing(Address(cluster.path("cable"), cluster.endpoint.removeprefix("ipc://"))):
        with monkeypatch.context() as patch:
            patch.setattr(cluster.group, "coordinator_lines",
                          lambda: f'    coordinator = "ipc://{cluster.path("cable")}"')
            cluster.start_agent("a")
        cluster.wait_ready()
        cluster.start_agent("b")
        poll(lambda: all(rm.get("standby") for rm in cluster.rms().values()), 30, "the second agent stands by")
    poll(lambda: {rm["agent"] for rm in cluster.rms().values()} == {"agent_b"}, 40, "the standby serves both databases")
    poll(lambda: transfer(cluster), 30, "a transfer commits")

    await_problem(cluster, "agent agent_a: it serves no database, and is unreachable")
    assert "agent forget agent_a" in follow_until_healthy(cluster)


# --- the wrong database


def second_postgres(cluster):
    """Returns a running copy of PostgreSQL."""
    cluster.postgres.stop()
    other = twin(cluster.postgres, cluster.path("pg2"))
    cluster.others.append(other)
    cluster.postgres.start()
    other.start()
    return other


@pytest.mark.slow
def test_consent_counts_after_the_lock_has_passed_to_another_agent(install):
    cluster = install()
    cluster.sections["spare"] = section(cluster, "pg")
    cluster.start_daemons()
    cluster.start_agent("spare")
    cluster.postgres.rows("UPDATE txcoord.identity SET database = database # 1")
    cluster.postgres.stop()
    cluster.postgres.start()

    def waiting_agent():
        """Returns an agent that has reached the new database, and whose lock another agent has taken since."""
        rm = cluster.rms()["bank_pg"]
        agents = {one["agent"] for one in (rm, *rm.get("standby", ())) if one.get("needs_consent")}
        if len(agents) < 2:
            return None
        return next((f"agent_{kind}" for kind in ("pg", "spare")
                     if "another agent" in str(cluster.ask_agent(kind, "status"))), None)

    named = poll(waiting_agent, 120, "the lock moves")
    code, out, err = cluster.txctl("accept-database", "bank_pg", named, "--yes")
    assert code == 0, out + err
    poll(lambda: transfer(cluster), 30, "a transfer commits")


@pytest.mark.slow
def test_a_second_writable_copy_is_served_only_with_consent(install):
    cluster = install()
    other = second_postgres(cluster)
    cluster.sections["spare"] = section(cluster, "pg").replace(cluster.postgres.folder, other.folder)
    cluster.start_daemons()
    cluster.start_agent("spare")
    await_problem(cluster, "bank_pg had two writable copies")
    recorded = json.loads(cluster.txctl("--json", "damage")[1])["damage"][0]["number"]
    poll(lambda: cluster.postgres.swept_slot() >= recorded, 30, "the next sweep has marked the original")

    cluster.processes["agent_pg"].kill()
    await_problem(cluster, "bank_pg: .*unreachable")
    assert not transfer(cluster), "the copy does not take the place of the original"
    cluster.start_agent("pg")
    cluster.wait_ready()
    assert all(transfer(cluster) for _ in range(20))
    assert balances(cluster, 3) == (900, 1100), "all commits are in the original"

    # The original is lost, and the operator chooses the copy.
    cluster.processes["agent_pg"].kill()
    cluster.postgres.kill()
    cluster.postgres = other
    follow(cluster, await_problem(cluster, "bank_pg: agent agent_spare .* another database or copy"))
    await_problem(cluster, "bank_pg: it lacks or may lack 20 committed transactions")
    await_problem(cluster, "agent agent_pg: it serves no database")
    follow_until_healthy(cluster)
    assert transfer(cluster)


def test_an_unrelated_database_under_the_old_name_needs_consent(cluster):
    cluster.postgres.psql("-c", "CREATE DATABASE other OWNER txagent", database="postgres")
    cluster.postgres.install("other")
    cluster.start_agent("pg", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    decided = Transfer(cluster, "2pc")
    poll(lambda: not cluster.processes["agent_pg"].running(), 30, "the agent dies before it commits")
    right = section(cluster, "pg")
    cluster.sections["pg"] = right.replace("dbname=bank", "dbname=other")
    cluster.start_agent("pg")
    await_problem(cluster, "bank_pg: agent agent_pg .* another database")

    cluster.sections["pg"] = right
    cluster.start_agent("pg")
    code, said = decided.outcome()
    assert code == 0, f"the commit is not called mixed: {said}"
    poll(lambda: balances(cluster) == MOVED and cluster.txctl("status")[0] == 0, 30,
         "it is whole, and the cluster is healthy")

    cluster.sections["pg"] = right.replace("dbname=bank", "dbname=other")
    cluster.start_agent("pg")
    follow(cluster, await_problem(cluster, "bank_pg: agent agent_pg .* another database"))
    follow_until_healthy(cluster)
    assert "other" in cluster.txsql("@bank_pg SELECT current_database();")[1]


# --- one trouble does not stop the rest


def lose_third_database_program_and_leader(cluster):
    program = start_program(cluster)
    cluster.processes["agent_mem_a"].kill()
    leader = cluster.group.leader()
    cluster.group.kill(leader)
    program.kill()
    cluster.group.start(leader)


@pytest.mark.slow
def test_replicas_vouch_for_the_log_while_an_unused_database_is_down(install):
    cluster = install(agents=("pg", "my", "mem_a"), replicas=3)
    cluster.start_daemons()
    poll(lambda: cluster.group.status(cluster.group.leader()).get("witnesses", 3) == 3, 30,
         "all replicas are witnesses")
    lose_third_database_program_and_leader(cluster)
    poll(lambda: prepared(cluster) == (0, 0), 30, "the dead program's branches are rolled back")
    with txcoord.Client(cluster.endpoint) as client, client.snapshot("bank_pg", "bank_my", wait=20) as snapshot:
        assert snapshot.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2")[0][0] == 1000


@pytest.mark.slow
def test_a_lone_coordinator_names_the_database_that_it_waits_for(install):
    cluster = install(agents=("pg", "my", "mem_a"))
    cluster.start_daemons()
    lose_third_database_program_and_leader(cluster)
    await_problem(cluster, "have not accepted the leader's log yet: mem_a;")
    poll(lambda: transfer(cluster), 30, "new transactions commit")
    await_problem(cluster, "bank_pg: 1 of its branches do not end")
    assert prepared(cluster) == (1, 1)
    follow(cluster, await_problem(cluster, "agent agent_mem_a: it has not been heard"))
    poll(lambda: prepared(cluster) == (0, 0) and cluster.txctl("status")[0] == 0, 30, "the branches end")
    assert balances(cluster, 2) == START


def test_a_commit_by_hand_does_not_stop_its_database(cluster):
    program = start_program(cluster)
    cluster.processes["txcoord"].kill()
    program.kill()
    end_in_postgres(cluster, "COMMIT")
    cluster.start_coordinator()
    await_problem(cluster, f"bank_pg has committed {program.gtrid}, which the log lacks")
    assert transfer(cluster), "the database still takes part in transactions"

    code, _, said = cluster.txctl("--yes", "resolve", program.gtrid, "rollback")
    assert code == 2 and "only a commit keeps the branches together" in said, said
    assert prepared(cluster) == (0, 1)
    follow_until_healthy(cluster)
    assert balances(cluster, 2) == MOVED


# --- advice


def test_a_program_is_not_told_rolled_back_after_both_branches_were_committed_by_hand(cluster):
    cluster.start_coordinator("--crash-at", "append.before.COMMIT")
    cluster.wait_ready()
    waiting = Transfer(cluster, "2pc")
    poll(lambda: not cluster.processes["txcoord"].running(), 30, "the coordinator dies before it has decided")
    end_in_postgres(cluster, "COMMIT")
    end_in_mariadb(cluster, "COMMIT")
    cluster.start_coordinator()
    checked = ("accepted", "questioned", "rejected")
    poll(lambda: [rm["rm_state"] in checked and bool(rm["endpoint"]) for rm in cluster.rms().values()] == [True, True],
         30, "both databases have checked the log")
    follow_until_healthy(cluster)
    said = waiting.outcome()[1]
    assert balances(cluster) == MOVED
    assert "rolled back" not in said.lower().replace("_", " "), said
    with txcoord.Client(cluster.endpoint) as client:
        assert client.outcome(waiting.gtrid) != txcoord.Code.ROLLED_BACK


@pytest.mark.parametrize("mode, crash_at", [
    ("2pc", "append.before.COMMIT"), pytest.param("3pc", "send.before.PRE_DECIDE", marks=pytest.mark.slow)])
def test_opposite_endings_by_hand_are_told_mixed_to_the_program_that_waits(cluster, mode, crash_at):
    cluster.start_coordinator("--crash-at", crash_at)
    cluster.wait_ready()
    waiting = Transfer(cluster, mode)
    poll(lambda: not cluster.processes["txcoord"].running(), 30, "the coordinator dies before it has decided")
    cluster.processes["agent_pg"].kill()  # The participants of a three-phase commit would end the branches.
    end_in_postgres(cluster, "COMMIT")
    end_in_mariadb(cluster, "ROLLBACK")
    cluster.start_agent("pg")
    cluster.start_coordinator()
    code, said = waiting.outcome()
    assert code != 0 and "mixed" in said.lower() and "bank_pg has committed its branch" in said, said
    await_problem(cluster, waiting.gtrid)
    assert "acknowledge" in follow_until_healthy(cluster)


@pytest.mark.slow
def test_a_three_phase_commit_that_was_torn_by_hand_ends_with_a_true_report(cluster):
    cluster.start_coordinator("--crash-at", "send.before.PRE_DECIDE")
    cluster.wait_ready()
    waiting = Transfer(cluster, "3pc")
    poll(lambda: not cluster.processes["txcoord"].running(), 30, "the coordinator dies after the votes")
    waiting.kill()
    end_in_postgres(cluster, "COMMIT")
    poll(lambda: prepared(cluster) == (0, 0), 30, "the participants abort")
    cluster.start_coordinator()
    await_problem(cluster, waiting.gtrid)
    assert "acknowledge" in follow_until_healthy(cluster)


def test_no_commit_is_advised_while_a_database_may_hide_a_prepared_branch(cluster):
    program = start_program(cluster)
    for victim in (cluster.processes["txcoord"], program, cluster.processes["agent_my"]):
        victim.kill()
    end_in_postgres(cluster, "COMMIT")
    cluster.start_coordinator()
    code, said = paste(cluster, COMMAND.search(await_problem(cluster, "bank_pg has committed"))[0])
    assert code == 2 and "bank_my cannot be asked" in said, said
    cluster.start_agent("my")
    poll(lambda: cluster.txctl("--yes", "resolve", program.gtrid)[0] == 0, 30, "the transaction is resolved")
    poll(lambda: balances(cluster, 2) == MOVED, 30, "it is whole")


@pytest.mark.slow
def test_one_branch_of_an_undecided_transaction_needs_force(cluster):
    program = start_program(cluster)
    code, _, said = cluster.txctl("--agent", cluster.agent_endpoint("pg"), "--yes", "resolve", program.gtrid,
                                  "rollback")
    assert code == 2 and "not decided yet" in said and prepared(cluster) == (1, 1), said
    assert cluster.txctl("--yes", "resolve", program.gtrid)[0] == 0
    poll(lambda: prepared(cluster) == (0, 0), 30, "both branches are rolled back")


def test_no_rollback_is_advised_after_the_last_resource_was_asked(install):
    cluster = install(settings=SETTINGS | {"last_resource": True})
    cluster.start_daemons()
    cluster.start_agent("pg", "--crash-at", "work.after.PREPARE")
    cluster.wait_ready()
    waiting = Transfer(cluster, "2pc")
    poll(lambda: not cluster.processes["agent_pg"].running(), 30, "the agent dies after its commit")
    code, _, said = cluster.txctl("--yes", "resolve", waiting.gtrid)
    assert code == 2 and "last resource" in said, said
    cluster.start_agent("pg")
    assert waiting.outcome()[0] == 0 and balances(cluster) == MOVED


# --- damage


def test_a_mixed_outcome_is_shown_until_it_is_acknowledged(cluster):
    program = start_program(cluster)
    end_in_postgres(cluster, "COMMIT")
    program.kill()
    poll(lambda: prepared(cluster) == (0, 0), 30, "the other branch is rolled back")
    assert balances(cluster, 2) == (995, 1000)
    await_problem(cluster, program.gtrid)
    cluster.start_coordinator()
    cluster.wait_ready()
    every_tool_objects(cluster)
    said = follow_until_healthy(cluster)
    assert re.search(f"{program.gtrid} is mixed.*bank_pg", said), said


@pytest.mark.slow
def test_an_accepted_log_is_damage_with_a_span_of_time(cluster):
    parts = parts_of(cluster)
    copy = Copy([parts["postgres"], parts["replica_1"]], cluster.path("snapshot"))
    assert all(transfer(cluster) for _ in range(20))
    poll(lambda: cluster.mariadb.markers("committed") == 0, 30, "the markers are swept")
    copy.put_back()
    follow(cluster, await_problem(cluster, "bank_my: .*older copy"))
    cluster.wait_ready()
    assert balances(cluster, 3) == (1000, 1100), "20 transfers are torn"

    every_tool_objects(cluster)
    await_problem(cluster, r"older copy of the log.* from \d{4}-.* to \d{4}-.* bank_pg")
    code, out, _ = cluster.txctl("lost", "bank_pg")
    assert code == 3 and "0 committed" not in out, out
    follow_until_healthy(cluster)
    assert transfer(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("table", ["branch", "swept"])
@pytest.mark.parametrize("kind", ["pg", "my"])
def test_a_dropped_table_makes_no_commit_certainly_lost(cluster, kind, table):
    server, prefix = (cluster.postgres, "txcoord.") if kind == "pg" else (cluster.mariadb, "txcoord_")
    assert transfer(cluster)
    poll(lambda: server.markers("committed") == 0, 30, "the first marker is swept")
    assert transfer(cluster)
    cluster.processes[f"agent_{kind}"].kill()
    server.rows(f"DROP TABLE {prefix}{table}")
    server.install()
    cluster.start_agent(kind)
    follow(cluster, await_problem(cluster, f"bank_{kind}: .*another database", seconds=20))
    cluster.wait_ready()
    assert json.loads(cluster.txctl("--json", "lost", f"bank_{kind}")[1])["n_lost"] == 0
    assert "is mixed" not in follow_until_healthy(cluster)
    assert balances(cluster, 3) == (990, 1010)


@pytest.mark.slow
def test_a_branch_under_a_forgotten_name_is_found_and_ended(cluster):
    program = start_program(cluster)
    cluster.processes["agent_pg"].kill()
    program.kill()
    cluster.sections["pg"] = section(cluster, "pg").replace("bank_pg", "renamed")
    cluster.start_agent("pg")
    poll(lambda: cluster.rms().get("renamed", {}).get("up"), 30, "the new name is served")
    follow(cluster, await_problem(cluster, "bank_pg: .*has not registered"))
    poll(lambda: "bank_pg" not in cluster.rms() and prepared(cluster) == (1, 0), 30, "the old name is forgotten")
    await_problem(cluster, "renamed: it has prepared branches under the name bank_pg")
    every_tool_objects(cluster)
    follow_until_healthy(cluster)
    assert prepared(cluster) == (0, 0) and balances(cluster, 2) == START


@pytest.mark.parametrize("rm", slow_except(["bank_pg", "bank_my"], "bank_pg"))
def test_a_lost_grant_is_unhealthy(cluster, rm):
    if rm == "bank_pg":
        server = cluster.postgres
        server.psql("-c", "REVOKE EXECUTE ON FUNCTION txcoord.mark_executed FROM PUBLIC")
    else:
        server = cluster.mariadb
        server.sql(f"REVOKE EXECUTE ON {procedures_of('bank')}.* FROM txagent@localhost;"
                   f"REVOKE EXECUTE ON PROCEDURE {procedures_of('bank')}.txcoord_mark FROM txagent@localhost")
        server.end_sessions("USER = 'txagent'")
    with txcoord.Client(cluster.endpoint) as client, pytest.raises(txcoord.RolledBack), client.begin() as tx:
        for bank in ("bank_pg", "bank_my"):  # The session of txsql would not call mark_executed.
            tx.execute(bank, "UPDATE acct SET bal = bal + 1 WHERE id = 3")
    await_problem(cluster, f"{rm}: .*txctl setup", seconds=10)
    server.install()
    poll(lambda: cluster.txctl("status")[0] == 0 and transfer(cluster), 30, "the cluster is healthy, and commits")


@pytest.mark.slow
def test_postgresql_without_room_for_a_prepare_is_unhealthy(cluster):
    room = int(cluster.postgres.psql("-c", "SHOW max_prepared_transactions"))
    cluster.postgres.psql(*(word for n in range(room) for word in ("-c", f"BEGIN; PREPARE TRANSACTION 'other{n}'")))
    assert not transfer(cluster)
    await_problem(cluster, "bank_pg: .*max_prepared_transactions")
    cluster.postgres.psql("-c", "ROLLBACK PREPARED 'other0'")
    poll(lambda: cluster.txctl("status")[0] == 0 and transfer(cluster), 30, "the cluster is healthy, and commits")


def test_rows_that_cannot_be_written_are_unhealthy(cluster):
    cluster.mariadb.sql("CREATE TRIGGER refuse BEFORE INSERT ON txcoord_participant FOR EACH ROW SIGNAL "
                        "SQLSTATE '45000'")
    assert Transfer(cluster, "3pc").outcome()[0] != 0
    await_problem(cluster, "bank_my: .*cannot use the table of three-phase commits", seconds=10)
    cluster.mariadb.sql("DROP TRIGGER refuse")
    poll(lambda: Transfer(cluster, "3pc").outcome()[0] == 0 and cluster.txctl("status")[0] == 0, 30,
         "it is healthy again")


# --- the remaining remedies


@pytest.mark.slow
def test_a_replica_that_is_gone_is_removed(install):
    cluster = install(replicas=3)
    cluster.start_daemons()
    gone = cluster.group.followers()[0]
    cluster.group.kill(gone)
    await_problem(cluster, f"replica {gone}: it does not answer")
    assert f"member remove {gone}" in follow_until_healthy(cluster)
    assert transfer(cluster)


@pytest.mark.slow
def test_the_branches_of_a_cluster_that_is_gone_need_force(cluster):
    program = start_program(cluster)
    for name in ("txcoord", "agent_pg", "agent_my"):
        cluster.processes[name].kill()
    program.kill()
    cluster.group.lose_log(1)
    cluster.group.formatted.clear()
    cluster.start_daemons()
    problem = await_problem(cluster, "prepared branches of another cluster")
    said = follow(cluster, problem)
    assert "no ending is known" in said and prepared(cluster) == (1, 1), said
    assert paste(cluster, next(one for one in COMMAND.findall(said) if "rollback --force" in one))[0] == 0
    poll(lambda: prepared(cluster) == (0, 0) and cluster.txctl("status")[0] == 0, 30, "the branches end")
    assert balances(cluster, 2) == START
