# SPDX-License-Identifier: Apache-2.0
"""txctl setup gives few rights, and touches only its own accounts.  The administrator grants the rest."""
import contextlib
import re
import subprocess

import psycopg
import pymysql
import pytest

import txcoord
from cluster import Failure, balances, poll
from databases import MYSQLD, printed_sql, setup_command
from owned import KINDS, MY_SHELL, PROCEDURES, Owned


@pytest.fixture(scope="module")
def site():
    """The agents have no work accounts.  The account "owner" owns the tables, and enlists."""
    with Owned() as site:
        site.start_servers().postgres.rows("ALTER DATABASE bank OWNER TO postgres")
        for kind, owner in ("pg", "owner"), ("my", "owner@localhost"):
            done = site.setup(kind, f"--rm=bank_{kind}", f"--passwords={site.path(kind + '_passwords')}")
            site.sections[kind] = done.stdout
            site.server(kind).rows(printed_sql(done.stderr, application=owner))
        site.start_daemons()
        yield site


@pytest.fixture(scope="module")
def client(site):
    with txcoord.Client(site.endpoint) as client:
        yield client


def connect(site, role):
    return contextlib.closing(psycopg.connect(site.postgres.conninfo(role), autocommit=True))


def transfer(site, client, pg, *statements):
    before = balances(site, 1)
    with pymysql.connect(unix_socket=site.mariadb.socket, user="owner", database="bank") as my, client.begin() as tx:
        for rm, connection, amount in ("bank_pg", pg, -1), ("bank_my", my, 1):
            tx.enlist(rm, connection)
            connection.cursor().execute(f"UPDATE acct SET bal = bal + {amount} WHERE id = 1")
        for sql in statements:
            pg.execute(sql)
    assert balances(site, 1) == (before[0] - 1, before[1] + 1)


def ask(site, sql, database="bank"):
    return site.postgres.psql("-c", sql, database=database)


# --- few rights


def test_the_agent_has_no_right_on_the_tables(site):
    for sql in "TABLE acct", "DROP TABLE ledger", "SET ROLE owner":
        with connect(site, "txagent_recovery") as agent, pytest.raises(psycopg.errors.InsufficientPrivilege):
            agent.execute(f"BEGIN; {sql}; ROLLBACK")


def test_an_agent_needs_no_work_account(site, client):
    for kind in KINDS * 5:
        with pytest.raises(txcoord.Error, match="with --work NAME") as caught, client.begin() as tx:
            tx.execute(f"bank_{kind}", "SELECT 1")
        assert not caught.value.retryable
    with connect(site, "owner") as pg:
        transfer(site, client, pg)
    site.await_health()


def init(site, url):
    code, _, said = site.tool("txctl", "init", site.path(f"cluster_{url[:5]}"), "--replicas=127.0.0.1", "--work=trial",
                              "--grant=trial:1", setup_command("")[2], f"trial={url}")
    assert code == 0, said
    return said


def test_a_partition_does_not_get_around_row_security(site):
    ask(site, "CREATE DATABASE tenants")
    ask(site, """CREATE TABLE notes (tenant int) PARTITION BY LIST (tenant);
        CREATE TABLE others PARTITION OF notes DEFAULT; ALTER TABLE notes ENABLE ROW LEVEL SECURITY""", "tenants")
    said = init(site, site.postgres.url(database="tenants"))
    with pytest.raises(Failure, match="permission denied for table others"):
        ask(site, "SET ROLE trial; TABLE notes; TABLE others", "tenants")
    assert 'ON "public"."notes" TO "trial"' in said


def test_an_underscore_is_no_wildcard(site):
    site.mariadb.sql("CREATE DATABASE shop_1; CREATE DATABASE shop21")
    init(site, site.mariadb.url(database="shop_1"))
    site.mariadb.sql("ALTER USER trial@localhost IDENTIFIED BY ''")
    assert re.findall(r"shop.1", site.shell(f"{MY_SHELL} -u trial -e 'SHOW DATABASES'")) == ["shop_1"]


def test_a_new_database_does_not_get_the_roles_of_a_renamed_one(site):
    sections = []
    for sql in "SELECT", "ALTER DATABASE depot RENAME TO old_depot":
        site.postgres.psql("-c", sql, "-c", "CREATE DATABASE depot")
        sections.append(site.setup("pg", database="depot").stdout)
    assert sections[0] != sections[1] == site.setup("pg", database="depot").stdout


# --- the administrator's decisions


def test_a_revoked_table_stays_revoked(site):
    site.create("bank2")
    site.section("my", "bank2")
    site.mariadb.sql("REVOKE DELETE ON bank2.ledger FROM txagent2@localhost")
    before = site.mariadb.sql("SHOW GRANTS FOR txagent2@localhost")
    site.setup("my", database="bank2")
    assert site.mariadb.sql("SHOW GRANTS FOR txagent2@localhost") == before


@pytest.mark.parametrize("kind, revoke", [("pg", "REVOKE pg_signal_backend, shared FROM shared_recovery"),
                                          ("my", "REVOKE PROCESS ON *.* FROM shared_recovery@localhost")])
def test_a_second_database_gives_no_revoked_right_back(site, kind, revoke):
    for database in "one", "two":
        site.server(kind).rows(f"CREATE DATABASE {database}")
    site.setup(kind, "--work=shared", database="one")
    site.server(kind).rows(revoke)
    assert revoke.split()[1].strip(",") in site.setup(kind, "--work=shared", database="two", status=3).stderr


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("option", ["--account", "--work", "--recovery", "--group"])
def test_an_account_of_somebody_else_is_refused(site, kind, option):
    assert "lacks the label" in site.setup(kind, f"{option}=owner", status=1).stderr


def test_a_setting_does_not_make_a_role_one_of_the_agent(site):
    ask(site, """CREATE ROLE mimic LOGIN IN ROLE owner; GRANT INSERT ON txcoord.branch TO mimic;
        SET ROLE mimic; ALTER ROLE mimic SET idle_in_transaction_session_timeout = 0""")
    finding = site.doctor("privileges")
    assert "mimic" in str(finding)
    ask(site, finding["remedy"])
    assert not site.doctor("privileges")


# --- the group


def test_a_short_lived_login_enlists_and_loses_its_locks(site, client):
    ask(site, "CREATE ROLE leased LOGIN IN ROLE owner")
    with connect(site, "leased") as pg:
        pg.execute("SET idle_in_transaction_session_timeout = '1h'")
        transfer(site, client, pg)
        with pytest.raises(txcoord.RolledBack), client.begin(timeout=5) as tx:
            tx.enlist("bank_pg", pg)
            pg.execute("UPDATE acct SET bal = 0 WHERE id = 2")
            ask(site, "DROP ROLE leased")
            poll(lambda: ask(site, "SELECT id FROM acct WHERE id = 2 FOR UPDATE SKIP LOCKED"), 60,
                 "the agent ends the session")


def test_the_agent_does_not_inherit_the_applications_way_to_log_in(site):
    """Amazon RDS demands a token from all members of rds_iam, also from indirect ones."""
    ask(site, "CREATE ROLE rds_iam ROLE owner")
    assert ask(site, "SELECT pg_has_role('txagent_recovery', 'rds_iam', 'MEMBER')") == "f"


@pytest.mark.parametrize("before, inside, after", [
    ("RESET ROLE", "SELECT", "owner"), ("SET ROLE tenant", "SELECT", "tenant"),
    ("RESET ROLE", "SET LOCAL ROLE tenant", "owner"), ("RESET ROLE", "SET ROLE tenant", "tenant"),
    ("SET ROLE tenant", "RESET ROLE", "owner")])
@pytest.mark.parametrize("kind", ["NOSUPERUSER", "SUPERUSER"])  # A superuser can end the branch under its own role.
def test_a_connection_has_the_role_that_a_plain_commit_leaves(site, client, before, inside, after, kind):
    ask(site, f"CREATE ROLE tenant {kind} ROLE owner; GRANT ALL ON acct TO tenant")
    try:
        with connect(site, "owner") as pg:
            for _ in range(2):
                pg.execute(before)
                transfer(site, client, pg, inside)
                assert pg.execute("SELECT current_user").fetchone() == (after,)
    finally:
        ask(site, "DROP OWNED BY tenant; DROP ROLE tenant")


def test_deferred_triggers_and_holdable_cursors_run_as_the_application(site, client):
    ask(site, """CREATE TABLE watched (id int); GRANT ALL ON watched TO owner;
        CREATE FUNCTION total() RETURNS numeric LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT sum(bal) FROM acct); END';
        CREATE FUNCTION look() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM total(); RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER late AFTER INSERT ON watched INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION look()""")
    with connect(site, "owner") as pg:
        transfer(site, client, pg, "INSERT INTO watched VALUES (1)")
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
            pg.execute("INSERT INTO watched VALUES (2); DECLARE held CURSOR WITH HOLD FOR SELECT total()")
        assert pg.execute("FETCH held").fetchone()[0] > 0


def test_other_groups_and_keys_cannot_take_the_role_of_a_branch(site, client):
    notes = site.setup("pg", "--group=rivals", "--account=keyed").stderr
    ask(site, "CREATE ROLE rival LOGIN; GRANT ALL ON acct TO rival;" + printed_sql(notes, application="rival"))
    with connect(site, "rival") as pg:
        transfer(site, client, pg)
    for role, group in ("rival", "txcoord_bank"), ("owner", "rivals"), ("keyed", "txcoord_bank"), ("keyed", "rivals"):
        with connect(site, role) as pg, pytest.raises(psycopg.errors.InsufficientPrivilege):
            pg.execute(f"SET ROLE {group}")


def revoke_membership(site, option, membership):
    """From PostgreSQL 16, this revokes only one option, which a plain GRANT does not give back."""
    has_options = int(ask(site, "SHOW server_version_num")) >= 160000
    ask(site, f"REVOKE {f'{option} OPTION FOR ' if option and has_options else ''}{membership}")


@pytest.mark.parametrize("option", ["SET", "INHERIT"])
def test_the_setup_prints_the_grant_that_repairs_a_membership(site, option):
    revoke_membership(site, option, "txcoord_bank FROM txagent_recovery")
    ask(site, re.search(r"To give it back, run:\s+(.*)", site.setup("pg", status=3).stderr)[1])
    site.setup("pg")


def test_the_remedy_revokes_a_membership_that_another_role_has_granted(site):
    ask(site, """CREATE ROLE deputy; GRANT owner TO deputy WITH ADMIN OPTION;
        SET ROLE deputy; GRANT owner TO txagent_recovery""")
    ask(site, site.doctor("privileges")["remedy"])
    assert not site.doctor("privileges")


@pytest.mark.parametrize("option, membership", [(None, "txcoord_bank FROM owner"), ("SET", "txcoord_bank FROM owner"),
                                                ("INHERIT", "pg_signal_backend FROM txagent_recovery")])
def test_a_refusal_has_the_grant_that_is_missing(site, client, option, membership):
    revoke_membership(site, option, membership)
    with connect(site, "owner") as pg:
        with pytest.raises(txcoord.Error) as caught:
            transfer(site, client, pg)
        ask(site, re.search(r'GRANT .*"( WITH \w+ TRUE)?', caught.value.text)[0])
        transfer(site, client, pg)


# --- the printed script


def test_a_script_stops_where_it_would_do_harm(site):
    def run(arguments, shell, status):
        return site.shell(f"txctl setup --script roles {arguments} >script.sql; {shell} <script.sql", status=status)

    assert "another database" in run("--recovery=stray postgres:///other", "psql -v ON_ERROR_STOP=1", 3)
    assert "name owner is taken" in run("--recovery=owner postgres:///bank", "psql -v ON_ERROR_STOP=1", 3)
    if MYSQLD:
        assert "x'{secret}'" in run("--recovery=stray mysql:///bank", MY_SHELL, 1)
    else:
        assert "the name is taken" in run("--recovery=owner@% --group=stray mariadb:///bank", MY_SHELL, 1)


def test_the_schema_leaves_the_session_as_it_was(site):
    site.shell("createdb other_name; txctl setup --script schema postgres:///bank >schema.sql", "owner")
    state = "-c \"SELECT current_user, current_setting('search_path')\""
    said = site.shell(f"""psql -qAt -v ON_ERROR_STOP=1 -d other_name -1 -c 'SET LOCAL search_path = shop, public' \
        -c 'SET LOCAL ROLE owner' -f ../owner/schema.sql {state} -c 'CREATE TABLE orders ()'""")
    assert said.strip() == "owner|shop, public"


def test_the_scripts_need_no_password_and_can_be_repeated_after_a_drop():
    def script(name, url):
        return subprocess.run(setup_command(url, "--script", name, "--work=txagent"), capture_output=True, text=True,
                              check=True).stdout

    def run_scripts():
        site.shell(PROCEDURES["scripts-pg"] + PROCEDURES[f"scripts-{MY_SHELL}"])

    for scheme in "postgres", MY_SHELL:
        assert script("roles", f"{scheme}:///bank") == script("roles", f"{scheme}:///bank"), "it has no secret"
        assert script("schema", f"{scheme}:///bank") == script("schema", f"{scheme}:///other")

    with Owned() as site:
        site.start_servers()
        run_scripts()
        site.mariadb.sql("ALTER USER txagent@localhost, txagent_recovery@localhost ACCOUNT UNLOCK")
        site.shell(f"dropdb bank; {MY_SHELL} -e 'DROP DATABASE bank'")
        site.create("bank")
        run_scripts()
        run_scripts()
        for kind in KINDS:
            site.server(kind).grant_tables()
        site.start_daemons()
        assert site.transfer()
        assert not site.doctor("user_variables")

        if MYSQLD:  # The script also takes away the right that version 0.5 has granted.
            site.mariadb.sql("GRANT SELECT ON performance_schema.user_variables_by_thread TO txagent@localhost")
            assert "all sessions" in site.doctor("user_variables")["text"]
            run_scripts()
            assert not site.doctor("user_variables") and site.transfer()
