package wal

import (
	"errors"
	"fmt"
	"path"
	"sync"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Errors of Entries and Term for an index that the log does not hold; both are wrapped in a model.Error (not_found).
var (
	ErrCompacted   = errors.New("the entry was truncated: it is in a snapshot")
	ErrUnavailable = errors.New("the entry is beyond the end of the log")
)

// maxFrameBuffer is the largest write buffer that the log keeps for reuse.
const maxFrameBuffer = 8 << 20

// Options are the knobs of a log; zero values are the defaults.
type Options struct {
	SegmentBytes int64 // size at which a new segment starts (64 MiB)
	CacheBytes   int   // data of recent entries kept in memory (16 MiB)
	// ReadOnly opens the log without any change on disk, including repairs. A missing log is empty, and Append fails.
	ReadOnly bool
	// Verify makes Open read and check every segment, not only the newest.
	Verify bool
}

// Log is the write-ahead log: the replicated log's entries and hard state, in
// segments under log/. It is safe for concurrent use; appends are one at a time.
//
// An entry at or below the last index replaces it and all after it, as Raft
// truncates. A failed write is truncated and the log stays usable. A failed sync poisons the log permanently.
type Log struct {
	fs  vfs.FS
	opt Options

	work     sync.Mutex // serializes changes to files
	buf      []byte
	pending  []span // of the append in progress
	kept     int    // round-robin position of keepOneMore
	poisoned error

	scanning sync.Mutex // one unread segment is indexed at a time

	mu       sync.RWMutex // guards what follows; never held during I/O
	segments []*segment   // oldest first; the last takes appends
	index    logIndex
	state    HardState
	hasState bool
}

// segment is one open segment file.
type segment struct {
	header
	file      vfs.File
	size      int64 // of the intact content
	durable   int64 // how much of it is synced
	padded    int64 // where its padding may end
	lastWrite int64 // offset of the newest append of this process, or 0
}

func (s *segment) path() string { return path.Join(files.LogDir, s.name()) }

// Append writes entries and, if not nil, a new hard state with one write and,
// with sync, makes them and all before them durable. entries are contiguous and
// begin at most one after the last.
//
// Errors: invalid_argument for entries that do not fit the log; cluster_full and unavailable when nothing was written
// and a later Append can succeed; internal when the log is poisoned: the process should end, because the state of the
// disk is unknown.
func (w *Log) Append(state *HardState, entries []Entry, sync bool) error {
	const op = "append to log"
	w.work.Lock()
	defer w.work.Unlock()
	if err := w.usable(op); err != nil {
		return err
	}
	if err := w.checkAppend(entries); err != nil {
		return err
	}
	// An unchanged state is not written again. Even with nothing to write, sync still covers earlier appends.
	if state != nil && w.hasState && *state == w.state {
		state = nil
	}
	w.pending = w.pending[:0]
	if state != nil || len(entries) > 0 {
		if err := w.rotateFor(entries); err != nil {
			return err
		}
		if err := w.write(state, entries); err != nil {
			return err
		}
	}
	if sync {
		if err := w.syncActive(); err != nil {
			return err
		}
	}
	w.publish(state, entries)
	return nil
}

func (w *Log) usable(op string) error {
	if w.poisoned != nil {
		return model.Errorf(model.CodeInternal, op,
			"the log takes no more entries because its disk failed; end this process and check the disk: %w",
			w.poisoned)
	}
	return nil
}

func (w *Log) checkAppend(entries []Entry) error {
	const op = "append to log"
	if len(entries) == 0 {
		return nil
	}
	if first := entries[0].Index; first <= w.index.base || first > w.index.last+1 {
		return model.Errorf(model.CodeInvalidArgument, op,
			"entry %d does not fit a log that holds %d to %d", first, w.index.base+1, w.index.last)
	}
	for i := range entries {
		switch {
		case entries[i].Index != entries[0].Index+uint64(i):
			return model.Errorf(model.CodeInvalidArgument, op, "entry %d follows entry %d", entries[i].Index,
				entries[i-1].Index)
		case len(entries[i].Data) > maxEntryBytes:
			return model.Errorf(model.CodeInvalidArgument, op,
				"entry %d has %d bytes; at most %d are allowed", entries[i].Index, len(entries[i].Data), maxEntryBytes)
		}
	}
	return nil
}

// rotateFor begins a new segment when the active one is full, or when entries
// replace some of an older segment: then the new segment's header says so.
func (w *Log) rotateFor(entries []Entry) error {
	a := w.active()
	first := w.index.last + 1
	if len(entries) > 0 {
		first = entries[0].Index
	}
	// A frame may replace only entries of the same segment. Open does not read older segments, and learns from the next
	// header where each of them ends.
	if a.size < w.opt.SegmentBytes && first >= a.first {
		return nil
	}
	// Any invalid byte in an older segment counts as damage when it is read. So sync this one and remove its padding
	// before the next one exists.
	if err := w.finishActive(); err != nil {
		return err
	}
	prevTerm, err := w.Term(first - 1)
	if err != nil {
		return err
	}
	next := &segment{header: header{
		seq: a.seq + 1, first: first, prevTerm: prevTerm, state: w.state, hasState: w.hasState,
	}}
	if err := w.createSegment(next, nil); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.index.cutFrom(first)
	w.segments = append(w.segments, next)
	return nil
}

// write encodes state and entries into frames and writes them in one go.
func (w *Log) write(state *HardState, entries []Entry) error {
	a := w.active()
	buf := w.buf[:0]
	rest := entries
	// Appending to a file that has lost its newest frames would leave a hole before the new ones.
	if err := a.checkEnd(); err != nil {
		w.poisoned = err
		return w.usable("append to log")
	}
	// The loop runs at least once: a hard state without entries is a frame too, but needs no span.
	for {
		start := len(buf)
		var n int
		buf, n = appendFrame(buf, state, rest, uint64(a.durable))
		if n > 0 {
			w.pending = append(w.pending, span{
				first: rest[0].Index, last: rest[n-1].Index, segment: a, offset: a.size + int64(start),
				bytes: int64(len(buf) - start),
			})
		}
		if rest = rest[n:]; len(rest) == 0 {
			break
		}
	}
	w.buf = buf
	if cap(buf) > maxFrameBuffer {
		w.buf = nil
	}
	if _, err := a.file.WriteAt(buf, a.size); err != nil {
		if cutErr := a.file.Truncate(a.size); cutErr != nil {
			w.poisoned = fmt.Errorf("the remains of a failed write could not be truncated: %w", cutErr)
		}
		return files.Unavailable(err, "append to log", "%s cannot be written at byte %d", a.path(), a.size)
	}
	w.mu.Lock()
	a.lastWrite = a.size
	a.size += int64(len(buf))
	w.mu.Unlock()
	w.pad(a, len(buf))
	return nil
}

func (w *Log) syncActive() error {
	a := w.active()
	if a.durable == a.size {
		return nil
	}
	if err := a.file.Sync(); err != nil {
		w.poisoned = err
		return model.Errorf(model.CodeInternal, "sync log",
			"%s could not be made durable beyond byte %d; end this process and check the disk: %w", a.path(),
			a.durable, err)
	}
	// A sync also succeeds on a deleted file. Before the entries count as durable, make sure that a restart finds them.
	if err := errors.Join(w.keep(a), w.keepOneMore()); err != nil {
		w.poisoned = err
		return w.usable("sync log")
	}
	a.durable = a.size
	return nil
}

// publish lets readers see what was written.
func (w *Log) publish(state *HardState, entries []Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if state != nil {
		w.state = *state
		w.hasState = true
	}
	if len(entries) > 0 {
		w.index.cutFrom(entries[0].Index)
		w.index.add(w.pending, entries)
		w.index.remember(entries, w.opt.CacheBytes)
	}
}

func (w *Log) active() *segment { return w.segments[len(w.segments)-1] }

// First is the lowest index that Entries can return; Last()+1 when there is none.
func (w *Log) First() uint64 {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.index.base + 1
}

// Last is the highest index; First()-1 when there are no entries.
func (w *Log) Last() uint64 {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.index.last
}

// Close makes what was appended durable, unless the log is poisoned, and frees
// the files.
func (w *Log) Close() error {
	w.work.Lock()
	defer w.work.Unlock()
	var errs []error
	if w.poisoned == nil {
		errs = append(errs, w.finishActive())
		for _, s := range w.segments {
			// keep rewrites a segment that was deleted while it was open. After Close its content would be gone.
			errs = append(errs, w.keep(s))
		}
		w.poisoned = errClosed
	}
	for _, s := range w.segments {
		errs = append(errs, s.file.Close())
	}
	return errors.Join(errs...)
}

var (
	errClosed   = errors.New("the log is closed")
	errReadOnly = errors.New("the log was opened to be read only")
)
