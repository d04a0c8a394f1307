package replication

import (
	"fmt"
	"slices"

	"tiercel/cluster/compaction"
	"tiercel/cluster/durability"
	"tiercel/messages"
)

// A volume is narrow if it has all its members, but would survive more on other disks: it was written before a rack was
// added, or while one was down or full. Its members then move one at a time, and no move lowers what it survives. A
// move adds a member, and removeSurplus gives up the crowded one.

// respread plans the next move of each narrow volume, and counts them. A volume that cannot move is no work for a job,
// which would never end. The status warns of it instead.
func (p *planner) respread(tiers *[3]TierDebt) {
	var moves, fruitless [3]int
	for _, v := range p.volumes {
		goal, narrow := p.goal(v)
		// The first fragment stands for the whole volume. A volume that lacks a member is repaired first, and one
		// without content in use is not worth moving.
		if !narrow || v.fragment != 0 || !v.isComplete() || !p.holders.Fits(v.shape()) ||
			(v.row.LiveBytes <= 0 && !compaction.Pinned(p.in.Pins, v.row)) {
			continue
		}
		t := tierIndex(v.row)
		tiers[t].Narrow++
		r := reason{JobKey{Kind: messages.JobKind_ADAPT, Tier: uint32(v.tier)},
			fmt.Sprintf("volumes of the %s tier can survive more losses on other disks", v.tier.Name())}
		switch {
		case p.suppressed(r.key):
			tiers[t].NarrowReason = narrowReason(v, goal, "the job that moves them was cancelled")
		case moves[t] >= maxChoices: // a later plan continues
			p.noteWork(r.key, r.cause, v.row.Id, v.row.SealedEnd)
		// So many volumes could not move that the search stops for this tier. The others are still counted as narrow.
		case fruitless[t] >= maxFruitless:
		case p.widen(v, goal, r):
			moves[t]++
		default:
			fruitless[t]++
			if tiers[t].NarrowReason == "" {
				tiers[t].NarrowReason = narrowReason(v, goal, p.lacking(v, goal))
			}
		}
	}
}

// narrowOpen counts the open volumes that are narrow because new volumes avoid full and slow disks. They may stay open
// for long, and only sealed volumes move. cluster/volumes soon replaces those that are narrow for another reason.
func (p *planner) narrowOpen(tiers *[3]TierDebt) {
	var preferred durability.Topology
	var avoided []string
	for _, id := range p.ids {
		switch d := p.disks[id]; {
		case inService(d) && (d.Watermark != "" || d.Low || d.Writable == 0 || d.Slow != ""):
			avoided = append(avoided, id)
		case canHold(d):
			preferred.Add(d.Location())
		}
	}
	places := p.locations(avoided)
	for _, row := range p.in.Rows {
		if len(avoided) == 0 || row.State != messages.VolumeState_OPEN || row.LiveBytes <= 0 {
			continue
		}
		v := p.fragmentsOf(row)[0]
		members := p.locations(disksOf(row.Members))
		v.survives = durability.Of(v.shape().Need, members)
		goal, narrow := p.goal(v)
		// If the preferred disks alone allow a better spread, cluster/volumes replaces the volume.
		if _, replaced := preferred.Above(v.shape(), v.survives); !narrow || replaced || len(members) < goal.Members {
			continue
		}
		t := &tiers[tierIndex(row)]
		t.Narrow++
		if t.NarrowReason == "" {
			t.NarrowReason = narrowReason(v, goal, fmt.Sprintf("new files avoid full or slow disks, such as %s",
				avoided[max(0, goal.LeastCrowded(places, members))]))
		}
	}
}

// widen plans a move of one member of a narrow volume. It reports whether there is one, even if that must wait.
func (p *planner) widen(whole *volume, goal durability.Goal, r reason) bool {
	for _, v := range whole.all {
		for _, m := range v.good {
			rest := without(disksOf(v.good), m.Disk)
			holders := v.withOthers(rest)
			others := p.locations(holders)
			among := slices.DeleteFunc(slices.Clone(p.shortlist(v, holders, true)),
				func(to string) bool { return p.disks[to].Slow != "" || !p.improves(v, goal, m.Disk, to, others) })
			if len(among) == 0 {
				continue
			}
			to, decision, blocked := p.choose(v, messages.JobKind_REBALANCE, rest, among) // that kind yields space
			if blocked != "" {
				continue
			}
			p.noteWork(r.key, r.cause, v.row.Id, v.row.SealedEnd)
			// to is empty if the best disk is busy. The move stays work of the job, and a later plan starts it.
			if !p.brakeHolds(r.key) && p.isRunning(r.key) && to != "" {
				p.addOn(v, to, r, decision)
			}
			return true
		}
	}
	return false
}

// improves reports whether a move to another host brings a volume closer to its goal. A coded volume may survive more
// only after several moves, so less crowding is enough. The move of a replica must itself raise what the volume
// survives.
func (p *planner) improves(v *volume, goal durability.Goal, from, to string, others []durability.Location) bool {
	at := p.disks[to].Location()
	return at.Host != p.disks[from].Machine() && goal.Gain(p.disks[from].Location(), at, others) > 0 &&
		(v.coded() || durability.Of(1, append(slices.Clip(others), at)).Exceeds(v.survives))
}

// widens reports whether an unfinished member will replace a crowded one.
func (p *planner) widens(v *volume, m *messages.VolumeMember) bool {
	goal, narrow := p.goal(v)
	return narrow && slices.ContainsFunc(v.good, func(from *messages.VolumeMember) bool {
		return p.improves(v, goal, from.Disk, m.Disk, p.locations(v.withOthers(without(disksOf(v.good), from.Disk))))
	})
}

// lacking names a host that a narrow volume needs.
func (p *planner) lacking(whole *volume, goal durability.Goal) string {
	for _, v := range whole.all {
		for _, m := range v.good {
			others := p.locations(v.withOthers(without(disksOf(v.good), m.Disk)))
			for _, to := range p.ids {
				if canHold(p.disks[to]) && p.improves(v, goal, m.Disk, to, others) {
					return fmt.Sprintf("the disks that they need, such as %s, are too full, slow or unavailable; "+
						"add disks to their rack", to)
				}
			}
		}
	}
	return "each move towards that would lower what they survive now; add hosts to the smallest rack"
}

// narrowReason describes the largest kind of failure domain in which a volume differs from its goal. The volume must be
// narrow, so there is one.
func narrowReason(v *volume, goal durability.Goal, obstacle string) string {
	l := durability.Datacenter
	for goal.Survives[l] == v.survives[l] {
		l--
	}
	return fmt.Sprintf("volumes of tier %d survive the loss of %d instead of %d %ss: %s",
		v.tier, v.survives[l], goal.Survives[l], l, obstacle)
}
