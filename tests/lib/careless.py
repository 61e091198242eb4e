# SPDX-License-Identifier: Apache-2.0
"""Careless programs, one for each interface: they run any statement in a transaction, and ignore its errors.

Each has begin(), run(rm, sql), which tells whether the statement has succeeded, and end(commit), which gives an Answer.
"""
import asyncio
import collections
import contextlib
import subprocess

import aiomysql
import asyncpg
import django.db
import psycopg
import psycopg2
import pymysql
import sqlalchemy

import txcoord.aio
import txcoord.django
import txcoord.psycopg2
from python_ways import ALIASES, set_up_django
from shop import send
from txcoord.sqlalchemy import GlobalSession

Answer = collections.namedtuple("Answer", "state retryable text")
ERRORS = (txcoord.Error, psycopg.Error, psycopg2.Error, pymysql.Error, sqlalchemy.exc.SQLAlchemyError, django.db.Error,
          asyncpg.PostgresError, asyncpg.InterfaceError, asyncpg.InternalClientError, ConnectionError)
STATES = {txcoord.RolledBack: "rolled_back", txcoord.Mixed: "mixed", txcoord.Hazard: "hazard"}


def connect_mariadb(shop, **options):
    return pymysql.connect(unix_socket=shop.mariadb.socket, user="app", database="bank", **options)


class Program(contextlib.ExitStack):
    def __init__(self, shop, conninfo):
        super().__init__()
        self.shop, self.conninfo = shop, conninfo


class C(Program):
    def __init__(self, shop, conninfo):
        super().__init__(shop, conninfo)
        command = [shop.program("tests/system/clients/enlist/enlist_commands"), shop.endpoint, conninfo, "",
                   shop.mariadb.socket, "app"]
        self.process = self.enter_context(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                           text=True, env=shop.environment()))
        self.callback(self.process.stdin.close)

    def ask(self, line):
        print(line, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().rstrip("\n")

    def begin(self):
        said = self.ask("begin")
        assert said == "1"

    def run(self, rm, sql):
        return self.ask(f"{rm} {sql}") == "1"

    def end(self, commit):
        state, retryable, text = self.ask("commit" if commit else "rollback").split(" ", 2)
        return Answer(state, retryable == "1", text)


class Agents(Program):
    def __init__(self, shop, conninfo):
        super().__init__(shop, conninfo)
        self.client = self.enter_context(txcoord.Client(shop.endpoint))

    def begin(self):
        self.tx = self.client.begin(timeout=60)

    def execute(self, rm, sql):
        self.tx.execute(rm, sql)

    def run(self, rm, sql):
        try:
            self.execute(rm, sql)
        except ERRORS:
            return False
        return True

    def finish(self, commit):
        with self.tx:
            self.tx.commit() if commit else self.tx.rollback()

    def end(self, commit):
        try:
            self.finish(commit)
        except txcoord.OutcomeError as error:
            state = next((state for kind, state in STATES.items() if isinstance(error, kind)), "unknown")
            return Answer(state, error.retryable, str(error))
        return Answer("committed" if commit else "rolled_back", False, "")


class Psycopg2(Agents):
    def connect_postgres(self):
        return psycopg2.connect(self.conninfo, connection_factory=txcoord.psycopg2.Connection)

    def begin(self):
        super().begin()
        self.connections = {"bank_pg": self.connect_postgres(), "bank_my": connect_mariadb(self.shop)}
        for rm, connection in self.connections.items():
            self.tx.enlist(rm, connection)

    def execute(self, rm, sql):
        self.connections[rm].cursor().execute(sql)

    def finish(self, commit):
        try:
            super().finish(commit)
        finally:
            for connection in self.connections.values():
                with contextlib.suppress(*ERRORS):
                    connection.close()


class Psycopg(Psycopg2):
    def connect_postgres(self):
        return psycopg.connect(self.conninfo, prepare_threshold=None)


class SQLAlchemy(Agents):
    def begin(self):
        unpooled = {"poolclass": sqlalchemy.pool.NullPool}
        self.engines = {
            "bank_pg": sqlalchemy.create_engine("postgresql+psycopg2://",
                                                creator=lambda: psycopg2.connect(self.conninfo),
                                                **unpooled),
            "bank_my": sqlalchemy.create_engine("mysql+pymysql://", creator=lambda: connect_mariadb(self.shop),
                                                **unpooled)}
        self.session = GlobalSession(engines={engine: rm for rm, engine in self.engines.items()}, client=self.client)
        for rm in self.engines:
            self.execute(rm, "SELECT 1")

    def execute(self, rm, sql):
        self.session.execute(sqlalchemy.text(sql), bind_arguments={"bind": self.engines[rm]})

    def finish(self, commit):
        with self.session:
            try:
                self.session.commit() if commit else self.session.rollback()
            except sqlalchemy.exc.SQLAlchemyError as error:  # The session refuses to commit after a lost connection.
                self.session.rollback()
                raise txcoord.RolledBack(txcoord.Code.ROLLED_BACK, str(error)) from error


class Asyncpg(Agents):
    def __init__(self, shop, conninfo):
        super().__init__(shop, conninfo)
        self.wait = self.enter_context(contextlib.closing(asyncio.new_event_loop())).run_until_complete

    async def connect(self):
        place = psycopg2.extensions.parse_dsn(self.conninfo)
        self.pg = await asyncpg.connect(host=place["host"], port=place.get("port"), user="app", database="bank",
                                        statement_cache_size=0)
        self.my = await aiomysql.connect(unix_socket=self.shop.mariadb.socket, user="app", db="bank")

    def begin(self):
        self.tx = txcoord.aio.Transaction(self.client.begin(timeout=60))
        self.wait(self.connect())
        self.wait(self.tx.enlist("bank_pg", self.pg))
        self.wait(self.tx.enlist("bank_my", self.my))

    def execute(self, rm, sql):
        self.wait((self.pg.execute if rm == "bank_pg" else self.my.query)(sql))

    async def leave(self, commit):
        with contextlib.closing(self.my), contextlib.ExitStack() as stack:
            stack.callback(self.pg.terminate)
            async with self.tx:
                await (self.tx.commit() if commit else self.tx.rollback())

    def finish(self, commit):
        self.wait(self.leave(commit))


class Django(Agents):
    def __init__(self, shop, conninfo):
        super().__init__(shop, conninfo)
        set_up_django(self, psycopg2.extensions.parse_dsn(conninfo), shop.mariadb.socket)
        self.connections = {rm: django.db.connections[alias] for alias, rm in ALIASES.items()}

    def begin(self):
        for connection in self.connections.values():
            connection.close()
        self.block = txcoord.django.atomic(self.client, ALIASES, timeout=60)
        self.block.__enter__()

    def execute(self, rm, sql):
        self.connections[rm].cursor().execute(sql)

    def finish(self, commit):
        self.block.__exit__(*((None, None, None) if commit else (LookupError, LookupError(), None)))


class Http(Program):
    """Follows the page on HTTP, and knows nothing of what its statements do.  It rolls back with DELETE."""

    def request(self, method, path, body=None):
        headers = {"Authorization": f"Bearer {self.shop.gate.key}", "Content-Type": "application/json"}
        return send(self.shop.gate.port, method, path, body, headers)

    def reply(self, rm, statements):
        row = ()
        try:
            for sql in statements:
                cursor = self.connections[rm].cursor()
                cursor.execute(sql)
                row = cursor.description and cursor.fetchone() or row
        except psycopg2.Error as error:
            return {"error": str(error), "sqlstate": error.pgcode or ""}
        except pymysql.Error as error:
            return {"error": str(error), "number": error.args[0]}
        return {"values": list(row)}

    def operate(self, method, path, **body):
        while (answer := self.request(method, self.path + path, body | self.done)).status in (202, 504):
            if answer.status == 202:
                replies = {rm: self.reply(rm, sqls) for rm, sqls in answer.body["steps"].items()}
                self.done = {"done": {"round": answer.body["round"], "replies": replies}}
        return answer

    def begin(self):
        url = self.request("POST", "/v1/transactions", {"timeout": 60}).body["url"]
        self.path, self.done = url.removeprefix(self.shop.gate.url), {}
        self.connections = {"bank_pg": psycopg2.connect(self.conninfo),
                            "bank_my": connect_mariadb(self.shop, autocommit=True)}
        self.connections["bank_pg"].autocommit = True
        for rm, dialect in ("bank_pg", "postgresql"), ("bank_my", "mariadb"):
            assert self.operate("PUT", f"/connections/{rm}", dialect=dialect).status < 300

    def run(self, rm, sql):
        return "error" not in self.reply(rm, [sql])

    def stop(self):
        return self.request("DELETE", self.path)

    def end(self, commit):
        answer = self.operate("POST", "/commit") if commit else self.stop()
        for connection in self.connections.values():
            with contextlib.suppress(pymysql.Error):
                connection.close()
        if not commit and answer.status < 300:
            return Answer("rolled_back", False, "")
        return Answer(answer.body["state"], answer.body.get("retry") == "transaction", answer.body.get("detail", ""))


class WatchfulHttp(Http):
    """Also sees that its branch in PostgreSQL has ended.  It then runs nothing more there, and tells txgate."""

    def begin(self):
        self.has_left = False
        super().begin()

    def run(self, rm, sql):
        if rm == "bank_pg" and self.has_left:
            return False
        succeeds = super().run(rm, sql)
        if rm == "bank_pg" and succeeds:
            self.has_left = self.connections[rm].info.transaction_status == 0 or sql.endswith("AND CHAIN")
        return succeeds

    def reply(self, rm, statements):
        if rm == "bank_pg" and self.has_left:
            self.has_left = False
            return {"error": "txcoord: the program has ended the branch", "sqlstate": "TXC03"}
        return super().reply(rm, statements)

    def stop(self):
        return self.operate("POST", "/rollback")
