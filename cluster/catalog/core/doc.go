// Package core holds what all rules of the catalog need: the log entry, the cluster row, the expiry clock, events, the
// audit outbox and limits. Read first: state.go.
//
// An effect is a change that the audit log records. The author of an entry is the caller whose request has caused it. A
// check returns a refusal, or nil if the command may proceed. To halt is to stop applying the log on this node.
package core
