package catalog_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestLeases_CannotKeepADeletedReleaseForMoreThanADay(t *testing.T) {
	r := newRig(t)
	a := r.published("a", 5)
	renew := func() *messages.Command {
		return changeRelease(messages.ChangeRelease_LEASE, llm, a.Id, leaseOf(1, model.MaxLeaseSeconds))
	}
	r.pass(2 * time.Hour) // the day counts from the deletion
	r.mustDo(renew())
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	for range 47 {
		r.pass(30 * time.Minute)
		r.mustDo(renew())
	}
	r.pass(31 * time.Minute)
	r.refusesFor(model.ReasonNoRelease, renew())
}

func TestLeases_OfOneReaderDoNotExcludeAnother(t *testing.T) {
	r := newRig(t)
	a := r.published("a", 5)
	all := func(action messages.ChangeRelease_Action) {
		for id := range uint64(model.MaxLeases + 2) {
			r.mustDo(changeRelease(action, llm, a.Id, leaseOf(id, 10)))
		}
	}
	all(messages.ChangeRelease_LEASE)
	r.mustDo(changeRelease(messages.ChangeRelease_LEASE, llm, "a", leaseOf(0, 100)))
	all(messages.ChangeRelease_LEASE)
	all(messages.ChangeRelease_END_LEASE)
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	r.pass(99 * time.Second)
	require.Len(t, r.releaseFiles(llm, a.Id).Files, 1)
	r.pass(2 * time.Second)
	assert.Empty(t, r.releaseFiles(llm, a.Id).Files)
}

func TestLeases_OfDeletedReleasesDoNotPreventPublishing(t *testing.T) {
	r := largeRig(t)
	r.load(1, func(int) *messages.Command { return r.put(llm+"w", 1) })
	r.load(3*(model.MaxReleases+1), func(i int) *messages.Command {
		name := fmt.Sprint(i / 3)
		return []*messages.Command{
			publishFrom("", llm, name, func(m *messages.ChangeRelease) { m.Message = name }),
			changeRelease(messages.ChangeRelease_LEASE, llm, name, leaseOf(0, 100)),
			changeRelease(messages.ChangeRelease_DELETE, llm, name),
		}[i%3]
	})
}

func TestRelease_ChargesLargeMetadataForEachRow(t *testing.T) {
	r := newRig(t)
	put := r.put(llm+"w", 10)
	put.GetPutFile().File.Meta = map[string]string{"k": strings.Repeat("v", 1255)}
	r.mustDo(put)
	plain := r.usedBytes()
	r.limit(plain + 1999)
	r.mustDo(publishFrom("", llm, "a"))
	assert.Equal(t, plain+1000, r.usedBytes())
	r.refusesFor("quota", publishFrom("", llm, "b"))
	r.mustDo(deleteFile(llm+"w", nil))
	r.refusesFor("quota", changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	r.limit(plain + 2000)
	r.mustDo(changeRelease(messages.ChangeRelease_ACTIVATE, llm, "a"))
	r.mustDo(changeRelease(messages.ChangeRelease_DELETE, llm, "a"))
	assert.Equal(t, plain+1000, r.usedBytes())
	r.mustDo(deleteFile(llm+"w", nil))
	assert.Zero(t, r.usedBytes())
}

// Voters apply different batches, and must still end each step at the same row.
func TestWork_DoesNotDependOnBatches(t *testing.T) {
	work := func(batched bool) (all []table.Work) {
		r := newRig(t)
		if batched {
			r.c.Begin()
			defer r.c.End()
		}
		for _, cmd := range []*messages.Command{
			keyed("k", r.put(llm+"w", 5)), publishFrom("", llm, "a"), publishFrom("", llm, "b"),
			deleteFile(llm+"w", nil), changeRelease(messages.ChangeRelease_DELETE, llm, "a"),
		} {
			require.Empty(t, r.inBudget(cmd).Code)
			all = append(all, r.c.Work())
		}
		return all
	}
	assert.Equal(t, work(false), work(true), "the work depends on batches")
}
