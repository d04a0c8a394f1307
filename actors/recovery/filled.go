package recovery

import (
	"math"

	"tiercel/cluster/catalog"
	"tiercel/messages"
	"tiercel/store/vfs"
	"tiercel/store/wal"
)

// movedContent maps a volume to the offset from which it was written after some log entry, by compaction or because the
// volume is new. A log without these entries looks for the content in volumes that were dropped since.
type movedContent map[uint64]uint64

// movedSince reads the log from an entry on.
func movedSince(fs vfs.FS, cat *catalog.Catalog, from uint64) (movedContent, error) {
	out := make(movedContent)
	for _, v := range cat.Volumes() {
		if v.CreatedAt >= from {
			out[v.Id] = 0
		}
	}
	return out, eachEntry(fs, from, math.MaxUint64, func(e *wal.Entry) error {
		for _, to := range commandOf(e).MovedTo() {
			if at, known := out[to.GetVolume()]; !known || to.GetOffset() < at {
				out[to.GetVolume()] = to.GetOffset()
			}
		}
		return nil
	})
}

func (f movedContent) has(e *messages.Extent) bool {
	at, known := f[e.Volume]
	return known && e.Offset >= at
}
