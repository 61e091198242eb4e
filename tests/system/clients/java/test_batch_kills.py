# SPDX-License-Identifier: Apache-2.0
"""A bank with batches and rejections runs through kills.  Each answer must agree with the rows."""
import collections
import itertools
import signal

import pytest

import jvm
from cluster import poll
from teller import locked, prepared

pytestmark = pytest.mark.slow

ACCOUNTS, BALANCE = 20, 1000000
PATIENCE = 120
PREFIXES = (f"bank{number}" for number in itertools.count())


@pytest.fixture(scope="module")
def cluster():
    with jvm.jdbc_cluster(rows=ACCOUNTS, replicas=3) as cluster:
        # The table has no key, so it shows a call that was applied twice.
        cluster.postgres.psql("-c", "CREATE TABLE booking (name text); GRANT ALL ON booking TO app")
        cluster.mariadb.sql("CREATE TABLE booking (name text)")
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return jvm.javac(tmp_path_factory.mktemp("classes"), [f"{jvm.TESTS}/BatchedBank.java"], *jvm.JDBC)


@pytest.fixture(autouse=True)
def empty_bank(cluster):
    yield
    while cluster.others:
        cluster.others.pop().kill()
    settle(cluster)
    reset = f"DELETE FROM booking; UPDATE acct SET bal = {BALANCE}"
    cluster.postgres.psql("-c", reset)
    cluster.mariadb.sql(reset)


class Bank(jvm.Jvm):
    def __init__(self, cluster, path, fault="none"):
        prefix = next(PREFIXES)
        self.file = cluster.write(f"{prefix}.answers", "")
        command = jvm.java(path, "BatchedBank", prefix, self.file, fault, properties=cluster.properties)
        super().__init__(cluster, command)

    def answers(self):
        """The answer to each transfer that has got one."""
        with open(self.file, encoding="ascii") as lines:
            return dict(line.strip().split(" ", 1) for line in lines if line.endswith("\n"))

    def count(self, answer):
        assert self.child.poll() is None, self.cluster.tail(self.name, 40)
        return list(self.answers().values()).count(answer)

    def await_progress(self):
        commits, rejections = self.count("committed"), self.count("rejected")
        poll(lambda: self.count("committed") >= commits + 200 and self.count("rejected") >= rejections + 10, PATIENCE,
             "transfers are committed and rejected")

    def stop(self):
        assert int(self.ask("stop")) > 1, "batches have formed"


def settle(cluster):
    poll(lambda: prepared(cluster) == 0 and locked(cluster) == 0, PATIENCE, "nothing is prepared or locked")


def check(cluster, *banks):
    settle(cluster)
    debits, credits = (collections.Counter(name for name, in server.rows("SELECT name FROM booking"))
                       for server in (cluster.postgres, cluster.mariadb))
    assert debits == credits, "a transfer is torn"
    assert max(debits.values()) == 1, "a transfer was applied twice"
    total = "SELECT sum(bal) FROM acct"
    assert int(cluster.postgres.psql("-c", total)) == ACCOUNTS * BALANCE - len(debits)
    assert int(cluster.mariadb.sql(total)) == ACCOUNTS * BALANCE + len(debits)

    fates = {"committed": True, "rejected": False, "failed": False}
    for name, answer in itertools.chain(*(bank.answers().items() for bank in banks)):
        if answer.startswith("unknown "):  # All calls that were told one id have one fate.
            fates.setdefault(answer, name in debits)
        assert fates.get(answer) == (name in debits), f"the rows contradict the answer '{answer}' to {name}"


def test_kills_of_the_program(cluster, path):
    banks = []
    for _ in range(3):
        banks.append(Bank(cluster, path))
        banks[-1].await_progress()
        banks[-1].kill()
        check(cluster, *banks)


@pytest.mark.parametrize("victim", ["leader", "postgres", "mariadb"])
def test_kills_of_a_server(cluster, path, victim):
    bank = Bank(cluster, path)
    for _ in range(2):
        bank.await_progress()
        if victim == "leader":
            leader = cluster.group.leader()
            cluster.group.kill(leader)
            bank.await_progress()
            cluster.group.start(leader)
        else:
            getattr(cluster, victim).kill()
            cluster.restart(victim)
        cluster.wait_ready()
    bank.await_progress()
    bank.stop()
    check(cluster, bank)


def test_an_unknown_outcome_reaches_each_call_of_its_batch(cluster, path):
    def has_unknown_batch():
        told = collections.Counter(answer for answer in bank.answers().values() if answer.startswith("unknown "))
        return max(told.values(), default=0) > 1

    bank = Bank(cluster, path)
    bank.await_progress()
    replicas = [cluster.group.process(number) for number in cluster.group.members]
    try:
        for replica in replicas:
            replica.signal(signal.SIGSTOP)
        poll(has_unknown_batch, PATIENCE, "the calls of a batch are told 'unknown'")
    finally:
        for replica in replicas:
            replica.signal(signal.SIGCONT)
    cluster.wait_ready()
    bank.await_progress()
    bank.stop()
    check(cluster, bank)


@pytest.mark.parametrize("fault, finding", [("twice", "applied twice"), ("lie", "contradict the answer")])
def test_the_checker_finds_a_planted_fault(cluster, path, fault, finding):
    bank = Bank(cluster, path, fault)
    bank.await_progress()
    bank.stop()
    with pytest.raises(AssertionError, match=finding):
        check(cluster, bank)
