package member

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// roleSaved is the outcome of saveRole.
type roleSaved struct{ err error }

// saveRole records in node.yaml that this node has become a former voter, or follows the log again. Its own log cannot
// tell, because the leader sends nothing to a node that it has removed.
func (m *Member) saveRole(ctx *runtime.Context, a *messages.HeartbeatAck) {
	id := m.cfg.Identity()
	left := !id.FormerVoter() && id.HeldLog && a.WithoutLogAt != 0
	returned := id.FormerVoter() && len(a.Candidates) > 0
	epoch := model.Epoch{Generation: a.EpochGeneration, Term: a.EpochTerm}
	if !left && !returned || m.savingRole || epoch.Less(m.epoch()) || epoch.Generation != id.Generation {
		return
	}
	m.savingRole = true
	update := m.cfg.UpdateNode
	ctx.Offload(func() any {
		return &roleSaved{update(func(n *datadir.NodeFile) { n.WithoutLogAt = a.WithoutLogAt })}
	})
}

func (m *Member) onRoleSaved(ctx *runtime.Context, s *roleSaved) {
	m.savingRole = false
	if s.err != nil {
		ctx.Log().Warn("cannot write this node's role in the log to node.yaml; will try again", "error", s.err)
	}
}
