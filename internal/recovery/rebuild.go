package recovery

import (
	"math"
	"slices"
	"time"

	"tiercel/cluster/catalog"
	"tiercel/cluster/model"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
)

// checkHold returns conflict if the recovery would raise a cluster version that an operator holds back. It cannot keep
// that version: without the scan, the cluster would discard the content that is newer than its catalog.
func (b *base) checkHold() error {
	cluster := b.cat.Cluster()
	if !cluster.GetSettings().GetHoldVersion() || cluster.ClusterVersion >= upgrade.Scan {
		return nil
	}
	return model.Errorf(model.CodeConflict, b.op,
		"upgrade.hold keeps this cluster at version %d, but the scan for content that is newer than the catalog needs "+
			"version %d. Nothing was changed. Add --raise-version to continue; then no node can go back to the older "+
			"program. To keep version %[1]d, run this command with the older program, which may lose that content",
		cluster.ClusterVersion, upgrade.Scan)
}

// nextGeneration turns the catalog into that of a new generation. It also raises the cluster version to the one that
// the scan of the volumes needs, because absent workers would hold an upgrade back.
func (b *base) nextGeneration(generation uint64, fork string, first model.NodeID, now time.Time) error {
	index := b.cat.Applied() + b.cat.GapBefore(generation)
	for i, cmd := range []*messages.Command{
		{Kind: &messages.Command_RecoverCatalog{RecoverCatalog: &messages.RecoverCatalog{
			Generation: generation, Fork: fork, Cause: "recovered by an operator", Founder: string(first),
		}}},
		{Kind: &messages.Command_RaiseVersion{RaiseVersion: &messages.RaiseVersion{Version: upgrade.Scan}}},
	} {
		cmd.ProposedUnixMs = now.UnixMilli()
		res, err := b.cat.Apply(index+uint64(i), cmd)
		if err == nil {
			err = res.Err(b.op)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// describe adds to the report what is in the catalog, and which workers and files are absent.
func (s *sources) describe(cat *catalog.Catalog) {
	s.step("looking for files whose content is elsewhere")
	report := &s.report
	ends := make(map[uint64]uint64) // of the longest copy of each volume
	for _, d := range s.dirs {
		for _, v := range d.states {
			if !v.Broken {
				ends[uint64(v.ID)] = max(ends[uint64(v.ID)], v.End)
			}
		}
	}
	totals := cat.Totals()
	report.Files, report.Bytes = totals.Files, totals.UsedBytes
	if own, there := cat.Tenant(model.SystemTenant); there {
		report.OwnFiles = own.Files
	}
	tenants, _ := cat.Tenants("", math.MaxInt-1, false)
	for _, t := range tenants {
		if t.Row.GetFiles() > 0 {
			report.Tenants++
		}
	}
	nodes, rows := cat.Workers()
	for i, node := range nodes {
		here := slices.ContainsFunc(s.dirs, func(d *source) bool { return string(d.id) == node })
		if !here && rows[i].State != messages.WorkerState_LEFT {
			report.Absent = append(report.Absent, model.NodeID(node))
		}
	}
	left, missing := countBeyond(cat, func(row *messages.VolumeRow) uint64 { return ends[row.Id] })
	report.Elsewhere, report.Missing = left.Files, missing
}
