package raftlog

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/store/datadir"
	"tiercel/store/snapshot"
	"tiercel/store/wal"
)

// pendingReady is a Ready of the RawNode that is being persisted.
type pendingReady struct {
	raft.Ready
	entries []wal.Entry
	sent    bool // its messages are out
	newTerm bool // the term in Log.state is not durable yet
	// When its append began, and when keepContact last sent messages.
	since, contactAt time.Time
}

// persisted is the outcome of an append to the write-ahead log.
type persisted struct {
	err          error
	snapshotGone bool // the newest snapshot was deleted
}

// advanceAll starts all work that can start: a Ready to the disk, messages to other members, committed entries to the
// catalog. It is called after every change, and does nothing if nothing has changed.
func (l *Log) advanceAll(ctx *runtime.Context) {
	if l.storage == nil { // a request has arrived before the files are open
		return
	}
	l.finishInstall()
	for l.node != nil && l.ready == nil && l.node.HasReady() {
		rd := l.node.Ready()
		l.ready = &pendingReady{Ready: rd}
		l.updateLeader(ctx, rd.SoftState)
		l.finishReads(ctx, rd.ReadStates)
		if n := len(rd.Entries); n > 0 {
			// proposeVoters has set the index to the maximum. Its change is among these entries, or before them.
			l.confChangeIndex = min(l.confChangeIndex, rd.Entries[n-1].GetIndex())
		}
		if rd.HardState != nil {
			l.ready.newTerm = rd.GetTerm() != l.state.GetTerm()
			l.state = rd.HardState // durable with the next append, at the latest
		}
		// Committed entries that are already on disk need not wait for the next fsync, up to the first change of
		// voters.
		early, changes := untilChange(durableCommitted(&rd))
		l.deliverReady(ctx, early)
		if l.leading {
			// A leader's messages promise nothing about its own disk: Raft counts the leader's copy of an entry only
			// after Advance. So the followers write while the leader writes.
			l.sendReady(ctx)
		}
		if len(rd.Entries) == 0 && (rd.HardState == nil || !rd.MustSync) && raft.IsEmptySnap(rd.Snapshot) && !changes {
			// A commit index alone is not persisted, because Raft finds it again. It is if it changes the voters: a
			// node that has acted under the new voters and forgets them could elect itself under the old ones.
			l.advance(ctx)
			continue
		}
		l.ready.entries = make([]wal.Entry, 0, len(rd.Entries))
		for _, e := range rd.Entries {
			l.ready.entries = append(l.ready.entries, wal.Entry{
				Index: e.GetIndex(), Term: e.GetTerm(), Kind: uint8(e.GetType()), Data: e.Data,
			})
		}
	}
	l.persist(ctx)
	l.updateWindow(ctx)
	l.deliverFromDisk(ctx)
	l.prefetch(ctx)
	l.maybeSnapshot(ctx)
}

// durableCommitted returns the committed entries of a Ready that precede the entries it has to persist. The last index
// of the write-ahead log is not the limit: the Ready may overwrite an uncommitted tail from an earlier term.
func durableCommitted(rd *raft.Ready) []*raftpb.Entry {
	for i, e := range rd.CommittedEntries {
		if len(rd.Entries) > 0 && e.GetIndex() >= rd.Entries[0].GetIndex() {
			return rd.CommittedEntries[:i]
		}
	}
	return rd.CommittedEntries
}

// untilChange returns the entries before the first change of the voters, and whether there is one.
func untilChange(entries []*raftpb.Entry) (before []*raftpb.Entry, changes bool) {
	for i, e := range entries {
		if e.GetType() != raftpb.EntryType_EntryNormal {
			return entries[:i], true
		}
	}
	return entries, false
}

// persist starts to append the pending Ready, unless the disk is busy.
func (l *Log) persist(ctx *runtime.Context) {
	if l.ready == nil || l.diskBusy || l.diskPaused || l.node == nil {
		return
	}
	w := l.wal
	entries := l.ready.entries
	received := l.ready.Snapshot.GetMetadata()
	state := &wal.HardState{Term: l.state.GetTerm(), Vote: l.state.GetVote(), Commit: l.state.GetCommit()}
	identity := l.cfg.Identity
	update := l.cfg.UpdateNode
	mark := l.cfg.MarkLog
	raftID := l.cfg.RaftID
	alone := l.isSoleVoter()
	fs := ctx.Runtime().FS()
	newest := l.storage.newest.GetIndex()
	l.diskBusy = true
	l.ready.since = ctx.Now()
	l.ready.contactAt = ctx.Now()
	clock := ctx.Runtime()
	meters := ctx.Meters()
	newTerm := l.ready.newTerm
	committed := l.committed
	ctx.Offload(func() any {
		if newTerm && mayShorten(w, received, entries) {
			// The term is durable before any entry is discarded. A log that has lost confirmed entries within one term
			// looks like a restored disk.
			// The Ready's own commit index may cover entries that this log does not have yet, or has from another term.
			// So this record keeps the previous one.
			term := &wal.HardState{Term: state.Term, Vote: state.Vote, Commit: committed}
			if err := w.Append(term, nil, true); err != nil {
				return &persisted{err: err}
			}
		}
		// The leader's snapshot ends beyond this log or contradicts it, so the log must continue after the snapshot.
		if received.GetIndex() > w.Last() || (received.GetIndex() > 0 && !holds(w, received)) {
			if err := w.Reset(received.GetIndex(), received.GetTerm()); err != nil {
				return &persisted{err: err}
			}
		}
		began := clock.Now()
		err := w.Append(state, entries, true)
		meters.LogSync.Observe(clock.Now().Sub(began).Seconds())
		meters.LogBatch.Observe(float64(len(entries)))
		// The log mark lets the next start of a sole voter detect that the log has lost its end.
		if err == nil && alone {
			_ = mark(raftID, w.Last()) // a full disk must not stop the log; the next append tries again
		}
		if err == nil && w.Last() > 0 && !identity().HeldLog {
			// HeldLog keeps a node whose log is lost from voting again under its Raft id. It must be durable before
			// anything is confirmed to other members.
			err = noteHeldLog(update)
		}
		// The log is truncated in reliance on the snapshots, so each append checks that nobody has deleted the newest
		// one. The check is here because it reads the disk.
		return &persisted{err: err, snapshotGone: err == nil && newest > 0 && snapshot.Gone(fs, newest)}
	})
}

// mayShorten reports whether a snapshot or entries replace a part of the log, so that it may end earlier than before.
func mayShorten(w *wal.Log, snapshot *raftpb.SnapshotMetadata, entries []wal.Entry) bool {
	return (snapshot.GetIndex() > 0 && snapshot.GetIndex() < w.Last()) ||
		(len(entries) > 0 && entries[0].Index <= w.Last())
}

// noteHeldLog records in node.yaml that this node has a log. If the disk is full, the next append tries again.
func noteHeldLog(update func(func(*datadir.NodeFile)) error) error {
	err := update(func(n *datadir.NodeFile) { n.HeldLog = true })
	if model.CodeOf(err) == model.CodeClusterFull {
		return nil
	}
	return err
}

// holds reports whether the log has the last entry of a snapshot.
func holds(w *wal.Log, snapshot *raftpb.SnapshotMetadata) bool {
	term, err := w.Term(snapshot.GetIndex())
	return err == nil && term == snapshot.GetTerm()
}

func (l *Log) onPersisted(ctx *runtime.Context, m *persisted) {
	l.diskBusy = false
	if m.err != nil {
		// CodeClusterFull means that this disk has no space. After any other error its content is unknown.
		if model.CodeOf(m.err) != model.CodeClusterFull {
			ctx.Runtime().Halt(model.Errorf(model.CodeInternal, "write log",
				"the log could not be made durable, so this node stops: %w", m.err))
			return
		}
		// Nothing of the batch is on disk. It is tried again until there is room.
		l.diskFull = true
		l.diskPaused = true
		ctx.After(fullDiskRetry, retryDisk{})
		return
	}
	l.diskFull = false
	if m.snapshotGone {
		l.replaceSnapshot(ctx, "the newest snapshot was deleted while this node used it")
	}
	if err := l.stored(); err != nil {
		ctx.Runtime().Halt(err)
		return
	}
	for i := range l.ready.entries {
		l.bytesSinceSnap += int64(len(l.ready.entries[i].Data)) + entryOverheadBytes
	}
	l.advance(ctx)
	// A sole voter that is fetching lost entries from its standby can now request the next ones.
	l.continueCatchUp(ctx)
	l.advanceAll(ctx)
}

func (l *Log) onRetryDisk(ctx *runtime.Context) {
	l.diskPaused = false
	l.advanceAll(ctx)
}

// entryOverheadBytes is what an entry counts in addition to its data, in the log and in a message.
const entryOverheadBytes = 32

// stored gives Raft's storage what is on disk now.
func (l *Log) stored() error {
	if s := l.ready.Snapshot; !raft.IsEmptySnap(s) {
		if err := l.storage.ApplySnapshot(s); err != nil {
			return err
		}
		l.conf = s.GetMetadata().GetConfState()
		l.storage.newest = s.GetMetadata()
		l.committed = max(l.committed, s.GetMetadata().GetIndex())
		l.bytesSinceSnap = 0
	}
	return l.storage.Append(l.ready.Entries)
}

// advance finishes the pending Ready: it sends its messages, and delivers the entries that it committed.
func (l *Log) advance(ctx *runtime.Context) {
	l.sendReady(ctx)
	rd := l.ready.Ready
	l.ready = nil
	l.deliverReady(ctx, rd.CommittedEntries)
	l.node.Advance(rd)
	l.storage.trim(l.cfg.MemoryBytes, l.node.BasicStatus().Applied)
}

func (l *Log) sendReady(ctx *runtime.Context) {
	if !l.ready.sent {
		l.ready.sent = true
		l.send(ctx, l.ready.Messages)
	}
}

// changeVoters applies a committed change of voters to Raft and to l.conf, which must agree.
func (l *Log) changeVoters(ctx *runtime.Context, e *raftpb.Entry) {
	if e.GetType() == raftpb.EntryType_EntryNormal {
		return
	}
	change, err := logconf.Decode(e.GetType(), e.Data)
	if err == nil {
		l.conf, err = logconf.Fold(l.conf, e.GetIndex(), e.GetType(), e.Data, l.cfg.Takeover)
	}
	if err != nil {
		ctx.Runtime().Halt(err)
		return
	}
	// A takeover has made this node the only voter, and overrides the changes before it. Fold skips them, too.
	if l.cfg.Takeover.At == 0 || e.GetIndex() > l.cfg.Takeover.At {
		l.node.ApplyConfChange(change)
	}
	// From now on, followers must get a snapshot that includes this change.
	l.storage.confIndex = e.GetIndex()
	ctx.Log().Info("the voters changed", "voters", l.conf.Voters, "outgoing", l.conf.VotersOutgoing,
		"learners", l.conf.Learners)
}
