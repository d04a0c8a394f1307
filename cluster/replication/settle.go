package replication

import (
	"fmt"

	"tiercel/messages"
)

// settleAll settles the copies that are not known to be whole: those added by jobs, damaged ones, and those whose
// disks were offline when the volume was sealed. To settle a copy is to make it match the volume's row.
func (p *planner) settleAll(v *volume) {
	for _, m := range v.pending {
		if !p.stalled(v, m) {
			p.settle(v, m)
		}
	}
	if len(v.leaving) == 0 || v.hasSource() {
		return
	}
	for _, m := range v.leaving { // one of them may be the only copy
		p.settle(v, m)
	}
}

func (p *planner) settle(v *volume, m *messages.VolumeMember) {
	// The first condition skips the member that this plan removes. The second concerns a recovered catalog: an
	// unreported copy may be longer than its row says, and settling would cut it to that length. A fragment for which
	// holdsTail is true is settled nevertheless, because the order to its disk keeps the tail.
	if m.Disk == v.removed || (m.Unreported && !v.holdsTail(m)) {
		return
	}
	damaged := m.Damaged
	sources := v.sources(m.Disk)
	// The row lists enough verified members to read the volume, even if they are unreachable now.
	awaited := v.row.Tolerates((*messages.VolumeMember).GetVerified) >= 0 // sources may come back
	at := Copy{v.row.Id, m.Disk}
	rescue := v.needsRescue()
	if !v.hasSource() && !rescue && ((damaged && awaited && !v.mayHeal()) || (!Filled(m) && len(v.row.Digest) > 0)) {
		// Without a source, only a copy that may be whole already can be settled, by reading it. Two kinds are skipped.
		// A damaged copy waits for the verified members to return, unless damaged fragments can rebuild it (mayHeal).
		// If there are none to wait for, it is read again, and may turn out to be sound. A copy that a job has added is
		// empty, and waits if the row has a digest, which shows that some copy was verified.
		return
	}
	// The step belongs to the job that added the member, or for damage to the repair of its disk. A stalled copy
	// belongs to no job, which could otherwise never end.
	key := p.jobOf(m)
	why := "its copy is not known to be whole"
	if damaged {
		key = diskJob(messages.JobKind_REPAIR, m.Disk)
		why = "its copy is damaged"
		if m.DamagedAt > p.jobs.cancelled[key] {
			delete(p.jobs.cancelled, key) // the damage was found after the job was cancelled
		}
	}
	if p.stalled(v, m) {
		key = JobKey{}
	}
	// quarantine is the job's remaining work, in which a failed attempt is listed. A cancelled job has none, and gets
	// no step.
	var quarantine *work
	if key != (JobKey{}) {
		quarantine = p.noteWork(key, fmt.Sprintf("disk %s has damaged copies", m.Disk), v.row.Id, v.row.SealedEnd)
		if quarantine == nil {
			return
		}
	}
	if reason, failed := p.in.Failed[at]; failed {
		if quarantine != nil {
			quarantine.Quarantined = append(quarantine.Quarantined,
				&messages.JobQuarantine{Volume: v.row.Id, Reason: m.Disk + ": " + reason})
		}
		return
	}
	switch {
	case p.in.Settling[at]:
		return
	// The brake guards against needless copies after a network failure. Damage cannot have that cause.
	case !p.isRunning(key), !damaged && p.heldByBrake(key):
		return
	case !p.disks[m.Disk].Reached:
		p.addBlocker(key, fmt.Sprintf("disk %s has not reported to this master", m.Disk))
		return
	}
	room := p.hasFreeSlot(m.Disk)
	p.takeSlot(m.Disk) // also if it has to wait: it comes before new copies
	if !room {
		return
	}
	s := v.step(Settle, m.Disk, key, why)
	s.Replace = damaged
	if len(sources) > 0 {
		s.From = sources[0]
	}
	p.emit(&p.settles, s)
}
