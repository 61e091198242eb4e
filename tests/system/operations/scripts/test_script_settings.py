# SPDX-License-Identifier: Apache-2.0
"""A setting of a script holds for the rest of it, as in a session of the database's own client, or the script stops."""
import subprocess

import pytest

from scripts import Site

pytestmark = pytest.mark.asan

POSTGRESQL = """CREATE FUNCTION go_to_trial () RETURNS text LANGUAGE sql
    AS $$ SELECT set_config('search_path', 'trial', false) $$;
CREATE FUNCTION become (tenant text) RETURNS text LANGUAGE sql
    AS $$ SELECT set_config('app.tenant', tenant, false) $$;
CREATE FUNCTION hide () RETURNS void LANGUAGE plpgsql AS $$ BEGIN CREATE TEMP TABLE t (id int); END $$;
CREATE FUNCTION days_first () RETURNS void LANGUAGE plpgsql AS $$ BEGIN SET datestyle = 'ISO, DMY'; END $$;
CREATE FUNCTION leave () RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN SET search_path = trial; RETURN NULL; END $$;
CREATE FUNCTION wipe () RETURNS void LANGUAGE plpgsql AS $$ BEGIN DELETE FROM t; END $$;
CREATE TABLE door (id int);
GRANT ALL ON door TO txagent;
CREATE TRIGGER leave AFTER INSERT ON door EXECUTE FUNCTION leave ();"""
MARIADB = """CREATE PROCEDURE seven (OUT n INT) SET n = 7, @inner = 8, time_zone = '+03:00';
CREATE PROCEDURE be_careful () SET sql_safe_updates = 1, foreign_key_checks = 0;
CREATE PROCEDURE hide () CREATE TEMPORARY TABLE t (id INT);
CREATE PROCEDURE wipe () DELETE FROM t;
CREATE PROCEDURE scratch () CREATE TEMPORARY TABLE notes (id INT);
CREATE TRIGGER total BEFORE UPDATE ON t FOR EACH ROW SET @total = IFNULL(@total, 0) + NEW.id;"""


@pytest.fixture(scope="module")
def cluster():
    with Site(connections=1) as site:  # Each branch gets the session of the one before.
        yield site.start(POSTGRESQL, MARIADB)


@pytest.fixture
def site(cluster):
    cluster.fill(1, 2)
    return cluster


def script(rm, text):
    """Makes a script of the lines between bars."""
    return "".join(f"{line}\n" if line.startswith("\\") else f"@{rm} {line};\n" for line in text.split(" | "))


def native(text):
    """The same for the database's own client."""
    lines = text.replace("\\savepoint bank_pg", "savepoint").replace("\\rollback_to bank_pg", "rollback to")
    return "".join(line.removeprefix("\\") + ";\n" for line in lines.split(" | "))


@pytest.mark.parametrize("setting", [
    "SET search_path = trial", "set session \"search_path\" to 'trial', public", "SET SCHEMA 'trial'",
    "SELECT pg_catalog.set_config('search_path', 'no-such,' || 'TRIAL', false)", "/* c */ SET search_path = trial",
    "DO $$BEGIN SET search_path = trial; END$$", "DO $$BEGIN PERFORM set_config('search_path', 'trial', false); END$$",
    r"\begin | SET search_path = trial | \commit", r"SET search_path = trial | \begin | RESET search_path | \rollback",
    r"SET search_path = trial | \begin", "UPDATE pg_settings SET setting = 'trial' WHERE name = 'search_path'",
    r"\begin | SET search_path = trial | SET LOCAL search_path = public | \commit"])
def test_a_search_path_holds(site, setting):
    site.run(script("bank_pg", f"{setting} | DELETE FROM t" + (r" | \commit" if setting.endswith("begin") else "")))
    assert (site.ids("trial"), site.ids("public")) == ([], [1, 2])


@pytest.mark.parametrize("text", [
    r"\begin | SET LOCAL search_path = trial | \commit | SHOW search_path",
    r"\begin | SELECT set_config('search_path', 'trial', true) | \commit | SHOW search_path",
    r"\begin | SET search_path = trial | \rollback | SHOW search_path",
    r"\begin | SET a.b = 1 | \savepoint bank_pg s | SET a.b = 2 | \rollback_to bank_pg s | \commit | SHOW a.b",
    "SET search_path = trial | RESET search_path | SHOW search_path", "RESET ALL | SHOW search_path",
    r"\begin | RESET ALL | DELETE FROM t | \commit | SELECT count(*) FROM t", "SELECT pg_try_advisory_lock(8)",
    "SET search_path = trial | SET work_mem = '5MB' | RESET ALL | SHOW search_path | SHOW work_mem",
    "SET search_path = \"a,b\", 'it''s', \"$user\", \"q\"\"\" | SHOW search_path",
    "SELECT set_config('search_path', '', false) | SELECT current_schemas(false)",
    "SET TIME ZONE 'Asia/Tokyo' | SET datestyle = German | SELECT to_timestamp(0)",
    "SET TIME ZONE INTERVAL '-08:00' HOUR TO MINUTE | SELECT to_timestamp(0)",
    "SELECT set_config('app.n', nextval('t_id_seq')::text, false) | SHOW app.n | SHOW app.n",
    "SET client_encoding = 'UTF8' | SET NAMES 'utf-8' | SET standard_conforming_strings = on | RESET ROLE"
    " | SET SESSION AUTHORIZATION DEFAULT | SET default_transaction_read_only = off | SELECT 'ä'",
    "SET app.tenant = a | SET work_mem = '5MB' | SELECT length('x') | SHOW app.tenant",
    r"SET lock_timeout = '7s' | \begin | SHOW lock_timeout | \commit",
    "SELECT go_to_trial () | SHOW search_path", "SET app.tenant = a | SELECT become ('b') | SHOW app.tenant",
    "SELECT set_config('search_path', 'trial', 1 > 2) | SHOW search_path",
    "INSERT INTO door SELECT 1 | SHOW search_path", "SELECT days_first () | SELECT '01/02/2026'::date",
    "SELECT 1 FROM setseed(0.5) | SELECT random()", "INSERT INTO t VALUES (nextval('t_id_seq') + 5) | SELECT lastval()",
    "SET default_transaction_isolation = 'repeatable read' | SHOW transaction_isolation",
    "SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY | SHOW transaction_read_only",
    "SELECT pg_try_advisory_lock(7) | SELECT pg_advisory_unlock(7)", "PREPARE p AS SELECT 7 | EXECUTE p | EXECUTE p",
    r"\begin | DECLARE c CURSOR WITH HOLD FOR SELECT id FROM t ORDER BY id | \commit | FETCH c | FETCH c",
    "CREATE TEMP TABLE t (id int) | INSERT INTO t VALUES (7) | TABLE t | DROP TABLE t | SELECT count(*) FROM t",
    "SELECT 1 FROM hide () | INSERT INTO t VALUES (7) | SELECT 1 FROM wipe () | SELECT count(*) FROM public.t",
    r"CREATE TEMP TABLE s (id int) | \begin | INSERT INTO s VALUES (1) | \rollback | SELECT count(*) FROM s",
    "CREATE TEMP TABLE s (id int) ON COMMIT DELETE ROWS | INSERT INTO s VALUES (1) | SELECT count(*) FROM s"])
def test_as_in_psql(site, text):
    expected = site.postgres.psql("-f", site.write("native.sql", native(text)))
    site.fill(1, 2)
    assert "\n".join(site.values(script("bank_pg", text))).strip() == expected


@pytest.mark.parametrize("text", [
    "/*!40101 SET SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */ | INSERT INTO t VALUES (0, '') | SELECT MIN(id) FROM t",
    "SET NAMES utf8mb4 | SET CHARACTER SET utf8 | SET @a = 1, NAMES 'utf8mb4' COLLATE utf8mb4_bin | SELECT 'a' = 'A'",
    "SET @cs = @@character_set_client | SET character_set_client = utf8mb4 | SET character_set_client = @cs | SELECT 1",
    "SET @@session.time_zone = '+09:00', LOCAL div_precision_increment := 1 | SELECT FROM_UNIXTIME(0), 1 / 3",
    "SET time_zone = '+09:00' | SET time_zone = DEFAULT | SELECT @@time_zone",
    "SET @n = (SELECT MAX(id) FROM t) | DELETE FROM t | SET @n = @n + 1 | SELECT @n | SELECT @N",
    "SET @a = 1 | SET @a = @@time_zone, @b = @a | SELECT @b",
    "SET @a = 1, @b = 2 | SET @a = @b, @b = @a | SELECT @a, @b",
    "SELECT id, v INTO @`i d`, @v.w FROM t LIMIT 1 | SELECT @x := 1.50 | SELECT @'i d', @v.w, @x * 2",
    "SET @b = X'00ff27', @d = 1e0 / 3, @l = _latin1 X'e4', @u = NULL, @e = '', @big = ~0"
    " | SELECT HEX(@b), CHARSET(@b), @d * 3, HEX(@l), COLLATION(@l), @u IS NULL, LENGTH(@e), @big",
    r"\begin | SET @a = 1, time_zone = '+01:00' | SELECT @b := 2 | \rollback | SELECT @a, @b, @@time_zone",
    "INSERT INTO t (v) VALUES ('') RETURNING id | SELECT LAST_INSERT_ID()",
    "INSERT INTO t (v) VALUES ('x') | INSERT INTO t (v) VALUES ('y') RETURNING v | SELECT LAST_INSERT_ID()",
    "CALL seven (@n) | SELECT @n, @inner, @@time_zone", "CALL scratch () | SELECT COUNT(*) FROM t",
    "CALL be_careful () | SELECT @@sql_safe_updates, @@foreign_key_checks", "UPDATE t SET v = '' | SELECT @total",
    "SET @zero = 0 | SET timestamp = @zero | SET @then = NOW(6) | SELECT NOW(6) > @then",
    "INSERT INTO t (v) VALUES ('') | INSERT INTO t VALUES (9, LAST_INSERT_ID())"
    " | SELECT LAST_INSERT_ID(), MAX(v) FROM t WHERE id > 2",
    r"\begin | UPDATE t SET v = @v := 'x' | SET @n = ROW_COUNT() | \commit | SELECT @n, @v",
    "SET timestamp = 5 | SELECT UNIX_TIMESTAMP() | SET timestamp = 0 | SELECT NOW(6) < SYSDATE(6) AND @@timestamp > 5",
    "SET sql_select_limit = 0 | SET @a = 1 | SELECT 2 | SELECT @a LIMIT 1",
    "SET STATEMENT div_precision_increment = 1 FOR SELECT 1 / 3 | SELECT 1 / 3",
    "CREATE TEMPORARY TABLE t (id INT) | INSERT INTO t VALUES (7) | SELECT * FROM t | DROP TEMPORARY TABLE t"
    " | SELECT COUNT(*) FROM t", "CALL hide () | CALL wipe () | DROP TEMPORARY TABLE t | SELECT COUNT(*) FROM t",
    r"CREATE TEMPORARY TABLE s (id INT) | \begin | INSERT INTO s VALUES (1) | \rollback | SELECT COUNT(*) FROM s",
    "SELECT GET_LOCK('job', 0) | SELECT RELEASE_LOCK('job')", "SET tx_read_only = 1 | SELECT @@tx_read_only",
    "SET innodb_lock_wait_timeout = 77 | DELETE FROM t | SELECT @@innodb_lock_wait_timeout",
    "USE bank | use `bank` | SELECT DATABASE()"])
def test_as_in_mariadb(site, text):
    expected = site.mariadb.sql("SET NAMES utf8mb4;" + native(text))
    site.fill(1, 2)
    assert "\n".join(site.values(script("bank_my", text))).strip() == expected


@pytest.mark.parametrize("rm, setting, reason", [
    ("bank_pg", "SET LOCAL search_path = trial", "\\begin"), ("bank_pg", "SET TRANSACTION READ ONLY", "\\begin"),
    ("bank_pg", "SET ROLE postgres", "cannot change"), ("bank_pg", "SET work_mem = nonsense", "invalid value"),
    ("bank_pg", "SET client_encoding = 'LATIN1'", "UTF-8"), ("bank_pg", "SET NAMES 'LATIN1'", "UTF-8"),
    ("bank_pg", "SET standard_conforming_strings = off", "cannot change"),
    ("bank_pg", "SELECT set_config('role', 'postgres', false)", "cannot change"),
    ("bank_my", "SET `sql_mode` = nonsense", "sql_mode"), ("bank_pg", "CREATE TEMP TABLE t (id nonsense)", "nonsense"),
    ("bank_pg", "BEGIN", "ends here"), ("bank_my", "START TRANSACTION", "ends here"),
    ("bank_my", "XA START 'x'", "ends here"), ("bank_pg", r"\begin nonsense", "ends here"),
    ("bank_my", "USE mysql", "only in the database bank"), ("bank_my", "SET NAMES latin1", "UTF-8"),
    ("bank_my", "SET @@character_set_client = 'sjis'", "UTF-8"), ("bank_my", "SET autocommit = 0", "autocommit"),
    ("bank_my", "/*!40101 SET sql_mode = nonsense */", "sql_mode"), ("bank_my", "SET ROLE boss", "role"),
    ("bank_my", "SET insert_id = 5", "\\begin")])
def test_a_setting_that_cannot_hold_stops_the_script(site, rm, setting, reason):
    assert reason in site.refusal(script(rm, f"{setting} | DELETE FROM t"), "--keep-going")
    assert site.ids("public") == site.ids("my") == [1, 2]


@pytest.mark.parametrize("line", ["/*!40101 SET SQL_MODE='NO_AUTO_VALUE_ON_ZERO' */;", "USE other;", "\\connect other"])
def test_a_setting_without_its_database_stops_the_script(site, line):
    assert "<stdin>:1: error: " in site.refusal(f"{line}\n@bank_my DELETE FROM t;", "--keep-going")
    assert site.ids("my") == [1, 2]


def test_the_count_of_an_earlier_transaction_is_refused(site):
    assert "ROW_COUNT" in site.refusal(script("bank_my", "DELETE FROM t | SELECT ROW_COUNT()"))


def test_variables_outlast_a_failed_transaction(site):
    text = r"\begin | DO @a := 1 | CALL seven (@n) | SELECT nonsense | \rollback | SELECT @a, @inner"
    assert site.run(script("bank_my", text), "-k", "-t", "-q", status=2)[0] == "1\t8\n"


def test_a_session_has_any_number_of_variables(site):
    many = ", ".join(f"@v{number} = {number}" for number in range(1100))
    assert site.values(script("bank_my", f"SET {many} | SELECT @v5, @v1099")) == ["5\t1099"]


@pytest.mark.parametrize("text", ["EXECUTE missing", "PREPARE p AS SELECT | PREPARE p AS SELECT",
                                  "DO $$BEGIN DEALLOCATE ALL; END$$"])
def test_trouble_with_prepared_statements_keeps_the_session(site, text):
    text = script("bank_pg", f"SET search_path = trial | {text} | SHOW search_path")
    assert site.tool("txsql", "-C", site.endpoint, "-ktq", text=text)[1] == "trial\n"


def test_a_table_with_the_name_temp_is_not_temporary(site):
    assert site.values(script("bank_pg", "SELECT 1 AS n INTO \"temp\" | WITH w AS (SELECT) INSERT INTO temp SELECT 2"
                              " | SELECT sum(n) FROM temp")) == ["3"]


def test_a_temporary_table_can_be_made_again(site):
    once = r"\begin | CREATE TEMPORARY TABLE s (id INT) | INSERT INTO s VALUES (1) | SELECT id FROM s | \commit"
    once += " | DROP TEMPORARY TABLE s"
    assert site.values(script("bank_my", f"{once} | {once}")) == ["1", "1"]


def test_settings_hold_in_a_snapshot(site):
    assert site.values("@bank_pg SET a.b = 1; @bank_my SET @a = 2;\n\\snapshot\n@bank_pg SHOW a.b;"
                       "@bank_my SELECT @a;") == ["1", "2"]


def test_the_dialect_is_found_while_the_script_has_the_only_connection(site):
    assert site.values("\\begin\n@bank_my SELECT 1;\n@bank_my SELECT 2 # ;\n+ 1;\n\\commit") == ["1", "3"]


def test_another_script_has_none_of_the_settings(site):
    site.run("@bank_pg SET search_path = trial; @bank_pg SELECT 1; @bank_my SET @a = 1; @bank_my SELECT 1;")
    assert site.values("@bank_pg SELECT current_schema; @bank_my SELECT @a IS NULL;") == ["public", "1"]


def test_a_table_that_the_commit_drops_is_not_missed(site):
    site.run(script("bank_pg", r"\begin | CREATE TEMP TABLE t () ON COMMIT DROP | \commit | DELETE FROM t"))
    assert site.ids("public") == []


def test_a_temporary_table_hides_only_its_namesake(site):
    site.run(script("bank_pg", "CREATE TEMP TABLE notes () | SELECT wipe ()"))
    assert site.ids("public") == []


def test_each_command_gets_the_settings_of_the_one_before(site):
    assert site.values("", "-c", "@bank_my UPDATE t SET v = ''", "-c", "@bank_my SELECT @total") == ["3"]


@pytest.mark.parametrize("export", ["COPY t TO STDOUT", "SELECT * FROM t", "DELETE FROM t RETURNING *",
                                    r"\begin | COPY (DELETE FROM t RETURNING *) TO STDOUT | \commit"])
def test_a_failed_export_stops_the_script(site, export):
    with open("/dev/full", "wb") as full:
        done = subprocess.run([site.program("txsql"), "-C", site.endpoint, "-qk"], env=site.environment(), text=True,
                              input=script("bank_pg", f"{export} | DELETE FROM t"), stdout=full, stderr=subprocess.PIPE,
                              timeout=120, check=False)
    assert done.returncode >= 2 and "cannot write the output" in done.stderr and site.ids("public") == [1, 2]
