# SPDX-License-Identifier: Apache-2.0
"""Customers who place orders in the example shops, and the check of the answers that they get."""
import collections
import contextlib
import http.client
import json
import time

from processes import Failure, poll
from shop import listens

CUSTOMERS, BALANCE = 100, 1_000_000
PLACED, PERHAPS, CANNOT_PAY, EXISTS, NOT_PLACED, NO_ANSWER = 201, 202, 402, 409, 503, 0


def send(port, number, item):
    """Every eleventh order is too expensive.  Its row is inserted first, so it must be rolled back."""
    body = {"customer": number % CUSTOMERS + 1, "item": item, "price": number % 90 + 1 if number % 11 else BALANCE + 1}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        try:
            connection.request("PUT", f"/orders/{number}", json.dumps(body), {"Content-Type": "application/json"})
            return connection.getresponse().status
        except (OSError, http.client.HTTPException):
            return NO_ANSWER


def place(port, number):
    """Sends an order until the answer is final, and returns all answers.  The item is the index of the attempt."""
    answers, deadline = [], time.monotonic() + 180
    while time.monotonic() < deadline:
        answers.append(send(port, number, str(len(answers))))
        if answers[-1] not in (PERHAPS, NOT_PLACED, NO_ANSWER):
            return answers
        poll(lambda: listens(port), 120, "the shop listens")
        time.sleep(0.1)  # A customer does not retry in a tight loop.
    raise Failure(f"order {number} has no final answer: {collections.Counter(answers)}")


def check_answers(cluster, answers, database="bank"):
    rows = cluster.postgres.rows("SELECT id, item FROM orders", database=database)
    stored = {int(number): int(attempt) for number, attempt in rows}
    for number, heard in answers.items():
        if number not in stored:
            is_true = heard[-1] == CANNOT_PAY and number % 11 == 0
        elif stored[number] == len(heard) - 1:
            is_true = heard[-1] == PLACED
        else:
            is_true = heard[-1] == EXISTS and heard[stored[number]] in (PERHAPS, NO_ANSWER)
        assert is_true, f"a false answer: order {number} heard {heard}, and attempt {stored.get(number)} is stored"
