package repair

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/compaction"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

const (
	// unevenEvery is the number of ticks between two checks whether the disks need a rebalance.
	unevenEvery = 10
	// rateOver is the span over which a job's rate is measured.
	rateOver = 10 * time.Second
)

// jobID returns the id of the active job with this key, or 0.
func (r *Repair) jobID(key replication.JobKey) uint64 {
	for _, j := range r.status.GetJobs() {
		if replication.KeyOf(j) == key && j.Active() {
			return j.Id
		}
	}
	return 0
}

func (r *Repair) job(id uint64) *messages.JobRow {
	for _, j := range r.status.GetJobs() {
		if j.Id == id {
			return j
		}
	}
	return nil
}

// driveJobs creates the jobs that the plan needs, and sends the work of all active jobs to the master.
func (r *Repair) driveJobs(ctx *runtime.Context) {
	// The first entry has no row. It collects the steps with job id 0, which the actor named settle executes.
	run := &messages.RunJobs{Jobs: []*messages.JobWork{{Cluster: r.cluster()}}}
	work := map[uint64]*messages.JobWork{0: run.Jobs[0]}
	for _, j := range r.status.Jobs {
		if !j.Active() {
			continue
		}
		w := &messages.JobWork{Job: j, Done: slices.Contains(r.output.Done, j.Id), Cluster: r.cluster()}
		if j.Kind == messages.JobKind_SCRUB {
			w.Targets = r.scrubTargets()
		}
		run.Jobs = append(run.Jobs, w)
		work[j.Id] = w
	}
	for _, v := range slices.Concat(r.output.Jobs, r.compaction(), r.conversion()) {
		// A view is the planner's summary of one job's work. One without an id is work for which no job exists yet.
		if w := work[v.ID]; v.ID != 0 {
			w.RemainingBytes = v.RemainingBytes
			w.RemainingItems = v.RemainingItems
			w.Done = v.RemainingItems == 0
			w.Blockers = v.Blockers
			w.Quarantined = v.Quarantined
		} else {
			r.createJob(ctx, v.Key, v.Cause, v.RemainingBytes, v.RemainingItems)
		}
	}
	r.startRebalance(ctx)
	r.searchDueMoves(ctx)
	r.startImages(ctx)
	r.assignSteps(ctx.Now(), work)
	ctx.Request(ctx.Runtime().Local(messages.MasterPath), run)
}

// scrubTargets returns the disks that a scrub must cover. Removed disks are left out, and so are drained ones that are
// empty, because their workers may have closed them.
func (r *Repair) scrubTargets() (out []*messages.ScrubTarget) {
	for i, disk := range r.disks {
		if state := r.diskRows[i].State; !r.retired(i) {
			if r.diskRows[i].Disk(disk).State == messages.DiskState_DISK_FAILED {
				state = messages.WorkerState_UNREACHABLE // the scrub must not wait for it
			}
			out = append(out, &messages.ScrubTarget{Disk: disk, State: state, Reporting: r.reached(disk)})
		}
	}
	return out
}

// onJobCrashed marks a job as failed.
func (r *Repair) onJobCrashed(ctx *runtime.Context, m *messages.JobCrashed) {
	if remote(ctx) {
		return
	}
	// Its steps must not hold the slots for copies that other jobs need.
	maps.DeleteFunc(r.copies, func(_ replication.Copy, a *assignment) bool { return a.JobID == m.Job })
	if j := r.job(m.Job); j.Active() {
		r.endJob(ctx, j, messages.JobState_FAILED, m.Reason)
	}
}

// startRebalance starts an automatic rebalance if the disks are unevenly full.
func (r *Repair) startRebalance(ctx *runtime.Context) {
	key := replication.JobKey{Kind: messages.JobKind_REBALANCE}
	// denyRebalance returns an error if the licence has no rebalance. An automatic one is then skipped silently.
	if r.jobID(key) != 0 || ctx.Now().Before(r.nextRebalanceCheck) || r.denyRebalance() != nil {
		return
	}
	r.nextRebalanceCheck = ctx.Now().Add(unevenEvery * r.cfg.ReconcileTick)
	if wanted, cause := replication.WantsRebalance(r.input(ctx)); wanted {
		r.createJob(ctx, key, cause, 0, 0)
	}
}

// createJob proposes a job, unless one with this key is being created or has failed within retryFailedAfter.
func (r *Repair) createJob(ctx *runtime.Context, key replication.JobKey, cause string, bytes, items uint64) {
	// Abs keeps an end in the far future, from a wrong clock, from blocking the job until then.
	failed := slices.ContainsFunc(r.status.Jobs, func(j *messages.JobRow) bool {
		return j.State == messages.JobState_FAILED && replication.KeyOf(j) == key &&
			ctx.WallClock().Sub(time.UnixMilli(j.EndedUnixMs)).Abs() < retryFailedAfter
	})
	if _, busy := r.creating[key]; busy || failed {
		return
	}
	r.creating[key] = ctx.Now()
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_CreateJob{CreateJob: &messages.CreateJob{
		Kind: key.Kind, Subject: key.Subject, Tier: key.Tier, Cause: clipText(cause), TotalBytes: bytes,
		TotalItems: items, OneDisk: key.OneDisk,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(r.creating, key)
		if propose.TookEffect(ctx, "create a job", o) {
			ctx.Log().Info("a job begins", "job", o.Result.Id, "kind", key.Kind.String(), "subject", key.Subject,
				"cause", cause)
			// The command also succeeds if such a job is active already. It then returns that job, without Created.
			if o.Result.Created {
				r.startRound(ctx) // its steps need not wait for the next tick
			}
		}
	})
}

// compaction returns the view of the compaction job, if one is active or needed. The compactor uses this job's
// bandwidth and waits while it is paused.
func (r *Repair) compaction() []replication.JobView {
	key := replication.JobKey{Kind: messages.JobKind_COMPACTION}
	v := replication.JobView{
		Key: key, ID: r.jobID(key), Cause: "volumes are mostly deleted content, very small, or damaged",
	}
	for _, row := range r.plannedRows {
		// The compactor moves the live records out of RETIRING volumes. An emptied one is no work any more, although
		// pins may keep it for a long time.
		if row.State == messages.VolumeState_RETIRING && !compaction.Emptied(row) {
			v.RemainingBytes += uint64(max(0, row.LiveBytes))
			v.RemainingItems++
			// r.unread has the files that the compactor has failed to read from every copy of the volume.
			if compaction.Damaged(row) || len(r.unread[row.Id]) > 0 {
				v.Blockers = append(v.Blockers, fmt.Sprintf(
					"each copy of volume %d is damaged; %d bytes in it must be moved, and the unreadable ones stay: "+
						"delete the files that cannot be read, or store them again", row.Id, row.LiveBytes))
				v.Blockers = append(v.Blockers, r.unreadIn(row.Id)...)
			}
		}
	}
	if v.ID == 0 && v.RemainingBytes == 0 { // empty volumes are dropped without a job
		return nil
	}
	return []replication.JobView{v}
}

func (r *Repair) onConversionReport(ctx *runtime.Context, m *messages.ConversionReport) {
	if remote(ctx) {
		return
	}
	if r.unconverted = m; m.RemainingBytes > 0 {
		// The report is no log entry, so an idle planner would not notice that a job is needed.
		r.idleUntil = ctx.Now()
	}
}

// conversion is like compaction, for the records that should have another erasure scheme.
func (r *Repair) conversion() []replication.JobView {
	key := replication.JobKey{Kind: messages.JobKind_CONVERSION}
	left := r.unconverted
	j := r.job(r.jobID(key))
	switch {
	case j == nil && left.GetRemainingBytes() == 0:
		return nil
	case left == nil: // the compactor of this master has not reported yet
		// Use the job's row. At least one volume must remain, because driveJobs ends a job without items.
		left = &messages.ConversionReport{
			RemainingBytes: j.TotalBytes - j.DoneBytes, RemainingVolumes: max(1, j.TotalItems-j.DoneItems),
			Blockers: j.Blockers,
		}
	}
	return []replication.JobView{{
		Key: key, ID: j.GetId(), Cause: "records are not stored as their encoding rule says",
		RemainingBytes: left.RemainingBytes, RemainingItems: left.RemainingVolumes, Blockers: left.Blockers,
	}}
}

// info returns a job's row with its current moves, rate and estimated time left.
func (r *Repair) info(now time.Time, j *messages.JobRow) *messages.JobInfo {
	out := &messages.JobInfo{Row: j}
	if !j.Active() {
		return out
	}
	out.Moves = firstOf(r.underWay(j.Id), maxPlanShown)
	if j.State == messages.JobState_PAUSED {
		return out
	}
	for _, g := range r.recentGrants(now, j.Id) {
		out.BytesPerSecond += float64(g.bytes) / rateOver.Seconds()
	}
	if left := j.TotalBytes - min(j.TotalBytes, j.DoneBytes); left > 0 && out.BytesPerSecond > 0 {
		out.EtaSeconds = float64(left) / out.BytesPerSecond
	}
	return out
}
