package sim

import (
	"fmt"
	"maps"
	"math/bits"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Knob returns this world's value for a limit: usual, or if Options.Knobs matches the name, perhaps a value from least
// to usual. The value depends only on the arguments and the seed, so a new knob does not change the others.
func (w *World) Knob(name string, usual, least int64) int64 {
	if w.options.Knobs == nil {
		return usual
	}
	k, drawn := w.knobs[name]
	// The map only caches values. If a caller passes another usual value under the same name, it is drawn again.
	if !drawn || k.usual != usual {
		k = knob{usual, usual}
		if w.options.Knobs.MatchString(name) {
			k.value = drawKnob(w.seed, name, usual, least)
		}
		w.knobs[name] = k
	}
	return k.value
}

type knob struct{ value, usual int64 }

// drawKnob varies one to five eighths of the knobs of a seed, because one tiny limit can hide another. Half of the
// varied knobs get their least value. For the others, each power of two is equally likely.
func drawKnob(seed uint64, name string, usual, least int64) int64 {
	// The share comes from a fixed stream ("knob" in ASCII), so it is the same for all knobs of a seed. Neither
	// generator is the world's, whose sequence a new knob must not shift.
	eighths := 1 + rand.New(rand.NewPCG(seed, 0x6b6e6f62)).IntN(5)
	random := rand.New(rand.NewPCG(seed, xxhash.Sum64String(name)))
	switch {
	case least >= usual || random.IntN(8) >= eighths:
		return usual
	case random.IntN(2) == 0:
		return least
	}
	low := least << random.IntN(bits.Len64(uint64(usual/least)))
	return min(usual, low+random.Int64N(low))
}

// VariedKnobs returns "name=value" for each knob that was used with an unusual value, by name. Durations are in
// nanoseconds.
func (w *World) VariedKnobs() (varied []string) {
	for _, name := range slices.Sorted(maps.Keys(w.knobs)) {
		if k := w.knobs[name]; k.value != k.usual {
			varied = append(varied, fmt.Sprintf("%s=%d", name, k.value))
		}
	}
	return varied
}

// Knob implements runtime.Host.
func (p *process) Knob(name string, usual, least int64) int64 {
	return p.world.Knob(name, usual, least)
}
