# SPDX-License-Identifier: Apache-2.0
"""What txcoord costs an order-entry application, against plain commits and two-phase commit by hand."""
import contextlib
import copy
import random
import statistics

import order_entry
from bench import SWEEP_MS, agents, filesystem, run_csv
from cluster import Cluster, Failure

CLIENTS = 4
# The tests' clusters have shorter times than users have.
DEFAULT_TIMES = {"lease": "10s", "scan": "10s", "inquiry": "2s", "heartbeat": "1s"}
WAYS = ("plain", "by_hand", "enlisted", "agents", "agents_3pc")


def compare(cluster, options, clients, percent):
    ways = ["plain", *(way for way in options.kinds or WAYS[:-1] if way != "plain")]
    runs = {way: [] for way in ways}
    for turn in range(options.rounds):
        for way in ways[::-1 if turn % 2 else 1]:
            runs[way].append(run_csv(order_entry.command(cluster, way, clients, options.seconds, percent),
                                     cluster.environment()))
            if broken := order_entry.violations(cluster):
                raise Failure(f"after a run of {way}, these conditions do not hold: {broken}")
    for way, own in runs.items():
        ratios = [one["tps"] / plain["tps"] for one, plain in zip(own, runs["plain"])]
        row = {"name": f"orders/{way}", "clients": clients, "cross_percent": percent, "replicas": options.replicas,
               **{key: statistics.median(one[key] for one in own) for key in ("tps", "p50", "p99")},
               "plain_ratio": statistics.median(ratios), "ratio_range": [min(ratios), max(ratios)],
               "failures": sum(one["aborts"] for one in own)}
        print(f"{way:10} {clients:7} {percent:7} {row['tps']:8.0f} {row['plain_ratio']:5.2f} "
              f"({min(ratios):.2f}-{max(ratios):.2f}) {row['p50']:7.1f} {row['p99']:7.1f} {row['failures']:8}",
              flush=True)
        yield row


@contextlib.contextmanager
def shop(options, clients, **settings):
    with Cluster(build=options.build, agents=agents(options), replicas=options.replicas, settings=settings) as cluster:
        cluster.start_databases(rows=1)
        order_entry.create(cluster, clients)
        cluster.start_daemons()
        yield cluster


def orders(options):
    """an order-entry load after TPC-C, with its warehouses in PostgreSQL and MariaDB, against plain commits"""
    counts = options.clients or (CLIENTS,)
    with shop(options, max(counts), **DEFAULT_TIMES, agent=f"    sweep = {SWEEP_MS}ms") as cluster:
        print(f"file system: {filesystem(cluster.folder)}; replicas: {options.replicas}; "
              f"rounds: {options.rounds} of {options.seconds} s")
        print(f"{'':10} clients cross % a second  to plain (range)  p50 ms  p99 ms failures")
        return [row for n in counts for percent in options.cross for row in compare(cluster, options, n, percent)]


# --- the parts of `run report`


def application(options):
    rows, options = [], copy.copy(options)
    options.clients = (min(CLIENTS, options.clients[-1]),)
    for options.replicas in options.groups:
        rows += orders(options)
    return rows


def kills(options):
    """Kills the program again and again, and counts the customers and items on which the databases then disagree."""
    rows, clients = [], min(CLIENTS, options.clients[-1])
    with shop(options, clients) as cluster:
        for way in "enlisted", "agents", "plain":  # The damage of plain commits stays, so they come last.
            for _ in range(options.kills):
                program = order_entry.start(cluster, way, clients)
                order_entry.await_payments(cluster, random.randrange(10, 30))
                program.kill()
                order_entry.await_rest(cluster)
            wrong = order_entry.violations(cluster)
            if wrong and way != "plain":
                raise Failure(f"after kills of {way}, these conditions do not hold: {wrong}")
            rows.append({"name": f"kills/{way}", "kills": options.kills, "wrong": sum(wrong.values())})
    return rows
