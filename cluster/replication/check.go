package replication

import (
	"fmt"
	"slices"

	"tiercel/messages"
)

// uncheckedRemoval is a copy that can be given up once one of the remaining copies was read and is sound.
type uncheckedRemoval struct {
	volume *volume
	leaves *messages.VolumeMember
	job    JobKey
}

// hasFreshlyVerifiedCopy reports whether one of the remaining copies was read or written a moment ago. The row may be
// out of date, because a disk does not report when it goes bad: the copy to give up could be the last good one. An
// unfinished copy of a job can always go, because all its content came from other copies.
func (p *planner) hasFreshlyVerifiedCopy(v *volume, m *messages.VolumeMember) bool {
	if !Filled(m) {
		return true
	}
	return slices.ContainsFunc(v.sources(m.Disk), func(disk string) bool {
		return p.in.JustVerified[Copy{v.row.Id, disk}]
	})
}

// check plans to read one of the remaining copies. The volume's id selects the first one to try, which spreads the
// reads over the disks. Checks come after all other steps, because a surplus copy does no harm meanwhile.
func (p *planner) check(d uncheckedRemoval) {
	v := d.volume
	stay := d.volume.sources(d.leaves.Disk)
	why := ""
	for i := range stay {
		disk := stay[(i+int(v.row.Id%uint64(len(stay))))%len(stay)]
		at := Copy{v.row.Id, disk}
		reason, failed := p.in.Failed[at]
		switch {
		case p.in.Settling[at]:
			return
		case failed:
			why = disk + ": " + reason
			continue
		case !p.disks[disk].Reached:
			why = fmt.Sprintf("disk %s has not reported to this master", disk)
			continue
		// Without a free slot, the check waits for a later plan. That is no blocker.
		case p.hasFreeSlot(disk):
			p.takeSlot(disk)
			p.emit(&p.checks, v.step(Check, disk, d.job, "the copy on "+d.leaves.Disk+" is to be given up"))
		}
		return
	}
	p.addBlocker(d.job, fmt.Sprintf("no other copy of volume %d could be read, so the one on %s stays: %s", v.row.Id,
		d.leaves.Disk, why))
}
