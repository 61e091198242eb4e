# SPDX-License-Identifier: Apache-2.0
"""A differential test: random statements must have the same results in a branch as in a local transaction.

Each sequence runs in a local transaction, as the only branch, and beside a branch that writes to the other database.
The test compares all answers, those of a second writer, the outcome, the data, and the session's settings afterwards.
Only the differences of doc/guide/connections.md may appear, and the test prints how often they did.

--rounds is the number of sequences for all clients together (default: 360).
"""
import collections
import itertools
import math
import random
import re
from pathlib import Path
from typing import NamedTuple

import pytest

from paths import TOP
from puppets import CLIENTS, DATABASES, GO, Session, reset, stage

SEQUENCES_PER_CONNECTION = 5
UNLISTED = "an unlisted difference"

# Each statement has a weight.  The rows 1 to 3 always exist.  "other" is a transaction of the second writer.
COMMON = {
    "SELECT concat(id, '=', n) FROM t ORDER BY id": 10, "SELECT n FROM t WHERE id = {row}": 4,
    "SELECT n FROM t WHERE id = {row} FOR UPDATE": 4, "SELECT id FROM held FOR UPDATE NOWAIT": 1,
    "SELECT id FROM held FOR UPDATE SKIP LOCKED": 1, "SELECT nothing FROM t": 1,
    "UPDATE t SET n = n + 1 WHERE id = {row}": 10, "UPDATE t SET n = n - 1 WHERE id = {row}": 1,
    "INSERT INTO t VALUES ({row} + 3, 0)": 4, "INSERT INTO t VALUES (7, 0), ({row}, 0)": 1,
    "DELETE FROM t WHERE id = {row} + 3": 2, "SAVEPOINT a": 5, "ROLLBACK TO SAVEPOINT a": 1, "RELEASE SAVEPOINT a": 1,
    "SET TRANSACTION READ ONLY": 1, "SET TRANSACTION ISOLATION LEVEL {level}": 1, "other {row}": 16,
}
STATEMENTS = {
    "pg": COMMON | {
        "LOCK TABLE t IN SHARE MODE": 2, "SELECT n FROM t WHERE id = {row} FOR SHARE": 1,
        "SELECT pg_try_advisory_xact_lock({row})": 1, "INSERT INTO deferred VALUES ({row})": 4,
        "SET CONSTRAINTS ALL IMMEDIATE": 1,
        "SET work_mem = '{row}MB'": 2, "SET LOCAL work_mem = '9MB'": 1, "SET search_path = public": 1, "RESET ALL": 1,
        "SET application_name = 'mine'": 1, "SET synchronous_commit = off": 1, "SET ROLE tenant": 1,
        "SET LOCAL ROLE tenant": 1,
        "SHOW transaction_isolation": 1, "SHOW transaction_read_only": 1, "SELECT current_user::text": 1,
        "SHOW application_name": 1, "SHOW idle_in_transaction_session_timeout": 1,
        "NOTIFY news": 1, "LISTEN silence": 1, "CREATE TEMPORARY TABLE scratch (n int)": 1,
        "DECLARE kept CURSOR WITH HOLD FOR SELECT 1": 1,
    },
    "my": COMMON | {
        "SELECT n FROM t WHERE id = {row} LOCK IN SHARE MODE": 2, "INSERT IGNORE INTO t VALUES ({row}, 0)": 1,
        "SET @mine = {row}": 2, "SET sql_mode = 'ANSI'": 1, "SET SESSION TRANSACTION ISOLATION LEVEL {level}": 1,
        "SELECT last_insert_id()": 1, "CREATE TEMPORARY TABLE scratch (n int)": 1,
        "CREATE TABLE IF NOT EXISTS t (n int)": 1,
    },
}
LEVELS = ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"]
SETTINGS = {"manual": 0.5, "serializable": 0.25, "read_only": 0.1}  # of the driver, with their probabilities

CLEAN_SESSION = {
    "pg": ["RESET ALL; RESET ROLE; CLOSE ALL; UNLISTEN *; DISCARD TEMP; SET default_transaction_isolation = '{level}'"],
    "my": ["SET @mine = NULL, sql_mode = DEFAULT", "SET SESSION TRANSACTION ISOLATION LEVEL {level}"],
}
PG_LEFTOVERS = ("SELECT concat_ws(' ', (SELECT count(*) FROM pg_listening_channels()), to_regclass('scratch'), "
                "(SELECT count(*) FROM pg_cursors WHERE is_holdable))")


class Difference(NamedTuple):
    """The patterns match the step, its answer in the branch, and a part of the run's description.

    The branch must then behave like a local transaction without this step, or like one that begins with `first`.
    """

    database: str
    step: str
    answer: str
    run: str = ""
    first: str = ""


USE_INNODB = "SELECT id FROM acct LOCK IN SHARE MODE"  # Like the marker, this statement takes no snapshot.

# These clients tell txcoord the driver's level, so their branch is serializable across databases.
ACROSS = r"^(?=(psycopg2?|go)_\w+, \[[^]]*'serializable')"

NO_SAVEPOINT = "; its savepoint did not exist"
ABOVE_READ_COMMITTED = "('serializable'|(REPEATABLE READ|SERIALIZABLE), )"

# After these differences, no local transaction behaves like the branch.  So `compare` checks them itself.
REFUSED_LATE = "A write in a read-only transaction"
SETTINGS_STAY = "Settings after a failed commit"
STOPPED = "Work after a refusal in JDBC"

STOPS_JDBC = "error 1399", "error 1568", "error 25001"
UNWRITTEN = r"1=(0|\d+00) 2=(0|\d+00) 3=(0|\d+00)( 1)?"  # Only the second writer's work may stay.

DIFFERENCES = {
    "Work that cannot be prepared": Difference(
        "pg", "commit", "rolled back 0A000|retry", f"(two phases|{ACROSS}).*(NOTIFY|LISTEN|TEMPORARY|WITH HOLD)"),
    "READ ONLY after a write": Difference(
        "pg", "commit", "rolled back 25006", "(INSERT|UPDATE|DELETE|CREATE|FOR SHARE).*SET TRANSACTION READ ONLY"),
    "READ ONLY as SQL": Difference("pg", "the session", "committed", "two phases.*SET TRANSACTION READ ONLY"),
    "A cursor after a failed commit": Difference("pg", "the session", "retry", "WITH HOLD"),
    "Two settings": Difference("pg", "SHOW (application_name|idle_in_transaction_session_timeout)", "ok .+"),
    "Statements that commit": Difference("my", "CREATE TABLE .*", "error 1399"),
    "Temporary tables in MySQL": Difference("my", "CREATE TEMPORARY .*", "error 4091"),
    "Read-only in JDBC": Difference("my", ".*", "error 1792", "jdbc.*read_only"),
    "A late SET TRANSACTION": Difference("my", ".*", ".*", "jdbc.*TRANSACTION", first=USE_INNODB),
    "A failed ROLLBACK TO": Difference("my", "commit", "rolled back.*", NO_SAVEPOINT),
    "An early savepoint": Difference("my", ".*", ".*", "SAVEPOINT a;.*ROLLBACK TO", first=USE_INNODB),
    "More conflicts": Difference("pg", "commit", "retry", f"{ACROSS}.* other "),
    "SET TRANSACTION READ ONLY": Difference("pg", "commit", "rolled back TXC02", f"{ACROSS}.*TRANSACTION READ ONLY"),
    "Table locks above READ COMMITTED": Difference("pg", "commit", "retry", f"{ABOVE_READ_COMMITTED}.*LOCK TABLE"),
    "An early snapshot": Difference("pg", ".*", ".*", f"ISOLATION LEVEL|{ABOVE_READ_COMMITTED}.* other ", "SELECT 1"),
}


def random_sequence(rng, database):
    statements = STATEMENTS[database]
    steps = ["SET TRANSACTION ISOLATION LEVEL {level}"] if database == "pg" and rng.random() < 0.2 else []
    for sql in rng.choices(list(statements), list(statements.values()), k=rng.randint(1, 8)):
        steps += ["SAVEPOINT a", sql, "ROLLBACK TO SAVEPOINT a"] if rng.random() < 0.15 else [sql]
    # The query shows whether the transaction has failed.
    steps += ["SELECT 1", "commit" if rng.random() < 0.85 else "rollback"]
    return [step.format(row=rng.randint(1, 3), level=rng.choice(LEVELS)) for step in steps]


class Comparison:
    """Runs sequences in one database, on one connection with random settings."""

    def __init__(self, puppet, database, rng):
        self.puppet, self.database, self.other = puppet, database, puppet.cluster.other[database]
        self.second = "my" if database == "pg" else "pg"
        self.settings = [name for name, probability in SETTINGS.items() if rng.random() < probability]
        self.level = rng.choice(LEVELS)
        for holder in puppet.cluster.holders.values():  # One long transaction would keep all old versions of rows.
            holder.run("ROLLBACK", "BEGIN", "SELECT id FROM held FOR UPDATE")
        puppet.cluster.other["pg"].run("VACUUM t, deferred")
        puppet.open(self.second)
        puppet.open(database, *self.settings)

    def write_meanwhile(self, row):
        """The second writer never waits for a lock, so that each run has the same order of events."""
        begin = "BEGIN ISOLATION LEVEL SERIALIZABLE; LOCK t IN ROW EXCLUSIVE MODE NOWAIT" if self.database == "pg" \
            else "BEGIN"
        try:
            seen = self.other.run(begin, f"SELECT n FROM t WHERE id = {row} FOR UPDATE NOWAIT",
                                  f"UPDATE t SET n = n + 100 WHERE id = {row}", "SELECT n FROM t ORDER BY id")
            self.other.run("COMMIT")
            return f"ok {seen}"
        except self.other.connection.OperationalError as error:
            self.other.run("ROLLBACK")
            return f"error {getattr(error, 'pgcode', error.args[0])}"

    def step(self, step):
        if step.startswith("other"):
            return self.write_meanwhile(step.split()[1])
        return self.puppet.ask(step) if step in ("commit", "rollback") else self.puppet.sql(self.database, step)

    def clean(self):
        reset(self.other)
        if self.database == "pg":
            self.other.run("DELETE FROM deferred WHERE n > 1")
        else:  # The DROP after the run before can have failed.
            self.puppet.sql("my", "DROP TEMPORARY TABLE IF EXISTS scratch")
            self.puppet.sql("my", "COMMIT")
        self.puppet.locally(self.database, *(sql.format(level=self.level) for sql in CLEAN_SESSION[self.database]))

    def remains(self):
        """Returns the data, and the state of the session."""
        data, state = self.other.run("SELECT concat(id, '=', n) FROM t ORDER BY id"), self.puppet.state(self.database)
        if self.database == "my":
            return data, state + [self.puppet.sql("my", "DROP TEMPORARY TABLE scratch"),
                                  self.puppet.sql("my", "COMMIT")]
        return data + self.other.run("SELECT n FROM deferred ORDER BY n"), \
            state + self.puppet.locally("pg", PG_LEFTOVERS)

    def run_locally(self, steps, skipped, first=""):
        """skipped has the answers of the steps that must not run, by their index.  A skipped commit is a rollback."""
        self.clean()
        self.puppet.must(f"local {self.database}")
        if first:
            self.step(first)
        answers = [skipped.get(i) or self.step(step) for i, step in enumerate(steps[:-1])]
        if steps[-1] == "rollback" or len(answers) in skipped:
            self.puppet.must("rollback")
            return [*answers, skipped.get(len(answers), "rolled back"), *self.remains()]
        end = self.step("commit")
        if answers[-1] == "error 25P02":  # Most drivers do not tell that PostgreSQL has rolled back.
            end = answers[-1]
            own = [answer for step, answer in zip(steps, answers) if not step.startswith("other")]
            cause = [answer for answer in own if answer.startswith("error") and answer != end][-1]
            if self.puppet.client == "libpq_libmariadb" and cause in ("error 40001", "error 55P03", "error 25006"):
                end = "retry"  # libpq shows the error to the library, so that txc_run can try again.
            elif self.puppet.client == "libpq_libmariadb" and cause == "error 25001":
                end = cause  # The library adds the remedy.
        end = "committed" if end.startswith("ok") else "retry" if end == "error 40001" \
            else end.replace("error", "rolled back")
        return [*answers, end, *self.remains()]

    def begin_branch(self):
        self.puppet.must("begin")
        self.puppet.must(f"enlist {self.database}")

    def run_in_branch(self, steps, phases):
        self.clean()
        self.begin_branch()
        second = self.puppet.cluster.other[self.second]
        # Go has one setting for all branches.
        may_write = not (self.puppet.client in GO and "read_only" in self.settings)
        if phases == "two phases":
            second.run("UPDATE t SET n = 0 WHERE id = 1")
            self.puppet.must(f"enlist {self.second}")
            assert self.puppet.sql(self.second, "UPDATE t SET n = 1 WHERE id = 1" if may_write
                                   else "SELECT 1") == "ok 1"
        answers = [self.step(step) for step in steps]
        if phases == "two phases" and may_write:
            assert second.run("SELECT n FROM t WHERE id = 1") == [int(answers[-1] == "committed")]
        if self.puppet.client == "jdbc" and any(answer in STOPS_JDBC for answer in answers):
            self.check_stop(steps, answers)
            return None
        return [*answers, *self.remains()]

    def check_stop(self, steps, answers):
        """The session may end with such a transaction, so the connection is replaced, as a pool would do it."""
        *own, end = (answer for step, answer in zip(steps, answers) if not step.startswith("other"))
        later = list(itertools.dropwhile(lambda answer: answer not in STOPS_JDBC, own))
        assert set(later) == {later[0]} and end.startswith("rolled back"), answers
        assert re.fullmatch(UNWRITTEN, " ".join(self.other.run("SELECT concat(id, '=', n) FROM t ORDER BY id")))
        self.puppet.open(self.database, *self.settings)

    def name_of(self, step, answer, run):
        for name, listed in DIFFERENCES.items():
            if listed.database == self.database and re.fullmatch(listed.step, step):
                if re.fullmatch(listed.answer, answer) and re.search(listed.run, run):
                    return name
        return None

    def compare(self, steps, rng):
        """Yields the outcomes and the differences.  After a listed difference, the local transaction runs again,
        so that the rest of the sequence is still compared."""
        whole = self.run_locally(steps, {})
        for phases in rng.sample(["one phase", "two phases"], 2):  # The library remembers a session's last branch.
            run = f"{self.puppet.client}, {self.settings}, {self.level}, {phases}: {'; '.join(steps)}"
            branch, local, skipped, first = self.run_in_branch(steps, phases), whole, {}, ""
            if branch is None:
                yield STOPPED
                whole = self.run_locally(steps, {})
                continue
            if ("ROLLBACK TO SAVEPOINT a", "error 1305") in zip(steps, whole):
                run += NO_SAVEPOINT
            while branch != local:
                i = next(i for i, answer in enumerate(branch) if answer != local[i])
                step = [*steps, "the data", "the session"][i]
                cause = min(i, len(steps) - 1)  # The commit is the cause of a difference that shows after it.
                name = self.name_of(step, branch[cause], run)
                if step == "the session" and skipped.get(cause) == "retry" and branch[i] == whole[i]:
                    yield SETTINGS_STAY  # The session is as after a local commit.
                    break
                if re.search(f"{ACROSS}.*'read_only'", run) and local[i] in ("error 25006", "error 1792", "ok on"):
                    assert re.fullmatch(UNWRITTEN, " ".join(map(str, branch[len(steps)]))), run
                    yield REFUSED_LATE
                    break
                if not name or cause in skipped or first and DIFFERENCES[name].first:
                    yield f"{UNLISTED}: {run}\nstep {i}, {step}:\n  local:  {local[i]}\n  branch: {branch[i]}"
                    return
                yield name
                if DIFFERENCES[name].first:
                    first = DIFFERENCES[name].first
                else:
                    skipped[cause] = branch[cause]
                local = self.run_locally(steps, skipped, first)
            yield branch[len(steps) - 1]


def compare_many(puppet, database, rng, count, kind=Comparison):
    for n in range(count):
        if n % SEQUENCES_PER_CONNECTION == 0:
            comparison = kind(puppet, database, rng)
        yield from comparison.compare(random_sequence(rng, database), rng)


@pytest.fixture(scope="module")
def cluster():
    with stage(postgres=["fsync=off"]) as cluster:
        cluster.other["pg"].run("CREATE TABLE deferred (n int UNIQUE INITIALLY DEFERRED); "
                                "INSERT INTO deferred VALUES (1)", "GRANT ALL ON deferred TO app, tenant")
        # With an index, the conflicts of SERIALIZABLE would depend on its pages, which change between two runs.
        for scan in "enable_indexscan", "enable_bitmapscan":
            cluster.other["pg"].run(f"SET {scan} = off", f"ALTER ROLE app SET {scan} = off")
        cluster.holders = {database: Session(cluster, database) for database in DATABASES}
        yield cluster


@pytest.mark.slow
@pytest.mark.hunt(minutes=3, rounds=5000)
@pytest.mark.parametrize("database", DATABASES)
@pytest.mark.parametrize("client", CLIENTS)
def test_a_branch_behaves_like_a_local_transaction(puppet, database, rng, rounds):
    count = math.ceil((rounds or 360) / len(CLIENTS) / len(DATABASES))
    seen = collections.Counter(compare_many(puppet, database, rng, count))
    unlisted = sorted((text for text in seen if text.startswith(UNLISTED)), key=len)
    print(*unlisted[:10], sep="\n", end="")
    assert len(unlisted) == 0
    print(f"\n    {puppet.client}, {database}: {count} sequences; {dict(sorted(seen.items()))}")


class Meddling(Comparison):
    """Acts like a library whose own SQL takes a lock in PostgreSQL, or the snapshot in MariaDB."""

    def begin_branch(self):
        super().begin_branch()
        self.step("LOCK TABLE t IN SHARE MODE" if self.database == "pg" else "SELECT id FROM acct")


@pytest.mark.parametrize("database, step", [("pg", "other"), ("my", "SELECT|UPDATE|SET TRANSACTION")], ids=DATABASES)
@pytest.mark.parametrize("client", CLIENTS[:1])
def test_the_comparison_notices_a_library_that_meddles(puppet, database, step):
    seen = compare_many(puppet, database, random.Random(1), 300, Meddling)
    assert any(re.match(rf"{UNLISTED}.*\nstep \d+, ({step})", text) for text in seen)


def test_the_page_lists_each_difference():
    page = Path(TOP, "doc/guide/connections.md").read_text(encoding="utf-8")
    assert [name for name in [*DIFFERENCES, REFUSED_LATE, SETTINGS_STAY, STOPPED] if f"**{name}**" not in page] == []
