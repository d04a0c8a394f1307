package loadgen

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestLoop_SendsEachNumberOnceAndCountsFailuresApart(t *testing.T) {
	var sent [100]atomic.Int32
	var all, odd Tally
	l := Loop{Connections: 7, Count: 100, Request: func(_ int, n uint64) Outcome {
		sent[n].Add(1)
		o := Outcome{Moved: 10, Part: []*Tally{nil, &odd}[n%2]}
		if n < 10 {
			o.Code = "overloaded"
		}
		return o
	}}
	l.Run(t.Context(), 0, &all)
	for n := range sent {
		assert.Equal(t, int32(1), sent[n].Load(), n)
	}
	assert.Equal(t, uint64(90), all.Latency.Count(), "a failure is not throughput")
	assert.Equal(t, int64(900), all.Moved)
	assert.Equal(t, map[string]uint64{"overloaded": 10}, all.Failures)
	assert.Equal(t, uint64(45), odd.Latency.Count())
	assert.Equal(t, uint64(5), odd.Failed())
}

func TestLoop_EndsByTimeByContextAndByOutcome(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	run := func(ctx context.Context, length time.Duration, last bool) uint64 {
		var all Tally
		l := Loop{Connections: 3, Request: func(int, uint64) Outcome { return Outcome{Last: last} }}
		l.Run(ctx, length, &all)
		return all.Latency.Count()
	}
	assert.GreaterOrEqual(t, run(t.Context(), time.Nanosecond, false), uint64(3), "each connection sends a request")
	assert.Equal(t, uint64(3), run(t.Context(), 0, true))
	assert.Zero(t, run(ended, 0, false))
}
