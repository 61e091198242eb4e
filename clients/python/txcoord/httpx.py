# SPDX-License-Identifier: Apache-2.0
"""A transport for httpx that takes the present transaction along to other services (doc/guide/propagation.md)."""
from __future__ import annotations

import contextlib
from typing import Any, Optional, cast

import httpx

from . import aio
from .block import open_blocks
from .propagation import RECEIPT_HEADER, TICKET_HEADER, is_failure, served_call
from .codes import Code
from .errors import Error
from .transaction import Transaction

__all__ = ["AsyncTransport", "Transport"]


def _origin(url: httpx.URL) -> tuple[str, str, Optional[int]]:
    return url.scheme, url.host, url.port


class _Services:
    def __init__(self, services: tuple[str, ...]) -> None:
        urls = [httpx.URL(service) for service in services]
        if not urls or not all(url.is_absolute_url and url.path == "/" for url in urls):
            raise ValueError('name each service by a URL without a path, as in "https://billing:8443"')
        self._origins = set(map(_origin, urls))

    def transaction_for(self, request: httpx.Request) -> Optional[Transaction]:
        """Returns the transaction that the request takes along, if any."""
        if _origin(request.url) not in self._origins:
            return None
        if "txcoord" in request.extensions:
            given = request.extensions["txcoord"]
            if isinstance(given, aio.Transaction):
                return given.blocking_transaction
            return cast(Optional[Transaction], given)
        if blocks := open_blocks():
            return blocks[-1].tx
        call = served_call()
        if call is None:
            raise Error(Code.EPROTO, "the call is outside of a transaction's block, or in another thread: make it "
                        'inside of session.begin(), or pass extensions={"txcoord": tx}, with None for no transaction')
        if call.part.outcome is not None:
            raise call.refuse("a called service has ended its transaction: call other services before the commit")
        return call.part


def _with_ticket(request: httpx.Request, ticket: Optional[str]) -> httpx.Request:
    """Returns a copy, because httpx sends the headers of the original again after a redirect to any host."""
    headers = request.headers.copy()
    headers.pop(TICKET_HEADER, None)  # The program may pass on all headers of its own request.
    if ticket:
        headers[TICKET_HEADER] = ticket
    return httpx.Request(request.method, request.url, headers=headers, stream=request.stream,
                         extensions=request.extensions)


def _take_receipt(tx: Transaction, response: httpx.Response) -> None:
    """The program gets a response that tells of a failure.  Its commit then raises the reason."""
    receipt = response.headers.pop(RECEIPT_HEADER, None)
    if not is_failure(response.status_code):
        tx.reattach(receipt)
        return
    with contextlib.suppress(Error):
        tx.reattach(receipt)
        tx.set_rollback_only(f"a called service has answered with the status {response.status_code}")


class Transport(httpx.BaseTransport):
    """Sends a ticket with each request to the named services, and takes the receipt from the response.

    The transaction is that of the innermost block of GlobalSession.begin or txcoord.django, or else of the request that
    is being served.  extensions={"txcoord": tx} names another one, or with None sends no ticket.  After any failure of
    a call, the transaction can only be rolled back.
    """

    def __init__(self, *services: str, **options: Any) -> None:
        """services: URLs without a path.  options: of httpx.HTTPTransport, such as verify."""
        self._services, self._inner = _Services(services), httpx.HTTPTransport(**options)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        tx = self._services.transaction_for(request)
        response = self._inner.handle_request(_with_ticket(request, tx.export() if tx else None))
        try:
            if tx:
                _take_receipt(tx, response)
        except BaseException:
            response.close()
            raise
        return response

    def close(self) -> None:
        self._inner.close()


class AsyncTransport(httpx.AsyncBaseTransport):
    """The same as Transport, for httpx.AsyncClient."""

    def __init__(self, *services: str, **options: Any) -> None:
        self._services, self._inner = _Services(services), httpx.AsyncHTTPTransport(**options)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        tx = self._services.transaction_for(request)
        ticket = await aio.call_in_thread(tx.export) if tx else None
        response = await self._inner.handle_async_request(_with_ticket(request, ticket))
        try:
            if tx:
                await aio.call_in_thread(_take_receipt, tx, response)
        except BaseException:
            await response.aclose()
            raise
        return response

    async def aclose(self) -> None:
        await self._inner.aclose()
