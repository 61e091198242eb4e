# SPDX-License-Identifier: Apache-2.0
"""A cluster of one build for interfaces.py, with the programs of the directory loads that work on it."""
import argparse
import contextlib
import functools
import os
import re
import select
import subprocess
import sys
import unittest.mock
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import enlisted
import golang
import jvm
import nodejs
import order_entry
from bench import agents
from cluster import Failure
from idle import DEFAULT_TIMES
from network import Loopback
from shop import Gateway

LOADS = Path(__file__).resolve().with_name("loads")
ACCOUNTS, ITEMS = 10000, 20000
ANSWER_SECONDS = 120


class Books(NamedTuple):
    """The sums of the balances in each database, and the number of loaded rows."""

    postgres: int
    mariadb: int
    loaded: int


class Program:
    def __init__(self, command: list[Any], environment: dict[str, str], log: str) -> None:
        self.log = Path(log)
        with self.log.open("ab") as errors:
            self.child = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors,
                                          env=environment, bufsize=0)

    def tell(self, line: str) -> None:
        with contextlib.suppress(BrokenPipeError):  # answer() tells the reason.
            self.child.stdin.write(f"{line}\n".encode())

    def answer(self) -> str:
        line = select.select([self.child.stdout], [], [], ANSWER_SECONDS)[0] and self.child.stdout.readline()
        if not line:
            raise Failure(f"a load does not answer:\n{self.log.read_text('utf-8', 'replace')[-3000:].strip()}")
        return line.decode()

    def kill(self) -> None:
        self.child.kill()
        self.child.communicate()


class Stage:
    """The loads in C and Java are compiled with own_build, and run with the libraries of the cluster's build."""

    def __init__(self, cluster: Any, own_build: str) -> None:
        self.cluster, self.own_build = cluster, os.path.abspath(own_build)
        makefile = Path(cluster.build, "Makefile").read_text("utf-8")
        self.sources = Path(re.findall(r"(?m)^abs_top_srcdir = (.*)", makefile)[0]).resolve()
        self.port = os.environ["PGPORT"]
        self.create_tables()
        cluster.start_daemons()

        self.environment = cluster.environment() | Gateway(cluster).start().environment() | enlisted.configuration(
            cluster, "isolation = ${BENCH_ISOLATION}") | {
            "PGHOST": cluster.postgres.folder, "PGUSER": "app", "PGDATABASE": "bank",
            "BENCH_MY": cluster.mariadb.socket, "TXCOORD": cluster.endpoint, "TXSQL": cluster.program("txsql"),
            "TXCOORD_LIBRARY": f"{cluster.build}/src/libtxcoord/.libs/libtxcoord.so.3",
            "PYTHONPATH": f"{self.sources}/clients/python"}
        self.expected = self.books()

    def create_tables(self) -> None:
        columns = "(id int PRIMARY KEY, price int NOT NULL, name varchar(40) NOT NULL)"
        self.cluster.postgres.psql("-c", f"""CREATE TABLE item {columns}; CREATE TABLE loaded (LIKE item);
            INSERT INTO item SELECT id, id, 'item-' || id FROM generate_series(0, {ITEMS - 1}) id;
            GRANT SELECT, INSERT ON item, loaded TO app, txagent""", "-c", "VACUUM ANALYZE")
        self.cluster.mariadb.sql(f"""CREATE TABLE item {columns};
            INSERT INTO item SELECT seq, seq, concat('item-', seq) FROM seq_0_to_{ITEMS - 1}""")

    # --- the books

    def postgres(self, sql: str) -> str:
        with unittest.mock.patch.dict(os.environ, PGPORT=self.port):
            return self.cluster.postgres.psql("-c", sql)

    def books(self) -> Books:
        balances = "SELECT sum(bal) FROM acct"
        return Books(int(self.postgres(balances)), int(self.cluster.mariadb.sql(balances)),
                     int(self.postgres("SELECT count(*) FROM loaded")))

    def expect(self, effect: Books, transactions: int) -> None:
        self.expected = Books(*(total + transactions * change for total, change in zip(self.expected, effect)))

    def check_books(self) -> None:
        if (found := self.books()) != self.expected:
            raise Failure(f"the loads have reported {self.expected}, but the databases have {found}")
        if found.loaded:
            self.postgres("TRUNCATE loaded")
            self.expected = found._replace(loaded=0)

    # --- the command of each language

    @property
    def c(self) -> list[Any]:
        return [f"{self.own_build}/tests/bench/loads/.libs/load"]

    @property
    def python(self) -> list[Any]:
        return [sys.executable, "-B", LOADS / "load.py"]

    @functools.cached_property
    def go(self) -> list[Any]:
        package = self.sources / "clients/go"
        has_joining = any("\nfunc Joining(" in file.read_text("utf-8") for file in package.glob("*.go"))
        files = [file for file in sorted(LOADS.glob("*.go")) if has_joining or file.name != "joining.go"]
        return [golang.build(self.cluster.path("load"), *files, package=package)]

    @functools.cached_property
    def java(self) -> list[Any]:
        with unittest.mock.patch.dict(os.environ, TXC_BUILD=self.own_build):
            classes, _, *libraries = jvm.javac(self.cluster.path("classes"), [LOADS / "Load.java"], *jvm.JDBC,
                                               txcoord=jvm.library_of_make)
        path = [classes, f"{self.cluster.build}/clients/java/txcoord.jar", *libraries]
        return jvm.java(path, "Load", properties=self.cluster.properties, options=["-XX:+UseSerialGC"])

    @functools.cached_property
    def node(self) -> list[Any]:
        if not (self.sources / "clients/node").exists():
            raise Failure(f"{self.sources} has no package for Node.js")
        return nodejs.command(Path(self.cluster.path("node")), LOADS / "load.ts", self.sources)

    def start(self, language: str, way: str, is_global: bool, clients: int) -> list[Program]:
        """Each client has accounts of its own, so no two conflict."""
        share = ACCOUNTS // clients
        command = [*getattr(self, language), way, "global" if is_global else "plain"]
        return [Program([*command, str(client * share), str(share)], self.environment, self.cluster.path("load.log"))
                for client in range(clients)]


@contextlib.contextmanager
def open_stage(build: str, own_build: str, options: argparse.Namespace) -> Iterator[Stage]:
    settings = DEFAULT_TIMES | {"mariadb": order_entry.BINARY_LOG if options.binlog else ()}
    network = Loopback(options.replicas) if options.replicas > 1 else None
    with jvm.jdbc_cluster(ACCOUNTS, settings, build=build, agents=agents(options), replicas=options.replicas,
                          network=network) as cluster:
        yield Stage(cluster, own_build)
