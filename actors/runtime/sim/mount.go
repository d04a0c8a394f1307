package sim

import (
	"fmt"
	"io/fs"
	"slices"

	"tiercel/actors/runtime"
	"tiercel/store/vfs"
)

// mountPoint is a directory of a node's root file system.
type mountPoint struct {
	bare    *Disk // the directory itself
	mounted *Disk // hides it; may be nil
}

// Directory returns the bare directory at path, even if a mounted disk hides it. It creates the directory if necessary.
func (n *Node) Directory(path string) *Disk {
	if n.mounts[path] == nil {
		content := vfs.NewMemFS(uint64(len(n.disks)))
		// The bare directory reports the root file system, so a node can notice that its disk is not mounted.
		content.SetMount(vfs.Mount{Point: "/", Device: "root"})
		n.mounts[path] = &mountPoint{bare: n.NewDisk(content)}
	}
	return n.mounts[path].bare
}

// Mount mounts a disk of this node at path, in place of any other. To swap two disks, unmount both first.
func (n *Node) Mount(path string, d *Disk) {
	n.Directory(path)
	// A process may still have the hidden directory or disk open. It behaves as after a lazy unmount from now on.
	n.DiskAt(path).FS().SetDetached(true)
	n.mounts[path].mounted = d
	d.FS().SetDetached(false)
	d.FS().SetMount(vfs.Mount{Point: path, IsRoot: true, Device: fmt.Sprint("disk-", slices.Index(n.disks, d))})
	n.world.record(n.latest, "", "mount", path, nil)
}

// Unmount leaves the bare directory at path, and returns the disk that was there, or nil. As after a lazy unmount, a
// process can still use the existing files of a disk that it has opened. Add Disk.Fail for a disk that is pulled out.
func (n *Node) Unmount(path string) *Disk {
	point := n.mounts[path]
	if point == nil || point.mounted == nil {
		return nil
	}
	d := point.mounted
	point.mounted = nil
	d.FS().SetDetached(true)
	point.bare.FS().SetDetached(false)
	n.world.record(n.latest, "", "unmount", path, nil)
	return d
}

// DiskAt returns the disk or the bare directory at path, or nil if the path does not exist.
func (n *Node) DiskAt(path string) *Disk {
	switch point := n.mounts[path]; {
	case point == nil:
		return nil
	case point.mounted != nil:
		return point.mounted
	default:
		return point.bare
	}
}

// WrapMounts passes each file system that a simulated process opens from now on through wrap.
func WrapMounts(rt runtime.Runtime, wrap func(*Disk, vfs.FS) vfs.FS) { rt.(*process).wrapMount = wrap }

// Device implements runtime.Runtime.
func (p *process) Device(path string) runtime.Device { return &device{proc: p, path: path} }

// device is a queue of work for the disk at a path.
type device struct {
	proc   *process
	path   string
	opened *diskUse // by the newest Open; may be nil
}

// Open implements runtime.Device.
func (d *device) Open() (vfs.FS, error) {
	disk := d.proc.node.DiskAt(d.path)
	switch {
	case d.proc.dead:
		return nil, vfs.ErrCrashed
	case disk == nil:
		return nil, &fs.PathError{Op: "open", Path: d.path, Err: fs.ErrNotExist}
	}
	d.opened = disk.use
	if wrap := d.proc.wrapMount; wrap != nil {
		return wrap(disk, d.opened.faults), nil
	}
	return d.opened.faults, nil
}

// target returns the disk that the work waits for. That is the opened one, even if it was unmounted since. Before Open
// it is the one at the path, or the data directory's if the path does not exist.
func (d *device) target() *diskUse {
	if d.opened != nil {
		return d.opened
	}
	if disk := d.proc.node.DiskAt(d.path); disk != nil {
		return disk.use
	}
	return d.proc.data
}

// Progress implements runtime.Device.
func (d *device) Progress() vfs.Progress { return d.proc.progressOf(d.target()) }

// Offload implements runtime.Device.
func (d *device) Offload(work func() any, done func(any, *runtime.WorkPanic)) {
	d.proc.offloadTo(d.target(), work, done)
}
