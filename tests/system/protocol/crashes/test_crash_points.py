# SPDX-License-Identifier: Apache-2.0
"""The bank under load while processes are killed: at every crash point, and at random.

A cell is a victim and a crash point.  Under load, the victim first stops in the middle of a commit, with a branch
prepared.  If its point needs another event, the test causes that event now.  The victim goes on, and dies at its point.
It is started again, and the load continues for a while.  tests/lib/members.py adds cells for three-phase commits
without a leader, or with a later one.

Then everything must be clean within 30 s, without an operator: nothing is prepared, both ledgers are equal, the totals
are exact, and all answers to the clients agree with the ledgers (tests/lib/history.py).  A cell also fails if its point
is never reached.  --rounds repeats each cell.

test_commit_points.py has the points of the commit itself in every variant, with one scripted transaction.
"""
import contextlib
import dataclasses
import signal
import subprocess
import time

import pytest

import matrix
import members
import txcoord
from bank import ACCOUNTS, BALANCE
from cluster import Failure, poll
from enlisted import bank_for
from matrix import conclude, count_hit, crash_points, matches
from processes import is_stopped

HIT_WITHIN = 120  # on a machine that does other things as well
PROGRESS = 10  # transfers after each fault

# Where the victim sleeps before its point counts: with a branch prepared, in the middle of a commit.
MID_COMMIT = {"txcoord": "send.before.PHASE2_COMMIT", "agent_pg": "work.after.PREPARE",
              "agent_my": "work.after.PREPARE"}

SIGNALS = ("SIGKILL", "SIGSTOP")  # in the place of a crash point: the victim gets this signal at a random moment

LONG_PAUSE = "snapshot\n    pause = 2s"  # Commits are slow on a busy machine.
SHORT_HISTORY = "transaction\n    keep = 10m"  # The records AGE and SWEPT come after a sixtieth of this time.
SEMI_SYNCHRONOUS = ["--log-bin=binlog", "--binlog-format=ROW", "--sync-binlog=1", "--server-id=1",
                    "--rpl-semi-sync-master-timeout=4294967295", "--rpl-semi-sync-master-wait-point=AFTER_SYNC",
                    "--rpl-semi-sync-slave-enabled=1"]

VISITORS = []


def victim_process(cluster, name):
    if name == "postgres":
        return cluster.postgres
    if name == "mariadb":
        return cluster.mariadb
    return cluster.processes[name]


def provoke(cluster, point):
    """What must happen elsewhere for this point to be reached at all."""
    if what(point) in ("ADMIN_REPLY", "ADMIN"):
        cluster.txctl("--json", "status")
        for kind in cluster.agents:
            cluster.txctl("--agent", f"ipc://{cluster.path(f'agent_{kind}.sock')}", "--json", "branches")


def option_for(how, point, count=1):
    """The option with which a daemon dies or sleeps at a point."""
    return "--stop-at" if how == "stop" else "--crash-at", f"{point}:{count}"


def in_mid_commit(name, rng):
    """The option with which a daemon sleeps in the middle of one of its first commits."""
    return option_for("stop", MID_COMMIT[name], rng.randint(1, 20))


def start_armed(bank, name, *options):
    """Restarts a daemon with these options, and starts the load."""
    bank.cluster.processes[name].stop()
    bank.cluster.restart(name, *options)
    bank.start_load()


def await_mid_commit(cluster, name):
    """Until the victim sleeps there; its process."""
    process = cluster.processes[name]
    members.until(lambda: not process.running() or is_stopped(process.pid), f"{name} sleeps at {MID_COMMIT[name]}")
    return process


def is_hit(process, how):
    """It is dead, or sleeps, at its point."""
    return not process.running() or (how == "stop" and is_stopped(process.pid))


def await_hit(bank, name, point, rng, how):
    cluster = bank.cluster
    end = time.monotonic() + HIT_WITHIN
    helper_at, commits = time.monotonic() + 1, bank.count()
    process = cluster.processes[name]
    while not is_hit(process, how):
        if time.monotonic() > end:
            raise Failure(f"not hit within {HIT_WITHIN} s")
        # After a cut of sessions, the load must recover.  Otherwise the next cut finds no commit to interrupt.
        is_recovering = HELPED.get(what(point)) == "session" and bank.count() < commits + PROGRESS
        if time.monotonic() > helper_at and not is_recovering:
            helper(bank, name, point, rng)
            helper_at, commits = time.monotonic() + 1, bank.count()
        provoke(cluster, point)
        time.sleep(0.02)


@contextlib.contextmanager
def by_load(bank, name, point, rng, how):
    """The load brings the victim to its point, with some help."""
    count = 1 if rng.random() < 0.3 or what(point) in RARE else rng.randint(2, 40)
    if what(point) in ORPHANS:
        with orphans(bank, name, point, rng, how):
            yield
        return
    cluster, armed = bank.cluster, option_for(how, point, count)
    # A daemon has only one point for sleeping.  So for a sleep at a rare point, which it may pass before any branch is
    # prepared, it is restarted in the middle of a commit.
    if what(point) in (RARE if how == "stop" else AT_START):
        start_armed(bank, name, *in_mid_commit(name, rng))
        await_mid_commit(cluster, name).kill()
        cluster.restart(name, *armed)
    elif how == "stop":
        start_armed(bank, name, *armed)
    else:
        start_armed(bank, name, *in_mid_commit(name, rng), *armed)
        process = await_mid_commit(cluster, name)
        helper(bank, name, point, rng)
        process.signal(signal.SIGCONT)
    await_hit(bank, name, point, rng, how)
    yield


def await_other_vote(cluster, late, kind, rng):
    """Waits until the agent `late` sleeps before its vote, while the agent of this kind has voted.

    The other branch may only read, or may not have been asked yet.  Then `late` is restarted, for another transaction.
    The wait also ends if the other agent sleeps, because it has already come to its own point.
    """
    def has_hit():
        return is_hit(cluster.processes[f"agent_{kind}"], "stop")

    end = time.monotonic() + HIT_WITHIN
    while True:
        members.until(lambda: is_hit(cluster.processes[late], "stop") or has_hit(), f"{late} sleeps before its vote")
        try:
            poll(lambda: members.has_voted(cluster, kind) or has_hit(), 5, "the other branch has voted")
            return
        except Failure:
            if time.monotonic() > end:
                raise
        cluster.processes[late].kill()
        cluster.restart(late, *in_mid_commit(late, rng))


@contextlib.contextmanager
def orphans(bank, name, point, rng, how):
    """A branch has voted, or is about to, another one has not, their application sleeps, and a coordinator is started
    that has never heard of them: an agent asks, and nothing is known."""
    cluster = bank.cluster
    of_agent = name != "txcoord"
    early_voters = ("my",) if cluster.settings["last_resource"] else ("pg", "my")
    kind = name.removeprefix("agent_") if of_agent else rng.choice(early_voters)
    late = name if of_agent and how == "kill" else f"agent_{members.other_kind(kind)}"  # sleeps before it votes
    armed = option_for(how, point)
    for agent in {late} | ({name} if of_agent else set()):
        cluster.processes[agent].stop()
        stops = in_mid_commit(agent, rng) if agent == late else ()
        cluster.restart(agent, *stops, *(armed if agent == name else ()))
    bank.start_load()
    try:
        if late == name:
            await_mid_commit(cluster, late)
        else:
            await_other_vote(cluster, late, kind, rng)
        bank.load.signal(signal.SIGSTOP)
        cluster.processes["txcoord"].kill()
        cluster.restart("txcoord", *(() if of_agent else armed))
        if late == name:
            cluster.processes[name].signal(signal.SIGCONT)
        members.until(lambda: is_hit(cluster.processes[name], how), f"{name} comes to {point}")
        yield
    finally:
        bank.load.signal(signal.SIGCONT)
        if late != name:
            members.wake(cluster, late)


@contextlib.contextmanager
def beside_an_open_transaction(bank, name, point, rng):
    """Another application keeps a branch prepared in MariaDB, until the victim has died at its point."""
    cluster = bank.cluster
    members.arm(cluster, name, *option_for("kill", point, rng.randint(1, 40)))
    with txcoord.Client(cluster.endpoint) as client:
        tx = client.begin(timeout=2 * HIT_WITHIN, recorded=True)
        tx.execute("bank_my", f"INSERT INTO acct (id, bal) VALUES ({ACCOUNTS + 1}, 1)", last=True)
        poll(lambda: cluster.mariadb.prepared() > 0, 30, "the other application's branch is prepared")
        bank.start_load()
        await_hit(bank, name, point, rng, "kill")
        yield
        cluster.restart(name)  # The rollback waits for the agent.
        tx.rollback()


def bring_back(cluster, name, rng):
    """What died at its point is started again; what sleeps there wakes up, later than it is waited for, at times."""
    process = cluster.processes[name]
    if process.running():
        time.sleep(rng.choice((0.5, 5)))
        process.signal(signal.SIGCONT)
    else:
        cluster.restart(name)
    cluster.wait_ready()


def cell_round(bank, name, point, make, how, rng, row):
    if not make and bank.mode == "3pc":
        members.set_roles(bank.cluster)
    with make(bank, name, point, rng) if make else by_load(bank, name, point, rng, how):
        killed = time.monotonic()
        count_hit(bank, row)
    bring_back(bank.cluster, name, rng)
    pause = time.monotonic() - killed
    bank.await_progress(PROGRESS)
    conclude(bank, row, pause)


def what(point):
    """The last part of its name."""
    return point.rpartition(".")[2]


# Points that one load passes only a few times: they are hit at the first pass.
RARE = {"FORMAT", "BARRIER", "SESSION_OPEN", "SESSION_CLOSE", "SESSION_OPENED", "SESSION_ALIVE", "DIRECTORY_REPLY",
        "AGENT_WELCOME", "AGE", "LOW_WATER", "ENDED", "ABORT", "HEURISTIC", "INQUIRY_PENDING", "ADMIN_REPLY", "ADMIN",
        "CHECKPOINT", "AGENT_HELLO", "INQUIRY", "BRANCH_ENDED", "RECOVER", "SCAN", "SWEEP", "SWEEP_REQUEST", "SWEPT",
        "SETTLE",
        "END_SESSION", "CANCEL", "COMMIT_ONE_PHASE", "ROLLBACK", "PHASE2_ROLLBACK", "LOCK_WAITS", "DEADLOCK", "KV",
        "KV_REPLY", "KV_RENEWED", "SNAPSHOT_READY", "SNAPSHOT_CLOSED", "READ_ROWS", "JOIN_REPLY", "ABANDONED",
        "FENCE", "FENCED"}

# Points that are reached only after another event, and the event that helper() causes for each.
HELPED = {"SETTLE": "session", "ROLLBACK": "session", "ABORT": "session", "PHASE2_ROLLBACK": "session",
          "AGENT_WELCOME": "agents",
          "SESSION_OPEN": "visitor", "SESSION_OPENED": "visitor", "SESSION_CLOSE": "visitor",
          "DIRECTORY_REPLY": "visitor",
          "LOCK_WAITS": "deadlock", "DEADLOCK": "deadlock", "KV": "lock", "KV_REPLY": "lock", "KV_RENEWED": "lock",
          "SNAPSHOT_READY": "snapshot", "SNAPSHOT_CLOSED": "snapshot",
          "ABANDONED": "settler", "FENCE": "settler", "FENCED": "settler"}

# Points that only a process passes that was started just then, the second time in the middle of commits.
AT_START = {"RECOVER", "READ_ROWS", "BARRIER"}

# Points that are passed for branches which nobody else knows of.
ORPHANS = {"INQUIRY", "INQUIRY_PENDING"}

# At these points, the agent's branch has ended.  Beside a last resource, it was its transaction's only prepared one.
AFTER_THE_BRANCH = ("work.after.COMMIT", "send.*.BRANCH_ENDED", "send.*.PHASE2_DONE")

# No load reaches these points.  Unit tests and the simulator cover them.
UNREACHABLE = {"*.FORMAT": "the group is formatted once",
               "*.HEURISTIC": "only an operator's resolution writes it",
               "append.*.MEMBERS": "a group of one does not change its members",
               "append.*.NOOP": "only a leader that takes over from another finds a gap to fill",
               "append.*.PROMISED": "a group of one has nobody to promise anything",
               "append.*.LEARNED": "a group of one has nobody to learn from",
               "append.*.CHOSEN": "in a group of one what is durable is chosen",
               "send.*.PAXOS_*": "a group of one has nobody to send it to",
               "send.*.ROLLBACK_COPY": "a group of one has nobody to send it to: test_group_crash_points.py",
               "send.*.NOT_LEADER": "a group of one has no other leader",
               "send.*.PRINCIPAL_*": "only a client with a key causes it: test_boundaries.py",
               "append.*.LOSS": "only an older copy of the log causes it: test_old_logs.py",
               "append.*.WITNESS": "a group of one has no witnesses",
               "append.*.COPY": "only a second writable copy of a database causes it: test_health.py",
               "append.*.ACKNOWLEDGE": "only an operator writes it: test_health.py",
               "append.*.DAMAGE": "only checkpoints have this record",
               "append.*.LAPSE": "only an expired lease of locks and entries needs it: txsim --names",
               "append.*.AGENT": "an agent is put on record once",
               "work.*.END_SESSION": "only an application that hangs needs it: test_enlist.py"}
ONLY_3PC = ("*.TERMINATE", "*.PARTICIPANT_STATE", "*.PRE_DECIDE", "*.PRE_DECIDED", "*.DECIDED", "*.WRITE_ROWS",
            "*.ELECTED", "*.ENDED")
ONLY_REPLICATED = ("send.*.REPLICATION_*",)


def visit(cluster, *lines, program="txsql", arguments=()):
    """Starts another application with these lines as its input.  Nobody waits for it."""
    script = cluster.write(f"visit_{len(VISITORS)}.sql", "".join(f"{line}\n" for line in lines))
    with open(script, encoding="utf-8") as commands:
        VISITORS.append(subprocess.Popen([cluster.program(program), "-C", cluster.endpoint, *arguments], stdin=commands,
                                         stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                         env=cluster.environment()))


def end_visits():
    while VISITORS:
        VISITORS[-1].kill()
        VISITORS.pop().wait()


def helper(bank, name, point, rng):
    kind = HELPED.get(what(point))
    cluster = bank.cluster
    if kind == "visitor":  # somebody else comes and goes
        visit(cluster, r"\begin 5s", "@bank_pg SELECT 1;", r"\rollback")
    elif kind == "deadlock":  # The load does not use this account, so it goes on meanwhile.
        insert = f"INSERT INTO acct (id, bal) VALUES ({ACCOUNTS + 1 + len(VISITORS)}, 0);"
        for first, second in ("@bank_pg", "@bank_my"), ("@bank_my", "@bank_pg"):
            visit(cluster, r"\begin 5s", f"{first} {insert}", "@bank_pg SELECT pg_sleep(0.5);", f"{second} {insert}",
                  r"\rollback")
    elif kind == "lock":
        visit(cluster, program="txctl", arguments=("lock", "run", f"/visit/{rng.getrandbits(32)}", "sleep", "3"))
    elif kind == "snapshot":
        visit(cluster, r"\snapshot 5s bank_pg bank_my", r"\commit")
    elif kind == "settler":
        command = [cluster.program("tests/system/protocol/crashes/settler"), cluster.endpoint,
                   "bank_my" if name == "agent_my" else "bank_pg"]
        VISITORS.append(subprocess.Popen(command, env=cluster.environment()))
    elif kind == "agents":
        cluster.processes["agent_pg"].kill()
        cluster.restart("agent_pg")
    elif kind == "session":  # the agents' sessions are cut in the middle of their work
        if "my" in name or rng.random() < 0.5:
            ids = cluster.mariadb.sql("SELECT id FROM information_schema.processlist WHERE user LIKE 'txagent%'",
                                      database=None).split()
            for session in rng.sample(ids, min(8, len(ids))):
                subprocess.run(["mariadb", "--no-defaults", "-u", "root", "-S", cluster.mariadb.socket, "-e",
                                f"KILL {session}"], stderr=subprocess.DEVNULL, check=False)
        if "pg" in name or rng.random() < 0.5:
            cluster.postgres.psql("-c", "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity "
                                        "WHERE usename LIKE 'txagent%' AND random() < 0.3")


def random_round(bank, name, point, rng, row):
    """Any of the processes, at any moment, killed or stopped for a while."""
    cluster = bank.cluster
    bank.start_load()
    time.sleep(rng.uniform(0.5, 2.0))  # the moment of the kill is the random variable
    killed = time.monotonic()
    if name == "client" and point == "SIGKILL":
        bank.stop_load(kill=True)
        count_hit(bank, row)
        bank.start_load()
    elif point == "SIGSTOP":
        process = bank.load if name == "client" else victim_process(cluster, name)
        count_hit(bank, row)  # a server that sleeps answers nobody
        process.signal(signal.SIGSTOP)
        time.sleep(rng.uniform(1, 7))  # it wakes up late: later than a lease, at times
        process.signal(signal.SIGCONT)
    else:
        victim_process(cluster, name).kill()
        count_hit(bank, row)
        cluster.restart(name)
    cluster.wait_ready()
    pause = time.monotonic() - killed
    bank.await_progress(PROGRESS)  # a load that has just been started does not handle SIGTERM yet
    conclude(bank, row, pause)


@dataclasses.dataclass
class Variant:
    mode: str = "2pc"
    load: str = "executed"  # "mixed": also branches on the application's own connections
    last_resource: bool = False  # PostgreSQL cannot prepare
    how: str = "kill"  # "stop": the victim sleeps at its point for a while, and goes on
    is_replicated: bool = False  # Both databases have a synchronous standby.

    def reaches(self, victim, point):
        if self.is_replicated:
            return matches(point, ONLY_REPLICATED)
        absent = [*UNREACHABLE, *ONLY_REPLICATED]
        if victim == "txcoord":  # The agents send it, unless a commit is repeated or a library fails: test_daemon.py.
            absent += ["send.*.BRANCH_ENDED"]
        if self.mode != "3pc":
            absent += ONLY_3PC
        else:  # A three-phase transaction gives no tickets.
            absent += ["send.*.JOIN_REPLY"]
        if self.load == "executed":
            absent += ["send.*.DECISION"]
        if not self.last_resource:
            absent += ["append.*.INTENT"]
        elif victim == "agent_pg":  # These points need a prepared branch.
            absent += ["work.*.COMMIT", "work.*.ROLLBACK", "send.*.INQUIRY"]
        return not matches(point, absent)

    def cells(self):
        cells = {}
        for victim in MID_COMMIT:
            for point in crash_points(victim):
                if not self.reaches(victim, point):
                    continue
                situations, load_reaches = members.situations(victim, point) if self.mode == "3pc" else ([], True)
                if self.last_resource and victim == "agent_my" and matches(point, AFTER_THE_BRANCH):
                    cells[f"{victim}-{point}"] = victim, point, beside_an_open_transaction
                elif load_reaches:
                    cells[f"{victim}-{point}"] = victim, point, None
                cells |= {f"{victim}-{words}-{point}": (victim, point, make) for words, make in situations}
        for victim in () if self.is_replicated else (*MID_COMMIT, "postgres", "mariadb", "client"):
            cells |= {f"{victim}-{point}": (victim, point, None) for point in SIGNALS}
        return cells


VARIANTS = {
    "2pc": Variant(),
    "3pc": Variant(mode="3pc"),
    "last": Variant(last_resource=True),
    "mixed": Variant(load="mixed"),
    "mixed_last": Variant(load="mixed", last_resource=True),
    "mixed_stop": Variant(load="mixed", how="stop"),
    "replicated": Variant(load="mixed", is_replicated=True),
}


def pytest_generate_tests(metafunc):
    if "point" not in metafunc.fixturenames:
        return

    cells = []
    for name, variant in VARIANTS.items():
        for cell, (victim, point, make) in variant.cells().items():
            # A signal at a random moment meets other code with each kind of connection, so it runs once with each.
            fault = f"{cell} {variant.load}" if point in SIGNALS else cell
            cells.append((fault, pytest.param(name, victim, point, make, id=f"{name}-{cell}".replace(" ", "_"),
                                              marks=pytest.mark.xdist_group(f"crash_{name}"))))
    matrix.each_fault_once(metafunc, "variant, victim, point, make", cells)


def start(banks, name):
    variant = VARIANTS[name]
    settings = {"log": matrix.SMALL_LOG, "lease": "3s", "last_resource": variant.last_resource,
                "txcoord": f"{LONG_PAUSE}\n{SHORT_HISTORY}"}
    if not variant.is_replicated:
        return matrix.start_bank(banks.cluster(settings=settings), variant.mode, variant.load)

    cluster = banks.cluster(settings=settings | {"mariadb": SEMI_SYNCHRONOUS, "accept_my": ["synchronous_failover"]})
    cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
    bank = bank_for(cluster, matrix.THREADS, variant.mode, variant.load)
    for standby in (cluster.postgres.replica(cluster.path("standby"), synchronous=True),
                    cluster.mariadb.replica(cluster.path("replica"))):
        banks.stack.callback(standby.kill)
    cluster.mariadb.sql("SET GLOBAL rpl_semi_sync_master_enabled = 1")
    cluster.start_daemons()
    return bank


@pytest.mark.slow
@pytest.mark.hunt(minutes=5)
def test_all_is_clean_after(banks, variant, victim, point, make, rng, rounds, request):
    request.addfinalizer(end_visits)
    row = matrix.new_row()
    with banks.use(variant, start) as bank:
        for _ in range(rounds or 1):
            if point in SIGNALS:
                random_round(bank, victim, point, rng, row)
            else:
                cell_round(bank, victim, point, make, VARIANTS[variant].how, rng, row)
    print(dict(row))


@pytest.mark.slow
@pytest.mark.xdist_group("crash_3pc")
def test_commits_of_the_cell_before_do_not_reach_the_crash_point_of_the_next(banks):
    with banks.use("3pc", start) as bank:
        cluster = bank.cluster
        members.arm(cluster, "txcoord", "--crash-at", "append.before.END:1")
        bank.start_load()
        poll(lambda: not cluster.processes["txcoord"].running(), HIT_WITHIN, "the coordinator dies during a commit")
        bank.stop_load(kill=True)
        cluster.restart("txcoord")
        members.arm(cluster, "txcoord", "--stop-at", f"{MID_COMMIT['txcoord']}:1")
        assert not is_stopped(cluster.processes["txcoord"].pid)
        cluster.restart("txcoord")


def test_each_excuse_names_a_crash_point():
    matrix.select(crash_points("txcoord") + crash_points("agent"),
                  [*UNREACHABLE, *ONLY_3PC, *ONLY_REPLICATED, *AFTER_THE_BRANCH])


@pytest.mark.parametrize("sql, finding", [("DELETE FROM ledger LIMIT 1", "1 TORN"),
                                          ("UPDATE acct SET bal = bal + 1 WHERE id = 1", "money is not conserved")],
                         ids=["tear", "money"])
def test_the_check_of_the_bank_finds_a_planted_fault(banks, sql, finding):
    with pytest.raises(Failure, match=finding), banks.use("2pc", start) as bank:
        bank.start_load()
        bank.await_progress(PROGRESS)
        bank.stop_load()
        bank.cluster.mariadb.sql(sql)
        bank.check()
