package simtest

import (
	"slices"
	"time"

	"tiercel/cluster/events"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/store/snapshot"
)

// A simulated upgrade goes to the newest version. Before their upgrade, nodes run the same code, but know one version
// less, so the cluster uses the old forms of all rules.
const (
	nextVersion  = upgrade.Newest
	priorVersion = nextVersion - 1
)

// nextAdds has the real additions. It also declares an optional field and two kinds of commands as new, so that seeds
// exercise each kind of addition whatever the release has.
var nextAdds = slices.Concat(upgrade.Added, upgrade.Additions{
	{Name: "tiercel.v1.MasterStarted.election", Since: nextVersion, Optional: true},
	{Name: "tiercel.v1.Command.change_release", Since: nextVersion},
	{Name: "tiercel.v1.Command.move_directory", Since: nextVersion},
})

// upgradeOne restarts a node with the newest program. The operator then tries to finalize the upgrade, often too early.
func (s *story) upgradeOne() {
	h := s.anyHost()
	// Prefer a node that still runs the older program. If none is left, this is a plain restart.
	for _, other := range s.currentHosts() {
		if other.older {
			h = other
		}
	}
	h.older = false
	s.crash(h, false)
	if s.params.Upgrade {
		s.world.At(s.duration(time.Second, 10*time.Second), s.finalizeUpgrade)
	}
}

func (s *story) finalizeUpgrade() { s.sendRequest(&messages.FinalizeUpgrade{Header: s.header()}) }

// checkVersion finalizes the upgrade. It checks that the cluster reaches the newest version that all of its nodes know,
// and that the log had no field of that version before.
func (s *story) checkVersion() {
	var progress upgrade.Progress
	finalized := func() bool {
		m := s.master()
		if m == nil {
			return false
		}
		nodes, rows := m.catalog.Workers()
		progress = upgrade.Of(m.catalog.Cluster(), nodes, rows)
		// Older lists the workers that the catalog knows only with the older program, such as one that was destroyed
		// before its upgrade. They prevent the finalization, so there is nothing to wait for.
		return progress.Version == progress.Newest || len(progress.Older) > 0
	}
	for attempt := 0; !finalized(); attempt++ {
		if attempt == 6 {
			s.violate("the cluster has version %d, though all of its nodes know version %d",
				progress.Version, progress.Newest)
			return
		}
		s.finalizeUpgrade()
		s.world.RunUntil(finalized, 5*time.Second)
	}
	recent := s.master().catalog.Events(&messages.EventQuery{Limit: events.MaxPage}).Events
	// Go from the newest event to the oldest. Those from VERSION_RAISED on predate the upgrade, as do all if it was
	// never finalized. They must lack the field election, which nextAdds declares as new.
	early := progress.Version == priorVersion
	for _, e := range slices.Backward(recent) {
		early = early || e.Kind == messages.EventRow_VERSION_RAISED
		if early && e.Election != nil {
			s.violate("the log had a field of version %d before the upgrade: %v", nextVersion, e)
		}
	}
	s.checkOldEntriesAreUnneeded()
}

// checkOldEntriesAreUnneeded checks that each member of the log gets a snapshot from after the finalization. A restart
// then replays no entry of the older version. FinalizedAt is a log index, and 0 if there was no upgrade.
func (s *story) checkOldEntriesAreUnneeded() {
	finalizedAt := s.master().catalog.Cluster().FinalizedAt
	behind := func(h *host) bool {
		indexes, _ := snapshot.List(h.data.Dir.FS)
		return !slices.ContainsFunc(indexes, func(index uint64) bool { return index >= finalizedAt })
	}
	for waited := 0; finalizedAt != 0 && slices.ContainsFunc(s.holders(), behind); waited++ {
		if waited == 120 {
			s.violate("a node has no snapshot from after the finalization at entry %d: %s", finalizedAt, s.state())
			return
		}
		s.world.Run(time.Second)
	}
}
