# SPDX-License-Identifier: Apache-2.0
"""The recipe of doc/guide/errors-and-retries.md books a payment once, also after an unknown outcome."""
import sys

import pytest

from cluster import Cluster, balances
from examples import blocks, check_unknown_outcome, runner

PAGE = "doc/guide/errors-and-retries.md"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.postgres.psql("-c", blocks(PAGE, "sql")[0], "-c", "GRANT ALL ON payments TO txagent")
        cluster.start_daemons()
        cluster.variables["TXCOORD"] = cluster.endpoint
        yield cluster


def paying(cluster, number):
    return runner(cluster, sys.executable, "-c", "".join(blocks(PAGE, "python")).replace("A17", number))


def test_a_payment_is_booked_once(cluster):
    pg, my = balances(cluster)
    assert [paying(cluster, "A1")() for _ in range(2)] == [(0, "booked\n"), (0, "booked before\n")]
    assert balances(cluster) == (pg - 5, my + 5)


@pytest.mark.slow
def test_a_repetition_after_an_unknown_outcome_books_nothing(cluster):
    check_unknown_outcome(cluster, paying(cluster, "A2"))
    before = balances(cluster)
    assert paying(cluster, "A2")() == (0, "booked before\n") and balances(cluster) == before
