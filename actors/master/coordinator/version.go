package coordinator

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// fit adapts a command to the cluster version, or returns why it is refused. While the log is empty, it uses the
// version in Bootstrap.
func (c *Coordinator) fit(cmd *messages.Command) (*messages.Command, *messages.CommitOutcome) {
	version := max(c.Cluster.GetClusterVersion(), c.raised)
	if c.Cluster == nil {
		version = c.cfg.Bootstrap.GetClusterVersion()
	}
	fitting, err := c.cfg.Added.Fit(cmd, version)
	if err != nil {
		e := messages.FromError(err)
		return nil, &messages.CommitOutcome{Result: &messages.CommandResult{Code: e.Code, Message: e.Message}}
	}
	return fitting, nil
}

// raiseVersion proposes the newest cluster version that all nodes know.
func (c *Coordinator) raiseVersion(ctx *runtime.Context) {
	progress := upgrade.Of(c.Cluster, c.Nodes, c.Rows)
	if !c.ready || !progress.Due(c.Cluster.GetSettings()) {
		return
	}
	c.Propose(ctx, &messages.Command{Kind: &messages.Command_RaiseVersion{
		RaiseVersion: &messages.RaiseVersion{Version: progress.Known},
	}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			if o.Result.GetCreated() {
				c.raised = max(c.raised, progress.Known)
				ctx.Log().Info("all nodes are upgraded; the cluster works as a newer version, "+
					"and no node can go back to an older program", "version", progress.Known)
			}
		})
}
