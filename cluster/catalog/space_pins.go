package catalog

import (
	"slices"

	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// unfinishedPinSeconds is how long the pin of a backup lasts while its snapshot makes no progress.
	unfinishedPinSeconds = 30
	// inheritedPinSeconds is how long such a pin lasts under a new master, unless its backup continues there.
	inheritedPinSeconds = 10
)

// setPin makes, renews, completes or releases the pin of a backup. The result's id is 0 if the backup gets no pin.
func (c *Catalog) setPin(e entry, set *messages.SetPin) *messages.CommandResult {
	cluster := c.nextCluster()
	keep := min(cluster.GetSettings().GetBackupKeepSeconds(), model.MaxKeepSeconds)
	i := slices.IndexFunc(cluster.Pins, func(p *messages.BackupPin) bool { return p.Id == set.GetId() })
	switch {
	case i >= 0:
	case set.GetId() != 0 || set.GetRelease():
		return refuse("no_pin", "id", decimal(set.GetId()))
	case keep == 0 || len(cluster.Pins) >= MaxBackupPins:
		return &messages.CommandResult{}
	default:
		i, cluster.Pins = len(cluster.Pins), append(cluster.Pins, &messages.BackupPin{Id: e.index})
	}
	pin := cluster.Pins[i]
	switch {
	case set.GetRelease():
		cluster.ExpiredSnapshot = max(cluster.ExpiredSnapshot, pin.Snapshot)
		cluster.Pins = slices.Delete(cluster.Pins, i, i+1)
	case set.GetSnapshot() != 0 && set.Snapshot < pin.Id:
		return badField("snapshot")
	case set.GetSnapshot() == 0 && pin.Snapshot != 0: // a late renewal
	default:
		if pin.Snapshot = max(pin.Snapshot, set.GetSnapshot()); pin.Snapshot == 0 {
			keep = unfinishedPinSeconds
		}
		pin.ExpiresAtMs, pin.UntilUnixMs = c.expiry.RunningMs+keep*1000, e.cmd.ProposedUnixMs+int64(keep)*1000
	}
	c.setCluster(cluster)
	return &messages.CommandResult{Id: pin.Id, ModifiedUnixMs: pin.UntilUnixMs}
}

// inheritPins shortens the unfinished pins in the cluster row of a new master. They hold all volumes, and the previous
// master may not have told anyone their ids.
func (c *Catalog) inheritPins(e entry, cluster *messages.ClusterRow) {
	const leftMs = inheritedPinSeconds * 1000
	for _, pin := range cluster.Pins {
		if pin.Snapshot == 0 && pin.ExpiresAtMs > c.expiry.RunningMs+leftMs {
			pin.ExpiresAtMs, pin.UntilUnixMs = c.expiry.RunningMs+leftMs, e.cmd.ProposedUnixMs+leftMs
		}
	}
}

// expirePins removes the pins whose time is over.
func (c *Catalog) expirePins() {
	over := func(p *messages.BackupPin) bool { return p.ExpiresAtMs <= c.expiry.RunningMs }
	if slices.ContainsFunc(c.cluster.Pins, over) {
		cluster := c.nextCluster()
		for _, pin := range cluster.Pins {
			if over(pin) {
				cluster.ExpiredSnapshot = max(cluster.ExpiredSnapshot, pin.Snapshot)
			}
		}
		cluster.Pins = slices.DeleteFunc(cluster.Pins, over)
		c.setCluster(cluster)
	}
}

// keepRestored completes the pin that a backup has in its own snapshot, in the cluster row of a restored catalog. So
// this backup and later ones can still be restored, should it turn out to be the wrong one.
func (c *Catalog) keepRestored(e entry, cluster *messages.ClusterRow) {
	keep := min(cluster.GetSettings().GetBackupKeepSeconds(), model.MaxKeepSeconds)
	for _, pin := range cluster.Pins {
		if pin.Snapshot == 0 {
			pin.Snapshot, pin.VolumesBelow = c.applied, cluster.NextVolume
			pin.ExpiresAtMs, pin.UntilUnixMs = c.expiry.RunningMs+keep*1000, e.cmd.ProposedUnixMs+int64(keep)*1000
		}
	}
}

// checkUnpinned refuses to drop a volume that a backup needs.
func (c *Catalog) checkUnpinned(row *messages.VolumeRow) *messages.CommandResult {
	if compaction.Pinned(c.cluster.Pins, row) {
		return refuse("volume_pinned", "volume", decimal(row.Id))
	}
	return nil
}
