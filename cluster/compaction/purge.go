package compaction

import "tiercel/messages"

// volumeHeaderBytes is the part of a volume before its first record: DataStart in store/volume.
const volumeHeaderBytes = 32

// Purge is the log index before which all deleted content must leave the disks, or 0. Later volumes are exempt, so a
// purge rewrites each record at most once, and ends although clients keep deleting files.
type Purge uint64

// PurgeOf returns the purge that the settings request.
func PurgeOf(settings *messages.Settings) Purge {
	if !settings.GetPurge() {
		return 0
	}
	return Purge(settings.Version)
}

// Awaits reports whether a volume must be sealed or compacted. An open one may have records that were never committed.
func (p Purge) Awaits(row *messages.VolumeRow) bool {
	return row.CreatedAt < uint64(p) && (row.State == messages.VolumeState_OPEN || deadBytes(row) > volumeHeaderBytes)
}
