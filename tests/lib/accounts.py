# SPDX-License-Identifier: Apache-2.0
"""A cluster on TCP in which some keys have database accounts of their own."""
import contextlib
import os

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2
from cluster import Cluster, poll

BALANCE = 1000
OWN_ACCOUNT = ("shop", "mallory", "anna")
PASSWORD = "open sesame"


class Bank(Cluster):
    """A cluster whose agents have accounts for keys, and whose accounts have only the privileges of txctl setup."""

    def start_databases(self, rows=20, balance=BALANCE):
        super().start_databases(rows, balance)
        os.chmod(self.write("password", PASSWORD + "\n"), 0o600)
        self.mariadb.sql("CREATE PROCEDURE hide_markers () SQL SECURITY INVOKER "
                         "CREATE TEMPORARY TABLE txcoord_branch "
                         "(rm TEXT, session TEXT, n TEXT, token TEXT, mode TEXT, state TEXT, holder TEXT, stamp TEXT)")
        self.mariadb.install(whole_database=False)
        for name in OWN_ACCOUNT:
            self.postgres.install(account=f"txagent_{name}")
            self.postgres.psql("-c", f"GRANT SELECT, UPDATE ON acct TO txagent_{name}")
            self.mariadb.install(account=f"txagent_{name}", whole_database=False)
            self.mariadb.sql(f"ALTER USER txagent_{name}@localhost IDENTIFIED BY '{PASSWORD}'")

    def agent_config(self, kind):
        return super().agent_config(kind) + "        accounts\n" + "".join(f"""            {name}
                user = txagent_{name}
                password_file = "{self.path("password")}"
""" for name in OWN_ACCOUNT)

    def client(self, name):
        return txcoord.Client(self.endpoint, key=self.network.key(name), keyring=self.network.keyring)

    def pg_login(self, user):
        connection = psycopg2.connect(self.postgres.conninfo(user), connection_factory=txcoord.psycopg2.Connection)
        connection.autocommit = True
        return contextlib.closing(connection)

    def my_login(self, user):
        return contextlib.closing(pymysql.connect(unix_socket=self.mariadb.socket, user=user, database="bank",
                                                  autocommit=True,
                                                  password=PASSWORD if user.removeprefix("txagent_") in OWN_ACCOUNT
                                                  else ""))

    def start_standby(self, kind):
        """Starts a second agent for the database.  It listens only on a Unix socket, and no coordinator knows it."""
        config = f"""agent
    name = standby_{kind}
    listen = "ipc://{self.path(f"standby_{kind}.sock")}"
    coordinator = "ipc://{self.path("nobody.sock")}"
    plugins = "{self.build}/plugins/pgsql/.libs:{self.build}/plugins/mysql/.libs"
rm
""" + super().agent_config(kind).split("\nrm\n")[1]
        self.start_daemon(f"standby_{kind}", ["--config", self.write(f"standby_{kind}.cfg", config)], program="txagent")
        return self.processes.pop(f"standby_{kind}")

    def restart_agents(self):
        for kind in self.agents:
            self.restart(f"agent_{kind}")
        for kind in self.agents:
            poll(lambda kind=kind: self.works("shop", f"bank_{kind}"), 30, "the new agent serves its database")

    def works(self, name, rm):
        with contextlib.suppress(txcoord.Error), self.client(name) as client:
            return ask(client, rm, "SELECT 1") == 1
        return False


def ask(client, rm, sql):
    with client.begin(timeout=30) as tx:
        return tx.execute(rm, sql).scalar()
