package repair

import (
	"cmp"
	"slices"
	"strings"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/whatif"
	"tiercel/messages"
)

func (r *Repair) onWhatIf(ctx *runtime.Context, to *actor.PID, m *messages.WhatIf) {
	loss, err := whatif.Parse(m.Lose, r.status.WorkerNodes, r.status.Workers)
	reply := &messages.WhatIfReply{Error: messages.FromError(err)}
	if err == nil {
		reply = r.whatIf(loss)
	}
	reply.Header = messages.ReplyHeader(m.Header)
	ctx.SendBulk(to, reply)
}

func (r *Repair) whatIf(loss whatif.Loss) *messages.WhatIfReply {
	return whatif.Without(r.whatIfInput(), loss).Answer(r.rows)
}

// spaceWarnings warns of drains whose copies do not fit on the other disks.
func (r *Repair) spaceWarnings(drains []replication.JobKey) []string {
	disks := slices.DeleteFunc(slices.Clone(r.disks), func(disk string) bool {
		return !slices.ContainsFunc(drains, func(k replication.JobKey) bool { return k.Covers(disk) })
	})
	if len(disks) == 0 {
		return nil
	}
	// A drain needs the same space elsewhere as the loss of its disks. The other effects of a loss do not apply,
	// because a drain copies the content first.
	return slices.DeleteFunc(r.whatIf(whatif.Loss{Disks: disks}).Reasons,
		func(why string) bool { return !strings.HasPrefix(why, whatif.TooLittleSpace) })
}

// onRemove permanently removes a node, or one of its disks, from the cluster. The catalog checks that no content is
// lost, because a write may commit first. The command tells it of the faults that are not in the log yet.
func (r *Repair) onRemove(ctx *runtime.Context, to *actor.PID, m *messages.RemoveNode) {
	const op = "remove worker"
	answer := func(ctx *runtime.Context, err error) {
		ctx.Send(to, &messages.RemoveNodeReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
	}
	// This code runs on the master. One of its disks may be removed, but not the node itself.
	if m.Disk == "" && m.Node == string(ctx.Runtime().Node()) {
		answer(ctx, model.Errorf(model.CodeConflict, op, "%s is the master; promote another worker first", m.Node))
		return
	}
	// Without any loss, the scenario is the present state, including the faults that only reports show.
	now := whatif.Without(r.whatIfInput(), whatif.Loss{})
	if err := r.checkRemoval(now.Input, m); err != nil {
		answer(ctx, err)
		return
	}
	remove := &messages.RemoveWorker{
		Node: cmp.Or(m.Node, messages.NodeOf(m.Disk)), Disk: m.Disk, Forced: m.Forced, Cause: "removed by an operator",
	}
	for i, disk := range r.disks {
		// The catalog would count this disk as a holder, although it is silent, failing or in maintenance.
		if _, up := now.Locate(disk); !up && durability.Works(disk, r.diskRows[i]) {
			remove.Down = append(remove.Down, disk)
		}
	}
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_RemoveWorker{RemoveWorker: remove}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) { answer(ctx, propose.Failure(op, o)) })
}

// checkRemoval refuses what the catalog cannot judge: the removal of a node that the quorum needs, and that of a
// working disk with content. The other copies of that content may be damaged unnoticed, and only a drain reads them
// first.
func (r *Repair) checkRemoval(in whatif.Input, m *messages.RemoveNode) error {
	if m.Disk != "" {
		if m.Forced || !in.NeedsDrain(m.Disk) {
			return nil
		}
		return model.Errorf(model.CodeConflict, "remove disk", "%s works and has content, whose other copies may be "+
			"damaged; drain it first", m.Disk).With(model.DetailReason, model.ReasonNotDrained)
	}
	// --force accepts the loss of content, and --risk-quorum that of the quorum. Below model.Version02 a gateway may
	// run an older program, which passes on only --force, so that counts for both.
	flag := "--risk-quorum"
	accepted := m.RiskQuorum
	if r.cluster().GetClusterVersion() < model.Version02 { // gateways omit RiskQuorum
		flag = "--force"
		accepted = m.Forced
	}
	if why := whatif.WhyVoteIsNeeded(in, m.Node); why != "" && !accepted {
		return model.Errorf(model.CodeConflict, "remove worker", "without %s, %s. Only voters count that run, have "+
			"caught up and are not in maintenance; wait for those, or add %s", m.Node, why, flag)
	}
	return nil
}
