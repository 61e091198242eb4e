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
        """A list of each transfer's name, its answer, and with "committed" and "unknown" the id of its batch."""
        with open(self.file, encoding="ascii") as lines:
            return [(*line.split(), None)[:3] for line in lines if line.endswith("\n")]

    def batches(self, answer, since):
        """How many of the later calls have got this answer, for each id."""
        assert self.child.poll() is None, self.cluster.tail(self.name, 40)
        return collections.Counter(gtrid for _, told, gtrid in self.answers()[since:] if told == answer)

    def await_progress(self):
        """Waits until calls share their commits, and some are rejected."""
        def has_progressed():
            shared = sum(size for size in self.batches("committed", since).values() if size > 1)
            return shared >= 100 and self.batches("rejected", since).total() >= 10

        since = len(self.answers())
        poll(has_progressed, PATIENCE, "transfers are committed in batches, and rejected")

    def stop(self):
        assert self.ask("stop") == "stopped"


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
    for name, answer, gtrid in itertools.chain(*(bank.answers() for bank in banks)):
        # All calls that were told "unknown" with one id have one fate.
        fate = fates.setdefault(gtrid, name in debits) if answer == "unknown" else fates.get(answer)
        assert fate == (name in debits), f"the rows contradict the answer '{answer}' to {name}"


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


def unknown_batches(cluster, bank):
    """Stops all replicas until the calls give up.  Returns the sizes of the batches that were committing."""
    bank.await_progress()
    replicas = [cluster.group.process(number) for number in cluster.group.members]
    since = len(bank.answers())
    try:
        for replica in replicas:
            replica.signal(signal.SIGSTOP)
        poll(lambda: bank.batches("unknown", since), PATIENCE, "a call is told 'unknown'")
    finally:
        for replica in replicas:
            replica.signal(signal.SIGCONT)
    cluster.wait_ready()
    bank.await_progress()
    return bank.batches("unknown", since).values()


def test_an_unknown_outcome_reaches_each_call_of_its_batch(cluster, path):
    bank = Bank(cluster, path)
    assert any(max(unknown_batches(cluster, bank)) > 1 for _ in range(10))
    bank.stop()
    check(cluster, bank)


@pytest.mark.parametrize("fault, finding", [("twice", "applied twice"), ("lie", "contradict the answer")])
def test_the_checker_finds_a_planted_fault(cluster, path, fault, finding):
    bank = Bank(cluster, path, fault)
    bank.await_progress()
    bank.stop()
    with pytest.raises(AssertionError, match=finding):
        check(cluster, bank)
