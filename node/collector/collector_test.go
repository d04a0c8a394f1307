package collector

import (
	"context"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/internal/env"
)

func TestPercentFor_LeavesRoomForTheWorkOfACollection(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		name                      string
		live, pointers, perSecond uint64
		want                      int
	}{
		{name: "before the first collection", want: 100},
		{name: "a small heap", live: 32 * mib, pointers: 4 * mib, want: 100},
		{name: "a full read cache", live: 320 * mib, pointers: 10 * mib, perSecond: 4 * mib, want: 10},
		{name: "a read cache of 1 TiB", live: 1 << 40, pointers: 10 * mib, want: 1},
		{name: "a million volumes", live: 1400 * mib, pointers: 1260 * mib, want: 90},
		{name: "some requests", live: 400 * mib, pointers: 10 * mib, perSecond: 20 * mib, want: 25},
		{name: "full load", live: 400 * mib, pointers: 10 * mib, perSecond: 500 * mib, want: 100},
	} {
		got := percentFor(heapUse{live: c.live, pointers: c.pointers}, c.perSecond, 32*mib)
		assert.Equal(t, c.want, got, c.name)
	}
}

// pauses is an Env in which each Sleep runs the next step. After the last one, it reports the end of the task.
type pauses struct {
	env.Live
	steps []func()
}

func (p *pauses) Sleep(context.Context, time.Duration) bool {
	p.steps[0]()
	p.steps = p.steps[1:]
	return len(p.steps) > 0
}

func TestTune_DoesNotDoubleACache(t *testing.T) {
	goal := func() uint64 {
		samples := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
		metrics.Read(samples)
		return samples[0].Value.Uint64()
	}
	const cacheBytes = 1 << 30 // it is never touched, so it takes no physical memory
	var cache []byte
	Tune(t.Context(), &pauses{steps: []func(){
		func() {
			cache = make([]byte, cacheBytes)
			runtime.GC()
		},
		func() { assert.Greater(t, goal(), uint64(2*cacheBytes), "while the cache fills") },
		func() { assert.Less(t, goal(), uint64(cacheBytes*5/4), "once it is full") },
	}}, 32<<20)
	assert.Greater(t, goal(), uint64(2*cacheBytes), "the default applies when the task has ended")
	runtime.KeepAlive(cache)
}
