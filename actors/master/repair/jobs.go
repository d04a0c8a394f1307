package repair

import (
	"fmt"
	"slices"
	"time"

	"tiercel/actors/master/propose"
	"tiercel/actors/runtime"
	"tiercel/cluster/compaction"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// tally is the progress of one job, newer than its row.
type tally struct {
	doneBytes, doneItems   uint64 // by this and earlier masters
	totalBytes, totalItems uint64
	reported               time.Time // when its row was last updated
	moved                  []moved   // recent grants, for the rate
}

// moved is one grant of bandwidth.
type moved struct {
	at    time.Time
	bytes uint64
}

const (
	// reportJobEvery is the minimum interval between two progress entries of a job in the log.
	reportJobEvery = 2 * time.Second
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

// driveJobs creates the jobs that the plan needs, reports their progress, and ends those that have nothing left to do.
func (r *Repair) driveJobs(ctx *runtime.Context) {
	for i := range r.output.Jobs {
		v := &r.output.Jobs[i]
		if v.ID == 0 {
			r.createJob(ctx, v.Key, v.Cause, v.RemainingBytes, v.RemainingItems)
			continue
		}
		if j := r.job(v.ID); j.Active() {
			r.tallyOf(j).leaves(v.RemainingBytes, v.RemainingItems)
			r.reportJob(ctx, j, v.Blockers, v.Quarantined)
		}
	}
	for _, id := range r.output.Done {
		if j := r.job(id); j.Active() {
			t := r.tallyOf(j)
			t.leaves(0, 0)
			r.endJob(ctx, j, nil)
		}
	}
	r.startRebalance(ctx)
	r.driveCompaction(ctx)
	for id := range r.tallies {
		if !r.job(id).Active() {
			delete(r.tallies, id)
			delete(r.budgets, id)
		}
	}
}

// startRebalance starts an automatic rebalance if the disks are unevenly full.
func (r *Repair) startRebalance(ctx *runtime.Context) {
	key := replication.JobKey{Kind: messages.JobKind_REBALANCE}
	if r.jobID(key) != 0 || ctx.Now().Before(r.uneven) || r.denyRebalance() != nil {
		return
	}
	r.uneven = ctx.Now().Add(unevenEvery * r.cfg.ReconcileTick)
	if wanted, cause := replication.WantsRebalance(r.input(ctx)); wanted {
		r.createJob(ctx, key, cause, 0, 0)
	}
}

func (r *Repair) createJob(ctx *runtime.Context, key replication.JobKey, cause string, bytes, items uint64) {
	if _, busy := r.creating[key]; busy {
		return
	}
	r.creating[key] = ctx.Now()
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_CreateJob{CreateJob: &messages.CreateJob{
		Kind: key.Kind, Subject: key.Subject, Tier: key.Tier, Cause: clipText(cause), TotalBytes: bytes,
		TotalItems: items,
	}}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		delete(r.creating, key)
		if propose.TookEffect(ctx, "create a job", o) {
			ctx.Log().Info("a job begins", "job", o.Result.Id, "kind", key.Kind.String(), "subject", key.Subject,
				"cause", cause)
			if o.Result.Created {
				r.readCatalog(ctx) // its steps need not wait for the next tick
			}
		}
	})
}

// tallyOf returns a job's tally, initialized from its row on first use.
func (r *Repair) tallyOf(j *messages.JobRow) *tally {
	t := r.tallies[j.Id]
	if t == nil {
		t = &tally{doneBytes: j.DoneBytes, doneItems: j.DoneItems, totalBytes: j.TotalBytes, totalItems: j.TotalItems}
		r.tallies[j.Id] = t
	}
	return t
}

// leaves sets a job's total to its finished plus its remaining work. Work that became unnecessary, for example because
// a worker returned, shrinks the total and does not count as done.
func (t *tally) leaves(bytes, items uint64) {
	t.totalBytes, t.totalItems = t.doneBytes+bytes, t.doneItems+items
}

// setRemaining updates the progress from the remaining work, for a job in which every decrease counts as done.
func (t *tally) setRemaining(bytes, items uint64) {
	t.totalBytes, t.totalItems = max(t.totalBytes, bytes), max(t.totalItems, items)
	t.doneBytes, t.doneItems = t.totalBytes-bytes, t.totalItems-items
}

// count counts a copy as done by its job. It is called with the outcome or, if the row has the copy before the outcome
// arrives, with the row, so that a job does not end with one copy too few.
func (r *Repair) count(key replication.Copy, c *copying) {
	if r.copies[key] != c {
		return
	}
	delete(r.copies, key)
	if j := r.job(c.job); j.Active() {
		t := r.tallyOf(j)
		t.doneBytes += c.bytes
		t.doneItems++
	}
}

// reportJob writes a job's progress into its row, at most once per reportJobEvery.
func (r *Repair) reportJob(
	ctx *runtime.Context, j *messages.JobRow, blockers []string, quarantined []*messages.JobQuarantine,
) {
	t := r.tallyOf(j)
	update := r.progressOf(j, blockers)
	update.Quarantined = firstOf(quarantined, 16)
	same := j.TotalBytes == update.TotalBytes && j.DoneBytes == update.DoneBytes && j.TotalItems == update.TotalItems &&
		j.DoneItems == update.DoneItems &&
		slices.Equal(j.Blockers, update.Blockers) && len(j.Quarantined) == len(update.Quarantined) &&
		j.OwnerTerm == r.cfg.Term
	if same || ctx.Now().Sub(t.reported) < reportJobEvery {
		return
	}
	t.reported = ctx.Now()
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_UpdateJob{UpdateJob: update}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			r.took(ctx, "report a job", o)
		})
}

// progressOf returns the command that logs the tally of a job.
func (r *Repair) progressOf(j *messages.JobRow, blockers []string) *messages.UpdateJob {
	t := r.tallyOf(j)
	return &messages.UpdateJob{
		Id: j.Id, OwnerGeneration: r.cfg.Generation, OwnerTerm: r.cfg.Term, Blockers: firstOf(blockers, 16),
		TotalBytes: t.totalBytes, DoneBytes: t.doneBytes, TotalItems: t.totalItems, DoneItems: t.doneItems,
	}
}

// endJob logs that a job has nothing left to do, with its last figures and what it found.
func (r *Repair) endJob(ctx *runtime.Context, j *messages.JobRow, found []string) {
	key := replication.KeyOf(j)
	if _, busy := r.creating[key]; busy {
		return
	}
	r.creating[key] = ctx.Now()
	t := r.tallyOf(j)
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_UpdateJob{UpdateJob: r.progressOf(j, found)}},
		func(*runtime.Context, *messages.CommitOutcome) {})
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_ChangeJobState{
		ChangeJobState: &messages.ChangeJobState{Id: j.Id, To: messages.JobState_DONE},
	}},
		func(ctx *runtime.Context, o *messages.CommitOutcome) {
			delete(r.creating, key)
			if r.took(ctx, "end a job", o) {
				ctx.Log().Info("a job has ended", "job", j.Id, "kind", j.Kind.String(), "subject", j.Subject,
					"bytes", t.doneBytes)
			}
		})
}

// driveCompaction keeps a compaction job while volumes are retiring. The compactor uses this job's bandwidth and waits
// while it is paused.
func (r *Repair) driveCompaction(ctx *runtime.Context) {
	key := replication.JobKey{Kind: messages.JobKind_COMPACTION}
	var left, volumes uint64
	var blockers []string
	for _, row := range r.status.Volumes {
		if row.State == messages.VolumeState_RETIRING && !compaction.Emptied(row) {
			left += uint64(max(0, row.LiveBytes))
			volumes++
			if compaction.Damaged(row) {
				blockers = append(blockers, fmt.Sprintf(
					"each copy of volume %d is damaged; %d bytes in it must be moved, and the unreadable ones stay: "+
						"delete the files that cannot be read, or store them again", row.Id, row.LiveBytes))
				blockers = append(blockers, r.unreadIn(row.Id)...)
			}
		}
	}
	switch j := r.job(r.jobID(key)); {
	case j == nil && left > 0: // empty volumes are dropped without a job
		r.createJob(ctx, key,
			"volumes are mostly deleted content, very small, or damaged", left, volumes)
	case j != nil && volumes > 0:
		r.tallyOf(j).setRemaining(left, volumes)
		r.reportJob(ctx, j, blockers, nil)
	case j != nil:
		r.tallyOf(j).setRemaining(0, 0)
		r.endJob(ctx, j, nil)
	}
}

// rate returns the job's recent throughput in bytes per second.
func (t *tally) rate(now time.Time) float64 {
	t.moved = slices.DeleteFunc(t.moved, func(m moved) bool { return now.Sub(m.at) > rateOver })
	var bytes uint64
	for _, m := range t.moved {
		bytes += m.bytes
	}
	return float64(bytes) / rateOver.Seconds()
}

// info returns a job's row with its current moves, rate and estimated time left.
func (r *Repair) info(now time.Time, j *messages.JobRow) *messages.JobInfo {
	out := &messages.JobInfo{Row: j}
	t := r.tallies[j.Id]
	if t == nil || !j.Active() {
		return out
	}
	out.Moves = firstOf(r.underWay(j.Id), maxPlanShown)
	if j.State == messages.JobState_PAUSED {
		return out
	}
	out.BytesPerSecond = t.rate(now)
	if left := j.TotalBytes - min(j.TotalBytes, j.DoneBytes); left > 0 && out.BytesPerSecond > 0 {
		out.EtaSeconds = float64(left) / out.BytesPerSecond
	}
	return out
}
