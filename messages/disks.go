package messages

import (
	"slices"
	"strings"
)

// NodeOf returns the node of a disk. The id of a disk is "<node>.<8 hex digits>", so that a disk can be addressed
// without a lookup. The data directory has the id of the node itself.
func NodeOf(disk string) string {
	node, _, _ := strings.Cut(disk, ".")
	return node
}

// ContentDisks returns the disks on which a worker keeps volumes, ascending by id. The data directory is one of them
// unless MetadataOnly is set, even if Disks has no row for it.
func (x *WorkerRow) ContentDisks(node string) []*DiskRow {
	disks := x.GetDisks()
	// The id of the data directory is a prefix of all others, so its row is the first if there is one.
	if x == nil || x.MetadataOnly || (len(disks) > 0 && disks[0].Id == node) {
		return disks
	}
	return append([]*DiskRow{{Id: node, DiskType: x.DiskType}}, disks...)
}

// Disk returns the content disk with this id, or nil.
func (x *WorkerRow) Disk(id string) *DiskRow {
	disks := x.ContentDisks(NodeOf(id))
	if i := slices.IndexFunc(disks, func(d *DiskRow) bool { return d.Id == id }); i >= 0 {
		return disks[i]
	}
	return nil
}

// ForDisk returns the worker's row as it applies to one of its disks: with the disk's type, draining if either is, and
// in the worse of their states. Disks has only that disk, and Host is never empty. The result must not be changed.
func (x *WorkerRow) ForDisk(d *DiskRow) *WorkerRow {
	// MetadataOnly is set so that ContentDisks does not add the data directory to this one disk.
	row := &WorkerRow{
		Address: x.Address, Dc: x.Dc, Rack: x.Rack, Host: x.HostID(d.Id), Name: x.Name, Hostname: x.Hostname,
		Incarnation: x.Incarnation, Transitions: x.Transitions, RegisteredAt: x.RegisteredAt, ChangedAt: x.ChangedAt,
		DcAsked: x.DcAsked, DiskType: d.DiskType, State: x.State, Draining: x.Draining || d.Draining,
		Disks: []*DiskRow{d}, MetadataOnly: true,
	}
	// Worker states are ordered from healthy to left, so max picks the worse one.
	switch d.State {
	// The worker runs without this disk, which may return. A replaced disk is missing, too, but another one is at its
	// path. A removal is by an operator, and permanent.
	case DiskState_DISK_MISSING:
		row.State = max(row.State, WorkerState_UNREACHABLE)
	case DiskState_DISK_REPLACED:
		row.State = max(row.State, WorkerState_DECOMMISSIONED)
	case DiskState_DISK_REMOVED:
		row.State = WorkerState_LEFT
	case DiskState_DISK_HEALTHY, DiskState_DISK_FAILED: // a failed disk may still answer reads
	}
	return row
}

// DisksOf returns the content disks of the workers, and the result of ForDisk for each. If nodes is ascending, so is
// ids.
func DisksOf(nodes []string, workers []*WorkerRow) (ids []string, rows []*WorkerRow) {
	for i, node := range nodes {
		for _, d := range workers[i].ContentDisks(node) {
			ids = append(ids, d.Id)
			rows = append(rows, workers[i].ForDisk(d))
		}
	}
	return ids, rows
}

// ReadState returns the state of one of the worker's disks for readers: as in ForDisk, but at best UNREACHABLE if the
// disk is unreadable. It is unspecified for an unknown disk.
func (x *WorkerRow) ReadState(disk string) WorkerState {
	switch d := x.Disk(disk); {
	case d == nil:
		return WorkerState_WORKER_STATE_UNSPECIFIED
	case d.State == DiskState_DISK_HEALTHY:
		return x.State
	// ForDisk keeps the worker's state for a failed disk, which may still serve reads. Unreadable says that it does
	// not.
	case d.Unreadable:
		return max(x.ForDisk(d).State, WorkerState_UNREACHABLE)
	default:
		return x.ForDisk(d).State
	}
}
