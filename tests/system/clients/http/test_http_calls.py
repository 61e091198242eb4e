# SPDX-License-Identifier: Apache-2.0
"""Calls between services over HTTP.  Each answer is checked against openapi.json."""
import itertools

import pytest

from cluster import Cluster, poll
from enlisted import accounts
from shop import Gateway
from test_http_api import Tx, ok, refused, request
from test_http_enlist import Own

POST = {"method": "POST", "url": "http://billing/charges", "body": ""}
STALE_PLAN = {"error": "ann: cached plan must not change result type", "sqlstate": "0A000"}
DEADLOCK = {"error": "a deadlock", "sqlstate": "40P01"}
KEYS = itertools.count(1000)


@pytest.fixture(scope="module")
def shop():
    with Cluster(agents=("both",)) as cluster:
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        cluster.gate = Gateway(cluster).start()
        yield cluster
        poll(lambda: cluster.postgres.prepared() == 0, 60, "the agent has ended the dropped calls")


class Caller(Own):
    """Its service inserts a row with a new key into PostgreSQL."""

    def __init__(self, shop):
        super().__init__(shop)
        self.keys = []

    def put(self, path, **body):
        """Sends each request twice, because that must have no further effect."""
        first, second = self.send("PUT", path, **body), self.send("PUT", path, **body)
        assert (first.status, first.body) == (second.status, second.body)
        return first

    def call(self, name, body, writes=True, end="commit", **ending):
        """Returns the answer with which the service's part has ended."""
        with Own(self.shop, ticket=ok(self.put(f"/calls/{name}", **body))["ticket"]) as part:
            ok(part.enlist("bank_pg"))
            if writes:
                self.keys.append(next(KEYS))
                part.sql("bank_pg", f"INSERT INTO acct VALUES ({self.keys[-1]}, 0)")
            return part.operate("POST", f"/{end}", **ending).body

    def exchange(self, name, facts=POST, status=200, writes=True, **response):
        """Returns the status that the service sends, and txgate's answer to the caller."""
        ended = self.call(name, {"request": facts}, writes,
                          response={"method": facts["method"], "status": status} | response)
        sent = ended["response_status"]
        return sent, self.put(f"/responses/{name}", status=sent, receipt=ended["receipt"])

    def rows(self):
        found = {int(row[0]) for row in self.shop.postgres.rows("SELECT id FROM acct")}
        return [key in found for key in self.keys]


@pytest.fixture
def caller(shop):
    with Caller(shop) as caller:
        yield caller


@pytest.mark.parametrize("method, status, writes, errors, sent, reason", [
    ("POST", 201, True, {}, 201, None),
    ("POST", 200, True, {"last_error": DEADLOCK}, 200, None),
    ("GET", 404, False, {"failure": {"error": "no rows"}}, 404, None),
    ("GET", 404, True, {}, 404, "has written"),
    ("POST", 402, True, {}, 402, "status 402"),
    ("POST", 500, True, {"last_error": DEADLOCK}, 500, "deadlock"),
    ("POST", 200, True, {"failure": DEADLOCK}, 409, "deadlock"),
    ("POST", 409, True, {"last_error": {"error": "Duplicate entry 'ann'", "number": 1062}}, 409, "duplicate key"),
    ("POST", 200, True, {"failure": {"error": "ann is away"}}, 409, "a reason of its own"),
    ("POST", 200, True, {"failure": {"error": "ann is away"}, "reason": "nobody is there"}, 409, "nobody is there"),
    ("POST", 500, True, {"failure": STALE_PLAN}, 500, "cached plan")])
def test_the_response_decides_about_the_call(caller, method, status, writes, errors, sent, reason):
    found, answer = caller.exchange(1, POST | {"method": method}, status, writes, **errors)
    assert (found, ok(answer)) == (sent, {})
    end = caller.commit().body
    assert caller.rows() == [reason is None] * writes
    if reason:
        assert reason in end["detail"] and "ann" not in end["detail"]
        assert end["retry"] == ("transaction" if reason in ("deadlock", "cached plan") else "no")
    else:
        assert end["state"] == "committed"


@pytest.mark.parametrize("first, second, commits", [
    (POST, POST, True),
    (POST, POST | {"body": "other"}, False),
    (POST, POST | {"idempotency_key": "other"}, False),
    (POST | {"call": "a"}, POST | {"call": "a", "url": "http://other/charges"}, True),
    (POST | {"optional": "true"}, POST | {"body": "other"}, True)])
def test_a_failed_call_must_be_repeated_or_optional(caller, first, second, commits):
    caller.exchange(1, first, 503)
    caller.exchange(2, second)
    assert (caller.commit().status == 200, caller.rows()) == (commits, [False, commits])


def test_a_success_with_the_receipt_of_a_failure_is_an_error(caller):
    ended = caller.call(1, {"request": POST}, end="rollback", cause={"error": "sold out"},
                        response={"method": "POST", "status": 200, "reason": "no stock"})
    answer = caller.put("/responses/1", status=200, receipt=ended["receipt"])
    refused(answer, 409, state="active")
    assert ended["response_status"] == 409 and answer.body["detail"].endswith("has failed: no stock")
    caller.exchange(2)
    assert ok(caller.commit()) and caller.rows() == [False, True]


def test_receipts_serve_a_transport_without_statuses(caller):
    ended = caller.call(1, {}, unless_written=True)
    refused(caller.put("/receipts/1", receipt=ended["receipt"]), 409, state="active")
    ok(caller.put("/dropped/1"))
    ok(caller.put("/receipts/2", receipt=caller.call(2, {})["receipt"]))
    assert ok(caller.commit()) and caller.rows() == [False, True]


def test_a_join_that_fails_tells_the_status_of_the_service(caller):
    ticket = ok(caller.put("/calls/1"))["ticket"]
    ok(caller.rollback())
    for text, status in (ticket, 409), ("nonsense", 400):
        refused(request(caller.shop.gate, "POST", "/v1/transactions", {"ticket": text}), status, response_status=status)


def test_a_rollback_to_a_savepoint_cannot_keep_a_call(caller):
    def statements(*texts):
        return [{"rm": "bank_my", "sql": text} for text in texts]

    ok(caller.enlist("bank_my"))
    caller.exchange(1, POST | {"method": "GET"}, writes=False)
    ended = caller.call(2, {"request": POST, "savepoints": statements("SAVEPOINT early")})
    ok(caller.put("/responses/2", status=200, receipt=ended["receipt"]))
    ok(caller.put("/savepoints/1", savepoints=statements("SAVEPOINT late", "ROLLBACK TO late")))
    refused(caller.put("/savepoints/2", savepoints=statements("ROLLBACK TO early")), 409, state="active")
    assert "savepoint" in caller.commit().body["detail"] and caller.rows() == [False]


@pytest.mark.parametrize("method, path, body, status", [
    ("PUT", "/calls/2", {"request": {"method": "POST"}}, 400),
    ("PUT", "/calls/2", {"savepoints": ["SAVEPOINT a"]}, 400),
    ("PUT", "/responses/1", {"status": 7}, 400),
    ("PUT", "/responses/1", {"status": 200, "receipt": 5}, 400),
    ("PUT", "/responses/2", {"status": 200}, 422),
    ("PUT", "/savepoints/2", {"savepoints": []}, 422),
    ("PUT", "/savepoints/1", {"savepoints": {}}, 400),
    ("POST", "/commit", {"response": {"method": "GET", "status": 200}}, 400)])
def test_a_wrong_request_rolls_back(caller, method, path, body, status):
    ok(caller.put("/calls/1", request=POST))
    refused(caller.send(method, path, **body), status, state="rolled_back")


def test_txgate_tells_the_pause_before_another_try(shop):
    def pause(cause, **headers):
        path = f"{Tx(shop.gate).path}/rollback"
        return ok(request(shop.gate, "POST", path, {"cause": cause}, **headers)).get("pause_ms")

    assert pause(DEADLOCK, Txcoord_Try="1") < 10 <= max(pause(DEADLOCK, Txcoord_Try="9") for _ in range(10)) < 640
    assert pause(DEADLOCK) is None and pause({"error": "mine"}, Txcoord_Try="1") is None


def states(shop, *receipts):
    return ok(request(shop.gate, "POST", "/v1/receipts/outcomes", {"receipts": list(receipts)}))["states"]


@pytest.mark.parametrize("commits", [True, False])
def test_a_service_learns_the_outcome_of_its_own_work(shop, caller, commits):
    lost = caller.call(1, {}, writes=False)["receipt"], caller.call(2, {})["receipt"]
    failed = caller.call(3, {}, end="rollback")["receipt"]
    for name in (1, 2, 3):
        ok(caller.put(f"/dropped/{name}"))
    kept = caller.call(4, {})["receipt"]
    ok(caller.put("/receipts/4", receipt=kept))
    assert states(shop, *lost, failed, kept) == ["pending", "pending", "rolled_back", "pending"]

    ok(caller.commit() if commits else caller.rollback())
    poll(lambda: "pending" not in states(shop, *lost, kept), 60, "the outcomes are known")
    whole = "committed" if commits else "rolled_back"
    assert states(shop, *lost, failed, kept) == [whole, "rolled_back", "rolled_back", whole]
    assert caller.rows() == [False, False, commits]


@pytest.mark.parametrize("receipts", [["a text"], [7], "a text", [""] * 101])
def test_only_receipts_have_outcomes(shop, receipts):
    refused(request(shop.gate, "POST", "/v1/receipts/outcomes", {"receipts": receipts}), 400)
