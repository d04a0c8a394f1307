package placement

import (
	"tiercel/cluster/model"
	"tiercel/messages"
)

// Space classes (docs/design.md "Space"): as a disk fills, tier 3 is rejected first, then tier 2, then tier 1. What is
// left then belongs to repair and compaction. A report's WritableBytes is its FreeBytes without the reserve, which
// content leaves free for metadata and compaction.

// tierMargin is the share of a disk's usable space that a tier leaves to the more valuable ones.
var tierMargin = [...]float64{model.TierCritical: 0, model.TierImportant: 0.05, model.TierRebuildable: 0.10}

// Room returns how many more bytes clients may write to a disk in a tier. It is negative if the disk is fuller than
// that. fullShare is the setting disk.full_used_share, or 0 where it does not apply.
func Room(r *messages.CapacityReport, fullShare float64, t model.Tier) int64 {
	room := int64(r.WritableBytes)
	if fullShare > 0 && fullShare < 1 {
		room = min(room, int64(r.FreeBytes)-int64(float64(r.TotalBytes)*(1-fullShare)))
	}
	return room - int64(float64(usable(r, room))*tierMargin[t])
}

// usable returns how much of a disk volumes can fill: what they use now, plus room. Unlike the disk's size, this
// excludes what other programs use.
func usable(r *messages.CapacityReport, room int64) int64 { return max(0, int64(r.UsedBytes)+room) }

// CompactionRoom returns how many bytes compaction and the archive may write to a disk now: all that is writable, and
// half of what is left of the reserve. Compaction frees more than it writes, and waits for the archive to do so.
func CompactionRoom(r *messages.CapacityReport) uint64 {
	if r.Failing != "" {
		return 0
	}
	return r.WritableBytes + (r.FreeBytes-min(r.FreeBytes, r.WritableBytes))/2
}

// ArchiveRoom returns how much of a disk compaction leaves free for the archive: 8 MiB, of a small disk less.
func ArchiveRoom(total uint64) uint64 { return RoomForVolume(total) / 8 }

// Shortfall returns how many bytes should be freed on a disk, once `freeing` bytes are. It is 0 unless the disk is
// about to reject tier 3. Then it is the minimum plus 5% of the usable space, so that the disk does not immediately run
// short again.
func Shortfall(r *messages.CapacityReport, fullShare float64, freeing int64) uint64 {
	if r.GetTotalBytes() == 0 || r.Failing != "" {
		return 0
	}
	missing := -JobRoom(r, fullShare) - freeing
	if missing <= 0 {
		return 0
	}
	return uint64(missing + usable(r, Room(r, fullShare, model.TierCritical))/20)
}

// JobRoom returns how many more bytes a disk takes before it is short of space. Jobs that neither free space nor
// restore a lost copy stop there, so that they cause no eviction and no rejected write.
func JobRoom(r *messages.CapacityReport, fullShare float64) int64 {
	// Tier 1 has no margin, so its Room is all that clients may write.
	space := usable(r, Room(r, fullShare, model.TierCritical))
	least := max(2*int64(RoomForVolume(r.TotalBytes)), space/100) // more than Disk.Crowded needs
	return Room(r, fullShare, model.TierRebuildable) - least
}

// Spare returns how many more bytes a disk takes from moves that free nothing. It is negative if the disk is fuller,
// and 0 if the disk is unknown or failing.
func Spare(r *messages.CapacityReport, fullShare float64) int64 {
	if r.GetTotalBytes() == 0 || r.Failing != "" {
		return 0
	}
	return JobRoom(r, fullShare) - int64(Plenty(r.TotalBytes))
}

// Plenty returns the room that a disk must have before it takes over open volumes from a fuller one. It is well above
// RoomForVolume, or volumes would move back and forth while all disks are about equally full.
func Plenty(total uint64) uint64 { return 4 * RoomForVolume(total) }
