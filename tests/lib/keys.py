# SPDX-License-Identifier: Apache-2.0
"""Replicas and agents on loopback addresses of their own, 127.0.0.2 and up, with keys."""
import contextlib
import os
import shutil
import subprocess
import tempfile

import zmq
from network import Loopback
from wire import Peer


class Keyed:
    """The keyring, and the secret keys of everybody in it."""

    def __init__(self, replicas, agents, build="."):
        """agents: kind -> its resource managers, separated by commas."""
        self.folder = tempfile.mkdtemp(prefix="txc-keys.")
        self.keyring = os.path.join(self.folder, "keyring")
        self.txctl = os.path.join(os.path.abspath(build), "src/txctl/txctl")
        self.addresses = {}
        self.lines = {}  # of the keyring, by name
        self.public = {}  # keys, by name; also of those that are in no keyring
        port = Loopback(1).ports[1]
        for number, one in enumerate([*range(1, replicas + 1), *agents], 2):
            self.addresses[one] = f"tcp://127.0.0.{number}:{port}"
        for number in range(1, replicas + 1):
            self.new("replica", str(number), "--at", self.endpoint(number))
        for kind, rms in agents.items():
            self.new("agent", f"agent_{kind}", "--rm", rms, "--at", self.endpoint(kind))
        self.write()

    def key(self, name):
        """The file of somebody's secret key."""
        return os.path.join(self.folder, f"{name}.key")

    def secret(self, name):
        with open(self.key(name), encoding="ascii") as file:
            return file.read().splitlines()[-1]

    def new(self, role, name, *options, file=None):
        """Makes a key; its line, which is in the keyring from the next write on."""
        done = subprocess.run([self.txctl, "key", "new", role, name, self.key(file or name), *options], text=True,
                              capture_output=True, check=True)
        self.lines[file or name] = done.stdout
        self.public[file or name] = done.stdout.split()[0]
        return done.stdout

    def write(self):
        with open(f"{self.keyring}.new", "w", encoding="ascii") as file:
            file.writelines(self.lines.values())
        os.rename(f"{self.keyring}.new", self.keyring)

    def endpoint(self, one):
        """Where everybody reaches a replica (a number) or an agent (its kind), and where it listens."""
        return self.addresses[one]

    listens = agent_endpoint = endpoint

    @staticmethod
    def inside(_):
        return []

    def remove(self):
        shutil.rmtree(self.folder, ignore_errors=True)


class KeyedPeer(Peer):
    """A peer that has a key, or only pretends to."""

    def __init__(self, proto, endpoint, secret=None, server=None):
        """secret: the file of its secret key, None: it has none; server: the public key that it expects there."""
        self.proto = proto
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger = self.socket.sndtimeo = 0
        if secret:
            with open(secret, encoding="ascii") as file:
                own = file.read().splitlines()[-1].encode()
            self.socket.curve_secretkey, self.socket.curve_publickey = own, zmq.curve_public(own)
            self.socket.curve_serverkey = server.encode()
        self.socket.connect(endpoint)

    def say(self, kind, **fields):
        """Sends a message, unless the connection was refused already: then nobody would take it."""
        with contextlib.suppress(zmq.Again):
            super().say(kind, **fields)

    def hears(self, milliseconds):
        """Whether anything comes."""
        return bool(self.socket.poll(milliseconds))
