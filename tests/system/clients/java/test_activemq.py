# SPDX-License-Identifier: Apache-2.0
"""A row in PostgreSQL and a message in ActiveMQ commit together, with an agent that runs the broker's Java client."""
import contextlib
import itertools
import os
import random
import signal
import time
from pathlib import Path

import pytest

import jvm
from cluster import poll
from databases import free_port
from paths import TOP
from saving import SAME, save

pytestmark = [pytest.mark.slow, pytest.mark.damages]

CLIENT = ["activemq-client", "jakarta.jms-api", "hawtbuf", "slf4j-*", "postgresql", "mariadb-java-client"]
BROKER = ["activemq-broker", "activemq-kahadb-store", "activemq-protobuf", "activemq-openwire-legacy", "jackson-*",
          "jakarta.annotation-api"]
STEPS = ("before.end", "before.prepare", "after.prepare", "before.commit", "after.commit")
ORDERS = ("row,send", "send,row", "receive,row,send")
XAER_RMERR, XAER_NOTA = -3, -4
numbers = itertools.count()


class World:
    """The cluster, the broker, and what the tests do with them."""

    def __init__(self, cluster, limit):
        self.cluster = cluster
        self.limit = limit  # The agents must end all prepared branches within so many seconds.
        self.url = f"tcp://127.0.0.1:{free_port()}"
        sources = [f"{TOP}/tests/system/clients/java/{name}.java" for name in ("Broker", "FaultyFactory", "Shop")]
        self.path = jvm.javac(cluster.path("classes"), sources, *CLIENT, *BROKER)
        self.broker = None
        self.rows, self.messages = [], []

    def start_broker(self):
        self.broker = jvm.Jvm(self.cluster, jvm.java(self.path, "Broker", self.url, self.cluster.path("broker")))

    def configure(self, *lines, name="FaultyFactory", mode=0o600):
        """Writes the agent's file.  The agent reads it for each new connection."""
        jars = ":".join([self.cluster.path("classes"), *jvm.jars(*CLIENT)])
        path = self.cluster.write("new.properties", "\n".join([f"classpath = {jars}", f"class = {name}", *lines]))
        os.chmod(path, mode)
        os.rename(path, self.cluster.path("broker.properties"))

    def restart_agent(self, *lines, **options):
        self.cluster.processes["agent_jms"].stop()
        self.configure(*lines, **options)
        os.truncate(self.cluster.path("agent_jms.log"), 0)
        self.cluster.restart("agent_jms")

    def usual(self):
        return f"property.brokerURL = {self.url}", f"property.directory = {self.cluster.folder}"

    def await_log(self, text):
        poll(lambda: text in self.cluster.tail("agent_jms", 1000), 60, f"the agent says: {text}")

    def start_shop(self):
        database = self.cluster.properties["test.postgres"]
        return jvm.Jvm(self.cluster, jvm.java(self.path, "Shop", self.cluster.endpoint, database))

    def shop(self, url=None):
        shop = self.start_shop()
        assert shop.ask(f"connect {url or self.url} broker") == "ok"
        assert shop.ask("register broker") == "ok"
        return shop

    def outcomes(self, shop):
        """Returns what the program has learned about each order."""
        lines = Path(self.cluster.path(f"{shop.name}.log")).read_text(encoding="utf-8").split("\n")[:-1]
        return dict(line.split(" ", 2)[1:] for line in lines if line.startswith("outcome "))

    def check_outcomes(self, shop, committed):
        for order, outcome in self.outcomes(shop).items():
            assert outcome != "committed" or order in committed, f"{order} was reported as committed"
            assert "Heuristic" not in outcome, f"{order}: {outcome}"
            assert "RollbackException" not in outcome or order not in committed, f"{order}: {outcome}"

    def prepared(self):
        return self.cluster.postgres.prepared() + int(self.broker.ask("prepared"))

    def is_up(self):
        return [rm["up"] for rm in self.cluster.ask_agent("jms", "status").get("rms", ())] == [True]

    def hold_at_every_step(self, shop, seconds):
        """Returns the step and the parts of each order."""
        orders = {f"o{next(numbers)}": pair for pair in itertools.product(STEPS, ORDERS)}
        for order, (step, parts) in orders.items():
            if "receive" in parts:
                self.broker.ask(f"put {order} input")
            assert shop.ask(f"order {order} {parts} {step} {seconds}") == "held"
        return orders

    def settle(self, since=None):
        """Waits until no branch is prepared and each row has exactly one message.  Returns the committed orders."""
        def is_settled():
            if self.prepared():
                return False
            self.rows = sorted(self.cluster.postgres.psql("-c", "TABLE orders").split())
            self.messages = sorted(self.broker.ask("browse orders").split())
            return self.rows == self.messages and not self.prepared()

        since = since or time.monotonic()
        try:
            poll(is_settled, 60, "no branch is prepared, and the rows agree with the messages")
        finally:
            seconds = time.monotonic() - since
            print(f"{len(self.rows)} rows after {seconds:.1f} s; torn: {sorted(set(self.rows) ^ set(self.messages))}")
        assert seconds < self.limit
        return set(self.rows)

    def check(self, orders, committed):
        for order, (step, parts) in orders.items():
            if step != "after.prepare":  # The vote may or may not have left the JVM.
                assert (order in committed) == step.endswith("commit"), f"{order}: {parts}, {step}"
            if "receive" in parts:
                wanted = "" if order in committed else "input"
                poll(lambda: self.broker.ask(f"browse {order}") == wanted, 60, f"{order} has the input '{wanted}'")


@pytest.fixture(scope="module")
def world(rounds):
    """Only a run with --rounds checks the time closely, because other runs share the machine."""
    with jvm.jdbc_cluster(rows=1, agents=("pg", "jms")) as cluster:
        cluster.mariadb.kill()
        cluster.postgres.psql("-c", "CREATE TABLE orders (id text)", "-c", "GRANT ALL ON orders TO app")
        cluster.extra_environment["TXCOORD_JAR"] = jvm.built()
        cluster.sections["jms"] = f"""    broker
        plugin = xa
        switch = "{cluster.build}/plugins/xa/.libs/java_xa.so"
        symbol = java_xa
        open_info = "{cluster.path('broker.properties')}"
"""
        world = World(cluster, 15 if rounds else 120)
        world.start_broker()
        world.configure(*world.usual())
        cluster.start_daemons()
        yield world


@pytest.fixture(scope="module")
def shop(world):
    return world.shop()


@contextlib.contextmanager
def fault(world, method, code):
    """Makes a method of the agent's XAResource fail.  Yields a function that counts the failed calls."""
    calls = world.cluster.write(f"{method}.calls", "")
    os.rename(world.cluster.write("fault", str(code)), world.cluster.path(method))
    try:
        yield lambda: os.path.getsize(calls)
    finally:
        os.remove(world.cluster.path(method))
    poll(world.is_up, 60, "the agent serves the broker")
    world.cluster.wait_ready()


def test_a_row_and_a_message_commit_together(world, shop):
    world.broker.ask("put third input")
    for order, parts in zip(("first", "second", "third"), ORDERS):
        assert shop.ask(f"order {order} {parts} none 60") == "committed"
    assert world.settle() >= {"first", "second", "third"}
    assert world.broker.ask("browse third") == ""


def test_the_trial_finds_that_agent_and_program_reach_different_brokers(world):
    shop = world.start_shop()
    assert shop.ask("connect vm://other?broker.persistent=false&broker.useJmx=false") == "ok"
    assert "check that agent and program reach the same server" in shop.ask("register broker")
    assert shop.ask("prepared") == "0", "the trial branch does not stay at the other broker"
    assert "no agent could recover" in shop.ask("order astray row,send none 60")
    assert "astray" not in world.settle()
    shop.kill()


def test_resources_that_nobody_would_recover_are_refused(world, shop):
    assert "trial branch at nobody has failed" in shop.ask("register nobody")
    assert "let the work of the trial write something" in shop.ask("register broker empty")
    for way in ("wrap", "register", "enlist"):
        assert "wrap an ordinary pool" in shop.ask(f"pgjdbc {way}")
    assert "wrap an ordinary pool" in shop.ask("mariadb")
    assert world.prepared() == 0


@pytest.mark.parametrize("code", [0, XAER_RMERR, XAER_NOTA])
def test_a_failed_commit_of_the_agent_is_repeated(world, shop, code):
    """After XAER_RMERR the agent would call forget, which is a rollback in ActiveMQ."""
    order = f"o{next(numbers)}"
    with fault(world, "commit", code) as failures:
        assert shop.ask(f"order {order} row,send lose.commit 60") == "lost"
        poll(lambda: failures() >= 2, 60, "the agent repeats the commit")
    assert order in world.settle()
    assert poll(lambda: world.outcomes(shop).get(order), 60, "the program gets an outcome") == "committed"


def test_an_error_after_the_commit_is_not_reported_as_a_rollback(world, shop):
    with fault(world, "commit", f"+{XAER_RMERR}"):
        assert shop.ask("order doubtful row,send lose.commit 60") == "lost"
        assert ": hazard: " in poll(lambda: world.outcomes(shop).get("doubtful"), 60, "the program gets an outcome")
    assert "doubtful" in world.settle()


def test_a_commit_that_drops_the_message_with_rmerr_is_not_reported_as_committed(world, shop):
    try:
        assert "HeuristicMixedException" in shop.ask("order dropped row,send break.commit 60")
        assert "dropped" in world.cluster.postgres.psql("-c", "TABLE orders").split()
    finally:
        world.cluster.postgres.psql("-c", "DELETE FROM orders WHERE id = 'dropped'")
    assert "dropped" not in world.settle()


@pytest.mark.parametrize("code", [0, XAER_RMERR])
def test_a_failed_scan_is_no_empty_list(world, code):
    with fault(world, "recover", code):
        poll(lambda: not world.is_up(), 60, "the agent reports the broker as down")


def test_only_a_wrapped_factory_keeps_its_name_when_the_broker_restarts(world):
    """ActiveMQ's isSameRM compares an id that the broker makes at each start."""
    shop = world.start_shop()
    assert shop.ask(f"connect {world.url}") == "ok"
    assert shop.ask("register broker") == "ok"
    assert shop.ask(f"connect {world.url}") == "ok"
    assert shop.ask("order same row,send none 60") == "committed"
    world.broker.kill()
    world.start_broker()
    poll(world.is_up, 60, "the agent serves the broker again")
    world.cluster.wait_ready()
    assert shop.ask(f"connect {world.url}") == "ok"
    assert "wrap its factory with xaFactory" in shop.ask("order nameless row,send none 60")
    assert shop.ask(f"connect {world.url} broker") == "ok"
    assert shop.ask("order wrapped row,send none 60") == "committed"
    assert world.settle() & {"same", "nameless", "wrapped"} == {"same", "wrapped"}
    shop.kill()


def test_the_jvm_is_killed_at_every_step(world):
    shop = world.shop()
    orders = world.hold_at_every_step(shop, 600)
    shop.kill()
    world.check(orders, world.settle())


def test_the_jvm_and_the_broker_are_killed_at_every_step(world):
    shop = world.shop()
    orders = world.hold_at_every_step(shop, 600)
    world.broker.kill()
    shop.kill()
    world.start_broker()
    world.check(orders, world.settle())
    world.cluster.wait_ready()


@pytest.mark.parametrize("url", ["{}", "failover:({})?maxReconnectAttempts=0"], ids=["tcp", "failover"])
def test_the_broker_is_killed_at_every_step_and_the_jvm_goes_on(world, url):
    shop = world.shop(url.format(world.url))
    orders = world.hold_at_every_step(shop, 600)
    world.broker.kill()
    world.start_broker()
    shop.ask("release")
    poll(lambda: len(world.outcomes(shop)) == len(orders), 120, "each commit returns")
    committed = world.settle()
    world.check_outcomes(shop, committed)
    shop.kill()
    world.check(orders, committed)
    world.cluster.wait_ready()


def test_a_client_that_reconnects_is_refused(world):
    """With this URL, a kill of the broker before the prepare committed the order, but left its input in the queue."""
    shop = world.start_shop()
    assert shop.ask(f"connect failover:({world.url}) broker") == "ok"
    assert "add maxReconnectAttempts=0" in shop.ask("register broker")
    assert "add maxReconnectAttempts=0" in shop.ask("order reconnecting row,send none 60")
    shop.kill()


def test_the_jvm_is_stopped_at_every_step(world):
    """The JVM then goes on, so its late prepares and commits must change nothing."""
    shop = world.shop()
    orders = world.hold_at_every_step(shop, 600)
    shop.child.send_signal(signal.SIGSTOP)
    committed = world.settle()
    shop.child.send_signal(signal.SIGCONT)
    shop.ask("release")
    poll(lambda: len(world.outcomes(shop)) == len(orders), 120, "each commit returns")
    assert world.settle() == committed
    world.check_outcomes(shop, committed)
    shop.kill()
    world.check(orders, committed)


@pytest.mark.hunt(minutes=5, rounds=10)
def test_random_kills_under_load(world, rounds, seed):
    """The time counts from the signal, or from the return of the broker."""
    chance = random.Random(seed)
    for _ in range(rounds or 1):
        world.cluster.postgres.psql("-c", "DELETE FROM orders")
        world.broker.ask("purge orders")
        shop = world.shop()
        shop.ask(f"load load{next(numbers)} 8")
        count = chance.randint(10, 100)
        poll(lambda: list(world.outcomes(shop).values()).count("committed") >= count, 120, "orders commit")
        victims = chance.choice([(), ("broker",), ("agent",), ("broker", "agent")])
        number = chance.choice([signal.SIGKILL, signal.SIGSTOP])
        if "broker" in victims:
            world.broker.kill()
        shop.child.send_signal(number)
        since = time.monotonic()
        if "agent" in victims:
            world.cluster.restart("agent_jms")
        if "broker" in victims:
            world.start_broker()
            since = time.monotonic()
        print(f"{number.name}, also killed {victims}: {world.prepared()} prepared;", end=" ")
        committed = world.settle(since)
        world.check_outcomes(shop, committed)
        shop.kill()
        world.cluster.wait_ready()
        assert world.settle() == committed


def test_the_broker_takes_a_received_message_back_from_a_stopped_jvm(world):
    """ActiveMQ ignores setTransactionTimeout.  It closes a silent connection after about a minute."""
    shop = world.shop()
    world.broker.ask("put silent input")
    assert shop.ask("order silent receive,row before.end 1000") == "held"
    shop.child.send_signal(signal.SIGSTOP)
    start = time.monotonic()
    poll(lambda: world.broker.ask("take silent") == "input", 300, "another consumer gets the message")
    print(f"the message is back after {time.monotonic() - start:.0f} s")
    shop.kill()


# The following tests change the agent's file.

def test_a_failover_url_does_not_block_the_agent(world):
    """The broker's own factory waits for ever in each call while the broker is away."""
    world.restart_agent(f"property.brokerURL = failover:({world.url})?maxReconnectDelay=100", "timeout = 2s",
                        name="org.apache.activemq.ActiveMQXAConnectionFactory")
    world.cluster.wait_ready()
    world.broker.kill()
    world.await_log("has not answered within 2000 ms")
    poll(lambda: not world.is_up(), 60, "the agent reports the broker as down")
    world.start_broker()
    poll(world.is_up, 60, "the agent serves the broker again")
    assert world.cluster.processes["agent_jms"].stop() == 0, "the JVM leaves SIGTERM to the agent"


def test_the_agent_can_use_an_xa_data_source(world):
    world.restart_agent("property.serverName = 127.0.0.1", f"property.portNumber = {os.environ['PGPORT']}",
                        "property.databaseName = bank", "property.user = app", "property.tcpKeepAlive = true",
                        name="org.postgresql.xa.PGXADataSource")
    poll(world.is_up, 60, "the agent scans the database")


def test_the_agent_reads_its_file_as_notepad_saves_it(world):
    world.cluster.processes["agent_jms"].stop()
    world.configure(*world.usual())
    path = Path(world.cluster.path("broker.properties"))
    save(path, SAME["Notepad"](path.read_text()))
    world.cluster.restart("agent_jms")
    world.cluster.wait_ready()


def test_the_agent_says_what_is_wrong_with_its_file(world):
    world.restart_agent(*world.usual(), mode=0o644)
    world.await_log("every user can read or change it")
    for line, reason in (("hunter2", "the keys must be class and classpath"),
                         ("property.colour = red", "no property colour"),
                         ("timeout = 5", "timeout must be a duration")):
        world.configure(*world.usual(), line)
        world.await_log(reason)
    assert "hunter2" not in world.cluster.tail("agent_jms", 1000)
    world.configure(*world.usual())
    world.cluster.wait_ready()
