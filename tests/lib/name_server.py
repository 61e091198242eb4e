# SPDX-License-Identifier: Apache-2.0
"""A DNS server that can fall silent, for a test that runs in namespaces of its own.  Needs root, unshare and ip."""
import contextlib
import ctypes
import os
import shutil
import socket
import struct
import subprocess
import tempfile
import threading
import unittest.mock

FAMILIES = {1: socket.AF_INET, 28: socket.AF_INET6}  # by the type of a query: A and AAAA
UNSHARE = ["unshare", "--mount", "--net"]
NO_SUCH_NAME = 3
CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x20000, 0x40000000  # of <sched.h>


def missing():
    """What keeps this machine from giving a test its own DNS; None: nothing does."""
    if os.geteuid() != 0:
        return "root"
    for program in ("unshare", "mount", "ip"):
        if not shutil.which(program):
            return program
    probe = subprocess.run([*UNSHARE, "mount", "--bind", "/dev/null", "/dev/null"], capture_output=True, check=False)
    return "mount and network namespaces" if probe.returncode else None


def _call(function, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), function)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{function}: {os.strerror(ctypes.get_errno())}")


@contextlib.contextmanager
def isolated():
    """Puts this thread, and what it starts, into new namespaces, where all names are looked up at 127.0.0.1."""
    directory = os.getcwd()
    root = os.open("/", os.O_RDONLY | os.O_CLOEXEC)
    with open("/proc/thread-self/ns/mnt", "rb") as mounts, open("/proc/thread-self/ns/net", "rb") as network:
        _call("unshare", CLONE_NEWNS | CLONE_NEWNET)
        try:
            # A lookup that gets no answer takes 150 s, which is longer than a test waits for anything.
            with unittest.mock.patch.dict(os.environ, RES_OPTIONS="timeout:30 attempts:5"):
                _set_up()
                yield
        finally:
            _call("unshare", CLONE_FS)  # setns refuses a thread that shares its directories with another one.
            _call("setns", mounts.fileno(), CLONE_NEWNS)
            _call("setns", network.fileno(), CLONE_NEWNET)
            os.fchdir(root)  # setns has left the chroot, if the tests run in one.
            os.close(root)
            os.chroot(".")
            os.chdir(directory)


def _set_up():
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)  # The mounts below must not reach the machine.
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for path, text in (("/etc/resolv.conf", "nameserver 127.0.0.1\n"), ("/etc/nsswitch.conf", "hosts: dns\n")):
        if os.path.exists(path):  # the defaults are the same
            with tempfile.NamedTemporaryFile("w") as file:
                file.write(text)
                file.flush()
                subprocess.run(["mount", "--bind", file.name, path], check=True)
    if os.path.isdir("/var/run/nscd"):  # the machine's cache of names
        subprocess.run(["mount", "-t", "tmpfs", "none", "/var/run/nscd"], check=True)


class Dns:
    """Answers from `addresses`, except for the names that are silent."""

    def __init__(self, address="127.0.0.1"):
        self.addresses = {}  # name -> a list of IPv4 and IPv6 addresses
        self._silent = set()
        self._held = []  # queries that have no answer yet
        self._lock = threading.Lock()
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((address, 53))
        threading.Thread(target=self._serve, daemon=True).start()

    def silence(self, names):
        """From now on, exactly these names get no answer.  Waiting queries for other names get theirs."""
        with self._lock:
            self._silent = set(names)
            held, self._held = self._held, []
            for query in held:
                self._take(*query)

    def waiting(self, name):
        """How many sockets have asked for this name without an answer."""
        with self._lock:
            return len({peer for query, peer in self._held if self._question(query)[0] == name})

    def _serve(self):
        while True:
            query, peer = self._socket.recvfrom(512)
            with self._lock:
                self._take(query, peer)

    @staticmethod
    def _question(query):
        """The name, the type, and where the question ends."""
        labels, at = [], 12
        while query[at]:
            labels.append(query[at + 1:at + 1 + query[at]].decode())
            at += 1 + query[at]
        return ".".join(labels), int.from_bytes(query[at + 1:at + 3], "big"), at + 5

    def _take(self, query, peer):
        name, kind, end = self._question(query)
        if name in self._silent:
            self._held.append((query, peer))
            return
        family = FAMILIES.get(kind)
        found = [socket.inet_pton(family, address) for address in self.addresses.get(name, ())
                 if family == (socket.AF_INET6 if ":" in address else socket.AF_INET)]
        flags = 0x8580 | (0 if name in self.addresses else NO_SUCH_NAME)
        records = b"".join(struct.pack("!HHHIH", 0xc00c, kind, 1, 0, len(data)) + data for data in found)
        self._socket.sendto(query[:2] + struct.pack("!5H", flags, 1, len(found), 0, 0) + query[12:end] + records, peer)
