# SPDX-License-Identifier: Apache-2.0
"""Calls between services over HTTP, for any client and any framework (doc/guide/propagation.md)."""
import contextlib
import hashlib
import re
import weakref
from collections.abc import Callable, Iterator, Mapping
from contextvars import ContextVar
from http import HTTPStatus
from typing import Any, NoReturn, Optional

from .block import open_blocks, outside_of_blocks
from .codes import Code
from .errors import Error
from .transaction import Part, Transaction

__all__ = ["OPTIONAL_HEADER", "RECEIPT_HEADER", "TICKET_HEADER", "Call", "alone"]

TICKET_HEADER, RECEIPT_HEADER = "Txcoord-Ticket", "Txcoord-Receipt"
OPTIONAL_HEADER = "Txcoord-Optional"  # The transaction commits without a call that has this header, if the call fails.

CHANGE = re.compile(r"""(?: \s | /\*(?:(?!\*/).)*\*/ | --[^\n]*\n )*
                        (?: INSERT | UPDATE | DELETE | REPLACE | MERGE | TRUNCATE | CALL
                          | WITH\b .* [()] \s* (?: INSERT | UPDATE | DELETE | MERGE ) (?=\s) )\b""",
                    re.IGNORECASE | re.DOTALL | re.VERBOSE)
PRESENT: Any = object()  # stands for the transaction around the program's code


def is_failure(status: int) -> bool:
    return status >= HTTPStatus.BAD_REQUEST


def is_not_found(method: str, status: int) -> bool:
    """This is the usual answer of a look-up.  It fails a call only if the service has written."""
    return status == HTTPStatus.NOT_FOUND and method.upper() in ("GET", "HEAD")


# --- the caller


_sessions: ContextVar[Optional[weakref.ref[Any]]] = ContextVar("txcoord.session", default=None)


def note_session(session: Any) -> None:
    """Notes that the present thread or task works with this GlobalSession, which FastAPI may have made in another."""
    _sessions.set(weakref.ref(session))


def owner_of_call(within: Any) -> Any:
    """Returns the transaction or the session that a call belongs to, or None if the program has asked for none."""
    if within is not PRESENT:
        return within
    if blocks := open_blocks():
        return blocks[-1].tx
    if call := served_call():
        return call.part

    noted = _sessions.get()
    session = noted() if noted else None
    if session is None or not session.in_transaction():
        raise Error(Code.EPROTO, "the call is outside of a transaction, or in another thread: make it inside of "
                    'session.begin(), or pass extensions={"txcoord": session}, with None for no transaction')
    return session


def transaction_of(within: Any) -> Transaction:
    """Returns the Transaction of a session, of an asynchronous transaction, or of PRESENT."""
    owner = owner_of_call(within)
    owner = getattr(owner, "sync_session", getattr(owner, "blocking_transaction", owner))
    transaction: Transaction = owner if isinstance(owner, Transaction) else owner.global_transaction()
    return transaction


class Call:
    """One request to a service that takes a transaction along.  It works with any client of HTTP:

        with Call("POST", url, body, within=session) as call:
            response = requests.post(url, data=body, headers=call.headers, allow_redirects=False)
            call.answered(response.status_code, response.headers)

    If the call fails, the transaction commits only after a later Call with the same method, URL and body, or if this
    one is optional.  The methods do not wait for the network.
    """

    def __init__(self, method: str, url: str, body: Optional[bytes] = b"", *, within: Any = PRESENT,
                 optional: bool = False) -> None:
        """body: None if it is not known, so that no later call counts as a repetition.  within: a transaction or a
        GlobalSession [the block around the call, the request that is being served, or the session in use]."""
        self._tx = transaction_of(within)
        self._method, self._is_optional, self._is_open = method, optional, True
        self._request = object() if body is None else (method.upper(), url, hashlib.sha256(body).digest())

        if earlier := self._tx.failed_calls.get(self._request):
            self._tx.drop(earlier.pop())
        self.ticket = self._tx.export()
        self.headers = {TICKET_HEADER: self.ticket}

    def __enter__(self) -> Call:
        return self

    def __exit__(self, *error: object) -> None:
        self.close()

    def close(self) -> None:
        """Ends the call.  Without an answer, it has failed."""
        if not self._is_open:
            return
        self._is_open = False
        if self._is_optional:
            with contextlib.suppress(Error):  # The transaction has failed for another reason, which its commit tells.
                self._tx.drop(self.ticket)
        else:
            self._tx.failed_calls.setdefault(self._request, []).append(self.ticket)

    def answered(self, status: int, headers: Mapping[str, str]) -> None:
        """Takes the response.  Raises Error if its status tells of success although the call has failed.  A status
        from 400 on raises nothing here, and the commit then tells the reason."""
        receipt = headers.get(RECEIPT_HEADER)
        try:
            if receipt is not None or not is_failure(status):
                self._take_receipt(status, receipt)
        except Error:
            if not is_failure(status):
                raise
        finally:
            self.close()

    def _take_receipt(self, status: int, receipt: Optional[str]) -> None:
        self._tx.reattach(receipt)
        self._is_open = False
        if is_failure(status) and not is_not_found(self._method, status):
            self._tx.set_rollback_only(f"a called service has answered with the status {status}")


# --- the called service


def status_of(error: Error) -> int:
    """Returns the status of the response after a failed join or detach."""
    statuses = {Code.EINVAL: HTTPStatus.BAD_REQUEST, Code.ENOTA: HTTPStatus.CONFLICT,
                Code.ROLLED_BACK: HTTPStatus.CONFLICT, Code.EPROTO: HTTPStatus.INTERNAL_SERVER_ERROR}
    return int(statuses.get(error.code, HTTPStatus.SERVICE_UNAVAILABLE))


class ServedCall:
    """A request that has joined its caller's transaction.  It keeps one branch in each database until its end."""

    def __init__(self, part: Part, method: str, options: Mapping[str, Any]) -> None:
        self.part, self.method, self.options = part, method, {**options, "isolation": part.isolation}
        self.has_ended = False
        self.kept: dict[Any, Any] = {}  # the connections of SQLAlchemy, by their pools
        self.enter_alone: Callable[[], Any] = contextlib.nullcontext  # gives Django other connections for a block
        self._failure: Optional[BaseException] = None
        self._doom: Optional[BaseException] = None

    def refuse(self, reason: str) -> NoReturn:
        """Raises an error.  The call fails even if the program ignores it."""
        error = Error(Code.EPROTO, reason, gtrid=self.part.gtrid)
        self.doom(error)
        raise error

    def doom(self, error: BaseException) -> None:
        """Fails the call, whatever its response.  This takes no lock, so that an event loop can call it."""
        self._doom = self._doom or error

    def refuse_outside_change(self, who: str, advice: str) -> NoReturn:
        self.refuse(f"{who} changes a database in a called service, and would commit even if the caller rolls back: "
                    f"{advice}, or write inside of txcoord.alone() if that is meant")

    def note_failure(self, error: BaseException) -> None:
        """An exception has ended one of the service's own transactions, or the whole request."""
        self._failure = self._failure or error

    def decide(self, status: int) -> bool:
        """True if the work is to be prepared.  Otherwise the part has the reason for its rollback now."""
        if self._doom is not None:
            self.part.fail_with(self._doom)
            return False
        if is_not_found(self.method, status):
            self.part.forbid_writes("it has written, and then answered with the status 404")
            return True

        if self._failure is not None:
            self.part.fail_with(self._failure)
        elif is_failure(status):
            with contextlib.suppress(Error):
                self.part.set_rollback_only(f"it has answered with the status {status}")
        return self._failure is None and not is_failure(status)


_served: ContextVar[Optional[ServedCall]] = ContextVar("txcoord.served", default=None)


@contextlib.contextmanager
def serving(call: ServedCall) -> Iterator[None]:
    token = _served.set(call)
    call.part.begin_trace()
    call.part.trace.enter()
    try:
        yield
    finally:
        call.part.trace.leave()
        call.has_ended = True
        _served.reset(token)


def served_call() -> Optional[ServedCall]:
    """A task that a request has started keeps its context, and can live longer than that request."""
    call = _served.get()
    return None if call is None or call.has_ended else call


def ended_call() -> Optional[ServedCall]:
    """Returns the call that has started the present task, if that call has ended."""
    call = _served.get()
    return call if call is not None and call.has_ended else None


@contextlib.contextmanager
def alone() -> Iterator[None]:
    """A block in a called service whose work commits by itself, and stays if the caller rolls back, as an audit row
    must.  Open a new session inside of it.  It does not see the request's other changes, and must not need their
    rows.  Outside of a called service, the block changes nothing."""
    call = served_call()
    if call is None:
        yield
        return

    served, session = _served.set(None), _sessions.set(None)
    try:
        with outside_of_blocks(), call.enter_alone():
            yield
    finally:
        _sessions.reset(session)
        _served.reset(served)
