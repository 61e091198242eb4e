# SPDX-License-Identifier: Apache-2.0
"""The faults of the soak.  Each function causes one, holds it for a random time, and repairs what it has stopped."""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import time

import psycopg2

from history import BANKS
from processes import Failure, poll
from soak_site import AGENTS, PATIENCE, REPLICAS, RMS

THREE_PHASE = r"txc-[0-9a-f.]+[qt]"  # the gtrid of a three-phase commit


class Faults:
    def __init__(self, site, clients, random):
        self.site, self.clients, self.random, self.network = site, clients, random, site.network

    def choices(self, may_restart):
        """Returns (kind, name, function) for each fault.

        Without may_restart, the daemons and the clients stay alive.
        """
        site, pg, my = self.site, self.site.pg, self.site.my
        choices = [
            ("kill", "the mortal client is killed", lambda: self.kill_client("mortal")),
            ("kill", "PostgreSQL crashes", self.crash_postgres),
            ("pause", "the leader is paused", lambda: self.pause(site.processes[site.leader()])),
            ("pause", "the serving agent is paused", lambda: self.pause(site.processes[self.agent()])),
            ("pause", "a daemon is paused", lambda: self.pause(site.processes[self.random.choice(site.daemons)])),
            ("pause", "a client is paused", lambda: self.pause(self.clients.all[self.client()].process)),
            ("pause", "a database is paused", lambda: self.pause(self.random.choice([site.postgres, site.mariadb]))),
            ("partition", "the leader is cut off", lambda: self.cut_off(site.host(site.leader()))),
            ("partition", "two replicas are cut off", lambda: self.cut_off(*self.random.sample(REPLICAS, 2))),
            ("partition", "the serving agent is cut off", lambda: self.cut_off(site.host(self.agent()))),
            ("partition", "a database is cut off", lambda: self.cut_off(self.random.choice([pg.host, my.host]))),
            ("partition", "the leader loses packets in one direction", self.lose_packets),
            ("failover", "PostgreSQL fails over", lambda: self.fail_over(pg, site.postgres)),
            ("failover", "MariaDB fails over", lambda: self.fail_over(my, site.mariadb)),
            ("key rotation", "the mortal client gets a new key", lambda: self.rotate_client("mortal")),
            ("burst", "200 more threads begin transfers at once", self.burst),
            ("backup", "both databases are dumped", self.back_up)]
        return choices + may_restart * [
            ("kill", "the leader is killed", lambda: self.kill(site.leader())),
            ("kill", "the serving agent is killed", lambda: self.kill(self.agent())),
            ("kill", "the leader and the serving agent are killed", lambda: self.kill(site.leader(), self.agent())),
            ("kill", "all replicas are killed", lambda: self.kill(*map(site.group.name, REPLICAS))),
            ("lost machine", "the serving agent is lost", self.lose_agent),
            ("lost machine", "the serving agent is lost while no replica runs",
             lambda: self.lose_agent(*map(site.group.name, REPLICAS))),
            ("kill", "txgate is killed", lambda: self.kill("txgate")),
            ("kill", "the called service is killed", lambda: self.kill_client("service")),
            ("kill", "a client is killed", lambda: self.kill_client(self.client())),
            ("failover", "a database fails over, and its agent is killed", self.fail_over_with_agent),
            ("rolling restart", "all daemons are restarted during bursts", self.restart_all),
            ("key rotation", "a replica gets a new key", self.rotate_replica),
            ("key rotation", "an agent gets a new key", self.rotate_agent)]

    def agent(self):
        return self.site.server_of(self.random.choice(BANKS))

    def client(self):
        return self.random.choice(list(self.clients.all))

    def hold(self):
        """The times are on both sides of an election, an agent's takeover (8 s) and a session's lease (10 s)."""
        time.sleep(self.random.choice([0.2, 1, 3, 6, 13]))

    def aim(self, pattern=""):
        """Returns when a branch is prepared, because a slow load has no commit in progress most of the time."""
        with contextlib.closing(psycopg2.connect(self.site.postgres.conninfo())) as connection:
            connection.autocommit = True
            cursor = connection.cursor()
            poll(lambda: cursor.execute("SELECT FROM pg_prepared_xacts WHERE gid ~ %s", [pattern]) or cursor.rowcount,
                 PATIENCE, "a branch is prepared")

    # --- processes

    def kill(self, *daemons):
        self.aim()
        for name in daemons:
            self.site.kill(name)
        self.hold()
        for name in daemons:
            self.site.restart(name)

    def prepared_in_three_phases(self):
        """Returns a set of gtrids for each database."""
        lists = self.site.postgres.psql("-c", "TABLE pg_prepared_xacts"), self.site.mariadb.sql("XA RECOVER")
        return [set(re.findall(THREE_PHASE, text)) for text in lists]

    def lose_agent(self, *replicas):
        """The agent's peers get no reset.  Nothing comes back before the standby has ended the three-phase commits.

        A transaction with only one branch may need the replicas, so only those in both databases count.
        """
        site, agent = self.site, self.agent()
        with self.partition():
            self.aim(THREE_PHASE)
            site.processes[agent].suspend()
            self.network.cut_off(site.host(agent))
            for name in agent, *replicas:
                site.kill(name)
            left = set.intersection(*self.prepared_in_three_phases())
            print(f"    three-phase commits that were prepared in both databases: {len(left)}", flush=True)
            poll(lambda: not left & set.union(*self.prepared_in_three_phases()), PATIENCE, f"the standby ends {left}")
            for name in replicas:
                site.restart(name)
            self.clients.await_progress()
        site.restart(agent)

    def kill_client(self, name):
        client = self.clients.all[name]
        self.aim()
        client.check_alive()
        client.kill()
        client.start()

    def pause(self, process):
        self.aim()
        process.signal(signal.SIGSTOP)
        try:
            self.hold()
        finally:
            process.signal(signal.SIGCONT)

    def burst(self):
        with self.clients.burst.running():
            self.hold()

    def restart_all(self):
        with self.clients.burst.running():
            for name in self.random.sample(self.site.daemons, len(self.site.daemons)):
                self.clients.burst.await_commit()
                self.site.stop(name)
                self.site.restart(name)
                self.site.await_whole()

    # --- networks

    @contextlib.contextmanager
    def partition(self):
        self.aim()
        try:
            yield
        finally:
            self.network.heal()

    def cut_off(self, *hosts):
        with self.partition():
            for host in hosts:
                self.network.cut_off(host)
            self.hold()

    def lose_packets(self):
        host = self.site.host(self.site.leader())
        with self.partition():
            self.network.drop(host, self.random.choice(["in", "out"]), percent=self.random.choice([30, 100]))
            self.hold()

    # --- databases

    def crash_postgres(self):
        self.aim()
        self.site.postgres.kill()
        self.site.pg.restart()
        self.site.postgres.await_replicas()

    def fail_over(self, pair, primary, agents=()):
        """In half of the cases, the primary's machine vanishes, and its clients get no reset."""
        with self.partition():
            if self.random.randrange(2):
                self.network.cut_off(pair.host)
            primary.kill()
            for name in agents:
                self.site.kill(name)
            pair.promote()
        for name in agents:
            self.site.restart(name)
        self.clients.await_progress()
        pair.add_standby()

    def fail_over_with_agent(self):
        site = self.site
        rm, pair, primary = self.random.choice([("bank_pg", site.pg, site.postgres),
                                                ("bank_my", site.my, site.mariadb)])
        self.fail_over(pair, primary, [site.server_of(rm)])

    def back_up(self):
        """Dumps both databases at one point.  The dumps must have the same transfers."""
        site, directory = self.site, self.site.path("dump")

        def dump():  # txctl gives up if a busy machine cannot start the tools within the longest pause.
            shutil.rmtree(directory, ignore_errors=True)
            status, _, dump.said = site.txctl("dump", directory, f"bank_pg={site.postgres.url()}",
                                              f"bank_my={site.mariadb.url()}")
            if status != 0:
                print(f"    txctl dump: {dump.said.strip()}", flush=True)
            return status == 0

        poll(dump, PATIENCE, "txctl dump succeeds")
        rows = subprocess.run([f"{site.postgres.bin}/pg_restore", "--data-only", "--table=ledger", "--file=-",
                               f"{directory}/bank_pg.dump"], capture_output=True, text=True, check=True).stdout
        in_pg = set(re.findall(r"^((?:txc|own)-\S+)\t", rows, re.M))
        with open(f"{directory}/bank_my.sql", encoding="utf-8", errors="replace") as file:
            in_my = set(re.findall(r"\('((?:txc|own)-[^']+)',\d+,\d+,\d+,'", file.read()))
        if in_pg != in_my or not in_pg:
            raise Failure(f"the dumps have {len(in_pg)} and {len(in_my)} transfers; torn: {sorted(in_pg ^ in_my)[:5]}")
        shutil.rmtree(directory)

    # --- keys, as doc/operations/security.md replaces them

    @contextlib.contextmanager
    def new_key(self, name):
        """The key NAME.new has been made.  The block restarts its owner, and then the old key is revoked."""
        self.site.reload_keyring()
        os.replace(self.network.key(f"{name}.new"), self.network.key(name))
        yield
        self.site.await_whole()
        self.network.lines[name] = self.network.lines.pop(f"{name}.new")
        self.site.reload_keyring()

    def rotate_client(self, name):
        self.clients.new_key(f"{name}.new")
        with self.new_key(name):
            self.clients.all[name].stop()
            self.clients.all[name].start()

    def rotate_daemon(self, daemon, role, name, *options):
        self.network.new(role, name, *options, file=f"{name}.new")
        with self.new_key(name):
            self.site.stop(daemon)
            self.site.restart(daemon)

    def rotate_replica(self):
        number = self.random.choice(REPLICAS)
        self.rotate_daemon(self.site.group.name(number), "replica", str(number), "--at", self.network.endpoint(number))

    def rotate_agent(self):
        kind = self.random.choice(list(AGENTS))
        self.rotate_daemon(f"agent_{kind}", "agent", f"agent_{kind}", "--rm", RMS, "--at", self.network.endpoint(kind))
