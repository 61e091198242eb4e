# SPDX-License-Identifier: Apache-2.0
"""What works on a plain driver also works through an agent: large values and results, COPY, savepoints, and changes of
the schema.  The tests call the C library through its binding for Python."""
import asyncio
import concurrent.futures
import contextlib
import itertools
import json
import re
import resource
import subprocess
import sys
import time

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.aio
from cluster import Cluster, poll
from examples import blocks
from paths import PYTHONPATH
from txcoord import Code, Statement

PG, MY = "bank_pg", "bank_my"
BOTH = pytest.mark.parametrize("rm", [PG, MY])
MB = 1 << 20
SERIES = {PG: "(SELECT generate_series(1, {}) AS seq) AS series", MY: "seq_1_to_{}"}


def sql_for(rm, sql):
    """The statements of this module have ? for each parameter."""
    numbers = itertools.count(1)
    return sql if rm == MY else "".join(f"${next(numbers)}" if letter == "?" else letter for letter in sql)


def many_rows(rm, count):
    """Returns a query with so many rows of about a kilobyte."""
    return f"SELECT seq, repeat('x', 1000) FROM {SERIES[rm].format(count)}"


def as_administrator(cluster, rm, sql):
    return cluster.postgres.psql("-c", sql) if rm == PG else cluster.mariadb.sql(sql)


def ids(cluster, rm):
    return [int(word) for word in as_administrator(cluster, rm, "SELECT id FROM item ORDER BY id").split()]


def add(tx, rm, number, text=""):
    return tx.execute(rm, sql_for(rm, "INSERT INTO item VALUES (?, ?)"), [number, text])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        for table in "item", "twin", "changing":
            cluster.postgres.psql("-c", f"CREATE TABLE {table} (id int PRIMARY KEY, body text)")
            cluster.mariadb.sql(f"CREATE TABLE {table} (id INT PRIMARY KEY, body LONGTEXT)")
        cluster.mariadb.sql("CREATE PROCEDURE add_again (number INT) INSERT INTO item VALUES (number, '')")
        cluster.postgres.grant_tables()
        cluster.mariadb.grant_tables()
        cluster.mariadb.sql("GRANT SELECT ON bank.* TO txagent@localhost")  # for the tables of sequences
        cluster.start_daemons()
        yield cluster


@pytest.fixture
def client(cluster):
    for rm in PG, MY:
        as_administrator(cluster, rm, "DELETE FROM item; DELETE FROM twin")
    with txcoord.Client(cluster.endpoint) as client:
        yield client


# --- sizes


@BOTH
@pytest.mark.parametrize("at_commit", [False, True])
def test_a_value_can_be_larger_than_a_message(client, rm, at_commit):
    value = "".join(f"{number:08}" for number in range(3 * MB // 8))
    statements = [(one, sql_for(one, "INSERT INTO item VALUES (1, ?)"), [value if one == rm else ""])
                  for one in (PG, MY)]
    with client.begin() as tx:
        (tx.execute_at_commit if at_commit else tx.execute_list)(statements)
    with client.begin() as tx:
        assert tx.execute(rm, "SELECT body FROM item").scalar() == value


def test_a_statement_beyond_the_limit_of_the_agent_names_that_setting(client):
    with pytest.raises(txcoord.Error, match="statement_size"), client.begin() as tx:
        add(tx, PG, 1, "x" * (17 * MB))


@pytest.mark.parametrize("at_commit", [False, True])
def test_a_huge_parameter_is_refused_before_it_is_copied(client, at_commit):
    statements = [(PG, "INSERT INTO item VALUES (1, $1)", [bytes(500 * MB)])]  # Its pages are not in memory yet.
    peak_kib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    with pytest.raises(txcoord.Error, match="was not sent.*statement_size"), client.begin() as tx:
        (tx.execute_at_commit if at_commit else tx.execute_list)(statements)
    assert (resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - peak_kib) * 1024 < 50 * MB


@BOTH
def test_a_result_can_be_larger_than_a_message(client, rm):
    with client.begin() as tx:
        result = tx.execute(rm, many_rows(rm, 20000))
    assert result.rows == [(number, "x" * 1000) for number in range(1, 20001)]


@pytest.mark.parametrize("parallel", [False, True])
def test_each_statement_of_a_list_gets_its_own_pieces(client, parallel):
    counts = [(PG, 1), (PG, 300), (PG, 0), (PG, 500), (MY, 700), (MY, 2), (MY, 130), (PG, 200)]
    with client.begin(parallel=parallel) as tx:
        results = tx.execute_list([Statement(rm, many_rows(rm, count), rows=count) for rm, count in counts])
    assert [[row[0] for row in result] for result in results] == [list(range(1, count + 1)) for _, count in counts]


@BOTH
def test_expected_rows_count_all_pieces(client, rm):
    with pytest.raises(txcoord.Error, match="is 500, but 499") as caught, client.begin() as tx:
        tx.execute_list([Statement(rm, "SELECT 1"), Statement(rm, many_rows(rm, 500), rows=499),
                         Statement(rm, many_rows(rm, 500))])
    assert caught.value.statement == 1


# --- queries in pieces


def test_the_rows_of_one_database_are_copied_into_another(cluster, client):
    with client.begin() as tx:
        lines = (f"{number}\t{text}\n" for number, text in tx.query(MY, many_rows(MY, 3000)))
        assert tx.copy_in(PG, "COPY item FROM STDIN", lines) == 3000
    assert ids(cluster, PG) == list(range(1, 3001))


@BOTH
@pytest.mark.parametrize("then", ["statement", "commit", "commit in both", "rollback"])
def test_a_program_can_stop_reading(cluster, client, rm, then):
    with client.begin() as tx:
        for one in (PG, MY) if then == "commit in both" else (rm,):
            add(tx, one, 1)
        assert next(tx.query(rm, many_rows(rm, 5000)))[0] == 1
        if then == "statement":
            assert tx.execute(rm, "SELECT 7").scalar() == 7
        if then == "rollback":
            tx.rollback()
    assert ids(cluster, rm) == ([] if then == "rollback" else [1])


@pytest.mark.parametrize("reads", [True, False])
def test_an_error_in_a_late_row_fails_the_transaction(cluster, client, reads):
    with pytest.raises(txcoord.Error) as caught, client.begin() as tx:
        add(tx, PG, 1)
        rows = tx.query(PG, f"SELECT 1 / (4000 - seq), repeat('x', 1000) FROM {SERIES[PG].format(5000)}")
        if reads:
            list(rows)
    assert caught.value.sqlstate == "22012" and ids(cluster, PG) == []


def test_mariadb_waits_for_a_slow_reader_as_long_as_the_transaction_lasts(client):
    with client.begin(timeout=3600) as tx:
        assert tx.execute(MY, "SELECT @@net_write_timeout").scalar() >= 3600


@pytest.mark.parametrize("outer_rows, inner_rows", [(500, 1), (500, 500), (2, 1)])
def test_dropped_rows_are_not_taken_for_the_end_of_a_query(client, outer_rows, inner_rows):
    with pytest.raises(txcoord.Error, match="no longer open"), client.begin() as tx:
        for number, _ in tx.query(PG, many_rows(PG, outer_rows)):
            if number == 1:
                tx.query(PG, many_rows(PG, inner_rows))


@pytest.mark.parametrize("rm, endless", [(PG, "SELECT generate_series(1, 1e15)"), (MY, many_rows(MY, 10**15))])
def test_a_commit_drops_rows_only_until_the_time_out(cluster, client, rm, endless):
    with pytest.raises(txcoord.RolledBack, match="time-out"), client.begin(timeout=2) as tx:
        add(tx, rm, 1)
        tx.query(rm, endless)
    assert ids(cluster, rm) == []


def test_a_task_reads_and_loads_rows(cluster, client):
    async def copy():
        async with txcoord.aio.Client(cluster.endpoint) as other, other.begin() as tx:
            lines = [f"{number}\t{text}\n" async for number, text in tx.query(MY, many_rows(MY, 300))]
            await tx.copy_in(PG, "COPY item FROM STDIN", lines)

    asyncio.run(copy())
    assert ids(cluster, PG) == list(range(1, 301))


def test_the_guide_prints_what_it_says(cluster):
    code = "".join(blocks("doc/guide/python.md", "python", "### Large results and savepoints"))
    variables = cluster.environment() | {"TXCOORD": cluster.endpoint, "PYTHONPATH": PYTHONPATH}
    printed = subprocess.check_output([sys.executable, "-c", code], text=True, env=variables)
    assert printed.splitlines() == re.findall(r"# prints: (.*)", code) != []


@BOTH
def test_an_agent_stops_in_the_middle_of_a_query(cluster, client, rm):
    kind = rm.removeprefix("bank_")
    agent = cluster.processes[f"agent_{kind}"]
    with pytest.raises(txcoord.Error), client.begin(timeout=2) as tx:
        rows = tx.query(rm, many_rows(rm, 50000))
        agent.stop()
        cluster.start_agent(kind)
        cluster.wait_ready()
        list(rows)


# --- COPY


def test_copy_writes_what_it_has_read(client):
    lines = [f"{number}\tline {number}\n" for number in range(60000)]
    with client.begin() as tx:
        assert tx.copy_in(PG, "COPY item FROM STDIN", "".join(lines)) == len(lines)
        assert [line for line, in tx.query(PG, "COPY (SELECT * FROM item ORDER BY id) TO STDOUT")] == lines


def test_copy_tells_the_error_of_a_line(cluster, client):
    with pytest.raises(txcoord.Error) as caught, client.begin() as tx:
        tx.copy_in(PG, "COPY item FROM STDIN", ["1\ta\n", "one\tb\n", *(f"{n}\t{'x' * 99}\n" for n in range(2, 9999))])
    assert caught.value.sqlstate == "22P02" and "line 2" in str(caught.value) and ids(cluster, PG) == []


def test_a_copy_without_its_end_never_commits(cluster, client):
    def lines():
        yield from (f"{number}\t{'x' * 99}\n" for number in range(9999))
        raise OSError("the file cannot be read")

    with pytest.raises(txcoord.RolledBack, match="cannot be read"), client.begin() as tx, contextlib.suppress(OSError):
        tx.copy_in(PG, "COPY item FROM STDIN", lines())
    with pytest.raises(txcoord.RolledBack, match="still takes data"), client.begin() as tx:
        tx.execute(PG, "COPY item FROM STDIN")
    assert ids(cluster, PG) == []


# --- savepoints


@pytest.mark.parametrize("rm, failing", [(PG, "INSERT INTO item VALUES (1, '')"),
                                         (MY, "INSERT INTO item VALUES (1, '')"), (MY, "CALL add_again (1)")])
def test_a_savepoint_undoes_an_error(cluster, client, rm, failing):
    with client.begin() as tx:
        for one in PG, MY:
            add(tx, one, 1)
        tx.savepoint(rm, "mark")
        add(tx, rm, 2)
        with pytest.raises(txcoord.Error) as caught:
            tx.execute(rm, failing)
        assert caught.value.sqlstate.startswith("23")
        tx.rollback_to(rm, "mark")
        add(tx, rm, 3)
    assert ids(cluster, rm) == [1, 3]


@BOTH
def test_an_error_that_is_not_undone_is_the_reason_of_the_rollback(cluster, client, rm):
    with pytest.raises(txcoord.RolledBack) as caught, client.begin() as tx:
        tx.savepoint(rm, "mark")
        for number in 1, 1, 2:
            with contextlib.suppress(txcoord.Error):
                add(tx, rm, number)
    assert caught.value.sqlstate.startswith("23") and ids(cluster, rm) == []


def test_a_consequence_does_not_replace_the_first_error(client):
    with pytest.raises(txcoord.RolledBack) as caught, client.begin() as tx:
        tx.savepoint(PG, "mark")
        for statements in [(PG, "SELECT 1 / 0")], [(MY, "SELECT 1"), (PG, "SELECT 1")]:
            with contextlib.suppress(txcoord.Error):
                tx.execute_list(statements)
    assert caught.value.sqlstate == "22012"


def test_no_savepoint_outlives_a_deadlock_in_mariadb(cluster, client):
    """The server rolls the whole branch back, so the work from before the savepoint is gone."""
    def finish(tx, account):
        try:
            tx.execute(MY, "UPDATE acct SET bal = bal + 1 WHERE id = ?", [account])
        except txcoord.Error as error:
            assert error.native == 1213
            with pytest.raises(txcoord.Error):
                tx.rollback_to(MY, "mark")
        tx.commit()

    with client.begin() as first, client.begin() as second, concurrent.futures.ThreadPoolExecutor() as threads:
        for number, tx in enumerate((first, second)):
            add(tx, MY, number)
            tx.savepoint(MY, "mark")
            tx.execute(MY, "UPDATE acct SET bal = bal + 1 WHERE id = ?", [number])
        errors = [one.exception() for one in (threads.submit(finish, first, 1), threads.submit(finish, second, 0))]
    victim, = filter(None, errors)
    assert isinstance(victim, txcoord.RolledBack) and victim.retryable
    assert ids(cluster, MY) == [errors.index(None)]


# --- changes of the schema


@BOTH
def test_a_migration_fails_no_call(cluster, client, rm):
    def columns(tx):
        result = tx.execute(rm, sql_for(rm, "SELECT * FROM changing WHERE id = ?"), [1])
        return [column.name for column in result.columns]

    def on_many_connections():
        with contextlib.ExitStack() as stack:
            return {tuple(columns(stack.enter_context(client.begin()))) for _ in range(12)}

    for _ in range(3):
        assert on_many_connections() == {("id", "body")}
    as_administrator(cluster, rm, "ALTER TABLE changing RENAME COLUMN body TO renamed")
    assert on_many_connections() == {("id", "renamed")}
    as_administrator(cluster, rm, "ALTER TABLE changing ADD COLUMN added INT")
    assert on_many_connections() == {("id", "renamed", "added")}


# --- the end of a program


HOLDER = """
import sys, txcoord
tx = txcoord.Client(sys.argv[1]).begin()
for rm in "bank_pg", "bank_my":
    tx.execute(rm, "UPDATE acct SET bal = 0 WHERE id = 5")
print("locked", flush=True)
sys.stdin.read()
"""


def test_the_locks_of_a_killed_program_end_before_its_session(cluster, client):
    """The session's lease is a minute."""
    with subprocess.Popen([sys.executable, "-c", HOLDER, cluster.endpoint], stdin=subprocess.PIPE, text=True,
                          stdout=subprocess.PIPE, env=cluster.environment() | {"PYTHONPATH": PYTHONPATH}) as holder:
        assert holder.stdout.readline() == "locked\n"
        holder.kill()
    began = time.monotonic()
    with client.begin(timeout=30) as tx:
        for rm in PG, MY:
            assert tx.execute(rm, "SELECT bal FROM acct WHERE id = 5 FOR UPDATE").scalar() != 0
    print(f"The locks have ended after {time.monotonic() - began:.1f} s.")


def test_an_idle_program_keeps_its_branch(cluster, client):
    def age_ms():
        return max(branch["age_ms"] for branch in json.loads(cluster.txctl("--json", "branches")[1])["branches"])

    with client.begin() as tx:
        add(tx, PG, 1)
        poll(lambda: age_ms() > 2000, 30, "the agent has checked the connection several times")
    assert ids(cluster, PG) == [1]


# --- random programs


def random_statement(rng, rm):
    """Returns SQL in which {table} stands for the table, and its parameters."""
    number = rng.randrange(6)
    text = rng.choice(["", "short", "ü'\\\t", None, "y" * 200_000, "z" * (MB + 99)])
    return rng.choice([
        *[("INSERT INTO {table} (id, body) VALUES (?, ?)", [number, text])] * 3,
        ("INSERT INTO {table} (id, body) VALUES (?, 'a'), (?, 'b')", [number + 6, number]),
        ("UPDATE {table} SET body = ? WHERE id < ?", [text, number]),
        ("UPDATE {table} SET id = id + 1 WHERE id = ?", [number]),
        ("DELETE FROM {table} WHERE id = ?", [number]),
        *[("SELECT * FROM {table} WHERE id >= ? ORDER BY id", [number])] * 2,
        ("SELECT extra FROM {table} WHERE id = ?", [number]),
        ("SELECT (SELECT id FROM {table})", []),
        ("SELECT FROM WHERE", []),
        (many_rows(rm, rng.choice([0, 119, 120, 400])), []),
        (f"SAVEPOINT {rng.choice('ab')}", []),
        (f"SAVEPOINT {rng.choice('ab')}", []),
        (f"RELEASE SAVEPOINT {rng.choice('ab')}", [])])


class Driver:
    """A plain connection, which works on the table `twin`."""

    def __init__(self, cluster, rm):
        self.rm = rm
        self.connection = (psycopg2.connect(cluster.postgres.conninfo()) if rm == PG else
                           pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank"))

    def run(self, sql, params):
        """Returns the names of the columns and the rows, or the error's SQLSTATE; in MariaDB, its number."""
        cursor = self.connection.cursor()
        try:
            cursor.execute(sql.format(table="twin").replace("?", "%s"), params)
        except (psycopg2.Error, pymysql.Error) as error:
            return error.pgcode if self.rm == PG else error.args[0]
        if not cursor.description:
            return [], []
        return [column[0].replace("twin", "item") for column in cursor.description], list(cursor.fetchall())


def run_at_agent(tx, rm, sql, params):
    try:
        result = tx.execute(rm, sql_for(rm, sql.format(table="item")), params)
    except txcoord.Error as error:
        assert error.code == Code.ERM, error
        return error.sqlstate if rm == PG else error.native
    return [column.name for column in result.columns], result.rows


def play_transaction(rng, client, driver):
    """After an error, the program rolls back to a savepoint, or gives up: doc/guide/c.md says so."""
    rm = driver.rm

    def succeeds(sql, params):
        ours, theirs = run_at_agent(tx, rm, sql, params), driver.run(sql, params)
        assert ours == theirs, sql
        return isinstance(ours, tuple)

    with client.begin() as tx:
        has_savepoint = False
        for _ in range(rng.randint(1, 12)):
            sql, params = random_statement(rng, rm)
            if succeeds(sql, params):
                has_savepoint |= sql.startswith("SAVEPOINT")
            elif not has_savepoint or not any(succeeds(f"ROLLBACK TO SAVEPOINT {name}", []) for name in "ab"):
                tx.rollback()
                driver.connection.rollback()
                return
    driver.connection.commit()


@BOTH
@pytest.mark.hunt(minutes=1, rounds=600)
def test_random_programs_get_the_answers_of_a_plain_driver(cluster, client, rng, rounds, rm):
    def alter(change):
        as_administrator(cluster, rm, f"ALTER TABLE item {change}; ALTER TABLE twin {change}")

    driver, has_extra = Driver(cluster, rm), False
    try:
        for _ in range(rounds or 60):
            play_transaction(rng, client, driver)
            if rng.random() < 0.15:
                alter("DROP COLUMN extra" if has_extra else "ADD COLUMN extra INT DEFAULT 7")
                has_extra = not has_extra
    finally:
        driver.connection.close()
        if has_extra:
            alter("DROP COLUMN extra")
    everything = "SELECT id, md5(body) FROM {} ORDER BY id"
    assert as_administrator(cluster, rm, everything.format("item")) == \
        as_administrator(cluster, rm, everything.format("twin"))
