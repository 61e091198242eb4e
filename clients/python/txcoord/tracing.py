# SPDX-License-Identifier: Apache-2.0
"""Makes the spans of transactions, if the program has set up OpenTelemetry (doc/operations/monitoring.md).

This package does not depend on OpenTelemetry, and never imports it first.  Many calls run in a worker thread, which
lacks the caller's context.  So a Trace keeps the context of its begin, and gives it to each span.

A database's message can quote a row, so a span gets only the codes of an error.
"""
import contextlib
import functools
import logging
import re
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any, Optional

from .codes import Code
from .native import Timings, text

_OUTCOMES = {Code.OK: "committed", Code.ROLLED_BACK: "rolled_back", Code.MIXED: "mixed", Code.HAZARD: "hazard"}
_FIRST_WORD = re.compile(r"(?:[\s(]|--[^\n]*\n|/\*(?:(?!\*/).)*\*/)*([A-Za-z]{1,20})\b", re.DOTALL)
_NANOSECONDS_IN_MS = 1_000_000
_NOTHING = contextlib.nullcontext()
_ENTERED = "txcoord.trace"  # the key in OpenTelemetry's context for the Trace that was entered last

ReadTimings = Callable[[], Optional[Timings]]


@contextlib.contextmanager
def _logging_errors() -> Iterator[None]:
    """The SDK passes on the exception of a span processor.  After a commit, it would look like a failed commit."""
    try:
        yield
    except Exception:
        logging.getLogger("txcoord").exception("the tracer has failed")


class NoTrace:
    """Stands in for a Trace in a program without tracing."""

    traceparent: Optional[bytes] = None

    def note(self, name: str, value: Any) -> None:
        """Sets an attribute of the transaction's span."""

    def note_error(self, error: BaseException) -> None:
        """Marks the transaction's span as failed."""

    def is_entered(self) -> bool:
        """True if the transaction's span is the caller's current one."""
        return False

    def enter(self) -> None:
        """Makes the transaction's span the caller's current one, so that it is the parent of the drivers' spans."""

    def leave(self) -> None:
        """Undoes enter.  Does nothing in another context."""

    def statement(self, _timings: ReadTimings, _rm: str, _sql: str = "", _has_parameters: bool = False) -> Any:
        """Returns the block for the span of statements that an agent runs."""
        return _NOTHING

    def enlist(self, _timings: ReadTimings, _rm: str) -> Any:
        """Returns the block for the span in which a connection becomes a branch."""
        return _NOTHING

    def ending(self, _timings: ReadTimings, _operation: str) -> Any:
        """Returns the block for the span of a commit or a rollback."""
        return _NOTHING

    def untraced(self) -> Any:
        """Returns a block in which a driver's tracer records nothing."""
        return _NOTHING

    def end(self, gtrid: str, outcome: Optional[Code]) -> None:
        """Ends the transaction's span.  May be called again."""


class _Untraced(NoTrace):
    """Stands in for the Trace of a transaction that has no span, in a program that may have tracing."""

    def untraced(self) -> Any:
        return without_spans()


NO_TRACE, UNTRACED = NoTrace(), _Untraced()


class Trace(NoTrace):
    """The span of one transaction, or of the part that a called service has in it."""

    def __init__(self, api: Any, tracer: Any, name: Optional[str], is_part: bool) -> None:
        self._api, self._tracer, self._is_part = api, tracer, is_part
        self._contexts = sys.modules["opentelemetry.context"]
        self._span = tracer.start_span(f"transaction {name}" if name else "transaction",
                                       api.set_span_in_context(self._present_span()))
        self._context = api.set_span_in_context(self._span)
        self._outer: Any = None  # the span that was current before enter
        self._outer_trace: Optional[Trace] = None
        self._has_left = False

        ids = self._span.get_span_context()
        if ids.is_valid:
            self.traceparent = f"00-{ids.trace_id:032x}-{ids.span_id:016x}-{int(ids.trace_flags):02x}".encode()

    def note(self, name: str, value: Any) -> None:
        if self._span.is_recording():
            self._span.set_attribute(name, value)

    def note_error(self, error: BaseException) -> None:
        self._mark_failed(self._span, error)

    def is_entered(self) -> bool:
        return self._api.get_current_span() is self._span

    def enter(self) -> None:
        if not self.is_entered() and self._outer is None:
            self._outer, self._outer_trace = self._present_span(), self._present_trace()
        if not self.is_entered():
            self._has_left = False
            context = self._api.set_span_in_context(self._span)
            self._contexts.attach(self._contexts.set_value(_ENTERED, self, context))

    def leave(self) -> None:
        """FastAPI can end a block in a copy of the context that began it, where `detach` would log an error."""
        self._has_left = True
        if self._outer is not None and self.is_entered():
            context = self._api.set_span_in_context(self._present_span())
            self._contexts.attach(self._contexts.set_value(_ENTERED, self._present_trace(), context))

    def _present_trace(self) -> Optional[Trace]:
        """Returns the innermost Trace that the caller has entered, and has not left."""
        trace: Optional[Trace] = self._contexts.get_value(_ENTERED)
        while trace is not None and trace._has_left:
            trace = trace._outer_trace
        return trace

    def _present_span(self) -> Any:
        """Returns the caller's current span.  A transaction that has ended below another span cannot take its own span
        out of the context, so such spans are skipped here."""
        span, trace = self._api.get_current_span(), self._contexts.get_value(_ENTERED)
        while trace is not None and trace._has_left and span is trace._span:
            span, trace = trace._outer, trace._outer_trace
        return span

    def statement(self, timings: ReadTimings, rm: str, sql: str = "", has_parameters: bool = False) -> Any:
        word = _FIRST_WORD.match(sql) if isinstance(sql, str) else None
        operation = word[1].upper() if word else "BATCH"
        attributes = {"db.operation.name": operation, **({"db.namespace": rm} if rm else {})}
        if has_parameters:  # As OpenTelemetry advises, because any other text may have the values in it.
            attributes["db.query.text"] = sql
        return self._client_span(timings, f"{operation} {rm}".strip(), attributes)

    def enlist(self, timings: ReadTimings, rm: str) -> Any:
        return self._client_span(timings, f"enlist {rm}", {"db.namespace": rm})

    def ending(self, timings: ReadTimings, operation: str) -> Any:
        operation = "PREPARE" if self._is_part and operation == "COMMIT" else operation
        return self._client_span(timings, operation, {"db.operation.name": operation}, has_phases=True)

    def untraced(self) -> Any:
        return without_spans()

    def end(self, gtrid: str, outcome: Optional[Code]) -> None:
        if not self._span.is_recording():
            return

        # A transaction that is closed without an outcome was never asked to commit.
        name = "rolled_back" if outcome is None else _OUTCOMES.get(outcome, "unknown")
        self._span.set_attributes({"txcoord.gtrid": gtrid,
                                   "txcoord.outcome": "prepared" if self._is_part and outcome == Code.OK else name})
        with _logging_errors():
            self._span.end()

    @contextlib.contextmanager
    def _client_span(self, timings: ReadTimings, name: str, attributes: dict[str, Any],
                     has_phases: bool = False) -> Iterator[None]:
        before = timings() if self._span.is_recording() else None
        if before is None:
            yield
            return

        waited_ms, began = before.waiting_ms, time.time_ns()
        span = self._tracer.start_span(name, self._context, self._api.SpanKind.CLIENT,
                                       {"db.system.name": "txcoord", **attributes}, start_time=began)
        try:
            yield
        except BaseException as error:
            self._mark_failed(span, error)
            if has_phases:
                self.note_error(error)
            raise
        finally:
            ended, after = time.time_ns(), timings() or before
            with _logging_errors():
                if after.waiting_ms > waited_ms:
                    waited = (after.waiting_ms - waited_ms) * _NANOSECONDS_IN_MS
                    self._add_child(span, "wait", began, min(ended, began + waited))
                if has_phases and after.has_phases:
                    self._add_phases(span, after, began, ended)
                span.end(ended)

    def _add_phases(self, span: Any, timings: Timings, began: int, ended: int) -> None:
        """The phases are laid out backwards, because a commit may first run the transaction's last statements."""
        if timings.slowest_rm:
            span.set_attribute("txcoord.slowest_rm", text(timings.slowest_rm))
        for name, milliseconds in [("commit", timings.commit_ms), ("decide", timings.decision_ms),
                                   ("prepare", timings.prepare_ms)]:
            if milliseconds > 0:
                start = max(began, ended - milliseconds * _NANOSECONDS_IN_MS)
                self._add_child(span, name, start, ended)
                ended = start

    def _add_child(self, parent: Any, name: str, start: int, end: int) -> None:
        self._tracer.start_span(name, self._api.set_span_in_context(parent), start_time=start).end(end)

    def _mark_failed(self, span: Any, error: BaseException) -> None:
        if not span.is_recording():
            return
        span.set_status(self._api.Status(self._api.StatusCode.ERROR))
        span.set_attribute("error.type", type(error).__qualname__)
        cause = getattr(error, "orig", None) or error.__cause__  # SQLAlchemy and Django wrap the driver's error.
        codes = (getattr(one, name, None) for one in (error, cause) for name in ("sqlstate", "pgcode"))
        if sqlstate := next(filter(None, codes), None):
            span.set_attribute("db.response.status_code", sqlstate)


@functools.lru_cache(maxsize=1)
def _tracer_of(api: Any, provider: Any) -> Any:
    is_unset = isinstance(provider, (api.ProxyTracerProvider, api.NoOpTracerProvider))
    return None if is_unset else provider.get_tracer("txcoord")


def without_spans() -> Any:
    """Returns a block below a span that is not sampled.  The SDK's usual samplers drop the children of such a span."""
    api = sys.modules.get("opentelemetry.trace")
    return _NOTHING if api is None else api.use_span(api.NonRecordingSpan(api.SpanContext(1, 1, is_remote=False)))


def begin_trace(name: Optional[str] = None, is_part: bool = False) -> NoTrace:
    """Starts a transaction's span below the current one.  This must run in the caller's own context."""
    api = sys.modules.get("opentelemetry.trace")
    tracer = None if api is None else _tracer_of(api, api.get_tracer_provider())
    return NO_TRACE if tracer is None else Trace(api, tracer, name, is_part)
