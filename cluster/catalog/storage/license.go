package storage

import (
	"maps"
	"slices"

	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// LiftCopies allows more copies of volumes that were created with one copy because the licence had no replication. It
// never takes copies away: volumes with several copies keep them, and are repaired, even after a downgrade.
func (c *State) LiftCopies() {
	for _, id := range c.VolumeIDs {
		v := c.VolumeByID[id]
		if v.Row.LicensedCopies > 0 && license.Replicates(c.ClusterRow, model.Tier(v.Row.Tier)) {
			v.Row.LicensedCopies = 0
			c.VolumeChanged(v)
		}
	}
}

// checkNewWorker refuses a new worker if the licence does not allow that many. Registered workers stay.
func (c *State) checkNewWorker(row *messages.WorkerRow) *messages.CommandResult {
	present := 0
	for _, n := range c.Labels { // a sum: the order does not matter
		present += n
	}
	if d := c.Grant().DenyWorker(present); d != nil {
		return c.Unlicensed(d)
	}
	return c.checkDC("", row.Dc)
}

// checkDC refuses a worker that would be in a second datacenter, by joining or by a changed label, if the licence
// allows only one.
func (c *State) checkDC(node, dc string) *messages.CommandResult {
	own := c.WorkerByNode[node]
	var others []string
	for _, label := range slices.Sorted(maps.Keys(c.Labels)) {
		if n := c.Labels[label]; n > 1 || own == nil || own.State == messages.WorkerState_LEFT || own.Dc != label {
			others = append(others, label)
		}
	}
	return c.Unlicensed(c.Grant().DenyDC(dc, others))
}
