# SPDX-License-Identifier: Apache-2.0
"""txsql reads a script as the client of each statement's database would, and says where it has failed."""
import pexpect
import pytest

from scripts import Site

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def cluster():
    with Site() as site:
        yield site.start()


@pytest.fixture
def site(cluster):
    cluster.fill(1, 2)
    return cluster


# --- where a statement ends


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("comment", ["# WHERE id = 2;", "-- WHERE id = 2;", "/* /* ; */", "# it's", "/*!999999 2 */"])
def test_a_comment_does_not_end_a_delete(site, comment, end):
    site.run(end.join(["@bank_my DELETE FROM t", comment, "WHERE id = 1;"]))
    assert site.ids("my") == [2]


@pytest.mark.parametrize("statement, value", [
    (r"@bank_my SELECT 'O\'Neil; Jr'", "O'Neil; Jr"), (r'@bank_my SELECT "a\";"', 'a";'),
    ("@bank_my SELECT 1--1", "2"), ("@bank_my SELECT 1 AS $a$", "1"), ("@bank_my SELECT 1 /*!40101 + 1 */", "2"),
    ("@bank_my SELECT 1 /*!80000 + 1 */ /*M!100100 + 2 */", "3"),
    (r"@bank_pg SELECT E'O\'Neil; Jr'", "O'Neil; Jr"), (r"@bank_pg SELECT length('\')", "1"),
    ("@bank_pg SELECT 5 # 1", "4"), ("@bank_pg SELECT 1 /* /* ; */ ; */ --;\n", "1"),
    (r"@bank_pg SELECT U&'\0061;'", "a;"), ("@bank_pg SELECT $a$;$$'$a$", ";$$'")])
def test_each_database_has_its_own_rules(site, statement, value):
    assert site.values(f"{statement}; @bank_pg SELECT 'next';") == [value, "next"]


def test_bodies_of_routines_and_rules(site):
    assert site.values("""@bank_pg CREATE FUNCTION two () RETURNS int LANGUAGE sql
        BEGIN ATOMIC SELECT 1; SELECT CASE WHEN true THEN 2 END; END;
        @bank_pg CREATE TABLE ruled (id int);
        @bank_pg CREATE RULE both_ways AS ON INSERT TO ruled DO INSTEAD (DELETE FROM t; INSERT INTO t VALUES (two ()));
        @bank_pg INSERT INTO ruled VALUES (1);
        @bank_pg SELECT id FROM t;""") == ["2"]


@pytest.mark.parametrize("prefix", ["", "@bank_my "])
def test_a_delimiter_holds_for_mariadb(site, prefix):
    assert site.values(f"{prefix}DELIMITER //\n@bank_my SELECT 1// @bank_pg SELECT 2; @bank_my SELECT '//'//\n"
                       "delimiter ;\n@bank_my SELECT 3;") == ["1", "2", "//", "3"]


def test_other_ends_of_a_statement(site):
    assert site.values("@bank_my SELECT 1\\G @bank_my SELECT 0\\c @bank_my SELECT 2\\g\n@bank_pg SELECT 3 \\g\n"
                       "# a comment; it's none of PostgreSQL\n@bank_pg SELECT 4") == ["1", "2", "3", "4"]


def test_the_modes_of_mariadb_change_its_quotes(site):
    assert site.values(r"""@bank_my SET sql_mode = 'ANSI_QUOTES'; @bank_my SELECT 'a\'' AS "\";
        @bank_my SET @old = @@sql_mode, sql_mode = CONCAT('NO_BACKSLASH', '_ESCAPES'); @bank_my SELECT LENGTH('\');
        @bank_my SET sql_mode = @old; @bank_my SELECT ';\'';""") == ["a'", "1", ";'"]


@pytest.mark.parametrize("rm, table", [("bank_pg", "public"), ("bank_my", "my")])
@pytest.mark.parametrize("rest, reason", [
    ("\n\\commit\n", "semicolon"), ("\n\\guard\n", "semicolon"), (" /* WHERE id = 1;", "comment that begins in line 2"),
    ("\nWHERE v = 'x;\n\n", "quote that begins in line 3"), ("\n\0WHERE id = 1;", "NUL byte")])
def test_a_statement_without_its_end_does_not_run(site, rm, table, rest, reason):
    assert reason in site.refusal(f"\n@{rm} DELETE FROM t{rest}", "-k")
    assert site.ids(table) == [1, 2]


# --- files as users save them


@pytest.mark.parametrize("mark", ["", "\ufeff"])
@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_line_ends_and_marks(site, mark, end):
    lines = ["-- a comment", "", "\\begin\t10s", "@bank_pg\tCOPY t FROM stdin;", "3\tx", "\\.", "@bank_my",
             "DELETE FROM t -- all", ";", "\\commit", "@bank_pg SELECT nonsense"]
    assert site.refusal(mark + end.join(lines)).startswith("<stdin>:11: error: ")
    assert (site.ids("public"), site.ids("my")) == ([1, 2, 3], [])


def test_a_stray_cr_in_a_comment_of_mariadb_is_refused(site):
    assert "CR" in site.refusal("\n@bank_my DELETE FROM t # only one\rWHERE id = 1\n;")
    assert site.ids("my") == [1, 2]


def test_an_error_names_its_file_and_line(site):
    site.write("long.sql", "-- nothing\n" * 135 + "@bank_pg SELECT 1; /*\n*/ @bank_my SELECT\nnonsense;\n")
    assert site.refusal("", "-f", "long.sql").startswith("long.sql:137: error: @bank_my: Unknown column")
    assert site.refusal("\n\\nonsense").startswith("<stdin>:2: error: unknown command")


def test_many_lines_of_comments(site):
    """A search that began again with each line would take hours."""
    assert site.values("-- a comment\n" * 2000000 + "@bank_pg SELECT 1;") == ["1"]


def test_endless_input_is_refused(site):
    assert "NUL byte" in site.refusal("", "-f", "/dev/zero")


# --- COPY


def test_copy_takes_its_data_from_the_script(site):
    out, _ = site.run("@bank_pg COPY t FROM stdin; @bank_pg SELECT count(*) FROM t;\n3\t-- it's; \\\\.\n4\t\\N\n\\.\n"
                      "@bank_pg COPY t FROM STDIN (FORMAT csv);\n5,\"a\nb\"\n")
    assert out.startswith("COPY 2\n") and " 4\n" in out and out.endswith("COPY 1\n")
    assert site.postgres.psql("-c", "SELECT v FROM t WHERE id > 2 ORDER BY id") == "-- it's; \\.\n\na\nb"


def test_copy_in_a_command_takes_standard_input(site):
    site.run("3\tx\n\\.\n4\ty", "-c", "@bank_pg COPY t FROM stdin", "-c", "@bank_pg COPY t FROM stdin",
             "-c", "@bank_pg COPY t FROM stdin;\n5\tz\n\\.")
    assert site.ids("public") == [1, 2, 3, 4, 5]


@pytest.mark.parametrize("options", ["", "(FORMAT csv, HEADER)", "(FORMAT binary)"])
def test_copy_prints_its_bytes(site, options):
    copy = rf"COPY (SELECT n, E'ä\t\\\n\x01', NULL FROM generate_series(1, 30000) n) TO STDOUT {options}"
    site.postgres.psql("-o", site.path("copied"), "-c", copy)
    with open(site.path("copied"), "rb") as file:
        assert site.run(f"@bank_pg {copy};")[0].encode(errors="surrogateescape") == file.read()


@pytest.mark.parametrize("table, line", [("t", 3), ("missing", 1)])
def test_the_data_of_a_failed_copy_never_runs(site, table, line):
    errors = site.refusal(f"@bank_pg COPY {table} FROM stdin;\n3\tx\nbad\t;\n@bank_my DELETE FROM t;\n\\.\n"
                          "@bank_pg DELETE FROM t WHERE id = 1;", "-k")
    assert errors.startswith(f"<stdin>:{line}: ") and errors.count("error:") == 1
    assert (site.ids("public"), site.ids("my")) == ([2], [1, 2])


def test_at_a_terminal(site):
    def enter(line, *expected):
        shell.send(line)
        for text in expected:
            shell.expect_exact(text)

    variables = site.environment() | {"HOME": site.folder, "TERM": "dumb"}
    with pexpect.spawn(site.program("txsql"), ["-C", site.endpoint], env=variables, encoding="utf-8") as shell:
        enter("", "txsql> ")
        enter("@bank_pg SET search_path = trial;\n", "SET\r\n", "txsql> ")
        enter("@bank_pg COPY t FROM stdin (FORMAT csv);\n", "data> ")
        enter("3,x\n", "data> ")
        enter("\\.\n", "COPY 1", "txsql> ")
        enter("@bank_my DELETE FROM t # ;\n", "...> ")
        enter("WHERE id = 1;\n", "1 row affected", "txsql> ")
        enter("@bank_my DELETE FROM t\n", "...> ")
        shell.sendeof()
        shell.expect(pexpect.EOF)
    assert (site.ids("trial"), site.ids("my")) == ([1, 2, 3], [2])
