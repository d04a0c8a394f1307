package raftlog

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/store/wal"
)

// Limits for followers that are behind the entries in memory. A piece is a run of entries that was read from disk for
// them. For such a follower, the log keeps at most retainDistances times the bytes between two snapshots.
const (
	maxPieces       = 8  // in memory; a follower needs one at a time
	pieceDivisor    = 16 // a piece has this fraction of Config.MemoryBytes
	retainDistances = 4
)

// prefetched is the outcome of a read for storage: a piece of the log, or none if terms were loaded.
type prefetched struct {
	from  uint64
	piece []*raftpb.Entry
	err   error
}

// prefetch starts to read what Raft has missed in storage, one read at a time.
func (l *Log) prefetch(ctx *runtime.Context) {
	s := l.storage
	w := l.wal
	switch {
	case l.node == nil || l.prefetching:
	// The log opens without reading its older segments. Their terms are loaded when they are first needed.
	case s.missedTerms:
		l.prefetching = true
		ctx.Offload(func() any { return &prefetched{err: w.LoadTerms()} })
	case len(s.missed) > 0:
		l.prefetching = true
		from := s.missed[0]
		bytes := l.cfg.MemoryBytes / pieceDivisor
		to := min(s.firstInMemory(), from+chunkEntries.Get(ctx))
		ctx.Offload(func() any {
			entries, err := w.Entries(from, to, bytes)
			m := &prefetched{from: from, err: err}
			for i := range entries {
				m.piece = append(m.piece, toRaft(&entries[i]))
			}
			return m
		})
	}
}

func (l *Log) onPrefetched(ctx *runtime.Context, m *prefetched) {
	s := l.storage
	l.prefetching = false
	s.missedTerms = false
	s.missed = slices.DeleteFunc(s.missed, func(index uint64) bool { return index == m.from })
	switch {
	case errors.Is(m.err, wal.ErrCompacted), errors.Is(m.err, wal.ErrUnavailable): // truncated or reset meanwhile
	case m.err != nil:
		// This node has applied these entries, or finds out when it does. A new snapshot makes them unnecessary.
		ctx.Log().Error("older entries of the log cannot be read; followers that need them get a snapshot",
			"error", m.err)
		s.unreadable = s.firstInMemory() - 1
		s.wanted = true
	case len(m.piece) > 0:
		if len(s.pieces) == maxPieces {
			s.pieces = slices.Delete(s.pieces, 0, 1)
		}
		s.pieces = append(s.pieces, m.piece)
		l.resumeFollowers(m.piece)
	}
	l.advanceAll(ctx)
}

// resumeFollowers makes Raft send a piece now, by repeating the heartbeat response of the followers that wait for it.
// It leaves out those that Raft does not count as active, because they would then count for its quorum check.
func (l *Log) resumeFollowers(piece []*raftpb.Entry) {
	var waiting []uint64
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if l.leading && id != l.cfg.RaftID && p.RecentActive && hasEntry(piece, p.Next) {
			waiting = append(waiting, id)
		}
	})
	for _, id := range waiting {
		l.stepRaft(&raftpb.Message{Type: raftpb.MessageType_MsgHeartbeatResp.Enum(), From: &id, To: &l.cfg.RaftID})
	}
}

// retainForFollowers lowers the index below which the log is to be truncated, so that live followers can catch up from
// their own logs, or from the snapshots that they are fetching.
func (l *Log) retainForFollowers(ctx *runtime.Context, below uint64) uint64 {
	if !l.leading {
		return below
	}
	l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		// A follower that is fetching a snapshot will need the entries after that snapshot's index.
		has := max(p.Match, l.peers.fetching[id])
		// Nothing is kept for a follower whose next entry is gone already, or that is silent. The limit on bytes keeps
		// a slow follower from filling this node's disk.
		if has < below && has+1 >= l.wal.First() && ctx.Now().Sub(l.peers.lastSeen[id]) < retainFor.Get(ctx) &&
			l.wal.BytesAfter(has) <= retainDistances*l.snapshotEvery() {
			below = has
		}
	})
	return below
}

// noteSnapshotSent records which snapshot a follower is fetching. It finishes the first one that it was sent, and
// ignores newer ones meanwhile.
func (l *Log) noteSnapshotSent(ctx *runtime.Context, to, index uint64) {
	l.peers.snapshotSentAt[to] = ctx.Now()
	// Keep the recorded snapshot for as long as the log continues after it.
	if l.peers.fetching[to]+1 < l.wal.First() {
		l.peers.fetching[to] = index
	}
}
