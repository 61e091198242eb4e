# SPDX-License-Identifier: Apache-2.0
"""Transactions that are at different points when a copy is taken, and what became of each when the copy was put
back."""
import collections
import contextlib
import json
import multiprocessing
import queue
import re
import threading
import time

import txcoord
from processes import Failure, poll

# At what point a transaction was when the copy was taken, and what came then.
FATES = {
    "committed": "committed before the copy was taken",
    "rolled back": "prepared, and rolled back before the copy was taken",
    "then committed": "prepared in the copy; committed before the copy was put back",
    "then rolled back": "prepared in the copy; rolled back before the copy was put back",
    "half committed": "prepared in the copy; committed since, but one database has not heard of it when the copy is "
    "put back",
    "unreported": "prepared in the copy; committed since in both databases, but one's agent was killed before it "
    "could say so", "still open": "prepared in the copy; its application asks for the commit when the copy is back",
    "later": "begun and committed after the copy was taken",
}

# What may come of it.  Those in capitals are faults.
WHOLE = "whole"  # both databases have it or neither has, and the application was told so
BACK = "back"  # all went back together: neither has it any more, though it had been told to be committed
TOLD = "told"  # torn: the copy lacks what had been committed, and txctl lost lists it for exactly this database
WAITS = "waits"  # prepared; an operator sees it, and the command that ends it
TORN = "TORN"  # told, too, but nothing was lost that would have made it necessary
UNLISTED = "UNLISTED"  # torn, and mentioned somewhere, but txctl lost does not list it for the database that lacks it
SILENT_TEAR = "SILENT MIXED_REPORT"
WAITS_UNSEEN = "WAITS UNSEEN"
FALSE = "FALSE"  # both databases agree, and the application or txctl lost says otherwise
EARLY = ("half committed", "unreported")  # whose applications are told as soon as it is decided
PATIENCE = 60  # seconds for what happens without an operator
BEGUN = "begun"
SENDS = threading.Lock()  # of an application
VERDICTS = (WHOLE, BACK, TOLD, WAITS, FALSE, TORN, UNLISTED, WAITS_UNSEEN, SILENT_TEAR)  # the worst comes last


class Application:
    """A process with a session, which can be killed."""

    def __init__(self, cluster):
        self.payments = {}
        self.begun = queue.Queue()
        self.pipe, theirs = multiprocessing.Pipe()
        self.process = multiprocessing.Process(target=_run_application, args=(cluster.endpoint, theirs))
        self.process.start()
        theirs.close()  # The thread that listens then ends with the process.
        cluster.others.append(self)
        threading.Thread(target=self._listen, daemon=True).start()

    def _listen(self):
        with contextlib.suppress(EOFError, OSError):
            while True:
                gtrid, told = self.pipe.recv()
                if told == BEGUN:
                    self.begun.put(gtrid)
                else:
                    self.payments[gtrid].told = told

    def pay(self, fate):
        """A transaction that is prepared in both databases."""
        self.pipe.send((BEGUN, fate))
        gtrid = self.begun.get(timeout=60)
        if not gtrid.startswith("txc-"):
            raise Failure(f"a payment: {gtrid}")
        return self.payments.setdefault(gtrid, Payment(self, gtrid, fate))

    def kill(self):
        self.process.kill()
        self.process.join()


class Payment:
    """A transaction with a line in both ledgers."""

    def __init__(self, application, gtrid, fate):
        self.application, self.gtrid, self.fate = application, gtrid, fate
        self.told = None  # its outcome, as its application heard it

    def ask(self, verb):
        """For its end, without waiting for it."""
        self.application.pipe.send((verb, self.gtrid))

    def end(self, verb):
        self.ask(verb)
        poll(lambda: self.told, 60, f"{verb} of a payment")


def _run_application(endpoint, pipe):
    client = txcoord.Client(endpoint)
    transactions = {}
    while True:
        verb, which = pipe.recv()
        if verb == BEGUN:
            gtrid = _begin(client, transactions, which)
            with SENDS:
                pipe.send((gtrid, BEGUN))
        else:
            threading.Thread(target=_end, args=(transactions[which], verb, pipe), daemon=True).start()


def _begin(client, transactions, fate):
    """It is prepared when this returns its gtrid; otherwise what went wrong."""
    returns = txcoord.CommitReturn.DECISION_LOGGED if fate in EARLY else txcoord.CommitReturn.COMPLETED
    tx = client.begin(timeout=30, commit_return=returns, recorded=True)  # so that others get definite answers
    transactions[tx.gtrid] = tx
    try:
        for rm, place in (("bank_pg", "$1"), ("bank_my", "?")):
            sql = f"INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ({place}, 1, 1, 5)"
            tx.execute(rm, sql, (tx.gtrid,), last=True)
    except txcoord.Error as error:
        tx.rollback()
        return str(error)
    return tx.gtrid


def _end(tx, verb, pipe):
    try:
        getattr(tx, verb)()
        told = {"commit": "OK", "rollback": "ROLLED_BACK"}[verb]
    except txcoord.Error as error:
        told = error.code.name
    if told in ("OK", "ROLLED_BACK"):
        tx.close()  # only then the session's mark can pass it
    with SENDS:
        pipe.send((tx.gtrid, told))


class Seen:
    """What databases, operators and applications see at one moment."""

    def __init__(self, cluster):
        sql = "SELECT gtrid FROM ledger"
        self.ledgers = [{row[0] for row in server.rows(sql)} for server in (cluster.postgres, cluster.mariadb)]
        self.prepared = prepared(cluster)
        self.in_doubt = said(cluster, "in-doubt", "--older", "0")
        self.lost = [lost(cluster, rm) for rm in ("bank_pg", "bank_my")]
        self.warnings = warnings(cluster)

    def named(self, gtrid):
        """An operator is told of it."""
        return any(gtrid in where for where in (self.in_doubt, *self.lost, self.warnings))

    def remedied(self, gtrid):
        """An operator who asks what is in doubt is told of it, and what to do."""
        return gtrid in self.in_doubt and any(verb in self.in_doubt for verb in ("resolve", "accept-log"))


def said(cluster, *words):
    """What txctl says."""
    _, out, err = cluster.txctl("--timeout", "1s", *words)
    return out + err


def lost(cluster, rm):
    """The transactions that txctl lost lists for this database; none while it gets no answer."""
    code, out, _ = cluster.txctl("--json", "lost", rm)
    return {one["gtrid"] for one in json.loads(out)["lost"]} if code in (0, 3) else set()


def warnings(cluster):
    """What the daemons have reported as no mere information; but not that a connection was lost, as when a server ends,
    or that a transaction has waited: that says nothing of its end."""
    harmless = "connection lost", "the transaction has waited"
    lines = []
    for name in cluster.processes:
        with open(cluster.path(f"{name}.log"), encoding="utf-8", errors="replace") as file:
            lines += [line for line in file
                      if re.search(" (warning|error): ", line) and not any(text in line for text in harmless)]
    return "".join(lines)


def prepared(cluster):
    """The global transactions with a prepared branch: of each database."""
    found = [{row[0].split(":")[0] for row in cluster.postgres.rows("SELECT gid FROM pg_prepared_xacts")}]
    rows = cluster.mariadb.sql("XA RECOVER", database=None).splitlines()
    return found + [{row.split("\t")[3][:int(row.split("\t")[1])] for row in rows}]


def asked(cluster, payments):
    """What somebody is told who asks later: gtrid -> code; of one transaction of each fate."""
    answers = {}
    try:
        with txcoord.Client(cluster.endpoint, connect_timeout=1) as client:
            for payment in {payment.fate: payment for payment in payments}.values():
                answers[payment.gtrid] = client.outcome(payment.gtrid, timeout=0.5).name
    except txcoord.Error:
        pass  # nobody answers
    return answers


# text: one of VERDICTS; told: to its application; seen: all of it, as text
Found = collections.namedtuple("Found", "text told seen")


class Verdict:
    """What became of a payment."""

    def __init__(self, payment, seen, answer, case):
        """answer: to somebody who asked later; case: what went back, see copies.Case."""
        self.payment, self.answer, self.case = payment, answer, case
        self.there = [payment.gtrid in ledger for ledger in seen.ledgers]
        self.waits = [payment.gtrid in listed for listed in seen.prepared]
        self.named = seen.named(payment.gtrid)
        self.remedied = seen.remedied(payment.gtrid)
        self.lines = [line for line in seen.warnings.splitlines() if payment.gtrid in line]
        self.called_lost = [payment.gtrid in listed for listed in seen.lost]
        self.is_lost = payment.fate in case.loses
        self.text = self._judge()

    def _judge(self):
        if any(self.waits):
            return WAITS if self.remedied else WAITS_UNSEEN
        if self.there[0] != self.there[1]:
            if not self.named:
                return SILENT_TEAR
            if self.called_lost != [not there for there in self.there]:
                return UNLISTED
            return TOLD if self.is_lost else TORN
        if any(self.called_lost):
            return FALSE
        if self.case.all_went_back and not self.there[0] and self.payment.told != "ROLLED_BACK":
            return BACK
        truth = ("OK",) if self.there[0] else ("ROLLED_BACK",)
        vague = (None, "UNKNOWN", "PENDING", "FORGOTTEN")
        return WHOLE if all(word in truth + vague for word in (self.payment.told, self.answer)) else FALSE

    def __str__(self):
        states = ["prepared" if waits else "committed" if there else "absent"
                  for waits, there in zip(self.waits, self.there)]
        return (f"{self.payment.fate}: {self.text}: {self.payment.gtrid}: PostgreSQL {states[0]}, MariaDB {states[1]}; "
                f"the application was told {self.payment.told}, somebody else {self.answer}; an operator is told "
                f"{'how to end it' if self.remedied else 'of it' if self.named else 'nothing'}; "
                f"txctl lost lists it: {self.called_lost}"
                + "".join(f"\n        {line}" for line in self.lines))


def settle(cluster, payments, seconds):
    """Waits until nothing is prepared any more, and every application that lives was told; for so long at most."""
    end = time.monotonic() + seconds
    living = [payment for payment in payments if payment.application.process.is_alive()]
    while time.monotonic() < end and (any(prepared(cluster)) or not all(payment.told for payment in living)):
        time.sleep(0.25)  # each look starts two programs


def judge(cluster, payments, case, seconds=12):
    """A verdict on each; a fault is one that stays.

    seconds: for how long branches that need an operator are watched.
    """
    settle(cluster, payments, seconds if case.needs_operator else PATIENCE)
    end = time.monotonic() + PATIENCE
    while True:
        answers = asked(cluster, payments)
        seen = Seen(cluster)
        verdicts = [Verdict(payment, seen, answers.get(payment.gtrid), case) for payment in payments]
        if time.monotonic() >= end or not any(verdict.text.isupper() for verdict in verdicts):
            return verdicts


def worst_of_each(verdicts):
    """fate -> Found: the worst verdict on a transaction of that fate."""
    return {one.payment.fate: Found(one.text, one.payment.told, str(one))
            for one in sorted(verdicts, key=lambda one: VERDICTS.index(one.text))}
