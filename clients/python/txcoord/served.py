# SPDX-License-Identifier: Apache-2.0
"""A request that has joined its caller's transaction, for any framework (doc/guide/services.md)."""
import contextlib
import threading
from collections.abc import Iterator, Mapping
from typing import Any, NoReturn

from .codes import Code
from .errors import Error
from .native import lib
from .transaction import Part

ENDED = ("the request that has started this task or thread has ended, and its transaction with it: await the work "
         "before the response, or write inside of txcoord.alone()")

FAILED = "the call has failed; its receipt has the reason"  # The text of an error can have values.


def status_after(error: Error, status: int = 0) -> int:
    """Returns the status of the response after a failed join or detach.  status: the one that the service chose."""
    return int(lib.txc_response_status(status, error.code))


class ServedCall:
    """It keeps one branch in each database until its end.  Any thread may use it."""

    def __init__(self, part: Part, method: str, options: Mapping[str, Any]) -> None:
        self.part, self.method, self.options = part, method, {**options, "isolation": part.isolation}
        self.has_ended = False
        self.kept: dict[Any, Any] = {}  # the connections of SQLAlchemy, by their pools
        self.openers: dict[Any, Any] = {}  # for each pool, the block that is taking its connection just now
        self.lock = threading.Condition()  # never held during a statement
        self.n_statements = 0  # that are running
        self._workers: set[Any] = set()  # the tasks and jobs that have run statements
        self._has_left_work = False
        self._failure: BaseException | None = None
        self._doom: BaseException | None = None

    def refuse(self, reason: str) -> NoReturn:
        """Raises an error.  The call fails even if the program ignores it."""
        error = Error(Code.EPROTO, reason, gtrid=self.part.gtrid)
        self.doom(error)
        raise error

    def refuse_second_session(self, rm: str) -> NoReturn:
        self.refuse(f"two sessions use '{rm}' at the same time, but a called service has one connection there: end the "
                    "first session's transaction, or use that session")

    def doom(self, error: BaseException) -> None:
        """Fails the call, whatever its response.  This takes no lock, so that an event loop can call it."""
        self._doom = self._doom or error

    def note_failure(self, error: BaseException) -> None:
        """An exception has ended one of the service's own transactions, or the whole request."""
        self._failure = self._failure or error

    @contextlib.contextmanager
    def statement(self, worker: Any) -> Iterator[None]:
        """A block that uses a branch.  Raises Error after the end.  worker: has the method `done`, or is None."""
        with self.lock:
            if self.has_ended:
                self.refuse(ENDED)
            self.n_statements += 1
            self._workers.add(worker)
        try:
            yield
        finally:
            with self.lock:
                self.n_statements -= 1
                self.lock.notify_all()

    def end(self, own_worker: Any) -> None:
        """No further statement begins."""
        with self.lock:
            self.has_ended = True
            others, self._workers = self._workers - {own_worker, None}, set()
            self._has_left_work = self.n_statements > 0 or not all(worker.done() for worker in others)

    def await_statements(self) -> None:
        with self.lock:
            self.lock.wait_for(lambda: self.n_statements == 0)

    def respond(self, status: int) -> None:
        """Gives the part the facts by which its commit prepares the work or rolls it back."""
        if self._doom is not None:
            self.part.fail_with(self._doom)
        if self._has_left_work:  # Its further writes will be refused, so only a half of its work would commit.
            self.part.forbid_writes("a task or thread that has used its session still runs at the end of the request: "
                                    "await it before the response")
        self.part.respond(self.method, status, self._failure)
