# SPDX-License-Identifier: Apache-2.0
"""A JVM is killed or stopped in the middle of its commits, and the agents finish them without it.

--rounds says how often a JVM under load is killed, and how often one is stopped.  With this option the daemons have
their default times, and no branch may stay for more than 15 s, so it needs an idle machine.  -s shows the times.
"""
import os
import random
import signal
import statistics
import time

import pytest

import jvm
from cluster import poll
from processes import is_stopped
from teller import SOURCES, Order, Teller, ledgers, locked, prepared

pytestmark = pytest.mark.slow

ACCOUNTS, BALANCE = 100, 1000000
PATIENCE = 120
ROUTES = ("pg,my", "my,pg", "pg", "my")
DEFAULT_TIMES = {"lease": "10s", "scan": "10s", "inquiry": "2s", "heartbeat": "1s"}
DEFAULT_LIMIT = 15  # With the default times, every branch ends within these seconds.

signals = pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGSTOP], ids=["killed", "stopped"])


@pytest.fixture(scope="module")
def cluster(rounds):
    with jvm.jdbc_cluster(rows=ACCOUNTS, settings=DEFAULT_TIMES if rounds else {}) as cluster:
        cluster.start_daemons()
        yield cluster


@pytest.fixture(scope="module")
def limit(rounds):
    return DEFAULT_LIMIT if rounds else PATIENCE


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return jvm.javac(tmp_path_factory.mktemp("classes"), SOURCES, *jvm.JDBC)


@pytest.fixture(autouse=True)
def no_jvm_is_left(cluster):
    """A test that fails must not leave its locks to the next one."""
    yield
    while cluster.others:
        cluster.others.pop().kill()
    settle(cluster)


def hit(teller, number):
    if number == signal.SIGKILL:
        teller.kill()
    else:
        os.kill(teller.pid, number)
        poll(lambda: is_stopped(teller.pid), 60, "the JVM stops")


def settle(cluster, limit=PATIENCE):
    """Waits until every branch has ended, and returns the seconds that this took."""
    began = time.monotonic()
    poll(lambda: prepared(cluster) == 0 and locked(cluster) == 0, limit, "nothing is prepared or locked")
    return time.monotonic() - began


def booked(cluster):
    """Returns the ledgers, which must agree with the balances."""
    found, sql = ledgers(cluster), "SELECT sum(bal) FROM acct"
    assert int(cluster.postgres.psql("-c", sql)) == ACCOUNTS * BALANCE - len(found["pg"])
    assert int(cluster.mariadb.sql(sql)) == ACCOUNTS * BALANCE + len(found["my"])
    return found


def is_committed(order, found):
    answers = {order.name in found[bank] for bank in order.route.split(",")}
    assert len(answers) == 1, f"{order} is torn"
    return answers.pop()


def allowed(route, steps):
    """Returns the possible answers of is_committed for a transfer whose JVM has taken these steps."""
    def count(when, verb):
        return sum(step.startswith(when) and verb in step for step in steps)

    if "," not in route:  # The database decides a commit in one phase.
        return {True} if count("answered", "COMMIT") else {True, False} if count("sent", "COMMIT") else {False}
    if count("before", "COMMIT"):
        return {True}
    return {True, False} if count("sent", "PREPARE") == 2 else {False}


def wake(cluster, teller, orders, found):
    """A stopped JVM that continues changes nothing, and its program hears the outcomes that the agents have applied."""
    os.kill(teller.pid, signal.SIGCONT)
    told = dict(zip(orders, teller.release(), strict=True))
    settle(cluster)
    assert booked(cluster) == found
    for order, outcome in told.items():
        truthful = ["committed" if is_committed(order, found) else "rolled-back"]
        if "," not in order.route:
            truthful.append("unknown")  # Nobody logs the outcome of a commit in one phase, and its connection is lost.
        assert outcome in truthful, order


@signals
def test_at_every_step_of_a_commit(cluster, path, number, limit):
    teller = Teller(cluster, path, connections=ACCOUNTS)
    steps = {route: teller.steps(route) for route in ROUTES}
    for verb in ("PREPARE TRANSACTION", "XA PREPARE", "COMMIT PREPARED", "XA COMMIT"):
        assert any(verb in step for step in steps["pg,my"]), f"the sockets do not show {verb}"
    points = [(route, step) for route in ROUTES for step in range(len(steps[route]))]
    orders = [Order(f"{teller.name}-{account}", route, account, step) for account, (route, step) in enumerate(points)]

    taken = teller.hold(orders)
    hit(teller, number)
    for order, own in zip(orders, taken, strict=True):  # The two databases take their steps in any order.
        assert len(own) == order.step + 1 and set(own) <= set(steps[order.route])
    left = prepared(cluster)
    seconds = settle(cluster, limit)
    print(f"{len(orders)} steps, {left} branches prepared, all ended after {seconds:.1f} s")

    found = booked(cluster)
    for order, own in zip(orders, taken, strict=True):
        assert is_committed(order, found) in allowed(order.route, own), f"{order} after {own}"
    if number == signal.SIGSTOP:
        wake(cluster, teller, orders, found)


@signals
def test_while_the_coordinator_decides(cluster, path, number, limit):
    """No socket of a database shows this step: both branches are prepared, and the JVM waits for the decision."""
    teller = Teller(cluster, path)
    steps = teller.steps("pg,my")
    order = Order(f"{teller.name}-1", "pg,my", 1, 0)
    assert teller.hold([order]) == [steps[:1]]

    coordinator = cluster.processes["txcoord"]
    coordinator.signal(signal.SIGSTOP)
    try:
        poll(lambda: is_stopped(coordinator.pid), 60, "the coordinator stops")
        teller.tell("release")
        poll(lambda: prepared(cluster) == 2, 60, "both branches are prepared")
        hit(teller, number)
    finally:
        coordinator.signal(signal.SIGCONT)
    seconds = settle(cluster, limit)
    print(f"both branches ended after {seconds:.1f} s")

    found = booked(cluster)
    outcome = "committed" if is_committed(order, found) else "rolled-back"
    if number == signal.SIGSTOP:
        os.kill(teller.pid, signal.SIGCONT)
        assert teller.answer() == outcome
        assert booked(cluster) == found


def check_load(cluster, teller, file):
    """No transfer of this JVM is torn, and each outcome that its program has heard is true.  Returns the ledgers."""
    found = booked(cluster)
    pg, my = ({name for name in found[bank] if name.startswith(f"{teller.name}-")} for bank in ("pg", "my"))
    assert pg, "transfers have committed"
    assert pg == my, "no transfer is torn"
    with open(file, encoding="ascii") as lines:
        for name, outcome in map(str.split, lines):
            assert outcome == ("committed" if name in pg else "rolled-back"), name
    return found


@pytest.mark.hunt(minutes=5, rounds=10)
@signals
def test_at_random_under_load(cluster, path, number, limit, rounds, seed):
    rng, times, left = random.Random(seed), [], []
    before = len(ledgers(cluster)["pg"])
    for _ in range(rounds or 1):
        teller = Teller(cluster, path, watched=False)
        file = cluster.write(f"{teller.name}.told", "")
        teller.load(16, file)
        size = rng.randrange(2000, 20000)  # A transfer writes about 20 bytes.
        poll(lambda: os.path.getsize(file) > size, PATIENCE, "transfers commit")
        hit(teller, number)
        left.append(prepared(cluster))
        times.append(settle(cluster, limit))
        found = check_load(cluster, teller, file)

        if number == signal.SIGSTOP:
            teller.tell("release")
            os.kill(teller.pid, signal.SIGCONT)
            teller.answer()
            settle(cluster)
            found = check_load(cluster, teller, file)
        teller.kill()
    print(f"{len(times)} rounds with {len(found['pg']) - before} transfers left {sum(left)} branches prepared; "
          f"all ended after a median of {statistics.median(times):.1f} s, at most {max(times):.1f} s")
