package wal

import (
	"bytes"
	"errors"
	"fmt"

	"tiercel/store/internal/files"
)

// The active segment is padded ahead of its frames. An append then overwrites blocks that the file has
// already, so its sync writes no metadata and takes about half the time. Older segments and a closed log have no
// padding.
const (
	maxPadding = 256 << 10
	// A segment is padded once it has 1/padFrom of its full size.
	padFrom = 256
)

// padding is not zeros, so that frames which a disk has zeroed still count as a damaged tail.
var padding = bytes.Repeat([]byte{'.'}, maxPadding)

// pad adds padding after an append of n bytes has used it up. It adds none after a large append: padding that serves
// only a few appends would have their bytes written twice and save few slow syncs.
func (w *Log) pad(a *segment, n int) {
	// a.size is the end of the frames, and a.padded that of the padding. Padding at most doubles a small file.
	ahead := min(a.size, maxPadding)
	if a.size < a.padded || a.size < w.opt.SegmentBytes/padFrom || int64(n) > ahead/4 {
		return
	}
	a.padded = a.size + ahead
	_, _ = a.file.WriteAt(padding[:ahead], a.size) // appends work without it, also on a full disk
}

// finishActive makes the active segment durable, without padding. A failure poisons the log.
func (w *Log) finishActive() error {
	a := w.active()
	// If the frames have reached the end of the padding, there is nothing to cut off.
	if err := w.syncActive(); err != nil || a.padded <= a.size {
		return err
	}
	// Truncate would also extend a file that was cut from outside.
	if w.poisoned = a.checkEnd(); w.poisoned == nil {
		w.poisoned = errors.Join(a.file.Truncate(a.size), a.file.Sync())
	}
	a.padded = 0
	return w.usable("end log segment")
}

// checkEnd returns an error if the file has lost its newest frames: it was cut, or overwritten with an older copy.
func (s *segment) checkEnd() error {
	// Because of its padding, an older copy can be long enough. It then has padding where the last append began.
	if s.padded >= s.size && s.lastWrite > 0 {
		var head [frameHeader]byte
		if _, err := s.file.ReadAt(head[:], s.lastWrite); err == nil && bytes.HasPrefix(padding, head[:]) {
			return fmt.Errorf("%s was overwritten with an older copy while it was in use", s.path())
		}
	}
	return files.SizeAtLeast(s.file, uint64(s.size))
}

// isPadding reports whether all of a segment after end is padding.
func isPadding(s *segment, end int64) bool {
	if s.size-end > maxPadding {
		return false
	}
	rest := make([]byte, s.size-end)
	n, _ := s.file.ReadAt(rest, end)
	return n == len(rest) && bytes.Equal(rest, padding[:n])
}
