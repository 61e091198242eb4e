# SPDX-License-Identifier: Apache-2.0
"""Batches from Python and over HTTP, while the coordinator, an agent, a database or txgate is killed with SIGKILL.

Each call inserts its own number into the table `booking` of both databases.  This table has no unique key, so a call
that runs twice is booked twice.  Afterwards every answer is compared with the tables.  A trigger also writes each
attempt into PostgreSQL's log, with the database's own transaction id.  So the test sees which calls have shared a
transaction, and which have run again.

--rounds says how many kills the last case makes at random moments, under constant load (default: 12).  Some
outages last until outcomes are unknown.
"""
import collections
import concurrent.futures
import contextlib
import dataclasses
import http.client
import itertools
import random
import re
import signal
import threading
import time

import psycopg2
import pymysql
import pytest

import txcoord
from cluster import Cluster, poll
from processes import is_stopped
from shop import Gateway, read, send
from txcoord import Code

MEMBERS, BALANCE = 24, 1000000
ACCOUNTS = 2 * MEMBERS  # from 0
NO_ACCOUNT = -1
PATIENT, HASTY = 60, 2  # time-outs in seconds; an outcome is unknown ten seconds after the time-out
# On a stalled machine, a batch can reach its time-out first.  Each try is verified, and doubles a hasty time-out.
TRIES = 5
TABLES = """
    CREATE TABLE booking (number int, xid bigint DEFAULT txid_current());
    CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN PERFORM pg_advisory_xact_lock_shared(0, NEW.number);
               RAISE LOG ''attempt % in %;'', NEW.number, NEW.xid; RETURN NEW; END';
    CREATE TRIGGER note BEFORE INSERT ON booking FOR EACH ROW EXECUTE FUNCTION note();
    GRANT ALL ON booking TO txagent"""
numbers = itertools.count(1)


@dataclasses.dataclass
class Call:
    """A transfer of 1, and what its caller was told: committed, rolled_back, unknown, or lost (no answer over HTTP)."""

    face: str  # "python" or "http"
    account: int
    timeout: int
    is_keyed: bool = False  # it begins with a unique key, so its caller may repeat it
    ordered: bool = True
    number: int = dataclasses.field(default_factory=lambda: next(numbers))
    told: str = ""
    gtrid: str = ""

    def statements(self):
        return [("bank_my", "INSERT INTO orders VALUES (?)", [self.number], 1)] * self.is_keyed + [
            ("bank_my", "INSERT INTO booking (number) VALUES (?)", [self.number], 1),
            ("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = ?", [self.account], 1),
            ("bank_pg", "INSERT INTO booking (number) VALUES ($1) RETURNING number", [self.number], 1),
            ("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = $1", [self.account], 1)]


class Bank(Cluster):
    """The cluster, its two kinds of callers, and the comparison of answers with the databases."""

    def __init__(self):
        super().__init__(settings={"lease": "60s", "lock_timeout": "60s"})
        self.gate = self.client = None
        self.calls = []

    def start(self):
        self.start_databases(rows=ACCOUNTS, balance=BALANCE)
        self.postgres.psql("-c", TABLES)
        self.mariadb.sql("CREATE TABLE booking (number int, connection bigint DEFAULT CONNECTION_ID());"
                         "CREATE TABLE orders (number int PRIMARY KEY)")
        self.start_daemons()
        self.gate = Gateway(self).start()

    # --- callers

    def make(self, call):
        self.calls.append(call)
        call.told, call.gtrid = (self._in_python if call.face == "python" else self._over_http)(call)
        return call

    @staticmethod
    def _check_blame(call, code, statement):
        if code == "EROWS":
            assert call.account == NO_ACCOUNT and "UPDATE" in call.statements()[statement][1], \
                f"{call} is blamed at {statement}"

    def _in_python(self, call):
        try:
            results = self.client.oneshot(call.statements(), batch=True, parallel=not call.ordered,
                                          timeout=call.timeout)
        except txcoord.OutcomeUnknown as error:
            assert error.gtrid and not txcoord.is_retryable(error), f"an id, and no invitation to try again: {error}"
            return "unknown", error.gtrid
        except txcoord.Error as error:
            assert error.code <= Code.ROLLED_BACK, f"neither mixed nor hazard: {error}"
            self._check_blame(call, error.cause.name, error.statement)
            return "rolled_back", error.gtrid
        assert results[-2].scalar() == call.number, "the caller's own result"
        return "committed", results.gtrid

    def post(self, call):
        """The answer of txgate; None if it was lost."""
        statements = [dict(zip(("rm", "sql", "params", "rows"), one)) for one in call.statements()]
        body = {"statements": statements, "batch": True, "parallel": not call.ordered, "timeout": call.timeout}
        with contextlib.suppress(OSError, http.client.HTTPException):
            return send(self.gate.port, "POST", "/v1/oneshot", body,
                        {"Authorization": f"Bearer {self.gate.key}", "Content-Type": "application/json"}).body
        return None

    def _over_http(self, call):
        answer = self.post(call)
        if answer is None:
            return "lost", ""
        if answer.get("retry") == "request":  # This promises that nothing has happened.
            return "rolled_back", ""
        assert answer["state"] in ("committed", "rolled_back", "unknown"), answer
        if answer["state"] == "committed":
            assert answer["results"][-2]["rows"] == [[str(call.number)]], "the caller's own result"
        elif answer["state"] == "unknown":
            assert answer["id"] and answer["retry"] == "no", f"an id, and no invitation to try again: {answer}"
        else:
            self._check_blame(call, answer["code"].removeprefix("TXC_"), answer.get("statement"))
        return answer["state"], answer.get("id", "")

    def repeat(self, call):
        """Does what doc/guide/c.md advises after a lost answer.  True if the earlier request had committed."""
        def conclusive():
            answer = self.post(call) or {}
            is_duplicate = (answer.get("statement"), answer.get("number")) == (0, 1062)
            return (is_duplicate or answer.get("state") == "committed") and answer

        answer = poll(conclusive, 120, f"{call} is booked")
        was_booked = answer["state"] != "committed"
        call.told, call.gtrid = "committed", "" if was_booked else answer["id"]
        return was_booked

    @contextlib.contextmanager
    def batches(self, faces, timeout, is_keyed=False):
        """Starts many calls, and gives the futures of those that have formed batches.  The others wait until the block
        ends.

        How the calls group depends on time, and a lone one must not reach a crash point first.  So the trigger stops
        each call in PostgreSQL.  An ordered transaction has then run in MariaDB, whose uncommitted rows show the
        groups.
        """
        calls = [Call(face, account, timeout, is_keyed) for account, face in enumerate(faces * MEMBERS)]
        barrier = threading.Barrier(len(calls))

        def together(call):
            barrier.wait(60)
            return self.make(call)

        def all_have_arrived():
            dirty.execute("SELECT number, connection FROM booking WHERE number >= %s", [calls[0].number])
            connections = dict(dirty.fetchall())
            return all(number in connections or one.done() for number, one in futures.items()) and [connections]

        with concurrent.futures.ThreadPoolExecutor(len(calls)) as threads, \
                contextlib.closing(psycopg2.connect(self.postgres.conninfo())) as holder:
            holder.autocommit = True
            holder.cursor().execute("SELECT pg_advisory_lock(0, n) FROM unnest(%s) AS n",
                                    [[call.number for call in calls]])
            with pymysql.connect(unix_socket=self.mariadb.socket, user="root", database="bank",
                                 autocommit=True) as mariadb:
                dirty = mariadb.cursor()
                dirty.execute("SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED")
                futures = {call.number: threads.submit(together, call) for call in calls}
                connections, = poll(all_have_arrived, 120, "each call has run in MariaDB")
            sizes = collections.Counter(connections.values())
            members = [number for number, connection in connections.items() if sizes[connection] > 1]
            holder.cursor().execute("SELECT pg_advisory_unlock(0, n) FROM unnest(%s::int[]) AS n", [members])
            yield [futures[number] for number in members]
        results(futures.values())

    # --- faults

    def arm(self, name, *options):
        self.restart(name, *options)
        self.wait_ready()

    def reaches(self, name, members):
        """Waits until the daemon has died or stopped at its crash point.  False: all calls have ended without that."""
        process = self.processes[name]

        def is_there():
            return not process.running() or is_stopped(process.pid)

        poll(lambda: is_there() or all(one.done() for one in members), 120, f"{name} reaches its crash point")
        return is_there()

    def kill_and_restart(self, name, pause=0):
        victim = {"postgres": self.postgres, "mariadb": self.mariadb}.get(name) or self.processes[name]
        victim.kill()
        time.sleep(pause)  # the length of the outage
        if name == "txgate":
            self.gate.start()
        else:
            self.restart(name)

    # --- the truth

    def attempts(self):
        """For each call's number, the transactions of PostgreSQL that have inserted it, in their order."""
        attempts = collections.defaultdict(list)
        for number, xid in re.findall(r"LOG:  attempt (\d+) in (\d+);", read(self.path("postgres.log"))):
            attempts[int(number)].append(int(xid))
        return attempts

    def run_again(self, calls):
        """The calls that were first in a batch, and then in a transaction of their own."""
        attempts = self.attempts()
        sizes = collections.Counter(xid for xids in attempts.values() for xid in xids)
        return [call for call in calls if (xids := attempts[call.number]) and sizes[xids[0]] > 1 and
                sizes[xids[-1]] == 1]

    def verify(self):
        """Compares all answers so far with the databases.  Returns the numbers that are booked."""
        self.wait_ready()
        poll(lambda: self.postgres.prepared() + self.mariadb.prepared() == 0, 120, "no branch is prepared")
        rows = [(int(number), xid) for number, xid in self.postgres.rows("SELECT number, xid FROM booking")]
        xids = dict(rows)
        assert len(xids) == len(rows), \
            f"booked twice: {collections.Counter(number for number, _ in rows).most_common(3)}"
        assert sorted(xids) == [int(number)
                                for number, in self.mariadb.rows("SELECT number FROM booking ORDER BY 1")], \
            "both databases have the same bookings"
        total = "SELECT sum(bal) FROM acct"
        assert int(self.mariadb.sql(total)) - ACCOUNTS * BALANCE == len(rows) == ACCOUNTS * BALANCE - int(
            self.postgres.psql("-c", total))
        assert xids.keys() <= {call.number for call in self.calls if call.account != NO_ACCOUNT}, \
            "a failed member is not booked"
        for call in self.calls:
            assert call.told != ("rolled_back" if call.number in xids else "committed"), f"told something false: {call}"
        with txcoord.Client(self.endpoint) as stranger:
            for gtrid, members in by_gtrid(self.calls).items():
                fates = {xids.get(call.number) for call in members}
                assert len(fates) == 1, f"the members of {gtrid} were in one transaction: {members}"
                if any(call.told == "unknown" for call in members):
                    outcome = stranger.outcome(gtrid, timeout=60)
                    assert outcome in ((Code.ROLLED_BACK, Code.UNKNOWN) if fates == {None} else (Code.OK,)), \
                        f"{outcome!r}: {members}"
        return xids.keys()


def by_gtrid(calls):
    groups = collections.defaultdict(list)
    for call in calls:
        if call.gtrid:
            groups[call.gtrid].append(call)
    return groups


def shared(calls, told):
    """The calls that have got this answer with the id of a batch."""
    return [call for members in by_gtrid(calls).values() if len(members) > 1 for call in members if call.told == told]


def results(futures):
    return [future.result() for future in futures]


@pytest.fixture(scope="module")
def bank():
    with Bank() as bank:
        bank.start()
        with txcoord.Client(bank.endpoint) as bank.client:
            yield bank


def test_after_an_unknown_outcome_all_members_get_the_shared_id_and_none_runs_again(bank):
    for failed in range(TRIES):
        bank.arm("txcoord", "--crash-at", "append.after.COMMIT")
        with bank.batches(("python", "http"), HASTY << failed) as members:
            calls = results(members)
        bank.restart("txcoord")
        booked, attempts, unknown = bank.verify(), bank.attempts(), shared(calls, "unknown")
        assert all(len(attempts[call.number]) <= 1 for call in unknown), "no member has run again"
        if {call.face for call in unknown} == {"python", "http"} and any(call.number in booked for call in unknown):
            return
    pytest.fail(f"no batch has committed with an unknown outcome: {calls}")


@pytest.mark.parametrize("face", ["python", "http"])
def test_the_members_run_again_if_the_agent_dies_before_it_answers(bank, face):
    for _ in range(TRIES):
        bank.arm("agent_pg", "--crash-at", "work.after.EXEC")
        with bank.batches([face], PATIENT) as members:
            bank.reaches("agent_pg", members)
            bank.restart("agent_pg")
            calls = results(members)
        bank.verify()
        if any(call.told == "committed" for call in bank.run_again(calls)):
            return
    pytest.fail(f"no member has committed alone after its batch: {calls}")


def test_the_members_run_again_if_the_database_dies_during_their_statements(bank):
    waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND wait_event <> 'advisory'"
    for _ in range(TRIES):
        with contextlib.closing(psycopg2.connect(bank.postgres.conninfo())) as holder:
            holder.cursor().execute("SELECT 1 FROM acct ORDER BY id FOR UPDATE")
            with bank.batches(["python"], PATIENT) as members:
                poll(lambda: bank.postgres.psql("-c", waiting) != "0", 60, "a batch waits in PostgreSQL")
                bank.processes["agent_pg"].signal(signal.SIGSTOP)  # so that the second runs find the database again
                bank.kill_and_restart("postgres")
                bank.processes["agent_pg"].signal(signal.SIGCONT)
                calls = results(members)
        bank.verify()
        attempts = bank.attempts()
        if any(call.told == "committed" and len(attempts[call.number]) > 1 for call in calls):
            return
    pytest.fail(f"no member has committed after its batch: {calls}")


@pytest.mark.parametrize("agent, victim", [("agent_pg", "agent_pg"), ("agent_pg", "postgres"), ("agent_my", "mariadb")])
def test_a_decided_batch_commits_once(bank, agent, victim):
    prepared_or_committed = "SELECT transaction::text::bigint FROM pg_prepared_xacts UNION SELECT xid FROM booking"
    for _ in range(TRIES):
        bank.arm(agent, "--stop-at", "work.before.COMMIT")
        with bank.batches(["python"], PATIENT) as members:
            assert bank.reaches(agent, members), "a commit was decided"
            at_the_kill = {int(xid) for xid, in bank.postgres.rows(prepared_or_committed)}
            bank.kill_and_restart(victim)
            bank.processes[agent].signal(signal.SIGCONT)
            calls = results(members)
        bank.verify()
        attempts = bank.attempts()
        if any(attempts[call.number][0] in at_the_kill for call in shared(calls, "committed")):
            return
    pytest.fail(f"no batch was decided at the kill: {calls}")


def test_requests_with_a_unique_key_are_repeated_safely_after_txgate_has_died(bank):
    for failed in range(TRIES):
        bank.arm("txcoord", "--stop-at", "append.after.COMMIT")
        with bank.batches(["http"], HASTY << failed, is_keyed=True) as members:
            bank.reaches("txcoord", members)
            bank.kill_and_restart("txgate")
            calls = results(members)
        bank.kill_and_restart("txcoord")
        bank.wait_ready()
        booked_before = [call for call in calls if call.told == "lost" and bank.repeat(call)]
        bank.verify()
        if len(booked_before) > 1:
            return
    pytest.fail(f"no batch has committed without an answer: {calls}")


@pytest.mark.hunt(minutes=2, rounds=60)
@pytest.mark.slow
@pytest.mark.timeout(0)  # Each wait has a limit of its own.
def test_random_kills(bank, rounds, seed):
    chance, ends, first = random.Random(seed), threading.Event(), len(bank.calls)
    victims = collections.Counter()

    def work(index):
        """Some callers share a hot row, some have a unique key, and one call in a hundred fails by its own fault."""
        own, face, is_hot = random.Random(seed + index), ("python", "http")[index % 2], index < MEMBERS // 2
        while not ends.is_set():
            account = NO_ACCOUNT if own.random() < 0.01 else 1 if is_hot else index
            is_keyed = face == "http" and account != NO_ACCOUNT and own.random() < 0.5
            call = bank.make(Call(face, account, HASTY, is_keyed, ordered=is_hot or is_keyed))
            if is_keyed and call.told in ("lost", "unknown"):
                victims["repeated requests"] += 1
                victims["of them booked before"] += bank.repeat(call)
            if call.told != "committed":
                ends.wait(own.uniform(0, 0.3))  # a caller backs off

    def commits_go_on():
        start, wanted = len(bank.calls), chance.randrange(50, 300)
        poll(lambda: sum(call.told == "committed" for call in bank.calls[start:]) >= wanted or
             any(one.done() for one in workers), 120, "commits go on")

    with concurrent.futures.ThreadPoolExecutor(MEMBERS) as threads:
        workers = [threads.submit(work, index) for index in range(MEMBERS)]
        try:
            for _ in range(rounds or 12):
                commits_go_on()
                victim = chance.choice(("txcoord", "agent_pg", "agent_my", "postgres", "mariadb", "txgate"))
                victims[victim] += 1
                bank.kill_and_restart(victim, HASTY + 11 if chance.random() < 0.15 else 0)
            commits_go_on()
        finally:
            ends.set()
        results(workers)
    booked, calls = bank.verify(), bank.calls[first:]
    told = collections.Counter((call.told, call.number in booked) for call in calls)
    print(f"\n{len(calls)} calls; {dict(victims)}\n(answer, booked): {dict(told)}\n"
          f"in a batch: {len(shared(calls, 'committed'))} committed, {len(shared(calls, 'unknown'))} unknown; "
          f"run again alone: {len(bank.run_again(calls))}")
