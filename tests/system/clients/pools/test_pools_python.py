# SPDX-License-Identifier: Apache-2.0
"""SQLAlchemy and Django keep the contract, and serve a burst.  --rounds says how many random programs run."""
import itertools
import sys
from pathlib import Path

import pytest

import burst
import random_programs
from contract import Adapter
from paths import PYTHONPATH
from pool_cases import CASES
from texts import ENDS
from txcoord.watcher import ending_command


def command(program, way):
    return ["env", f"PYTHONPATH={PYTHONPATH}", sys.executable, str(Path(__file__).with_name(program)), way]


@pytest.fixture(scope="module", params=["sqlalchemy", pytest.param("asyncio", marks=pytest.mark.slow), "django"])
def adapter(cluster, request):
    with Adapter(cluster, command("python_adapter.py", request.param), shares=False, lanes=3) as adapter:
        adapter.way = request.param
        yield adapter


def test_the_scanner_agrees_with_the_table():
    assert [(text, ending_command(text)) for text, _ in ENDS] == ENDS


def test_the_table_of_cases(adapter):
    adapter.check(itertools.chain(*CASES.values()))


@pytest.mark.hunt(minutes=4, rounds=1500)
def test_random_programs(adapter, rng, rounds, record_property):
    record_property("line", f"Python, {adapter.way}: {random_programs.check(adapter, rng, rounds or 25)}")


def test_a_burst_commits(cluster):
    burst.check_all_commit(cluster, command("python_burst.py", "run"), 300)


@pytest.mark.slow
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("way", ["run", "threads"])
@pytest.mark.timing
def test_a_large_burst(cluster, way, record_property):
    record_property("line", f"Python, {way}: {burst.measure(cluster, command('python_burst.py', way))}")


@pytest.mark.slow
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("way", ["run", "commit"])
def test_a_burst_beyond_the_limit_of_open_transactions(cluster, way, record_property):
    report = burst.check_late_ones_fail_clearly(cluster, command("python_burst.py", way), 20_000, 40, ["time-out"])
    record_property("line", f"Python, {way}: 20000 at once: {report}")
