package raftlog

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/cluster/restored"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/wal"
)

// This file starts Raft from what is on disk. The steps are:
//
//  1. onStarted opens the write-ahead log, outside the mailbox.
//  2. onOpened asks the catalog for its position.
//  3. onCatalogLoaded checks that the log continues from that position, and reads the rest of it (readStartState).
//  4. onStartState creates the RawNode.
//
// The catalog reports two positions in messages.CatalogLoaded: Snapshot and Term are the last entry of its newest
// snapshot, and Applied and AppliedTerm the last entry in its index, the database of its rows. The index is derived
// from the snapshot and the log. So an index that does not fit the log is rebuilt from the snapshot, and the catalog
// reports again. A log that lacks committed entries cannot be repaired here, and halts the node.
//
// The catalog also reports after each of its own restarts, which may happen during any step or later (reattach).

// walOpened is the result of opening the write-ahead log.
type walOpened struct {
	wal       *wal.Log
	recovered *wal.Recovery
	err       error
}

func (l *Log) onStarted(ctx *runtime.Context) {
	ctx.After(l.cfg.Tick, tick{})

	// An open from before a restart of this actor may still be queued. If it ran after this one, it would close the log
	// that this actor uses. Steps keeps them in order.
	open := l.cfg.OpenWAL
	ctx.Offload(l.cfg.Steps.Append(messages.LogPath, func() any {
		w, recovered, err := open()
		return &walOpened{wal: w, recovered: recovered, err: err}
	}))
}

func (l *Log) onOpened(ctx *runtime.Context, m *walOpened) {
	if m.err != nil {
		ctx.Runtime().Halt(m.err)
		return
	}
	stored := &m.recovered.State
	l.wal = m.wal
	l.state = &raftpb.HardState{Term: &stored.Term, Vote: &stored.Vote, Commit: &stored.Commit}
	l.storage = &storage{MemoryStorage: raft.NewMemoryStorage(), wal: m.wal}
	l.committed = stored.Commit

	// The catalog reports unasked when it has loaded, but that may have been before this actor could use the report.
	// It ignores LogFirst.
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.AttachCatalog{LogFirst: m.recovered.First})
}

// onCatalogLoaded handles the catalog's report of its position.
func (l *Log) onCatalogLoaded(ctx *runtime.Context, report *messages.CatalogLoaded) {
	switch {
	case l.wal == nil:
		// The log is not open yet. onOpened asks for another report.
	case l.node != nil:
		l.reattach(ctx, report)
	case l.newestReport != nil:
		// The log is being read for an earlier report. That work may reset the log, so a second read must not run
		// concurrently. onStartState repeats it if the two reports differ.
		l.newestReport = report
	default:
		l.newestReport = report
		l.offloadStartState(ctx, report)
	}
}

// offloadStartState reads the startState for a report outside the mailbox. onStartState receives it.
func (l *Log) offloadStartState(ctx *runtime.Context, report *messages.CatalogLoaded) {
	// Offloaded work must not read the actor's fields.
	w := l.wal
	committed := l.committed
	takeover := l.cfg.Takeover
	identity := l.cfg.Identity
	var mark datadir.CommitMark
	if l.cfg.CommitMarks != nil {
		mark = l.cfg.CommitMarks.CommitMark()
	}
	fs := ctx.Runtime().FS()

	ctx.Offload(func() any {
		start := readStartState(w, committed, report, takeover)
		start.logMark = datadir.ReadLogMark(fs, identity())
		if mark.AppliesTo(identity()) {
			start.commitMark = mark.Index
			start.markReplaced = mark.Index <= start.commitIndex && !HasMark(w, report.TermStarts, mark)
		}

		// The log mark is a file outside the log that says how far the log was durable. No other member can give a
		// single node the entries that its log has lost, so it must not start with a log that ends before the mark.
		// This error replaces any other. A sole voter with learners is checked later, after it has asked them
		// (lone_voter.go). If the index must be rebuilt, the members are not known yet, and the check follows the next
		// report.
		members := len(start.conf.GetVoters()) + len(start.conf.GetLearners())
		if !start.needsRebuild && members == 1 {
			if err := datadir.RefuseShortLog(fs, identity(), w.Last()); err != nil {
				start.err = err
			}
		}
		return start
	})
}

// reattach resumes the delivery of entries at the position of a catalog that has loaded again while Raft was running.
func (l *Log) reattach(ctx *runtime.Context, report *messages.CatalogLoaded) {
	l.attach(report)

	// A catalog that loads abandons the snapshots that it was taking or fetching, and never reports their outcome.
	l.snapshotting = false
	l.installFailed(ctx, model.Errorf(model.CodeUnavailable, "install snapshot", "the catalog was restarted"))

	// This is indexNeedsRebuild without access to the disk. A term of 0 means that the entry was truncated or that its
	// term is not in memory, which proves no mismatch. If entries are missing, the delivery finds out (onEntriesRead).
	beyondLog := report.Applied > l.ownLog().Last
	termInLog := l.termAt(report.Applied)
	otherTerm := termInLog != 0 && termInLog != report.AppliedTerm
	if !atSnapshot(report) && (beyondLog || otherTerm) {
		l.rebuildIndex(ctx, notInLogCause(report))
	}
	l.advanceAll(ctx)
}

// attach makes the delivery continue after the catalog's last applied entry, and forgets the entries in flight.
func (l *Log) attach(report *messages.CatalogLoaded) {
	l.attached = true
	l.applied = report.Applied
	l.setTermStarts(report.TermStarts)
	l.delivered = report.Applied
	l.window = window{}
	l.snapshotRows = report.Rows
}

// atSnapshot reports whether the catalog has the state of its newest snapshot, so that a rebuild would change nothing.
func atSnapshot(report *messages.CatalogLoaded) bool {
	return report.Applied == report.Snapshot && report.AppliedTerm == report.Term
}

// notInLogCause returns the text that explains the rebuild of an index whose last entry the log does not have.
func notInLogCause(report *messages.CatalogLoaded) string {
	return fmt.Sprintf("the index is at entry %d of term %d, which the log does not have",
		report.Applied, report.AppliedTerm)
}

// maxRebuilds limits the RebuildIndex requests in a row. One is not enough: a report may have been sent before the
// request arrived, and a catalog that restarts loses the request.
const maxRebuilds = 3

// rebuildIndex tells the catalog to rebuild its index from its newest snapshot. The catalog gets no entries until its
// next report. The node halts if maxRebuilds requests have not helped.
func (l *Log) rebuildIndex(ctx *runtime.Context, cause string) {
	l.attached = false
	l.rebuilds++
	if l.rebuilds > maxRebuilds {
		ctx.Runtime().Halt(model.Errorf(model.CodeCorrupt, "open log",
			"the catalog does not fit the log although its index was rebuilt: %s. %s", cause, wal.DamagedHelp))
		return
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.RebuildIndex{Cause: cause})
}

// startState is what the RawNode starts with: the configuration at the commit index, and the entries after it.
type startState struct {
	report *messages.CatalogLoaded // the catalog's position from which the log was read

	// If err or needsRebuild is set, the fields below them are incomplete.
	err          error
	needsRebuild bool // the log cannot continue from the catalog's index

	commitIndex  uint64                   // the newest entry that is known to be committed
	commitTerm   uint64                   // the term of that entry
	conf         *raftpb.ConfState        // the voters and learners at commitIndex
	confIndex    uint64                   // at or after their newest change; 0 if the snapshot has the same ones
	snapshot     *raftpb.SnapshotMetadata // of the catalog's newest snapshot, or nil
	uncommitted  []*raftpb.Entry          // the entries after commitIndex
	logMark      uint64                   // the index that a sole voter's log had reached before this start, or 0
	commitMark   uint64                   // the index in the commit mark of the disks, or 0
	markReplaced bool                     // the log has committed another entry there
}

// readStartState checks the write-ahead log against the catalog's report, and reads the entries after the catalog's
// position. committed is the commit index stored in the log. It blocks, and it may reset the log.
func readStartState(w *wal.Log, committed uint64, report *messages.CatalogLoaded, t logconf.Takeover) *startState {
	// The stored commit index may be behind the catalog, because a new commit index alone is not written to disk.
	// Whatever the catalog has applied was committed.
	start := &startState{report: report, commitIndex: max(committed, report.Applied, report.Snapshot)}
	start.err = start.read(w, committed, t)
	return start
}

// read fills in the state, or sets needsRebuild.
func (s *startState) read(w *wal.Log, committed uint64, takeover logconf.Takeover) error {
	report := s.report
	if err := s.decodeConfs(takeover); err != nil {
		return err
	}

	// A follower installs the leader's snapshot in the catalog first, and resets its log afterwards. If the catalog has
	// applied nothing since its snapshot, the node may have stopped between these steps. The reset is completed here,
	// before the checks below compare the log with the catalog.
	if report.Applied <= report.Snapshot {
		if err := alignWithSnapshot(w, report.Snapshot, report.Term); err != nil {
			return err
		}
	}

	// The log must hold all that it has recorded as committed, and must leave no gap after the catalog's position. A
	// catalog that is ahead of the log is no loss: its index is rebuilt below.
	lacksEnd := committed > w.Last()
	lacksBeginning := max(report.Applied, report.Snapshot)+1 < w.First()
	if lacksEnd || lacksBeginning {
		return model.Errorf(model.CodeCorrupt, "open log",
			"log/ holds entries %d to %d but the catalog is at %d and %d were committed: "+
				"a piece of the log is missing. %s",
			w.First(), w.Last(), report.Applied, committed, wal.DamagedHelp)
	}

	rebuild, err := indexNeedsRebuild(w, report)
	if err != nil {
		return err
	}
	if rebuild {
		s.needsRebuild = true
		return nil
	}
	return s.readEntries(w, takeover)
}

// decodeConfs decodes the two configurations in the report: that of the snapshot, and that at the applied entry.
func (s *startState) decodeConfs(takeover logconf.Takeover) error {
	report := s.report
	snapshotConf := &raftpb.ConfState{}
	appliedConf := &raftpb.ConfState{}
	err := errors.Join(messages.DecodeStored(report.ConfState, snapshotConf),
		messages.DecodeStored(report.AppliedConfState, appliedConf))
	if err != nil {
		return model.Errorf(model.CodeCorrupt, "open log", "the catalog's voters cannot be read: %w", err)
	}

	// If an operator has taken the cluster over on this node since then, this node is the only voter instead.
	snapshotConf = logconf.Start(snapshotConf, report.Snapshot, takeover)
	s.conf = logconf.Start(appliedConf, report.Applied, takeover)

	if report.Snapshot != 0 {
		s.snapshot = &raftpb.SnapshotMetadata{ConfState: snapshotConf, Index: &report.Snapshot, Term: &report.Term}
	}
	if !proto.Equal(snapshotConf, s.conf) {
		// A follower rejects a snapshot that does not list it, so a leader sends none from before confIndex. The change
		// is in one of the entries up to Applied, which are not read, so Applied serves as an upper bound.
		s.confIndex = report.Applied
	}
	return nil
}

// alignWithSnapshot empties the log, so that it continues after a snapshot, if it ends before the snapshot's last entry
// or has another entry in its place. index and term are those of that entry.
func alignWithSnapshot(w *wal.Log, index, term uint64) error {
	if index == 0 {
		return nil // there is no snapshot
	}
	if index < w.First()-1 {
		return nil // the log is newer than the snapshot and must be kept; the caller reports the gap between them
	}
	if index <= w.Last() {
		termInLog, err := w.Term(index)
		if err != nil {
			return err
		}
		if termInLog == term {
			return nil
		}
	}
	return w.Reset(index, term)
}

// indexNeedsRebuild reports whether the log lacks the last entry that the catalog's index has applied. The entry just
// before the first one counts as present, because the log keeps its term.
func indexNeedsRebuild(w *wal.Log, report *messages.CatalogLoaded) (bool, error) {
	if atSnapshot(report) {
		return false, nil
	}
	if report.Applied+1 < w.First() || report.Applied > w.Last() {
		return true, nil
	}
	termInLog, err := w.Term(report.Applied)
	if err != nil {
		return false, err
	}
	return termInLog != report.AppliedTerm, nil
}

// readEntries reads the log after the catalog's position, in pieces of bounded size. It keeps the uncommitted entries.
// Of the committed ones, which may be too many for memory, it only applies the changes of the configuration to s.conf.
func (s *startState) readEntries(w *wal.Log, takeover logconf.Takeover) error {
	for next := s.report.Applied + 1; next <= w.Last(); {
		// A knob's present value needs the actor's context, which offloaded work does not have.
		piece, err := w.Entries(next, w.Last()+1, deliverChunkBytes.Default)
		if err != nil {
			return err
		}
		for i := range piece {
			entry := &piece[i]
			kind := raftpb.EntryType(entry.Kind)
			switch {
			case entry.Index > s.commitIndex:
				s.uncommitted = append(s.uncommitted, toRaft(entry))
			case kind != raftpb.EntryType_EntryNormal:
				s.confIndex = entry.Index
				s.conf, err = logconf.Fold(s.conf, entry.Index, kind, entry.Data, takeover)
				if err != nil {
					return err
				}
			}
		}
		next += uint64(len(piece))
	}

	var err error
	s.commitTerm, err = w.Term(s.commitIndex)
	return err
}

// onStartState starts Raft, unless the catalog has to report again or the log is unusable.
func (l *Log) onStartState(ctx *runtime.Context, start *startState) {
	newestReport := l.newestReport
	l.newestReport = nil

	switch {
	case start.err != nil:
		ctx.Runtime().Halt(start.err)
	case !proto.Equal(newestReport, start.report):
		// The catalog has restarted meanwhile, so the state was read for a position that it no longer has.
		l.onCatalogLoaded(ctx, newestReport)
	case start.needsRebuild:
		l.rebuildIndex(ctx, notInLogCause(start.report))
	default:
		if err := l.startRaft(ctx, start); err != nil {
			ctx.Runtime().Halt(err)
			return
		}
		l.advanceAll(ctx)
	}
}

// startRaft creates the RawNode, and begins the first election if this node is the only voter.
func (l *Log) startRaft(ctx *runtime.Context, start *startState) error {
	l.attach(start.report)
	l.conf = start.conf
	l.committed = start.commitIndex
	l.resumeSnapshots(ctx, start)
	// A single node that has found no commit mark may have been rolled back, with its disks not mounted yet. If it used
	// the same terms again, its new entries would pass for those of the marks.
	if l.isSoleVoter() && !l.hasLearners() && start.commitMark == 0 && len(l.cfg.Identity().Disks) > 0 {
		l.state.Term = new(restored.TermAbove(l.state.GetTerm(), ctx.Rand()))
		l.state.Vote = nil
	}
	if err := l.fillStorage(start); err != nil {
		return err
	}

	node, err := raft.NewRawNode(l.raftConfig(ctx, start.commitIndex))
	if err != nil {
		return err
	}
	l.node = node
	l.silence.leaderSeenAt = ctx.Now() // an existing leader gets the usual time to be heard before this node campaigns
	l.history.Start(l.ownLog(), l.cfg.Identity().RestoredDisk, ctx.Now())
	// A sole voter has its log mark for this, and a takeover makes one on purpose.
	if !l.isSoleVoter() {
		l.history.RequireMark(start.commitMark, start.markReplaced)
	}

	switch {
	case !l.isSoleVoter():
		return nil // it waits for a leader, or campaigns in its turn (silence.go)
	case l.hasLearners():
		// If this node's disk was restored from an older state, only a learner has the newest acknowledged entries. A
		// sole voter needs no other vote, so it would lead without them. It therefore asks its learners first.
		l.loneVoter.Begin(ctx.Now(), l.heartbeatInterval(), start.logMark)
		return nil
	default:
		return l.node.Campaign() // a single node has no reason to wait for a timeout
	}
}

// resumeSnapshots restores the state that decides when the next snapshot is taken, and which one followers get.
func (l *Log) resumeSnapshots(ctx *runtime.Context, start *startState) {
	index := start.report.Snapshot
	l.snapshotIndex = index
	l.storage.newest = start.snapshot
	l.storage.confIndex = start.confIndex
	l.bytesSinceSnap = l.wal.BytesAfter(index) // not 0, or a node that restarts often would never take a snapshot

	if index+1 < l.wal.First() {
		// The node can run, because its index bridges the gap. But it could not replace that index after a failure.
		ctx.Log().Warn("the log lacks entries after the newest snapshot, so the index could not be rebuilt; "+
			"another snapshot is taken", "snapshot", index, "first_entry", l.wal.First())
		l.storage.wanted = true // maybeSnapshot takes one
	}
}

// fillStorage gives Raft's storage its initial content. The committed entries appear as a snapshot without data, so
// that they never pass through Raft's memory. The catalog gets them from the write-ahead log (deliverFromDisk).
func (l *Log) fillStorage(start *startState) error {
	if start.commitIndex > 0 {
		committed := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
			ConfState: start.conf, Index: &start.commitIndex, Term: &start.commitTerm,
		}}
		if err := l.storage.ApplySnapshot(committed); err != nil {
			return err
		}
	}
	l.state.Commit = new(start.commitIndex) // Raft panics on a commit index below its snapshot
	return errors.Join(l.storage.SetHardState(l.state), l.storage.Append(start.uncommitted))
}

// raftConfig returns the configuration of a RawNode that treats the entries up to applied as already applied.
func (l *Log) raftConfig(ctx *runtime.Context, applied uint64) *raft.Config {
	return &raft.Config{
		ID:            l.cfg.RaftID,
		ElectionTick:  l.cfg.ElectionTicks,
		HeartbeatTick: l.cfg.HeartbeatTicks,
		Storage:       l.storage,
		Applied:       applied,
		Logger:        raftLogger{ctx.Log()},

		MaxSizePerMsg:             maxMessageBytes.Get(ctx),
		MaxInflightMsgs:           maxInflight.Get(ctx),
		MaxUncommittedEntriesSize: maxUncommittedBytes,
		// A Ready can commit at least as much as it appends. Otherwise the memory would grow, because storage.trim
		// drops only the entries that a Ready has committed.
		MaxCommittedSizePerReady: maxUncommittedBytes,

		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true, // only the coordinator on the leader's node proposes
		StepDownOnRemoval:         true,
	}
}

// toRaft converts an entry of the write-ahead log. The result points into e.
func toRaft(e *wal.Entry) *raftpb.Entry {
	return &raftpb.Entry{Index: &e.Index, Term: &e.Term, Type: raftpb.EntryType(e.Kind).Enum(), Data: e.Data}
}
