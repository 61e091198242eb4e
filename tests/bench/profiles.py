# SPDX-License-Identifier: Apache-2.0
"""Where the processors' time goes: the whole machine is sampled with perf while a load runs."""
import collections
import copy
import csv
import functools
import re
import shutil
import subprocess

from bench import Bench
from cluster import Failure
from costs import start
from groups import bank_cluster

SET_UP_SECONDS = 1  # for clients to connect: not sampled
SAMPLE_US = 500
EVENTS = {"raw_syscalls:sys_enter": "system calls", "context-switches": "context switches"}
PROGRAMS = {"postgres": "PostgreSQL", "mariadbd": "MariaDB", "transfers": "application", "naive_2pc": "application",
            "txcoord": "coordinators", "decision_logger": "coordinators", "txagent": "agents", "swapper": "idle"}
PARTS = ("PostgreSQL", "MariaDB", "application", "coordinators", "agents", "others", "idle")
OURS = ("application", "coordinators", "agents")
REST = "libc and others"
CODE = {"kernel": "kernel", "libzmq": "libzmq", "protobuf": "protobuf-c", "libpq": "drivers", "libmariadb": "drivers",
        "libtxcoord": "txcoord", "txcoord)": "txcoord", "txagent)": "txcoord", "txc_rm_": "txcoord"}
SAMPLE = re.compile(r"\s*(.*?)\s+(-?\d+)\s+[0-9a-f]+ (\(.*\))")


def measure(cluster, seconds, load):
    """Runs the load.  Counts its transfers, the EVENTS, and the µs of each pair of a part and a kind of code."""
    data, totals = cluster.path("perf.data"), cluster.path("perf.csv")
    window = ["--all-cpus", "--delay", str(SET_UP_SECONDS * 1000)]
    with subprocess.Popen(["perf", "record", *window, "--no-buildid", "-o", data, "-e", "cpu-clock", "-c",
                           str(SAMPLE_US * 1000), "perf", "stat", *window, "-x,", "-o", totals, "-e", ",".join(EVENTS),
                           "sh", "-c", f"echo; sleep {SET_UP_SECONDS + seconds}"],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as perf:
        if not perf.stdout.readline():  # it is slow to start
            raise Failure(f"perf: {perf.stderr.read()}")
        counts = collections.Counter(transfers=load()["tps"] * seconds)
        perf.communicate()
    with open(totals, encoding="utf-8") as file:
        counts.update({row[2]: int(row[0]) for row in csv.reader(file) if row[2:] and row[2] in EVENTS})
    text = subprocess.check_output(["perf", "script", "--input", data, "--fields", "comm,pid,ip,dso"], text=True)
    found = [match.groups() for match in map(SAMPLE.match, text.splitlines()) if match]
    parts = {pid: PROGRAMS[name] for name, pid, _ in found if name in PROGRAMS}  # threads have names of their own
    for _, pid, file in found:
        counts[parts.get(pid, "others"), next((kind for word, kind in CODE.items() if word in file), REST)] += SAMPLE_US
    return counts


def column(counts):
    """What one transfer takes."""
    kinds = (*dict.fromkeys(CODE.values()), REST)
    lines = {f"µs: {part}": sum(counts[part, kind] for kind in kinds) for part in PARTS}
    lines["µs: all"] = sum(lines.values())
    lines |= {f"µs of {', '.join(OURS)}: {kind}": sum(counts[part, kind] for part in OURS) for kind in kinds}
    lines |= {f"{name} of the machine": counts[event] for event, name in EVENTS.items()}
    return {line: round(count / counts["transfers"]) for line, count in lines.items()}


def profile(options):
    """processor time of one transfer by process, its system calls and context switches; needs perf, and root"""
    if not shutil.which("perf"):
        raise Failure("perf is not installed: apt-get install linux-perf")
    longer = copy.copy(options)
    longer.seconds += SET_UP_SECONDS + 0.2
    with bank_cluster(options, options.replicas) as cluster:
        start(cluster)
        bench, rows = Bench(cluster, longer), []
        loads = {"none": lambda clients: bench.naive("par", clients), "floor": bench.floor,
                 "enlisted": lambda clients: bench.ours("enlisted", clients),
                 "oneshot": lambda clients: bench.ours("oneshot", clients),
                 "together": lambda clients: bench.ours("together", clients)}
        for clients in options.clients or (1, 16, 64):
            counts = collections.defaultdict(collections.Counter)
            for _ in range(options.rounds):
                for name, load in loads.items():
                    counts[name] += measure(cluster, options.seconds, functools.partial(load, clients))
            columns = {name: column(counts[name]) for name in loads}
            print(f"{f'{clients} clients':60}", *(f"{name:>9}" for name in columns))
            for line in columns["none"]:
                print(f"{line:60}", *(f"{one[line]:9}" for one in columns.values()), flush=True)
            rows += [{"name": f"profile/{name}", "clients": clients, **one} for name, one in columns.items()]
        return rows
