package storage

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/messages"
)

// RetireVolume takes a sealed volume out of use. No later commit can add a record of it to the live ones.
func (c *State) RetireVolume(e core.Entry, retire *messages.RetireVolume) *messages.CommandResult {
	v, refused := c.volumeAt(retire.GetVolume(), retire.GetGeneration())
	switch {
	case refused != nil:
		return refused
	case !core.ValidText(retire.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	// After a recovery, it may have records that the catalog does not know. Compaction would discard them as dead.
	case v.Row.AwaitsScan():
		return refusal.New("volume_unscanned", "volume", refusal.Decimal(v.Row.Id))
	case v.Row.State == messages.VolumeState_SEALED:
		v.Row.State = messages.VolumeState_RETIRING
		v.Row.RetiredAt = e.Index
		v.Row.Merging = retire.Merge
		c.VolumeChanged(v)
	case v.Row.State != messages.VolumeState_RETIRING:
		return refuseState(v.Row)
	}
	return volumeResult(v.Row)
}

// Unretire returns a volume to the state SEALED, so that the recovery scan can add its records to the live ones.
func Unretire(row *messages.VolumeRow) {
	row.State = messages.VolumeState_SEALED
	row.RetiredAt = 0
	row.Merging = false
}

// CountMerges passes the merge depth of a volume on to the target of one of its records; a merge adds one. A record
// from a volume that is too large to merge starts again at 0, or compaction would spread the depth to all volumes.
func (c *State) CountMerges(from *messages.VolumeRow, to *Volume) {
	depth := from.Merges
	switch {
	case from.Merging:
		depth++
	// In a coded volume SealedEnd is the length of one member, which has 1/k of the content.
	case from.SealedEnd*uint64(from.Scheme().Data()) >= c.ClusterRow.GetSettings().GetMergeBelowBytes():
		depth = 0
	}
	if depth > to.Row.Merges {
		to.Row.Merges = depth
		c.VolumeChanged(to)
	}
}

// DropVolume removes a retired volume that nothing refers to: no file, no upload, and no manifest that is still being
// released. live_bytes counts all of these. Dropping a volume again is no error. Even a refused command helps, because
// every log entry releases a part of such manifests.
func (c *State) DropVolume(drop *messages.DropVolume) *messages.CommandResult {
	id := drop.GetVolume()
	// Ids are never reused, so a missing volume below the counter counts as dropped.
	if c.VolumeByID[id] == nil && id > 0 && id < c.ClusterRow.NextVolume {
		return &messages.CommandResult{Id: id}
	}
	v, refused := c.volumeAt(id, drop.GetGeneration())
	switch {
	case refused != nil:
		return refused
	case v.Row.State != messages.VolumeState_RETIRING:
		return refuseState(v.Row)
	case v.Row.LiveBytes != 0:
		return refusal.New("volume_named", "volume", refusal.Decimal(id), "live_bytes", refusal.Signed(v.Row.LiveBytes))
	}
	if refused := c.checkUnpinned(v.Row); refused != nil {
		return refused
	}
	c.forgetVolume(v)
	return &messages.CommandResult{Id: id}
}

// forgetVolume removes a volume's row and the cached data about it.
func (c *State) forgetVolume(v *Volume) {
	c.rememberScanned(v.Row)
	v.Gone = true
	c.Remove(v.Key())
	delete(c.VolumeByID, v.Row.Id)
	c.volumeIndex.remove(v)
	delete(c.faulty, v.Row.Id)
	c.recordChange(c.Applying, v.Row.Id)
	if at, found := slices.BinarySearch(c.VolumeIDs, v.Row.Id); found {
		c.VolumeIDs = slices.Delete(c.VolumeIDs, at, at+1)
	}
	if len(v.Row.Lost) > 0 {
		c.recomputeLostAt() // no upload can refer to the lost ranges of this volume any more
	}
}
