# SPDX-License-Identifier: Apache-2.0
"""The real programs of version 0.6 run a cluster.  Under load, its daemons are then replaced one at a time.

The steps are those of "Upgrading" in doc/operations/runbook.md, and the promises those of releases.md.  The load uses
the library of 0.6 throughout, and none of its calls may fail.  The test needs the history of git.
"""
import contextlib
import os
from pathlib import Path

import pytest

import txcoord
from cluster import await_nothing_in_doubt, poll
from day import PROGRAMS, Callers, default_cluster, stop_as_planned
from paths import TOP
from programs import NICE, install_once, run
from shop import Gateway

pytestmark = pytest.mark.environment

COMMIT_OF_0_6 = "91935651"
CALLS_PER_STEP = 30  # of each program


@pytest.fixture(scope="module")
def old_build():
    def build(tree):
        tree.mkdir()
        run("git", "-c", "safe.directory=*", "-C", TOP, "archive", f"--output={tree}/source.tar", COMMIT_OF_0_6)
        run("sh", "-ec", "tar -xf source.tar; ./bootstrap; ./configure --without-java CFLAGS=-O0", cwd=tree)
        for target in "all", f"{PROGRAMS}/callers":
            run(*NICE, "make", f"-j{os.cpu_count()}", target, cwd=tree)

    return str(install_once(f"txcoord-{COMMIT_OF_0_6}", build))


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
    """Returns the gtrid.  The callers use only two-phase commit."""
    def commits():
        status, out, _ = cluster.txsql("\\begin 3pc", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 100;",
                                       "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 100;", "\\commit")
        assert status in (0, 3), out  # 3: rolled back, for example because the new leader lacks an agent
        return status == 0 and next(word for word in out.split() if word.startswith("txc-"))

    return poll(commits, 60, "a three-phase commit succeeds")


class Upgrade(contextlib.ExitStack):
    """A running cluster of the old build, and its callers."""

    def start(self, old, new):
        self.old, self.new = old, new
        self.cluster = self.enter_context(default_cluster(build=old, pools=10, standbys=["pg"], replicas=3,
                                                          settings={"whole_database": False}))
        self.gate = Gateway(self.cluster).start()
        self.cluster.variables |= self.gate.environment()
        self.before = total(self.cluster.postgres), total(self.cluster.mariadb)
        self.gtrids = []  # of the three-phase commits

        self.load = self.enter_context(contextlib.ExitStack())
        accounts = {"agents": (1, 2, 3), "oneshot": (4, 6), "own": (7, 8, 9)}
        self.callers = [self.load.enter_context(Callers.in_c(self.cluster, kind, accounts[kind])) for kind in accounts]
        self.check_commits()
        assert [builds_in(callers.child.pid, old, new) for callers in self.callers] == [[old]] * len(accounts)

    def check_commits(self):
        for callers in self.callers:
            callers.await_calls(CALLS_PER_STEP)
            assert not callers.failures, "calls have failed"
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


def test_the_daemons_are_replaced_one_at_a_time(old_build):
    new_build = os.getcwd()
    with Upgrade() as upgrade:
        upgrade.start(old_build, new_build)
        cluster = upgrade.cluster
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

        upgrade.load.close()
        assert [callers.failures for callers in upgrade.callers if callers.failures] == []
        await_nothing_in_doubt(cluster)
        commits = len(upgrade.gtrids) + sum(callers.commits for callers in upgrade.callers)
        assert (total(cluster.postgres), total(cluster.mariadb)) == (upgrade.before[0] - commits,
                                                                     upgrade.before[1] + commits)
        with txcoord.Client(cluster.endpoint) as client:
            assert {client.outcome(gtrid) for gtrid in upgrade.gtrids} == {txcoord.Code.OK}
            assert client.get_entry("/setting").text == "kept"
        poll(lambda: cluster.txctl("status")[0] == 0, 90, "the cluster is healthy")
        print(f"{commits} commits, {sum(callers.retries for callers in upgrade.callers)} retries")


def test_control_a_setup_that_drops_a_function_of_the_old_library_is_noticed(old_build):
    with Upgrade() as upgrade:
        upgrade.start(old_build, os.getcwd())
        upgrade.cluster.postgres.rows("DROP FUNCTION txcoord.mark_enlisted_branch")
        with pytest.raises(AssertionError, match="calls have failed"):
            upgrade.check_commits()
