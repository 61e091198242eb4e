# SPDX-License-Identifier: Apache-2.0
"""The unit tests that start threads, under ThreadSanitizer."""
import os

import pytest

from paths import TOP
from programs import NICE, UNIT_PROGRAMS, run, run_cmocka

pytestmark = [pytest.mark.slow, pytest.mark.computing, pytest.mark.timeout(600, func_only=True)]

WITH_THREADS = ["test_client_api", "test_client_loop", "test_client_leader", "test_client_batch", "test_log",
                "test_agent_pool", "test_agent_daemon", "test_client_async"]


@pytest.fixture(scope="module")
def build(tmp_path_factory):
    """Builds only these programs, and what they load or start."""
    directory = tmp_path_factory.mktemp("tsan")
    run(f"{TOP}/configure", "--enable-werror", "--enable-sanitizer=thread", "--disable-dependency-tracking",
        "--without-java", "CC=gcc", "CFLAGS=-O1 -g1", cwd=directory)
    run("make", "src/wire/txcoord.pb-c.c", cwd=directory)
    run(*NICE, "make", f"-j{os.cpu_count()}", "src/txagent/txagent", "tests/lib/mem/txc_rm_mem.la",
        "tests/lib/mem/txc_rm_unmarked.la", *(UNIT_PROGRAMS[name] for name in WITH_THREADS), cwd=directory)
    return directory


@pytest.mark.parametrize("name", WITH_THREADS)
def test_no_data_race(build, name):
    output = run_cmocka(UNIT_PROGRAMS[name], cwd=build,
                        env={"TSAN_OPTIONS": f"suppressions={TOP}/tests/unit/tsan.supp second_deadlock_stack=1"})
    assert "WARNING: ThreadSanitizer" not in output  # A child that is killed has no exit status for its races.
