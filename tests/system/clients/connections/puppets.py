# SPDX-License-Identifier: Apache-2.0
"""A puppet is a small program that uses one client of txcoord as a test tells it.  So one test serves all languages.

A puppet prints "ready", and then answers each line with one line.  DB is pg or my.

  open DB PORT SETTING...   replaces the connection.  The settings are manual (no autocommit), read_only, serializable
                            and reconnect.  A puppet ignores those that its driver does not have.  With the setting
                            across, the global transactions ask for SERIALIZABLE.
  state DB                  prints the driver's settings and callbacks
  ping my                   lets the driver connect again, if it can
  begin, enlist DB          begin a global transaction, and a branch of it
  local DB                  begins a local transaction
  query DB SQL              prints the first column of all rows
  exec DB SQL               prints the number of changed rows
  commit, rollback          end the transaction.  Python and Go roll back by an error of the program's own.

The answer is "ok" with the values, or "error" with PostgreSQL's SQLSTATE or MariaDB's number.  A global transaction
ends with "committed", "rolled back" and any SQLSTATE, "retry" (rolled back, and retryable), "mixed" or "hazard".  Java
and Go have one error for the last two, and answer "torn".  Text behind a tab is only for a failure's report.
"""
import collections
import contextlib
import functools
import re
import sys
from pathlib import Path

import MySQLdb
import psycopg2

import golang
from databases import MYSQLD
from jvm import JDBC, Jvm, java, javac, jdbc_cluster
from paths import PYTHONPATH
from programs import run
from shop import Gateway

HERE = Path(__file__).parent
DATABASES = ("pg", "my")
PYTHON = {"psycopg2_pymysql": "Blocking Psycopg2 PyMySql", "psycopg_mysqlclient": "Blocking Psycopg MySqlClient",
          "psycopg_connector": "Blocking Psycopg Connector", "asyncpg_aiomysql": "Asyncio Asyncpg Aiomysql",
          "psycopg_aiomysql": "Asyncio AsyncPsycopg Aiomysql"}
FRAMEWORKS = {"sqlalchemy": "SqlAlchemy", "django": "Django"}
GO = {"go_pq": "postgres", "go_pgx": "pgx"}
CLIENTS = ["libpq_libmariadb", *PYTHON, "jdbc", *GO]

# These queries return a session's number, and then its settings.
SESSION = {
    "pg": "SELECT concat_ws(' ', pg_backend_pid(), current_user, " +
    ", ".join(f"current_setting('{name}')" for name in (
        "application_name", "idle_in_transaction_session_timeout", "lock_timeout", "statement_timeout", "search_path",
        "synchronous_commit", "work_mem", "transaction_isolation", "transaction_read_only",
        "default_transaction_isolation", "default_transaction_read_only")) + ")",
    "my": "SELECT concat_ws(' ', connection_id(), database(), @@autocommit, @@wait_timeout, "
    "@@innodb_lock_wait_timeout, "
          "@@sql_mode, CAST(@mine AS CHAR), @@{0}_isolation, @@{0}_read_only)".format("transaction" if MYSQLD
                                                                                      else "tx"),
}


class Programs:
    """Builds each puppet when it is first needed."""

    def __init__(self, directory):
        self.directory = directory

    @functools.cached_property
    def go(self):
        return golang.build(self.directory / "puppet", HERE / "puppet.go")

    @functools.cached_property
    def class_path(self):
        return javac(self.directory, [HERE / "Puppet.java"], *JDBC)

    @functools.cached_property
    def connector(self):
        """Debian does not have this driver."""
        target = self.directory / "connector"
        run(sys.executable, "-m", "pip", "install", "--no-compile", "--target", target, "mysql-connector-python==9.1.0")
        return target

    def command(self, client, cluster):
        if client in GO:
            return [self.go, cluster.gate.url, cluster.gate.key, GO[client]]
        if client == "jdbc":
            return java(self.class_path, "Puppet", cluster.endpoint)
        if client == "libpq_libmariadb":
            return [cluster.program("tests/system/clients/connections/puppet"), cluster.endpoint]
        path = f"{PYTHONPATH}:{self.connector}" if "connector" in client else PYTHONPATH
        classes = (PYTHON | FRAMEWORKS)[client].split()
        return ["env", f"PYTHONPATH={path}", sys.executable, HERE / "puppet.py", cluster.endpoint, *classes]


class Puppet(Jvm):
    def __init__(self, cluster, client, programs):
        self.client = client
        self.transcript = collections.deque(maxlen=120)
        super().__init__(cluster, programs.command(client, cluster))

    def tell(self, line):
        self.transcript.append(f"\n{line[:100]}")
        super().tell(line)

    def answer(self, seconds=120):
        line = super().answer(seconds)
        self.transcript.append(f"  ->  {line}")
        return line.partition("\t")[0].strip()

    def must(self, line):
        answer = self.ask(line)
        assert answer.startswith("ok"), f"{line}: {answer}"
        return answer

    def open(self, database, *settings):
        self.must(f"open {database} {self.cluster.ports[database]} {' '.join(settings)}")

    def send(self, database, sql):
        self.tell(f"{'query' if sql.startswith(('SELECT', 'SHOW', 'FETCH')) else 'exec'} {database} {sql}")

    def sql(self, database, sql):
        self.send(database, sql)
        return self.answer()

    def locally(self, database, *statements):
        """Commits the statements in a local transaction, and returns the last one's values."""
        self.must(f"local {database}")
        answers = [self.sql(database, sql) for sql in statements]
        self.must("commit")
        assert all(answer.startswith("ok") for answer in answers), answers
        return answers[-1].split()[1:]

    def state(self, database):
        """Returns the session's number, and the settings in the server and in the driver."""
        driver = self.must(f"state {database}")
        return [*self.locally(database, SESSION[database]), driver]


class Session:
    """A connection of the test itself, as the administrator."""

    def __init__(self, cluster, database):
        if database == "pg":
            self.connection = psycopg2.connect(cluster.postgres.conninfo())
            self.connection.autocommit = True
        else:
            self.connection = MySQLdb.connect(unix_socket=cluster.mariadb.socket, user="root", db="bank",
                                              autocommit=True)

    def run(self, *statements):
        """Returns the last column of the last statement's rows."""
        with self.connection.cursor() as cursor:
            for sql in statements:
                cursor.execute(sql)
            return [row[-1] for row in cursor.fetchall()] if cursor.description else []


@contextlib.contextmanager
def stage(postgres=(), mariadb=()):
    """A cluster with txgate, and the tables t and held.  cluster.other has a Session in each database."""
    settings = {"lease": "30s", "postgres": ["autovacuum=off", *postgres], "mariadb": mariadb}
    with jdbc_cluster(rows=1, agents=("both",), settings=settings) as cluster:
        cluster.ports = {database: int(re.search(r":(\d+)/", cluster.properties[name])[1])
                         for database, name in zip(DATABASES, ("test.postgres", "test.mariadb"))}
        cluster.other = {database: Session(cluster, database) for database in DATABASES}
        for session in cluster.other.values():
            session.run("CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n >= 0))",
                        "INSERT INTO t VALUES (1, 0), (2, 0), (3, 0)",
                        "CREATE TABLE held (id int PRIMARY KEY)", "INSERT INTO held VALUES (1)")
        cluster.other["pg"].run("GRANT ALL ON t, held TO app, tenant")
        cluster.other["my"].run("GRANT CREATE, CREATE TEMPORARY TABLES ON bank.* TO app@localhost")
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()
        yield cluster


def reset(session):
    session.run("DELETE FROM t WHERE id > 3", "UPDATE t SET n = 0")
