# SPDX-License-Identifier: Apache-2.0
"""The outbox and its relay in doc/guide/sagas-and-messages.md, with PostgreSQL, MariaDB and Redis."""
import contextlib
import os
import random
import re
import shutil
import signal
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg2
import pytest

import txcoord
from cluster import Cluster, Process, poll
from examples import blocks
from paths import PYTHONPATH, TOP
from processes import as_user
from transfer import prepared

redis = pytest.importorskip("redis", reason='run "contrib/packages check"')
pytestmark = pytest.mark.skipif(not shutil.which("redis-server"), reason='run "contrib/packages check"')

BALANCE, PATIENCE = 100000, 40
INSERT = "INSERT INTO outbox (topic, body) VALUES ('transfers', '{}')"


def printed(language):
    return blocks("doc/guide/sagas-and-messages.md", language, "## Send messages with an outbox")[0]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(settings={"lease": "2s", "connections": 8, "lock_timeout": "60s"}) as cluster:
        cluster.start_databases(rows=10, balance=BALANCE)
        cluster.postgres.psql("-c", printed("sql"), "-c", "GRANT SELECT, INSERT, DELETE ON outbox TO txagent")
        cluster.start_daemons()
        yield cluster


class Outbox:
    """An empty broker, and the relays that a test starts."""

    def __init__(self, cluster, name):
        self.cluster, self.name, self.relays = cluster, name, []
        self.directory = cluster.path("redis")
        os.mkdir(self.directory)
        if os.geteuid() == 0:
            shutil.chown(self.directory, "nobody")
        self.url = f"unix://{self.directory}/socket"
        self.broker = redis.Redis.from_url(self.url)
        self.start_broker()

    def start_broker(self):
        self.server = Process(["redis-server", "--port", "0", "--unixsocket", "socket", "--dir", self.directory,
                               "--save", "",
                               "--appendonly", "yes", "--appendfsync", "always"], self.cluster.path("redis.log"),
                              **as_user("nobody"))
        self.cluster.others.append(self.server)

        def answers():
            with contextlib.suppress(redis.ConnectionError):
                return self.broker.ping()

        poll(answers, PATIENCE, "Redis answers")

    def start_relay(self):
        relay = Process([sys.executable, "-B", f"{TOP}/doc/examples/outbox_relay.py", self.url, self.cluster.endpoint],
                        self.cluster.path(f"{self.name}.{len(self.relays)}.log"),
                        env=dict(os.environ, PYTHONPATH=PYTHONPATH))
        self.relays.append(relay)
        self.cluster.others.append(relay)
        return relay

    def insert(self, *bodies):
        self.cluster.postgres.psql("-c", ";".join(INSERT.format(body) for body in bodies))

    def session(self):
        return contextlib.closing(psycopg2.connect(self.cluster.postgres.conninfo()))

    def messages(self):
        return [(int(fields[b"id"]), fields[b"body"].decode()) for _, fields in self.broker.xrange("transfers")]

    def drained(self):
        """Waits until the table is empty, and returns the bodies in the stream."""
        poll(lambda: self.cluster.postgres.psql("-c", "SELECT count(*) FROM outbox") == "0", PATIENCE,
             "the outbox is empty")
        return [body for _, body in self.messages()]

    @contextlib.contextmanager
    def held_at_its_first_message(self):
        """Starts a relay.  Within the block, it has read the table, and the broker has not stored its first message."""
        self.broker.client_pause(10 * 60 * 1000, all=False)
        relay = self.start_relay()
        poll(lambda: self.broker.info("clients")["blocked_clients"], PATIENCE, "the relay waits for the broker")
        yield relay
        self.broker.client_unpause()


def has_said(relay, words):
    return words in Path(relay.log).read_text(encoding="utf-8")


@pytest.fixture
def outbox(cluster, request):
    outbox = Outbox(cluster, request.node.name)
    yield outbox
    for process in (*outbox.relays, outbox.server):
        process.kill()
    shutil.rmtree(outbox.directory)
    cluster.postgres.psql("-c", "DELETE FROM outbox")


def test_two_relays_publish_a_commit_once_and_a_rollback_never(cluster, outbox):
    with txcoord.Client(cluster.endpoint) as client:
        exec(printed("python"), {"txcoord": txcoord, "client": client})
        with pytest.raises(txcoord.Error, match="acct_bal_check"), client.begin() as tx:
            tx.execute("bank_pg", INSERT.format("an overdraft"))
            tx.execute("bank_pg", f"UPDATE acct SET bal = bal - {2 * BALANCE} WHERE id = 2")
    with outbox.held_at_its_first_message():
        second = outbox.start_relay()
        poll(lambda: re.search("/bank/outbox .*waits", cluster.txctl("lock", "list")[1]), PATIENCE,
             "the second relay waits for the lock")
    assert outbox.drained() == ["5 from account 1"]
    assert not has_said(second, "relaying")


def test_a_row_that_commits_after_a_higher_id_was_published(cluster, outbox):
    """The late row is in a prepared branch meanwhile."""
    outbox.start_relay()
    with txcoord.Client(cluster.endpoint) as client, client.begin(timeout=120) as tx:
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 2")
        tx.execute("bank_pg", INSERT.format("late"), last=True)
        poll(lambda: prepared(cluster) == 1, PATIENCE, "the branch is prepared")
        outbox.insert("early")
        assert outbox.drained() == ["early"]
    assert outbox.drained() == ["early", "late"]
    (early, _), (late, _) = outbox.messages()
    assert late < early


def test_a_row_with_a_lower_id_that_commits_during_a_batch(outbox):
    with outbox.session() as session:
        session.cursor().execute(INSERT.format("late"))
        outbox.insert("early")
        with outbox.held_at_its_first_message():
            session.commit()
    assert outbox.drained() == ["early", "late"]


def test_a_relay_that_is_killed_before_the_broker_has_the_message(outbox):
    outbox.insert("a", "b")
    with outbox.held_at_its_first_message() as relay:
        relay.kill()
        poll(lambda: not outbox.broker.info("clients")["blocked_clients"], PATIENCE, "the broker drops the message")
    outbox.start_relay()
    assert outbox.drained() == ["a", "b"]


def test_a_relay_that_is_killed_before_its_delete_causes_copies(cluster, outbox):
    outbox.insert("a", "b")
    with outbox.session() as session:
        session.cursor().execute("SELECT FROM outbox FOR UPDATE")
        relay = outbox.start_relay()
        poll(lambda: cluster.postgres.rows("SELECT 1 FROM pg_locks WHERE NOT granted"), PATIENCE, "the DELETE waits")
        relay.kill()
    outbox.start_relay()
    assert outbox.drained() == ["a", "b", "a", "b"]
    assert len(set(outbox.messages())) == 2, "a copy has the id of its original"


def test_a_paused_relay_sends_only_copies_and_gives_way(outbox):
    outbox.insert("a", "b")
    with outbox.held_at_its_first_message() as paused:
        paused.signal(signal.SIGSTOP)
    outbox.insert("c")
    outbox.start_relay()
    assert outbox.drained() == ["a", "a", "b", "c"]
    paused.signal(signal.SIGCONT)
    poll(lambda: has_said(paused, "interrupted"), PATIENCE, "the first relay notices that it has lost the lock")
    outbox.insert("d")
    # The relay sends no "b" if its time limit for the broker has ended during the pause.
    assert outbox.drained()[4:] in (["b", "d"], ["d"])


@pytest.mark.slow
def test_kills_under_load_lose_nothing_and_keep_the_order_of_each_account(cluster, outbox):
    """Two threads share each account.  A message has the account's new balance, so the right order is known."""
    accounts, done = (3, 4), threading.Event()

    def transfer(tx, account):
        balance = tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = $1 RETURNING bal",
                             (account,)).scalar()
        tx.execute("bank_pg", INSERT.format(f"{account} {balance}"))
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = ?", (account,))

    def load(client, account):
        while not done.is_set():
            txcoord.run(client, lambda tx: transfer(tx, account), tries=20)

    def await_more_messages():
        goal = outbox.broker.xlen("transfers") + random.randint(1, 150)
        poll(lambda: outbox.broker.xlen("transfers") >= goal, PATIENCE, "messages arrive")

    with txcoord.Client(cluster.endpoint) as client, ThreadPoolExecutor(4) as threads:
        loads = [threads.submit(load, client, account) for account in 2 * accounts]
        try:
            for _ in range(3):
                relay = outbox.start_relay()
                await_more_messages()
                relay.kill()
            outbox.start_relay()
            await_more_messages()
            outbox.server.kill()
            outbox.start_broker()
            await_more_messages()
        finally:
            done.set()
        for one in loads:
            one.result()

    first_copies = [body.split() for body in dict.fromkeys(outbox.drained())]
    for account in accounts:
        last = int(cluster.postgres.psql("-c", f"SELECT bal FROM acct WHERE id = {account}"))
        told = [int(balance) for whose, balance in first_copies if int(whose) == account]
        assert told == list(range(BALANCE - 1, last - 1, -1))
