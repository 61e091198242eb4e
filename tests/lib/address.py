# SPDX-License-Identifier: Apache-2.0
"""A unix socket whose server can be replaced, as an address that moves does it."""
import contextlib
import os
import socket
import threading


class Address:
    """What is sent to the old server from then on is lost."""

    def __init__(self, path, target):
        self.path = path
        self.target = target
        self.links = []
        self.trap = None  # (what a client says, who is there from then on)
        self.watch = None  # (what a client says, what is called before the server hears it)
        self.swallow = None  # what a client says that reaches the server, and is never answered
        self.swallowed = False
        self.mutex = threading.Lock()
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(path)
        os.chmod(path, 0o777)
        self.listener.listen(64)
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                server = socket.socket(socket.AF_UNIX)
                with self.mutex:
                    target = self.target
                    self.links.append((client, server))
                try:
                    server.connect(target)
                except OSError:
                    client.close()
                    continue
                threading.Thread(target=self.carry, args=(client, server, True), daemon=True).start()
                threading.Thread(target=self.carry, args=(server, client, False), daemon=True).start()

    def carry(self, source, sink, asks):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if asks and self.is_trapped(data):
                    break
                if asks and self.watch and self.watch[0] in data:
                    (_, call), self.watch = self.watch, None
                    call()
                self.swallowed = self.swallowed or bool(asks and self.swallow and self.swallow in data)
                if asks or not self.swallowed:
                    sink.sendall(data)
        for one in (source, sink):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)

    def is_trapped(self, data):
        with self.mutex:
            if not self.trap or self.trap[0] not in data:
                return False
            self.target, self.trap = self.trap[1], None
            links, self.links = self.links, []
        self.cut(links)
        return True

    def move(self, target):
        with self.mutex:
            self.target = target
            self.swallow, self.swallowed = None, False
            links, self.links = self.links, []
        self.cut(links)

    def close(self):
        """Nobody is there any more: whoever connects is refused."""
        os.remove(self.path)
        self.move(self.path)  # a client that has just been accepted is refused, too

    @staticmethod
    def cut(links):
        for link in links:
            for one in link:
                with contextlib.suppress(OSError):
                    one.shutdown(socket.SHUT_RDWR)
