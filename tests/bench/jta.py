"""The JTA transaction manager against Bitronix: the same Java program, drivers and databases."""
import glob
import os
import statistics
import time

import jvm
from bench import BALANCE, ROWS, agents, filesystem, processor_seconds
from cluster import Failure
from parts import SWEEP_MS
from paths import TOP
from teller import SOURCES, Order, Teller, ledgers, prepared

MANAGERS = ("txcoord", "Bitronix")
WARM_UP_ROUNDS = 5  # The optimizing compiler of a JVM needs some ten thousand transfers.
WATCHED_SECONDS = 15


def start(cluster, path, manager, journal="journal", **options):
    program = ["BitronixTeller", cluster.path(journal)] if manager == "Bitronix" else ["Teller"]
    return Teller(cluster, path, *program, **options)


def postgres_seconds(postgres):
    """The processor time of the server and of all its processes, also of those that have ended."""
    ticks = 0
    for file in glob.glob("/proc/[0-9]*/stat"):
        try:
            with open(file, encoding="ascii", errors="replace") as stat:
                fields = stat.read().rpartition(")")[2].split()
        except OSError:
            continue
        if str(postgres.process.pid) in (file.split("/")[2], fields[1]):
            ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def clocks(cluster, teller):
    def daemons(prefix):
        return sum(processor_seconds(process.pid) for name, process in cluster.processes.items() if name.startswith(prefix))

    return {"JVM": processor_seconds(teller.pid), "PostgreSQL": postgres_seconds(cluster.postgres),
            "MariaDB": processor_seconds(cluster.mariadb.process.pid), "txcoord": daemons("txcoord"), "txagent": daemons("agent_")}


def one_round(cluster, teller, threads, seconds):
    before = clocks(cluster, teller)
    result = teller.measure(threads, seconds, ROWS)
    time.sleep(2 * SWEEP_MS / 1000)  # The round pays for the sweep of its own markers.
    return result | {"us": {name: (now - before[name]) / result["commits"] * 1e6 for name, now in clocks(cluster, teller).items()}}


def compare(cluster, tellers, threads, options):
    runs = {manager: [] for manager in MANAGERS}
    for teller in tellers.values():
        teller.measure(threads, options.seconds, ROWS)  # The pools open their connections.
    for turn in range(options.rounds):
        for manager in MANAGERS[::-1 if turn % 2 else 1]:
            runs[manager].append(one_round(cluster, tellers[manager], threads, options.seconds))
    rows = []
    for manager, own in runs.items():
        ratios = [one["tps"] / other["tps"] for one, other in zip(own, runs["Bitronix"])]
        row = {"name": f"jta/{manager}", "clients": threads, "commits": sum(one["commits"] for one in own),
               **{key: statistics.median(one[key] for one in own) for key in ("tps", "p50", "p99")},
               "ratio": statistics.median(ratios), "ratio_range": [min(ratios), max(ratios)],
               "processor_us": {name: statistics.median(one["us"][name] for one in own) for name in own[0]["us"]}}
        print(f"{manager:9} {threads:7} {row['tps']:11.0f} {row['ratio']:5.2f} ({min(ratios):.2f}-{max(ratios):.2f}) "
              f"{row['p50']:7.2f} {row['p99']:7.2f} " + " ".join(f"{us:10.0f}" for us in row["processor_us"].values()), flush=True)
        rows.append(row)
    return rows


def rates(cluster, path, options):
    counts = options.clients or (1, 16)
    tellers = {manager: start(cluster, path, manager, connections=max(counts), watched=False, options=["-XX:+UseSerialGC"])
               for manager in MANAGERS}
    for teller in tellers.values():
        teller.measure(min(4, max(counts)), WARM_UP_ROUNDS * options.seconds, ROWS)
    print(f"file system: {filesystem(cluster.folder)}; cores: {os.cpu_count()}; rounds: {options.rounds} of {options.seconds} s; "
          "the last five columns are the processor time for each transfer, in microseconds")
    print(f"{'':9} {'threads':>7} {'transfers/s':>11} {'ratio (range)':>17} {'p50 ms':>7} {'p99 ms':>7} " +
          " ".join(f"{name:>10}" for name in clocks(cluster, tellers["txcoord"])))
    rows = [row for threads in counts for row in compare(cluster, tellers, threads, options)]
    for teller in tellers.values():
        teller.kill()
    sql = "SELECT sum(bal) FROM acct"
    if int(cluster.postgres.psql("-c", sql)) + int(cluster.mariadb.sql(sql)) != 2 * ROWS * BALANCE or prepared(cluster):
        raise Failure("money is not conserved, or branches were left prepared")
    return rows


def kill_between_commits(cluster, path, manager):
    """Kills a JVM before it sends its second commit, and returns the name of that transfer."""
    teller = start(cluster, path, manager)
    commits = [index for index, step in enumerate(teller.steps("pg,my")) if step.startswith("before") and "COMMIT" in step]
    teller.hold([Order(teller.name, "pg,my", 1, commits[1])])
    teller.kill()
    return teller.name


def leftovers(cluster, path):
    def note(manager, name, when):
        count, left = sum(name in ledger for ledger in ledgers(cluster).values()), prepared(cluster)
        state = "committed" if count == 2 else "half done" if left else "TORN" if count else "rolled back"
        print(f"{manager:9} {when:46} {state:10} prepared branches: {left}", flush=True)
        rows.append({"name": f"jta/{manager}/killed", "when": when, "state": state, "prepared": left})
        return state

    rows, names, states = [], {}, {}
    print("after kill -9 of the JVM between its two commits:")
    for manager in MANAGERS:
        names[manager] = kill_between_commits(cluster, path, manager)
        began = time.monotonic()
        while prepared(cluster) and time.monotonic() < began + WATCHED_SECONDS:
            time.sleep(0.1)
        states[manager] = note(manager, names[manager], f"{time.monotonic() - began:.1f} s later, without a JVM")
    start(cluster, path, "Bitronix").kill()
    note("Bitronix", names["Bitronix"], "after a start with its journal")
    name = kill_between_commits(cluster, path, "Bitronix")
    start(cluster, path, "Bitronix", journal="empty").kill()
    note("Bitronix", name, "after another kill, and a start without it")
    if states["txcoord"] != "committed":
        raise Failure(f"the agents have not finished the transfer within {WATCHED_SECONDS} s")
    return rows


def jta(options):
    """transfers in Java, against Bitronix with an fsync of its journal; and what each leaves behind after a kill"""
    os.environ["TXCOORD_LIBRARY"] = os.path.abspath(f"{options.build}/src/libtxcoord/.libs/libtxcoord.so.1")
    settings = {"lease": "10s", "scan": "10s", "inquiry": "2s", "heartbeat": "1s", "agent": f"    sweep = {SWEEP_MS}ms"}
    with jvm.jdbc_cluster(rows=ROWS, settings=settings, build=options.build, agents=agents(options)) as cluster:
        cluster.start_daemons()
        path = jvm.javac(cluster.path("classes"), [*SOURCES, f"{TOP}/tests/bench/BitronixTeller.java"], *jvm.JDBC, "btm")
        return rates(cluster, path, options) + leftovers(cluster, path)
