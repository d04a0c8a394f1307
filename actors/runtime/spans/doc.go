// Package spans makes OpenTelemetry spans of the messages between actors.
//
// A span starts when an actor takes a request that has a mark in its header, and ends when the reply is sent. Both
// times come from the clock of that actor's node. While the span is open, the actor's downstream requests carry a mark
// that references the span. A batch has one mark for each sampled request in it.
//
// It changes nothing but the marks, and does not run while tracing is off.
//
// Read first: items.go (what it knows of the protocol), tracer.go.
package spans
