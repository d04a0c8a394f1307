// Package catalog is the actor around the deterministic state machine of cluster/catalog: it applies committed log
// entries, answers lookups, and writes snapshots in chunks so that writes never wait for a whole snapshot.
//
// It owns the index and the files in snapshots/. The rules that accept or refuse a command are in
// cluster/catalog. An unknown command is never skipped: it halts the node.
//
// Invariants: entries are applied once and in order; a lookup is answered only at
// or above the applied index it asks for; a snapshot counts only after it was
// read back and verified.
//
// Read first: catalog.go (messages), apply.go, load.go (recovery), snapshot.go.
package catalog
