package wal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sort"
)

// isNextFileAfter reports whether no segment file is missing between prev and h. It compares sequence numbers. A
// segment that Open has rewritten has a new one, and keeps its original one in supersedes.
func (h *header) isNextFileAfter(prev *segment) bool {
	return cmp.Or(h.supersedes, h.seq) == prev.seq+1
}

// addUnread appends the entries of a segment by what the header of the next one says about them. Terms never decrease,
// so all its entries have one term if the two headers have the same.
func (x *logIndex) addUnread(s, next *segment) {
	if next.first <= s.first {
		return // all its entries were replaced
	}
	x.last = next.first - 1
	x.spans = append(x.spans, span{first: s.first, last: x.last, segment: s, bytes: s.size, unread: true})
	// prevTerm is the term of the entry before a segment, so next.prevTerm is that of the last entry of s.
	if s.prevTerm == next.prevTerm {
		x.addRun(s.first, s.prevTerm)
		return
	}
	x.addRun(s.first, unknownTerm)
	x.setLastTerm(next.prevTerm)
}

// setLastTerm records the term of the last entry, which was unknown.
func (x *logIndex) setLastTerm(term uint64) {
	// The unknown run has only this entry, so it is replaced instead of split.
	if n := len(x.runs) - 1; x.runs[n].first == x.last {
		x.runs = x.runs[:n]
	}
	x.addRun(x.last, term)
}

// Term returns the term of an entry, or of First()-1. Below TermsFrom it may read a segment.
func (w *Log) Term(index uint64) (uint64, error) {
	for {
		w.mu.RLock()
		term, err := w.index.term(index)
		w.mu.RUnlock()
		if err != nil || term != unknownTerm {
			return term, err
		}
		if err := w.indexSegment(index); err != nil {
			return 0, err
		}
	}
}

// TermsFrom returns the index from which Term answers from memory. complete reports whether that is First()-1.
func (w *Log) TermsFrom() (index uint64, complete bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for i, run := range slices.Backward(w.index.runs) {
		if run.term == unknownTerm {
			return w.index.runs[i+1].first, false // the term of the last entry is always known
		}
	}
	return w.index.base, true
}

// LoadTerms reads the segments in which the term changes, newest first, until TermsFrom is complete.
func (w *Log) LoadTerms() error {
	for {
		from, complete := w.TermsFrom()
		if complete {
			return nil
		}
		if err := w.indexSegment(from - 1); err != nil {
			return err
		}
	}
}

// indexSegment reads and checks the unread segment that has an entry. It does nothing if the entry is in no such
// segment any more.
func (w *Log) indexSegment(index uint64) error {
	w.scanning.Lock()
	defer w.scanning.Unlock()
	w.mu.RLock()
	i, unread := w.index.unreadSpan(index)
	if !unread {
		w.mu.RUnlock()
		return nil
	}
	s := w.index.spans[i].segment
	view := &segment{header: s.header, file: s.file, size: s.size} // s.file may be replaced meanwhile
	scan := recoverer{w: &Log{index: logIndex{spanBytes: w.index.spanBytes}}}
	w.mu.RUnlock()

	// Scan into a private index without the lock, so that appends continue. An older segment has no torn tail, so
	// readFrames gets newest == false, and reports every bad frame as damage.
	scan.w.index.reset(s.first-1, s.prevTerm)
	if _, err := scan.readFrames(view, false); err != nil {
		if w.closedSince(s, view.file) {
			return nil
		}
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	// The log may have been truncated or reset during the scan, so the span may have moved or be gone.
	if i, unread = w.index.unreadSpan(index); !unread {
		return nil
	}
	return w.index.replaceUnread(i, &scan.w.index)
}

// unreadSpan returns the position of the span with an entry, and whether there is one that is unread.
func (x *logIndex) unreadSpan(index uint64) (int, bool) {
	i := x.spanOf(index)
	return i, index > x.base && i < len(x.spans) && x.spans[i].unread
}

// replaceUnread replaces the unread span at position i by the index of its segment.
func (x *logIndex) replaceUnread(i int, found *logIndex) error {
	old := x.spans[i]
	s := old.segment
	if found.last < old.last {
		return damaged(s.path(), s.size, fmt.Errorf("entries %d to %d are missing", found.last+1, old.last))
	}
	// The file may have further entries, which a later segment has replaced.
	found.cutFrom(old.last + 1)
	if want, _ := x.term(old.last); want != found.runs[len(found.runs)-1].term {
		return damaged(s.path(), s.size, errors.New("the next segment follows another term"))
	}
	for j := range found.spans {
		found.spans[j].segment = s
	}
	x.spans = slices.Replace(x.spans, i, i+1, found.spans...)
	// The last run that is found has the right term for the entries up to the next run after the segment.
	from := sort.Search(len(x.runs), func(j int) bool { return x.runs[j].first >= old.first })
	to := sort.Search(len(x.runs), func(j int) bool { return x.runs[j].first > old.last })
	x.runs = slices.CompactFunc(slices.Replace(x.runs, from, to, found.runs...),
		func(a, b termRun) bool { return a.term == b.term })
	return nil
}
