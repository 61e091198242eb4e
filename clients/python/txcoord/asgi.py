# SPDX-License-Identifier: Apache-2.0
"""Lets an application of ASGI, such as one of FastAPI, work in its caller's transaction (doc/guide/propagation.md)."""
from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Any, Optional, Union

from . import aio
from .propagation import RECEIPT_HEADER, TICKET_HEADER, ServedCall, is_failure, join_request, serving, status_of
from .client import Client, shared_client
from .codes import Code
from .errors import Error
from .transaction import Part

__all__ = ["JoinMiddleware"]


class JoinMiddleware:
    """Joins the caller's transaction.  The request's GlobalSession then works in it, and its commit only prepares.

    The response waits in memory until the application has returned.  A status from 400 on fails the transaction.
    Code without SQLAlchemy enlists its connections in scope["txcoord"], a txcoord.aio.Part.
    """

    def __init__(self, app: Any, *, paths: Sequence[str], client: Union[Client, str, None] = None,
                 required: bool = True, **options: Any) -> None:
        """paths: requests join for these, and for all paths below them.  client: a Client, or endpoints [$TXCOORD].
        required: a request without a ticket gets the status 400.  options: of Client.join."""
        if isinstance(paths, str) or not all(path.startswith("/") and "{" not in path for path in paths):
            raise TypeError('paths must be a list of prefixes without parameters, as in ["/charges"]')
        self._app, self._client, self._required, self._options = app, client, required, options
        self._prefixes = tuple(path.rstrip("/") + "/" for path in paths)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        ticket = dict(scope.get("headers", ())).get(TICKET_HEADER.lower().encode())
        if scope["type"] != "http" or (ticket is None and not (self._required and self._covers(scope))):
            await self._app(scope, receive, send)
            return
        try:
            if not self._covers(scope):  # The work would commit alone, while the caller rolls back.
                raise Error(Code.EINVAL, "this path joins no transaction: add it to the paths of JoinMiddleware, or "
                            "call it without a ticket")
            part = await aio.call_in_thread(self._join, scope["method"], ticket)
        except Error as error:
            messages = _response(error)
        else:
            messages = await self._serve(ServedCall(part, self._options), scope, receive)
        for message in messages:
            await send(message)

    def _covers(self, scope: Any) -> bool:
        """Only some servers and versions of Starlette include root_path in path."""
        path: str = scope["path"] + "/"
        return any(one.startswith(self._prefixes) for one in (path, path.removeprefix(scope.get("root_path", ""))))

    def _join(self, method: str, ticket: Optional[bytes]) -> Part:
        client = self._client or os.environ.get("TXCOORD")
        if not client:
            raise RuntimeError("the middleware does not know txcoord's endpoint: pass client, or set $TXCOORD")
        return join_request(shared_client(client) if isinstance(client, str) else client, method,
                            None if ticket is None else ticket.decode("latin-1"), self._options)

    async def _serve(self, call: ServedCall, scope: Any, receive: Any) -> list[Any]:
        async def keep(message: Any) -> None:
            messages.append(message)

        messages: list[Any] = []
        part = scope["txcoord"] = aio.Part(call.part)
        try:
            with serving(call):
                await self._app(scope, receive, keep)
            return await aio.call_in_thread(_finish, call, messages) if messages else []
        finally:
            await part.close()


def _finish(call: ServedCall, messages: list[Any]) -> list[Any]:
    """Ends the part, and returns the response with its receipt."""
    part, status = call.part, messages[0]["status"]
    try:
        if not is_failure(status):
            _prepare(call)
        elif part.outcome is None:
            part.set_rollback_only(f"it has answered with the status {status}")
            part.rollback()
    except Error as error:
        messages = _response(error)

    # If the program has failed after its commit, the caller must not get the receipt of the prepared work.
    if part.receipt and is_failure(messages[0]["status"]) == (part.outcome != Code.OK):
        header = RECEIPT_HEADER.lower().encode(), part.receipt.encode()
        messages[0] = {**messages[0], "headers": [*messages[0].get("headers", ()), header]}
    return messages


def _prepare(call: ServedCall) -> None:
    if call.refusal:
        raise call.refusal
    if call.part.outcome is None and not call.is_taken:
        call.part.commit()
    if call.part.outcome != Code.OK:
        raise Error(Code.ROLLED_BACK, "the service has answered without committing its session", gtrid=call.part.gtrid)


def _response(error: Error) -> list[Any]:
    headers = [(b"content-type", b"text/plain; charset=utf-8")]
    return [{"type": "http.response.start", "status": status_of(error), "headers": headers},
            {"type": "http.response.body", "body": f"{error}\n".encode()}]
