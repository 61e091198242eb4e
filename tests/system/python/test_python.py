#!/usr/bin/python3
"""The Python package on real databases.  (By Debian's Python, whose modules are Debian's.)

usage: tests/system/python/test_python.py [PATTERN]      from the build folder
       tests/system/python/test_python.py --join ENDPOINT TICKET      the second process of a transaction
"""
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
import uuid
from concurrent.futures import ThreadPoolExecutor

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
PACKAGE = os.path.join(TOP, "contrib", "python")
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), PACKAGE]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import psycopg  # noqa: E402
import psycopg2  # noqa: E402
import psycopg2.extras  # noqa: E402
import sqlalchemy  # noqa: E402
import txcoord  # noqa: E402
import txcoord.psycopg2  # noqa: E402
from cases import balances, check, raised, run  # noqa: E402
from cluster import Cluster, Failure, poll  # noqa: E402
from txcoord import Code, native  # noqa: E402

ROWS, BALANCE = 31, 1000
MULTI_STATEMENTS = 1 << 16  # a client's flag, of all MySQL drivers
TAKE, GIVE = "UPDATE acct SET bal = bal - $1 WHERE id = $2", "UPDATE acct SET bal = bal + ? WHERE id = ?"


def move(tx, account, amount=5):
    tx.execute("bank_pg", TAKE, (amount, account))
    tx.execute("bank_my", GIVE, (amount, account))


# --- without a database


def codes_are_the_library_s(_cluster, _client):
    for code in Code:
        name = native.lib.txc_code_name(code).decode()
        check("code", name == f"TXC_{code.name}", f"{code!r}: {name}")
    last = min(Code)
    check("no code is missing", native.lib.txc_code_name(last - 1) == native.lib.txc_code_name(-900), last - 1)
    check("one that is not known yet", Code(-900) == -900 and Code(-900).name == "CODE_-900")


def structures_are_the_library_s(_cluster, _client):
    done = subprocess.run([os.path.abspath("tests/system/python/python_layout")], text=True, capture_output=True, timeout=60, check=True)
    for line in done.stdout.splitlines():
        name, size, *members = line.split()
        theirs = dict(zip(members[::2], map(int, members[1::2])))
        ours = getattr(native, name)
        check(name, ctypes.sizeof(ours) == int(size), f"{ctypes.sizeof(ours)} bytes, not {size}")
        places = {field: getattr(ours, field).offset for field, *_ in ours._fields_}
        check(name, places == theirs, f"{places}, not {theirs}")


def nobody_listens(_cluster, _client):
    error = raised(txcoord.Error, txcoord.Client, "ipc:///nowhere/at/all", connect_timeout=0.2)
    check("code", error.code == Code.ECONN and error.retryable, error)
    check("not a string", "str" in str(raised(TypeError, txcoord.Client, 7400)))
    check("time-out", "seconds" in str(raised(ValueError, txcoord.Client, "ipc:///nowhere", connect_timeout=-1)))
    check("a number", "at least 0" in str(raised(ValueError, txcoord.Client, "ipc:///nowhere", max_transactions=-1)))


# --- transactions


def the_end_of_the_block_commits(cluster, client):
    with client.begin() as tx:
        move(tx, 1)
    check("moved", balances(cluster, 1) == (BALANCE - 5, BALANCE + 5), balances(cluster, 1))
    check("outcome", client.outcome(tx.gtrid) == Code.OK)


def an_exception_rolls_back(cluster, client):
    class Mine(Exception):
        pass

    def block():
        nonlocal gtrid
        with client.begin() as tx:
            gtrid = tx.gtrid
            move(tx, 2)
            raise Mine

    gtrid = ""
    raised(Mine, block)
    check("nothing moved", balances(cluster, 2) == (BALANCE, BALANCE), balances(cluster, 2))
    check("outcome", client.outcome(gtrid) == Code.ROLLED_BACK, client.outcome(gtrid))


def an_end_inside_the_block_stands(cluster, client):
    with client.begin() as tx:
        move(tx, 2)
        tx.rollback()
    check("rolled back", balances(cluster, 2) == (BALANCE, BALANCE), balances(cluster, 2))
    with client.begin() as tx:
        move(tx, 2)
        tx.commit()
        error = raised(txcoord.Error, tx.execute, "bank_pg", "SELECT 1")
        check("it is over", error.code == Code.EPROTO and error.gtrid == tx.gtrid, error)
        raised(txcoord.Error, tx.commit)  # which changes nothing: it is over still
        check("and stays so", raised(txcoord.Error, tx.rollback).code == Code.EPROTO)
    check("committed", balances(cluster, 2) == (BALANCE - 5, BALANCE + 5), balances(cluster, 2))


def the_database_s_own_error_is_told(_cluster, client):
    with client.begin() as tx:
        error = raised(txcoord.Error, tx.execute, "bank_pg", TAKE, (BALANCE * 2, 3))
        check("PostgreSQL", (error.code, error.rm, error.sqlstate) == (Code.ERM, "bank_pg", "23514"), error)
        check("not worth another try", not error.retryable)
        check("in words", "SQLSTATE 23514" in str(error) and "acct_bal_check" in str(error), error)
        tx.rollback()
    with client.begin() as tx:
        error = raised(txcoord.Error, tx.execute, "bank_my", GIVE, (-2 * BALANCE, 3))
        check("MariaDB", (error.code, error.rm, error.native) == (Code.ERM, "bank_my", 4025), f"{error} {error.native}")
        tx.rollback()


def a_caught_error_still_rolls_back(cluster, client):
    def block():
        with client.begin() as tx:
            move(tx, 3)
            raised(txcoord.Error, tx.execute, "bank_pg", "SELECT 1 / 0")

    error = raised(txcoord.RolledBack, block)
    seen = (error.code, error.cause, error.rm, error.sqlstate)
    check("with its cause", seen == (Code.ROLLED_BACK, Code.ERM, "bank_pg", "22012"), seen)
    check("outcome", client.outcome(error.gtrid) == Code.ROLLED_BACK)
    check("nothing moved", balances(cluster, 3) == (BALANCE, BALANCE), balances(cluster, 3))


def what_may_be_tried_again_is_told(cluster, client):
    def block():
        with client.begin() as tx:
            tx.execute("bank_my", GIVE, (0, 4))
            tx.execute("bank_pg", "INSERT INTO late VALUES (1)")

    with client.begin() as first, client.begin() as second:
        first.execute("bank_pg", "SELECT bal FROM acct WHERE id = 4 FOR UPDATE")
        error = raised(txcoord.Error, second.execute, "bank_pg", "SELECT bal FROM acct WHERE id = 4 FOR UPDATE NOWAIT")
        check("a lock", error.sqlstate == "55P03" and error.retryable, error)
        second.rollback()
    cluster.postgres.psql("-c", "CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO late VALUES (1);"
                          "GRANT INSERT ON late TO txagent")
    error = raised(txcoord.RolledBack, block)
    check("not a constraint that is checked late", error.sqlstate == "23505" and not error.retryable, f"{error} {error.cause}")
    with client.begin() as tx:
        error = raised(txcoord.Error, tx.execute, "bank_pg", "SELECT 1", (2,))
        check("nor a parameter too many", error.code == Code.EINVAL and not error.retryable, error)
        tx.rollback()
    with client.begin() as tx:
        error = raised(txcoord.Error, tx.execute, "bank_pg", "SELECT $1::int + $2::int", (2,))
        check("nor one too few", error.sqlstate == "08P01" and not error.retryable, error)
        tx.rollback()


def who_lost_its_agent_may_try_again(cluster, client):
    def block():
        with client.begin() as tx:
            move(tx, 4)
            cluster.processes["agent_my"].kill()
            cluster.start_agent("my")
            cluster.wait_ready()

    before = balances(cluster, 4)
    error = raised(txcoord.RolledBack, block)
    check("its branch was not prepared", error.retryable and error.rm == "bank_my", f"{error} {error.cause}")
    check("nothing moved", balances(cluster, 4) == before, balances(cluster, 4))


@contextlib.contextmanager
def read_only_mariadb(cluster):
    """As in a planned switch to another server.  The agent is restarted, because it may have given up its database by the end."""
    cluster.mariadb.sql("SET GLOBAL read_only = 1", database=None)
    try:
        yield
    finally:
        cluster.mariadb.sql("SET GLOBAL read_only = 0", database=None)
        cluster.processes["agent_my"].kill()
        cluster.start_agent("my")
        cluster.wait_ready()


def who_meets_a_read_only_server_may_try_again(cluster, client):
    """First the server refuses the statement.  When the agent has noticed the change, it does so itself."""
    def is_refused_by_the_agent():
        with contextlib.closing(client.begin()) as tx:
            error = raised(txcoord.Error, tx.execute, "bank_my", GIVE, (1, 4))
        check("the error is retryable", error.retryable, error)
        return "configure the primary" in error.text

    with read_only_mariadb(cluster):
        poll(is_refused_by_the_agent, 30, "the agent says why")


def a_time_out_rolls_back(cluster, client):
    def refused(tx):
        try:
            tx.execute("bank_pg", "SELECT 1")
        except txcoord.Error as error:
            return error
        return None

    with client.begin(timeout=8) as tx:
        move(tx, 4)  # within that, also on a slow machine
        error = poll(lambda: refused(tx), 30, "the time-out passes")
        check("code", error.code == Code.ETIMEDOUT and error.retryable and error.gtrid == tx.gtrid, f"{error!r}")
        error = raised(txcoord.RolledBack, tx.commit)
        check("for good", error.cause == Code.ETIMEDOUT and error.retryable, f"{error!r}")
    check("nothing moved", balances(cluster, 4) == (BALANCE, BALANCE), balances(cluster, 4))


def an_unknown_outcome_is_not_rolled_back(cluster, client):
    coordinator = cluster.processes["txcoord"]
    tx = client.begin(timeout=600)
    move(tx, 5)
    coordinator.signal(signal.SIGSTOP)
    began = time.monotonic()
    try:
        error = raised(txcoord.OutcomeUnknown, tx.commit, wait=0.5)
        check("no longer than that", 0.4 < time.monotonic() - began < 20, time.monotonic() - began)
    finally:
        coordinator.signal(signal.SIGCONT)
    check("code", error.code == Code.UNKNOWN and error.gtrid == tx.gtrid and not error.retryable, f"{error!r}")
    tx.close()

    def known():
        code = client.outcome(tx.gtrid, timeout=1)
        return [code] if code in (Code.OK, Code.ROLLED_BACK) else None

    moved = 5 if poll(known, 30, "the outcome becomes known") == [Code.OK] else 0
    poll(lambda: balances(cluster, 5) == (BALANCE - moved, BALANCE + moved), 30, f"the balances agree: {moved} moved")


def savepoints(cluster, client):
    with client.begin() as tx:
        for rm, sql in (("bank_pg", TAKE), ("bank_my", GIVE)):
            tx.execute(rm, sql, (1, 6))
            tx.savepoint(rm, "one")
            tx.execute(rm, sql, (100, 6))
            tx.rollback_to(rm, "one")
            tx.release(rm, "one")
    with client.begin() as tx:
        error = raised(txcoord.Error, tx.savepoint, "bank_pg", "no name; DROP TABLE acct")
        check("a name", error.code == Code.EINVAL, error)
        raised(txcoord.RolledBack, tx.commit)
    check("undone", balances(cluster, 6) == (BALANCE - 1, BALANCE + 1), balances(cluster, 6))


def outcomes_that_cannot_be(cluster, client):
    error = raised(txcoord.Error, client.outcome, "nonsense")
    check("nonsense", error.code == Code.EINVAL and "'nonsense' is not a transaction's id" in str(error), error)
    check("a mode", raised(txcoord.Error, client.begin, timeout=1, isolation=99).code == Code.EINVAL)
    raised(ValueError, client.begin, isolation="strict")
    with client.begin(isolation="repeatable read") as tx, contextlib.closing(psycopg2_connection(cluster)) as pg:
        level = tx.execute("bank_pg", "SHOW transaction_isolation").scalar()
        check("a level by its name", level == "repeatable read", level)
        check("a cursor is no connection", "cannot be enlisted" in str(raised(TypeError, tx.enlist, "bank_pg", pg.cursor())))
        tx.rollback()
    check("a mode that is none", "4pc" in str(raised(ValueError, client.begin, mode="4pc")))
    with client.begin(mode="paxos") as tx:
        check("by its name", tx.gtrid.endswith("r"), tx.gtrid)


# --- results and parameters


def results_have_names_types_and_nulls(_cluster, client):
    with client.begin() as tx:
        result = tx.execute("bank_pg", "SELECT 7::int8 AS n, NULL::text AS nothing, '' AS empty, true AS yes, 1.50::numeric AS d,"
                                       " '\\x00ff'::bytea AS b, date '2024-02-29' AS day, timestamp '2024-02-29 12:30' AS at,"
                                       " '[1]'::jsonb AS j, 'infinity'::date AS never, ARRAY[1,2] AS a")
        check("names", [column.name for column in result.columns][:4] == ["n", "nothing", "empty", "yes"], result.columns)
        check("types", [column.type for column in result.columns][:4] == ["int8", "text", "text", "bool"], result.columns)
        expected = (7, None, "", True, decimal.Decimal("1.50"), b"\0\xff", datetime.date(2024, 2, 29),
                    datetime.datetime(2024, 2, 29, 12, 30), [1], "infinity", [1, 2])
        check("values", result[0] == expected, result[0])
        result = tx.execute("bank_my", "SELECT 7000000000000 AS n, NULL AS nothing, '' AS empty, CAST(1.50 AS DECIMAL(5,2)) d,"
                                       " X'00ff' AS b, DATE '2024-02-29' AS day, CAST('2024-02-29 12:30' AS DATETIME) AS at")
        check("types", result.columns[0] == ("n", "BIGINT"), result.columns)
        expected = (7000000000000, None, "", decimal.Decimal("1.50"), b"\0\xff", datetime.date(2024, 2, 29),
                    datetime.datetime(2024, 2, 29, 12, 30))
        check("values", result[0] == expected, result[0])
        result = tx.execute("bank_pg", "SELECT FROM acct WHERE id < 3")
        check("rows without columns", (len(result), result.columns, result.rows) == (3, (), [()] * 3), result)
        result = tx.execute("bank_pg", "SELECT timestamp '2024-02-29 12:30:00.5' AS at")
        check("a part of a second", result.scalar() == datetime.datetime(2024, 2, 29, 12, 30, 0, 500000), result.rows)
        result = tx.execute("bank_pg", "SELECT id, bal FROM acct WHERE id >= $1 ORDER BY id", (ROWS - 3,))
        check("rows", [row[0] for row in result] == list(range(ROWS - 3, ROWS)) and len(result) == 3, result.rows)
        check("by name", result.dicts()[0] == {"id": ROWS - 3, "bal": BALANCE}, result.dicts())
        check("a scalar", tx.execute("bank_my", "SELECT count(*) FROM acct").scalar() == ROWS)
        check("of more", "3 rows" in str(raised(ValueError, result.scalar)))
        result = tx.execute("bank_pg", "UPDATE acct SET bal = bal WHERE id < 3")
        check("affected", (result.affected, result.tag, len(result)) == (3, "UPDATE 3", 0), result)


def parameters_arrive_as_they_are(_cluster, client):
    some = uuid.UUID("12345678123456781234567812345678")
    sent = ("it's $1 ? \\ é", None, "", True, -12, 0.1, decimal.Decimal("1.10"), datetime.date(2024, 2, 29),
            datetime.datetime(2024, 2, 29, 1, 2, 3, 4), some)
    seen = ("it's $1 ? \\ é", None, "", "true", "-12", "0.1", "1.10", "2024-02-29", "2024-02-29 01:02:03.000004", str(some))
    with client.begin() as tx:
        holes = ", ".join(f"${i + 1}::text" for i in range(len(sent)))
        row = tx.execute("bank_pg", f"SELECT {holes}", sent)[0]
        check("PostgreSQL", row == seen, row)
        row = tx.execute("bank_my", "SELECT " + ", ".join("?" for _ in sent), sent)[0]
        check("MariaDB", row == sent[:3] + (1,) + sent[4:-1] + (str(some),), row)
        check("JSON", tx.execute("bank_pg", "SELECT $1::jsonb", (txcoord.Json([1, {"a": None}]),)).scalar() == [1, {"a": None}])


def a_list_is_never_taken_for_one_value(cluster, client):
    """As one text, the list would differ from every name, and the statement would delete all rows."""
    table = "CREATE TABLE people (id INT, name TEXT); INSERT INTO people VALUES (1, 'a'), (2, 'b'), (3, 'c')"
    cluster.postgres.psql("-c", f"{table}; GRANT ALL ON people TO txagent")
    cluster.mariadb.sql(table)
    for rm, hole in (("bank_pg", "$1"), ("bank_my", "?")):
        for column, kept in (("id", [1, 2]), ("name", ["a", "b"]), ("name", [1, 2]), ("name", [uuid.uuid4()])):
            with contextlib.closing(client.begin()) as tx:
                error = raised(txcoord.Error, tx.execute, rm, f"DELETE FROM people WHERE {column} NOT IN ({hole})", [kept])
                check("the error says why", "operator does not exist" in error.text or "one ? for each" in error.text, error)
    with client.begin() as tx:
        check("as an array", tx.execute("bank_pg", "DELETE FROM people WHERE id <> ALL($1)", [[1, 2]]).affected == 1)
        check("an empty one", tx.execute("bank_pg", "DELETE FROM people WHERE id = ANY($1)", [[]]).affected == 0)
    with contextlib.closing(client.begin()) as tx:
        error = raised(txcoord.Error, tx.execute, "bank_pg", "SELECT $1::jsonb", [[]])
        check("an empty list is not the JSON object {}", error.sqlstate == "22P02", error)


def arrays_go_and_come_back_as_in_psycopg(cluster, client):
    moment = datetime.datetime(2026, 6, 30, 23, 30, 0, 250000)
    arrays = ([1, None, -2**31], [2**31], [-2**63], [2**63], [[1, 2], [3, 4]], [0.1, float("inf")], [True, False], [b"\0\\\xff\"", b""],
              ["", "NULL", None, 'a"b\\c', "{é, }", " x\n"], [decimal.Decimal("1.10")], [moment], [moment.date()], [moment.time()],
              [moment.replace(tzinfo=datetime.timezone.utc)], [uuid.uuid4()])
    with psycopg_connection(cluster) as theirs, client.begin() as tx:
        for output in ("escape", "hex"):
            tx.execute("bank_pg", f"SET LOCAL bytea_output = {output}")
            for array in arrays:
                back = tx.execute("bank_pg", "SELECT $1", [array]).scalar()
                check("the same array", back == array, (array, back))
        sql = """SELECT '[0:1]={5,6}'::int[], '{}'::text[], '{NULL}'::int[], ARRAY['{"a": "}"}'::jsonb], ARRAY['a'::char(2)]"""
        check("as psycopg reads them", tx.execute("bank_pg", sql)[0] == theirs.execute(sql).fetchone(), tx.execute("bank_pg", sql)[0])
        check("of JSON", tx.execute("bank_pg", "SELECT $1", [[txcoord.Json({"a": '"'})]]).scalar() == [{"a": '"'}])
        check("what a date cannot hold", tx.execute("bank_pg", "SELECT '{infinity}'::date[]").scalar() == ["infinity"])


def a_refused_call_leaves_only_rollback(cluster, client):
    """The program ignores the error of the second half of a transfer."""
    def failing_rows():
        yield 1, 9
        raise KeyError("no more")

    def after_the_last_statement(tx):
        tx.execute("bank_my", "SELECT 1", last=True)
        tx.execute("bank_my", GIVE, (1, 9))

    uncertain = (({"a": 1}, "txcoord.Json"), ((1, 2), "ANY"), ({1}, "ANY"), ([1, "a"], "one type"), ([{"a": 1}], "txcoord.Json"),
                 (txcoord.Json(float("nan")), "JSON"), (object(), "make it a str"))
    calls = [(lambda tx, value=value: tx.execute("bank_my", GIVE, (1, value)), said) for value, said in uncertain]
    calls += [(lambda tx, values=values: tx.start("bank_my", GIVE, values), "sequence") for values in ("one", b"one", 1, {"a": 1}, {1})]
    calls += [(lambda tx: tx.execute("bank_my", "SELECT \0"), "NUL"), (lambda tx: tx.execute("bank_my", ""), "empty"),
              (lambda tx: tx.execute("Bank My", GIVE, (1, 9)), "name of a resource manager"),
              (lambda tx: tx.execute("bank_my", GIVE, ("x" * 20_000_000, 9)), "larger than"),
              (lambda tx: tx.savepoint("bank_pg", "a b"), "savepoint"), (lambda tx: tx.guard("/lock"), "sequencer"),
              (lambda tx: tx.put_node("/node", 5), "str or bytes"), (after_the_last_statement, "last"),
              (lambda tx: tx.executemany("bank_my", GIVE, failing_rows()), "no more")]
    for call, said in calls:
        with contextlib.closing(client.begin()) as tx:
            tx.execute("bank_pg", TAKE, (1, 9))
            error = raised(Exception, call, tx)
            check("the error says why", said in str(error), error)
            error = raised(txcoord.RolledBack, tx.commit)
            check("the commit says it again", said in str(error) and not error.retryable, error)
    with contextlib.closing(client.begin()) as tx:
        move(tx, 9)
        tx.set_rollback_only("the stock is too low")
        check("the program's own reason", "the stock is too low" in str(raised(txcoord.RolledBack, tx.commit)))
        check("too late", raised(txcoord.Error, tx.set_rollback_only).code == Code.EPROTO)
    check("nothing has moved", balances(cluster, 9) == (BALANCE, BALANCE), balances(cluster, 9))


def many_rows_and_their_generated_ids(cluster, client):
    cluster.mariadb.sql("CREATE TABLE orders (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY, n INT) AUTO_INCREMENT = 9223372036854775808")
    with client.begin() as tx:
        check("without parameters", tx.execute("bank_my", "INSERT INTO orders (n) VALUES (1), (2)").insert_id == 2**63)
        check("with parameters", tx.execute("bank_my", "INSERT INTO orders (n) VALUES (?)", [3]).insert_id == 2**63 + 2)
        for sql, params in (("UPDATE orders SET n = 4", ()), ("UPDATE orders SET n = ?", [5]), ("SELECT * FROM orders", ())):
            check("not that of an earlier statement", tx.execute("bank_my", sql, params).insert_id is None, sql)
        check("many", tx.executemany("bank_my", "INSERT INTO orders (n) VALUES (?), (0)", ([n] for n in range(10))) == 20)
        check("none", tx.executemany("bank_pg", TAKE, []) == 0)
    check("committed", int(cluster.mariadb.sql("SELECT count(*) FROM orders")) == 23)


def values_go_and_come_back(cluster, client):
    """A value of each type, by a column of that type."""
    cluster.postgres.psql("-c", "CREATE TABLE kinds (t text, i int8, n numeric, d float8, b bool, y bytea, day date, at time,"
                                " stamp timestamp, moment timestamptz, span interval, j jsonb, u uuid);"
                                "GRANT ALL ON kinds TO txagent, app")
    cluster.mariadb.sql("CREATE TABLE kinds (t TEXT, i BIGINT, n DECIMAL(30,10), d DOUBLE, b BOOL, y BLOB, day DATE, at TIME(6),"
                        " stamp DATETIME(6), moment TIMESTAMP(6) NULL, span TIME, j JSON, u TEXT)")
    india = datetime.timezone(datetime.timedelta(hours=5, minutes=30))
    moment = datetime.datetime(2026, 6, 30, 23, 30, 0, 250000, india)
    sent = ("it's", 2**53 + 1, decimal.Decimal("1234567890123456.7800000000"), 0.1, True, b"\\x41\0'\\", datetime.date(2026, 12, 31),
            datetime.time(23, 59, 59, 5), datetime.datetime(2026, 12, 31, 23, 59, 59, 999999), moment,
            datetime.timedelta(hours=-100, minutes=-30), txcoord.Json({"a": [1, "é"]}), uuid.UUID("12345678123456781234567812345678"))
    with client.begin() as tx:
        for output in ("escape", "hex"):
            tx.execute("bank_pg", f"SET LOCAL bytea_output = {output}")
            tx.execute("bank_pg", "INSERT INTO kinds VALUES (" + ", ".join(f"${i + 1}" for i in range(len(sent))) + ")", sent)
            row = tx.execute("bank_pg", "DELETE FROM kinds RETURNING *")[0]
            check("PostgreSQL", row == sent[:10] + ("-100:30:00", sent[11].value, sent[12]), row)
        tx.execute("bank_my", "INSERT INTO kinds VALUES (" + ", ".join("?" for _ in sent) + ")", sent)
        row = tx.execute("bank_my", "SELECT kinds.*, UNIX_TIMESTAMP(moment) FROM kinds")[0]
        at = datetime.timedelta(hours=23, minutes=59, seconds=59, microseconds=5)
        check("MariaDB", row[:4] + row[5:9] == sent[:4] + (sent[5], sent[6], at, sent[8]), row)
        check("its number for true, its text for JSON", (row[4], row[10:13]) == (1, (sent[10], '{"a": [1, "\\u00e9"]}', str(sent[12]))), row)
        check("a moment", float(row[13]) == moment.timestamp(), row)
        check("cents", tx.execute("bank_my", "SELECT ROUND(3.50 * ?, 2)", (decimal.Decimal("0.19"),)).scalar() == decimal.Decimal("0.67"))


def settings_of_the_agent_s_role_change_no_value(cluster, client):
    def ask(tx):
        return tx.execute("bank_pg", "SELECT date '2026-03-04', timestamptz '2026-03-04 05:06:07+00', 0.1::float8 + 0.2::float8,"
                                     " date '04/03/2026', current_setting('idle_session_timeout')")[0]

    day = datetime.date(2026, 3, 4)
    settings = {"datestyle": "'SQL, DMY'", "extra_float_digits": "0", "idle_session_timeout": "'1h'"}
    for name, value in settings.items():
        cluster.postgres.psql("-c", f"ALTER ROLE txagent SET {name} = {value}")
    cluster.postgres.end_sessions("txagent")
    row = txcoord.run(client, ask)
    for name in settings:
        cluster.postgres.psql("-c", f"ALTER ROLE txagent RESET {name}")
    check("as ever", row == (day, datetime.datetime(2026, 3, 4, 5, 6, 7, tzinfo=datetime.timezone.utc), 0.1 + 0.2, day, "0"), row)


def statements_at_the_same_time(cluster, client):
    with client.begin() as tx:
        tx.start("bank_pg", TAKE, (3, 7))
        tx.start("bank_my", GIVE, (3, 7), last=True)
        tx.wait()
    check("moved", balances(cluster, 7) == (BALANCE - 3, BALANCE + 3), balances(cluster, 7))

    def block():
        with client.begin() as other:
            other.start("bank_pg", "SELECT 1 / 0")
            other.wait()
    check("the first error", raised(txcoord.Error, block).sqlstate == "22012")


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


def enlisted_connections_commit_and_roll_back(cluster, client):
    class Mine(Exception):
        pass

    def fails(account):
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            tx.enlist("bank_my", my)
            change(pg, -100, account)
            change(my, 100, account)
            raise Mine

    for account, connect_pg, connect_my in ((21, psycopg2_connection, pymysql_connection), (22, psycopg_connection, mysqldb_connection)):
        before = balances(cluster, account)
        pg, my = connect_pg(cluster), connect_my(cluster)
        for _ in range(2):  # the connections are as good as new afterwards
            with client.begin() as tx:
                tx.enlist("bank_pg", pg)
                tx.enlist("bank_my", my)
                change(pg, -5, account)
                change(my, 5, account)
            raised(Mine, fails, account)
        check("moved", balances(cluster, account) == (before[0] - 10, before[1] + 10), balances(cluster, account))
        check("as before", not pg.autocommit and not my.get_autocommit() and "query" not in vars(my))
        my.close()
        pg.close()


def a_commit_is_reported_only_when_the_standby_has_it(cluster, client):
    """The session does not want to wait, and then its wait is cancelled.  So the agent waits in its place."""
    def set_standby(name):
        """Commits obey the setting after the checkpointer has read it, which it does before a checkpoint."""
        psql("-c", f"ALTER SYSTEM SET synchronous_standby_names = '{name}'", "-c", "SELECT pg_reload_conf()")
        poll(lambda: psql("-c", "SHOW synchronous_standby_names") == name, 60, "the server has read the setting")
        psql("-c", "CHECKPOINT")

    def await_waiting(user, value):
        def waits():
            check("the commit has not returned", not commit.done())
            return psql("-c", f"SELECT {value} FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = '{user}'")
        poll(waits, 60, f"{user} waits for the standby")

    psql = cluster.postgres.psql
    for connect in (psycopg2_connection, psycopg_connection):
        before = balances(cluster, 21)[0]
        with contextlib.closing(connect(cluster)) as pg, ThreadPoolExecutor() as threads, client.begin(timeout=300) as tx:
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
        check("it is committed", balances(cluster, 21)[0] == before - 5)


def connections_of_sqlalchemy(cluster, client):
    engines = [sqlalchemy.create_engine(f"{url}://", creator=lambda connect=connect: connect(cluster), future=True)
               for url, connect in (("postgresql+psycopg2", plain_psycopg2_connection), ("mysql+pymysql", pymysql_connection))]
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
    check("moved once", balances(cluster, 27) == (before[0] - 5, before[1] + 5), balances(cluster, 27))


def enlisted_and_agent_executed_branches_mix(cluster, client):
    before, my = balances(cluster, 23), pymysql_connection(cluster)
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 23))
        tx.enlist("bank_my", my)
        change(my, 5, 23)
    check("moved", balances(cluster, 23) == (before[0] - 5, before[1] + 5), balances(cluster, 23))
    my.close()


def a_failed_statement_on_an_enlisted_connection_rolls_back(cluster, client):
    def block(account):
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            tx.enlist("bank_my", my)
            change(pg, -5, account)
            change(my, 5, account)
            raised(Exception, change, my, -10 * BALANCE, account)

    pg = psycopg2_connection(cluster)
    for account, connect in ((24, pymysql_connection), (25, mysqldb_connection)):
        before, my = balances(cluster, account), connect(cluster)
        error = raised(txcoord.RolledBack, block, account)
        check("its number", error.native == 4025 and not error.retryable, f"{error} {error.native}")
        check("nothing moved", balances(cluster, account) == before, balances(cluster, account))
        my.close()
    pg.close()


def a_failure_behind_the_first_answer_rolls_back(cluster, client):
    """The server tells it when the application asks for the next result, or for the rows."""
    def block(account, sql):
        with client.begin() as tx:
            tx.enlist("bank_my", my)
            change(my, 5, account)
            with contextlib.suppress(my.Error), contextlib.closing(my.cursor()) as cursor:
                cursor.execute(sql)
                cursor.nextset()
                raise Failure("no error")

    two = f"UPDATE acct SET bal = bal + 5 WHERE id = 24; UPDATE acct SET bal = -{BALANCE} WHERE id = 24"
    late = "SELECT (SELECT b.id FROM acct b WHERE b.id IN (3, a.id)) FROM acct a WHERE a.id IN (3, 4) ORDER BY a.id"
    for connect in (pymysql_connection, mysqldb_connection):
        for sql, number in ((two, 4025), (late, 1242)):
            before, my = balances(cluster, 24), connect(cluster, client_flag=MULTI_STATEMENTS)
            error = raised(txcoord.RolledBack, block, 24, sql)
            check("its number", error.native == number and not error.retryable, f"{error} {error.native}")
            check("nothing moved", balances(cluster, 24) == before, balances(cluster, 24))
            my.close()


def what_its_application_closed_is_not_tried_again(cluster, client):
    """Nobody can tell what it had committed by itself before."""
    def block(tx):
        connection = connect(cluster)
        connections.append(connection)
        tx.enlist(enlisted, connection)
        change(connection, 1, 26)
        if enlisted == "bank_pg":
            connection.cursor().execute("COMMIT")
        tx.execute(other, "SELECT 1")
        connection.close()

    for connect, enlisted, other in ((psycopg2_connection, "bank_pg", "bank_my"), (psycopg_connection, "bank_pg", "bank_my"),
                                     (pymysql_connection, "bank_my", "bank_pg"), (mysqldb_connection, "bank_my", "bank_pg")):
        connections = []
        error = raised(txcoord.RolledBack, txcoord.run, client, block)
        check("once", len(connections) == 1 and not error.retryable, f"{connect.__name__}: {len(connections)} times: {error}")
        check("why", "the application closed" in str(error), error)


def a_lone_branch_whose_connection_went_before_the_commit_is_rolled_back(cluster, client):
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
            poll(lambda: not cluster.mariadb.rows(f"SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {number}"), 10, "it is gone")

    before, connections, closes = balances(cluster, 27), [], True
    error = raised(txcoord.RolledBack, txcoord.run, client, block)
    check("its application closed it", not error.retryable and client.outcome(error.gtrid) == Code.ROLLED_BACK, error)
    check("nothing moved", balances(cluster, 27) == before, balances(cluster, 27))
    connections, closes = [], False
    txcoord.run(client, block)
    check("the second try commits", len(connections) == 2 and balances(cluster, 27) == (before[0], before[1] + 1), balances(cluster, 27))


def a_connection_that_is_gone_cannot_be_enlisted(cluster, client):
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
                    error = raised(txcoord.Error, tx.enlist, rm, connection)
                    tx.rollback()
                told = (error.code, error.retryable) == (code, retryable) and "open a new one" in str(error)
                check(connect.__name__, told, f"{code!r} {error!r} {error.retryable}")


def a_time_out_is_told_as_the_reason_of_a_lost_connection(cluster, client):
    """The statement waits for a lock, so that the agent ends its session."""
    def block():
        with client.begin(timeout=4) as tx:
            tx.enlist(rm, connection)
            change(connection, 1, 27)

    for connect, rm in ((psycopg2_connection, "bank_pg"), (psycopg_connection, "bank_pg"), (pymysql_connection, "bank_my")):
        with contextlib.closing(connect(cluster)) as other, contextlib.closing(connect(cluster)) as connection:
            change(other, 1, 27)
            error = raised(Exception, block)
            other.rollback()
            check("worth another try", txcoord.is_retryable(error), error)
            notes = getattr(error, "__notes__", [])  # since Python 3.11
            check("why", sys.version_info < (3, 11) or any("time-out passed" in note for note in notes), notes)


def a_commit_is_no_warning_in_the_server_s_log(cluster, client):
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
            check(connect.__name__, warnings() == before, f"{warnings() - before} of them")


def a_second_try_to_enlist_takes_no_failure_away(cluster, client):
    def block(account):
        with client.begin() as tx:
            tx.enlist("bank_my", my)
            change(my, 5, account)
            check("code", raised(txcoord.Error, tx.enlist, "bank_my", my).code == Code.EPROTO)
            with client.begin() as other:
                check("nor elsewhere", raised(txcoord.Error, other.enlist, "bank_my", my).code == Code.EPROTO)
                other.rollback()
            raised(Exception, change, my, -10 * BALANCE, account)
            change(my, 1, account)  # the server has forgotten the failure by now

    for account, connect in ((28, pymysql_connection), (29, mysqldb_connection)):
        before, my = balances(cluster, account), connect(cluster)
        raised(txcoord.RolledBack, block, account)
        check("nothing moved", balances(cluster, account) == before, balances(cluster, account))
        check("as before", not my.get_autocommit() and "query" not in vars(my), vars(my))
        my.close()


def an_open_transaction_is_not_committed_by_enlisting(cluster, client):
    for account, connect in ((28, pymysql_connection), (29, mysqldb_connection)):
        before, my = balances(cluster, account), connect(cluster)
        change(my, 5, account)
        with client.begin() as tx:
            error = raised(txcoord.Error, tx.enlist, "bank_my", my)
            check("in words", error.code == Code.EPROTO and "transaction of its own" in error.text, error)
            check("only rollback", "of its own" in raised(txcoord.RolledBack, tx.commit).text)
        my.rollback()
        check("nothing moved", balances(cluster, account) == before, balances(cluster, account))
        my.close()


def a_connection_is_not_touched_in_vain(cluster, client):
    pg, my = psycopg2_connection(cluster), pymysql_connection(cluster)
    with client.begin() as tx:
        raised(TypeError, tx.enlist, None, my)
        raised(txcoord.RolledBack, tx.commit)
        for rm, connection in (("bank_pg", pg), ("bank_my", my)):
            check("it is over", raised(txcoord.Error, tx.enlist, rm, connection).code == Code.EPROTO)
    check("it is closed", raised(txcoord.Error, tx.enlist, "bank_my", my).code == Code.EPROTO)
    check("as before", not pg.autocommit and not my.get_autocommit() and "query" not in vars(my), vars(my))
    pg.close()
    my.close()


def notices_may_be_anything_that_has_append(cluster, client):
    before, pg, my = balances(cluster, 30), psycopg2_connection(cluster), pymysql_connection(cluster)
    mine = pg.notices = collections.deque(maxlen=5)
    with client.begin() as tx:
        tx.enlist("bank_pg", pg)
        tx.enlist("bank_my", my)
        with pg.cursor() as cursor:
            cursor.execute("DO $$BEGIN RAISE NOTICE 'mine'; END$$")
        change(pg, -5, 30)
        change(my, 5, 30)
    check("moved", balances(cluster, 30) == (before[0] - 5, before[1] + 5), balances(cluster, 30))
    check("its own alone", pg.notices is mine and len(mine) == 1 and "mine" in mine[0], mine)
    pg.close()
    my.close()


def the_drivers_own_end_is_refused(cluster, client):
    """The program swallows the refusal.  The transaction must not commit, and nothing may commit by itself afterwards."""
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

    def say_it_behind_a_savepoint():
        with contextlib.closing(connection.cursor()) as cursor:
            cursor.execute("SAVEPOINT one")
            raised(connection.Error, cursor.execute, "ROLLBACK")
            cursor.execute("ROLLBACK TO SAVEPOINT one")

    def subclass_connection(cluster):
        return psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=psycopg2.extras.DictConnection)

    of_all = [("rollback",), ("commit",)]
    of_psycopg = [*of_all, ("tpc_rollback",), ("tpc_commit",), ("tpc_prepare",)]
    of_psycopg2 = [*of_psycopg, ("reset",), ("set_isolation_level", 0), ("set_client_encoding", "LATIN1")]
    at_pg, at_my = ("bank_pg", ("bank_my", GIVE, (5, 26))), ("bank_my", ("bank_pg", TAKE, (5, 26)))
    before = balances(cluster, 26)
    for connect, (rm, other), calls, last in ((psycopg2_connection, at_pg, of_psycopg2, leave_its_block),
                                              (subclass_connection, at_pg, of_psycopg2, leave_its_block),
                                              (psycopg_connection, at_pg, of_psycopg, leave_its_block),
                                              (pymysql_connection, at_my, of_all, say_it_behind_a_savepoint),
                                              (mysqldb_connection, at_my, [*of_all, ("change_user", "app", "", "bank")],
                                               say_it_behind_a_savepoint)):
        with contextlib.closing(connect(cluster)) as connection:
            for name, *arguments in calls:
                error = raised(txcoord.RolledBack, block, lambda: getattr(connection, name)(*arguments))
                check(f"{connect.__name__}: the reason", f"called {name} " in error.text and not error.retryable, error)
                change(connection, 5, 26)  # a transaction of the connection's own, as before
                connection.rollback()
            raised(txcoord.RolledBack, block, last)
        check(f"{connect.__name__}: nothing moved", balances(cluster, 26) == before, balances(cluster, 26))


def a_plain_connection_of_psycopg2_is_refused(cluster, client):
    before = balances(cluster, 26)
    with contextlib.closing(plain_psycopg2_connection(cluster)) as pg, client.begin() as tx:
        tx.execute("bank_my", GIVE, (5, 26))
        error = raised(TypeError, tx.enlist, "bank_pg", pg)
        check("what to write", "connection_factory=txcoord.psycopg2.Connection" in str(error), error)
        last = cluster.postgres.psql("-c", f"SELECT state, length(query) FROM pg_stat_activity WHERE pid = {pg.info.backend_pid}")
        check("nothing was sent", last == "idle|0" and not pg.autocommit, last)
        check("only rollback", "psycopg2" in raised(txcoord.RolledBack, tx.commit).text)
    check("nothing moved", balances(cluster, 26) == before, balances(cluster, 26))


def a_refused_rollback_hides_no_error_that_is_worth_another_try(cluster, client):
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
        raised(txcoord.Error, txcoord.run, client, transfer)
    check("two tries", len(states) == 1, states)


def a_connection_keeps_its_isolation_level_and_access_mode(cluster, client):
    pg = psycopg2_connection(cluster)
    pg.set_session(isolation_level="SERIALIZABLE", readonly=True)
    for isolation, expected in ((0, "serializable"), (txcoord.Isolation.REPEATABLE_READ, "repeatable read")):
        with client.begin(isolation=isolation) as tx:
            tx.enlist("bank_pg", pg)
            with pg.cursor() as cursor:
                cursor.execute("SELECT current_setting('transaction_isolation'), current_setting('transaction_read_only')")
                row = cursor.fetchone()
        check("inside", row == (expected, "on"), row)
        check("and behind", (pg.isolation_level, pg.readonly, pg.autocommit) == (3, True, False), (pg.isolation_level, pg.readonly))
    pg.close()


def what_cannot_be_enlisted_is_told(cluster, client):
    def block():
        with client.begin() as tx:
            check("no such one", raised(txcoord.Error, tx.enlist, "nobody", pg).code == Code.ENORM)
            check("as before", not pg.autocommit)

    pg = psycopg2_connection(cluster)
    with client.begin() as tx:
        check("a type", "int" in str(raised(TypeError, tx.enlist, "bank_pg", 7)))
        with contextlib.closing(psycopg2_connection(cluster, async_=True)) as waits:
            check("an asynchronous one", "asynchronous" in str(raised(txcoord.Error, tx.enlist, "bank_pg", waits)))
        change(pg, 0, 1)
        check("in a transaction of its own", "commit or roll it back" in str(raised(txcoord.Error, tx.enlist, "bank_pg", pg)))
        pg.rollback()
        check("nothing to fail", raised(txcoord.Error, tx.fail, "bank_pg").code == Code.ENORM)
        tx.rollback()
    raised(txcoord.RolledBack, block)  # a part of its work is missing
    pg.close()


def a_block_of_the_driver_s_own_is_refused(cluster, client):
    def block():
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            tx.enlist("bank_my", my)
            change(my, 5, 26)
            with pg:  # would commit this side alone
                change(pg, -5, 26)

    before, pg, my = balances(cluster, 26), psycopg2_connection(cluster), pymysql_connection(cluster)
    check("why", "called commit" in raised(txcoord.Error, block).text)
    check("nothing moved", balances(cluster, 26) == before, balances(cluster, 26))
    pg.close()
    my.close()


def a_driver_that_connects_anew_changes_nothing(cluster, client):
    """What runs in the new session would be committed by itself."""
    def block(before, after):
        with client.begin() as tx:
            tx.execute("bank_pg", TAKE, (5, 25))
            tx.enlist("bank_my", my)
            change(my, 5, 25)
            before()
            cluster.mariadb.sql(f"KILL {my.thread_id()}")
            after()
            raised(my.OperationalError, change, my, 5, 25)

    for connect in (pymysql_connection, mysqldb_connection):
        before, my = balances(cluster, 25), connect(cluster)
        for steps in ((lambda: None, lambda: my.ping(True)), (lambda: my.ping(True), lambda: raised(Exception, change, my, 5, 25))):
            error = raised(txcoord.RolledBack, block, *steps)
            check("worth another try", error.retryable, f"{error} {error.native}")
            check("nothing moved", balances(cluster, 25) == before, balances(cluster, 25))
            my.ping(True)
        my.close()


def a_connection_is_in_no_transaction_afterwards(cluster, client):
    """Otherwise its driver would begin none any more, and its next statements would be committed one by one."""
    def block(end):
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            change(pg, 5, 26)
            inspect.unwrap(getattr(type(pg), end))(pg)  # the driver's own method, which the package does not see

    # In a session that was reset nobody can tell a rollback from a COMMIT.
    for end, told in (("reset", txcoord.Hazard), ("tpc_rollback", txcoord.RolledBack)):
        before, pg = balances(cluster, 26), psycopg2_connection(cluster)
        raised(told, block, end)
        change(pg, 5, 26)
        pg.rollback()
        check(f"nothing moved after {end}", balances(cluster, 26) == before, balances(cluster, 26))
        pg.close()
    pg = psycopg2_connection(cluster)
    with pg:  # it begins a transaction with the next statement, autocommit or not
        with client.begin() as tx:
            check("refused", raised(txcoord.Error, tx.enlist, "bank_pg", pg).code == Code.EPROTO)
            tx.rollback()
        check("as before", not pg.autocommit)
    pg.close()


def a_statement_prepared_before_a_table_changed_costs_one_transaction(cluster, client):
    def ask(tx):
        tx.enlist("bank_pg", connection)
        return connection.execute("SELECT * FROM widened").fetchall()

    cluster.postgres.psql("-c", "CREATE TABLE widened (a int); INSERT INTO widened VALUES (1); GRANT SELECT ON widened TO app")
    with psycopg_connection(cluster) as connection:
        connection.prepare_threshold = 0
        check("prepared", txcoord.run(client, ask) == [(1,)])
        cluster.postgres.psql("-c", "ALTER TABLE widened ADD b int")
        check("prepared anew", txcoord.run(client, ask, tries=2) == [(1, None)])


def a_transaction_ends_within_a_pipeline(cluster, client):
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
                        select.select([connection], [], [], 20)  # the error comes alone, before other answers are asked for
                check("committed", amount == -5)
            check("moved once", balances(cluster, 26) == (before[0] - 5, before[1] + 5), balances(cluster, 26))
        check("the connection works", connection.execute("SELECT 1").fetchone() == (1,))


def a_thread_that_still_asks_is_waited_for(cluster, client):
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
            thread.join(20)
    check("both answers", answers == [("slow",), ("slow",)], answers)


def a_driver_leaves_nothing_prepared(cluster, client):
    for connect, refused in ((psycopg2_connection, ("tpc_prepare",)), (psycopg_connection, ("tpc_prepare", "tpc_commit", "tpc_rollback"))):
        before, pg = balances(cluster, 26), connect(cluster)
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            change(pg, 5, 26)
            for end in refused:
                raised(Exception, getattr(pg, end))
            tx.rollback()
        check("nothing is left", cluster.postgres.prepared() == 0 and balances(cluster, 26) == before, balances(cluster, 26))
        change(pg, 5, 26)
        pg.rollback()
        check("as before", balances(cluster, 26) == before, balances(cluster, 26))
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

    def failed(self):
        return False

    def end(self):
        self.calls.append("end")


def a_driver_of_the_application_s_own(cluster, client):
    before, my = balances(cluster, 27), pymysql_connection(cluster)
    driver = OwnDriver(my)
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 27))
        tx.enlist("bank_my", driver)
        change(my, 5, 27)
    check("moved", balances(cluster, 27) == (before[0] - 5, before[1] + 5), balances(cluster, 27))
    check("begun and ended", driver.calls[0] == "begin" and driver.calls[-1] == "end", driver.calls)
    check("by name", [call for call in driver.calls if "XA PREPARE X" in call], driver.calls)

    def block():
        with client.begin() as tx:
            tx.execute("bank_pg", TAKE, (5, 27))
            tx.enlist("bank_my", driver)
            change(my, 5, 27)
            tx.fail("bank_my")

    raised(txcoord.RolledBack, block)
    check("nothing moved", balances(cluster, 27) == (before[0] - 5, before[1] + 5), balances(cluster, 27))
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


def an_interrupt_in_a_driver_is_not_lost(cluster, client):
    def block(before):
        with client.begin(timeout=20) as tx:
            gtrids.append(tx.gtrid)
            tx.execute("bank_pg", TAKE, (5, 27))
            tx.enlist("bank_my", Interrupted(my, before))
            change(my, 5, 27)

    gtrids, before = [], balances(cluster, 27)
    my = pymysql_connection(cluster)
    context = raised(KeyboardInterrupt, block, "XA PREPARE").__context__
    check("what it did", isinstance(context, txcoord.RolledBack), repr(context))
    my.close()
    poll(lambda: cluster.mariadb.locked_rows("acct") == 0, 30, "the branch is rolled back")
    check("nothing moved", balances(cluster, 27) == before, balances(cluster, 27))
    my = pymysql_connection(cluster)
    raised(KeyboardInterrupt, block, "XA COMMIT")
    check("committed", client.outcome(gtrids[-1]) == Code.OK)
    my.close()
    poll(lambda: balances(cluster, 27) == (before[0] - 5, before[1] + 5), 30, "its agent commits what is prepared")


# --- threads, processes, the life of objects


def threads_share_a_client(cluster, client):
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
    check("all of them", not failures, failures[:1])
    for account in range(8, 14):
        check("moved", balances(cluster, account) == (BALANCE - 10, BALANCE + 10), balances(cluster, account))


def a_second_process_joins(cluster, client):
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (9, 14))
        ticket = tx.export()
        error = raised(txcoord.Error, tx.commit)
        check("not while it is out", error.code == Code.EATTACHED, error)
        done = subprocess.run([sys.executable, os.path.abspath(__file__), "--join", cluster.endpoint, ticket], text=True,
                              capture_output=True, timeout=60, check=False)
        check("the other process", done.returncode == 0, done.stderr)
        tx.reattach(done.stdout.strip())
    check("one transaction", balances(cluster, 14) == (BALANCE - 9, BALANCE + 9), balances(cluster, 14))


def refused_work_leaves_only_rollback(cluster, client):
    """The program ignores the errors of calls other than statements."""
    def enlist_under_a_wrong_name(tx):
        with contextlib.closing(psycopg2_connection(cluster)) as connection:
            raised(txcoord.Error, tx.enlist, "Bank PG", connection)

    def roll_back_in_another_process(tx):
        with txcoord.Client(cluster.endpoint) as other, contextlib.closing(other.join(tx.export())) as joined:
            raised(txcoord.Error, joined.rollback)
            tx.reattach(joined.detach())

    before = balances(cluster, 14)
    for mistake in (enlist_under_a_wrong_name, roll_back_in_another_process, lambda tx: raised(txcoord.Error, tx.fail, "bank_my")):
        with contextlib.closing(client.begin()) as tx:
            tx.execute("bank_my", GIVE, (9, 14))
            mistake(tx)
            raised(txcoord.RolledBack, tx.commit)
    check("nothing has moved", balances(cluster, 14) == before, balances(cluster, 14))


def an_empty_recorded_transaction_is_known_as_committed(cluster, client):
    with txcoord.Client(cluster.endpoint) as brief, brief.lock("/recorded") as lock:
        with brief.begin(recorded=True) as empty:
            pass
        with brief.begin(recorded=True) as guarded:
            guarded.guard(lock)
    outcomes = [client.outcome(tx.gtrid) for tx in (empty, guarded)]
    check("another client hears the same", outcomes == [Code.OK] * 2, outcomes)


def join(endpoint, ticket):
    with txcoord.Client(endpoint) as client, client.join(ticket) as tx:
        tx.execute("bank_my", GIVE, (9, 14))
        print(tx.detach())
    return 0


def a_forked_child_has_a_session_of_its_own(cluster, client):
    with client.begin() as tx:
        move(tx, 15)
        pid = os.fork()
        if pid == 0:
            code = 1
            try:
                theirs = raised(txcoord.Error, tx.execute, "bank_pg", "SELECT 1")
                with client.begin() as mine:
                    move(mine, 16)
                code = 0 if theirs.code == Code.EFORKED else 2
            finally:
                os._exit(code)
        check("the child", os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0)
    for account in (15, 16):
        check("both", balances(cluster, account) == (BALANCE - 5, BALANCE + 5), balances(cluster, account))


def a_forked_child_says_nothing_on_enlisted_connections(cluster, client):
    before, my = balances(cluster, 19), pymysql_connection(cluster)
    with client.begin() as tx:
        tx.execute("bank_pg", TAKE, (5, 19))
        tx.enlist("bank_my", my)
        change(my, 5, 19)
        pid = os.fork()
        if pid == 0:
            tx.close()  # as the end of its process would
            os._exit(0)
        check("the child", os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 0)
        with contextlib.closing(my.cursor()) as cursor:
            cursor.execute("SELECT @@autocommit")
            check("the session", cursor.fetchone() == (1,))
    check("moved", balances(cluster, 19) == (before[0] - 5, before[1] + 5), balances(cluster, 19))
    my.close()


def in_child(function):
    """Calls it in a forked process, which must come to its end."""
    pid = os.fork()
    if pid == 0:
        code = 1
        try:
            function()
            code = 0
        finally:
            os._exit(code)
    try:
        status = poll(lambda: next(([status] for ended, status in [os.waitpid(pid, os.WNOHANG)] if ended), None), 20, "the child ends")
    except Failure:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        raise
    check("the child", status == [0], status)


def a_forked_child_waits_for_no_thread_of_its_parent(cluster, _client):
    def wait():
        with contextlib.suppress(txcoord.Error):  # it is interrupted
            tx.execute("bank_pg", "SELECT pg_sleep(60)")

    with txcoord.Client(cluster.endpoint) as client:
        tx = client.begin()
        thread = threading.Thread(target=wait)
        thread.start()
        poll(lambda: cluster.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") == "1", 20,
             "the thread is in a call")
        try:
            in_child(client.close)
        finally:
            tx.cancel()
            thread.join()


def a_transaction_may_be_collected_at_any_moment(cluster, _client):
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
            raised(txcoord.Error, other.enlist, "bank_pg", pg)

    in_child(enlist)


def a_signal_may_cancel_what_is_being_closed(cluster, _client):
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


def a_client_may_close_while_others_end_their_transactions(cluster, _client):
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
    check("no failure", not failures, failures[:1])


def a_client_that_closes_rolls_back(cluster, _client):
    client = txcoord.Client(cluster.endpoint)
    tx = client.begin()
    move(tx, 17)
    forgotten = client.begin()
    move(forgotten, 18)
    del forgotten
    gc.collect()
    client.close()
    client.close()
    check("closed", raised(txcoord.Error, tx.commit).code == Code.EPROTO)
    check("no new one", raised(txcoord.Error, client.begin).code == Code.EPROTO)
    for account in (17, 18):
        check("nothing moved", balances(cluster, account) == (BALANCE, BALANCE), balances(cluster, account))
    poll(lambda: cluster.postgres.psql("-c", "SELECT count(*) FROM pg_locks WHERE relation = 'acct'::regclass") == "0", 20,
         "the locks are gone")


# --- what is beside the package


def a_function_runs_again(cluster, client):
    calls, before = [], balances(cluster, 1)

    def transfer(tx):
        calls.append(tx.gtrid)
        move(tx, 1)
        if len(calls) < 3:
            with client.begin() as other:
                other.execute("bank_pg", "SELECT bal FROM acct WHERE id = 1 FOR UPDATE NOWAIT")
        return "done"

    check("what it returns", txcoord.run(client, transfer, timeout=20) == "done")
    check("in a transaction of its own each time", len(set(calls)) == 3, calls)
    check("moved once", balances(cluster, 1) == (before[0] - 5, before[1] + 5), balances(cluster, 1))

    def commits_itself(tx):
        move(tx, 1)
        tx.commit()
        calls.append(tx.gtrid)
        raise sqlalchemy.exc.OperationalError("SELECT", {}, psycopg2.errors.DeadlockDetected())

    calls.clear()
    raised(sqlalchemy.exc.OperationalError, txcoord.run, client, commits_itself)
    check("what may have been committed is never run again", len(calls) == 1, calls)

    def commits_on_its_connection(tx, connection):
        calls.append(tx.gtrid)
        tx.enlist("bank_pg", connection)
        change(connection, -5, 1)
        with connection.cursor() as cursor:
            cursor.execute("COMMIT")
        with client.begin() as other:
            other.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2 FOR UPDATE NOWAIT")

    with client.begin() as holder, contextlib.closing(psycopg2_connection(cluster)) as pg:
        holder.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2 FOR UPDATE")
        calls.clear()
        error = raised(txcoord.Error, txcoord.run, client, lambda tx: commits_on_its_connection(tx, pg))
        check("nor what has committed on its own connection", len(calls) == 1 and error.sqlstate == "55P03", f"{len(calls)} {error}")

    def commits_and_closes(tx):
        calls.append(tx.gtrid)
        with contextlib.closing(psycopg2_connection(cluster)) as connection:
            tx.enlist("bank_pg", connection)
            change(connection, -5, 1)
            with connection.cursor() as cursor:
                cursor.execute("COMMIT")

    calls.clear()
    raised(txcoord.Error, txcoord.run, client, commits_and_closes)
    check("nor what has closed it then", len(calls) == 1, calls)

    def fails(tx, connection):
        calls.append(tx.gtrid)
        tx.enlist("bank_my", connection)
        change(connection, -10 * BALANCE, 1)

    with contextlib.closing(pymysql_connection(cluster)) as my:
        calls.clear()
        raised(Exception, txcoord.run, client, lambda tx: fails(tx, my))
    check("not again for what would fail again", len(calls) == 1, calls)
    with client.begin() as holder, contextlib.closing(psycopg2_connection(cluster)) as pg:
        holder.execute("bank_pg", "SELECT bal FROM acct WHERE id = 2 FOR UPDATE")

        def waits(tx):
            calls.append(tx.gtrid)
            tx.enlist("bank_pg", pg)
            with pg.cursor() as cursor:
                cursor.execute("SELECT bal FROM acct WHERE id = 2 FOR UPDATE NOWAIT")

        calls.clear()
        raised(psycopg2.Error, txcoord.run, client, waits, tries=3)
        check("a driver's error counts, too", len(calls) == 3, calls)


def a_driver_s_error_tells_whether_to_try_again(cluster, client):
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
            error = raised(Exception, block)
        check("the driver's own", not isinstance(error, txcoord.Error), repr(error))
        return error

    def expect(retryable, what, error):
        check(f"{what}, {type(error).__module__}", txcoord.is_retryable(error) == retryable, repr(error))

    def crossed(rm, server, waits):
        """Somebody has row 2 and waits for row 1.  It is not who is chosen to end the deadlock."""
        def begin(_connection):
            others.append(threading.Thread(target=server, args=(
                "BEGIN; UPDATE acct SET bal = bal + 1 WHERE id = 2 OR id > 20; UPDATE acct SET bal = bal + 1 WHERE id = 1; ROLLBACK",)))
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
        expect(True, "a changed row", failure(connect, "bank_pg", "SELECT 1 FROM acct", first, before=lambda _: psql(first),
                                              isolation=txcoord.Isolation.REPEATABLE_READ))
        expect(True, "a deadlock", failure(connect, "bank_pg", first, second, before=crossed(
            "bank_pg", psql, "SELECT count(*) FROM pg_locks WHERE NOT granted")))
        others.pop().join()
        expect(True, "a lost connection", failure(connect, "bank_pg", first, second, before=end_session))
        expect(True, "the next error of that", failure(connect, "bank_pg", first, second, before=lambda connection: (
            end_session(connection), raised(Exception, change, connection, 0, 1))))
    for connect in (pymysql_connection, mysqldb_connection):
        expect(False, "a duplicate key", failure(connect, "bank_my", twice))
        expect(True, "a deadlock", failure(connect, "bank_my", first, second, before=crossed(
            "bank_my", cluster.mariadb.sql, "SELECT variable_value FROM information_schema.global_status"
            " WHERE variable_name = 'Innodb_row_lock_current_waits'")))
        others.pop().join()
        expect(True, "a lost connection", failure(connect, "bank_my", first, second, before=lambda connection: cluster.mariadb.sql(
            f"KILL {connection.thread_id()}")))
        with contextlib.ExitStack() as stack:
            expect(True, "a server that only reads",
                   failure(connect, "bank_my", first, before=lambda _: stack.enter_context(read_only_mariadb(cluster))))


def the_example_runs(cluster, _client):
    before = balances(cluster, 1)
    done = subprocess.run([sys.executable, os.path.join(TOP, "doc/examples/transfer.py"), cluster.endpoint], text=True,
                          capture_output=True, timeout=60, env=dict(os.environ, PYTHONPATH=PACKAGE), check=False)
    check("status", done.returncode == 0 and done.stdout.endswith(": committed\n"), done.stdout + done.stderr)
    check("moved", balances(cluster, 1) == (before[0] - 5, before[1] + 5), balances(cluster, 1))


def its_types_are_right(cluster, _client):
    done = subprocess.run(["mypy", "--strict", "--cache-dir=/dev/null", "-p", "txcoord"], cwd=cluster.folder, text=True,
                          capture_output=True, timeout=300, env=dict(os.environ, MYPYPATH=PACKAGE), check=False)
    check("mypy", done.returncode == 0, done.stdout + done.stderr)


CASES = (codes_are_the_library_s, structures_are_the_library_s, nobody_listens, the_end_of_the_block_commits, an_exception_rolls_back,
         an_end_inside_the_block_stands, the_database_s_own_error_is_told, a_caught_error_still_rolls_back,
         what_may_be_tried_again_is_told, who_lost_its_agent_may_try_again,
         who_meets_a_read_only_server_may_try_again, a_time_out_rolls_back, an_unknown_outcome_is_not_rolled_back, savepoints,
         outcomes_that_cannot_be, a_connection_that_is_gone_cannot_be_enlisted,
         a_time_out_is_told_as_the_reason_of_a_lost_connection, a_commit_is_no_warning_in_the_server_s_log, results_have_names_types_and_nulls, parameters_arrive_as_they_are, values_go_and_come_back,
         a_list_is_never_taken_for_one_value, arrays_go_and_come_back_as_in_psycopg, many_rows_and_their_generated_ids,
         a_refused_call_leaves_only_rollback, refused_work_leaves_only_rollback,
         an_empty_recorded_transaction_is_known_as_committed,
         settings_of_the_agent_s_role_change_no_value,
         statements_at_the_same_time, enlisted_connections_commit_and_roll_back, connections_of_sqlalchemy,
         a_commit_is_reported_only_when_the_standby_has_it,
         enlisted_and_agent_executed_branches_mix, a_failed_statement_on_an_enlisted_connection_rolls_back,
         a_failure_behind_the_first_answer_rolls_back,
         what_its_application_closed_is_not_tried_again,
         a_lone_branch_whose_connection_went_before_the_commit_is_rolled_back,
         a_second_try_to_enlist_takes_no_failure_away, an_open_transaction_is_not_committed_by_enlisting,
         a_connection_is_not_touched_in_vain, notices_may_be_anything_that_has_append,
         a_plain_connection_of_psycopg2_is_refused,
         the_drivers_own_end_is_refused, a_refused_rollback_hides_no_error_that_is_worth_another_try,
         a_connection_keeps_its_isolation_level_and_access_mode,
         what_cannot_be_enlisted_is_told,
         a_block_of_the_driver_s_own_is_refused, a_driver_that_connects_anew_changes_nothing,
         a_connection_is_in_no_transaction_afterwards, a_driver_leaves_nothing_prepared,
         a_statement_prepared_before_a_table_changed_costs_one_transaction, a_transaction_ends_within_a_pipeline,
         a_thread_that_still_asks_is_waited_for, a_driver_of_the_application_s_own,
         an_interrupt_in_a_driver_is_not_lost,
         threads_share_a_client, a_second_process_joins,
         a_forked_child_has_a_session_of_its_own, a_forked_child_says_nothing_on_enlisted_connections,
         a_forked_child_waits_for_no_thread_of_its_parent, a_transaction_may_be_collected_at_any_moment,
         a_signal_may_cancel_what_is_being_closed, a_client_may_close_while_others_end_their_transactions, a_client_that_closes_rolls_back,
         a_function_runs_again, a_driver_s_error_tells_whether_to_try_again, the_example_runs, its_types_are_right)


def main():
    if sys.argv[1:2] == ["--join"]:
        return join(*sys.argv[2:])
    # Sessions outlive the coordinator's sleep in one of the cases.
    with Cluster(settings={"lease": "60s", "lock_timeout": "60s"}) as cluster:
        try:
            cluster.start_databases(rows=ROWS, balance=BALANCE)
            cluster.postgres.psql("-c", "CREATE ROLE app LOGIN; GRANT SELECT, UPDATE ON acct TO app")
            cluster.mariadb.sql("CREATE USER app@localhost; GRANT SELECT, UPDATE ON bank.* TO app@localhost", database=None)
            cluster.allow_enlisting("app")
            cluster.start_daemons()
            with txcoord.Client(cluster.endpoint) as client:
                return run(CASES, cluster, client, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        except Failure as failure:
            print(f"python: {failure}", file=sys.stderr)
            return 1


if __name__ == "__main__":
    sys.exit(main())
