# SPDX-License-Identifier: Apache-2.0
"""Each fuzzer runs for some seconds.  tests/fuzz/run builds them, and repeats an input that has failed."""
import re

import pytest

from paths import TOP
from programs import NICE, run

pytestmark = [pytest.mark.slow, pytest.mark.computing, pytest.mark.timeout(3600)]


@pytest.mark.hunt(minutes=7, rounds=5)
@pytest.mark.parametrize("name, seconds", [("wire", 20), ("core", 20), ("pgsql", 5), ("mysql", 5), ("txsql", 5)])
def test_no_input_fails(name, seconds, rounds, seed):
    """--rounds multiplies the time."""
    output = run(*NICE, f"{TOP}/tests/fuzz/run", str(seconds * (rounds or 1)), name, env={"TXC_FUZZ_SEED": str(seed)})
    assert int(re.search(r"number_of_executed_units: (\d+)", output)[1]) > 0
