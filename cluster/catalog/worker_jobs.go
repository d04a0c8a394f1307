package catalog

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/license"
	"tiercel/messages"
)

// Limits of jobs.
const (
	// MaxActiveJobs limits the jobs that are running or paused.
	MaxActiveJobs = 1_024
	// MaxEndedJobs is how many ended jobs are kept, the newest ones, for people to see.
	MaxEndedJobs = 64
	// MaxJobNotes bounds the blockers, and the quarantined items, of one job.
	MaxJobNotes = 64
)

// Jobs returns all jobs by id. Rows are shared and never change.
func (c *Catalog) Jobs() []*messages.JobRow {
	return slices.SortedFunc(maps.Values(c.jobs), func(a, b *messages.JobRow) int { return cmp.Compare(a.Id, b.Id) })
}

func (c *Catalog) setJob(row *messages.JobRow) {
	c.jobs[row.Id] = row
	c.setRow(idKey(prefixJob, row.Id), row)
}

// createJob creates a job, or returns the active job that does the same. If the command has a bandwidth limit, that job
// gets it.
func (c *Catalog) createJob(e entry, create *messages.CreateJob) *messages.CommandResult {
	if refused := c.checkJob(create); refused != nil {
		return refused
	}
	active := 0
	for _, j := range c.Jobs() {
		if !j.Active() {
			continue
		}
		if j.Kind == create.Kind && j.Subject == create.Subject && j.Tier == create.Tier {
			if create.BytesPerSecond > 0 && create.BytesPerSecond != j.BytesPerSecond {
				row := proto.CloneOf(j)
				row.BytesPerSecond, row.ChangedUnixMs = create.BytesPerSecond, e.cmd.ProposedUnixMs
				c.setJob(row)
			}
			return &messages.CommandResult{Id: j.Id}
		}
		active++
	}
	if active >= MaxActiveJobs {
		return refuse("jobs_full", "jobs", decimal(uint64(active)))
	}
	if create.Kind == messages.JobKind_DRAIN {
		c.drain(create.Subject, true)
	}
	c.setJob(&messages.JobRow{
		Id: e.index, Kind: create.Kind, State: messages.JobState_RUNNING, Subject: create.Subject, Tier: create.Tier,
		Cause: create.Cause, CreatedUnixMs: e.cmd.ProposedUnixMs, ChangedUnixMs: e.cmd.ProposedUnixMs,
		TotalBytes: create.TotalBytes, TotalItems: create.TotalItems, BytesPerSecond: create.BytesPerSecond,
	})
	c.record(e, messages.EventRow_JOB_STARTED, &event{
		Number: e.index, JobKind: create.Kind, Worker: create.Subject, Cause: create.Cause,
	})
	return &messages.CommandResult{Id: e.index, Created: true}
}

func (c *Catalog) checkJob(create *messages.CreateJob) *messages.CommandResult {
	switch {
	case create.GetKind() == messages.JobKind_JOB_KIND_UNSPECIFIED || messages.JobKind_name[int32(create.Kind)] == "":
		return badField("kind")
	case !validText(create.Subject, MaxNameBytes):
		return badField("subject")
	case !validText(create.Cause, MaxDecisionBytes):
		return badField("cause")
	case create.Tier != 0 && !validTier(create.Tier):
		return badField("tier")
	}
	if create.Kind == messages.JobKind_REBALANCE {
		if d := c.grant().Deny(license.AutoRebalance); d != nil {
			return c.unlicensed(d)
		}
	}
	if create.Kind == messages.JobKind_DRAIN {
		return c.checkWorker(create.Subject)
	}
	return nil
}

// updateJob stores a master's report on a job, and refuses one of an older epoch.
func (c *Catalog) updateJob(e entry, update *messages.UpdateJob) *messages.CommandResult {
	old := c.jobs[update.GetId()]
	switch {
	case old == nil:
		return refuse("no_job", "job", decimal(update.GetId()))
	case !old.Active():
		return refuse("job_ended", "job", decimal(old.Id))
	case update.OwnerGeneration < old.OwnerGeneration ||
		update.OwnerGeneration == old.OwnerGeneration && update.OwnerTerm < old.OwnerTerm:
		return refuse("stale_term", "term", decimal(old.OwnerTerm), "master", "a newer master")
	case len(update.Blockers) > MaxJobNotes ||
		slices.ContainsFunc(update.Blockers, func(b string) bool { return !validText(b, MaxDecisionBytes) }):
		return badField("blockers")
	case len(update.Quarantined) > MaxJobNotes ||
		slices.ContainsFunc(update.Quarantined, func(q *messages.JobQuarantine) bool {
			return !validText(q.Reason, MaxDecisionBytes)
		}):
		return badField("quarantined")
	}
	row := proto.CloneOf(old)
	row.OwnerGeneration, row.OwnerTerm, row.ChangedUnixMs =
		update.OwnerGeneration, update.OwnerTerm, e.cmd.ProposedUnixMs
	row.TotalBytes, row.DoneBytes, row.TotalItems, row.DoneItems =
		update.TotalBytes, update.DoneBytes, update.TotalItems, update.DoneItems
	row.PartialBytes = min(update.PartialBytes, update.DoneBytes)
	row.Blockers, row.Quarantined = update.Blockers, update.Quarantined
	c.setJob(row)
	return &messages.CommandResult{Id: row.Id}
}

// changeJobState pauses, resumes or ends a job:
//
//	RUNNING ◀──▶ PAUSED
//	   └── DONE ──┘── CANCELLED, FAILED
//
// The master then removes the unfinished copies of a cancelled or failed job.
func (c *Catalog) changeJobState(e entry, change *messages.ChangeJobState) *messages.CommandResult {
	old := c.jobs[change.GetId()]
	switch {
	case old == nil:
		return refuse("no_job", "job", decimal(change.GetId()))
	case change.To < messages.JobState_RUNNING || change.To > messages.JobState_FAILED:
		return badField("to")
	case !validText(change.Cause, MaxDecisionBytes):
		return badField("cause")
	case old.State == change.To:
		return &messages.CommandResult{Id: old.Id}
	case !old.Active():
		return refuse("job_ended", "job", decimal(old.Id))
	}
	if old.Kind == messages.JobKind_DRAIN && change.To == messages.JobState_CANCELLED {
		c.drain(old.Subject, false)
	}
	c.endJob(e, old, change.To)
	return &messages.CommandResult{Id: old.Id}
}

// endJob changes the state of a job, and removes the oldest ended jobs if there are too many.
func (c *Catalog) endJob(e entry, old *messages.JobRow, to messages.JobState) {
	row := proto.CloneOf(old)
	row.State, row.ChangedUnixMs = to, e.cmd.ProposedUnixMs
	if !row.Active() {
		row.EndedUnixMs = e.cmd.ProposedUnixMs
	}
	cause := e.cmd.GetChangeJobState().GetCause()
	if to == messages.JobState_FAILED {
		row.Blockers = []string{cause}
	}
	c.setJob(row)
	c.record(e, messages.EventRow_JOB_CHANGED, &event{
		Number: row.Id, JobKind: row.Kind, JobState: to, Worker: row.Subject, Cause: cause,
	})
	var ended []uint64
	for _, j := range c.Jobs() {
		if !j.Active() {
			ended = append(ended, j.Id)
		}
	}
	for _, id := range ended[:max(0, len(ended)-MaxEndedJobs)] {
		delete(c.jobs, id)
		c.remove(idKey(prefixJob, id))
	}
}

// setDraining starts or stops draining a worker.
func (c *Catalog) setDraining(e entry, set *messages.SetDraining) *messages.CommandResult {
	if refused := c.checkWorker(set.GetNode()); refused != nil {
		return refused
	}
	c.drain(set.Node, set.Draining)
	if !set.Draining {
		for _, j := range c.Jobs() {
			if j.Kind == messages.JobKind_DRAIN && j.Subject == set.Node && j.Active() {
				c.endJob(e, j, messages.JobState_CANCELLED)
			}
		}
	}
	return &messages.CommandResult{Version: e.index}
}

func (c *Catalog) drain(node string, draining bool) {
	if w := c.workers[node]; w != nil && w.Draining != draining {
		next := proto.CloneOf(w)
		next.Draining = draining
		c.setWorker(node, next)
	}
}
