# SPDX-License-Identifier: Apache-2.0
"""A coordinator comes back with an older copy of its log: on real databases."""
import os
import re
import shutil
import signal
import subprocess
import time

import pytest

from advice import follow_until_healthy
from cluster import Cluster, balances, poll
from processes import is_stopped

pytestmark = pytest.mark.asan

OBJECTIONS = ("rejected", "questioned")  # the first, if a sweep has moved the cursor past the copy
KINDS = ("pg", "my")
LEASE = 6  # seconds; a session must outlive the copying of the log, for which the coordinator is stopped
BEYOND_LEASE = LEASE + 3
STATEMENTS = ("@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
              "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;")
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


def rm_state(cluster, kind):
    return cluster.rms().get(f"bank_{kind}", {}).get("rm_state")


def await_objection(cluster):
    poll(lambda: rm_state(cluster, "pg") in OBJECTIONS, 30, "PostgreSQL, which shows the commit, objects to the log")


def snapshot(cluster, name="txcoord", folder="log"):
    """What a storage snapshot takes of a process that runs."""
    copy = cluster.path(f"{folder}.copy")
    shutil.rmtree(copy, ignore_errors=True)
    cluster.processes[name].signal(signal.SIGSTOP)
    poll(lambda: is_stopped(cluster.processes[name].pid), 30, f"{name} has stopped")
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
    """Commits in PostgreSQL; the agent of MariaDB dies before it does the same.  The log's copy ends before the commit,
    or before the session."""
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
    code, _, said = cluster.txctl("--yes", "lost", "bank_pg", "repaired")
    assert code == 2 and " resolve txc-" in said, f"the only proof of the commit stays: {said}"
    follow_until_healthy(cluster)
    poll(lambda: prepared(cluster) == (0, 0), 30, "nothing is prepared any more")


def accept(cluster):
    code, _, said = cluster.txctl("--yes", "accept-log")
    assert code == 0, f"accept-log: {said}"
    cluster.wait_ready()
    assert cluster.txsql(*TRANSFER)[0] == 0, "transfers run again"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": f"{LEASE}s", "log": "    segment_size = 1M\n    checkpoint_size = 1M"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


def test_a_log_that_lacks_one_decision_is_refused(cluster):
    before = balances(cluster)
    commit_in_one_database(cluster)
    cluster.start_coordinator()
    cluster.start_agent("my")
    await_objection(cluster)
    poll(lambda: states(cluster, "my") == ["prepared"], 30, "the branch was found again")
    code, said, _ = cluster.txctl("in-doubt")
    assert code == 3 and re.search("bank_pg (rejects.* accept-log|questions.* resolve txc-)", said, re.DOTALL), \
        f"in-doubt says what to do: {said}"
    time.sleep(BEYOND_LEASE)
    assert prepared(cluster) == (0, 1), \
        f"what was committed in PostgreSQL is not rolled back in MariaDB: prepared {prepared(cluster)}, " \
        f"balances {before}, then {balances(cluster)}"
    assert rm_state(cluster, "pg") in OBJECTIONS, "the objection stays"
    follow_until_healthy(cluster)
    whole(cluster, before)


def whole(cluster, before):
    after = balances(cluster)
    assert before[0] - after[0] == after[1] - before[1] > 0, f"no transaction is mixed: {before} {after}"


def test_what_an_accepted_log_lacks_is_not_rolled_back(cluster):
    """Its session is not in the log any more; no other one may get its number, whose end would roll the branch back."""
    before = balances(cluster)
    commit_in_one_database(cluster, before=True)
    cluster.start_coordinator()
    cluster.start_agent("my")
    await_objection(cluster)
    accept(cluster)
    for _ in range(10):
        assert cluster.txsql(*TRANSFER)[0] == 0, "a transfer"
    time.sleep(BEYOND_LEASE)
    assert prepared(cluster) == (0, 1), "the branch still waits for an operator"
    resolve(cluster)
    whole(cluster, before)


def test_a_database_whose_agent_is_away_may_know_more(cluster):
    """MariaDB shows no commit that the old log lacks.  PostgreSQL does, but its agent is down."""
    before = balances(cluster)
    commit_in_one_database(cluster, where="send.after.VOTE")
    cluster.processes["agent_pg"].kill()
    cluster.start_coordinator()
    cluster.start_agent("my")
    time.sleep(BEYOND_LEASE)
    assert prepared(cluster) == (0, 1), "the branch in MariaDB waits"
    said = cluster.txctl("status", "-v")[1]
    assert re.search("awaited_rms .*bank_pg", said), f"status names the database that the coordinator waits for: {said}"
    cluster.start_agent("pg")
    await_objection(cluster)
    accept(cluster)
    time.sleep(BEYOND_LEASE)
    assert prepared(cluster) == (0, 1), "the branch waits for an operator"
    resolve(cluster)
    whole(cluster, before)


@pytest.mark.slow
def test_an_agent_that_is_gone_can_be_struck(cluster):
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
    assert code != 0, f"an agent that is alive is not struck: {said}"
    time.sleep(BEYOND_LEASE)  # also more than the five seconds after which an agent is unreachable
    assert prepared(cluster) == (1, 1), "nothing is presumed"
    said = cluster.txctl("in-doubt")[1]
    assert "accepted for bank_pg" in said and "agent forget" in said, f"in-doubt tells for whom, and what to do: {said}"
    code, _, said = cluster.txctl("--yes", "agent", "forget", "agent_pg")
    assert code == 0, f"agent forget: {said}"
    poll(lambda: prepared(cluster) == (1, 0), 30, "the branch in MariaDB is rolled back")
    cluster.start_agent("pg")
    poll(lambda: prepared(cluster) == (0, 0), 30, "and the other one")
    cluster.wait_ready()
    assert balances(cluster) == before, "nothing moved"
