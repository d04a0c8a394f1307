package raftlog

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// progress returns what the leader knows of each member, including itself, by Raft id. The result is empty on other
// nodes. CaughtUp counts entries, and decides who may vote or lead. Behind measures time (lag.go), and decides who
// counts as working.
func (l *Log) progress(ctx *runtime.Context) map[uint64]*messages.LogProgress {
	out := make(map[uint64]*messages.LogProgress)
	if l.node == nil || !l.leading {
		return out
	}
	due := l.commitTimes.due(ctx.Now(), l.contactWindow(), l.committed)
	l.node.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		out[id] = &messages.LogProgress{
			RaftId: id, Match: p.Match, Learner: kind == raft.ProgressTypeLearner, RecentlyActive: l.inContact(ctx, id),
			// In a state other than StateReplicate, Raft is still probing where the member's log matches, or is sending
			// it a snapshot.
			CaughtUp: (p.Match+caughtUpEntries.Get(ctx) >= l.committed && p.State == tracker.StateReplicate) ||
				id == l.cfg.RaftID,
			Behind: p.Match < due && id != l.cfg.RaftID,
		}
		if seenAt, ok := l.peers.lastSeen[id]; ok {
			out[id].SilentMs = ctx.Now().Sub(seenAt).Milliseconds()
		}
	})
	return out
}

// onChangeVoters proposes one change of the voters. The master decides which change; this actor refuses it if it could
// lose the quorum.
func (l *Log) onChangeVoters(ctx *runtime.Context, m *messages.ChangeVoters) {
	err := l.proposeVoters(ctx, m)
	ctx.Reply(&messages.ChangeVotersReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
	l.advanceAll(ctx)
}

func (l *Log) proposeVoters(ctx *runtime.Context, m *messages.ChangeVoters) error {
	if err := l.refuseProposal(); err != nil {
		return err
	}
	progress := l.progress(ctx)
	if err := l.checkVoterChange(m, progress); err != nil {
		return err
	}
	change := logconf.Change(l.conf, m.Voters, m.Learners)
	// The configuration is already as requested, so a repeated request succeeds.
	if change == nil {
		return nil
	}
	// Raft would replace a second change by an empty entry, and return no error.
	if l.changePending() || logconf.Joint(l.conf) {
		return model.Errorf(model.CodeConflict, "change voters", "another change of the voters is in progress")
	}
	match := func(id uint64) uint64 { return progress[id].GetMatch() }
	// A standby is removed only after its successor has every acknowledged write. Until then this fails, and the master
	// repeats the change.
	if err := l.replacement.Prepare(ctx.Now(), l.conf, slices.Concat(m.Voters, m.Learners), match); err != nil {
		return err
	}
	// For people who read the log.
	change.Context = []byte(m.Cause)
	if err := l.node.ProposeConfChange(change); err != nil {
		return model.Errorf(model.CodeOverloaded, "change voters", "the log accepts no commands at the moment: %w", err)
	}
	l.confChangeIndex = math.MaxUint64 // only the next Ready shows where the log ends
	ctx.Log().Info("the voters are being changed", "voters", m.Voters, "learners", m.Learners, "cause", m.Cause)
	return nil
}

// changePending reports whether a change that this node has proposed may still be applied.
func (l *Log) changePending() bool { return l.confChangeIndex > l.applied }

// checkVoterChange checks a change against docs/design.md "Voters": there are no fewer voters unless AllowFewer is set,
// new ones are learners that have caught up, and the voters in contact are a majority of the new set.
func (l *Log) checkVoterChange(m *messages.ChangeVoters, progress map[uint64]*messages.LogProgress) error {
	const op = "change voters"
	if len(m.Voters) == 0 || (len(m.Voters) < len(l.conf.Voters) && !m.AllowFewer) {
		return model.Errorf(model.CodeConflict, op,
			"%d voters instead of %d: the set is never shrunk by itself", len(m.Voters), len(l.conf.Voters))
	}
	live := 0
	stay := 0
	for _, id := range m.Voters {
		switch p := progress[id]; {
		case slices.Contains(l.conf.Voters, id):
			stay++
			if p.GetRecentlyActive() {
				live++
			}
		case p == nil || !p.CaughtUp || !p.RecentlyActive:
			return model.Errorf(model.CodeConflict, op,
				"the node with Raft id %x is not a learner that has caught up", id)
		}
	}
	// From one voter to several there is no majority without the new ones, so these count as live: they have just been
	// checked. If more than one voter stays, a majority of those must be live as well.
	if added := len(m.Voters) - stay; live+added <= len(m.Voters)/2 || (stay > 1 && live <= stay/2) {
		return model.Errorf(model.CodeConflict, op, "only %d of the %d voters that stay are live", live, stay)
	}
	return nil
}

// onTransfer transfers leadership to another voter if that voter has caught up.
func (l *Log) onTransfer(ctx *runtime.Context, m *messages.TransferLeadership) {
	err := l.transfer(ctx, m.RaftId)
	ctx.Reply(&messages.TransferLeadershipReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
	l.advanceAll(ctx)
}

// successor returns the best candidate among the other voters that could lead now, or 0. The master ranks the
// candidates; a lower rank is better, and a voter without one comes last. The conditions are those of transfer.
func (l *Log) successor(ctx *runtime.Context) (best uint64) {
	progress := l.progress(ctx)
	rank := func(id uint64) uint32 {
		if rank, ok := l.silence.ranks[id]; ok {
			return rank
		}
		return math.MaxUint32
	}
	for _, id := range l.conf.Voters {
		if id != l.cfg.RaftID && !l.history.Leaving(id) && !l.peers.lagging[id] &&
			progress[id].GetRecentlyActive() && progress[id].GetCaughtUp() && (best == 0 || rank(id) < rank(best)) {
			best = id
		}
	}
	return best
}

func (l *Log) transfer(ctx *runtime.Context, to uint64) error {
	const op = "transfer leadership"
	if l.node == nil || !l.leading {
		return model.Errorf(model.CodeNoMaster, op, "this node does not lead the log")
	}
	p := l.progress(ctx)[to]
	switch {
	case to == l.cfg.RaftID:
		return nil
	case !slices.Contains(l.conf.Voters, to):
		return model.Errorf(model.CodeConflict, op, "the node does not vote")
	case l.history.Leaving(to):
		return model.Errorf(model.CodeConflict, op,
			"the disk of the node was restored from an older state; it votes again in a moment, under a new Raft id")
	case l.peers.lagging[to]:
		return model.Errorf(model.CodeConflict, op,
			"the node's catalog is behind its log; if that lasts, check the disk of its index")
	case !p.GetRecentlyActive():
		return model.Errorf(model.CodeConflict, op, "the node has been silent for %d ms", p.GetSilentMs())
	case !p.GetCaughtUp(): // during the transfer Raft takes no proposals until the other voter has all entries
		return model.Errorf(model.CodeConflict, op, "the node's log is at %d, behind %d", p.GetMatch(), l.committed)
	}
	l.node.TransferLeader(to)
	return nil
}

func (l *Log) onDescribe(ctx *runtime.Context, m *messages.DescribeLog) {
	conf, err := proto.Marshal(l.conf)
	if err != nil {
		ctx.Log().Error("the voters cannot be encoded", "error", err)
	}
	reply := &messages.DescribeLogReply{
		Header: messages.ReplyHeader(m.Header), Term: l.term, Leading: l.leading && !l.silence.cutOff, Leader: l.leader,
		ConfState: conf, Committed: l.committed, Applied: l.applied, RaftId: l.cfg.RaftID,
	}
	progress := l.progress(ctx)
	for _, id := range slices.Concat(l.conf.Voters, l.conf.Learners) {
		if p := progress[id]; p != nil {
			reply.Progress = append(reply.Progress, p)
		}
	}
	ctx.Reply(reply)
}
