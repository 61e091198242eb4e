# SPDX-License-Identifier: Apache-2.0
"""Functions that share a transaction, in C and Go, on real databases."""
import os
import re
import signal
import time

import pytest

from batch_puppets import NAMES, TXID, Shapeless, shaped
from cluster import await_nothing_in_doubt, balances, poll
from processes import is_stopped

pytestmark = [pytest.mark.asan, pytest.mark.damages]

WRITE = "pg INSERT INTO work VALUES ({id})|my INSERT INTO work VALUES ({id})"
READ_COMMITTED, REPEATABLE_READ = 1, 2
GO = ["joining", "conn", "pgx", "gorm"]
in_c = pytest.mark.parametrize("puppet", ["c"], indirect=True)
in_go = pytest.mark.parametrize("puppet", GO, indirect=True)
in_both = pytest.mark.parametrize("puppet", ["c", "joining"], indirect=True)


@pytest.fixture(params=["c", *GO])
def puppet(request, puppets):
    puppet = puppets(request.param)
    puppet.way = request.param
    return puppet


def rows(cluster, calls):
    """Tells for each call whether both databases have its row."""
    found = [{int(n) for n, in database.rows("SELECT n FROM work")} for database in (cluster.postgres, cluster.mariadb)]
    assert all((call.id in found[0]) == (call.id in found[1]) for call in calls), "a call is torn"
    return [call.id in found[0] for call in calls]


def ends(calls):
    return [(call.answer, len(call.runs)) for call in calls]


@shaped
def test_calls_commit_together_and_hear_nothing_before(puppet, cluster):
    calls = puppet.share(WRITE, WRITE + "|reject", WRITE + "|pg SELECT count(*) FROM work WHERE n = {first}")
    assert ends(calls) == [("committed", 1), ("rejected", 1), ("committed", 1)]
    assert rows(cluster, calls) == [True, False, True] and calls[2].values == ["0"]
    assert min(call.answered for call in calls) > calls[2].returns[0]
    if puppet.way == "c":
        assert calls[0].gtrid == calls[2].gtrid != "-" and calls[1].gtrid == "-"


@pytest.mark.parametrize("failure", ["pg INSERT INTO work VALUES ({id})", "my INSERT INTO work VALUES ({id})",
                                     "ignore pg SELECT 1 / 0", "pg SELECT * FROM nowhere", "pg COMMIT"])
@shaped
def test_a_failed_statement_fails_only_its_call(puppet, cluster, failure):
    calls = puppet.share(WRITE, f"{WRITE}|{failure}", WRITE, shared=2)
    commits = failure.startswith("ignore") and puppet.way == "gorm"  # Its statements have savepoints of their own.
    assert [call.answer for call in calls] == ["committed", "committed" if commits else "failed", "committed"]
    assert rows(cluster, calls) == [True, commits, True]
    if "INSERT" in failure:
        assert [len(call.runs) for call in calls] == [1, 1, 1]


@shaped
def test_the_first_call_can_fail(puppet, cluster):
    calls = puppet.share(WRITE + "|reject", WRITE, shared=1)
    assert ends(calls) == [("rejected", 1), ("committed", 1)] and rows(cluster, calls) == [False, True]


@in_c
@shaped
def test_rollback_only_marks_only_its_call(puppet, cluster):
    calls = puppet.share(WRITE, WRITE + "|mark", WRITE)
    assert ends(calls) == [("committed", 1), ("failed", 1), ("committed", 1)] and "marked" in calls[1].text
    assert rows(cluster, calls) == [True, False, True]


@in_both
@shaped
def test_without_savepoints_a_failure_repeats_the_earlier_calls(puppet, cluster):
    name = f"calm-{next(NAMES)}"
    for _ in range(9):
        puppet.finish([puppet.start(name, "pg SELECT 1") for _ in range(30)])
    repeated = puppet.counts()[3]
    calls = puppet.share(WRITE, WRITE + "|reject", WRITE, name=name, shared=2)
    assert ends(calls) == [("committed", 2), ("rejected", 2), ("committed", 1)]
    assert rows(cluster, calls) == [True, False, True] and puppet.counts()[3] == repeated + 2


@in_both
@shaped
def test_after_a_rollback_no_caller_gets_a_neighbours_error(puppet, cluster):
    """The second call is rejected only because of the first one's row, which then does not commit."""
    twice = "pg INSERT INTO later VALUES ({id}), ({id})"
    same_row = "pg INSERT INTO work VALUES ({first})|pg DELETE FROM work WHERE n = {first}"
    calls = puppet.share(f"{WRITE}|{twice}", same_row, WRITE)
    assert ends(calls) == [("failed", 2), ("committed", 2), ("committed", 2)]
    assert rows(cluster, calls) == [False, False, True]


@in_both
@shaped
def test_a_call_sees_what_was_committed_before_it_arrived(puppet):
    name, began = f"late-{next(NAMES)}", time.monotonic()
    early = puppet.start(name, f"{TXID}|my SELECT count(*) FROM bookings|gate")
    puppet.wait(lambda: early.runs and len(early.runs[0]) == 2)
    puppet.finish([puppet.start("receipt", "my INSERT INTO receipts VALUES ({id})")])
    late = puppet.start(name, f"{TXID}|my SELECT count(*) FROM receipts WHERE n = {{first}}")
    puppet.wait(lambda: late.runs)
    time.sleep(0.002)
    puppet.open(early)
    if time.monotonic() - began > 0.045:  # The batch may have lost its lane.
        raise Shapeless
    assert puppet.finish([early, late]) == ["committed"] * 2
    assert late.values == ["1"] and late.first_transaction != early.first_transaction


@pytest.mark.parametrize("reads, locks, level", [("my", "my", 0), ("my", "pg", 0), ("pg", "my", REPEATABLE_READ)])
@shaped
def test_a_read_after_a_lock_sees_the_work_of_the_former_holder(puppet, cluster, reads, locks, level):
    """Another transaction books the room after the first call has read, and before the second one gets the lock."""
    start = "" if reads == "my" else "my SELECT 0|"
    first, second = puppet.form(
        f"{reads} SELECT count(*) FROM receipts",
        f"{start}once gate|{locks} SELECT id FROM acct WHERE id = 7 FOR UPDATE|"
        f"{reads} SELECT count(*) FROM bookings WHERE room = {{id}}", level=level, probe=reads == "my")
    puppet.wait(lambda: second.runs[0] or second.answer)
    booking = puppet.start("booking", f"{reads} INSERT INTO bookings VALUES ({second.id})")
    puppet.finish([booking])
    has_waited = not first.answer
    puppet.open(second)
    assert puppet.finish([first, second]) == ["committed"] * 2
    if not has_waited or len(first.runs) > 1 or not first.returns[0] < second.returns[0] < first.answered:
        raise Shapeless
    assert second.runs[-1][-1] == "1"


@in_both
@shaped
def test_a_call_that_reads_first_shares_the_snapshot(puppet):
    reads = f"my SELECT count(*) FROM receipts|{TXID}"
    writes = f"{reads}|{WRITE}|my SELECT count(*) FROM work"
    assert ends(puppet.share(reads, writes, probe=False)) == [("committed", 1)] * 2


@in_both
@shaped
def test_a_read_does_not_see_half_of_a_transaction_through_the_write_of_an_earlier_call(puppet, cluster):
    total = "my SELECT sum(bal) FROM acct WHERE id IN (5, 6, 7)"
    move = "my UPDATE acct SET bal = bal + IF(id = 5, 1, -1) WHERE id IN (5, {})"
    first, second = puppet.form(f"{total}|{TXID}|once gate|{move.format(7)}", f"{total}|{TXID}", probe=False)
    puppet.wait(lambda: first.runs[0] or first.answer)
    outside = puppet.start("outside", move.format(6))
    if puppet.way != "c":  # In C, it waits for the first call's shared locks.
        puppet.finish([outside])
    puppet.open(first)
    assert puppet.finish([first, second, outside])[:2] == ["committed"] * 2
    if len(second.runs) == 1 and second.runs[0][1] != first.runs[0][1]:
        raise Shapeless
    assert second.runs[-1][0] == first.runs[0][0]


@in_both
@shaped
def test_at_read_committed_a_read_can_follow_a_write(puppet):
    script = WRITE + "|my SELECT count(*) FROM work WHERE n = {id}"
    assert ends(puppet.share(script, script, level=READ_COMMITTED)) == [("committed", 1)] * 2


@in_go
@shaped
def test_the_context_of_a_call_ends_with_its_function(puppet, cluster):
    calls = puppet.share(WRITE, "|".join("as {first} " + step for step in WRITE.split("|")))
    assert ends(calls) == [("committed", 1)] * 2 and calls[1].values == ["true", "true"]
    assert rows(cluster, calls) == [True, False]


@pytest.mark.parametrize("need", ["id", "service", "nested INSERT INTO receipts VALUES ({id})", "own"])
@pytest.mark.parametrize("position", [0, 1])
@in_both
@shaped
def test_a_call_that_needs_its_own_transaction_runs_alone(puppet, cluster, need, position):
    if need == "own":
        need = "agent SELECT 1" if puppet.way == "c" else "alone INSERT INTO receipts VALUES ({id})"
    scripts = [WRITE, WRITE]
    scripts[position] = f"pg INSERT INTO work VALUES ({{id}})|ignore {need}|my INSERT INTO work VALUES ({{id}})"
    if need.startswith("agent"):
        scripts[position] = "pg INSERT INTO work VALUES ({id})|agent INSERT INTO work VALUES ({id})"
    calls = puppet.share(*scripts, shared=position + 1)
    needy, other = calls[position], calls[1 - position]
    assert [call.answer for call in calls] == ["committed"] * 2 and rows(cluster, calls) == [True, True]
    assert len(other.runs) == 1 and needy.runs[-1][0] != other.first_transaction

    effects = [value for run in needy.runs for value in run[1:] if value != "id="]
    assert len(effects) == (need in ("id", "service"))
    assert cluster.postgres.rows(f"SELECT count(*) FROM receipts WHERE n = {needy.id}") == [
        [str(int("receipts" in need))]]


@pytest.mark.parametrize("slow", ["after {first}", "once pg SELECT pg_sleep(600)", "once my SELECT SLEEP(600)"])
@shaped
def test_a_slow_call_does_not_hold_the_others(puppet, cluster, slow):
    """The first call needs its rows again, and the slow one waits for it, or for ten minutes."""
    calls = puppet.share(WRITE, f"my SELECT 1|ignore {slow}|{WRITE}", WRITE, shared=2, is_quick=False)
    assert ends(calls) == [("committed", 2), ("committed", 2), ("committed", 1)]
    assert rows(cluster, calls) == [True] * 3


@in_both
@shaped
def test_a_call_that_waits_for_a_lock_does_not_hold_the_others(puppet, cluster):
    holder = puppet.start(f"holder-{next(NAMES)}", f"my UPDATE acct SET bal = bal WHERE id = 3|{TXID}|gate")
    puppet.wait(lambda: holder.first_transaction)
    first, second = puppet.form(WRITE, f"my UPDATE acct SET bal = bal WHERE id = 3|{WRITE}")
    puppet.check_shape([first, second])
    assert puppet.finish([first]) == ["committed"]
    puppet.open(holder)
    assert puppet.finish([holder, second]) == ["committed"] * 2 and rows(cluster, [first, second]) == [True] * 2


@shaped
def test_no_statement_of_a_slow_call_commits_by_itself(puppet, cluster):
    late = "ignore pg INSERT INTO work VALUES ({id})|ignore my INSERT INTO work VALUES ({id})"
    calls = puppet.share(WRITE, f"my SELECT 1|after {{first}}|{late}|{late}|reject", is_quick=False)
    assert ends(calls)[0] == ("committed", 2) and rows(cluster, calls) == [True, False]


@in_both
@shaped
def test_batches_that_deadlock_fail_no_call(puppet, cluster):
    lock = "{} UPDATE acct SET bal = bal WHERE id = {}".format
    one = puppet.form(f"{lock('pg', 4)}|{WRITE}", f"once gate|{lock('my', 5)}|{WRITE}")
    puppet.check_shape(one)
    other = puppet.form(f"{lock('my', 5)}|{WRITE}", f"{lock('pg', 4)}|{WRITE}")
    puppet.check_shape(other)
    puppet.open(one[1])
    assert puppet.finish(one + other) == ["committed"] * 4 and rows(cluster, one + other) == [True] * 4


@in_both
@shaped
def test_a_waiting_call_keeps_its_time_out(puppet, cluster):
    name = f"short-{next(NAMES)}"
    blocker = puppet.start(name, f"{TXID}|gate", timeout_ms=20)
    puppet.wait(lambda: blocker.first_transaction or blocker.answer)
    waiting = puppet.start(name, f"{TXID}|{WRITE}", timeout_ms=20)
    puppet.finish([waiting])
    if not re.search("waited for a batch|has got no connection", waiting.text):
        raise Shapeless
    assert ends([waiting]) == [("timed_out", 1)] and rows(cluster, [waiting]) == [False]
    puppet.open(blocker)
    puppet.finish([blocker])


@in_go
@shaped
def test_a_cancelled_call_does_not_fail_the_others(puppet, cluster):
    """The calls are cancelled after their turn, in it, and before it."""
    calls = puppet.form(WRITE, f"{WRITE}|once gate", WRITE, WRITE)
    puppet.check_shape(calls[:2])
    for call in calls[:3]:
        puppet.tell(f"cancel {call.id}")
    puppet.finish(calls[2:3])
    puppet.open(calls[1])
    puppet.finish(calls)
    if calls[2].first_transaction or calls[3].first_transaction != calls[0].first_transaction:
        raise Shapeless
    assert ends(calls) == [("committed", 1), ("cancelled", 1), ("cancelled", 1), ("committed", 1)]
    assert rows(cluster, calls) == [True, False, False, True]


@in_go
@shaped
def test_a_panic_fails_only_its_call(puppet, cluster):
    calls = puppet.share(WRITE, WRITE + "|panic", WRITE)
    assert ends(calls) == [("committed", 1), ("rejected", 1), ("committed", 1)]
    assert rows(cluster, calls) == [True, False, True]


@in_both
def test_calls_with_other_names_or_options_share_nothing(puppet):
    blocker = puppet.start("tenant-a", f"{TXID}|gate")
    puppet.wait(lambda: blocker.first_transaction)
    calls = [puppet.start("tenant-a", TXID), puppet.start("tenant-b", TXID), puppet.start("tenant-a", TXID, level=1),
             puppet.start("tenant-a", TXID, timeout_ms=59000)]
    puppet.finish(calls)
    puppet.open(blocker)
    assert len({call.first_transaction for call in calls}) == 4


@pytest.mark.slow
@in_both
@shaped
def test_after_an_unknown_outcome_only_the_rejected_call_runs_again(puppet, cluster):
    """The coordinator logs the commit, and then stands still until the callers have given up."""
    cluster.restart("txcoord", "--stop-at", "append.after.COMMIT")
    cluster.wait_ready()
    puppet.finish([puppet.start("ready", "pg SELECT 1")])
    coordinator = cluster.processes["txcoord"]
    calls = puppet.form(WRITE, WRITE + "|reject", WRITE, timeout_ms=3000)
    try:
        poll(lambda: is_stopped(coordinator.pid), 60, "the commit is logged")
        puppet.finish(calls)
    finally:
        os.kill(coordinator.pid, signal.SIGCONT)
        cluster.restart("txcoord")
        cluster.wait_ready()
    await_nothing_in_doubt(cluster)
    puppet.check_shape(calls)
    assert ends(calls[::2]) == [("unknown", 1)] * 2 and calls[0].gtrid == calls[2].gtrid != "-"
    assert calls[1].answer in ("rejected", "timed_out", "failed")
    assert calls[0].gtrid not in calls[1].gtrid + calls[1].text
    assert rows(cluster, calls) == [True, False, True]


def test_the_example_in_c(cluster):
    pg, my = balances(cluster)
    status, out, errors = cluster.tool("doc/examples/batch", cluster.endpoint, cluster.postgres.conninfo("app"),
                                       cluster.mariadb.socket, "app")
    assert status == 0 and re.fullmatch(r"1600 transfers in \d+ batches\n", out), errors
    assert balances(cluster) == (pg - 1600, my + 1600)
