# SPDX-License-Identifier: Apache-2.0
"""Random changes of an administrator, each followed by a run of txctl setup.

A run may add accounts and give them rights.  It must leave all facts about the other accounts as they are.
"""
import contextlib
import random
import re

import psycopg2
import pymysql
import pytest

from databases import procedures_of
from owned import KINDS, MY_DUMP, MY_SHELL, Owned

NAMES = ["app", "clerk", "auditor", "txagent", "txagent_recovery", "txagent2_recovery", "txcoord_bank", "keyed", "crew"]
OPTIONS = [[]] * 6 + [["--work=txagent"], ["--account=keyed"], ["--group=crew"], ["--work=app"], ["--account=clerk"],
                      ["--recovery=auditor"]]
PRIVILEGES = ["SELECT", "INSERT", "UPDATE", "DELETE"]
RUNS_PER_RESTORE = 20


class Postgres:
    KIND = "pg"
    TABLES = ["acct", "ledger", "txcoord.branch", "txcoord.swept", "txcoord.secret", "txcoord.identity"]
    CHANGES = ["GRANT {privilege} ON {table} TO {a}", "REVOKE {privilege} ON {table} FROM {a}",
               "REVOKE SELECT ON {table} FROM PUBLIC", "REVOKE EXECUTE ON FUNCTION txcoord.mark FROM {a}",
               "GRANT EXECUTE ON FUNCTION txcoord.mark TO {a}", "REVOKE CONNECT ON DATABASE bank FROM {a}",
               "GRANT {b} TO {a}", "REVOKE {b} FROM {a}", "REVOKE pg_signal_backend FROM {a}", "ALTER ROLE {a} NOLOGIN",
               "ALTER ROLE {a} RESET ALL", "ALTER ROLE {a} SET idle_in_transaction_session_timeout = 0",
               "ALTER ROLE {a} RENAME TO {b}", "DROP OWNED BY {a}; DROP ROLE {a}", "CREATE ROLE {a} LOGIN"]
    RESTORE = "pg_dump -Fc >bank.dump; dropdb --force bank; pg_restore --create --dbname=postgres bank.dump"
    FACTS = """SELECT rolname, 'role', concat(r, shobj_description(oid, 'pg_authid')) FROM pg_authid r;
        SELECT setrole::regrole::text, 'settings', setconfig::text FROM pg_db_role_setting;
        SELECT member::regrole::text, 'member', roleid::regrole::text FROM pg_auth_members;
        SELECT grantee::regrole::text, privilege_type, name FROM (
            SELECT oid::regclass::text, coalesce(relacl, acldefault('r', relowner)) FROM pg_class WHERE oid > 16383
            UNION ALL SELECT oid::regproc::text, coalesce(proacl, acldefault('f', proowner))
                      FROM pg_proc WHERE oid > 16383
            UNION ALL SELECT datname, coalesce(datacl, acldefault('d', datdba)) FROM pg_database
            UNION ALL SELECT nspname, nspacl FROM pg_namespace
            UNION ALL SELECT 'future', defaclacl FROM pg_default_acl) objects (name, acl), aclexplode(acl);
        SELECT rolname, 'power', '' FROM pg_roles WHERE rolsuper OR rolcreaterole OR rolreplication OR rolbypassrls"""
    ALLOWED = r"role .*|settings .*|member pg_(signal_backend|read_all_stats)|CONNECT bank|[A-Z]+ txcoord\.\w+"

    @staticmethod
    def connect(site):
        connection = psycopg2.connect(site.postgres.conninfo())
        connection.autocommit = True
        return connection


class MariaDb:
    KIND = "my"
    OWN = procedures_of("bank")
    TABLES = ["acct", "ledger", "txcoord_branch", "txcoord_swept", "txcoord_database", "bank.*"]
    CHANGES = ["GRANT {privilege} ON {table} TO {a}@localhost", "REVOKE {privilege} ON {table} FROM {a}@localhost",
               f"REVOKE EXECUTE ON PROCEDURE {OWN}.txcoord_mark FROM {{a}}@localhost",
               f"REVOKE EXECUTE ON PROCEDURE {OWN}.txcoord_verify FROM {{a}}", "GRANT ALL ON bank.* TO {a}@localhost",
               "REVOKE PROCESS ON *.* FROM {a}@localhost", "REVOKE ALL PRIVILEGES, GRANT OPTION FROM {a}@localhost",
               "GRANT {b} TO {a}@localhost", "REVOKE {b} FROM {a}@localhost", "ALTER USER {a}@localhost ACCOUNT LOCK",
               "RENAME USER {a}@localhost TO {b}@localhost", "DROP USER {a}@localhost", "DROP ROLE {a}",
               "CREATE USER {a}@localhost"]
    RESTORE = f"{MY_DUMP} --databases --add-drop-database bank >bank.sql; {MY_SHELL} <bank.sql"
    FACTS = """SELECT User, 'role', CONCAT(Host, authentication_string) FROM mysql.user;
        SELECT User, 'settings', /*M! Priv FROM mysql.global_priv */ /*!80000 account_locked FROM mysql.user */;
        SELECT /*M! User, 'member', Role FROM mysql.roles_mapping */
               /*!80000 TO_USER, 'member', FROM_USER FROM mysql.role_edges */;
        SELECT User, Table_priv, CONCAT(Db, '.', Table_name) FROM mysql.tables_priv;
        SELECT User, Proc_priv, CONCAT(Db, '.', Routine_name) FROM mysql.procs_priv;
        SELECT REGEXP_SUBSTR(GRANTEE, '[a-z0-9_.]+'), PRIVILEGE_TYPE, '*' FROM information_schema.USER_PRIVILEGES;
        SELECT REGEXP_SUBSTR(GRANTEE, '[a-z0-9_.]+'), PRIVILEGE_TYPE, TABLE_SCHEMA
        FROM information_schema.SCHEMA_PRIVILEGES"""
    ALLOWED = (rf"role .*|settings .*|\S* (bank\.txcoord_|{OWN}\.)\w+|(SELECT|Select) performance_schema.*"
               r"|CREATE TEMPORARY TABLES bank|(USAGE|PROCESS|CONNECTION.ADMIN|XA_RECOVER_ADMIN) \*")

    @staticmethod
    def connect(site):
        return pymysql.connect(unix_socket=site.mariadb.socket, user="root", database="bank", autocommit=True)


def read_facts(server, cursor):
    """Returns a set of (account, privilege or kind of fact, object)."""
    facts = set()
    for sql in server.FACTS.split(";"):
        cursor.execute(sql)
        facts |= set(cursor.fetchall())
    return facts


def check(server, before, after):
    assert not before - after, "the run has taken something away"
    new = {account for account, kind, _ in after - before if kind == "role"}
    ours = {account for account, kind, text in after if kind == "role" and "txctl setup --" in text}
    for account, kind, name in after - before:
        # The recovery role can take the agent's other roles, and in MariaDB the creator of a role administers it.
        if kind == "member" and new & {account, name} and ({account, name} <= ours or account == "root"):
            continue
        assert account in new, f"an existing account has got more: {account} {kind} {name}"
        assert re.fullmatch(server.ALLOWED, f"{kind} {name}", re.DOTALL), f"{account} has too much: {kind} {name}"


def change(server, cursor, dice):
    """Most random statements name something that does not exist, so this tries until one succeeds."""
    for _ in range(1000):
        sql = dice.choice(server.CHANGES).format(privilege=dice.choice(PRIVILEGES), table=dice.choice(server.TABLES),
                                                 a=dice.choice(NAMES), b=dice.choice(NAMES))
        with contextlib.suppress(psycopg2.Error, pymysql.Error):
            cursor.execute(sql)
            return sql
    raise AssertionError("no change succeeds")


@pytest.fixture(scope="module")
def site():
    with Owned() as site:
        site.start_servers()
        for kind in KINDS:
            site.section(kind)
        yield site


@pytest.mark.parametrize("server", [Postgres, MariaDb])
@pytest.mark.hunt(minutes=3, rounds=1000)
def test_no_run_undoes_a_change_or_touches_another_account(site, server, rounds, seed):
    runs, dice, statuses = rounds or 20, random.Random(seed), []
    for _ in range(runs // RUNS_PER_RESTORE):
        site.shell(server.RESTORE)
        with contextlib.closing(server.connect(site)) as connection, connection.cursor() as cursor:
            for _ in range(RUNS_PER_RESTORE):
                options = dice.choice(OPTIONS)
                print(change(server, cursor, dice), options)
                before = read_facts(server, cursor)
                done = site.setup(server.KIND, *options, status=None)
                assert done.returncode in (0, 3) or re.search("lacks the label|another purpose", done.stderr), done
                statuses.append(done.returncode)
                check(server, before, read_facts(server, cursor))
    assert statuses.count(1) < runs / 2, "too many runs were refused"


@pytest.mark.parametrize("server, sqls, why", [
    (Postgres, ["GRANT TRUNCATE ON acct TO PUBLIC"], "has got more"),
    (Postgres, ["CREATE ROLE greedy SUPERUSER"], "too much"),
    (MariaDb, ["CREATE USER greedy", "GRANT SELECT ON acct TO greedy"], "too much"),
    (MariaDb, ["ALTER USER owner@localhost ACCOUNT LOCK"], "taken something")])
def test_the_check_can_fail(site, server, sqls, why):
    with contextlib.closing(server.connect(site)) as connection, connection.cursor() as cursor:
        before = read_facts(server, cursor)
        for sql in sqls:
            cursor.execute(sql)
        with pytest.raises(AssertionError, match=why):
            check(server, before, read_facts(server, cursor))
