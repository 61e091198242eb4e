#!/usr/bin/env python3
"""Books an order in PostgreSQL, takes the item from MariaDB and charges a card, in one transaction over HTTP.

usage: TXGATE=http://127.0.0.1:7480 TXGATE_KEY=... order.py ORDER ITEM CARD AMOUNT

For a gateway on another machine, use https://, and name the cluster's ca.pem in TXCOORD_CA.

It needs only Python's own library.  shop.sql has the tables, and payment_service.py is the resource manager "payment".
"""
import http.client
import json
import os
import random
import re
import ssl
import sys
import time
import urllib.error
import urllib.request

PRIVATE = re.compile(r"https://|http://(127(\.\d+){3}|localhost|\[::1\])(:\d+)?(/|$)")


class Problem(Exception):
    """An error of txgate; its attributes are those of the JSON."""

    def __init__(self, problem):
        super().__init__(problem["detail"])
        self.retry, self.sqlstate = problem["retry"], problem.get("sqlstate")
        self.state = problem.get("state")


class OutcomeUnknown(Exception):
    """The transaction with this URL may be committed."""


class Gateway:
    def __init__(self, url, key):
        self.url, self.key = url, key
        self.tls = ssl.create_default_context(cafile=os.environ.get("TXCOORD_CA"))

    def send(self, method, url, body):
        if not PRIVATE.match(url) and os.environ.get("TXCOORD_PLAIN_TEXT") != "1":
            raise ValueError("the key would cross the network in plain text: use https://, or set TXCOORD_PLAIN_TEXT=1")
        headers = {"Authorization": f"Bearer {self.key}", "Content-Type": "application/json"}
        try:
            with urllib.request.urlopen(urllib.request.Request(url, json.dumps(body).encode(), headers, method=method),
                                        timeout=70, context=self.tls) as answer:
                return json.loads(answer.read() or "null")
        except urllib.error.HTTPError as error:
            if error.headers.get_content_type() != "application/problem+json":
                raise  # a proxy's page says nothing about the transaction
            raise Problem(json.load(error)) from None
        except urllib.error.URLError as error:
            if isinstance(error.reason, ssl.SSLCertVerificationError):  # A repetition would not help.
                raise ValueError(f"{error.reason}: TXCOORD_CA must name the cluster's ca.pem") from None
            raise

    def request(self, method, url, body):
        """Sends a request until it is answered, for two minutes at most."""
        end, pause = time.monotonic() + 120, 0.01
        while True:
            try:
                return self.send(method, url, body)
            except (Problem, OSError, http.client.HTTPException) as error:
                if getattr(error, "retry", "request") != "request" or time.monotonic() > end:
                    raise
            time.sleep(random.uniform(0, pause))
            pause = min(2 * pause, 1)

    def commit(self, url):
        try:
            self.request("POST", f"{url}/commit", {})
        except (Problem, OSError, ValueError, http.client.HTTPException) as error:
            if getattr(error, "state", None) in ("rolled_back", "mixed", "hazard"):
                raise
            raise OutcomeUnknown(url) from error

    def run(self, statements, tries=10):
        """Runs the statements in one transaction and commits it.  Each SQL statement must change one row."""
        for attempt in range(1, tries + 1):
            url = self.request("POST", f"{self.url}/v1/transactions", {"timeout": 30})["url"]
            try:
                for number, statement in enumerate(statements, 1):
                    result = self.request("PUT", f"{url}/statements/{number}", statement)
                    if "sql" in statement and result["affected"] != 1:
                        self.request("DELETE", url, {})
                        raise LookupError(f"no such row: {statement['sql']}")
                self.commit(url)
                return
            except Problem as problem:
                if problem.retry != "transaction" or attempt == tries:
                    raise
            time.sleep(random.uniform(0, 0.01 * 2**attempt))


def book(gateway, number, item, card, amount):
    """False: this order was booked before."""
    try:
        gateway.run([
            {"rm": "bank_pg", "sql": "INSERT INTO orders VALUES ($1, $2, $3)",
             "params": [number, item, {"decimal": amount}]},
            {"rm": "bank_my", "sql": "UPDATE stock SET n = n - 1 WHERE item = ?", "params": [item]},
            {"rm": "payment", "call": "charge", "body": {"card": card, "amount": amount}}])
    except Problem as problem:
        if problem.sqlstate == "23505":  # unique_violation
            return False
        raise
    return True


def main(number, item, card, amount):
    try:
        is_new = book(Gateway(os.environ["TXGATE"], os.environ["TXGATE_KEY"]), number, int(item), int(card), amount)
    except OutcomeUnknown as unknown:  # The primary key of the orders makes another run safe.
        return f"order {number}: outcome unknown for {unknown}: run this again, with the same number"
    except (Problem, LookupError, ValueError) as problem:
        return f"order {number}: {problem}"
    print(f"order {number}", "is booked" if is_new else "was booked before")
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 5 else __doc__)
