# SPDX-License-Identifier: Apache-2.0
"""Patroni with three servers and its default settings loses each machine in turn, under load in C, Java and Python.

-s shows the longest pause that the loss of a standby has caused.
"""
import logging
import os
import subprocess
import time

import pytest

import jvm
from replicated import ThreePatronis
from replicated_site import (Client, Enlisted, Executed, Plain, await_commits, installation, judge, start_clients,
                             start_daemons, stop_clients)
from txcoord import Code

pytestmark = [pytest.mark.environment("topologies"), pytest.mark.timeout(3600)]

MARIADB = ("--skip-networking=0", "--bind-address=127.0.0.1", "--skip-name-resolve")  # in the test's own namespace


class InC(Client):
    """txsql makes each of its transfers."""

    def commits_once(self):
        with subprocess.Popen([self.cluster.program("txsql"), "-C", self.cluster.endpoint], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, bufsize=1,
                              env=self.cluster.environment()) as txsql:
            print("\\begin", file=txsql.stdin)
            gtrid = txsql.stdout.readline().split()[-1]
            script = "".join(f"@{rm} UPDATE acct SET bal = bal {sign} 1 WHERE id = {self.account};\n@{rm} INSERT INTO "
                             f"ledger (gtrid, from_id, to_id, amount) VALUES ('{gtrid}', 0, 0, 1);\n"
                             for rm, sign in (("bank_pg", "-"), ("bank_my", "+")))
            text = txsql.communicate(script + "\\commit\n")[0]
        logging.info("InC %d: %s %s", self.account, gtrid, " ".join(text.split()))
        self.told[gtrid] = {0: Code.OK, 3: Code.ROLLED_BACK}.get(txsql.returncode, Code.UNKNOWN)
        return txsql.returncode == 0


class InJava(Client):
    """It uses JTA and two pools."""

    def run(self):
        path = jvm.javac(self.cluster.path(f"classes{self.account}"),
                         [os.path.join(os.path.dirname(__file__), "Transfers.java")], *jvm.JDBC)
        hosts = ",".join(map(self.topology.network.address, self.topology.hosts))
        command = jvm.java(
            path, "Transfers", self.cluster.endpoint,
            f"jdbc:postgresql://{hosts}/bank?user=shop&targetServerType=primary&connectTimeout=2&socketTimeout=10",
            "jdbc:mariadb://127.0.0.1/bank?user=shop&sslMode=disable")
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1,
                              env=self.cluster.environment()) as self.program:
            super().run()

    def commits_once(self):
        print(self.account, file=self.program.stdin)
        line = self.program.stdout.readline()
        logging.info("InJava %d: %s", self.account, line.strip())
        gtrid, outcome = line.split()[:2]
        self.told[gtrid] = Code[outcome]
        return outcome == "OK"


LOAD = (Plain, InC, InJava, Executed, Executed, Enlisted)


def lose_the_primary(patroni, clients, stalled, seconds):
    """Before it vanishes, its links to the `stalled` standbys are dead for these seconds."""
    old = patroni.primary
    for standby in stalled:
        patroni.network.drop(old, "out", standby)
    time.sleep(seconds)
    patroni.network.cut_off(old)
    patroni.fail_over()
    await_commits(clients, 5, "all clients commit again")
    patroni.replace_standby(old)


def lose_a_standby(patroni, clients, host):
    """Returns the longest time in which no client has committed."""
    def failures():
        return {gtrid for client in clients for gtrid, told in list(client.told.items()) if told != Code.OK}

    before, since = failures(), time.monotonic()
    patroni.network.cut_off(host)
    await_commits(clients, 20, "all clients go on")
    times = sorted(when for client in clients[1:] for when in client.commits if when > since)
    patroni.replace_standby(host)
    assert failures() == before
    return max(later - earlier for earlier, later in zip([since, *times], times))


def test_each_machine_vanishes_five_times_and_nothing_is_split(rng):
    with installation(ThreePatronis, synchronous=False, mariadb=MARIADB) as (cluster, patroni):
        start_daemons(cluster, patroni)
        clients = start_clients(cluster, patroni, LOAD)
        pauses = []
        for number in range(5):
            for host in patroni.standbys:
                pauses.append(lose_a_standby(patroni, clients, host))
                await_commits(clients, 10, "all clients go on")
            lose_the_primary(patroni, clients, rng.sample(patroni.standbys, (number + 2) % 3), rng.uniform(0.5, 4))
            patroni.await_standbys()
            await_commits(clients, 10, "all clients go on")
        stop_clients(clients)
        print("\n    pauses:", *(f"{seconds:.1f}" for seconds in pauses))
        judge(cluster, clients, may_lose=False)


def test_without_the_barrier_one_failover_splits_transfers():
    with installation(ThreePatronis, synchronous=False, mariadb=MARIADB) as (cluster, patroni):
        start_daemons(cluster, patroni, may_lose=True)
        clients = start_clients(cluster, patroni, LOAD)
        lose_the_primary(patroni, clients, patroni.standbys, 2)
        stop_clients(clients)
        judge(cluster, clients, may_lose=True)
