# SPDX-License-Identifier: Apache-2.0
"""txsql --load runs the files of pg_dump and mariadb-dump unchanged, and commits all of them or none."""
import os
import re
import subprocess

import pexpect
import pytest

from programs import from_conda, run_tests
from scripts import Site

pytestmark = pytest.mark.asan

POSTGRESQL = r"""
CREATE TABLE kinds (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "a;b" text, b bytea, at timestamptz, j jsonb);
CREATE SCHEMA own AUTHORIZATION txagent;
GRANT ALL ON kinds, kinds_id_seq TO txagent;
"""
POSTGRESQL_ROWS = r"""INSERT INTO kinds ("a;b", b, at, j) VALUES
    (E'O''Neil; \\.\n\\.\n-- \r\n\r/* $$ \\ ä 🙂', '\x00ff275c0a', '2026-03-29 01:30+02', '{"a": ";\n"}'),
    ('', '', NULL, NULL)"""
MARIADB = """
CREATE TABLE kinds (id INT AUTO_INCREMENT PRIMARY KEY, `a;b` TEXT, b BLOB, at TIMESTAMP NULL, bits BIT(8), parent INT,
    FOREIGN KEY (parent) REFERENCES t (id)) CHARSET utf8mb4;
CREATE TABLE plain (id INT) ENGINE = MyISAM;
"""
MARIADB_ROWS = rf"""SET NAMES utf8mb4, sql_mode = 'NO_AUTO_VALUE_ON_ZERO'; INSERT INTO kinds VALUES
    (0, 'O''Neil; \\\n# \r\n/*!40101 \0 "ä 🙂', X'{bytes(range(256)).hex()}e2275cf05c', '2026-03-29 01:30', 39, 2),
    (1, '', '', NULL, 0, NULL);"""
BOTH = ("--load", "bank_pg=pg.sql", "--load", "bank_my=my.sql")


@pytest.fixture(scope="module")
def cluster():
    with Site() as site:
        site.start(POSTGRESQL, MARIADB)
        site.mariadb.sql("SET GLOBAL time_zone = '+05:00'")
        yield site


@pytest.fixture
def site(cluster):
    empty(cluster)
    return cluster


def empty(site):
    site.postgres.psql("-c", "TRUNCATE t, trial.t, kinds RESTART IDENTITY")
    site.mariadb.sql("DELETE FROM kinds; DELETE FROM t;")


def pg_dump(site, *options):
    return subprocess.check_output([f"{site.postgres.bin}/pg_dump", *options, site.postgres.conninfo()])


def mariadb_dump(site, *options):
    program = os.environ.get("TXC_MYSQLDUMP", "mariadb-dump")
    return subprocess.check_output([program, "--no-defaults", "-u", "root", "-S", site.mariadb.socket, *options])


def contents(site):
    """All rows of both databases, and the sequences of PostgreSQL."""
    return (re.sub(rb"restrict \w+", b"", pg_dump(site, "-a", "-t", "*.t", "-t", "kinds")),
            mariadb_dump(site, "-t", "--compact", "--hex-blob", "bank", "kinds", "t"))


def dump_and_empty(site, pg_options=(), my_options=(), change=lambda pg, my: (pg, my)):
    """Writes pg.sql and my.sql.  Returns what was in the databases."""
    site.postgres.psql("-c", f"{POSTGRESQL_ROWS}; INSERT INTO t (v) VALUES ('a'), ('b')")
    site.mariadb.sql(f"INSERT INTO t VALUES (1, 'a'), (2, 'b'); {MARIADB_ROWS}")
    dumps = change(pg_dump(site, "-a", "-t", "*.t", "-t", "kinds", *pg_options),
                   mariadb_dump(site, "-t", *my_options, "bank", "--tables", "kinds", "t"))
    for name, dump in zip(("pg.sql", "my.sql"), dumps):
        with open(site.path(name), "wb") as file:
            file.write(dump)
    before = contents(site)
    empty(site)
    return before


def load(site, rm, text, status=0):
    return site.run(text, "--load", f"{rm}=-", status=status)


@pytest.mark.parametrize("pg_options, my_options", [
    ([], []), (["--inserts"], ["--skip-extended-insert", "--no-autocommit", "--complete-insert"]),
    (["--column-inserts", "--rows-per-insert=5", "--quote-all-identifiers"],
     ["--databases", "--hex-blob", "--replace"]),
    (["--inserts", "--on-conflict-do-nothing"],
     ["--compatible=ansi", "--default-character-set=utf8mb4", "--insert-ignore"])])
def test_dumps_load_unchanged(site, pg_options, my_options):
    before = dump_and_empty(site, pg_options, my_options)
    out, errors = site.run("", *BOTH)
    assert contents(site) == before
    assert re.fullmatch(r"txc-\S+ committed\n", out)
    assert "my.sql: skipped 2 LOCK TABLES, 2 UNLOCK TABLES, 2 DISABLE KEYS, 2 ENABLE KEYS" in errors


@pytest.mark.parametrize("end", [b"\r\n", b"\r"])
def test_dumps_as_an_editor_saves_them(site, end):
    def saved(*dumps):
        return ["\ufeff".encode() + dump.rstrip().replace(b"\n", end) for dump in dumps]

    before = dump_and_empty(site, change=saved)
    site.run("", *BOTH)
    assert contents(site) == before


@pytest.mark.parametrize("bad, pg_options, row", [
    ("pg.sql", [], b"2\tb"), ("pg.sql", ["--inserts"], b"(2, 'b')"), ("my.sql", [], b"(2,'b')")])
def test_a_bad_last_row_leaves_both_databases_empty(site, bad, pg_options, row):
    nothing = contents(site)
    dump_and_empty(site, pg_options, change=lambda *dumps: [one.replace(row, row.replace(b"2", b"1")) for one in dumps])
    with open(site.path(bad), "rb") as file:
        text = file.read()
    place = text.index(row.replace(b"2", b"1")) if bad == "pg.sql" else text.index(b"INSERT INTO `t`")

    errors = site.refusal("", *BOTH)
    assert errors.startswith(f"{bad}:{text[:place].count(b'\n') + 1}: error: ") and "nothing was loaded" in errors
    assert contents(site) == nothing


def test_a_dump_that_is_cut_off_in_its_data(site):
    assert "cut off" in load(site, "bank_pg", "COPY t FROM stdin;\n1\ta\n2\tb", status=2)[1]
    assert site.ids("public") == []


def test_definitions_and_large_objects_of_postgresql(site):
    site.postgres.psql("-c", r"""SET ROLE txagent; CREATE TABLE own.a (id serial PRIMARY KEY);
        CREATE FUNCTION own.f () RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'fired;'; END $$;
        INSERT INTO own.a VALUES (DEFAULT); CREATE TRIGGER g BEFORE INSERT ON own.a EXECUTE FUNCTION own.f ();
        SELECT lo_from_bytea(77777, '\x00ff'); RESET ROLE; GRANT CREATE ON DATABASE bank TO txagent""")
    dump = pg_dump(site, "-n", "own", "--blobs").decode()
    site.postgres.psql("-c", "DROP SCHEMA own CASCADE; SELECT lo_unlink(77777)")
    assert re.search(r"skipped \d BEGIN, \d COMMIT", load(site, "bank_pg", dump)[1])
    assert site.postgres.psql("-c", "SELECT id, nextval('own.a_id_seq'), lo_get(77777) FROM own.a") == r"1|2|\x00ff"

    data = pg_dump(site, "-n", "own", "-a", "--disable-triggers").decode()
    site.postgres.psql("-c", "DELETE FROM own.a")
    load(site, "bank_pg", data)
    assert site.postgres.psql("-c", "SELECT id FROM own.a") == "1"


def test_the_strings_of_an_old_dump(site):
    text = r"""SET standard_conforming_strings = off; SELECT pg_catalog.set_config('search_path', 'public', false);
        INSERT INTO t VALUES (1, 'a\';'), (2, text'it''s\\'), (3, '
        \101'); SET standard_conforming_strings = on; INSERT INTO t VALUES (4, '\');"""
    site.postgres.psql("-f", site.write("old.sql", text))
    expected = contents(site)
    empty(site)
    load(site, "bank_pg", text)
    assert contents(site) == expected and site.ids("public") == [1, 2, 3, 4]


def test_a_sequence_is_set_before_it_is_used(site):
    load(site, "bank_pg", "SELECT pg_catalog.setval('public.t_id_seq', 6, true); INSERT INTO t (v) VALUES ('');")
    assert site.ids("public") == [7]


def test_settings_end_where_they_would_in_the_native_client(site):
    site.write("first.sql", "BEGIN; SET LOCAL search_path = trial; INSERT INTO t VALUES (1); COMMIT;\n"
               "INSERT INTO t VALUES (2); SET search_path = trial; INSERT INTO t VALUES (3)")
    site.write("second.sql", "\\connect bank;\nINSERT INTO t VALUES (4) RETURNING id")
    site.write("mode.sql", "SET sql_mode = 'NO_BACKSLASH_ESCAPES', @a = 1, foreign_key_checks = 0;")
    out, _ = site.run(r"SELECT '\';', @a, @@foreign_key_checks", "-qt", "-lbank_pg=first.sql", "-lbank_my=mode.sql",
                      "-lbank_pg=second.sql", "-lbank_my=-")
    assert (site.ids("trial"), site.ids("public"), out) == ([1, 3], [2, 4], "4\n';\t\\N\t1\n")


@pytest.mark.parametrize("rm, text, reason", [
    ("bank_my", "DROP TABLE IF EXISTS `kinds`;", "--no-create-info"), ("bank_my", "ROLLBACK;", "end the branch"),
    ("bank_my", "DELIMITER ;;\n/*!50003 CREATE*/ /*!50003 TRIGGER g AFTER INSERT ON t"
     " FOR EACH ROW BEGIN DO 1; END */;;", "--skip-triggers"),
    ("bank_my", "SET @@SESSION.SQL_LOG_BIN= 0;", "--set-gtid-purged"), ("bank_my", "use mysql\n", "only in"),
    ("bank_my", "INSERT INTO plain VALUES (1);", "InnoDB"), ("bank_my", "\\. other.sql", "command of mariadb"),
    ("bank_my", "source other.sql", "cannot run"), ("bank_my", "/*!40101 SET NAMES latin1 */;", "UTF-8"),
    ("bank_pg", "ROLLBACK;", "end a transaction"), ("bank_pg", "\\connect postgres", "only in"),
    ("bank_pg", "BEGIN ISOLATION LEVEL SERIALIZABLE;", "begin or end"), ("bank_pg", "\\i other.sql", "command of psql"),
    ("bank_pg", "CREATE INDEX CONCURRENTLY ON t (v);", "transaction block"), ("bank_pg", "SELECT 'open", "no end"),
    ("bank_pg", "ALTER TABLE public.t DISABLE TRIGGER ALL;", "--disable-triggers"),
    ("bank_pg", "COPY txcoord.identity FROM stdin;", "--exclude-schema"),
    ("bank_my", "INSERT INTO `txcoord_database` VALUES (1);", "--ignore-table"),
    ("bank_pg", "SELECT 1 \\gset", "cannot run \\gset")])
def test_what_cannot_run_is_refused_with_its_place(site, rm, text, reason):
    errors = load(site, rm, f"INSERT INTO t VALUES (1, '');\n{text}", status=2)[1]
    assert errors.startswith(f"<stdin>:{3 if 'DELIMITER' in text else 2}: error: ") and reason in errors
    assert site.ids("public") == site.ids("my") == []


@pytest.mark.parametrize("status, options", [
    (1, "-lbank_pg"), (1, "-l=a"), (1, "-lbank_pg=- -lbank_my=missing"), (1, "-lbank_pg=- -lbank_my=-"),
    (1, "-lbank_pg=- -k"), (1, "-lbank_pg=- -f-"), (1, "--timeout=1s"), (1, "-lbank_pg=- --timeout=5"),
    (2, "-lbank_pg=- -lnobody=/dev/null"), (2, "-lbank_pg=- -lbank_my=/")])
def test_a_wrong_command_loads_nothing(site, status, options):
    site.run("INSERT INTO t VALUES (1);", *options.split(), status=status)
    assert site.ids("public") == []


def test_the_time_out(site):
    errors = site.refusal("INSERT INTO t VALUES (1); SELECT pg_sleep(600);", "-lbank_pg=-", "--timeout=300ms")
    assert "TXC_ETIMEDOUT" in errors and site.ids("public") == []


def test_progress_and_an_interrupt_at_a_terminal(site):
    path = site.write("slow.sql", "INSERT INTO t VALUES (1); SELECT pg_sleep(600);")
    with pexpect.spawn(site.program("txsql"), ["-C", site.endpoint, f"-lbank_pg={path}"], encoding="utf-8",
                       env=site.environment() | {"TERM": "xterm"}) as child:
        child.expect_exact("loading @bank_pg: 0 of 0 MB")
        child.sendintr()
        child.expect_exact("nothing was loaded")
        child.expect(pexpect.EOF)
    assert child.exitstatus == 2 and site.ids("public") == []


@pytest.mark.environment
@pytest.mark.parametrize("options", [[], ["--inserts"]])
def test_the_dump_of_a_newer_postgresql(site, options):
    before = dump_and_empty(site)
    site.run("", *BOTH)
    dump = subprocess.check_output([f"{from_conda('postgresql=18')}/bin/pg_dump", "-a", "-t", "*.t", "-t", "kinds",
                                    *options, site.postgres.conninfo()]).decode()
    site.postgres.psql("-c", "TRUNCATE t, trial.t, kinds RESTART IDENTITY")
    load(site, "bank_pg", dump)
    assert "transaction_timeout" in dump and contents(site) == before


@pytest.mark.environment
def test_with_mysql():
    server, client = from_conda("mysql-server=8.4"), from_conda("mysql-client=8.4")
    run_tests(__file__, "-k", "dumps_load or bad_last_row", TXC_MYSQLD=f"{server}/bin/mysqld",
              TXC_MYSQLDUMP=f"{client}/bin/mysqldump")
