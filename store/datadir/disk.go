package datadir

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

// Disk is a locked disk of a node.
type Disk struct {
	FS vfs.FS

	dir  *Dir
	lock io.Closer
	mu   sync.Mutex               // held during writes
	file atomic.Pointer[DiskFile] // as it is on disk
}

// OpenDisk locks a disk of this node. For any other directory, it returns conflict or an error of ExamineDisk, and
// writes nothing.
func (d *Dir) OpenDisk(fsys vfs.FS) (*Disk, error) {
	node := d.Identity()
	return d.lockDisk(fsys, "the directory is not a disk of "+string(node.NodeID), func(c Content) bool {
		// Unlike ClusterID, Cluster() is also known for a returning node that has not been admitted yet.
		return c.Disk != nil && c.Disk.NodeID == node.NodeID && c.Disk.ClusterID == node.Cluster()
	})
}

// FormatDisk turns an empty directory into a disk of this node, and locks it. Its errors are like those of OpenDisk.
func (d *Dir) FormatDisk(fsys vfs.FS, id string) (*Disk, error) {
	disk, err := d.lockDisk(fsys, "the directory is not empty", func(c Content) bool {
		return c.Disk == nil && len(c.Foreign) == 0
	})
	if err != nil {
		return nil, err
	}
	node := d.Identity()
	disk.file.Store(&DiskFile{
		Format: model.ContentFormat.Oldest, ClusterID: node.ClusterID, NodeID: node.NodeID, DiskID: id,
	})
	if err := disk.Prepare(); err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	return disk, nil
}

// AdoptDisk turns the disk with the id former into a disk of this node with a new id, and locks it. Its volumes stay.
// The caller has made sure that the cluster no longer uses the former id. Its errors are like those of OpenDisk.
func (d *Dir) AdoptDisk(fsys vfs.FS, former, id string) (*Disk, error) {
	node := d.Identity()
	disk, err := d.lockDisk(fsys, "the directory no longer has the disk "+former, func(c Content) bool {
		return c.Disk != nil && c.Disk.DiskID == former && c.Disk.ClusterID == node.ClusterID
	})
	if err != nil {
		return nil, err
	}
	// The incarnation counted the starts of another node. The epoch stays, because it belongs to the cluster.
	file := disk.Identity()
	file.NodeID = node.NodeID
	file.DiskID = id
	file.Incarnation = 0
	file.AdoptedFrom = former
	disk.file.Store(&file)
	if err := disk.Prepare(); err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	return disk, nil
}

// lockDisk checks a directory before it takes the lock, which creates a file, and again afterwards.
func (d *Dir) lockDisk(fsys vfs.FS, refusal string, accept func(Content) bool) (_ *Disk, err error) {
	disk := &Disk{FS: fsys, dir: d}
	check := func() error {
		c, err := ExamineDisk(fsys)
		if err == nil && !accept(c) {
			return model.Errorf(model.CodeConflict, opDisk, "%s", refusal)
		}
		disk.file.Store(c.Disk)
		return err
	}
	if err := check(); err != nil {
		return nil, err
	}
	disk.lock, err = fsys.Lock(lockFile)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, model.Errorf(model.CodeUnavailable, opDisk, "the disk is in use by %s",
			cmp.Or(vfs.LockHolder(fsys, lockFile), "another process"))
	}
	if err != nil {
		return nil, files.Unavailable(err, opDisk, "LOCK cannot be taken; the directory must be writable for this user")
	}
	if err := check(); err != nil {
		return nil, errors.Join(err, disk.Close())
	}
	return disk, nil
}

// ID returns the id of the disk.
func (d *Disk) ID() string { return d.Identity().DiskID }

// Identity returns disk.yaml as it is on disk. It never blocks.
func (d *Disk) Identity() DiskFile { return *d.file.Load() }

// Prepare empties tmp/, creates the layout and updates disk.yaml. After an error, the disk may still be readable.
func (d *Disk) Prepare() error {
	// disk.yaml is written even if one of these steps fails. Its error takes precedence.
	err := errors.Join(d.FS.MkdirAll(files.TmpDir), emptyTmp(d.FS), d.FS.MkdirAll(files.QuarantineDir))
	if err := d.save(model.Epoch{}, 0); err != nil {
		return err
	}
	return files.Unavailable(err, opDisk, "the directories of the disk cannot be prepared")
}

// KeepFile writes disk.yaml and its spare again if one was deleted or damaged, if the node's mounts have changed, or to
// raise the incarnation to least. The caller raises it when a clone of the disk appears, which makes the clone
// outdated.
func (d *Disk) KeepFile(least uint64) error {
	text, _ := vfs.ReadFile(d.FS, diskFile, maxNodeFile) // empty after an error
	spare, _ := vfs.ReadFile(d.FS, spareDiskFile, maxNodeFile)
	file, err := decodeDiskFile(text)
	intact := err == nil && slices.Equal(text, spare)
	if intact && file.Incarnation >= least && slices.Equal(d.Identity().Mounts, d.dir.Identity().Mounts) {
		return nil
	}
	// Without volumes/, more than disk.yaml was lost. With its identity back, the disk would pass for the one that has
	// the copies.
	if _, err := d.FS.Stat(files.VolumesDir); err != nil {
		return err // an erased disk must stay empty
	}
	return d.save(model.Epoch{}, least)
}

// RaiseEpoch makes it durable that the disk has accepted orders of this epoch. It also stores the node's incarnation
// and mounts.
func (d *Disk) RaiseEpoch(epoch model.Epoch) error { return d.save(epoch, 0) }

// save writes disk.yaml with the node's current mounts. The epoch and the incarnation become the highest of the stored
// one, the argument and the node's, so zero arguments only bring the file up to date with the node.
func (d *Disk) save(epoch model.Epoch, incarnation uint64) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := d.Identity()
	node := d.dir.Identity()
	next.Incarnation = max(next.Incarnation, node.Incarnation, incarnation)
	next.Mounts = node.Mounts
	for _, e := range []model.Epoch{epoch, node.HighestEpoch} {
		if next.HighestEpoch.Less(e) {
			next.HighestEpoch = e
		}
	}
	if err := next.write(d.FS); err != nil {
		return err
	}
	d.file.Store(&next)
	return nil
}

// Close releases the lock. It does not close FS.
func (d *Disk) Close() error { return d.lock.Close() }

// unrecordedStarts is added to the incarnation on the disks, which lacks the starts that did not open them. The result
// must exceed the last incarnation that the cluster has seen, or it takes the node for an outdated copy.
const unrecordedStarts = 1000

// adopt gives a new identity the node id that its disks have. It keeps the new Raft id. The node must be admitted by
// the master of the disks' cluster before it opens them.
func (n *NodeFile) adopt(disks []DiskFile) error {
	const op = "open data directory"
	if len(disks) == 0 {
		return nil
	}
	// The disk that was written last has the best list of mounts. Within one incarnation, the longer list is taken.
	newest := slices.MaxFunc(disks, func(a, b DiskFile) int {
		return cmp.Or(cmp.Compare(a.Incarnation, b.Incarnation), len(a.Mounts)-len(b.Mounts))
	})
	for _, d := range disks {
		if d.NodeID != newest.NodeID || d.ClusterID != newest.ClusterID {
			return model.Errorf(model.CodeConflict, op, "the data directory is new, and the disks belong to different "+
				"nodes: %s of cluster %s, and %s of cluster %s. Name only the disks of one node; see their disk.yaml",
				newest.NodeID, newest.ClusterID, d.NodeID, d.ClusterID)
		}
		if n.HighestEpoch.Less(d.HighestEpoch) {
			n.HighestEpoch = d.HighestEpoch
		}
	}
	// Without --join the node would bootstrap a second cluster on the disks of an existing one.
	if !n.Joined {
		return model.Errorf(model.CodeConflict, op, "the data directory is new, but disk %s belongs to cluster %s, so "+
			"this node does not create another cluster. Check --data-dir. If that directory was lost, start with "+
			"--join and another node's address, or see 'tiercel recover --help' if no voter is left. "+
			"To use the disks in a new cluster, erase them", newest.DiskID, newest.ClusterID)
	}
	n.NodeID = newest.NodeID
	n.DisksOf = newest.ClusterID
	n.Mounts = newest.Mounts
	n.Incarnation = newest.Incarnation + unrecordedStarts
	return nil
}

// Cluster returns the cluster of the node, or else the only one that it may join, or "".
func (n NodeFile) Cluster() model.ClusterID { return cmp.Or(n.ClusterID, n.DisksOf) }

// Returning reports whether the node has taken its id from its disks, and has not been admitted since. A successor also
// has DisksOf, but its id is new.
func (n NodeFile) Returning() bool {
	return n.ClusterID == "" && n.DisksOf != "" && n.Predecessor == ""
}

// NeedsDisks reports whether the identity of a data directory depends on the disks that OpenToStart is given.
func NeedsDisks(fsys vfs.FS) bool {
	if fresh, err := IsNew(fsys); err != nil || fresh {
		return err == nil
	}
	data, _ := vfs.ReadFile(fsys, nodeFile, maxNodeFile) // OpenToStart reports the errors
	n, _ := decodeNodeFile(data)
	return n.Returning()
}
