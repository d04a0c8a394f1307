package repair

import (
	"cmp"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/proto"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/durability"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/shortage"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// operatorRequest is a request of an operator that is answered after the next read of the catalog, so that the answer
// includes all that was logged before.
type operatorRequest func(*runtime.Context)

// maxWaitingRequests bounds the requests that wait for one read.
const maxWaitingRequests = 1000

// maxPlanShown bounds the moves of one answer.
const maxPlanShown = 1000

// receiveRequest handles the requests of operators.
func (r *Repair) receiveRequest(ctx *runtime.Context, msg any) {
	switch m := msg.(type) {
	case *messages.StartRebalance:
		later(r, ctx, m, r.onStartRebalance)
	case *messages.StartScrub:
		later(r, ctx, m, r.onStartScrub)
	case *messages.StartRewrite:
		later(r, ctx, m, r.onStartRewrite)
	case *messages.DrainWorker:
		later(r, ctx, m, r.onDrain)
	case *messages.DrainHost:
		later(r, ctx, m, r.onDrainHost)
	case *messages.ChangeMaintenance:
		afterLog(r, ctx, m, r.onChangeMaintenance)
	case *messages.ListMaintenance:
		afterLog(r, ctx, m, r.onListMaintenance)
	case *messages.WhatIf:
		afterLog(r, ctx, m, r.onWhatIf)
	case *messages.RemoveNode:
		afterLog(r, ctx, m, r.onRemove)
	case *messages.NetworkStatus:
		r.network = m
	case *messages.DescribeLogReply:
		r.onLog(ctx, m)
	case *messages.ListJobs:
		later(r, ctx, m, r.onListJobs)
	case *messages.ChangeJob:
		later(r, ctx, m, r.onChangeJob)
	case *messages.DescribeReplication:
		later(r, ctx, m, r.onDescribeReplication)
	case *messages.ChangeTier:
		later(r, ctx, m, r.onChangeTier)
	case *messages.ChangeSettings:
		later(r, ctx, m, r.onChangeSettings)
	}
}

// later keeps a request until the catalog has been read. Above maxWaitingRequests it is dropped; the gateway applies a
// separate timeout.
func later[M any](r *Repair, ctx *runtime.Context, m M, handle func(*runtime.Context, *actor.PID, M)) {
	if len(r.operatorRequests) >= maxWaitingRequests {
		return
	}
	to := ctx.Sender()
	r.operatorRequests = append(r.operatorRequests, func(ctx *runtime.Context) { handle(ctx, to, m) })
	// Only the first request starts a round. A new round supersedes the previous one, so a stream of requests could
	// otherwise keep any from finishing.
	if len(r.operatorRequests) == 1 {
		r.startRound(ctx)
	}
}

// change logs the command of an operator. If it takes effect, change calls then after the next read of the catalog.
// Otherwise it calls then immediately, with the error.
func (r *Repair) change(
	ctx *runtime.Context, op string, cmd *messages.Command, then func(ctx *runtime.Context, id uint64, err error),
) {
	r.Propose(ctx, cmd, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if err := propose.Failure(op, o); err != nil {
			then(ctx, 0, err)
			return
		}
		r.operatorRequests = append(r.operatorRequests, func(ctx *runtime.Context) { then(ctx, o.Result.GetId(), nil) })
		r.startRound(ctx)
	})
}

func (r *Repair) answerRequests(ctx *runtime.Context) {
	asks := r.operatorRequests
	r.operatorRequests = nil
	for _, answer := range asks {
		answer(ctx)
	}
}

func (r *Repair) onStartRebalance(ctx *runtime.Context, to *actor.PID, m *messages.StartRebalance) {
	if err := r.denyRebalance(); err != nil {
		ctx.Send(to, &messages.StartJobReply{Header: messages.ReplyHeader(m.Header), Error: messages.FromError(err)})
		return
	}
	if m.DryRun {
		r.draft(ctx, to, m.Header, m.BytesPerSecond, replication.JobKey{Kind: messages.JobKind_REBALANCE})
		return
	}
	job := &messages.CreateJob{Kind: messages.JobKind_REBALANCE, BytesPerSecond: m.BytesPerSecond}
	r.logJob(ctx, to, m.Header, job, nil)
}

// draft answers a dry run: what a job would do, and how long that takes at its limit.
func (r *Repair) draft(
	ctx *runtime.Context, to *actor.PID, h *messages.Header, bytesPerSecond uint64, jobs ...replication.JobKey,
) {
	// Draining a host can leave a single one, and then disks become the failure domain of the plan.
	cluster, _ := r.whileDraining(jobs)
	in := r.input(ctx)
	in.SingleHost = cluster.SingleHost
	moves, bytes, blockers := replication.DryRun(in, jobs...)
	reply := &messages.StartJobReply{
		Header: messages.ReplyHeader(h), PlanBytes: bytes, PlanItems: uint64(len(moves)),
		Blockers: firstOf(blockers, 16), Warnings: r.lacksWithout(ctx, jobs...),
	}
	for _, mv := range firstOf(moves, maxPlanShown) {
		reply.Plan = append(reply.Plan, &messages.PlannedMove{
			Volume: mv.Volume, From: mv.From, To: mv.To, Bytes: mv.Bytes, Why: mv.Why,
		})
	}
	// The lower of the two limits applies, and 0 means none. Without any limit there is no estimate.
	limit := r.cluster().GetSettings().GetBackgroundBytesPerSecond()
	if bytesPerSecond > 0 && (limit == 0 || bytesPerSecond < limit) {
		limit = bytesPerSecond
	}
	if limit > 0 {
		reply.EstimateSeconds = float64(bytes) / float64(limit)
	}
	ctx.SendBulk(to, reply)
}

// lacksWithout returns the warnings for some drains: the shortages of workers that they would add, the warnings of
// their plan, and a lack of space for their copies.
func (r *Repair) lacksWithout(ctx *runtime.Context, drains ...replication.JobKey) []string {
	cluster, workers := r.whileDraining(drains)
	after := warning.Texts(shortage.Of(cluster, r.status.WorkerNodes, workers))
	in := r.input(ctx)
	in.SingleHost = cluster.SingleHost
	return slices.Concat(shortage.New(r.lacks(), after), replication.DrainWarnings(in, drains...),
		r.spaceWarnings(drains))
}

// whileDraining returns the rows of the cluster and of the workers as they would be during some drains.
func (r *Repair) whileDraining(drains []replication.JobKey) (*messages.ClusterRow, []*messages.WorkerRow) {
	workers := slices.Clone(r.status.Workers)
	for _, key := range drains {
		node := messages.NodeOf(key.Subject)
		if i := slices.Index(r.status.WorkerNodes, node); i >= 0 {
			w := proto.CloneOf(workers[i])
			workers[i] = w
			// This adds a row for the data directory if it takes volumes and has none, so that it can be marked.
			w.Disks = w.ContentDisks(node)
			// The drain of a worker marks the worker and all its disks. That of one disk marks only the disk.
			w.Draining = w.Draining || !key.OneDisk
			for _, d := range w.Disks {
				d.Draining = d.Draining || key.Covers(d.Id)
			}
		}
	}
	cluster := proto.CloneOf(r.cluster())
	byNode := make(map[string]*messages.WorkerRow, len(workers))
	for i, w := range workers {
		byNode[r.status.WorkerNodes[i]] = w
	}
	// The catalog derives this field from the workers that are not draining, so it must be derived again here.
	cluster.SingleHost = durability.IsSingleHost(cluster.Settings, byNode)
	return cluster, workers
}

// lacks returns the cluster's current shortages.
func (r *Repair) lacks() []string {
	return warning.Texts(shortage.Of(r.cluster(), r.status.WorkerNodes, r.status.Workers))
}

func (r *Repair) onDrain(ctx *runtime.Context, to *actor.PID, m *messages.DrainWorker) {
	key := replication.JobKey{Kind: messages.JobKind_DRAIN, Subject: cmp.Or(m.Disk, m.Node), OneDisk: m.Disk != ""}
	w := r.workerOf(key.Subject)
	noun := "worker"
	known := slices.Contains(r.status.WorkerNodes, m.Node)
	draining := w.GetDraining()
	if key.OneDisk {
		noun = "disk"
		known = w.Disk(m.Disk) != nil
		draining = w.Disk(m.Disk).GetDraining()
	}
	refuse := func(code model.Code, format string, args ...any) {
		r.replyJob(ctx, to, m.Header, 0, nil, model.Errorf(code, "drain", format, args...))
	}
	switch {
	case !known:
		refuse(model.CodeNotFound, "there is no %s %s", noun, key.Subject)
	case m.DryRun:
		r.draft(ctx, to, m.Header, 0, key)
	// Only a request for one disk can match: the disk has no separate drain, but its whole worker is being drained.
	case m.Cancel && !draining && w.Draining:
		refuse(model.CodeConflict, "%s is drained with its worker; cancel that drain", key.Subject)
	case m.Cancel && !draining:
		refuse(model.CodeConflict, "%s is not being drained", key.Subject)
	case m.Cancel:
		// A cancellation returns no job id, and the job is no longer active afterwards, so look it up now.
		id := r.jobID(key)
		r.change(ctx, "start a job", cancelDrain(key),
			func(ctx *runtime.Context, _ uint64, err error) { r.replyJob(ctx, to, m.Header, id, nil, err) })
	default:
		job := &messages.CreateJob{Kind: key.Kind, Subject: key.Subject, OneDisk: key.OneDisk}
		r.logJob(ctx, to, m.Header, job, r.lacksWithout(ctx, key))
	}
}

func (r *Repair) onStartScrub(ctx *runtime.Context, to *actor.PID, m *messages.StartScrub) {
	job := &messages.CreateJob{Kind: messages.JobKind_SCRUB, BytesPerSecond: m.BytesPerSecond}
	r.logJob(ctx, to, m.Header, job, nil)
}

func (r *Repair) onStartRewrite(ctx *runtime.Context, to *actor.PID, m *messages.StartRewrite) {
	job := &messages.CreateJob{Kind: messages.JobKind_REWRITE, BytesPerSecond: m.BytesPerSecond}
	r.logJob(ctx, to, m.Header, job, nil)
}

func (r *Repair) logJob(
	ctx *runtime.Context, to *actor.PID, h *messages.Header, job *messages.CreateJob, warnings []string,
) {
	r.change(ctx, "start a job", operatorJob(job),
		func(ctx *runtime.Context, id uint64, err error) { r.replyJob(ctx, to, h, id, warnings, err) })
}

func operatorJob(job *messages.CreateJob) *messages.Command {
	job.Cause = "asked for by an operator"
	return &messages.Command{Kind: &messages.Command_CreateJob{CreateJob: job}}
}

func cancelDrain(key replication.JobKey) *messages.Command {
	set := &messages.SetDraining{Node: messages.NodeOf(key.Subject), Cause: "cancelled by an operator"}
	if key.OneDisk {
		set.Disk = key.Subject
	}
	return &messages.Command{Kind: &messages.Command_SetDraining{SetDraining: set}}
}

// replyJob answers with a job, or with err if that is not nil.
func (r *Repair) replyJob(
	ctx *runtime.Context, to *actor.PID, h *messages.Header, id uint64, warnings []string, err error,
) {
	if err != nil {
		ctx.Send(to, &messages.StartJobReply{Header: messages.ReplyHeader(h), Error: messages.FromError(err)})
		return
	}
	reply := &messages.StartJobReply{Header: messages.ReplyHeader(h), Warnings: warnings}
	if j := r.job(id); j != nil {
		reply.Job = r.info(ctx.Now(), j)
	}
	ctx.SendBulk(to, reply)
}

func (r *Repair) onListJobs(ctx *runtime.Context, to *actor.PID, m *messages.ListJobs) {
	reply := &messages.ListJobsReply{Header: messages.ReplyHeader(m.Header)}
	for _, j := range r.status.Jobs {
		if (m.Id == 0 || j.Id == m.Id) && (m.Kind == 0 || j.Kind == m.Kind) {
			reply.Jobs = append(reply.Jobs, r.info(ctx.Now(), j))
		}
	}
	if m.Id != 0 && len(reply.Jobs) == 0 {
		reply.Error = messages.FromError(model.Errorf(model.CodeNotFound, "list jobs",
			"there is no job %d; the last %d that ended are kept", m.Id, storage.MaxEndedJobs))
	}
	ctx.SendBulk(to, reply)
}

func (r *Repair) onChangeJob(ctx *runtime.Context, to *actor.PID, m *messages.ChangeJob) {
	r.change(ctx, "change a job", &messages.Command{Kind: &messages.Command_ChangeJobState{
		ChangeJobState: &messages.ChangeJobState{Id: m.Id, To: m.To, Cause: "asked for by an operator"},
	}}, func(ctx *runtime.Context, _ uint64, err error) {
		if h := messages.ReplyHeader(m.Header); err != nil {
			ctx.Send(to, &messages.ListJobsReply{Header: h, Error: messages.FromError(err)})
			return
		}
		r.onListJobs(ctx, to, &messages.ListJobs{Header: m.Header, Id: m.Id})
	})
}

func (r *Repair) onDescribeReplication(ctx *runtime.Context, to *actor.PID, m *messages.DescribeReplication) {
	reply := &messages.DescribeReplicationReply{
		Header: messages.ReplyHeader(m.Header), PendingOperations: uint64(len(r.copies)),
	}
	for i := range r.output.Tiers {
		d := &r.output.Tiers[i]
		reply.Tiers = append(reply.Tiers, &messages.TierReplication{
			Tier: uint32(i + 1), Open: uint64(d.Open), Sealed: uint64(d.Sealed), Retiring: uint64(d.Retiring),
			Degraded: uint64(d.Degraded), DebtBytes: d.DebtBytes,
			OldestDebtSeconds: r.debtAge(ctx.Now(), i), Stranded: uint64(d.Stranded), Lost: uint64(d.Lost),
			Followers: r.lag(uint32(i + 1)), Narrow: uint64(d.Narrow), NarrowReason: d.NarrowReason,
		})
		// Pending are the copies in progress, counted above, and one for each volume that lacks a copy.
		reply.PendingOperations += uint64(d.Degraded)
	}
	ctx.SendBulk(to, reply)
}

// debtAge returns how long a tier has lacked copies, as this master has seen it.
func (r *Repair) debtAge(now time.Time, tier int) float64 {
	if r.inDebtSince[tier].IsZero() {
		return 0
	}
	return now.Sub(r.inDebtSince[tier]).Seconds()
}

// noteDebt records since when each tier has lacked copies.
func (r *Repair) noteDebt(now time.Time) {
	for i := range r.output.Tiers {
		switch {
		case r.output.Tiers[i].DebtBytes == 0:
			r.inDebtSince[i] = time.Time{}
		case r.inDebtSince[i].IsZero():
			r.inDebtSince[i] = now
		}
	}
}

// lag returns how far the followers of a tier are behind, as reported by the coordinator.
func (r *Repair) lag(tier uint32) []*messages.FollowerLag {
	for _, t := range r.lags.GetTiers() {
		if t.Tier == tier {
			return t.Followers
		}
	}
	return nil
}

// denyRebalance refuses a rebalance if the licence lacks it; repair, evacuation and drain are no part of that feature.
func (r *Repair) denyRebalance() error {
	return license.Of(r.cluster().GetLicense()).Deny(license.AutoRebalance).Err("start a rebalance")
}

func firstOf[T any](list []T, limit int) []T { return list[:min(len(list), limit)] }
