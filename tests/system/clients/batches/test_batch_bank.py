# SPDX-License-Identifier: Apache-2.0
"""A bank whose transfers share transactions, in C and Go, while the program and each server are killed.

The accounts are few and poor, so batches meet on their rows, and many transfers break a check constraint.  A transfer
adds a receipt without a key in each database, so one that is applied twice shows.
"""
import collections
import random
import threading
from pathlib import Path

import pytest

import golang
from batch_puppets import Call, Puppet
from cluster import Cluster, await_nothing_in_doubt
from enlisted import accounts
from library import compile_program
from shop import Gateway

pytestmark = pytest.mark.damages

HERE = Path(__file__).parent
ACCOUNTS, BALANCE, CALLERS, COMMITS_BETWEEN_KILLS = 12, 20, 24, 300


def judge(calls, in_postgres, in_mariadb):
    """A call without an answer was under way when its program was killed."""
    assert sorted(in_postgres) == sorted(in_mariadb), "a call is torn"
    assert len(set(in_postgres)) == len(in_postgres), "a call is applied twice"
    applied = set(in_postgres)
    for call in calls:
        if call.answer not in ("", "unknown"):
            assert (call.answer == "committed") == (call.id in applied), f"a false answer: {call}"


def judge_hooks(calls):
    for call in calls:
        expected = {"committed": ["commit"], "unknown": []}.get(call.answer, ["rollback"])
        assert call.hooks == expected or not call.answer, f"a wrong hook: {call}"


@pytest.mark.parametrize("answer, hooks", [("rejected", ["commit"]), ("committed", ["commit", "commit"])])
def test_the_judge_of_hooks_finds(answer, hooks):
    with pytest.raises(AssertionError):
        judge_hooks([Call(1, answer=answer, hooks=hooks)])


@pytest.mark.parametrize("answer, in_postgres, in_mariadb", [
    ("committed", [], []), ("rejected", [1], [1]), ("committed", [1, 1], [1, 1]), ("unknown", [1], [])])
def test_the_judge_finds(answer, in_postgres, in_mariadb):
    with pytest.raises(AssertionError):
        judge([Call(1, answer=answer)], in_postgres, in_mariadb)


@pytest.fixture
def cluster():
    with Cluster(settings={"lease": "3s"}, replicas=3) as cluster:
        cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
        accounts(cluster)
        cluster.postgres.rows("CREATE TABLE receipts (n int); GRANT ALL ON receipts TO app")
        cluster.mariadb.sql("CREATE TABLE receipts (n int)")
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()
        cluster.variables |= cluster.gate.environment() | {
            "TXCOORD": cluster.endpoint, "CONNINFO": cluster.postgres.conninfo("app"),
            "MY_SOCKET": cluster.mariadb.socket, "PG_DSN": cluster.postgres.conninfo("app"),
            "MYSQL_DSN": f"app@unix({cluster.mariadb.socket})/bank"}
        yield cluster


class Load:
    def __init__(self, command, cluster, first_id):
        self.puppet, self.rng = Puppet(command, cluster.environment(), first_id), random.Random(first_id)
        self.stops = threading.Event()
        self.thread = threading.Thread(target=self.feed)
        self.thread.start()

    def transfer(self):
        amount = self.rng.choice((-1, 1)) * self.rng.randint(1, 9)
        steps = [f"{database} UPDATE acct SET bal = bal + {change} WHERE id = {self.rng.randrange(ACCOUNTS)}|"
                 f"{database} INSERT INTO receipts VALUES ({{id}})"
                 for database, change in (("pg", -amount), ("my", amount))]
        return "|".join(steps + ["reject"] * (self.rng.random() < 0.1))

    def feed(self):
        running = []
        while not self.stops.is_set():
            running = [call for call in running if not call.answer]
            running += [self.puppet.start("bank", self.transfer(), 20000) for _ in range(CALLERS - len(running))]
            with self.puppet.changed:
                self.puppet.changed.wait_for(lambda: any(call.answer for call in running), 0.1)

    def commit_more(self):
        def count():
            return sum(call.answer == "committed" for call in list(self.puppet.calls.values()))

        goal = count() + COMMITS_BETWEEN_KILLS
        self.puppet.wait(lambda: count() >= goal)

    def stop(self):
        self.stops.set()
        self.thread.join()


@pytest.mark.slow
@pytest.mark.parametrize("way", ["c", "joining"])
def test_each_answer_agrees_with_the_rows(cluster, way, request):
    command = ([compile_program(cluster, HERE / "puppet.c")] if way == "c" else
               [golang.build(cluster.path("puppet"), HERE / "puppet.go"), way])
    loads = [Load(command, cluster, 1)]
    request.addfinalizer(lambda: (loads[-1].stop(), loads[-1].puppet.kill()))
    for victim in ("program", "leader", "postgres", "mariadb", *["txgate"] * (way != "c")) * 2:
        loads[-1].commit_more()
        if victim == "program":
            loads[-1].stop()
            loads[-1].puppet.kill()
            loads.append(Load(command, cluster, 100000 * len(loads)))
            continue
        if victim == "txgate":
            cluster.gate.kill()
            cluster.gate.start()
            continue
        name = cluster.group.name(cluster.group.leader()) if victim == "leader" else victim
        (cluster.processes.get(name) or getattr(cluster, name)).kill()
        cluster.restart(name)

    last = loads[-1]
    last.commit_more()
    last.stop()
    last.puppet.finish(last.puppet.calls.values())
    batches, calls_in_batches, largest, repeated = last.puppet.counts()
    await_nothing_in_doubt(cluster)

    calls = [call for load in loads for call in load.puppet.calls.values()]
    databases = cluster.postgres, cluster.mariadb
    judge(calls, *([int(n) for n, in database.rows("SELECT n FROM receipts")] for database in databases))
    if way != "c":
        judge_hooks(calls)
    money = sum(int(database.rows("SELECT sum(bal) FROM acct")[0][0]) for database in databases)
    assert money == 2 * ACCOUNTS * BALANCE
    answers = collections.Counter(call.answer for call in calls)
    print(f"\n    {dict(answers)}; at last {calls_in_batches / batches:.1f} calls a batch, and {repeated} repeated")
    assert answers["rejected"] and answers["failed"] and largest >= 4
