# SPDX-License-Identifier: Apache-2.0
"""txcoord dev: the first start, the ways to stop it, recovery, and URLs as people write them."""
import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import urllib.parse
import urllib.request
from pathlib import Path

import pytest

from databases import Postgres, printed_sql, set_up
from dev import ENCODED_PASSWORD, PASSWORD, Dev, two_servers
from paths import TOP
from processes import poll

BUILD = os.environ["TXC_BUILD"]
PYTHON = os.environ | {"PYTHONPATH": f"{TOP}/clients/python"}

# Commits a transfer on the administrators' own connections.  With pids, it freezes these processes and dies when
# both databases have prepared, the coordinator has decided, and no database has committed.
TRANSFER = """
import os, signal, sys
import sqlalchemy, txcoord, txcoord.transaction
endpoint, pg_url, my_url, *pids = sys.argv[1:]
run = txcoord.transaction.run_steps
def run_or_crash(steps):
    if pids and any(step.sqls[0].startswith((b"COMMIT PREPARED", b"XA COMMIT")) for _, step in steps):
        for pid in pids:
            os.kill(int(pid), signal.SIGSTOP)
        os.kill(os.getpid(), signal.SIGKILL)
    run(steps)
txcoord.transaction.run_steps = run_or_crash
pg, my = (sqlalchemy.create_engine(url, future=True).connect()
          for url in (pg_url, my_url.replace("mysql", "mysql+pymysql", 1)))
with txcoord.Client(endpoint) as client, client.begin() as tx:
    for name, connection in ("shop", pg), ("billing", my):
        tx.enlist(name, connection)
        connection.execute(sqlalchemy.text("UPDATE counter SET n = n + 1"))
"""


@pytest.fixture(scope="module")
def servers():
    with two_servers() as servers:
        for run in servers.pg, servers.my:
            run("CREATE TABLE counter (n int); INSERT INTO counter VALUES (0)")
        yield servers


@pytest.fixture
def start(tmp_path):
    """Starts txcoord dev in the test's directory."""
    with contextlib.ExitStack() as stack:
        def run(*arguments, before=(), **options):
            return stack.enter_context(Dev([*before, f"{BUILD}/src/txcoord/txcoord", "dev", *arguments], tmp_path,
                                           **options))
        yield run


def tool(dev, name, *arguments, text=""):
    return subprocess.run([f"{BUILD}/src/{name}/{name}", *arguments], input=text, capture_output=True, text=True,
                          timeout=120, env=os.environ | {"TXCOORD": dev.endpoint}, check=False)


def paste_example(dev):
    """Types the example at Python's prompt, and returns the names of the databases that have answered."""
    example = dev.field(r"^(import txcoord.*?\n\n)")
    done = subprocess.run([sys.executable, "-iq"], input=example, capture_output=True, text=True, timeout=120, cwd="/",
                          check=True, env={name: value for name, value in PYTHON.items() if name != "PGPORT"})
    assert done.stdout.endswith("committed\n") and "Error" not in done.stderr, done.stderr
    return [line.split()[0] for line in done.stdout.splitlines()[:-1]]


def counters(servers):
    return int(servers.pg("SELECT n FROM counter")), int(servers.my("SELECT n FROM counter"))


def transfer(dev, pg_url, my_url, *pids):
    command = [sys.executable, "-c", TRANSFER, dev.endpoint, pg_url, my_url, *map(str, pids)]
    return subprocess.run(command, env=PYTHON, timeout=120, check=False).returncode


def kill_with_prepared_branches(servers, dev):
    assert transfer(dev, servers.pg_url, servers.my_url, *dev.daemons.values()) == -signal.SIGKILL
    dev.kill()
    assert servers.prepared() == (1, 1)


def refusal(dev, status=1):
    assert dev.ended() == status
    assert "sesame" not in dev.said()
    return dev.said()


def test_without_urls_it_says_how_to_get_databases(start, tmp_path):
    said = refusal(start(), 2)
    assert "docker run" in said and "contrib/dev" in said
    assert not list(tmp_path.iterdir())


def test_nothing_is_changed_without_consent(servers, start):
    def accounts():
        return servers.pg("SELECT count(*) FROM pg_roles"), servers.my("SELECT count(*) FROM mysql.user")
    before = accounts()
    assert "--yes" in refusal(start(servers.pg_url, servers.my_url))
    assert "nothing was changed" in refusal(start(servers.pg_url, servers.my_url, typed="\n"))
    assert accounts() == before


def test_a_dump_sets_its_sequences(start):
    with two_servers() as servers:
        servers.pg("CREATE TABLE early (id serial)")
        dev = start("--yes", servers.pg_url).ready()
        servers.pg("CREATE TABLE late (id int GENERATED ALWAYS AS IDENTITY)")
        dump = "".join(f"SELECT pg_catalog.setval('public.{name}_id_seq', 7, true);" for name in ("early", "late"))
        done = tool(dev, "txsql", "--load", "shop=-", text=dump)
        assert done.returncode == 0, done.stderr
        assert servers.pg("SELECT nextval('early_id_seq') + nextval('late_id_seq')") == "16"


def test_first_and_second_start(servers, start, tmp_path):
    dev = start(servers.pg_url, servers.my_url, typed="y\n").ready()
    assert "txctl doctor has found no problem" in dev.said()
    assert paste_example(dev) == ["shop", "billing"]
    assert not servers.my("SELECT User FROM mysql.user WHERE User LIKE 'txdev%' AND Host = '%'"), \
        "only this machine can log in"
    assert not servers.pg("SELECT rolname FROM pg_roles WHERE rolname ~ 'txdev' "
                          "AND pg_has_role(oid, 'postgres', 'MEMBER')"), "the agent runs code of the database's owner"

    before = counters(servers)
    assert transfer(dev, servers.pg_url, servers.my_url) == 0, \
        "the accounts of the URLs may enlist, although one is a superuser"
    assert counters(servers) == (before[0] + 1, before[1] + 1)

    for run in servers.pg, servers.my:
        run("CREATE TABLE later (n int)")
    done = tool(dev, "txsql",
                text="\\begin\n@shop INSERT INTO later VALUES (1);\n@billing INSERT INTO later VALUES (1);\n\\commit\n")
    assert done.returncode == 0, done

    console, key = dev.field(r"Console +(\S+)#token="), dev.field(r"'Authorization: Bearer (\S+)'")
    http = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    assert b"<html" in http.open(console).read()
    request = urllib.request.Request(f"{console}v1/transactions", b"{}",
                                     {"Authorization": f"Bearer {key}", "Content-Type": "application/json"})
    assert json.load(http.open(request))["id"].startswith("txc-")

    state = tmp_path / ".txcoord"
    assert (state / "endpoint").read_text() == dev.endpoint + "\n"
    for path in state, *state.rglob("*"):
        assert path.stat().st_mode & 0o077 == 0, path
        assert not path.is_file() or b"sesame" not in path.read_bytes(), path
    for pid in dev.child.pid, *dev.daemons.values():
        assert b"sesame" not in Path(f"/proc/{pid}/cmdline").read_bytes()
    assert "sesame" not in dev.said() and "Tx1-" not in dev.said()

    assert "already runs" in refusal(start(servers.pg_url))
    assert dev.stop() == 0 and dev.has_left_nothing()

    second = start(servers.pg_url, servers.my_url).ready()
    assert "set up" not in second.said()
    assert second.field(r"#token=(\S+)") not in dev.said(), "each start has a new token"
    assert second.stop(signal.SIGTERM) == 0 and second.has_left_nothing()

    third = start().ready()
    assert paste_example(third) == ["billing", "shop"]
    assert third.stop(signal.SIGHUP) == 0 and third.has_left_nothing()


def test_a_daemon_that_dies_is_reported(servers, start):
    dev = start("--yes", servers.pg_url, before=["nohup"]).ready()
    assert set(dev.daemons) == {"txcoord", "txagent", "txgate"}
    dev.child.send_signal(signal.SIGHUP)  # without nohup, this would end it with status 0
    os.kill(dev.daemons["txagent"], signal.SIGKILL)
    assert "txagent was ended by signal 9" in refusal(dev)
    assert dev.has_left_nothing()


def test_no_other_user_can_report_that_a_daemon_is_ready(servers, start):
    for pid in start("--yes", servers.pg_url).ready().daemons.values():
        name = os.fsdecode(re.search(b"(?:^|\0)NOTIFY_SOCKET=([^\0]*)", Path(f"/proc/{pid}/environ").read_bytes())[1])
        assert name.startswith("/"), "every user can send to an abstract name"
        assert Path(name).parent.stat().st_mode & 0o077 == 0


def test_a_dollar_sign_in_a_path_or_a_url_is_no_variable(servers, start):
    servers.pg('CREATE DATABASE "${b}"')
    dev = start("--yes", "--directory", "${a}#", "odd=" + servers.pg_url.replace("/shop", "/${b}")).ready()
    assert paste_example(dev) == ["odd"]


@pytest.mark.slow
def test_the_next_start_recovers_also_a_database_that_it_does_not_name(servers, start):
    before = counters(servers)
    kill_with_prepared_branches(servers, start("--yes", servers.pg_url, servers.my_url).ready())
    other = servers.pg_url.replace("/shop", "/postgres")
    assert "belongs to another database" in refusal(start("--yes", f"shop={other}"))
    dev = start(servers.pg_url.replace("postgresql:", "postgresql+psycopg:")).ready()
    assert (dev.cwd / ".txcoord/databases/shop.url").read_text().startswith("postgresql+psycopg://")
    assert "from an earlier start" in dev.said()
    poll(lambda: servers.prepared() == (0, 0), 120, "the branches end")
    assert counters(servers) == (before[0] + 1, before[1] + 1)


@pytest.mark.slow
def test_branches_of_a_deleted_directory_are_reported_and_can_be_ended(servers, start, tmp_path):
    kill_with_prepared_branches(servers, start("--yes", servers.pg_url, servers.my_url).ready())
    shutil.rmtree(tmp_path / ".txcoord")
    dev = start("--yes", servers.pg_url, servers.my_url).ready()
    assert dev.said().count("it has 1 prepared branches of another cluster") == 2 and "txctl in-doubt" in dev.said()
    assert servers.prepared() == (1, 1), "only an operator may end them"
    advice = tool(dev, "txctl", "in-doubt").stdout
    (command,) = re.findall(r"txctl (resolve.*)", advice)
    refused = tool(dev, "txctl", "--yes", *shlex.split(command))
    done = tool(dev, "txctl", "--yes",
                *shlex.split(re.search(r"txctl (resolve .* rollback --force)", refused.stderr)[1]))
    assert done.returncode == 0, done
    poll(lambda: servers.prepared() == (0, 0), 60, f"the branches end after\n{advice}")

    shutil.rmtree(tmp_path / ".txcoord", ignore_errors=True)  # the daemons may create files meanwhile
    assert "was deleted" in refusal(dev)
    assert dev.has_left_nothing()


@pytest.mark.slow
def test_a_database_that_was_created_again_or_is_gone(servers, start, tmp_path):
    url = servers.pg_url.replace("/shop", "/scratch")
    for _ in range(2):
        servers.pg("CREATE DATABASE scratch")
        dev = start("--yes", url).ready()
        assert paste_example(dev) == ["scratch"]
        assert dev.stop() == 0
        servers.pg("DROP DATABASE scratch WITH (FORCE)")
    dev = start("--yes", servers.my_url).ready()
    assert "failed: scratch" in dev.said() and "is ready" not in dev.said()
    assert paste_example(dev) == ["billing"]
    assert dev.stop() == 0
    os.remove(tmp_path / dev.field(r"to forget it, delete (\S+json)"))
    assert "scratch" not in start().ready().said()


@pytest.mark.slow
def test_urls_as_people_write_them_in_a_deep_directory_with_a_busy_port(servers, start, tmp_path):
    pg, my = f"127.0.0.1:{servers.pg_port}", f"admin:{ENCODED_PASSWORD}@"
    servers.pg('CREATE DATABASE "My Shop"')
    servers.pg(f"CREATE ROLE owner LOGIN CREATEROLE PASSWORD '{PASSWORD}'")
    servers.pg("CREATE DATABASE owned OWNER owner")
    servers.my("CREATE DATABASE shop")
    assert "different names" in refusal(start("--yes", servers.pg_url, servers.my_url.replace("/billing", "/shop")), 2)

    assert "same database" in refusal(start("--yes", servers.pg_url, f"again={servers.pg_url}"), 2)

    passfile = tmp_path / "pgpass"
    passfile.touch(0o600)
    passfile.write_text(f"*:*:*:*:{PASSWORD}\n")
    with socket.socket(socket.AF_INET6) if socket.has_ipv6 else socket.socket() as probe:
        has_ipv6 = probe.family == socket.AF_INET6 and probe.connect_ex(("::1", servers.pg_port)) == 0
    urls = {"my_shop": f"postgresql+asyncpg://postgres@{pg}/My%20Shop?sslmode=disable&application_name=x",
            "owned": f"postgres://owner@{'[::1]' if has_ipv6 else 'localhost'}:{servers.pg_port}/owned",
            "pg_socket": f"pg_socket=postgresql://postgres@/shop?host={servers.postgres.folder}&port={servers.pg_port}",
            "shop": f"mysql+pymysql://{my}localhost:{servers.my_port}/shop?charset=utf8mb4",
            "my_socket": f"my_socket=mariadb://root@localhost/billing?unix_socket={servers.mariadb.socket}"}
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        with contextlib.suppress(OSError):  # another process has the port
            holder.bind(("127.0.0.1", 7480))
            holder.listen()
        dev = start("--yes", "--directory", "it's a, " + "long" * 30, *urls.values(),
                    env=os.environ | {"PGPASSFILE": str(passfile), "PGPORT": "1"}).ready()
        assert not holder.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN) or ":7480/" not in dev.said()
    assert paste_example(dev) == list(urls)
    sockets = Path(dev.endpoint.removeprefix("ipc://")).parent
    assert sockets.stat().st_mode & 0o077 == 0
    assert dev.stop() == 0
    assert not sockets.exists()


@pytest.mark.slow
def test_the_manual_says_how_another_account_can_enlist(servers, start):
    servers.pg(f"CREATE ROLE app LOGIN PASSWORD '{PASSWORD}'; GRANT ALL ON counter TO app")
    servers.my(f"CREATE USER app IDENTIFIED BY '{PASSWORD}'; GRANT ALL ON counter TO app")
    urls = {"shop": servers.pg_url, "billing": servers.my_url}
    assert start("--yes", *urls.values()).ready().stop() == 0
    servers.pg(printed_sql(set_up(servers.pg_url).stderr, application="app"))
    creator = urllib.parse.urlsplit(servers.my_url)  # In MariaDB, only the group's creator can grant it.
    subprocess.run(["mariadb", "--no-defaults", "--host=127.0.0.1", f"--port={creator.port}", "--user=admin",
                    f"--password={PASSWORD}", "-e", printed_sql(set_up(servers.my_url).stderr, application="app")],
                   check=True)
    dev = start(*urls.values()).ready()
    assert transfer(dev, servers.pg_url.replace("//postgres:", "//app:"),
                    servers.my_url.replace("//admin:", "//app:")) == 0
    assert paste_example(dev) == list(urls)


def test_all_refused_logins_are_reported_with_a_remedy_that_works(servers, start):
    """On Debian, the administrators have no password, so the URLs of the README cannot log in."""
    dev = start("--yes", *(url.replace(ENCODED_PASSWORD, "wrong") for url in (servers.pg_url, servers.my_url)))
    assert "database 1" in refusal(dev) and "database 2" in dev.said()
    servers.pg(dev.field(r'psql -c "(.*?)"$').replace("'SECRET'", "'sesame'"))
    servers.my(dev.field(r'mysql -e "(.*?)"$').replace("\\\n", "").replace("'SECRET'", "'sesame'"))
    assert start("--yes", *(re.sub(r"//.*@", "//dev:sesame@", url)
                            for url in (servers.pg_url, servers.my_url))).ready().stop() == 0


def test_the_tools_beside_the_directory_say_how_to_reach_it(servers, start, tmp_path):
    if os.path.exists("/run/txcoord/socket"):
        pytest.skip("the tools would talk to the installed coordinator")
    start("--yes", servers.my_url).ready()

    def run(command):
        return subprocess.run(command, shell=True, cwd=tmp_path, capture_output=True, text=True, timeout=120,
                              check=False)

    for command in f"{BUILD}/src/txsql/txsql -c '@billing SELECT 1'", f"{BUILD}/src/txctl/txctl status":
        advice = re.search(r"export TXCOORD=.*", run(command).stderr)
        assert advice
        done = run(f"{advice[0]}; {command}")
        assert done.returncode == 0, done
    assert "warnings" not in done.stdout, "txcoord dev has accepted the only warning"


def test_a_missing_password_is_asked_for(servers, start):
    dev = start("--yes", servers.my_url.replace(f":{ENCODED_PASSWORD}", ""), typed="")
    dev.await_text("Password for")
    dev.type(PASSWORD + "\n")
    assert dev.ready().stop() == 0


@pytest.mark.parametrize("url, says", [
    ("postgresql://me:open@sesame@host/shop", "%40"), ("postgresql://me:sesame/1@host/shop", "%2F"),
    ("mysql://me:1?sesame@host/shop", "%3F"), ("postgresql://me:sesame%zz@host/shop", "%25"),
    ("mysql://me:sesame%zz@host/shop", "%25"), ("postgresql://me:sesame@[::1/shop", "IPv6"),
    ("postgresql://me:sesame@host/shop?ssl_mode=1", "ssl_mode"),
    ("postgresql://me:sesame@127.0.0.1:1/shop", "cannot connect"),
    ("postgresql://me:sesame@host/shop?schema=public", "leave it out"),
    ("mysql://me:sesame@host/shop?ssl-mode=REQUIRED", "ssl_ca=FILE"),
    ("mysql://me:sesame@127.0.0.1:1/shop?", "cannot connect"),
    ("oracle://me:sesame@host/shop", "must begin with"), ("password=sesame dbname=shop", "must begin with"),
    ("Shop=postgresql://me:sesame@host/shop", "a-z")])
def test_a_wrong_url_is_explained_without_its_password(start, url, says):
    dev = start("--yes", url)
    assert dev.ended() != 0
    assert says in dev.said() and "sesame" not in dev.said()


def test_a_directory_with_other_files_is_left_alone(servers, start, tmp_path):
    (tmp_path / "notes").touch()
    assert "has other files" in refusal(start("--yes", "--directory", ".", servers.pg_url))
    assert [path.name for path in tmp_path.iterdir()] == ["notes"]


def test_a_directory_that_others_can_have_filled_is_refused(servers, start, tmp_path):
    """Such a directory can come with a checkout of somebody else's repository."""
    planted, victim = tmp_path / ".txcoord", tmp_path / "victim"
    victim.write_text("precious")
    planted.mkdir()
    planted.chmod(0o755)
    (planted / "txcoord-dev.lock").touch()
    (planted / ".gitignore.new").symlink_to(victim)
    said = refusal(start(servers.pg_url))
    assert victim.read_text() == "precious"
    assert "chmod 700" in said


@pytest.mark.slow
def test_it_does_not_wait_to_take_a_database_from_another_cluster(servers, start):
    assert start("--yes", servers.pg_url).ready().stop() == 0
    other = start("--yes", "--directory", "other", servers.pg_url).ready()
    dev = start()
    poll(lambda: dev.child.poll() is not None or "Press Ctrl-C" in dev.said(), 120, "the start ends")
    assert dev.child.poll() == 1 and "NAME=URL" in dev.said()
    assert paste_example(other) == ["shop"]


def test_it_says_what_a_new_postgresql_needs(servers, start):
    """The server has the defaults of Debian: no prepared transactions, and no passwords on its Unix socket."""
    server = Postgres(servers.cluster.path("new"))
    server.settings.remove("max_prepared_transactions=300")
    hba = Path(server.data, "pg_hba.conf")
    hba.write_text("local all postgres trust\nlocal all all peer\n")
    url = f"{server.url(database='postgres')}&port={servers.pg_port}"
    server.start()
    try:
        dev = start("--yes", url)
        assert "max_prepared_transactions is 0" in refusal(dev)
        assert server.psql("-c", "SELECT count(*) FROM pg_roles WHERE rolname LIKE 'txdev%'",
                           database="postgres") == "0"
        server.psql("-c", dev.field(r"(ALTER SYSTEM.*?;)"), database="postgres")
        server.stop()
        server.start()

        dev = start("--yes", url)
        assert "pg_hba.conf" in refusal(dev)
        assert (dev.cwd / dev.field(r"^  rm (\S+)")).exists(), \
            "the other remedy, TCP, needs the name for another address"
        hba.write_text(dev.field(r"^  (local all .*?\n)") + hba.read_text())
        server.stop()
        server.start()
        assert start(url).ready().stop() == 0
    finally:
        server.kill()
