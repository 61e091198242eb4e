// SPDX-License-Identifier: Apache-2.0

// This file gives the example's shipping service the usual set-up of OpenTelemetry, and txotel.
package main

import (
	"context"
	"log"
	"net/http"

	_ "github.com/go-sql-driver/mysql"
	"go.opentelemetry.io/contrib/instrumentation/net/http/otelhttp"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/trace"

	_ "txcoord/txotel"
)

func traced() http.Handler {
	exporter, err := otlptracehttp.New(context.Background())
	if err != nil {
		log.Fatal(err)
	}
	otel.SetTracerProvider(trace.NewTracerProvider(trace.WithBatcher(exporter)))
	otel.SetTextMapPropagator(propagation.TraceContext{})
	return otelhttp.NewHandler(http.DefaultServeMux, "POST /labels")
}
