package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// createSegment makes a segment file with its header and, if from is not nil,
// the frames of from, all durable. It gets its name only when it is complete and
// synced: a segment under log/ is never half written by a creation.
//
// cluster_full and unavailable leave nothing behind; if it is unknown whether the rename is durable, the log is
// poisoned.
func (w *Log) createSegment(s *segment, from *segment) error {
	const op = "begin log segment"
	tmp := path.Join(files.TmpDir, s.name())
	what := s.path() + " cannot be made"
	size, err := w.fillSegment(tmp, s, from)
	if err != nil {
		return files.Unavailable(errors.Join(err, files.IgnoreMissing(w.fs.Remove(tmp))), op, "%s", what)
	}
	err = w.fs.Rename(tmp, s.path())
	if err != nil {
		// A failed rename may have taken effect. The log stays usable only if the new name is certainly absent.
		if _, statErr := w.fs.Stat(s.path()); errors.Is(statErr, fs.ErrNotExist) {
			return files.Unavailable(errors.Join(err, files.IgnoreMissing(w.fs.Remove(tmp))), op, "%s", what)
		}
	}
	if err == nil {
		err = w.fs.SyncDir(files.LogDir)
	}
	if err == nil {
		s.file, err = w.fs.Open(s.path())
	}
	if err != nil {
		// The segment may or may not be found at the next start. If it is, entries appended to the old segment from now
		// on would be discarded.
		w.poisoned = err
		return model.Errorf(model.CodeInternal, op, "%s: end this process and check the disk: %w", what, err)
	}
	s.size = size
	s.durable = size
	return nil
}

// keep makes sure that a restart finds a segment. If its file was deleted or replaced, keep rewrites it from the open
// descriptor.
func (w *Log) keep(s *segment) error {
	err := s.file.Linked()
	if !errors.Is(err, vfs.ErrUnlinked) {
		return err
	}
	if err := files.Rewrite(w.fs, s.file, s.path(), uint64(s.size)); err != nil {
		return files.NotPutBack(err)
	}
	f, err := w.fs.Open(s.path())
	if err != nil {
		return err
	}
	w.mu.Lock()
	old := s.file
	s.file = f
	w.mu.Unlock()
	_ = old.Close() // nothing in it is needed any more
	return nil
}

// keepOneMore calls keep for one of the older segments, a different one with each sync. So a deleted segment is
// restored while its descriptor is still open, at the cost of one check for each sync.
func (w *Log) keepOneMore() error {
	older := w.segments[:len(w.segments)-1]
	if len(older) == 0 {
		return nil
	}
	w.kept++
	return w.keep(older[w.kept%len(older)])
}

// fillSegment writes a complete, synced segment at tmp and returns its size.
func (w *Log) fillSegment(tmp string, s, from *segment) (size int64, err error) {
	f, err := files.CreateTmp(w.fs, tmp)
	if err != nil {
		return 0, err
	}
	size = segmentHeader
	if _, err = f.WriteAt(s.encode(), 0); err == nil && from != nil {
		size = from.size
		err = files.CopyRange(f, from.file, segmentHeader, from.size)
	}
	if err == nil {
		err = f.Sync()
	}
	return size, errors.Join(err, f.Close())
}

// removeSegment deletes a segment durably. Segments go one by one, oldest first,
// each with a sync, so that a crash never leaves a hole.
func removeSegment(fsys vfs.FS, name string) error {
	if err := fsys.Remove(name); err != nil {
		return files.Unavailable(err, "truncate log", "%s cannot be removed", name)
	}
	return files.SyncDir(fsys, "truncate log", files.LogDir)
}

// TruncateBefore durably deletes the segments whose entries are all below index, except the active one. Entries below
// index that share a segment with others stay readable. It may be called concurrently with Append.
func (w *Log) TruncateBefore(index uint64) error {
	for {
		if dropped, err := w.dropOldest(index); err != nil || !dropped {
			return err
		}
	}
}

// dropOldest deletes the oldest segment if its entries are all below index. Appends can run between two calls.
func (w *Log) dropOldest(index uint64) (dropped bool, err error) {
	const op = "truncate log"
	w.work.Lock()
	defer w.work.Unlock()
	if err := w.usable(op); err != nil || len(w.segments) == 1 {
		return false, err
	}
	s := w.segments[0]
	w.mu.RLock()
	through, ok := w.index.droppable(s, index)
	w.mu.RUnlock()
	if !ok {
		return false, nil
	}
	// The log must still know the term of the entry before its first. Term may have to read s for it, so this precedes
	// the removal.
	term, err := w.Term(through)
	if err != nil {
		return false, err
	}
	if err := removeSegment(w.fs, s.path()); err != nil {
		return false, err
	}
	w.mu.Lock()
	w.index.dropThrough(through, term)
	w.segments = w.segments[1:]
	w.mu.Unlock()
	return true, files.Unavailable(s.file.Close(), op, "%s cannot be closed", s.path())
}

// Reset drops all entries, so that the log continues after a snapshot with the given index and term. The change is
// durable when Reset returns nil.
func (w *Log) Reset(index, term uint64) error {
	const op = "reset log"
	w.work.Lock()
	defer w.work.Unlock()
	if err := w.usable(op); err != nil {
		return err
	}
	// The new header keeps the hard state, and Open rejects a log that ends before its commit index.
	if index < w.state.Commit {
		return model.Errorf(model.CodeInvalidArgument, op,
			"entry %d is committed; the log cannot be truncated after %d", w.state.Commit, index)
	}
	// supersedes: 1 voids all existing segments in one atomic step, so a crash during their removal is harmless.
	next := &segment{header: header{
		seq: w.active().seq + 1, supersedes: 1, first: index + 1, prevTerm: term, state: w.state, hasState: w.hasState,
	}}
	if err := w.createSegment(next, nil); err != nil {
		return err
	}
	w.mu.Lock()
	old := w.segments
	w.segments = []*segment{next}
	w.index.reset(index, term)
	w.mu.Unlock()
	for _, s := range old {
		if err := s.file.Close(); err != nil {
			return files.Unavailable(err, op, "%s cannot be closed", s.path())
		}
		// The segment is already superseded. If this fails, the next start removes it.
		if err := removeSegment(w.fs, s.path()); err != nil {
			return fmt.Errorf("the log was reset: %w", err)
		}
	}
	return nil
}
