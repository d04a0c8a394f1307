// Package kv defines the ordered index that holds the rows of the catalog, and implements it in memory over buntdb.
// Package lsm implements it on disk.
//
// An index is derived state: the log and the snapshots provide durability. Read kv.go first, then store.go.
package kv
