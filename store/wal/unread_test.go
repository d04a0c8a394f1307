package wal

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/store/internal/storetest"
	"tiercel/store/vfs"
)

func TestWAL_OpenReadsOnlyTheNewestSegment(t *testing.T) {
	fsys := vfs.NewMemFS(1)
	w, _ := openWAL(t, fsys)
	var want []Entry
	for i := uint64(1); i <= 1000; i++ {
		want = append(want, logged(i, i, 1+i/400)...)
		mustLog(t, w, nil, want[i-1:])
		if i%100 == 0 {
			w, _ = openWAL(t, fsys)
		}
	}
	unread := func() (n int) {
		for _, s := range w.index.spans {
			if s.unread {
				n++
			}
		}
		return n
	}
	older := len(w.segments) - 1
	require.Equal(t, older, unread())
	assert.InEpsilon(t, w.Bytes()/2, w.BytesAfter(500), 0.1)
	from, complete := w.TermsFrom()
	assert.False(t, complete)
	assert.InDelta(t, 800, from, 30)

	require.NoError(t, w.LoadTerms())
	_, complete = w.TermsFrom()
	assert.True(t, complete)
	assert.GreaterOrEqual(t, unread(), older-3, "only segments with a new term are read")
	assertLog(t, w, want)
	assert.Less(t, len(w.index.spans), len(want)/2, "frames share spans")
}

func TestWAL_AgreesWithAModelWhileOlderSegmentsAreUnread(t *testing.T) {
	for seed := range uint64(100) {
		fsys, random := vfs.NewMemFS(1), storetest.Rand(seed)
		w, _ := openWAL(t, fsys)
		var want []Entry
		term := uint64(1)
		for range 200 {
			first, last := w.First(), w.Last()
			at := first + random.Uint64N(last+2-first)
			switch n := random.IntN(40); {
			case n < 4:
				w, _ = openWAL(t, fsys)
			case n == 4:
				require.NoError(t, w.TruncateBefore(at))
			case n < 8 && at <= last:
				got, err := w.Term(at)
				require.NoError(t, err)
				require.Equal(t, want[at-1].Term, got, "seed %d", seed)
			case n < 10 && at <= last:
				assertLog(t, w, want[at-1:])
			default:
				if n == 11 {
					at = max(first, last-min(last, 2))
				}
				if n < 13 {
					term++
				}
				if n != 10 && n != 11 {
					at = last + 1
				}
				want = append(want[:at-1], logged(at, at+random.Uint64N(5), term)...)
				mustLog(t, w, nil, want[at-1:])
			}
		}
		require.NoError(t, w.LoadTerms())
		assertLog(t, w, want[w.First()-1:])
	}
}
