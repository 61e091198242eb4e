# SPDX-License-Identifier: Apache-2.0
"""Entries and locks as operators see them: txctl, the metrics, and the rights of keys.  Three replicas on TCP."""
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import urllib.request
from unittest import mock

import pytest

import txcoord
from cluster import Cluster, Process, balances, poll
from databases import free_port
from keys import Keyed
from paths import PYTHONPATH
from processes import has_ended
from shop import listens
from txcoord.codes import Code

KEYS = (("operator", "anna", "--names", "/"), ("operator", "plain"), ("monitor", "prometheus"),
        ("client", "shop", "--rm", "bank_pg,bank_my", "--names", "/shop/", "--read", "/settings/"),
        ("client", "small", "--names", "/small/", "--quota", "2"))
# Prints its sequencer and the number of a child, and waits for the child.
HOLD = "sh", "-c", "sleep 600 & echo $TXCOORD_SEQUENCER $!; wait"
# The same, but the child has a session of its own, has lost its parent, and ignores SIGTERM.
STUBBORN = "sh", "-c", """(setsid sh -c 'trap "" TERM; echo $TXCOORD_SEQUENCER $$; exec sleep 600' &); exec sleep 600"""
# Caches an entry, and pauses.  The session may cache once that is in the log: the deletion comes behind it there.
CACHE = """import contextlib, os, signal, sys, txcoord
client = txcoord.Client(sys.argv[1])
for _ in range(2):
    client.get_entry("/settings/cached", cached=True)
    with contextlib.suppress(txcoord.NoEntry):
        client.delete_entry("/shop/none")
os.kill(os.getpid(), signal.SIGSTOP)
"""


def command(cluster, words, who):
    """How txctl is started with somebody's key."""
    return {"args": [cluster.program("txctl"), "-C", cluster.endpoint, *words],
            "env": cluster.environment() | {"TXCOORD_KEY": cluster.network.key(who)}}


def txctl(cluster, *words, who="anna", data=b"", status=0):
    """Its output, in bytes; or its errors, if it is to fail with this status."""
    done = subprocess.run(**command(cluster, words, who), input=data, capture_output=True, timeout=60, check=False)
    assert done.returncode == status, f"txctl {' '.join(words)} ends with {status}: {done}"
    return done.stderr.decode() if status else done.stdout


def ask(cluster, *words, who="anna"):
    return json.loads(txctl(cluster, "--json", *words, who=who))


class Running(Process):
    """A txctl in the background."""

    def __init__(self, cluster, *words):
        how = command(cluster, words, "anna")
        super().__init__(how["args"], cluster.path(f"txctl{len(cluster.others)}.out"), env=how["env"],
                         cwd=cluster.path(""), start_new_session=True)
        cluster.others.append(self)

    def lines(self, count=0):
        """Its output, once that has so many lines."""
        def read():
            with open(self.log, encoding="utf-8") as file:
                return file.read().split("\n")[:-1]
        poll(lambda: len(read()) >= count, 30, f"{self.arguments[3:]} prints {count} lines")
        return read()

    def keeper(self):
        """The child of "lock run" that holds the lock."""
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/status", "rb") as status:
                if f"\nPPid:\t{self.pid}\n".encode() in status.read():
                    return int(pid)
        pytest.fail("txctl has no child")

    def holds(self):
        """What HOLD prints."""
        return [int(word) for word in self.lines(1)[0].split()]


def queue(cluster, lock):
    return [one for one in ask(cluster, "lock", "list", who="prometheus")["acquisitions"] if one["lock"] == lock]


def enqueue(cluster, lock, *options, what=HOLD):
    """A command that holds the lock, or waits for it."""
    before = len(queue(cluster, lock))
    process = Running(cluster, "lock", "run", *options, lock, *what)
    poll(lambda: len(queue(cluster, lock)) > before, 30, "the request is in the queue")
    return process


def metrics(cluster):
    """txgate leaves the leader's figures out if the leader is slow to answer."""
    def read():
        with urllib.request.urlopen(f"http://{cluster.gate}/metrics", timeout=30) as answer:
            found = {name: float(value)
                     for name, value in re.findall(r"^txcoord_(\w+) (\S+)$", answer.read().decode(), re.M)}
        return "entries" in found and found
    return poll(read, 30, "the metrics have the leader's figures")


def is_logged(cluster, text):
    return any(text in cluster.tail(cluster.group.name(number), 1000) for number in cluster.group.members)


def shop(cluster):
    return txcoord.Client(cluster.endpoint, key=cluster.network.key("shop"))


def guarded_transfer(cluster, lock, sequencer, returns=txcoord.CommitReturn.COMPLETED):
    """The result of its commit, the cause, and its gtrid."""
    with shop(cluster) as client, contextlib.closing(client.begin(commit_return=returns)) as tx:
        for rm, sign in ("bank_pg", "-"), ("bank_my", "+"):
            tx.execute(rm, f"UPDATE acct SET bal = bal {sign} 1 WHERE id = 1")
        tx.guard(lock, sequencer)
        try:
            tx.commit(wait=30)
        except txcoord.Error as error:
            return error.code, error.cause, tx.gtrid
        return Code.OK, Code.OK, tx.gtrid


def records(cluster, *words):
    """What history or log dump prints of the leader's log."""
    lines = txctl(cluster, "--json", *words, cluster.group.log(cluster.group.leader())).splitlines()
    return [json.loads(line) for line in lines]


@contextlib.contextmanager
def started(agents, lease):
    """A cluster with keys.  Its attribute `gate` is the address of a txgate."""
    keys = Keyed(3, agents)
    for role, name, *options in KEYS:
        keys.new(role, name, *options)
    keys.write()
    with mock.patch.dict(os.environ, TXCOORD_KEYRING=keys.keyring), \
            Cluster(replicas=3, agents=tuple(agents), network=keys, settings={"lease": lease}) as cluster:
        if agents:
            cluster.start_databases(rows=10)
        cluster.start_daemons()
        port = free_port()
        cluster.gate = f"127.0.0.1:{port}"
        cluster.others.append(Process([cluster.program("txgate"), "--listen", cluster.gate, "-C", cluster.endpoint],
                                      cluster.path("txgate.log"),
                                      env=os.environ | {"TXCOORD_KEY": keys.key("prometheus")}))
        poll(lambda: listens(port), 30, "txgate listens")
        yield cluster


@pytest.fixture(scope="module")
def cluster():
    with started({"pg": "bank_pg", "my": "bank_my"}, lease="4s") as cluster:
        yield cluster


def test_a_foreign_guard_rolls_back(cluster):
    """This test comes first, because a replica logs only the first few refusals in ten seconds."""
    holder, before = enqueue(cluster, "/foreign"), balances(cluster)
    result = guarded_transfer(cluster, "/foreign", holder.holds()[0])
    assert result[:2] == (Code.ROLLED_BACK, Code.EPERM) and balances(cluster) == before, f"it is refused: {result}"
    assert is_logged(cluster, "refused COMMIT of client shop"), "the refusal is logged"
    holder.stop()


# --- entries


def test_an_entry_changes_only_with_the_expected_version(cluster):
    first = int(txctl(cluster, "entry", "put", "/n/a", "one", "--expect", "0"))
    assert "TXC_ECONFLICT" in txctl(cluster, "entry", "put", "/n/a", "two", "--expect", "0", status=2), "it exists now"
    second = ask(cluster, "entry", "put", "/n/a", "two", "--expect", str(first))["version"]
    txctl(cluster, "entry", "delete", "/n/a", "--expect", str(first), status=2)
    entry = ask(cluster, "entry", "get", "/n/a")
    assert (entry["data"], entry["version"]) == ("two", second) and second > first, f"the second change stands: {entry}"
    txctl(cluster, "entry", "delete", "/n/a", "--expect", str(second))
    assert "TXC_ENOENTRY" in txctl(cluster, "entry", "get", "/n/a", status=2), "it is gone"

    def history():
        return [(line["items"][0]["kind"], line.get("refused")) for line in records(cluster, "history")
                if line["type"] == "KV" and line["items"][0].get("name") == "/n/a"]

    poll(lambda: len(history()) >= 5, 30, "the leader has written the last change to its own log")
    assert history() == [("put", None), ("put", "TXC_ECONFLICT"), ("put", None),
                         ("delete", "TXC_ECONFLICT"), ("delete", None)], "history has the refusals"
    text = txctl(cluster, "history", cluster.group.log(cluster.group.leader()))
    assert b"[delete /n/a] refused: TXC_ECONFLICT" in text, f"also as text: {text}"


def test_an_entry_has_any_bytes(cluster):
    data = bytes(range(256)) * 16
    txctl(cluster, "entry", "put", "/bytes/all", data=data)
    txctl(cluster, "entry", "put", "/bytes/all", data=data + b"x", status=1)
    txctl(cluster, "entry", "put", "/bytes/empty")
    txctl(cluster, "entry", "put", "/bytes/minus", "--", "-1")
    assert txctl(cluster, "entry", "get", "/bytes/all") == data, "they come back"
    entries = [(entry["name"], entry.get("data"), entry.get("hex"))
               for entry in ask(cluster, "entry", "list", "/bytes/")["entries"]]
    assert entries == [("/bytes/all", None, data.hex()), ("/bytes/empty", "", None), ("/bytes/minus", "-1", None)], \
        "also in JSON"
    assert re.search(rb"/bytes/all .* 4096 ", txctl(cluster, "entry", "list", "/bytes/")), "the list has the size"


def test_a_watch_prints_the_entries_and_their_changes(cluster):
    version = int(txctl(cluster, "entry", "put", "/w/a", "one"))
    text, lines = Running(cluster, "entry", "watch", "/w/"), Running(cluster, "--json", "entry", "watch", "/w/")
    poll(lambda: metrics(cluster)["watches"] == 2, 30, "the metrics count both")
    txctl(cluster, "entry", "put", "/x", "other")
    txctl(cluster, "entry", "put", "/w/b", "two")
    txctl(cluster, "entry", "delete", "/w/a")
    seen = [(one["event"], one["name"], one.get("data")) for one in map(json.loads, lines.lines(3))]
    assert seen == [("put", "/w/a", "one"), ("put", "/w/b", "two"), ("delete", "/w/a", None)], "in order"
    assert text.lines(3)[0] == f"put /w/a {version}" and text.lines()[2].startswith("delete /w/a "), "also as text"
    assert metrics(cluster)["entries"] == len(ask(cluster, "entry", "list", "/")["entries"])
    text.stop()
    lines.stop()


def change_behind_a_paused_cache(cluster):
    """Returns the paused reader, and the writer."""
    txctl(cluster, "entry", "put", "/settings/cached", "old")
    more = {"TXCOORD_KEY": cluster.network.key("shop"), "PYTHONPATH": PYTHONPATH}
    reader = Process([sys.executable, "-B", "-c", CACHE, cluster.endpoint], cluster.path("reader.log"),
                     env=os.environ | more)
    cluster.others.append(reader)
    assert os.WIFSTOPPED(os.waitpid(reader.pid, os.WUNTRACED)[1]), f"the reader pauses: {cluster.tail('reader')}"
    return reader, Running(cluster, "entry", "put", "/settings/cached", "new")


def test_a_change_waits_for_a_paused_cache():
    """This cluster has a long lease, so that the change still waits when a slow machine looks at it."""
    with started({}, lease="600s") as cluster:
        reader, _ = change_behind_a_paused_cache(cluster)
        poll(lambda: metrics(cluster)["entry_changes_waiting"] == 1, 30, "the metrics count the change")
        said = txctl(cluster, "waits").decode()
        assert re.search(rf"/settings/cached waits for a cache.*\[{reader.pid}\]", said, re.S), \
            f"waits names the entry and the reader: {said}"


def test_a_change_is_made_when_the_lease_of_a_paused_cache_has_ended(cluster):
    reader, writer = change_behind_a_paused_cache(cluster)
    assert writer.child.wait(30) == 0, f"it is made: {writer.lines()}"
    reader.kill()


# --- lock run


def test_lock_run_passes_arguments_and_the_status_on(cluster):
    out = txctl(cluster, "lock", "run", "/l/a", "--wait", "5s", "sh", "-c", 'echo "$TXCOORD_LOCK $0"; cat', "--json",
                data=b"in")
    assert out == b"/l/a --json\nin", "the command has its options and its input"
    txctl(cluster, "lock", "run", "/l/a", "--", "sh", "-c", "exit 42", status=42)
    txctl(cluster, "lock", "run", "/l/a", "sh", "-c", "kill -USR1 $$", status=128 + signal.SIGUSR1)
    txctl(cluster, "lock", "run", "/l/a", "/no/such/program", status=127)
    assert not queue(cluster, "/l/a"), "the lock is free"


def test_a_signal_passes_the_lock_on_in_order(cluster):
    holder = enqueue(cluster, "/l/b")
    readers = [enqueue(cluster, "/l/b", "--shared") for _ in range(2)]
    sequencer, child = holder.holds()
    seen = [(one["state"], one["mode"], one["sequencer"]) for one in queue(cluster, "/l/b")]
    assert seen == [("holds", "exclusive", sequencer)] + [("waits", "shared", None)] * 2, "the list has the queue"
    poll(lambda: [re.findall(r"\[(\d+)\]@", one["client"]) for one in queue(cluster, "/l/b")] ==
         [[str(one.keeper())] for one in (holder, *readers)], 30, "and the processes")
    for wait in "0", "1s":
        txctl(cluster, "lock", "run", "--wait", wait, "/l/b", "true", status=124)
    assert enqueue(cluster, "/l/b").stop() == 128 + signal.SIGTERM, "a signal ends the wait"
    assert len(queue(cluster, "/l/b")) == 3, f"and the request has left the queue: {queue(cluster, '/l/b')}"
    assert "nothing to break" in txctl(cluster, "-y", "lock", "break", "/l/b", status=2), \
        "a holder's lock is not broken"
    assert holder.stop() == 128 + signal.SIGTERM, "the command gets the signal"
    assert [one["state"] for one in queue(cluster, "/l/b")] == ["holds"] * 2, "the lock has passed on already"
    poll(lambda: has_ended(child), 30, "the command's child ends, too")
    for reader in readers:
        assert reader.holds()[0] > sequencer, "the sequencer rises"
        reader.signal(signal.SIGHUP)
        reader.child.wait(30)
    assert not queue(cluster, "/l/b"), "the lock is free"


def next_holder(cluster, lock, pid):
    """Waits for the lock.  Its command fails if the process still exists."""
    return enqueue(cluster, lock, what=("sh", "-c", f"! test -e /proc/{pid}"))


def test_no_signal_leaves_the_job_beside_the_next_holder(cluster):
    ways = {name: lambda holder, name=name: holder.signal(signal.Signals[name])
            for name in "SIGKILL SIGTERM SIGHUP SIGPIPE SIGUSR1 SIGUSR2 SIGALRM SIGXCPU SIGRTMIN".split()}
    ways["SIGKILL to the group"] = lambda holder: os.killpg(holder.pid, signal.SIGKILL)
    ways["SIGKILL to the keeper"] = lambda holder: os.kill(holder.keeper(), signal.SIGKILL)
    holders = {name: enqueue(cluster, f"/s/{number}", what=STUBBORN) for number, name in enumerate(ways)}
    children = {name: holder.holds()[1] for name, holder in holders.items()}
    try:
        waiters = {name: next_holder(cluster, f"/s/{number}", children[name]) for number, name in enumerate(ways)}
        for name, way in ways.items():
            way(holders[name])
        beside = [name for name, waiter in waiters.items() if waiter.child.wait(60) != 0]
        assert not beside, f"the job has ended before the next one begins: {beside}"
    finally:
        for child in children.values():
            if not has_ended(child):
                os.kill(child, signal.SIGKILL)


def test_children_do_not_outlive_the_command(cluster):
    child = int(txctl(cluster, "lock", "run", "/l/f", "sh", "-c", "setsid sleep 30 >/dev/null 2>&1 & echo $!"))
    assert has_ended(child), "the child has ended"


def test_a_late_signal_does_not_stop_the_release(cluster):
    """Ctrl-C reaches the command at once, and the keeper through txctl, so the keeper can get it after the command's
    end.  Here the paused keeper finds an ended command and two signals, of which it takes only one before the
    release."""
    holder = enqueue(cluster, "/l/g", what=("sh", "-c", "echo $$; exec sleep 600"))
    child, keeper = holder.holds()[0], holder.keeper()
    holder.signal(signal.SIGSTOP)
    os.waitpid(holder.pid, os.WUNTRACED)
    os.kill(keeper, signal.SIGSTOP)
    os.kill(child, signal.SIGKILL)
    poll(lambda: has_ended(child), 30, "the command ends")
    for number in signal.SIGHUP, signal.SIGTERM:
        os.kill(keeper, number)
    holder.signal(signal.SIGCONT)
    status = holder.child.wait(30)
    assert not queue(cluster, "/l/g"), "the lock is free"
    assert status == 128 + signal.SIGKILL, "txctl has the command's status"


def test_a_paused_txctl_keeps_its_lock(cluster):
    """The third holder is paused with its keeper.  Its loss shows that a lease has passed."""
    holders = {lock: enqueue(cluster, lock) for lock in ("/p/txctl", "/p/keeper", "/p/both")}
    children = {lock: holder.holds()[1] for lock, holder in holders.items()}
    keeper = holders["/p/both"].keeper()
    holders["/p/txctl"].signal(signal.SIGSTOP)
    os.kill(holders["/p/keeper"].keeper(), signal.SIGSTOP)
    holders["/p/both"].signal(signal.SIGSTOP)
    os.waitpid(holders["/p/both"].pid, os.WUNTRACED)
    os.kill(keeper, signal.SIGSTOP)
    txctl(cluster, "lock", "run", "/p/both", "true")
    assert is_logged(cluster, "loses the lock /p/both"), "the loss is logged"
    holders["/p/both"].signal(signal.SIGCONT)
    assert holders["/p/both"].child.wait(30) == 125 and "may have been lost" in holders["/p/both"].lines()[-1], \
        "txctl says so"
    assert has_ended(children["/p/both"]), "and has ended its job"
    for lock in "/p/txctl", "/p/keeper":
        txctl(cluster, "lock", "run", "--wait", "0", lock, "true", status=124)
        assert holders[lock].stop() == 128 + signal.SIGTERM, \
            f"the job of {lock} has run all the time: {holders[lock].lines()}"


# --- rights


def test_a_key_has_only_its_prefixes(cluster):
    txctl(cluster, "entry", "put", "/settings/a", "one")
    txctl(cluster, "entry", "put", "/shop/a", "two", who="shop")
    assert txctl(cluster, "entry", "get", "/settings/a", who="shop") == b"one", "it reads"
    assert len(ask(cluster, "entry", "list", "/shop/", who="shop")["entries"]) == 1, "it lists"
    for who, words in (("shop", "entry put /settings/a two"), ("shop", "entry get /small/a"),
                       ("shop", "entry delete /settings/a"),
                       ("shop", "lock run /settings/a true"), ("shop", "entry list /shop"), ("shop", "entry watch /"),
                       ("plain", "entry get /shop/a"), ("shop", "lock list"), ("prometheus", "-y lock break /shop/a")):
        assert "TXC_EPERM" in txctl(cluster, *words.split(), who=who, status=2), f"{who} may not {words}"
    assert txctl(cluster, "entry", "get", "/settings/a") == b"one", "nothing has changed"
    for message in "KV_CHANGE", "KV_READ":
        assert is_logged(cluster, f"refused {message} of client shop"), f"the refusal is logged: {message}"


def test_a_key_has_a_quota(cluster):
    for name in "aba":
        txctl(cluster, "entry", "put", f"/small/{name}", "x", who="small")
    for words in "entry put /small/c x", "lock run /small/c true":
        assert "quota=" in txctl(cluster, *words.split(), who="small", status=2), f"it may not {words}"
    txctl(cluster, "entry", "delete", "/small/a", who="small")
    txctl(cluster, "lock", "run", "/small/c", "true", who="small")


def test_a_long_line_for_the_keyring_is_not_cut(cluster):
    prefixes = ",".join(f"/{'a' * 100}{number}/" for number in range(20))
    line = txctl(cluster, "key", "new", "client", "long", cluster.path("long.key"), "--names", prefixes, "--quota", "5")
    assert line.decode().endswith(f" client long names={prefixes} quota=5\n"), f"it has all prefixes: {line}"
    txctl(cluster, "key", "new", "monitor", "wrong", cluster.path("wrong.key"), "--read", "/", status=1)


def test_status_tells_a_refusal_from_silence(cluster):
    said = txctl(cluster, "-C", cluster.group.socket(1), "status", who="shop", status=2)
    assert "only the keys of operators and monitors" in said, f"it gives the reason: {said}"


# --- guarded commits


def test_txsql_guards_with_the_lock_of_lock_run(cluster):
    def transfer(guard, status, *before):
        script = f"\\begin\n{guard}\n@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 1;\n\\commit\n"
        how = command(cluster, before, "shop")
        how["args"] = (how["args"] if before else []) + [cluster.program("txsql"), "-k", "-C", cluster.endpoint]
        done = subprocess.run(**how, input=script, text=True, capture_output=True, timeout=60)
        assert bool(done.returncode) == bool(status), f"{guard} ends as it should: {done}"

    money = balances(cluster)[0]
    transfer("\\guard", 0, "lock", "run", "/shop/sql")
    for guard in "\\guard", "\\guard /shop/sql 5", "\\guard /shop/sql five":
        transfer(guard, 1)
    assert balances(cluster)[0] == money - 1, "only the first has committed"


def test_a_failed_guard_is_not_called_committed(cluster):
    holder = enqueue(cluster, "/shop/g")
    sequencer = holder.holds()[0]
    good = guarded_transfer(cluster, "/shop/g", sequencer)
    holder.stop()
    bad = guarded_transfer(cluster, "/shop/g", sequencer)
    assert good[0] == Code.OK and bad[:2] == (Code.ROLLED_BACK, Code.ELOST), f"only the first commits: {(good, bad)}"
    items = [{"kind": "guard", "name": "/shop/g", "sequencer": sequencer}]

    def told(*words):
        return {line["gtrid"]: line["type"] for line in records(cluster, *words) if line.get("items") == items}

    poll(lambda: told("history") == {good[2]: "COMMIT", bad[2]: "ABORT"}, 30, "history has both outcomes")
    assert told("log", "dump") == {good[2]: "COMMIT_IF", bad[2]: "COMMIT_IF"}, "the dump claims no outcome"


@pytest.mark.slow
def test_a_lock_waits_for_a_stopped_agent_until_it_is_broken(cluster):
    cluster.processes["agent_my"].stop()
    cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    before, holder, waiter = balances(cluster), enqueue(cluster, "/shop/l"), enqueue(cluster, "/shop/l")
    gtrid = guarded_transfer(cluster, "/shop/l", holder.holds()[0], txcoord.CommitReturn.DECISION_LOGGED)[2]
    poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent dies before it commits")
    holder.stop()
    released, waits = queue(cluster, "/shop/l")
    assert (released["state"], released["oldest"]["gtrid"], waits["state"]) == ("released", gtrid, "waits"), \
        "the lock stays"
    for words in ("waits",), ("lock", "list"):
        said = txctl(cluster, "--timeout", "5s", *words).decode()
        assert re.search(f"lock /shop/l .* 1 requests wait.*{gtrid}.*bank_my: its acknowledgement", said, re.S), \
            f"{words} says why: {said}"
    now = metrics(cluster)
    assert (now["locks"], now["lock_waiters"], now["locks_obstructed"]) == (1, 1, 1), f"the metrics count it: {now}"
    assert "can read old rows" in txctl(cluster, "lock", "break", "/shop/l", status=1), "txctl names the risk"
    assert not waiter.lines() and len(queue(cluster, "/shop/l")) == 2, "and does nothing without a yes"
    txctl(cluster, "--yes", "lock", "break", "/shop/l")
    assert [one["state"] for one in queue(cluster, "/shop/l")] == ["holds"] and waiter.holds(), "the lock has passed on"
    assert balances(cluster)[1] == before[1], "the risk is real"
    assert is_logged(cluster, "breaks the lock /shop/l"), "it is logged"
    txctl(cluster, "--yes", "lock", "break", "/shop/l", status=2)
    said = txctl(cluster, "-C", f"ipc://{cluster.path('nobody')}", "--timeout", "100ms", "--yes", "lock", "break",
                 "/shop/l", status=1)
    assert "may have been broken" in said, f"without an answer txctl claims nothing: {said}"
    waiter.stop()
    cluster.start_agent("my")
    poll(lambda: balances(cluster) == (before[0] - 1, before[1] + 1), 30, "the transaction ends nevertheless")


# --- the last test, because it kills all replicas


def test_a_command_ends_when_no_leader_answers(cluster):
    """The lock is only uncertain: nobody is left to say that it is lost."""
    holder = enqueue(cluster, "/l/e")
    child = holder.holds()[1]
    for number in cluster.group.members:
        cluster.group.kill(number)
    assert "may have been lost" in holder.lines(2)[1], f"txctl says so: {holder.lines()}"
    poll(lambda: has_ended(child), 30, "the command ends")
    assert holder.stop(10) == 128 + signal.SIGTERM, "a signal ends the wait for the release"
