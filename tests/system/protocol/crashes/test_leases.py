# SPDX-License-Identifier: Apache-2.0
"""Locks end with their owner's session: a program that holds a row in PostgreSQL and one in MariaDB dies or stops, and
others can update both within the lease of its session and two seconds, whatever its transaction's time-out is.
"""
import os
import signal
import subprocess
import time

import pytest

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, Failure, poll
from enlisted import EnlistBank, accounts, configuration
from processes import is_stopped

pytestmark = pytest.mark.asan

LEASE, MARGIN = 3, 2  # seconds
BUSY = 3  # seconds more for a busy machine: still less than until the next search, or any time-out
IDLE = 10  # seconds that PostgreSQL waits for an application that has stopped, behind its transaction's time-out
LOCK = "SELECT id FROM acct WHERE id = 1 FOR UPDATE NOWAIT"
ENDED = "because it still held a branch"  # in the log of an agent that has ended a session


class Holder:
    """hold_rows, once it holds its rows."""

    def __init__(self, cluster, how, crash="", seconds=24 * 3600):
        self.cluster = cluster
        program = os.path.join(cluster.build, "tests/system/protocol/crashes/hold_rows")
        real = os.path.join(os.path.dirname(program), ".libs/hold_rows")
        told = [] if how == "tx" else [cluster.endpoint, cluster.postgres.conninfo("app"), cluster.mariadb.socket,
                                       "app",
                                       str(seconds)]
        environment = cluster.environment() | configuration(cluster) | {"BANK_ENLIST_CRASH": crash}
        self.child = subprocess.Popen([real if os.path.exists(real) else program, how, *told], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, text=True, env=environment)
        line = self.child.stdout.readline().split()
        assert line and line[0] == "holds", f"it holds its rows: {line}"
        self.gtrid = line[1]
        if how != "reused":  # whose lease is running out already
            assert free(cluster) != {"pg", "my"}, "nobody else gets them"

    def is_struck(self):
        """True if it was killed or stopped at its crash point."""
        status = self.child.poll()
        return status == -signal.SIGKILL or (status is None and is_stopped(self.child.pid))

    def end(self):
        self.child.kill()
        self.child.communicate()


def free(cluster):
    """The databases in which the row can be had."""
    found = set()
    for kind, ask in (("pg", lambda: cluster.postgres.psql("-c", LOCK)), ("my", lambda: cluster.mariadb.sql(LOCK))):
        try:
            ask()
            found.add(kind)
        except Failure:
            pass
    return found


def await_free(cluster, began):
    poll(lambda: free(cluster) == {"pg", "my"}, 30, "both rows can be had")
    took = time.monotonic() - began
    assert took <= LEASE + MARGIN + BUSY, f"within the lease of {LEASE} s and {MARGIN + BUSY} s: {took:.2f} s"
    return took


def strike(cluster, how, number):
    holder = Holder(cluster, how)
    try:
        holder.child.send_signal(number)
        print(f"    free after {await_free(cluster, time.monotonic()):.2f} s")
    finally:
        holder.end()


@pytest.fixture(scope="module")
def cluster():
    settings = {"lease": f"{LEASE}s", "heartbeat": "1s", "inquiry": "2s", "scan": "10s"}  # the agents' own defaults
    with Cluster(settings=settings) as cluster:
        cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
        accounts(cluster)
        cluster.start_daemons()
        yield cluster


def test_executed_killed(cluster):
    strike(cluster, "executed", signal.SIGKILL)


def test_enlisted_killed(cluster):
    strike(cluster, "enlisted", signal.SIGKILL)


def test_enlisted_stopped(cluster):
    """Its connections stay: their sessions are ended by the agents."""
    strike(cluster, "enlisted", signal.SIGSTOP)


def test_sending_stopped(cluster):
    """Neither server is idle: each waits until it can send the rest of a result."""
    strike(cluster, "sending", signal.SIGSTOP)


def branches(cluster, kind):
    return cluster.ask_agent(kind, "branches")["branches"]


def is_active(cluster, kind):
    return any(branch["state"] == "active" for branch in branches(cluster, kind))


def stop_at_once(cluster):
    """Returns a holder that has stopped right after the beginning of its second transaction on the same connections."""
    holder = Holder(cluster, "reused")
    poll(lambda: is_stopped(holder.child.pid), 30, "it stops")
    return holder


def test_reused_stopped(cluster):
    """The program tells the agents nothing.  They find its branches in the databases."""
    seen = {kind: cluster.tail(f"agent_{kind}", 10000).count(ENDED) for kind in cluster.agents}
    holder = stop_at_once(cluster)
    try:
        print(f"    free after {await_free(cluster, time.monotonic()):.2f} s")
    finally:
        holder.end()
    for kind in cluster.agents:
        poll(lambda kind=kind: cluster.tail(f"agent_{kind}", 10000).count(ENDED) > seen[kind], 30,
             "the agent says what it has ended")


def test_reused_stopped_and_agents_restarted(cluster):
    holder = stop_at_once(cluster)
    try:
        for kind in cluster.agents:
            cluster.restart(f"agent_{kind}")
        cluster.wait_ready()
        print(f"    free after {await_free(cluster, time.monotonic()):.2f} s")
    finally:
        holder.end()


def test_reused_and_prepared(cluster):
    for crash in ("kill after 2 XA PREPARE", "stop after 2 XA PREPARE"):
        holder = Holder(cluster, "reused", crash)
        try:
            poll(holder.is_struck, 30, "it has prepared")
            print(f"    free after {await_free(cluster, time.monotonic()):.2f} s")
            poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "nothing is prepared")
        finally:
            holder.end()


def test_local_transactions_outlive_the_client(cluster):
    """Its connections were enlisted a moment ago.

    The agents have dealt with a later session's end before it goes on.
    """
    holder = Holder(cluster, "local")
    try:
        with subprocess.Popen([cluster.program("txsql"), "-C", cluster.endpoint], stdin=subprocess.PIPE, text=True,
                              stdout=subprocess.DEVNULL, env=cluster.environment()) as later:
            later.stdin.write("\\begin 60s\n@bank_pg SELECT 1;\n@bank_my SELECT 1;\n")
            later.stdin.flush()
            poll(lambda: all(is_active(cluster, kind) for kind in cluster.agents), 30, "the later one has its branches")
            later.kill()
        poll(lambda: not any(is_active(cluster, kind) for kind in cluster.agents), 30, "its lease is over")
        holder.child.communicate("go on\n", timeout=30)
        assert holder.child.returncode == 0, "it keeps both of its sessions"
    finally:
        holder.end()


@pytest.mark.slow
def test_stopped_while_nobody_is_there(cluster):
    """PostgreSQL ends the session by itself; the next agent of MariaDB finds the session by its marker."""
    daemons, seconds = ("txcoord", "agent_pg", "agent_my"), 5
    holder = Holder(cluster, "enlisted", seconds=seconds)
    try:
        holder.child.send_signal(signal.SIGSTOP)
        for name in daemons:
            cluster.processes[name].kill()
        poll(lambda: "pg" in free(cluster), seconds + IDLE + MARGIN + BUSY, "PostgreSQL's row can be had")
        for name in daemons:
            cluster.restart(name)
        cluster.wait_ready()
        print(f"    free after {await_free(cluster, time.monotonic()):.2f} s")
    finally:
        holder.end()


def sessions(cluster):
    """Those of applications, in both databases."""
    return {(kind, *row) for kind, rows in (
        ("pg", cluster.postgres.rows("SELECT pid FROM pg_stat_activity WHERE usename = 'app'")),
        ("my", cluster.mariadb.rows("SELECT id FROM information_schema.processlist WHERE user = 'app'")))
            for row in rows}


def all_sessions(cluster, count):
    """While a session of MariaDB inserts a marker, the server lists it under the name of the procedure's definer."""
    def complete():
        found = sessions(cluster)
        return found if len(found) == count else None
    return poll(complete, 30, f"the application has {count} sessions")


def test_tx_killed(cluster):
    """<tx.h> knows no time-out unless the program sets one."""
    strike(cluster, "tx", signal.SIGKILL)


def test_tx_stopped(cluster):
    strike(cluster, "tx", signal.SIGSTOP)


def die_while_committing(cluster, how, crash):
    """The owner prepares its branch and dies or stops before anybody hears of it."""
    holder = Holder(cluster, how, crash)
    try:
        holder.child.stdin.write("commit\n")
        holder.child.stdin.flush()
        poll(holder.is_struck, 30, "it has prepared")
        print(f"    free after {await_free(cluster, time.monotonic()):.2f} s")
        poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "nothing is prepared")
    finally:
        holder.end()


def test_prepared_and_killed(cluster):
    for step in ("PREPARE TRANSACTION", "XA PREPARE"):
        die_while_committing(cluster, "enlisted", f"kill after 1 {step}")


def test_prepared_and_stopped(cluster):
    for step in ("PREPARE TRANSACTION", "XA PREPARE"):
        die_while_committing(cluster, "enlisted", f"stop after 1 {step}")


@pytest.mark.slow
def test_sessions_outlive_their_leaders(cluster):
    """A new leader sends each agent the commits that the last one had begun.  Their applications have ended most of
    them, and use the same sessions for others."""
    bank = EnlistBank(cluster, 8, mix="both")
    bank.start_load()
    bank.await_progress(20)
    before = all_sessions(cluster, 16)
    for _ in range(5):
        for name in ("txcoord", "agent_pg"):
            cluster.processes[name].kill()
            cluster.restart(name)
        cluster.wait_ready()
        bank.await_progress(50)
    after = all_sessions(cluster, 16)
    bank.stop_load()
    assert before == after, f"each thread keeps both of its sessions: {before ^ after}"
