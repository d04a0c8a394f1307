package raftlog

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/cluster/catalog"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/restored"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/wal"
)

// newFrame returns a message to another member without Raft messages, but with what this node knows of the log.
func (l *Log) newFrame(ctx *runtime.Context, to uint64) *messages.RaftMessages {
	id := l.cfg.Identity()
	m := &messages.RaftMessages{
		ClusterId: string(id.ClusterID), Generation: id.Generation, From: l.cfg.RaftID, To: to,
		Node: string(ctx.Runtime().Node()), Lagging: l.catalogLags(), Syncing: l.syncing(ctx),
	}
	// The last argument says that another node leads. Such a follower reports its commit index only to members that it
	// has heard, because a report would hide what they remember of its log from before its start.
	l.history.Describe(m, l.ownLog(), !l.leading && l.leader != raft.None)
	if l.leading {
		m.Leads = true
		// Spare allows a member with a restored disk to give up its log: the others are a quorum without it. Confirmed
		// lets a member notice that it has lost entries which it had acknowledged.
		m.Spare = l.history.Leaving(to) && l.history.Release(to, l.conf, l.progress(ctx))
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if id == to {
				m.Confirmed = p.Match
			}
		})
	}
	return m
}

// transferLeadIfRestored transfers leadership to another voter if the disk of this node was restored. This node can
// only give up its log when another leader allows it. history.Restored is the evidence of the restore, or "".
func (l *Log) transferLeadIfRestored(ctx *runtime.Context) {
	if l.history.Restored() == "" {
		return
	}
	if l.isSoleVoter() && l.ownTermApplied {
		// Forgotten votes do no harm without other voters, so the disk no longer counts as restored.
		l.history.LeadsAlone()
		l.noteRestored(ctx)
	}
	best := l.successor(ctx)
	// Resign is false while there is no successor, while the other voters are no quorum without this node, and for a
	// while after the previous attempt.
	if !l.history.Resign(best, l.committed, l.conf, l.progress(ctx), ctx.Now()) {
		return
	}
	if err := l.transfer(ctx, best); err != nil {
		ctx.Log().Info("cannot transfer leadership yet", "error", err)
		return
	}
	ctx.Log().Warn("transferring leadership: this node's disk was restored, so it needs a new Raft id",
		"reason", l.history.Restored())
}

// termAt returns the term of an entry, or 0 if this node no longer has it or has not loaded it (storage.awaitsTerms).
func (l *Log) termAt(index uint64) uint64 {
	term, err := l.storage.Term(index)
	if err != nil {
		return 0
	}
	return term
}

// ownLog describes the durable log of this node.
func (l *Log) ownLog() logconf.Own {
	last, err := l.storage.LastIndex()
	if err != nil {
		last = l.committed
	}
	return logconf.Own{
		Term: l.state.GetTerm(), Last: last,
		Committed: logconf.Position{Term: l.termAt(l.committed), Index: l.committed}, TermAt: l.termAt,
	}
}

// electable reports whether this node may campaign. It must not for a while after it has found its disk restored, nor
// if its log ends before an entry that another member knows to be committed.
func (l *Log) electable(now time.Time) bool { return l.history.Supports(l.ownLog().End(), now) }

// sendHello asks the other members what they know, as long as there is no leader. So a node learns that it has lost
// entries before it takes part in an election. A follower asks the members that it has not heard since its start,
// because only a former leader may know what this log once had.
func (l *Log) sendHello(ctx *runtime.Context) {
	now := ctx.Now()
	if l.leading || now.Sub(l.helloSentAt) < l.heartbeatInterval() {
		return
	}
	l.helloSentAt = now
	var notified []uint64
	for _, id := range slices.Concat(l.conf.Voters, l.conf.VotersOutgoing, l.conf.Learners) {
		if l.history.Heard(id) && l.leader != raft.None {
			continue
		}
		if node, known := l.peers.nodes[id]; known && id != l.cfg.RaftID && !slices.Contains(notified, id) {
			notified = append(notified, id)
			m := l.newFrame(ctx, id)
			m.Hello = true
			m.Alone = l.loneVoter.Waiting()
			ctx.Request(ctx.Runtime().Peer(node, messages.LogPath), m)
		}
	}
}

// learnFrom records what another member knows of the log. It returns false if this node must not act on the message's
// content, because its own log has lost entries. The node then asks the leader to release it, and gives up its log once
// that is allowed. If that takes too long, it forces an election.
func (l *Log) learnFrom(ctx *runtime.Context, m *messages.RaftMessages) bool {
	own := l.ownLog()
	now := ctx.Now()
	// Learn finds a loss that a leader has repaired since this node started. Check, below, finds entries that are still
	// missing. Either way the disk may have forgotten votes, too.
	if l.history.Learn(m, own, l.conf) {
		ctx.Log().Warn(
			"the log of this node lacked entries that it once had; was its disk restored from an older state?",
			"reason", l.history.Restored(), "told_by", m.Node)
		l.noteRestored(ctx)
	}
	if m.Hello {
		reply := l.newFrame(ctx, m.From)
		// The sender is a sole voter that asks for the entries that its log lacks (lone_voter.go).
		if m.Alone {
			l.sendMissing(ctx, m, reply)
		}
		ctx.Request(ctx.Runtime().Peer(model.NodeID(m.Node), messages.LogPath), reply)
	}
	l.loneVoter.Learn(m, own, now)
	l.record(ctx, m.Node, l.history.Check(m, own, now))
	v := l.history.Follow(m, own, now)
	switch v.Action {
	case restored.GiveUp:
		l.giveUp(ctx, m.Node, v.Reason, 0)
	case restored.ResetProgress:
		// The leader assumes that this node still has the lost entries, and would never send them. A higher term forces
		// an election, which ends that assumption.
		l.seeTerm(m.From, m.Term+1)
		l.advanceAll(ctx)
	case restored.AskToLeave:
		// Every frame of this node says that it wants to give up its log, so an empty one is the request.
		ctx.Request(ctx.Runtime().Peer(model.NodeID(m.Node), messages.LogPath), l.newFrame(ctx, m.From))
	}
	return v.Action == restored.Accept
}

// record logs and persists what the message of a node has shown about this log.
func (l *Log) record(ctx *runtime.Context, node string, f restored.Finding) {
	if f.Lost != "" {
		ctx.Log().Warn(
			"the log of this node lacks entries that it once had; was its disk restored from an older state?",
			"reason", f.Lost, "told_by", node)
	}
	if f.Restored {
		l.noteRestored(ctx)
	}
	if f.Complete {
		ctx.Log().Info("the log of this node is complete again; it gets a new Raft id as soon as enough other voters "+
			"are available", "index", l.ownLog().Last)
	}
}

// noteRestored records in node.yaml whether the disk counts as restored.
func (l *Log) noteRestored(ctx *runtime.Context) {
	update := l.cfg.UpdateNode
	why := l.history.Restored()
	ctx.Offload(l.cfg.Steps.Append(messages.LogPath, func() any {
		return &restoredNoted{update(func(n *datadir.NodeFile) { n.RestoredDisk = why })}
	}))
}

type restoredNoted struct{ err error }

func (l *Log) onRestoredNoted(ctx *runtime.Context, m *restoredNoted) {
	if m.err != nil {
		ctx.Log().Error("cannot record in node.yaml that the disk of this node was restored", "error", m.err)
	}
}

// gaveUp is the outcome of recording that the log is given up.
type gaveUp struct{ reason, err error }

// giveUp ends this node's membership under its Raft id. The node starts again as a worker with its volumes, and follows
// the log under a new id. replacedFrom is the first entry that was committed here and is not in the cluster's log, or
// 0.
func (l *Log) giveUp(ctx *runtime.Context, node, why string, replacedFrom uint64) {
	l.givingUp = true
	update := l.cfg.UpdateNode
	reason := model.Errorf(model.CodeStaleEpoch, "follow the log",
		"the log of this node has lost entries or votes, as %s reports: %s. "+
			"The node starts again under a new Raft id; its volumes stay in use: %w", node, why, runtime.ErrStartAgain)
	ctx.Offload(func() any {
		return &gaveUp{reason, update(func(n *datadir.NodeFile) {
			n.GaveUpLog = why
			n.ReplacedFrom = replacedFrom
		})}
	})
}

func (l *Log) onGaveUp(ctx *runtime.Context, m *gaveUp) {
	if m.err != nil {
		ctx.Log().Error(
			"cannot record in node.yaml that the log of this node is given up; the next start will find out again",
			"error", m.err)
	}
	ctx.Runtime().Halt(m.reason)
}

// HasMark reports whether a log has the entry of a commit mark. starts are the masters in its catalog, which decide if
// the log has been truncated since. It may block.
func HasMark(w *wal.Log, starts []*messages.TermStart, mark datadir.CommitMark) bool {
	if term, err := w.Term(mark.Index); err == nil {
		return term == mark.Term
	}
	return mark.Index < w.First() && len(starts) > 0 && catalog.MayHaveEntry(starts, mark.Term, mark.Index)
}

// setTermStarts records the masters in the catalog.
func (l *Log) setTermStarts(starts []*messages.TermStart) {
	changed := len(starts) != len(l.termStarts) || (len(starts) > 0 && starts[0].Index != l.termStarts[0].Index)
	l.termStarts = starts
	if changed && l.cfg.TermStarts != nil {
		l.cfg.TermStarts.Store(new(starts))
	}
}
