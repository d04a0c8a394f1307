package volumes

import (
	"cmp"
	"slices"

	"tiercel/cluster/durability"
)

// clearlyHigher is the margin of the stable score that a disk needs for a volume to move to it: a type of
// disk that suits the tier, or 25 % more free space. It is twice placement.SimilarScore, so that a newly opened volume
// does not move again soon.
const clearlyHigher = 0.10

// Reasons to seal a volume and open its replacement elsewhere.
const (
	CauseMaintenance = "one of its hosts is in maintenance"
	CauseMoreCopies  = "a new volume can have more copies"
	CauseFewerCopies = "it has more copies than its tier asks for"
	CauseWider       = "a new volume can survive the loss of more hosts, racks or datacenters"
	CauseSpare       = "the node of its primary has another open volume, and the load needs no more"
	CauseCut         = "the network between its primary and a follower is cut"
	CauseSlow        = "a new volume needs no slow disk or link, or has its primary on another"
	CauseHigherScore = "other disks suit the tier better, or have much more free space"
)

// place rates the set of disks that holds a volume.
type place struct {
	// copies counts the members, except those for which their host has no place.
	copies   int
	survives durability.Survival
	// owes is true if it survives fewer losses than a record that is waiting to be moved here must survive. That
	// concerns only the widest classes; see Input.Owed.
	owes bool
	// maintenance is how many of the disks are on hosts in maintenance.
	maintenance int
	// slow is how many of the disks are slow or behind a slow link; the primary counts twice.
	slow int
	// stopsCoding is true if one of those is so slow that replicas elsewhere are faster than coding with it.
	stopsCoding bool
	// cut is how many followers the primary cannot reach.
	cut int
	// scores are the stable scores of the disks that have reported, the highest first.
	scores []float64
}

// widerThan reports whether a place survives more than another. Meeting Input.Owed counts before all else.
func (at place) widerThan(other place) bool {
	if at.owes != other.owes {
		return other.owes
	}
	return at.survives.Compare(other.survives) > 0
}

// asSafeAs reports whether a place is no worse than another, apart from its scores.
func (at place) asSafeAs(other place) bool {
	return at.copies >= other.copies && at.survives.Keeps(other.survives) &&
		at.maintenance <= other.maintenance && at.slow <= other.slow && at.cut <= other.cut
}

// whyMove returns why a volume at old should be sealed and replaced by a new volume at best, or "" if it should stay.
// wanted is the number of copies that the tier requires. The cases are ordered by importance: a place that has fewer
// copies, more cuts or more slow disks, or that survives less, cannot win by a later criterion.
func whyMove(old, best place, wanted int) string {
	switch {
	case best.maintenance < old.maintenance:
		return CauseMaintenance
	case best.copies > old.copies:
		return CauseMoreCopies
	case old.copies > wanted && best.copies == wanted:
		return CauseFewerCopies
	// This includes a volume with more copies than wanted, if its successor would have too few.
	case best.copies < old.copies:
		return ""
	case best.cut != old.cut:
		return when(best.cut < old.cut, CauseCut)
	case best.slow != old.slow:
		return when(best.slow < old.slow, CauseSlow)
	case best.survives != old.survives:
		return when(best.widerThan(old), CauseWider)
	}
	return when(scoresHigher(old.scores, best.scores), CauseHigherScore)
}

func when(holds bool, cause string) string {
	if holds {
		return cause
	}
	return ""
}

// scoresHigher reports whether at least one copy would be on a clearly better disk, and
// the others lose less than it gains.
func scoresHigher(old, best []float64) bool {
	if len(old) != len(best) {
		return false // one of them has not reported
	}
	clearly := false
	sum := 0.0
	for i := range old {
		clearly = clearly || best[i]-old[i] >= clearlyHigher
		sum += best[i] - old[i]
	}
	return clearly && sum > 0
}

// placeOf rates a set of disks for a volume of a tier.
func (p *planner) placeOf(t Class, members []string) (at place) {
	var placed []durability.Location
	goal := durability.Goal{Shape: durability.ShapeOf(t.Scheme, len(members)).By(p.domain(t))}
	for i, disk := range members {
		d := p.byID[disk]
		if d == nil {
			continue
		}
		if goal.Crowding(d.Location(), placed) != durability.Forbidden {
			placed = append(placed, d.Location())
		}
		if d.IsCutFrom(members[0]) {
			at.cut++
		}
		if d.Maintenance {
			at.maintenance++
		}
		// A widest volume uses slow disks on purpose, so they must not make it move.
		if d.Slow != "" && !t.Widest {
			at.stopsCoding = at.stopsCoding || !d.KeepsCoding
			at.slow++
			// The primary counts twice, so that the same disks with a fast primary are a better place.
			if i == 0 {
				at.slow++
			}
		}
		if d.Known {
			at.scores = append(at.scores, p.stableScore(t, d))
		}
	}
	at.copies = len(placed)
	at.survives = durability.Of(goal.Need, placed)
	at.owes = !at.survives.Keeps(p.in.Owed[t].Survives)
	slices.SortFunc(at.scores, func(a, b float64) int { return cmp.Compare(b, a) })
	return at
}

func (p *planner) stableScore(t Class, d *Disk) float64 {
	return p.ranking[t.Tier][d.ID].GetStableScore()
}
