# SPDX-License-Identifier: Apache-2.0
"""Functions that share a transaction, in each way of Python."""
import contextlib
import contextvars
import functools
import itertools
import os
import signal
import threading
from unittest import mock

import pytest
import sqlalchemy
from django.db import connections, transaction

import txcoord
import txcoord.django
from cluster import poll
from python_calls import (ALL, DEADLOCK, LATE, LINGER_MS, MAIN, SESSIONS, WITHOUT_GEVENT, Rejected, credit, debit, ids,
                          in_ways, open_bank, reject, transfer)
from python_steps import commit_unseen
from python_ways import ALIASES, now
from transfer_sqlalchemy import Payee, Payer
from txcoord import Code, batcher
from txcoord.stale_reads import Reads, Snapshots

pytestmark = pytest.mark.damages

UNGUARDED_AFTER = 256  # successful calls


@pytest.fixture(scope="module")
def cluster():
    with open_bank() as cluster:
        yield cluster


# --- sharing


@in_ways(ALL)
def test_calls_share_one_transaction_and_keep_their_contexts(bench):
    def work(account, call):
        variable.set(account)
        transfer(account)(call)
        return account, call.tx

    variable = contextvars.ContextVar("account")
    before = bench.way.client.batch_counts()
    answers = bench.batch(*(functools.partial(work, account) for account in (1, 2, 3, 1)))
    assert [account for account, _ in answers] == [1, 2, 3, 1]
    assert ids(tx for _, tx in answers) == [0] * 4 and all(tx.outcome == Code.OK for _, tx in answers)
    assert bench.blocking_client.outcome(answers[0][1].gtrid) == Code.OK
    assert bench.moved() == {1: 2, 2: 1, 3: 1}
    assert (before, bench.way.client.batch_counts()) == ((0, 0, 0, 0), (2, 5, 4, 0))  # One batch has held the lane.


@in_ways(ALL)
def test_a_lone_call_is_an_ordinary_transaction(bench):
    def run(work, **options):
        return bench.way.start(lambda: bench.way.run(work, batch=True, **options)).answer()

    def deadlocks_once(call):
        call.pg.execute(statements.pop())

    def swallows(call):
        with contextlib.suppress(Exception):
            call.pg.execute("SELECT 1 / 0")

    statements = ["SELECT 1", DEADLOCK]
    assert run(transfer(1)).outcome == Code.OK
    assert isinstance(run(transfer(2, reject)), Rejected)
    assert run(transfer(3, deadlocks_once)).outcome == Code.OK and not statements
    assert txcoord.is_retryable(run(transfer(4, lambda call: call.pg.execute(DEADLOCK)), tries=1))
    assert run(transfer(5, lambda call: call.pg.execute(LATE))).sqlstate == "23505"
    assert run(transfer(6, lambda call: call.tx.set_rollback_only("no"))).text == "no"
    assert isinstance(run(transfer(7, swallows)), txcoord.RolledBack)
    assert bench.moved() == {1: 1, 3: 1} and bench.way.client.batch_counts().repeated == 0


@in_ways(MAIN)
def test_the_failure_of_the_first_call_is_that_of_an_ordinary_transaction(bench):
    def swallows(call):
        with contextlib.suppress(Exception):
            call.pg.execute("SELECT 1 / 0")

    def first_answer(fails):
        first, second = bench.start_batch(transfer(1, fails), transfer(2), tries=1)
        answer = first.answer()
        bench.pass_time(LINGER_MS)
        assert second.answer().outcome == Code.OK
        return answer

    assert isinstance(first_answer(reject), Rejected) and bench.runs == [1, 1]
    assert txcoord.is_retryable(first_answer(lambda call: call.pg.execute(DEADLOCK))) and bench.runs == [1, 1]
    assert first_answer(lambda call: call.tx.set_rollback_only("no")).text == "no" and bench.runs == [1, 1]
    assert isinstance(first_answer(swallows), txcoord.RolledBack)
    assert bench.moved() == {2: 4}


@in_ways(["psycopg"])
def test_a_lone_call_that_could_never_share_makes_no_other_call_wait(bench):
    def by_agent(call):
        call.tx.execute("bank_pg", "SELECT 1")
        bench.way.wait(lambda: answers)

    answers = []
    started = bench.way.start(lambda: bench.way.run(by_agent, batch=True))
    bench.way.wait(lambda: bench.way.client.batch_counts().calls)
    answers.append(bench.way.run(transfer(1), batch=True))
    assert started.answer() is None and bench.moved() == {1: 1}


@in_ways(["psycopg"])
def test_calls_with_other_options_or_names_do_not_share(bench):
    kinds = [{"name": "a"}, {"name": "b"}, {"name": "a", "isolation": "serializable"}, {"name": "a", "timeout": 50}]
    with bench.lane_taken(**kinds[0]):
        waiting = bench.start(transfer(0), **kinds[0])
        others = [bench.start(transfer(account), **kind).answer() for account, kind in enumerate(kinds[1:], 1)]
        assert not waiting.is_done
    assert ids([waiting.answer(), *others]) == [0, 1, 2, 3]


@in_ways(MAIN)
def test_a_call_sees_what_its_caller_has_just_committed(bench):
    def read(call):
        return call.my.execute("SELECT bal FROM acct WHERE id = 1")

    def takes_snapshot(call):
        seen.append(read(call))
        bench.way.wait(lambda: late)

    seen, late = [], []
    first = bench.start(takes_snapshot, isolation="repeatable read")
    bench.way.wait(lambda: seen)
    bench.way.start(lambda: bench.way.run(transfer(1))).answer()
    late.append(bench.start(read, isolation="repeatable read"))
    assert first.answer() is None
    bench.pass_time(LINGER_MS)
    assert late[0].answer() == seen[0] + 1


def reads_after_its_lock(bench, server, **options):
    """Returns how often the second call has run.  It must see a change that the first call's snapshot lacks."""
    def read(call):
        return (call.pg if server == "postgres" else call.my).execute("SELECT bal FROM acct WHERE id = 9")

    def reads_first(call):
        before = read(call)
        if bench.runs[0] == 1:
            contextvars.Context().run(getattr(bench.cluster, server).rows, "UPDATE acct SET bal = bal + 1 WHERE id = 9")
        return before

    def locks_first(call):
        (call.my if server == "postgres" else call.pg).execute("SELECT 1 FROM acct WHERE id = 1 FOR UPDATE")
        return read(call)

    before, after, _ = bench.batch(reads_first, locks_first, lambda call: (read(call), transfer(2)(call)), **options)
    assert after == before + 1 and bench.runs[::2] == [1, 1]
    return bench.runs[1]


@in_ways(ALL)
def test_a_read_after_a_lock_does_not_get_the_snapshot_of_an_earlier_call(bench):
    is_django = hasattr(bench.way, "once")  # It chooses READ COMMITTED for MariaDB, too.
    assert reads_after_its_lock(bench, "mariadb") == (1 if is_django else 2)
    assert reads_after_its_lock(bench, "mariadb", isolation="read committed") == 1
    assert reads_after_its_lock(bench, "postgres") == 1
    assert reads_after_its_lock(bench, "postgres", isolation="repeatable read") == 2


@in_ways(ALL)
def test_a_read_does_not_see_half_of_a_transaction_through_the_write_of_an_earlier_call(bench):
    def writes_after_a_commit(call):
        total(call)
        if bench.runs[0] == 1:
            contextvars.Context().run(bench.cluster.mariadb.rows,
                                      "UPDATE acct SET bal = bal + IF(id = 1, -5, 5) WHERE id IN (1, 2)")
        call.my.execute("UPDATE acct SET bal = bal + IF(id = 1, 1, -1) WHERE id IN (1, 3)")

    def total(call):
        return int(call.my.execute("SELECT sum(bal) FROM acct"))

    before = bench.way.run(total)
    assert bench.batch(writes_after_a_commit, total) == [None, before]


@pytest.mark.parametrize("is_stale, statements", [
    (True, ["UPDATE a SET b = 1", "SELECT b FROM a"]), (True, ["CALL book(1)"]),
    (True, ["SELECT 1", "SELECT GET_LOCK('a', 1)", "SELECT b FROM a"]),
    (True, ["SELECT b FROM a FOR UPDATE", "SELECT (SELECT count(*) FROM c) FROM a FOR UPDATE"]),
    (True, ["DELETE FROM a; SELECT b FROM c"]),
    (False, ["/* a */ SELECT count(*) FROM a", "UPDATE a SET b = 1", "SELECT b FROM a"]),
    (False, ["SAVEPOINT a", "SELECT b FROM a"]), (False, ["UPDATE a SET b = 1", "SELECT b FROM a\nFOR UPDATE"])])
def test_these_statements_of_mariadb_may_read_a_stale_snapshot(is_stale, statements):
    reads = Reads(Snapshots(fixed={"my"}))
    for sql in statements:
        reads.note("my", txcoord.MARIADB, sql)
    assert bool(reads.suspects) == is_stale


# --- failures


@in_ways(ALL)
def test_a_rejected_call_leaves_nothing_and_has_no_id(bench):
    def only_debits(call):
        debit(call, 4)
        raise Rejected(call.tx)

    answers = bench.batch(
        lambda call: debit(call, 1) or call.tx, transfer(2, reject), lambda call: credit(call, 1) or call.tx,
        only_debits, transfer(5, lambda call: call.pg.execute("UPDATE acct SET bal = -1 WHERE id = 5")),
        transfer(6, lambda call: call.tx.set_rollback_only("no")), transfer(7))
    assert ids(answers) == [0, Rejected, 0, Rejected, type(answers[4]), txcoord.RolledBack, 0]
    assert "acct_bal_check" in str(answers[4]) and (answers[5].text, answers[5].gtrid) == ("no", "")
    undone, = answers[1].args
    assert (undone.gtrid, undone.outcome) == ("", Code.ROLLED_BACK)
    assert bench.moved() == {1: 1, 7: 1} and bench.runs == [1] * 7


@in_ways(["psycopg"])
def test_a_rejection_without_savepoints_makes_the_others_run_again(bench):
    for _ in range(UNGUARDED_AFTER):
        bench.way.run(lambda call: call.pg.execute("SELECT 1"), batch=True)
    assert ids(bench.batch(transfer(1), reject, transfer(2))) == [0, Rejected, 0]  # It has sent nothing.

    bench.pass_time(LINGER_MS)
    for _ in range(UNGUARDED_AFTER):
        bench.way.run(lambda call: call.pg.execute("SELECT 1"), batch=True)
    assert ids(bench.batch(transfer(3), transfer(4, reject), transfer(5))) == [0, Rejected, 1]
    assert bench.runs == [2, 2, 1] and bench.way.client.batch_counts().repeated == 2
    assert bench.moved() == {1: 1, 2: 1, 3: 1, 5: 1}


@in_ways(MAIN)
def test_a_rejection_that_rests_on_a_batch_that_rolls_back_is_never_heard(bench):
    def needs_all(call):
        if call.pg.execute("SELECT bal FROM acct WHERE id = 1") != balance:
            raise Rejected
        return transfer(2)(call)

    balance = bench.way.run(lambda call: call.pg.execute("SELECT bal FROM acct WHERE id = 1"))
    answers = bench.batch(transfer(1, lambda call: call.pg.execute(LATE)), needs_all, transfer(3))
    assert ids(answers) == [txcoord.RolledBack, 0, 1] and answers[0].sqlstate == "23505"
    assert bench.moved() == {2: 1, 3: 1} and bench.runs == [2, 2, 2]


@in_ways(ALL)
def test_no_call_fails_for_a_deadlock_or_a_lost_connection_of_its_batch(bench):
    def fails_once(sql, call):
        if bench.runs[1] == 1:
            call.pg.execute(sql)

    for sql in DEADLOCK, "SELECT pg_terminate_backend(pg_backend_pid())":
        answers = bench.batch(transfer(1), transfer(2, functools.partial(fails_once, sql)), transfer(3), tries=1)
        assert ids(answers) == [0, 1, 2] and bench.runs == [2, 2, 1]
    assert bench.moved() == {1: 2, 2: 2, 3: 2}


@in_ways(MAIN)
def test_a_call_cannot_use_or_hide_the_state_of_another_one(bench):
    def swallows(call):
        call.pg.execute("SAVEPOINT mine")
        with contextlib.suppress(Exception):
            call.pg.execute("SELECT 1 / 0")

    def undoes_its_own(call):
        with contextlib.suppress(Rejected), call.pg.savepoint(), call.my.savepoint():
            transfer(9, reject)(call)

    def sets(call):
        call.my.execute("SAVEPOINT theirs")
        return transfer(3)(call)

    def takes_name(call):
        call.pg.execute("DECLARE taken CURSOR FOR SELECT 1")

    assert ids(bench.batch(transfer(1), transfer(2, swallows))) == [0, txcoord.RolledBack]
    answers = bench.batch(sets, transfer(4, undoes_its_own), lambda call: call.my.execute("ROLLBACK TO theirs"))
    assert ids(answers[:2]) == [0, 0] and "does not exist" in str(answers[2])
    assert ids(bench.batch(transfer(5, takes_name), transfer(6, takes_name))) == [0, 1] and bench.runs == [1, 2]
    assert bench.moved() == {1: 1, 3: 1, 4: 1, 5: 1, 6: 1}


@in_ways(["psycopg"])
def test_a_call_does_not_pass_on_a_connection_that_it_has_left_unusable(bench):
    def leaves_stream(call):
        kept.append(rows := call.pg.cursor().stream("SELECT generate_series(1, 100000)"))
        next(rows)

    kept = []
    for spoil in leaves_stream, lambda call: call.my.driver.close():
        assert ids(bench.batch(transfer(1), transfer(2, spoil), transfer(3))) == [0, txcoord.RolledBack, 1]
        assert bench.runs == [2, 2, 1]
    assert bench.moved() == {1: 2, 3: 2}


@in_ways(MAIN)
def test_no_call_runs_again_after_an_unknown_outcome(bench):
    def pauses(call):
        steps.append("paused")
        bench.way.wait(lambda: "go on" in steps)

    coordinator, steps = bench.cluster.processes["txcoord"], []
    started = bench.start_batch(transfer(1), transfer(2, pauses))
    bench.way.wait(lambda: steps)
    try:
        with mock.patch.object(txcoord.transaction, "DEFAULT_WAIT", 50):
            coordinator.signal(signal.SIGSTOP)
            steps.append("go on")
            first, second = (one.answer() for one in started)
    finally:
        coordinator.signal(signal.SIGCONT)

    assert ids([first, second]) == [txcoord.OutcomeUnknown] * 2 and bench.runs == [1, 1]
    assert first is not second and first.gtrid == second.gtrid and not txcoord.is_retryable(first)
    outcome = functools.partial(bench.blocking_client.outcome, first.gtrid, timeout=1)
    poll(lambda: outcome() in (Code.OK, Code.ROLLED_BACK), 60, "the outcome is known")
    poll(lambda: not bench.cluster.postgres.prepared() and not bench.cluster.mariadb.prepared(), 60, "it is applied")
    assert bench.moved() == ({1: 1, 2: 1} if outcome() == Code.OK else {})


@in_ways(["psycopg", "session", "django"])
def test_no_call_runs_again_after_a_mixed_outcome(bench):
    def commits(call):
        commit_unseen(txcoord.enlist.unwrap(call.pg.driver))

    answers = bench.batch(transfer(1), transfer(2, commits))
    assert ids(answers) == [txcoord.Mixed] * 2 and bench.runs == [1, 1] and answers[0] is not answers[1]


# --- leftovers


@in_ways(["psycopg", "psycopg2", "asyncpg", "async_psycopg", "django"])
def test_work_that_outlives_its_call_is_refused(bench):
    def write(database, cursor):
        bench.way.wait(lambda: bench.runs[1])
        sql = "UPDATE acct SET bal = bal + 100 WHERE id = 9"
        now(cursor.execute(sql) if cursor else database.execute(sql))

    def leaves_work(call):
        for database in call.pg, call.my:
            cursor = database.cursor() if not hasattr(database.driver, "fetchval") else None
            left.append(bench.way.spawn(functools.partial(write, database, cursor)))
        left.append(bench.way.spawn(lambda: bench.way.wait(lambda: bench.runs[1]) or now(database.driver.rollback())))

    left = []
    answers = bench.batch(transfer(1, leaves_work), transfer(2, lambda call: [one.answer() for one in left]))
    assert all(isinstance(one.answer(), txcoord.Error) for one in left)
    assert ids(answers) == [0, 0] and bench.moved() == {1: 1, 2: 1}


@in_ways(SESSIONS)
def test_a_connection_of_a_session_ends_with_its_call(bench):
    def keeps(call):
        kept.append(call.session.connection(bind_arguments={"bind": bench.way.engines[0]}))

    def uses(call):
        with pytest.raises(sqlalchemy.exc.ResourceClosedError):
            kept[0].exec_driver_sql("UPDATE acct SET bal = bal + 100 WHERE id = 9")

    kept = []
    assert ids(bench.batch(transfer(1, keeps), transfer(2, uses))) == [0, 0] and bench.moved() == {1: 1, 2: 1}


@in_ways(["psycopg", "asyncpg"])
def test_a_statement_that_outlives_its_call_does_not_reach_the_commit(bench):
    def leaves_statement(call):
        if bench.runs[1] == 1:
            database = call.pg
            left.append(bench.way.spawn(lambda: database.execute(
                "UPDATE acct SET bal = bal + 100 WHERE id = 9 AND pg_sleep(600) IS NOT NULL")))
            bench.way.wait(lambda: bench.cluster.postgres.rows(
                "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND usename = 'app'"))

    left = []
    assert ids(bench.batch(transfer(1), transfer(2, leaves_statement))) == [0, 1]
    assert isinstance(left[0].answer(), Exception) and bench.moved() == {1: 1, 2: 1}


@in_ways(["psycopg", "session"])
def test_a_job_works_for_its_call_and_a_plain_thread_makes_it_run_alone(bench):
    def hands_over(start, account, call):
        database = call.pg
        database.execute("SELECT 1")
        error = start(lambda: database.execute(f"UPDATE acct SET bal = bal - 1 WHERE id = {account}")).answer()
        credit(call, account)
        return error or call.tx

    answers = bench.batch(*(functools.partial(hands_over, start, account) for account, start in
                            enumerate([bench.way.spawn, bench.way.start, bench.way.spawn])))
    assert ids(answers) == [0, 1, 0] and bench.runs == [1, 2, 1] and bench.moved() == {0: 1, 1: 1, 2: 1}


# --- time


@in_ways(ALL)
def test_a_slow_function_lets_the_others_go_and_commits_nothing(bench):
    def slow(call):
        debit(call, 2)
        credit(call, 2)
        if bench.runs[1] == 1:
            databases = call.pg, call.my
            waits.append(True)
            bench.way.wait(lambda: started[0].is_done and started[2].is_done)  # as for a mutex of the first caller
            for database in databases:
                with contextlib.suppress(Exception):
                    database.execute("UPDATE acct SET bal = bal + 100 WHERE id = 9")
        return call.tx

    waits = []
    started = bench.start_batch(transfer(1), slow, transfer(2))
    bench.way.wait(lambda: waits)
    bench.pass_time(200)
    assert len(set(ids(one.answer() for one in started))) == 3 and bench.runs == [2, 2, 1]
    assert bench.moved() == {1: 1, 2: 2}


def a_slow_statement_lets_the_others_go(bench, server):
    def slow(call):
        if bench.runs[1] == 1:
            (call.pg if server == "postgres" else call.my).execute(sleep)

    sleep = "SELECT pg_sleep(600)" if server == "postgres" else "SELECT SLEEP(600)"
    sessions = "pg_stat_activity WHERE query" if server == "postgres" else "information_schema.processlist WHERE info"
    agents = [process for name, process in bench.cluster.processes.items() if name.startswith("agent")]
    started = bench.start_batch(transfer(1), transfer(2, slow))
    is_running = functools.partial(getattr(bench.cluster, server).rows, f"SELECT 1 FROM {sessions} = '{sleep}'")
    bench.way.wait(is_running)
    try:
        for agent in agents:  # They would end the session later.
            agent.signal(signal.SIGSTOP)
        bench.pass_time(200)
        bench.way.wait(lambda: not is_running())
    finally:
        for agent in agents:
            agent.signal(signal.SIGCONT)
    assert ids(one.answer() for one in started) == [0, 1] and bench.moved() == {1: 1, 2: 1}


@in_ways(WITHOUT_GEVENT)
def test_a_slow_statement_in_postgresql_lets_the_others_go(bench):
    a_slow_statement_lets_the_others_go(bench, "postgres")


@in_ways(WITHOUT_GEVENT)
def test_a_slow_statement_in_mariadb_lets_the_others_go(bench):
    a_slow_statement_lets_the_others_go(bench, "mariadb")


@in_ways(["psycopg", "asyncpg"])
def test_the_timer_breaks_a_batch_without_any_event(bench):
    started = bench.start_batch(transfer(1), transfer(2, lambda call: bench.way.wait(lambda: started[0].is_done)))
    bench.way.wait(lambda: bench.runs[1])
    with mock.patch.object(batcher.Batcher, "tick"):  # which the waiting calls would use
        bench.pass_time(200)
        assert ids(one.answer() for one in started) == [0, 1]


@in_ways(MAIN)
def test_a_waiting_call_keeps_its_deadline(bench):
    def holds(call):
        bench.way.wait(lambda: answers)

    answers, runs = [], []
    holder = bench.start(holds, timeout=0.2)
    answers.append(bench.start(runs.append, timeout=0.2).answer())
    assert isinstance(answers[0], txcoord.RolledBack) and answers[0].cause == Code.ETIMEDOUT and not runs
    assert isinstance(holder.answer(), txcoord.RolledBack)


@in_ways(["asyncpg", "async_session", "gevent"])
def test_a_cancelled_call_does_not_fail_the_others(bench):
    def cancels_first(call):
        started[0].cancel()
        bench.way.sleep(0.01)
        assert not started[0].is_done

    def is_cancelled(call):
        started[3].cancel()
        bench.way.sleep(600)

    started, transactions = [], []
    works = [transfer(1, lambda call: transactions.append(call.tx)), transfer(2), transfer(3, cancels_first),
             transfer(4, is_cancelled), transfer(5)]
    with bench.lane_taken():
        started += [bench.start(work) for work in works]
        started[1].cancel()
        assert isinstance(started[1].answer(), bench.way.interrupt)

    interrupt = bench.way.interrupt
    assert ids(one.answer() for one in started) == [interrupt, interrupt, 0, interrupt, 0]
    assert [tx.outcome for tx in transactions] == [Code.OK] and bench.moved() == {1: 1, 3: 1, 5: 1}


@in_ways(["psycopg", "session", "django"])
def test_an_interrupt_in_a_function_is_its_own_failure(bench):
    def exits(call):
        raise KeyboardInterrupt

    assert ids(bench.batch(transfer(1), transfer(2, exits), transfer(3))) == [0, KeyboardInterrupt, 0]
    assert bench.moved() == {1: 1, 3: 1}


# --- calls that run alone


def _drops_a_ticket(bench, call):
    call.tx.drop(call.tx.export())


def _works_alone(bench, call):
    with txcoord.alone():
        pass


CLAIMS = {"id": lambda bench, call: call.tx.gtrid, "ticket": _drops_a_ticket, "alone": _works_alone,
          "entry": lambda bench, call: call.tx.put_entry("/batches", "a"),
          "own_entry": lambda bench, call: bench.blocking_client.put_entry("/batches/own", "a"),
          "lock": lambda bench, call: bench.blocking_client.lock("/batches/inner", shared=True).release(),
          "nested": lambda bench, call: bench.way.run(lambda inner: None, batch=True) if call.session is None and
          not hasattr(bench.way, "once") else bench.blocking_client.begin().close()}


@in_ways(MAIN)
def test_a_call_that_needs_its_own_transaction_runs_alone(bench):
    def claims(claim, call):
        with contextlib.suppress(txcoord.Error):  # The function cannot hide the refusal.
            claim(bench, call)
            effects.append(claim)

    for claim in CLAIMS.values():
        effects = []
        needy = functools.partial(claims, claim)
        assert ids(bench.batch(transfer(1, needy), transfer(2), transfer(3, needy), transfer(4))) == [0, 1, 2, 1]
        assert bench.runs == [1, 1, 2, 1] and effects == [claim] * 2
    assert bench.moved() == dict.fromkeys([1, 2, 3, 4], len(CLAIMS))


@in_ways(["psycopg"])
def test_a_statement_of_an_agent_and_an_own_connection_run_alone(bench):
    def by_agent(call):
        debit(call, 2)
        call.tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 2")
        return call.tx

    def by_own(call):
        credit(call, 3)
        call.tx.enlist("bank_pg", own)
        own.execute("UPDATE acct SET bal = bal - 1 WHERE id = 3")
        return call.tx

    with bench.way.pools[0].connection() as own:
        assert ids(bench.batch(transfer(1), by_agent, by_own, transfer(4))) == [0, 1, 2, 0]
    assert bench.moved() == {1: 1, 2: 1, 3: 1, 4: 1}


@in_ways(["psycopg", "session", "django"])
def test_these_calls_never_wait_for_a_batch(bench):
    client, run = bench.way.client, functools.partial(bench.way.run, transfer(1), batch=True)
    run(recorded=True)
    with client.lock("/batches/lock"):
        run()
    with client.begin():
        run()
    txcoord.run(client, lambda tx: tx.execute("bank_pg", "SELECT 1"), batch=True, snapshot=True)
    assert client.batch_counts().calls == 0 and bench.moved() == {1: 3}


def test_the_main_thread_runs_alone(cluster):
    assert threading.current_thread() is threading.main_thread()
    with txcoord.Client(cluster.endpoint) as client:
        assert txcoord.run(client, lambda tx: tx.execute("bank_pg", "SELECT 7").scalar(), batch=True) == 7
        assert client.batch_counts().calls == 0


@in_ways(["psycopg", "asyncpg"])
def test_a_function_with_only_statements_at_the_commit_shares_a_one_shot_batch(bench):
    def run():
        statements = [("bank_pg", "SELECT pg_sleep(0.01)")]
        function = txcoord.run if bench.way.client is bench.blocking_client else txcoord.aio.run
        return now(function(bench.way.client, lambda tx: tx.execute_at_commit(statements), batch=True)).gtrid

    for rounds in itertools.count(1):
        if len({one.answer() for one in [bench.way.start(run) for _ in range(8)]}) < 8:
            break
        assert rounds < 100
    counts = bench.way.client.batch_counts()
    assert counts.calls == 8 * rounds and counts.largest > 1


@in_ways(["psycopg"])
def test_a_forked_child_leaves_the_batch_to_its_parent(bench):
    def forks(call):
        database = call.pg
        if (child := os.fork()) == 0:
            try:
                database.execute("UPDATE acct SET bal = bal + 100 WHERE id = 9")
            except txcoord.Error as error:
                if error.code == Code.EFORKED and bench.way.client.batch_counts().calls == 0:
                    os._exit(0)
            finally:
                os._exit(1)
        assert os.waitpid(child, 0)[1] == 0

    with pytest.warns(DeprecationWarning, match="fork"):
        assert ids(bench.batch(transfer(1), transfer(2, forks), transfer(3))) == [0, 0, 0]
    assert bench.moved() == {1: 1, 2: 1, 3: 1}


# --- the frameworks


@in_ways(SESSIONS)
def test_each_call_has_its_own_unit_of_work_and_listeners(bench):
    def pays(account, fails, call):
        for name in "after_commit", "after_rollback":
            sqlalchemy.event.listen(call.session, name, lambda _, name=name: heard.append(
                (account, name, bench.moved())))
        payer, payee = call.session.get(Payer, account), call.session.get(Payee, account, with_for_update=True)
        payer.bal -= 1
        payee.bal += 1
        fails(call)
        return call.tx

    def flush_fails(call):
        call.session.flush()
        call.session.add(Payer(id=0, bal=0))

    heard, bench.way.binds = [], {Payer: 0, Payee: 1}
    answers = bench.batch(*(functools.partial(pays, account, fails) for account, fails in
                            [(1, id), (1, reject), (2, flush_fails), (1, id)]))
    assert ids(answers) == [0, Rejected, sqlalchemy.exc.IntegrityError, 0] and bench.runs == [1] * 4
    assert sorted(one[:2] for one in heard) == [(1, "after_commit"), (1, "after_commit"), (1, "after_rollback"),
                                                (2, "after_rollback")]
    assert all(moved == {1: 2} for *_, moved in heard)


@in_ways(SESSIONS)
def test_a_session_with_the_option_runs_its_blocks_alone(bench):
    with contextlib.closing(bench.way.new_session(options={"batch": True})) as session:
        with session.begin():
            bench.way._once(transfer(1), session)
        bench.way.run_in(session, transfer(1))
    assert bench.moved() == {1: 2} and bench.way.client.batch_counts().calls == 1


@in_ways(["django", "django_pool"])
def test_only_a_committed_call_runs_its_functions_of_on_commit(bench):
    def registers(account, call):
        def hook():
            with connections["default"].cursor() as cursor:
                cursor.execute("SELECT 1")
            heard.append((account, threading.current_thread() is thread, bench.has_moved(account)))

        thread = threading.current_thread()
        transaction.on_commit(hook, "other")
        if account == 2:
            transaction.set_rollback(True)
        if account == 3 and bench.runs[2] == 1:
            assert call.tx.gtrid

    heard = []
    answers = bench.batch(*(transfer(account, functools.partial(registers, account)) for account in (1, 2, 3, 4)))
    assert ids(answers) == [0, txcoord.RolledBack, 1, 0]
    assert sorted(heard) == [(account, True, True) for account in (1, 3, 4)]


@in_ways(["django"])
def test_a_decorator_of_django_shares_a_batch_and_a_block_runs_alone(bench):
    @txcoord.django.atomic(bench.way.client, ALIASES, batch=True)
    def decorated(account, inner=None):
        return bench.way.once(transfer(account, lambda call: inner is not None and decorated(inner)))

    with txcoord.django.atomic(bench.way.client, ALIASES, batch=True) as gtrid:
        assert bench.way.once(transfer(1)).gtrid == gtrid
    with bench.lane_taken():
        started = [bench.way.start(lambda: decorated(2, 3)), bench.way.start(lambda: decorated(4, 5))]
        bench.way.wait(lambda: len(bench._batcher._members) == 3)
    assert ids(one.answer() for one in started) == [0, 0] and bench.moved() == dict.fromkeys(range(1, 6), 1)


# --- pools without batches


@in_ways(["psycopg", "psycopg2", "asyncpg", "async_psycopg", "engines", "async_engines"])
def test_a_transaction_returns_its_connections_to_their_pools(bench):
    def misuses(call):
        other = mock.Mock(spec=["getconn", "putconn"])
        with pytest.raises(txcoord.Error, match="another pool"):
            call.tx.connection("bank_pg", other)

    for _ in range(45):  # more than a pool has
        tx = bench.way.run(transfer(1, misuses))
        with pytest.raises(Rejected):
            bench.way.run(transfer(2, reject))
    with pytest.raises(txcoord.Error, match="is over"):
        tx.connection("bank_pg", None)
    with pytest.raises(TypeError, match="no pool"), bench.blocking_client.begin() as tx:
        tx.connection("bank_pg", object())
    assert bench.moved() == {1: 45}
