package archive

import (
	"time"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

// worthBytes is the size from which entries are archived even if a recovery does not need them. Otherwise each
// round would read them again.
const worthBytes = 1 << 20

// readJournal asks for the entries after the journal's end.
func (a *Archive) readJournal(ctx *runtime.Context, journaled uint64) {
	a.journalOp = &operation{what: "read the log"}
	from := journaled + 1
	at := ctx.Now()
	a.readLog(ctx, from, func(ctx *runtime.Context, m *messages.ReadLogReply) { a.onLogRead(ctx, m, from, at) })
}

// readLog requests entries for one segment.
func (a *Archive) readLog(ctx *runtime.Context, from uint64, then func(*runtime.Context, *messages.ReadLogReply)) {
	ctx.Request(ctx.Runtime().Local(messages.LogPath),
		&messages.ReadLog{Header: expectReply(a, ctx, a.journalOp, then), From: from, Bytes: segmentBytes.Get(ctx)})
}

// onLogRead writes the entries as a journal segment, if they are worth archiving. at is the time of the request.
func (a *Archive) onLogRead(ctx *runtime.Context, m *messages.ReadLogReply, from uint64, at time.Time) {
	switch err := m.Error.Err("read the log"); {
	// The log was truncated beyond the end of the journal, which can never be continued from there.
	case model.CodeOf(err) == model.CodeNotFound:
		a.truncatedTo = max(a.truncatedTo, from)
		a.journalOp = nil // a new checkpoint makes up for it
		a.startDueWork(ctx)
		return
	case err != nil:
		a.fail(ctx, a.journalOp, err.Error())
		return
	}
	a.journalOp = nil
	a.applied = m.Applied
	entries := m.Entries
	// A segment must continue the journal without a gap.
	if len(entries) > 0 && entries[0].Index != from {
		entries = nil
	}
	// whole means that the entries reach the applied index. If none of them is worth archiving, the archive is then up
	// to date without a write. That matters because each segment adds an entry to the log itself.
	whole := from+uint64(len(entries)) > m.Applied
	if a.worth(entries) {
		a.extendJournal(ctx, entries, whole, at)
	} else if whole {
		a.markCovered(ctx, m.Applied, at)
	}
}

// worth reports whether a recovery needs any of these entries, or their size has reached worthBytes.
func (a *Archive) worth(entries []*messages.LogEntry) bool {
	bytes := 0
	for _, e := range entries {
		bytes += len(e.Data)
		// An entry without a readable command, such as one of Raft's own, gives nil, which is not visible to users.
		if cmd, _ := e.Command(); rules.UserVisible(cmd) {
			return true
		}
	}
	return bytes >= worthBytes
}

func (a *Archive) extendJournal(ctx *runtime.Context, entries []*messages.LogEntry, whole bool, at time.Time) {
	a.journalOp = &operation{what: "write the journal"}
	to := entries[len(entries)-1].Index
	a.writeSegment(ctx, entries, func(ctx *runtime.Context) {
		if whole {
			a.markCovered(ctx, to, at)
			a.mergeJournal(ctx)
			return
		}
		// The journal is still behind the log, so the time at which it was last up to date stays.
		a.markCovered(ctx, to, a.upToDateAt)
		a.startDueWork(ctx) // there is more
	})
}

// writeSegment writes entries as the last step of the running operation, and calls then if it succeeds.
func (a *Archive) writeSegment(ctx *runtime.Context, entries []*messages.LogEntry, then func(*runtime.Context)) {
	segment := &messages.JournalSegment{
		ClusterId: a.clusterID, Generation: a.cfg.Generation, Fork: a.cfg.Fork,
		From: entries[0].Index, To: entries[len(entries)-1].Index, Entries: entries,
	}
	raw, err := messages.MarshalDeterministic(segment)
	if err != nil {
		a.fail(ctx, a.journalOp, err.Error())
		return
	}
	item := rules.Item{Kind: rules.Journal, Generation: segment.Generation, From: segment.From, To: segment.To}
	a.writeFile(ctx, a.journalOp, item, snapshot.PackArchive(raw), func(ctx *runtime.Context) {
		a.journalOp = nil
		then(ctx)
	})
}
