package raftlog

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// This file is the transport between Raft and the other members of the group.
//
// Raft's messages travel in frames (messages.RaftMessages). A frame also names the sender's cluster and cluster
// generation, and says what the sender knows about both logs, from which a node learns that its own disk was restored
// from an older state. Raft trusts its peers and assumes that no disk ever goes back in time. So each incoming message
// is checked before Raft gets it. Dropping a message is always safe, because Raft tolerates their loss.

// peers is what this node knows about the other members. All maps are keyed by Raft id.
type peers struct {
	nodes          map[uint64]model.NodeID // the node that has the Raft id
	lastSeen       map[uint64]time.Time    // when its newest frame arrived
	snapshotSentAt map[uint64]time.Time    // when it was sent a snapshot that it has not confirmed yet
	fetching       map[uint64]uint64       // index of the snapshot that it is fetching, or has installed
	lagging        map[uint64]bool         // whether its catalog is too far behind for it to become master
}

func newPeers() peers {
	return peers{
		nodes:          make(map[uint64]model.NodeID),
		lastSeen:       make(map[uint64]time.Time),
		snapshotSentAt: make(map[uint64]time.Time),
		fetching:       make(map[uint64]uint64),
		lagging:        make(map[uint64]bool),
	}
}

// onLogMembers records which node has which Raft id, according to the catalog. The message may list only some nodes.
func (l *Log) onLogMembers(m *messages.LogMembers) {
	for _, p := range m.Peers {
		if p.RaftId != 0 {
			l.peers.nodes[p.RaftId] = model.NodeID(p.Node)
		}
	}
}

// openFrame is a frame that is being filled.
type openFrame struct {
	frame *messages.RaftMessages
	bytes int // of the encoded Raft messages in it
}

// send sends Raft's messages. Those for one member keep their order, and share as few frames as maxFrameBytes allows.
func (l *Log) send(ctx *runtime.Context, outgoing []*raftpb.Message) {
	if len(outgoing) == 0 {
		return
	}
	l.sentReads.Observe(outgoing) // invalidReason accepts confirmations only of these reads

	open := make(map[uint64]*openFrame)
	var recipients []uint64 // the keys of open in a fixed order, which the simulator needs
	for _, m := range outgoing {
		if !l.admitOutgoing(ctx, m) {
			continue
		}
		data, err := proto.Marshal(m)
		if err != nil {
			ctx.Log().Error("a Raft message cannot be encoded", "error", err)
			continue
		}

		to := m.GetTo()
		current := open[to]
		if current == nil {
			recipients = append(recipients, to)
		} else if current.bytes+len(data) > maxFrameBytes.Get(ctx) {
			l.sendFrame(ctx, to, current.frame)
			current = nil
		}
		if current == nil {
			current = &openFrame{frame: l.newFrame(ctx, to)}
			open[to] = current
		}
		current.frame.Messages = append(current.frame.Messages, data)
		current.bytes += len(data)
	}

	for _, to := range recipients {
		l.sendFrame(ctx, to, open[to].frame)
	}
}

func (l *Log) sendFrame(ctx *runtime.Context, to uint64, frame *messages.RaftMessages) {
	ctx.Request(ctx.Runtime().Peer(l.peers.nodes[to], messages.LogPath), frame)
}

// admitOutgoing reports whether a message of Raft may be sent. It also records votes and snapshots, which start timers.
func (l *Log) admitOutgoing(ctx *runtime.Context, m *raftpb.Message) bool {
	to := m.GetTo()
	if _, known := l.peers.nodes[to]; !known {
		return false // Raft repeats the message, and by then the catalog or a frame may have named the node
	}
	if to == l.cfg.RaftID {
		return false // keepContact addresses its heartbeats to all members, including this one
	}

	kind := m.GetType()
	votesForItself := kind == raftpb.MessageType_MsgVote
	grantsVote := kind == raftpb.MessageType_MsgVoteResp && !m.GetReject()
	if votesForItself || grantsVote {
		l.silence.recordVote(m.GetTerm(), ctx.Now()) // delays this node's next campaign
	}

	if l.mustWithhold(ctx, m) {
		return false
	}
	if kind == raftpb.MessageType_MsgSnap {
		l.noteSnapshotSent(ctx, to, m.GetSnapshot().GetMetadata().GetIndex())
	}
	return true
}

// onRaftMessages handles a frame from another member.
func (l *Log) onRaftMessages(ctx *runtime.Context, frame *messages.RaftMessages) {
	if !l.admitFrame(ctx, frame) {
		return
	}

	// A new learner has no catalog yet, so only the frame tells it where to send its replies.
	l.peers.nodes[frame.From] = model.NodeID(frame.Node)
	l.peers.lastSeen[frame.From] = ctx.Now()
	l.peers.lagging[frame.From] = frame.Lagging

	// The frame may show that this log has lost entries which it had confirmed. Raft cannot handle a leader that relies
	// on those entries, so this check comes first.
	if !l.learnFrom(ctx, frame) {
		return
	}
	for _, data := range frame.Messages {
		l.receiveRaftMessage(ctx, frame, data)
		if l.givingUp {
			return // the leader has replaced entries that are committed here, so this log must confirm nothing more
		}
	}

	l.checkContact(ctx) // the frame may have restored this leader's quorum
	if frame.Syncing {
		// The sender's disk is slow but working, so the requests that wait for it should not time out.
		l.onPeerSyncing(ctx, frame.From)
	}
	l.advanceAll(ctx)
	l.reportStandby(ctx)
}

// admitFrame reports whether a frame is for this member, in this cluster and cluster generation.
//
// The generation grows when an operator takes over, recovers or restores the cluster. The logs of two generations may
// have different entries with the same index and term, so Raft must never mix them. The older side has to stop.
func (l *Log) admitFrame(ctx *runtime.Context, frame *messages.RaftMessages) bool {
	identity := l.cfg.Identity()
	sameCluster := identity.ClusterID != "" && frame.ClusterId == string(identity.ClusterID)
	switch {
	case l.node == nil:
		return false // Raft has not started yet
	case frame.To != l.cfg.RaftID || !sameCluster:
		return false // the frame is for an earlier log of this node, or for a node that had this address before
	case frame.Generation < identity.Generation:
		// The sender is the older side. This reply makes it halt (onSuperseded).
		ctx.Reply(&messages.Superseded{
			ClusterId: string(identity.ClusterID), Generation: identity.Generation, Fork: identity.Fork,
			Node: string(ctx.Runtime().Node()),
		})
		return false
	case frame.Generation > identity.Generation:
		l.onSuperseded(ctx, frame.ClusterId, frame.Generation, "") // a frame does not carry the fork id
		return false
	}
	return true
}

// receiveRaftMessage decodes one message of a frame, and passes it to Raft if all checks allow that.
func (l *Log) receiveRaftMessage(ctx *runtime.Context, frame *messages.RaftMessages, data []byte) {
	var m raftpb.Message
	err := messages.FromPeer.Decode(data, &m)
	if err != nil || m.GetFrom() != frame.From || m.GetTo() != l.cfg.RaftID {
		ctx.Log().Warn("a Raft message was refused", "node", frame.Node, "error", err)
		return
	}

	// Raft would confirm a leader's entries below the local commit index without comparing them. They can differ if the
	// voters that elected that leader had restored disks.
	if l.interceptOverlap(ctx, frame, &m) {
		return
	}
	if l.interceptVoteRequest(ctx, frame.Node, &m) {
		return
	}
	// Raft answers the heartbeat of an older term with its own term, which deposes that leader. A restored member that
	// has skipped terms while it was alone needs this. A commit index beyond its log must not keep the heartbeat away.
	if m.GetType() == raftpb.MessageType_MsgHeartbeat && m.GetTerm() < l.node.BasicStatus().GetTerm() {
		m.Commit = nil
	}
	if reason := l.invalidReason(&m); reason != "" {
		ctx.Log().Warn("a Raft message was refused", "node", frame.Node, "kind", m.GetType().String(), "reason", reason)
		return
	}
	l.step(ctx, &m)
}

// interceptVoteRequest returns true if m requests a vote or a pre-vote that this node must deny, whatever Raft thinks.
//
// Raft compares the candidate's log only with the local one, and both may have lost the same committed entry. So the
// vote is denied if the candidate lacks an entry that any member has reported as committed. It is also denied for a
// while after this node has found that its own disk was restored, so that the intact voters decide the election if they
// are enough, and to a candidate that has contradicted the entries committed here.
func (l *Log) interceptVoteRequest(ctx *runtime.Context, node string, m *raftpb.Message) bool {
	if !isVoteRequest(m) {
		return false
	}
	candidateEnd := logconf.Position{Term: m.GetLogTerm(), Index: m.GetIndex()}
	if l.history.Supports(candidateEnd, ctx.Now()) && !l.history.Rival(m.GetFrom()) {
		return false
	}
	// In place of a vote, the candidate gets an empty frame, which tells it what this node knows about the log.
	ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.LogPath), l.newFrame(ctx, m.GetFrom()))
	return true
}

// isVoteRequest reports whether m requests a vote or a pre-vote.
func isVoteRequest(m *raftpb.Message) bool {
	return m.GetType() == raftpb.MessageType_MsgVote || m.GetType() == raftpb.MessageType_MsgPreVote
}

// invalidReason returns why a message could make Raft panic or corrupt its state, or "" if it is safe.
func (l *Log) invalidReason(m *raftpb.Message) string {
	lastIndex, err := l.storage.LastIndex()
	if err != nil {
		return err.Error()
	}
	// A leader panics if a majority confirms a read that it has not begun. The check uses Raft's own state, because
	// l.leading and l.term lag behind it while a Ready is being persisted.
	status := l.node.BasicStatus()
	if status.RaftState == raft.StateLeader {
		if reason := l.sentReads.Refusal(m, status.GetTerm()); reason != "" {
			return reason
		}
	}
	return logconf.Refusal(m, l.cfg.RaftID, lastIndex)
}

// step passes a valid message to Raft, except for a possible second vote in a term and a snapshot that is not here yet.
func (l *Log) step(ctx *runtime.Context, m *raftpb.Message) {
	l.succession.observe(m, l.term, ctx.Now()) // only for the event that reports how the next master was elected

	switch m.GetType() {
	case raftpb.MessageType_MsgVote, raftpb.MessageType_MsgPreVote:
		// If this node's disk was restored, Raft has forgotten its votes, and could elect a second leader in one term.
		// So the node does not vote in the term of the newest leader that it knows; a pre-vote elects nobody, and may
		// pass. If it may have voted in the term before its start, skipUsedTerms raises its own term, and Raft then
		// rejects the request.
		if m.GetType() == raftpb.MessageType_MsgVote && l.history.HadLeader(m.GetTerm()) {
			return
		}
		l.skipUsedTerms(ctx, m)

	case raftpb.MessageType_MsgApp, raftpb.MessageType_MsgHeartbeat, raftpb.MessageType_MsgSnap:
		if m.GetTerm() >= l.term { // a deposed leader must not delay an election
			l.silence.leaderSeen(ctx.Now())
		}
		// The message only refers to a snapshot. Raft would confirm it immediately, so it gets the message only after
		// the catalog has fetched and installed the content (finishInstall). beginInstall is false for an outdated
		// snapshot, which Raft does not install.
		if m.GetType() == raftpb.MessageType_MsgSnap && l.beginInstall(ctx, m) {
			return
		}
	}
	l.stepRaft(m)
}

// stepRaft passes a message to Raft without any check.
func (l *Log) stepRaft(m *raftpb.Message) {
	_ = l.node.Step(m) // an error only says that Raft has ignored the message, such as a non-member's response
	if l.loneVoter.Waiting() {
		// This sole voter is fetching lost entries from a learner, which sends them in the form in which a leader
		// would. Raft must not keep treating that learner as the leader.
		_ = l.node.ForgetLeader() // never fails
	}
}

// onSuperseded handles the news that the cluster has a higher generation: it has continued without this node, whose
// log may have diverged. The node records that in node.yaml, so that it cannot start with this log again, and then
// halts. fork is the id of the new generation, or "" if that is unknown.
func (l *Log) onSuperseded(ctx *runtime.Context, clusterID string, generation uint64, fork string) {
	identity := l.cfg.Identity()
	if clusterID != string(identity.ClusterID) || generation <= identity.Generation {
		return // from another cluster, or about a generation that this node already has
	}
	if !logconf.Contains(l.conf, l.cfg.RaftID) {
		return // on a node that is neither voter nor learner, the member actor handles the new generation
	}
	update := l.cfg.UpdateNode
	ctx.Offload(func() any {
		return &supersededNoted{update(func(n *datadir.NodeFile) { n.Supersede(generation, fork) })}
	})
}

// supersededNoted is the result of recording the higher cluster generation in node.yaml.
type supersededNoted struct{ err error }

// onSupersededNoted halts the node, whether or not node.yaml could be written.
func (l *Log) onSupersededNoted(ctx *runtime.Context, m *supersededNoted) {
	if m.err != nil {
		ctx.Runtime().Halt(m.err)
		return
	}
	ctx.Runtime().Halt(l.cfg.Identity().SupersededError())
}
