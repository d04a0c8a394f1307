package maintenance

import (
	"fmt"
	"slices"

	"tiercel/cluster/inventory"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/cluster/tier"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// Input is the master's view of the cluster.
type Input struct {
	Cluster   *messages.ClusterRow
	Hosts     names.Hosts
	Workers   map[string]*messages.WorkerRow
	Responds  func(node string) bool // whether it has reported in the last few seconds
	VolumesOn func(disk string) []*messages.VolumeRow
	Log       []*messages.LogProgress // of all voters and learners
	Joint     bool                    // a change of voters is in progress
	Network   *messages.NetworkStatus // may be nil
}

// maxNamed limits the hosts in one sentence.
const maxNamed = 8

// Assess returns what would happen if a host stopped now. Other hosts in maintenance count as down, even if they run.
func Assess(in Input, host names.Host) *messages.HostMaintenance {
	a := assessment{Input: in, host: host, stays: make(map[string]bool), out: &messages.HostMaintenance{
		Name: host.Name, Workers: uint32(len(host.Nodes)),
		UntilUnixMs: in.Cluster.MaintenanceOf(host.ID).GetUntilUnixMs(),
	}}
	a.checkCuts()
	a.checkHosts()
	a.checkLog()
	a.checkWrites()
	a.checkVolumes()
	return a.out
}

type assessment struct {
	Input
	host     names.Host
	stays    map[string]bool // the nodes that would still be running
	isolated []string        // nodes that run, but count neither for the quorum nor for writes
	writable int             // hosts that would still take new data
	out      *messages.HostMaintenance
}

func addf(list *[]string, format string, args ...any) {
	*list = append(*list, fmt.Sprintf(format, args...))
}

func (a *assessment) up(node string) bool {
	return a.Workers[node].GetState() < messages.WorkerState_UNREACHABLE && a.Responds(node)
}

// takesWrites reports whether a node has a working disk that is not being drained.
func (a *assessment) takesWrites(node string) bool {
	w := a.Workers[node]
	return !w.Draining && slices.ContainsFunc(w.ContentDisks(node),
		func(d *messages.DiskRow) bool { return d.State == messages.DiskState_DISK_HEALTHY && !d.Draining })
}

// volumes returns the volumes on the host, each once. It skips disks that are missing or being evacuated.
func (a *assessment) volumes() (rows []*messages.VolumeRow) {
	seen := make(map[*messages.VolumeRow]bool)
	for _, node := range a.host.Nodes {
		w := a.Workers[node]
		for _, d := range w.ContentDisks(node) {
			if w.State == messages.WorkerState_DECOMMISSIONED || d.State >= messages.DiskState_DISK_MISSING {
				continue
			}
			for _, row := range a.VolumesOn(d.Id) {
				if !seen[row] {
					seen[row], rows = true, append(rows, row)
				}
			}
		}
	}
	return rows
}

// checkCuts sets one host of each cut pair aside, so that the hosts that remain can all reach each other.
func (a *assessment) checkCuts() {
	var pairs []string
	unnamed := a.Network.GetCut()
	for _, p := range a.Network.GetPairs() {
		if p.Kind != messages.PeerProblem_CUT {
			continue
		}
		unnamed--
		to, err := a.Hosts.Find(p.To.GetHost())
		if err == nil && to.ID != a.host.ID && p.From.GetHost() != a.host.Name {
			a.isolated, pairs = append(a.isolated, to.Nodes...), append(pairs, p.From.GetHost()+" and "+to.Name)
		}
	}
	if a.warnOf("the network is cut between other hosts", pairs); unnamed > 0 {
		addf(&a.out.Blockers, "the network is cut between %d pairs of hosts", a.Network.Cut)
	}
}

// checkHosts finds the nodes that stay, and warns of those that do not.
func (a *assessment) checkHosts() {
	var planned, down []string
	for _, h := range a.Hosts {
		if h.ID == a.host.ID {
			continue
		}
		if a.Cluster.MaintenanceOf(h.ID) != nil {
			planned = append(planned, h.Name)
			continue
		}
		all, writable := true, false
		for _, node := range h.Nodes {
			up := a.up(node)
			a.stays[node], all, writable = up, all && up, writable || up && a.takesWrites(node)
		}
		if !all {
			down = append(down, h.Name)
		}
		if writable && !slices.Contains(a.isolated, h.Nodes[0]) {
			a.writable++
		}
	}
	var evacuated []string
	for _, node := range a.host.Nodes {
		if a.up(node) {
			a.out.WorkersUp++
		} else if a.Workers[node].State == messages.WorkerState_DECOMMISSIONED {
			evacuated = append(evacuated, node)
		}
	}
	a.warnOf("also in maintenance", planned)
	a.warnOf("other hosts with workers that are down", down)
	a.warnOf("already decommissioned, so evacuation continues", evacuated)
}

func (a *assessment) warnOf(what string, list []string) {
	if len(list) > 0 {
		addf(&a.out.Warnings, "%s: %s", what, warning.NamedOf(list[:min(len(list), maxNamed)], len(list)))
	}
}

// checkLog checks that the cluster keeps its quorum, its master and its standby.
func (a *assessment) checkLog() {
	nodeOf := make(map[uint64]string, len(a.Workers))
	for _, h := range a.Hosts {
		for _, node := range h.Nodes {
			nodeOf[a.Workers[node].RaftId] = node
		}
	}
	var voters, remain, current int
	var votes, learns bool
	for _, p := range a.Log {
		node := nodeOf[p.RaftId]
		here := slices.Contains(a.host.Nodes, node)
		if p.Learner {
			learns = learns || here
			continue
		}
		voters, votes = voters+1, votes || here
		if a.stays[node] && !slices.Contains(a.isolated, node) && p.RecentlyActive {
			remain++
			if p.CaughtUp {
				current++
			}
		}
	}
	switch quorum, standby := voters/2+1, voters == 1 && learns; {
	case votes && voters == 1:
		addf(&a.out.Blockers, "it has the only voter, so the cluster would have no master")
	case votes && remain < quorum:
		addf(&a.out.Blockers, "the cluster would lose its quorum: %d of %d voters would remain, and it needs %d",
			remain, voters, quorum)
	case standby && a.writable < 2:
		addf(&a.out.Blockers, "it has the standby, without which tier 1 takes no writes")
	case standby:
		addf(&a.out.Pending, "the standby must move to another host")
	case slices.Contains(a.host.Nodes, a.Cluster.Master):
		addf(&a.out.Pending, "the master must move to another host")
	case voters == 0 || a.Joint || votes && current < quorum:
		addf(&a.out.Pending, "the other voters must catch up")
	}
}

// checkWrites checks that each tier keeps enough hosts for its writes.
func (a *assessment) checkWrites() {
	present := 0
	for _, row := range a.Workers { // a sum: the order does not matter
		if row.State < messages.WorkerState_DECOMMISSIONED {
			present++
		}
	}
	if a.writable == 0 {
		addf(&a.out.Blockers, "no other host can take writes")
		return
	}
	for _, t := range model.Tiers {
		least := tier.MinCopies(a.Cluster.Tiers, t, present)
		switch wanted := tier.Wanted(a.Cluster.Tiers, t, int(a.Cluster.ReplicationFactor)); {
		case !license.Replicates(a.Cluster, t):
		case a.writable < least:
			addf(&a.out.Blockers, "writes to tier %d would fail: they need %d hosts (min_copies), and %d would remain",
				t, least, a.writable)
		case a.writable < wanted:
			addf(&a.out.Warnings, "new files of tier %d get %d of %d copies until the maintenance ends",
				t, a.writable, wanted)
		}
	}
}

// checkVolumes checks that the host's content stays readable, and that it has no open volume.
func (a *assessment) checkVolumes() {
	var open int
	var behind, bare, short int64
	only, last := make(map[model.Tier]int64), make(map[model.Tier]int64) // live bytes
	for _, row := range a.volumes() {
		if row.State == messages.VolumeState_OPEN {
			open++
		}
		live := row.LiveBytes * int64(row.Scheme().Data())
		switch now, later := a.toleratesWithout(row); {
		case now == 0 && row.Scheme().Coded():
			bare += live
		case now == 0:
			last[model.Tier(row.Tier)] += live
		case now < 0 && later >= 0:
			behind += live
		case now < 0 && row.Scheme().Coded():
			short += live
		case now < 0:
			only[model.Tier(row.Tier)] += live
		}
	}
	if open > 0 {
		addf(&a.out.Pending, "open volumes must move to other hosts: %d left", open)
	}
	if short > 0 {
		addf(&a.out.Blockers, "%d MiB would have too few fragments, and are unreadable while the host is down",
			mebibytes(short))
	}
	if bare > 0 {
		addf(&a.out.Warnings, "%d MiB would have no spare fragment, so their repair is not postponed", mebibytes(bare))
	}
	if behind > 0 {
		addf(&a.out.Pending, "the other copies of %d MiB must catch up", mebibytes(behind))
	}
	for _, t := range model.Tiers {
		list := &a.out.Blockers
		if t == model.TierRebuildable {
			list = &a.out.Warnings // it has one copy by design, so it would block every maintenance
		}
		if only[t] > 0 {
			addf(list, "%d MiB of tier %d have no other available copy, and are unreadable while the host is down",
				mebibytes(only[t]), t)
		}
		if last[t] > 0 {
			addf(&a.out.Warnings, "%d MiB of tier %d have only one other copy, so their repair is not postponed",
				mebibytes(last[t]), t)
		}
	}
}

// toleratesWithout returns how many of its members on the nodes that stay a volume could lose: now, and once they have
// caught up.
func (a *assessment) toleratesWithout(row *messages.VolumeRow) (now, later int) {
	stays := func(m *messages.VolumeMember) bool {
		node := messages.NodeOf(m.Disk)
		return a.stays[node] && !m.Damaged && a.Workers[node].Disk(m.Disk).GetState() == messages.DiskState_DISK_HEALTHY
	}
	return inventory.Tolerates(row, func(m *messages.VolumeMember) bool {
		return stays(m) && (m.Verified || row.State == messages.VolumeState_OPEN)
	}), inventory.Tolerates(row, stays)
}

// mebibytes rounds up, so that no content is shown as 0.
func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
