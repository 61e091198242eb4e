# SPDX-License-Identifier: Apache-2.0
"""Replicated databases, with each server in a network namespace of its own (network.py).

Each class takes the place of one database of a Cluster, and keeps cluster.postgres or cluster.mariadb at the primary.
Host 1 is the first primary.  The caller runs in the hub.
"""
import contextlib
import json
import os
import shutil
import signal
import time
import urllib.request

from databases import twin
from network import HUB
from processes import Failure, Process, poll


def answer(server, sql):
    """The answer of MariaDB or MySQL, or None if the server gives none."""
    try:
        return server.sql(sql, database=None)
    except Failure:
        return None


class Patroni:
    """Two servers of PostgreSQL under Patroni, and etcd in the hub.  Clients name both hosts."""

    rm, hosts = "bank_pg", (1, 2)
    TIMES = {"ttl": 15, "loop_wait": 2, "retry_timeout": 5}  # shorter than the defaults

    def __init__(self, cluster, network, synchronous):
        self.cluster, self.network, self.synchronous = cluster, network, synchronous
        self.conninfo = f"host={','.join(map(network.address, self.hosts))} dbname=bank target_session_attrs=read-write"
        self.servers, self.managers = {1: cluster.postgres}, {}
        self.primary = self.hosts[0]

    @property
    def standbys(self):
        return [host for host in self.hosts if host != self.primary]

    @property
    def standby(self):
        return self.standbys[0]

    def start(self):
        first = self.servers[1]
        first.stop()
        self.servers |= {host: twin(first, self.cluster.path(f"pg{host}")) for host in self.standbys}
        url = f"http://{self.network.address(HUB)}:2379"
        self.cluster.others.append(Process(
            ["etcd", "--data-dir", self.cluster.path("etcd"), "--enable-v2", "--listen-client-urls", url,
             "--advertise-client-urls", url], self.cluster.path("etcd.log")))
        self._start_manager(1)
        poll(lambda: self._ask(1, "primary"), 90, "Patroni has a primary")
        for host in self.standbys:
            self._start_standby(host)

    def _start_standby(self, host):
        shutil.rmtree(self.servers[host].data)  # Patroni fills it from the primary
        self._start_manager(host)
        poll(lambda: self._ask(host, "synchronous" if self.synchronous else "replica"), 90, "Patroni has a standby")
        self.await_standbys([host])

    def await_standbys(self, hosts=None):
        """Until these standbys, or all, have all that the primary has now."""
        primary, names = self.servers[self.primary], {f"host{host}" for host in hosts or self.standbys}
        have_it = ("SELECT application_name FROM pg_stat_replication WHERE state = 'streaming' AND flush_lsn >= "
                   f"'{primary.psql('-c', 'SELECT pg_current_wal_flush_lsn()')}'")
        poll(lambda: names <= set(primary.psql("-c", have_it).split()), 90, "the standbys stream")

    def _start_manager(self, host):
        server, address = self.servers[host], self.network.address(host)
        shared = {**self.TIMES, "synchronous_mode": self.synchronous,
                  "postgresql": {"use_pg_rewind": bool(self.TIMES), "parameters": {"max_prepared_transactions": 50}}}
        config = self.cluster.write(f"patroni{host}.yml", json.dumps({
            "scope": "bank", "name": f"host{host}", "bootstrap": {"dcs": shared}, "watchdog": {"mode": "off"},
            "etcd": {"host": f"{self.network.address(HUB)}:2379"},
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "postgresql": {
                "listen": f"{address}:5432", "connect_address": f"{address}:5432", "use_unix_socket": True,
                "data_dir": server.data, "bin_dir": server.bin, "pgpass": f"{server.folder}/pgpass",
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "postgres"}},
                "parameters": {"unix_socket_directories": server.folder}, "basebackup": {"checkpoint": "fast"},
                "pg_hba": [f"{way} trust" for way in ("local all all", "local replication all", "host all all samenet",
                                                      "host replication all samenet")]}}))
        with self.network.entered(host):
            self.managers[host] = Process(["patroni", config], self.cluster.path(f"patroni{host}.log"), **server.user)

    def _ask(self, host, path, body=None):
        """True if Patroni's REST interface says yes."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://{self.network.address(host)}:8008/{path}", body and json.dumps(body).encode(),
                             60 if body else 3):
                return True
        except OSError:
            time.sleep(0.3)  # each question costs Patroni a query
            return False

    def switch_over(self):
        if not self._ask(1, "switchover", {"leader": "host1", "candidate": "host2"}):
            raise Failure(f"Patroni refuses the switchover:\n{self.cluster.tail('patroni1')}")
        self.fail_over()

    def fail_over(self):
        self.primary = poll(lambda: next((host for host in self.standbys if self._ask(host, "primary")), None), 120,
                            "Patroni promotes a standby")
        self.cluster.postgres = self.servers[self.primary]

    def replace_standby(self, host):
        self.kill(host)
        poll(lambda: not self.network.pids(host), 30, "its processes end")
        self.network.heal()
        self._start_standby(host)

    def restart_standby(self):
        if not self._ask(self.standby, "restart", {"role": "replica"}):
            raise Failure(f"Patroni refuses the restart:\n{self.cluster.tail(f'patroni{self.standby}')}")
        self.servers[self.primary].await_replicas()

    def kill(self, host):
        """Kills all processes of the host.  The postmaster is no child of Patroni."""
        self.managers[host].kill()
        for pid in self.network.pids(host):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def end(self):
        for host in self.managers:
            self.kill(host)


class DefaultPatroni(Patroni):
    """Nothing but max_prepared_transactions differs from Patroni's defaults."""

    TIMES = {}


class ThreePatronis(DefaultPatroni):
    """A primary and two standbys."""

    hosts = (1, 2, 3)


class _BehindOneAddress:
    """Servers of MariaDB or MySQL.  Clients use an address that moves to the primary."""

    rm = "bank_my"

    def __init__(self, cluster, network, synchronous):
        self.cluster, self.network, self.synchronous = cluster, network, synchronous
        self.servers = {1: cluster.mariadb}

    def _start_servers(self, options):
        """Starts copies of the cluster's server.  options: a function that returns those of a host."""
        first = self.servers[1]
        first.sql("CREATE USER replica; GRANT REPLICATION SLAVE ON *.* TO replica")
        first.stop()
        with contextlib.suppress(FileNotFoundError):
            os.remove(f"{first.data}/auto.cnf")  # each server of MySQL needs its own server_uuid
        self.servers |= {host: twin(first, self.cluster.path(f"my{host}")) for host in self.hosts[1:]}
        for host, server in self.servers.items():
            server.options = ["--skip-networking=0", "--skip-name-resolve", f"--server-id={host}", "--log-bin=bin",
                              "--relay-log=relay", "--sync-binlog=1", "--binlog-format=ROW", *options(host)]
            with self.network.entered(host):
                server.start()
        self.network.move_service_address(None, 1)

    def _lead_clients_to(self, host):
        self.network.move_service_address(1, host)
        self.cluster.mariadb = self.servers[host]

    def kill(self, host):
        self.servers[host].kill()

    def end(self):
        for host, server in self.servers.items():
            if server.process:
                self.kill(host)


class MariaDbPair(_BehindOneAddress):
    """A primary and a replica.  MariaDB has no manager of failovers, so this class does that work.

    A third server follows the replica, which can so be semi-synchronous as soon as it is promoted.
    """

    hosts = (1, 2, 3)
    NOTICE = 3  # seconds until a manager gives the primary up
    READ_ONLY = 2  # seconds of a switchover in which clients reach the old primary, which refuses to write

    def start(self):
        self._start_servers(lambda host: ["--log-slave-updates", f"--read-only={int(host != 1)}",
                                          f"--rpl-semi-sync-slave-enabled={int(self.synchronous)}"])
        self._follow(2)
        self._follow(1)

    def _follow(self, host):
        primary, replica = self.servers[host], self.servers[host + 1]
        replica.sql(f"CHANGE MASTER TO master_host = '{self.network.address(host)}', master_user = 'replica', "
                    "master_use_gtid = slave_pos; START SLAVE")
        if self.synchronous:
            primary.sql("SET GLOBAL rpl_semi_sync_master_wait_point = AFTER_SYNC, rpl_semi_sync_master_timeout = "
                        "4294967295, rpl_semi_sync_master_enabled = 1")
            poll(lambda: primary.sql("SHOW STATUS LIKE 'Rpl_semi_sync_master_clients'").endswith("1"), 30,
                 "the replica acknowledges")
        primary.await_replica(replica)

    def switch_over(self):
        primary, replica = self.servers[1], self.servers[2]
        primary.sql("SET GLOBAL read_only = 1")
        time.sleep(self.READ_ONLY)
        primary.await_replica(replica)
        self._promote()

    def fail_over(self):
        time.sleep(self.NOTICE)
        self.kill(1)
        self._promote()

    def _promote(self):
        replica = self.servers[2]
        replica.sql("STOP SLAVE IO_THREAD")
        poll(lambda: "has read all relay log" in replica.sql("SHOW PROCESSLIST"), 30,
             "the replica applies its relay log")
        replica.sql("STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = 0")
        self._lead_clients_to(2)


class GroupReplication(_BehindOneAddress):
    """Three servers of MySQL with a single primary.  This class moves the address, where others use MySQL Router."""

    hosts = (1, 2, 3)

    def start(self):
        seeds = ",".join(f"{self.network.address(host)}:33061" for host in self.hosts)
        self._start_servers(lambda host: [
            "--gtid-mode=ON", "--enforce-gtid-consistency", f"--report-host={self.network.address(host)}",
            "--plugin-load-add=group_replication.so", "--group-replication-start-on-boot=OFF",
            "--group-replication-group-name=7c0a7c0a-0000-4000-8000-000000000001",
            f"--group-replication-group-seeds={seeds}",
            f"--group-replication-local-address={self.network.address(host)}:33061",
            "--group-replication-member-expel-timeout=0"])
        self.found_group()
        for host in self.hosts[1:]:
            self.servers[host].sql("START GROUP_REPLICATION USER = 'replica'")
        online = "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE MEMBER_STATE = 'ONLINE'"
        poll(lambda: self.servers[1].sql(online) == str(len(self.hosts)), 90, "all members are online")

    def found_group(self):
        self.servers[1].sql("SET GLOBAL group_replication_bootstrap_group = ON; START GROUP_REPLICATION;"
                            "SET GLOBAL group_replication_bootstrap_group = OFF")

    def switch_over(self):
        self.servers[2].sql("SELECT group_replication_set_as_primary(@@server_uuid)")
        self.fail_over()

    def fail_over(self):
        def elected():
            time.sleep(0.2)  # each question starts a process
            return next((host for host in self.hosts[1:] if answer(self.servers[host], "SELECT @@read_only") == "0"),
                        None)

        self._lead_clients_to(poll(elected, 90, "the group elects a primary"))
