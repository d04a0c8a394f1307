package replication

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/placement"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// maxChoices limits the volumes of one tier for which a plan finds a target, even a busy one, so that a plan is quick.
const maxChoices = 512

// reason is the job for which a volume is changed, and why.
type reason struct {
	key   JobKey
	cause string
}

// reasons returns why a volume needs further copies, one reason for each missing copy: first copies on disks that are
// away, gone or failed, then those on disks that are being drained or are in maintenance.
func (p *planner) reasons(v *volume, missing int) (out []reason) {
	for _, m := range v.away {
		out = append(out, reason{workerJob(messages.JobKind_REPAIR, m.Disk), p.awayCause(m.Disk)})
	}
	for _, m := range v.gone {
		out = append(out, p.goneReason(m.Disk))
	}
	for _, m := range v.failed {
		out = append(out, p.failedReason(m.Disk))
	}
	for _, m := range v.leaving {
		out = append(out, p.drainReason(m.Disk))
	}
	for _, m := range v.excused {
		// A copy in maintenance is a reason only if the volume is down to its last reachable copy.
		if len(v.sources("")) < leastReachable {
			out = append(out, lastCopyReason(m.Disk))
		}
	}
	// No member explains the remaining shortfall, so the volume has fewer members than its tier wants.
	for len(out) < missing {
		out = append(out, adaptReason(v, "fewer"))
	}
	return out
}

// adaptReason is the reason for a volume whose tier wants another number of copies.
func adaptReason(v *volume, have string) reason {
	key := JobKey{Kind: messages.JobKind_ADAPT, Tier: uint32(v.tier)}
	if v.coded() {
		return reason{key,
			fmt.Sprintf("%s wants %d fragments, volumes have %s", v.row.Scheme(), len(v.all), have)}
	}
	return reason{key, fmt.Sprintf("the %s tier wants %d copies, volumes have %s", v.tier.Name(), v.target, have)}
}

func (p *planner) awayCause(disk string) string {
	if d := p.disks[disk]; d == nil || d.State != messages.WorkerState_UNREACHABLE {
		return fmt.Sprintf("disk %s is not known", disk)
	}
	return fmt.Sprintf("worker %s missed 5 heartbeats", messages.NodeOf(disk))
}

func (p *planner) goneReason(disk string) reason {
	if p.disks[disk].Missing {
		return reason{diskJob(messages.JobKind_EVACUATION, disk), fmt.Sprintf("disk %s was replaced", disk)}
	}
	return reason{
		workerJob(messages.JobKind_EVACUATION, disk),
		fmt.Sprintf("worker %s is %s", messages.NodeOf(disk),
			strings.Replace(messages.StateName(p.disks[disk].State), "left", "permanently removed", 1)),
	}
}

func (p *planner) drainReason(disk string) reason {
	if p.disks[disk].DrainedAlone {
		key := JobKey{Kind: messages.JobKind_DRAIN, Subject: disk, OneDisk: true}
		return reason{key, fmt.Sprintf("disk %s is being drained", disk)}
	}
	key := workerJob(messages.JobKind_DRAIN, disk)
	return reason{key, fmt.Sprintf("worker %s is being drained", key.Subject)}
}

// missing returns how many copies in separate failure domains a volume lacks, not counting those being made.
func (p *planner) missing(v *volume) int {
	return p.wantedNow(v) - p.domainsOf(v, v.good, v.pending)
}

// add plans at most one further copy of a volume.
func (p *planner) add(v *volume) {
	missing := p.missing(v)
	if missing <= 0 {
		return
	}
	reasons := p.reasons(v, missing)
	// No intact copy can be read, not even from a failed disk (needsRescue), so this is no work for a repair. Only a
	// drain waits for such a volume.
	if !v.hasSource() && !v.needsRescue() {
		for _, m := range v.leaving {
			p.addBlocker(p.drainReason(m.Disk).key,
				fmt.Sprintf("volume %d has no intact copy that can be reached", v.row.Id))
		}
		return
	}
	// The work is noted even if no step follows, because a job is created only for work, and ends without any.
	for _, r := range reasons[:min(len(reasons), missing)] {
		p.noteWork(r.key, r.cause, v.row.Id, v.row.SealedEnd)
	}
	if v.changing() {
		return // one change of a volume at a time
	}
	// Any job with a reason may add the copy, so a paused or cancelled job does not hold up the others.
	for _, r := range reasons {
		if p.suppressed(r.key) || p.heldByBrake(r.key) || !p.isRunning(r.key) {
			continue
		}
		p.noteWork(r.key, r.cause, v.row.Id, v.row.SealedEnd)
		if p.in.Total > 0 && (p.total >= p.in.Total || p.choices[v.tier] >= maxChoices) {
			return // a later plan continues
		}
		disk, decision, blocked := p.choose(v, r.key.Kind, disksOf(v.good, v.pending), nil)
		p.addBlocker(r.key, blocked)
		// Only a search that has found a disk counts, so volumes without any target do not use up maxChoices.
		p.choices[v.tier] += one(blocked == "")
		if blocked != "" && p.yieldsSpace(v, r.key.Kind) {
			continue // the volume may also lack a copy that can use more space
		}
		if disk != "" {
			p.addOn(v, disk, r, decision)
		}
		return
	}
}

// addOn plans a further member on a disk.
func (p *planner) addOn(v *volume, disk string, r reason, decision string) {
	v.added = disk
	p.takeSlot(disk)
	p.free[disk] -= v.footprint()
	s := v.step(AddReplica, disk, r.key, r.cause+": "+decision)
	if sources := v.sources(""); len(sources) > 0 {
		s.From = sources[0]
	}
	p.emit(&p.adds, s)
}

// choose picks a disk for a copy in addition to those on holders. among, if not nil, limits the disks. decision
// has the scores. If there is no disk, blocked says why; if both are empty, the best disk is busy, and waiting for
// it is better than a worse place.
func (p *planner) choose(
	v *volume, job messages.JobKind, holders, among []string,
) (disk, decision, blocked string) {
	if blocked = p.noHostFor(v); blocked != "" {
		return "", "", blocked
	}
	yields := p.yieldsSpace(v, job)
	// lacks is true for a missing copy. It is false if the caller limits the disks, as for a move, or if the volume has
	// as many copies as it wants.
	lacks := among == nil && len(holders) < v.wanted
	goal, _ := p.goal(v)
	// A fragment must also be spread away from the other fragments of its volume.
	holders = v.withOthers(holders)
	if among == nil {
		if among = p.shortlist(v, holders, yields); len(among) == 0 {
			return "", "", p.whyNoTarget(v, holders, yields)
		}
	}
	all := p.candidates(v, yields, among, holders)
	req := placement.Request{Tier: v.tier, Bytes: v.row.SealedEnd, Copies: 1, Existing: holders, Goal: goal}
	best, judged := placement.Pick(req, all, p.in.Ranking)
	if len(best) == 0 && lacks {
		// No preferred disk is left, so two limits are relaxed for a missing copy. Least lets Pick use a host in
		// maintenance. Clearing Watermark admits disks beyond the setting disk.full_used_share, because a lost copy
		// comes before the writes of clients. A job that yields space is still stopped by KeptForClients.
		req.Least = 1
		for i := range all {
			all[i].Watermark = ""
		}
		best, judged = placement.Pick(req, all, p.in.Ranking)
	}
	if len(best) == 0 {
		return "", "", noTarget + placement.Refusals(judged)
	}
	if p.hasFreeSlot(best[0]) {
		return best[0], placement.Decision(judged, 1), ""
	}
	// The best disk is busy. Take another one if it is as far from the other copies and has as good a type. Pick
	// still gets the disks in holders, to know where the other copies are.
	free := slices.DeleteFunc(slices.Clone(all), func(d placement.Disk) bool {
		return !p.hasFreeSlot(d.ID) && !slices.Contains(holders, d.ID)
	})
	// Being idle is no reason to use a host in maintenance.
	req.Least = 0
	next, others := placement.Pick(req, free, p.in.Ranking)
	// Terms.Disk is the part of the score that rates the type of disk. The best disk is first in each list.
	if len(next) == 0 || (p.disks[next[0]].Slow != "" && p.disks[best[0]].Slow == "") ||
		others[0].Terms.Disk < judged[0].Terms.Disk ||
		!p.spreadsAsWell(goal, best[0], next[0], p.known(holders), false) {
		return "", "", ""
	}
	return next[0], placement.Decision(others, 1), ""
}

// yieldsSpace reports whether a job's copy of a volume must leave the space that clients need, because it replaces no
// lost copy.
func (p *planner) yieldsSpace(v *volume, job messages.JobKind) bool {
	// Drains and rebalances always yield; repairs and evacuations never do. An adaptation yields only if the tier was
	// changed after the volume was sealed. Otherwise the volume lacks a copy that was due when it was written. A volume
	// with a single good copy is one failure from loss, so it does not yield either, except in tier 3.
	if job == messages.JobKind_ADAPT { // the tier wants more copies than when the volume was written
		return !v.coded() && tier.Row(p.in.Tiers, v.tier).GetChangedUnixMs() > v.row.SealedUnixMs &&
			(len(v.good) > 1 || v.tier == model.TierRebuildable)
	}
	return job == messages.JobKind_REBALANCE || job == messages.JobKind_DRAIN
}

// candidates returns the disks in among and in holders as they will be when all planned steps are done.
func (p *planner) candidates(v *volume, yields bool, among, holders []string) []placement.Disk {
	ids := slices.Concat(among, holders)
	slices.Sort(ids)
	out := make([]placement.Disk, 0, len(ids))
	for _, disk := range slices.Compact(ids) {
		d := p.disks[disk]
		if d == nil {
			continue
		}
		c := d.Disk
		c.Writable = p.writable(d)
		c.Free = uint64(max(0, p.free[disk]))
		c.Planned = float64(d.Free) - float64(min(c.Free, c.Total))
		c.Open += p.incoming[disk] // copies that no report counts yet
		c.KeptForClients = yields && int64(c.Free)-int64(v.row.SealedEnd) < d.ClientBytes
		if why := v.mayOverwrite(d); why != "" {
			c.Suspect = why
		}
		out = append(out, c)
	}
	return out
}

// mayOverwrite returns why a new member on a disk could destroy a copy that the volume needs, or "". A disk has one
// file for each volume, so a new member replaces whatever the disk has brought back from an earlier membership.
func (v *volume) mayOverwrite(d *Disk) string {
	// An unlisted copy is a file on a disk that the volume's row does not list. It may be needed if the volume cannot
	// be read: a drain can still move single fragments of such a volume. It may also be needed if the row of a coded
	// volume comes from a recovered catalog, because the unlisted fragment may be longer than the row says. Until the
	// master has swept the disk, it does not know of such copies.
	// JudgeUnlisted also adopts a fragment if the volume has none to spare.
	needsUnlisted := !v.readable() ||
		(v.coded() && (v.row.Recovered || v.row.Tolerates((*messages.VolumeMember).Whole) <= 0))
	switch {
	case d.Adopting[v.row.Id]:
		return "its older copy of the volume is being adopted"
	case !needsUnlisted:
		return ""
	case d.Unswept:
		return "it has not reported its copies yet"
	case d.Unlisted[v.row.Id] && !v.readable():
		return "it has an older copy of the volume, which may be needed"
	}
	return ""
}

// writable returns the space for new content on a disk after the planned steps. It never exceeds the present one.
func (p *planner) writable(d *Disk) uint64 {
	// Planned additions count, but space that planned removals will free does not.
	taken := float64(d.Free) - p.free[d.ID]
	return uint64(max(0, float64(d.Writable)-max(0, taken)))
}
