# SPDX-License-Identifier: Apache-2.0
"""Each file is read as users save it, or refused with the cause.  Each has a limit, and takes linear time."""
import json
import os
import re
import socket
import ssl
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import zmq.utils.z85

from certificates import key_for, make_certificate
from cluster import Cluster
from databases import MariaDb, Postgres, free_port, setup_command
from processes import poll
from saving import SAME, SPACED, limit_resources, save, spoil

BUILD = os.environ["TXC_BUILD"]
PLUGINS = setup_command("")[2]
TEXT = SAME | SPACED
PASSWORD = "open sesame"


def run(program: str, *arguments: object, **options) -> subprocess.CompletedProcess:
    """The output has no times."""
    done = subprocess.run([f"{BUILD}/src/{program}/{program}", *map(str, arguments)], text=True, errors="replace",
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, timeout=60,
                          preexec_fn=limit_resources, **{"stdin": subprocess.DEVNULL} | options)
    done.stdout = re.sub(r"\S+Z ", "", done.stdout)
    return done


def try_all(path: Path, text: str, read: Callable[[], str], ways: dict = TEXT, refused: dict | None = None) -> str:
    """`read` returns what a program says about the file.  refused: the ways that get a message, with its pattern."""
    refused = refused or {}
    save(path, text.encode())
    read()  # a first run can say more
    clean = read()
    try:
        for name, way in ways.items():
            save(path, way(text))
            said = read()
            assert re.search(refused[name], said) if name in refused else said == clean, f"{name}: {said}"
        for cause in spoil(path, text):
            assert re.search(cause, said := read()), f"{cause}: {said}"
    finally:
        save(path, text.encode())
    return clean


@pytest.fixture(scope="module")
def site(tmp_path_factory) -> Iterator[Cluster]:
    """Both servers have TLS and passwords.  Its `files` is a cluster's directory of txctl init."""
    with Cluster() as site:
        site.files = tmp_path_factory.mktemp("saved") / "cluster"
        site.certificate, site.key = make_certificate(site.files.parent, "127.0.0.1")
        site.pg_port, site.my_port = free_port(), free_port()
        site.postgres = Postgres(site.path("pg"), ["listen_addresses=127.0.0.1", f"port={site.pg_port}"])
        site.mariadb = MariaDb(site.path("my"), [
            "--skip-networking=0", "--bind-address=127.0.0.1", f"--port={site.my_port}",
            f"--ssl-cert={site.path('my/databases.pem')}", f"--ssl-key={site.path('my/databases.key')}"])
        for server in site.postgres, site.mariadb:
            key_for(server, site.certificate)
            key_for(server, site.key)
        Path(site.postgres.data, "pg_hba.conf").write_text(
            "local all all trust\nhost all postgres all trust\nhost all all all scram-sha-256\n")
        with open(f"{site.postgres.data}/postgresql.conf", "a") as settings:
            settings.write("ssl = on\nssl_cert_file = '../databases.pem'\nssl_key_file = '../databases.key'\n")
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("PGPORT", str(site.pg_port))
            site.postgres.start()
            site.mariadb.start()
            site.postgres.psql("-c", "CREATE DATABASE bank", database="postgres")
        site.mariadb.sql(f"CREATE DATABASE bank; CREATE USER admin IDENTIFIED BY '{PASSWORD}';"
                         "GRANT ALL ON *.* TO admin WITH GRANT OPTION", None)
        site.pg_url = f"postgres://postgres@127.0.0.1:{site.pg_port}/bank"
        site.my_url = f"mysql://admin@127.0.0.1:{site.my_port}/bank"
        done = run("txctl", "init", site.files, f"--replicas=127.0.0.1:{free_port()}", "--work=work", PLUGINS,
                   f"pg={site.pg_url}", f"my={site.my_url}", env=os.environ | {"MYSQL_PWD": PASSWORD})
        assert done.returncode in (0, 3), done.stdout
        yield site


def host_file(site: Cluster, name: str) -> Path:
    return site.files / "host1" / name


def check(site: Cluster, daemon: str, *options: str) -> str:
    plugins = {"TXC_PLUGIN_PATH": PLUGINS.removeprefix("--plugins=")}
    return run(daemon, "-c", host_file(site, f"{daemon}.cfg"), *(options or ["--check-config"]),
               env=os.environ | plugins).stdout


def preview(site: Cluster) -> str:
    return run("txctl", "plan", "--timeout=1ms", site.files, PLUGINS).stdout


# --- txcoord's own files ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("daemon, name", [("txcoord", "txcoord.cfg"), ("txagent", "txagent.cfg"),
                                          ("txcoord", "keyring"), ("txagent", "txagent.key")])
def test_the_files_of_a_daemon(site, daemon, name):
    path = host_file(site, name)
    assert "is valid" in try_all(path, path.read_text(), lambda: check(site, daemon))


def test_tabs_and_long_lines_in_a_configuration(tmp_path):
    for line, cause in ("\tdirectory = /x", ":2: .*tabs"), (f"    directory = {'x' * 9999}", ":2: .*1000"):
        text = f"log\n{line}\n"
        assert re.search(cause, run("txcoord", "--check-config", "-c", save(tmp_path / "c", text.encode())).stdout)


def test_tabs_in_the_values_of_a_cluster(site):
    path = site.files / "cluster.cfg"
    clean = path.read_text()
    try:
        path.write_text(re.sub(r"(?m)^( +databases = ).*", r"\1pg,\tmy", clean))
        assert "txctl:" not in preview(site) and "\t" in path.read_text()
    finally:
        path.write_text(clean)


def test_the_configuration_of_the_tools(site, tmp_path):
    path, nowhere = tmp_path / "client.cfg", f"ipc://{tmp_path}/nowhere"
    said = try_all(path, f"# mine\ncoordinator = {nowhere}\n", lambda: run(
        "txctl", "status", "--timeout=1ms", env=os.environ | {"TXCOORD_CONFIG": str(path), "TXCOORD": ""}).stdout)
    assert nowhere in said


@pytest.mark.slow
@pytest.mark.parametrize("name", ["cluster.cfg", "state.json", "passwords/my/work.password"])
def test_the_files_of_txctl_apply(site, name):
    path = site.files / name
    said = try_all(path, path.read_text(), lambda: preview(site), SAME if "password" in name else TEXT)
    assert "new password" not in said and "txctl:" not in said


def test_a_password_file_that_txctl_apply_cannot_take(site):
    path = site.files / "passwords/my/work.password"
    text = path.read_bytes()
    for content, cause in (b"\nnew\n", "first line is empty"), ("neué".encode("latin-1"), "UTF-8"):
        save(path, content)
        said = preview(site)
        save(path, text)
        assert cause in said


@pytest.mark.parametrize("rm", ["pg", "my"])
def test_the_password_of_an_agent(site, rm):
    path = host_file(site, f"passwords/{rm}/work.password")
    ways = SAME | {"blank": lambda text: text.replace("\n", " \n").encode(), "first": lambda text: f"\n{text}".encode()}
    said = try_all(path, path.read_text(), lambda: check(site, "txagent", f"--check-logins={rm}"), ways,
                   {"blank": "ends with a blank", "first": "first line is empty"})
    assert "cannot" not in said


def test_a_restore_point(site, tmp_path):
    path, text = tmp_path / "point.json", json.dumps({"cluster": "1", "slot": 1, "databases": {}}, indent=2) + "\n"
    assert "JSON" not in try_all(path, text, lambda: check(site, "txagent", f"--restored-to={path}"))
    with open("/dev/zero") as zeros:
        said = run("txagent", "-c", host_file(site, "txagent.cfg"), "--restored-to=-", stdin=zeros,
                   env=os.environ | {"TXC_PLUGIN_PATH": PLUGINS.removeprefix("--plugins=")}).stdout
    assert "larger than" in said


@pytest.mark.parametrize("option", ["tls-cert", "tls-key", "token-file"])
def test_the_files_of_a_gateway(site, tmp_path, option):
    texts = {"tls-cert": site.certificate.read_text(), "tls-key": site.key.read_text(), "token-file": "t" * 40 + "\n"}
    options = [f"--{name}={save(tmp_path / name, text.encode())}" for name, text in texts.items()]

    def start() -> str:
        port = free_port()
        command = [f"{BUILD}/src/txgate/txgate", f"--listen=127.0.0.1:{port}", f"--coordinator=ipc://{tmp_path}/none"]
        with subprocess.Popen(command + options, stderr=subprocess.PIPE, text=True, preexec_fn=limit_resources) as gate:
            def has_answered() -> bool:
                try:
                    with socket.create_connection(("127.0.0.1", port)) as link:
                        ssl.create_default_context(cafile=site.certificate).wrap_socket(
                            link, server_hostname="127.0.0.1").close()
                    return True
                except OSError:
                    return gate.poll() is not None
            try:
                poll(has_answered, 60, "the gateway serves or ends")
                return "serves" if gate.poll() is None else gate.stderr.read()
            finally:
                gate.kill()

    assert try_all(tmp_path / option, texts[option], start, SAME if option == "token-file" else TEXT) == "serves"


# --- files that a client library parses -------------------------------------------------------------------------------


def set_up(url: str, password: str = PASSWORD) -> str:
    done = run("txctl", "setup", "--dry-run", PLUGINS, url, env=os.environ | {"MYSQL_PWD": password})
    return "connected" if done.returncode in (0, 3) else done.stdout


def test_an_option_file(site, tmp_path):
    path = tmp_path / "my.cnf"
    text = f'[client]\nhost = 127.0.0.1\nport\t=\t{site.my_port}\npassword = "{PASSWORD}"\n'
    ways = TEXT | {"long": lambda text: f"{text}#{'x' * 5000}\n".encode(),
                   "endless": lambda text: (text + f"!include {path}\n" * 20).encode()}
    refused = {"CR": "CR alone", "byte order mark": "byte order mark", "Notepad": "byte order mark",
               "long": "longer than", "endless": "includes"}
    url = f"mysql://admin@/bank?default_file={path}&socket={site.mariadb.socket}"
    assert try_all(path, text, lambda: set_up(url, ""), ways, refused) == "connected"


def test_the_agent_gets_the_tls_of_an_option_file(site, tmp_path):
    path = save(tmp_path / "my.cnf", f"[client]\nssl-ca={site.certificate}\nssl-verify-server-cert\n".encode())
    said = run("txctl", "setup", "--dry-run", PLUGINS, f"{site.my_url}?default_file={path}",
               env=os.environ | {"MYSQL_PWD": PASSWORD}).stdout
    assert f"ssl_ca = {site.certificate}\n" in said and "ssl_verify = 1\n" in said


@pytest.mark.parametrize("kind", ["pg", "my"])
def test_the_authority_of_a_database(site, tmp_path, kind):
    path = tmp_path / "ca.pem"
    url = f"{site.pg_url}?sslmode=verify-full&sslrootcert={path}" if kind == "pg" else f"{site.my_url}?ssl_ca={path}"
    ways = SAME | {"trailing blanks": SPACED["trailing blanks"]}
    assert try_all(path, site.certificate.read_text(), lambda: set_up(url), ways, {"CR": "CR alone"}) == "connected"


def test_the_authority_of_a_service(tmp_path):
    path = tmp_path / "ca.pem"
    config = save(tmp_path / "txagent.cfg", (
        f"agent\n    name = a\n    listen = ipc://{tmp_path}/a\n    coordinator = ipc://{tmp_path}/c\n"
        f"rm\n    mail\n        plugin = http\n        url = https://127.0.0.1:1\n        ssl_ca = {path}\n").encode())
    environment = os.environ | {"TXC_PLUGIN_PATH": f"{BUILD}/plugins/http/.libs"}
    for cause in spoil(path, "-----BEGIN CERTIFICATE-----\n"):
        assert re.search(f"ssl_ca.*({cause})", run("txagent", "--check-config", "-c", config, env=environment).stdout)


# --- linear time: each program has 5 s of processor time --------------------------------------------------------------


@pytest.mark.parametrize("text, cause", [
    ("a\n" * 500_000, "unknown key"),
    ("coordinator\n" + "".join(f"    listen = ipc:///{n}\n" for n in range(35_000)), "more than 2000"),
    ("".join(f"{'    ' * depth}{'n' * 900}\n" for depth in range(7)) + f"{'    ' * 7}a\n" * 30_000, "longer than"),
], ids=["lines", "repeated", "deep"])
def test_a_full_configuration(tmp_path, text, cause):
    assert cause in run("txcoord", "--check-config", "-c", save(tmp_path / "c", text.encode())).stdout


def test_a_full_configuration_of_valid_sections(tmp_path):
    keys = "".join(f"        k{n} = 1\n" for n in range(1000))
    text = f"agent\n    name = a\n    listen = ipc://{tmp_path}/a\n    coordinator = ipc://{tmp_path}/c\nrm\n"
    text += "".join(f"    r{n}\n        plugin = none\n{keys}" for n in range(60))
    assert "none" in run("txagent", "--check-config", "-c", save(tmp_path / "c", text.encode())).stdout


@pytest.mark.slow
def test_a_description_with_the_most_applications(site):
    path = site.files / "cluster.cfg"
    text = path.read_text()
    names = "".join(f"    a{n}\n" for n in range(1999))
    save(path, re.sub(r"(?m)^applications\b.*\n", f"applications\n{names}", text).encode())
    said = preview(site)
    save(path, text.encode())
    assert "This is only a plan" in said


def test_a_full_keyring(site):
    path = host_file(site, "keyring")
    text = path.read_text()
    keys = "".join(f"{zmq.utils.z85.encode(n.to_bytes(32)).decode()} client c\n" for n in range(80_000))
    save(path, (text + keys).encode())
    said = check(site, "txcoord")
    save(path, text.encode())
    assert "is valid" in said
