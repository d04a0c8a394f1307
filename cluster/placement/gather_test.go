package placement_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/placement"
)

func TestGather_KeepsSmallWritesTogetherUntilTheVolumeIsBusy(t *testing.T) {
	const limit = placement.GatherBytes
	idle, writing, busy := placement.Open{Volume: 1}, placement.Open{Volume: 2, Outstanding: 1}, placement.Open{
		Volume: 3, Outstanding: limit,
	}
	open := []placement.Open{idle, writing, busy}
	for _, c := range []struct {
		name   string
		volume uint64
		bytes  int64
		avoid  []uint64
		ok     bool
	}{
		{"another write is in flight: they share an fsync", 2, 1, nil, true},
		{"nothing is in flight", 1, 1, nil, false},
		{"it is busy", 3, 1, nil, false},
		{"just fits", 2, limit - 1, nil, true},
		{"a large body is spread", 2, limit, nil, false},
		{"not one to avoid", 2, 1, []uint64{2}, false},
		{"it is sealed by now", 4, 1, nil, false},
		{"none has been chosen yet", 0, 1, nil, false},
	} {
		index, ok := placement.Gather(open, c.volume, c.bytes, placement.GatherBytes, c.avoid)
		assert.Equal(t, c.ok, ok, c.name)
		if ok {
			assert.Equal(t, c.volume, open[index].Volume, c.name)
		}
	}
}

func TestTogether_ABatchStaysOnItsVolumeWhileThatTakesIt(t *testing.T) {
	open := []placement.Open{{Volume: 1}, {Volume: 2, Outstanding: placement.GatherBytes}}
	for _, c := range []struct {
		name   string
		volume uint64
		avoid  []uint64
		want   int
		ok     bool
	}{
		{"the first of a batch", 0, nil, 0, false},
		{"however busy it is", 2, nil, 1, true},
		{"not when it has no room any more", 3, nil, 0, false},
		{"not one to avoid", 2, []uint64{2}, 0, false},
	} {
		i, ok := placement.Together(open, c.volume, c.avoid)
		assert.Equal(t, c.ok, ok, c.name)
		assert.Equal(t, c.want, i, c.name)
	}
}
