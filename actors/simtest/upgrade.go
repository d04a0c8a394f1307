package simtest

import (
	"time"

	"tiercel/cluster/upgrade"
)

// upgradeOne restarts a node with the newest program.
func (s *story) upgradeOne() {
	h := s.anyHost()
	for _, other := range s.living() {
		if other.older {
			h = other
		}
	}
	h.older = false
	s.crash(h, false)
}

// checkVersion checks that the cluster reaches the newest version that all of its nodes know.
func (s *story) checkVersion() {
	var stand upgrade.Stand
	if !s.world.RunUntil(func() bool {
		m := s.master()
		if m == nil {
			return false
		}
		nodes, rows := m.catalog.Workers()
		stand = upgrade.Of(m.catalog.Cluster(), nodes, rows)
		return stand.Version == stand.Known
	}, 30*time.Second) {
		s.violate("the cluster works as version %d, though all of its nodes know version %d",
			stand.Version, stand.Known)
	}
}
