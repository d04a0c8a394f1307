package compaction

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tiercel/messages"
)

// Holds reports whether a pin keeps a volume: if its backup may refer to the volume, unless files were evicted from the
// volume since. Otherwise a cache would keep its space from tier 1 for as long as backups overlap.
func Holds(pin *messages.BackupPin, row *messages.VolumeRow) bool {
	// The pin's id, its snapshot and the times in the row are all log indexes. A backup may refer to a volume that
	// existed at its snapshot, which is 0 until that is complete, and still had live data when the pin was made.
	// VolumesBelow is set only in a cluster that was restored from this backup, and holds all older volumes.
	referred := (pin.Snapshot == 0 || row.CreatedAt <= pin.Snapshot) && (row.LiveBytes > 0 || row.EmptiedAt > pin.Id)
	// A restored catalog does not know to which volumes the later backups of the old cluster refer. It holds them all,
	// so that one of those backups can still be restored.
	return (referred || (row.Id < pin.VolumesBelow && !gone(pin, row))) && row.EvictedAt < pin.Id
}

// gone reports whether a volume of a restored backup has no intact member. If it was empty, the old cluster was free to
// drop it, and repair would fail for as long as its row stays.
func gone(pin *messages.BackupPin, row *messages.VolumeRow) bool {
	return row.CreatedAt <= pin.Snapshot && len(row.Members) > 0 &&
		!slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return !m.Damaged })
}

// OpenAtBackup reports whether a volume has been open since before a backup. It should be sealed, or the backup would
// hold all that is written to it later.
func OpenAtBackup(pins []*messages.BackupPin, row *messages.VolumeRow) bool {
	return row.State == messages.VolumeState_OPEN &&
		slices.ContainsFunc(pins, func(pin *messages.BackupPin) bool { return row.CreatedAt <= pin.Snapshot })
}

// Pinned reports whether any backup may refer to a volume.
func Pinned(pins []*messages.BackupPin, row *messages.VolumeRow) bool {
	return slices.ContainsFunc(pins, func(pin *messages.BackupPin) bool { return Holds(pin, row) })
}

// NewerThanBackups reports whether there are backups, and none refers to a volume. A restored catalog would then know
// only the originals of the records that were copied to it.
func (s *Space) NewerThanBackups(row *messages.VolumeRow) bool {
	return len(s.Backups) > 0 && !Pinned(s.Backups, row)
}

// KeepsOriginal reports whether a copy of a volume's record should name the original of that record, and not the record
// itself. A moved record names the place that it came from, so that an older catalog can recognize it as a copy. It
// should name what the oldest catalog knows that may be used again. That is a backup, unless a node is down: an
// operator may then take over on its log, and nothing pins the volumes that it knows.
func (s *Space) KeepsOriginal(row *messages.VolumeRow) bool {
	return s.NewerThanBackups(row) && !s.anyOffline
}

// Emptied reports whether a volume has no live data and can get none. Only pins keep it from being dropped.
func Emptied(row *messages.VolumeRow) bool {
	return row.State == messages.VolumeState_RETIRING && row.LiveBytes == 0
}

// maxPinTenants limits the tenants that one node names, so that they fit into a message.
const maxPinTenants = 1024

// Honored returns the pins of a node's readers that hold the volumes of a request, each volume once, and the tenants
// whose downloads need those volumes. pins is ordered from oldest to newest.
//
// A download holds nothing if the older ones of its tenant have used up the allowance. It counts the size of its
// content, or that of the whole volumes if a disk is short of space.
func Honored(pins []*messages.ReaderPin, req *messages.ListPins) (honored []*messages.ReaderPin, tenants []string) {
	unheld := make(map[uint64]uint64, len(req.Volumes)) // the size of each volume
	for i, id := range req.Volumes {
		unheld[id] = 0
		if i < len(req.VolumeBytes) {
			unheld[id] = req.VolumeBytes[i]
		}
	}
	spent := make(map[string]int64)
	for _, pin := range pins {
		download := pin.Kind == messages.PinKind_PIN_DOWNLOAD
		if allowance, limited := req.AllowanceBytes[pin.Tenant]; limited && download && spent[pin.Tenant] >= allowance {
			continue
		}
		named := &messages.ReaderPin{Kind: pin.Kind, Tenant: pin.Tenant, Path: pin.Path}
		bytes := uint64(0)
		for _, id := range pin.Volumes {
			// A volume is charged only to the oldest pin that holds it. Volumes that the request does not name are
			// ignored.
			if size, ok := unheld[id]; ok {
				named.Volumes = append(named.Volumes, id)
				bytes += size
				delete(unheld, id)
			}
		}
		if len(named.Volumes) == 0 {
			continue
		}
		honored = append(honored, named)
		if !req.Short {
			bytes = min(bytes, pin.Bytes)
		}
		if download {
			spent[pin.Tenant] += int64(bytes)
		}
	}
	tenants = slices.Sorted(maps.Keys(spent))
	return honored, tenants[:min(len(tenants), maxPinTenants)]
}

// Advice says which pins hold dead space and how to end them, or returns "" if none does. It names no tenant or path.
func Advice(r *messages.SpaceReport) string {
	var parts []string
	for _, kind := range r.GetByKind() {
		if kind.Bytes > 0 {
			parts = append(parts, fmt.Sprintf(pinAdvice[kind.Kind], kind.Bytes))
		}
	}
	return strings.Join(parts, "; ")
}

var pinAdvice = map[messages.PinKind]string{
	messages.PinKind_PIN_DOWNLOAD: "downloads pin %d bytes of deleted content until they end, or stall for a minute",
	messages.PinKind_PIN_LINK:     "links pin %d bytes of deleted content until they have sent it, or stall",
	messages.PinKind_PIN_REPLAY:   "%d bytes of deleted content are pinned for nodes that may replay lost changes",
	messages.PinKind_PIN_BACKUP: "backups pin %d bytes of deleted content " +
		"(see 'tiercel backup ls', and free them with 'tiercel backup release ID')",
}
