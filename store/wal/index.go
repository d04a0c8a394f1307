package wal

import (
	"math"
	"slices"
	"sort"

	"tiercel/cluster/model"
)

// logIndex locates the entries of the log in memory: one reference per span of frames, one run per term, and the most
// recent entries themselves. The spans take about 1/5,000 of the log's size.
type logIndex struct {
	spanBytes      int64  // size up to which adjacent frames share a span
	base, baseTerm uint64 // the entry before the first
	last           uint64
	spans          []span    // by index, without gaps or overlaps
	runs           []termRun // by index
	recent         []Entry   // the last ones, without gaps
	recentBytes    int
}

// span locates adjacent frames of one segment. Only their entries from first to last are still part of the log.
type span struct {
	first, last   uint64
	segment       *segment
	offset, bytes int64
	unread        bool // it stands for a whole segment, of which only the header was read
}

// termRun says that entries from first on, up to the next run, have a term.
type termRun struct{ first, term uint64 }

// unknownTerm marks the run of an unread segment in which the term changes.
const unknownTerm = math.MaxUint64

// reset empties the index; the log continues after base.
func (x *logIndex) reset(base, baseTerm uint64) {
	*x = logIndex{spanBytes: x.spanBytes, base: base, baseTerm: baseTerm, last: base}
}

// cutFrom forgets the entries from index on.
func (x *logIndex) cutFrom(index uint64) {
	if index > x.last {
		return
	}
	n := sort.Search(len(x.spans), func(i int) bool { return x.spans[i].first >= index })
	clear(x.spans[n:])
	x.spans = x.spans[:n]
	// The cut falls within this span. Its bytes stay, because only whole frames can be verified; span.read drops the
	// entries beyond last.
	if n > 0 && x.spans[n-1].last >= index {
		x.spans[n-1].last = index - 1
	}
	for len(x.runs) > 0 && x.runs[len(x.runs)-1].first >= index {
		x.runs = x.runs[:len(x.runs)-1]
	}
	for n := len(x.recent); n > 0 && x.recent[n-1].Index >= index; n-- {
		x.recentBytes -= len(x.recent[n-1].Data)
		x.recent[n-1] = Entry{}
		x.recent = x.recent[:n-1]
	}
	x.last = index - 1
}

// add appends frames and their entries, which follow the last.
func (x *logIndex) add(frames []span, entries []Entry) {
	for _, f := range frames {
		// Extend the last span if it stays small. It may then also cover frames whose entries were replaced, which
		// span.read resolves.
		if n := len(x.spans) - 1; n >= 0 && x.spans[n].segment == f.segment &&
			f.offset+f.bytes-x.spans[n].offset <= x.spanBytes {
			x.spans[n].last = f.last
			x.spans[n].bytes = f.offset + f.bytes - x.spans[n].offset
		} else {
			x.spans = append(x.spans, f)
		}
	}
	for i := range entries {
		x.addRun(entries[i].Index, entries[i].Term)
	}
	x.last = entries[len(entries)-1].Index
}

func (x *logIndex) addRun(first, term uint64) {
	if len(x.runs) == 0 || x.runs[len(x.runs)-1].term != term {
		x.runs = append(x.runs, termRun{first, term})
	}
}

// spanOf returns the position of the span with an entry, or len(x.spans) if the entry is beyond the last.
func (x *logIndex) spanOf(index uint64) int {
	return sort.Search(len(x.spans), func(i int) bool { return x.spans[i].last >= index })
}

// remember adds entries to the cache of recent ones, and evicts the oldest beyond limit bytes of data. The cache has no
// gaps, so it is emptied first if the entries do not continue it.
func (x *logIndex) remember(entries []Entry, limit int) {
	if len(x.recent) > 0 && x.recent[len(x.recent)-1].Index+1 != entries[0].Index {
		clear(x.recent)
		x.recent = x.recent[:0]
		x.recentBytes = 0
	}
	x.recent = append(x.recent, entries...)
	for i := range entries {
		x.recentBytes += len(entries[i].Data)
	}
	drop := 0
	for x.recentBytes > limit && drop < len(x.recent) {
		x.recentBytes -= len(x.recent[drop].Data)
		x.recent[drop] = Entry{}
		drop++
	}
	x.recent = x.recent[drop:]
}

// term returns the term of an entry, or unknownTerm.
func (x *logIndex) term(index uint64) (uint64, error) {
	switch {
	case index == x.base:
		return x.baseTerm, nil
	case index < x.base:
		return 0, notInLog(index, ErrCompacted)
	case index > x.last:
		return 0, notInLog(index, ErrUnavailable)
	}
	n := sort.Search(len(x.runs), func(i int) bool { return x.runs[i].first > index })
	return x.runs[n-1].term, nil
}

// droppable reports whether the oldest segment s holds only entries below index. through is its last entry, or base if
// it has none.
func (x *logIndex) droppable(s *segment, index uint64) (through uint64, ok bool) {
	through = x.base
	for i := range x.spans {
		if x.spans[i].segment != s {
			break
		}
		through = x.spans[i].last
	}
	return through, through < index
}

// dropThrough forgets the entries up to index, which has a known term. No span may reach across index; droppable
// returns such an index.
func (x *logIndex) dropThrough(index, term uint64) {
	n := sort.Search(len(x.spans), func(i int) bool { return x.spans[i].first > index })
	x.spans = slices.Clone(x.spans[n:])
	r := sort.Search(len(x.runs), func(i int) bool { return x.runs[i].first > index })
	if r > 0 && index < x.last {
		r-- // this run reaches beyond index, unless the next begins right after it
		if r+1 == len(x.runs) || x.runs[r+1].first > index+1 {
			x.runs[r].first = index + 1
		} else {
			r++
		}
	}
	x.runs = slices.Clone(x.runs[r:])
	x.base = index
	x.baseTerm = term
	for len(x.recent) > 0 && x.recent[0].Index <= index {
		x.recentBytes -= len(x.recent[0].Data)
		x.recent[0] = Entry{}
		x.recent = x.recent[1:]
	}
}

func notInLog(index uint64, err error) error {
	return model.Errorf(model.CodeNotFound, "read log", "entry %d: %w", index, err)
}
