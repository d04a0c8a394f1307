package catalog

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// registered sends the log the workers that a batch of entries has registered, or all workers if the membership may
// have changed in other ways.
func (c *Catalog) registered(ctx *runtime.Context) {
	if c.logMembersChanged {
		c.publishLogMembers(ctx)
		return
	}
	out := &messages.LogMembers{}
	for _, node := range c.registrations {
		if row, ok := c.cat.Worker(node); ok {
			addLogMember(ctx, out, node, row)
		}
	}
	c.registrations = c.registrations[:0]
	if len(out.Peers) > 0 {
		c.sendLogMembers(ctx, out)
	}
}

// publishLogMembers sends the log each node's Raft id, and gives the runtime each node's last registered address. The
// runtime ignores an address if it knows a newer one.
func (c *Catalog) publishLogMembers(ctx *runtime.Context) {
	c.logMembersChanged = false
	c.registrations = c.registrations[:0]
	out := &messages.LogMembers{}
	nodes, rows := c.cat.Workers()
	for i, row := range rows {
		addLogMember(ctx, out, nodes[i], row)
	}
	c.sendLogMembers(ctx, out)
}

func addLogMember(ctx *runtime.Context, out *messages.LogMembers, node string, row *messages.WorkerRow) {
	out.Peers = append(out.Peers, &messages.Peer{
		Node: node, Address: row.Address, Incarnation: row.Incarnation, RaftId: row.RaftId,
	})
	// LEFT is permanent. Such a node keeps its row, but its address is no longer given to the runtime.
	if row.State != messages.WorkerState_LEFT {
		ctx.Runtime().SetPeer(model.NodeID(node), runtime.Place{Address: row.Address, Incarnation: row.Incarnation})
	}
}

func (c *Catalog) sendLogMembers(ctx *runtime.Context, out *messages.LogMembers) {
	cluster := c.cat.Cluster()
	out.Generation = cluster.GetGeneration()
	out.Fork = cluster.GetFork()
	out.ClusterId = cluster.GetClusterId()
	ctx.Send(ctx.Runtime().Local(messages.LogPath), out)
}

// changesLogMembers reports whether a command may change the membership, other than by one registration.
func changesLogMembers(cmd *messages.Command) bool {
	switch cmd.Kind.(type) {
	case *messages.Command_RemoveWorker, *messages.Command_RaiseGeneration, *messages.Command_Bootstrap:
		return true
	}
	// A worker with a predecessor supersedes that node, so two rows change.
	return cmd.GetRegisterWorker().GetPredecessor() != ""
}
