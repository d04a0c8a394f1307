package lsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"tiercel/store/kv"
)

func TestRowCache_EachViewReadsItsOwnVersion(t *testing.T) {
	x, random := start(t, vfs.NewMem()).x, rand.New(rand.NewPCG(1, 1))
	key := func() string { return fmt.Sprint("f/", random.IntN(4)) }
	rows := map[string]string{}
	views, wants := []kv.View{x.Snapshot(), x.Snapshot()}, []map[string]string{{}, {}, rows}
	check := func() {
		for range 20 {
			i, k := random.IntN(len(wants)), key()
			value, found := []func(string) (string, bool){views[0].Get, views[1].Get, x.Get}[i](k)
			require.Equal(t, wants[i][k], value)
			require.Equal(t, value != "", found)
		}
	}
	for step := range 1000 {
		x.Begin()
		if k := key(); random.IntN(3) == 0 {
			x.Delete(k)
			delete(rows, k)
		} else {
			rows[k] = fmt.Sprint(step)
			x.Set(k, rows[k])
		}
		check()
		x.End()
		if i := random.IntN(6); i < len(views) {
			views[i].Close()
			views[i], wants[i] = x.Snapshot(), maps.Clone(rows)
		}
		check()
	}
}

func TestRowCache_AdmitsSmallRowsOnTheirSecondMiss(t *testing.T) {
	for size, want := range map[int]int{10: 2, maxCachedRowBytes: 5} {
		cache, reads := newRowCache(0), 0
		for version := range uint64(5) {
			cache.get("f/a", version, func() (string, bool) { reads++; return string(make([]byte, size)), true })
		}
		require.Equal(t, want, reads)
	}
}
