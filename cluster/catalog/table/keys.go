package table

import (
	"strconv"
)

// Keys of the rows, as messages/rows.proto describes them. There are two more: `a` has the applied index, and
// `g/<manifest>` the next row to release of a manifest that is garbage.
const (
	KeyApplied = "a"
	KeyCluster = "c"
	KeyExpiry  = "x"

	PrefixFile         = "f/"
	PrefixBucket       = "B/"
	PrefixMultipart    = "U/"
	PrefixPart         = "P/"
	PrefixEndedParts   = "E/"
	PrefixStagedUpload = "T/" // the multipart uploads of each staging area
	PrefixJob          = "b/"
	PrefixExpired      = "h/"
	PrefixGarbage      = "g/"
	PrefixIdempotency  = "i/"
	PrefixManifest     = "m/"
	PrefixLink         = "l/"
	PrefixLinked       = "e/" // tombstones and queues of links
	PrefixNull         = "n/"
	PrefixRule         = "p/"
	PrefixSession      = "s/"
	PrefixTenant       = "t/"
	PrefixUpload       = "u/"
	PrefixVolume       = "v/"
	PrefixWorker       = "w/"
	PrefixLifecycle    = "o/"
	PrefixReference    = "r/"
	PrefixDeadline     = "d/"
	PrefixSchedule     = "k/"
	PrefixShare        = "M/"
	PrefixOwner        = "O/"
	PrefixOrigin       = "j/"
	PrefixReview       = "V/"
	PrefixConvert      = "X/"
	PrefixCharge       = "G/" // followed by the id and the tenant
	PrefixAccessIndex  = "I/"
	PrefixHolding      = "6/"
	PrefixHolder       = "7/"
	PrefixScan         = "z/"
	PrefixEvent        = "y/"
	PrefixRecovered    = "q/" // dropped volumes of which a recovery may still find a copy
	PrefixImageName    = "$/" // the releases whose image has a digest
	PrefixVacated      = "@/" // the dates of recently deleted paths; see dates.Bucket
)

// IDKey returns the key of a row with a number as its name.
func IDKey(prefix string, id uint64) string { return prefix + Hex(id, 16) }

// Hex returns v with leading zeros, so that byte order is numeric order.
func Hex(v uint64, digits int) string {
	const alphabet = "0123456789abcdef"
	var buf [16]byte
	for i := digits - 1; i >= 0; i-- {
		buf[i] = alphabet[v&15]
		v >>= 4
	}
	return string(buf[:digits])
}

// ParseHex is the inverse of Hex. It accepts exactly this many lower-case digits.
func ParseHex(s string, digits int) (uint64, bool) {
	if len(s) != digits {
		return 0, false
	}
	v, err := strconv.ParseUint(s, 16, 64)
	return v, err == nil && Hex(v, digits) == s
}

// Successor returns the smallest string above all strings that begin with s. ok is false if there is none.
func Successor(s string) (next string, ok bool) {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] < 0xff {
			return s[:i] + string([]byte{s[i] + 1}), true
		}
	}
	return "", false
}
