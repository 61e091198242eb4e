#!/usr/bin/python3
"""The examples of doc/examples/http.  It installs the packages of the one for Node.js with npm.

usage: tests/system/http/test_http_examples.py [PATTERN]   from the build folder
       TXC_ORDERS    how many orders a client books that loses answers [500]
"""
import concurrent.futures
import itertools
import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from cases import balances, check, run  # noqa: E402
from cluster import poll  # noqa: E402
from shop import EXAMPLES, Shop, example  # noqa: E402

order = example("order")


def moves(shop, amount, *command, **variables):
    """Runs an example that must move so much; its exit status and what it printed."""
    before = balances(shop)
    done = shop.run(*command, **variables)
    poll(lambda: shop.prepared() == 0, 30, "nothing is in doubt")
    check(f"{amount} moved", balances(shop) == (before[0] - amount, before[1] + amount) and (done[0] == 0) == (amount > 0), done)
    return done[1]


def the_shell_script_transfers(shop):
    script = os.path.join(EXAMPLES, "transfer.sh")
    check("committed", '"state":"committed"' in moves(shop, 5, "sh", script))
    check("it says what is wrong", "no client or operator with this key" in moves(shop, 0, "sh", script, TXGATE_KEY="0" * 40))


def the_python_program_books_an_order_once(shop):
    for arguments, said in ((("A", "1", "1", "5.10"), "order A is booked"), (("A", "1", "1", "5.10"), "order A was booked before"),
                            (("B", "2", "1", "5.10"), "CONSTRAINT"), (("C", "1", "2", "5.10"), "the card is declined")):
        printed = shop.run(sys.executable, "-B", "-I", "-S", os.path.join(EXAMPLES, "order.py"), *arguments)[1]
        check(said, said in printed, printed)
    poll(lambda: shop.payment.card(1) == ("994.90", "0.00") and shop.prepared() == 0, 30, "one is paid")
    check("one is booked", shop.postgres.rows("SELECT * FROM orders") == [["A", "1", "5.10"]])
    check("one is taken", shop.mariadb.sql("SELECT sum(n) FROM stock") == "99")


def the_node_program_transfers_on_its_own_connections(shop):
    folder = shutil.copytree(EXAMPLES, shop.path("node"), copy_function=shutil.copyfile,
                             ignore=shutil.ignore_patterns("node_modules"))
    done = subprocess.run(["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=folder, text=True,
                          capture_output=True, timeout=300, check=False)
    check("npm install", done.returncode == 0, done.stderr)
    command = ("node", os.path.join(folder, "transfer.mjs"))
    variables = {"PGHOST": shop.postgres.folder, "PGUSER": "app", "PGDATABASE": "bank",
                 "MYSQL_URL": f"mysql://app@localhost/bank?socketPath={shop.mariadb.socket}"}
    check("committed", moves(shop, 7, *command, "7", **variables) == "moved 7")
    check("PostgreSQL refuses", "constraint" in moves(shop, 0, *command, "9000000", **variables))
    check("a role that the agent lacks", "--app stranger" in moves(shop, 0, *command, "7", **variables | {"PGUSER": "stranger"}))


class Lossy(order.Gate):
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


def a_client_that_loses_every_tenth_answer_books_each_order_once(shop):
    """No key is unique here, and all orders are alike: only the protocol prevents a second booking."""
    def book(n):
        gate.run([{"rm": "bank_pg", "sql": "INSERT INTO booked VALUES ($1)", "params": [n]},
                  {"rm": "bank_my", "sql": "INSERT INTO booked VALUES (?)", "params": [n]},
                  {"rm": "payment", "call": "charge", "body": {"card": 100 + n % 100, "amount": "0.01"}}])

    gate, orders = Lossy(shop.gate.url, shop.gate.key), int(os.environ.get("TXC_ORDERS", 500))
    shop.postgres.psql("-c", "CREATE TABLE booked (n int); GRANT ALL ON booked TO txagent")
    shop.mariadb.sql("CREATE TABLE booked (n int)")
    shop.payment.sql("INSERT INTO card SELECT seq, 1000, 0 FROM seq_100_to_199")
    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(book, range(orders)))
    cents = "SELECT round(sum(1000 - available) * 100), sum(held) FROM card WHERE id >= 100"
    poll(lambda: shop.payment.sql(cents) == [[f"{orders}", "0.00"]] and shop.prepared() == 0, 30, "each is paid once")
    for database in (shop.postgres, shop.mariadb):
        found = database.rows("SELECT count(*), count(DISTINCT n) FROM booked")
        check("each is booked once", found == [[f"{orders}"] * 2], found)
    print(f"    {orders} orders, {next(Lossy.lost)} answers lost")


CASES = [the_shell_script_transfers, the_python_program_books_an_order_once, the_node_program_transfers_on_its_own_connections,
         a_client_that_loses_every_tenth_answer_books_each_order_once]


def main():
    with Shop() as shop:
        shop.start(proxy=False)
        return run(CASES, shop, pattern=sys.argv[1] if len(sys.argv) > 1 else None)


if __name__ == "__main__":
    sys.exit(main())
