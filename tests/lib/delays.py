# SPDX-License-Identifier: Apache-2.0
"""A cluster that can delay each phase of a transaction, for the tests of timings and spans."""
import contextlib
import signal
import threading

import txcoord
from cluster import Cluster
from enlisted import accounts
from isolation import connect

DELAY_MS = 600
CONNECTIONS = 4  # of each agent
WRITE = "UPDATE acct SET bal = bal + 1 WHERE id = 1"

# A deferred trigger runs in the prepare.
SLEEP = f"""CREATE FUNCTION sleep() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN PERFORM pg_sleep({DELAY_MS / 1000}); RETURN NULL; END';
            CREATE CONSTRAINT TRIGGER sleep AFTER INSERT ON {{}} INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION sleep()"""


@contextlib.contextmanager
def undone_after_delay(undo):
    timer = threading.Timer(DELAY_MS / 1000, undo)
    timer.start()
    try:
        yield
    finally:
        timer.join()


class DelayingCluster(Cluster):
    def __init__(self):
        logs = "report\n    format = json\n    level = debug"
        super().__init__(settings={"connections": CONNECTIONS, "lease": "60s", "agent": logs, "txcoord": logs})

    def start(self):
        self.start_databases(rows=3)
        accounts(self)
        self.postgres.psql("-c", f"CREATE TABLE slow (n int); GRANT ALL ON slow TO PUBLIC; {SLEEP.format('slow')}")
        self.start_daemons()
        return self

    @contextlib.contextmanager
    def connections(self, are_wanted=True):
        with contextlib.ExitStack() as stack:
            yield {rm: stack.enter_context(contextlib.closing(connect(rm, self.postgres.folder, self.mariadb.socket)))
                   for rm in ("bank_pg", "bank_my") if are_wanted}

    def coordinator_stopped_for_a_moment(self):
        self.processes["txcoord"].suspend()
        return undone_after_delay(lambda: self.processes["txcoord"].signal(signal.SIGCONT))

    @contextlib.contextmanager
    def connections_busy_for_a_moment(self):
        with txcoord.Client(self.endpoint) as client:
            holders = []
            for _ in range(CONNECTIONS):
                holders.append(client.begin())
                holders[-1].execute("bank_pg", "SELECT 1")
            with undone_after_delay(client.close):
                yield


def work(tx, connections, slow_prepare=False):
    """Writes to both databases, on these connections, or through agents if there are none."""
    for rm, sql in [("bank_pg", "INSERT INTO slow VALUES (1)" if slow_prepare else WRITE), ("bank_my", WRITE)]:
        if not connections:
            tx.execute(rm, sql)
            continue
        if rm not in {one.rm for one in tx.enlisted}:
            tx.enlist(rm, connections[rm])
        connections[rm].cursor().execute(sql)
