// Package feed has the rules of change feeds that need no catalog: their limits, what counts as a change, its cause,
// and the text of a cursor (docs/operations/changes.md).
//
// It rejects malformed cursors and settings. Package catalog/feeds records and reads the changes. Read first:
// change.go.
//
// It imports cluster/model and messages.
package feed
