package lsm

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"
)

// writeDirectories adds ascending directories of 1,000 rows in random order, and returns their keys.
func writeDirectories(t *testing.T, x *index, count int) (keys []string) {
	random := rand.New(rand.NewPCG(1, 2))
	x.Set("f/z", "end")
	for dir := range count {
		x.Begin()
		for _, n := range random.Perm(1000) {
			key := fmt.Sprintf("f/%03d/%03d", dir, n)
			x.Set(key, key)
			keys = append(keys, key)
			earlier := keys[random.IntN(len(keys))]
			for _, key := range []string{earlier, key} { // the first displaces index.last
				if value, _ := x.Get(key); value != key {
					t.Fatalf("after %d rows, %q is %q", len(keys), key, value)
				}
			}
		}
		x.End()
	}
	return keys
}

func TestGet_FindsAllRowsButRarelyLooksForNewOnesInAnyOrder(t *testing.T) {
	x, _ := start(t, vfs.NewMem()).x.(*index)
	keys := writeDirectories(t, x, 2*maxFiltered/1000)
	require.Less(t, x.absent.filtered, maxFiltered, "the filter was cleared")
	require.Less(t, x.misses, len(keys)/4)
	require.Equal(t, 1+len(keys), x.Len())
}

func TestGet_SoonLearnsManyNewSequencesIfProbesHavePaidOff(t *testing.T) {
	x, _ := start(t, vfs.NewMem()).x.(*index)
	const dirs, rows = 64, 10_000
	x.Begin()
	defer x.End()
	for dir := range dirs + 1 {
		x.Set(fmt.Sprintf("f/%02d/z", dir), "ends the range of its directory")
	}
	for n := range rows {
		x.Set(fmt.Sprintf("f/%02d/%05d", dirs, n), "one sequence earns the credit")
	}

	before := x.misses
	for n := range rows {
		x.Set(fmt.Sprintf("f/%02d/%05d", n%dirs, n), "in turn")
	}
	require.LessOrEqual(t, x.misses-before, 2*dirs)
	require.Equal(t, dirs+1+2*rows, x.Len())
}

func TestAbsentKeys_HasNoKeyOfARow(t *testing.T) {
	var a absentKeys
	a.add("a", "b")
	var rows []string
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(2*maxFiltered + 1) {
		key := fmt.Sprintf("a%06d", n)
		a.fill(key)
		require.False(t, a.has(key), key)
		rows = append(rows, key)
	}
	for _, key := range rows {
		require.False(t, a.has(key), key)
	}
	require.True(t, a.has("az"), "the range after the last row outlasts the filter")
}
