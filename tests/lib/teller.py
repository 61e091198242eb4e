# SPDX-License-Identifier: Apache-2.0
"""The bank in a JVM: Teller.java, for the tests that kill a JVM."""
import collections

import jvm
from paths import TOP

SOURCES = [f"{TOP}/tests/lib/Teller.java", f"{TOP}/tests/lib/Steps.java"]

# route: the banks in the order of their use, such as "pg,my".  step: an index into Teller.steps (route).
Order = collections.namedtuple("Order", "name route account step")


class Teller(jvm.Jvm):
    """watched: the drivers use the sockets of Steps.java, which steps and hold need."""

    def __init__(self, cluster, path, connections=16, watched=True):
        properties = cluster.properties | {"test.connections": connections}
        if watched:
            properties |= {name: f"{properties[name]}&socketFactory=Steps"
                           for name in ("test.postgres", "test.mariadb")}
        super().__init__(cluster, jvm.java(path, "Teller", properties=properties))

    def steps(self, route):
        """Commits a transfer on account 0, and returns the steps of this commit."""
        return self.ask(f"steps {self.name}-{route} {route}").split(",")

    def start(self, orders):
        """Starts these transfers.  The thread of each one stops at the step of its order."""
        self.tell("hold " + " ".join(":".join(map(str, order)) for order in orders))

    def hold(self, orders):
        """Starts the transfers, and waits until all have stopped.  Returns the steps that each one has taken."""
        self.start(orders)
        return [steps.split(",") for steps in self.answer().split(";")]

    def release(self):
        """Lets the held transfers continue, or ends the load.  Returns the outcome of each order."""
        return self.ask("release").split()

    def load(self, threads, file):
        """Starts transfers without an end.  The file gets a line with the name and the outcome of each one."""
        self.ask(f"load {threads} {self.name}- {file}")


def ledgers(cluster):
    """The names of the transfers that each bank has booked."""
    sql = "SELECT gtrid FROM ledger"
    return {"pg": set(cluster.postgres.psql("-c", sql).split()), "my": set(cluster.mariadb.sql(sql).split())}


def prepared(cluster):
    return cluster.postgres.prepared() + cluster.mariadb.prepared()


def locked(cluster):
    """How many accounts are locked, by open or by prepared branches."""
    sql = "SELECT (SELECT count(*) FROM acct) - count(*) FROM (SELECT FROM acct FOR UPDATE SKIP LOCKED) AS free"
    return int(cluster.postgres.psql("-c", sql)) + cluster.mariadb.locked_rows("acct")
