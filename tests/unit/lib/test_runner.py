# SPDX-License-Identifier: Apache-2.0
"""The runner fails when it should: a run that has tested nothing is no success."""
import os
import shutil
import signal
from pathlib import Path

import pytest

import matrix
from cluster import Cluster, Failure
from paths import TOP
from programs import run, run_cmocka


@pytest.mark.parametrize("body, options, status", [
    ("def test_it(): pass", [], 0),
    ("def test_it(): assert False", [], 1),
    ("def test_it(): thread = threading.Thread(target=lambda: 1 / 0); thread.start(); thread.join()", [], 1),
    ("def test_it(): pass", ["-k", "absent"], 5),
    ("def test_it(): pass", ["--rounds=0"], 4),
    ("def test_it(): pytest.skip()", ["--fail-skipped"], 1),
    ("pytest.importorskip('absent')", ["--fail-skipped"], 2),
    ("@pytest.mark.parametrize('cell', [])\ndef test_it(cell): pass", [], 2),
    ("@pytest.mark.long\ndef test_it(): pass", ["--long"], 4),
], ids=["pass", "fail", "thread", "no_match", "no_rounds", "skip", "skipped_module", "no_cells", "no_suite"])
def test_the_exit_status(tmp_path, body, options, status):
    for name in "conftest.py", "pytest.ini", "suites":
        shutil.copy(Path(TOP, "tests", name), tmp_path)
    (tmp_path / "lib").symlink_to(Path(TOP, "tests/lib"))
    (tmp_path / "test_planted.py").write_text(f"import pytest, threading\n{body}\n")
    run(f"{TOP}/tests/run", tmp_path / "test_planted.py", f"--build={os.getcwd()}", *options, status=status)


def test_an_unknown_suite_is_refused():
    assert "no such suite" in run(f"{TOP}/contrib/check", "absent", status=2)


def test_each_pattern_of_a_matrix_must_match():
    assert matrix.select(["a.b", "a.c"], ["*.b"]) == ["a.b"]
    with pytest.raises(ValueError, match="nothing matches"):
        matrix.select(["a.b", "a.c"], ["*.b", "*.renamed"])


def test_a_cmocka_program_must_run_a_test():
    with pytest.raises(Failure, match="has run no test"):
        run_cmocka("true")


def test_a_daemon_that_aborts_unnoticed_fails_its_cluster():
    with pytest.raises(Failure, match="txcoord has crashed"), Cluster(agents=()) as cluster:
        cluster.start_daemons()
        cluster.processes["txcoord"].signal(signal.SIGABRT)
        cluster.processes["txcoord"].child.wait()
        cluster.restart("txcoord")
