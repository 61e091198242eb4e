#!/usr/bin/env python3
"""Moves 5 from an account in PostgreSQL to one in MariaDB, wholly or not at all.

usage: transfer.py [ENDPOINTS]      the default is $TXCOORD
"""
import sys

import txcoord


def transfer(tx):
    debit = tx.execute("bank_pg", "UPDATE acct SET bal = bal - $1 WHERE id = $2", (5, 1))
    credit = tx.execute("bank_my", "UPDATE acct SET bal = bal + ? WHERE id = ?", (5, 1))
    if debit.affected != 1 or credit.affected != 1:  # For a database, an UPDATE that finds no row is a success.
        raise LookupError("no such account")
    return tx.gtrid


def main():
    with txcoord.Client(sys.argv[1] if len(sys.argv) > 1 else None) as client:
        try:
            print(f"{txcoord.run(client, transfer, timeout=10)}: committed")  # again after a deadlock, say
        except LookupError as error:
            sys.exit(f"rolled back: {error}")
        except txcoord.OutcomeUnknown as error:  # It may be committed, so another try could pay twice.
            sys.exit(f"{error.gtrid}: outcome unknown: do not repeat it, but ask txctl show")
        except txcoord.Error as error:
            sys.exit(f"{error.gtrid}: {error}")


if __name__ == "__main__":
    main()
