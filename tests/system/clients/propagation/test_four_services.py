# SPDX-License-Identifier: Apache-2.0
"""The example of four services takes orders while processes are killed, and responses are lost, doubled and late."""
import collections
import concurrent.futures
import contextlib
import http.client
import http.server
import itertools
import math
import random
import re
import threading
import time

import pytest

from cluster import poll
from customers import BALANCE, check_answers, place
from services import PROGRAMS, installation
from shop import send

pytestmark = [pytest.mark.environment("calls"), pytest.mark.hunt(minutes=10, rounds=2500), pytest.mark.timing,
              pytest.mark.timeout(3600)]

VICTIMS = ["stock1", "leader", "billing", "agent_stock", "orders", "shipping", "agent_billing", "txgate", "stock2",
           "agent_shipping", "agent_orders", "leader"]
FAULTS = {None: 985, "lost": 3, "doubled request": 3, "doubled response": 3, "late request": 3, "late response": 3}
LATE = 2.5  # seconds; the caller gives up after 2

# These patterns and their replacements take txcoord out of the services.
WITHOUT_TXCOORD = {
    "stock.py": {r"app.add_middleware.*|, class_=.*}": ""},
    "shipping.go": {r"client.Join\((.*)\)\)": r"\1); _ = client", r"txcoord.Joining\(.*?, (\w+)\)": r"\1"},
    "billing.c": {r"txc_tx_join \(.*\)": "(txc_tx_t *) request", r"txc_tx_\w+ \(&?tx[^)]*\)": "TXC_OK"},
    "orders/src/main/resources/application.properties": {r"txcoord.endpoint.*": "txcoord.enabled=false"},
}


class Network(http.server.ThreadingHTTPServer):
    """Stands in front of a service."""

    request_queue_size = 128

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            with contextlib.suppress(OSError, http.client.HTTPException):
                if answer := self.server.deliver(self.path, {"Txcoord-Ticket": self.headers["Txcoord-Ticket"]}):
                    self.send_response_only(answer.status)
                    self.send_header("Txcoord-Receipt", answer.headers.get("Txcoord-Receipt", ""))
                    self.end_headers()

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.port, self.previous, self.counts = port, None, collections.Counter()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def deliver(self, path, headers):
        fault, = random.choices(list(FAULTS), FAULTS.values())
        self.counts[fault] += 1
        time.sleep(LATE * (fault == "late request"))
        for _ in range(2 if fault == "doubled request" else 1):
            answer = send(self.port, "POST", path, headers=headers)
        time.sleep(LATE * (fault == "late response"))
        previous, self.previous = self.previous, answer if answer.status < 400 else self.previous
        return {"lost": None, "doubled response": previous}.get(fault, answer)


def take_orders(services, count):
    """Returns all answers for each order."""
    futures, step = {}, math.ceil(count / (len(VICTIMS) + 1))
    with concurrent.futures.ThreadPoolExecutor(8) as customers, contextlib.ExitStack() as stack:
        stack.callback(customers.shutdown, cancel_futures=True)
        networks = {name: stack.enter_context(Network(port)) for name, port in services.called.items()}
        for name, network in networks.items():
            stack.callback(network.shutdown)
            services.called[name] = network.server_port
        services.compile()
        services.start_programs(*PROGRAMS)
        for victim in [*VICTIMS, None]:
            first = len(futures)
            futures |= {number: customers.submit(place, services.ports["orders"], number)
                        for number in range(first, first + step)}
            futures[first + step // 2].result()  # The other half of these orders is under way during the kill.
            if victim in PROGRAMS:
                services.start_programs(victim)
            elif victim == "txgate":
                services.gate.kill()
                services.gate.start()
            elif victim:
                services.restart(services.group.name(services.group.leader()) if victim == "leader" else victim)
        answers = {number: future.result() for number, future in futures.items()}
    print("\n    faults:", dict(sum((network.counts for network in networks.values()), collections.Counter())),
          "\n    answers:", dict(collections.Counter(itertools.chain(*answers.values()))))
    return answers


def differences(services):
    """Returns for how many orders the reservations, the wallets and the labels are wrong."""
    def disagree(one, other):
        one, other = (collections.Counter(map(tuple, rows)) for rows in (one, other))
        return len({row[0] for row in (one - other) + (other - one)})

    pg, my = services.postgres.rows, services.mariadb.rows
    poll(lambda: not pg("TABLE pg_prepared_xacts", database="orders") + my("XA RECOVER", database="billing"), 120,
         "nothing is prepared")
    return (disagree(pg("SELECT id, item FROM orders", database="orders"),
                     pg("SELECT order_id, item FROM reservations", database="stock")),
            disagree(pg("SELECT customer, sum(price) FROM orders GROUP BY 1", database="orders"),
                     my(f"SELECT id, {BALANCE} - balance FROM wallets WHERE balance <> {BALANCE}", database="billing")),
            disagree(pg("SELECT id, unnest(ARRAY['parcel', 'return']) FROM orders", database="orders"),
                     my("SELECT order_id, kind FROM labels", database="shipping")))


def test_no_order_is_torn_or_doubled(rounds):
    with installation() as services:
        answers = take_orders(services, rounds or 500)
        assert differences(services) == (0, 0, 0)
        check_answers(services, answers, "orders")
        poll(lambda: services.txctl("status")[0] == 0, 60, "the cluster is healthy")


def test_without_txcoord_the_same_run_tears(rounds):
    with installation() as services:
        for name, edits in WITHOUT_TXCOORD.items():
            for pattern, replacement in edits.items():
                file = services.sources / name
                file.write_text(re.sub(pattern, replacement, file.read_text()))
        take_orders(services, rounds or 500)
        reservations, wallets, labels = differences(services)
        print(f"    {reservations} reservations, {wallets} wallets and {labels} labels are wrong")
        assert reservations and wallets and labels
