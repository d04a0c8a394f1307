package gateway

import (
	"fmt"
	"slices"
	"strings"

	"tiercel/cluster/compaction"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/shortage"
	"tiercel/cluster/upgrade"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// completeStatus adds what the gateway knows and the catalog does not.
func (g *Gateway) completeStatus(s *messages.ClusterStatusReply) {
	s.Ready = g.serving()
	if !s.Ready && g.reason != "" {
		s.Warnings = append(s.Warnings, warning.NoMaster.Newf("%s", g.reason))
	}
	if g.master == nil {
		s.State = "no_master"
		return
	}
	s.Leader, s.RaftTerm, s.Capacity = g.master.Node, g.master.EpochTerm, g.master.Capacity
	s.State, s.Space = "healthy", g.master.Space
	if !g.serving() {
		s.State = "no_master"
	}
	degraded := s.Ready && g.master.Reason != ""
	if degraded {
		s.Warnings = append(s.Warnings, warning.WritesBlocked.Newf("%s", g.master.Reason))
	}
	accepts := func(c *messages.CapacityReport) bool { return c.AcceptsWrites }
	if len(s.Capacity) > 0 && !slices.ContainsFunc(s.Capacity, accepts) {
		s.State = "read_only"
	}
	if n := g.master.SilentWorkers; n > 0 {
		degraded = true
		s.Warnings = append(s.Warnings, warning.WorkersSilent.Newf(
			"no heartbeat from %s; start them, or remove them from the cluster if they are gone for good",
			namedOf(g.master.Silent, int(n))))
	}
	if b := s.GetCluster().GetBrake(); b.GetEngaged() {
		s.Warnings = append(s.Warnings, warning.StormBrake.Newf(
			"the storm brake holds mass repair: %s; %d bytes would be copied. The brake is released when the workers "+
				"return; if they are gone for good, release it ('tiercel workers "+
				"release-brake')", b.Reason, b.WouldMoveBytes))
	}
	s.Warnings = append(s.Warnings, shortage.Of(s.Cluster, s.WorkerNodes, s.Workers)...)
	degraded = degraded || shortage.Waits(s.Cluster, s.WorkerNodes, s.Workers)
	if notice := upgrade.Of(s.Cluster, s.WorkerNodes, s.Workers).Notice(s.Cluster.GetSettings()); notice != nil {
		s.Warnings = append(s.Warnings, notice)
	}
	if out := append(unreadable(s), unscanned(s)...); len(out) > 0 {
		s.Warnings, degraded = append(s.Warnings, out...), true
	}
	// The warnings of the licence say what to do.
	degraded = degraded || license.EndCostsCopies(s.GetCluster().GetLicense(), license.CountWorkers(s.Workers))
	degraded = warnOfWorkers(s) || degraded
	if s.State == "healthy" && g.master.Reason == "" && allFull(s) {
		degraded = true
		s.Warnings = append(s.Warnings, warning.WritesBlocked.Newf(
			"every disk is nearly full, and only small writes succeed; delete files, or add capacity or a worker"))
	}
	if degraded && s.State == "healthy" {
		s.State = "degraded"
	}
}

// warnOfWorkers adds the warnings about workers and their disks. It reports whether they degrade the cluster.
func warnOfWorkers(s *messages.ClusterStatusReply) (degraded bool) {
	for _, c := range s.Capacity {
		s.Warnings = append(s.Warnings, warning.In(c)...)
		degraded = degraded || slices.ContainsFunc(c.Warnings, warning.IsCritical)
		if len(c.FailingDisks) > 0 {
			degraded = true
			s.Warnings = append(s.Warnings, warning.DiskFailing.Newf(
				"the disk of %s accepts no new data; if it does not recover, replace it: drain and remove the worker",
				strings.Join(c.FailingDisks, ", ")))
		}
		if len(c.SlowDisks) > 0 {
			degraded = true
			s.Warnings = append(s.Warnings, warning.DiskSlow.Newf(
				"the disk of %s is much slower than the others; new data goes to other workers as long as there are "+
					"enough of them. "+
					"Look for errors of the disk and for other load on it; it is used again when it is fast again. "+
					"If it stays slow, replace it: 'tiercel drain WORKER', then 'tiercel workers remove WORKER'",
				strings.Join(c.SlowDisks, ", ")))
		}
		if len(c.FullDisks) > 0 {
			s.Warnings = append(s.Warnings, warning.DiskFull.Newf(
				"the disk of %s is full up to its reserve or disk.read_only_used_share, and accepts almost no new "+
					"data (reads and deletes still work); delete files, or add capacity or a "+
					"worker", strings.Join(c.FullDisks, ", ")))
		}
		if len(c.BeyondWarning) > 0 {
			s.Warnings = append(s.Warnings, warning.DiskFilling.Newf(
				"the disk of %s is fuller than disk.warn_used_share; delete files, or add capacity or a worker",
				strings.Join(c.BeyondWarning, ", ")))
		}
	}
	return degraded
}

// allFull reports whether the disk of every worker is named as full.
func allFull(s *messages.ClusterStatusReply) bool {
	full := 0
	for _, c := range s.Capacity {
		full += len(c.FullDisks)
	}
	return full > 0 && full == license.CountWorkers(s.Workers)
}

// maxNamed limits how many volumes a warning lists.
const maxNamed = 16

// unreadable returns warnings about volumes that hold live data and are lost, stranded or damaged.
func unreadable(s *messages.ClusterStatusReply) (out []*messages.Warning) {
	states := make(map[string]messages.WorkerState, len(s.Workers))
	for i, node := range s.WorkerNodes {
		states[node] = s.Workers[i].State
	}
	var lost, stranded, damaged []string
	for _, row := range s.Volumes {
		if row.LiveBytes <= 0 {
			continue
		}
		standing := replication.AvailabilityOf(row, func(node string) messages.WorkerState { return states[node] })
		id := model.VolumeID(row.Id).String()
		switch {
		case compaction.Damaged(row):
			damaged = append(damaged, id)
		case standing.Lost:
			lost = append(lost, id)
		case standing.Stranded:
			stranded = append(stranded, id)
		}
	}
	for _, c := range []struct {
		kind warning.Kind
		ids  []string
		say  string
	}{
		{warning.ContentLost, lost, "part of volume %s is lost for good, with the disks that held it: 'tiercel " +
			"replication files --state lost' lists the affected files; delete them, or store them again"},
		{warning.ContentStranded, stranded, "no copy of volume %s can be reached now; " +
			"start the workers that hold the copies ('tiercel replication files --state stranded' lists the affected " +
			"files)"},
		{warning.ContentDamaged, damaged, "every copy of volume %s is damaged: " +
			"the compaction job saves the readable files and lists the unreadable ones; " +
			"delete those, or store them again"},
	} {
		if len(c.ids) > 0 {
			out = append(out, c.kind.Newf(c.say, namedOf(c.ids[:min(len(c.ids), maxNamed)], len(c.ids))))
		}
	}
	return out
}

// unscanned returns a warning if the scan after a recovery is not complete.
func unscanned(s *messages.ClusterStatusReply) []*messages.Warning {
	count := 0
	for _, row := range s.Volumes {
		if row.AwaitsScan() {
			count++
		}
	}
	if count == 0 {
		return nil
	}
	return warning.RecoveryScan.Each(fmt.Sprintf("%d volumes may hold content that is newer than the recovered "+
		"catalog; it goes to /lost+found when they are scanned. Start all old workers with --join, and remove those "+
		"that will not return", count))
}

// namedOf joins the names, and adds "and N more" if count exceeds their number.
func namedOf(named []string, count int) string {
	if more := count - len(named); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(named, ", "), more)
	}
	return strings.Join(named, ", ")
}
