# SPDX-License-Identifier: Apache-2.0
"""Threads that transfer money with txcoord.run and its defaults.  day.py describes the arguments and the output."""
import os
import sys
import threading
import time

import txcoord


def call(client, account, stops):
    def transfer(tx):
        nonlocal tries
        tries += 1
        for rm, amount in [("bank_my", 1), ("bank_pg", -1)][::-1 if account % 2 else 1]:
            tx.execute(rm, f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}")

    while not stops.is_set():
        tries, began, text = 0, time.monotonic(), "ok"
        try:
            txcoord.run(client, transfer)
        except txcoord.Error as error:
            text = repr(error)
        os.write(1, f"{tries} {1000 * (time.monotonic() - began):.0f} {text}\n".encode())


def main():
    stops = threading.Event()
    with txcoord.Client(os.environ["TXCOORD"]) as client:
        threads = [threading.Thread(target=call, args=(client, int(account), stops)) for account in sys.argv[1:]]
        for thread in threads:
            thread.start()
        sys.stdin.read()
        stops.set()
        for thread in threads:
            thread.join()


if __name__ == "__main__":
    main()
