package kv_test

import (
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/kv"
	"tiercel/store/kv/lsm"
)

type pair kv.Pair

// eachEngine runs a test with each implementation of Index. On disk, the keys that begin with 1, 2 or a are not in
// memory.
func eachEngine(t *testing.T, test func(t *testing.T, newIndex func() kv.Stored)) {
	t.Run("buntdb", func(t *testing.T) { test(t, kv.NewIndex) })
	t.Run("pebble", func(t *testing.T) {
		test(t, func() (x kv.Stored) {
			dir := lsm.NewDir(lsm.Options{
				Path: "index", FS: vfs.NewMem(), CacheBytes: 1 << 20, Tables: []string{"1", "2", "a"},
				Log: slog.New(slog.DiscardHandler),
			})
			t.Cleanup(func() { require.NoError(t, dir.Close()) })
			require.NoError(t, dir.Attach().Create(func(created kv.Stored) error { x = created; return nil }))
			return x
		})
	})
}

func allPairs(x kv.Index, from string) []pair {
	var pairs []pair
	x.Ascend(from, func(key, value string) bool {
		pairs = append(pairs, pair{key, value})
		return true
	})
	return pairs
}

func TestIndex_GetsSetsDeletesAndAscends(t *testing.T) { eachEngine(t, getsSetsDeletesAndAscends) }

func getsSetsDeletesAndAscends(t *testing.T, newIndex func() kv.Stored) {
	for _, batched := range []bool{false, true} {
		t.Run(fmt.Sprintf("batched %v", batched), func(t *testing.T) {
			x := newIndex()
			if batched {
				x.Begin()
			}
			_, replaced := x.Set("b", "1")
			assert.False(t, replaced)
			previous, replaced := x.Set("b", "2")
			assert.True(t, replaced)
			assert.Equal(t, "1", previous)
			x.Set("a\x00z", "3")
			x.Set("a", "")
			x.Set("\xff", "4")
			x.Set("", "empty")
			assert.Equal(t, 5, x.Len())
			value, ok := x.Get("b")
			assert.True(t, ok)
			assert.Equal(t, "2", value)
			_, ok = x.Get("c")
			assert.False(t, ok)
			previous, deleted := x.Delete("b")
			assert.True(t, deleted)
			assert.Equal(t, "2", previous)
			_, deleted = x.Delete("b")
			assert.False(t, deleted)
			assert.Equal(t, []pair{{"", "empty"}, {"a", ""}, {"a\x00z", "3"}, {"\xff", "4"}}, allPairs(x, ""))
			assert.Equal(t, []pair{{"a\x00z", "3"}, {"\xff", "4"}}, allPairs(x, "a\x00"))
			if batched {
				x.End()
			}
			assert.Equal(t, 4, x.Len())
			first := 0
			x.Ascend("", func(string, string) bool { first++; return false })
			assert.Equal(t, 1, first)
		})
	}
}

func TestIndex_WrongUseIsNotSilent(t *testing.T) {
	x := kv.NewIndex()
	assert.Panics(t, func() { x.End() })
	x.Begin()
	assert.Panics(t, func() { x.Begin() })
	x.End()
	require.NoError(t, x.Close())
}

func TestIndex_AViewHasTheStateOfItsBeginningWhateverIsWritten(t *testing.T) {
	eachEngine(t, walksWhileWritten)
}

func walksWhileWritten(t *testing.T, newIndex func() kv.Stored) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 2))
		x, live := newIndex(), map[string]string{}
		key := func() string { return fmt.Sprint(random.IntN(300)) }
		set := func(k, v string) { x.Set(k, v); live[k] = v }
		for i := range 150 {
			set(key(), fmt.Sprint("old", i))
		}
		want, got := maps.Clone(live), []pair(nil)
		walk := kv.Walk{View: x.Snapshot()}
		for step := 0; ; step++ {
			x.Begin()
			for i := range random.IntN(20) {
				if k := key(); random.IntN(3) == 0 {
					x.Delete(k)
					delete(live, k)
				} else {
					set(k, fmt.Sprint("new", step, i))
				}
			}
			x.End()
			from, to := key(), key()
			value, found := walk.Get(from)
			require.True(t, value == want[from] && found == (value != ""), "seed %d, key %s", seed, from)
			inRange := maps.Clone(want)
			maps.DeleteFunc(inRange, func(k, _ string) bool { return k < from || k >= to })
			ranged := map[string]string{}
			walk.Range(from, to, func(k, v string) bool { ranged[k] = v; return true })
			require.Equal(t, inRange, ranged, "seed %d", seed)
			pairs := walk.Next(1 + random.IntN(60))
			if pairs == nil {
				break
			}
			for _, p := range pairs {
				got = append(got, pair(p))
			}
		}
		assert.Nil(t, walk.Next(100), "the end is the end")
		walk.Close()
		walk.Close()
		require.ErrorIs(t, kv.Try(func() { walk.Get("1") }), kv.ErrClosed)
		require.NoError(t, x.Err())
		wantPairs := []pair{}
		for _, k := range slices.Sorted(maps.Keys(want)) {
			wantPairs = append(wantPairs, pair{k, want[k]})
		}
		require.Equal(t, wantPairs, got, "seed %d", seed)
		after := []pair{}
		for _, k := range slices.Sorted(maps.Keys(live)) {
			after = append(after, pair{k, live[k]})
		}
		require.Equal(t, after, allPairs(x, ""), "seed %d: the index itself has all writes", seed)
		require.Equal(t, len(live), x.Len())
	}
}

func TestIndex_AgreesWithAMapWhileRangesAreEmptiedAndFilled(t *testing.T) {
	eachEngine(t, agreesWithAMap)
}

func agreesWithAMap(t *testing.T, newIndex func() kv.Stored) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 3))
		x, live := newIndex(), map[string]string{}
		for step := range 200 {
			x.Begin()
			if step%3 == 0 { // on disk, later lookups of the batch then use the cursor of this scan
				x.Ascend(fmt.Sprint(1+random.IntN(2)), func(string, string) bool { return false })
			}
			for n, left, deletes := random.IntN(4000), 1<<random.IntN(10), random.IntN(2) == 0; left > 0; left-- {
				key, value := fmt.Sprintf("%04d", n+left), fmt.Sprint(step)
				want, had := live[key]
				previous, found := "", false
				delete(live, key)
				if deletes {
					previous, found = x.Delete(key)
				} else {
					previous, found = x.Set(key, value)
					live[key] = value
				}
				require.True(t, previous == want && found == had, "seed %d, key %s", seed, key)
				key = fmt.Sprintf("%04d", n+left+random.IntN(5)-2)
				value, found = x.Get(key)
				require.True(t, value == live[key] && found == (value != ""), "seed %d, key %s", seed, key)
			}
			if step%2 == 0 {
				x.End()
			}
			from, want := fmt.Sprintf("%04d", random.IntN(4000)), []pair(nil)
			for _, key := range slices.Sorted(maps.Keys(live)) {
				if key >= from {
					want = append(want, pair{key, live[key]})
				}
			}
			require.True(t, slices.Equal(want, allPairs(x, from)), "seed %d, step %d", seed, step)
			if step%2 == 1 {
				x.End()
			}
			require.Equal(t, len(live), x.Len())
		}
	}
}

func TestAscendOutside_SkipsThePrefixes(t *testing.T) {
	x := kv.NewIndex()
	for _, key := range []string{"a", "b/", "b/1", "b0", "d/1", "e/1", "e/2", "f", "g/1"} {
		x.Set(key, "")
	}
	var got []string
	kv.AscendOutside(x, []string{"b/", "c/", "d/", "e/", "g/", "h/"}, func(key, _ string) bool {
		got = append(got, key)
		return true
	})
	assert.Equal(t, []string{"a", "b0", "f"}, got)
}

func TestFindByValue_FollowsTheWritesOfItsTable(t *testing.T) {
	x := kv.NewIndex()
	find := func(prefix string) string {
		key, _, _ := x.FindByValue("i/", prefix)
		return key
	}
	x.Set("i/1", "pear")
	x.Set("j/1", "apple")
	require.Equal(t, "i/1", find("pe"))
	require.Empty(t, find("apple"), "a row of another table")
	x.Begin()
	defer x.End()
	x.Set("i/1", "plum")
	x.Set("i/2", "apple")
	require.Equal(t, []string{"", "i/1", "i/2"}, []string{find("pe"), find("plum"), find("a")})
	x.Delete("i/2")
	require.Empty(t, find("a"))
}
