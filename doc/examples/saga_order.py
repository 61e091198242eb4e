#!/usr/bin/env python3
"""An order as a saga: reserve the item, charge the card, ship.  If a step fails, those before it are undone.

usage: saga_order.py ORDER ITEM CARD AMOUNT ADDRESS      starts an order, and works until it has ended

It needs the tables of http/shop.sql and sql/postgresql/saga.sql, and http/payment_service.py as the resource manager
"payment".
"""
import sys
import time

import txcoord
from txcoord.saga import Abort, Saga, Step


def reserve(tx, order):
    taken = tx.execute("bank_my", "UPDATE stock SET n = n - 1 WHERE item = ? AND n > 0", [order["item"]])
    if taken.affected == 0:
        raise Abort("sold out")


def release(tx, order):
    returned = tx.execute("bank_my", "UPDATE stock SET n = n + 1 WHERE item = ?", [order["item"]])
    if returned.affected != 1:
        raise LookupError("no such item")


def pay(tx, order):
    return tx.call("payment", "charge", {"card": order["card"], "amount": order["amount"]})  # adds its receipt


def refund(tx, order):
    tx.call("payment", "refund", {"card": order["card"], "amount": order["amount"]})


def ship(tx, order):
    tx.execute("bank_pg", "INSERT INTO shipment VALUES ($1, $2)", [order["receipt"], order["address"]])


STEPS = [Step("reserve", reserve, undo=release), Step("pay", pay, undo=refund), Step("ship", ship)]
ORDER = Saga("order", STEPS, rm="bank_pg", dialect="postgresql")


def main(number, item, card, amount, address):
    order = {"item": int(item), "card": int(card), "amount": amount, "address": address}
    with txcoord.Client() as client:
        try:
            txcoord.run(client, lambda tx: ORDER.start(tx, number, order))
        except txcoord.OutcomeUnknown:  # A second start with the same number changes nothing.
            return f"order {number}: outcome unknown: run this again, with the same number"
        while (record := ORDER.get(client, number)).state in ("running", "undoing"):
            if not ORDER.work(client):  # usually other processes do this, for all orders
                time.sleep(0.2)
    print(f"order {number} is {record.state}", record.error or record.reason)
    return record.state != "done"


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 6 else __doc__)
