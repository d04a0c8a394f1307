package gateway

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// The bulk commands of a tenant (pace.Classify) share a lane, which pauses after each for as long as the master says.
// They wait here, before they have a sequence. At the master they would hold back the low water of the session.

// maxBulkWait is much shorter than the timeout of a request. Otherwise commands would be sent just before they time
// out, and their outcomes would be unknown.
const maxBulkWait = 10 * time.Second

type pauseEnded struct{ lane string }

func bulkLane(tenant string) string { return lane(tenant, "\x00bulk") }

// joinBulkLane queues a bulk command once it is first at all its paths. If it were queued earlier, a slow write to one
// path would block all bulk commands of the tenant.
func (g *Gateway) joinBulkLane(o *op) {
	if o.bulkLane != "" && !slices.Contains(o.lanes, o.bulkLane) && g.firstInLanes(o) {
		o.lanes = append(o.lanes, o.bulkLane)
		queue := g.lanes[o.bulkLane]
		g.lanes[o.bulkLane] = slices.Insert(queue, fairPosition(queue, o.principal), o)
	}
}

// fairPosition returns where a command joins a bulk lane, so that principals take turns: a principal's first command
// precedes the second of any other, and so on. It overtakes neither the head nor a command of the same principal.
func fairPosition(queue []*op, principal string) int {
	own, afterOwn := 0, 0
	for i, o := range queue {
		if o.principal == principal {
			own, afterOwn = own+1, i+1
		}
	}
	earlier := map[string]int{}
	for i, o := range queue {
		if i >= afterOwn && earlier[o.principal] > own {
			return i
		}
		earlier[o.principal]++
	}
	return len(queue)
}

func (g *Gateway) pauseLane(ctx *runtime.Context, lane string, pause time.Duration) {
	if lane != "" && pause > 0 {
		g.paused[lane] = true
		ctx.After(pause, pauseEnded{lane})
	}
}

func (g *Gateway) onPauseEnded(ctx *runtime.Context, lane string) {
	delete(g.paused, lane)
	if waiting := g.lanes[lane]; len(waiting) > 0 && waiting[0].state == inLane {
		g.enterLane(ctx, waiting[0])
	}
}

// missedTurn reports whether a bulk command has waited too long for the earlier ones of its tenant. A later step
// of a release keeps waiting, because its rejection would leave the outcome of the request unknown.
func (g *Gateway) missedTurn(o *op) bool {
	return len(g.lanes[o.bulkLane]) > 0 && o.state == inLane && g.serving() && g.idle(o) > maxBulkWait &&
		o.build(o).GetChangeRelease().GetContinues() == ""
}

func tooManyBulkCommands() error {
	return model.Errorf(model.CodeOverloaded, "queue",
		"this tenant has too many concurrent requests that change many files or parts; try again")
}
