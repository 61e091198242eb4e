# SPDX-License-Identifier: Apache-2.0
"""One table of cases, for every pair of a caller and a called service.

Each directory in adapters/ has a small web service, written as the manual says.  Its launch.py has the function
command(directory, build), and can have MARKS for pytest, and LACKS: the steps that mean nothing in its language.  The
process finds its settings in the environment (see Site.start), declares both pools as joining, and serves:

    POST /root?do=SCRIPT    runs the script in one try of a new transaction.  The last line of the answer is
                            "committed", or "rolled back: REASON".
    /join?do=SCRIPT         runs the script in the transaction of the request's ticket.
    GET /later              lets the oldest step of `later` go on, and answers with its line.

A script has one step in each line.  The answer has the lines that the steps log.

    sql RM SQL                         An error ends the script, as an exception would.
    call METHOD URL [NAME:VALUE...]    logs "call STATUS", or "call raised: TEXT".
    savepoint RM, rollback_to RM, release RM    use the framework's own way.  An error is logged as "refused: TEXT".
    thread STEP    runs the step in a plain pool of threads, and logs the call's line, "done" or "refused: TEXT".
    later STEP     keeps the step in a task that outlives its block or request, and logs as `thread` does.
    status N       chooses the status of a called service.
    fail           raises an exception with the text "planned failure".
"""
import contextlib
import http.server
import itertools
import re
import runpy
import threading
import urllib.parse
from pathlib import Path

import pytest

import txcoord
from cluster import Failure, Process, balances, poll
from databases import free_port
from jvm import jdbc_cluster
from paths import TOP
from shop import Gateway, listens, send

ADAPTERS = {path.parent.name: runpy.run_path(path)
            for path in sorted(Path(__file__).parent.glob("adapters/*/launch.py"))}
IN_THE_GATE = {(name, "c") for name in ADAPTERS} | {("c", name) for name in ADAPTERS}
TICKET, RECEIPT = "Txcoord-Ticket", "Txcoord-Receipt"
ACCOUNTS = itertools.count(1)
N_ACCOUNTS = 3000
SECRET = "ann@example.org"
PG_PEOPLE = """
    CREATE TABLE people (email text);
    CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''not %'', NEW.email; END';
    CREATE CONSTRAINT TRIGGER late AFTER INSERT ON people INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse();
    GRANT ALL ON people TO app"""
MY_PEOPLE = f"""
    CREATE TABLE people (email varchar(50) PRIMARY KEY); INSERT INTO people VALUES ('{SECRET}');
    GRANT ALL ON people TO app@localhost"""


class Proxy(http.server.ThreadingHTTPServer):
    """Passes requests on to the port `target`.  Each one first takes a fault from the list `faults`, if it has any."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            fault = self.server.faults.pop(0) if self.server.faults else None
            if fault == "unavailable":
                return self.reply(503)
            answer = send(self.server.target, self.command, self.path, headers={TICKET: self.headers[TICKET]})
            if fault != "lost":
                self.reply(fault if isinstance(fault, int) else answer.status,
                           None if fault == "no receipt" else answer.headers[RECEIPT])

        do_GET = do_POST

        def reply(self, status, receipt=None):
            self.send_response_only(status)
            if receipt:
                self.send_header(RECEIPT, receipt)
            self.send_header("Content-Length", "0")
            self.end_headers()

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.target, self.faults = None, []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Site:
    def __init__(self, cluster, proxy):
        self.cluster, self.proxy, self.gate = cluster, proxy, Gateway(cluster).start()
        self.ports, self.started = {name: free_port() for name in ADAPTERS}, {}
        self.first_balance, _ = balances(cluster)

    def start(self, name):
        if name in self.started:
            return
        cluster, directory = self.cluster, Path(self.cluster.path(name))
        directory.mkdir()
        pg, my = (re.search(r":(\d+)/", cluster.properties[key])[1] for key in ("test.postgres", "test.mariadb"))
        environment = cluster.environment() | self.gate.environment() | {
            "PORT": str(self.ports[name]), "TXCOORD": cluster.endpoint, "PG_PORT": pg, "MY_PORT": my,
            "SERVICES": ",".join(f"http://127.0.0.1:{port}" for port in (*self.ports.values(), self.proxy.server_port)),
            "PYTHONPATH": f"{TOP}/clients/python"}
        command = list(map(str, ADAPTERS[name]["command"](directory, cluster.build)))
        process = self.started[name] = Process(command, cluster.path(f"{name}.log"), env=environment)
        cluster.others.append(process)
        poll(lambda: listens(self.ports[name]) or not process.running(), 180, f"{name} listens")
        if not process.running():
            raise Failure(f"{name} has ended:\n{cluster.tail(name, 40)}")


@pytest.fixture(scope="module")
def site():
    settings = {"scan": "300ms", "postgres": ["fsync=off"]}
    with jdbc_cluster(rows=N_ACCOUNTS, settings=settings) as cluster, Proxy() as proxy, contextlib.ExitStack() as stack:
        stack.callback(proxy.shutdown)
        cluster.postgres.rows(PG_PEOPLE)
        cluster.mariadb.sql(MY_PEOPLE)
        cluster.start_daemons()
        yield Site(cluster, proxy)


def query(steps):
    return "?do=" + urllib.parse.quote("\n".join(steps), safe="")


class Pair:
    """The caller adds 1 to an account in one database, and the service adds 1 in the other."""

    def __init__(self, site, caller, service, caller_rm):
        self.site, self.caller, self.service, self.account = site, caller, service, next(ACCOUNTS)
        self.rm, self.service_rm = caller_rm, {"bank_pg": "bank_my", "bank_my": "bank_pg"}[caller_rm]
        self.write, self.service_write = (f"sql {rm} UPDATE acct SET bal = bal + 1 WHERE id = {self.account}"
                                          for rm in (self.rm, self.service_rm))
        self.service_read = f"sql {self.service_rm} SELECT bal FROM acct WHERE id = {self.account}"
        self.savepoint, self.rollback_to, self.release = (f"{step} {self.rm}"
                                                          for step in ("savepoint", "rollback_to", "release"))
        site.proxy.target, site.proxy.faults = site.ports[service], []

    def call(self, *steps, method="POST", headers=(), faults=None):
        """Returns the step of a call.  With faults, it goes through the proxy."""
        port = self.site.ports[self.service] if faults is None else self.site.proxy.server_port
        self.site.proxy.faults += faults or []
        return " ".join(["call", method, f"http://127.0.0.1:{port}/join{query(steps)}", *headers])

    def ask(self, name, method, path):
        answer = send(self.site.ports[name], method, path)
        assert answer.status == 200, answer.body
        return answer.body.decode().splitlines()

    def run(self, *steps):
        """Keeps the logged lines and the outcome."""
        *self.lines, self.outcome = self.ask(self.caller, "POST", "/root" + query(steps))
        return self

    def later(self, name):
        return self.ask(name, "GET", "/later")[0]

    def changes(self):
        """Returns those of the caller and of the service, when no branch is left that could still commit."""
        cluster = self.site.cluster
        poll(lambda: not cluster.postgres.rows("TABLE pg_prepared_xacts") + cluster.mariadb.rows("XA RECOVER"), 60,
             "nothing is prepared")
        both = [balance - self.site.first_balance for balance in balances(cluster, self.account)]
        return tuple(both if self.rm == "bank_pg" else reversed(both))

    def commits(self, changes=(1, 1)):
        assert (self.outcome, self.changes()) == ("committed", changes), self.lines

    def rolls_back(self, reason):
        assert re.match(f"rolled back: .*({reason})", self.outcome), (self.lines, self.outcome)
        assert self.changes() == (0, 0)

    def logs(self, *patterns):
        assert len(self.lines) == len(patterns) and all(map(re.match, patterns, self.lines)), self.lines
        return self


def pairs(caller_needs=None, service_needs=None):
    """The caller's database alternates, so that each adapter meets both."""
    def param(number, caller, service):
        marks = [*ADAPTERS[caller].get("MARKS", ()), *ADAPTERS[service].get("MARKS", ())]
        if (caller, service) not in IN_THE_GATE:
            marks.append(pytest.mark.slow)
        return pytest.param((caller, service, ("bank_pg", "bank_my")[number % 2]), marks=marks,
                            id=f"{caller}-{service}")

    def able(step):
        return [name for name, adapter in ADAPTERS.items() if step not in adapter.get("LACKS", ())]

    all_pairs = itertools.product(able(caller_needs), able(service_needs))
    return pytest.mark.parametrize("pair", [param(number, *names) for number, names in enumerate(all_pairs)],
                                   indirect=True)


@pytest.fixture
def pair(site, request):
    for name in request.param[:2]:
        site.start(name)
    return Pair(site, *request.param)


# --- statuses and receipts


@pairs()
def test_a_call_commits_with_its_caller(pair):
    pair.run(pair.write, pair.call(pair.service_write)).logs("call 200").commits()


@pairs()
def test_a_call_rolls_back_with_its_caller(pair):
    pair.run(pair.write, pair.call(pair.service_write), "fail").rolls_back("planned failure")


@pairs()
@pytest.mark.parametrize("step, status, reason", [("fail", 500, "it has (raised|thrown)|status 500"),
                                                  ("status 422", 422, "status 422"), ("status 404", 404, "status 404")])
def test_a_swallowed_failure_rolls_back(pair, step, status, reason):
    pair.run(pair.write, pair.call(pair.service_write, step)).logs(f"call {status}").rolls_back(reason)


@pytest.mark.parametrize("service", [pytest.param(name, marks=one.get("MARKS", ())) for name, one in ADAPTERS.items()])
@pytest.mark.parametrize("step, codes", [
    (f"sql bank_my INSERT INTO people VALUES ('{SECRET}')", {"native": 1062}),
    (f"sql bank_pg SELECT CAST(lower('{SECRET}') AS int)", {"sqlstate": "22P02"}),
    (f"sql bank_pg INSERT INTO people VALUES ('{SECRET}')", {"sqlstate": "P0001"}),
    ("fail", {"sqlstate": "", "native": 0})], ids=["duplicate", "value", "at the prepare", "exception"])
def test_a_receipt_has_the_codes_and_no_values(site, service, step, codes):
    site.start(service)
    with txcoord.Client(site.cluster.endpoint) as client, pytest.raises(txcoord.Error) as caught, client.begin() as tx:
        answer = send(site.ports[service], "POST", "/join" + query([step]), headers={TICKET: tx.export()})
        tx.reattach(answer.headers[RECEIPT])

    assert "a called service has failed" in caught.value.text and not caught.value.retryable
    assert {name: getattr(caught.value, name) for name in codes} == codes
    assert not re.search(f"{SECRET}|planned failure", caught.value.text)
    if "people" in step and "bank_pg" in step:  # Here txcoord writes the body, and otherwise the service does.
        assert answer.status == 409 and SECRET not in str(answer.body)


@pairs()
def test_a_look_up_may_find_nothing(pair):
    pair.run(pair.write, pair.call(pair.service_read, "status 404", method="GET")).logs("call 404").commits((1, 0))


@pairs()
def test_a_look_up_that_finds_nothing_must_not_write(pair):
    pair.run(pair.write, pair.call(pair.service_write, "status 404", method="GET")).rolls_back("written, and then")


@pairs()
def test_a_success_whose_receipt_tells_of_a_failure_raises(pair):
    pair.run(pair.write, pair.call(pair.service_write, "status 422", faults=[200]))
    pair.logs("call raised: .*status 422").rolls_back("status 422")


@pairs()
def test_a_failure_whose_receipt_tells_of_success_rolls_back(pair):
    pair.run(pair.write, pair.call(pair.service_write, faults=[502])).logs("call 502").rolls_back("status 502")


@pairs()
def test_a_success_without_a_receipt_fails_even_an_optional_call(pair):
    pair.run(pair.write, pair.call(pair.service_read, faults=["no receipt"], headers=["Txcoord-Optional:true"]))
    pair.logs("call raised: .*no receipt").rolls_back("may have committed by itself")


# --- repetitions, and optional calls


@pairs()
@pytest.mark.parametrize("fault, line", [("unavailable", "call 503"), ("lost", "call raised")])
def test_a_repetition_replaces_a_failed_call(pair, fault, line):
    call = pair.call(pair.service_write if fault == "unavailable" else pair.service_read, faults=[fault])
    pair.run(pair.write, call, call).logs(line, "call 200").commits((1, int(fault == "unavailable")))


@pairs()
def test_a_repetition_at_another_url_needs_a_name(pair):
    pair.run(pair.write, pair.call(pair.service_write, faults=["unavailable"]), pair.call(pair.service_write))
    pair.rolls_back("no receipt.*header Txcoord-Call")


@pairs()
def test_a_name_makes_a_repetition(pair):
    named = {"headers": ["Txcoord-Call:charge"]}
    pair.run(pair.write, pair.call(pair.service_write, "fail", **named), pair.call(pair.service_write, **named))
    pair.logs("call 500", "call 200").commits()


@pairs()
def test_a_call_that_has_succeeded_cannot_be_repeated(pair):
    call = pair.call(pair.service_write, headers=["Txcoord-Call:charge"])
    pair.run(pair.write, call, call).logs("call 200", "call raised").rolls_back("both tries would commit")


@pairs()
def test_another_idempotency_key_makes_another_call(pair):
    pair.run(pair.write, pair.call(pair.service_write, faults=["unavailable"], headers=["Idempotency-Key:1"]),
             pair.call(pair.service_write, faults=[], headers=["Idempotency-Key:2"])).rolls_back("no receipt")


@pairs()
def test_an_optional_call_may_fail(pair):
    pair.run(pair.write, pair.call(pair.service_write, "fail", headers=["Txcoord-Optional:true"])).commits((1, 0))


@pairs()
def test_a_repetition_does_not_make_a_call_optional(pair):
    pair.run(pair.write, pair.call("fail"), pair.call("fail", headers=["Txcoord-Optional:true"]))
    pair.rolls_back("called service has failed")


# --- savepoints


@pairs()
def test_a_rollback_to_a_savepoint_cannot_keep_a_call(pair):
    pair.run(pair.savepoint, pair.write, pair.call(pair.service_write), pair.rollback_to)
    pair.rolls_back("call the service outside of the savepoint")


@pairs()
def test_a_savepoint_counts_from_before_its_first_statement(pair):
    pair.run(pair.savepoint, pair.call(pair.service_write), pair.write, pair.rollback_to)
    pair.rolls_back("call the service outside of the savepoint")


@pairs()
def test_a_rollback_to_an_outer_savepoint_cannot_keep_a_call(pair):
    pair.run(pair.savepoint, pair.write, pair.savepoint, pair.call(pair.service_write), pair.release, pair.rollback_to)
    pair.rolls_back("call the service outside of the savepoint")


@pairs()
def test_savepoints_that_undo_no_call_are_harmless(pair):
    pair.run(pair.savepoint, pair.write, pair.call(pair.service_read, method="GET"), pair.rollback_to,
             pair.savepoint, pair.write, pair.call(pair.service_write), pair.release,
             pair.savepoint, pair.write, pair.rollback_to).commits()


# --- other threads, and work that comes too late


def is_whole(pair, line):
    """A library may carry the transaction to the thread, or refuse the thread's work."""
    has_worked = line in ("done", "call 200")
    assert pair.changes() == ((1, int(has_worked)) if pair.outcome == "committed" else (0, 0)), (line, pair.outcome)
    assert has_worked or re.match("refused: .|call raised: .", line)


@pairs(caller_needs="thread")
@pytest.mark.parametrize("end", [[], ["fail"]], ids=["commit", "rollback"])
def test_a_call_from_another_thread_does_not_commit_alone(pair, end):
    pair.run(pair.write, "thread " + pair.call(pair.service_write), *end)
    is_whole(pair, *pair.lines)


@pairs(service_needs="thread")
def test_a_write_in_another_thread_of_a_service_does_not_commit_alone(pair):
    pair.run(pair.write, pair.call("thread " + pair.service_write), "fail").rolls_back("")


@pairs(service_needs="thread")
def test_another_thread_of_a_service_may_read(pair):
    pair.run(pair.write, pair.call("thread " + pair.service_read, pair.service_write)).commits()


@pairs(caller_needs="later")
def test_a_call_for_a_transaction_that_has_ended_fails(pair):
    pair.run(pair.write, "later " + pair.call(pair.service_write)).commits((1, 0))
    assert re.match("call raised: .|refused: .", pair.later(pair.caller))
    assert pair.changes() == (1, 0)


@pairs(service_needs="later")
def test_a_write_that_outlives_its_request_fails(pair):
    pair.run(pair.write, pair.call("later " + pair.service_write))
    assert pair.later(pair.service).startswith("refused: ")
    assert pair.changes() == (int(pair.outcome == "committed"), 0)
