package membership

import (
	"slices"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/election"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// maxRanked bounds the candidates in one answer. Eligible candidates come first.
const maxRanked = 1000

// onDescribeMaster queues the request until the catalog that was read has the start of this master. An older catalog
// would describe the master before it.
func (ms *Membership) onDescribeMaster(ctx *runtime.Context, m *messages.DescribeMaster) {
	if len(ms.describeRequests) >= maxWaitingRequests {
		ctx.Reply(&messages.DescribeMasterReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(
			model.Errorf(model.CodeOverloaded, "describe the master",
				"%d such questions wait", len(ms.describeRequests)))})
		return
	}
	ms.describeRequests = append(ms.describeRequests, request[*messages.DescribeMaster]{to: ctx.Sender(), m: m})
	// Further requests share this read. A new read would void it, so a stream of requests could starve them all.
	if len(ms.describeRequests) == 1 {
		ms.readCatalog(ctx)
	}
}

func (ms *Membership) answerDescribes(ctx *runtime.Context) {
	asked := ms.describeRequests
	if len(asked) == 0 {
		return
	}
	ms.describeRequests = nil
	ranked := election.Rank(ms.workers)
	ranked = ranked[:min(len(ranked), maxRanked)]
	for _, d := range asked {
		ctx.Send(d.to, &messages.DescribeMasterReply{
			Header: messages.ReplyHeader(d.m.Header), Node: string(ctx.Runtime().Node()),
			Address:         ctx.Runtime().Address(),
			EpochGeneration: ms.cluster.GetGeneration(), EpochTerm: ms.cfg.Term,
			SinceUnixMs: ms.cluster.GetMasterSinceUnixMs(), Candidates: ranked, Promoted: ms.promoted(ctx),
		})
	}
}

// promoted reports whether an operator has promoted this master.
func (ms *Membership) promoted(ctx *runtime.Context) bool {
	return ms.cluster.GetKeptMaster() == string(ctx.Runtime().Node())
}

// catalogIsCurrent reports whether the start of this master is in the catalog that was read last. An older catalog
// is out of date: after a take-over it still has the nodes that were left behind.
func (ms *Membership) catalogIsCurrent() bool {
	return ms.cluster.GetTerm() == ms.cfg.Term && ms.cluster.GetGeneration() == ms.cfg.Generation
}

// onPromote transfers leadership to a node, or replies with the reason it cannot. It first logs that leadership should
// stay there, so that the next master does not transfer it back.
func (ms *Membership) onPromote(ctx *runtime.Context, m *messages.PromoteWorker) {
	if err := ms.checkPromotion(ctx, m.Node); err != nil {
		ctx.Reply(&messages.PromoteWorkerReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
		return
	}
	h := &handOver{to: ctx.Sender(), m: m, node: m.Node, since: ctx.Now()}
	ms.handOver = h
	keep := m.Node
	if len(ms.candidates) > 0 && ms.candidates[0].Node == m.Node {
		keep = "" // it is the best candidate: from now on the best one leads again
	}
	ms.Propose(ctx, &messages.Command{Kind: &messages.Command_KeepMaster{KeepMaster: &messages.KeepMaster{Node: keep}}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			ms.onKept(ctx, h, propose.Failure("promote", o))
		})
}

// onKept continues a promotion when it is logged.
func (ms *Membership) onKept(ctx *runtime.Context, h *handOver, err error) {
	switch {
	case ms.handOver != h:
		return // the transfer was abandoned; the request times out separately
	case err == nil && h.node != string(ctx.Runtime().Node()):
		ms.transfer(ctx, h.node)
		return
	}
	// The command has failed, or this node is already the requested master.
	ms.handOver = nil
	ctx.Send(h.to, &messages.PromoteWorkerReply{
		Header: messages.ReplyHeader(h.m.Header), Error: messages.FromError(err), Node: h.node,
		EpochGeneration: ms.cluster.GetGeneration(), EpochTerm: ms.cfg.Term, Already: err == nil,
	})
}

func (ms *Membership) checkPromotion(ctx *runtime.Context, node string) error {
	const op = "promote"
	row := ms.row(node)
	if row == nil {
		return model.Errorf(model.CodeNotFound, op, "there is no worker %s", node)
	}
	for _, cand := range ms.candidates {
		// The present master is exempt: promoting it only keeps the leadership where it is.
		if cand.Node == node && cand.Refusal != "" && node != string(ctx.Runtime().Node()) {
			return model.Errorf(model.CodeConflict, op, "%s cannot be master: %s", node, cand.Refusal)
		}
	}
	if ms.cluster.InMaintenance(node, row) {
		return model.Errorf(model.CodeConflict, op, "%s cannot be master: its host is in maintenance", node)
	}
	if err := ms.denyPromotion(row); err != nil {
		return err
	}
	if !slices.Contains(ms.conf.Voters, row.RaftId) {
		return model.Errorf(model.CodeConflict, op, "%s cannot be master: it does not vote", node)
	}
	if ms.handOver.underWay(ctx.Now()) {
		return model.Errorf(model.CodeConflict, op, "a handover to %s is already in progress", ms.handOver.node)
	}
	return nil
}

func (h *handOver) underWay(now time.Time) bool {
	return h != nil && now.Sub(h.since) < decisionTimeout
}

func (ms *Membership) transfer(ctx *runtime.Context, node string) {
	ctx.Request(ctx.Runtime().Local(messages.LogPath), &messages.TransferLeadership{
		Header: &messages.Header{}, RaftId: ms.row(node).GetRaftId(),
	})
}

// onTransferred answers the operator who asked for a promotion. The term of the new master is not known here, so the
// answer has the lowest that it can be.
func (ms *Membership) onTransferred(ctx *runtime.Context, m *messages.TransferLeadershipReply) {
	h := ms.handOver
	if h == nil {
		return
	}
	if m.Error != nil {
		ms.handOver = nil
		ctx.Log().Warn("leadership transfer failed", "worker", h.node, "reason", m.Error.Message)
	}
	// to is nil if no operator has asked for this handover, or if the operator has been answered.
	if h.to != nil {
		ctx.Send(h.to, &messages.PromoteWorkerReply{
			Header: messages.ReplyHeader(h.m.Header), Error: m.Error, Node: h.node,
			EpochGeneration: ms.cluster.GetGeneration(), EpochTerm: ms.cfg.Term + 1,
		})
		h.to = nil
	}
}

// maybeHandOver transfers leadership to a candidate that has been of a better class for HandOverAfter intervals. After
// an attempt it waits for twice as long.
func (ms *Membership) maybeHandOver(ctx *runtime.Context, now time.Time) {
	if len(ms.candidates) == 0 || ms.cfg.HandOverAfter <= 0 || ms.handOver.underWay(now) {
		return
	}
	i := slices.IndexFunc(ms.workers, func(c election.Candidate) bool { return c.Node == string(ctx.Runtime().Node()) })
	if i < 0 {
		return
	}
	self := ms.workers[i]
	best, found := election.Successor(self, ms.workers, ms.promoted(ctx), ms.triedSuccessors)
	if !found {
		ms.betterReads = 0
		ms.triedSuccessors = nil
		return
	}
	ms.betterReads++
	window := time.Duration(ms.cfg.HandOverAfter) * ms.cfg.HeartbeatInterval
	// Every write waits for the master's disk, so hand over immediately. A disk is marked slow only after some time.
	urgent := (self.SlowDisk && !best.SlowDisk) || (self.Maintenance && !best.Maintenance)
	// betterReads counts the consecutive checks that found a better candidate. Even an urgent handover waits until the
	// catalog has the start of this master, because the candidates come from its rows.
	if (!urgent && (time.Duration(ms.betterReads)*ms.checkInterval() < window || now.Before(ms.noHandOverBefore))) ||
		ms.cluster.GetTerm() != ms.cfg.Term {
		return
	}
	ms.betterReads = 0
	ms.noHandOverBefore = now.Add(2 * window)
	// The newest attempt comes last. A master in maintenance uses this order to try the candidates in turn.
	others := slices.DeleteFunc(ms.triedSuccessors, func(node string) bool { return node == best.Node })
	ms.triedSuccessors = append(others, best.Node)
	ctx.Log().Info("transferring leadership to a better candidate", "worker", best.Node)
	ms.handOver = &handOver{node: best.Node, since: now}
	ms.transfer(ctx, best.Node)
}
