package compaction

import "tiercel/messages"

// MaxMerges limits how often a record is merged. The second merge collects the volumes that were sealed during the
// first.
const MaxMerges = 2

// Merges bounds the work of merging (invariant 21). Placement may seal the target of a merge while it is still small,
// even because of that merge, so size alone would let the same records move forever.
//
// The depth of a volume is at least the number of merges of any record in it. A merge gives its targets a greater depth
// than its source, and a volume at MaxMerges is not merged. The zero value has all volumes at depth 0.
type Merges struct {
	depth   map[uint64]int
	merging map[uint64]bool // volumes that were retired for a merge
}

// Retiring notes why a volume is about to be retired.
func (m *Merges) Retiring(c Choice) {
	if !c.Merge {
		return
	}
	if m.merging == nil {
		m.depth, m.merging = make(map[uint64]int), make(map[uint64]bool)
	}
	m.merging[c.Volume] = true
}

// Moving notes that a record is about to be copied to the volume with the id to, for any reason. If its source was
// sealed at a size that needs no merge, the record starts again at 0. Otherwise compaction would spread the depth to
// all volumes over time.
func (m *Merges) Moving(from *messages.VolumeRow, to uint64, settings *messages.Settings) {
	depth := m.depth[from.Id]
	switch {
	case m.merging[from.Id]:
		depth++
	case !small(from, settings.GetMergeBelowBytes()):
		depth = 0
	}
	if depth > m.depth[to] {
		m.depth[to] = depth
	}
}

// Dropped forgets a volume.
func (m *Merges) Dropped(volume uint64) {
	delete(m.depth, volume)
	delete(m.merging, volume)
}

// allows reports whether a volume is small, and its records may be merged once more.
func (m *Merges) allows(row *messages.VolumeRow, below uint64) bool {
	return small(row, below) && m.depth[row.Id] < MaxMerges
}
