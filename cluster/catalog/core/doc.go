// Package core holds what all rules of the catalog need: the log entry, the cluster row, the expiry clock, events and
// limits. Read first: state.go.
package core
