# SPDX-License-Identifier: Apache-2.0
"""What the tests of isolation share: three databases with the same tables, and transactions that use them."""
import contextlib

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2
from cluster import Cluster

POSTGRES = {"bank_pg": "bank", "two_pg": "two"}  # the database of each resource manager
RMS = *POSTGRES, "bank_my"
ERRORS = txcoord.Error, psycopg2.Error, pymysql.Error


class ThreeDatabases(Cluster):
    """Two databases of PostgreSQL and one of MariaDB.  The account `app` may enlist its connections."""

    def __init__(self, tables, settings=None, replicas=1):
        super().__init__(agents=("pg", "my"), settings={"connections": 20} | (settings or {}), replicas=replicas)
        self.tables = tables

    def start(self):
        self.start_databases(rows=1)
        self.postgres.psql("-c", "CREATE ROLE app LOGIN", "-c", "CREATE DATABASE two")
        self.mariadb.sql("CREATE USER app@localhost")
        for rm in RMS:
            self.run(rm, self.tables)

        for database in POSTGRES.values():
            self.postgres.install(database, app="app")
            self.postgres.grant_tables("txagent, app", database)
        self.mariadb.install(app="app")
        self.mariadb.grant_tables("app@localhost")
        self.start_daemons()
        return self

    def agent_config(self, kind):
        second = f"""    two_pg
        plugin = pgsql
        connections = 20
        lock_timeout = {self.settings.get("lock_timeout", "5s")}
        conninfo = "{self.postgres.conninfo("txagent", "two")}"
"""
        return super().agent_config(kind) + (second if kind == "pg" else "")

    def run(self, rm, sql):
        """Runs SQL as the administrator, and returns the rows as texts."""
        return self.postgres.rows(sql, database=POSTGRES[rm]) if rm in POSTGRES else self.mariadb.rows(sql)

    def connect(self, rm):
        return connect(rm, self.postgres.folder, self.mariadb.socket)

    @contextlib.contextmanager
    def replaced(self, rm, routine, definition):
        """Gives one of txcoord's routines in PostgreSQL another definition for a while."""
        original = self.postgres.psql("-c", f"SELECT pg_get_functiondef('txcoord.{routine}'::regproc)",
                                      database=POSTGRES[rm])
        self.run(rm, definition)
        try:
            yield
        finally:
            self.postgres.psql("-c", original, database=POSTGRES[rm])

    @contextlib.contextmanager
    def without_validation(self):
        nothing = "CREATE OR REPLACE PROCEDURE txcoord.validate(gid text, wrote bool) LANGUAGE plpgsql AS 'BEGIN END'"
        with self.replaced("bank_pg", "validate", nothing), self.replaced("two_pg", "validate", nothing):
            yield


def connect(rm, postgres_folder, mariadb_socket):
    if rm in POSTGRES:
        return psycopg2.connect(host=postgres_folder, user="app", dbname=POSTGRES[rm],
                                connection_factory=txcoord.psycopg2.Connection)
    return pymysql.connect(unix_socket=mariadb_socket, user="app", database="bank")


class Statements:
    """Runs the statements of a transaction through agents, or on the connections that connection_to(rm) returns."""

    def __init__(self, tx, connection_to=None):
        self.tx, self.connection_to = tx, connection_to
        self.enlisted = {}

    def run(self, rm, sql):
        """Returns the first column of the rows."""
        if not self.connection_to:
            return [row[0] for row in self.tx.execute(rm, sql)]

        if rm not in self.enlisted:
            connection = self.connection_to(rm)
            self.tx.enlist(rm, connection)
            self.enlisted[rm] = connection
        with self.enlisted[rm].cursor() as cursor:
            cursor.execute(sql)
            return [row[0] for row in cursor.fetchall()] if cursor.description else []
