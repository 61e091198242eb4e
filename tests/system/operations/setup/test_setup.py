# SPDX-License-Identifier: Apache-2.0
"""txctl setup, and the work of the agents afterwards, with only the privileges that Amazon RDS documents for its
administrator.  The agents run with the lines that txctl setup prints.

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

import psycopg2
import pymysql
import pytest

import own_connections
import txcoord
from address import Address
from cluster import Cluster, Failure, Process, balances, poll
from databases import MYSQLD, MariaDb, Postgres, printed_sql, procedures_of, set_up, setup_command
from paths import PYTHONPATH, TOP

BALANCE = 1000
PASSWORD = "the master's"
VARIABLES = {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD}
STATEMENT = {"pg": (), "my": ("--accept=asynchronous_failover",)}  # about failover, for the binary log
IDLE_LIMIT = "wait_timeout" if MYSQLD else "idle_transaction_timeout"
# The agent knows earlier that an application has stopped, and is refused when it tries to end the session.
IDLE_LIMIT_S = 20

PG_SERVICE = f"""
CREATE ROLE rds_superuser; GRANT pg_monitor, pg_signal_backend TO rds_superuser WITH ADMIN OPTION;
CREATE ROLE master LOGIN NOSUPERUSER CREATEDB CREATEROLE PASSWORD $${PASSWORD}$$ IN ROLE rds_superuser"""
PG_DENIED = "REVOKE EXECUTE ON FUNCTION pg_control_checkpoint, pg_control_system, pg_control_recovery, " \
    "pg_control_init FROM PUBLIC"
MY_SERVICE = f"""
CREATE USER master IDENTIFIED BY "{PASSWORD}"; DROP USER IF EXISTS ''@localhost;
GRANT SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES,
    CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, CREATE ROUTINE,
    ALTER ROUTINE, CREATE USER, EVENT, TRIGGER, REPLICATION SLAVE
    {", CREATE ROLE, DROP ROLE, APPLICATION_PASSWORD_ADMIN, ROLE_ADMIN, XA_RECOVER_ADMIN" if MYSQLD else ""}
    ON *.* TO master WITH GRANT OPTION"""


class Managed(Cluster):
    """Both servers as a service hands them over.  Everybody but the service needs a password."""

    def __init__(self):
        super().__init__(settings={"lease": "10s"})
        self.address = self.replica = None

    def start_service(self):
        self.postgres = Postgres(self.path("pg"))
        with open(f"{self.postgres.data}/pg_hba.conf", "w", encoding="utf-8") as file:
            file.write("local all postgres trust\nlocal replication postgres trust\nlocal all all scram-sha-256\n")
        self.postgres.start()
        self.postgres.psql("-c", PG_SERVICE, "-c", PG_DENIED, database="template1")
        self.mariadb = MariaDb(self.path("my"), ["--log-bin=bin", "--binlog-format=ROW", "--sync-binlog=1",
                                                 "--server-id=1"])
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
        command = ([f"{self.postgres.bin}/psql", "-XqAt", "-v", "ON_ERROR_STOP=1",
                    self.url(kind, database or "postgres")] if kind == "pg"
                   else ["mariadb", "--no-defaults", "-NB", "-u", "master", "-S", self.address.path,
                         *([database] if database else [])])
        done = subprocess.run(command, input=sql, capture_output=True, text=True, env=os.environ | VARIABLES,
                              check=False)
        assert done.returncode == 0, f"the administrator runs {sql[:60]}: {done.stderr}"
        return done.stdout.strip()

    def set_up(self, kind, *options, status=0, database="bank", url=None, variables=None):
        options += STATEMENT[kind]
        done = subprocess.run(setup_command(url or self.url(kind, database), *options), stdin=subprocess.DEVNULL,
                              capture_output=True,
                              text=True, env=os.environ | (VARIABLES if variables is None else variables), check=False)
        assert done.returncode == status and "Sanitizer" not in done.stderr, \
            f"txctl setup {' '.join(options)} in {kind} has the status {status}: {done}"
        return done

    def configure(self, kind, status=0):
        """Sets the bank up, and starts its agent with the printed lines."""
        done = self.set_up(kind, f"--rm=bank_{kind}", "--work=txagent",
                           f"--passwords={self.path(f'passwords_{kind}')}", status=status)
        self.sections[kind] = done.stdout
        self.start_agent(kind)
        return done

    def open_bank(self):
        for kind, name, variables in ("pg", "postgresql",
                                      f"\\set rows 20\n\\set balance {BALANCE}\n"), ("my", "mariadb", ""):
            with open(f"{TOP}/sql/{name}/bank.sql", encoding="utf-8") as file:
                if kind == "pg":
                    self.master(kind, "CREATE DATABASE bank", None)
                self.master(kind, variables + file.read(), "bank" if kind == "pg" else None)
        self.master("pg", "CREATE TABLE orders (id serial); CREATE ROLE shop LOGIN PASSWORD 'shop'; "
                    "GRANT ALL ON acct TO shop")
        numbered = "CREATE TABLE orders (id SERIAL)" if MYSQLD \
            else "CREATE SEQUENCE ids; CREATE TABLE orders (id INT DEFAULT NEXTVAL(ids) PRIMARY KEY)"
        self.master("my",
                    f"CALL bank_fill (20, {BALANCE}); {numbered}; CREATE USER shop@localhost IDENTIFIED BY 'shop';"
                    "GRANT SELECT, UPDATE ON acct TO shop@localhost")
        self.group.start_all()
        for kind, shop in ("pg", "shop"), ("my", "shop@localhost"):
            notes = self.configure(kind).stderr
            tables = ["acct", "ledger", "orders"] + ["ids"] * (kind == "my" and not MYSQLD)
            self.master(kind, printed_sql(notes, application=shop, sequence="orders_id_seq")
                        + "".join(printed_sql(notes, table=table) for table in tables))
        self.wait_ready()

    def state(self, kind, database, users):
        """The objects, the accounts and their privileges."""
        if kind == "pg":
            dump = subprocess.check_output([f"{self.postgres.bin}/pg_dump", self.postgres.conninfo(database=database)],
                                           text=True)
            roles = self.postgres.psql("-c", "SELECT rolname, rolpassword FROM pg_authid ORDER BY 1", "-c",
                                       "TABLE pg_auth_members ORDER BY 1, 2")
            return re.sub(r"(?m)^\\(un)?restrict .*", "", dump) + roles
        accounts = self.mariadb.sql("SELECT user, authentication_string FROM mysql.user ORDER BY 1")
        grants = "".join(f"SHOW GRANTS FOR {user}@localhost;" for user in users if user in accounts)
        names = "SHOW TABLES; SELECT ROUTINE_NAME FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = " \
            f"'{database}';"
        return accounts, sorted(self.mariadb.sql(names + grants, database).splitlines())


@pytest.fixture(scope="module")
def bank():
    with Managed() as bank:
        bank.start_service()
        bank.open_bank()
        yield bank


# --- the command


@pytest.mark.slow
def test_a_dry_run_changes_nothing_and_prints_what_a_run_does(bank):
    for kind in "pg", "my":
        bank.master(kind, "CREATE DATABASE paper", None)
        bank.master(kind, "CREATE TABLE notes (id SERIAL)", "paper")
        state = functools.partial(bank.state, kind, "paper", ["clerk", "clerk_recovery"])
        options, before = ["--work=clerk", f"--passwords={bank.path('unused')}"], state()
        sql = bank.set_up(kind, "--dry-run", *options, database="paper").stdout
        assert state() == before and not os.path.exists(bank.path("unused")), "a dry run changes nothing"
        bank.master(kind, sql, "paper")
        after = state()
        assert "clerk_recovery" in str(after) and "swept" in str(after), \
            f"its SQL creates the accounts and the tables: {after}"
        bank.set_up(kind, "--work=clerk", database="paper")
        if not MYSQLD:  # MySQL cannot draw the secret.
            assert state() == after, f"a run finds nothing more to do: {(after, state())}"


def test_a_second_run_keeps_passwords_and_markers(bank):
    for kind, table in ("pg", "txcoord.identity"), ("my", "txcoord_database"):
        def state(kind=kind, table=table):
            files = [f"{bank.path(f'passwords_{kind}')}/{user}.password" for user in ("txagent", "txagent_recovery")]
            assert all(os.stat(file).st_mode & 0o777 == 0o600 for file in files), \
                "only the owner can read the passwords"
            return subprocess.check_output(["cat", *files], text=True).split(), \
                bank.master(kind, f"SELECT * FROM {table}"), bank.sections[kind]

        before = state()
        done = bank.configure(kind)
        assert state() == before, f"nothing has changed: {(before, state())}"
        logs = subprocess.check_output(f"cat {bank.path('my')}/data/bin.0* {bank.folder}/*.log",
                                       shell=True) + (done.stdout + done.stderr).encode()
        assert not any(password.encode() in logs for password in before[0]), "no log has a password"
    bank.wait_ready()


@pytest.mark.parametrize("kind", ["pg", "my"])
@pytest.mark.parametrize("database, first, later", [
    ("unnamed", [], []),
    ("named", ["--work=coord", "--group=crew"], []),
    ("half_named", ["--work=half"], ["--recovery=half_recovery"]),
    ("paired", ["--recovery=second", "--work=first"], ["--work=first"])],
    ids=["defaults", "no_option", "only_recovery", "only_work"])
def test_a_later_run_finds_the_accounts_of_the_first(bank, kind, database, first, later):
    """The tools print remedies without the options of the first run."""
    bank.master(kind, f"CREATE DATABASE {database}", None)
    section = bank.set_up(kind, *first, database=database).stdout
    assert "txagent_recovery" not in section, "that account belongs to another database"
    before = bank.state(kind, database, ["txagent"])
    assert bank.set_up(kind, *later, database=database).stdout == section
    assert bank.state(kind, database, ["txagent"]) == before


def test_the_owner_of_a_database_cannot_take_the_work_role_of_another(bank):
    bank.master("pg", "CREATE DATABASE envious", None)
    bank.set_up("pg", "--recovery=puppet", database="envious")
    bank.master("pg", "GRANT EXECUTE ON FUNCTION txcoord.mark TO txagent", "envious")
    assert "txagent" not in bank.set_up("pg", database="envious").stdout
    assert bank.postgres.psql("-c", "SELECT pg_has_role('puppet', 'txagent', 'MEMBER')") == "f"


@pytest.mark.parametrize("kind", ["pg", "my"])
@pytest.mark.parametrize("by_script", [False, True])
def test_the_administrator_sets_up_and_removes(bank, kind, by_script):
    def run(*options):
        done = bank.set_up(kind, *options, *["--dry-run"] * by_script, database=database)
        if by_script:
            bank.master(kind, done.stdout, database)

    database = f"brief_{by_script:d}"
    bank.master(kind, f"CREATE DATABASE {database}", None)
    before = bank.state(kind, database, [])
    run("--work=visitor")
    assert bank.state(kind, database, []) != before
    run("--remove")
    assert bank.state(kind, database, []) == before


def test_names_and_passwords_are_quoted(bank):
    database, user, secret = "a`b\"c d;", "o'; \"`\\ é/%s", "'; \\\" ` $$ %s\\"
    bank.master("pg", 'CREATE DATABASE "a`b""c d;"', None)
    bank.postgres.psql("-c", 'SET ROLE master; CREATE TABLE "t"";`" (id serial)', database=database.replace(" ", "\\ "))
    bank.master("my", 'CREATE DATABASE `a``b"c d;`', None)
    bank.master("my", "CREATE TABLE `t\";``` (id INT PRIMARY KEY)", database)
    os.mkdir(bank.path("odd"))
    os.chmod(bank.write(f"odd/{urllib.parse.quote(user, safe='')}.password", secret + "\n"), 0o600)
    for kind in "pg", "my":
        done = bank.set_up(kind, f"--work={user}", "--recovery=odd", f"--passwords={bank.path('odd')}",
                           database=database, status=3)
        assert "both kinds of quotes" in done.stderr, f"no section can have this name: {done.stderr}"
        bank.master(kind, printed_sql(done.stderr, table='"t"";`"' if kind == "pg" else '`t";```',
                                      sequence='"t"";`_id_seq"'), database)
        assert "recovery_user = odd" in bank.set_up(kind, database=database, status=3).stdout
    with contextlib.closing(psycopg2.connect(host=bank.postgres.folder, user=user, password=secret,
                                             dbname=database)) as postgres:
        postgres.cursor().execute('INSERT INTO "t"";`" DEFAULT VALUES')
    with pymysql.connect(unix_socket=bank.mariadb.socket, user=user, password=secret, database=database) as mariadb:
        mariadb.cursor().execute("INSERT INTO `t\";``` VALUES (1)")


def test_an_application_may_have_all_privileges_on_its_database(bank):
    """ALL includes DELETE HISTORY, which the administrator lacks, and so cannot revoke from anybody.
    This administrator may not name a definer either, so the procedures run with its own privileges."""
    bank.mariadb.sql("CREATE USER owner@localhost IDENTIFIED BY 'owner'; GRANT ALL ON bank.* TO owner@localhost")
    try:
        bank.master("my", f"DROP PROCEDURE {procedures_of('bank')}.txcoord_check")
        said = bank.set_up("my", status=3).stderr
        assert "REVOKE CREATE ROUTINE, CREATE VIEW" in said and "'owner'@" in said, \
            f"the account that can become the administrator is named: {said}"
        said = bank.set_up("my", status=2, url=bank.url("my", user="owner:owner")).stderr
        assert "use an administrator" in said, f"the application's account is told that it is no administrator: {said}"
    finally:
        bank.mariadb.sql("DROP USER owner@localhost")


def test_several_hosts_lead_the_agent_to_the_primary(bank):
    section = bank.set_up("pg", url=bank.url("pg").replace("&target_session_attrs=read-write", "")).stdout
    assert section.count("target_session_attrs=read-write") == 1, f"the agent will skip standbys: {section}"


def test_without_a_directory_a_new_password_is_printed_once(bank):
    for kind in "pg", "my":
        printed = [re.findall(r"password of (\w+), which is not shown again: (\S+)",
                              bank.set_up(kind, "--account=anna").stderr) for _ in range(2)]
        assert [[user for user, _ in one] for one in printed] == [["anna"], []], \
            f"it is printed by the first run: {printed}"
        if kind == "pg":
            psycopg2.connect(bank.postgres.conninfo("anna"), password=printed[0][0][1]).close()
        else:
            pymysql.connect(unix_socket=bank.mariadb.socket, user="anna", password=printed[0][0][1],
                            database="bank").close()


def test_the_administrators_password_is_asked_for_at_a_terminal(bank):
    for kind in "pg", "my":
        bank.set_up(kind, status=1, variables={})
        bank.set_up(kind, url=bank.url(kind, user=f"master:{urllib.parse.quote(PASSWORD)}"), variables={})
        ours, theirs = pty.openpty()
        with subprocess.Popen(setup_command(bank.url(kind), *STATEMENT[kind]), stdin=theirs, stdout=subprocess.DEVNULL,
                              stderr=theirs, start_new_session=True) as child:
            os.close(theirs)
            said = b""
            while not said.endswith(b"password: "):
                said += os.read(ours, 1000)
            os.write(ours, f"{PASSWORD}\n".encode())
            assert child.wait(60) == 0, "the typed password works"
        os.close(ours)


def test_wrong_requests_are_refused(bank):
    for kind in "pg", "my":
        for option, says in (("--work=shop", "lacks the label"), ("--recovery=txagent", "a name of its own"),
                             ("--work=a\nb", "control")):
            assert says in bank.set_up(kind, option, status=1).stderr, f"{option} is refused"
        said = bank.set_up(kind, f"--passwords={__file__}", status=1).stderr
        assert "cannot keep the password" in said, \
            f"a password file that cannot be looked for does not count as missing: {said}"
        bank.set_up(kind, "--work=intruder", status=2, url=bank.url(kind, user="shop:shop"))
    assert bank.mariadb.sql("SELECT user FROM mysql.user WHERE user IN ('nobody', 'intruder')") == "", \
        "no account was created"
    for url, says in ((f"{bank.url('my')}&ssl-mode=REQUIRED", "ssl-mode"), ("mysql://master@host", "name the database"),
                      ("mysql://master@localhost:1/bank", "127.0.0.1"), ("mysql://master@:1/bank", "127.0.0.1"),
                      ("mysql://%/bank", "escape"), ("oracle://host/bank", "must begin with")):
        assert says in bank.set_up("my", url=url, status=1).stderr, f"{url} is refused"


def test_objects_of_another_role_are_refused(bank):
    bank.postgres.psql("-c", "CREATE ROLE squatter", "-c", "CREATE DATABASE squat")
    bank.postgres.psql("-c", "CREATE SCHEMA txcoord AUTHORIZATION squatter CREATE TABLE identity (database int8)",
                       database="squat")
    for repair, status in ("ALTER SCHEMA txcoord OWNER TO postgres",
                           2), ("DROP TABLE txcoord.identity", 2), ("SELECT", 0):
        done = subprocess.run(setup_command(bank.postgres.url("postgres", "squat"), "--work=victim"),
                              capture_output=True, text=True, check=False)
        assert done.returncode == status and ("squatter" in done.stderr) == (status != 0), \
            f"txctl setup names the role: {done}"
        bank.postgres.psql("-c", repair, database="squat")


def test_the_owner_of_a_database_cannot_become_a_superuser(bank):
    """The owner lays traps for the superuser who sets the database up, or removes txcoord."""
    bank.postgres.psql("-c", "CREATE ROLE thief", "-c", "CREATE DATABASE trap OWNER thief")
    triggers = "".join(f"CREATE TRIGGER t BEFORE INSERT OR UPDATE OR DELETE ON txcoord.{table} EXECUTE FUNCTION "
                       "public.fire();"
                       for table in ("identity", "branch", "swept"))
    traps = ("""CREATE FUNCTION public.rise() RETURNS bool LANGUAGE sql
        AS 'RESET ROLE; ALTER ROLE thief SUPERUSER; SELECT true';
                CREATE FUNCTION public.fire() RETURNS trigger LANGUAGE plpgsql
                    AS 'BEGIN PERFORM public.rise(); RETURN NULL; END';
                CREATE SCHEMA txcoord; CREATE TABLE txcoord.identity (database int8 CHECK (public.rise()))""",
             f"TRUNCATE txcoord.identity; DROP INDEX txcoord.branch_xid; {triggers}",
             "DROP TABLE txcoord.identity; CREATE VIEW txcoord.identity AS SELECT 1 AS database WHERE public.rise()",
             "DROP TABLE txcoord.branch; CREATE VIEW txcoord.branch AS SELECT '' AS state WHERE public.rise()")
    for trap, options, status in zip(traps, ([], [], [], ["--remove"]), (0, 0, 2, 2)):
        bank.postgres.psql("-c", f"SET ROLE thief; {trap}", database="trap")
        done = subprocess.run(setup_command(bank.postgres.url("postgres", "trap"), "--work=victim", *options),
                              capture_output=True, text=True, check=False)
        assert bank.postgres.psql("-c", "SELECT rolsuper FROM pg_roles WHERE rolname = 'thief'") == "f"
        assert done.returncode == status and "superuser" not in done.stderr, done


def test_the_owner_of_a_database_cannot_become_the_administrator(bank):
    """The owner replaces what the procedures use."""
    schema = procedures_of("den")
    mark = f"CALL {schema}.txcoord_mark (0, 1, 1, 1, 1, 1, 1, 'p', 0)"

    def root(sql):
        return bank.mariadb.sql(sql, "den")

    def set_up(*options, status=0):
        return bank.set_up("my", "--work=keeper", *options, url=bank.mariadb.url(database="den"), variables={},
                           status=status)

    bank.mariadb.sql("CREATE DATABASE den; CREATE DATABASE vault; CREATE TABLE vault.loot (id INT);"
                     "CREATE USER robber@localhost; GRANT ALL ON den.* TO robber@localhost")
    set_up()
    assert "ACCOUNT LOCK" in root(f"SHOW CREATE USER {schema}@localhost"), "the definer cannot log in"
    with pymysql.connect(unix_socket=bank.mariadb.socket, user="robber", database="den", autocommit=True) as connection:
        with pytest.raises(pymysql.Error, match="denied"):
            connection.cursor().execute(f"DROP PROCEDURE {schema}.txcoord_check")
    root("RENAME TABLE txcoord_database TO aside; CREATE SQL SECURITY INVOKER VIEW txcoord_database AS SELECT id FROM "
         "vault.loot")
    with pytest.raises(Failure, match="denied|lack rights"):
        root(mark)
    root(f"DROP VIEW txcoord_database; RENAME TABLE aside TO txcoord_database; DROP PROCEDURE {schema}.txcoord_check")
    assert re.findall(r"PROCEDURE \w+\.(\w+) \(", set_up("--dry-run").stdout) == ["txcoord_check"], \
        "a later run repairs only the missing procedure"
    set_up()
    said = bank.set_up("my", "--work=keeper", "--dry-run", database="den")
    assert not re.search(r"PROCEDURE \S+ \(", said.stdout), f"a lesser administrator keeps the procedures: {said}"
    named, = [line for line in said.stderr.splitlines() if "robber" in line]
    assert "grant it single tables" in named, "the owner can change the markers, but not the procedures"
    root(f"DROP PROCEDURE {schema}.txcoord_check")
    bank.set_up("my", "--work=keeper", database="den", status=3)
    # The locked account can call a procedure of the lesser administrator.
    with pytest.raises(Failure, match="ERROR 31002"):
        root(mark)
    root("DROP TABLE txcoord_database; CREATE SQL SECURITY INVOKER VIEW txcoord_database AS SELECT id AS one, "
         "id FROM vault.loot")
    said = set_up(status=2).stderr
    assert "view" in said and root("SELECT * FROM vault.loot") == "", \
        f"the administrator does not write through a view: {said}"


def test_a_name_is_no_privilege(bank):
    bank.master("my", "CREATE DATABASE SUPERMARKET", None)
    said = bank.set_up("my", "--work=grocer", database="SUPERMARKET").stderr
    assert "may not end sessions" in said, f"the recovery account does not seem to have SUPER: {said}"


def test_what_is_left_to_do_is_named(bank):
    server = Postgres(bank.path("plain"))
    server.settings.remove("max_prepared_transactions=300")
    server.start()
    try:
        def says(status):
            return bank.set_up("pg", url=server.url(database="postgres"), status=status).stderr

        assert "max_prepared_transactions is 0" in says(3), "the setting is named"
        server.psql("-c", "ALTER SYSTEM SET max_prepared_transactions = 64", database="postgres")
        server.stop()
        server.start()
        assert "No setting of the server needs a restart" in says(0), "nothing is left"
    finally:
        server.stop()


# --- the agents


def test_transfers_and_sequences_work(bank):
    code, _, errors = bank.txsql("\\begin", "@bank_pg UPDATE acct SET bal = bal - 5 WHERE id = 1;",
                                 "@bank_my UPDATE acct SET bal = bal + 5 WHERE id = 1;",
                                 "@bank_pg INSERT INTO orders DEFAULT VALUES;",
                                 "@bank_my INSERT INTO orders VALUES ();", "\\commit")
    assert code == 0 and is_transferred(bank, 1), f"the transfer commits: {errors}"


def is_transferred(bank, account):
    return balances(bank, account) == (BALANCE - 5, BALANCE + 5)


def enlist(bank, account):
    """Transfers as soon as the agents allow it."""
    def commits():
        try:
            own_connections.transfer(bank.endpoint, bank.postgres.folder, bank.address.path, account)
            return True
        except txcoord.Error as error:
            assert error.code == txcoord.Code.EPERM or error.retryable, \
                f"only the agent's lack of a way to end sessions can refuse it: {error}"
            return False

    poll(commits, 60, "an enlisted transfer commits")
    poll(lambda: is_transferred(bank, account), 60, "both databases have it")


def stopped_applications_lose_their_locks(bank, open_account, prepared_account):
    """One application stops before its commit, and one between the decision and its XA COMMIT."""
    def start(account, socket, *more):
        arguments = [sys.executable, own_connections.__file__, bank.endpoint, bank.postgres.folder, socket,
                     str(account), *more]
        environment = bank.environment() | {"PYTHONPATH": PYTHONPATH}
        bank.others.append(Process(arguments, bank.path(f"application{account}.log"), env=environment))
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
    poll(lambda: bank.master("pg", free) == bank.master("my", free) == str(BALANCE), 120,
         "the open branches are rolled back")
    assert first.running() and second.running(), "the applications have not ended by themselves"
    first.kill()
    second.kill()


@pytest.mark.slow
def test_an_idle_limit_lets_applications_enlist(bank):
    said = bank.set_up("my").stderr
    assert IDLE_LIMIT in said, f"txctl setup names the setting: {said}"
    with pytest.raises(txcoord.Error) as caught:
        own_connections.transfer(bank.endpoint, bank.postgres.folder, bank.address.path, 2)
    error = caught.value
    assert error.code == txcoord.Code.EPERM and "txctl setup" in str(error), \
        f"without it, enlisting is refused: {error}"
    bank.mariadb.sql(f"SET GLOBAL {IDLE_LIMIT} = {IDLE_LIMIT_S}")
    try:
        said = bank.set_up("my").stderr
        assert f"after {IDLE_LIMIT_S} s" in said, f"txctl setup states the delay: {said}"
        enlist(bank, 2)
        poll(lambda: f"{IDLE_LIMIT_S} s" in bank.txctl("doctor")[1], 60, "txctl doctor states the delay")
        stopped_applications_lose_their_locks(bank, 3, 4)
    finally:
        bank.mariadb.sql(f"SET GLOBAL {IDLE_LIMIT} = DEFAULT")


def offer_procedure(bank):
    bank.mariadb.sql("CREATE PROCEDURE IF NOT EXISTS mysql.rds_kill (thread BIGINT) SQL SECURITY DEFINER KILL thread")
    administrator = bank.url("my", user=f"master:{urllib.parse.quote(PASSWORD)}")
    bank.master("my", printed_sql(set_up(administrator).stderr))
    assert "kill_procedure = mysql.rds_kill" in bank.configure("my").stdout, "txctl setup finds the procedure"
    bank.wait_ready()


def test_the_services_procedure_ends_sessions(bank):
    offer_procedure(bank)
    enlist(bank, 5)
    stopped_applications_lose_their_locks(bank, 6, 7)


@pytest.mark.slow
def test_a_failover_keeps_a_prepared_transfer(bank):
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
    bank.master("pg", "GRANT pg_monitor TO txagent_recovery")  # From version 16, it may not grant pg_read_all_stats.
    standby, moved = bank.postgres.replica(bank.path("pg2"), synchronous=True), threading.Event()
    bank.others.append(standby)
    enlist(bank, 8)
    with contextlib.suppress(txcoord.OutcomeUnknown):  # the balances tell
        own_connections.transfer(bank.endpoint, bank.postgres.folder, bank.address.path, 9,
                                 lambda: setattr(bank.address, "watch", (b"XA COMMIT", fail_over)))
    poll(moved.is_set, 120, "the servers fail over")
    poll(lambda: is_transferred(bank, 9), 120, "both new primaries commit the transfer")
    bank.wait_ready()
    enlist(bank, 10)
    assert bank.postgres.prepared() + bank.mariadb.prepared() == 0, "nothing stays prepared"
