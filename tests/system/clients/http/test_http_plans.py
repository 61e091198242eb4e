# SPDX-License-Identifier: Apache-2.0
"""Plans: the steps that a program gets with its begin, so that it waits for only two requests."""
import contextlib
import http.client
import itertools

import psycopg2
import pytest

from cluster import balances, poll
from shop import Gateway, Shop
from test_http_api import BANKS, moves, ok, refused, request, threads, waiting
from test_http_enlist import DIALECTS, ask_list, close, connect, execute, reply

pytestmark = pytest.mark.damages

_names = itertools.count()


@pytest.fixture(scope="module")
def shop():
    with Shop() as shop:
        shop.start()
        yield shop


class Program:
    """A client with one connection to each database, which follows doc/guide/http.md."""

    def __init__(self, shop):
        self.gate = shop.gate
        self.connections = {rm: connect(shop, rm) for rm in BANKS}
        self.session, self.kinds = str(next(_names)), {}

    def begin(self, **options):
        wishes = {rm: {"kind": kind} for rm, kind in self.kinds.items()}
        self.begun = ok(request(self.gate, "POST", "/v1/transactions", {"recorded": False, "plans": wishes} | options))
        self.path = self.begun["url"].removeprefix(self.gate.url)
        self.plans, self.ran, self.done, self.requests = self.begun["plans"], {}, {}, ["begin"]

    def run(self, rm, statements, is_unjoined=False):
        joins = rm == "bank_pg" and not is_unjoined
        return reply(self.connections[rm], ["; ".join(statements)] if joins else statements)

    def send(self, method, path, **body):
        self.plans = {}
        self.requests.append(path)
        return request(self.gate, method, self.path + path, {"ran": self.ran} | self.done | body)

    def operate(self, method, path, **body):
        """Returns the answer without steps, or the one whose last steps have succeeded."""
        while (answer := self.send(method, path, **body)).status == 202:
            replies = {rm: self.run(rm, statements, rm in answer.body.get("unjoined", ()))
                       for rm, statements in answer.body["steps"].items()}
            self.done = {"done": {"round": answer.body["round"], "replies": replies}}
            if answer.body["last"] and not any("error" in one for one in replies.values()):
                break
        return answer

    def enlist(self, rm):
        if rm in self.plans:
            self.ran[rm] = {"begin": self.run(rm, self.plans[rm]["begin"])}
            if "error" not in self.ran[rm]["begin"]:
                return None

        pid = {"pid": self.connections[rm].info.backend_pid} if rm == "bank_pg" else {}
        answer = self.operate("PUT", f"/connections/{rm}", dialect=DIALECTS[rm], session=self.session, unjoined=True,
                              **pid)
        if answer.status < 300:
            self.kinds[rm] = answer.body.get("kind", "0")
        return answer

    def transfer(self, rms=BANKS, **options):
        self.begin(**options)
        for rm in rms:
            self.enlist(rm)
            self.sql(rm, f"UPDATE acct SET bal = bal {'-' if rm == 'bank_pg' else '+'} 5 WHERE id = 1")

    def sql(self, rm, statement):
        return execute(self.connections[rm], statement)

    def prepare(self):
        if len(self.ran) >= self.begun["prepare_from"] and all("prepare" in self.plans.get(rm, ()) for rm in self.ran):
            for rm, replies in self.ran.items():
                replies["prepare"] = self.run(rm, self.plans[rm]["prepare"])

    def commit(self):
        self.prepare()
        return self.operate("POST", "/commit")

    def report(self):
        return ok(self.send("POST", "/commit"))

    def outcome(self):
        return poll(lambda: (answer := self.operate("POST", "/commit")).status != 504 and answer, 60, "an outcome").body


@pytest.fixture
def program(shop):
    """Its first transaction has learnt the kinds, and its second one that its branches write."""
    program = Program(shop)
    for _ in range(2):
        program.transfer()
        ok(program.commit())
        program.report()
    yield program
    for connection in program.connections.values():
        close(connection)


def test_the_usual_transaction_waits_for_two_requests(shop, program):
    pg, my = balances(shop)
    program.transfer()
    last = program.commit()
    assert (last.body["last"], program.requests) == (True, ["begin", "/commit"])
    assert balances(shop) == (pg - 5, my + 5)
    assert program.sql("bank_pg", "SELECT current_user") == ["app"]
    assert program.report() == {"state": "committed", "pending": [], "reusable": BANKS}


def test_the_next_begin_can_carry_the_last_replies(shop, program):
    program.transfer()
    ok(program.commit())
    path, reports = program.path, {program.begun["id"]: program.done["done"], "txc-unknown": program.done["done"]}
    program.begin(reports=reports)
    assert ok(request(shop.gate, "POST", f"{path}/commit", {}))["state"] == "committed", "without further replies"
    ok(program.commit())


@pytest.mark.parametrize("rm", BANKS)
@pytest.mark.parametrize("is_recorded, phase", [(False, "one_phase"), (True, "commit")])
def test_an_unused_plan_is_no_branch(shop, program, rm, is_recorded, phase):
    before = sum(balances(shop))
    program.transfer([rm], recorded=is_recorded)
    assert (program.commit().body["phase"], len(program.requests)) == (phase, 2)
    assert program.report()["reusable"] == [rm]
    assert abs(sum(balances(shop)) - before) == 5


def test_a_single_branch_that_was_prepared_against_the_advice_commits(shop, program):
    before = balances(shop)
    program.transfer(["bank_my"])
    program.begun["prepare_from"] = 1
    assert program.commit().body["phase"] == "commit"
    program.report()
    assert balances(shop) == (before[0], before[1] + 5)


def test_an_agent_can_use_the_database_of_an_unused_plan(shop, program):
    with moves(shop, 1, 5):
        program.transfer(["bank_my"])
        ok(program.send("PUT", "/statements/1", rm="bank_pg", sql="UPDATE acct SET bal = bal - 5 WHERE id = 1"))
        assert ok(program.commit())["state"] == "committed"


def test_a_serializable_transaction_gets_no_early_prepare(shop, program):
    with moves(shop, 1, 5):
        program.transfer(isolation="serializable")
        assert [list(plan) for plan in program.plans.values()] == [["begin"], ["begin"]]
        ok(program.commit())
        program.report()


@pytest.mark.parametrize("wishes, options", [({"bank_pg": "8123456789abcdef"}, {}), ({"bank_pg": "nonsense"}, {}),
                                             ({"nowhere": "1", "payment!": "1"}, {}),
                                             ({"bank_my": "1"}, {"mode": "3pc"})])
def test_a_plan_that_is_impossible_is_only_left_out(shop, program, wishes, options):
    program.begin(plans={rm: {"kind": kind} for rm, kind in wishes.items()}, **options)
    assert program.plans == {}
    with moves(shop, 1, 0):
        ok(program.send("PUT", "/statements/1", rm="bank_pg", sql="SELECT 1"))
        ok(program.commit())


def test_a_session_with_another_role_has_another_kind(shop, program):
    other = Program(shop)
    other.sql("bank_pg", "SET ROLE tenant")
    other.transfer()
    ok(other.operate("POST", "/rollback"))
    assert other.kinds["bank_pg"] != program.kinds["bank_pg"] and other.kinds["bank_my"] == program.kinds["bank_my"]


def test_a_role_that_has_changed_since_the_check_is_kept(shop, program):
    program.sql("bank_pg", "SET ROLE tenant")
    with moves(shop, 1, 5):
        program.transfer()
        ok(program.commit())
        program.report()
    assert program.sql("bank_pg", "SELECT current_user") == ["tenant"]


# --- failures

def test_a_rollback_keeps_the_sessions_also_after_the_prepare(shop, program):
    for prepares in (False, True):
        with moves(shop, 1, 0):
            program.transfer()
            if prepares:
                program.prepare()
            answer = ok(program.operate("POST", "/rollback"))
            assert (answer["state"], sorted(answer["reusable"])) == ("rolled_back", sorted(BANKS))
            assert shop.prepared() == 0


def test_a_prepare_that_fails_rolls_the_other_branch_back(shop, program):
    with moves(shop, 1, 0):
        program.transfer()
        with pytest.raises(psycopg2.Error):
            program.sql("bank_pg", "SELECT 1 / 0")
        refused(program.commit(), 409, state="rolled_back")
        assert shop.prepared() == 0


def test_a_beginning_that_fails_is_continued_by_the_request_for_the_connection(shop, program):
    with moves(shop, 1, 0):
        program.transfer(["bank_pg"])
        program.sql("bank_my", "BEGIN")
        answer = program.enlist("bank_my")
        assert "transaction of its own" in answer.body["detail"]
        assert ok(program.operate("POST", "/rollback"))["reusable"] == ["bank_pg"]


@pytest.mark.parametrize("ran", [None, {"payment": {"begin": {}}},
                                 {"bank_my": {"begin": {"error": "x"}, "prepare": {}}}])
def test_a_wrong_account_of_the_plans_commits_nothing(shop, program, ran):
    with moves(shop, 1, 0):
        program.transfer()
        answer = request(shop.gate, "POST", f"{program.path}/commit", {} if ran is None else {"ran": ran})
        refused(answer, 409, state="rolled_back")
        for connection in program.connections.values():
            close(connection)


def test_the_agents_end_what_a_program_has_prepared_and_never_reported(shop, program):
    with moves(shop, 1, 0):
        program.transfer()
        program.prepare()
        assert shop.prepared() == 2
        assert request(shop.gate, "DELETE", program.path).status == 204
        answer = program.send("POST", "/commit")
        assert answer.body["state"] == "rolled_back" and not answer.body.get("reusable")
    poll(lambda: not ask_list(shop), 30, "it has ended")


def test_a_prepare_after_the_time_out_is_rolled_back(shop, program):
    with moves(shop, 1, 0):
        program.transfer(timeout=1)
        program.prepare()
        poll(lambda: shop.postgres.prepared() == 0, 30, "the agent has rolled the branch back")
        assert program.outcome()["state"] == "rolled_back"


def test_another_gateway_tells_the_rollback_of_prepared_plans(shop, program):
    with moves(shop, 1, 0), contextlib.ExitStack() as stack:
        program.gate = Gateway(shop, name="doomed", keys=shop.gate).start()
        stack.callback(shop.processes.pop, "doomed")
        for _ in range(2):
            program.transfer()
            ok(program.operate("POST", "/rollback"))

        program.transfer()
        program.prepare()
        assert all("prepare" in replies for replies in program.ran.values()) and len(program.ran) == 2
        program.gate.kill()
        program.gate = shop.gate
        answer = program.outcome()
        assert (answer["state"], answer["retry"]) == ("rolled_back", "transaction")
        close(program.connections["bank_my"])


# --- a dead program

@contextlib.contextmanager
def alive(gate, name):
    """Keeps a program's request waiting.  The end of the block is the program's death."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", gate.port, timeout=60)) as connection:
        connection.request("PUT", f"/v1/programs/{name}", "{}",
                           {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"})
        yield connection


def state(program):
    """Each of these requests also keeps txgate from rolling the transaction back for its silence."""
    return ok(request(program.gate, "GET", program.path))["state"]


@pytest.mark.parametrize("stage", ["open", "prepared"])
def test_the_transactions_of_a_dead_program_are_rolled_back(shop, program, stage):
    with moves(shop, 1, 0):
        with alive(shop.gate, "mortal"):
            program.transfer(program="mortal")
            if stage == "prepared":
                program.prepare()
            with alive(shop.gate, "other"):
                pass
            assert state(program) == "active"
        poll(lambda: state(program) == "rolled_back", 30, "txgate has rolled the transaction back")
    refused(program.send("POST", "/commit"), 409, "transaction", state="rolled_back")


def test_a_living_program_may_try_again_after_a_commit_that_was_still_preparing(shop, program):
    with moves(shop, 1, 0):
        with alive(shop.gate, "mortal"):
            program.transfer(program="mortal")
            assert program.send("POST", "/commit").body["phase"] == "prepare"
        poll(lambda: state(program) == "rolled_back", 30, "txgate has rolled the transaction back")
    refused(program.send("POST", "/commit"), 409, "transaction", state="rolled_back")


def test_the_decided_transaction_of_a_dead_program_commits(shop, program):
    with moves(shop, 1, 5):
        with alive(shop.gate, "mortal"):
            program.transfer(program="mortal")
            program.prepare()
            assert program.send("POST", "/commit").body["phase"] == "commit"
        close(program.connections["bank_my"])
        poll(lambda: state(program) == "committed", 30, "the agents have committed")
    assert program.outcome()["state"] == "committed"


def test_a_dead_program_s_waiting_statement_is_cancelled(shop, program):
    with moves(shop, 1, 0), contextlib.closing(connect(shop, "bank_pg")) as blocker:
        execute(blocker, "BEGIN", "UPDATE acct SET bal = bal WHERE id = 1")
        with alive(shop.gate, "mortal"):
            program.transfer(["bank_my"], program="mortal")
            statement = threads.submit(program.send, "PUT", "/statements/1", rm="bank_pg",
                                       sql="UPDATE acct SET bal = bal - 5 WHERE id = 1")
            poll(lambda: waiting(shop), 30, "the statement waits")
        refused(statement.result(), 409, "transaction")


def test_a_waiting_program_does_not_delay_the_stop_of_txgate(shop):
    gate = Gateway(shop, name="stopping", keys=shop.gate).start()
    with alive(gate, "patient") as connection:
        refused(request(gate, "PUT", "/v1/programs/no.name", {}), 400)
        shop.processes.pop("stopping").stop(20)
        assert connection.getresponse().status == 503


def test_a_plan_leaves_a_session_read_only_that_has_become_so(shop, program):
    program.sql("bank_pg", "SET default_transaction_read_only = on")
    for has_plan in True, False:
        program.begin()
        assert ("bank_pg" in program.plans) == has_plan
        ok(program.enlist("bank_pg"))
        assert program.sql("bank_pg", "SHOW transaction_read_only") == ["on"]
        ok(program.commit())
        program.report()
        assert program.sql("bank_pg", "SHOW transaction_read_only") == ["on"]
