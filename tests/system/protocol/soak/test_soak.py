# SPDX-License-Identifier: Apache-2.0
"""Runs the soak, and leaves its report in the build directory.  doc/internals/testing.md describes it."""
import os
import shutil

import pytest

from paths import TOP
from programs import run

pytestmark = [pytest.mark.environment("soak"), pytest.mark.timeout(3600)]


@pytest.mark.hunt(minutes=27, rounds=25, weight=4)
def test_the_soak(rounds, seed):
    """--rounds gives its length in minutes.  The short default has dense faults, and does not judge growth."""
    shutil.rmtree("soak", ignore_errors=True)
    options = [f"--duration={60 * rounds}", "--gap=10"] if rounds else ["--duration=300", "--gap=2"]
    output = run(f"{TOP}/tests/system/protocol/soak/soak", os.path.abspath("soak"), f"--seed={seed}", "--rate=25",
                 *options)
    assert not rounds or "TOO SHORT TO JUDGE GROWTH" not in output
