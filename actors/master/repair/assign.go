package repair

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// assignment is a step that the planner has given to a job. Only Settle and Check steps, which make a disk work, get an
// id and are kept in Repair.copies. They count against the limits of the plan until the job reports their end.
type assignment struct {
	replication.Step
	id, replicaGen uint64
	copied         uint64 // bytes
}

const (
	settlePauseMax = 5 * time.Minute
	// failureKept is how long a failure is remembered after that delay, to see whether the next try fails, too.
	failureKept = time.Minute
)

// assignSteps adds the new steps of the plan, and those still in progress, to the work of their jobs.
func (r *Repair) assignSteps(now time.Time, work map[uint64]*messages.JobWork) {
	add := func(s *assignment) {
		// Offline lists the members that the step reads only as a last resort. RowIndex is the log index at which the
		// row was read. With it, a disk rejects a delayed order that would trim a copy which has grown since.
		work[s.JobID].Steps = append(work[s.JobID].Steps, &messages.JobStep{
			Id: s.id, Kind: uint32(s.Kind), Volume: r.rows[s.Volume], Disk: s.Disk, Why: s.Why, CopiedBytes: s.copied,
			Fragment: s.Fragment, Offline: slices.DeleteFunc(r.rows[s.Volume].Nodes(), r.isOnline),
			RowIndex: r.status.GetApplied(),
		})
	}
	for _, s := range r.output.Steps {
		key := replication.Copy{Volume: s.Volume, Disk: s.Disk}
		if s.Kind == replication.RemoveReplica {
			// The disk's report of free space is about to be outdated; see onScores.
			r.usageChangedAt[s.Disk] = now
		}
		// A change of members is sent once and not tracked. If it fails, a later plan has it again. For the other
		// steps, a copy that is in progress keeps its assignment and its id, so that the job does not take it for a new
		// step.
		if s.Kind == replication.AddReplica || s.Kind == replication.RemoveReplica {
			add(&assignment{Step: s})
		} else if r.copies[key] == nil {
			r.lastStepID++
			r.copies[key] = &assignment{s, r.lastStepID, r.rows[s.Volume].MemberOn(s.Disk).GetReplicaGen(), 0}
		}
	}
	for _, a := range r.assignments() {
		add(a)
	}
}

// assignments returns the steps in progress, oldest first.
func (r *Repair) assignments() []*assignment {
	return slices.SortedFunc(maps.Values(r.copies), func(a, b *assignment) int { return cmp.Compare(a.id, b.id) })
}

func (r *Repair) onStepReport(ctx *runtime.Context, m *messages.StepReport) {
	if remote(ctx) {
		return
	}
	key := replication.Copy{Volume: m.Volume, Disk: m.Disk}
	// The copy has just been read or written in full. For a while, the plan may remove another copy without checking
	// this one first.
	if m.SoundReplicaGen != 0 {
		r.verified[key] = verifiedCopy{m.SoundReplicaGen, ctx.Now()}
	}
	if m.UsageChanged {
		r.usageChangedAt[m.Disk] = ctx.Now()
	}
	// The id keeps a late report from ending a newer attempt at the same copy.
	if a := r.copies[key]; a != nil && a.id == m.EndedStep {
		delete(r.copies, key)
		check := a.Kind == replication.Check
		// A Settle step of a suspended job ends with an error because it gets no more bandwidth. That is no fault of
		// the copy, and must not delay it when the job resumes.
		if m.Error != nil && (check || !r.isSuspended(a.JobID)) {
			r.fail(ctx, key, check, m.Error.Err(a.Kind.String()))
		}
	}
	// A report that names no copy deletes nothing here, and only requests a new plan.
	if m.Succeeded {
		delete(r.failed, key)
		r.startRound(ctx)
	}
}

// fail records that a copy could not be settled or checked. It is tried again after a pause that doubles each time. An
// overloaded disk, or one that follows a newer master, says nothing about the copy, and causes no pause.
func (r *Repair) fail(ctx *runtime.Context, key replication.Copy, check bool, err error) {
	switch model.CodeOf(err) {
	case model.CodeOverloaded:
		return
	case model.CodeStaleEpoch:
		ctx.Log().Warn("a worker follows a newer master", "disk", key.Disk, "error", err)
		return
	}
	x := r.failed[key]
	if x == nil {
		x = &failure{}
		r.failed[key] = x
	}
	x.times++
	pause := min(settlePause.Get(ctx)<<min(x.times-1, 5), settlePauseMax)
	x.reason = err.Error()
	x.retryAt = ctx.Now().Add(pause)
	x.isCheck = check
	ctx.Log().Warn("a copy is not whole yet", "volume", key.Volume, "disk", key.Disk, "error", err, "again_in", pause)
}

// isSuspended reports whether a job is paused or aborted. Its copies stop where they are, and that is no failure.
func (r *Repair) isSuspended(job uint64) bool {
	return r.job(job).GetState() == messages.JobState_PAUSED || r.job(job).Aborted()
}

// underWay returns the copies of a job that are in progress.
func (r *Repair) underWay(job uint64) (out []*messages.PlannedMove) {
	for _, a := range r.assignments() {
		if a.JobID == job {
			out = append(out, &messages.PlannedMove{
				Volume: a.Volume, From: a.From, To: a.Disk, Bytes: a.Bytes, Why: "in progress",
			})
		}
	}
	return out
}
