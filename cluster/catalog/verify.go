package catalog

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/lifecycle"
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
	if len(a.tally.sums) > 0 {
		a.tally.narrow()
		a = c.auditRows(a.tally)
		a.unmatched()
	}
	a.volumes()
	a.tenants()
	a.uploads()
	a.sessions()
	a.links()
	a.caches()
	if ours, again := c.StateHash(), a.hash.bytes(); !bytes.Equal(ours, again) {
		a.problem("the state hash is %x, and of the rows it is %x", ours, again)
	}
	slices.Sort(a.problems)
	return a.problems
}

// audit is one pass over the rows, with their sums.
type audit struct {
	c        *Catalog
	problems []string
	hash     multiset
	tally    tally
	live     map[uint64]int64               // bytes of the records in use, by volume
	records  map[uint64]int64               // their number
	usage    map[string]*messages.TenantRow // recomputed

	events   uint64 // rows seen
	record   record // of the previous reference row
	manifest string // of the previous manifest row
}

func (c *Catalog) auditRows(t tally) *audit {
	a := &audit{
		c: c, tally: t, live: map[uint64]int64{}, records: map[uint64]int64{}, usage: map[string]*messages.TenantRow{},
	}
	if c.halted != nil {
		a.problem("the catalog has stopped: %v", c.halted)
	}
	kv.Each(c.ix, "", a.row)
	return a
}

func (a *audit) problem(format string, args ...any) {
	if len(a.problems) < maxProblems {
		a.problems = append(a.problems, fmt.Sprintf(format, args...))
	}
}

// sum returns the value for a key, and creates it if needed.
func sum[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

// extents counts the extents of a row and reports the first wrong one. held is the number of content bytes in them.
func (a *audit) extents(key string, extents []*messages.Extent) (held uint64) {
	wrong := ""
	for i, e := range extents {
		held += e.BodyBytes
		a.reference(key, recordAt(e), extents[:i])
		if wrong == "" {
			wrong = wrongExtent(a.c.volumes[e.Volume], e)
		}
	}
	if wrong != "" {
		a.problem("row %q names %s", key, wrong)
	}
	return held
}

// reference counts a reference of a row to a record. earlier are the row's extents before it.
func (a *audit) reference(key string, r record, earlier []*messages.Extent) {
	if !slices.ContainsFunc(earlier, func(e *messages.Extent) bool { return recordAt(e) == r }) {
		a.tally.add(pairReference, r.key(key), 1)
	}
}

// referenceRow counts a record with the first of its reference rows, which are adjacent.
func (a *audit) referenceRow(key string) {
	a.tally.add(pairReference, key, -1)
	if r, _, ok := parseReference(key); ok && r != a.record {
		a.record = r
		a.countLive(r)
	}
}

func (a *audit) countLive(r record) {
	a.live[r.volume] += int64(r.bytes)
	a.records[r.volume]++
}

// wrongExtent returns what is wrong with an extent, or "".
func wrongExtent(v *volume, e *messages.Extent) string {
	if v == nil {
		return fmt.Sprintf("volume %d, which is not there", e.Volume)
	}
	row, end := v.row, e.Offset+e.RecordBytes
	switch {
	case e.Generation == 0 || e.Generation > row.Generation:
		return fmt.Sprintf("generation %d of volume %d, which is at %d", e.Generation, e.Volume, row.Generation)
	case end > row.CommittedEnd:
		return fmt.Sprintf("bytes up to %d of volume %d, committed up to %d", end, e.Volume, row.CommittedEnd)
	case row.State != messages.VolumeState_OPEN && end > row.SealedEnd && ExtentState(row, e) != ExtentLost:
		return fmt.Sprintf("bytes beyond the sealed end %d of volume %d", row.SealedEnd, e.Volume)
	}
	return ""
}

func (a *audit) volumes() {
	for id, v := range a.c.volumes {
		if v.row.LiveBytes != a.live[id] {
			a.problem("volume %d counts %d live bytes, and the rows name %d", id, v.row.LiveBytes, a.live[id])
		}
		if n := v.row.LiveRecords; n != a.records[id] {
			a.problem("volume %d counts %d live records, and the rows name %d", id, n, a.records[id])
		}
		if len(v.row.Members) == 0 && v.row.State == messages.VolumeState_OPEN {
			a.problem("volume %d has no member", id)
		}
		if (v.row.RetiredAt != 0) != (v.row.State == messages.VolumeState_RETIRING) || v.row.RetiredAt > a.c.applied {
			a.problem("volume %d is %s, and was retired at %d", id, stateName(v.row.State), v.row.RetiredAt)
		}
		if v.row.State != messages.VolumeState_OPEN && v.row.SealedEnd < v.row.CommittedEnd && len(v.row.Lost) == 0 {
			a.problem("volume %d is sealed at %d below its committed end %d, and no loss is logged", id,
				v.row.SealedEnd, v.row.CommittedEnd)
		}
		if id >= a.c.cluster.GetNextVolume() {
			a.problem("volume %d is at or above the counter %d", id, a.c.cluster.GetNextVolume())
		}
	}
}

func (a *audit) tenants() {
	for name, t := range a.c.tenants {
		want := sum(a.usage, name)
		if t.row.UsedBytes != want.UsedBytes || t.row.Files != want.Files ||
			t.row.IdempotencyKeys != want.IdempotencyKeys {
			a.problem("tenant %q counts %d bytes, %d files, %d keys; the rows hold %d, %d, %d", name, t.row.UsedBytes,
				t.row.Files, t.row.IdempotencyKeys, want.UsedBytes, want.Files, want.IdempotencyKeys)
		}
		if t.row.BatchKeys != want.BatchKeys {
			a.problem("tenant %q counts %d batch keys; the rows hold %d", name, t.row.BatchKeys, want.BatchKeys)
		}
		delete(a.usage, name)
	}
	for name := range a.usage {
		a.problem("tenant %q has files or keys and no row", name)
	}
}

func (a *audit) uploads() {
	for id, u := range a.c.uploads {
		if a.c.sessions[u.row.Session] == nil {
			a.problem("upload %d belongs to session %d, which is not there", id, u.row.Session)
		}
	}
}

func (a *audit) sessions() {
	for id, s := range a.c.sessions {
		last := s.low
		for _, k := range s.kept {
			if k.sequence <= last {
				a.problem("session %d keeps sequence %d behind %d", id, k.sequence, last)
			}
			last = k.sequence
		}
		row, _ := a.c.Session(id)
		if whole := a.c.encode(withoutSentences(row)); whole != s.encoded(a.c) {
			a.problem("session %d is not encoded as its row would be", id)
		}
		if len(s.kept) > MaxSessionResults {
			a.problem("session %d keeps %d results", id, len(s.kept))
		}
	}
}

// withoutSentences removes the sentences that explain has added.
func withoutSentences(row *messages.SessionRow) *messages.SessionRow {
	for _, r := range row.Results {
		r.Result.Message = ""
	}
	return row
}

// caches checks that the cached data is what New would derive from the rows.
func (a *audit) caches() {
	c, fresh := a.c, NewAs(a.c.ix, a.c.knows)
	if again := Reopen(c.ix, c.knows, c.Summary()); again.hash != fresh.hash || again.byTier != fresh.byTier ||
		again.applied != fresh.applied || again.garbage != fresh.garbage || len(again.uploads) != len(fresh.uploads) {
		a.problem("the catalog that is reopened from its summary differs from the one that is loaded from all rows")
	}
	if fresh.halted != nil {
		a.problem("the rows cannot be loaded: %v", fresh.halted)
	}
	if !proto.Equal(c.cluster, fresh.cluster) || c.applied != fresh.applied || c.garbage != fresh.garbage ||
		c.lostAt != fresh.lostAt || c.byTier != fresh.byTier || !slices.Equal(c.order, fresh.order) {
		a.problem("the cluster row, applied index, garbage count, loss index, use by tier or volume order differ " +
			"from the rows")
	}
	compareCached(a, c.volumes, fresh.volumes)
	a.volumeIndex(fresh)
	compareCached(a, c.tenants, fresh.tenants)
	compareCached(a, c.sessions, fresh.sessions)
	compareCached(a, c.uploads, fresh.uploads)
	for id, u := range fresh.uploads {
		if have := c.uploads[id]; have == nil || have.tier != u.tier {
			a.problem("upload %d has tier %d in its rows", id, u.tier)
		}
	}
	for id, s := range fresh.sessions {
		if have := c.sessions[id]; have == nil || have.uploads != s.uploads {
			a.problem("session %d has %d uploads in the rows", id, s.uploads)
		}
	}
	sameRules := func(x, y map[string]*messages.VersioningRow) bool {
		return maps.EqualFunc(x, y, sameRow)
	}
	if !maps.EqualFunc(c.rules, fresh.rules, sameRules) || !proto.Equal(c.expiry, fresh.expiry) {
		a.problem("the versioning rules or the expiry clock differ from their rows")
	}
	sameLifecycle := func(x, y lifecycle.Rules) bool { return slices.EqualFunc(x, y, sameRow) }
	if !maps.EqualFunc(c.lifecycle, fresh.lifecycle, sameLifecycle) || c.scans != fresh.scans {
		a.problem("the lifecycle rules or the count of scans differ from their rows")
	}
	if !maps.Equal(c.limited, fresh.limited) {
		a.problem("the tenants with a limit differ from the rows")
	}
	if !maps.EqualFunc(c.workers, fresh.workers, sameRow) {
		a.problem("the workers differ from their rows")
	}
	if !maps.EqualFunc(c.jobs, fresh.jobs, sameRow) {
		a.problem("the jobs differ from their rows")
	}
	have, _ := c.Workers()
	if nodes, _ := fresh.Workers(); !slices.Equal(have, nodes) || !maps.Equal(c.raftIDs, fresh.raftIDs) ||
		!maps.Equal(c.labels, fresh.labels) {
		a.problem("the indexes of workers differ from their rows")
	}
}

// compareCached compares cached structs with those derived from the rows.
func compareCached[K comparable, R cachedRow](a *audit, have, fresh map[K]R) {
	if len(have) != len(fresh) {
		a.problem("%d structs of type %T are cached for %d rows", len(have), *new(R), len(fresh))
	}
	for id, r := range have {
		other, ok := fresh[id]
		if value, found := a.c.ix.Get(r.key()); !ok || !found || value != r.encoded(a.c) ||
			value != other.encoded(a.c) {
			a.problem("the struct cached for row %q differs from it", r.key())
		}
	}
}
