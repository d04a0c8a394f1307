package catalog_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/upgrade"
)

// Reopen skips LargeTables, so a table from which New derives anything must not be among them.
func TestLargeTables_AreInOrderAndHoldNothingThatIsCached(t *testing.T) {
	require.True(t, slices.IsSorted(catalog.LargeTables))
	for _, prefix := range catalog.LargeTables {
		ix := newMemIndex()
		ix.Set(prefix+hex16(1), "")
		loaded := catalog.New(ix)
		reopened := catalog.Reopen(ix, upgrade.Newest, loaded.Summary())
		assert.True(t, catalog.SameCaches(loaded, reopened), "table %q is cached", prefix)
	}
}

func TestReopen_ReadsAtMostOneRowOfEachLargeTable(t *testing.T) {
	r := full(t)
	for n := range uint64(1000) {
		r.ix.Set("f/default\x00/"+hex16(n), "")
		r.ix.Set("r/"+hex16(n), "")
	}
	r.ix.visited = 0
	require.NoError(t, catalog.Reopen(r.ix, upgrade.Newest, r.c.Summary()).Err())
	assert.Less(t, r.ix.visited, 100)
}

func TestReopen_RejectsASummaryOfAnotherLength(t *testing.T) {
	r := newRig(t)
	for _, summary := range [][]byte{nil, r.c.Summary()[1:], append(r.c.Summary(), 0)} {
		assert.ErrorContains(t, catalog.Reopen(r.ix, upgrade.Newest, summary).Err(), "summary")
	}
}

func TestVerify_NoticesAMissingAndASurplusReferenceRow(t *testing.T) {
	r := full(t)
	at := slices.IndexFunc(r.ix.keys, func(key string) bool { return strings.HasPrefix(key, "r/") })
	require.GreaterOrEqual(t, at, 0)
	key := r.ix.keys[at]
	r.ix.Set(key+"x", r.ix.rows[key])
	assert.Contains(t, strings.Join(catalog.New(r.ix).Verify(), "\n"), "no row calls for the reference row")
	r.ix.Delete(key) // the count is right again
	assert.Contains(t, strings.Join(catalog.New(r.ix).Verify(), "\n"), "has no reference row")
}

func TestReopen_KnowsWhenAFileWasLastRemoved(t *testing.T) {
	r := full(t)
	r.mustDo(r.put("/removed", 1))
	r.mustDo(deleteFile("/removed", nil))
	removed := r.index
	r.mustDo(r.put("/later", 1))
	assert.Equal(t, removed, catalog.Reopen(r.ix, upgrade.Newest, r.c.Summary()).RemovedAt())
}
