// SPDX-License-Identifier: Apache-2.0

// Package txotel makes OpenTelemetry's spans for the transactions of txcoord. Import it for this effect:
//
//	import _ "txcoord/txotel"
//
// It uses the global TracerProvider. The guide is doc/operations/monitoring.md of txcoord.
package txotel

import (
	"context"
	"fmt"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"txcoord"
)

func init() { txcoord.SetTracer(tracer{}) }

type tracer struct{}

func (tracer) Start(ctx context.Context, name string, isClient bool, start time.Time) txcoord.Span {
	kind := trace.SpanKindInternal
	if isClient {
		kind = trace.SpanKindClient
	}
	_, started := otel.Tracer("txcoord").Start(ctx, name, trace.WithSpanKind(kind), trace.WithTimestamp(start))
	return span{started}
}

// unsampled is a parent below which the SDK's usual samplers record nothing.
var unsampled = trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{1}, SpanID: trace.SpanID{1}})

func (tracer) Untraced(ctx context.Context) context.Context {
	return trace.ContextWithSpanContext(ctx, unsampled)
}

type span struct{ own trace.Span }

func (s span) Context(ctx context.Context) context.Context { return trace.ContextWithSpan(ctx, s.own) }

func (s span) Traceparent() string {
	ids := s.own.SpanContext()
	if !ids.IsValid() {
		return ""
	}
	return fmt.Sprintf("00-%s-%s-%s", ids.TraceID(), ids.SpanID(), ids.TraceFlags())
}

func (s span) Set(key string, value any) {
	if number, ok := value.(int); ok {
		s.own.SetAttributes(attribute.Int(key, number))
	} else {
		s.own.SetAttributes(attribute.String(key, fmt.Sprint(value)))
	}
}

func (s span) End(at time.Time, hasFailed bool) {
	if hasFailed {
		s.own.SetStatus(codes.Error, "")
	}
	s.own.End(trace.WithTimestamp(at))
}
