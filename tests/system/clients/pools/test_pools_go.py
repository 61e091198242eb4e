# SPDX-License-Identifier: Apache-2.0
"""The pools of Go keep the contract, and serve a burst.  --rounds says how many random programs each way runs."""
import itertools
import json
import re
from pathlib import Path

import pytest

import burst
import golang
import random_programs
from contract import Adapter
from paths import TOP
from pool_cases import CASES
from texts import ENDS

HERE = Path(__file__).parent


class PgxAdapter(Adapter):
    """txpgx.Pool lends no connection that could keep a setting, so only a flat program can have one."""

    def check(self, programs):
        has_setting = re.compile(r"\b[abc] (set |tenant|sql SET (?!LOCAL))").search
        return super().check([program for program in programs if program.db == "pg" and not has_setting(program.text)])


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    return golang.build(tmp_path_factory.mktemp("go") / "adapter", HERE / "go_adapter.go")


@pytest.fixture(scope="module", params=["pgx", "txpgx", pytest.param("postgres", marks=pytest.mark.slow),
                                        pytest.param("sql", marks=pytest.mark.slow)])
def adapter(cluster, program, request):
    with (PgxAdapter if request.param == "txpgx" else Adapter)(cluster, [program, request.param], True) as adapter:
        yield adapter


@pytest.fixture(scope="module")
def transfers(tmp_path_factory):
    return golang.build(tmp_path_factory.mktemp("go") / "burst", HERE / "go_burst.go")


def test_the_scanner(tmp_path):
    (tmp_path / "ends.json").write_text(json.dumps(ENDS))
    assert "ok" in golang.go(Path(TOP, "clients/go"), "test", "-vet=off", ".", TXC_ENDS=str(tmp_path / "ends.json"))


def test_the_table_of_cases(adapter):
    adapter.check(itertools.chain(*CASES.values()))


@pytest.mark.hunt(minutes=4, rounds=2500)
def test_random_programs(adapter, rng, rounds, record_property):
    outcomes = adapter.check([random_programs.draw(rng, 0.15) for _ in range(rounds or 100)])
    assert outcomes.count("committed") > len(outcomes) / 3
    record_property("line", f"Go: {len(outcomes)} programs, of which {outcomes.count('committed')} have committed")


@pytest.mark.parametrize("way", ["joining", "opposite", *(pytest.param(way, marks=pytest.mark.slow)
                                                          for way in ("txpgx", "conn", "id"))])
def test_a_burst_commits(cluster, transfers, way):
    burst.check_all_commit(cluster, [transfers, way], 500)


@pytest.mark.slow
@pytest.mark.timing
def test_a_large_burst(cluster, transfers, record_property):
    record_property("line", f"Go: {burst.measure(cluster, [transfers, 'joining'])}")
    report = burst.check_late_ones_fail_clearly(cluster, [transfers, "joining"], 80_000, 20, ["Client.Timeout"])
    record_property("line", f"Go: 80000 at once: {report}")
