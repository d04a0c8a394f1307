package compaction

import (
	"cmp"
	"math"
	"slices"

	"tiercel/cluster/placement"
	"tiercel/messages"
)

// MaxPasses limits the passes that run concurrently.
const MaxPasses = 16

// Pass is a list of volumes that are read from one disk, one after the other.
type Pass struct {
	Source  string
	Volumes []uint64
}

// sources returns the online disks from which the records of a volume can be read, or nil if they are too few.
func (s *Space) sources(row *messages.VolumeRow) (disks []string) {
	source := func(m *messages.VolumeMember) bool {
		if hasRecords(m) && s.NeedsSalvage(row) { // a disk that fails some reads may serve others
			return !s.Offline[m.Disk] || s.Failed[m.Disk]
		}
		// An unverified or damaged member of a coded volume is a source, too, if it has received the records.
		return !s.Offline[m.Disk] &&
			(m.Whole() || row.State == messages.VolumeState_OPEN || (row.Scheme().Coded() && hasRecords(m)))
	}
	if row.Tolerates(source) < 0 {
		return nil
	}
	for _, m := range row.Members {
		if source(m) {
			disks = append(disks, m.Disk)
		}
	}
	return disks
}

// stranded reports whether a volume has content that cannot be moved now.
func (s *Space) stranded(row *messages.VolumeRow) bool {
	return row.State != messages.VolumeState_OPEN && row.LiveBytes > 0 &&
		(len(s.sources(row)) == 0 || s.lacksTarget(row))
}

// TargetRoom returns the least room for moved records on any disk that is short of space and has an open volume.
func (s *Space) TargetRoom() uint64 {
	room := uint64(math.MaxUint64)
	for _, row := range s.Rows {
		for _, m := range row.Members {
			if row.State == messages.VolumeState_OPEN && !s.Offline[m.Disk] && s.Short(m.Disk) {
				room = min(room, placement.CompactionRoom(s.Disks[m.Disk].GetReport()))
			}
		}
	}
	return room
}

// Passes spreads the due volumes that no running pass has over the disks without a pass. The volume with the least to
// move comes first, because it frees its space first. Only salvage comes before it.
//
// A volume frees nothing until it is empty. So there is only one pass if the targets may not hold all due content.
func (s *Space) Passes(due []*messages.VolumeRow, running []Pass) (passes []Pass) {
	var live uint64
	for _, row := range due {
		live += uint64(row.LiveBytes)
	}
	most := MaxPasses - len(running)
	// TargetRoom is unlimited unless a disk with an open volume is short of space.
	tight := live > s.TargetRoom()/2
	if tight {
		most = 1 - len(running)
	}
	rank := func(row *messages.VolumeRow) int64 {
		if s.NeedsSalvage(row) {
			return -1
		}
		return row.LiveBytes
	}
	leastLive := func(a, b *messages.VolumeRow) int { return cmp.Compare(rank(a), rank(b)) }
	for _, row := range slices.SortedStableFunc(slices.Values(due), leastLive) {
		if slices.ContainsFunc(running, func(p Pass) bool { return slices.Contains(p.Volumes, row.Id) }) {
			continue
		}
		sources := s.sources(row)
		idle := slices.IndexFunc(sources, func(disk string) bool {
			reads := func(p Pass) bool { return p.Source == disk }
			return !slices.ContainsFunc(running, reads) && !slices.ContainsFunc(passes, reads)
		})
		// If room is tight, all volumes join the one pass, even those that its disk does not hold.
		shared := slices.IndexFunc(passes, func(p Pass) bool { return tight || slices.Contains(sources, p.Source) })
		switch {
		case idle >= 0 && len(passes) < most:
			passes = append(passes, Pass{Source: sources[idle], Volumes: []uint64{row.Id}})
		case shared >= 0:
			passes[shared].Volumes = append(passes[shared].Volumes, row.Id)
		}
	}
	return passes
}
