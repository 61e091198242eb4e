# SPDX-License-Identifier: Apache-2.0
"""The ways of load.py that use SQLAlchemy's ORM."""
import contextlib
import os
from typing import Any

from sqlalchemy import BigInteger, Column, Integer, String, create_engine, select, text, update
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import declarative_base, sessionmaker

import txcoord.aio
from load import PG, RMS, SERIALIZABLE, Step, Way, check_changed, check_prices, options_of
from with_drivers import Psycopg

MARIADB = f"://app@/bank?unix_socket={os.environ['BENCH_MY']}"


def models() -> tuple[Any, Any]:
    """Returns the classes for one database."""
    base: Any = declarative_base()

    class Account(base):
        __tablename__ = "acct"
        id = Column(Integer, primary_key=True)
        bal = Column(BigInteger)

    class Item(base):
        __tablename__ = "item"
        id = Column(Integer, primary_key=True)
        price = Column(Integer)
        name = Column(String)

    return Account, Item


ACCOUNTS, ITEMS = zip(models(), models())


def binds(engines: list[Any]) -> dict[Any, Any]:
    return dict(zip(ACCOUNTS + ITEMS, engines + engines))


class Orm(Way):
    """psycopg2 and PyMySQL.  The called service uses psycopg without the ORM."""

    session: Any

    def __init__(self, is_global: bool, accounts: range) -> None:
        super().__init__(is_global, accounts)
        self.service = Psycopg(is_global, accounts)
        self.client = self.service.client
        engines = [create_engine("postgresql+psycopg2://"), create_engine(f"mysql+pymysql{MARIADB}")]
        self.sessions: Any = sessionmaker(binds=binds(engines))
        if is_global:
            from txcoord.sqlalchemy import GlobalSession  # The import adds listeners to all engines.
            self.sessions = sessionmaker(class_=GlobalSession, binds=binds(engines), engines=dict(zip(engines, RMS)),
                                         client=self.client)

    def update(self, database: int, amount: int) -> None:
        model = ACCOUNTS[database]
        statement = update(model).where(model.id == next(self.accounts)).values(bal=model.bal + amount)
        check_changed(self.session.execute(statement).rowcount)

    def select(self, database: int, count: int) -> None:
        model, first = ITEMS[database], next(self.accounts)
        items = self.session.scalars(select(model).where(model.id >= first, model.id < first + count))
        check_prices((item.price for item in items), first, count)

    def undo(self, database: int, amount: int) -> None:
        savepoint = self.session.begin_nested()
        self.update(database, amount)
        savepoint.rollback()

    def call(self, database: int, count: int) -> None:
        self.service.answer_call(count)

    def start_plainly(self, kind: str) -> None:
        if kind == "serializable":
            for model in ACCOUNTS:
                self.session.execute(text(SERIALIZABLE), bind_arguments={"mapper": model})
        elif kind == "locked":
            self.session.execute(text(self.plain_lock), bind_arguments={"mapper": ACCOUNTS[PG]})

    def transact(self, kind: str, steps: list[Step]) -> None:
        if not self.is_global:
            with self.sessions.begin() as self.session:
                self.start_plainly(kind)
                self.work(steps)
            return

        with self.lock(self.client, kind) as lock, self.sessions(options=options_of(kind)) as self.session:
            with self.session.snapshot() if kind == "snapshot" else self.session.begin():
                if lock:
                    self.session.guard(lock)
                self.work(steps)


class AsyncOrm(Orm):
    """asyncpg and aiomysql.  The work runs through run_sync, as each method of an AsyncSession does."""

    def __init__(self, is_global: bool, accounts: range) -> None:
        Way.__init__(self, is_global, accounts)

    async def connect(self) -> None:
        engines = [create_async_engine("postgresql+asyncpg://"), create_async_engine(f"mysql+aiomysql{MARIADB}")]
        self.sessions = async_sessionmaker(binds=binds(engines))
        if self.is_global:
            from txcoord.aio_sqlalchemy import AsyncGlobalSession
            self.client = txcoord.aio.Client()
            await self.client.open()
            self.sessions = async_sessionmaker(class_=AsyncGlobalSession, binds=binds(engines),
                                               engines=dict(zip(engines, RMS)), client=self.client)

    def work_in(self, session: Any, kind: str, steps: list[Step]) -> None:
        self.session = session
        if not self.is_global:
            self.start_plainly(kind)
        self.work(steps)

    async def transact(self, kind: str, steps: list[Step]) -> None:
        locking = self.lock(self.client, kind) if self.is_global else contextlib.nullcontext()
        options = {"options": options_of(kind)} if self.is_global else {}
        async with locking as lock, self.sessions(**options) as session, session.begin():
            if lock:
                await session.guard(lock)
            await session.run_sync(self.work_in, kind, steps)
