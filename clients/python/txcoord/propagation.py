# SPDX-License-Identifier: Apache-2.0
"""What the filters and the interceptor for calls between services have in common (doc/guide/propagation.md)."""
from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from http import HTTPStatus
from typing import Any, Optional

from .client import Client
from .codes import Code
from .errors import Error
from .transaction import Part

TICKET_HEADER, RECEIPT_HEADER = "Txcoord-Ticket", "Txcoord-Receipt"


def join_request(client: Client, method: str, ticket: Optional[str], options: Mapping[str, Any]) -> Part:
    options = {"read_only": method in ("GET", "HEAD"), **options}
    return client.join(ticket, **options)


def is_failure(status: int) -> bool:
    return status >= HTTPStatus.BAD_REQUEST


def status_of(error: Error) -> int:
    """Returns the status of the response after a failed join or detach."""
    statuses = {Code.EINVAL: HTTPStatus.BAD_REQUEST, Code.ENOTA: HTTPStatus.CONFLICT,
                Code.ROLLED_BACK: HTTPStatus.CONFLICT, Code.EPROTO: HTTPStatus.INTERNAL_SERVER_ERROR}
    return int(statuses.get(error.code, HTTPStatus.SERVICE_UNAVAILABLE))


class ServedCall:
    """A request of ASGI that has joined.  One transaction of a GlobalSession can do its work."""

    def __init__(self, part: Part, options: Mapping[str, Any]) -> None:
        self.part, self.options = part, options
        self.is_taken = False
        self.has_ended = False
        self.refusal: Optional[Error] = None  # The call fails even if the program ignores this error.

    def refuse(self, reason: str) -> Error:
        self.refusal = Error(Code.EPROTO, reason, gtrid=self.part.gtrid)
        return self.refusal

    def take(self) -> Part:
        if self.is_taken:
            raise self.refuse("a called service has only one transaction, and cannot see its work after the commit: "
                              "use one session with expire_on_commit=False, and commit last")
        self.is_taken = True
        return self.part


_served: ContextVar[Optional[ServedCall]] = ContextVar("txcoord.served", default=None)


@contextlib.contextmanager
def serving(call: ServedCall) -> Iterator[None]:
    token = _served.set(call)
    try:
        yield
    finally:
        call.has_ended = True
        _served.reset(token)


def served_call() -> Optional[ServedCall]:
    """A task that a request has started keeps its context, and can live longer than that request."""
    call = _served.get()
    return None if call is None or call.has_ended else call
