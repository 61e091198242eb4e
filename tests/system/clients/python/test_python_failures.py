# SPDX-License-Identifier: Apache-2.0
"""The Python package when something goes wrong around a program's own connections."""
import _thread
import contextlib
import gc
import os
import signal
import sys
import threading
from unittest import mock

import MySQLdb.connections
import psycopg
import psycopg2
import pymysql
import pytest
import sqlalchemy

import txcoord
import txcoord.psycopg2
from cluster import Cluster, balances, poll
from enlisted import accounts
from python_steps import before_step, commit_unseen, run_unseen
from txcoord import Code, uninterrupted
from txcoord.enlist import Enlisted

pytestmark = pytest.mark.damages

PACKAGE = os.path.dirname(txcoord.__file__)
ROWS, BALANCE = 10, 1000000


def psycopg2_connection(cluster, autocommit=False):
    connection = psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
    connection.autocommit = autocommit
    return connection


def psycopg_connection(cluster, autocommit=False):
    return psycopg.connect(cluster.postgres.conninfo("app"), autocommit=autocommit)


def pymysql_connection(cluster, autocommit=False):
    return pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bank", autocommit=autocommit)


def mysqldb_connection(cluster, autocommit=False):
    return MySQLdb.connect(unix_socket=cluster.mariadb.socket, user="app", db="bank", autocommit=autocommit)


PAIRS = ((psycopg2_connection, pymysql_connection), (psycopg_connection, mysqldb_connection))


def change(connection, amount, account):
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute("UPDATE acct SET bal = bal + %s WHERE id = %s", (amount, account))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s"}) as cluster:
        cluster.start_databases(rows=ROWS, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


# --- COMMIT as SQL, and then an exception


def in_a_block(client, function):
    with client.begin() as tx:
        function(tx)


@pytest.mark.parametrize("connect", [psycopg2_connection, psycopg_connection])
@pytest.mark.parametrize("run", [in_a_block, txcoord.run])
@pytest.mark.parametrize("sql, own, raised, outcome", [
    ("COMMIT", LookupError, txcoord.Mixed, Code.MIXED),
    ("COMMIT", ConnectionError, txcoord.Mixed, Code.MIXED),  # Without the COMMIT, run would try again.
    ("COMMIT; RESET ALL", LookupError, txcoord.Hazard, Code.HAZARD),
    ("COMMIT", KeyboardInterrupt, KeyboardInterrupt, Code.MIXED),
    ("ROLLBACK", LookupError, txcoord.Hazard, Code.HAZARD)])
def test_an_exception_does_not_hide_a_commit_as_sql(cluster, client, connect, run, sql, own, raised, outcome):
    def work(tx):
        tries.append(tx)
        tx.enlist("bank_pg", pg)
        change(pg, -5, 0)
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = ?", (0,))
        run_unseen(pg, f"CLOSE ALL; {sql}")
        raise error

    before, error, tries = balances(cluster, 0), own(), []
    with contextlib.closing(connect(cluster)) as pg, pytest.raises(raised) as caught:
        run(client, work)
    assert [tx.outcome for tx in tries] == [outcome]
    assert balances(cluster, 0) == (before[0] - (5 if "COMMIT" in sql else 0), before[1])
    assert not txcoord.is_retryable(caught.value)
    if raised is not own:
        assert caught.value.__cause__ is error
        assert caught.value.gtrid == tries[0].gtrid and "own SQL" in caught.value.text


# --- rare SQL, and rare moments


@pytest.fixture
def pair(cluster):
    with contextlib.closing(psycopg_connection(cluster)) as pg, contextlib.closing(mysqldb_connection(cluster)) as my:
        yield pg, my


def write_and_run(tx, pg, my, *sqls):
    """Writes in MariaDB, and runs the statements in PostgreSQL."""
    tx.enlist("bank_pg", pg)
    tx.enlist("bank_my", my)
    change(my, 1, 0)
    for sql in sqls:
        pg.execute(sql)


def test_a_read_of_txcoords_tables_does_not_hide_a_rollback_as_sql(client, pair):
    with pytest.raises(txcoord.Hazard), client.begin() as tx:
        write_and_run(tx, *pair, "UPDATE acct SET bal = bal - 1 WHERE id = 0")
        run_unseen(pair[0], "ROLLBACK; BEGIN; TABLE txcoord.identity")


def test_vacuum_full_does_not_wait_for_an_idle_branch(cluster, client, pair):
    """All later branches would queue behind it."""
    with client.begin() as tx:
        tx.enlist("bank_pg", pair[0])
        cluster.postgres.psql("-c", "SET lock_timeout = '10s'", "-c", "VACUUM FULL txcoord.identity")


@pytest.mark.parametrize("sql", ["NOTIFY news", "DECLARE kept CURSOR WITH HOLD FOR SELECT 1"])
def test_a_reader_that_cannot_be_prepared_commits_on_a_connection_that_has_written(cluster, client, pair, sql):
    with client.begin() as tx:
        write_and_run(tx, *pair, "UPDATE acct SET bal = bal - 1 WHERE id = 0")
    before = balances(cluster, 0)
    txcoord.run(client, lambda tx: write_and_run(tx, *pair, sql), tries=2)
    assert balances(cluster, 0) == (before[0], before[1] + 1)


def test_a_branch_is_deferrable_by_the_default_of_its_session(cluster, client):
    with psycopg.connect(cluster.postgres.conninfo("app"), options="-c default_transaction_deferrable=on") as pg:
        for _ in range(2):  # only the first enlist checks the session
            with client.begin() as tx:
                tx.enlist("bank_pg", pg)
                assert pg.execute("SHOW transaction_deferrable").fetchone() == ("on",)


@pytest.mark.parametrize("commits", [False, True])
def test_a_reader_ends_like_the_writer_whose_answer_is_lost(cluster, client, commits):
    def lose_the_commit(command, sql):
        if "ONE PHASE" not in str(sql):
            return send(command, sql)
        if commits:
            send(command, sql)
            my._read_query_result()
        my.close()
        raise pymysql.OperationalError(2013, "lost")

    my, heard = pymysql_connection(cluster), []
    with psycopg_connection(cluster, autocommit=True) as pg:
        with client.begin() as tx:  # the library learns that this connection only reads
            write_and_run(tx, pg, my)
        before, send, my._execute_command = balances(cluster, 0), my._execute_command, lose_the_commit
        pg.add_notify_handler(heard.append)
        pg.execute("LISTEN news")
        with contextlib.suppress(txcoord.RolledBack), client.begin() as tx:
            write_and_run(tx, pg, my, "NOTIFY news")
        pg.execute("SELECT 1")
    assert not my.open and tx.outcome == (Code.OK if commits else Code.ROLLED_BACK)
    assert len(heard) == balances(cluster, 0)[1] - before[1] == int(commits)


def test_a_commit_as_sql_is_reported_although_the_agent_has_answered_first(client, pair):
    def await_the_agent():
        poll(lambda: client.outcome(gtrid) == Code.ROLLED_BACK, 30, "the agent finds no marker after the time-out")

    pg = pair[0]
    with before_step("txcoord.mark_enlisted", await_the_agent), pytest.raises(txcoord.Mixed), \
            client.begin(timeout=2) as tx:
        gtrid = tx.gtrid
        tx.enlist("bank_pg", pg)
        change(pg, -5, 0)
        commit_unseen(pg)


# --- signal handlers that raise


class Interrupter:
    """Sends this process a signal when the package begins or ends the n-th call of one of its functions."""

    def __init__(self, number, n):
        self.number, self.left, self.is_over = number, n, False

    def _trace(self, frame, event, _argument):
        if self.is_over:
            return None
        if os.path.dirname(frame.f_code.co_filename) != PACKAGE or frame.f_code.co_name == "__del__":
            return None  # Python drops an exception in __del__
        if frame.f_code.co_filename == uninterrupted.__file__ and \
                threading.get_ident() != threading.main_thread().ident:
            return None  # a worker outlives the call
        self.left -= event in ("call", "return")
        if self.left == 0:
            self.left = -1
            # Python 3.11 may run a traced thread in a circle while a signal waits for the main thread.
            sys.settrace(None)
            signal.pthread_kill(threading.main_thread().ident, self.number)
        return self._trace

    def _start_thread(self, function, arguments):
        def traced():
            if self.left > 0:
                sys.settrace(self._trace)
            function(*arguments)
        return self._start(traced, ())

    @contextlib.contextmanager
    def at_work(self):
        while uninterrupted._idle.get():  # the threads of later calls are to be traced from their start
            uninterrupted._idle.get().pop().put(None)
        self._start = _thread.start_new_thread
        with mock.patch.object(_thread, "start_new_thread", self._start_thread):
            sys.settrace(self._trace)
            try:
                yield
            finally:
                self.is_over = True
                sys.settrace(None)


class Late(Exception):
    """What the handler of a program's time limit raises."""


def late(*_):
    raise Late


@pytest.mark.slow
@pytest.mark.timeout(0)  # The test has its own handler for SIGALRM.
def test_an_interrupt_at_any_step_is_raised_and_tears_nothing(cluster, client):
    signal.signal(signal.SIGALRM, late)
    kinds = (signal.SIGINT, KeyboardInterrupt), (signal.SIGALRM, Late)
    for account, (connects, (number, kind)) in enumerate(zip(PAIRS, kinds), 1):
        with contextlib.ExitStack() as stack:
            pg, my, *others = [stack.enter_context(contextlib.closing(connect(cluster))) for connect in 2 * connects]
            steps = interrupt_each_step(client, account, (pg, my), others, number, kind)
        assert steps > 100, "steps"


def interrupt_each_step(client, account, enlisted, others, number, kind):
    """Returns how many steps there are.  others: connections that see what is committed."""
    moved, n = balances_by(others, account), 0
    while True:
        n += 1
        interrupter, interrupted, tx = Interrupter(number, n), False, client.begin(timeout=20)
        try:
            with interrupter.at_work(), tx:
                for rm, connection, amount in zip(("bank_pg", "bank_my"), enlisted, (-1, 1)):
                    tx.enlist(rm, connection)
                    change(connection, amount, account)
        except kind:
            interrupted = True
        if interrupter.left > 0:
            return n
        where = f"{type(enlisted[0]).__module__}, step {n}"
        assert interrupted, f"raised: {where}"
        tx.close()  # the interrupt may have come before the block had begun
        if tx.outcome == Code.OK:
            moved = moved[0] - 1, moved[1] + 1
        for connection in enlisted:
            change(connection, 1, account)  # in a transaction of its own, as before
            connection.rollback()
        seen = balances_by(others, account)
        assert seen == moved, f"balances: {where}: {seen}, not {moved}"


def test_a_driver_that_does_not_answer_has_not_succeeded(cluster, client):
    def dies(self, sqls):
        if any(verb in sql for sql in sqls):
            raise MemoryError
        return start(self, sqls)

    def transfer():
        with client.begin(timeout=20) as tx:
            tx.enlist("bank_pg", pg)
            tx.enlist("bank_my", my)
            change(pg, -1, 3)
            change(my, 1, 3)

    start = Enlisted.start
    for verb, kind in (("XA START", txcoord.Error), ("XA PREPARE", txcoord.RolledBack),
                       ("PREPARE TRANSACTION", txcoord.RolledBack)):
        with contextlib.closing(psycopg2_connection(cluster)) as pg, \
                contextlib.closing(pymysql_connection(cluster)) as my, \
                mock.patch.object(Enlisted, "start", dies):
            with pytest.raises(kind) as caught:
                transfer()
            error = caught.value
            assert "MemoryError" in str(error) and "lost" not in str(error) and not error.retryable
        assert balances(cluster, 3) == (BALANCE, BALANCE), f"nothing moved: {verb}"


@pytest.mark.timeout(0)  # The test has its own handler for SIGALRM.
def test_an_interrupted_function_is_not_run_again(cluster, client):
    def transfer(tx):
        calls.append(tx)
        tx.enlist("bank_pg", pg)
        change(pg, 0, 4)

    signal.signal(signal.SIGALRM, late)
    with contextlib.closing(psycopg2_connection(cluster)) as pg:
        for number, kind in ((signal.SIGINT, KeyboardInterrupt), (signal.SIGALRM, Late)):
            for n in range(5, 200, 5):
                calls, interrupter = [], Interrupter(number, n)
                with contextlib.suppress(kind), interrupter.at_work():
                    txcoord.run(client, transfer, timeout=20)
                    assert interrupter.left > 0, f"raised at step {n}"
                assert len(calls) <= 1, f"no second time after step {n}"


# --- errors that a program catches


def test_a_caught_error_is_not_worth_another_try(cluster, client):
    """The function would meet it each time."""
    def duplicates(tx):
        calls.append(tx)
        tx.enlist(rm, connection)
        with contextlib.suppress(Exception), contextlib.closing(connection.cursor()) as cursor:
            cursor.execute("INSERT INTO acct VALUES (1, 1)")

    def reports(tx):
        calls.append(tx)
        tx.enlist(rm, connection)
        tx.fail(rm)

    for connects in PAIRS:
        for rm, connect in zip(("bank_pg", "bank_my"), connects):
            for function, sqlstate in ((duplicates, "25P02"), (reports, "")) if rm == "bank_pg" else ((reports, ""),):
                calls = []
                with contextlib.closing(connect(cluster)) as connection:
                    with pytest.raises(txcoord.RolledBack) as caught:
                        txcoord.run(client, function, timeout=20)
                    error = caught.value
                assert len(calls) == 1 and not error.retryable, f"once: {rm}, {function.__name__}: {len(calls)} {error}"
                assert (error.cause, error.sqlstate, error.native) == (Code.ERM, sqlstate, 0), f"why: {repr(error)}"


def test_the_database_s_words_are_told(cluster, client):
    def block(connect):
        with contextlib.closing(connect(cluster)) as connection, client.begin(timeout=20) as tx:
            tx.enlist("bank_pg", connection)
            connection.cursor().execute("INSERT INTO late VALUES (1)")

    cluster.postgres.psql("-c",
                          "CREATE TABLE late (i int UNIQUE DEFERRABLE INITIALLY DEFERRED); INSERT INTO late VALUES (1);"
                          "GRANT INSERT ON late TO app")
    for connect in (psycopg2_connection, psycopg_connection):
        with pytest.raises(txcoord.RolledBack) as caught:
            block(connect)
        error = caught.value
        assert error.text == 'duplicate key value violates unique constraint "late_i_key"', f"text: {repr(error)}"


# --- sessions that end


def is_closed(connection):
    """True if the session has ended, which Transaction.enlist promises for a connection that it cannot restore."""
    if isinstance(connection, MySQLdb.connections.Connection):
        try:
            connection.ping()
        except MySQLdb.Error:
            return True
        return False
    return not connection.open if isinstance(connection, pymysql.Connection) else bool(connection.closed)


def test_a_session_that_ends_behind_a_commit_costs_no_connection_for_good(cluster, client):
    """As when the database is started again.

    A program connects anew if its driver says that the connection is closed.
    """
    def restart_pg(_connection):
        cluster.postgres.process.signal(signal.SIGQUIT)
        cluster.postgres.process.child.wait(60)
        cluster.postgres.start()
        cluster.wait_ready()

    def end_my(connection):
        cluster.mariadb.sql(f"KILL {connection.thread_id()}")

    def release(self, discard):
        if not ended:
            ended.append(connection)
            end_session(connection)
        give_back(self, discard)

    def move(tx):
        nonlocal connection
        if is_closed(connection):
            connection = connect(cluster)
        tx.enlist(rm, connection)
        change(connection, 1, 5)

    give_back, moved = Enlisted.release, balances(cluster, 5)
    for connect, rm, end_session in ((psycopg2_connection, "bank_pg", restart_pg),
                                     (psycopg_connection, "bank_pg", restart_pg),
                                     (pymysql_connection, "bank_my", end_my), (mysqldb_connection, "bank_my", end_my)):
        for autocommit in (False, True):
            connection, ended = connect(cluster, autocommit=autocommit), []
            with mock.patch.object(Enlisted, "release", release):
                txcoord.run(client, move, timeout=20)
                assert ended, "ended"
                txcoord.run(client, move, timeout=20, tries=14)
            connection.close()
    assert balances(cluster, 5) == (moved[0] + 8, moved[1] + 8), "moved"


def test_an_idle_session_that_ended_is_worth_another_try(cluster, client):
    def move(tx):
        nonlocal connection
        if is_closed(connection):
            connection = connect(cluster)
        tx.enlist(rm, connection)
        change(connection, 1, 8)

    moved = balances(cluster, 8)
    for connect, rm in zip(PAIRS[0] + PAIRS[1], ("bank_pg", "bank_my") * 2):
        for autocommit in (False, True):
            connection = connect(cluster, autocommit=autocommit)
            txcoord.run(client, move, timeout=20)
            if rm == "bank_pg":
                cluster.postgres.end_sessions("app")
            else:
                cluster.mariadb.sql(f"KILL {connection.thread_id()}")
            txcoord.run(client, move, timeout=20)
            connection.close()
    assert balances(cluster, 8) == (moved[0] + 8, moved[1] + 8), "moved"


@pytest.mark.parametrize("connect", [psycopg_connection, pymysql_connection])
def test_each_error_of_a_lost_connection_is_retryable(cluster, connect):
    """Only the first error has the server's code.  The second one is the driver's own."""
    connection = connect(cluster)
    cluster.postgres.end_sessions("app")
    cluster.mariadb.end_sessions("USER = 'app'")
    for _ in range(2):
        with pytest.raises(connection.Error) as caught:
            change(connection, 0, 8)
        assert txcoord.is_retryable(caught.value)


def test_a_function_rides_through_a_restart(cluster, client):
    """It connects in vain first; then its session ends in the middle of its work."""
    def work(tx):
        nonlocal connection
        calls.append(tx)
        if len(calls) == 2:
            server.start()
            cluster.wait_ready()
        if connection is None or is_closed(connection):
            connection = connect(cluster)
        tx.enlist(rm, connection)
        change(connection, 1, 6)
        if len(calls) == 2:
            server.process.signal(signal.SIGQUIT)
            server.process.child.wait(60)
            server.start()
            cluster.wait_ready()
            change(connection, 1, 6)

    moved = balances(cluster, 6)
    for connect, rm, server in ((psycopg2_connection, "bank_pg", cluster.postgres),
                                (psycopg_connection, "bank_pg", cluster.postgres),
                                (pymysql_connection, "bank_my", cluster.mariadb),
                                (mysqldb_connection, "bank_my", cluster.mariadb)):
        connection, calls = None, []
        server.kill()
        txcoord.run(client, work, timeout=20, tries=14)
        connection.close()
    assert balances(cluster, 6) == (moved[0] + 2, moved[1] + 2), "moved"


# --- a borrowed connection comes back as it was, or closed

DRIVERS = list(zip(PAIRS[0] + PAIRS[1], ("bank_pg", "bank_my") * 2))


def rows(connection, sql):
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute(sql)
        return list(cursor.fetchall()) if cursor.description else []


def configure(connection, read_only):
    """Changes the defaults through the driver, and replaces a method, as a tracing library does."""
    vars(connection)["rollback"] = connection.rollback
    if isinstance(connection, psycopg.Connection):
        connection.isolation_level, connection.read_only = psycopg.IsolationLevel.REPEATABLE_READ, read_only
        connection.add_notice_handler(lambda _notice: None)
    elif isinstance(connection, psycopg2.extensions.connection):
        connection.set_session("REPEATABLE READ", read_only)
    else:
        rows(connection,
             f"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED, READ {'ONLY' if read_only else 'WRITE'}")


def state(connection, rm):
    """Returns all that the program could notice in the driver and in the session."""
    connection.cursor().close()  # waits for the rollback of a dropped transaction
    seen = {name: value for name, value in vars(connection).items() if callable(value)}
    if rm == "bank_my":
        seen["session"] = rows(connection,
                               "SELECT @@in_transaction, @@autocommit, @@tx_isolation, @@tx_read_only, CONNECTION_ID()")
        seen["autocommit"] = connection.get_autocommit()
    else:
        names = "autocommit", "isolation_level", "readonly", "read_only", "deferrable", "status", "notices", \
            "_notice_handlers"
        seen |= {name: repr(getattr(connection, name, None)) for name in names}
        seen["before a statement"] = connection.info.transaction_status
        seen |= rows(connection, "SELECT name, setting FROM pg_settings WHERE name NOT LIKE '%.%'")
        seen["after a statement"] = connection.info.transaction_status
    connection.rollback()
    return seen


def change_the_other(tx, rm):
    tx.execute("bank_my" if rm == "bank_pg" else "bank_pg", "UPDATE acct SET bal = bal + 1 WHERE id = 9")


@pytest.mark.parametrize("connect, rm", DRIVERS)
@pytest.mark.parametrize("autocommit", [False, True])
@pytest.mark.parametrize("read_only", [False, True])
def test_a_connection_comes_back_as_it_was(cluster, client, connect, rm, autocommit, read_only):
    def commits_after(mistake):
        with contextlib.suppress(connection.Error, txcoord.Error):
            mistake()
        with contextlib.suppress(txcoord.OutcomeError):
            tx.commit()

    endings = {"one phase": lambda: tx.commit(), "two phases": lambda: (change_the_other(tx, rm), tx.commit()),
               "rollback": lambda: tx.rollback(), "close": lambda: tx.close(), "dropped": lambda: None,
               "cancelled": lambda: commits_after(tx.cancel),
               "a refused call": lambda: commits_after(connection.commit),
               "a rollback after the prepare": lambda: commits_after(lambda: tx.check_entry("/absent", 7)),
               "a failed statement": lambda: commits_after(lambda: rows(connection, "SELECT * FROM absent")),
               "COMMIT as SQL": lambda: commits_after(lambda: rows(connection, "COMMIT")),
               "ROLLBACK as SQL": lambda: commits_after(lambda: rows(connection, "ROLLBACK"))}
    with contextlib.closing(connect(cluster, autocommit)) as connection:
        configure(connection, read_only)
        before = state(connection, rm)
        with pytest.raises(txcoord.Error), client.begin() as tx:
            tx.enlist("nobody", connection)
        assert state(connection, rm) == before, "a failed enlist"
        isolation = "serializable"
        if read_only and rm == "bank_my":
            with pytest.raises(txcoord.Error, match="READ ONLY"), client.begin(isolation=isolation) as tx:
                tx.enlist(rm, connection)
            assert state(connection, rm) == before, "a refused level"
            isolation = "read committed"
        for name, end in endings.items():
            tx = client.begin(timeout=60, isolation=isolation)
            tx.enlist(rm, connection)
            rows(connection, "SELECT bal FROM acct WHERE id = 9" if read_only
                 else "UPDATE acct SET bal = bal + 1 WHERE id = 9")
            end()
            tx = None
            assert state(connection, rm) == before, name


def test_psycopg2_gets_no_default_that_its_session_did_not_have(cluster, client):
    """Django sets these two in this order.  The level then holds only in transactions, and not in autocommit mode."""
    with contextlib.closing(psycopg2_connection(cluster)) as pg:
        pg.isolation_level = "SERIALIZABLE"
        pg.autocommit = True
        before = state(pg, "bank_pg")
        with client.begin() as tx:
            tx.enlist("bank_pg", pg)
        assert state(pg, "bank_pg") == before


@pytest.mark.parametrize("connect, rm", DRIVERS)
def test_after_an_unknown_outcome_a_connection_is_as_it_was_or_closed(cluster, client, connect, rm):
    coordinator = cluster.processes["txcoord"]
    with contextlib.closing(connect(cluster)) as connection:
        before = state(connection, rm)
        with contextlib.closing(client.begin(timeout=60)) as tx, contextlib.ExitStack() as stack:
            tx.enlist(rm, connection)
            change(connection, 1, 9)
            change_the_other(tx, rm)
            stack.callback(coordinator.signal, signal.SIGCONT)
            coordinator.signal(signal.SIGSTOP)
            with pytest.raises(txcoord.OutcomeUnknown):
                tx.commit(wait=0.5)
            tx.close()
        assert is_closed(connection) or state(connection, rm) == before
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 60, "the agents end the branches")


@pytest.mark.parametrize("gone", [0, 1])
@pytest.mark.parametrize("step, moved", [("XA PREPARE", 0), ("XA COMMIT", 1)])
def test_a_step_that_cannot_be_sent_leaves_no_reply_unread(cluster, client, gone, step, moved):
    """The steps of both connections are started before the first reply is read."""
    pair, rms = [connect(cluster) for connect in PAIRS[1]], ("bank_pg", "bank_my")
    with contextlib.closing(pair[1 - gone]) as other:
        before, (debit, credit) = state(other, rms[1 - gone]), balances(cluster, 9)
        with contextlib.suppress(txcoord.RolledBack), before_step(step, pair[gone].close), \
                client.begin(timeout=60) as tx:
            for rm, connection in zip(rms, pair):
                tx.enlist(rm, connection)
                change(connection, 1, 9)
        assert tx.outcome == (Code.OK if moved else Code.ROLLED_BACK)
        assert state(other, rms[1 - gone]) == before
    poll(lambda: balances(cluster, 9) == (debit + moved, credit + moved), 60, "the data agrees")


# --- transactions that the program drops


@contextlib.contextmanager
def silent(server, seconds):
    """Stops the server during the block, but at most for this time.

    Gives an event that is set when the time has passed.
    """
    def resume():
        has_passed.set()
        server.signal(signal.SIGCONT)

    has_passed, timer = threading.Event(), threading.Timer(seconds, resume)
    server.signal(signal.SIGSTOP)
    timer.start()
    try:
        yield has_passed
    finally:
        timer.cancel()
        server.signal(signal.SIGCONT)


@pytest.mark.parametrize("connect, rm", DRIVERS)
def test_a_dropped_transaction_neither_blocks_nor_swallows_an_interrupt(cluster, client, connect, rm):
    """Python drops an exception in __del__.

    So the program must wait for the database only where it uses the connection.
    """
    ctrl_c = threading.Timer(0.1, signal.pthread_kill, (threading.get_ident(), signal.SIGINT))
    with contextlib.closing(connect(cluster)) as connection:
        before, cycle = balance(connection, 9), [client.begin(timeout=120)]
        cycle.append(cycle)
        cycle[0].enlist(rm, connection)
        change(connection, 100, 9)
        with silent(cluster.postgres if rm == "bank_pg" else cluster.mariadb, 20) as has_passed:
            del cycle
            gc.collect()
            assert not has_passed.is_set(), "the collection has not waited for the database"
            with pytest.raises(KeyboardInterrupt):
                ctrl_c.start()
                change(connection, 10, 9)
            assert not has_passed.is_set(), "the interrupt has not waited for the database"
        change(connection, 1, 9)
        connection.commit()
        assert balance(connection, 9) == before + 1


@pytest.mark.parametrize("connect, rm", DRIVERS)
def test_the_connection_of_a_dropped_transaction_can_be_enlisted_at_once(cluster, client, connect, rm):
    with contextlib.closing(connect(cluster, autocommit=True)) as connection:
        before, amount, dropped = state(connection, rm), balance(connection, 9), client.begin(timeout=60)
        dropped.enlist(rm, connection)
        change(connection, 100, 9)
        with silent(cluster.postgres if rm == "bank_pg" else cluster.mariadb, 0.2), client.begin(timeout=60) as tx:
            del dropped
            tx.enlist(rm, connection)
            change(connection, 1, 9)
        assert state(connection, rm) == before
        assert balance(connection, 9) == amount + 1


def test_sqlalchemy_s_connection_of_a_dropped_transaction_can_be_used_at_once(cluster, client):
    engine = sqlalchemy.create_engine(f"postgresql+psycopg2://app@/bank?host={cluster.postgres.folder}")
    before = balances(cluster, 9)[0]
    with engine.connect() as connection:
        dropped = client.begin(timeout=60)
        dropped.enlist("bank_pg", connection)
        connection.exec_driver_sql("UPDATE acct SET bal = bal + 100 WHERE id = 9")
        with silent(cluster.postgres, 0.2):
            del dropped
            connection.exec_driver_sql("UPDATE acct SET bal = bal + 1 WHERE id = 9")
            connection.commit()
    engine.dispose()
    assert balances(cluster, 9)[0] == before + 1


# --- pools


def test_a_connection_that_returns_to_its_pool_too_early_is_told_and_costs_no_place(cluster, client):
    def too_early():
        with client.begin(timeout=20) as tx, engine.connect() as connection:
            tx.enlist(rm, connection)
            connection.execute(sqlalchemy.text("UPDATE acct SET bal = bal + 1 WHERE id = 7"))

    before = balances(cluster, 7)
    schemes = ("postgresql+psycopg2", "mysql+pymysql"), ("postgresql+psycopg", "mysql+mysqldb")
    for connects, urls in zip(PAIRS, schemes):
        for rm, connect, url in zip(("bank_pg", "bank_my"), connects, urls):
            engine = sqlalchemy.create_engine(f"{url}://", creator=lambda connect=connect: connect(cluster),
                                              pool_size=1, max_overflow=0, pool_timeout=1)
            for _ in range(3):
                with pytest.raises(txcoord.Error) as caught:
                    too_early()
                error = caught.value
                assert "before the transaction's" in str(error), f"what to do: {error}"
            with engine.connect() as connection, client.begin(timeout=20) as tx:
                tx.enlist(rm, connection)
                connection.execute(sqlalchemy.text("UPDATE acct SET bal = bal + 1 WHERE id = 7"))
            engine.dispose()
    assert balances(cluster, 7) == (before[0] + 2, before[1] + 2), "moved once"


def balances_by(connections, account):
    return tuple(balance(connection, account) for connection in connections)


def balance(connection, account):
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute("SELECT bal FROM acct WHERE id = %s", (account,))
        (seen,) = cursor.fetchone()
    connection.rollback()
    return seen
