package lsm

import (
	"bytes"
	"context"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// A run is a sequence of neighbouring files in one level and one table, each smaller than smallFileBytes. Each flush
// adds a file to the run of a table whose rows are only appended.
const (
	smallFileBytes = 1 << 20
	// Shorter runs are left alone, so that a file is not rewritten at every flush.
	minRunFiles = 4
	// maxRunFiles limits the work of one merge.
	maxRunFiles = 32
)

// merger runs one compaction at a time in the background.
type merger struct {
	running sync.Mutex
	ctx     context.Context
	cancel  context.CancelFunc
}

// stop ends the current compaction and prevents further ones. Pebble must not be closed before that.
func (m *merger) stop() {
	m.cancel()
	m.running.Lock() // it is never unlocked
}

// mergeSmallFiles starts to merge the longest run, and commits one batch for that.
//
// Pebble never merges files that do not overlap, not even in a manual compaction. So this writes the first and the last
// key of the run again, and compacts the resulting file, which overlaps the whole run.
func (x *index) mergeSmallFiles() {
	x.check(nil)
	levels, err := x.db.SSTables()
	x.check(err)
	run := x.longestRun(levels)
	if len(run) < minRunFiles {
		return
	}
	first := run[0].Smallest.UserKey
	last := run[min(len(run), maxRunFiles)-1].Smallest.UserKey
	x.Begin()
	x.rewrite(first)
	x.rewrite(last)
	x.End()

	if m := &x.merger; m.running.TryLock() { // otherwise a later flush tries again
		go func() {
			defer m.running.Unlock()
			// A compaction reports its failure as a background error, and one that is cancelled is no failure.
			_ = x.db.Compact(m.ctx, first, last, false)
		}()
	}
}

func (x *index) longestRun(levels [][]pebble.SSTableInfo) (longest []pebble.SSTableInfo) {
	for _, files := range levels[1:] { // the files of level 0 overlap, and are not sorted by key
		start := 0
		var tableEnd []byte
		for i, file := range files {
			if file.Size >= smallFileBytes {
				start = i + 1
				continue
			}
			if end := x.nextBoundary(file.Smallest.UserKey); !bytes.Equal(end, tableEnd) {
				start = i
				tableEnd = end
			}
			if run := files[start : i+1]; len(run) > len(longest) {
				longest = run
			}
		}
	}
	return longest
}

// rewrite writes a key of Pebble with the value that it has. No row changes, so the caches stay valid.
func (x *index) rewrite(key []byte) {
	if value, found := x.read(x.batch, key); found {
		x.check(x.batch.Set(key, []byte(value), nil))
	} else {
		x.check(x.batch.Delete(key, nil))
	}
}
