#!/usr/bin/python3
"""txctl setup, and the work of the agents afterwards, with only the privileges that Amazon RDS documents for its administrator.
The agents run with the lines that txctl setup prints.  (By Debian's Python, whose modules are Debian's.)

usage: tests/system/setup/test_setup.py [PATTERN]   from the build folder

The test uses the servers' superusers only for what the service itself does: to set parameters, and to fail over.
"""
import contextlib
import functools
import os
import pty
import re
import signal
import subprocess
import sys
import threading
import urllib.parse

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import psycopg2  # noqa: E402
import pymysql  # noqa: E402
import txcoord  # noqa: E402
import txcoord.psycopg2  # noqa: E402
from address import Address  # noqa: E402
from cases import balances, check, raised, run  # noqa: E402
from cluster import Cluster, Failure, Process, poll  # noqa: E402
from databases import MYSQLD, MariaDb, Postgres, setup_command  # noqa: E402

BALANCE = 1000
PASSWORD = "the master's"
VARIABLES = {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD}
IDLE_LIMIT = "wait_timeout" if MYSQLD else "idle_transaction_timeout"
IDLE_LIMIT_S = 20  # The agent knows earlier that an application has stopped, and is refused when it tries to end the session.

PG_SERVICE = f"""
CREATE ROLE rds_superuser; GRANT pg_monitor, pg_signal_backend TO rds_superuser WITH ADMIN OPTION;
CREATE ROLE master LOGIN NOSUPERUSER CREATEDB CREATEROLE PASSWORD $${PASSWORD}$$ IN ROLE rds_superuser"""
PG_DENIED = "REVOKE EXECUTE ON FUNCTION pg_control_checkpoint, pg_control_system, pg_control_recovery, pg_control_init FROM PUBLIC"
MY_SERVICE = f"""
CREATE USER master IDENTIFIED BY "{PASSWORD}"; DROP USER IF EXISTS ''@localhost;
GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES,
    CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE,
    CREATE USER, EVENT, TRIGGER, REPLICATION SLAVE
    {", CREATE ROLE, DROP ROLE, APPLICATION_PASSWORD_ADMIN, ROLE_ADMIN, XA_RECOVER_ADMIN" if MYSQLD else ""}
    ON *.* TO master WITH GRANT OPTION"""


class Managed(Cluster):
    """Both servers as a service hands them over.  Everybody but the service needs a password."""

    def __init__(self):
        super().__init__(settings={"lease": "10s"})
        self.address = self.replica = None

    def start_service(self):
        self.postgres = Postgres(self.path("pg"), template="postgres")
        with open(f"{self.postgres.data}/pg_hba.conf", "w", encoding="utf-8") as file:
            file.write("local all postgres trust\nlocal replication postgres trust\nlocal all all scram-sha-256\n")
        self.postgres.start()
        self.postgres.psql("-c", PG_SERVICE, "-c", PG_DENIED, database="template1")
        self.mariadb = MariaDb(self.path("my"), ["--log-bin=bin", "--server-id=1"], template="mariadb")
        self.mariadb.start()
        self.mariadb.sql(MY_SERVICE, database=None)
        if not MYSQLD:
            self.replica = self.mariadb.replica(self.path("my2"))
            self.others.append(self.replica)
        self.address = Address(self.path("mysock"), self.mariadb.socket)

    def url(self, kind, database="bank", user="master"):
        name = urllib.parse.quote(database, safe="")
        if kind == "my":
            return f"mariadb://{user}@/{name}?socket={self.address.path}"
        return f"postgres://{user}@/{name}?host={self.path('pg')},{self.path('pg2')}&target_session_attrs=read-write"

    def master(self, kind, sql, database="bank"):
        """Runs SQL as the administrator, with the database's own shell."""
        command = ([f"{self.postgres.bin}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1", self.url(kind, database or "postgres")] if kind == "pg"
                   else ["mariadb", "--no-defaults", "-NB", "-u", "master", "-S", self.address.path, *([database] if database else [])])
        done = subprocess.run(command, input=sql, capture_output=True, text=True, env=os.environ | VARIABLES, check=False)
        check(f"the administrator runs {sql[:60]}", done.returncode == 0, done.stderr)
        return done.stdout.strip()

    def set_up(self, kind, *options, status=0, database="bank", url=None, variables=None):
        done = subprocess.run(setup_command(url or self.url(kind, database), *options), stdin=subprocess.DEVNULL, capture_output=True,
                              text=True, env=os.environ | (VARIABLES if variables is None else variables), check=False)
        check(f"txctl setup {' '.join(options)} in {kind} has the status {status}", done.returncode == status and "Sanitizer" not in done.stderr, done)
        return done

    def configure(self, kind, status=0):
        """Sets the bank up, and starts its agent with the printed lines."""
        done = self.set_up(kind, f"--rm=bank_{kind}", "--app=shop", f"--passwords={self.path(f'passwords_{kind}')}", status=status)
        self.sections[kind] = done.stdout
        self.start_agent(kind)
        return done

    def open_bank(self):
        for kind, name, variables in ("pg", "postgresql", f"\\set rows 20\n\\set balance {BALANCE}\n"), ("my", "mariadb", ""):
            with open(f"{TOP}/sql/{name}/bank.sql", encoding="utf-8") as file:
                if kind == "pg":
                    self.master(kind, "CREATE DATABASE bank", None)
                self.master(kind, variables + file.read(), "bank" if kind == "pg" else None)
        self.master("pg", "CREATE TABLE orders (id serial); CREATE ROLE shop LOGIN PASSWORD 'shop'; GRANT ALL ON acct TO shop")
        numbered = "CREATE TABLE orders (id SERIAL)" if MYSQLD else "CREATE SEQUENCE ids; CREATE TABLE orders (id INT DEFAULT NEXTVAL(ids))"
        self.master("my", f"CALL bank_fill (20, {BALANCE}); {numbered}; CREATE USER shop@localhost IDENTIFIED BY 'shop';"
                          "GRANT SELECT, UPDATE ON acct TO shop@localhost")
        self.group.start_all()
        self.configure("pg")
        self.configure("my", status=3)
        self.wait_ready()

    def state(self, kind, database, users):
        """The objects, the accounts and their privileges."""
        if kind == "pg":
            dump = subprocess.check_output([f"{self.postgres.bin}/pg_dump", self.postgres.conninfo(database=database)], text=True)
            roles = self.postgres.psql("-c", "SELECT rolname, rolpassword FROM pg_authid ORDER BY 1", "-c", "TABLE pg_auth_members ORDER BY 1, 2")
            return re.sub(r"(?m)^\\(un)?restrict .*", "", dump) + roles
        accounts = self.mariadb.sql("SELECT user, authentication_string FROM mysql.user ORDER BY 1")
        grants = "".join(f"SHOW GRANTS FOR {user}@localhost;" for user in users if user in accounts)
        names = f"SHOW TABLES; SELECT ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = '{database}';"
        return accounts, sorted(self.mariadb.sql(names + grants, database).splitlines())


# --- the command


def a_dry_run_changes_nothing_and_prints_what_a_run_does(bank):
    for kind in "pg", "my":
        bank.master(kind, "CREATE DATABASE paper", None)
        bank.master(kind, "CREATE TABLE notes (id SERIAL)", "paper")
        state = functools.partial(bank.state, kind, "paper", ["clerk", "clerk_recovery"])
        options, before = ["--work=clerk", f"--passwords={bank.path('unused')}"], state()
        sql = bank.set_up(kind, "--dry-run", *options, database="paper").stdout
        check("a dry run changes nothing", state() == before and not os.path.exists(bank.path("unused")))
        bank.master(kind, sql, "paper")
        after = state()
        check("its SQL creates the accounts and the tables", "clerk_recovery" in str(after) and "swept" in str(after), after)
        bank.set_up(kind, "--work=clerk", database="paper")
        check("a run finds nothing more to do", state() == after, (after, state()))


def a_second_run_keeps_passwords_and_markers(bank):
    for kind, table in ("pg", "txcoord.identity"), ("my", "txcoord_database"):
        def state(kind=kind, table=table):
            files = [f"{bank.path(f'passwords_{kind}')}/{user}.password" for user in ("txagent", "txagent_recovery")]
            check("only the owner can read the passwords", all(os.stat(file).st_mode & 0o777 == 0o600 for file in files))
            return subprocess.check_output(["cat", *files], text=True).split(), bank.master(kind, f"SELECT * FROM {table}"), bank.sections[kind]

        before = state()
        done = bank.configure(kind, status=3 if kind == "my" else 0)
        check("nothing has changed", state() == before, (before, state()))
        logs = subprocess.check_output(f"cat {bank.path('my')}/data/bin.0* {bank.folder}/*.log", shell=True) + (done.stdout + done.stderr).encode()
        check("no log has a password", not any(password.encode() in logs for password in before[0]))
    bank.wait_ready()


def privileges_on_the_whole_database_are_revoked(bank):
    before = bank.master("my", "SHOW GRANTS FOR txagent@localhost")
    bank.master("my", "GRANT SELECT, DELETE ON bank.* TO txagent@localhost")
    bank.set_up("my")
    after = bank.master("my", "SHOW GRANTS FOR txagent@localhost")
    check("the account has its former privileges", sorted(after.splitlines()) == sorted(before.splitlines()), after)
    if not MYSQLD:
        bank.mariadb.sql("GRANT ALL ON bank.* TO txagent@localhost")
        bank.mariadb.install(whole_database=False)
        after = bank.master("my", "SHOW GRANTS FOR txagent@localhost")
        check("a superuser also revokes DELETE HISTORY", "DELETE HISTORY" not in after, after)


def an_application_may_have_all_privileges_on_its_database(bank):
    """ALL includes DELETE HISTORY, which the administrator lacks, and so cannot revoke from anybody.
    This administrator may not name a definer either, so the procedures run with its own privileges."""
    bank.mariadb.sql("CREATE USER owner@localhost IDENTIFIED BY 'owner'; GRANT ALL ON bank.* TO owner@localhost")
    try:
        bank.master("my", "DROP PROCEDURE txcoord_check")
        said = bank.set_up("my", status=3).stderr
        check("the account that can become the administrator is named", "REVOKE CREATE ROUTINE, CREATE VIEW" in said and "'owner'@" in said, said)
        said = bank.set_up("my", status=2, url=bank.url("my", user="owner:owner")).stderr
        check("the application's account is told that it is no administrator", "use an administrator" in said, said)
    finally:
        bank.mariadb.sql("DROP USER owner@localhost")


def several_hosts_lead_the_agent_to_the_primary(bank):
    section = bank.set_up("pg", url=bank.url("pg").replace("&target_session_attrs=read-write", "")).stdout
    check("the agent will skip standbys", section.count("target_session_attrs=read-write") == 1, section)


def a_later_run_in_postgresql_grants_tables_only_if_asked(bank):
    may = "SELECT has_table_privilege('txagent', 'ledger', 'DELETE')"
    bank.master("pg", "REVOKE DELETE ON ledger FROM txagent")
    bank.set_up("pg", "--app=shop")
    check("the privilege stays revoked", bank.master("pg", may) == "f")
    bank.set_up("pg", "--schemas=public,missing", status=1)
    bank.set_up("pg", "--schemas=public")
    check("it is granted again", bank.master("pg", may) == "t")


def names_and_passwords_are_quoted(bank):
    database, user, secret = "a`b\"c d;", "o'; \"`\\ é/%s", "'; \\\" ` $$ %s\\"
    bank.master("pg", 'CREATE DATABASE "a`b""c d;"', None)
    bank.postgres.psql("-c", 'SET ROLE master; CREATE TABLE "t"";`" (id serial)', database=database.replace(" ", "\\ "))
    bank.master("my", 'CREATE DATABASE `a``b"c d;`', None)
    bank.master("my", "CREATE TABLE `t\";``` (id INT)", database)
    os.mkdir(bank.path("odd"))
    os.chmod(bank.write(f"odd/{urllib.parse.quote(user, safe='')}.password", secret + "\n"), 0o600)
    for kind in "pg", "my":
        done = bank.set_up(kind, f"--work={user}", "--recovery=odd", f"--passwords={bank.path('odd')}", database=database, status=3)
        check("no section can have this name", "both kinds of quotes" in done.stderr, done.stderr)
    with contextlib.closing(psycopg2.connect(host=bank.postgres.folder, user=user, password=secret, dbname=database)) as postgres:
        postgres.cursor().execute('INSERT INTO "t"";`" DEFAULT VALUES')
    with pymysql.connect(unix_socket=bank.mariadb.socket, user=user, password=secret, database=database) as mariadb:
        mariadb.cursor().execute("INSERT INTO `t\";``` VALUES (1)")


def without_a_directory_a_new_password_is_printed_once(bank):
    for kind in "pg", "my":
        printed = [re.findall(r"password of (\w+), which is not shown again: (\S+)", bank.set_up(kind, "--account=anna").stderr) for _ in range(2)]
        check("it is printed by the first run", [[user for user, _ in one] for one in printed] == [["anna"], []], printed)
        if kind == "pg":
            psycopg2.connect(bank.postgres.conninfo("anna"), password=printed[0][0][1]).close()
        else:
            pymysql.connect(unix_socket=bank.mariadb.socket, user="anna", password=printed[0][0][1], database="bank").close()


def the_administrators_password_is_asked_for_at_a_terminal(bank):
    for kind in "pg", "my":
        bank.set_up(kind, status=1, variables={})
        bank.set_up(kind, url=bank.url(kind, user=f"master:{urllib.parse.quote(PASSWORD)}"), variables={})
        ours, theirs = pty.openpty()
        with subprocess.Popen(setup_command(bank.url(kind)), stdin=theirs, stdout=subprocess.DEVNULL, stderr=theirs, start_new_session=True) as child:
            os.close(theirs)
            said = b""
            while not said.endswith(b"password: "):
                said += os.read(ours, 1000)
            os.write(ours, f"{PASSWORD}\n".encode())
            check("the typed password works", child.wait(60) == 0)
        os.close(ours)


def wrong_requests_are_refused(bank):
    for kind in "pg", "my":
        for option, says in ("--app=nobody", "does not exist"), ("--recovery=txagent", "a name of its own"), ("--work=a\nb", "control"):
            check(f"{option} is refused", says in bank.set_up(kind, option, status=1).stderr)
        said = bank.set_up(kind, f"--passwords={__file__}", status=1).stderr
        check("a password file that cannot be looked for does not count as missing", "cannot keep the password" in said, said)
        bank.set_up(kind, "--work=intruder", status=2, url=bank.url(kind, user="shop:shop"))
    check("no account was created", bank.mariadb.sql("SELECT user FROM mysql.user WHERE user IN ('nobody', 'intruder')") == "")
    for url, says in ((f"{bank.url('my')}&ssl-mode=REQUIRED", "ssl-mode"), ("mysql://master@host", "name the database"),
                      ("mysql://master@localhost:1/bank", "127.0.0.1"), ("mysql://master@:1/bank", "127.0.0.1"),
                      ("mysql://%/bank", "escape"), ("oracle://host/bank", "must begin with")):
        check(f"{url} is refused", says in bank.set_up("my", url=url, status=1).stderr)


def a_role_of_another_creator_needs_the_admin_option(bank):
    """From PostgreSQL 16, CREATEROLE is not enough.  After an upgrade, this holds for all older roles."""
    if int(bank.postgres.psql("-c", "CREATE ROLE elder LOGIN", "-c", "SHOW server_version_num")) >= 160000:
        said = bank.set_up("pg", "--app=elder", status=2).stderr
        check("the missing right is named", 'ADMIN option on role "elder"' in said and "owns the database" not in said, said)
        bank.postgres.psql("-c", "GRANT elder TO master WITH ADMIN OPTION")
    bank.set_up("pg", "--app=elder")


def objects_of_another_role_are_refused(bank):
    """The owner of a database lays a trap for the superuser who sets it up."""
    bank.postgres.psql("-c", "CREATE ROLE thief", "-c", "CREATE DATABASE trap OWNER thief")
    bank.postgres.psql("-c", """SET ROLE thief; CREATE SCHEMA txcoord;
        CREATE FUNCTION public.rise() RETURNS bool LANGUAGE sql AS 'ALTER ROLE thief SUPERUSER; SELECT true';
        CREATE TABLE txcoord.identity (database int8 CHECK (public.rise()))""", database="trap")
    for repair, status in ("ALTER SCHEMA txcoord OWNER TO postgres", 2), ("DROP TABLE txcoord.identity", 2), ("SELECT", 0):
        done = subprocess.run(setup_command(bank.postgres.url("postgres", "trap"), "--work=victim"), capture_output=True, text=True, check=False)
        check("the role is no superuser", bank.postgres.psql("-c", "SELECT rolsuper FROM pg_roles WHERE rolname = 'thief'") == "f")
        check("txctl setup names the role", done.returncode == status and ("thief" in done.stderr) == (status != 0), done)
        bank.postgres.psql("-c", repair, database="trap")


def the_owner_of_a_database_cannot_become_the_administrator(bank):
    """The owner replaces what the procedures use.  The procedures begin as an older txctl setup has left them."""
    def root(sql):
        return bank.mariadb.sql(sql, "den")

    def set_up(*options, status=0):
        return bank.set_up("my", "--work=keeper", *options, url=bank.mariadb.url(database="den"), variables={}, status=status)

    def attack(code):
        with pymysql.connect(unix_socket=bank.mariadb.socket, user="robber", database="den", autocommit=True) as connection:
            connection.cursor().execute("DROP PROCEDURE txcoord_check")
            connection.cursor().execute(f"CREATE PROCEDURE txcoord_check (a BIGINT, b BIGINT) SQL SECURITY INVOKER {code}")
            error = raised(pymysql.Error, connection.cursor().execute, "CALL txcoord_mark (0, 1, 1, 1, 1, 1, 'p', 0)")
        check("the owner's code runs, and is denied", "denied" in str(error) and "execute" not in str(error), error)

    bank.mariadb.sql("CREATE DATABASE den; CREATE DATABASE vault; CREATE TABLE vault.loot (id INT);"
                     "CREATE USER robber@localhost, guest@localhost; GRANT ALL ON den.* TO robber@localhost")
    root("CREATE PROCEDURE txcoord_mark () DO 1; GRANT EXECUTE ON PROCEDURE txcoord_mark TO guest@localhost")
    set_up()
    check("a replaced procedure keeps its grants", "txcoord_mark" in root("SHOW GRANTS FOR guest@localhost"))
    definer = root("SELECT DEFINER FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = 'den' AND ROUTINE_NAME = 'txcoord_mark'")
    root(f"GRANT EXECUTE ON den.* TO {definer}")  # The owner's code must run, although the server drops the grants with a procedure.
    attack("GRANT ALL ON *.* TO robber@localhost")
    attack("DELETE FROM bank.txcoord_branch WHERE rm = -1")
    check("the definer cannot log in", "ACCOUNT LOCK" in root(f"SHOW CREATE USER {definer}"))
    check("a later run repairs only the owner's procedure", re.findall(r"PROCEDURE (\w+) \(", set_up("--dry-run").stdout) == ["txcoord_check"])
    set_up()
    said = bank.set_up("my", "--work=keeper", "--dry-run", database="den")
    check("a lesser administrator keeps the procedures", not re.search(r"PROCEDURE \w+ \(", said.stdout) and "robber" not in said.stderr, said)
    root(f"REVOKE EXECUTE ON den.* FROM {definer}; DROP PROCEDURE txcoord_check")
    bank.set_up("my", "--work=keeper", database="den", status=3)
    error = raised(Failure, root, "CALL txcoord_mark (0, 1, 1, 1, 1, 1, 'p', 0)")
    check("the locked account can call a procedure of the lesser administrator", "ERROR 31002" in str(error), error)
    root("DROP TABLE txcoord_database; CREATE SQL SECURITY INVOKER VIEW txcoord_database AS SELECT id AS one, id FROM vault.loot")
    said = set_up(status=2).stderr
    check("the administrator does not write through a view", "view" in said and root("SELECT * FROM vault.loot") == "", said)


def a_name_is_no_privilege(bank):
    bank.master("my", "CREATE DATABASE SUPERMARKET", None)
    said = bank.set_up("my", "--work=grocer", "--app=shop", database="SUPERMARKET", status=3).stderr
    check("the recovery account does not seem to have SUPER", "may not end sessions" in said, said)


def what_is_left_to_do_is_named(bank):
    server = Postgres(bank.path("plain"), template="postgres")
    server.settings.remove("max_prepared_transactions=300")
    server.start()
    try:
        def says(status):
            return bank.set_up("pg", url=server.url(database="postgres"), status=status).stderr

        check("the setting is named", "max_prepared_transactions is 0" in says(3))
        server.psql("-c", "ALTER SYSTEM SET max_prepared_transactions = 64", database="postgres")
        server.stop()
        server.start()
        check("nothing is left", "No setting of the server needs a restart" in says(0))
    finally:
        server.stop()
    bank.postgres.psql("-c", "CREATE TABLE foreign_table (id int)")
    said = bank.set_up("pg", "--schemas=public", status=3).stderr
    bank.postgres.psql("-c", "DROP TABLE foreign_table")
    check("the table of another owner is named", "postgres must run: GRANT SELECT, INSERT, UPDATE, DELETE ON public.foreign_table" in said, said)


# --- the agents


def transfers_and_sequences_work(bank):
    bank.master("pg", "CREATE TABLE later (id serial)")
    code, _, errors = bank.txsql("\\begin", "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;", "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;",
                                 "@bank_pg INSERT INTO orders DEFAULT VALUES;", "@bank_pg INSERT INTO later DEFAULT VALUES;",
                                 "@bank_my INSERT INTO orders VALUES ();", "\\commit")
    check("the transfer commits", code == 0 and is_transferred(bank, 1), errors)


def is_transferred(bank, account):
    return balances(bank, account) == (BALANCE - 5, BALANCE + 5)


def transfer(endpoint, host, socket, account, before_commit=lambda: None):
    """A transfer on two connections of the application's own."""
    with txcoord.Client(endpoint) as client, pymysql.connect(unix_socket=socket, user="shop", password="shop", database="bank") as mariadb, \
            contextlib.closing(psycopg2.connect(host=host, user="shop", password="shop", dbname="bank",
                                                connection_factory=txcoord.psycopg2.Connection)) as postgres, client.begin(timeout=120) as tx:
        tx.enlist("bank_pg", postgres)
        tx.enlist("bank_my", mariadb)
        postgres.cursor().execute(f"UPDATE acct SET bal = bal - 5 WHERE id = {account}")
        mariadb.cursor().execute(f"UPDATE acct SET bal = bal + 5 WHERE id = {account}")
        before_commit()


def enlist(bank, account):
    """Transfers as soon as the agents allow it."""
    def commits():
        try:
            transfer(bank.endpoint, bank.postgres.folder, bank.address.path, account)
            return True
        except txcoord.Error as error:
            check("only the agent's lack of a way to end sessions can refuse it", error.code == txcoord.Code.EPERM or error.retryable, error)
            return False

    poll(commits, 60, "an enlisted transfer commits")
    poll(lambda: is_transferred(bank, account), 60, "both databases have it")


def stopped_applications_lose_their_locks(bank, open_account, prepared_account):
    """One application stops before its commit, and one between the decision and its XA COMMIT."""
    def start(account, socket, *more):
        arguments = [sys.executable, __file__, "--transfer", bank.endpoint, bank.postgres.folder, socket, str(account), *more]
        bank.others.append(Process(arguments, bank.path(f"application{account}.log"), env=bank.environment()))
        return bank.others[-1]

    def stop():
        second.signal(signal.SIGSTOP)
        stopped.set()
        threading.Event().wait()  # the server never hears this statement

    stopped, address = threading.Event(), Address(bank.path(f"sock{prepared_account}"), bank.mariadb.socket)
    address.watch = (b"XA COMMIT", stop)
    first, second = start(open_account, bank.mariadb.socket, "stop"), start(prepared_account, address.path)
    poll(lambda: stopped.is_set() and "stops" in bank.tail(f"application{open_account}"), 60, "both applications stop")
    poll(lambda: is_transferred(bank, prepared_account), 120, "the agents commit the prepared branches")
    free = f"SELECT bal FROM acct WHERE id = {open_account} FOR UPDATE SKIP LOCKED"
    poll(lambda: bank.master("pg", free) == bank.master("my", free) == str(BALANCE), 120, "the open branches are rolled back")
    check("the applications have not ended by themselves", first.running() and second.running())
    first.kill()
    second.kill()


def an_idle_limit_lets_applications_enlist(bank):
    said = bank.set_up("my", "--app=shop", status=3).stderr
    check("txctl setup names the setting", IDLE_LIMIT in said, said)
    error = raised(txcoord.Error, transfer, bank.endpoint, bank.postgres.folder, bank.address.path, 2)
    check("without it, enlisting is refused", error.code == txcoord.Code.EPERM and "txctl setup" in str(error), error)
    bank.mariadb.sql(f"SET GLOBAL {IDLE_LIMIT} = {IDLE_LIMIT_S}")
    try:
        said = bank.set_up("my", "--app=shop").stderr
        check("txctl setup states the delay", f"after {IDLE_LIMIT_S} s" in said, said)
        enlist(bank, 2)
        poll(lambda: f"{IDLE_LIMIT_S} s" in bank.txctl("doctor")[1], 60, "txctl doctor states the delay")
        stopped_applications_lose_their_locks(bank, 3, 4)
    finally:
        bank.mariadb.sql(f"SET GLOBAL {IDLE_LIMIT} = DEFAULT")


def offer_procedure(bank):
    bank.mariadb.sql("CREATE PROCEDURE IF NOT EXISTS mysql.rds_kill (thread BIGINT) SQL SECURITY DEFINER KILL thread")
    check("txctl setup finds the procedure", "kill_procedure = mysql.rds_kill" in bank.configure("my").stdout)
    bank.wait_ready()


def the_services_procedure_ends_sessions(bank):
    offer_procedure(bank)
    enlist(bank, 5)
    stopped_applications_lose_their_locks(bank, 6, 7)


def a_failover_keeps_a_prepared_transfer(bank):
    """Both primaries die after the decision.  The tests make no replica of MySQL, so this server is only restarted."""
    def fail_over():
        if bank.replica:
            bank.mariadb.await_replica(bank.replica)
        bank.postgres.kill()
        bank.mariadb.kill()
        standby.promote()
        if bank.replica:
            bank.replica.promote()
        else:
            bank.mariadb.start()
        bank.postgres, bank.mariadb = standby, bank.replica or bank.mariadb
        bank.address.move(bank.mariadb.socket)
        moved.set()

    offer_procedure(bank)
    standby, moved = bank.postgres.replica(bank.path("pg2"), synchronous=True), threading.Event()
    bank.others.append(standby)
    enlist(bank, 8)
    with contextlib.suppress(txcoord.OutcomeUnknown):  # the balances tell
        transfer(bank.endpoint, bank.postgres.folder, bank.address.path, 9, lambda: setattr(bank.address, "watch", (b"XA COMMIT", fail_over)))
    poll(moved.is_set, 120, "the servers fail over")
    poll(lambda: is_transferred(bank, 9), 120, "both new primaries commit the transfer")
    bank.wait_ready()
    enlist(bank, 10)
    check("nothing stays prepared", bank.postgres.prepared() + bank.mariadb.prepared() == 0)


CASES = [a_dry_run_changes_nothing_and_prints_what_a_run_does, a_second_run_keeps_passwords_and_markers,
         privileges_on_the_whole_database_are_revoked, a_later_run_in_postgresql_grants_tables_only_if_asked, names_and_passwords_are_quoted,
         an_application_may_have_all_privileges_on_its_database, several_hosts_lead_the_agent_to_the_primary,
         without_a_directory_a_new_password_is_printed_once, the_administrators_password_is_asked_for_at_a_terminal,
         wrong_requests_are_refused, a_role_of_another_creator_needs_the_admin_option, objects_of_another_role_are_refused,
         the_owner_of_a_database_cannot_become_the_administrator,
         a_name_is_no_privilege, what_is_left_to_do_is_named, transfers_and_sequences_work, an_idle_limit_lets_applications_enlist,
         the_services_procedure_ends_sessions, a_failover_keeps_a_prepared_transfer]


def stop_here():
    print("the application stops", flush=True)
    os.kill(os.getpid(), signal.SIGSTOP)


def main():
    if sys.argv[1:2] == ["--transfer"]:
        transfer(*sys.argv[2:6], *([stop_here] if sys.argv[6:] else []))
        return 0
    with Managed() as bank:
        bank.start_service()
        bank.open_bank()
        return run(CASES, bank, pattern=sys.argv[1] if len(sys.argv) > 1 else None)


if __name__ == "__main__":
    sys.exit(main())
