package audit

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"sort"

	"tiercel/httpapi/api"
)

// sortedFile reads a file of a series by sequence. It skips damaged lines.
type sortedFile struct {
	*io.SectionReader
	err error // of the first read that failed
}

// withFile calls read with the n-th file of a series, if it exists.
func (s *series) withFile(n int, read func(*sortedFile)) error {
	f, err := os.Open(numbered(s.path, n))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	sorted := &sortedFile{SectionReader: io.NewSectionReader(f, 0, info.Size())}
	read(sorted)
	return sorted.err
}

// forward visits the lines that begin at or after an offset, until visit returns false.
func (f *sortedFile) forward(from int64, visit func(offset, sequence int64, line []byte) bool) {
	at := max(0, from-1) // the previous byte shows whether a line begins at from
	in := bufio.NewReader(io.NewSectionReader(f, at, f.Size()-at))
	for {
		line, err := in.ReadBytes('\n')
		if err != nil {
			if !errors.Is(err, io.EOF) {
				f.err = cmp.Or(f.err, err)
			}
			return
		}
		if at >= from {
			if a, ok := decodeLine(line); ok && !visit(at, a.Sequence, line) {
				return
			}
		}
		at += int64(len(line))
	}
}

// find returns the offset of the first line with at least that sequence, or the size of the file.
func (f *sortedFile) find(sequence int64) int64 {
	// next finds the first valid line from a byte offset on, and reports whether it has reached the sequence. The lines
	// are sorted, so a binary search over the offsets works.
	next := func(from int) (offset int64, reached bool) {
		offset = f.Size()
		reached = true
		f.forward(int64(from), func(at, found int64, _ []byte) bool {
			offset = at
			reached = found >= sequence
			return false
		})
		return offset, reached
	}
	if sequence == math.MaxInt64 {
		return f.Size()
	}
	offset, reached := next(0)
	if !reached {
		offset, _ = next(sort.Search(int(f.Size()), func(from int) bool {
			_, reached := next(from)
			return reached
		}))
	}
	return offset
}

// backward visits the lines before an offset, the newest first, until visit returns false.
func (f *sortedFile) backward(end int64, visit func(*api.AuditRecord) bool) {
	const blockBytes = 16 << 10
	var text []byte // the unread bytes from end on
	for end > 0 || len(text) > 0 {
		i := bytes.LastIndexByte(text, '\n')
		if i < 0 && end > 0 {
			block := make([]byte, min(end, blockBytes))
			end -= int64(len(block))
			if _, err := f.ReadAt(block, end); err != nil {
				f.err = cmp.Or(f.err, err)
				return
			}
			// text has no newline here. The limit keeps a damaged file without any from filling the memory.
			text = slices.Concat(block, text[:min(len(text), maxLineBytes)])
			continue
		}
		if a, ok := decodeLine(text[i+1:]); ok && !visit(&a) {
			return
		}
		text = text[:max(i, 0)]
	}
}

// before visits the records below a sequence, the newest first, until visit returns false. It needs no lock: a rotation
// can make it open a file twice, but not miss one.
func (s *series) before(sequence int64, visit func(*api.AuditRecord) bool) (err error) {
	for n, more := 0, true; n < seriesFiles && more && err == nil; n++ {
		err = s.withFile(n, func(f *sortedFile) {
			f.backward(f.find(sequence), func(a *api.AuditRecord) bool {
				// Lowering the bound with each record skips those of a file that is opened twice.
				if a.Sequence < sequence {
					sequence = a.Sequence
					more = visit(a)
				}
				return more
			})
		})
	}
	return err
}

// lastSequence returns the sequence of the newest line, or 0 if none can be read.
func (s *series) lastSequence() (last int64) {
	_ = s.before(math.MaxInt64, func(a *api.AuditRecord) bool {
		last = a.Sequence
		return false
	})
	return last
}

// after returns about limit bytes of the lines that follow a sequence, and the sequence up to which they are complete.
// gap reports that rotation may have removed some of them.
func (s *series) after(sequence int64, limit int) (lines []byte, through int64, gap bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Go back to the newest file that has a line up to the sequence. reached stays false if none has, and then the
	// oldest file is the start.
	oldest := -1
	reached := false
	for n := 0; n < seriesFiles && !reached && err == nil; n++ {
		err = s.withFile(n, func(f *sortedFile) {
			oldest = n
			// The offset is above 0 if something precedes the first line after the sequence.
			reached = f.find(sequence+1) > 0
		})
	}
	for n := oldest; n >= 0 && len(lines) < limit && err == nil; n-- {
		err = s.withFile(n, func(f *sortedFile) {
			f.forward(f.find(sequence+1), func(_, found int64, line []byte) bool {
				lines = append(lines, line...)
				through = max(through, found)
				return len(lines) < limit
			})
		})
	}
	if len(lines) < limit {
		// All files were read to their end. Skip the sequences whose lines are missing, or the caller would ask for
		// them forever.
		through = s.newest.Load()
	}
	// If the last delivered line is gone, later ones may be gone, too. Before the first delivery there is no such line,
	// and only a series that uses its last file number counts as having lost any.
	return lines, through, !reached && (sequence > 0 || oldest == seriesFiles-1), err
}
