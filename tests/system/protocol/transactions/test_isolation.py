# SPDX-License-Identifier: Apache-2.0
"""SERIALIZABLE holds across databases: the known anomalies, each with its rows in two databases, and the rare paths.

No schedule depends on time.  It goes on when its last step has ended or waits for a lock.  The anomalies are those of
Adya ("Weak Consistency", 1999) and of Kleppmann's Hermitage.
"""
import concurrent.futures
import contextlib
import itertools
import re

import psycopg2
import pytest

import txcoord
from cases import slow_except
from cluster import Cluster, await_nothing_in_doubt, poll
from databases import procedures_of
from isolation import ERRORS, RMS, Statements, ThreeDatabases

PATIENCE = 300  # seconds
TABLES = "CREATE TABLE entry (id int PRIMARY KEY, amount int); CREATE TABLE note (id int)"
READ, SUM = "SELECT amount FROM entry WHERE id = 1", "SELECT sum(amount) FROM entry"
WRITE = "UPDATE entry SET amount = amount + 1 WHERE id = 1"

# A step is a letter, the number of a transaction, and a database (x or y):
#     r reads the row 1    w writes it    s sums the table up    i inserts a row    c commits    a rolls back
SCHEDULES = {
    "overdraft with updates": "r1x r2x r2y w2x c2 r1y w1y c1",
    "overdraft with inserts": "s1x s2x s2y i2x c2 s1y i1y c1",
    "G0 write cycle": "w1x w2y w2x w1y c1 c2",
    "G1a aborted read": "w1x w1y r2x a1 r2y c2",
    "G1b intermediate read": "w1x w1y r2x w1x c1 r2y c2",
    "G1c circular information flow": "w1x w2y r1y r2x c1 c2",
    "OTV observed transaction vanishes": "w1x w1y w2x c1 r3x w2y r3y c2 r3y r3x c3",
    "PMP predicate with many preceders": "s1x i2x i2y c2 s1y c1",
    "P4 lost update": "r1x r2x w2x w2y c2 w1y w1x c1",
    "G-single read skew": "r1x w2x w2y c2 r1y c1",
    "G2-item write skew": "r1x r1y r2x r2y w1x w2y c1 c2",
    "G2 anti-dependency cycle": "s1x s1y s2x s2y i1x i2y c1 c2",
    "read-only anomaly": "r1x w2x c2 r3x r3y c3 w1y c1",
}
PAIRS = {"pg_my": ("bank_pg", "bank_my"), "my_pg": ("bank_my", "bank_pg"), "pg_pg": ("bank_pg", "two_pg")}
WAYS = "agents", "own", "3pc"


@pytest.fixture(scope="module")
def cluster():
    with ThreeDatabases(TABLES, {"lease": "60s", "lock_timeout": f"{PATIENCE}s"}) as cluster:
        yield cluster.start()


@pytest.fixture
def client(cluster):
    for rm in RMS:
        cluster.run(rm, "DELETE FROM entry; INSERT INTO entry VALUES (1, 50)")
    with txcoord.Client(cluster.endpoint) as client, contextlib.ExitStack() as stack:
        client.connect = lambda rm: stack.enter_context(Closing(cluster.connect(rm)))
        yield client


class Closing(contextlib.closing):
    """PyMySQL refuses to close a connection that txcoord has closed."""

    def __exit__(self, *error):
        with contextlib.suppress(*ERRORS):
            super().__exit__(*error)


def begin(client, way, isolation="serializable", **options):
    tx = client.begin(timeout=PATIENCE, isolation=isolation, mode="3pc" if way == "3pc" else "2pc", **options)
    return Statements(tx, client.connect if way == "own" else None)


def amounts(cluster):
    return [int(cluster.run(rm, READ)[0][0]) for rm in RMS]


# --- schedules


class Player:
    """One transaction of a schedule, with a thread of its own.  After an error it skips its other steps."""

    def __init__(self, begin_transaction):
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.statements = self.thread.submit(begin_transaction).result()
        self.futures = []
        self.steps = []  # the letter, the resource manager, and the number that was read or written
        self.state = "open"

    def is_busy(self):
        return bool(self.futures) and not self.futures[-1].done()

    def submit(self, *step):
        self.futures.append(self.thread.submit(self.play, *step))

    def play(self, letter, rm, value):
        tx = self.statements.tx
        if self.state != "open":
            return
        try:
            if letter == "c":
                tx.commit()
                self.state = "committed"
            elif letter == "a":
                tx.rollback()
                self.state = "rolled back"
            elif letter in "rs":
                self.steps.append((letter, rm, int(self.statements.run(rm, READ if letter == "r" else SUM)[0])))
            else:
                self.statements.run(rm, f"UPDATE entry SET amount = {value} WHERE id = 1" if letter == "w" else
                                    f"INSERT INTO entry VALUES ({value}, {value})")
                self.steps.append((letter, rm, value))
        except ERRORS as error:
            assert not isinstance(error, txcoord.Error) or error.retryable, error
            self.state = "rolled back"
            tx.close()


def count_waiters(cluster):
    """The sweep and autovacuum can wait for locks, too, and must not count."""
    in_postgres = cluster.run("bank_pg", "SELECT count(*) FROM pg_stat_activity WHERE usename IN ('txagent', 'app') "
                                         "AND pg_blocking_pids(pid) <> '{}'")
    status = "performance_schema" if cluster.mariadb.is_mysql else "information_schema"
    in_mariadb = cluster.run("bank_my", f"SELECT variable_value FROM {status}.global_status "
                                        "WHERE variable_name = 'Innodb_row_lock_current_waits'")
    return int(in_postgres[0][0]) + int(in_mariadb[0][0])


def is_serial(order, final):
    """True if these transactions, one after the other, would read what they have read, and leave these tables."""
    tables = {rm: {1: 50} for rm in RMS}
    for letter, rm, value in itertools.chain(*(player.steps for player in order)):
        if letter in "wi":
            tables[rm][1 if letter == "w" else value] = value
        elif value != (tables[rm][1] if letter == "r" else sum(tables[rm].values())):
            return False
    return tables == final


def is_serializable(cluster, client, schedule, pair, way, isolation="serializable"):
    steps = SCHEDULES[schedule].split()
    databases = dict(zip("xy", PAIRS[pair]))
    players = {number: Player(lambda: begin(client, way, isolation)) for number in {step[1] for step in steps}}

    def is_at_rest():
        busy = sum(player.is_busy() for player in players.values())
        return busy == 0 or count_waiters(cluster) >= busy

    for position, step in enumerate(steps):
        players[step[1]].submit(step[0], databases.get(step[2:]), 100 << position)
        poll(is_at_rest, PATIENCE, f"the step {step} ends or waits")
    for player in players.values():
        player.thread.shutdown()
        for future in player.futures:
            future.result()

    committed = [player for player in players.values() if player.state == "committed"]
    assert committed, "every transaction was rolled back"
    final = {rm: {int(key): int(amount) for key, amount in cluster.run(rm, "SELECT id, amount FROM entry")}
             for rm in RMS}
    return any(is_serial(order, final) for order in itertools.permutations(committed))


@pytest.mark.parametrize("pair, way", slow_except(itertools.product(PAIRS, WAYS), ("pg_my", "agents"),
                                                  ("pg_pg", "own")))
@pytest.mark.parametrize("schedule", SCHEDULES)
def test_no_anomaly(cluster, client, schedule, pair, way):
    assert is_serializable(cluster, client, schedule, pair, way)


@pytest.mark.parametrize("schedule", ["overdraft with updates", "overdraft with inserts", "G-single read skew",
                                      "read-only anomaly"])
def test_the_anomaly_appears_without_validation(cluster, client, schedule):
    with cluster.without_validation():
        assert not is_serializable(cluster, client, schedule, "pg_my", "agents")


def test_the_anomaly_appears_at_a_lower_level(cluster, client):
    assert not is_serializable(cluster, client, "G2-item write skew", "pg_my", "own", "repeatable read")


# --- the rare paths


def overtake_locally(cluster):
    cluster.run("bank_pg", f"BEGIN ISOLATION LEVEL SERIALIZABLE; {WRITE}; COMMIT")


def write(client, way, *rms):
    statements = begin(client, way)
    with statements.tx:
        for rm in rms:
            statements.run(rm, WRITE)


@contextlib.contextmanager
def prepared_reader(client, rm):
    """A called service reads, and its caller commits at the end of the block."""
    with client.begin(isolation="serializable", timeout=PATIENCE) as root:
        part = client.join(root.export())
        connection = client.connect(rm)
        Statements(part, lambda _: connection).run(rm, READ)
        part.forbid_writes("a reader that is prepared has not written")
        root.reattach(part.detach())
        yield


@pytest.mark.parametrize("way", WAYS)
def test_a_writer_cannot_overtake_a_reader_that_has_voted(cluster, client, way):
    with prepared_reader(client, "bank_pg"):
        with pytest.raises(txcoord.RolledBack, match="could not serialize access across databases") as failure:
            write(client, way, "bank_pg")
        assert failure.value.retryable and failure.value.sqlstate == "40001"
        write(client, way, "two_pg")

    write(client, way, "bank_pg")
    assert amounts(cluster) == [51, 51, 50]


def test_a_prepared_reader_of_mariadb_keeps_its_locks_without_its_session(cluster, client):
    with prepared_reader(client, "bank_my"):
        assert cluster.run("bank_my", READ + " FOR UPDATE SKIP LOCKED") == []


@pytest.mark.parametrize("read_only", [False, True])
@pytest.mark.parametrize("way", ["agents", "own"])
def test_a_rollback_to_an_early_savepoint_keeps_the_locks_of_reads(cluster, client, way, read_only):
    statements = begin(client, way, read_only=read_only)
    with statements.tx:
        for sql in "SAVEPOINT early", READ, "ROLLBACK TO SAVEPOINT early":
            statements.run("bank_my", sql)
        assert cluster.run("bank_my", READ + " FOR UPDATE SKIP LOCKED") == []


def test_the_query_cache_answers_no_serializable_read(cluster, client):
    if not cluster.mariadb.is_mysql:
        cluster.run("bank_my", "SET GLOBAL query_cache_size = 1048576, query_cache_type = ON")
    for isolation in "repeatable read", "serializable":
        statements = begin(client, "own", isolation, read_only=isolation == "serializable")
        with statements.tx:
            statements.run("bank_my", READ)
            is_locked = cluster.run("bank_my", READ + " FOR UPDATE SKIP LOCKED") == []
    assert is_locked


def test_a_called_service_that_is_overtaken_holds_nobody_up(cluster, client):
    with contextlib.closing(client.begin(isolation="serializable")) as root:
        part = client.join(root.export())
        Statements(part, client.connect).run("bank_pg", READ)
        overtake_locally(cluster)
        with pytest.raises(txcoord.RolledBack, match="across databases"):
            part.detach()
        write(client, "agents", "bank_pg")


def test_a_reader_that_votes_with_its_last_statement_is_prepared(cluster, client):
    with client.begin(isolation="serializable") as tx:
        tx.execute("bank_pg", READ, last=True)
        with pytest.raises(txcoord.RolledBack, match="could not serialize"):
            write(client, "agents", "bank_pg")


@pytest.mark.parametrize("way", ["agents", "own"])
def test_no_writer_passes_a_reader_that_has_lost_its_locks_in_a_restart(cluster, client, way):
    def can_write():
        with contextlib.suppress(txcoord.Error):
            write(client, way, "bank_my")
            return True
        return False

    def can_use_lower_level():
        with contextlib.suppress(txcoord.Error), client.begin() as tx:
            return tx.execute("bank_my", READ).scalar() == 50
        return False

    with prepared_reader(client, "bank_my"):
        cluster.mariadb.kill()
        cluster.mariadb.start()
        poll(can_use_lower_level, 60, "the agent is back")
        with pytest.raises(txcoord.Error, match="from before its restart") as failure:
            write(client, way, "bank_my")
        assert failure.value.retryable

    poll(can_write, 60, "the reader has ended")


def test_a_new_agent_validates_a_branch_before_it_votes(cluster, client):
    cluster.restart("agent_pg", "--crash-at", "work.after.PREPARE:1")
    cluster.wait_ready()
    statements = begin(client, "agents")
    statements.run("bank_pg", READ)
    statements.run("bank_my", WRITE)

    with concurrent.futures.ThreadPoolExecutor() as threads:
        commit = threads.submit(statements.tx.commit)
        poll(lambda: not cluster.processes["agent_pg"].running(), 60, "the agent dies before its vote")
        overtake_locally(cluster)
        cluster.restart("agent_pg")
        with pytest.raises(txcoord.RolledBack, match="could not serialize") as failure:
            commit.result()

    assert failure.value.retryable
    cluster.wait_ready()
    await_nothing_in_doubt(cluster)
    assert amounts(cluster) == [51, 50, 50]


def test_a_new_agent_does_not_validate_a_lower_level(cluster, client):
    with prepared_reader(client, "bank_pg"), concurrent.futures.ThreadPoolExecutor() as threads:
        overtake_locally(cluster)
        cluster.restart("agent_pg", "--crash-at", "work.after.PREPARE:1")
        cluster.wait_ready()
        statements = begin(client, "agents", "read committed")
        for rm in "bank_pg", "bank_my":
            statements.run(rm, WRITE)

        commit = threads.submit(statements.tx.commit)
        poll(lambda: not cluster.processes["agent_pg"].running(), 60, "the agent dies before its vote")
        cluster.restart("agent_pg")
        commit.result()
        cluster.wait_ready()


@pytest.mark.parametrize("way", WAYS)
def test_a_branch_that_loses_its_connection_in_its_validation_does_not_commit(cluster, client, way):
    """The agent's own account validates again, and finds the branch overtaken."""
    check_order = cluster.postgres.psql("-c", "SELECT pg_get_functiondef('txcoord.check_order'::regproc)")
    dying = re.sub(r"\nBEGIN\n", "\nBEGIN\nIF session_user <> 'txagent_recovery' THEN "
                   "SET LOCAL ROLE NONE; PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(60); END IF;\n",
                   check_order)
    statements = begin(client, way)
    statements.run("bank_pg", READ)
    statements.run("bank_my", WRITE)
    overtake_locally(cluster)

    with cluster.replaced("bank_pg", "check_order", dying), pytest.raises(txcoord.RolledBack) as failure:
        statements.tx.commit()

    assert failure.value.retryable
    poll(lambda: cluster.postgres.prepared() == 0, 60, "the branch is rolled back")
    assert amounts(cluster) == [51, 50, 50]


def test_a_connection_that_is_serializable_asks_for_the_same(cluster, client):
    connection = client.connect("bank_pg")
    connection.set_session(isolation_level="SERIALIZABLE")
    with pytest.raises(txcoord.RolledBack, match="across databases"), client.begin() as tx:
        Statements(tx, lambda _: connection).run("bank_pg", READ)
        overtake_locally(cluster)


@pytest.mark.parametrize("way", WAYS)
def test_transactions_without_a_conflict_all_commit(cluster, client, way):
    """The rows of txcoord itself must cause no conflict, also when the planner knows that their table is empty."""
    cluster.run("bank_pg", "VACUUM ANALYZE txcoord.serializable")
    with prepared_reader(client, "bank_pg"):
        writers = [begin(client, way) for _ in range(3)]
        for number, statements in enumerate(writers):
            statements.run("bank_pg", f"INSERT INTO note VALUES ({number})")
        for statements in writers:
            statements.tx.commit()


def test_a_lower_level_pays_nothing(cluster, client):
    failing = "CREATE OR REPLACE FUNCTION txcoord.{} RETURNS bool LANGUAGE sql AS 'SELECT 1 / 0 = 0'"
    with cluster.replaced("bank_pg", "check_order", failing.format("check_order(branch text, wrote bool)")), \
            cluster.replaced("bank_pg", "mark_serializable",
                             failing.format("mark_serializable(wrote bool, read_only bool)")):
        for way in WAYS:
            statements = begin(client, way, "repeatable read")
            with statements.tx:
                for rm in RMS:
                    statements.run(rm, WRITE)


# --- read-only transactions, and refusals


@pytest.mark.parametrize("way", WAYS)
def test_a_read_only_transaction_is_included(cluster, client, way):
    for is_overtaken in False, True:
        statements = begin(client, way, read_only=True)
        with pytest.raises(txcoord.RolledBack, match="across databases") if is_overtaken else contextlib.nullcontext():
            with statements.tx:
                for rm in RMS:
                    statements.run(rm, "SELECT count(*) FROM entry GROUP BY amount")
                if is_overtaken:
                    overtake_locally(cluster)


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
@pytest.mark.parametrize("way", ["agents", "own", "callee"])
def test_a_read_only_transaction_cannot_write(cluster, client, way, rm):
    with pytest.raises(ERRORS, match="(?i)read.only") as failure:
        statements = begin(client, way, read_only=way != "callee")
        with statements.tx as root:
            if way == "callee":
                statements = Statements(client.join(root.export(), read_only=True), client.connect)
            statements.run(rm, WRITE)
            if way == "callee":
                root.reattach(statements.tx.detach())

    assert not getattr(failure.value, "retryable", False)
    assert amounts(cluster) == [50, 50, 50]


@pytest.mark.parametrize("mode", ["2pc", "3pc"])
def test_a_batch_is_serializable(cluster, client, mode):
    failing = "CREATE OR REPLACE FUNCTION txcoord.is_overtaken(branches int8[]) RETURNS bool LANGUAGE sql RETURN true"
    statements = [("bank_pg", READ), ("bank_my", WRITE)]
    with cluster.replaced("bank_pg", "is_overtaken", failing), pytest.raises(txcoord.RolledBack, match="across data"):
        client.oneshot(statements, isolation="serializable", batch=True, mode=mode)

    client.oneshot(statements, isolation="serializable", batch=True, mode=mode)
    assert amounts(cluster) == [50, 50, 51]


def test_a_called_service_has_the_level_of_its_caller(client):
    with client.begin(isolation="serializable") as root:
        with client.join(root.export(), isolation="read committed") as part:
            assert part.isolation == txcoord.Isolation.SERIALIZABLE
            assert Statements(part, client.connect).run("bank_pg", "SHOW transaction_isolation") == ["serializable"]
        root.reattach(part.receipt)


@pytest.mark.parametrize("rm, settings, advice", [("mem_a", {}, "only PostgreSQL, MariaDB and MySQL"),
                                                  ("bank_pg", {"last_resource": True}, "a last resource")])
def test_a_resource_manager_that_cannot_keep_the_order_is_refused_at_once(rm, settings, advice):
    with Cluster(agents=("mem" if rm == "mem_a" else "pg",), settings=settings) as cluster:
        if rm == "bank_pg":
            cluster.start_databases(rows=1)
        cluster.start_daemons()
        with txcoord.Client(cluster.endpoint) as client, pytest.raises(txcoord.Error, match=advice) as failure:
            with client.begin(isolation="serializable") as tx:
                tx.execute(rm, "get k" if rm == "mem_a" else "SELECT 1")
                pytest.fail("the statement has run")
    assert not failure.value.retryable


@pytest.mark.parametrize("way, first", [("own", "SAVEPOINT a"), ("agents", "SAVEPOINT a"),
                                        ("agents", "SET LOCAL work_mem = 5000|SAVEPOINT a")])
def test_a_first_query_in_a_read_only_savepoint_is_protected(cluster, client, way, first):
    """PostgreSQL ignores the reads of a transaction that is READ ONLY when it takes its snapshot."""
    one, other = begin(client, way), begin(client, way)
    for sql in *first.split("|"), "SET TRANSACTION READ ONLY", READ, "RELEASE a":
        one.run("bank_pg", sql)
    with one.tx, other.tx:
        other.run("two_pg", READ)
        other.run("bank_pg", WRITE)
        other.tx.commit()
        one.run("two_pg", WRITE)
        with pytest.raises(txcoord.RolledBack, match="serialize"):
            one.tx.commit()


@pytest.mark.parametrize("isolation", ["repeatable read", "serializable"])
def test_an_agent_takes_the_snapshot_after_the_first_locks(cluster, client, isolation):
    with client.begin(isolation=isolation) as tx:
        for sql in "SET LOCAL lock_timeout = 7000", "LOCK note":
            tx.execute("bank_pg", sql)
        cluster.run("bank_pg", WRITE)
        results = tx.execute_list([("bank_pg", sql) for sql in ("LOCK entry", READ, "SHOW lock_timeout", WRITE)])
        assert [result.scalar() for result in results[1:3]] == [51, "7s"]
    assert amounts(cluster) == [52, 50, 50]


@pytest.mark.parametrize("sqls, commits", [
    (["TRUNCATE note", "INSERT INTO note VALUES (1)"], True),
    (["CREATE TABLE mine (i int)", "TABLE mine", "DROP TABLE mine"], True),
    (["LOCK note", "TABLE note", "TRUNCATE note"], False)])
def test_an_enlisted_branch_may_lock_a_table_whose_old_rows_it_does_not_read(cluster, client, sqls, commits):
    cluster.run("bank_pg", "GRANT TRUNCATE ON note TO app; GRANT CREATE ON SCHEMA public TO app")
    statements = begin(client, "own", "repeatable read")
    with contextlib.nullcontext() if commits else pytest.raises(txcoord.RolledBack, match="note"), statements.tx:
        statements.run("bank_pg", "SELECT 1")
        cluster.run("bank_pg", "INSERT INTO note VALUES (2)")
        for sql in sqls:
            statements.run("bank_pg", sql)


def test_a_branch_cannot_lower_its_level(client):
    statements = begin(client, "own")
    with contextlib.suppress(psycopg2.Error):  # From version 16, the server refuses this itself.
        statements.run("bank_pg", "RESET transaction_isolation")
    with pytest.raises(txcoord.RolledBack, match="has lowered the isolation level|had failed") as failure:
        statements.tx.commit()
    assert not failure.value.retryable


@pytest.mark.parametrize("way", ["agents", "own"])
def test_mariadb_without_the_new_procedure_says_so(cluster, client, way):
    cluster.run("bank_my", f"DROP PROCEDURE {procedures_of('bank')}.txcoord_begin")
    try:
        with pytest.raises(txcoord.Error, match="txctl setup"), begin(client, way, read_only=True).tx as tx:
            Statements(tx, client.connect if way == "own" else None).run("bank_my", READ)
    finally:
        cluster.mariadb.install(app="app")


@pytest.mark.parametrize("way", ["agents", "own"])
def test_a_database_that_was_set_up_by_an_earlier_version_says_so(cluster, client, way):
    with cluster.replaced("bank_pg", "mark_serializable", "DROP FUNCTION txcoord.mark_serializable"):
        with pytest.raises(txcoord.Error, match="txctl setup") as failure:
            write(client, way, "bank_pg")
    assert not failure.value.retryable


def test_a_stranger_cannot_hold_the_others_up(cluster):
    cluster.run("bank_pg", "CREATE ROLE stranger LOGIN")
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo("stranger"))) as connection:
        connection.set_session(isolation_level="SERIALIZABLE")
        with pytest.raises(psycopg2.errors.InsufficientPrivilege):
            connection.cursor().execute("SELECT txcoord.mark_serializable(false, false)")
