package raftlog

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// storage is what Raft reads: the newest entries in memory, and a reference to the newest verified snapshot. The
// content of snapshots goes from catalog to catalog.
type storage struct {
	*raft.MemoryStorage
	newest *raftpb.SnapshotMetadata // nil: none
	wanted bool                     // a follower needs a newer snapshot
	// confIndex is the index of the newest change of the voters. Snapshots for followers must not be older: Raft
	// installs none that does not list the follower as a member.
	confIndex uint64
}

// Snapshot implements raft.Storage. It returns an error if the newest snapshot ends before the first entry in memory,
// because a follower could not continue from it.
func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	first, err := s.FirstIndex()
	if err != nil {
		return nil, err
	}
	if s.newest.GetIndex() == 0 || s.newest.GetIndex()+1 < first || s.newest.GetIndex() < s.confIndex {
		s.wanted = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: s.newest}, nil
}
