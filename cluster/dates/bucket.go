package dates

import "encoding/binary"

// A path that is deleted and written again must get a later date, although its row is gone. The catalog therefore keeps
// the dates of the last deleted paths, in a hash table of a fixed size.
const (
	// Buckets is the number of rows of that table.
	Buckets = 1024
	// bucketPaths is the number of paths in one row.
	bucketPaths = 8
	// An entry has the hash of a path and the seconds of its date in 8 bytes each, and then Early and Steps in one.
	entryBytes = 17
	earlyBit   = 0x80
)

// Bucket is the value of a row of that table, or "". Its first entry has no hash, and the latest date of the paths that
// no longer fit. The other entries have one path each, oldest first.
type Bucket string

// Last returns a date that is at least the last one of the path with a hash, or the zero Date. The result can be too
// late for a path that the bucket does not hold, which costs that path at most a few early seconds.
func (b Bucket) Last(hash uint64, nowUnixMs int64) Date {
	for at := entryBytes; at+entryBytes <= len(b); at += entryBytes {
		if h, d := b.entry(at); h == hash {
			return d
		}
	}
	return b.floor(nowUnixMs)
}

// With returns the bucket after the deletion of a path that had a date.
func (b Bucket) With(hash uint64, d Date, nowUnixMs int64) Bucket {
	floor := b.floor(nowUnixMs)
	paths := make([]byte, 0, (bucketPaths+1)*entryBytes)
	for at := entryBytes; at+entryBytes <= len(b); at += entryBytes {
		if h, _ := b.entry(at); h != hash {
			paths = append(paths, b[at:at+entryBytes]...)
		}
	}
	if len(paths) == bucketPaths*entryBytes {
		_, evicted := b.entry(entryBytes)
		floor = Later(floor, ifNear(evicted, nowUnixMs))
		paths = paths[entryBytes:]
	}
	return Bucket(appendEntry(nil, 0, floor)) + Bucket(appendEntry(paths, hash, d))
}

func (b Bucket) floor(nowUnixMs int64) Date {
	if len(b) < entryBytes {
		return Date{}
	}
	_, d := b.entry(0)
	return ifNear(d, nowUnixMs)
}

// ifNear returns the zero Date in place of one that is far ahead of the clock. Such a date may come from a wrong clock,
// and must not spread to other paths.
func ifNear(d Date, nowUnixMs int64) Date {
	if d.Seconds > At(nowUnixMs).Seconds+nearSeconds {
		return Date{}
	}
	return d
}

func (b Bucket) entry(at int) (hash uint64, d Date) {
	raw := []byte(b[at : at+entryBytes])
	d.Seconds = int64(binary.BigEndian.Uint64(raw[8:]))
	d.Early = raw[16]&earlyBit != 0
	d.Steps = uint32(raw[16] &^ earlyBit)
	return binary.BigEndian.Uint64(raw), d
}

func appendEntry(dst []byte, hash uint64, d Date) []byte {
	flags := byte(d.Steps)
	if d.Early {
		flags |= earlyBit
	}
	dst = binary.BigEndian.AppendUint64(dst, hash)
	dst = binary.BigEndian.AppendUint64(dst, uint64(d.Seconds))
	return append(dst, flags)
}
