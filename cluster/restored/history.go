package restored

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"tiercel/cluster/logconf"
	"tiercel/messages"
)

// History is what one member knows about the log beyond its own copy. Members are identified by their Raft ids.
type History struct {
	self     uint64
	interval time.Duration // between two heartbeats of a leader

	// floor is the newest entry that some member knows to be committed. A voter without it cannot be elected, unless no
	// voter that has it comes back (Await).
	floor        logconf.Position
	awaited      awaited
	marked       uint64                      // the commit mark of the disks, until there is a leader (mark.go)
	markReplaced bool                        // this log has committed another entry in place of the marked one
	ends         map[uint64]logconf.Position // of each member's log, as it reported
	committedBy  map[uint64]logconf.Position // what each member has contributed to the floor
	rivals       map[uint64]uint64           // the last term in the log of each rival (rival.go)
	reported     map[uint64]uint64           // newest committed entry that each member has reported
	reportedTo   map[uint64]uint64           // the same, by this node to each member since its start
	firstTerms   map[uint64]uint64           // of each member when it was first heard after the start

	lastAtStart, committedAtStart uint64
	leaderTerm                    uint64 // newest term whose leader this node has known
	hadLeader                     bool   // there was a leader since this node started, or its term was raised

	loss      string // which entries this log has lost; "" if none, or if it has fetched them again
	lossSince time.Time
	lostUpTo  uint64 // the log had entries up to here
	// restored says why the disk counts as restored. It stays set when the log is complete again, because the node may
	// have given votes that it has forgotten.
	restored   string
	replaced   bool   // the cluster has other entries in place of some that are committed here
	replacedBy string // the node of ReplacedBy, or ""
	spare      bool   // the leader has a quorum without this node

	leaving      map[uint64]*leaver // members that want to give up their logs
	released     uint64             // the member that this leader allows to give up its log
	passedLeadAt time.Time          // when this leader last tried to transfer leadership
}

// New returns the history of a member that has heard no other yet.
func New(self uint64, interval time.Duration) *History {
	return &History{
		self: self, interval: interval,
		reported: make(map[uint64]uint64), ends: make(map[uint64]logconf.Position), leaving: make(map[uint64]*leaver),
		reportedTo: make(map[uint64]uint64), firstTerms: make(map[uint64]uint64),
		committedBy: make(map[uint64]logconf.Position), rivals: make(map[uint64]uint64),
	}
}

// Start records the log that the node starts with, and the result of Restored that an earlier process has persisted.
func (h *History) Start(own logconf.Own, restored string, now time.Time) {
	h.lastAtStart = own.Last
	h.committedAtStart = own.Committed.Index
	h.restored = restored
	h.lossSince = now
}

// Restored returns why the disk counts as restored, or "". The caller persists each change: at the next start the log
// may be complete, and nothing else would show it.
func (h *History) Restored() string { return h.restored }

// Heard reports whether a member was heard since the start.
func (h *History) Heard(member uint64) bool {
	_, heard := h.firstTerms[member]
	return heard
}

// Describe adds what this node knows of the log to a message for m.To. follows is true if another node leads.
func (h *History) Describe(m *messages.RaftMessages, own logconf.Own, follows bool) {
	m.Term = own.Term
	m.Last = own.Last
	m.LastTerm = own.End().Term
	m.Remembered = h.reported[m.To]
	m.Leaving = h.replaced || h.loss != "" || h.restored != ""
	// A follower reports no commit index to a member before it has heard that member. The report would raise what the
	// member remembers, and so hide from Learn that this node had a longer log before its start.
	if own.Committed.Term != 0 && (h.Heard(m.To) || !follows) {
		m.Committed = own.Committed.Index
		m.CommittedTerm = own.Committed.Term
		h.reportedTo[m.To] = own.Committed.Index
	}
}

// Learn records what another member knows of the log. It returns true if the member's first message shows that this
// node started with a restored disk. A new leader may have resent the lost entries by now, so that Check finds nothing.
func (h *History) Learn(m *messages.RaftMessages, own logconf.Own, conf *raftpb.ConfState) bool {
	committed := logconf.Position{Term: m.CommittedTerm, Index: m.Committed}
	if h.awaited.over && !logconf.Voter(conf, m.From) {
		committed = logconf.Position{} // a learner cannot be elected, so entries that only learners have are given up
	}
	h.ends[m.From] = endOf(m)
	if h.Rival(m.From) {
		committed = logconf.Position{}
	}
	if h.floor.Before(committed) {
		h.floor = committed
	}
	if h.committedBy[m.From].Before(committed) {
		h.committedBy[m.From] = committed
	}
	h.reported[m.From] = max(h.reported[m.From], m.Committed)
	h.noteLeaving(m, own.Committed.Index)
	if h.Heard(m.From) {
		return false
	}
	h.firstTerms[m.From] = m.Term
	// Remembered is the highest commit index that this node has ever reported to the sender. It proves a loss only if
	// neither the log at the start nor a report since then explains it. If the log still ends before it, Check finds
	// the loss.
	if h.restored != "" || m.Remembered <= max(h.lastAtStart, h.reportedTo[m.From]) || m.Remembered > own.Last {
		return false
	}
	h.restored = fmt.Sprintf("it had entry %d, which is committed, and its log ended at entry %d when it started",
		m.Remembered, h.lastAtStart)
	return true
}

func endOf(m *messages.RaftMessages) logconf.Position {
	return logconf.Position{Term: m.LastTerm, Index: m.Last}
}

// Finding is what one call of Check has changed.
type Finding struct {
	Lost     string // which entries the log has lost
	Restored bool   // the disk now counts as restored
	Complete bool   // the log has all lost entries again
}

// Check compares this log with what another member knows of it, and records whether entries are missing now.
func (h *History) Check(m *messages.RaftMessages, own logconf.Own, now time.Time) (f Finding) {
	why := logconf.Forgotten(own, logconf.PeerView{Term: m.Term, Confirmed: m.Confirmed, Remembered: m.Remembered})
	if why == "" {
		if h.loss != "" && own.Last >= h.lostUpTo {
			h.loss = ""
			f.Complete = true
		}
		return f
	}
	if h.loss == "" {
		h.lossSince = now
		f.Lost = why
	}
	if h.restored == "" {
		h.restored = why
		f.Restored = true
	}
	h.loss = why
	h.lostUpTo = max(h.lostUpTo, m.Confirmed, m.Remembered)
	return f
}
