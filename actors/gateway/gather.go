package gateway

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/pace"
)

// smallWriteBytes is the largest body that waits for others.
const smallWriteBytes = 64 << 10

// gatherDue ends the wait of a group that has not become full.
type gatherDue struct{}

// gathers reports whether the writes that need a volume wait for more (pace.Grouping). If so, a timer ends the wait.
func (g *Gateway) gathers(ctx *runtime.Context) bool {
	bytes := 0
	for _, o := range g.beginQueue[:min(len(g.beginQueue), pace.GroupWrites)] {
		if !o.small {
			return false
		}
		bytes += len(o.body)
	}
	left := g.grouping.Delay(len(g.beginQueue), bytes) - g.now.Sub(g.beginQueue[0].since)
	if left > 0 && g.gatherTimer == nil {
		g.gatherTimer = ctx.After(left, gatherDue{})
	}
	return left > 0
}

// stopGathering is called when a group leaves.
func (g *Gateway) stopGathering() {
	if g.gatherTimer != nil {
		g.gatherTimer.Stop()
		g.gatherTimer = nil
	}
}

func (g *Gateway) onGatherDue(ctx *runtime.Context) {
	g.gatherTimer = nil
	g.flushBegin(ctx)
}
