# SPDX-License-Identifier: Apache-2.0
"""What the replication barrier costs."""
import argparse
import contextlib
import statistics
from collections.abc import Iterator

from bench import Bench, bench_tables, check_total, header
from groups import bank_cluster

# name: whether the standby is synchronous (None: there is none), and whether votes wait for it
SETUPS = {"no standby": (None, True), "asynchronous": (False, True), "synchronous": (True, True),
          "asynchronous, no barrier": (False, False), "synchronous, no barrier": (True, False)}
YARDSTICKS = ("synchronous", "synchronous, no barrier")


@contextlib.contextmanager
def bench_with(options: argparse.Namespace, synchronous: bool | None, has_barrier: bool) -> Iterator[Bench]:
    with bank_cluster(options, options.replicas) as cluster:
        cluster.settings["accept_pg"] = [] if has_barrier else ["asynchronous_failover"]
        cluster.start_databases(rows=10)
        bench_tables(cluster)
        if synchronous is not None:
            cluster.others.append(cluster.postgres.replica(cluster.path("standby"), synchronous))
        cluster.start_daemons()
        yield Bench(cluster, options)
        check_total(cluster)


def measure(benches: dict[str, Bench], kind: str, clients: int, rounds: int) -> list[dict[str, object]]:
    """Runs each set-up in each round, in changing order.  A ratio is the median of those of the rounds."""
    runs: dict[str, list[dict[str, float]]] = {name: [] for name in benches}
    for number in range(rounds):
        for name in list(benches)[::-1 if number % 2 else 1]:
            runs[name].append(benches[name].ours(kind, clients))

    rows: list[dict[str, object]] = []
    for name, own in runs.items():
        tps, p50 = (statistics.median(run[figure] for run in own) for figure in ("tps", "p50"))
        ratios = [statistics.median(one["tps"] / other["tps"] for one, other in zip(own, runs[yardstick]))
                  for yardstick in YARDSTICKS]
        print(f"{kind:9} {name:25} {clients:4} {tps:9.1f} {p50:8.3f} {ratios[0]:8.3f} {ratios[1]:8.3f}", flush=True)
        rows.append({"name": f"standbys/{kind}/{name}", "clients": clients, "ours": round(tps, 1),
                     "p50_ms": round(p50, 3), "ratios": [round(ratio, 3) for ratio in ratios]})
    return rows


def standbys(options: argparse.Namespace) -> list[dict[str, object]]:
    """transfers while PostgreSQL has a standby: asynchronous against synchronous, with and without the barrier"""
    with contextlib.ExitStack() as stack:
        benches = {name: stack.enter_context(bench_with(options, *setup)) for name, setup in SETUPS.items()}
        if options.before:
            other = argparse.Namespace(**vars(options) | {"build": options.before})
            benches["asynchronous, other build"] = stack.enter_context(bench_with(other, *SETUPS["asynchronous"]))
        header(benches["no standby"])
        print(f"columns: clients, transfers a second, p50 in ms, ratios to: {'; '.join(YARDSTICKS)}")
        return [row for clients in options.clients or (1, 16) for kind in options.kinds or ("threads", "batch")
                for row in measure(benches, kind, clients, options.rounds)]
