# SPDX-License-Identifier: Apache-2.0
"""The puppet in Python.  puppets.py describes the commands.

usage: puppet.py ENDPOINT PUPPET [POSTGRESQL_DRIVER MARIADB_DRIVER]      each is the name of a class below
"""
import asyncio
import contextlib
import importlib
import inspect
import sys

import txcoord
import txcoord.aio

ACCOUNT = {"host": "127.0.0.1", "user": "app"}
loop = asyncio.new_event_loop()
asyncio.set_event_loop(loop)


class OwnError(Exception):
    """The program leaves its block with this error to roll back."""


def done(result):
    """Lets the same code use blocking drivers and those of asyncio."""
    async def wait():
        return await result

    return loop.run_until_complete(wait()) if inspect.isawaitable(result) else result


def enter(stack, block):
    if not hasattr(block, "__aenter__"):
        return stack.enter_context(block)
    entered = done(block.__aenter__())
    stack.push(lambda *error: done(block.__aexit__(*error)))
    return entered


def run(connection, sql):
    cursor = done(connection.cursor())
    done(cursor.execute(sql))
    return [row[0] for row in done(cursor.fetchall())] if cursor.description else [cursor.rowcount]


# --- drivers


class Driver:
    connection = None
    STATE = ()

    def query(self, sql):
        return run(self.connection, sql)

    exec = query

    def local(self):
        return self.connection.transaction()

    def state(self):
        replaced = [name for name, value in getattr(self.connection, "__dict__", {}).items() if callable(value)]
        return sorted(replaced) + [getattr(self.connection, name) for name in self.STATE]


class Psycopg2(Driver):
    STATE = ("autocommit", "isolation_level", "readonly", "deferrable", "status")

    def __init__(self, port, settings):
        import psycopg2
        from txcoord.psycopg2 import Connection
        self.connection = psycopg2.connect(**ACCOUNT, port=port, dbname="bank", connection_factory=Connection)
        self.connection.autocommit = "manual" not in settings
        self.connection.set_session("SERIALIZABLE" if "serializable" in settings else None, "read_only" in settings or
                                    None)

    def local(self):
        return self.connection


class Psycopg(Driver):
    STATE = ("autocommit", "isolation_level", "read_only", "deferrable", "prepare_threshold", "_notice_handlers")
    CLASS = "Connection"

    def __init__(self, port, settings):
        import psycopg
        connect = getattr(psycopg, self.CLASS).connect
        self.connection = done(connect(**ACCOUNT, port=port, dbname="bank", autocommit="manual" not in settings))
        # With prepared statements, ROLLBACK TO makes the driver send DEALLOCATE ALL, which takes the snapshot.
        # So its cache would make two runs of one sequence differ.
        self.connection.prepare_threshold = None
        self.set("isolation_level", psycopg.IsolationLevel.SERIALIZABLE if "serializable" in settings else None)
        self.set("read_only", "read_only" in settings or None)

    def set(self, name, value):
        setattr(self.connection, name, value)


class AsyncPsycopg(Psycopg):
    CLASS = "AsyncConnection"

    def set(self, name, value):
        done(getattr(self.connection, f"set_{name}")(value))


class Asyncpg(Driver):
    STATE = ("_top_xact", "_log_listeners")

    def __init__(self, port, _settings):
        import asyncpg
        # To prepare a statement takes the snapshot, so a cache would make two runs of one sequence differ.
        self.connection = done(asyncpg.connect(**ACCOUNT, port=port, database="bank", statement_cache_size=0))

    def query(self, sql):
        return [row[0] for row in done(self.connection.fetch(sql))]

    def exec(self, sql):
        return done(self.connection.execute(sql)).split()[-1:]


class PyMySql(Driver):
    MODULE, OPTIONS = "pymysql", {"ssl_disabled": True}  # The tests' relays read the statements.

    def __init__(self, port, settings):
        connect = importlib.import_module(self.MODULE).connect
        self.connection = done(connect(**ACCOUNT, port=port, db="bank", autocommit="manual" not in settings,
                                       **self.OPTIONS))
        if "reconnect" in settings:
            done(self.connection.ping(True))

    @contextlib.contextmanager
    def local(self):
        self.exec("BEGIN")
        try:
            yield
        except OwnError:
            done(self.connection.rollback())
        else:
            done(self.connection.commit())


class MySqlClient(PyMySql):
    MODULE, OPTIONS = "MySQLdb", {}


class Connector(PyMySql):
    MODULE, OPTIONS = "mysql.connector", {"collation": "utf8mb4_general_ci"}


class Aiomysql(PyMySql):
    MODULE, OPTIONS = "aiomysql", {}


# --- puppets: each command is a method, which returns a whole answer, or the values behind "ok"


class Blocking:
    CLIENT = txcoord.Client

    def __init__(self, endpoint, *drivers):
        self.lifetime, self.block = contextlib.ExitStack(), contextlib.ExitStack()
        self.client = enter(self.lifetime, self.CLIENT(endpoint))
        self.classes = dict(zip(("pg", "my"), map(globals().get, drivers)))
        self.drivers, self.tx = {}, None

    def open(self, database, arguments):
        with contextlib.suppress(Exception):  # There may be no connection, or a lost one.
            done(self.drivers[database].connection.close())
        port, *settings = arguments.split()
        self.drivers[database] = self.classes[database](int(port), settings)
        self.isolation = "serializable" if "across" in settings else "default"

    def state(self, database):
        return self.drivers[database].state()

    def ping(self, database):
        done(self.drivers[database].connection.ping(True))

    def begin(self):
        self.tx = enter(self.block, self.client.begin(isolation=self.isolation))

    def enlist(self, database):
        done(self.tx.enlist(f"bank_{database}", self.drivers[database].connection))

    def local(self, database):
        self.tx = None
        enter(self.block, self.drivers[database].local())

    def query(self, database, sql):
        return self.drivers[database].query(sql)

    def exec(self, database, sql):
        return self.drivers[database].exec(sql)

    def commit(self):
        self.block.close()
        return "committed" if self.tx else "ok"

    def rollback(self):
        with contextlib.suppress(OwnError), self.block:
            raise OwnError
        return "rolled back" if self.tx else "ok"


class Asyncio(Blocking):
    CLIENT = txcoord.aio.Client


class Framework(Blocking):
    """A framework's block always has both databases, and enlists them by itself."""

    def enlist(self, database):
        pass

    def exec(self, database, sql):
        return self.query(database, sql)


class SqlAlchemy(Framework):
    session = None

    def open(self, database, arguments):
        from sqlalchemy import create_engine
        scheme = {"pg": "postgresql+psycopg2", "my": "mysql+pymysql"}[database]
        self.drivers[database] = create_engine(f"{scheme}://app@127.0.0.1:{arguments.split()[0]}/bank",
                                               connect_args=PyMySql.OPTIONS if database == "my" else {})

    def begin(self):
        from txcoord.sqlalchemy import GlobalSession
        engines = {engine: f"bank_{database}" for database, engine in self.drivers.items()}
        self.session = enter(self.block, GlobalSession(client=self.client, engines=engines))
        enter(self.block, self.session.begin())
        self.tx = self.session.gtrid()

    def query(self, database, sql):
        from sqlalchemy import text
        result = self.session.execute(text(sql), bind_arguments={"bind": self.drivers[database]})
        return result.scalars().all() if result.returns_rows else [result.rowcount]


class Django(Framework):
    """Django takes its settings only once, so the ports cannot change."""

    def open(self, database, arguments):
        from django.conf import settings
        engine = {"pg": "django.db.backends.postgresql", "my": "django.db.backends.mysql"}[database]
        self.drivers[database] = {"ENGINE": engine, "HOST": "127.0.0.1", "PORT": arguments.split()[0], "NAME": "bank",
                                  "USER": "app"}
        if len(self.drivers) == 2 and not settings.configured:
            settings.configure(DATABASES={"default": {}, **self.drivers})

    def begin(self):
        from txcoord.django import atomic
        self.tx = enter(self.block, atomic(self.client, {"pg": "bank_pg", "my": "bank_my"}))

    def query(self, database, sql):
        from django.db import connections
        return run(connections[database], sql)


def answer_for(verb, error):
    if isinstance(error, txcoord.RolledBack) and verb in ("query", "exec"):
        return f"error {error.sqlstate}"
    if isinstance(error, txcoord.RolledBack):
        return "retry" if error.retryable else f"rolled back {error.sqlstate}"
    if isinstance(error, txcoord.OutcomeError):
        return type(error).__name__.lower()
    if error.args and type(error.args[0]) is int:
        return f"error {error.args[0]}"
    return f"error {getattr(error, 'pgcode', '') or getattr(error, 'sqlstate', '') or ''}"


def main(endpoint, kind, *drivers):
    puppet = globals()[kind](endpoint, *drivers)
    print("ready", flush=True)
    for line in sys.stdin:
        verb, *arguments = line.strip().split(" ", 2)
        try:
            answer = getattr(puppet, verb)(*arguments) or []
        except Exception as error:
            answer = f"{answer_for(verb, error)}\t{error!r}".replace("\n", " ")
        print(answer if isinstance(answer, str) else " ".join(map(str, ["ok", *answer])), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
