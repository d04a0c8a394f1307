package storage

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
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

// SetPin makes, renews, completes or releases the pin of a backup. The result's id is 0 if the backup gets no pin.
//
// A pin keeps compaction from dropping the volumes to which a backup refers. A command with the id 0 makes one. It is
// unfinished until a command gives it the log index of its snapshot, and meanwhile also holds new volumes
// (compaction.Holds).
func (c *State) SetPin(e core.Entry, set *messages.SetPin) *messages.CommandResult {
	cluster := c.NextCluster()
	keep := min(cluster.GetSettings().GetBackupKeepSeconds(), model.MaxKeepSeconds)
	i := slices.IndexFunc(cluster.Pins, func(p *messages.BackupPin) bool { return p.Id == set.GetId() })
	if saved := set.GetSaved(); saved != nil && !noteSaved(cluster, saved, e.Cmd.ProposedUnixMs) {
		return refusal.BadField("saved")
	}
	switch {
	case i >= 0:
	// The pin has expired, but the finished backup is still recorded.
	case set.GetSaved() != nil:
		c.SetCluster(cluster)
		return &messages.CommandResult{}
	case set.GetId() != 0 || set.GetRelease():
		return refusal.New("no_pin", "id", refusal.Decimal(set.GetId()))
	// The backup continues without a pin.
	case keep == 0 || len(cluster.Pins) >= core.MaxBackupPins:
		return &messages.CommandResult{}
	default:
		i = len(cluster.Pins)
		cluster.Pins = append(cluster.Pins, &messages.BackupPin{Id: e.Index})
	}
	pin := cluster.Pins[i]
	switch afterMs := uint64(set.GetAfterSeconds()) * 1000; {
	// A delayed release.
	case afterMs > 0:
		pin.ExpiresAtMs = c.Clock.RunningMs + afterMs
		pin.UntilUnixMs = e.Cmd.ProposedUnixMs + int64(afterMs)
	// Compaction compares volumes with ExpiredSnapshot, to find those that overlapping backups would hold forever.
	case set.GetRelease():
		cluster.ExpiredSnapshot = max(cluster.ExpiredSnapshot, pin.Snapshot)
		cluster.Pins = slices.Delete(cluster.Pins, i, i+1)
	// Both are log indexes. The pin protects only a snapshot that was taken after it was made.
	case set.GetSnapshot() != 0 && set.Snapshot < pin.Id:
		return refusal.BadField("snapshot")
	case set.GetSnapshot() == 0 && pin.Snapshot != 0: // a late renewal
	default:
		// ExpiresAtMs is on the expiry clock, and decides. UntilUnixMs is only for display.
		if pin.Snapshot = max(pin.Snapshot, set.GetSnapshot()); pin.Snapshot == 0 {
			keep = unfinishedPinSeconds
		}
		pin.ExpiresAtMs = c.Clock.RunningMs + keep*1000
		pin.UntilUnixMs = e.Cmd.ProposedUnixMs + int64(keep)*1000
	}
	c.SetCluster(cluster)
	return &messages.CommandResult{Id: pin.Id, ModifiedUnixMs: pin.UntilUnixMs}
}

// noteSaved records a backup with content, and reports whether it is well-formed. The backup of a tenant or a prefix
// does not replace that of the whole cluster, because it would hide that those have stopped.
func noteSaved(cluster *messages.ClusterRow, saved *messages.SavedBackup, nowUnixMs int64) bool {
	if !core.ValidName(saved.Id) || !core.ValidText(saved.Target, core.MaxNameBytes) {
		return false
	}
	for _, v := range cluster.Keys {
		if slices.Contains(saved.Keys, v.Id) {
			v.SavedIn = saved.Id + " in " + saved.Target
		}
	}
	if saved.Complete && (saved.Whole || !cluster.LastBackup.GetWhole()) {
		cluster.LastBackup = proto.CloneOf(saved)
		cluster.LastBackup.Keys = nil
		cluster.LastBackup.AtUnixMs = min(saved.AtUnixMs, nowUnixMs)
	}
	return true
}

// InheritPins shortens the unfinished pins in the cluster row of a new master. They hold all volumes, and the previous
// master may not have told anyone their ids.
func (c *State) InheritPins(e core.Entry, cluster *messages.ClusterRow) {
	const leftMs = inheritedPinSeconds * 1000
	for _, pin := range cluster.Pins {
		if pin.Snapshot == 0 && pin.ExpiresAtMs > c.Clock.RunningMs+leftMs {
			pin.ExpiresAtMs = c.Clock.RunningMs + leftMs
			pin.UntilUnixMs = e.Cmd.ProposedUnixMs + leftMs
		}
	}
}

// ExpirePins removes the pins whose time is over.
func (c *State) ExpirePins() {
	over := func(p *messages.BackupPin) bool { return p.ExpiresAtMs <= c.Clock.RunningMs }
	if slices.ContainsFunc(c.ClusterRow.Pins, over) {
		cluster := c.NextCluster()
		for _, pin := range cluster.Pins {
			if over(pin) {
				cluster.ExpiredSnapshot = max(cluster.ExpiredSnapshot, pin.Snapshot)
			}
		}
		cluster.Pins = slices.DeleteFunc(cluster.Pins, over)
		c.SetCluster(cluster)
	}
}

// KeepRestored completes the pin that a backup has in its own snapshot, in the cluster row of a restored catalog. So
// this backup and later ones can still be restored, should it turn out to be the wrong one.
func (c *State) KeepRestored(e core.Entry, cluster *messages.ClusterRow) {
	keep := min(cluster.GetSettings().GetBackupKeepSeconds(), model.MaxKeepSeconds)
	for _, pin := range cluster.Pins {
		if pin.Snapshot == 0 {
			pin.Snapshot = c.AppliedIndex
			pin.VolumesBelow = cluster.NextVolume
			pin.ExpiresAtMs = c.Clock.RunningMs + keep*1000
			pin.UntilUnixMs = e.Cmd.ProposedUnixMs + int64(keep)*1000
		}
	}
}

// checkUnpinned refuses to drop a volume that a backup needs.
func (c *State) checkUnpinned(row *messages.VolumeRow) *messages.CommandResult {
	if compaction.Pinned(c.ClusterRow.Pins, row) {
		return refusal.New("volume_pinned", "volume", refusal.Decimal(row.Id))
	}
	return nil
}
