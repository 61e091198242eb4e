# SPDX-License-Identifier: Apache-2.0
"""Two databases as a company has them before txcoord comes: an account owns each, and the servers have their
defaults."""
import json
import os
import re
import subprocess

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, Failure, poll
from databases import MYSQLD, MariaDb, Postgres, free_port, setup_command
from manual import read_procedures
from paths import TOP

PROCEDURES = read_procedures("operations/databases.md")
KINDS = ("pg", "my")
BINARY_LOG = ("--log-bin=bin", "--server-id=1", "--binlog-format=ROW", "--sync-binlog=1")
MY_SHELL, MY_DUMP = ("mysql", "mysqldump") if MYSQLD else ("mariadb", "mariadb-dump")


class Owned(Cluster):
    """The agents run with the lines that txctl setup prints.  Use as a context manager."""

    def __init__(self):
        super().__init__(settings={"lease": "5s", "scan": "10s"})

    def start_servers(self, postgres=(), mariadb=()):
        self.port = free_port()
        self.postgres = Postgres(self.path("pg"), ["max_connections=100", *postgres])
        self.mariadb = MariaDb(self.path("my"), ["--max-connections=151", *mariadb, "--skip-networking=0",
                                                 "--bind-address=127.0.0.1", f"--port={self.port}"])
        self.postgres.start()
        self.mariadb.start()
        self.postgres.psql("-c", "CREATE ROLE owner LOGIN CREATEDB", database="postgres")
        self.mariadb.sql("CREATE USER owner@localhost; GRANT ALL ON `bank%`.* TO owner@localhost", database=None)
        os.mkdir(self.path("bin"))
        plugins = setup_command("")[2]
        os.chmod(self.write("bin/txctl", f'''#!/bin/sh
            [ "$1" != setup ] || set -- "$@" {plugins}
            exec {self.program("txctl")} "$@"'''), 0o755)
        self.create("bank")
        return self

    def create(self, database):
        self.shell(f"""createdb {database};
            psql -v rows={ACCOUNTS} -v balance={BALANCE} -f $SQL/postgresql/bank.sql {database}
            sed 's/\\bbank\\b/{database}/' $SQL/mariadb/bank.sql | {MY_SHELL}
            {MY_SHELL} -e 'CALL bank_fill ({ACCOUNTS}, {BALANCE})' {database}""", "owner")

    def server(self, kind):
        return self.postgres if kind == "pg" else self.mariadb

    # --- a shell of the owner or the administrator

    def start_shell(self, commands, who="administrator", **variables):
        home = self.path(who)
        if not os.path.exists(home):
            os.mkdir(home)
            self.write(f"{who}/.my.cnf",
                       f"[client]\nuser={'owner' if who == 'owner' else 'root'}\nsocket={self.mariadb.socket}\n")
        path = [self.path("bin"), self.postgres.bin, *([os.path.dirname(MYSQLD)] if MYSQLD else []), os.environ["PATH"]]
        environment = self.environment() | {
            "HOME": home, "PATH": ":".join(path), "PGHOST": self.postgres.folder, "PGDATABASE": "bank",
            "SQL": f"{TOP}/sql",
            "PGUSER": "owner" if who == "owner" else "postgres", "TXCOORD": self.endpoint} | variables
        shell = Shell(["bash", "-e", "-o", "pipefail", "-c", commands], cwd=home, env=environment)
        self.others.append(shell)
        return shell

    def shell(self, commands, who="administrator", status=0, **variables):
        return self.start_shell(commands, who, **variables).finish(status)

    # --- txcoord

    def setup(self, kind, *options, database="bank", status=0):
        """Runs txctl setup.  A server with a binary log gets the statement about failover, or else the --accept."""
        has_accept = any(option.startswith("--accept") for option in options)
        if "asynchronous_failover" in self.server(kind).risks() and not has_accept:
            options = ("--accept=asynchronous_failover", *options)
        done = subprocess.run(setup_command(self.server(kind).url(database=database), *options), capture_output=True,
                              text=True, stdin=subprocess.DEVNULL, check=False)
        if done.returncode != status and status is not None:
            raise Failure(f"txctl setup has the status {done.returncode}: {done.stderr}")
        return done

    def section(self, kind, database="bank", name="bank", status=0):
        """Sets a database up with a work account, which gets the tables."""
        work = database.replace("bank", "txagent")
        done = self.setup(kind, f"--rm={name}_{kind}", f"--work={work}",
                          f"--passwords={self.path(f'passwords_{kind}')}", database=database, status=status)
        self.server(kind).grant_tables(work if kind == "pg" else f"{work}@localhost", database)
        return done.stdout

    def adopt(self, status=0):
        self.sections |= {kind: self.section(kind, status=status) for kind in KINDS}
        self.start_daemons()
        return self

    def stop_agents(self):
        self.shell(PROCEDURES["drain"])
        poll(lambda: not any(self.server(kind).markers("committed") for kind in KINDS), 30, "the markers are deleted")
        for kind in KINDS:
            self.processes[f"agent_{kind}"].stop(60)
        self.await_sessions_end()

    def await_sessions_end(self):
        self.mariadb.end_sessions("USER LIKE 'txagent%'")
        poll(lambda: not self.postgres.rows("SELECT pid FROM pg_stat_activity WHERE usename LIKE 'txagent%'"), 30,
             "the sessions end")

    def start_agents(self, lack_commits=False):
        for kind in KINDS:
            self.start_agent(kind)
        if lack_commits:
            poll(lambda: [rm["needs_consent"] for rm in self.rms().values()] == [True] * len(KINDS), 60,
                 "the databases wait for consent")
        else:
            self.wait_ready()

    def transfer(self, account=3):
        """True if a transfer commits."""
        return self.txsql("\\begin 10s", f"@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = {account};",
                          f"@bank_my UPDATE acct SET bal = bal + 5 WHERE id = {account};", "\\commit")[0] == 0

    def await_health(self):
        try:
            poll(lambda: self.txctl("status")[0] == 0, 60, "the cluster is healthy")
        except Failure as failure:
            raise Failure(f"{failure}: {self.txctl('status')}") from None

    def doctor(self, check):
        """Returns the finding of this check that is not ok, or {}."""
        checks = json.loads(self.txctl("--json", "doctor")[1])["checks"]
        return next((one for one in checks if one["check"] == check and one["result"] != "ok"), {})

    def definitions(self):
        """The schemas and the accounts of both servers."""
        grants = "; ".join(f"SELECT * FROM mysql.{table}" for table in ("user", "db", "tables_priv", "procs_priv"))
        text = self.shell(f"""pg_dumpall --schema-only; {MY_SHELL} -e '{grants}'
            {MY_DUMP} --all-databases --no-data --routines --skip-comments""")
        return re.sub(r"^\\(un)?restrict .*", "", text, flags=re.MULTILINE).splitlines()


class Shell(subprocess.Popen):
    """Commands in a process group of their own."""

    def __init__(self, arguments, **options):
        super().__init__(arguments, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                         text=True, errors="replace", start_new_session=True, **options)

    def kill(self):
        if self.poll() is None:
            os.killpg(self.pid, 9)
            self.wait()
        self.stdout.close()

    def finish(self, status=0, seconds=240):
        """Returns all output."""
        said = self.communicate(timeout=seconds)[0]
        if self.returncode != status:
            raise Failure(f"status {self.returncode}: {self.args[-1]}\n{said[-3000:]}")
        return said
