# SPDX-License-Identifier: Apache-2.0
"""The functions of txc_kv.h on real processes: entries, locks, watches, caches and guarded commits, while clients
are stopped and leaders are killed.
"""
import collections
import contextlib
import os
import pathlib
import re
import select
import signal
import subprocess

import pytest

from bank import ACCOUNTS, BALANCE
from cluster import Cluster, balances, poll
from enlisted import accounts
from keys import Keyed
from processes import is_stopped

pytestmark = pytest.mark.asan

ANY, NO_ENTRY, FOREVER = 2 ** 64 - 1, 0, 2 ** 32 - 1
CACHED, EPHEMERAL, SHARED = 1, 2, 4
HELD, UNCERTAIN, LOST = 0, 1, 2
THREE_PHASE, DECISION_LOGGED = 1, 1
PATIENCE = 60  # seconds for an answer
LEASE, MARGIN = 4, 3  # seconds, where leases end
BANKS = ("bank_pg", "bank_my")
BAD_NAMES = ("NULL", "", "no/slash", "/a b", "/a,b", "/ä", "/" + "n" * 127)

Entry = collections.namedtuple("Entry", "name data size version ephemeral deleted")


class Shell:
    """A client: a process of kv_shell."""

    def __init__(self, cluster, crash="", timeout_ms=0, **variables):
        program = os.path.join(cluster.build, "tests/system/protocol/kv/kv_shell")
        real = os.path.join(os.path.dirname(program), ".libs/kv_shell")
        databases = [cluster.postgres.conninfo("app"), cluster.mariadb.socket] if cluster.postgres else []
        self.child = subprocess.Popen(
            [real if os.path.exists(real) else program, cluster.endpoint, str(timeout_ms), *databases], text=True,
            encoding="utf-8", errors="replace", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=cluster.environment() | {"BANK_ENLIST_CRASH": crash} | variables)
        self.asked = self.code = self.error = self.text = None
        cluster.others.append(self)

    def send(self, *words):
        self.asked = " ".join(map(str, words))[:200]
        print(*words, sep="\t", file=self.child.stdin, flush=True)

    def has_answer(self, seconds=0):
        return bool(select.select([self.child.stdout], [], [], seconds)[0])

    def answer(self, *expected):
        """The values of the answer, whose result must be one of the expected: TXC_OK by default."""
        line = self.child.stdout.readline() if self.has_answer(PATIENCE) else ""
        assert line, f"{self.asked} is answered"
        *values, self.code, self.error, self.text = line.rstrip("\n").split("\t")
        assert self.code in (expected or ["TXC_OK"]), \
            f"{self.asked} returns {' or '.join(expected or ['TXC_OK'])}: {self.code}, {self.error}, {self.text}"
        return [int(value) if value.isdigit() else entry_of(value) for value in values]

    def __call__(self, *words):
        self.send(*words)
        return self.answer()

    def fails(self, code, *words, error=None):
        self.send(*words)
        self.answer(code)
        assert self.error == (error or code) and self.text, \
            f"the error of {self.asked} is {error or code}: {self.error}, {self.text}"

    def refused(self, error):
        self.fails("TXC_ROLLED_BACK", "tx_commit", error=error)

    def get(self, name, flags=0):
        return self("get", name, flags)[1]

    def put(self, name, data, expected=ANY, flags=0):
        return self("put", name, data, expected, flags)[0]

    def acquire(self, name, flags=0, wait_ms=FOREVER):
        return self("acquire", name, flags, wait_ms)[0]

    def cache(self, name):
        """Its data.  The first read asks for a cache; the put is applied behind this request."""
        self.get(name, CACHED)
        self.put("/barrier", "")
        return self.get(name, CACHED).data

    def await_stop(self):
        poll(lambda: is_stopped(self.child.pid), PATIENCE, f"the client stops in {self.asked}")

    def stop(self):
        self.child.send_signal(signal.SIGSTOP)
        self.await_stop()

    def wake(self):
        self.child.send_signal(signal.SIGCONT)

    def close(self):
        """Its exit status tells what a sanitizer has found."""
        self.child.stdin.close()
        poll(lambda: self.child.poll() is not None, PATIENCE, "the client ends")
        assert self.child.returncode == 0, "the client ends well"

    def kill(self):
        self.child.kill()
        self.child.wait()


def entry_of(text):
    name, data, *numbers = text.split(",")
    return Entry(name, data, *map(int, numbers))


def enqueue(cluster, shell, name, flags=0):
    """Returns when its request has a place in the lock's queue."""
    def requests():
        return cluster.txctl("--json", "lock", "list")[1].count(f'"{name}"')

    before = requests()
    shell.send("acquire", name, flags, FOREVER)
    poll(lambda: requests() > before, PATIENCE, "the request is in the queue")


@contextlib.contextmanager
def stopped(process):
    process.signal(signal.SIGSTOP)
    try:
        poll(lambda: is_stopped(process.pid), PATIENCE, "the process stops")
        yield
    finally:
        process.signal(signal.SIGCONT)


def shells(cluster, count):
    return [Shell(cluster) for _ in range(count)]


@pytest.fixture(scope="module")
def cluster(request):
    options = dict(request.param)
    network = options.pop("network", None)
    with Cluster(network=network and network(), **options) as cluster:
        if cluster.agents:
            cluster.start_databases(rows=ACCOUNTS, balance=BALANCE)
            accounts(cluster)
        cluster.start_daemons()
        yield cluster


@pytest.fixture(autouse=True)
def clients_end_well(cluster):
    yield
    try:
        for shell in cluster.others:
            shell.close()
    finally:
        while cluster.others:
            cluster.others.pop().kill()


def on_cluster(name, **options):
    """Returns a mark with the options of a test's Cluster.  Neighbouring tests with the same mark share one cluster."""
    return pytest.mark.parametrize("cluster", [options], ids=[name], indirect=True)


without_databases = on_cluster("no_databases", agents=(),
                               settings={"lease": "600s", "log": "    checkpoint_size = 1M",
                                         "txcoord": "names\n    max = 100"})
with_databases = on_cluster("databases", settings={"lease": f"{LEASE}s"})


# --- each function: no lease ends here --------------------------------------------------------------------------------


@without_databases
def test_entries(cluster):
    one, other = shells(cluster, 2)
    one.fails("TXC_ENOENTRY", "get", "/n")
    one.fails("TXC_ENOENTRY", "delete", "/n", ANY)
    first = one.put("/n", "first", NO_ENTRY)
    assert other.get("/n") == Entry("/n", "first", 5, first, 0, 0), "another client reads it"
    other.fails("TXC_ECONFLICT", "put", "/n", "again", NO_ENTRY)
    second = other.put("/n", "", first)
    one.fails("TXC_ECONFLICT", "put", "/n", "late", first)
    one.fails("TXC_ECONFLICT", "delete", "/n", first)
    assert one.get("/n") == Entry("/n", "", 0, second, 0, 0), "refusals change nothing"
    one("delete", "/n", second)
    other.fails("TXC_ENOENTRY", "get", "/n")
    assert first < second < one.put("/n", "anew", NO_ENTRY), "versions rise, also over a deletion"
    name = "/" + "n" * 126
    one.put(name, "d" * 4096)
    assert other.get(name)[:2] == (name, "d" * 4096), "the largest entry"


@without_databases
def test_lists(cluster):
    one = Shell(cluster)
    for name in ("/l/b", "/l/gone", "/l/a", "/l", "/l/c/d"):
        one.put(name, "x")
    one("delete", "/l/gone", ANY)
    assert [entry.name for entry in one("list", "/l/")[1:]] == ["/l/a", "/l/b", "/l/c/d"], "sorted by name"
    assert one("list", "/l/z")[1:] == [], "no entry"


@without_databases
def test_wrong_arguments(cluster):
    one = Shell(cluster)
    for name in BAD_NAMES:
        for command in ("get", "put", "delete", "list", "watch", "acquire"):
            one.fails("TXC_EINVAL", command, name, 1)
    for words in (("get", "/w", SHARED), ("put", "/w", "x", ANY, CACHED), ("put", "/w", "NULL", ANY),
                  ("acquire", "/w", EPHEMERAL), ("get_nowhere", "/w"), ("list_nowhere", "/w"),
                  ("acquire_nowhere", "/w")):
        one.fails("TXC_EINVAL", *words)
    one.fails("TXC_ELIMIT", "put", "/w", "d" * 4097, ANY)
    one.fails("TXC_ENOENTRY", "get", "/w")
    assert (one("state"), one("await", HELD, FOREVER), one("release")) == ([LOST], [LOST], []), "no lock"
    one("destroy")
    for command in ("get", "put", "delete", "list", "watch", "acquire"):
        one.fails("TXC_EINVAL", command, "/w", 0)
    for command in ("tx_guard", "tx_check", "tx_put", "tx_delete"):
        one.send(command, "/w", 1)
        one.answer("TXC_EINVAL")


@without_databases
def test_watches(cluster):
    one, watcher = shells(cluster, 2)
    one.put("/w/old", "x")
    position, old = watcher("watch", "/w/", 0, FOREVER)
    assert old.name == "/w/old", "position 0 lists"
    one.put("/elsewhere", "x")
    for wait_ms in (0, 50):
        position, *changed = watcher("watch", "/w/", position, wait_ms)
        assert changed == [], "nothing has changed"
    watcher.send("watch", "/w/", position, FOREVER)
    version = one.put("/w/b", "new")
    position, *changed = watcher.answer()
    assert changed == [Entry("/w/b", "new", 3, version, 0, 0)], "the change"
    for name, data in (("/w/a", "replaced"), ("/w/b", "newer"), ("/w/a", "latest")):
        one.put(name, data)
    one("delete", "/w/old", ANY)
    position, *changed = watcher("watch", "/w/", position, FOREVER)
    assert ([(entry.name, entry.data, entry.deleted) for entry in changed] ==
            [("/w/b", "newer", 0), ("/w/a", "latest", 0), ("/w/old", "", 1)]), "the latest states, by version"
    watcher.fails("TXC_FORGOTTEN", "watch", "/w/", position + 2 ** 50, 0)


@without_databases
def test_exclusive_locks(cluster):
    one, other = shells(cluster, 2)
    first = one.acquire("/x", wait_ms=0)
    assert (one("state"), one("await", HELD, 20), one("await", UNCERTAIN, FOREVER)) == ([HELD],) * 3, "held"
    for shell, flags, wait_ms in ((other, 0, 0), (other, SHARED, 0), (other, 0, 50), (one, 0, 0)):
        shell.fails("TXC_ELOCKED", "acquire", "/x", flags, wait_ms)
    one("release")
    assert other.acquire("/x") > first, "a caller that gave up has left no request, and sequencers rise"


@without_databases
def test_waiters_in_order(cluster):
    holder, first, reader, other_reader, last, late = shells(cluster, 6)
    holder.acquire("/queue", SHARED)
    late.acquire("/queue", SHARED, 0)
    late("release")
    for shell, flags in ((first, 0), (reader, SHARED), (other_reader, SHARED), (last, 0)):
        enqueue(cluster, shell, "/queue", flags)
    late.fails("TXC_ELOCKED", "acquire", "/queue", SHARED, 0)
    waiting, sequencers = [first, reader, other_reader, last], []
    for releases, granted in ((holder, 1), (first, 2), (reader, 0), (other_reader, 1)):
        assert not any(shell.has_answer() for shell in waiting), "the others wait"
        releases("release")
        for _ in range(granted):
            sequencers += waiting.pop(0).answer()
    assert sequencers == sorted(set(sequencers)), "sequencers rise"


@without_databases
def test_destroyed_client(cluster):
    """Its lease is far longer than the test waits."""
    one, other = shells(cluster, 2)
    one.acquire("/d")
    one.put("/d/ephemeral", "x", flags=EPHEMERAL)
    one.put("/d/kept", "x", flags=EPHEMERAL)
    one.put("/d/kept", "x")
    one.cache("/d/kept")
    position, *found = other("list", "/d/")
    assert [entry.ephemeral for entry in found] == [1, 0], "which is ephemeral"
    one("destroy")
    assert (one("state"), one("await", HELD, FOREVER)) == ([LOST], [LOST]), "its lock"
    one.fails("TXC_ELOST", "release")
    other.acquire("/d")
    assert [(entry.name, entry.deleted)
            for entry in other("watch", "/d/", position, FOREVER)[1:]] == [("/d/ephemeral", 1)], \
        "deleted"
    other.put("/d/kept", "no cache is waited for")


@without_databases
def test_forked_child(cluster):
    one, other = shells(cluster, 2)
    if re.search("__[at]san_init", pathlib.Path(one.child.args[0]).read_text("latin-1")):
        print("    not with a sanitizer: the child may find its allocator locked")
        return
    one.acquire("/f")
    one.put("/f", "old")
    one.cache("/f")
    one("tx_begin")
    one("fork")
    assert (one("state"), one("await", HELD, FOREVER)) == ([LOST], [LOST]), "the child does not hold the lock"
    one.fails("TXC_EFORKED", "tx_guard", "/f", 1)
    one("release")
    one.fails("TXC_ELOCKED", "acquire", "/f", 0, 0)
    other.put("/f", "new")
    assert one.get("/f", CACHED).data == "new", "the child does not use its parent's cache"
    one("destroy")
    assert one("exit") == [0], "the child's status"
    assert (one("state"), one.get("/f", CACHED).data) == ([HELD], "new"), "the parent"
    one("release")


@without_databases
def test_caches(cluster):
    one, reader = shells(cluster, 2)
    for data in ("first", "second"):
        one.put("/c", data)
        assert reader.cache("/c") == data, "the change is read"
        with stopped(cluster.processes["txcoord"]):
            assert reader.get("/c", CACHED).data == data, "the cache answers"
    one("tx_begin")
    one("tx_delete", "/c", ANY)
    one("tx_commit")
    reader.fails("TXC_ENOENTRY", "get", "/c", CACHED)
    with stopped(cluster.processes["txcoord"]):
        reader.fails("TXC_ENOENTRY", "get", "/c", CACHED)
    reader.put("/c", "own")
    assert reader.get("/c", CACHED).data == "own", "its own change"


@without_databases
def test_change_waits_for_a_cache(cluster):
    one, reader, other = shells(cluster, 3)
    one.put("/p", "old")
    reader.cache("/p")
    reader.stop()
    one.send("put", "/p", "new", ANY)
    for _ in range(10):
        other.put("/p/other", "other entries do not wait")
        assert other.get("/p", CACHED).data == "old", "the entry has not changed"
    reader.wake()
    one.answer()
    assert [shell.get("/p", CACHED).data for shell in (reader, other)] == ["new", "new"], "both read"


@without_databases
def test_no_leader_answers(cluster):
    other = Shell(cluster)
    one = Shell(cluster, timeout_ms=200)
    one("state")
    with stopped(cluster.processes["txcoord"]):
        for words in (("get", "/t"), ("list", "/t"), ("watch", "/t", 1, 0), ("acquire", "/t", 0, 0),
                      ("acquire", "/t", 0, 9)):
            one.fails("TXC_ETIMEDOUT", *words)
        one.fails("TXC_UNKNOWN", "put", "/t", "x", ANY)
    other.acquire("/t")  # the requests that were given up leave no lock behind


@without_databases
def test_entries_in_transactions(cluster):
    one, other = shells(cluster, 2)
    old = one.put("/t/old", "x")

    def begin(expected):
        one("tx_begin")
        one("tx_put", "/t/a", "a", NO_ENTRY)
        one("tx_put", "/t/b", "b", ANY, EPHEMERAL)
        one("tx_delete", "/t/never", ANY)
        one("tx_check", "/t/never", NO_ENTRY)
        one("tx_delete", "/t/old", expected)

    begin(old)
    one("tx_rollback")
    begin(old)
    newer = other.put("/t/old", "y")
    one.refused("TXC_ECONFLICT")
    one("tx_begin")
    one("tx_check", "/t/old", old)
    one.refused("TXC_ECONFLICT")
    assert [entry.name for entry in other("list", "/t/")[1:]] == ["/t/old"], "nothing has changed"
    begin(newer)
    one("tx_commit")
    assert [(entry.name, entry.ephemeral) for entry in other("list", "/t/")[1:]] == [("/t/a", 0), ("/t/b", 1)], \
        "all has changed"
    one.fails("TXC_EPROTO", "tx_put", "/t/late", "x", ANY)


@without_databases
def test_quota(cluster):
    one = Shell(cluster)
    one.put("/quota/0", "")
    for number in range(1, 101):
        one.send("put", f"/quota/{number}", "", ANY)
        one.answer("TXC_OK", "TXC_ELIMIT")
    one.fails("TXC_ELIMIT", "put", "/quota/more", "", ANY)
    one("tx_begin")
    one("tx_put", "/quota/more", "", ANY)
    one.refused("TXC_ELIMIT")
    one.put("/quota/0", "an entry can still be replaced")
    for entry in one("list", "/quota/")[1:]:
        one("delete", entry.name, ANY)


@without_databases
def test_restart_from_a_snapshot(cluster):
    one, holder, first, second = shells(cluster, 4)

    def snapshots():
        return cluster.group.status(1)["log"]["checkpoints"]

    sequencer = holder.acquire("/survives")
    holder.put("/s/ephemeral", "x", flags=EPHEMERAL)
    for shell in (first, second):
        enqueue(cluster, shell, "/survives")
    position = one.put("/s/gone", "x")
    one("delete", "/s/gone", ANY)
    one.put("/s/kept", "x")
    before, taken = one("watch", "/s/", position, 0)[1:], snapshots()
    poll(lambda: [one.put("/filler", "d" * 4096) for _ in range(50)] and snapshots() > taken, PATIENCE, "a snapshot")
    cluster.group.kill(1)
    cluster.group.start(1)
    assert one("watch", "/s/", position, 0)[1:] == before, "the changes"
    one("tx_begin")
    one("tx_guard", "/survives", sequencer)
    one("tx_commit")
    position = one("list", "/s/")[0]
    holder("destroy")
    assert first.answer()[0] > sequencer and not second.has_answer(), "the first waiter has it"
    first("release")
    second.answer()
    assert [(entry.name, entry.deleted)
            for entry in one("watch", "/s/", position, FOREVER)[1:]] == [("/s/ephemeral", 1)], "deleted"


# --- guarded commits on real databases --------------------------------------------------------------------------------


def transfer(shell, account, command="tx_exec", banks=BANKS):
    for bank in banks:
        shell(command, bank, f"UPDATE acct SET bal = bal {'-' if bank == 'bank_pg' else '+'} 5 WHERE id = {account}")


def read(shell, account):
    """Without locks, so that it does not wait for a prepared branch."""
    return tuple(shell("tx_exec", bank, f"SELECT bal FROM acct WHERE id = {account}")[0] for bank in BANKS)


def await_nothing_prepared(cluster):
    poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, PATIENCE, "nothing is prepared")


def guarded(cluster, one, other, account, command, banks, commit_return):
    """A commit under a lock of another process, and two whose conditions fail."""
    name = f"/g/{account}"

    def begin(expected):
        one("tx_begin", 0, commit_return)
        one("tx_guard", name, sequencer)
        if command == "read":
            read(one, account)
        else:
            transfer(one, account, command, banks)
        if expected is not None:
            one("tx_put", name, "x", expected)

    sequencer = other.acquire(name)
    begin(1)
    one.refused("TXC_ECONFLICT")
    begin(None)
    one("tx_commit")
    begin(None)
    other("release")
    other.acquire(name)
    one.refused("TXC_ELOST")
    other("tx_begin")
    assert read(other, account) == (BALANCE - 5 * ("bank_pg" in banks), BALANCE + 5 * ("bank_my" in banks)), \
        f"one transfer of {command} at {banks}"
    other("tx_rollback")
    other("release")
    other.fails("TXC_ENOENTRY", "get", name)
    await_nothing_prepared(cluster)


@with_databases
def test_guards_with_any_branches(cluster):
    one, other = shells(cluster, 2)
    shapes = [(command, banks) for command in ("tx_exec", "tx_exec_last", "tx_enlist")
              for banks in (BANKS, BANKS[:1], BANKS[1:])] + [("read", ()), ("tx_exec", ())]
    for commit_return in (0, DECISION_LOGGED):
        for account, (command, banks) in enumerate(shapes, 100 + 50 * commit_return):
            print(f"{command} at {banks}, commit_return {commit_return}")
            guarded(cluster, one, other, account, command, banks, commit_return)


@with_databases
def test_a_refused_item_dooms_the_transaction(cluster):
    one = Shell(cluster)
    sequencer = one.acquire("/doom")
    for mode, code, *words in ([(0, "TXC_EINVAL", "tx_guard", name, sequencer) for name in BAD_NAMES] + [
            (0, "TXC_EINVAL", "tx_check", "bad", 1), (0, "TXC_EINVAL", "tx_delete", "bad", ANY),
            (0, "TXC_EINVAL", "tx_put", "/doom", "x", ANY, SHARED), (0, "TXC_ELIMIT", "tx_put", "/doom", "d" * 4097,
                                                                     ANY),
            (THREE_PHASE, "TXC_EMODE", "tx_guard", "/doom", sequencer)]):
        one("tx_begin", mode)
        transfer(one, 1)
        one.fails(code, *words)
        one.refused(code)
    for name, wrong in (("/doom", 0), ("/doom", sequencer + 1), ("/doom", ANY), ("/other", sequencer)):
        one("tx_begin")
        transfer(one, 1)
        one("tx_guard", name, wrong)
        one.refused("TXC_ELOST")
    one("tx_begin")
    one("tx_put", "/doom/1", "d" * 4096, ANY)
    one.fails("TXC_ELIMIT", "tx_put", "/doom/2", "d" * 4096, ANY)
    one.refused("TXC_ELIMIT")
    assert (balances(cluster), one("list", "/doom")[1:]) == ((BALANCE, BALANCE), []), "nothing is committed"


REFUSED, STANDS = ("TXC_ROLLED_BACK",), ("TXC_OK",)
# How the holder works, where it stops (bank_crash.h; "": before it calls txc_tx_commit), and what its commit may
# return.
STOPS = (("tx_exec", "", REFUSED),
         ("tx_exec_last", "", REFUSED),
         ("tx_exec_last", "before 1 send COMMIT", REFUSED),
         ("tx_exec", "after 1 send COMMIT", REFUSED + STANDS),
         ("tx_exec", "after 1 receive OUTCOME", STANDS),
         ("tx_enlist", "", REFUSED),
         ("tx_enlist", "after 1 PREPARE TRANSACTION", REFUSED),
         ("tx_enlist", "after 1 XA PREPARE", REFUSED),
         ("tx_enlist", "before 1 send COMMIT", REFUSED),
         ("tx_enlist", "after 1 send COMMIT", REFUSED + STANDS),
         ("tx_enlist", "after 1 receive DECISION", STANDS),
         ("tx_enlist", "before 1 COMMIT PREPARED", STANDS),
         ("tx_enlist", "before 1 XA COMMIT", STANDS))


class Takeover:
    """A holder that stops in a transfer of 5, and its successor, which transfers 100 by writing what it has
    computed."""

    def __init__(self, cluster, account, command, point, outcomes):
        self.cluster, self.account, self.outcomes = cluster, account, outcomes
        self.name, self.what = f"/account/{account}", f"{command}, stopped {point or 'before the commit'}"
        self.old, self.new = Shell(cluster, point and f"stop {point}"), Shell(cluster)
        self.seen = None
        self.sequencer = self.old.acquire(self.name)
        self.new.send("acquire", self.name, 0, FOREVER)
        self.old("tx_begin")
        self.old("tx_guard", self.name, self.sequencer)
        self.old("tx_put", self.name, "old", ANY)
        transfer(self.old, account, command)
        if not point:
            self.old.stop()
        self.old.send("tx_commit")
        self.old.await_stop()

    def succeed(self):
        sequencer = self.new.answer()[0]
        self.new("tx_begin")
        self.new("tx_guard", self.name, sequencer)
        pg, my = read(self.new, self.account)
        self.seen = (pg, my, [entry.data for entry in self.new("list", self.name)[1:]])
        for bank, balance in zip(BANKS, (pg - 100, my + 100)):
            self.new("tx_exec", bank, f"UPDATE acct SET bal = {balance} WHERE id = {self.account}")
        self.new("tx_commit")

    def wake(self):
        self.old.wake()
        self.old.answer(*self.outcomes)
        moved = 5 * (self.old.code == "TXC_OK")
        assert self.seen == (BALANCE - moved, BALANCE + moved, ["old"] if moved else []), "the successor has read"
        assert self.old("state") != [HELD], "the old holder does not say held"
        assert self.old("await", UNCERTAIN, FOREVER) == [LOST], "it learns"
        self.old("tx_begin")  # in a new session
        self.old("tx_guard", self.name, self.sequencer)
        transfer(self.old, self.account)
        self.old.refused("TXC_ELOST")
        self.old.fails("TXC_ELOST", "release")
        assert balances(self.cluster, self.account) == (BALANCE - moved - 100, BALANCE + moved + 100), "the balances"


@with_databases
def test_holder_stopped_in_mid_commit(cluster):
    """All at once, so that their leases end together."""
    takeovers = [Takeover(cluster, account, *stop) for account, stop in enumerate(STOPS, 10)]
    for step in (Takeover.succeed, Takeover.wake):
        for takeover in takeovers:
            print(f"{step.__name__}: {takeover.what}")
            step(takeover)
    await_nothing_prepared(cluster)


@with_databases
def test_lock_waits_for_the_last_branch(cluster):
    """The commit is decided, and the lock released, but an agent cannot commit its branch yet."""
    holder, successor = shells(cluster, 2)
    sequencer = holder.acquire("/fence")
    holder("tx_begin", 0, DECISION_LOGGED)
    holder("tx_guard", "/fence", sequencer)
    transfer(holder, 2, "tx_exec_last")
    with stopped(cluster.processes["agent_my"]):
        holder("tx_commit")
        holder("release")
        successor.fails("TXC_ELOCKED", "acquire", "/fence", 0, 0)
    successor.acquire("/fence")
    assert balances(cluster, 2) == (BALANCE - 5, BALANCE + 5), "the balances"


@with_databases
def test_lock_outlasts_the_lease_of_a_decided_holder(cluster):
    """The agent stops with the holder: otherwise it would commit the enlisted branch before the lease ends."""
    successor = Shell(cluster)
    agent = cluster.processes["agent_my"]
    holder = Shell(cluster, "stop before 1 XA COMMIT", BANK_ENLIST_VICTIMS=f"{agent.pid} 0")
    sequencer = holder.acquire("/decided")
    position = holder.put("/decided", "alive", flags=EPHEMERAL)
    holder("tx_begin")
    holder("tx_guard", "/decided", sequencer)
    transfer(holder, 3, "tx_enlist")
    try:
        holder.send("tx_commit")
        assert successor("watch", "/decided", position, FOREVER)[1].deleted == 1, "its session ends"
        successor.fails("TXC_ELOCKED", "acquire", "/decided", 0, 0)
    finally:
        agent.signal(signal.SIGCONT)
    successor.acquire("/decided")
    assert balances(cluster, 3) == (BALANCE - 5, BALANCE + 5), "the balances"
    holder.wake()
    holder.answer()


@with_databases
def test_client_stopped_with_a_cache(cluster):
    """The put waits for one lease at most: soon afterwards it would give up."""
    reader, bystander = shells(cluster, 2)
    one = Shell(cluster, timeout_ms=1000 * (LEASE + MARGIN))
    one.put("/setting", "old")
    reader.put("/alive", "x", flags=EPHEMERAL)
    for shell in (reader, bystander):
        shell.cache("/setting")
    position = bystander("get", "/alive", CACHED)[0]
    reader.stop()
    reader.send("get", "/setting", CACHED)  # it reads as soon as it wakes up
    one.put("/setting", "new")
    reader.wake()
    assert (reader.answer()[1].data, bystander.get("/setting", CACHED).data) == ("new", "new"), "both read"
    reader.stop()
    assert one("watch", "/alive", position, FOREVER)[1].deleted == 1, "its ephemeral entry is deleted"
    bystander.fails("TXC_ENOENTRY", "get", "/alive", CACHED)
    reader.wake()


@with_databases
def test_holder_without_a_leader(cluster):
    one = Shell(cluster)
    one.acquire("/u")
    with stopped(cluster.processes["txcoord"]):
        assert one("await", HELD, FOREVER) == [UNCERTAIN], "the lease runs out"
    assert one("await", UNCERTAIN, FOREVER) != [UNCERTAIN], "the leader tells"


@on_cluster("last_resource", settings={"lease": "600s", "last_resource": True})
def test_last_resource(cluster):
    one = Shell(cluster)
    sequencer = one.acquire("/last")
    for command in ("tx_exec", "tx_exec_last"):
        for banks in (BANKS, BANKS[:1]):
            one("tx_begin")
            one("tx_guard", "/last", sequencer)
            transfer(one, 1, command, banks)
            one.refused("TXC_EMODE")
    await_nothing_prepared(cluster)
    assert balances(cluster) == (BALANCE, BALANCE), "nothing is committed"


# --- three replicas ---------------------------------------------------------------------------------------------------


@on_cluster("three_replicas", agents=(), replicas=3, settings={"lease": "6s"})
def test_leader_killed(cluster):
    one, holder, first, second, watcher, reader = shells(cluster, 6)
    sequencer = holder.acquire("/killed")
    holder.put("/ephemeral", "x", flags=EPHEMERAL)
    for shell in (first, second):
        enqueue(cluster, shell, "/killed")
    position = one.put("/killed", "start")
    for data in ("once", "twice"):
        reader.cache("/killed")
        watcher.send("watch", "/killed", position, FOREVER)
        leader = cluster.group.leader()
        cluster.group.kill(leader)
        one("tx_begin")
        one("tx_guard", "/killed", sequencer)
        one("tx_put", "/killed", data, position)
        one("tx_commit")
        assert (reader.get("/killed", CACHED).data, watcher.answer()[1].data) == (data, data), "the cache and the watch"
        position = one.get("/killed").version
        assert (holder("await", UNCERTAIN, FOREVER), one.get("/ephemeral").data) == ([HELD], "x"), "the holder"
        cluster.group.start(leader)
        cluster.group.await_caught_up(leader)
    for releases, waiting in ((holder, [first, second]), (first, [second])):
        assert not any(shell.has_answer() for shell in waiting), "the others wait"
        releases("release")
        assert waiting[0].answer()[0] > position, "the sequencer is above all earlier numbers"


@pytest.mark.slow
@on_cluster("three_replicas", agents=(), replicas=3, settings={"lease": f"{LEASE}s"})
def test_leader_killed_while_a_client_is_stopped(cluster):
    """The new leader does not know what the client caches, or how much is left of its lease."""
    one, sleeper, successor = shells(cluster, 3)
    one.put("/z", "old")
    sleeper.acquire("/z")
    sleeper.cache("/z")
    sleeper.stop()
    cluster.group.kill(cluster.group.leader())
    successor.send("acquire", "/z", 0, FOREVER)
    one.put("/z", "new")
    successor.answer()
    sleeper.send("state")
    sleeper.wake()
    assert sleeper.answer() != [HELD], "it does not say held"
    assert sleeper.get("/z", CACHED).data == "new", "it reads"


# --- keys -------------------------------------------------------------------------------------------------------------


def keyed():
    keys = Keyed(1, {})
    for name, rights in (("owner", "names=/"), ("shop", "names=/shop/,/barrier read=/settings/ quota=3")):
        keys.lines[name] = f"{keys.new('client', name).strip()} {rights}\n"
    keys.write()
    return keys


@on_cluster("keys", agents=(), network=keyed, settings={"lease": "600s"})
def test_rights_and_quota_of_a_key(cluster):
    keys = cluster.network
    owner, shop = (Shell(cluster, TXCOORD_KEY=keys.key(name), TXCOORD_KEYRING=keys.keyring)
                   for name in ("owner", "shop"))
    sequencer = owner.acquire("/secret")
    for name in ("/secret", "/settings/a"):
        owner.put(name, "x")
    assert shop.cache("/settings/a") == "x", "it may read"
    for words in (("get", "/secret"), ("get", "/secret", CACHED), ("list", "/s"), ("watch", "/s", sequencer, 0),
                  ("put", "/settings/a", "y", ANY), ("delete", "/settings/a", ANY), ("acquire", "/settings/a", 0, 0)):
        shop.fails("TXC_EPERM", *words)
    for words in (("tx_put", "/settings/a", "y", ANY), ("tx_delete", "/secret", ANY),
                  ("tx_check", "/secret", NO_ENTRY)):
        shop("tx_begin")
        shop(*words)
        shop.refused("TXC_EPERM")
    shop.put("/shop/a", "x")
    shop.acquire("/shop/lock")
    shop.fails("TXC_ELIMIT", "put", "/shop/b", "x", ANY)
    shop.fails("TXC_ELIMIT", "acquire", "/shop/other", 0, 0)
    shop("release")
    shop.put("/shop/b", "x")
