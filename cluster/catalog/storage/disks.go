package storage

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/durability"
	"tiercel/cluster/health"
	"tiercel/messages"
)

// disk returns the rows of a disk and of its worker. Each is nil if it is unknown.
func (c *State) disk(id string) (*messages.DiskRow, *messages.WorkerRow) {
	w := c.WorkerByNode[messages.NodeOf(id)]
	return w.Disk(id), w
}

// ReadState returns the state of a disk for readers, which includes that of its worker.
func (c *State) ReadState(disk string) messages.WorkerState {
	return c.WorkerByNode[messages.NodeOf(disk)].ReadState(disk)
}

// present reports whether a disk works, and its worker responds.
func (c *State) present(disk string) bool {
	return durability.Works(disk, c.WorkerByNode[messages.NodeOf(disk)])
}

// AnyDiskAway reports whether a disk that may be a member of a volume cannot be read.
func (c *State) AnyDiskAway() bool {
	for node, w := range c.WorkerByNode { // a disjunction: the order does not matter
		// Volumes keep members on a worker that a takeover has superseded, but not on one that was removed.
		if w.State == messages.WorkerState_LEFT && !w.Superseded {
			continue
		}
		for _, d := range w.ContentDisks(node) {
			if d.State != messages.DiskState_DISK_REMOVED && !c.answers(d.Id) {
				return true
			}
		}
	}
	return false
}

// Stranded reports whether too few members of an extent's volume are on disks that can be read.
func (c *State) Stranded(e *messages.Extent) bool {
	v := c.VolumeByID[e.Volume]
	return v != nil && v.Row.Tolerates(func(m *messages.VolumeMember) bool { return c.answers(m.Disk) }) < 0
}

// answers reports whether a disk can be read. The states are ordered from healthy to left, and a degraded worker has
// only missed a few heartbeats.
func (c *State) answers(disk string) bool { return c.ReadState(disk) <= messages.WorkerState_DEGRADED }

// Locate is the durability.Locator of the log.
func (c *State) Locate(disk string) (durability.Location, bool) {
	return durability.LocationOf(disk, c.WorkerByNode[messages.NodeOf(disk)]), c.present(disk)
}

// checkDisk refuses a disk that is unknown or was removed, alone or with its worker.
func (c *State) checkDisk(id string) *messages.CommandResult {
	if refused := c.CheckWorker(messages.NodeOf(id)); refused != nil {
		return refused
	}
	switch d, _ := c.disk(id); {
	case d == nil:
		return refusal.New("no_disk", "disk", id)
	case d.State == messages.DiskState_DISK_REMOVED:
		return refusal.New("disk_removed", "disk", id)
	}
	return nil
}

// inUse reports whether a volume has a member on a disk.
func (c *State) inUse(disk string) bool {
	return slices.ContainsFunc(c.VolumeIDs, func(id uint64) bool { return c.VolumeByID[id].Row.MemberOn(disk) != nil })
}

// editDisk returns a disk's row in a private copy of its worker's row. It inserts the row if there is none.
func editDisk(w *messages.WorkerRow, id string) *messages.DiskRow {
	at, found := slices.BinarySearchFunc(w.Disks, id,
		func(d *messages.DiskRow, id string) int { return strings.Compare(d.Id, id) })
	if !found {
		w.Disks = slices.Insert(w.Disks, at, &messages.DiskRow{Id: id, DiskType: w.DiskType})
	}
	return w.Disks[at]
}

// ChangeDisks adds, changes and forgets disks of a worker. A repeat changes nothing.
func (c *State) ChangeDisks(e core.Entry, change *messages.ChangeDisks) *messages.CommandResult {
	if refused := c.checkDiskChange(change); refused != nil {
		return refused
	}
	next := proto.CloneOf(c.WorkerByNode[change.Node])
	for _, to := range change.Disks {
		if next.Disk(to.Id) == nil {
			c.RecordEvent(e, messages.EventRow_DISK_ADDED, &core.Event{Worker: change.Node, Subject: to.Path})
		}
		d := editDisk(next, to.Id)
		d.Path = to.Path
		d.DiskType = to.DiskType
		c.setDiskState(e, d, to.State, to.Cause)
		// A failed disk may still serve reads. Unreadable says that it does not, and applies to no other state.
		d.Unreadable = to.Unreadable && to.State == messages.DiskState_DISK_FAILED
	}
	next.Disks = slices.DeleteFunc(next.Disks,
		func(d *messages.DiskRow) bool { return slices.Contains(change.Forget, d.Id) })
	c.SetWorker(change.Node, next)
	return &messages.CommandResult{Version: e.Index}
}

func (c *State) checkDiskChange(change *messages.ChangeDisks) *messages.CommandResult {
	if refused := c.CheckWorker(change.GetNode()); refused != nil {
		return refused
	}
	w := c.WorkerByNode[change.Node]
	count := len(w.ContentDisks(change.Node))
	for _, d := range change.Disks {
		switch old := w.Disk(d.GetId()); {
		// The disk with the id of the node is its data directory, which this command cannot add.
		case !validDisk(d, change.Node), old == nil && d.Id == change.Node:
			return refusal.BadField("disks")
		case old == nil:
			count++
		case old.State == messages.DiskState_DISK_REMOVED:
			return refusal.New("disk_removed", "disk", d.Id)
		}
	}
	if max(count, len(change.Disks), len(change.Forget)) > health.MaxDisks+1 { // and the data directory
		return refusal.TooLarge("the number of disks of a worker", health.MaxDisks)
	}
	for _, id := range change.Forget {
		if c.inUse(id) {
			return refusal.New("disk_in_use", "disk", id)
		}
	}
	return nil
}

func validDisk(d *messages.DiskRow, node string) bool {
	// REMOVED is excluded: only removeDisk sets it, after the check for lost content.
	return core.ValidName(d.GetId()) && messages.NodeOf(d.Id) == node &&
		d.State >= messages.DiskState_DISK_HEALTHY && d.State < messages.DiskState_DISK_REMOVED &&
		core.ValidText(d.Path, core.MaxDecisionBytes) && core.ValidText(d.Cause, core.MaxDecisionBytes) &&
		core.ValidText(d.DiskType, core.MaxNameBytes)
}

func (c *State) setDiskState(e core.Entry, d *messages.DiskRow, to messages.DiskState, cause string) {
	d.Cause = cause
	if d.State == to {
		return
	}
	d.State = to
	d.Unreadable = false
	d.ChangedAt = e.Index
	d.ChangedUnixMs = e.Cmd.ProposedUnixMs
	c.RecordEvent(e, messages.EventRow_DISK_CHANGED, &core.Event{
		Worker: messages.NodeOf(d.Id), Subject: cmp.Or(d.Path, d.Id), Number: uint64(to), Cause: cause,
	})
}

// keepDisks copies the disks of a worker to the row of its new registration. A data directory that stops being a
// content disk keeps a row while volumes name it.
func (c *State) keepDisks(e core.Entry, node string, old, next *messages.WorkerRow) {
	next.Disks = proto.CloneOf(old).GetDisks()
	own := old.Disk(node)
	switch {
	// Nothing changes if the data directory was no content disk, is missing, replaced or removed already, or still
	// takes volumes.
	case own == nil || own.State >= messages.DiskState_DISK_MISSING || !next.MetadataOnly:
	case c.inUse(node):
		c.setDiskState(e, editDisk(next, node), messages.DiskState_DISK_MISSING, health.EmptyDataDir)
	default:
		next.Disks = slices.DeleteFunc(next.Disks, func(d *messages.DiskRow) bool { return d.Id == node })
	}
}

// removeDisk is RemoveWorker for one disk. Its row stays, so that the disk is not added again.
func (c *State) removeDisk(e core.Entry, remove *messages.RemoveWorker) *messages.CommandResult {
	d, w := c.disk(remove.Disk)
	switch {
	case d == nil || messages.NodeOf(d.Id) != remove.Node:
		return refusal.New("no_disk", "disk", remove.Disk)
	case d.State == messages.DiskState_DISK_REMOVED:
		return &messages.CommandResult{Version: e.Index}
	}
	leaves := func(m *messages.VolumeMember) bool { return m.Disk == d.Id }
	if refused := c.checkNoLoss("disk", d.Id, leaves, remove.Down); refused != nil {
		// A mistyped name must not destroy data that a drain would save.
		if d.State == messages.DiskState_DISK_HEALTHY && w.State <= messages.WorkerState_DEGRADED && remove.Forced {
			return refusal.New("disk_works", "disk", d.Id)
		}
		if !remove.Forced {
			return refused
		}
	}
	next := proto.CloneOf(w)
	c.setDiskState(e, editDisk(next, d.Id), messages.DiskState_DISK_REMOVED, remove.Cause)
	c.SetWorker(remove.Node, next)
	c.dropMembers(e, leaves)
	return &messages.CommandResult{Version: e.Index}
}
