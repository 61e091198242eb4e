# SPDX-License-Identifier: Apache-2.0
"""Peers that are broken, or mean harm: ordinary transactions go on meanwhile, and nothing is left of them afterwards.

With `--rates -s` it measures for each attack how many transactions a second are left, against the time before and after
it.
"""
import contextlib
import multiprocessing
import os
import socket
import statistics
import time

import pytest

import txcoord
from cluster import Cluster, Failure, poll
from wire import VERSION, Peer

ROUNDS = 15  # of each attack with --rates
TRANSACTIONS_MAX = 2000
SESSIONS_MAX = 2000
MEMORY_MAX = 300  # MB that hostile peers can take


def transfer(client):
    with client.begin(timeout=20) as tx:
        tx.execute("mem_a", "add k -1")
        tx.execute("mem_b", "add k 1")


def transfers_go_on(cluster, what):
    """Also those of an application that comes only now."""
    try:
        with txcoord.Client(cluster.endpoint) as client:
            for _ in range(20):
                transfer(client)
    except txcoord.Error as error:
        raise Failure(f"{what}: {error}") from error


def rate(client, seconds=0.7):
    """Transfers a second, one after the other.  One that fails ends the test."""
    began, count = time.monotonic(), 0
    while time.monotonic() < began + seconds:
        transfer(client)
        count += 1
    return count / (time.monotonic() - began)


def measure(cluster, begin):
    """The speed of a machine changes within seconds: each short attack is set against the pauses on both sides of
    it."""
    with txcoord.Client(cluster.endpoint) as client:
        quiet, ratios = [rate(client)], []
        for _ in range(ROUNDS):
            process = begin()
            rate(client, 0.2)  # the attack gets under way
            attacked = rate(client)
            process.kill()
            process.join()
            poll(lambda: status(cluster)["transactions"] == 0, 60, "the attack has left nothing to do")
            quiet.append(rate(client))
            ratios.append(attacked / statistics.mean(quiet[-2:]))
    poll(lambda: status(cluster)["sessions"] < SESSIONS_MAX // 10, 120, "the sessions of the attackers have expired")
    low, median, high = statistics.quantiles(ratios)
    print(f"  {median:.2f} of {statistics.median(quiet):.0f} transfers a second are left (quartiles {low:.2f} and "
          f"{high:.2f})", flush=True)


@contextlib.contextmanager
def attack(cluster, function, *arguments):
    """Runs the function again and again in a process of its own, until the block ends."""
    def again():
        # A real attacker has its own processor.  But on a busy machine, so low a priority stops the attack.
        if cluster.measures:
            os.nice(19)
        while True:
            function(*arguments)

    def begin():
        process = multiprocessing.get_context("fork").Process(target=again, daemon=True)
        process.start()
        return process

    if cluster.measures:
        measure(cluster, begin)
    process = begin()
    try:
        yield process
    finally:
        process.kill()
        process.join()


def status(cluster):
    return cluster.group.await_status(1)


@pytest.fixture(scope="module")
def cluster(pytestconfig):
    settings = {"lease": "60s", "txcoord": f"    max = {SESSIONS_MAX}\ntransaction\n    max = {TRANSACTIONS_MAX}"}
    with Cluster(agents=("mem",), settings=settings) as cluster:
        cluster.measures = pytestconfig.getoption("rates")
        cluster.start_daemons()
        yield cluster


# --- cases


def test_commits_of_branches_that_never_were(cluster, proto):
    """In three-phase commit, by a session that is older than the leader: nobody knows whether an earlier one
    decided."""
    session = Peer(proto, cluster.endpoint).ask("session_open", "session_opened", nonce=4711)
    cluster.group.process(1).kill()
    cluster.restart("txcoord")
    cluster.wait_ready()
    rms = (b"mem_a", b"mem_b"), (b"nobody", b"nothing")

    def flood():
        peer = Peer(proto, cluster.endpoint)
        for n in range(1, 2 * TRANSACTIONS_MAX):
            gtrid = proto.Gtrid(cluster=session.cluster, session=session.session, n=n, mode=proto.MODE_3PC)
            peer.say("commit", gtrid=gtrid, low=1, timeout_ms=1,
                     branches=[proto.BranchRef(rm=rm, token=n, count=1) for rm in rms[n % 2]])
        time.sleep(0.5)

    with attack(cluster, flood):
        poll(lambda: status(cluster)["transactions"] >= TRANSACTIONS_MAX // 10, 20, "the attack has transactions")
        transfers_go_on(cluster, "during the attack")
    transfers_go_on(cluster, "after the attack")
    poll(lambda: status(cluster)["transactions"] == 0, 60, "the coordinator works on none of them")


def greet(folder_socket):
    """A connection that speaks ZeroMQ's own protocol by hand: past the greetings, without a word of txcoord's."""
    connection = socket.socket(socket.AF_UNIX)
    connection.connect(folder_socket)
    connection.sendall(b"\xff" + bytes(8) + b"\x7f" + b"\x03\x00" + b"NULL".ljust(20, b"\0") + bytes(32))
    ready = b"\x05READY\x0bSocket-Type" + (6).to_bytes(4, "big") + b"DEALER"
    connection.sendall(b"\x04" + bytes([len(ready)]) + ready)
    return connection


def memory(process):
    """What it takes, in MB."""
    with open(f"/proc/{process.pid}/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * os.sysconf("SC_PAGE_SIZE") >> 20


def test_results_that_nobody_reads(cluster, proto):
    """A small question, again and again; its large answer stays at the agent."""
    daemon = cluster.processes["agent_mem"]
    coordinator = Peer(proto, cluster.endpoint)
    session = coordinator.ask("session_open", "session_opened", nonce=4713)
    entry = next(entry for entry in coordinator.ask("directory", "directory_reply").entries if entry.rm == b"mem_a")
    with txcoord.Client(cluster.endpoint) as client, client.begin() as tx:
        tx.execute("mem_a", "set big " + "x" * 1000000)
    before, most = memory(daemon), 0
    question = proto.Frame(version=VERSION, messages=[{"exec": {
        "gtrid": proto.Gtrid(cluster=session.cluster, session=session.session, n=1, mode=proto.MODE_2PC),
        "rm": entry.rm,
        "incarnation": entry.incarnation, "seq": 1, "low": 1, "timeout_ms": 30000,
        "body": proto.Statements(statements=[{"sql": b"get big"}]).SerializeToString()}}]).SerializeToString()

    def flood():
        connections = [greet(cluster.path("agent_mem.sock")) for _ in range(4)]
        with contextlib.suppress(OSError):
            while True:
                for connection in connections:
                    connection.sendall(b"\0" + bytes([len(question)]) + question)
                time.sleep(0.001)

    with attack(cluster, flood):
        end = time.monotonic() + 6
        while time.monotonic() < end:
            most = max(most, memory(daemon))
            time.sleep(0.05)
        transfers_go_on(cluster, "during the attack")
    print(f"  {before} MB, at most {most} MB, {memory(daemon)} MB afterwards", flush=True)
    assert most < before + MEMORY_MAX, "its memory is limited"
    poll(lambda: memory(daemon) < before + 50, 30, "it gives the memory back")


def test_marks_of_another_session(cluster, proto):
    """A stranger tells an agent that all transactions of an application are over, the next 2^62 too.  One such message
    was enough; it sends about a hundred a second, each on a new connection."""
    coordinator = Peer(proto, cluster.endpoint)
    entry = next(entry for entry in coordinator.ask("directory", "directory_reply").entries if entry.rm == b"mem_a")
    with txcoord.Client(cluster.endpoint) as client:
        transfer(client)
        with client.begin() as tx:
            tx.execute("mem_a", "nop")
            group, session = (int(part, 16) for part in str(tx.gtrid).removeprefix("txc-").split(".")[:2])

        def claim():
            for n in (1, 1 << 62):
                gtrid = proto.Gtrid(cluster=group, session=session, n=n, mode=proto.MODE_2PC)
                Peer(proto, entry.endpoint.decode()).ask(
                    "exec", "exec_reply", gtrid=gtrid, rm=entry.rm, incarnation=entry.incarnation, seq=1,
                    low=1 << 62, timeout_ms=1000,
                    body=proto.Statements(statements=[{"sql": b"nop"}]).SerializeToString())
            time.sleep(0.02)

        claim()
        with attack(cluster, claim):
            for _ in range(20):
                transfer(client)


def test_sessions_without_number(cluster, proto):
    """One process opens as many as the coordinator takes, and keeps them alive."""
    def open_all():
        peer = Peer(proto, cluster.endpoint)
        for first in range(1, 4 * SESSIONS_MAX, 1000):
            peer.socket.send(proto.Frame(version=VERSION, messages=[
                {"session_open": {"nonce": nonce}} for nonce in range(first, first + 1000)]).SerializeToString())
        time.sleep(0.5)

    with attack(cluster, open_all):
        poll(lambda: status(cluster)["sessions"] >= SESSIONS_MAX // 2, 20,
             "the attack has all the sessions that it can have")
        transfers_go_on(cluster, "during the attack")
        assert status(cluster)["sessions"] < SESSIONS_MAX, "there is room for others"


def test_a_low_limit_of_open_files_is_reported(cluster):
    cluster.group.process(1).kill()
    cluster.start_daemon("txcoord", ["--config", cluster.path("txcoord.cfg")], program="txcoord",
                         prefix=["prlimit", "--nofile=64:64"])
    cluster.wait_ready()
    assert "LimitNOFILE" in cluster.tail("txcoord", 100), f"it says that the limit is low: {cluster.tail('txcoord')}"
    transfers_go_on(cluster, "with a low limit")


def test_a_replica_of_a_dead_group():
    """The group is formatted anew while one of its old replicas still runs."""
    with Cluster(agents=(), replicas=3) as cluster:
        group = cluster.group
        group.start_all()
        old = group.await_status(group.leader())["cluster"]
        # The group's first values name the disks of its members. Until replica 3 has learned that they are chosen, it
        # cannot tell that the others have new disks, and takes part in their election.
        group.await_caught_up(3)

        def format_anew(number):
            group.kill(number)
            group.lose_log(number)
            group.formatted.discard(number)
            group.start(number)

        format_anew(1)
        format_anew(2)
        for number in (1, 2):
            poll(lambda number=number: "formatted for another group" in cluster.tail(group.name(number), 100), 20,
                 f"replica {number} refuses the dead group")
        format_anew(3)
        assert group.await_status(group.leader())["cluster"] != old, "the new group comes up"
