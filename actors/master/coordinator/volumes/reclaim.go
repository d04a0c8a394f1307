package volumes

import (
	"tiercel/actors/runtime"
	"tiercel/cluster/compaction"
	"tiercel/cluster/placement"
	rules "tiercel/cluster/volumes"
	"tiercel/messages"
)

// reclaim seals open volumes whose content was deleted, if a member is short of space: then the compactor can drop
// them.
func (k *Keeper) reclaim(ctx *runtime.Context, r *round) {
	room := func(node string) (writable, needed uint64) {
		if s := k.Space[node]; s != nil && s.Report.Failing == "" {
			return s.Report.WritableBytes, placement.RoomForVolume(s.Report.TotalBytes)
		}
		return 0, 0
	}
	for _, row := range r.rows {
		if compaction.SealToReclaim(row, room) {
			k.sealOpen(ctx, r, row, "everything in it was deleted, and its disk is full")
		}
	}
}

// sealOpen seals an open volume, unless a step for it is under way or no member has reported.
func (k *Keeper) sealOpen(ctx *runtime.Context, r *round, row *messages.VolumeRow, cause string) {
	if k.steps[row.Id] != nil {
		return
	}
	a := &rules.Action{Kind: rules.Seal, Volume: row.Id, Generation: row.Generation, Cause: cause}
	for _, m := range row.Members {
		a.Replicas = append(a.Replicas, m.Node)
		if r.reports[m.Node][row.Id] != nil {
			a.Reachable = append(a.Reachable, m.Node)
		}
	}
	if len(a.Reachable) > 0 {
		k.act(ctx, a)
	}
}
