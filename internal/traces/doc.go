// Package traces exports OpenTelemetry spans, and names the span of a request in its context.
//
// It makes no spans: httpapi does that for requests, and actors/runtime/spans for messages between actors.
//
// Read first: export.go.
package traces
