# SPDX-License-Identifier: Apache-2.0
"""While the real daemons of version 0.6 run, the new txctl tells what the new agents will refuse."""
import json
import os
import signal
import subprocess
import time
from pathlib import Path

import pytest

from cluster import Cluster, poll
from databases import free_port, set_up
from test_previous_release import old_build, transfer_in_three_phases  # noqa: F401 (a fixture)

pytestmark = pytest.mark.environment("releases")


class Site(Cluster):
    """One machine with the files of txctl init.  `build` decides which version the next program has."""

    def __init__(self, build):
        super().__init__(build=build, settings={"mariadb": ["--log-bin=bin", "--binlog-format=ROW", "--server-id=1"]})
        self.directory = Path(self.path("cluster"))
        self.endpoint = f"tcp://127.0.0.1:{free_port()}"

    def plugins(self):
        return f"{self.build}/plugins/pgsql/.libs:{self.build}/plugins/mysql/.libs"

    def environment(self):
        return super().environment() | {"TXC_PLUGIN_PATH": self.plugins()}

    def tool(self, name, *arguments, text=""):
        who = "application" if name == "txsql" else "operator"
        self.variables["TXCOORD_CONFIG"] = f"{self.directory}/{who}/client.cfg"
        return super().tool(name, *arguments, text=text)

    def manage(self, command, *arguments):
        """Returns the exit status and all output."""
        done = subprocess.run([self.program("txctl"), command, f"--plugins={self.plugins()}", self.directory,
                               *arguments], env=self.environment(), stdin=subprocess.DEVNULL, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout

    def start(self):
        self.start_databases(rows=200)
        agent = f"127.0.0.1:{free_port()}"
        status, said = self.manage("init", "--work=shop", "--replicas", self.endpoint.removeprefix("tcp://"),
                                   f"bank_pg@{agent}={self.postgres.url()}", f"bank_my@{agent}={self.mariadb.url()}")
        assert status == 0, said
        config = f"{self.directory}/host1/txcoord.cfg"
        assert self.tool("txcoord", "--config", config, "--init")[0] == 0
        self.start_daemon("txcoord", ["--config", config], "txcoord")
        self.restart_agent()
        assert "Nothing is left to do" in self.manage("apply")[1]

    def restart_agent(self):
        if "agent" in self.processes:
            self.processes["agent"].stop(60)
        self.start_daemon("agent", ["--config", f"{self.directory}/host1/txagent.cfg"], "txagent")

    def accept(self, rm, check):
        path = self.directory / "cluster.cfg"
        section = f"    {rm}\n"
        path.write_text(path.read_text().replace(section, f"{section}        settings\n            accept = {check}\n"))

    def foreseen(self, result="failed"):
        """The checks of doctor that concern the upgrade."""
        checks = json.loads(self.txctl("--json", "--timeout=30s", "doctor")[1])["checks"]
        return {f"{one['subject']} {one['check']}" for one in checks
                if one["result"] == result and "after the upgrade" in one["consequence"]}

    def transfer(self):
        status, _, errors = self.txsql("\\begin 5s", "@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 1;",
                                       "@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 1;", "\\commit")
        print(errors, end="")
        return status == 0


def test_doctor_and_apply_name_the_refusals_while_the_old_agents_run(old_build, monkeypatch):  # noqa: F811
    new_build = os.getcwd()
    monkeypatch.setenv("TXC_BUILD", new_build)  # The cluster changes this variable.
    with Site(old_build) as site:
        site.start()
        site.others.append(site.postgres.replica(site.path("standby")))
        site.postgres.psql("-c", "ALTER SYSTEM SET full_page_writes = off", "-c", "SELECT pg_reload_conf()")
        site.mariadb.sql("CREATE TABLE _acct_gho LIKE acct")
        poll(site.transfer, 30, "version 0.6 commits with these settings")

        site.build = new_build
        unsafe = {"bank_pg full_page_writes", "bank_my sync_binlog", "bank_my gh_ost", "bank_my asynchronous_failover"}
        assert site.foreseen() == unsafe
        transfer_in_three_phases(site)
        assert site.foreseen() == unsafe | {"bank_pg three_phase"}

        state = (site.directory / "state.json").read_text()
        for command in "plan", "apply":
            status, said = site.manage(command)
            assert status == 1 and all(f"accept = {one.split()[1]}" in said for one in site.foreseen()), said

        site.postgres.psql("-c", "ALTER SYSTEM RESET full_page_writes", "-c", "SELECT pg_reload_conf()")
        site.mariadb.sql("DROP TABLE _acct_gho; SET GLOBAL sync_binlog = 1")
        site.accept("bank_my", "asynchronous_failover")
        status, said = site.manage("apply")
        assert status == 1 and "accept = three_phase" in said and "bank_my" not in said, said
        assert (site.directory / "state.json").read_text() == state

        # The old agent takes the statements, and doctor sees them there.
        site.accept("bank_pg", "three_phase")
        status, said = site.manage("apply")
        assert status == 0, said
        site.build = old_build
        site.processes["txcoord"].signal(signal.SIGHUP)
        site.restart_agent()
        site.build = new_build
        assert "Nothing is left to do" in site.manage("apply")[1]
        assert site.foreseen() == set() and "has no effect" not in site.txctl("--timeout=30s", "doctor")[1]

        site.restart_agent()
        poll(site.transfer, 30, "the new agent commits")
        assert "refuses new transactions" not in site.tail("agent", 1000)


def test_the_old_agents_serve_after_the_new_setup(old_build, monkeypatch):  # noqa: F811
    new_build = os.getcwd()
    monkeypatch.setenv("TXC_BUILD", new_build)
    with Site(old_build) as site:
        site.start()
        site.mariadb.sql("SET GLOBAL sync_binlog = 1")
        poll(site.transfer, 30, "version 0.6 commits")

        def set_up_with(build):
            monkeypatch.setenv("TXC_BUILD", build)
            for server in site.postgres, site.mariadb:
                set_up(server.url(), work="shop")

        set_up_with(new_build)
        end = time.monotonic() + 3  # An agent reads the version each second.
        while time.monotonic() < end:
            assert site.transfer()
        site.restart_agent()
        poll(site.transfer, 30, "an old agent starts on the new schema")
        checks = json.loads(site.txctl("--json", "--timeout=30s", "doctor")[1])["checks"]
        assert {one["result"] for one in checks if one["check"] in ("rights", "privileges", "binlog_repair")} == {"ok"}

        set_up_with(old_build)
        assert site.transfer()


def test_doctor_and_apply_warn_of_standbys_that_the_new_agent_may_not_see(old_build, monkeypatch):  # noqa: F811
    new_build = os.getcwd()
    monkeypatch.setenv("TXC_BUILD", new_build)
    with Site(old_build) as site:
        site.start()
        site.mariadb.sql("SET GLOBAL sync_binlog = 1")
        site.accept("bank_my", "asynchronous_failover")
        site.build = new_build
        assert site.foreseen("warning") == set()

        site.others.append(site.postgres.replica(site.path("standby")))
        site.foreseen()  # The old agent examines the server when doctor asks.
        status, said = site.manage("apply")
        assert status == 0 and said.count("GRANT pg_read_all_stats") == 1, said

        site.postgres.psql("-c", "REVOKE pg_read_all_stats FROM shop_recovery")
        assert site.foreseen("warning") == {"bank_pg asynchronous_failover"}

        site.restart_agent()
        poll(lambda: "GRANT pg_read_all_stats" in site.tail("agent", 1000), 30, "the new agent refuses")
        site.postgres.psql("-c", "GRANT pg_read_all_stats TO shop_recovery")
        poll(site.transfer, 30, "the new agent commits")
