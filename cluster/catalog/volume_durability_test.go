package catalog_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

func TestHeldFiles_ListsEveryOwnerAcrossPages(t *testing.T) {
	r := largeRig(t)
	later, other := r.inBudget(createVolume(1, "n-1")).Id, r.inBudget(createVolume(1, "n-1")).Id
	r.inBudget(r.putInto(other, "/elsewhere", 10))
	records := r.extents(later, bodies(6)...)
	r.inBudget(putFile(&messages.PutFile{File: file("/large", 60), Extents: records}))
	want := map[string]int{"/large": 6} // a file is listed once for each record
	r.load(500, func(i int) *messages.Command {
		want[fmt.Sprint("/copy/", i)] = 6
		return r.copyOf("/large", fmt.Sprint("/copy/", i))
	})
	r.load(2100, func(i int) *messages.Command {
		want[fmt.Sprint("/small/", i)] = 1
		return r.put(fmt.Sprint("/small/", i), 10)
	})
	got, rows, pages := map[string]int{}, map[uint64]bool{}, 0
	for after := ""; pages == 0 || after != ""; pages++ {
		require.Less(t, pages, 100, "the cursor does not advance")
		page := ask(r, &messages.HeldFilesQuery{Volumes: []uint64{later, 99, 1}, After: after})
		for _, f := range page.Files {
			got[f.Path]++
			rows[f.Row] = true
		}
		after = page.Next
	}
	assert.Equal(t, want, got)
	assert.Len(t, rows, len(want))
	assert.Greater(t, pages, 2)

	// The first page ends among the owners of the fifth record. If that moves away, the sixth still lists all of them.
	query := &messages.HeldFilesQuery{Volumes: []uint64{later}}
	query.After = ask(r, query).Next
	r.inBudget(seal(later, 1, r.volume(later).CommittedEnd))
	r.inBudget(retireVolume(later, 1))
	require.Empty(t, r.inBudget(moveRecord(records[4], r.extent(other, 10))).Message)
	assert.Len(t, ask(r, query).Files, 501)
}

func TestReview_CodesTheTailOfALargeFile(t *testing.T) {
	for _, c := range []struct {
		bodies []uint64 // 100 bytes are large
		marked int
	}{{[]uint64{99}, 0}, {[]uint64{40, 40}, 0}, {[]uint64{100, 1}, 2}, {[]uint64{100, 100, 100, 100, 100, 1}, 6}} {
		for first := range 2 {
			r := newConvertRig(newRig(t))
			r.mustDo(minCoded(100))
			commands := []*messages.Command{setScheme("/a/", 2, 2), r.put("/a/f", c.bodies...)}
			r.mustDo(commands[first])
			require.Empty(t, r.marked())
			r.mustDo(commands[1-first])
			assert.Len(t, r.marked(), c.marked, "%v, order %d", c.bodies, first)
		}
	}
}

func TestRemoveWorker_CountsOnlyCopiesOnWorkingDisks(t *testing.T) {
	for state := messages.WorkerState_HEALTHY; state <= messages.WorkerState_DECOMMISSIONED; state++ {
		r, _ := sealedRig(t)
		for from := messages.WorkerState_HEALTHY; from < state; from++ {
			r.mustDo(transition("w-1", from, from+1, 10))
			r.mustDo(transition("w-2", from, from+1, 10))
		}
		without := func(down ...string) *messages.Command {
			cmd := remove("w-1", false)
			cmd.GetRemoveWorker().Down = down
			return cmd
		}
		r.refuses(model.CodeConflict, without("w-2", "w-3"))
		assert.Equal(t, state <= messages.WorkerState_DEGRADED, r.do(without("w-3")).Code == "", "w-2 is %v", state)
	}
}
