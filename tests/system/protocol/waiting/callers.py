# SPDX-License-Identifier: Apache-2.0
"""Threads that transfer money, and draw the features of each call at random.

day.py describes the arguments and the output.  $SEED decides the draws.
"""
import contextlib
import os
import random
import sys
import threading
import time

import txcoord

BANKS = ["bank_pg", "bank_my"]
SUM = "SELECT sum(bal) FROM acct"


def statements_of(account):
    return [(rm, f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}")
            for rm, amount in [("bank_my", 1), ("bank_pg", -1)][::-1 if account % 2 else 1]]


def look_up(client, draw, account):
    """Reads in a second transaction, for which the caller's transaction waits."""
    rm = draw.choice(BANKS)
    txcoord.run(client, lambda tx: tx.execute(rm, f"SELECT bal FROM acct WHERE id = {account}"))


def audit(client):
    totals = txcoord.run(client, lambda tx: [int(tx.execute(rm, SUM).scalar()) for rm in BANKS], snapshot=BANKS)
    assert sum(totals) == int(os.environ["TOTAL"]), totals


class Call:
    """One transfer, with its features."""

    def __init__(self, client, draw, account):
        self.client, self.draw, self.account, self.tries = client, draw, account, 0
        chances = {"3pc": 0.4, "nested": 0.3, "batch": 0.2, "lock": 0.15, "snapshot": 0.03, "large": 0.03}
        self.features = {name for name, chance in chances.items() if draw.random() < chance}

    def work(self, tx):
        self.tries += 1
        first, second = statements_of(self.account)
        tx.execute(*first)
        if "nested" in self.features:
            look_up(self.client, self.draw, self.account)
        if "large" in self.features:
            rows = self.draw.choice([1, 1000])
            tx.execute(first[0], f"SELECT repeat('x', {3000000 // rows}) FROM acct LIMIT {rows}")
        tx.execute(*second)

    def work_in_batch(self, tx):
        self.tries += 1
        tx.execute_at_commit(statements_of(self.account))

    def run(self):
        if "snapshot" in self.features:
            audit(self.client)

        mode = "3pc" if "3pc" in self.features else "2pc"
        lock = self.client.lock(f"/day/{self.account % 4}") if "lock" in self.features else contextlib.nullcontext()
        with lock:
            if "batch" in self.features:
                txcoord.run(self.client, self.work_in_batch, mode=mode, batch=True, unguarded=mode == "3pc")
            else:
                txcoord.run(self.client, self.work, mode=mode, unguarded=mode == "3pc")


def call_until(stops, client, account):
    draw = random.Random(f"{os.environ['SEED']} {account}")
    while not stops.is_set():
        call, began, text = Call(client, draw, account), time.monotonic(), "ok"
        try:
            call.run()
        except (txcoord.Error, AssertionError) as error:
            text = f"{error!r} with {sorted(call.features)}"
        os.write(1, f"{call.tries} {1000 * (time.monotonic() - began):.0f} {text}\n".encode())


def main():
    stops = threading.Event()
    with txcoord.Client(os.environ["TXCOORD"]) as client:
        threads = [threading.Thread(target=call_until, args=(stops, client, int(account))) for account in sys.argv[1:]]
        for thread in threads:
            thread.start()
        sys.stdin.read()
        stops.set()
        for thread in threads:
            thread.join()


if __name__ == "__main__":
    main()
