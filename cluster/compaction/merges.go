package compaction

import "tiercel/messages"

// Placement may seal the target of a merge while it is still small, even because of that merge, so size alone would let
// the same records move forever. The catalog therefore keeps the depth of each volume, VolumeRow.Merges: at least the
// number of merges of any record in it. These constants bound it (invariant 21).
const (
	// freeMerges is the depth below which any small volume is merged. The second merge collects the volumes that were
	// sealed during the first.
	freeMerges = 2
	// maxMerges is the depth at which no volume is merged.
	maxMerges = 4
	// In between, volumes are merged if they are below 1/tinyPart of the setting, and manyVolumes have accumulated.
	tinyPart    = 16
	manyVolumes = 32
)

// level has the volumes of a form and a depth.
type level struct {
	form  form
	depth uint32
}

func levelOf(row *messages.VolumeRow) level { return level{formOf(row), row.Merges} }

// mergeable reports whether a volume is small enough to be merged at its depth.
func mergeable(row *messages.VolumeRow, below uint64) bool {
	if row.Merges >= freeMerges {
		below /= tinyPart
	}
	return row.Merges < maxMerges && small(row, below)
}

// mergesDue returns a function that reports whether a sealed volume should be merged. The merge of a deep level
// continues while one of its targets is open, so that it leaves few volumes.
func mergesDue(rows []*messages.VolumeRow, below uint64) func(*messages.VolumeRow) bool {
	count := make(map[level]int)
	begun := make(map[level]bool)
	for _, row := range rows {
		switch {
		case row.Merges < freeMerges:
		case row.State == messages.VolumeState_OPEN:
			// A merge gives its target the depth of its source plus one, so this volume may be a target for the level
			// below.
			begun[level{formOf(row), row.Merges - 1}] = true
		case mergeable(row, below):
			count[levelOf(row)]++
		}
	}
	return func(row *messages.VolumeRow) bool {
		l := levelOf(row)
		return mergeable(row, below) && (l.depth < freeMerges || count[l] >= manyVolumes || begun[l])
	}
}
