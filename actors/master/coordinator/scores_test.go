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
	r, requests := newRigWithoutPlacement(t, 0), make(map[uint64]int)
	r.Spawn("m", messages.PlacementPath, func(_ *runtime.Context, msg any) {
		if m, ok := msg.(*messages.ScoreDisks); ok {
			requests[m.Request]++
		}
	})
	r.Start("m", messages.CoordinatorPath, func() runtime.Actor { return New(r.cfg) })
	r.World.Run(time.Second)
	assert.Greater(t, requests[1], 1, "the first round waits for scores that never come")
}
