package placement

import (
	"cmp"
	"math/bits"
	"slices"

	"tiercel/messages"
)

// If any disks could share a volume, then with enough data any three simultaneous failures would lose some of it. So a
// large cluster is divided into groups, and the members of a volume stay in one. Failures in different groups then lose
// nothing, but only one group takes part in a repair. Source: Cidon et al., "Copysets: Reducing the Frequency of Data
// Loss in Cloud Storage", USENIX ATC 2013.

// minGroupDisks is the least average size of a group. At twice that size, all groups are halved.
const minGroupDisks = 12

// Group names a group of disks by its path in a binary tree: each bit selects a half, the highest bit first. A volume
// that does not fit into its group thus uses the smallest larger one, and a growing cluster only splits groups.
type Group uint16

// Distance sums how many splits separate the group of d from those of other disks. It is 0 if all are in one group.
func (d *Disk) Distance(others []*Disk) (sum int) {
	for _, o := range others {
		sum += bits.Len16(uint16(d.Group ^ o.Group))
	}
	return sum
}

// AssignGroups sets the Group of all n disks of a cluster, including those that have left. Each group gets an equal
// share of each rack and type, and of each host. Workers are taken in the order in which they joined, so a new one
// changes the group of no other. A replacement disk inherits the group of its path.
func AssignGroups(n int, disk func(i int) *Disk) {
	disks := make([]*Disk, n)
	present := 0
	for i := range disks {
		disks[i] = disk(i)
		if disks[i].State != messages.WorkerState_LEFT {
			present++
		}
	}
	// This is log2 of the number of groups, rounded down. Disks that have left do not count for it, but they still get
	// a group: leaving them out would shift the groups of all later disks.
	splits := bits.Len(uint(present/minGroupDisks)) - 1
	if splits <= 0 {
		return
	}
	order := func(a, b *Disk) int {
		return cmp.Or(cmp.Compare(a.Joined, b.Joined), cmp.Compare(messages.NodeOf(a.ID), messages.NodeOf(b.ID)),
			cmp.Compare(cmp.Or(a.Path, a.ID), cmp.Or(b.Path, b.ID)))
	}
	slices.SortStableFunc(disks, order)
	// A disk and its replacement are equal in that order. Only the first is assigned, and the other copies its group.
	split(slices.CompactFunc(slices.Clone(disks), func(a, b *Disk) bool { return order(a, b) == 0 }), 0, splits)
	for i := 1; i < n; i++ {
		if order(disks[i-1], disks[i]) == 0 {
			disks[i].Group = disks[i-1].Group
		}
	}
}

// split halves a group the given number of times.
func split(disks []*Disk, g Group, times int) {
	if times == 0 {
		for _, d := range disks {
			d.Group = g
		}
		return
	}
	var halves [2][]*Disk
	// Both maps count how many more disks the first half has than the second. A disk goes to the half with fewer disks
	// of its rack and type; in a tie, with fewer of its host; then with fewer disks at all.
	byKind := make(map[[3]string]int)
	byHost := make(map[string]int)
	for _, d := range disks {
		kind := [3]string{d.DC, d.Rack, d.DiskType}
		host := d.Machine()
		half := 0
		if cmp.Or(byKind[kind], byHost[host], len(halves[0])-len(halves[1])) > 0 {
			half = 1
		}
		halves[half] = append(halves[half], d)
		byKind[kind] += 1 - 2*half
		byHost[host] += 1 - 2*half
	}
	split(halves[0], g<<1, times-1)
	split(halves[1], g<<1|1, times-1)
}
