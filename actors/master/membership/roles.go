package membership

import (
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// ackWithRole returns the acknowledgement of an accepted heartbeat, which tells the node whether it follows the log.
func (ms *Membership) ackWithRole(ctx *runtime.Context, m *messages.Heartbeat) *messages.HeartbeatAck {
	ack := ms.ack(ctx, m)
	if logconf.Contains(ms.conf, ms.row(m.Node).GetRaftId()) {
		ack.Candidates = ms.candidates // other nodes never campaign
	} else if ms.log.GetLeading() && !logconf.Contains(ms.conf, m.Worker.GetRaftId()) {
		ack.WithoutLogAt = ms.log.Committed
	}
	return ack
}

// announceRemovals tells the nodes that have left the log since old, ahead of their next heartbeat.
func (ms *Membership) announceRemovals(ctx *runtime.Context, old *raftpb.ConfState) {
	for i, row := range ms.rows {
		if !logconf.Contains(old, row.RaftId) || logconf.Contains(ms.conf, row.RaftId) {
			continue
		}
		if beat := ms.beats[ms.nodes[i]]; beat != nil {
			ctx.Send(ctx.Runtime().Peer(model.NodeID(beat.Node), messages.MemberPath), ms.ackWithRole(ctx, beat))
		}
	}
}
