package maintenance

import (
	"fmt"
	"slices"

	"tiercel/cluster/durability"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/cluster/tier"
	"tiercel/cluster/warning"
	"tiercel/cluster/whatif"
	"tiercel/messages"
)

// Input is the master's view of the cluster.
type Input = whatif.Input

// maxNamed limits the hosts in one sentence.
const maxNamed = 8

// Assess returns what would happen if a host stopped now. Other hosts in maintenance count as down, even if they run.
func Assess(in Input, host names.Host) *messages.HostMaintenance {
	after := whatif.Without(in, whatif.Loss{Nodes: host.Nodes})
	a := assessment{Scenario: after, host: host, out: &messages.HostMaintenance{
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
	*whatif.Scenario
	host names.Host
	out  *messages.HostMaintenance
}

func addf(list *[]string, format string, args ...any) {
	*list = append(*list, fmt.Sprintf(format, args...))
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
					seen[row] = true
					rows = append(rows, row)
				}
			}
		}
	}
	return rows
}

// checkCuts warns of the cuts between other hosts. The status counts all cut pairs, but names only a few. The unnamed
// ones may be anywhere, so they are a blocker.
func (a *assessment) checkCuts() {
	unnamed := a.Network.GetCut()
	for _, p := range a.Network.GetPairs() {
		if p.Kind == messages.PeerProblem_CUT {
			unnamed--
		}
	}
	a.warnOf("the network is cut between other hosts", a.Cuts)
	if unnamed > 0 {
		addf(&a.out.Blockers, "the network is cut between %d pairs of hosts", a.Network.Cut)
	}
}

// checkHosts warns of the other hosts that are down.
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
		if slices.ContainsFunc(h.Nodes, func(node string) bool { return !a.Runs(node) }) {
			down = append(down, h.Name)
		}
	}
	var evacuated []string
	for _, node := range a.host.Nodes {
		if a.Runs(node) {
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
	var voters int
	var votes, learns bool
	for _, p := range a.Log {
		node := nodeOf[p.RaftId]
		here := slices.Contains(a.host.Nodes, node)
		if p.Learner {
			learns = learns || here
			continue
		}
		voters++
		votes = votes || here
	}
	switch standby := voters == 1 && learns; {
	case votes && voters == 1:
		addf(&a.out.Blockers, "it has the only voter, so the cluster would have no master")
	// The other voters are too few even once they have caught up. If waiting helps, that is only pending (last case).
	case votes && a.WhyNeverQuorum() != "":
		a.out.Blockers = append(a.out.Blockers, a.WhyNeverQuorum())
	// Writes of tier 1 wait for the standby. With only the voter's host left, no other node can take that role.
	case standby && a.WritableHosts(model.TierCritical) < 2:
		addf(&a.out.Blockers, "it has the standby, without which tier 1 takes no writes")
	case standby:
		addf(&a.out.Pending, "the standby must move to another host")
	case slices.Contains(a.host.Nodes, a.Cluster.Master):
		addf(&a.out.Pending, "the master must move to another host")
	// The progress of the log is not known, the voters are being changed, or some of the others lag.
	case voters == 0 || a.Joint != nil || (votes && a.WhyNoQuorum() != ""):
		addf(&a.out.Pending, "the other voters must catch up")
	}
}

// checkWrites checks that each tier keeps enough hosts for its writes. Full disks that reject a tier even with the
// host are no reason to keep it running: the maintenance may be meant to add space.
func (a *assessment) checkWrites() {
	now := whatif.Without(a.Input, whatif.Loss{})
	// Without the reports of the disks, none counts as full.
	anyRoom := *a.Scenario
	anyRoom.Disks = nil
	if anyRoom.WritableHosts(model.TierCritical) == 0 {
		addf(&a.out.Blockers, "no other host can take writes")
		return
	}
	for _, t := range model.Tiers {
		after := a.Scenario
		if now.WhyTooFewHosts(t) != "" {
			after = &anyRoom
		}
		wanted := tier.Wanted(a.Cluster.Tiers, t, int(a.Cluster.ReplicationFactor))
		switch why, hosts := after.WhyTooFewHosts(t), after.WritableHosts(t); {
		case why != "":
			a.out.Blockers = append(a.out.Blockers, why)
		case hosts < wanted && license.Replicates(a.Cluster, t):
			addf(&a.out.Warnings, "new files of tier %d get %d of %d copies until the maintenance ends",
				t, hosts, wanted)
		}
	}
}

// checkVolumes checks that the host's content stays readable, and that it has no open volume.
func (a *assessment) checkVolumes() {
	var open int
	// These sum live bytes without the host: behind is readable once other copies have caught up, bare is coded content
	// without a spare fragment, and short is coded content with too few.
	var behind, bare, short int64
	// Both maps sum the live bytes of replicated volumes: with no other copy (only), and with exactly one (last).
	only := make(map[model.Tier]int64)
	last := make(map[model.Tier]int64)
	for _, row := range a.volumes() {
		if row.State == messages.VolumeState_OPEN {
			open++
		}
		live := row.LiveBytes * int64(row.Scheme().Data())
		// 0 means readable without a spare copy or fragment, and a negative number unreadable.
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

// toleratesWithout returns how many more hosts a volume could lose: now, and once its members have caught up.
func (a *assessment) toleratesWithout(row *messages.VolumeRow) (now, later int) {
	undamaged := func(_ *messages.VolumeRow, m *messages.VolumeMember) bool { return !m.Damaged }
	// Holds alone would also accept members that are only presumed complete, because they were fenced or every write
	// has waited for them. A planned stop can wait until they are verified.
	settled := func(row *messages.VolumeRow, m *messages.VolumeMember) bool { return m.Verified && a.Holds(row, m) }
	return durability.OfMembers(row, a.Locate, settled)[durability.Host],
		durability.OfMembers(row, a.Locate, undamaged)[durability.Host]
}

// mebibytes rounds up, so that no content is shown as 0.
func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
