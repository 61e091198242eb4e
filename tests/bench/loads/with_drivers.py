# SPDX-License-Identifier: Apache-2.0
"""The ways of load.py that use a blocking driver, or agents."""
import io
import os
from typing import Any

import MySQLdb
import psycopg
import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2
from load import (COPY, PG, RMS, SELECT, UPDATE, Step, Way, check_changed, check_prices, databases_of, lines,
                  options_of, plain_begin)

MARIADB: dict[str, Any] = {"unix_socket": os.environ["BENCH_MY"], "user": "app", "database": "bank", "autocommit": True}
SIGNS = ("$1", "$2"), ("?", "?")  # of the parameters in each database


class Psycopg(Way):
    """psycopg 3 and mysqlclient."""

    def __init__(self, is_global: bool, accounts: range) -> None:
        super().__init__(is_global, accounts)
        self.client: Any = txcoord.Client() if is_global else None
        self.connections = self.connect()
        self.tx: Any = None

    def connect(self) -> list[Any]:
        return [psycopg.connect(autocommit=True), MySQLdb.connect(**MARIADB)]

    def run(self, database: int, sql: str, *values: int) -> Any:
        cursor = self.connections[database].cursor()
        cursor.execute(sql.format("%s", "%s"), values or None)
        return cursor

    def update(self, database: int, amount: int) -> None:
        check_changed(self.run(database, UPDATE, amount, next(self.accounts)).rowcount)

    def select(self, database: int, count: int) -> None:
        first = next(self.accounts)
        check_prices((row[1] for row in self.run(database, SELECT, first, first + count).fetchall()), first, count)

    def copy(self, database: int, count: int) -> None:
        with self.connections[database].cursor().copy(COPY) as copy:
            copy.write(lines(count))

    def undo(self, database: int, amount: int) -> None:
        self.run(database, "SAVEPOINT trial")
        self.update(database, amount)
        self.run(database, "ROLLBACK TO SAVEPOINT trial")

    def call(self, database: int, count: int) -> None:
        if self.is_global:
            self.tx.reattach(self.serve(self.tx.export(), count))
        else:
            self.serve(None, count)

    def answer_call(self, count: int) -> None:
        """Is called by the transaction of a framework."""
        if not self.is_global:
            self.serve(None, count)
            return
        from txcoord.propagation import RECEIPT_HEADER, Call  # The import changes how threads start.
        with Call("POST", "http://service/") as call:
            call.answered(200, {RECEIPT_HEADER: str(self.serve(call.ticket, count))})

    def serve(self, ticket: str | None, count: int) -> str | None:
        """Is the called service.  Returns the receipt."""
        if ticket is None:
            self.run(PG, "BEGIN")
            self.debit(count)
            self.run(PG, "COMMIT")
            return None
        with self.client.join(ticket) as part:
            part.enlist(RMS[PG], self.connections[PG])
            self.debit(count)
        return part.receipt

    def debit(self, count: int) -> None:
        for _ in range(count):
            Psycopg.update(self, PG, -1)

    def transact(self, kind: str, steps: list[Step]) -> None:
        if not self.is_global:
            self.transact_plainly(kind, steps)
        elif kind == "snapshot":
            with self.snapshot() as self.tx:
                self.work(steps)
        else:
            with self.lock(self.client, kind) as lock, self.client.begin(**options_of(kind)) as self.tx:
                if lock:
                    self.tx.guard(lock)
                self.enlist(databases_of(steps))
                self.work(steps)

    def transact_plainly(self, kind: str, steps: list[Step]) -> None:
        for database in databases_of(steps):
            for sql in plain_begin(kind, database):
                self.run(database, sql)
        if kind == "locked":
            self.run(PG, self.plain_lock)
        self.work(steps)
        for database in databases_of(steps):
            self.run(database, "COMMIT")

    def snapshot(self) -> Any:
        return self.client.snapshot(connections=dict(zip(RMS, self.connections)))

    def enlist(self, databases: list[int]) -> None:
        for database in databases:
            self.tx.enlist(RMS[database], self.connections[database])


class Psycopg2(Psycopg):
    """psycopg2 and PyMySQL."""

    def connect(self) -> list[Any]:
        connection = psycopg2.connect("", connection_factory=txcoord.psycopg2.Connection if self.is_global else None)
        connection.autocommit = True
        return [connection, pymysql.connect(**MARIADB)]

    def copy(self, database: int, count: int) -> None:
        self.connections[database].cursor().copy_expert(COPY, io.StringIO(lines(count)))


class Agents(Psycopg):
    """Only for global transactions.  The called service needs a connection, and has one of psycopg."""

    def update(self, database: int, amount: int) -> None:
        sql = UPDATE.format(*SIGNS[database])
        check_changed(self.tx.execute(RMS[database], sql, (amount, next(self.accounts))).affected)

    def select(self, database: int, count: int) -> None:
        first = next(self.accounts)
        rows = self.tx.execute(RMS[database], SELECT.format(*SIGNS[database]), (first, first + count))
        check_prices((row[1] for row in rows), first, count)

    def copy(self, database: int, count: int) -> None:
        self.tx.copy_in(RMS[database], COPY, [lines(count)])

    def undo(self, database: int, amount: int) -> None:
        self.tx.savepoint(RMS[database], "trial")
        self.update(database, amount)
        self.tx.rollback_to(RMS[database], "trial")

    def snapshot(self) -> Any:
        return self.client.snapshot(*RMS)

    def enlist(self, databases: list[int]) -> None:
        pass
