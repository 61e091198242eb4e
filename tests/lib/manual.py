# SPDX-License-Identifier: Apache-2.0
"""Runs the procedures of a page of the documentation, as an administrator's shell would.

A small systemctl starts and stops the processes of the test.
"""
import os
import re
import subprocess
import sys
import threading

from copies import parts_of
from paths import TOP
from processes import Failure, poll

SECONDS = 120  # that a procedure may take


def read_procedures(page):
    """Returns the commands of each procedure of this page of doc, by name."""
    with open(os.path.join(TOP, "doc", page), encoding="utf-8") as file:
        found = re.findall(r"^<!-- procedure: (\S+) -->\n\n((?:    .*\n)+)", file.read(), re.MULTILINE)
    return {name: re.sub("^    ", "", commands, flags=re.MULTILINE) for name, commands in found}


class Machine:
    """The services of a cluster as systemctl knows them, and a shell that finds them where the manual's variables
    say."""

    def __init__(self, cluster, agent, move=None):
        """agent: whose is the service txagent; move: moves the address of MariaDB to its replica."""
        self.cluster, self.agent, self.move = cluster, agent, move
        self.parts = parts_of(cluster)
        self.services = {"postgresql": "postgres", "mariadb": "mariadb", "txcoord": "replica_1",
                         "txagent": f"agent_{agent}"}
        asked, answered = cluster.path("asked"), cluster.path("answered")
        os.mkfifo(asked)
        os.mkfifo(answered)
        os.mkdir(cluster.path("bin"))
        os.mkdir(cluster.path("backup"))
        self.program("systemctl", f'echo "$*" >{asked}; read -r status <{answered}; exit "$status"')
        self.program("txctl", f'exec {cluster.program("txctl")} "$@"')
        threading.Thread(target=self._serve, daemon=True).start()

    def program(self, name, text):
        """Puts a shell script at the front of the PATH."""
        os.chmod(self.cluster.write(f"bin/{name}", f"#!/bin/sh\n{text}\n"), 0o755)

    def _serve(self):
        while True:
            try:
                with open(self.cluster.path("asked"), encoding="ascii") as file:
                    verb, *names = file.read().split()
            except FileNotFoundError:  # The cluster has ended.
                return
            try:
                self._obey(verb, names)
                status = 0
            except (Failure, AssertionError) as failure:
                print(failure, file=sys.stderr)
                status = 1
            with open(self.cluster.path("answered"), "w", encoding="ascii") as file:
                file.write(f"{status}\n")

    def _obey(self, verb, names):
        if verb == "move":
            self.move()
        for name in names:
            part = self.parts[self.services[name]]
            if verb in ("stop", "restart"):
                part.owner().stop()
            if verb != "stop":
                part.start()
                self._await(name)

    def _await(self, name):
        """A service has started when it serves."""
        if name == "txcoord":
            poll(lambda: self.cluster.group.status(1), 30, "the coordinator answers")
        elif name == "txagent":
            poll(lambda: self.cluster.ask_agent(self.agent, "status"), 30, "the agent answers")

    def variables(self):
        cluster = self.cluster
        return {"PGDATA": cluster.postgres.data, "MYDATA": cluster.mariadb.data, "LOG": cluster.group.log(1),
                "BACKUP": cluster.path("backup"), "STANDBY": cluster.path("pg2"), "AGENT": f"agent_{self.agent}",
                "REPLICA": f"--socket={cluster.path('my2/sock')}", "TXCOORD": cluster.endpoint,
                "PGHOST": cluster.postgres.folder, "PGUSER": "postgres", "PGDATABASE": "bank",
                "MYSQL_UNIX_PORT": cluster.mariadb.socket,
                "PATH": f"{cluster.path('bin')}:{cluster.postgres.bin}:{os.environ['PATH']}"}

    def follow(self, commands, statuses=(0,)):
        """Runs commands until one fails, and returns their output.  statuses: with which they may end."""
        environment = self.cluster.environment() | self.variables()
        try:
            done = subprocess.run(["bash", "-euxo", "pipefail", "-c", commands], env=environment,
                                  stdin=subprocess.DEVNULL,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=SECONDS,
                                  check=False)
        except subprocess.TimeoutExpired as expired:
            raise Failure(f"the procedure does not end: {expired.stdout.decode()[-2000:]}") from None
        assert done.returncode in statuses, f"the procedure can be followed: {done.stdout[-2000:]}"
        return done.stdout
