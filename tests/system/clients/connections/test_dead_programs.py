# SPDX-License-Identifier: Apache-2.0
"""The rows of a program that was killed become free at once, although its session's lease has minutes left."""
import contextlib
import os
import re
import select
import signal
import socket
import subprocess
import sys
import threading
import time
import types
import unittest.mock
from collections.abc import Iterator

import MySQLdb
import psycopg2
import pytest

import relay as relay_module
from cluster import Cluster, poll
from jvm import jdbc_cluster
from keys import Keyed
from puppets import DATABASES, Programs, Puppet, Session
from shop import Gateway, send

LANGUAGES = ["libpq_libmariadb", "psycopg2_pymysql", "jdbc"]
SECONDS = 2 + 8  # A busy machine gets more time, but far less than any lease or time-out.
UPDATE = "UPDATE acct SET bal = bal + 1 WHERE id = 1"
AGENTS = {"heartbeat": "1s", "inquiry": "2s", "scan": "120s"}  # Only the leader's notice starts a scan in time.


@pytest.fixture(scope="module", params=["ipc_1", pytest.param("tcp_3", marks=pytest.mark.slow)])
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    keys = Keyed(3, {"both": "bank_pg,bank_my"}) if request.param == "tcp_3" else None
    if keys:
        keys.new("client", "shop", "--rm", "bank_pg,bank_my")
        keys.new("client", "former", "--rm", "bank_pg")
        keys.new("operator", "operator")
        keys.write()

    variables = {"TXCOORD_KEY": keys.key("operator"), "TXCOORD_KEYRING": keys.keyring} if keys else {}
    with (jdbc_cluster(rows=2, agents=("both",), replicas=3 if keys else 1, network=keys,
                       settings={"lease": "120s", "lock_timeout": "120s"} | AGENTS) as cluster,
          unittest.mock.patch.dict(os.environ, variables)):
        cluster.ports = {database: int(re.search(r":(\d+)/", cluster.properties[name])[1])
                         for database, name in zip(DATABASES, ("test.postgres", "test.mariadb"))}
        cluster.other = {database: Session(cluster, database) for database in DATABASES}
        cluster.other["my"].run("CREATE TABLE held (id int PRIMARY KEY)", "INSERT INTO held VALUES (1)")
        cluster.start_daemons()
        yield cluster


def start(cluster: Cluster, language: str, programs: Programs) -> Puppet:
    key = {"TXCOORD_KEY": cluster.network.key("shop")} if cluster.network else {}
    with unittest.mock.patch.dict(os.environ, key):
        return Puppet(cluster, language, programs)


def is_free(cluster: Cluster, database: str) -> bool:
    try:
        cluster.other[database].run("SELECT id FROM acct WHERE id = 1 FOR UPDATE NOWAIT")
    except (psycopg2.OperationalError, MySQLdb.OperationalError):
        return False
    return True


def balances(cluster: Cluster) -> list[list[int]]:
    return [cluster.other[database].run("SELECT bal FROM acct WHERE id = 1") for database in DATABASES]


def prepared(cluster: Cluster) -> int:
    return len(cluster.other["pg"].run("SELECT gid FROM pg_prepared_xacts") + cluster.other["my"].run("XA RECOVER"))


@contextlib.contextmanager
def frees_its_rows(cluster: Cluster) -> Iterator[None]:
    before = balances(cluster)
    assert not any(is_free(cluster, database) for database in DATABASES)
    yield
    killed = time.monotonic()
    poll(lambda: all(is_free(cluster, database) for database in DATABASES), SECONDS, "the rows are free")
    print(f"    free after {time.monotonic() - killed:.2f} s")
    poll(lambda: prepared(cluster) == 0, SECONDS, "nothing is prepared")  # A server frees the rows first.
    assert balances(cluster) == before


@contextlib.contextmanager
def withheld_vote(cluster: Cluster, puppet: Puppet) -> Iterator[None]:
    """Has the puppet commit.  In this block both branches are prepared, but it lacks the last answer."""
    asked, may_answer = set(), threading.Event()

    def carry(listener: socket.socket, database: str) -> None:
        with (listener, listener.accept()[0] as client, contextlib.suppress(OSError),
              socket.create_connection(("127.0.0.1", cluster.ports[database])) as server):
            while True:
                is_held = len(asked) == 2 and not may_answer.is_set()
                for source in select.select([client] if is_held else [client, server], [], [], 0.05)[0]:
                    if not (data := source.recv(65536)):
                        return
                    if source is client and re.search(b"XA PREPARE|PREPARE TRANSACTION", data):
                        asked.add(database)
                    (server if source is client else client).sendall(data)

    for database in DATABASES:
        listener = socket.create_server(("127.0.0.1", 0))
        port = listener.getsockname()[1]
        threading.Thread(target=carry, args=[listener, database], daemon=True).start()
        puppet.must(f"open {database} {port}")
    update_both(puppet)
    puppet.tell("commit")
    try:
        poll(lambda: prepared(cluster) == 2, 10, "both branches are prepared")
        yield
    finally:
        may_answer.set()


def update_both(puppet: Puppet) -> None:
    puppet.must("begin")
    for database in DATABASES:
        puppet.must(f"enlist {database}")
        puppet.must(f"exec {database} {UPDATE}")


@pytest.mark.parametrize("language", LANGUAGES)
def test_its_branches_are_prepared(cluster: Cluster, puppet_programs: Programs, language: str) -> None:
    puppet = start(cluster, language, puppet_programs)
    with withheld_vote(cluster, puppet), frees_its_rows(cluster):
        puppet.kill()


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("database, wait, waiting", [
    ("pg", "SELECT pg_sleep(100)", "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'"),
    ("my", "SELECT id FROM held FOR UPDATE",
     "SELECT id FROM information_schema.processlist WHERE info LIKE '% held F%E'"),
], ids=DATABASES)
def test_its_statement_waits(cluster: Cluster, puppet_programs: Programs, language: str, database: str, wait: str,
                             waiting: str) -> None:
    """A server does not notice the death of such a client."""
    puppet, blocker = start(cluster, language, puppet_programs), Session(cluster, "my")
    with contextlib.closing(blocker.connection):
        blocker.run("BEGIN", "SELECT id FROM held FOR UPDATE")
        for one in DATABASES:
            puppet.open(one)
        update_both(puppet)
        puppet.send(database, wait)
        poll(lambda: cluster.other[database].run(waiting), 30, "its statement waits")
        with frees_its_rows(cluster):
            puppet.kill()


@pytest.mark.parametrize("is_last", [False, True])
def test_a_gateway_has_branches_at_agents(cluster: Cluster, is_last: bool) -> None:
    keys = cluster.network and types.SimpleNamespace(keyring=cluster.network.keyring,
                                                     key=cluster.network.secret("shop"))
    gate = Gateway(cluster, name=f"txgate_{is_last}", keys=keys or getattr(cluster, "gate", None)).start()
    cluster.gate = gate
    headers = {"Authorization": f"Bearer {gate.key}", "Content-Type": "application/json"}
    path = "/v1/transactions/" + send(gate.port, "POST", "/v1/transactions", {}, headers).body["id"]
    for number, database in enumerate(DATABASES, 1):
        body = {"rm": f"bank_{database}", "sql": UPDATE, "last": is_last}
        assert send(gate.port, "PUT", f"{path}/statements/{number}", body, headers).status == 200
    assert prepared(cluster) == 2 * is_last
    with frees_its_rows(cluster):
        gate.kill()


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["tcp_3"], indirect=True)
def test_a_reload_and_a_new_leader_are_no_evidence(cluster: Cluster, puppet_programs: Programs) -> None:
    """The reload cuts all connections."""
    def revoke_a_key() -> None:
        del cluster.network.lines["former"]
        cluster.network.write()
        for number in cluster.group.running():
            cluster.group.process(number).child.send_signal(signal.SIGHUP)

    def inquiries() -> int:
        return cluster.ask_agent("both", "status")["counters"]["inquiries"]

    for disturb in (revoke_a_key, lambda: cluster.group.transfer(cluster.group.followers()[0])):
        puppet = start(cluster, LANGUAGES[0], puppet_programs)
        with withheld_vote(cluster, puppet):
            disturb()
            enough = inquiries() + 3
            poll(lambda enough=enough: inquiries() >= enough, 30, "the agent has asked about the branches")
        assert puppet.answer() == "committed"


@pytest.mark.parametrize("cluster", ["ipc_1"], indirect=True)
def test_a_living_program_can_try_again(cluster: Cluster, puppet_programs: Programs) -> None:
    """With several replicas, the library would go past the relay, to the endpoints of the members."""
    path = cluster.path("relay.sock")

    def start_relay() -> subprocess.Popen[bytes]:
        relay = subprocess.Popen([sys.executable, relay_module.__file__, f"{path}={cluster.group.socket(1)[6:]}"],
                                 stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        poll(lambda: os.path.exists(path), 30, "the relay listens")
        return relay

    with start_relay() as relay, unittest.mock.patch.object(cluster, "endpoint", f"ipc://{path}"):
        puppet = start(cluster, LANGUAGES[0], puppet_programs)
        with withheld_vote(cluster, puppet), frees_its_rows(cluster):
            relay.kill()
    os.unlink(path)

    with start_relay():
        assert puppet.answer() == "retry"
        for database in DATABASES:
            puppet.open(database)
        update_both(puppet)
        assert puppet.ask("commit") == "committed"
