// Package kv is an ordered index of strings in memory. It holds the catalog's rows.
//
// Index is the interface that the catalog sees, and NewIndex makes one, over buntdb. Writes are visible immediately. A
// Walk returns, in pieces, the state at the time it began, while writes continue. Snapshots are taken that way. Nothing
// is on disk: packages wal and snapshot make the catalog durable. Wrong use, such as Begin within Begin, panics.
package kv
