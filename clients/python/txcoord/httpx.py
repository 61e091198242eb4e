# SPDX-License-Identifier: Apache-2.0
"""A transport for httpx that takes the present transaction along to other services (doc/guide/services.md)."""
import asyncio
import contextlib
import contextvars
from typing import Any, Optional

import httpx

from . import aio
from .errors import Error
from .propagation import (CALL_HEADER, OPTIONAL_HEADER, PRESENT, RECEIPT_HEADER, TICKET_HEADER, Call, owner_of_call,
                          transaction_of)

__all__ = ["AsyncTransport", "Transport"]


def _origin(url: httpx.URL) -> tuple[str, str, Optional[int]]:
    return url.scheme, url.host, url.port


class _Services:
    def __init__(self, services: tuple[str, ...]) -> None:
        urls = [httpx.URL(service) for service in services]
        if not urls or not all(url.is_absolute_url and url.path == "/" for url in urls):
            raise ValueError('name each service by a URL without a path, as in "https://billing:8443"')
        self._origins = set(map(_origin, urls))

    def owner_of(self, request: httpx.Request) -> Any:
        """Returns the transaction or the session that the request takes along, if any."""
        if _origin(request.url) not in self._origins:
            return None
        return owner_of_call(request.extensions.get("txcoord", PRESENT))


def _begin_call(request: httpx.Request, owner: Any) -> Call:
    try:
        body: Optional[bytes] = request.content
    except httpx.RequestNotRead:  # It is a stream.
        body = None
    header = request.headers.get
    return Call(request.method, str(request.url), body, within=owner, optional=header(OPTIONAL_HEADER, ""),
                name=header(CALL_HEADER), idempotency_key=header("Idempotency-Key"))


def _with_headers(request: httpx.Request, own: dict[str, str]) -> httpx.Request:
    """Returns a copy, because httpx sends the headers of the original again after a redirect to any host."""
    headers = request.headers.copy()
    for name in OPTIONAL_HEADER, CALL_HEADER, TICKET_HEADER:  # A service may pass on all headers of its own request.
        headers.pop(name, None)
    headers.update(own)
    return httpx.Request(request.method, request.url, headers=headers, stream=request.stream,
                         extensions=request.extensions)


def _take_response(call: Call, response: httpx.Response, chunks: list[bytes]) -> httpx.Response:
    """The body is read first, because its loss after a success would invite a second try, and both would commit."""
    call.answered(response.status_code, response.headers)
    response.headers.pop(RECEIPT_HEADER, None)
    return httpx.Response(response.status_code, headers=response.headers, stream=httpx.ByteStream(b"".join(chunks)),
                          extensions=response.extensions)


class Transport(httpx.BaseTransport):
    """Sends a ticket with each request to the named services, and takes the receipt from the response.

    The transaction is that of the block around the call, of the request that is being served, or of the GlobalSession
    in use.  extensions={"txcoord": ...} names a transaction or a session, or with None sends no ticket.  After a failed
    call, the transaction commits only if the same request is repeated, or has the header Txcoord-Optional: true.
    The response to a ticket is read whole.  Any number of threads may use one transport.
    """

    def __init__(self, *services: str, **options: Any) -> None:
        """services: URLs without a path.  options: of httpx.HTTPTransport, such as verify."""
        self._services, self._inner = _Services(services), httpx.HTTPTransport(**options)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        with _begin_call(request, self._services.owner_of(request)) as call:
            response = self._inner.handle_request(_with_headers(request, call.headers))
            return _take_response(call, response, list(response.iter_raw())) if call.ticket else response

    def close(self) -> None:
        self._inner.close()


class AsyncTransport(httpx.AsyncBaseTransport):
    """The same as Transport, for httpx.AsyncClient."""

    def __init__(self, *services: str, **options: Any) -> None:
        self._services, self._inner = _Services(services), httpx.AsyncHTTPTransport(**options)

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        owner = self._services.owner_of(request)
        tx = owner and await aio.call_in_thread(contextvars.copy_context().run, transaction_of, owner)
        if tx is None:
            return await self._inner.handle_async_request(_with_headers(request, {}))

        calls: list[Call] = []  # A task that is cancelled gets no result from a thread.
        try:
            await aio.call_in_thread(lambda: calls.append(_begin_call(request, tx)))
            response = await self._inner.handle_async_request(_with_headers(request, calls[0].headers))
            chunks = [chunk async for chunk in response.aiter_raw()]
        except BaseException:
            for call in calls:
                await aio.call_in_thread(call.close)
            raise
        try:
            return await aio.call_in_thread(_take_response, calls[0], response, chunks)
        except asyncio.CancelledError:
            with contextlib.suppress(Error):  # The transaction has ended.
                await aio.call_in_thread(tx.set_rollback_only, "a call was cancelled while its response arrived")
            raise

    async def aclose(self) -> None:
        await self._inner.aclose()
