# SPDX-License-Identifier: Apache-2.0
"""The examples of version 0.7 run with the libraries and the daemons of today.

None of them needs a change in its code.  A project of Maven only names today's version of the jars.  An example that
has not changed since 0.7 has its test elsewhere.  The module needs the history of git.
"""
import contextlib
import filecmp
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

import ecosystem
import golang
import jvm
import services
from cluster import Cluster, balances
from customers import BALANCE, CANNOT_PAY, PLACED, send
from databases import free_port
from examples import check_commit, check_refusals, runner
from paths import COMMIT_OF_0_7, PYTHONPATH, TOP
from processes import Process, poll
from programs import run
from shop import Gateway, Shop, listens

pytestmark = pytest.mark.environment("ecosystem")

# The arguments of each program that moves 5 from PostgreSQL to MariaDB.
TRANSFERS = {
    "transfer.c": [],
    "enlisted.c": ["{endpoint}", "{conninfo}", "{socket}", "app"],
    "transfer_pqxx.cpp": ["{endpoint}", "{conninfo}"],
    "transfer.py": [],
    "transfer_sqlalchemy.py": ["{pg_url}", "{my_url}", "{endpoint}"],
    "transfer_django.py": ["{folder}", "{socket}", "{endpoint}"],
    "transfer.go": ["5"],
    "http/transfer.sh": [],
    "http/transfer.mjs": ["5"],
}
OTHERS = ("tutorial.py", "election.py", "http/order.py", "http/package.json", "shop-go/", "shop-java/", "propagation/")
PINS = "shop-python/requirements.txt"  # This file has only the versions of other libraries.


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory doc/examples of 0.7."""
    directory = tmp_path_factory.mktemp("examples")
    archive = directory.with_suffix(".tar")
    run("git", "-c", "safe.directory=*", "-C", TOP, "archive", f"--output={archive}", f"{COMMIT_OF_0_7}:doc/examples")
    run("tar", "-xf", archive, "-C", directory)

    dependency = r"(<groupId>txcoord</groupId>\s*<artifactId>[\w-]+</artifactId>\s*<version>)([^<]+)"
    version = re.search(dependency, Path(TOP, "clients/java/pom.xml").read_text())[2]
    for pom in directory.rglob("pom.xml"):
        pom.write_text(re.sub(dependency, rf"\g<1>{version}", pom.read_text()))
    return directory


def code_of(path: Path) -> str:
    """Returns the text of an example.  A program in Python loses its first docstring, which names pages."""
    return re.sub(r'(?s)""".*?"""', "", path.read_text(), count=1) if path.suffix == ".py" else path.read_text()


def test_each_example_that_has_changed_is_run_here(old: Path) -> None:
    names = [str(path.relative_to(old)) for path in old.rglob("*") if path.is_file()]
    _, changed, removed = filecmp.cmpfiles(old, ecosystem.EXAMPLES, names, shallow=False)
    changed = [name for name in changed if code_of(old / name) != code_of(Path(ecosystem.EXAMPLES, name))]
    assert changed, "the examples are not those of today"
    assert [name for name in changed + removed if not name.startswith((*TRANSFERS, *OTHERS, PINS))] == []


def command_of(cluster: Cluster, source: Path) -> list[str | Path]:
    """Compiles or installs a program as its user would."""
    program = source.with_suffix(".out")
    match source.suffix:
        case ".c" | ".cpp":
            libraries = ["libmariadb", "libpq", *(["libpqxx"] if source.suffix == ".cpp" else [])]
            compiler = ["c++", "-std=c++23"] if source.suffix == ".cpp" else ["cc"]
            run(*compiler, source, "-o", program, f"-I{TOP}/src/include", "-Lsrc/libtxcoord/.libs", "-ltxcoord-pg",
                "-ltxcoord-mysql", "-ltxcoord", *run("pkg-config", "--cflags", "--libs", *libraries).split(),
                env=cluster.environment())
            return [program]
        case ".go":
            return [golang.build(program, source)]
        case ".mjs":
            ecosystem.call("npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", cwd=source.parent)
            return ["node", source]
        case _:
            return ["sh" if source.suffix == ".sh" else sys.executable, source]


def start(stack: contextlib.ExitStack, cluster: Cluster, command: list[str | Path], **variables: str) -> Process:
    process = Process(list(map(str, command)), cluster.path("example.log"), env=cluster.environment() | variables)
    stack.callback(process.kill)
    return process


class TestTransfers:
    @pytest.fixture(scope="class")
    @classmethod
    def cluster(cls) -> Iterator[Cluster]:
        with jvm.jdbc_cluster(rows=10) as cluster:
            cluster.start_daemons()
            folder, socket = cluster.postgres.folder, cluster.mariadb.socket
            cluster.words = {"endpoint": cluster.endpoint, "conninfo": cluster.postgres.conninfo("app"),
                             "folder": folder, "socket": socket,
                             "pg_url": f"postgresql+psycopg2://app@/bank?host={folder}",
                             "my_url": f"mysql+pymysql://app@/bank?unix_socket={socket}"}
            cluster.variables |= Gateway(cluster).start().environment() | {
                "TXCOORD": cluster.endpoint, "PGHOST": folder, "PGUSER": "app", "PGDATABASE": "bank",
                "PG_DSN": f"{cluster.postgres.conninfo('app')} sslmode=disable",
                "MYSQL_DSN": f"app@unix({socket})/bank",
                "MYSQL_URL": f"mysql://app@localhost/bank?socketPath={socket}"}
            yield cluster

    @pytest.mark.parametrize("name", TRANSFERS)
    def test_it_moves_all_or_nothing(self, cluster: Cluster, old: Path, name: str) -> None:
        arguments = [argument.format(**cluster.words) for argument in TRANSFERS[name]]
        transfer = runner(cluster, *command_of(cluster, old / name), *arguments)
        check_commit(cluster, transfer)
        check_refusals(cluster, transfer)

    def test_control_a_name_that_the_package_has_lost_is_noticed(self, cluster: Cluster, old: Path) -> None:
        script = f"import runpy, txcoord; del txcoord.Client; runpy.run_path('{old}/transfer.py', run_name='__main__')"
        with pytest.raises(AssertionError):
            check_commit(cluster, runner(cluster, sys.executable, "-c", script))

    def test_the_tutorial(self, cluster: Cluster, old: Path, tmp_path: Path) -> None:
        (tmp_path / "databases").mkdir()
        (tmp_path / "endpoint").write_text(cluster.endpoint)
        for rm, url in ("bank_pg", "pg_url"), ("bank_my", "my_url"):
            (tmp_path / f"databases/{rm}.url").write_text(cluster.words[url])
        command = sys.executable, old / "tutorial.py", "bank_pg", "bank_my", "--directory", tmp_path
        check_commit(cluster, runner(cluster, *command), 100)

    def test_the_election(self, cluster: Cluster, old: Path) -> None:
        total = sum(balances(cluster))
        with contextlib.ExitStack() as stack:
            worker = start(stack, cluster, [sys.executable, old / "election.py", "a", cluster.endpoint],
                           PYTHONPATH=PYTHONPATH)
            poll(lambda: "moved" in cluster.tail("example") or not worker.running(), 60, "the leader works")
            assert worker.running(), cluster.tail("example")
        poll(lambda: sum(balances(cluster)) == total, 60, "no transfer is torn")


def test_the_order_over_http(old: Path) -> None:
    with Shop() as shop:
        shop.start(proxy=False)
        for expected in "order A is booked", "order A was booked before":
            assert expected in shop.run(sys.executable, "-B", old / "http/order.py", "A", "1", "1", "5.10")[1]
        assert shop.postgres.rows("SELECT * FROM orders") == [["A", "1", "5.10"]]


def check_orders(port: int, process: Process, cluster: Cluster, wallets: str, **database: str) -> None:
    """Order 1 costs 2, and the customer of order 11 cannot pay."""
    poll(lambda: listens(port) or not process.running(), 120, "the shop listens")
    assert [send(port, number, "book") for number in (1, 11)] == [PLACED, CANNOT_PAY], cluster.tail("example", 40)
    poll(lambda: cluster.postgres.rows("SELECT id, price FROM orders", **database) == [["1", "2"]] and
         cluster.mariadb.sql(f"SELECT sum({BALANCE} - balance) FROM {wallets}", None) == "2", 60,
         "only order 1 is stored and paid")


@pytest.mark.parametrize("language", ["go", "java"])
def test_the_shop(old: Path, tmp_path: Path, language: str) -> None:
    with jvm.jdbc_cluster(rows=1, agents=("both",)) as cluster, contextlib.ExitStack() as stack:
        cluster.postgres.psql("-f", old / "shop.sql", "-c", "GRANT ALL ON orders TO app")
        cluster.mariadb.sql((old / "billing.sql").read_text())
        sections = cluster.agent_config("both").partition("\nrm\n")[2]
        cluster.sections["both"] = sections.replace("bank_pg", "shop").replace("bank_my", "billing")
        cluster.start_daemons()

        port = free_port()
        if language == "go":
            project, gate = golang.project(old / "shop-go", tmp_path), Gateway(cluster)
            key = gate.new_key("client", "go", "--rm", "shop,billing")
            golang.go(project, "build")
            command = [project / "shop"]
            variables = {"TXGATE": gate.start().url, "TXGATE_KEY": key, "SHOP_URL": cluster.postgres.conninfo("app"),
                         "BILLING_URL": f"app@unix({cluster.mariadb.socket})/bank"}
        else:
            ecosystem.install_jars()
            ecosystem.mvn(old / "shop-java", "package", "-DskipTests")
            command = [jvm.tool("java"), *jvm.QUICK, "-jar", shutil.move(old / "shop-java/target/shop-1.jar", tmp_path)]
            shutil.rmtree(old / "shop-java/target")
            variables = {"TXCOORD_CONFIG": cluster.write("client.cfg", f"coordinator = {cluster.endpoint}\n"),
                         "SHOP_URL": cluster.properties["test.postgres"],
                         "BILLING_URL": cluster.properties["test.mariadb"]}
        check_orders(port, start(stack, cluster, command, PORT=str(port), **variables), cluster, "bank.wallets")


def test_the_four_services(old: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(services, "EXAMPLES", old)
    with services.installation() as site:
        site.compile()
        site.start_programs(*services.PROGRAMS)
        check_orders(site.ports["orders"], site.processes["orders"], site, "billing.wallets", database="orders")
        assert site.mariadb.sql("SELECT DISTINCT order_id FROM shipping.labels", None) == "1"
