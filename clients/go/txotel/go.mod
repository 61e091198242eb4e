module txcoord/txotel

go 1.27

// These are the oldest versions that work, so that a program keeps its own.
require (
	go.opentelemetry.io/otel v1.11.0
	go.opentelemetry.io/otel/trace v1.11.0
	txcoord v0.7.0
)

require (
	github.com/go-logr/logr v1.2.3 // indirect
	github.com/go-logr/stdr v1.2.2 // indirect
)

replace txcoord => ../
