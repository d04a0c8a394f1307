package pace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestGrouping_DelaysOnlyWhileMoreWritersAreExpected(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		name                            string
		writers, periods, writes, bytes int
		took, want                      time.Duration
	}{
		{name: "a lone writer", writers: 1, writes: 1, took: 4 * ms},
		{name: "few writers", writers: 7, writes: 1, took: 4 * ms},
		{name: "one of eight is missing", writers: 8, writes: 7, took: 4 * ms, want: 4 * ms},
		{name: "half are there", writers: 8, writes: 4, took: 4 * ms, want: 4 * ms},
		{name: "fewer than half are there", writers: 8, writes: 3, took: 4 * ms, want: 2 * ms},
		{name: "all are there", writers: 8, writes: 8, took: 4 * ms},
		{name: "full by count", writers: 200, writes: GroupWrites, took: 4 * ms},
		{name: "half of many writers", writers: 64, writes: 32, took: 4 * ms},
		{name: "fewer than half of many", writers: 64, writes: 31, took: 4 * ms, want: 4 * ms},
		{name: "half of too few to divide", writers: 46, writes: 23, took: 4 * ms, want: 4 * ms},
		{name: "half of many on a slow disk", writers: 64, writes: 32, took: 20 * ms, want: MaxGroupDelay},
		{name: "all of many on a slow disk", writers: 64, writes: 64, took: 20 * ms},
		{name: "full by bytes", writers: 100, writes: 9, bytes: GroupBytes, took: 4 * ms},
		{name: "slow writes", writers: 8, writes: 1, took: time.Minute, want: MaxGroupDelay},
		{name: "writers of the period before", writers: 8, periods: 1, writes: 1, took: 4 * ms, want: 2 * ms},
		{name: "the writers have gone", writers: 8, periods: 2, writes: 1, took: 4 * ms},
	} {
		var g Grouping
		for range 100 {
			for range c.writers {
				g.Arrived()
			}
			for range c.writers {
				g.Ended(c.took)
			}
		}
		for range c.periods {
			g.Age()
		}
		assert.InDelta(t, c.want, g.Delay(c.writes, c.bytes), float64(time.Microsecond), c.name)
	}
}

func TestGrouping_OneStalledWriteChangesLittle(t *testing.T) {
	var g Grouping
	for range groupSiblings + 1 {
		g.Arrived()
	}
	g.Ended(time.Minute)
	g.Age()
	g.Age()
	assert.Positive(t, g.Delay(1, 0), "writes in flight are counted")
	assert.Less(t, g.Delay(1, 0), MaxGroupDelay/4)
}
