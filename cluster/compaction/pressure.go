package compaction

import (
	"tiercel/cluster/placement"
	"tiercel/messages"
)

// Pressure says how much a disk needs its dead space back.
type Pressure uint8

// The levels of Pressure.
const (
	// Roomy means that all tiers have room.
	Roomy Pressure = iota
	// Short means that the disk is about to reject tier 3. Dead space is freed without delay, and files are evicted.
	Short
	// Squeezed means that this does not free enough. Volumes with little dead content are compacted, too, although that
	// writes up to twenty bytes for each one that it frees.
	Squeezed
)

// deadShare returns the share of dead content at which a volume is compacted; 0 means never.
func (p Pressure) deadShare(settings *messages.Settings) float64 {
	if p == Squeezed {
		return min(DeadShareOf(settings), ShortDeadShare)
	}
	return DeadShareOf(settings)
}

// An open volume is not sealed for fewer dead bytes than a thousandth of its disk, within these bounds.
const (
	minDeadBytes = 4 << 10
	maxDeadBytes = 4 << 20
)

// SealToReclaim reports whether an open volume of length end is worth compacting, for which it must be sealed. disk is
// the size of its largest disk, and p the highest pressure on its disks.
func SealToReclaim(row *messages.VolumeRow, end, disk uint64, settings *messages.Settings, p Pressure) bool {
	dead, share, least := end-min(end, uint64(row.LiveBytes)), p.deadShare(settings), min(disk/1000, maxDeadBytes)
	if row.State != messages.VolumeState_OPEN || dead < minDeadBytes {
		return false
	}
	if p == Short { // otherwise each new volume would be sealed immediately
		least = placement.RoomForVolume(disk) / 4
	}
	return p == Squeezed && row.LiveBytes == 0 || share > 0 && float64(dead) >= share*float64(end) && dead >= least
}
