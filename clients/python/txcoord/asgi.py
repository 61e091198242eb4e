# SPDX-License-Identifier: Apache-2.0
"""Lets an application of ASGI, such as one of FastAPI, work in its caller's transaction (doc/guide/services.md)."""
import importlib
import sys
from collections.abc import Sequence
from http import HTTPStatus
from typing import Any, Optional, Union

from . import aio
from .block import DIALECTS
from .client import Client, default_coordinator, refuse_join_in_lock, shared_client
from .codes import Code
from .context import begin_request, end_request, joining, serving
from .errors import Error
from .propagation import RECEIPT_HEADER, TICKET_HEADER
from .served import FAILED, ServedCall, status_after
from .threads import watch_libraries
from .transaction import Part

__all__ = ["JoinMiddleware"]


class JoinMiddleware:
    """Joins the caller's transaction.  Each GlobalSession of the request then works in it, and commits with the caller.

    The response waits in memory until the work is prepared.  A status from 400 on fails the call, and so does an
    exception that ends a session's transaction.  Code without SQLAlchemy enlists its connections in scope["txcoord"], a
    txcoord.aio.Part.

    Once the middleware serves, work outside of a request may write through the engines only inside of txcoord.alone().
    """

    def __init__(self, app: Any, *, paths: Sequence[str], client: Union[Client, str, None] = None,
                 required: bool = True, engines: Sequence[Any] | None = None, **options: Any) -> None:
        """paths: requests join for these, and for all paths below them.  client: a Client, or endpoints [$TXCOORD].
        required: a request without a ticket gets the status 400.  engines: those of SQLAlchemy that join, so that jobs
        can use the others freely [all].  options: of Client.join."""
        if isinstance(paths, str) or not all(path.startswith("/") and "{" not in path for path in paths):
            raise TypeError('paths must be a list of prefixes without parameters, as in ["/charges"]')
        self._app, self._client, self._required, self._options = app, client, required, options
        self._prefixes = tuple(path.rstrip("/") + "/" for path in paths)
        self._engines = None if engines is None else [getattr(engine, "sync_engine", engine) for engine in engines]
        self._serves = False

    def _joins(self, pool: Any) -> bool:
        if self._engines is not None:
            return any(engine.pool is pool for engine in self._engines)
        return pool is None or (not isinstance(pool, str) and pool._dialect.name in DIALECTS)

    async def __call__(self, scope: Any, receive: Any, send: Any) -> None:
        if not self._serves:  # A process that only imports the application stays as it is.
            self._serves = True
            joining.append(self._joins)
            _watch_frameworks()

        ticket = dict(scope.get("headers", ())).get(TICKET_HEADER.lower().encode())
        if scope["type"] != "http" or (ticket is None and not (self._required and self._covers(scope))):
            await self._serve_without_ticket(scope, receive, send)
            return
        try:
            if not self._covers(scope):  # The work would commit alone, while the caller rolls back.
                raise Error(Code.EINVAL, "this path joins no transaction: add it to the paths of JoinMiddleware, or "
                            "call it without a ticket")
            refuse_join_in_lock(self._options.get("unguarded", False))
            part = await aio.call_in_thread(self._join, ticket)
        except Error as error:
            for message in _response(status_after(error), str(error)):
                await send(message)
            return
        await self._serve(ServedCall(part, scope["method"], self._options), scope, receive, send)

    async def _serve_without_ticket(self, scope: Any, receive: Any, send: Any) -> None:
        """Start-up and shutdown count as a request.  The tasks that run between them are jobs."""
        async def receive_in_lifespan() -> Any:
            message = await receive()
            request.has_ended = False
            return message

        async def send_in_lifespan(message: Any) -> None:
            request.has_ended = True
            await send(message)

        request = begin_request(has_ticket=False)
        try:
            if scope["type"] == "lifespan":
                await self._app(scope, receive_in_lifespan, send_in_lifespan)
            else:
                await self._app(scope, receive, send)
        finally:
            end_request()

    def _covers(self, scope: Any) -> bool:
        """Only some servers and versions of Starlette include root_path in path."""
        path: str = scope["path"] + "/"
        return any(one.startswith(self._prefixes) for one in (path, path.removeprefix(scope.get("root_path", ""))))

    def _join(self, ticket: Optional[bytes]) -> Part:
        client = self._client
        if not client and not default_coordinator():
            raise RuntimeError("the middleware does not know txcoord's endpoint: pass client, or set $TXCOORD or "
                               "$TXCOORD_CONFIG")
        connected = shared_client(client) if client is None or isinstance(client, str) else client
        return connected.join(None if ticket is None else ticket.decode("latin-1"), **self._options)

    async def _serve(self, call: ServedCall, scope: Any, receive: Any, send: Any) -> None:
        async def keep(message: Any) -> None:
            messages.append(message)

        messages: list[Any] = []
        failure = None
        part = scope["txcoord"] = aio.Part(call.part)
        try:
            try:
                with serving(call):
                    await self._app(scope, receive, keep)
            except Exception as error:  # The server would answer by itself, without the receipt that has the reason.
                failure, messages = error, _response(HTTPStatus.INTERNAL_SERVER_ERROR, "Internal Server Error")
                call.note_failure(error)
            finally:
                if call.n_statements:
                    await aio.call_in_thread(call.await_statements)

            for kept in call.kept.values():
                await kept.end_session()
            if messages:
                messages = await aio.call_in_thread(_finish, call, messages)
        finally:
            await part.close()
            for kept in call.kept.values():
                await kept.release()

        if failure is not None:  # The server closes the connection then, so the caller must not use it again.
            messages[0]["headers"].append((b"connection", b"close"))
        for message in messages:
            await send(message)
        if failure is not None:
            raise failure  # for the server's log


def _watch_frameworks() -> None:
    if "sqlalchemy" in sys.modules:  # This module refuses the writes of a plain Session.
        importlib.import_module("txcoord.sqlalchemy")
    watch_libraries()


def _finish(call: ServedCall, messages: list[Any]) -> list[Any]:
    """Ends the part, and returns the response with its receipt."""
    part, status = call.part, messages[0]["status"]
    try:
        if part.outcome is None:
            call.respond(status)
            part.commit()  # After a failure, this raises the reason.
    except Error as error:
        if status_after(error, status) != status:
            messages = _response(status_after(error, status), FAILED)

    if part.receipt:
        header = RECEIPT_HEADER.lower().encode(), part.receipt.encode()
        messages[0] = {**messages[0], "headers": [*messages[0].get("headers", ()), header]}
    return messages


def _response(status: int, text: str) -> list[Any]:
    headers = [(b"content-type", b"text/plain; charset=utf-8")]
    return [{"type": "http.response.start", "status": int(status), "headers": headers},
            {"type": "http.response.body", "body": f"{text}\n".encode()}]
