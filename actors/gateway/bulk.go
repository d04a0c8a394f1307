package gateway

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
)

// The bulk commands of a tenant (pace.Classify) share a queue, which pauses after each for as long as the master says.
// They wait here, before they have a sequence. At the master they would hold back the low water of the session.

// maxBulkWait is much shorter than the timeout of a request. Otherwise commands would be sent just before they time
// out, and their outcomes would be unknown.
const maxBulkWait = 10 * time.Second

type pauseEnded struct{ queueKey string }

// bulkQueue returns the key of a tenant's bulk queue. The NUL byte keeps it apart from the queue of any path.
func bulkQueue(tenant string) string { return pathQueue(tenant, "\x00bulk") }

// joinBulkQueue queues a bulk command once it is first at all its paths. If it were queued earlier, a slow write to one
// path would block all bulk commands of the tenant.
func (g *Gateway) joinBulkQueue(o *op) {
	if o.bulkQueue != "" && !slices.Contains(o.queueKeys, o.bulkQueue) && g.firstInQueues(o) {
		o.queueKeys = append(o.queueKeys, o.bulkQueue)
		queue := g.queues[o.bulkQueue]
		g.queues[o.bulkQueue] = slices.Insert(queue, fairPosition(queue, o.principal), o)
	}
}

// fairPosition returns where a command joins a bulk queue, so that principals take turns: a principal's first command
// precedes the second of any other, and so on. It overtakes neither the head nor a command of the same principal.
func fairPosition(queue []*op, principal string) int {
	own := 0
	afterOwn := 0
	for i, o := range queue {
		if o.principal == principal {
			own++
			afterOwn = i + 1
		}
	}
	earlier := map[string]int{}
	for i, o := range queue {
		// own counts the queued commands of the new command's principal. The new one goes before the first command
		// whose principal has more than that ahead of it.
		if i >= afterOwn && earlier[o.principal] > own {
			return i
		}
		earlier[o.principal]++
	}
	return len(queue)
}

func (g *Gateway) pauseQueue(ctx *runtime.Context, queueKey string, pause time.Duration) {
	if queueKey != "" && pause > 0 {
		g.paused[queueKey] = true
		ctx.After(pause, pauseEnded{queueKey})
	}
}

func (g *Gateway) onPauseEnded(ctx *runtime.Context, queueKey string) {
	delete(g.paused, queueKey)
	if waiting := g.queues[queueKey]; len(waiting) > 0 && waiting[0].state == inQueue {
		g.enterQueues(ctx, waiting[0])
	}
}

// missedTurn reports whether a bulk command has waited too long for the earlier ones of its tenant. A later step
// of a release keeps waiting, because its rejection would leave the outcome of the request unknown.
func (g *Gateway) missedTurn(o *op) bool {
	// An op that is no bulk command has the key "", which has no queue. Continues is set on a later step of a release.
	return len(g.queues[o.bulkQueue]) > 0 && o.state == inQueue && g.serving() && g.idle(o) > maxBulkWait &&
		o.build(o).GetChangeRelease().GetContinues() == ""
}

func tooManyBulkCommands() error {
	return model.Errorf(model.CodeOverloaded, "queue",
		"this tenant has too many concurrent requests that change many files or parts; try again")
}
