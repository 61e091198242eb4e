# SPDX-License-Identifier: Apache-2.0
"""Hooks after the commit and after the rollback, in each way of Python.  test_propagation.py has those of services."""
import asyncio
import contextlib
import functools
import os
import signal
import threading
from unittest import mock

import pytest

import txcoord
import txcoord.aio
import txcoord.django
from cluster import balances, poll
from python_calls import ALL, DEADLOCK, LATE, MAIN, SESSIONS, Rejected, ids, in_ways, open_bank, reject, transfer
from python_steps import commit_unseen
from python_ways import ALIASES
from txcoord import Code

pytestmark = pytest.mark.damages

DEBIT, CREDIT = (f"UPDATE acct SET bal = bal {sign} 1 WHERE id = 1" for sign in "-+")


@pytest.fixture(scope="module")
def cluster():
    with open_bank() as cluster:
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


class Heard(list):
    def hooks(self, name, then=lambda call: None):
        """Returns a function that registers both hooks."""
        def register(call):
            txcoord.after_commit(lambda: self.append(f"{name} committed"))
            txcoord.after_rollback(lambda: self.append(f"{name} rolled back"))
            then(call)
        return register

    def take(self):
        taken, self[:] = list(self), []
        return taken


def deadlocks(call):
    call.pg.execute(DEADLOCK)


@in_ways(ALL)
def test_only_the_try_that_counts_runs_its_hooks(bench):
    def tries(*ends, **options):
        works = iter([transfer(1, heard.hooks(number, end)) for number, end in enumerate(ends, 1)])
        with contextlib.suppress(Exception):
            bench.way.run(lambda call: next(works)(call), **options)
        return heard.take()

    heard = Heard()
    for batch in False, True:
        assert tries(deadlocks, deadlocks, id, batch=batch) == ["3 committed"]
        assert tries(deadlocks, reject, batch=batch) == ["2 rolled back"]
        assert tries(deadlocks, deadlocks, tries=2, batch=batch) == ["2 rolled back"]
        assert tries(lambda call: call.pg.execute(LATE), batch=batch) == ["1 rolled back"]
    assert bench.moved() == {1: 2}


@in_ways(["psycopg"])
def test_the_hooks_of_a_try_run_if_the_next_one_cannot_begin(bench):
    def ends_the_client(call):
        stack.enter_context(mock.patch.object(txcoord.Client, "begin", side_effect=Rejected))
        deadlocks(call)

    with contextlib.ExitStack() as stack, pytest.raises(Rejected):
        bench.way.run((heard := Heard()).hooks(1, ends_the_client))
    assert heard == ["1 rolled back"]


@in_ways(MAIN)
def test_a_hook_runs_outside_of_the_transaction_and_changes_no_outcome(bench):
    def fails():
        raise txcoord.RolledBack(Code.ROLLED_BACK, "of a hook", retryable=True)

    def goes_on():
        seen.append(bench.moved())
        return bench.way.as_hook(lambda: seen.append(bench.way.run(transfer(1)).outcome))

    def registers(call):
        assert call.tx.after_commit(fails) is fails
        txcoord.after_commit(goes_on)

    seen = []
    with mock.patch("logging.Logger.exception") as log:
        tx = bench.way.run(transfer(1, registers))
    assert tx.outcome == Code.OK and seen == [{1: 1}, Code.OK] and log.call_count == 1
    for register in tx.after_commit, txcoord.after_commit:
        with pytest.raises(txcoord.Error, match="hook"):
            register(print)


@in_ways(ALL)
def test_a_hook_of_a_savepoint_that_rolls_back_counts_as_rolled_back(bench):
    def nests(number, call):
        with (call.pg, call.my)[number].savepoint():
            heard.hooks("kept")(call)
            with contextlib.suppress(Rejected), (call.pg, call.my)[number].savepoint():
                heard.hooks("undone")(call)
                with (call.pg, call.my)[1 - number].savepoint():
                    heard.hooks("inner")(call)
                raise Rejected
            heard.hooks("later")(call)

    def first_is_undone(call):
        with contextlib.suppress(Rejected), call.pg.savepoint():
            heard.hooks("undone", reject)(call)
        heard.hooks("kept")(call)

    heard = Heard()
    for number in 0, 1:
        bench.way.run(functools.partial(nests, number), batch=bool(number))
        assert heard.take() == ["kept committed", "undone rolled back", "inner rolled back", "later committed"]
    bench.way.run(first_is_undone)
    assert heard == ["undone rolled back", "kept committed"]


@in_ways(MAIN)
def test_each_call_of_a_batch_runs_its_own_hooks_once(bench):
    def notes_rows(call):
        thread = threading.current_thread()
        txcoord.after_commit(lambda: seen.append((threading.current_thread() is thread, bench.moved())))

    heard, seen = Heard(), []
    answers = bench.batch(transfer(1, heard.hooks(1, notes_rows)), transfer(2, heard.hooks(2, reject)),
                          transfer(3, heard.hooks(3)))
    assert ids(answers) == [0, Rejected, 0] and seen == [(True, {1: 1, 3: 1})]
    assert sorted(heard.take()) == ["1 committed", "2 rolled back", "3 committed"]

    bench.batch(transfer(4, heard.hooks(4)), transfer(5, heard.hooks(5, lambda call: call.pg.execute(LATE))))
    assert bench.runs == [2, 2] and sorted(heard) == ["4 committed", "5 rolled back"]


@in_ways(["psycopg", "session", "django"])
def test_no_hook_runs_after_an_unknown_or_mixed_outcome(bench):
    coordinator, heard = bench.cluster.processes["txcoord"], Heard()
    try:
        with mock.patch.object(txcoord.transaction, "DEFAULT_WAIT", 50), pytest.raises(txcoord.OutcomeUnknown):
            bench.way.run(transfer(1, heard.hooks(1, lambda call: coordinator.signal(signal.SIGSTOP))))
    finally:
        coordinator.signal(signal.SIGCONT)
    poll(lambda: not bench.cluster.postgres.prepared() and not bench.cluster.mariadb.prepared(), 60, "it has ended")

    with pytest.raises(txcoord.Mixed):
        bench.way.run(transfer(2, heard.hooks(2, lambda call: commit_unseen(txcoord.enlist.unwrap(call.pg.driver)))))
    assert heard == []


@in_ways(SESSIONS)
def test_a_session_runs_the_hooks_at_the_end_of_each_transaction(bench):
    async def awaits():
        await asyncio.sleep(0)
        heard.append("awaited")

    heard = Heard()
    with contextlib.closing(bench.way.new_session()) as session:
        for end in session.commit, session.rollback, session.close:
            session.after_commit(awaits if session._is_async else lambda: heard.append("awaited"))
            bench.way._once(transfer(1, heard.hooks(end.__name__)), session)
            end()
            assert [engine.pool.checkedout() for engine in bench.way.engines] == [0, 0]
    assert heard == ["awaited", "commit committed", "rollback rolled back", "close rolled back"]


@in_ways(["django"])
def test_a_block_of_django_runs_the_hooks_with_free_connections(bench):
    def block(end):
        with txcoord.django.atomic(bench.way.client, ALIASES):
            txcoord.after_rollback(lambda: bench.way.run(transfer(2)))
            bench.way.once(transfer(1, heard.hooks("block", end)))

    heard = Heard()
    block(id)
    with pytest.raises(Rejected):
        block(reject)
    assert heard == ["block committed", "block rolled back"] and bench.moved() == {1: 1, 2: 1}


# --- without a framework


def test_a_block_runs_its_hooks_in_the_main_thread(client):
    heard = Heard()
    with client.begin() as tx:
        tx.after_commit(lambda: heard.append(threading.current_thread() is threading.main_thread()))
        tx.savepoint("bank_pg", "trial")
        heard.hooks("undone")(None)
        tx.rollback_to("bank_pg", "trial")
        tx.commit()
        assert heard == []
    tx.close()
    assert heard.take() == [True, "undone rolled back"]

    tx = client.begin()
    heard.hooks("closed")(None)
    with pytest.raises(TypeError, match="without arguments"):
        tx.after_commit(None)
    tx.close()
    assert heard == ["closed rolled back"]


def test_a_blocking_transaction_reports_a_hook_that_it_cannot_await(client, caplog):
    txcoord.run(client, lambda tx: tx.after_commit(functools.partial(asyncio.sleep, 0)))
    assert "cannot await" in caplog.text


def test_a_block_of_asyncio_awaits_its_hooks_also_after_a_cancellation(cluster):
    async def note(name):
        await asyncio.sleep(0)
        heard.append(name)

    async def block(client, is_cancelled):
        async with client.begin() as tx:
            tx.after_commit(functools.partial(note, "committed"))
            tx.after_rollback(functools.partial(note, "rolled back"))
            if is_cancelled:
                asyncio.current_task().cancel()
                await asyncio.sleep(60)

    async def main():
        async with txcoord.aio.Client(cluster.endpoint) as client:
            await block(client, False)
            await asyncio.gather(block(client, True), return_exceptions=True)

    heard = []
    asyncio.run(main())
    assert heard == ["committed", "rolled back"]


def test_a_hook_makes_the_commit_wait_for_the_rows(cluster, client):
    def work(tx):
        tx.execute("bank_pg", DEBIT)
        tx.execute("bank_my", CREDIT)
        tx.after_commit(lambda: seen.append((tx.unapplied, balances(cluster))))

    seen, (pg, my) = [], balances(cluster)
    with mock.patch.object(txcoord.native.lib, "txc_tx_set_commit_return",
                           wraps=txcoord.native.lib.txc_tx_set_commit_return) as changes:
        txcoord.run(client, work, commit_return=txcoord.CommitReturn.DECISION_LOGGED)
    assert seen == [([], (pg - 1, my + 1))] and changes.call_count == 1


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_runs_no_hook_of_its_parent(client):
    with client.begin() as tx:
        tx.after_rollback(lambda: os._exit(1))
        if (child := os.fork()) == 0:
            with contextlib.suppress(txcoord.Error):
                tx.close()
            os._exit(0)
    assert os.waitpid(child, 0)[1] == 0
