# SPDX-License-Identifier: Apache-2.0
"""Counts what one commit on own connections costs each process."""
import argparse
import re
import resource
from collections import Counter
from pathlib import Path
from typing import Any

from bench import Bench, check_total
from costs import start
from groups import bank_cluster

FIGURES = ("wake-ups", "µs", "fsyncs", "frames", "messages")

type Counts = dict[str, Counter[str]]


def scheduled(pid: int) -> Counter[str]:
    """A wake-up is the end of a wait, in any thread."""
    counts: Counter[str] = Counter()
    for thread in Path(f"/proc/{pid}/task").iterdir():
        counts["wake-ups"] += int(re.findall(r"^voluntary_ctxt_switches:\s+(\d+)", (thread / "status").read_text(),
                                             re.MULTILINE)[0])
        counts["µs"] += int((thread / "schedstat").read_text().split()[0]) // 1000
    return counts


def counters(cluster: Any) -> Counts:
    counts = {}
    for number in (cluster.group.leader(), *cluster.group.followers()):
        status = cluster.group.status(number)
        own = scheduled(cluster.group.process(number).pid)
        own.update(fsyncs=status["log"]["forced"], frames=status["counters"]["frames_out"],
                   messages=status["counters"]["messages_out"])
        counts[f"follower {number}" if counts else "leader"] = own

    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    program = {"wake-ups": children.ru_nvcsw, "µs": round((children.ru_utime + children.ru_stime) * 1e6)}
    return counts | {"program": Counter(program)}


def one_commit(options: argparse.Namespace) -> list[dict[str, object]]:
    """the wake-ups, processor time, fsyncs and sent messages of each process for a transfer on own connections"""
    rows: list[dict[str, object]] = []
    with bank_cluster(options, options.replicas) as cluster:
        start(cluster)
        bench = Bench(cluster, options)
        print(f"{'':11} clients", *(f"{figure:>9}" for figure in FIGURES))
        for clients in options.clients or (1, 16):
            before = counters(cluster)
            commits = bench.ours("enlisted", clients)["all_commits"]
            for name, after in counters(cluster).items():
                costs = {figure: (after[figure] - before[name][figure]) / commits for figure in FIGURES
                         if figure in after}
                print(f"{name:11} {clients:7}", *(f"{cost:9.2f}" for cost in costs.values()), flush=True)
                rows.append({"name": f"commit/{name}", "clients": clients} | costs)
        check_total(cluster)
    return rows
