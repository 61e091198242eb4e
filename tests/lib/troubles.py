# SPDX-License-Identifier: Apache-2.0
"""A cluster in which each disk, link, daemon and database can be alive but useless, and a client that judges it.

Each replica, agent and database has a network namespace, and is reached through a relay there.  Programs and txctl run
in the hub.  Needs root.
"""
import contextlib
import os
import re
import shutil
import subprocess
import sys
import threading
import time

import pymysql
import psycopg2

from cluster import Cluster
from disks import Disks
from network import HUB, Network, Relay
from paths import PYTHONPATH, TOP
from processes import poll

REPLICAS = (1, 2, 3)
AGENT_HOSTS = {"pg": 11, "my": 12}
DATABASE_HOSTS = {"pg": 21, "my": 22}
PORT = 7400
HEALTHY, NOT_HEALTHY, CANNOT_SEE = 0, 3, 4  # the exit statuses of txctl status
MAX_CONNECTIONS = 40


class RelayedNetwork(Network):
    def __init__(self):
        self.relays = {}
        super().__init__(len(REPLICAS), *AGENT_HOSTS.values(), *DATABASE_HOSTS.values())

    def add_relay(self, host, target):
        self.relays[host] = Relay({f"{self.address(host)}:{PORT}": target}, self.inside(host)), target

    @staticmethod
    def listens(_):
        return f"tcp://127.0.0.1:{PORT}"

    def agent_endpoint(self, kind):
        return self.endpoint(AGENT_HOSTS[kind])

    def delay(self, one, other, milliseconds):
        """Delays each direction between two hosts."""
        for source, host in (one, other), (other, one):
            if host != HUB:
                relay, target = self.relays[host]
                relay.delay(self.address(source), target, milliseconds)

    def remove(self):
        for relay, _ in self.relays.values():
            relay.end()
        super().remove()


class Site(Cluster):
    """The daemons have the settings that users have."""

    def __init__(self):
        super().__init__(replicas=len(REPLICAS), network=RelayedNetwork(), settings={"lease": "10s"})
        self.servers = {}
        self.variables["TXCOORD_PLAIN_TEXT"] = "1"  # The test's databases have no TLS.

    def start(self, template, small_disks=False):
        self.servers = give_small_servers(template, self)
        Disks(self, small=small_disks)
        # The servers run as other users, who must be able to read the library and to count its hits.
        preload = self.extra_environment | {"LD_PRELOAD": shutil.copy(self.extra_environment["LD_PRELOAD"],
                                                                      self.folder)}
        os.chmod(self.write("bad_disk.hits", ""), 0o666)
        self.postgres.start(env=os.environ | preload)
        self.mariadb.environment |= preload
        self.mariadb.start()
        for host in *REPLICAS, *AGENT_HOSTS.values():
            self.network.add_relay(host, f"127.0.0.1:{PORT}")
        self.network.add_relay(DATABASE_HOSTS["pg"], f"{self.postgres.folder}/.s.PGSQL.5432")
        self.network.add_relay(DATABASE_HOSTS["my"], self.mariadb.socket)
        self.start_daemons()

    def agent_prefix(self, kind):
        return self.network.inside(AGENT_HOSTS[kind])

    def agent_config(self, kind):
        host = self.network.address(DATABASE_HOSTS[kind])
        text = re.sub(r"(?m)^ +(connections|lock_timeout|inquiry|heartbeat|scan) = .*\n", "",
                      super().agent_config(kind))
        text = text.replace(f"host={self.postgres.folder}", f"host={host} port={PORT}")
        return text.replace(f'socket = "{self.mariadb.socket}"', f"host = {host}\n        port = {PORT}")


def give_small_servers(template, cluster):
    """Gives the cluster two databases that are not started yet, and returns them by the kind of their agent."""
    template.give(cluster, [f"--max-connections={MAX_CONNECTIONS}"])
    cluster.postgres.settings.append(f"max_connections={MAX_CONNECTIONS}")
    return {"pg": cluster.postgres, "my": cluster.mariadb}


def await_health(cluster, wanted, pattern="", seconds=60):
    """Waits until txctl status has this exit status, and prints the pattern.  Returns its output."""
    def says():
        code, says.out, _ = cluster.txctl("status")
        return code == wanted and re.search(pattern, says.out)

    try:
        poll(says, seconds, f"txctl status ends with {wanted}, and says /{pattern}/")
    finally:
        print(says.out)
    return says.out


class Repeater(contextlib.AbstractContextManager):
    """Calls `step` in a thread again and again, with a pause in between."""

    def __init__(self, step, pause):
        self.stops = threading.Event()
        self.thread = threading.Thread(target=self._run, args=(step, pause))
        self.thread.start()

    def _run(self, step, pause):
        while not self.stops.wait(pause):
            step()

    def __exit__(self, *unused):
        self.stops.set()
        self.thread.join()


class Crowd(contextlib.AbstractContextManager):
    """Other programs, which take the connections of a server.

    `administrator` is connected beforehand, so that the test can still look into the server.
    """

    def __init__(self, cluster, kind):
        self.cluster, self.kind, self.connections = cluster, kind, []
        self.administrator = self._connect("postgres" if kind == "pg" else "root")
        if kind == "my":
            self.ask("CREATE USER IF NOT EXISTS other@localhost")
            self.ask("GRANT ALL ON acct TO other@localhost")
        elif not self.ask("SELECT to_regrole('other')")[0]:
            self.ask("CREATE ROLE other LOGIN; GRANT ALL ON acct TO other")

    def _connect(self, user):
        if self.kind == "my":
            return pymysql.connect(unix_socket=self.cluster.mariadb.socket, user=user, database="bank", autocommit=True)
        connection = psycopg2.connect(self.cluster.postgres.conninfo(user))
        connection.autocommit = True
        return connection

    def ask(self, sql):
        """Returns the first column."""
        with self.administrator.cursor() as cursor:
            cursor.execute(sql)
            return [row[0] for row in cursor.fetchall()] if cursor.description else []

    def prepared(self):
        return len(self.ask("SELECT gid FROM pg_prepared_xacts" if self.kind == "pg" else "XA RECOVER"))

    def sessions(self, user):
        return self.ask(f"SELECT pid FROM pg_stat_activity WHERE usename LIKE '{user}'" if self.kind == "pg" else
                        f"SELECT ID FROM information_schema.PROCESSLIST WHERE USER LIKE '{user}'")

    def fill(self):
        with contextlib.suppress(psycopg2.OperationalError, pymysql.OperationalError):
            for _ in range(MAX_CONNECTIONS):
                self.connections.append(self._connect("other"))

    def displace_branches(self):
        """Also takes the connections that the agent has for branches."""
        for session in self.sessions("txagent"):
            with contextlib.suppress(pymysql.OperationalError):  # The session may just have ended.
                self.ask(f"SELECT pg_terminate_backend({session}, 5000)" if self.kind == "pg" else f"KILL {session}")
        self.fill()

    def __exit__(self, *unused):
        for connection in self.administrator, *self.connections:
            connection.close()


class Judge(contextlib.AbstractContextManager):
    """Runs judge.py.  `commits` has the times at which a transfer has returned.

    It needs a process of its own, because the Python package reuses threads, which stay in their network namespace.
    """

    def __init__(self, cluster):
        self.commits, self.error = [], None
        self.child = subprocess.Popen(
            [*cluster.outside(), sys.executable, f"{TOP}/tests/lib/judge.py", cluster.endpoint], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=cluster.environment() | {"PYTHONPATH": PYTHONPATH})
        cluster.others.append(self.child)
        assert self.child.stdout.readline() == "connected\n"
        self.reader = threading.Thread(target=self._read)
        self.reader.start()

    def _read(self):
        with self.child.stdout:
            for line in self.child.stdout:
                if line == "ok\n":
                    self.commits.append(time.monotonic())
                else:
                    self.error = line

    def await_commit(self, seconds=60):
        """The first commit may have been decided before this call, so it takes two."""
        goal = len(self.commits) + 2
        try:
            poll(lambda: len(self.commits) >= goal, seconds, "transfers commit")
        finally:
            print(f"the last error of the program: {self.error}")

    def __exit__(self, error, *unused):
        self.child.stdin.close()
        if error:
            self.child.kill()
        self.child.wait(120)
        self.reader.join()
