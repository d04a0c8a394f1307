package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/events"
	"tiercel/messages"
)

func eventIDs(c *catalog.Catalog, after *uint64, limit uint32) (ids []uint64) {
	for _, e := range c.Events(&messages.EventQuery{After: after, Limit: limit}).Events {
		ids = append(ids, e.Id)
	}
	return ids
}

func TestEvents_BeginWhenAllNodesKnowThem(t *testing.T) {
	r := emptyRig(t)
	first := bootstrap()
	first.GetBootstrap().ClusterVersion = 3
	r.mustDo(first)
	r.mustDo(register("n-1", nil))
	require.Empty(t, eventIDs(r.c, nil, 9), "an older node would have another state")
	r.mustDo(raiseVersion(4))
	assert.Equal(t, []uint64{1}, eventIDs(r.c, nil, 9))
}

func TestEvents_FilesAndRepeatedCommandsLeaveNone(t *testing.T) {
	r := newRig(t)
	r.mustDo(masterStarted("n-1", 7))
	r.mustDo(register("n-1", nil))
	before := eventIDs(r.c, nil, 99)
	r.mustDo(masterStarted("n-1", 7))
	r.mustDo(register("n-1", nil))
	r.mustDo(r.put("/a", 1))
	assert.Equal(t, before, eventIDs(r.c, nil, 99))
}

func TestEvents_TheNewestAreKeptAndCountedOnAfterARestart(t *testing.T) {
	r := emptyRig(t)
	r.mustDo(bootstrap())
	for range events.Kept + 8 {
		r.index++
		_, err := r.c.Apply(r.index, setQuota("acme", 1))
		require.NoError(t, err)
	}
	r.c = catalog.New(r.ix)
	r.mustDo(removeQuota("acme"))
	assert.Equal(t, []uint64{2009, 2010}, eventIDs(r.c, nil, 2))
	assert.Equal(t, []uint64{11, 12}, eventIDs(r.c, new(uint64(0)), 2))
	assert.Equal(t, []uint64{2010}, eventIDs(r.c, new(uint64(2009)), 2))
	assert.Empty(t, eventIDs(r.c, new(^uint64(0)), 2))
	assert.Len(t, eventIDs(r.c, nil, 5000), events.MaxPage)
}
