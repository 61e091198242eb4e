# SPDX-License-Identifier: Apache-2.0
"""The setup grants only the tables that are named, and a denied statement tells the GRANT that it lacks."""
import json
import random
import re
import subprocess
from pathlib import Path
from urllib.parse import quote

import psycopg
import pymysql
import pytest
import txcoord

from databases import setup_command
from owned import KINDS, Owned

PIECES = ['"', "'", "`", "\\", ";", " ", ",", ".", "%", "_", "$$", "${X}", "--", "#", ":", "Я", "A", "1", "\x1b", "\n"]


class Site(Owned):
    def connect(self, kind: str, database: str = "bank"):
        if kind == "pg":
            return psycopg.connect(host=self.postgres.folder, user="postgres", dbname=database, autocommit=True)
        return pymysql.connect(unix_socket=self.mariadb.socket, user="root", database=database, autocommit=True)

    def run(self, kind: str, *statements: str, database: str = "bank") -> list:
        """Runs statements as the administrator.  Returns the rows of the last one."""
        with self.connect(kind, database) as connection, connection.cursor() as cursor:
            for sql in statements:
                cursor.execute(sql)
            return list(cursor.fetchall()) if cursor.description else []

    def granted(self, kind: str, account: str, database: str = "bank") -> set[str]:
        rows = self.run(kind, "SELECT grantee, table_name, table_schema FROM information_schema.table_privileges",
                        database=database)
        return {table for grantee, table, schema in rows if grantee in (account, f"'{account}'@'localhost'")
                and (kind == "pg" or schema == database) and not f"{schema} {table}".count("txcoord")}

    def manage(self, *arguments: str) -> subprocess.CompletedProcess:
        return subprocess.run([self.program("txctl"), *arguments, setup_command("")[2]], env=self.environment(),
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False)


@pytest.fixture(scope="module")
def site():
    with Site() as site:
        yield site.start_servers().adopt()


@pytest.fixture(scope="module")
def client(site):
    with txcoord.Client(site.endpoint) as client:
        yield client


def identifier(kind: str, name: str) -> str:
    mark = '"' if kind == "pg" else "`"
    return mark + name.replace(mark, 2 * mark) + mark


def hostile(rng: random.Random, pieces: list[str] = PIECES) -> str:
    return "x" + "".join(rng.choices(pieces, k=5)) + "x"


def listed(name: str) -> str:
    return quote(name, safe="").replace(".", "%2E")


# --- the setup --------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("kind", KINDS)
def test_init_and_apply_grant_each_named_table_once(site, kind):
    site.run(kind, "CREATE DATABASE firm")
    site.run(kind, *(f"CREATE TABLE {name} (n int)" for name in ("orders", "stock", "salaries")), database="firm")
    directory = Path(site.path(f"firm_{kind}"))
    done = site.manage("init", str(directory), "--replicas=127.0.0.1", "--work=firm",
                       f"firm={site.server(kind).url(database='firm')}")
    assert done.returncode == 0 and site.granted(kind, "firm", "firm") == set(), done.stdout
    description = (directory / "cluster.cfg").read_text()

    def name(tables: str) -> None:
        (directory / "cluster.cfg").write_text(description.replace("work = firm", f"work = firm\n        {tables}"))

    def apply(tables: str) -> str:
        name(tables)
        return site.manage("apply", str(directory), "--timeout=1ms").stdout

    assert "cannot grant Stock" in apply("grant_tables = orders, Stock")
    assert site.granted(kind, "firm", "firm") == set()
    apply("grant_tables = orders")
    assert site.granted(kind, "firm", "firm") == {"orders"}

    site.run(kind, f"REVOKE ALL ON orders FROM {'firm' if kind == 'pg' else 'firm@localhost'}", database="firm")
    apply("grant_tables = orders, stock")
    assert site.granted(kind, "firm", "firm") == {"stock"}, "the administrator's REVOKE stays"
    apply("grant_tables = 1")
    assert site.granted(kind, "firm", "firm") == {"stock"}, "1 counts only at the first setup, and nothing is revoked"

    site.manage("apply", str(directory), "--verified", json.loads((directory / "state.json").read_text())["keyring"])
    name("grant_tables = salaries")
    said = site.manage("plan", str(directory), "--timeout=1ms").stdout
    assert "will grant these tables" in said and "Nothing is left" not in said and f"txctl apply {directory}" in said


@pytest.mark.parametrize("kind", KINDS)
def test_all_tables_are_no_views_and_no_children(site, kind):
    site.run(kind, "CREATE DATABASE whole")
    child = ["CREATE TABLE child () INHERITS (plain)"] if kind == "pg" else []
    site.run(kind, "CREATE TABLE plain (n int)", "CREATE VIEW overview AS SELECT * FROM plain", *child,
             database="whole")
    done = site.manage("init", site.path(f"whole_{kind}"), "--replicas=127.0.0.1", "--work=whole", "--grant=whole:1",
                       f"whole={site.server(kind).url(database='whole')}")
    assert done.returncode == 0 and site.granted(kind, "whole", "whole") == {"plain"}, done.stdout


def test_a_named_table_comes_with_its_schema_and_its_sequences(site, client):
    site.run("pg", "CREATE SCHEMA sales", "CREATE SEQUENCE tickets", "CREATE SEQUENCE unrelated",
             "CREATE TABLE sales.orders (id serial, ticket int DEFAULT nextval('tickets'))")
    site.setup("pg", "--grant=sales.orders")
    assert denial(client, "pg", "INSERT INTO sales.orders DEFAULT VALUES") is None
    assert denial(client, "pg", "SELECT nextval('unrelated')")


@pytest.mark.parametrize("kind, name", [("pg", "txcoord.branch"), ("pg", "pg_catalog.pg_authid"), ("pg", "a.b.c"),
                                        ("my", "txcoord_branch"), ("my", "mysql.user"), ("my", "a%")])
def test_only_tables_of_the_application_can_be_named(site, kind, name):
    assert "grant" in site.setup(kind, f"--grant={name}", status=1).stderr


@pytest.mark.parametrize("kind", KINDS)
def test_hostile_names_of_databases_tables_and_accounts_stay_names(site, kind):
    rng = random.Random(107)
    printable = [piece for piece in PIECES if piece.isprintable()]
    for quotes in "\"'":  # A configuration file cannot hold both kinds in one value.
        pieces = [piece for piece in printable if piece != quotes]
        database, account = (hostile(rng, pieces) + "`\\" + "\"'".replace(quotes, "") for _ in range(2))
        tables = {hostile(rng) for _ in range(8)}
        site.run(kind, f"CREATE DATABASE {identifier(kind, database)}")
        site.run(kind, *(f"CREATE TABLE {identifier(kind, name)} (n int)" for name in (*tables, "other")),
                 database=database)
        said = site.setup(kind, f"--work={account}", "--grant=" + ",".join(map(listed, tables)),
                          database=quote(database, safe="")).stderr
        assert site.granted(kind, account, database) == tables
        assert "\x1b" not in said and said.count("\nRunning: ") == len(tables)


# --- the advice -------------------------------------------------------------------------------------------------------


def denial(client, kind: str, sql: str) -> str | None:
    try:
        with client.begin() as tx:
            tx.execute(f"bank_{kind}", sql)
    except txcoord.Error as error:
        return str(error)
    return None


def follow_advice(site, client, kind: str, sql: str) -> list[str]:
    """Pastes each GRANT, until the statement succeeds.  Returns what was granted."""
    granted = []
    while (text := denial(client, kind, sql)) and len(granted) < 4:
        grant = re.search(r"can run: (GRANT (.*) TO .*;)", text)
        assert grant, text
        site.run(kind, grant[1])
        granted.append(grant[2].replace('"', "").replace("`", ""))
    return granted


@pytest.mark.parametrize("kind, sql, privileges", [
    *((kind, sql, privileges) for kind in KINDS for sql, privileges in [
        ("SELECT n FROM T", "SELECT"), ("INSERT INTO T VALUES (1)", "INSERT"), ("DELETE FROM T", "DELETE"),
        ("UPDATE T SET n = 1", "UPDATE"), ("UPDATE T SET n = n + 1", "SELECT, UPDATE"),
        ("DELETE FROM T WHERE n = 1", "SELECT, DELETE"),
        ("INSERT INTO T SELECT id FROM acct WHERE id = 1", "INSERT"),
        ("UPDATE acct SET bal = 0 WHERE id IN (SELECT n FROM T)", "SELECT"),
        ("SELECT 1 FROM acct, T", "SELECT")]),
    ("pg", "SELECT n FROM T FOR UPDATE", "SELECT, UPDATE"),
    ("pg", "INSERT INTO T VALUES (1) ON CONFLICT (n) DO UPDATE SET n = 2", "SELECT, INSERT, UPDATE"),
    ("my", "INSERT INTO T VALUES (1) ON DUPLICATE KEY UPDATE n = 2", "SELECT, INSERT, UPDATE"),
    ("my", "REPLACE INTO T VALUES (1)", "INSERT, DELETE")])
def test_one_grant_has_just_the_privileges_that_a_statement_needs(site, client, kind, sql, privileges):
    table = f"t{random.Random(sql).getrandbits(32)}"
    site.run(kind, f"CREATE TABLE {table} (n int PRIMARY KEY)")
    assert follow_advice(site, client, kind, re.sub(r"\bT\b", table, sql)) == \
        [f"{privileges} ON {'public' if kind == 'pg' else 'bank'}.{table}"]


def test_the_advice_names_the_right_one_of_two_namesakes(site, client):
    site.run("pg", "CREATE SCHEMA hr", "CREATE TABLE hr.staff (id serial)", "CREATE TABLE staff (id int)")
    assert follow_advice(site, client, "pg", "INSERT INTO hr.staff DEFAULT VALUES") == \
        ["USAGE ON SCHEMA hr", "INSERT ON hr.staff", "USAGE ON SEQUENCE hr.staff_id_seq"]
    assert follow_advice(site, client, "pg", "TABLE Staff") == ["SELECT ON public.staff"]


def test_the_advice_covers_routines_and_triggers(site, client):
    site.run("pg", "CREATE FUNCTION fee (int) RETURNS int RETURN 1", "REVOKE ALL ON FUNCTION fee FROM PUBLIC",
             "CREATE TABLE audit (n int)",
             "CREATE FUNCTION note () RETURNS void LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (1); END'")
    assert follow_advice(site, client, "pg", "SELECT fee(1)") == ["EXECUTE ON FUNCTION public.fee(integer)"]
    assert follow_advice(site, client, "pg", "SELECT note()") == ["INSERT ON public.audit"]
    site.run("my", "CREATE FUNCTION fee () RETURNS int RETURN 1", "CREATE PROCEDURE book () DO 1")
    assert follow_advice(site, client, "my", "SELECT fee()") == ["EXECUTE ON FUNCTION bank.fee"]
    assert follow_advice(site, client, "my", "CALL book()") == ["EXECUTE ON PROCEDURE bank.book"]


@pytest.mark.parametrize("name, sql", [("first", "SELECT NEXTVAL(first)"), ("second", "SELECT NEXT VALUE FOR second")])
def test_the_advice_covers_the_sequences_of_mariadb(site, client, name, sql):
    site.run("my", f"CREATE SEQUENCE {name}")
    assert follow_advice(site, client, "my", sql) == [f"SELECT, INSERT ON bank.{name}"]


@pytest.mark.parametrize("kind", KINDS)
def test_the_advice_for_a_hostile_name_works_or_is_absent(site, client, kind):
    rng = random.Random(107)
    for name in (hostile(rng) for _ in range(25)):
        site.run(kind, f"CREATE TABLE {identifier(kind, name)} (n int)")
        sql = f"SELECT n FROM {identifier(kind, name)}"
        if name.isprintable():
            assert len(follow_advice(site, client, kind, sql)) == 1 and name in site.granted(kind, "txagent")
        else:
            assert "GRANT" not in denial(client, kind, sql)


@pytest.mark.parametrize("kind, sql", [
    ("pg", "TABLE pg_authid"), ("pg", "TABLE txcoord.secret"), ("my", "SELECT * FROM mysql.user"),
    ("pg", "DO $$ BEGIN RAISE 'permission denied for table payroll' USING errcode = '42501'; END $$"),
    ("pg", "TABLE lent")])
def test_there_is_no_grant_for_what_the_agent_must_not_get(site, client, kind, sql):
    site.run("pg", "CREATE TABLE IF NOT EXISTS payroll (n int)", "CREATE OR REPLACE VIEW lent AS TABLE payroll",
             "ALTER VIEW lent OWNER TO owner", "GRANT SELECT ON lent TO txagent")
    text = denial(client, kind, sql)
    assert "denied" in text and "GRANT" not in text
