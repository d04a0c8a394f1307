package catalog

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/feeds"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/lifecycle"
	"tiercel/cluster/model"
	"tiercel/messages"
	"tiercel/store/kv"
)

// maxProblems limits what Verify returns.
const maxProblems = 100

// Verify checks the whole state against its invariants. It returns up to 100 sentences about what is wrong, or none. It
// reads every row, so it is for tests, fsck and checkers. Its memory does not grow with LargeTables.
func (c *Catalog) Verify() []string {
	c.flush()
	a := c.auditRows(tally{sums: map[uint16]uint64{}})
	// Some rows do not match. The sums do not say which, so a second pass finds them.
	if len(a.tally.sums) > 0 {
		a.tally.narrow()
		a = c.auditRows(a.tally)
		a.unmatched()
	}
	a.volumes()
	a.tenants()
	a.uploads()
	a.sessions()
	a.feeds()
	c.state.VerifyQueues(a.problem)
	c.state.Access().Verify(a.problem)
	c.state.VerifySubscriptions(a.problem)
	a.caches()
	if ours, again := c.StateHash(), a.hash.Bytes(); !bytes.Equal(ours, again) {
		a.problem("the state hash is %x, and of the rows it is %x", ours, again)
	}
	slices.Sort(a.problems)
	return a.problems
}

// audit is one pass over the rows, with their sums.
type audit struct {
	c        *Catalog
	problems []string
	hash     table.Multiset
	tally    tally
	live     map[uint64]int64               // bytes of the records in use, by volume
	records  map[uint64]int64               // their number
	contents map[uint64]*messages.VolumeRow // their content, by volume
	usage    map[string]*messages.TenantRow // recomputed
	journals map[uint64]journalSum          // by feed

	events   uint64         // rows seen
	record   storage.Record // of the previous reference row
	manifest string         // of the previous manifest row
}

func (c *Catalog) auditRows(t tally) *audit {
	a := &audit{
		c: c, tally: t, live: map[uint64]int64{}, records: map[uint64]int64{}, usage: map[string]*messages.TenantRow{},
		contents: map[uint64]*messages.VolumeRow{}, journals: map[uint64]journalSum{},
	}
	if c.state.Halted != nil {
		a.problem("the catalog has stopped: %v", c.state.Halted)
	}
	kv.Each(c.state.Index, "", a.row)
	return a
}

func (a *audit) problem(format string, args ...any) {
	if len(a.problems) < maxProblems {
		a.problems = append(a.problems, fmt.Sprintf(format, args...))
	}
}

// extents counts the extents of a row and reports the first wrong one. held is the number of content bytes in them.
func (a *audit) extents(key string, extents []*messages.Extent) (held uint64) {
	wrong := ""
	for i, e := range extents {
		held += e.ContentBytes()
		a.reference(key, e, extents[:i])
		if wrong == "" {
			wrong = wrongExtent(a.c.state.VolumeByID[e.Volume], e)
		}
	}
	if wrong != "" {
		a.problem("row %q names %s", key, wrong)
	}
	return held
}

// reference counts a reference of a row to a record. earlier are the row's extents before it: a row that uses a record
// several times has only one reference row for it.
func (a *audit) reference(key string, extent *messages.Extent, earlier []*messages.Extent) {
	r := storage.RecordAt(extent)
	if !slices.ContainsFunc(earlier, func(e *messages.Extent) bool { return storage.RecordAt(e) == r }) {
		reference := r.Key(key)
		a.tally.add(pairReference, reference, 1)
		a.countContent(reference, extent)
	}
}

// referenceRow counts a record with the first of its reference rows, which are adjacent.
func (a *audit) referenceRow(key string) {
	a.tally.add(pairReference, key, -1)
	if r, _, ok := storage.ParseReference(key); ok && r != a.record {
		a.record = r
		a.countLive(r)
	}
}

func (a *audit) countLive(r storage.Record) {
	a.live[r.Volume] += int64(r.Bytes)
	a.records[r.Volume]++
}

// countContent counts the content of a record if the reference is its first. A record that several rows share thus
// counts once. Its size and key are only in the extent, not in the reference row.
func (a *audit) countContent(reference string, e *messages.Extent) {
	if first, _ := a.c.state.Seek(storage.RecordAt(e).Key("")); first != reference {
		return
	}
	if a.contents[e.Volume] == nil {
		a.contents[e.Volume] = &messages.VolumeRow{}
	}
	storage.LiveRecord{ContentBytes: e.ContentBytes(), KeyID: e.Encoding.GetKey()}.AddTo(a.contents[e.Volume], 1)
}

// wrongExtent returns what is wrong with an extent, or "".
func wrongExtent(v *storage.Volume, e *messages.Extent) string {
	if v == nil {
		return fmt.Sprintf("volume %d, which is not there", e.Volume)
	}
	row := v.Row
	end := e.Offset + e.RecordBytes
	switch {
	case e.Generation == 0 || e.Generation > row.Generation:
		return fmt.Sprintf("generation %d of volume %d, which is at %d", e.Generation, e.Volume, row.Generation)
	case end > row.CommittedEnd:
		return fmt.Sprintf("bytes up to %d of volume %d, committed up to %d", end, e.Volume, row.CommittedEnd)
	// A volume may be sealed below a committed extent only if that range is recorded as lost.
	case row.State != messages.VolumeState_OPEN && end > row.SealedEnd &&
		storage.ExtentState(row, e) != storage.ExtentLost:
		return fmt.Sprintf("bytes beyond the sealed end %d of volume %d", row.SealedEnd, e.Volume)
	}
	return ""
}

func (a *audit) volumes() {
	for id, v := range a.c.state.VolumeByID {
		if v.Row.LiveBytes != a.live[id] {
			a.problem("volume %d counts %d live bytes, and the rows name %d", id, v.Row.LiveBytes, a.live[id])
		}
		if n := v.Row.LiveRecords; n != a.records[id] {
			a.problem("volume %d counts %d live records, and the rows name %d", id, n, a.records[id])
		}
		if found := a.contents[id]; v.Row.ContentBytes != found.GetContentBytes() ||
			!slices.EqualFunc(v.Row.Encrypted, found.GetEncrypted(), table.SameRow) {
			a.problem("volume %d counts %d bytes of content, %v encrypted, and the rows name %d, %v", id,
				v.Row.ContentBytes, v.Row.Encrypted, found.GetContentBytes(), found.GetEncrypted())
		}
		if len(v.Row.Members) == 0 && v.Row.State == messages.VolumeState_OPEN {
			a.problem("volume %d has no member", id)
		}
		for _, m := range v.Row.Members {
			if f := (model.Fragment{Scheme: v.Row.Scheme(), Index: int(m.Fragment)}); !f.Valid() {
				a.problem("volume %d has fragment %d on %s, which its scheme lacks", id, m.Fragment, m.Disk)
			}
			if w := a.c.state.WorkerByNode[messages.NodeOf(m.Disk)]; w != nil && w.Disk(m.Disk) == nil {
				a.problem("volume %d has a member on %s, which its worker lacks", id, m.Disk)
			}
		}
		if (v.Row.RetiredAt != 0) != (v.Row.State == messages.VolumeState_RETIRING) ||
			v.Row.RetiredAt > a.c.state.AppliedIndex {
			a.problem("volume %d is %s, and was retired at %d", id, storage.StateName(v.Row.State), v.Row.RetiredAt)
		}
		if v.Row.State != messages.VolumeState_OPEN && v.Row.SealedEnd < v.Row.CommittedEnd && len(v.Row.Lost) == 0 {
			a.problem("volume %d is sealed at %d below its committed end %d, and no loss is logged", id,
				v.Row.SealedEnd, v.Row.CommittedEnd)
		}
		if id >= a.c.state.ClusterRow.GetNextVolume() {
			a.problem("volume %d is at or above the counter %d", id, a.c.state.ClusterRow.GetNextVolume())
		}
	}
}

func (a *audit) tenants() {
	for name, t := range a.c.state.TenantByName {
		want := namespace.Sum(a.usage, name)
		if t.Row.UsedBytes != want.UsedBytes || t.Row.Files != want.Files ||
			t.Row.IdempotencyKeys != want.IdempotencyKeys {
			a.problem("tenant %q counts %d bytes, %d files, %d keys; the rows hold %d, %d, %d", name, t.Row.UsedBytes,
				t.Row.Files, t.Row.IdempotencyKeys, want.UsedBytes, want.Files, want.IdempotencyKeys)
		}
		if t.Row.BatchKeys != want.BatchKeys {
			a.problem("tenant %q counts %d batch keys; the rows hold %d", name, t.Row.BatchKeys, want.BatchKeys)
		}
		// The sums that remain after this loop belong to no tenant row.
		delete(a.usage, name)
	}
	for name := range a.usage {
		a.problem("tenant %q has files or keys and no row", name)
	}
}

func (a *audit) uploads() {
	for id, u := range a.c.state.Uploads {
		if a.c.state.Sessions[u.Row.Session] == nil {
			a.problem("upload %d belongs to session %d, which is not there", id, u.Row.Session)
		}
	}
}

func (a *audit) sessions() {
	for id, s := range a.c.state.Sessions {
		// A session keeps the results above its low-water mark, in the order of their sequence numbers.
		last := s.Low
		for _, k := range s.Kept {
			if k.Sequence <= last {
				a.problem("session %d keeps sequence %d behind %d", id, k.Sequence, last)
			}
			last = k.Sequence
		}
		row, _ := a.c.state.Session(id)
		if whole := a.c.state.Encode(withoutSentences(row)); whole != s.Encoded(a.c.state.Tables()) {
			a.problem("session %d is not encoded as its row would be", id)
		}
		if len(s.Kept) > core.MaxSessionResults {
			a.problem("session %d keeps %d results", id, len(s.Kept))
		}
	}
}

// withoutSentences removes the messages that refusal.Explain has added. They are not stored.
func withoutSentences(row *messages.SessionRow) *messages.SessionRow {
	for _, r := range row.Results {
		r.Result.Message = ""
	}
	return row
}

// caches checks that the cached data is what New would derive from the rows.
func (a *audit) caches() {
	c := a.c
	fresh := NewAs(a.c.state.Index, a.c.state.Knows)
	if again := Reopen(c.state.Index, c.state.Knows, c.Summary()); again.state.Hash != fresh.state.Hash ||
		again.state.ByTier != fresh.state.ByTier || again.state.SystemUse != fresh.state.SystemUse ||
		again.state.AppliedIndex != fresh.state.AppliedIndex || again.state.Garbage != fresh.state.Garbage ||
		len(again.state.Uploads) != len(fresh.state.Uploads) {
		a.problem("the catalog that is reopened from its summary differs from the one that is loaded from all rows")
	}
	if fresh.state.Halted != nil {
		a.problem("the rows cannot be loaded: %v", fresh.state.Halted)
	}
	if !proto.Equal(c.state.ClusterRow, fresh.state.ClusterRow) || c.state.AppliedIndex != fresh.state.AppliedIndex ||
		c.state.Garbage != fresh.state.Garbage ||
		c.state.LostAt != fresh.state.LostAt || c.state.ByTier != fresh.state.ByTier ||
		!slices.Equal(c.state.VolumeIDs, fresh.state.VolumeIDs) {
		a.problem("the cluster row, applied index, garbage count, loss index, use by tier or volume order differ " +
			"from the rows")
	}
	compareCached(a, c.state.VolumeByID, fresh.state.VolumeByID)
	if !c.state.SameVolumeIndex(fresh.state.Storage()) {
		a.problem("the index or the totals of the volumes differ from the rows")
	}
	compareCached(a, c.state.TenantByName, fresh.state.TenantByName)
	compareCached(a, c.state.Sessions, fresh.state.Sessions)
	compareCached(a, c.state.Uploads, fresh.state.Uploads)
	for id, u := range fresh.state.Uploads {
		if have := c.state.Uploads[id]; have == nil || have.Tier != u.Tier {
			a.problem("upload %d has tier %d in its rows", id, u.Tier)
		}
	}
	for id, s := range fresh.state.Sessions {
		if have := c.state.Sessions[id]; have == nil || have.Uploads != s.Uploads {
			a.problem("session %d has %d uploads in the rows", id, s.Uploads)
		}
	}
	sameRules := func(x, y map[string]*messages.VersioningRow) bool {
		return maps.EqualFunc(x, y, table.SameRow)
	}
	if !maps.EqualFunc(c.state.Versioning, fresh.state.Versioning, sameRules) ||
		!proto.Equal(c.state.Clock, fresh.state.Clock) {
		a.problem("the versioning rules or the expiry clock differ from their rows")
	}
	sameLifecycle := func(x, y lifecycle.Rules) bool { return slices.EqualFunc(x, y, table.SameRow) }
	if !maps.EqualFunc(c.state.Lifecycle, fresh.state.Lifecycle, sameLifecycle) || c.state.Scans != fresh.state.Scans {
		a.problem("the lifecycle rules or the count of scans differ from their rows")
	}
	sameFeed := func(x, y *feeds.Feed) bool { return x.Tenant == y.Tenant && proto.Equal(x.Row, y.Row) }
	if !slices.EqualFunc(c.state.ChangeFeeds, fresh.state.ChangeFeeds, sameFeed) {
		a.problem("the change feeds differ from their rows")
	}
	if !maps.EqualFunc(c.state.Encodings, fresh.state.Encodings, table.SameRow) {
		a.problem("the encoding rules differ from their rows")
	}
	if !maps.Equal(c.state.LimitedTenants, fresh.state.LimitedTenants) || c.state.KeysHeld != fresh.state.KeysHeld ||
		!reflect.DeepEqual(c.state.KeyShares, fresh.state.KeyShares) {
		a.problem("the tenants with a limit or the count of idempotency keys differ from the rows")
	}
	if !maps.EqualFunc(c.state.WorkerByNode, fresh.state.WorkerByNode, table.SameRow) {
		a.problem("the workers differ from their rows")
	}
	if !maps.EqualFunc(c.state.JobByID, fresh.state.JobByID, table.SameRow) {
		a.problem("the jobs differ from their rows")
	}
	have, _ := c.state.Workers()
	if nodes, _ := fresh.state.Workers(); !slices.Equal(have, nodes) ||
		!maps.Equal(c.state.RaftIDs, fresh.state.RaftIDs) ||
		!maps.Equal(c.state.Labels, fresh.state.Labels) {
		a.problem("the indexes of workers differ from their rows")
	}
}

// compareCached compares cached structs with those derived from the rows.
func compareCached[K comparable, R table.CachedRow](a *audit, have, fresh map[K]R) {
	if len(have) != len(fresh) {
		a.problem("%d structs of type %T are cached for %d rows", len(have), *new(R), len(fresh))
	}
	for id, r := range have {
		other, ok := fresh[id]
		if value, found := a.c.state.Value(r.Key()); !ok || !found || value != r.Encoded(a.c.state.Tables()) ||
			value != other.Encoded(a.c.state.Tables()) {
			a.problem("the struct cached for row %q differs from it", r.Key())
		}
	}
}
