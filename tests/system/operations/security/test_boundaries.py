# SPDX-License-Identifier: Apache-2.0
"""Peers with keys that want more than their lines grant, and peers without keys: on TCP, with real databases."""
import concurrent.futures
import contextlib
import ctypes.util
import json
import os
import pathlib
import re
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time

import pytest
import zmq

import network
import txcoord
from cluster import Cluster, balances, poll
from curve import RawCurve
from keys import Keyed, KeyedPeer
from paths import TOP
from wire import VERSION, Peer

EPERM = -30
CONNECTIONS = 8  # of the agent to each database
TIME_LIMIT = 5  # seconds; a slow machine, too, must begin a branch and see it in this time
DAEMONS = {"txcoord": 1, "agent_both": "both"}  # the processes, and their names in Keyed
FIRST_ID = 0x6b8b4567  # what libzmq generates first, unless somebody has called srand
STATUS = b'{"command":"status"}'


def server_key(cluster, name):
    return cluster.network.public["1" if name == "txcoord" else name]


def peer_of(cluster, proto, who, name):
    return KeyedPeer(proto, cluster.network.endpoint(DAEMONS[name]), cluster.network.key(who),
                     server_key(cluster, name))


def raw_of(cluster, who, name, properties=None):
    return RawCurve(cluster.network.endpoint(DAEMONS[name]), cluster.network.key(who), server_key(cluster, name),
                    properties)


def local_endpoint(cluster, name):
    return cluster.group.socket(1) if name == "txcoord" else cluster.agent_endpoint("both")


def client_of(cluster, who):
    return txcoord.Client(cluster.endpoint, key=cluster.network.key(who), keyring=cluster.network.keyring,
                          connect_timeout=30)


def command(proto, body=STATUS):
    return proto.Frame(version=VERSION, messages=[{"admin": {"body": body}}]).SerializeToString()


def transfer(client, account=1):
    with client.begin(timeout=30) as tx:
        tx.execute("bank_pg", f"UPDATE acct SET bal = bal - 1 WHERE id = {account}")
        tx.execute("bank_my", f"UPDATE acct SET bal = bal + 1 WHERE id = {account}")


def restart(cluster, *names):
    for name in names:
        cluster.processes[name].kill()
        cluster.restart(name)
    cluster.wait_ready()


def check_running(cluster):
    for name in DAEMONS:
        assert cluster.processes[name].running(), f"{name} runs: {cluster.tail(name)}"


def log_of(cluster, name):
    return cluster.tail(name, 1 << 30)


def reload_keyring(cluster):
    before = cluster.ask_agent("both", "status")["keyring"]
    cluster.network.write()
    for name in DAEMONS:
        cluster.processes[name].signal(signal.SIGHUP)
    poll(lambda: before not in (cluster.ask_agent("both", "status").get("keyring", before),
                                cluster.group.status(1).get("keyring", before)), 30, "the daemons have the new keyring")
    cluster.wait_ready()


@contextlib.contextmanager
def busy_processors():
    """A peer's own routing id counts only if ZeroMQ's thread is held up in the middle of its handshake."""
    loops = [subprocess.Popen(["timeout", "120", "sh", "-c", "while :; do :; done"]) for _ in os.sched_getaffinity(0)]
    try:
        yield
    finally:
        for loop in loops:
            loop.terminate()
            loop.wait()


def generated_id(number):
    return b"\0" + (FIRST_ID + number).to_bytes(4, "big")


@pytest.fixture(scope="module")
def cluster():
    keys = Keyed(1, {"both": "bank_pg,bank_my"})
    for role, name, *options in (("client", "shop", "--rm", "bank_pg,bank_my"),
                                 ("client", "few", "--rm", "bank_pg,bank_my"),
                                 ("client", "nobody"), ("client", "stranger"), ("operator", "anna")):
        keys.new(role, name, *options)
    del keys.lines["stranger"]
    keys.lines["few"] = keys.lines["few"].rstrip() + " connections=3\n"
    keys.write()
    with Cluster(agents=("both",), network=keys, settings={"connections": CONNECTIONS, "lease": "10s"}) as cluster:
        cluster.start_databases(rows=10)
        cluster.start_daemons()
        cluster.owners = {}  # for each key of begin_branch, a client that keeps its session open
        cluster.branch_peers = []  # The agent would roll a branch of begin_branch back if its connection closed.
        yield cluster
        for client in cluster.owners.values():
            client.close()


# --- rights come from the key


@pytest.mark.slow
def test_a_chosen_routing_id_gives_no_rights(cluster, proto):
    """Local users have had the first ids that libzmq generates, and were gone again."""
    restart(cluster, *DAEMONS)
    with busy_processors():
        for name in DAEMONS:
            for _ in range(8):
                local = Peer(proto, local_endpoint(cluster, name))
                local.ask("admin", "admin_reply", body=STATUS)
                local.socket.close()
            for number in range(100):
                peer = raw_of(cluster, "nobody", name, {"Identity": generated_id(number % 8)})
                peer.send(command(proto))
                peer.send(command(proto))
                peer.socket.settimeout(0.5)
                with contextlib.suppress(TimeoutError):
                    answer = json.loads(proto.Frame.FromString(peer.receive()).messages[0].admin_reply.body)
                    assert answer.get("code") == EPERM, f"{name} refuses the command: connection {number + 1}"
                peer.close()
    check_running(cluster)


@pytest.mark.slow
def test_claiming_the_ids_of_libzmq_ends_no_daemon(cluster, proto):
    """libzmq 4.3.4 aborts when it generates an id that a peer has."""
    restart(cluster, *DAEMONS)
    for name in DAEMONS:
        with busy_processors():
            claims = [raw_of(cluster, "nobody", name, {"Identity": generated_id(50 + number)}) for number in range(150)]
        for _ in range(220):
            local = Peer(proto, local_endpoint(cluster, name))
            local.say("admin", body=STATUS)
            poll(lambda local=local, name=name: local.socket.poll(100) or not cluster.processes[name].running(), 30,
                 "it answers")
            local.socket.close()
            check_running(cluster)
        for claim in claims:
            claim.close()


def test_a_peer_cannot_name_another_key_in_its_metadata(cluster, proto):
    for name in DAEMONS:
        for claim in (cluster.network.public["anna"].encode(), b""):
            peer = raw_of(cluster, "nobody", name, {"User-Id": claim})
            peer.send(command(proto))
            answer = json.loads(proto.Frame.FromString(peer.receive()).messages[0].admin_reply.body)
            assert answer.get("code") == EPERM, f"{name} refuses the command: {answer}"
            peer.close()


def choosing(cluster, proto, name, routing_id):
    """A local peer, whose own routing id always counts."""
    peer = Peer.__new__(Peer)
    peer.proto, peer.socket = proto, zmq.Context.instance().socket(zmq.DEALER)
    peer.socket.linger, peer.socket.routing_id = 0, routing_id
    peer.socket.connect(local_endpoint(cluster, name))
    return peer


def refusals(cluster):
    return cluster.group.await_status(1)["counters"]["messages_refused"]


def test_no_answer_goes_to_an_id_that_another_peer_can_guess(cluster, proto):
    """A peer with a key could connect under this id later, and would get the answers that are still due."""
    before, peer = refusals(cluster), choosing(cluster, proto, "txcoord", b"backup-job")
    peer.say("admin", body=STATUS)
    poll(lambda: refusals(cluster) > before or peer.socket.poll(0), 30, "the message has arrived")
    assert not peer.socket.poll(0), "it has no answer"


def test_a_long_routing_id_ends_no_daemon(cluster, proto):
    """libzmq sends at most 255 bytes as its own id, but takes any size from a peer."""
    ready = b"\x05READY\x0bSocket-Type\0\0\0\x06DEALER\x08Identity" + (1000).to_bytes(4, "big") + b"x" * 1000
    before = refusals(cluster)
    with socket.socket(socket.AF_UNIX) as peer:
        peer.connect(local_endpoint(cluster, "txcoord").removeprefix("ipc://"))
        peer.sendall(b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"NULL".ljust(20, b"\0") + bytes(32))
        peer.sendall(b"\x06" + len(ready).to_bytes(8, "big") + ready)
        said = b""
        while b"READY" not in said:
            said += peer.recv(4096) or b"READY"
        peer.sendall(bytes([0, len(command(proto))]) + command(proto))
        poll(lambda: check_running(cluster) or
             cluster.group.status(1).get("counters", {}).get("messages_refused", 0) > before,
             30, "its message is refused")


def test_pings_in_a_full_queue_end_no_daemon(cluster, proto):
    """libzmq 4.3.4 aborts if it finds a PING among what it has read but not queued, and the connection was reset
    meanwhile."""
    for name in DAEMONS:
        for _ in range(5):
            peer = raw_of(cluster, "nobody", name)
            peer.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            for number in range(1000):
                peer.send(command(proto))
                if number % 20 == 0:
                    peer.ping()
            peer.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)
            peer.reset()
            check_running(cluster)
    with client_of(cluster, "shop") as client:
        transfer(client)
    check_running(cluster)


def test_a_key_has_a_limit_of_connections(cluster, proto):
    """Connections that stay silent count, too, and closed ones do not."""
    held = []
    while len(held) < 30 and (peer := raw_of(cluster, "few", "txcoord")).is_accepted:
        held.append(peer)
    # A connection that has lost the race for its id counts only from its first message on.
    assert 3 <= len(held) < 30, f"about three are accepted: {len(held)}"
    assert peer_of(cluster, proto, "shop", "txcoord").ask("directory", "directory_reply").entries, \
        "another key connects"
    with pytest.raises(txcoord.Error) as caught:
        txcoord.Client(cluster.endpoint, key=cluster.network.key("few"), keyring=cluster.network.keyring)
    error = caught.value
    assert "too many connections (connections=" in str(error), f"the library says why: {error}"
    for peer in held:
        peer.close()
    with client_of(cluster, "few") as client:
        transfer(client)


@pytest.mark.slow
def test_a_message_without_end_is_logged_with_the_keys_that_are_connected(cluster):
    """ZeroMQ has no limit for the parts of a message, so only the system's limit of memory ends this."""
    restart(cluster, "txcoord")
    peer, part, began = raw_of(cluster, "nobody", "txcoord"), bytes(1 << 20), time.monotonic()
    for _ in range(540):
        peer.send(part, more=True)
    print(f"  the coordinator has taken {540 / (time.monotonic() - began):.0f} MiB a second", flush=True)
    poll(lambda: re.search(r"has grown to \d+ MiB.*nobody \(1\)", log_of(cluster, "txcoord")), 30,
         "the log names the key")
    peer.close()
    restart(cluster, "txcoord")


def test_the_daemons_define_no_function_of_libc(cluster):
    def functions(path):
        lines = subprocess.run(["nm", "-D", "--defined-only", path], capture_output=True, text=True, check=True).stdout
        return {words[2].partition("@")[0] for words in map(str.split, lines.splitlines()) if words[1] in "TWi"}

    with open("/proc/self/maps", encoding="utf-8") as maps:
        libc = functions(next(line.split()[-1] for line in maps
                              if line.rstrip().endswith(ctypes.util.find_library("c"))))
    assert "recv" in libc, "libc has recv"
    for name in DAEMONS:
        own = functions(os.readlink(f"/proc/{cluster.processes[name].pid}/exe")) & libc
        assert not own, f"{name} defines none: {own}"


# --- peers without keys


def test_only_the_configured_users_can_open_a_socket(cluster):
    for name in DAEMONS:
        path = local_endpoint(cluster, name).removeprefix("ipc://")
        assert os.stat(path).st_mode & 0o777 == 0o660, \
            f"the socket of {name} is closed to others: {oct(os.stat(path).st_mode)}"


def test_a_listener_on_the_wire_sees_no_sql(cluster, proto):
    host, _, port = cluster.network.endpoint("both").removeprefix("tcp://").rpartition(":")
    seen = bytearray()
    with socket.create_server(("127.0.0.1", 0)) as tap, socket.create_connection((host, int(port))) as agent:
        peer = KeyedPeer(proto, f"tcp://127.0.0.1:{tap.getsockname()[1]}", cluster.network.key("shop"),
                         server_key(cluster, "agent_both"))
        peer.say("exec", gtrid=proto.Gtrid(cluster=1, session=1, n=1, mode=proto.MODE_2PC), rm=b"bank_pg", seq=1,
                 body=proto.Statements(statements=[{"sql": b"SELECT 'a secret'"}]).SerializeToString())
        client = tap.accept()[0]

        def pass_on():
            for ready in select.select([client, agent], [], [], 0)[0]:
                chunk = ready.recv(65536)
                seen.extend(chunk)
                (agent if ready is client else client).sendall(chunk)
            return peer.hears(0)
        poll(pass_on, 30, "the agent answers through the tap")
    assert b"a secret" not in seen and b"bank_pg" not in seen, "neither the statement nor the answer can be read"


def test_the_log_has_no_sql(cluster):
    with client_of(cluster, "shop") as client:
        transfer(client)
    written = b"".join(path.read_bytes() for path in pathlib.Path(cluster.group.log(1)).rglob("*") if path.is_file())
    assert b"bank_pg" in written and b"UPDATE" not in written, "it has the names of databases, but no statement"


def probe(endpoint, number):
    """Connects like a port scanner, a health check, or a client of another protocol."""
    host, _, port = endpoint.removeprefix("tcp://").rpartition(":")
    greeting = b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"CURVE".ljust(20, b"\0") + bytes(32)
    words = (b"", b"GET / HTTP/1.0\r\n\r\n", greeting[:11], greeting, greeting + b"\x06" + bytes([255] * 8))
    with socket.create_connection((host, int(port)), timeout=30) as connection, contextlib.suppress(ConnectionError):
        if number % 2:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))  # close resets
        connection.sendall(words[number // 2 % len(words)])
        if number % 20 < 10:
            connection.recv(10)


@pytest.mark.slow
def test_probes_and_resets_fail_no_transaction(cluster):
    """The agent opens its connections to the databases meanwhile, under descriptors that probes have had."""
    restart(cluster, "agent_both")
    stop, done, failures, workers = threading.Event(), [], [], []

    def work(client, account):
        while not stop.is_set():
            try:
                transfer(client, account)
                done.append(account)
            except txcoord.Error as error:
                failures.append(str(error))

    with client_of(cluster, "shop") as client:
        try:
            for number in range(10000):
                probe(cluster.network.endpoint("both" if number % 4 < 3 else 1), number // 4)
                if number % 2000 == 100:
                    workers.append(threading.Thread(target=work, args=(client, len(workers))))
                    workers[-1].start()
        finally:
            stop.set()
            for worker in workers:
                worker.join()
    print(f"  {len(done)} transfers during 10,000 probes", flush=True)
    assert not failures, f"no transfer has failed: {len(failures)}: {failures[:1]}"
    assert len(set(done)) == len(workers), f"every thread has made transfers: {set(done)}"
    check_running(cluster)


FLOOD = """
import socket, sys
held = []
for _ in range(600):
    one = socket.socket()
    one.setblocking(False)
    one.connect_ex(("10.77.0.1", 7400))
    held.append(one)
print("sent", flush=True)
sys.stdin.read()
"""


def test_the_firewall_rule_limits_one_address():
    """The coordinator could not open the files for all of these connections."""
    if lack := network.missing():
        pytest.skip(f"this needs {lack}")
    spaces = network.Network(1, 2)
    with Cluster(agents=(), network=spaces) as cluster:
        for _ in range(2):
            subprocess.run([*spaces.inside(1), "nft", "-f", os.path.join(TOP, "etc", "txcoord.nft")], check=True)
        cluster.start_daemons()
        cluster.group.leader()
        pid = cluster.processes["txcoord"].pid
        subprocess.run(["prlimit", "--pid", str(pid), "--nofile=400:400"], check=True)
        with subprocess.Popen([*spaces.inside(2), sys.executable, "-c", FLOOD], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as flood:
            flood.stdout.readline()
            most = 0
            for _ in range(10):
                _, out, said = cluster.txctl("status")
                assert " leads;" in out, f"another address is served: {said}"
                most = max(most, len(os.listdir(f"/proc/{pid}/fd")))
        assert 100 < most < 330, f"the flood has got connections, but not all: {most}"
        subprocess.run([*spaces.inside(2), "ip", "addr", "add", "192.0.2.1/32", "dev", "eth"], check=True)
        subprocess.run([*spaces.inside(1), "ip", "route", "add", "192.0.2.1/32", "dev", "eth"], check=True)
        connect = f"import socket; socket.create_connection(('{spaces.address(1)}', 7400), 1, ('192.0.2.1', 0))"
        said = subprocess.run([*spaces.inside(2), sys.executable, "-c", connect], capture_output=True, text=True,
                              check=False).stderr
        assert "timed out" in said, f"a public address gets no answer: {said}"


def test_a_shortage_of_descriptors_is_logged(cluster):
    process = cluster.processes["txcoord"]
    host, _, port = cluster.network.endpoint(1).removeprefix("tcp://").rpartition(":")
    subprocess.run(["prlimit", "--pid", str(process.pid), "--nofile=200:200"], check=True)
    with contextlib.ExitStack() as held:
        for _ in range(160 - len(os.listdir(f"/proc/{process.pid}/fd"))):
            held.enter_context(socket.create_connection((host, int(port))))
        poll(lambda: "most of its file descriptors" in log_of(cluster, "txcoord"), 30, "the coordinator warns")
    restart(cluster, "txcoord")


@pytest.mark.slow
@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("name, message", [("agent_both", "PRINCIPAL_QUERY"), ("txcoord", "PRINCIPAL_REPLY")])
def test_a_crash_during_the_question_for_the_owner_of_a_session(cluster, name, message, when):
    def work(tx):
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 3")
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 3")

    cluster.restart(name, "--crash-at", f"send.{when}.{message}")
    cluster.wait_ready()
    pg, my = balances(cluster, 3)
    with client_of(cluster, "shop") as client, concurrent.futures.ThreadPoolExecutor() as threads:
        done = threads.submit(txcoord.run, client, work, tries=20, timeout=120)
        poll(lambda: not cluster.processes[name].running(), 60, "the daemon reaches its crash point")
        restart(cluster, name)
        done.result()
    assert balances(cluster, 3) == (pg - 1, my + 1)


# --- limits of a key


def begin_branch(cluster, proto, who, number, sql=b"SELECT 1", flags=0, rm=b"bank_pg", timeout_ms=(1 << 32) - 1):
    """Sends a first statement with a time-out of 49 days, in a transaction that the session's client does not know."""
    if who not in cluster.owners:
        cluster.owners[who] = client_of(cluster, who)
    with cluster.owners[who].begin() as tx:
        session = int(tx.gtrid.split(".")[1], 16)
    number += 1000
    directory = peer_of(cluster, proto, "shop", "txcoord").ask("directory", "directory_reply")
    entry = next(entry for entry in directory.entries if entry.rm == rm)
    gtrid = proto.Gtrid(cluster=int(cluster.group.await_status(1)["cluster"], 16), session=session, n=number,
                        mode=proto.MODE_2PC)
    fields = {"gtrid": gtrid, "rm": rm, "incarnation": entry.incarnation, "seq": 1, "flags": flags,
              "timeout_ms": timeout_ms, "body": proto.Statements(statements=[{"sql": sql}]).SerializeToString()}
    peer = peer_of(cluster, proto, who, "agent_both")
    cluster.branch_peers.append(peer)
    if b"sleep" not in sql:
        return peer.ask("exec", "exec_reply", **fields)
    name = f".{session:x}.{number:x}p"
    poll(lambda: peer.say("exec", **fields) or any(one["gtrid"].endswith(name) for one in branches(cluster)), 30,
         "the statement runs")
    return None


def branches(cluster):
    return cluster.ask_agent("both", "branches")["branches"]


def hoard(cluster, proto, who, count, **options):
    """Begins so many branches, and returns the answer to one more."""
    for number in range(count):
        assert begin_branch(cluster, proto, who, number + 1, **options).code == 0
    return begin_branch(cluster, proto, who, count + 1, timeout_ms=4000, **options)


def new_client(cluster, name, words=""):
    cluster.network.new("client", name, "--rm", "bank_pg,bank_my")
    cluster.network.lines[name] = f"{cluster.network.lines[name].rstrip()} {words}\n"
    reload_keyring(cluster)


def revoke(cluster, name):
    del cluster.network.lines[name]
    reload_keyring(cluster)


def test_one_key_leaves_connections_to_the_others(cluster, proto):
    new_client(cluster, "greedy")
    try:
        assert hoard(cluster, proto, "greedy", CONNECTIONS * 3 // 4).code == txcoord.Code.EOVERLOAD
        with client_of(cluster, "shop") as client:
            transfer(client)
    finally:
        restart(cluster, "agent_both")


def test_prepared_branches_count_against_the_limit(cluster, proto):
    """In PostgreSQL they have no connection, but the agent counts them against its own limit."""
    new_client(cluster, "early", "branches=3")
    insert = b"INSERT INTO acct SELECT 1000 + pg_catalog.txid_current(), 0"
    try:
        refusal = hoard(cluster, proto, "early", 2, sql=insert, flags=proto.FLAG_LAST)
        assert b"branches=" in refusal.error.text, "the third place is for transactions with a branch elsewhere"
    finally:
        for branch in branches(cluster):
            cluster.txctl("--agent", cluster.agent_endpoint("both"), "--yes", "--force", "resolve", branch["gtrid"],
                          "rollback")
        poll(lambda: not branches(cluster), 30, "the operator has ended them")


def test_a_session_of_txsql_counts_for_its_key_and_ends_with_it(cluster):
    new_client(cluster, "scripts", "branches=1")
    variables = cluster.environment() | {"TXCOORD_KEY": cluster.network.key("scripts"),
                                         "TXCOORD_KEYRING": cluster.network.keyring}
    with subprocess.Popen([cluster.program("txsql"), "-C", cluster.endpoint, "-qt"], env=variables, text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as shell:
        def session():
            print("@bank_pg SELECT pg_backend_pid();", file=shell.stdin, flush=True)
            return int(shell.stdout.readline())

        pid = session()
        with client_of(cluster, "scripts") as client, pytest.raises(txcoord.Error, match="sessions of txsql"):
            with client.begin(timeout=3) as tx:
                tx.execute("bank_pg", "SELECT 1")
        new_client(cluster, "passing")
        revoke(cluster, "passing")  # This cuts the connections of all keys.
        assert session() == pid
        revoke(cluster, "scripts")
        poll(lambda: not cluster.postgres.rows(f"SELECT 1 FROM pg_stat_activity WHERE pid = {pid}"), 30, "its end")
        shell.kill()


def test_a_key_has_a_limit_of_time(cluster, proto):
    new_client(cluster, "slow", f"timeout={TIME_LIMIT}")
    assert begin_branch(cluster, proto, "slow", 1).code == 0, "the branch begins"
    begin_branch(cluster, proto, "slow", 2, b"SELECT pg_sleep(600)", proto.FLAG_LAST)
    poll(lambda: not branches(cluster), 30, "both branches are rolled back")
    with client_of(cluster, "slow") as client, client.begin(timeout=600) as tx:
        with pytest.raises(txcoord.Error) as caught:
            tx.execute("bank_pg", "SELECT pg_sleep(600)")
        error = caught.value
        assert "timeout= in the keyring" in str(error), f"the error names the setting: {error}"
        tx.rollback()


def test_a_statement_that_ignores_its_cancel_loses_its_session(cluster):
    new_client(cluster, "stubborn", f"timeout={TIME_LIMIT}")
    endless = "DO $$ BEGIN LOOP BEGIN PERFORM pg_sleep(600); EXCEPTION WHEN query_canceled THEN NULL; END; " \
        "END LOOP; END $$"
    with client_of(cluster, "stubborn") as client, contextlib.closing(client.begin(timeout=600)) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = 0 WHERE id = 1")
        with pytest.raises(txcoord.Error):
            tx.execute("bank_pg", endless)
        poll(lambda: not branches(cluster), 30, "the branch is rolled back")
    with client_of(cluster, "shop") as client:
        transfer(client)


def test_revocation_rolls_back_the_open_branches_of_the_key(cluster, proto):
    """Also those that run a statement, also if another key has the same name, and also if only a grant is revoked."""
    keys = cluster.network
    keys.new("client", "shop", "--rm", "bank_pg,bank_my", file="stolen")
    new_client(cluster, "narrowed")
    assert begin_branch(cluster, proto, "stolen", 1, b"UPDATE acct SET bal = 0 WHERE id = 1").code == 0, \
        "a branch begins"
    begin_branch(cluster, proto, "stolen", 2, b"SELECT pg_sleep(600)", proto.FLAG_LAST)
    for rm in (b"bank_pg", b"bank_my"):
        assert begin_branch(cluster, proto, "narrowed", 1, rm=rm).code == 0, "a branch begins"
    with client_of(cluster, "shop") as client:
        with client.begin(timeout=60) as tx:
            tx.execute("bank_pg", "UPDATE acct SET bal = bal WHERE id = 2")
            keys.lines["narrowed"] = keys.lines["narrowed"].replace("bank_pg,bank_my", "bank_my")
            revoke(cluster, "stolen")
            poll(lambda: len(branches(cluster)) == 2, 30, "the three revoked branches are rolled back")
            time.sleep(2)  # The agent has cut all connections, and now looks twice a second for programs that are gone.
        transfer(client)
    poll(lambda: [branch["rm"] for branch in branches(cluster)] == ["bank_my"], 30, "only the granted branch is left")
    revoke(cluster, "narrowed")
    poll(lambda: not branches(cluster), 30, "it is rolled back, too")


@pytest.mark.slow
def test_a_prepared_branch_of_a_revoked_key_ends_with_its_session(cluster):
    new_client(cluster, "late")
    script = ("import sys, txcoord; client = txcoord.Client(sys.argv[1]); tx = client.begin(timeout=600); "
              "tx.execute('bank_pg', 'UPDATE acct SET bal = 0 WHERE id = 3', last=True); print(flush=True); "
              "sys.stdin.read()")
    environment = cluster.environment() | {"TXCOORD_KEY": cluster.network.key("late"),
                                           "TXCOORD_KEYRING": cluster.network.keyring,
                                           "PYTHONPATH": os.path.join(TOP, "clients", "python"),
                                           "PYTHONDONTWRITEBYTECODE": "1"}
    with subprocess.Popen([sys.executable, "-c", script, cluster.endpoint], env=environment, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as program:
        try:
            program.stdout.readline()
            poll(lambda: [branch["state"] for branch in branches(cluster)] == ["prepared"], 30,
                 "the branch is prepared")
            revoke(cluster, "late")
            poll(lambda: not branches(cluster), 60, "it is rolled back while its program lives")
        finally:
            program.kill()


@pytest.mark.slow
def test_refusals_are_logged_at_a_bounded_rate_with_a_count(cluster, proto):
    """Refused commands, refused messages, frames that are none, and connections with an unknown key."""
    restart(cluster, *DAEMONS)
    before = {name: len(log_of(cluster, name)) for name in DAEMONS}
    vote = proto.Frame(version=VERSION, messages=[{"vote": {"rm": b"bank_pg", "token": 1}}]).SerializeToString()
    for name in DAEMONS:
        peer = raw_of(cluster, "nobody", name)
        for _ in range(40):
            for frame in [vote, b"no frame", command(proto, b'{"command":"resolve"}')] * 100:
                peer.send(frame)
            answers = 0
            while answers < 100:
                answers += len(proto.Frame.FromString(peer.receive()).messages)
        for _ in range(100):
            raw_of(cluster, "stranger", name).close()
        peer.close()
    for name in DAEMONS:
        grown = len(log_of(cluster, name)) - before[name]
        assert grown < 10000, f"{name} has written little"
        poll(lambda name=name: re.search(r"\d{3} more refusals", log_of(cluster, name)), 30, f"{name} tells the count")
