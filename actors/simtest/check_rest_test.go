package simtest

import (
	"path"
	"time"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

// This file checks invariant 21 by the bytes that are written to disks. It does not look at the compactor's counts.

const (
	// maxRewrites is how often an idle cluster may write all that it stores: two merges, and one rebalance.
	maxRewrites = 3
	// restAfter is how long no volume must be written for the cluster to be at rest. It spans several planning rounds.
	restAfter = 20 * time.Second
)

// countWrites is a Params.observe that only counts the writes to the volumes of data directories.
func countWrites(h *host, rt runtime.Runtime) vfs.FS { return countedDisk{rt.FS(), h.story} }

// liveCopyBytes returns the bytes of all copies of live records.
func (s *story) liveCopyBytes() (stored int64) {
	for _, row := range s.masterCatalog().Volumes() {
		stored += row.LiveBytes * int64(len(row.Members))
	}
	return stored
}

// checkRest runs an idle cluster until it is at rest, and returns the bytes that it has written, which limit bounds.
func (s *story) checkRest(limit int64) (written int64) {
	var quiet time.Duration
	for end := s.world.Elapsed() + 30*restAfter; s.world.Elapsed() < end && written <= limit; {
		before := s.watch.written
		s.world.Run(time.Second)
		written, quiet = written+s.watch.written-before, quiet+time.Second
		if s.watch.written > before {
			quiet = 0
		}
		if quiet >= restAfter {
			return written
		}
	}
	s.violate("the idle cluster does not come to rest: it may write %d bytes, and has written %d", limit, written)
	return written
}

// checkSeedRests is checkRest at the end of a seed. Dead records count, because a rebalance moves them, too.
func (s *story) checkSeedRests() {
	var stored int64
	for _, d := range s.currentDisks() {
		if d.serves() {
			stored += d.volumes().Bytes()
		}
	}
	s.checkRest(maxRewrites * stored)
	s.count("rest checked")
}

// countedDisk counts the bytes that are written to volume files.
type countedDisk struct {
	vfs.FS
	story *story
}

// Create implements vfs.FS.
func (d countedDisk) Create(name string) (vfs.File, error) { return d.counted(d.FS.Create, name) }

// Open implements vfs.FS.
func (d countedDisk) Open(name string) (vfs.File, error) { return d.counted(d.FS.Open, name) }

func (d countedDisk) counted(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil || (path.Ext(name) != ".vol" && path.Ext(name) != ".in") {
		return f, err
	}
	return countedFile{f, d.story}, nil
}

type countedFile struct {
	vfs.File
	story *story
}

// WriteAt implements vfs.File.
func (f countedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	f.story.watch.written += int64(n)
	return n, err
}
