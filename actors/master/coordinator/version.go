package coordinator

import (
	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/proposal"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// terms returns the terms on which commands are admitted to the log. While the log is empty, they have the version in
// Bootstrap.
func (c *Coordinator) terms(fromMaster bool) proposal.Terms {
	version := max(c.Cluster.GetClusterVersion(), c.raisedVersion)
	if c.Cluster == nil {
		version = c.cfg.Bootstrap.GetClusterVersion()
	}
	return proposal.Terms{Version: version, Added: c.cfg.Added, FromMaster: fromMaster}
}

// onFinalizeUpgrade proposes the newest cluster version that any node knows. The catalog rejects that if another node
// does not know it.
func (c *Coordinator) onFinalizeUpgrade(ctx *runtime.Context, m *messages.FinalizeUpgrade) {
	to := ctx.Sender()
	reply := &messages.FinalizeUpgradeReply{Header: messages.ReplyHeader(m.Header)}
	progress := upgrade.Of(c.Cluster, c.Nodes, c.Rows)
	reply.Version = max(progress.Newest, uint32(c.cfg.Worker.GetMaxClusterVersion()))
	raise := &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{Version: reply.Version}}
	c.Propose(ctx, &messages.Command{Kind: raise}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		reply.Error = messages.FromError(propose.Failure("finalize the upgrade", o))
		reply.Raised = o.Result.GetCreated()
		if reply.Raised {
			c.raisedVersion = max(c.raisedVersion, reply.Version)
			ctx.Log().Info("the upgrade is finalized; older programs cannot run any more", "version", reply.Version)
		}
		ctx.Send(ctx.Runtime().Local(messages.ArchivePath), &messages.FinalizeUpgradeReply{}) // a checkpoint is due
		ctx.Send(to, reply)
	})
}
