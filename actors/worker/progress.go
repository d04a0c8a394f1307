package worker

import (
	"maps"
	"slices"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

func (w *Worker) workerOn(ctx *runtime.Context, node string) *actor.PID {
	return ctx.Runtime().Peer(model.NodeID(node), w.cfg.Path)
}

// onProgress restarts the timeouts of pieces and of record copies, and passes the latter's progress to the compactor.
func (w *Worker) onProgress(ctx *runtime.Context, m *messages.Progress) {
	for _, id := range slices.Sorted(maps.Keys(w.settling)) {
		if s := w.settling[id]; (s.awaits == awaitPiece || s.awaits == awaitHeader) &&
			slices.Contains(m.Requests, s.requestID) {
			s.timeout.Restart(ctx)
		}
	}
	var orders runtime.Requesters
	for _, number := range m.Requests {
		if r := w.fragments[number]; r != nil {
			r.timer.Restart(ctx)
			r.of.advanced(ctx)
		}
		if c := w.records[number]; c != nil {
			c.timer.Restart(ctx)
			orders.Add(c.to, c.req.Header.GetRequest())
		}
	}
	orders.Progress(ctx)
}
