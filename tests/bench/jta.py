# SPDX-License-Identifier: Apache-2.0
"""The Java shop under txcoord, Narayana and Atomikos: the same program, drivers and databases, without its HTTP
server.

The JVMs are warm, and each manager writes its log durably.  Narayana has the pool Agroal, and Atomikos its own.
"""
import contextlib
import os
import re
import shutil
import statistics
import time

import ecosystem
import hosts
import jvm
import order_entry
from bench import SWEEP_MS, agents, filesystem, postgres_seconds, processor_seconds
from cluster import Failure, poll
from databases import free_port
from network import SlowLoopback
from paths import TOP

MANAGERS = ("txcoord", "Narayana", "Atomikos")
# For the tenths of the orders that cross databases: who runs them.  "none" commits each database by itself.
LOADS = {10: MANAGERS, 1: ("none", *MANAGERS), 0: ("none", "txcoord")}
SECONDS = 2.0
WARM_UP_ORDERS = 20000  # The optimizing compiler of a JVM needs so many.  A trial with shorter rounds gets fewer.
WATCHED_SECONDS = 15
ROUND_TRIP_MS = 0.5  # in the profile "production"
BALANCE = 1_000_000
XA_RECOVER = "XA RECOVER FORMAT='SQL'"  # Narayana's XIDs are binary.


def build(directory):
    ecosystem.install_jars()
    project = ecosystem.copy(f"{TOP}/tests/bench/boot", directory)
    shutil.copytree(ecosystem.EXAMPLES / "shop-java/src/main", project / "src/main", dirs_exist_ok=True,
                    ignore=shutil.ignore_patterns("OrderController.java"))
    return ecosystem.class_path(project)


def start(cluster, path, manager, connections, program="shop.Customers"):
    """The peers keep their logs in the current directory, which also has the coordinator's."""
    properties = {"manager": manager, "txcoord.enabled": manager == "txcoord",
                  "txcoord.endpoint": cluster.endpoint,
                  "txcoord.data-sources.shopPool": "bank_pg", "txcoord.data-sources.billingPool": "bank_my",
                  "SHOP_URL": cluster.properties["test.postgres"], "BILLING_URL": cluster.properties["test.mariadb"],
                  "shop.maximum-pool-size": connections, "billing.maximum-pool-size": connections,
                  "logging.level.root": "warn"}
    return jvm.Jvm(cluster, jvm.java(path, program, properties=properties, options=["-XX:+UseSerialGC"]))


def measure(shop, threads, seconds, tenths):
    commits, took, p50, p99 = map(int, shop.ask(f"{threads} {seconds * 1000:.0f} {tenths}").split())
    return {"commits": commits, "tps": commits / took * 1e9, "p50": p50 / 1e6, "p99": p99 / 1e6}


def clocks(cluster, shop):
    def daemons(prefix):
        return sum(processor_seconds(process.pid) for name, process in cluster.processes.items()
                   if name.startswith(prefix))

    return {"JVM": processor_seconds(shop.pid), "PostgreSQL": postgres_seconds(cluster.postgres),
            "MariaDB": processor_seconds(cluster.mariadb.process.pid), "txcoord": daemons("txcoord"),
            "txagent": daemons("agent_")}


def one_round(cluster, shop, threads, seconds, tenths):
    before = clocks(cluster, shop)
    result = measure(shop, threads, seconds, tenths)
    time.sleep(2 * SWEEP_MS / 1000)  # The round pays for the sweep of its own markers.
    return result | {"us": {name: (now - before[name]) / result["commits"] * 1e6
                            for name, now in clocks(cluster, shop).items()}}


def compare(cluster, shops, threads, tenths, options):
    managers = LOADS[tenths]
    runs = {manager: [] for manager in managers}
    for manager in managers:
        measure(shops[manager], threads, options.seconds, tenths)  # The pools open their connections.
    for _ in range(options.rounds):
        for manager in managers:
            runs[manager].append(one_round(cluster, shops[manager], threads, options.seconds, tenths))
        managers = managers[1:] + managers[:1]
    rows = []
    yardstick = "none" if "none" in runs else \
        max(MANAGERS[1:], key=lambda peer: statistics.median(one["tps"] for one in runs[peer]))
    print(f"{10 * tenths} % of the orders cross; the ratio is to {yardstick}")
    for manager, own in runs.items():
        ratios = [one["tps"] / other["tps"] for one, other in zip(own, runs[yardstick])]
        row = {"name": f"jta/{manager}", "clients": threads, "crossing": tenths / 10,
               "commits": sum(one["commits"] for one in own),
               **{key: statistics.median(one[key] for one in own) for key in ("tps", "p50", "p99")},
               "ratio": statistics.median(ratios), "ratio_range": [min(ratios), max(ratios)],
               "processor_us": {name: statistics.median(one["us"][name] for one in own) for name in own[0]["us"]}}
        print(f"{manager:9} {threads:7} {row['tps']:11.0f} {row['ratio']:5.2f} ({min(ratios):.2f}-{max(ratios):.2f}) "
              f"{row['p50']:7.2f} {row['p99']:7.2f} " + " ".join(f"{us:10.0f}" for us in row["processor_us"].values()),
              flush=True)
        rows.append(row)
    return rows


def warm_up(shops, counts, options):
    for shop in shops.values():
        orders = 0
        while orders < WARM_UP_ORDERS * min(1, options.seconds / SECONDS):
            orders += measure(shop, max(counts), options.seconds, 5)["commits"]


def rates(cluster, shops, counts, options):
    print(f"file system: {filesystem(cluster.folder)}; cores: {os.cpu_count()}; profile: {options.profile}; rounds: "
          f"{options.rounds} of {options.seconds} s; the last five columns are the "
          "processor time for each order, in microseconds")
    print(f"{'':9} {'threads':>7} {'orders/s':>11} {'ratio (range)':>17} {'p50 ms':>7} {'p99 ms':>7} " +
          " ".join(f"{name:>10}" for name in clocks(cluster, shops["txcoord"])))
    loads = [10] if options.profile == "production" else LOADS
    rows = [row for tenths in loads for threads in counts for row in compare(cluster, shops, threads, tenths, options)]
    if half_done(cluster) or prepared(cluster):
        raise Failure("money is not conserved, or branches were left prepared")
    return rows


def prepared(cluster):
    return cluster.postgres.prepared() + len(cluster.mariadb.rows(XA_RECOVER))


def half_done(cluster):
    """The number of orders that only one database shows.  Each has the price 1."""
    ordered = dict(cluster.postgres.rows("SELECT customer, count(*) FROM orders WHERE item = 'tea' GROUP BY 1"))
    return sum(abs(int(ordered.get(customer, 0)) - int(paid))
               for customer, paid in cluster.mariadb.rows(f"SELECT id, {BALANCE} - balance FROM wallets"))


def empty_shop(cluster):
    for name, in cluster.postgres.rows("SELECT gid FROM pg_prepared_xacts"):
        cluster.postgres.psql("-c", f"ROLLBACK PREPARED '{name}'")
    for *_, xid in cluster.mariadb.rows(XA_RECOVER):
        cluster.mariadb.sql(f"XA ROLLBACK {xid}")
    cluster.postgres.psql("-c", "TRUNCATE orders")
    cluster.mariadb.sql(f"UPDATE wallets SET balance = {BALANCE}")


def leftovers(cluster, manager, shop, threads):
    """Kills the JVM under load.  It never returns."""
    empty_shop(cluster)
    shop.tell(f"{threads} 600000 10")
    poll(lambda: int(cluster.postgres.psql("-c", "SELECT count(*) FROM orders")) > 500, 120, "orders are placed")
    shop.kill()
    began, at_first = time.monotonic(), prepared(cluster)
    while prepared(cluster) and time.monotonic() < began + WATCHED_SECONDS:
        time.sleep(0.1)
    seconds, left, half = time.monotonic() - began, prepared(cluster), half_done(cluster)
    print(f"{manager:9} kill -9 leaves {at_first} prepared branches; {seconds:.1f} s later: {left}, "
          f"and {half} orders are half done")
    if manager == "txcoord" and (left or half):
        raise Failure(f"the agents have not finished the orders within {WATCHED_SECONDS} s")
    return {"name": f"jta/{manager}/killed", "prepared_at_kill": at_first, "seconds": seconds, "prepared": left,
            "half_done": half}


def relay_jdbc(cluster):
    """Changes the URLs of the shops, and returns the routes that they need."""
    routes = {}
    for name in "test.postgres", "test.mariadb":
        far, near = re.search(r"127.0.0.1:\d+", cluster.properties[name])[0], f"127.0.0.1:{free_port()}"
        cluster.properties[name] = cluster.properties[name].replace(far, near)
        routes[near] = far
    return routes


@contextlib.contextmanager
def shop_cluster(options):
    """The databases with the shop's tables, and the daemons, as the profile has them."""
    is_production = options.profile == "production"
    settings = {"lease": "10s", "scan": "10s", "inquiry": "2s", "heartbeat": "1s", "agent": f"    sweep = {SWEEP_MS}ms"}
    layout = {"agents": agents(options)}
    with contextlib.ExitStack() as stack:
        if is_production:
            stack.enter_context(hosts.slow_disks(options.build))
            settings["mariadb"] = order_entry.BINARY_LOG
            layout = {"agents": ("pg", "my"), "replicas": 3, "network": SlowLoopback(3, ("pg", "my"))}
        cluster = stack.enter_context(jvm.jdbc_cluster(rows=1, settings=settings, build=options.build, **layout))
        cluster.postgres.psql("-f", ecosystem.EXAMPLES / "shop.sql", "-c", "GRANT ALL ON orders TO app")
        cluster.mariadb.sql((ecosystem.EXAMPLES / "billing.sql").read_text())
        cluster.start_daemons()
        if is_production:
            print(stack.enter_context(hosts.apart(cluster, ROUND_TRIP_MS / 2, relay_jdbc(cluster))))
        yield cluster


def jta(options):
    """a shop on Spring Boot, against Narayana and Atomikos; and what each leaves behind after a kill (needs Maven)"""
    counts, is_production = options.clients or (1, 16), options.profile == "production"
    with shop_cluster(options) as cluster:
        path = build(cluster.folder)
        shops = {manager: start(cluster, path, manager, max(counts)) for manager in LOADS[10 if is_production else 1]}
        warm_up(shops, counts, options)
        rows = rates(cluster, shops, counts, options)
        if is_production:
            return rows
        return rows + [leftovers(cluster, manager, shops[manager], max(counts)) for manager in MANAGERS]
