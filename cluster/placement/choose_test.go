package placement_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/placement"
)

func TestChoose_TakesTheOneWithFewerOutstandingBytes(t *testing.T) {
	type open = placement.Open
	for _, c := range []struct {
		name  string
		open  []open
		avoid []uint64
		want  int
		ok    bool
	}{
		{"nothing is open", nil, nil, 0, false},
		{"the only one", []open{{Volume: 1, Outstanding: 99}}, nil, 0, true},
		{"fewer outstanding", []open{
			{Volume: 1, Outstanding: 9}, {Volume: 2, Outstanding: 8}, {Volume: 3, Outstanding: 10},
		}, nil, 1, true},
		{"equal: the emptiest", []open{{Volume: 1, End: 9}, {Volume: 2, End: 8}}, nil, 1, true},
		{"outstanding before emptiness", []open{{Volume: 1, End: 9}, {Volume: 2, End: 8, Outstanding: 1}},
			nil, 0, true},
		{"all equal: the lowest id", []open{{Volume: 2}, {Volume: 1}}, nil, 1, true},
		{"avoided", []open{{Volume: 1}, {Volume: 2, Outstanding: 9}}, []uint64{7, 1}, 1, true},
		{"not the reserve", []open{
			{Volume: 1, Reserve: true}, {Volume: 2, Outstanding: 9}, {Volume: 3, Outstanding: 8},
		}, nil, 2, true},
		{"the reserve, when the others are avoided", []open{{Volume: 1, Reserve: true}, {Volume: 2}},
			[]uint64{2}, 0, true},
		{"all avoided", []open{{Volume: 1}, {Volume: 2}}, []uint64{2, 1}, 0, false},
	} {
		index, ok := placement.Choose(c.open, c.avoid)
		assert.Equal(t, c.ok, ok, c.name)
		assert.Equal(t, c.want, index, c.name)
	}
}

// Each write is counted when it is granted, so a crowd of writers is spread, and so are
// writes that come one after the other.
func TestChoose_SpreadsWritesWhoseBytesAreCounted(t *testing.T) {
	const volumes, writes = 8, 800
	for _, together := range []bool{true, false} {
		open := make([]placement.Open, volumes)
		for i := range open {
			open[i].Volume = uint64(i + 1)
		}
		count := [volumes]int{}
		for range writes {
			i, ok := placement.Choose(open, nil)
			require.True(t, ok)
			count[i]++
			open[i].End += 10
			if together {
				open[i].Outstanding += 10
			}
		}
		for i, n := range count {
			assert.Equal(t, writes/volumes, n, "volume %d, together %v", i+1, together)
		}
	}
}
