# SPDX-License-Identifier: Apache-2.0
"""The wire protocol as src/wire/txcoord.proto has it, for tests that speak it themselves."""
import importlib
import os
import subprocess
import sys

import zmq

from processes import Failure

TOP = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
ASK_AGAIN_MS = 500
VERSION = 2                             # VERSION_WRITES of src/base/version.h


def messages_of(folder):
    """The module that protoc makes of txcoord.proto."""
    wire = os.path.join(TOP, "src", "wire")
    subprocess.run(["protoc", f"--python_out={folder}", f"-I{wire}", os.path.join(wire, "txcoord.proto")], check=True)
    sys.path.insert(0, folder)
    return importlib.import_module("txcoord_pb2")


class Peer:
    """A coordinator or an agent.  Every request may be lost, so it is repeated until it is answered."""

    def __init__(self, proto, endpoint):
        self.proto = proto
        self.socket = zmq.Context.instance().socket(zmq.DEALER)
        self.socket.linger = 0
        self.socket.connect(endpoint)

    def say(self, kind, **fields):
        """Sends a message of that kind."""
        self.socket.send(self.proto.Frame(version=VERSION, messages=[{kind: fields}]).SerializeToString())

    def receive(self, kind, wait_ms=30000):
        """Returns the next message of this kind, and drops others.  None: nothing has come for so long."""
        while self.socket.poll(wait_ms):
            for message in self.proto.Frame.FromString(self.socket.recv()).messages:
                if message.WhichOneof("kind") == kind:
                    return getattr(message, kind)
        return None

    def say_and_hear(self, question, answer, **fields):
        """Like ask, but sends the message only once, so that no copy arrives later."""
        self.say(question, **fields)
        if self.receive(answer) is None:
            raise Failure(f"no {answer} came for {question}")

    def ask(self, question, answer, **fields):
        """Sends a message of the kind `question`, and returns the next one of the kind `answer`."""
        for _ in range(60):
            self.say(question, **fields)
            if (reply := self.receive(answer, ASK_AGAIN_MS)) is not None:
                return reply
        raise Failure(f"no {answer} came for {question}")
