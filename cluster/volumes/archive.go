package volumes

import (
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// The archive of the catalog is stored in tier 1. Where that has one copy, the loss of one drive with the data
// directory and a part of the archive would lose the names of all files, including those on the other disks. So the
// archive then gets dedicated volumes, with two copies. They take no other content, which the licence may not cover.

// ArchiveRoute is the route of all writes to the archive, including the records that compaction moves.
var ArchiveRoute = Route{Class: Class{Tier: model.TierCritical, Archive: true}}

const causeArchiveNotApart = "the archive needs no dedicated volume any more"

// ArchiveApart reports whether the archive needs its own volumes. workers is as in Input.
func ArchiveApart(cluster *messages.ClusterRow, workers int) bool {
	wanted := tier.Wanted(cluster.GetTiers(), model.TierCritical, int(cluster.GetReplicationFactor()))
	hasOneCopy := license.Copies(cluster, model.TierCritical, wanted) < tier.ArchiveCopies
	// A single host stops its writes of tier 1 when one of two disks fails, but the other tiers continue.
	return cluster.GetSingleHost() || (cluster.GetSettings().GetAcrossDisks() && workers > 1 && hasOneCopy)
}

// planArchive returns where the volume of the archive goes, or nil if it needs none or no disk takes it.
func (p *planner) planArchive(t Class) *classPlan {
	if len(p.in.Entries[t]) == 0 {
		return nil
	}
	members, _, _ := p.bestMembers(t)
	if len(members) == 0 {
		return nil
	}
	return &classPlan{best: p.placeOf(t, members), bestPrimaries: members[:1]}
}
