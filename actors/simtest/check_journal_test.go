package simtest

import (
	"slices"

	"tiercel/cluster/archive"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// This file checks that a catalog recovered from the archive would have what the master believes to be archived, and
// would refer to no dropped volume.

// archivedUpTo returns the newest log index in the archive of this host's catalog. It does not look for gaps.
func (h *host) archivedUpTo() (index uint64) {
	files, _, _ := h.catalog.List(model.SystemTenant, "", "", "", model.MaxListLimit)
	for _, f := range files {
		item, ok := archive.Parse(f.Path)
		if ok && item.Generation == h.catalog.Cluster().GetGeneration() && item.Part+1 >= item.Of {
			index = max(index, item.Index, item.To)
		}
	}
	return index
}

// noteEntries records the committed entries that a recovery needs.
func (o *observer) noteEntries(m *messages.ApplyEntries) {
	for _, e := range m.Entries {
		if cmd, _ := e.Command(); archive.UserVisible(cmd) {
			o.unarchived = append(o.unarchived, e.Index)
		}
	}
}

// checkArchived checks that the archive has the entries up to index that a recovery needs.
func (o *observer) checkArchived(index uint64, action string) {
	if o.story.params.NoArchive || o.catalog == nil || o.catalog.Applied() < index || !o.isNewest() {
		return
	}
	end := o.archivedUpTo()
	o.unarchived = slices.DeleteFunc(o.unarchived, func(i uint64) bool { return i <= end })
	if len(o.unarchived) > 0 && o.unarchived[0] <= index {
		o.story.violate("%s %s %d, and the archive lacks entry %d", o.name, action, index, o.unarchived[0])
	}
}

func (o *observer) checkDropsArchived(m *messages.Propose) {
	for _, cmd := range m.Commands {
		if drop := cmd.GetDropVolume(); drop != nil && o.catalog != nil {
			row, _ := o.catalog.Volume(drop.Volume)
			o.checkArchived(row.GetEmptiedAt(), "drops a volume that was emptied at")
		}
	}
}
