# SPDX-License-Identifier: Apache-2.0
"""The Python package on real databases."""
import collections
import contextlib
import ctypes
import datetime
import decimal
import gc
import inspect
import os
import select
import signal
import subprocess
import sys
import threading
import time
import traceback
import uuid
from concurrent.futures import ThreadPoolExecutor

import psycopg
import psycopg2
import psycopg2.extras
import pytest
import sqlalchemy

import txcoord
import txcoord.psycopg2
from cluster import Cluster, Failure, balances, poll
from paths import TOP
from python_steps import commit_unseen
from txcoord import Code, native

pytestmark = pytest.mark.damages

PACKAGE = os.path.join(TOP, "clients", "python")
ROWS, BALANCE = 31, 1000
MULTI_STATEMENTS = 1 << 16  # a client's flag, of all MySQL drivers
TAKE, GIVE = "UPDATE acct SET bal = bal - $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"


def move(tx, account, amount=5):
    tx.execute("bank_pg", TAKE, (amount, account))
    tx.execute("bank_my", GIVE, (amount, account))


@pytest.fixture(scope="module")
def cluster():
    # Sessions outlive the coordinator's sleep in one of the cases.
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=ROWS, balance=BALANCE)
        cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app")
        cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
        cluster.allow_enlisting("app")
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


# --- without a database


def test_codes_are_the_library_s():
    for code in Code:
        name = native.lib.txc_code_name(code).decode()
        assert name == f"TXC_{code.name}", f"code: {code!r}: {name}"
    last = min(Code)
    assert native.lib.txc_code_name(last - 1) == native.lib.txc_code_name(-900), f"no code is missing: {last - 1}"
    assert Code(-900) == -900 and Code(-900).name == "CODE_-900", "one that is not known yet"


def test_structures_are_the_library_s():
    done = subprocess.run([os.path.abspath("tests/system/clients/python/python_layout")], text=True,
                          capture_output=True,
                          timeout=60, check=True)
    for line in done.stdout.splitlines():
        name, size, *members = line.split()
        theirs = dict(zip(members[::2], map(int, members[1::2])))
        ours = getattr(native, name)
        assert ctypes.sizeof(ours) == int(size), f"{name}: {ctypes.sizeof(ours)} bytes, not {size}"
        places = {field: getattr(ours, field).offset for field, *_ in ours._fields_}
        assert places == theirs, f"{name}: {places}, not {theirs}"


def test_nobody_listens():
    with pytest.raises(txcoord.Error) as caught:
        txcoord.Client("ipc:///nowhere/at/all", connect_timeout=0.2)
    error = caught.value
    assert error.code == Code.ECONN and error.retryable, f"code: {error}"
    with pytest.raises(TypeError, match="str"):
        txcoord.Client(7400)
    with pytest.raises(ValueError, match="seconds"):
        txcoord.Client("ipc:///nowhere", connect_timeout=-1)
    with pytest.raises(ValueError, match="at least 0"):
        txcoord.Client("ipc:///nowhere", max_transactions=-1)


# --- transactions


def test_the_end_of_the_block_commits(cluster, client):
    with client.begin() as tx:
        move(tx, 1)
    assert balances(cluster, 1) == (BALANCE - 5, BALANCE + 5), "moved"
    assert client.outcome(tx.gtrid) == Code.OK, "outcome"


def test_an_exception_rolls_back(cluster, client):
    class Mine(Exception):
        pass

    def block():
        nonlocal gtrid
        with client.begin() as tx:
            gtrid = tx.gtrid
            move(tx, 2)
            raise Mine

    gtrid = ""
    with pytest.raises(Mine):
        block()
    assert balances(cluster, 2) == (BALANCE, BALANCE), "nothing moved"
    assert client.outcome(gtrid) == Code.ROLLED_BACK, "outcome"


def test_an_end_inside_the_block_stands(cluster, client):
    with client.begin() as tx:
        move(tx, 2)
        tx.rollback()
    assert balances(cluster, 2) == (BALANCE, BALANCE), "rolled back"
    with client.begin() as tx:
        move(tx, 2)
        tx.commit()
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_pg", "SELECT 1")
        error = caught.value
        assert error.code == Code.EPROTO and error.gtrid == tx.gtrid, f"it is over: {error}"
        tx.commit()  # This only repeats the outcome.
        with pytest.raises(txcoord.Error) as caught:
            tx.rollback()
        assert caught.value.code == Code.EPROTO, "and stays so"
    assert balances(cluster, 2) == (BALANCE - 5, BALANCE + 5), "committed"


def test_the_database_s_own_error_is_told(client):
    with client.begin() as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_pg", TAKE, (BALANCE * 2, 3))
        error = caught.value
        assert (error.code, error.rm, error.sqlstate) == (Code.ERM, "bank_pg", "23514"), f"PostgreSQL: {error}"
        assert not error.retryable, "not worth another try"
        assert "SQLSTATE 23514" in str(error) and "acct_bal_check" in str(error), f"in words: {error}"
        tx.rollback()
    with client.begin() as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_my", GIVE, (-2 * BALANCE, 3))
        error = caught.value
        assert (error.code, error.rm, error.native) == (Code.ERM, "bank_my", 4025), f"MariaDB: {error} {error.native}"
        tx.rollback()


def test_a_caught_error_still_rolls_back(cluster, client):
    def block():
        with client.begin() as tx:
            move(tx, 3)
            with pytest.raises(txcoord.Error):
                tx.execute("bank_pg", "SELECT 1 / 0")

    with pytest.raises(txcoord.RolledBack) as caught:
        block()
    error = caught.value
    seen = (error.code, error.cause, error.rm, error.sqlstate)
    assert seen == (Code.ROLLED_BACK, Code.ERM, "bank_pg", "22012"), "with its cause"
    assert client.outcome(error.gtrid) == Code.ROLLED_BACK, "outcome"
    assert balances(cluster, 3) == (BALANCE, BALANCE), "nothing moved"


def test_what_may_be_tried_again_is_told(cluster, client):
    def block():
        with client.begin() as tx:
            tx.execute("bank_my", GIVE, (0, 4))
            tx.execute("bank_pg", "INSERT INTO late VALUES (1)")

    with client.begin() as first, client.begin() as second:
        first.execute("bank_pg", "SELECT bal FROM acct WHERE id = 4 FOR UPDATE")
        with pytest.raises(txcoord.Error) as caught:
            second.execute("bank_pg", "SELECT bal FROM acct WHERE id = 4 FOR UPDATE NOWAIT")
        error = caught.value
        assert error.sqlstate == "55P03" and error.retryable, f"a lock: {error}"
        second.rollback()
    cluster.postgres.psql("-c",
                          "CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED); "
                          "INSERT INTO late VALUES (1);GRANT INSERT ON late TO txagent")
    with pytest.raises(txcoord.RolledBack) as caught:
        block()
    error = caught.value
    assert error.sqlstate == "23505" and not error.retryable, \
        f"not a constraint that is checked late: {error} {error.cause}"
    with client.begin() as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_pg", "SELECT 1", (2,))
        error = caught.value
        assert error.code == Code.EINVAL and not error.retryable, f"nor a parameter too many: {error}"
        tx.rollback()
    with client.begin() as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_pg", "SELECT $1::int + $2::int", (2,))
        error = caught.value
        assert error.sqlstate == "08P01" and not error.retryable, f"nor one too few: {error}"
        tx.rollback()


def test_who_lost_its_agent_may_try_again(cluster, client):
    def block():
        with client.begin() as tx:
            move(tx, 4)
            cluster.processes["agent_my"].kill()
            cluster.start_agent("my")
            cluster.wait_ready()

    before = balances(cluster, 4)
    with pytest.raises(txcoord.RolledBack) as caught:
        block()
    error = caught.value
    assert error.retryable and error.rm == "bank_my", f"its branch was not prepared: {error} {error.cause}"
    assert balances(cluster, 4) == before, "nothing moved"


@contextlib.contextmanager
def read_only_mariadb(cluster):
    """As in a planned switch to another server.

    The agent is restarted, because it may have given up its database by the end.
    """
    cluster.mariadb.sql("SET GLOBAL read_only = 1", database=None)
    try:
        yield
    finally:
        cluster.mariadb.sql("SET GLOBAL read_only = 0", database=None)
        cluster.processes["agent_my"].kill()
        cluster.start_agent("my")
        cluster.wait_ready()


def test_who_meets_a_read_only_server_may_try_again(cluster, client):
    """First the server refuses the statement.  When the agent has noticed the change, the call waits."""
    def is_refused_by_the_agent():
        with contextlib.closing(client.begin(timeout=2)) as tx:
            with pytest.raises(txcoord.Error) as caught:
                tx.execute("bank_my", GIVE, (1, 4))
            error = caught.value
        assert error.retryable or error.code == Code.ETIMEDOUT, f"the error is retryable: {error}"
        return "configure the primary" in error.text

    with read_only_mariadb(cluster):
        poll(is_refused_by_the_agent, 30, "the agent says why")


def test_a_time_out_rolls_back(cluster, client):
    def refused(tx):
        try:
            tx.execute("bank_pg", "SELECT 1")
        except txcoord.Error as error:
            return error
        return None

    with client.begin(timeout=8) as tx:
        move(tx, 4)  # within that, also on a slow machine
        error = poll(lambda: refused(tx), 30, "the time-out passes")
        assert error.code == Code.ETIMEDOUT and not error.retryable and error.gtrid == tx.gtrid, f"code: {error!r}"
        with pytest.raises(txcoord.RolledBack) as caught:
            tx.commit()
        error = caught.value
        assert error.cause == Code.ETIMEDOUT and not error.retryable, f"for good: {error!r}"
    assert balances(cluster, 4) == (BALANCE, BALANCE), "nothing moved"


def test_an_unknown_outcome_is_not_rolled_back(cluster, client):
    coordinator = cluster.processes["txcoord"]
    tx = client.begin(timeout=600)
    move(tx, 5)
    coordinator.signal(signal.SIGSTOP)
    began = time.monotonic()
    try:
        with pytest.raises(txcoord.OutcomeUnknown) as caught:
            tx.commit(wait=0.5)
        error = caught.value
        assert 0.4 < time.monotonic() - began < 20, f"no longer than that: {time.monotonic() - began}"
    finally:
        coordinator.signal(signal.SIGCONT)
    assert error.code == Code.UNKNOWN and error.gtrid == tx.gtrid and not error.retryable, f"code: {error!r}"
    tx.close()

    def known():
        code = client.outcome(tx.gtrid, timeout=1)
        return [code] if code in (Code.OK, Code.ROLLED_BACK) else None

    moved = 5 if poll(known, 30, "the outcome becomes known") == [Code.OK] else 0
    poll(lambda: balances(cluster, 5) == (BALANCE - moved, BALANCE + moved), 30, f"the balances agree: {moved} moved")


def test_savepoints(cluster, client):
    with client.begin() as tx:
        for rm, sql in (("bank_pg", TAKE), ("bank_my", GIVE)):
            tx.execute(rm, sql, (1, 6))
            tx.savepoint(rm, "one")
            tx.execute(rm, sql, (100, 6))
            tx.rollback_to(rm, "one")
            tx.release(rm, "one")
    with client.begin() as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.savepoint("bank_pg", "no name; DROP TABLE acct")
        error = caught.value
        assert error.code == Code.EINVAL, f"a name: {error}"
        with pytest.raises(txcoord.RolledBack):
            tx.commit()
    assert balances(cluster, 6) == (BALANCE - 1, BALANCE + 1), "undone"


def test_outcomes_that_cannot_be(cluster, client):
    with pytest.raises(txcoord.Error) as caught:
        client.outcome("nonsense")
    error = caught.value
    assert error.code == Code.EINVAL and "'nonsense' is not a transaction's id" in str(error), f"nonsense: {error}"
    with pytest.raises(txcoord.Error) as caught:
        client.begin(timeout=1, isolation=99)
    assert caught.value.code == Code.EINVAL, "a mode"
    with pytest.raises(ValueError):
        client.begin(isolation="strict")
    with client.begin(isolation="repeatable read") as tx, contextlib.closing(psycopg2_connection(cluster)) as pg:
        level = tx.execute("bank_pg", "SHOW transaction_isolation").scalar()
        assert level == "repeatable read", "a level by its name"
        with pytest.raises(TypeError, match="cannot be enlisted"):
            tx.enlist("bank_pg", pg.cursor())
        tx.rollback()
    with pytest.raises(ValueError, match="4pc"):
        client.begin(mode="4pc")
    with client.begin(mode="3pc") as tx:
        assert tx.gtrid.endswith("q"), f"by its name: {tx.gtrid}"


# --- results and parameters


@pytest.mark.parametrize("last", [b"a", b"a\0b", b"\0"])
def test_null_an_empty_value_and_a_nul_byte_stay_apart(client, last):
    with client.begin() as tx:
        result = tx.execute("bank_pg", "VALUES (NULL, ''), (''::bytea, NULL), ($1, 'z')", [last])
    assert result.rows == [(None, ""), (b"", None), (last, "z")]


def test_results_have_names_types_and_nulls(client):
    with client.begin() as tx:
        result = tx.execute("bank_pg",
                            "SELECT 7::int8 AS n, NULL::text AS nothing, '' AS empty, true AS yes, 1.50::numeric AS d,"
                            " '\\x00ff'::bytea AS b, date '2024-02-29' AS day, "
                            "timestamp '2024-02-29 12:30' AS at,"
                            " '[1]'::jsonb AS j, 'infinity'::date AS never, ARRAY[1,2] AS a")
        assert [column.name for column in result.columns][:4] == ["n", "nothing", "empty", "yes"], \
            f"names: {result.columns}"
        assert [column.type for column in result.columns][:4] == ["int8", "text", "text", "bool"], \
            f"types: {result.columns}"
        expected = (7, None, "", True, decimal.Decimal("1.50"), b"\0\xff", datetime.date(2024, 2, 29),
                    datetime.datetime(2024, 2, 29, 12, 30), [1], "infinity", [1, 2])
        assert result[0] == expected, "values"
        result = tx.execute("bank_my",
                            "SELECT 7000000000000 AS n, NULL AS nothing, '' AS empty, CAST(1.50 AS DECIMAL(5,2)) d,"
                            " X'00ff' AS b, DATE '2024-02-29' AS day, CAST('2024-02-29 12:30' AS "
                            "DATETIME) AS at")
        assert result.columns[0] == ("n", "BIGINT"), f"types: {result.columns}"
        expected = (7000000000000, None, "", decimal.Decimal("1.50"), b"\0\xff", datetime.date(2024, 2, 29),
                    datetime.datetime(2024, 2, 29, 12, 30))
        assert result[0] == expected, "values"
        result = tx.execute("bank_pg", "SELECT FROM acct WHERE id < 3")
        assert (len(result), result.columns, result.rows) == (3, (), [()] * 3), f"rows without columns: {result}"
        result = tx.execute("bank_pg", "SELECT timestamp '2024-02-29 12:30:00.5' AS at")
        assert result.scalar() == datetime.datetime(2024, 2, 29, 12, 30, 0, 500000), \
            f"a part of a second: {result.rows}"
        result = tx.execute("bank_pg", "SELECT id, bal FROM acct WHERE id >= $1 ORDER BY id", (ROWS - 3,))
        assert [row[0] for row in result] == list(range(ROWS - 3, ROWS)) and len(result) == 3, f"rows: {result.rows}"
        assert result.dicts()[0] == {"id": ROWS - 3, "bal": BALANCE}, f"by name: {result.dicts()}"
        assert tx.execute("bank_my", "SELECT count(*) FROM acct").scalar() == ROWS, "a scalar"
        with pytest.raises(ValueError, match="3 rows"):
            result.scalar()
        result = tx.execute("bank_pg", "UPDATE acct SET bal = bal WHERE id < 3")
        assert (result.affected, result.tag, len(result)) == (3, "UPDATE 3", 0), f"affected: {result}"


def test_parameters_arrive_as_they_are(client):
    some = uuid.UUID("12345678123456781234567812345678")
    sent = ("it's $1 ? \\ é", None, "", True, -12, 0.1, decimal.Decimal("1.10"), datetime.date(2024, 2, 29),
            datetime.datetime(2024, 2, 29, 1, 2, 3, 4), some)
    seen = ("it's $1 ? \\ é", None, "", "true", "-12", "0.1", "1.10", "2024-02-29", "2024-02-29 01:02:03.000004",
            str(some))
    with client.begin() as tx:
        holes = ", ".join(f"${i + 1}::text" for i in range(len(sent)))
        row = tx.execute("bank_pg", f"SELECT {holes}", sent)[0]
        assert row == seen, "PostgreSQL"
        row = tx.execute("bank_my", "SELECT " + ", ".join("?" for _ in sent), sent)[0]
        assert row == sent[:3] + (1,) + sent[4:-1] + (str(some),), "MariaDB"
        assert tx.execute("bank_pg", "SELECT $1::jsonb",
                          (txcoord.Json([1, {"a": None}]),)).scalar() == [1, {"a": None}], "JSON"


def test_a_list_is_never_taken_for_one_value(cluster, client):
    """As one text, the list would differ from every name, and the statement would delete all rows."""
    table = "CREATE TABLE people (id INT, name TEXT); INSERT INTO people VALUES (1, 'a'), (2, 'b'), (3, 'c')"
    cluster.postgres.psql("-c", f"{table}; GRANT ALL ON people TO txagent")
    cluster.mariadb.sql(table)
    for rm, hole in (("bank_pg", "$1"), ("bank_my", "?")):
        for column, kept in (("id", [1, 2]), ("name", ["a", "b"]), ("name", [1, 2]), ("name", [uuid.uuid4()])):
            with contextlib.closing(client.begin()) as tx:
                with pytest.raises(txcoord.Error) as caught:
                    tx.execute(rm, f"DELETE FROM people WHERE {column} NOT IN ({hole})", [kept])
                error = caught.value
                assert "operator does not exist" in error.text or "one ? for each" in error.text, \
                    f"the error says why: {error}"
    with client.begin() as tx:
        assert tx.execute("bank_pg", "DELETE FROM people WHERE id <> ALL($1)", [[1, 2]]).affected == 1, "as an array"
        assert tx.execute("bank_pg", "DELETE FROM people WHERE id = ANY($1)", [[]]).affected == 0, "an empty one"
    with contextlib.closing(client.begin()) as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_pg", "SELECT $1::jsonb", [[]])
        error = caught.value
        assert error.sqlstate == "22P02", f"an empty list is not the JSON object {{}}: {error}"


def test_arrays_go_and_come_back_as_in_psycopg(cluster, client):
    moment = datetime.datetime(2026, 6, 30, 23, 30, 0, 250000)
    arrays = ([1, None, -2**31], [2**31], [-2**63], [2**63], [[1, 2], [3, 4]], [0.1, float("inf")], [True, False],
              [b"\0\\\xff\"", b""],
              ["", "NULL", None, 'a"b\\c', "{é, }", " x\n"], [decimal.Decimal("1.10")], [moment], [moment.date()],
              [moment.time()], [moment.replace(tzinfo=datetime.timezone.utc)], [uuid.uuid4()])
    with psycopg_connection(cluster) as theirs, client.begin() as tx:
        for output in ("escape", "hex"):
            tx.execute("bank_pg", f"SET LOCAL bytea_output = {output}")
            for array in arrays:
                back = tx.execute("bank_pg", "SELECT $1", [array]).scalar()
                assert back == array, f"the same array: {(array, back)}"
        sql = """SELECT '[0:1]={5,6}'::int[], '{}'::text[], '{NULL}'::int[],
            ARRAY['{"a": "}"}'::jsonb], ARRAY['a'::char(2)]"""
        assert tx.execute("bank_pg", sql)[0] == theirs.execute(sql).fetchone(), "as psycopg reads them"
        assert tx.execute("bank_pg", "SELECT $1", [[txcoord.Json({"a": '"'})]]).scalar() == [{"a": '"'}], "of JSON"
        assert tx.execute("bank_pg", "SELECT '{infinity}'::date[]").scalar() == ["infinity"], "what a date cannot hold"


def test_a_refused_call_leaves_only_rollback(cluster, client):
    """The program ignores the error of the second half of a transfer."""
    def failing_rows():
        yield 1, 9
        raise KeyError("no more")

    def after_the_last_statement(tx):
        tx.execute("bank_my", "SELECT 1", last=True)
        tx.execute("bank_my", GIVE, (1, 9))

    uncertain = (({"a": 1}, "txcoord.Json"), ((1, 2), "ANY"), ({1}, "ANY"), ([1, "a"], "one type"),
                 ([{"a": 1}], "txcoord.Json"), (txcoord.Json(float("nan")), "JSON"), (object(), "make it a str"))
    calls = [(lambda tx, value=value: tx.execute("bank_my", GIVE, (1, value)), said) for value, said in uncertain]
    calls += [(lambda tx, values=values: tx.execute_list([("bank_my", GIVE, values)]), "sequence")
              for values in ("one", b"one", 1, {"a": 1}, {1})]
    calls += [(lambda tx: tx.execute("bank_my", "SELECT \0"), "NUL"), (lambda tx: tx.execute("bank_my", ""), "empty"),
              (lambda tx: tx.execute("Bank My", GIVE, (1, 9)), "name of a resource manager"),
              (lambda tx: tx.execute("bank_my", GIVE, ("x" * 20_000_000, 9)), "larger than"),
              (lambda tx: tx.savepoint("bank_pg", "a b"), "savepoint"), (lambda tx: tx.guard("/lock"), "sequencer"),
              (lambda tx: tx.put_entry("/entry", 5), "str or bytes"), (after_the_last_statement, "last"),
              (lambda tx: tx.executemany("bank_my", GIVE, failing_rows()), "no more")]
    for call, said in calls:
        with contextlib.closing(client.begin()) as tx:
            tx.execute("bank_pg", TAKE, (1, 9))
            with pytest.raises(Exception) as caught:
                call(tx)
            error = caught.value
            assert said in str(error), f"the error says why: {error}"
            with pytest.raises(txcoord.RolledBack) as caught:
                tx.commit()
            error = caught.value
            assert said in str(error) and not error.retryable, f"the commit says it again: {error}"
    with contextlib.closing(client.begin()) as tx:
        move(tx, 9)
        tx.set_rollback_only("the stock is too low")
        with pytest.raises(txcoord.RolledBack, match="the stock is too low"):
            tx.commit()
        with pytest.raises(txcoord.Error) as caught:
            tx.set_rollback_only()
        assert caught.value.code == Code.EPROTO, "too late"
    assert balances(cluster, 9) == (BALANCE, BALANCE), "nothing has moved"


def test_many_rows_and_their_generated_ids(cluster, client):
    cluster.mariadb.sql("CREATE TABLE orders (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, "
                        "n INT) AUTO_INCREMENT = 9223372036854775808")
    with client.begin() as tx:
        assert tx.execute("bank_my", "INSERT INTO orders (n) VALUES (1), (2)").insert_id == 2**63, "without parameters"
        assert tx.execute("bank_my", "INSERT INTO orders (n) VALUES (?)", [3]).insert_id == 2**63 + 2, "with parameters"
        for sql, params in (("UPDATE orders SET n = 4", ()), ("UPDATE orders SET n = ?", [5]),
                            ("SELECT * FROM orders", ())):
            assert tx.execute("bank_my", sql, params).insert_id is None, f"not that of an earlier statement: {sql}"
        assert tx.executemany("bank_my", "INSERT INTO orders (n) VALUES (?), (0)", ([n] for n in range(10))) == 20, \
            "many"
        assert tx.executemany("bank_pg", TAKE, []) == 0, "none"
    assert int(cluster.mariadb.sql("SELECT count(*) FROM orders")) == 23, "committed"


@pytest.mark.parametrize("rm, holes", [("bank_pg", "$1, $2"), ("bank_my", "?, ?")])
def test_executemany_divides_its_rows_into_lists(cluster, client, rm, holes):
    """Together the rows exceed the agent's statement_size, and the number of statements in one list."""
    def rows():
        row = []  # the generator runs ahead, and changes this object while its earlier values wait
        for n, size in enumerate(sizes):
            row[:] = n, "x" * size
            yield row

    sizes, insert = [1] * 1100 + [20_000] * 60 + [1_000_000, 1], f"INSERT INTO many VALUES ({holes})"
    if rm == "bank_pg":
        cluster.postgres.psql("-c", "CREATE TABLE many (n int PRIMARY KEY, t text); GRANT ALL ON many TO txagent")
    else:
        cluster.mariadb.sql("CREATE TABLE many (n INT PRIMARY KEY, t LONGTEXT)")
    with pytest.raises(txcoord.RolledBack), client.begin(timeout=120) as tx:
        with pytest.raises(txcoord.Error, match="(?i)duplicate") as caught:
            tx.executemany(rm, insert, [(n % 300, "") for n in range(400)])
    assert caught.value.statement == 300, "the index counts all rows, and not only those of its list"
    with client.begin(timeout=120) as tx:
        assert tx.executemany(rm, insert, rows()) == len(sizes)
        assert list(tx.execute(rm, "SELECT n, length(t) FROM many ORDER BY n")) == list(enumerate(sizes))


def test_values_go_and_come_back(cluster, client):
    """A value of each type, by a column of that type."""
    cluster.postgres.psql("-c",
                          "CREATE TABLE kinds (t text, i int8, n numeric, d float8, b bool, y bytea, day date, at time,"
                          " stamp timestamp, moment timestamptz, span interval, j jsonb, u uuid);"
                          "GRANT ALL ON kinds TO txagent, app")
    cluster.mariadb.sql("CREATE TABLE kinds (t TEXT, i BIGINT, n DECIMAL(30,10), d DOUBLE, b BOOL, y BLOB, day DATE, "
                        "at TIME(6), stamp DATETIME(6), moment TIMESTAMP(6) NULL, span TIME, j JSON, u TEXT)")
    india = datetime.timezone(datetime.timedelta(hours=5, minutes=30))
    moment = datetime.datetime(2026, 6, 30, 23, 30, 0, 250000, india)
    sent = ("it's", 2**53 + 1, decimal.Decimal("1234567890123456.7800000000"), 0.1, True, b"\\x41\0'\\",
            datetime.date(2026, 12, 31),
            datetime.time(23, 59, 59, 5), datetime.datetime(2026, 12, 31, 23, 59, 59, 999999), moment,
            datetime.timedelta(hours=-100, minutes=-30), txcoord.Json({"a": [1, "é"]}),
            uuid.UUID("12345678123456781234567812345678"))
    with client.begin() as tx:
        for output in ("escape", "hex"):
            tx.execute("bank_pg", f"SET LOCAL bytea_output = {output}")
            tx.execute("bank_pg", "INSERT INTO kinds VALUES (" + ", ".join(f"${i + 1}" for i in range(len(sent))) + ")",
                       sent)
            row = tx.execute("bank_pg", "DELETE FROM kinds RETURNING *")[0]
            assert row == sent[:10] + ("-100:30:00", sent[11].value, sent[12]), "PostgreSQL"
        tx.execute("bank_my", "INSERT INTO kinds VALUES (" + ", ".join("?" for _ in sent) + ")", sent)
        row = tx.execute("bank_my", "SELECT kinds.*, UNIX_TIMESTAMP(moment) FROM kinds")[0]
        at = datetime.timedelta(hours=23, minutes=59, seconds=59, microseconds=5)
        assert row[:4] + row[5:9] == sent[:4] + (sent[5], sent[6], at, sent[8]), f"MariaDB: {row}"
        assert (row[4], row[10:13]) == (1, (sent[10], '{"a": [1, "\\u00e9"]}', str(sent[12]))), \
            f"its number for true, its text for JSON: {row}"
        assert float(row[13]) == moment.timestamp(), f"a moment: {row}"
        assert tx.execute("bank_my", "SELECT ROUND(3.50 * ?, 2)",
                          (decimal.Decimal("0.19"),)).scalar() == decimal.Decimal("0.67"), \
            "cents"


def test_settings_of_the_agent_s_role_change_no_value(cluster, client):
    def ask(tx):
        return tx.execute("bank_pg",
                          "SELECT date '2026-03-04', timestamptz '2026-03-04 05:06:07+00', 0.1::float8 + 0.2::float8,"
                          " date '04/03/2026', current_setting('idle_session_timeout')")[0]

    day = datetime.date(2026, 3, 4)
    settings = {"datestyle": "'SQL, DMY'", "extra_float_digits": "0", "idle_session_timeout": "'1h'"}
    for name, value in settings.items():
        cluster.postgres.psql("-c", f"ALTER ROLE txagent SET {name} = {value}")
    cluster.postgres.end_sessions("txagent")
    row = txcoord.run(client, ask)
    for name in settings:
        cluster.postgres.psql("-c", f"ALTER ROLE txagent RESET {name}")
    assert row == (day, datetime.datetime(2026, 3, 4, 5, 6, 7, tzinfo=datetime.timezone.utc), 0.1 + 0.2, day, "0"), \
        "as ever"


# --- the application's own connections


def psycopg2_connection(cluster, **more):
    return psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection, **more)


def plain_psycopg2_connection(cluster):
    return psycopg2.connect(cluster.postgres.conninfo("app"))


def psycopg_connection(cluster):
    return psycopg.connect(cluster.postgres.conninfo("app"))


def pymysql_connection(cluster, **more):
    import pymysql
    return pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank", **more)


def mysqldb_connection(cluster, **more):
    import MySQLdb
    return MySQLdb.connect(unix_socket=cluster.mariadb.socket, user="app", db="bank", **more)


def change(connection, amount, account):
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute("UPDATE acct SET bal = bal + %s WHERE id = %s", (amount, account))


def test_enlisted_connections_commit_and_roll_back(cluster, client):
    class Mine(Exception):
        pass

    def fails(account):
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            tx.enlist("bank_my", my)
            change(pg, -100, account)
            change(my, 100, account)
            raise Mine

    for account, connect_pg, connect_my in ((21, psycopg2_connection, pymysql_connection),
                                            (22, psycopg_connection, mysqldb_connection)):
        before = balances(cluster, account)
        pg, my = connect_pg(cluster), connect_my(cluster)
        for _ in range(2):  # the connections are as good as new afterwards
            with client.begin() as tx:
                tx.enlist("bank_pg", pg)
                tx.enlist("bank_my", my)
                change(pg, -5, account)
                change(my, 5, account)
            with pytest.raises(Mine):
                fails(account)
        assert balances(cluster, account) == (before[0] - 10, before[1] + 10), "moved"
        assert not pg.autocommit and not my.get_autocommit() and "query" not in vars(my), "as before"
        my.close()
        pg.close()


def test_a_commit_is_reported_only_when_the_standby_has_it(cluster, client):
    """The session does not want to wait, and then its wait is cancelled.  So the agent waits in its place."""
    def set_standby(name):
        """Commits obey the setting after the checkpointer has read it, which it does before a checkpoint."""
        psql("-c", f"ALTER SYSTEM SET synchronous_standby_names = '{name}'", "-c", "SELECT pg_reload_conf()")
        poll(lambda: psql("-c", "SHOW synchronous_standby_names") == name, 60, "the server has read the setting")
        psql("-c", "CHECKPOINT")

    def await_waiting(user, value):
        def waits():
            assert not commit.done(), "the commit has not returned"
            return psql("-c",
                        f"SELECT {value} FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = '{user}'")
        poll(waits, 60, f"{user} waits for the standby")

    psql = cluster.postgres.psql
    for connect in (psycopg2_connection, psycopg_connection):
        before = balances(cluster, 21)[0]
        with contextlib.closing(connect(cluster)) as pg, ThreadPoolExecutor() as threads, \
                client.begin(timeout=300) as tx:
            tx.enlist("bank_pg", pg)
            change(pg, -5, 21)
            pg.cursor().execute("SET synchronous_commit = off; SET client_min_messages = error")
            try:
                set_standby("nobody")
                commit = threads.submit(tx.commit)
                await_waiting("app", "pg_cancel_backend(pid)")
                await_waiting("txagent_recovery", "pid")
            finally:
                set_standby("")
            commit.result()
        assert balances(cluster, 21)[0] == before - 5, "it is committed"


def test_connections_of_sqlalchemy(cluster, client):
    engines = [sqlalchemy.create_engine(f"{url}://", creator=lambda connect=connect: connect(cluster))
               for url, connect in (("postgresql+psycopg2", plain_psycopg2_connection),
                                    ("mysql+pymysql", pymysql_connection))]
    change_by = [sqlalchemy.text(f"UPDATE acct SET bal = bal {sign} 5 WHERE id = 27") for sign in "-+"]
    before = balances(cluster, 27)
    with engines[0].connect() as pg, engines[1].connect() as my:
        for commits in (True, False):
            with client.begin() as tx:
                tx.enlist("bank_pg", pg)
                tx.enlist("bank_my", my)
                pg.execute(change_by[0])
                my.execute(change_by[1])
                if not commits:
                    tx.rollback()
    assert balances(cluster, 27) == (before[0] - 5, before[1] + 5), "moved once"


def test_enlisted_and_agent_executed_branches_mix(cluster, client):
    before, my = balances(cluster, 23), pymysql_connection(cluster)
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 23))
        tx.enlist("bank_my", my)
        change(my, 5, 23)
    assert balances(cluster, 23) == (before[0] - 5, before[1] + 5), "moved"
    my.close()


@pytest.mark.parametrize("connect", [pymysql_connection, mysqldb_connection])
@pytest.mark.parametrize("sql, added", [
    ("UPDATE acct SET bal = -1 WHERE id = 24", 5),
    ("UPDATE acct SET bal = bal + 5 WHERE id = 24; UPDATE acct SET bal = -1 WHERE id = 24", 10),
    ("SELECT (SELECT b.id FROM acct b WHERE b.id IN (3, a.id)) FROM acct a WHERE a.id IN (3, 4) ORDER BY a.id", 5),
    ("ROLLBACK", 5)], ids=["at once", "in the next result", "among the rows", "a refused end"])
def test_mariadb_undoes_only_the_statement_that_has_failed(cluster, client, connect, sql, added):
    before = balances(cluster, 24)
    with contextlib.closing(connect(cluster, client_flag=MULTI_STATEMENTS)) as my, client.begin() as tx:
        tx.execute("bank_pg", TAKE, (added, 24))
        tx.enlist("bank_my", my)
        change(my, 5, 24)
        with pytest.raises(my.Error), contextlib.closing(my.cursor()) as cursor:
            cursor.execute(sql)
            cursor.nextset()
    assert balances(cluster, 24) == (before[0] - added, before[1] + added)


def test_what_its_application_closed_is_not_tried_again(cluster, client):
    """Each try would close it again."""
    def block(tx):
        connection = connect(cluster)
        connections.append(connection)
        tx.enlist(enlisted, connection)
        change(connection, 1, 26)
        tx.execute(other, "SELECT 1")
        connection.close()

    for connect, enlisted, other in ((psycopg2_connection, "bank_pg", "bank_my"),
                                     (psycopg_connection, "bank_pg", "bank_my"),
                                     (pymysql_connection, "bank_my", "bank_pg"),
                                     (mysqldb_connection, "bank_my", "bank_pg")):
        connections = []
        with pytest.raises(txcoord.RolledBack) as caught:
            txcoord.run(client, block)
        error = caught.value
        assert len(connections) == 1 and not error.retryable, \
            f"once: {connect.__name__}: {len(connections)} times: {error}"
        assert "the application closed" in str(error), f"why: {error}"


def test_a_lone_branch_whose_connection_went_before_the_commit_is_rolled_back(cluster, client):
    def block(tx):
        connection = pymysql_connection(cluster)
        connections.append(connection)
        tx.enlist("bank_my", connection)
        change(connection, 1, 27)
        if closes:
            connection.close()
        elif len(connections) == 1:
            number = connection.thread_id()
            cluster.mariadb.sql(f"KILL {number}")
            poll(lambda: not cluster.mariadb.rows(f"SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {number}"),
                 10, "it is gone")

    before, connections, closes = balances(cluster, 27), [], True
    with pytest.raises(txcoord.RolledBack) as caught:
        txcoord.run(client, block)
    error = caught.value
    assert not error.retryable and client.outcome(error.gtrid) == Code.ROLLED_BACK, \
        f"its application closed it: {error}"
    assert balances(cluster, 27) == before, "nothing moved"
    connections, closes = [], False
    txcoord.run(client, block)
    assert len(connections) == 2 and balances(cluster, 27) == (before[0], before[1] + 1), \
        f"the second try commits: {balances(cluster, 27)}"


def test_a_connection_that_is_gone_cannot_be_enlisted(cluster, client):
    """If it was lost another try with a new one is safe; what the program closed it closes again."""
    def end_session(connection):
        if rm == "bank_my":
            cluster.mariadb.sql(f"KILL {connection.thread_id()}")
        else:
            cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({connection.info.backend_pid}, 10000)")

    for connect, rm in ((psycopg2_connection, "bank_pg"), (psycopg_connection, "bank_pg"),
                        (pymysql_connection, "bank_my"), (mysqldb_connection, "bank_my")):
        for gone, code, retryable in ((end_session, Code.ERMFAIL, True), (lambda one: one.close(), Code.EINVAL, False)):
            connection = connect(cluster)
            gone(connection)
            for _ in range(2):  # the driver notices the loss only once
                with client.begin() as tx:
                    with pytest.raises(txcoord.Error) as caught:
                        tx.enlist(rm, connection)
                    error = caught.value
                    tx.rollback()
                told = (error.code, error.retryable) == (code, retryable) and "open a new one" in str(error)
                assert told, f"{connect.__name__}: {code!r} {error!r} {error.retryable}"


def test_a_time_out_is_told_as_the_reason_of_a_lost_connection(cluster, client):
    """The statement waits for a lock, so that the agent ends its session."""
    def block():
        with client.begin(timeout=4) as tx:
            tx.enlist(rm, connection)
            change(connection, 1, 27)

    for connect, rm in ((psycopg2_connection, "bank_pg"), (psycopg_connection, "bank_pg"),
                        (pymysql_connection, "bank_my")):
        with contextlib.closing(connect(cluster)) as other, contextlib.closing(connect(cluster)) as connection:
            change(other, 1, 27)
            with pytest.raises(Exception) as caught:
                block()
            error = caught.value
            other.rollback()
            assert txcoord.is_retryable(error), f"worth another try: {error}"
            notes = error.__notes__
            assert any("time-out passed" in note for note in notes), f"why: {notes}"


def test_a_commit_is_no_warning_in_the_server_s_log(cluster, client):
    def warnings():
        with open(cluster.path("postgres.log"), encoding="utf-8") as log:
            return log.read().count("WARNING")

    for connect in (psycopg2_connection, psycopg_connection):
        with contextlib.closing(connect(cluster)) as connection:
            before = warnings()
            for alone in (True, False):
                for end in ("commit", "rollback"):
                    with client.begin() as tx:
                        tx.enlist("bank_pg", connection)
                        change(connection, 0, 27)
                        if not alone:
                            tx.execute("bank_my", GIVE, (0, 27))
                        getattr(tx, end)()
            assert warnings() == before, f"{connect.__name__}: {warnings() - before} of them"


def test_a_second_try_to_enlist_leaves_only_rollback(cluster, client):
    def block(account):
        with client.begin() as tx:
            tx.enlist("bank_my", my)
            change(my, 5, account)
            with pytest.raises(txcoord.Error) as caught:
                tx.enlist("bank_my", my)
            assert caught.value.code == Code.EPROTO, "code"
            with client.begin() as other:
                with pytest.raises(txcoord.Error) as caught:
                    other.enlist("bank_my", my)
                assert caught.value.code == Code.EPROTO, "nor elsewhere"
                other.rollback()
            change(my, 1, account)

    for account, connect in ((28, pymysql_connection), (29, mysqldb_connection)):
        before, my = balances(cluster, account), connect(cluster)
        with pytest.raises(txcoord.RolledBack):
            block(account)
        assert balances(cluster, account) == before, "nothing moved"
        assert not my.get_autocommit() and "query" not in vars(my), f"as before: {vars(my)}"
        my.close()


def test_an_open_transaction_is_not_committed_by_enlisting(cluster, client):
    for account, connect in ((28, pymysql_connection), (29, mysqldb_connection)):
        before, my = balances(cluster, account), connect(cluster)
        change(my, 5, account)
        with client.begin() as tx:
            with pytest.raises(txcoord.Error) as caught:
                tx.enlist("bank_my", my)
            error = caught.value
            assert error.code == Code.EPROTO and "transaction of its own" in error.text, f"in words: {error}"
            with pytest.raises(txcoord.RolledBack) as caught:
                tx.commit()
            assert "of its own" in caught.value.text, "only rollback"
        my.rollback()
        assert balances(cluster, account) == before, "nothing moved"
        my.close()


def test_a_connection_is_not_touched_in_vain(cluster, client):
    pg, my = psycopg2_connection(cluster), pymysql_connection(cluster)
    with client.begin() as tx:
        with pytest.raises(TypeError):
            tx.enlist(None, my)
        with pytest.raises(txcoord.RolledBack):
            tx.commit()
        for rm, connection in (("bank_pg", pg), ("bank_my", my)):
            with pytest.raises(txcoord.Error) as caught:
                tx.enlist(rm, connection)
            assert caught.value.code == Code.EPROTO, "it is over"
    with pytest.raises(txcoord.Error) as caught:
        tx.enlist("bank_my", my)
    assert caught.value.code == Code.EPROTO, "it is closed"
    assert not pg.autocommit and not my.get_autocommit() and "query" not in vars(my), f"as before: {vars(my)}"
    pg.close()
    my.close()


def test_notices_may_be_anything_that_has_append(cluster, client):
    before, pg, my = balances(cluster, 30), psycopg2_connection(cluster), pymysql_connection(cluster)
    mine = pg.notices = collections.deque(maxlen=5)
    with client.begin() as tx:
        tx.enlist("bank_pg", pg)
        tx.enlist("bank_my", my)
        with pg.cursor() as cursor:
            cursor.execute("DO $$BEGIN RAISE NOTICE 'mine'; END$$")
        change(pg, -5, 30)
        change(my, 5, 30)
    assert balances(cluster, 30) == (before[0] - 5, before[1] + 5), "moved"
    assert pg.notices is mine and len(mine) == 1 and "mine" in mine[0], f"its own alone: {mine}"
    pg.close()
    my.close()


def test_the_drivers_own_end_is_refused(cluster, client):
    """The program swallows the refusal.

    The transaction must not commit, and nothing may commit by itself afterwards.
    """
    def block(end):
        with client.begin() as tx:
            tx.enlist(rm, connection)
            tx.execute(*other)
            change(connection, 5, 26)
            with contextlib.suppress(Exception):
                end()
            with contextlib.suppress(connection.Error):
                change(connection, 5, 26)

    def leave_its_block():
        with connection:
            raise ZeroDivisionError

    def subclass_connection(cluster):
        return psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=psycopg2.extras.DictConnection)

    of_all = [("rollback",), ("commit",)]
    of_psycopg = [*of_all, ("tpc_rollback",), ("tpc_commit",), ("tpc_prepare",)]
    of_psycopg2 = [*of_psycopg, ("reset",), ("set_isolation_level", 0), ("set_client_encoding", "LATIN1")]
    at_pg, at_my = ("bank_pg", ("bank_my", GIVE, (5, 26))), ("bank_my", ("bank_pg", TAKE, (5, 26)))
    before = balances(cluster, 26)
    for connect, (rm, other), calls in ((psycopg2_connection, at_pg, of_psycopg2),
                                        (subclass_connection, at_pg, of_psycopg2),
                                        (psycopg_connection, at_pg, of_psycopg), (pymysql_connection, at_my, of_all),
                                        (mysqldb_connection, at_my, [*of_all, ("change_user", "app", "", "bank")])):
        with contextlib.closing(connect(cluster)) as connection:
            for name, *arguments in calls:
                with pytest.raises(txcoord.RolledBack) as caught:
                    block(lambda: getattr(connection, name)(*arguments))
                error = caught.value
                assert f"called {name} " in error.text and not error.retryable, \
                    f"{connect.__name__}: the reason: {error}"
                change(connection, 5, 26)  # a transaction of the connection's own, as before
                connection.rollback()
            if rm == "bank_pg":
                with pytest.raises(txcoord.RolledBack):
                    block(leave_its_block)
        assert balances(cluster, 26) == before, f"{connect.__name__}: nothing moved"


def test_a_plain_connection_of_psycopg2_is_refused(cluster, client):
    before = balances(cluster, 26)
    with contextlib.closing(plain_psycopg2_connection(cluster)) as pg, client.begin() as tx:
        tx.execute("bank_my", GIVE, (5, 26))
        with pytest.raises(TypeError) as caught:
            tx.enlist("bank_pg", pg)
        error = caught.value
        assert "connection_factory=txcoord.psycopg2.Connection" in str(error), f"what to write: {error}"
        last = cluster.postgres.psql(
            "-c", f"SELECT state, length(query) FROM pg_stat_activity WHERE pid = {pg.info.backend_pid}")
        assert last == "idle|0" and not pg.autocommit, f"nothing was sent: {last}"
        with pytest.raises(txcoord.RolledBack) as caught:
            tx.commit()
        assert "psycopg2" in caught.value.text, "only rollback"
    assert balances(cluster, 26) == before, "nothing moved"


def test_a_refused_rollback_hides_no_error_that_is_worth_another_try(cluster, client):
    def transfer(tx):
        tx.enlist("bank_pg", pg)
        try:
            with pg.cursor() as cursor:
                cursor.execute(f"DO $$BEGIN RAISE SQLSTATE '{states.pop(0)}'; END$$")
        except psycopg2.Error:
            pg.rollback()
            raise

    states = ["40P01", "23505", "40P01"]  # a deadlock, and a duplicate key
    with contextlib.closing(psycopg2_connection(cluster)) as pg:
        with pytest.raises(txcoord.Error):
            txcoord.run(client, transfer)
    assert len(states) == 1, f"two tries: {states}"


def test_a_connection_keeps_its_isolation_level_and_access_mode(cluster, client):
    pg = psycopg2_connection(cluster)
    pg.set_session(isolation_level="SERIALIZABLE", readonly=True)
    for isolation, expected in ((0, "serializable"), (txcoord.Isolation.REPEATABLE_READ, "repeatable read")):
        with client.begin(isolation=isolation) as tx:
            tx.enlist("bank_pg", pg)
            with pg.cursor() as cursor:
                cursor.execute("SELECT current_setting('transaction_isolation'), "
                               "current_setting('transaction_read_only')")
                row = cursor.fetchone()
        assert row == (expected, "off" if expected == "serializable" else "on"), "only the marker needs to write"
        assert (pg.isolation_level, pg.readonly, pg.autocommit) == (3, True, False), \
            f"and behind: {(pg.isolation_level, pg.readonly)}"
    pg.close()


@pytest.mark.parametrize("connect, attribute", [(psycopg2_connection, "readonly"), (psycopg_connection, "read_only")])
def test_the_driver_s_access_mode_replaces_the_session_s(cluster, client, connect, attribute):
    with contextlib.closing(connect(cluster)) as pg:
        pg.cursor().execute("SET default_transaction_read_only = on")
        pg.commit()
        setattr(pg, attribute, False)
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            change(pg, 0, 27)


@pytest.mark.parametrize("connect, level", [(psycopg2_connection, "SERIALIZABLE"),
                                            (psycopg_connection, psycopg.IsolationLevel.SERIALIZABLE)])
def test_the_driver_s_isolation_level_holds_after_a_reset_of_the_session(cluster, client, connect, level):
    with contextlib.closing(connect(cluster)) as pg, pg.cursor() as cursor:
        pg.isolation_level = level
        for _ in range(2):  # the second time, the library remembers the session
            with client.begin() as tx:
                tx.enlist("bank_pg", pg)
                cursor.execute("SHOW transaction_isolation")
                assert cursor.fetchone() == ("serializable",)
            cursor.execute("RESET ALL")
            pg.commit()


def test_a_trigger_s_warning_is_not_taken_for_a_standby_s(cluster, client):
    """From a session's second branch on, the marker and the prepare are one step."""
    cluster.postgres.psql("-c", "CREATE TABLE loud (i int); GRANT INSERT ON loud TO app;"
                          "CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN RAISE WARNING 'loud'; "
                          "RETURN NULL; END$$;CREATE CONSTRAINT TRIGGER warn AFTER INSERT ON loud INITIALLY DEFERRED "
                          "FOR EACH ROW EXECUTE FUNCTION warn()")
    heard = []
    with contextlib.closing(psycopg2_connection(cluster)) as second, psycopg_connection(cluster) as third:
        second.notices = heard
        third.add_notice_handler(lambda notice: heard.append(notice.message_primary))
        for pg in (second, third):
            for alone in (False, False, True):
                with client.begin() as tx:
                    tx.enlist("bank_pg", pg)
                    pg.cursor().execute("INSERT INTO loud VALUES (1)")
                    if not alone:
                        tx.execute("bank_my", GIVE, (1, 27))
    assert cluster.postgres.psql("-c", "SELECT count(*) FROM loud") == "6"
    assert ["loud" in notice for notice in heard] == [True] * 6, "the program gets each warning"


def test_what_cannot_be_enlisted_is_told(cluster, client):
    def block():
        with client.begin() as tx:
            with pytest.raises(txcoord.Error) as caught:
                tx.enlist("nobody", pg)
            assert caught.value.code == Code.ENORM, "no such one"
            assert not pg.autocommit, "as before"

    pg = psycopg2_connection(cluster)
    with client.begin() as tx:
        with pytest.raises(TypeError, match="int"):
            tx.enlist("bank_pg", 7)
        with contextlib.closing(psycopg2_connection(cluster, async_=True)) as waits:
            with pytest.raises(txcoord.Error, match="asynchronous"):
                tx.enlist("bank_pg", waits)
        change(pg, 0, 1)
        with pytest.raises(txcoord.Error, match="commit or roll it back"):
            tx.enlist("bank_pg", pg)
        pg.rollback()
        with pytest.raises(txcoord.Error) as caught:
            tx.fail("bank_pg")
        assert caught.value.code == Code.ENORM, "nothing to fail"
        tx.rollback()
    with pytest.raises(txcoord.RolledBack):
        block()  # a part of its work is missing
    pg.close()


def test_a_block_of_the_driver_s_own_is_refused(cluster, client):
    def block():
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            tx.enlist("bank_my", my)
            change(my, 5, 26)
            with pg:  # would commit this side alone
                change(pg, -5, 26)

    before, pg, my = balances(cluster, 26), psycopg2_connection(cluster), pymysql_connection(cluster)
    with pytest.raises(txcoord.Error) as caught:
        block()
    assert "called commit" in caught.value.text, "why"
    assert balances(cluster, 26) == before, "nothing moved"
    pg.close()
    my.close()


def test_a_driver_that_connects_anew_changes_nothing(cluster, client):
    """What runs in the new session would be committed by itself."""
    def block(before, after):
        with client.begin() as tx:
            tx.execute("bank_pg", TAKE, (5, 25))
            tx.enlist("bank_my", my)
            change(my, 5, 25)
            before()
            cluster.mariadb.sql(f"KILL {my.thread_id()}")
            after()
            with pytest.raises(my.OperationalError):
                change(my, 5, 25)

    for connect in (pymysql_connection, mysqldb_connection):
        before, my = balances(cluster, 25), connect(cluster)
        for steps in ((lambda: None, lambda: my.ping(True)),
                      (lambda: my.ping(True), lambda: pytest.raises(Exception, change, my, 5, 25))):
            with pytest.raises(txcoord.RolledBack) as caught:
                block(*steps)
            error = caught.value
            assert error.retryable, f"worth another try: {error} {error.native}"
            assert balances(cluster, 25) == before, "nothing moved"
            my.ping(True)
        my.close()


def test_a_connection_is_in_no_transaction_afterwards(cluster, client):
    """Otherwise its driver would begin none any more, and its next statements would be committed one by one."""
    def block(end):
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            change(pg, 5, 26)
            inspect.unwrap(getattr(type(pg), end))(pg)  # the driver's own method, which the package does not see

    for end in ("reset", "tpc_rollback"):
        before, pg = balances(cluster, 26), psycopg2_connection(cluster)
        with pytest.raises(txcoord.Hazard):
            block(end)
        change(pg, 5, 26)
        pg.rollback()
        assert balances(cluster, 26) == before, f"nothing moved after {end}"
        pg.close()


def test_a_transaction_commits_inside_of_a_block_of_psycopg2(cluster, client):
    """There the driver begins a transaction before each statement, also before COMMIT PREPARED.

    So the agent commits.
    """
    before = balances(cluster, 26)
    with contextlib.closing(psycopg2_connection(cluster)) as pg, pg:
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            change(pg, -5, 26)
            tx.execute("bank_my", GIVE, (5, 26))
        assert not pg.autocommit and pg.info.transaction_status == psycopg2.extensions.TRANSACTION_STATUS_IDLE, \
            "as before"
        assert balances(cluster, 26) == (before[0] - 5, before[1] + 5)


def test_a_statement_prepared_before_a_table_changed_costs_one_transaction(cluster, client):
    def ask(tx):
        tx.enlist("bank_pg", connection)
        return connection.execute("SELECT * FROM widened").fetchall()

    cluster.postgres.psql("-c", "CREATE TABLE widened (a int); INSERT INTO widened VALUES (1); "
                          "GRANT SELECT ON widened TO app")
    with psycopg_connection(cluster) as connection:
        connection.prepare_threshold = 0
        assert txcoord.run(client, ask) == [(1,)], "prepared"
        cluster.postgres.psql("-c", "ALTER TABLE widened ADD b int")
        assert txcoord.run(client, ask, tries=2) == [(1, None)], "prepared anew"


def test_a_transaction_ends_within_a_pipeline(cluster, client):
    before = balances(cluster, 26)
    with psycopg_connection(cluster) as connection:
        for amount in (-5, -before[0]):  # the second is refused, which nobody has read yet
            with contextlib.ExitStack() as stack:
                stack.enter_context(contextlib.suppress(txcoord.RolledBack))
                with connection.pipeline(), client.begin() as tx:
                    tx.enlist("bank_pg", connection)
                    tx.execute("bank_my", GIVE, (-amount, 26))
                    change(connection, amount, 26)
                    if amount != -5:
                        # The error comes alone, before other answers are asked for.
                        select.select([connection], [], [], 20)
                assert amount == -5, "committed"
            assert balances(cluster, 26) == (before[0] - 5, before[1] + 5), "moved once"
        assert connection.execute("SELECT 1").fetchone() == (1,), "the connection works"


def test_a_thread_that_still_asks_is_waited_for(cluster, client):
    """psycopg's connections may be shared by threads."""
    def ask(cursor):
        cursor.execute("SELECT 'slow' FROM pg_sleep(1)")
        answers.extend(cursor.fetchall())

    answers = []
    for connect in (psycopg2_connection, psycopg_connection):
        with contextlib.closing(connect(cluster)) as connection, contextlib.closing(connection.cursor()) as cursor:
            thread, pid = threading.Thread(target=ask, args=(cursor,), daemon=True), connection.info.backend_pid
            with client.begin() as tx:
                tx.enlist("bank_pg", connection)
                thread.start()
                last = f"SELECT query FROM pg_stat_activity WHERE pid = {pid}"
                poll(lambda: "slow" in cluster.postgres.psql("-c", last), 20, "the thread's statement has begun")
            thread.join(60)
    assert answers == [("slow",), ("slow",)], "both answers"


def test_a_driver_leaves_nothing_prepared(cluster, client):
    for connect, refused in ((psycopg2_connection, ("tpc_prepare",)),
                             (psycopg_connection, ("tpc_prepare", "tpc_commit", "tpc_rollback"))):
        before, pg = balances(cluster, 26), connect(cluster)
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            change(pg, 5, 26)
            for end in refused:
                with pytest.raises(Exception):
                    getattr(pg, end)()
            tx.rollback()
        assert cluster.postgres.prepared() == 0 and balances(cluster, 26) == before, \
            f"nothing is left: {balances(cluster, 26)}"
        change(pg, 5, 26)
        pg.rollback()
        assert balances(cluster, 26) == before, "as before"
        pg.close()


class OwnDriver:
    """What an application writes for a driver that the package does not know: here for PyMySQL again."""

    dialect = txcoord.MARIADB

    def __init__(self, connection):
        self.connection, self.calls = connection, []

    def begin(self):
        self.calls.append("begin")
        self.connection.autocommit(True)

    def run(self, sql):
        self.calls.append(sql)
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.execute(sql)
            return txcoord.Reply(values=cursor.fetchone() or () if cursor.description else ())

    def end(self):
        self.calls.append("end")


def test_a_driver_of_the_application_s_own(cluster, client):
    before, my = balances(cluster, 27), pymysql_connection(cluster)
    driver = OwnDriver(my)
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 27))
        tx.enlist("bank_my", driver)
        change(my, 5, 27)
    assert balances(cluster, 27) == (before[0] - 5, before[1] + 5), "moved"
    assert driver.calls[0] == "begin" and driver.calls[-1] == "end", f"begun and ended: {driver.calls}"
    assert [call for call in driver.calls if "XA PREPARE X" in call], f"by name: {driver.calls}"

    def block():
        with client.begin() as tx:
            tx.execute("bank_pg", TAKE, (5, 27))
            tx.enlist("bank_my", driver)
            change(my, 5, 27)
            tx.fail("bank_my")

    with pytest.raises(txcoord.RolledBack):
        block()
    assert balances(cluster, 27) == (before[0] - 5, before[1] + 5), "nothing moved"
    my.close()


class Interrupted(OwnDriver):
    """Ctrl-C comes while it runs one of the library's statements."""

    def __init__(self, connection, before):
        super().__init__(connection)
        self.before = before

    def run(self, sql):
        if self.before in sql:
            raise KeyboardInterrupt
        return super().run(sql)


def test_an_interrupt_in_a_driver_is_not_lost(cluster, client):
    def block(before):
        with client.begin(timeout=20) as tx:
            gtrids.append(tx.gtrid)
            tx.execute("bank_pg", TAKE, (5, 27))
            tx.enlist("bank_my", Interrupted(my, before))
            change(my, 5, 27)

    gtrids, before = [], balances(cluster, 27)
    my = pymysql_connection(cluster)
    with pytest.raises(KeyboardInterrupt) as caught:
        block("XA PREPARE")
    context = caught.value.__context__
    assert isinstance(context, txcoord.RolledBack), f"what it did: {repr(context)}"
    my.close()
    poll(lambda: cluster.mariadb.locked_rows("acct") == 0, 30, "the branch is rolled back")
    assert balances(cluster, 27) == before, "nothing moved"
    my = pymysql_connection(cluster)
    with pytest.raises(KeyboardInterrupt):
        block("XA COMMIT")
    assert client.outcome(gtrids[-1]) == Code.OK, "committed"
    my.close()
    poll(lambda: balances(cluster, 27) == (before[0] - 5, before[1] + 5), 30, "its agent commits what is prepared")


# --- threads, processes, the life of objects


def test_threads_share_a_client(cluster, client):
    failures = []

    def work(account):
        for _ in range(10):
            try:
                with client.begin() as tx:
                    move(tx, account, 1)
            except txcoord.Error as error:
                failures.append(error)

    threads = [threading.Thread(target=work, args=(account,)) for account in range(8, 14)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not failures, f"all of them: {failures[:1]}"
    for account in range(8, 14):
        assert balances(cluster, account) == (BALANCE - 10, BALANCE + 10), "moved"


def test_refused_work_leaves_only_rollback(cluster, client):
    """The program ignores the errors of calls other than statements."""
    def enlist_under_a_wrong_name(tx):
        with contextlib.closing(psycopg2_connection(cluster)) as connection:
            with pytest.raises(txcoord.Error):
                tx.enlist("Bank PG", connection)

    def roll_back_in_another_process(tx):
        with txcoord.Client(cluster.endpoint) as other, contextlib.closing(other.join(tx.export())) as joined:
            joined.rollback()
            pytest.raises(txcoord.Error, tx.reattach, joined.receipt)

    before = balances(cluster, 14)
    for mistake in (enlist_under_a_wrong_name, roll_back_in_another_process,
                    lambda tx: pytest.raises(txcoord.Error, tx.fail, "bank_my")):
        with contextlib.closing(client.begin()) as tx:
            tx.execute("bank_my", GIVE, (9, 14))
            mistake(tx)
            with pytest.raises(txcoord.RolledBack):
                tx.commit()
    assert balances(cluster, 14) == before, "nothing has moved"


def test_an_empty_recorded_transaction_is_known_as_committed(cluster, client):
    with txcoord.Client(cluster.endpoint) as brief, brief.lock("/recorded") as lock:
        with brief.begin(recorded=True) as empty:
            pass
        with brief.begin(recorded=True) as guarded:
            guarded.guard(lock)
    outcomes = [client.outcome(tx.gtrid) for tx in (empty, guarded)]
    assert outcomes == [Code.OK] * 2, "another client hears the same"


def test_a_forked_child_has_a_session_of_its_own(cluster, client):
    with client.begin() as tx:
        move(tx, 15)
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                with pytest.raises(txcoord.Error) as caught:
                    tx.execute("bank_pg", "SELECT 1")
                theirs = caught.value
                with client.begin() as mine:
                    move(mine, 16)
                code = 0 if theirs.code == Code.EFORKED else 2
            finally:
                os._exit(code)
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0, "the child"
    for account in (15, 16):
        assert balances(cluster, account) == (BALANCE - 5, BALANCE + 5), "both"


def test_a_forked_child_says_nothing_on_enlisted_connections(cluster, client):
    before, my = balances(cluster, 19), pymysql_connection(cluster)
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 19))
        tx.enlist("bank_my", my)
        change(my, 5, 19)
        pid = os.fork()
        if pid == 0:
            tx.close()  # as the end of its process would
            os._exit(0)
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0, "the child"
        with contextlib.closing(my.cursor()) as cursor:
            cursor.execute("SELECT @@in_transaction")
            assert cursor.fetchone() == (1,), "the session"
    assert balances(cluster, 19) == (before[0] - 5, before[1] + 5), "moved"
    my.close()


def in_child(function):
    """Calls it in a forked process, which must come to its end."""
    pid = os.fork()
    if pid == 0:
        code = 1
        try:
            function()
            code = 0
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(code)
    try:
        status = poll(lambda: next(([status] for ended, status in [os.waitpid(pid, os.WNOHANG)] if ended), None), 60,
                      "the child ends")
    except Failure:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        raise
    assert status == [0], "the child"


def test_a_forked_child_waits_for_no_thread_of_its_parent(cluster):
    def wait():
        with contextlib.suppress(txcoord.Error):  # it is interrupted
            tx.execute("bank_pg", "SELECT pg_sleep(60)")

    with txcoord.Client(cluster.endpoint) as client:
        tx = client.begin()
        thread = threading.Thread(target=wait)
        thread.start()
        poll(lambda: cluster.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = "
                                           "'PgSleep'") == "1", 20,
             "the thread is in a call")
        try:
            in_child(client.close)
        finally:
            tx.cancel()
            thread.join()


def test_a_transaction_may_be_collected_at_any_moment(cluster):
    """Also while another one enlists a connection."""
    def enlist():
        with txcoord.Client(cluster.endpoint) as client, client.begin() as tx:
            forgotten = [client.begin()]
            forgotten.append(forgotten)
            forgotten[0].enlist("bank_my", pymysql_connection(cluster))
            pg = psycopg2_connection(cluster)
            tx.enlist("bank_pg", pg)
            other, plain_error = client.begin(), txcoord.enlist.plain_error
            gc.disable()
            del forgotten
            txcoord.enlist.plain_error = lambda *said: gc.collect() and plain_error(*said)
            with pytest.raises(txcoord.Error):
                other.enlist("bank_pg", pg)

    in_child(enlist)


def test_a_signal_may_cancel_what_is_being_closed(cluster):
    class Signaled(OwnDriver):
        def run(self, sql):
            if sql.startswith("XA ROLLBACK"):
                signal.raise_signal(signal.SIGUSR1)
            return super().run(sql)

    def close():
        with txcoord.Client(cluster.endpoint) as client:
            tx = client.begin()
            signal.signal(signal.SIGUSR1, lambda *_: tx.cancel())
            tx.enlist("bank_my", Signaled(pymysql_connection(cluster)))
            tx.close()

    in_child(close)


def test_a_client_may_close_while_others_end_their_transactions(cluster):
    failures, interval = [], sys.getswitchinterval()

    def end(mine):
        try:
            for tx in mine:
                tx.close()
        except Exception as failure:
            failures.append(failure)

    sys.setswitchinterval(1e-6)
    try:
        for _ in range(20):
            client = txcoord.Client(cluster.endpoint)
            all_of_them = [client.begin() for _ in range(200)]
            threads = [threading.Thread(target=end, args=(all_of_them[i::4],)) for i in range(4)]
            for thread in threads:
                thread.start()
            client.close()
            for thread in threads:
                thread.join()
    finally:
        sys.setswitchinterval(interval)
    assert not failures, f"no failure: {failures[:1]}"


def test_a_client_that_closes_rolls_back(cluster):
    client = txcoord.Client(cluster.endpoint)
    tx = client.begin()
    move(tx, 17)
    forgotten = client.begin()
    move(forgotten, 18)
    del forgotten
    gc.collect()
    client.close()
    client.close()
    with pytest.raises(txcoord.Error) as caught:
        tx.commit()
    assert caught.value.code == Code.EPROTO, "closed"
    with pytest.raises(txcoord.Error) as caught:
        client.begin()
    assert caught.value.code == Code.EPROTO, "no new one"
    for account in (17, 18):
        assert balances(cluster, account) == (BALANCE, BALANCE), "nothing moved"
    poll(lambda: cluster.postgres.psql("-c", "SELECT count(*) FROM pg_locks WHERE relation = 'acct'::regclass") == "0",
         20, "the locks are gone")


# --- what is beside the package


def test_a_function_runs_again(cluster, client):
    calls, before = [], balances(cluster, 1)

    def transfer(tx):
        calls.append(tx.gtrid)
        move(tx, 1)
        if len(calls) < 3:
            with client.begin() as other:
                other.execute("bank_pg", "SELECT bal FROM acct WHERE id = 1 FOR UPDATE NOWAIT")
        return "done"

    assert txcoord.run(client, transfer, timeout=20) == "done", "what it returns"
    assert len(set(calls)) == 3, f"in a transaction of its own each time: {calls}"
    assert balances(cluster, 1) == (before[0] - 5, before[1] + 5), "moved once"

    def commits_itself(tx):
        move(tx, 1)
        calls.append(tx.gtrid)
        tx.commit()

    calls.clear()
    with pytest.raises(txcoord.Error, match="must not commit"):
        txcoord.run(client, commits_itself)
    assert len(calls) == 1 and balances(cluster, 1) == (before[0] - 5, before[1] + 5), "only run commits"

    def commits_on_its_connection(tx, connection):
        calls.append(tx.gtrid)
        tx.enlist("bank_pg", connection)
        change(connection, -5, 1)
        commit_unseen(connection)
        with client.begin() as other:
            other.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2 FOR UPDATE NOWAIT")

    with client.begin() as holder, contextlib.closing(psycopg2_connection(cluster)) as pg:
        holder.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2 FOR UPDATE")
        calls.clear()
        with pytest.raises(txcoord.Mixed) as caught:
            txcoord.run(client, lambda tx: commits_on_its_connection(tx, pg))
        error = caught.value.__cause__
        assert len(calls) == 1 and error.sqlstate == "55P03", \
            f"nor what has committed on its own connection: {len(calls)} {error}"

    def commits_and_closes(tx):
        calls.append(tx.gtrid)
        with contextlib.closing(psycopg2_connection(cluster)) as connection:
            tx.enlist("bank_pg", connection)
            change(connection, -5, 1)
            commit_unseen(connection)

    calls.clear()
    with pytest.raises(txcoord.Hazard):
        txcoord.run(client, commits_and_closes)
    assert len(calls) == 1, f"nor what has closed it then: {calls}"

    def fails(tx, connection):
        calls.append(tx.gtrid)
        tx.enlist("bank_my", connection)
        change(connection, -10 * BALANCE, 1)

    with contextlib.closing(pymysql_connection(cluster)) as my:
        calls.clear()
        with pytest.raises(Exception):
            txcoord.run(client, lambda tx: fails(tx, my))
    assert len(calls) == 1, f"not again for what would fail again: {calls}"
    with client.begin() as holder, contextlib.closing(psycopg2_connection(cluster)) as pg:
        holder.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2 FOR UPDATE")

        def waits(tx):
            calls.append(tx.gtrid)
            tx.enlist("bank_pg", pg)
            with pg.cursor() as cursor:
                cursor.execute("SELECT bal FROM acct WHERE id = 2 FOR UPDATE NOWAIT")

        calls.clear()
        with pytest.raises(psycopg2.Error):
            txcoord.run(client, waits, tries=3)
        assert len(calls) == 3, f"a driver's error counts, too: {calls}"


def test_a_driver_s_error_tells_whether_to_try_again(cluster, client):
    def failure(connect, rm, *statements, before=lambda connection: None, **options):
        """What the last of the statements raises out of the transaction's block."""
        def block():
            with client.begin(**options) as tx, contextlib.closing(connection.cursor()) as cursor:
                tx.enlist(rm, connection)
                for sql in statements[:-1]:
                    cursor.execute(sql)
                before(connection)
                cursor.execute(statements[-1])

        with contextlib.closing(connect(cluster)) as connection:
            with pytest.raises(Exception) as caught:
                block()
            error = caught.value
        assert not isinstance(error, txcoord.Error), f"the driver's own: {repr(error)}"
        return error

    def expect(retryable, what, error):
        assert txcoord.is_retryable(error) == retryable, f"{what}, {type(error).__module__}: {repr(error)}"

    def crossed(rm, server, waits):
        """Somebody has row 2 and waits for row 1.  It is not who is chosen to end the deadlock."""
        def begin(_connection):
            others.append(threading.Thread(target=server, args=(
                "BEGIN; UPDATE acct SET bal = bal + 1 WHERE id = 2 OR id > 20; UPDATE acct SET bal = bal + 1 WHERE id "
                "= 1; ROLLBACK",)))
            others[-1].start()
            poll(lambda: server(waits) not in ("", "0"), 20, f"somebody waits at {rm}")
        return begin

    def psql(sql):
        return cluster.postgres.psql("-c", "SET deadlock_timeout = '60s'", "-c", sql)

    def end_session(connection):
        psql(f"SELECT pg_terminate_backend({connection.info.backend_pid}, 20000)")

    others = []
    first, second, twice = ("UPDATE acct SET bal = bal + 1 WHERE id = 1", "UPDATE acct SET bal = bal + 1 WHERE id = 2",
                            "UPDATE acct SET id = 1 WHERE id = 2")
    locked = "SELECT bal FROM acct WHERE id = 3 FOR UPDATE NOWAIT"
    with client.begin() as holder:
        for rm in ("bank_pg", "bank_my"):
            holder.execute(rm, "SELECT bal FROM acct WHERE id = 3 FOR UPDATE")
        for connect in (psycopg2_connection, psycopg_connection):
            expect(True, "a lock", failure(connect, "bank_pg", locked))
        for connect in (pymysql_connection, mysqldb_connection):
            expect(True, "a lock", failure(connect, "bank_my", locked))
    for connect in (psycopg2_connection, psycopg_connection):
        expect(False, "a duplicate key", failure(connect, "bank_pg", twice))
        expect(True, "a server that only reads", failure(connect, "bank_pg", "SET TRANSACTION READ ONLY", first))
        expect(True, "a changed row",
               failure(connect, "bank_pg", "SELECT 1 FROM acct", first, before=lambda _: psql(first),
                       isolation=txcoord.Isolation.REPEATABLE_READ))
        expect(True, "a deadlock", failure(connect, "bank_pg", first, second, before=crossed(
            "bank_pg", psql, "SELECT count(*) FROM pg_locks WHERE NOT granted")))
        others.pop().join()
        expect(True, "a lost connection", failure(connect, "bank_pg", first, second, before=end_session))
        expect(True, "the next error of that", failure(connect, "bank_pg", first, second, before=lambda connection: (
            end_session(connection), pytest.raises(Exception, change, connection, 0, 1))))
    for connect in (pymysql_connection, mysqldb_connection):
        expect(False, "a duplicate key", failure(connect, "bank_my", twice))
        expect(True, "a deadlock", failure(connect, "bank_my", first, second, before=crossed(
            "bank_my", cluster.mariadb.sql, "SELECT variable_value FROM information_schema.global_status"
            " WHERE variable_name = 'Innodb_row_lock_current_waits'")))
        others.pop().join()
        expect(True, "a lost connection",
               failure(connect, "bank_my", first, second,
                       before=lambda connection: cluster.mariadb.sql(f"KILL {connection.thread_id()}")))
        with contextlib.ExitStack() as stack:
            expect(True, "a server that only reads",
                   failure(connect, "bank_my", first, before=lambda _: stack.enter_context(read_only_mariadb(cluster))))


def test_the_example_runs(cluster):
    before = balances(cluster, 1)
    done = subprocess.run([sys.executable, os.path.join(TOP, "doc/examples/transfer.py"), cluster.endpoint], text=True,
                          capture_output=True, timeout=60, env=dict(os.environ, PYTHONPATH=PACKAGE), check=False)
    assert done.returncode == 0 and done.stdout.endswith(": committed\n"), f"status: {done.stdout + done.stderr}"
    assert balances(cluster, 1) == (before[0] - 5, before[1] + 5), "moved"


@pytest.mark.slow
def test_its_types_are_right(cluster):
    done = subprocess.run([sys.executable, "-m", "mypy", "--strict", "--cache-dir=/dev/null", "-p", "txcoord"],
                          cwd=cluster.folder, text=True,
                          capture_output=True, timeout=300, env=dict(os.environ, MYPYPATH=PACKAGE), check=False)
    assert done.returncode == 0, f"mypy: {done.stdout + done.stderr}"
