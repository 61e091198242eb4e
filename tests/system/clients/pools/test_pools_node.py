# SPDX-License-Identifier: Apache-2.0
"""The pools of Node.js keep the contract, and serve a burst.  --rounds says how many random programs run."""
import itertools
import json
import re
import subprocess
from pathlib import Path

import pytest

import burst
import nodejs
import random_programs
from contract import Adapter
from pool_cases import CASES
from texts import ENDS

HERE = Path(__file__).parent


@pytest.fixture(scope="module")
def command(tmp_path_factory):
    return nodejs.command(tmp_path_factory.mktemp("node"), HERE / "adapter.ts",
                          modules=[HERE / "drivers.ts", HERE / "ways.ts"])


@pytest.fixture(scope="module")
def adapter(cluster, command):
    with Adapter(cluster, command, shares=True) as adapter:
        yield adapter


@pytest.fixture(scope="module")
def transfers(tmp_path_factory):
    return nodejs.command(tmp_path_factory.mktemp("node"), HERE / "burst.ts")


def test_the_scanner_passes_the_table_of_texts(tmp_path):
    script = """const { meaningOf } = require("./node_modules/txcoord/clients/node/dist/sql.js");
        const ending = /^(COMMIT|END|ROLLBACK|ABORT|PREPARE TRANSACTION)( among|$)/;
        const ends = ({ kind, name }) => ending.test(name ?? kind);
        JSON.stringify(JSON.parse(process.argv[1]).map((text) => ends(meaningOf(text, "postgresql"))))"""
    found = subprocess.check_output(["node", "--input-type=commonjs", "--print", script, json.dumps(next(zip(*ENDS)))],
                                    cwd=nodejs.project(tmp_path))
    assert [text for (text, end), ends in zip(ENDS, json.loads(found), strict=True) if ends != bool(end)] == []


def test_the_table_of_cases(adapter):
    adapter.check(itertools.chain(*CASES.values()))


def needs_no_session(program):
    """An ORM lends a connection only for a transaction, so its other statements have no session of their own."""
    return not re.search(r"\b(set|tenant|discard|stream|sql)\b", program.text)


@pytest.mark.slow
@pytest.mark.parametrize("way", ["mariadb", "prisma", "mikroorm"])
def test_the_table_of_cases_through_another_library(cluster, command, way):
    programs = list(itertools.chain(*CASES.values()))
    chosen = [one for one in programs if (one.db == "my" if way == "mariadb" else needs_no_session(one))]
    with Adapter(cluster, [*command, way], shares=True, lanes=6) as adapter:
        adapter.check(chosen)
    print(f"\n    {len(chosen)} of {len(programs)} programs")


@pytest.mark.hunt(minutes=4, rounds=5000)
def test_random_programs(adapter, rng, rounds, record_property):
    record_property("line", f"Node.js: {random_programs.check(adapter, rng, rounds or 120)}")


def test_a_burst_commits(cluster, transfers):
    burst.check_all_commit(cluster, transfers, 1500)


@pytest.mark.slow
@pytest.mark.timing
def test_a_large_burst(cluster, transfers, record_property):
    record_property("line", f"Node.js: {burst.measure(cluster, transfers)}")
    report = burst.check_late_ones_fail_clearly(cluster, transfers, 80_000, 20, ["longer than its timeout"])
    record_property("line", f"Node.js: 80000 at once: {report}")
