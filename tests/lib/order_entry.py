# SPDX-License-Identifier: Apache-2.0
"""The tables of the order-entry load (tests/bench/orders.c), and the conditions that they must meet.

The columns w, d, c, o and i are the numbers of a warehouse, a district, a customer, an order and an item.
"""
import collections

from enlisted import accounts
from processes import Process, poll

DISTRICTS, CUSTOMERS, NAMES, ITEMS = 10, 300, 100, 10000
FIRST_ORDERS, DELIVERED = 100, 70  # in each district

BINARY_LOG = ("--log-bin=binlog", "--binlog-format=ROW", "--sync-binlog=1", "--server-id=1")

TABLES = """
CREATE TABLE warehouse (w int PRIMARY KEY, tax int, ytd bigint, info varchar(80));
CREATE TABLE district (w int, d int, tax int, ytd bigint, next_o int, info varchar(80), PRIMARY KEY (w, d));
CREATE TABLE customer (w int, d int, c int, name int, discount int, balance bigint, ytd bigint, info varchar(300),
                       PRIMARY KEY (w, d, c));
CREATE INDEX by_name ON customer (w, d, name, c);
CREATE TABLE history (id serial PRIMARY KEY, w int, d int, c_w int, c int, amount int);
CREATE TABLE orders (w int, d int, o int, c int, n_lines int, carrier int, PRIMARY KEY (w, d, o));
CREATE INDEX by_customer ON orders (w, d, c, o);
CREATE TABLE new_order (w int, d int, o int, PRIMARY KEY (w, d, o));
CREATE TABLE order_line (w int, d int, o int, line int, i int, supplier int, quantity int, amount int, delivered int,
                         PRIMARY KEY (w, d, o, line));
CREATE TABLE item (i int PRIMARY KEY, price int, info varchar(80));
CREATE TABLE stock (w int, i int, quantity int, ytd int, info varchar(80), PRIMARY KEY (w, i));
"""

# The table item also serves as a list of numbers.  The first orders are free, and take nothing from the stock.
ROWS = f"""
INSERT INTO district SELECT w, i, 10, 0, {FIRST_ORDERS + 1}, item.info FROM warehouse, item WHERE i <= {DISTRICTS};
INSERT INTO customer SELECT w, d, i, i % {NAMES} + 1, i % 50, 0, 0, repeat('c', 300)
    FROM district, item WHERE i <= {CUSTOMERS};
INSERT INTO stock SELECT w, i, 10 + i % 91, 0, item.info FROM warehouse, item;
INSERT INTO orders SELECT w, d, c, c, 5 + c % 11, CASE WHEN c <= {DELIVERED} THEN 1 END
    FROM customer WHERE c <= {FIRST_ORDERS};
INSERT INTO new_order SELECT w, d, o FROM orders WHERE carrier IS NULL;
INSERT INTO order_line SELECT w, d, o, i, (o * 97 + i * 631) % {ITEMS} + 1, w, 0, 0, coalesce(carrier, 0)
    FROM orders, item WHERE i <= 15 AND i <= n_lines;
"""

# The queries of a condition return keys and an amount.  Summed over both databases, they must agree for each key.
# The numbers are those of clause 3.3.2 of TPC-C.  Its condition 11 holds only until the first delivery.
CONDITIONS = {
    "1, 8: a warehouse has the payments of its districts and of its history": [
        "SELECT w, ytd FROM warehouse", "SELECT w, ytd FROM district", "SELECT w, sum(amount) FROM history GROUP BY w"],
    "2: a district knows its last order": ["SELECT w, d, next_o - 1 FROM district",
                                           "SELECT w, d, max(o) FROM orders GROUP BY w, d"],
    "2, 3: the new orders are the last ones, without a gap": [
        "SELECT w, d, max(next_o) - min(o) FROM new_order JOIN district USING (w, d) GROUP BY w, d",
        "SELECT w, d, count(*) FROM new_order GROUP BY w, d"],
    "4, 6: an order has all its lines": [
        "SELECT w, d, o, n_lines FROM orders", "SELECT w, d, o, count(*) FROM order_line GROUP BY w, d, o"],
    "5: an order is new until it has a carrier": [
        "SELECT w, d, o, 1 FROM orders WHERE carrier IS NULL", "SELECT w, d, o, 1 FROM new_order"],
    "7: the lines are delivered with their order": [
        "SELECT w, d, o, n_lines FROM orders WHERE carrier IS NULL",
        "SELECT w, d, o, count(*) FROM order_line WHERE delivered = 0 GROUP BY w, d, o"],
    "9: a district has the payments of its history": [
        "SELECT w, d, ytd FROM district", "SELECT w, d, sum(amount) FROM history GROUP BY w, d"],
    "10, across databases: a customer has the payments of the history": [
        "SELECT w, d, c, ytd FROM customer WHERE ytd > 0",
        "SELECT c_w, d, c, sum(amount) FROM history GROUP BY c_w, d, c"],
    "12: a customer owes what was delivered": [
        "SELECT w, d, c, balance + ytd FROM customer WHERE balance + ytd <> 0",
        "SELECT w, d, c, sum(amount) FROM order_line JOIN orders USING (w, d, o) WHERE delivered = 1 GROUP BY w, d, c"],
    "each order has lowered the stock, which is refilled in steps of 91": [
        "SELECT w, i, (quantity + ytd) % 91 FROM stock WHERE ytd > 0",
        "SELECT w, i, (10 + i) % 91 FROM stock WHERE ytd > 0"],
    "across databases: the stock has given what was ordered": [
        "SELECT w, i, ytd FROM stock WHERE ytd > 0",
        "SELECT supplier, i, sum(quantity) FROM order_line WHERE quantity > 0 GROUP BY supplier, i"],
}


def create(cluster, clients):
    """Gives each client a warehouse in each database.  The databases run, and the daemons do not yet."""
    accounts(cluster)
    items = ", ".join(f"({i}, {100 + i * 37 % 9900}, repeat('i', 60))" for i in range(1, ITEMS + 1))
    postgres, mariadb = (f"{TABLES} INSERT INTO item VALUES {items}; INSERT INTO warehouse "
                         f"SELECT 2 * (i - 1) + {side}, 10, 0, info FROM item WHERE i <= {clients}; {ROWS}"
                         for side in (0, 1))
    cluster.postgres.psql("-f", cluster.write("orders.sql", postgres), "-c", "VACUUM ANALYZE", "-c",
                          "GRANT ALL ON ALL TABLES IN SCHEMA public TO app, txagent; GRANT ALL ON history_id_seq TO "
                          "app, txagent")
    cluster.mariadb.sql(f"{mariadb} ANALYZE TABLE customer, orders, new_order, order_line, stock")
    cluster.variables |= {"BENCH_PG": cluster.postgres.conninfo("app"), "BENCH_MY": cluster.mariadb.socket}


def command(cluster, way, clients, seconds, percent):
    return [cluster.program("tests/bench/orders"), way, str(clients), str(seconds), str(percent), cluster.endpoint]


def violations(cluster):
    """Returns the number of wrong keys of each condition that does not hold.  No transaction may be under way."""
    def sums(sql):
        found = collections.Counter()
        for *key, amount in cluster.postgres.rows(sql) + cluster.mariadb.rows(sql):
            found[tuple(key)] += int(amount)
        return {(key, amount) for key, amount in found.items() if amount}

    def wrong_keys(queries):
        results = list(map(sums, queries))
        return {key for key, _ in set.union(*results) - set.intersection(*results)}

    return {name: len(keys) for name, queries in CONDITIONS.items() if (keys := wrong_keys(queries))}


def payments(cluster):
    return sum(int(server.rows("SELECT count(*) FROM history")[0][0]) for server in (cluster.postgres, cluster.mariadb))


def start(cluster, way, clients):
    """Starts a load in which all new orders and payments cross databases.  It runs until it is killed."""
    process = Process(command(cluster, way, clients, 3600, 100), cluster.path("orders.log"), env=cluster.environment())
    cluster.others.append(process)
    return process


def await_payments(cluster, count):
    goal = payments(cluster) + count
    poll(lambda: payments(cluster) >= goal, 120, "the load commits")


def await_rest(cluster):
    """Waits until nothing is left of a load that was killed."""
    def has_sessions():
        return (cluster.postgres.rows("SELECT 1 FROM pg_stat_activity WHERE usename = 'app'") or
                cluster.mariadb.rows("SELECT 1 FROM information_schema.processlist WHERE user = 'app'"))

    def has_branches():
        return (any(cluster.ask_agent(kind, "branches").get("branches", True) for kind in cluster.agents) or
                cluster.postgres.prepared() or cluster.mariadb.prepared())

    poll(lambda: not has_sessions(), 120, "the load's sessions end")
    poll(lambda: not has_branches(), 120, "the load's branches end")
