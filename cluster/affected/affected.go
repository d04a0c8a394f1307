package affected

import (
	"slices"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/compaction"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// Page is one page of affected files, ordered by tenant and path.
type Page struct {
	Files []*messages.AffectedFile
	// Next is the cursor for the next page, empty at the end. Within is true if the page ends inside a file. The next
	// page may then list that file again; see Merge.
	Next   string
	Within bool
}

// Files returns up to limit affected files after the cursor after ("" to start). An empty tenant means all tenants. If
// any volume is affected, it scans about rows catalog rows. It reads no other volume. The cluster's own files are left
// out, because no user could store them again.
func Files(c *catalog.Catalog, tenant, after string, rows, limit int) (p Page) {
	volumes := affectedVolumes(c)
	if len(volumes) == 0 {
		return p
	}
	if after == "" && tenant != "" {
		after = catalog.FilesOf(tenant)
	}
	named := make(map[uint64]bool, len(volumes))
	for id := range volumes { // a set: the order does not matter
		named[id] = true
	}
	found, next := c.ExtentsInVolumes(named, after, rows)
	for _, n := range found {
		state := pieceState(volumes[n.Extent.Volume], n.Extent)
		// An unspecified state means that the extent is readable: it is outside the lost ranges of its volume. An
		// extent with an Upload belongs to an unfinished upload, which is no file yet.
		if state == messages.ContentState_CONTENT_STATE_UNSPECIFIED || n.Upload != 0 ||
			n.Tenant == model.SystemTenant || (tenant != "" && n.Tenant != tenant) {
			continue
		}
		piece := &messages.AffectedFile{
			Tenant: n.Tenant, Path: n.Path, Version: n.Version, State: state, Volumes: []uint64{n.Extent.Volume},
		}
		row := c.Version(n.Tenant, n.Path, n.Version)
		piece.SizeBytes = row.GetSizeBytes()
		piece.Old = row.Old()
		piece.Tier = row.GetTier()
		// Only the first piece of a further file shows that the last one is complete. The next page begins with it.
		if p.Files = Merge(p.Files, piece); len(p.Files) > max(limit, 1) {
			p.Files = p.Files[:len(p.Files)-1]
			last := p.Files[len(p.Files)-1]
			next = catalog.CursorAfter(last)
			break
		}
	}
	// The scan would continue with other tenants, and then with uploads. The listing ends before those.
	if at, within, ok := catalog.TenantAt(next); ok && (tenant == "" || at == tenant) {
		p.Next = next
		p.Within = within
	}
	return p
}

// MaxVolumes limits the volumes listed for one file.
const MaxVolumes = 64

// Merge appends f, or merges it into the last entry if both are the same file.
func Merge(files []*messages.AffectedFile, f *messages.AffectedFile) []*messages.AffectedFile {
	if len(files) == 0 || files[len(files)-1].Tenant != f.Tenant || files[len(files)-1].Path != f.Path {
		return append(files, f)
	}
	last := files[len(files)-1]
	// Each old version has its own entry. The current file has only one, even if it was replaced between two pages.
	if f.Old && f.Version != last.Version {
		return append(files, f)
	}
	last.Version = f.Version
	last.SizeBytes = max(last.SizeBytes, f.SizeBytes)
	// The states are numbered by severity.
	last.State = max(last.State, f.State)
	for _, id := range f.Volumes {
		if at, there := slices.BinarySearch(last.Volumes, id); !there {
			last.Volumes = slices.Insert(last.Volumes, at, id)
		}
	}
	last.Volumes = last.Volumes[:min(len(last.Volumes), MaxVolumes)]
	return files
}

// affectedVolume is a volume with unreadable content.
type affectedVolume struct {
	row  *messages.VolumeRow
	rest messages.ContentState // state outside the lost ranges
}

// affectedVolumes returns the volumes with unreadable content.
func affectedVolumes(c *catalog.Catalog) map[uint64]affectedVolume {
	volumes := make(map[uint64]affectedVolume)
	for _, row := range c.UnreadableVolumes() {
		stands := replication.AvailabilityOf(row, c.ReadState)
		volumes[row.Id] = affectedVolume{row: row, rest: restState(row, stands)}
	}
	return volumes
}

// restState returns the state of a volume's content outside its lost ranges.
func restState(row *messages.VolumeRow, stands replication.Availability) messages.ContentState {
	switch {
	case compaction.Damaged(row):
		return messages.ContentState_CONTENT_DAMAGED
	case stands.Stranded:
		return messages.ContentState_CONTENT_STRANDED
	// Lost is also set if only some ranges are lost, and pieceState checks those. Without ranges it means all.
	case stands.Lost && len(row.Lost) == 0:
		return messages.ContentState_CONTENT_LOST
	}
	return messages.ContentState_CONTENT_STATE_UNSPECIFIED
}

// pieceState returns the state of one extent of an affected volume.
func pieceState(v affectedVolume, e *messages.Extent) messages.ContentState {
	if storage.ExtentState(v.row, e) == storage.ExtentLost {
		return messages.ContentState_CONTENT_LOST
	}
	return v.rest
}
