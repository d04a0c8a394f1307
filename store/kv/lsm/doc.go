// Package lsm keeps the index of the catalog on disk, in Pebble, so that neither a node's memory nor the time of its
// start depends on the number of files.
//
// Pebble's write-ahead log is off: after a crash, the Raft log supplies the batches that were not flushed. A full disk
// delays writes. After any other failure the index is unusable, and its user builds a new one.
//
// A table is a key prefix from Options.Tables, whose rows are only on disk; all other rows are "small", and also in
// memory. A user is the caller of one Dir.Attach, and is replaced by the next. A gap is a key range that is known to
// have no rows. A probe is a seek for the next row, which finds such a range.
//
// Read dir.go first (the life cycle of indexes), then index.go.
package lsm
