# SPDX-License-Identifier: Apache-2.0
"""Records all packets that pass the hub of a test's network (network.py)."""
import select
import socket
import threading
from typing import Self

from network import HUB, Network

ALL_PROTOCOLS = 3  # ETH_P_ALL
SO_RCVBUFFORCE, SOL_PACKET, PACKET_STATISTICS = 33, 263, 6


class Capture:
    """After the block, `packets` has the bytes of all packets.  The block fails if the kernel has dropped one."""

    def __init__(self, network: Network) -> None:
        with network.entered(HUB):
            self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
        self.socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 128 << 20)
        self.packets = bytearray()
        self.ends = threading.Event()
        self.reader = threading.Thread(target=self._read)

    def _read(self) -> None:
        while (is_ready := select.select([self.socket], [], [], 0.05)[0]) or not self.ends.is_set():
            if is_ready:
                self.packets += self.socket.recv(1 << 17)

    def __enter__(self) -> Self:
        self.reader.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ends.set()
        self.reader.join()
        with self.socket:
            assert self.socket.getsockopt(SOL_PACKET, PACKET_STATISTICS, 8)[4:] == bytes(4), "no packet is dropped"

    def found(self, **secrets: str) -> set[str]:
        """Returns the names of the secrets that some packet has."""
        return {name for name, secret in secrets.items() if secret.encode() in self.packets}
