// Package events says which events a cluster keeps (keep.go), and puts their facts into words (describe.go).
//
// The catalog records events while it applies the log, so keep.go is part of the replicated state machine. The words
// are not, and may change with any release. It imports cluster/settings for the names of settings, and cluster/warning
// for the severities.
package events
