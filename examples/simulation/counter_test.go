package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/actors/runtime"
	"tiercel/actors/runtime/sim"
	"tiercel/store/vfs"
)

// run crashes the counter's actor and then its machine, at times that the seed chooses. Time is virtual.
func run(t *testing.T, seed uint64) (trace uint64) {
	world := sim.NewWorld(seed, sim.Options{})
	server := world.AddNode("server", vfs.NewMemFS(seed), 1, boot)
	answered, rt := 0, world.Client("client").Runtime()
	_, err := rt.SpawnRoot("client", func() runtime.Actor {
		return &client{to: rt.Peer("server", "counter"), answered: &answered}
	})
	require.NoError(t, err)

	for _, fault := range []func(){func() { server.Fail("counter") }, func() { server.Crash(true); server.Restart() }} {
		world.Run(time.Duration(world.Rand().Int64N(int64(time.Second))))
		fault()
		assert.GreaterOrEqual(t, stored(server.FS()), uint64(answered), "seed %d: an answered count was lost", seed)
		before := answered
		require.True(t, world.RunUntil(func() bool { return answered > before+1 }, time.Minute), "seed %d", seed)
	}
	return world.TraceHash()
}

func TestCounter_LosesNoAnsweredCount(t *testing.T) {
	for seed := range uint64(100) {
		run(t, seed)
	}
}

func TestCounter_ASeedRepeatsItsRun(t *testing.T) {
	assert.Equal(t, run(t, 7), run(t, 7))
}
