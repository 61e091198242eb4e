# SPDX-License-Identifier: Apache-2.0
"""The installation of the soak: three replicas, two agents that stand by for each other, txgate, and two replicated
databases.

Each replica, agent and database server has a network namespace of its own, and all of txcoord's connections have keys.
The caller, txgate and the clients run in the hub.
"""
import os
import shutil
import signal

import pymysql

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, Failure, poll
from databases import twin
from keys import Keyed
from network import SERVICE_ADDRESS, Network
from shop import Gateway, listens

PATIENCE = 120  # seconds in which the installation must recover from a fault
REPLICAS, AGENTS = (1, 2, 3), {"a": 11, "b": 12}  # the numbers of their hosts
PG_HOSTS, MY_HOSTS = (21, 22), (31, 32)
ENDED = 10000  # the smallest agent/max_ended
RMS = "bank_pg,bank_my"
SMALL = ["--innodb-log-file-size=8M", "--innodb-buffer-pool-size=64M"]
SEMI_SYNCHRONOUS = ["--rpl-semi-sync-slave-enabled=1", "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
                    "--rpl-semi-sync-master-timeout=4294967295", "--sync-binlog=1"]


def other(pair, one):
    return pair[1 - pair.index(one)]


class KeyedNetwork(Network, Keyed):
    def __init__(self):
        Network.__init__(self, len(REPLICAS), *AGENTS.values(), *PG_HOSTS, *MY_HOSTS)
        Keyed.__init__(self, len(REPLICAS), dict.fromkeys(AGENTS, RMS))

    def endpoint(self, one):
        return Network.endpoint(self, AGENTS.get(one, one))

    listens = agent_endpoint = endpoint

    def remove(self):
        Network.remove(self)
        Keyed.remove(self)


class PostgresPair:
    """A primary and a synchronous standby.  Clients name both hosts."""

    hosts = [Network.address(host) for host in PG_HOSTS]
    conninfo = f"host={','.join(hosts)} dbname=bank target_session_attrs=read-write"

    def __init__(self, site):
        self.site, self.host, self.standby, self.copies = site, PG_HOSTS[0], None, 0

    def start(self):
        with open(f"{self.site.postgres.data}/pg_hba.conf", "a", encoding="ascii") as file:
            file.write("host all all samenet trust\n")
        self.site.postgres.stop()
        self.site.postgres.extra = [*self.site.postgres.extra, "listen_addresses=*"]
        self.site.postgres.settings.append("listen_addresses=*")
        self.restart()
        self.add_standby()

    def restart(self):
        with self.site.network.entered(self.host):
            self.site.postgres.start()

    def add_standby(self):
        self.copies += 1
        with self.site.network.entered(other(PG_HOSTS, self.host)):
            self.standby = self.site.postgres.replica(self.site.path(f"pg{self.copies}"), synchronous=True)
        self.site.postgres.await_replicas()

    def promote(self):
        """Replaces the dead primary.  The new one commits alone until add_standby."""
        old = self.site.postgres
        self.standby.psql("-c", "ALTER SYSTEM RESET synchronous_standby_names", "-c", "SELECT pg_reload_conf()")
        self.standby.promote()
        self.site.postgres, self.standby, self.host = self.standby, None, other(PG_HOSTS, self.host)
        shutil.rmtree(old.folder)


class MariaDbPair:
    """A primary and a semi-synchronous replica.  An address, and the link to a socket, move to the primary."""

    def __init__(self, site):
        self.site, self.host, self.standby, self.copies = site, MY_HOSTS[0], None, 0
        self.socket = site.path("mariadb.sock")

    def start(self):
        self.site.mariadb.sql("CREATE USER replica; GRANT REPLICATION SLAVE ON *.* TO replica")
        self.add_standby()
        self._lead_clients_here(None)

    def _start(self, server, host, *options):
        server.options = [*SMALL, "--skip-networking=0", "--skip-name-resolve", f"--server-id={host}", "--log-bin=bin",
                          "--relay-log=relay", "--log-slave-updates", "--binlog-format=ROW", *SEMI_SYNCHRONOUS,
                          *options]
        with self.site.network.entered(host):
            server.start()

    def _lead_clients_here(self, old):
        self.site.network.move_service_address(old, self.host)
        os.symlink(self.site.mariadb.socket, f"{self.socket}.new")
        os.replace(f"{self.socket}.new", self.socket)

    def add_standby(self):
        """Restarts the primary, because the replica begins as a copy of its files."""
        primary = self.site.mariadb
        primary.sql("FLUSH BINARY LOGS; PURGE BINARY LOGS BEFORE NOW()")
        primary.stop()
        self.copies += 1
        self.standby = twin(primary, self.site.path(f"my{self.copies}"))
        self._start(self.standby, other(MY_HOSTS, self.host), "--read-only=1")
        self.standby.sql(f"SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos; CHANGE MASTER TO master_user = 'replica', "
                         f"master_host = '{Network.address(self.host)}', master_use_gtid = slave_pos, "
                         "master_connect_retry = 1")
        self._start(primary, self.host, "--rpl-semi-sync-master-enabled=1")
        self.standby.sql("START SLAVE")
        poll(lambda: primary.sql("SHOW STATUS LIKE 'Rpl_semi_sync_master_clients'").endswith("1"), PATIENCE,
             "MariaDB's replica acknowledges")

    def _replica_status(self):
        with pymysql.connect(unix_socket=self.standby.socket, user="root",
                             cursorclass=pymysql.cursors.DictCursor) as connection:
            cursor = connection.cursor()
            cursor.execute("SHOW SLAVE STATUS")
            return cursor.fetchone()

    def promote(self):
        """Replaces the dead primary, as doc/operations/replication.md says.

        The new one commits alone until add_standby.
        """
        old, old_host = self.site.mariadb, self.host
        self.standby.sql("STOP SLAVE IO_THREAD")
        received = self._replica_status()["Gtid_IO_Pos"]
        if self.standby.sql(f"SELECT MASTER_GTID_WAIT ('{received}', {PATIENCE})") != "0":
            raise Failure(f"MariaDB's replica does not apply its relay log: {self._replica_status()['Last_SQL_Error']}")
        self.standby.sql("STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = 0")
        self.site.mariadb, self.standby, self.host = self.standby, None, other(MY_HOSTS, self.host)
        self._lead_clients_here(old_host)
        shutil.rmtree(old.folder)


class Site(Cluster):
    """Everything that a daemon keeps has a limit that it reaches early in the run.

    The time-outs have their defaults.  Only snapshot/pause is longer, because commits on a busy machine can take long.
    """

    def __init__(self, directory, keep):
        """directory: for the logs.  keep: seconds for which outcomes are kept."""
        self.directory = directory
        settings = {"lease": "10s", "heartbeat": "1s", "inquiry": "2s", "scan": "10s", "connections": 32,
                    "mariadb": SMALL,
                    "postgres": ["max_wal_size=128MB", "autovacuum_naptime=10s"], "group": "keep = 256K",
                    "log": "    segment_size = 1M\n    checkpoint_size = 1M", "agent": f"    max_ended = {ENDED}",
                    "txcoord": f"transaction\n    keep = {keep}s\nsnapshot\n    pause = 1s"}
        super().__init__(agents=tuple(AGENTS), settings=settings, replicas=len(REPLICAS), network=KeyedNetwork())
        # With this variable, glibc fills each new block at once.  Without it, a page of a block counts only from its
        # first use: a leaked buffer would hardly show, and an old buffer would seem to grow.
        self.extra_environment["MALLOC_PERTURB_"] = "165"
        self.variables["TXCOORD_PLAIN_TEXT"] = "1"  # The test's databases have no TLS.
        self.pg, self.my, self.gate = PostgresPair(self), MariaDbPair(self), None
        self.daemons = [*map(self.group.name, REPLICAS), *(f"agent_{kind}" for kind in AGENTS), "txgate"]

    def __exit__(self, *error):
        for pair in (self.pg, self.my):
            if pair.standby and pair.standby.process:
                pair.standby.kill()
        for name in ("postgres.log", "mariadb.log"):
            if os.path.exists(super().path(name)):
                shutil.copy(super().path(name), self.directory)
        super().__exit__(*error)

    def path(self, name):
        return os.path.join(self.directory, name) if name.endswith(".log") else super().path(name)

    def outside(self):
        return []

    def start_daemon(self, name, arguments, program, prefix=()):
        if program == "txagent":
            prefix = self.network.inside(self.host(name))
        super().start_daemon(name, arguments, program, prefix)

    def host(self, daemon):
        return AGENTS[daemon.removeprefix("agent_")] if daemon.startswith("agent_") else self.group.number(daemon)

    def start(self, tallies):
        """tallies: the number of snapshot_load's writers."""
        self.start_databases(ACCOUNTS, BALANCE)
        tally = ("CREATE TABLE tally (id int PRIMARY KEY, bal bigint, latest bigint);"
                 f"INSERT INTO tally VALUES {', '.join(f'({number}, 0, 0)' for number in range(tallies))};")
        self.postgres.psql("-c", f"{tally} CREATE ROLE app LOGIN; GRANT ALL ON acct, ledger, tally TO app, txagent")
        self.postgres.install(app="app")
        self.mariadb.sql(tally + "CREATE USER app;" + "".join(f"GRANT ALL ON {name} TO app;"
                                                              for name in ("acct", "ledger", "tally")))
        self.mariadb.install(host="%", app="app", whole_database=False)
        self.mariadb.sql("DROP USER txagent@localhost, txagent_recovery@localhost")
        self.pg.start()
        self.my.start()
        rms = self.agent_config("both").split("\nrm\n")[1]
        rms = rms.replace(self.postgres.conninfo("txagent"), f"{self.pg.conninfo} user=txagent")
        self.sections |= dict.fromkeys(AGENTS,
                                       rms.replace(f'socket = "{self.mariadb.socket}"', f"host = {SERVICE_ADDRESS}"))
        self.network.new("operator", "operator", "--rm", RMS, "--names", "/bank/")
        self.network.write()
        self.variables |= {"TXCOORD": self.endpoint, "TXCOORD_KEY": self.network.key("operator"),
                           "TXCOORD_KEYRING": self.network.keyring}
        self.start_daemons()
        self.gate = Gateway(self, keys=self.network).start()

    def agent_listens(self, kind):
        return super().agent_listens(kind) if kind in AGENTS else ""

    def restart(self, name, *options):
        if name == "txgate":
            self.gate.start()
        else:
            super().restart(name, *options)

    # --- looking

    def leader(self):
        return self.group.name(self.group.leader(PATIENCE))

    def server_of(self, rm):
        return poll(lambda: self.rms().get(rm, {}).get("agent"), PATIENCE, f"an agent serves {rm}")

    def check_alive(self, name):
        if not self.processes[name].running():
            raise Failure(f"{name} has died by itself, with status {self.processes[name].child.returncode}:\n"
                          f"{self.tail(name)}")

    def await_whole(self):
        """Waits until all replicas are up to date, and each database has an agent and a standby agent."""
        def is_served():
            for name in self.daemons:
                self.check_alive(name)
            rms = self.rms().values()
            return len(rms) == 2 and all(rm["up"] and rm.get("standby") for rm in rms) and listens(self.gate.port)

        poll(is_served, PATIENCE, "each database has an agent and a standby agent")
        for number in REPLICAS:
            self.group.await_caught_up(number, PATIENCE)

    # --- changing

    def kill(self, name):
        self.check_alive(name)
        self.processes[name].kill()

    def stop(self, name):
        self.check_alive(name)
        status = self.processes[name].stop(PATIENCE)
        if status != 0:
            raise Failure(f"{name} has ended with status {status} after SIGTERM:\n{self.tail(name)}")

    def reload_keyring(self):
        """Writes the changed keyring, and waits until the replicas and the agents have read it."""
        def digests():
            return ({self.ask_agent(kind, "status").get("keyring") for kind in AGENTS} |
                    {self.group.status(number).get("keyring") for number in REPLICAS})

        before = digests() | {None}
        self.network.write()
        for name in self.daemons:
            self.processes[name].signal(signal.SIGHUP)
        poll(lambda: len(now := digests()) == 1 and not now & before, PATIENCE, "every daemon has the new keyring")
