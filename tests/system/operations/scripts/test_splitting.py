# SPDX-License-Identifier: Apache-2.0
"""txsql's splitter finds the same statements as psql and mariadb, in random mixtures of all that they treat apart."""
import re
import subprocess

import pytest

from cluster import Cluster

# The blanks keep neighbours from opening a quote or a comment by chance.  That could uncover a backslash, which a
# client would take for a command.
COMMON = ["x", "e", "1", " ", " ", "\t", "\n", "\n", "\r\n", ";", ";", ";", "(", ")", "- ", " * ", "ä"]
ONE_LINE = ["x", " ", ";", "(", "'", '"', "`", "$$", "/*", "*/", "\\"]
INSIDE = [*COMMON, "''", '""', "``", "--", "-- ", "#", "// ", "$", "$$", "\ndelimiter x\n"]
CLOSE = ")" * 25 + " end" * 25  # whatever a mixture has left open
# The minor releases of psql disagree about "\;" inside of a routine's body, which therefore has its own test.
PSQL = [*COMMON, "`", "#", " $1 ", " a$$ ", " 1$$;$$ ", " a$b$ ", " $ ", " 1e--;", " 1e'\\\\' ", " date'\\\\' ",
        " x'\\' ", f"{CLOSE}\\;", " x \\g\n", "::", " begin ", " end ", " case ", " create ", ";create function ",
        ";CREATE OR REPLACE PROCEDURE ", " BEGIN ATOMIC "]
MARIADB = [*COMMON, "$", "$$", "x--x", "\\N", "\\g", "\\G", "\\c", "//", "\\g--x';\n", " /*!40101 x */ ",
           " /*M!100100 'x;' */ "]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=()) as cluster:
        cluster.start_databases(rows=1)
        yield cluster


def enclosed(rng, opening, closing, more=()):
    return opening + "".join(rng.choices([*INSIDE, *more], k=rng.randrange(6))) + closing


def quoted(rng, opening, escapes):
    """With escapes, a backslash hides a quote.  Without them, it can stand before the closing one."""
    quote = opening[-1]
    if escapes:
        return enclosed(rng, opening, quote, ["\\" + quote, "\\\\", "\\;"] * 3)
    return enclosed(rng, opening, rng.choice(["", "\\"]) + quote)


def line_comment(rng, opening):
    return opening + "".join(rng.choices(ONE_LINE, k=rng.randrange(4))) + rng.choice(["\n", "\r\n"])


def for_psql(rng, escapes):
    forms = [lambda: quoted(rng, " '", "'" in escapes), lambda: quoted(rng, " E'", True),
             lambda: quoted(rng, rng.choice([' "', " U&'", ' u&"']), False),
             lambda: enclosed(rng, " $tag$", "$tag$ ", ["'", "$ta$", "$tag "]),
             lambda: enclosed(rng, "/* ", " */", ["'", " /* ; */ "]), lambda: line_comment(rng, " --")]
    return rng.choice(PSQL) if rng.random() < 0.7 else rng.choice(forms)()


def for_mariadb(rng, escapes):
    quote = rng.choice("'\"`")
    forms = [lambda: quoted(rng, quote, quote in escapes), lambda: quoted(rng, quote, quote in escapes),
             lambda: enclosed(rng, " /* ", " */", ["'", " /* "]),
             lambda: line_comment(rng, rng.choice(["#", "-- ", "--\t"]))]
    return rng.choice(MARIADB) if rng.random() < 0.7 else rng.choice(forms)()


def mixture(rng, part, escapes):
    return "".join(part(rng, escapes) for _ in range(rng.randrange(1, 25)))


def ours(cluster, text, *arguments):
    program = cluster.program("tests/unit/txsql/print_statements")
    done = subprocess.run([program, *arguments], input=text.encode(), capture_output=True, check=True)
    return done.stdout.decode().split("\0")


def of_psql(cluster, text, escapes):
    log, server = cluster.write("queries", ""), cluster.postgres
    options = f" options='-c standard_conforming_strings={'off' if escapes else 'on'}'"
    subprocess.run([f"{server.bin}/psql", "-X", "-L", log, server.conninfo() + options], input=text.encode(),
                   capture_output=True, check=True)
    with open(log, encoding="utf-8", newline="") as file:
        return re.findall(r"\*{9} QUERY \*{10}\n(.*?)\n\*{26}\n", file.read(), re.S)


def of_mariadb(cluster, text, mode):
    command = [*cluster.mariadb.client(), "--force", "-v", "--default-character-set=utf8mb4"]
    done = subprocess.run(command, input=f"SET sql_mode = '{mode}';\n{text}".encode(), capture_output=True, check=False)
    return re.findall(r"^-{14}\n(.*?)\n-{14}\n\n", done.stdout.decode(), re.S | re.M)[1:]


def without_leading_comments(statement):
    while match := re.match(r"[\s;]+|--[^\r\n]*|/\*(/\* ; \*/|(?!\*/).)*\*/", statement, re.S):
        statement = statement[match.end():]
    return statement


def plain_psql(statements):
    """psql also sends the semicolon and empty statements, and drops empty lines."""
    texts = (re.sub(r"[\s;]+$|(?<=\n)\n", "", without_leading_comments(one)) for one in statements)
    return [text for text in texts if text]


def plain_mariadb(statements):
    """txsql resolves executable comments, and can put other blanks in the place of a comment."""
    texts = (re.sub(r"/\*(?:!40101|M!100100)(.*?)\*/|\s", r"\1", one).replace(" ", "") for one in statements)
    return [text for text in texts if text]


@pytest.mark.hunt(minutes=1, rounds=20)
@pytest.mark.parametrize("escapes", ["", "'"])
def test_as_psql(cluster, rng, rounds, escapes):
    for _ in range(rounds or 1):
        text = "".join(f"{mixture(rng, for_psql, escapes)}\n{CLOSE};\n" for _ in range(500))
        expected = plain_psql(of_psql(cluster, text, escapes))
        assert plain_psql(ours(cluster, text, "pg", escapes)) == expected and len(expected) > 500


def test_a_routine_ends_although_its_body_has_an_escaped_semicolon(cluster):
    routine = "CREATE PROCEDURE p () BEGIN ATOMIC SELECT 1\\; END"
    assert plain_psql(ours(cluster, f"{routine}; SELECT 2;", "pg", "")) == [routine.replace("\\", ""), "SELECT 2"]


@pytest.mark.hunt(minutes=1, rounds=20)
@pytest.mark.parametrize("mode, escapes", [("", "'\""), ("ANSI_QUOTES", "'"), ("NO_BACKSLASH_ESCAPES", "")])
def test_as_mariadb(cluster, rng, rounds, mode, escapes):
    for _ in range(rounds or 1):
        text = "".join(f"DELIMITER {delimiter}\n{mixture(rng, for_mariadb, escapes)}\n{delimiter}\n"
                       for delimiter in rng.choices([";", ";", ";", "//", "$$", ";;"], k=500))
        expected = plain_mariadb(of_mariadb(cluster, text, mode))
        assert plain_mariadb(ours(cluster, text, "my", escapes)) == expected and len(expected) > 500


def test_the_comparison_sees_the_rules_of_another_dialect(cluster):
    text = "x # ;\n (; x);"
    assert plain_psql(ours(cluster, text, "my", "")) != plain_psql(of_psql(cluster, text, ""))
    assert plain_mariadb(ours(cluster, text, "pg", "")) != plain_mariadb(of_mariadb(cluster, text, ""))
