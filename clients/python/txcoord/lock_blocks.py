# SPDX-License-Identifier: Apache-2.0
"""The locks in whose blocks the program is.  They guard each transaction that begins there (doc/guide/locks.md)."""
import enum
import os
import weakref
from contextvars import ContextVar

from .shared_handle import SharedHandle


class State(enum.Enum):
    """A task inherits the blocks in which it was made, and can outlive them."""

    OPEN = enum.auto()
    ENDED = enum.auto()  # A task that is left was meant to go on without the lock.
    # By an exception, or without the lock.  A task that is left, as by asyncio.gather, still relies on the lock.
    BROKEN_OFF = enum.auto()


class LockBlock:
    """The block of one `with` statement of a lock.  A forked child is outside of it."""

    def __init__(self, shared: SharedHandle, name: str, sequencer: int) -> None:
        self.shared, self.name, self.sequencer = weakref.ref(shared), name, sequencer
        self.state = State.OPEN
        self.pid = os.getpid()
        self._token = _entered.set((*lock_blocks(), self))

    def leave(self) -> None:
        """Takes the caller out of the block.  It must run in the caller's own context, and may be called again."""
        if self.state is not State.OPEN:
            return
        self.state = State.ENDED
        others = tuple(lock_blocks())
        try:
            _entered.reset(self._token)
        except ValueError:  # The block began in another context, which cannot be told from those of its tasks.
            return
        _entered.set(others)
        self.state = State.BROKEN_OFF  # until the release has succeeded


_entered: ContextVar[tuple[LockBlock, ...]] = ContextVar("txcoord.lock_blocks", default=())


def lock_blocks() -> list[LockBlock]:
    """Returns the blocks around the caller.  It must run in the caller's own context, and so not in a worker."""
    return [block for block in _entered.get() if block.state is not State.ENDED and block.pid == os.getpid()]
