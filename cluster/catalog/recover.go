package catalog

import (
	"maps"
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
// would end it. An operator brings each worker to the new generation.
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
	row.SetAside = append(row.SetAside, &messages.VolumeRange{
		From: row.NextVolume, Below: row.NextVolume + RecoveryGap,
	})
	row.NextVolume += RecoveryGap
	row.NextReplicaGen += RecoveryGap
	row.AdoptBelow = row.NextReplicaGen
	row.Brake = nil // it was engaged because of workers of the old generation
	c.setCluster(row)
	c.record(e, messages.EventRow_RECOVERED, &event{Number: rec.Generation, Cause: rec.Cause})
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
	// The founder replaces an earlier worker, so the licence is not checked.
	if rec.Founder != "" && c.workers[rec.Founder] == nil {
		c.setWorker(rec.Founder, &messages.WorkerRow{
			State: messages.WorkerState_HEALTHY, RegisteredAt: e.index, ChangedAt: e.index,
		})
	}
	return &messages.CommandResult{Version: e.index}
}

// unverify marks all copies of a sealed volume as not verified. They may have changed since the recovered state, so the
// workers must report them again.
func (c *Catalog) unverify(v *volume) {
	if v.row.State == messages.VolumeState_OPEN {
		return // sealing it will look at what its members have
	}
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
		adopt.ReplicaGen >= c.cluster.AdoptBelow && (!c.since(2) || IssuedGeneration(c.cluster, adopt.ReplicaGen)),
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
		(!c.since(2) || !row.Members[i].Damaged || adopt.ReplicaGen < c.cluster.AdoptBelow):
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

// adoptVolume creates the row of a volume that was created after the recovered state. Its length is that of its longest
// copy. No file refers to it yet.
func (c *Catalog) adoptVolume(e entry, adopt *messages.AdoptVolume) *messages.CommandResult {
	if v := c.volumes[adopt.GetVolume()]; v != nil {
		return c.followVolume(v, adopt)
	}
	field := ""
	switch {
	case adopt.GetVolume() >= c.cluster.NextVolume || !MayBeData(c.cluster, adopt.Volume) ||
		len(c.order) > 0 && adopt.Volume < c.order[len(c.order)-1]:
		field = "volume"
	case !validTier(adopt.Tier):
		field = "tier"
	case adopt.Generation == 0:
		field = "generation"
	case adopt.End > MaxVolumeBytes:
		field = "end"
	case len(adopt.Copies) == 0 || len(adopt.Copies) > MaxReplicas || !c.validCopies(adopt.Copies):
		field = "copies"
	case !validText(adopt.Cause, MaxDecisionBytes):
		field = "cause"
	}
	if field != "" {
		return badField(field)
	}
	row := &messages.VolumeRow{
		Id: adopt.Volume, Tier: adopt.Tier, State: messages.VolumeState_SEALED, Generation: adopt.Generation,
		GenerationStart: adopt.GenerationStart, SealedEnd: adopt.End, Decision: adopt.Cause, CreatedAt: e.index,
		SealedUnixMs: e.cmd.ProposedUnixMs,
	}
	for _, ref := range adopt.Copies {
		row.Members = append(row.Members, &messages.VolumeMember{Node: ref.Node, ReplicaGen: ref.ReplicaGen})
	}
	v := &volume{row: row}
	c.addVolume(v)
	c.touch(v)
	return volumeResult(row)
}

// followVolume raises the generation of an open volume with one member to that of the member's file: the volume was
// reopened after the recovered state.
func (c *Catalog) followVolume(v *volume, adopt *messages.AdoptVolume) *messages.CommandResult {
	row := v.row
	switch {
	case row.State != messages.VolumeState_OPEN:
		return refuseState(row)
	case len(row.Members) != 1:
		return refuse("many_members", "volume", decimal(row.Id), "members", decimal(uint64(len(row.Members))))
	case adopt.Generation <= row.Generation || adopt.GenerationStart < row.CommittedEnd:
		return refuse("stale_generation", "volume", decimal(row.Id), "generation", decimal(row.Generation),
			"state", stateName(row.State))
	}
	row.Generation, row.GenerationStart = adopt.Generation, adopt.GenerationStart
	c.changed(v)
	return volumeResult(row)
}

// validCopies reports whether the copies are on different nodes that the cluster can use, and are from before the
// recovery.
func (c *Catalog) validCopies(refs []*messages.MemberRef) bool {
	for i, ref := range refs {
		twice := slices.ContainsFunc(refs[:i], func(other *messages.MemberRef) bool {
			return other.GetNode() == ref.GetNode()
		})
		if twice || !validName(ref.GetNode()) || ref.ReplicaGen == 0 || ref.ReplicaGen >= c.cluster.AdoptBelow {
			return false
		}
		if w := c.workers[ref.Node]; w.GetState() == messages.WorkerState_LEFT {
			return false
		}
	}
	return true
}

// checkOwner refuses a tenant that cannot have files. The system's own tenant can, but no client can name it
// (model.CheckTenant).
func checkOwner(tenant string) error {
	if tenant == model.SystemTenant {
		return nil
	}
	return model.CheckTenant(tenant)
}

// OpenUpload is an upload that is under way.
type OpenUpload struct {
	ID, Session   uint64
	Tenant        string
	Extents, Size uint64
	Tier          uint32
}

// Uploads returns the uploads under way, oldest first.
func (c *Catalog) Uploads() (out []OpenUpload) {
	for _, id := range slices.Sorted(maps.Keys(c.uploads)) {
		u := c.uploads[id]
		out = append(out, OpenUpload{
			ID: id, Session: u.row.Session, Tenant: u.row.Tenant, Extents: u.row.Extents,
			Size: u.row.SizeBytes, Tier: u.tier,
		})
	}
	return out
}

// ApplyFound is Apply for a command whose records a recovery has just read from disk. They may lie before the point
// where their volume was last reopened. Apply refuses those, because a late commit could name bytes that were lost.
func (c *Catalog) ApplyFound(index uint64, cmd *messages.Command) (*messages.CommandResult, error) {
	c.found = true
	defer func() { c.found = false }()
	return c.Apply(index, cmd)
}

// beforeReopening reports whether an extent lies in what a volume of this tier has kept of its earlier generations.
func beforeReopening(row *messages.VolumeRow, e *messages.Extent, tier uint32) bool {
	end := e.Offset + e.RecordBytes
	kept := row.State == messages.VolumeState_OPEN || row.State == messages.VolumeState_SEALED && end <= row.SealedEnd
	return kept && row.Tier == tier && e.Generation <= row.Generation && end <= row.GenerationStart
}
