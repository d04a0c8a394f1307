package restored

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
)

// Overlaps reports whether m has entries of a new leader that begin below this node's commit index. Raft would confirm
// its own commit index without comparing them, because it assumes that every leader has all committed entries. That is
// false if the leader was elected by voters with restored disks.
func Overlaps(m *raftpb.Message, own logconf.Own) bool {
	// If the newest committed entry here is of the leader's own term, that leader has written it, so the logs agree up
	// to it. A message of an older term is left to Raft, which rejects it.
	return m.GetType() == raftpb.MessageType_MsgApp && m.GetTerm() >= own.Term && m.GetIndex() < own.Committed.Index &&
		m.GetTerm() != own.Committed.Term
}

// CompareEntries judges a message for which Overlaps is true. spare is true if the leader has released this node.
func (h *History) CompareEntries(m *raftpb.Message, own logconf.Own, spare bool) Verdict {
	prev := logconf.Position{Term: m.GetLogTerm(), Index: m.GetIndex()}
	terms := make([]uint64, 0, len(m.GetEntries()))
	for _, e := range m.GetEntries() {
		terms = append(terms, e.GetTerm())
	}
	last := prev.Index + uint64(len(terms))
	// at is the first index at which the leader's entry differs from a committed one here, or 0.
	switch at := logconf.Contradicts(own, prev, terms); {
	case at == 0 && last >= own.Committed.Index:
		return Verdict{} // the leader has all of them
	case at == 0:
		return Verdict{Action: Reply, Reply: &raftpb.Message{Index: &last}} // confirm only what the leader has shown
	case at == prev.Index:
		// The logs may differ even earlier. Reject as Raft does, with a hint from which the leader searches backwards.
		hint := prev.Index
		term := own.TermAt(prev.Index)
		for term > prev.Term && hint > 1 {
			hint--
			term = own.TermAt(hint)
		}
		if term == 0 {
			term = own.Committed.Term // this node no longer has the entry; its term was not higher
		}
		reject := true
		return Verdict{Action: Reply, Reply: &raftpb.Message{
			Index: m.Index, Reject: &reject, RejectHint: &hint, LogTerm: &term,
		}}
	// From here on, the logs agree up to prev and differ at a committed entry, so this log cannot be kept. But the
	// leader may still need this node for its quorum.
	case !spare:
		h.contradictedBy(m.GetFrom())
		return Verdict{Action: Ignore}
	default:
		return Verdict{Action: GiveUp, ReplacedFrom: at, Reason: fmt.Sprintf(
			"entry %d was committed in term %d here, and the cluster has another one of term %d in its place",
			at, own.TermAt(at), terms[at-prev.Index-1])}
	}
}

// SnapshotContradicts reports whether a leader's snapshot ends at an entry that differs from the one committed here.
func (h *History) SnapshotContradicts(m *raftpb.Message, own logconf.Own, leader string) bool {
	meta := m.GetSnapshot().GetMetadata()
	end := logconf.Position{Term: meta.GetTerm(), Index: meta.GetIndex()}
	if m.GetTerm() < own.Term || logconf.Contradicts(own, end, nil) == 0 {
		return false
	}
	h.ReplacedBy(m.GetFrom(), leader)
	return true
}

// ReplacedBy records that a leader contradicts this log, at a point that only its catalog can tell.
func (h *History) ReplacedBy(raftID uint64, node string) {
	h.contradictedBy(raftID)
	h.replacedBy = node
}

// ReleasedBy returns the node of ReplacedBy, once this node may give the log up; else "".
func (h *History) ReleasedBy() string {
	if !h.spare {
		return ""
	}
	return h.replacedBy
}

// Replaced records that a leader has replaced committed entries, and reports whether the log may be given up now.
func (h *History) Replaced(leader uint64) bool {
	h.contradictedBy(leader)
	return h.spare
}

// CommitAdvanced records that this log has committed another entry. It therefore agrees with a leader, and need not be
// given up because an earlier leader contradicted it.
func (h *History) CommitAdvanced() {
	h.replaced = false
	h.replacedBy = ""
	clear(h.rivals)
}
