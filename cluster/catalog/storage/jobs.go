package storage

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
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
	// maxWalkBytes leaves room for the key of a row and for the skipped files that a walk lists.
	maxWalkBytes = 32 << 10
)

// Jobs returns all jobs by id. Rows are shared and never change.
func (c *State) Jobs() []*messages.JobRow {
	return slices.SortedFunc(maps.Values(c.JobByID), func(a, b *messages.JobRow) int { return cmp.Compare(a.Id, b.Id) })
}

func (c *State) setJob(row *messages.JobRow) {
	c.JobByID[row.Id] = row
	c.SetRow(table.IDKey(table.PrefixJob, row.Id), row)
}

// CreateJob creates a job, or returns the active job that does the same. If the command has a bandwidth limit, that job
// gets it. A rewrite starts over, because keys or rules may have changed for the rows that it has passed.
func (c *State) CreateJob(e core.Entry, create *messages.CreateJob) *messages.CommandResult {
	if refused := c.checkJob(create); refused != nil {
		return refused
	}
	active := 0
	for _, j := range c.Jobs() {
		if !j.Active() {
			continue
		}
		if j.Kind == create.Kind && j.Subject == create.Subject && j.OneDisk == create.OneDisk &&
			j.Tier == create.Tier {
			row := proto.CloneOf(j)
			row.BytesPerSecond = cmp.Or(create.BytesPerSecond, j.BytesPerSecond)
			if j.Kind == messages.JobKind_REWRITE {
				row.Restarts++
			}
			if !table.SameRow(row, j) {
				row.ChangedUnixMs = e.Cmd.ProposedUnixMs
				c.setJob(row)
			}
			return &messages.CommandResult{Id: j.Id}
		}
		active++
	}
	if active >= MaxActiveJobs {
		return refusal.New("jobs_full", "jobs", refusal.Decimal(uint64(active)))
	}
	if create.Kind == messages.JobKind_DRAIN {
		c.drain(create.Subject, create.OneDisk, true)
	}
	c.setJob(&messages.JobRow{
		Id: e.Index, Kind: create.Kind, State: messages.JobState_RUNNING, Subject: create.Subject, Tier: create.Tier,
		Cause: create.Cause, CreatedUnixMs: e.Cmd.ProposedUnixMs, ChangedUnixMs: e.Cmd.ProposedUnixMs,
		TotalBytes: create.TotalBytes, TotalItems: create.TotalItems, BytesPerSecond: create.BytesPerSecond,
		OneDisk: create.OneDisk,
	})
	c.RecordEvent(e, messages.EventRow_JOB_STARTED, &core.Event{
		Number: e.Index, JobKind: create.Kind, Worker: create.Subject, Cause: create.Cause,
	})
	return &messages.CommandResult{Id: e.Index, Created: true}
}

func (c *State) checkJob(create *messages.CreateJob) *messages.CommandResult {
	switch {
	case create.GetKind() == messages.JobKind_JOB_KIND_UNSPECIFIED || messages.JobKind_name[int32(create.Kind)] == "":
		return refusal.BadField("kind")
	case !core.ValidText(create.Subject, core.MaxNameBytes):
		return refusal.BadField("subject")
	case !core.ValidText(create.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case create.Tier != 0 && !core.ValidTier(create.Tier):
		return refusal.BadField("tier")
	}
	if create.Kind == messages.JobKind_REBALANCE {
		if d := c.Grant().Deny(license.AutoRebalance); d != nil {
			return c.Unlicensed(d)
		}
	}
	if create.Kind == messages.JobKind_DRAIN {
		return c.checkSubject(create.Subject, create.OneDisk)
	}
	return nil
}

// UpdateJob stores a master's report on a job, and refuses one of an older epoch.
func (c *State) UpdateJob(e core.Entry, update *messages.UpdateJob) *messages.CommandResult {
	old := c.JobByID[update.GetId()]
	switch {
	case old == nil:
		return refusal.New("no_job", "job", refusal.Decimal(update.GetId()))
	case !old.Active():
		return refusal.New("job_ended", "job", refusal.Decimal(old.Id))
	// The owner is the master that has last reported. Its epoch is the cluster's generation and Raft's term.
	case update.OwnerGeneration < old.OwnerGeneration ||
		(update.OwnerGeneration == old.OwnerGeneration && update.OwnerTerm < old.OwnerTerm):
		return refusal.New("stale_term", "term", refusal.Decimal(old.OwnerTerm), "master", "a newer master")
	case len(update.Blockers) > MaxJobNotes ||
		slices.ContainsFunc(update.Blockers, func(b string) bool { return !core.ValidText(b, core.MaxDecisionBytes) }):
		return refusal.BadField("blockers")
	case len(update.Quarantined) > MaxJobNotes ||
		slices.ContainsFunc(update.Quarantined, func(q *messages.JobQuarantine) bool {
			return !core.ValidText(q.Reason, core.MaxDecisionBytes)
		}):
		return refusal.BadField("quarantined")
	case proto.Size(update.Walk) > maxWalkBytes:
		return refusal.BadField("walk")
	}
	row := proto.CloneOf(old)
	row.OwnerGeneration = update.OwnerGeneration
	row.OwnerTerm = update.OwnerTerm
	row.ChangedUnixMs = e.Cmd.ProposedUnixMs
	row.TotalBytes = update.TotalBytes
	row.DoneBytes = update.DoneBytes
	row.TotalItems = update.TotalItems
	row.DoneItems = update.DoneItems
	row.PartialBytes = min(update.PartialBytes, update.DoneBytes)
	row.Blockers = update.Blockers
	row.Quarantined = update.Quarantined
	row.Walk = update.Walk
	c.setJob(row)
	return &messages.CommandResult{Id: row.Id}
}

// ChangeJobState pauses, resumes or ends a job:
//
//	RUNNING ◀──▶ PAUSED
//	   └── DONE ──┘── CANCELLED, FAILED
//
// The master then removes the unfinished copies of a cancelled or failed job.
func (c *State) ChangeJobState(e core.Entry, change *messages.ChangeJobState) *messages.CommandResult {
	old := c.JobByID[change.GetId()]
	switch {
	case old == nil:
		return refusal.New("no_job", "job", refusal.Decimal(change.GetId()))
	case change.To < messages.JobState_RUNNING || change.To > messages.JobState_FAILED:
		return refusal.BadField("to")
	case !core.ValidText(change.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case old.State == change.To:
		return &messages.CommandResult{Id: old.Id}
	case !old.Active():
		return refusal.New("job_ended", "job", refusal.Decimal(old.Id))
	// CreateJob has restarted the rewrite since its last report, so the walk that has ended is outdated.
	case change.To == messages.JobState_DONE && old.Walk.GetRestarts() != old.Restarts:
		return refusal.New("job_restarted", "job", refusal.Decimal(old.Id))
	}
	// A cancellation puts the worker or disk back in use. After a finished or failed drain it keeps its mark, until
	// SetDraining clears that.
	if old.Kind == messages.JobKind_DRAIN && change.To == messages.JobState_CANCELLED {
		c.drain(old.Subject, old.OneDisk, false)
	}
	c.endJob(e, old, change.To)
	return &messages.CommandResult{Id: old.Id}
}

// endJob changes the state of a job, also to pause or resume it. It removes the jobs that ended first if there are too
// many.
func (c *State) endJob(e core.Entry, old *messages.JobRow, to messages.JobState) {
	row := proto.CloneOf(old)
	row.State = to
	row.ChangedUnixMs = e.Cmd.ProposedUnixMs
	if !row.Active() {
		row.EndedUnixMs = e.Cmd.ProposedUnixMs
	}
	// The cause is empty if another command ends the job, such as SetDraining.
	cause := e.Cmd.GetChangeJobState().GetCause()
	if to == messages.JobState_FAILED {
		row.Blockers = []string{cause}
	}
	c.setJob(row)
	c.RecordEvent(e, messages.EventRow_JOB_CHANGED, &core.Event{
		Number: row.Id, JobKind: row.Kind, JobState: to, Worker: row.Subject, Cause: cause,
	})
	ended := slices.DeleteFunc(c.Jobs(), (*messages.JobRow).Active)
	slices.SortStableFunc(ended, func(a, b *messages.JobRow) int { return cmp.Compare(a.EndedUnixMs, b.EndedUnixMs) })
	for _, j := range ended[:max(0, len(ended)-MaxEndedJobs)] {
		delete(c.JobByID, j.Id)
		c.Remove(table.IDKey(table.PrefixJob, j.Id))
	}
}

// SetDraining starts or stops draining a worker, or one of its disks.
func (c *State) SetDraining(e core.Entry, set *messages.SetDraining) *messages.CommandResult {
	subject := cmp.Or(set.GetDisk(), set.GetNode())
	oneDisk := set.GetDisk() != ""
	if refused := c.checkSubject(subject, oneDisk); refused != nil {
		return refused
	}
	c.drain(subject, oneDisk, set.Draining)
	if !set.Draining {
		for _, j := range c.Jobs() {
			if j.Kind == messages.JobKind_DRAIN && j.Subject == subject && j.OneDisk == oneDisk && j.Active() {
				c.endJob(e, j, messages.JobState_CANCELLED)
			}
		}
	}
	return &messages.CommandResult{Version: e.Index}
}

func (c *State) checkSubject(subject string, oneDisk bool) *messages.CommandResult {
	if oneDisk {
		return c.checkDisk(subject)
	}
	return c.CheckWorker(subject)
}

// drain sets or clears the mark Draining of a worker or a disk. It moves no data; the job does that.
func (c *State) drain(subject string, oneDisk, draining bool) {
	d, w := c.disk(subject)
	next := proto.CloneOf(w)
	switch {
	case oneDisk && d != nil && d.Draining != draining:
		editDisk(next, subject).Draining = draining
	case !oneDisk && w != nil && w.Draining != draining:
		next.Draining = draining
	default:
		return
	}
	c.SetWorker(messages.NodeOf(subject), next)
}
