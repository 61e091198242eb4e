# SPDX-License-Identifier: Apache-2.0
"""The life of txsql's session: its connection is its own, ends with it, and is never replaced unseen."""
import contextlib
import resource
import subprocess
from collections.abc import Iterator
from unittest.mock import patch

import pexpect
import pytest

from cluster import poll
from paths import COMMIT_OF_0_7
from releases import build_of
from scripts import Site

pytestmark = pytest.mark.asan

POSTGRESQL = """CREATE FUNCTION become (tenant text) RETURNS text LANGUAGE sql
    AS $$ SELECT set_config('app.tenant', tenant, false) $$;
CREATE FUNCTION leave () RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN SET search_path = trial; RETURN NULL; END $$;
CREATE TABLE door (id int);
GRANT ALL ON door TO txagent;
CREATE TRIGGER leave AFTER INSERT ON door EXECUTE FUNCTION leave ();"""
MARIADB = "CREATE TABLE fresh (id INT PRIMARY KEY);"
SESSION_ID = {"pg": "pg_backend_pid()", "my": "CONNECTION_ID()"}


@pytest.fixture(scope="module")
def cluster() -> Iterator[Site]:
    with Site() as site:
        yield site.start(POSTGRESQL, MARIADB)


@pytest.fixture
def site(cluster: Site) -> Site:
    cluster.fill(1, 2)
    return cluster


class Script:
    """A txsql that gets its statements one by one."""

    def __init__(self, site: Site) -> None:
        self.child = subprocess.Popen([site.program("txsql"), "-C", site.endpoint, "-kqt"], env=site.environment(),
                                      text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def ask(self, text: str) -> str:
        """Runs a text that prints one line."""
        self.child.stdin.write(f"{text}\n")
        self.child.stdin.flush()
        return self.child.stdout.readline().strip()

    def finish(self, text: str) -> tuple[str, str]:
        return self.child.communicate(text, timeout=120)


@contextlib.contextmanager
def script_at(site: Site) -> Iterator[Script]:
    script = Script(site)
    with script.child:
        try:
            yield script
        finally:
            script.child.kill()


def await_end(site: Site, kind: str, number: str) -> None:
    if kind == "pg":
        poll(lambda: not site.postgres.rows(f"SELECT 1 FROM pg_stat_activity WHERE pid = {number}"), 60, "its end")
    else:
        poll(lambda: not site.mariadb.rows(f"SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = {number}"), 60,
             "its end")


@pytest.mark.parametrize("kind", ["pg", "my"])
@pytest.mark.parametrize("end", ["exit", "kill", "disconnect"])
def test_the_connection_is_closed_at_the_end(site: Site, kind: str, end: str) -> None:
    ask = f"@bank_{kind} SELECT {SESSION_ID[kind]};"
    with script_at(site) as script:
        number = script.ask(ask)
        assert site.values(ask) != [number] and script.ask(ask) == number
        if end == "exit":
            script.finish("")
        elif end == "kill":
            script.child.kill()
        else:
            assert script.ask(f"\\disconnect bank_{kind}\n{ask}") != number
        await_end(site, kind, number)


@pytest.mark.parametrize("kind", ["pg", "my"])
@pytest.mark.parametrize("loss", ["connection", "agent"])
def test_a_lost_session_stops_the_script(site: Site, kind: str, loss: str) -> None:
    with script_at(site) as script:
        number = script.ask(f"@bank_{kind} SELECT {SESSION_ID[kind]};")
        if loss == "agent":
            site.restart("agent_both")
            site.wait_ready()
        elif kind == "pg":
            site.postgres.psql("-c", f"SELECT pg_terminate_backend({number})")
        else:
            site.mariadb.sql(f"KILL {number}")
        await_end(site, kind, number)
        _, errors = script.finish(f"@bank_{kind} DELETE FROM t;\n" * 3)
    assert "the session is lost" in errors and "ends here" in errors
    assert site.ids("public") == site.ids("my") == [1, 2]


@pytest.mark.slow
def test_a_standby_agent_does_not_continue_the_session() -> None:
    with Site() as site, script_at(site.start()) as script:
        script.ask("@bank_pg SET search_path = trial; @bank_pg SELECT 1;")
        site.fill(1, 2)
        site.start_agent("pg")
        site.processes["agent_both"].kill()
        poll(lambda: site.rms()["bank_pg"]["agent"] == "agent_pg" and site.rms()["bank_pg"]["up"], 60, "the takeover")
        assert "the session is lost" in script.finish("@bank_pg DELETE FROM t;\n" * 2)[1]
        assert site.ids("public") == site.ids("trial") == [1, 2]


def test_a_terminal_goes_on_in_a_new_session(site: Site) -> None:
    variables = site.environment() | {"HOME": site.folder, "TERM": "dumb"}
    with pexpect.spawn(site.program("txsql"), ["-C", site.endpoint], env=variables, encoding="utf-8") as shell:
        for line, answer in [("SET search_path = trial", "SET\r\n"),
                             ("SELECT pg_terminate_backend(pg_backend_pid())", "error"),
                             ("SELECT 1", "the session is lost"), ("SELECT current_schema", "public")]:
            shell.expect_exact("txsql> ")
            shell.sendline(f"@bank_pg {line};")
            shell.expect_exact(answer)


@pytest.mark.slow
def test_only_a_script_that_does_nothing_loses_its_sessions() -> None:
    with Site(agent="    session_idle = 3s") as site:
        site.start().fill(1, 2)
        assert site.values("@bank_my SET @a = 7; @bank_pg SELECT 1 FROM pg_sleep(5); @bank_my SELECT @a;") == ["1", "7"]
        for kind, session_id in SESSION_ID.items():
            with script_at(site) as script:
                await_end(site, kind, script.ask(f"@bank_{kind} SELECT {session_id};"))
                assert "the session is lost" in script.finish(f"@bank_{kind} DELETE FROM t;\n" * 2)[1]
        assert site.ids("public") == site.ids("my") == [1, 2]


@pytest.mark.parametrize("mode", ["", "3pc", "serializable"])
@pytest.mark.parametrize("writers", ["pg my", "pg", "my", ""])
def test_each_way_to_commit_keeps_the_settings(site: Site, mode: str, writers: str) -> None:
    writes = "".join(f"@bank_{kind} DELETE FROM t WHERE id = 1;" for kind in writers.split())
    both = "@bank_pg SELECT current_schema, count(*) FROM t; @bank_my SELECT @a, @@lock_wait_timeout;"
    text = (f"\\begin {mode}\n@bank_pg SET search_path = trial; @bank_my SET @a = 7, lock_wait_timeout = 9; {writes}\n"
            f"\\commit\n{both}")
    assert site.values(text) == [f"trial\t{2 - ('pg' in writers)}", "7\t9"]


@pytest.mark.parametrize("end, schema", [("commit", "trial"), ("rollback", "public")])
def test_a_setting_in_a_snapshot(site: Site, end: str, schema: str) -> None:
    assert site.values(f"\\snapshot\n@bank_pg SET search_path = trial; @bank_my SELECT @a := 1;\n\\{end}\n"
                       "@bank_pg SELECT current_schema; @bank_my SELECT @a;") == ["1", schema, "1"]


def after_a_late_rollback(site: Site, before: str, inside: str, name: str = "app.tenant") -> tuple[str, str]:
    """PostgreSQL has prepared the transaction by the time that MariaDB turns out to have lost its branch."""
    with script_at(site) as script:
        number = script.ask(f"{before}\\begin\n{inside}@bank_pg DELETE FROM public.t; @bank_my DELETE FROM t;"
                            "@bank_my SELECT CONNECTION_ID();")
        site.mariadb.sql(f"KILL {number}")
        out, errors = script.finish(f"\\commit\n@bank_pg SELECT current_schema, current_setting('{name}', true);")
    assert "rolled back" in errors and site.ids("public") == [1, 2]
    return out, errors


@pytest.mark.parametrize("before, inside, after", [
    ("", "", "public\t\\N"), ("", "SET search_path = trial", "public\t\\N"),
    ("SET search_path = trial | SET app.tenant = a | DELETE FROM door", "RESET ALL", "trial\ta"),
    ("SET app.tenant = a", "DELETE FROM door | SET app.tenant = b | SET search_path = trial", "public\ta"),
    ("DO $$BEGIN PERFORM become ('a'); END$$", "DO $$BEGIN PERFORM become ('b'); END$$", "public\ta"),
    ("", "INSERT INTO door VALUES (1)", "public\t\\N"),
    ("INSERT INTO door VALUES (1)", "RESET search_path", "trial\t\\N")])
def test_a_rollback_after_the_prepare_undoes_the_settings(site: Site, before: str, inside: str, after: str) -> None:
    before, inside = ("".join(f"@bank_pg {sql};\n" for sql in text.split(" | ") if sql) for text in (before, inside))
    assert after_a_late_rollback(site, before.replace("FROM door", "FROM public.door"), inside)[0] == f"{after}\n"


@pytest.mark.parametrize("spelling, name", [
    ('"app"."zone"', "app.zone"), ("SESSION /* where */ app . zone", "app.zone"), ("app.zone$1", "app.zone$1")])
def test_a_custom_setting_is_undone_in_each_spelling(site: Site, spelling: str, name: str) -> None:
    """No routine names this setting."""
    before, inside = (f"@bank_pg SET {spelling} = {value};\n" for value in "ab")
    assert after_a_late_rollback(site, before, inside, name)[0] == "public\ta\n"


def test_a_setting_that_cannot_be_undone_loses_the_session(site: Site) -> None:
    out, errors = after_a_late_rollback(site, "@bank_pg DELETE FROM door;\n", "@bank_pg INSERT INTO door VALUES (1);")
    assert out == "" and "the session is lost" in errors


@pytest.mark.parametrize("inside", ["SELECT set_any('my.tenant', 'b')", "SELECT set_config('my.' || 'a', 'b', false)",
                                    "SELECT set_config(lower('MY.A'), 'b', false)"])
def test_a_setting_with_a_computed_name_loses_the_session(site: Site, inside: str) -> None:
    if "set_any" in inside:
        site.postgres.psql("-c", "CREATE FUNCTION set_any(n text, v text) RETURNS text LANGUAGE sql"
                                 " AS 'SELECT set_config(n, v, false)'")
    try:
        _, errors = after_a_late_rollback(site, "", f"@bank_pg DO $$BEGIN PERFORM ({inside}); END$$;\n")
    finally:
        site.postgres.psql("-c", "DROP FUNCTION IF EXISTS set_any")
    assert "the session is lost" in errors


def test_a_bulk_load_cannot_undo_a_later_transaction_unseen(site: Site) -> None:
    text = ("@bank_my SET unique_checks = 0, foreign_key_checks = 0;\n\\begin\n@bank_pg DELETE FROM t;"
            "@bank_my DELETE FROM t; @bank_my INSERT IGNORE INTO fresh VALUES (1), (1);\n\\commit")
    site.tool("txsql", "-C", site.endpoint, text=text)
    assert site.ids("public") == site.ids("my")


def test_a_temporary_table_of_postgresql_cannot_be_prepared(site: Site) -> None:
    text = "@bank_pg CREATE TEMP TABLE s ();\n\\begin\n@bank_pg INSERT INTO s SELECT; @bank_my DELETE FROM t;\n\\commit"
    assert "one database" in site.refusal(text, status=3) and site.ids("my") == [1, 2]


def test_large_statements_and_rows_keep_the_session(site: Site) -> None:
    large = "x" * 3_000_000
    text = "".join(f"@bank_{kind} SELECT {SESSION_ID[kind]}; @bank_{kind} SELECT '{large}';"
                   f"@bank_{kind} SELECT {SESSION_ID[kind]};\n" for kind in SESSION_ID)
    lines = site.values(text)
    assert lines[0] == lines[2] and lines[3] == lines[5] and lines[1] == lines[4] == large


def test_the_questions_of_txsql_are_not_counted(site: Site) -> None:
    def counts() -> tuple[int, int]:
        counters = site.ask_agent("both", "status")["counters"]
        return counters["one_phase_commits"], counters["rollbacks"]

    commits, rollbacks = counts()
    site.run("\\begin\n@bank_pg DELETE FROM t /* all */; @bank_my DELETE FROM t # all\n;\n\\commit")
    assert counts() == (commits, rollbacks)


@pytest.mark.environment("releases")
def test_with_an_agent_of_0_7(site: Site) -> None:
    with script_at(site) as script:
        script.ask("@bank_pg SELECT 1;")
        with patch.object(site, "build", build_of(COMMIT_OF_0_7)):
            site.restart("agent_both")
        site.wait_ready()
        assert "the session is lost" in script.finish("@bank_pg DELETE FROM t;")[1]

    assert "upgrade the agent" in site.refusal("@bank_pg SET search_path = trial; @bank_pg DELETE FROM t;", "-k")
    assert site.ids("public") == [1, 2]
    site.run("\\begin\n@bank_pg DELETE FROM t; @bank_my DELETE FROM t # all\n;\n\\commit\n"
             "\\disconnect\n@bank_pg TABLE t")
    site.run("SET search_path = trial; DELETE FROM t;", "-lbank_pg=-")
    assert site.ids("public") == site.ids("trial") == site.ids("my") == []
    site.restart("agent_both")
    site.wait_ready()


# --- input past the limits


def fed(site: Site, start: str, repeated: str, times: int, *options: str) -> subprocess.CompletedProcess[str]:
    """Gives txsql a large input, under a cap on its memory.  Sanitizers need far more address space."""
    with open(site.path("large.sql"), "w", encoding="utf-8") as file:
        file.write(start + repeated * times)

    def cap() -> None:
        if "asan" not in site.build:
            resource.setrlimit(resource.RLIMIT_DATA, (150 << 20, 150 << 20))

    return subprocess.run([site.program("txsql"), "-C", site.endpoint, *options], capture_output=True, text=True,
                          env=site.environment(), cwd=site.folder, preexec_fn=cap, timeout=120, check=False)


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
@pytest.mark.parametrize("is_load", [False, True])
@pytest.mark.parametrize("start, repeated, reason", [
    ("SELECT 'stray\n", "x" * 999 + "\n", "quote in line 2"), ("SELECT ", "x" * 1000, "the line has more"),
    ("SELECT\n", "1, " * 333 + "\n", "the statement has more")], ids=["quote", "line", "statement"])
def test_input_past_the_limit(site: Site, rm: str, is_load: bool, start: str, repeated: str, reason: str) -> None:
    done = fed(site, "\n" + start if is_load else f"\n@{rm} {start}", repeated, 17_000,
               f"-l{rm}=large.sql" if is_load else "-flarge.sql")
    assert done.returncode == 2 and done.stderr.startswith("large.sql:2: error: ") and reason in done.stderr


def test_a_row_of_a_copy_has_no_limit(site: Site) -> None:
    row = "x" * 17_000_000
    assert fed(site, "COPY t FROM stdin;\r\n3\t", f"{row}\r\n4\ty\r\n\\.\r\n", 1, "-lbank_pg=large.sql").returncode == 0
    assert site.postgres.psql("-c", "SELECT sum(length(v)) FROM t WHERE id > 2") == "17000001"
