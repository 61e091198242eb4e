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

import pytest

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


def secrets(dev: Dev) -> list[str]:
    passwords = [file.read_text().strip() for file in dev.cwd.glob(".txcoord/databases/*password")]
    assert len(passwords) == 4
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
        assert re.search(r"Permission denied|\(13\)", run("sh", "-c", query))

    pids = family(dev.child.pid)
    listeners = [line for line in run("ss", "-Hltnp", user="root").splitlines()
                 if any(f"pid={pid}," in line for pid in pids)]
    assert len(listeners) == 1 and "txgate" in listeners[0] and " 127.0.0.1:" in listeners[0]
