package membership

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A node that is told of its removal from the log gives up its log, and can no longer vote under its Raft id. But a
// voter that does not know yet that the removal is committed still needs that vote. So the master first commits one
// more entry: a majority has then stored it together with a commit index beyond the removal.

// removals says whether a majority of the voters knows of all removals from the log.
type removals struct {
	knownAt    uint64 // the index of an entry that was proposed after the last removal; 0: none is committed yet
	confirming bool   // such an entry is in flight
}

// ackWithRole returns the acknowledgement of an accepted heartbeat, which tells the node whether it follows the log.
func (ms *Membership) ackWithRole(ctx *runtime.Context, m *messages.Heartbeat) *messages.HeartbeatAck {
	ack := ms.ack(ctx, m)
	if logconf.Contains(ms.conf, ms.row(m.Node).GetRaftId()) {
		ack.Candidates = ms.candidates // other nodes never campaign
	} else if ms.log.GetLeading() && !logconf.Contains(ms.conf, m.Worker.GetRaftId()) {
		ack.WithoutLogAt = ms.removals.knownAt
		ms.confirmRemovals(ctx)
	}
	return ack
}

// noteRemovals starts over if a node has left the log since old.
func (ms *Membership) noteRemovals(ctx *runtime.Context, old *raftpb.ConfState) {
	hasLeft := func(id uint64) bool { return !logconf.Contains(ms.conf, id) }
	if slices.ContainsFunc(slices.Concat(old.GetVoters(), old.GetVotersOutgoing(), old.GetLearners()), hasLeft) {
		ms.removals = &removals{}
		ms.confirmRemovals(ctx)
	}
}

// confirmRemovals proposes an entry that changes nothing, unless one is committed or in flight.
func (ms *Membership) confirmRemovals(ctx *runtime.Context) {
	r := ms.removals // the outcome must not count for a later removal
	if r.knownAt != 0 || r.confirming {
		return
	}
	r.confirming = true
	barrier := &messages.Barrier{Tier: uint32(model.TierRebuildable)} // it does not wait for a standby
	ms.Propose(ctx, &messages.Command{Kind: &messages.Command_Barrier{Barrier: barrier}},
		func(_ *runtime.Context, o *messages.CommitOutcome) {
			r.confirming = false
			if !o.Dropped {
				r.knownAt = o.Index
			}
		})
}
