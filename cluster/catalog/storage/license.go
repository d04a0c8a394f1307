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

func (c *State) presentWorkers() (present int) {
	// Labels has the number of workers in each datacenter, without those that have left.
	for _, n := range c.Labels { // a sum: the order does not matter
		present += n
	}
	return present
}

// NotePeakWorkers records the size to which the cluster may return after its licence has expired.
func (c *State) NotePeakWorkers() {
	if l, present := c.ClusterRow.GetLicense(), uint64(c.presentWorkers()); l != nil && present > l.PeakWorkers {
		row := c.NextCluster()
		row.License.PeakWorkers = present
		c.SetCluster(row)
	}
}

// checkNewWorker refuses a new worker if the licence does not allow that many. Registered workers stay. After an
// expiry, a new worker replaces another, and so may be in any datacenter that the licence allowed.
func (c *State) checkNewWorker(row *messages.WorkerRow, others int) *messages.CommandResult {
	if d := c.Grant().DenyWorker(others); d != nil {
		return c.Unlicensed(d)
	}
	// Kept is the level of the installed licence, even after its expiry.
	if c.Grant().Kept().Has(license.CrossDC) {
		return nil
	}
	return c.checkDC("", row.Dc)
}

// checkDC refuses a worker that would be in a second datacenter, by joining or by a changed label, if the licence
// allows only one.
func (c *State) checkDC(node, dc string) *messages.CommandResult {
	own := c.WorkerByNode[node]
	var others []string
	for _, label := range slices.Sorted(maps.Keys(c.Labels)) {
		// The worker's present datacenter does not count if it is the only worker there.
		if n := c.Labels[label]; n > 1 || own == nil || own.State == messages.WorkerState_LEFT || own.Dc != label {
			others = append(others, label)
		}
	}
	return c.Unlicensed(c.Grant().DenyDC(dc, others))
}
