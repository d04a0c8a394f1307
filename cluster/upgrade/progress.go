package upgrade

import (
	"fmt"
	"strings"

	"tiercel/cluster/warning"
	"tiercel/messages"
)

// Progress is the progress of a cluster's upgrade.
type Progress struct {
	Version uint32   // current cluster version
	Newest  uint32   // the newest that any node knows
	Older   []string // nodes that do not know Newest
}

// Of returns the progress over all workers that have not left. These include all voters and learners.
func Of(cluster *messages.ClusterRow, nodes []string, rows []*messages.WorkerRow) Progress {
	s := Progress{Version: cluster.GetClusterVersion()}
	for _, w := range rows {
		if w.State != messages.WorkerState_LEFT {
			s.Newest = max(s.Newest, uint32(w.MaxClusterVersion))
		}
	}
	s.Older = Older(s.Newest, nodes, rows)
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

// maxNamed nodes are named in a notice.
const maxNamed = 5

// Notice explains why an upgrade is not complete and what to do, or returns nil.
func (s Progress) Notice() *messages.Warning {
	switch {
	case len(s.Older) > 0:
		nodes := strings.Join(s.Older[:min(maxNamed, len(s.Older))], ", ")
		if more := len(s.Older) - maxNamed; more > 0 {
			nodes += fmt.Sprintf(" and %d more", more)
		}
		return warning.UpgradeUnderWay.Newf(
			"the cluster is being upgraded: it keeps version %d, and the previous program still runs on %s",
			s.Version, nodes)
	case s.Newest > s.Version:
		return warning.UpgradeNotFinalized.Newf(
			"all nodes are upgraded, but the cluster keeps version %d, so they can still go back to the previous "+
				"program. Finalize the upgrade to use version %d", s.Version, s.Newest)
	}
	return nil
}
