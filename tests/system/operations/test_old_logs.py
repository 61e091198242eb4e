#!/usr/bin/env python3
"""A coordinator comes back with an older copy of its log, an agent with an older copy of its journal: on real databases.

usage: tests/system/operations/test_old_logs.py [PATTERN]   from the build folder
"""
import os
import re
import shutil
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cases import balances, check, run  # noqa: E402
from cluster import Cluster, Failure, poll  # noqa: E402

KINDS = ("pg", "my")
LEASE = 6  # seconds; a session must outlive the copying of the log, for which the coordinator is stopped
BEYOND_LEASE = LEASE + 3
STATEMENTS = ("@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;", "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;")
# Another row: the first one may be locked by a branch in doubt.
TRANSFER = ("\\begin 60s", *(line.replace("id = 1", "id = 2") for line in STATEMENTS), "\\commit")


class Application:
    """A transfer in a process of its own that commits when it is told to."""

    def __init__(self, cluster, begin="\\begin 60s"):
        self.child = subprocess.Popen([cluster.program("txsql"), "-C", cluster.endpoint, "-q"], text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      env=cluster.environment())
        self.say(begin, *STATEMENTS)
        for kind in KINDS:
            poll(lambda kind=kind: states(cluster, kind) == ["active"], 30, f"a branch is open at {kind}")

    def say(self, *lines):
        self.child.stdin.write("\n".join(lines) + "\n")
        self.child.stdin.flush()

    def kill(self):
        self.child.kill()
        self.child.communicate()


def states(cluster, kind):
    return [one["state"] for one in cluster.ask_agent(kind, "branches").get("branches", [])
            if one["state"] in ("active", "prepared")]


def prepared(cluster):
    return cluster.postgres.prepared(), cluster.mariadb.prepared()


def standing(cluster, kind):
    return cluster.rms().get(f"bank_{kind}", {}).get("standing")


def await_rejection(cluster):
    poll(lambda: standing(cluster, "pg") == "rejected", 30, "PostgreSQL, which shows the commit, rejects the log")


def snapshot(cluster, name="txcoord", folder="log"):
    """What a storage snapshot takes of a process that runs."""
    copy = cluster.path(f"{folder}.copy")
    shutil.rmtree(copy, ignore_errors=True)
    cluster.processes[name].signal(signal.SIGSTOP)
    shutil.copytree(cluster.path(folder), copy)
    cluster.processes[name].signal(signal.SIGCONT)


def put_back(cluster, folder="log"):
    shutil.rmtree(cluster.path(folder))
    os.rename(cluster.path(f"{folder}.copy"), cluster.path(folder))


def commit_in_postgres(cluster, application):
    """The balance tells that PostgreSQL has committed.  It has nothing prepared before its vote, either."""
    before = balances(cluster)
    application.say("\\commit")
    poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent of MariaDB dies")
    poll(lambda: balances(cluster)[0] == before[0] - 5 and prepared(cluster) == (0, 1), 30, "PostgreSQL has committed")


def commit_in_one_database(cluster, where="work.before.COMMIT", before=False):
    """Commits in PostgreSQL; the agent of MariaDB dies before it does the same.  The log's copy ends before the commit, or
    before the session."""
    cluster.processes["agent_my"].kill()
    cluster.start_agent("my", "--crash-at", where)
    cluster.wait_ready()
    if before:
        snapshot(cluster)
    application = Application(cluster)
    if not before:
        snapshot(cluster)
    commit_in_postgres(cluster, application)
    application.kill()
    cluster.processes["txcoord"].kill()
    put_back(cluster)


def resolve(cluster):
    """An operator finishes by hand what the log has lost."""
    poll(lambda: states(cluster, "my") == ["prepared"], 30, "the branch was found again")
    one = [one for one in cluster.ask_agent("my", "branches")["branches"] if one["state"] == "prepared"][0]
    code, _, said = cluster.txctl("--agent", cluster.agent_endpoint("my"), "--yes", "--rm", one["rm"], "--token",
                                  one["token"], "resolve", one["gtrid"], "commit")
    check("resolve", code == 0, said)
    poll(lambda: prepared(cluster) == (0, 0), 30, "nothing is prepared any more")


def accept(cluster):
    code, _, said = cluster.txctl("--yes", "accept-log")
    check("accept-log", code == 0, said)
    cluster.wait_ready()
    check("transfers run again", cluster.txsql(*TRANSFER)[0] == 0)


def a_log_that_lacks_one_decision_is_refused(cluster):
    before = balances(cluster)
    commit_in_one_database(cluster)
    cluster.start_coordinator()
    cluster.start_agent("my")
    await_rejection(cluster)
    poll(lambda: states(cluster, "my") == ["prepared"], 30, "the branch was found again")
    code, said, _ = cluster.txctl("in-doubt")
    check("in-doubt says what to do", code == 3 and "bank_pg rejects" in said and "txctl accept-log" in said, said)
    time.sleep(BEYOND_LEASE)
    check("what was committed in PostgreSQL is not rolled back in MariaDB", prepared(cluster) == (0, 1),
          f"prepared {prepared(cluster)}, balances {before}, then {balances(cluster)}")
    check("the log stays rejected", standing(cluster, "pg") == "rejected")
    resolve(cluster)
    accept(cluster)
    whole(cluster, before)


def whole(cluster, before):
    after = balances(cluster)
    check("nothing is torn", before[0] - after[0] == after[1] - before[1] > 0, f"{before} {after}")


def what_an_accepted_log_lacks_is_not_rolled_back(cluster):
    """Its session is not in the log any more; no other one may get its number, whose end would roll the branch back."""
    before = balances(cluster)
    commit_in_one_database(cluster, before=True)
    cluster.start_coordinator()
    cluster.start_agent("my")
    await_rejection(cluster)
    accept(cluster)
    for _ in range(10):
        check("a transfer", cluster.txsql(*TRANSFER)[0] == 0)
    time.sleep(BEYOND_LEASE)
    check("the branch still waits for an operator", prepared(cluster) == (0, 1), prepared(cluster))
    resolve(cluster)
    whole(cluster, before)


def a_database_whose_agent_is_away_may_know_more(cluster):
    """MariaDB shows no commit that the old log lacks.  PostgreSQL does, but its agent is down."""
    before = balances(cluster)
    commit_in_one_database(cluster, where="send.after.VOTE")
    cluster.processes["agent_pg"].kill()
    cluster.start_coordinator()
    cluster.start_agent("my")
    time.sleep(BEYOND_LEASE)
    check("the branch in MariaDB waits", prepared(cluster) == (0, 1), prepared(cluster))
    said = cluster.txctl("status", "-v")[1]
    check("status names the database that the coordinator waits for", re.search("awaited_rms .*bank_pg", said), said)
    cluster.start_agent("pg")
    await_rejection(cluster)
    accept(cluster)
    time.sleep(BEYOND_LEASE)
    check("the branch waits for an operator", prepared(cluster) == (0, 1), prepared(cluster))
    resolve(cluster)
    whole(cluster, before)


def an_agent_that_is_gone_can_be_struck(cluster):
    before = balances(cluster)
    cluster.processes["txcoord"].kill()
    cluster.start_coordinator("--crash-at", "append.before.COMMIT")
    cluster.wait_ready()
    application = Application(cluster)
    application.say("\\commit")
    poll(lambda: not cluster.processes["txcoord"].running(), 30, "the coordinator dies before it has decided")
    application.kill()
    cluster.processes["agent_pg"].kill()
    cluster.start_coordinator()
    code, _, said = cluster.txctl("--yes", "agent", "forget", "agent_my")
    check("an agent that is alive is not struck", code != 0, said)
    time.sleep(BEYOND_LEASE)  # also more than the five seconds after which an agent is unreachable
    check("nothing is presumed", prepared(cluster) == (1, 1), prepared(cluster))
    said = cluster.txctl("in-doubt")[1]
    check("in-doubt tells for whom, and what to do", "accepted for bank_pg" in said and "agent forget" in said, said)
    code, _, said = cluster.txctl("--yes", "agent", "forget", "agent_pg")
    check("agent forget", code == 0, said)
    poll(lambda: prepared(cluster) == (1, 0), 30, "the branch in MariaDB is rolled back")
    cluster.start_agent("pg")
    poll(lambda: prepared(cluster) == (0, 0), 30, "and the other one")
    cluster.wait_ready()
    check("nothing moved", balances(cluster) == before, balances(cluster))


def members_abstain_whose_journal_was_put_back(cluster):
    """Three-phase commit: the copy of the journal lacks the yes-vote, and PostgreSQL has committed."""
    before = balances(cluster)
    cluster.processes["agent_my"].kill()
    cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    application = Application(cluster, "\\begin 60s 3pc")
    snapshot(cluster, "agent_my", "journal_my")
    commit_in_postgres(cluster, application)
    put_back(cluster, "journal_my")
    cluster.start_agent("my")
    poll(lambda: prepared(cluster) == (0, 0), 30, "the branch in MariaDB ends")
    application.kill()
    whole(cluster, before)


CASES = (a_log_that_lacks_one_decision_is_refused, what_an_accepted_log_lacks_is_not_rolled_back,
         a_database_whose_agent_is_away_may_know_more, an_agent_that_is_gone_can_be_struck,
         members_abstain_whose_journal_was_put_back)


def main():
    with Cluster(settings={"lease": f"{LEASE}s", "log": "    segment_size = 1M\n    checkpoint_size = 1M"}) as cluster:
        try:
            cluster.start_databases(rows=10)
            cluster.start_daemons()
            return run(CASES, cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"old_logs: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
