# SPDX-License-Identifier: Apache-2.0
"""The runner fails when it should: a run that has tested nothing is no success."""
import contextlib
import os
import shutil
import signal
import unittest.mock
from pathlib import Path

import pytest

import leftovers
import matrix
import txcoord
from cluster import Cluster, Failure
from paths import TOP
from programs import run, run_cmocka


@pytest.mark.slow
@pytest.mark.parametrize("body, options, status", [
    ("def test_it(): pass", [], 0),
    ("def test_it(): assert False", [], 1),
    ("def test_it(): thread = threading.Thread(target=lambda: 1 / 0); thread.start(); thread.join()", [], 1),
    ("def test_it(): pass", ["-k", "absent"], 5),
    ("def test_it(): pass", ["--rounds=0"], 4),
    ("def test_it(): pytest.skip()", ["--fail-skipped"], 1),
    ("pytest.importorskip('absent')", ["--fail-skipped"], 2),
    ("@pytest.mark.parametrize('cell', [])\ndef test_it(cell): pass", [], 2),
], ids=["pass", "fail", "thread", "no_match", "no_rounds", "skip", "skipped_module", "no_cells"])
def test_the_exit_status(tmp_path, body, options, status):
    for name in "conftest.py", "pytest.ini":
        shutil.copy(Path(TOP, "tests", name), tmp_path)
    (tmp_path / "lib").symlink_to(Path(TOP, "tests/lib"))
    (tmp_path / "test_planted.py").write_text(f"import pytest, threading\n{body}\n")
    run(f"{TOP}/tests/run", tmp_path / "test_planted.py", f"--build={os.getcwd()}", *options, status=status)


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


def test_a_matrix_has_each_fault_once_in_a_variant_that_the_seed_draws():
    def chosen(seed):
        metafunc = unittest.mock.Mock(**{"config.getoption.return_value": seed})
        cells = [(fault, (fault, variant)) for variant in "abc" for fault in range(20)]
        matrix.each_fault_once(metafunc, "cell", cells)
        return metafunc.parametrize.call_args.args[1]

    assert sorted(fault for fault, _ in chosen(1)) == list(range(20))
    assert chosen(1) == chosen(1) != chosen(2)
    assert len({cell for seed in range(30) for cell in chosen(seed)}) == 60


def test_a_driver_answers_a_query_as_the_shell_of_its_server_does():
    """A semicolon sends a query to the shell."""
    with Cluster() as cluster:
        cluster.start_databases(rows=2)
        common = "SELECT id, NULL, id = 1, 1.50, 'a\tb\\\\c', CAST('2026-03-04' AS date), '100%' FROM acct ORDER BY id"
        for server, extra in (cluster.postgres, "ARRAY[1, 2], '{}'::json, 'a'::bytea"), (cluster.mariadb, "X'41'"):
            for sql in common, f"SELECT {extra}", "SELECT 1 FROM acct WHERE id < 0":
                assert server.rows(sql) == server.rows(f"{sql};")
            with pytest.raises(Failure, match="absent"):
                server.rows("SELECT absent FROM acct")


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
