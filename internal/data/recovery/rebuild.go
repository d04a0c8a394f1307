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

// This file has two steps of a recovery that follow the journal: the start of the new cluster generation, and the
// description of the resulting catalog for the operator. Neither changes a data directory, so a preview runs them, too.

// startGeneration moves the catalog to a higher cluster generation, with a command that is in no log. fork is the
// random id of this recovery, and firstNode the node that becomes the only voter.
func (b *base) startGeneration(generation uint64, fork string, firstNode model.NodeID, now time.Time) error {
	// The versions of files are log indexes, and the lost log may have had more entries than the journal. The command
	// therefore skips a large range of indexes, so that no version that a client has seen is given to other content.
	// The range grows with the generation, so that recoveries from one base to different generations share no version
	// either.
	index := b.cat.Applied() + b.cat.GapBefore(generation)
	result, err := b.cat.Apply(index, &messages.Command{
		ProposedUnixMs: now.UnixMilli(),
		Kind: &messages.Command_RecoverCatalog{RecoverCatalog: &messages.RecoverCatalog{
			Generation: generation, Fork: fork, Cause: "recovered by an operator", Founder: string(firstNode),
		}},
	})
	if err != nil {
		return err
	}
	return result.Err(b.op) // nil unless the catalog has refused the command
}

// describe adds to the report what the catalog contains, and which of its workers and files the directories lack.
func (s *sources) describe(cat *catalog.Catalog) {
	s.step("looking for files whose content is elsewhere")
	s.reportTotals(cat)
	s.reportAbsentWorkers(cat)
	s.reportFilesElsewhere(cat)
}

// reportTotals counts the files, bytes and tenants of a catalog.
func (s *sources) reportTotals(cat *catalog.Catalog) {
	totals := cat.Totals()
	s.report.Files = totals.Files
	s.report.Bytes = totals.UsedBytes
	// The system tenant holds the checkpoints and the journal. They are counted apart from the files of users.
	if system, exists := cat.Tenant(model.SystemTenant); exists {
		s.report.OwnFiles = system.Files
	}

	const noLimit, onlyWithQuota = math.MaxInt - 1, false
	tenants, _ := cat.Tenants("", noLimit, onlyWithQuota) // one page, without the system tenant
	for _, tenant := range tenants {
		if tenant.Row.GetFiles() > 0 { // a tenant also has a row while it only has a limit or an idempotency key
			s.report.Tenants++
		}
	}
}

// reportAbsentWorkers lists the workers of which the recovery has neither a directory nor a disk. A worker that has
// left the cluster keeps its row, but is not expected to return.
func (s *sources) reportAbsentWorkers(cat *catalog.Catalog) {
	nodes, rows := cat.Workers()
	for i, node := range nodes {
		present := slices.ContainsFunc(s.dirs, func(d *source) bool { return string(d.id) == node })
		if !present && rows[i].State != messages.WorkerState_LEFT {
			s.report.Absent = append(s.report.Absent, model.NodeID(node))
		}
	}
}

// reportFilesElsewhere counts the files that the copies in the directories cannot serve completely, and lists the
// first of them. It goes by the copies that exist, not by the members in the catalog, which may be outdated.
func (s *sources) reportFilesElsewhere(cat *catalog.Catalog) {
	// storage.FencedEnd returns how far a volume can be read: to the end of its longest replica, or, if it is
	// erasure-coded, as far as enough different fragments reach. It counts only fenced members, whose length is final.
	// The nodes are stopped, so no copy can grow, and each is presented as such a member.
	copies := make(map[uint64][]*messages.VolumeMember) // by volume id
	for _, dir := range s.dirs {
		for _, state := range dir.states {
			if state.Broken { // none of its records can be read; a copy with damage in places still counts
				continue
			}
			id := uint64(state.ID)
			member := &messages.VolumeMember{Fragment: uint32(state.Fragment.Index), Fenced: true, FencedEnd: state.End}
			copies[id] = append(copies[id], member)
		}
	}
	readableEnd := func(row *messages.VolumeRow) uint64 {
		return storage.FencedEnd(&messages.VolumeRow{Erasure: row.Erasure, Members: copies[row.Id]})
	}

	unreadable, firstPaths := countBeyond(cat, readableEnd)
	s.report.Elsewhere = unreadable.Files
	s.report.Missing = firstPaths
}
