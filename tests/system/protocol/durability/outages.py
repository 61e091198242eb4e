# SPDX-License-Identifier: Apache-2.0
"""A cluster whose servers can be killed or lose their power, and the ways to commit in it.

Each way inserts one number into the table `kept` of some databases, and returns their resource managers.
"""
import contextlib
import itertools
import signal
from concurrent.futures import ThreadPoolExecutor

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2
from bank import ACCOUNTS
from cluster import Cluster, poll
from disks import enter_mount_namespace
from enlisted import accounts
from power import Disk

PG, MY, LAST, ENTRIES = "bank_pg", "bank_my", "last_pg", "entries"
SERVER_OF = {PG: "postgres", MY: "mariadb"}
BINARY_LOG = ["--log-bin=binlog", "--binlog-format=ROW", "--sync-binlog=1", "--server-id=1"]
INSERT = "INSERT INTO kept VALUES ({})".format


def query(connection, sql):
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return set(cursor.fetchall()) if cursor.description else None


class Site(contextlib.ExitStack):
    """Use as a context manager, and call `start`.  The resource manager LAST is a second database of PostgreSQL."""

    def __init__(self, replicas=1, **settings):
        super().__init__()
        self.cluster = self.enter_context(Cluster(agents=("pg", "my", "last"), replicas=replicas, settings=settings))
        self.numbers = itertools.count(1)
        self.disks = {}  # by the name of the process
        self.followers = {}  # the replicas of the databases, by resource manager
        self.servers = self.client = None

    def start(self, disks=True, followers=False, synchronous=False):
        """synchronous: PostgreSQL's commits wait for its follower, as three-phase commit needs."""
        cluster = self.cluster
        if disks:
            enter_mount_namespace()  # All processes must see the sockets on the disks.
        cluster.start_databases(rows=ACCOUNTS)
        self.servers = {"postgres": cluster.postgres, "mariadb": cluster.mariadb}
        self._create_tables()
        if followers:
            for rm, server in (PG, cluster.postgres), (MY, cluster.mariadb):
                options = {"synchronous": synchronous} if rm == PG else {}
                self.followers[rm] = server.replica(cluster.path(f"follower_{rm}"), **options)
                self.callback(self.followers[rm].kill)
        if disks:
            self._move_to_disks()
        cluster.start_daemons()
        self.client = self.enter_context(txcoord.Client(cluster.endpoint))
        return self

    def _create_tables(self):
        postgres, mariadb = self.cluster.postgres, self.cluster.mariadb
        accounts(self.cluster)
        postgres.psql("-c", "CREATE DATABASE last")
        postgres.install("last", agent="txlast")
        self.cluster.sections["last"] = (f"    {LAST}\n        plugin = pgsql\n        last_resource = 1\n"
                                         f'        conninfo = "{postgres.conninfo("txlast", "last")}"\n'
                                         + self.cluster.accept_lines("pg"))
        create = "CREATE TABLE kept (id INT PRIMARY KEY); GRANT SELECT, INSERT ON kept TO "
        for database in "bank", "last":
            postgres.psql("-c", create + "PUBLIC", database=database)
        mariadb.sql(create + "app@localhost")

    def _move_to_disks(self):
        group = self.cluster.group
        for name, server in self.servers.items():
            server.stop()
            self._add_disk(name, server.folder)
            server.start()
        for number in group.members:
            self._add_disk(group.name(number), group.log(number))

    def _add_disk(self, name, directory):
        self.disks[name] = Disk(directory)
        self.callback(self.disks[name].remove)

    def connect(self, rm, administrator=False):
        """Returns a context manager for a connection of the application, or of the administrator."""
        if rm == MY:
            return contextlib.closing(pymysql.connect(unix_socket=self.cluster.mariadb.socket, database="bank",
                                                      user="root" if administrator else "app"))
        conninfo = self.cluster.postgres.conninfo("postgres" if administrator else "app",
                                                  "last" if rm == LAST else "bank")
        return contextlib.closing(psycopg2.connect(conninfo, connection_factory=txcoord.psycopg2.Connection))

    def rows(self, rm, sql):
        with self.connect(rm, administrator=True) as connection:
            return query(connection, sql)

    def kept(self, rm):
        """Returns the numbers that are committed there."""
        if rm == ENTRIES:
            return {int(entry.name.removeprefix("/kept/")) for entry in self.client.list_entries("/kept/")}
        return {number for number, in self.rows(rm, "SELECT id FROM kept")}

    # --- faults

    def everything(self):
        return [*self.servers, *self.cluster.processes]

    def kill(self, names):
        for name in sorted(names, key=lambda name: name == "postgres"):  # Killing PostgreSQL takes the longest.
            (self.servers | self.cluster.processes)[name].kill()

    def cut_power(self, names):
        disks = [self.disks[name] for name in names if name in self.disks]
        if "postgres" in names:  # After a failed write, the server would end and leave its children behind.
            self.cluster.postgres.process.signal(signal.SIGSTOP)
        for disk in disks:
            disk.cut()
        self.kill(names)
        for disk in disks:
            disk.switch_on()

    def restart(self, names):
        for name in names:
            self.cluster.restart(name)

    def await_recovery(self):
        """Waits until each database commits again, and has no prepared branch."""
        def commits(rm):
            with contextlib.suppress(txcoord.Error):
                return through_agents(rm, recorded=True)(self, next(self.numbers))

        self.cluster.wait_ready()
        for rm in PG, MY, LAST:
            poll(lambda: commits(rm), 60, f"{rm} commits")
        poll(lambda: not any(server.prepared() for server in self.servers.values()), 60, "nothing is prepared")


# --- the ways to commit


def plain(rm):
    def commit(site, number):
        with site.connect(rm) as connection:
            query(connection, INSERT(number))
            connection.commit()
        return [rm]
    return commit


def through_agents(*rms, **options):
    def commit(site, number):
        with contextlib.closing(site.client.begin(**options)) as tx:
            for rm in rms:
                if rm == ENTRIES:
                    tx.put_entry(f"/kept/{number}", "")
                else:
                    tx.execute(rm, INSERT(number))
            tx.commit()
        return rms
    return commit


def on_own_connections(*writers, reader=None):
    def commit(site, number):
        with contextlib.ExitStack() as stack:
            connections = {rm: stack.enter_context(site.connect(rm)) for rm in (reader, *writers) if rm}
            if reader == PG:
                connections[PG].readonly = True
            if reader == MY:
                query(connections[MY], "SET SESSION TRANSACTION READ ONLY")
            tx = stack.enter_context(contextlib.closing(site.client.begin()))
            for rm, connection in connections.items():
                tx.enlist(rm, connection)
                query(connection, "SELECT count(*) FROM kept" if rm == reader else INSERT(number))
            tx.commit()
        return writers
    return commit


def in_a_batch(*rms):
    def commit(site, number):
        site.client.oneshot([(rm, INSERT(number)) for rm in rms], batch=True)
        return rms
    return commit


def entry(site, number):
    site.client.put_entry(f"/kept/{number}", "")
    return [ENTRIES]


# A path with one writer has a way for each database.
PATHS = {
    "plain": [plain(PG), plain(MY)],
    "one_branch": [through_agents(PG), through_agents(MY)],
    "one_own_connection": [on_own_connections(PG), on_own_connections(MY)],
    "sole_writer": [on_own_connections(PG, reader=MY), on_own_connections(MY, reader=PG)],
    "batch_in_one": [in_a_batch(PG), in_a_batch(MY)],
    "batch_in_two": [in_a_batch(PG, MY)],
    "two_phases": [through_agents(PG, MY)],
    "two_own_connections": [on_own_connections(PG, MY)],
    "three_phases_in_one": [through_agents(PG, mode="3pc"), through_agents(MY, mode="3pc")],
    "three_phases": [through_agents(PG, MY, mode="3pc")],
    "last_resource": [through_agents(MY, LAST)],
    "decision_logged": [through_agents(PG, MY, commit_return=txcoord.CommitReturn.DECISION_LOGGED)],
    "entries": [entry],
    "entries_and_rows": [through_agents(PG, MY, ENTRIES)],
}


def lost_after(site, path, fault):
    """Commits 20 times, and strikes right after the last answer.  Returns the number of lost commits in each place."""
    promised = {}
    for commit in 20 * PATHS[path]:
        number = next(site.numbers)
        for rm in commit(site, number):
            promised.setdefault(rm, set()).add(number)
    victims = site.everything() if fault == "cut_power" or ENTRIES in promised else list(site.servers)
    getattr(site, fault)(victims)
    site.restart(victims)
    site.await_recovery()
    return {rm: len(numbers - site.kept(rm)) for rm, numbers in promised.items()}


def lost_after_stall(site, rm):
    """Commits while the disk stalls, so that the library asks the agent for the outcome.  Then cuts the power.

    Returns 1 if the outcome was "committed", and the commit is lost; else 0.
    """
    number, name = next(site.numbers), SERVER_OF[rm]
    is_visible = rm == MY and site.rows(MY, "SELECT @@log_bin") == {(0,)}  # Otherwise the commit stalls earlier.

    def has_settled(tx, observer):
        """Returns the name of the outcome, unless the agent may still be on its way to tell one."""
        outcome = site.client.outcome(tx.gtrid, timeout=1 if is_visible else 8).name
        if is_visible and outcome != "OK" and "holder + 1" not in str(query(observer, "SHOW FULL PROCESSLIST")):
            return None
        return outcome != "PENDING" and outcome

    with (site.connect(rm) as connection, site.connect(rm, administrator=True) as observer,
          contextlib.closing(site.client.begin(timeout=5)) as tx):
        tx.enlist(rm, connection)
        query(connection, INSERT(number))
        with ThreadPoolExecutor() as pool:
            with site.disks[name].stalled():
                pool.submit(tx.commit, wait=10)
                outcome = poll(lambda: has_settled(tx, observer), 60, "the agent reads the marker")
                site.disks[name].cut()
            site.kill([name])
            site.disks[name].switch_on()
            site.restart([name])
    site.await_recovery()
    return int(outcome == "OK" and number not in site.kept(rm))
