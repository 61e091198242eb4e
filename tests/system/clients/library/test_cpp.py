# SPDX-License-Identifier: Apache-2.0
"""Programs in C++, and programs on another client library than txcoord's."""
from pathlib import Path

import pytest

import examples
from cluster import balances
from library import bank, compile_program
from paths import TOP
from programs import from_conda, run

pytestmark = pytest.mark.damages

EXAMPLE = Path(TOP, "doc/examples/transfer_pqxx.cpp")
OTHER_LIBRARY = """#include <stdio.h>
#include <stdlib.h>
#include <txcoord/txc_mysql.h>
int main (void) {
    MYSQL *my = mysql_real_connect (mysql_init (NULL), NULL, "app", NULL, "bank", 0, getenv ("MY_SOCKET"), 0);
    txc_tx_t *tx = txc_tx_begin (txc_client_new (getenv ("TXCOORD"), NULL), NULL);
    int rc = txc_tx_enlist_mysql (tx, "bank_my", my);
    puts (txc_tx_error (tx).text);
    return !my || rc != TXC_ECONFIG || txc_tx_commit (tx) != TXC_ROLLED_BACK;
}"""


@pytest.fixture(scope="module")
def cluster():
    with bank() as cluster:
        yield cluster


def test_exceptions_and_stray_commits(cluster):
    pg, my = balances(cluster)
    run(compile_program(cluster, "unwinding.cpp", "-std=c++11", "-pedantic", "-lstdc++"), env=cluster.environment())
    assert balances(cluster) == (pg - 3, my)


def with_pqxx(cluster, text):
    program = compile_program(cluster, cluster.write("pqxx.cpp", text), "-std=c++23", "-lpqxx", "-lstdc++",
                              "-Wno-deprecated-declarations", "-Wno-cpp")  # for the headers of libpqxx 6
    return program, cluster.endpoint, cluster.postgres.conninfo("app")


@pytest.mark.slow
def test_the_example_with_pqxx(cluster):
    transfer = examples.runner(cluster, *with_pqxx(cluster, EXAMPLE.read_text()))
    examples.check_commit(cluster, transfer, 5)
    examples.check_refusals(cluster, transfer)
    assert examples.blocks("doc/guide/c.md", "cpp")[0] in EXAMPLE.read_text()


@pytest.mark.slow
def test_a_work_of_pqxx_cannot_commit_alone(cluster):
    text = EXAMPLE.read_text().replace("nontransaction", "work")
    before = balances(cluster)
    assert "COMMIT is refused" in run(*with_pqxx(cluster, text), env=cluster.environment(), status=1)
    assert balances(cluster) == before


@pytest.mark.environment
def test_the_library_of_mysql_is_refused(cluster):
    mysql = from_conda("mysql-devel=8.4", "mysql-server=8.4")
    program = compile_program(cluster, cluster.write("other.c", OTHER_LIBRARY), f"-I{mysql}/include/mysql",
                              f"{mysql}/lib/libmysqlclient.so", f"-Wl,-rpath,{mysql}/lib")
    assert "the program uses another client library" in run(program, env=cluster.environment())
