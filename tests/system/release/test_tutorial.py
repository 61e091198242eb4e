"""The commands of doc/tutorial.md, as they are printed, in an unpacked release and on two running databases."""
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from cases import TOP
from dev import Dev, two_servers

DEBIAN = Path("/usr/lib/python3/dist-packages")


def blocks(heading, language):
    """Returns the texts of the code blocks in one section."""
    section = Path(TOP, "doc/tutorial.md").read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```{language}\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


def without_ids(text):
    return re.sub(r"txc-\S+", "ID", text)


class Reader:
    """Types the tutorial's commands with the URLs of the test's own databases."""

    def __init__(self, directory, environment, servers):
        self.directory, self.environment, self.servers = directory, environment, servers
        self.dev = self.first_output = None

    def command(self, text):
        text = text.replace("postgresql://postgres:secret@127.0.0.1/shop", shlex.quote(self.servers.pg_url))
        return text.replace("mysql://root:secret@127.0.0.1/billing", shlex.quote(self.servers.my_url))

    def run(self, text):
        return subprocess.run(["sh", "-c", self.command(text)], cwd=self.directory, env=self.environment, text=True, timeout=300,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)


@pytest.fixture(scope="module")
def offline_pip(tmp_path_factory):
    """Variables with which pip needs no network, because Debian's packages already satisfy the tutorial's requirements."""
    packages = tmp_path_factory.mktemp("packages")
    for path in DEBIAN.iterdir():
        if path.name.lower().startswith(("sqlalchemy", "greenlet", "psycopg2", "pymysql")):
            (packages / path.name).symlink_to(path)
    alias = packages / "psycopg2_binary-2.9.dist-info"  # Debian has this package under the name psycopg2
    alias.mkdir()
    (alias / "METADATA").write_text("Metadata-Version: 2.1\nName: psycopg2-binary\nVersion: 2.9\n")
    return {"PYTHONPATH": str(packages), "PIP_NO_INDEX": "1", "PIP_DISABLE_PIP_VERSION_CHECK": "1", "PYTHONDONTWRITEBYTECODE": "1"}


@pytest.fixture(scope="module")
def reader(release, clean_environment, offline_pip):
    """A reader who has run the commands of the first section.  txcoord dev still runs."""
    with two_servers() as servers:
        reader = Reader(release, clean_environment | offline_pip, servers)
        first, *others = blocks("Commit in both databases", "sh")
        with Dev(["sh", "-c", f"exec {reader.command(first)}"], release, env=clean_environment, typed="y\n") as reader.dev:
            reader.dev.ready()
            for command in others:
                done = reader.run(command)
                assert done.returncode == 0, f"{command}{done.stdout}"
            reader.first_output = done.stdout
            yield reader


def test_at_most_four_commands_lead_to_a_commit(reader):
    commands = "".join(blocks("Commit in both databases", "sh")).replace("\\\n", "").splitlines()
    assert len(commands) <= 4
    assert not any(re.search(r"[;&|<>`]|\$\(", command) for command in commands), "no line has two commands, or writes a file"
    assert without_ids(reader.first_output) == without_ids(blocks("Commit in both databases", "text")[0])
    balance = "SELECT balance FROM tutorial_account"
    assert (reader.servers.pg(balance), reader.servers.my(balance)) == ("900", "1100")
    assert reader.servers.prepared() == (0, 0)


def test_txcoord_dev_runs_only_programs_of_the_release(reader, release):
    assert set(reader.dev.daemons) == {"txcoord", "txagent", "txgate"}
    for pid in reader.dev.daemons.values():
        assert Path(f"/proc/{pid}/exe").resolve().parent == release / "bin"
    assert "plugins" not in (release / ".txcoord/txagent.cfg").read_text()
    assert f"{release}/python/txcoord-" in reader.dev.said()
