package replication

import (
	"cmp"
	"slices"
	"strings"

	"tiercel/messages"
)

// maxBlockers is how many different blockers a job shows.
const maxBlockers = 16

// jobs has the rows of jobs, and the work that this plan finds for each.
type jobs struct {
	byID      map[uint64]*messages.JobRow
	active    map[JobKey]*messages.JobRow
	cancelled map[JobKey]uint64 // id of the newest cancelled job
	found     map[JobKey]*work
}

// work is what is left to do for a job. Each volume counts once.
type work struct {
	JobView
	counted map[uint64]uint64 // volume -> bytes
}

// KeyOf returns the key of a logged job.
func KeyOf(j *messages.JobRow) JobKey {
	return JobKey{Kind: j.Kind, Subject: j.Subject, OneDisk: j.OneDisk, Tier: j.Tier}
}

// Covers reports whether the subject of a job is this disk or its worker.
func (k JobKey) Covers(disk string) bool {
	return k.Subject == disk || (!k.OneDisk && k.Subject == messages.NodeOf(disk))
}

// workerJob returns the key of a job for all disks of a disk's worker.
func workerJob(kind messages.JobKind, disk string) JobKey {
	return JobKey{Kind: kind, Subject: messages.NodeOf(disk)}
}

// diskJob returns the key of a repair or evacuation of one disk. A data directory shares those jobs with its worker.
func diskJob(kind messages.JobKind, disk string) JobKey {
	return JobKey{Kind: kind, Subject: disk, OneDisk: disk != messages.NodeOf(disk)}
}

// isPlanned reports whether this package plans jobs of a kind.
func isPlanned(k messages.JobKind) bool {
	switch k {
	case messages.JobKind_REPAIR, messages.JobKind_EVACUATION, messages.JobKind_DRAIN, messages.JobKind_REBALANCE,
		messages.JobKind_ADAPT:
		return true
	}
	return false
}

func newJobs(rows []*messages.JobRow) jobs {
	js := jobs{
		byID: make(map[uint64]*messages.JobRow, len(rows)), active: make(map[JobKey]*messages.JobRow),
		cancelled: make(map[JobKey]uint64), found: make(map[JobKey]*work),
	}
	for _, j := range rows {
		js.byID[j.Id] = j
		key := KeyOf(j)
		switch {
		case !isPlanned(j.Kind):
		case j.Active():
			if old := js.active[key]; old == nil || j.Id < old.Id {
				js.active[key] = j
			}
		case j.State == messages.JobState_CANCELLED:
			js.cancelled[key] = max(js.cancelled[key], j.Id)
		}
	}
	return js
}

// suppressed reports whether an operator has cancelled such a job, so that the plan must not start it again. A repair
// or an evacuation is suppressed until its disk or worker changes state. An adaptation or a rebalance is suppressed
// while Input.Jobs has the cancelled job and no active one. A drain never is: cancelling it clears the flag Draining,
// so a disk that has the flag was drained again since.
func (p *planner) suppressed(key JobKey) bool {
	id := p.jobs.cancelled[key]
	if id == 0 || p.jobs.active[key] != nil || key.Kind == messages.JobKind_DRAIN {
		return false
	}
	if key.Kind == messages.JobKind_REPAIR || key.Kind == messages.JobKind_EVACUATION {
		// A job's id is the log index of its creation. A later change of the disk or worker is a new fault.
		return p.changedAt[key.Subject] < id
	}
	return true
}

// noteWork records that a job has a volume left to do, with this many bytes to copy. It returns nil if no job is
// wanted.
func (p *planner) noteWork(key JobKey, cause string, volume, bytes uint64) *work {
	if key == (JobKey{}) || p.suppressed(key) {
		return nil
	}
	w := p.jobs.found[key]
	if w == nil {
		w = &work{JobView: JobView{Key: key, Cause: cause}, counted: make(map[uint64]uint64)}
		if j := p.jobs.active[key]; j != nil {
			w.ID = j.Id
			w.Cause = cmp.Or(j.Cause, cause)
		}
		p.jobs.found[key] = w
	}
	// Several rules may note the same volume for a job. It counts once, with the largest of their sizes.
	before, again := w.counted[volume]
	if !again {
		w.RemainingItems++
	}
	if !again || bytes > before {
		w.RemainingBytes += bytes - before
		w.counted[volume] = bytes
	}
	return w
}

// addBlocker records why a job cannot continue with some of its work.
func (p *planner) addBlocker(key JobKey, why string) {
	w := p.jobs.found[key]
	if w != nil && why != "" && len(w.Blockers) < maxBlockers && !slices.Contains(w.Blockers, why) {
		w.Blockers = append(w.Blockers, why)
	}
}

// isRunning reports whether steps of a job may be taken now. Steps with the zero key belong to no job, and always may.
func (p *planner) isRunning(key JobKey) bool {
	if key == (JobKey{}) {
		return true
	}
	j := p.jobs.active[key]
	return j != nil && j.State == messages.JobState_RUNNING
}

// heldByBrake reports whether the storm brake holds a job, and adds that to the job's blockers. It holds only repairs
// and evacuations, and not those of a failed or replaced disk, which no network fault can explain.
func (p *planner) heldByBrake(key JobKey) bool {
	mass := key.Kind == messages.JobKind_REPAIR || key.Kind == messages.JobKind_EVACUATION
	d := p.disks[key.Subject]
	// The fault is certain if a reachable worker reports the failed disk itself, or if the disk was replaced. A
	// replaced disk is Missing and has the state DECOMMISSIONED; a disk that is only missing has UNREACHABLE, and is
	// held.
	certain := d != nil &&
		((d.DiskFailed && present(d.State)) || (d.Missing && d.State >= messages.WorkerState_DECOMMISSIONED))
	return mass && !certain && p.brakeHolds(key)
}

// brakeHolds reports whether the storm brake is engaged, and adds that to the job's blockers.
func (p *planner) brakeHolds(key JobKey) bool {
	if !p.in.Brake {
		return false
	}
	p.addBlocker(key, "the storm brake is engaged: "+cmp.Or(p.in.BrakeReason, "too many workers are missing"))
	return true
}

// jobOf returns the key of the active job that added a member, or the zero key.
func (p *planner) jobOf(m *messages.VolumeMember) JobKey {
	if j := p.jobs.byID[m.Job]; j != nil && isPlanned(j.Kind) && j.Active() {
		return KeyOf(j)
	}
	return JobKey{}
}

func (p *planner) isRebalance(id uint64) bool {
	j := p.jobs.byID[id]
	return j != nil && j.Kind == messages.JobKind_REBALANCE && j.Active()
}

// emit appends a step with the id of its job.
func (p *planner) emit(to *[]Step, s Step) {
	if j := p.jobs.active[s.Job]; j != nil {
		s.JobID = j.Id
	}
	*to = append(*to, s)
}

// views returns the work that is left, by job, and the active jobs that have none.
func (p *planner) views() (views []JobView, done []uint64) {
	for _, w := range p.jobs.found { // sorted below
		views = append(views, w.JobView)
	}
	slices.SortFunc(views, func(a, b JobView) int { return compareKeys(a.Key, b.Key) })
	for _, j := range p.in.Jobs {
		// No rule has called noteWork for such a job, so it is finished.
		if isPlanned(j.Kind) && j.Active() && p.jobs.found[KeyOf(j)] == nil {
			done = append(done, j.Id)
		}
	}
	slices.Sort(done)
	return views, done
}

func compareKeys(a, b JobKey) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Tier, b.Tier),
		one(a.OneDisk)-one(b.OneDisk))
}
