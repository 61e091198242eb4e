# SPDX-License-Identifier: Apache-2.0
"""Compares transfers on own connections with two-phase commit by hand: the throughput, and each database's time."""
import argparse
import contextlib
import functools
import statistics
import time
from collections.abc import Callable
from typing import Any

from bench import Bench, check_total, postgres_seconds, processor_seconds, spread
from costs import start
from groups import bank_cluster

FIGURES = ("tps", "PostgreSQL", "MariaDB")
SWEEP_SECONDS = 1  # The agent deletes the markers of a round within this time, and the round pays for that.

type Round = dict[str, float]


def one_round(cluster: Any, load: Callable[[], Round]) -> Round:
    """Returns the transfers a second, and each database's processor time for one, in microseconds."""
    def clocks() -> Round:
        return {"PostgreSQL": postgres_seconds(cluster.postgres),
                "MariaDB": processor_seconds(cluster.mariadb.process.pid)}

    before, result = clocks(), load()
    time.sleep(SWEEP_SECONDS)
    return {"tps": result["tps"]} | {name: (now - before[name]) / result["commits"] * 1e6
                                     for name, now in clocks().items()}


def compare(benches: dict[str, Bench], clients: int, rounds: int) -> dict[str, Any]:
    own = benches["ours"]
    loads = {mode: (own.cluster, functools.partial(own.naive, mode, clients)) for mode in ("seq", "par")}
    loads |= {name: (bench.cluster, functools.partial(bench.ours, "enlisted", clients))
              for name, bench in benches.items()}
    loads["floor"] = own.cluster, functools.partial(own.floor, clients)
    runs: dict[str, list[Round]] = {name: [] for name in loads}
    for turn in range(rounds):
        for name in list(loads)[::-1 if turn % 2 else 1]:
            runs[name].append(one_round(*loads[name]))

    def column(name: str, figure: str) -> list[float]:
        return [one[figure] for one in runs[name]]

    by_hand = max("seq", "par", key=lambda mode: statistics.median(column(mode, "tps")))
    ratios = {name: {figure: spread(column(name, figure), column(by_hand, figure)) for figure in FIGURES}
              for name in runs}
    for name, figures in ratios.items():
        print(f"{name:7} {clients:7}", *("{:7.0f} {:5.2f} ({:.2f}-{:.2f})".format(
            statistics.median(column(name, figure)), *figures[figure]) for figure in FIGURES), flush=True)
    return {"name": "enlisted", "clients": clients, "ratio": ratios["ours"]["tps"],
            "ratio_before": ratios.get("before", {}).get("tps"), "ratios": ratios, "rounds": runs}


def enlisted(options: argparse.Namespace) -> list[dict[str, Any]]:
    """transfers on the clients' own connections, against the faster mode of two-phase commit by hand"""
    builds = {"ours": options.build} | ({"before": options.before} if options.before else {})
    with contextlib.ExitStack() as stack:
        benches = {}
        for name, build in builds.items():
            cluster = stack.enter_context(bank_cluster(argparse.Namespace(**vars(options) | {"build": build}),
                                                       options.replicas))
            start(cluster)
            benches[name] = Bench(cluster, options)

        print(f"rounds: {options.rounds} of {options.seconds} s; seq and par are by hand; floor also has markers and "
              f"a log\n{'':7} clients {'transfers/s':25} {'µs of PostgreSQL':25} µs of MariaDB")
        rows = [compare(benches, clients, options.rounds) for clients in options.clients or (1, 16, 64)]
        for bench in benches.values():
            check_total(bench.cluster)
        return rows
