# SPDX-License-Identifier: Apache-2.0
"""The pools of Java keep the contract, and serve a burst.  --rounds says how many random programs run."""
import ctypes
import itertools
import os
import re
from pathlib import Path

import pytest

import burst
import contract
import jvm
import random_programs
from pool_cases import CASES
from texts import ENDS

HERE = Path(__file__).parent

# These steps change the state of a session, which all handles of a transaction share in JTA.
USES_SESSION = re.compile(r"\b[a-d] (set\w*|tenant|sql (SET|SELECT LAST_INSERT_ID))\b")


class Adapter(contract.Adapter):
    """Frameworks rely on getting the same session from each getConnection of a transaction.  So a program whose handles
    change that session, or fail in it, is compared with one plain connection in one transaction."""

    def _run(self, lane, program, scope):
        has_failure = program.db == "pg" and " fail" in program.text
        if scope == "global" or program.is_flat or not (has_failure or USES_SESSION.search(program.text)):
            return super()._run(lane, program, scope)

        answer = self._ask(lane, program.db, "shared", program.steps(lane), program.isolation)
        sessions = self._take_sessions(lane, program.db, "plain")
        return contract.Seen(answer["results"], answer["outcome"], self._take_rows(lane), sessions)


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return jvm.javac(tmp_path_factory.mktemp("java"), [HERE / "JavaAdapter.java", HERE / "JavaBurst.java"], *jvm.JDBC)


@pytest.fixture(scope="module")
def adapter(cluster, path):
    with Adapter(cluster, jvm.java(path, "JavaAdapter"), shares=False, lanes=4) as adapter:
        yield adapter


def test_the_scanner_of_the_c_library():
    scan = ctypes.CDLL(os.environ["TXCOORD_LIBRARY"]).txc_sql_ending_command
    scan.restype = ctypes.c_char_p
    assert [(text, (scan(text.encode(), 0) or b"").decode()) for text, _ in ENDS] == ENDS
    assert [scan(rb"SELECT '\''; COMMIT; --'", escapes) for escapes in (0, 1)] == [None, b"COMMIT"]


def test_the_table_of_cases(adapter):
    adapter.check(itertools.chain(*CASES.values()))


@pytest.mark.hunt(minutes=3, rounds=5000)
def test_random_programs(adapter, rng, rounds, record_property):
    record_property("line", f"Java: {random_programs.check(adapter, rng, rounds or 60)}")


@pytest.mark.slow
@pytest.mark.timing
def test_a_large_burst(cluster, path, record_property):
    transfers = jvm.java(path, "JavaBurst")
    record_property("line", f"Java: {burst.measure(cluster, transfers)}")
    report = burst.check_late_ones_fail_clearly(cluster, transfers, 80_000, 20, ["timed out", "time-out"])
    record_property("line", f"Java: 80000 at once: {report}")
