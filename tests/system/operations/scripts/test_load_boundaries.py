# SPDX-License-Identifier: Apache-2.0
"""A load commits nothing that the database's own client would not, although it is one transaction."""
import os
import signal
import subprocess

import pytest

from scripts import Site

pytestmark = pytest.mark.asan

POSTGRESQL = """
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (now int REFERENCES parent DEFERRABLE, later int REFERENCES parent INITIALLY DEFERRED);
GRANT ALL ON parent, child TO txagent;
CREATE FUNCTION visit_trial () RETURNS text LANGUAGE sql AS $$ SELECT set_config('search_path', 'trial', true) $$;
"""
MARIADB = """
CREATE SEQUENCE numbers;
GRANT ALL ON bank.numbers TO txagent@localhost;
CREATE PROCEDURE hide () CREATE TEMPORARY TABLE t (id INT);
"""


@pytest.fixture(scope="module")
def cluster():
    with Site() as site:
        yield site.start(POSTGRESQL, MARIADB)


@pytest.fixture
def site(cluster: Site) -> Site:
    cluster.fill(1, 2)
    return cluster


def load(site: Site, rm: str, text: str, status: int = 0) -> str:
    return site.run(text, f"-lbank_{rm}=-", status=status)[1]


@pytest.mark.parametrize("rm, text, reason", [
    ("pg", "BEGIN; DELETE FROM t;", "no COMMIT"), ("pg", "START TRANSACTION; DELETE FROM t;", "no COMMIT"),
    ("pg", "BEGIN; DELETE FROM t;\n\\c bank\nCOMMIT;", "no COMMIT"),
    ("my", "START TRANSACTION; DELETE FROM t;", "no COMMIT"), ("my", "SET autocommit = 0; DELETE FROM t;", "no COMMIT"),
    ("my", "SET @a = 0; SET autocommit = @a; DELETE FROM t; COMMIT; INSERT INTO t VALUES (3, '');", "no COMMIT"),
    ("my", "SET autocommit = OFF; SET @a = @@autocommit; SET autocommit = @a; DELETE FROM t;", "no COMMIT"),
    ("my", "BEGIN; DELETE FROM t; SET autocommit = 1; UNLOCK TABLES;", "no COMMIT"),
    ("my", "SET autocommit = 1 - 1; DELETE FROM t;", "autocommit"),
    ("my", "LOCK TABLES t WRITE; DELETE FROM t;", "UNLOCK TABLES"),
    ("pg", "SET LOCAL search_path = trial; DELETE FROM t;", "BEGIN"),
    ("pg", "BEGIN; COMMIT; SET LOCAL search_path = trial; DELETE FROM t;", "BEGIN"),
    ("pg", "SET CONSTRAINTS ALL DEFERRED; DELETE FROM t;", "BEGIN"),
    ("pg", "SELECT set_config('search_path', 'trial', 2 > 1); DELETE FROM t;", "search_path"),
    ("pg", "SELECT visit_trial (); DELETE FROM t;", "search_path"),
    ("pg", "SET search_path = public; BEGIN; SELECT visit_trial (); COMMIT; DELETE FROM t;", "search_path"),
    ("pg", "CREATE TEMP TABLE x (id int) ON COMMIT DELETE ROWS; DELETE FROM t;", "ON COMMIT"),
    ("pg", "DO $$BEGIN CREATE TEMP TABLE t (id int) ON COMMIT DROP; END$$; DELETE FROM t;", "ON COMMIT"),
    ("pg", "BEGIN; SET CONSTRAINTS ALL DEFERRED; COMMIT; INSERT INTO child VALUES (1); INSERT INTO parent VALUES (1);",
     "foreign key"),
    ("pg", "BEGIN; SET LOCAL search_path = trial; SAVEPOINT s; SET search_path = public; ROLLBACK TO s; COMMIT;"
     "DELETE FROM t;", "search_path")])
def test_refused(site: Site, rm: str, text: str, reason: str) -> None:
    assert reason in load(site, rm, text, status=2)
    assert site.ids("public") == site.ids("trial") == site.ids("my") == [1, 2]


@pytest.mark.parametrize("rm, text", [
    ("my", "SET autocommit = 0; DELETE FROM t; COMMIT; SET @a = 1; SELECT COUNT(*) FROM t;"),
    ("my", "SET autocommit = 0; DELETE FROM t; SET autocommit = 1;"),
    ("my", "SET autocommit = 0; LOCK TABLES t WRITE; DELETE FROM t; UNLOCK TABLES;"),
    ("my", "SET @a = @@autocommit, autocommit = 0; COMMIT; SET autocommit = @a; DELETE FROM t"),
    ("pg", "CREATE TEMP TABLE t (id int);\n\\c bank\nDELETE FROM t;"),
    ("pg", "SET search_path = trial; RESET ALL; DELETE FROM t;"),
    ("pg", "SET transaction_timeout = 0; DELETE FROM t;"),
    ("pg", "SELECT set_config('search_path', 'trial', true); DELETE FROM t;"),
    ("pg", "INSERT INTO t VALUES (3, set_config('search_path', 'trial', true)); DELETE FROM t;"),
    ("pg", "DO $$BEGIN SET LOCAL search_path = trial; END$$; DELETE FROM t;"),
    ("pg", "SET search_path = trial; DO $$BEGIN SET search_path = public; END$$; SELECT abs(1); DELETE FROM t;"),
    ("pg", "BEGIN; CREATE TEMP TABLE t (id int) ON COMMIT DROP; INSERT INTO t VALUES (1); COMMIT; DELETE FROM t;"),
    ("pg", "BEGIN; SET CONSTRAINTS ALL DEFERRED; COMMIT; DELETE FROM t;"
     "BEGIN; INSERT INTO child VALUES (NULL, 7); INSERT INTO parent VALUES (7); COMMIT;")])
def test_as_in_the_native_client(site: Site, rm: str, text: str) -> None:
    load(site, rm, text)
    assert (site.ids("my" if rm == "my" else "public"), site.ids("trial")) == ([], [1, 2])


@pytest.mark.parametrize("rm, text", [
    ("pg", "DO $$BEGIN CREATE TEMP TABLE t (id int); END$$;"), ("my", "CREATE TEMPORARY TABLE t (id INT);"),
    ("my", "CALL hide ();")])
def test_a_temporary_table_does_not_reach_the_next_file(site: Site, rm: str, text: str) -> None:
    first = site.write("first.sql", text)
    site.run("DELETE FROM t;", f"-lbank_{rm}={first}", f"-lbank_{rm}=-")
    assert site.ids("my" if rm == "my" else "public") == []


def dump(site: Site, rm: str, *options: str) -> str:
    command = [f"{site.postgres.bin}/pg_dump", "-a", "-t", "*.t", *options, site.postgres.conninfo()]
    if rm == "my":
        command = ["mariadb-dump", "--no-defaults", "-uroot", "-S", site.mariadb.socket, "-t", *options, "bank", "t"]
    return subprocess.check_output(command, text=True)


@pytest.mark.parametrize("rm, options, end", [
    ("pg", "", "\\.\n"), ("pg", "--inserts", "'old');\n"), ("my", "", "'old')"), ("my", "", "UNLOCK TABLES;\n"),
    ("my", "--compact", "'old')"), ("my", "--skip-comments --skip-add-locks --skip-extended-insert", "'old');\n"),
    ("my", "--compact --no-autocommit", "'old');\n")])
def test_a_dump_loads_only_whole(site: Site, rm: str, options: str, end: str) -> None:
    whole, table = dump(site, rm, *options.split()), "my" if rm == "my" else "public"
    site.fill()
    assert "cut off" in load(site, rm, whole[:whole.index(end) + len(end)], status=2)
    assert site.ids(table) == []
    load(site, rm, whole)
    assert site.ids(table) == [1, 2]


def test_a_whole_dump_does_not_hide_a_cut_one(site: Site) -> None:
    whole = dump(site, "pg")
    site.fill()
    assert "cut off" in load(site, "pg", whole[:whole.index("COPY")] + whole, status=2)


@pytest.mark.parametrize("rm, text, name", [
    ("pg", "SELECT pg_catalog.setval('public.t_id_seq', 2, true);", "public.t_id_seq"),
    ("pg", "SELECT setval('t_id_seq', 2);", "t_id_seq"), ("my", "DO SETVAL(`numbers`, 5000, 0);", "numbers"),
    ("pg", "DO $$BEGIN PERFORM setval('t_id_seq', 2); END$$;", "t_id_seq")])
def test_a_failed_load_names_the_sequences_that_it_has_set(site: Site, rm: str, text: str, name: str) -> None:
    errors = load(site, rm, f"{text} INSERT INTO t VALUES (1, '');", status=2)
    assert "nothing was loaded" not in errors and name in errors.partition("sequences")[2]


def test_the_advice_for_a_sequence_that_may_not_be_set(site: Site) -> None:
    site.postgres.psql("-c", "CREATE SEQUENCE used; GRANT USAGE ON used TO txagent")
    assert "GRANT UPDATE ON SEQUENCE" in load(site, "pg", "SELECT pg_catalog.setval('public.used', 2, true);", status=2)


@pytest.mark.parametrize("text", ["DELETE FROM t;\n", "DELETE FROM t; COPY t FROM stdin;\n7\tx\n"])
def test_an_interrupt_while_the_input_is_idle(site: Site, text: str) -> None:
    with subprocess.Popen([site.program("txsql"), "-C", site.endpoint, "-tlbank_pg=-"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=site.environment(), text=True) as child:
        os.write(child.stdin.fileno(), text.replace(";", " RETURNING id;", 1).encode())
        assert child.stdout.readline() == "1\n"
        child.send_signal(signal.SIGINT)
        assert child.wait(60) == 2 and "canceled" in child.stderr.read()
    assert site.ids("public") == [1, 2]
