# SPDX-License-Identifier: Apache-2.0
"""Random serializable transactions on few rows of three databases form no cycle, whatever is killed meanwhile."""
import concurrent.futures
import contextlib
import itertools
import random
import threading

import pytest

import txcoord
from cluster import await_nothing_in_doubt, poll
from cycles import Record, find_anomaly
from isolation import ERRORS, POSTGRES, RMS, Statements, ThreeDatabases

pytestmark = pytest.mark.timing

TABLES = """CREATE TABLE list (id int PRIMARY KEY, generation int, writers text);
            CREATE INDEX by_generation ON list (generation)"""
THREADS = 4
ROWS = 4  # of each generation, in each database
GENERATION = 40  # After so many transactions, the load turns to new rows.  So lists stay short, and rows are inserted.
PATIENCE = 120  # seconds


class Site(ThreeDatabases):
    def __init__(self, replicas=1):
        super().__init__(TABLES, {"lock_timeout": "1s"}, replicas)
        self.n_failovers = 0

    def kill_agent(self, kind):
        self.processes[f"agent_{kind}"].kill()
        self.restart(f"agent_{kind}")

    def kill_leader(self):
        number = self.group.leader()
        self.group.kill(number)
        self.group.start(number)

    def kill_server(self, server):
        server.kill()
        server.start()

    def fail_over(self):
        self.n_failovers += 1
        former = self.postgres
        self.postgres = former.replica(self.path(f"pg{self.n_failovers}"), synchronous=True)
        former.await_replicas()
        former.kill()
        self.postgres.promote()
        self.kill_agent("pg")  # Its new configuration names the new server.

    def faults(self):
        return [lambda: self.kill_agent("pg"), lambda: self.kill_agent("my"), self.kill_leader, self.fail_over,
                lambda: self.kill_server(self.postgres), lambda: self.kill_server(self.mariadb)]

    def lists(self):
        return {(rm, int(row)): numbers(writers) for rm in RMS
                for row, writers in self.run(rm, "SELECT id, writers FROM list")}


def numbers(text):
    return tuple(map(int, text.split()))


class Worker:
    """Runs one transaction after the other: through agents with either protocol, or on its own connections."""

    def __init__(self, load, rng):
        self.load, self.rng = load, rng
        self.connections = {}

    def connection_to(self, rm):
        if rm not in self.connections:
            self.connections[rm] = self.load.site.connect(rm)
        return self.connections[rm]

    def disconnect(self):
        while self.connections:
            with contextlib.suppress(*ERRORS):
                self.connections.popitem()[1].close()

    def step(self, statements, record, rm, may_write):
        generation = record.number // GENERATION
        rows = range(generation * ROWS, (generation + 1) * ROWS)
        row, kind = self.rng.choice(rows), self.rng.choice(["append", "append", "read", "read", "predicate"])

        if kind == "append" and may_write and (rm, row) not in record.appends:
            record.appends.append((rm, row))
            conflict = "ON CONFLICT (id) DO UPDATE SET" if rm in POSTGRES else "ON DUPLICATE KEY UPDATE"
            statements.run(rm, f"INSERT INTO list VALUES ({row}, {generation}, '{record.number}') "
                               f"{conflict} writers = CONCAT(list.writers, ' {record.number}')")
            return

        condition, covered = (f"generation = {generation}", rows) if kind == "predicate" else (f"id = {row}", [row])
        texts = statements.run(rm, f"SELECT CONCAT(id, ' ', writers) FROM list WHERE {condition}")
        found = {first: tuple(writers) for first, *writers in map(numbers, texts)}
        record.reads += [((rm, one), found.get(one, ())) for one in covered]

    def transact(self, record):
        way, is_read_only = self.rng.choice(["2pc", "3pc", "own"]), self.rng.random() < 0.15
        rms = self.rng.choices(RMS, k=self.rng.randint(1, 5))
        if self.rng.random() < 0.9:  # A deadlock across databases takes long, so most transactions keep one order.
            rms.sort(key=RMS.index, reverse=record.number // (10 * GENERATION) % 2)

        with self.load.client.begin(isolation=self.load.isolation, mode=way.replace("own", "2pc"), timeout=5,
                                    read_only=is_read_only) as tx:
            statements = Statements(tx, self.connection_to if way == "own" else None)
            for rm in rms:
                self.step(statements, record, rm, not is_read_only)

    def run(self):
        while not self.load.stop.is_set():
            record = Record(next(self.load.numbers))
            self.load.records.append(record)
            try:
                self.transact(record)
                record.is_committed = True
                self.load.commits.append(record)
            except txcoord.OutcomeUnknown:
                record.is_committed = None
                self.disconnect()
            except ERRORS as error:
                assert not isinstance(error, (txcoord.Mixed, txcoord.Hazard)), error
                if "serialize" not in str(error) and "Deadlock" not in str(error):
                    self.disconnect()
        self.disconnect()


class Load:
    def __init__(self, site, client, isolation):
        self.site, self.client, self.isolation = site, client, isolation
        self.numbers = itertools.count(1)
        self.records, self.commits, self.workers = [], [], []
        self.stop = threading.Event()

    def await_commits(self, more):
        """Fails if no transaction commits for long, or a worker has failed."""
        goal = len(self.commits) + more
        while (before := len(self.commits)) < goal:
            poll(lambda: len(self.commits) > before or any(worker.done() for worker in self.workers), PATIENCE,
                 "a transaction commits")
            assert not any(worker.done() and worker.exception() for worker in self.workers)


def anomaly_of(site, rng, n_commits, isolation="serializable", faults=()):
    """Runs the load.  Each fault follows after an equal share of the commits."""
    for rm in RMS:
        site.run(rm, "DELETE FROM list")

    with txcoord.Client(site.endpoint) as client, concurrent.futures.ThreadPoolExecutor(THREADS) as threads:
        load = Load(site, client, isolation)
        load.workers = [threads.submit(Worker(load, random.Random(rng.random())).run) for _ in range(THREADS)]
        try:
            for fault in [*faults, lambda: None]:
                load.await_commits(n_commits // (len(faults) + 1) + 1)
                fault()
        finally:
            load.stop.set()
            for worker in load.workers:
                worker.result()

    site.wait_ready()
    await_nothing_in_doubt(site)
    poll(lambda: site.postgres.prepared() + site.mariadb.prepared() == 0, PATIENCE, "nothing is prepared")
    print(f"{len(load.commits)} of {len(load.records)} transactions have committed, with {len(faults)} faults")
    return find_anomaly(load.records, site.lists())


@pytest.fixture(scope="module")
def site():
    with Site() as site:
        yield site.start()


def test_a_short_load_has_no_cycle(site, rng):
    assert anomaly_of(site, rng, 400, faults=[lambda: site.kill_agent("pg")]) is None


def test_a_lower_level_has_a_cycle(site, rng):
    assert any("a cycle" in (anomaly_of(site, rng, 100, "read committed") or "") for _ in range(100))


@pytest.mark.slow
def test_a_load_without_validation_has_a_cycle(site, rng):
    with site.without_validation():
        assert any("a cycle" in (anomaly_of(site, rng, 300) or "") for _ in range(100))


@pytest.mark.slow
@pytest.mark.timeout(0)  # --rounds has no limit, and each wait has its own.
@pytest.mark.hunt(minutes=5, rounds=20000)
def test_no_cycle_while_everything_is_killed(rng, rounds):
    n_commits = rounds or 3000
    with Site(replicas=3) as site:
        site.start()
        faults = site.faults() * (n_commits // 6000 + 1)
        rng.shuffle(faults)
        assert anomaly_of(site, rng, n_commits, faults=faults) is None


@pytest.mark.parametrize("records, final, expected", [
    ([Record(1, True, ["x", "y"])], {"x": (1,)}, "not atomic"),
    ([Record(1, None, ["x", "y"])], {"x": (1,)}, "not atomic"),
    ([Record(1, False, ["x"])], {"x": (1,)}, "falsely answered"),
    ([Record(1, False, ["x"]), Record(2, True, [], [("x", (1,))])], {}, "was read otherwise"),
    ([Record(1, True, ["x", "y"]), Record(2, True, ["x", "y"])], {"x": (1, 2), "y": (2, 1)}, "a cycle"),
    ([Record(1, True, ["x"], [("y", ())]), Record(2, None, ["y"], [("x", ())])], {"x": (1,), "y": (2,)}, "a cycle"),
    ([Record(1, True, ["x", "y"]), Record(2, True, [], [("x", (1,)), ("y", ())])], {"x": (1,), "y": (1,)}, "a cycle"),
])
def test_the_checker_finds_each_kind(records, final, expected):
    assert expected in find_anomaly(records, final)
