package replication

import (
	"fmt"
	"slices"

	"tiercel/messages"
)

func (p *planner) failedReason(disk string) reason {
	key := diskJob(messages.JobKind_REPAIR, disk)
	if p.disks[disk].Missing {
		return reason{key, fmt.Sprintf("disk %s is missing", disk)}
	}
	return reason{key, fmt.Sprintf("disk %s has failed", disk)}
}

// needsRescue reports whether a volume can be copied or rebuilt only by reading a failed disk. The member there need
// not be verified, because a read-only disk cannot seal its copy.
func (v *volume) needsRescue() bool {
	available := func(f *volume) bool { return f.hasCopy() || f.rescuable }
	return !v.hasSource() && v.count(available) >= v.row.Scheme().Data()
}

// stalled reports whether an attempt to make a copy has failed, and no working disk is known to have the content. The
// copy may never be completed, so no job waits for it, and it reserves no space.
func (p *planner) stalled(v *volume, m *messages.VolumeMember) bool {
	// Either the only source is a failed disk, or there is no source at all for a copy that a job has yet to fill. A
	// member that has received the content may verify its own copy, and so needs no source.
	return p.in.Tried[Copy{v.row.Id, m.Disk}] && (v.needsRescue() || (!Filled(m) && !v.hasSource()))
}

// retryStalled tries stalled copies again, but only on disks that receive nothing else, so they delay no copy that can
// succeed.
func (p *planner) retryStalled(v *volume) {
	for _, m := range v.pending {
		if p.stalled(v, m) && p.incoming[m.Disk] == 0 {
			p.settle(v, m)
		}
	}
}

// drained returns the members on disks that are being drained, including failed and missing ones.
func (p *planner) drained(v *volume) []*messages.VolumeMember {
	members := slices.Clip(v.leaving)
	for _, m := range v.failed {
		if p.disks[m.Disk].Draining {
			members = append(members, m)
		}
	}
	return members
}

// removeFailed gives up a copy on a failed or missing disk once it has been replaced. If no disk can take its place,
// the copy stays, because the disk may recover. With fewer failure domains than copies, one on each is enough. Those
// domains include the ones of failed and unreachable disks. Draining disks are left to removeLeaving.
func (p *planner) removeFailed(v *volume) bool {
	// This is stricter than v.wanted, which falls when a disk fails. Otherwise the failure of a host's only disk would
	// itself make its copy look unnecessary.
	needed := min(v.target, p.staying.Count(v.domain))
	for _, m := range v.failed {
		if p.disks[m.Disk].Draining || p.domainsOf(v, v.good) < needed || !p.canRemove(v, m) {
			continue
		}
		r := p.failedReason(m.Disk)
		p.noteWork(r.key, r.cause, v.row.Id, 0)
		if p.isRunning(r.key) && !p.heldByBrake(r.key) {
			p.planRemoval(v, m, r.key, r.cause)
			return true
		}
	}
	return false
}

// reliesOnFailing reports whether a copy that would remain without m is on a disk that still counts as good, but
// reports errors (Failing) or has not answered the master (Reached). The removal of m then waits. A silent disk matters
// only if m is a good copy. The wait ends within health.DiskGrace, or five heartbeats: the disk then works again, or
// the catalog has it as failed or unreachable.
func (p *planner) reliesOnFailing(v *volume, m *messages.VolumeMember) bool {
	return slices.ContainsFunc(v.sources(m.Disk), func(disk string) bool {
		return p.disks[disk].Failing != "" || (!p.disks[disk].Reached && slices.Contains(v.good, m))
	})
}

// SoleHolder returns the only member that has received a volume's content, or nil if there are several or none.
func SoleHolder(row *messages.VolumeRow) *messages.VolumeMember {
	if len(row.Members) == 1 {
		return row.Members[0]
	}
	i := slices.IndexFunc(row.Members, Filled)
	if i < 0 || slices.ContainsFunc(row.Members[i+1:], Filled) {
		return nil
	}
	return row.Members[i]
}
