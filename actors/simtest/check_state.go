package simtest

import (
	"bytes"
	"slices"
	"time"

	rules "tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// watched is the state of the checkers that run periodically during a run.
type watched struct {
	masters map[model.Epoch]string // the master of each epoch
	hashes  map[at][]byte          // state by generation of the node and applied index
	missed  map[string]uint64      // newest transition checked, by node
	copies  copiesWatch
	streams map[stream]*streamWatch

	written      int64  // bytes, to the volume files of all observed nodes
	acknowledged uint64 // newest log index whose outcome a master has sent

	confirmed map[uint64]uint64 // newest log index that a follower has confirmed to a leader, by Raft id
	singleLog bool              // a master has asked to remove all other members of the log
}

// stream identifies the appends to one generation of a volume.
type stream struct{ volume, generation uint64 }

// streamWatch is what the members of a volume have said about a stream.
type streamWatch struct {
	shipped  map[uint64]uint32 // checksum of each record that the primary has replicated, by offset
	appended map[uint64]uint32 // header checksum of each record that the primary has acknowledged, by offset
	promised map[string]uint64 // durable end, by disk
	fenced   map[string]uint64 // end that the master was given, by disk
}

// at is a position in the log. After a manual takeover, the same index can exist in two generations.
type at struct{ generation, index uint64 }

func newWatched() watched {
	return watched{
		confirmed: make(map[uint64]uint64),
		masters:   make(map[model.Epoch]string), hashes: make(map[at][]byte), missed: make(map[string]uint64),
		copies: copiesWatch{seen: make(map[uint64]bool)}, streams: make(map[stream]*streamWatch),
	}
}

// keepWatch checks every catalog and every worker's epoch in short intervals.
func (s *story) keepWatch() {
	if s.params.observe != nil {
		return // the observer checks after each batch of entries
	}
	s.world.At(7*time.Millisecond, func() {
		for _, h := range s.currentHosts() {
			if h.node.Up() {
				s.checkHost(h)
			}
		}
		s.keepWatch()
	})
}

func (s *story) checkHost(h *host) {
	if h.data != nil {
		// Invariant 4: a worker's highest epoch never decreases, even across restarts.
		if e := h.data.Dir.Identity().HighestEpoch; e.Less(h.epoch) {
			s.violate("%s had obeyed epoch %v and is back at %v", h.name, h.epoch, e)
		} else {
			h.epoch = e
		}
	}
	// Some tests give a host a log that differs from the cluster's, and note its Raft id in staleRaftID. Its catalog is
	// not compared until the node has given up that log and has a new id.
	if h.catalog == nil || h.catalog.Applied() == 0 || h.data.Dir.Identity().RaftID == h.staleRaftID {
		return
	}
	applied := at{h.data.Dir.Identity().Generation, h.catalog.Applied()}
	hash := h.catalog.StateHash()
	if known, ok := s.watch.hashes[applied]; ok && !bytes.Equal(known, hash) {
		s.violate("two catalogs differ at index %d (%s is one of them)", applied.index, h.name)
	} else if !ok {
		s.watch.hashes[applied] = slices.Clone(hash)
	}
	c := h.catalog.Cluster()
	s.checkQuotaRows(h)
	if c.GetMaster() == "" {
		return
	}
	epoch := model.Epoch{Generation: c.Generation, Term: c.Term}
	if known, ok := s.watch.masters[epoch]; ok && known != c.Master {
		s.violate("epoch %v has two masters: %s and %s", epoch, known, c.Master)
	}
	s.watch.masters[epoch] = c.Master
	s.checkHealthRows(h.catalog)
	s.checkCopiesRows(h.catalog)
}

// checkHealthRows checks the part of invariant 8 that the rows show: a worker's state worsens at exactly the numbers of
// missed intervals in missedAt.
func (s *story) checkHealthRows(c *rules.Catalog) {
	nodes, rows := c.Workers()
	for i, row := range rows {
		for _, t := range row.Transitions {
			if t.Index <= s.watch.missed[nodes[i]] {
				continue
			}
			s.watch.missed[nodes[i]] = t.Index
			s.count("worker becomes " + t.To.String())
			// The states are numbered from best to worst, so From < To excludes a worker that is recovering. States
			// that missedAt lacks, such as LEFT, are not caused by missed heartbeats.
			if want, ok := missedAt[t.To]; ok && t.Missed != want && t.From < t.To {
				s.violate("%s became %v at %d missed intervals, not %d", nodes[i], t.To, t.Missed, want)
			}
		}
	}
}

var missedAt = map[messages.WorkerState]uint32{
	messages.WorkerState_DEGRADED: 3, messages.WorkerState_UNREACHABLE: 5, messages.WorkerState_DECOMMISSIONED: 10,
}

// checkAgreement waits until every catalog has the same index and compares the
// states (invariant 11).
func (s *story) checkAgreement() bool {
	agree := func() bool {
		all := s.holders()
		differs := func(h *host) bool { return h.catalog.Applied() != all[0].catalog.Applied() }
		return len(all) > 0 && !slices.ContainsFunc(all, differs)
	}
	if !s.world.RunUntil(agree, time.Minute) {
		s.violate("the catalogs do not reach the same index: %s", s.state())
		return false
	}
	all := s.holders()
	for _, h := range all {
		if !bytes.Equal(all[0].catalog.StateHash(), h.catalog.StateHash()) {
			s.violate("catalogs differ at index %d", h.catalog.Applied())
		}
		for _, problem := range h.catalog.Verify() {
			s.violate("catalog of %s: %s", h.name, problem)
		}
		if !bytes.Equal(h.catalog.StateHash(), h.catalog.Recompute()) {
			s.violate("the incremental state hash of %s is not the recomputed one", h.name)
		}
	}
	return true
}

// countDropped notes how many volumes compaction has taken out of the catalog.
func (s *story) countDropped() {
	if c := s.catalogAt(0); c != nil && c.Cluster() != nil {
		for id := range s.watch.copies.seen {
			if _, there := c.Volume(id); !there {
				s.count("volume dropped")
			}
		}
	}
}
