package raftlog

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"tiercel/actors/runtime"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/wal"
)

// window limits the entries that the catalog has been sent and has not applied. The others wait in the write-ahead log.
type window struct {
	batches []batch // oldest first
	bytes   int
	// overrun is set from the moment the window is full until the catalog has been sent all committed entries.
	// Meanwhile the leader refuses proposals.
	overrun bool
}

// batch is one ApplyEntries.
type batch struct {
	last  uint64
	bytes int
}

func (w *window) full(ctx *runtime.Context) bool { return w.bytes >= deliverWindowBytes.Get(ctx) }

// updateWindow releases the batches that the catalog has applied.
func (l *Log) updateWindow(ctx *runtime.Context) {
	w := &l.window
	for len(w.batches) > 0 && w.batches[0].last <= l.applied {
		w.bytes -= w.batches[0].bytes
		w.batches = w.batches[1:]
	}
	w.overrun = w.full(ctx) || (w.overrun && l.delivered < l.committed)
}

// deliver sends the catalog the entries that follow l.delivered, in bounded batches, until the window is full. It
// discards the rest, which deliverFromDisk reads again later.
func (l *Log) deliver(ctx *runtime.Context, entries []*messages.LogEntry) {
	for len(entries) > 0 && !l.window.full(ctx) {
		n := 0
		bytes := 0
		for ; n < len(entries) && bytes < deliverChunkBytes.Get(ctx); n++ {
			bytes += len(entries[n].Data) + entryMemoryBytes
		}
		l.delivered = entries[n-1].Index
		l.window.batches = append(l.window.batches, batch{l.delivered, bytes})
		l.window.bytes += bytes
		ctx.Request(ctx.Runtime().Local(messages.CatalogPath),
			&messages.ApplyEntries{Term: l.term, Entries: entries[:n:n]})
		entries = entries[n:]
	}
}

// deliverReady advances l.committed over durable entries, applies their changes of the voters, and sends them to the
// catalog from memory. If the catalog lacks earlier ones, deliverFromDisk delivers them all. It is called before and
// after the append of a Ready, and skips the entries that it has seen.
func (l *Log) deliverReady(ctx *runtime.Context, entries []*raftpb.Entry) {
	// The catalog has reported its position (attached), and has been sent everything before these entries.
	direct := l.attached && l.delivered == l.committed
	before := l.committed
	out := make([]*messages.LogEntry, 0, len(entries))
	for _, e := range entries {
		index := e.GetIndex()
		if index <= l.committed {
			continue
		}
		// One time is recorded for the whole batch, at its first new entry.
		if l.committed == before {
			l.commitTimes.record(ctx.Now(), l.contactWindow(), index)
		}
		l.committed = index
		// This log agrees with a leader again, so it need not be given up because an earlier one has contradicted it.
		l.history.CommitAdvanced()
		l.changeVoters(ctx, e)
		if l.leading && l.ownTermIndex == 0 && e.GetTerm() == l.term {
			// This is the first committed entry of this leader's term. It serves reads once the catalog has applied it.
			l.ownTermIndex = index
		}
		// encodedPuts has commands that this leader has proposed, so that the catalog need not decode them again. That
		// queue follows the order of the log, so it must advance even if the entry is not delivered from memory.
		decoded := l.encodedPuts.take(e.Data)
		if direct && index == l.delivered+uint64(len(out))+1 {
			out = append(out, &messages.LogEntry{
				Index: index, Term: e.GetTerm(), Data: e.Data, Kind: uint32(e.GetType()), Decoded: decoded,
			})
		}
	}
	if l.cfg.CommitMarks != nil && l.committed > before && l.leader != raft.None {
		// Under a leader, this also lowers the mark of a log that was rolled back: the cluster has moved on.
		l.cfg.CommitMarks.MarkCommit(datadir.CommitMark{
			RaftID: l.cfg.RaftID, Index: l.committed, Term: entries[len(entries)-1].GetTerm(),
		})
	}
	l.deliver(ctx, out)
}

// entriesRead has entries that were read from disk for the catalog.
type entriesRead struct {
	from    uint64
	entries []wal.Entry
	err     error
}

// deliverFromDisk sends a catalog that is behind, for example after a restart, the entries from the write-ahead log, in
// bounded pieces.
func (l *Log) deliverFromDisk(ctx *runtime.Context) {
	// Nothing is read while the catalog fetches the leader's snapshot, which is about to replace these entries.
	if !l.attached || l.readingForCatalog || l.node == nil || l.delivered >= l.committed || l.window.full(ctx) ||
		l.incomingSnapshot != nil {
		return
	}
	most := deliverChunkBytes.Get(ctx)
	w := l.wal
	from := l.delivered + 1
	to := min(l.committed, l.delivered+chunkEntries.Get(ctx)) + 1
	l.readingForCatalog = true
	ctx.Offload(func() any {
		entries, err := w.Entries(from, min(to, w.Last()+1), most)
		return &entriesRead{from: from, entries: entries, err: err}
	})
}

func (l *Log) onEntriesRead(ctx *runtime.Context, m *entriesRead) {
	l.readingForCatalog = false
	switch {
	case m.from != l.delivered+1 || !l.attached: // the catalog restarted meanwhile
	case m.err == nil:
		l.deliver(ctx, toMessages(m.entries))
		l.reportReplay(ctx)
	case l.incomingSnapshot != nil:
		// The error does not matter, because the leader's snapshot is about to replace these entries.
	case errors.Is(m.err, wal.ErrCompacted) && l.snapshotIndex >= m.from:
		// The local snapshot includes the truncated entry, so an index that is rebuilt from it gets past the gap.
		l.rebuildIndex(ctx, "the log no longer has the entries after those in the index")
	default:
		ctx.Runtime().Halt(m.err)
		return
	}
	l.advanceAll(ctx)
}

// replayReportEvery is the time between two reports of a replay.
const replayReportEvery = 5 * time.Second

// reportReplay logs the progress of a long delivery from disk.
func (l *Log) reportReplay(ctx *runtime.Context) {
	switch now := ctx.Now(); {
	case l.delivered >= l.committed:
		l.replayReportedAt = time.Time{}
	case l.replayReportedAt.IsZero():
		l.replayReportedAt = now
	case now.Sub(l.replayReportedAt) >= replayReportEvery:
		l.replayReportedAt = now
		ctx.Log().Info("replaying the log", "applied", l.applied, "committed", l.committed)
	}
}

func toMessages(entries []wal.Entry) (out []*messages.LogEntry) {
	for _, e := range entries {
		out = append(out, &messages.LogEntry{Index: e.Index, Term: e.Term, Kind: uint32(e.Kind), Data: e.Data})
	}
	return out
}
