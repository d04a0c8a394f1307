package catalog_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/table"
	"tiercel/messages"
)

// pauseIn repeats a command, with a budget for about one file, until its activation has reached a pass.
func (r *rig) pauseIn(pass messages.ActivationRow_Pass, cmd *messages.Command) {
	r.t.Helper()
	defer catalog.Spend(r.c, 0)
	for spent := table.BudgetBytes; ; spent = table.BudgetBytes/40 - 2500 {
		catalog.Spend(r.c, spent)
		r.index++
		res, err := r.c.Apply(r.index, cmd)
		require.NoError(r.t, err)
		require.NotEmpty(r.t, res.Unfinished)
		require.Less(r.t, r.index, uint64(1000), "it makes no progress")
		if catalog.ActivationOf(r.c, "default", llm).Pass == pass {
			return
		}
	}
}

// arrivedRelease returns the record of a new release whose ten files the receiver has.
func arrivedRelease(from, to *rig) *messages.LinkEntry {
	for i := range 10 {
		from.mustDo(from.put(fmt.Sprint("/s/", i), 10))
	}
	from.mustDo(dated(5000, publishFrom("/s/", llm, "one")))
	record := from.fresh(0).Entries[0]
	sendFilesOf(record, from, to)
	return record
}

func TestLinkRelease_APeerCannotGiveAPathTwoVersionsInOneEntry(t *testing.T) {
	a, b := releaseRigs(t, false)
	b.mustDo(versioning("/m/", enabled))
	a.mustDo(dated(1000, a.put(llm+"9", 20)))
	plain := a.fresh(0).Entries[0]
	ship(a, b)
	record := arrivedRelease(a, b)
	b.pauseIn(messages.ActivationRow_WRITE, offer(record))
	plain.Stamp.TimeUs++
	plain.Row.ModifiedUnixMs++
	b.inBudget(offer(plain, &messages.LinkEntry{Path: record.Path, Stamp: record.Stamp}))
	assert.Empty(t, b.c.Verify())
	b.finishInBackground()
	assert.Equal(t, "one", b.latest())
}

func TestLinkRelease_ARestoredActivationDoesNotReplaceANewerRelease(t *testing.T) {
	takeOver := &messages.Command_RaiseGeneration{
		RaiseGeneration: &messages.RaiseGeneration{Generation: 7, Fork: "f-1"},
	}
	t.Run("recovery", func(t *testing.T) { restoreDuringPublish(t, recoverTo(7)) })
	t.Run("take-over", func(t *testing.T) { restoreDuringPublish(t, &messages.Command{Kind: takeOver}) })
}

func restoreDuringPublish(t *testing.T, restore *messages.Command) {
	a, b := releaseRigs(t, false)
	restored, _ := releaseRigs(t, false)
	for i := range 10 {
		restored.mustDo(restored.put(fmt.Sprint("/s/", i), 10))
	}
	restored.pauseIn(messages.ActivationRow_COPY, publishFrom("/s/", llm, "old"))
	a.mustDo(a.put("/s/w", 20))
	a.mustDo(dated(1000, publishFrom("/s/", llm, "new")))
	shipReleases(a, b)

	require.Empty(t, restored.inBudget(restore).Code)
	for range 3 {
		restored.inBudget(dated(9000, restored.expire(10*time.Second)))
	}
	restored.finishInBackground()
	shipReleases(restored, b)
	assert.Equal(t, "new", b.latest())
	assert.EqualValues(t, 20, b.sizeOf(llm+"w"))
	_, files := restored.used()
	assert.EqualValues(t, 10, files, "only the source stays")
}

func TestLinkRelease_APromotionCancelsAReceivedRollback(t *testing.T) {
	a, b := releaseRigs(t, false)
	arrivedRelease(a, b)
	a.published("two", 20)
	shipReleases(a, b)
	a.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "one"))
	b.pauseIn(messages.ActivationRow_CHECK, offer(a.fresh(0).Entries[0]))
	terms := &messages.LinkTerms{Role: &messages.LinkRole{Epoch: 4, Source: "b", Promoted: true}}
	b.inBudget(changeLink(&messages.ChangeLink{Kind: &messages.ChangeLink_Merge{Merge: terms}}))
	b.finishInBackground()
	assert.Equal(t, "two", b.latest())
}
