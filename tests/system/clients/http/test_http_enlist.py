# SPDX-License-Identifier: Apache-2.0
"""The program's own connections over HTTP.  Each answer is checked against openapi.json.

--rounds says how many transactions get random requests (default: 150).
"""
import contextlib
import itertools
import random
import re
import signal

import psycopg2
import pymysql
import pytest

from cluster import Cluster, balances, poll
from enlisted import accounts
from keys import Keyed
from pooler import Pooler
from shop import Gateway, Shop, send
from test_http_api import BANKS, Tx, moves, ok, refused, request, threads

pytestmark = pytest.mark.damages

DIALECTS = {"bank_pg": "postgresql", "bank_my": "mariadb"}


@pytest.fixture(scope="module")
def shop():
    with Shop() as shop:
        shop.start()
        yield shop


def connect(shop, rm, user="app", database="bank"):
    if rm == "bank_my":
        return pymysql.connect(unix_socket=shop.mariadb.socket, user=user, database=database, autocommit=True)
    connection = psycopg2.connect(shop.postgres.conninfo(user, database))
    connection.autocommit = True
    return connection


def close(connection):
    with contextlib.suppress(pymysql.Error):  # it is already closed
        connection.close()


def execute(connection, *statements):
    """Returns the first row of the last statement that has one."""
    row = ()
    for sql in statements:
        cursor = connection.cursor()
        cursor.execute(sql)
        row = cursor.description and cursor.fetchone() or row
    return list(row)


def reply(connection, statements):
    try:
        return {"values": execute(connection, *statements)}
    except psycopg2.Error as error:
        return {"error": str(error), "sqlstate": error.pgcode or ""}
    except pymysql.Error as error:
        return {"error": str(error), "number": error.args[0]}


class Own(contextlib.ExitStack):
    """A program that runs the steps of one transaction on its connections."""

    def __init__(self, shop, gate=None, **options):
        super().__init__()
        self.shop, self.tx = shop, Tx(gate or shop.gate, **options)
        self.connections, self.done, self.phases = {}, {}, []

    def send(self, method, path, **body):
        return request(self.tx.gate, method, self.tx.path + path, body | self.done)

    def run(self, answer):
        """Runs the steps of an answer.  Returns the replies, which the next request will carry."""
        assert answer.status == 202, f"it has steps: {answer.body}"
        replies = {rm: reply(self.connections[rm], sqls) for rm, sqls in answer.body["steps"].items()}
        self.phases.append(answer.body["phase"])
        return self.claim(answer, replies)

    def claim(self, answer, replies):
        self.done = {"done": {"round": answer.body["round"], "replies": replies}}
        return replies

    def operate(self, method, path, until=None, **body):
        """Returns the first answer without steps, or with a statement that matches the pattern `until`."""
        while True:
            answer = self.send(method, path, **body)
            if answer.status != 202 or until and re.search(until, str(answer.body["steps"])):
                return answer
            self.run(answer)

    def enlist(self, rm, connection=None, **body):
        self.connections[rm] = connection or connect(self.shop, rm)
        self.callback(close, self.connections[rm])
        return self.operate("PUT", f"/connections/{rm}", **{"dialect": DIALECTS[rm]} | body)

    def transfer(self, account=1, rms=tuple(BANKS), role="app"):
        """The role txagent owns its branches in PostgreSQL, so it commits them itself.  For app, the agent does."""
        for rm in rms:
            ok(self.enlist(rm, connect(self.shop, rm, role if rm == "bank_pg" else "app")))
            self.sql(rm, f"UPDATE acct SET bal = bal {'-' if rm == 'bank_pg' else '+'} 5 WHERE id = {account}")
        return self

    def sql(self, rm, *statements):
        return execute(self.connections[rm], *statements)

    def commit(self, until=None, **body):
        return self.operate("POST", "/commit", until, **body)

    def rollback(self, **body):
        return self.operate("POST", "/rollback", **body)

    def prepare(self):
        """Prepares both branches, but does not tell txgate yet."""
        return self.run(self.commit(until="PREPARE TRANSACTION"))

    def decide(self):
        """Returns the answer with the steps that commit."""
        answer = self.commit(until="COMMIT")
        assert answer.status == 202, f"the program may commit: {answer.body}"
        return answer

    def outcome(self, **body):
        """Repeats the commit for as long as txgate asks for that."""
        return poll(lambda: (answer := self.commit(**body)).status != 504 and answer, 60, "the outcome is known").body


def ask_list(shop):
    return [line for line in shop.txctl("list")[1].splitlines() if "txc-" in line]


# --- a program that follows the rules


def test_own_connections_commit_beside_a_service(shop):
    for isolation in ("default", "repeatable read"):
        with moves(shop, 1, 5), Own(shop, isolation=isolation).transfer() as own:
            ok(own.send("PUT", "/statements/1", rm="payment", call="charge", body={"card": 1, "amount": "1.00"}))
            assert not own.decide().body["last"], "the service can still change the outcome"
            assert ok(own.commit())["reusable"] == BANKS
            poll(lambda: not ask_list(shop), 30, "it has ended")
            assert own.tx.state() == "committed"
            own.sql("bank_my", "COMMIT")
    poll(lambda: shop.payment.card(1) == ("998.00", "0.00"), 30, "the card is charged twice, and nothing is held")


def test_a_program_reads_its_own_writes(shop):
    pg, my = balances(shop, 5)
    with Own(shop).transfer(5, role="txagent") as own:
        last = own.decide()
        assert (last.body["phase"], last.body["last"]) == ("commit", True)
        own.run(last)
        assert balances(shop, 5) == (pg - 5, my + 5), "even before txgate has the replies"
        assert ok(own.commit()) == {"state": "committed", "pending": [], "reusable": BANKS}


def test_the_replies_to_a_begin_can_come_with_the_next_request(shop):
    with moves(shop, 1, 5), Own(shop) as own:
        last = own.enlist("bank_my", dialect="mysql", until="XA START")
        assert last.body["last"]
        own.run(last)
        own.sql("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 1")
        ok(own.send("PUT", "/statements/1", rm="bank_pg", sql="UPDATE acct SET bal = bal - 5 WHERE id = 1"))
        assert ok(own.commit(statements=1))["reusable"] == ["bank_my"]


def test_with_keys_a_commit_does_not_wait_for_the_programs_own_part():
    """Only the leader can tell txgate that the agent has committed.  Without its message, the answer would come only
    after the agent has ended the program's session in MariaDB."""
    keys = Keyed(1, {"both": ",".join(BANKS)})
    with Cluster(agents=("both",), network=keys) as cluster:
        keys.new("client", "shop", "--rm", ",".join(BANKS))
        keys.write()
        cluster.start_databases(rows=10)
        accounts(cluster)
        cluster.start_daemons()
        gate = Gateway(cluster, keys=keys)
        gate.key = keys.secret("shop")
        with Own(cluster, gate.start()).transfer(rms=["bank_my"]) as own:
            ok(own.tx.sql("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 1"))
            assert ok(own.commit()) == {"state": "committed", "pending": [], "reusable": ["bank_my"]}


@pytest.mark.parametrize("rm", BANKS)
def test_one_database_commits_in_one_phase_unless_it_is_recorded(shop, rm):
    for options, phases in (({}, {"prepare", "commit"}), ({"recorded": False}, {"one_phase"})):
        with Own(shop, **options).transfer(8, [rm], role="txagent") as own:
            ok(own.commit())
            assert set(own.phases) == {"begin"} | phases


@pytest.mark.parametrize("cause, retry", [({}, "no"), ({"error": "no such order"}, "no"),
                                          ({"error": "conflict", "sqlstate": "40001"}, "transaction"),
                                          ({"error": "deadlock", "number": 1213}, "transaction"),
                                          ({"error": "duplicate", "number": 1062}, "no")])
def test_a_rollback_keeps_the_sessions_and_judges_the_cause(shop, cause, retry):
    with moves(shop, 1, 0), Own(shop).transfer() as own:
        expected = {"state": "rolled_back", "retry": retry, "reusable": BANKS}
        assert ok(own.rollback(cause=cause)) == ok(own.rollback(cause=cause)) == expected
        for rm in BANKS:
            own.sql(rm, "COMMIT")


def test_a_failed_enlist_leaves_only_a_rollback_which_keeps_the_other_session(shop):
    for commits in (False, True):
        with moves(shop, 1, 0), Own(shop).transfer(rms=["bank_my"]) as own:
            refused(own.enlist("bank_pg", connect(shop, "bank_pg", "stranger")), 409, state="active")
            if commits:
                assert own.commit().body["state"] == "rolled_back"
            else:
                assert ok(own.rollback())["reusable"] == ["bank_my"]


@pytest.mark.parametrize("statement", [{"sql": "SELECT 1 / 0"}, {"sql": ""}, {"sql": "COMMIT"}, {"call": "charge"},
                                       {"sql": "SELECT $1", "params": [{"date": "never"}]},
                                       {"rm": "bank_my", "sql": "DO 1"}])
def test_another_statement_cannot_replace_a_failed_one(shop, statement):
    with moves(shop, 1, 0), Own(shop).transfer(rms=["bank_my"]) as own:
        refused(own.send("PUT", "/statements/1", **{"rm": "bank_pg"} | statement), 409)
        refused(own.send("PUT", "/statements/1", rm="bank_pg", sql="SELECT 1"), 409)
        assert ok(own.rollback()) == {"state": "rolled_back", "retry": "no", "reusable": ["bank_my"]}


@pytest.mark.parametrize("isolation", ["default", "read committed", "serializable"])
@pytest.mark.parametrize("rm", BANKS)
def test_begin_fails_in_a_transaction_that_was_left_open(shop, isolation, rm):
    with moves(shop, 1, 0), Own(shop, isolation=isolation) as own:
        connection = connect(shop, rm)
        execute(connection, "BEGIN", "UPDATE acct SET bal = bal + 5 WHERE id = 1")
        refused(own.enlist(rm, connection), 409, code="TXC_EPROTO", state="rolled_back", reusable=[])


def test_begin_fails_where_the_agent_could_not_end_the_branch(shop):
    for rm, user, database, why in (("bank_pg", "app", "postgres", "another database"),
                                    ("bank_pg", "stranger", "bank", "may not enlist"),
                                    ("bank_my", "app", "bank", "no database of MariaDB")):
        with Own(shop) as own:
            answer = own.enlist("bank_pg", connect(shop, rm, user, database), dialect=DIALECTS[rm])
            refused(answer, 409, state="rolled_back")
            assert why in answer.body["detail"]


def test_a_prepare_that_the_standby_has_not_confirmed_is_no_vote(shop):
    with moves(shop, 1, 0), Own(shop).transfer() as own:
        own.prepare()["bank_pg"]["warned"] = True
        refused(own.commit(), 409, "transaction", state="rolled_back", reusable=BANKS)


def test_committed_is_not_said_before_a_database_shows_it(shop):
    """PostgreSQL shows a commit only when its synchronous standby has confirmed it, and there is no such standby."""
    def set_standby(name):
        shop.postgres.psql("-c", f"ALTER SYSTEM SET synchronous_standby_names = '{name}'", "-c",
                           "SELECT pg_reload_conf()")

    def commit_blocks():
        """A commit whose wait for the standby is canceled gets a warning."""
        with contextlib.closing(connect(shop, "bank_pg")) as probe:
            update = threads.submit(execute, probe, "UPDATE acct SET bal = bal WHERE id = 7")
            waits = f"SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE pid = {probe.get_backend_pid()} AND " \
                "wait_event = 'SyncRep'"
            poll(lambda: update.done() or shop.postgres.psql("-c", waits), 30, "the probe ends or waits")
            update.result()
            return probe.notices

    with moves(shop, 6, 5), Own(shop).transfer(6) as own:
        own.prepare()
        own.connections["bank_pg"].close()
        # The decision comes first: once the agent has seen the setting, the vote would wait for the standby, too.
        agent = shop.processes["agent_both"]
        agent.suspend()  # or it would commit at once
        try:
            own.run(own.decide())
            set_standby("nobody")
            poll(commit_blocks, 30, "commits wait for the standby")
            agent.signal(signal.SIGCONT)
            assert "bank_pg" in ok(own.commit())["pending"], "the decision is told, with the slow database"
        finally:
            agent.signal(signal.SIGCONT)
            set_standby("")


# --- repeated and missing requests


class Repeating(Own):
    """Sends each request twice, and all earlier requests again in between."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self.sent, self.statements = [], []

    def send(self, method, path, **body):
        first = super().send(method, path, **body)
        self.sent.append((method, self.tx.path + path, body | self.done))
        for earlier in self.sent:
            again = request(self.tx.gate, *earlier)
        assert again.body == first.body
        self.statements += [sql for sqls in first.body.get("steps", {}).values() for sql in sqls]
        return first


@pytest.mark.parametrize("end, amount", [("commit", 5), ("rollback", 0)])
def test_a_repeated_or_late_request_runs_no_sql_twice(shop, end, amount):
    with moves(shop, 1, amount), Repeating(shop).transfer() as own:
        ok(getattr(own, end)())
        if end == "rollback":  # MariaDB is asked for its warnings before and after XA ROLLBACK.
            own.statements.remove("SHOW WARNINGS LIMIT 0, 1")
        assert len(own.statements) == len(set(own.statements))


@pytest.mark.parametrize("rm, step", [("bank_pg", "PREPARE TRANSACTION"), ("bank_my", "XA PREPARE")])
@pytest.mark.parametrize("has_run", [False, True])
def test_a_prepare_without_a_reply_counts_as_lost(shop, rm, step, has_run):
    """The agent then looks whether the branch is prepared."""
    with moves(shop, 1, 5 * has_run), Own(shop).transfer() as own:
        steps = own.commit(until=step)
        if not has_run:
            steps.body["steps"][rm] = []
        del own.run(steps)[rm]
        own.connections[rm].close()
        end = own.outcome()
        assert end["state"] == ("committed" if has_run else "rolled_back") and rm not in end["reusable"]


def test_steps_from_before_a_restart_of_the_agent_give_no_vote(shop):
    """The steps name the agent's old lock.  After a failover, they would run on the former primary."""
    with moves(shop, 1, 0), Own(shop).transfer(rms=["bank_pg"]) as own:
        steps = own.commit(until="mark")
        shop.restart("agent_both")
        shop.wait_ready()
        assert "error" in own.run(steps)["bank_pg"]
        refused(own.commit(), 409, "transaction", state="rolled_back")


def test_a_begin_without_a_reply_stops_the_commit(shop):
    with moves(shop, 1, 0), Own(shop).transfer(rms=["bank_pg"]) as own:
        own.enlist("bank_my", until="XA START")
        refused(own.commit(), 409, "transaction", state="rolled_back")


@pytest.mark.parametrize("has_run", [False, True])
def test_the_agents_finish_commit_steps_without_a_reply(shop, has_run):
    pg, my = balances(shop)
    with Own(shop).transfer() as own:
        last = own.decide()
        if has_run:
            own.run(last)
        own.claim(last, {})
    assert own.outcome() == {"state": "committed", "pending": [], "reusable": ["bank_pg"]}
    assert balances(shop) == (pg - 5, my + 5)


@pytest.mark.parametrize("has_run", [False, True])
@pytest.mark.parametrize("rm", BANKS)
def test_a_commit_in_one_phase_without_a_reply_gets_a_true_and_final_answer(shop, rm, has_run):
    before = balances(shop, 8)
    with Own(shop, recorded=False).transfer(8, [rm]) as own:
        last = own.decide()
        if has_run:
            own.run(last)
        own.claim(last, {})
        assert own.outcome()["state"] == ("committed" if has_run else "rolled_back")
        own.run(last)
    assert (balances(shop, 8) != before) == has_run


def test_a_prepare_after_the_end_is_rolled_back(shop):
    with Own(shop).transfer() as own, moves(shop, 1, 0):
        steps = own.commit(until="PREPARE TRANSACTION")
        refused(own.tx.rollback(), 409)
        assert own.outcome(wait=False)["state"] == "rolled_back", "after DELETE, txgate waits for no reply"
        own.run(steps)
        refused(own.commit(), 409, "no", state="rolled_back")


def test_the_agents_end_the_branches_of_a_program_that_dies_or_stops(shop):
    with contextlib.ExitStack() as programs, moves(shop, 1, 5), moves(shop, 2, 5), moves(shop, 3, 0):
        dead, stopped, undecided = (programs.enter_context(Own(shop).transfer(account)) for account in (1, 2, 3))
        dead.decide()
        dead.close()
        stopped.decide()
        undecided.prepare()
    poll(lambda: not ask_list(shop), 30, "all have ended")
    assert [own.outcome()["state"] for own in (dead, stopped, undecided)] == ["committed", "committed", "rolled_back"]


def test_txgate_is_killed_with_prepared_branches(shop):
    """The programs keep their connections open.  Without a record, only their replies can prove a rollback."""
    gate = Gateway(shop, name="doomed", keys=shop.gate).start()
    with contextlib.ExitStack() as programs, moves(shop, 1, 0), moves(shop, 2, 0), moves(shop, 3, 5):
        recorded, undecided, decided = (programs.enter_context(Own(shop, gate, recorded=account == 1).transfer(account))
                                        for account in (1, 2, 3))
        alone = programs.enter_context(Own(shop, gate, recorded=False).transfer(8, ["bank_pg"]))
        recorded.prepare()
        undecided.prepare()
        decided.decide()
        alone.run(alone.decide())
        gate.kill()
    for own in (recorded, undecided, decided, alone):
        own.tx.gate = shop.gate
    assert (recorded.tx.state(), decided.tx.state()) == ("rolled_back", "committed"), "another txgate tells both ends"
    assert (undecided.outcome()["state"], decided.outcome()["state"]) == ("rolled_back", "committed")

    assert alone.commit().body["state"] == "committed", "the marker tells the outcome of a commit in one phase"
    for answer in alone.rollback(), alone.tx.rollback(), alone.send("PUT", "/connections/bank_my", dialect="mariadb"):
        assert (answer.status, answer.body["retry"]) == (409, "no")
        assert answer.body.get("state", "committed") == "committed"


class Interrupted(Own):
    """Gets only so many answers.  txgate serves the next request, but its answer is lost."""
    answers = 0

    def send(self, method, path, **body):
        answer = super().send(method, path, **body)
        self.answers -= 1
        if self.answers == -1:
            raise ConnectionResetError
        return answer


def test_txgate_is_killed_after_any_request(shop):
    gate, programs = Gateway(shop, name="interrupted", keys=shop.gate).start(), {}
    pg, my = balances(shop, 20)
    for answers in range(1, 10):
        with Interrupted(shop, gate, recorded=False) as own, contextlib.suppress(ConnectionResetError):
            programs[20 + answers], own.answers = own, answers
            ok(own.transfer(20 + answers).commit())
    assert own.answers >= 0, "the last program was not interrupted"
    gate.kill()
    poll(lambda: shop.prepared() == 0, 60, "nothing is in doubt")
    for account, own in programs.items():
        own.tx.gate, own.answers = shop.gate, -1
        amount = {"committed": 5, "rolled_back": 0}[own.outcome()["state"]]
        assert balances(shop, account) == (pg - amount, my + amount)


# --- a program that breaks the rules


@pytest.mark.parametrize("end", ["commit", "rollback", "delete"])
def test_a_commit_by_the_program_ends_its_session_and_nothing_stays(shop, end):
    with moves(shop, 8, 0), Own(shop).transfer(8) as own:
        for sql in "COMMIT", "UPDATE acct SET bal = bal - 1 WHERE id = 8":
            assert "error" in reply(own.connections["bank_pg"], [sql])
        if end == "delete":
            ok(request(shop.gate, "DELETE", own.tx.path))
        else:
            answer = getattr(own, end)().body
            assert (answer["state"], answer["reusable"]) == ("rolled_back", ["bank_my"])
            assert end == "rollback" or "COMMIT" in answer["detail"]


@pytest.mark.parametrize("end", ["commit", "rollback", "delete"])
@pytest.mark.parametrize("stray", ["ROLLBACK", "COMMIT"])
def test_with_its_pid_a_session_writes_nothing_after_the_program_has_ended_its_branch(shop, stray, end):
    connection, write = connect(shop, "bank_pg"), "UPDATE acct SET bal = bal - 5 WHERE id = 8"
    with moves(shop, 8, 0), Own(shop).transfer(8, rms=["bank_my"]) as own:
        ok(own.enlist("bank_pg", connection, pid=connection.info.backend_pid))
        reply(connection, [write, stray])
        assert reply(connection, [write])["sqlstate"] == "25006"
        if end == "delete":
            ok(request(shop.gate, "DELETE", own.tx.path))
        else:
            answer = getattr(own, end)().body
            assert answer["state"] == "hazard", "the steps cannot tell what has run since"
            assert "bank_pg" not in answer["reusable"] or own.sql("bank_pg", "SHOW transaction_read_only") == ["off"]


@pytest.mark.parametrize("name", [{}, {"session": "with a pid"}])
def test_with_its_pid_a_session_is_as_before_after_each_transaction(shop, name):
    with contextlib.closing(connect(shop, "bank_pg")) as connection:
        for end, amount in ("commit", 5), ("rollback", 0), ("commit", 5):
            with moves(shop, 8, amount), Own(shop).transfer(8, rms=["bank_my"]) as own:
                own.connections["bank_pg"] = connection
                ok(own.operate("PUT", "/connections/bank_pg", dialect="postgresql", pid=connection.info.backend_pid,
                               **name))
                own.sql("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 8")
                assert sorted(ok(getattr(own, end)())["reusable"]) == sorted(BANKS)
            state = execute(connection, "SELECT current_user, current_setting('transaction_read_only')")
            assert state == ["app", "off"]


WRITE = "UPDATE acct SET bal = bal - 5 WHERE id = 8"
ACCESS = {"bank_pg": "SELECT current_setting('transaction_read_only')::bool", "bank_my": "SELECT @@tx_read_only"}


def set_default(connection, rm, access):
    return execute(connection, f"SET SESSION {'CHARACTERISTICS AS ' * (rm == 'bank_pg')}TRANSACTION {access}")


@pytest.mark.parametrize("name", [{}, {"session": "read-only"}, {"session": "reader", "read_only": True}])
@pytest.mark.parametrize("rm", BANKS)
def test_a_read_only_session_stays_so_and_its_branches_write_nothing(shop, rm, name):
    """With a name, txgate remembers the check from the first transaction, in which the session was writable."""
    with contextlib.closing(connect(shop, rm)) as connection:
        pid = {"pid": connection.info.backend_pid} if rm == "bank_pg" else {}
        for access, end in itertools.product(("READ WRITE", "READ ONLY"), ("commit", "rollback", "write")):
            set_default(connection, rm, access)
            writes = end == "write" and access == "READ WRITE" and "read_only" not in name
            with Own(shop) as own:
                own.connections[rm] = connection
                ok(own.operate("PUT", f"/connections/{rm}", dialect=DIALECTS[rm], **pid, **name))
                assert ("error" not in reply(connection, [WRITE if end == "write" else "SELECT 1"])) == \
                    (writes or end != "write")
                assert ok(own.commit() if end == "commit" else own.rollback())["reusable"] == [rm]
            assert execute(connection, ACCESS[rm]) == [access == "READ ONLY"]


@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.parametrize("sql", ["SELECT 1", WRITE])
def test_a_default_that_the_branch_sets_lasts_as_after_a_local_transaction(shop, sql, end):
    connection = connect(shop, "bank_pg")
    with Own(shop).transfer(8, rms=["bank_my"]) as own:
        ok(own.enlist("bank_pg", connection, pid=connection.info.backend_pid))
        own.sql("bank_pg", sql, "SET default_transaction_read_only = on")
        ok(getattr(own, end)())
        assert own.sql("bank_pg", ACCESS["bank_pg"]) == [end == "commit"]


def test_with_its_pid_a_begin_also_leaves_an_open_transaction_alone(shop):
    with contextlib.closing(connect(shop, "bank_pg")) as connection:
        body = {"dialect": "postgresql", "pid": connection.info.backend_pid, "session": "left open"}
        with Own(shop) as first, Own(shop) as second:
            first.connections["bank_pg"] = second.connections["bank_pg"] = connection
            ok(first.operate("PUT", "/connections/bank_pg", **body))
            ok(first.commit())
            execute(connection, "BEGIN", WRITE)
            refused(second.operate("PUT", "/connections/bank_pg", **body), 409, code="TXC_EPROTO", reusable=[])
        assert reply(connection, [WRITE])["sqlstate"] == "25P02"


@pytest.fixture(scope="module", params=["direct", "pooler"])
def open_without_pid(shop, request):
    if request.param == "direct":
        yield lambda: connect(shop, "bank_pg")
        return

    def through_pooler():
        connection = psycopg2.connect(pooler.conninfo("app"))
        connection.autocommit = True
        return connection

    pooler = Pooler(shop, "transaction", 2)
    yield through_pooler
    pooler.process.stop()


def end_of(own, end):
    if end == "delete" and own.tx.rollback().status == 204:
        return "rolled_back"
    return (own.rollback() if end == "rollback" else own.commit()).body["state"]


@pytest.mark.parametrize("end", ["commit", "rollback", "delete"])
@pytest.mark.parametrize("then", [[], ["BEGIN"], ["BEGIN", "SELECT 1 / 0"]], ids=["idle", "begun", "failed"])
def test_a_write_after_the_programs_rollback_is_not_called_rolled_back(shop, open_without_pid, then, end):
    with Own(shop).transfer(8, rms=["bank_my"]) as own:
        ok(own.enlist("bank_pg", open_without_pid()))
        reply(own.connections["bank_pg"], ["ROLLBACK", WRITE, *then])
        assert end_of(own, end) == "hazard"


@pytest.mark.slow
def test_silence_does_not_hide_a_write_after_the_programs_rollback(shop, open_without_pid):
    gate = Gateway(shop, name="silent", keys=shop.gate).start()
    with Own(shop, gate) as stray, Own(shop, gate) as proper:
        for own in proper, stray:
            ok(own.enlist("bank_pg", open_without_pid()))
        stray.sql("bank_pg", "ROLLBACK", WRITE)
        poll(lambda: b"\ntxgate_open_transactions 0\n" in send(gate.port, "GET", "/metrics").body, 30, "both end")
        refused(stray.commit(), 500, state="hazard")
        refused(proper.commit(), 409, "transaction", state="rolled_back")
    assert shop.processes["silent"].stop() == 0


@pytest.mark.parametrize("event, end", [("renames", "delete"),
                                        *itertools.product(("fails", "closes"), ("commit", "rollback", "delete"))])
def test_a_proper_program_without_a_pid_is_rolled_back(shop, open_without_pid, event, end):
    with moves(shop, 8, 0), Own(shop).transfer(8, rms=["bank_my"]) as own:
        ok(own.enlist("bank_pg", open_without_pid()))
        reply(own.connections["bank_pg"], [WRITE, "SET LOCAL application_name = 'shop'" if event == "renames" else
                                           "SELECT 1 / 0"])
        if event == "closes":
            own.connections["bank_pg"].close()
        assert end_of(own, end) == "rolled_back"


@pytest.mark.parametrize("sqlstate, state", [("TXC04", "rolled_back"), ("TXC03", "hazard")])
def test_the_program_tells_how_its_branch_has_ended(shop, sqlstate, state):
    with moves(shop, 8, 0), Own(shop).transfer(8) as own:
        own.connections["bank_pg"].close()
        answer = own.commit(until=".")
        replies = {"bank_my": reply(own.connections["bank_my"], answer.body["steps"]["bank_my"]),
                   "bank_pg": {"error": "txcoord: seen by the driver", "sqlstate": sqlstate}}
        own.claim(answer, replies)
        assert {"state": state, "retry": "no"}.items() <= own.outcome().items()


@pytest.mark.parametrize("end", ["commit", "rollback"])
@pytest.mark.parametrize("sql, state", [("CLOSE ALL; COMMIT", "mixed"), ("ROLLBACK", "hazard")])
def test_a_branch_that_the_program_has_ended_is_not_called_rolled_back(shop, sql, state, end):
    with Own(shop).transfer(8) as own:
        own.sql("bank_pg", sql, "BEGIN")
        refused(getattr(own, end)(), 500, state=state, reusable=BANKS)


def test_a_failed_statement_does_not_hide_the_programs_own_commit(shop):
    with Own(shop).transfer(8, rms=["bank_pg"]) as own:
        own.sql("bank_pg", "CLOSE ALL", "COMMIT")
        refused(own.send("PUT", "/statements/1", rm="bank_my", sql="SELECT * FROM absent"), 409, state="active")
        refused(own.rollback(), 500, state="mixed")


def test_the_time_out_does_not_hide_the_programs_own_commit(shop):
    def is_ended_by_the_agent():
        ok(request(shop.gate, "GET", own.tx.path))
        return "error" in reply(own.connections["bank_my"], ["DO 1"])

    with Own(shop, timeout=4).transfer(8) as own:
        own.sql("bank_pg", "CLOSE ALL", "COMMIT")
        poll(is_ended_by_the_agent, 30, "the time-out ends the other branch")
        ok(request(shop.gate, "GET", own.tx.path))
        refused(own.rollback(), 500, state="mixed")


def test_a_false_vote_is_found_out(shop):
    with Own(shop).transfer(8) as own:
        own.claim(own.commit(until="PREPARE TRANSACTION"), {"bank_pg": {}})
        own.sql("bank_pg", "ROLLBACK")
        assert own.outcome()["state"] == "mixed"
    poll(lambda: own.tx.id in shop.txctl("lost", "bank_pg")[1], 30, "operators see it")


def test_malformed_replies_are_refused_and_are_no_vote(shop):
    replies = (None, [], {"other": 1}, {"error": 1}, {"sqlstate": "4"}, {"number": "1"}, {"warned": 1}, {"values": "t"},
               {"values": [[]]}, {"values": [1] * 9})
    with moves(shop, 1, 5), Own(shop).transfer() as own:
        steps = own.commit(until=".").body
        name = steps["round"]
        for done in (None, [], {}, {"round": name}, {"round": 1, "replies": {}}, {"round": name, "replies": []},
                     *({"round": name, "replies": {"bank_my": one}} for one in replies)):
            refused(own.tx.commit(done=done), 400)
        assert ok(own.tx.commit(done={"round": "other", "replies": {}})) == steps
        ok(own.commit())
    for body in ({"cause": "none"}, {"cause": {"sqlstate": "x"}}, {"other": 1}, {"done": 1}):
        refused(request(shop.gate, "POST", f"{Tx(shop.gate).path}/rollback", body), 400, state="rolled_back")
    refused(request(shop.gate, "POST", "/v1/transactions", {"recorded": 0}), 400)


def random_reply(dice):
    text = dice.choice(["none", "", "'" * 200, "é" * 99, "`" + "é" * 46, "%s%n"])
    if dice.random() < 0.8:
        return {"values": [dice.choice(["t", "t", "f", text]), True, False, True, text, text, False]}
    states = ["25001", "25P02", "40001", "42704", "42P01", "57P01", "TXC01", "TXC02", "TXC03"]
    numbers = [-1, 1064, 1180, 1213, 1290, 1305, 1370, 1397, 1399, 1402, 1440, 1792, 2013, 2014, 2**40]
    return dice.choice([{}, {"warned": True}, {"values": [1, text]}, {"error": text * 9},
                        {"error": f"txcoord {text}", "sqlstate": dice.choice(states)},
                        {"error": text, "number": dice.choice(numbers)}])


def send_random_requests(gate, seed):
    """Mostly follows the protocol, so that it gets far.  But it runs no SQL, and invents all replies."""
    dice, done = random.Random(seed), {}
    headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"}
    tx = Tx(gate, timeout=3, recorded=dice.random() < 0.3, mode=dice.choice(["2pc"] * 9 + ["3pc"]))
    enlists = [("PUT", f"/connections/{rm}",
                {"dialect": dialect, "session": dice.choice("abc"), "read_only": dice.random() < 0.2})
               for rm, dialect in DIALECTS.items()]
    ends = [("POST", "/commit", {"wait": False}), ("POST", "/commit", {}),
            ("POST", "/rollback", {"cause": random_reply(dice)})]
    others = [("GET", "", None), ("DELETE", "", None), ("PUT", "/connections/payment", {"dialect": "postgresql"}),
              ("PUT", "/connections/bank_my", {"dialect": "postgresql"}),
              ("PUT", "/statements/1", {"rm": "bank_pg", "sql": "SELECT 1"})]
    plan = [*dice.sample(enlists, dice.randint(1, 2)), dice.choice(ends), dice.choice(ends)]
    for _ in range(40):
        chosen = method, path, body = plan[0] if dice.random() < 0.85 else dice.choice(enlists + ends + others)
        answer = send(gate.port, method, tx.path + path, None if body is None else body | done, headers)
        if answer.status == 202:
            replies = {rm: random_reply(dice) for rm in answer.body["steps"] if dice.random() < 0.97}
            done = {"done": {"round": answer.body["round"], "replies": replies}}
        elif chosen is plan[0]:
            del plan[0]
        if not plan:
            break


@pytest.mark.hunt(minutes=2, rounds=1500)
def test_no_order_of_requests_and_no_false_reply_ends_a_daemon(shop, rounds, seed):
    """This test comes last, because it leaves mixed transactions."""
    gate = Gateway(shop,  name="misled", keys=shop.gate).start()
    try:
        list(threads.map(lambda n: send_random_requests(gate, seed + n), range(rounds or 150)))
    finally:
        assert shop.processes["misled"].stop() == 0, shop.tail("misled")
    with moves(shop, 1, 5), Own(shop).transfer() as own:
        ok(own.commit())
