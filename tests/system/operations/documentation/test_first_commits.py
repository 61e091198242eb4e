# SPDX-License-Identifier: Apache-2.0
"""The first commit on each language's page, and the tutorial's shops, with their commands as they are printed.

The reader has a git clone of the sources.  Python and Node.js install from its URL, and Maven compiles the jars in it.
"""
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

import examples
from databases import free_port
from dev import Dev, two_servers
from ecosystem import EXAMPLES, call, environment
from paths import copy_sources
from processes import poll
from programs import downloads
from shop import listens

pytestmark = [pytest.mark.environment("ecosystem"), pytest.mark.timeout(2400)]


def printed(page, beginning):
    """Returns the one indented block of a page that has a line with this beginning."""
    text = Path(EXAMPLES, "../guide", page).read_text(encoding="utf-8")
    blocks = map(textwrap.dedent, re.findall(r"\n\n((?: {4}.*\n)+)", text))
    block, = (block for block in blocks if f"\n{beginning}" in f"\n{block}")
    return block


class Reader:
    def __init__(self, home):
        self.home, self.checkout = home, home / "txcoord.git"
        self.variables = {"CFLAGS": "-O0", "PATH": f"{home}/venv/bin:{os.environ['PATH']}", "npm_config_audit": "false",
                          "MAVEN_ARGS": f"--batch-mode -Dmaven.repo.local={downloads()}/maven"}

    def run(self, commands, directory=None):
        commands = commands.replace("https://git.example.com/team", self.home.as_uri())
        return call("bash", "-ec", commands.replace("CHECKOUT", str(self.checkout)), cwd=directory or self.checkout,
                    **self.variables)

    def start_txcoord(self, commands):
        shutil.rmtree(self.checkout / ".txcoord", ignore_errors=True)
        return Dev(["bash", "-c", commands.replace("contrib/dev", "exec contrib/dev")], self.checkout,
                   environment(**self.variables), typed="y\n")

    def project(self, name, files):
        (self.home / name).mkdir()
        for file, text in files.items():
            (self.home / name / file).write_text(text)
        return self.home / name


def await_ready(dev):
    dev.await_text("Press Ctrl-C to stop.", seconds=1500)  # It prints this also after a failed check.
    assert "txcoord is ready" in dev.said()
    return dev.ready()


def with_gateway(commands, dev):
    return commands.replace("http://127.0.0.1:7480", dev.field(r"^  HTTP API +(http://[\d.:]+)"))


@pytest.fixture(scope="module")
def reader(tmp_path_factory):
    reader = Reader(tmp_path_factory.mktemp("reader"))
    copy_sources(reader.checkout)
    reader.run("git init -b main; git add .; git -c user.name=Test -c user.email=test@example.com commit -m Add")
    call(sys.executable, "-m", "venv", reader.home / "venv")
    return reader


@pytest.fixture(scope="module")
def wheel(reader):
    packages, _, from_git = printed("python.md", "pip install ./clients").splitlines()
    reader.run(f"{packages}\n{from_git}")


@pytest.fixture(scope="module")
def jars(reader):
    reader.run(printed("java.md", "mvn -f clients/java"))


def install_for_node(reader, project):
    reader.run(examples.blocks("doc/guide/node.md", "sh")[-1], project)


class TestFirstCommit:
    @pytest.fixture(scope="class")
    @classmethod
    def dev(cls, reader):
        with reader.start_txcoord("contrib/dev") as dev:
            yield await_ready(dev)

    @pytest.fixture
    def transfer(self, reader, dev):
        """Fills in what contrib/dev has printed, runs the commands, and checks that they have moved money."""
        def fill_in(match):
            scheme = "postgresql" if "postgres" in match[0] else "mariadb"
            port, password = re.search(rf"jdbc:{scheme}://[\d.]+:(\d+)/\S*password=(\w+)", dev.said()).groups()
            return match[0].replace("PORT", port).replace("PASSWORD", password)

        def balances():
            queries = (f"-c '@bank_{name} SELECT sum(bal) FROM acct'" for name in ("pg", "my"))
            said = reader.run(f"TXCOORD={dev.endpoint} build-dev/bin/txsql {' '.join(queries)}")
            return [int(number) for number in re.findall(r"\b\d{6,7}\b", said)]

        def run(commands, directory=None):
            pg, my = balances()
            said = reader.run(re.sub(r"\S*PORT\S*", fill_in, with_gateway(commands, dev)), directory)
            pg_after, my_after = balances()
            assert pg - pg_after == my_after - my > 0
            return said
        return run

    def test_c(self, transfer):
        assert "committed" in transfer(printed("c.md", "export PKG_CONFIG_PATH"))

    def test_http(self, transfer):
        transfer(printed("http.md", "export TXGATE"))

    def test_go(self, transfer):
        assert "moved 5" in transfer(printed("go.md", "export TXGATE"))

    def test_python(self, reader, transfer, wheel):
        (reader.checkout / "transfer.py").write_text(examples.blocks("doc/guide/python.md", "python")[0])
        transfer(printed("python.md", "python3 transfer.py"))

    def test_java(self, reader, transfer, jars):
        program, = (block for block in examples.blocks("doc/guide/java.md", "java") if "class Transfer" in block)
        pom, = examples.blocks("doc/guide/java.md", "xml", "## Plain JTA")
        project = reader.project("java", {"Transfer.java": program, "pom.xml": pom})
        assert "committed" in transfer(printed("java.md", "mvn dependency:"), project)

    def test_node(self, reader, transfer):
        program = examples.blocks("doc/guide/node.md", "js")[0]
        project = reader.project("node", {"package.json": "{}", "transfer.mjs": program})
        install_for_node(reader, project)
        transfer(printed("node.md", "node transfer.mjs"), project)

    def test_the_check_notices_commands_that_move_nothing(self, transfer):
        pytest.raises(AssertionError, transfer, "true")


class TestShops:
    @pytest.fixture(scope="class")
    @classmethod
    def servers(cls):
        with two_servers() as servers:
            servers.pg((EXAMPLES / "shop.sql").read_text() + "CREATE ROLE dev SUPERUSER LOGIN PASSWORD 'SECRET'")
            servers.my((EXAMPLES / "billing.sql").read_text() +
                       "CREATE USER dev IDENTIFIED BY 'SECRET'; GRANT ALL ON *.* TO dev WITH GRANT OPTION")
            yield servers

    @staticmethod
    def with_ports(commands, servers):
        commands = re.sub(r"postgresql://[^/]*", rf"\g<0>:{servers.pg_port}", commands)
        return re.sub(r"(mysql|mariadb)://[^/]*|tcp\([\d.]+", rf"\g<0>:{servers.my_port}", commands)

    @pytest.fixture(scope="class")
    @classmethod
    def variables(cls, reader, servers):
        """Starts txcoord, and yields the first commands of the second terminal."""
        start = cls.with_ports(printed("tutorial.md", "contrib/dev $PG"), servers)
        with reader.start_txcoord(start) as dev:
            await_ready(dev)
            yield f"{start.splitlines()[0]}\n{with_gateway(printed('tutorial.md', 'export TXCOORD'), dev)}"

    @pytest.fixture
    def order(self, reader, servers, variables, tmp_path):
        """Starts a shop, and places the printed order."""
        def run(commands):
            port, log = free_port(), tmp_path / "shop.log"
            servers.pg("DELETE FROM orders")
            servers.my("UPDATE wallets SET balance = 100")
            script = variables + self.with_ports(commands.replace("8080", str(port)), servers)
            with log.open("w") as output:
                shop = subprocess.Popen(["bash", "-ec", script], cwd=reader.checkout, stdout=output, stderr=output,
                                        env=environment(PORT=str(port), **reader.variables), start_new_session=True)
            try:
                poll(lambda: listens(port) or shop.poll() is not None, 900, "the shop listens")
                assert shop.poll() is None, log.read_text()
                reader.run(printed("tutorial.md", "curl -X PUT").replace("8080", str(port)))
            finally:
                if shop.poll() is None:
                    os.killpg(shop.pid, signal.SIGKILL)
                shop.wait()
            assert servers.pg("SELECT price FROM orders") == "5", log.read_text()
            assert servers.my("SELECT balance FROM wallets WHERE id = 1") == "95"
        return run

    def test_java(self, order, jars):
        order(printed("tutorial.md", "SHOP_URL='jdbc:"))

    def test_python(self, order, wheel):
        order(printed("tutorial.md", "pip install -r"))

    def test_go(self, order):
        order(printed("tutorial.md", "go work init"))

    def test_node(self, reader, order):
        project = shutil.copytree(EXAMPLES / "node", reader.home / "shop")
        install_for_node(reader, project)
        order(f"cd {shlex.quote(str(project))}\n" + printed("tutorial.md", "SHOP_URL=$PG BILLING_URL=$MY"))
