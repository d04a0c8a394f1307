package messages

import (
	"cmp"
	"slices"
	"time"
)

// StampTimeBits is how many of the low bits of a stamp hold unix microseconds. The bits above hold its era
// (VersionClock).
const StampTimeBits = 53

// StampTime returns the master's time at which a stamp was given.
func StampTime(stamp uint64) time.Time {
	return time.UnixMicro(int64(stamp & (1<<StampTimeBits - 1))).UTC()
}

// VersionID returns the number that names this version of a file for as long as it is kept: the version with which it
// was first stored. It returns 0 for a nil row.
func (x *FileRow) VersionID() uint64 { return cmp.Or(x.GetFirstVersion(), x.GetVersion()) }

// Old reports whether the row is an old version or a delete marker, and not the current file of its path.
func (x *FileRow) Old() bool { return x.GetReplacedStamp() != 0 || x.GetDeleteMarker() }

// MatchesAny reports whether the version or the version id of a row, which may be nil, is one of these.
func (x *FileRow) MatchesAny(versions []uint64) bool {
	return x != nil && (slices.Contains(versions, x.Version) || slices.Contains(versions, x.VersionID()))
}
