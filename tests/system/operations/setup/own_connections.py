# SPDX-License-Identifier: Apache-2.0
"""An application of test_setup.py that transfers money on its own connections.

usage: own_connections.py ENDPOINT POSTGRESQL_HOST MARIADB_SOCKET ACCOUNT [stop]    stop: SIGSTOP before the commit
"""
import contextlib
import os
import signal
import sys

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2


def transfer(endpoint, host, socket, account, before_commit=lambda: None):
    """A transfer on two connections of the application's own.  They have no TLS, so that a relay can read them."""
    with txcoord.Client(endpoint) as client, \
            pymysql.connect(unix_socket=socket, user="shop", password="shop", database="bank",
                            ssl_disabled=True) as mariadb, \
            contextlib.closing(psycopg2.connect(host=host, user="shop", password="shop", dbname="bank",
                                                connection_factory=txcoord.psycopg2.Connection)) as postgres, \
            client.begin(timeout=120) as tx:
        tx.enlist("bank_pg", postgres)
        tx.enlist("bank_my", mariadb)
        postgres.cursor().execute(f"UPDATE acct SET bal = bal - 5 WHERE id = {account}")
        mariadb.cursor().execute(f"UPDATE acct SET bal = bal + 5 WHERE id = {account}")
        before_commit()


def stop_here():
    print("the application stops", flush=True)
    os.kill(os.getpid(), signal.SIGSTOP)


if __name__ == "__main__":
    transfer(*sys.argv[1:5], *([stop_here] if sys.argv[5:] else []))
