#!/usr/bin/python3
"""Enlisted connections of mysql-connector-python.  Debian 12 does not have this driver, so `make check` does not run this test.

usage: PYTHONPATH=FOLDER_WITH_THE_DRIVER tests/system/python/test_python_connector.py [PATTERN]      from the build folder
"""
import contextlib
import os
import sys

import mysql.connector
import mysql.connector.pooling

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
from cases import balances, check, raised, run  # noqa: E402
from cluster import Cluster  # noqa: E402
from enlisted import accounts  # noqa: E402

GIVE = "UPDATE acct SET bal = bal + 5 WHERE id = 1"
DUPLICATE = "UPDATE acct SET id = 1 WHERE id = 2"


def account(cluster):
    return {"unix_socket": cluster.mariadb.socket, "user": "app", "database": "bank", "collation": "utf8mb4_general_ci"}


def connect(cluster):
    return contextlib.closing(mysql.connector.connect(**account(cluster)))


def transfer(client, connection, then=lambda: None):
    with client.begin() as tx:
        tx.enlist("bank_my", connection)
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1")
        connection.cursor().execute(GIVE)
        then()


@contextlib.contextmanager
def moves(cluster, amount):
    before = balances(cluster)
    yield
    check(f"{amount} moved", balances(cluster) == (before[0] - amount, before[1] + amount), (before, balances(cluster)))


def it_commits_and_rolls_back(cluster, client):
    with connect(cluster) as my, moves(cluster, 10):
        for _ in range(2):
            transfer(client, my)
            raised(ZeroDivisionError, transfer, client, my, lambda: 1 / 0)
        check("as before", not my.autocommit and "cmd_query" not in vars(my))


def a_caught_failure_rolls_back(cluster, client):
    def caught():
        with contextlib.suppress(mysql.connector.IntegrityError):
            fail()

    with connect(cluster) as my, moves(cluster, 0):
        for fail in (lambda: my.cursor().execute(DUPLICATE), lambda: my.cursor(prepared=True).execute(DUPLICATE),
                     lambda: list(my.cmd_query_iter(f"{GIVE}; {DUPLICATE}"))):
            error = raised(txcoord.RolledBack, transfer, client, my, caught)
            check("its number", error.native == 1062 and not error.retryable, error)


def the_drivers_own_ends_are_refused(cluster, client):
    with connect(cluster) as my, moves(cluster, 0):
        for end in ("commit", "rollback", "reset_session", "cmd_reset_connection"):
            raised(txcoord.RolledBack, transfer, client, my, lambda end=end: raised(txcoord.Error, getattr(my, end)))


def a_new_session_changes_nothing(cluster, client):
    def go_on():
        cluster.mariadb.sql(f"KILL {my.connection_id}")
        my.ping(reconnect=True)
        my.cursor().execute(GIVE)

    with connect(cluster) as my, moves(cluster, 0):
        check("worth another try", txcoord.is_retryable(raised(mysql.connector.Error, transfer, client, my, go_on)))


def lost_is_not_closed(cluster, client):
    with moves(cluster, 0):
        for gone, retryable in ((lambda: cluster.mariadb.sql(f"KILL {my.connection_id}"), True), (lambda: my.close(), False)):
            with connect(cluster) as my:
                error = raised(txcoord.RolledBack, transfer, client, my, gone)
                check("at the commit", error.retryable == retryable, error)
                error = raised(txcoord.Error, transfer, client, my)
                check("when it is enlisted", error.retryable == retryable and "open a new one" in error.text, error)


def a_result_that_was_not_read(cluster, client):
    with connect(cluster) as my, moves(cluster, 0):
        error = raised(txcoord.RolledBack, transfer, client, my, lambda: my.cursor().execute("SELECT * FROM acct"))
        check("another try does the same", not error.retryable, error)


def a_pool_lends_no_open_branch(cluster, client):
    def give_back():
        my.close()
        raised(mysql.connector.PoolError, pool.get_connection)

    for reset in (True, False):
        pool = mysql.connector.pooling.MySQLConnectionPool(pool_size=1, pool_reset_session=reset, **account(cluster))
        with moves(cluster, 10):
            for _ in range(2):
                my = pool.get_connection()
                transfer(client, my, give_back)


def main():
    with Cluster() as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        with txcoord.Client(cluster.endpoint) as client:
            return run([it_commits_and_rolls_back, a_caught_failure_rolls_back, the_drivers_own_ends_are_refused,
                        a_new_session_changes_nothing, lost_is_not_closed, a_result_that_was_not_read, a_pool_lends_no_open_branch],
                       cluster, client, pattern=sys.argv[1] if len(sys.argv) > 1 else None)


if __name__ == "__main__":
    sys.exit(main())
