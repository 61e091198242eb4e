"""The stock service reserves an item in its caller's transaction.  Any number of instances can run."""
import os

from fastapi import FastAPI
from sqlalchemy import BigInteger, Column, Text, create_engine
from sqlalchemy.orm import declarative_base, sessionmaker

from txcoord.asgi import JoinMiddleware
from txcoord.sqlalchemy import GlobalSession

engine = create_engine(os.environ["DATABASE"])
Session = sessionmaker(engine, class_=GlobalSession, engines={engine: "stock"})
app = FastAPI()
app.add_middleware(JoinMiddleware, paths=["/reservations"])


class Reservation(declarative_base()):
    __tablename__ = "reservations"
    id = Column(BigInteger, primary_key=True)
    order_id = Column(BigInteger)
    item = Column(Text)


@app.post("/reservations", status_code=201)
def reserve(order: int, item: str):
    with Session.begin() as session:
        session.add(Reservation(order_id=order, item=item))
