# SPDX-License-Identifier: Apache-2.0
"""Tries a transfer a few times a second, until its standard input ends.  Prints "ok" or the error for each one.

usage: judge.py ENDPOINTS
"""
import itertools
import select
import sys

import txcoord

if __name__ == "__main__":
    with txcoord.Client(sys.argv[1], connect_timeout=60) as client:
        print("connected", flush=True)
        for last in itertools.cycle([False, True]):
            if select.select([sys.stdin], [], [], 0.2)[0]:
                break
            try:
                with client.begin(timeout=10) as tx:
                    tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 5", last=last)
                    tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 5", last=last)
                print("ok", flush=True)
            except txcoord.Error as error:
                print(error, flush=True)
