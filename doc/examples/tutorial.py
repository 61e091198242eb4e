#!/usr/bin/env python3
"""Moves money from an account in one database to an account in another one. doc/tutorial.md explains it.

Run it in the directory in which "txcoord dev" runs, with the same two URLs.
"""
import argparse
import os
import signal
import sys
from pathlib import Path

from sqlalchemy import CheckConstraint, Column, Integer, create_engine, event
from sqlalchemy.engine import make_url
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session, declarative_base

import txcoord.sqlalchemy


class Account:
    __tablename__ = "tutorial_account"
    id = Column(Integer, primary_key=True)
    balance = Column(Integer, CheckConstraint("balance >= 0"), nullable=False)


class Payer(Account, declarative_base()):
    """The table in the first database."""


class Payee(Account, declarative_base()):
    """The table in the second database."""


def transfer(client, first, second, amount):
    """Changes both accounts or neither, and returns the id of the transaction."""
    def move(session):
        session.get(Payee, 1, with_for_update=True).balance += amount
        session.flush()
        session.get(Payer, 1, with_for_update=True).balance -= amount
        return txcoord.sqlalchemy.gtrid(session)

    names = {first: first.url.database, second: second.url.database}  # each engine, and its name in txcoord
    with Session(binds={Payer: first, Payee: second}, future=True) as session:
        return txcoord.sqlalchemy.run(client, session, names, move, timeout=120)


def connect(url, model):
    """Returns an engine. The first run also creates the table, and an account with 1000."""
    driver = "postgresql+psycopg2" if url.startswith("postgres") else "mysql+pymysql"
    engine = create_engine(make_url(url).set(drivername=driver), future=True)
    try:
        model.metadata.create_all(engine)
    except DBAPIError as error:
        sys.exit(f"cannot use {engine.url!r}: {str(error.orig).splitlines()[0]}")
    with Session(engine, future=True) as session, session.begin():
        if session.get(model, 1) is None:
            session.add(model(id=1, balance=1000))
    return engine


def balance(engine, model):
    """FOR UPDATE makes the read wait for a transaction that has changed the row and has not ended yet."""
    with Session(engine, future=True) as session:
        return f"{engine.url.database} has {session.get(model, 1, with_for_update=True).balance}"


def crash_between_the_commits(engine, commits):
    """Only for --crash: gives the engine connections that kill this process just before its second commit."""
    driver, is_postgresql = engine.dialect.dbapi, engine.name == "postgresql"

    class Cursor(driver.extensions.cursor if is_postgresql else driver.cursors.Cursor):
        def execute(self, sql, *parameters):
            if "COMMIT PREPARED" in sql or "XA COMMIT" in sql:
                if commits:
                    print("one database has committed, the other has not: kill -9", flush=True)
                    os.kill(os.getpid(), signal.SIGKILL)
                commits.append(sql)
            return super().execute(sql, *parameters)

    class Connection(driver.extensions.connection if is_postgresql else driver.connections.Connection):
        def cursor(self, *_arguments, **_options):
            return Cursor(self)

    @event.listens_for(engine, "do_connect")
    def connect(_dialect, _record, arguments, options):
        if is_postgresql:
            return driver.connect(*arguments, connection_factory=Connection, **options)
        return Connection(*arguments, **options)

    engine.dispose()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("urls", nargs=2, metavar="URL")
    parser.add_argument("--amount", type=int, default=100)
    parser.add_argument("--crash", action="store_true", help="die when only one of the databases has committed")
    parser.add_argument("--show", action="store_true", help="only print the balances")
    options = parser.parse_args()
    endpoint = Path(".txcoord/endpoint")
    if not endpoint.exists():
        sys.exit(f"There is no {endpoint}: start txcoord dev in this directory first.")
    first, second = connect(options.urls[0], Payer), connect(options.urls[1], Payee)
    if options.crash:
        commits = []
        for engine in first, second:
            crash_between_the_commits(engine, commits)
    status = 0
    if not options.show:
        try:
            with txcoord.Client(endpoint.read_text().strip()) as client:
                print("committed", transfer(client, first, second, options.amount))
        except (DBAPIError, txcoord.RolledBack) as error:
            print("rolled back:", str(getattr(error, "orig", error)).splitlines()[0])
            status = 1
        except txcoord.Error as error:
            sys.exit(f"txcoord: {error}")
    print(f"{balance(first, Payer)}, {balance(second, Payee)}")
    return status


if __name__ == "__main__":
    sys.exit(main())
