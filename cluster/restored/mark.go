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
func (h *History) RequireMark(index uint64) { h.marked = index }

// MarkReason returns advice for people if no voter in contact has a log that reaches the mark, and otherwise "".
func (h *History) MarkReason(conf *raftpb.ConfState, inContact func(id uint64) bool) string {
	reaches := func(id uint64) bool { return inContact(id) && h.ends[id].Index >= h.marked }
	if h.lastAtStart >= h.marked || slices.ContainsFunc(conf.Voters, reaches) {
		return ""
	}
	return fmt.Sprintf("there is no master: the data directory of this node was rolled back, but its disks were not. "+
		"They show that entry %d was committed, and no voter in contact has it. Start any voter that was not rolled "+
		"back. Otherwise stop all nodes, and run 'tiercel recover --discard-log' with their data directories, which "+
		"restores the changes from the disks", h.marked)
}
