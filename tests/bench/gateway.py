# SPDX-License-Identifier: Apache-2.0
"""What txgate costs a program in Go, against one in C with the library.  Both work on their own connections."""
import argparse
import os
import resource
import statistics
from typing import Any

import golang
from bench import ROWS, Bench, check_total, processor_seconds, run_csv
from cluster import poll
from costs import family_seconds, start
from groups import bank_cluster
from shop import Gateway

KINDS = ("conn", "joining", "txpgx")
SOURCE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "gateway_load.go")

type Row = dict[str, Any]


class GoLoad:
    """Starts a txgate in a running cluster, and builds the program."""

    def __init__(self, bench: Bench) -> None:
        self.bench, cluster = bench, bench.cluster
        self.variables = Gateway(cluster).start().environment()
        self.program = str(golang.build(cluster.path("gateway_load"), SOURCE))

    def run(self, kind: str, clients: int) -> Row:
        return run_csv([self.program, str(clients), str(self.bench.options.seconds), kind, str(ROWS)],
                       self.bench.cluster.environment() | self.variables)


def used_seconds(cluster: Any) -> dict[str, float]:
    """Returns the processor time so far of the ended programs, of txgate, and of the other daemons."""
    ended = resource.getrusage(resource.RUSAGE_CHILDREN)
    daemons = {name: processor_seconds(process.pid) for name, process in cluster.processes.items()}
    return {"program": ended.ru_utime + ended.ru_stime, "txgate": daemons.pop("txgate"),
            "other daemons": sum(daemons.values()), "MariaDB": family_seconds(cluster.mariadb.process.pid)}


def summarize(kind: str, clients: int, runs: list[Row], in_c: list[Row]) -> Row:
    ratios = sorted(one["tps"] / other["tps"] for one, other in zip(runs, in_c))
    row = {"name": f"go/{kind}", "clients": clients, "ours": statistics.median(one["tps"] for one in runs),
           "ratio": round(statistics.median(ratios), 3), "range": [round(ratios[0], 3), round(ratios[-1], 3)],
           "us": {name: round(statistics.median(one["us"][name] for one in runs)) for name in runs[0]["us"]}}
    print(f"{kind:9} {clients:7} {row['ours']:8.0f} {row['ratio']:6.2f} ({ratios[0]:.2f}-{ratios[-1]:.2f})  ",
          ", ".join(f"{name} {us}" for name, us in row["us"].items()), flush=True)
    return row


def go(options: argparse.Namespace) -> list[Row]:
    """transfers on own connections: in Go through txgate, against C with the library"""
    with bank_cluster(options, options.replicas) as cluster:
        start(cluster)
        bench = Bench(cluster, options)
        load, rows = GoLoad(bench), []

        def measure(kind: str, clients: int) -> Row:
            before = used_seconds(cluster)
            result = bench.ours("enlisted", clients) if kind == "C" else load.run(kind, clients)
            return result | {"us": {name: (seconds - before[name]) * 1e6 / result["all_commits"]
                                    for name, seconds in used_seconds(cluster).items()}}

        print(f"rounds: {options.rounds} of {options.seconds} s; replicas: {options.replicas}\n"
              f"{'':9} clients a second  to C (range)       processor time of a transfer, in µs")
        for clients in options.clients or (1, 16):
            runs: dict[str, list[Row]] = {kind: [] for kind in ("C", *(options.kinds or KINDS))}
            for turn in range(options.rounds):
                for kind in list(runs)[::-1 if turn % 2 else 1]:
                    runs[kind].append(measure(kind, clients))
            rows += [summarize(kind, clients, own, runs["C"]) for kind, own in runs.items()]
        poll(lambda: cluster.postgres.prepared() + cluster.mariadb.prepared() == 0, 30, "all branches have ended")
        check_total(cluster)
        return rows
