# SPDX-License-Identifier: Apache-2.0
"""The cost of a commit on connections that have been used before, in numbers that do not depend on the machine's load.

The program runs one statement in each database that it uses.  That statement counts as a round trip, too.
"""
import collections
import contextlib
import os
import re
import select
import shutil
import socket
import socketserver
import statistics
import tempfile
import threading
import unittest.mock
from pathlib import Path

import pytest

from cases import slow_except
from databases import MYSQLD
from pooler import Pooler
from processes import poll
from puppets import DATABASES, GO, stage

pytestmark = pytest.mark.disk

WRITE, READ = "UPDATE t SET n = n + 1 WHERE id = 1", "SELECT n FROM t WHERE id = 1"
LOADS = {"both": {"pg": WRITE, "my": WRITE}, "only_pg": {"pg": WRITE}, "only_my": {"my": WRITE},
         "read_pg": {"pg": READ}, "read_pg_write_my": {"pg": READ, "my": WRITE}, "read_only": {"pg": READ, "my": READ}}
FSYNCS = {"both": 5, "only_pg": 1, "only_my": 1, "read_pg": 0, "read_pg_write_my": 1, "read_only": 0}

# The round trips to PostgreSQL and to MariaDB, and for how many of them the program waits in turn.
LEAST = {"both": (5, 4, 7), "only_pg": (3, 0, 3), "only_my": (0, 3, 3)}
BY_AGENT = LEAST | {"both": (3, 4, 6)}  # Behind a pooler, the agent commits in PostgreSQL.
PIPELINED = LEAST | {"both": (4, 4, 6)}  # The role is restored in the round trip of the commit.
TRIPS = {
    "libpq_libmariadb": PIPELINED, "jdbc": PIPELINED, "psycopg_mysqlclient": PIPELINED, "psycopg_aiomysql": PIPELINED,
    "go_pq": LEAST, "go_pgx": PIPELINED,
    "asyncpg_aiomysql": {"both": (6, 4, 8), "only_pg": (4, 0, 4), "only_my": (0, 3, 3)},
    "sqlalchemy": {"both": (8, 4, 10), "only_pg": (5, 0, 5), "only_my": (0, 3, 3)},  # with psycopg2
    "django": PIPELINED | {"only_my": (3, 3, 6)},
}
# MySQL cannot join statements.  It also needs a check of the marker after the commit of a prepared branch.
MORE_IN_MYSQL = {"both": 4, "only_pg": 0, "only_my": 4}
# The statements that PostgreSQL and MariaDB get in these round trips.
STATEMENTS = {"libpq_libmariadb": (15, 7), "jdbc": (12, 7), "psycopg_mysqlclient": (12, 7), "psycopg_aiomysql": (12, 7),
              "go_pq": (17, 7), "go_pgx": (17, 7), "sqlalchemy": (15, 7), "django": (12, 7),
              "asyncpg_aiomysql": (12, 7)}
HEADER = 5  # The bytes before the SQL in a packet of MariaDB.  Its length there can look like a semicolon.
PHASES = re.compile(rb"PREPARE TRANSACTION|COMMIT PREPARED|XA PREPARE|XA COMMIT")

IN_THE_GATE = "libpq_libmariadb", "psycopg_mysqlclient", "go_pq"
EACH_CLIENT = slow_except(TRIPS, *IN_THE_GATE)


class Counter(socketserver.ThreadingTCPServer):
    """A relay that counts round trips.

    With a barrier, each prepare and commit waits for that of the other database.
    """

    daemon_threads = True

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), None)
        self.target, self.port = target, self.server_address[1]
        self.requests, self.barrier, self.meetings = [], None, 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, client, _address):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as server:
            for side in client, server:
                side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            last = server
            while data := (sender := select.select([client, server], [], [])[0][0]).recv(65536):
                if sender is client and last is server:
                    self.note(data)
                (server if sender is client else client).sendall(data)
                last = sender

    def note(self, request):
        self.requests.append(request)
        if self.barrier and PHASES.search(request):
            with contextlib.suppress(threading.BrokenBarrierError):
                self.barrier.wait(20)
                self.meetings += 1


@pytest.fixture(scope="module")
def cluster():
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/var/tmp")))
        fsyncs = directory / "fsyncs"
        fsyncs.touch()
        fsyncs.chmod(0o666)  # The databases run as other users.
        directory.chmod(0o755)
        library = shutil.copy("tests/system/clients/connections/.libs/count_fsyncs.so", directory)
        stack.enter_context(unittest.mock.patch.dict(os.environ, LD_PRELOAD=library, TXC_FSYNCS=str(fsyncs)))
        cluster = stack.enter_context(stage(postgres=["log_statement=all", "log_line_prefix=%u "]))
        del os.environ["LD_PRELOAD"]
        cluster.postgres.psql("-c", "REVOKE tenant FROM app")  # A second role costs each branch one statement more.
        cluster.fsyncs = fsyncs
        cluster.counters = {database: stack.enter_context(Counter(port)) for database, port in cluster.ports.items()}
        cluster.ports = {database: counter.port for database, counter in cluster.counters.items()}
        yield cluster


def commit(puppet, statements):
    puppet.must("begin")
    for database, sql in statements.items():
        puppet.must(f"enlist {database}")
        assert puppet.sql(database, sql).startswith("ok")
    outcome = puppet.ask("commit")
    assert outcome == "committed", outcome


def warm_up(puppet, load):
    for database in DATABASES:
        puppet.open(database, "read_only" if load == "read_only" else "manual")
    for _ in range(2):
        commit(puppet, LOADS[load])


@contextlib.contextmanager
def new_lines(cluster):
    """Yields a list, which at the end has the lines that both servers have logged meanwhile."""
    lines = []
    with open(cluster.path("postgres.log"), encoding="utf-8") as pg, \
            open(cluster.path("mariadb.log"), encoding="utf-8") as my:
        for log in pg, my:
            log.seek(0, os.SEEK_END)
        yield lines
        lines += [*pg, *my]


@pytest.mark.parametrize("load", LEAST)
@pytest.mark.parametrize("client", EACH_CLIENT)
def test_round_trips_and_waits(cluster, puppet, client, load):
    most_pg, most_my, most_waits = TRIPS[client][load]
    more = MORE_IN_MYSQL[load] if MYSQLD else 0
    if MYSQLD and client == "sqlalchemy":  # While psycopg2 blocks, MySQL has only the first statement of a step.
        most_waits = most_pg + most_my
    pg, my = cluster.counters.values()
    warm_up(puppet, load)
    counts = []
    pg.barrier = my.barrier = threading.Barrier(2) if most_waits < most_pg + most_my else None
    try:
        for _ in range(3):  # The library repeats its check of a session from time to time.
            pg.requests, my.requests, pg.meetings = [], [], 0
            commit(puppet, LOADS[load])
            counts.append((len(pg.requests), len(my.requests), len(pg.requests) + len(my.requests) - pg.meetings))
    finally:
        pg.barrier = my.barrier = None
    print(*(request[:60] for request in pg.requests + my.requests), sep="\n")
    to_pg, to_my, waits = statistics.median_low(counts)
    assert (to_pg, to_my, waits) == (most_pg, most_my + more, most_waits + more), "a gain must lower the budget, too"


@pytest.mark.parametrize("client", EACH_CLIENT)
def test_statements(cluster, puppet, client):
    """A round trip can carry many statements, and each costs the database processor time."""
    my = cluster.counters["my"]
    warm_up(puppet, "both")
    counts = []
    for _ in range(3):
        my.requests = []
        with new_lines(cluster) as lines:
            commit(puppet, LOADS["both"])
        logged = [line for line in lines if re.match(r"app LOG: +(statement|execute)", line)]
        counts.append((sum(1 + line.rstrip("; \n").count(";") for line in logged),
                       sum(request[HEADER:].count(b";") or 1 for request in my.requests)))
    in_pg, in_my = STATEMENTS[client]
    assert statistics.median_low(counts) == (in_pg, in_my + bool(MYSQLD)), "a gain must lower the budget, too"


@pytest.fixture
def pooler(cluster):
    pooler, counter = Pooler(cluster, "transaction", 2), cluster.counters["pg"]
    direct, counter.target = counter.target, pooler.port
    yield pooler
    counter.target = direct
    pooler.process.kill()


@pytest.mark.parametrize("client", slow_except(IN_THE_GATE, "libpq_libmariadb"))
def test_round_trips_behind_a_pooler(cluster, pooler, puppet):
    pg, _ = cluster.counters.values()
    warm_up(puppet, "both")
    counts = []
    for _ in range(3):
        pg.requests = []
        commit(puppet, LOADS["both"])
        counts.append(len(pg.requests))
    assert statistics.median_low(counts) == BY_AGENT["both"][0], counts


@pytest.mark.damages
@pytest.mark.parametrize("client", ["libpq_libmariadb"])
def test_the_agents_quick_commit_notices_a_replaced_branch(cluster, pooler, puppet, monkeypatch):
    def replace_branch(request):
        if b"XA PREPARE" in request:
            (gid,), = poll(lambda: cluster.postgres.rows("SELECT gid FROM pg_prepared_xacts"), 30, "it is prepared")
            statements = "SET ROLE txcoord_bank", f"ROLLBACK PREPARED '{gid}'", "BEGIN", f"PREPARE TRANSACTION '{gid}'"
            cluster.postgres.psql(*(word for sql in statements for word in ("-c", sql)))

    warm_up(puppet, "both")
    monkeypatch.setattr(cluster.counters["my"], "note", replace_branch)
    with pytest.raises(AssertionError, match="mixed"):
        commit(puppet, LOADS["both"])


@pytest.mark.parametrize("client", ["go_pq"])
def test_the_agent_commits_without_asking_first(cluster, pooler, puppet):
    """Its connections are shared, so the server's log tells which statements concern a branch."""
    def count_statements():
        with new_lines(cluster) as lines:
            commit(puppet, LOADS["both"])
        gid = next(re.search(r"PREPARE TRANSACTION '(.*?)'", line)[1] for line in lines if "PREPARE TRANS" in line)
        asks = [line for line in lines if "$1 = '" + gid in line]
        return len(asks), sum(f"COMMIT PREPARED '{gid}'" in line for line in lines)

    warm_up(puppet, "both")
    assert statistics.median_low(count_statements() for _ in range(5)) == (0, 1)


def is_at_rest(cluster):
    """True if the coordinator has written the record that ends the last transaction, for which no program waits."""
    status = cluster.group.status(1)
    return status and status["transactions"] == 0 and status["applied_slot"] == status["proposed_slot"]


@pytest.mark.parametrize("client, load", [
    pytest.param(client, load, marks=[] if client in IN_THE_GATE else pytest.mark.slow)
    for client in TRIPS for load in LOADS
    if load != "read_only" or client in ("jdbc", *GO)])  # See "open" in puppets.py.
def test_fsyncs(cluster, puppet, load):
    """Counts in both databases and all daemons.

    These also write in the background, and on a busy machine one of them does so during almost every commit.  So each
    program is judged by its own three cheapest commits.
    """
    warm_up(puppet, load)
    tries = []
    for _ in range(60):
        before = cluster.fsyncs.stat().st_size
        commit(puppet, LOADS[load])
        tries.append(collections.Counter(cluster.fsyncs.read_text()[before:]))
        if len(tries) < 3:
            continue
        cost = sum(sorted(one[program] for one in tries)[2] for program in set().union(*tries))
        if cost <= FSYNCS[load]:
            break
        poll(lambda: is_at_rest(cluster), 60, "the coordinator is at rest")
    assert cost == FSYNCS[load], tries


@pytest.mark.timing  # If a program gets no processor for 500 ms after the decision, the agent commits for it.
@pytest.mark.parametrize("client", EACH_CLIENT)
def test_no_commit_leaves_an_error_in_a_log_or_needs_the_agent(cluster, puppet):
    with new_lines(cluster) as lines:
        warm_up(puppet, "both")
        for load in LOADS:
            commit(puppet, LOADS[load])
            commit(puppet, LOADS["both"])
        warm_up(puppet, "read_only")
    assert [line for line in lines if re.search(r"\b(ERROR|WARNING)[]:]", line)] == []
    committers = {line.split()[0] for line in lines if "COMMIT PREPARED" in line}
    assert committers == {"app"}
