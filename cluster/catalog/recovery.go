package catalog

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// MaxRecoveries limits how often the catalog of one cluster is recovered.
const MaxRecoveries = 256

// recoverCatalog starts a new generation of a catalog that was restored or recovered (docs/design.md "Voters"), because
// workers refuse an older one. It removes the Raft ids and addresses of all workers. Raft ids of the old log mean
// nothing in the new one. At the old addresses the old cluster may still be alive, and a message of a higher generation
// would end it. An operator brings each worker to the new generation. The command is never in a log: a recovery applies
// it and writes a snapshot, so its rules need no cluster version.
func (c *Catalog) recoverCatalog(e core.Entry, rec *messages.RecoverCatalog) *messages.CommandResult {
	old := c.state.ClusterRow
	switch {
	case !core.ValidName(rec.GetFork()):
		return refusal.BadField("fork")
	case !core.ValidText(rec.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case rec.Founder != "" && !core.ValidName(rec.Founder):
		return refusal.BadField("founder")
	case len(old.SetAside) >= MaxRecoveries:
		return refusal.BadField("set_aside")
	case rec.Generation <= old.Generation:
		return refusal.New("stale_generation_of_cluster", "generation", refusal.Decimal(old.Generation))
	}
	c.state.CancelStaleActivations()
	row := c.state.NextCluster()
	row.Generation = rec.Generation
	row.Fork = rec.Fork
	setAside(row, c.GapBefore(rec.Generation))
	// Keep the content of the restored backup pinned, in case it turns out to be the wrong one.
	c.state.KeepRestored(e, row)
	row.Brake = nil // it was engaged because of workers of the old generation
	c.state.SetCluster(row)
	c.state.RecordEvent(e, messages.EventRow_RECOVERED, &core.Event{Number: rec.Generation, Cause: rec.Cause})
	// The lost entries may have revoked credentials, so all are suspended until an operator resumes them.
	c.state.Access().SuspendAll()
	c.awaitScan(e)
	clear(c.state.RaftIDs)
	nodes, rows := c.state.Workers()
	for i, node := range nodes {
		next := proto.CloneOf(rows[i])
		next.RaftId = 0
		next.Address = ""
		next.ChangedAt = e.Index
		c.state.SetWorker(node, next)
	}
	// The bootstrap node replaces an earlier worker, so the licence is not checked.
	if rec.Founder != "" && c.state.WorkerByNode[rec.Founder] == nil {
		c.state.SetWorker(rec.Founder, &messages.WorkerRow{
			State: messages.WorkerState_HEALTHY, RegisteredAt: e.Index, ChangedAt: e.Index,
			MaxClusterVersion: uint64(c.state.ClusterRow.ClusterVersion),
		})
	}
	return &messages.CommandResult{Version: e.Index}
}

// setAside skips the volume ids and replica generations that the lost part of the history may have used. Copies with
// these numbers are adopted and scanned when their disks report them.
func setAside(row *messages.ClusterRow, gap uint64) {
	if len(row.SetAside) >= MaxRecoveries { // only a takeover gets here, because it must not be rejected
		// Merge the two oldest ranges to make room.
		row.SetAside[1].From = row.SetAside[0].From
		row.SetAside = row.SetAside[1:]
	}
	row.SetAside = append(row.SetAside, &messages.VolumeRange{From: row.NextVolume, Below: row.NextVolume + gap})
	row.NextVolume += gap
	row.NextReplicaGen += gap
	row.AdoptBelow = row.NextReplicaGen
}

// GapBefore returns how many log indexes, volume ids and replica numbers a recovery to a later generation skips. Each
// generation in between may have been a recovery, too, and must share no version with this one.
func (c *Catalog) GapBefore(generation uint64) uint64 {
	return storage.RecoveryGap * min(generation-c.state.ClusterRow.GetGeneration(), MaxRecoveries)
}

// awaitScan seals the open volumes of a recovered catalog. It marks all volumes to which a later commit may have
// referred: open and recently sealed ones, and those with parts of unfinished uploads. No copy counts as verified any
// more: it may have been deleted since, and the scan must not skip a record because of it.
func (c *Catalog) awaitScan(e core.Entry) {
	// "Recently" is measured from the newest seal in the catalog, because the recovery may run much later.
	newest := int64(0)
	for _, id := range c.state.VolumeIDs {
		newest = max(newest, c.state.VolumeByID[id].Row.SealedUnixMs)
	}
	for _, id := range c.state.VolumeIDs {
		row := c.state.VolumeByID[id].Row
		open := row.State == messages.VolumeState_OPEN
		recent := row.State == messages.VolumeState_SEALED && row.SealedUnixMs >= newest-storage.LateCommitMs
		// Recovered means that an earlier recovery has marked the volume already. Its unscanned ranges must be kept.
		if row.Recovered || (!open && !recent) {
			continue
		}
		// A lost commit can refer to any bytes that no known commit has: the gaps, and all after the committed end.
		row.Unscanned = row.Gaps
		row.Gaps = nil
		storage.AddUnscanned(row, row.CommittedEnd, row.SealedEnd)
		if open {
			row.State = messages.VolumeState_SEALED
			row.SealedEnd = row.CommittedEnd
			row.SealedUnixMs = e.Cmd.ProposedUnixMs
		}
		// The true end of an open volume is not known until its members have reported the lengths of their copies.
		if open || len(row.Unscanned) > 0 {
			storage.AwaitReports(row)
		}
	}
	// A lost entry may have completed an unfinished upload, so its records may be the content of a file.
	for _, id := range slices.Sorted(maps.Keys(c.state.Uploads)) {
		for _, x := range c.state.Manifest(id, 0, int(c.state.Uploads[id].Row.Extents)) {
			row := c.state.VolumeByID[x.Volume].Row
			storage.Unretire(row)
			storage.AddUnscanned(row, x.Offset, x.Offset+x.RecordBytes)
			storage.AwaitReports(row)
		}
	}
	for _, id := range c.state.VolumeIDs {
		c.state.Unverify(c.state.VolumeByID[id])
	}
}

// takeOver applies a RaiseGeneration. As after a recovery, the catalog may lack the newest entries, so the volumes are
// scanned: this node may have been down while the others wrote files, or moved them to new volumes.
func (c *Catalog) takeOver(e core.Entry, raise *messages.RaiseGeneration) *messages.CommandResult {
	before := c.state.ClusterRow.Generation
	gap := c.GapBefore(raise.GetGeneration())
	res := c.state.RaiseGeneration(e, raise)
	// The command was refused, or repeats the takeover that has begun this generation.
	if c.state.ClusterRow.Generation == before {
		return res
	}
	c.state.CancelStaleActivations()
	c.state.Access().SuspendAll()
	// Unlike a recovery, a takeover is in the log. Until the upgrade is finalized, all nodes must apply it as Tiercel
	// 0.1 does, without these steps.
	if c.state.Since(model.Version02) {
		row := c.state.NextCluster()
		setAside(row, gap)
		c.state.SetCluster(row)
		c.awaitScan(e)
		for _, id := range c.state.VolumeIDs { // the open ones have kept all members until now
			c.state.DropSuperseded(c.state.VolumeByID[id])
		}
	}
	return res
}
