package sim_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime/sim"
)

func TestKnob_CoversItsRangeAndDependsOnlyOnSeedAndName(t *testing.T) {
	seen := map[int64]int{}
	for seed := range uint64(400) {
		all := sim.NewWorld(seed, sim.Options{Knobs: regexp.MustCompile("")})
		one := sim.NewWorld(seed, sim.Options{Knobs: regexp.MustCompile("window")})
		all.Knob("timeout", 100, 1)
		value := all.Knob("window", 1000, 3)
		require.True(t, 3 <= value && value <= 1000, value)
		require.Equal(t, value, one.Knob("window", 1000, 3))
		require.EqualValues(t, 100, one.Knob("timeout", 100, 1))
		require.Equal(t, value != 1000, len(one.VariedKnobs()) == 1)
		require.EqualValues(t, 1000, sim.NewWorld(seed, sim.Options{}).Knob("window", 1000, 3))
		seen[value]++
	}
	assert.Greater(t, seen[3], 40)
	assert.Greater(t, seen[1000], 200)
	assert.Greater(t, len(seen), 30)
}
