package archive

import (
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

// Sizes of the journal.
const (
	segmentBytes = 3 << 20 // of entries in one segment, about
	// worthBytes is the size from which entries are archived even if a recovery does not need them. Otherwise each
	// round would read them again.
	worthBytes = 1 << 20
)

// journalRead reads the entries of the log that follow the end of the journal.
type journalRead struct {
	from    uint64
	at      time.Time
	applied uint64 // from the reply
}

func (r *journalRead) seen() uint64 {
	if r == nil {
		return 0
	}
	return r.applied
}

// readJournal asks for the entries after the journal's end.
func (a *Archive) readJournal(ctx *runtime.Context, journaled uint64) {
	a.begin(ctx, "read the log")
	a.number++
	a.task.number = a.number
	a.read = &journalRead{from: journaled + 1, at: ctx.Now(), applied: a.read.seen()}
	ctx.Request(ctx.Runtime().Local(a.cfg.LogPath), &messages.ReadLog{
		Header: &messages.Header{Request: a.number}, From: journaled + 1, Bytes: segmentBytes,
	})
}

// onLogRead writes the entries as a journal segment, if they are worth archiving.
func (a *Archive) onLogRead(ctx *runtime.Context, m *messages.ReadLogReply) {
	r := a.read
	if a.task == nil || r == nil || m.Header.GetRequest() != a.task.number {
		return
	}
	switch err := m.Error.Err("read the log"); {
	case model.CodeOf(err) == model.CodeNotFound:
		a.gone, a.task = max(a.gone, r.from), nil // a new checkpoint makes up for it
		a.next(ctx)
		return
	case err != nil:
		a.fail(ctx, a.task, err.Error())
		return
	}
	r.applied = m.Applied
	entries := m.Entries
	if len(entries) == 0 || entries[0].Index != r.from {
		a.task = nil
		if r.from > m.Applied {
			a.covered(ctx, m.Applied, r.at)
		}
		return
	}
	worth, whole := a.worth(entries), entries[len(entries)-1].Index >= m.Applied
	if !worth {
		a.task = nil
		if whole {
			a.covered(ctx, m.Applied, r.at)
		}
		return
	}
	a.writeSegment(ctx, entries, whole)
}

// worth reports whether a recovery needs any of these entries, or their size has reached worthBytes.
func (a *Archive) worth(entries []*messages.LogEntry) bool {
	bytes := 0
	for _, e := range entries {
		bytes += len(e.Data)
		cmd := &messages.Command{}
		if e.Kind == 0 && len(e.Data) > 0 && proto.Unmarshal(e.Data, cmd) == nil && rules.UserVisible(cmd) {
			return true
		}
	}
	return bytes >= worthBytes
}

func (a *Archive) writeSegment(ctx *runtime.Context, entries []*messages.LogEntry, whole bool) {
	segment := &messages.JournalSegment{
		ClusterId: a.cluster.GetClusterId(), Generation: a.cfg.Generation,
		From: entries[0].Index, To: entries[len(entries)-1].Index, Entries: entries,
	}
	raw, err := messages.MarshalDeterministic(segment)
	if err != nil {
		a.fail(ctx, a.task, err.Error())
		return
	}
	item := rules.Item{Kind: rules.Journal, Generation: segment.Generation, From: segment.From, To: segment.To}
	at := a.read.at
	a.writeFile(ctx, a.begin(ctx, "write the journal"), item, snapshot.PackArchive(raw), func(ctx *runtime.Context) {
		a.task = nil
		if whole {
			a.covered(ctx, segment.To, at)
			return
		}
		a.covered(ctx, segment.To, a.coverAt)
		a.next(ctx) // there is more
	})
}
