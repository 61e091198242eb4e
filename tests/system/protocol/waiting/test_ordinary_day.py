# SPDX-License-Identifier: Apache-2.0
"""No call fails while many callers work with default settings, and the daemons are restarted, moved and added."""
import concurrent.futures
import contextlib
import functools
import itertools
import sys
import threading
import time
from pathlib import Path

import pytest

import golang
import jvm
import txcoord
from day import Callers, default_cluster, stop_as_planned
from group import Group
from paths import TOP
from shop import Gateway

HERE = Path(__file__).parent
BUSY_ROW = 0
SHARES = {"C, agents": 3, "C, one shot": 3, "Python, all features": 3, "Python, too": 3, "C, own connections": 2,
          "Java": 3, "Go, over HTTP": 3}  # twentieths of the callers
OWN_SHARES = 8


def commands(cluster, directory):
    golang.build(directory / "go", HERE / "callers.go")
    classes = jvm.javac(directory, [HERE / "Callers.java"], *jvm.JDBC)
    c = f"{cluster.build}/tests/system/protocol/waiting/callers"
    python = ["env", f"PYTHONPATH={TOP}/clients/python", sys.executable, "-B", HERE / "callers.py"]
    return {"C, agents": [c, "agents"], "C, one shot": [c, "oneshot"], "C, own connections": [c, "own"],
            "Go, over HTTP": [directory / "go"], "Python, all features": python, "Python, too": python,
            "Java": jvm.java(classes, "Callers", properties=cluster.properties)}


def make_reports(cluster, seconds, stops):
    """Returns the number of reports.  Each holds a connection of both agents, and is followed by a pause as long."""
    def report(tx):
        tx.execute("bank_my", "SELECT sum(bal) FROM acct")
        tx.execute("bank_pg", f"SELECT sum(bal), pg_sleep({seconds}) FROM acct")

    with txcoord.Client(cluster.endpoint) as client:
        for count in itertools.count(1):
            txcoord.run(client, report)
            if stops.wait(seconds):
                return count


def restart(cluster, gate, name):
    stop_as_planned(cluster, name)
    if name == "txgate":
        gate.start()
    else:
        cluster.restart(name)
    cluster.group.await_settled()
    cluster.wait_ready()


def replace_a_replica(cluster):
    """Adds a replica, and removes the one that an earlier call has added."""
    newest = max(cluster.group.members)
    cluster.group.add(newest + 1)
    cluster.group.await_settled()
    if newest > cluster.group.size:
        stop_as_planned(cluster, cluster.group.name(newest))
        del cluster.processes[cluster.group.name(newest)]
        cluster.group.remove(newest)


def planned_changes(cluster, gate):
    """Returns a function for each change."""
    def move_the_leader():
        cluster.group.transfer(cluster.group.followers()[-1])

    restarts = [functools.partial(restart, cluster, gate, name) for name in cluster.processes]
    return [*restarts, move_the_leader, functools.partial(replace_a_replica, cluster), move_the_leader]


def total(server):
    return int(server.rows("SELECT sum(bal) FROM acct")[0][0])


def spend_a_day(directory, callers, seconds, report_seconds, seed):
    """PostgreSQL's agent has a standby, and MariaDB's has none.  Each planned change is made at least once."""
    with default_cluster(pools=callers * OWN_SHARES // 20, standbys=["pg"], replicas=3) as cluster, \
            concurrent.futures.ThreadPoolExecutor(1) as threads:
        gate = Gateway(cluster).start()
        cluster.variables |= gate.environment()
        changes, before = planned_changes(cluster, gate), total(cluster.postgres)
        cluster.variables |= {"SEED": str(seed), "TOTAL": str(2 * before)}
        accounts = (BUSY_ROW if number % 10 == 0 else number for number in itertools.count())
        stops, n_changes = threading.Event(), 0
        with contextlib.ExitStack() as stack:
            programs = {name: stack.enter_context(
                Callers(cluster, command, itertools.islice(accounts, callers * SHARES[name] // 20)))
                for name, command in commands(cluster, directory).items()}
            stack.callback(stops.set)
            reports = threads.submit(make_reports, cluster, report_seconds, stops)
            until = time.monotonic() + seconds
            while True:
                for program in programs.values():
                    program.await_calls(callers // 4)
                if n_changes >= len(changes) and time.monotonic() >= until:
                    break
                changes[n_changes % len(changes)]()
                n_changes += 1
        print(f"\n{n_changes} planned changes")
        for name, program in programs.items():
            print(f"{name:20}{program.commits:8} commits{program.failures.total():8} failed calls"
                  f"{program.retries:8} retries, longest call {program.longest_ms / 1000:.1f} s")
        assert {name: program.failures for name, program in programs.items() if program.failures} == {}
        print(f"{reports.result()} reports")
        commits = sum(program.commits for program in programs.values())
        assert (total(cluster.postgres), total(cluster.mariadb)) == (before - commits, before + commits)


@pytest.mark.slow
@pytest.mark.timing
@pytest.mark.hunt(minutes=6, rounds=5, weight=4)
def test_a_whole_day(tmp_path, rounds, seed, monkeypatch):
    """--rounds gives its length in minutes."""
    monkeypatch.setattr(Group, "election", None)
    spend_a_day(tmp_path, callers=200, seconds=60 * (rounds or 1), report_seconds=30, seed=seed)
