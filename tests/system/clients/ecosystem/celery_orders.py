# SPDX-License-Identifier: Apache-2.0
"""Tasks for test_shops.py.  The client is made at the import, so each worker inherits it through a fork."""
import os

import celery
import txcoord.sqlalchemy
from sqlalchemy import create_engine, text

app = celery.Celery(broker=os.environ["REDIS"], backend=os.environ["REDIS"])
client = txcoord.Client(os.environ["TXCOORD"])
shop, billing = create_engine(os.environ["SHOP_URL"]), create_engine(os.environ["BILLING_URL"])


@app.task
def place(number):
    def work(session):
        session.execute(text("INSERT INTO orders VALUES (:id, 1, 'tea', 5)"), {"id": number},
                        bind_arguments={"bind": shop})
        session.execute(text("UPDATE wallets SET balance = balance - 5 WHERE id = 1"), bind_arguments={"bind": billing})

    with txcoord.sqlalchemy.GlobalSession(client=client, engines={shop: "shop", billing: "billing"}) as session:
        session.run(work)
    return os.getpid()


def send(count):
    """Prints how many processes have placed the orders."""
    results = [place.delay(number) for number in range(count)]
    print(len({result.get(timeout=120) for result in results}))
