# SPDX-License-Identifier: Apache-2.0
"""The clients of the soak: one process of each kind, each with a key of its own."""
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time

import golang
import jvm
from bank import ACCOUNTS
from databases import free_port
from enlisted import configuration
from network import SERVICE_ADDRESS
from paths import PYTHONPATH, TOP
from processes import Failure, Process, poll
from soak_site import PATIENCE, RMS

# name: threads.  The client "mortal" is killed until the end of the run, so that the daemons still see sessions end.
THREADS = {"c-2pc": 3, "c-3pc": 3, "c-enlisted": 2, "x-open": 3, "python": 2, "batch": 4, "locks": 2, "http": 2,
           "java": 2, "go": 2, "calls": 2, "mortal": 2}
BURST_THREADS, BURST_PAUSE_MS = 200, 4000
# These are the writers of snapshot_load.
WRITERS = ["2pc-logged", "3pc-logged", "2pc-logged", "enlisted", "oneshot", "batch", "batch", "batch"]
GRANTS = ("--rm", RMS, "--names", "/bank/")
COMMIT = re.compile(rb" ret commit \S+ 0$", re.M)


class Client:
    """A program that writes a history.  Each start writes a new file."""

    def __init__(self, clients, name):
        self.clients, self.site, self.name = clients, clients.site, name
        self.threads = THREADS.get(name, 0)
        self.runs = self.offset = self.seen = 0
        self.process = None

    def history(self):
        return os.path.join(self.site.directory, f"history.{self.name}.{self.runs}")

    def program(self, path):
        """A program of the build, without libtool's wrapper."""
        return os.path.join(self.site.build, os.path.dirname(path), ".libs", os.path.basename(path))

    def command(self):
        site = self.site
        common = [self.history(), str(self.threads), str(ACCOUNTS), str(self.clients.random.randrange(1 << 30))]
        if self.name in ("c-2pc", "c-3pc"):
            return [self.program("tests/bank/bank_load"), site.endpoint, *common, self.name.removeprefix("c-")]
        if self.name in ("c-enlisted", "mortal"):
            return [self.program("tests/bank/bank_enlist"), site.endpoint, *common, self.clients.conninfo,
                    site.my.socket, "app"]
        if self.name == "x-open":
            return [self.program("tests/bank/bank_tx"), *common]
        if self.name == "java":  # The heap has a fixed size, so that only native memory can grow.
            return jvm.java(self.clients.class_path, "BankJava", *common,
                            options=[*jvm.QUICK, "-Xms32m", "-Xmx32m", "-XX:+AlwaysPreTouch"])
        if self.name == "go":
            return [self.clients.go_program, *common]
        return [sys.executable, "-B", f"{TOP}/tests/bank/bank_python.py", self.name, *common]

    def pause_ms(self):
        return max(1, round(1000 * self.threads * len(self.clients.all) / self.clients.rate))

    def environment(self):
        return self.site.environment() | self.clients.variables | {
            "TXCOORD_KEY": self.site.network.key(self.name), "TXGATE_KEY": self.site.network.secret(self.name),
            "BANK_PAUSE_MS": str(self.pause_ms())}

    def start(self):
        self.runs, self.offset = self.runs + 1, 0
        self.process = Process(self.command(), self.site.path(f"{self.name}.log"), env=self.environment())

    def check_alive(self):
        if self.process.child.poll() is not None:
            raise Failure(f"the client {self.name} has died by itself, with status {self.process.child.returncode}:\n"
                          f"{self.site.tail(self.name)}")

    def kill(self):
        if self.process:
            self.process.kill()

    def stop(self):
        self.check_alive()
        status = self.process.stop(PATIENCE)
        if status not in (0, -signal.SIGTERM, 128 + signal.SIGTERM):
            raise Failure(f"the client {self.name} has ended with status {status}:\n{self.site.tail(self.name)}")

    def progress(self):
        """Numbers that grow while the client works."""
        self.check_alive()
        if os.path.exists(self.history()):
            with open(self.history(), "rb") as file:
                file.seek(self.offset)
                text = file.read()
            self.offset += len(text)
            self.seen += len(COMMIT.findall(text))
        return [self.seen]


class Service(Client):
    """The service that the client "calls" calls.  The commits of this caller show its progress."""

    def progress(self):
        self.check_alive()
        return []


class Burst(Client):
    """Far more threads than the agents have connections.  This client dies if one of its transfers fails."""

    def __init__(self, clients):
        super().__init__(clients, "burst")
        self.threads = BURST_THREADS

    def pause_ms(self):
        return BURST_PAUSE_MS

    def await_commit(self):
        before = self.progress()
        poll(lambda: self.progress() > before, PATIENCE, "a burst is under way")

    @contextlib.contextmanager
    def running(self):
        self.start()
        self.await_commit()
        yield
        self.stop()


class Snapshots(Client):
    """snapshot_load, which has writers of its own, and judges each of its snapshots itself."""

    def start(self):
        self.threads = len(WRITERS)
        command = [self.program("tests/system/protocol/crashes/snapshot_load"), self.site.endpoint,
                   self.clients.conninfo,
                   self.site.my.socket, "2", *WRITERS]
        self.process = Process(command, self.site.path(f"{self.name}.log"), env=self.environment(),
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def stop(self):
        self.check_alive()
        self.process.child.communicate(timeout=PATIENCE)
        if self.process.child.returncode != 0:
            raise Failure(f"snapshot_load has ended with status {self.process.child.returncode}:\n"
                          f"{self.site.tail(self.name)}")

    def counts(self):
        self.check_alive()
        os.write(self.process.child.stdin.fileno(), b"\n")
        return json.loads(self.process.child.stdout.readline())

    def progress(self):
        counts = self.counts()
        return [counts["snapshot"]["reads"], sum(counts["commits"])]


class Clients:
    def __init__(self, site, rate, random):
        """rate: transactions a second that all clients begin together."""
        self.site, self.rate, self.random = site, rate, random
        self.all = {name: Client(self, name) for name in THREADS}
        self.all |= {"service": Service(self, "service"), "snapshots": Snapshots(self, "snapshots")}
        self.burst = Burst(self)
        self.conninfo = f"{site.pg.conninfo} user=app connect_timeout=2 tcp_user_timeout=5000 keepalives_idle=2 " \
            "keepalives_interval=1"
        self.class_path = self.go_program = self.variables = None
        site.others += [*self.all.values(), self.burst]

    def compile(self):
        self.class_path = jvm.javac(self.site.path("classes"), [f"{TOP}/tests/bank/BankJava.java"], *jvm.JDBC)
        self.go_program = str(golang.build(self.site.path("bank_go"), f"{TOP}/tests/bank/bank_go.go"))

    def new_key(self, name):
        """All keys but the service's have one name, so that the agents' database sessions can serve all clients."""
        self.site.network.new("client", name if name == "service" else "shop", *GRANTS, file=name)

    def start(self):
        site = self.site
        for name in *self.all, "burst":
            self.new_key(name)
        site.reload_keyring()
        site.group.ask("entry", "put", "/bank/transfers", "0")
        hosts = ",".join(site.pg.hosts)
        self.variables = configuration(site, conninfo=self.conninfo, socket=site.my.socket) | {
            "PYTHONPATH": PYTHONPATH, "TXCOORD_LIBRARY": f"{site.build}/src/libtxcoord/.libs/libtxcoord.so.3",
            "TXGATE": site.gate.url, "PG_DSN": self.conninfo, "MYSQL_HOST": SERVICE_ADDRESS,
            "BANK_SERVICE_PORT": str(free_port()),
            "PG_URL": f"postgres://app@{hosts}/bank?target_session_attrs=read-write&connect_timeout=2&sslmode=disable",
            "PG_JDBC":
            f"jdbc:postgresql://{hosts}/bank?user=app&targetServerType=primary&connectTimeout=2&socketTimeout=20",
            "MYSQL_JDBC": f"jdbc:mariadb://{SERVICE_ADDRESS}/bank?user=app&connectTimeout=2000&socketTimeout=20000"
                          "&sslMode=disable"}
        for client in self.all.values():
            client.start()

    def await_progress(self):
        """Waits until each client has committed again."""
        waiting = {name: client.progress() for name, client in self.all.items()}

        def all_go_on():
            time.sleep(0.2)  # The load is slow, and the machine has better things to do.
            for name, before in list(waiting.items()):
                if all(new > old for new, old in zip(self.all[name].progress(), before)):
                    del waiting[name]
            return not waiting

        try:
            poll(all_go_on, PATIENCE, "all clients commit again")
        except Failure as failure:
            raise Failure(f"{failure}; waiting for {', '.join(waiting)}") from None

    def stop(self):
        for client in self.all.values():
            client.stop()
