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

func TestEvents_AChangeIsRecordedOnce(t *testing.T) {
	r := newRig(t)
	records := func(cmd *messages.Command, want ...messages.EventRow_Kind) {
		t.Helper()
		before := r.c.Events(&messages.EventQuery{}).Newest
		r.mustDo(cmd)
		var got []messages.EventRow_Kind
		for _, e := range r.c.Events(&messages.EventQuery{After: &before, Limit: 9}).Events {
			got = append(got, e.Kind)
		}
		assert.Equal(t, want, got)
	}
	brake := func(engaged bool) *messages.Command {
		set := &messages.SetStormBrake{Brake: &messages.StormBrake{Engaged: engaged, Reason: "a test"}}
		return &messages.Command{Kind: &messages.Command_SetStormBrake{SetStormBrake: set}}
	}
	records(register("n-1", nil), messages.EventRow_WORKER_JOINED)
	records(register("n-1", func(w *messages.WorkerRow) { w.Incarnation++ }), messages.EventRow_WORKER_RESTARTED)
	records(brake(true), messages.EventRow_BRAKE_ENGAGED)
	records(brake(true))
	records(brake(false), messages.EventRow_BRAKE_RELEASED)
	records(brake(false))
	records(r.putIn(1, "/a", 10))
	records(r.putIn(2, "/b", 10))
	records(reopen(1, 1, 0), messages.EventRow_CONTENT_LOST)
	records(reopen(2, 1, 0))
}
