package archive

import (
	"slices"

	"tiercel/actors/runtime"
	rules "tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// mergeJournal reads the entries of a run of segments from the log again, if a merge is due.
func (a *Archive) mergeJournal(ctx *runtime.Context) {
	run := a.plan().Merge
	if run == nil || !a.listed {
		return
	}
	a.journalOp = &operation{what: "merge the journal"}
	a.readLog(ctx, run[0].From, func(ctx *runtime.Context, m *messages.ReadLogReply) { a.onRunRead(ctx, m, run) })
}

// onRunRead writes one segment for as much of the run as the log has returned. The next round deletes those that it
// replaces.
func (a *Archive) onRunRead(ctx *runtime.Context, m *messages.ReadLogReply, run []rules.Item) {
	if err := m.Error.Err("read the log"); err != nil && model.CodeOf(err) != model.CodeNotFound {
		ctx.Log().Warn("a segment of the journal is not merged", "from", run[0].From, "error", err)
	}
	from := run[0].From
	end := run[0].From + uint64(len(m.Entries))
	if n := slices.IndexFunc(run, func(s rules.Item) bool { return s.To >= end }); n >= 0 {
		run = run[:max(n, 1)] // the log is truncated or damaged, or the entries do not fit into one segment
		a.mergeAfter = run[len(run)-1].To
	}
	if len(run) == 1 || m.Entries[0].Index != from {
		a.journalOp = nil
		return
	}
	a.writeSegment(ctx, m.Entries[:run[len(run)-1].To-from+1], func(ctx *runtime.Context) {
		a.merges++
		if a.merges%mergesPerListing.Get(ctx) == 0 && a.listed {
			a.list(ctx, "")
		}
	})
}
