# SPDX-License-Identifier: Apache-2.0
"""A whole installation for tests and benchmarks: private PostgreSQL and MariaDB, a coordinator, two agents.

Everything lives in one temporary folder and on unix sockets in it, or in network namespaces of its own; no service, no
port, no file of the system's own configuration is used.  Processes are ended by pid.  As root the databases run as
their own users.
"""
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile

from databases import MariaDb, Postgres, Template
from group import Group
from processes import Failure, Process, is_stopped, poll

__all__ = ["Cluster", "Failure", "Process", "await_nothing_in_doubt", "balances", "mem_value", "poll"]

MAY_LOSE = "accept = asynchronous_failover"  # A store without a file loses its commits when its agent restarts.


class Cluster:
    """The whole of it.  Use as a context manager."""

    parent = None  # of the clusters' directories.  None: the usual temporary directory.
    entered = []  # the clusters that are running
    last_logs = []  # logs() of the last cluster that an exception has ended; its directory is gone

    def __init__(self, build=None, source=None, agents=("pg", "my"), settings=None, keep=False, replicas=1,
                 network=None):
        """replicas: how many coordinators; network: the namespaces they run in (network.py), if not in the test's
        own."""
        here = os.path.dirname(os.path.abspath(__file__))
        self.source = source or os.path.dirname(os.path.dirname(here))
        self.build = os.path.abspath(build or os.environ.get("TXC_BUILD", "."))
        os.environ["TXC_BUILD"] = self.build  # databases.set_up runs its txctl
        self.folder = tempfile.mkdtemp(prefix="txc.", dir=self.parent)
        os.chmod(self.folder, 0o755)
        self.agents = agents
        self.keep = keep
        self.settings = settings or {}
        self.database = self.settings.get("database", "bank")
        self.processes = {}
        self.started = []  # the name and the process of each daemon that was ever started
        self.restarted = set()  # kinds of agents whose earlier process the leader may still list
        self.leftovers = set()  # see leftovers.py
        self.others = []  # processes of a test's own that end with the cluster
        self.sections = {}  # of agents that a test makes up: kind -> its resource managers
        self.extra_environment = {}  # of the daemons
        self.variables = {}  # of the environment of all programs
        self.postgres = self.mariadb = None
        self.network = network
        self.disks = None  # those of the replicas (disks.py), if a test has them
        self.group = Group(self, replicas, network)
        self.endpoint = self.group.endpoints()  # of the coordinator, for applications and agents

    def __enter__(self):
        if not callable(signal.getsignal(signal.SIGTERM)):  # Under pytest, conftest.py has set a handler.
            signal.signal(signal.SIGTERM, lambda *unused: sys.exit(143))  # so that nothing is left behind then, either
        Cluster.entered.append(self)
        return self

    def __exit__(self, error=None, *unused):
        Cluster.entered = [cluster for cluster in Cluster.entered if cluster is not self]
        crashes = self.crashes()
        if error or crashes:
            Cluster.last_logs = self.logs()
        for process in [*self.others, *self.processes.values()]:
            process.kill()
        if self.disks:
            self.disks.remove()
        if self.network:
            self.network.remove()
        for server in (self.postgres, self.mariadb):
            if server and server.process:
                if isinstance(server, Postgres):
                    server.quit()
                server.kill()
        if not self.keep:
            shutil.rmtree(self.folder, ignore_errors=True)
        if crashes and not error:
            raise Failure("\n".join(crashes))

    def crashes(self):
        """Describes the daemons that an assertion or a sanitizer has ended.

        A test that waits for a death at a crash point would take such an end for its own work, and start the daemon
        again.
        """
        def last_words(process):
            with open(process.log, encoding="utf-8", errors="replace") as file:
                return "".join(line for line in file
                               if re.search(r"assert|invariant|Sanitizer|runtime error|^ +#\d", line))

        return [f"{name} has crashed:\n{last_words(process)}" for name, process in self.started
                if process.child.poll() in (-signal.SIGABRT, -signal.SIGSEGV, -signal.SIGBUS, -signal.SIGFPE)]

    def path(self, name):
        return os.path.join(self.folder, name)

    def program(self, name):
        """A program of the build tree, without libtool's wrapper where there is one."""
        where = {"txcoord": "src/txcoord", "txagent": "src/txagent", "txctl": "src/txctl", "txsql": "src/txsql",
                 "txgate": "src/txgate"}
        return os.path.join(self.build, where.get(name, os.path.dirname(name)), os.path.basename(name))

    def environment(self):
        # Programs are libtool's wrappers or link the library of the build tree.
        libraries = ":".join(os.path.join(self.build, f"src/{name}/.libs") for name in ("libtxcoord", "libtxcoord-tx"))
        return os.environ | self.variables | {"LD_LIBRARY_PATH": libraries + ":" +
                                              os.environ.get("LD_LIBRARY_PATH", "")}

    def outside(self):
        """What a command line begins with that runs where applications and agents do."""
        return self.network.inside("hub") if self.network else []

    def tool(self, name, *arguments, text=""):
        """Runs txctl or txsql; exit status, what it said, its errors."""
        done = subprocess.run([*self.outside(), self.program(name), *arguments], text=True, capture_output=True,
                              input=text, timeout=120, env=self.environment(), check=False)
        return done.returncode, done.stdout, done.stderr

    def txctl(self, *arguments):
        return self.tool("txctl", "--coordinator", self.endpoint, *arguments)

    def txsql(self, *commands, keep_going=False):
        """Runs commands as a user would."""
        options = ["-k"] if keep_going else []
        return self.tool("txsql", "-C", self.endpoint, *options, text="\n".join(commands) + "\n")

    # --- databases

    def start_databases(self, rows=1000, balance=1000000):
        """Starts both servers.  Each has a database `bank` with so many accounts, in which txctl setup has run."""
        last = bool(self.settings.get("last_resource"))
        postgres_settings = ["max_prepared_transactions=0"] if last else self.settings.get("postgres", ())
        mariadb_options = self.settings.get("mariadb", ())
        # The setup can depend on a server's settings, so only a server without own settings takes it from a template.
        key = self.build, bool(self.settings.get("managed")), self.settings.get("whole_database", True)
        self.postgres = Postgres(self.path("pg"), postgres_settings,
                                 template=None if postgres_settings else Template(key, self._set_up_postgres))
        self.mariadb = MariaDb(self.path("my"), mariadb_options, program=self.settings.get("mysqld"),
                               template=None if mariadb_options else Template(key, self._set_up_mariadb))

        self.postgres.start()
        if postgres_settings:
            self._set_up_postgres(self.postgres)
        self.postgres.psql("-c", f"INSERT INTO acct SELECT id, {balance} FROM generate_series(0, {rows - 1}) id",
                           "-c", "ANALYZE acct")

        self.mariadb.start()
        if mariadb_options:
            self._set_up_mariadb(self.mariadb)
        self.mariadb.sql(f"CALL bank_fill ({rows}, {balance})")

    def _set_up_postgres(self, server):
        server.psql("-c", "CREATE DATABASE bank", database="postgres")
        server.install(managed=bool(self.settings.get("managed")))
        server.psql("-v", "agent=txagent", "-v", "rows=0", "-f", f"{self.source}/sql/postgresql/bank.sql")

    def _set_up_mariadb(self, server):
        with open(f"{self.source}/sql/mariadb/bank.sql", encoding="utf-8") as file:
            server.sql(file.read(), database=None)
        server.install(whole_database=self.settings.get("whole_database", True))

    def allow_enlisting(self, app, database="bank"):
        """Lets the existing accounts with this name enlist their connections to both databases."""
        self.postgres.install(database, app=app)
        self.mariadb.install(database, app=app)

    # --- daemons

    def write(self, name, text):
        with open(self.path(name), "w", encoding="utf-8") as file:
            file.write(text)
        return self.path(name)

    def start_coordinator(self, *options):
        """The one replica of a group of one."""
        self.group.start(1, *options)

    def accept_lines(self, kind):
        """The lines `accept` of the database pg or my: the setting accept_pg or accept_my, or else what the options of
        its server need."""
        server = self.postgres if kind == "pg" else self.mariadb
        names = self.settings.get(f"accept_{kind}", server.risks() if server else ())
        return "".join(f"        accept = {name}\n" for name in names)

    def agent_config(self, kind):
        """The configuration of an agent: pg, my, both (of these), mem (two in-memory resource managers), mem_a or
        mem_b."""
        rms = {
            "pg": f"""    bank_pg
        plugin = pgsql
        connections = {self.settings.get("connections", 80)}
        lock_timeout = {self.settings.get("lock_timeout", "5s")}
        conninfo = "{self.postgres.conninfo("txagent", self.database) if self.postgres else ""}"
        last_resource = {int(bool(self.settings.get("last_resource")))}
{self.accept_lines("pg")}""",
            "my": f"""    bank_my
        plugin = mysql
        connections = {self.settings.get("connections", 80)}
        lock_timeout = {self.settings.get("lock_timeout", "5s")}
        socket = "{self.mariadb.socket if self.mariadb else ""}"
        user = txagent
        database = {self.database}
{"        early_prepare = 1" if self.settings.get("early_prepare") else ""}
{self.accept_lines("my")}""",
        }
        rms["both"] = rms["pg"] + rms["my"]
        for one, names in {"mem": ("mem_a", "mem_b"), "mem_a": ("mem_a",), "mem_b": ("mem_b",)}.items():
            rms[one] = "".join(f"""    {name}
        plugin = mem
        connections = {self.settings.get("connections", 80)}
        {f'file = "{self.path(name)}.store"' if self.settings.get("durable_mem") else MAY_LOSE}
""" for name in names)
        rms |= self.sections
        plugins = ":".join(os.path.join(self.build, name, ".libs")
                           for name in ("plugins/pgsql", "plugins/mysql", "plugins/xa", "plugins/http",
                                        "tests/lib/mem"))
        return f"""agent
    name = agent_{kind}
{self.agent_listens(kind)}
{self.group.coordinator_lines()}
    plugins = "{plugins}"
    inquiry = {self.settings.get("inquiry", "500ms")}
    heartbeat = {self.settings.get("heartbeat", "300ms")}
    scan = {self.settings.get("scan", "1s")}
{self.settings.get("agent", "")}
{self.settings.get(f"agent_{kind}", "")}
rm
{rms[kind]}"""

    def start_agent(self, kind, *options):
        if f"agent_{kind}" in self.processes:
            self.restarted.add(kind)
        config = self.write(f"agent_{kind}.cfg", self.agent_config(kind))
        self.start_daemon(f"agent_{kind}", ["--config", config, *options], program="txagent",
                          prefix=self.agent_prefix(kind))

    def agent_prefix(self, _kind):
        """The beginning of this agent's command line."""
        return self.outside()

    def start_daemon(self, name, arguments, program, prefix=()):
        if name in self.processes:
            self.processes[name].kill()  # of a case that failed
        environment = self.environment() | self.extra_environment
        if "TXC_CRASH_HITS_FOLDER" in os.environ:
            environment["TXC_CRASH_HITS"] = os.path.join(os.environ["TXC_CRASH_HITS_FOLDER"], name)
        # Without libtool's wrapper the pid is the daemon's own from the start.
        program = self.program(program)
        real = os.path.join(os.path.dirname(program), ".libs", os.path.basename(program))
        self.processes[name] = Process([*prefix, real if os.path.exists(real) else program, *arguments],
                                       self.path(f"{name}.log"), env=environment)
        self.started.append((name, self.processes[name]))

    def start_daemons(self):
        self.group.start_all()
        for kind in self.agents:
            self.start_agent(kind)
        self.wait_ready()

    def restart(self, name, *options):
        if name.startswith("txcoord"):
            self.group.start(self.group.number(name), *options)
        elif name == "postgres":
            self.postgres.start()
        elif name == "mariadb":
            self.mariadb.start()
        else:
            self.start_agent(name.removeprefix("agent_"), *options)

    def agent_endpoint(self, kind):
        """Where the test itself reaches the agent; and everybody else, unless the network has addresses for agents."""
        return f"ipc://{self.path(f'agent_{kind}.sock')}"

    def security(self, name):
        """The lines of a daemon's configuration that it needs for TCP: these networks hold nobody else, but for a test
        of keys."""
        keyring = getattr(self.network, "keyring", None)
        return [f'keyring = "{keyring}"', f'key = "{self.network.key(name)}"'] if keyring else ["insecure = 1"]

    def agent_listens(self, kind):
        """The lines of an agent's configuration that say where it is reached."""
        lines = [f'listen = "{self.agent_endpoint(kind)}"']
        if hasattr(self.network, "agent_endpoint"):
            lines += [f'listen = "{self.network.listens(kind)}"', f'advertise = "{self.network.agent_endpoint(kind)}"']
        if self.network:
            lines += self.security(f"agent_{kind}")
        return "\n".join(f"    {line}" for line in lines)

    def ask_agent(self, kind, *words):
        """An answer of an agent to txctl, parsed; {} if it gives none."""
        code, out, _ = self.txctl("--agent", self.agent_endpoint(kind), "--json", *words)
        return json.loads(out) if code == 0 or (code in (3, 4) and words == ("status",)) else {}

    def rms(self):
        """What the leader says about each resource manager, by name; {} while nobody leads."""
        leader = self.group.find_leader()
        return {rm["rm"]: rm for rm in self.group.status(leader).get("rms", [])} if leader else {}

    def _is_stale(self, rm):
        """True if the leader's entry is from an earlier process of the agent.

        It counts as up for five more seconds.
        """
        kind, process = rm["agent"].removeprefix("agent_"), self.processes.get(rm["agent"])
        if kind not in self.restarted or not process or not process.running() or is_stopped(process.pid):
            return False
        return rm["incarnation"] not in {own["incarnation"] for own in self.ask_agent(kind, "status").get("rms", ())}

    def wait_ready(self, seconds=60):
        """Until the coordinator leads and every agent's resource managers are up and have accepted its log."""
        expected = sum(2 if kind in ("mem", "both") else 1 for kind in self.agents)

        def ready():
            for name, process in self.processes.items():
                if name.startswith(("txcoord", "agent_")) and name not in self.group.dead and not process.running():
                    raise Failure(f"{name} ended at start: see {process.log}:\n" + self.tail(name))
            if not self.agents:
                return self.group.find_leader()
            accepted = [rm for rm in self.rms().values() if rm["up"] and rm["rm_state"] == "accepted"]
            return len(accepted) >= expected and not any(self._is_stale(rm) for rm in accepted)

        poll(ready, seconds, "the cluster is ready")
        self.restarted.clear()

    def logs(self):
        """The path and the last lines of each log file."""
        paths = sorted(path for path in glob.glob(self.path("*.log")) if os.path.isfile(path))
        return [(path, self.tail(os.path.basename(path).removesuffix(".log"))) for path in paths]

    def tail(self, name, lines=15):
        with open(self.path(f"{name}.log"), encoding="utf-8", errors="replace") as file:
            return "".join(file.readlines()[-lines:])


def balances(cluster, account=1):
    """Returns the balances of an account in PostgreSQL and in MariaDB."""
    sql = f"SELECT bal FROM acct WHERE id = {account}"
    return int(cluster.postgres.psql("-c", sql)), int(cluster.mariadb.sql(sql))


def mem_value(cluster, rm, key="k"):
    """Returns the number that an in-memory resource manager holds under a key."""
    status, out, errors = cluster.tool("txsql", "-C", cluster.endpoint, "-q", "-t", "-c", f"@{rm} get {key}")
    if status != 0:
        raise Failure(f"txsql: {errors}")
    return int(out.split()[1])


def await_nothing_in_doubt(cluster):
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt", "--older", "0")[1], 60, "nothing is in doubt")
