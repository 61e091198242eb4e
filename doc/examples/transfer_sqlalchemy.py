#!/usr/bin/env python3
"""Moves 5 from an account in PostgreSQL to one in MariaDB with a Session of SQLAlchemy, wholly or not at all.

usage: transfer_sqlalchemy.py POSTGRESQL_URL MARIADB_URL [ENDPOINTS]      postgresql+psycopg2://..., mysql+pymysql://...
"""
import sys

from sqlalchemy import BigInteger, Column, Integer, create_engine
from sqlalchemy.orm import declarative_base

import txcoord
from txcoord.sqlalchemy import GlobalSession


class Account:
    __tablename__ = "acct"
    id = Column(Integer, primary_key=True)
    bal = Column(BigInteger)


class Payer(Account, declarative_base()):
    pass


class Payee(Account, declarative_base()):
    pass


def transfer(session):
    payer, payee = session.get(Payer, 1, with_for_update=True), session.get(Payee, 1, with_for_update=True)
    if payer is None or payee is None:
        raise LookupError("no such account")
    payer.bal -= 5
    payee.bal += 5


def main():
    pg, my = (create_engine(url) for url in sys.argv[1:3])
    names = {pg: "bank_pg", my: "bank_my"}
    with txcoord.Client(sys.argv[3] if len(sys.argv) > 3 else None) as client:
        with GlobalSession(binds={Payer: pg, Payee: my}, engines=names, client=client) as session:
            try:
                # After a deadlock or a lost connection, run calls the function again, in a new transaction.
                session.run(transfer, timeout=10)
            except LookupError as error:
                sys.exit(f"rolled back: {error}")
            except txcoord.OutcomeUnknown as error:  # It may be committed, so another try could pay twice.
                sys.exit(f"{error.gtrid}: outcome unknown: do not repeat it, but ask txctl show")
    print("a transfer of 5: committed")


if __name__ == "__main__":
    main()
