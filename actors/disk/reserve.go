package disk

import (
	"time"

	"tiercel/actors/runtime"
	"tiercel/cluster/placement"
	"tiercel/messages"
	"tiercel/store/datadir"
)

// trimFor is how long metadata is still trimmed after the disk was short of space. The space of deleted rows comes
// back only with the second snapshot and checkpoint.
const trimFor = time.Minute

// reserve follows the size of the catalog on this disk.
type reserve struct {
	placement.Reserve
	atSnapshot datadir.CatalogUse // the first measurement with the newest snapshot
	trimUntil  time.Time
}

// update takes a measurement. The next snapshot is larger than the newest one by about the growth of the index. The
// size of the index alone would not do, because it keeps deleted rows for an unknown time.
func (r *reserve) update(base uint64, use datadir.CatalogUse, ballast int64) {
	if use.Newest != r.atSnapshot.Newest {
		r.atSnapshot = use
	}
	r.Reserve = placement.Reserve{
		BaseBytes: base, SnapshotBytes: uint64(use.SnapshotBytes), BallastBytes: uint64(ballast),
		CatalogBytes: uint64(use.NewestBytes + max(use.IndexBytes-r.atSnapshot.IndexBytes, 0)),
	}
}

// trim asks the log and the archive to free space if the disk needs it.
func (r *reserve) trim(ctx *runtime.Context, report *messages.CapacityReport) {
	if r.BaseBytes > 0 && placement.ShortOfSpace(report) {
		r.trimUntil = ctx.Now().Add(trimFor)
	}
	if ctx.Now().Before(r.trimUntil) {
		ctx.Send(ctx.Runtime().Local(messages.LogPath),
			&messages.TrimMetadata{CatalogBytes: r.CatalogBytes, FreeBytes: report.FreeBytes})
	}
}
