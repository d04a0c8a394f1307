package catalog_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/catalog"
	"tiercel/messages"
)

func TestReplacedInLog_FindsTheFirstStartThatTheNodeLacks(t *testing.T) {
	starts := []*messages.TermStart{{Term: 2, Index: 1}, {Term: 20, Index: 3}, {Term: 90, Index: 5}}
	for name, c := range map[string]struct {
		terms []uint64 // of the node's committed entries, from index 1; 0: no longer in its log
		want  uint64
	}{
		"the same log":                     {[]uint64{2, 2, 20, 20, 90}, 0},
		"a prefix":                         {[]uint64{2, 2}, 0},
		"a start was logged a term late":   {[]uint64{2, 2, 90, 90, 90}, 0},
		"a prefix, mostly in a snapshot":   {[]uint64{0, 0, 0, 20}, 0},
		"its term has gone on":             {[]uint64{2, 2, 2, 2, 2}, 3},
		"the same, mostly in a snapshot":   {[]uint64{0, 0, 0, 2}, 3},
		"it restarted after the start":     {[]uint64{2, 2, 2, 50, 50}, 3},
		"it restarted before the start":    {[]uint64{2, 50, 50, 50, 50}, 3},
		"it ends before the greater start": {[]uint64{2, 50, 50, 50}, 3},
	} {
		last := uint64(len(c.terms))
		termAt := func(index uint64) uint64 { return append([]uint64{0}, c.terms...)[index] }
		assert.Equal(t, c.want, catalog.ReplacedInLog(starts, termAt(last), last, termAt), name)
	}
}
