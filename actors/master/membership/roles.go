package membership

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A node that is told of its removal from the log gives up its log, and can no longer vote under its Raft id. But a
// voter that does not know yet that the removal is committed still needs that vote. So the master first commits one
// more entry: a majority has then stored it together with a commit index beyond the removal.

// removalsKnown reports whether a majority of the voters knows of all removals from the log.
func (ms *Membership) removalsKnown() bool {
	return ms.removedBefore != 0 && ms.logStatus.Committed >= ms.removedBefore
}

// ackWithRole returns the acknowledgement of an accepted heartbeat, which tells the node whether it follows the log.
func (ms *Membership) ackWithRole(ctx *runtime.Context, m *messages.Heartbeat) *messages.HeartbeatAck {
	ack := ms.newAck(ctx, m)
	// A node is told that it is not in the log only if neither its registered nor its reported Raft id is a member. The
	// two differ while a new id is not registered yet.
	if logconf.Contains(ms.conf, ms.row(m.Node).GetRaftId()) {
		ack.Candidates = ms.candidates // other nodes never campaign
	} else if ms.logStatus.GetLeading() && !logconf.Contains(ms.conf, m.Worker.GetRaftId()) && ms.removalsKnown() {
		ack.WithoutLogAt = ms.logStatus.Committed
		if m.HoldsLog { // they show whether that log has changes which the cluster has lost
			ack.TermStarts = ms.cluster.GetTermStarts()
		}
	}
	return ack
}

// noteRemovals waits for a further entry if a node has left the log since old. So does a new master, which cannot know
// when the last node left.
func (ms *Membership) noteRemovals(ctx *runtime.Context, old *raftpb.ConfState) {
	hasLeft := func(id uint64) bool { return !logconf.Contains(ms.conf, id) }
	removed := slices.ContainsFunc(slices.Concat(old.GetVoters(), old.GetVotersOutgoing(), old.GetLearners()), hasLeft)
	if !removed && ms.removedBefore != 0 {
		return
	}
	// last is the highest index that any member has stored, so the entry after it is appended later than now.
	last := ms.logStatus.Committed
	for _, p := range ms.logStatus.Progress {
		last = max(last, p.Match)
	}
	ms.removedBefore = last + 1
	if removed { // an idle cluster would commit nothing more
		barrier := &messages.Barrier{Tier: uint32(model.TierRebuildable)} // it does not wait for a standby
		ms.Propose(ctx, &messages.Command{Kind: &messages.Command_Barrier{Barrier: barrier}},
			func(ctx *runtime.Context, o *messages.CommitOutcome) { propose.TookEffect(ctx, "confirm a removal", o) })
	}
}
