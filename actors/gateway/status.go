package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/affected"
	"tiercel/cluster/inventory"
	"tiercel/cluster/license"
	"tiercel/cluster/logconf"
	"tiercel/cluster/maintenance"
	"tiercel/cluster/network"
	"tiercel/cluster/shortage"
	"tiercel/cluster/upgrade"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// The catalog knows only what is in the log. Capacity, overdue heartbeats and network faults are in the master's
// memory, and reach the gateway with each announcement (g.master). This file adds them to the replies of reads.

// The values of ClusterStatusReply.State. If several apply, the first in this list wins.
const (
	stateReadOnly = "read_only" // no disk accepts writes, according to the newest announcement
	stateNoMaster = "no_master" // this gateway is not serving
	stateDegraded = "degraded"  // a fault has reduced redundancy or availability
	stateHealthy  = "healthy"   // there may still be warnings
)

// completeStatus adds the master's announcement, the warnings and the overall state to a status from the catalog.
// The API sorts the warnings by severity, so the order in which they are added here matters only among equal ones.
func (g *Gateway) completeStatus(s *messages.ClusterStatusReply) {
	s.Ready = g.serving()
	if !s.Ready && g.reason != "" {
		s.Warnings = append(s.Warnings, warning.NoMaster.Newf("%s", g.reason))
	}
	if g.master == nil { // there has been no announcement since the start
		s.State = stateNoMaster
		return
	}

	// If the master is gone, these are the last values that it announced.
	s.Leader = g.master.Node
	s.RaftTerm = g.master.EpochTerm
	s.Capacity = g.master.Capacity
	s.Space = g.master.Space

	acceptsWrites := func(c *messages.CapacityReport) bool { return c.AcceptsWrites }
	switch {
	case len(s.Capacity) > 0 && !slices.ContainsFunc(s.Capacity, acceptsWrites): // no reports yet is not read-only
		s.State = stateReadOnly
	case !s.Ready:
		s.State = stateNoMaster
	default:
		s.State = stateHealthy
	}

	degraded := g.addWarnings(s)
	if degraded && s.State == stateHealthy {
		s.State = stateDegraded
	}
}

// addWarnings adds all warnings to a status, and reports whether any of their causes degrades the cluster. Each step
// that can degrade it returns whether it does.
func (g *Gateway) addWarnings(s *messages.ClusterStatusReply) (degraded bool) {
	// A ready master that gives a reason cannot accept all writes.
	writesBlocked := s.Ready && g.master.Reason != ""
	if writesBlocked {
		s.Warnings = append(s.Warnings, warning.WritesBlocked.Newf("%s", g.master.Reason))
	}
	votersBehind := g.addFaults(s)
	workersSilent := g.warnOfSilentWorkers(s)
	warnOfStormBrake(s)

	s.Warnings = append(s.Warnings, shortage.Of(s.Cluster, s.WorkerNodes, s.Workers)...)
	tooFewWorkers := shortage.Waits(s.Cluster, s.WorkerNodes, s.Workers)
	if notice := upgrade.Of(s.Cluster, s.WorkerNodes, s.Workers).Notice(); notice != nil {
		s.Warnings = append(s.Warnings, notice)
	}

	contentAffected := warnOfContent(s)
	disksFaulty := warnOfDisks(s)
	networkCut := g.addNetwork(s)
	degraded = writesBlocked || votersBehind || workersSilent || tooFewWorkers || contentAffected || disksFaulty ||
		networkCut

	// A blocked repair is usually the consequence of a fault above, whose warning already names the cause. It gets a
	// warning only if the cluster would otherwise look healthy while copies are missing.
	if blocked := shortage.BlockedRepair(s); blocked != nil && !degraded {
		s.Warnings = append(s.Warnings, blocked)
		degraded = true
	}

	// A full disk may still accept small writes. The cluster is then not read-only, and the master may give no reason.
	// One full disk does not degrade the cluster, but all of them do. s.State is not degraded yet, so stateHealthy only
	// excludes read_only and no_master here.
	if s.State == stateHealthy && g.master.Reason == "" && allDisksFull(s) {
		s.Warnings = append(s.Warnings, warning.WritesBlocked.Newf(
			"every disk is nearly full, and only small writes succeed; delete files, or add capacity or a worker"))
		degraded = true
	}
	return degraded
}

// addFaults lowers what the status says the log and the tiers survive, by the faults that the master has detected and
// that may not be in the log yet. It warns of voters that do not keep up, and reports whether there are any.
func (g *Gateway) addFaults(s *messages.ClusterStatusReply) (votersBehind bool) {
	faults := g.faults()
	if faults == nil || s.Unchecked { // the rows of an unchecked status may be outdated
		return false
	}
	inventory.AddFaults(s, faults, logconf.VoterSets(s.ConfState))
	if len(faults.Voters) == 0 {
		return false
	}
	s.Warnings = append(s.Warnings, warning.VoterBehind.Newf("%s runs, but does not keep up with the log, so "+
		"its vote does not count; check the space and the speed of its data directory, and its network",
		strings.Join(faults.Voters, ", ")))
	return true
}

// warnOfSilentWorkers warns of hosts in maintenance, and of workers from which the master does not hear. It reports
// whether any worker is silent. One in maintenance counts for that, although it gets only the warning about
// maintenance.
func (g *Gateway) warnOfSilentWorkers(s *messages.ClusterStatusReply) (anySilent bool) {
	s.Warnings = append(s.Warnings, maintenance.Warnings(s.Cluster)...)
	if names, count := maintenance.Unplanned(s, g.master.Silent, int(g.master.SilentWorkers)); count > 0 {
		s.Warnings = append(s.Warnings, warning.WorkersSilent.Newf(
			"no heartbeat from %s; start them, or remove them from the cluster if they are lost",
			warning.NamedOf(names, count)))
	}

	// The master itself warns of workers that it has not heard from. But that warning travels in its capacity reports,
	// and a new master has none at first. It never warns about the master's node, so a single worker needs no warning
	// here.
	if s.Ready && len(s.Capacity) == 0 && len(s.Workers) > 1 {
		s.Warnings = append(s.Warnings, warning.WorkersUnreported.Newf(
			"the new master has not heard from any worker yet; check again in a few seconds"))
	}
	return g.master.SilentWorkers > 0
}

func warnOfStormBrake(s *messages.ClusterStatusReply) {
	if brake := s.GetCluster().GetBrake(); brake.GetEngaged() {
		s.Warnings = append(s.Warnings, warning.StormBrake.Newf(
			"the storm brake has paused mass repair: %s; %d bytes would be copied. Repair resumes when the workers "+
				"return; if they are permanently lost, release the brake ('tiercel workers "+
				"release-brake')", brake.Reason, brake.WouldMoveBytes))
	}
}

// warnOfContent warns of content that is lost, stranded or damaged, or that a recovery has not scanned yet. It reports
// whether there is any.
func warnOfContent(s *messages.ClusterStatusReply) (affectsContent bool) {
	warnings := append(affected.Warnings(s.VolumeTotals), recoveryScanWarnings(s)...)
	s.Warnings = append(s.Warnings, warnings...)
	return len(warnings) > 0
}

// recoveryScanWarnings returns one warning while the scan after a recovery or takeover is not complete, and else nil.
func recoveryScanWarnings(s *messages.ClusterStatusReply) []*messages.Warning {
	volumes := s.VolumeTotals.GetAwaitScan()
	if volumes == 0 {
		return nil
	}
	text := fmt.Sprintf("%d volumes may hold content that is newer than the recovered catalog; it goes to "+
		"/lost+found when they are scanned. Start all old workers with --join, and remove those that will not "+
		"return", volumes)

	// The scan also waits for the workers that a takeover has superseded. 'tiercel workers' does not list them, so the
	// operator needs their ids from this text.
	var superseded []string
	for i, w := range s.Workers {
		if w.Superseded {
			superseded = append(superseded, s.WorkerNodes[i])
		}
	}
	if len(superseded) > 0 {
		text += ". When all hosts that the takeover left behind are back or lost, run " +
			"'tiercel workers rm ID --force' for " + strings.Join(superseded, ", ")
	}
	return warning.RecoveryScan.Each(text)
}

// warnOfDisks passes on the warnings in the capacity reports, and adds one for each kind of disk problem. It reports
// whether a disk is failing or slow, or a report has a critical warning. Disks that are only full do not count.
func warnOfDisks(s *messages.ClusterStatusReply) (faulty bool) {
	var failing, slow, full, filling []string
	critical := false
	for _, report := range s.Capacity {
		s.Warnings = append(s.Warnings, report.Warnings...)
		critical = critical || slices.ContainsFunc(report.Warnings, warning.IsCritical)
		failing = append(failing, report.FailingDisks...)
		slow = append(slow, report.SlowDisks...)
		full = append(full, report.FullDisks...)
		filling = append(filling, report.BeyondWarning...)
	}

	warn := func(kind warning.Kind, disks []string, text string) {
		if len(disks) > 0 {
			s.Warnings = append(s.Warnings, kind.Newf("the disk of %s %s", strings.Join(disks, ", "), text))
		}
	}
	warn(warning.DiskFailing, failing,
		"accepts no new data; if it does not recover, replace it: mount an empty file system in its place or, "+
			"if it is a data directory, drain and remove the worker")
	warn(warning.DiskSlow, slow,
		"is much slower than the others; new data goes to other disks as long as there are enough of them. "+
			"Look for errors of the disk and for other load on it; it is used again when it is fast again. "+
			"If it stays slow, drain it ('tiercel cluster drain') and replace it")
	warn(warning.DiskFull, full,
		"is full up to its reserve or disk.read_only_used_share, and accepts almost no new data "+
			"(reads and deletes still work); delete files, or add capacity or a worker")
	warn(warning.DiskFilling, filling, "is fuller than disk.warn_used_share; delete files, or add capacity or a worker")
	return critical || len(failing) > 0 || len(slow) > 0
}

// addNetwork adds what a ready master knows about the links between hosts. It reports whether any pair of hosts is cut
// off from each other. A slow link only causes a warning.
func (g *Gateway) addNetwork(s *messages.ClusterStatusReply) (cut bool) {
	if !s.Ready {
		return false
	}
	s.Network = g.master.Network
	s.Warnings = append(s.Warnings, network.Warnings(s.Network)...)
	return s.Network.GetCut() > 0
}

// allDisksFull reports whether the capacity reports name as many full disks as there are disks that could take content.
func allDisksFull(s *messages.ClusterStatusReply) bool {
	full := 0
	for _, report := range s.Capacity {
		full += len(report.FullDisks)
	}
	if full == 0 {
		return false
	}
	// DisksOf returns a worker row for each content disk, so CountWorkers counts the disks that have not left. The
	// master never names a draining disk as full, so those are left out. A missing or unreachable disk counts.
	_, disks := messages.DisksOf(s.WorkerNodes, s.Workers)
	notDraining := slices.DeleteFunc(disks, (*messages.WorkerRow).GetDraining)
	return full == license.CountWorkers(notDraining)
}

// markSilent sets SilentSinceUnixMs in a list of workers, for those that the master has announced as silent. Without a
// known heartbeat, the silence counts from the start of this master.
func (g *Gateway) markSilent(workers []*messages.WorkerInfo) {
	for _, w := range workers {
		if slices.Contains(g.master.GetSilent(), w.Node) {
			w.SilentSinceUnixMs = cmp.Or(w.LastHeartbeatUnixMs, g.master.Cluster.GetMasterSinceUnixMs())
		}
	}
}

// silentWorkers returns the workers that do not report to the master, possibly with duplicates. It returns nil if the
// gateway is not serving. unreachable has workers that the catalog knows as unreachable.
func (g *Gateway) silentWorkers(unreachable []string) []string {
	if !g.serving() {
		return nil
	}
	// The master's list is more current: the catalog may still have a worker as unreachable that returned a moment ago.
	// But an announcement names only the first few silent workers. If there are more, the catalog's list fills the gap.
	truncated := int(g.master.GetSilentWorkers()) > len(g.master.GetSilent())
	if truncated {
		return slices.Concat(g.master.Silent, unreachable)
	}
	return g.master.GetSilent()
}

// faults returns the faults that the master has detected, or nil if the gateway is not serving.
func (g *Gateway) faults() *messages.Faults {
	if !g.serving() {
		return nil
	}
	return g.master.Faults
}

// faultsWith adds the faults that a catalog has found in the log, which the master may not have announced yet.
func (g *Gateway) faultsWith(logged *messages.Faults) *messages.Faults {
	announced := g.faults()
	if announced == nil || logged == nil {
		return cmp.Or(announced, logged)
	}
	all := proto.CloneOf(announced)
	for _, disk := range logged.Disks {
		if !slices.Contains(all.Disks, disk) {
			all.Disks = append(all.Disks, disk)
		}
	}
	return all
}
