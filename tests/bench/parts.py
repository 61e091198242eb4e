# SPDX-License-Identifier: Apache-2.0
"""The measurements of `run report`.  Each part starts clusters of its own, and returns rows with all their rounds.

In the parts that time transfers, C programs choose random rows among 10,000, and each client begins its next transfer
when the last one has ended.  txcoord's clients are threads, and one-shot transfers have the option parallel.  The
clients of naive_2pc are processes, which commit in two phases without a log; the faster of its two modes counts.  The
agent sweeps markers every 250 ms, so that a short round pays for its own markers.  Processor times include the kernel's
share.  After each load, the databases must have booked exactly the amounts that were reported as committed.
"""
import argparse
import collections
import contextlib
import datetime
import functools
import glob
import os
import platform
import re
import resource
import statistics
import subprocess
import time

import hosts
import interfaces as each_interface
import jta
import orders
from bench import (BALANCE, ROWS, SWEEP_MS, Bench, bench_tables, filesystem, memory, own_accounts, processor_seconds,
                   totals)
from cluster import Cluster, Failure, poll
from groups import csv
from idle import DEFAULT_TIMES
from network import Loopback, SlowLoopback

CLIENTS, CROWDS, DATABASES = (1, 16, 64), (1, 10, 100, 1000), (2, 16, 64)
BRANCHES_MAX = 32  # of one transaction
SECONDS = 1.2
WARM_UP = 0.3  # of the measured time
DELAYS_MS = (1, 20)
IN_FLIGHT = 1024  # decisions
READERS = ("0", "1", "10", "100", "hostile")  # snapshots a second
OVERLOADS = (0.5, 1, 3, 10)  # times the capacity

SETTINGS = {"database": "bench", "scan": "10s", "agent": f"    sweep = {SWEEP_MS}ms"}

# A load is compared with the fastest of the loads that `baselines` names.
Load = collections.namedtuple("Load", "name clients run baselines", defaults=((),))
Call = collections.namedtuple("Call", "arrival end code")


def database_name(pair):
    return f"bench{pair if pair > 1 else ''}"


def thread_seconds(pid):
    """Returns the processor time of each thread of a process."""
    seconds = {}
    for path in glob.glob(f"/proc/{pid}/task/*/schedstat"):
        with contextlib.suppress(OSError), open(path, encoding="ascii") as file:  # A thread can end meanwhile.
            seconds[path] = int(file.read().split()[0]) / 1e9
    return seconds


def children_seconds():
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Bank(Bench):
    """A running cluster.  Each load checks the balances, and returns only when the agents have deleted its markers."""

    def __init__(self, cluster, options, pairs=1):
        super().__init__(cluster, options)
        self.databases = [database_name(pair) for pair in range(1, pairs + 1)]
        self.debited = dict.fromkeys(self.databases, 0)
        cluster.variables["BENCH_WARM_UP"] = str(WARM_UP * options.seconds)
        cluster.start_databases(rows=10)
        for database in self.databases:
            bench_tables(cluster, database)
        own_accounts(cluster)
        cluster.start_daemons()
        poll(lambda: sum(rm["up"] and rm["rm_state"] == "accepted" for rm in cluster.rms().values()) == 2 * pairs, 120,
             "all databases are served")

    def daemons(self, prefix):
        return [process for name, process in self.cluster.processes.items() if name.startswith(prefix)]

    def log_bytes(self):
        return self.cluster.group.await_status(1)["log"]["bytes"]

    def await_sweep(self, database):
        markers = "SELECT count(*) FROM {} WHERE state = 'committed'"
        in_postgres = f"SELECT ({markers.format('txcoord.branch')}) + count(*) FROM pg_prepared_xacts"
        poll(lambda: self.cluster.postgres.psql("-c", in_postgres, database=database) == "0" and
             self.cluster.mariadb.sql(f"{markers.format('txcoord_branch')}; XA RECOVER", database=database) == "0",
             60, "all branches have ended, and their markers are deleted")

    def check(self, database, moved=None):
        """moved: the sum that the load was told it has committed; naive_2pc does not report it."""
        debited, credited = (abs(total - ROWS * BALANCE) for total in totals(self.cluster, database))
        if debited != credited:
            raise Failure(f"money is not conserved: PostgreSQL has lost {debited}, and MariaDB has gained {credited}")
        if moved not in (None, debited - self.debited[database]):
            raise Failure(
                f"the load has committed {moved}, but the databases have booked {debited - self.debited[database]}")
        self.debited[database] = debited

    def naive(self, *arguments, **named):
        result = super().naive(*arguments, **named)
        self.check("bench")
        return result

    def ours(self, kind, clients, rows=ROWS, pairs=1):
        """The result also has the processor time for each transfer, and the peak of memory."""
        roles = {"agent": self.daemons("agent"), "coordinator": self.daemons("txcoord")}
        pids = [process.pid for processes in roles.values() for process in processes]
        before = {pid: (processor_seconds(pid), thread_seconds(pid)) for pid in pids}
        logged = self.log_bytes()
        program = children_seconds()
        result = super().ours(kind, clients, rows, pairs)
        seconds = {"program": children_seconds() - program}
        for database in self.databases[:pairs]:
            self.await_sweep(database)
        for role, processes in roles.items():
            seconds[role] = sum(processor_seconds(one.pid) - before[one.pid][0] for one in processes)
            seconds[f"{role}_thread"] = max(used - before[one.pid][1].get(thread, 0) for one in processes
                                            for thread, used in thread_seconds(one.pid).items())
            result[f"{role}_mib"] = round(max(memory(one)[1] for one in processes), 1)
        for database in self.databases[:pairs]:
            self.check(database, result["moved"])
        result["log_bytes"] = round((self.log_bytes() - logged) / max(result["all_commits"], 1))
        result["program_mib"] = round(result.pop("peak_kib") / 1024, 1)
        return result | {f"{name}_us": round(used * 1e6 / max(result["all_commits"], 1), 1)
                         for name, used in seconds.items()}

    def load(self, name, kind, clients, baselines=(), **named):
        return Load(name, clients, functools.partial(self.ours, kind, clients, **named), baselines)

    def baseline(self, name, mode, clients, **named):
        return Load(name, clients, functools.partial(self.naive, mode, clients, **named))


def new_cluster(options, replicas=1, agents=("both",), network=None):
    return Cluster(build=options.build, agents=agents, settings=dict(SETTINGS), replicas=replicas,
                   network=network or (Loopback(replicas) if replicas > 1 else None))


def summarize(load, rounds):
    """Returns the row of a load.  Peaks of memory are from the first round, before any larger load has run."""
    rates = [one["tps"] for one in rounds]
    if not min(rates):
        raise Failure(f"the load {load.name} has committed nothing in one round")
    row = {"name": load.name, "clients": load.clients, "ours": statistics.median(rates),
           "range": [min(rates), max(rates)], "aborts": sum(one.get("aborts", 0) for one in rounds)}
    row |= {f"{key}_ms": statistics.median(one[key] for one in rounds) for key in ("p50", "p99")}
    row |= {key: statistics.median(one[key] for one in rounds) for key in rounds[0] if key.endswith(("_us", "_bytes"))}
    return row | {key: value for key, value in rounds[0].items() if key.endswith("_mib")} | {"rounds": rounds}


def alternate(options, loads):
    """Each round has all loads, so a slow minute hits all of them.  Every second round is in reverse order."""
    runs = {load: [] for load in loads}
    for number in range(options.rounds):
        for load in loads[::-1 if number % 2 else 1]:
            runs[load].append(load.run())
        print(f"round {number + 1}:", ", ".join(f"{load.name} ({load.clients}) {runs[load][-1]['tps']:.0f}/s"
                                                for load in loads), flush=True)
    rows = {(load.name, load.clients): summarize(load, runs[load]) for load in loads}
    for load in loads:
        if load.baselines:
            row = rows[load.name, load.clients]
            row["baseline"], row["against"] = max((rows[name, load.clients]["ours"], name) for name in load.baselines)
            row["ratio"] = round(row["ours"] / row["baseline"], 3)
    return list(rows.values())


def middle(counts):
    """The number of clients for the measurements that have only one."""
    return counts[len(counts) // 2]


def fsync_ms(path):
    """Returns the median time of a small write with its fsync, on which every figure depends."""
    times = []
    with open(path, "wb", buffering=0) as file:
        for _ in range(51):
            began = time.perf_counter()
            os.pwrite(file.fileno(), b"x" * 4096, 0)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
    return 1000 * statistics.median(times)


def machine(cluster):
    with open("/proc/cpuinfo", encoding="utf-8") as file:
        cpuinfo = file.read()
    model = re.search(r"^model name\s*: (.*)", cpuinfo, re.MULTILINE)
    pg = {name: cluster.postgres.psql("-c", f"SHOW {name}", database="bench").split()[0]
          for name in ("server_version", "fsync", "synchronous_commit")}
    version, flush, binlog = cluster.mariadb.sql("SELECT @@version, @@innodb_flush_log_at_trx_commit, @@log_bin",
                                                 database=None).split()
    ours = subprocess.check_output([cluster.program("txcoord"), "--version"], text=True,
                                   env=cluster.environment()).splitlines()[0]
    return {"name": "machine", "virtual": " hypervisor" in cpuinfo,
            "processor": model.group(1) if model else platform.machine(), "file_system": filesystem(cluster.folder),
            "fsync_ms": fsync_ms(cluster.path("fsync")), "txcoord": ours, "postgresql": pg,
            "mariadb": {"version": version.split("-")[0], "innodb_flush_log_at_trx_commit": flush, "log_bin": binlog}}


# --- the parts --------------------------------------------------------------------------------------------------------


def transfers(options):
    """Every way to commit, with one replica and with three."""
    by_hand = ("naive/seq", "naive/par")
    with new_cluster(options) as first, new_cluster(options, 3) as second:
        one, three = Bank(first, options), Bank(second, options)
        loads = []
        for n in options.clients:
            loads += [one.baseline("plain", "plain", n),
                      one.baseline("naive/seq", "seq", n),
                      one.load("transfers/oneshot", "oneshot", n, by_hand),
                      one.baseline("naive/par", "par", n),
                      three.load("transfers/oneshot/3", "oneshot", n, by_hand),
                      one.load("transfers/batch", "batch", n, by_hand),
                      one.load("transfers/threads", "threads", n, by_hand),
                      one.load("enlisted", "enlisted", n, by_hand),
                      three.load("enlisted/3", "enlisted", n, by_hand)]
        for bank in (one, three):  # The agents open their connections.
            bank.ours("threads", options.clients[-1])
        return [machine(first), *alternate(options, loads)]


def hot(options):
    """All transfers change the same row in each database."""
    by_hand, n = ("hot/naive/seq", "hot/naive/par"), middle(options.clients)
    with new_cluster(options) as cluster:
        bank = Bank(cluster, options)
        return alternate(options, [bank.baseline("hot/naive/seq", "seq", n, rows=1),
                                   bank.baseline("hot/naive/par", "par", n, rows=1),
                                   bank.load("transfers/hot", "batch-ordered", n, by_hand, rows=1),
                                   bank.load("hot/ordered", "ordered", n, by_hand, rows=1)])


def with_delay(options, delay_ms):
    """Four hosts: the program, the coordinator, and each database with its agent."""
    network = SlowLoopback(1, ("pg", "my"))
    with new_cluster(options, agents=("pg", "my"), network=network) as cluster, contextlib.ExitStack() as stack:
        bank = Bank(cluster, options)
        far = cluster.path("far")
        link = {"name": f"distance/{delay_ms}/link", **stack.enter_context(hosts.apart(cluster, delay_ms))}
        bank.conninfo, bank.socket = f"host={far} user=postgres dbname=bench", f"{far}/my"
        by_hand = (f"distance/{delay_ms}/naive/par",)  # "seq" has two more round trips
        return [link, *alternate(options, [bank.baseline(f"distance/{delay_ms}/plain", "plain", 1),
                                           bank.baseline(by_hand[0], "par", 1),
                                           *(bank.load(f"distance/{delay_ms}/{kind}", kind, 1, by_hand)
                                             for kind in ("oneshot", "threads", "enlisted"))])]


def distance(options):
    return [row for delay_ms in options.delays for row in with_delay(options, delay_ms)]


def sections(cluster, pairs):
    """The resource managers of an agent that serves so many pairs of databases."""
    limits = "        connections = 64\n"
    return "".join(f"""    bank_pg{database.removeprefix("bench")}
        plugin = pgsql
{limits}        conninfo = "host={cluster.path("pg")} user=txagent dbname={database}"
    bank_my{database.removeprefix("bench")}
        plugin = mysql
{limits}        socket = "{cluster.path("my/sock")}"
        user = txagent
        database = {database}
""" for database in map(database_name, range(1, pairs + 1)))


def idle(bank):
    """Returns what the agent takes before its first transaction."""
    (agent,), cluster = bank.daemons("agent"), bank.cluster
    before, seconds = processor_seconds(agent.pid), 4 * bank.options.seconds
    time.sleep(seconds)
    used = processor_seconds(agent.pid) - before
    sessions = (cluster.postgres.rows("SELECT 1 FROM pg_stat_activity WHERE usename LIKE 'txagent%'") +
                cluster.mariadb.rows("SELECT 1 FROM information_schema.PROCESSLIST WHERE USER LIKE 'txagent%'"))
    return {"core_percent": 100 * used / seconds, "connections": len(sessions), "agent_mib": memory(agent)[0]}


def databases(options):
    """One agent serves many databases.  A one-shot transaction changes two of them, or as many as it can."""
    rows, n = [], middle(options.clients)
    for count in options.databases:
        with new_cluster(options) as cluster:
            cluster.sections["both"] = sections(cluster, count // 2)
            cluster.settings |= DEFAULT_TIMES | {"agent": "", "mariadb": ["--max-connections=600"],
                                                 "postgres": ["max_connections=600"]}
            bank, width = Bank(cluster, options, count // 2), min(count, BRANCHES_MAX)
            rows.append({"name": f"idle/{count}", **idle(bank)})
            rows += alternate(options, [bank.load(f"served/{count}", "oneshot", n),
                                        bank.load(f"databases/{width}", "oneshot", n, pairs=width // 2)])
    return rows


def clients(options):
    """More clients than the agent has connections.  Each kind of load has a cluster, so that the memory is its own."""
    with contextlib.ExitStack() as stack:
        banks = {}
        for kind in ("oneshot", "batch"):
            cluster = stack.enter_context(new_cluster(options))
            cluster.sections["both"] = sections(cluster, 1)
            banks[kind] = Bank(cluster, options)
        return alternate(options, [bank.load(f"clients/{kind}", kind, n) for n in options.crowds
                                   for kind, bank in banks.items()])


def arrive(bank, timeout, sleep, *phases):
    """Returns the calls of the program `arrivals`.  Each phase is a rate and its duration."""
    numbers = [ROWS, round(1000 * timeout), sleep, *(number for phase in phases for number in phase)]
    lines = subprocess.check_output([bank.program("arrivals"), bank.cluster.endpoint, *map(str, numbers)], text=True,
                                    env=bank.cluster.environment()).splitlines()
    calls = [Call(float(arrival), float(end), code) for arrival, end, code in map(str.split, lines)]
    bank.await_sweep("bench")
    bank.check("bench", sum(call.code == "TXC_OK" for call in calls))
    return calls


def median_ms(calls):
    return 1000 * statistics.median([call.end - call.arrival for call in calls] or [0])


def capacity_of(bank, sleep):
    """Returns the commits a second while a burst of transfers keeps the queue full."""
    calls = arrive(bank, 600, sleep, (1e6, (0.0008 if sleep else 0.003) * bank.options.seconds))
    return len(calls) / max(call.end for call in calls)


def overloaded(bank, timeout, sleep, capacity, factor):
    """The load lasts for three time-outs, of which the last two count.  Then it falls to half of the capacity."""
    calls = arrive(bank, timeout, sleep, (factor * capacity, 3 * timeout), (capacity / 2, 1.5 * timeout))
    ended = [call for call in calls if timeout <= call.end < 3 * timeout]
    useful = [call for call in ended if call.code == "TXC_OK" and call.end <= call.arrival + timeout]
    return {"factor": factor, "capacity": capacity, "timeout_s": timeout, "sleep_s": sleep,
            "ours": len(useful) / (2 * timeout), "p50_ms": median_ms(useful),
            "codes": collections.Counter(call.code for call in ended),
            "later_ms": median_ms(call for call in calls if call.arrival >= 4 * timeout),
            "agent_mib": memory(bank.daemons("agent")[0])[1]}


def overload(options):
    """Open arrivals.  Transfers that sleep are limited by the agent's connections, and the others by the processor."""
    rows, timeout = [], round(options.seconds / 0.3, 1)
    for limit, sleep in ("connections", timeout / 10), ("processor", 0):
        with new_cluster(options) as cluster:
            cluster.sections["both"] = sections(cluster, 1)
            bank = Bank(cluster, options)
            capacity = max(capacity_of(bank, sleep) for _ in range(2))  # At first, the agent opens its connections.
            for factor in OVERLOADS:
                rows.append({"name": f"overload/{limit}", **overloaded(bank, timeout, sleep, capacity, factor)})
                print(rows[-1], flush=True)
    return rows


def leader(options):
    """Decisions without any database."""
    def decide(cluster):
        rate, p50, p99 = csv([Bench(cluster, options).program("decisions"), cluster.endpoint, str(IN_FLIGHT),
                              str(options.seconds)],
                             cluster.environment())
        return {"tps": rate, "p50": p50 / 1000, "p99": p99 / 1000}

    with new_cluster(options, 1, ()) as one, new_cluster(options, 3, ()) as three:
        for cluster in (one, three):
            cluster.group.start_all()
            cluster.group.leader()
        return alternate(options, [Load(f"leader/{cluster.group.size}", IN_FLIGHT, functools.partial(decide, cluster))
                                   for cluster in (one, three)])


@contextlib.contextmanager
def reading(bank, readers):
    """Runs the program `snapshots` during the block.  The dictionary receives its figures at the end."""
    figures = {"snapshots": 0, "snapshot_ms": 0, "cycle_ms": 0}
    if readers == "0":
        yield figures
        return
    with subprocess.Popen([bank.program("snapshots"), bank.cluster.endpoint, readers], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True, env=bank.cluster.environment()) as child:
        child.stdout.readline()  # It is ready, or has failed.
        yield figures
        line = child.communicate()[0]
    if child.returncode:
        raise Failure(f"the readers ({readers}) have failed")
    figures.update(zip(figures, map(float, line.split(","))))


def beside_readers(bank, readers, n):
    """One-shot transfers, with the leader's counters of pauses.

    A new leader counts from 0, and remembers no earlier reader.
    """
    bank.cluster.restart("txcoord")
    bank.cluster.wait_ready()
    with reading(bank, readers) as figures:
        before, began = bank.cluster.group.await_status(1)["snapshots"], time.monotonic()
        result = Bench.ours(bank, "oneshot", n)
        after, seconds = bank.cluster.group.await_status(1)["snapshots"], time.monotonic() - began
    bank.await_sweep("bench")
    bank.check("bench", result["moved"])
    counted = {key: after[key] - before[key] for key in ("pauses", "paused_ms", "void")}
    # Each pause counts with its rest, also if the round has ended before that.
    if figures["cycle_ms"] and counted["pauses"]:
        seconds = counted["pauses"] * figures["cycle_ms"] / 1000
    return result | counted | figures | {"longest_pause_ms": after["longest_pause_ms"], "elapsed_s": seconds}


def snapshots(options):
    """What readers of snapshots cost the writers."""
    n = middle(options.clients)
    with new_cluster(options) as cluster:
        bank = Bank(cluster, options)
        bank.ours("oneshot", n)  # The agent opens its connections.
        return alternate(options, [Load(f"snapshots/{readers}", n, functools.partial(beside_readers, bank, readers, n))
                                   for readers in READERS])


def changed(options, **values):
    return argparse.Namespace(**vars(options) | values)


def interfaces(options):
    return each_interface.interfaces(changed(options, clients=(1,)))


def peers(options):
    return jta.jta(changed(options, clients=options.clients[:2], profile="production"))


def local_peers(options):
    return jta.jta(changed(options, clients=options.clients[:2], profile="local"))


PARTS = {part.__name__: part for part in (transfers, hot, distance, databases, clients, overload, leader,
                                          snapshots, orders.application, orders.kills, interfaces, peers, local_peers)}
# The rounds of these parts have a length of their own, which --seconds scales.
OWN_SECONDS = {"interfaces": each_interface.SECONDS, "peers": jta.SECONDS, "local_peers": jta.SECONDS}


def measure(part, options):
    """Returns the rows of a part.  The first one says when and how it was measured."""
    print(f"--- {part}", flush=True)
    began = time.monotonic()
    options = changed(options, seconds=round(options.seconds / SECONDS * OWN_SECONDS.get(part, SECONDS), 3))
    run = {"name": f"run/{part}", "date": datetime.date.today().isoformat(), "load_average": os.getloadavg()[0],
           "n_rounds": options.rounds, "seconds": options.seconds, "cores": len(os.sched_getaffinity(0))}
    rows = PARTS[part](options)
    return [{"part": part, **row} for row in (run | {"took_s": round(time.monotonic() - began)}, *rows)]
