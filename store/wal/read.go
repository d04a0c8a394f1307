package wal

import (
	"sort"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Entries returns the entries [lo,hi), limited to maxBytes of data but at least one entry. maxBytes <= 0 means no
// limit. Recent entries come from memory, older ones from disk with their checksums verified. Their Data must not be
// changed.
//
// not_found wraps ErrCompacted or ErrUnavailable; corrupt names the file
// and the offset.
func (w *Log) Entries(lo, hi uint64, maxBytes int) ([]Entry, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	x := &w.index
	switch {
	case lo <= x.base:
		return nil, notInLog(lo, ErrCompacted)
	case hi > x.last+1:
		return nil, notInLog(hi-1, ErrUnavailable)
	}
	c := collector{maxBytes: maxBytes, hi: hi}
	for at := lo; at < hi && !c.full; {
		if n := len(x.recent); n > 0 && at >= x.recent[0].Index {
			c.take(x.recent[at-x.recent[0].Index:])
			break
		}
		i := sort.Search(len(x.frames), func(i int) bool { return x.frames[i].last >= at })
		ref := &x.frames[i]
		entries, err := ref.read()
		if err != nil {
			return nil, err
		}
		c.take(entries[at-ref.first:])
		at = ref.last + 1
	}
	return c.out, nil
}

// collector gathers entries up to a bound of index and bytes.
type collector struct {
	out      []Entry
	bytes    int
	maxBytes int
	hi       uint64
	full     bool
}

func (c *collector) take(entries []Entry) {
	for _, e := range entries {
		if e.Index >= c.hi {
			return
		}
		c.bytes += len(e.Data)
		if c.full = c.maxBytes > 0 && len(c.out) > 0 && c.bytes > c.maxBytes; c.full {
			return
		}
		c.out = append(c.out, e)
	}
}

// read returns the entries of the frame that are still part of the log.
func (r *frameRef) read() ([]Entry, error) {
	const op = "read log"
	p := make([]byte, r.bytes)
	if err := vfs.ReadFull(r.segment.file, p, r.offset); err != nil {
		return nil, files.Unavailable(err, op, "%s cannot be read at byte %d", r.segment.path(), r.offset)
	}
	f, err := decodeFrame(p)
	if err == nil &&
		(len(f.entries) == 0 || f.entries[0].Index != r.first || f.entries[len(f.entries)-1].Index < r.last) {
		err = errFrameForm
	}
	if err != nil {
		return nil, model.Errorf(model.CodeCorrupt, op,
			"%s is damaged at byte %d: %w. "+DamagedHelp,
			r.segment.path(), r.offset, err)
	}
	return f.entries[:r.last-r.first+1], nil
}
