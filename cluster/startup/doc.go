// Package startup decides when a node that has just started has caught up, so that the next node may be stopped. That
// is what /startedz reports (decision 28).
//
// It never waits for ever. It is pure, and imports messages. Read startup.go.
package startup
