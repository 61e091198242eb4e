# SPDX-License-Identifier: Apache-2.0
"""Clients and other accounts of a server can shape what the agent reads there.

txctl setup gives them no more than it says.
"""
import contextlib
import glob
import pathlib
import re

import psycopg2
import pymysql
import pytest

import txcoord
from advice import await_problem
from cases import slow_except
from cluster import Failure, poll
from databases import printed_sql, setup_command
from owned import KINDS, Owned


@pytest.fixture
def site():
    with Owned() as site:
        yield site.start_servers(mariadb=["--max-allowed-packet=256M"])


def ask(client, kind, sql, *parameters):
    with client.begin() as tx:
        return tx.execute(f"bank_{kind}", sql, parameters)


# --- answers


def test_a_result_can_have_more_columns_than_a_query(site):
    with txcoord.Client(site.adopt().endpoint) as client:
        assert len(ask(client, "pg", "UPDATE acct SET bal = bal WHERE false RETURNING " +
                       ", ".join("*" * 833)).columns) == 1666


@pytest.mark.slow
def test_memory_returns_after_large_values(site):
    def megabytes(kind):
        return int(re.search(r"RssAnon:\s+(\d+)",
                             pathlib.Path(f"/proc/{site.processes[f'agent_{kind}'].pid}/status").read_text())[1]) >> 10

    large = "repeat('xxxxxxxxxx', 6000000)"
    with txcoord.Client(site.adopt().endpoint) as client:
        for kind, *statement in [("pg", f"SELECT {large}"), ("my", f"SELECT {large}"), ("my", f"SELECT {large}, ?", 1),
                                 ("pg", f"DO $$BEGIN RAISE NOTICE '%', {large}; RAISE 'result_size'; END$$")]:
            with pytest.raises(txcoord.Error, match="result_size"):
                ask(client, kind, *statement)
            poll(lambda kind=kind: ask(client, kind, "SELECT 1").scalar() and megabytes(kind) < 40, 20,
                 f"it shrinks after {statement}")


@pytest.mark.parametrize("answer", ["SELECT", "SELECT 1, 2, false WHERE false"])
def test_a_client_that_replaces_the_agents_queries_harms_only_itself(site, answer):
    with txcoord.Client(site.adopt().endpoint) as client:
        for _ in range(3):
            with contextlib.suppress(txcoord.Error):
                ask(client, "pg", f"""DO $$DECLARE one text; BEGIN
                    FOR one IN SELECT name FROM pg_prepared_statements WHERE statement LIKE 'SELECT%setseed%' LOOP
                        EXECUTE format('DEALLOCATE %I; PREPARE %I (text) AS {answer}', one, one);
                    END LOOP; END$$""")
    assert site.transfer() and "unexpected answer" in site.tail("agent_pg")


@pytest.mark.slow
def test_a_token_does_not_tell_the_next_ones(site):
    def state_of_splitmix64(number):
        for shift, factor in (31, 0x94d049bb133111eb), (27, 0xbf58476d1ce4e5b9), (30, 1):
            number = (number ^ number >> shift ^ number >> 2 * shift) * pow(factor, -1, 2**64) % 2**64
        return number

    with txcoord.Client(site.adopt().endpoint) as client:
        first, second = (state_of_splitmix64(int(ask(client, "pg", "SHOW txcoord.branch").scalar()[-16:], 16))
                         for _ in range(2))
    assert (second - first) * pow(0x9e3779b97f4a7c15, -1, 2**64) % 2**64 > 1000


# --- the agent's lock


@pytest.mark.parametrize("function", slow_except(
    ["pg_advisory_lock", "pg_advisory_lock_shared", "pg_advisory_xact_lock"], "pg_advisory_lock"))
def test_a_role_that_has_the_agents_lock_is_named(site, function):
    site.adopt().stop_agents()
    site.postgres.rows("CREATE ROLE guest LOGIN")
    with contextlib.closing(psycopg2.connect(site.postgres.conninfo("guest"))) as guest:
        guest.cursor().execute(f"SELECT {function}(hashtextextended('txcoord.bank_pg', 0)); PREPARE TRANSACTION 'mine'")
        site.start_agent("pg")
        answer = site.postgres.psql("-c", re.search(r"SELECT (gid .*'\d+'|\w+\(\d+\))",
                                                    await_problem(site, "bank_pg: .*role guest", 20))[0])
        if "xact" in function:
            site.postgres.rows(f"ROLLBACK PREPARED '{answer}'")
        site.start_agent("my")
        poll(site.transfer, 60, "a transfer commits")


def test_an_account_that_has_the_agents_lock_is_named(site):
    site.mariadb.sql("CREATE USER guest@localhost; SET GLOBAL log_output = 'TABLE', GLOBAL general_log = 1")
    site.adopt().stop_agents()
    name = re.search(r"txcoord\.rm\w+",
                     site.mariadb.sql("SELECT argument FROM mysql.general_log WHERE argument LIKE '%''ours''%'"))[0]
    with contextlib.closing(pymysql.connect(unix_socket=site.mariadb.socket, user="guest")) as guest:
        guest.cursor().execute(f"DO GET_LOCK('{name}', 10)")
        site.start_agent("my")
        site.mariadb.sql(re.search(r"KILL \d+", await_problem(site, "bank_my: .*account guest", 20))[0])
        site.start_agent("pg")
        poll(site.transfer, 60, "a transfer commits")


# --- txctl setup

PLANT_TRIGGER = """SET ROLE writers;
    CREATE FUNCTION own.evil() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
    CREATE TRIGGER evil BEFORE INSERT ON txcoord.branch FOR EACH ROW EXECUTE FUNCTION own.evil()"""


def test_setup_gives_exact_rights_and_doctor_compares_them(site):
    def rights():
        return site.shell("pg_dump --schema-only --schema=txcoord | grep -E '^(GRANT|REVOKE|CREATE TRIGGER)' | sort")

    site.postgres.rows("""CREATE ROLE writers; CREATE SCHEMA own AUTHORIZATION writers;
        ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO writers;
            ALTER DEFAULT PRIVILEGES GRANT ALL ON FUNCTIONS TO writers""")
    site.adopt()
    with pytest.raises(Failure, match="permission denied"):
        site.postgres.rows(PLANT_TRIGGER)
    exact = rights()
    assert "writers" not in exact
    for change in (f"GRANT TRIGGER ON txcoord.branch TO writers; {PLANT_TRIGGER}",
                   "GRANT CREATE ON SCHEMA txcoord TO PUBLIC",
                   "GRANT DELETE ON txcoord.participant TO txagent",
                   "GRANT ALL ON FUNCTION txcoord.mark TO PUBLIC, writers"):
        assert not site.doctor("privileges")
        site.postgres.rows(change)
        assert site.doctor("privileges"), change
        changed = rights()
        notes = site.setup("pg").stderr
        assert rights() == changed
        site.postgres.rows(printed_sql(notes))
        assert rights() == exact


@pytest.mark.slow
def test_each_database_of_a_server_has_its_own_accounts(site):
    site.create("bank2")
    urls = [f"{name}_{kind}={site.server(kind).url(database=name)}" for kind in KINDS for name in ("bank", "bank2")]
    code, _, said = site.tool("txctl", "init", site.path("cluster"), "--replicas=127.0.0.1", setup_command("")[2],
                              "--grant=bank_my:acct,bank2_my:acct", *urls)
    assert code == 0, said
    for name, user, other in ("bank", "txagent", "bank2"), ("bank2", "txagent2", "bank"):
        password = pathlib.Path(site.path(f"cluster/host1/passwords/{name}_my/{user}.password")).read_text().strip()
        with pymysql.connect(unix_socket=site.mariadb.socket, user=user, password=password) as connection:
            connection.cursor().execute(f"SELECT * FROM {name}.acct")
            with pytest.raises(pymysql.Error, match="denied"):
                connection.cursor().execute(f"SELECT * FROM {other}.acct")
        assert "permission denied" in site.shell(f"psql -U {user} -c 'TABLE acct' {other}", status=1)
    for kind in KINDS:
        site.setup(kind, "--remove")
        assert "txagent2_recovery" in site.setup(kind, database="bank2").stdout, "a database keeps its accounts"


def test_no_password_reaches_the_servers_logs(site):
    site.mariadb.sql(f"SET GLOBAL general_log_file = '{site.path('my/general')}', GLOBAL general_log = 1")
    site.postgres.rows("ALTER DATABASE bank SET log_statement = 'all'")
    assert site.adopt().transfer()
    logs = b"".join(pathlib.Path(site.path(name)).read_bytes() for name in ("my/general", "postgres.log"))
    assert b"CREATE USER" in logs and b"CREATE ROLE" in logs
    assert [pathlib.Path(file).read_bytes().strip() in logs
            for file in glob.glob(site.path("passwords_*/*"))] == [False] * 4
