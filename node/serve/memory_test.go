package serve

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMemory_BuffersAreAPartOfTheLimit(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		limit, bodies, batches, floor int64
	}{
		{math.MaxInt64, 256 * mib, 256 * mib, 32 * mib},
		{0, 256 * mib, 256 * mib, 32 * mib},
		{16 << 30, 256 * mib, 256 * mib, 32 * mib},
		{1 << 30, 128 * mib, 64 * mib, 32 * mib},
		{320 * mib, 40 * mib, 20 * mib, 20 * mib},
		{100 * mib, 32 * mib, 16 * mib, 100 * mib / 16}, // one body must fit, and the part of it that comes next
	} {
		m := sizeMemory(c.limit)
		assert.Equal(t, []int64{c.bodies, c.batches, c.floor}, []int64{m.bodies, m.batches, m.floor}, "of %d", c.limit)
	}
}
