# SPDX-License-Identifier: Apache-2.0
"""A transport for httpx that takes the present transaction along to other services (doc/guide/propagation.md)."""
from typing import Any, Optional

import httpx

from . import aio
from .propagation import OPTIONAL_HEADER, PRESENT, RECEIPT_HEADER, TICKET_HEADER, Call, owner_of_call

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
    return Call(request.method, str(request.url), body, within=owner,
                optional=request.headers.get(OPTIONAL_HEADER, "").lower() == "true")


def _with_ticket(request: httpx.Request, call: Optional[Call]) -> httpx.Request:
    """Returns a copy, because httpx sends the headers of the original again after a redirect to any host."""
    headers = request.headers.copy()
    headers.pop(OPTIONAL_HEADER, None)
    headers.pop(TICKET_HEADER, None)  # The program may pass on all headers of its own request.
    if call:
        headers[TICKET_HEADER] = call.ticket
    return httpx.Request(request.method, request.url, headers=headers, stream=request.stream,
                         extensions=request.extensions)


def _take_receipt(call: Call, response: httpx.Response) -> None:
    receipt = response.headers.pop(RECEIPT_HEADER, None)
    call.answered(response.status_code, {} if receipt is None else {RECEIPT_HEADER: receipt})


class Transport(httpx.BaseTransport):
    """Sends a ticket with each request to the named services, and takes the receipt from the response.

    The transaction is that of the block around the call, of the request that is being served, or of the GlobalSession
    in use.  extensions={"txcoord": ...} names a transaction or a session, or with None sends no ticket.  After a failed
    call, the transaction commits only if the same request is repeated, or has the header Txcoord-Optional: true.
    """

    def __init__(self, *services: str, **options: Any) -> None:
        """services: URLs without a path.  options: of httpx.HTTPTransport, such as verify."""
        self._services, self._inner = _Services(services), httpx.HTTPTransport(**options)

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        owner = self._services.owner_of(request)
        if owner is None:
            return self._inner.handle_request(_with_ticket(request, None))

        with _begin_call(request, owner) as call:
            response = self._inner.handle_request(_with_ticket(request, call))
            try:
                _take_receipt(call, response)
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
        owner = self._services.owner_of(request)
        if owner is None:
            return await self._inner.handle_async_request(_with_ticket(request, None))

        call = await aio.call_in_thread(_begin_call, request, owner)
        try:
            response = await self._inner.handle_async_request(_with_ticket(request, call))
        except BaseException:
            await aio.call_in_thread(call.close)
            raise
        try:
            await aio.call_in_thread(_take_receipt, call, response)
        except BaseException:
            await response.aclose()
            raise
        return response

    async def aclose(self) -> None:
        await self._inner.aclose()
