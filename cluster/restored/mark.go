package restored

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
)

// RequireMark records the commit mark of this node's disks. Until there is a leader, the node supports no log that ends
// before it. That never prevents an election that Raft would allow: a quorum has each committed entry.
//
// Unlike the floor, the mark is never abandoned. It is beyond this log only if the data directory was rolled back and
// the disks were not. Compaction may have moved older files into volumes that the rolled-back catalog does not know, so
// a master with that catalog would lose them. A recovery or a takeover scans the volumes instead.
//
// replaced says that this log has committed another entry at that index. It has then followed a master with the old
// catalog while the disks were not mounted, and no length of a log proves anything.
func (h *History) RequireMark(index uint64, replaced bool) {
	h.marked = index
	h.markReplaced = replaced
}

// reachesMark reports whether a log that ends at an index can have the marked entry.
func (h *History) reachesMark(last uint64) bool { return last >= h.marked && !h.markReplaced }

// MarkReason returns advice for people if no voter in contact has a log that reaches the mark, and otherwise "".
func (h *History) MarkReason(conf *raftpb.ConfState, inContact func(id uint64) bool) string {
	reaches := func(id uint64) bool { return inContact(id) && h.reachesMark(h.ends[id].Index) }
	if h.reachesMark(h.lastAtStart) || slices.ContainsFunc(conf.Voters, reaches) {
		return ""
	}
	return fmt.Sprintf("there is no master: the data directory of this node was rolled back, but its disks were not. "+
		"They show that entry %d was committed, and no voter in contact has it. Start any voter that was not rolled "+
		"back. Otherwise stop all nodes, and run 'tiercel recover --discard-log' with their data directories, which "+
		"restores the changes from the disks. If the cluster has been in use since the rollback, see recover.md first",
		h.marked)
}
