package simtest

import (
	"fmt"
	"slices"

	"tiercel/actors/runtime/sim"
)

// freshAddress returns an address that no host has had.
func (s *story) freshAddress() string {
	s.places++
	return fmt.Sprintf("10.0.%d.%d:8892", s.places/250, s.places%250+1)
}

// joinList returns a current --join list for a starting host. Depending on the seed, it holds the addresses of all
// other hosts, their names, or a single name.
func (s *story) joinList(h *host) []string {
	var list []string
	for _, other := range s.currentHosts() {
		switch {
		case other == h || other.node == nil:
		case s.params.Seed%3 == 0:
			list = append(list, other.node.Address())
		default:
			list = append(list, sim.NameOf(other.name))
		}
	}
	if s.params.Seed%3 == 2 && len(list) > 1 {
		list = list[:1]
	}
	return list
}

// move crashes several hosts simultaneously and gives them other addresses before they start again: new ones, or each
// other's.
func (s *story) move(hosts []*host, swap, powerLoss bool) {
	var had []string
	for _, h := range hosts {
		s.crash(h, powerLoss)
		h.moved = true
		had = append(had, h.node.Address())
	}
	for i, h := range hosts {
		if swap && len(hosts) > 1 {
			h.node.Move(had[(i+1)%len(had)])
		} else {
			h.node.Move(s.freshAddress())
		}
	}
}

// moveSome moves all hosts, or a random subset.
func (s *story) moveSome() {
	hosts := slices.Clone(s.currentHosts())
	random := s.world.Rand()
	random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	if random.IntN(2) == 0 {
		hosts = hosts[:1+random.IntN(len(hosts))]
	}
	s.move(hosts, random.IntN(3) == 0, random.IntN(2) == 0)
}

// joins reports whether the host's --join list leads to the other host.
func (h *host) joins(other *host) bool {
	return slices.Contains(h.joinFlag, sim.NameOf(other.name)) || slices.Contains(h.joinFlag, other.node.Address())
}

// knows reports whether the host's --join list or its saved addresses lead to the other host.
func (h *host) knows(other *host) bool {
	return h.joins(other) || (h.data != nil && slices.Contains(h.data.Dir.Identity().Peers, other.node.Address()))
}

// linkedTo returns the hosts that a chain of known addresses, in either direction, links to the first one.
func linkedTo(first *host, hosts []*host) []*host {
	linked := []*host{first}
	for i := 0; i < len(linked); i++ {
		for _, h := range hosts {
			if !slices.Contains(linked, h) && (h.knows(linked[i]) || linked[i].knows(h)) {
				linked = append(linked, h)
			}
		}
	}
	return linked
}

// stranded returns the running hosts that cannot find the cluster: they have moved or are not admitted yet, their
// --join list names only destroyed machines, and they are outside the largest group of linked hosts.
func (s *story) stranded() []*host {
	hosts := s.currentHosts()
	var largest []*host
	for _, h := range hosts {
		if group := linkedTo(h, hosts); len(group) > len(largest) {
			largest = group
		}
	}
	var out []*host
	for _, h := range hosts {
		namesOnlyDestroyed := slices.ContainsFunc(s.hosts, h.joins) && !slices.ContainsFunc(hosts, h.joins)
		// A node has no cluster id until it is admitted. In both cases, no other node has its current address.
		unknownAddress := h.moved || (h.data != nil && h.data.Dir.Identity().ClusterID == "")
		if h.node.Up() && unknownAddress && namesOnlyDestroyed && !slices.Contains(largest, h) {
			out = append(out, h)
		}
	}
	return out
}

// restartStranded restarts the stranded hosts with all current addresses in --join, as docs/operations/recover.md tells
// the operator to. All other hosts must find the cluster without help.
func (s *story) restartStranded() {
	for _, h := range s.stranded() {
		s.count("stranded node restarted")
		h.join = func(s *story, _ *host) (addresses []string) {
			for _, other := range s.currentHosts() {
				addresses = append(addresses, other.node.Address())
			}
			return addresses
		}
		s.crash(h, false)
	}
}
