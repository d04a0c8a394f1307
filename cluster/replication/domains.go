package replication

import (
	"cmp"
	"slices"
)

// spread is over how many hosts, datacenters and racks a set of nodes is spread.
type spread struct{ hosts, dcs, racks int }

// compare orders by hosts, then datacenters, then racks.
func (s spread) compare(other spread) int {
	return cmp.Or(s.hosts-other.hosts, s.dcs-other.dcs, s.racks-other.racks)
}

// spread compares pairs instead of filling sets, because it is called for every volume in every plan, and a volume has
// few members.
func (p *planner) spread(disks []string) (s spread) {
	for i, disk := range disks {
		d := p.disks[disk]
		if d == nil {
			continue
		}
		host, dc, rack := true, true, true
		for _, earlier := range disks[:i] {
			o := p.disks[earlier]
			if o == nil {
				continue
			}
			host = host && !sameHost(d, o)
			dc = dc && d.DC != o.DC
			rack = rack && (d.DC != o.DC || d.Rack != o.Rack)
		}
		s.hosts, s.dcs, s.racks = s.hosts+one(host), s.dcs+one(dc), s.racks+one(rack)
	}
	return s
}

func one(counts bool) int {
	if counts {
		return 1
	}
	return 0
}

// sameHost reports whether two workers are on one host. A worker without a label counts as a separate host.
func sameHost(a, b *Disk) bool {
	if a.Host == "" || b.Host == "" {
		return a.ID == b.ID
	}
	return a.Host == b.Host
}

func without(disks []string, disk string) []string {
	return slices.DeleteFunc(slices.Clone(disks), func(n string) bool { return n == disk })
}

func usedShare(free float64, total uint64) float64 {
	if total == 0 {
		return 0
	}
	return min(1, max(0, 1-free/float64(total)))
}
