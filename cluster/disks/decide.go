package disks

import (
	"strings"

	"tiercel/cluster/model"
)

// Label is the identity that is stored on a disk.
type Label struct {
	Cluster     model.ClusterID
	Node        model.NodeID
	Disk        string
	Incarnation uint64 // of the node when it last opened the disk
}

// Place says on which file system a directory is. Unlike a device number, it survives reboots and the replacement of a
// disk. An empty field is not known.
type Place struct {
	MountPoint string
	// Subdir is the path from the root of the file system. In a container, only this shows that the host has bound a
	// bare mount point.
	Subdir string
}

// lostMount reports whether a directory that was at before is now on the parent file system.
func (p Place) lostMount(before Place) bool {
	// Either the mount point has moved up, or the path within the file system has gained the former mount point as a
	// prefix: /data of the disk has become /mnt/disk/data of the parent.
	return (p.MountPoint != before.MountPoint && contains(p.MountPoint, before.MountPoint)) ||
		(before.Subdir != "" && len(p.Subdir) > len(before.Subdir) &&
			strings.HasSuffix(p.Subdir, strings.TrimSuffix(before.Subdir, "/")))
}

// Found is the state of a directory.
type Found struct {
	Path    string
	Place   Place
	Label   Label    // zero if it has none
	Foreign []string // its files, if it has no label
}

// Known is what a node knows about a path, and about the disk that was found there.
type Known struct {
	Cluster model.ClusterID
	Node    model.NodeID
	Place   Place // of the last disk at the path
	Taken   bool  // the node still expects that disk there

	Path        string // at which the disk was last opened; empty: the node does not know the disk
	Incarnation uint64 // that was then stored on it
	StillThere  bool   // the disk is open at Path, or was not seen to leave it
	Removed     bool

	Adoptable bool // the master has allowed its adoption
}

// Action is what a node does with a directory.
type Action uint8

// The actions. Refuse writes and erases nothing. Adopt gives a disk a new id on this node, and keeps its volumes.
const (
	Refuse Action = iota
	Attach
	Format
	Adopt
)

// Decide returns the action for a directory. With Refuse, it returns a conflict error that says what to do.
func Decide(f Found, k Known) (Action, error) {
	refuse := func(format string, args ...any) (Action, error) {
		return Refuse, model.Errorf(model.CodeConflict, op, "%s "+format, append([]any{f.Path}, args...)...)
	}
	l := f.Label
	moved := k.Path != "" && k.Path != f.Path
	switch {
	// A bare mount point looks like a new disk. Formatting it would put content on the parent file system.
	case l.Disk == "" && f.Place.lostMount(k.Place):
		return refuse("is not mounted: it is now a directory of the parent file system. " +
			"Mount its disk, or an empty file system to replace it")
	case len(f.Foreign) > 0:
		return refuse("is not empty and has no disk.yaml: it holds foreign files, such as %s. Use an empty directory",
			strings.Join(f.Foreign[:min(len(f.Foreign), 3)], ", "))
	case l.Disk == "":
		return Format, nil
	case l.Cluster != k.Cluster:
		return refuse("is a disk of another cluster, %s. Return it, or erase it to use it here", l.Cluster)
	// This precedes the next two cases, because a disk to adopt was removed, or has the id of a former node.
	case k.Adoptable:
		return Adopt, nil
	case l.Node != k.Node:
		return refuse("is a disk of another node, %s. Return it, or erase it to use it here", l.Node)
	case k.Removed:
		return refuse("has disk %s, which was removed from the cluster. To use it again with its copies, add it with "+
			"'tiercel disks add'; or erase it", l.Disk)
	// The disk is not mounted, but the directory below the mount has a label from earlier use. It is refused if that
	// names an unknown disk (k.Path is empty) while the node expects another one here, or if the node has opened a
	// newer state of that disk.
	case f.Place.lostMount(k.Place) && ((k.Taken && k.Path == "") || l.Incarnation < k.Incarnation):
		return refuse("is not mounted, and the directory below the mount has old content of disk %s. Mount its disk. "+
			"To use that content, move it to another directory and add that as a disk", l.Disk)
	case moved && k.StillThere:
		return refuse("is a clone or a second mount of disk %s, which is at %s. Unmount it, or erase it if it is a "+
			"clone", l.Disk, k.Path)
	// At its own path, a disk with old content is attached, and the master compares it with the catalog.
	case moved && l.Incarnation < k.Incarnation:
		return refuse("is an outdated clone of disk %s. Erase it, or mount it at %s if the original is lost",
			l.Disk, k.Path)
	}
	return Attach, nil
}

// CheckReturn returns conflict unless a new data directory may take the identity of a node. The node had some disks, of
// which own are here, next to empty directories. A new host with a reused disk must not lock out that disk's node.
func CheckReturn(l Label, own []string, had, empty int) error {
	// The node has returned if it has most of its disks, or no empty directory that suggests a new host.
	if empty == 0 || 2*len(own) > had {
		return nil
	}
	return model.Errorf(model.CodeConflict, op, "the data directory is new, and only %d of the %d disks of node %s "+
		"of cluster %s are here: %s. For a new node or another cluster, erase them or leave them out. If this is "+
		"that node, mount its other disks, or start it once without the empty directories",
		len(own), had, l.Node, l.Cluster, strings.Join(own, ", "))
}
