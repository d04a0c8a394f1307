// Package wal is the write-ahead log: the entries and the hard state of the replicated log, in segment files under
// log/.
//
// A frame is a checksummed group of entries in a segment. A span is a run of adjacent frames, which the index in memory
// locates and one read fetches. The active segment is the newest one, and takes the appends. An unread segment is an
// older one of which only the header has been read. A void segment was superseded by a newer one, and only awaits
// deletion. A poisoned log rejects all changes.
//
// Open recovers the log from disk, and Append adds to it. Its promises:
//   - Entries acknowledged by Append with sync survive a power loss. A restart finds a prefix of the unacknowledged
//     entries, possibly empty, and never a hole.
//   - A damaged end is dropped if nothing shows that it was durable. Any other damage is an error
//     that names file and offset, and nothing is changed. In an older segment, the read that meets it reports it.
//   - After a failed sync the log refuses all writes until it is opened again, because the state of the disk is
//     unknown.
//
// Read log.go first (Log and Append), then frame.go (the bytes), recover.go (Open) and unread.go (older segments).
package wal
