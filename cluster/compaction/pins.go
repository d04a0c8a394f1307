package compaction

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/messages"
)

// Holds reports whether a pin keeps a volume: if its backup may refer to the volume, unless files were evicted from the
// volume since. Otherwise a cache would keep its space from tier 1 for as long as backups overlap.
func Holds(pin *messages.BackupPin, row *messages.VolumeRow) bool {
	referred := (pin.Snapshot == 0 || row.CreatedAt <= pin.Snapshot) && (row.LiveBytes > 0 || row.EmptiedAt > pin.Id)
	return (referred || row.Id < pin.VolumesBelow) && row.EvictedAt < pin.Id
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

// Emptied reports whether a volume has no live data and can get none. Only pins keep it from being dropped.
func Emptied(row *messages.VolumeRow) bool {
	return row.State == messages.VolumeState_RETIRING && row.LiveBytes == 0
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
	messages.PinKind_PIN_BACKUP: "backups pin %d bytes of deleted content " +
		"(see 'tiercel backup ls', and free them with 'tiercel backup release ID')",
}
