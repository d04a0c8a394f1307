package repair

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// adopt reports whether a copy that the catalog has forgotten should rejoin its volume, and proposes that. After a
// recovery or a loss of log entries, the rows may predate the move, repair or reopening that created the copy.
func (r *Repair) adopt(
	ctx *runtime.Context, disk string, row *messages.VolumeRow, m *messages.VolumeMember, report *messages.VolumeReport,
) bool {
	if !replication.Adoptable(r.cluster(), row, m, report, !storage.IssuedGeneration(r.cluster(), report.ReplicaGen)) {
		return false
	}
	// If the volume is busy, the next sweep finds the copy again.
	r.edit(ctx, row.Id, "adopt a copy", &messages.Command{Kind: &messages.Command_AdoptCopy{
		AdoptCopy: &messages.AdoptCopy{
			Volume: row.Id, Generation: row.Generation, Disk: disk, ReplicaGen: report.ReplicaGen,
			CopyGeneration: report.Generation, Fragment: report.Fragment,
		},
	}}, func(ctx *runtime.Context) {
		ctx.Log().Info("a copy that the catalog had forgotten is adopted", "volume", row.Id, "disk", disk)
	})
	return true
}

// extend proposes to withdraw a loss. If the volume is busy, the next sweep finds the copy again.
func (r *Repair) extend(ctx *runtime.Context, disk string, row *messages.VolumeRow, end uint64) {
	r.edit(ctx, row.Id, "extend a volume", &messages.Command{Kind: &messages.Command_ExtendVolume{
		ExtendVolume: &messages.ExtendVolume{Volume: row.Id, Generation: row.Generation, Disk: disk, End: end},
	}}, func(ctx *runtime.Context) {
		ctx.Log().Info("a disk has returned with content that counted as lost", "volume", row.Id, "disk", disk)
	})
}
