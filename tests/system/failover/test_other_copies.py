#!/usr/bin/python3
"""Databases that are not the ones they are taken for: connections enlisted under another's name, and a server that another one
has replaced behind its address.  (By Debian's Python, whose modules are Debian's.)

usage: tests/system/failover/test_other_copies.py [PATTERN]   from the build folder
"""
import contextlib
import functools
import os
import sys

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import psycopg2  # noqa: E402
import pymysql  # noqa: E402
import txcoord  # noqa: E402
import txcoord.psycopg2  # noqa: E402
from address import Address  # noqa: E402
from cases import check, run  # noqa: E402
from cluster import Cluster, Failure, poll  # noqa: E402
from databases import twin  # noqa: E402
from txcoord import Code  # noqa: E402

TAKE, GIVE = "UPDATE acct SET bal = bal - 5 WHERE id = 1", "UPDATE acct SET bal = bal + 5 WHERE id = 1"


def refused(code, text, function, *arguments):
    """The call must raise an error with this code and text."""
    try:
        function(*arguments)
    except txcoord.Error as error:
        check("which error", error.code == code and text in str(error), error)
        return
    raise Failure("it was not refused")


def balance(server, account=1):
    return int(server.sql(f"SELECT bal FROM acct WHERE id = {account}"))


def postgres_balance(cluster, account=1):
    return int(cluster.postgres.psql("-c", f"SELECT bal FROM acct WHERE id = {account}"))


def nothing_is_open(cluster, server):
    check("nothing is prepared", cluster.postgres.prepared() + server.prepared() == 0)


def another_database_of_postgresql_is_not_enlisted(cluster, client, server):
    connect = functools.partial(psycopg2.connect, connection_factory=txcoord.psycopg2.Connection)
    with contextlib.closing(connect(cluster.postgres.conninfo("txagent", "other"))) as other, \
            contextlib.closing(connect(cluster.postgres.conninfo("txagent"))) as bank:
        for name, wrong in (("bank_pg", other), ("bank_other", bank)):
            with client.begin() as tx:
                refused(Code.EINVAL, "leads to another database", tx.enlist, name, wrong)
                tx.rollback()
        nothing_is_open(cluster, server)
        with client.begin() as tx:  # each under its own name
            tx.enlist("bank_pg", bank)
            tx.enlist("bank_other", other)
            bank.cursor().execute(TAKE)
            other.cursor().execute("UPDATE other SET a = a + 5")
    check("both moved", cluster.postgres.psql("-c", "SELECT a FROM other", database="other") == "5")


def a_clone_of_mariadb_is_not_enlisted(cluster, client, server):
    with contextlib.closing(pymysql.connect(unix_socket=server.socket, user="txagent", database="bank")) as other, \
            contextlib.closing(pymysql.connect(unix_socket=cluster.mariadb.socket, user="txagent", database="bank")) as bank:
        with client.begin() as tx:
            refused(Code.ERMFAIL, "leads to a copy of the database", tx.enlist, "bank_my", other)
            tx.rollback()
        nothing_is_open(cluster, server)
        before = balance(cluster.mariadb)
        with client.begin() as tx:  # by another way than its agent's
            tx.enlist("bank_my", bank)
            tx.execute("bank_pg", TAKE)
            bank.cursor().execute(GIVE)
        check("moved", balance(cluster.mariadb) == before + 5)


def outcome_of(tx):
    """Commits, and returns what the application is told."""
    try:
        tx.commit()
        return Code.OK
    except txcoord.OutcomeError as error:
        return error.code


def committed(client):
    """The outcome of a transfer by agents."""
    tx = client.begin(timeout=30)
    tx.execute("bank_pg", TAKE)
    tx.execute("bank_my", GIVE)
    return outcome_of(tx)


def a_commit_begun_at_a_server_that_was_replaced_proves_nothing(cluster, client, server):
    check("as usual", committed(client) == Code.OK)
    before = balance(cluster.mariadb), balance(server)
    cluster.address.trap = (b"XA COMMIT", server.socket)
    outcome = committed(client)
    check("it was replaced", cluster.address.target == server.socket)
    check("the old one has it prepared still, the new one never had it",
          (cluster.mariadb.prepared(), server.prepared()) == (1, 0))
    check("neither committed", (balance(cluster.mariadb), balance(server)) == before)
    check("told", outcome == Code.MIXED, outcome)


def what_is_new_runs_at_the_server_that_is_there_now(cluster, client, server):
    before = balance(cluster.mariadb), balance(server)
    check("committed", committed(client) == Code.OK)
    check("there", (balance(cluster.mariadb), balance(server)) == (before[0], before[1] + 5))


def connections_that_lead_to_either_server_are_noticed(cluster, client, server):
    """An address with two servers behind it: the one that is not looked through is not used."""
    in_doubt, told = cluster.mariadb.prepared(), []  # it committed elsewhere, and is found again; first, as it may end now
    before, taken_from = balance(cluster.mariadb), postgres_balance(cluster)
    left_behind = client.begin(timeout=60)
    left_behind.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 2")
    left_behind.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 2")
    its_connection = left_behind.execute("bank_my", "SELECT CONNECTION_ID()")[0][0]
    cluster.address.target = cluster.mariadb.socket  # the connections that there are stay where they are

    def is_served():
        for connection in agent_sessions(server):  # one may just have been opened
            if int(connection) != its_connection:
                server.sql(f"KILL CONNECTION {connection}", database=None)
        try:
            told.append(committed(client))
        except txcoord.Error:
            pass
        return balance(cluster.mariadb) > before + 5 * in_doubt and cluster.mariadb.prepared() == 0

    poll(is_served, 30, "the scan has moved on to it")
    check("what began at the old server is rolled back", outcome_of(left_behind) == Code.ROLLED_BACK)
    check("everywhere", (postgres_balance(cluster, 2), balance(server, 2), balance(cluster.mariadb, 2)) == (1000,) * 3)
    # The scan may also have moved on between the statements and the commit of one of the others.
    check("told", set(told) <= {Code.OK, Code.ROLLED_BACK}, told)
    check("as they ended", postgres_balance(cluster) == taken_from - 5 * told.count(Code.OK), told)
    money = [balance(cluster.mariadb), balance(server), postgres_balance(cluster),
             int(cluster.postgres.psql("-c", "SELECT a FROM other", database="other"))]
    check("nothing was lost on the way", sum(money) == 3000, money)


def agent_sessions(server):
    """Of the agent's connections for branches; the oldest one scans, and is spared."""
    rows = server.rows("SELECT ID FROM information_schema.PROCESSLIST WHERE USER = 'txagent' ORDER BY ID")
    return [row[0] for row in rows[1:]]


def second_server(cluster):
    """A clone of MariaDB, from before the first transaction."""
    cluster.mariadb.stop()
    server = twin(cluster.mariadb, cluster.path("my2"))
    cluster.others.append(server)
    cluster.mariadb.start()
    server.start()
    return server


def prepare(cluster):
    cluster.start_databases(rows=10, balance=1000)
    cluster.mariadb.sql("GRANT CONNECTION ADMIN ON *.* TO txagent_recovery@localhost", database=None)
    cluster.postgres.psql("-c", "CREATE DATABASE other OWNER txagent", database="postgres")
    cluster.postgres.install("other")
    cluster.postgres.psql("-c", "CREATE TABLE other AS SELECT 0 AS a; ALTER TABLE other OWNER TO txagent", database="other")
    moving = cluster.path("moving")
    cluster.address = Address(moving, cluster.mariadb.socket)
    usual = cluster.agent_config("pg").split("\nrm\n")[1]
    cluster.sections["pg"] = usual + usual.replace("bank_pg", "bank_other").replace("dbname=bank", "dbname=other")
    cluster.sections["my"] = cluster.agent_config("my").split("\nrm\n")[1].replace(cluster.mariadb.socket, moving)
    server = second_server(cluster)
    cluster.start_daemons()
    return server


def main():
    with Cluster(settings={"lease": "60s", "connections": 4}) as cluster:
        server = prepare(cluster)
        try:
            poll(lambda: "bank_other" in cluster.txctl("status", "-v")[1], 30, "all are served")
            client = txcoord.Client(cluster.endpoint)
            cases = [another_database_of_postgresql_is_not_enlisted, a_clone_of_mariadb_is_not_enlisted,
                     a_commit_begun_at_a_server_that_was_replaced_proves_nothing,
                     what_is_new_runs_at_the_server_that_is_there_now, connections_that_lead_to_either_server_are_noticed]
            return run(cases, cluster, client, server, pattern=sys.argv[1] if len(sys.argv) > 1 else None)
        finally:
            server.kill()


if __name__ == "__main__":
    sys.exit(main())
