package wal

import (
	"slices"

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
	c := collector{maxBytes: maxBytes, hi: hi}
	for {
		at := lo + uint64(len(c.out))
		s, file, err := w.collectRecent(&c, at)
		if err != nil {
			return nil, err
		}
		if file == nil {
			return c.out, nil
		}
		var entries []Entry
		// Index the segment first. The next iteration then finds the span of the entry.
		if s.unread {
			err = w.indexSegment(at)
		} else if entries, err = s.read(file); err == nil {
			c.take(entries[at-s.first:])
		} else if w.closedSince(s.segment, file) {
			// The read failed because its file was closed concurrently. Look the entry up again.
			continue
		}
		if err != nil {
			return nil, err
		}
	}
}

// collectRecent completes c from memory, and then returns no file. Otherwise it returns where the entry at is on disk.
func (w *Log) collectRecent(c *collector, at uint64) (span, vfs.File, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	switch x := &w.index; {
	case at <= x.base:
		return span{}, nil, notInLog(at, ErrCompacted)
	case c.hi > x.last+1:
		return span{}, nil, notInLog(c.hi-1, ErrUnavailable)
	case at >= c.hi || c.full:
	case len(x.recent) > 0 && at >= x.recent[0].Index:
		c.take(x.recent[at-x.recent[0].Index:])
	default:
		s := x.spans[x.spanOf(at)]
		return s, s.segment.file, nil
	}
	return span{}, nil, nil
}

// closedSince reports whether the log has dropped a segment, or replaced its file, while a reader used that file.
func (w *Log) closedSince(s *segment, file vfs.File) bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return s.file != file || !slices.Contains(w.segments, s)
}

// BytesAfter estimates how many bytes the entries after index take on disk. It does not read the disk. For the span
// that contains index, it assumes that all entries have the same size.
func (w *Log) BytesAfter(index uint64) (bytes int64) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, s := range w.index.spans[w.index.spanOf(index+1):] {
		bytes += s.bytes * int64(s.last-max(index, s.first-1)) / int64(s.last-s.first+1)
	}
	return bytes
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
		// The first entry is taken whatever its size, or a large one could never be read.
		if c.full = c.maxBytes > 0 && len(c.out) > 0 && c.bytes > c.maxBytes; c.full {
			return
		}
		c.out = append(c.out, e)
	}
}

// read returns the entries of the span that are still part of the log.
func (s *span) read(file vfs.File) ([]Entry, error) {
	p := make([]byte, s.bytes)
	if err := vfs.ReadFull(file, p, s.offset); err != nil {
		return nil, files.Unavailable(err, "read log", "%s cannot be read at byte %d", s.segment.path(), s.offset)
	}
	entries := make([]Entry, 0, s.last-s.first+1)
	for at := 0; at < len(p); {
		var f frame
		n, err := frameLength(p[at:])
		if err == nil {
			f, err = decodeFrame(p[at:min(at+n, len(p))])
		}
		if err == nil && len(f.entries) > 0 {
			if first := f.entries[0].Index; first < s.first || first > s.first+uint64(len(entries)) {
				err = errFrameForm
			} else {
				entries = append(entries[:first-s.first], f.entries...) // a frame may replace earlier entries
			}
		}
		if err != nil {
			return nil, damaged(s.segment.path(), s.offset+int64(at), err)
		}
		at += n
	}
	// Too few entries are damage. Further ones are normal: a frame outside of this span has replaced them.
	if uint64(len(entries)) <= s.last-s.first {
		return nil, damaged(s.segment.path(), s.offset, errFrameForm)
	}
	return entries[:s.last-s.first+1], nil
}
