# SPDX-License-Identifier: Apache-2.0
"""What txcoord costs an order-entry application, against plain commits and two-phase commit by hand.

A new order has 45 statements on average, and needs two lists.  For plain commits, a list is a pipeline of libpq, or one
request to MariaDB with several statements.  Two-phase commit by hand prepares only the transactions that span both
databases, and has no log.  The agents delete the markers of a round's last second during the next round, which favours
txcoord a little.
"""
import contextlib
import itertools
import os
import random
import statistics
import types

import golang
import hosts
import order_entry
from bench import agents, filesystem, run_csv, spread
from cluster import Cluster, Failure
from idle import DEFAULT_TIMES
from network import SlowLoopback
from shop import Gateway

CLIENTS = 4
BASELINES = ("plain", "plain_lists", "plain_go")
WAYS = (*BASELINES, "by_hand", "crossing", "crossing_go", "enlisted", "lists", "agents", "agents_3pc")


def ratio(runs, baseline):
    """Returns the median, the least and the greatest ratio of the rounds."""
    return spread(*([one["tps"] for one in own] for own in (runs, baseline)))


def uses_go(options):
    return any(way.endswith("_go") for way in options.kinds or WAYS)


def start_gateway(cluster):
    """Prepares the ways in Go.  The gateway counts as a part of the program's host."""
    cluster.variables |= Gateway(cluster).start().environment()
    golang.build(cluster.path("gateway_orders"), os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                                              "gateway_orders.go"))


def command(cluster, way, clients, seconds, percent):
    if way.endswith("_go"):
        return [cluster.path("gateway_orders"), way, str(clients), str(seconds), str(percent)]
    return order_entry.command(cluster, way, clients, seconds, percent)


def compare(cluster, options, clients, percent):
    ways = options.kinds or WAYS[:-1]
    baselines = BASELINES if uses_go(options) else BASELINES[:-1]
    runs = {way: [] for way in (*baselines, *ways)}
    for turn in range(options.rounds):
        for way in list(runs)[::-1 if turn % 2 else 1]:
            runs[way].append(run_csv(command(cluster, way, clients, options.seconds, percent), cluster.environment()))
    if broken := order_entry.violations(cluster):
        raise Failure(f"these conditions do not hold: {broken}")
    for way, own in runs.items():
        row = {"name": f"orders/{way}", "clients": clients, "cross_percent": percent, "replicas": options.replicas,
               "binlog": options.binlog, "round_trip_ms": options.round_trip,
               **{key: statistics.median(one[key] for one in own) for key in ("tps", "p50", "p99")},
               "ratios": {name: ratio(own, runs[name]) for name in baselines},
               "failures": sum(one["aborts"] for one in own)}
        print(f"{way:11} {clients:7} {percent:7} {row['tps']:8.0f}",
              *("{:5.2f} ({:.2f}-{:.2f})".format(*one) for one in row["ratios"].values()),
              f"{row['p50']:7.1f} {row['p99']:7.1f} {row['failures']:8}", flush=True)
        yield row


@contextlib.contextmanager
def shop(options, clients, **settings):
    kinds = ("pg", "my") if options.round_trip else agents(options)
    network = SlowLoopback(options.replicas, kinds) if options.round_trip else None
    settings["mariadb"] = (*settings.get("mariadb", ()), *(order_entry.BINARY_LOG if options.binlog else ()))
    with Cluster(build=options.build, agents=kinds, replicas=options.replicas, settings=settings,
                 network=network) as cluster:
        cluster.start_databases(rows=1)
        order_entry.create(cluster, clients)
        cluster.start_daemons()
        with hosts.apart(cluster, options.round_trip / 2) if network else contextlib.nullcontext():
            yield cluster


def orders(options):
    """an order-entry load after TPC-C, with its warehouses in PostgreSQL and MariaDB, against plain commits"""
    counts = options.clients or (CLIENTS,)
    with shop(options, max(counts), **DEFAULT_TIMES) as cluster:
        if uses_go(options):
            start_gateway(cluster)
        print(f"file system: {filesystem(cluster.folder)}; replicas: {options.replicas}; binary log: {options.binlog}; "
              f"round trip: {options.round_trip} ms; rounds: {options.rounds} of {options.seconds} s")
        print(f"{'':11} clients cross % a second  to plain (range)    to plain_lists       to plain_go  p50 ms  p99 ms "
              "failures")
        return [row for n in counts for percent in options.cross for row in compare(cluster, options, n, percent)]


def serializable(options):
    """the order-entry load with SERIALIZABLE across databases, against that level in each database alone"""
    clients = max(options.clients or (CLIENTS,))
    defaults = {"postgres": ["default_transaction_isolation=serializable"],
                "mariadb": ("--transaction-isolation=SERIALIZABLE",)}
    print(f"{'':9} cross % hot rows   alone: a second conflicts   across: a second conflicts   ratio (range)")
    rows = []
    with shop(options, clients, **DEFAULT_TIMES, **defaults) as cluster:
        for way, percent, is_hot in itertools.product(("enlisted", "lists"), options.cross, (False, True)):
            environment = cluster.environment() | ({"BENCH_HOT": "1"} if is_hot else {})
            runs = {way: [], f"{way}_serializable": []}
            for turn in range(options.rounds):
                for name in list(runs)[::-1 if turn % 2 else 1]:
                    runs[name].append(run_csv(command(cluster, name, clients, options.seconds, percent), environment))

            alone, across = runs.values()
            rows.append({"name": f"serializable/{way}", "cross_percent": percent, "hot": is_hot,
                         "ratio": ratio(across, alone), "conflicts": [conflicts(alone), conflicts(across)]})
            print(f"{way:9} {percent:7} {'yes' if is_hot else 'no':>8}",
                  *(f"{statistics.median(one['tps'] for one in own):17.0f} {conflicts(own):9.1%}"
                    for own in runs.values()), "   {:5.2f} ({:.2f}-{:.2f})".format(*rows[-1]["ratio"]), flush=True)
    return rows


def conflicts(runs):
    """Returns the share of the attempts that were rolled back."""
    return sum(one["aborts"] for one in runs) / sum(one["aborts"] + one["commits"] for one in runs)


# --- the parts of `run report`


def application(options):
    """The first case is that of production.  The others have one replica and no binary log."""
    usual = vars(options) | {"clients": (min(CLIENTS, options.clients[-1]),), "replicas": 1, "cross": [10]}
    # With a round trip, the cluster has keys, and the gateway of the ways in Go has none of them.
    far = {"round_trip": 1, "kinds": [way for way in WAYS[len(BASELINES):-1] if not way.endswith("_go")]}
    cases = [{"replicas": max(options.groups), "binlog": True}, {"cross": options.cross}, far]
    return [row for case in cases for row in orders(types.SimpleNamespace(**usual | case))]


def kills(options):
    """Kills the program again and again, and counts the customers and items on which the databases then disagree."""
    rows, clients = [], min(CLIENTS, options.clients[-1])
    with shop(options, clients) as cluster:
        for way in "crossing", "lists", "plain":  # The damage of plain commits stays, so they come last.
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
