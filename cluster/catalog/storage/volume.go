package storage

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/compaction"
	"tiercel/cluster/inventory"
	"tiercel/cluster/license"
	"tiercel/cluster/model"
	"tiercel/cluster/replication"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// Volume is a cached volume row. The row decides to which content of the volume a commit may refer (docs/design.md
// "Volumes"):
//
//	         ReopenVolume (generation+1)
//	            ┌──┐
//	CreateVolume▼  │    SealVolume, or ReopenVolume that finds bytes missing
//	──────────▶ OPEN ──────────────────────────────────────▶ SEALED
//	                                                            │ RetireVolume
//	              no row ◀───────────────────────────────── RETIRING
//	                        DropVolume, when its content is not used any more
//
// A commit may refer to an OPEN volume from generation_start on, to a SEALED one up to sealed_end, and to a RETIRING
// one not at all. It must name the volume's present generation. Only the recovery scan returns a RETIRING volume to
// SEALED.
type Volume struct {
	table.Marks
	Row    *messages.VolumeRow
	shared *messages.VolumeRow // copy for readers; nil if the row has changed since

	// As of the end of the last batch that changed the row:
	changedAt uint64 // the log index; 0 if there was none since the catalog was loaded
	share     inventory.Share
	disks     []string
}

func (v *Volume) Key() string                   { return table.IDKey(table.PrefixVolume, v.Row.Id) }
func (v *Volume) Encoded(c *table.State) string { return c.Encode(v.Row) }

// view returns a copy of the row for readers, which never changes.
func (v *Volume) view() *messages.VolumeRow {
	if v.shared == nil {
		v.shared = proto.CloneOf(v.Row)
	}
	return v.shared
}

// VolumeChanged marks a volume's row as changed.
func (c *State) VolumeChanged(v *Volume) {
	v.shared = nil
	c.Touch(v)
	c.noteFaults(v.Row)
}

func (c *State) noteFaults(row *messages.VolumeRow) {
	if len(row.Lost) > 0 || compaction.Damaged(row) {
		c.faulty[row.Id] = true
	} else {
		delete(c.faulty, row.Id)
	}
}

// AnyVolumeFaulty reports whether a volume has lost content, or has only damaged copies. If none has, a rule need not
// read the extents of a file to know that it is readable.
func (c *State) AnyVolumeFaulty() bool { return len(c.faulty) > 0 }

// AddVolume adds a volume to the cache.
func (c *State) AddVolume(v *Volume) {
	c.VolumeByID[v.Row.Id] = v
	c.volumeIndex.add(v)
	c.noteFaults(v.Row)
	at, _ := slices.BinarySearch(c.VolumeIDs, v.Row.Id)
	c.VolumeIDs = slices.Insert(c.VolumeIDs, at, v.Row.Id)
	for _, lost := range v.Row.Lost {
		c.LostAt = max(c.LostAt, lost.LoggedAt)
	}
}

// CreateVolume creates an open volume. Volume ids and replica generations come from counters in the cluster row and are
// never used again.
func (c *State) CreateVolume(e core.Entry, create *messages.CreateVolume) *messages.CommandResult {
	if !core.ValidTier(create.GetTier()) {
		return refusal.BadField("tier")
	}
	if !core.ValidNames(create.GetMembers(), core.MaxReplicas) {
		return refusal.BadField("members")
	}
	for _, disk := range create.Members {
		if d, w := c.disk(disk); d == nil && w != nil { // its row was deleted after the master chose it
			return refusal.New("no_disk", "disk", disk)
		}
	}
	if !core.ValidText(create.GetDecision(), core.MaxDecisionBytes) {
		return refusal.BadField("decision")
	}
	scheme := model.Scheme(create.Erasure)
	if scheme.Coded() && (len(create.Members) != scheme.Fragments() || !tier.AllowsScheme(c.Cluster().GetTiers(),
		model.Tier(create.Tier), int(c.Cluster().GetReplicationFactor()), scheme)) {
		return refusal.BadField("erasure")
	}
	archive := create.Archive && c.Since(model.Version02)
	// Without a licence for replication a volume has one copy. Only the archive of the catalog may have more.
	single := !license.Replicates(c.ClusterRow, model.Tier(create.Tier))
	unlicensed := single && len(create.Members) > tier.ArchiveCopies
	if archive && (scheme.Coded() || model.Tier(create.Tier) != model.TierCritical || unlicensed) {
		return refusal.BadField("archive")
	}
	if single && len(create.Members) > 1 && !archive {
		return c.Unlicensed(c.Grant().DenyCopies(model.Tier(create.Tier)))
	}
	// An open volume that is Large takes no small writes. A Widest one takes only moved records for which no other
	// volume is safe enough.
	cluster := c.NextCluster()
	row := &messages.VolumeRow{
		Id:         cluster.NextVolume,
		Tier:       create.Tier,
		State:      messages.VolumeState_OPEN,
		Generation: 1,
		Decision:   create.Decision,
		Large:      create.Large || scheme.Coded() || create.Widest || archive,
		Widest:     create.Widest,
		Archive:    archive,
		Erasure:    create.Erasure,
		CreatedAt:  e.Index,
	}
	if single {
		row.LicensedCopies = 1
	}
	cluster.NextVolume++
	for i, disk := range create.Members {
		row.Members = append(row.Members, &messages.VolumeMember{
			// A replicated volume has one fragment, so all its members get 0. The seal sets Verified anew.
			Disk: disk, ReplicaGen: cluster.NextReplicaGen, Verified: true, Fragment: uint32(i % scheme.Fragments()),
		})
		cluster.NextReplicaGen++
	}
	c.SetCluster(cluster)
	// The command only allows members to share a host. noteSharing clears the mark unless they really do.
	row.SharesHosts = create.SharesHosts && c.Since(model.Version02)
	c.noteSharing(row)
	v := &Volume{Row: row}
	c.AddVolume(v)
	c.Touch(v)
	return volumeResult(row)
}

// SealVolume ends appends. The volume then ends where the command says, but not before the last commit. Sealing it
// again changes nothing.
func (c *State) SealVolume(e core.Entry, seal *messages.SealVolume) *messages.CommandResult {
	v, refused := c.volumeAt(seal.GetVolume(), seal.GetGeneration())
	if refused != nil {
		return refused
	}
	if seal.SurvivorEnd > core.MaxVolumeBytes {
		return refusal.BadField("survivor_end")
	}
	if len(seal.Digest) > core.MaxNameBytes {
		return refusal.BadField("digest")
	}
	if len(seal.Fenced) > core.MaxReplicas {
		return refusal.BadField("fenced")
	}
	switch v.Row.State {
	case messages.VolumeState_OPEN:
		v.Row.State = messages.VolumeState_SEALED
		v.Row.SealedUnixMs = e.Cmd.ProposedUnixMs
		v.Row.SealedEnd = max(v.Row.CommittedEnd, seal.SurvivorEnd)
		// If the copies are shorter than what was committed, they are damaged, and their digest is not that of the
		// volume.
		whole := seal.SurvivorEnd == v.Row.SealedEnd && len(seal.Digest) > 0
		if whole {
			v.Row.Digest = append([]byte(nil), seal.Digest...)
		}
		for _, m := range v.Row.Members {
			m.Verified = whole && slices.Contains(seal.Intact, m.Disk)
			if i := slices.IndexFunc(seal.Fenced,
				func(f *messages.FencedCopy) bool { return f.Disk == m.Disk }); i >= 0 {
				m.Fenced = true
				m.FencedEnd = seal.Fenced[i].End
			}
		}
		c.VolumeChanged(v)
		// An open volume keeps the members that have left. The fences now show whether content is lost without them.
		c.dropLeft(e, v)
	case messages.VolumeState_SEALED:
	default:
		return refuseState(v.Row)
	}
	return volumeResult(v.Row)
}

// ReopenVolume lets the only member of a volume append again after its restart. The volume gets a new generation, so
// that no in-flight commit can refer to reused offsets.
//
// If the member has recovered less than was committed, the missing range is recorded as lost, and the volume is sealed
// at the recovered end. Appending at the old end would leave a hole, and appending below it would put other content
// where files expect their own.
func (c *State) ReopenVolume(e core.Entry, reopen *messages.ReopenVolume) *messages.CommandResult {
	v, refused := c.volumeAt(reopen.GetVolume(), reopen.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.Row
	recovered := reopen.RecoveredEnd
	switch {
	case recovered > core.MaxVolumeBytes:
		return refusal.BadField("recovered_end")
	case row.State != messages.VolumeState_OPEN:
		return refuseState(row)
	case len(row.Members) != 1:
		return refusal.New("many_members", "volume", refusal.Decimal(row.Id), "members", strconv.Itoa(len(row.Members)))
	case recovered >= row.CommittedEnd:
		row.Generation++
		row.GenerationStart = recovered
	default:
		row.State = messages.VolumeState_SEALED
		row.SealedEnd = recovered
		row.SealedUnixMs = e.Cmd.ProposedUnixMs
		// Like every other copy, this one counts as whole only after VerifyMember.
		row.Members[0].Verified = false
		c.lose(e, row, recovered, row.Members[0].Disk)
	}
	c.VolumeChanged(v)
	return volumeResult(row)
}

// TruncateVolume records what the only holder of a sealed volume has lost, or cuts the tail of a coded volume. If a
// replicated volume has other holders, it only records the length of this copy.
func (c *State) TruncateVolume(e core.Entry, cut *messages.TruncateVolume) *messages.CommandResult {
	v, refused := c.volumeAt(cut.GetVolume(), cut.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.Row
	holder := replication.SoleHolder(v.Row)
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case row.Scheme().Coded():
		return c.cutTail(v, cut)
	// Several members have content, so one short copy proves no loss. This one has missed the seal, and its length is
	// recorded as if it had been fenced.
	case holder == nil && c.Since(model.Version02) && isUnmeasured(row.MemberOn(cut.Disk), cut.ReplicaGen):
		m := row.MemberOn(cut.Disk)
		m.Fenced = true
		m.FencedEnd = min(cut.End, row.SealedEnd)
		c.VolumeChanged(v)
		return volumeResult(row)
	case holder == nil:
		return refusal.New("many_members", "volume", refusal.Decimal(row.Id), "members", strconv.Itoa(len(row.Members)))
	// A verified copy was complete. It counts as short only if the command says that its disk has since returned with
	// older content.
	case holder.Disk != cut.Disk || holder.ReplicaGen != cut.ReplicaGen || (holder.Verified && !cut.Outdated):
		return refusal.New("no_member", "volume", refusal.Decimal(row.Id), "node", cut.Disk)
	case cut.End >= row.SealedEnd:
		return volumeResult(row) // nothing is missing
	}
	if cut.End < row.CommittedEnd {
		c.lose(e, row, cut.End, cut.Disk)
	}
	row.SealedEnd = cut.End
	row.Digest = nil
	if holder.Verified {
		unverifyResized(row)
	}
	c.VolumeChanged(v)
	return volumeResult(row)
}

// isUnmeasured reports whether m is the copy with this number, and is replication.Unmeasured. m may be nil.
func isUnmeasured(m *messages.VolumeMember, replicaGen uint64) bool {
	return m != nil && m.ReplicaGen == replicaGen && replication.Unmeasured(m)
}

// volumeAt returns a volume for a command that names its generation.
func (c *State) volumeAt(id, generation uint64) (*Volume, *messages.CommandResult) {
	v := c.VolumeByID[id]
	if v == nil {
		return nil, refusal.New("no_volume", "volume", refusal.Decimal(id))
	}
	if v.Row.Generation != generation {
		return nil, refusal.New("stale_generation", "volume", refusal.Decimal(id), "generation",
			refusal.Decimal(v.Row.Generation),
			"state", StateName(v.Row.State))
	}
	return v, nil
}

// volumeResult returns the result of a volume command: id, generation and its first offset, tier, and the state with
// its facts in the details.
func volumeResult(row *messages.VolumeRow) *messages.CommandResult {
	res := &messages.CommandResult{
		Id: row.Id, Generation: row.Generation, Offset: row.GenerationStart, Tier: row.Tier,
		Details: map[string]string{"state": StateName(row.State)},
	}
	if row.State != messages.VolumeState_OPEN {
		res.Details["sealed_end"] = refusal.Decimal(row.SealedEnd)
	}
	if n := len(row.Lost); n > 0 {
		res.Details["lost_from"] = refusal.Decimal(row.Lost[n-1].From)
		res.Details["lost_to"] = refusal.Decimal(row.Lost[n-1].To)
	}
	return res
}

func refuseState(row *messages.VolumeRow) *messages.CommandResult {
	return refusal.New("volume_state", "volume", refusal.Decimal(row.Id), "state", StateName(row.State))
}

// StateName returns a state as results name it.
func StateName(s messages.VolumeState) string {
	switch s {
	case messages.VolumeState_OPEN:
		return "open"
	case messages.VolumeState_SEALED:
		return "sealed"
	case messages.VolumeState_RETIRING:
		return "retiring"
	}
	return "unknown"
}

// Volume returns a volume's row, which is shared and never changes.
func (c *State) Volume(id uint64) (*messages.VolumeRow, bool) {
	v := c.VolumeByID[id]
	if v == nil {
		return nil, false
	}
	return v.view(), true
}

// Volumes returns the rows of all volumes by id. They are shared and never change.
func (c *State) Volumes() []*messages.VolumeRow { return c.volumeRows(c.VolumeIDs) }
