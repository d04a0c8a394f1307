package catalog

import (
	"slices"

	"tiercel/messages"
)

// retireVolume takes a sealed volume out of use. No later commit can add a record of it to the live ones.
func (c *Catalog) retireVolume(e entry, retire *messages.RetireVolume) *messages.CommandResult {
	v, refused := c.volumeAt(retire.GetVolume(), retire.GetGeneration())
	switch {
	case refused != nil:
		return refused
	case !validText(retire.Cause, MaxDecisionBytes):
		return badField("cause")
	case v.row.AwaitsScan():
		return refuse("volume_unscanned", "volume", decimal(v.row.Id))
	case v.row.State == messages.VolumeState_SEALED:
		v.row.State, v.row.RetiredAt = messages.VolumeState_RETIRING, e.index
		c.changed(v)
	case v.row.State != messages.VolumeState_RETIRING:
		return refuseState(v.row)
	}
	return volumeResult(v.row)
}

// dropVolume removes a retired volume that nothing refers to: no file, no upload, and no manifest that is still being
// released. live_bytes counts all of these. Dropping a volume again is no error. Even a refused command helps, because
// every log entry releases a part of such manifests.
func (c *Catalog) dropVolume(drop *messages.DropVolume) *messages.CommandResult {
	id := drop.GetVolume()
	if c.volumes[id] == nil && id > 0 && id < c.cluster.NextVolume {
		return &messages.CommandResult{Id: id}
	}
	v, refused := c.volumeAt(id, drop.GetGeneration())
	switch {
	case refused != nil:
		return refused
	case v.row.State != messages.VolumeState_RETIRING:
		return refuseState(v.row)
	case v.row.LiveBytes != 0:
		return refuse("volume_named", "volume", decimal(id), "live_bytes", signed(v.row.LiveBytes))
	}
	if refused := c.checkUnpinned(v.row); refused != nil {
		return refused
	}
	c.forgetVolume(v)
	return &messages.CommandResult{Id: id}
}

// forgetVolume removes a volume's row and the cached data about it.
func (c *Catalog) forgetVolume(v *volume) {
	c.rememberScanned(v.row)
	v.gone = true
	c.remove(v.key())
	delete(c.volumes, v.row.Id)
	c.volumeIndex.remove(v)
	c.recordChange(c.applying, v.row.Id)
	if at, found := slices.BinarySearch(c.order, v.row.Id); found {
		c.order = slices.Delete(c.order, at, at+1)
	}
	if len(v.row.Lost) == 0 {
		return
	}
	// No upload can refer to the lost ranges of this volume any more.
	c.lostAt = 0
	for _, other := range c.volumes { // a maximum: the order does not matter
		for _, lost := range other.row.Lost {
			c.lostAt = max(c.lostAt, lost.LoggedAt)
		}
	}
}

// maxRowsPerMove bounds the rows that one MoveRecord writes.
const maxRowsPerMove = 256

// moveRecord points the references to a record at its new copy. Files keep their versions, times and checksums. A
// record without references is no error: its files were deleted while it was copied.
func (c *Catalog) moveRecord(move *messages.MoveRecord) *messages.CommandResult {
	from := recordAt(move.GetFrom())
	v := c.volumes[from.volume]
	if v == nil || v.row.State != messages.VolumeState_RETIRING {
		return refuse("not_retiring", "volume", decimal(from.volume))
	}
	if _, refused := c.checkExtents([]*messages.Extent{move.To}, v.row.Tier); refused != nil {
		return refused
	}
	for range maxRowsPerMove {
		key, _ := c.seek(from.key(""))
		r, owner, ok := parseReference(key)
		if !ok || r != from {
			return &messages.CommandResult{Tier: v.row.Tier}
		}
		row, extents := c.ownerAt(owner)
		for i, e := range extents {
			if recordAt(e) != from {
				continue
			}
			if e.BodyBytes != move.To.BodyBytes {
				return refuse("size_mismatch", "size_bytes", decimal(e.BodyBytes),
					"held_bytes", decimal(move.To.BodyBytes))
			}
			extents[i] = move.To
		}
		c.setRow(owner, row)
	}
	return &messages.CommandResult{Tier: v.row.Tier, Id: 1}
}
