# SPDX-License-Identifier: Apache-2.0
"""Every way in which a transaction can end, on real processes, by each interface.

doc/guide/errors-and-retries.md must agree.
"""
import contextlib
import ctypes
import os
import signal
import threading
import time
from pathlib import Path

import psycopg2
import pymysql
import pytest

import txcoord
import txcoord.psycopg2
from cluster import Cluster, Failure, poll
from enlisted import accounts
from paths import TOP
from python_steps import EnlistDriver, RunFunction
from txcoord import native
from txcoord.drivers import adapter_for
from txcoord.enlist import _fill

pytestmark = pytest.mark.damages

WAIT = 2  # seconds until an outcome that is not known is called so
TAKE, GIVE = "UPDATE acct SET bal = bal - 1 WHERE id = 1", "UPDATE acct SET bal = bal + 1 WHERE id = 1"
TX_CODES = {0: "TX_OK", -2: "TX_ROLLBACK", -3: "TX_MIXED", -4: "TX_HAZARD", -5: "TX_PROTOCOL_ERROR", -7: "TX_FAIL"}


class Library:
    """libtxcoord, as the Python package calls it."""

    def __init__(self, cluster):
        self.endpoint = cluster.endpoint
        self.client = self.tx = None

    def begin(self, timeout):
        """Each way has a new session, because the last one may have expired while the coordinator was stopped."""
        self.client = txcoord.Client(self.endpoint)
        self.tx = self.client.begin(timeout=timeout)

    def execute(self, rm, sql, last=False):
        with contextlib.suppress(txcoord.Error):
            self.tx.execute(rm, sql, last=last)

    def enlist(self, connection):
        self.tx.enlist("bank_pg", connection)

    def commit(self, wait):
        """What txc_tx_commit returns, its cause, whether another try is worth it, and what Python raises."""
        try:
            self.tx.commit(wait=wait)
        except txcoord.Error as error:
            cause = "" if error.cause == error.code else f"TXC_{error.cause.name}"
            return f"TXC_{error.code.name}", cause, "yes" if error.retryable else "no", type(error).__name__
        return "TXC_OK", "", "", ""

    def leave(self):
        """What txc_client_outcome tells others afterwards."""
        self.tx.close()
        with self.client, txcoord.Client(self.endpoint) as other:
            return f"TXC_{other.outcome(self.tx.gtrid, timeout=30).name}"


class Xopen:
    """libtxcoord-tx: X/Open's TX."""

    def __init__(self, cluster):
        os.environ["TXCOORD_TX_CONFIG"] = cluster.write("tx.cfg",
                                                        f'coordinator = "{cluster.endpoint}"\noutcome_wait = {WAIT}s\n')
        self.lib = ctypes.CDLL(os.path.abspath("src/libtxcoord-tx/.libs/libtxcoord-tx.so.3"))
        self.lib.txc_xopen_current.restype = ctypes.c_void_p
        self._call("tx_open")

    def _call(self, name, *arguments):
        code = getattr(self.lib, name)(*arguments)
        if code != 0:
            raise Failure(f"{name}: {code}")

    def begin(self, timeout):
        self._call("tx_set_transaction_timeout", ctypes.c_long(timeout))
        self._call("tx_begin")

    def execute(self, rm, sql, last=False):
        statement = native.StatementInfo(rm.encode(), sql.encode(), flags=native.LAST_STATEMENT if last else 0)
        native.tx_exec_list(self.lib.txc_xopen_current(), 1, ctypes.byref(statement), None)

    def enlist(self, connection):
        def run(_arg, sql, reply):
            _fill(reply.contents, adapter.run(sql.decode()))

        adapter = adapter_for(connection)
        adapter.begin()
        self.driver = EnlistDriver(dialect=adapter.dialect, run=RunFunction(run))
        self.driver.enlist(self.lib.txc_xopen_current(), "bank_pg")

    def commit(self, _wait):
        code = self.lib.tx_commit()
        return TX_CODES.get(code, str(code))

    def leave(self):
        """After TX_FAIL the thread is in its transaction still."""
        poll(lambda: self.lib.tx_info(None) == 0 or self.lib.tx_rollback() and False, 30,
             "the thread leaves its transaction")


# --- the ways.  Each works in an open transaction, and returns what commits


def both(api, last=False):
    api.execute("bank_pg", TAKE, last)
    api.execute("bank_my", GIVE, last)


def committed(_cluster, api):
    """everything worked"""
    both(api)


def statement_refused(_cluster, api):
    """a statement failed (a constraint, a mistake), and the program committed all the same"""
    both(api)
    api.execute("bank_pg", "UPDATE acct SET bal = -1 WHERE id = 2")


def lock_refused(cluster, api):
    """a statement failed because of a lock time-out, a deadlock, or a change by another transaction"""
    with contextlib.closing(psycopg2.connect(cluster.postgres.conninfo())) as other:
        other.cursor().execute("SELECT FROM acct WHERE id = 3 FOR UPDATE")
        api.execute("bank_my", GIVE)
        api.execute("bank_pg", "SELECT FROM acct WHERE id = 3 FOR UPDATE NOWAIT")


def late_constraint(_cluster, api):
    """a constraint failed that the database checks only at the commit"""
    api.execute("bank_my", GIVE)
    api.execute("bank_pg", "INSERT INTO late VALUES (1)")


def time_out(_cluster, api):
    """the transaction's time-out passed before the program committed"""
    both(api)
    time.sleep(TIMEOUTS[time_out] + 1)  # that is the way


def restart_agent(cluster):
    cluster.processes["agent_my"].kill()
    cluster.start_agent("my")
    cluster.wait_ready()


def agent_died(cluster, api):
    """an agent or a database died before its branch was prepared"""
    both(api)
    restart_agent(cluster)


def only_agent_died(cluster, api):
    """the same, and the transaction had no other branch"""
    api.execute("bank_my", GIVE)
    restart_agent(cluster)


def only_session_killed(cluster, api):
    """the connection to MariaDB was lost during the commit, and the transaction had no other branch"""
    api.execute("bank_my", GIVE)
    waiting = "SELECT ID FROM information_schema.PROCESSLIST WHERE USER <> 'txagent_recovery' AND STATE LIKE 'Waiting%'"

    def kill():
        session = poll(lambda: cluster.mariadb.sql(waiting), 30, "the commit waits")
        other.cursor().execute(f"KILL {session}")
        other.cursor().execute("UNLOCK TABLES")

    with contextlib.closing(pymysql.connect(unix_socket=cluster.mariadb.socket, user="root")) as other:
        other.cursor().execute("FLUSH TABLES WITH READ LOCK")
        thread = threading.Thread(target=kill)
        thread.start()
        yield
        thread.join()


def session_lost(cluster, api):
    """an enlisted connection was lost before the program committed"""
    connection = psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
    api.enlist(connection)
    connection.cursor().execute(TAKE)
    api.execute("bank_my", GIVE)
    cluster.postgres.psql("-c", f"SELECT pg_terminate_backend({connection.info.backend_pid}, 10000)")


def own_commit(cluster, api):
    """the program ran CLOSE ALL, and then COMMIT, on an enlisted connection"""
    connection = psycopg2.connect(cluster.postgres.conninfo("app"), connection_factory=txcoord.psycopg2.Connection)
    api.enlist(connection)
    psycopg2.extensions.cursor(connection).execute("CLOSE ALL; COMMIT")  # The package does not see this cursor.
    api.execute("bank_my", GIVE)


def coordinator_silent(cluster, api):
    """no coordinator answered in time"""
    both(api)
    cluster.processes["txcoord"].signal(signal.SIGSTOP)
    yield
    cluster.processes["txcoord"].signal(signal.SIGCONT)


def database_away(cluster, api):
    """the commit was decided, but a database that had prepared its branch does not answer"""
    both(api, last=True)
    cluster.mariadb.signal(signal.SIGSTOP)
    os.waitid(os.P_PID, cluster.mariadb.process.pid, os.WSTOPPED)  # on a busy machine, its threads run on for a moment
    yield
    cluster.mariadb.signal(signal.SIGCONT)
    # The agent may have given up its connections meanwhile, and the leader learns that only later.
    poll(lambda: cluster.txctl("in-doubt", "--older", "0")[0] == 0, 60, "the agent has searched its database anew")
    cluster.wait_ready()


def ended_by_hand(cluster, api):
    """somebody ended a prepared branch in its database, against the decision"""
    both(api, last=True)
    (gid,) = cluster.postgres.psql("-c", "SELECT gid FROM pg_prepared_xacts").split()
    cluster.postgres.psql("-c", f"ROLLBACK PREPARED '{gid}'")


def all_ended_by_hand(cluster, api):
    """the same, for every branch"""
    ended_by_hand(cluster, api)
    cluster.mariadb.end_sessions("USER = 'txagent'")  # MariaDB lets nobody else end a branch while its session lives
    (format_id, size, _, xid), = cluster.mariadb.rows("XA RECOVER")
    cluster.mariadb.sql(f"XA ROLLBACK '{xid[:int(size)]}', '{xid[int(size):]}', {format_id}")


def no_slot(cluster, api):
    """a database could not prepare just then: it had no free slot for a prepared transaction, or was read-only"""
    both(api)
    slots = int(cluster.postgres.psql("-c", "SHOW max_prepared_transactions"))
    names = [f"slot{i}" for i in range(slots)]
    cluster.postgres.psql(*(part for name in names for part in
                            ("-c", "BEGIN", "-c", "SELECT pg_current_xact_id()", "-c",
                             f"PREPARE TRANSACTION '{name}'")))
    yield
    cluster.postgres.psql(*(part for name in names for part in ("-c", f"ROLLBACK PREPARED '{name}'")))


def nobody_serves(_cluster, api):
    """a statement named a database that no agent serves"""
    both(api)
    api.execute("nowhere", TAKE)


WAYS = [committed, statement_refused, late_constraint, nobody_serves, lock_refused, no_slot, time_out, agent_died,
        only_agent_died,
        session_lost, own_commit, ended_by_hand, all_ended_by_hand, coordinator_silent, database_away,
        only_session_killed]
TIMEOUTS = {time_out: 1, coordinator_silent: 10, database_away: 10}  # seconds; <tx.h> waits for the rest of it
UNANSWERED = (coordinator_silent, database_away)


def play(cluster, way, api):
    api.begin(TIMEOUTS.get(way, 60))
    steps = way(cluster, api)
    if steps:
        next(steps)
    told = api.commit(WAIT if way in UNANSWERED else 30)
    if steps:
        next(steps, None)
    return told, api.leave()


def row(way, library, xopen):
    (told, cause, again, raised), outcome = library
    names = [f"`{name}`" if name else "" for name in (told, cause, raised, xopen[0], outcome)]
    return f"| {way.__doc__} | {' | '.join(names[:2])} | {again} | {' | '.join(names[2:])} |"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "10s"}) as cluster:
        cluster.start_databases(rows=10, balance=1000)
        accounts(cluster)
        cluster.postgres.psql("-c", "CREATE TABLE late (id int UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                                    "INSERT INTO late VALUES (1); GRANT ALL ON late TO txagent")
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def apis(cluster):
    xopen = Xopen(cluster)
    yield Library(cluster), xopen
    xopen.lib.tx_close()


@pytest.mark.parametrize("way", WAYS)
def test_the_manual_says_what_happens(cluster, apis, way):
    lines = Path(TOP, "doc/guide/errors-and-retries.md").read_text(encoding="utf-8").splitlines()
    seen = row(way, *(play(cluster, way, api) for api in apis))
    assert [seen] == [line for line in lines if line.startswith(f"| {way.__doc__} |")]
