// SPDX-License-Identifier: Apache-2.0

package txcoord

import (
	"context"
	"fmt"
	"log"
	"sync/atomic"
	"time"
)

// A Tracer makes the spans of transactions. The package txotel has the one for OpenTelemetry.
type Tracer interface {
	// Start begins a span below that of ctx. isClient is true if the span stands for requests to a server.
	Start(ctx context.Context, name string, isClient bool, start time.Time) Span

	// Untraced returns a copy of ctx in which a driver's tracer records nothing. txcoord's own SQL runs with it,
	// because that SQL has the proof of the branch's marker.
	Untraced(ctx context.Context) context.Context
}

// A Span is the result of Tracer.Start.
type Span interface {
	Context(ctx context.Context) context.Context // returns a copy of ctx that has this span
	Traceparent() string                         // as in W3C Trace Context, or ""
	Set(key string, value any)                   // sets an attribute; the value is a string or an int
	End(at time.Time, hasFailed bool)
}

var tracer atomic.Pointer[Tracer]

// SetTracer gives all clients of the program a Tracer.
func SetTracer(t Tracer) { tracer.Store(&t) }

// The timings say where the time of a commit has gone, in milliseconds. All are 0 if they are not known.
type timings struct {
	Prepare   int    `json:"prepare_ms"`
	Decision  int    `json:"decision_ms"`
	Commit    int    `json:"commit_ms"`
	SlowestRM string `json:"slowest_rm"`

	received time.Time
}

// A trace has the span of one attempt. Without a Tracer it is nil, and its methods do nothing.
type trace struct {
	tracer Tracer
	span   Span
}

func beginTrace(ctx context.Context, name string) *trace {
	t := tracer.Load()
	if t == nil || *t == nil {
		return nil
	}
	if name != "" {
		name = " " + name
	}
	return &trace{*t, (*t).Start(ctx, "transaction"+name, false, time.Now())}
}

func (t *trace) traceparent() string {
	if t == nil {
		return ""
	}
	return t.span.Traceparent()
}

func (t *trace) context(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return t.span.Context(ctx)
}

func (t *trace) untraced(ctx context.Context) context.Context {
	if t == nil {
		return ctx
	}
	return t.tracer.Untraced(ctx)
}

func (t *trace) set(key string, value any) {
	if t != nil {
		t.span.Set(key, value)
	}
}

// call adds the span of an operation that has just ended. phases can be nil.
func (t *trace) call(name string, start time.Time, phases *timings, err error) {
	if t == nil {
		return
	}
	defer logPanic()
	span := t.tracer.Start(t.context(context.Background()), name, true, start)
	span.Set("db.system.name", "txcoord")
	end := time.Now()
	if phases != nil {
		t.addPhases(span, phases, start, end)
	}
	endSpan(span, end, err)
}

// addPhases lays the phases out backwards. The last steps have run after txgate's answer, and belong to the commit.
func (t *trace) addPhases(parent Span, phases *timings, start, end time.Time) {
	if phases.SlowestRM != "" {
		parent.Set("txcoord.slowest_rm", phases.SlowestRM)
	}
	ctx := parent.Context(context.Background())
	add := func(name string, milliseconds int) {
		from := end.Add(-time.Duration(milliseconds) * time.Millisecond)
		if from.Before(start) {
			from = start
		}
		if milliseconds > 0 {
			t.tracer.Start(ctx, name, false, from).End(end, false)
		}
		end = from
	}
	add("commit", phases.Commit+int(end.Sub(phases.received).Milliseconds()))
	add("decide", phases.Decision)
	add("prepare", phases.Prepare)
}

// end ends the span of the transaction. success names the outcome for the case that err is nil.
func (t *trace) end(id, success string, err error) {
	if t == nil {
		return
	}
	defer logPanic()
	outcome := outcomeOf(err)
	if err == nil {
		outcome = success
	}
	t.span.Set("txcoord.gtrid", id)
	t.span.Set("txcoord.outcome", outcome)
	endSpan(t.span, time.Now(), err)
}

// endSpan leaves the error's text out, because a database can quote a row there.
func endSpan(span Span, at time.Time, err error) {
	if err != nil {
		span.Set("error.type", fmt.Sprintf("%T", err))
		if state := refusal(err).SQLState + replyOf(err).SQLState; state != "" {
			span.Set("db.response.status_code", state)
		}
	}
	span.End(at, err != nil)
}

// logPanic stops the panic of a span processor, which after a commit would look like a failed commit.
func logPanic() {
	if failure := recover(); failure != nil {
		log.Print("txcoord: the tracer has failed: ", failure)
	}
}
