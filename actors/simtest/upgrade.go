package simtest

import (
	"slices"
	"time"

	"tiercel/cluster/events"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// A simulated upgrade goes to a synthetic next version. This program plays that version, so that recovery and the
// checkers can read its catalogs. Before their upgrade, nodes know one version less.
const (
	nextVersion  = upgrade.Newest
	priorVersion = nextVersion - 1
)

// nextAdds declares an optional field and two kinds of commands as new in the synthetic version.
var nextAdds = upgrade.Additions{
	{Name: "tiercel.v1.MasterStarted.election", Since: nextVersion, Optional: true},
	{Name: "tiercel.v1.Command.change_release", Since: nextVersion},
	{Name: "tiercel.v1.Command.move_directory", Since: nextVersion},
}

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

// checkVersion checks that the cluster reaches the newest version that all of its nodes know, and that the log had
// no field of that version before.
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
		return
	}
	recent := s.master().catalog.Events(&messages.EventQuery{Limit: events.MaxPage}).Events
	early := progress.Version == priorVersion
	for _, e := range slices.Backward(recent) {
		early = early || e.Kind == messages.EventRow_VERSION_RAISED
		if early && e.Election != nil {
			s.violate("the log had a field of version %d before the upgrade: %v", nextVersion, e)
		}
	}
}
