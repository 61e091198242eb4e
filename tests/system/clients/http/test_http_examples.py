# SPDX-License-Identifier: Apache-2.0
"""The examples of doc/examples/http.  It installs the packages of the one for Node.js with npm.

--rounds says how many orders the client books that loses answers (default: 500).
"""
import concurrent.futures
import itertools
import os
import shutil
import subprocess
import sys

import pytest

import examples
from cluster import balances, poll
from shop import EXAMPLES, Shop, example

pytestmark = pytest.mark.slow

order = example("order")


def moves(shop, amount, *command, **variables):
    """Runs an example that must move so much; its exit status and what it printed."""
    before = balances(shop)
    done = shop.run(*command, **variables)
    poll(lambda: shop.prepared() == 0, 30, "nothing is in doubt")
    assert balances(shop) == (before[0] - amount, before[1] + amount) and (done[0] == 0) == (amount > 0), \
        f"{amount} moved: {done}"
    return done[1]


@pytest.fixture(scope="module")
def shop():
    with Shop() as shop:
        shop.start(proxy=False)
        yield shop


def test_the_shell_script_transfers(shop):
    script = os.path.join(EXAMPLES, "transfer.sh")
    assert '"state":"committed"' in moves(shop, 5, "sh", script), "committed"
    assert "no client or operator with this key" in moves(shop, 0, "sh", script, TXGATE_KEY="0" * 40), \
        "it says what is wrong"
    transfer = examples.runner(shop, "sh", script, **shop.gate.environment())
    examples.check_refusals(shop, transfer)
    examples.check_unknown_outcome(shop, transfer, gate=shop.gate)


def test_the_python_program_books_an_order_once(shop):
    for arguments, said in ((("A", "1", "1", "5.10"), "order A is booked"),
                            (("A", "1", "1", "5.10"), "order A was booked before"),
                            (("B", "2", "1", "5.10"), "CONSTRAINT"), (("C", "1", "2", "5.10"), "the card is declined"),
                            (("D", "99", "1", "5.10"), "no such row")):
        printed = shop.run(sys.executable, "-B", "-I", "-S", os.path.join(EXAMPLES, "order.py"), *arguments)[1]
        assert said in printed, f"{said}: {printed}"
    poll(lambda: shop.payment.card(1) == ("994.90", "0.00") and shop.prepared() == 0, 30, "one is paid")
    assert shop.postgres.rows("SELECT * FROM orders") == [["A", "1", "5.10"]], "one is booked"
    assert shop.mariadb.sql("SELECT sum(n) FROM stock") == "99", "one is taken"


def test_the_node_program_transfers_on_its_own_connections(shop):
    folder = shutil.copytree(EXAMPLES, shop.path("node"), copy_function=shutil.copyfile,
                             ignore=shutil.ignore_patterns("node_modules"))
    done = subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=folder, text=True,
                          capture_output=True, timeout=300, check=False)
    assert done.returncode == 0, f"npm install: {done.stderr}"
    command = ("node", os.path.join(folder, "transfer.mjs"))
    variables = {"PGHOST": shop.postgres.folder, "PGUSER": "app", "PGDATABASE": "bank",
                 "MYSQL_URL": f"mysql://app@localhost/bank?socketPath={shop.mariadb.socket}"}
    assert moves(shop, 7, *command, "7", **variables) == "moved 7", "committed"
    assert "constraint" in moves(shop, 0, *command, "9000000", **variables), "PostgreSQL refuses"
    assert "may not enlist" in moves(shop, 0, *command, "7", **variables | {"PGUSER": "stranger"}), \
        "a role that the agent lacks"
    transfer = examples.runner(shop, *command, **variables, **shop.gate.environment())
    examples.check_refusals(shop, transfer)
    examples.check_unknown_outcome(shop, transfer, gate=shop.gate)


class Lossy(order.Gateway):
    requests = itertools.count(1)
    lost = itertools.count()

    def send(self, method, url, body):
        if next(self.requests) % 10:
            return super().send(method, url, body)
        try:
            super().send(method, url, body)
        except order.Problem:
            pass
        next(self.lost)
        raise ConnectionResetError


def test_a_client_that_loses_every_tenth_answer_books_each_order_once(shop, rounds):
    """No key is unique here, and all orders are alike: only the protocol prevents a second booking."""
    def book(n):
        gate.run([{"rm": "bank_pg", "sql": "INSERT INTO booked VALUES ($1)", "params": [n]},
                  {"rm": "bank_my", "sql": "INSERT INTO booked VALUES (?)", "params": [n]},
                  {"rm": "payment", "call": "charge", "body": {"card": 100 + n % 100, "amount": "0.01"}}])

    gate, orders = Lossy(shop.gate.url, shop.gate.key), rounds or 500
    shop.postgres.psql("-c", "CREATE TABLE booked (n int); GRANT ALL ON booked TO txagent")
    shop.mariadb.sql("CREATE TABLE booked (n int)")
    shop.payment.sql("INSERT INTO card SELECT seq, 1000, 0 FROM seq_100_to_199")
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(book, range(orders)))
    cents = "SELECT round(sum(1000 - available) * 100), sum(held) FROM card WHERE id >= 100"
    poll(lambda: shop.payment.sql(cents) == [[f"{orders}", "0.00"]] and shop.prepared() == 0, 30, "each is paid once")
    for database in (shop.postgres, shop.mariadb):
        found = database.rows("SELECT count(*), count(DISTINCT n) FROM booked")
        assert found == [[f"{orders}"] * 2], "each is booked once"
    print(f"    {orders} orders, {next(Lossy.lost)} answers lost")
