# SPDX-License-Identifier: Apache-2.0
"""The sagas of the Python package, with their table in PostgreSQL and in MariaDB."""
import concurrent.futures
import contextlib
import os
import signal
import sys
import threading
import time
import unittest.mock

import psycopg2
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Process, balances, poll
from paths import PYTHONPATH, TOP
from python_steps import commit_unseen
from saga_order import ORDER, STEPS
from shop import TOKEN, Answer, Shop, read, send
from txcoord.saga import Abort, Later, Saga, Step

pytestmark = pytest.mark.damages

PATH = f"{PYTHONPATH}:{TOP}/doc/examples"
TABLES = ({"rm": "bank_pg", "dialect": "postgresql"}, {"rm": "bank_my", "dialect": "mariadb"})


def move(amount):
    def step(tx, _):
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - $1 WHERE id = 1", [amount])
        tx.execute("bank_my", "UPDATE acct SET bal = bal + ? WHERE id = 1", [amount])
    return step


def failing(errors, then):
    """A step that does its work, and then raises the next of the errors."""
    def step(tx, data):
        then(tx, data)
        data["spoiled"] = bool(errors)
        if errors:
            raise errors.pop()
    return step


def noted(log, name, undo=True):
    """A step that notes its name, and returns it as its receipt.  Its undo notes the receipt that it gets."""
    def do(_, data):
        log.append(name)
        return {"receipt": name}
    return Step(name, do, (lambda _, data: log.append(f"undo {name} with {data.get('receipt')}")) if undo else None)


def raising(error):
    def step(*_):
        raise error
    return step


def start(client, saga, id_="1", **options):
    return txcoord.run(client, lambda tx: saga.start(tx, id_, {}, **options))


def cancel(client, saga, id_="1"):
    return txcoord.run(client, lambda tx: saga.cancel(tx, id_, "no longer wanted"))


def sql(shop, table, statement):
    """Runs a statement as the administrator of the table's database."""
    return shop.postgres.psql("-c", statement) if table is TABLES[0] else shop.mariadb.sql(statement)


def before_each_step(client, action):
    """Returns a client that calls the action between the claim and the step.

    Only the step's own transaction is recorded.
    """
    def begin(**options):
        if options.get("recorded"):
            action()
        return client.begin(**options)
    return unittest.mock.Mock(wraps=client, begin=begin)


def finish(client, saga, id_="1"):
    start(client, saga, id_)
    for _ in range(100):
        if not saga.work(client):
            break
    return saga.get(client, id_)


@pytest.fixture(scope="module")
def shop():
    with Shop() as shop:
        shop.start()
        shop.mariadb.sql(read(TOP, "sql/mariadb/saga.sql"))
        yield shop


@pytest.fixture(scope="module")
def client(shop):
    with txcoord.Client(shop.endpoint) as client:
        yield client


@pytest.mark.slow
def test_the_example_ships_or_compensates(shop):
    def order(*arguments):
        return shop.run(sys.executable, "-B", os.path.join(TOP, "doc/examples/saga_order.py"), *arguments,
                        PYTHONPATH=PATH, TXCOORD=shop.endpoint)[1]

    for arguments, said in ((("1", "1", "1", "5.10", "Main Street"), "order 1 is done"),
                            (("1", "1", "1", "9", "again"), "order 1 is done"),
                            (("2", "2", "1", "5.10", "sold out"), "is undone reserve: Abort: sold out"),
                            (("3", "1", "2", "5.10", "declined"), "is undone pay:"),
                            (("4", "1", "1", "5.10", ""), "is undone ship:")):
        printed = order(*arguments)
        assert said in printed, f"{said}: {printed}"
        found = (shop.mariadb.sql("SELECT n FROM stock WHERE item = 1"), shop.payment.card(1),
                 shop.postgres.rows("SELECT address FROM shipment"))
        assert found == ("99", ("994.90", "0.00"), [["Main Street"]]), "only the first order has an effect"


def test_a_step_is_tried_again_and_then_given_up(shop, client):
    for table in TABLES:
        for failures, state, moved in ((9, "done", 11), (10, "undone", 0)):
            before = balances(shop)
            steps = [Step("a", move(1), move(-1)),
                     Step("b", failing([OSError("later")] * failures, move(10)), move(-1000))]
            record = finish(client, Saga(f"again {failures}", steps, pause=0, **table))
            assert record.state == state and not record.data.get("spoiled"), f"{state}: {record}"
            assert balances(shop) == (before[0] - moved, before[1] + moved), "each effect once"


def test_a_failure_is_followed_by_a_pause(client):
    record = finish(client, Saga("pause", [Step("a", failing([OSError("later")], move(0)))], pause=200, **TABLES[0]))
    assert (record.state, record.failures) == ("running", 1) and "later" in record.error, f"it waits: {record}"


def test_an_undo_that_fails_ten_times_is_shown(shop, client):
    for table in TABLES:
        before = balances(shop)
        saga = Saga("stuck", [Step("a", move(1), failing([OSError("no refunds")] * 11, move(-1))), Step("b", move(0)),
                              Step("c", failing([Abort("no")], move(5)))], pause=0, **table)
        record = finish(client, saga)
        assert (record.state, record.step, record.failures) == ("stuck", "a", 10) and saga.stuck(client) == [record], \
            f"stuck: {record}"
        assert saga.resume(client, "1", done=False) and not saga.resume(client, "1", done=False), "it is resumed once"
        assert finish(client, saga).state == "undone" and balances(shop) == before, "undone"


def test_a_saga_starts_only_with_its_transaction(client):
    saga = Saga("start", [Step("a", move(0))], **TABLES[0])
    with pytest.raises(ZeroDivisionError):
        txcoord.run(client, lambda tx: saga.start(tx, "1", {}) / 0)
    assert saga.get(client, "1") is None and not saga.work(client), "there is none"
    with pytest.raises(ValueError):
        Saga("twice", [Step("a", move(0))] * 2, **TABLES[0])


# --- the steps change while sagas run


def test_only_the_steps_that_ran_are_undone(client):
    """Two steps have run.  Then a new version of the program takes over, and the last step aborts."""
    for table in TABLES:
        log = []
        a, b, pay, ship = noted(log, "a"), noted(log, "b"), noted(log, "pay"), Step("ship", raising(Abort("no")))
        for change, steps, more in (("inserted", [a, b, pay, ship], {}), ("inserted first", [pay, a, b, ship], {}),
                                    ("reordered", [b, ship, a], {}), ("renamed", [a, pay, ship], {"retired": [b]})):
            log.clear()
            old = Saga(change, [a, b, ship], **table)
            start(client, old)
            assert old.work(client) and old.work(client), "two steps run"
            record = finish(client, Saga(change, steps, **table, **more))
            assert [entry.split(" with")[0] for entry in log] == ["a", "b", "undo b", "undo a"], f"{change}: {log}"
            found = [(step.name, step.state) for step in record.steps]
            assert record.state == "undone" and found == [("a", "undone"), ("b", "undone"), ("ship", "pending")], \
                f"the row says so: {record}"


def test_each_undo_gets_the_result_of_its_own_step(client):
    log = []
    steps = [noted(log, "a"), noted(log, "mail", undo=False), noted(log, "b"), Step("c", raising(Abort("no")))]
    record = finish(client, Saga("receipts", steps, **TABLES[0]))
    assert log == ["a", "mail", "b", "undo b with b", "undo a with a"], "the receipts"
    assert [step.result.get("receipt") for step in record.steps] == ["a", "mail", "b", None], \
        f"the row has each: {record}"


def test_a_saga_with_an_unknown_step_is_stuck_and_says_why(client):
    """The step b has run, and the new version has lost it, or its undo."""
    for table in TABLES:
        log = []
        a, b, ship = noted(log, "a"), noted(log, "b"), Step("ship", raising(Abort("no")))
        for change, steps in (("removed", [a, ship]), ("undo removed", [a, noted(log, "b", undo=False), ship])):
            log.clear()
            old, new = Saga(change, [a, b, ship], **table), Saga(change, steps, **table)
            start(client, old)
            assert old.work(client) and old.work(client), "two steps run"
            record = finish(client, new)
            assert record.state == "stuck" and "no undo for the step 'b'" in record.error and log == ["a", "b"], \
                f"{change}: {(record, log)}"
            assert new.stuck(client) == [record] and not new.work(client), "it is listed, and left alone"
            assert finish(client, old).state == "undone" and len(log) == 4, f"a worker that has the step goes on: {log}"


def test_an_old_worker_does_not_skip_a_new_step(client):
    for table in TABLES:
        log = []
        a, pay, ship = noted(log, "a"), noted(log, "pay"), noted(log, "ship")
        old, new = Saga("deployed", [a, ship], tries=1, **table), Saga("deployed", [a, pay, ship], tries=1, **table)
        start(client, new)
        record = finish(client, old)
        assert record.state == "stuck" and "no step 'pay'" in record.error and log == ["a"], f"stuck: {(record, log)}"
        assert new.work(client) and finish(client, old).state == "done" and log == ["a", "pay", "ship"], \
            f"a new worker runs the step: {log}"

        log.clear()
        for id_ in ("by hand", "given up"):
            start(client, new, id_)
            finish(client, old, id_)
        assert old.resume(client, "by hand", done=True, result={"paid": "cash"}), "a person pays"
        assert finish(client, old, "by hand").data["paid"] == "cash", "the saga has this result"
        assert cancel(client, old, "given up") and old.resume(client, "given up", done=False), "a person gives up"
        assert finish(client, old, "given up").state == "undone" and log == ["a", "a", "ship", "undo a with a"], \
            f"it is undone: {log}"


def test_a_step_that_commits_by_itself_is_not_repeated(shop, client):
    def step(tx, data):
        move(1)(tx, data)
        tx.commit()

    before = balances(shop)
    record = finish(client, Saga("commits", [Step("a", step)], pause=0, **TABLES[0]))
    assert balances(shop) == (before[0] - 1, before[1] + 1), f"the effect is there once: {(before, balances(shop))}"
    assert record.state == "stuck" and "called commit" in record.error, f"stuck: {record}"


def test_a_step_that_fails_after_a_part_has_committed_is_not_repeated(shop, client):
    def step(tx, _):
        tx.enlist("bank_pg", connection)
        connection.cursor().execute("UPDATE acct SET bal = bal - 1 WHERE id = 2")
        commit_unseen(connection)
        raise OSError("after the commit")

    before = balances(shop, 2)[0]
    with contextlib.closing(psycopg2.connect(shop.postgres.conninfo("app"),
                                             connection_factory=txcoord.psycopg2.Connection)) as connection:
        record = finish(client, Saga("commits a part", [Step("a", step)], pause=0, **TABLES[1]))
    assert balances(shop, 2)[0] == before - 1, f"the effect is there once: {(before, balances(shop, 2))}"
    assert record.state == "stuck" and "everywhere" in record.error, f"stuck: {record}"


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_an_undo_whose_body_has_not_run_is_not_recorded(client):
    async def coroutine(*_):
        pass

    def generator(*_):
        yield

    async def asynchronous_generator(*_):
        yield

    for undo in (coroutine, generator, asynchronous_generator):
        record = finish(client, Saga(undo.__name__, [Step("a", move(0), undo), Step("b", raising(Abort()))], tries=1,
                                     **TABLES[0]))
        assert record.state == "stuck" and "has not run" in record.error, f"{undo.__name__}: {record}"


def test_wrong_options_are_refused_at_once(client):
    steps = [Step("a", move(0))]
    with pytest.raises(TypeError):
        Saga("options", steps, deadline=60, **TABLES[0])
    with pytest.raises(ValueError):
        Saga("options", steps, tries=0, **TABLES[0])
    with pytest.raises(TypeError):
        Saga("options", steps, commit_return=txcoord.CommitReturn.DECISION_LOGGED, **TABLES[0])


def test_a_point_in_time_is_not_taken_for_seconds(client):
    with pytest.raises(ValueError):
        start(client, Saga("point", [Step("a", move(0))], **TABLES[0]), deadline=time.time() + 60)
    with pytest.raises(ValueError):
        Later(time.time() + 60)


def test_a_number_is_not_taken_for_an_id(client):
    """MariaDB would compare each id as a number, and ignores spaces at the end."""
    saga = Saga("numbers", [Step("a", move(0))], **TABLES[1])
    for id_ in ("17", "017"):
        start(client, saga, id_)
    with pytest.raises(TypeError):
        cancel(client, saga, 17)
    with pytest.raises(TypeError):
        saga.get(client, 17)
    with pytest.raises(ValueError):
        cancel(client, saga, "17 ")


# --- rows, clocks, and ends


def test_a_saga_that_was_ended_by_hand_stays_so(shop, client):
    saga = Saga("by hand", [Step("a", move(0))], **TABLES[0])
    start(client, saga)
    sql(shop, TABLES[0], "UPDATE txcoord_saga SET state = 'done' WHERE name = 'by hand'")
    assert not saga.work(client), f"no worker takes it: {saga.get(client, '1')}"


def test_an_unreadable_row_stops_only_its_own_saga(shop, client):
    damages = (("input", "'{'"), ("input", "'[]'"), ("input", "repeat('[', 100000)"), ("input", "repeat(' ', 5000000)"),
               ("steps", "''"), ("steps", "'[]'"), ("steps", "'[1]'"),
               ("steps", "replace(steps, 'pending', 'Pending')"))
    for table in TABLES:
        saga = Saga("damaged", [Step("a", move(0))], **table)
        for n, (column, value) in enumerate(damages):
            start(client, saga, f"bad{n}")
            sql(shop, table, f"UPDATE txcoord_saga SET {column} = {value} WHERE id = 'bad{n}'")
        assert finish(client, saga).state == "done", "another saga runs"
        found = [record.error.split(" cannot be read")[0] for record in saga.stuck(client)]
        assert found == [f"the column {column}" for column, _ in damages], "each is listed, with its column"
        assert sql(shop, table, "SELECT steps FROM txcoord_saga WHERE id = 'bad6'") == "[1]", "nothing was overwritten"
        with pytest.raises(ValueError):
            saga.resume(client, "bad0", done=False)
        sql(shop, table, "UPDATE txcoord_saga SET input = '{}' WHERE id = 'bad0'")
        assert saga.resume(client, "bad0", done=False) and finish(client, saga, "bad0").state == "done", \
            "it goes on after a repair"


def test_the_clock_of_a_worker_does_not_count(client):
    def fast_clock():
        real = time.time
        return unittest.mock.patch("time.time", lambda: real() + 3600)

    for table in TABLES:
        saga = Saga("clock", [Step("a", raising(Later(600)))], **table)
        with fast_clock():
            start(client, saga)
        assert saga.work(client), "a saga from a fast host is due"
        with fast_clock():
            assert not saga.work(client), "a fast worker does not cut the pause short"


def test_neither_a_time_zone_nor_a_long_transaction_shifts_the_time(shop, client):
    """The database runs on this machine, so it has the test's clock."""
    for table, zone in zip(TABLES, ("SET LOCAL timezone = 'Asia/Tokyo'", "SET time_zone = '+09:00'")):
        with client.begin() as tx:
            tx.execute(table["rm"], zone)
            tx.execute("bank_pg", "SELECT pg_sleep(0.02)")
            before = int(time.time() * 1000)
            Saga("zone", [Step("a", move(0))], **table).start(tx, "1", {}, deadline=100)
            after = time.time() * 1000
        deadline = int(sql(shop, table, "SELECT deadline FROM txcoord_saga WHERE name = 'zone'"))
        assert before <= deadline - 100000 <= after, f"the time is that of the statement: {(before, deadline, after)}"


def test_failures_count_only_in_a_row(client):
    """A step that waits for days meets a failure now and then."""
    errors = [OSError("now and then"), OSError("and again"), Later(0)] * 4
    steps = [Step("a", failing([OSError("once"), OSError("twice")], move(0))), Step("b", failing(errors, move(0)))]
    record = finish(client, Saga("sporadic", steps, tries=3, pause=0, **TABLES[0]))
    assert record.state == "done" and not errors, f"done: {record}"
    with pytest.raises(ValueError):
        Later(float("nan"))


def test_a_cancelled_saga_is_undone(client):
    for table in TABLES:
        log = []
        saga = Saga("cancel", [noted(log, "a"), Step("wait", raising(Later(3600))), noted(log, "b")], **table)
        assert finish(client, saga).step == "wait", "it waits"
        with pytest.raises(ZeroDivisionError):
            txcoord.run(client, lambda tx: saga.cancel(tx, "1") / 0)
        assert not saga.work(client), "a cancel counts only with its transaction"
        assert cancel(client, saga), "it is cancelled"
        record = finish(client, saga)
        assert (record.state, record.reason, log) == ("undone", "no longer wanted", ["a", "undo a with a"]), \
            f"undone: {(record, log)}"
        assert cancel(client, saga) and not cancel(client, saga, "missing"), "a repeated cancel has the same answer"
        ended = Saga("too late", [noted(log, "a")], **table)
        assert finish(client, ended).state == "done" and not cancel(client, ended) and not ended.work(client), \
            "a saga that is done stays so"


def test_a_cancel_between_the_claim_and_the_step_stops_the_step(client):
    log, answers = [], []
    saga = Saga("just claimed", [noted(log, "a")], **TABLES[0])
    start(client, saga)
    saga.work(before_each_step(client, lambda: answers.append(cancel(client, saga))))
    assert (answers, finish(client, saga).state, log) == ([True], "undone", []), f"undone: {(answers, log)}"


def test_a_cancel_holds_although_the_last_step_is_completed(client):
    log = []
    a, b = noted(log, "a"), noted(log, "b")
    old, new = Saga("last by hand", [a], **TABLES[0]), Saga("last by hand", [a, b], **TABLES[0])
    start(client, new)
    assert finish(client, old).state == "stuck", "the last step is unknown"
    assert cancel(client, old) and old.resume(client, "1", done=True), "one person cancels, and another completes it"
    record = finish(client, new)
    assert record.state == "undone" and [entry[:6] for entry in log] == ["a", "undo b", "undo a"], \
        f"undone: {(record, log)}"
    assert cancel(client, old), "a repeated cancel has the same answer"


def test_a_cancel_waits_for_the_step_that_is_running(shop, client):
    """The cancel gets the row when the step has committed there.  The service has not confirmed yet."""
    def pay(tx, data):
        answers.append(threads.submit(cancel, client, saga))
        poll(lambda: shop.postgres.psql("-c", "SELECT 1 FROM pg_locks WHERE NOT granted"), 30, "the cancel waits")
        return STEPS[1].do(tx, data)

    def hook(verb, _, answer):
        if verb == "confirm" and not answer and not was_taken:
            answers[0].result()
            was_taken.append(saga.work(client))

    for card, later_steps, state, money in ((50, STEPS[2:], "undone", "10.00"), (51, [], "done", "9.00")):
        answers, was_taken = [], []
        saga = Saga(f"cancel {card}", [Step("pay", pay, STEPS[1].undo), *later_steps], **TABLES[0])
        shop.payment.sql(f"INSERT INTO card VALUES ({card}, 10, 0)")
        txcoord.run(client, lambda tx: saga.start(tx, "1", {"card": card, "amount": "1.00", "address": "Cancel Court"}))
        shop.proxy.hook = hook
        with concurrent.futures.ThreadPoolExecutor() as threads:
            record = finish(client, saga)
        shop.proxy.reset()
        assert (answers[0].result(), record.state) == (state == "undone", state), f"the answer is true: {record}"
        assert not any(was_taken) and shop.payment.card(card) == (money, "0.00"), \
            f"no refund begins before the confirm: {was_taken}"


def test_a_saga_is_undone_after_its_deadline(shop, client):
    for table in TABLES:
        log = []
        saga = Saga("deadline", [noted(log, "a"), Step("wait", raising(Later(3600)))], **table)
        start(client, saga, deadline=600)
        assert finish(client, saga).step == "wait", "it waits"
        # Eleven minutes pass.
        sql(shop, table,
            "UPDATE txcoord_saga SET due = due - 660000, deadline = deadline - 660000 WHERE name = 'deadline'")
        record = finish(client, saga)
        assert record.state == "undone" and "deadline" in record.reason and log == ["a", "undo a with a"], \
            f"undone: {(record, log)}"


def test_no_step_begins_after_the_deadline_although_it_was_claimed_before(shop, client):
    def time_passes():
        sql(shop, TABLES[0], "UPDATE txcoord_saga SET deadline = deadline - 660000 WHERE name = 'slow worker'")

    log = []
    saga = Saga("slow worker", [noted(log, "a")], **TABLES[0])
    start(client, saga, deadline=600)
    saga.work(before_each_step(client, time_passes))
    assert (finish(client, saga).state, log) == ("undone", []), f"undone: {log}"


def test_only_sagas_that_ended_long_ago_are_deleted(shop, client):
    for table in TABLES:
        saga, other = (Saga(name, [Step("a", move(0))], **table) for name in ("old", "not old"))
        finish(client, other)
        finish(client, saga)
        finish(client, Saga("old", [Step("a", raising(Abort()))], **table), "undone")
        finish(client, Saga("old", [Step("a", raising(Later(3600)))], **table), "running")
        finish(client, Saga("old", [Step("a", move(0), raising(OSError())), Step("b", raising(Abort()))], tries=1,
                            **table), "stuck")
        numbers = "generate_series(2, 1200) AS seq" if table is TABLES[0] else "seq_2_to_1200"
        sql(shop, table, "INSERT INTO txcoord_saga SELECT name, seq, state, was, step, input, steps, reason, error, "
            "failures, claim, gtrid,"
                         f" due, deadline, ended - 7200000 FROM txcoord_saga, {numbers} WHERE name = 'old' AND "
            "id = '1'")
        assert saga.delete_ended(client, older_than=3600) == 1199, "more than one batch"
        assert saga.delete_ended(client, older_than=0) == 2, "done and undone"
        left = sql(shop, table, "SELECT id FROM txcoord_saga WHERE name IN ('old', 'not old') ORDER BY id").split()
        assert left == ["1", "running", "stuck"] and other.get(client, "1"), f"the others stay: {left}"


# --- failures


def test_only_a_refusal_is_final(client):
    def step(tx, _):
        if faults:
            tx.execute("bank_pg", faults.pop())

    for name, fault, state in (("column", "SELECT missing FROM acct", "done"), ("value", "SELECT 1 / 0", "undone"),
                               ("disk", "DO $$BEGIN RAISE SQLSTATE '53100'; END$$", "done"),
                               ("raise", "DO $$BEGIN RAISE 'no'; END$$", "undone")):
        faults = [fault]
        assert finish(client, Saga(name, [Step("a", step)], pause=0, **TABLES[0])).state == state, name
    assert finish(client, Saga("later", [Step("a", failing([Later(0)] * 20, move(0)))], **TABLES[0])).state == "done", \
        "later"
    for table in TABLES:
        assert finish(client,
                      Saga("text", [Step("a", failing([Abort("\ud83d\0")], move(0)))], **table)).state == "undone", \
            "any text"


def test_a_step_that_hangs_or_kills_its_worker_is_given_up(shop, client):
    def dies(*_):
        runs.append(1)
        raise KeyboardInterrupt

    runs, saga = [], Saga("poison", [Step("a", dies)], tries=2, pause=0, timeout=600, **TABLES[1])
    start(client, saga)
    for _ in range(2):
        with pytest.raises(KeyboardInterrupt):
            saga.work(client)
        assert not saga.work(client), "the dead worker's claim holds"
        sql(shop, TABLES[1], "UPDATE txcoord_saga SET due = due - 600000 WHERE name = 'poison'")  # The time-out passes.
    record = finish(client, saga)
    assert record.state == "undone" and len(runs) == 2 and "died" in record.reason, f"two tries: {(record, runs)}"


def test_workers_do_not_run_a_step_again_that_has_aborted(client):
    def step(_, data):
        runs.append(data["n"])
        raise Abort

    def work(_):
        while saga.work(client):
            pass

    for table in TABLES:
        runs, saga = [], Saga("race", [Step("a", step)], **table)
        with concurrent.futures.ThreadPoolExecutor(4) as threads:
            started = threads.map(lambda n: txcoord.run(client, lambda tx: saga.start(tx, f"{n // 4}", {"n": n // 4})),
                                  range(120))
            assert sum(started) == 30, "each id starts once"
            list(threads.map(work, range(4)))
        assert sorted(runs) == list(range(30)), f"each runs once: {runs}"


def test_no_step_follows_before_the_service_has_confirmed(shop, client):
    """The confirm takes longer than the step's time-out, and then the hold lapses."""
    def hook(verb, branch, _):
        if verb == "confirm" and not lapses.is_set():
            return Answer(503, {}, None)
        if verb == "confirm":
            send(shop.payment.port, "POST", f"/branches/{branch}/cancel", {}, {"Authorization": f"Bearer {TOKEN}"})
        return None

    def due():
        return shop.postgres.psql("-c", "SELECT due FROM txcoord_saga WHERE name = 'lapse'")

    lapses, saga = threading.Event(), Saga("lapse", STEPS[1:], timeout=6, tries=30, **TABLES[0])
    txcoord.run(client, lambda tx: saga.start(tx, "1", {"card": 1, "amount": "1.00", "address": "Lapse Lane"}))
    shop.proxy.hook = hook
    with concurrent.futures.ThreadPoolExecutor() as threads:
        first = threads.submit(saga.work, client)
        poll(lambda: saga.get(client, "1").gtrid, 30, "the row has committed")
        first_due = due()
        poll(lambda: saga.work(client) or due() != first_due, 30, "the first worker has renewed its claim")
        lapses.set()
        first.result()
    shop.proxy.reset()
    record = saga.get(client, "1")
    assert (record.state, record.step) == ("stuck", "pay"), f"stuck, and not shipped: {record}"
    assert saga.resume(client, "1", done=True) and finish(client, saga).state == "done", "a person takes the money"


WORKER = """
import sys, time, txcoord
from python_steps import commit_unseen
from saga_order import STEPS, Saga
ORDER = Saga("order", STEPS, rm="bank_pg", dialect="postgresql", timeout=2, tries=100, pause=0)
with txcoord.Client(sys.argv[1]) as client:
    while True:
        ORDER.work(client) or time.sleep(0.05)
"""


@pytest.mark.slow
def test_killed_workers_lose_and_repeat_nothing(shop, client):
    def worker():
        shop.others.append(Process([sys.executable, "-B", "-c", WORKER, shop.endpoint], shop.path("worker.log"),
                                   env=shop.environment() | {"PYTHONPATH": PATH}))
        return shop.others[-1]

    def ended():
        return int(shop.postgres.psql("-c", "SELECT count(*) FROM txcoord_saga WHERE id LIKE 'k%' AND due IS NULL"))

    orders = range(100, 190)
    shop.mariadb.sql("INSERT INTO stock SELECT seq, 1 FROM seq_100_to_189")
    shop.payment.sql("INSERT INTO card SELECT seq, 10, 0 FROM seq_100_to_189")
    with client.begin() as tx:
        for n in orders:
            ORDER.start(tx, f"k{n}", {"item": n, "card": n, "amount": "1.00", "address": f"{n}" if n % 3 else ""})
    workers = [worker() for _ in range(3)]
    steps = "SELECT count(*) FROM txcoord_saga, json_array_elements(steps::json) AS one WHERE id LIKE 'k%' AND " \
        "one->>'state' <> 'pending'"
    for kill in range(1, 13):
        poll(lambda: int(shop.postgres.psql("-c", steps)) >= 15 * kill, 60, "the workers go on")
        workers.pop(0).signal(signal.SIGKILL)
        workers.append(worker())
    poll(lambda: ended() == len(orders) and shop.prepared() == 0 and not shop.payment.sql(
        "SELECT 1 FROM txcoord_service WHERE state = 'tried'"), 60, "all have ended")
    found = shop.mariadb.rows("SELECT item, n, available, held FROM stock JOIN payments.card ON id = item WHERE item "
                              ">= 100 ORDER BY 1")
    assert found == [[f"{n}", *(("0", "9.00") if n % 3 else ("1", "10.00")), "0.00"] for n in orders], "stock and cards"
    shipped = shop.postgres.rows("SELECT address FROM shipment WHERE address < 'A' ORDER BY 1")
    assert shipped == [[f"{n}"] for n in orders if n % 3], "shipments"
