// Package core holds what all rules of the catalog need: the log entry, the cluster row, the expiry clock, events, the
// audit outbox and limits. Read first: state.go.
package core
