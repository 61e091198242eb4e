# SPDX-License-Identifier: Apache-2.0
"""After txctl verify, no statement reaches an agent whose key or database was taken from it.

A thief takes the agent's place, with its key and its address, and looks for a statement's text in what arrives.
"""
import contextlib
import signal
import subprocess
import sys
from collections.abc import Iterator

import pytest
import zmq

from cluster import Cluster
from keys import Keyed
from paths import PYTHONPATH
from processes import is_stopped, poll

# For each line of input, the program tries a statement in its open transaction and one in a new transaction.
PROGRAM = """
import concurrent.futures, sys, txcoord

with txcoord.Client(sys.argv[1]) as client, concurrent.futures.ThreadPoolExecutor(8) as threads:
    old = client.begin(timeout=300)
    for line in sys.stdin:
        rm, text, seconds = line.split()
        calls = [threads.submit(tx.execute, rm, f"get {text}") for tx in (old, client.begin(timeout=300))]
        done = concurrent.futures.wait(calls, float(seconds)).done
        print(sum(not call.exception() for call in done), flush=True)
"""


class Program(contextlib.AbstractContextManager):
    """A program with an open branch in mem_a, whose own keyring keeps the agent's line."""

    def __init__(self, cluster: Cluster, **variables: str) -> None:
        keys = cluster.network
        own = {"TXCOORD_KEY": keys.key("shop"), "PYTHONPATH": PYTHONPATH,
               "TXCOORD_KEYRING": cluster.write("shop.keyring", "".join(keys.lines.values()))}
        self.child = subprocess.Popen([sys.executable, "-c", PROGRAM, cluster.endpoint], stdin=subprocess.PIPE,
                                      stdout=subprocess.PIPE, text=True, env=cluster.environment() | own | variables)
        assert self.attempt("mem_a", "k", 30) == 2

    def __exit__(self, *unused: object) -> None:
        self.child.kill()
        self.child.communicate()

    def begin_attempt(self, rm: str, text: str, seconds: float) -> None:
        print(rm, text, seconds, file=self.child.stdin, flush=True)
        self.child.send_signal(signal.SIGCONT)

    def attempt(self, rm: str, text: str, seconds: float) -> int:
        """Returns how many of the two statements have succeeded in this time."""
        self.begin_attempt(rm, text, seconds)
        return int(self.child.stdout.readline())

    def pause(self) -> None:
        self.child.send_signal(signal.SIGSTOP)
        poll(lambda: is_stopped(self.child.pid), 30, "the program is paused")


class Thief(contextlib.AbstractContextManager):
    def __init__(self, cluster: Cluster) -> None:
        cluster.processes["agent_mem"].kill()
        self.socket = zmq.Context.instance().socket(zmq.ROUTER)
        self.socket.linger = 0
        self.socket.curve_secretkey = cluster.network.secret("agent_mem").encode()
        self.socket.curve_server = True
        self.socket.bind(cluster.network.endpoint("mem"))

    def __exit__(self, *unused: object) -> None:
        self.socket.close()

    def hears(self, text: str, quiet_ms: int) -> bool:
        while self.socket.poll(quiet_ms):
            if text.encode() in self.socket.recv():
                return True
        return False


def leaks(cluster: Cluster, program: Program) -> bool:
    with Thief(cluster) as thief:
        program.attempt("mem_a", "4111111111111111", 1)
        return thief.hears("4111111111111111", quiet_ms=0)


@contextlib.contextmanager
def keyed_cluster(replicas: int = 1, lease: str = "5s") -> Iterator[Cluster]:
    keys = Keyed(replicas, {"mem": "mem_a,mem_b"})
    keys.new("client", "shop", "--rm", "mem_a,mem_b")
    keys.new("operator", "anna")
    keys.write()
    with Cluster(agents=("mem",), replicas=replicas, network=keys, settings={"lease": lease}) as cluster:
        cluster.variables = {"TXCOORD_KEY": keys.key("anna"), "TXCOORD_KEYRING": keys.keyring}
        cluster.start_daemons()
        yield cluster


def revoke(cluster: Cluster) -> None:
    del cluster.network.lines["agent_mem"]
    reload(cluster)


def reload(cluster: Cluster) -> None:
    cluster.network.write()
    for number in cluster.group.members:
        cluster.group.process(number).signal(signal.SIGHUP)


def verify(cluster: Cluster) -> str:
    """Returns the warnings."""
    status, out, warnings = cluster.txctl("verify")
    assert (status, out.split(":")[0]) == (0, "verified"), out
    return warnings


def silence_replicas(cluster: Cluster) -> None:
    for number in cluster.group.members:
        cluster.group.kill(number)


def test_an_idle_program_sends_nothing_to_a_revoked_key():
    with keyed_cluster() as cluster, Program(cluster) as program:
        revoke(cluster)
        assert verify(cluster) == ""
        assert not leaks(cluster, program)


def test_an_open_branch_sends_nothing_to_an_agent_that_has_lost_its_database():
    with keyed_cluster() as cluster, Program(cluster) as program:
        lines = cluster.network.lines
        lines["agent_mem"] = lines["agent_mem"].replace("mem_a,", "")
        reload(cluster)
        cluster.processes["agent_mem"].signal(signal.SIGHUP)
        verify(cluster)
        with Thief(cluster) as thief:
            program.attempt("mem_a", "4111111111111111", 1)
            assert not thief.hears("4111111111111111", quiet_ms=0)

            # This is the control: the same key may still serve the other database.
            program.begin_attempt("mem_b", "granted", 1)
            assert thief.hears("granted", quiet_ms=30000)


def test_a_paused_program_that_wakes_up_without_a_leader_sends_nothing():
    with keyed_cluster() as cluster, Program(cluster) as program:
        program.pause()
        revoke(cluster)
        verify(cluster)
        silence_replicas(cluster)
        assert not leaks(cluster, program)


@pytest.mark.slow
def test_a_new_leader_waits_for_a_program_that_it_has_never_heard():
    with keyed_cluster(replicas=3, lease="20s") as cluster, Program(cluster) as program:
        program.pause()
        revoke(cluster)
        cluster.group.transfer(cluster.group.followers()[0])
        status, out, _ = cluster.txctl("verify", "--timeout", "2s")
        assert status != 0 and "may still use the agents' former keys: session" in out
        verify(cluster)
        silence_replicas(cluster)
        assert not leaks(cluster, program)


@pytest.mark.slow
def test_statements_go_on_through_an_election():
    with keyed_cluster(replicas=3, lease="10s") as cluster, Program(cluster) as program:
        leader = cluster.group.leader()
        for number in cluster.group.followers():
            cluster.group.process(number).suspend()
        cluster.group.kill(leader)
        assert program.attempt("mem_a", "k", 30) == 2
