package recovery

import (
	"math"
	"slices"
	"time"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// nextGeneration turns the catalog into that of a new generation.
func (b *base) nextGeneration(generation uint64, fork string, first model.NodeID, now time.Time) error {
	index := b.cat.Applied() + b.cat.GapBefore(generation)
	res, err := b.cat.Apply(index, &messages.Command{
		ProposedUnixMs: now.UnixMilli(),
		Kind: &messages.Command_RecoverCatalog{RecoverCatalog: &messages.RecoverCatalog{
			Generation: generation, Fork: fork, Cause: "recovered by an operator", Founder: string(first),
		}},
	})
	if err != nil {
		return err
	}
	return res.Err(b.op)
}

// describe adds to the report what is in the catalog, and which workers and files are absent.
func (s *sources) describe(cat *catalog.Catalog) {
	s.step("looking for files whose content is elsewhere")
	report := &s.report
	found := make(map[uint64][]*messages.VolumeMember)
	for _, d := range s.dirs {
		for _, v := range d.states {
			if !v.Broken {
				found[uint64(v.ID)] = append(found[uint64(v.ID)],
					&messages.VolumeMember{Fragment: uint32(v.Fragment.Index), Fenced: true, FencedEnd: v.End})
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
	left, missing := countBeyond(cat, func(row *messages.VolumeRow) uint64 {
		return storage.FencedEnd(&messages.VolumeRow{Erasure: row.Erasure, Members: found[row.Id]})
	})
	report.Elsewhere, report.Missing = left.Files, missing
}
