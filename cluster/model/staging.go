package model

import (
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// S3 and fsspec clients can name only paths, so a staging area has an address in the form of a directory:
//
//	/models/llm/.staging-<id, 16 hex digits><writers, 24 hex digits each><checksum, 8 hex digits>/
//
// The checksum covers all that precedes it. A directory with a similar name, or with this name in another place, is
// therefore an ordinary one. Anybody can compute a checksum, but the catalog accepts writes only for an area that is
// open under exactly that address. Forging the writers therefore gains nothing, and an access decision can trust the
// path without a lookup.
const (
	stagingMark      = "/.staging-"
	stagingIDDigits  = 16
	writerDigits     = 24 // nobody can choose a name that has the hash of another
	stagingSumDigits = 8
)

// MaxStagings limits the staging areas of a tenant.
const MaxStagings = 2_000

// MaxStagingGuests limits the writers of a staging area besides its owner. Each makes the staged paths longer.
const MaxStagingGuests = 4

// StagingWriters says who may change the files of a staging area: the hashes of the owner and of its guests, joined.
// It is empty for an area that only the server writes.
type StagingWriters string

// AnyWriter stands for every principal.
const AnyWriter StagingWriters = "000000000000000000000000"

// StagingWriter returns the hash of one identity.
func StagingWriter(identity ...string) StagingWriters {
	text := fmt.Appendf(nil, "%+q", identity) // without the plus, it would depend on Go's version of Unicode
	return StagingWriters(fmt.Sprintf("%.*x", writerDigits/2, sha256.Sum256(text)))
}

// Valid reports whether w can be part of an address.
func (w StagingWriters) Valid() bool {
	return len(w)%writerDigits == 0 && len(w) <= (1+MaxStagingGuests)*writerDigits && isHex(string(w))
}

// Owner returns the first writer, or "".
func (w StagingWriters) Owner() StagingWriters { return w[:min(len(w), writerDigits)] }

// Include reports whether one of the writers is the given one, or AnyWriter.
func (w StagingWriters) Include(writer StagingWriters) bool {
	for ; len(w) >= writerDigits; w = w[writerDigits:] {
		if next := w[:writerDigits]; next == writer || next == AnyWriter {
			return true
		}
	}
	return false
}

// Values of DetailReason in errors about staging areas.
const (
	ReasonNoStaging     = "no_staging"     // not_found: the area to publish or rename has ended, or never existed
	ReasonStagingEnded  = "staging_ended"  // conflict: likewise, for a change of one of its files
	ReasonStagingSealed = "staging_sealed" // conflict: the area is being published
)

// StagingPrefix returns the text with which the addresses of a directory's staging areas begin.
func StagingPrefix(dir string) string { return dir + stagingMark[1:] }

// StagingAddress returns the address of a staging area for a directory. Both end with "/".
func StagingAddress(dir string, id uint64, writers ...StagingWriters) string {
	named := fmt.Appendf(nil, "%s%016x", StagingPrefix(dir), id)
	for _, w := range writers {
		named = append(named, w...)
	}
	return fmt.Sprintf("%s%08x/", named, crc32.ChecksumIEEE(named))
}

// StagingOf returns the address of a staging area with which a path or a prefix begins, or "". The directories in which
// the cluster itself names files have no staging areas.
func StagingOf(path string) string {
	// An ordinary directory may also begin with stagingMark, so each occurrence is tried. Building the address again
	// verifies its checksum.
	for at := 0; ; {
		i := strings.Index(path[at:], stagingMark)
		if i < 0 || path[0] != '/' || InRecordsDir(path) || strings.HasPrefix(path, LostFoundDir) {
			return ""
		}
		dir := path[:at+i+1]
		at += i + len(stagingMark)
		digits := strings.IndexByte(path[at:], '/')
		if digits < stagingIDDigits+stagingSumDigits {
			continue
		}
		id, err := strconv.ParseUint(path[at:at+stagingIDDigits], 16, 64)
		writers := StagingWriters(path[at+stagingIDDigits : at+digits-stagingSumDigits])
		if area := path[:at+digits+1]; err == nil && writers.Valid() && area == StagingAddress(dir, id, writers) {
			return area
		}
	}
}

// stagingDigits returns the id and the writers in an address.
func stagingDigits(area string) string {
	return area[strings.LastIndex(area, stagingMark)+len(stagingMark) : len(area)-1-stagingSumDigits]
}

// WritersOf returns the writers of the staging area with whose address a path begins, or "".
func WritersOf(path string) StagingWriters {
	area := StagingOf(path)
	if area == "" {
		return ""
	}
	return StagingWriters(stagingDigits(area)[stagingIDDigits:])
}

// Destination returns the path that a staged file gets when it is published. It returns any other path unchanged.
func Destination(path string) string {
	area := StagingOf(path)
	if area == "" {
		return path
	}
	return area[:strings.LastIndex(area, stagingMark)+1] + path[len(area):]
}

// privateStagingBits are set in the id of a private staging area. The rest is random, or derived from an owner so that
// every node finds the area. Its owner can discard it, but no client can read or write its files. The bits make the
// id's text begin with "ffff".
const privateStagingBits = 0xffff << 48

// PrivateStaging returns the address of a private staging area.
func PrivateStaging(dir string, id uint64, owner ...StagingWriters) string {
	return StagingAddress(dir, id&^objectStagingBit|privateStagingBits, owner...)
}

// objectStagingBit is set in the id of a private area whose files are named by hashes. Their content may be committed
// to any path in the area's directory.
const objectStagingBit = 1 << 47

// ObjectStaging is PrivateStaging for files whose final paths are not known yet.
func ObjectStaging(dir string, id uint64, owner ...StagingWriters) string {
	return StagingAddress(dir, id|objectStagingBit|privateStagingBits, owner...)
}

// InObjectStaging reports whether a path or a prefix begins with a result of ObjectStaging.
func InObjectStaging(path string) bool {
	// objectStagingBit is the highest bit of the id's fifth hex digit.
	return InPrivateStaging(path) && stagingDigits(StagingOf(path))[len("ffff")] >= '8'
}

// OrdinaryStaging returns the address of a new staging area that is not private.
func OrdinaryStaging(dir string, id uint64, writers ...StagingWriters) string {
	// Such an id would mark the area as private. The shift clears its highest bit.
	if id >= privateStagingBits {
		id >>= 1
	}
	return StagingAddress(dir, id, writers...)
}

// InPrivateStaging reports whether a path or a prefix begins with the address of a private staging area.
func InPrivateStaging(path string) bool {
	area := StagingOf(path)
	return area != "" && strings.HasPrefix(stagingDigits(area), "ffff")
}
