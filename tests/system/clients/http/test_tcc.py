# SPDX-License-Identifier: Apache-2.0
"""Services as participants: the service's statements, answers that must not count, and kills at every step."""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import subprocess
import threading
import time
import urllib.parse

import psycopg2
import pytest

import txcoord
from cluster import balances, poll
from paths import TOP
from shop import TOKEN, Answer, Payment, Proxy, Shop, example, read, send

pytestmark = pytest.mark.damages

order = example("order")
threads = concurrent.futures.ThreadPoolExecutor(8)
numbers = itertools.count(10)


def new_card(payment):
    card = next(numbers)
    payment.sql(f"INSERT INTO card VALUES ({card}, 100, 0)")
    return card


def call(payment, branch, verb, card=0):
    """The state that the service answers.  A late try comes after its deadline."""
    headers = {"Authorization": f"Bearer {TOKEN}"}
    if verb in ("confirm", "cancel"):
        return send(payment.port, "POST", f"/branches/{branch}/{verb}", {}, headers).body["state"]
    body = {"call": "charge", "deadline": int(time.time()) + (60 if verb == "try" else -60),
            "body": {"card": card, "amount": "5.00"}}
    return send(payment.port, "PUT", f"/branches/{branch}", body, headers).body["state"]


# --- the service by itself

AFTER = {("unknown", "try"): "tried", ("unknown", "late"): "cancelled", ("unknown", "cancel"): "cancelled",
         ("tried", "confirm"): "confirmed", ("tried", "cancel"): "cancelled"}
MONEY = {"unknown": ("100.00", "0.00"), "tried": ("95.00", "5.00"), "confirmed": ("95.00", "0.00"),
         "cancelled": ("100.00", "0.00")}


@pytest.fixture(scope="module")
def shop():
    with Shop(replicas=3) as shop:
        shop.start()
        yield shop


@pytest.mark.slow
def test_calls_in_any_order_have_their_effect_once(shop):
    """Every sequence of three calls, which has all ways to lose, repeat and reorder them; and calls at the same
    moment."""
    for payment in (shop.payment, Payment(shop, "postgresql").start()):
        expected = {}
        payment.sql("INSERT INTO card VALUES " + ", ".join(f"({card}, 100, 0)" for card in range(1000, 1100)))
        for card, verbs in enumerate(itertools.product(("try", "late", "confirm", "cancel"), repeat=3), 1000):
            state = "unknown"
            for verb in verbs:
                state = AFTER.get((state, verb), state)
                assert call(payment, f"own{card}", verb, card) == state, f"{verbs} at {payment.dialect}"
            expected[card] = MONEY[state]
        for card in range(1080, 1090):
            list(threads.map(lambda verb: call(payment, f"own{card}", verb, card), ("try", "cancel") * 3))
            for verb in ("try", "confirm"):
                list(threads.map(lambda _: call(payment, f"own{card + 10}", verb, card + 10), range(4)))
            expected |= {card: MONEY["cancelled"], card + 10: MONEY["confirmed"]}
        payment.sql("DELETE FROM txcoord_service WHERE branch = 'own1090'")
        assert call(payment, "own1090", "late", 1090) == "cancelled", "a try after its row was deleted"
        found = {int(row[0]): tuple(row[1:]) for row in payment.sql("SELECT * FROM card")}
        assert expected.items() <= found.items(), \
            f"the money at {payment.dialect}: {set(expected.items()) - set(found.items())}"
        payment.sql("DELETE FROM txcoord_service WHERE branch LIKE 'own%'")


def test_a_service_can_share_its_database_with_a_resource_manager(shop):
    """In MariaDB, the service's table and the markers are then in the same schema."""
    shop.mariadb.sql(read(TOP, "sql", "mariadb", "service.sql"))
    shop.mariadb.sql(example("payment_service").CREATE["mariadb"] % "'shared'")


# --- the agent


def charge(client, card, then=lambda: None, **options):
    with client.begin(**options) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1")
        result = tx.call("payment", "charge", {"card": card, "amount": "5.00"})
        then()
    return result


@contextlib.contextmanager
def ends(shop, state, hook=None):
    """Gives a client and a card; afterwards the card and the account are as the state says."""
    card, before = new_card(shop.payment), balances(shop)[0]
    shop.proxy.hook = hook or shop.proxy.hook
    try:
        with txcoord.Client(shop.endpoint) as client:
            yield client, card
        poll(lambda: shop.payment.card(card) == MONEY[state] and is_idle(shop), 30, f"the try is {state}")
    finally:
        shop.proxy.reset()
    assert balances(shop)[0] == before - 5 * (state == "confirmed"), "the database agrees"


def is_idle(shop):
    return not shop.payment.sql("SELECT branch FROM txcoord_service WHERE state = 'tried'") and not shop.prepared()


def test_a_call_is_confirmed_or_cancelled(shop):
    with ends(shop, "confirmed") as (client, card):
        branch = charge(client, card)["receipt"]
        assert shop.proxy.calls[branch] == ["try", "confirm"], "two calls"
    with ends(shop, "cancelled") as (client, card):
        with pytest.raises(ZeroDivisionError):
            charge(client, card, lambda: 1 / 0)
        with pytest.raises(txcoord.Error) as caught:
            charge(client, 2)
        error = caught.value
        assert "declined" in error.text and error.native == 409 and not error.retryable, \
            f"the service's reason: {error}"
        with client.begin() as tx:
            tx.call("payment", "refund", {"card": 2, "amount": "1.00"})
        assert shop.payment.card(2) == ("1.00", "0.00"), "a call alone"


def test_what_a_service_cannot_do_is_refused(shop):
    def attempt(work, **options):
        with pytest.raises(txcoord.Error) as caught:
            txcoord.run(client, work, **options)
        return caught.value.text

    with ends(shop, "cancelled") as (client, card):
        body = {"card": card, "amount": "5.00"}
        assert "not SQL" in attempt(lambda tx: tx.execute("payment", "SELECT 1", last=True)), "SQL"
        assert "only statement" in attempt(lambda tx: tx.execute("payment", "charge", [txcoord.Json(body)])), "not last"
        assert "2pc" in attempt(lambda tx: tx.call("payment", "charge", body), mode="3pc"), "3pc"
        attempt(lambda tx: [tx.call("payment", "charge", body) for _ in range(2)])
        attempt(lambda tx: tx.call("payment", "../other", body))


@pytest.mark.parametrize("calls", [[["payment", "charge"]] * 2, [["payment", "charge", 1]]], ids=["two", "rows"])
def test_a_one_shot_transaction_makes_one_call_and_expects_no_rows(shop, calls):
    """The service would take a second call of the branch for a repetition, and a call cannot wait with its prepare."""
    request = json.dumps([{"statements": [["bank_pg", "SELECT 1"], *calls]}])
    output = subprocess.check_output([f"{shop.build}/tests/system/protocol/transactions/oneshots", shop.endpoint,
                                      request],
                                     env=shop.environment(), text=True)
    answer, = json.loads(output.splitlines()[-1])
    assert answer["outcome"] == "TXC_ROLLED_BACK" and "a service takes one call in a transaction" in answer["text"]


def test_deep_json_ends_neither_the_agent_nor_txgate(shop):
    """jansson recurses, but refuses more than 2,048 levels.

    So many must fit into the stacks, as a body and as a result.
    """
    def hook(verb, branch, _):
        return Answer(200, f'{{"branch": "{branch}", "state": "tried", "result": {result}}}'.encode(),
                      None) if verb == "try" else None

    def status_of_call(body):
        url = gate.request("POST", f"{gate.url}/v1/transactions", {})["url"]
        connection = http.client.HTTPConnection("127.0.0.1", shop.gate.port, timeout=60)
        with contextlib.closing(connection):  # Python's own parser cannot read the answer
            connection.request("PUT", f"{urllib.parse.urlsplit(url).path}/statements/1",
                               f'{{"rm": "payment", "call": "charge", "body": {body}}}',
                               {"Authorization": f"Bearer {shop.gate.key}", "Content-Type": "application/json"})
            status = connection.getresponse().status
        gate.request("DELETE", url, None)
        return status

    gate = order.Gateway(shop.gate.url, shop.gate.key)
    with ends(shop, "cancelled", hook) as (client, _):
        for result in ("[" * 2040 + "1" + "]" * 2040, '{"a":' * 2040 + "1" + "}" * 2040):
            assert status_of_call(result) == 200, "the deepest body and result pass"
        result = "[" * 50000
        status = status_of_call(result)
        assert status in (400, 413), f"txgate refuses a deeper body: {status}"
        assert status_of_call("{}") >= 400, "the agent refuses a deeper result"
        with pytest.raises(txcoord.Error) as caught:
            txcoord.run(client, lambda tx: tx.execute("payment", "charge", [result], last=True))
        error = caught.value
        assert "in JSON" in error.text, f"the agent refuses a deeper body: {error}"


def test_only_an_answer_with_branch_and_state_counts(shop):
    def hook(verb, branch, answer):
        if verb == end and not answer and wrong:
            return wrong.pop()(branch)
        return None

    for end, state in (("confirm", "confirmed"), ("cancel", "cancelled")):
        wrong = [lambda branch: Answer(200, b"<html>back soon</html>", None),
                 lambda branch: Answer(200, {"state": state}, None),
                 lambda branch: Answer(200, {"branch": branch + "0", "state": state}, None),
                 lambda branch: Answer(404, {}, None),
                 lambda branch:
                 Answer(307, b"", {"Location": f"http://127.0.0.1:{shop.proxy.server_port}/branches/other/cancel"})]
        with ends(shop, state, hook) as (client, card), contextlib.suppress(ZeroDivisionError):
            charge(client, card, lambda: 1 / (end == "confirm"))
        assert not wrong and "other" not in shop.proxy.calls, "all were tried, and no redirect was followed"


def test_a_try_without_an_answer_is_cancelled(shop):
    """Its answer is lost; or it is delayed until after the cancel."""
    with ends(shop, "cancelled", lambda verb, _, answer: Proxy.LOST if verb == "try" and answer
              else None) as (client, card):
        with pytest.raises(txcoord.Error) as caught:
            charge(client, card)
        assert caught.value.retryable, "it may be tried again"
    delayed = []
    with ends(shop, "cancelled", lambda verb, branch, _: (delayed.append(branch) or Proxy.LOST) if verb == "try"
              else None) as (client, card):
        with pytest.raises(txcoord.Error):
            charge(client, card)
        poll(lambda: "cancel" in shop.proxy.calls[delayed[0]], 30, "the service is told")
        assert call(shop.payment, delayed[0], "try", card) == "cancelled", "the late try"


def test_a_slow_confirm_does_not_delay_the_answer(shop):
    answered = threading.Event()
    with ends(shop, "confirmed", lambda verb, *_: Proxy.LOST if verb == "confirm" and not answered.is_set()
              else None) as (_, card):
        gate = order.Gateway(shop.gate.url, shop.gate.key)
        url = gate.request("POST", f"{gate.url}/v1/transactions", {})["url"]
        gate.request("PUT", f"{url}/statements/1",
                     {"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - 5 WHERE id = 1"})
        gate.request("PUT", f"{url}/statements/2",
                     {"rm": "payment", "call": "charge", "body": {"card": card, "amount": "5.00"}})
        assert "payment" in gate.request("POST", f"{url}/commit", {})["pending"], "it is pending"
        poll(lambda: "the service does not answer" in shop.txctl("in-doubt")[1], 30, "operators see why")
        answered.set()


def test_a_failing_confirm_is_repeated_less_and_less_often(shop):
    """The service recovers only after the agent has left it alone for 3 s.

    Databases are asked again after 2 s at most.
    """
    def hook(verb, _, answer):
        if verb != "confirm" or answer:
            return None
        confirms.append(time.monotonic())
        has_rested = len(confirms) > 1 and confirms[-1] - confirms[-2] > 3
        return None if has_rested else Answer(503, {}, None)

    confirms = []
    with ends(shop, "confirmed", hook) as (client, card):
        charge(client, card, commit_return=txcoord.CommitReturn.DECISION_LOGGED)


def test_the_trace_reaches_the_service(shop):
    def branch_of(state, **options):
        with ends(shop, state) as (client, card), contextlib.closing(client.begin(**options)) as tx:
            tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1")
            branch = tx.call("payment", "charge", {"card": card, "amount": "5.00"})["receipt"]
            (tx.commit if state == "confirmed" else tx.rollback)()
        return branch

    trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    for state, options in (("confirmed", {"traceparent": trace}),
                           ("cancelled", {"traceparent": trace, "name": "trace=checkout"}),
                           ("confirmed", {"name": "trace=checkout"})):
        traces = shop.proxy.traces[branch_of(state, **options)]
        assert traces[:2] == [options.get("traceparent")] * 2, f"the try and its first end, with {options}: {traces}"
    assert set(shop.proxy.traces[None]) == {None}, "a list of tries belongs to no trace"


def test_a_hold_that_has_lapsed_is_reported(shop):
    def lapse(verb, branch, answer):
        if verb == "confirm" and not answer:
            call(shop.payment, branch, "cancel")

    shop.proxy.hook = lapse
    with txcoord.Client(shop.endpoint) as client:
        with pytest.raises(txcoord.Mixed) as caught:
            charge(client, new_card(shop.payment))
        error = caught.value
    shop.proxy.reset()
    shown = shop.txctl("show", error.gtrid)[1]
    assert "mixed" in shown.lower(), f"operators see it: {shown}"


def test_a_try_that_the_service_has_lost_is_not_told_committed(shop):
    def lose(verb, branch, answer):
        if verb == "confirm" and not answer:
            shop.payment.sql(f"DELETE FROM txcoord_service WHERE branch = '{branch}'")

    shop.proxy.hook = lose
    with txcoord.Client(shop.endpoint) as client:
        with pytest.raises(txcoord.Hazard):
            charge(client, new_card(shop.payment))
    shop.proxy.reset()


# --- kills

STEPS = ("begun", "PostgreSQL ran", "MariaDB ran", "try sent", "try done", "before commit", "in prepare",
         "confirm sent", "confirm done", "cancel sent", "cancel done")
VICTIMS = ("service", "txgate", "agent_payment", "agent_both", "leader")


class Cell(order.Gateway):
    """One order, without a second try, during which one process is killed and started again."""

    def __init__(self, shop, victim, step):
        super().__init__(shop.gate.url, shop.gate.key)
        self.shop, self.victim, self.step, self.number = shop, victim, step, new_card(shop.payment)
        self.gtrid = self.told = self.restarted = self.killed = self.took = None
        shop.mariadb.sql(f"INSERT INTO stock VALUES ({self.number}, 1)")

    def reach(self, step):
        """True: the agent, which waits for an answer of the service, does not get one."""
        if step != self.step or self.killed:
            return False
        shop, self.killed = self.shop, time.monotonic()
        name = shop.group.name(shop.group.leader()) if self.victim == "leader" else self.victim
        (shop.payment.process if name == "service" else shop.processes[name]).kill()
        self.restarted = threads.submit({"service": shop.payment.start,
                                         "txgate": shop.gate.start}.get(name, lambda: shop.restart(name)))
        return name in ("service", "agent_payment")

    def hook(self, verb, branch, answer):
        is_own = branch and branch.startswith(f"{self.gtrid}:")
        return Proxy.LOST if is_own and self.reach(f"{verb} {'done' if answer else 'sent'}") and answer else None

    def commit(self, url):
        """A deferred trigger holds PostgreSQL's prepare up for as long as this session has a lock."""
        with contextlib.closing(psycopg2.connect(self.shop.postgres.conninfo())) as session:
            session.cursor().execute("SELECT pg_advisory_lock(%s)", [self.number])
            answer = threads.submit(self.request, "POST", f"{url}/commit", {})
            if self.step == "in prepare":
                poll(lambda: self.shop.postgres.psql("-c", "SELECT 1 FROM pg_locks WHERE NOT granted"), 30,
                     "it prepares")
                self.reach("in prepare")
        return answer.result()["state"]

    def order(self):
        begun = self.request("POST", f"{self.url}/v1/transactions", {})
        self.gtrid, url, self.shop.proxy.hook = begun["id"], begun["url"], self.hook
        self.reach("begun")
        self.request("PUT", f"{url}/statements/1",
                     {"rm": "bank_pg", "sql": f"INSERT INTO orders VALUES ({self.number}, {self.number}, 5)"})
        self.reach("PostgreSQL ran")
        self.request("PUT", f"{url}/statements/2",
                     {"rm": "bank_my", "sql": f"UPDATE stock SET n = 0 WHERE item = {self.number}"})
        self.reach("MariaDB ran")
        self.request("PUT", f"{url}/statements/3",
                     {"rm": "payment", "call": "charge", "body": {"card": self.number, "amount": "5.00"}})
        self.reach("before commit")
        if not self.step.startswith("cancel"):
            return self.commit(url)
        self.request("DELETE", url, {})
        return "rolled back"

    def run(self):
        try:
            self.told = self.order()
        except order.Problem as problem:
            assert problem.retry == "transaction", f"{self.victim} at {self.step}: another try is allowed: {problem}"
            self.told = "run it again"
        poll(lambda: self.restarted, 30, f"{self.step} is reached").result()
        poll(self.has_ended, 30 - (time.monotonic() - self.killed), f"{self.victim} at {self.step}: nothing is pending")
        self.took = time.monotonic() - self.killed
        self.shop.wait_ready()

    def has_ended(self):
        sessions = "SELECT 1 FROM pg_locks WHERE relation = 'orders'::regclass"
        return is_idle(self.shop) and not self.shop.postgres.psql("-c", sessions)

    def verify(self):
        shop, number = self.shop, self.number
        found = (shop.postgres.psql("-c", f"SELECT count(*) FROM orders WHERE item = {number}"),
                 shop.mariadb.sql(f"SELECT n FROM stock WHERE item = {number} FOR UPDATE"), shop.payment.card(number))
        calls = [verb for branch, verbs in shop.proxy.calls.items() if branch.startswith(f"{self.gtrid}:")
                 for verb in verbs]
        print(f"    {self.victim:14} {self.step:15} {self.told:13} {self.took:5.1f} s  {' '.join(calls)}")
        assert found == (("1", "0", MONEY["confirmed"]) if self.told == "committed" else
                         ("0", "1", MONEY["cancelled"])), "all or nothing, as told"
        assert not {"confirm", "cancel"} <= set(calls), f"one kind of end: {calls}"


@pytest.mark.slow
def test_a_kill_at_any_step_tears_nothing(shop):
    shop.postgres.psql("-c", """
        CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql
            AS $$BEGIN PERFORM pg_advisory_xact_lock(NEW.item); RETURN NULL; END$$;
        CREATE CONSTRAINT TRIGGER pause AFTER INSERT ON orders INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION pause()""")
    cells = [Cell(shop, victim, step) for victim in VICTIMS for step in STEPS]
    for cell in cells:
        cell.run()
    print(f"    {'killed':14} {'when':15} {'told':13} {'ended':7}  calls that the service answered")
    for cell in cells:
        cell.verify()
    poll(lambda: "nothing is in doubt" in shop.txctl("in-doubt")[1], 30, "nothing is in doubt")
