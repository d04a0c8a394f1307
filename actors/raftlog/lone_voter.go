package raftlog

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/restored"
	"tiercel/messages"
)

// catchUpWithLearners is called every tick. After its start, a sole voter with learners (a "lone voter") fetches the
// entries that only they have, in case its own disk was restored from an older state. The function returns true while
// this node must not campaign. It campaigns when all learners have answered, or when the wait is over.
func (l *Log) catchUpWithLearners(ctx *runtime.Context) bool {
	if !l.loneVoter.Waiting() || !l.isSoleVoter() { // the fetched entries may have changed the voters
		l.loneVoter = restored.LoneVoter{}
		return false
	}
	// What was fetched is not durable yet, so the log would look shorter than it is about to be.
	if l.incomingSnapshot != nil || l.ready != nil {
		return true
	}
	silent := l.loneVoter.Finish(l.conf, l.peers.nodes, ctx.Now())
	if l.loneVoter.Waiting() {
		return true
	}
	// The log mark is a file outside the log that says how far the log was durable. If the log still ends before it,
	// acknowledged entries are lost. A master with that log would discard their content, which a recovery can save.
	if err := l.loneVoter.CheckEnd(l.ownLog().Last); err != nil {
		ctx.Runtime().Halt(err)
		return true
	}
	if len(silent) > 0 {
		ctx.Log().Warn("this node leads although its standby has not answered. "+
			"If the disk of this node was restored from an older state, changes that only the standby has will be "+
			"quarantined there", "silent", silent)
	}
	// A restored disk may have forgotten terms in which this node has led. Skip those that may have been used.
	l.raiseTerm(ctx)
	if err := l.node.Campaign(); err != nil {
		ctx.Log().Warn("this node cannot campaign; it tries again", "error", err)
	}
	return false
}

// continueCatchUp asks for the next missing entries as soon as the previous ones are on disk.
func (l *Log) continueCatchUp(ctx *runtime.Context) {
	if l.loneVoter.Waiting() {
		l.helloSentAt = time.Time{}
		l.sendHello(ctx)
	}
}

// sendMissing adds to a reply the entries that a lone voter lacks, in the form in which a leader would send them.
func (l *Log) sendMissing(ctx *runtime.Context, req, reply *messages.RaftMessages) {
	// Alone marks the answer to this request. The voter's wait for this learner does not end with an ordinary frame.
	reply.Alone = true
	lacks, contradicts := restored.Missing(req, l.ownLog())
	if !lacks {
		return
	}
	// This log has another term at the voter's last entry, so no entries of it can continue the voter's log.
	if contradicts {
		ctx.Log().Error("the logs of the only voter and of its standby contradict each other; "+
			"'tiercel takeover' keeps one log and quarantines the other",
			"voter", req.Node, "entry", req.Last, "term", l.termAt(req.Last), "term_there", req.LastTerm)
		return
	}
	kind := raftpb.MessageType_MsgApp
	// The voter's Raft would ignore a message with a lower term than its own.
	term := max(reply.Term, req.Term)
	m := &raftpb.Message{Type: &kind, From: &l.cfg.RaftID, To: &req.From, Term: &term}
	entries, err := l.storage.Entries(req.Last+1, reply.Last+1, maxMessageBytes.Get(ctx))
	if err == nil && len(entries) == 0 {
		return // they will have been read when the voter asks again
	}
	if err == nil {
		m.Index = &req.Last
		m.LogTerm = &req.LastTerm
		m.Commit = &l.committed
		m.Entries = entries
	} else {
		// The entries are truncated, so the voter needs a snapshot. m.Type points to kind.
		kind = raftpb.MessageType_MsgSnap
		if m.Snapshot, err = l.storage.Snapshot(); err != nil {
			l.maybeSnapshot(ctx)
			return // there will be a snapshot when the voter asks again
		}
	}
	data, err := proto.Marshal(m)
	if err != nil {
		ctx.Log().Error("a Raft message cannot be encoded", "error", err)
		return
	}
	reply.Messages = append(reply.Messages, data)
}
