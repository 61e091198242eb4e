"""A shop with its orders in PostgreSQL and its wallets in MariaDB, with FastAPI and SQLAlchemy's asyncio."""
import contextlib
import logging
import os

import pydantic
import txcoord
from fastapi import FastAPI, HTTPException
from fastapi.responses import PlainTextResponse
from sqlalchemy import BigInteger, update
from sqlalchemy.exc import IntegrityError
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column
from txcoord.aio_sqlalchemy import AsyncGlobalSession


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(BigInteger, primary_key=True)
    customer: Mapped[int]
    item: Mapped[str]
    price: Mapped[int]


class Wallet(Base):
    __tablename__ = "wallets"
    id: Mapped[int] = mapped_column(primary_key=True)
    balance: Mapped[int]


class Request(pydantic.BaseModel):
    customer: int
    item: str
    price: pydantic.PositiveInt


shop = create_async_engine(os.environ["SHOP_URL"])
billing = create_async_engine(os.environ["BILLING_URL"])
# These sessions find txcoord through $TXCOORD.  A route that uses only one database can keep a plain AsyncSession.
sessions = async_sessionmaker(class_=AsyncGlobalSession, binds={Order: shop, Wallet: billing},
                              engines={shop: "shop", billing: "billing"}, options={"timeout": 10})


@contextlib.asynccontextmanager
async def lifespan(app):
    yield
    await shop.dispose()
    await billing.dispose()


app = FastAPI(lifespan=lifespan)


async def place(order):
    """Stores the order and takes its price, or does neither."""
    async with sessions() as session:
        session.add(order)
        paid = await session.execute(update(Wallet).where(Wallet.id == order.customer, Wallet.balance >= order.price)
                                     .values(balance=Wallet.balance - order.price))
        if paid.rowcount != 1:
            raise HTTPException(402, "the customer cannot pay")
        await session.commit()


@app.put("/orders/{number}")
async def put_order(number: int, request: Request):
    try:
        await place(Order(id=number, **request.model_dump()))
        return PlainTextResponse("placed\n", 201)
    except HTTPException:
        raise
    except IntegrityError:
        return PlainTextResponse("an order with this number exists\n", 409)
    except Exception as error:
        logging.warning("order %d: %r", number, error)
        if isinstance(error, (txcoord.Mixed, txcoord.Hazard)):
            return PlainTextResponse("placed in part: call the shop\n", 500)
        if isinstance(error, txcoord.OutcomeUnknown):
            return PlainTextResponse("perhaps placed: send it again\n", 202)
        return PlainTextResponse("not placed: send it again\n", 503)
