# SPDX-License-Identifier: Apache-2.0
"""No answer of a database ends a daemon.  Both agents work through a proxy that changes results (liar.py).

A well-formed lie can make an outcome wrong, so only the life of the daemons is checked.  --rounds counts rounds of 20
seconds.
"""
import concurrent.futures
import contextlib
import random
import time
import unittest.mock

import pytest

import liar
import txcoord
from cluster import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.asan, pytest.mark.hunt(minutes=4, rounds=10)]
RMS = {"bank_pg": "$1", "bank_my": "?"}
ROUND_S = 20


class Deceived(Cluster):
    def start_agent(self, kind, *options):
        """Only the agents come from the build with sanitizers, because Python cannot load its library."""
        with unittest.mock.patch.object(self, "build", self.settings["asan_build"] or self.build):
            super().start_agent(kind, *options)

    def agent_config(self, kind):
        return super().agent_config(kind).replace(self.mariadb.socket,
                                                  self.path("liar")).replace(self.postgres.folder, self.folder)


def transact(client, dice):
    rms = dice.sample(list(RMS), dice.choice([1, 1, 2]))
    if dice.randrange(10) == 0:
        with client.snapshot(*rms, wait=0.3, timeout=1) as snapshot:
            snapshot.execute(rms[0], "SELECT * FROM acct")
        return
    with client.begin(timeout=1, mode=dice.choice(["2pc", "3pc"]), recorded=dice.randrange(2) == 0) as tx:
        for rm in rms:
            tx.execute(rm, "SELECT id, bal, NULL, now() FROM acct")
            tx.execute(rm, dice.choice(["UPDATE acct SET bal = bal + 1", "SELECT bal FROM acct"]) +
                       f" WHERE id = {RMS[rm]}", (dice.randrange(20),))


def deceive_for_one_round(dice, asan_build):
    def work(seed):
        dice, commits = random.Random(seed), 0
        while time.monotonic() < until:
            with contextlib.suppress(txcoord.Error, ValueError):  # A changed value need not be of its column's type.
                transact(client, dice)
                commits += 1
            time.sleep(0.02)
        return commits

    with Deceived(settings={"scan": "100ms", "lease": "2s", "lock_timeout": "1s", "asan_build": asan_build}) as cluster:
        cluster.start_databases(rows=20)
        liars = [liar.Liar(cluster.path(".s.PGSQL.5432"), f"{cluster.postgres.folder}/.s.PGSQL.5432", liar.postgres,
                           dice.random()),
                 liar.Liar(cluster.path("liar"), cluster.mariadb.socket, liar.mariadb, dice.random())]
        cluster.others += liars
        cluster.start_daemons()
        until = time.monotonic() + ROUND_S
        with txcoord.Client(cluster.endpoint) as client, concurrent.futures.ThreadPoolExecutor() as threads:
            workers = [threads.submit(work, dice.random()) for _ in range(4)]
            while time.monotonic() < until:
                for one in liars:
                    one.rate = dice.choice([0.005, 0.02, 0.1])
                command = dice.choice([["doctor"], ["waits"], ["status"], ["in-doubt"],
                                       ["lost", dice.choice(list(RMS))], ["restore-point", "x"]])
                code, _, said = cluster.txctl("--timeout=1s", *command)
                assert code >= 0, said
                time.sleep(0.2)
            for one in liars:
                one.rate = 0
        print(f"{[one.count for one in liars]} changed results, {sum(worker.result() for worker in workers)} commits")
        assert all(process.running() for process in cluster.processes.values()), cluster.crashes()
        assert all(one.count > 0 for one in liars)


def test_no_answer_ends_a_daemon(pytestconfig, rng, rounds):
    for _ in range(rounds or 1):
        deceive_for_one_round(rng, pytestconfig.getoption("asan_build"))
