package raftlog

import (
	"cmp"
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

// peers are the other members of the group, by Raft id.
type peers struct {
	nodes    map[uint64]model.NodeID
	lastSeen map[uint64]time.Time // when each was heard last
	sent     map[uint64]time.Time // when each was sent a snapshot that it has not confirmed
	fetching map[uint64]uint64    // index of the snapshot that each is fetching, or has installed
	lagging  map[uint64]bool      // catalogLags of each, as last reported
}

func newPeers() peers {
	return peers{
		nodes: make(map[uint64]model.NodeID), lastSeen: make(map[uint64]time.Time), sent: make(map[uint64]time.Time),
		fetching: make(map[uint64]uint64), lagging: make(map[uint64]bool),
	}
}

// onLogMembers stores which node has which Raft id, as the catalog's rows say.
func (l *Log) onLogMembers(m *messages.LogMembers) {
	for _, p := range m.Peers {
		if p.RaftId != 0 {
			l.peers.nodes[p.RaftId] = model.NodeID(p.Node)
		}
	}
}

// send sends Raft's messages, those for one member together.
func (l *Log) send(ctx *runtime.Context, out []*raftpb.Message) {
	if len(out) == 0 {
		return
	}
	l.sentReads.Observe(out)
	type frame struct {
		m     *messages.RaftMessages
		bytes int
	}
	var order []uint64
	frames := make(map[uint64]*frame)
	flush := func(to uint64) {
		if f := frames[to]; len(f.m.Messages) > 0 {
			ctx.Request(ctx.Runtime().Peer(l.peers.nodes[to], messages.LogPath), f.m)
		}
	}
	for _, m := range out {
		to := m.GetTo()
		if _, known := l.peers.nodes[to]; !known || to == l.cfg.RaftID {
			continue // its node is not known yet; Raft repeats the message
		}
		if t := m.GetType(); t == raftpb.MessageType_MsgVote || t == raftpb.MessageType_MsgVoteResp && !m.GetReject() {
			l.silence.voted(m.GetTerm(), ctx.Now())
		}
		if l.withheld(ctx, m) {
			continue
		}
		if m.GetType() == raftpb.MessageType_MsgSnap {
			l.noteSnapshotSent(ctx, to, m.GetSnapshot().GetMetadata().GetIndex())
		}
		data, err := proto.Marshal(m)
		if err != nil {
			ctx.Log().Error("a Raft message cannot be encoded", "error", err)
			continue
		}
		f := frames[to]
		if f == nil || f.bytes+len(data) > maxFrameBytes.Get(ctx) {
			if f == nil {
				order = append(order, to)
			} else {
				flush(to)
			}
			f = &frame{m: l.newFrame(ctx, to)}
			frames[to] = f
		}
		f.m.Messages = append(f.m.Messages, data)
		f.bytes += len(data)
	}
	for _, to := range order {
		flush(to)
	}
}

// onRaftMessages handles the messages of another member.
func (l *Log) onRaftMessages(ctx *runtime.Context, m *messages.RaftMessages) {
	id := l.cfg.Identity()
	switch {
	case l.node == nil || m.To != l.cfg.RaftID || id.ClusterID == "" || m.ClusterId != string(id.ClusterID):
		return // meant for a node that had this address before, or from another cluster
	case m.Generation < id.Generation:
		ctx.Reply(&messages.Superseded{
			ClusterId: string(id.ClusterID), Generation: id.Generation, Fork: id.Fork,
			Node: string(ctx.Runtime().Node()),
		})
		return
	case m.Generation > id.Generation:
		l.onSuperseded(ctx, m.ClusterId, m.Generation, "")
		return
	}
	l.peers.nodes[m.From] = model.NodeID(m.Node)
	l.peers.lastSeen[m.From], l.peers.lagging[m.From] = ctx.Now(), m.Lagging
	if !l.learnFrom(ctx, m) {
		return
	}
	for _, data := range m.Messages {
		var msg raftpb.Message
		err := messages.FromPeer.Decode(data, &msg)
		if err != nil || msg.GetFrom() != m.From || msg.GetTo() != l.cfg.RaftID {
			ctx.Log().Warn("a Raft message was refused", "node", m.Node, "error", err)
			continue
		}
		if l.compare(ctx, m, &msg) || l.deniesVote(ctx, m.Node, &msg) {
			if l.givingUp {
				return
			}
			continue
		}
		if why := l.refusal(&msg); why != "" {
			ctx.Log().Warn("a Raft message was refused", "node", m.Node, "kind", msg.GetType().String(), "reason", why)
			continue
		}
		l.step(ctx, &msg)
	}
	l.checkContact(ctx)
	if m.Syncing {
		l.onPeerSyncing(ctx, m.From)
	}
	l.advanceAll(ctx)
	l.reportStandby(ctx)
}

// deniesVote reports whether a candidate gets no vote, because it lacks a committed entry that this node may have lost,
// too, or because this node keeps out of elections.
func (l *Log) deniesVote(ctx *runtime.Context, node string, m *raftpb.Message) bool {
	if t := m.GetType(); t != raftpb.MessageType_MsgVote && t != raftpb.MessageType_MsgPreVote {
		return false
	}
	if l.history.Supports(logconf.Position{Term: m.GetLogTerm(), Index: m.GetIndex()}, ctx.Now()) {
		return false
	}
	ctx.Request(ctx.Runtime().Peer(model.NodeID(node), messages.LogPath), l.newFrame(ctx, m.GetFrom()))
	return true
}

// refusal returns why a message must not reach Raft, or "".
func (l *Log) refusal(m *raftpb.Message) string {
	last, err := l.storage.LastIndex()
	if err != nil {
		return err.Error()
	}
	// Raft's own state, because l.leading lags while a Ready is being persisted.
	if status := l.node.BasicStatus(); status.RaftState == raft.StateLeader {
		if why := l.sentReads.Refusal(m, status.GetTerm()); why != "" {
			return why
		}
	}
	return logconf.Refusal(m, l.cfg.RaftID, last)
}

func (l *Log) step(ctx *runtime.Context, m *raftpb.Message) {
	l.succession.observe(m, l.term, ctx.Now())
	switch m.GetType() {
	case raftpb.MessageType_MsgVote, raftpb.MessageType_MsgPreVote:
		if m.GetType() == raftpb.MessageType_MsgVote && l.history.HadLeader(m.GetTerm()) {
			return // that term has had its leader, perhaps by a vote that this node has forgotten
		}
		l.skipUsedTerms(ctx, m)
	case raftpb.MessageType_MsgApp, raftpb.MessageType_MsgHeartbeat, raftpb.MessageType_MsgSnap:
		if m.GetTerm() >= l.term {
			l.silence.leaderSeen(ctx.Now())
		}
		if m.GetType() == raftpb.MessageType_MsgSnap && l.beginInstall(ctx, m) {
			return // Raft gets the message when the catalog has the snapshot
		}
	}
	l.stepRaft(m)
}

// stepRaft gives Raft a message. Raft's errors only say that a message is outdated or from a node that is no member.
func (l *Log) stepRaft(m *raftpb.Message) {
	_ = l.node.Step(m)
	if l.loneVoter.Waiting() {
		_ = l.node.ForgetLeader() // the sender of missing entries is not a leader
	}
}

// onSuperseded stops this process if it is a member of the log and sees a higher generation: the cluster was taken over
// while this node was offline, and its log may be a fork.
func (l *Log) onSuperseded(ctx *runtime.Context, cluster string, generation uint64, fork string) {
	id := l.cfg.Identity()
	if cluster != string(id.ClusterID) || generation <= id.Generation || !logconf.Contains(l.conf, l.cfg.RaftID) {
		return
	}
	update := l.cfg.UpdateNode
	ctx.Offload(func() any {
		return &supersededNoted{update(func(n *datadir.NodeFile) { n.Supersede(generation, fork) })}
	})
}

// supersededNoted is the outcome of recording the higher generation in node.yaml.
type supersededNoted struct{ err error }

func (l *Log) onSupersededNoted(ctx *runtime.Context, m *supersededNoted) {
	ctx.Runtime().Halt(cmp.Or[error](m.err, l.cfg.Identity().SupersededError()))
}
