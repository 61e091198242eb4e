# SPDX-License-Identifier: Apache-2.0
"""The rules of libtxcoord(3) for a library in somebody else's process."""
import collections
import re
import signal
import subprocess

import pytest

from cluster import poll
from library import bank, compile_program
from programs import run


@pytest.fixture(scope="module")
def cluster():
    with bank() as cluster:
        for name in "host", "refusals", "unload":
            compile_program(cluster, f"{name}.c")
        run("localedef", "-i", "de_DE", "-f", "ISO-8859-1", cluster.path("de_DE"))
        yield cluster


@pytest.mark.parametrize("case",
                         ["cancel_in_handler", "canceled_thread", "small_stack", "few_descriptors", "close_on_exec",
                          "no_handlers", "fork_while_pending", "no_thread_keys", "typed_values"])
def test_what_a_host_may_do(cluster, case):
    run(cluster.path("host"), case, env=cluster.environment() | {"LOCPATH": cluster.folder})


def test_a_thread_ends_after_dlclose(cluster):
    run(cluster.path("unload"), "libtxcoord-tx.so.3", env=cluster.environment())


@pytest.mark.slow
@pytest.mark.parametrize("way", ["exec", "oneshot", "batch", "own"])
def test_each_request_for_a_resource_is_refused_in_turn(cluster, way):
    """Each run has an account of its own, because an aborted one keeps its locks until its lease ends."""
    first = 10000 * len(way)
    cluster.postgres.rows(f"INSERT INTO acct (id, bal) SELECT generate_series({first}, {first + 1999}), 100")
    cluster.mariadb.rows(f"INSERT INTO acct (id, bal) SELECT seq, 100 FROM seq_{first}_to_{first + 1999}")
    outcomes, ends = {}, collections.Counter()
    for n in range(1, 2000):
        done = subprocess.run([cluster.path("refusals"), way, str(n), str(first + n)], env=cluster.environment(),
                              stderr=subprocess.PIPE, text=True, errors="replace", check=False)
        refused = re.search(r"^refused \w+ ([\w+-]+)", done.stderr, re.M)
        library = refused[1] if refused else None
        if outcome := re.search(r"^outcome (\w+) (.*)", done.stderr, re.M):
            outcomes[first + n] = outcome[1]
        ends[library, outcome[1] if done.returncode == 0 else done.returncode] += 1
        if library == "libzmq" and -done.returncode in (signal.SIGABRT, signal.SIGSEGV):  # The manual names this end.
            assert "txcoord:" not in done.stderr
            continue
        assert done.returncode == 0, f"{n}: {done.stderr}"
        if not refused:
            break
        if library == "libtxcoord" and outcome[1] != "TXC_OK":
            assert re.search("memory|open files|thread|random numbers", outcome[2]), done.stderr
    print(ends)
    assert not refused and ends["libtxcoord", "TXC_ENOMEM"] and ends["libtxcoord", "TXC_ROLLED_BACK"]
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 180, "all branches have ended")
    sql = f"SELECT id FROM acct WHERE bal <> 100 AND id BETWEEN {first} AND {first + 1999}"
    moved = set(map(int, cluster.postgres.psql("-c", sql).split()))
    assert moved == set(map(int, cluster.mariadb.sql(sql).split()))
    assert not {"TXC_MIXED", "TXC_HAZARD", "TXC_UNKNOWN"} & set(outcomes.values())
    assert moved & outcomes.keys() == {account for account, outcome in outcomes.items() if outcome == "TXC_OK"}


def test_a_leak_is_found(cluster):
    assert "s_blocks" in run(cluster.path("refusals"), "exec", "0", "1", "leak", status=1, env=cluster.environment())
