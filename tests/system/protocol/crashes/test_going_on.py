# SPDX-License-Identifier: Apache-2.0
"""An application that runs for long: a database is lost behind one of its commits, agents move, others take over.

TXC_TRANSACTIONS says how many the application has behind the commit that waits [200,000], TXC_WRITES of how many one
writes something [1,000].
"""
import concurrent.futures
import multiprocessing
import os
import signal
import threading
import time

import pytest

import txcoord
from advice import await_problem, follow
from cluster import Cluster, Failure, poll
from txcoord import Code

pytestmark = pytest.mark.damages

TRANSACTIONS = int(os.environ.get("TXC_TRANSACTIONS", "200000"))
WRITES = int(os.environ.get("TXC_WRITES", "1000"))


def transfer(client, timeout=20):
    with client.begin(timeout=timeout) as tx:
        tx.execute("mem_a", "add k -1")
        tx.execute("mem_b", "add k 1")


def begin(client):
    """A transaction; where the window is full for the moment, a little later."""
    end = time.monotonic() + 10
    while True:
        try:
            return client.begin()
        except txcoord.Error as error:
            if error.code != Code.EOVERLOAD or time.monotonic() > end:
                raise Failure(f"nothing can be begun any more: {error}") from error
            time.sleep(0.002)


def restart(cluster, *kinds, options=()):
    for kind in kinds:
        cluster.processes[f"agent_{kind}"].kill()
    for kind in kinds:
        cluster.start_agent(kind, *options)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("mem_a", "mem_b"), settings={"durable_mem": True}) as cluster:
        cluster.places = {"mem_a": "a", "mem_b": "b"}
        cluster.agent_endpoint = lambda kind: f"ipc://{cluster.path(cluster.places.get(kind, kind))}.sock"
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def client(cluster):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


# --- cases


@pytest.mark.slow
def test_a_commit_that_waits_for_ever_stops_nobody(cluster, client):
    restart(cluster, "mem_b", options=("--stop-at", "work.before.COMMIT"))
    cluster.wait_ready()
    told = []
    tx = client.begin(timeout=60)
    tx.execute("mem_a", "add k -1")
    tx.execute("mem_b", "add k 1")

    def commit():
        try:
            told.append(tx.commit(wait=5))
        except txcoord.Error as error:
            told.append(error.code)

    def go_on():
        for i in range(TRANSACTIONS):
            other = begin(client)
            if i % WRITES == 0:
                other.execute("mem_a", "add other 1")
            other.commit()

    waits = threading.Thread(target=commit)
    waits.start()
    began = time.monotonic()
    # The main thread would hand each call to a helper thread, which takes milliseconds on a busy machine.
    concurrent.futures.ThreadPoolExecutor(1).submit(go_on).result()
    print(f"  {TRANSACTIONS:,} transactions behind a commit that waits, {TRANSACTIONS // WRITES:,} of them writing: "
          f"{TRANSACTIONS / (time.monotonic() - began):,.0f} a second", flush=True)
    with txcoord.Client(cluster.endpoint) as another:
        assert another.outcome(tx.gtrid) == Code.OK, "what another process is told"
    waits.join()
    assert told == [None] and tx.unapplied == ["mem_b"], "its caller has waited in vain, and is told the decision"
    assert client.outcome(tx.gtrid) == Code.OK
    cluster.processes["agent_mem_b"].signal(signal.SIGCONT)
    poll(lambda: "add k" not in cluster.txctl("list")[1] and cluster.txctl("in-doubt", "--older", "0")[0] == 0, 20,
         "nothing is in doubt")
    assert cluster.txsql("@mem_b get k")[1].count("1") > 0, "it is committed there, too"


def test_an_application_dies_before_its_commit(cluster, client):
    """Another process learns what became of its transaction."""
    pipe, theirs = multiprocessing.Pipe()

    def begin_and_wait():
        tx = txcoord.Client(cluster.endpoint).begin(timeout=60, recorded=True)
        tx.execute("mem_a", "add k -1")
        theirs.send(tx.gtrid)
        signal.pause()

    application = multiprocessing.get_context("fork").Process(target=begin_and_wait)
    application.start()
    try:
        gtrid = pipe.recv()
        assert client.outcome(gtrid, timeout=0.1) == Code.PENDING, "while it lives"
    finally:
        application.kill()
        application.join()
    assert client.outcome(gtrid, timeout=20) == Code.ROLLED_BACK, "once its lease is over"


def quickly(client, what):
    """The next transactions succeed without a restart of the application."""
    began = time.monotonic()
    while True:
        try:
            transfer(client)
            break
        except txcoord.Error as error:
            assert error.retryable and time.monotonic() - began < 10, f"{what}: {error}"
    took = time.monotonic() - began
    print(f"  {what}: {took:.1f} s", flush=True)
    return took


def move(cluster, *kinds):
    """The coordinator accepts an agent at another endpoint when the old one has been silent for a few seconds."""
    restart(cluster, *kinds)
    wanted = {(kind, cluster.agent_endpoint(kind), True) for kind in kinds}
    poll(lambda: wanted <= {(rm["rm"], rm["endpoint"], rm["up"]) for rm in cluster.group.status(1).get("rms", [])}, 60,
         "the coordinator has the new endpoints")


def test_an_agent_moves(cluster, client):
    transfer(client)
    cluster.places["mem_a"] = "elsewhere"
    move(cluster, "mem_a")
    assert quickly(client, "an agent has another endpoint") < 3, "at once"


def test_an_agent_moves_below_an_open_transaction(cluster, client):
    with client.begin(timeout=30) as tx:
        tx.execute("mem_a", "add k 0")
        cluster.places["mem_a"] = "third"
        move(cluster, "mem_a")
        began = time.monotonic()
        try:
            tx.execute("mem_a", "add k 0")
            raise Failure("a statement of a branch that is gone was executed")
        except txcoord.Error as error:
            assert error.retryable, f"it may be tried again: {error}"
        assert time.monotonic() - began < 5, "it is told soon"
        tx.rollback()


def test_two_agents_change_places(cluster, client):
    transfer(client)
    cluster.places["mem_a"], cluster.places["mem_b"] = cluster.places["mem_b"], cluster.places["mem_a"]
    move(cluster, "mem_a", "mem_b")
    assert quickly(client, "two agents have changed places") < 3, "at once"


def test_another_agent_takes_over(cluster, client):
    transfer(client)
    cluster.processes.pop("agent_mem_a").kill()
    cluster.sections["spare"] = "    mem_a\n        plugin = mem\n        connections = 8\n"
    cluster.start_agent("spare")
    with open(cluster.path("agent_spare.log"), encoding="utf-8") as log:
        poll(lambda: "has reached another database" in log.read(), 20, "its data is not that of the first")
    follow(cluster, await_problem(cluster, "mem_a: agent agent_spare .* another database"))
    poll(lambda: cluster.rms()["mem_a"]["agent"] == "agent_spare" and cluster.rms()["mem_a"]["up"], 20,
         "the spare agent serves")
    assert quickly(client, "another agent serves it") < 3, "at once"
