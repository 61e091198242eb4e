# SPDX-License-Identifier: Apache-2.0
"""The transfers of doc/examples and of the pages, in C and Python: with a commit, an absent row, and an unknown
outcome.

The tests of Java, Go and HTTP run the same checks with the examples for those.
"""
import re
import sys
import textwrap
from pathlib import Path

import pytest

from cases import slow_except
from cluster import Cluster
from enlisted import accounts, configuration
from examples import blocks, check_commit, check_refusals, check_unknown_outcome, runner
from paths import TOP

EXAMPLES = Path(TOP, "doc/examples")
# The arguments of each program, and how much a run moves.
PROGRAMS = {
    "transfer.c": (["{endpoint}"], 5),
    "tutorial.c": (["{endpoint}", "bank_pg", "bank_my"], 100),
    "enlisted.c": (["{endpoint}", "{conninfo}", "{my}", "app"], 5),
    "mixed.c": (["{endpoint}", "{conninfo}"], 5),
    "last_resource.c": (["{endpoint}"], 5),
    "tx.c": ([], 15),
    "tx_connections.c": ([], 15),
    "transfer.py": (["{endpoint}"], 5),
    "transfer_django.py": (["{pg}", "{my}", "{endpoint}"], 5),
    "transfer_sqlalchemy.py":
    (["postgresql+psycopg2://app@/bank?host={pg}", "mysql+pymysql://app@/bank?unix_socket={my}",
      "{endpoint}"], 5),
}


def transfers_of(language):
    """Returns the code blocks of all pages that move money between accounts, by page and number."""
    pages = [Path(TOP, "clients/python/README.md"), *sorted(Path(TOP, "doc").glob("*/*.md"))]
    pages.remove(Path(TOP, "doc/guide/errors-and-retries.md"))  # test_retrying.py runs its examples.
    return {f"{page.name}-{number}": block for page in pages for number, block in enumerate(blocks(page, language))
            if re.search(r"UPDATE acct(?! SET bal = \$)|update\(bal", block) and re.search(r"bal\W* \+ ", block)}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.postgres.psql("-c", "CREATE TABLE outbox (topic text, body text); GRANT ALL ON outbox TO txagent")
        cluster.start_daemons()
        cluster.variables |= configuration(cluster, outcome_wait="2s") | {"TXCOORD": cluster.endpoint}
        yield cluster


def arguments_of(cluster, name):
    return [argument.format(endpoint=cluster.endpoint, conninfo=cluster.postgres.conninfo("app"),
                            pg=cluster.postgres.folder, my=cluster.mariadb.socket) for argument in PROGRAMS[name][0]]


def program(cluster, name):
    command = [cluster.program(f"doc/examples/{name[:-2]}")] if name.endswith(".c") \
        else [sys.executable, EXAMPLES / name]
    return runner(cluster, *command, *arguments_of(cluster, name))


@pytest.mark.slow
@pytest.mark.parametrize("name", PROGRAMS)
def test_the_program_moves_all_or_nothing(cluster, name):
    check_commit(cluster, program(cluster, name), PROGRAMS[name][1])
    check_refusals(cluster, program(cluster, name))


@pytest.mark.slow
@pytest.mark.parametrize("name", PROGRAMS)
def test_the_program_reports_an_unknown_outcome(cluster, name):
    check_unknown_outcome(cluster, program(cluster, name), 100 if name == "tutorial.c" else 5)


@pytest.mark.parametrize("name", transfers_of("c"))
def test_the_c_of_a_page_is_a_part_of_a_program(name):
    run_elsewhere = ["batch.c"]  # by test_batches.py
    assert any(transfers_of("c")[name] in (EXAMPLES / file).read_text() for file in [*PROGRAMS, *run_elsewhere])


def completed(cluster, block):
    """Returns a runner for a page's Python, with what the page leaves to its reader."""
    block = block.replace("transfer(1, 2, 5)", "transfer(1, 1, 5)")
    if "async with" in block:
        body = block.replace("create_pool(...)", f"create_pool({cluster.postgres.url('app')!r}, min_size=1)")
        block = f"import asyncio, asyncpg\nasync def main():\n{textwrap.indent(body, '    ')}asyncio.run(main())"
    if "Client(" not in block:
        block = f"import txcoord\nclient = txcoord.Client()\n{block}"
    if "django" in block:
        block = (EXAMPLES / "transfer_django.py").read_text().partition("def transfer")[0] + block
    return runner(cluster, sys.executable, "-c", block, *arguments_of(cluster, "transfer_django.py"))


@pytest.mark.parametrize("name", slow_except(transfers_of("python"), "README.md-0"))
def test_the_python_of_a_page_moves_all_or_nothing(cluster, name):
    block = transfers_of("python")[name]
    check_commit(cluster, completed(cluster, block), 10 if "django" in block else 5)  # That block shows two ways.
    check_refusals(cluster, completed(cluster, block))


def test_an_example_that_does_not_count_its_rows_is_found(cluster):
    careless = (EXAMPLES / "transfer.py").read_text().replace("credit.affected != 1", "False")
    with pytest.raises(AssertionError, match="after UPDATE acct SET id"):
        check_refusals(cluster, runner(cluster, sys.executable, "-c", careless, cluster.endpoint))
