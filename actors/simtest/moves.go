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
	hosts, random := slices.Clone(s.currentHosts()), s.world.Rand()
	random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	if random.IntN(2) == 0 {
		hosts = hosts[:1+random.IntN(len(hosts))]
	}
	s.move(hosts, random.IntN(3) == 0, random.IntN(2) == 0)
}
