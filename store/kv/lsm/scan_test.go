package lsm

import (
	"fmt"
	"testing"

	"tiercel/store/kv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

func TestCursor_DoesNotCrossTheSameTombstonesForEachLookup(t *testing.T) {
	const rows = 4 * minGapSteps
	r := start(t, vfs.NewMem())
	x, _ := r.x.(*index)
	key := func(n int) string { return fmt.Sprintf("f/%04d", n) }
	x.Set("f/z", "end")
	x.Begin()
	defer x.End()
	for n := range rows {
		x.Set(key(n), "v")
		x.Delete(key(n))
	}
	x.absent, x.gaps = absentKeys{}, gaps{}
	x.Ascend("f/z", func(string, string) bool { return false })
	steps := 0
	for n := rows - 1; n >= 0; n-- {
		x.cursors[0].ResetStats()
		r.requireRow(key(n), "")
		steps += x.cursors[0].Stats().ForwardStepCount[pebble.InternalIterCall]
	}
	require.Less(t, steps, rows*minGapSteps, "the steps grow with the square of the tombstones")
}

func TestView_SkipsTheTombstonesThatAnEarlierViewHasCrossed(t *testing.T) {
	x, _ := start(t, vfs.NewMem()).x.(*index)
	x.Set("f/", "")
	x.Set("f/z", "")
	for n := range 4 * minGapSteps {
		x.Set(fmt.Sprint("f/", n), "")
		x.Delete(fmt.Sprint("f/", n))
	}
	x.gaps = gaps{}
	list := func(v kv.View) (keys []string) {
		v.Range("f/", "g", func(key, _ string) bool { keys = append(keys, key); return true })
		return keys
	}
	require.Equal(t, []string{"f/", "f/z"}, list(x.Snapshot()))
	require.NotNil(t, x.views.crossed.Load())

	second := x.Snapshot()
	x.Set("f/2", "")
	require.Equal(t, []string{"f/", "f/z"}, list(second))
	require.Nil(t, x.views.crossed.Load(), "it has crossed them again")
	require.Equal(t, []string{"f/", "f/2", "f/z"}, list(x.Snapshot()), "a new row in the gap is missing")
}
