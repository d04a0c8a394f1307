package raftlog

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// keepContact is called every tick. Raft sends nothing while a Ready is being persisted, which takes seconds on a
// saturated disk. So a leader sends its own heartbeats meanwhile, and a follower its own responses, but only if the
// disk has made progress since the last ones: a node with a hung disk must fall silent.
//
// These messages carry only a durable term. They commit no entry and confirm no read.
func (l *Log) keepContact(ctx *runtime.Context) {
	// Without an append in flight, Raft sends its own messages. With newTerm, this append is what makes the term
	// durable, so no message may carry that term yet.
	if !l.diskBusy || l.ready == nil || l.ready.newTerm {
		return
	}
	now := ctx.Now()
	status := l.node.BasicStatus()
	stall := ctx.Runtime().DiskProgress().WriteStall(l.ready.since, now)
	quiet := now.Sub(l.ready.contactAt)
	// With stall >= quiet, the disk has completed nothing since the last messages. If the terms differ, Raft has
	// adopted one that is not even in the pending Ready.
	if quiet < l.heartbeatInterval()/2 || stall >= quiet || status.GetTerm() != l.state.GetTerm() {
		return
	}
	l.ready.contactAt = now
	var out []*raftpb.Message
	add := func(kind raftpb.MessageType, to uint64) {
		out = append(out, &raftpb.Message{Type: &kind, From: &l.cfg.RaftID, To: &to, Term: new(status.GetTerm())})
	}
	switch {
	case status.RaftState == raft.StateLeader:
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, _ tracker.Progress) {
			add(raftpb.MessageType_MsgHeartbeat, id)
		})
	case status.Lead != raft.None && now.Sub(l.silence.leaderSeenAt) < l.heartbeatInterval():
		// Only a follower that still hears its leader responds. Otherwise it would hide a broken link from that leader.
		add(raftpb.MessageType_MsgHeartbeatResp, status.Lead)
	}
	l.send(ctx, out)
	l.reportBusy(ctx)
}

// syncing reports whether keepContact has found, within the last tick, that an append waits for a working disk.
// contactAt equals since until keepContact has sent messages for this append.
func (l *Log) syncing(ctx *runtime.Context) bool {
	r := l.ready
	return r != nil && r.contactAt.After(r.since) && ctx.Now().Sub(r.contactAt) < l.cfg.Tick
}

// onPeerSyncing counts the busy disk of a voter or the standby as progress. Other learners do not count, because no
// request waits for them; the peers of a sole voter are its standbys. While this node waits for its own disk, only
// keepContact reports progress, so that a working peer cannot hide a hung disk here.
func (l *Log) onPeerSyncing(ctx *runtime.Context, id uint64) {
	if l.ready == nil && (logconf.Voter(l.conf, id) || l.isSoleVoter()) {
		l.reportBusy(ctx)
	}
}

// reportBusy sends Progress for the waiting reads. The coordinator gets one without requests, for all its proposals.
// Progress extends their timeouts, so none is sent if something other than a busy disk keeps this node from serving
// them.
func (l *Log) reportBusy(ctx *runtime.Context) {
	if l.refuseProposal() != nil || l.catalogLags() {
		return
	}
	var readers runtime.Requesters
	for _, id := range slices.Sorted(maps.Keys(l.pendingReads)) {
		readers.Add(l.pendingReads[id].from, l.pendingReads[id].request)
	}
	readers.Progress(ctx)
	ctx.Progress(ctx.Runtime().Local(messages.CoordinatorPath))
}
