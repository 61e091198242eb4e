#!/usr/bin/env python3
"""A service that takes part in global transactions (doc/guide/services.md): it charges cards and refunds.

usage: payment_service.py PORT postgresql CONNINFO
       payment_service.py PORT mariadb OPTION_FILE

Its database needs the table of sql/*/service.sql, and the table card of shop.sql.  It serves only requests with the
bearer token that PAYMENT_TOKEN has, and the agent's token_file.
"""
import contextlib
import decimal
import hmac
import http.server
import json
import os
import sys

# --- The payments.  Each function runs in the transaction that changes the branch's row.

NAME = "payment"  # no other service may have it


class Refused(Exception):
    """The service answers no."""


def do_try(cursor, branch, call, body):
    """Reserves what confirm will need, since confirm must not fail.  Returns the result for the application."""
    try:
        card, amount = int(body["card"]), decimal.Decimal(body["amount"])
        is_valid = call in ("charge", "refund") and 0 < amount < 10**9 and amount == round(amount, 2)
    except (KeyError, TypeError, ValueError, ArithmeticError):
        is_valid = False
    if not is_valid:
        raise Refused('the calls are charge and refund, with {"card": 1, "amount": "5.10"}')
    cursor.execute("SELECT available FROM card WHERE id = %s FOR UPDATE", [card])
    found = cursor.fetchone()
    if not found or (call == "charge" and found[0] < amount):
        raise Refused("the card is declined")
    if call == "charge":
        move(cursor, body, available=-1, held=1)
    return {"receipt": branch}


def do_confirm(cursor, call, body):
    if call == "charge":
        move(cursor, body, held=-1)
    else:
        move(cursor, body, available=1)


def do_cancel(cursor, call, body):
    if call == "charge":
        move(cursor, body, available=1, held=-1)


def move(cursor, body, available=0, held=0):
    amount = decimal.Decimal(body["amount"])
    cursor.execute("UPDATE card SET available = available + %s, held = held + %s WHERE id = %s",
                   [available * amount, held * amount, int(body["card"])])
    if cursor.rowcount != 1:  # The call fails, and the agent repeats it.
        raise LookupError("no such card")


# --- The protocol.  This part is the same for every service.

CREATE = {
    "postgresql": "INSERT INTO txcoord_service (branch, state) VALUES (%s, 'new') ON CONFLICT DO NOTHING",
    "mariadb": "INSERT INTO txcoord_service (branch, state) VALUES (%s, 'new') ON DUPLICATE KEY UPDATE state = state"}
LOCK = {
    "postgresql": "SELECT state, request, answer, extract(epoch FROM clock_timestamp())"
                  " FROM txcoord_service WHERE branch = %s FOR UPDATE",
    "mariadb": "SELECT state, request, answer, UNIX_TIMESTAMP()"
               " FROM txcoord_service WHERE branch = %s FOR UPDATE"}
CHANGE = "UPDATE txcoord_service SET state = %s, request = %s, answer = %s, changed = now() WHERE branch = %s"
LIST = "SELECT branch FROM txcoord_service WHERE state = 'tried'"


def first_try(cursor, branch, request, now):
    """The new state, and the answer."""
    if now > request["deadline"]:
        return "cancelled", {"status": 408, "reason": "the deadline has passed"}
    cursor.execute("SAVEPOINT work")
    try:
        return "tried", {"status": 200, "result": do_try(cursor, branch, request["call"], request["body"])}
    except Refused as refusal:
        cursor.execute("ROLLBACK TO SAVEPOINT work")
        return "cancelled", {"status": 409, "reason": str(refusal)}


def serve_branch(connection, dialect, branch, verb, request):
    """verb: try, confirm or cancel.  Returns the status and the answer, after the commit."""
    cursor = connection.cursor()
    if verb in ("try", "cancel"):
        cursor.execute(CREATE[dialect], [branch])
    cursor.execute(LOCK[dialect], [branch])
    if not (row := cursor.fetchone()):
        return 404, {"branch": branch, "state": "unknown"}
    state, tried, answer, now = row
    before, tried, answer = state, json.loads(tried or "null"), json.loads(answer or "{}")
    if (verb, state) == ("try", "new"):
        tried = request
        state, answer = first_try(cursor, branch, request, now)
    elif (verb, state) == ("cancel", "new"):  # the row stops a try that is still on its way
        state, answer = "cancelled", {"status": 409, "reason": "it was cancelled before the try"}
    elif (verb, state) == ("cancel", "tried"):
        do_cancel(cursor, tried["call"], tried["body"])
        state, answer = "cancelled", {"status": 409, "reason": "it was cancelled"}
    elif (verb, state) == ("confirm", "tried"):
        do_confirm(cursor, tried["call"], tried["body"])
        state = "confirmed"
    if state != before:
        cursor.execute(CHANGE, [state, json.dumps(tried), json.dumps(answer), branch])
    connection.commit()
    if verb == "try":
        return answer.pop("status"), {"branch": branch, "state": state} | answer
    status = {("confirm", "cancelled"): 410, ("cancel", "confirmed"): 409}.get((verb, state), 200)
    return status, {"branch": branch, "state": state}


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def route(self, connection, body):
        match self.command, self.path.split("/")[1:]:
            case "GET", ["branches"]:
                cursor = connection.cursor()
                cursor.execute(LIST)
                return 200, {"service": NAME, "tried": [row[0] for row in cursor.fetchall()]}
            case "PUT", ["branches", branch]:
                return serve_branch(connection, self.server.dialect, branch, "try", json.loads(body))
            case "POST", ["branches", branch, "confirm" | "cancel" as verb]:
                return serve_branch(connection, self.server.dialect, branch, verb, None)
        return 404, {}

    def serve(self):
        if not hmac.compare_digest(self.headers.get("Authorization", "").encode(), self.server.authorization):
            self.send_error(401)
            return
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with contextlib.closing(self.server.connect()) as connection:  # a real service has a pool
            status, answer = self.route(connection, body)
        text = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_POST = serve


def main(port, dialect, where):
    http.server.ThreadingHTTPServer.request_queue_size = 128
    server = http.server.ThreadingHTTPServer(("127.0.0.1", int(port)), Handler)
    server.dialect, server.authorization = dialect, f"Bearer {os.environ['PAYMENT_TOKEN']}".encode()
    if dialect == "postgresql":
        import psycopg2
        server.connect = lambda: psycopg2.connect(where)
    else:
        import pymysql
        server.connect = lambda: pymysql.connect(read_default_file=where)
    server.serve_forever()


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 4 and os.environ.get("PAYMENT_TOKEN") else __doc__)
