# SPDX-License-Identifier: Apache-2.0
"""A cluster with the settings that users have, and the programs that call it on an ordinary day.

These programs are in tests/system/protocol/waiting.  Each has one caller for each account among its arguments.  A
caller moves 1 from its account in PostgreSQL to that in MariaDB, again and again, until the standard input ends.  With
an even account it begins in MariaDB, as a one shot does, and with an odd one in PostgreSQL.  For each call it prints
the number of tries, the milliseconds, and "ok" or the error.

A caller waits for $PAUSE_MS after each call, if that is set.  With $EACH_ISOLATION, its calls take the four isolation
levels in turn.  callers.py knows neither variable.
"""
import collections
import contextlib
import re
import subprocess
import threading

from jvm import jdbc_cluster
from processes import poll

PROGRAMS = "tests/system/protocol/waiting"


@contextlib.contextmanager
def default_cluster(pools=0, standbys=(), settings=None, **options):
    """A running cluster.  pools: the servers allow so many more connections than by default, for the programs' own
    pools.  standbys: these kinds of agents have a standby, whose name ends in 2."""
    def agent_config(kind):
        return re.sub(r"(?m)^ +(connections|lock_timeout|inquiry|heartbeat|scan) = .*\n", "", for_tests(kind))

    defaults = {"lease": "10s", "mariadb": [f"--max-connections={151 + pools}"],
                "postgres": [f"max_connections={100 + pools}", f"max_prepared_transactions={100 + pools}"]}
    with jdbc_cluster(rows=1000, settings=defaults | (settings or {}), **options) as cluster:
        for_tests, cluster.agent_config = cluster.agent_config, agent_config
        cluster.variables |= {"TXCOORD": cluster.endpoint, "PG_DSN": cluster.postgres.conninfo("app"),
                              "MYSQL_SOCKET": cluster.mariadb.socket,
                              "MYSQL_DSN": f"app@unix({cluster.mariadb.socket})/bank"}
        cluster.start_daemons()
        for kind in standbys:
            cluster.sections[f"{kind}2"] = agent_config(kind).split("\nrm\n")[1]
            cluster.start_agent(f"{kind}2")
        yield cluster


def stop_as_planned(cluster, name):
    process = cluster.processes[name]
    process.child.terminate()
    assert process.child.wait(90) == 0, name


class Callers:
    """One of the programs, and what it has printed so far.  Use it as a context manager."""

    def __init__(self, cluster, command, accounts, **variables):
        self.commits = self.retries = self.longest_ms = 0
        self.failures = collections.Counter()
        self.child = subprocess.Popen([*command, *map(str, accounts)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                      env=cluster.environment() | variables, text=True)
        self.reader = threading.Thread(target=self._read)
        self.reader.start()

    @classmethod
    def in_c(cls, cluster, kind, accounts):
        return cls(cluster, [f"{cluster.build}/{PROGRAMS}/callers", kind], accounts)

    def _read(self):
        for line in self.child.stdout:
            tries, ms, text = line.rstrip().split(" ", 2)
            self.retries += max(int(tries) - 1, 0)
            self.longest_ms = max(self.longest_ms, int(ms))
            if text == "ok":
                self.commits += 1
            else:
                if not self.failures:
                    print(f"the first failed call: {text}", flush=True)
                self.failures[re.sub(r"txc-[\w.]+", "GTRID", text)] += 1

    def await_calls(self, count):
        goal = self.commits + self.failures.total() + count
        poll(lambda: self.commits + self.failures.total() >= goal, 120, f"{count} more calls have ended")

    def __enter__(self):
        return self

    def __exit__(self, error, *unused):
        self.child.stdin.close()
        try:
            assert error or self.child.wait(120) == 0
        finally:
            self.child.kill()
            self.child.wait()
            self.reader.join()
            self.child.stdout.close()
