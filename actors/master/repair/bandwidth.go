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

// holdInterval is how often a request that yields to a repair is decided again.
const holdInterval = 500 * time.Millisecond

// bandwidthRequest is an unanswered AskBandwidth. It is also the message that ends a holdInterval.
type bandwidthRequest struct {
	to      *actor.PID
	m       *messages.AskBandwidth
	key     bandwidthKey
	arrived time.Time
}

// grantDue fires when a delayed grant of bandwidth is due.
type grantDue struct {
	bandwidthRequest
	bytes uint64
}

// bandwidthKey identifies a request for bandwidth. A worker that waits long repeats it under the same number.
type bandwidthKey struct {
	address, actor string
	request        uint64
}

func (r *Repair) onAskBandwidth(ctx *runtime.Context, m *messages.AskBandwidth) {
	if a := r.copies[replication.Copy{Volume: m.Volume, Disk: m.Disk}]; a != nil {
		// The request doubles as the progress report of a copy, which reaches its job with the next JobWork.
		a.copied = m.CopiedBytes
	}
	key := bandwidthKey{ctx.Sender().GetAddress(), ctx.Sender().GetId(), m.Header.GetRequest()}
	// If the job was suspended meanwhile, a repeated request is refused now, and does not wait for its scheduled reply.
	if r.waiting[key] && !r.isSuspended(m.Job) {
		return // a duplicate; the reply is already scheduled
	}
	r.waiting[key] = true
	r.decideBandwidth(ctx, bandwidthRequest{ctx.Sender(), m, key, ctx.Now()})
}

// decideBandwidth grants bytes to a job as soon as the limits of the cluster, the job and the receiving nodes allow it.
// It refuses a job that is paused or aborted. A finished job may still have a late copy, which continues.
func (r *Repair) decideBandwidth(ctx *runtime.Context, q bandwidthRequest) {
	m := q.m
	j := r.job(q.m.Job)
	switch {
	case r.status == nil:
		r.refuseBandwidth(ctx, q,
			model.Errorf(model.CodeUnavailable, "ask for bandwidth", "the master has just started; ask again"))
		return
	case r.isSuspended(m.Job):
		r.refuseBandwidth(ctx, q,
			model.Errorf(model.CodeUnavailable, "ask for bandwidth", "job %d is paused or was aborted", m.Job))
		return
	}
	settings := r.cluster().GetSettings()
	bytes := m.Bytes
	rates := pace.Rates{
		Cluster: settings.GetBackgroundBytesPerSecond(), Job: j.GetBytesPerSecond(),
		Node: settings.GetNodeBackgroundBytesPerSecond(),
	}
	// The receivers are not chosen yet, so the grant counts against the limit of every node, and is kept small.
	if m.AnyNode {
		bytes = min(bytes, pace.Piece(rates.Cluster, rates.Job, rates.Node))
	}
	kind := j.GetKind()
	yields := kind == messages.JobKind_COMPACTION || kind == messages.JobKind_CONVERSION ||
		kind == messages.JobKind_IMAGE // which any reader can start
	// While a repair waits for bandwidth, these jobs get only a share of it. A request for 0 bytes is exempt: it only
	// names the receivers of bytes that were granted earlier.
	if yields && bytes > 0 && r.precedence.HoldsRecords(ctx.Now(), rates) {
		r.yieldToRepair(ctx, q)
		return
	}
	var received map[string]uint64
	if rates.Node != 0 {
		received = r.receivers(m, bytes)
	}
	wait, ok := r.budget.Take(ctx.Now(), rates, m.Job, bytes, received)
	// These two kinds restore missing copies. Their wait is what makes HoldsRecords above hold back the others.
	if kind == messages.JobKind_REPAIR || kind == messages.JobKind_EVACUATION {
		r.precedence.RepairWaits(ctx.Now(), wait)
	}
	if !ok {
		r.refuseBandwidth(ctx, q,
			model.Errorf(model.CodeOverloaded, "ask for bandwidth", "the limit is used up for %v",
				wait.Round(time.Second)))
		return
	}
	if yields {
		r.precedence.RecordGranted(ctx.Now(), bytes)
	}
	due := grantDue{q, bytes}
	if wait > 0 {
		ctx.After(wait, due)
		return
	}
	r.onGrantDue(ctx, due)
}

// yieldToRepair holds a request for up to pace.MaxWait. After an immediate refusal, the compactor would ask for all
// other records of its volumes without a pause.
func (r *Repair) yieldToRepair(ctx *runtime.Context, q bandwidthRequest) {
	if ctx.Now().Sub(q.arrived) < pace.MaxWait {
		ctx.After(holdInterval, q)
		return
	}
	r.refuseBandwidth(ctx, q, model.Errorf(model.CodeOverloaded, "ask for bandwidth", "a repair goes first"))
}

// receivers returns how many bytes each node may receive under a grant. A request names one disk, or the members of a
// volume with the bytes of each, or has AnyNode because its receivers are not chosen yet.
func (r *Repair) receivers(m *messages.AskBandwidth, bytes uint64) map[string]uint64 {
	switch {
	case m.Disk != "":
		return map[string]uint64{messages.NodeOf(m.Disk): bytes}
	case !m.AnyNode:
		byNode := make(map[string]uint64, len(m.MemberBytes))
		for disk, n := range m.MemberBytes { // sums: the order does not matter
			byNode[messages.NodeOf(disk)] += n
		}
		return byNode
	}
	all := make(map[string]uint64, len(r.status.WorkerNodes))
	for _, node := range r.status.WorkerNodes {
		all[node] = bytes
	}
	return all
}

func (r *Repair) refuseBandwidth(ctx *runtime.Context, q bandwidthRequest, err error) {
	delete(r.waiting, q.key)
	ctx.Send(q.to, &messages.BandwidthGranted{
		Header: messages.ReplyHeader(q.m.Header), Job: q.m.Job, Volume: q.m.Volume, Error: messages.FromError(err),
	})
}

func (r *Repair) onGrantDue(ctx *runtime.Context, d grantDue) {
	delete(r.waiting, d.key)
	// This list only serves to show the rate of an active job. The grant itself is sent in any case.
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
