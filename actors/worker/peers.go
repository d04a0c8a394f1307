package worker

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
)

// peer is the worker's handle of one pipeline.
type peer struct {
	pid  *actor.PID
	lags atomic.Pointer[map[stream]lag]
}

var noLags map[stream]lag

type pipelinesDue struct{}

// reconcilePipelines runs a pipeline for each node that follows a volume of this node, and stops the others. A lost
// peer stops its volumes, and thereby its pipeline.
func (w *Worker) reconcilePipelines(ctx *runtime.Context) {
	var wanted []string
	for _, id := range slices.Sorted(maps.Keys(w.open)) {
		if o := w.open[id]; o.writable {
			wanted = append(wanted, o.followers...)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(w.peers)) {
		if !slices.Contains(wanted, node) {
			ctx.Stop(w.peers[node].pid)
		}
	}
	for _, node := range wanted {
		if w.peers[node] == nil {
			p, cfg := &peer{}, w.cfg
			p.lags.Store(&noLags)
			p.pid = ctx.Spawn(pipelineName(node), func() runtime.Actor {
				p.lags.Store(&noLags)
				return &pipeline{
					peer: node, workerPath: cfg.Path, ackTimeout: cfg.AppendTimeout, lags: &p.lags,
					progressAt: make(map[uint64]time.Time),
				}
			})
			w.peers[node] = p
		}
	}
}

func pipelineName(node string) string { return "pipeline/" + node }

// onTerminated frees the name of a stopped pipeline, which a new volume may already need. It reconciles through a
// timer, because a worker that is itself stopping or restarting must not spawn, and gets no timers.
func (w *Worker) onTerminated(ctx *runtime.Context, m *actor.Terminated) {
	maps.DeleteFunc(w.peers, func(_ string, p *peer) bool { return p.pid.Equal(m.Who) })
	ctx.After(0, pipelinesDue{})
}

// lagOf returns how far a follower was behind at the last check of its pipeline.
func (w *Worker) lagOf(node string, s stream) lag {
	if p := w.peers[node]; p != nil {
		return (*p.lags.Load())[s]
	}
	return lag{}
}
