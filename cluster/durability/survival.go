package durability

import (
	"slices"

	"tiercel/messages"
)

// Level is a kind of failure domain.
type Level int

// The levels, from the smallest domain to the largest.
const (
	Disk Level = iota
	Host
	Rack
	Datacenter
	levels
)

// String returns the name of a level in the singular.
func (l Level) String() string { return [levels]string{"disk", "host", "rack", "datacenter"}[l] }

// Location says where a member is. Disks and hosts have unique names, but racks only within their datacenter. An empty
// rack or datacenter is a name like any other.
type Location struct{ DC, Rack, Host, Disk string }

// Shares reports whether two locations are in the same domain of a level.
func (a *Location) Shares(l Level, b *Location) bool {
	switch l {
	case Disk:
		return a.Disk == b.Disk
	case Host:
		return a.Host == b.Host
	case Rack:
		return a.Rack == b.Rack && a.DC == b.DC
	default:
		return a.DC == b.DC
	}
}

// Survival has, for each Level, the greatest number of domains that may be lost together, whichever they are. The
// levels are alternatives: {2, 1, 0, 0} survives two disks or one host, but not both.
type Survival [levels]int

// Unavailable is the Survival of something that has too few members already.
var Unavailable = Survival{-1, -1, -1, -1}

// Of returns what a set of members survives if any need of them are enough: one replica, k distinct fragments, or a
// majority of the voters. need is at least 1.
func Of(need int, members []Location) (s Survival) {
	if len(members) < need {
		return Unavailable
	}
	if len(members) == need { // none can be lost
		return Survival{}
	}
	var buffer [16]int
	for l := range levels {
		// The worst case is to lose the domains with the most members.
		sizes := domainSizes(l, members, buffer[:0])
		spare := len(members) - need
		slices.Sort(sizes)
		// The sizes sum to more than spare, because need is at least 1. So the loop ends before i is negative.
		for i := len(sizes) - 1; sizes[i] <= spare; i-- {
			spare -= sizes[i]
			s[l]++
		}
	}
	return s
}

// Domains returns in how many domains of each level some members are.
func Domains(members []Location) [levels]int {
	n := Of(1, members) // replicas survive the loss of all their domains but one
	for l := range n {
		n[l]++
	}
	return n
}

// domainSizes appends a number for each member: the members in its domain if it is the first one there, and else 0. It
// compares pairs instead of filling a map, because it runs for every volume, and a volume has few members.
func domainSizes(l Level, members []Location, sizes []int) []int {
	for i := range members {
		first := 0
		for first < i && !members[i].Shares(l, &members[first]) {
			first++
		}
		sizes = append(sizes, 0)
		sizes[first]++
	}
	return sizes
}

// Keeps reports whether s is at least old at every level, so that a change from old to s is no step down.
func (s Survival) Keeps(old Survival) bool { return s.Min(old) == old }

// Exceeds reports whether s keeps old, and is higher at some level.
func (s Survival) Exceeds(old Survival) bool { return s != old && s.Keeps(old) }

// Min returns what something survives that needs two parts.
func (s Survival) Min(other Survival) Survival {
	for l := range s {
		s[l] = min(s[l], other[l])
	}
	return s
}

// Compare orders alternatives by datacenters, then racks, hosts and disks. It is positive if s is better.
func (s Survival) Compare(other Survival) int {
	slices.Reverse(s[:])
	slices.Reverse(other[:])
	return slices.Compare(s[:], other[:])
}

// Message returns the wire form of s.
func (s Survival) Message() *messages.Survival {
	return &messages.Survival{
		Disks: int32(s[Disk]), Hosts: int32(s[Host]), Racks: int32(s[Rack]), Datacenters: int32(s[Datacenter]),
	}
}

// FromMessage is the inverse of Message. nil survives no loss.
func FromMessage(m *messages.Survival) Survival {
	return Survival{int(m.GetDisks()), int(m.GetHosts()), int(m.GetRacks()), int(m.GetDatacenters())}
}
