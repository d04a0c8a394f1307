package kv_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/kv"
)

const rowsPerRound = 20

// roundKey returns a key that exists in every second round. On disk, only those that begin with 3 are also in memory.
func roundKey(round, i int) string { return fmt.Sprintf("%d/%02d/%d", 1+i%3, i, round%2) }

// readRound checks that a view has exactly the rows of one round. It reports false if the view is closed.
func readRound(t *testing.T, v kv.View, round int) bool {
	want, got := map[string]string{}, map[string]string{}
	err := kv.Try(func() {
		for i := range rowsPerRound {
			want[roundKey(round, i)] = fmt.Sprint(round)
			value, _ := v.Get(roundKey(round, i))
			_, other := v.Get(roundKey(round+1, i))
			assert.True(t, value == fmt.Sprint(round) && !other, "round %d has the row of another: %q", round, value)
		}
		v.Range("", "", func(key, value string) bool { got[key] = value; return true })
	})
	if err != nil {
		assert.ErrorIs(t, err, kv.ErrClosed)
		return false
	}
	return assert.Equal(t, want, got)
}

func TestView_HasItsStateOrFailsWhileTheIndexIsWrittenAndClosed(t *testing.T) {
	eachEngine(t, func(t *testing.T, newIndex func() kv.Stored) {
		x, views := newIndex(), []kv.View(nil)
		var readers sync.WaitGroup
		for round := range 40 {
			x.Begin()
			for i := range rowsPerRound {
				x.Delete(roundKey(round+1, i))
				x.Set(roundKey(round, i), fmt.Sprint(round))
			}
			x.End()
			if round%8 == 0 {
				x.Flush()
			}
			v := x.Snapshot()
			require.True(t, readRound(t, v, round))
			for range 2 {
				readers.Go(func() {
					for readRound(t, v, round) {
						runtime.Gosched()
					}
				})
			}
			if views = append(views, v); round >= 2 {
				readers.Go(views[round-2].Close)
			}
		}
		require.NoError(t, x.Close(), "a snapshot or an iterator has leaked")
		for _, v := range views {
			v.Close()
		}
		readers.Wait()
		require.NoError(t, x.Err())
	})
}
