package catalog_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/encoding"
	"tiercel/cluster/model"
	"tiercel/cluster/settings"
	"tiercel/messages"
)

// convertRig has a volume of tier 1 for replicas, 2+2 and 3+2.
type convertRig struct {
	*rig
	volumes  []uint64
	byScheme map[uint32]uint64
}

func minCoded(bytes uint64) *messages.Command {
	s := settings.Defaults()
	s.ErasureMinBytes = bytes
	return withSettings(s)
}

func newConvertRig(base *rig) convertRig {
	r := convertRig{base, []uint64{1}, map[uint32]uint64{0: 1}}
	r.inBudget(minCoded(10))
	nodes := strings.Fields("w-0 w-1 w-2 w-3 w-4")
	for i, node := range nodes {
		r.inBudget(register(node, func(w *messages.WorkerRow) { w.RaftId, w.Host = uint64(i+1), node }))
	}
	for _, scheme := range []model.Scheme{model.SchemeOf(2, 2), model.SchemeOf(3, 2)} {
		create := createVolume(1, nodes[:scheme.Fragments()]...)
		create.GetCreateVolume().Erasure = uint32(scheme)
		id := r.inBudget(create).Id
		r.volumes, r.byScheme[uint32(scheme)] = append(r.volumes, id), id
	}
	return r
}

// marked finishes all reviews, and returns the marked records.
func (r convertRig) marked() (all []*messages.NamedExtent) {
	for r.c.ExpireAfter() == time.Millisecond {
		r.inBudget(expire())
	}
	for after := ""; ; {
		page, next := r.c.MarkedRecords(r.volumes, after, 3)
		all, after = append(all, page...), next
		if next == "" {
			return all
		}
	}
}

func (r convertRig) convert(n *messages.NamedExtent) *messages.Command {
	return moveRecord(n.Extent, r.extent(r.byScheme[n.Erasure], n.Extent.BodyBytes))
}

// misplaced computes from all rows which records should be marked, and for which scheme. Parts belong to /f.
func (r convertRig) misplaced() map[storage.Record]uint32 {
	rules := ask(r.rig, &messages.EncodingQuery{}).GetRules()
	want := map[storage.Record]uint32{}
	small := map[storage.Record]bool{}
	for key, value := range r.ix.rows {
		path := "/f"
		if strings.HasPrefix(key, "f/") {
			_, path = namespace.SplitFileKey(key[2:])
		} else if !strings.HasPrefix(key, "P/") {
			continue
		}
		row := decodeRow(key, value).(*messages.FileRow)
		for _, e := range r.c.Extents(row) {
			asked := encoding.For(rules, path).GetErasure()
			small[storage.RecordAt(e)] = row.SizeBytes < r.c.Cluster().Settings.ErasureMinBytes
			// All three forms survive two losses, so replicas come first, and then 2+2.
			if other, shared := want[storage.RecordAt(e)]; shared {
				asked = min(asked, other)
			}
			want[storage.RecordAt(e)] = asked
		}
	}
	for record, scheme := range want {
		stored := r.volume(record.Volume).Erasure
		if small[record] && scheme != stored {
			want[record] = 0
		}
		if want[record] == stored {
			delete(want, record)
		}
	}
	return want
}

func (r convertRig) randomStep(random *rand.Rand, area string) {
	dirs := []string{"/a/", "/versioned/", llm, area}
	path := func() string { return fmt.Sprint(dirs[random.IntN(len(dirs))], random.IntN(2)) }
	extents := []int{1, 2, 5}[random.IntN(3)]
	switch random.IntN(11) {
	case 0, 1:
		content := r.extents(r.volumes[random.IntN(3)], bodies(extents)...)
		r.mustDo(putFile(&messages.PutFile{File: file(path(), 10*uint64(extents)), Extents: content}))
	case 2, 3:
		r.do(r.copyOf(path(), path()))
	case 4:
		r.do(moveFile(path(), path(), true))
	case 5:
		r.do(deleteFile(path(), nil))
	case 6:
		set := setScheme([]string{"/", "/a/", "/versioned/1", llm + "0"}[random.IntN(4)], 2+random.IntN(2), 2)
		set.GetSetEncoding().Remove = random.IntN(3) == 0
		r.mustDo(set)
	case 7:
		r.do(publishFrom("", llm, fmt.Sprint("v", r.index)))
	case 8:
		if part := r.part("1", extents); random.IntN(2) == 0 {
			r.mustDo(compose(file("/f", 10*uint64(extents)), part))
		}
	case 9:
		r.mustDo(minCoded([]uint64{1, 10, 11, 100}[random.IntN(4)]))
	default: // the mark may be outdated
		page, _ := r.c.MarkedRecords(r.volumes, "", 2)
		for _, n := range page {
			r.mustDo(r.convert(n))
		}
	}
}

func TestReview_MarksExactlyTheRecordsThatDifferFromTheirRules(t *testing.T) {
	for seed := range uint64(8) {
		r, random := newConvertRig(newRig(t)), rand.New(rand.NewPCG(seed, 0))
		r.mustDo(versioning("/versioned/", enabled))
		r.mustDo(setScheme(llm, 2, 2))
		area := r.staging(llm)
		for step := range 80 {
			r.randomStep(random, area)
			if random.IntN(2) == 0 {
				continue
			}
			have := map[storage.Record]uint32{}
			for _, n := range r.marked() {
				have[storage.RecordAt(n.Extent)] = n.Erasure
			}
			require.Equal(t, r.misplaced(), have, "seed %d, step %d", seed, step)
		}
		for _, n := range r.marked() {
			require.Empty(t, r.inBudget(r.convert(n)).Code)
		}
		require.Empty(t, r.marked(), "seed %d: a converted record is marked again", seed)
	}
}

func TestReview_ACopyDoesNotWeakenItsSource(t *testing.T) {
	r := newConvertRig(newRig(t))
	scheme := uint32(model.SchemeOf(2, 3)) // survives one loss more than the three replicas
	create := createVolume(1, strings.Fields("w-0 w-1 w-2 w-3 w-4")...)
	create.GetCreateVolume().Erasure = scheme
	coded := r.inBudget(create).Id
	r.volumes = append(r.volumes, coded)
	r.mustDo(setScheme("/coded/", 2, 3))

	r.mustDo(putFile(&messages.PutFile{File: file("/coded/a", 10), Extents: r.extents(coded, 10)}))
	r.mustDo(r.copyOf("/coded/a", "/plain/a"))
	assert.Empty(t, r.marked())

	r.mustDo(r.put("/plain/b", 10))
	r.mustDo(r.copyOf("/plain/b", "/coded/b"))
	marked := r.marked()
	require.Len(t, marked, 1, "the copy gets the scheme of its rule")
	assert.Equal(t, scheme, marked[0].Erasure)
}

func TestReview_IsBoundedAndFollowsTheTier(t *testing.T) {
	r := newConvertRig(largeRig(t))
	r.load(1500, func(i int) *messages.Command { return r.put(fmt.Sprint("/a/", i), 10) })
	r.inBudget(r.put("/a/large", bodies(1000)...))
	r.inBudget(setScheme("/a/", 2, 2))
	r.inBudget(expire())
	assert.True(t, r.c.Reviewing())
	assert.NotEmpty(t, r.volume(1).ConvertBytes, "conversion starts before the scan has ended")
	expected, work := catalog.RenameWork(r.c, moveDirectory("/a/", "/b/", true))
	r.index = r.c.Applied()
	assert.LessOrEqual(t, work.Rows, expected.Rows+1)
	assert.Empty(t, r.marked())

	r.inBudget(setScheme("/b/", 2, 2))
	assert.Len(t, r.marked(), 2500)
	r.inBudget(r.putInto(r.volumes[1], "/b/coded", 10))
	assert.Greater(t, r.c.ExpireAfter(), time.Second, "a write that follows its rule needs no review")
	r.inBudget(&messages.Command{Kind: &messages.Command_SetTier{
		SetTier: &messages.SetTier{Tier: &messages.TierRow{Tier: 1, Copies: 4}},
	}})
	assert.Len(t, r.marked(), 1)
	assert.Empty(t, r.c.Verify())
}
