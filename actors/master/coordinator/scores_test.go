package coordinator

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// The placement actor loses the message that it crashes on.
func TestCoordinator_RepeatsALostRequestForScores(t *testing.T) {
	r, requests := newRig(t, 0), make(map[uint64]int)
	r.cfg.PlacementPath = "deaf"
	r.Spawn("m", "deaf", func(_ *runtime.Context, msg any) {
		if m, ok := msg.(*messages.ScoreWorkers); ok {
			requests[m.Request]++
		}
	})
	r.Start("m", "coordinator", func() runtime.Actor { return New(r.cfg) })
	r.World.Run(time.Second)
	assert.Greater(t, requests[1], 1, "the first round waits for scores that never come")
}
