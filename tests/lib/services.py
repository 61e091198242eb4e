# SPDX-License-Identifier: Apache-2.0
"""Runs the four services of doc/examples/propagation, each with its own database, account and key."""
import contextlib
import os
import secrets
import signal
import string
import sys
import types
import unittest.mock
from pathlib import Path

import ecosystem
import golang
import jvm
from cluster import Cluster, Failure, Process, poll
from databases import MariaDb, Postgres, free_port
from ecosystem import EXAMPLES, call
from keys import Keyed
from paths import TOP
from shop import Gateway, listens

DATABASES = ("orders", "stock", "billing", "shipping")
PROGRAMS = ("orders", "stock1", "stock2", "nginx", "billing", "shipping")


class Services(Cluster):
    def __init__(self, **settings):
        keys = Keyed(3, {name: name for name in DATABASES}, os.environ["TXC_BUILD"])
        for name in DATABASES:
            keys.new("client", name, "--rm", name)
        keys.new("operator", "operator")
        keys.write()
        super().__init__(agents=DATABASES, replicas=3, network=keys, settings=settings)
        self.variables = {"TXCOORD_KEY": keys.key("operator"), "TXCOORD_KEYRING": keys.keyring}
        self.ports = {name: free_port() for name in PROGRAMS}
        self.called = {"STOCK": self.ports["nginx"], "BILLING": self.ports["billing"],
                       "SHIPPING": self.ports["shipping"]}
        self.sources = ecosystem.copy(EXAMPLES / "propagation", self.folder)
        self.password, self.class_path = secrets.token_hex(), None

        # Go reaches txcoord through txgate.
        key = Path(keys.key("shipping")).read_text(encoding="ascii").splitlines()[-1]
        self.gate = Gateway(self, keys=types.SimpleNamespace(keyring=keys.keyring, key=key))

    def start_databases(self):
        """Other users of this machine reach only the port of PostgreSQL, which asks for a password."""
        rules = self.write("pg_hba.conf", "local all all trust\nhost orders orders 127.0.0.1/32 scram-sha-256\n")
        self.postgres = Postgres(self.path("pg"), ["listen_addresses=127.0.0.1", f"hba_file={rules}"])
        self.mariadb = MariaDb(self.path("my"))
        for server in self.postgres, self.mariadb:
            os.chmod(server.folder, 0o700)
            server.start()
        for name, schema in ("orders", EXAMPLES / "shop.sql"), ("stock", self.sources / "stock.sql"):
            self.postgres.psql("-c", f"CREATE DATABASE {name}", "-c",
                               f"CREATE ROLE {name} LOGIN PASSWORD '{self.password}'", database="postgres")
            self.postgres.psql("-f", schema, database=name)
            self.postgres.grant_tables(name, name)
            self.postgres.install(name, agent=f"agent_{name}", app=name)
            self.sections[name] = f"""    {name}
        plugin = pgsql
        conninfo = "{self.postgres.conninfo(f"agent_{name}", name)}"
"""
        for name, schema, rights in (("billing", EXAMPLES / "billing.sql", "SELECT, UPDATE ON wallets"),
                                     ("shipping", self.sources / "shipping.sql", "INSERT ON labels")):
            self.mariadb.sql(f"CREATE DATABASE {name}; USE {name};\n{schema.read_text()}"
                             f"CREATE USER {name}@localhost; GRANT {rights} TO {name}@localhost", None)
            self.mariadb.install(name, agent=f"agent_{name}", app=name, whole_database=False)
            self.sections[name] = f"""    {name}
        plugin = mysql
        socket = "{self.mariadb.socket}"
        user = agent_{name}
        database = {name}
"""

    def compile(self):
        ecosystem.install_jars()
        self.class_path = ecosystem.class_path(self.sources / "orders")
        call("cc", "-O2", "billing.c", "-o", "billing", f"-I{TOP}/src/include", f"-I{self.build}/src/include",
             f"-L{self.build}/src/libtxcoord/.libs", "-ltxcoord-mysql", "-ltxcoord",
             *call("pkg-config", "--cflags", "--libs", "libmariadb", "libmicrohttpd").split(), cwd=self.sources)
        golang.build(self.sources / "shipping", self.sources / "shipping.go")

    def command(self, name):
        """Returns the command of a program, and its own variables."""
        port = str(self.ports[name])
        if name == "orders":
            url = f"jdbc:postgresql://127.0.0.1:{os.environ['PGPORT']}/orders?user=orders&password={self.password}"
            return jvm.java(self.class_path, "orders.Application"), \
                {"PORT": port, "DATABASE": url, **{key: f"http://127.0.0.1:{to}" for key, to in self.called.items()}}
        if name == "billing":
            return [str(self.sources / "billing"), self.endpoint, port, self.mariadb.socket], {}
        if name == "shipping":
            return [str(self.sources / "shipping")], \
                {"PORT": port, "DATABASE": f"shipping@unix({self.mariadb.socket})/shipping", **self.gate.environment()}
        if name == "nginx":
            text = string.Template((self.sources / "nginx.conf").read_text()).substitute(self.ports)
            return ["nginx", "-p", self.folder, "-c", self.write("nginx.conf", text)], {}
        return [sys.executable, "-m", "uvicorn", f"--app-dir={self.sources}", f"--port={port}", "stock:app"], \
            {"DATABASE": f"postgresql+psycopg2://stock@/stock?host={self.postgres.folder}"}

    def start_programs(self, *names):
        """Kills those that run."""
        for name in names:
            if name in self.processes:
                self.processes[name].kill()
            command, own = self.command(name)
            own |= {"TXCOORD": self.endpoint, "TXCOORD_KEY": self.network.key(name.rstrip("12")),
                    "PYTHONPATH": f"{TOP}/clients/python"}
            self.processes[name] = Process(command, self.path(f"{name}.log"), env=self.environment() | own)
        for name in names:
            poll(lambda: listens(self.ports[name]) or not self.processes[name].running(), 120, f"{name} listens")
            if not self.processes[name].running():
                raise Failure(f"{name} has ended:\n{self.tail(name, 40)}")


@contextlib.contextmanager
def installation(**settings):
    """Gives Services whose databases and daemons run."""
    with unittest.mock.patch.dict(os.environ, PGPORT=str(free_port())), Services(**settings) as services:
        services.start_databases()
        services.start_daemons()
        services.gate.start()
        yield services


def main():
    print("starting four databases, txcoord and the services; the first time takes some minutes", flush=True)
    with contextlib.suppress(KeyboardInterrupt), installation() as services:
        services.compile()
        services.start_programs(*PROGRAMS)
        psql = f"psql -h {services.postgres.folder} -p {os.environ['PGPORT']} -U postgres"
        url = f"127.0.0.1:{services.ports['orders']}/orders"
        print(f"""
Place an order, and one that the customer cannot pay:
  curl -X PUT --json '{{"customer": 1, "item": "tea", "price": 5}}' {url}/1
  curl -X PUT --json '{{"customer": 1, "item": "yacht", "price": 9000000}}' {url}/2
Each database shows only the first one:
  {psql} orders -c 'TABLE orders'
  {psql} stock -c 'TABLE reservations'
  mariadb --no-defaults -S {services.mariadb.socket} -u root billing -e 'SELECT * FROM wallets LIMIT 1'
  mariadb --no-defaults -S {services.mariadb.socket} -u root shipping -e 'SELECT * FROM labels'
The logs are in {services.folder}. Ctrl-C stops and deletes everything.""", flush=True)
        signal.pause()


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"contrib/propagation: {failure}")
