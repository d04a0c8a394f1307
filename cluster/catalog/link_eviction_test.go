package catalog_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/link"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// evictedAtB returns two linked catalogs, and the entry of a file of a that b has received and evicted.
func evictedAtB(t *testing.T, twoWay bool) (a, b *rig, in *messages.LinkEntry) {
	a, b = linkedRigs(t, twoWay)
	a.mustDo(createVolume(model.TierRebuildable, "n-1"))
	b.mustDo(createVolume(model.TierRebuildable, "n-1"))
	b.mustDo(setRule(&messages.LifecycleRule{Prefix: "/m/", Evict: true}))
	cached := file("/m/f", 10)
	cached.Tier = 3
	a.mustDo(putFile(&messages.PutFile{File: cached, Extents: a.extents(2, 10)}))
	in = a.fresh(0).Entries[0]
	b.mustDo(putFile(&messages.PutFile{File: link.Attributes("default", in), Extents: b.extents(2, 10)}))
	ship(a, b)
	require.EqualValues(t, 1, b.mustDo(evict(1<<40)).Id)
	return a, b, in
}

func (r *rig) fetches(in *messages.LinkEntry) bool {
	return messages.LinkVerdict(r.mustDo(offer(in)).Verdicts[0]) == messages.LinkVerdict_LINK_SEND
}

func TestEvict_IsLocalToOneEndOfALink(t *testing.T) {
	for _, twoWay := range []bool{true, false} {
		a, b, in := evictedAtB(t, twoWay)
		b.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Enqueue{
			Enqueue: &messages.LinkEntries{Entries: []*messages.LinkEntry{{Path: in.Path}}},
		}}))
		assert.Zero(t, link.Backlog(b.fresh(0).Site).Files)
		assert.False(t, b.fetches(in))
		a.mustDo(a.put(in.Path, 20))
		assert.Equal(t, []string{in.Path}, ship(a, b), "a new version arrives")
	}
}

func TestEvict_TheFileIsFetchedAgainWithoutItsRule(t *testing.T) {
	_, b, in := evictedAtB(t, true)
	b.mustDo(expireAfter("/m/", 100))
	assert.True(t, b.fetches(in))
}

func TestEvict_ItsTombstoneStaysUntilAWalkHasNotNeededIt(t *testing.T) {
	_, b, in := evictedAtB(t, true)
	b.mustDo(b.expire(2 * link.TombstoneSeconds * time.Second))
	assert.False(t, b.fetches(in))
	b.mustDo(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Report{
		Report: &messages.LinkReport{Walk: &messages.LinkWalk{StartedUnixMs: 1 << 42, EndedUnixMs: 1 << 42}},
	}}))
	b.mustDo(b.expire(48 * time.Hour))
	assert.Zero(t, b.ix.count("e/"))
}

func TestEvict_APublishInPlaceDoesNotDeleteTheFileInTheOtherCluster(t *testing.T) {
	for _, remedy := range []func(*rig){
		func(b *rig) { b.mustDo(b.put("/m/f", 10)) },
		func(b *rig) {
			area := b.staging("/m/")
			b.mustDo(b.put(area+"w", 10))
			b.mustDo(publishFrom(area, "/m/", "staged"))
		},
	} {
		_, b, _ := evictedAtB(t, true)
		b.mustDo(b.put("/m/deleted", 10))
		b.mustDo(deleteFile("/m/deleted", nil))
		b.mustDo(b.put("/m/w", 10))
		b.refusesFor("file_evicted", publishFrom("", "/m/", "one"))
		remedy(b)
		b.mustDo(publishFrom("", "/m/", "one"))
	}
}
