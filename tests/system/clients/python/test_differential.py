# SPDX-License-Identifier: Apache-2.0
"""The same statements with the same values through txcoord and through the databases' own drivers: what they give, and
which errors, must be the same.

By default each database gets the same 1,500 statements in every run.  With --rounds N it gets N others, chosen by
--seed.
"""
import datetime
import decimal
import random

import psycopg2
import pymysql
import pytest

import txcoord
from cluster import Cluster
from databases import MYSQLD

pytestmark = [pytest.mark.hunt(minutes=2, rounds=5000), pytest.mark.slow]

D = decimal.Decimal
MOMENT = datetime.datetime(2026, 6, 30, 23, 30, 0, 250000)
VALUES = {
    "integer": [0, 1, -1, 7, 255, -32768, 32767, 2**31 - 1, 2**31, 2**53 + 1, 2**63 - 1, -2**63, 2**63, 2**64 - 1,
                2**64],
    "decimal": [D("0.19"), D("-0.5"), D("0.00"), D("1234567890123456.78"), D("9999999999999999999999.9999999999"),
                D("1E-10")],
    "double": [0.0, 0.1, -2.5, 1e300, 1e-300, 123456789.125, 1e16],
    "text": ["", "a", "it's", "back\\slash", "%s ? $1", "ä€🙂", "12", "1.5x", "NULL", "x" * 70, " padded ", "A"],
    "bytes": [b"", b"a", b"\0\xff", b"\\x41", b"it's\\"],
    "boolean": [True, False],
    "date": [datetime.date(2026, 12, 31), datetime.date(1, 1, 1), datetime.date(9999, 12, 31)],
    "datetime": [MOMENT, datetime.datetime(2000, 2, 29), datetime.datetime(9999, 12, 31, 23, 59, 59)],
    "time": [datetime.time(0, 0), datetime.time(23, 59, 59, 999999)],
}
# column: its type in PostgreSQL and MariaDB, the kinds of value that programs give it, its value in the table's one row
COLUMNS = {
    "i2": ("int2", "SMALLINT", ("integer",), 12),
    "i8": ("int8", "BIGINT", ("integer", "decimal"), 9007199254740993),
    "n": ("numeric(30, 10)", "DECIMAL(30, 10)", ("integer", "decimal", "double"), D("1234567890123456.78")),
    "d": ("float8", "DOUBLE", ("integer", "double"), 0.1),
    "t": ("text", "VARCHAR(64)", ("text",), "it's"),
    "b": ("bytea", "VARBINARY(64)", ("bytes",), b"\0\xff"),
    "y": ("boolean", "BOOLEAN", ("boolean",), True),
    "day": ("date", "DATE", ("date",), datetime.date(2026, 12, 31)),
    "at": ("time", "TIME(6)", ("time",), datetime.time(23, 59, 59, 5)),
    "stamp": ("timestamp", "DATETIME(6)", ("datetime", "date"), MOMENT),
}
# {0}: the column; %s: a value of its kinds
COMMON = ("SELECT {0} = %s FROM kinds", "SELECT {0} < %s FROM kinds", "SELECT %s > {0} FROM kinds",
          "SELECT COALESCE({0}, %s) FROM kinds",
          "SELECT CASE WHEN {0} <> %s THEN 1 ELSE 2 END FROM kinds",
          "SELECT {0} FROM kinds WHERE {0} BETWEEN %s AND %s",
          "SELECT {0} FROM kinds WHERE {0} IN (%s, %s)", "UPDATE kinds SET {0} = %s",
          "INSERT INTO kinds ({0}) VALUES (%s)",
          "INSERT INTO kinds ({0}) VALUES (%s) RETURNING {0}", "DELETE FROM kinds WHERE {0} = %s")
NUMBERS = ("SELECT {0} + %s FROM kinds", "SELECT {0} - %s FROM kinds", "SELECT ROUND({0} * %s, 2) FROM kinds",
           "UPDATE kinds SET {0} = {0} + %s", "SELECT %s / {0} FROM kinds", "SELECT MOD({0}, %s) FROM kinds")
TEXTS = ("SELECT {0} LIKE %s FROM kinds", "SELECT CONCAT({0}, %s) FROM kinds", "SELECT REPLACE({0}, %s, %s) FROM kinds")

# Where a parameter is not what the drivers write into the statement, and the manual says so: txc_param(3).
KNOWN = {"bank_pg": {"SELECT CONCAT(t, %s) FROM kinds"},  # text of a type that cannot be inferred is to be given one
         # These queries give a date, and not its text.
         "bank_my": {f"SELECT COALESCE({name}, %s) FROM kinds" for name in ("day", "at", "stamp")}}


def statement(draw):
    """One, with its values."""
    name = draw.choice(list(COLUMNS))
    kinds = COLUMNS[name][2]
    shapes = COMMON + (NUMBERS if name in ("i2", "i8", "n", "d") else TEXTS if name == "t" else ())
    sql = draw.choice(shapes).format(name)
    return sql, tuple(None if draw.random() < 0.08 else draw.choice(VALUES[draw.choice(kinds)])
                      for _ in range(sql.count("%s")))


def plain(value):
    """What both ways may give in clothes of their own."""
    return bytes(value) if isinstance(value, memoryview) else value


def directly(connection, sql, values):
    """Rows, or the error's number; and the row that is left."""
    with connection.cursor() as cursor:
        try:
            cursor.execute(sql, values)
            rows = cursor.fetchall() if cursor.description else cursor.rowcount
            cursor.execute("SELECT * FROM kinds ORDER BY i8, t")
            return rows, cursor.fetchall()
        except psycopg2.Error as error:
            return error.pgcode, None
        except pymysql.Error as error:
            return error.args[0], None
        finally:
            connection.rollback()


def prepared_anew(connection, sql, values):
    """As directly, but as a prepared statement of MySQL that has never run before."""
    names = [f"@value{i}" for i in range(len(values))]
    with connection.cursor() as cursor:
        cursor.execute("PREPARE anew FROM %s", [sql.replace("%s", "?")])
        cursor.execute("SET " + ", ".join(f"{name} = %s" for name in names), values)
    return directly(connection, f"EXECUTE anew USING {', '.join(names)}", None)


def has_decimals(answer):
    return isinstance(answer[0], list) and any(isinstance(value, D) for row in answer[0] for value in row)


def through(client, rm, sql, values):
    tx = client.begin()
    try:
        result = tx.execute(rm, sql, values)
        return result.rows if result.columns else result.affected, tx.execute(rm,
                                                                              "SELECT * FROM kinds ORDER BY i8, t").rows
    except txcoord.Error as error:
        return error.sqlstate if rm == "bank_pg" else error.native, None
    finally:
        tx.rollback()
        tx.close()


def clean(answer):
    return tuple([tuple(map(plain, row)) for row in part] if isinstance(part, (list, tuple)) else part
                 for part in answer)


def compare(statements, client, connection, rm, marks):
    different = {}
    for sql, values in statements:
        if sql in KNOWN[rm]:
            continue
        ours = clean(through(client, rm, marks(sql), values))
        theirs = clean(directly(connection, sql, values))
        if MYSQLD and rm == "bank_my" and repr(ours) != repr(theirs) and has_decimals(theirs):
            # MySQL itself gives a decimal more digits if it is computed from a parameter: txc_param(3).
            theirs = clean(prepared_anew(connection, sql, values))
        if repr(ours) != repr(theirs):
            different.setdefault(sql, (values, ours, theirs))
    for sql, (values, ours, theirs) in different.items():
        print(f"    {sql} {values}\n        txcoord  {ours}\n        directly {theirs}"[:1200])
    assert not different, f"{len(different)} statements differ"


def numbered(sql):
    parts = sql.split("%s")
    return "".join(part + f"${i + 1}" for i, part in enumerate(parts[:-1])) + parts[-1]


def prepare(cluster):
    cluster.start_databases(rows=10)
    rows = [COLUMNS[name][3] for name in COLUMNS]
    for kind, connection in (("pg", psycopg2.connect(cluster.postgres.conninfo("postgres"))),
                             ("my", pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank"))):
        with connection.cursor() as cursor:
            types = ", ".join(f"{name} {column[kind == 'my']}" for name, column in COLUMNS.items())
            cursor.execute(f"CREATE TABLE kinds ({types})")
            cursor.execute("INSERT INTO kinds VALUES (" + ", ".join("%s" for _ in rows) + ")", rows)
            if kind == "pg":
                cursor.execute("GRANT ALL ON kinds TO PUBLIC")
        connection.commit()
        connection.close()
    cluster.start_daemons()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        prepare(cluster)
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


@pytest.fixture
def statements(rounds, seed):
    draw = random.Random(seed if rounds else 1)
    return [statement(draw) for _ in range(rounds or 1500)]


def test_postgresql(cluster, client, statements):
    compare(statements, client, psycopg2.connect(cluster.postgres.conninfo("txagent")), "bank_pg", numbered)


def test_mariadb(cluster, client, statements):
    my = pymysql.connect(unix_socket=cluster.mariadb.socket, user="txagent", database="bank")
    compare(statements, client, my, "bank_my", lambda sql: sql.replace("%s", "?"))
