package simtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRecover_DoesNotFinalizeAnUpgrade(t *testing.T) {
	p := newProbeOf(t, Params{Seed: 1540, Nodes: 3, Still: true, Upgrade: true})
	for _, h := range p.story.hosts {
		h.restartAs(false)
		require.True(t, p.story.world.RunUntil(p.story.serving, time.Minute), p.story.state())
	}
	p.host = p.story.master()
	before := p.putNewer("before", 3, "/models")
	file := p.backup()
	newer := p.putNewer("newer", 3, "/models", "/vectors")
	p.story.world.Run(10 * time.Second)
	require.EqualValues(t, priorVersion, p.story.version())

	for _, h := range p.restore(file) {
		h.turnOn()
	}
	p.scanned()
	assert.EqualValues(t, priorVersion, p.story.version())
	p.requireThere(before)
	p.requireFound(newer)
	require.Empty(t, p.story.bad)
}
