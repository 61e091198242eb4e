#!/usr/bin/env python3
"""Moves money from an account in one database to an account in another one. doc/guide/tutorial.md explains it.

Run it in the directory in which contrib/dev or "txcoord dev --tutorial" runs, with the names of two databases.
"""
import argparse
import os
import signal
import sys
from pathlib import Path

from sqlalchemy import Column, Integer, create_engine, event
from sqlalchemy.exc import DBAPIError
from sqlalchemy.orm import Session, declarative_base

import txcoord
from txcoord.sqlalchemy import GlobalSession


class Account:
    __tablename__ = "acct"
    id = Column(Integer, primary_key=True)
    bal = Column(Integer)


class Payer(Account, declarative_base()):
    """The table in the first database."""


class Payee(Account, declarative_base()):
    """The table in the second database."""


def account(session, model):
    """Locks the account.  This waits for a transaction that has changed the row and has not ended yet."""
    found = session.get(model, 1, with_for_update=True)
    if found is None:
        raise LookupError("no such account")
    return found


def transfer(client, names, amount):
    """Changes both accounts or neither.  names has the two engines, each with its name in txcoord."""
    def move(session):
        account(session, Payee).bal += amount
        session.flush()
        account(session, Payer).bal -= amount
        return session.gtrid()

    first, second = names
    with GlobalSession(binds={Payer: first, Payee: second}, engines=names, client=client) as session:
        return session.run(move, timeout=120)


def read(path):
    if not path.exists():
        sys.exit(f"There is no {path}: start contrib/dev in this directory, and use the names that it prints.")
    return path.read_text().strip()


def balance(engine, model):
    with Session(engine) as session:
        return account(session, model).bal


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
    parser.add_argument("names", nargs=2, metavar="NAME")
    parser.add_argument("--directory", type=Path, default=".txcoord", help="that of txcoord dev")
    parser.add_argument("--amount", type=int, default=100)
    parser.add_argument("--crash", action="store_true", help="die when only one of the databases has committed")
    parser.add_argument("--show", action="store_true", help="only print the balances")
    options = parser.parse_args()
    # txcoord dev writes a URL for each database.  Your own program can use its usual URLs.
    names = {create_engine(read(options.directory / f"databases/{name}.url")): name
             for name in options.names}
    first, second = names
    if options.crash:
        commits = []
        for engine in first, second:
            crash_between_the_commits(engine, commits)
    status = 0
    if not options.show:
        try:
            with txcoord.Client(read(options.directory / "endpoint")) as client:
                print("committed", transfer(client, names, options.amount))
        except (DBAPIError, txcoord.RolledBack) as error:
            print("rolled back:", str(getattr(error, "orig", error)).splitlines()[0])
            status = 1
        except txcoord.OutcomeUnknown as error:  # It may be committed, so another try could pay twice.
            sys.exit(f"{error.gtrid}: outcome unknown: do not repeat it, but ask txctl show")
        except txcoord.Error as error:
            sys.exit(f"txcoord: {error}")
    print(f"{names[first]} has {balance(first, Payer)}, {names[second]} has {balance(second, Payee)}")
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (LookupError, DBAPIError) as failure:
        sys.exit(str(failure).splitlines()[0])
