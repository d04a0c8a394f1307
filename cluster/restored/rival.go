package restored

import "tiercel/cluster/logconf"

// A rival is a member that, as a leader, has contradicted entries that are committed here. After most voters were
// restored, each side is a rival of the other. Raft may elect either, because terms are a matter of chance after a
// restart. But only the side with a quorum can commit, and release the other one for its replay. So a member neither
// follows nor elects a rival, and does not require the rival's entries of other candidates.

// contradictedBy records that a leader has contradicted entries that are committed here.
func (h *History) contradictedBy(leader uint64) {
	h.replaced = true // the leader learns of it, and says when this node may give up its log
	h.rivals[leader] = h.ends[leader].Term
	delete(h.committedBy, leader)

	var newest logconf.Position
	for _, committed := range h.committedBy { // the order does not matter
		if newest.Before(committed) {
			newest = committed
		}
	}
	if newest.Before(h.floor) { // the floor may be lower already, after Abandon
		h.floor = newest
	}
}

// Rival reports whether a member has contradicted this log, and still has the log with which it did.
func (h *History) Rival(member uint64) bool {
	lastTerm, found := h.rivals[member]
	return found && lastTerm == h.ends[member].Term
}
