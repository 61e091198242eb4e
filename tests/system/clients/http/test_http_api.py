# SPDX-License-Identifier: Apache-2.0
"""Transactions over HTTP.  Each answer is checked against openapi.json."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import resource
import signal
import socket
import ssl
import subprocess

import jsonschema
import pytest

from cluster import balances, poll
from databases import free_port
from paths import TOP
from shop import Answer, Gateway, Proxy, Shop, read, send

pytestmark = pytest.mark.damages

CALLERS = 8

BANKS = ["bank_pg", "bank_my"]
OPENAPI = json.loads(read(TOP, "src/txgate/openapi.json"))
threads = concurrent.futures.ThreadPoolExecutor(32)


def json_schema(schema):
    """OpenAPI 3.0 says "nullable" where JSON Schema has the type "null"."""
    if isinstance(schema, list):
        return [json_schema(one) for one in schema]
    if not isinstance(schema, dict):
        return schema
    plain = {key: json_schema(value) for key, value in schema.items()}
    return {"anyOf": [plain, {"type": "null"}]} if schema.get("nullable") else plain


def conforms(value, schema):
    errors = list(jsonschema.Draft4Validator(json_schema(schema | {"components": OPENAPI["components"]})).iter_errors(
        value))
    assert not errors, f"{value} is as openapi.json says: {errors[:1]}"


def request(gate, method, path, body=None, **headers):
    headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"} | {
        name.replace("_", "-"): value for name, value in headers.items()}
    answer = send(gate.port, method, path, body, headers)
    if answer.status >= 400:
        assert answer.headers["Content-Type"] == "application/problem+json" and \
            answer.body["status"] == answer.status, \
            "a problem"
        conforms(answer.body, {"$ref": "#/components/schemas/Problem"})
        return answer
    operation, = (item[method.lower()] for pattern, item in OPENAPI["paths"].items()
                  if re.fullmatch(re.sub(r"{\w+}", "[^/]+", pattern), path))
    if body is not None:
        conforms(body, operation["requestBody"]["content"]["application/json"]["schema"])
    for kind, content in operation["responses"][str(answer.status)].get("content", {}).items():
        assert answer.headers["Content-Type"] == kind, "its type"
        conforms(answer.body, content["schema"])
    return answer


def ok(answer):
    assert answer.status < 300, f"it succeeds: {answer.body}"
    return answer.body


def refused(answer, status, retry="no", **more):
    expected = {"status": status, "retry": retry} | more
    assert answer.status == status and expected.items() <= answer.body.items(), \
        f"refused with {expected}: {answer.body}"


class Tx:
    def __init__(self, gate, **options):
        self.gate, self.n = gate, 0
        begun = ok(request(gate, "POST", "/v1/transactions", options))
        self.id, self.path = begun["id"], begun["url"].removeprefix(gate.url)

    def put(self, body):
        self.n += 1
        return request(self.gate, "PUT", f"{self.path}/statements/{self.n}", body)

    def sql(self, rm, sql, *params):
        return self.put({"rm": rm, "sql": sql, "params": list(params)})

    def transfer(self, account):
        ok(self.sql("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = $1", account))
        ok(self.sql("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = ?", account))
        return self

    def commit(self, **body):
        return request(self.gate, "POST", f"{self.path}/commit", body)

    def rollback(self):
        return request(self.gate, "DELETE", self.path)

    def state(self):
        """txgate says "unknown" if the coordinator needs more than a moment, as it may on a busy machine.  It says
        "pending" until the coordinator has heard of each branch's end."""
        def known():
            state = ok(request(self.gate, "GET", self.path))["state"]
            return state not in ("unknown", "pending") and state
        return poll(known, 30, "txgate knows the state")


@contextlib.contextmanager
def moves(shop, account, amount):
    before = balances(shop, account)
    yield
    poll(lambda: shop.prepared() == 0, 30, "nothing is in doubt")
    assert balances(shop, account) == (before[0] - amount, before[1] + amount), \
        f"{amount} moved: {(before, balances(shop, account))}"


def waiting(shop):
    return int(shop.postgres.psql("-c", "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' OR "
                                  "wait_event = 'PgSleep'"))


@pytest.fixture(scope="module")
def shop():
    with Shop() as shop:
        shop.start("--host", "gate.example")
        yield shop


# --- statements and ends


def test_a_savepoint_undoes_a_failed_statement(shop):
    def fail_after_savepoint():
        tx = Tx(shop.gate).transfer(9)
        ok(tx.sql("bank_pg", "SAVEPOINT s"))
        for _ in "first", "repeated":
            refused(tx.sql("bank_pg", "SELECT 1 / 0"), 409, state="active", sqlstate="22012")
            tx.n -= 1
        tx.n += 1
        return tx

    with moves(shop, 9, 0):
        refused(fail_after_savepoint().commit(), 409, state="rolled_back", sqlstate="22012")
    with moves(shop, 9, 5):
        tx = fail_after_savepoint()
        ok(tx.sql("bank_pg", "ROLLBACK TO s"))
        ok(tx.commit())


@pytest.mark.parametrize("path, body", [
    ("/v1/transactions", {}),
    ("/v1/oneshot", {"statements": [{"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - 5 WHERE id = 9"}]})])
def test_an_idempotency_key_is_not_ignored(shop, path, body):
    with moves(shop, 9, 0):
        refused(request(shop.gate, "POST", path, body, Idempotency_Key="17"), 400)


@pytest.mark.slow
def test_memory_is_given_back_after_a_burst(shop):
    """Each body is parsed into many small blocks, which the C library would keep."""
    def megabytes():
        with open(f"/proc/{shop.processes['txgate'].pid}/status", encoding="ascii") as file:
            return int(re.search(r"RssAnon:\s*(\d+)", file.read())[1]) >> 10

    before, body = megabytes(), {"wrong": [{}] * 20000}
    for answer in threads.map(lambda _: request(shop.gate, "POST", "/v1/oneshot", body), range(64)):
        refused(answer, 400)
    poll(lambda: megabytes() <= before + 4, 30, f"txgate needs about {before} MB again")


def test_the_description_is_valid_openapi(shop):
    assert send(shop.gate.port, "GET", "/v1/openapi.json").body == OPENAPI, "it is served without a key"
    jsonschema.validate(OPENAPI, json.loads(read("/usr/share/openapi-specification/schemas/v3.0/schema.json")))


def test_a_snapshot_does_not_change_and_ends_in_both_ways(shop):
    def read_balances(tx):
        return tuple(int(ok(tx.sql(rm, "SELECT bal FROM acct WHERE id = 1"))["rows"][0][0])
                     for rm in ("bank_pg", "bank_my"))

    before, first, second = balances(shop), Tx(shop.gate, snapshot=BANKS), Tx(shop.gate, snapshot=BANKS)
    ok(Tx(shop.gate).transfer(1).commit())
    assert read_balances(first) == read_balances(second) == before
    assert ok(first.commit()) == ok(first.commit()) == {"state": "committed", "pending": []}
    ok(second.rollback())
    assert (first.state(), second.state()) == ("committed", "rolled_back")


def test_a_snapshot_refuses_writes_and_own_connections(shop):
    refused(Tx(shop.gate, snapshot=BANKS).sql("bank_pg", "UPDATE acct SET bal = 0"), 409, code="TXC_EREFUSED")
    tx = Tx(shop.gate, snapshot=BANKS)
    refused(request(shop.gate, "PUT", f"{tx.path}/connections/bank_pg", {"dialect": "postgresql"}), 400,
            state="rolled_back")


def test_a_wrong_snapshot_is_refused(shop):
    for snapshot in (True, False, [], "bank_pg", [7], ["bank_pg"] * 257, ["payment"], None, {}):
        refused(request(shop.gate, "POST", "/v1/transactions", {"snapshot": snapshot}), 400)
    for option in ({"mode": "3pc"}, {"isolation": "serializable"}, {"batch": True}):
        refused(request(shop.gate, "POST", "/v1/transactions", {"snapshot": BANKS} | option), 400)
    refused(request(shop.gate, "POST", "/v1/oneshot",
                    {"snapshot": BANKS, "statements": [{"rm": "bank_pg", "sql": "SELECT 1"}]}), 400)
    ok(Tx(shop.gate, snapshot=BANKS).commit())


def test_a_snapshot_needs_the_grant_for_each_database(shop):
    key = {"Authorization": "Bearer " + shop.gate.new_key("client", "reporter", "--rm", "bank_pg")}
    for snapshot in (BANKS, ["bank_pg,bank_my"]):
        refused(request(shop.gate, "POST", "/v1/transactions", {"snapshot": snapshot}, **key), 403)
    url = ok(request(shop.gate, "POST", "/v1/transactions", {"snapshot": ["bank_pg"]}, **key))["url"]
    ok(request(shop.gate, "DELETE", url.removeprefix(shop.gate.url), **key))


def test_the_removed_mode_is_refused(shop):
    answer = request(shop.gate, "POST", "/v1/transactions", {"mode": "paxos"})
    refused(answer, 400)
    assert "2pc" in answer.body["detail"]


def test_it_commits_and_rolls_back_in_each_mode(shop):
    for mode in ("2pc", "3pc"):
        with moves(shop, 1, 5):
            tx = Tx(shop.gate, mode=mode, name="transfer", isolation="serializable").transfer(1)
            assert tx.state() == "active", "active"
            assert ok(tx.commit(statements=2))["state"] == tx.state() == "committed", "committed"
            refused(tx.rollback(), 409)
            refused(tx.sql("bank_pg", "SELECT 1"), 409)
            tx = Tx(shop.gate, mode=mode).transfer(1)
            assert tx.rollback().status == tx.rollback().status == 204 and tx.state() == "rolled_back", \
                "rolled back, twice"
            refused(tx.commit(), 409, state="rolled_back")
    ok(Tx(shop.gate).commit())


def test_values_are_exact(shop):
    params = [2**63 - 1, {"decimal": "12345678901234567890.10"}, {"bytes": "00ff5c"}, "ü'\\", None,
              {"date": "2024-02-29"}]
    expected = [str(2**63 - 1), "12345678901234567890.10", "00ff5c", "ü'\\", None, "2024-02-29"]
    tx = Tx(shop.gate)
    result = ok(tx.sql("bank_pg", "SELECT $1, $2, $3, $4::text, $5::text, $6, $7", *params, True))
    assert result["rows"] == [expected + [True]], f"PostgreSQL: {result}"
    assert [one["type"] for one in result["columns"]] == "integer decimal bytes text text date boolean".split(), \
        f"types: {result}"
    result = ok(tx.sql("bank_my", "SELECT ?, ?, ?, ?, ?, ?, ROUND(3.50 * ?, 2)", *params, {"decimal": "0.19"}))
    assert result["rows"] == [expected + ["0.67"]], f"MariaDB: {result}"
    ok(tx.commit())


def begun_transfer(gate):
    """The first half of a transfer."""
    tx = Tx(gate)
    ok(tx.sql("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1"))
    return tx


def test_a_refused_request_rolls_back(shop):
    statement, second = {"rm": "bank_my", "sql": "SELECT ?", "params": [1]}, "/statements/2"
    bodies = (b"{", b"[]", b"\xff", b'{"rm": "bank_pg", "rm": "bank_my", "sql": ""}', b"[" * 90000, {"rm": "bank_pg"},
              statement | {"parms": []}, statement | {"sql": "SELECT 1\0"},
              *(statement | {"params": [one]} for one in (5.1, 2**64, [], {}, {"money": "1"}, {"bytes": "0g"})))
    wrong = [(404, method, path, statement, {}) for method, path in (
        ("POST", second), ("PUT", "/statement/2"), ("PUT", "/statements/"), ("POST", "/statements"), ("PUT", ""),
        ("POST", "/commit/"), ("POST", "/abort"), ("DELETE", second))]
    wrong += [(422, "PUT", f"/statements/{number}", statement, {})
              for number in ("1", "3", "0", "-1", "x", "2/", "9" * 30)]
    wrong += [(400, "PUT", second, body, {}) for body in bodies]
    wrong += [(413, "PUT", second, body, {}) for body in (b" " * (5 << 20), b"[" + b"{}," * 100000 + b"{}]")]
    wrong += [(404, "GET", second, None, {}),
              (400, "GET", second, statement, {}),
              (403, "PUT", second, statement | {"rm": "other"}, {}),
              (415, "PUT", second, statement, {"Content_Type": "text/plain"}),
              (403, "PUT", second, statement, {"Origin": "https://other.example"}),
              (421, "PUT", second, statement, {"Host": "other.example"}),
              (400, "PUT", second, statement, {"Transfer_Encoding": "gzip"}),
              (400, "PUT", "/connections/bank_my", {"dialect": "oracle"}, {}),
              (403, "PUT", "/connections/other", {"dialect": "mariadb"}, {}),
              (400, "POST", "/commit", {"statement": 2}, {})]
    with moves(shop, 1, 0):
        for status, method, path, body, headers in wrong:
            tx = begun_transfer(shop.gate)
            answer, commit = request(shop.gate, method, tx.path + path, body, **headers), tx.commit()
            assert commit.status == 409, \
                f"no commit after {method} {path} {headers} has got {answer.body}: {commit.body}"
            refused(answer, status, state="rolled_back")
            refused(commit, 409, state="rolled_back")
            assert answer.body["detail"][:100] in commit.body["detail"], f"the commit says why: {commit.body}"


def test_a_refused_request_without_work_changes_nothing(shop):
    with moves(shop, 1, 5):
        tx = Tx(shop.gate).transfer(1)
        refused(request(shop.gate, "GET", tx.path, Host="other.example"), 421)
        for path in ("/v1/transactions/%ff", "/v1/"):
            refused(request(shop.gate, "GET", path), 404)
        for options in ({"timeout": 0}, {"mode": "4pc"}, {"isolation": "dirty"}, {"name": "x" * 100}, {"other": 1}):
            refused(request(shop.gate, "POST", "/v1/transactions", options), 400)
        ok(tx.commit())


def test_a_request_that_is_not_repeated_stops_the_commit(shop):
    """The body of the request never arrives.  "100 Continue" shows that txgate has read its headers."""
    for path, body in (("/statements/2", {"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + 5 WHERE id = 1"}),
                       ("/connections/bank_my", None)):
        for repeats in (False, True) if body else (False,):
            with moves(shop, 1, 5 * repeats), socket.create_connection(("127.0.0.1", shop.gate.port), 30) as peer:
                tx = begun_transfer(shop.gate)
                peer.sendall(f"PUT {tx.path}{path} HTTP/1.1\r\nHost: localhost\r\nAuthorization: "
                             f"Bearer {shop.gate.key}\r\n"
                             "Content-Length: 99\r\nExpect: 100-continue\r\n\r\n".encode())
                assert b" 100 " in peer.recv(100), "txgate waits for the body"
                if repeats:
                    ok(request(shop.gate, "PUT", tx.path + path, body))
                    ok(tx.commit())
                else:
                    refused(tx.commit(), 409, "transaction", state="rolled_back")


def test_a_commit_without_writes_is_known_as_committed(shop):
    """The txgate that has committed them is gone, so the answers come from the coordinator's log."""
    gate, committed = Gateway(shop, name="brief", keys=shop.gate).start(), []
    for mode in ("2pc", "3pc"):
        for rms in ((), ("bank_pg",), ("bank_pg", "bank_my")):
            committed.append(Tx(gate, mode=mode))
            for rm in rms:
                ok(committed[-1].sql(rm, "SELECT 1"))
            ok(committed[-1].commit())
    assert shop.processes["brief"].stop() == 0, "it stops"
    for tx in committed:
        tx.gate = shop.gate
    states = [tx.state() for tx in committed]
    assert set(states) == {"committed"}, f"all are committed: {states}"


def test_a_repeated_commit_tells_of_a_hold_that_has_lapsed(shop):
    shop.proxy.hook = lambda verb, *_: Proxy.LOST if verb == "confirm" else None
    tx = Tx(shop.gate).transfer(4)
    ok(tx.put({"rm": "payment", "call": "refund", "body": {"card": 1, "amount": "1.00"}}))
    assert "payment" in ok(tx.commit())["pending"], "pending"
    shop.payment.sql("UPDATE txcoord_service SET state = 'cancelled' WHERE state = 'tried'")
    shop.proxy.reset()
    poll(lambda: tx.state() == "mixed", 30, "it is mixed")
    # txgate repeats its first answer, with the service pending, if the coordinator needs more than a moment.
    refused(poll(lambda: (answer := tx.commit()).status != 200 and answer, 30, "the commit tells it"), 500,
            state="mixed")


def test_an_error_says_what_the_database_said_and_rolls_back(shop):
    with moves(shop, 1, 0):
        tx = Tx(shop.gate).transfer(1)
        refused(tx.sql("bank_my", "INSERT INTO acct VALUES (2, 0)"), 409, state="rolled_back", rm="bank_my",
                sqlstate="23000", number=1062)
        refused(tx.commit(), 409, state="rolled_back", number=1062)
        refused(Tx(shop.gate).sql("bank_pg", "DO $$BEGIN RAISE SQLSTATE '40001'; END$$"), 409, "transaction",
                sqlstate="40001")
        refused(Tx(shop.gate).sql("bank_pg", "SELECT generate_series(1, 100000)"), 409, code="TXC_ELIMIT")
        refused(Tx(shop.gate).transfer(1).commit(statements=3), 409, "transaction", state="rolled_back")


def test_a_repeated_request_has_its_effect_once(shop):
    with moves(shop, 1, 5):
        tx = Tx(shop.gate)
        for number, body in enumerate(({"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - 5 WHERE id = 1"},
                                       {"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + 5 WHERE id = 1"}), 1):
            answers = list(threads.map(lambda _: request(shop.gate, "PUT", f"{tx.path}/statements/{number}", body),
                                       range(6)))
            assert ({(one.status, one.body.get("retry")) for one in answers} -
                    {(504, "request")} == {(200, None)}), f"each is answered, or told to ask again: {answers}"
        assert ok(tx.commit()) == ok(tx.commit()), "committed, twice"


def test_a_rollback_cancels_a_statement(shop):
    tx = Tx(shop.gate)
    sleeping = threads.submit(tx.sql, "bank_pg", "SELECT pg_sleep(100)")
    poll(lambda: waiting(shop), 30, "it runs")
    ok(tx.rollback())
    assert sleeping.result().body["state"] == "rolled_back", "it has failed"


def test_silence_rolls_back_but_a_long_statement_does_not(shop):
    with moves(shop, 1, 5), moves(shop, 2, 0):
        silent, long = Tx(shop.gate).transfer(2), Tx(shop.gate).transfer(1)
        ok(long.sql("bank_pg", "SELECT pg_sleep(11)"))
        ok(long.commit())
        shop.postgres.psql("-c", "SET lock_timeout = '20s'; UPDATE acct SET bal = bal WHERE id = 2")
        refused(silent.sql("bank_pg", "SELECT 1"), 409, "transaction")
        refused(silent.commit(), 409, "transaction", state="rolled_back")


def keep_alive(gate, *ids, **headers):
    return request(gate, "POST", "/v1/keepalive", {"transactions": list(ids)}, **headers)


def test_a_keepalive_lists_what_has_ended_and_waits_for_nothing(shop):
    idle, busy, committed, rolled_back = (Tx(shop.gate) for _ in range(4))
    ok(committed.commit())
    ok(rolled_back.rollback())
    sleeping = threads.submit(busy.sql, "bank_pg", "SELECT pg_sleep(50)")
    poll(lambda: waiting(shop), 30, "the statement runs")

    ids = [idle.id, busy.id, committed.id, rolled_back.id, "part-0", "no id"]
    assert ok(keep_alive(shop.gate, *ids)) == {"ended": ids[3:]} and not sleeping.done()
    refused(keep_alive(shop.gate, *[idle.id] * 1001), 400)
    refused(keep_alive(shop.gate, idle.id, 5), 400)
    refused(keep_alive(shop.gate, idle.id, Authorization="Bearer wrong"), 401)
    ok(idle.commit())
    ok(busy.rollback())
    refused(sleeping.result(), 409)


def test_a_keepalive_does_not_outlast_the_time_out(shop):
    with moves(shop, 1, 0):
        late = Tx(shop.gate, timeout=1).transfer(1)
        poll(lambda: ok(keep_alive(shop.gate, late.id))["ended"], 30, "it has ended")
        refused(late.commit(), 409, code="TXC_ETIMEDOUT", state="rolled_back")


@pytest.mark.slow
def test_only_its_own_key_keeps_a_transaction_alive(shop):
    gate = Gateway(shop, name="keeper", keys=shop.gate)
    stranger = gate.new_key("client", "stranger", "--rm", "bank_pg")
    gate.start()
    kept, silent = Tx(gate), Tx(gate)

    def one_has_ended():
        assert ok(keep_alive(gate, kept.id)) == {"ended": []}
        assert ok(keep_alive(gate, silent.id, Authorization=f"Bearer {stranger}")) == {"ended": [silent.id]}
        return b"\ntxgate_open_transactions 1\n" in send(gate.port, "GET", "/metrics").body

    poll(one_has_ended, 30, "txgate notices the silence")
    assert (silent.state(), ok(kept.commit())["state"]) == ("rolled_back", "committed")
    assert shop.processes["keeper"].stop() == 0


def test_any_txgate_knows_how_it_ended(shop):
    """Also a transaction with one database, whose commit would otherwise leave no record."""
    first = Gateway(shop, name="first", keys=shop.gate).start()
    with moves(shop, 1, 5), moves(shop, 2, 0):
        both, one, open_ = Tx(first).transfer(1), Tx(first), Tx(first).transfer(2)
        ok(one.sql("bank_pg", "UPDATE acct SET bal = bal + 1 WHERE id = 3"))
        ok(both.commit()), ok(one.commit())
        refused(request(shop.gate, "PUT", f"{open_.path}/statements/3", {"rm": "bank_pg", "sql": "SELECT 1"}), 504,
                "request")
        first.kill()
        both.gate = one.gate = open_.gate = shop.gate
        assert ok(both.commit())["state"] == ok(one.commit())["state"] == one.state() == "committed", "committed"
        poll(lambda: open_.commit().status != 504, 30, "the session of the dead txgate ends")
        refused(open_.commit(), 409, "transaction", state="rolled_back")


def test_waiting_requests_leave_connections_for_the_ends_of_others(shop):
    """With 64 descriptors, txgate has 32 connections.  Eight requests may wait for one database."""
    touch = {"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal WHERE id = 1"}
    gate = Gateway(shop, name="narrow", keys=shop.gate).start(prefix=["prlimit", "--nofile=64"])
    with moves(shop, 1, 5):
        holder = Tx(gate).transfer(1)
        others = [threads.submit(oneshot, gate, touch) for _ in range(8)]
        poll(lambda: waiting(shop) == len(others), 30, "all wait")
        refused(oneshot(gate, touch), 503, "request")
        ok(oneshot(gate, {"rm": "bank_my", "sql": "SELECT 1"}))
        ok(oneshot(gate, {"rm": "bank_pg", "sql": "SELECT 1"}, parent=holder.id))
        ok(holder.commit())
        assert [one.result().status for one in others] == [200] * len(others)

    assert b'txgate_requests_total{status="503"} 1\n' in send(gate.port, "GET", "/metrics").body, "counted"
    assert shop.processes["narrow"].stop() == 0


def test_asking_does_not_prolong_the_time_out(shop):
    tx = Tx(shop.gate, timeout=1)
    poll(lambda: tx.state() == "rolled_back", 30, "it is rolled back")
    refused(tx.commit(), 409, "no")


def test_a_slow_rollback_does_not_delay_that_of_others(shop):
    """The service answers no cancel.  One after the other, each of these rollbacks would take five seconds."""
    gate = Gateway(shop, name="sweeps", keys=shop.gate).start()
    shop.proxy.hook = lambda verb, *_: Proxy.LOST if verb == "cancel" else None
    with moves(shop, 2, 0):
        for _ in range(12):
            slow = Tx(gate)
            ok(slow.put({"rm": "payment", "call": "refund", "body": {"card": 1, "amount": "1.00"}}))
            ok(request(gate, "PUT", f"{slow.path}/connections/bank_my", {"dialect": "mariadb"}))
        Tx(gate, timeout=300).transfer(2)
        shop.postgres.psql("-c", "SET lock_timeout = '40s'; UPDATE acct SET bal = bal WHERE id = 2")
    shop.proxy.reset()
    assert shop.processes["sweeps"].stop(60) == 0, "it stops"


@pytest.mark.slow
def test_a_request_that_arrives_slowly_is_no_silence(shop):
    """The second transaction is the clock: txgate rolls it back for its silence."""
    slow, silent = Tx(shop.gate), Tx(shop.gate).transfer(1)
    body = json.dumps({"rm": "bank_pg", "sql": "SELECT 1"}).encode()
    connection = http.client.HTTPConnection("127.0.0.1", shop.gate.port, timeout=60)

    def trickle():
        yield body
        while shop.postgres.rows("SELECT 1 FROM pg_stat_activity WHERE state = 'idle in transaction'"):
            yield b" "

    with contextlib.closing(connection):
        connection.request("PUT", f"{slow.path}/statements/1", trickle(),
                           {"Authorization": f"Bearer {shop.gate.key}", "Content-Type": "application/json"})
        assert connection.getresponse().status == 200
    assert (silent.state(), ok(slow.commit())["state"]) == ("rolled_back", "committed")


@pytest.mark.slow
def test_a_parent_is_not_silent_while_its_child_runs(shop):
    parent = Tx(shop.gate).transfer(1)
    ok(oneshot(shop.gate, {"rm": "bank_pg", "sql": "SELECT pg_sleep(12)"}, parent=parent.id))
    assert parent.state() == "active"
    parent.rollback()


@pytest.mark.slow
def test_a_transaction_that_names_itself_as_its_parent_is_still_silent(shop):
    gate = Gateway(shop, name="orphans", keys=shop.gate).start()
    stem = Tx(gate).id.rpartition(".")[0]
    assert Tx(gate, parent=f"{stem}.2s", timeout=600).id == f"{stem}.2s"
    poll(lambda: b"\ntxgate_open_transactions 0\n" in send(gate.port, "GET", "/metrics").body, 30, "both have ended")
    assert shop.processes["orphans"].stop() == 0


def test_peers_without_a_key_stop_nobody(shop):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    for text in (b"GET / HTTP/1.1\r\nX: ", b"GET /api/transactions/1 HTTP/1.1\r\nHost: localhost\r\n\r\n"):
        with moves(shop, 1, 5), contextlib.ExitStack() as peers:
            for _ in range(1200 if text.endswith(b" ") else 500):
                with contextlib.suppress(ConnectionError):
                    peers.enter_context(socket.create_connection(("127.0.0.1", shop.gate.port))).sendall(text)
            ok(Tx(shop.gate).transfer(1).commit())


def test_a_service_s_json_stays_as_it_is(shop):
    def hook(verb, branch, answer):
        return Answer(status, {"branch": branch} | body, None) if verb == "try" and not answer else None

    shop.proxy.hook = hook
    for result in ([19.99, "\0"], [1700000000.123456, 2**63 - 1]):
        tx, status, body = Tx(shop.gate), 200, {"state": "tried", "result": result}
        assert ok(tx.put({"rm": "payment", "call": "any"})) == {"result": result}, "the result"
        ok(tx.rollback())
    status, body = 409, {"state": "cancelled", "reason": "x" + "ü" * 300}
    assert "üü" in Tx(shop.gate).put({"rm": "payment", "call": "any"}).body["detail"], "a long reason"
    shop.proxy.reset()


def test_a_request_needs_a_key_json_and_no_foreign_page(shop):
    def begin(**headers):
        return request(shop.gate, "POST", "/v1/transactions", {}, **headers)

    monitor = shop.gate.new_key("monitor", "prometheus")
    public = read(shop.gate.keyring).split()[0]
    for wrong in (None, "Bearer ", "Bearer " + "0" * 40, "Bearer " + '"' * 40, f"Bearer {monitor}", f"Bearer {public}"):
        refused(begin(Authorization=wrong, Cookie=f"key={shop.gate.key}"), 401)
    for origin in ("https://evil.example", "null", shop.gate.url + "0"):
        refused(begin(Origin=origin), 403)
    for host in ("evil.example", "127.0.0.1.evil.example", "localhost.evil.example:80"):
        refused(begin(Host=host), 421)
    for kind in (None, "text/plain", "application/x-www-form-urlencoded", "application/jsonp"):
        refused(begin(Content_Type=kind), 415)
    answer = request(shop.gate, "OPTIONS", "/v1/transactions", Origin="https://evil.example", Authorization=None)
    assert answer.status == 403 and "Access-Control-Allow-Origin" not in answer.headers, "no other origin is allowed"
    begun = ok(begin(Host="gate.example", Origin="http://gate.example", Content_Type="application/json; charset=utf-8"))
    assert begun["url"].startswith("http://gate.example/v1/"), f"the name of --host: {begun}"
    ok(request(shop.gate, "DELETE", f"/v1/transactions/{begun['id']}"))


def test_the_header_traceparent_reaches_a_service(shop):
    trace = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    for header, passed_on in ((trace, trace), ("not valid", None)):
        path = "/v1/transactions/" + ok(request(shop.gate, "POST", "/v1/transactions", {}, traceparent=header))["id"]
        call = {"rm": "payment", "call": "charge", "body": {"card": 1, "amount": "1.00"}}
        traces = shop.proxy.traces[ok(request(shop.gate, "PUT", f"{path}/statements/1", call))["result"]["receipt"]]
        ok(request(shop.gate, "DELETE", path))
        assert set(traces) == {passed_on}, f"the service gets {passed_on}: {traces}"


# --- one-shot transactions


def oneshot(gate, *statements, headers=None, **options):
    return request(gate, "POST", "/v1/oneshot", {"statements": list(statements), **options}, **headers or {})


def transfer(account):
    return ({"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - 5 WHERE id = $1", "params": [account], "rows": 1},
            {"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + 5 WHERE id = ?", "params": [account], "rows": 1})


def state_of(gate, gtrid):
    def known():
        state = ok(request(gate, "GET", f"/v1/transactions/{gtrid}"))["state"]
        return state not in ("unknown", "pending") and state
    return poll(known, 30, "txgate knows the state")


@pytest.mark.parametrize("parallel", [False, True])
def test_a_list_is_one_request_that_can_be_repeated(shop, parallel):
    shop.payment.sql(f"INSERT INTO card VALUES ({78 + parallel}, 10, 0)")
    charge = {"rm": "payment", "call": "charge", "body": {"card": 78 + parallel, "amount": "1.00"}}
    body = {"statements": [*transfer(1), {"rm": "bank_pg", "sql": "SELECT 7", "last": True}, charge]}
    with moves(shop, 1, 5):
        tx = Tx(shop.gate, parallel=parallel)
        debit, credit, seven, charged = results = ok(tx.put(body))["results"]
        assert (debit["affected"], credit["affected"], seven["rows"]) == (1, 1, [["7"]]) and "result" in charged
        assert ok(request(shop.gate, "PUT", f"{tx.path}/statements/1", body))["results"] == results
        ok(tx.commit(statements=1))


def test_the_problem_of_a_list_names_its_statement(shop):
    large = {"rm": "bank_pg", "sql": "SELECT generate_series(1, 30000)"}
    for wrong, status in ({"rows": 2}, 409), ({"sql": "SELECT 1 / 0"}, 409), ({}, 409), ({"row": 1}, 400), \
            ({"rm": "other"}, 403):
        with moves(shop, 1, 0):
            tx = Tx(shop.gate)
            refused(tx.put({"statements": [large, *transfer(1), large | wrong]}), status, statement=3)
            refused(tx.commit(), 409, state="rolled_back")


def test_a_one_shot_commits_with_each_option(shop):
    for options in ({}, {"parallel": True}, {"batch": True}, {"wait": False}, {"mode": "3pc"},
                    {"timeout": 90, "isolation": "serializable", "name": "transfer"}):
        with moves(shop, 1, 5):
            answer = ok(oneshot(shop.gate, *transfer(1), {"rm": "bank_pg", "sql": "SELECT 7", "rows": 1}, **options))
        assert [one["rows"] for one in answer["results"]] == [[], [], [["7"]]], options
        assert state_of(shop.gate, answer["id"]) == "committed", options
    alone = ok(oneshot(shop.gate, {"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal WHERE id = 1"}))
    assert state_of(shop.gate, alone["id"]) == "committed", "also a commit in one database is recorded"


def test_a_one_shot_calls_a_service(shop):
    shop.payment.sql("INSERT INTO card VALUES (77, 10, 0)")
    charge = {"rm": "payment", "call": "charge", "body": {"card": 77, "amount": "1.00"}}
    with moves(shop, 1, 5):
        assert "result" in ok(oneshot(shop.gate, *transfer(1), charge, batch=True))["results"][2]
        declined = charge | {"body": {"card": 2, "amount": "1.00"}}
        refused(oneshot(shop.gate, *transfer(1), declined), 409, state="rolled_back", statement=2, rm="payment")


def test_the_problem_of_a_one_shot_names_its_statement(shop):
    select = {"rm": "bank_my", "sql": "SELECT 1"}
    with moves(shop, 1, 0):
        for batch in (False, True):
            answer = oneshot(shop.gate, *transfer(1), select | {"rows": 0}, batch=batch)
            refused(answer, 409, state="rolled_back", statement=2, code="TXC_EROWS", rm="bank_my")
            refused(oneshot(shop.gate, *transfer(1), {"rm": "bank_pg", "sql": "SELECT 1 / 0"}, select, batch=batch),
                    409, state="rolled_back", statement=2, sqlstate="22012")
        for wrong in ({"row": 1}, {"rows": -1}, {"rows": "1"}, {"rows": None}, {"last": 1}, {"params": [[]]}):
            refused(oneshot(shop.gate, *transfer(1), select | wrong), 400, statement=2)
        refused(oneshot(shop.gate, *transfer(1), select | {"rm": "other"}), 403, statement=2)
        for wrong in ({"batch": 1}, {"orderd": True}, {"timeout": 0}, {"statements": []}, {"statements": select}):
            refused(oneshot(shop.gate, *transfer(1), **wrong), 400)
        refused(request(shop.gate, "POST", "/v1/oneshot", []), 400)


def test_a_committed_one_shot_is_no_error_because_of_its_results(shop):
    large = {"rm": "bank_pg", "sql": "SELECT generate_series(1, 30000)"}
    with moves(shop, 1, 5):
        results = ok(oneshot(shop.gate, large, large, *transfer(1)))["results"]
    assert len(results[0]["rows"]) == 30000 and "in parts" in results[1]["omitted"] and results[2]["affected"] == 1


def test_one_shots_count_as_open_and_end_when_txgate_stops(shop):
    gate = Gateway(shop, name="txgate_stops", keys=shop.gate).start()
    with moves(shop, 1, 0):
        sleeper = threads.submit(oneshot, gate, *transfer(1), {"rm": "bank_pg", "sql": "SELECT pg_sleep(600)"},
                                 timeout=600)
        poll(lambda: waiting(shop), 30, "the statement runs")
        assert b"\ntxgate_open_transactions 1\n" in send(gate.port, "GET", "/metrics").body
        assert shop.processes["txgate_stops"].stop_at_once() == 0
        with contextlib.suppress(OSError, http.client.HTTPException):
            refused(sleeper.result(), 409, state="rolled_back")


def test_only_requests_with_one_key_share_a_batch(shop):
    """Each request has a connection and a trace of its own.

    The databases' transaction ids confirm the ids of the answers.
    """
    keys = [shop.gate.key, shop.gate.new_key("client", "batcher", "--rm", "bank_pg")]
    sharers = set()

    def send_one(number):
        headers = {"Authorization": f"Bearer {keys[number % 2]}",
                   "traceparent": f"00-{number + 1:032x}-00f067aa0ba902b7-01"}
        statement = {"rm": "bank_pg", "sql": "SELECT $1, txid_current(), pg_sleep(0.005)", "params": [number]}
        answer = ok(oneshot(shop.gate, statement, batch=True, headers=headers))
        (own, xid, _), = answer["results"][0]["rows"]
        assert own == str(number), "its own result"
        return number % 2, answer["id"], xid

    def both_keys_have_shared():
        answers = list(threads.map(send_one, range(CALLERS)))
        assert len(set(answers)) == len({gtrid for _, gtrid, _ in answers}) == len({xid for _, _, xid in answers}), \
            answers
        sharers.update(answer[0] for answer in answers if answers.count(answer) > 1)
        return len(sharers) == 2

    poll(both_keys_have_shared, 120, "requests of each key share a batch")
    refused(oneshot(shop.gate, *transfer(1), batch=True, headers={"Authorization": f"Bearer {keys[1]}"}), 403,
            statement=1)


# --- who may ask


def test_a_transaction_answers_only_to_its_key(shop):
    before = read(shop.gate.keyring)
    other = Gateway(shop, keys=shop.gate)
    other.port, other.url, other.key = shop.gate.port, shop.gate.url, \
        shop.gate.new_key("client", "other", "--rm", "bank_my")
    with moves(shop, 1, 5):
        tx = Tx(shop.gate).transfer(1)
        for method, path, body in (("GET", "", None), ("DELETE", "", None), ("POST", "/commit", {}),
                                   ("PUT", "/statements/3", {"rm": "bank_my", "sql": "SELECT 1"}),
                                   ("PUT", "/connections/bank_my", {"dialect": "mariadb"})):
            refused(request(other, method, tx.path + path, body), 403)
        for key in (f"Bearer {other.key}", "Bearer " + "0" * 40, None):  # their mistakes must not roll it back
            for method, path, body in (("PUT", "/statements/3", b"{"), ("POST", "/nothing", {}),
                                       ("GET", "/commit", {})):
                answer = request(shop.gate, method, tx.path + path, body, Authorization=key)
                assert answer.status >= 400 and "state" not in answer.body, f"refused, without a state: {answer.body}"
        ok(tx.commit())
    own = Tx(other)
    refused(own.sql("bank_pg", "SELECT 1"), 403)
    refused(request(other, "PUT", f"{own.path}/connections/bank_pg", {"dialect": "postgresql"}), 403)
    shop.write("txgate.keyring", before)
    refused(own.commit(), 401)


def test_the_log_has_no_keys_and_no_values(shop):
    refused(Tx(shop.gate).sql("bank_pg", "SELECT $1::int", "4111-1111"), 409)
    shown = read(shop.path("txgate.log")) + send(shop.gate.port, "GET", "/metrics").body.decode()
    assert shop.gate.key not in shown and "4111-1111" not in shown and "SELECT" not in shown, "nothing secret"


def test_it_serves_https(shop):
    certificate, key = new_certificate(shop, "gate")
    os.chmod(key, 0o444)
    code, _, said = shop.tool("txgate", "--listen", f"127.0.0.1:{free_port()}", "--keyring", shop.gate.keyring,
                              "--tls-cert", certificate, "--tls-key", key)
    assert code != 0 and "chmod o-rw" in said, f"a key that every user can read is refused: {said}"
    os.chmod(key, 0o440)
    gate = Gateway(shop, "--tls-cert", certificate, "--tls-key", key, name="tls", keys=shop.gate).start()
    with moves(shop, 1, 5):
        done = shop.run("sh", os.path.join(TOP, "doc/examples/http/transfer.sh"), CURL_CA_BUNDLE=certificate,
                        TXGATE=gate.url.replace("http", "https"))
        assert done[0] == 0, f"committed: {done}"
    assert shop.processes["tls"].stop() == 0, f"it stops: {shop.tail('tls')}"


def new_certificate(shop, name):
    """The files of a certificate and of its key."""
    certificate, key = shop.path(f"{name}.crt"), shop.path(f"{name}.pem")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                    "-subj", "/CN=gate",
                    "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key], check=True,
                   capture_output=True)
    return certificate, key


def test_sighup_reloads_certificate_and_keys(shop):
    certificate, key = new_certificate(shop, "served")
    keyring = read(shop.gate.keyring)
    gate = Gateway(shop, "--tls-cert", certificate, "--tls-key", key, name="reloads", keys=shop.gate)
    gate.keyring = shop.write("reloads.keyring", keyring)
    gate.start()

    def connect():
        """The handshake succeeds only if txgate presents the certificate `trusted`."""
        connection = http.client.HTTPSConnection("127.0.0.1", gate.port, timeout=60,
                                                 context=ssl.create_default_context(cadata=trusted))
        connection.connect()
        return connection

    def ask(connection, method, path, body, secret=gate.key):
        connection.request(method, path, json.dumps(body),
                           {"Authorization": f"Bearer {secret}", "Content-Type": "application/json"})
        answer = connection.getresponse()
        return Answer(answer.status, json.loads(answer.read()), None)

    def reload(*texts):
        before = len(read(shop.path("reloads.log")))
        shop.processes["reloads"].signal(signal.SIGHUP)
        poll(lambda: all(text in read(shop.path("reloads.log"))[before:] for text in texts), 30, f"txgate logs {texts}")

    trusted = read(certificate)
    with moves(shop, 1, 5):
        first = connect()
        path = "/v1/transactions/" + ok(ask(first, "POST", "/v1/transactions", {}))["id"]
        ok(ask(first, "PUT", f"{path}/statements/1",
               {"rm": "bank_pg", "sql": "UPDATE acct SET bal = bal - 5 WHERE id = 1"}))
        trusted = read(new_certificate(shop, "served")[0])
        newcomer = gate.new_key("client", "newcomer", "--rm", "bank_pg")
        reload("read the keyring", "read the certificate")
        ok(ask(first, "PUT", f"{path}/statements/2",
               {"rm": "bank_my", "sql": "UPDATE acct SET bal = bal + 5 WHERE id = 1"}))
        ok(ask(connect(), "POST", f"{path}/commit", {}))
    shop.write("reloads.keyring", keyring + "nonsense\n")
    for wrong in (read(new_certificate(shop, "foreign")[0]), "nonsense", ""):
        shop.write("served.crt", wrong)
        reload("the keys stay as they were", "the certificate stays as it was")
        ok(ask(connect(), "POST", "/v1/transactions", {}, newcomer))  # the first one opens a session
    shop.write("reloads.keyring", keyring)
    reload("read the keyring")
    refused(ask(connect(), "POST", "/v1/transactions", {}, newcomer), 401)
    assert shop.processes["reloads"].stop() == 0, f"it stops: {shop.tail('reloads')}"


def test_an_outcome_that_is_not_known_is_asked_for_again(shop):
    with moves(shop, 1, 5):
        tx = Tx(shop.gate).transfer(1)
        shop.group.process(1).signal(signal.SIGSTOP)
        try:
            refused(tx.commit(), 504, "request")
            refused(tx.rollback(), 409)
        finally:
            shop.group.process(1).signal(signal.SIGCONT)
        # The session's lease may have ended.
        if poll(lambda: (status := tx.commit().status) != 504 and status, 60, "it ends") != 200:
            refused(tx.commit(), 409, "transaction", state="rolled_back")
            shop.wait_ready()
            ok(Tx(shop.gate).transfer(1).commit())


def test_it_stops_while_a_statement_runs(shop):
    with moves(shop, 1, 0):
        sleeping = threads.submit(Tx(shop.gate).transfer(1).sql, "bank_pg", "SELECT pg_sleep(100)")
        poll(lambda: waiting(shop), 30, "it runs")
        assert shop.processes["txgate"].stop_at_once() == 0, f"it stops: {shop.tail('txgate')}"
        sleeping.exception()


def test_one_key_leaves_connections_to_the_others(shop):
    """With 64 descriptors, 16 requests may wait, and 12 of them may have the same key."""
    def touch(rm):
        return oneshot(gate, {"rm": rm, "sql": "UPDATE acct SET bal = bal WHERE id = 1"})

    other_key = shop.gate.new_key("client", "late", "--rm", "bank_pg")
    ungranted_key = shop.gate.new_key("operator", "ungranted")
    gate = Gateway(shop, name="shared", keys=shop.gate).start(prefix=["prlimit", "--nofile=64"])
    holder = Tx(gate).transfer(1)
    calls = [threads.submit(touch, rm) for rm in BANKS * 6]
    poll(lambda: b"\ntxgate_open_transactions 13\n" in send(gate.port, "GET", "/metrics").body, 30, "all wait")
    refused(touch("bank_pg"), 503, "request")
    ok(oneshot(gate, {"rm": "bank_pg", "sql": "SELECT 1"}, headers={"Authorization": f"Bearer {other_key}"}))

    holder.rollback()
    assert {call.result().status for call in calls} == {200}
    refused(request(gate, "POST", "/v1/transactions", {}, Authorization=f"Bearer {ungranted_key}"), 403)
    shop.processes.pop("shared").stop_at_once()
