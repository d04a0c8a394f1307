package catalog

import (
	"strconv"
	"strings"

	"tiercel/messages"
)

// Keys of the rows, as messages/rows.proto describes them. There are two more: `a` has the applied index, and
// `g/<manifest>` the next row to release of a manifest that is garbage.
const (
	keyApplied = "a"
	keyCluster = "c"
	keyExpiry  = "x"

	prefixFile        = "f/"
	prefixJob         = "b/"
	prefixExpired     = "h/"
	prefixGarbage     = "g/"
	prefixIdempotency = "i/"
	prefixAge         = "j/"
	prefixManifest    = "m/"
	prefixLink        = "l/"
	prefixLinked      = "e/" // tombstones and queues of links
	prefixNull        = "n/"
	prefixRule        = "p/"
	prefixSession     = "s/"
	prefixTenant      = "t/"
	prefixUpload      = "u/"
	prefixVolume      = "v/"
	prefixWorker      = "w/"
	prefixLifecycle   = "o/"
	prefixReference   = "r/"
	prefixDeadline    = "d/"
	prefixSchedule    = "k/"
	prefixShare       = "M/"
	prefixCharge      = "G/" // followed by the id and the tenant
	prefixScan        = "z/"
	prefixEvent       = "y/"
	prefixRecovered   = "q/" // dropped volumes of which a recovery may still find a copy
)

func fileKey(tenant, path string) string       { return prefixFile + tenant + "\x00" + path }
func tenantKey(tenant string) string           { return prefixTenant + tenant }
func workerKey(node string) string             { return prefixWorker + node }
func idempotencyKey(tenant, key string) string { return prefixIdempotency + tenant + "\x00" + key }

// batchAges puts the ages of batch keys after those of the tenant's other idempotency keys.
const batchAges = "~"

func ageKey(tenant string, row *messages.IdempotencyRow) string {
	return agePrefix(tenant, row.Batch) + hex(row.Index, 16)
}

func agePrefix(tenant string, batch bool) string {
	if batch {
		return prefixAge + tenant + "\x00" + batchAges
	}
	return prefixAge + tenant + "\x00"
}

func ruleKey(tenant, prefix string) string      { return prefixRule + tenant + "\x00" + prefix }
func lifecycleKey(tenant, prefix string) string { return prefixLifecycle + tenant + "\x00" + prefix }
func nullKey(tenant, path string) string        { return prefixNull + tenant + "\x00" + path }

// Old versions are file rows, so quotas, compaction and checks treat them as files. Their keys follow those of the
// tenant's current files, by path, and for each path newest first.
const (
	oldBegin = "~"
	oldEnd   = "\x01" // lower than every character of a path
	pastPath = "\x02" // path+pastPath comes after all keys of a path and before those of the next one
)

func oldPrefix(tenant, path string) string         { return fileKey(tenant, oldBegin+path+oldEnd) }
func oldKey(tenant, path string, id uint64) string { return oldPrefix(tenant, path) + hex(^id, 16) }

// rowKey returns the key of a current or old version.
func rowKey(tenant, path string, row *messages.FileRow) string {
	if row.Old() {
		return oldKey(tenant, path, row.VersionID())
	}
	return fileKey(tenant, path)
}

// SplitFileKey returns tenant and path from the key of a file row without its "f/". The row may be an old version.
func SplitFileKey(rest string) (tenant, path string) {
	tenant, path, _ = strings.Cut(rest, "\x00")
	if name, old := strings.CutPrefix(path, oldBegin); old {
		path, _, _ = strings.Cut(name, oldEnd)
	}
	return tenant, path
}

// idKey returns the key of a row with a number as its name.
func idKey(prefix string, id uint64) string { return prefix + hex(id, 16) }

func manifestKey(id uint64, chunk uint32) string {
	return prefixManifest + hex(id, 16) + "/" + hex(uint64(chunk), 8)
}

// hex returns v with leading zeros, so that byte order is numeric order.
func hex(v uint64, digits int) string {
	const alphabet = "0123456789abcdef"
	var buf [16]byte
	for i := digits - 1; i >= 0; i-- {
		buf[i] = alphabet[v&15]
		v >>= 4
	}
	return string(buf[:digits])
}

// parseHex is the inverse of hex. It accepts exactly this many lower-case digits.
func parseHex(s string, digits int) (uint64, bool) {
	if len(s) != digits {
		return 0, false
	}
	v, err := strconv.ParseUint(s, 16, 64)
	return v, err == nil && hex(v, digits) == s
}
