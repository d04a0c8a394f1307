package simtest

import (
	"time"

	"tiercel/cluster/upgrade"
)

// upgradeOne restarts a node with the newest program.
func (s *story) upgradeOne() {
	h := s.anyHost()
	for _, other := range s.currentHosts() {
		if other.older {
			h = other
		}
	}
	h.older = false
	s.crash(h, false)
}

// checkVersion checks that the cluster reaches the newest version that all of its nodes know.
func (s *story) checkVersion() {
	var progress upgrade.Progress
	if !s.world.RunUntil(func() bool {
		m := s.master()
		if m == nil {
			return false
		}
		nodes, rows := m.catalog.Workers()
		progress = upgrade.Of(m.catalog.Cluster(), nodes, rows)
		return progress.Version == progress.Known
	}, 30*time.Second) {
		s.violate("the cluster works as version %d, though all of its nodes know version %d",
			progress.Version, progress.Known)
	}
}
