# SPDX-License-Identifier: Apache-2.0
"""A cluster with txgate, the payment service of the examples, and the examples' tables."""
import collections
import http.client
import http.server
import importlib.util
import json
import os
import socket
import subprocess
import sys
import threading

from cluster import Cluster, Process, poll
from databases import free_port
from enlisted import accounts

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
EXAMPLES = os.path.join(TOP, "doc", "examples", "http")
TOKEN = "token-of-the-tests"
# The timings are taken out of the body, because they differ from answer to answer.
Answer = collections.namedtuple("Answer", "status body headers timings", defaults=[None])


def example(name):
    """An example as a module."""
    spec = importlib.util.spec_from_file_location(name, os.path.join(EXAMPLES, f"{name}.py"))
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def send(port, method, path, body=None, headers=None, source="127.0.0.1"):
    """body: bytes, or what becomes JSON."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60, source_address=(source, 0))
    try:
        data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        connection.request(method, path, data,
                           {name: value for name, value in (headers or {}).items() if value is not None})
        answer = connection.getresponse()
        text = answer.read()
        got = json.loads(text) if "json" in answer.getheader("Content-Type", "") else text
        return Answer(answer.status, got, answer.headers, got.pop("timings", None) if isinstance(got, dict) else None)
    finally:
        connection.close()


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Gateway:
    """txgate, with a keyring of its own."""

    def __init__(self, cluster, *options, name="txgate", keys=None, token=False):
        """keys: another Gateway, whose keyring it uses.  token: its console also has a token."""
        self.cluster, self.options, self.name = cluster, options, name
        self.token_file = cluster.path(f"{name}.token")
        if token:
            self.options += ("--token-file", self.token_file)
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.keyring = keys.keyring if keys else cluster.path(f"{name}.keyring")
        self.key = keys.key if keys else self.new_key("client", "shop", "--rm", "bank_pg,bank_my,payment")

    def new_key(self, role, name, *options):
        """Adds a key to the keyring; its secret."""
        file = self.cluster.path(f"{name}.key")
        with open(self.keyring, "a", encoding="ascii") as keyring:
            keyring.write(self.cluster.tool("txctl", "key", "new", role, name, file, *options)[1])
        with open(file, encoding="ascii") as secret:
            return secret.read().splitlines()[-1]

    def start(self, prefix=()):
        self.cluster.start_daemon(self.name,
                                  ["--listen", f"127.0.0.1:{self.port}", "--coordinator", self.cluster.endpoint,
                                   "--keyring", self.keyring, *self.options], program="txgate", prefix=prefix)
        poll(lambda: listens(self.port), 30, "txgate listens")
        return self

    def kill(self):
        self.cluster.processes[self.name].kill()

    def token(self):
        return read(self.token_file).strip()

    def link(self):
        return f"{self.url}/#token={self.token()}"

    def console(self, path, secret=None):
        """The console's data at this path, for the holder of the secret or else of the token."""
        return send(self.port, "GET", path, headers={"Authorization": f"Bearer {secret or self.token()}"}).body

    def environment(self):
        return {"TXGATE": self.url, "TXGATE_KEY": self.key}


class Payment:
    """The example's service, with a database of its own."""

    def __init__(self, cluster, dialect):
        self.cluster, self.dialect, self.port, self.process = cluster, dialect, free_port(), None
        create = "CREATE DATABASE payments"
        if dialect == "postgresql":
            cluster.postgres.psql("-c", create)
            self.where = cluster.postgres.conninfo(database="payments")
        else:
            cluster.mariadb.sql(create)
            self.where = cluster.write("payment.cnf",
                                       f"[client]\nuser=root\nsocket={cluster.mariadb.socket}\ndatabase=payments\n")
        self.sql(read(TOP, "sql", dialect, "service.sql") + read(EXAMPLES, "shop.sql"))

    def sql(self, text):
        """The rows."""
        if self.dialect == "postgresql":
            return [line.split("|")
                    for line in self.cluster.postgres.psql("-c", text, database="payments").splitlines()]
        return [line.split("\t") for line in self.cluster.mariadb.sql(text, database="payments").splitlines()]

    def card(self, number):
        """What is available, and what is held."""
        return tuple(self.sql(f"SELECT available, held FROM card WHERE id = {number}")[0])

    def start(self):
        self.process = Process([sys.executable, "-B", os.path.join(EXAMPLES, "payment_service.py"), str(self.port),
                                self.dialect,
                                self.where], self.cluster.path("payment.log"),
                               env=os.environ | {"PAYMENT_TOKEN": TOKEN})
        self.cluster.others.append(self.process)
        poll(lambda: listens(self.port), 30, "the payment service listens")
        return self


class Proxy(http.server.ThreadingHTTPServer):
    """Stands between the agent and the service, and notes the calls of each branch and their traceparent headers.

    hook(verb, branch, answer) is called before a call is passed on, with None, and again with the service's answer.  If
    it returns an Answer, the agent gets that; if it returns LOST, nothing."""
    LOST = object()

    class Handler(http.server.BaseHTTPRequestHandler):
        def serve(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            _, _, branch, verb = (self.path.split("/") + [None] * 2)[:4]
            verb = verb or ("try" if self.command == "PUT" else "list")
            self.server.traces[branch].append(self.headers.get("traceparent"))
            answer = self.server.hook(verb, branch, None) or self.server.pass_on(self, verb, branch, body)
            if answer is Proxy.LOST:
                return
            text = answer.body if isinstance(answer.body, bytes) else json.dumps(answer.body).encode()
            self.send_response(answer.status)
            for name, value in (answer.headers or {}).items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(text)

        do_GET = do_PUT = do_POST = serve

        def log_message(self, *unused):
            pass

    def __init__(self, port):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.target, self.calls, self.traces = port, collections.defaultdict(list), collections.defaultdict(list)
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self):
        self.hook = lambda verb, branch, answer: None

    def pass_on(self, handler, verb, branch, body):
        try:
            answer = send(self.target, handler.command, handler.path, body or None,
                          dict(handler.headers))._replace(headers=None)
        except (OSError, http.client.HTTPException):
            return Proxy.LOST
        if branch:
            self.calls[branch].append(verb)
        return self.hook(verb, branch, answer) or answer

    def handle_error(self, request, client_address):
        if not isinstance(sys.exception(), OSError):  # an agent that was killed
            super().handle_error(request, client_address)


def read(*path):
    with open(os.path.join(*path), encoding="utf-8") as file:
        return file.read()


def add_shop(cluster, proxy=False):
    """Adds what the examples need to a cluster whose databases run; the agent "payment" can be started then.  Returns
    the service, and the proxy in front of it or None."""
    accounts(cluster)
    cluster.postgres.psql("-f", os.path.join(EXAMPLES, "shop.sql"), "-c", "GRANT ALL ON orders, shipment TO txagent",
                          "-v", "agent=txagent", "-f", os.path.join(TOP, "sql/postgresql/saga.sql"))
    cluster.mariadb.sql(read(EXAMPLES, "shop.sql"))
    payment = Payment(cluster, "mariadb").start()
    between = Proxy(payment.port) if proxy else None
    token = cluster.write("payment.token", TOKEN + "\n")
    os.chmod(token, 0o600)
    cluster.sections["payment"] = f"""    payment
        plugin = http
        url = "http://127.0.0.1:{between.server_port if proxy else payment.port}"
        token_file = "{token}"
        timeout = 5s
"""
    return payment, between


class Shop(Cluster):
    """agent_both serves the databases, and agent_payment the service."""

    def __init__(self, replicas=1, **settings):
        """Some cases wait for the end of a lease.  In all others, sessions must outlast a pause of a busy machine."""
        super().__init__(agents=("both", "payment"), replicas=replicas,
                         settings={"lease": "8s", "lock_timeout": "30s"} | settings)
        self.gate = self.payment = self.proxy = None

    def start(self, *options, proxy=True):
        """options: of txgate."""
        self.start_databases(rows=100)
        self.payment, self.proxy = add_shop(self, proxy)
        self.start_daemons()
        self.gate = Gateway(self, *options).start()

    def run(self, *command, **variables):
        """Runs an example; its exit status, and what it printed."""
        done = subprocess.run(command, env=self.environment() | self.gate.environment() | variables, text=True,
                              timeout=120, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout.strip()

    def prepared(self):
        return self.postgres.prepared() + self.mariadb.prepared()
