package repair

import (
	"fmt"
	"maps"
	"slices"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// driveScrubs advances each active scrub job until all reachable workers have checked their copies.
func (r *Repair) driveScrubs(ctx *runtime.Context) {
	for _, j := range r.status.Jobs {
		if j.Kind == messages.JobKind_SCRUB && j.Active() {
			r.driveScrub(ctx, j)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.scrubs)) {
		if !r.job(id).Active() {
			r.endScrubs(ctx, id)
			delete(r.scrubs, id)
		}
	}
}

// endScrubs stops the workers that still check copies for a job that was cancelled.
func (r *Repair) endScrubs(ctx *runtime.Context, job uint64) {
	for _, node := range r.status.WorkerNodes {
		if reply := r.scrubs[job][node]; reply != nil && !reply.Finished {
			ctx.Request(ctx.Runtime().Peer(model.NodeID(node), r.cfg.WorkerPath),
				&messages.ScrubCopies{Header: r.header(), Job: job, Pause: true})
		}
	}
}

func (r *Repair) driveScrub(ctx *runtime.Context, j *messages.JobRow) {
	seen := r.scrubs[j.Id]
	if seen == nil {
		seen = make(map[string]*messages.ScrubCopiesReply)
		r.scrubs[j.Id] = seen
	}
	var found []string
	total, done, waiting, nodes := uint64(0), uint64(0), uint64(0), uint64(0)
	for i, node := range r.status.WorkerNodes {
		if r.status.Workers[i].State == messages.WorkerState_LEFT {
			continue
		}
		nodes++
		reply := seen[node]
		total, done = total+reply.GetTotalBytes(), done+reply.GetDoneBytes()
		if reply.GetDamaged() > 0 {
			found = append(found,
				fmt.Sprintf(
					"%d damaged copies were found on %s; each is replaced from an intact copy, if one exists",
					reply.Damaged, node))
		}
		switch {
		case reply.GetFinished():
			continue
		case r.status.Workers[i].State >= messages.WorkerState_UNREACHABLE:
			found = append(found, node+" is away; its copies are not checked now")
			continue
		}
		waiting++
		if !r.reached(node) { // this master is new and has no report of it yet
			found = append(found, node+" has not reported to this master yet")
			continue
		}
		ctx.Request(ctx.Runtime().Peer(model.NodeID(node), r.cfg.WorkerPath), &messages.ScrubCopies{
			Header: r.header(), Job: j.Id, BytesPerSecond: j.BytesPerSecond, Pause: j.State == messages.JobState_PAUSED,
		})
	}
	t := r.tallyOf(j)
	t.totalBytes, t.doneBytes = max(t.totalBytes, total), done
	t.totalItems, t.doneItems = max(t.totalItems, nodes), nodes-waiting
	if waiting == 0 {
		r.endJob(ctx, j, found)
		return
	}
	r.reportJob(ctx, j, found, nil)
}

func (r *Repair) onScrubbed(m *messages.ScrubCopiesReply) {
	if seen := r.scrubs[m.Job]; seen != nil && m.Error == nil {
		seen[m.Node] = m
	}
}
