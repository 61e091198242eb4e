# SPDX-License-Identifier: Apache-2.0
"""Blocking and non-blocking calls keep their limits.  A silent part stays silent until the call has returned."""
import contextlib
import signal

import pymysql
import pytest

from cluster import await_nothing_in_doubt, balances, poll
from library import bank, caller, compile_program
from processes import is_stopped

pytestmark = pytest.mark.asan
LIMIT_MS = 200
OWN = "begin enlist_pg enlist_my debit credit"


@pytest.fixture(scope="module")
def cluster():
    with bank(lease="60s", lock_timeout="600s") as cluster:
        cluster.calls = compile_program(cluster, "calls.c")
        yield cluster


@pytest.fixture(params=["blocking", "nonblocking"])
def call(cluster, request):
    cluster.wait_ready()
    with caller(cluster, cluster.calls, request.param) as call:
        yield call
    assert sum(settled(cluster)) == 2000000


nonblocking = pytest.mark.parametrize("call", ["nonblocking"], indirect=True)


def settled(cluster):
    """Returns the balances when no branch has their rows any more."""
    for server in cluster.postgres, cluster.mariadb:
        server.rows("SELECT bal FROM acct WHERE id = 1 FOR UPDATE")
    await_nothing_in_doubt(cluster)
    return balances(cluster)


@contextlib.contextmanager
def silent(cluster, part):
    if part == "statement":
        with pymysql.connect(unix_socket=cluster.mariadb.socket, user="root", database="bank") as connection:
            connection.cursor().execute("SELECT bal FROM acct WHERE id = 1 FOR UPDATE")
            yield
        return
    victim = cluster.processes.get(part) or getattr(cluster, part)
    victim.signal(signal.SIGSTOP)
    try:
        poll(lambda: is_stopped(getattr(victim, "process", victim).pid), 60, f"{part} has stopped")
        yield
    finally:
        victim.signal(signal.SIGCONT)


@pytest.mark.slow
@pytest.mark.parametrize("words, amount", [
    ("begin list commit", 5), ("begin oneshot", 5), ("begin_batch oneshot", 5), ("run", 5), ("run_shot", 5),
    (f"{OWN} commit are_reusable", 5), (f"{OWN} rollback are_reusable", 0), ("begin enlist_pg debit exec_my commit", 5),
    ("begin list rollback", 0), ("begin snapshot commit", 0)])
def test_a_whole_transaction(cluster, call, words, amount):
    pg, my = balances(cluster)
    assert call(words) == "OK"
    assert settled(cluster) == (pg - amount, my + amount)


@pytest.mark.parametrize("part, before", [
    *[(part, OWN) for part in ("postgres", "mariadb", "txcoord")],
    *[(part, "begin exec_pg exec_my") for part in ("mariadb", "agent_my", "txcoord")]])
def test_a_commit_stops_at_its_limit_and_can_be_continued(cluster, call, part, before):
    pg, my = balances(cluster)
    assert call(before) == "OK"
    with silent(cluster, part):
        assert call("commit", LIMIT_MS) == call("commit", 0) == "UNKNOWN"
        assert call("rollback") == "EPROTO"
    assert call("commit are_reusable destroy debit credit") == "OK"
    assert settled(cluster) == (pg - 10, my + 10)


@pytest.mark.parametrize("part", ["statement", "mariadb", "agent_my", "txcoord"])
def test_statements_end_at_the_time_out(cluster, call, part):
    with silent(cluster, part):
        if part != "txcoord":
            assert call("begin exec_my", LIMIT_MS) == "ETIMEDOUT"
            assert call("rollback destroy") == "OK"
        for begin in "begin", "begin_batch":
            assert call(f"destroy {begin} oneshot", LIMIT_MS) in ("ROLLED_BACK", "UNKNOWN")


@pytest.mark.parametrize("part", ["mariadb", "agent_my", "txcoord"])
def test_a_snapshot(cluster, call, part):
    assert call("begin") == "OK"
    with silent(cluster, part):
        assert call("snapshot", LIMIT_MS) == "ETIMEDOUT"


@pytest.mark.parametrize("call", ["blocking"], indirect=True)
def test_the_calls_of_a_client(cluster, call):
    with silent(cluster, "txcoord"):
        for word in "connect", "outcome", "lock", "watch":
            assert call(word, LIMIT_MS) in ("ECONN", "UNKNOWN", "ETIMEDOUT")


@pytest.mark.parametrize("part, enlist, write",
                         [("postgres", "enlist_pg", "debit"), ("mariadb", "enlist_my", "credit")])
def test_a_silent_connection_is_given_up(cluster, call, part, enlist, write):
    with silent(cluster, part):
        assert call(f"begin {enlist}", LIMIT_MS) in ("ERMFAIL", "ETIMEDOUT")
    # On a busy machine, the time-out can pass before the branch has begun.
    poll(lambda: call(f"destroy reconnect begin {enlist}", 500) == "OK", 120, "a branch has begun")
    with silent(cluster, part):
        assert call("rollback") == "OK"
    assert call("are_reusable") == call(write) == "ERM"


@pytest.mark.parametrize("part, write", [("postgres", "debit"), ("mariadb", "credit")])
def test_no_later_statement_gets_the_reply_of_an_abandoned_commit(cluster, call, part, write):
    assert call(OWN) == "OK"
    with silent(cluster, part):
        assert call("commit", LIMIT_MS) == "UNKNOWN"
        assert call("are_reusable") == call(f"destroy {write}") == "ERM"


def test_destroy_spares_a_new_connection_with_the_same_descriptor(cluster, call):
    assert call(OWN) == "OK"
    with silent(cluster, "mariadb"):
        assert call("commit", LIMIT_MS) == "UNKNOWN"
    assert call("reconnect destroy debit credit") == "OK"


@nonblocking
@pytest.mark.parametrize("part, before, word", [
    ("postgres", "begin", "enlist_pg"), ("mariadb", "begin", "enlist_my"), ("postgres", OWN, "commit"),
    ("mariadb", OWN, "rollback"), ("txcoord", OWN, "commit"), ("agent_my", "begin", "oneshot")])
@pytest.mark.parametrize("destroys", [False, True])
def test_nothing_blocks(cluster, call, part, before, word, destroys):
    assert call(before) == "OK"
    with silent(cluster, part):
        assert call(f"&{word}") == "PENDING"
        assert not destroys or call("destroy") == "OK"
    assert destroys or call("await") == "OK"


@nonblocking
def test_a_commit_cannot_take_half_of_a_pending_list(cluster, call):
    before = balances(cluster)
    with silent(cluster, "statement"):
        assert call("begin &list") == "PENDING"
        assert call("commit") == "EPROTO"
    call("await")
    assert call("commit") == "ROLLED_BACK"
    assert settled(cluster) == before


@nonblocking
def test_a_pending_commit_can_be_repeated_and_has_no_error(cluster, call):
    assert call(OWN) == "OK"
    with silent(cluster, "mariadb"):
        assert call("&commit") == "PENDING"
        assert call("error") == "OK"
        assert call("&commit") == "PENDING"
    assert call("await") == "OK"


@nonblocking
def test_a_rollback_that_times_out_leaves_no_second_result(cluster, call):
    assert call("begin last_pg") == "OK"
    with silent(cluster, "statement"), silent(cluster, "agent_pg"), silent(cluster, "txcoord"):
        assert call("&exec_my") == "PENDING"
        assert call("rollback") == "ETIMEDOUT"
        assert call("poll") == "EPROTO", "no call is pending"
