# SPDX-License-Identifier: Apache-2.0
"""Transfers between the two banks from Python and over HTTP.  Calls and answers go into a history (bank_history.h).

usage: bank_python.py KIND HISTORY THREADS ACCOUNTS SEED

    python   statements that the agents run, enlisted connections, and one-shot transactions
    batch    one-shot transactions that start together, and so form batches
    locks    each transfer is guarded by a lock, and counts itself in the entry COUNTER
    http     transactions and one-shot transactions at txgate
    calls    the service does the work in one database, or in both
    service  joins the transactions of "calls", and writes no history
    burst    one-shot transactions that start together; the program fails if one of them cannot commit

The environment has TXCOORD, TXGATE, TXGATE_KEY, PG_DSN, MYSQL_HOST, BANK_SERVICE_PORT and BANK_PAUSE_MS.  The program
runs until SIGTERM.
"""
import contextlib
import http.client
import http.server
import json
import os
import random
import signal
import sys
import threading
import time
import traceback
import urllib.parse

import psycopg2
import pymysql

import txcoord
import txcoord.psycopg2
from history import BANKS, COMMITTED, HAZARD, MIXED, OUTCOMES, PENDING, ROLLED_BACK, UNKNOWN

COUNTER = "/bank/transfers"
TIMEOUT = 20  # seconds of a transaction
TRIES = 60  # of a question or a request that may be repeated
PAUSE = int(os.environ.get("BANK_PAUSE_MS", "1")) / 1000
ERRORS = (txcoord.Error, psycopg2.Error, pymysql.Error)
SERVICE = ("127.0.0.1", int(os.environ.get("BANK_SERVICE_PORT", "0")))


def code_of(error):
    """The outcome that a failed commit claims.  An error that invites another try claims a rollback."""
    if txcoord.is_retryable(error):
        return ROLLED_BACK
    return int(error.code) if isinstance(error, txcoord.OutcomeError) else UNKNOWN


def connect_to(rm):
    if rm == "bank_pg":
        return psycopg2.connect(os.environ["PG_DSN"], connection_factory=txcoord.psycopg2.Connection)
    return pymysql.connect(host=os.environ["MYSQL_HOST"], user="app", database="bank", connect_timeout=2,
                           read_timeout=TIMEOUT)


class Worker(threading.Thread):
    stop = threading.Event()
    refused_share = 0.05  # of the transfers, which violate a constraint

    def __init__(self, number, history, accounts, seed, client):
        super().__init__()
        self.number, self.history, self.accounts, self.client = number, history, accounts, client
        self.random = random.Random(f"{seed} {number}")

    def run(self):
        try:
            while not self.stop.wait(self.pause()):
                self.transfer()
        except BaseException:  # An unexpected error ends the program, so that the test notices it.
            traceback.print_exc()
            os._exit(1)

    def pause(self):
        return self.random.uniform(0, 2 * PAUSE)

    def note(self, *words):
        os.write(self.history, f"{self.number} {time.monotonic_ns()} {' '.join(map(str, words))}\n".encode())

    def begin(self, name):
        """Notes a new transfer, and returns its statements.  name is its key in the ledgers and in the history."""
        source, target = self.random.randrange(self.accounts), self.random.randrange(self.accounts)
        amount = self.random.randint(1, 9)
        self.note("begin", name, "t", source, target, amount)
        entry = f"INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('{name}', {source}, {target}, {amount})"
        statements = [("bank_pg", f"UPDATE acct SET bal = bal - {amount} WHERE id = {source}"), ("bank_pg", entry),
                      ("bank_my", f"UPDATE acct SET bal = bal + {amount} WHERE id = {target}"), ("bank_my", entry)]
        if self.random.random() < self.refused_share:
            statements.append(("bank_my", "UPDATE acct SET bal = -1 WHERE id = 0"))  # A constraint refuses this.
        return statements

    def new_name(self):
        """A one-shot transaction has no gtrid before it runs, and the members of a batch share theirs."""
        return f"own-{self.random.getrandbits(64):016x}"

    def commit(self, name, call):
        self.note("call", "commit", name, "completed")
        try:
            call()
        except txcoord.Error as error:
            self.note("ret", "commit", name, code_of(error))
            if code_of(error) == UNKNOWN and error.gtrid:
                self.resolve(name, error.gtrid)
        else:
            self.note("ret", "commit", name, COMMITTED)

    def resolve(self, name, gtrid):
        for _ in range(TRIES):
            self.note("call", "query", name, "-")
            code = UNKNOWN
            with contextlib.suppress(txcoord.Error):
                code = int(self.client.outcome(gtrid, timeout=1))
            self.note("ret", "query", name, code)
            if code not in (UNKNOWN, PENDING):
                return

    def roll_back(self, tx):
        self.note("call", "rollback", tx.gtrid, "presumed")
        try:
            tx.rollback()
        except txcoord.Error as error:
            self.note("ret", "rollback", tx.gtrid, code_of(error))
        else:
            self.note("ret", "rollback", tx.gtrid, ROLLED_BACK)

    def transact(self, work):
        """Calls work(tx, statements) in a new transaction.  Returns False if that has failed."""
        try:
            tx = self.client.begin(timeout=TIMEOUT)
        except txcoord.Error:
            return False
        with contextlib.closing(tx):
            try:
                work(tx, self.begin(tx.gtrid))
            except ERRORS:
                self.roll_back(tx)
                return False
            self.commit(tx.gtrid, tx.commit)
            return True

    @staticmethod
    def execute(tx, statements):
        for rm, sql in statements:
            tx.execute(rm, sql)

    def oneshot(self, **options):
        name = self.new_name()
        statements = [txcoord.Statement(rm, sql, rows=1) for rm, sql in self.begin(name)]
        self.commit(name, lambda: self.client.oneshot(statements, timeout=TIMEOUT, **options))


class Python(Worker):
    connections = None

    def transfer(self):
        way = self.random.randrange(3)
        if way == 0:
            self.oneshot()
        elif way == 1:
            self.transact(self.execute)
        elif not self.transact(self.enlist):
            self.disconnect()

    def disconnect(self):
        """The connections may be broken.  Only a full garbage collection would close them otherwise."""
        for connection in (self.connections or {}).values():
            with contextlib.suppress(*ERRORS):
                connection.close()
        self.connections = None

    def enlist(self, tx, statements):
        self.connections = self.connections or {rm: connect_to(rm) for rm in BANKS}
        for rm, connection in self.connections.items():
            tx.enlist(rm, connection)
        for rm, sql in statements:
            self.connections[rm].cursor().execute(sql)


class Batch(Worker):
    def pause(self):
        return PAUSE - time.monotonic() % PAUSE

    def transfer(self):
        self.oneshot(batch=True)


class Burst(Batch):
    """Only planned restarts happen during a burst.  So each transfer must commit, and nearly all at once."""

    refused_share = 0
    retries = threading.Semaphore(10)  # of all threads together, for deadlocks with other clients

    def transfer(self):
        while True:
            name = self.new_name()
            statements = [txcoord.Statement(rm, sql, rows=1) for rm, sql in self.begin(name)]
            self.note("call", "commit", name, "completed")
            try:
                self.client.oneshot(statements)
            except txcoord.Error as error:
                self.note("ret", "commit", name, code_of(error))
                if not txcoord.is_retryable(error) or not self.retries.acquire(blocking=False):
                    raise
            else:
                self.note("ret", "commit", name, COMMITTED)
                return


class Calls(Worker):
    def transfer(self):
        self.transact(self.share)

    def share(self, tx, statements):
        own = self.random.choice([*BANKS, None])
        for rm in BANKS:
            part = [one for one in statements if one[0] == rm]
            (self.execute if rm == own else self.call)(tx, part)

    @staticmethod
    def call(tx, statements):
        """The caller swallows a lost response, so its commit must notice that the receipt is missing."""
        with contextlib.suppress(OSError, http.client.HTTPException), \
                contextlib.closing(http.client.HTTPConnection(*SERVICE, timeout=TIMEOUT)) as connection:
            connection.request("POST", "/", json.dumps(statements), {"Txcoord-Ticket": tx.export()})
            response = connection.getresponse()
            if response.status == 200:
                tx.reattach(response.getheader("Txcoord-Receipt"))


class Service(http.server.BaseHTTPRequestHandler):
    """Runs statements for one database.  Once it has joined, only the receipt tells of a failure."""

    def do_POST(self):
        statements = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        rm, part = statements[0][0], None
        with contextlib.suppress(*ERRORS), contextlib.closing(connect_to(rm)) as connection, \
                self.server.client.join(self.headers["Txcoord-Ticket"], timeout=TIMEOUT) as part:
            part.enlist(rm, connection)
            for _, sql in statements:
                connection.cursor().execute(sql)
        self.send_response_only(200 if part and part.receipt else 503)
        if part and part.receipt:
            self.send_header("Txcoord-Receipt", part.receipt)
        self.end_headers()


def serve():
    with http.server.ThreadingHTTPServer(SERVICE, Service) as server:
        server.client = txcoord.Client(os.environ["TXCOORD"], connect_timeout=30)
        server.serve_forever()


class Locks(Worker):
    """Only the lock protects the counter.  If two threads ever commit under one acquisition, it misses a transfer."""

    def transfer(self):
        with contextlib.suppress(txcoord.Error), self.client.lock("/bank/lock", timeout=TIMEOUT) as lock:
            count = int(self.client.get_entry(COUNTER).text)

            def work(tx, statements):
                tx.guard(lock)
                tx.put_entry(COUNTER, str(count + 1))
                self.execute(tx, statements)

            self.transact(work)


class Http(Worker):
    STATES = {"committed": COMMITTED, "rolled_back": ROLLED_BACK, "mixed": MIXED, "hazard": HAZARD}

    def send(self, method, path, body=None):
        """Returns the status and the body of the answer.  The status is 0 if there is no answer."""
        headers = {"Authorization": f"Bearer {os.environ['TXGATE_KEY']}", "Content-Type": "application/json"}
        address = urllib.parse.urlsplit(os.environ["TXGATE"]).netloc
        try:
            with contextlib.closing(http.client.HTTPConnection(address, timeout=3 * TIMEOUT)) as connection:
                connection.request(method, path, None if body is None else json.dumps(body), headers)
                answer = connection.getresponse()
                return answer.status, json.loads(answer.read() or "{}")
        except (OSError, http.client.HTTPException):
            return 0, {}

    def code(self, answer):
        if answer.get("retry") == "transaction":
            return ROLLED_BACK
        return self.STATES.get(answer.get("state"), UNKNOWN)

    def transfer(self):
        if self.random.randrange(3) == 0:
            self.post_oneshot()
            return
        status, answer = self.send("POST", "/v1/transactions", {"timeout": TIMEOUT})
        if status != 201:
            return
        name, path = answer["id"], f"/v1/transactions/{answer['id']}"
        statements = self.begin(name)
        for number, (rm, sql) in enumerate(statements, 1):
            if self.send("PUT", f"{path}/statements/{number}", {"rm": rm, "sql": sql})[0] != 200:
                self.note("call", "rollback", name, "presumed")
                status, answer = self.send("DELETE", path)
                self.note("ret", "rollback", name, ROLLED_BACK if status == 204 else self.code(answer))
                return
        for _ in range(TRIES):
            self.note("call", "commit", name, "logged")
            status, answer = self.send("POST", f"{path}/commit", {"statements": len(statements)})
            self.note("ret", "commit", name, self.code(answer))
            if self.code(answer) in OUTCOMES or answer.get("retry") == "no":
                return
            time.sleep(0.5)

    def post_oneshot(self):
        name = self.new_name()
        statements = [{"rm": rm, "sql": sql, "rows": 1} for rm, sql in self.begin(name)]
        self.note("call", "commit", name, "completed")
        answer = self.send("POST", "/v1/oneshot", {"statements": statements, "timeout": TIMEOUT})[1]
        self.note("ret", "commit", name, ROLLED_BACK if answer.get("retry") == "request" else self.code(answer))


def main(kind, path, threads, accounts, seed):
    if kind == "service":
        serve()
        return
    signal.signal(signal.SIGTERM, lambda *_: Worker.stop.set())
    history = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
    worker = {"python": Python, "batch": Batch, "locks": Locks, "http": Http, "calls": Calls, "burst": Burst}[kind]
    with contextlib.ExitStack() as stack:
        def connect():
            return stack.enter_context(txcoord.Client(os.environ["TXCOORD"], connect_timeout=30))

        shared = None if kind in ("locks", "http") else connect()
        workers = [worker(number, history, int(accounts), seed, connect() if kind == "locks" else shared)
                   for number in range(1, int(threads) + 1)]
        for one in workers:
            one.start()
        for one in workers:
            one.join()


if __name__ == "__main__":
    main(*sys.argv[1:])
