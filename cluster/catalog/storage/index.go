package storage

import (
	"maps"
	"slices"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/inventory"
	"tiercel/messages"
)

// volumeIndex answers the status without a scan of all volumes. It is derived from the rows at the end of each batch,
// and is not part of the state: no rule may read it.
type volumeIndex struct {
	open       map[uint64]bool
	unreadable map[uint64]bool
	byDisk     inventory.ByDisk
	totals     inventory.Totals
	// states has the disks as totals and unreadable count them. refreshStates brings it up to date.
	states map[string]inventory.Disk
}

func newVolumeIndex() volumeIndex {
	return volumeIndex{
		open: make(map[uint64]bool), unreadable: make(map[uint64]bool), byDisk: make(inventory.ByDisk),
		states: make(map[string]inventory.Disk),
	}
}

func (x *volumeIndex) state(disk string) inventory.Disk { return x.states[disk] }

// add enters a new volume. update subtracts the volume's previous share of the totals, so that is added first.
func (x *volumeIndex) add(v *Volume) {
	x.totals.Add(v.share, 1)
	x.update(v)
}

// update enters the present row of a volume.
func (x *volumeIndex) update(v *Volume) {
	x.totals.Add(v.share, -1)
	v.share = inventory.ShareOf(v.Row, x.state)
	x.totals.Add(v.share, 1)
	if v.Row.State == messages.VolumeState_OPEN {
		x.open[v.Row.Id] = true
	} else {
		delete(x.open, v.Row.Id)
	}
	if v.share.Unreadable() {
		x.unreadable[v.Row.Id] = true
	} else {
		delete(x.unreadable, v.Row.Id)
	}
	if !slices.EqualFunc(v.disks, v.Row.Members, func(n string, m *messages.VolumeMember) bool { return n == m.Disk }) {
		disks := v.Row.Nodes()
		x.byDisk.Move(v.Row.Id, v.disks, disks)
		v.disks = disks
	}
}

func (x *volumeIndex) remove(v *Volume) {
	x.totals.Add(v.share, -1)
	delete(x.open, v.Row.Id)
	delete(x.unreadable, v.Row.Id)
	x.byDisk.Move(v.Row.Id, v.disks, nil)
}

// PublishVolumes enters the volumes that the batch has changed into the index and the change feed.
func (c *State) PublishVolumes() {
	for _, r := range c.Dirty {
		if v, ok := r.(*Volume); ok && !v.Gone {
			c.volumeIndex.update(v)
			v.changedAt = c.AppliedIndex
			c.recordChange(c.AppliedIndex, v.Row.Id)
		}
	}
}

// OpenVolumes returns the rows of the open volumes by id.
func (c *State) OpenVolumes() []*messages.VolumeRow {
	return c.volumeRows(slices.Sorted(maps.Keys(c.volumeIndex.open)))
}

// VolumesOn returns the rows of the volumes with a member on any disk of the nodes, by id.
func (c *State) VolumesOn(nodes ...string) []*messages.VolumeRow {
	var ids []uint64
	for _, node := range nodes {
		// The data directory is a disk with the id of its node, and need not have a disk row.
		ids = append(ids, c.volumeIndex.byDisk[node]...)
		for _, d := range c.WorkerByNode[node].GetDisks() {
			ids = append(ids, c.volumeIndex.byDisk[d.Id]...)
		}
	}
	slices.Sort(ids)
	return c.volumeRows(slices.Compact(ids))
}

// UnreadableVolumes returns the rows of the volumes that are damaged, stranded, or lost in whole or in part, by id.
func (c *State) UnreadableVolumes() []*messages.VolumeRow {
	c.refreshStates()
	return c.volumeRows(slices.Sorted(maps.Keys(c.volumeIndex.unreadable)))
}

func (c *State) volumeRows(ids []uint64) []*messages.VolumeRow {
	rows := make([]*messages.VolumeRow, 0, len(ids))
	for _, id := range ids {
		rows = append(rows, c.VolumeByID[id].view())
	}
	return rows
}

// VolumeTotals returns the sums over all volumes, and the number of volumes on each of the nodes.
func (c *State) VolumeTotals(nodes []string) *messages.VolumeTotals {
	c.refreshStates()
	return c.volumeIndex.totals.Message(nodes, c.volumeIndex.byDisk)
}

// refreshStates updates the volumes of the disks whose state has changed since the last call.
func (c *State) refreshStates() {
	x := &c.volumeIndex
	var changed []uint64
	for disk, ids := range x.byDisk { // sums: the order does not matter
		if state := inventory.DiskOf(disk, c.WorkerByNode[messages.NodeOf(disk)]); state != x.states[disk] {
			x.states[disk] = state
			changed = append(changed, ids...)
		}
	}
	slices.Sort(changed)
	for _, id := range slices.Compact(changed) {
		x.update(c.VolumeByID[id])
	}
}

// SameVolumeIndex reports whether the index equals that of a state that was just loaded from the same rows.
func (c *State) SameVolumeIndex(fresh *State) bool {
	have := &c.volumeIndex
	want := &fresh.volumeIndex
	return maps.Equal(c.faulty, fresh.faulty) &&
		maps.Equal(have.open, want.open) && maps.EqualFunc(have.byDisk, want.byDisk, slices.Equal) &&
		table.SameRow(c.VolumeTotals(nil), fresh.VolumeTotals(nil)) && maps.Equal(have.unreadable, want.unreadable)
}
