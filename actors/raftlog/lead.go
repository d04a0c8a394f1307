package raftlog

import (
	"encoding/binary"
	"maps"
	"slices"

	"go.etcd.io/raft/v3"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// updateLeader tracks the current leader. A new leader holds back reads until an entry from its term is applied.
func (l *Log) updateLeader(ctx *runtime.Context, s *raft.SoftState) {
	// Raft sets the SoftState of a Ready only if the leader or this node's role has changed.
	if s == nil {
		return
	}
	term := l.node.BasicStatus().GetTerm()
	if s.Lead != raft.None {
		l.history.SawLeader(term)
	}
	leading := s.RaftState == raft.StateLeader
	if leading == l.leading && s.Lead == l.leader && term == l.term {
		return
	}
	if leading && !l.leading {
		// Elected forgets which members wanted to give up their logs; those that still do will say so again. A quorum
		// has just voted for this node, so all voters count as heard now. Otherwise it could count as cut off
		// immediately.
		l.history.Elected()
		for _, id := range slices.Concat(l.conf.GetVoters(), l.conf.GetVotersOutgoing()) {
			l.peers.lastSeen[id] = ctx.Now()
		}
	}
	l.leader = s.Lead
	l.term = term
	l.leading = leading
	// The rest belongs to one term of leadership: its first entry, the commands that it has proposed, the entries that
	// it has read for followers, and the snapshots that they were fetching.
	l.ownTermIndex = 0
	l.ownTermApplied = false
	l.encodedPuts = nil
	l.storage.pieces = nil
	clear(l.peers.fetching)
	if !leading {
		l.silence.cutOff = false
		l.dropReads(ctx)
	}
	l.announceLeadership(ctx)
}

// dropReads refuses all waiting reads, in the order in which they arrived.
func (l *Log) dropReads(ctx *runtime.Context) {
	waiting := l.heldReads
	for _, id := range slices.Sorted(maps.Keys(l.pendingReads)) {
		waiting = append(waiting, l.pendingReads[id])
	}
	l.heldReads = nil
	clear(l.pendingReads)
	for _, r := range waiting {
		l.refuseRead(ctx, r, model.CodeNoMaster, "this node no longer leads the log")
	}
}

func (l *Log) announceLeadership(ctx *runtime.Context) {
	l.leaderless.reported = "" // this message replaces the reason, so it must be reported again
	ctx.Send(ctx.Runtime().Local(messages.NodePath), &messages.LeadershipChanged{
		Leader: string(l.nodeOf(ctx, l.leader)), Term: l.term, Leading: l.leading && !l.silence.cutOff,
		OwnTermApplied: l.ownTermApplied, Election: l.succession.election,
	})
}

func (l *Log) nodeOf(ctx *runtime.Context, id uint64) model.NodeID {
	if id == l.cfg.RaftID {
		return ctx.Runtime().Node()
	}
	return l.peers.nodes[id]
}

// onApplied records how far the catalog has applied the log. Waiting reads start when an entry of the leader's own term
// is applied.
func (l *Log) onApplied(ctx *runtime.Context, m *messages.EntriesApplied) {
	if l.node == nil || m.Applied < l.applied {
		return // meant for this actor before its restart; the catalog reports its position again
	}
	l.applied = m.Applied
	l.setTermStarts(m.TermStarts)
	// rebuilds counts the attempts to rebuild the catalog's index since it last applied an entry. While one is pending,
	// attached is false. A confirmation then comes from the old index, and does not show that the rebuild has helped.
	if l.attached {
		l.rebuilds = 0
	}
	if l.leading && !l.ownTermApplied && l.ownTermIndex != 0 && l.applied >= l.ownTermIndex {
		l.ownTermApplied = true
		// This records the cause and the duration of the election, which the announcement below reports.
		l.succession.win(l.term, ctx.Now())
		held := l.heldReads
		l.heldReads = nil
		for _, r := range held {
			l.startRead(r)
		}
		l.announceLeadership(ctx)
	}
	l.advanceAll(ctx)
}

// startRead asks Raft to confirm with a quorum that this node leads. Raft returns the read's id, as 8 bytes, with the
// result.
func (l *Log) startRead(r readRequest) {
	l.lastReadID++
	l.pendingReads[l.lastReadID] = r
	l.node.ReadIndex(binary.BigEndian.AppendUint64(nil, l.lastReadID))
}

// finishReads answers the reads that a quorum has confirmed. It skips those that dropReads has refused meanwhile.
func (l *Log) finishReads(ctx *runtime.Context, states []raft.ReadState) {
	for _, s := range states {
		if len(s.RequestCtx) != 8 {
			continue
		}
		id := binary.BigEndian.Uint64(s.RequestCtx)
		r, ok := l.pendingReads[id]
		if !ok {
			continue
		}
		delete(l.pendingReads, id)
		ctx.Send(r.from, &messages.ReadIndexReply{
			Header: &messages.Header{Request: r.request}, Index: s.Index, Term: l.term,
		})
	}
}
