# SPDX-License-Identifier: Apache-2.0
"""The Java shop with the option batch, against Narayana without batches and with batches that are written by hand.

By hand, a few threads run the orders of all others.  They handle no failures, so their figures are an upper bound.
"""
import collections
import os
import statistics
import time

import jta
from bench import SWEEP_MS, filesystem
from cluster import Failure

SECONDS = 1.5
CONNECTIONS = 32  # for each database
SETTLE_SECONDS = 1.0  # The lanes of a batch's name find their number in this time.
WORKERS = (1, 2, 4, 8)  # Batches by hand get the best of these numbers of threads.

# A way is a manager, and how the shop's customers use it.
WAYS = {"Narayana": ("Narayana", "plain"), "txcoord": ("txcoord", "plain"), "batch": ("txcoord", "batch"),
        "by hand": ("Narayana", "hand")}

# rejected and slow are per thousand calls.  Each ratio is to the first way.
Load = collections.namedtuple("Load", "title threads ways is_hot rejected slow", defaults=(False, 0, 0))
LOADS = {
    "16": Load("16 threads", 16, ("Narayana", "txcoord", "batch", "by hand")),
    "64": Load("64 threads", 64, ("Narayana", "batch", "by hand")),
    "hot": Load("16 threads on one row", 16, ("Narayana", "batch", "by hand"), is_hot=True),
    "rejected-1": Load("16 threads, 1 % rejected", 16, ("Narayana", "batch"), rejected=10),
    "rejected-10": Load("16 threads, 10 % rejected", 16, ("Narayana", "batch"), rejected=100),
    "slow": Load("16 threads, 0.1 % sleep 300 ms", 16, ("Narayana", "batch"), slow=1),
    "lone": Load("1 thread", 1, ("txcoord", "batch")),
}
# For a load and a profile: the least ratio of the way "batch".
GOALS = {("16", "local"): 2.0, ("64", "local"): 3.0, ("hot", "local"): 3.5, ("lone", "local"): 0.95,
         ("16", "production"): 1.4, ("64", "production"): 2.0, ("hot", "production"): 2.8, ("lone", "production"): 0.95}
KEPT_WITH_REJECTIONS = 0.7


class Shops:
    """A JVM for each manager."""

    def __init__(self, cluster, options, kinds):
        self.cluster, self.options = cluster, options
        self.pairs = [(kind, way) for kind in kinds for way in LOADS[kind].ways]
        self.workers = dict.fromkeys(kinds, 2)
        path = jta.build(cluster.folder)
        managers = sorted({WAYS[way][0] for _, way in self.pairs})
        self.jvms = {name: jta.start(cluster, path, name, CONNECTIONS, "shop.BatchedCustomers") for name in managers}

    def measure(self, kind, way, seconds):
        load, (manager, mode) = LOADS[kind], WAYS[way]
        line = f"{kind} {mode} {load.threads} {seconds * 1000:.0f} {int(load.is_hot)} {load.rejected} {load.slow} " \
               f"{self.workers[kind]}"
        answers, took, p50, p99, batches, calls, repeated = map(int, self.jvms[manager].ask(line).split())
        return {"answers": answers, "tps": answers / took * 1e9, "p50": p50 / 1e6, "p99": p99 / 1e6,
                "size": calls / batches if batches else 1, "repeated": repeated / answers}

    def warm_up(self):
        """Each way gets the orders that the compiler needs, with all its loads.  The plain ways need the commits."""
        share = min(1, self.options.seconds / SECONDS)
        for way in WAYS:
            kinds, orders = [kind for kind, own in self.pairs if own == way], 0
            while kinds and orders < jta.WARM_UP_ORDERS * share:
                orders += sum(self.measure(kind, way, SETTLE_SECONDS * share)["answers"] for kind in kinds)

        for kind in (kind for kind, way in self.pairs if way == "by hand"):
            rates = {}
            for self.workers[kind] in WORKERS:
                rates[self.workers[kind]] = self.measure(kind, "by hand", SETTLE_SECONDS * share)["tps"]
            self.workers[kind] = max(rates, key=rates.get)

    def one_round(self, kind, way):
        shop = self.jvms[WAYS[way][0]]
        before = jta.clocks(self.cluster, shop)
        tunes = way == "batch" and LOADS[kind].threads > 1
        settling = self.measure(kind, way, min(SETTLE_SECONDS if tunes else 0.1, self.options.seconds))
        result = self.measure(kind, way, self.options.seconds)
        time.sleep(SWEEP_MS / 1000)  # The round pays for the sweep of its own markers.
        answers = settling["answers"] + result["answers"]
        return result | {"us": {name: (now - before[name]) / answers * 1e6
                                for name, now in jta.clocks(self.cluster, shop).items()}}

    def alternate(self):
        runs = {pair: [] for pair in self.pairs}
        for number in range(self.options.rounds):
            for pair in self.pairs[::-1] if number % 2 else self.pairs:
                runs[pair].append(self.one_round(*pair))
        return runs


def ratios(rounds, others):
    return [one["tps"] / other["tps"] for one, other in zip(rounds, others, strict=True)]


def summary(runs, kind, way):
    own = runs[kind, way]
    found = ratios(own, runs[kind, LOADS[kind].ways[0]])
    row = {"name": f"jta-batches/{kind}/{way}", "clients": LOADS[kind].threads,
           **{key: statistics.median(one[key] for one in own) for key in ("tps", "p50", "p99", "size", "repeated")},
           "ratio": statistics.median(found), "ratio_range": [min(found), max(found)],
           "processor_us": {name: statistics.median(one["us"][name] for one in own) for name in own[0]["us"]}}
    if way == "batch" and (LOADS[kind].rejected or LOADS[kind].slow) and ("16", way) in runs:
        row["kept"] = statistics.median(ratios(own, runs["16", way]))
    return row


def remark(row, kind, way, shops):
    if way == "by hand":
        return f"{shops.workers[kind]} workers"
    if "kept" in row:
        return f"keeps {row['kept']:.2f}" + (f", goal {KEPT_WITH_REJECTIONS}" if kind == "rejected-10" else "")
    goal = GOALS.get((kind, shops.options.profile)) if way == "batch" else None
    return f"goal {goal}" if goal else ""


def report(shops, runs):
    rows = {pair: summary(runs, *pair) for pair in runs}
    clocks = next(iter(rows.values()))["processor_us"]
    print(f"{'':10} {'orders/s':>8} {'ratio (range)':>17} {'p50 ms':>7} {'p99 ms':>7} {'size':>5} {'again':>6} " +
          " ".join(f"{name:>10}" for name in clocks))
    for (kind, way), row in rows.items():
        if way == LOADS[kind].ways[0]:
            print(LOADS[kind].title)
        least, most = row["ratio_range"]
        print(f"  {way:8} {row['tps']:8.0f} {row['ratio']:5.2f} ({least:.2f}-{most:.2f}) {row['p50']:7.2f} "
              f"{row['p99']:7.2f} {row['size']:5.1f} {row['repeated']:6.1%} " +
              " ".join(f"{us:10.0f}" for us in row["processor_us"].values()), remark(row, kind, way, shops))
    return list(rows.values())


def jta_batches(options):
    """the shop on Spring Boot with the option batch, against Narayana with and without batches (needs Maven)"""
    with jta.shop_cluster(options) as cluster:
        print(f"file system: {filesystem(cluster.folder)}; cores: {os.cpu_count()}; profile: {options.profile}; "
              f"rounds: {options.rounds} of {options.seconds} s\nsize: calls in a batch; again: calls that ran again "
              "alone; then the processor time for each order, in microseconds", flush=True)
        shops = Shops(cluster, options, options.kinds or LOADS)
        shops.warm_up()
        rows = report(shops, shops.alternate())
        if jta.half_done(cluster) or jta.prepared(cluster):
            raise Failure("money is not conserved, or branches were left prepared")
        return rows
