# SPDX-License-Identifier: Apache-2.0
"""All branches need the main thread of the agent, so nothing that one branch waits for may stop it.

The agent reaches each database directly, and through two gates: one with TLS and one without.  A test closes a gate,
sees that a branch has run into it, and commits a transfer on the direct connections.  Only then it opens the gate.  No
time-out can end the branch meanwhile, and the branch must succeed in the end.
"""
import asyncio
import concurrent.futures
import contextlib
import os
import ssl
import subprocess
import threading

import pytest

import txcoord
from cluster import Cluster, poll

GATED = ("pg_plain", "pg_tls", "my_plain", "my_tls")
PATIENCE = 60  # seconds
CONNECTIONS = 12
READY = b"Z\0\0\0\5"  # PostgreSQL ends each answer with this and one more byte


class Gate:
    """Relays connections to a database's socket.  The kernel's buffer of a Unix socket is smaller than a large
    statement.

    With tls, the gate is a proxy for PostgreSQL that ends TLS.  It then listens on TCP, where alone libpq uses TLS.
    """

    def __init__(self, loop, path, target, tls=None):
        self.loop, self.target, self.tls = loop, target, tls
        self.is_open, self.is_reached = asyncio.Event(), threading.Event()
        self.stops = None  # "connect", "request", "answer", or "spoil", which damages an answer
        self.victim = None  # the connection that carries the next large request
        self.server = self.call(asyncio.start_server(self.serve, "127.0.0.1", 0) if tls else
                                asyncio.start_unix_server(self.serve, path))
        self.address = self.server.sockets[0].getsockname()

    def call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result()

    @contextlib.contextmanager
    def closed(self, stops):
        async def change(to):
            self.stops, self.victim = to, None
            self.is_reached.clear()
            (self.is_open.clear if to else self.is_open.set)()
        self.call(change(stops))
        try:
            yield
        finally:
            self.call(change(None))

    async def stop(self):
        self.is_reached.set()
        await self.is_open.wait()

    async def carry(self, reader, writer, connection, direction):
        while data := await reader.read(1 << 16):
            while self.tls and direction == "answer" and data[-6:-1] != READY and (more := await reader.read(1 << 16)):
                data += more  # a whole answer fills the TLS records
            # The agent's own requests are short, and each has an answer.
            connection["unanswered"] = connection["unanswered"] + len(data) if direction == "request" else 0
            if connection["unanswered"] > 20000 and self.stops and not self.victim:
                self.victim = connection
            if self.victim is connection and self.stops == direction:
                await self.stop()
            elif self.victim is connection and self.stops == "spoil" and direction == "answer":
                data = data[:-1] + bytes([data[-1] ^ 1])
            writer.write(data)
            await writer.drain()

    async def serve(self, reader, writer):
        with contextlib.suppress(OSError, EOFError), contextlib.closing(writer):
            if self.stops == "connect":
                await self.stop()
            elif self.victim:  # otherwise the agent could learn that the server is idle, and give the branch up
                await self.is_open.wait()
            if self.tls:
                await reader.readexactly(8)  # SSLRequest
                writer.write(b"S")
                await writer.start_tls(self.tls)
            far_reader, far_writer = await asyncio.open_unix_connection(self.target)
            connection = {"unanswered": 0}
            tasks = [asyncio.create_task(self.carry(reader, far_writer, connection, "request")),
                     asyncio.create_task(self.carry(far_reader, writer, connection, "answer"))]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
            far_writer.close()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(agents=("both",), settings={"lease": "60s"}) as cluster:
        certificate, key = cluster.path("server.pem"), cluster.path("server.key")
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=test",
                        "-keyout", key, "-out", certificate], check=True, capture_output=True)
        os.chmod(key, 0o644)  # MariaDB runs as another user
        cluster.settings["mariadb"] = [f"--ssl-cert={certificate}", f"--ssl-key={key}"]
        cluster.start_databases(rows=10)
        yield cluster


@pytest.fixture(scope="module")
def gates(cluster):
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(cluster.path("server.pem"), cluster.path("server.key"))
    postgres = f"{cluster.postgres.folder}/.s.PGSQL.5432"
    gates = {"pg_plain": Gate(loop, cluster.path(".s.PGSQL.5432"), postgres), "pg_tls": Gate(loop, None, postgres, tls),
             **{rm: Gate(loop, cluster.path(rm), cluster.mariadb.socket) for rm in ("my_plain", "my_tls")}}
    sections = cluster.agent_config("both").split("\nrm\n")[1]
    for rm, gate in gates.items():
        if rm.startswith("pg"):
            where = (f"host=127.0.0.1 port={gate.address[1]} sslmode=require gssencmode=disable tcp_user_timeout=600000"
                     if gate.tls else f"host={os.path.dirname(gate.address)}")
            lines = ["plugin = pgsql", f'conninfo = "{where} user=txagent dbname=bank connect_timeout=600"']
        else:
            lines = ["plugin = mysql", f'socket = "{gate.address}"', "user = txagent", "database = bank",
                     "connect_timeout = 600s", *(["ssl_verify = 0"] if rm == "my_tls" else [])]
        sections += f"    {rm}\n" + "".join(f"        {line}\n" for line in [*lines, f"connections = {CONNECTIONS}"])
    cluster.sections["both"] = sections
    cluster.settings["agent"] = "    branch_timeout = 600s"
    cluster.start_daemons()
    poll(lambda: sum(rm["up"] and rm["rm_state"] == "accepted" for rm in cluster.rms().values()) == 2 + len(gates), 60,
         "all resource managers are up")
    yield gates
    assert cluster.processes.pop("agent_both").stop() == 0, "the agent ends in the ordinary way"


@pytest.fixture(scope="module")
def client(cluster, gates):
    with txcoord.Client(cluster.endpoint) as client:
        yield client


def transfer(client):
    with client.begin(timeout=PATIENCE) as tx:
        tx.execute("bank_pg", "UPDATE acct SET bal = bal - 1 WHERE id = 1")
        tx.execute("bank_my", "UPDATE acct SET bal = bal + 1 WHERE id = 1")
        tx.commit()


def length_of(client, rm, size):
    """Sends a statement of this size, and returns the length of its text as the database counts it."""
    with client.begin(timeout=600) as tx:
        tx.execute(rm, "SELECT 1")  # no answer to the branch's begin is on the way while the statement is sent
        return int(tx.execute(rm, f"SELECT length('{'x' * size}')").rows[0][0])


def passes_gate(client, gate, stops, branch):
    """Commits a transfer while the branch is at the closed gate.  Returns the branch's result."""
    with concurrent.futures.ThreadPoolExecutor() as executor:
        with gate.closed(stops):
            result = executor.submit(branch)
            assert gate.is_reached.wait(PATIENCE), "the branch reaches the gate"
            transfer(client)
            assert not result.done(), f"the branch still waits: {result.result()}"
        return result.result()


@pytest.mark.parametrize("rm", GATED)
def test_a_connection_that_is_not_answered(client, gates, rm):
    with contextlib.ExitStack() as stack:
        for _ in range(CONNECTIONS * 3 // 4 - 1):  # no earlier test has left more idle connections
            stack.enter_context(client.begin(timeout=600)).execute(rm, "SELECT 1")
        assert passes_gate(client, gates[rm], "connect", lambda: length_of(client, rm, 1)) == 1


@pytest.mark.parametrize("rm", GATED)
def test_a_server_that_does_not_answer(client, gates, rm):
    assert passes_gate(client, gates[rm], "answer", lambda: length_of(client, rm, 300000)) == 300000


@pytest.mark.parametrize("rm", GATED)
def test_a_server_that_does_not_read_a_large_statement(client, gates, rm):
    assert passes_gate(client, gates[rm], "request", lambda: length_of(client, rm, 1000000)) == 1000000


def test_an_answer_that_ends_in_a_large_tls_record(client):
    """The second record does not fit into libpq's buffer.  OpenSSL holds its end, and the socket has nothing more."""
    with client.begin(timeout=PATIENCE) as tx:
        assert len(tx.execute("pg_tls", "SELECT repeat('x', 10000) FROM generate_series(1, 3)").rows) == 3


def test_an_error_of_tls_fails_no_other_connection(client, gates):
    with client.begin(timeout=600) as healthy:
        healthy.execute("my_tls", "SELECT 1")
        with gates["my_tls"].closed("spoil"), pytest.raises(txcoord.Error):
            length_of(client, "my_tls", 300000)
        # Under TLS, the client library has a wait of 3.6 s, which must not end this.
        healthy.execute("my_tls", "DO SLEEP(5)")
        healthy.commit()


def test_branches_in_postgresql_need_no_threads(cluster, client):
    def threads():
        return len(os.listdir(f"/proc/{cluster.processes['agent_both'].pid}/task"))

    before = threads()
    with contextlib.ExitStack() as stack:
        for _ in range(40):
            stack.enter_context(client.begin(timeout=600)).execute("bank_pg", "SELECT 1")
        assert threads() < before + 20
