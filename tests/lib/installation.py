# SPDX-License-Identifier: Apache-2.0
"""A cluster that an operator makes and changes by the pages of doc/operations, with its databases and its load.

The operator's shell, the databases, the load and Prometheus run in the hub of the network, which never restarts.  The
pages' addresses are replaced by those of this network, and nothing else.
"""
import collections
import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

import network
from certificates import key_for, make_certificate
from databases import MariaDb, Postgres
from day import PROGRAMS, Callers
from network import HUB
from paths import TOP
from processes import Process, poll

PASSWORD = "Adm1n-secret"
PATIENCE = 240
GRANTS = "--grant bank_pg:acct --grant bank_my:acct"  # for txctl init
TRANSFER = ("txsql -c '\\begin' -c '@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 0' "
            "-c '@bank_my UPDATE acct SET bal = bal + 1 WHERE id = 0' -c '\\commit'")


def blocks(page, heading, language="sh"):
    text = Path(TOP, "doc/operations", page).read_text(encoding="utf-8").replace("10.0.0.", "10.77.0.")
    text = re.sub(r"db\d\.example", network.Network.address(HUB), text)
    section = text.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```", section, re.MULTILINE | re.DOTALL)


def lines(script):
    """Returns the commands of a script, each on one line."""
    return [" ".join(line.split()) for line in script.replace("\\\n", "").replace("&&\n", "&&").strip().splitlines()]


def steps(said):
    """Returns the steps that txctl has printed."""
    return lines(said.partition("Stop if one fails.\n")[2])


def install_programs(prefix):
    """Copies the programs of the build, because the daemons' users may be unable to read the build directory."""
    for directory in ("bin", "lib/txcoord/plugins"):
        os.makedirs(f"{prefix}/{directory}")
    for name in ("txcoord", "txagent", "txgate", "txctl", "txsql"):
        shutil.copy(next(filter(os.path.exists, (f"src/{name}/.libs/{name}", f"src/{name}/{name}"))), f"{prefix}/bin")
    shutil.copy("src/libtxcoord/.libs/libtxcoord.so.3", f"{prefix}/lib")
    shutil.copy("src/txcoord-dev/txcoord-dev", f"{prefix}/bin")
    for name in ("pgsql", "mysql", "http"):
        shutil.copy(f"plugins/{name}/.libs/txc_rm_{name}.so", f"{prefix}/lib/txcoord/plugins")


class Installation(contextlib.ExitStack):
    """Call start() inside of the block.  A subclass provides the machines or the node."""

    gates = ()  # the URLs at which transactions begin
    scraped = ()  # HOST:PORT of each txgate

    mariadb_options = ()
    has_tls = True  # of the databases; the programs trust their certificate as they would a public one
    postgres_method = "scram-sha-256"

    def start(self, hosts):
        if lacking := network.missing():
            pytest.skip(f"these tests need {lacking}")
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="txc-site.")))
        self.folder.chmod(0o755)
        self.home, self.usr, self.log_folder = (self.folder / name for name in ("home", "usr", "logs"))
        self.home.mkdir()
        self.log_folder.mkdir()
        install_programs(self.usr)
        self.network = network.Network(hosts)
        self.callback(self.network.remove)
        self.prefix = self.network.inside(HUB)
        self.variables = {"PATH": f"{self.usr}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME": str(self.home),
                          "LD_LIBRARY_PATH": f"{self.usr}/lib", "PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD}
        self.load = self.prometheus = None
        self._start_databases()

    def _start_databases(self):
        table = ("CREATE TABLE acct (id int PRIMARY KEY, bal int); INSERT INTO acct VALUES " +
                 ", ".join(f"({account}, 0)" for account in range(10)))
        self.postgres = Postgres(f"{self.folder}/pg", ["listen_addresses=*", "max_connections=100"])
        Path(self.postgres.data, "pg_hba.conf").write_text(
            f"local all all trust\nhost all all all {self.postgres_method}\n")
        self.mariadb = MariaDb(f"{self.folder}/my", ["--skip-networking=0", "--bind-address=*", "--skip-name-resolve",
                                                     "--max-connections=151", *self.mariadb_options])
        if self.has_tls:
            self._give_databases_tls()
        for server in (self.postgres, self.mariadb):
            self.callback(server.stop)
            with self.network.entered(HUB):
                server.start()
        self.postgres.psql("-c", "CREATE DATABASE bank", "-c", "CREATE DATABASE orders",
                           "-c", f"ALTER ROLE postgres PASSWORD '{PASSWORD}'", database="postgres")
        for database in ("bank", "orders"):
            self.postgres.psql("-c", table, database=database)
        self.mariadb.sql(f"CREATE DATABASE bank; USE bank; {table}; CREATE USER root@'%' IDENTIFIED BY '{PASSWORD}';"
                         "GRANT ALL ON *.* TO root@'%' WITH GRANT OPTION", database=None)

    def _give_databases_tls(self):
        certificate, key = make_certificate(self.folder, self.network.address(HUB), "fd77::254")
        self.variables["SSL_CERT_FILE"] = str(certificate)
        self.postgres.settings += ["ssl=on", f"ssl_cert_file={certificate}",
                                   f"ssl_key_file={key_for(self.postgres, key)}"]
        self.mariadb.options += [f"--ssl-cert={certificate}", f"--ssl-key={key_for(self.mariadb, key)}"]

    def environment(self):
        return self.variables

    def logs(self):
        return self.run(f"tail -n 30 {self.log_folder}/*").stdout

    # --- the operator

    def run(self, script):
        return subprocess.run([*self.prefix, "bash", "-ec", f"cd {self.home}\n{script}"], env=self.variables, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=700,
                              check=False)

    def must(self, script):
        done = self.run(script)
        assert done.returncode == 0, f"{script}\n{done.stdout}\n{self.logs()}"
        return done.stdout

    def refused(self, script):
        done = self.run(script)
        assert done.returncode != 0, f"{script}\n{done.stdout}"
        return done.stdout

    def take_steps(self, said):
        """Does what txctl says, until nothing is left.  Returns the commands."""
        taken = []
        while "Nothing is left to do" not in said:
            assert steps(said) and len(taken) < 30, said
            for step in steps(said):
                if given := re.match(r"#.* cluster/(\w+)", step):
                    self.give(given[1], restarts="and restart" in step)
                elif not step.startswith("#"):
                    said = self.must(step)
                    taken += step.split(" && ")
        return taken

    def give(self, path, restarts=False):
        """Programs have copies of their files, which change only when a step says so."""
        self.must(f"mkdir -p given; cp -rT cluster/{path} given/{path}")
        if restarts and self.load and path == "application":
            self.load.restart()

    def edit(self, difference):
        """Changes the first place of the description that fits.  The page may have its lines deeper than the file."""
        path = self.home / "cluster/cluster.cfg"
        old, new = ("".join(f"\n{line[1:]}" for line in difference.splitlines() if line[0] != sign) for sign in "+-")
        if old not in path.read_text():
            old, new = (text.replace("\n    ", "\n") for text in (old, new))
        assert old in path.read_text()
        path.write_text(path.read_text().replace(old, new, 1))

    def change(self, difference):
        """Returns the commands that the change has taken, after the edit."""
        self.edit(difference)
        (command,) = blocks("cluster.md", "How a change works")
        taken = [command, *self.take_steps(self.must(command))]
        print(f"\none edit and {len(taken)} commands")
        return taken

    def status(self):
        return json.loads(self.run("TXCOORD_CONFIG=cluster/operator/client.cfg txctl status --json 2>/dev/null").stdout)

    def await_health(self):
        poll(lambda: self.status().get("healthy"), PATIENCE, "the cluster is healthy")

    def members(self):
        return sorted(member["replica"] for member in self.status()["members"])

    # --- applications

    def totals(self):
        return [int(server.rows("SELECT sum(bal) FROM acct")[0][0]) for server in (self.postgres, self.mariadb)]

    def transfer(self, directory="given/application"):
        first, second = self.totals()
        assert "committed" in self.must(f"TXCOORD_CONFIG={directory}/client.cfg {TRANSFER}")
        poll(lambda: self.totals() == [first - 1, second + 1], PATIENCE, "both databases have the transfer")

    @contextlib.contextmanager
    def under_load(self):
        """During the block no call may fail, and no critical alert may fire.  The sums must fit the commits."""
        (first, second), alerts = self.totals(), self.critical_alerts()
        with Load(self) as load:
            self.load = load
            load.callback(setattr, self, "load", None)
            load.restart()
            yield
            load.await_calls()
        commits = sum(program.commits for program in load.programs)
        print(f"\n{commits} commits, {sum(program.retries for program in load.programs)} retries, "
              f"longest calls in C and over HTTP: {[program.longest_ms for program in load.programs]} ms")
        if any(program.longest_ms > 5000 for program in load.programs):
            print(self.logs())
        assert not sum((program.failures for program in load.programs), collections.Counter()), self.logs()
        poll(lambda: self.totals() == [first - commits, second + commits], 30, "the sums fit the commits")
        assert self.critical_alerts() == alerts

    # --- monitoring

    def start_prometheus(self):
        (self.folder / "prometheus.yml").write_text(json.dumps({
            "global": {"scrape_interval": "10s", "evaluation_interval": "5s"},
            "rule_files": [f"{TOP}/contrib/monitoring/alerts.yml"],
            "scrape_configs": [{"job_name": "txcoord", "scheme": "https", "static_configs": [{"targets": self.scraped}],
                                "tls_config": {"ca_file": f"{self.home}/cluster/console/ca.pem"}}]}))
        self.prometheus = Process([*self.prefix, "prometheus", f"--config.file={self.folder}/prometheus.yml",
                                   f"--storage.tsdb.path={self.folder}/series"], self.folder / "prometheus.log")
        self.callback(self.prometheus.kill)
        poll(lambda: self.run("curl -sf localhost:9090/-/ready").returncode == 0 and
             len(self.query("txcoord_healthy == 1")) == len(self.scraped), PATIENCE, "Prometheus reaches each txgate")

    def query(self, expression):
        answer = self.must(f"curl -sf localhost:9090/api/v1/query --data-urlencode 'query={expression}'")
        return json.loads(answer)["data"]["result"]

    def critical_alerts(self):
        """Returns how often each critical alert has been seen firing."""
        expression = 'count_over_time(ALERTS{severity="critical", alertstate="firing"}[1d])'
        return {str(one["metric"]): one["value"][1] for one in self.query(expression)} if self.prometheus else {}


class Load(contextlib.ExitStack):
    """Callers in C and over HTTP, with the files that the application was given."""

    def __init__(self, site):
        super().__init__()
        self.site, self.programs = site, []
        self.running = self.enter_context(contextlib.ExitStack())

    def restart(self):
        self.running.close()
        files = self.site.home / "given/application"
        endpoints = re.search(r"coordinator = (.*)", (files / "client.cfg").read_text())[1]
        start = [*self.site.prefix, "env", f"TXCOORD={endpoints}", f"TXCOORD_KEY={files}/application.key",
                 f"TXCOORD_KEYRING={files}/keyring", f"TXGATES={' '.join(self.site.gates)}", "PAUSE_MS=50",
                 f"SSL_CERT_FILE={files}/ca.pem"]
        for command, accounts in (([os.path.abspath(f"{PROGRAMS}/callers"), "agents"], (1, 2, 3)),
                                  ([sys.executable, "-I", f"{TOP}/{PROGRAMS}/http_callers.py"], (4, 5))):
            self.programs.append(self.running.enter_context(Callers(self.site, [*start, *command], accounts)))
        self.await_calls()

    def await_calls(self):
        for program in self.programs[-2:]:
            program.await_calls(10)
