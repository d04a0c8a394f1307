package storage

import (
	"slices"
	"sort"

	"tiercel/messages"
)

// VolumeFeed lists the volumes that have changed, in log order. It is not part of the state. A position in it is a log
// index, so a reader's cursor stays valid when the catalog is loaded again.
type VolumeFeed struct {
	changes []volumeChange
	Floor   uint64 // all changes after this index are listed
	kept    int    // length of changes after the last trim
}

type volumeChange struct{ index, volume uint64 }

// maxFeed is how many changed volumes the feed keeps. A reader that lags further copies all rows again.
const maxFeed = 1 << 16

// recordChange appends to the feed, and trims it whenever its length has doubled.
func (c *State) recordChange(index, volume uint64) {
	f := &c.Feed
	if f.changes = append(f.changes, volumeChange{index, volume}); len(f.changes) < 2*f.kept+64 {
		return
	}
	f.changes = slices.DeleteFunc(f.changes, c.superseded)
	if extra := len(f.changes) - maxFeed; extra > 0 {
		f.Floor = max(f.Floor, f.changes[extra-1].index)
		f.changes = slices.Delete(f.changes, 0, extra)
	}
	f.kept = len(f.changes)
}

// superseded reports whether the feed has a later change of the same volume.
func (c *State) superseded(x volumeChange) bool {
	v := c.VolumeByID[x.volume]
	return v != nil && v.changedAt > x.index
}

// VolumeChanges returns the next page for a reader at a cursor. If the feed does not reach back to the cursor, the
// reader first gets all rows by id, and then the changes since that copy began. A page has at most limit rows, except
// that it does not split the changes of one batch.
func (c *State) VolumeChanges(at *messages.VolumeCursor, limit int) ([]*messages.VolumeRow, *messages.VolumeChanges) {
	since := at.GetIndex()
	after := at.GetCopiedTo()
	// A cursor is useless if it is new, older than the feed, or ahead of this catalog. CopiedTo is positive while the
	// reader is still copying all rows.
	page := &messages.VolumeChanges{Continues: since > 0 && since >= min(c.Feed.Floor, c.AppliedIndex) &&
		since <= c.AppliedIndex}
	if !page.Continues {
		since = c.AppliedIndex
		after = 0
	}
	if !page.Continues || after > 0 {
		ids := c.VolumeIDs[sort.Search(len(c.VolumeIDs), func(i int) bool { return c.VolumeIDs[i] > after }):]
		page.Next = &messages.VolumeCursor{Index: since}
		page.More = since < c.AppliedIndex
		if len(ids) > limit {
			ids = ids[:limit]
			page.Next.CopiedTo = ids[limit-1]
			page.More = true
		}
		return c.volumeRows(ids), page
	}
	var rows []*messages.VolumeRow
	all := c.Feed.changes
	for _, x := range all[sort.Search(len(all), func(i int) bool { return all[i].index > since }):] {
		if len(rows)+len(page.Dropped) >= limit && x.index > since {
			page.Next = &messages.VolumeCursor{Index: since}
			page.More = true
			return rows, page
		}
		since = x.index
		// The feed has only ids, so a reader gets the present row, once, at the position of its newest change.
		if v := c.VolumeByID[x.volume]; v == nil {
			page.Dropped = append(page.Dropped, x.volume)
		} else if !c.superseded(x) {
			rows = append(rows, v.view())
		}
	}
	page.Next = &messages.VolumeCursor{Index: c.AppliedIndex}
	return rows, page
}
