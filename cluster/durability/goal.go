package durability

import (
	"math"
	"slices"

	"tiercel/cluster/model"
)

// Shape describes a kind of volume, or a set of voters.
type Shape struct {
	Members int
	Need    int // as in Of
	PerHost int // the most members on one host; 0 means 1
}

// ShapeOf returns the shape of a scheme. copies applies only to model.Replicated.
func ShapeOf(s model.Scheme, copies int) Shape {
	if s.Coded() {
		copies = s.Fragments()
	}
	return Shape{Members: copies, Need: s.Data(), PerHost: s.PerHost()}
}

// Quorum returns the shape of n voters.
func Quorum(n int) Shape { return Shape{Members: n, Need: n/2 + 1, PerHost: 1} }

// Goal is a way to spread the members of a shape. The zero value is the best one for replicas in any topology.
//
// For fragments and votes it depends on the topology. An even spread over datacenters is useless if they are too few
// to survive the loss of one, and may overload the only rack of a small one. The same holds for racks and hosts.
type Goal struct {
	Shape
	Survives Survival // when it is reached
	// perDC and perRack are the members that a domain takes before it counts as crowded. A zero perDC is unlimited.
	perDC, perRack int
}

// Forbidden is the Crowding of a disk that has a member, or whose host can take no more.
const Forbidden = math.MaxInt

// Crowding rates a location for a member in addition to others; lower is better.
//
// It is the marginal cost of a convex function of the members in nested domains. Such a function has no local minima
// (Murota, "Discrete Convex Analysis", 2003, chapter 6). So the goal is reached by adding each member at the least
// crowded location, and also by moving single members to less crowded ones. Those moves never form a cycle.
func (g Goal) Crowding(at Location, others []Location) (crowding int) {
	var n [levels]int
	for i := range others {
		for l := range levels {
			if at.Shares(l, &others[i]) {
				n[l]++
			}
		}
	}
	if n[Disk] > 0 || n[Host] >= max(1, g.PerHost) {
		return Forbidden
	}
	if g.perDC > 0 {
		crowding = max(0, n[Datacenter]+1-g.perDC)
	}
	// The result compares like a number with five digits: the excess over perDC counts most, then the excess over
	// perRack, and then the other members on the same host, in the same rack and in the same datacenter.
	const base = 64 // more than the members of any volume
	for _, digit := range [...]int{max(0, n[Rack]+1-max(1, g.perRack)), n[Host], n[Rack], n[Datacenter]} {
		crowding = crowding*base + digit
	}
	return crowding
}

// Topology is a set of disks that can hold members. The zero value is empty. It caches its goals, and so is not safe
// for concurrent use.
type Topology struct {
	disks  []Location // of each host, only as many as a scheme can put there
	more   []Location // the further ones that a volume can use if its failure domain is the disk
	count  int        // all disks
	onHost map[string]int
	goals  map[Shape][]Goal
}

// Add adds a disk.
func (t *Topology) Add(at Location) {
	if t.onHost == nil {
		t.onHost = make(map[string]int)
	}
	t.count++
	t.onHost[at.Host]++
	switch n := t.onHost[at.Host]; {
	// No scheme puts more members on a host than it has parity fragments. Further disks there add no new placement.
	case n <= model.MaxParityFragments:
		t.disks = append(t.disks, at)
		t.goals = nil
	case n <= unlimitedPerHost:
		t.more = append(t.more, at)
		t.goals = nil
	}
}

// usable returns enough of the disks to place a shape in every distinct way.
func (t *Topology) usable(s Shape) []Location {
	if s.Domain() == Disk {
		return slices.Concat(t.disks, t.more)
	}
	return t.disks
}

// Hosts returns the number of hosts.
func (t *Topology) Hosts() int { return len(t.onHost) }

// DisksOn returns the number of disks on a host.
func (t *Topology) DisksOn(host string) int { return t.onHost[host] }

// Places returns how many members of a shape the disks can hold, at most all of them.
func (t *Topology) Places(s Shape) (n int) {
	if len(t.onHost) >= s.Members {
		return s.Members
	}
	for _, disks := range t.onHost { // a sum: the order does not matter
		n += min(disks, max(1, s.PerHost))
	}
	return min(n, s.Members)
}

// Fits reports whether the disks can hold all members of a shape.
func (t *Topology) Fits(s Shape) bool { return t.Places(s) == s.Members }

// Takes reports whether some disk can hold a member of a shape in addition to others.
func (t *Topology) Takes(s Shape, others []Location) bool {
	return Goal{Shape: s}.LeastCrowded(t.usable(s), others) >= 0
}

// Best returns the goal for a new volume, with as many members as fit.
func (t *Topology) Best(s Shape) Goal { return t.goalsOf(s)[0] }

// Above returns the best goal that exceeds what a volume survives now. If there is none, it returns Best and false.
func (t *Topology) Above(s Shape, now Survival) (Goal, bool) {
	goals := t.goalsOf(s)
	i := slices.IndexFunc(goals, func(g Goal) bool { return g.Survives.Exceeds(now) })
	return goals[max(i, 0)], i >= 0
}

// Owed returns what content must still survive after a job has moved it to a volume of a shape: as much as now, unless
// that shape, which a rule has asked for, cannot survive as much even on the best disks.
func (t *Topology) Owed(now Survival, s Shape) Survival {
	if s.Need > 1 && !t.Fits(s) {
		return now // it would get replicas, which no rule has asked for
	}
	return now.Min(t.Keeping(s, now).Survives)
}

// Keeping returns the best goal that survives at least as much as given, or else Best. The two differ if Best gives up
// a host or a rack for a larger domain.
func (t *Topology) Keeping(s Shape, least Survival) Goal {
	goals := t.goalsOf(s)
	return goals[max(0, slices.IndexFunc(goals, func(g Goal) bool { return g.Survives.Keeps(least) }))]
}

// SameGoals reports whether another topology has the same goals for all shapes that t was asked about.
func (t *Topology) SameGoals(other *Topology) bool {
	for s, goals := range t.goals { // all of them: the order does not matter
		if !slices.Equal(goals, other.goalsOf(s)) {
			return false
		}
	}
	return true
}

// goalsOf tries each useful limit for datacenters and racks, and returns the results, the best first.
func (t *Topology) goalsOf(s Shape) []Goal {
	if goals := t.goals[s]; goals != nil {
		return goals
	}
	// The loss of a domain is survived only if it has at most spare members, so higher limits are of no use, except for
	// one that is no limit at all. Replicas need only one member, and so only the first goal.
	spare := s.Members - s.Need
	perDC := []int{0}
	perRack := []int{1}
	// A limit for datacenters matters only if there are several.
	if s.Need > 1 && slices.ContainsFunc(t.disks, func(at Location) bool { return at.DC != t.disks[0].DC }) {
		for n := spare; n > 0; n-- {
			perDC = append(perDC, n)
		}
	}
	// The limit for racks counts before the members on a host (see Crowding). If members may share a host, spreading
	// them over racks can therefore crowd a host, so looser limits are tried, too.
	if s.PerHost > 1 && s.Need > 1 {
		for n := 2; n <= spare; n++ {
			perRack = append(perRack, n)
		}
		perRack = append(perRack, s.Members)
	}
	var goals []Goal
	for _, dc := range perDC {
		for _, rack := range perRack {
			g := Goal{Shape: s, perDC: dc, perRack: rack}
			g.Survives = Of(s.Need, t.place(g))
			goals = append(goals, g)
		}
	}
	slices.SortStableFunc(goals, func(a, b Goal) int { return b.Survives.Compare(a.Survives) })
	if t.goals == nil {
		t.goals = make(map[Shape][]Goal)
	}
	t.goals[s] = goals
	return goals
}

// place returns locations that reach a goal.
func (t *Topology) place(g Goal) (members []Location) {
	disks := t.usable(g.Shape)
	for len(members) < g.Members {
		i := g.LeastCrowded(disks, members)
		if i < 0 {
			break
		}
		members = append(members, disks[i])
	}
	return members
}

// LeastCrowded returns the index of the first best location for a further member, or -1 if all are Forbidden.
func (g Goal) LeastCrowded(among, others []Location) int {
	best := -1
	least := Forbidden
	for i, at := range among {
		if c := g.Crowding(at, others); c < least {
			best = i
			least = c
		}
	}
	return best
}

// Gain returns how much less crowded a member is after a move. It is negative if the move leads away from the goal,
// or is a step down. others has the members that stay.
func (g Goal) Gain(from, to Location, others []Location) int {
	after := g.Crowding(to, others)
	gain := g.Crowding(from, others) - after
	with := func(at Location) Survival { return Of(max(1, g.Need), append(slices.Clip(others), at)) }
	if after == Forbidden || gain < 0 || !with(to).Keeps(with(from)) {
		return -1
	}
	return gain
}
