#!/usr/bin/env python3
"""Moves money from an account in one database to an account in another one. doc/guide/tutorial.md explains it.

Run it in the directory in which contrib/dev or "txcoord dev --tutorial" runs, with the names of two databases.
"""
import argparse
import os
import signal
import sys
from pathlib import Path

from sqlalchemy import Column, Integer, create_engine, update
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


class CrashingDriver:
    """Only for --crash: a txcoord.Driver that kills this process just before its second commit."""

    has_committed = False  # on any connection

    def __init__(self, connection):
        self.dialect = txcoord.POSTGRESQL if connection.dialect.name == "postgresql" else txcoord.MARIADB
        self.cursor, self.Error = connection.connection.cursor(), connection.dialect.dbapi.Error
        self.discard = connection.invalidate

    def begin(self):
        """The connection is already in autocommit mode."""

    def run(self, sql):
        if "COMMIT PREPARED" in sql or "XA COMMIT" in sql:
            if CrashingDriver.has_committed:
                print("one database has committed, the other has not: kill -9", flush=True)
                os.kill(os.getpid(), signal.SIGKILL)
            CrashingDriver.has_committed = True
        try:
            self.cursor.execute(sql)
        except self.Error as error:
            return txcoord.Reply(lost=True, text=str(error))
        row = self.cursor.fetchone() if self.cursor.description else None
        return txcoord.Reply(tag=getattr(self.cursor, "statusmessage", ""), values=row or ())

    def end(self):
        self.cursor.close()


def transfer_and_crash(client, names, amount):
    first, second = names
    with first.connect() as payer, second.connect() as payee, client.begin() as tx:
        for connection, model, change in (payee, Payee, amount), (payer, Payer, -amount):
            connection.execution_options(isolation_level="AUTOCOMMIT")
            tx.enlist(names[connection.engine], CrashingDriver(connection))
            if connection.execute(update(model).filter_by(id=1).values(bal=model.bal + change)).rowcount != 1:
                raise LookupError("no such account")
    return tx.gtrid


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
    move = transfer_and_crash if options.crash else transfer
    status = 0
    if not options.show:
        try:
            with txcoord.Client(read(options.directory / "endpoint")) as client:
                print("committed", move(client, names, options.amount))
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
