# SPDX-License-Identifier: Apache-2.0
"""A cluster whose administrator follows doc/operations/backup-and-restore.md.  Needs root."""
import contextlib
import json
import os
import shutil

import txcoord
from bank import ACCOUNTS, BALANCE, Bank
from cluster import Cluster, poll
from manual import Machine, read_procedures

PROCEDURES = read_procedures("operations/backup-and-restore.md")
RMS = ("bank_pg", "bank_my")
RESTORE = ("stop", "postgresql-restore", "mariadb-restore")


class Site(Machine):
    """A cluster whose databases have the settings of the page, and its administrator."""

    def __init__(self, cluster):
        self.archive = cluster.path("wal")
        os.mkdir(self.archive)
        shutil.chown(self.archive, "postgres")
        settings = PROCEDURES["postgresql-settings"].replace("/var/backups/txcoord/wal", self.archive)
        cluster.settings["postgres"] = settings.replace(" = ", "=").replace("'", "").splitlines()
        cluster.settings["mariadb"] = [f"--{line}" for line in PROCEDURES["mariadb-settings"].replace(" ", "").split()]
        cluster.settings["early_prepare"] = True  # for half_prepared
        cluster.start_databases(ACCOUNTS, BALANCE)
        cluster.start_daemons()
        super().__init__(cluster, "both")
        self.program("runuser", 'shift 3; exec "$@"')
        self.program("txagent", f'exec {cluster.program("txagent")} --config {cluster.path("agent_both.cfg")} "$@"')
        for name in ("mariadb", "mariadb-backup"):  # In place of the administrator's option file.
            self.program(name,
                         f'[ "$1" = --no-defaults ] || set -- --no-defaults -u root -S {cluster.mariadb.socket} "$@"\n'
                         f'exec {shutil.which(name)} "$@"')
        self.number = 0
        self.use_new_directory()

    def use_new_directory(self):
        self.number += 1
        self.directory = self.cluster.path(f"backup/{self.number}")
        self.point = f"{self.directory}/point.json"

    def variables(self):
        return super().variables() | {"PG_URL": self.cluster.postgres.url(), "MY_URL": self.cluster.mariadb.url(),
                                      "DUMP": self.directory, "BASE": self.directory, "POINT": self.point,
                                      "ARCHIVE": self.archive}

    def do(self, *names):
        for server in (self.cluster.postgres, self.cluster.mariadb):
            shutil.rmtree(f"{server.data}.old", ignore_errors=True)
        return self.follow("".join(PROCEDURES[name] for name in names))

    def refuses(self, commands, status, message):
        said = self.follow(commands, (status,))
        assert message in said
        return said

    def ledgers(self):
        return [{row[0] for row in server.rows("SELECT gtrid FROM ledger")}
                for server in (self.cluster.postgres, self.cluster.mariadb)]

    def assert_whole(self, has=(), lacks=()):
        """Returns the transfers that both databases have."""
        pg, my = self.ledgers()
        assert pg == my, f"torn: {len(pg ^ my)} transfers"
        sums = [int(server.rows("SELECT sum(bal) FROM acct")[0][0])
                for server in (self.cluster.postgres, self.cluster.mariadb)]
        assert sum(sums) == 2 * ACCOUNTS * BALANCE
        assert set(has) <= pg and not set(lacks) & pg
        assert self.cluster.postgres.prepared() + self.cluster.mariadb.prepared() == 0
        return pg

    @contextlib.contextmanager
    def half_prepared(self):
        """Within the block, one transaction is prepared only in PostgreSQL, and another one only in MariaDB.

        Then both commit.
        """
        with txcoord.Client(self.cluster.endpoint) as client:
            transactions = [client.begin(timeout=600) for _ in RMS]
            for tx, rm in zip(transactions, RMS):
                tx.execute(rm, entry(tx.gtrid), last=True)
            poll(lambda: self.cluster.postgres.prepared() and self.cluster.mariadb.prepared(), 60,
                 "the branches are prepared")
            yield [tx.gtrid for tx in transactions]
            for tx, rm in zip(transactions, reversed(RMS)):
                tx.execute(rm, entry(tx.gtrid), last=True)
                tx.commit()

    def commit(self):
        with txcoord.Client(self.cluster.endpoint) as client, client.begin() as tx:
            for rm in RMS:
                tx.execute(rm, entry(tx.gtrid))
            return tx.gtrid

    @contextlib.contextmanager
    def load(self, kill=False):
        """Transfers of all kinds run within the block."""
        bank = Bank(self.cluster, threads=4)
        bank.runs = self.number
        bank.start_load()
        bank.await_progress(20, 60)
        yield bank
        bank.stop_load(kill)

    def read_point(self):
        with open(self.point, encoding="utf-8") as file:
            return json.load(file)

    def await_sweep(self):
        """Waits until both databases have been swept beyond the point."""
        slot = self.read_point()["slot"]
        poll(lambda: min(self.cluster.postgres.swept_slot(), self.cluster.mariadb.swept_slot()) > slot, 60, "the sweep")


def entry(name):
    return f"INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('{name}', 0, 0, 1)"


@contextlib.contextmanager
def new_site(lease="5s"):
    with Cluster(settings={"lease": lease, "connections": 12, "agent": "    drain_timeout = 1s"},
                 agents=("both",)) as cluster:
        yield Site(cluster)
