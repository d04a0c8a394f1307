package repair

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/durability"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// adopt reports whether a copy that the catalog has forgotten should rejoin its volume, and proposes that. After a
// recovery or a loss of log entries, the rows may predate the move, repair or reopening that created the copy.
func (r *Repair) adopt(
	ctx *runtime.Context, disk string, row *messages.VolumeRow, m *messages.VolumeMember, report *messages.VolumeReport,
) bool {
	// A replica generation is the number that the log gives to each new copy. If this log never issued the copy's
	// number, the copy was made under log entries that are lost.
	if !replication.Adoptable(r.cluster(), row, m, report, !storage.IssuedGeneration(r.cluster(), report.ReplicaGen)) {
		return false
	}
	r.proposeAdoption(ctx, disk, row, report)
	return true
}

// resolveUnlisted deletes, keeps or adopts a copy that has stopped being a member. It is deleted only if the volume is
// not in use or a working disk has the same bytes, and adopted only if the volume cannot be read without it.
func (r *Repair) resolveUnlisted(
	ctx *runtime.Context, disk string, row *messages.VolumeRow, report *messages.VolumeReport,
) replication.Verdict {
	// Works is what the log records about a disk. Reports is newer: the disk has recently reported to this master.
	reach := replication.Reach{
		Works:   func(other string) bool { return durability.Works(other, r.workerOf(other)) },
		Reports: r.reached,
	}
	verdict := replication.JudgeUnlisted(r.cluster(), row, report, reach)
	switch verdict {
	case replication.Adopt:
		r.proposeAdoption(ctx, disk, row, report)
	case replication.Delete:
		const cause = "the catalog does not list it as a replica of its volume"
		// The verdict covers only the bytes that the catalog knows. For a longer copy, the disk decides whether to
		// quarantine it.
		if report.End > row.SealedEnd {
			r.dropUnchecked(ctx, disk, row.Id, report.ReplicaGen, cause)
		} else {
			r.drop(ctx, disk, row.Id, report.ReplicaGen, false, cause)
		}
	case replication.Keep:
	}
	return verdict
}

// proposeAdoption makes a copy a member. Unlike an edit, it does not yield to other changes of the volume: the disks of
// a host return together, each with a fragment. If it fails, the next sweep finds the copy again.
func (r *Repair) proposeAdoption(
	ctx *runtime.Context, disk string, row *messages.VolumeRow, report *messages.VolumeReport,
) {
	r.Propose(ctx, &messages.Command{Kind: &messages.Command_AdoptCopy{
		AdoptCopy: &messages.AdoptCopy{
			Volume: row.Id, Generation: row.Generation, Disk: disk, ReplicaGen: report.ReplicaGen,
			CopyGeneration: report.Generation, Fragment: report.Fragment,
		},
	}}, func(ctx *runtime.Context, o *messages.CommitOutcome) {
		if tookEffect(ctx, "adopt a copy", o) {
			ctx.Log().Info("a copy that the catalog had forgotten is adopted", "volume", row.Id, "disk", disk)
			r.report(ctx, &messages.StepReport{Succeeded: true})
		}
	})
}

// extend proposes to restore the end of a volume that was truncated (recordLoss), because a disk has returned with the
// bytes that counted as lost. If another change of the volume is in flight, the next sweep finds the copy again.
func (r *Repair) extend(ctx *runtime.Context, disk string, row *messages.VolumeRow, end uint64) {
	r.edit(ctx, row.Id, "extend a volume", &messages.Command{Kind: &messages.Command_ExtendVolume{
		ExtendVolume: &messages.ExtendVolume{Volume: row.Id, Generation: row.Generation, Disk: disk, End: end},
	}}, func(ctx *runtime.Context) {
		ctx.Log().Info("a disk has returned with content that counted as lost", "volume", row.Id, "disk", disk)
	})
}
