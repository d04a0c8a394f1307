package lsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"tiercel/store/kv"
)

const (
	// maxBufferBytes limits one write buffer, and with it the log that a restart replays.
	maxBufferBytes = 16 << 20
	// Writes wait while Pebble has more write buffers, or more layers in level 0, than this.
	maxBuffers, maxSublevels = 3, 16
	defaultOpenFiles         = 512
	// An index is cheap to rewrite while its files are smaller than this many write buffers, and than maxBufferBytes.
	maxUnsplitBuffers = 8

	stallPause   = 2 * time.Millisecond
	retryPause   = 100 * time.Millisecond // after a failed write
	closeTimeout = 2 * time.Second        // of the last flush
)

func bufferBytes(cacheBytes int64) int64 { return max(64<<10, min(cacheBytes/8, maxBufferBytes)) }

func openIndex(u user, number uint64, exists bool) (x *index, err error) {
	x = &index{
		user: u, number: number, small: kv.NewIndex(), views: views{open: map[*view]bool{}},
		cursors: make([]*pebble.Iterator, len(u.opt.Tables)), cache: newRowCache(u.opt.CacheBytes),
		unchecked: bufferBytes(u.opt.CacheBytes), // the first write measures the index for splitAtTables
	}
	x.merger.ctx, x.merger.cancel = context.WithCancel(context.Background())
	opt := &pebble.Options{
		FS: patientFS{u.opt.FS, x}, Logger: logger{x}, ErrorIfNotExists: exists,
		FormatMajorVersion: pebble.FormatTableFormatV6, DisableWAL: true,
		CacheSize: u.opt.CacheBytes, MemTableSize: uint64(bufferBytes(u.opt.CacheBytes)),
		MaxOpenFiles: cmp.Or(u.opt.OpenFiles, defaultOpenFiles),
		// Pebble's own write stalls cannot be interrupted, so throttle replaces them.
		MemTableStopWritesThreshold: math.MaxInt16, L0StopWritesThreshold: math.MaxInt16,
		TargetFileSizes: [7]int64{4 << 20, 4 << 20, 8 << 20, 16 << 20, 16 << 20, 32 << 20, 32 << 20},
		EventListener: &pebble.EventListener{
			BackgroundError: x.note,
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				cause, _, _ := strings.Cut(info.Details.Error(), "\n") // the rest is for Pebble's developers
				x.note(fmt.Errorf("%s is damaged: %s", info.Path, cause))
			},
		},
	}
	opt.Experimental.SpanPolicyFunc = x.splitAtTables
	for i := range opt.Levels {
		opt.Levels[i].Compression = func() *sstable.CompressionProfile { return sstable.SnappyCompression }
		if i < len(opt.Levels)-1 { // lookups ignore the filters of the last level
			opt.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		}
	}
	x.db, err = x.open(opt)
	return x, err
}

// splitAtTables ends a file where a table begins or ends. Otherwise each flushed file would span the older rows of the
// tables between its first and last key, and compaction would rewrite these for rows that are only appended.
//
// The price is a small file for each flush and table, until mergeSmallFiles merges them. An index that is cheap to
// rewrite is therefore not split.
func (x *index) splitAtTables(start []byte) (_ pebble.SpanPolicy, end []byte, _ error) {
	if x.unsplit.Load() {
		return pebble.SpanPolicy{}, nil, nil
	}
	return pebble.SpanPolicy{}, x.nextBoundary(start), nil
}

// nextBoundary returns the first key of Pebble after key at which a table begins or ends, or nil.
func (x *index) nextBoundary(key []byte) []byte {
	for _, table := range x.opt.Tables { // they are sorted, so the first match is the nearest
		for _, bound := range []string{rowSpace + table, rowSpace + table + "\xff"} {
			if string(key) < bound {
				return []byte(bound)
			}
		}
	}
	return nil
}

// open is pebble.Open, but returns after the first failure. Pebble waits for a flush there, and retries it for ever.
// Such a call is abandoned: it can create no more files (patientFS.Create), and ends with the process.
func (x *index) open(opt *pebble.Options) (*pebble.DB, error) {
	var db *pebble.DB
	done := make(chan error, 1)
	go func() {
		var err error
		db, err = pebble.Open(x.path(x.number), opt)
		done <- err
	}()
	for {
		select {
		case err := <-done:
			return db, err
		case <-time.After(retryPause):
			if err := x.Err(); err != nil {
				return nil, err
			}
		}
	}
}

// note records the first failure, which makes the index unusable. An error that follows from closing the index, or from
// replacing its user, is no failure: it would make Close remove an intact index.
func (x *index) note(err error) {
	if !errors.Is(err, kv.ErrClosed) && !errors.Is(err, pebble.ErrCancelledCompaction) && !x.closed.Load() {
		x.failure.CompareAndSwap(nil, &err)
	}
}

// Err implements kv.Stored.
func (x *index) Err() error {
	if failure := x.failure.Load(); failure != nil {
		return *failure
	}
	return nil
}

// check panics with a kv.Failure, which kv.Try turns into an error, if err is not nil. check(nil) panics if the index
// has failed earlier or is closed, or if its user was replaced.
func (x *index) check(err error) {
	if err != nil {
		x.note(err)
	} else if err = x.Err(); err == nil && (x.closed.Load() || x.replaced()) {
		err = kv.ErrClosed
	}
	if err != nil {
		panic(kv.Failure{Err: err})
	}
}

// throttle waits while flushes or compactions are too far behind. It looks four times for each write buffer.
func (x *index) throttle(written int) {
	buffer := bufferBytes(x.opt.CacheBytes)
	x.unchecked += int64(written)
	if x.unchecked < buffer/4 {
		return
	}
	for x.unchecked = 0; !x.stopping.Load(); time.Sleep(stallPause) {
		x.check(nil)
		m := x.db.Metrics()
		x.unsplit.Store(m.Total().TablesSize < min(maxUnsplitBuffers*buffer, maxBufferBytes))
		// Write buffers may be smaller than the configured size, so their number alone does not show a backlog.
		if (m.MemTable.Count <= maxBuffers || int64(m.MemTable.Size) <= maxBuffers*buffer) &&
			m.Levels[0].Sublevels <= maxSublevels {
			return
		}
	}
}

// Flush implements kv.Stored.
func (x *index) Flush() func() error {
	x.mergeSmallFiles()
	// An empty batch stores the current state, which may have changed since the last one.
	x.Begin()
	x.End()
	flushed, err := x.db.AsyncFlush()
	x.check(err)
	return func() error {
		return kv.Try(func() {
			for {
				select {
				case <-flushed:
					return
				case <-time.After(retryPause):
					x.check(nil)
				}
			}
		})
	}
}

// invalidSuffix marks the directory of an index that must not be opened again.
const invalidSuffix = ".invalid"

// Invalidate implements kv.Stored. If the disk does not even allow the rename, the next user meets the same failure.
func (x *index) Invalidate() {
	if !x.invalid.Swap(true) {
		_ = x.opt.FS.Rename(x.path(x.number), x.path(x.number)+invalidSuffix)
	}
}

// Close implements kv.Stored.
func (x *index) Close() (err error) {
	x.closing.Do(func() {
		if x.Err() != nil {
			x.Invalidate()
		}
		x.merger.stop()
		// Without the flush nothing is lost, but the next start must replay more of the Raft log.
		if !x.invalid.Load() {
			x.flushBriefly()
		}
		// This must follow the flush: once the index is closed, patientFile rejects writes to Pebble's table files.
		x.closed.Store(true)
		x.views.close()
		x.closeCursors()
		if err = x.db.Close(); errors.Is(err, kv.ErrClosed) {
			err = nil
		}
		if x.invalid.Load() {
			x.remove(x.path(x.number))
			x.remove(x.path(x.number) + invalidSuffix)
		}
	})
	return err
}

func (x *index) flushBriefly() {
	if flushed, err := x.db.AsyncFlush(); err == nil {
		select {
		case <-flushed:
		case <-time.After(closeTimeout):
		}
	}
}

// logger takes Pebble's messages. A fatal error ends the index, not the process.
type logger struct{ x *index }

// Infof implements pebble.Logger.
func (logger) Infof(string, ...any) {}

// Errorf implements pebble.Logger.
func (l logger) Errorf(format string, args ...any) {
	l.x.opt.Log.Debug("the index reports an error", "error", fmt.Sprintf(format, args...))
}

// Fatalf implements pebble.Logger.
func (l logger) Fatalf(format string, args ...any) { l.x.note(fmt.Errorf(format, args...)) }

// patientFS repeats an operation while the disk is full. Pebble would retry a flush without a pause, and cannot
// continue after a failed write to its manifest.
type patientFS struct {
	vfs.FS
	x *index
}

func (x *index) patiently(do func() error) error {
	full := func(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }
	err := do()
	if !full(err) || x.impatient {
		return err
	}
	if x.blocked.Add(1) == 1 {
		x.opt.Log.Warn("the index waits for room on its disk; free some space", "error", err)
	}
	defer x.blocked.Add(-1)
	for ; full(err); err = do() {
		time.Sleep(retryPause)
		if x.closed.Load() || x.replaced() {
			return kv.ErrClosed
		}
	}
	return err
}

// Create implements vfs.FS.
func (p patientFS) Create(name string, category vfs.DiskWriteCategory) (f vfs.File, err error) {
	// A failed or invalid index will be removed, so its flushes and compactions get no more files.
	if p.x.Err() != nil || p.x.invalid.Load() {
		time.Sleep(retryPause) // Pebble retries failed work immediately
		return nil, kv.ErrClosed
	}
	err = p.x.patiently(func() (err error) {
		f, err = p.FS.Create(name, category)
		return err
	})
	if err != nil {
		return nil, err
	}
	return patientFile{f, p.x, strings.HasSuffix(name, ".sst")}, nil
}

// Rename implements vfs.FS.
func (p patientFS) Rename(from, to string) error {
	return p.x.patiently(func() error { return p.FS.Rename(from, to) })
}

// MkdirAll implements vfs.FS.
func (p patientFS) MkdirAll(dir string, _ fs.FileMode) error {
	return p.x.patiently(func() error { return p.FS.MkdirAll(dir, dirMode) })
}

type patientFile struct {
	vfs.File
	x     *index
	table bool
}

// Write implements vfs.File.
func (f patientFile) Write(p []byte) (written int, err error) {
	if f.table && f.x.closed.Load() {
		return 0, kv.ErrClosed // Close does not wait for a compaction
	}
	err = f.x.patiently(func() error {
		// A full disk may take a part of p. The next attempt continues after that part.
		n, err := f.File.Write(p[written:])
		written += max(n, 0)
		return err
	})
	return written, err
}
