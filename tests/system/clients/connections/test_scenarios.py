# SPDX-License-Identifier: Apache-2.0
"""One table of scenarios, which must end in the same way with every client and driver.

After each scenario, the connections must be as they were: the same sessions and settings, and no open transaction.
"""
import re
from typing import NamedTuple

import pytest

from cases import slow_except
from cluster import poll
from databases import MYSQLD
from puppets import CLIENTS, DATABASES, PYTHON, reset, stage

pytestmark = pytest.mark.damages


class Scenario(NamedTuple):
    """A step is "VERB DB SQL -> ANSWER", where the verb is a method of Play.  Without an arrow, the step must succeed.
    The program enlists a database at its first use, and goes on after errors."""

    steps: list
    answer: str  # a pattern
    data: str  # n of row 1 in PostgreSQL and in MariaDB
    end: str = "commit"
    settings: tuple = ()


ADD, READ = "UPDATE t SET n = n + 1 WHERE id = 1", "SELECT n FROM t WHERE id = 1"
P, M = f"run pg {ADD} -> ok 1", f"run my {ADD} -> ok 1"
DUPLICATE = "run my INSERT INTO t VALUES (1, 0) -> error 1062"
PG_ERROR = "run pg SELECT 1 / 0 -> error 22012"
REFUSED = "rolled back( [0-9A-Z]{5})?"  # Each client has its own code for this.
REPEATABLE = "run pg SET TRANSACTION ISOLATION LEVEL REPEATABLE READ"
# InnoDB rolls back the transaction that has changed fewer rows.
DEADLOCK = ["other my BEGIN", "other my INSERT INTO t VALUES " + ", ".join(f"({i}, 0)" for i in range(10, 60)),
            "other my UPDATE t SET n = 1 WHERE id = 2", "wait my UPDATE t SET n = 2 WHERE id = 2", f"other my {ADD}",
            "resume my -> error 1213", "other my ROLLBACK"]

SCENARIOS = {
    # No transaction commits with a snapshot from before its wait.  The first scenario is also each client's first one.
    "a read after a wait for a row": Scenario(
        ["other my BEGIN", f"other my {ADD}", f"wait my {READ} FOR UPDATE", "other my COMMIT", "resume my -> ok 1",
         f"run my {READ} -> ok 1", P], "committed", "1/1"),
    "a read after a wait for a table": Scenario(
        ["other pg BEGIN", f"other pg {ADD}", "wait pg LOCK TABLE t", "other pg COMMIT", "resume pg",
         f"run pg {READ} -> ok 1", P, M], "committed", "2/1"),
    "an old read after a wait for a table": Scenario(
        ["session pg SET default_transaction_isolation = 'repeatable read'", "other pg BEGIN", f"other pg {ADD}",
         "wait pg LOCK TABLE t", "other pg COMMIT", "resume pg", f"run pg {READ} -> ok 0", M], "retry", "1/0"),
    "an isolation level as SQL": Scenario([f"{REPEATABLE} -> error 25001", M], REFUSED, "0/0"),

    "a transfer": Scenario([P, M], "committed", "1/1"),
    "a rollback": Scenario([P, M], "rolled back", "0/0", end="rollback"),
    "only MariaDB": Scenario([M], "committed", "0/1"),
    "READ ONLY as SQL": Scenario(["run pg SET TRANSACTION READ ONLY", M], "committed", "0/1"),
    "READ ONLY after a write": Scenario([P, M, "run pg SET TRANSACTION READ ONLY"], "rolled back 25006", "0/0"),
    "RESET ALL": Scenario(["session pg RESET ALL", P, "run pg RESET ALL", M], "committed", "1/1"),
    "NOTIFY in one database": Scenario([P, "run pg NOTIFY news"], "committed", "1/0"),

    # A failed statement follows the database's own rule.
    "a duplicate key before more work": Scenario([P, DUPLICATE, M], "committed", "1/1"),
    "a duplicate key at the end": Scenario([P, M, DUPLICATE], "committed", "1/1"),
    "a failed NOWAIT": Scenario(
        ["other my BEGIN", "other my SELECT id FROM held FOR UPDATE", P, "run my SAVEPOINT a",
         f"run my SELECT id FROM held FOR UPDATE NOWAIT -> error {3572 if MYSQLD else 1205}", "run my ROLLBACK TO a", M,
         "other my COMMIT"], "committed", "1/1"),
    "a failed NOWAIT and an unknown savepoint": Scenario(
        ["other my BEGIN", "other my SELECT id FROM held FOR UPDATE", P, M,
         "run my SELECT id FROM held FOR UPDATE NOWAIT -> error", "run my ROLLBACK TO a -> error 1305",
         "other my COMMIT"], "committed", "1/1"),
    "an error in PostgreSQL": Scenario([P, M, PG_ERROR], "rolled back 25P02", "0/0"),
    "an error in PostgreSQL and a rollback": Scenario([P, M, PG_ERROR], "rolled back", "0/0", end="rollback"),
    "an error in PostgreSQL and ROLLBACK TO": Scenario(
        ["run pg SAVEPOINT a", PG_ERROR, "run pg ROLLBACK TO a", P, M], "committed", "1/1"),
    "a deadlock": Scenario([P, M, *DEADLOCK], "retry", "0/0"),
    "a deadlock before more work": Scenario([P, M, *DEADLOCK, f"run my {ADD} -> error"], "retry", "0/0"),
    "a deadlock in a savepoint": Scenario(
        [P, M, "run my SAVEPOINT a", *DEADLOCK, "run my ROLLBACK TO a -> error"], "retry", "0/0"),
    "a deadlock in one database": Scenario([M, *DEADLOCK], "retry", "0/0"),

    # The program cannot end its branch.  Only libpq lets its ROLLBACK reach the server.  In Python, the branch
    # stays open for later statements, until it rolls back.
    "ROLLBACK as SQL in MariaDB": Scenario([P, M, "run my ROLLBACK -> error 1399", M], "committed", "1/2"),
    "COMMIT as SQL": Scenario([P, M, "run pg BEGIN", "run pg COMMIT -> error"], REFUSED, "0/0"),
    "COMMIT as SQL and a rollback": Scenario([P, M, "run pg COMMIT -> error"], "rolled back", "0/0", end="rollback"),
    "COMMIT as SQL before more work": Scenario(
        [P, M, "run pg COMMIT AND CHAIN -> error", f"run pg {ADD} -> error or ok"], REFUSED, "0/0"),
    "ROLLBACK as SQL in PostgreSQL": Scenario(
        [P, M, "run pg ROLLBACK -> error or ok", f"run pg {ADD} -> error or ok"], REFUSED, "0/0"),

    "a lost session": Scenario([P, M, "kill pg"], "retry", "0/0"),
    "a reconnect": Scenario(
        [P, M, "kill my", "ping my", f"run my {ADD} -> error"], "retry", "0/0", settings=("reconnect",)),
    "a driver with settings": Scenario([P, M], "committed", "1/1", settings=("serializable",)),
    "a driver with settings and a session with its own default": Scenario(
        ["session pg SET default_transaction_isolation = 'serializable'", P, M], "committed", "1/1",
        settings=("serializable",)),
    "a serializable transfer": Scenario([f"run pg {READ}", P, M], "committed", "1/1", settings=("across",)),
    "a serializable reader": Scenario([f"run pg {READ}", f"run my {READ}"], "committed", "0/0", settings=("across",)),
    "a serializable reader that is overtaken": Scenario(
        [f"run pg {READ}", f"other pg BEGIN ISOLATION LEVEL SERIALIZABLE; {ADD}; COMMIT", M], "retry", "1/0",
        settings=("across",)),
    "a driver that may reconnect": Scenario([P, M], "committed", "1/1", settings=("reconnect",)),
    "a driver that only reads": Scenario([f"run pg {READ}", f"run my {READ}"], "committed", "0/0",
                                         settings=("read_only",)),
}

OWN_SETTINGS = {"pg": ["SET application_name = 'mine'", "SET idle_in_transaction_session_timeout = '1h'"],
                "my": ["SET @mine = 7, wait_timeout = 3600, innodb_lock_wait_timeout = 77"]}
WAITERS = {"pg": "SELECT count(*) FROM pg_locks WHERE NOT granted",
           "my": "SHOW STATUS LIKE 'Innodb_row_lock_current_waits'"}


class Play:
    """Runs the steps of one transaction."""

    def __init__(self, puppet):
        self.puppet, self.others = puppet, puppet.cluster.other
        self.states = {database: puppet.state(database) for database in DATABASES}
        self.enlisted = set()

    def step(self, text):
        command, _, expected = text.partition(" -> ")
        verb, *arguments = command.split(" ", 2)
        answer = getattr(self, verb)(*arguments)
        assert answer is None or {*(expected or "ok").split(" or ")} & {answer, answer.split()[0]}, text

    def _send(self, database, sql):
        if not self.enlisted:
            self.puppet.must("begin")
        if database not in self.enlisted:
            self.enlisted.add(database)
            self.puppet.must(f"enlist {database}")
        self.puppet.send(database, sql)

    def session(self, database, sql):
        """The program runs a statement before the transaction."""
        self.puppet.locally(database, sql)
        self.states[database] = self.puppet.state(database)

    def run(self, database, sql):
        self._send(database, sql)
        return self.puppet.answer()

    def wait(self, database, sql):
        """The program's statement waits for a lock.  The step `resume` gets its answer."""
        self._send(database, sql)
        poll(lambda: int(self.others[database].run(WAITERS[database])[0]), 30, "the statement waits")

    def resume(self, _database):
        return self.puppet.answer()

    def other(self, database, sql):
        self.others[database].run(sql)

    def kill(self, database):
        number = self.states.pop(database)[0]
        if database == "pg":
            self.other("pg", f"SELECT pg_terminate_backend({number}, 30000)")
        else:
            self.puppet.cluster.mariadb.end_sessions(f"ID = {number}")

    def ping(self, database):
        self.puppet.ask(f"ping {database}")

    def check_connections(self):
        if "pg" in self.states:
            assert self.others["pg"].run(f"SELECT state FROM pg_stat_activity WHERE pid = {self.states['pg'][0]}") == [
                "idle"]
        if "my" in self.states:
            for verb in "START", "END", "ROLLBACK":  # XA START fails in a transaction.
                self.puppet.must(f"exec my XA {verb} 'test'")
        assert {database: self.puppet.state(database) for database in self.states} == self.states


def play(puppet, scenario):
    others = puppet.cluster.other.values()
    for session in others:
        reset(session)
    running = Play(puppet)
    for step in scenario.steps:
        running.step(step)
    answer = puppet.ask(scenario.end)
    assert re.fullmatch(scenario.answer, answer), answer
    assert "/".join(str(session.run(READ)[0]) for session in others) == scenario.data
    running.check_connections()


@pytest.fixture(scope="module")
def cluster():
    with stage(postgres=["fsync=off"]) as cluster:
        yield cluster


@pytest.mark.parametrize("name", SCENARIOS, ids=lambda name: name.replace(" ", "_"))
@pytest.mark.parametrize("client", slow_except(CLIENTS, "libpq_libmariadb", "psycopg2_pymysql", "jdbc"))
def test_scenario(puppet, name):
    scenario = SCENARIOS[name]
    if puppet.client == "jdbc" and name == "ROLLBACK as SQL in MariaDB":  # A joining pool lets no refusal be ignored.
        scenario = Scenario([P, M, "run my ROLLBACK -> error 1399", f"run my {ADD} -> error"], "rolled back 1399",
                            "0/0")
    if puppet.client in PYTHON and name == "a failed NOWAIT and an unknown savepoint":  # The program has given work up.
        scenario = Scenario(scenario.steps, "rolled back", "0/0")
    for database in DATABASES:
        puppet.open(database, *scenario.settings)
    play(puppet, scenario)

    # The library sends other SQL to a session that has written before, and to one with its own idle limit.
    for database in DATABASES:
        puppet.open(database, "manual", *scenario.settings)
        puppet.locally(database, *OWN_SETTINGS[database])
    if "read_only" not in scenario.settings:
        play(puppet, SCENARIOS["a transfer"])
    play(puppet, scenario)
