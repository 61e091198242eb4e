# SPDX-License-Identifier: Apache-2.0
"""One coordinator process of a Cluster, for tests that write its configuration and speak its protocol themselves."""
import contextlib
import json
import os
import signal
import socket
from pathlib import Path

from processes import Failure, poll
from wire import Peer

EXIT_IO, EXIT_CONFIG = 74, 78
PATIENCE = 30  # seconds

# The codes of txc_codes.h.  The Python package has them too, but cannot load a library that has a sanitizer.
OK, ROLLED_BACK, EINVAL, ENOTA, EPROTO, ENOTREADY = 0, 1, -1, -5, -6, -27
ESESSION, ENOSPACE, ENOTLEADER, ENOTREADY = -13, -16, -18, -27


class Replica:
    """Each start writes the configuration from the attributes.  The test plays the service manager."""

    def __init__(self, cluster, proto, number=1):
        self.cluster, self.proto, self.number, self.name = cluster, proto, number, f"txcoord_{number}"
        self.endpoint = f"ipc://{cluster.path(self.name)}.sock"
        self.log = cluster.path(f"log_{number}")
        self.drain = "500ms"
        self.checkpoint_size = "1M"
        self.coordinator = ""  # more lines for the section coordinator
        self.sections = ""  # more sections
        self.prefix = []  # a command that runs the daemon
        self.manager = None

    @property
    def process(self):
        return self.cluster.processes.get(self.name)

    def runs(self):
        return bool(self.process and self.process.running())

    def configure(self):
        return self.cluster.write(f"{self.name}.cfg", f"""coordinator
    listen = {self.endpoint}
    drain_timeout = {self.drain}
{self.coordinator}log
    directory = {self.log}
    segment_size = 1M
    checkpoint_size = {self.checkpoint_size}
{self.sections}""")

    def launch(self, *options):
        """Starts the daemon with new output and a new manager's socket, and does not wait."""
        path = self.cluster.path(f"{self.name}.notify")
        for file in path, self.cluster.path(f"{self.name}.log"):
            Path(file).unlink(missing_ok=True)
        self.manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self.manager.bind(path)
        os.chmod(path, 0o777)
        self.cluster.start_daemon(self.name, ["--config", self.configure(), *options], "txcoord",
                                  ["env", "--unset=JOURNAL_STREAM", f"NOTIFY_SOCKET={path}", *self.prefix])

    def start(self, *options):
        self.launch(*options)
        self.await_notice("READY=1")

    def format_and_start(self):
        self.expect_exit(0, "", "--init")
        self.start()

    def expect_exit(self, status, text, *options):
        self.launch(*options)
        if self.await_exit() != status or text not in self.output():
            raise Failure(f"expected status {status} and {text!r}, not {self.await_exit()} and: {self.output()}")

    def kill(self):
        self.process.kill()
        if self.await_exit() != -signal.SIGKILL:
            raise Failure(f"{self.name} had ended by itself")

    def await_exit(self):
        return self.process.child.wait(PATIENCE)

    def output(self):
        return Path(self.process.log).read_text(encoding="utf-8", errors="replace")

    def await_output(self, text):
        poll(lambda: text in self.output(), PATIENCE, f"{self.name} prints {text!r}")

    def await_notice(self, text):
        def has_come():
            with contextlib.suppress(BlockingIOError):
                return text in self.manager.recv(4096).decode()
            return False

        poll(has_come, PATIENCE, f"{self.name} notifies {text!r}")

    # --- requests.  Each has a new connection, so that no late answer to an earlier one is taken for its own.

    def connect(self):
        return Peer(self.proto, self.endpoint)

    def ask(self, question, answer, **fields):
        peer = self.connect()
        with peer.socket:
            return peer.ask(question, answer, **fields)

    def admin_text(self, text):
        peer = self.connect()
        with peer.socket:
            peer.say("admin", body=text.encode())
            return json.loads(peer.receive("admin_reply").body)

    def admin(self, command, **arguments):
        """Sends a request once, as txctl does, and returns the answer."""
        return self.admin_text(json.dumps({"command": command, **arguments}))

    def open_session(self, nonce):
        opened = self.ask("session_open", "session_opened", nonce=nonce)
        if opened.code != OK:
            raise Failure(f"no session: {opened}")
        return opened
