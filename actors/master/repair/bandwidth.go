package repair

import (
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/pace"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// grantDue fires when a delayed grant of bandwidth is due.
type grantDue struct {
	to    *actor.PID
	m     *messages.AskBandwidth
	key   bandwidthKey
	bytes uint64
}

// bandwidthKey identifies a request for bandwidth. A worker that waits long repeats it under the same number.
type bandwidthKey struct {
	address, actor string
	request        uint64
}

// onAskBandwidth grants bytes to a job as soon as the limits of the cluster, the job and the receiving nodes allow it.
// It refuses a job that is paused or aborted. A finished job may still have a late copy, which continues.
func (r *Repair) onAskBandwidth(ctx *runtime.Context, m *messages.AskBandwidth) {
	if a := r.copies[replication.Copy{Volume: m.Volume, Node: m.Node}]; a != nil {
		a.copied = m.CopiedBytes
	}
	j := r.job(m.Job)
	switch {
	case r.status == nil:
		r.refuseBandwidth(ctx, m,
			model.Errorf(model.CodeUnavailable, "ask for bandwidth", "the master has just started; ask again"))
		return
	case r.isSuspended(m.Job):
		r.refuseBandwidth(ctx, m,
			model.Errorf(model.CodeUnavailable, "ask for bandwidth", "job %d is paused or was aborted", m.Job))
		return
	}
	key := bandwidthKey{ctx.Sender().GetAddress(), ctx.Sender().GetId(), m.Header.GetRequest()}
	if r.waiting[key] {
		return // a duplicate; the grant is already scheduled
	}
	settings, bytes := r.cluster().GetSettings(), m.Bytes
	rates := pace.Rates{
		Cluster: settings.GetBackgroundBytesPerSecond(), Job: j.GetBytesPerSecond(),
		Node: settings.GetNodeBackgroundBytesPerSecond(),
	}
	if m.AnyNode {
		bytes = min(bytes, pace.Piece(rates.Cluster, rates.Job, rates.Node))
	}
	kind := j.GetKind()
	movesRecords := kind == messages.JobKind_COMPACTION || kind == messages.JobKind_CONVERSION
	if movesRecords && !r.precedence.AdmitRecord(ctx.Now(), rates, bytes) {
		r.refuseBandwidth(ctx, m, model.Errorf(model.CodeOverloaded, "ask for bandwidth", "a repair goes first"))
		return
	}
	var received map[string]uint64
	if rates.Node != 0 {
		received = r.receivers(m, bytes)
	}
	wait, ok := r.budget.Take(ctx.Now(), rates, m.Job, bytes, received)
	if kind == messages.JobKind_REPAIR || kind == messages.JobKind_EVACUATION {
		r.precedence.RepairWaits(ctx.Now(), wait)
	}
	if !ok {
		r.refuseBandwidth(ctx, m,
			model.Errorf(model.CodeOverloaded, "ask for bandwidth", "the limit is used up for %v",
				wait.Round(time.Second)))
		return
	}
	due := grantDue{to: ctx.Sender(), m: m, key: key, bytes: bytes}
	if wait > 0 {
		r.waiting[key] = true
		ctx.After(wait, due)
		return
	}
	r.onGrantDue(ctx, due)
}

// receivers returns how many bytes each node may receive under a grant.
func (r *Repair) receivers(m *messages.AskBandwidth, bytes uint64) map[string]uint64 {
	switch {
	case m.Node != "":
		return map[string]uint64{m.Node: bytes}
	case !m.AnyNode:
		return m.MemberBytes
	}
	all := make(map[string]uint64, len(r.status.WorkerNodes))
	for _, node := range r.status.WorkerNodes {
		all[node] = bytes
	}
	return all
}

func (r *Repair) refuseBandwidth(ctx *runtime.Context, m *messages.AskBandwidth, err error) {
	ctx.Reply(&messages.BandwidthGranted{
		Header: messages.ReplyHeader(m.Header), Job: m.Job, Volume: m.Volume, Error: messages.FromError(err),
	})
}

func (r *Repair) onGrantDue(ctx *runtime.Context, d grantDue) {
	delete(r.waiting, d.key)
	if r.job(d.m.Job).Active() {
		r.granted[d.m.Job] = append(r.recentGrants(ctx.Now(), d.m.Job), grant{ctx.Now(), d.bytes})
	}
	ctx.Send(d.to, &messages.BandwidthGranted{
		Header: messages.ReplyHeader(d.m.Header), Job: d.m.Job, Volume: d.m.Volume, Bytes: d.bytes,
	})
}

// grant is bandwidth that a job has received.
type grant struct {
	at    time.Time
	bytes uint64
}

// recentGrants returns a job's grants within rateOver.
func (r *Repair) recentGrants(now time.Time, job uint64) []grant {
	list := r.granted[job]
	for len(list) > 0 && now.Sub(list[0].at) > rateOver {
		list = list[1:]
	}
	return list
}
