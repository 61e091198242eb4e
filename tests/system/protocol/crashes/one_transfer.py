# SPDX-License-Identifier: Apache-2.0
"""The application of test_commit_points.py.  It moves 5 from PostgreSQL to MariaDB, in exactly one try.

usage: one_transfer.py ENDPOINT 2pc|3pc CONNINFO SOCKET

With a CONNINFO or a SOCKET that is not empty, the statement for that database runs on the program's own connection.
The program prints the gtrid before it commits, and "committed" or "rolled back" afterwards.
"""
import sys

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2


def change_balance(tx, rm, connection, amount):
    sql = f"UPDATE acct SET bal = bal + {amount} WHERE id = 1"
    if connection:
        tx.enlist(rm, connection)
        connection.cursor().execute(sql)
    else:
        tx.execute(rm, sql)


def main(endpoint, mode, conninfo, socket):
    postgres = conninfo and psycopg2.connect(conninfo, connection_factory=txcoord.psycopg2.Connection)
    mariadb = socket and pymysql.connect(unix_socket=socket, user="app", database="bank")
    with txcoord.Client(endpoint) as client:
        tx = client.begin(mode=mode, timeout=60)
        change_balance(tx, "bank_pg", postgres, -5)
        change_balance(tx, "bank_my", mariadb, 5)
        print(tx.gtrid, flush=True)
        try:
            tx.commit()
            print("committed", flush=True)
        except txcoord.RolledBack:
            print("rolled back", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
