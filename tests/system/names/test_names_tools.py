#!/usr/bin/python3
"""Nodes and locks as operators see them: txctl, the metrics, and the rights of keys.  Three replicas on TCP.

usage: tests/system/names/test_names_tools.py [PATTERN]   from the build folder
"""
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import urllib.request

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
sys.path[:0] = [os.path.join(TOP, "tests", "lib"), os.path.join(TOP, "contrib", "python")]
os.environ.setdefault("TXCOORD_LIBRARY", os.path.abspath("src/libtxcoord/.libs/libtxcoord.so.0"))
import txcoord  # noqa: E402
from cases import balances, check, run  # noqa: E402
from cluster import Cluster, Failure, Process, poll  # noqa: E402
from databases import free_port  # noqa: E402
from keys import Keyed  # noqa: E402
from processes import has_ended  # noqa: E402
from txcoord.codes import Code  # noqa: E402

KEYS = (("operator", "anna", "--names", "/"), ("operator", "plain"), ("monitor", "prometheus"),
        ("client", "shop", "--rm", "bank_pg,bank_my", "--names", "/shop/", "--read", "/settings/"),
        ("client", "small", "--names", "/small/", "--quota", "2"))
GATE = f"127.0.0.1:{free_port()}"
# Prints its sequencer and the number of a child, and waits for the child.
HOLD = "sh", "-c", "sleep 600 & echo $TXCOORD_SEQUENCER $!; wait"
# The same, but the child has a session of its own, has lost its parent, and ignores SIGTERM.
STUBBORN = "sh", "-c", """(setsid sh -c 'trap "" TERM; echo $TXCOORD_SEQUENCER $$; exec sleep 600' &); exec sleep 600"""
# Caches a node, and pauses.  The session may cache once that is in the log: the deletion comes behind it there.
CACHE = """import contextlib, os, signal, sys, txcoord
client = txcoord.Client(sys.argv[1])
for _ in range(2):
    client.get_node("/settings/cached", cached=True)
    with contextlib.suppress(txcoord.NoNode):
        client.delete_node("/shop/none")
os.kill(os.getpid(), signal.SIGSTOP)
"""


def command(cluster, words, who):
    """How txctl is started with somebody's key."""
    return {"args": [cluster.program("txctl"), "-C", cluster.endpoint, *words],
            "env": cluster.environment() | {"TXCOORD_KEY": cluster.network.key(who)}}


def txctl(cluster, *words, who="anna", data=b"", status=0):
    """Its output, in bytes; or its errors, if it is to fail with this status."""
    done = subprocess.run(**command(cluster, words, who), input=data, capture_output=True, timeout=60, check=False)
    check(f"txctl {' '.join(words)} ends with {status}", done.returncode == status, done)
    return done.stderr.decode() if status else done.stdout


def ask(cluster, *words, who="anna"):
    return json.loads(txctl(cluster, "--json", *words, who=who))


class Running(Process):
    """A txctl in the background."""

    def __init__(self, cluster, *words):
        how = command(cluster, words, "anna")
        super().__init__(how["args"], cluster.path(f"txctl{len(cluster.others)}.out"), env=how["env"], cwd=cluster.path(""),
                         start_new_session=True)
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
        raise Failure("txctl has no child")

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


def metrics():
    with urllib.request.urlopen(f"http://{GATE}/metrics", timeout=30) as answer:
        return {name: float(value) for name, value in re.findall(r"^txcoord_(\w+) (\S+)$", answer.read().decode(), re.M)}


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


# --- nodes


def a_node_changes_only_with_the_expected_version(cluster):
    first = int(txctl(cluster, "node", "put", "/n/a", "one", "--expect", "0"))
    check("it exists now", "TXC_ECONFLICT" in txctl(cluster, "node", "put", "/n/a", "two", "--expect", "0", status=2))
    second = ask(cluster, "node", "put", "/n/a", "two", "--expect", str(first))["version"]
    txctl(cluster, "node", "delete", "/n/a", "--expect", str(first), status=2)
    node = ask(cluster, "node", "get", "/n/a")
    check("the second change stands", (node["data"], node["version"]) == ("two", second) and second > first, node)
    txctl(cluster, "node", "delete", "/n/a", "--expect", str(second))
    check("it is gone", "TXC_ENONODE" in txctl(cluster, "node", "get", "/n/a", status=2))
    seen = [(line["items"][0]["kind"], line.get("refused")) for line in records(cluster, "history")
            if line["type"] == "NAMES" and line["items"][0].get("name") == "/n/a"]
    check("history has the refusals", seen == [("put", None), ("put", "TXC_ECONFLICT"), ("put", None),
                                              ("delete", "TXC_ECONFLICT"), ("delete", None)], seen)
    text = txctl(cluster, "history", cluster.group.log(cluster.group.leader()))
    check("also as text", b"[delete /n/a] refused: TXC_ECONFLICT" in text, text)


def a_node_has_any_bytes(cluster):
    data = bytes(range(256)) * 16
    txctl(cluster, "node", "put", "/bytes/all", data=data)
    txctl(cluster, "node", "put", "/bytes/all", data=data + b"x", status=1)
    txctl(cluster, "node", "put", "/bytes/empty")
    txctl(cluster, "node", "put", "/bytes/minus", "--", "-1")
    check("they come back", txctl(cluster, "node", "get", "/bytes/all") == data)
    nodes = [(node["name"], node.get("data"), node.get("hex")) for node in ask(cluster, "node", "list", "/bytes/")["nodes"]]
    check("also in JSON", nodes == [("/bytes/all", None, data.hex()), ("/bytes/empty", "", None), ("/bytes/minus", "-1", None)])
    check("the list has the size", re.search(rb"/bytes/all .* 4096 ", txctl(cluster, "node", "list", "/bytes/")))


def a_watch_prints_the_nodes_and_their_changes(cluster):
    version = int(txctl(cluster, "node", "put", "/w/a", "one"))
    text, lines = Running(cluster, "watch", "/w/"), Running(cluster, "--json", "watch", "/w/")
    poll(lambda: metrics()["watches"] == 2, 30, "the metrics count both")
    txctl(cluster, "node", "put", "/x", "other")
    txctl(cluster, "node", "put", "/w/b", "two")
    txctl(cluster, "node", "delete", "/w/a")
    seen = [(one["event"], one["name"], one.get("data")) for one in map(json.loads, lines.lines(3))]
    check("in order", seen == [("put", "/w/a", "one"), ("put", "/w/b", "two"), ("delete", "/w/a", None)], seen)
    check("also as text", text.lines(3)[0] == f"put /w/a {version}" and text.lines()[2].startswith("delete /w/a "))
    check("the metrics count the nodes", metrics()["nodes"] == len(ask(cluster, "node", "list", "/")["nodes"]))
    text.stop()
    lines.stop()


def a_change_waits_for_a_paused_cache(cluster):
    txctl(cluster, "node", "put", "/settings/cached", "old")
    more = {"TXCOORD_KEY": cluster.network.key("shop"), "PYTHONPATH": os.path.join(TOP, "contrib", "python")}
    reader = Process([sys.executable, "-B", "-c", CACHE, cluster.endpoint], cluster.path("reader.log"), env=os.environ | more)
    cluster.others.append(reader)
    check("the reader pauses", os.WIFSTOPPED(os.waitpid(reader.pid, os.WUNTRACED)[1]), cluster.tail("reader"))
    writer = Running(cluster, "node", "put", "/settings/cached", "new")
    poll(lambda: metrics()["node_changes_waiting"] == 1, 30, "the metrics count the change")
    said = txctl(cluster, "waits").decode()
    check("waits names the node and the reader", re.search(rf"/settings/cached waits for a cache.*\[{reader.pid}\]", said, re.S), said)
    check("it is made when the lease has ended", writer.child.wait(30) == 0, writer.lines())
    reader.kill()


# --- lock run


def lock_run_passes_arguments_and_the_status_on(cluster):
    out = txctl(cluster, "lock", "run", "/l/a", "--wait", "5s", "sh", "-c", 'echo "$TXCOORD_LOCK $0"; cat', "--json", data=b"in")
    check("the command has its options and its input", out == b"/l/a --json\nin", out)
    txctl(cluster, "lock", "run", "/l/a", "--", "sh", "-c", "exit 42", status=42)
    txctl(cluster, "lock", "run", "/l/a", "sh", "-c", "kill -USR1 $$", status=128 + signal.SIGUSR1)
    txctl(cluster, "lock", "run", "/l/a", "/no/such/program", status=127)
    check("the lock is free", not queue(cluster, "/l/a"))


def a_signal_passes_the_lock_on_in_order(cluster):
    holder = enqueue(cluster, "/l/b")
    readers = [enqueue(cluster, "/l/b", "--shared") for _ in range(2)]
    sequencer, child = holder.holds()
    seen = [(one["state"], one["mode"], one["sequencer"]) for one in queue(cluster, "/l/b")]
    check("the list has the queue", seen == [("holds", "exclusive", sequencer)] + [("waits", "shared", None)] * 2, seen)
    poll(lambda: [re.findall(r"\[(\d+)\]@", one["client"]) for one in queue(cluster, "/l/b")] ==
         [[str(one.keeper())] for one in (holder, *readers)], 30, "and the processes")
    for wait in "0", "1s":
        txctl(cluster, "lock", "run", "--wait", wait, "/l/b", "true", status=124)
    check("a signal ends the wait", enqueue(cluster, "/l/b").stop() == 128 + signal.SIGTERM)
    check("and the request has left the queue", len(queue(cluster, "/l/b")) == 3, queue(cluster, "/l/b"))
    check("a holder's lock is not broken", "nothing to break" in txctl(cluster, "-y", "lock", "break", "/l/b", status=2))
    check("the command gets the signal", holder.stop() == 128 + signal.SIGTERM)
    check("the lock has passed on already", [one["state"] for one in queue(cluster, "/l/b")] == ["holds"] * 2)
    poll(lambda: has_ended(child), 30, "the command's child ends, too")
    for reader in readers:
        check("the sequencer rises", reader.holds()[0] > sequencer)
        reader.signal(signal.SIGHUP)
        reader.child.wait(30)
    check("the lock is free", not queue(cluster, "/l/b"))


def next_holder(cluster, lock, pid):
    """Waits for the lock.  Its command fails if the process still exists."""
    return enqueue(cluster, lock, what=("sh", "-c", f"! test -e /proc/{pid}"))


def no_signal_leaves_the_job_beside_the_next_holder(cluster):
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
        check("the job has ended before the next one begins", not beside, beside)
    finally:
        for child in children.values():
            if not has_ended(child):
                os.kill(child, signal.SIGKILL)


def children_do_not_outlive_the_command(cluster):
    child = int(txctl(cluster, "lock", "run", "/l/f", "sh", "-c", "setsid sleep 30 >/dev/null 2>&1 & echo $!"))
    check("the child has ended", has_ended(child))


def a_late_signal_does_not_stop_the_release(cluster):
    """Ctrl-C reaches the command at once, and the keeper through txctl, so the keeper can get it after the command's end.
    Here the paused keeper finds an ended command and two signals, of which it takes only one before the release."""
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
    check("the lock is free", not queue(cluster, "/l/g"))
    check("txctl has the command's status", status == 128 + signal.SIGKILL, status)


def a_paused_txctl_keeps_its_lock(cluster):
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
    check("the loss is logged", is_logged(cluster, "loses the lock /p/both"))
    holders["/p/both"].signal(signal.SIGCONT)
    check("txctl says so", holders["/p/both"].child.wait(30) == 125 and "may have been lost" in holders["/p/both"].lines()[-1])
    check("and has ended its job", has_ended(children["/p/both"]))
    for lock in "/p/txctl", "/p/keeper":
        txctl(cluster, "lock", "run", "--wait", "0", lock, "true", status=124)
        check(f"the job of {lock} has run all the time", holders[lock].stop() == 128 + signal.SIGTERM, holders[lock].lines())


def a_command_ends_when_no_leader_answers(cluster):
    """The lock is only uncertain: nobody is left to say that it is lost."""
    holder = enqueue(cluster, "/l/e")
    child = holder.holds()[1]
    for number in cluster.group.members:
        cluster.group.kill(number)
    check("txctl says so", "may have been lost" in holder.lines(2)[1], holder.lines())
    poll(lambda: has_ended(child), 30, "the command ends")
    check("a signal ends the wait for the release", holder.stop(10) == 128 + signal.SIGTERM)


# --- rights


def a_key_has_only_its_prefixes(cluster):
    txctl(cluster, "node", "put", "/settings/a", "one")
    txctl(cluster, "node", "put", "/shop/a", "two", who="shop")
    check("it reads", txctl(cluster, "node", "get", "/settings/a", who="shop") == b"one")
    check("it lists", len(ask(cluster, "node", "list", "/shop/", who="shop")["nodes"]) == 1)
    for who, words in (("shop", "node put /settings/a two"), ("shop", "node get /small/a"), ("shop", "node delete /settings/a"),
                       ("shop", "lock run /settings/a true"), ("shop", "node list /shop"), ("shop", "watch /"),
                       ("plain", "node get /shop/a"), ("shop", "lock list"), ("prometheus", "-y lock break /shop/a")):
        check(f"{who} may not {words}", "TXC_EPERM" in txctl(cluster, *words.split(), who=who, status=2))
    check("nothing has changed", txctl(cluster, "node", "get", "/settings/a") == b"one")
    for message in "NAMES_CHANGE", "NAMES_READ":
        check("the refusal is logged", is_logged(cluster, f"refused {message} of client shop"), message)


def a_key_has_a_quota(cluster):
    for name in "aba":
        txctl(cluster, "node", "put", f"/small/{name}", "x", who="small")
    for words in "node put /small/c x", "lock run /small/c true":
        check(f"it may not {words}", "quota=" in txctl(cluster, *words.split(), who="small", status=2))
    txctl(cluster, "node", "delete", "/small/a", who="small")
    txctl(cluster, "lock", "run", "/small/c", "true", who="small")


def a_long_line_for_the_keyring_is_not_cut(cluster):
    prefixes = ",".join(f"/{'a' * 100}{number}/" for number in range(20))
    line = txctl(cluster, "key", "new", "client", "long", cluster.path("long.key"), "--names", prefixes, "--quota", "5")
    check("it has all prefixes", line.decode().endswith(f" client long names={prefixes} quota=5\n"), line)
    txctl(cluster, "key", "new", "monitor", "wrong", cluster.path("wrong.key"), "--read", "/", status=1)


def status_tells_a_refusal_from_silence(cluster):
    said = txctl(cluster, "-C", cluster.group.socket(1), "status", who="shop", status=2)
    check("it gives the reason", "only the keys of operators and monitors" in said, said)


# --- guarded commits


def a_foreign_guard_rolls_back(cluster):
    holder, before = enqueue(cluster, "/foreign"), balances(cluster)
    result = guarded_transfer(cluster, "/foreign", holder.holds()[0])
    check("it is refused", result[:2] == (Code.ROLLED_BACK, Code.EPERM) and balances(cluster) == before, result)
    check("the refusal is logged", is_logged(cluster, "refused COMMIT of client shop"))
    holder.stop()


def txsql_guards_with_the_lock_of_lock_run(cluster):
    def transfer(guard, status, *before):
        script = f"\\begin\n{guard}\n@bank_pg UPDATE acct SET bal = bal - 1 WHERE id = 1;\n\\commit\n"
        how = command(cluster, before, "shop")
        how["args"] = (how["args"] if before else []) + [cluster.program("txsql"), "-k", "-C", cluster.endpoint]
        done = subprocess.run(**how, input=script, text=True, capture_output=True, timeout=60)
        check(f"{guard} ends as it should", bool(done.returncode) == bool(status), done)

    money = balances(cluster)[0]
    transfer("\\guard", 0, "lock", "run", "/shop/sql")
    for guard in "\\guard", "\\guard /shop/sql 5", "\\guard /shop/sql five":
        transfer(guard, 1)
    check("only the first has committed", balances(cluster)[0] == money - 1)


def a_failed_guard_is_not_called_committed(cluster):
    holder = enqueue(cluster, "/shop/g")
    sequencer = holder.holds()[0]
    good = guarded_transfer(cluster, "/shop/g", sequencer)
    holder.stop()
    bad = guarded_transfer(cluster, "/shop/g", sequencer)
    check("only the first commits", good[0] == Code.OK and bad[:2] == (Code.ROLLED_BACK, Code.ELOST), (good, bad))
    items = [{"kind": "guard", "name": "/shop/g", "sequencer": sequencer}]

    def told(*words):
        return {line["gtrid"]: line["type"] for line in records(cluster, *words) if line.get("items") == items}

    poll(lambda: told("history") == {good[2]: "COMMIT", bad[2]: "ABORT"}, 30, "history has both outcomes")
    check("the dump claims no outcome", told("log", "dump") == {good[2]: "COMMIT_IF", bad[2]: "COMMIT_IF"})


def a_lock_waits_for_a_stopped_agent_until_it_is_broken(cluster):
    cluster.processes["agent_my"].stop()
    cluster.start_agent("my", "--crash-at", "work.before.COMMIT")
    cluster.wait_ready()
    before, holder, waiter = balances(cluster), enqueue(cluster, "/shop/l"), enqueue(cluster, "/shop/l")
    gtrid = guarded_transfer(cluster, "/shop/l", holder.holds()[0], txcoord.CommitReturn.DECISION_LOGGED)[2]
    poll(lambda: not cluster.processes["agent_my"].running(), 30, "the agent dies before it commits")
    holder.stop()
    released, waits = queue(cluster, "/shop/l")
    check("the lock stays", (released["state"], released["oldest"]["gtrid"], waits["state"]) == ("released", gtrid, "waits"))
    for words in ("waits",), ("lock", "list"):
        said = txctl(cluster, "--timeout", "1s", *words).decode()
        check(f"{words} says why", re.search(f"lock /shop/l .* 1 requests wait.*{gtrid}.*bank_my: its acknowledgement", said, re.S), said)
    now = metrics()
    check("the metrics count it", (now["locks"], now["lock_waiters"], now["locks_obstructed"]) == (1, 1, 1), now)
    check("txctl names the risk", "can read old rows" in txctl(cluster, "lock", "break", "/shop/l", status=1))
    check("and does nothing without a yes", not waiter.lines() and len(queue(cluster, "/shop/l")) == 2)
    txctl(cluster, "--yes", "lock", "break", "/shop/l")
    check("the lock has passed on", [one["state"] for one in queue(cluster, "/shop/l")] == ["holds"] and waiter.holds())
    check("the risk is real", balances(cluster)[1] == before[1])
    check("it is logged", is_logged(cluster, "breaks the lock /shop/l"))
    txctl(cluster, "--yes", "lock", "break", "/shop/l", status=2)
    said = txctl(cluster, "-C", f"ipc://{cluster.path('nobody')}", "--timeout", "100ms", "--yes", "lock", "break", "/shop/l", status=1)
    check("without an answer txctl claims nothing", "may have been broken" in said, said)
    waiter.stop()
    cluster.start_agent("my")
    poll(lambda: balances(cluster) == (before[0] - 1, before[1] + 1), 30, "the transaction ends nevertheless")


def main():
    keys = Keyed(3, {"pg": "bank_pg", "my": "bank_my"})
    for role, name, *options in KEYS:
        keys.new(role, name, *options)
    keys.write()
    os.environ["TXCOORD_KEYRING"] = keys.keyring
    with Cluster(replicas=3, network=keys, settings={"lease": "4s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        cluster.others.append(Process([cluster.program("txgate"), "--listen", GATE, "-C", cluster.endpoint], cluster.path("txgate.log"),
                                      env=os.environ | {"TXCOORD_KEY": keys.key("prometheus")}))
        poll(lambda: cluster.tail("txgate"), 30, "txgate listens")
        # A replica logs only the first few refusals in ten seconds: the foreign guard comes first.
        return run([a_foreign_guard_rolls_back, a_node_changes_only_with_the_expected_version, a_node_has_any_bytes,
                    a_watch_prints_the_nodes_and_their_changes, a_change_waits_for_a_paused_cache,
                    lock_run_passes_arguments_and_the_status_on, a_signal_passes_the_lock_on_in_order,
                    no_signal_leaves_the_job_beside_the_next_holder, children_do_not_outlive_the_command,
                    a_late_signal_does_not_stop_the_release, a_paused_txctl_keeps_its_lock,
                    a_key_has_only_its_prefixes, a_key_has_a_quota,
                    a_long_line_for_the_keyring_is_not_cut, status_tells_a_refusal_from_silence,
                    txsql_guards_with_the_lock_of_lock_run,
         a_failed_guard_is_not_called_committed, a_lock_waits_for_a_stopped_agent_until_it_is_broken,
                    a_command_ends_when_no_leader_answers], cluster, pattern=sys.argv[1] if len(sys.argv) > 1 else None)


if __name__ == "__main__":
    sys.exit(main())
