# SPDX-License-Identifier: Apache-2.0
"""Divides the cases of a parametrized test between the gate and contrib/check all."""
import pytest


def slow_except(cases, *in_the_gate):
    """Returns the cases for pytest.mark.parametrize.  All but the named ones get the marker `slow`."""
    cases = list(cases)
    if unknown := [case for case in in_the_gate if case not in cases]:
        raise ValueError(f"there is no case {unknown[0]!r}")

    def param(case):
        values = case if isinstance(case, tuple) else (case,)
        return pytest.param(*values, marks=[] if case in in_the_gate else pytest.mark.slow)

    return [param(case) for case in cases]
