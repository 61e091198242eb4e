# SPDX-License-Identifier: Apache-2.0
"""Times each feature through each interface, beside the same work with the plain driver.

The directory loads has one program for each language.  Its arguments are WAY plain|global FIRST_ACCOUNT ACCOUNTS.  It
stays alive, and answers each line of its input with one line:

    SECONDS KIND N_STEPS ACTION DATABASE NUMBER ...        asks it to repeat a transaction, at least once
    TRANSACTIONS SECONDS                                   is its answer

KIND is default, serializable, snapshot, or locked.  A locked transaction is guarded by a lock, and its plain
counterpart takes an advisory lock of PostgreSQL.  DATABASE is 0 for PostgreSQL, and 1 for MariaDB.  The actions are:

    update    adds NUMBER to the program's next account
    select    reads NUMBER items, and checks the sum of their prices
    copy      loads NUMBER rows with COPY
    undo      sets a savepoint, updates, and rolls back to the savepoint
    call      calls a service in the same process, which takes 1 from each of NUMBER accounts

A program exits after any error.  The balances and the loaded rows are checked here.

Where agents run the SQL, the plain counterparts are libpq and libmariadb for C, psycopg 3 and mysqlclient for Python,
Go's database/sql for HTTP, and psql and mariadb for txsql.  psycopg 3 runs without its C extension, so it reads large
results slowly.  The plain counterpart of a snapshot reads each database at its own moment.  Go and Node.js call their
service over HTTP, and the others directly; under SQLAlchemy and Django it uses psycopg 3 without the ORM.  The JVM's
compiler is still at work in these short rounds.
"""
import argparse
import contextlib
import dataclasses
import statistics
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from bench import spread
from cluster import Failure
from stage import Books, Program, Stage, open_stage

PG, MY = 0, 1
SECONDS, ROUNDS = 0.07, 5
SIZES = ("small", "large")

type Step = tuple[str, int, int]
type Row = dict[str, Any]


def transfers(count: int) -> list[Step]:
    return [("update", PG, -1), ("update", MY, 1)] * count


def queries(rows: int) -> list[Step]:
    return [("select", PG, rows), ("select", MY, rows)]


class Feature(NamedTuple):
    kind: str
    steps: Callable[[int], list[Step]]
    sizes: tuple[int, int]
    text: str  # says what a transaction of size N does


FEATURES = {
    "transfer": Feature("default", transfers, (1, 25), "updates N rows in each database, one by one"),
    "read": Feature("default", lambda n: queries(1) * n, (1, 25), "reads N rows in each database, one by one"),
    "result": Feature("default", queries, (300, 8000), "reads N rows in each database, with one query"),
    "copy": Feature("default", lambda n: [("copy", PG, n), *transfers(1)], (100, 8000),
                    "loads N rows into PostgreSQL with `COPY`, and makes a transfer"),
    "savepoints": Feature("default", lambda n: [*transfers(1), *[("undo", PG, 7), ("undo", MY, 7)] * n], (1, 10),
                          "makes a transfer, and undoes N updates in each database"),
    "snapshot": Feature("snapshot", queries, (1, 2000), "reads N rows in each database, at one moment"),
    "serializable": Feature("serializable", lambda n: (queries(1) + transfers(1)) * n, (1, 12),
                            "reads N rows and updates N rows in each database, as `SERIALIZABLE`"),
    "lock": Feature("locked", transfers, (1, 25), "takes a lock, and updates N rows in each database"),
    "call": Feature("default", lambda n: [*[("update", MY, 1)] * n, ("call", PG, n)], (1, 25),
                    "updates N rows in MariaDB, and calls a service that updates N rows in PostgreSQL"),
}


class Interface(NamedTuple):
    label: str
    language: str
    way: str
    lacks: tuple[str, ...] = ()  # features
    plain_way: str = ""  # if it is not the same way
    warm_up: int = 0  # in rounds, for a just-in-time compiler: at the start, and a tenth of it before each cell


ONLY_SQL = ("copy", "snapshot", "lock")  # what an interface lacks that has only statements
INTERFACES = {
    "c": Interface("C, own connections", "c", "own"),
    "c-agents": Interface("C, through agents", "c", "agents"),
    "tx": Interface("X/Open TX", "c", "tx", ("snapshot", "call")),
    "python-agents": Interface("Python, through agents", "python", "with_drivers.Agents",
                               plain_way="with_drivers.Psycopg"),
    "psycopg": Interface("psycopg 3, mysqlclient", "python", "with_drivers.Psycopg"),
    "psycopg2": Interface("psycopg2, PyMySQL", "python", "with_drivers.Psycopg2"),
    "asyncpg": Interface("asyncpg, aiomysql", "python", "with_asyncio.Asyncpg"),
    "sqlalchemy": Interface("SQLAlchemy", "python", "with_sqlalchemy.Orm", ("copy",)),
    "sqlalchemy-async": Interface("SQLAlchemy with asyncio", "python", "with_sqlalchemy.AsyncOrm",
                                  ("copy", "snapshot", "call")),
    "django": Interface("Django", "python", "with_django.Django", ("copy",)),
    "java": Interface("Java, JDBC", "java", "jdbc", ("snapshot", "lock"), warm_up=80),
    "go": Interface("Go, pools that join", "go", "joining", ONLY_SQL),
    "go-conn": Interface("Go, `tx.Conn`", "go", "sql", ONLY_SQL),
    "pgx": Interface("Go, pgx", "go", "pgx", ("snapshot", "lock")),
    "gorm": Interface("Go, GORM", "go", "gorm", ONLY_SQL),
    "node": Interface("Node.js, `pg`, `mysql2`", "node", "drivers", ONLY_SQL, warm_up=40),
    "http": Interface("HTTP, through agents", "go", "http", ("copy", "call", "lock")),
    "txsql": Interface("txsql", "python", "with_shells.Shells", ("call", "lock")),
}


def effect(steps: list[Step]) -> Books:
    """Returns what one transaction adds to the books."""
    def total(action: str, database: int) -> int:
        return sum(number for *which, number in steps if which == [action, database])

    return Books(total("update", PG) - total("call", PG), total("update", MY), total("copy", PG))


@dataclasses.dataclass
class Side:
    """The clients of one interface, which commit plainly or through one build.  Each is a process."""

    stage: Stage
    interface: Interface
    is_global: bool
    clients: int
    programs: list[Program] = dataclasses.field(default_factory=list)

    def rate(self, seconds: float, kind: str, steps: list[Step]) -> float:
        """Returns the transactions a second."""
        if not self.programs:
            way = self.interface.way if self.is_global else self.interface.plain_way or self.interface.way
            self.programs = self.stage.start(self.interface.language, way, self.is_global, self.clients)
        words = [f"{seconds:f}", kind, len(steps), *(word for step in steps for word in step)]
        for program in self.programs:
            program.tell(" ".join(map(str, words)))
        answers = [program.answer().split() for program in self.programs]
        self.stage.expect(effect(steps), sum(int(count) for count, _ in answers))
        return sum(int(count) / float(taken) for count, taken in answers)

    def close(self) -> None:
        while self.programs:
            self.programs.pop().kill()


def warm_up(sides: dict[str, Side], seconds: float, kind: str, steps: list[Step]) -> dict[str, Side]:
    """Returns the sides that can run this transaction.  Only the other build may lack a feature."""
    able = {}
    for name, side in sides.items():
        try:
            side.rate(seconds, kind, steps)
            able[name] = side
        except Failure as failure:
            if name != "before":
                raise
            side.close()
            print(f"  the other build cannot run this: {str(failure).splitlines()[-1][:100]}")
    return able


def measure(sides: dict[str, Side], options: argparse.Namespace, kind: str, steps: list[Step]) -> Row:
    """The plain commits run between the two builds, whose order changes in each round."""
    sides = warm_up(sides, options.seconds * max(0.5, sides["ours"].interface.warm_up / 10), kind, steps)
    rates: dict[str, list[float]] = {name: [] for name in sides}
    for turn in range(options.rounds):
        for name in list(sides)[::-1 if turn % 2 else 1]:
            rates[name].append(sides[name].rate(options.seconds, kind, steps))
    for stage in {side.stage for side in sides.values()}:
        stage.check_books()

    return {"ratio": spread(rates["ours"], rates["plain"]),
            "ratio_before": spread(rates["before"], rates["plain"]) if "before" in rates else None,
            **{name: round(statistics.median(own), 1) for name, own in rates.items()}}


def line(row: Row) -> str:
    def ratio(figures: list[float] | None) -> str:
        return "{:5.2f} ({:.2f}-{:.2f})".format(*figures) if figures else ""

    plain_us, our_us = (row["clients"] * 1e6 / row[name] for name in ("plain", "ours"))
    return (f"{row['interface']:17} {row['feature']:13} {row['size']:5} {row['clients']:7} {plain_us:9.0f} "
            f"{our_us:10.0f}  {ratio(row['ratio']):18} {ratio(row['ratio_before'])}").rstrip()


def rows_of(name: str, stages: list[Stage], clients: int, options: argparse.Namespace) -> Iterator[Row]:
    interface = INTERFACES[name]
    sides = {"ours": Side(stages[0], interface, True, clients), "plain": Side(stages[0], interface, False, clients)}
    if stages[1:]:
        sides["before"] = Side(stages[1], interface, True, clients)

    with contextlib.ExitStack() as stack:
        for side in sides.values():
            stack.callback(side.close)
        sides = warm_up(sides, interface.warm_up * options.seconds, "default", transfers(1))
        for feature in options.kinds or FEATURES:
            kind, steps, sizes, _ = FEATURES[feature]
            for size_name, size in zip(SIZES, sizes):
                if feature not in interface.lacks and size_name in options.sizes:
                    yield {"name": f"interfaces/{name}/{feature}/{size_name}", "interface": name, "feature": feature,
                           "size": size, "clients": clients, **measure(sides, options, kind, steps(size))}


def interfaces(options: argparse.Namespace) -> list[Row]:
    """each feature through each interface, with a small and a large input, against the plain driver"""
    head = (f"{'interface':17} {'feature':13} {'size':>5} clients  plain µs txcoord µs  {'ratio (range)':18} "
            f"{'the other build' if options.before else ''}").rstrip()
    rows = []
    with contextlib.ExitStack() as stack:
        stages = [stack.enter_context(open_stage(options.build, options.build, options))]
        if options.before:
            stages.append(stack.enter_context(open_stage(options.before, options.build, options)))
        print(f"rounds: {options.rounds} of {options.seconds} s; replicas: {options.replicas}; "
              f"binary log: {options.binlog}\n{head}")
        for clients in options.clients or (1,):
            for name in options.interfaces or INTERFACES:
                for row in rows_of(name, stages, clients, options):
                    print(line(row), flush=True)
                    rows.append(row)

    print(f"\nThe same, with the worst ratio first:\n{head}")
    print("\n".join(map(line, sorted(rows, key=lambda row: row["ratio"][0]))))
    return rows
