package raftlog

import (
	"tiercel/cluster/catalog"
	"tiercel/messages"
	"tiercel/store/datadir"
	"tiercel/store/wal"
)

// HasMark reports whether a log has the entry of a commit mark. starts are the masters in its catalog, which decide if
// the log has been truncated since. It may block.
func HasMark(w *wal.Log, starts []*messages.TermStart, mark datadir.CommitMark) bool {
	if term, err := w.Term(mark.Index); err == nil && mark.Index >= w.First() {
		return term == mark.Term
	}
	return mark.Index < w.First() && catalog.MayHaveEntry(starts, mark.Term, mark.Index)
}

// setTermStarts records the masters in the catalog.
func (l *Log) setTermStarts(starts []*messages.TermStart) {
	changed := len(starts) != len(l.termStarts) || (len(starts) > 0 && starts[0].Index != l.termStarts[0].Index)
	l.termStarts = starts
	if changed && l.cfg.TermStarts != nil {
		l.cfg.TermStarts.Store(new(starts))
	}
}
