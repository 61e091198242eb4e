# SPDX-License-Identifier: Apache-2.0
"""txctl dump restores each value bit for bit, also those that the dump programs of MariaDB and MySQL would change."""
import os
import random
import re
import shutil
import struct
from collections.abc import Iterator

import pytest

from databases import MYSQLD
from owned import MY_DUMP, MY_SHELL, Owned

ODD_NAME = "`fl``o'ä\\ts`"
EDGES = [48.85837, 1234567.0, 16777216.0, 3.4028234663852886e38, -1.401298464324817e-45, 1.1754943508222875e-38, -0.0]

# For each type: its values in SQL.
TYPES = {
    "DOUBLE": ["'-0'", "PI()", "5e-324", "1.7976931348623157e308"],
    "FLOAT(12,4)": ["1234.5677"],
    "FLOAT UNSIGNED ZEROFILL": ["48.85837"],
    "DECIMAL(65,30)": ["'" + "9" * 35 + "." + "1" * 30 + "'"],
    "BIGINT UNSIGNED": ["18446744073709551615"],
    "BIT(64)": ["0x0009000A005C0027", "0"],
    "VARBINARY(300)": ["X'" + bytes(range(256)).hex() + "'", "''", "'NULL'"],
    "LONGBLOB": ["REPEAT(X'C35C0A', 400000)"],
    "TEXT CHARACTER SET utf8mb4": ["X'" + (bytes(range(128)) + "ä😀".encode()).hex() + "'", "'NULL'", "''",
                                   "X'0D0A'", "X'0A650A'"],
    "TEXT CHARACTER SET latin1": ["X'" + bytes(range(256)).hex() + "'"],
    "TEXT CHARACTER SET cp932": ["X'8790815C'"],
    "CHAR(4) CHARACTER SET utf16": ["'ä'"],
    "ENUM('2', '1', 'ä')": ["'1'", "'ä'"],
    "SET('a', 'b') CHARACTER SET cp1250": ["'a,b'", "''"],
    "YEAR": ["0", "2155"],
    "TIME(6)": ["'-838:59:58.000001'"],
    "DATE": ["'0000-00-00'", "'2020-02-31'"],
    "TIMESTAMP(6) NULL": ["'2026-10-25 00:30:00.000001'"],
    "JSON": ["""'{"a": [0.1, "ä"]}'"""],
    "GEOMETRY": ["ST_GeomFromText('POINT(0.1 48.85837)')"],
} | ({} if MYSQLD else {"UUID": ["'123e4567-e89b-12d3-a456-426655440000'"], "INET6": ["'::ffff:1.2.3.4'"]})


@pytest.fixture(scope="module")
def shared_site() -> Iterator[Owned]:
    with Owned() as site:
        yield site.start_servers(mariadb=["--default-time-zone=+05:00"]).adopt()


@pytest.fixture
def site(shared_site: Owned) -> Iterator[Owned]:
    tables = set(shared_site.mariadb.sql("SHOW TABLES").splitlines())
    shared_site.mariadb.sql("CREATE DATABASE copy CHARACTER SET utf8mb4")
    yield shared_site
    added = set(shared_site.mariadb.sql("SHOW TABLES").splitlines()) - tables
    names = [ODD_NAME, *(f"`{name}`" for name in added if name.isidentifier())]
    shared_site.mariadb.sql(f"SET foreign_key_checks = 0; DROP DATABASE copy; DROP TABLE IF EXISTS {', '.join(names)}")
    shared_site.shell(f"rm -rf night ../bin/{MY_DUMP}")


def dump(site: Owned, options: str = "", status: int = 0) -> str:
    return site.shell(f"txctl dump night --rm bank_my 'bank_my={site.mariadb.url()}' {options}", status=status)


def copy(site: Owned, options: str = "") -> None:
    dump(site, options)
    site.shell(f"{MY_SHELL} copy <night/bank_my.sql")


def assert_copied(site: Owned, query: str) -> None:
    assert site.mariadb.sql(query, database="copy") == site.mariadb.sql(query) != ""


def before_definitions(site: Owned, sql: str) -> None:
    """Runs the SQL once when the dump program starts, which is after the snapshot."""
    real = os.path.join(os.path.dirname(MYSQLD), MY_DUMP) if MYSQLD else shutil.which(MY_DUMP)
    file = site.write("meanwhile.sql", sql)
    os.chmod(site.write(f"bin/{MY_DUMP}", f"""#!/bin/sh
        case "$*" in *--routines*) {MY_SHELL} --force bank <{file} >/dev/null && : >{file};; esac
        exec {real} "$@" """), 0o755)


@pytest.mark.parametrize("options", ["", "--accept rounded_floats"])
def test_each_float_is_restored_bit_for_bit(site: Owned, options: str) -> None:
    rng = random.Random(1)
    patterns = (rng.getrandbits(1) << 31 | rng.randrange(0x7F800000) for _ in range(2000))
    values = EDGES + [struct.unpack("f", struct.pack("I", pattern))[0] for pattern in patterns]
    site.mariadb.sql(f"CREATE TABLE {ODD_NAME} (i INT PRIMARY KEY, `b``` FLOAT); INSERT INTO {ODD_NAME} VALUES "
                     + ", ".join(f"({i}, '{value!r}')" for i, value in enumerate(values)))
    copy(site, options)
    restored = site.mariadb.sql(f"SELECT CAST(`b``` AS DOUBLE) FROM {ODD_NAME} ORDER BY i", database="copy").split()
    assert [struct.pack("f", float(text)) for text in restored if float(text)] == \
        [struct.pack("f", value) for value in values if value]
    assert_copied(site, f"SELECT CAST(`b``` AS DOUBLE) FROM {ODD_NAME} ORDER BY i")


@pytest.mark.slow
@pytest.mark.parametrize("name", ["a\\", "\\G", "a\r\nb", "a;\ndelimiter x", "-- a", "/*", "'\"", "%_", "NULL"])
def test_any_name_of_a_table_or_column_is_restored(site: Owned, name: str) -> None:
    def run(database: str, sql: str) -> str:
        text = sql.format(f"`{name}`").encode().hex()
        return site.mariadb.sql(f"SET @s = CONVERT(X'{text}' USING utf8mb4); PREPARE s FROM @s; EXECUTE s",
                                database=database)

    run("bank", "CREATE TABLE {0} ({0} FLOAT, i INT, g DOUBLE AS (i * 2) STORED) SELECT 1 AS i, 48.85837 AS {0}")
    try:
        site.shell(f"timeout 60 txctl dump night --rm bank_my 'bank_my={site.mariadb.url()}';"
                   f"{MY_SHELL} --binary-mode copy <night/bank_my.sql")
        query = "SELECT {0} + 0e0, i, g FROM {0}"
        assert run("copy", query) == run("bank", query) != ""
    finally:
        run("bank", "DROP TABLE {0}")


def test_all_other_types_stay_exact_beside_a_float(site: Owned) -> None:
    site.mariadb.sql("SET sql_mode = 'ALLOW_INVALID_DATES';" + "".join(
        f"CREATE TABLE t{n} (i INT AUTO_INCREMENT PRIMARY KEY, v {kind}); INSERT INTO t{n} (v) VALUES (NULL), "
        + ", ".join(f"({value})" for value in values) + ";" for n, (kind, values) in enumerate(TYPES.items())))
    copy(site)
    assert_copied(site, " UNION ALL ".join(
        f"SELECT {n}, i, SHA2(CAST(v AS BINARY), 256) FROM t{n}" for n in range(len(TYPES))))


def test_text_of_an_older_character_set_keeps_its_bytes(site: Owned) -> None:
    """Unicode has one character for two codes of cp932, and none for 0x81 in cp1250."""
    site.mariadb.sql("CREATE TABLE old (a TEXT CHARACTER SET cp932, b TEXT CHARACTER SET cp1250);"
                     "INSERT INTO old VALUES (X'8790', X'81')")
    copy(site)
    assert site.mariadb.rows("SELECT HEX(a), HEX(b) FROM copy.old") == [["8790", "81"]]


def test_an_option_file_changes_no_value(site: Owned) -> None:
    file = site.write("odd.cnf", "[client]\ndefault-character-set=latin1\n[mysql]\ntable\nraw\nsafe-updates\n")
    site.mariadb.sql("CREATE TABLE word (w TEXT CHARACTER SET utf8mb4); INSERT INTO word VALUES (X'F09F9880')")
    floats = "ALTER TABLE word ADD f FLOAT; INSERT INTO word SELECT '\t', 1 FROM acct a, acct b LIMIT 1001"
    for change in "DO 0", floats:
        site.mariadb.sql(change)
        site.shell(f"rm -rf night; txctl dump night --rm bank_my 'bank_my={site.mariadb.url()}&default_file={file}';"
                   f"{MY_SHELL} copy <night/bank_my.sql")
        assert_copied(site, "SELECT HEX(w), COUNT(*) FROM word GROUP BY 1 ORDER BY 1")


def test_the_definitions_work_and_no_trigger_runs_during_the_load(site: Owned) -> None:
    site.mariadb.sql("""SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
        CREATE TABLE parent (i INT AUTO_INCREMENT PRIMARY KEY, f FLOAT, hidden INT INVISIBLE,
                             twice INT AS (2 * hidden));
        CREATE TABLE child (i INT, FOREIGN KEY (i) REFERENCES parent (i)); CREATE TABLE Child (j INT) ENGINE = MyISAM;
        CREATE TABLE merged (j INT) ENGINE = MERGE UNION = (Child); CREATE TABLE computed (c INT AS (1));
        CREATE TRIGGER counts AFTER INSERT ON parent FOR EACH ROW INSERT INTO child VALUES (NEW.i);
        CREATE FUNCTION half (x DOUBLE) RETURNS DOUBLE DETERMINISTIC RETURN x / 2;
        CREATE VIEW halves AS SELECT half(f) AS h FROM parent;
        CREATE EVENT yearly ON SCHEDULE EVERY 1 YEAR DISABLE DO DELETE FROM child;
        INSERT INTO parent (i, f, hidden) VALUES (0, 48.85837, 7); INSERT INTO Child VALUES (5);
        INSERT INTO computed VALUES ()""")
    try:
        copy(site)
        for database in "bank", "copy":
            site.mariadb.sql("INSERT INTO parent (f) VALUES (1)", database=database)
        assert_copied(site, "SELECT i, hidden, twice FROM parent; SELECT * FROM child; SELECT * FROM merged;"
                            "SELECT * FROM halves; SELECT * FROM computed;"
                            "SELECT event_name FROM information_schema.events WHERE event_schema = DATABASE()")
    finally:
        site.mariadb.sql("DROP VIEW halves; DROP FUNCTION half; DROP EVENT yearly")


@pytest.mark.skipif(bool(MYSQLD), reason="MySQL has neither")
def test_histories_and_sequences_are_restored(site: Owned) -> None:
    site.mariadb.sql("""CREATE TABLE dated (f FLOAT) WITH SYSTEM VERSIONING; CREATE SEQUENCE numbers NOCACHE;
        CREATE TABLE named (f FLOAT, a TIMESTAMP(6) AS ROW START, b TIMESTAMP(6) AS ROW END,
                            PERIOD FOR SYSTEM_TIME (a, b)) WITH SYSTEM VERSIONING; DO NEXTVAL(numbers);
        INSERT INTO dated VALUES (48.85837); INSERT INTO named (f) VALUES (48.85837);
        UPDATE dated SET f = 2.294481; UPDATE named SET f = 2.294481""")
    copy(site)
    assert_copied(site, "SELECT f + 0e0, row_start, row_end FROM dated FOR SYSTEM_TIME ALL ORDER BY 1;"
                        "SELECT f + 0e0, a, b FROM named FOR SYSTEM_TIME ALL ORDER BY 1; SELECT NEXTVAL(numbers)")


def test_all_tables_are_read_at_one_snapshot(site: Owned) -> None:
    site.mariadb.sql("CREATE TABLE place (f FLOAT); CREATE TABLE visit (n INT); INSERT INTO place VALUES (48.85837)")
    before = site.mariadb.sql("SELECT CAST(f AS DOUBLE) FROM place")
    before_definitions(site, "UPDATE place SET f = 48.85838; INSERT INTO visit VALUES (1)")
    copy(site)
    query = "SELECT CAST(f AS DOUBLE), (SELECT COUNT(*) FROM visit) FROM place"
    assert site.mariadb.rows(query, database="copy") == [[before, "0"]]
    assert site.mariadb.rows(query)[0][1] == "1"


def test_a_table_that_is_created_after_the_snapshot_is_empty_in_the_dump(site: Owned) -> None:
    site.mariadb.sql("CREATE TABLE place (f FLOAT)")
    before_definitions(site, "CREATE TABLE late (i INT); INSERT INTO late VALUES (1);"
                             "CREATE TRIGGER counts AFTER INSERT ON late FOR EACH ROW DO 0")
    copy(site)
    assert site.mariadb.sql("SELECT COUNT(*) FROM copy.late") == "0"


def test_a_dump_that_loses_its_snapshot_fails(site: Owned) -> None:
    site.mariadb.sql("CREATE TABLE place (f FLOAT)")
    before_definitions(site, "SELECT MAX(ID) INTO @id FROM information_schema.PROCESSLIST WHERE USER = 'root'"
                             " AND COMMAND = 'Sleep' AND ID < CONNECTION_ID(); KILL @id")
    assert re.search("ERROR (2006|2013|1927|4031)", dump(site, status=2))
    assert site.shell("ls night") == ""


def test_a_dump_fails_if_the_first_float_appears_while_it_starts(site: Owned) -> None:
    before_definitions(site, "CREATE TABLE place (f FLOAT); INSERT INTO place VALUES (48.85837)")
    assert "dump again" in dump(site, status=2)


def test_postgresql_keeps_all_digits_whatever_its_settings_say(site: Owned) -> None:
    query = "SELECT float4send(r), float8send(d) FROM place"
    site.shell(f"""psql -c 'ALTER DATABASE bank SET extra_float_digits = -3' \
            -c 'CREATE TABLE place AS SELECT 48.85837::real AS r, pi() AS d'
        PGOPTIONS=-cextra_float_digits=-5 txctl dump night --rm bank_pg 'bank_pg={site.postgres.url()}'
        createdb copy; pg_restore --table=place --dbname=copy night/bank_pg.dump""")
    assert site.postgres.rows(query, database="copy") == site.postgres.rows(query) != []


def test_an_empty_member_keeps_its_number(site: Owned) -> None:
    site.mariadb.sql("SET sql_mode = ''; CREATE TABLE place (s SET('', 'a'), e ENUM('a', ''));"
                     " INSERT INTO place VALUES (0, 0), (1, 1), (3, 2), (NULL, NULL)")
    copy(site)
    assert_copied(site, "SELECT s + 0, e + 0 FROM place")
