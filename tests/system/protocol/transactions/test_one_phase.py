# SPDX-License-Identifier: Apache-2.0
"""What is told of a transaction with one branch, whose agent dies before its commit, or in it."""
import subprocess

import pytest

from cluster import Cluster, poll

pytestmark = pytest.mark.asan


class Bank:
    """One of the two."""

    def __init__(self, cluster, kind):
        self.cluster, self.agent, self.rm = cluster, f"agent_{kind}", f"bank_{kind}"
        self.server = cluster.postgres if kind == "pg" else cluster.mariadb

    def balance(self):
        sql = "SELECT bal FROM acct WHERE id = 1"
        return int(self.cluster.postgres.psql("-c", sql) if self.rm == "bank_pg" else self.cluster.mariadb.sql(sql))

    def commit(self, crash=None):
        """What txsql says of a commit whose agent is started anew: in front of it, or when it dies at its crash point.
        And by how much the balance has changed."""
        before, process = self.balance(), self.cluster.processes[self.agent]
        if crash:
            process.stop()
            self.cluster.restart(self.agent, "--crash-at", crash)
            self.cluster.wait_ready()
        process = self.cluster.processes[self.agent]
        with subprocess.Popen([*self.cluster.outside(), self.cluster.program("txsql"), "-C", self.cluster.endpoint,
                               "-k"],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              env=self.cluster.environment()) as shell:
            print("\\begin", f"@{self.rm} UPDATE acct SET bal = bal + 5 WHERE id = 1;", sep="\n", file=shell.stdin,
                  flush=True)
            assert all(shell.stdout.readline() for _ in range(2)), "txsql prints the gtrid, and what the database says"
            if crash:
                print("\\commit", file=shell.stdin, flush=True)
                poll(lambda: not process.running(), 30, "the agent dies")
            process.kill()
            self.cluster.restart(self.agent)
            said = shell.communicate("" if crash else "\\commit\n", timeout=60)[0]
        self.cluster.wait_ready()
        return said, self.balance() - before


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "30s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(params=["pg", "my"])
def bank(cluster, request):
    return Bank(cluster, request.param)


def test_an_agent_that_died_before_has_rolled_back(bank):
    said, moved = bank.commit()
    assert "rolled back" in said
    assert moved == 0


def test_a_commit_that_never_reached_the_database_is_told_rolled_back(bank):
    said, moved = bank.commit(crash="work.before.COMMIT_ONE_PHASE")
    assert "rolled back" in said
    assert moved == 0


def test_a_commit_whose_answer_was_lost_is_told_committed(bank):
    said, moved = bank.commit(crash="work.after.COMMIT_ONE_PHASE")
    assert "committed" in said
    assert moved == 5


def test_markers_of_closed_sessions_do_not_stay(cluster, bank):
    code, _, errors = cluster.txsql("\\begin", f"@{bank.rm} UPDATE acct SET bal = bal + 1 WHERE id = 2;", "\\commit")
    assert code == 0, errors
    poll(lambda: bank.server.markers("one-phase") == 0, 30, f"the sweep deletes the markers in {bank.rm}")
