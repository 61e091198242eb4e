# SPDX-License-Identifier: Apache-2.0
"""Another user of the machine sees nothing of txcoord dev, or of the private databases of contrib/dev."""
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest

import jvm
import txcoord
from browser import Tab, chromium, open_tab  # noqa: F401
from dev import Dev
from paths import TOP
from processes import children_of, poll
from shop import send

# flake8 takes the use of an imported fixture for a second definition.
# flake8: noqa: F811

pytestmark = [pytest.mark.slow, pytest.mark.skipif(os.geteuid() != 0, reason="only root can be another user")]

CARD = "4111111111111111"
JAVA = """public class Transfer {
    public static void main(String[] arguments) throws Exception {
        var postgres = new org.postgresql.ds.PGSimpleDataSource();
        postgres.setUrl(arguments[1]);
        var mariadb = new org.mariadb.jdbc.MariaDbDataSource(arguments[2]);
        try (var manager = new txcoord.TxcTransactionManager(arguments[0])) {
            manager.begin();
            for (var pool : java.util.List.of(manager.dataSource("bank_pg", postgres),
                    manager.dataSource("bank_my", mariadb))) {
                try (var connection = pool.getConnection()) {
                    connection.createStatement().execute("UPDATE acct SET bal = 7 WHERE id = 2");
                }
            }
            manager.commit();
        }
    }
}"""


def run(*command: str | Path, user: str = "nobody") -> str:
    """Returns all that the command has printed."""
    done = subprocess.run(command, user=user, group=65534 if user == "nobody" else 0, extra_groups=[], cwd="/",
                          env={"PATH": "/usr/bin:/bin", "LC_ALL": "C"}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120, check=False)
    return done.stdout.decode(errors="replace")


def family(pid: int) -> list[int]:
    return [pid, *(one for child in children_of(pid) for one in family(child))]


@pytest.fixture(scope="module")
def dev() -> Iterator[Dev]:
    """The last step of contrib/dev, with a loose umask and in a directory that everybody can read."""
    script = ["sh", "-c", 'umask 0; exec "$@"', "sh", sys.executable, "-B", f"{TOP}/contrib/dev.py",
              f"{os.environ['TXC_BUILD']}/src/txcoord/txcoord"]
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        os.chmod(directory, 0o755)
        with Dev(script, directory, env=os.environ | {"TMPDIR": directory}) as dev:
            with txcoord.Client(dev.ready().endpoint) as client:
                for rm in "bank_pg", "bank_my":
                    with client.begin() as tx:
                        tx.execute(rm, f"UPDATE acct SET bal = {CARD} WHERE id = 1")
                with pytest.raises(txcoord.Error), client.begin() as tx:
                    tx.execute("bank_pg", "SELECT ('x' || bal)::int FROM acct WHERE id = 1")
            yield dev


def link(dev: Dev) -> str:
    return dev.field(r"^  Console +(\S+)")


def jdbc_urls(dev: Dev) -> list[str]:
    return [dev.field(rf"^  {name} +(jdbc:\S+)") for name in ("bank_pg", "bank_my")]


def secrets(dev: Dev) -> list[str]:
    passwords = [file.read_text().strip() for file in dev.cwd.glob(".txcoord/databases/*password")]
    assert len(passwords) == 4
    passwords += [url.partition("password=")[2] for url in jdbc_urls(dev)]
    return [CARD, link(dev).partition("#token=")[2], dev.field(r"Bearer (\S+)'"), *passwords]


def test_the_developer_sees_values_with_the_link_and_finds_it_again(dev: Dev, open_tab: Callable[..., Tab]) -> None:
    assert run("sh", "-c", f"cd {dev.cwd}; {dev.field(r'again: (.*?)\)')}", user="root") == link(dev) + "\n"
    for address in link(dev), (dev.cwd / ".txcoord/console.html").as_uri():
        tab = open_tab("about:blank")
        tab.page.goto(address, wait_until="commit")
        tab.page.wait_for_url("**/#cluster")
        tab.says(f"x{CARD}")


def test_no_path_of_txgate_tells_a_stranger_anything(dev: Dev) -> None:
    url, token = link(dev).split("/#token=")
    port = int(url.rpartition(":")[2])
    state = poll(lambda: (got := send(port, "GET", "/api/cluster", headers={"Authorization": f"Bearer {token}"}).body)
                 and CARD in json.dumps(got) and got, 60, "the holder of the token sees the value")
    gtrid = state["rollbacks"][0]["gtrid"]

    for path in "/api/cluster", "/api/doctor", f"/api/transactions/{gtrid}", f"/v1/transactions/{gtrid}":
        assert run("curl", "-si", url + path).startswith("HTTP/1.1 401"), path
    assert run("curl", "-si", "--json", "{}", f"{url}/v1/oneshot").startswith("HTTP/1.1 401")
    for path in "/", "/login.json", "/metrics", "/readyz", "/healthz":
        answer = run("curl", "-si", url + path)
        assert answer.startswith("HTTP/1.1 200") and not any(secret in answer for secret in secrets(dev)), path


def test_no_process_shows_a_secret(dev: Dev) -> None:
    files = [f"/proc/{pid}/{name}" for pid in family(dev.child.pid) for name in ("cmdline", "environ")]
    seen = run("cat", *files)
    assert "--token-file" in seen and "Permission denied" in seen
    assert not any(secret in seen for secret in secrets(dev))


def test_no_file_is_readable(dev: Dev) -> None:
    """Each file is tried by its path, because a directory that cannot be listed can still be entered."""
    paths = [str(path) for path in dev.cwd.rglob("*") if path.is_file() or path.is_socket()]
    script = 'for path; do if [ -r "$path" ] || [ -w "$path" ]; then echo "$path"; fi; done'
    assert run("sh", "-c", script, "sh", *paths) == ""
    assert len(run("sh", "-c", script, "sh", *paths, user="root").splitlines()) > 100
    for log in dev.cwd.glob(".txcoord/*.log"):
        assert not any(secret in log.read_text() for secret in secrets(dev)[1:]), log


def test_the_databases_let_only_the_developer_in(dev: Dev) -> None:
    shells = re.findall(r"^  (psql .*|mariadb .*)", dev.said(), re.MULTILINE)
    for shell, option in zip(shells, ("-c", "-e"), strict=True):
        query = f"{shell} {option} 'SELECT bal FROM acct WHERE id = 1'"
        assert CARD in run("sh", "-c", query, user="root")
        assert re.search(r"Permission denied|\(13\)|Could not open required defaults file", run("sh", "-c", query))

    pids = family(dev.child.pid)
    listeners = [line for line in run("ss", "-Hltnp", user="root").splitlines()
                 if any(f"pid={pid}," in line for pid in pids)]
    assert len(listeners) == 3 and all(" 127.0.0.1:" in listener for listener in listeners)


def test_the_ports_of_the_databases_need_a_password(dev: Dev) -> None:
    pg, my = (urlsplit(url.removeprefix("jdbc:")).port for url in jdbc_urls(dev))
    psql, mariadb = re.findall(r"^  (psql .*|mariadb .*)", dev.said(), re.MULTILINE)
    roles = run("sh", "-c", f"{psql} -Atc 'SELECT rolname FROM pg_roles WHERE rolcanlogin'", user="root").split()
    users = run("sh", "-c", f"{mariadb} -Ne 'SELECT user FROM mysql.user WHERE host > \"\"'", user="root").split()
    assert "postgres" in roles and "root" in users

    for role in roles:
        assert "no password supplied" in run("psql", "-Xw", "-h", "127.0.0.1", "-p", str(pg), "-U", role, "bank")
    for user in *users, "anybody":
        assert "Access denied" in run("mariadb", "--no-defaults", "-h", "127.0.0.1", "-P", str(my), "-u", user)


def test_java_commits_with_the_printed_urls(dev: Dev, tmp_path: Path) -> None:
    (tmp_path / "Transfer.java").write_text(JAVA)
    path = jvm.javac(tmp_path, [tmp_path / "Transfer.java"], *jvm.JDBC)
    subprocess.run(jvm.java(path, "Transfer", dev.endpoint, *jdbc_urls(dev)), check=True)
    with txcoord.Client(dev.endpoint) as client, client.begin() as tx:
        for rm in "bank_pg", "bank_my":
            assert tx.execute(rm, "SELECT id FROM acct WHERE bal = 7").rows == [(2,)]
