package disk

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/messages"
)

// peer is the disk's handle of one pipeline.
type peer struct {
	pid  *actor.PID
	lags atomic.Pointer[map[stream]lag]
}

var noLags map[stream]lag

type pipelinesDue struct{}

// reconcilePipelines runs a pipeline for each disk that follows a volume of this disk, and stops the others. A lost
// peer stops its volumes, and thereby its pipeline.
func (d *Disk) reconcilePipelines(ctx *runtime.Context) {
	var wanted []string
	for _, id := range slices.Sorted(maps.Keys(d.open)) {
		if o := d.open[id]; o.writable {
			wanted = append(wanted, o.followers...)
		}
	}
	for _, disk := range slices.Sorted(maps.Keys(d.peers)) {
		if !slices.Contains(wanted, disk) {
			// The entry stays until onTerminated, because no new pipeline can be spawned under the same name before
			// that.
			ctx.Stop(d.peers[disk].pid)
		}
	}
	for _, disk := range wanted {
		if d.peers[disk] == nil {
			p := &peer{}
			cfg := d.cfg
			p.lags.Store(&noLags)
			p.pid = ctx.Spawn(pipelineName(disk), func() runtime.Actor {
				p.lags.Store(&noLags)
				return &pipeline{
					peer: disk, diskPath: messages.DiskPath(cfg.ID), ackTimeout: cfg.AppendTimeout, lags: &p.lags,
					progressAt: make(map[uint64]time.Time),
				}
			})
			d.peers[disk] = p
		}
	}
}

func pipelineName(disk string) string { return "pipeline/" + disk }

// onTerminated frees the name of a stopped pipeline, which a new volume may already need. It reconciles through a
// timer, because a disk that is itself stopping or restarting must not spawn, and gets no timers.
func (d *Disk) onTerminated(ctx *runtime.Context, m *actor.Terminated) {
	maps.DeleteFunc(d.peers, func(_ string, p *peer) bool { return p.pid.Equal(m.Who) })
	ctx.After(0, pipelinesDue{})
}

// lagOf returns how far a follower was behind at the last check of its pipeline.
func (d *Disk) lagOf(disk string, s stream) lag {
	if p := d.peers[disk]; p != nil {
		return (*p.lags.Load())[s]
	}
	return lag{}
}
