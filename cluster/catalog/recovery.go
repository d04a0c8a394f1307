package catalog

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// RecoveryGap is by how much a recovery raises every counter, log indexes included. The lost part of the cluster's
// history has given numbers above those in the recovered state, but not that many.
const RecoveryGap = 1 << 40

// MaxRecoveries limits how often the catalog of one cluster is recovered.
const MaxRecoveries = 256

// recoverCatalog starts a new generation of a catalog that was restored or recovered (docs/design.md "Voters"), because
// workers refuse an older one. It removes the Raft ids and addresses of all workers. Raft ids of the old log mean
// nothing in the new one. At the old addresses the old cluster may still be alive, and a message of a higher generation
// would end it. An operator brings each worker to the new generation. The command is never in a log: a recovery applies
// it and writes a snapshot, so its rules need no cluster version.
func (c *Catalog) recoverCatalog(e entry, rec *messages.RecoverCatalog) *messages.CommandResult {
	old := c.cluster
	switch {
	case !validName(rec.GetFork()):
		return badField("fork")
	case !validText(rec.Cause, MaxDecisionBytes):
		return badField("cause")
	case rec.Founder != "" && !validName(rec.Founder):
		return badField("founder")
	case len(old.SetAside) >= MaxRecoveries:
		return badField("set_aside")
	case rec.Generation <= old.Generation:
		return refuse("stale_generation_of_cluster", "generation", decimal(old.Generation))
	}
	row := c.nextCluster()
	row.Generation, row.Fork = rec.Generation, rec.Fork
	gap := c.GapBefore(rec.Generation)
	row.SetAside = append(row.SetAside, &messages.VolumeRange{From: row.NextVolume, Below: row.NextVolume + gap})
	row.NextVolume += gap
	row.NextReplicaGen += gap
	c.keepRestored(e, row)
	row.AdoptBelow = row.NextReplicaGen
	row.Brake = nil // it was engaged because of workers of the old generation
	c.setCluster(row)
	c.record(e, messages.EventRow_RECOVERED, &event{Number: rec.Generation, Cause: rec.Cause})
	c.awaitScan(e)
	for _, id := range c.order {
		c.unverify(c.volumes[id])
	}
	clear(c.raftIDs)
	nodes, rows := c.Workers()
	for i, node := range nodes {
		next := proto.CloneOf(rows[i])
		next.RaftId, next.Address, next.ChangedAt = 0, "", e.index
		c.setWorker(node, next)
	}
	// The bootstrap node replaces an earlier worker, so the licence is not checked.
	if rec.Founder != "" && c.workers[rec.Founder] == nil {
		c.setWorker(rec.Founder, &messages.WorkerRow{
			State: messages.WorkerState_HEALTHY, RegisteredAt: e.index, ChangedAt: e.index,
			MaxClusterVersion: uint64(c.cluster.ClusterVersion),
		})
	}
	return &messages.CommandResult{Version: e.index}
}

// unverify marks all copies of a volume as not verified. They may have changed since the recovered state, so the
// workers must report them again.
func (c *Catalog) unverify(v *volume) {
	for _, m := range v.row.Members {
		m.Verified, m.Job = false, 0
	}
	c.changed(v)
}

// MayBeData reports whether a volume without a row may have content that is newer than the recovered state.
func MayBeData(cluster *messages.ClusterRow, volume uint64) bool {
	return volume >= cluster.GetNextVolume() ||
		slices.ContainsFunc(cluster.GetSetAside(), func(r *messages.VolumeRange) bool {
			return r.From <= volume && volume < r.Below
		})
}

// adoptCopy makes a copy a member of its volume that was made before a recovery, or in a part of the log that is lost.
// The rows do not know that it was moved there.
func (c *Catalog) adoptCopy(adopt *messages.AdoptCopy) *messages.CommandResult {
	v, refused := c.volumeAt(adopt.GetVolume(), adopt.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.row
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case adopt.ReplicaGen == 0 ||
		adopt.ReplicaGen >= c.cluster.AdoptBelow && IssuedGeneration(c.cluster, adopt.ReplicaGen),
		adopt.ReplicaGen > c.cluster.NextReplicaGen+RecoveryGap:
		return refuse("copy_too_new", "node", adopt.Node, "volume", decimal(row.Id),
			"replica_gen", decimal(adopt.ReplicaGen))
	}
	if refused := c.checkWorker(adopt.Node); refused != nil {
		return refused
	}
	i := slices.IndexFunc(row.Members, func(m *messages.VolumeMember) bool { return m.Node == adopt.Node })
	switch {
	case i >= 0 && row.Members[i].ReplicaGen == adopt.ReplicaGen &&
		(adopt.CopyGeneration <= row.Generation || len(row.Members) > 1):
		return volumeResult(row)
	case i >= 0 && row.Members[i].ReplicaGen >= c.cluster.AdoptBelow &&
		(!row.Members[i].Damaged || adopt.ReplicaGen < c.cluster.AdoptBelow):
		return refuse("members_changed", "volume", decimal(row.Id)) // the row is newer than this copy
	case i >= 0:
		row.Members[i] = &messages.VolumeMember{Node: adopt.Node, ReplicaGen: adopt.ReplicaGen}
	case len(row.Members) >= 2*MaxReplicas:
		return badField("node")
	default:
		row.Members = append(row.Members, &messages.VolumeMember{Node: adopt.Node, ReplicaGen: adopt.ReplicaGen})
	}
	if adopt.CopyGeneration > row.Generation && len(row.Members) == 1 {
		row.Generation = adopt.CopyGeneration
	}
	c.changed(v)
	if adopt.ReplicaGen >= c.cluster.NextReplicaGen {
		cluster := c.nextCluster()
		skipReplicaGens(cluster, adopt.ReplicaGen+1)
		c.setCluster(cluster)
	}
	return volumeResult(row)
}

// checkOwner refuses a tenant that cannot have files. The system's own tenant can, but no client can name it
// (model.CheckTenant).
func checkOwner(tenant string) error {
	if tenant == model.SystemTenant {
		return nil
	}
	return model.CheckTenant(tenant)
}

// GapBefore returns how many log indexes, volume ids and replica numbers a recovery to a later generation skips. Each
// generation in between may have been a recovery, too, and must share no version with this one.
func (c *Catalog) GapBefore(generation uint64) uint64 {
	return RecoveryGap * min(generation-c.cluster.GetGeneration(), MaxRecoveries)
}
