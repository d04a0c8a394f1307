package catalog

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// row checks one row and adds it to the sums.
func (a *audit) row(key, value string) {
	if a.hash.add(key, value); key == keyApplied || key == keyCluster || key == keyExpiry {
		return
	}
	if len(key) < 3 || key[1] != '/' {
		a.problem("row %q is of no known kind", key)
		return
	}
	prefix, rest := key[:2], key[2:]
	switch prefix {
	case prefixFile:
		a.fileRow(key, rest, value)
	case prefixManifest:
		a.manifestRow(key, rest, value)
	case prefixExpired:
		a.decode(key, value, &messages.ExpiredRow{})
	case prefixRecovered:
		a.decode(key, value, &messages.VolumeRow{})
	case prefixEvent:
		a.eventRow(key, value)
	case prefixGarbage:
		_, okID := parseHex(rest, 16)
		if _, okFirst := parseHex(value, 8); !okID || !okFirst {
			a.problem("garbage row %q holds %q", key, value)
		}
	case prefixUpload:
		row := &messages.UploadRow{}
		if id, ok := parseHex(rest, 16); ok && a.decode(key, value, row) && row.Extents > 0 {
			a.owners(id, row.Extents, row.SizeBytes, 1)
		}
	case prefixIdempotency:
		a.idempotencyRow(key, rest, value)
	case prefixAge:
		a.ageRow(key, rest, value)
	case prefixShare:
		if id, ok := parseHex(rest, 16); !ok || a.c.sharers(id) == 0 || !a.c.exists(manifestKey(id, 0)) ||
			a.c.exists(prefixGarbage+rest) {
			a.problem("share row %q holds %q, or its manifest is missing or garbage", key, value)
		}
	case prefixCharge:
		a.chargeRow(key, rest, value)
	case prefixReference:
		a.referenceRow(key)
	case prefixDeadline:
		a.tally.add(pairDeadline, key, -1)
	case prefixSchedule:
		a.scheduleRow(rest, value)
	case prefixLifecycle, prefixScan: // compared with the caches
	case prefixLink, prefixLinked: // checked by links
	case prefixNull:
		a.nullRow(key, rest)
	case prefixRule, prefixTenant, prefixSession, prefixVolume, prefixWorker, prefixJob: // compared with the caches
	default:
		a.problem("row %q is of no known kind", key)
	}
}

// decode reads a row and checks that it is encoded as this program would encode it.
func (a *audit) decode(key, value string, row proto.Message) bool {
	if err := proto.Unmarshal([]byte(value), row); err != nil {
		a.problem("row %q cannot be read: %v", key, err)
		return false
	}
	if again := a.c.encode(row); again != value {
		a.problem("row %q is not in its canonical encoding", key)
	}
	return true
}

// owners counts the rows that refer to a manifest of that size.
func (a *audit) owners(id, extents, size uint64, rows int64) {
	a.tally.add(pairManifest, fmt.Sprintf("%d (%d extents, %d bytes)", id, extents, size), rows)
}

// chunks checks that a manifest's rows are consecutive, from the first, or for garbage from the next to release.
func (a *audit) chunks(id uint64) {
	var extents, size uint64
	first, garbage := a.c.ix.Get(idKey(prefixGarbage, id))
	next, _ := parseHex(first, 8)
	a.c.ascend(idKey(prefixManifest, id)+"/", func(rest, value string) bool {
		if rest != hex(next, 8) || extents%ManifestChunkExtents != 0 {
			a.problem("manifest %d has row %s where chunk %d should follow full ones", id, rest, next)
			return false
		}
		row := &messages.ManifestRow{}
		_ = proto.Unmarshal([]byte(value), row) // manifestRow reports it
		for _, e := range row.Extents {
			extents, size = extents+1, size+e.BodyBytes
		}
		next++
		return true
	})
	if !garbage {
		a.owners(id, extents, size, -1-int64(a.c.sharers(id)))
	}
}

func (a *audit) fileRow(key, rest, value string) {
	tenant, path := SplitFileKey(rest)
	if checkOwner(tenant) != nil || model.CheckStoredPath(path) != nil {
		a.problem("row %q is not that of a file", key)
	}
	row := &messages.FileRow{}
	if !a.decode(key, value, row) {
		return
	}
	a.versionRow(key, tenant, path, row)
	if model.InReleasesDir(path) {
		a.releaseRow(key, tenant, path, row)
	}
	if row.SharedCharge != 0 {
		a.tally.add(pairCharge, idKey(prefixCharge, row.SharedCharge)+tenant, 1)
	}
	if row.Lock != nil && (a.c.lockRuleFor(tenant, path) == nil || !enabled(a.c.ruleFor(tenant, path))) {
		a.problem("file %q has a lock, but its directory has no object lock or does not keep versions", key)
	}
	a.planned(key, deadlines(a.c.plan(tenant, path, row)))
	t := sum(a.usage, tenant)
	t.Files++
	t.UsedBytes += quota.Charged(row).Bytes
	if row.Version == 0 || row.Version > a.c.applied {
		a.problem("file %q has version %d, and %d is applied", key, row.Version, a.c.applied)
	}
	if !validTier(row.Tier) {
		a.problem("file %q has tier %d", key, row.Tier)
	}
	if row.Manifest != 0 {
		a.owners(row.Manifest, row.ManifestExtents, row.SizeBytes, 1)
		if len(row.Extents) > 0 || row.ManifestExtents <= MaxInlineExtents {
			a.problem("file %q has a manifest of %d extents and %d inline", key, row.ManifestExtents, len(row.Extents))
		}
		return
	}
	held := a.extents(key, row.Extents)
	for _, e := range row.Extents {
		if v := a.c.volumes[e.Volume]; v != nil && v.row.Tier != row.Tier {
			a.problem("file %q of tier %d is in volume %d of tier %d", key, row.Tier, e.Volume, v.row.Tier)
		}
	}
	if held != row.SizeBytes || len(row.Extents) > MaxInlineExtents || row.ManifestExtents != 0 {
		a.problem("file %q has %d bytes, and its %d extents hold %d", key, row.SizeBytes, len(row.Extents), held)
	}
}

// planned checks that a file row has the deadlines of its plan, unless a scan may still give them to it.
func (a *audit) planned(key, want string) {
	for ; want != "" && a.c.scans == 0; want = want[deadlineBytes:] {
		if have, _ := a.c.ix.Get(prefixSchedule + key); !strings.Contains(have, want[:deadlineBytes]) {
			a.problem("file %q lacks the deadline %q", key, want[:deadlineBytes])
		}
	}
}

// scheduleRow checks that the file row and the deadline rows of a schedule row exist.
func (a *audit) scheduleRow(owner, keys string) {
	for ; len(keys) >= deadlineBytes; keys = keys[deadlineBytes:] {
		if a.tally.add(pairDeadline, keys[:deadlineBytes]+owner, 1); !a.c.exists(owner) {
			a.problem("the deadline %q of %q has no file", keys[:deadlineBytes], owner)
		}
	}
}

// versionRow checks the place of a row in the history of its path.
func (a *audit) versionRow(key, tenant, path string, row *messages.FileRow) {
	switch c := a.c; {
	case key != rowKey(tenant, path, row):
		a.problem("row %q belongs at %q", key, rowKey(tenant, path, row))
	case !row.Old():
	case c.ruleFor(tenant, path) == nil:
		a.problem("old version %q has no versioning rule", key)
	case !row.Versioned && c.Version(tenant, path, model.NullVersion).VersionID() != row.VersionID():
		a.problem("old version %q is not the one null version of its path", key)
	case !row.DeleteMarker && c.Newest(tenant, path).VersionID() <= row.VersionID():
		a.problem("old version %q has no newer version or delete marker", key)
	}
}

func (a *audit) nullRow(key, rest string) {
	tenant, path := SplitFileKey(rest)
	if row := a.c.oldNull(tenant, path); row == nil || row.Versioned {
		a.problem("row %q names no null version", key)
	}
}

func (a *audit) manifestRow(key, rest, value string) {
	number, chunk, _ := strings.Cut(rest, "/")
	id, okID := parseHex(number, 16)
	_, okChunk := parseHex(chunk, 8)
	row := &messages.ManifestRow{}
	if !okID || !okChunk || !a.decode(key, value, row) {
		a.problem("row %q is not that of a manifest", key)
		return
	}
	if number != a.manifest {
		a.manifest = number
		a.chunks(id)
	}
	if n := len(row.Extents); n == 0 || n > ManifestChunkExtents {
		a.problem("row %q holds %d extents", key, n)
	}
	a.extents(key, row.Extents)
}

// ageRow checks the age of an idempotency key.
func (a *audit) ageRow(key, rest, value string) {
	tenant, index, ok := strings.Cut(rest, "\x00")
	index, batch := strings.CutPrefix(index, batchAges)
	if _, isIndex := parseHex(index, 16); !ok || !isIndex {
		a.problem("row %q is not that of an age", key)
	}
	a.tally.add(pairAge, key+" "+value, -1)
	sum(a.usage, tenant).IdempotencyKeys++
	if batch {
		sum(a.usage, tenant).BatchKeys++
	}
}

func (a *audit) idempotencyRow(key, rest, value string) {
	tenant, name, ok := strings.Cut(rest, "\x00")
	row := &messages.IdempotencyRow{}
	if !ok || !a.decode(key, value, row) {
		a.problem("row %q is not that of an idempotency key", key)
		return
	}
	a.tally.add(pairAge, ageKey(tenant, row)+" "+name, 1)
}
