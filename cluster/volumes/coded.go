package volumes

import (
	"cmp"
	"maps"
	"slices"

	"tiercel/cluster/tier"
)

// CauseSchemeNotAllowed is the reason to seal a coded volume after a change of its tier or of the licence.
const CauseSchemeNotAllowed = "its tier or the licence no longer allows its erasure scheme"

func compareClasses(a, b Class) int {
	rank := func(t Class) int {
		switch {
		case t.Archive:
			return 2
		case t.Widest:
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Tier, b.Tier), cmp.Compare(a.Scheme, b.Scheme))
}

// classesOnDemand returns the coded, widest and archive classes that have volumes or routes, in a fixed order.
func (p *planner) classesOnDemand() []Class {
	classes := slices.Concat(slices.SortedFunc(maps.Keys(p.large), compareClasses),
		slices.SortedFunc(maps.Keys(p.in.Entries), compareClasses))
	slices.SortFunc(classes, compareClasses)
	return slices.DeleteFunc(slices.Compact(classes), func(t Class) bool { return !t.OnDemand() })
}

// atLimit reports whether maxVolumes forbids a further volume for large writes. All schemes of a tier count together,
// but each can have one volume, so that the schemes of one tenant cannot crowd out those of another.
func (p *planner) atLimit(t Class) bool {
	if !t.Scheme.Coded() || len(p.large[t]) == 0 {
		return len(p.large[t]) >= maxVolumes
	}
	n := 0
	for _, other := range p.classesOnDemand() {
		if other.Tier == t.Tier {
			n += len(p.large[other])
		}
	}
	return n >= maxVolumes
}

// planCoded returns where new volumes of a coded class go, or nil if there is no place. The best primary is the first
// in bestPrimaries. The primary of a coded volume stores no more than a follower, so it need only score like the lowest
// member.
func (p *planner) planCoded(t Class) *classPlan {
	members, judged, _ := p.bestMembers(t)
	plan := &classPlan{best: p.placeOf(t, members)}
	if len(members) == 0 || p.whyNotCoded(t, plan.best) != "" {
		return nil
	}
	lowest := slices.MinFunc(members, func(a, b string) int {
		return cmp.Compare(p.stableScore(t, p.byID[a]), p.stableScore(t, p.byID[b]))
	})
	plan.bestPrimaries = p.primariesLike(t, lowest, judged)
	return plan
}

// whyNotCoded returns why replicas are better than a coded volume at a place, or "" if they are not or the class is not
// coded. A coded write waits for every member, whereas replicas can avoid a host.
func (p *planner) whyNotCoded(t Class, at place) string {
	switch {
	case !t.Scheme.Coded():
		return ""
	// Single has the tiers that the licence limits to one copy, which also rules out coding.
	case p.in.Single[t.Tier] || !tier.AllowsScheme(p.in.Tiers, t.Tier, p.in.ReplicationFactor, t.Scheme):
		return CauseSchemeNotAllowed
	// copies leaves out the members beyond the number that the scheme allows on one host.
	case at.copies < t.Scheme.Fragments():
		return "too many of its members share a host"
	case at.maintenance > 0:
		return CauseMaintenance
	case at.cut > 0:
		return CauseCut
	}
	return when(at.stopsCoding, CauseSlow)
}

// rotateFollowers varies between volumes which disks get the data fragments, and thus the reads. The planner has
// neither state nor randomness, so the log index of the newest volume selects the rotation.
func (p *planner) rotateFollowers(members []string) []string {
	var newest uint64
	for _, row := range p.in.Rows {
		newest = max(newest, row.CreatedAt)
	}
	// The primary stays first. A member's position in the list is the index of its fragment.
	first := 1 + newest%uint64(len(members)-1)
	return slices.Concat(members[:1], members[first:], members[1:first])
}
