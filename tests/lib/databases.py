# SPDX-License-Identifier: Apache-2.0
"""Private PostgreSQL and MariaDB servers.  As root they run as their own users.

TXC_PG_BIN can name the folder of another PostgreSQL's programs, and TXC_MYSQLD a MySQL server that takes MariaDB's
place.
"""
import collections
import contextlib
import copy
import fcntl
import hashlib
import os
import re
import shutil
import signal
import socket
import subprocess
import urllib.parse

import psycopg2
import psycopg2.extensions
import pymysql

from processes import Failure, Process, as_user, children_of, has_ended, poll

MYSQLD = os.environ.get("TXC_MYSQLD")
BATCH_ESCAPES = str.maketrans({"\\": r"\\", "\n": r"\n", "\t": r"\t", "\0": r"\0"})  # of mariadb --batch
_port_holders = []


def free_port():
    """Returns a port that the system gives to nobody else while this process lives, also while its server restarts.

    A socket stays bound to the port, and does not listen.  A server can bind it, too, because both set SO_REUSEADDR.
    """
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("", 0))
    _port_holders.append(holder)
    return holder.getsockname()[1]


def procedures_of(database):
    """The database in which MariaDB has txcoord's procedures for this one."""
    return "txcoord_" + hashlib.sha256(database.encode()).hexdigest()[:16]


def setup_command(url, *options):
    """txctl setup of the build tree, which TXC_BUILD names."""
    build = os.path.abspath(os.environ.get("TXC_BUILD", "."))
    return [f"{build}/src/txctl/txctl", "setup", f"--plugins={build}/plugins/pgsql/.libs:{build}/plugins/mysql/.libs",
            *options, url]


def set_up(url, *options, **named):
    """Runs txctl setup, and returns the ended process.  named: options with values; None leaves one out."""
    options += tuple(f"--{name}={value}" for name, value in named.items() if value)
    done = subprocess.run(setup_command(url, *options), stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          check=False)
    if done.returncode not in (0, 3):  # 3: the server needs a restart, as one without prepared transactions does
        raise Failure(f"txctl setup: {done.stderr}")
    return done


def printed_sql(notes, **names):
    """Returns the statements in the notes of txctl setup.  With application="x", for example, these are the ones for
    your_application.  Without a name, they are the ones that need none: the repairs."""
    lines = re.findall(r"^    ([A-Z]+ .*;)$", notes, re.MULTILINE)
    if not names:
        return "".join(line for line in lines if "your_" not in line)
    return "".join(line.replace(f"your_{kind}", name) for kind, name in names.items() for line in lines
                   if f"your_{kind}" in line)


def missing_grants(notes):
    return "".join(re.findall(r"^    (GRANT (?!.*your_).*;)$", notes, re.MULTILINE))


# Contents that many new servers need.  prepare(server) makes them in a running server.  The key holds all that they
# depend on.
Template = collections.namedtuple("Template", "key prepare")


def fill(data, make, key):
    """Fills a new server's data directory.

    The first caller with a key calls make(), and leaves a template in the directory that TXC_TEMPLATES names.  Later
    callers with the same key copy that template.  Without this variable, each caller calls make().
    """
    templates = os.environ.get("TXC_TEMPLATES")
    if not templates:
        make()
        return

    template = os.path.join(templates, hashlib.sha256(repr(key).encode()).hexdigest()[:16])
    with open(f"{template}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # All workers start at the same time, and one of them is enough.
        if not os.path.exists(template):
            make()
            subprocess.run(["cp", "-a", "-T", data, f"{template}.new"], check=True)
            os.rename(f"{template}.new", template)
            return

    subprocess.run(["cp", "-a", "-T", template, data], check=True)


def _is_one_query(sql):
    """True if a driver can run this SQL in place of the server's shell, whose start costs more than most queries."""
    return sql.startswith(("SELECT ", "XA RECOVER")) and ";" not in sql


def _make_data(server, initialize, template):
    """Fills the data directory of a new server.  `initialize` runs the server's own tool for this."""
    def initialize_and_prepare():
        fill(server.data, initialize, server.program)
        server.start()
        try:
            template.prepare(server)
        finally:
            server.stop()

    if template:
        fill(server.data, initialize_and_prepare, (server.program, template.key))
    else:
        fill(server.data, initialize, server.program)


def twin(server, folder):
    """A server of its own, with a copy of the data of one that is stopped."""
    def moved(value):
        if isinstance(value, str):
            return value.replace(server.folder, folder)
        return [moved(one) for one in value] if isinstance(value, list) else value

    subprocess.run(["cp", "-a", server.folder, folder], check=True)
    other = copy.copy(server)
    vars(other).update({name: moved(value) for name, value in vars(server).items()}, process=None)
    if hasattr(server, "environment"):
        other.environment = server.environment | {"TMPDIR": folder}
    return other


class Postgres:
    """One database server; its database is `bank`.  primary: the server that it is a copy of, and follows by streaming;
    template: a Template of its first contents."""

    def __init__(self, folder, settings=(), primary=None, template=None):
        self.bin = os.environ.get("TXC_PG_BIN") or subprocess.check_output(["pg_config", "--bindir"], text=True).strip()
        self.program = f"{self.bin}/postgres"
        self.folder = folder
        self.data = os.path.join(folder, "data")
        self.extra = settings
        self.settings = ["listen_addresses=", f"unix_socket_directories={folder}", "max_connections=400",
                         "max_prepared_transactions=300", *settings]
        self.process = None
        self.user = as_user("postgres")
        os.mkdir(folder)
        if self.user:
            os.chown(folder, self.user["user"], self.user["group"])
        os.chmod(folder, 0o755)
        if primary:
            name = os.path.basename(folder)
            self._run([f"{self.bin}/pg_basebackup", "-D", self.data, "-R", "--checkpoint=fast", "--wal-method=stream",
                       "-d", f"host={primary.folder} user=postgres application_name={name}"])
            return
        initdb = [f"{self.bin}/initdb", "-D", self.data, "-A", "trust", "-U", "postgres", "-E", "UTF8", "--locale=C"]
        _make_data(self, lambda: self._run(initdb), template)

    def _run(self, arguments):
        done = subprocess.run(arguments, capture_output=True, text=True, **self.user)
        if done.returncode:
            raise Failure(f"{arguments[0]}: {done.stderr}")

    def start(self, **process_options):
        with contextlib.suppress(FileNotFoundError):  # After a kill, another process can have the pid in this file.
            os.remove(os.path.join(self.data, "postmaster.pid"))
        options = [part for setting in self.settings for part in ("-c", setting)]
        self.process = Process([f"{self.bin}/postgres", "-D", self.data, *options],
                               os.path.join(os.path.dirname(self.folder), "postgres.log"), **self.user,
                               **process_options)
        poll(self._ready, 60, "PostgreSQL answers")

    def _ready(self):
        if not self.process.running():
            raise Failure("PostgreSQL ended at start: see postgres.log")
        # The eighth line of this file has the server's state.  pg_ctl waits for it in the same way.
        with contextlib.suppress(FileNotFoundError), open(f"{self.data}/postmaster.pid", encoding="utf-8") as file:
            state = "".join(file.readlines()[7:8]).strip()
            return state in ("ready", "standby")
        return False

    def risks(self):
        """The names that an agent must accept because of the settings with which this server starts."""
        return [name for name in ("fsync", "full_page_writes") if f"{name}=off" in self.settings]

    # --- txcoord's roles and markers

    def install(self, database="bank", agent="txagent", app=None, managed=False, account=None):
        """Runs txctl setup in this database.  app: an existing role that may enlist its connections.  managed: as the
        administrator of a managed service, who is no superuser.  account: the role of a key.  The rights that the
        command reports as missing are granted."""
        if managed:
            self.psql("-c", "CREATE ROLE administrator LOGIN CREATEROLE", "-c",
                      f"ALTER DATABASE {database} OWNER TO administrator")
        owner = self.psql("-c", f"SELECT datdba::regrole FROM pg_database WHERE datname = '{database}'",
                          database=database)
        notes = set_up(self.url("administrator" if owner == "administrator" else "postgres", database), work=agent,
                       account=account).stderr
        if sql := missing_grants(notes) + (printed_sql(notes, application=app) if app else ""):
            self.psql("-c", sql, database=database)

    def grant_tables(self, role="txagent", database="bank"):
        self.psql("-c", f"""GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {role};
            GRANT USAGE ON ALL SEQUENCES IN SCHEMA public TO {role}""", database=database)

    def url(self, user="postgres", database="bank"):
        return f"postgres://{user}@/{database}?host={urllib.parse.quote(self.folder)}"

    def markers(self, state):
        """How many markers have this state: committed, one-phase, refused, lost or unsure."""
        return int(self.psql("-c", f"SELECT count(*) FROM txcoord.branch WHERE state = '{state}'"))

    def swept_slot(self, database="bank"):
        """The slot of the coordinator's log up to which the markers have been swept."""
        return int(self.psql("-c", "SELECT coalesce(max(slot), 0) FROM txcoord.swept", database=database))

    # --- standbys

    def replica(self, folder, synchronous=False):
        """A standby that follows this server, started.  synchronous: from now on commits wait for it."""
        standby = Postgres(folder, self.extra, primary=self)
        standby.start()
        name = os.path.basename(folder)
        if synchronous:
            self.psql("-c", f"ALTER SYSTEM SET synchronous_standby_names = '{name}'", "-c", "SELECT pg_reload_conf()",
                      database="postgres")
        state = "sync" if synchronous else "async"
        sql = f"SELECT count(*) FROM pg_stat_replication WHERE application_name = '{name}' AND sync_state = '{state}'"
        poll(lambda: self.psql("-c", sql, database="postgres") == "1", 30, "the standby follows")
        # Commits wait only after the checkpointer has read the setting, which it does before a checkpoint.
        if synchronous:
            self.psql("-c", "CHECKPOINT", database="postgres")
        return standby

    def hold_replicas(self):
        """Nothing more is sent to any standby: a failover loses all that comes from now on."""
        for row in self.psql("-c", "SELECT pid FROM pg_stat_replication", database="postgres").splitlines():
            os.kill(int(row), signal.SIGSTOP)

    def await_replicas(self):
        """Until every standby has written all that there is now."""
        sql = "SELECT count(*) > 0 AND bool_and(coalesce(flush_lsn >= '{}', false)) FROM pg_stat_replication"
        now = self.psql("-c", "SELECT pg_current_wal_insert_lsn()", database="postgres")
        poll(lambda: self.psql("-c", sql.format(now), database="postgres") == "t", 30, "the standbys have all of it")

    def end_sessions(self, user):
        self.psql("-c", f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'",
                  database="postgres")

    def promote(self):
        """A standby becomes a primary, on a timeline of its own."""
        self.psql("-c", "SELECT pg_promote(true, 60)", database="postgres")

    # --- dumps

    def dump(self):
        """All databases and roles, as SQL."""
        command = [f"{self.bin}/pg_dumpall", "-h", self.folder, "-U", "postgres"]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout

    def load(self, dump):
        # Errors are ignored, because the role postgres is there already.
        command = [f"{self.bin}/psql", "-X", "-q", "-h", self.folder, "-U", "postgres"]
        subprocess.run(command, input=dump, capture_output=True, text=True, check=True)

    # --- processes

    def signal(self, number):
        """To the server and to every process of it; SIGSTOP reaches the one that starts others first."""
        if number == signal.SIGSTOP:
            self.process.suspend()
        else:
            self.process.signal(number)
        for child in children_of(self.process.pid):
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, number)

    def kill(self):
        """kill -9 of the server and of every process of it."""
        # A running server could fork a child that the list lacks.  That child would keep the shared memory, and the
        # next start would fail.
        self.process.suspend()
        children = children_of(self.process.pid)
        self.process.kill()
        for child in children:
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, signal.SIGKILL)
        for child in children:
            poll(lambda pid=child: has_ended(pid), 30, "PostgreSQL's processes end")

    def quit(self):
        """Asks for an immediate shutdown.  Unlike kill -9, it frees the server's shared memory.  It can fail."""
        self.signal(signal.SIGCONT)
        self.process.signal(signal.SIGQUIT)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.child.wait(10)

    def stop(self):
        if self.process:
            self.process.child.send_signal(signal.SIGCONT)
            self.process.child.send_signal(signal.SIGINT)  # fast shutdown
            self.process.child.wait(60)

    def conninfo(self, user="postgres", database="bank"):
        return f"host={self.folder} user={user} dbname={database}"

    def _query(self, sql, database):
        """Returns the rows as psql prints them."""
        as_text = psycopg2.extensions.new_type(tuple(psycopg2.extensions.string_types), "TEXT", lambda text, _: text)
        try:
            with contextlib.closing(psycopg2.connect(self.conninfo(database=database), connect_timeout=600)) as session:
                psycopg2.extensions.register_type(as_text, session)
                session.autocommit = True
                cursor = session.cursor()
                cursor.execute(sql)
                rows = cursor.fetchall() if cursor.description else []
        except psycopg2.Error as error:
            raise Failure(f"PostgreSQL: {error.pgerror or error}") from None
        return "\n".join("|".join(value or "" for value in row) for row in rows).strip()

    def psql(self, *arguments, database="bank"):
        if len(arguments) == 2 and arguments[0] == "-c" and _is_one_query(arguments[1]):
            return self._query(arguments[1], database)

        done = subprocess.run([f"{self.bin}/psql", "-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", *arguments,
                               self.conninfo(database=database)], capture_output=True, text=True, check=False)
        if done.returncode:
            raise Failure(f"psql: {done.stderr}")
        return done.stdout.strip()

    def rows(self, sql, **where):
        return [line.split("|") for line in self.psql("-c", sql, **where).splitlines()]

    def prepared(self):
        return int(self.psql("-c", "SELECT count(*) FROM pg_prepared_xacts"))


class MariaDb:
    """One database server; its database is `bank`.  template: a Template of its first contents.  program: the
    mariadbd or MySQL's mysqld of another installation than the system's."""

    # Benchmarks and the demo need these sizes.  conftest.py sets smaller ones, with which a server starts faster.
    buffer_pool, redo_log = "256M", "128M"

    def __init__(self, folder, options=(), template=None, program=None):
        self.program = program or MYSQLD or shutil.which("mariadbd") or "/usr/sbin/mariadbd"
        self.is_mysql = os.path.basename(self.program) != "mariadbd"
        self.base = program and os.path.dirname(os.path.dirname(program))
        self.folder = folder
        self.data = os.path.join(folder, "data")
        self.socket = os.path.join(folder, "sock")
        self.options = list(options)
        self.process = None
        self.user = as_user("mysql")
        # A server that starts removes what looks like a temporary table of its own: never in a folder of others.
        self.environment = dict(os.environ, TMPDIR=folder)
        os.makedirs(self.data)
        if self.user:
            os.chown(folder, self.user["user"], self.user["group"])
            os.chown(self.data, self.user["user"], self.user["group"])
        os.chmod(folder, 0o755)
        _make_data(self, self._install, template)
        with contextlib.suppress(FileNotFoundError):
            os.remove(f"{self.data}/auto.cnf")  # MySQL must not take the UUID of its template.

    def _directories(self):
        """The first options of the server's programs."""
        return ["--no-defaults", f"--datadir={self.data}", *([f"--basedir={self.base}"] if self.base else [])]

    def _install(self):
        name = ["--user=mysql"] if self.user else []
        program, *options = (self.program, "--initialize-insecure") if self.is_mysql else (
            f"{self.base}/bin/mariadb-install-db" if self.base else "mariadb-install-db",
            "--auth-root-authentication-method=normal", "--skip-test-db", "--innodb-log-file-size=8M")
        done = subprocess.run([program, *self._directories(), *name, *options],
                              capture_output=True, text=True, check=False, env=self.environment)
        if done.returncode:
            raise Failure(f"mariadb-install-db: {done.stderr} {done.stdout}")

    def start(self, **process_options):
        self.process = Process([self.program, *self._directories(), f"--socket={self.socket}",
                                "--skip-networking", "--skip-log-bin", "--max-connections=400",
                                f"--innodb-buffer-pool-size={self.buffer_pool}",
                                f"--loose-innodb-log-file-size={self.redo_log}", "--loose-mysqlx=0", *self.options],
                               os.path.join(os.path.dirname(self.folder), "mariadb.log"), env=self.environment,
                               **self.user, **process_options)
        poll(self._ready, 60, "MariaDB answers")

    def _ready(self):
        if not self.process.running():
            raise Failure("MariaDB ended at start: see mariadb.log")
        with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as probe:
            probe.settimeout(60)
            probe.connect(self.socket)
            return bool(probe.recv(1))  # The server greets a client only when it has finished its start.
        return False

    def risks(self):
        """The names that an agent must accept because of the options with which this server starts."""
        values = {"log-bin": None, "sync-binlog": "1" if self.is_mysql else "0", "innodb-flush-log-at-trx-commit": "1",
                  "binlog-format": "ROW" if self.is_mysql else "MIXED"}
        for option in self.options:
            name, _, value = option.removeprefix("--").removeprefix("loose-").replace("_", "-").partition("=")
            values |= {"log-bin": None} if name == "skip-log-bin" else {name: value}

        has_log = values["log-bin"] is not None
        found = {"innodb_flush_log_at_trx_commit": values["innodb-flush-log-at-trx-commit"] != "1",
                 "sync_binlog": has_log and values["sync-binlog"] != "1",
                 "binlog_format": has_log and values["binlog-format"] != "ROW", "asynchronous_failover": has_log}
        return [name for name, is_found in found.items() if is_found]

    # --- txcoord's accounts and markers

    def install(self, database="bank", agent="txagent", app=None, host="localhost", account=None, whole_database=True):
        """Runs txctl setup in this database, and then the administrator's grants.  New accounts get no passwords.
        app: an existing account that may enlist its connections.  account: that of a key.  whole_database: the work
        account also gets the tables that a test creates later, and so those of the markers.  It may also enlist."""
        notes = set_up(self.url(database=database), work=f"{agent}@{host}", account=account).stderr
        work = f"{agent}@'{host}'"
        sql = missing_grants(notes) + "".join(f"ALTER USER {user}@'{host}' IDENTIFIED BY '';"
                                              for user in re.findall(r"password of (\w+), which", notes))
        if whole_database:
            sql += f"""GRANT SELECT, INSERT, UPDATE, DELETE, EXECUTE ON * TO {work};
                GRANT EXECUTE ON {procedures_of(database)}.* TO {work};"""
        if sql:
            self.sql(sql, database=database)
        if account or not whole_database:
            self.grant_tables(f"{account or agent}@'{host}'", database)
        if app:
            self.grant_group(notes, app, host)

    def grant_group(self, notes, app, host="localhost"):
        """In MariaDB an account has only one default role, so that one gets the groups of all databases."""
        group, roles = re.search(r"GRANT (\S+) TO your_application", notes)[1], f"{app}_roles"
        self.sql(f"""CREATE ROLE IF NOT EXISTS {roles}; GRANT {group} TO {roles}; GRANT {roles} TO {app}@'{host}';
            SET DEFAULT ROLE {roles} {"TO" if self.is_mysql else "FOR"} {app}@'{host}';""", database=None)

    def grant_tables(self, account="txagent@localhost", database="bank"):
        """Grants the application's tables and routines, one by one."""
        rights = self.sql("""SELECT CONCAT('SELECT, INSERT, UPDATE, DELETE ON `', REPLACE(TABLE_NAME, '`', '``'), '`')
            FROM information_schema.TABLES WHERE TABLE_SCHEMA = DATABASE()
            AND TABLE_NAME NOT REGEXP '^txcoord_(branch|swept|participant|database)$'
            UNION SELECT CONCAT('EXECUTE ON ', ROUTINE_TYPE, ' ', ROUTINE_NAME)
            FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = DATABASE()""", database=database)
        self.sql("DO 0;" + "".join(f"GRANT {right} TO {account};" for right in rights.splitlines()), database=database)

    def url(self, user="root", database="bank"):
        return f"mariadb://{user}@/{database}?socket={urllib.parse.quote(self.socket)}"

    def markers(self, state):
        """How many markers have this state: committed, one-phase, refused, lost or unsure."""
        return int(self.sql(f"SELECT count(*) FROM txcoord_branch WHERE state = '{state}'"))

    def swept_slot(self, database="bank"):
        """The slot of the coordinator's log up to which the markers have been swept."""
        return int(self.sql("SELECT coalesce(max(slot), 0) FROM txcoord_swept", database=database))

    # --- replicas

    def replica(self, folder):
        """A server that follows this one, started.  This one, which has its binary log on, is restarted for it: it is
        reached by TCP then, which replication needs."""
        port = free_port()
        self.sql("CREATE USER IF NOT EXISTS replica; GRANT REPLICATION SLAVE ON *.* TO replica", database=None)
        number = self.sql("SELECT @@server_id + 1", database=None)
        self.stop()
        other = twin(self, folder)
        other.options = [*self.options, f"--server-id={number}", "--log-slave-updates"]
        self.options += ["--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}"]
        self.start()
        if self.is_mysql:
            os.remove(f"{other.data}/auto.cnf")  # The replica needs a UUID of its own.
            follow = (f"CHANGE REPLICATION SOURCE TO source_host = '127.0.0.1', source_port = {port}, "
                      "source_user = 'replica', source_auto_position = 1")
        else:
            follow = ("SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos; CHANGE MASTER TO master_host = '127.0.0.1', "
                      f"master_port = {port}, master_user = 'replica', master_use_gtid = slave_pos, master_ssl = 0")
        other.start()
        other.sql(f"{follow}; START REPLICA", database=None)
        return other

    def replication_error(self):
        """The number of the error that has stopped this replica, or 0."""
        status = subprocess.check_output([*self.client(), "--column-names", "--vertical", "-e", "SHOW REPLICA STATUS"])
        return int(re.search(rb"Last_SQL_Errno: (\d+)", status)[1])

    def await_replica(self, other):
        """Until it has done all that was done here."""
        position = self.sql("SELECT @@gtid_binlog_pos", database=None)
        if other.sql(f"SELECT MASTER_GTID_WAIT ('{position}', 30)", database=None) != "0":
            raise Failure(f"the replica does not follow: {other.sql('SHOW SLAVE STATUS', database=None)}")

    def hold(self):
        """A replica does nothing more of what is done at its primary."""
        self.sql("STOP SLAVE", database=None)

    def promote(self):
        """A replica becomes a server of its own."""
        self.sql("STOP SLAVE; RESET SLAVE ALL", database=None)

    # --- sessions

    def end_sessions(self, condition):
        """Kills the sessions of the process list that meet the condition, and waits until they have released their
        prepared branches.  A session leaves that list before it does so.  In between, XA COMMIT and XA ROLLBACK answer
        OK and do nothing."""
        listed = f"SELECT ID FROM information_schema.PROCESSLIST WHERE {condition}"
        sessions = self.sql(listed).split()
        for session in sessions:
            try:
                self.sql(f"KILL {session}")
            except Failure as failure:
                if "ERROR 1094" not in str(failure):  # This error says that the session has ended since it was listed.
                    raise

        def are_gone():
            alive, status = self.sql(listed).split(), self.sql("SHOW ENGINE INNODB STATUS")
            return not any(session in alive or f" thread id {session}," in status for session in sessions)

        poll(are_gone, 30, "the killed sessions end")

    # --- processes

    def kill(self):
        self.process.kill()

    def signal(self, number):
        self.process.signal(number)

    def stop(self):
        if self.process:
            self.process.stop(60)

    def client(self, database="bank"):
        """The command of a session, which reads SQL."""
        # From version 11.4, the client would refuse the certificate of a test's authority.
        command = ["mariadb", "--no-defaults", "--skip-ssl", "-u", "root", "-S", self.socket, "-N", "-B",
                   "--unbuffered"]
        return command + ([database] if database else [])

    def _query(self, sql, database):
        """Returns the rows as the client `mariadb` prints them."""
        def printed(value):
            if value is None:
                return "NULL"
            text = value if isinstance(value, str) else value.decode(errors="replace")
            return text.translate(BATCH_ESCAPES)

        try:
            with pymysql.connect(unix_socket=self.socket, user="root", database=database, autocommit=True,
                                 conv={}) as session:
                cursor = session.cursor()
                cursor.execute(sql)
                rows = cursor.fetchall()
        except pymysql.Error as error:
            raise Failure(f"MariaDB: {error}") from None
        return "\n".join("\t".join(map(printed, row)) for row in rows).strip()

    def sql(self, sql, database="bank"):
        if _is_one_query(sql):
            return self._query(sql, database)

        done = subprocess.run(self.client(database), input=sql, capture_output=True, text=True, check=False)
        if done.returncode:
            raise Failure(f"mariadb: {done.stderr}")
        return done.stdout.strip()

    def rows(self, sql, **where):
        return [line.split("\t") for line in self.sql(sql, **where).splitlines()]

    def locked_rows(self, table):
        """How many rows are locked now.

        INNODB_TRX cannot tell: it is a cache that grows older while anybody reads it.
        """
        return len(self.rows(f"SELECT * FROM {table}")) - len(
            self.rows(f"SELECT * FROM {table} FOR UPDATE SKIP LOCKED"))

    def prepared(self):
        return len(self.sql("XA RECOVER", database=None).splitlines())
