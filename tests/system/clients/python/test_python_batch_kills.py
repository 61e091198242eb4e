# SPDX-License-Identifier: Apache-2.0
"""Batches of Python's functions, with rejections and hooks, through kills of the program and of each server."""
import collections
import itertools
import os
import sys
from pathlib import Path

import pytest

from cluster import Cluster, await_nothing_in_doubt, poll
from enlisted import accounts
from paths import PYTHONPATH, TOP
from processes import Process

pytestmark = pytest.mark.slow

ROWS, BALANCE = 20, 1_000_000
COMMITS = 100  # between two kills
ROWS_OF = {"committed": (1,), "rejected": (0,), "failed": (0,), "unknown": (0, 1), "none": (0, 1), "torn": ()}
# The hooks that may have run, by the answer.  A call can fail before its function has registered them.
HOOKS_OF = {"committed": [["commit"]], "rejected": [["rollback"]], "failed": [[], ["rollback"]], "unknown": [[]]}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(replicas=3) as cluster:
        cluster.start_databases(rows=ROWS, balance=BALANCE)
        accounts(cluster)
        cluster.postgres.psql("-c", "CREATE TABLE applied (name text); GRANT INSERT ON applied TO app")
        cluster.mariadb.sql("CREATE TABLE applied (name VARCHAR(20))")
        cluster.start_daemons()
        yield cluster


class Bank:
    def __init__(self, cluster, way, folder):
        self.cluster, self._way, self._runs = cluster, way, itertools.count()
        self._journal, self.log = Path(folder, "journal"), Path(folder, "log")
        self._journal.touch()
        cluster.postgres.psql("-c", f"DELETE FROM applied; UPDATE acct SET bal = {BALANCE}")
        cluster.mariadb.sql(f"DELETE FROM applied; UPDATE acct SET bal = {BALANCE}")

    def start(self, *fault):
        cluster = self.cluster
        command = [sys.executable, "-B", f"{TOP}/tests/bank/bank_python_batches.py", self._way, cluster.endpoint,
                   cluster.postgres.folder, cluster.mariadb.socket, str(self._journal), str(next(self._runs)), *fault]
        environment = os.environ | {"PYTHONPATH": f"{PYTHONPATH}:{TOP}/tests/lib"}
        self.program = Process(command, str(self.log), env=environment)
        cluster.others = [self.program]

    def answers(self):
        return dict(line.split() for line in self._journal.read_text().rpartition("\n")[0].splitlines())

    def await_commits(self):
        def count():
            assert self.program.running(), self.log.read_text()[-3000:]
            return list(self.answers().values()).count("committed")

        goal = count() + COMMITS
        poll(lambda: count() >= goal, 120, "calls commit")

    def faults(self):
        """Stops the program.  Returns the calls whose answers disagree with the rows, and other faults."""
        assert self.program.stop(120) == 0, self.log.read_text()[-3000:]
        servers = self.cluster.postgres, self.cluster.mariadb
        await_nothing_in_doubt(self.cluster)
        poll(lambda: not any(server.prepared() for server in servers), 120, "no branch is prepared")

        answers = self.answers()
        pg, my = (collections.Counter(name for name, in server.rows("SELECT name FROM applied")) for server in servers)
        found = [f"{name}: {answers.get(name)}, with {pg[name]} and {my[name]} rows" for name in {*answers, *pg, *my}
                 if pg[name] != my[name] or pg[name] not in ROWS_OF[answers.get(name, "none")]]
        found += self._faults_of_hooks(answers, pg)
        changes = [int(server.rows("SELECT sum(bal) FROM acct")[0][0]) - ROWS * BALANCE for server in servers]
        return found + ([f"the balances have changed by {changes}"] if changes != [-pg.total(), my.total()] else [])

    def _faults_of_hooks(self, answers, rows):
        hooks = collections.defaultdict(list)
        for name, word in map(str.split, Path(f"{self._journal}.hooks").read_text().splitlines()):
            hooks[name].append(word)
        return [f"{name}: {answers.get(name)}, with the hooks {hooks[name]}" for name in {*answers, *hooks}
                if hooks[name] not in HOOKS_OF.get(answers.get(name), [[], ["commit" if rows[name] else "rollback"]])]


@pytest.mark.parametrize("way", ["psycopg", "asyncpg", "session", "async_session", "django"])
def test_each_answer_agrees_with_the_rows(cluster, way, tmp_path, rounds, rng):
    bank = Bank(cluster, way, tmp_path)
    bank.start()
    victims = ["program", "leader", "postgres", "mariadb"] * (rounds or 2)
    for victim in rng.sample(victims, len(victims)):
        bank.await_commits()
        if victim == "program":
            bank.program.kill()
            bank.start()
        elif victim == "leader":
            cluster.group.kill(leader := cluster.group.leader())
            cluster.group.start(leader)
        else:
            getattr(cluster, victim).kill()
            cluster.restart(victim)
    bank.await_commits()

    assert bank.faults() == []
    assert "rejected" in bank.answers().values()
    assert int(bank.log.read_text().rpartition("largest ")[2].split()[0]) > 1


@pytest.mark.parametrize("fault, finding", [("no_undo", "rejected, with 1 and 1 rows"),
                                            ("repeats", "committed, with 2 and 2 rows"),
                                            ("early_hooks", "committed, with the hooks ['rollback', 'commit']")])
def test_the_checker_finds_a_planted_fault(cluster, tmp_path, fault, finding):
    bank = Bank(cluster, "psycopg", tmp_path)
    bank.start(fault)
    for _ in range(10):
        bank.await_commits()
    assert any(finding in one for one in bank.faults())
