package catalog

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/expiry"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/events"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// row checks one row and adds it to the sums.
func (a *audit) row(key, value string) {
	a.hash.Add(key, value)
	if key == table.KeyApplied || key == table.KeyCluster || key == table.KeyExpiry {
		return
	}
	if !table.Known(key) {
		a.problem("row %q is of no known kind", key)
		return
	}
	a.holdings(key, value)
	if !a.rowOfRelease(key, value) {
		a.tableRow(key, value)
	}
}

// tableRow makes the checks that depend on the table of a row.
func (a *audit) tableRow(key, value string) {
	prefix := key[:2]
	rest := key[2:]
	switch prefix {
	case table.PrefixFile:
		a.fileRow(key, rest, value)
	case table.Stagings.Prefix:
		a.decode(key, value, &messages.StagingRow{})
		a.planned(key, expiry.Deadlines(a.c.state.StagingPlan(rest)))
	case table.PrefixManifest:
		a.manifestRow(key, rest, value)
	case table.PrefixMultipart:
		a.multipartRow(key, rest, value)
	case table.PrefixStagedUpload:
		a.stagedUpload(key, rest)
	case table.PrefixPart:
		a.partRow(key, rest, value)
	case table.UploadLeases.Prefix:
		a.leaseRow(key, value)
	case table.XetEntries.Prefix:
		a.xetEntryRow(key, rest, value)
	case table.XetTotals.Prefix:
		a.xetTotalsRow(key, rest, value)
	case table.PrefixBucket:
		a.chargedRow(key, value, &messages.BucketRow{})
	case table.Changes.Prefix:
		a.changeRow(key, rest, value)
	case table.PrefixEvent:
		a.eventRow(key, value)
	case table.PrefixGarbage:
		a.garbageRow(key, rest, value)
	case table.PrefixUpload:
		row := &messages.UploadRow{}
		// An upload that has extents owns the manifest with its own id.
		if id, ok := table.ParseHex(rest, 16); ok && a.decode(key, value, row) && row.Extents > 0 {
			a.owners(id, row.Extents, row.SizeBytes, 1)
		}
	case table.PrefixIdempotency:
		a.idempotencyRow(key, rest, value)
	case table.PrefixShare:
		a.shareRow(key, rest, value)
	case table.PrefixCharge:
		a.chargeRow(key, rest, value)
	case table.PrefixReference:
		a.referenceRow(key)
	// A count of -1 supplies a fact that another row calls for with +1; see tally.
	case table.PrefixOwner:
		a.tally.add(pairOwner, key, -1)
	case table.PrefixOrigin:
		a.tally.add(pairOrigin, key, -1)
	case table.PrefixConvert:
		a.convertRow(key, value)
	case table.PrefixVolume:
		a.volumeRow(key, value)
	case table.PrefixDeadline:
		a.tally.add(pairDeadline, key, -1)
	case table.PrefixSchedule:
		a.scheduleRow(rest, value)
	case table.PrefixNull:
		a.nullRow(key, rest)
	default:
		if row := table.NewRow(key); row != nil {
			a.decode(key, value, row)
		}
	}
}

func (a *audit) garbageRow(key, rest, value string) {
	_, okID := table.ParseHex(rest, 16)
	if _, okFirst := table.ParseHex(value, 8); !okID || !okFirst {
		a.problem("garbage row %q holds %q", key, value)
	}
}

// decode reads a row and checks that it is encoded as this program would encode it.
func (a *audit) decode(key, value string, row proto.Message) bool {
	if err := messages.DecodeStored([]byte(value), row); err != nil {
		a.problem("row %q cannot be read: %v", key, err)
		return false
	}
	if again := a.c.state.Encode(row); again != value {
		a.problem("row %q is not in its canonical encoding", key)
	}
	return true
}

// chargedRow decodes a row and adds it to the usage of its tenant.
func (a *audit) chargedRow(key, value string, row proto.Message) {
	a.decode(key, value, row)
	tenant, _, _ := strings.Cut(key[2:], "\x00")
	t := namespace.Sum(a.usage, tenant)
	charge := namespace.ChargeOfRow(row)
	t.Files += charge.Files
	t.UsedBytes += charge.Bytes
}

// owners counts the rows that refer to a manifest of that size.
func (a *audit) owners(id, extents, size uint64, rows int64) {
	a.tally.add(pairManifest, fmt.Sprintf("%d (%d extents, %d bytes)", id, extents, size), rows)
}

// chunks checks that a manifest's rows are consecutive, from the first, or for garbage from the next to release.
func (a *audit) chunks(id uint64) {
	var extents, size uint64
	first, garbage := a.c.state.Value(table.IDKey(table.PrefixGarbage, id))
	next, _ := table.ParseHex(first, 8)
	a.c.state.Ascend(table.IDKey(table.PrefixManifest, id)+"/", func(rest, value string) bool {
		if rest != table.Hex(next, 8) || extents%core.ManifestChunkExtents != 0 {
			a.problem("manifest %d has row %s where chunk %d should follow full ones", id, rest, next)
			return false
		}
		row := &messages.ManifestRow{}
		_ = messages.DecodeStored([]byte(value), row) // manifestRow reports it
		if !garbage && row.Start != size {
			a.problem("row %s of manifest %d starts at byte %d, but follows %d bytes", rest, id, row.Start, size)
		}
		extents += uint64(len(row.Extents))
		size += messages.ContentBytesOf(row.Extents)
		next++
		return true
	})
	if !garbage {
		// The manifest offsets the counts of its first owner and of each sharer. Garbage has no owner.
		a.owners(id, extents, size, -1-int64(a.c.state.Sharers(id)))
	}
}

func (a *audit) fileRow(key, rest, value string) {
	tenant, path := namespace.SplitFileKey(rest)
	if core.CheckOwner(tenant) != nil || model.CheckStoredPath(path) != nil {
		a.problem("row %q is not that of a file", key)
	}
	row := &messages.FileRow{}
	if !a.decode(key, value, row) {
		return
	}
	a.versionRow(key, tenant, path, row)
	if len(row.Origin) > 0 {
		a.tally.add(pairOrigin, namespace.OriginKey(row.Origin, key), 1)
	}
	if model.InReleasesDir(path) {
		a.releaseFile(key, tenant, path)
	}
	if row.SharedCharge != 0 {
		a.tally.add(pairCharge, table.IDKey(table.PrefixCharge, row.SharedCharge)+tenant, 1)
	}
	if area := model.StagingOf(path); area != "" &&
		table.Stagings.Get(&a.c.state, namespace.StagingName(tenant, area)) == nil {
		a.problem("file %q belongs to no staging area", key)
	}
	if row.Lock != nil &&
		(a.c.state.LockRuleFor(tenant, path) == nil || !namespace.Enabled(a.c.state.RuleFor(tenant, path))) {
		a.problem("file %q has a lock, but its directory has no object lock or does not keep versions", key)
	}
	a.planned(key, expiry.Deadlines(a.c.state.Plan(tenant, path, row)))
	t := namespace.Sum(a.usage, tenant)
	t.Files++
	t.UsedBytes += quota.Charged(row).Bytes
	a.content(key, row)
}

// content checks the version and the extents of a file or a part.
func (a *audit) content(key string, row *messages.FileRow) {
	if row.Version == 0 || row.Version > a.c.state.VersionAt(a.c.state.AppliedIndex) {
		a.problem("file %q has version %d, and %d is applied", key, row.Version, a.c.state.AppliedIndex)
	}
	if !core.ValidTier(row.Tier) {
		a.problem("file %q has tier %d", key, row.Tier)
	}
	if row.Manifest != 0 {
		a.owners(row.Manifest, row.ManifestExtents, row.SizeBytes, 1)
		a.tally.add(pairOwner, namespace.OwnerKey(row.Manifest, key), 1)
		// A file has a manifest only if its extents do not fit into its row, and then has none inline.
		if len(row.Extents) > 0 || row.ManifestExtents <= core.MaxInlineExtents {
			a.problem("file %q has a manifest of %d extents and %d inline", key, row.ManifestExtents, len(row.Extents))
		}
		return
	}
	held := a.extents(key, row.Extents)
	for _, e := range row.Extents {
		if v := a.c.state.VolumeByID[e.Volume]; v != nil && v.Row.Tier != row.Tier {
			a.problem("file %q of tier %d is in volume %d of tier %d", key, row.Tier, e.Volume, v.Row.Tier)
		}
	}
	if held != row.SizeBytes || len(row.Extents) > core.MaxInlineExtents || row.ManifestExtents != 0 {
		a.problem("file %q has %d bytes, and its %d extents hold %d", key, row.SizeBytes, len(row.Extents), held)
	}
}

// planned checks that a row has the deadlines of its plan, unless a scan may still give them to it. Further deadlines
// are no error, because they are only hints.
func (a *audit) planned(key, want string) {
	for ; want != "" && a.c.state.Scans == 0; want = want[expiry.DeadlineBytes:] {
		if have, _ := a.c.state.Value(table.PrefixSchedule + key); !strings.Contains(have,
			want[:expiry.DeadlineBytes]) {
			a.problem("file %q lacks the deadline %q", key, want[:expiry.DeadlineBytes])
		}
	}
}

// scheduleRow checks that the file row and the deadline rows of a schedule row exist.
func (a *audit) scheduleRow(owner, keys string) {
	for ; len(keys) >= expiry.DeadlineBytes; keys = keys[expiry.DeadlineBytes:] {
		a.tally.add(pairDeadline, keys[:expiry.DeadlineBytes]+owner, 1)
		if !a.c.state.Exists(owner) {
			a.problem("the deadline %q of %q has no file", keys[:expiry.DeadlineBytes], owner)
		}
	}
}

// versionRow checks the place of a row in the history of its path.
func (a *audit) versionRow(key, tenant, path string, row *messages.FileRow) {
	switch c := a.c; {
	case key != namespace.RowKey(tenant, path, row):
		a.problem("row %q belongs at %q", key, namespace.RowKey(tenant, path, row))
	// The remaining checks concern only old versions. The null version is the one written without versioning.
	case !row.Old():
	case c.state.RuleFor(tenant, path) == nil:
		a.problem("old version %q has no versioning rule", key)
	case !row.Versioned && c.state.Version(tenant, path, model.NullVersion).VersionID() != row.VersionID():
		a.problem("old version %q is not the one null version of its path", key)
	case !row.DeleteMarker && c.state.Newest(tenant, path).VersionID() <= row.VersionID():
		a.problem("old version %q has no newer version or delete marker", key)
	}
}

func (a *audit) nullRow(key, rest string) {
	tenant, path := namespace.SplitFileKey(rest)
	if row := a.c.state.OldNull(tenant, path); row == nil || row.Versioned {
		a.problem("row %q names no null version", key)
	}
}

func (a *audit) manifestRow(key, rest, value string) {
	number, chunk, _ := strings.Cut(rest, "/")
	id, okID := table.ParseHex(number, 16)
	_, okChunk := table.ParseHex(chunk, 8)
	row := &messages.ManifestRow{}
	if !okID || !okChunk || !a.decode(key, value, row) {
		a.problem("row %q is not that of a manifest", key)
		return
	}
	// The rows of a manifest are adjacent, so the whole manifest is checked once, at its first row.
	if number != a.manifest {
		a.manifest = number
		a.chunks(id)
	}
	if n := len(row.Extents); n == 0 || n > core.ManifestChunkExtents {
		a.problem("row %q holds %d extents", key, n)
	}
	a.extents(key, row.Extents)
}

// idempotencyRow counts the keys of a row, and checks that it is in the right queue.
func (a *audit) idempotencyRow(key, rest, value string) {
	row := &messages.IdempotencyRow{}
	if !a.decode(key, value, row) {
		return
	}
	t := namespace.Sum(a.usage, row.Tenant)
	t.IdempotencyKeys += uint64(len(row.Writes))
	// A tenant has two queues of keys: one for batches (true), and one for single writes.
	if strings.HasPrefix(rest, namespace.KeyQueue(row.Tenant, true)) {
		t.BatchKeys += uint64(len(row.Writes))
	} else if !strings.HasPrefix(rest, namespace.KeyQueue(row.Tenant, false)) {
		a.problem("row %q is in no queue of tenant %q", key, row.Tenant)
	}
}

// eventRow checks that an event is one of the newest, and that there is no gap before it.
func (a *audit) eventRow(key, value string) {
	row := &messages.EventRow{}
	newest := a.c.state.LastEvent.GetId()
	if !a.decode(key, value, row) {
		return
	}
	if key != table.IDKey(table.PrefixEvent, row.Id) || row.Id != events.Oldest(newest)+a.events || row.Id > newest {
		a.problem("row %q holds event %d after %d others, and the newest is %d", key, row.Id, a.events, newest)
	}
	a.events++
}

// marked counts bytes of a volume that should have another scheme.
func (a *audit) marked(volume uint64, scheme uint32, bytes int64) {
	a.tally.add(pairMarked, fmt.Sprintf("%d (to convert to %q)", volume, model.Scheme(scheme)), bytes)
}

func (a *audit) volumeRow(key, value string) {
	row := &messages.VolumeRow{}
	a.decode(key, value, row)
	for scheme, bytes := range row.ConvertBytes { // sums: the order does not matter
		a.marked(row.Id, scheme, bytes)
	}
}

func (a *audit) convertRow(key, value string) {
	r, okKey := storage.ParseKeyIn(table.PrefixConvert, key)
	scheme, okValue := table.ParseHex(value, 4)
	if !okKey || !okValue || !a.c.state.Has(r.Key("")) {
		a.problem("convert row %q holds %q, or its record is not live", key, value)
	}
	// The convert rows of a volume must add up to its ConvertBytes, which volumeRow has counted with the other sign.
	a.marked(r.Volume, uint32(scheme), -int64(r.Bytes))
}

// shareRow checks that a shared manifest is in use.
func (a *audit) shareRow(key, rest, value string) {
	if id, ok := table.ParseHex(rest, 16); !ok || a.c.state.Sharers(id) == 0 ||
		!a.c.state.Exists(namespace.ManifestKey(id, 0)) ||
		a.c.state.Exists(table.PrefixGarbage+rest) {
		a.problem("share row %q holds %q, or its manifest is missing or garbage", key, value)
	}
}
