package model

import (
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// S3 and fsspec clients can name only paths, so a staging area has an address in the form of a directory:
//
//	/models/llm/.staging-<id, 16 hex digits><checksum, 8 hex digits>/
//
// The checksum covers all that precedes it. A directory with a similar name, or with this name in another place, is
// therefore an ordinary one. The checksum is no secret: the catalog accepts writes only for an area that is open.
const (
	stagingMark     = "/.staging-"
	stagingIDDigits = 16
	stagingSumEnd   = stagingIDDigits + 8
)

// MaxStagings limits the staging areas of a tenant.
const MaxStagings = 2_000

// Values of DetailReason in errors about staging areas.
const (
	ReasonNoStaging     = "no_staging"     // not_found: the area to publish or rename has ended, or never existed
	ReasonStagingEnded  = "staging_ended"  // conflict: likewise, for a change of one of its files
	ReasonStagingSealed = "staging_sealed" // conflict: the area is being published
)

// StagingAddress returns the address of a staging area for a directory. Both end with "/".
func StagingAddress(dir string, id uint64) string {
	named := fmt.Sprintf("%s%s%016x", dir, stagingMark[1:], id)
	return fmt.Sprintf("%s%08x/", named, crc32.ChecksumIEEE([]byte(named)))
}

// StagingOf returns the address of a staging area with which a path or a prefix begins, or "". The directories in which
// the cluster itself names files have no staging areas.
func StagingOf(path string) string {
	for at := 0; ; {
		i := strings.Index(path[at:], stagingMark)
		if i < 0 || path[0] != '/' || InRecordsDir(path) || strings.HasPrefix(path, LostFoundDir) {
			return ""
		}
		dir := path[:at+i+1]
		at += i + len(stagingMark)
		if len(path) <= at+stagingSumEnd {
			return ""
		}
		id, err := strconv.ParseUint(path[at:at+stagingIDDigits], 16, 64)
		if area := path[:at+stagingSumEnd+1]; err == nil && area == StagingAddress(dir, id) {
			return area
		}
	}
}

// Destination returns the path that a staged file gets when it is published. It returns any other path unchanged.
func Destination(path string) string {
	area := StagingOf(path)
	if area == "" {
		return path
	}
	return area[:len(area)-len(stagingMark)-stagingSumEnd] + path[len(area):]
}

// privateStagingBits are set in the id of a private staging area. The rest is random, or derived from an owner so that
// every node finds the area. Clients can discard it, but can neither read nor write its files.
const privateStagingBits = 0xffff << 48

// PrivateStaging returns the address of an owner's private staging area.
func PrivateStaging(dir string, owner uint64) string {
	return StagingAddress(dir, owner|privateStagingBits)
}

// OrdinaryStaging returns the address of a new staging area that is not private.
func OrdinaryStaging(dir string, id uint64) string {
	if id >= privateStagingBits {
		id >>= 1
	}
	return StagingAddress(dir, id)
}

// InPrivateStaging reports whether a path or a prefix begins with the address of a private staging area.
func InPrivateStaging(path string) bool {
	area := StagingOf(path)
	return area != "" && strings.HasPrefix(area[len(area)-1-stagingSumEnd:], "ffff")
}
