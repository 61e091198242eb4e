# SPDX-License-Identifier: Apache-2.0
"""The controls of contract.py: its comparison finds each way to break the contract."""
import dataclasses

import pytest

from contract import Program, Seen, difference

PROGRAM = Program("pg", "pool write 1")
PLAIN = Seen(["count 1", "count 1"], "committed", [("pg", 1, 1, "")], set())
REFUSED = {"results": ["count 1", "refused: why"], "outcome": "refused: why", "rows": []}


def judged(program=PROGRAM, **changes):
    return difference(program, PLAIN, dataclasses.replace(PLAIN, **changes))


def test_the_same_result_and_a_refusal_pass():
    assert judged() == judged(**REFUSED) == ""


@pytest.mark.parametrize("changes, problem", [
    ({"rows": []}, "the rows differ"),
    ({"results": ["count 1", "error 25P02"]}, "a step gives"),
    ({"sessions": {"rows tenant"}}, "other settings"),
    (REFUSED | {"sessions": {"rows tenant"}}, "other settings"),
    (REFUSED | {"rows": PLAIN.rows}, "committed alone"),
    (REFUSED | {"outcome": "committed"}, "committed after a refusal"),
    ({"outcome": "failed: a time-out", "rows": []}, "not with a refusal"),
    (REFUSED | {"program": dataclasses.replace(PROGRAM, is_healthy=True)}, "healthy"),
    ({"program": dataclasses.replace(PROGRAM, throws=True)}, "committed after a refusal or a failure"),
])
def test_a_third_result_is_found(changes, problem):
    assert problem in judged(**changes)
