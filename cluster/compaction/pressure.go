package compaction

import (
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Pressure says how much a disk needs its dead space back.
type Pressure uint8

// The levels of Pressure.
const (
	// NoPressure means that all tiers have room.
	NoPressure Pressure = iota
	// LowPressure means that the disk is about to reject tier 3. Dead space is freed without delay, and files are
	// evicted.
	LowPressure
	// HighPressure means that this does not free enough. Volumes with little dead content are compacted, too, although
	// that writes up to twenty bytes for each one that it frees.
	HighPressure
)

// Each moved record costs a log command and an entry of the archive, whatever its size. So on roomy disks a volume
// must free minGainBytes for each live record beyond its first cheapRecords. Otherwise the dead space between tiny
// files would cause millions of moves, whose own journal is the next dead space.
const (
	cheapRecords = 10_000
	minGainBytes = 1 << 10
)

// worthCompacting reports whether a volume of length end has enough dead bytes. share is the setting; 0 means never.
func (p Pressure) worthCompacting(row *messages.VolumeRow, end uint64, share float64) bool {
	if p == HighPressure {
		share = min(share, ShortDeadShare)
	}
	dead := int64(end) - row.LiveBytes
	return share > 0 && float64(dead)/float64(max(end, 1)) >= share &&
		(p > NoPressure || dead >= (row.GetLiveRecords()-cheapRecords)*minGainBytes)
}

// An open volume is not sealed for fewer dead bytes than a thousandth of its disk, within these bounds.
const (
	minDeadBytes = 4 << 10
	maxDeadBytes = 4 << 20
)

// SealToReclaim reports whether an open volume of length end is worth compacting, for which it must be sealed. disk is
// the size of its largest disk, and p the highest pressure on its disks.
func SealToReclaim(row *messages.VolumeRow, end, disk uint64, settings *messages.Settings, p Pressure) bool {
	dead := end - min(end, uint64(row.LiveBytes))
	least := min(disk/1000, maxDeadBytes)
	if row.State != messages.VolumeState_OPEN || dead < minDeadBytes {
		return false
	}
	if p == LowPressure { // otherwise each new volume would be sealed immediately
		least = placement.RoomForVolume(disk) / 4
	}
	// Under high pressure, even a small volume is sealed if it has no live data, because nothing has to be moved.
	return (p == HighPressure && row.LiveBytes == 0) ||
		(dead >= least && p.worthCompacting(row, end, DeadShareOf(settings)))
}
