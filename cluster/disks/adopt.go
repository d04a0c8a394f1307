package disks

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// A disk of this cluster whose membership has ended can be adopted: it becomes a new disk of a node, and keeps its
// volumes. The master then adopts the copies that are needed, and deletes the others. The disk's former node gets
// nothing back.

// MayNeedAdoption reports whether a node should ask the master about a disk that it would otherwise refuse. requested
// is true if an operator has just added the path. A removed disk needs that request, because it usually stays mounted.
func MayNeedAdoption(l Label, k Known, requested bool) bool {
	if l.Disk == "" || l.Cluster != k.Cluster {
		return false
	}
	return l.Node != k.Node || (k.Removed && requested)
}

// CheckAdoption returns conflict unless a disk may be adopted. owner is the row of its node, or nil.
func CheckAdoption(cluster *messages.ClusterRow, owner *messages.WorkerRow, disk string, requested bool) error {
	node := messages.NodeOf(disk)
	row := owner.Disk(disk)
	removed := row == nil || row.State == messages.DiskState_DISK_REMOVED
	switch {
	case owner == nil:
		return model.Errorf(model.CodeConflict, op,
			"it is a disk of another node, %s, which the cluster does not know. Return it, or erase it", node)
	case owner.State != messages.WorkerState_LEFT && !removed:
		return model.Errorf(model.CodeConflict, op, "it is a disk of another node, %s. Return it, or erase it. "+
			"If that node is lost, remove it with 'tiercel workers rm', and this node adopts the disk", node)
	case owner.State != messages.WorkerState_LEFT && !requested:
		return model.Errorf(model.CodeConflict, op, "it is a disk of another node, %s, which no longer uses it. "+
			"To use it here with its copies, add it with 'tiercel disks add'; or erase it", node)
	case cluster.GetClusterVersion() < model.Version02: // an older master would delete its copies
		return model.Errorf(model.CodeConflict, op, "it has disk %s, which was removed from the cluster. It can be "+
			"adopted with its copies after 'tiercel upgrade finalize'; or erase it", disk)
	}
	return nil
}
