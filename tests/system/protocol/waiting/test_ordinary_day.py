# SPDX-License-Identifier: Apache-2.0
"""No call fails while many callers work with default settings, and every daemon is restarted as planned."""
import concurrent.futures
import contextlib
import itertools
import os
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

import jvm
import txcoord
from day import Callers, default_cluster, stop_as_planned
from group import Group
from paths import TOP
from shop import Gateway

HERE = Path(__file__).parent
BUSY_ROW = 0
SHARES = {"C, agents": 3, "C, agents, too": 3, "C, one shot": 4, "Python": 2, "C, own connections": 2, "Java": 3,
          "Go": 3}  # twentieths of the callers
OWN_SHARES = 8


def commands(cluster, directory):
    shutil.copytree(f"{TOP}/clients/go", directory / "src/txcoord")
    subprocess.run(["go", "build", "-o", directory / "go", HERE / "callers.go"], check=True, env=os.environ | {
        "GO111MODULE": "off", "GOPATH": f"{directory}:/usr/share/gocode", "GOCACHE": os.path.abspath("go-cache")})
    classes = jvm.javac(directory, [HERE / "Callers.java"], *jvm.JDBC)
    c = f"{cluster.build}/tests/system/protocol/waiting/callers"
    return {"C, agents": [c, "agents"], "C, agents, too": [c, "agents"], "C, one shot": [c, "oneshot"],
            "C, own connections": [c, "own"], "Go": [directory / "go"],
            "Python": ["env", f"PYTHONPATH={TOP}/clients/python", sys.executable, "-B", HERE / "callers.py"],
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


def total(server):
    return int(server.rows("SELECT sum(bal) FROM acct")[0][0])


def spend_a_day(directory, callers, seconds, report_seconds):
    """PostgreSQL's agent has a standby, and MariaDB's has none.  Each daemon is restarted at least once."""
    with default_cluster(pools=callers * OWN_SHARES // 20, standbys=["pg"], replicas=3) as cluster, \
            concurrent.futures.ThreadPoolExecutor(1) as threads:
        gate = Gateway(cluster).start()
        cluster.variables |= gate.environment()
        daemons, before = list(cluster.processes), total(cluster.postgres)
        accounts = (BUSY_ROW if number % 10 == 0 else number for number in itertools.count())
        stops, restarts = threading.Event(), 0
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
                if restarts >= len(daemons) and time.monotonic() >= until:
                    break
                restart(cluster, gate, daemons[restarts % len(daemons)])
                restarts += 1
        print(f"\n{restarts} restarts")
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
def test_a_whole_day(tmp_path, rounds, monkeypatch):
    """--rounds gives its length in minutes."""
    monkeypatch.setattr(Group, "election", None)
    spend_a_day(tmp_path, callers=200, seconds=60 * (rounds or 1), report_seconds=30)
