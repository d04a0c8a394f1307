package raftlog

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/store/wal"
)

// storage is what Raft reads: the newest entries in memory, older ones from the write-ahead log, and a reference to the
// newest verified snapshot. The content of snapshots goes from catalog to catalog.
//
// It never reads the disk. It records what Raft has missed, Log.prefetch reads that, and Raft tries again.
type storage struct {
	*raft.MemoryStorage
	wal      *wal.Log
	appended int // memory taken by new entries since the last trim

	pieces      [][]*raftpb.Entry // read for followers, and not yet sent
	missed      []uint64          // first indexes of the pieces to read
	missedTerms bool              // the terms of older segments are needed
	unreadable  uint64            // a read has failed: entries up to here count as truncated

	newest *raftpb.SnapshotMetadata // nil: none
	wanted bool                     // a follower needs a newer snapshot
	// confIndex is the index of the newest change of the voters, or a later one. Snapshots for followers must not be
	// older: Raft installs none that does not list the follower as a member.
	confIndex uint64
}

// entryMemoryBytes is about what an entry takes in memory besides its data.
const entryMemoryBytes = 160

// firstInMemory returns the index of the oldest entry in memory.
func (s *storage) firstInMemory() uint64 {
	first, _ := s.MemoryStorage.FirstIndex() // cannot fail
	return first
}

// FirstIndex implements raft.Storage. It leaves out the older segments whose terms are not loaded. Raft needs the term
// of the entry before the first, so the result is one above the oldest entry with a known term.
func (s *storage) FirstIndex() (uint64, error) {
	from, _ := s.wal.TermsFrom()
	return min(s.firstInMemory(), max(from, s.unreadable)+1), nil
}

// Term implements raft.Storage.
func (s *storage) Term(index uint64) (uint64, error) {
	// MemoryStorage also knows the term of the entry before its first.
	if index+1 >= s.firstInMemory() {
		return s.MemoryStorage.Term(index)
	}
	if from, _ := s.wal.TermsFrom(); index >= from {
		if term, err := s.wal.Term(index); err == nil {
			return term, nil
		}
	}
	return 0, raft.ErrCompacted
}

// awaitsTerms reports whether the log may have terms from index on that are not loaded, and requests them if so.
func (s *storage) awaitsTerms(index uint64) bool {
	from, complete := s.wal.TermsFrom()
	// After a failed read, the older entries count as truncated, and their terms are not requested again.
	awaits := !complete && index < from && from > s.unreadable
	s.missedTerms = s.missedTerms || awaits
	return awaits
}

// Entries implements raft.Storage. It returns no entries and no error if they must be read first. Raft then sends an
// empty message, where an error would make it send a snapshot.
func (s *storage) Entries(lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if lo >= s.firstInMemory() {
		return s.MemoryStorage.Entries(lo, hi, maxBytes)
	}
	if first, _ := s.FirstIndex(); lo < first {
		return nil, raft.ErrCompacted
	}
	i := slices.IndexFunc(s.pieces, func(piece []*raftpb.Entry) bool { return hasEntry(piece, lo) })
	if i < 0 {
		if len(s.missed) < maxPieces && !slices.Contains(s.missed, lo) {
			s.missed = append(s.missed, lo)
		}
		return nil, nil
	}
	rest := s.pieces[i][lo-s.pieces[i][0].GetIndex():]
	n := 0
	for bytes := uint64(0); n < len(rest) && lo+uint64(n) < hi; n++ {
		bytes += uint64(len(rest[n].Data)) + entryOverheadBytes
		if n > 0 && bytes > maxBytes {
			break
		}
	}
	// The piece is used up. Another follower that needs it has it read again.
	if n == len(rest) {
		s.pieces = slices.Delete(s.pieces, i, i+1)
	}
	return rest[:n:n], nil
}

func hasEntry(piece []*raftpb.Entry, index uint64) bool {
	return len(piece) > 0 && piece[0].GetIndex() <= index && index <= piece[len(piece)-1].GetIndex()
}

// Append adds entries that are on disk.
func (s *storage) Append(entries []*raftpb.Entry) error {
	for _, e := range entries {
		s.appended += len(e.Data) + entryMemoryBytes
	}
	return s.MemoryStorage.Append(entries)
}

// trim keeps the entries in memory within limit bytes, but drops none above applied, which is Raft's applied index. It
// drops half of them at a time, because that copies the rest.
func (s *storage) trim(limit int, applied uint64) {
	if s.appended < limit/2 {
		return
	}
	s.appended = 0
	last, _ := s.LastIndex() // cannot fail
	entries, _ := s.MemoryStorage.Entries(s.firstInMemory(), last+1, ^uint64(0))
	kept := 0
	for _, e := range slices.Backward(entries) {
		kept += len(e.Data) + entryMemoryBytes
		if kept > limit/2 {
			_ = s.Compact(min(e.GetIndex(), applied)) // fails only if the entries are already gone
			return
		}
	}
}

// Snapshot implements raft.Storage. It returns an error if the log may still have the entries that the follower needs,
// or if the follower could not continue from the newest snapshot.
func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	// Raft may want a snapshot only because FirstIndex hides the segments whose terms are not loaded.
	if s.awaitsTerms(0) {
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	first, _ := s.FirstIndex()
	// There is no snapshot, or the log no longer continues it, or it predates the newest change of the members. wanted
	// makes the actor take a new one, and Raft asks again.
	if s.newest.GetIndex() == 0 || s.newest.GetIndex()+1 < first || s.newest.GetIndex() < s.confIndex {
		s.wanted = true
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return &raftpb.Snapshot{Metadata: s.newest}, nil
}
