# SPDX-License-Identifier: Apache-2.0
"""doc/examples/order_server.c, with 1,000 orders outstanding and the agents' default number of connections."""
import contextlib
import itertools
import signal
import socket
import threading

import pytest

from cluster import Process, await_nothing_in_doubt, poll
from databases import free_port
from library import LATE_MS, bank, compile_program, flags_of
from paths import TOP
from processes import is_stopped

pytestmark = [pytest.mark.slow, pytest.mark.asan]
ORDERS = range(1, 1001)


@pytest.fixture(scope="module")
def cluster():
    with bank(connections=64, lease="60s") as cluster:
        compile_program(cluster, f"{TOP}/doc/examples/order_server.c", *flags_of("--cflags", "--libs", "libevent_core"))
        cluster.postgres.rows("CREATE TABLE stock (item int PRIMARY KEY, n int); GRANT ALL ON stock TO txagent")
        cluster.mariadb.rows("CREATE TABLE invoices (order_id int PRIMARY KEY, cents int)")
        yield cluster


@contextlib.contextmanager
def server(cluster, limit_ms):
    """Gives a connection to a new server.  Each item is in stock once."""
    cluster.postgres.rows("DELETE FROM stock; INSERT INTO stock SELECT generate_series(0, 1000), 1")
    cluster.mariadb.rows("DELETE FROM invoices")
    cluster.wait_ready()
    port = free_port()
    process = Process([cluster.path("order_server"), cluster.endpoint, "bank_pg", "bank_my", f"127.0.0.1:{port}",
                       str(limit_ms)], cluster.path(f"server{port}.log"), env=cluster.environment())
    cluster.others.append(process)
    poll(lambda: "listening" in cluster.tail(f"server{port}"), 60, "the server listens")
    with socket.create_connection(("127.0.0.1", port), timeout=300) as connection:
        yield lambda text: connection.sendall(text.encode()), connection.makefile()
    assert process.running()


@contextlib.contextmanager
def stopped(database):
    database.signal(signal.SIGSTOP)
    try:
        poll(lambda: is_stopped(database.process.pid), 60, "the database has stopped")
        yield
    finally:
        database.signal(signal.SIGCONT)


def answers(lines):
    words = dict(next(lines).split()[:2] for _ in ORDERS)
    assert sorted(map(int, words)) == list(ORDERS)
    return words


def booked(cluster):
    await_nothing_in_doubt(cluster)
    sold = set(cluster.postgres.psql("-c", "SELECT item FROM stock WHERE n = 0 AND item > 0").split())
    assert sold == set(cluster.mariadb.sql("SELECT order_id FROM invoices").split())
    return sold


def test_all_orders_are_committed(cluster):
    with server(cluster, LATE_MS) as (send, lines):
        send("".join(f"{n} {n} 5\n" for n in ORDERS))
        assert set(answers(lines).values()) == {"committed"}
        send("nonsense\n2000 1 5\n")
        assert lines.readline().startswith("0 refused") and lines.readline().startswith("2000 refused")
    assert len(booked(cluster)) == len(ORDERS)


def test_waiting_orders_hold_no_branch_and_others_go_on(cluster):
    with server(cluster, LATE_MS) as (send, lines):
        with stopped(cluster.mariadb):
            send("".join(f"{n} {n} 5\n" for n in ORDERS) + "2000 0 0\n")
            early = []  # The agent may give up on its database meanwhile.
            while not (line := lines.readline()).startswith("2000 "):
                early.append(line)
            assert line == "2000 committed\n"
            assert cluster.postgres.prepared() <= 32
        committed = {order for order, word in answers(itertools.chain(early, lines)).items() if word == "committed"}
    assert committed and booked(cluster) == committed


def test_a_flood_for_a_stopped_database_leaves_room_for_other_orders(cluster):
    """The flood is as large as the default of max_transactions."""
    with server(cluster, LATE_MS) as (send, lines), stopped(cluster.mariadb):
        flood = "".join(f"{n} {n} 5\n" for n in range(1, 10001)) + "20000 0 0\n"
        sender = threading.Thread(target=send, args=(flood,))
        sender.start()
        answer = next(line for line in lines if line.startswith("20000 "))
        sender.join()
        assert answer == "20000 committed\n"
    cluster.others[-1].kill()
    poll(lambda: not any(cluster.ask_agent(kind, "branches")["branches"] for kind in ("pg", "my")), 120,
         "the server's branches end")


def test_orders_end_while_their_database_is_stopped(cluster):
    with server(cluster, 1000) as (send, lines), stopped(cluster.mariadb):
        send("".join(f"{n} {n} 5\n" for n in ORDERS))
        assert set(answers(lines).values()) <= {"refused:", "unknown:"}
    assert not booked(cluster)
