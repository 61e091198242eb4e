# SPDX-License-Identifier: Apache-2.0
"""The benchmark of entries, locks and watches, side by side with etcd."""
import contextlib
import os
import signal
import statistics
import subprocess
import time

from bench import Bench, filesystem
from cluster import Cluster, Failure
from groups import csv, etcd_program, start_etcd
from network import Loopback

LOADS = {"lock": "lock and unlock", "contend": "the same, one lock", "put": "put", "get": "linearizable read",
         "cached": "cached read (*)"}
PROCESSES, WATCHERS = 10, 100  # of each process, on one connection
PAUSE = 0.05  # seconds before each put: the last one is over, and each watcher waits again


@contextlib.contextmanager
def started(arguments, environment):
    with subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                          env=environment) as process:
        try:
            yield process
        finally:
            process.kill()


def time_of(process):
    line = process.stdout.readline()
    if not line:
        raise Failure(f"{' '.join(process.args)} has ended")
    return int(line)


def put(putter):
    """When it began."""
    print(file=putter.stdin, flush=True)
    return time_of(putter)


def fan_out(program, environment, seconds, stopped):
    """Puts a second, if each followed the last watcher of the one before; p50 and p99 of this time in µs.  stopped: how
    many more processes watch, and are stopped."""
    with contextlib.ExitStack() as stack:
        putter = stack.enter_context(started([*program, "notify"], environment))
        put(putter)
        watchers = [stack.enter_context(started([*program, "watch", str(WATCHERS)], environment))
                    for _ in range(PROCESSES + stopped)]
        for process in watchers:
            time_of(process)
        time.sleep(PAUSE)
        for process in watchers[PROCESSES:]:
            process.send_signal(signal.SIGSTOP)
        delays, end = [], time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(PAUSE)
            began = put(putter)
            delays.append((max(map(time_of, watchers[:PROCESSES])) - began) / 1000)
    median = statistics.median(delays)
    return 1e6 / median, median, sorted(delays)[len(delays) * 99 // 100]


def compare(name, clients, programs, rounds, measure):
    runs = {side: [] for side in programs}
    for _ in range(rounds):
        for side, program in programs.items():
            runs[side].append(measure(program))
            time.sleep(0.2)  # what this one still flushes is not the next one's
    row, text = {"name": f"kv/{name}", "clients": clients}, f"{name:22} {clients:5}"
    for side, results in runs.items():
        rate, p50, p99 = map(statistics.median, zip(*results))
        row[side] = {"rate": round(rate, 1), "p50_us": round(p50, 1), "p99_us": round(p99, 1)}
        text += f" {rate:10.0f} {p50:8.1f} {p99:8.1f}"
    if "etcd" in row:
        row["ratio"] = round(row["ours"]["rate"] / row["etcd"]["rate"], 2)
    print(text, f"{row.get('ratio', '-'):>8}", flush=True)
    return row


def measure_all(programs, environment, options):
    rows, kinds = [], options.kinds or [*LOADS, "watch"]
    for kind in (kind for kind in LOADS if kind in kinds):
        for clients in options.clients or ((16,) if kind == "contend" else (1, 16)):
            rows.append(compare(LOADS[kind], clients, programs, options.rounds,
                                lambda program: csv([*program, kind, str(clients), str(options.seconds)], environment)))
    for stopped, name in enumerate(("last watcher", "the same, one stopped") if "watch" in kinds else ()):
        rows.append(compare(name, PROCESSES * WATCHERS, programs, options.rounds,
                            lambda program: fan_out(program, environment, options.seconds, stopped)))
    return rows


def kv(options):
    """locks, puts, reads and watches: three replicas, against three entries of etcd"""
    with Cluster(build=options.build, agents=(), replicas=3, network=Loopback(3),
                 settings={"lease": "10s"}) as cluster, \
            contextlib.ExitStack() as stack:
        cluster.group.start_all()
        cluster.group.leader()
        programs = {"ours": [Bench(cluster, options).program("kv"), cluster.endpoint]}
        if theirs := etcd_program(cluster, "etcd_kv"):
            etcd, endpoints = start_etcd(cluster)
            stack.callback(etcd.stop)
            programs["etcd"] = [theirs, endpoints]
        print(f"file system: {filesystem(cluster.folder)}; cores: {os.cpu_count()}; rounds: {options.rounds} of "
              f"{options.seconds} s; (*) etcd: serializable read")
        print(f"{'':22} {'n':>5}", *(f"{side + '/s':>10} {'p50 µs':>8} {'p99 µs':>8}" for side in programs),
              f"{'ratio':>8}")
        return measure_all(programs, cluster.environment(), options)
