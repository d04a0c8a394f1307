package datadir

import (
	"errors"
	"io/fs"
	"path"
	"strings"

	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// IndexDir holds the index of the catalog.
const IndexDir = "index"

// The ballast is a file without content that holds space for the time when another program fills the disk. It is in
// tmp/, so each start releases it. The idea is from CockroachDB.
const (
	ballastFile = files.TmpDir + "/ballast"
	// lastBallast divides the ballast's size. That part is released only for node.yaml and for a start.
	lastBallast = 16
	// nodeFileStep is how much of the ballast is released for one attempt to write node.yaml.
	nodeFileStep = 16 << 10
)

// KeepBallast gives the ballast its size if the disk has room, and halves it if the disk is nearly full. It returns the
// bytes that the ballast holds. Call it regularly, which also repeats a change that has failed.
func (d *Dir) KeepBallast(size int64) int64 {
	held := d.ballastBytes()
	_, free, err := d.FS.Usage()
	want := held
	least := size / lastBallast
	switch {
	case err != nil:
	// Growing needs far more room than shrinking leaves, so the ballast does not alternate between the two.
	case free >= 4*size:
		want = size
	case held < least: // after a start, before the log takes the space
		want = min(least, held+free/2)
	// The disk is nearly full. Half is released in each call, down to the part that is kept for node.yaml.
	case held > least && free < size/2:
		want = max(held/2, least)
	}
	if want == held {
		return held
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// After Close another process may own the directory.
	if d.lock != nil {
		_ = d.resizeBallast(want)
	}
	return d.ballastBytes()
}

func (d *Dir) ballastBytes() int64 {
	info, _ := d.FS.Stat(ballastFile) // a missing file holds nothing
	return info.Size
}

// releaseBallast frees a little space, and reports whether there was any.
func (d *Dir) releaseBallast() bool {
	held := d.ballastBytes()
	return held > 0 && d.resizeBallast(max(held-nodeFileStep, 0)) == nil
}

func (d *Dir) resizeBallast(size int64) error {
	f, err := d.FS.Open(ballastFile)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = d.FS.Create(ballastFile)
	}
	if err != nil {
		return err
	}
	if held := d.ballastBytes(); size > held {
		err = vfs.Allocate(f, held, size-held)
	} else {
		err = f.Truncate(size)
	}
	return errors.Join(err, f.Close())
}

// CatalogUse is the space that the catalog takes in a data directory.
type CatalogUse struct {
	Newest      string // name of the newest snapshot
	NewestBytes int64
	// SnapshotBytes is the sum over all snapshots.
	SnapshotBytes, IndexBytes int64
}

// MeasureCatalog skips files that cannot be read, because files come and go meanwhile.
func MeasureCatalog(fsys vfs.FS) (u CatalogUse) {
	eachFile(fsys, files.SnapshotsDir, func(name string, bytes int64) {
		// The names are listed in ascending order, so the last one is the newest.
		u.Newest = name
		u.NewestBytes = bytes
		u.SnapshotBytes += bytes
	})
	eachFile(fsys, IndexDir, func(_ string, bytes int64) { u.IndexBytes += bytes })
	return u
}

// MeasureQuarantine returns the size of the files in quarantine/ of a data directory or a disk. It skips those that
// cannot be read.
func MeasureQuarantine(fsys vfs.FS) (bytes int64) {
	eachFile(fsys, files.QuarantineDir, func(_ string, size int64) { bytes += size })
	return bytes
}

func eachFile(fsys vfs.FS, dir string, fn func(name string, bytes int64)) {
	names, _ := fsys.List(dir)
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			eachFile(fsys, path.Join(dir, name), fn)
		} else if info, err := fsys.Stat(path.Join(dir, name)); err == nil {
			fn(name, info.Size)
		}
	}
}
