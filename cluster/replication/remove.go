package replication

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/durability"
	"tiercel/messages"
)

// This file decides which members a plan removes. A removal deletes data, so these rules hold:
//
//   - A plan removes at most one member of a volume.
//   - The volume has all the good copies that it wants, in separate failure domains, so any replacement is verified
//     first. The only exception is an unfinished copy of an aborted job.
//   - The catalog would accept the removal (canRemove).
//   - One of the remaining copies was read or written a moment ago (planRemoval), unless the member is an unfinished
//     copy of a job.

// remove plans the removal of at most one member of a volume.
func (p *planner) remove(v *volume) {
	p.noteMembersToVacate(v)

	if v.changing() {
		return // another fragment of the volume already loses a member in this plan
	}
	// This comes before the count of good copies, so that it also applies to a cancelled repair.
	if p.removeAborted(v) {
		return
	}
	if p.domainsOf(v, v.good) < v.wanted {
		return // until the volume is repaired, even a copy on a disk that is gone stays a member
	}
	// A good copy is removed only if no other member can be.
	if p.removeLeaving(v) || p.removeFailed(v) || p.removeUnfinished(v) {
		return
	}
	p.removeSurplus(v)
}

// noteMembersToVacate counts the volume as work of the evacuations and drains that must still remove one of its
// members, even if that is impossible now. A job without work would end. The work is noted with 0 bytes, because a
// removal copies nothing.
func (p *planner) noteMembersToVacate(v *volume) {
	// An evacuation does not wait for a volume that has no source, because that might never end.
	for _, m := range p.toEvacuate(v) {
		if v.hasSource() {
			r := p.goneReason(m.Disk)
			p.noteWork(r.key, r.cause, v.row.Id, 0)
			p.awaitExcused(v, r.key)
		}
	}
	// A drain does wait, because its end tells the operator that the disk is no longer needed.
	for _, m := range p.drained(v) {
		r := p.drainReason(m.Disk)
		p.noteWork(r.key, r.cause, v.row.Id, 0)
		if slices.Contains(v.failed, m) && !v.hasSource() {
			p.addBlocker(r.key, onlyOnBadDisk(m.Disk))
		}
		p.awaitExcused(v, r.key)
	}
	// The copies on an unreachable worker are not removed, because it may return. So its drain waits.
	for _, m := range slices.Concat(v.away, v.excused) {
		if d := p.disks[m.Disk]; d != nil && d.Draining {
			r := p.drainReason(m.Disk)
			p.noteWork(r.key, r.cause, v.row.Id, 0)
			p.addBlocker(r.key, awaitsDeadWorker(m.Disk))
		}
	}
}

// toEvacuate returns the members in v.gone that an evacuation must remove.
//
// Usually that is all of them. But if the cluster has too few hosts to replace a replica, its removal gains nothing. It
// then stays a member, so that its decommissioned worker can return without copying it again, and no job waits for it.
func (p *planner) toEvacuate(v *volume) []*messages.VolumeMember {
	hasEnoughDomains := p.holders.Count(v.domain) >= v.target
	// A fragment is always evacuated. So is a replica of a volume that compaction is emptying, or that a recovery has
	// yet to scan.
	isPlainSealedVolume := !v.coded() && v.row.State == messages.VolumeState_SEALED && !v.row.AwaitsScan()
	if hasEnoughDomains || !isPlainSealedVolume {
		return v.gone
	}
	return slices.DeleteFunc(slices.Clone(v.gone), func(m *messages.VolumeMember) (stays bool) {
		d := p.disks[m.Disk]
		mayReturn := d.State == messages.WorkerState_DECOMMISSIONED && !d.Missing && !d.DiskFailed && !d.Draining
		replaceableOnItsHost := p.holders.DisksOn(d.Machine()) > 0 // another worker there can take the copy
		hasContent := Filled(m) && !m.Damaged && !m.Absent         // Absent: the disk has reported no file
		return mayReturn && !replaceableOnItsHost && hasContent
	})
}

// awaitsDeadWorker is the blocker of a drain whose worker does not answer. Its copies are kept while it may return.
func awaitsDeadWorker(disk string) string {
	return fmt.Sprintf("worker %s cannot be reached: the drain ends only after it returns, or is decommissioned "+
		"(10 missed heartbeats, outside maintenance)", messages.NodeOf(disk))
}

// onlyOnBadDisk is the blocker of a drain that needs a failed or missing disk.
func onlyOnBadDisk(disk string) string {
	return fmt.Sprintf("disk %s has files with no intact copy on a working disk; see "+
		"'tiercel cluster replication files', or give them up with 'tiercel disks rm %[1]s --force'", disk)
}

// removeAborted removes a copy that a cancelled or failed job has not finished. Like the other remove functions, it
// reports whether it has chosen a member.
func (p *planner) removeAborted(v *volume) bool {
	for _, m := range slices.Concat(v.pending, v.leaving) {
		if !m.Verified && p.jobs.byID[m.Job].Aborted() && p.canRemove(v, m) {
			p.planRemoval(v, m, JobKey{}, "its job was cancelled or has failed")
			return true
		}
	}
	return false
}

// removeLeaving removes a copy on a disk that is gone or being drained.
func (p *planner) removeLeaving(v *volume) bool {
	for _, m := range slices.Concat(p.toEvacuate(v), p.drained(v)) {
		r := p.drainReason(m.Disk)
		if slices.Contains(v.gone, m) {
			r = p.goneReason(m.Disk)
		}
		if p.suppressed(r.key) || p.heldByBrake(r.key) || !p.isRunning(r.key) {
			continue
		}
		switch {
		case p.canRemove(v, m):
			p.planRemoval(v, m, r.key, r.cause)
			return true
		case v.holdsTail(m):
			p.addBlocker(r.key, "it ends when all workers have joined the recovered cluster, or were removed")
		default:
			p.addBlocker(r.key,
				fmt.Sprintf("volume %d has %d intact copies elsewhere, %d are needed before this one is given up",
					v.row.Id, len(v.sources(m.Disk)), p.copiesToKeep(v, m)))
		}
	}
	return false
}

// removeUnfinished removes an unverified or damaged copy, which the volume does not need because it has enough good
// ones. That happens, for example, when a worker returns while its copies are being replaced.
func (p *planner) removeUnfinished(v *volume) bool {
	for _, m := range v.pending {
		// The target of a move is an extra copy on purpose: once it is verified, removeSurplus removes another one. A
		// move balances the disks, or widens the volume, which means that it spreads it over more hosts, racks or
		// datacenters.
		isMoveTarget := p.isRebalance(m.Job) || p.widens(v, m)
		if isMoveTarget && !m.Damaged {
			continue
		}
		key := p.jobOf(m) // the zero key if no active job has added it; such a step is never paused
		p.noteWork(key, "", v.row.Id, 0)
		if p.isRunning(key) && !p.heldByBrake(key) && p.canRemove(v, m) {
			p.planRemoval(v, m, key, "it is not needed any more")
			return true
		}
	}
	return false
}

// removeSurplus removes a good copy if there are more than wanted. This is also the second half of each move.
func (p *planner) removeSurplus(v *volume) {
	if len(v.good) <= v.wanted {
		return
	}

	// The removal belongs to the adaptation of the tier, unless a rebalance has added one of the copies. The volume may
	// have been moved more than once, so the newest such copy counts: the one with the highest replica generation.
	r := adaptReason(v, "more")
	var newestMoved *messages.VolumeMember
	for _, m := range v.good {
		if p.isRebalance(m.Job) && m.ReplicaGen > newestMoved.GetReplicaGen() {
			newestMoved = m
			job := p.jobs.byID[m.Job]
			r = reason{KeyOf(job), cmp.Or(job.Cause, "it was moved")}
		}
	}

	disks := disksOf(v.good)
	disk := p.leastNeeded(v, disks, newestMoved.GetDisk())
	if disk == "" {
		return
	}
	m := v.good[slices.Index(disks, disk)]
	if !p.canRemove(v, m) {
		return
	}
	p.noteWork(r.key, r.cause, v.row.Id, 0)
	// The storm brake holds this removal for every kind of job, because the copy may be needed in a moment.
	if !p.suppressed(r.key) && !p.brakeHolds(r.key) && p.isRunning(r.key) {
		p.planRemoval(v, m, r.key, r.cause)
	}
}

// removalCandidate rates the removal of the copy on one disk.
type removalCandidate struct {
	disk      string
	survives  durability.Survival // what the volume survives without the copy
	crowding  int                 // how much the fragment shares its host, rack and datacenter with other fragments
	justMoved bool                // a rebalance has added the copy, and would be undone by its removal
	distance  int                 // from the groups of disks that have the other members; see placement.Group
	used      float64             // the used share of the disk
}

// isBetterThan reports whether c should be removed rather than other. The first criterion that differs decides: the
// volume survives more without c, or c is more crowded, was not just moved, is further from the group, or is on a
// fuller disk.
func (c *removalCandidate) isBetterThan(other *removalCandidate) bool {
	return cmp.Or(
		c.survives.Compare(other.survives),
		cmp.Compare(c.crowding, other.crowding),
		one(other.justMoved)-one(c.justMoved), // reversed: such a copy should stay
		cmp.Compare(c.distance, other.distance),
		cmp.Compare(c.used, other.used),
	) > 0
}

// leastNeeded returns the disk among disks whose copy the volume needs least. It returns "" if each removal would leave
// too few failure domains. movedTo is the disk to which a rebalance has just added a copy, or "".
func (p *planner) leastNeeded(v *volume, disks []string, movedTo string) string {
	goal, _ := p.goal(v)
	var best removalCandidate
	for _, disk := range slices.Sorted(slices.Values(disks)) { // a tie goes to the lowest id
		others := without(disks, disk)
		if durability.Domains(p.locations(others))[v.domain] < v.wanted {
			continue
		}
		c := removalCandidate{
			disk: disk, survives: p.survival(v, others), justMoved: disk == movedTo, used: p.used(disk),
		}
		// A coded volume may survive more only after several of its fragments have moved. Until then the candidates
		// tie in survival, and the crowding shows which one is the step forward.
		if v.coded() {
			others = v.withOthers(nil)
			c.crowding = goal.Crowding(p.disks[disk].Location(), p.locations(others))
		}
		c.distance = p.disks[disk].Distance(p.known(others))
		if best.disk == "" || c.isBetterThan(&best) {
			best = c
		}
	}
	return best.disk
}

// canRemove reports whether enough intact copies remain without m. It anticipates the check of the catalog
// (ChangeMembers), so that plans do not keep proposing a removal that is rejected.
func (p *planner) canRemove(v *volume, m *messages.VolumeMember) bool {
	// All bytes of a job's unfinished copy came from other members. They can be copied or rebuilt again.
	if !Filled(m) && v.readable() {
		return true
	}
	if v.holdsTail(m) {
		return false
	}
	return len(v.sources(m.Disk)) >= p.copiesToKeep(v, m)
}

// holdsTail reports whether a member of a coded volume has fragments beyond the sealed end that may still be needed.
// After a recovery of the catalog, a worker that reports later may bring the fragments that complete those records. The
// catalog marks such a member by both flags: Fenced says that its length is known, and Unreported stays set
// nevertheless.
func (v *volume) holdsTail(m *messages.VolumeMember) bool {
	return v.coded() && m.Unreported && m.Fenced && !slices.Contains(v.gone, m)
}

// copiesToKeep returns how many other intact copies must exist before m is removed. It is at least 1.
func (p *planner) copiesToKeep(v *volume, m *messages.VolumeMember) int {
	if !m.Verified {
		return 1 // it does not count as one of the tier's copies
	}
	// A verified copy goes only if the tier keeps its number of copies, or one in each failure domain if there are
	// fewer. The member's own domain counts only if it has another disk that could hold a copy.
	domains := p.holders.Count(v.domain)
	if d := p.disks[m.Disk]; d != nil && canHold(d) {
		isOnlyDiskOfDomain := v.domain == durability.Disk || p.holders.DisksOn(d.Machine()) == 1
		if isOnlyDiskOfDomain {
			domains--
		}
	}
	return max(1, min(v.byTier, domains))
}

// planRemoval makes m the member that the volume loses next. It plans the step only if a remaining copy is known to be
// good at this moment. Otherwise a later plan chooses again.
func (p *planner) planRemoval(v *volume, m *messages.VolumeMember, key JobKey, why string) {
	v.removed = m.Disk // also if the removal has to wait, so that this plan makes no other change of the members

	// The space counts as free even if the removal has to wait below. Otherwise a rebalance would move further volumes
	// to free the same space. Only a verified copy, or one that a job is making, is known to take the full size.
	if d := p.disks[m.Disk]; d != nil && present(d.State) && (m.Verified || m.Job != 0) {
		p.free[m.Disk] += v.footprint()
	}

	switch {
	case p.reliesOnFailing(v, m):
		// A remaining copy is on a disk that is failing or silent. Wait until it recovers or stops counting as good.
	case !p.hasFreshlyVerifiedCopy(v, m):
		// No remaining copy was read or written a moment ago. Disks go bad unnoticed, so m could be the last good one.
		// A Check step reads another copy first.
		p.uncheckedRemovals = append(p.uncheckedRemovals, uncheckedRemoval{v, m, key})
	default:
		p.emit(&p.removes, v.step(RemoveReplica, m.Disk, key, strings.TrimSpace(why)))
	}
}
