package raftlog

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// history is what this member knows about the log beyond its own copy. A disk can come back in an older state: somebody
// restored a snapshot of a virtual machine, or the end of the log was cut off. The node itself cannot see that. The
// other members can, and each of their messages says what they know of this node's log.
type history struct {
	// floor is the newest entry that some member knows to be committed. A voter without it cannot be elected, unless no
	// voter that has it comes back (awaitCommitted).
	floor   logconf.Position
	awaited awaited
	// ends has the last entry of each member's log, by Raft id, as the member reported it.
	ends map[uint64]logconf.Position
	// reported has the newest committed entry that each member has reported, by Raft id.
	reported map[uint64]uint64
	// reportedTo has the newest committed entry that this node has reported to each member since its start.
	reportedTo map[uint64]uint64
	// firstTerms has the term of each member when this node first heard it after its start.
	firstTerms  map[uint64]uint64
	leaderTerm  uint64 // newest term whose leader this node has known
	lastAtStart uint64 // end of this log when the node started
	helloSentAt time.Time
	spare       bool // the leader has a quorum without this node
	// loss says which entries this log has lost; "" if none, or if it has fetched them again.
	loss      string
	lossSince time.Time
	lostUpTo  uint64 // the log had entries up to here
	// restored says why the disk counts as restored from an older state (datadir.NodeFile.RestoredDisk). It stays set
	// when the log is complete again, because the node may have given votes that it has forgotten.
	restored     string
	startedAt    uint64             // newest entry that was known to be committed when this node started
	replaced     bool               // the cluster has other entries in place of some that are committed here
	replacedBy   string             // the leader whose snapshot has shown that, or ""
	leaving      map[uint64]*leaver // members that want to give up their logs
	released     uint64             // the member that this leader allows to give up its log
	passedLeadAt time.Time          // when this leader last tried to transfer leadership
	givingUp     bool               // the log is being given up: no more messages under this Raft id
	hadLeader    bool               // there was a leader since this node started, or its term was raised
}

// leaver is a member that wants to give up its log.
type leaver struct {
	committed uint64          // newest committed entry at that time
	seen      map[uint64]bool // members that were heard since
}

func (l *Log) newLeaver() *leaver { return &leaver{l.committed, make(map[uint64]bool)} }

func newHistory() history {
	return history{
		reported: make(map[uint64]uint64), ends: make(map[uint64]logconf.Position), leaving: make(map[uint64]*leaver),
		reportedTo: make(map[uint64]uint64), firstTerms: make(map[uint64]uint64),
	}
}

// abstainIntervals is how long a voter that has lost entries keeps out of elections. If there is still no leader after
// that, the other voters are too few without it.
const abstainIntervals = 10

// newFrame returns a message to another member without Raft messages, but with what this node knows of the log.
func (l *Log) newFrame(ctx *runtime.Context, to uint64) *messages.RaftMessages {
	id := l.cfg.Identity()
	m := &messages.RaftMessages{
		ClusterId: string(id.ClusterID), Generation: id.Generation, From: l.cfg.RaftID, To: to,
		Node: string(ctx.Runtime().Node()),
		Term: l.state.GetTerm(), Remembered: l.history.reported[to],
		Leaving: l.history.replaced || l.history.loss+l.history.restored != "", Lagging: l.catalogLags(),
	}
	m.Last, m.LastTerm = l.end()
	// A follower reports nothing to a member before it has heard what that member remembers (see checkStart).
	_, known := l.history.firstTerms[to]
	if term := l.termAt(l.committed); term != 0 && (known || l.leading || l.leader == raft.None) {
		m.Committed, m.CommittedTerm = l.committed, term
		l.history.reportedTo[to] = l.committed
	}
	if l.leading {
		m.Leads = true
		m.Spare = l.canSpare(ctx, to)
		l.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
			if id == to {
				m.Confirmed = p.Match
			}
		})
	}
	return m
}

// canSpare reports whether a member may give up its log. The members that were heard since it asked, and that have this
// leader's log, must be a quorum without it. Members heard before may have failed together with it. Only one member at
// a time may do so: two could leave no quorum.
func (l *Log) canSpare(ctx *runtime.Context, member uint64) bool {
	leaver := l.history.leaving[member]
	if leaver == nil || l.history.released != member && logconf.Voter(l.conf, l.history.released) {
		return false
	}
	progress := l.progress(ctx)
	spare := logconf.Quorum(l.conf, func(id uint64) bool {
		return id != member && (id == l.cfg.RaftID ||
			leaver.seen[id] && progress[id].GetRecentlyActive() && progress[id].GetMatch() >= leaver.committed)
	})
	if spare {
		l.history.released = member
	}
	return spare
}

// transferLeadIfRestored transfers leadership to another voter if the disk of this node was restored. This node can
// only give up its log when another leader allows it.
func (l *Log) transferLeadIfRestored(ctx *runtime.Context) {
	d, self := &l.history, l.cfg.RaftID
	if d.restored != "" && l.alone() && l.ownTermDone {
		d.restored = "" // it is the only voter, so forgotten votes do no harm
		l.noteRestored(ctx, "")
	}
	if d.restored == "" || ctx.Now().Sub(d.passedLeadAt) < abstainIntervals*l.interval() {
		return
	}
	if d.leaving[self] == nil {
		d.leaving[self] = l.newLeaver()
	}
	best := l.successor(ctx)
	if best == 0 || !l.canSpare(ctx, self) {
		return // if all others want to give up their logs, too, one of them does so first
	}
	d.passedLeadAt = ctx.Now()
	if err := l.transfer(ctx, best); err != nil {
		ctx.Log().Info("cannot transfer leadership yet", "error", err)
		return
	}
	ctx.Log().Warn("transferring leadership: this node's disk was restored, so it needs a new Raft id",
		"reason", d.restored)
}

// termAt returns the term of an entry, or 0 if this node no longer has it or has not loaded it (storage.awaitsTerms).
func (l *Log) termAt(index uint64) uint64 {
	term, err := l.storage.Term(index)
	if err != nil {
		return 0
	}
	return term
}

// own describes the durable log of this node.
func (l *Log) own() logconf.Own {
	last, err := l.storage.LastIndex()
	if err != nil {
		last = l.committed
	}
	return logconf.Own{
		Term: l.state.GetTerm(), Last: last,
		Committed: logconf.Position{Term: l.termAt(l.committed), Index: l.committed}, TermAt: l.termAt,
	}
}

// lacksCommitted reports whether this log lacks a committed entry. Then this node must not lead.
func (l *Log) lacksCommitted() bool {
	own := l.own()
	return logconf.Position{Term: l.termAt(own.Last), Index: own.Last}.Before(l.history.floor)
}

// sendHello asks the other members what they know, as long as there is no leader. So a node learns that it has lost
// entries before it takes part in an election. A follower asks the members that it has not heard since its start,
// because only a former leader may know what this log once had.
func (l *Log) sendHello(ctx *runtime.Context) {
	now := ctx.Now()
	if l.leading || now.Sub(l.history.helloSentAt) < l.interval() {
		return
	}
	l.history.helloSentAt = now
	var notified []uint64
	for _, id := range slices.Concat(l.conf.Voters, l.conf.VotersOutgoing, l.conf.Learners) {
		if _, known := l.history.firstTerms[id]; known && l.leader != raft.None {
			continue
		}
		if node, known := l.peers.nodes[id]; known && id != l.cfg.RaftID && !slices.Contains(notified, id) {
			notified = append(notified, id)
			m := l.newFrame(ctx, id)
			m.Hello = true
			m.Alone = l.loneVoter.on
			ctx.Request(ctx.Runtime().Peer(node, messages.LogPath), m)
		}
	}
}

// learnFrom records what another member knows of the log. It returns false if this node must not act on the message's
// content, because its own log has lost entries.
func (l *Log) learnFrom(ctx *runtime.Context, m *messages.RaftMessages) bool {
	w := logconf.PeerView{
		Term: m.Term, Committed: logconf.Position{Term: m.CommittedTerm, Index: m.Committed}, Confirmed: m.Confirmed,
		Remembered: m.Remembered,
	}
	if l.history.awaited.over && !logconf.Voter(l.conf, m.From) {
		// a learner cannot be elected: entries that only learners have are given up, too
		w.Committed = logconf.Position{}
	}
	if l.history.floor.Before(w.Committed) {
		l.history.floor = w.Committed
	}
	l.history.ends[m.From] = logconf.Position{Term: m.LastTerm, Index: m.Last}
	l.history.reported[m.From] = max(l.history.reported[m.From], m.Committed)
	if _, known := l.history.firstTerms[m.From]; !known {
		l.history.firstTerms[m.From] = m.Term
		l.checkStart(ctx, m)
	}
	l.noteLeaving(m)
	if m.Hello {
		reply := l.newFrame(ctx, m.From)
		if m.Alone {
			l.sendMissing(ctx, m, reply)
		}
		ctx.Request(ctx.Runtime().Peer(model.NodeID(m.Node), messages.LogPath), reply)
	}
	l.noteLearner(ctx, m)
	own := l.own()
	l.compareWithPeer(ctx, m.Node, own, w)
	if !m.Leads || w.Term < own.Term {
		return true // only a leader knows whether the others are a quorum
	}
	l.history.spare = m.Spare
	switch {
	case l.history.loss != "" && m.Spare:
		l.giveUp(ctx, m.Node, l.history.loss, 0)
		return false
	case l.history.restored != "" && m.Spare && m.Confirmed >= l.history.startedAt:
		// Not earlier: entries that are committed here and not there must be kept (see compare).
		l.giveUp(ctx, m.Node, l.history.restored, 0)
		return false
	case l.history.loss != "" && m.Confirmed > own.Last:
		if ctx.Now().Sub(l.history.lossSince) > 2*silentIntervals*l.interval() {
			l.resetProgress(ctx, m)
		} else { // tell the leader that this node wants to give up its log; it may allow it
			ctx.Request(ctx.Runtime().Peer(model.NodeID(m.Node), messages.LogPath), l.newFrame(ctx, m.From))
		}
		return false
	}
	return true
}

// noteLeaving records that a member was heard, and whether it wants to give up its log.
func (l *Log) noteLeaving(m *messages.RaftMessages) {
	leaving := l.history.leaving
	for _, x := range leaving { // sets: the order does not matter
		x.seen[m.From] = true
	}
	switch {
	case !m.Leaving:
		delete(leaving, m.From)
		if l.history.released == m.From {
			l.history.released = 0
		}
	case leaving[m.From] == nil:
		leaving[m.From] = l.newLeaver()
	}
}

// compareWithPeer compares this log with what another member knows of it. If entries were lost, this node fetches them
// again. Until then it votes only for candidates that have them.
func (l *Log) compareWithPeer(ctx *runtime.Context, node string, own logconf.Own, w logconf.PeerView) {
	d := &l.history
	if why := logconf.Forgotten(own, w); why != "" {
		if d.loss == "" {
			d.lossSince = ctx.Now()
			ctx.Log().Warn(
				"the log of this node lacks entries that it once had; was its disk restored from an older state?",
				"reason", why, "told_by", node)
		}
		if d.restored == "" {
			d.restored = why
			l.noteRestored(ctx, why)
		}
		d.loss, d.lostUpTo = why, max(d.lostUpTo, w.Confirmed, w.Remembered)
	} else if d.loss != "" && own.Last >= d.lostUpTo {
		d.loss = ""
		ctx.Log().Info("the log of this node is complete again; it gets a new Raft id as soon as enough other voters "+
			"are available", "index", own.Last)
	}
}

// checkStart compares the log that this node started with to what another member remembers from before that start. A
// new leader may have sent the lost entries again by now, so that compareWithPeer finds nothing.
func (l *Log) checkStart(ctx *runtime.Context, m *messages.RaftMessages) {
	d := &l.history
	if d.restored != "" || m.Remembered <= max(d.lastAtStart, d.reportedTo[m.From]) || m.Remembered > l.own().Last {
		return
	}
	d.restored = fmt.Sprintf("it had entry %d, which is committed, and its log ended at entry %d when it started",
		m.Remembered, d.lastAtStart)
	ctx.Log().Warn("the log of this node lacked entries that it once had; was its disk restored from an older state?",
		"reason", d.restored, "told_by", m.Node)
	l.noteRestored(ctx, d.restored)
}

// noteRestored records in node.yaml that the disk was restored. At the next start the log may be complete, and nothing
// else would show it.
func (l *Log) noteRestored(ctx *runtime.Context, why string) {
	update := l.cfg.UpdateNode
	ctx.Offload(func() any {
		return &restoredNoted{update(func(n *datadir.NodeFile) { n.RestoredDisk = why })}
	})
}

type restoredNoted struct{ err error }

func (l *Log) onRestoredNoted(ctx *runtime.Context, m *restoredNoted) {
	if m.err != nil {
		ctx.Log().Error("cannot record in node.yaml that the disk of this node was restored", "error", m.err)
	}
}

// resetProgress makes the leader probe for the last index of this log. The leader assumes that this node still has the
// lost entries, and would never send them. A higher term ends that assumption.
func (l *Log) resetProgress(ctx *runtime.Context, m *messages.RaftMessages) {
	l.seeTerm(m.From, m.Term+1)
	l.advanceAll(ctx)
}

// abstains reports whether this node keeps out of elections because it has lost entries.
func (l *Log) abstains(now time.Time) bool {
	return l.history.loss+l.history.restored != "" && now.Sub(l.history.lossSince) < abstainIntervals*l.interval()
}

// gaveUp is the outcome of recording that the log is given up.
type gaveUp struct{ reason, err error }

// giveUp ends this node's membership under its Raft id. The node starts again as a worker with its volumes, and follows
// the log under a new id. replacedFrom is the first entry that was committed here and is not in the cluster's log, or
// 0.
func (l *Log) giveUp(ctx *runtime.Context, node, why string, replacedFrom uint64) {
	l.history.givingUp = true
	update := l.cfg.UpdateNode
	reason := model.Errorf(model.CodeStaleEpoch, "follow the log",
		"the log of this node has lost entries or votes, as %s reports: %s. "+
			"The node starts again under a new Raft id; its volumes stay in use: %w", node, why, runtime.ErrStartAgain)
	ctx.Offload(func() any {
		return &gaveUp{reason, update(func(n *datadir.NodeFile) { n.GaveUpLog, n.ReplacedFrom = why, replacedFrom })}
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
