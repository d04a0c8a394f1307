package lsm

import (
	"fmt"
	"testing"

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
	x.ahead, x.gaps = gaps{}, gaps{}
	x.Ascend("f/z", func(string, string) bool { return false })
	steps := 0
	for n := rows - 1; n >= 0; n-- {
		x.cursors[0].ResetStats()
		r.requireRow(key(n), "")
		steps += x.cursors[0].Stats().ForwardStepCount[pebble.InternalIterCall]
	}
	require.Less(t, steps, rows*minGapSteps, "the steps grow with the square of the tombstones")
}
