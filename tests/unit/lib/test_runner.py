# SPDX-License-Identifier: Apache-2.0
"""The runner fails when it should: a run that has tested nothing is no success."""
import contextlib
import os
import shutil
import signal
from pathlib import Path

import pytest

import leftovers
import matrix
import txcoord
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
    ("def test_it(): pass", ["-m", "nightly"], 5),
    ("@pytest.mark.long\ndef test_it(): pass", ["--long"], 4),
], ids=["pass", "fail", "thread", "no_match", "no_rounds", "skip", "skipped_module", "no_cells", "in_the_gate",
        "no_suite"])
def test_the_exit_status(tmp_path, body, options, status):
    for name in "conftest.py", "pytest.ini", "suites", "nightly":
        shutil.copy(Path(TOP, "tests", name), tmp_path)
    (tmp_path / "lib").symlink_to(Path(TOP, "tests/lib"))
    (tmp_path / "test_planted.py").write_text(f"import pytest, threading\n{body}\n")
    run(f"{TOP}/tests/run", tmp_path / "test_planted.py", f"--build={os.getcwd()}", *options, status=status)


def test_an_unknown_suite_is_refused():
    assert "no such suite" in run(f"{TOP}/contrib/check", "absent", status=2)


def rows_of(name):
    lines = Path(TOP, "tests", name).read_text().splitlines()
    return {line.split()[0]: line.split()[2:] for line in lines if line[:1].isalpha()}


def test_each_long_suite_names_inputs_that_exist():
    suites, inputs = rows_of("suites"), rows_of("inputs")
    assert {name for name, words in suites.items() if "--long" in words} <= inputs.keys() <= suites.keys()
    paths = {path for paths in inputs.values() for path in paths if not path.startswith("*")}
    assert [path for path in paths if not list(Path(TOP).glob(path))] == []


def test_a_change_concerns_the_suites_that_name_its_path(tmp_path):
    for name in "contrib/check", "contrib/common.sh", "tests/inputs", "tests/model/log.pml":
        (tmp_path / name).parent.mkdir(exist_ok=True)
        shutil.copy(Path(TOP, name), tmp_path / name)
    run("sh", "-ec", "git init; git add .; git -c user.name=a -c user.email=a@example.org commit -m a", cwd=tmp_path)
    assert run(tmp_path / "contrib/check", "--since", "HEAD") == ""
    (tmp_path / "tests/model/log.pml").unlink()
    assert run(tmp_path / "contrib/check", "--since", "HEAD").split() == ["model", "model-all"]
    assert "needs a commit" in run(tmp_path / "contrib/check", "--since", "absent", status=2)


def test_each_kind_of_leftover_is_found_once():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        assert leftovers.find_new(cluster) == []
        with txcoord.Client(cluster.endpoint) as client, contextlib.closing(client.begin()) as tx:
            for rm in "bank_pg", "bank_my":
                tx.execute(rm, "UPDATE acct SET bal = 1 WHERE id = 1", last=True)
            assert len(leftovers.find_new(cluster, patience=0)) == 2
            gid = cluster.postgres.psql("-c", "SELECT gid FROM pg_prepared_xacts")
            cluster.postgres.psql("-c", f"ROLLBACK PREPARED '{gid}'")
            with pytest.raises(txcoord.Mixed):
                tx.commit()
        assert "damage" in leftovers.find_new(cluster)[0]
        cluster.restart("agent_pg", "--crash-at", "work.before.EXEC:1")
        assert leftovers.find_new(cluster) == ["agent_pg is armed"]
        leftovers.acknowledge_damage(cluster)
        assert leftovers.damage(cluster) == []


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


def test_a_cluster_without_agents_is_ready_only_with_a_leader():
    with Cluster(agents=(), replicas=3) as cluster:
        cluster.group.start(1)
        with pytest.raises(Failure, match="the cluster is ready"):
            cluster.wait_ready(seconds=0)
