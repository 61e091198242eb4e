# SPDX-License-Identifier: Apache-2.0
"""What the tests of txsql's scripts share: two databases with a table t, and txsql with bytes for its input."""
import subprocess

from cluster import Cluster

POSTGRESQL = """
CREATE SCHEMA trial;
CREATE TABLE public.t (id serial PRIMARY KEY, v text);
CREATE TABLE trial.t (id int PRIMARY KEY, v text);
GRANT ALL ON SCHEMA public, trial TO txagent;
GRANT ALL ON public.t, trial.t, t_id_seq TO txagent;
"""
MARIADB = """
CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, v TEXT) CHARSET utf8mb4;
GRANT CREATE TEMPORARY TABLES ON bank.* TO txagent@localhost;
"""


class Site(Cluster):
    """A cluster with one agent for both databases."""

    def __init__(self, **settings):
        super().__init__(agents=("both",), settings=settings)

    def start(self, postgresql="", mariadb=""):
        self.start_databases(rows=1)
        self.postgres.psql("-c", POSTGRESQL + postgresql)
        self.mariadb.sql(MARIADB + mariadb)
        self.start_daemons()
        return self

    def fill(self, *ids):
        """Leaves only these rows in each table t."""
        rows = "".join(f"INSERT INTO t VALUES ({number}, 'old');" for number in ids)
        self.postgres.psql("-c", f"TRUNCATE t, trial.t RESTART IDENTITY; {rows} INSERT INTO trial.t TABLE public.t")
        self.mariadb.sql(f"TRUNCATE t; {rows}")

    def ids(self, table):
        """table: my for that of MariaDB, or the name of a schema in PostgreSQL."""
        if table == "my":
            return [int(row[0]) for row in self.mariadb.rows("SELECT id FROM t ORDER BY id")]
        return [int(row[0]) for row in self.postgres.rows(f"SELECT id FROM {table}.t ORDER BY id")]

    def run(self, script="", *options, status=0):
        """Gives the script to txsql's standard input.  Returns its output and its errors, with their line ends."""
        done = subprocess.run([self.program("txsql"), "-C", self.endpoint, *options], capture_output=True, check=False,
                              input=script.encode(errors="surrogateescape"), timeout=120, env=self.environment(),
                              cwd=self.folder)
        out, errors = done.stdout.decode(errors="surrogateescape"), done.stderr.decode()
        assert done.returncode == status, out + errors
        return out, errors

    def values(self, script, *options):
        """Runs the script, and returns the lines of its results."""
        return self.run(script, "-t", "-q", *options)[0].splitlines()

    def refusal(self, script, *options, status=2):
        return self.run(script, *options, status=status)[1]
