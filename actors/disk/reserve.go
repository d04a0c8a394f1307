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

// trimMetadata asks the log and the archive to free space if any disk of the node needs it. The archive is on the
// content disks, but only the data directory knows the size of the catalog.
func (d *Disk) trimMetadata(ctx *runtime.Context) {
	if d.reserve.BaseBytes > 0 && placement.ShortOfSpace(d.capacity) {
		d.cfg.Budget.trimUntil.Store(new(ctx.Now().Add(trimFor)))
	}
	if until := d.cfg.Budget.trimUntil.Load(); d.isDataDir() && until != nil && ctx.Now().Before(*until) {
		ctx.Send(ctx.Runtime().Local(messages.LogPath),
			&messages.TrimMetadata{CatalogBytes: d.reserve.CatalogBytes, FreeBytes: d.capacity.FreeBytes})
	}
}
