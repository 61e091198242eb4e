# SPDX-License-Identifier: Apache-2.0
"""What keys, monitoring and deadlocks cost."""
import os
import statistics
import sys
import threading
import time
import urllib.request

from bench import Bench, bench_tables, check_total, header, own_accounts
from cluster import Failure, Process, poll
from databases import free_port
from groups import bank_cluster, csv


def start(cluster):
    cluster.start_databases(rows=10)
    bench_tables(cluster)
    own_accounts(cluster)
    cluster.start_daemons()


def compare(name, clients, rounds, ours, other):
    """Each round runs both functions, which return a rate, in changing order.

    The ratio is the median of the rounds'.
    """
    pairs = []
    for number in range(rounds):
        rates = {function: function() for function in (ours, other)[::-1 if number % 2 else 1]}
        pairs.append((rates[ours], rates[other]))
    ratios = sorted(first / second for first, second in pairs)
    row = {"name": name, "clients": clients, "ours": round(statistics.median(pair[0] for pair in pairs), 1),
           "baseline": round(statistics.median(pair[1] for pair in pairs), 1),
           "ratio": round(statistics.median(ratios), 3), "range": [round(ratios[0], 3), round(ratios[-1], 3)]}
    print(f"{name:24} {clients:4} {row['ours']:9.1f} {row['baseline']:9.1f} {row['ratio']:6.3f}  ({ratios[0]:.2f} to "
          f"{ratios[-1]:.2f})", flush=True)
    return row


def keys(options):
    """three replicas and an agent over TCP: with keys against without"""
    from keys import Keyed  # only this one needs Python's zmq
    rms = "bank_pg,bank_my"
    secure, plain = (Keyed(3, {"both": rms}, options.build) for _ in range(2))
    plain.keyring = None
    secure.new("client", "shop", "--rm", rms + ",bench_a,bench_b")
    secure.new("agent", "bench", "--rm", "bench_a,bench_b", "--at", "tcp://127.0.0.1:1")
    secure.new("monitor", "monitor")
    secure.write()
    with bank_cluster(options, 3, secure) as first, bank_cluster(options, 3, plain) as second:
        first.variables |= {"TXCOORD_KEY": secure.key("monitor"), "TXCOORD_KEYRING": secure.keyring,
                            "BENCH_AGENT_KEY": secure.key("bench")}
        start(first)
        start(second)
        header(Bench(first, options))
        first.variables["TXCOORD_KEY"] = secure.key("shop")

        def rate(cluster, kind, clients):
            bench = Bench(cluster, options)
            if kind != "log":
                return bench.ours(kind, clients)["tps"]
            return csv([bench.program("decisions"), cluster.endpoint, str(clients), str(options.seconds)],
                       cluster.environment())[0]

        return [compare(f"keys/{kind}", clients, options.rounds, lambda: rate(first, kind, clients),
                        lambda: rate(second, kind, clients))
                for kind in options.kinds or ("together", "enlisted", "log") for clients in options.clients or
                (1, 16, 64)]


def scraped(options):
    """transfers with three replicas while txgate is asked for its metrics, against without"""
    with bank_cluster(options, 3) as cluster:
        start(cluster)
        url = f"127.0.0.1:{free_port()}"
        gate = Process([cluster.program("src/txgate/txgate"), "-l", url, "-C", cluster.endpoint],
                       cluster.path("txgate.log"), env=cluster.environment())
        cluster.others.append(gate)
        poll(lambda: "listening" in cluster.tail("txgate"), 20, "txgate listens")
        bench, stop = Bench(cluster, options), threading.Event()
        header(bench)

        def scrape():
            with urllib.request.urlopen(f"http://{url}/metrics", timeout=30) as answer:
                answer.read()

        def with_scrapes():
            def again():
                while not stop.wait(0.1):
                    scrape()
            stop.clear()
            thread = threading.Thread(target=again)
            thread.start()
            try:
                return bench.ours("together", 16)["tps"]
            finally:
                stop.set()
                thread.join()

        # One request in five seconds changes too little to be measured.
        row = compare("scraped/every 0.1 s", 16, options.rounds, with_scrapes,
                      lambda: bench.ours("together", 16)["tps"])
        print(f"every 5 s: {(1 - row['ratio']) * 100 / 50:.2f} % fewer transfers")
        return [row]


def deadlocks(options):
    """two clients that update one row in each database: in opposite order, against the same order"""
    top = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
    sys.path.insert(0, os.path.join(top, "clients", "python"))
    os.environ["TXCOORD_LIBRARY"] = os.path.abspath(os.path.join(options.build, "src/libtxcoord/.libs/libtxcoord.so.3"))
    import txcoord
    steps = (("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1"),
             ("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1"))

    def rate(client, *orders):
        until, ends = time.monotonic() + options.seconds, []

        def work(order):
            while time.monotonic() < until:
                try:
                    with client.begin(timeout=30) as tx:
                        for rm, sql in order:
                            tx.execute(rm, sql)
                    ends.append(None)
                except txcoord.Error as error:
                    ends.append(error)

        threads = [threading.Thread(target=work, args=(order,)) for order in orders]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        wrong = [error for error in ends if error and (orders[0] == orders[1] or not error.retryable)]
        if wrong:
            raise Failure(f"a transaction failed without need: {wrong[0]}")
        return ends.count(None) / options.seconds

    with bank_cluster(options, 1) as cluster:
        start(cluster)
        header(Bench(cluster, options))
        with txcoord.Client(cluster.endpoint) as client:
            row = compare("deadlocks", 2, options.rounds, lambda: rate(client, steps, steps[::-1]),
                          lambda: rate(client, steps, steps))
        check_total(cluster)
        return [row]
