package raftlog

import (
	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// onPollLeader reports which leader this node follows. It replies from memory, so reads do not wait for a sync. The
// leader adds an unconfirmed read index, and passes the poll's lookup to its catalog.
func (l *Log) onPollLeader(ctx *runtime.Context, m *messages.PollLeader) {
	reply := &messages.PollLeaderReply{
		Header: messages.ReplyHeader(m.Header), Node: string(ctx.Runtime().Node()), RaftId: l.cfg.RaftID,
		Generation: l.cfg.Identity().Generation,
	}
	if l.node == nil {
		ctx.Reply(reply)
		return
	}
	// Raft's own state is ahead of l.term and l.leader while a Ready is being persisted.
	status := l.node.BasicStatus()
	reply.Term = status.GetTerm()
	reply.Leader = status.Lead
	if status.RaftState == raft.StateLeader && reply.Term == l.term && l.ownTermApplied && !l.silence.cutOff &&
		len(l.conf.VotersOutgoing) == 0 {
		reply.Index = l.revealedIndex()
		for _, id := range l.conf.Voters {
			reply.Voters = append(reply.Voters, &messages.Peer{RaftId: id, Node: string(l.nodeOf(ctx, id))})
		}
	}
	ctx.Reply(reply)
	if reply.Index != 0 && len(m.Items) > 0 {
		ctx.Forward(ctx.Runtime().Local(messages.CatalogPath),
			&messages.Lookup{Header: m.Header, MinApplied: reply.Index, Items: m.Items})
	}
}

// revealedIndex returns an index that covers every entry whose effect a client can have seen under this leader.
func (l *Log) revealedIndex() uint64 {
	if l.directIndex != 0 {
		// The catalog may have published an index that was ahead of this log, and was then rebuilt.
		return max(l.directIndex, min(l.cfg.Published(), l.committed))
	}
	// Followers learn of a commit only from the messages of a Ready, and l.state is that of the newest one.
	return max(l.committed, l.state.GetCommit())
}
