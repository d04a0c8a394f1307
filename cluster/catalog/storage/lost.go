package storage

import (
	"slices"

	"tiercel/cluster/catalog/core"
	"tiercel/cluster/catalog/refusal"
	"tiercel/cluster/replication"
	"tiercel/messages"
)

// lose records that no copy exists of what was committed from an offset on. disk is the only holder, whose copy ends
// there, or "" if the holders were removed.
func (c *State) lose(e core.Entry, row *messages.VolumeRow, from uint64, disk string) {
	row.Lost = append(row.Lost, &messages.LostRange{From: from, To: row.CommittedEnd, LoggedAt: e.Index, Disk: disk})
	c.LostAt = e.Index
	c.RecordEvent(e, messages.EventRow_CONTENT_LOST,
		&core.Event{Number: row.Id, Subject: refusal.Decimal(uint64(row.Tier))})
}

// ExtendVolume withdraws the loss of a volume's end as far as a disk has the bytes. They are the committed ones,
// because a loss seals the volume, so their offsets were not reused. A repeated command changes nothing.
func (c *State) ExtendVolume(e core.Entry, extend *messages.ExtendVolume) *messages.CommandResult {
	v, refused := c.volumeAt(extend.GetVolume(), extend.GetGeneration())
	if refused != nil {
		return refused
	}
	row := v.Row
	if !replication.MayExtend(c.ClusterRow, row, extend.Disk) || extend.End <= row.SealedEnd {
		return volumeResult(row)
	}
	if row.MemberOn(extend.Disk) == nil { // the short copy was moved meanwhile
		if refused := c.checkDisk(extend.Disk); refused != nil {
			return refused
		}
		cluster := c.NextCluster()
		row.Members = append(row.Members, &messages.VolumeMember{Disk: extend.Disk, ReplicaGen: cluster.NextReplicaGen})
		cluster.NextReplicaGen++
		c.SetCluster(cluster)
	}
	m := row.MemberOn(extend.Disk)
	m.Job = 0
	m.Damaged = false
	// The other verified members are known to end exactly at the old end. That must be noted before they are
	// unverified.
	short := slices.DeleteFunc(slices.Clone(row.Members),
		func(other *messages.VolumeMember) bool { return other == m || !other.Verified })
	unverifyResized(row)
	for _, other := range short { // so that no salvage waits for them if the longer copy is damaged
		other.Fenced = true
		other.FencedEnd = row.SealedEnd
	}
	// No file refers to bytes beyond the last commit, so the volume does not take them.
	row.SealedEnd = max(row.SealedEnd, min(extend.End, row.CommittedEnd))
	row.Digest = nil
	c.withdrawLoss(e, row)
	c.VolumeChanged(v)
	return volumeResult(row)
}

// withdrawLoss records that the content up to the volume's end exists again.
func (c *State) withdrawLoss(e core.Entry, row *messages.VolumeRow) {
	for _, lost := range row.Lost {
		lost.From = max(lost.From, row.SealedEnd)
	}
	row.Lost = slices.DeleteFunc(row.Lost, func(lost *messages.LostRange) bool { return lost.From >= lost.To })
	c.recomputeLostAt()
	c.DamagedAt = e.Index // links compare again, because they have skipped the lost files
}

// unverifyResized forgets which copies of a replicated volume are complete, because its length has changed.
func unverifyResized(row *messages.VolumeRow) {
	for _, m := range row.Members {
		if m.Verified {
			m.Job = 0 // it must not be mistaken for an unfinished copy
		}
		m.Verified = false
		m.Fenced = false
	}
}

func (c *State) recomputeLostAt() {
	c.LostAt = 0
	for _, other := range c.VolumeByID { // a maximum: the order does not matter
		for _, lost := range other.Row.Lost {
			c.LostAt = max(c.LostAt, lost.LoggedAt)
		}
	}
}
