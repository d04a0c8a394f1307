package raftlog

import (
	"cmp"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	"tiercel/cluster/logconf"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/wal"
)

// walOpened is the outcome of opening the write-ahead log.
type walOpened struct {
	wal *wal.Log
	rec *wal.Recovery
	err error
}

func (l *Log) onStarted(ctx *runtime.Context) {
	ctx.After(l.cfg.Tick, tick{})
	open := l.cfg.OpenWAL
	ctx.Offload(l.cfg.Steps.Append(messages.LogPath, func() any {
		w, rec, err := open()
		return &walOpened{wal: w, rec: rec, err: err}
	}))
}

func (l *Log) onOpened(ctx *runtime.Context, o *walOpened) {
	if o.err != nil {
		ctx.Runtime().Halt(o.err)
		return
	}
	l.wal = o.wal
	l.state = &raftpb.HardState{Term: &o.rec.State.Term, Vote: &o.rec.State.Vote, Commit: &o.rec.State.Commit}
	l.storage = &storage{MemoryStorage: raft.NewMemoryStorage(), wal: o.wal}
	l.committed = o.rec.State.Commit
	// The catalog reports the voters and its position when it starts. That may have been before this actor started.
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.AttachCatalog{LogFirst: o.rec.First})
}

func (l *Log) onCatalogLoaded(ctx *runtime.Context, m *messages.CatalogLoaded) {
	if l.wal == nil {
		return // onOpened asks the catalog again
	}
	if l.node != nil {
		l.reattach(ctx, m)
		return
	}
	busy := l.starting != nil
	if l.starting = m; busy {
		return // see onStartState
	}
	w, committed, takeover := l.wal, l.committed, l.cfg.Takeover
	fs, identity := ctx.Runtime().FS(), l.cfg.Identity
	ctx.Offload(func() any {
		b := readStartState(w, committed, m, takeover)
		b.marked = datadir.ReadLogMark(fs, identity())
		if !b.rebuild && len(b.conf.GetVoters())+len(b.conf.GetLearners()) == 1 {
			b.err = cmp.Or(datadir.RefuseShortLog(fs, identity(), w.Last()), b.err)
		}
		return b
	})
}

// reattach delivers entries again from the position of a catalog that was restarted. If the log no longer reaches back
// to that position, onEntriesRead finds out.
func (l *Log) reattach(ctx *runtime.Context, m *messages.CatalogLoaded) {
	l.attach(m)
	l.snapshotting = false
	l.installFailed(ctx, model.Errorf(model.CodeUnavailable, "install snapshot", "the catalog was restarted"))
	last := l.own().Last
	if term := l.termAt(m.Applied); !atSnapshot(m) && (m.Applied > last || term != 0 && term != m.AppliedTerm) {
		l.rebuildIndex(ctx, notInLog(m))
	}
	l.advanceAll(ctx)
}

func (l *Log) attach(m *messages.CatalogLoaded) {
	l.attached, l.applied, l.delivered, l.window = true, m.Applied, m.Applied, window{}
	l.snapshotRows = m.Rows
}

// atSnapshot reports whether the catalog has the state of its newest snapshot, so that a rebuild would change nothing.
func atSnapshot(m *messages.CatalogLoaded) bool {
	return m.Applied == m.Snapshot && m.AppliedTerm == m.Term
}

func notInLog(m *messages.CatalogLoaded) string {
	return fmt.Sprintf("the index is at entry %d of term %d, which the log does not have", m.Applied, m.AppliedTerm)
}

// maxRebuilds limits RebuildIndex requests in a row. One is not enough: a report may have been sent before the request
// arrived, and a catalog that restarts loses the request.
const maxRebuilds = 3

// rebuildIndex tells the catalog to reload its newest snapshot. It gets no entries until its next report.
func (l *Log) rebuildIndex(ctx *runtime.Context, cause string) {
	l.attached = false
	if l.rebuilds++; l.rebuilds > maxRebuilds {
		ctx.Runtime().Halt(model.Errorf(model.CodeCorrupt, "open log",
			"the catalog does not fit the log although its index was rebuilt: %s. %s", cause, wal.DamagedHelp))
		return
	}
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.RebuildIndex{Cause: cause})
}

// startState is what the RawNode starts with: the voters at the commit index, and the entries after it.
type startState struct {
	loaded    *messages.CatalogLoaded
	rebuild   bool   // the log cannot continue from the catalog's position; the other fields are not valid
	base      uint64 // newest committed entry, which Raft takes as applied
	term      uint64 // of it
	conf      *raftpb.ConfState
	confIndex uint64 // see storage.confIndex
	newest    *raftpb.SnapshotMetadata
	entries   []*raftpb.Entry
	marked    uint64 // the index in the log mark, or 0
	err       error
}

// readStartState reads the entries after the catalog's position.
func readStartState(w *wal.Log, committed uint64, m *messages.CatalogLoaded, t logconf.Takeover) *startState {
	b := &startState{loaded: m, base: max(committed, m.Applied, m.Snapshot)}
	if b.err = b.decodeVoters(t); b.err != nil {
		return b
	}
	if m.Applied <= m.Snapshot {
		// If the snapshot is beyond the log or contradicts it, the node ended while it installed that snapshot.
		if b.err = resetAfter(w, m.Snapshot, m.Term); b.err != nil {
			return b
		}
	}
	if committed <= w.Last() && max(m.Applied, m.Snapshot)+1 >= w.First() {
		if b.rebuild, b.err = needsRebuild(w, m); !b.rebuild && b.err == nil {
			b.err = b.read(w, t)
		}
		return b
	}
	b.err = model.Errorf(model.CodeCorrupt, "open log",
		"log/ holds entries %d to %d but the catalog is at %d and %d were committed: "+
			"a piece of the log is missing. %s",
		w.First(), w.Last(), m.Applied, committed, wal.DamagedHelp)
	return b
}

// needsRebuild reports whether the log lacks the last entry that the catalog's index has applied.
func needsRebuild(w *wal.Log, m *messages.CatalogLoaded) (bool, error) {
	if atSnapshot(m) {
		return false, nil
	}
	if m.Applied+1 < w.First() || m.Applied > w.Last() {
		return true, nil
	}
	term, err := w.Term(m.Applied)
	return err == nil && term != m.AppliedTerm, err
}

// decodeVoters decodes the voters of the snapshot and those at the catalog's position.
func (b *startState) decodeVoters(t logconf.Takeover) error {
	m, inSnapshot, applied := b.loaded, &raftpb.ConfState{}, &raftpb.ConfState{}
	err := errors.Join(messages.DecodeStored(m.ConfState, inSnapshot),
		messages.DecodeStored(m.AppliedConfState, applied))
	if err != nil {
		return model.Errorf(model.CodeCorrupt, "open log", "the catalog's voters cannot be read: %w", err)
	}
	inSnapshot, b.conf = logconf.Start(inSnapshot, m.Snapshot, t), logconf.Start(applied, m.Applied, t)
	if m.Snapshot != 0 {
		b.newest = &raftpb.SnapshotMetadata{ConfState: inSnapshot, Index: &m.Snapshot, Term: &m.Term}
	}
	if !proto.Equal(inSnapshot, b.conf) {
		b.confIndex = m.Applied // they changed in entries that are not read
	}
	return nil
}

// resetAfter makes the log begin after the snapshot if it does not have the snapshot's last entry.
func resetAfter(w *wal.Log, snapshot, term uint64) error {
	if snapshot == 0 || snapshot < w.First()-1 {
		return nil
	}
	if snapshot <= w.Last() {
		if t, err := w.Term(snapshot); err != nil || t == term {
			return err
		}
	}
	return w.Reset(snapshot, term)
}

// read computes the voters at base, and keeps the entries after base. It reads the log in bounded pieces.
func (b *startState) read(w *wal.Log, t logconf.Takeover) (err error) {
	for lo := b.loaded.Applied + 1; lo <= w.Last(); {
		part, err := w.Entries(lo, w.Last()+1, deliverChunkBytes.Default)
		if err != nil {
			return err
		}
		for i := range part {
			switch e, kind := &part[i], raftpb.EntryType(part[i].Kind); {
			case e.Index > b.base:
				b.entries = append(b.entries, toRaft(e))
			case kind != raftpb.EntryType_EntryNormal:
				b.confIndex = e.Index
				if b.conf, err = logconf.Fold(b.conf, e.Index, kind, e.Data, t); err != nil {
					return err
				}
			}
		}
		lo += uint64(len(part))
	}
	b.term, err = w.Term(b.base)
	return err
}

// onStartState creates the RawNode. Raft is told that all entries up to the recovered commit index are applied. The
// catalog gets them from the write-ahead log in bounded pieces, not through Raft's memory.
func (l *Log) onStartState(ctx *runtime.Context, b *startState) {
	newest := l.starting
	l.starting = nil
	switch {
	case b.err != nil:
	case !proto.Equal(newest, b.loaded): // the catalog was restarted meanwhile
		l.onCatalogLoaded(ctx, newest)
		return
	case b.rebuild:
		l.rebuildIndex(ctx, notInLog(b.loaded))
		return
	}
	if b.err == nil {
		b.err = l.startNode(ctx, b)
	}
	if b.err != nil {
		ctx.Runtime().Halt(b.err)
		return
	}
	l.advanceAll(ctx)
}

func (l *Log) startNode(ctx *runtime.Context, b *startState) error {
	l.attach(b.loaded)
	l.conf, l.committed, l.previous = b.conf, b.base, b.loaded.Snapshot
	l.storage.newest, l.storage.confIndex = b.newest, b.confIndex
	l.bytesSinceSnap = l.wal.BytesAfter(b.loaded.Snapshot)
	if b.loaded.Snapshot+1 < l.wal.First() {
		ctx.Log().Warn("the log lacks entries after the newest snapshot, so the index could not be rebuilt; "+
			"another snapshot is taken", "snapshot", b.loaded.Snapshot, "first_entry", l.wal.First())
		l.storage.wanted = true
	}
	if b.base > 0 {
		snap := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: b.conf, Index: &b.base, Term: &b.term}}
		if err := l.storage.ApplySnapshot(snap); err != nil {
			return err
		}
	}
	commit := b.base
	l.state.Commit = &commit
	if err := errors.Join(l.storage.SetHardState(l.state), l.storage.Append(b.entries)); err != nil {
		return err
	}
	var err error
	l.node, err = raft.NewRawNode(&raft.Config{
		ID: l.cfg.RaftID, ElectionTick: l.cfg.ElectionTicks, HeartbeatTick: l.cfg.HeartbeatTicks,
		Storage: l.storage, Applied: b.base, MaxSizePerMsg: maxMessageBytes.Get(ctx),
		MaxCommittedSizePerReady:  maxUncommittedBytes, // more than one Ready appends, so that storage.trim keeps up
		MaxUncommittedEntriesSize: maxUncommittedBytes, MaxInflightMsgs: maxInflight.Get(ctx),
		CheckQuorum: true, PreVote: true,
		DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: raftLogger{ctx.Log()},
	})
	if err != nil {
		return err
	}
	l.silence.leaderAt = ctx.Now()
	l.history.Start(l.own(), l.cfg.Identity().RestoredDisk, ctx.Now())
	switch {
	case !l.alone():
		return nil
	case len(l.conf.Learners) == 0:
		return l.node.Campaign() // without waiting for a timeout
	}
	l.loneVoter.Begin(ctx.Now(), l.interval(), b.marked)
	return nil
}

// alone reports whether this node is the only voter.
func (l *Log) alone() bool {
	return len(l.conf.Voters) == 1 && l.conf.Voters[0] == l.cfg.RaftID && len(l.conf.VotersOutgoing) == 0
}

func toRaft(e *wal.Entry) *raftpb.Entry {
	return &raftpb.Entry{Index: &e.Index, Term: &e.Term, Type: raftpb.EntryType(e.Kind).Enum(), Data: e.Data}
}
