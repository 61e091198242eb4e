# SPDX-License-Identifier: Apache-2.0
"""`txcoord dev` as a user runs it, and two databases as a user has them: on TCP, with passwords, and without
txcoord."""
import contextlib
import os
import pty
import re
import signal
import subprocess
import tempfile
import urllib.parse
from pathlib import Path

import pytest

from cluster import Cluster
from databases import MariaDb, Postgres, free_port
from processes import Failure, has_ended, poll

PASSWORD = "open@sesame/4%2?"
ENCODED_PASSWORD = urllib.parse.quote(PASSWORD, safe="")


class Servers:
    """PostgreSQL with the database shop, and MariaDB with the database billing.  Both administrators have PASSWORD."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.pg_port, self.my_port = free_port(), free_port()
        self.pg_url = f"postgresql://postgres:{ENCODED_PASSWORD}@127.0.0.1:{self.pg_port}/shop"
        self.my_url = f"mysql://admin:{ENCODED_PASSWORD}@127.0.0.1:{self.my_port}/billing"
        self.postgres = cluster.postgres = Postgres(
            cluster.path("pg"), ["listen_addresses=127.0.0.1,::1", f"port={self.pg_port}"])
        self.mariadb = cluster.mariadb = MariaDb(
            cluster.path("my"), ["--skip-networking=0", "--bind-address=127.0.0.1", f"--port={self.my_port}"])

    def start(self):
        Path(self.postgres.data, "pg_hba.conf").write_text(
            "local all postgres trust\nlocal all all scram-sha-256\nhost all all all scram-sha-256\n")
        self.postgres.start()
        self.mariadb.start()
        self.pg("CREATE DATABASE shop", "postgres")
        self.pg(f"ALTER ROLE postgres PASSWORD '{PASSWORD}'")
        self.my(f"CREATE DATABASE billing; CREATE USER admin IDENTIFIED BY '{PASSWORD}';"
                "GRANT ALL ON *.* TO admin WITH GRANT OPTION", None)

    def pg(self, sql, database="shop"):
        return self.postgres.psql("-c", sql, database=database)

    def my(self, sql, database="billing"):
        return self.mariadb.sql(sql, database)

    def inventory(self):
        """The databases, tables, routines and accounts of both servers."""
        return (self.pg("SELECT datname FROM pg_database UNION SELECT nspname FROM pg_namespace "
                        "UNION SELECT rolname FROM pg_roles ORDER BY 1"),
                self.my("SHOW DATABASES; SHOW TABLES; SELECT user, host FROM mysql.user ORDER BY 1, 2;"
                        "SELECT routine_name FROM information_schema.routines ORDER BY 1"))

    def prepared(self):
        return int(self.pg("SELECT count(*) FROM pg_prepared_xacts")), self.mariadb.prepared()


@contextlib.contextmanager
def two_servers():
    with Cluster() as cluster, pytest.MonkeyPatch.context() as patch:
        servers = Servers(cluster)
        patch.setenv("PGPORT", str(servers.pg_port))  # the name of PostgreSQL's Unix socket has the port
        servers.start()
        yield servers


class Dev:
    """Runs a command that starts txcoord dev.

    typed: its input is a terminal, at which the user has typed this text.
    """

    def __init__(self, command, cwd, env=None, typed=None):
        self.cwd = Path(cwd)
        self.output = tempfile.TemporaryFile("a+b", buffering=0)
        self.terminal, stdin = pty.openpty() if typed is not None else (None, os.open(os.devnull, os.O_RDONLY))
        environment = {name: value for name, value in (env or os.environ).items() if not name.startswith("PG") or env}
        self.child = subprocess.Popen(command, cwd=cwd, env=environment, stdin=stdin, stdout=self.output,
                                      stderr=self.output, start_new_session=True)
        os.close(stdin)
        self.daemons = {}  # name: pid
        if typed:
            self.type(typed)

    def __enter__(self):
        return self

    def __exit__(self, *unused):
        self.child.terminate()  # a kill can leave the directory of the sockets behind
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.child.wait(60)
        self.kill()
        print(self.said())  # pytest shows this after a failure
        self.output.close()
        if self.terminal is not None:
            os.close(self.terminal)

    def type(self, text):
        os.write(self.terminal, text.encode())

    def said(self):
        return os.pread(self.output.fileno(), 1 << 20, 0).decode()

    def field(self, pattern):
        return re.search(pattern, self.said(), re.MULTILINE | re.DOTALL)[1]

    def await_text(self, text, seconds=120):
        def has_said():
            has_run = self.child.poll() is None
            if text not in self.said() and not has_run:
                raise Failure(f"txcoord dev has ended:\n{self.said()}")
            return text in self.said()
        poll(has_said, seconds, f"txcoord dev says {text!r}")

    def ready(self):
        self.await_text("Press Ctrl-C to stop.")
        listed = subprocess.run(["pgrep", "-l", "-P", str(self.child.pid)], capture_output=True, text=True,
                                check=True).stdout
        self.daemons = {name.removeprefix("lt-"): int(pid) for pid, name in map(str.split, listed.splitlines())}
        return self

    @property
    def endpoint(self):
        return self.field(r"^  Endpoint +(\S+)")

    def ended(self):
        """Waits for the end of the program, and returns its exit status."""
        return self.child.wait(120)

    def stop(self, number=signal.SIGINT):
        """Signals the whole process group, as a terminal does."""
        os.killpg(self.child.pid, number)
        return self.ended()

    def has_left_nothing(self):
        return all(map(has_ended, self.daemons.values()))

    def kill(self):
        self.child.kill()
        self.child.wait()
        poll(self.has_left_nothing, 60, "the daemons die with their parent")
