# SPDX-License-Identifier: Apache-2.0
"""Databases that are silent: a proxy acknowledges what it gets and answers nothing, or the machine of an agent dies
without a word.
"""
import os
import signal
import threading
import time

import pytest

import fates
import txcoord
from cluster import Cluster, Failure, balances, poll
from silence import Proxy, Trap
from txcoord import Code

BALANCE = 1000
LOOK = 10  # seconds after which an agent looks whether a step is still worked on
TAKEOVER = 6  # seconds: the plugins' setting takeover in this test
MOMENT = 2  # seconds for which a living agent is stopped
TAKEN = "this agent has taken the lock in the database"  # in the log of a former standby


def pg_gid(tx):
    return f"'{tx.gtrid}:"


def my_xid(tx):
    return f"X'{tx.gtrid.encode().hex()}'"


# Each step at which a connection goes silent: the database's proxy, what the agent says there, and whether its session
# is told by the statement that it ran.
STEPS = {
    "pg statement": ("pg", lambda tx: ("UPDATE acct", tx.gtrid), False),
    "pg prepare": ("pg", lambda tx: ("PREPARE TRANSACTION", pg_gid(tx)), False),
    "pg commit": ("pg", lambda tx: ("COMMIT PREPARED", pg_gid(tx)), False),
    "pg rollback": ("pg", lambda tx: ("ROLLBACK",), True),
    "my statement": ("my", lambda tx: ("UPDATE acct", tx.gtrid), False),
    "my prepare": ("my", lambda tx: ("XA PREPARE", my_xid(tx)), False),
    "my commit": ("my", lambda tx: ("XA COMMIT", my_xid(tx)), False),
    "my rollback": ("my", lambda tx: ("XA ROLLBACK", my_xid(tx)), False),
}


class Transfer(threading.Thread):
    """Moves 5 from PostgreSQL to MariaDB, of one account, while a step of it is never answered."""

    def __init__(self, cluster, client, account, step, answer):
        super().__init__(daemon=True)
        self.cluster, self.client, self.account, self.step, self.answer = cluster, client, account, step, answer
        self.name = f"{step}, {'answer' if answer else 'request'} lost"
        self.told = None
        self.seconds = None
        self.problem = None

    def end(self, tx):
        try:
            if "rollback" in self.step:
                tx.rollback()
                return Code.ROLLED_BACK
            tx.commit()
            return Code.OK
        except txcoord.OutcomeError as error:
            return error.code

    def move(self):
        server, words, tagged = STEPS[self.step]
        tx = self.client.begin(timeout=25)
        note = f" /* {tx.gtrid} */"
        trap = self.cluster.proxies[server].set(Trap(*words(tx), answer=self.answer, behind=tx.gtrid if tagged
                                                     else None))
        try:
            tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 5 WHERE id = {self.account}{note}")
            tx.execute("bank_my", f"UPDATE acct SET bal = bal + 5 WHERE id = {self.account}{note}")
            told = self.end(tx)
        except txcoord.Error:  # of a statement
            told = self.end(tx) if "rollback" in self.step else Code.ROLLED_BACK
        tx.close()
        assert trap.sprung.is_set(), f"{self.name}: it went silent"
        return told

    def is_free(self):
        """Nothing holds the rows any more."""
        try:
            self.cluster.postgres.psql("-c", f"SELECT bal FROM acct WHERE id = {self.account} FOR UPDATE NOWAIT")
            self.cluster.mariadb.sql(f"SELECT bal FROM acct WHERE id = {self.account} FOR UPDATE NOWAIT")
            return True
        except Failure:
            return False

    def run(self):
        began = time.monotonic()
        try:
            self.told = self.move()
            poll(self.is_free, 60, f"{self.name}: the rows are free")
            self.seconds = time.monotonic() - began
            moved = {Code.OK: 5, Code.ROLLED_BACK: 0}.get(self.told)
            assert moved is not None, f"{self.name}: told: {self.told}"
            seen = balances(self.cluster, self.account)
            assert seen == (BALANCE - moved, BALANCE + moved), f"{self.name}: told {self.told!r}"
        except (AssertionError, Failure, txcoord.Error) as error:
            self.problem = error


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "60s", "connections": 40}) as cluster:
        prepare(cluster)
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def test_no_step_waits_for_an_answer_that_was_lost(cluster, client):
    transfers = [Transfer(cluster, client, account, step, answer) for account, (step, answer) in
                 enumerate(((step, answer) for step in STEPS for answer in (False, True)), 1)]
    for one in transfers:
        one.start()
    for one in transfers:
        one.join(120)
        print(f"    {one.name:34} {one.seconds or 0:5.1f} s  {one.problem or one.told!r}", flush=True)
    problems = [str(one.problem or "it hangs") for one in transfers if one.problem or one.is_alive()]
    assert not problems, f"all: {'; '.join(problems)}"


@pytest.mark.slow
def test_a_silent_scan_and_a_silent_fence_are_repeated(cluster, client):
    traps = [cluster.proxies["pg"].set(Trap("pg_prepared_xacts", answer=True)),
             cluster.proxies["my"].set(Trap("XA RECOVER", answer=True)),
             cluster.proxies["pg"].set(Trap("pg_terminate_backend", answer=False)),
             cluster.proxies["my"].set(Trap("KILL CONNECTION", answer=False))]
    transfers = [Transfer(cluster, client, account, step, True)
                 for account, step in ((21, "pg commit"), (22, "my commit"))]
    for one in transfers:
        one.start()
    for one in transfers:
        one.join(120)
        assert not one.is_alive() and not one.problem, f"{one.name}: {one.problem}"
    poll(lambda: all(trap.sprung.is_set() for trap in traps), 30, "all went silent")
    poll(lambda: is_served(client, 23), 30, "both are served")


def is_served(client, account, timeout=5):
    """A transfer commits."""
    try:
        with client.begin(timeout=timeout) as tx:
            tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 5 WHERE id = {account}")
            tx.execute("bank_my", f"UPDATE acct SET bal = bal + 5 WHERE id = {account}")
        return True
    except txcoord.Error:
        return False


def set_standby(server, name):
    """Commits wait for a standby of that name; '': for none."""
    server.psql("-c", f"ALTER SYSTEM SET synchronous_standby_names = '{name}'")
    server.psql("-c", "SELECT pg_reload_conf()")
    if not name:
        return
    probes = []

    def is_in_force():
        """The checkpointer tells it to the others: some commits may pass before."""
        if not probes or not probes[-1].is_alive():
            probes.append(threading.Thread(target=server.psql,
                                           args=("-c", "SELECT pg_logical_emit_message(true, 'probe', '')")))
            probes[-1].start()
        return waits_for_standby(server)

    poll(is_in_force, 30, "commits wait for the standby")
    server.psql("-c", "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
    probes[-1].join()


def waits_for_standby(server):
    return server.psql("-c", "SELECT pid || ' ' || query FROM pg_stat_activity WHERE wait_event = 'SyncRep'")


@pytest.mark.slow
def test_a_wait_for_the_synchronous_standby_is_not_cut_off(cluster, client):
    server, before = cluster.postgres, balances(cluster, 25)
    for prepared, step in ((False, "PREPARE TRANSACTION"), (True, "COMMIT PREPARED")):
        tx = client.begin(timeout=60)
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 5 WHERE id = 25", last=prepared)
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 5 WHERE id = 25", last=prepared)
        set_standby(server, "nobody")
        commit = threading.Thread(target=tx.commit, daemon=True)
        commit.start()
        session = poll(lambda: waits_for_standby(server), 30, f"{step} waits for the standby")
        time.sleep(LOOK + 3)
        assert step in session and waits_for_standby(server) == session, \
            f"{step} waits still: {waits_for_standby(server)}"
        set_standby(server, "")
        commit.join(30)
        assert not commit.is_alive(), f"{step} was done"
        tx.close()
    poll(lambda: balances(cluster, 25) == (before[0] - 10, before[1] + 10), 30, "both committed")


@pytest.mark.slow
def test_what_was_ended_in_that_wait_is_at_the_standby_before_it_counts(cluster, client):
    """A new agent ends the sessions of the old one; a step that waited there is done at this server only."""
    server = cluster.postgres
    for account, prepared, step in ((26, True, "COMMIT PREPARED"), (27, False, "PREPARE TRANSACTION")):
        tx = client.begin(timeout=60)
        tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 5 WHERE id = {account}", last=prepared)
        tx.execute("bank_my", f"UPDATE acct SET bal = bal + 5 WHERE id = {account}", last=prepared)
        set_standby(server, "nobody")
        commit = threading.Thread(target=tx.commit, daemon=True)
        commit.start()
        poll(lambda step=step: step in waits_for_standby(server), 30, f"{step} waits for the standby")
        cluster.processes["agent_pg"].kill()
        cluster.start_agent("pg")
        poll(lambda: "pg_logical_emit_message" in waits_for_standby(server), 30, "the new agent waits for the standby")
        assert commit.is_alive(), "nobody is told yet"
        set_standby(server, "")
        commit.join(30)
        whole = balances(cluster, account) == (BALANCE - 5, BALANCE + 5)
        assert not commit.is_alive() and whole, f"committed: {balances(cluster, account)}"
        tx.close()


@pytest.mark.slow
def test_an_agent_that_lives_is_not_replaced(cluster, client):
    """Not either one that was stopped for a moment, again and again."""
    for kind in ("pg_second", "my_second"):
        cluster.sections[kind] = cluster.sections[kind.replace("second", "new")]
        cluster.start_agent(kind)
    for _ in range(TAKEOVER // MOMENT + 1):  # together, the stops are longer than a takeover needs
        for name in ("agent_pg", "agent_my"):
            cluster.processes[name].signal(signal.SIGSTOP)
        time.sleep(MOMENT)
        for name in ("agent_pg", "agent_my"):
            cluster.processes[name].signal(signal.SIGCONT)
        time.sleep(MOMENT)
        assert is_served(client, 24, timeout=60), "served"
    for name in ("agent_pg_second", "agent_my_second"):
        assert "another agent" in log(cluster, name) and TAKEN not in log(cluster, name), \
            f"it waits: {log(cluster, name)}"
        cluster.processes[name].stop()


@pytest.mark.slow
def test_an_agent_that_has_lost_its_database_is_replaced(cluster):
    replaced(cluster, "pg", range(61, 65), stops=False)


# --- an agent whose machine dies


class Load(threading.Thread):
    """Transfers of accounts that nobody else uses, one after the other, until it is stopped."""

    def __init__(self, cluster, account):
        super().__init__(daemon=True)
        self.cluster, self.account = cluster, account
        self.stopped = False
        self.told = {}  # gtrid: outcome
        self.start()

    def run(self):
        with txcoord.Client(self.cluster.endpoint) as client:
            while not self.stopped:
                tx = client.begin(timeout=5)
                try:
                    tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 1 WHERE id = {self.account}")
                    tx.execute("bank_my", f"UPDATE acct SET bal = bal + 1 WHERE id = {self.account}")
                    tx.commit()
                    self.told[tx.gtrid] = Code.OK
                except txcoord.OutcomeError as error:
                    self.told[tx.gtrid] = client.outcome(tx.gtrid, timeout=60) if error.code == Code.UNKNOWN \
                        else error.code
                except txcoord.Error:
                    self.told[tx.gtrid] = Code.ROLLED_BACK  # it never asked for the commit
                tx.close()

    def end(self):
        self.stopped = True
        self.join(60)
        assert not self.is_alive(), "the load ends"
        strange = {gtrid: told for gtrid, told in self.told.items() if told not in (Code.OK, Code.ROLLED_BACK)}
        assert not strange, f"outcomes: {strange}"
        moved = sum(told != Code.ROLLED_BACK for told in self.told.values())
        assert (balances(self.cluster, self.account) ==
                (BALANCE - moved, BALANCE + moved)), f"account {self.account}: {moved} transfers were told committed"


def log(cluster, name):
    """What the daemon has written; nothing if it was never started."""
    if not os.path.exists(cluster.path(f"{name}.log")):
        return ""
    with open(cluster.path(f"{name}.log"), encoding="utf-8", errors="replace") as file:
        return file.read()


def prepared_in(cluster, kind):
    return fates.prepared(cluster)[kind == "my"]


def replaced(cluster, kind, accounts, stops=True):
    """The agent's machine stops in the middle of its work, with all that is under way to its database, and wakes up
    when another agent has taken its place.  Without `stops`: it only loses the way to its database."""
    old, new, server = f"agent_{kind}", f"agent_{kind}_new", cluster.postgres if kind == "pg" else cluster.mariadb
    seen = {name: len(log(cluster, name)) for name in (old, new)}  # by an earlier case
    loads = [Load(cluster, account) for account in accounts]
    poll(lambda: all(len(load.told) > 20 for load in loads), 60, "it works")
    cluster.proxies[kind].flows.clear()
    time.sleep(0.05)
    if stops:
        cluster.processes[old].signal(signal.SIGSTOP)
    began = time.monotonic()
    cluster.start_agent(f"{kind}_new")
    poll(lambda: is_served_anew(cluster, 90), 60, "the new agent serves")
    print(f"    {kind}: served again {time.monotonic() - began:.1f} s later", flush=True)
    assert TAKEN in log(cluster, new)[seen[new]:], f"it says so: {log(cluster, new)}"
    in_doubt = prepared_in(cluster, kind)  # The load goes on, so there may be no moment without any prepared branch.
    poll(lambda: not in_doubt & prepared_in(cluster, kind), 30, "what was in doubt has ended")
    cluster.proxies[kind].flows.set()
    cluster.processes[old].signal(signal.SIGCONT)
    poll(lambda: "another agent" in log(cluster, old)[seen[old]:], 30, "the old one notices")
    for _ in range(50):
        assert is_served_anew(cluster, 91, timeout=60), "it is served still"
    for load in loads:
        load.end()
    poll(lambda: server.prepared() == 0, 30, "nothing is left")
    since = log(cluster, new)[seen[new]:].split(TAKEN, 1)[1]
    assert "another agent" not in since, f"the new one keeps it: {since}"
    for name in (old, new):
        cluster.processes[name].kill()
    cluster.start_agent(kind)
    poll(lambda: is_served_anew(cluster, 92), 30, "the old one serves again")


@pytest.mark.slow
def test_a_dead_agent_of_postgresql_is_replaced(cluster):
    replaced(cluster, "pg", range(31, 39))


@pytest.mark.slow
def test_a_dead_agent_of_mariadb_is_replaced(cluster):
    replaced(cluster, "my", range(41, 49))


def is_served_anew(cluster, account, timeout=5):
    """By a client that learns now which agents there are."""
    with txcoord.Client(cluster.endpoint) as client:
        return is_served(client, account, timeout)


def prepare(cluster):
    cluster.start_databases(rows=100, balance=BALANCE)
    os.mkdir(cluster.path("proxy"))
    os.chmod(cluster.path("proxy"), 0o755)
    sockets = {"pg": (os.path.join(cluster.path("proxy"), ".s.PGSQL.5432"),
                      os.path.join(cluster.postgres.folder, ".s.PGSQL.5432")),
               "my": (os.path.join(cluster.path("proxy"), "my"), cluster.mariadb.socket)}
    cluster.proxies = {kind: Proxy(*both) for kind, both in sockets.items()}
    for kind, plain, proxied in (("pg", f"host={cluster.postgres.folder} ", f"host={cluster.path('proxy')} "),
                                 ("my", cluster.mariadb.socket, sockets["my"][0])):
        direct = cluster.agent_config(kind).split("\nrm\n")[1] + f"        takeover = {TAKEOVER}s\n"
        cluster.sections[f"{kind}_new"] = direct  # of the agent that replaces the other
        cluster.sections[kind] = direct.replace(plain, proxied)
    cluster.start_daemons()
