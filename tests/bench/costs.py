# SPDX-License-Identifier: Apache-2.0
"""What keys, HTTP, monitoring and deadlocks cost."""
import contextlib
import json
import os
import statistics
import sys
import threading
import time
import urllib.request
from http.client import HTTPConnection

from bench import Bench, bench_tables, check_total, header, own_accounts, processor_seconds
from cluster import Failure, Process, poll
from databases import free_port
from groups import bank_cluster, csv
from shop import TOP, Gateway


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


def http(options):
    """transfers through txgate, four requests each, against the same with libtxcoord"""
    with bank_cluster(options, options.replicas) as cluster:
        start(cluster)
        cluster.variables |= Gateway(cluster).start().environment()
        bench = Bench(cluster, options)
        header(bench)
        for clients in options.clients or (1, 16, 64):
            bench.alternate_several(clients,
                                    {kind: lambda kind=kind: bench.ours(kind, clients) for kind in ("http", "threads")},
                                    {"http": "txgate", "threads": "libtxcoord"})
        check_total(cluster)
        return bench.rows


def family_seconds(pid):
    """The processor time of a process, and of its children that live."""
    seconds = processor_seconds(pid)
    for other in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{other}/status", "rb") as status:
            if f"\nPPid:\t{pid}\n".encode() in status.read():
                seconds += processor_seconds(int(other))
    return seconds


class OwnConnections:
    """A Python program that transfers on its own connections, through txgate or with the library."""

    def __init__(self, cluster, gate):
        sys.path.insert(0, os.path.join(TOP, "clients", "python"))
        os.environ.setdefault("TXCOORD_LIBRARY", os.path.join(cluster.build, "src/libtxcoord/.libs/libtxcoord.so.3"))
        import psycopg2  # only this benchmark needs the drivers
        import pymysql
        import txcoord.psycopg2
        self.client = txcoord.Client(cluster.endpoint)
        self.gate = HTTPConnection("127.0.0.1", gate.port)
        self.headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"}
        self.connections = {"bank_pg": psycopg2.connect(cluster.postgres.conninfo("app", database="bench"),
                                                        connection_factory=txcoord.psycopg2.Connection),
                            "bank_my": pymysql.connect(unix_socket=cluster.mariadb.socket, user="app", database="bench",
                                                       autocommit=True)}
        self.connections["bank_pg"].autocommit = True

    def run(self, rm, statements):
        """Returns the reply for txgate."""
        cursor = self.connections[rm].cursor()
        for sql in ["; ".join(statements)] if rm == "bank_pg" else statements:
            cursor.execute(sql)
        return {"values": cursor.fetchone()} if cursor.description else {}

    def work(self, account):
        self.run("bank_pg", [f"UPDATE acct SET bal = bal - 1 WHERE id = {account}"])
        self.run("bank_my", [f"UPDATE acct SET bal = bal + 1 WHERE id = {account}"])

    def request(self, method, path, **body):
        self.gate.request(method, path, json.dumps(body).encode(), self.headers)
        answer = self.gate.getresponse()
        if answer.status >= 300:
            raise Failure(answer.read())
        return json.load(answer)

    def operate(self, method, path, done, **body):
        """Runs the steps of a request.  Returns the last replies, for the next request."""
        while "steps" in (answer := self.request(method, path, **body, **done)):
            replies = {rm: self.run(rm, statements) for rm, statements in answer["steps"].items()}
            done = {"done": {"round": answer["round"], "replies": replies}}
            if answer["last"] and answer["phase"] == "begin":
                break
        return done

    def txgate(self, account):
        path, done = "/v1/transactions/" + self.request("POST", "/v1/transactions")["id"], {}
        for rm, dialect in (("bank_pg", "postgresql"), ("bank_my", "mariadb")):
            done = self.operate("PUT", f"{path}/connections/{rm}", done, dialect=dialect, session=rm)
        self.work(account)
        self.operate("POST", f"{path}/commit", done)

    def library(self, account):
        with self.client.begin() as tx:
            for rm, connection in self.connections.items():
                tx.enlist(rm, connection)
            self.work(account)


def http_own(options):
    """processor time of a transfer on the program's own connections: through txgate, against the Python package"""
    transfers = 100
    with bank_cluster(options, 1) as cluster:
        start(cluster)
        program = OwnConnections(cluster, Gateway(cluster).start())
        pids = {name: process.pid for name, process in cluster.processes.items()}
        pids |= {"postgresql": cluster.postgres.process.pid, "mariadb": cluster.mariadb.process.pid}

        def used():
            return {name: family_seconds(pid) for name, pid in pids.items()} | {"program": time.process_time()}

        def measure(transfer):
            program.gate.close()  # txgate closes an idle connection; the next request opens a new one
            before = used()
            for account in range(transfers):
                transfer(account)
            poll(lambda: json.loads(cluster.txctl("--json", "list")[1])["transactions"] == [], 30,
                 "the agents have finished")
            return {name: (seconds - before[name]) / transfers * 1e6 for name, seconds in used().items()}

        rounds = [{transfer.__name__: measure(transfer)
                   for transfer in (program.txgate, program.library)[::-1 if number % 2 else 1]}
                  for number in range(options.rounds)]
        rows = []
        for kind in ("txgate", "library"):
            medians = {name: round(statistics.median(one[kind][name] for one in rounds)) for name in rounds[0][kind]}
            print(f"{kind:8} {sum(medians.values()):6} us:", ", ".join(f"{name} {us}" for name, us in medians.items()))
            rows.append({"name": f"http_own/{kind}", "us": medians})
        check_total(cluster)
        return rows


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
