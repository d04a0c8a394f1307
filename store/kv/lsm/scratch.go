package lsm

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"tiercel/store/kv"
)

// Scratch provides indexes for offline work, such as a recovery. Each is in memory while it is small, and then moves
// to the directory for temporary files. If there is no such directory, it stays in memory.
type Scratch struct {
	// Stop interrupts the work when it is closed: a load, a batch or a scan then ends the function of WithScratch, as
	// described at kv.Try. Views are not affected. It may be nil, and may be changed by that function.
	Stop <-chan struct{}

	tables    []string
	spillRows int
	dirs      []*Dir
}

const scratchRows, scratchCacheBytes = 200_000, 64 << 20

// ErrScratch marks the failure of a temporary index. It says nothing about the data that was being read.
var ErrScratch = errors.New("a temporary index failed")

// ErrInterrupted is the result of WithScratch after Scratch.Stop has ended its function.
var ErrInterrupted = errors.New("it was interrupted")

// WithScratch calls fn, and then removes the indexes that it has made. It returns the error of fn or of an index.
// tables is as in Options.
func WithScratch(tables []string, fn func(*Scratch) error) (err error) {
	s := &Scratch{tables: tables, spillRows: scratchRows}
	if failure := kv.Try(func() { err = fn(s) }); errors.Is(failure, ErrInterrupted) {
		err = failure
	} else if failure != nil {
		err = fmt.Errorf("%w in %s; set TMPDIR to another disk: %w", ErrScratch, os.TempDir(), failure)
	}
	for _, dir := range s.dirs {
		_ = dir.Close() // its content no longer matters
		removeErr := os.RemoveAll(dir.opt.Path)
		err = cmp.Or(err, removeErr)
	}
	return err
}

// Poll ends the function of WithScratch if Stop is closed. It is for long work that uses no index.
func (s *Scratch) Poll() {
	select {
	case <-s.Stop:
		panic(kv.Failure{Err: ErrInterrupted})
	default:
	}
}

// NewIndex returns an empty index, which is valid until WithScratch returns.
func (s *Scratch) NewIndex() kv.Stored { return &spilling{Stored: kv.NewIndex(), scratch: s} }

// spilling is an index that begins in memory. spill replaces Stored by an index on disk; settled means that it has
// tried.
type spilling struct {
	kv.Stored
	scratch *Scratch
	settled bool
}

// Load implements kv.Stored.
func (x *spilling) Load(pairs []kv.Pair) {
	x.spill()
	x.Stored.Load(pairs)
}

// Begin implements kv.Index.
func (x *spilling) Begin() {
	x.spill()
	x.Stored.Begin()
}

// Ascend implements kv.Index.
func (x *spilling) Ascend(from string, fn func(key, value string) bool) { x.Range(from, "", fn) }

// Range implements kv.Reader.
func (x *spilling) Range(from, to string, fn func(key, value string) bool) {
	x.Stored.Range(from, to, func(key, value string) bool {
		x.scratch.Poll()
		return fn(key, value)
	})
}

// spill moves the rows to disk once there are enough. It tries only once: without a temporary directory, they stay in
// memory. It runs between batches, as Snapshot requires.
func (x *spilling) spill() {
	x.scratch.Poll()
	if x.settled || x.Len() < x.scratch.spillRows {
		return
	}
	x.settled = true
	path, err := os.MkdirTemp("", "tiercel-index-")
	if err != nil {
		return
	}
	dir := NewDir(Options{
		Path: path, CacheBytes: scratchCacheBytes, Tables: x.scratch.tables, Log: slog.New(slog.DiscardHandler),
	})
	// A node's index waits for room on a full disk. This one fails, so that WithScratch can advise another TMPDIR.
	dir.impatient = true
	x.scratch.dirs = append(x.scratch.dirs, dir)
	if err := dir.Attach().Create(func(onDisk kv.Stored) error {
		walk := kv.Walk{View: x.Snapshot()}
		defer walk.Close()
		for pairs := walk.Next(1 << 20); pairs != nil; pairs = walk.Next(1 << 20) {
			onDisk.Load(pairs)
		}
		x.Stored = onDisk
		return nil
	}); err != nil {
		panic(kv.Failure{Err: err})
	}
}
