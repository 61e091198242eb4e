"""What txcoord costs an order-entry application, against plain commits and two-phase commit by hand."""
import statistics

import order_entry
from bench import agents, filesystem, run_csv
from cluster import Cluster, Failure
from parts import SWEEP_MS

WAYS = ("plain", "by_hand", "enlisted", "agents", "agents_3pc")


def compare(cluster, options, clients, percent):
    ways = ["plain", *(way for way in options.kinds or WAYS[:-1] if way != "plain")]
    runs = {way: [] for way in ways}
    for turn in range(options.rounds):
        for way in ways[::-1 if turn % 2 else 1]:
            runs[way].append(run_csv(order_entry.command(cluster, way, clients, options.seconds, percent), cluster.environment()))
            if broken := order_entry.violations(cluster):
                raise Failure(f"after a run of {way}, these conditions do not hold: {broken}")
    for way, own in runs.items():
        ratios = [one["tps"] / plain["tps"] for one, plain in zip(own, runs["plain"])]
        row = {"name": f"orders/{way}", "clients": clients, "cross_percent": percent, "replicas": options.replicas,
               **{key: statistics.median(one[key] for one in own) for key in ("tps", "p50", "p99")},
               "plain_ratio": statistics.median(ratios), "ratio_range": [min(ratios), max(ratios)],
               "failures": sum(one["aborts"] for one in own)}
        print(f"{way:10} {clients:7} {percent:7} {row['tps']:8.0f} {row['plain_ratio']:5.2f} ({min(ratios):.2f}-{max(ratios):.2f}) "
              f"{row['p50']:7.1f} {row['p99']:7.1f} {row['failures']:8}", flush=True)
        yield row


def orders(options):
    """an order-entry load after TPC-C, with its warehouses in PostgreSQL and MariaDB, against plain commits"""
    counts = options.clients or (4,)
    settings = {"lease": "10s", "scan": "10s", "inquiry": "2s", "heartbeat": "1s", "agent": f"    sweep = {SWEEP_MS}ms"}
    with Cluster(build=options.build, agents=agents(options), replicas=options.replicas, settings=settings) as cluster:
        cluster.start_databases(rows=1)
        order_entry.create(cluster, max(counts))
        cluster.start_daemons()
        print(f"file system: {filesystem(cluster.folder)}; replicas: {options.replicas}; rounds: {options.rounds} of {options.seconds} s")
        print(f"{'':10} clients cross % a second  to plain (range)  p50 ms  p99 ms failures")
        return [row for clients in counts for percent in options.cross for row in compare(cluster, options, clients, percent)]
