package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/warning"
	"tiercel/messages"
)

// Progress is the progress of a cluster's upgrade.
type Progress struct {
	Version uint32   // current cluster version
	Known   uint32   // the newest that all nodes know
	Older   []string // nodes that know fewer versions than some other node
}

// Of returns the progress over all workers that have not left. These include all voters and learners.
func Of(cluster *messages.ClusterRow, nodes []string, rows []*messages.WorkerRow) Progress {
	var known []uint32
	for _, w := range rows {
		if w.State != messages.WorkerState_LEFT {
			known = append(known, uint32(w.MaxClusterVersion))
		}
	}
	s := Progress{Version: cluster.GetClusterVersion()}
	if len(known) > 0 {
		s.Known, s.Older = slices.Min(known), Older(slices.Max(known), nodes, rows)
	}
	return s
}

// Older returns the nodes that do not know a version.
func Older(version uint32, nodes []string, rows []*messages.WorkerRow) (out []string) {
	for i, w := range rows {
		if w.State != messages.WorkerState_LEFT && w.MaxClusterVersion < uint64(version) {
			out = append(out, nodes[i])
		}
	}
	return out
}

// Due reports whether the version should be raised to Known now.
func (s Progress) Due(settings *messages.Settings) bool {
	return s.Version != 0 && s.Known > s.Version && !settings.GetHoldVersion()
}

// maxNamed nodes are named in a notice.
const maxNamed = 5

// Notice explains why an upgrade is not complete and what to do, or returns nil.
func (s Progress) Notice(settings *messages.Settings) *messages.Warning {
	switch {
	case len(s.Older) > 0:
		nodes := strings.Join(s.Older[:min(maxNamed, len(s.Older))], ", ")
		if more := len(s.Older) - maxNamed; more > 0 {
			nodes += fmt.Sprintf(" and %d more", more)
		}
		return warning.UpgradeUnderWay.Newf(
			"the cluster is being upgraded: it works as version %d until %s runs the newer program too, "+
				"or is removed from the cluster", s.Version, nodes)
	case s.Known > s.Version && settings.GetHoldVersion():
		return warning.UpgradeHeld.Newf(
			"all nodes are upgraded, and the cluster keeps version %d because upgrade.hold is set: "+
				"a node can still go back to the older program. "+
				"'tiercel config set upgrade.hold=false' completes the upgrade", s.Version)
	}
	return nil
}
