# SPDX-License-Identifier: Apache-2.0
"""The real programs of version 0.7 run a cluster.  Under load, its daemons are then replaced one at a time.

The steps and the promises are those of doc/operations/upgrading.md.  The load uses each interface with each isolation
level, through the libraries of 0.7 and those of today.  None of its calls may fail.  The test needs the history of git.
"""
import contextlib
import itertools
import os
import sys
import unittest.mock
from pathlib import Path

import pytest

import enlisted
import golang
import jvm
import txcoord
from cluster import await_nothing_in_doubt, poll
from day import PROGRAMS, Callers, default_cluster, stop_as_planned
from paths import COMMIT_OF_0_7, TOP
from programs import run
from releases import build_of
from shop import Gateway

pytestmark = pytest.mark.environment("releases")

HERE, CALLERS = Path(__file__).parent, Path(TOP, PROGRAMS)
LEVELS = ["default", "read_committed", "repeatable_read", "serializable"]
JAVA_LEVELS = 5  # Java also has READ_UNCOMMITTED.
PYTHON_FEATURES = 8  # in feature_callers.py


class Release:
    """The programs of the load, compiled with the libraries of one release."""

    def __init__(self, name, sources, build, directory):
        self.name, self.sources, self.build, self.directory = name, sources, build, directory
        folders = [f"{build}/src/{library}/.libs" for library in ("libtxcoord", "libtxcoord-tx")]
        self.variables = {"LD_LIBRARY_PATH": ":".join(folders), "TXCOORD_LIBRARY": f"{folders[0]}/libtxcoord.so.3",
                          "PYTHONPATH": f"{sources}/clients/python", "TXSQL": f"{build}/src/txsql/txsql"}

        drivers = run("pkg-config", "--cflags", "--libs", "libpq", "libmariadb").split()
        for source, library in (CALLERS / "callers.c", "txcoord"), (HERE / "tx_callers.c", "txcoord-tx"):
            run("cc", "-pthread", "-Wall", "-Werror", "-o", directory / source.stem, source, f"-I{build}",
                f"-I{sources}/src/include", *(f"-L{folder}" for folder in folders), f"-l{library}-pg",
                f"-l{library}-mysql", f"-l{library}", "-ltxcoord", *drivers, env=self.variables)

        golang.build(directory / "go", CALLERS / "callers.go", package=f"{sources}/clients/go")
        with unittest.mock.patch.dict(os.environ, TXC_BUILD=build):
            self.classes = jvm.javac(directory, [CALLERS / "Callers.java"], *jvm.JDBC, txcoord=jvm.library_of_make)

    def programs(self, cluster):
        """Yields the name of each program, its command, its variables, and how many calls cover all its cases."""
        python = [sys.executable, "-B", HERE / "feature_callers.py"]
        for kind in "agents", "oneshot", "own":
            yield f"C, {kind}", [self.directory / "callers", kind], {}, len(LEVELS)
        for level in LEVELS:
            variables = enlisted.configuration(cluster, f"isolation = {level}", name=f"tx_{level}.cfg")
            yield f"TX, {level}", [self.directory / "tx_callers"], variables, 1
        yield "Python", [*python, "python"], {}, PYTHON_FEATURES * len(LEVELS)
        yield "txsql", [*python, "txsql"], {}, len(LEVELS)
        yield "Java", jvm.java(self.classes, "Callers", properties=cluster.properties), {}, JAVA_LEVELS


@pytest.fixture(scope="module")
def releases(tmp_path_factory):
    build = build_of(COMMIT_OF_0_7)
    return (Release("0.7", build, build, tmp_path_factory.mktemp("old")),
            Release("today", TOP, os.getcwd(), tmp_path_factory.mktemp("new")))


def use_build(cluster, build):
    """The daemons that start from now on, and txctl, come from this build."""
    cluster.build = os.environ["TXC_BUILD"] = build


def builds_in(pid, *builds):
    """Returns those of the builds from which a process has loaded its program, a library or a plugin."""
    mapped = Path(f"/proc/{pid}/maps").read_text(encoding="utf-8")
    return [build for build in builds if f" {os.path.realpath(build)}/" in mapped]


def total(server):
    return int(server.rows("SELECT sum(bal) FROM acct")[0][0])


def transfer_in_three_phases(cluster):
    """Returns the gtrid."""
    def commits():
        status, out, _ = cluster.txsql("\\begin 3pc", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 100;",
                                       "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 100;", "\\commit")
        assert status in (0, 3), out  # 3: rolled back, for example because the new leader lacks an agent
        return status == 0 and next(word for word in out.split() if word.startswith("txc-"))

    return poll(commits, 60, "a three-phase commit succeeds")


class Upgrade(contextlib.ExitStack):
    """A running cluster of the old build, and its callers."""

    def start(self, old, new):
        self.old, self.new = old.build, new.build
        self.cluster = self.enter_context(default_cluster(build=self.old, pools=30, standbys=["pg"], replicas=3,
                                                          settings={"whole_database": False}))
        self.gate = Gateway(self.cluster).start()
        self.before = total(self.cluster.postgres), total(self.cluster.mariadb)
        self.cluster.variables |= self.gate.environment()
        self.cluster.variables |= {"TOTAL": str(sum(self.before)), "EACH_ISOLATION": "1", "PAUSE_MS": "20"}
        self.gtrids = []  # of the three-phase commits

        self.load = self.enter_context(contextlib.ExitStack())
        self.callers, self.n_cases = {}, {}
        self.accounts = itertools.count(101, 31)
        for release in old, new:
            for name, command, variables, n_cases in release.programs(self.cluster):
                self.start_program(f"{name}, {release.name}", command, release.variables | variables, n_cases)
        self.start_go(old)
        self.start_program("C of 0.7 with the library of today", [old.directory / "callers", "agents"], new.variables,
                           len(LEVELS))
        self.start_program("HTTP", [sys.executable, "-B", CALLERS / "http_callers.py"],
                           {"TXGATES": self.gate.url, "TXCOORD_KEY": self.cluster.path("shop.key")}, len(LEVELS))
        for callers in self.callers.values():  # All programs end their last calls at the same time.
            self.load.callback(callers.child.stdin.close)
        self.check_commits()

        for release, name in itertools.product((old, new), ("C, own", "TX, default", "Python", "Java")):
            pid = self.callers[f"{name}, {release.name}"].child.pid
            assert builds_in(pid, self.old, self.new) == [release.build], f"{name} has loaded the right library"

    def start_program(self, name, command, variables, n_cases):
        self.callers[name] = self.load.enter_context(Callers(self.cluster, command, [next(self.accounts)], **variables))
        self.n_cases[name] = n_cases

    def start_go(self, release):
        """The changelog has users upgrade txgate before the programs behind it."""
        self.start_program(f"Go, {release.name}", [release.directory / "go"], release.variables, len(LEVELS))

    def failures(self):
        return {name: callers.failures for name, callers in self.callers.items() if callers.failures}

    def check_commits(self):
        """Waits until each program has begun and ended each of its cases."""
        def calls(name):
            return self.callers[name].commits + self.callers[name].failures.total()

        for name, goal in {name: calls(name) + n_cases + 1 for name, n_cases in self.n_cases.items()}.items():
            poll(lambda: calls(name) >= goal or self.failures(), 180, f"{name} goes through all its cases")
        assert not self.failures(), "calls have failed"
        self.gtrids.append(transfer_in_three_phases(self.cluster))

    def replace(self, name, build):
        print(f"{name} becomes that of {build}")
        stop_as_planned(self.cluster, name)
        use_build(self.cluster, build)
        if name == "txgate":
            self.gate.start()
        else:
            self.cluster.restart(name)
        self.cluster.group.await_settled()
        self.cluster.wait_ready()
        poll(lambda: builds_in(self.cluster.processes[name].pid, self.old, self.new) == [build], 30,
             f"{name} runs the programs of {build}")
        self.check_commits()

    def let_lead(self, replica):
        self.cluster.group.transfer(replica)
        self.cluster.wait_ready()
        self.check_commits()


def test_the_daemons_are_replaced_one_at_a_time(releases):
    with Upgrade() as upgrade:
        upgrade.start(*releases)
        cluster, old_build, new_build = upgrade.cluster, upgrade.old, upgrade.new
        assert cluster.txctl("entry", "put", "/setting", "kept")[0] == 0

        # Each version leads the other one.  A replica can also return to the old version, after it has led.
        upgrade.replace("txcoord_1", new_build)
        upgrade.let_lead(2)
        upgrade.let_lead(1)
        upgrade.replace("txcoord_1", old_build)
        for replica in 1, 2, 3:
            upgrade.replace(f"txcoord_{replica}", new_build)

        for name in "agent_pg2", "agent_pg", "agent_my":
            upgrade.replace(name, new_build)
        cluster.postgres.install()
        cluster.mariadb.install(whole_database=False)
        upgrade.check_commits()

        # An agent can return, too, even after the setup.
        upgrade.replace("agent_my", old_build)
        for name in "agent_my", "txgate":
            upgrade.replace(name, new_build)
        upgrade.start_go(releases[1])
        upgrade.check_commits()

        upgrade.load.close()
        assert upgrade.failures() == {}
        await_nothing_in_doubt(cluster)
        commits = len(upgrade.gtrids) + sum(callers.commits for callers in upgrade.callers.values())
        assert (total(cluster.postgres), total(cluster.mariadb)) == (upgrade.before[0] - commits,
                                                                     upgrade.before[1] + commits)
        with txcoord.Client(cluster.endpoint) as client:
            assert {client.outcome(gtrid) for gtrid in upgrade.gtrids} == {txcoord.Code.OK}
            assert client.get_entry("/setting").text == "kept"
        poll(lambda: cluster.txctl("status")[0] == 0, 90, "the cluster is healthy")
        for name, callers in upgrade.callers.items():
            print(f"{name:40}{callers.commits:8} commits{callers.retries:8} retries")


def test_control_a_setup_that_drops_a_function_of_the_old_library_is_noticed(releases):
    with Upgrade() as upgrade:
        upgrade.start(*releases)
        upgrade.cluster.postgres.rows("DROP FUNCTION txcoord.mark_enlisted_branch")
        with pytest.raises(AssertionError, match="calls have failed"):
            upgrade.check_commits()
