package simtest

import (
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	rules "tiercel/cluster/catalog"
	"tiercel/store/kv"
	"tiercel/store/kv/lsm"
)

// storedIndex is the index of a host that uses Pebble. Other hosts of the same cluster use buntdb, so the comparison of
// their state hashes is a differential test of the engines.
//
// It is not on the simulated disk, which only one goroutine may use. So it stays as it is when that disk is restored or
// replaced, and the node must notice that it does not fit the log.
type storedIndex struct {
	fs    *vfs.MemFS
	dir   *lsm.Dir
	boots int
}

// boot closes the index of the previous process, and returns the function with which the new one attaches to it. Every
// second boot simulates a power loss, which drops what was not synced. The others keep it.
func (s *storedIndex) boot() (attach func() kv.Store) {
	switch s.boots++; {
	case s.fs == nil:
		s.fs = vfs.NewCrashableMem()
	case s.boots%2 == 0:
		// Clone before the close below, so that nothing that the old process writes while it closes survives.
		s.fs = s.fs.CrashClone(vfs.CrashCloneCfg{})
	}
	s.close()
	dir := lsm.NewDir(lsm.Options{
		Path: "index", FS: s.fs, CacheBytes: 128 << 20, Tables: rules.LargeTables, Log: slog.New(slog.DiscardHandler),
	})
	s.dir = dir
	return func() kv.Store { return eagerStore{dir.Attach()} }
}

func (s *storedIndex) close() {
	if s.dir != nil {
		_ = s.dir.Close() // the next boot shows what is left
	}
}

// closeIndexes releases the stored indexes at the end of a run.
func (s *story) closeIndexes() {
	for _, h := range s.hosts {
		h.index.close()
	}
}

// eagerStore completes each flush immediately, so that what a crash loses does not depend on real time.
type eagerStore struct{ kv.Store }

// Open implements kv.Store.
func (s eagerStore) Open(use func(kv.Stored, []byte) error) error {
	return s.Store.Open(func(x kv.Stored, state []byte) error { return use(eagerIndex{x}, state) })
}

// Create implements kv.Store.
func (s eagerStore) Create(fill func(kv.Stored) error) error {
	return s.Store.Create(func(x kv.Stored) error { return fill(eagerIndex{x}) })
}

type eagerIndex struct{ kv.Stored }

// Flush implements kv.Stored.
func (x eagerIndex) Flush() func() error {
	err := x.Stored.Flush()()
	return func() error { return err }
}
