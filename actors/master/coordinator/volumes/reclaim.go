package volumes

import (
	"slices"
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/compaction"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// reclaim seals open volumes with much dead content, so that the compactor can free it. It also seals those that were
// open at a backup or a purge. It takes the ends of the copies from before, the previous round: what was appended since
// then is not dead, but on its way into the log.
func (k *Keeper) reclaim(ctx *runtime.Context, r, before *round) {
	dueSince := make(map[uint64]time.Time)
	sealing := make(map[uint32]bool)
	for _, row := range r.rows {
		end := row.CommittedEnd
		disk := uint64(0)
		pressure := compaction.NoPressure
		for _, m := range row.Members {
			if before != nil && k.uses[row.Id].writes == 0 { // on a full link, a write is in flight for many rounds
				end = max(end, before.reports[m.Disk][row.Id].GetEnd())
			}
			if s := k.Space[m.Disk]; s != nil {
				disk = max(disk, s.Report.TotalBytes)
				// The disk is about to reject tier 3. Under pressure, a volume is sealed without waiting for
				// reclaimAfter.
				if placement.Shortfall(s.Report, k.Cluster.GetSettings().GetFullUsedShare(), 0) > 0 {
					pressure = max(pressure, compaction.LowPressure)
				}
			}
			if slices.Contains(k.HighPressure, m.Disk) {
				pressure = compaction.HighPressure
			}
		}
		// If the volume stayed open, the backup's pin would also hold all that is written to it later.
		if compaction.OpenAtBackup(k.Cluster.GetPins(), row) && !sealing[row.Tier] {
			sealing[row.Tier] = true
			k.sealOpen(ctx, r, row, "a backup holds it")
		}
		// An operator has asked to purge deleted content from the disks, and only a sealed volume can be rewritten.
		if compaction.PurgeOf(k.Cluster.GetSettings()).Awaits(row) && row.State == messages.VolumeState_OPEN &&
			!sealing[row.Tier] {
			sealing[row.Tier] = true
			k.sealOpen(ctx, r, row, "deleted content is being purged")
		}
		if !compaction.SealToReclaim(row, end, disk, k.Cluster.GetSettings(), pressure) {
			continue
		}
		if dueSince[row.Id] = k.dueSince[row.Id]; dueSince[row.Id].IsZero() {
			dueSince[row.Id] = ctx.Now()
		}
		// One volume of a tier at a time, so that another one takes its writes.
		if (pressure > compaction.NoPressure || ctx.Now().Sub(dueSince[row.Id]) >= reclaimAfter.Get(ctx)) &&
			!sealing[row.Tier] {
			sealing[row.Tier] = true
			k.sealOpen(ctx, r, row, "much of its content was deleted")
		}
	}
	k.dueSince = dueSince
}

// sealOpen seals an open volume, unless a step for it is in progress or too few members have reported.
func (k *Keeper) sealOpen(ctx *runtime.Context, r *round, row *messages.VolumeRow, cause string) {
	if k.steps[row.Id] != nil {
		return
	}
	report := func(disk string) *messages.VolumeReport { return r.reports[disk][row.Id] }
	if a := rules.PlannedSeal(row, report, cause); a != nil {
		k.act(ctx, a)
	}
}
