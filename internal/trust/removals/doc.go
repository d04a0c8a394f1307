// Package removals keeps each node's list of removed nodes. The list is outside of the log, so a takeover or a recovery
// that loses a removal does not admit that node again. A takeover or a recovery begins a new *generation* of the
// cluster. Nodes exchange their lists with the master, which repeats the removals that the catalog has lost.
//
// The list only grows. It never forces a removal, because an older catalog may not know the other copies of a file.
//
// Read first: list.go.
package removals
