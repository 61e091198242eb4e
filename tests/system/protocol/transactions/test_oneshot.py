# SPDX-License-Identifier: Apache-2.0
"""txc_tx_exec_at_commit and its batches on real databases, through the program oneshots.c."""
import contextlib
import json
import subprocess

import psycopg2
import pytest

from cluster import Cluster, balances, poll

pytestmark = pytest.mark.asan

BALANCE = 10000
NOBODY = -1  # no account has this id
REPEATABLE_READ = 2
ORPHAN = ["bank_pg", "INSERT INTO entry VALUES (-1)"]  # breaks a deferred constraint


def add(rm, account, amount, *rows):
    return [rm, f"UPDATE acct SET bal = bal + {amount} WHERE id = {account}", *rows]


def transfer(account, *rows):
    return [add("bank_pg", account, -5, *rows), add("bank_my", account, 5, *rows)]


def moved(times):
    return BALANCE - 5 * times, BALANCE + 5 * times


@contextlib.contextmanager
def calls(cluster, transactions, await_first=lambda: None, **options):
    """Starts the transactions.  The list has their answers when the block has ended."""
    requests = json.dumps([{"options": options, "statements": statements} for statements in transactions])
    answers = []
    with subprocess.Popen([f"{cluster.build}/tests/system/protocol/transactions/oneshots", cluster.endpoint, requests],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=cluster.environment(), text=True) as child:
        try:
            await_first()
            child.stdin.close()
            assert child.stdout.readline() == "waiting\n"
            yield answers
            answers += json.loads(child.stdout.read())
            assert child.wait() == 0
        finally:
            child.kill()


def run(cluster, statements, **options):
    with calls(cluster, [statements], **options) as answers:
        pass
    return answers[0]


@contextlib.contextmanager
def locked(cluster, account):
    """Changes a row in PostgreSQL, and commits at the end of the block.  Gives a function that waits for a waiter."""
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as connection, connection:
        connection.cursor().execute(f"UPDATE acct SET bal = bal WHERE id = {account}")
        waiters = f"SELECT pid FROM pg_stat_activity WHERE {connection.get_backend_pid()} = ANY (pg_blocking_pids(pid))"
        yield lambda: poll(lambda: cluster.postgres.rows(waiters), 120, f"somebody waits for account {account}")


@contextlib.contextmanager
def batch(cluster, transactions, **options):
    """Lets the transactions form one batch, behind a transfer that waits for account 1."""
    with contextlib.ExitStack() as stack:
        with locked(cluster, 1) as await_first:
            answers = stack.enter_context(calls(cluster, [transfer(1), *transactions], await_first, batch=1, **options))
        yield answers
    del answers[0]


def run_batch(cluster, transactions, **options):
    with batch(cluster, transactions, **options) as answers:
        pass
    return answers


def verdict(answer):
    return answer["outcome"], answer["code"], answer["statement"]


COMMITTED = ("TXC_OK", "TXC_OK", -1)


def prepares_of_mariadb(cluster):
    return int(cluster.mariadb.rows("SHOW GLOBAL STATUS LIKE 'Com_xa_prepare'")[0][1])


def start(cluster, my_settings=""):
    cluster.start_databases(rows=100, balance=BALANCE)
    cluster.postgres.psql("-c", "CREATE TABLE entry (account int REFERENCES acct DEFERRABLE INITIALLY DEFERRED)",
                          "-c", "GRANT ALL ON entry TO txagent")
    cluster.mariadb.sql("CREATE TABLE note (n INT) ENGINE=MyISAM")
    cluster.sections["my"] = cluster.agent_config("my").split("\nrm\n")[1] + my_settings
    cluster.start_daemons()


SETTINGS = {"lease": "60s", "lock_timeout": "120s", "connections": 20}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings=SETTINGS) as cluster:
        start(cluster, "        result_size = 64K\n")
        yield cluster


# --- one transaction

@pytest.mark.parametrize("mode", range(2), ids=["2pc", "3pc"])
def test_each_protocol_commits_and_rolls_back(cluster, mode):
    account = 10 + mode
    read = [[rm, f"SELECT bal FROM acct WHERE id = {account}", 1] for rm in ("bank_my", "bank_pg")]
    answer = run(cluster, transfer(account, 1) + read, mode=mode)
    assert verdict(answer) == COMMITTED and answer["values"] == [None, None, "10005", "9995"]
    answer = run(cluster, transfer(account) + [add("bank_my", NOBODY, 1, 1)], mode=mode)
    assert verdict(answer) == ("TXC_ROLLED_BACK", "TXC_EROWS", 2) and answer["values"] == []
    assert {verdict(one) for one in run_batch(cluster, [transfer(account)] * 2, mode=mode)} == {COMMITTED}
    assert balances(cluster, account) == moved(3)


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
@pytest.mark.parametrize("sql, rows", [("UPDATE acct SET bal = bal WHERE id IN (20, 21)", 2),
                                       ("DELETE FROM acct WHERE id = -1", 0),
                                       ("SELECT id FROM acct WHERE id < 3", 3),
                                       ("SELECT id FROM acct WHERE id = -1", 0)])
def test_rows_mean_the_same_in_both_databases(cluster, rm, sql, rows):
    assert verdict(run(cluster, [[rm, sql, rows]])) == COMMITTED
    answer = run(cluster, [[rm, sql, rows + 1]])
    assert verdict(answer) == ("TXC_ROLLED_BACK", "TXC_EROWS", 0) and f"is {rows}, but {rows + 1}" in answer["text"]


def test_rows_that_nobody_counts_are_never_as_expected(cluster):
    assert run(cluster, [["bank_pg", "DO 'BEGIN END'", 0]])["code"] == "TXC_EROWS"


@pytest.mark.parametrize("rm", ["bank_pg", "bank_my"])
def test_the_first_problem_is_told(cluster, rm):
    broken = [rm, "SELECT nothing FROM acct"]
    assert verdict(run(cluster, transfer(22) + [broken, add(rm, NOBODY, 1, 1)])) == ("TXC_ROLLED_BACK", "TXC_ERM", 2)
    assert verdict(run(cluster, transfer(22) + [add(rm, NOBODY, 1, 1), broken])) == ("TXC_ROLLED_BACK", "TXC_EROWS", 2)
    assert balances(cluster, 22) == moved(0)


def test_unexpected_rows_are_never_prepared(cluster):
    before = prepares_of_mariadb(cluster)
    assert run(cluster, [add("bank_my", 23, 5, 2), add("bank_pg", 23, -5)])["code"] == "TXC_EROWS"
    assert prepares_of_mariadb(cluster) == before


def test_a_deferred_constraint_blames_no_statement(cluster):
    answer = run(cluster, [ORPHAN, *transfer(24)])
    assert (answer["outcome"], answer["sqlstate"], answer["statement"]) == ("TXC_ROLLED_BACK", "23503", -1)


def test_an_unknown_resource_manager(cluster):
    assert verdict(run(cluster, transfer(24) + [["bank_zz", "SELECT 1"]]))[:2] == ("TXC_ROLLED_BACK", "TXC_ENORM")
    assert balances(cluster, 24) == moved(0)


@pytest.mark.parametrize("ordered", [0, 1])
@pytest.mark.parametrize("mode", range(2), ids=["2pc", "3pc"])
def test_without_results_the_commit_follows_only_after_all_statements(cluster, mode, ordered):
    """Without results, the thread that receives the last answer begins the commit."""
    account, options = 80 + 2 * mode + ordered, {"no_results": 1, "mode": mode, "parallel": 1 - ordered}
    for more, code, index in ((add("bank_my", NOBODY, 1, 1), "TXC_EROWS", 2),
                              (["bank_pg", "SELECT nothing"], "TXC_ERM", 2),
                              (ORPHAN, "TXC_EBRANCH", -1), (["bank_a", "SELECT 1"], "TXC_ENORM", -1),
                              (["bank_z", "SELECT 1"], "TXC_ENORM", -1)):
        for no_results in (0, 1):
            answer = run(cluster, [*transfer(account), more], **options | {"no_results": no_results})
            assert verdict(answer) == ("TXC_ROLLED_BACK", code, index)
    assert balances(cluster, account) == moved(0)
    with calls(cluster, [transfer(account)] * (8 if ordered else 1), **options) as answers:
        pass
    assert {verdict(answer) for answer in answers} == {COMMITTED}
    assert balances(cluster, account) == moved(len(answers))


def test_a_thousand_statements(cluster):
    assert verdict(run(cluster, transfer(25, 1) * 500)) == COMMITTED
    assert balances(cluster, 25) == moved(500)


def test_transfers_in_one_order_never_deadlock(cluster):
    with calls(cluster, [transfer(26)] * 16) as answers:
        pass
    assert {verdict(answer) for answer in answers} == {COMMITTED}
    assert balances(cluster, 26) == moved(16)


def test_a_deadlock_of_opposite_orders_is_found(cluster):
    """The time-out of a lock is two minutes, and has another SQLSTATE."""
    with calls(cluster, [transfer(27), transfer(27)[::-1]] * 4) as answers:
        pass
    committed = [answer for answer in answers if verdict(answer) == COMMITTED]
    assert {answer["sqlstate"] for answer in answers} <= {"", "40P01"}
    assert committed and balances(cluster, 27) == moved(len(committed))


def test_ordered_stops_at_the_first_resource_manager_that_fails(cluster):
    cluster.postgres.psql("-c", "CREATE SEQUENCE reached", "-c", "GRANT ALL ON reached TO txagent")
    answer = run(cluster, [["bank_my", "SELECT SLEEP(0.2)", 0], ["bank_pg", "SELECT nextval('reached')"]])
    assert verdict(answer) == ("TXC_ROLLED_BACK", "TXC_EROWS", 0)
    assert cluster.postgres.psql("-c", "SELECT is_called FROM reached") == "f"


# --- batches

def test_members_run_in_the_order_of_their_arrival(cluster):
    read = [[rm, "SELECT bal FROM acct WHERE id = 30"] for rm in ("bank_pg", "bank_my")]
    answers = run_batch(cluster, [transfer(30, 1) + read] * 32)
    assert len({answer["gtrid"] for answer in answers}) == 1
    assert [tuple(map(int, answer["values"][2:])) for answer in answers] == [moved(n + 1) for n in range(32)]


def test_each_member_of_a_failed_batch_gets_its_own_answer(cluster):
    answers = run_batch(cluster, [transfer(31), transfer(31) + [add("bank_pg", NOBODY, 1, 1)], transfer(31),
                                  [["bank_pg", "SELECT nothing"], *transfer(31)]])
    assert [verdict(answer) for answer in answers] == [COMMITTED, ("TXC_ROLLED_BACK", "TXC_EROWS", 2), COMMITTED,
                                                       ("TXC_ROLLED_BACK", "TXC_ERM", 0)]
    assert len({answer["gtrid"] for answer in answers}) == 4 and balances(cluster, 31) == moved(2)


def test_a_deferred_constraint_is_blamed_on_its_caller(cluster):
    answers = run_batch(cluster, [transfer(32), [ORPHAN, *transfer(32)], transfer(32)])
    assert [(answer["outcome"], answer["sqlstate"]) for answer in answers] == [
        ("TXC_OK", ""), ("TXC_ROLLED_BACK", "23503"), ("TXC_OK", "")]
    assert balances(cluster, 32) == moved(2)


def test_a_serialization_failure_is_blamed_on_its_caller(cluster):
    """The second caller meets a changed row twice: account 34 in the batch, and account 35 when it runs alone."""
    transactions = [transfer(33), transfer(34) + transfer(35), transfer(33)]
    with contextlib.ExitStack() as stack:
        with locked(cluster, 35) as await_alone:
            with locked(cluster, 34) as await_batch:
                answers = stack.enter_context(batch(cluster, transactions, isolation=REPEATABLE_READ))
                await_batch()
            await_alone()
    assert [(answer["outcome"], answer["sqlstate"], answer["statement"]) for answer in answers] == [
        ("TXC_OK", "", -1), ("TXC_ROLLED_BACK", "40001", 2), ("TXC_OK", "", -1)]
    assert [balances(cluster, account) for account in (33, 34, 35)] == [moved(2), moved(0), moved(0)]


def test_results_that_are_too_large_only_together(cluster):
    large = [*transfer(36), ["bank_my", "SELECT REPEAT('x', 40000)"]]
    answers = run_batch(cluster, [large, large])
    assert {verdict(answer) for answer in answers} == {COMMITTED} and answers[0]["gtrid"] != answers[1]["gtrid"]
    assert verdict(run(cluster, large + large[-1:])) == ("TXC_ROLLED_BACK", "TXC_ELIMIT", 3)


@pytest.mark.damages
def test_a_write_that_cannot_be_rolled_back_is_not_repeated(cluster):
    def outcomes(sql):
        answers = run_batch(cluster, [transfer(37), [*transfer(37), ["bank_my", sql]], transfer(37)])
        return [answer["outcome"] for answer in answers], len(cluster.mariadb.rows("SELECT n FROM note"))

    assert outcomes("INSERT INTO note VALUES (1)") == (["TXC_OK", "TXC_ROLLED_BACK", "TXC_OK"], 0)

    # The comment hides the table.  The server may also have run the third caller's statements, with such a write.
    assert outcomes("INSERT /*! */ INTO note VALUES (1)") == (["TXC_OK", "TXC_MIXED", "TXC_HAZARD"], 1)


# --- resource managers that must not be prepared early

FAILS_IN_POSTGRESQL = [add("bank_my", 40, 5), add("bank_pg", NOBODY, -5, 1)]


def test_a_branch_is_prepared_with_its_statements(cluster):
    before = prepares_of_mariadb(cluster)
    assert run(cluster, FAILS_IN_POSTGRESQL)["code"] == "TXC_EROWS"
    assert prepares_of_mariadb(cluster) == before + 1


def test_early_prepare_0_and_a_last_resource_are_obeyed():
    with Cluster(settings=SETTINGS | {"last_resource": True}) as cluster:
        start(cluster, "        early_prepare = 0\n")
        before = prepares_of_mariadb(cluster)
        assert run(cluster, FAILS_IN_POSTGRESQL)["code"] == "TXC_EROWS"
        assert prepares_of_mariadb(cluster) == before, "MariaDB is prepared only for a commit"
        late = [add("bank_pg", 40, -5, 1), ["bank_my", "SELECT SLEEP(0.2)", 0]]
        assert run(cluster, late)["code"] == "TXC_EROWS"
        assert balances(cluster, 40) == moved(0), "the last resource does not commit with its statements"
        assert verdict(run(cluster, transfer(40, 1))) == COMMITTED
        answers = run_batch(cluster, [transfer(40), [ORPHAN, *transfer(40)], transfer(40)])
        assert [answer["sqlstate"] for answer in answers] == ["", "23503", ""]
        assert balances(cluster, 40) == moved(3)
