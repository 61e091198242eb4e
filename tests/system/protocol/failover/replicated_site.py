# SPDX-License-Identifier: Apache-2.0
"""An installation with one replicated database, the clients that use it, and the checks of what they were told.

Agents run the SQL of some transfers, and others run on enlisted connections.  A plain client writes to the same
database without txcoord, and its outage is the yardstick.  So these tests need a machine that is not overloaded.

MySQL comes from conda-forge.  With TXC_KEEP=1 an installation keeps its directory, which has all logs.
"""
import collections
import contextlib
import json
import logging
import os
import threading
import time

import psycopg2
import pymysql
import pytest

import databases
import txcoord
import txcoord.psycopg2
from cluster import Cluster, Failure, poll
from network import HUB, SERVICE_ADDRESS, Network, missing
from programs import from_conda
from replicated import GroupReplication
from transfer import prepared
from txcoord import Code

MYSQL = "mysql-server=8.4"
PAUSE = 0.1  # seconds between two transactions of a client
OUTAGE = 15  # the default of transaction/outage, in seconds; after it, calls fail with EDOWN
DRIVER_ERRORS = (psycopg2.Error, pymysql.Error)


# --- clients


def connect(cluster, topology, rm):
    """Opens a connection of the application.  It has the short time-outs of a program that expects failovers."""
    if rm == "bank_pg":
        conninfo = topology.conninfo if rm == topology.rm else cluster.postgres.conninfo()
        return psycopg2.connect(conninfo, user="shop", connect_timeout=2, tcp_user_timeout=5000, keepalives_idle=2,
                                keepalives_interval=1, connection_factory=txcoord.psycopg2.Connection)
    where = {"host": SERVICE_ADDRESS} if rm == topology.rm else {"unix_socket": cluster.mariadb.socket}
    return pymysql.connect(**where, user="shop", database="bank", connect_timeout=2, read_timeout=5)


class Client(threading.Thread):
    """Repeats one transaction on an account of its own, and notes when it has committed."""

    def __init__(self, cluster, topology, account):
        super().__init__(daemon=True)
        self.cluster, self.topology, self.account = cluster, topology, account
        self.connections = {}
        self.commits = []  # times
        self.told = {}  # gtrid: outcome
        self.final_errors = collections.Counter()  # those that tell the program not to try again
        self.stopped = False

    def connection(self, rm):
        if rm not in self.connections:
            self.connections[rm] = connect(self.cluster, self.topology, rm)
        return self.connections[rm]

    def drop_dead_connections(self):
        """Keeps every connection that answers, as a pool does."""
        for rm, connection in list(self.connections.items()):
            try:
                connection.ping(reconnect=False) if rm == "bank_my" else connection.reset()
            except DRIVER_ERRORS:
                del self.connections[rm]

    def run(self):
        while not self.stopped:
            if self.commits_once():
                self.commits.append(time.monotonic())
            else:
                self.drop_dead_connections()
            time.sleep(PAUSE)

    def outage(self):
        return max(later - earlier for earlier, later in zip(self.commits, self.commits[1:]))


class Plain(Client):
    def commits_once(self):
        try:
            connection = self.connection(self.topology.rm)
            connection.cursor().execute(f"UPDATE acct SET bal = bal + 1 WHERE id = {self.account}")
            connection.commit()
            return True
        except DRIVER_ERRORS:
            return False


class Executed(Client):
    """The agents run its statements."""

    def run(self):
        with txcoord.Client(self.cluster.endpoint) as self.client:
            super().run()

    def execute(self, tx, rm, statements):
        for sql in statements:
            tx.execute(rm, sql, last=sql is statements[-1] and self.account % 2 == 0)

    def commits_once(self):
        with contextlib.closing(self.client.begin(timeout=60)) as tx:
            told, began, said = Code.ROLLED_BACK, time.monotonic(), ""
            try:
                for rm, sign in (("bank_pg", "-"), ("bank_my", "+")):
                    self.execute(tx, rm, [f"UPDATE acct SET bal = bal {sign} 1 WHERE id = {self.account}",
                                          f"INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('{tx.gtrid}', "
                                          "0, 0, 1)"])
                    time.sleep(PAUSE / 2)  # so that most faults meet an open branch
                tx.commit()
                told = Code.OK
            except txcoord.Error as error:
                said = error
                told = error.code if isinstance(error, txcoord.OutcomeError) else told
                if told == Code.ROLLED_BACK and not error.retryable:
                    self.final_errors[f"{error.code!r} {error.native or ''} {error}".replace(tx.gtrid, "")] += 1
            except DRIVER_ERRORS as error:
                said = error
            self.told[tx.gtrid] = told
            logging.info("%s %d: %s %s after %.1f s %s", type(self).__name__, self.account, tx.gtrid, told.name,
                         time.monotonic() - began, said)
        return told == Code.OK


class Enlisted(Executed):
    """It runs its statements on its own connections."""

    def execute(self, tx, rm, statements):
        tx.enlist(rm, self.connection(rm))
        for sql in statements:
            self.connection(rm).cursor().execute(sql)


def start_clients(cluster, topology, kinds=(Plain, Executed, Executed, Enlisted, Enlisted)):
    logging.basicConfig(filename=cluster.path("clients.log"), level=logging.INFO, format="%(asctime)s %(message)s",
                        force=True)
    clients = [kind(cluster, topology, account) for account, kind in enumerate(kinds)]
    for client in clients:
        client.start()
    await_commits(clients, 10, "all clients commit")
    return clients


def stop_clients(clients):
    for client in clients:
        client.stopped = True
    for client in clients:
        client.join(90)
        assert not client.is_alive(), "the client ends"


def await_commits(clients, count, what):
    since = time.monotonic()
    try:
        poll(lambda: all(len(one.commits) >= count and one.commits[-count] > since for one in clients), 90, what)
    except Failure as failure:
        waiting = [(type(one).__name__, dict(one.final_errors)) for one in clients if one.commits[-1:] < [since]]
        raise Failure(f"{failure}: {waiting}") from None


# --- the installation


@contextlib.contextmanager
def installation(kind=None, synchronous=True, mariadb=()):
    """Yields a cluster whose daemons have not started yet, and its replicated database.

    Agents have their default times.  mariadb: further options of that server.
    """
    assert not missing(), f"this test needs {missing()}"
    network = Network(3)
    settings = {"connections": 8, "lease": "10s", "inquiry": "2s", "heartbeat": "1s", "scan": "10s",
                "mariadb": list(mariadb)}
    with contextlib.ExitStack() as stack:
        stack.callback(network.remove)
        if kind is GroupReplication:
            patch = stack.enter_context(pytest.MonkeyPatch.context())
            patch.setattr(databases, "MYSQLD", f"{from_conda(MYSQL)}/bin/mysqld")
        stack.enter_context(network.entered(HUB))
        cluster = stack.enter_context(Cluster(settings=settings, keep="TXC_KEEP" in os.environ))
        if cluster.keep:
            print(cluster.folder, flush=True)
        cluster.start_databases(rows=10)
        cluster.postgres.psql("-c", "CREATE ROLE shop LOGIN", "-c", "GRANT ALL ON acct, ledger TO shop")
        cluster.postgres.install(app="shop")
        cluster.mariadb.sql("CREATE USER shop; GRANT ALL ON acct TO shop; GRANT ALL ON ledger TO shop")
        cluster.mariadb.install(host="%", app="shop", whole_database=False)
        cluster.mariadb.sql("DROP USER txagent@localhost, txagent_recovery@localhost")
        topology = kind and kind(cluster, network, synchronous)
        if topology:
            stack.callback(topology.end)
            topology.start()
        yield cluster, topology


def replace_in_agent(cluster, kind, old, new):
    cluster.sections[kind] = cluster.agent_config(kind).split("\nrm\n")[1].replace(old, new)


def start_daemons(cluster, topology, may_lose=False):
    """may_lose: the operator accepts asynchronous failovers."""
    cluster.variables["TXCOORD_PLAIN_TEXT"] = "1"  # The test's databases have no TLS.
    kind = topology.rm.removeprefix("bank_")
    if may_lose or kind == "my":
        cluster.settings[f"accept_{kind}"] = ["asynchronous_failover" if may_lose else "synchronous_failover"]
    if topology.rm == "bank_pg":
        replace_in_agent(cluster, "pg", cluster.postgres.conninfo("txagent"), f"{topology.conninfo} user=txagent")
    else:
        replace_in_agent(cluster, "my", f'socket = "{cluster.mariadb.socket}"', f"host = {SERVICE_ADDRESS}")
    cluster.start_daemons()


def listed_as_lost(cluster):
    """The commits that `txctl lost` lists for any database."""
    listed = set()
    for rm in ("bank_pg", "bank_my"):
        code, out, err = cluster.txctl("--json", "lost", rm)
        assert code in (0, 3), f"txctl lost: {err}"
        listed |= {one["gtrid"] for one in json.loads(out)["lost"]}
    return listed


def final_outcomes(cluster, clients):
    told = {gtrid: outcome for one in clients for gtrid, outcome in one.told.items()}
    with txcoord.Client(cluster.endpoint) as client:
        return {gtrid: client.outcome(gtrid) if outcome == Code.UNKNOWN else outcome for gtrid, outcome in told.items()}


def judge(cluster, clients, may_lose):
    """Prints the figures of a run, and checks them.  Returns by how much txcoord has made the outage longer."""
    poll(lambda: prepared(cluster) == 0, 30, "nothing is prepared any more")
    poll(lambda: "nothing is in doubt" in cluster.txctl("in-doubt", "--older", "0")[1], 30, "nothing is in doubt")
    in_pg, in_my = ({row[0] for row in server.rows("SELECT gtrid FROM ledger")}
                    for server in (cluster.postgres, cluster.mariadb))
    torn, listed, told = in_pg ^ in_my, listed_as_lost(cluster), final_outcomes(cluster, clients)
    outages = {kind: max(one.outage() for one in clients if type(one) is kind) for kind in (Plain, Executed, Enlisted)}
    print(f"    {len(in_pg & in_my)} transfers, {len(torn)} torn, {len(listed)} listed; outage: " +
          ", ".join(f"{kind.__name__.lower()} {seconds:.1f} s" for kind, seconds in outages.items()), flush=True)
    assert listed == torn, \
        f"txctl lost lists the torn transfers, and no others: {({gtrid: told[gtrid] for gtrid in listed ^ torn})}"
    assert bool(torn) == may_lose, ("the fault has cost commits" if may_lose else "no transfer is torn", torn)
    wrong = {gtrid: outcome for gtrid, outcome in told.items()
             if gtrid not in torn and outcome != (Code.OK if gtrid in in_pg else Code.ROLLED_BACK)}
    assert not wrong, f"every other outcome is true: {wrong}"
    assert all(told[gtrid] != Code.ROLLED_BACK for gtrid in torn), "no torn transfer is called rolled back"
    final_errors = sum((one.final_errors for one in clients), collections.Counter())
    if max(outages.values()) >= OUTAGE:
        final_errors = {text: count for text, count in final_errors.items() if "EDOWN" not in text}
    assert not final_errors, f"every other error is retryable: {dict(final_errors)}"
    return max(outages.values()) - outages[Plain]
