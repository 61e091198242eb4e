# SPDX-License-Identifier: Apache-2.0
"""Whatever a program calls, no answer about the outcome is false.  random_calls.c has the calls and the model."""
import subprocess

import pytest

from library import bank, compile_program

pytestmark = pytest.mark.asan


@pytest.fixture(scope="module")
def cluster():
    with bank(lease="60s") as cluster:
        cluster.postgres.psql("-c", "CREATE TABLE work (id int PRIMARY KEY)")
        cluster.mariadb.sql("CREATE TABLE work (id INT PRIMARY KEY)")
        cluster.postgres.grant_tables()
        cluster.mariadb.grant_tables()
        cluster.random_calls = compile_program(cluster, "random_calls.c")
        yield cluster


def make_calls(cluster, *arguments):
    cluster.postgres.psql("-c", "DELETE FROM work")
    cluster.mariadb.sql("DELETE FROM work")
    return subprocess.run([cluster.random_calls, *map(str, arguments)], env=cluster.environment(), text=True,
                          capture_output=True, check=False)


@pytest.mark.hunt(minutes=2, rounds=10000)
def test_each_answer_agrees_with_the_databases(cluster, rng, rounds):
    rounds = rounds or 600
    done = make_calls(cluster, rng.randrange(1 << 31), rounds)
    last_line = done.stdout.splitlines()[-1]
    assert done.returncode == 0, f"{last_line}\n{done.stderr}"
    assert rounds / 10 < int(last_line.split()[0]) < rounds * 0.9, "both outcomes are common"


def test_a_missing_row_is_noticed(cluster):
    done = make_calls(cluster, 1, 100, "control")
    assert done.returncode == 1 and "truth.n_rows == expected.n_rows" in done.stderr
