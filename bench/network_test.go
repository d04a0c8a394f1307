package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAllowed_FollowsTheBusiestLink(t *testing.T) {
	for _, c := range []struct {
		clients, nodes int
		writes, reads  float64
	}{{1, 3, 0.5, 1}, {8, 3, 1, 3}, {1, 6, 0.5, 1}, {3, 6, 1.5, 3}, {64, 6, 2, 4}} {
		assert.InDelta(t, c.writes, allowedWrites(c.clients, c.nodes), 1e-9, "%+v", c)
		assert.InDelta(t, c.reads, allowedReads(c.clients, c.nodes), 1e-9, "%+v", c)
	}
}

func TestCPUTicks_StealIsAShareOfTheInterval(t *testing.T) {
	before := parseCPUTicks("cpu  100 0 100 100 0 0 0 900 7 0\ncpu0 1")
	assert.Equal(t, 0.25, parseCPUTicks("cpu  150 0 110 110 0 0 5 925 50 0\ncpu0 2").stolenSince(before))
	assert.Zero(t, parseCPUTicks("").stolenSince(cpuTicks{}))
}
