package placement

import (
	"cmp"
	"slices"
)

// LargeWriteBytes is the size above which a file or a group of a batch goes to a volume for large writes. A volume
// replicates in offset order, so small writes would wait behind it.
const LargeWriteBytes = 256 << 10

// Open is one volume that takes appends, as the master sees it.
type Open struct {
	Volume      uint64
	Outstanding int64   // bytes granted and not yet committed or given up
	End         int64   // bytes in the file, grants included
	Reserve     bool    // it takes writes only while the others cannot
	Large       bool    // it takes only large writes
	Deficit     int     // how far its disks score below the best ones; 0: not clearly
	Excess      float64 // from Traffic.Excess
}

// Choose returns the index in open of the volume for the next write. Reserve volumes come last. It prefers a volume
// whose disks and links are least busy (Excess); then the highest score (Deficit); then the fewest outstanding bytes,
// so that a slow volume gets less; then the emptiest volume, which spreads sequential writes; then the lowest id.
// Volumes in avoid are left out; ok is false when there is no other.
//
// One caller grants all writes and counts each immediately, so concurrent writers do not all pick the same volume.
func Choose(open []Open, avoid []uint64) (index int, ok bool) {
	index = -1
	for i := range open {
		if eligible(&open[i], avoid) && (index < 0 || compare(&open[i], &open[index]) < 0) {
			index = i
		}
	}
	return max(index, 0), index >= 0
}

func eligible(o *Open, avoid []uint64) bool { return !slices.Contains(avoid, o.Volume) }

func compare(a, b *Open) int {
	if a.Reserve != b.Reserve {
		if a.Reserve {
			return 1
		}
		return -1
	}
	return cmp.Or(cmp.Compare(a.Excess, b.Excess), cmp.Compare(a.Deficit, b.Deficit),
		cmp.Compare(a.Outstanding, b.Outstanding), cmp.Compare(a.End, b.End), cmp.Compare(a.Volume, b.Volume))
}
