package placement

import "tiercel/messages"

// Reserve is the part of a disk that content must leave free (docs/design.md "The reserve").
type Reserve struct {
	BaseBytes    uint64 // for the log and for compaction; 0: there is no reserve at all
	CatalogBytes uint64 // expected size of the next snapshot
	// What the reserve holds already.
	SnapshotBytes, BallastBytes uint64
}

// Copies of the catalog for which there must be room.
const (
	snapshotCopies = 3 // two snapshots, and a third while it is written
	otherCopies    = 2 // a rewritten index, and the next checkpoint
	archiveCopies  = 4 // the next checkpoint and its journal, which may use half of the free space
)

// WantedBallast returns the size of the ballast file.
func (r Reserve) WantedBallast() uint64 { return r.BaseBytes / 8 }

// OfFileSystem returns how many bytes of the file system must stay free.
func (r Reserve) OfFileSystem() uint64 {
	snapshots := snapshotCopies * r.CatalogBytes
	return r.BaseBytes - min(r.BaseBytes, r.BallastBytes) + snapshots - min(snapshots, r.SnapshotBytes) +
		otherCopies*r.CatalogBytes
}

// OfCapacity returns how many bytes of a configured capacity must stay free. That capacity counts only volumes.
func (r Reserve) OfCapacity() uint64 { return max(r.BaseBytes, archiveCopies*r.CatalogBytes) }

// MetadataRoom returns the room for metadata, which reaches a little further than that for content. fileSystemFree is
// the free space of the file system; total and free are limited by a configured capacity.
func (r Reserve) MetadataRoom(fileSystemFree, total, free uint64) *messages.MetadataRoom {
	if r.BaseBytes == 0 {
		return nil
	}
	return &messages.MetadataRoom{
		LogBytes:     int64(fileSystemFree+r.BaseBytes/8) - int64(r.OfFileSystem()),
		ArchiveBytes: int64(free) - int64(min(r.OfCapacity(), total)/2),
	}
}
