# SPDX-License-Identifier: Apache-2.0
"""In a bare Debian without a compiler, a project in each language installs the files of a release as its page says.
Its test then starts txcoord, with no program of txcoord in PATH, and commits a transfer.

The system borrows this machine's Python, JDK, Maven, Node.js and Go.  The databases run outside of it, so it has none
of their libraries either.  TXC_RELEASE names a directory that contrib/release has filled.  Without it, the tests make
a release of the last commit.  They need root.
"""
import os
import shlex
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from dev import ENCODED_PASSWORD, PASSWORD, Servers, two_servers
from examples import blocks
from paths import TOP
from programs import NICE, run
from systems import Systems, stages

pytestmark = [pytest.mark.environment("install", "bundle", "debian"), pytest.mark.timeout(3600)]

CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
# With these files, the system reaches the registries in the same way as this machine.
NETWORK_SETTINGS = "/etc/hosts", "/etc/resolv.conf", "/etc/pip.conf", CERTIFICATES, "/etc/ssl/certs/java/cacerts"
USER = ["setpriv", "--reuid=ann", "--regid=ann", "--init-groups", "env", "-i", "HOME=/home/ann", "LANG=C.UTF-8",
        "PATH=/opt/python/bin:/opt/java/bin:/opt/mvn/bin:/opt/node:/opt/go/bin:/usr/bin:/bin",
        f"PIP_CERT={CERTIFICATES}", f"NODE_EXTRA_CA_CERTS={CERTIFICATES}"]
ROOT = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"]

PYTHON_TEST = """
def test_transfer(txcoord_client):
    with txcoord_client.begin() as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1")
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1")
"""
JAVA_TEST = """
@org.junit.jupiter.api.extension.ExtendWith(txcoord.junit.TxcoordExtension.class)
class TransferTest {
    @org.junit.jupiter.api.Test
    void transfer() throws Exception {
        Transfer.main(new String[0]);
    }
}
"""
JAVA_TEST_LIBRARIES = "".join(
    f"<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>"
    "<scope>test</scope></dependency>"
    for group, name, version in (("txcoord", "txcoord-junit", "${txcoord}"),
                                 ("org.junit.jupiter", "junit-jupiter", "6.1.3")))
NODE_TEST = """
import { test } from "node:test";
import { startTxcoord } from "txcoord/testing";

test("transfer", async () => {
  await using _ = await startTxcoord({ bank_pg: process.env.PG_URL, bank_my: process.env.MYSQL_URL });
  await import("./transfer.mjs");
});
"""
GO_TEST = """package main

import ("os"; "testing"; "txcoord/txcoordtest")

func TestMain(m *testing.M) { txcoordtest.Main(m, "bank_pg="+os.Getenv("PG_URL"), "bank_my="+os.Getenv("MYSQL_URL")) }

func TestTransfer(t *testing.T) { os.Args = []string{"transfer", "5"}; main() }
"""


def home_of(program: str) -> Path:
    """Returns the directory above the program's directory bin."""
    return Path(shutil.which(program) or pytest.fail(f"{program} is not in PATH")).resolve().parent.parent


class System:
    """A new copy of the smallest Debian, with the user ann.  The release is in /release."""

    def __init__(self, root: Path, systems: Systems, release: Path) -> None:
        self.root = root
        run("cp", "-a", systems.minimal(), root)
        for path in filter(os.path.exists, NETWORK_SETTINGS):
            run("cp", "--dereference", "--remove-destination", "--parents", path, root)
        self.mounts = {"release": release, "opt/python": Path(sys.base_prefix), "opt/java": home_of("javac"),
                       "opt/mvn": home_of("mvn"), "opt/go": home_of("go"), "opt/npm": home_of("npm")}
        for name in *self.mounts, "opt/node":
            (root / name).mkdir()
        shutil.copy(home_of("node") / "bin/node", root / "opt/node")
        for name in "npm", "npx":
            (root / "opt/node" / name).symlink_to(f"../npm/bin/{name}-cli.js")
        self.run("useradd --create-home ann", ROOT)

    def run(self, script: str, user: list[str] = USER, status: int = 0, **variables: str) -> str:
        """Runs a script in the system.  Its mounts and all its processes end with it."""
        mounts = "".join(f'mount --bind -o ro {shlex.quote(str(source))} "$0/{target}"; '
                         for target, source in self.mounts.items())
        mounts += 'mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" "$@"'
        return run("unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", mounts, self.root, *user,
                   *(f"{name}={value}" for name, value in variables.items()),
                   "bash", "-ec", f"{script.replace('RELEASE', '/release')}\ntrue", status=status)

    def project(self, name: str, files: dict[str, str]) -> str:
        """Writes the files into a new directory of ann, and returns the command that enters it."""
        for path, text in files.items():
            file = self.root / "home/ann" / name / path
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        self.run(f"chown -R ann: /home/ann/{name}", ROOT)
        return f"cd ~/{name}\n"


@pytest.fixture(scope="module")
def scratch() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="txc-release.", dir="/var/tmp") as directory:
        yield Path(directory)


@pytest.fixture(scope="module")
def release(scratch: Path) -> Path:
    if given := os.environ.get("TXC_RELEASE"):
        return Path(TOP, given)
    run("git", "-c", "safe.directory=*", "clone", "--quiet", TOP, scratch / "checkout")
    run(*NICE, scratch / "checkout/contrib/release", scratch / "release", env={"PYTHON": sys.executable})
    return scratch / "release"


@pytest.fixture(scope="module")
def system(scratch: Path, systems: Systems, release: Path) -> System:
    system = System(scratch / "bare", systems, release)
    # Node.js needs the first package, and tar the second one.
    system.run("apt-get update; apt-get install -y --no-install-recommends libatomic1 xz-utils", ROOT)
    assert system.run("command -v cc gcc clang make txcoord txcoord-dev || echo none") == "none\n"
    assert system.run("/sbin/ldconfig -p | grep -E 'lib(pq|mariadb|c?zmq|txcoord)' || echo none") == "none\n"
    return system


@pytest.fixture(scope="module")
def servers() -> Iterator[Servers]:
    with two_servers() as servers:
        for execute in servers.pg, servers.my:
            execute("CREATE TABLE acct (id int PRIMARY KEY, bal int); INSERT INTO acct VALUES (1, 1000)")
        yield servers


def check_transfer(system: System, servers: Servers, script: str, **variables: str) -> None:
    """The script must move 5, and leave nothing of txcoord in the databases."""
    def state() -> tuple[int, int, object]:
        return int(servers.pg("SELECT bal FROM acct")), int(servers.my("SELECT bal FROM acct")), servers.inventory()

    pg, my, inventory = state()
    system.run(script, **{"PG_URL": servers.pg_url, "MYSQL_URL": servers.my_url} | variables)
    assert state() == (pg - 5, my + 5, inventory)


def installation(language: str, heading: str = "## Install it") -> str:
    return blocks(f"doc/guide/{language}.md", "sh", heading)[0]


def test_each_file_has_its_checksum(release: Path) -> None:
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=release, env={"LC_ALL": "C"}).splitlines()
    assert sorted(checked) == sorted(f"{name}: OK" for name in os.listdir(release) if name != "SHA256SUMS")


def test_python(system: System, servers: Servers) -> None:
    settings = f"[pytest]\ntxcoord_databases = bank_pg={servers.pg_url} bank_my={servers.my_url}\n"
    enter = system.project("python", {"test_transfer.py": PYTHON_TEST, "pytest.ini": settings})
    system.run(f"{enter} python3 -m venv .venv; . .venv/bin/activate\n{installation('python')} pip install pytest")
    check_transfer(system, servers, f"{enter} .venv/bin/pytest")


def test_java(system: System, servers: Servers, release: Path) -> None:
    program, = (block for block in blocks("doc/guide/java.md", "java") if "class Transfer" in block)
    pom, = blocks("doc/guide/java.md", "xml", "## Plain JTA")
    enter = system.project("java", {
        "pom.xml": pom.replace("</dependencies>", JAVA_TEST_LIBRARIES + "</dependencies>"),
        "src/main/java/Transfer.java": program.replace("Manager()", 'Manager(System.getProperty("txcoord.endpoint"))'),
        "src/test/java/TransferTest.java": JAVA_TEST,
        "src/test/resources/junit-platform.properties":
            f"txcoord.databases=bank_pg={servers.pg_url} bank_my={servers.my_url}\n"})
    system.run(f"cd RELEASE\n{installation('java')}")
    version = next(release.glob("txcoord-junit-*.jar")).stem.removeprefix("txcoord-junit-")
    check_transfer(system, servers, f"{enter} mvn --batch-mode -Dtxcoord={version} -Dmaven.compiler.release=25 test",
                   PG_URL=f"jdbc:postgresql://127.0.0.1:{servers.pg_port}/shop?user=postgres"
                          f"&password={ENCODED_PASSWORD}",
                   MY_URL=f"jdbc:mariadb://127.0.0.1:{servers.my_port}/billing?sslMode=disable&user=admin"
                          f"&password={PASSWORD}")


def test_node(system: System, servers: Servers) -> None:
    enter = system.project("node", {"package.json": "{}", "transfer.mjs": blocks("doc/guide/node.md", "js")[0],
                                    "transfer.test.mjs": NODE_TEST})
    system.run(f"{enter}{installation('node')} npm install pg mysql2; npm ci; npx --no -- txcoord dev --help")
    check_transfer(system, servers, f"{enter} node --test")
    said = system.run(f"{enter} npm ci --omit=optional; node --test", status=1)
    assert "install the package txcoord-linux-" in said


def test_go(system: System, servers: Servers) -> None:
    enter = system.project("in-go", {"transfer.go": Path(TOP, "doc/examples/transfer.go").read_text(),
                                     "transfer_test.go": GO_TEST})
    system.run(f"{enter} go mod init transfer\n{installation('go', '### From a package')}")
    check_transfer(system, servers, f"{enter} go test -vet=off", PG_DSN=f"{servers.pg_url}?sslmode=disable",
                   MYSQL_DSN=f"admin:{PASSWORD}@tcp(127.0.0.1:{servers.my_port})/billing")
    assert not list(system.root.glob("tmp/txcoord-programs*"))


TRANSFER_WITH_TXSQL = r"""
coproc txcoord dev --temporary bank_pg=$PG_URL bank_my=$MYSQL_URL
export "$(grep -m 1 ^TXCOORD= <&"${COPROC[0]}")"
txsql -c '\begin' -c '@bank_pg UPDATE acct SET bal = bal - 5' -c '@bank_my UPDATE acct SET bal = bal + 5' -c '\commit'
kill $!; wait $!
"""


def test_the_tarball_of_programs(system: System, servers: Servers) -> None:
    unpack = "mkdir ~/txcoord; tar -xf RELEASE/txcoord-*-linux-*.tar.xz -C ~/txcoord --strip-components=1"
    check_transfer(system, servers, f"{unpack}; PATH=~/txcoord/bin:$PATH {TRANSFER_WITH_TXSQL}")


def test_the_debian_packages_in_the_last_stage_of_the_container_file(scratch: Path, systems: Systems, release: Path,
                                                                     servers: Servers) -> None:
    image = System(scratch / "image", systems, release)
    image.run("mkdir /tmp/packages; cp RELEASE/*.deb /tmp/packages", ROOT)
    for verb, *words in stages()["image"]:
        if verb == "RUN":
            image.run(" ".join(words) + " || exit", ROOT)
    check_transfer(image, servers, f"PATH=/usr/sbin:$PATH {TRANSFER_WITH_TXSQL}")
