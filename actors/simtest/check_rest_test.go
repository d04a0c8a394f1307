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

// writeMeter counts the bytes that all nodes write to volume files.
type writeMeter struct{ bytes, idleBytes int64 }

// observe is a Params.observe.
func (m *writeMeter) observe(_ *host, rt runtime.Runtime) vfs.FS { return countedDisk{rt.FS(), m} }

// checkRest runs an idle cluster until it is at rest. The bound applies to the sum of all idle periods so far.
func (m *writeMeter) checkRest(s *story) {
	var stored int64
	for _, row := range s.masterCatalog().Volumes() {
		stored += row.LiveBytes * int64(len(row.Members))
	}
	for range 30 {
		before := m.bytes
		s.world.Run(restAfter)
		m.idleBytes += m.bytes - before
		if m.idleBytes > maxRewrites*stored {
			break
		}
		if m.bytes == before {
			return
		}
	}
	s.violate("the idle cluster does not come to rest: it stores %d bytes, and has written %d", stored, m.idleBytes)
}

type countedDisk struct {
	vfs.FS
	meter *writeMeter
}

// Create implements vfs.FS.
func (d countedDisk) Create(name string) (vfs.File, error) { return d.counted(d.FS.Create, name) }

// Open implements vfs.FS.
func (d countedDisk) Open(name string) (vfs.File, error) { return d.counted(d.FS.Open, name) }

func (d countedDisk) counted(open func(string) (vfs.File, error), name string) (vfs.File, error) {
	f, err := open(name)
	if err != nil || path.Ext(name) != ".vol" && path.Ext(name) != ".in" {
		return f, err
	}
	return countedFile{f, d.meter}, nil
}

type countedFile struct {
	vfs.File
	meter *writeMeter
}

// WriteAt implements vfs.File.
func (f countedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	f.meter.bytes += int64(n)
	return n, err
}
