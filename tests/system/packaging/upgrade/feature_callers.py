# SPDX-License-Identifier: Apache-2.0
"""Threads that transfer money, and use each feature with each isolation level in turn.

usage: feature_callers.py python|txsql ACCOUNT...

day.py describes the output.  $TOTAL is the money in both banks together, and $TXSQL is the path of txsql.
"""
import concurrent.futures
import contextlib
import itertools
import os
import subprocess
import sys
import threading
import time

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2

BANKS = ["bank_pg", "bank_my"]
LEVELS = ["default", "read committed", "repeatable read", "serializable"]
SUM = "SELECT sum(bal) FROM acct"
DUPLICATE_KEY = {"bank_pg": "23505", "bank_my": "23000"}
TRIES = 10


class Caller:
    """Each method in FEATURES moves 1 from PostgreSQL to MariaDB."""

    def __init__(self, client, account):
        self.client, self.account, self.tries = client, account, 0
        self.statements = [txcoord.Statement(rm, f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}", rows=1)
                           for rm, amount in zip(BANKS, (-1, 1))]

    def run(self, work, **options):
        def counted(tx):
            self.tries += 1
            work(tx)

        txcoord.run(self.client, counted, tries=TRIES, **options)

    def execute(self, tx):
        for statement in self.statements:
            tx.execute(statement.rm, statement.sql)

    def agents(self, **options):
        self.run(self.execute, **options)

    def enlisted(self, **options):
        def work(tx):
            connections = [psycopg2.connect(os.environ["PG_DSN"], connection_factory=txcoord.psycopg2.Connection),
                           pymysql.connect(unix_socket=os.environ["MYSQL_SOCKET"], user="app", database="bank")]
            for statement, connection in zip(self.statements, connections):
                opened.enter_context(contextlib.closing(connection))
                tx.enlist(statement.rm, connection)
                connection.cursor().execute(statement.sql)

        with contextlib.ExitStack() as opened:
            self.run(work, **options)

    def parallel_list(self, **options):
        """The list reads a result that travels in pieces."""
        def work(tx):
            *_, rows = tx.execute_list([*self.statements, ("bank_my", "SELECT repeat('x', 3000) FROM seq_1_to_100")])
            assert len(rows.rows) == 100

        self.run(work, parallel=True, **options)

    def oneshot(self, **options):
        self.run(lambda tx: tx.execute_at_commit(self.statements), **options)

    def batch(self, **options):
        """Two more calls change nothing, and give this one a chance to share its batch."""
        def read():
            reads = [(rm, f"SELECT bal FROM acct WHERE id = {self.account}", (), 1) for rm in BANKS]
            txcoord.run(self.client, lambda tx: tx.execute_at_commit(reads), batch=True, **options)

        with concurrent.futures.ThreadPoolExecutor(2) as threads:
            others = [threads.submit(read) for _ in range(2)]
            self.oneshot(batch=True, **options)
        for other in others:
            other.result()

    def savepoints(self, **options):
        def work(tx):
            self.execute(tx)
            for rm in BANKS:
                tx.savepoint(rm, "before_insert")
                try:
                    tx.execute(rm, f"INSERT INTO acct (id, bal) VALUES ({self.account}, 0)")
                except txcoord.Error as error:
                    if error.sqlstate != DUPLICATE_KEY[rm]:
                        raise
                    tx.rollback_to(rm, "before_insert")

        self.run(work, **options)

    def three_phases(self, **options):
        self.agents(mode="3pc", **options)

    def snapshot(self, **options):
        totals = txcoord.run(self.client, lambda tx: [int(tx.execute(rm, SUM).scalar()) for rm in BANKS],
                             snapshot=BANKS)
        assert sum(totals) == int(os.environ["TOTAL"]), totals
        self.agents(**options)

    def txsql(self, isolation):
        """txsql never tries again by itself.  After its exit statuses 2 and 3, nothing is committed."""
        script = [f"\\begin {isolation.replace(' ', '-').replace('default', '')}",
                  *(f"@{statement.rm} {statement.sql};" for statement in self.statements), "\\commit\n"]
        for self.tries in range(1, TRIES + 1):
            done = subprocess.run([os.environ["TXSQL"], "-C", os.environ["TXCOORD"]], input="\n".join(script),
                                  text=True, capture_output=True, check=False)
            if done.returncode not in (2, 3):
                break
            time.sleep(0.2 * self.tries)
        assert done.returncode == 0, done.stdout + done.stderr


FEATURES = {"python": [Caller.agents, Caller.enlisted, Caller.parallel_list, Caller.oneshot, Caller.batch,
                       Caller.savepoints, Caller.three_phases, Caller.snapshot],
            "txsql": [Caller.txsql]}


def call_until(stops, client, account, cases):
    while not stops.wait(int(os.environ["PAUSE_MS"]) / 1000):
        (feature, level), caller, began, text = next(cases), Caller(client, account), time.monotonic(), "ok"
        try:
            feature(caller, isolation=level)
        except Exception as error:  # The test reports it.
            text = f"{feature.__name__}, {level}: {error!r}"
        os.write(1, f"{caller.tries} {1000 * (time.monotonic() - began):.0f} {text}\n".encode())


def main(kind, *accounts):
    stops, cases = threading.Event(), itertools.cycle(list(itertools.product(FEATURES[kind], LEVELS)))
    with txcoord.Client(os.environ["TXCOORD"]) as client:
        threads = [threading.Thread(target=call_until, args=(stops, client, int(account), cases))
                   for account in accounts]
        for thread in threads:
            thread.start()
        sys.stdin.read()
        stops.set()
        for thread in threads:
            thread.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
