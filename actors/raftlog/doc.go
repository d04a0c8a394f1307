// Package raftlog is the actor that owns the replicated log of commands: one Raft group (go.etcd.io/raft/v3, its
// RawNode API) over the write-ahead log of store/wal.
//
// It keeps the order "persist, then send, then apply": an entry reaches the catalog only after the fsync that covers
// it, and no vote or acknowledgement leaves the node before the fsync of what it promises. It refuses proposals and
// reads while this node does not lead or has no contact with a quorum, and proposals while its disk is full or the
// catalog is far behind. A failed fsync ends the process, because nobody knows then what is on disk.
//
// On a node that is neither voter nor learner the actor is idle, without entries and voters, until a leader sends a
// snapshot.
//
// Invariants: - The catalog receives each index once per run of the catalog, in order, and only entries that are in the
// write-ahead log or in a verified snapshot. - A read is answered only after an entry of the leader's own term was
// applied. Otherwise a lone voter would answer with an old index right after a restart. - The log is truncated only
// below the previous verified snapshot. - Voters change only by joint consensus, one change at a time.
//
// Read first: log.go (messages), ready.go (from Raft to disk and network), deliver.go (to the catalog), open.go
// (start), peers.go (network), followers.go (those that are far behind), silence.go (which voter campaigns when),
// members.go (voters). history.go, awaited.go, compare.go, terms.go and lone_voter.go carry out the rules of
// cluster/restored for disks that were restored from an older state.
package raftlog
