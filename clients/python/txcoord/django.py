# SPDX-License-Identifier: Apache-2.0
"""Django's databases in a global transaction: a block like django.db.transaction.atomic, over several of them."""
import contextlib
import functools
import inspect
import logging
import sys
import threading
import weakref
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Optional, TypeVar, cast

from django.conf import settings  # type: ignore
from django.core.exceptions import BadRequest, ImproperlyConfigured  # type: ignore
from django.core.handlers.base import BaseHandler  # type: ignore
from django.core.handlers.exception import convert_exception_to_response  # type: ignore
from django.core.signals import request_finished, request_started  # type: ignore
from django.db import Error, connections, transaction  # type: ignore
from django.db.backends.base.base import BaseDatabaseWrapper  # type: ignore
from django.http import HttpResponse  # type: ignore
from django.utils.module_loading import import_string  # type: ignore

from . import errors
from .block import DIALECTS, SNAPSHOT_OPTIONS, Block, Link, includes, open_blocks, outside_of_blocks, strength
from .claims import Claim, take_note
from .client import (Client, Retries, call_now, close_shared_client, default_coordinator, new_snapshot, refuse_deferred,
                     run_tries, shared_client)
from .codes import Code
from .context import begin_request, end_request, joining, scope, serving, unrestricted, write_refusal
from .django_batches import BatchBlock, kind_of
from .django_tries import Tries
from .enlist import add_psycopg2_factory
from .kv import Acquisition
from .propagation import RECEIPT_HEADER, TICKET_HEADER
from .read_only import ReadingCursor, is_beside_a_claim, is_restricted, lift
from .refusals import Replacement, intercept, require_private
from .served import FAILED, ServedCall, status_after
from .snapshot import Snapshot
from .threads import watch_libraries
from .transaction import Transaction
from .turn import shared_turn

__all__ = ["AtomicRequestsMiddleware", "atomic", "atomic_request", "client", "joins", "run", "snapshot"]

require_private(BaseDatabaseWrapper, ["_prepare_cursor", "validate_no_broken_transaction", "validate_no_atomic_block",
                                      "run_and_clear_commit_hooks"], "Django 6")

Returned = TypeVar("Returned")
Function = TypeVar("Function", bound=Callable[..., Any])


def _endpoint() -> str | None:
    """Returns None if the environment names the coordinator, and "" if there is none."""
    if hasattr(settings, "TXCOORD_ENDPOINT"):
        return settings.TXCOORD_ENDPOINT or ""
    return None if default_coordinator() else ""


class _ConfiguredClient:
    """Stands for the Client of settings.TXCOORD_ENDPOINT.  It connects at its first use, so that a module can import it
    before a test runner has changed the setting, and so that commands such as migrate need no coordinator."""

    def __getattr__(self, name: str) -> Any:
        if not hasattr(Client, name):  # Tools that search modules for tests must not make it connect.
            raise AttributeError(name)
        endpoint = _endpoint()
        if endpoint == "":
            raise ImproperlyConfigured(
                "set TXCOORD_ENDPOINT in Django's settings, or $TXCOORD or $TXCOORD_CONFIG; "
                "in a test, list the aliases in the test class's `databases`")
        return getattr(shared_client(endpoint), name)

    def close(self) -> None:
        """The next use connects again."""
        close_shared_client(_endpoint())


client = cast(Client, _ConfiguredClient())


class _Reusable(threading.local):
    """Makes a new block for each entry.

    As with Django's Atomic, one object can be nested in itself, and serve all threads.
    """

    def __init__(self, new_block: Callable[[], Any], run: Callable[[Callable[[], Any]], Any] | None = None) -> None:
        """new_block: its block gives the Transaction.  run: calls a decorated function, in place of a block."""
        self._new_block, self._run = new_block, run
        self._entered: list[Any] = []

    def __call__(self, function: Function) -> Function:
        @functools.wraps(function)
        def in_block(*arguments: Any, **more: Any) -> Any:
            if self._run is not None:
                return self._run(functools.partial(function, *arguments, **more))
            with self._new_block():
                return call_now(function, *arguments, **more)

        refuse_deferred(function)
        return cast(Function, in_block)

    def __enter__(self) -> str:
        with contextlib.ExitStack() as block:
            gtrid: str = block.enter_context(self._new_block()).gtrid
            self._entered.append(block.pop_all())
        return gtrid

    def __exit__(self, *error: Any) -> None:
        self._entered.pop().__exit__(*error)


def atomic(client: Client, databases: Mapping[str, str], *, guard: Optional[Acquisition] = None, savepoint: bool = True,
           durable: bool = False, **options: Any) -> _Reusable:
    """Commits the work of its block in all the databases, or in none of them.  It also works as a decorator.

    databases: the resource manager of each of Django's aliases, {"default": "bank_pg", "other": "bank_my"}; guard: a
    Lock, as for Transaction.guard; savepoint, durable: as for Django's atomic; options: of Client.begin.  Gives the
    transaction's gtrid.  Raises what Client.begin, Transaction.enlist and Transaction.commit do, and RolledBack after
    set_rollback.

    Functions of on_commit run when all databases have committed.  An inner block, of this function or of Django's
    atomic, is a savepoint.  The block must not begin inside of Django's atomic; for a view, see atomic_request.
    Inside of the block, other aliases for the same databases are refused.

    With batch=True, a decorated function is called as by `run`.  A `with` block cannot run twice, and so runs alone.

    An inner block's timeout has no effect, and an isolation that the outer block does not give is refused.  For
    asynchronous code, decorate a plain function, and call it with sync_to_async.
    """
    def new_block() -> contextlib.AbstractContextManager[Transaction]:
        return _atomic(client, databases, guard, savepoint, durable, {**options, "batch": False})

    def run_in_batch(function: Callable[[], Returned]) -> Returned:
        if _outer_block(databases) is None:
            return run(client, databases, function, guard=guard, **options)
        with new_block():
            return call_now(function)

    return _Reusable(new_block, run_in_batch if options.get("batch") else None)


@contextlib.contextmanager
def _atomic(client: Client, databases: Mapping[str, str], guard: Optional[Acquisition], savepoint: bool, durable: bool,
            options: Mapping[str, Any]) -> Iterator[Transaction]:
    outer = _outer_block(databases)
    if outer is None:
        with _running_hooks(client.begin(**options)) as tx, _outermost(Block(tx, options), databases, guard):
            yield tx
    else:
        _check_isolation(outer, databases, options)
        with _inner(outer, databases, guard, savepoint, durable):
            yield outer.tx


@contextlib.contextmanager
def _running_hooks[Begun: Transaction](tx: Begun) -> Iterator[Begun]:
    """The transaction's block.  The hooks follow it, because Django's connections are free only then."""
    try:
        with tx:
            yield tx
    finally:
        tx.hooks.run(tx.outcome)


def run(client: Client, databases: Mapping[str, str], function: Callable[[], Returned], *, tries: int = 10,
        guard: Optional[Acquisition] = None, **options: Any) -> Returned:
    """Calls function in a block of atomic, and returns its result.  After an error that may go away it does so again,
    as txcoord.run does.  The function must read its objects itself, because a rollback does not restore them.  A later
    try raises Error if it saves an older one that may have the changes of both tries.

    With batch=True, the calls of several threads may share one transaction (doc/guide/batches.md).
    Inside of another block it calls function only once, in a savepoint: only the whole transaction can be run again.

    The check of older instances does not cover values that are passed to update(), or a condition on the fields of an
    older instance.
    """
    def once(tx: Transaction) -> Returned:
        block = (BatchBlock if shared_turn(tx) else Block)(tx, options)
        with _outermost(block, databases, guard), instances.next(block):
            return call_now(function)

    instances = Tries()
    if _outer_block(databases) is None:
        kind = kind_of(databases) if options.get("batch") and guard is None else None
        return run_tries(client, once, Retries(tries, options, kind))
    return atomic(client, databases, guard=guard, **options)(function)()


def snapshot(client: Client, databases: Mapping[str, str], **options: Any) -> _Reusable:
    """A block in which the databases only read, and show each global transaction in all of them or in none
    (doc/guide/isolation.md).  It also works as a decorator.

    databases: as for atomic; options: of Client.snapshot.  Gives the gtrid.  The block must not begin inside of an
    atomic block.  Inside of another snapshot of these databases, it reads that snapshot.
    """
    return _Reusable(lambda: _snapshot(client, databases, options))


@contextlib.contextmanager
def _snapshot(client: Client, databases: Mapping[str, str], options: Mapping[str, Any]) -> Iterator[Transaction]:
    outer = _outer_block(databases)
    if outer is not None and isinstance(outer.tx, Snapshot):
        yield outer.tx
        return
    with _running_hooks(new_snapshot(client, (), **options)) as tx, \
            _outermost(Block(tx, SNAPSHOT_OPTIONS), databases, None):
        tx.take_snapshot()
        yield tx


def _outer_block(databases: Mapping[str, str]) -> Optional[Block]:
    """Returns the block that already has these aliases, if there is one."""
    blocks: set[Optional[Block]] = {getattr(connections[alias], "txcoord_block", None) for alias in databases}
    if len(blocks) > 1:
        raise transaction.TransactionManagementError(
            "an inner block names a database that the outer block lacks: name all databases in the outer block")
    return blocks.pop() if blocks else None


def _check_isolation(outer: Block, databases: Mapping[str, str], options: Mapping[str, Any]) -> None:
    """An inner block cannot change the isolation level.  Django's default is READ COMMITTED."""
    for connection in (connections[alias] for alias in databases):
        level = getattr(connection, "isolation_level", None)  # an enumeration in PostgreSQL
        begun = outer.isolation or strength(getattr(level, "name", level) or "read committed")
        if not includes(begun, strength(options.get("isolation")), DIALECTS.get(connection.vendor)):
            outer.refuse("an inner block asks for an isolation level that the outer block does not give: "
                         "pass this level to the outer block")


@contextlib.contextmanager
def _inner(outer: Block, databases: Mapping[str, str], guard: Optional[Acquisition], savepoint: bool,
           durable: bool) -> Iterator[None]:
    """A savepoint in each database.  Either all of them are released, or all are rolled back."""
    is_releasing = False
    try:
        with contextlib.ExitStack() as savepoints:
            for alias in databases:
                savepoints.enter_context(transaction.atomic(alias, savepoint, durable))
            if guard is not None:
                outer.tx.guard(guard)  # which holds for the whole transaction
            yield
            if any(transaction.get_rollback(alias) for alias in databases):
                for alias in databases:
                    transaction.set_rollback(True, alias)
            else:
                is_releasing = True
    except BaseException as error:
        if is_releasing:
            outer.set_rollback_only(f"an inner block could be kept only in some of its databases: {error}")
        raise


@contextlib.contextmanager
def _outermost(block: Block, databases: Mapping[str, str], guard: Optional[Acquisition]) -> Iterator[None]:
    """Enlists the connections, ends the transaction, and runs the functions of on_commit."""
    used = [connections[alias] for alias in databases]
    if used and all(map(_is_in_test_case, used)) and not isinstance(block.tx, Snapshot):
        yield from _in_test_case(block, databases, guard)
        return
    own = [] if isinstance(block, BatchBlock) and not block.tx.is_first else used  # whose sessions do the work
    for connection in own:
        _make_ready(connection)
    block.enter_alone = functools.partial(_other_connections, databases)
    hooks: dict[Any, list[Any]] = {}
    try:
        with contextlib.ExitStack() as stack, _claiming(block) as claim, block.tx, contextlib.ExitStack() as in_work:
            stack.callback(block.close)
            for connection in used:
                with connection.wrap_database_errors:
                    if isinstance(block, BatchBlock):
                        block.share(databases[connection.alias], connection, _link, stack, in_work)
                    else:
                        _enlist(block, databases[connection.alias], _link(connection), stack)
                stack.enter_context(_in_atomic_block(connection, block, hooks))
            if guard is not None:
                block.tx.guard(guard)
            block.open()
            for branch in block.branches:
                claim.own(branch.rm, branch.link, branch.place)
            yield
            if claim.refusal:
                block.set_rollback_only(claim.refusal)
            for connection in used:
                _pass_on_rollback(connection, block)
    except BaseException:
        for connection in own:
            _close_if_broken(connection)
        raise
    if any(one.is_discarded for one in block.tx.enlisted):
        for connection in own:
            _close_if_broken(connection)
    for connection in used:
        connection.run_on_commit = hooks[connection]
        connection.run_and_clear_commit_hooks()


@contextlib.contextmanager
def _claiming(block: Block) -> Iterator[Claim]:
    """The block's other threads have their own connections, which must not write until it has committed."""
    claim = Claim()
    if not block.only_reads:
        watch_libraries()
        take_note(claim)
    try:
        yield claim
    finally:
        claim.end(has_failed=block.tx.outcome != Code.OK)


def _is_in_test_case(connection: Any) -> bool:
    """True if only the atomic blocks of a django.test.TestCase are open."""
    blocks = connection.atomic_blocks
    return bool(blocks) and all(block._from_testcase for block in blocks)


def _in_test_case(block: Block, databases: Mapping[str, str], guard: Optional[Acquisition]) -> Iterator[None]:
    """A TestCase never commits.

    So the block is a savepoint in each database, and its global transaction has no branch.
    """
    with _inner(block, databases, guard, savepoint=True, durable=False), block.tx, contextlib.ExitStack() as stack:
        for alias in databases:
            connections[alias].txcoord_block = block
            stack.callback(setattr, connections[alias], "txcoord_block", None)
            block.in_test_case[databases[alias]] = connections[alias].connection
        stack.callback(block.close)
        block.open()
        yield
        for alias in databases:
            _pass_on_rollback(connections[alias], block)


def _enlist(block: Block, rm: str, link: Link, stack: contextlib.ExitStack) -> None:
    """A snapshot needs its connections at once, and PostgreSQL's drivers have no method that each statement passes."""
    if isinstance(block.tx, Snapshot) or not hasattr(link.connection, "query"):
        block.enlist(rm, link)
    else:
        stack.enter_context(block.enlist_at_first_use(rm, link))


def _make_ready(connection: Any) -> None:
    """Connects, as Django's atomic would, and checks that the connection can be enlisted."""
    if connection.in_atomic_block or not connection.get_autocommit():
        raise transaction.TransactionManagementError(
            f"the database '{connection.alias}' is in a transaction of its own: begin the global one outside of "
            "Django's atomic.  With ATOMIC_REQUESTS, put txcoord.django.atomic_request around the whole view, or on "
            "its method dispatch.  In a test, list all aliases in `databases`")
    connection.close_if_health_check_failed()
    connection.ensure_connection()
    with connection.wrap_database_errors:
        lift(_link(connection))
    _refuse_outsider(connection)


@contextlib.contextmanager
def _in_atomic_block(connection: Any, block: Block, hooks: dict[Any, list[Any]]) -> Iterator[None]:
    """Makes Django treat the connection as inside of its own atomic.

    At the end, moves the functions of on_commit to hooks.
    """
    def note_attempt(_name: str) -> None:
        block.set_rollback_only("the program called commit, rollback or set_autocommit for the database "
                                f"'{connection.alias}' inside of the global transaction: leave the block instead")

    def refuse_connect(_name: str) -> None:
        block.refuse(f"the program has connected again to the database '{connection.alias}', where its statements "
                     "would commit by themselves: leave the block first")

    connection.txcoord_block = block
    connection.autocommit = connection.needs_rollback = False
    connection.in_atomic_block = connection.commit_on_exit = True
    # Django refuses these calls in validate_no_atomic_block.
    attempts = intercept(connection, ["validate_no_atomic_block"], note_attempt)
    connects = intercept(connection, ["connect"], refuse_connect)
    try:
        # This block sends nothing.  Django needs it to refuse a durable block.
        with transaction.atomic(connection.alias, savepoint=False):
            yield
    finally:
        attempts.remove()
        connects.remove()
        connection.txcoord_block = None
        connection.autocommit = True
        connection.in_atomic_block = connection.needs_rollback = False
        if connection.closed_in_transaction:
            connection.connection = None
        hooks[connection], connection.run_on_commit = connection.run_on_commit, []


def _pass_on_rollback(connection: Any, block: Block) -> None:
    """If Django would roll this database back, all are rolled back."""
    if connection.closed_in_transaction:
        block.set_rollback_only(f"the program closed the connection of the database '{connection.alias}' inside of "
                                "the block")
    elif connection.needs_rollback:
        block.set_rollback_only(f"Django has marked the database '{connection.alias}' for rollback: "
                                "the program called set_rollback, or caught an error without an inner atomic block")


def _close_if_broken(connection: Any) -> None:
    """After an error a connection may be lost, or still hold a branch whose outcome is unknown.

    Django then connects again.
    """
    try:
        connection.rollback()
    except Error:
        connection.close()


# --- requests


def configured_databases() -> Mapping[str, str]:
    if not getattr(settings, "TXCOORD_DATABASES", None):
        raise ImproperlyConfigured('set TXCOORD_DATABASES to the name in txcoord of each alias: {"default": "shop"}')
    return cast(Mapping[str, str], settings.TXCOORD_DATABASES)


class _RollBack(Exception):
    """Leaves the block of a request that keeps its response."""


@contextlib.contextmanager
def _request(**options: Any) -> Iterator[None]:
    """A block of atomic that rolls back silently after set_rollback, as Django's does.

    The connections claim ATOMIC_REQUESTS, because only then do the error handlers of REST framework and Graphene
    call set_rollback.  options: these replace those of the settings.
    """
    databases = configured_databases()
    block = atomic(client, databases, **{**getattr(settings, "TXCOORD_OPTIONS", {}), **options})
    with contextlib.suppress(_RollBack), block, contextlib.ExitStack() as stack:
        for connection in (connections[alias] for alias in databases):
            stack.callback(setattr, connection, "settings_dict", connection.settings_dict)
            connection.settings_dict = connection.settings_dict | {"ATOMIC_REQUESTS": True}  # Threads share the other.
        yield
        # A closed connection must fail the request, because the view may believe that its work is kept.
        if any(transaction.get_rollback(alias) and not connections[alias].closed_in_transaction for alias in databases):
            raise _RollBack("the view has marked its transaction for rollback")


def atomic_request(view: Function) -> Function:
    """Runs a view in one global transaction over settings.TXCOORD_DATABASES, in place of ATOMIC_REQUESTS.

    An exception rolls back.  So does set_rollback, and the view's response is then sent.  A failed commit raises as
    Transaction.commit does.  settings.TXCOORD_OPTIONS can have options of Client.begin.
    """
    return _without_atomic_requests(_Reusable(_request)(view))


def _without_atomic_requests(view: Function) -> Function:
    for alias in configured_databases():
        view = transaction.non_atomic_requests(alias)(view)
    return view


class AtomicRequestsMiddleware:
    """Does the same as atomic_request for each view that lacks transaction.non_atomic_requests.

    It must be the last middleware, so that its transaction has only the view, and so that it sees each exception.
    """

    def __init__(self, get_response: Callable[[Any], Any]) -> None:
        if import_string(settings.MIDDLEWARE[-1]) is not type(self):
            raise ImproperlyConfigured("move txcoord's AtomicRequestsMiddleware to the end of MIDDLEWARE")
        for alias in configured_databases():
            if connections[alias].settings_dict["ATOMIC_REQUESTS"]:
                raise ImproperlyConfigured(f"remove ATOMIC_REQUESTS from '{alias}': txcoord's middleware replaces it")
        self._get_response = get_response

    def __call__(self, request: Any) -> Any:
        with contextlib.ExitStack() as request.txcoord_blocks:
            return self.process_template_response(request, self._get_response(request))

    def process_view(self, request: Any, view: Any, _arguments: Any, _more: Any) -> None:
        aliases = [alias for alias in configured_databases() if alias not in getattr(view, "_non_atomic_requests", ())]
        if aliases and TICKET_HEADER in request.headers:  # The work would commit alone, while the caller rolls back.
            raise BadRequest("this view joins no transaction: decorate it with txcoord.django.joins")
        if aliases and inspect.iscoroutinefunction(view):
            raise RuntimeError("Django has no transactions for async views: use transaction.non_atomic_requests")
        if len(aliases) == len(configured_databases()):
            request.txcoord_blocks.enter_context(_request())
            return
        for alias in aliases:
            request.txcoord_blocks.enter_context(transaction.atomic(alias))

    def process_exception(self, request: Any, error: Exception) -> None:
        request.txcoord_blocks.__exit__(type(error), error, error.__traceback__)

    def process_template_response(self, request: Any, response: Any) -> Any:
        """As with ATOMIC_REQUESTS, the transaction ends before the response is rendered."""
        if getattr(response, "exception", False):  # REST framework has handled one
            self.process_exception(request, _RollBack("the view has raised an exception"))
        request.txcoord_blocks.close()
        return response


# --- calls from other services


def joins(*, required: bool = True, **options: Any) -> Callable[[Function], Function]:
    """Decorates a view that works in its caller's transaction, with settings.TXCOORD_DATABASES.

    doc/guide/services.md explains the ticket and the receipt.

    The call fails with an exception, with set_rollback, and with a status from 400 on.  It also fails if an exception
    ends an outermost atomic block, even if the view catches it.  Functions of on_commit run in the background, when the
    call's work has committed.  required: a request without a ticket gets the status 400; otherwise it runs as with
    atomic_request.  options: of Client.join; they hold without a ticket, too.

    Once the process serves, work outside of a request may write to these databases only inside of txcoord.alone().
    """
    def decorate(view: Function) -> Function:
        @functools.wraps(view)
        def joined(request: Any, *arguments: Any, **more: Any) -> Any:
            ticket = request.headers.get(TICKET_HEADER)
            if ticket is None and not required:
                return alone(request, *arguments, **more)
            configured = getattr(settings, "TXCOORD_OPTIONS", {})
            chosen = {name: configured[name] for name in ("timeout", "isolation") if name in configured} | options
            try:
                part = client.join(ticket, **chosen)
            except errors.Error as error:
                return _refusal(str(error), status_after(error))
            return _serve(ServedCall(part, request.method, chosen), request, lambda: view(request, *arguments, **more))

        alone = _Reusable(lambda: _request(**options))(view)
        return _without_atomic_requests(cast(Function, joined))

    _watch_requests()
    return decorate


def _is_joining(alias: Any) -> bool:
    return alias is None or alias in getattr(settings, "TXCOORD_DATABASES", ())


def _request_begins(environ: Any = (), **more: Any) -> None:
    headers = dict((more.get("scope") or {}).get("headers", ()))  # ASGI's
    begin_request("HTTP_TXCOORD_TICKET" in environ or TICKET_HEADER.lower().encode() in headers)
    if _is_joining not in joining:  # A command or a worker of Celery only imports the views, and stays as it is.
        joining.append(_is_joining)


@functools.cache
def _watch_requests() -> None:
    """Django imports the views during the first requests, after their signal.  It then calls make_view_atomic."""
    def make_view_atomic(handler: Any, view: Any) -> Any:
        if scope.get() is None:
            _request_begins()
        return plain(handler, view)

    plain, BaseHandler.make_view_atomic = BaseHandler.make_view_atomic, make_view_atomic
    request_started.connect(_request_begins)
    request_finished.connect(lambda **_: end_request(), weak=False)


def _refusal(text: str, status: int) -> Any:
    return HttpResponse(f"{text}\n", "text/plain; charset=utf-8", status)


@contextlib.contextmanager
def _other_connections(databases: Mapping[str, str]) -> Iterator[None]:
    """Gives the aliases new connections, which are not enlisted."""
    with contextlib.ExitStack() as stack:
        for alias in databases:
            stack.callback(connections.__setitem__, alias, connections[alias])
            connections[alias] = connections.create_connection(alias)
            stack.callback(connections[alias].close)
        yield


def _watch_call(call: ServedCall, connection: Any, stack: contextlib.ExitStack) -> None:
    """Applies the rules of a call to an enlisted connection."""
    def on_commit(func: Callable[[], object], robust: bool = False) -> None:
        call.part.after_commit(func)  # Nobody could catch its exception, so each function is robust.

    def note_rollback(_name: str) -> None:
        error = sys.exc_info()[1]
        if error is not None and len(connection.savepoint_ids) == depth:  # The view's outermost block is ending.
            call.note_failure(error)

    depth = len(connection.savepoint_ids)
    stack.callback(Replacement(connection, {"on_commit": on_commit}).remove)
    stack.callback(intercept(connection, ["savepoint_rollback"], note_rollback).remove)


def _respond(call: ServedCall, request: Any, view: Callable[[], Any]) -> Any:
    """Runs the view.  Its exception becomes Django's usual response here, so that this can carry the receipt."""
    def render(_request: Any) -> Any:
        try:
            response = call_now(view)
            if response.streaming:
                call.refuse("a streamed response would run after the transaction: return a whole one")
            # Later, the queries of a template would not see the view's work.
            return response.render() if hasattr(response, "render") else response
        except Exception as error:
            call.note_failure(error)
            raise

    return convert_exception_to_response(render)(request)


def _serve(call: ServedCall, request: Any, view: Callable[[], Any]) -> Any:
    part, databases = call.part, configured_databases()
    part.after_hooks = connections.close_all
    response = None
    try:
        with part, _outermost(Block(part, call.options), databases, None), contextlib.ExitStack() as stack:
            for alias in databases:
                _watch_call(call, connections[alias], stack)
            with serving(call):
                response = _respond(call, request, view)
            call.respond(response.status_code)
    except errors.Error as error:
        status = status_after(error, 0 if response is None else response.status_code)
        if response is None or status != response.status_code:
            logging.getLogger("txcoord").exception("a call has failed")
            response = _refusal(FAILED, status)
    if part.receipt:
        response[RECEIPT_HEADER] = part.receipt
    return response


# --- outsiders

_notes: weakref.WeakKeyDictionary[Any, dict[Any, Any]] = weakref.WeakKeyDictionary()  # by the driver's connection


def _link(connection: Any) -> Link:
    dialect = DIALECTS.get(connection.vendor)
    if dialect is None:  # A connection of SQLite takes no weak reference.
        return Link(connection.connection, None, vars(connection).setdefault("txcoord_notes", {}))
    if hasattr(connection.connection, "dbapi_connection"):  # Some backends use a pool of SQLAlchemy.
        return Link(connection.connection, dialect, connection.connection.info)
    return Link(connection.connection, dialect, _notes.setdefault(connection.connection, {}))


def _refuse_outsider(connection: Any) -> None:
    for block in open_blocks():
        if connection.connection is None:
            return
        with connection.wrap_database_errors:
            block.refuse_outsider(_link(connection), f"Django's connection '{connection.alias}'",
                                  "inside of the block, use the alias that the block names")


def _refusing_outsiders(method: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(method)
    def checked(connection: Any, *arguments: Any) -> Any:
        _refuse_outsider(connection)
        return method(connection, *arguments)

    return checked


def _refusing_writes(prepare: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    @functools.wraps(prepare)
    def checked(connection: Any, cursor: Any) -> Any:
        if connection.connection is not None:
            link, is_in_block = _link(connection), getattr(connection, "txcoord_block", None) is not None
            refuse = None if is_in_block else write_refusal(connection.alias)
            if refuse or is_beside_a_claim(link.notes) or (is_restricted(link.notes) and not is_in_block):
                cursor = ReadingCursor(cursor, link, connection.vendor, refuse)
        return prepare(connection, cursor)

    return checked


def _connecting(connect: Callable[[Any], None]) -> Callable[[Any], None]:
    @functools.wraps(connect)
    def call(connection: Any) -> None:
        vars(connection).pop("txcoord_notes", None)
        with outside_of_blocks(), unrestricted(), contextlib.ExitStack() as stack:
            if getattr(getattr(connection, "Database", None), "__name__", "") == "psycopg2":
                parameters = connection.get_connection_params
                stack.callback(Replacement(
                    connection, {"get_connection_params": lambda: add_psycopg2_factory(parameters())}).remove)
            connect(connection)

    return call


# Django calls _prepare_cursor for each new cursor, and validate_no_broken_transaction before each statement.  Its
# execute_wrappers would miss callproc, COPY, and the connections of copy().  The statements of connect are not refused,
# because the connection would then stay open without its settings, such as the time zone.
BaseDatabaseWrapper._prepare_cursor = _refusing_outsiders(_refusing_writes(BaseDatabaseWrapper._prepare_cursor))
BaseDatabaseWrapper.validate_no_broken_transaction = _refusing_outsiders(
    BaseDatabaseWrapper.validate_no_broken_transaction)
BaseDatabaseWrapper.connect = _connecting(BaseDatabaseWrapper.connect)
