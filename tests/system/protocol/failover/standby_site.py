# SPDX-License-Identifier: Apache-2.0
"""A PostgreSQL with standbys beside a MariaDB, and the transfers between them."""
import contextlib
import os
import signal

import psycopg2

import txcoord
import txcoord.psycopg2
from cluster import Cluster, await_nothing_in_doubt, poll
from transfer import prepared
from txcoord import Code


class Site:
    """A cluster whose agent knows the primary and its standbys by their addresses."""

    def __init__(self, cluster):
        self.cluster, self.primary, self.standbys = cluster, cluster.postgres, {}
        folders = ",".join([self.primary.folder, cluster.path("near"), cluster.path("far")])
        self.conninfo = f"host={folders} user=txagent dbname=bank target_session_attrs=read-write"

    def follow(self, name="near", synchronous=False):
        standby = self.standbys[name] = self.primary.replica(self.cluster.path(name), synchronous)
        self.cluster.others.append(standby)
        return standby

    def start(self, *lines):
        section = self.cluster.agent_config("pg").split("\nrm\n")[1]
        self.cluster.sections["pg"] = (section.replace(self.primary.conninfo("txagent"), self.conninfo) +
                                       "".join(f"        {line}\n" for line in lines))
        self.cluster.start_daemons()
        assert self.transfer(1) == Code.OK

    def stall(self, name="near"):
        """The standby gets nothing more.  Returns a function that lets it go on."""
        caught_up = (f"SELECT pid FROM pg_stat_replication WHERE application_name = '{name}' AND flush_lsn >= "
                     f"'{self.primary.psql('-c', 'SELECT pg_current_wal_flush_lsn()')}'")
        sender = int(poll(lambda: self.primary.psql("-c", caught_up), 30, "the standby has all"))
        os.kill(sender, signal.SIGSTOP)
        return lambda: os.kill(sender, signal.SIGCONT)

    def fail_over(self):
        self.primary.kill()
        self.cluster.postgres = self.standbys["near"]
        self.cluster.postgres.promote()

    def transfer(self, account, way="executed", timeout=60):
        """Returns Code.OK, or the error."""
        with txcoord.Client(self.cluster.endpoint) as client, contextlib.ExitStack() as stack:
            try:
                with client.begin(timeout=timeout) as tx:
                    debit = f"UPDATE acct SET bal = bal - 5 WHERE id = {account}"
                    if way == "enlisted":
                        own = stack.enter_context(contextlib.closing(
                            psycopg2.connect(self.conninfo, connection_factory=txcoord.psycopg2.Connection)))
                        tx.enlist("bank_pg", own)
                        own.cursor().execute(debit)
                    else:
                        tx.execute("bank_pg", debit, last=way == "hinted")
                    tx.execute("bank_my", f"UPDATE acct SET bal = bal + 5 WHERE id = {account}", last=way == "hinted")
            except txcoord.Error as error:
                return error
        return Code.OK

    def torn(self):
        """The accounts in which a transfer is half done."""
        poll(lambda: prepared(self.cluster) == 0, 60, "nothing is prepared any more")
        await_nothing_in_doubt(self.cluster)
        sql = "SELECT bal FROM acct ORDER BY id"
        pairs = zip(self.cluster.postgres.rows(sql), self.cluster.mariadb.rows(sql))
        return [account for account, (pg, my) in enumerate(pairs) if int(pg[0]) + int(my[0]) != 2000]

    def status(self):
        code, out, _ = self.cluster.txctl("status")
        return code, " ".join(out.split())


@contextlib.contextmanager
def new_site(**settings):
    with Cluster(settings={"connections": 8, "inquiry": "2s", "heartbeat": "1s", "scan": "10s", **settings}) as cluster:
        cluster.start_databases(rows=10, balance=1000)
        yield Site(cluster)
