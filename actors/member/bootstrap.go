package member

import (
	"fmt"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// onAskFounding tells 'tiercel cluster init' about this node, and bootstraps a cluster if this node was chosen to. The
// choice includes the node's id, so a delayed request does not affect a new node at the same address.
func (m *Member) onAskFounding(ctx *runtime.Context, a *messages.AskFounding) {
	node := string(ctx.Runtime().Node())
	cluster := string(m.cfg.Identity().ClusterID)
	ctx.Reply(&messages.AskFoundingReply{
		Header: messages.ReplyHeader(a.Header), Node: node, Address: ctx.Runtime().Address(), Dc: m.cfg.Worker.GetDc(),
		ClusterId: cluster, Join: m.cfg.Join, License: m.cfg.License,
	})
	if a.Founder != node || cluster != "" || m.bootstrapping {
		return
	}
	m.bootstrapping = true
	m.phase = joining // only clusterSaved ends this phase
	id := fmt.Sprintf("c-%016x", ctx.Rand())
	bootstrap := m.cfg.Bootstrap
	ctx.Log().Info("bootstrapping the cluster", "cluster", id)
	ctx.Offload(func() any { return &clusterSaved{cluster: id, err: bootstrap(model.ClusterID(id))} })
}
