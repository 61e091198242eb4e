# SPDX-License-Identifier: Apache-2.0
"""Each part of a database's URL reaches the agent, or the setup refuses it by name before it changes anything."""
import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

import psycopg
import pytest
import txcoord

from databases import setup_command
from dev import ENCODED_PASSWORD, PASSWORD, Dev, Servers, two_servers

BUILD = os.environ["TXC_BUILD"]
SLOW = pytest.mark.slow
SCHEMAS = ("public", "app", '"My App"', "alice")


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    with two_servers() as servers:
        servers.pg("CREATE ROLE alice LOGIN SUPERUSER; CREATE ROLE bob LOGIN SUPERUSER;"
                   "ALTER ROLE bob SET search_path = app, public")
        for role in "alice", "bob":
            servers.pg(f"ALTER ROLE {role} PASSWORD '{PASSWORD}'")
        yield servers


class Shop:
    """A new database of PostgreSQL, which has a table t in each schema."""

    def __init__(self, servers: Servers, name: str) -> None:
        self.servers, self.name = servers, name
        servers.pg(f"CREATE DATABASE {name}")
        self.sql(";".join(f"CREATE SCHEMA IF NOT EXISTS {one}; CREATE TABLE {one}.t (n int)" for one in SCHEMAS))

    def sql(self, sql: str) -> str:
        return self.servers.pg(sql, self.name).strip()

    def url(self, query: str = "", user: str = "postgres", scheme: str = "postgresql") -> str:
        return f"{scheme}://{user}@127.0.0.1:{self.servers.pg_port}/{self.name}{query and '?'}{query}"

    def rows(self) -> dict[str, int]:
        return {one: n for one in SCHEMAS if (n := int(self.sql(f"SELECT count(*) FROM {one}.t")))}

    def granted(self) -> set[str]:
        return set(self.sql("SELECT DISTINCT table_schema FROM information_schema.table_privileges "
                            f"WHERE table_name = 't' AND grantee = '{self.name}'").splitlines())


@pytest.fixture
def shop(servers: Servers) -> Shop:
    return Shop(servers, f"shop{servers.pg('SELECT count(*) FROM pg_database').strip()}")


def environment(**variables: str) -> dict[str, str]:
    own = {name: value for name, value in os.environ.items() if not name.startswith(("PG", "MYSQL"))}
    return own | {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD} | variables


def txctl(*arguments: str, **variables: str) -> subprocess.CompletedProcess:
    program, _, plugins, _ = setup_command("")
    return subprocess.run([program, *arguments, plugins], env=environment(**variables), stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, check=False, timeout=120)


def conninfo(section: str) -> dict:
    return psycopg.conninfo.conninfo_to_dict(re.search(r"""conninfo = (["']?)(.*)\1$""", section, re.MULTILINE)[2])


def options(text: str) -> str:
    return "options=" + quote(text, safe="")


@contextlib.contextmanager
def dev(directory: Path, *arguments: str, **variables: str) -> Iterator[txcoord.Client]:
    command = [f"{BUILD}/src/txcoord/txcoord", "dev", "--yes", *arguments]
    with Dev(command, directory, environment(**variables)) as running:
        with txcoord.Client(running.ready().endpoint) as client:
            yield client


def run(client: txcoord.Client, *statements: str) -> list:
    with client.begin() as tx:
        return [tx.execute("db", sql) for sql in statements]


def setting(client: txcoord.Client, name: str) -> str:
    return run(client, f"SELECT current_setting('{name}')")[0].rows[0][0]


# --- PostgreSQL: the schema that the agent writes to ------------------------------------------------------------------


@pytest.mark.parametrize("query, user, variables, schema", [
    pytest.param("options=-csearch_path%3Dapp", "postgres", {}, "app", id="url"),
    pytest.param("", "bob", {}, "app", id="path_of_the_role"),
    pytest.param("", "alice", {}, "alice", id="schema_of_the_role", marks=SLOW),
    pytest.param(options(r'--search-path="My\ App",public'), "postgres", {}, '"My App"', id="quoted", marks=SLOW),
    pytest.param("", "postgres", {"PGOPTIONS": "-c\tsearch_path=APP,public"}, "app", id="environment", marks=SLOW),
    pytest.param("service=mine", "postgres", {"PGSERVICEFILE": "services"}, "app", id="service", marks=SLOW),
    pytest.param(options("-csearch_path=public"), "bob", {}, "public", id="url_before_role", marks=SLOW)])
def test_the_agent_writes_where_a_program_with_the_url_does(shop, tmp_path, query, user, variables, schema):
    (tmp_path / "services").write_text("[mine]\noptions=-csearch_path=app\n")
    with dev(tmp_path, f"db={shop.url(query, user)}", **variables) as client:
        run(client, "INSERT INTO t VALUES (1)")
    assert shop.rows() == {schema: 1}


@SLOW
def test_the_databases_own_path_needs_the_use_of_its_schemas(shop, tmp_path):
    shop.sql(f"ALTER DATABASE {shop.name} SET search_path = app, public")
    with dev(tmp_path, f"db={shop.url()}") as client:
        run(client, "INSERT INTO t VALUES (1)")
    assert shop.rows() == {"app": 1}


def test_the_settings_outlive_each_cleaning_and_a_start_without_the_url(shop, tmp_path):
    url = shop.url(options("-csearch_path=app -c app.tenant=7 -cTimeZone=UTC"))
    with dev(tmp_path, "--tutorial", f"db={url}", PGTZ="Asia/Tokyo", PGDATESTYLE="ISO, DMY"):
        shop.sql("CREATE TABLE app.later (id serial)")
    with dev(tmp_path) as client:
        # The agent undoes the first with RESET ALL, and the second with DISCARD ALL.
        for dirt in "SET search_path = public", "PREPARE p AS SELECT 1":
            run(client, dirt)
            run(client, "INSERT INTO t VALUES (1)")
            assert [setting(client, name) for name in ("app.tenant", "TimeZone", "DateStyle")] == [
                "7", "Asia/Tokyo", "ISO, DMY"]
        assert setting(client, "tcp_keepalives_idle") == "30", "the agent keeps its own options"
        run(client, "INSERT INTO later DEFAULT VALUES", "UPDATE acct SET bal = 1 WHERE id = 1")
    assert shop.rows() == {"app": 2}


@SLOW
def test_a_changed_url_changes_the_schema(shop, tmp_path):
    for query in "", options("-csearch_path=app,public"):
        with dev(tmp_path, f"db={shop.url(query)}") as client:
            run(client, "INSERT INTO t VALUES (1)")
    assert shop.rows() == {"public": 1, "app": 1}


@SLOW
def test_the_agent_does_not_skip_a_schema_that_it_may_not_use(shop, tmp_path):
    with dev(tmp_path, f"db={shop.url(options('-csearch_path=app,public'))}") as client:
        shop.sql(f"REVOKE ALL ON SCHEMA app FROM {setting(client, 'session_authorization')}")
    with dev(tmp_path) as client, pytest.raises(txcoord.Error, match='GRANT USAGE ON SCHEMA "app"'):
        run(client, "INSERT INTO t VALUES (1)")
    assert shop.rows() == {}


@SLOW
def test_a_schema_that_a_developer_creates_again_stays_in_the_path(shop, tmp_path):
    with dev(tmp_path, f"db={shop.url(options('-csearch_path=app,public'))}") as client:
        run(client, "SELECT * FROM t")
        shop.sql("DROP SCHEMA app CASCADE; CREATE SCHEMA app; CREATE TABLE app.t (n int)")
        with pytest.raises(txcoord.Error, match="permission denied"):
            run(client, "INSERT INTO t VALUES (1)")
    assert shop.rows() == {}


@SLOW
def test_an_agent_with_a_service_takes_its_options(shop, tmp_path):
    """The conninfo is written by hand here."""
    with dev(tmp_path, f"db={shop.url(options('-csearch_path=app'))}"):
        pass
    stored = tmp_path / ".txcoord/databases/db.json"
    stored.write_text(stored.read_text().replace("options=-csearch_path=app", "service=mine"))
    (tmp_path / "services").write_text("[mine]\noptions=-csearch_path=app\n")
    with dev(tmp_path, PGSERVICEFILE=str(tmp_path / "services")) as client:
        run(client, "INSERT INTO t VALUES (1)")
    assert shop.rows() == {"app": 1}


def test_a_default_in_the_url_comes_before_the_environment(shop):
    done = txctl("setup", f"--work={shop.name}", shop.url("sslmode=prefer"), PGSSLMODE="require")
    assert conninfo(done.stdout)["sslmode"] == "prefer"


@pytest.mark.parametrize("grant, granted", [("t", {"app"}), ("public.t", {"public"}), ("1", {"app", "public"})])
def test_grants_follow_the_path(shop, grant, granted):
    done = txctl("setup", f"--work={shop.name}", f"--grant={grant}", shop.url(user="bob"))
    assert shop.granted() == granted, done.stderr


# --- PostgreSQL: each parameter ---------------------------------------------------------------------------------------

PASSED = {"connect_timeout": "7", "keepalives": "1", "keepalives_idle": "11", "keepalives_interval": "12",
          "keepalives_count": "13", "tcp_user_timeout": "14000", "sslmode": "disable", "sslsni": "0",
          "sslcompression": "1", "channel_binding": "disable", "gssencmode": "disable", "krbsrvname": "other",
          "requirepeer": "nobody", "target_session_attrs": "primary", "hostaddr": "127.0.0.1",
          "options": "-c work_mem=5MB"}


def test_each_parameter_is_in_the_agents_section(shop, tmp_path):
    query = "&".join(f"{key}={quote(value)}" for key, value in PASSED.items())
    own = f"&passfile={tmp_path}/none&client_encoding=utf-8&application_name=mine"
    done = txctl("setup", f"--work={shop.name}", shop.url(query + own, scheme="postgresql+psycopg"))
    assert conninfo(done.stdout) == PASSED | {"host": "127.0.0.1", "port": str(shop.servers.pg_port),
                                              "dbname": shop.name, "user": shop.name}
    assert "passfile" in done.stderr and "application_name" in done.stderr, "what the agent has of its own is named"


def test_several_hosts_and_ipv6(shop):
    port = shop.servers.pg_port
    done = txctl("setup", f"postgres://postgres@[::1]:{port},127.0.0.1:{port}/{shop.name}")
    assert conninfo(done.stdout) == {"host": "::1,127.0.0.1", "port": f"{port},{port}", "dbname": shop.name,
                                     "target_session_attrs": "read-write"}


REFUSED = {"client_encoding=LATIN1": "client_encoding",
           "replication=database": "replication", "target_session_attrs=prefer-standby": "target_session_attrs",
           "schema=app": "schema.*options=-csearch_path%3D", "currentSchema=app": "currentSchema.*options=-csearch",
           "search_path=app": "search_path.*options=-csearch", "pgbouncer=true": "pgbouncer",
           options("-c role=alice"): "role", options("--Session-Authorization=alice"): "session_authorization",
           options("-cclient_encoding=LATIN1"): "client_encoding",
           options("-cstandard_conforming_strings=off"): "standard_conforming_strings",
           options("-clock_timeout=1234"): "lock_timeout", options("-cDateStyle=German"): "datestyle",
           options("-cextra_float_digits=0"): "extra_float_digits",
           options("-csynchronous_commit=off"): "synchronous_commit",
           options("-cdefault_transaction_read_only=on"): "default_transaction_read_only",
           options("-csession_replication_role=replica"): "session_replication_role",
           options("-csearch_path=missing,public"): "missing", options("-capp.x=" + "x" * 1000): "options",
           options("-capp.x='\""): "options"}


def test_the_other_parameters_are_refused_by_name(shop):
    before = shop.servers.inventory()
    for query, name in REFUSED.items():
        done = txctl("setup", "--work=refused", shop.url(query))
        assert done.returncode == 1 and re.search(name, done.stderr), (query, done.stderr)
    assert shop.servers.inventory() == before and shop.sql("SELECT to_regnamespace('txcoord')") == ""


# --- init, apply and dump ---------------------------------------------------------------------------------------------


def agents_files(directory: Path) -> str:
    return "\n".join(path.read_text() for path in directory.rglob("txagent*.cfg"))


def test_init_and_apply_give_the_options_to_the_agents(shop, tmp_path):
    directory = tmp_path / "cluster"
    url = shop.url(options("-csearch_path=app"), scheme="postgresql+psycopg")
    done = txctl("init", str(directory), "--replicas=127.0.0.1", f"--work={shop.name}", "--grant=db:t", f"db={url}")
    assert conninfo(agents_files(directory))["options"] == "-csearch_path=app", done.stderr
    assert shop.granted() == {"app"}

    # Version 0.6 has stored a section without the options.
    state = json.loads((directory / "state.json").read_text())
    section = state["databases"][0]["section"]
    state["databases"][0]["section"] = section.replace(" options=-csearch_path=app", "")
    (directory / "state.json").write_text(json.dumps(state))
    txctl("apply", str(directory), "--timeout=1ms")
    assert conninfo(agents_files(directory))["options"] == "-csearch_path=app"

    description = directory / "cluster.cfg"
    description.write_text(description.read_text().replace("%3Dapp", "%3Dalice"))
    txctl("apply", str(directory), "--timeout=1ms")
    assert conninfo(agents_files(directory))["options"] == "-csearch_path=alice"


def test_a_script_refuses_the_same_parameters():
    done = txctl("setup", "--script=roles", "--work=w", "postgres:///shop?client_encoding=LATIN1")
    assert done.returncode == 1 and "client_encoding" in done.stderr and not done.stdout


# --- MariaDB ----------------------------------------------------------------------------------------------------------


def section_of(done: subprocess.CompletedProcess) -> dict[str, str]:
    assert done.returncode in (0, 3), done.stderr
    return dict(re.findall(r"^ +(\w+) = (.*)$", done.stdout, re.MULTILINE))


def test_the_parameters_of_mariadb_reach_the_agent(servers):
    url = servers.my_url.replace("mysql:", "mysql+pymysql:")
    for given, written in ("7", "7s"), ("1500ms", "1500ms"):
        section = section_of(txctl("setup", f"{url}?connect_timeout={given}&charset=utf8mb4"))
        assert section["connect_timeout"] == written


def test_the_server_of_an_option_file_or_the_environment_reaches_the_agent(servers, tmp_path):
    file, port = tmp_path / "my.cnf", str(servers.my_port)
    file.write_text(f"[client]\nhost=127.0.0.1\nport={port}\n"
                    f"[local]\nhost=localhost\nsocket={servers.mariadb.socket}\n")
    url = f"mysql://admin:{ENCODED_PASSWORD}@/billing?default_file={file}"
    section = section_of(txctl("setup", url))
    assert (section["host"], section["port"]) == ("127.0.0.1", port) and "default_file" not in section
    assert section_of(txctl("setup", f"{url}&default_group=local"))["socket"] == servers.mariadb.socket
    assert section_of(txctl("setup", "mysql://admin@127.0.0.1/billing", MYSQL_TCP_PORT=port))["port"] == port


def test_an_init_command_that_only_asks_for_utf8_is_harmless(servers, tmp_path):
    for command, status in ("'SET NAMES utf8mb4'", 0), ("set names utf8;", 0), ("SET NAMES utf8, sql_mode = ''", 1):
        (tmp_path / "my.cnf").write_text(f"[client]\ninit-command = {command}\n")
        done = txctl("setup", f"{servers.my_url}?default_file={tmp_path}/my.cnf")
        assert done.returncode == status, done.stderr


def test_the_other_parameters_of_mariadb_are_refused_by_name(servers, tmp_path):
    (tmp_path / "my.cnf").write_text("[client]\ninit_command=SET time_zone='+09:00'\n")
    before = servers.inventory()
    for query, name in {"charset=latin1": "charset", "init_command=USE%20other": "init_command",
                        "sessionVariables=a=1": "sessionVariables", "ssl-mode=REQUIRED": "ssl-mode",
                        f"default_file={tmp_path}/my.cnf": "init-command"}.items():
        done = txctl("setup", "--work=refused", f"{servers.my_url}?{query}")
        assert done.returncode == 1 and name in done.stderr, (query, done.stderr)
    assert servers.inventory() == before
