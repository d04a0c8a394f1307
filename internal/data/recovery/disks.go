package recovery

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"tiercel/cluster/model"
	"tiercel/internal/env"
	"tiercel/store/datadir"
	"tiercel/store/vfs"
	"tiercel/store/volume"
)

// OpenPath opens the directory of a disk, and creates nothing.
type OpenPath func(path string) (vfs.FS, error)

// probeTimeout is long enough for a hard disk to spin up.
const probeTimeout = 20 * time.Second

// OpenLive is the OpenPath of a real machine. It returns unavailable if the disk does not answer a first read.
func OpenLive(path string) (vfs.FS, error) {
	var fs vfs.FS
	var err error
	e := env.Live{}
	done := make(chan struct{})
	wait := e.Go(func() {
		defer close(done)
		if fs, err = vfs.OpenDirFS(path); err == nil {
			// Only the time matters here: this is the first read, which a dead disk never answers.
			_, _ = datadir.ExamineDisk(fs) // the caller meets any error again
		}
	})
	// A system call that hangs cannot be interrupted, so after the timeout its goroutine is left behind.
	if !e.WaitFor(context.Background(), probeTimeout, done) {
		return nil, model.Errorf(model.CodeUnavailable, "open disk", "it does not respond")
	}
	wait()
	return fs, err
}

// Disk is a disk of a node whose actors do not run.
type Disk struct {
	datadir.DiskFile
	Path    string // empty for the data directory, of which only DiskID is set
	FS      vfs.FS
	Volumes *volume.Store
	lock    io.Closer
}

// Disks are the disks of one node.
type Disks struct {
	Open []*Disk // the data directory first
	// Missing has the other disks that the node knows, and Errors says why a path could not be opened.
	Missing []datadir.KnownDisk
	Errors  map[string]error
}

// OpenDisks locks the disks of a node and opens their volumes. It looks at the given paths, and then at those that the
// node has used. It fails only if the volumes of the data directory cannot be opened. If open is nil, all other disks
// are missing.
func OpenDisks(dir *datadir.Dir, open OpenPath, paths ...string) (*Disks, error) {
	node := dir.Identity()
	volumes, _, err := volume.Open(dir.FS, volume.Options{})
	if err != nil {
		return nil, err
	}
	own := &Disk{DiskFile: datadir.DiskFile{DiskID: string(node.NodeID)}, FS: dir.FS, Volumes: volumes}
	all := &Disks{Open: []*Disk{own}, Errors: make(map[string]error)}
	paths = slices.Clone(paths)
	for _, m := range node.Mounts {
		if open != nil && !slices.Contains(paths, m.Path) {
			paths = append(paths, m.Path)
		}
	}
	for _, path := range paths {
		if err := all.add(dir, open, path); err != nil {
			all.Errors[path] = err
		}
	}
	for _, known := range node.Disks {
		if !known.Removed && all.find(known.ID) == nil {
			all.Missing = append(all.Missing, known)
		}
	}
	return all, nil
}

func (all *Disks) add(dir *datadir.Dir, open OpenPath, path string) error {
	fs, err := open(path)
	if err != nil {
		return err
	}
	locked, err := dir.OpenDisk(fs)
	if err != nil {
		_ = fs.Close() // the first error matters
		return err
	}
	d := &Disk{DiskFile: locked.Identity(), Path: path, FS: fs, lock: locked}
	// A directory is a clone if its disk is open already, or if the node has since used that disk at another path, with
	// a higher incarnation.
	outdated := func(k datadir.KnownDisk) bool {
		return k.ID == d.DiskID && k.Path != path && d.Incarnation < k.Incarnation
	}
	if all.find(d.DiskID) != nil || slices.ContainsFunc(dir.Identity().Disks, outdated) {
		err = model.Errorf(model.CodeConflict, "open disk", "it is a clone of disk %s", d.DiskID)
	} else {
		d.Volumes, _, err = volume.Open(fs, volume.Options{})
	}
	if err != nil {
		_ = locked.Close() // the first error matters
		_ = fs.Close()
		return err
	}
	all.Open = append(all.Open, d)
	return nil
}

// find returns the open disk with an id, or nil.
func (all *Disks) find(id string) *Disk {
	if i := slices.IndexFunc(all.Open, func(d *Disk) bool { return d.DiskID == id }); i >= 0 {
		return all.Open[i]
	}
	return nil
}

// WhyMissing says why a disk is missing, for operators.
func (all *Disks) WhyMissing(d datadir.KnownDisk) string {
	why := "another disk is there, or the path is no longer used"
	if err := all.Errors[d.Path]; err != nil {
		why = plainMessage(err)
	}
	return d.ID + " was last at " + d.Path + ": " + why + "; if it is mounted elsewhere, name that path with --disk"
}

// Close closes the disks, but not the data directory itself.
func (all *Disks) Close() (err error) {
	for _, d := range all.Open {
		err = errors.Join(err, d.Volumes.Close())
		if d.lock != nil {
			err = errors.Join(err, d.lock.Close(), d.FS.Close())
		}
	}
	return err
}
