# SPDX-License-Identifier: Apache-2.0
"""The scripts flips and compare-traces give each of their verdicts when they should."""
import os
import sys

import pytest

from paths import TOP
from programs import NICE, run

pytestmark = [pytest.mark.slow, pytest.mark.computing, pytest.mark.timeout(3600)]

FLIPS = (*NICE, sys.executable, f"{TOP}/tests/sim/flips")
ONE_FLIP = (*FLIPS, "--seed=1", "--seeds=3", "--last=1",
            r"--only=event->now_ms <= self->context.now_ms")  # The clock stands still.


def script(directory, text):
    path = directory / "script"
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return str(path)


@pytest.mark.hunt(minutes=15, only=True)
def test_nine_in_ten_flips_are_caught(seed):
    run(*FLIPS, f"--seed={seed}")


def test_a_harmful_flip_is_caught():
    assert "1 flips, 1 caught" in run(*ONE_FLIP)


def test_a_flip_without_an_effect_survives(tmp_path):
    compiler = script(tmp_path, 'for file; do case $file in *.c) : >"$file" ;; esac; done; exec cc "$@"')
    assert "1 flips, 0 caught" in run(*ONE_FLIP, status=1, env={"CC": compiler})


def test_a_failed_build_or_an_empty_selection_is_an_error():
    assert "the build has failed" in run(*ONE_FLIP, status=2, env={"CC": "cc -lmissing"})
    assert "no flip is selected" in run(*FLIPS, "--only=no such line", status=2)


def test_traces_are_equal_only_for_the_same_behaviour(tmp_path):
    compare, txsim = f"{TOP}/tests/sim/compare-traces", os.path.abspath("tests/sim/txsim")
    run(compare, txsim, txsim, "3")
    run(compare, txsim, script(tmp_path, f'exec "{txsim}" --mutant ONE_YES_IS_ENOUGH "$@"'), "3", status=1)
    run(compare, "/bin/true", "/bin/true", "3", status=2)
