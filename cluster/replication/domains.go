package replication

import (
	"cmp"
	"slices"

	"tiercel/messages"
)

// spread is over how many hosts, datacenters and racks a set of disks is spread.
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

// domainsOf returns the number of datacenters and racks with disks.
func domainsOf(disks []Disk) spread {
	dcs, racks := make(map[string]bool), make(map[[2]string]bool)
	for i := range disks {
		dcs[disks[i].DC], racks[[2]string{disks[i].DC, disks[i].Rack}] = true, true
	}
	return spread{dcs: len(dcs), racks: len(racks)}
}

// gainOf returns 2 if a disk is in another datacenter than all others, 1 if it is in another rack, and else 0. ok is
// false if it shares a host with one.
func gainOf(d *Disk, others []*Disk) (gain int, ok bool) {
	gain = 2
	for _, o := range others {
		if sameHost(d, o) {
			return 0, false
		}
		if d.DC == o.DC {
			gain = min(gain, one(d.Rack != o.Rack))
		}
	}
	return gain, true
}

// known returns the disks among ids that the catalog has.
func (p *planner) known(ids []string) []*Disk {
	disks := make([]*Disk, 0, len(ids))
	for _, id := range ids {
		if d := p.disks[id]; d != nil {
			disks = append(disks, d)
		}
	}
	return disks
}

func one(counts bool) int {
	if counts {
		return 1
	}
	return 0
}

// sameHost reports whether two disks are on one host. A node without a label counts as a separate host.
func sameHost(a, b *Disk) bool {
	if a.Host == "" || b.Host == "" {
		return messages.NodeOf(a.ID) == messages.NodeOf(b.ID)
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
