package raftlog

import (
	"cmp"
	"errors"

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
	ctx.Offload(func() any {
		w, rec, err := open()
		return &walOpened{wal: w, rec: rec, err: err}
	})
}

func (l *Log) onOpened(ctx *runtime.Context, o *walOpened) {
	if o.err != nil {
		ctx.Runtime().Halt(o.err)
		return
	}
	l.wal = o.wal
	l.state = &raftpb.HardState{Term: &o.rec.State.Term, Vote: &o.rec.State.Vote, Commit: &o.rec.State.Commit}
	l.storage = &storage{MemoryStorage: raft.NewMemoryStorage()}
	l.committed = o.rec.State.Commit
	// The catalog reports the voters and its position when it starts. That may have been before this actor started.
	ctx.Request(ctx.Runtime().Local(messages.CatalogPath), &messages.AttachCatalog{LogFirst: o.rec.First})
}

func (l *Log) onCatalogLoaded(ctx *runtime.Context, m *messages.CatalogLoaded) {
	if l.wal == nil {
		return // onOpened asks the catalog again
	}
	if l.node != nil {
		// The catalog was restarted: deliver entries again from its position on.
		l.attached, l.applied, l.delivered = true, m.Applied, m.Applied
		l.snapshotting = false
		l.installFailed(ctx, model.Errorf(model.CodeUnavailable, "install snapshot", "the catalog was restarted"))
		l.advanceAll(ctx)
		return
	}
	if l.starting {
		return
	}
	l.starting = true
	w, committed, takeover := l.wal, l.committed, l.cfg.Takeover
	fs, identity := ctx.Runtime().FS(), l.cfg.Identity
	ctx.Offload(func() any {
		b := readStartState(w, committed, m, takeover)
		if len(b.conf.Voters)+len(b.conf.Learners) == 1 {
			b.err = cmp.Or(datadir.RefuseShortLog(fs, identity(), w.Last()), b.err)
		}
		return b
	})
}

// startState is what the RawNode starts with: the voters at the commit index, and the entries that Raft keeps in
// memory.
type startState struct {
	loaded    *messages.CatalogLoaded
	base      uint64 // newest committed entry, which Raft takes as applied
	conf      *raftpb.ConfState
	confIndex uint64 // of the newest change of conf
	newest    *raftpb.SnapshotMetadata
	before    uint64 // index before the first entry in memory
	term      uint64 // of it
	entries   []*raftpb.Entry
	err       error
}

// readStartState reads the entries after the newest snapshot. If the snapshot is beyond the log or contradicts it, the
// node ended while it installed that snapshot: the log then continues after it.
func readStartState(w *wal.Log, committed uint64, m *messages.CatalogLoaded, t logconf.Takeover) *startState {
	b := &startState{loaded: m, conf: &raftpb.ConfState{}}
	if err := proto.Unmarshal(m.ConfState, b.conf); err != nil {
		b.err = model.Errorf(model.CodeCorrupt, "open log", "the snapshot's voters cannot be read: %w", err)
		return b
	}
	b.conf = logconf.Start(b.conf, m.Snapshot, t)
	if m.Snapshot != 0 {
		b.newest = &raftpb.SnapshotMetadata{ConfState: b.conf, Index: &m.Snapshot, Term: &m.Term}
	}
	if b.err = resetAfter(w, m.Snapshot, m.Term); b.err != nil {
		return b
	}
	b.base = max(committed, m.Applied)
	if last := w.Last(); b.base > last || m.Applied+1 < w.First() {
		b.err = model.Errorf(model.CodeCorrupt, "open log",
			"log/ holds entries %d to %d but the catalog is at %d and %d were committed: "+
				"a piece of the log is missing. %s",
			w.First(), last, m.Applied, committed, wal.DamagedHelp)
		return b
	}
	b.read(w, t)
	return b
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

// read computes the voters at base, and reads the entries that Raft needs in memory: all after the snapshot if there
// are other members, else only those that are not committed.
func (b *startState) read(w *wal.Log, t logconf.Takeover) {
	b.before = max(b.loaded.Snapshot, w.First()-1)
	for lo := b.before + 1; lo <= w.Last(); {
		part, err := w.Entries(lo, w.Last()+1, deliverChunkBytes)
		if err == nil && len(part) == 0 {
			err = model.Errorf(model.CodeCorrupt, "open log", "entry %d is missing from log/", lo)
		}
		for i := range part {
			e := &part[i]
			if err == nil && e.Index <= b.base && raftpb.EntryType(e.Kind) != raftpb.EntryType_EntryNormal {
				b.confIndex = e.Index
			}
			if err == nil && e.Index <= b.base {
				b.conf, err = logconf.Fold(b.conf, e.Index, raftpb.EntryType(e.Kind), e.Data, t)
			}
			b.entries = append(b.entries, toRaft(e))
		}
		if err != nil {
			b.err = err
			return
		}
		lo += uint64(len(part))
	}
	if len(b.conf.Voters)+len(b.conf.Learners) <= 1 {
		drop := min(b.base-b.before, uint64(len(b.entries)))
		b.before, b.entries = b.before+drop, b.entries[drop:]
	}
	b.term, b.err = w.Term(b.before)
}

// onStartState creates the RawNode. Raft is told that all entries up to the recovered commit index are applied. The
// catalog gets them from the write-ahead log in bounded pieces, not through Raft's memory.
func (l *Log) onStartState(ctx *runtime.Context, b *startState) {
	l.starting = false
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
	l.attached, l.applied, l.delivered = true, b.loaded.Applied, b.loaded.Applied
	l.conf, l.committed, l.previous = b.conf, b.base, b.loaded.Snapshot
	l.storage.newest, l.storage.confIndex = b.newest, b.confIndex
	for _, e := range b.entries {
		l.bytesSinceSnap += int64(len(e.Data))
	}
	if b.before > 0 {
		snap := &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{ConfState: b.conf, Index: &b.before, Term: &b.term}}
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
		Storage: l.storage, Applied: b.base, MaxSizePerMsg: maxMessageBytes,
		MaxCommittedSizePerReady:  deliverChunkBytes,
		MaxUncommittedEntriesSize: maxUncommittedBytes, MaxInflightMsgs: maxInflight, CheckQuorum: true, PreVote: true,
		DisableProposalForwarding: true, StepDownOnRemoval: true, Logger: raftLogger{ctx.Log()},
	})
	if err != nil {
		return err
	}
	l.silence.leaderAt = ctx.Now()
	l.history.lastAtStart, _ = l.end()
	l.history.restored, l.history.startedAt, l.history.lossSince =
		l.cfg.Identity().RestoredDisk, l.committed, ctx.Now()
	switch {
	case !l.alone():
		return nil
	case len(l.conf.Learners) == 0:
		return l.node.Campaign() // without waiting for a timeout
	}
	l.loneVoter.begin(ctx.Now(), l.interval())
	return nil
}

// alone reports whether this node is the only voter.
func (l *Log) alone() bool {
	return len(l.conf.Voters) == 1 && l.conf.Voters[0] == l.cfg.RaftID && len(l.conf.VotersOutgoing) == 0
}

func toRaft(e *wal.Entry) *raftpb.Entry {
	return &raftpb.Entry{Index: &e.Index, Term: &e.Term, Type: raftpb.EntryType(e.Kind).Enum(), Data: e.Data}
}
