package storage

import (
	"slices"
	"strconv"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/compaction"
	"tiercel/cluster/durability"
	"tiercel/cluster/tier"
	"tiercel/messages"
)

// ChangeMembers changes which disks have copies of a sealed volume. The command names all present members, so that of
// two concurrent changes one is refused. It never leaves fewer verified copies than needed.
func (c *State) ChangeMembers(change *messages.ChangeMembers) *messages.CommandResult {
	v, refused := c.volumeAt(change.GetVolume(), change.GetGeneration())
	if refused != nil {
		return refused
	}
	if refused := c.checkChange(v.Row, change); refused != nil {
		return refused
	}
	row := v.Row
	stay, removed := splitMembers(row.Members, change.Remove)
	if len(removed) > 0 && !c.enoughCopies(row, stay, removed) {
		return refusal.New("last_copies", "volume", refusal.Decimal(row.Id), "verified",
			strconv.Itoa(len(c.presentVerified(stay))))
	}
	// A job may move several fragments of a coded volume at a time, so the fragment tells which move has ended. In a
	// replicated volume it is always 0.
	if len(removed) > 0 && change.Job != 0 {
		for _, m := range stay {
			if m.Verified && m.Job == change.Job && m.Fragment == removed[0].Fragment {
				m.Job = 0 // this copy has replaced the removed one, so its move is done
			}
		}
	}
	cluster := c.NextCluster()
	first := cluster.NextReplicaGen
	for i, disk := range change.Add {
		stay = append(stay, &messages.VolumeMember{
			Disk: disk, ReplicaGen: cluster.NextReplicaGen, Job: change.Job, Cause: change.Cause,
		})
		if row.Scheme().Coded() {
			stay[len(stay)-1].Fragment = change.AddFragments[i]
		}
		cluster.NextReplicaGen++
	}
	if len(change.Add) > 0 {
		c.SetCluster(cluster)
	}
	row.Members = stay
	c.noteSharing(row)
	c.VolumeChanged(v)
	res := volumeResult(row)
	if len(change.Add) > 0 {
		// The id is now the replica generation of the first added member, not the volume. The others follow in order.
		res.Id = first
	}
	return res
}

// checkChange checks a change of members before anything is changed.
func (c *State) checkChange(row *messages.VolumeRow, change *messages.ChangeMembers) *messages.CommandResult {
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case len(change.Add)+len(change.Remove) == 0:
		return refusal.BadField("add and remove")
	case len(change.Add) > 0 &&
		!core.ValidNames(change.Add, core.MaxReplicas), len(row.Members)+len(change.Add) > 2*core.MaxReplicas:
		return refusal.BadField("add")
	case !validFragments(row, change):
		return refusal.BadField("add_fragments")
	case !core.ValidText(change.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	case !sameMembers(row.Members, change.Expect):
		return refusal.New("members_changed", "volume", refusal.Decimal(row.Id))
	}
	for _, disk := range change.Add {
		if refused := c.checkDisk(disk); refused != nil {
			return refused
		}
		if row.MemberOn(disk) != nil {
			return refusal.New("member_already", "volume", refusal.Decimal(row.Id), "node", disk)
		}
	}
	for _, ref := range change.Remove {
		if !slices.ContainsFunc(row.Members, func(m *messages.VolumeMember) bool { return isMember(m, ref) }) {
			return refusal.New("no_member", "volume", refusal.Decimal(row.Id), "node", ref.GetDisk())
		}
	}
	return nil
}

func isMember(m *messages.VolumeMember, ref *messages.MemberRef) bool {
	return m.Disk == ref.GetDisk() && m.ReplicaGen == ref.GetReplicaGen()
}

// sameMembers compares members in any order.
func sameMembers(members []*messages.VolumeMember, refs []*messages.MemberRef) bool {
	if len(members) != len(refs) {
		return false
	}
	for _, m := range members {
		if !slices.ContainsFunc(refs, func(ref *messages.MemberRef) bool { return isMember(m, ref) }) {
			return false
		}
	}
	return true
}

func splitMembers(
	members []*messages.VolumeMember, remove []*messages.MemberRef,
) (stay, removed []*messages.VolumeMember) {
	for _, m := range members {
		if slices.ContainsFunc(remove, func(ref *messages.MemberRef) bool { return isMember(m, ref) }) {
			removed = append(removed, m)
		} else {
			stay = append(stay, m)
		}
	}
	return stay, removed
}

// presentVerified returns the verified copies on disks that are present.
func (c *State) presentVerified(members []*messages.VolumeMember) (out []*messages.VolumeMember) {
	for _, m := range members {
		if m.Verified && c.present(m.Disk) {
			out = append(out, m)
		}
	}
	return out
}

// enoughCopies reports whether enough copies remain when some are removed (invariant 7). To remove a copy that is not
// known to be whole, one verified copy must remain. To remove a verified one, as many must remain as the tier wants, or
// as there are failure domains to hold them. Copies in one domain count once.
func (c *State) enoughCopies(row *messages.VolumeRow, stay, removed []*messages.VolumeMember) bool {
	if row.Scheme().Coded() {
		return keepsFragments(row, c.presentVerified(stay), removed)
	}
	if row.LiveBytes == 0 && row.State == messages.VolumeState_RETIRING {
		return true // its content is not used any more
	}
	domain := durability.DomainOf(c.ClusterRow, row)
	// Copies in n domains survive the loss of n-1, so this is the number of domains with a verified copy.
	have := 1 + durability.OfVolume(&messages.VolumeRow{Members: c.presentVerified(stay)}, c.Locate)[domain]
	if !slices.ContainsFunc(removed, func(m *messages.VolumeMember) bool { return m.Verified }) {
		return have >= 1
	}
	wanted := tier.WantedOf(row, c.ClusterRow.Tiers, int(c.ClusterRow.ReplicationFactor))
	return have >= max(1, min(wanted, c.ableToHold(domain, removed)))
}

// ableToHold counts the hosts or the disks that can hold a copy, without the disks whose copies are removed.
func (c *State) ableToHold(domain durability.Level, without []*messages.VolumeMember) int {
	var able durability.Topology
	for node, w := range c.WorkerByNode { // a set: the order does not matter
		for _, d := range w.ContentDisks(node) {
			removed := slices.ContainsFunc(without, func(m *messages.VolumeMember) bool { return m.Disk == d.Id })
			if !w.Draining && !d.Draining && !removed && c.present(d.Id) {
				able.Add(durability.LocationOf(d.Id, w))
			}
		}
	}
	return able.Count(domain)
}

// MarkDamaged records that a member's copy differs from the sealed volume.
func (c *State) MarkDamaged(e core.Entry, mark *messages.MarkDamaged) *messages.CommandResult {
	v, refused := c.volumeAt(mark.GetVolume(), mark.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.Row
	m := row.MemberOn(mark.Disk)
	switch {
	case row.State == messages.VolumeState_OPEN:
		return refuseState(row)
	case m == nil || m.ReplicaGen != mark.ReplicaGen:
		return refusal.New("no_member", "volume", refusal.Decimal(row.Id), "node", mark.Disk)
	case !core.ValidText(mark.Cause, core.MaxDecisionBytes):
		return refusal.BadField("cause")
	}
	if m.Verified || !m.Damaged {
		m.Verified = false
		m.Damaged = true
		m.DamagedAt = e.Index
		c.RecordEvent(e, messages.EventRow_COPY_DAMAGED,
			&core.Event{Worker: messages.NodeOf(mark.Disk), Number: row.Id, Cause: mark.Cause})
		// Too few good members are left to read the volume.
		if compaction.Damaged(v.Row) {
			c.DamagedAt = e.Index
		}
		c.VolumeChanged(v)
	}
	return volumeResult(row)
}
